// txn_acks_test.c - what consumers get while transactions hold messages, also across crashes, seeks and deletions.
#include "broker/fixture.h"
#include "broker/subscription/txn_acks_int.h"
#include "mledger/format/txn_state.h"
#include "wire/message_build.h"

#define ENTRIES 4 // their payloads are "0" to "3"; each is a batch, and all have one key
#define BATCH 3

struct world {
    struct rig rig;
    struct ox_topic *topic;
    struct rig_producer producer;
    struct rig_consumer consumer, other;
    struct ox_pos at[2 * ENTRIES];
    enum ox_sub_type type;
    bool is_reader;
    int64_t slow_ledger;
    struct ox_op op;
    char got[32];
};

static struct ox_subscription *sub_of(const struct world *w)
{
    return ox_subscription_find(w->topic, "s");
}

static void attach(struct world *w, struct rig_consumer *c, const char *name)
{
    if (c->consumer)
        ox_consumer_close(c->consumer);
    *c = (struct rig_consumer){.rig = &w->rig};
    struct ox_subscribe o = rig_subscribe_op(c, "s");
    o.name = name;
    o.type = w->type;
    o.from_earliest = true;
    o.durable = !w->is_reader;
    rig_op(&w->rig, &o.op);
    ox_subscribe(w->topic, &o);
    assert_int_equal(rig_wait(&w->rig, &o.op), OX_OK);
    c->consumer = o.consumer;
    assert_int_equal(ox_consumer_flow(c->consumer, 1000), OX_OK);
}

// The payloads since the last call.
static const char *received(struct world *w)
{
    ox_sim_run_for(w->rig.sim, 3 * OX_SEC);
    assert_true(w->consumer.got_count < sizeof w->got);
    for (size_t i = 0; i < w->consumer.got_count; i++)
        w->got[i] = w->consumer.got[i].payload[0];
    w->got[w->consumer.got_count] = 0;
    w->consumer.got_count = 0;
    return w->got;
}

static const char *reconnect(struct world *w)
{
    attach(w, &w->consumer, "c");
    return received(w);
}

static void publish(struct world *w, int number, Oxpb__MessageMetadata meta)
{
    char payload = (char)('0' + number);
    meta.producer_name = meta.partition_key = w->producer.producer->name;
    struct ox_send send = {.entry = ox_entry_build(&meta, &payload, 1), .messages = 1};
    assert_true(ox_producer_publish(w->producer.producer, &send));
    ox_buf_unref(&send.entry);
    rig_settle(&w->rig);
    w->at[number] = w->topic->ml->last;
}

static int setup(void **state)
{
    struct world *w = *state = ox_malloc(sizeof *w);
    rig_init(&w->rig);
    w->rig.ctx = w;
    w->rig.config.transactions = w->rig.shard.config.transactions = true;
    rig_policies(&w->rig, "{\"retention_policies\":{\"retentionTimeInMinutes\":-1,\"retentionSizeInMB\":-1}}");
    w->topic = rig_topic(&w->rig, "t");
    w->type = OX_SUB_SHARED;
    assert_int_equal(rig_produce(&w->rig, &w->producer, w->topic, NULL, false), OX_OK);
    Oxpb__MessageMetadata meta = OXPB__MESSAGE_METADATA__INIT;
    meta.has_num_messages_in_batch = 1;
    meta.num_messages_in_batch = BATCH;
    for (int i = 0; i < ENTRIES; i++)
        publish(w, i, meta);
    assert_string_equal(reconnect(w), "0123");
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;
    ox_topic_put(w->topic);
    rig_fini(&w->rig);
    ox_free(w);
    return 0;
}

static void restart(struct world *w, void (*how)(struct rig *r))
{
    ox_topic_put(w->topic);
    w->rig.on_place = NULL;
    how(&w->rig);
    w->consumer.consumer = NULL;
    w->topic = rig_topic(&w->rig, "t");
}

static struct ox_op *op_of(struct world *w)
{
    rig_op(&w->rig, &w->op);
    return &w->op;
}

static enum ox_err ack_ids(struct world *w, int64_t txn, bool cumulative, const struct ox_ack_id *ids, size_t count)
{
    ox_subscription_ack_in_txn(sub_of(w), op_of(w), &(struct ox_txn_ack){{0, txn}, cumulative, ids, count}, NULL);
    return rig_wait(&w->rig, &w->op);
}

