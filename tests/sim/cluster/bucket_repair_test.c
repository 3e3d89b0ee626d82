// bucket_repair_test.c - whole brokers on a bucket: a restore of the metadata, give-up, and the sweep.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "scenario.h"
#include "snapshot.h"

#define GIVE_UP "bookie-clusters/give-up/default"
#define TOPIC(name) "persistent/" RIG_NS "/" name

static void ignore_bundle(struct subtree *tree, const char *key, const struct ox_meta_get *node)
{
    (void)tree;
    (void)key;
    (void)node;
}

// One broker that has not been started, with the bucket as its storage or beside its bookies.
static struct scenario *site_new(bool on_bucket)
{
    struct scenario *s = ox_malloc(sizeof *s);
    s->rig = rig_new(1, 1);
    s->rig->verbose = getenv("OX_SIM_VERBOSE") != NULL;
    s->rig->channel.changed = ignore_bundle; // the versions of the bundles' records go back too
    s->rig->expects_losses = true;
    s->entry = &s->rig->brokers[0];
    rig_add_bucket(s->rig);
    if (on_bucket) {
        rig_set(s->rig, "bookkeeperMetadataServiceUri", "");
        rig_set(s->rig, "storageUrl", RIG_BUCKET_URI);
    }
    return s;
}

static void start(struct scenario *s)
{
    rig_start(s->entry);
    AWAIT(s, rig_serving(s->entry) || !s->entry->process);
    if (!s->entry->process)
        fail_msg("%s", ox_str_get(&s->entry->trouble));
}

static void crash(struct scenario *s)
{
    rig_kill(s->entry);
    rig_stop_all(s->rig);
    scenario_check(s);
}

static void await_answer(struct scenario *s, const char *path, const char *words)
{
    for (int i = 0; !scenario_ask(s, "GET", path, NULL, words); i++) {
        assert_true(i < 300);
        rig_run(s->rig, 200 * OX_MS);
    }
}

static struct ox_meta_memory_tree *back_up_under_traffic(struct scenario *s)
{
    struct ox_meta_memory_tree *backup = ox_meta_memory_tree_new();
    s->traffic = traffic_start(s->rig, 2, 20 * OX_MS, NULL);
    rig_run(s->rig, 3 * OX_SEC);
    ox_meta_memory_tree_copy(backup, s->rig->tree);
    return backup;
}

static void go_back(struct scenario *s, struct ox_meta_memory_tree *give_backup)
{
    crash(s);
    ox_meta_memory_tree_copy(s->rig->tree, give_backup);
    ox_meta_memory_tree_free(give_backup);
}

static void add_line(void *ctx, const char *line)
{
    ox_str_addf(ctx, "%s\n", line);
}

// Runs the command, and requires its outcome and a part of its report.
static void restore_with(struct scenario *s, struct restore_request request, bool succeeds, const char *words)
{
    struct ox_str report = {0};
    request.say = add_line;
    request.ctx = &report;
    json_auto_t *before = snapshot_take(s->rig);
    rig_start(s->entry);
    s->entry->process->oxbowd.restore = &request;
    AWAIT(s, !s->entry->process);
    if (!succeeds || request.dry_run)
        snapshot_expect(s->rig, before, "a refused restore or a dry run");
    scenario_check(s);
    ox_str_adds(&report, ox_str_get(&s->entry->trouble));
    if ((s->entry->trouble.len == 0) != succeeds || !strstr(ox_str_get(&report), words))
        fail_msg("%s", ox_str_get(&report));
    ox_str_fini(&report);
}

static void restore(struct scenario *s, bool accept_loss, bool succeeds, const char *words)
{
    restore_with(s, (struct restore_request){.accept_loss = accept_loss}, succeeds, words);
}

// The oracle of the traffic finds every acknowledged message in its topic.
static void test_a_restore_finds_what_was_written_to_the_bucket(void **state)
{
    (void)state;
    struct scenario *s = site_new(true);
    rig_set(s->rig, "bucketRepackIntervalSeconds", "3");
    start(s);
    struct ox_meta_memory_tree *backup = back_up_under_traffic(s);
    rig_run(s->rig, 5 * OX_SEC);
    crash(s);
    start(s);
    traffic_await_progress(s->traffic);
    rig_run(s->rig, 5 * OX_SEC);
    go_back(s, backup);
    restore_with(s, (struct restore_request){.accept_loss = true, .dry_run = true}, true, "recover: ");
    restore_with(s, (struct restore_request){.dry_run = true}, true, "unknown: storage default does not show");
    restore(s, true, true, "2 topics have gained messages");
    start(s);
    scenario_end(s);
}

