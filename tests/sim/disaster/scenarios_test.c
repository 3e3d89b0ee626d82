// scenarios_test.c - faults that seeds have found, with fixed steps.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "broker/compaction/cleaner.h"
#include "broker/core/checkpoint.h"
#include "disaster_int.h"
#include "kafka/state/state_log.h"
#include "wire/bookkeeper/metadata.h"

#define SEED_BOOKIES 6   // one broker, and two BookKeeper clusters
#define SEED_EMBEDDED 3  // one broker, which starts on an embedded store
#define SEED_BUCKET 1008 // one broker, which starts on a bucket

static bool commit(struct run *run, struct item *group)
{
    kafka_write(run, group, 1);
    return group->acknowledged;
}

static void write_snapshot(struct run *run, const struct item *group)
{
    OX_CLEANUP(ox_free_ptr)
    char *name = ox_asprintf("persistent://" RIG_NS "/__consumer_offsets-partition-%d", ox_state_partition(group->marker));
    struct ox_topic *topic = ox_topic_find(&rig_serving(run->rig->brokers)->shard, name);
    struct ox_op op;
    ox_op_init(&op, topic->shard->loop, ox_sim_done, "test.snapshot");
    ox_topic_checkpoint(topic, &op);
    assert_int_equal(run_wait(run, &op), OX_OK);
}

// The store goes back to before a published snapshot, but not far enough for its generation to show it. The open ledger
// is left with a commit, or empty.
static struct run *lose_snapshot(bool keeps_commit)
{
    struct run *run = run_new(SEED_EMBEDDED);
    struct site *site = &run->sites[0];
    rig_set(run->rig, "managedLedgerMaxEntriesPerLedger", "100");
    rig_start_all(run->rig);
    kafka_create_topics(run);
    struct item *group = model_add(&run->model, ITEM_OFFSET);
    assert_true(commit(run, group));
    assert_true(rest_call(run, "PUT", "namespaces/" RIG_NS "/unload", NULL, NULL));
    assert_true(!keeps_commit || commit(run, group));
    rig_run(run->rig, 15 * OX_SEC);
    site->ops->save(site);
    write_snapshot(run, group);
    model_audit(&run->model, CAUSE_BROKER, "a snapshot");
    site->ops->set_down(site, true);
    site->ops->restore(site);
    site->ops->set_down(site, false);
    run_stop_brokers(run);
    model_strike(&run->model, site, true);
    model_end_strike(&run->model);
    return run;
}

static void expect_coordinator(struct run *run)
{
    assert_true(run_start_brokers(run));
    assert_true(commit(run, run->model.items));
    run_stop_brokers(run);
    assert_true(run_start_brokers(run));
    run->model.items->given_up = false;
    model_audit(&run->model, CAUSE_BROKER, "a commit");
    assert_true(item_is_due(run->model.items));
    assert_null(clients_read(run, ITEM_OFFSET));
    assert_true(rig_stop_all(run->rig));
    run_free(run);
}

static void test_restore_of_the_metadata_lists_a_lost_snapshot(void **state)
{
    (void)state;
    for (int keeps_commit = 0; keeps_commit < 2; keeps_commit++) {
        struct run *run = lose_snapshot(keeps_commit);
        run->counts = json_object();
        operator_restore_metadata(run);
        assert_non_null(json_object_get(run->counts, "--restore-metadata --accept-loss: done"));
        json_decref(run->counts);
        run->counts = NULL;
        expect_coordinator(run);
    }
}

static void test_give_up_lists_a_lost_snapshot(void **state)
{
    (void)state;
    for (int keeps_commit = 0; keeps_commit < 2; keeps_commit++) {
        struct run *run = lose_snapshot(keeps_commit);
        json_t *answer;
        assert_true(run_start_brokers(run));
        assert_false(commit(run, run->model.items));
        assert_true(rest_call(run, "POST", "bookie-clusters/give-up/default?acceptLoss=true", NULL, &answer));
        const json_t *lost = json_object_get(answer, "lost");
        assert_int_equal(json_array_size(lost), 1);
        assert_string_equal(json_string_value(json_object_get(json_array_get(lost, 0), "kind")), "state");
        json_decref(answer);
        expect_coordinator(run);
    }
}

