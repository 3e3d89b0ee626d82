// dedup_test.c - deduplication: what is a duplicate, and that nothing counts as stored that is not.
#include <stdio.h>
#include <string.h>

#include "broker/core/topic_int.h"
#include "broker/fixture.h"
#include "broker/producer/dedup_int.h"
#include "broker/producer/producer_int.h"
#include "mledger/cursor.h"
#include "wire/message_build.h"
#include "wire/message_meta.h"

static void dedup_rig(struct rig *r)
{
    rig_init(r);
    r->config.policies.dedup = true;
    rig_restart(r);
}

// What one send gets: the outcome, and whether it was stored.
static struct ox_receipt send_range(struct rig_producer *p, uint64_t first, uint64_t last)
{
    char text[32];
    snprintf(text, sizeof text, "m%llu", (unsigned long long)first);
    struct ox_buf entry = rig_entry(p->producer->name, first, text, (int32_t)(last - first));
    struct ox_send send = {.entry = entry,
                           .plain_len = entry.len,
                           .messages = (uint32_t)(last - first) + 1,
                           .sequence_id = first,
                           .highest_sequence_id = last > first ? last : 0};
    size_t at = p->receipt_count;
    ox_producer_publish(p->producer, &send);
    ox_buf_unref(&entry);
    rig_settle(p->rig);
    assert_int_equal(p->receipt_count, at + 1);
    return p->receipts[at];
}

static bool stored(struct ox_receipt r)
{
    assert_int_equal(r.err, OX_OK);
    return r.pos.ledger >= 0;
}

static bool dropped(struct ox_receipt r)
{
    return r.err == OX_OK && r.pos.ledger == -1 && r.pos.entry == -1;
}

static uint64_t entries(struct ox_topic *t)
{
    return t->ml->total_entries;
}

static void test_duplicates_are_dropped_by_sequence_id(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p, q;
    dedup_rig(&r);
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    assert_int_equal(ox_producer_last_sequence(p.producer), -1);
    assert_true(stored(send_range(&p, 0, 0)));
    assert_true(stored(send_range(&p, 5, 5)));
    assert_true(dropped(send_range(&p, 5, 5)));
    assert_true(dropped(send_range(&p, 3, 3)));
    assert_true(stored(send_range(&p, 6, 8)));
    assert_true(dropped(send_range(&p, 6, 8)));
    assert_int_equal(send_range(&p, 8, 10).err, OX_E_NOT_ALLOWED);
    assert_true(stored(send_range(&p, 9, 10)));
    assert_int_equal(entries(t), 4);
    assert_int_equal(ox_producer_last_sequence(p.producer), 10);
    assert_int_equal(rig_produce(&r, &q, t, "q", true), OX_OK);
    assert_true(stored(send_range(&q, 0, 0)));
    ox_topic_put(t);
    rig_fini(&r);
}

static void reconnect_as(struct rig_producer *p, struct ox_topic *t, const char *version, uint64_t epoch)
{
    struct ox_producer_open open = {.name = "p",
                                    .user_named = true,
                                    .reconnect = true,
                                    .epoch = epoch,
                                    .connection = p,
                                    .topic_epoch = -1,
                                    .client_version = version,
                                    .events = p->producer->events,
                                    .owner = p};
    ox_producer_lost(p->producer);
    rig_op(p->rig, &open.op);
    ox_producer_open(t, &open);
    assert_int_equal(rig_wait(p->rig, &open.op), OX_OK);
    p->producer = open.producer;
}

static struct ox_receipt send_at(struct rig_producer *p, uint64_t sequence_id, uint64_t publish_ms)
{
    Oxpb__MessageMetadata built = OXPB__MESSAGE_METADATA__INIT;
    built.producer_name = p->producer->name;
    built.sequence_id = sequence_id;
    built.publish_time = publish_ms;
    char text[32];
    snprintf(text, sizeof text, "m%llu", (unsigned long long)publish_ms);
    struct ox_message_meta meta = {.sequence_id = sequence_id, .publish_time_ms = publish_ms};
    struct ox_send send = {
        .entry = ox_entry_build(&built, text, strlen(text)), .messages = 1, .sequence_id = sequence_id, .meta = &meta};
    ox_producer_publish(p->producer, &send);
    ox_buf_unref(&send.entry);
    rig_settle(p->rig);
    return p->receipts[p->receipt_count - 1];
}