// A set of 0 names the whole entry.
static enum ox_err ack(struct world *w, int64_t txn, int entry, uint64_t set)
{
    return ack_ids(w, txn, false, &(struct ox_ack_id){w->at[entry], &set, set != 0, BATCH}, 1);
}

static enum ox_err ack_upto(struct world *w, int64_t txn, int entry, uint64_t set)
{
    return ack_ids(w, txn, true, &(struct ox_ack_id){w->at[entry], &set, set != 0, BATCH}, 1);
}

static void end_with(struct world *w, struct ox_txn_acks_end how)
{
    ox_txn_acks_end(w->topic, op_of(w), "s", how);
    assert_int_equal(rig_wait(&w->rig, &w->op), OX_OK);
}

static void end(struct world *w, int64_t txn, bool commit)
{
    end_with(w, (struct ox_txn_acks_end){.txn = {0, txn}, .commit = commit});
}

static void commit_entry(struct world *w, int64_t txn, int entry)
{
    assert_int_equal(ack(w, txn, entry, 0), OX_OK);
    end(w, txn, true);
}

static size_t open_count(const struct world *w)
{
    size_t count = 0;
    ox_free(ox_txn_acks_list(sub_of(w), &count));
    return count;
}

static const struct ox_mledger *log_of(const struct world *w)
{
    return ox_txn_log_ledger(sub_of(w)->txn_acks->log);
}

static uint64_t records_kept(const struct world *w)
{
    return ox_cursor_backlog(CONTAINER_OF(log_of(w)->cursors.head.next, struct ox_cursor, link));
}

static void unsubscribe(struct world *w)
{
    struct ox_unsubscribe o = {.force = true};
    rig_op(&w->rig, &o.op);
    ox_subscription_unsubscribe(sub_of(w), &o, NULL);
    assert_int_equal(rig_wait(&w->rig, &o.op), OX_OK);
}

// Appends to one ledger fail after five seconds.
static void fail_slowly(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                        struct ox_sim_place_fault *fault)
{
    (void)entry;
    if (call == OX_SIM_CALL_APPEND && ledger == ((struct world *)r->ctx)->slow_ledger)
        *fault = (struct ox_sim_place_fault){.before_ns = 5 * OX_SEC, .err = OX_E_IO};
}

static void test_every_type_withholds_until_an_abort(void **state)
{
    struct world *w = *state;
    const enum ox_sub_type types[] = {OX_SUB_SHARED, OX_SUB_KEY_SHARED, OX_SUB_EXCLUSIVE, OX_SUB_FAILOVER};
    for (int i = 0; i < 4; i++) {
        bool shared = i < 2;
        w->type = types[i];
        assert_string_equal(reconnect(w), "0123");
        assert_int_equal(ack(w, i, 1, 0), OX_OK);
        assert_int_equal(sub_of(w)->unacked, shared ? 3 * BATCH : 0);
        ox_consumer_redeliver(w->consumer.consumer, false, 0, NULL, 0);
        assert_string_equal(received(w), "023");
        restart(w, i % 2 ? rig_crash : rig_restart);
        assert_string_equal(reconnect(w), "023");
        end(w, i, false);
        assert_string_equal(received(w), shared ? "1" : "0123");
        assert_int_equal(w->consumer.got[0].redeliveries, shared);
        assert_int_equal(records_kept(w), 0);
    }
}

static void test_a_conflict_holds_nothing(void **state)
{
    struct world *w = *state;
    assert_int_equal(rig_ack(&w->consumer, false, w->at[3], 0, false), OX_OK);
    assert_int_equal(ack(w, 1, 3, 0), OX_E_TXN_CONFLICT);
    assert_int_equal(ack(w, 1, 1, 0), OX_OK);
    assert_int_equal(ack(w, 1, 1, 0), OX_E_TXN_CONFLICT);
    struct ox_ack_id ids[] = {{.pos = w->at[0]}, {.pos = w->at[1]}};
    assert_int_equal(ack_ids(w, 2, false, ids, 2), OX_E_TXN_CONFLICT);
    ids[1].pos.entry = 99;
    assert_int_equal(ack_ids(w, 2, false, ids, 2), OX_E_TXN_CONFLICT);
    ids[0].batch_size = INT32_MAX;
    assert_int_equal(ack_ids(w, 2, false, ids, 1), OX_E_NOT_ALLOWED);
    end(w, 2, true);
    assert_string_equal(reconnect(w), "02");
}

