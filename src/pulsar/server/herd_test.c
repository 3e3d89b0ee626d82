// herd_test.c - many consumers at once: what is read for them stays within the broker's budget, and each gets its turn.
#include "pulsar/fixture.h"

#include <stdio.h>
#include <string.h>

#include "pulsar/session/session.h"

#define T "persistent://public/default/t"
#define U "persistent://public/default/u"
#define BUDGET_BYTES (1536 << 10)
#define MESSAGE_BYTES 20000
#define MESSAGES 24
#define HUGE_BYTES (512 << 10)
#define HERD 20

struct world {
    struct door door;
    struct peer producer, herd[HERD];
    char text[MESSAGE_BYTES];
};

static const char *text_of(struct world *w, int number)
{
    memset(w->text, 'a' + number % 26, sizeof w->text - 1);
    return w->text;
}

// Each of the herd has its own subscription, with a backlog and without permits.
static int world_setup(void **state)
{
    struct world *w = *state = ox_malloc(sizeof *w);
    door_init(&w->door);
    w->door.rig.factory.egress.bytes_max = BUDGET_BYTES;
    for (int i = 0; i < HERD; i++) {
        char name[16];
        snprintf(name, sizeof name, "s%d", i);
        peer_connect(&w->door, &w->herd[i]);
        peer_open_consumer(&w->herd[i], 1, T, name);
    }
    peer_connect(&w->door, &w->producer);
    peer_open_producer(&w->producer, 1, T);
    for (int i = 0; i < MESSAGES; i++) {
        peer_frame(&w->producer, peer_send_frame(1, (uint64_t)i, text_of(w, i)));
        peer_next(&w->producer, OXPB__BASE_COMMAND__TYPE__SEND_RECEIPT);
    }
    return 0;
}

static int world_teardown(void **state)
{
    struct world *w = *state;
    peer_fini(&w->producer);
    for (int i = 0; i < HERD; i++)
        peer_fini(&w->herd[i]);
    door_fini(&w->door);
    ox_free(w);
    return 0;
}

static void expect_backlog(struct world *w, struct peer *p)
{
    for (int i = 0; i < MESSAGES; i++)
        assert_int_equal(peer_expect_message(p, text_of(w, i)).entry, i);
}

static void stop_reading(struct peer *p)
{
    p->deaf = true;
    ox_stream_pause(p->stream);
    peer_flow(p, 1, MESSAGES);
}

static void resume_reading(struct peer *p)
{
    p->deaf = false;
    ox_stream_resume(p->stream);
}

static size_t queued_bytes(const struct world *w)
{
    size_t bytes = 0;
    OX_LIST_EACH_OF(&w->door.pulsar.sessions, struct session, link, s)
        bytes += s->stream->queued_bytes;
    return bytes;
}

static void test_a_huge_message_among_small_ones_stays_within_the_budget(void **state)
{
    struct world *w = *state;
    static char huge[HUGE_BYTES];
    memset(huge, 'x', sizeof huge - 1);
    ox_cache_limit(&w->door.rig.factory.cache, 16 << 20);
    for (int i = 0; i < HERD; i++) {
        peer_flow(&w->herd[i], 1, MESSAGES);
        expect_backlog(w, &w->herd[i]);
        stop_reading(&w->herd[i]);
    }
    peer_frame(&w->producer, peer_send_frame(1, MESSAGES, huge));
    peer_next(&w->producer, OXPB__BASE_COMMAND__TYPE__SEND_RECEIPT);
    ox_sim_run_for(w->door.rig.sim, OX_SEC / 2);
    assert_in_range(queued_bytes(w), HUGE_BYTES, BUDGET_BYTES + 2 * HUGE_BYTES);
    for (int i = 0; i < HERD; i++)
        resume_reading(&w->herd[i]);
    for (int i = 0; i < HERD; i++)
        peer_expect_message(&w->herd[i], huge);
}

static void test_clients_that_pause_briefly_lose_nothing(void **state)
{
    struct world *w = *state;
    for (int i = 0; i < HERD; i++)
        stop_reading(&w->herd[i]);
    ox_sim_run_for(w->door.rig.sim, 2 * OX_SEC);
    for (int i = 0; i < HERD; i++)
        resume_reading(&w->herd[i]);
    for (int i = 0; i < HERD; i++)
        expect_backlog(w, &w->herd[i]);
    assert_int_equal(w->door.rig.factory.egress.bytes, 0);
}