static void test_restore_adopts_a_compacted_ledger_whose_last_entry_is_damaged(void **state)
{
    (void)state;
    struct run *run = run_new(SEED_EMBEDDED);
    struct rig *r = run->rig;
    rig_start_all(r);
    clients_prepare(run);
    run->saved_metadata = ox_meta_memory_tree_new();
    ox_meta_memory_tree_copy(run->saved_metadata, r->tree);
    pulsar_write(run, model_add(&run->model, ITEM_KEYED_MESSAGE), 1);
    assert_true(rest_call(run, "PUT", "persistent/" RIG_NS "/keyed/compaction", NULL, NULL));
    rig_run(r, 3 * OX_SEC);
    assert_true(rig_stop_all(r));
    model_audit(&run->model, CAUSE_BROKER, "a compaction");
    const struct holding *l = run->model.holdings.ledgers;
    while (l->kind != LEDGER_COMPACTED)
        l++;
    run->sites[0].ops->damage(&run->sites[0], l->stored, l->stored->count - 1);
    ox_meta_memory_tree_copy(r->tree, run->saved_metadata);
    model_audit(&run->model, CAUSE_RESTORE, "a restore");
    run->must_restore = true;
    operator_restore_metadata(run);
    assert_false(run->must_restore);
    assert_true(run_start_brokers(run));
    assert_true(rig_stop_all(r));
    run_free(run);
}

static struct ox_topic *table_find(const struct run *run)
{
    return ox_topic_find(&rig_serving(run->rig->brokers)->shard, "persistent://" RIG_NS "/table-partition-0");
}

// The last entry of the compacted ledger is a Pulsar message, and the log has been trimmed.
static void test_restore_keeps_the_records_of_a_compacted_kafka_topic(void **state)
{
    (void)state;
    struct run *run = run_new(SEED_EMBEDDED);
    struct rig *r = run->rig;
    rig_set(r, "managedLedgerMaxEntriesPerLedger", "9");
    rig_set(r, "managedLedgerMaxUnackedRangesToPersistInMetadataStore", "1000");
    rig_set(r, "producerResendWindowSeconds", "0");
    rig_start_all(r);
    clients_prepare(run);
    run->saved_metadata = ox_meta_memory_tree_new();
    ox_meta_memory_tree_copy(run->saved_metadata, r->tree);
    for (int i = 0; i < 2; i++)
        kafka_write(run, model_add(&run->model, ITEM_COMPACTED_RECORD), 1);
    pulsar_write(run, model_add(&run->model, ITEM_COMPACTED_RECORD), 1);
    run->model.items[2].position[0] = 2;
    run->model.items[2].position[1] = -1;
    assert_true(run->model.items[2].acknowledged);
    assert_true(rest_call(run, "PUT", "namespaces/" RIG_NS "/unload", NULL, NULL));
    assert_true(rest_call(run, "PUT", "persistent/" RIG_NS "/table-partition-0/compaction", NULL, NULL));
    rig_run(r, 3 * OX_SEC);
    kafka_write(run, model_add(&run->model, ITEM_COMPACTED_RECORD), 1);
    rig_run(r, 10 * OX_SEC);
    assert_int_equal(table_find(run)->ml->total_entries, 1);
    assert_true(rig_stop_all(r));
    model_audit(&run->model, CAUSE_BROKER, "a compaction");
    ox_meta_memory_tree_copy(r->tree, run->saved_metadata);
    model_audit(&run->model, CAUSE_RESTORE, "a restore");
    run->must_restore = true;
    operator_restore_metadata(run);
    assert_true(run_start_brokers(run));
    model_audit(&run->model, CAUSE_BROKER, "a start");
    assert_true(item_is_due(run->model.items));
    assert_null(clients_read(run, ITEM_COMPACTED_RECORD));
    assert_string_equal(ox_kv_find(ox_compaction_properties(table_find(run)), OX_COMPACTION_END), "3");
    assert_true(rig_stop_all(r));
    run_free(run);
}

static void compact_table(struct run *run)
{
    assert_true(rest_call(run, "PUT", "namespaces/" RIG_NS "/unload", NULL, NULL));
    assert_true(rest_call(run, "PUT", "persistent/" RIG_NS "/table-partition-0/compaction", NULL, NULL));
    rig_run(run->rig, 12 * OX_SEC);
}