static void test_transactions_and_plain_acks_share_a_batch(void **state)
{
    struct world *w = *state;
    assert_int_equal(ack(w, 1, 0, 6), OX_OK);
    assert_int_equal(ack(w, 2, 0, 5), OX_OK);
    assert_int_equal(sub_of(w)->unacked, 3 * BATCH + 1);
    restart(w, rig_crash);
    assert_string_equal(reconnect(w), "0123");
    assert_int_equal(w->consumer.got[0].ack_set, 4);
    assert_int_equal(rig_ack(&w->consumer, false, w->at[0], 3, true), OX_OK);
    assert_int_equal(ack(w, 3, 0, 3), OX_E_TXN_CONFLICT);
    assert_int_equal(sub_of(w)->unacked, 3 * BATCH);
    w->rig.shard.config.batch_index_acks = false;
    end(w, 1, true);
    assert_string_equal(received(w), "");
    end(w, 2, false);
    assert_string_equal(received(w), "0");
    assert_int_equal(w->consumer.got[0].ack_set, 2);
    assert_int_equal(ack(w, 3, 0, 5), OX_OK);
    end(w, 3, true);
    assert_int_equal(ox_cursor_backlog(sub_of(w)->cursor), 3);
}

static void test_a_plain_ack_in_a_held_batch_counts_without_batch_index_acks(void **state)
{
    struct world *w = *state;
    w->rig.shard.config.batch_index_acks = false;
    assert_int_equal(ack(w, 1, 0, 6), OX_OK);
    assert_int_equal(rig_ack(&w->consumer, false, w->at[0], 1, true), OX_OK);
    end(w, 1, true);
    assert_string_equal(reconnect(w), "123");
}

static void test_a_cumulative_ack_into_a_batch_survives_crashes(void **state)
{
    struct world *w = *state;
    assert_int_equal(ack_upto(w, 1, 1, 0), OX_E_NOT_ALLOWED);
    w->type = OX_SUB_EXCLUSIVE;
    reconnect(w);
    assert_int_equal(ack_upto(w, 1, 2, 0), OX_OK);
    end(w, 1, false);
    assert_string_equal(received(w), "");
    assert_int_equal(ack_upto(w, 2, 1, 4), OX_OK);
    assert_int_equal(ack(w, 2, 3, 0), OX_OK);
    restart(w, rig_crash);
    assert_string_equal(reconnect(w), "");
    assert_int_equal(ack_upto(w, 3, 2, 0), OX_E_TXN_CONFLICT);
    end(w, 2, true);
    restart(w, rig_crash);
    assert_string_equal(reconnect(w), "12");
    assert_int_equal(w->consumer.got[0].ack_set, 4);
    assert_int_equal(ack_upto(w, 3, 1, 4), OX_E_TXN_CONFLICT);
    assert_int_equal(open_count(w), 0);
}

static void test_a_new_consumer_waits_for_the_outcome_of_a_cumulative_ack(void **state)
{
    struct world *w = *state;
    w->type = OX_SUB_FAILOVER;
    reconnect(w);
    for (int commit = 0; commit < 2; commit++) {
        assert_int_equal(ack_upto(w, 1 + commit, 1, 0), OX_OK);
        assert_string_equal(reconnect(w), "");
        end(w, 1 + commit, commit);
        assert_string_equal(received(w), commit ? "23" : "0123");
    }
    assert_int_equal(ack_upto(w, 3, 3, 0), OX_OK); // a consumer that stays connected does not wait
    publish(w, 4, (Oxpb__MessageMetadata)OXPB__MESSAGE_METADATA__INIT);
    assert_string_equal(received(w), "4");
}

static void test_a_guest_does_not_wait_for_a_cumulative_ack(void **state)
{
    struct world *w = *state;
    w->type = OX_SUB_EXCLUSIVE;
    reconnect(w);
    assert_int_equal(ack_upto(w, 1, 1, 0), OX_OK);
    w->rig.shard.owners.guest = true;
    assert_string_equal(reconnect(w), "0123");
    w->rig.shard.owners.guest = false;
}

