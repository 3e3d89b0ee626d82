// delayed_delivery_test.c - messages with a delivery time: never before it, soon after it, once; others are not held up.
#include "broker/fixture.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/random.h"
#include "broker/dispatch/shared.h"
#include "mledger/places.h"
#include "wire/pulsar_frame.h"

#define MANY 3000

struct world {
    struct rig r;
    struct ox_topic *t;
    struct rig_producer p;
    struct ox_consumer *consumer;
    enum ox_sub_type type;
    uint64_t sent;
    uint64_t due[MANY];  // wall clock, ms; 0: at once
    uint64_t came[MANY]; // when it came last; 0: it did not
    uint32_t times[MANY];
    struct ox_pos at[MANY];
    bool acks;       // what came is acknowledged soon
    bool done[MANY]; // acknowledged: never again
    uint64_t acked;
    uint64_t order[2 * MANY]; // numbers, as they came
    uint64_t order_count;
};

static uint64_t now_ms(struct world *w)
{
    return ox_wall_ms(w->r.loop);
}

static void delayed_deliver(struct ox_consumer *c, const struct ox_dispatch *d)
{
    struct world *w = c->owner;
    struct ox_message_view view;
    assert_int_equal(ox_message_parse(d->entry, true, &view), OX_OK);
    uint64_t number = rig_number(view.payload);
    assert_false(w->done[number]);
    w->came[number] = now_ms(w);
    w->times[number]++;
    w->at[number] = d->pos;
    assert_true(w->order_count < OX_COUNT(w->order));
    w->order[w->order_count++] = number;
}

static bool delayed_ready(struct ox_consumer *c)
{
    (void)c;
    return true;
}

static void delayed_closed(struct ox_consumer *c, enum ox_err err)
{
    (void)err;
    ((struct world *)c->owner)->consumer = NULL;
}

static void delayed_active(struct ox_consumer *c, bool is_active)
{
    (void)c;
    (void)is_active;
}

static const struct ox_consumer_events delayed_events = {
    .active = delayed_active, .deliver = delayed_deliver, .ready = delayed_ready, .closed = delayed_closed};

static void join(struct world *w)
{
    struct ox_subscribe o = {.subscription = "s",
                             .name = "c",
                             .type = w->type,
                             .durable = true,
                             .from_earliest = true,
                             .connection = w,
                             .events = &delayed_events,
                             .owner = w};
    rig_op(&w->r, &o.op);
    ox_subscribe(w->t, &o);
    assert_int_equal(rig_wait(&w->r, &o.op), OX_OK);
    w->consumer = o.consumer;
    assert_int_equal(ox_consumer_flow(w->consumer, 100000), OX_OK);
}

static void rejoin(struct world *w)
{
    ox_consumer_close(w->consumer);
    join(w);
}

static void open_topic(struct world *w)
{
    w->t = rig_topic(&w->r, "t");
    assert_int_equal(rig_produce(&w->r, &w->p, w->t, NULL, false), OX_OK);
}

static void world_init(struct world *w, enum ox_sub_type type)
{
    *w = (struct world){.type = type};
    rig_init(&w->r);
    open_topic(w);
    join(w);
}

static void world_fini(struct world *w)
{
    ox_topic_put(w->t);
    rig_fini(&w->r);
}

// Message n, due so long from now (0: it has no time).
static void send(struct world *w, uint64_t delay_ms)
{
    char payload[16];
    uint64_t n = w->sent++;
    snprintf(payload, sizeof payload, "m%llu", (unsigned long long)n);
    w->due[n] = delay_ms ? now_ms(w) + delay_ms : 0;
    assert_true(rig_send_keyed(&w->p, n, payload, "key", w->due[n]));
}

static void ack_all(struct world *w)
{
    for (; w->consumer && w->acked < w->order_count; w->acked++) {
        struct ox_ack_id id = {.pos = w->at[w->order[w->acked]]};
        w->done[w->order[w->acked]] = true;
        ox_consumer_ack(w->consumer, NULL, false, &id, 1);
    }
}