// The ids from `first` to 4 are pending at the reconnect. The client's next message gets the id after the stored ones.
static void test_ids_that_a_client_uses_again_before_its_first_receipt_are_stored(void **state)
{
    (void)state;
    static const struct {
        const char *version;
        uint64_t stored, first;
        bool is_pending, restarts;
    } cases[] = {
        {"Pulsar-CPP-v4.0.0", 0, 0, true, true},
        {"Pulsar-CPP-v4.0.0", 2, 0, true, true},   // the receipts were lost
        {"Pulsar-CPP-v4.0.0", 0, 3, true, true},   // the first messages have timed out
        {"Pulsar-CPP-v4.0.0", 2, 1, true, false},  // it has had a receipt
        {"Pulsar-CPP-v4.0.0", 0, 0, false, false}, // it has only tried twice to connect
        {"Pulsar-Java-v4.0.7", 0, 0, true, false},
    };
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct rig r;
        struct rig_producer p;
        dedup_rig(&r);
        struct ox_topic *t = rig_topic(&r, "t");
        assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
        uint64_t before_ms = ox_wall_ms(r.loop) - 100;
        for (uint64_t id = 0; id < cases[i].stored; id++)
            send_at(&p, id, before_ms + id);
        reconnect_as(&p, t, cases[i].version, 1);
        for (uint64_t id = cases[i].first; id < 5; id++)
            send_at(&p, id, cases[i].is_pending ? before_ms + id : ox_wall_ms(r.loop));
        assert_int_equal(entries(t), 5 - (cases[i].stored ? 0 : cases[i].first));
        assert_int_equal(stored(send_at(&p, cases[i].stored, ox_wall_ms(r.loop))), cases[i].restarts);
        reconnect_as(&p, t, cases[i].version, 2);
        ox_sim_run_for(r.sim, 60 * OX_SEC);
        for (uint64_t id = cases[i].stored + 1; id < 6; id++)
            assert_int_equal(stored(send_at(&p, id, ox_wall_ms(r.loop))), cases[i].restarts || id == 5);
        assert_true(dropped(send_at(&p, 4, ox_wall_ms(r.loop))));
        ox_topic_put(t);
        rig_fini(&r);
    }
}

// Ids are signed in the protocol's eyes: the least one is an id like others, not "none".
static void test_least_sequence_id_is_stored_too(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p;
    dedup_rig(&r);
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    assert_true(stored(send_range(&p, UINT64_C(1) << 63, UINT64_C(1) << 63)));
    assert_true(stored(send_range(&p, 0, 0)));
    assert_int_equal(entries(t), 2);
    ox_topic_put(t);
    rig_fini(&r);
}

static void slow_append(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                        struct ox_sim_place_fault *fault)
{
    (void)r, (void)ledger, (void)entry;
    if (call == OX_SIM_CALL_APPEND)
        fault->before_ns = OX_SEC / 2;
}

// fault: P08
static void test_duplicate_of_a_pending_send_waits_for_it(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p;
    dedup_rig(&r);
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    r.on_place = slow_append;
    rig_send(&p, 7, "m7");
    rig_send(&p, 7, "m7");
    ox_sim_run_for(r.sim, OX_SEC / 4);
    assert_int_equal(p.receipt_count, 0);
    rig_settle(&r);
    assert_int_equal(p.receipt_count, 2);
    assert_true(stored(p.receipts[0]));
    assert_true(dropped(p.receipts[1]));
    r.on_place = NULL;
    ox_topic_put(t);
    rig_fini(&r);
}

static void fail_sixth_append(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                              struct ox_sim_place_fault *fault)
{
    int *appends = r->ctx;
    (void)ledger, (void)entry;
    if (call == OX_SIM_CALL_APPEND && ++*appends == 6)
        fault->err = OX_E_PLACE_FAILED;
}