// After a transfer that was rolled back, the consumer still has its messages, but the cursor starts again.
static void test_a_consumer_does_not_wait_at_entries_that_it_has(void **state)
{
    struct world *w = *state;
    w->type = OX_SUB_EXCLUSIVE;
    reconnect(w);
    assert_int_equal(ack_upto(w, 1, 1, 0), OX_OK);
    attach(w, &w->consumer, "c");
    w->consumer.consumer->last_sent = w->at[2];
    assert_string_equal(received(w), "3");
}

static void test_a_key_drains_once_a_transaction_holds_its_entries(void **state)
{
    struct world *w = *state;
    w->type = OX_SUB_KEY_SHARED;
    reconnect(w);
    publish(w, 4, (Oxpb__MessageMetadata)OXPB__MESSAGE_METADATA__INIT);
    for (char name[] = "a"; *received(w); name[0]++) { // until the key moves, and entry 4 has to wait
        assert_true(name[0] <= 'z');
        attach(w, &w->other, name);
        ox_consumer_redeliver(w->consumer.consumer, false, 0, &w->at[4], 1);
    }
    assert_int_equal(w->other.got_count, 0);
    for (int i = 0; i < ENTRIES; i++)
        assert_int_equal(ack(w, 1, i, 0), OX_OK);
    assert_string_equal(received(w), "");
    assert_int_equal(w->other.got_count, 1);
    end(w, 1, false);
    assert_string_equal(received(w), "");
    assert_int_equal(w->other.got_count, 1 + ENTRIES);
}

static void test_an_abort_redelivers_all_chunks_of_a_message(void **state)
{
    struct world *w = *state;
    Oxpb__MessageMetadata meta = OXPB__MESSAGE_METADATA__INIT;
    meta.uuid = (char[]){"u"};
    meta.has_chunk_id = meta.has_num_chunks_from_msg = 1;
    for (meta.num_chunks_from_msg = 3; meta.chunk_id < 3; meta.chunk_id++)
        publish(w, 4 + meta.chunk_id, meta);
    assert_string_equal(received(w), "456");
    assert_int_equal(ack(w, 1, 4, 0), OX_OK);
    assert_int_equal(ack(w, 1, 5, 0), OX_OK);
    end(w, 1, false);
    assert_string_equal(received(w), "456");
    assert_int_equal(w->consumer.got[2].redeliveries, 1);
    assert_int_equal(ack(w, 2, 4, 0), OX_OK);
    assert_string_equal(reconnect(w), "0123");
    end(w, 2, false);
    assert_string_equal(received(w), "456");
}

static void test_late_acks_are_refused_or_aborted_by_the_low_water_mark(void **state)
{
    struct world *w = *state;
    end(w, 1, false);
    assert_int_equal(ack(w, 1, 0, 0), OX_E_TXN_STATUS);
    assert_string_equal(received(w), "0");
    for (int i = 1; i < ENTRIES; i++)
        assert_int_equal(ack(w, 4 + i, i, 0), OX_OK);
    end_with(w, (struct ox_txn_acks_end){{1, 50}, true, 49});
    assert_int_equal(open_count(w), 3);
    end_with(w, (struct ox_txn_acks_end){{0, 6}, true, 6});
    assert_string_equal(received(w), "1");
    assert_int_equal(ack(w, 4, 1, 0), OX_E_TXN_STATUS);
    end(w, 6, true);
    assert_string_equal(reconnect(w), "01");
    assert_int_equal(records_kept(w), 2); // the open acknowledgement, and the last record
}

static void test_the_log_keeps_a_commit_until_the_cursor_has_stored_it(void **state)
{
    struct world *w = *state;
    commit_entry(w, 1, 0);
    assert_string_equal(received(w), "");
    w->slow_ledger = sub_of(w)->cursor->cursor_ledger;
    assert_true(w->slow_ledger >= 0);
    w->rig.on_place = fail_slowly;
    commit_entry(w, 2, 1);
    ox_sim_run_for(w->rig.sim, 4 * OX_SEC);
    restart(w, rig_crash);
    assert_string_equal(reconnect(w), "23");
    assert_int_equal(records_kept(w), 0);
}