// Restores the metadata, and reads all records.
static void expect_table_after_restore(struct run *run, int restores)
{
    site_remember_metadata(run->sites);
    ox_meta_memory_tree_copy(run->rig->tree, run->saved_metadata);
    model_audit(&run->model, CAUSE_RESTORE, "a restore");
    for (int i = 0; i < restores; i++)
        operator_restore_metadata(run);
    assert_string_equal(run->rig->violation, "");
    assert_true(run_start_brokers(run));
    model_audit(&run->model, CAUSE_BROKER, "a start");
    for (size_t i = 0; i < run->model.count; i++)
        assert_true(item_is_due(&run->model.items[i]));
    assert_null(clients_read(run, ITEM_COMPACTED_RECORD));
    assert_true(rig_stop_all(run->rig));
    run_free(run);
}

static struct run *start_table(uint64_t seed)
{
    struct run *run = run_new(seed);
    rig_set(run->rig, "managedLedgerMaxEntriesPerLedger", "9");
    rig_set(run->rig, "managedLedgerMaxUnackedRangesToPersistInMetadataStore", "1000");
    rig_set(run->rig, "producerResendWindowSeconds", "0");
    rig_start_all(run->rig);
    clients_prepare(run);
    kafka_write(run, model_add(&run->model, ITEM_COMPACTED_RECORD), 1);
    run->saved_metadata = ox_meta_memory_tree_new();
    return run;
}

// The bucket still has the start of the trimmed ledger, or the compacted ledger that has been replaced.
static void test_restore_keeps_compacted_records_when_deletes_are_late(void **state)
{
    (void)state;
    for (int was_compacted = 0; was_compacted < 2; was_compacted++) {
        struct run *run = start_table(SEED_BUCKET);
        struct rig *r = run->rig;
        if (was_compacted)
            compact_table(run);
        rig_run(r, 12 * OX_SEC);
        run->sites->ops->save(run->sites);
        ox_meta_memory_tree_copy(run->saved_metadata, r->tree);
        for (int i = 0; i < 2; i++)
            kafka_write(run, model_add(&run->model, ITEM_COMPACTED_RECORD), 1);
        compact_table(run);
        assert_true(rig_stop_all(r));
        model_audit(&run->model, CAUSE_BROKER, "a compaction");
        const char *key;
        for (size_t i = 0; (key = ox_sim_bucket_key(run->sites->saved_bucket, "c/", i)); i++)
            ox_sim_bucket_store(r->bucket, key, *ox_sim_bucket_find(run->sites->saved_bucket, key));
        expect_table_after_restore(run, 1);
    }
}

static void register_two(struct run *run)
{
    assert_true(rest_call(run, "POST", "bookie-clusters/two", "{\"metadataServiceUri\":\"" RIG_URI("two") "\"}", NULL));
}

static void switch_to_two(struct run *run)
{
    register_two(run);
    assert_true(rest_call(run, "POST", "bookie-clusters/switch", "{\"target\":\"two\"}", NULL));
    rig_run(run->rig, 12 * OX_SEC);
}

static void test_give_up_takes_nothing_from_bookies_that_were_just_restored(void **state)
{
    (void)state;
    struct run *run = run_new(SEED_BOOKIES);
    struct site *site = &run->sites[0];
    json_t *answer;
    rig_start_all(run->rig);
    clients_prepare(run);
    pulsar_write(run, model_add(&run->model, ITEM_MESSAGE), 1);
    switch_to_two(run);
    site->ops->save(site);
    site->ops->set_down(site, true);
    site->ops->restore(site);
    site->ops->set_down(site, false);
    assert_true(rest_call(run, "POST", "bookie-clusters/give-up/default?acceptLoss=true", NULL, &answer));
    assert_int_equal(json_array_size(json_object_get(answer, "lost")), 0);
    assert_true(json_array_size(json_object_get(answer, "left")) > 0);
    json_decref(answer);
    model_audit(&run->model, CAUSE_BROKER, "a give-up");
    assert_true(rig_stop_all(run->rig));
    run_free(run);
}

// The first storage is down during the restore, so nothing shows that the backup's compacted ledger has been deleted.
static void test_restore_prefers_the_compacted_ledger_that_it_can_read(void **state)
{
    (void)state;
    struct run *run = start_table(SEED_BOOKIES);
    compact_table(run);
    switch_to_two(run);
    assert_true(rest_call(run, "PUT", "namespaces/" RIG_NS "/unload", NULL, NULL)); // the cursor's position is in its node
    ox_meta_memory_tree_copy(run->saved_metadata, run->rig->tree);
    kafka_write(run, model_add(&run->model, ITEM_COMPACTED_RECORD), 1);
    compact_table(run);
    assert_true(rig_stop_all(run->rig));
    model_audit(&run->model, CAUSE_BROKER, "a compaction");
    run->sites->ops->set_down(run->sites, true);
    run->sites->state = SITE_DOWN;
    expect_table_after_restore(run, 1);
}

