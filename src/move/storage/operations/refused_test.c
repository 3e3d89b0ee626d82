// refused_test.c - the logs that Oxbow refuses to serve do not keep Pulsar's bookie cluster from being released.
#include <string.h>

#include "mledger/format/compacted_record.h"
#include "mledger/loss.h"
#include "move/storage/give_up.h"
#include "move/storage/peers_fixture.h"
#include "wire/message_build.h"

#define NS "public/default/persistent/"
#define TOPIC(local) "persistent://public/default/" local
#define SNAPSHOTS "__transaction_buffer_snapshot"

static const char *const refused[] = {NS "early", NS "late", NS "other-s__transaction_pending_ack",
                                      "pulsar/system/persistent/__transaction_log_0"};

struct rig {
    struct cluster c;
    struct broker *b;
    int64_t snapshots, compacted; // ledgers of the snapshot log
    int64_t replaced;             // the compacted ledger before that one
    int64_t plain;                // the ledger of the log that is served
};

static enum ox_err await(struct rig *r, struct ox_op *op)
{
    return ox_sim_wait(r->c.sim, op);
}

// In another log than that of the snapshots, the entry is a message of an open transaction.
static struct ox_buf snapshot_of(const char *topic)
{
    Oxpb__MessageMetadata meta = OXPB__MESSAGE_METADATA__INIT;
    meta.producer_name = (char *)(uintptr_t)"pulsar";
    meta.partition_key = (char *)(uintptr_t)topic;
    meta.has_txnid_most_bits = meta.has_txnid_least_bits = true;
    return ox_entry_build(&meta, "s", 1);
}

static int64_t append_snapshot(struct rig *r, struct ox_mledger *ml, const char *topic)
{
    struct ox_buf entry = snapshot_of(topic);
    struct ox_ml_append append = {.messages = 1, .body = entry};
    broker_prepare(r->b, &append.op);
    ox_mledger_append(ml, &append);
    assert_err(await(r, &append.op), OX_OK);
    ox_buf_unref(&entry);
    return ml->last.ledger;
}

// As Pulsar writes it: only the cursor will reference it.
static int64_t write_compacted(struct rig *r, const char *topic)
{
    static const char head[8]; // an empty message id, and a length that nobody reads
    struct ox_kv custom = {0};
    struct ox_router_create create = {0};
    struct ox_ledger_close close = {0};
    struct ox_append append = {.parts = {ox_buf_static(head, sizeof head), snapshot_of(topic)}, .part_count = 2};
    ox_kv_set(&custom, "application", "pulsar");
    ox_kv_set(&custom, "component", OX_COMPONENT_COMPACTED);
    ox_kv_set(&custom, "pulsar/compactedTopic", TOPIC(SNAPSHOTS));
    broker_prepare(r->b, &create.op);
    ox_router_create(&r->b->router, &create, 0, &custom);
    assert_err(await(r, &create.op), OX_OK);
    broker_prepare(r->b, &append.op);
    ox_ledger_append(create.ledger, &append);
    assert_err(await(r, &append.op), OX_OK);
    broker_prepare(r->b, &close.op);
    ox_ledger_close(create.ledger, &close);
    assert_err(await(r, &close.op), OX_OK);
    ox_ledger_release(create.ledger);
    ox_buf_unref(&append.parts[1]);
    ox_kv_fini(&custom);
    return create.location.id;
}

// The position goes into a cursor ledger.
static void acknowledge(struct rig *r, struct ox_mledger *ml, const char *cursor, const struct ox_kv *properties)
{
    struct ox_cursor_open open = {0};
    struct ox_cursor_ack ack = {0};
    broker_prepare(r->b, &open.op);
    ox_cursor_open(ml, &open, cursor, true, OX_POS_EARLIEST, NULL);
    assert_err(await(r, &open.op), OX_OK);
    broker_prepare(r->b, &ack.op);
    ox_cursor_mark_delete_with(open.cursor, &ack, ml->last, properties);
    assert_err(await(r, &ack.op), OX_OK);
    assert_true(open.cursor->cursor_ledger >= 0);
}