// No later object names the lost one.
static void test_a_restore_lists_the_lost_last_object_of_a_stopped_broker(void **state)
{
    (void)state;
    struct scenario *s = site_new(true);
    start(s);
    struct ox_meta_memory_tree *backup = back_up_under_traffic(s);
    rig_run(s->rig, 2 * OX_SEC);
    traffic_finish(s->traffic);
    s->traffic = NULL;
    rig_stop_all(s->rig);
    ox_meta_memory_tree_copy(s->rig->tree, backup);
    ox_meta_memory_tree_free(backup);
    struct ox_sim_bucket *bucket = s->rig->bucket;
    assert_true(ox_sim_bucket_lose(bucket, ox_sim_bucket_key(bucket, "j/", ox_sim_bucket_count(bucket, "j/") - 1)));
    restore(s, false, false, "Kafka offsets jump ahead");
    restore(s, true, true, "this journal object is missing");
    start(s);
    scenario_end(s);
}

// Also deletes the originals.
static void move_data(struct scenario *s, const char *body)
{
    assert_true(scenario_ask(s, "POST", "bookie-clusters/move-data", body, ""));
    await_answer(s, "bookie-clusters/status", "\"DONE\"");
    assert_true(scenario_ask(s, "POST", "bookie-clusters/cleanup", "{\"dryRun\":false,\"force\":true}", "\"left\":0"));
}

static void test_a_restore_follows_ledgers_that_were_moved_to_the_bucket(void **state)
{
    (void)state;
    struct scenario *s = site_new(false);
    start(s);
    assert_true(scenario_ask(s, "POST", "bookie-clusters/cloud", "{\"metadataServiceUri\":\"" RIG_BUCKET_URI "\"}", ""));
    struct ox_meta_memory_tree *backup = back_up_under_traffic(s);
    assert_true(scenario_ask(s, "POST", "bookie-clusters/switch", "{\"target\":\"cloud\"}", ""));
    move_data(s, "{\"target\":\"cloud\"}");
    go_back(s, backup);
    restore_with(s, (struct restore_request){.accept_loss = true, .dry_run = true}, true, "recover: ");
    restore(s, true, true, "2 topics have gained messages");
    start(s);
    scenario_end(s);
}

// Leaves the broker dead, and the last object of its journal lost. The topic t0 has entries in it and before it.
static void write_and_lose(struct scenario *s)
{
    rig_set(s->rig, "managedLedgerMaxEntriesPerLedger", "50000");
    start(s);
    struct traffic *traffic = traffic_start(s->rig, 1, 20 * OX_MS, NULL);
    rig_run(s->rig, 2 * OX_SEC);
    traffic_finish(traffic);
    crash(s);
    struct ox_sim_bucket *bucket = s->rig->bucket;
    for (size_t kept = ox_sim_bucket_count(bucket, "j/") / 2; ox_sim_bucket_count(bucket, "j/") > kept;)
        assert_true(ox_sim_bucket_lose(bucket, ox_sim_bucket_key(bucket, "j/", kept)));
}

static void test_give_up_lets_a_topic_load_without_its_last_objects(void **state)
{
    (void)state;
    struct scenario *s = site_new(true);
    write_and_lose(s);
    start(s);
    assert_false(scenario_ask(s, "GET", TOPIC("t0/stats"), NULL, ""));
    assert_true(scenario_ask(s, "POST", GIVE_UP, "{}", "\"kind\":\"object\""));
    assert_true(scenario_ask(s, "POST", GIVE_UP "?acceptLoss=true", "{\"ledgers\":[]}", "this object was not given up"));
    assert_false(scenario_ask(s, "GET", TOPIC("t0/stats"), NULL, ""));
    assert_true(scenario_ask(s, "POST", GIVE_UP "?acceptLoss=true", "{}", "\"leftCount\":0"));
    await_answer(s, TOPIC("t0/stats"), "");
    assert_true(scenario_ask(s, "POST", GIVE_UP, "{}", "\"lostCount\":0"));
    scenario_end(s);
}