static void write_to_new_ledger(struct run *run)
{
    assert_true(rest_call(run, "PUT", "namespaces/" RIG_NS "/unload", NULL, NULL));
    kafka_write(run, model_add(&run->model, ITEM_COMPACTED_RECORD), 1);
}

// Damages the first entry of the compacted ledgers of this length, except the copies that a move has made.
static void damage_compacted(struct run *run, size_t entries)
{
    const struct holdings *all = &run->model.holdings;
    size_t damaged = 0;
    for (const struct holding *l = all->ledgers; l < all->ledgers + all->count; l++) {
        if (l->kind != LEDGER_COMPACTED || l->copy || l->stored->count != entries)
            continue;
        l->site->ops->damage(&run->sites[l->site - run->sites], l->stored, 0);
        damaged++;
    }
    assert_int_not_equal(damaged, 0);
}

// The broker crashes before it uses the new compacted ledger. Either the backup or the offsets show that the log is whole.
static void test_restore_keeps_the_older_compacted_ledger_if_the_newer_is_damaged(void **state)
{
    (void)state;
    for (size_t newer_ledgers = 0; newer_ledgers < 2; newer_ledgers++) {
        struct run *run = start_table(SEED_BOOKIES);
        compact_table(run);
        switch_to_two(run);
        kafka_write(run, model_add(&run->model, ITEM_COMPACTED_RECORD), 1);
        ox_meta_memory_tree_copy(run->saved_metadata, run->rig->tree);
        if (newer_ledgers)
            write_to_new_ledger(run);
        ox_sim_arm(run->rig->brokers->node, "compaction.after_close", 1, OX_SIM_CRASH_PROCESS);
        compact_table(run);
        model_audit(&run->model, CAUSE_BROKER, "a crash");
        damage_compacted(run, 2 + newer_ledgers);
        expect_table_after_restore(run, 2);
    }
}

// The backup lists both compacted ledgers and the log between them, in which a Pulsar message has no Kafka offset.
static void test_restore_keeps_the_older_of_two_recorded_compacted_ledgers(void **state)
{
    (void)state;
    struct run *run = start_table(SEED_BOOKIES);
    assert_true(rest_call(run, "PUT", "persistent/" RIG_NS "/table-partition-0/subscription/keeps", NULL, NULL));
    kafka_write(run, model_add(&run->model, ITEM_COMPACTED_RECORD), 1);
    compact_table(run);
    switch_to_two(run);
    pulsar_write(run, model_add(&run->model, ITEM_COMPACTED_RECORD), 1);
    run->model.items[2].position[0] = 2;
    run->model.items[2].position[1] = -1;
    ox_sim_arm(run->rig->brokers->node, "compaction.after_switch", 1, OX_SIM_CRASH_PROCESS);
    compact_table(run);
    ox_meta_memory_tree_copy(run->saved_metadata, run->rig->tree);
    model_audit(&run->model, CAUSE_BROKER, "a crash");
    damage_compacted(run, 3);
    expect_table_after_restore(run, 2);
}

// Compacts the table and damages the result. The older compacted ledger comes back with the first storage's backup.
static void expect_damaged_compaction_after_restore(struct run *run, const char *end_offset)
{
    compact_table(run);
    assert_true(rig_stop_all(run->rig));
    model_audit(&run->model, CAUSE_BROKER, "a compaction");
    damage_compacted(run, run->model.count);
    run->sites->ops->set_down(run->sites, true);
    run->sites->ops->restore(run->sites);
    run->sites->ops->set_down(run->sites, false);
    ox_meta_memory_tree_copy(run->rig->tree, run->saved_metadata);
    model_audit(&run->model, CAUSE_RESTORE, "a restore");
    for (int i = 0; i < 2; i++) // the second must decide as the first did
        operator_restore_metadata(run);
    assert_true(run_start_brokers(run));
    assert_true(rest_call(run, "GET", "persistent/" RIG_NS "/table-partition-0/stats", NULL, NULL));
    assert_string_equal(ox_kv_find(ox_compaction_properties(table_find(run)), OX_COMPACTION_END), end_offset);
    assert_true(rig_stop_all(run->rig));
    run_free(run);
}