// The broker plays Pulsar until it is killed. It refuses nothing so far, because its store is not shared yet.
static int rig_setup(void **state)
{
    struct rig *r = *state = ox_malloc(sizeof *r);
    struct ox_kv properties = {0};
    cluster_init(&r->c);
    r->b = &r->c.brokers[0];
    struct ox_mledger *ml = broker_log(r->b, NS "plain");
    broker_append(r->b, ml, "a");
    r->plain = ml->last.ledger;
    for (size_t i = 0; i < OX_COUNT(refused); i++) {
        ml = broker_log(r->b, refused[i]);
        append_snapshot(r, ml, "a");
        acknowledge(r, ml, "s", &properties);
    }
    ml = broker_log(r->b, NS SNAPSHOTS);
    r->snapshots = append_snapshot(r, ml, TOPIC("deleted"));
    r->replaced = write_compacted(r, TOPIC("early"));
    assert_true(ox_sim_store_lose(r->c.stores[0], r->replaced));
    r->compacted = write_compacted(r, TOPIC("early"));
    char *number = ox_asprintf("%lld", (long long)r->compacted);
    ox_kv_set(&properties, "CompactedTopicLedger", number);
    acknowledge(r, ml, "__compaction", &properties);
    append_snapshot(r, ml, TOPIC("late"));
    ox_kv_fini(&properties);
    ox_free(number);
    broker_kill(&r->c, 0);
    ox_sim_store_share(r->c.stores[0]);
    ox_sim_store_share(r->c.stores[1]);
    broker_restart(&r->c, 0);
    assert_err(broker_register(r->b, "b", "sim:b"), OX_OK);
    return 0;
}

static int rig_teardown(void **state)
{
    struct rig *r = *state;
    cluster_fini(&r->c);
    ox_free(r);
    return 0;
}

static enum storage_state move(struct rig *r)
{
    broker_switch_done(r->b, "b");
    assert_err(broker_call_on(r->b, ox_storage_move_data, "b"), OX_OK);
    return broker_wait_over(r->b);
}

static void release(struct rig *r)
{
    assert_err(broker_call(r->b, verb_cleanup), OX_OK);
    broker_collect(r->b);
    assert_err(broker_unregister(r->b, "default"), OX_OK);
    r->c.away[0] = true;
}

static void restart_and_load(struct rig *r)
{
    broker_restart(&r->c, 0);
    assert_err(broker_load(r->b, NS "plain"), OX_OK);
    for (size_t i = 0; i < OX_COUNT(refused); i++)
        if (strstr(refused[i], "__transaction"))
            assert_err(broker_load(r->b, refused[i]), OX_E_UNSUPPORTED);
        else // its snapshot was found
            assert_non_null(broker_log(r->b, refused[i])->txns);
}

static void give_up(struct ox_storage *st, struct ox_storage_call *c, const char *name)
{
    ox_storage_give_up(st, c, name, &(struct ox_give_up){.accept_loss = true});
}

static void unregister_at_a_loss(struct ox_storage *st, struct ox_storage_call *c, const char *name)
{
    ox_storage_unregister_with(st, c, name, &(struct ox_give_up){.accept_loss = true});
}

static struct ox_record *record_get(struct rig *r, const char *path)
{
    struct ox_meta_get get = {0};
    struct ox_record *record = ox_record_new();
    broker_prepare(r->b, &get.op);
    ox_meta_get(r->b->meta, &get, path);
    assert_err(await(r, &get.op), OX_OK);
    assert_err(ox_record_decode(record, get.value), OX_OK);
    ox_buf_unref(&get.value);
    return record;
}

