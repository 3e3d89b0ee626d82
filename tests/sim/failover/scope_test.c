// scope_test.c - what an automatic recovery examines, and what that costs as a cluster ages.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "../cluster/records.h"
#include "audit.h"
#include "ledger/bucket/core/touch.h"
#include "ledger/bucket/format/key.h"
#include "server.h"

#define AGE_NS (25 * OX_SEC)
#define OLD_BEAT "h/0000000000000001-0000000000000001"

struct world {
    struct rig *rig;
    struct server *server;
    struct records *records;
    unsigned merges;
    bool is_quick, has_widened, has_halted;
    uint64_t requests; // to the bucket, from the promotion until the recovery has written its plan
};

static void world_read_log(void *ctx, const struct rig_broker *b, const char *line)
{
    struct world *w = ctx;
    w->merges += strstr(line, "bucket.merge.done") != NULL;
    w->is_quick |= strstr(line, "scope=quick") != NULL;
    w->has_widened |= strstr(line, "oxbowd.recovery.widened") != NULL;
    w->has_halted |= strstr(line, "oxbowd.halted") != NULL;
    if (!audit_is_due(line))
        return;
    for (size_t verb = 0; verb < OX_BUCKET_VERBS; verb++)
        w->requests += ox_sim_bucket_counts(b->rig->bucket)->requests[verb];
    audit_recovery(b->rig);
}

static void world_tick(void *ctx)
{
    server_tick(((struct world *)ctx)->server);
}

static void world_start(struct world *w, uint64_t pause_ns)
{
    *w = (struct world){.rig = rig_new(1, 1)};
    struct rig *r = w->rig;
    r->tick = world_tick;
    r->logged = world_read_log;
    r->tick_ctx = w;
    w->server = server_new(r, false);
    rig_add_bucket(r);
    rig_set(r, "bookkeeperMetadataServiceUri", "");
    rig_set(r, "storageUrl", RIG_BUCKET_URI);
    rig_set(r, "bucketRepackIntervalSeconds", "1");
    rig_set(r, "managedLedgerMaxEntriesPerLedger", "4");
    rig_set(r, "managedLedgerTrimDelaySeconds", "0");
    rig_set(r, "brokerServiceCompactionMonitorIntervalInSeconds", "4");
    rig_start_all(r);
    w->records = records_start(r, pause_ns);
    records_keep_all(w->records);
    records_check(w->records);
}

// The standby stops just before a merge is recorded, so only that merge's own note names its ledger.
static void world_lose_merges(struct world *w)
{
    ox_sim_arm(w->rig->brokers->node, "bucket.merge.after_upload", 1, OX_SIM_CRASH_NONE);
    RIG_UNTIL(w->rig, !ox_sim_armed(w->rig->brokers->node))
    {
    }
    server_replicate(w->server);
    w->merges = 0;
    rig_run(w->rig, 4 * OX_SEC);
    RIG_UNTIL(w->rig, w->merges >= 2)
    {
    }
}

static void world_fail_over(struct world *w)
{
    struct rig *r = w->rig;
    *ox_sim_bucket_counts(r->bucket) = (struct ox_sim_bucket_counts){0};
    server_promote(w->server, 100 * OX_MS);
    RIG_UNTIL(r, w->has_halted || (w->requests > 0 && rig_serving(r->brokers)))
    {
        if (!r->brokers->process)
            rig_start(r->brokers);
    }
    assert_string_equal(r->violation, "");
}

static void world_finish(struct world *w)
{
    assert_false(w->has_halted);
    records_check(w->records);
    assert_string_equal(w->rig->violation, "");
    records_free(w->records);
    assert_true(rig_stop_all(w->rig));
    server_free(w->server);
    rig_free(w->rig);
}

// The last beat of a broker of release 0.4.0.
static void world_add_old_beat(struct world *w)
{
    struct ox_buf beat =
        bp_beat_encode(&(struct bp_beat){.ended = true, .broker = (char[]){"old"}, .address = (char[]){""}});
    ox_sim_bucket_store(w->rig->bucket, OLD_BEAT, beat);
    ox_buf_unref(&beat);
}

static uint64_t count_requests(uint64_t age_ns, bool has_old_broker)
{
    struct world w;
    world_start(&w, 600 * OX_MS);
    rig_run(w.rig, age_ns);
    world_lose_merges(&w);
    if (has_old_broker)
        world_add_old_beat(&w);
    size_t chunks = ox_sim_bucket_count(w.rig->bucket, "c/");
    world_fail_over(&w);
    print_message("%zu chunks: a %s recovery makes %u requests\n", chunks, w.is_quick ? "quick" : "full",
                  (unsigned)w.requests);
    assert_true(w.is_quick != has_old_broker && !w.has_widened);
    world_finish(&w);
    return w.requests;
}