static void test_clients_that_never_read_starve_nobody(void **state)
{
    struct world *w = *state;
    for (int i = 1; i < HERD; i++) {
        stop_reading(&w->herd[i]);
        ox_sim_run_for(w->door.rig.sim, OX_SEC / 20);
    }
    assert_in_range(queued_bytes(w), BUDGET_BYTES / 2, BUDGET_BYTES + HERD * OX_OUTLET_BYTES);
    peer_flow(&w->herd[0], 1, MESSAGES);
    expect_backlog(w, &w->herd[0]);
    assert_in_range(w->door.pulsar.connections.value, 2, HERD);
}

static void slow_reads(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                       struct ox_sim_place_fault *fault)
{
    (void)r, (void)ledger, (void)entry;
    fault->after_ns = call == OX_SIM_CALL_READ ? 2 * OX_SEC : 0;
}

static void test_reads_that_hang_do_not_delay_the_cache(void **state)
{
    struct world *w = *state;
    struct rig *r = &w->door.rig;
    ox_cache_clear(&r->factory.cache);
    peer_open_producer(&w->producer, 2, U);
    peer_open_consumer(&w->producer, 1, U, "s");
    peer_frame(&w->producer, peer_send_frame(2, 0, "cached"));
    peer_next(&w->producer, OXPB__BASE_COMMAND__TYPE__SEND_RECEIPT);
    r->on_place = slow_reads;
    for (int i = 0; i < HERD; i++)
        peer_flow(&w->herd[i], 1, MESSAGES);
    rig_settle(r);
    assert_in_range(r->factory.egress.bytes, 1, BUDGET_BYTES);
    uint64_t start_ns = ox_now_ns(r->loop);
    peer_flow(&w->producer, 1, 1);
    peer_expect_message(&w->producer, "cached");
    assert_in_range(ox_now_ns(r->loop) - start_ns, 0, 100 * OX_MS);
    r->on_place = NULL;
    for (int i = 0; i < HERD; i++)
        expect_backlog(w, &w->herd[i]);
}

static void test_a_queue_does_not_keep_the_reads_of_a_large_shared_subscription(void **state)
{
    struct world *w = *state;
    for (uint64_t id = 1; id <= 5; id++) {
        Oxpb__CommandSubscribe c = OXPB__COMMAND_SUBSCRIBE__INIT;
        c.topic = (char[]){U};
        c.subscription = (char[]){"shared"};
        c.sub_type = OXPB__COMMAND_SUBSCRIBE__SUB_TYPE__Shared;
        c.consumer_id = c.request_id = 10 + id;
        peer_command(&w->herd[0], OXPB__BASE_COMMAND__TYPE__SUBSCRIBE, &c.base);
        peer_next(&w->herd[0], OXPB__BASE_COMMAND__TYPE__SUCCESS);
    }
    stop_reading(&w->herd[0]);
    rig_settle(&w->door.rig);
    struct ox_subscription *s = ox_subscription_find(ox_topic_find(&w->door.rig.shard, U), "shared");
    struct ox_consumer *c = CONTAINER_OF(ox_list_first(&s->consumers), struct ox_consumer, link);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf read = ox_buf_copy(w->text, sizeof w->text);
    c->events->deliver(c, &(struct ox_dispatch){.entry = {read.slab, read.data, 1000}, .messages = 1});
    assert_int_equal(read.slab->refs, 1);
}

#define HERD_TEST(test) cmocka_unit_test_setup_teardown(test, world_setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        HERD_TEST(test_a_huge_message_among_small_ones_stays_within_the_budget),
        HERD_TEST(test_clients_that_pause_briefly_lose_nothing),
        HERD_TEST(test_clients_that_never_read_starve_nobody),
        HERD_TEST(test_reads_that_hang_do_not_delay_the_cache),
        HERD_TEST(test_a_queue_does_not_keep_the_reads_of_a_large_shared_subscription),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