static void record_put(struct rig *r, const char *path, struct ox_record *give_record)
{
    struct ox_meta_put put = {0};
    struct ox_buf value = ox_record_encode(give_record, false, "default");
    broker_prepare(r->b, &put.op);
    ox_meta_put(r->b->meta, &put, path, value, OX_META_ANY, 0);
    assert_err(await(r, &put.op), OX_OK);
    ox_free(put.path);
    ox_buf_unref(&value);
    ox_record_free(give_record);
}

static void test_refused_logs_move_and_stay_refused(void **state)
{
    struct rig *r = *state;
    restart_and_load(r);
    assert_int_equal(move(r), STORAGE_DONE);
    release(r);
    assert_int_equal(ox_sim_store_count(r->c.stores[0]), 0);
    restart_and_load(r);
}

static void test_refused_logs_are_handed_back_without_guards(void **state)
{
    struct rig *r = *state;
    assert_int_equal(move(r), STORAGE_DONE);
    release(r);
    assert_true(cluster_node_has(&r->c, 0, "/managed-ledgers/" NS SNAPSHOTS, "\x47\x78"));
    assert_err(broker_call_on(r->b, verb_hand_back, "b"), OX_OK);
    assert_false(cluster_node_has(&r->c, 0, "/managed-ledgers/" NS SNAPSHOTS, "\x47\x78"));
    restart_and_load(r);
}

static void test_snapshots_are_read_from_their_retained_copies(void **state)
{
    struct rig *r = *state;
    assert_int_equal(move(r), STORAGE_DONE);
    assert_true(ox_sim_store_lose(r->c.stores[1], r->snapshots) && ox_sim_store_lose(r->c.stores[1], r->compacted));
    restart_and_load(r);
}

static void test_a_namespace_loads_once_a_damaged_snapshot_is_given_up(void **state)
{
    struct rig *r = *state;
    ox_sim_store_damage(r->c.stores[0], r->snapshots, 0);
    assert_err(broker_load(r->b, NS "plain"), OX_E_CORRUPT);
    assert_true(cluster_logged(&r->c, "give-up NAME") && cluster_logged(&r->c, "deliver aborted messages"));
    assert_err(broker_call_on(r->b, give_up, "default"), OX_OK);
    assert_true(broker_says(r->b, "deliver aborted messages"));
    restart_and_load(r);
}

static void miss_snapshots_once(struct cluster *c, enum ox_sim_place_call call, int64_t ledger,
                                struct ox_sim_place_fault *fault)
{
    if (call == OX_SIM_CALL_OPEN && ledger == CONTAINER_OF(c, struct rig, c)->snapshots && c->hook_count++ == 0)
        fault->err = OX_E_NO_LEDGER;
}

static void test_snapshots_are_read_again_if_a_move_overtakes_the_read(void **state)
{
    struct rig *r = *state;
    r->c.on_place = miss_snapshots_once;
    restart_and_load(r);
    assert_int_equal(r->c.hook_count, 2);
}

// The record lists a compacted ledger, as after a move and a hand-back. Pulsar has since replaced and deleted that one.
static void list_a_replaced_compacted_ledger(struct rig *r)
{
    struct ox_compacted_list listed = {0};
    struct ox_record *record = record_get(r, "/managed-ledgers/" NS SNAPSHOTS);
    ox_record_put_compacted(record, ox_compacted_list_add(&listed, "default", r->replaced));
    record_put(r, "/managed-ledgers/" NS SNAPSHOTS, record);
    ox_compacted_list_fini(&listed);
}

static void test_a_compacted_ledger_that_replaced_the_listed_one_moves(void **state)
{
    struct rig *r = *state;
    list_a_replaced_compacted_ledger(r);
    assert_int_equal(move(r), STORAGE_DONE_WITH_FAILURES);
    assert_true(ox_sim_store_has(r->c.stores[1], r->compacted));
    assert_err(broker_call_on(r->b, give_up, "default"), OX_OK);
    release(r);
    restart_and_load(r);
}