static void test_ten_times_the_history_costs_no_more_requests(void **state)
{
    (void)state;
    uint64_t young = count_requests(AGE_NS, false), old = count_requests(10 * AGE_NS, false);
    assert_true(2 * old <= 3 * young);
    assert_true(2 * count_requests(10 * AGE_NS, true) > 3 * young);
}

static void test_an_old_broker_counts_after_its_beats_are_deleted(void **state)
{
    (void)state;
    for (int is_lost = 0; is_lost < 2; is_lost++) {
        struct world w;
        world_start(&w, 2 * OX_SEC);
        server_replicate(w.server);
        world_add_old_beat(&w);
        RIG_UNTIL(w.rig, !ox_sim_bucket_find(w.rig->bucket, OLD_BEAT))
        {
        }
        if (!is_lost)
            world_lose_merges(&w);
        world_fail_over(&w);
        assert_int_equal(w.is_quick, !is_lost);
        world_finish(&w);
    }
}

// Repeats the newest note, so that the older ones are pruned.
static void world_add_notes(struct world *w)
{
    struct ox_sim_bucket *bucket = w->rig->bucket;
    const char *last = ox_sim_bucket_key(bucket, BP_TOUCHED_PREFIX, ox_sim_bucket_count(bucket, BP_TOUCHED_PREFIX) - 1);
    struct ox_buf contents = ox_buf_ref(*ox_sim_bucket_find(bucket, last));
    struct bp_key note = bp_key_parse(last);
    char key[BP_KEY_BYTES];
    for (note.object = 0; note.object < BP_TOUCH_NOTES_KEPT; note.object++) {
        bp_key_format(key, note);
        ox_sim_bucket_store(bucket, key, contents);
    }
    ox_buf_unref(&contents);
}

static void test_metadata_that_is_older_than_the_notes_is_examined_whole(void **state)
{
    (void)state;
    for (int is_lost = 0; is_lost < 2; is_lost++) {
        struct world w;
        world_start(&w, 5 * OX_SEC);
        world_lose_merges(&w);
        world_add_notes(&w);
        RIG_UNTIL(w.rig, !ox_sim_bucket_key(w.rig->bucket, BP_TOUCHED_PREFIX, BP_TOUCH_NOTES_KEPT + 3))
        {
        }
        if (!is_lost)
            world_lose_merges(&w);
        world_fail_over(&w);
        assert_int_equal(w.is_quick, !is_lost);
        world_finish(&w);
    }
}

// Without the notes, the newest ledgers follow others of which the quick plan knows nothing.
static void test_only_a_full_examination_reports_a_loss(void **state)
{
    (void)state;
    struct world w;
    world_start(&w, 300 * OX_MS);
    world_lose_merges(&w);
    rig_run(w.rig, 10 * OX_SEC);
    for (const char *key; (key = ox_sim_bucket_key(w.rig->bucket, BP_TOUCHED_PREFIX, 0));)
        assert_true(ox_sim_bucket_lose(w.rig->bucket, key));
    world_fail_over(&w);
    assert_true(w.is_quick && w.has_widened);
    world_finish(&w);
}

static void count_short_ledgers(void *ctx, const char *line)
{
    *(unsigned *)ctx += strstr(line, "/left-partition-0: ") && strstr(line, "may have lost its last entries");
}

// The ledgers that have rolled over since the standby stopped are whole, although their journal may have lost rows.
// A gap after one of them would abort a committed transaction. Only the last two can lack a successor with entries.
static void test_lost_rows_leave_no_gap_after_a_whole_ledger(void **state)
{
    (void)state;
    struct world w;
    unsigned listed = 0;
    struct restore_request restore = {.accept_loss = true, .say = count_short_ledgers, .ctx = &listed};
    world_start(&w, 100 * OX_MS);
    struct rig *r = w.rig;
    rig_advise_rows(r->tree, 100);
    rig_run(r, 2 * OX_SEC);
    server_replicate(w.server);
    rig_run(r, 6 * OX_SEC);
    assert_true(rig_needs_rows(r->tree));
    rig_kill(r->brokers);
    server_promote(w.server, 0);
    rig_run(r, RIG_TICK_NS);
    records_allow_loss(w.records, 1, ox_sim_now(r->sim) - OX_SEC);
    records_allow_jump(w.records);
    r->logged = NULL;
    rig_start(r->brokers);
    r->brokers->process->oxbowd.restore = &restore;
    rig_start_all(r);
    assert_in_range(listed, 1, 2);
    world_finish(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_lost_rows_leave_no_gap_after_a_whole_ledger),
        cmocka_unit_test(test_ten_times_the_history_costs_no_more_requests),
        cmocka_unit_test(test_an_old_broker_counts_after_its_beats_are_deleted),
        cmocka_unit_test(test_metadata_that_is_older_than_the_notes_is_examined_whole),
        cmocka_unit_test(test_only_a_full_examination_reports_a_loss),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