static void test_unregister_keeps_the_ledgers_whose_end_a_lost_object_hides(void **state)
{
    (void)state;
    struct scenario *s = site_new(true);
    write_and_lose(s);
    start(s);
    assert_true(scenario_ask(s, "POST", "bookie-clusters/two", "{\"metadataServiceUri\":\"" RIG_URI("two") "\"}", ""));
    assert_true(scenario_ask(s, "POST", "bookie-clusters/switch", "{\"target\":\"two\"}", ""));
    await_answer(s, "bookie-clusters/status", "\"DONE");
    assert_false(scenario_ask(s, "DELETE", "bookie-clusters/default?acceptLoss=true", "{}", ""));
    assert_true(scenario_ask(s, "POST", GIVE_UP, "{}", "persistent/t0")); // its ledger is still there
    assert_true(scenario_ask(s, "POST", GIVE_UP "?acceptLoss=true", "{}", "\"leftCount\":0"));
    await_answer(s, TOPIC("t0/stats"), "");
    scenario_end(s);
}

static void test_verify_reports_lost_objects(void **state)
{
    (void)state;
    struct scenario *s = site_new(true);
    write_and_lose(s);
    start(s);
    assert_true(scenario_ask(s, "GET", "bookie-clusters/verify/default", NULL, "this journal object is missing"));
    assert_true(scenario_ask(s, "GET", "bookie-clusters/verify/default", NULL, "cannot be opened"));
    assert_true(scenario_ask(s, "POST", GIVE_UP "?acceptLoss=true", "{}", "\"leftCount\":0"));
    await_answer(s, TOPIC("t0/stats"), "");
    scenario_end(s);
}

// The simulated bucket has one prefix, which answers at both addresses.
static void test_a_prefix_within_another_storage_is_refused(void **state)
{
    (void)state;
    struct scenario *s = site_new(true);
    ox_sim_bucket_store(s->rig->bucket, "identity", ox_buf_static("of another cluster", 18));
    rig_set(s->rig, "storageUrl", "s3://streams/oxbow/j?endpoint=http://s3.test");
    rig_start(s->entry);
    AWAIT(s, !s->entry->process);
    assert_non_null(strstr(ox_str_get(&s->entry->trouble), "lies within s3://streams/oxbow,"));
    ox_sim_bucket_empty(s->rig->bucket);
    start(s);
    scenario_end(s);
}

static void test_a_restore_lists_a_lost_object(void **state)
{
    (void)state;
    struct scenario *s = site_new(true);
    write_and_lose(s);
    restore(s, false, false, "in storage default: this journal object is missing");
    restore(s, true, true, "any topic may therefore lack messages");
    start(s);
    assert_true(scenario_ask(s, "POST", GIVE_UP "?acceptLoss=true", "{}", "\"leftCount\":0"));
    await_answer(s, TOPIC("t0/stats"), "");
    scenario_end(s);
}

static void switch_to_bucket(struct scenario *s)
{
    assert_true(scenario_ask(s, "POST", "bookie-clusters/cloud", "{\"metadataServiceUri\":\"" RIG_BUCKET_URI "\"}", ""));
    assert_true(scenario_ask(s, "POST", "bookie-clusters/switch", "{\"target\":\"cloud\"}", ""));
    await_answer(s, "bookie-clusters/status", "\"DONE\"");
}

// Every put fails, but those of journal objects take effect.
static void fail_puts(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    (void)ctx;
    if (call->request.verb != OX_BUCKET_PUT)
        return;
    fate->err = OX_E_BUCKET_UNAVAILABLE;
    fate->effect = strncmp(call->key, "j/", 2) == 0;
}

// The bucket has no note that those entries are void. Only the ledger that took them over shows it.
static void test_entries_that_were_written_again_elsewhere_are_restored_once(void **state)
{
    (void)state;
    struct scenario *s = site_new(false);
    rig_set(s->rig, "managedLedgerMaxEntriesPerLedger", "50000");
    rig_set(s->rig, "bucketWriteTimeoutSeconds", "3");
    start(s);
    switch_to_bucket(s);
    struct ox_meta_memory_tree *backup = back_up_under_traffic(s);
    ox_sim_bucket_faults(s->rig->bucket)->choose = fail_puts;
    rig_run(s->rig, OX_SEC);
    assert_true(scenario_ask(s, "POST", "bookie-clusters/switch", "{\"target\":\"default\"}", ""));
    traffic_await_progress(s->traffic);
    traffic_finish(s->traffic); // its oracle does not allow for acknowledgements that go back with the metadata
    s->traffic = NULL;
    char entries[48];
    int count = 0;
    do {
        assert_true(++count < 2000);
        snprintf(entries, sizeof entries, "\"numberOfEntries\":%d,", count);
    } while (!scenario_ask(s, "GET", TOPIC("t0/internalStats"), NULL, entries));
    go_back(s, backup);
    ox_sim_bucket_faults(s->rig->bucket)->choose = NULL;
    restore_with(s, (struct restore_request){.accept_loss = true, .dry_run = true}, true, "recover: ");
    restore(s, true, true, "2 topics have gained messages");
    start(s);
    await_answer(s, TOPIC("t0/internalStats"), entries);
    scenario_end(s);
}