static void test_giving_up_a_replaced_compacted_ledger_keeps_the_one_in_use(void **state)
{
    struct rig *r = *state;
    list_a_replaced_compacted_ledger(r);
    broker_switch_done(r->b, "b");
    assert_err(broker_call_on(r->b, give_up, "default"), OX_OK);
    restart_and_load(r);
}

// A broker asks for this if it cannot read the ledger in use either.
static void test_losing_a_replaced_compacted_ledger_whole_keeps_the_one_in_use(void **state)
{
    struct rig *r = *state;
    struct ox_ml_loss loss = {.kind = OX_ML_KIND_COMPACTED, .where = {0, r->replaced, r->replaced}};
    struct ox_ml_give_up request = {.log = NS SNAPSHOTS, .losses = &loss, .count = 1};
    list_a_replaced_compacted_ledger(r);
    broker_prepare(r->b, &request.op);
    ox_ml_give_up(&r->b->factory, &request);
    assert_true(await(r, &request.op) == OX_OK && loss.outcome == OX_OK);
    restart_and_load(r);
}

// An idle topic: its entries are only in tiered storage, and its last ledger is open and empty. Returns that one's id.
static int64_t offload_plain(struct rig *r, bool terminated)
{
    Mldata__OffloadContext offload = MLDATA__OFFLOAD_CONTEXT__INIT;
    offload.has_complete = offload.complete = offload.has_bookkeeper_deleted = offload.bookkeeper_deleted = true;
    assert_err(broker_load(r->b, NS "plain"), OX_OK);
    struct ox_record *record = record_get(r, "/managed-ledgers/" NS "plain");
    int64_t last = ox_record_get(record, 1).id;
    record->info->ledger_info[0]->offload_context = &offload;
    if (terminated)
        ox_record_terminate(record, (struct ox_pos){last, -1});
    record_put(r, "/managed-ledgers/" NS "plain", record);
    assert_true(ox_sim_store_lose(r->c.stores[0], r->plain));
    return last;
}

// Pulsar drops a last ledger that the bookies do not have.
static void assert_pulsar_keeps_the_offloaded_ledger(struct rig *r)
{
    struct ox_record *record = record_get(r, "/managed-ledgers/" NS "plain");
    assert_int_equal(ox_record_count(record), 2);
    assert_true(ox_record_get(record, 0).id == r->plain && ox_record_get(record, 0).tiered);
    assert_true(ox_sim_store_has(r->c.stores[1], ox_record_get(record, 1).id));
    ox_record_free(record);
}

static void test_a_ledger_that_is_only_in_tiered_storage_is_neither_moved_nor_given_up(void **state)
{
    struct rig *r = *state;
    offload_plain(r, false);
    assert_err(broker_call_on(r->b, give_up, "default"), OX_OK);
    assert_int_equal(move(r), STORAGE_DONE);
    release(r);
    assert_pulsar_keeps_the_offloaded_ledger(r);
}

static void test_a_terminated_log_does_not_end_with_an_offloaded_ledger(void **state)
{
    struct rig *r = *state;
    offload_plain(r, true);
    assert_int_equal(move(r), STORAGE_DONE);
    release(r);
    assert_pulsar_keeps_the_offloaded_ledger(r);
}

static void test_hand_back_replaces_the_lost_end_of_an_offloaded_log(void **state)
{
    struct rig *r = *state;
    assert_true(ox_sim_store_lose(r->c.stores[0], offload_plain(r, false)));
    assert_err(broker_call_on(r->b, give_up, "default"), OX_OK);
    assert_int_equal(move(r), STORAGE_DONE);
    release(r);
    assert_err(broker_call_on(r->b, verb_hand_back, "b"), OX_OK);
    assert_pulsar_keeps_the_offloaded_ledger(r);
}