// The second key is only in the damaged ledger.
static void test_restore_keeps_a_damaged_compacted_ledger_whose_log_is_trimmed(void **state)
{
    (void)state;
    struct run *run = start_table(SEED_BOOKIES);
    compact_table(run);
    switch_to_two(run);
    run->sites->ops->save(run->sites);
    ox_meta_memory_tree_copy(run->saved_metadata, run->rig->tree);
    kafka_write(run, model_add(&run->model, ITEM_COMPACTED_RECORD), 1);
    expect_damaged_compaction_after_restore(run, "2");
}

// The third key's ledger is created and trimmed after the backup, so it leaves no gap. A subscription keeps the fourth's.
static void test_restore_keeps_a_damaged_compacted_ledger_whose_log_is_partly_trimmed(void **state)
{
    (void)state;
    struct run *run = start_table(SEED_BOOKIES);
    register_two(run);
    ox_meta_memory_tree_copy(run->saved_metadata, run->rig->tree);
    write_to_new_ledger(run);
    compact_table(run);
    switch_to_two(run);
    run->sites->ops->save(run->sites);
    write_to_new_ledger(run);
    assert_true(rest_call(run, "PUT", "persistent/" RIG_NS "/table-partition-0/subscription/keeps", NULL, NULL));
    write_to_new_ledger(run);
    expect_damaged_compaction_after_restore(run, "4");
}

static void test_restore_prefers_the_intact_copy_of_a_compacted_ledger(void **state)
{
    (void)state;
    for (int is_in_backup = 0; is_in_backup < 2; is_in_backup++) {
        struct run *run = start_table(SEED_BOOKIES);
        register_two(run);
        kafka_write(run, model_add(&run->model, ITEM_COMPACTED_RECORD), 1);
        ox_meta_memory_tree_copy(run->saved_metadata, run->rig->tree);
        compact_table(run);
        assert_true(rest_call(run, "PUT", "namespaces/" RIG_NS "/unload", NULL, NULL));
        if (is_in_backup)
            ox_meta_memory_tree_copy(run->saved_metadata, run->rig->tree);
        switch_to_two(run);
        assert_true(rest_call(run, "POST", "bookie-clusters/move-data", "{\"target\":\"two\"}", NULL));
        rig_run(run->rig, 12 * OX_SEC);
        assert_true(rig_stop_all(run->rig));
        model_audit(&run->model, CAUSE_BROKER, "a move");
        damage_compacted(run, 2);
        expect_table_after_restore(run, 2);
    }
}

// The log is trimmed whole, and then goes on in a storage that the restore cannot search.
static void test_restore_does_not_use_the_offsets_after_a_horizon_again(void **state)
{
    (void)state;
    struct run *run = start_table(SEED_BOOKIES);
    register_two(run);
    ox_meta_memory_tree_copy(run->saved_metadata, run->rig->tree);
    compact_table(run);
    kafka_write(run, model_add(&run->model, ITEM_COMPACTED_RECORD), 1);
    compact_table(run);
    switch_to_two(run);
    struct item *lost = model_add(&run->model, ITEM_COMPACTED_RECORD);
    kafka_write(run, lost, 1);
    assert_true(lost->acknowledged && rig_stop_all(run->rig));
    run->sites[1].ops->set_down(&run->sites[1], true);
    run->sites[1].state = SITE_DOWN;
    ox_meta_memory_tree_copy(run->rig->tree, run->saved_metadata);
    model_audit(&run->model, CAUSE_RESTORE, "a restore");
    operator_restore_metadata(run);
    assert_true(run_start_brokers(run));
    struct item *next = model_add(&run->model, ITEM_COMPACTED_RECORD);
    kafka_write(run, next, 1);
    assert_true(next->acknowledged);
    assert_true(next->position[0] > lost->position[0]);
    model_audit(&run->model, CAUSE_BROKER, "a write");
    assert_null(clients_read(run, ITEM_COMPACTED_RECORD));
    assert_true(rig_stop_all(run->rig));
    run_free(run);
}

struct closed_node {
    char *path;
    struct ox_buf value;
};

static void find_open_compacted(void *ctx, const char *path, struct ox_buf value)
{
    struct ox_bk_metadata m = {0};
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv custom = {0};
    if (ox_bk_metadata_decode(value, &m) != OX_OK)
        return;
    ox_bk_metadata_custom(&m, &custom);
    if (m.state != OX_BK_CLOSED && ox_kv_find(&custom, "pulsar/compactedTo")) {
        m.state = OX_BK_CLOSED;
        m.last_entry = -1;
        *(struct closed_node *)ctx = (struct closed_node){ox_strdup(path), ox_bk_metadata_encode(&m)};
    }
    ox_bk_metadata_fini(&m);
}