static void run(struct world *w, uint64_t ms)
{
    for (; ms > 0; ms -= OX_MIN(ms, 100u)) {
        ox_sim_run_for(w->r.sim, OX_MIN(ms, 100u) * OX_MS);
        if (w->acks)
            ack_all(w);
    }
    ox_sim_run_for(w->r.sim, OX_MS);
}

static void expect_in_time(const struct world *w, uint64_t n)
{
    assert_int_equal(w->times[n], 1);
    assert_in_range(w->came[n], w->due[n], w->due[n] + 1100);
}

static void test_delayed_comes_at_its_time_and_holds_up_nobody(void **state)
{
    (void)state;
    static const enum ox_sub_type types[] = {OX_SUB_SHARED, OX_SUB_KEY_SHARED};
    for (size_t i = 0; i < OX_COUNT(types); i++) {
        struct world w;
        world_init(&w, types[i]);
        send(&w, 5000);
        send(&w, 0);
        send(&w, 2000);
        run(&w, 1500);
        assert_int_equal(w.times[0] + w.times[2], 0);
        assert_int_equal(w.times[1], 1);
        assert_int_equal(ox_subscription_find(w.t, "s")->delayed, 2);
        run(&w, 5000);
        expect_in_time(&w, 0);
        expect_in_time(&w, 2);
        assert_int_equal(ox_subscription_find(w.t, "s")->delayed, 0);
        world_fini(&w);
    }
}

// fault: P11
static void test_delayed_consumer_that_comes_back_gets_it_once(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, OX_SUB_SHARED);
    send(&w, 5000);
    run(&w, 1000);
    rejoin(&w);
    run(&w, 2000);
    rejoin(&w);
    run(&w, 1500);
    assert_int_equal(w.times[0], 0);
    run(&w, 3000);
    expect_in_time(&w, 0);
    world_fini(&w);
}

static void crash(struct world *w)
{
    ox_topic_put(w->t);
    rig_crash(&w->r);
    open_topic(w);
    join(w);
}

// fault: P11
static void test_delayed_over_a_crash_neither_early_nor_twice(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, OX_SUB_SHARED);
    w.acks = true;
    send(&w, 1000);
    send(&w, 8000);
    run(&w, 3000);
    expect_in_time(&w, 0);
    crash(&w);
    run(&w, 500);
    assert_int_equal(w.times[1], 0);
    run(&w, 8000);
    expect_in_time(&w, 1);
    expect_in_time(&w, 0); // acknowledged: not again
    crash(&w);
    run(&w, 10000);
    expect_in_time(&w, 1);
    world_fini(&w);
}

// fault: P11
static void test_delayed_is_nothing_to_one_consumer_in_order(void **state)
{
    (void)state;
    static const enum ox_sub_type types[] = {OX_SUB_EXCLUSIVE, OX_SUB_FAILOVER};
    for (size_t i = 0; i < OX_COUNT(types); i++) {
        struct world w;
        world_init(&w, types[i]);
        send(&w, 60000);
        run(&w, 2000);
        assert_int_equal(w.times[0], 1);
        world_fini(&w);
    }
}

static void test_delayed_delivery_can_be_switched_off(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, OX_SUB_SHARED);
    w.t->policies.delayed = false;
    send(&w, 60000);
    run(&w, 1000);
    assert_int_equal(w.times[0], 1);
    world_fini(&w);
}

static void test_delayed_may_be_a_tick_early_where_that_is_asked_for(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, OX_SUB_SHARED);
    w.r.shard.config.delays_strict = false;
    send(&w, 5000);
    send(&w, 900);
    run(&w, 100);
    assert_int_equal(w.times[1], 1);
    run(&w, 4400);
    send(&w, 800); // due within a tick, but after the first
    run(&w, 300);
    assert_int_equal(w.times[0], 0);
    assert_int_equal(w.times[2], 0);
    run(&w, 300);
    assert_int_equal(w.times[0], 1);
    assert_int_equal(w.times[2], 0);
    run(&w, 400);
    assert_int_equal(w.times[2], 1);
    world_fini(&w);
}

