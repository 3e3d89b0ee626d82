// transactions_test.c - topics in which Pulsar has run transactions, on a broker without a coordinator.
#include "base/encoding/json.h"
#include "base/encoding/varint.h"
#include "base/text.h"
#include "broker/catalog/partitions.h"
#include "broker/compaction/compaction.h"
#include "broker/fixture.h"
#include "broker/format/entry.h"
#include "broker/handover/inspect.h"
#include "broker/producer/txn_buffer.h"
#include "broker/subscription/peek.h"
#include "mledger/format/txn_open.h"
#include "mledger/format/txn_state.h"
#include "wire/message_build.h"

#define NS "public/default"
#define SNAPSHOTS "__transaction_buffer_snapshot"
#define ACKS "t-s__transaction_pending_ack"

// "a" is a message, "a7" one of transaction 7, "+7" its commit and "-7" its abort. A key ignores the letter's case.
static struct ox_buf message_of(struct ox_word word)
{
    Oxpb__MessageMetadata meta = OXPB__MESSAGE_METADATA__INIT;
    meta.producer_name = (char[]){"p"};
    meta.partition_key = (char[]){(char)(*word.at | 0x20), 0};
    meta.has_txnid_most_bits = meta.has_txnid_least_bits = word.len > 1;
    meta.txnid_least_bits = word.len > 1 ? strtoull(word.at + 1, NULL, 10) : 0;
    meta.has_marker_type = *word.at == '+' || *word.at == '-';
    meta.marker_type = *word.at == '+' ? 21 : 22;
    meta.has_num_messages_in_batch = *word.at == '*'; // a batch of three
    meta.num_messages_in_batch = 3;
    return ox_entry_build(&meta, word.at, 1);
}

// Likewise for a pending-ack log. The records of odd transactions are batched.
static struct ox_buf ack_of(struct ox_word word)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str one = {0}, batch = {0};
    ox_pb_add_int(&one, 1, *word.at == '+' ? 2 : *word.at == '-' ? 3 : 1);
    ox_pb_add_int(&one, 2, 0);
    ox_pb_add_int(&one, 3, (uint64_t)word.at[1]);
    ox_pb_add_int(&one, 4, 0);
    ox_str_add(&batch, "\x0e\x01\x00\x01", 4);
    ox_pb_add_bytes(&batch, 1, one.data, one.len);
    return word.at[1] % 2 ? ox_buf_copy(batch.data, batch.len) : ox_buf_copy(one.data, one.len);
}

static struct ox_buf snapshot_of(struct ox_word topic)
{
    Oxpb__MessageMetadata meta = OXPB__MESSAGE_METADATA__INIT;
    meta.producer_name = meta.partition_key = (char *)topic.at;
    return ox_entry_build(&meta, "s", 1);
}

static void append(struct rig *r, struct ox_topic *t, struct ox_buf (*entry_of)(struct ox_word), const char *words)
{
    for (struct ox_word word = {.at = words}; ox_word_next(&word, " ");) {
        struct ox_ml_append a = {.messages = 1, .body = entry_of(word)};
        OX_CLEANUP(ox_buf_unref)
        struct ox_buf entry = a.body;
        (void)entry; // only released
        rig_op(r, &a.op);
        ox_mledger_append(t->ml, &a);
        assert_int_equal(rig_wait(r, &a.op), OX_OK);
    }
}

static void set_property(struct rig *r, struct ox_topic *t, const char *key, char *give_value)
{
    struct ox_ml_property p;
    rig_op(r, &p.op);
    ox_mledger_set_property(t->ml, &p, key, give_value);
    ox_free(give_value);
    assert_int_equal(rig_wait(r, &p.op), OX_OK);
}

// A broker plays Pulsar while it does not know that its store is shared.
static struct ox_topic *pulsar_topic(struct rig *r, const char *name)
{
    struct ox_cursor_open cursor;
    r->router.slots[0].place->caps.pulsar = false;
    struct ox_topic *t = rig_topic(r, name);
    r->router.slots[0].place->caps.pulsar = true;
    rig_op(r, &cursor.op);
    ox_cursor_open(t->ml, &cursor, "s", true, OX_POS_EARLIEST, NULL);
    assert_int_equal(rig_wait(r, &cursor.op), OX_OK);
    return t;
}