// As BookKeeper's auto-recovery does when one of the ledger's bookies has died.
static void close_unfinished_compacted(struct run *run, struct ox_sim_cluster *bookies)
{
    struct closed_node node = {0};
    struct ox_meta_put put;
    ox_meta_memory_tree_visit(bookies->tree, find_open_compacted, &node);
    assert_non_null(node.path);
    ox_op_init(&put.op, bookies->meta->loop, ox_sim_done, "test.close");
    ox_meta_put(bookies->meta, &put, node.path, node.value, OX_META_ANY, 0);
    assert_int_equal(rig_wait(run->rig, &put.op), OX_OK);
    ox_buf_unref(&node.value);
    ox_free(node.path);
}

static void test_restore_passes_over_an_unfinished_compacted_ledger_that_is_closed(void **state)
{
    (void)state;
    struct run *run = start_table(SEED_BOOKIES);
    compact_table(run);
    switch_to_two(run);
    kafka_write(run, model_add(&run->model, ITEM_COMPACTED_RECORD), 1);
    ox_meta_memory_tree_copy(run->saved_metadata, run->rig->tree);
    ox_sim_arm(run->rig->brokers->node, "compaction.after_note", 1, OX_SIM_CRASH_PROCESS);
    compact_table(run);
    close_unfinished_compacted(run, run->sites[1].bookies);
    model_audit(&run->model, CAUSE_BROKER, "a crash");
    expect_table_after_restore(run, 2); // the second must not take what the first has recorded for evidence
}

static size_t count_given_up(struct run *run, const char *method, const char *path, const char *body)
{
    json_auto_t *answer = NULL;
    rest_call(run, method, path, body, &answer);
    assert_true(json_is_array(json_object_get(answer, "lost")));
    return json_array_size(json_object_get(answer, "lost"));
}

// The broker does not open the restored storage, although every record is in it.
static void test_give_up_leaves_the_ledgers_of_a_storage_that_is_only_behind(void **state)
{
    (void)state;
    const char *give_up = "bookie-clusters/give-up/default?acceptLoss=true";
    struct run *run = start_table(SEED_BOOKIES);
    struct site *site = run->sites;
    switch_to_two(run);
    site->ops->save(site);
    for (int starts = 0; starts < 2; starts++) // each advances the generation
        assert_true(rig_stop_all(run->rig) && run_start_brokers(run));
    assert_true(rig_stop_all(run->rig));
    site->ops->set_down(site, true);
    site->ops->restore(site);
    site->ops->set_down(site, false);
    assert_true(run_start_brokers(run));
    assert_int_equal(count_given_up(run, "POST", give_up, NULL), 0);
    assert_int_equal(count_given_up(run, "DELETE", "bookie-clusters/default?acceptLoss=true", NULL), 0);
    assert_int_not_equal(count_given_up(run, "POST", give_up, "{\"wholeLedgers\":true}"), 0);
    assert_true(rig_stop_all(run->rig));
    run_free(run);
}

// The state log rolls over into the same bucket, so its checkpoint waits for as long as the bucket refuses it.
static void test_give_up_answers_while_the_active_bucket_denies_access(void **state)
{
    (void)state;
    struct run *run = run_new(SEED_BUCKET);
    struct ox_http_call call;
    rig_start_all(run->rig);
    kafka_create_topics(run);
    assert_true(commit(run, model_add(&run->model, ITEM_OFFSET)));
    ox_sim_bucket_faults(run->sites[0].bucket)->refusal = OX_E_BUCKET_DENIED;
    assert_true(rest_start(run, &call, "POST", "bookie-clusters/give-up/default?acceptLoss=true", "{\"wholeLedgers\":true}"));
    assert_int_not_equal(rest_finish(run, &call, NULL), 0);
    assert_true(rig_stop_all(run->rig));
    run_free(run);
}

// The broker dies before the new storage has its first generation, so that storage looks as if it had been restored too.
static void test_restore_may_doubt_a_storage_that_was_just_registered(void **state)
{
    (void)state;
    struct run *run = start_table(SEED_BUCKET);
    register_two(run);
    run->model.may_lose = false;
    strike_save_metadata(run);
    assert_true(clients_write(run, ITEM_SCHEMA));
    rig_run(run->rig, 100 * OX_MS); // the metadata records the new generation of the bucket
    rig_kill(run->rig->brokers);
    json_auto_t *steps = run->counts = json_object();
    do {
        json_object_clear(steps);
        run->strikes_left = 1;
        run->must_restore = false;
        strike_metadata(run);
    } while (json_object_get(steps, "put the current metadata back"));
    operator_restore_metadata(run);
    assert_non_null(strstr(ox_str_get(&run->listed), "storage two is no newer than the metadata"));
    assert_string_equal(run->rig->violation, "");
    assert_true(rig_stop_all(run->rig));
    run_free(run);
}