static void test_the_log_keeps_a_commit_that_the_cursor_leaves_out(void **state)
{
    struct world *w = *state;
    w->rig.settings.ranges_persisted_max = w->rig.settings.ranges_in_node_max = 1;
    restart(w, rig_restart);
    commit_entry(w, 1, 1);
    commit_entry(w, 2, 3);
    assert_string_equal(reconnect(w), "02");
    restart(w, rig_restart);
    assert_string_equal(reconnect(w), "02");
    commit_entry(w, 3, 2);
    assert_string_equal(reconnect(w), "0");
    assert_int_equal(records_kept(w), 0);
}

static void test_a_repeated_end_waits_for_the_first(void **state)
{
    struct world *w = *state;
    struct ox_op first = {0};
    assert_int_equal(ack(w, 1, 0, 0), OX_OK);
    w->slow_ledger = log_of(w)->last.ledger;
    w->rig.on_place = fail_slowly;
    rig_op(&w->rig, &first);
    ox_txn_acks_end(w->topic, &first, "s", (struct ox_txn_acks_end){{0, 1}, true, 0});
    ox_txn_acks_end(w->topic, op_of(w), "s", (struct ox_txn_acks_end){{0, 1}, true, 0});
    enum ox_err err = rig_wait(&w->rig, &w->op);
    assert_false(ox_op_pending(&first));
    assert_int_equal(err, first.err);
}

static void test_a_former_owner_confirms_no_commit(void **state)
{
    struct world *w = *state;
    for (int round = 0; round < 3; round++) { // the topic has no mark; a mark; and a pending-ack log too
        struct rig next;
        rig_join(&next, &w->rig, (char[]){(char)('a' + round), 0});
        ox_topic_put(rig_topic(&next, "t"));
        ox_txn_acks_end(w->topic, op_of(w), "s", (struct ox_txn_acks_end){{0, 9}, true, 0});
        assert_int_not_equal(rig_wait(&w->rig, &w->op), OX_OK);
        rig_fini(&next);
        restart(w, rig_restart);
        if (round == 0)
            end(w, round, true);
        else
            commit_entry(w, round, round);
    }
}

static void test_a_replay_does_not_undo_a_seek(void **state)
{
    struct world *w = *state;
    struct ox_seek seek = {.pos = w->at[0]};
    assert_int_equal(ack(w, 1, 2, 0), OX_OK);
    commit_entry(w, 2, 0);
    rig_op(&w->rig, &seek.op);
    ox_subscription_seek(sub_of(w), &seek);
    ox_txn_acks_end(w->topic, op_of(w), "s", (struct ox_txn_acks_end){{0, 1}, true, 0});
    assert_int_equal(rig_wait(&w->rig, &seek.op), OX_OK);
    assert_int_equal(w->op.err, OX_E_TOPIC_FENCED);
    restart(w, rig_crash);
    assert_string_equal(reconnect(w), "013");
    assert_int_equal(open_count(w), 1);
}

static void append_record(struct ox_txn_log *log, Txnpb__Event event, int64_t txn, struct ox_pos pos)
{
    Txnpb__Position position = TXNPB__POSITION__INIT;
    position.ledger = pos.ledger;
    position.entry = pos.entry;
    Txnpb__PendingAck record = TXNPB__PENDING_ACK__INIT;
    record.event = event;
    record.least = txn;
    record.n_positions = event == TXNPB__EVENT__ACK;
    record.positions = (Txnpb__Position *[]){&position};
    ox_txn_log_append(log, NULL, &record.base);
}

// Transaction 1 holds entry 2, and transaction 2 has committed entry 0. The cursor has neither.
static void leave_log(struct world *w)
{
    struct ox_txn_log_open o = {.subscription = "s", .create = true};
    rig_op(&w->rig, &o.op);
    ox_txn_log_open(w->topic, &o);
    assert_int_equal(rig_wait(&w->rig, &o.op), OX_OK);
    append_record(o.log, TXNPB__EVENT__ACK, 1, w->at[2]);
    append_record(o.log, TXNPB__EVENT__ACK, 2, w->at[0]);
    append_record(o.log, TXNPB__EVENT__COMMIT, 2, w->at[0]);
    ox_txn_log_close(o.log, op_of(w));
    assert_int_equal(rig_wait(&w->rig, &w->op), OX_OK);
}