// fault: P08
// The store refuses one of ten sends: all from it on are sent again and stored then, whatever was handed to the log before.
static void test_failed_send_is_not_a_duplicate_later(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p;
    struct rig_consumer c;
    int appends = 0;
    dedup_rig(&r);
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    r.ctx = &appends;
    r.on_place = fail_sixth_append;
    for (uint64_t i = 0; i < 10; i++)
        rig_send(&p, i, "m");
    rig_send(&p, 5, "m");
    rig_settle(&r);
    assert_int_equal(p.closed, 1);
    for (size_t i = 5; i < p.receipt_count; i++)
        assert_int_not_equal(p.receipts[i].err, OX_OK);
    r.on_place = NULL;
    ox_topic_put(t);
    t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    assert_int_equal(ox_producer_last_sequence(p.producer), 4);
    for (uint64_t i = 5; i < 10; i++)
        assert_true(stored(send_range(&p, i, i)));
    assert_int_equal(rig_subscribe(&r, &c, t, "s", true), OX_OK);
    assert_int_equal(ox_consumer_flow(c.consumer, 100), OX_OK);
    rig_settle(&r);
    assert_int_equal(c.got_count, 10);
    ox_topic_put(t);
    rig_fini(&r);
}

static void send_until(struct rig_producer *p, uint64_t first, uint64_t end)
{
    for (uint64_t i = first; i < end; i++) {
        rig_send(p, i, "m");
        p->receipt_count = 0;
        if (i % 50 == 0)
            rig_settle(p->rig);
    }
    rig_settle(p->rig);
    p->receipt_count = 0;
}

// fault: P08
static void test_ids_are_learned_from_the_log_after_a_crash(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p;
    dedup_rig(&r);
    r.shard.config.resend_ns = r.config.resend_ns = 0; // not by the bytes
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    send_until(&p, 0, 30);
    ox_topic_put(t);
    rig_crash(&r);
    t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    assert_int_equal(ox_producer_last_sequence(p.producer), 29);
    assert_true(dropped(send_range(&p, 29, 29)));
    assert_true(stored(send_range(&p, 30, 30)));
    assert_int_equal(entries(t), 31);
    ox_topic_put(t);
    rig_fini(&r);
}

static void test_damage_at_the_start_of_a_later_ledger_is_passed(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p;
    struct ox_op roll;
    dedup_rig(&r);
    r.shard.config.resend_ns = r.config.resend_ns = 0;
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    assert_true(stored(send_range(&p, 0, 0)));
    ox_op_init(&roll, r.shard.loop, ox_sim_done, "roll");
    ox_mledger_roll(t->ml, &roll);
    assert_int_equal(ox_sim_wait(r.sim, &roll), OX_OK);
    ox_sim_store_damage(r.store, send_range(&p, 1, 1).pos.ledger, 0);
    assert_true(stored(send_range(&p, 2, 2)));
    ox_topic_put(t);
    rig_crash(&r);
    t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    assert_int_equal(ox_producer_last_sequence(p.producer), 2);
    ox_topic_put(t);
    rig_fini(&r);
}

static void test_snapshots_advance_by_count_and_by_time(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p;
    dedup_rig(&r);
    r.shard.config.dedup_entries = r.config.dedup_entries = 100;
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    struct ox_cursor *c = ox_cursor_find(t->ml, OX_DEDUP_CURSOR);
    assert_non_null(c);
    send_until(&p, 0, 120);
    assert_in_range(c->mark_delete.entry, 99, 118);
    ox_sim_run_for(r.sim, 130 * OX_SEC);
    assert_int_equal(c->mark_delete.entry, 119);
    assert_string_equal(ox_kv_find(&c->position_properties, "p"), "119");
    ox_topic_put(t);
    rig_crash(&r);
    t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    assert_int_equal(ox_producer_last_sequence(p.producer), 119);
    ox_topic_put(t);
    rig_fini(&r);
}

static void test_snapshots_bound_the_objects_that_a_replay_reads(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p;
    dedup_rig(&r);
    ox_router_place(&r.router, 0)->caps.append_delay_ns = OX_SEC;
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    for (uint64_t i = 0; i < 50; i++) {
        send_until(&p, i, i + 1);
        ox_sim_run_for(r.sim, OX_SEC);
    }
    assert_in_range(ox_cursor_find(t->ml, OX_DEDUP_CURSOR)->mark_delete.entry, 29, 49);
    ox_topic_put(t);
    rig_fini(&r);
}