// The tier does not wait for a rollover that a failed append has begun.
static void expect_no_repair(void *ctx, const struct rig_broker *b, const char *line)
{
    (void)ctx, (void)b;
    assert_null(strstr(line, "mledger.roll.repair"));
}

// The tier asks for the rollover while an append is in flight. That append fails, and no new ledger can take it.
static void test_a_broker_stops_while_the_cold_tier_waits_for_a_rollover(void **state)
{
    (void)state;
    struct run *run = run_new(SEED_BUCKET);
    struct rig *r = run->rig;
    rig_set(r, "bucketWriteTimeoutSeconds", "2");
    r->logged = expect_no_repair;
    rig_set(r, "managedLedgerMaxEntriesPerLedger", "100");
    rig_start_all(r);
    clients_prepare(run);
    register_two(run);
    assert_true(clients_write(run, ITEM_MESSAGE));
    assert_true(rest_call(run, "PUT", "bookie-clusters/topics/" RIG_NS "/messages/tier",
                          "{\"storage\":\"two\",\"afterMs\":0}", NULL));
    rig_run(r, OX_SEC);
    ox_sim_bucket_faults(r->bucket)->down = true;
    assert_false(clients_write(run, ITEM_MESSAGE));
    rig_run(r, 30 * OX_SEC);
    const struct ox_topic *topic = ox_topic_find(&rig_serving(r->brokers)->shard, "persistent://" RIG_NS "/messages");
    assert_int_equal(topic->ml->state, OX_ML_ROLLING);
    assert_true(rig_stop_all(r));
    run_free(run);
}

static void test_a_loss_excuses_only_the_unreadable_items_of_its_ledger(void **state)
{
    static const struct {
        const char *lost;
        struct copies copies;
        bool whole_ledgers, excused;
    } cases[] = {
        {"[{\"topic\":\"ns/t-0\",\"ledger\":7}]", {0}, false, true},
        {"[{\"topic\":\"ns/t-0\",\"ledger\":7}]", {.stored = {true}}, false, false},
        {"[{\"topic\":\"ns/t-0\",\"ledger\":7}]", {.stored = {true}}, true, true},
        {"[{\"topic\":\"ns/t-0\",\"ledger\":7}]", {.stored = {true}, .whole = true}, true, false},
        {"[{\"topic\":\"ns/t-1\",\"ledger\":7}]", {0}, false, false},
        {"[{\"topic\":\"ns/t-0\",\"ledger\":7,\"cursor\":\"s\"}]", {0}, false, false},
        {"[{\"topic\":\"ns/t-0\",\"ledger\":5}]", {0}, false, true},
        {"[{\"topic\":\"ns/t-0\",\"ledger\":5}]", {.adoptable = true}, true, false},
        {"[{\"topic\":\"ns/t-0\",\"ledger\":6}]", {0}, false, false},
        {"[{\"topic\":\"ns/t-0\"}]", {0}, false, false},
    };
    struct item_home homes[] = {{"t-0", 5, LEDGER_DATA, false}, {"t-0", 7, LEDGER_DATA, true}};
    struct site sites[SITES] = {0};
    OX_CLEANUP(ox_free_ptr)
    struct model *m = ox_calloc(1, sizeof *m);
    (void)state;
    m->count = 1;
    m->sites = sites;
    m->holdings.registered[0] = true;
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        json_auto_t *lost = json_loads(cases[i].lost, 0, NULL);
        assert_non_null(lost);
        m->items[0] = (struct item){.copies = cases[i].copies, .homes = homes, .home_count = OX_COUNT(homes)};
        model_give_up(m, lost, cases[i].whole_ledgers);
        assert_int_equal(m->items[0].given_up, cases[i].excused);
    }
}

// Damages the entry of an item in the first site, without telling the model.
static void damage_item(struct run *run, const struct item *item)
{
    const struct stored_ledgers *stored = &run->model.holdings.stored[0];
    for (const struct stored_ledger *l = stored->items; l < stored->items + stored->count; l++)
        for (size_t i = 0; i < l->count; i++)
            if (l->entries[i].len && memmem(l->entries[i].data, l->entries[i].len, item->marker, strlen(item->marker)))
                run->sites[0].ops->damage(&run->sites[0], l, i);
}