static void test_delayed_survives_a_wall_clock_that_is_set(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, OX_SUB_SHARED);
    send(&w, 3600 * 1000);
    send(&w, 4000);
    run(&w, 100);
    ox_sim_step_clock(w.r.sim, 3600 * 1000);
    run(&w, 2000);
    assert_int_equal(w.times[0], 1);
    assert_int_equal(w.times[1], 1);
    send(&w, 3000);
    run(&w, 100);
    ox_sim_step_clock(w.r.sim, -2000);
    run(&w, 4000);
    assert_int_equal(w.times[2], 0);
    run(&w, 2000);
    expect_in_time(&w, 2);
    world_fini(&w);
}

static void test_delayed_without_a_tick_waits_all_the_same(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, OX_SUB_SHARED);
    w.t->policies.delayed_tick_ms = 0;
    send(&w, 1000);
    run(&w, 900);
    assert_int_equal(w.times[0], 0);
    run(&w, 2000);
    expect_in_time(&w, 0);
    world_fini(&w);
}

static void beyond_the_index(enum ox_sub_type type)
{
    struct world w;
    world_init(&w, type);
    w.acks = true;
    shared_of(ox_subscription_find(w.t, "s")->dispatcher)->delayed.heap_max = 50;
    while (w.sent < 2500) {
        for (int i = 0; i < 100; i++)
            send(&w, 10000 + w.sent * 7919 % 20000);
        run(&w, 10);
        w.p.receipt_count = 0;
    }
    send(&w, 0);
    send(&w, 500);
    run(&w, 1000);
    assert_int_equal(w.order_count, 2);
    assert_int_equal(ox_subscription_find(w.t, "s")->delayed, 2500);
    run(&w, 31000);
    for (uint64_t n = 0; n < 2500; n++)
        expect_in_time(&w, n);
    world_fini(&w);
}

// Sends one entry that is due, then `count` that are due in a minute, and another that is due.
static void send_many(struct world *w, uint64_t count)
{
    send(w, 0);
    while (w->sent <= count) {
        for (int i = 0; i < 100; i++)
            send(w, 60000);
        run(w, 10);
        w->p.receipt_count = 0;
    }
    send(w, 0);
    run(w, 100);
}

// The entries that are read when the only consumer comes back.
static uint64_t reads_of_a_restart(enum ox_sub_type type, uint64_t count)
{
    struct world w;
    world_init(&w, type);
    send_many(&w, count);
    ox_consumer_redeliver(w.consumer, false, 0, NULL, 0);
    run(&w, 100);
    ox_consumer_close(w.consumer);
    w.consumer = NULL;
    assert_int_equal(ox_subscription_find(w.t, "s")->unacked, 0);
    send(&w, 0);
    run(&w, 100);
    uint64_t before = w.t->ml->read_entries;
    join(&w);
    run(&w, 100);
    uint64_t reads = w.t->ml->read_entries - before;
    assert_int_equal(w.order_count, 7);
    assert_memory_equal(w.order + 4, ((uint64_t[]){0, count + 1, count + 2}), 3 * sizeof w.order[0]);
    assert_int_equal(pending_find(&shared_of(w.consumer->subscription->dispatcher)->known, w.at[0])->redeliveries, 0);
    ack_all(&w);
    ox_consumer_close(w.consumer);
    w.consumer = NULL;
    run(&w, 61000);
    join(&w);
    run(&w, 100);
    assert_int_equal(w.order_count, 7 + count);
    for (uint64_t n = 1; n <= count; n++)
        assert_int_equal(w.order[6 + n], n);
    world_fini(&w);
    return reads;
}