static void test_snapshots_let_consumed_ledgers_go(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p;
    struct ox_op op;
    rig_init(&r);
    r.config.policies.dedup = true;
    r.config.resend_ns = 0;
    r.settings.trim_delay_ns = 0;
    rig_restart(&r);
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    for (uint64_t i = 0; i < 5; i++) {
        send_until(&p, i * 10, i * 10 + 10);
        rig_op(&r, &op);
        ox_mledger_roll(t->ml, &op);
        assert_int_equal(rig_wait(&r, &op), OX_OK);
    }
    assert_true(t->ml->ledger_count >= 5);
    ox_sim_run_for(r.sim, 130 * OX_SEC);
    assert_true(t->ml->ledger_count <= 2);
    assert_true(dropped(send_range(&p, 49, 49)));
    ox_topic_put(t);
    rig_fini(&r);
}

static void test_clean_close_leaves_nothing_to_read(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p;
    struct ox_op op;
    dedup_rig(&r);
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    send_until(&p, 0, 10);
    rig_op(&r, &op);
    ox_topic_unload(&r.shard, &op, t->name.full);
    assert_int_equal(rig_wait(&r, &op), OX_OK);
    ox_topic_put(t);
    t = rig_topic(&r, "t");
    struct ox_cursor *c = ox_cursor_find(t->ml, OX_DEDUP_CURSOR);
    assert_string_equal(ox_kv_find(&c->position_properties, "p"), "9");
    assert_int_equal(ox_ml_count(t->ml, c->mark_delete, t->ml->last), 0);
    ox_topic_put(t);
    rig_fini(&r);
}

static void test_cursor_is_no_subscription_and_goes_with_the_policy(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p;
    dedup_rig(&r);
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    send_until(&p, 0, 10);
    assert_int_equal(ox_map_count(&t->subscriptions), 0);
    assert_non_null(ox_cursor_find(t->ml, OX_DEDUP_CURSOR));
    t->policies.dedup = false;
    producers_policies(t);
    rig_settle(&r);
    assert_null(ox_cursor_find(t->ml, OX_DEDUP_CURSOR));
    assert_true(stored(send_range(&p, 3, 3)));
    assert_int_equal(ox_producer_last_sequence(p.producer), -1);
    t->policies.dedup = true;
    producers_policies(t);
    rig_settle(&r);
    assert_true(ox_dedup_is_on(t));
    assert_true(stored(send_range(&p, 4, 4)));
    assert_true(dropped(send_range(&p, 4, 4)));
    ox_topic_put(t);
    r.config.policies.dedup = false;
    rig_restart(&r);
    t = rig_topic(&r, "t");
    rig_settle(&r);
    assert_null(ox_cursor_find(t->ml, OX_DEDUP_CURSOR));
    ox_topic_put(t);
    rig_fini(&r);
}

static void send_chunk(struct rig_producer *p, uint64_t sequence, int32_t chunk)
{
    char text[16];
    snprintf(text, sizeof text, "c%d", (int)chunk);
    struct ox_buf entry = rig_entry(p->producer->name, sequence, text, 0);
    struct ox_message_meta meta = {.is_chunk = true, .num_chunks = 3, .chunk_id = chunk, .num_messages = 1};
    struct ox_send send = {.entry = entry, .plain_len = entry.len, .messages = 1, .sequence_id = sequence, .meta = &meta};
    ox_producer_publish(p->producer, &send);
    ox_buf_unref(&entry);
    rig_settle(p->rig);
}

static bool fails_at_dedup_cursor(const char *path)
{
    return strstr(path, OX_DEDUP_CURSOR) != NULL;
}

// Its node is still there: nothing would be trimmed, and deduplication could not begin again, until the topic is loaded anew.
static void test_cursor_that_could_not_be_removed_goes_with_the_next_load(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p;
    dedup_rig(&r);
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    send_until(&p, 0, 10);
    r.config.policies.dedup = false;
    r.shard.config.policies.dedup = false;
    r.fails = fails_at_dedup_cursor;
    rig_policies(&r, "{\"deduplicationEnabled\":false}");
    assert_int_equal(p.closed, 1);
    r.fails = NULL;
    ox_topic_put(t);
    t = rig_topic(&r, "t");
    rig_settle(&r);
    assert_null(ox_cursor_find(t->ml, OX_DEDUP_CURSOR));
    rig_policies(&r, "{\"deduplicationEnabled\":true}");
    assert_true(ox_dedup_is_on(t));
    ox_topic_put(t);
    rig_fini(&r);
}

