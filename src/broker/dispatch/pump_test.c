// pump_test.c - readers of backlogs take turns, however many permits they have.
#include "broker/fixture.h"

#define BACKLOG 6000
#define READERS_MAX 12
#define READ_ENTRIES 100

struct reader {
    struct ox_consumer *consumer;
    uint64_t got;
};

struct world {
    struct rig r;
    struct ox_topic *t;
    struct reader readers[READERS_MAX];
    size_t count;
};

static void reader_deliver(struct ox_consumer *c, const struct ox_dispatch *d)
{
    struct reader *reader = c->owner;
    assert_int_equal(d->pos.entry, reader->got++ % BACKLOG);
}

static bool reader_ready(struct ox_consumer *)
{
    return true;
}

static void reader_closed(struct ox_consumer *c, enum ox_err)
{
    ((struct reader *)c->owner)->consumer = nullptr;
}

static const struct ox_consumer_events reader_events = {
    .deliver = reader_deliver, .ready = reader_ready, .closed = reader_closed};

static void world_init(struct world *w, enum ox_sub_type type, size_t count)
{
    *w = (struct world){.count = count};
    rig_init(&w->r);
    w->t = rig_topic(&w->r, "t");
    for (struct reader *reader = w->readers; reader < w->readers + count; reader++) {
        char name[] = {(char)('a' + (reader - w->readers)), 0};
        struct ox_subscribe o = {.subscription = name,
                                 .name = "c",
                                 .type = type,
                                 .durable = true,
                                 .connection = w,
                                 .events = &reader_events,
                                 .owner = reader};
        rig_op(&w->r, &o.op);
        ox_subscribe(w->t, &o);
        assert_int_equal(rig_wait(&w->r, &o.op), OX_OK);
        reader->consumer = o.consumer;
    }
    struct rig_producer p;
    assert_int_equal(rig_produce(&w->r, &p, w->t, nullptr, false), OX_OK);
    for (uint64_t n = 0; n < BACKLOG; n++) {
        assert_true(rig_send(&p, n, "m"));
        if (n % 200 == 199) {
            ox_sim_run_for(w->r.sim, 100 * OX_MS);
            p.receipt_count = 0;
        }
    }
    ox_producer_close(p.producer);
}

static void world_fini(struct world *w)
{
    ox_topic_put(w->t);
    rig_fini(&w->r);
}

static void world_flow(struct world *w)
{
    for (size_t i = 0; i < w->count; i++)
        assert_int_equal(ox_consumer_flow(w->readers[i].consumer, BACKLOG), OX_OK);
}

// Returns the most deliveries between two polls.
static uint64_t world_read(struct world *w)
{
    const int64_t *out = &w->r.shard.out_messages.value;
    int64_t end = *out + (int64_t)w->count * BACKLOG, most = 0;
    world_flow(w);
    for (int64_t before = *out; before < end; before = *out) {
        assert_true(ox_sim_step(w->r.sim));
        most = OX_MAX(most, *out - before);
    }
    return (uint64_t)most;
}

static void test_backlogs_are_delivered_in_slices(void **)
{
    static const enum ox_sub_type types[] = {OX_SUB_EXCLUSIVE, OX_SUB_SHARED, OX_SUB_KEY_SHARED};
    for (size_t i = 0; i < 2 * OX_COUNT(types); i++) {
        struct world w;
        world_init(&w, types[i / 2], i % 2 ? READERS_MAX : 3);
        for (int round = 0; round < 2; round++) {
            assert_in_range(world_read(&w), 1, OX_DISPATCH_WORK_MAX + READERS_MAX * READ_ENTRIES);
            for (size_t n = 0; n < w.count; n++)
                ox_consumer_redeliver(w.readers[n].consumer, false, 0, nullptr, 0);
        }
        world_fini(&w);
    }
}

static void test_a_reader_may_leave_while_it_waits_for_its_turn(void **)
{
    struct world w;
    world_init(&w, OX_SUB_SHARED, READERS_MAX);
    world_flow(&w);
    while (w.r.shard.subscription.reads.queue.count < READERS_MAX)
        assert_true(ox_sim_step(w.r.sim));
    ox_consumer_close(w.readers[0].consumer);
    uint64_t got = w.readers[0].got;
    while (w.readers[1].got < BACKLOG / 2)
        assert_true(ox_sim_step(w.r.sim));
    assert_int_equal(w.readers[0].got, got);
    assert_false(ox_list_empty(&w.r.shard.subscription.reads.queue));
    world_fini(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_backlogs_are_delivered_in_slices),
        cmocka_unit_test(test_a_reader_may_leave_while_it_waits_for_its_turn),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
