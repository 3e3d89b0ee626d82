// oversized_test.c - what goes on around an entry that is too large for its consumer.
#include "broker/fixture.h"

#define LARGE "a payload that is larger than any consumer of these tests accepts, unless it is told otherwise"

struct world {
    struct rig rig;
    struct ox_topic *topic;
    struct rig_producer producer;
    struct rig_consumer client; // its consumer has `events`
    struct ox_consumer_events events;
    size_t bytes_max;
    unsigned withheld;
    uint64_t sent;
};

static struct world *world_of(struct ox_consumer *c)
{
    return CONTAINER_OF(c->owner, struct world, client);
}

static struct ox_fit client_measure(struct ox_consumer *c, const struct ox_dispatch *d)
{
    return (struct ox_fit){d->entry.len, world_of(c)->bytes_max};
}

static void client_withheld(struct ox_consumer *c, struct ox_pos pos, struct ox_fit fit)
{
    (void)pos;
    (void)fit;
    world_of(c)->withheld++;
}

static void world_init(struct world *w, enum ox_sub_type type, bool durable)
{
    *w = (struct world){.bytes_max = sizeof LARGE, .client.rig = &w->rig};
    rig_init(&w->rig);
    w->topic = rig_topic(&w->rig, "t");
    assert_int_equal(rig_produce(&w->rig, &w->producer, w->topic, "p", false), OX_OK);
    struct ox_subscribe o = rig_subscribe_op(&w->client, "s");
    w->events = *o.events;
    w->events.measure = client_measure;
    w->events.withheld = client_withheld;
    o.events = &w->events;
    o.type = type;
    o.durable = durable;
    rig_op(&w->rig, &o.op);
    ox_subscribe(w->topic, &o);
    assert_int_equal(rig_wait(&w->rig, &o.op), OX_OK);
    w->client.consumer = o.consumer;
    assert_int_equal(ox_consumer_flow(o.consumer, 100), OX_OK);
}

static void world_fini(struct world *w)
{
    ox_topic_put(w->topic);
    rig_fini(&w->rig);
}

static void world_send(struct world *w, const char *payload)
{
    assert_true(rig_send_keyed(&w->producer, w->sent++, payload, "k", 0));
    rig_settle(&w->rig);
}

static void world_redeliver_first(struct world *w)
{
    ox_consumer_redeliver(w->client.consumer, false, 0, &w->client.got[0].pos, 1);
    rig_settle(&w->rig);
}

static void test_key_shared_redelivers_an_earlier_message_of_the_key(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, OX_SUB_KEY_SHARED, true);
    world_send(&w, "before");
    world_send(&w, LARGE);
    world_send(&w, "after");
    world_redeliver_first(&w);
    assert_int_equal(w.client.got_count, 2);
    assert_string_equal(w.client.got[1].payload, "before");
    assert_int_equal(w.withheld, 1);
    world_fini(&w);
}

static void test_key_shared_stops_at_the_first_of_two_oversized_messages(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, OX_SUB_KEY_SHARED, true);
    world_send(&w, "before");
    world_send(&w, LARGE);
    world_send(&w, "after");
    w.bytes_max = 1;
    world_redeliver_first(&w);
    assert_int_equal(w.withheld, 2);
    w.bytes_max = sizeof LARGE;
    assert_int_equal(rig_ack(&w.client, false, w.client.got[0].pos, 0, false), OX_OK);
    rig_settle(&w.rig);
    assert_int_equal(w.withheld, 3);
    assert_int_equal(w.client.got_count, 1);
    world_fini(&w);
}

// A reader does not hold back trimming.
static void test_a_reader_goes_on_once_the_message_is_trimmed(void **state)
{
    (void)state;
    struct world w;
    struct ox_op roll;
    world_init(&w, OX_SUB_EXCLUSIVE, false);
    world_send(&w, LARGE);
    int64_t ledger = w.topic->ml->last.ledger;
    rig_op(&w.rig, &roll);
    ox_mledger_roll(w.topic->ml, &roll);
    assert_int_equal(rig_wait(&w.rig, &roll), OX_OK);
    world_send(&w, "after");
    for (int second = 0; second < 1000 && !w.client.got_count; second++)
        rig_settle(&w.rig);
    assert_null(ox_ml_ledger(w.topic->ml, ledger));
    assert_int_equal(w.client.got_count, 1);
    assert_string_equal(w.client.got[0].payload, "after");
    assert_int_equal(w.withheld, 1);
    world_fini(&w);
}

static void test_delivery_goes_on_as_soon_as_the_message_is_acknowledged(void **state)
{
    (void)state;
    for (int cumulative = 0; cumulative < 2; cumulative++) {
        struct world w;
        world_init(&w, OX_SUB_EXCLUSIVE, true);
        world_send(&w, LARGE);
        struct ox_pos large = w.topic->ml->last;
        world_send(&w, "after");
        assert_int_equal(w.client.got_count, 0);
        assert_int_equal(rig_ack(&w.client, cumulative, large, 0, false), OX_OK);
        ox_sim_run_for(w.rig.sim, 100 * OX_MS);
        assert_int_equal(w.client.got_count, 1);
        world_fini(&w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_key_shared_redelivers_an_earlier_message_of_the_key),
        cmocka_unit_test(test_key_shared_stops_at_the_first_of_two_oversized_messages),
        cmocka_unit_test(test_a_reader_goes_on_once_the_message_is_trimmed),
        cmocka_unit_test(test_delivery_goes_on_as_soon_as_the_message_is_acknowledged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