static void test_chunks_of_a_message_share_their_sequence_id(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p;
    dedup_rig(&r);
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    for (int32_t i = 0; i < 3; i++)
        send_chunk(&p, 4, i);
    assert_int_equal(entries(t), 3);
    for (int32_t i = 0; i < 3; i++)
        send_chunk(&p, 4, i);
    assert_int_equal(entries(t), 3);
    for (size_t i = 3; i < 6; i++)
        assert_true(dropped(p.receipts[i]));
    ox_topic_put(t);
    rig_fini(&r);
}

static void test_replicated_messages_count_by_their_own_producer(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p;
    dedup_rig(&r);
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "pulsar.repl.east", true), OX_OK);
    const char *names[] = {"a", "b", "a", "a"};
    const uint64_t ids[] = {7, 3, 7, 8};
    for (size_t i = 0; i < 4; i++) {
        struct ox_buf entry = rig_entry(names[i], ids[i], "m", 0);
        struct ox_message_meta meta = {
            .producer_name = {(const uint8_t *)names[i], 1}, .sequence_id = ids[i], .num_messages = 1};
        struct ox_send send = {.entry = entry, .plain_len = entry.len, .messages = 1, .sequence_id = i, .meta = &meta};
        ox_producer_publish(p.producer, &send);
        ox_buf_unref(&entry);
        rig_settle(&r);
    }
    assert_true(stored(p.receipts[0]) && stored(p.receipts[1]) && dropped(p.receipts[2]) && stored(p.receipts[3]));
    ox_topic_put(t);
    rig_fini(&r);
}

// Attaches a producer that stores the id 9 and leaves. Returns the last id that it was told, or -2 if it is refused.
static int64_t visit(struct rig *r, struct ox_topic *t, const char *name)
{
    struct rig_producer p;
    enum ox_err err = rig_produce(r, &p, t, name, name != NULL);
    if (err == OX_E_BUSY)
        return -2;
    assert_int_equal(err, OX_OK);
    int64_t told = ox_producer_last_sequence(p.producer);
    uint64_t before = entries(t);
    assert_int_equal(send_range(&p, 9, 9).err, OX_OK);
    assert_int_equal(entries(t) - before, told < 9);
    ox_producer_finish(p.producer);
    return told;
}

static void test_names_beyond_the_limit_are_refused_until_others_are_idle(void **state)
{
    (void)state;
    struct rig r;
    dedup_rig(&r);
    r.shard.config.dedup_names_max = r.config.dedup_names_max = 2;
    struct ox_topic *t = rig_topic(&r, "t");
    for (char name[] = "a"; *name <= 'd'; name[0]++)
        assert_int_equal(visit(&r, t, name), -1);
    ox_topic_put(t);
    rig_restart(&r);
    t = rig_topic(&r, "t");
    assert_int_equal(visit(&r, t, "e"), -2);
    assert_int_equal(visit(&r, t, NULL), -2);
    ox_sim_run_for(r.sim, 590 * OX_SEC);
    assert_int_equal(visit(&r, t, "e"), -2);
    assert_int_equal(visit(&r, t, "a"), 9);
    ox_sim_run_for(r.sim, 20 * OX_SEC);
    assert_int_equal(visit(&r, t, "e"), -1);
    assert_int_equal(visit(&r, t, "a"), 9);
    assert_int_equal(visit(&r, t, "b"), -1);
    ox_topic_put(t);
    rig_fini(&r);
}

static void test_a_producer_for_each_request_displaces_nobody(void **state)
{
    (void)state;
    struct rig r;
    dedup_rig(&r);
    r.shard.config.dedup_names_max = 2;
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(visit(&r, t, "a"), -1);
    for (int i = 0; i < 10; i++)
        assert_int_equal(visit(&r, t, NULL), -1);
    assert_int_equal(visit(&r, t, "a"), 9);
    ox_topic_put(t);
    rig_fini(&r);
}

// Stores a snapshot in which name n has the id n, and starts the broker again.
static void restart_with_names(struct rig *r, size_t count)
{
    struct ox_topic *t = rig_topic(r, "t");
    for (size_t i = 0; i < count; i++) {
        char name[24];
        struct dedup_name *n = ox_dedup_name(t, name, (size_t)snprintf(name, sizeof name, "%zu", i));
        dedup_note(n, (int64_t)i);
        ox_dedup_unref(t, n);
    }
    assert_int_not_equal(visit(r, t, "other"), -2);
    t->producer.dedup->noted++;
    ox_topic_put(t);
    rig_restart(r);
}