// Returns the ledger that was written.
static int64_t pulsar_write(struct rig *r, const char *name, struct ox_buf (*entry_of)(struct ox_word), const char *words)
{
    rig_restart(r);
    struct ox_topic *t = pulsar_topic(r, name);
    append(r, t, entry_of, words);
    int64_t ledger = t->ml->last.ledger;
    ox_topic_put(t);
    rig_crash(r); // Pulsar would store no checkpoint
    return ledger;
}

// A pending-ack log cannot be loaded as a topic.
static void pulsar_acknowledge(struct rig *r, const char *words)
{
    struct ox_ml_open open = {0};
    rig_restart(r);
    r->router.slots[0].place->caps.pulsar = false;
    rig_op(r, &open.op);
    ox_mledger_open(&r->factory, &open, NS "/persistent/" ACKS, true);
    assert_int_equal(rig_wait(r, &open.op), OX_OK);
    ox_mledger_hold_trim(open.ml);
    append(r, &(struct ox_topic){.ml = open.ml}, ack_of, words);
    ox_mledger_close(open.ml, &open.op);
    assert_int_equal(rig_wait(r, &open.op), OX_OK);
    rig_restart(r);
}

static int setup(void **state)
{
    struct rig *r = *state = ox_malloc(sizeof *r);
    rig_init(r);
    ox_sim_store_share(r->store);
    pulsar_write(r, SNAPSHOTS, snapshot_of, "persistent://" NS "/t");
    return 0;
}

static int teardown(void **state)
{
    rig_fini(*state);
    ox_free(*state);
    return 0;
}

static void expect_as(struct rig *r, enum ox_sub_type type, bool compacted, const char *letters)
{
    struct ox_topic *t = rig_topic(r, "t");
    struct rig_consumer c = {.rig = r};
    struct ox_subscribe o = rig_subscribe_op(&c, "reader");
    o.type = type;
    o.durable = false;
    o.from_earliest = true;
    o.read_compacted = compacted;
    rig_op(r, &o.op);
    ox_subscribe(t, &o);
    assert_int_equal(rig_wait(r, &o.op), OX_OK);
    assert_int_equal(ox_consumer_flow(o.consumer, 1000), OX_OK);
    rig_settle(r);
    char got[OX_COUNT(c.got) + 1] = {0};
    for (size_t i = 0; i < c.got_count; i++)
        got[i] = c.got[i].payload[0];
    assert_string_equal(got, letters);
    ox_consumer_close(o.consumer);
    rig_settle(r);
    ox_topic_put(t);
}

static void expect(struct rig *r, const char *letters)
{
    expect_as(r, OX_SUB_EXCLUSIVE, false, letters);
}

// `cause` is NULL if the topic must pass.
static void inspect(struct rig *r, const char *cause)
{
    struct ox_inspection in = {0};
    rig_op(r, &in.op);
    ox_inspect(&r->shard, &in, NS, OX_BUNDLE_ALL);
    assert_int_equal(rig_wait(r, &in.op), OX_OK);
    const char *reason = NULL;
    OX_JSON_EACH(in.refusals, refusal)
        if (ox_json_text_is(refusal, "subject", "persistent://" NS "/t"))
            reason = ox_json_text(refusal, "reason");
    assert_true(cause ? reason && strstr(reason, cause) : !reason);
    json_decref(in.refusals);
}

static void test_no_reader_gets_an_aborted_message(void **state)
{
    struct rig *r = *state;
    struct ox_peek peek = {.pos = {pulsar_write(r, "t", message_of, "*1 a A1 b2"), 0}};
    pulsar_write(r, "t", message_of, "B1 +2 -1 c C1");
    for (int type = OX_SUB_EXCLUSIVE; type <= OX_SUB_KEY_SHARED; type++)
        expect_as(r, (enum ox_sub_type)type, false, "abc");
    rig_restart(r);
    struct ox_topic *t = rig_topic(r, "t");
    struct ox_entry_view view;
    rig_op(r, &peek.op);
    ox_topic_peek(t, &peek);
    assert_int_equal(rig_wait(r, &peek.op), OX_OK);
    assert_true(ox_entry_parse(peek.entry.data, &view) && view.meta.has_marker && view.meta.num_messages == 3);
    assert_int_equal(view.parts.payload.len + view.meta.partition_key.len, 0);
    ox_buf_unref(&peek.entry.data);
    struct ox_op compaction;
    rig_op(r, &compaction);
    assert_int_equal(ox_compaction_start(t, &compaction), OX_OK);
    assert_int_equal(rig_wait(r, &compaction), OX_OK);
    expect_as(r, OX_SUB_EXCLUSIVE, true, "abc");
    ox_topic_put(t);
}