static void test_give_up_leaves_a_bucket_alone_that_is_only_refused(void **state)
{
    (void)state;
    struct scenario *s = site_new(false);
    start(s);
    switch_to_bucket(s);
    s->traffic = traffic_start(s->rig, 1, 20 * OX_MS, NULL);
    rig_run(s->rig, 12 * OX_SEC);
    crash(s);
    while (ox_sim_bucket_count(s->rig->bucket, "m/") > 0) // it is now behind the metadata
        assert_true(ox_sim_bucket_lose(s->rig->bucket, ox_sim_bucket_key(s->rig->bucket, "m/", 0)));
    start(s);
    assert_false(scenario_ask(s, "POST", "bookie-clusters/give-up/cloud?acceptLoss=true", "{}", ""));
    crash(s);
    restore(s, true, true, "Restored the metadata");
    start(s);
    scenario_end(s);
}

// First the bucket is open, and then the broker restarts and cannot open it.
static void test_give_up_takes_a_refusal_for_no_loss(void **state)
{
    (void)state;
    const char *path = "bookie-clusters/give-up/cloud?acceptLoss=true";
    struct scenario *s = site_new(false);
    start(s);
    switch_to_bucket(s);
    struct traffic *traffic = traffic_start(s->rig, 1, 20 * OX_MS, NULL);
    rig_run(s->rig, 2 * OX_SEC);
    traffic_finish(traffic);
    assert_true(scenario_ask(s, "POST", "bookie-clusters/switch", "{\"target\":\"default\"}", ""));
    await_answer(s, "bookie-clusters/status", "\"DONE\"");
    ox_sim_bucket_faults(s->rig->bucket)->refusal = OX_E_BUCKET_DENIED;
    for (int round = 0; round < 2; round++) {
        assert_false(scenario_ask(s, "DELETE", "bookie-clusters/cloud?acceptLoss=true", "{}", ""));
        assert_true(scenario_ask(s, "POST", path, "{}", "\"lostCount\":0"));
        assert_true(scenario_ask(s, "POST", path, "{}", "restore the access"));
        crash(s);
        start(s);
    }
    assert_true(scenario_ask(s, "POST", path, "{\"wholeLedgers\":true}", "\"cause\":\"it may be intact"));
    assert_true(scenario_ask(s, "POST", path, "{}", "\"leftCount\":0"));
    scenario_end(s);
}

// The bucket has the only copy of every message, also of those from before the backup.
static void test_a_restore_recovers_a_bucket_that_the_backup_lacks(void **state)
{
    (void)state;
    struct scenario *s = site_new(false);
    struct restore_request request = {.accept_loss = true};
    ox_kv_add(&request.added, "cloud", RIG_BUCKET_URI);
    start(s);
    crash(s);
    restore_with(s, request, false, "no object `identity`");
    start(s);
    struct ox_meta_memory_tree *backup = back_up_under_traffic(s);
    switch_to_bucket(s);
    move_data(s, "{\"target\":\"cloud\"}");
    go_back(s, backup);
    restore(s, false, false, "add --register-storage cloud=URI");
    request.dry_run = true;
    restore_with(s, request, true, "recover: ");
    request.dry_run = false;
    restore_with(s, request, true, "2 topics have gained messages");
    restore_with(s, request, true, "with 0 ledgers");
    start(s);
    ox_kv_fini(&request.added);
    scenario_end(s);
}