static size_t names_loaded(const struct rig *r)
{
    const struct ox_topic *t = CONTAINER_OR_NULL(ox_map_first(&r->shard.topics), struct ox_topic, by_name);
    return t && t->producer.dedup ? ox_map_count(&t->producer.dedup->names) : 0;
}

// Starts a load, and returns the most names that it takes between two polls until it has so many.
static size_t load_names(struct rig *r, struct ox_topic_get *get, size_t count)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name;
    assert_int_equal(ox_topic_name_parse(&name, "t"), OX_OK);
    *get = (struct ox_topic_get){0};
    rig_op(r, &get->op);
    ox_topic_get(&r->shard, get, &name);
    size_t most = 0;
    for (size_t before; (before = names_loaded(r)) < count; most = OX_MAX(most, names_loaded(r) - before))
        assert_true(ox_sim_step(r->sim));
    return most;
}

static void test_a_snapshot_is_loaded_in_slices(void **)
{
    struct rig r;
    struct ox_topic_get get;
    dedup_rig(&r);
    for (size_t count = 6000; count <= 18000; count += 12000) {
        restart_with_names(&r, count);
        load_names(&r, &get, 1);
        ox_sim_node_crash(r.node, OX_SIM_CRASH_PROCESS); // between two slices
        if (rig_wait(&r, &get.op) == OX_OK)
            ox_topic_put(get.topic);
        rig_settle(&r);
        rig_restart(&r);
        assert_in_range(load_names(&r, &get, count), 1, 4100);
        assert_int_equal(rig_wait(&r, &get.op), OX_OK);
        assert_int_equal(visit(&r, get.topic, "5999"), 5999);
        struct ox_op unload;
        rig_op(&r, &unload);
        ox_topic_unload(&r.shard, &unload, get.topic->name.full);
        assert_int_equal(rig_wait(&r, &unload), OX_OK);
        ox_topic_put(get.topic);
    }
    rig_fini(&r);
}

static bool dedup_cursor_fails(const char *path)
{
    return strstr(path, OX_DEDUP_CURSOR) != NULL;
}

static void test_producers_are_put_off_until_it_has_begun(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p;
    dedup_rig(&r);
    r.fails = dedup_cursor_fails;
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_E_TOPIC_FENCED);
    r.fails = NULL;
    ox_sim_run_for(r.sim, 3 * OX_SEC);
    assert_int_equal(rig_produce(&r, &p, t, "p", true), OX_OK);
    assert_true(stored(send_range(&p, 0, 0)));
    assert_true(dropped(send_range(&p, 0, 0)));
    ox_topic_put(t);
    rig_fini(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_duplicates_are_dropped_by_sequence_id),
        cmocka_unit_test(test_ids_that_a_client_uses_again_before_its_first_receipt_are_stored),
        cmocka_unit_test(test_least_sequence_id_is_stored_too),
        cmocka_unit_test(test_duplicate_of_a_pending_send_waits_for_it),
        cmocka_unit_test(test_failed_send_is_not_a_duplicate_later),
        cmocka_unit_test(test_ids_are_learned_from_the_log_after_a_crash),
        cmocka_unit_test(test_damage_at_the_start_of_a_later_ledger_is_passed),
        cmocka_unit_test(test_snapshots_advance_by_count_and_by_time),
        cmocka_unit_test(test_snapshots_bound_the_objects_that_a_replay_reads),
        cmocka_unit_test(test_snapshots_let_consumed_ledgers_go),
        cmocka_unit_test(test_clean_close_leaves_nothing_to_read),
        cmocka_unit_test(test_cursor_is_no_subscription_and_goes_with_the_policy),
        cmocka_unit_test(test_cursor_that_could_not_be_removed_goes_with_the_next_load),
        cmocka_unit_test(test_chunks_of_a_message_share_their_sequence_id),
        cmocka_unit_test(test_replicated_messages_count_by_their_own_producer),
        cmocka_unit_test(test_names_beyond_the_limit_are_refused_until_others_are_idle),
        cmocka_unit_test(test_a_producer_for_each_request_displaces_nobody),
        cmocka_unit_test(test_a_snapshot_is_loaded_in_slices),
        cmocka_unit_test(test_producers_are_put_off_until_it_has_begun),
    };
    return cmocka_run_group_tests_name("dedup", tests, NULL, NULL);
}