static void test_a_first_ack_empties_a_log_that_was_left_behind(void **state)
{
    struct world *w = *state;
    leave_log(w);
    assert_int_equal(ack(w, 3, 3, 0), OX_OK);
    restart(w, rig_crash);
    assert_string_equal(reconnect(w), "012");
}

static void test_a_replay_does_not_undo_the_seek_of_an_earlier_release(void **state)
{
    struct world *w = *state;
    struct ox_ml_property p = {0};
    leave_log(w);
    rig_op(&w->rig, &p.op);
    ox_mledger_set_property(w->topic->ml, &p, OX_PROPERTY_TRANSACTIONS_THROUGH, "0");
    assert_int_equal(rig_wait(&w->rig, &p.op), OX_OK);
    restart(w, rig_crash);
    ox_txn_acks_end(w->topic, op_of(w), "s", (struct ox_txn_acks_end){{0, 1}, true, 0});
    (void)rig_wait(&w->rig, &w->op); // the coordinator repeats it
    ox_sim_run_for(w->rig.sim, 100 * OX_MS);
    end(w, 1, true);
    restart(w, rig_crash);
    assert_string_equal(reconnect(w), "013");
}

static void test_a_skip_or_expiry_leaves_the_rest_of_an_ack_held(void **state)
{
    struct world *w = *state;
    assert_int_equal(ack_ids(w, 1, false, (struct ox_ack_id[]){{.pos = w->at[0]}, {.pos = w->at[2]}}, 2), OX_OK);
    assert_int_equal(ack(w, 2, 1, 0), OX_OK);
    ox_subscription_advance(sub_of(w), NULL, w->at[1]);
    end(w, 2, false);
    assert_string_equal(received(w), "");
    restart(w, rig_restart);
    assert_string_equal(reconnect(w), "3");
    end(w, 1, false);
    assert_string_equal(received(w), "2");
}

static void test_a_replay_passes_over_what_pulsar_refused(void **state)
{
    struct world *w = *state;
    assert_int_equal(ack(w, 1, 0, 0), OX_OK);
    append_record(sub_of(w)->txn_acks->log, TXNPB__EVENT__ACK, 2, w->at[0]);
    restart(w, rig_restart);
    end(w, 2, true);
    end(w, 1, false);
    assert_string_equal(reconnect(w), "0123");
}

static void test_a_truncation_drops_the_acks_of_its_entries(void **state)
{
    struct world *w = *state;
    struct ox_ml_property cut = {0};
    w->type = OX_SUB_EXCLUSIVE;
    reconnect(w);
    assert_int_equal(ack(w, 1, 1, 0), OX_OK);
    assert_int_equal(ack(w, 2, 2, 0), OX_OK);
    assert_int_equal(ack_upto(w, 3, 3, 0), OX_OK);
    restart(w, rig_restart);
    rig_op(&w->rig, &cut.op);
    ox_mledger_truncate(w->topic->ml, &cut, w->at[1], "cut", "1");
    assert_int_equal(rig_wait(&w->rig, &cut.op), OX_OK);
    restart(w, rig_restart);
    assert_int_equal(open_count(w), 1);
    end(w, 3, true);
    assert_string_equal(reconnect(w), "0");
}

static void test_a_new_subscription_inherits_nothing(void **state)
{
    struct world *w = *state;
    assert_int_equal(ack(w, 1, 2, 0), OX_OK);
    commit_entry(w, 2, 0);
    unsubscribe(w);
    end(w, 1, true);
    assert_string_equal(reconnect(w), "0123");
    restart(w, rig_crash);
    assert_string_equal(reconnect(w), "0123");
    assert_null(sub_of(w)->txn_acks);
}

static void test_a_non_durable_subscription_stores_nothing(void **state)
{
    struct world *w = *state;
    unsubscribe(w);
    w->is_reader = true;
    assert_string_equal(reconnect(w), "0123");
    commit_entry(w, 1, 0);
    assert_int_equal(ack(w, 2, 1, 0), OX_OK);
    ox_consumer_redeliver(w->consumer.consumer, false, 0, NULL, 0);
    assert_string_equal(received(w), "23");
    assert_string_equal(reconnect(w), "0123");
    assert_null(w->topic->ml->txns);
}