static void test_a_restore_recovers_bookies_that_the_backup_lacks(void **state)
{
    (void)state;
    struct scenario *s = site_new(true);
    struct restore_request request = {.accept_loss = true};
    ox_kv_add(&request.added, "two", RIG_URI("two"));
    start(s);
    crash(s);
    restore_with(s, request, false, "this cluster has never used it");
    start(s);
    struct ox_meta_memory_tree *backup = back_up_under_traffic(s);
    assert_true(scenario_ask(s, "POST", "bookie-clusters/two", "{\"metadataServiceUri\":\"" RIG_URI("two") "\"}", ""));
    assert_true(scenario_ask(s, "POST", "bookie-clusters/switch", "{\"target\":\"two\"}", ""));
    await_answer(s, "bookie-clusters/status", "\"DONE\"");
    move_data(s, "{\"target\":\"two\"}");
    rig_run(s->rig, 3 * OX_SEC); // until the bucket has the new storage's name
    go_back(s, backup);
    restore(s, false, false, "add --register-storage two=URI");
    request.dry_run = true;
    restore_with(s, request, true, "recover: ");
    request.dry_run = false;
    restore_with(s, request, true, "2 topics have gained messages");
    start(s);
    ox_kv_fini(&request.added);
    scenario_end(s);
}

// The ledgers have come back under other ids, and the backup's records have no stamps yet.
static void test_a_restore_follows_ledgers_that_have_been_in_the_bucket(void **state)
{
    (void)state;
    struct scenario *s = site_new(false);
    start(s);
    struct ox_meta_memory_tree *backup = back_up_under_traffic(s);
    switch_to_bucket(s);
    move_data(s, "{\"target\":\"cloud\"}");
    assert_true(scenario_ask(s, "POST", "bookie-clusters/switch", "{\"target\":\"default\"}", ""));
    await_answer(s, "bookie-clusters/status", "\"DONE\"");
    move_data(s, "{\"target\":\"default\"}");
    go_back(s, backup);
    restore_with(s, (struct restore_request){.accept_loss = true, .dry_run = true}, true, "recover: ");
    restore(s, true, true, "2 topics have gained messages");
    start(s);
    rig_run(s->rig, 3 * OX_SEC);
    assert_true(scenario_ask(s, "POST", GIVE_UP, "{}", "\"lostCount\":0"));
    scenario_end(s);
}

// The backup knows the prefix from an earlier registration. The sweep would take the newer ledgers for garbage.
static void test_a_bucket_that_was_used_after_the_backup_is_not_just_registered(void **state)
{
    (void)state;
    const char *body = "{\"metadataServiceUri\":\"" RIG_BUCKET_URI "\"}";
    struct scenario *s = site_new(false);
    struct ox_meta_memory_tree *backup = ox_meta_memory_tree_new();
    start(s);
    assert_true(scenario_ask(s, "POST", "bookie-clusters/cloud", body, ""));
    assert_true(ox_sim_bucket_count(s->rig->bucket, "m/") > 0);
    assert_true(scenario_ask(s, "DELETE", "bookie-clusters/cloud", NULL, ""));
    ox_meta_memory_tree_copy(backup, s->rig->tree);
    switch_to_bucket(s);
    rig_run(s->rig, 3 * OX_SEC);
    go_back(s, backup);
    restore(s, true, true, "Restored the metadata");
    start(s);
    assert_false(scenario_ask(s, "POST", "bookie-clusters/cloud", body, ""));
    scenario_end(s);
}

// The bucket goes back by too little for its generation to show it.
static void test_health_is_degraded_while_journal_objects_are_missing(void **state)
{
    (void)state;
    struct scenario *s = site_new(true);
    rig_set(s->rig, "managedLedgerMaxEntriesPerLedger", "50000");
    start(s);
    struct traffic *traffic = traffic_start(s->rig, 1, 20 * OX_MS, NULL);
    rig_run(s->rig, 2 * OX_SEC);
    traffic_finish(traffic);
    assert_true(scenario_ask(s, "GET", "brokers/health", NULL, "ok"));
    for (size_t kept = ox_sim_bucket_count(s->rig->bucket, "j/") / 2; ox_sim_bucket_count(s->rig->bucket, "j/") > kept;)
        assert_true(ox_sim_bucket_lose(s->rig->bucket, ox_sim_bucket_key(s->rig->bucket, "j/", kept)));
    await_answer(s, "brokers/health", "degraded: storage default has missing or damaged objects");
    rig_run(s->rig, 100 * OX_SEC);
    assert_true(scenario_ask(s, "GET", "brokers/health", NULL, "degraded"));
    assert_true(scenario_ask(s, "POST", GIVE_UP "?acceptLoss=true", "{}", "\"leftCount\":0"));
    rig_run(s->rig, 25 * OX_SEC);
    assert_false(scenario_ask(s, "GET", "brokers/health", NULL, "degraded"));
    scenario_end(s);
}