static void test_delayed_are_not_read_again_when_the_only_consumer_restarts(void **state)
{
    (void)state;
    assert_int_equal(reads_of_a_restart(OX_SUB_SHARED, 1100), 3);
    assert_int_equal(reads_of_a_restart(OX_SUB_SHARED, 2500), 3);
    assert_int_equal(reads_of_a_restart(OX_SUB_KEY_SHARED, 2500), 3);
}

static void test_delayed_that_were_kept_come_at_once_if_delays_are_switched_off(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, OX_SUB_SHARED);
    send_many(&w, 1100);
    w.t->policies.delayed = false;
    rejoin(&w);
    run(&w, 100);
    assert_int_equal(w.order_count, 2 + 1102);
    world_fini(&w);
}

// The most entries that a first consumer makes the dispatcher read between two polls.
static uint64_t longest_scan(uint64_t count)
{
    struct world w;
    world_init(&w, OX_SUB_SHARED);
    ox_consumer_close(w.consumer);
    for (uint64_t n = 0; n < count; n++) {
        assert_true(rig_send_keyed(&w.p, n, "m0", "key", now_ms(&w) + 60000));
        if (n % 100 == 99) {
            run(&w, 10);
            w.p.receipt_count = 0;
        }
    }
    join(&w);
    uint64_t most = 0;
    while (ox_subscription_find(w.t, "s")->delayed < count) {
        uint64_t before = w.t->ml->read_entries;
        assert_true(ox_sim_step(w.r.sim));
        most = OX_MAX(most, w.t->ml->read_entries - before);
    }
    world_fini(&w);
    return most;
}

static void test_delayed_are_indexed_in_slices(void **state)
{
    (void)state;
    assert_in_range(longest_scan(13000), 1, OX_DISPATCH_WORK_MAX + 2000);
    assert_in_range(longest_scan(24000), 1, OX_DISPATCH_WORK_MAX + 2000);
}

static void test_delayed_beyond_the_index_hold_up_nobody(void **state)
{
    (void)state;
    beyond_the_index(OX_SUB_SHARED);
    beyond_the_index(OX_SUB_KEY_SHARED);
}

static void test_delayed_what_is_skipped_does_not_come(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, OX_SUB_SHARED);
    send(&w, 2000);
    send(&w, 2000);
    run(&w, 500);
    struct ox_subscription *s = ox_subscription_find(w.t, "s");
    ox_cursor_mark_delete(s->cursor, NULL, (struct ox_pos){w.t->ml->last.ledger, 0});
    s->dispatcher->body->skipped(s->dispatcher);
    assert_int_equal(s->delayed, 1);
    run(&w, 4000);
    assert_int_equal(w.times[0], 0);
    expect_in_time(&w, 1);
    world_fini(&w);
}

static void unload(struct world *w)
{
    struct ox_op op;
    run(w, 100);
    ox_topic_put(w->t);
    rig_op(&w->r, &op);
    ox_topic_unload(&w->r.shard, &op, "persistent://public/default/t");
    assert_int_equal(rig_wait(&w->r, &op), OX_OK);
    open_topic(w);
    join(w);
}

// fault: P11
static void test_delayed_thousands_at_random_with_unloads(void **state)
{
    (void)state;
    struct world *w = ox_malloc(sizeof *w);
    struct ox_random r;
    ox_random_seed(&r, 11);
    world_init(w, OX_SUB_SHARED);
    w->acks = true;
    while (w->sent < MANY) {
        for (int i = 0; i < 100; i++)
            send(w, ox_random_below(&r, 30000));
        run(w, 500);
        w->p.receipt_count = 0;
        if (w->sent % 600 == 0)
            unload(w);
    }
    for (int i = 0; i < 11; i++) {
        run(w, 3000);
        unload(w);
    }
    for (uint64_t n = 0; n < MANY; n++) {
        assert_true(w->done[n]);
        assert_true(w->came[n] >= w->due[n]);
    }
    world_fini(w);
    ox_free(w);
}