static void test_a_topic_is_refused_while_a_transaction_is_open(void **state)
{
    struct rig *r = *state;
    pulsar_write(r, "t", message_of, "a x1 -1");
    expect(r, "a");
    pulsar_write(r, "t", message_of, "b2 y3 -3");
    inspect(r, "messages of an open transaction");
    r->shard.config.transactions = true;
    inspect(r, NULL);
    expect(r, "a");
    pulsar_write(r, "t", message_of, "+2");
    expect(r, "ab");
}

static void test_a_topic_is_refused_while_an_acknowledgement_is_pending(void **state)
{
    struct rig *r = *state;
    pulsar_write(r, "t", message_of, "a");
    pulsar_acknowledge(r, "a1 a2 +2");
    inspect(r, "acknowledgements in an open transaction");
    pulsar_acknowledge(r, "-1 a4");
    inspect(r, "acknowledgements in an open transaction");
    pulsar_acknowledge(r, "+4");
    inspect(r, NULL);
    expect(r, "a");
}

static void test_an_inspection_fences_nothing_and_reads_nothing_twice(void **state)
{
    struct rig *r = *state, pulsar;
    int64_t first = pulsar_write(r, "t", message_of, "a x1 -1");
    rig_join(&pulsar, r, "pulsar");
    struct ox_topic *t = pulsar_topic(&pulsar, "t");
    append(&pulsar, t, message_of, "b y2");
    inspect(r, "open transaction");
    ox_sim_store_damage(r->store, first, 0);
    append(&pulsar, t, message_of, "-2");
    inspect(r, NULL);
    ox_topic_put(t);
    rig_fini(&pulsar);
    rig_restart(r);
    assert_int_equal(rig_topic_err(r, "t", false), OX_E_CORRUPT); // an unreadable entry may be a marker
}

static void test_a_later_load_does_not_read_the_log(void **state)
{
    struct rig *r = *state;
    int64_t first = pulsar_write(r, "t", message_of, "x1 -1");
    struct ox_topic *t = rig_topic(r, "t");
    struct ox_op roll;
    append(r, t, message_of, "a");
    rig_op(r, &roll);
    ox_mledger_roll(t->ml, &roll);
    assert_int_equal(rig_wait(r, &roll), OX_OK);
    append(r, t, message_of, "b");
    ox_topic_put(t);
    rig_restart(r);
    expect(r, "ab");
    ox_sim_store_damage(r->store, first, 0);
    rig_restart(r);
    assert_int_equal(rig_topic_err(r, "t", false), OX_OK);
}

static void test_aborted_ids_last_as_long_as_their_ledgers(void **state)
{
    struct rig *r = *state;
    r->config.resend_ns = 0; // it would hold the trim
    const char *const left[] = {"b", ""};
    const struct ox_pos ends[] = {{pulsar_write(r, "t", message_of, "a x1"), 1}, OX_POS_LATEST};
    pulsar_write(r, "t", message_of, "y1 b -1");
    for (size_t i = 0; i < OX_COUNT(ends); i++) {
        struct ox_topic *t = rig_topic(r, "t");
        append(r, t, message_of, "+5");
        ox_cursor_mark_delete(ox_cursor_find(t->ml, "s"), NULL, ox_ml_clamp(t->ml, ends[i]));
        for (int seconds = 0; seconds < 300; seconds++)
            rig_settle(r);
        ox_topic_put(t);
        rig_restart(r);
        expect(r, left[i]);
    }
    rig_restart(r);
    struct ox_topic *t = rig_topic(r, "t");
    assert_int_equal(t->ml->txns->aborted_count, 0);
    ox_topic_put(t);
}

static void test_a_transaction_whose_end_was_given_up_waits_for_a_decision(void **state)
{
    struct rig *r = *state;
    struct ox_topic *t = pulsar_topic(r, "t");
    append(r, t, message_of, "x1 a2 -1 +2 b");
    set_property(r, t, OX_PROPERTY_LOST, ox_asprintf("%lld:2:2", (long long)t->ml->last.ledger));
    ox_topic_put(t);
    rig_restart(r);
    t = rig_topic(r, "t");
    rig_settle(r);
    assert_int_equal(ox_map_count(&t->ml->txns->open), 1);
    struct ox_op op;
    rig_op(r, &op);
    ox_txn_buffer_end(t, &op, ox_ml_txn_find_oldest(t->ml->txns)->id, false, -1);
    assert_int_equal(rig_wait(r, &op), OX_OK);
    ox_topic_put(t);
    expect(r, "ab");
}