static void test_an_offloaded_log_moves_if_a_tiered_ledger_was_last_in_an_unregistered_cluster(void **state)
{
    struct rig *r = *state;
    offload_plain(r, false);
    struct ox_record *record = record_get(r, "/managed-ledgers/" NS "plain");
    ox_record_stamp(record, (struct ox_location){0, r->plain, r->plain}, "gone");
    record_put(r, "/managed-ledgers/" NS "plain", record);
    assert_int_equal(move(r), STORAGE_DONE);
    release(r);
    assert_pulsar_keeps_the_offloaded_ledger(r);
}

static void test_giving_up_a_shadow_topic_leaves_its_source_whole(void **state)
{
    struct rig *r = *state;
    assert_err(broker_load(r->b, NS "plain"), OX_OK);
    struct ox_record *record = record_get(r, "/managed-ledgers/" NS "plain");
    ox_record_set_property(record, "PULSAR.SHADOW_SOURCE", TOPIC("plain"));
    record_put(r, "/managed-ledgers/" NS "a-shadow", record);
    assert_int_equal(move(r), STORAGE_DONE_WITH_FAILURES);
    assert_err(broker_call(r->b, ox_storage_failures), OX_OK);
    assert_true(broker_says(r->b, "shadow topic, check that `give-up default` lists only"));
    assert_err(broker_call_on(r->b, give_up, "default"), OX_OK);
    broker_collect(r->b);
    assert_true(ox_sim_store_has(r->c.stores[0], r->plain));
    release(r);
    char *text = broker_read(r->b, broker_log(r->b, NS "plain"));
    assert_string_equal(text, "a");
    ox_free(text);
}

static void test_unregister_does_not_advise_the_flag_that_it_was_given(void **state)
{
    struct rig *r = *state;
    broker_switch_done(r->b, "b");
    assert_err(broker_call_on(r->b, unregister_at_a_loss, "default"), OX_E_CONFLICT);
    assert_true(broker_says(r->b, "move-data") && !broker_says(r->b, "--accept-loss"));
}

static void test_a_refused_unregister_does_not_mark_the_topics_as_inherited(void **state)
{
    struct rig *r = *state;
    assert_int_equal(move(r), STORAGE_DONE);
    assert_err(broker_call(r->b, verb_cleanup), OX_OK);
    broker_collect(r->b);
    ox_sim_store_damage(r->c.stores[1], r->plain, 0);
    assert_err(broker_unregister(r->b, "default"), OX_E_CONFLICT);
    assert_true(broker_says(r->b, "cannot be read in the other storage"));
    assert_false(cluster_node_has(&r->c, 0, ROOT "/bootstrap", "inherited"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_refused_logs_move_and_stay_refused),
        TEST(test_refused_logs_are_handed_back_without_guards),
        TEST(test_snapshots_are_read_from_their_retained_copies),
        TEST(test_a_namespace_loads_once_a_damaged_snapshot_is_given_up),
        TEST(test_snapshots_are_read_again_if_a_move_overtakes_the_read),
        TEST(test_a_compacted_ledger_that_replaced_the_listed_one_moves),
        TEST(test_giving_up_a_replaced_compacted_ledger_keeps_the_one_in_use),
        TEST(test_losing_a_replaced_compacted_ledger_whole_keeps_the_one_in_use),
        TEST(test_a_ledger_that_is_only_in_tiered_storage_is_neither_moved_nor_given_up),
        TEST(test_a_terminated_log_does_not_end_with_an_offloaded_ledger),
        TEST(test_hand_back_replaces_the_lost_end_of_an_offloaded_log),
        TEST(test_an_offloaded_log_moves_if_a_tiered_ledger_was_last_in_an_unregistered_cluster),
        TEST(test_giving_up_a_shadow_topic_leaves_its_source_whole),
        TEST(test_unregister_does_not_advise_the_flag_that_it_was_given),
        TEST(test_a_refused_unregister_does_not_mark_the_topics_as_inherited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