// The backup is of the same generation, so only a takeover would tell the two copies apart.
static void test_a_refused_restore_leaves_the_bucket_to_other_metadata(void **state)
{
    (void)state;
    struct scenario *s = site_new(true);
    struct ox_meta_memory_tree *other = ox_meta_memory_tree_new();
    write_and_lose(s);
    ox_meta_memory_tree_copy(other, s->rig->tree);
    restore(s, false, false, "this journal object is missing");
    go_back(s, other);
    start(s);
    crash(s);
    restore(s, true, true, "Restored the metadata");
    start(s);
    scenario_end(s);
}

struct healing {
    struct ox_timer timer;
    struct ox_sim_bucket *bucket;
};

static void heal(struct ox_timer *timer)
{
    ox_sim_bucket_heal(CONTAINER_OF(timer, struct healing, timer)->bucket);
}

// The broker fails reads without asking the bucket until its next probe succeeds.
static void test_give_up_notices_a_bucket_that_has_just_returned(void **state)
{
    (void)state;
    struct scenario *s = site_new(false);
    start(s);
    switch_to_bucket(s);
    struct traffic *traffic = traffic_start(s->rig, 1, 20 * OX_MS, NULL);
    rig_run(s->rig, 2 * OX_SEC);
    traffic_finish(traffic);
    assert_true(scenario_ask(s, "POST", "bookie-clusters/switch", "{\"target\":\"default\"}", ""));
    await_answer(s, "bookie-clusters/status", "\"DONE\"");
    for (uint64_t delay_ns = 0; delay_ns < 4 * OX_SEC; delay_ns += 400 * OX_MS) { // between two probes, and during one
        ox_sim_bucket_faults(s->rig->bucket)->silent = true;
        assert_true(scenario_ask(s, "POST", "bookie-clusters/give-up/cloud", "{}", "\"givenUp\":false"));
        rig_run(s->rig, delay_ns);
        ox_sim_bucket_heal(s->rig->bucket);
        assert_true(scenario_ask(s, "POST", "bookie-clusters/give-up/cloud?acceptLoss=true", "{}", "\"lostCount\":0"));
    }
    struct healing healing = {.bucket = s->rig->bucket};
    ox_timer_init(&healing.timer, ox_sim_loop(s->rig->outside), heal);
    ox_sim_bucket_faults(s->rig->bucket)->silent = true;
    assert_true(scenario_ask(s, "POST", "bookie-clusters/give-up/cloud", "{}", "\"givenUp\":false"));
    rig_run(s->rig, 2 * OX_SEC); // so that the bucket returns in the middle of a probe, and not as one starts
    ox_timer_start(&healing.timer, 4990 * OX_MS); // too late for a probe before the first read
    assert_true(scenario_ask(s, "POST", "bookie-clusters/give-up/cloud?acceptLoss=true", "{}", "answers again"));
    scenario_end(s);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_restore_finds_what_was_written_to_the_bucket),
        cmocka_unit_test(test_a_restore_follows_ledgers_that_were_moved_to_the_bucket),
        cmocka_unit_test(test_give_up_lets_a_topic_load_without_its_last_objects),
        cmocka_unit_test(test_unregister_keeps_the_ledgers_whose_end_a_lost_object_hides),
        cmocka_unit_test(test_verify_reports_lost_objects),
        cmocka_unit_test(test_a_prefix_within_another_storage_is_refused),
        cmocka_unit_test(test_a_restore_lists_a_lost_object),
        cmocka_unit_test(test_a_restore_lists_the_lost_last_object_of_a_stopped_broker),
        cmocka_unit_test(test_entries_that_were_written_again_elsewhere_are_restored_once),
        cmocka_unit_test(test_give_up_leaves_a_bucket_alone_that_is_only_refused),
        cmocka_unit_test(test_give_up_notices_a_bucket_that_has_just_returned),
        cmocka_unit_test(test_give_up_takes_a_refusal_for_no_loss),
        cmocka_unit_test(test_a_restore_recovers_a_bucket_that_the_backup_lacks),
        cmocka_unit_test(test_a_restore_recovers_bookies_that_the_backup_lacks),
        cmocka_unit_test(test_a_restore_follows_ledgers_that_have_been_in_the_bucket),
        cmocka_unit_test(test_a_bucket_that_was_used_after_the_backup_is_not_just_registered),
        cmocka_unit_test(test_health_is_degraded_while_journal_objects_are_missing),
        cmocka_unit_test(test_a_refused_restore_leaves_the_bucket_to_other_metadata),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