// Only the list knows that 7 is aborted. The topic stays unmarked.
static void test_the_list_of_an_earlier_release_is_continued(void **state)
{
    struct rig *r = *state;
    struct ox_topic *t = pulsar_topic(r, "t");
    append(r, t, message_of, "x7 a");
    set_property(r, t, OX_PROPERTY_TRANSACTIONS_THROUGH, ox_asprintf("%lld", (long long)t->ml->last.ledger));
    set_property(r, t, OX_PROPERTY_TRANSACTIONS_ABORTED, ox_asprintf("%lld 0:7", (long long)t->ml->last.ledger));
    ox_topic_put(t);
    pulsar_write(r, "t", message_of, "y8 b -8");
    expect(r, "ab");
    rig_restart(r);
    expect(r, "ab");
    t = rig_topic(r, "t");
    assert_null(ox_kv_find(&t->ml->properties, OX_PROPERTY_TRANSACTIONS));
    ox_topic_put(t);
}

static void test_a_load_continues_where_the_inspection_has_stopped(void **state)
{
    struct rig *r = *state;
    int64_t first = pulsar_write(r, "t", message_of, "x1 -1 a2");
    inspect(r, "open transaction");
    ox_sim_store_damage(r->store, first, 1);
    struct ox_topic *t = rig_topic(r, "t");
    assert_true(t->ml->txns->aborted_count == 1 && t->ml->txns->undecided.entry == 2);
    ox_topic_put(t);
}

static void test_a_guest_deletes_snapshots_only_with_their_namespace(void **state)
{
    struct rig *r = *state;
    struct ox_cursor_open compaction;
    struct ox_topic *t = pulsar_topic(r, SNAPSHOTS);
    rig_op(r, &compaction.op);
    ox_cursor_open(t->ml, &compaction, "__compaction", true, OX_POS_EARLIEST, NULL);
    assert_int_equal(rig_wait(r, &compaction.op), OX_OK);
    ox_topic_put(t);
    pulsar_write(r, "t", message_of, "a x1 -1");
    r->shard.owners.guest = true;
    struct ox_topic_name name;
    assert_int_equal(ox_topic_name_parse(&name, SNAPSHOTS), OX_OK);
    for (int marked = 0; marked < 2; marked++) {
        struct ox_topic_delete delete = {.force = true, .marked = marked};
        rig_op(r, &delete.op);
        ox_topic_delete(&r->shard, &delete, &name);
        enum ox_err err = rig_wait(r, &delete.op);
        expect(r, "a");
        assert_int_equal(err, marked ? OX_OK : OX_E_NOT_ALLOWED);
    }
    ox_topic_name_fini(&name);
}

static void test_partitioned_snapshots_are_not_deleted(void **state)
{
    struct rig *r = *state;
    struct ox_topic_name name;
    struct ox_partitions_create create = {.partitions = 2};
    struct ox_partitions_delete delete = {.force = true};
    assert_int_equal(ox_topic_name_parse(&name, SNAPSHOTS "_indexes"), OX_OK);
    r->router.slots[0].place->caps.pulsar = false;
    rig_op(r, &create.op);
    ox_partitions_create(&r->shard, &create, &name);
    assert_int_equal(rig_wait(r, &create.op), OX_OK);
    r->router.slots[0].place->caps.pulsar = true;
    rig_op(r, &delete.op);
    ox_partitions_delete(&r->shard, &delete, &name);
    assert_int_equal(rig_wait(r, &delete.op), OX_E_NOT_ALLOWED);
    ox_topic_name_fini(&name);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_no_reader_gets_an_aborted_message, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_topic_is_refused_while_a_transaction_is_open, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_topic_is_refused_while_an_acknowledgement_is_pending, setup, teardown),
        cmocka_unit_test_setup_teardown(test_an_inspection_fences_nothing_and_reads_nothing_twice, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_later_load_does_not_read_the_log, setup, teardown),
        cmocka_unit_test_setup_teardown(test_aborted_ids_last_as_long_as_their_ledgers, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_transaction_whose_end_was_given_up_waits_for_a_decision, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_list_of_an_earlier_release_is_continued, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_load_continues_where_the_inspection_has_stopped, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_guest_deletes_snapshots_only_with_their_namespace, setup, teardown),
        cmocka_unit_test_setup_teardown(test_partitioned_snapshots_are_not_deleted, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