static void test_delayed_spilled_entries_that_are_trimmed_are_dropped(void **state)
{
    (void)state;
    struct world w;
    struct ox_op op;
    world_init(&w, OX_SUB_SHARED);
    struct ox_subscription *s = ox_subscription_find(w.t, "s");
    shared_of(s->dispatcher)->delayed.heap_max = 2;
    for (int i = 0; i < 10; i++)
        send(&w, 5000);
    run(&w, 100);
    for (struct ox_ack_id id = {.pos = w.t->ml->last}; id.pos.entry >= 0; id.pos.entry--)
        ox_consumer_ack(w.consumer, NULL, false, &id, 1);
    rig_op(&w.r, &op);
    ox_mledger_roll(w.t->ml, &op);
    assert_int_equal(rig_wait(&w.r, &op), OX_OK);
    run(&w, 3000);
    assert_int_equal(w.t->ml->total_entries, 0);
    run(&w, 3000);
    assert_int_equal(s->delayed, 0);
    assert_int_equal(w.order_count, 0);
    world_fini(&w);
}

static void slow_storage(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                         struct ox_sim_place_fault *fault)
{
    (void)r, (void)ledger, (void)entry;
    fault->before_ns = call == OX_SIM_CALL_CREATE ? 3 * OX_SEC : 10 * OX_MS;
}

// fault: E16
static void test_delayed_come_once_and_on_time_during_a_switch(void **state)
{
    (void)state;
    struct world w;
    struct ox_sim_store *store = ox_sim_store_new(2);
    world_init(&w, OX_SUB_SHARED);
    w.acks = w.r.factory.settings.stamps = true;
    for (uint64_t i = 1; i <= 50; i++)
        send(&w, i * 200);
    run(&w, 2000);
    w.r.on_place = slow_storage;
    ox_router_activate(&w.r.router, ox_router_add(&w.r.router, ox_sim_place_new(w.r.loop, store, "new", &w.r.faults)));
    ox_ml_follow(&w.r.factory);
    for (int i = 0; i < 50; i++) {
        send(&w, 4000);
        run(&w, 200);
    }
    run(&w, 6000);
    for (uint64_t n = 0; n < w.sent; n++)
        expect_in_time(&w, n);
    assert_true(ox_sim_store_has(store, w.at[w.sent - 1].ledger) && w.at[0].ledger != w.at[w.sent - 1].ledger);
    world_fini(&w);
    ox_sim_store_free(store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_delayed_comes_at_its_time_and_holds_up_nobody),
        cmocka_unit_test(test_delayed_consumer_that_comes_back_gets_it_once),
        cmocka_unit_test(test_delayed_over_a_crash_neither_early_nor_twice),
        cmocka_unit_test(test_delayed_is_nothing_to_one_consumer_in_order),
        cmocka_unit_test(test_delayed_delivery_can_be_switched_off),
        cmocka_unit_test(test_delayed_may_be_a_tick_early_where_that_is_asked_for),
        cmocka_unit_test(test_delayed_survives_a_wall_clock_that_is_set),
        cmocka_unit_test(test_delayed_without_a_tick_waits_all_the_same),
        cmocka_unit_test(test_delayed_are_not_read_again_when_the_only_consumer_restarts),
        cmocka_unit_test(test_delayed_that_were_kept_come_at_once_if_delays_are_switched_off),
        cmocka_unit_test(test_delayed_are_indexed_in_slices),
        cmocka_unit_test(test_delayed_beyond_the_index_hold_up_nobody),
        cmocka_unit_test(test_delayed_what_is_skipped_does_not_come),
        cmocka_unit_test(test_delayed_thousands_at_random_with_unloads),
        cmocka_unit_test(test_delayed_spilled_entries_that_are_trimmed_are_dropped),
        cmocka_unit_test(test_delayed_come_once_and_on_time_during_a_switch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