static void test_a_disaster_excuses_only_the_items_that_it_struck(void **state)
{
    (void)state;
    struct run *run = run_new(SEED_BOOKIES);
    struct model *m = &run->model;
    rig_start_all(run->rig);
    clients_prepare(run);
    assert_true(clients_write(run, ITEM_MESSAGE) && clients_write(run, ITEM_MESSAGE));
    const struct item *struck = &m->items[0], *neighbour = &m->items[1];
    damage_item(run, struck);
    model_strike(m, &run->sites[0], false);
    assert_false(item_is_due(struck));
    assert_string_equal(run->rig->violation, "");

    damage_item(run, neighbour); // stands for a broker that destroys it in the same moment
    model_audit(m, CAUSE_BROKER, "the moments after a disaster");
    assert_non_null(strstr(run->rig->violation, neighbour->marker));
    *run->rig->violation = '\0';
    assert_true(rig_stop_all(run->rig));
    run_free(run);
}

// Readers may have passed the gap, and transactions may have been aborted for it, so it never closes.
static void test_an_entry_stays_given_up_when_a_backup_brings_it_back(void **state)
{
    (void)state;
    struct run *run = run_new(SEED_BOOKIES);
    struct site *site = run->sites;
    rig_start_all(run->rig);
    clients_prepare(run);
    assert_true(clients_write(run, ITEM_MESSAGE) && clients_write(run, ITEM_MESSAGE));
    assert_true(rig_stop_all(run->rig) && run_start_brokers(run));
    site->ops->save(site);
    damage_item(run, &run->model.items[0]);
    model_strike(&run->model, site, false);
    assert_int_equal(count_given_up(run, "POST", "bookie-clusters/give-up/default?acceptLoss=true", NULL), 1);
    assert_true(rig_stop_all(run->rig));
    site->ops->set_down(site, true);
    site->ops->restore(site);
    site->ops->set_down(site, false);
    model_strike(&run->model, site, true);
    assert_false(item_is_due(&run->model.items[0]));
    assert_true(item_is_due(&run->model.items[1]));
    run_free(run);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_disaster_excuses_only_the_items_that_it_struck),
        cmocka_unit_test(test_an_entry_stays_given_up_when_a_backup_brings_it_back),
        cmocka_unit_test(test_a_loss_excuses_only_the_unreadable_items_of_its_ledger),
        cmocka_unit_test(test_restore_of_the_metadata_lists_a_lost_snapshot),
        cmocka_unit_test(test_give_up_lists_a_lost_snapshot),
        cmocka_unit_test(test_give_up_takes_nothing_from_bookies_that_were_just_restored),
        cmocka_unit_test(test_restore_adopts_a_compacted_ledger_whose_last_entry_is_damaged),
        cmocka_unit_test(test_restore_keeps_the_records_of_a_compacted_kafka_topic),
        cmocka_unit_test(test_restore_keeps_compacted_records_when_deletes_are_late),
        cmocka_unit_test(test_restore_prefers_the_compacted_ledger_that_it_can_read),
        cmocka_unit_test(test_restore_keeps_the_older_compacted_ledger_if_the_newer_is_damaged),
        cmocka_unit_test(test_restore_keeps_the_older_of_two_recorded_compacted_ledgers),
        cmocka_unit_test(test_restore_keeps_a_damaged_compacted_ledger_whose_log_is_trimmed),
        cmocka_unit_test(test_restore_keeps_a_damaged_compacted_ledger_whose_log_is_partly_trimmed),
        cmocka_unit_test(test_restore_prefers_the_intact_copy_of_a_compacted_ledger),
        cmocka_unit_test(test_restore_passes_over_an_unfinished_compacted_ledger_that_is_closed),
        cmocka_unit_test(test_restore_does_not_use_the_offsets_after_a_horizon_again),
        cmocka_unit_test(test_give_up_leaves_the_ledgers_of_a_storage_that_is_only_behind),
        cmocka_unit_test(test_give_up_answers_while_the_active_bucket_denies_access),
        cmocka_unit_test(test_restore_may_doubt_a_storage_that_was_just_registered),
        cmocka_unit_test(test_a_broker_stops_while_the_cold_tier_waits_for_a_rollover),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