static void test_holds_outlast_the_setting(void **state)
{
    struct world *w = *state;
    assert_int_equal(ack(w, 1, 0, 0), OX_OK);
    w->rig.config.transactions = false;
    restart(w, rig_restart);
    assert_string_equal(reconnect(w), "123");
    assert_int_equal(ack(w, 1, 1, 0), OX_E_NOT_ALLOWED);
    end(w, 1, false);
    assert_string_equal(received(w), "0");
}

static void test_a_close_waits_for_the_first_ack(void **state)
{
    struct world *w = *state;
    struct ox_txn_ack first = {.txn = {0, 1}, .ids = &(struct ox_ack_id){.pos = w->at[0]}, .count = 1};
    struct ox_op unload = {0};
    rig_op(&w->rig, &unload);
    ox_subscription_ack_in_txn(sub_of(w), op_of(w), &first, NULL);
    ox_topic_unload(&w->rig.shard, &unload, w->topic->name.full);
    assert_int_equal(rig_wait(&w->rig, &unload), OX_OK);
    assert_int_equal(w->op.err, OX_OK);
    restart(w, rig_restart);
    assert_string_equal(reconnect(w), "123");
}

// Pulsar's replay takes only the first position of a cumulative acknowledgement, without its set.
static struct ox_pos last_ack_for_pulsar(struct world *w)
{
    struct ox_mledger *ml = CONTAINER_OF(log_of(w)->cursors.head.next, struct ox_cursor, link)->ml;
    struct ox_ml_read read = {.from = ml->last, .entries_max = 1, .bytes_max = 1};
    rig_op(&w->rig, &read.op);
    ox_mledger_read(ml, &read);
    assert_int_equal(rig_wait(&w->rig, &read.op), OX_OK);
    Txnpb__PendingAck *record = txnpb__pending_ack__unpack(NULL, read.entries[0].data.len, read.entries[0].data.data);
    struct ox_pos pos = {record->positions[0]->ledger, record->positions[0]->entry};
    txnpb__pending_ack__free_unpacked(record, NULL);
    ox_ml_read_fini(&read);
    return pos;
}

static void test_pulsar_would_skip_nothing_of_a_batch(void **state)
{
    struct world *w = *state;
    w->type = OX_SUB_EXCLUSIVE;
    reconnect(w);
    const uint64_t sets[] = {6, 4, 0};
    for (int i = 0; i < 2 * BATCH - 1; i++) {
        assert_int_equal(ack_upto(w, 1, i / BATCH, sets[i % BATCH]), OX_OK);
        assert_int_equal(ox_ml_count(w->topic->ml, OX_POS_EARLIEST, last_ack_for_pulsar(w)), (i + 1) / BATCH);
    }
    restart(w, rig_crash);
    end(w, 1, true);
    assert_string_equal(reconnect(w), "123");
    assert_int_equal(w->consumer.got[0].ack_set, 4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_every_type_withholds_until_an_abort, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_conflict_holds_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_transactions_and_plain_acks_share_a_batch, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_plain_ack_in_a_held_batch_counts_without_batch_index_acks, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_cumulative_ack_into_a_batch_survives_crashes, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_new_consumer_waits_for_the_outcome_of_a_cumulative_ack, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_guest_does_not_wait_for_a_cumulative_ack, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_consumer_does_not_wait_at_entries_that_it_has, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_key_drains_once_a_transaction_holds_its_entries, setup, teardown),
        cmocka_unit_test_setup_teardown(test_an_abort_redelivers_all_chunks_of_a_message, setup, teardown),
        cmocka_unit_test_setup_teardown(test_late_acks_are_refused_or_aborted_by_the_low_water_mark, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_log_keeps_a_commit_until_the_cursor_has_stored_it, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_log_keeps_a_commit_that_the_cursor_leaves_out, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_repeated_end_waits_for_the_first, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_former_owner_confirms_no_commit, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_replay_does_not_undo_a_seek, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_replay_does_not_undo_the_seek_of_an_earlier_release, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_first_ack_empties_a_log_that_was_left_behind, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_skip_or_expiry_leaves_the_rest_of_an_ack_held, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_replay_passes_over_what_pulsar_refused, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_truncation_drops_the_acks_of_its_entries, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_new_subscription_inherits_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_non_durable_subscription_stores_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_holds_outlast_the_setting, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_close_waits_for_the_first_ack, setup, teardown),
        cmocka_unit_test_setup_teardown(test_pulsar_would_skip_nothing_of_a_batch, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
