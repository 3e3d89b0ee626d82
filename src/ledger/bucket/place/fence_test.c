// fence_test.c - recovery, frozen writers, lost answers, and a bucket or metadata store that fails under a writer.
#include <string.h>

#include "ledger/bucket/rig.h"

// Gives the next writes of a journal's node a fate.
struct commits {
    struct ox_meta_memory_faults faults;
    enum ox_meta_outcome outcome;
    unsigned left;
    bool reads_fail; // once those writes are used up
};

static void commits_choose(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault)
{
    struct commits *c = CONTAINER_OF(f, struct commits, faults);
    if (!strstr(path, "/journals/"))
        return;
    if (write && c->left > 0) {
        c->left--;
        fault->outcome = c->outcome;
    } else if (c->left == 0 && c->reads_fail) {
        fault->outcome = OX_META_FAIL_BEFORE;
    }
}

static struct ox_ledger *written(struct rig *r, size_t client, int64_t id, size_t entries)
{
    struct ox_ledger *l;
    assert_int_equal(rig_create(r, client, id, false, &l), OX_OK);
    assert_int_equal(rig_append(r, l, entries), OX_OK);
    return l;
}

static enum ox_err await_append(struct rig *r, struct ox_append *a)
{
    enum ox_err err = ox_sim_wait(r->sim, &a->op);
    ox_buf_unref(&a->parts[0]);
    return err;
}

// Starts an append, and freezes its broker after the PUT has left and before the commit.
static void freeze_before_commit(struct rig *r, struct ox_ledger *l, struct ox_append *a)
{
    ox_sim_run_for(r->sim, OX_SEC);
    r->faults->put_ns = 100 * OX_MS;
    uint64_t puts = r->counts->requests[OX_BUCKET_PUT];
    rig_start_append(l, a, l->info.last_entry + 1, ox_sim_done);
    ox_sim_run_for(r->sim, 10 * OX_MS);
    assert_int_equal(r->counts->requests[OX_BUCKET_PUT], puts + 1);
    ox_sim_node_freeze(r->nodes[0], true);
    ox_sim_run_for(r->sim, OX_SEC);
}

static void test_scenario_04_killed_owner_is_recovered_without_a_listing(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *ledgers[20];
    for (int64_t id = 0; id < 20; id++)
        ledgers[id] = written(r, 0, id, 1);
    for (int i = 0; i < 100; i++)
        assert_int_equal(rig_append(r, ledgers[i % 20], 1), OX_OK);
    rig_crash(r, 0);
    *r->counts = (struct ox_sim_bucket_counts){0};
    for (int64_t id = 0; id < 20; id++) {
        assert_int_equal(rig_open(r, 1, id, OX_OPEN_RECOVER, &ledgers[id]), OX_OK);
        assert_int_equal(ledgers[id]->info.last_entry, 5);
    }
    assert_int_equal(r->counts->requests[OX_BUCKET_GET], 31); // 3 summaries, 24 footers, the next object, 3 identities
    for (int64_t id = 0; id < 20; id++)
        assert_int_equal(rig_read_all(r, ledgers[id]), OX_OK);
    assert_int_equal(r->counts->requests[OX_BUCKET_LIST], 1); // the marks, for the note of the seal
}

static void test_scenario_05_frozen_owner_acknowledges_nothing_after_its_journal_is_gone(void **state)
{
    struct rig *r = *state;
    struct ox_append late;
    struct ox_ledger *l = written(r, 0, 1, 3);
    freeze_before_commit(r, l, &late);
    OX_CLEANUP(ox_free_ptr)
    char *key = ox_strdup(rig_key(r, "j/", 1));
    struct ox_buf bytes = ox_buf_ref(*ox_sim_bucket_find(r->bucket, key));
    assert_true(ox_sim_bucket_lose(r->bucket, key));
    ox_meta_memory_expire(r->tree, r->metas[0]->session_id);
    assert_int_equal(rig_verify(r, 1, 1), 3);
    ox_sim_bucket_store(r->bucket, key, bytes); // the upload arrives after the seal
    ox_buf_unref(&bytes);
    rig_lead(r, 1, 2 * OX_SEC);
    assert_int_equal(rig_count_nodes(r, "/pending/"), 0);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 1); // the object that was never committed
    ox_sim_node_freeze(r->nodes[0], false);
    ox_meta_memory_reconnect(r->metas[0]);
    assert_int_equal(await_append(r, &late), OX_E_FENCED);
    assert_int_equal(rig_close(r, l), OX_E_FENCED);
    rig_sweep(r, 1);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    assert_int_equal(rig_verify(r, 2, 1), 3);
    (void)written(r, 0, 2, 1); // in a new journal
}

static void test_scenario_06_fence_of_one_ledger_spares_the_others(void **state)
{
    struct rig *r = *state;
    struct ox_append late;
    struct ox_ledger_open opens[2];
    struct ox_ledger *l = written(r, 0, 1, 3), *other = written(r, 0, 2, 3);
    (void)rig_place(r, 1);
    (void)rig_place(r, 2);
    freeze_before_commit(r, l, &late);
    for (size_t i = 0; i < 2; i++) {
        ox_op_init(&opens[i].op, r->places[1 + i]->loop, ox_sim_done, "recover");
        ox_ledger_open(r->places[1 + i], &opens[i], 1, OX_OPEN_RECOVER, &r->owner);
    }
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(ox_sim_wait(r->sim, &opens[i].op), OX_OK);
        assert_int_equal(opens[i].ledger->info.last_entry, 2);
    }
    ox_sim_node_freeze(r->nodes[0], false);
    assert_int_equal(await_append(r, &late), OX_E_FENCED);
    assert_int_equal(rig_append(r, other, 2), OX_OK);
    ox_sim_run_for(r->sim, r->params.config.window_ns + OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    assert_int_equal(rig_verify(r, 1, 1), 3);
    assert_int_equal(rig_verify(r, 1, 2), 5);
}

// The first recoverer dies after its fence. The writer then commits the void entry, and repacks it away.
static void test_entries_after_the_cut_are_void(void **state)
{
    struct rig *r = *state;
    struct ox_append late;
    struct ox_ledger *l = written(r, 0, 1, 3), *view;
    freeze_before_commit(r, l, &late);
    ox_sim_arm(r->nodes[1], "bucket.recover.after_fence", 1, OX_SIM_CRASH_PROCESS);
    assert_int_equal(rig_open(r, 1, 1, OX_OPEN_RECOVER, &view), OX_E_SHUTDOWN);
    ox_sim_node_freeze(r->nodes[0], false);
    assert_int_equal(await_append(r, &late), OX_E_FENCED);
    assert_int_equal(rig_open(r, 2, 1, OX_OPEN_PEEK, &view), OX_OK);
    assert_int_equal(view->info.state, OX_LEDGER_IN_RECOVERY);
    assert_int_equal(view->info.last_entry, 2);
    ox_sim_run_for(r->sim, r->params.config.window_ns + OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    assert_int_equal(rig_verify(r, 2, 1), 3);
}

static void test_crash_keeps_what_was_stored(void **state)
{
    static const char *const points[] = {"bucket.journal.after_put", "bucket.journal.after_commit"};
    struct rig *r = *state;
    for (int64_t i = 0; i < 2; i++) {
        struct ox_ledger *l = written(r, 0, i, 3);
        ox_sim_arm(r->nodes[0], points[i], 1, OX_SIM_CRASH_PROCESS);
        (void)rig_append(r, l, 1);
        assert_false(ox_sim_armed(r->nodes[0]));
        rig_crash(r, 0);
        assert_int_equal(rig_verify(r, 1, i), 4);
    }
}

static void test_scenario_07_lost_answers_cause_no_fence(void **state)
{
    struct rig *r = *state;
    struct commits commits = {{.choose = commits_choose}, .left = 0};
    r->meta_faults = &commits.faults;
    struct ox_ledger *l = written(r, 0, 1, 1);
    r->faults->lost = r->faults->late = 250000;
    for (unsigned i = 0; i < 36; i++) {
        commits.outcome = OX_META_FAIL_BEFORE + i % 3;
        commits.left = 1 + i / 3;
        assert_int_equal(rig_append(r, l, 2), OX_OK);
    }
    assert_int_equal(rig_close(r, l), OX_OK);
    assert_int_equal(rig_verify(r, 1, 1), 73);
    rig_disconnect(r, 0);
    rig_disconnect(r, 1);
}

enum mishap {
    MISHAP_LOST,    // the write takes effect, and its answer is lost
    MISHAP_DROPPED, // it has no effect, and its sender cannot know that
    MISHAP_SLOW,    // later uploads overtake it
    MISHAP_LATE,    // an upload fails, and takes effect after its journal has been repacked and deleted
    MISHAPS,
};

// Gives one write, of an object or of a node, a mishap.
struct turn {
    struct ox_meta_memory_faults faults;
    enum mishap mishap;
    int left; // writes before that one; negative once it has happened
};

static void turn_choose_node(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault)
{
    struct turn *t = CONTAINER_OF(f, struct turn, faults);
    (void)path;
    if (write && t->mishap <= MISHAP_DROPPED && t->left-- == 0)
        fault->outcome = t->mishap == MISHAP_LOST ? OX_META_FAIL_AFTER : OX_META_FAIL_UNKNOWN;
}

static void turn_choose_object(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    struct turn *t = ctx;
    if (call->request.verb != OX_BUCKET_PUT || t->left-- != 0)
        return;
    if (t->mishap == MISHAP_SLOW) {
        fate->effect_ns = fate->answer_ns = 2 * OX_SEC;
        return;
    }
    fate->err = OX_E_BUCKET_UNAVAILABLE;
    fate->effect = t->mishap != MISHAP_DROPPED;
    if (t->mishap == MISHAP_LATE)
        fate->effect_ns = 3600 * OX_SEC;
}

// Two ledgers are written, with several objects in flight, and repacked. False if they took fewer writes than `number`.
static bool write_with_a_mishap(enum mishap mishap, int number)
{
    struct rig rig, *r = &rig;
    struct turn turn = {{.choose = turn_choose_node}, mishap, -1};
    rig_init(r, 1);
    r->meta_faults = &turn.faults;
    r->params.config.object_bytes = 300;
    struct ox_ledger *closed = rig_write(r, 0, 1, 0), *open = rig_write(r, 0, 2, 0);
    r->meta_faults = NULL;
    r->faults->choose = turn_choose_object;
    r->faults->ctx = &turn;
    turn.left = number;
    assert_int_equal(rig_append(r, closed, 12), OX_OK);
    assert_int_equal(rig_append(r, open, 12), OX_OK);
    assert_true(ox_sim_bucket_count(r->bucket, "j/") >= 4);
    assert_int_equal(rig_close(r, closed), OX_OK);
    ox_sim_run_for(r->sim, r->params.config.window_ns + 60 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    assert_int_equal(rig_append(r, open, 1), OX_OK);
    bool happened = turn.left < 0;
    turn.left = -1;
    rig_sweep(r, 1);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    assert_int_equal(rig_append(r, open, 1), OX_OK);
    assert_int_equal(rig_verify(r, 2, 1), 12);
    assert_int_equal(rig_verify(r, 2, 2), 14);
    rig_fini(r);
    return happened;
}

static void test_scenario_07_each_write_in_turn_is_lost_slow_or_late(void **state)
{
    (void)state;
    for (enum mishap mishap = MISHAP_LOST; mishap < MISHAPS; mishap++) {
        int number = 0;
        while (write_with_a_mishap(mishap, number))
            number++;
        assert_true(number >= (mishap <= MISHAP_DROPPED ? 14 : 8));
    }
}

// A reader may have seen the entry, so the writer must not close the ledger before it.
static void test_commit_in_doubt_leaves_the_end_to_a_recovery(void **state)
{
    struct rig *r = *state;
    struct commits commits = {{.choose = commits_choose}, .left = 0};
    r->meta_faults = &commits.faults;
    struct ox_ledger *l = written(r, 0, 1, 3);
    r->meta_faults = NULL;
    commits.outcome = OX_META_FAIL_AFTER;
    commits.left = 1;
    commits.reads_fail = true;
    assert_int_equal(rig_append(r, l, 1), OX_E_PLACE_FAILED);
    assert_int_equal(rig_close(r, l), OX_E_UNKNOWN_OUTCOME);
    assert_int_equal(rig_verify(r, 1, 1), 4);
    rig_disconnect(r, 0);
}

static void test_scenario_09_outage_fails_appends_and_creates_until_it_ends(void **state)
{
    struct rig *r = *state;
    struct ox_capacity capacity;
    struct ox_ledger *l = written(r, 0, 1, 3), *next;
    r->faults->silent = true;
    uint64_t began_ns = ox_sim_now(r->sim);
    assert_int_equal(rig_append(r, l, 2), OX_E_BUCKET_UNAVAILABLE);
    assert_in_range(ox_sim_now(r->sim) - began_ns, 30 * OX_SEC, 31 * OX_SEC);
    assert_int_equal(rig_close(r, l), OX_OK);
    for (int minute = 0; minute < 5; minute++) {
        ox_place_capacity(r->places[0], &capacity);
        assert_true(!capacity.writable && capacity.unreachable && *capacity.why);
        assert_int_equal(rig_create(r, 0, 2, false, &next), OX_E_BUCKET_UNAVAILABLE);
        ox_sim_run_for(r->sim, 60 * OX_SEC);
    }
    assert_int_equal(rig_count_nodes(r, "/journals/"), 1);
    r->faults->silent = false;
    ox_sim_run_for(r->sim, 10 * OX_SEC);
    (void)written(r, 0, 2, 1);
    assert_int_equal(rig_verify(r, 1, 1), 3);
}

static void test_refused_writes_name_their_cause(void **state)
{
    struct rig *r = *state;
    struct ox_capacity capacity;
    struct ox_ledger *l = written(r, 0, 1, 3), *next;
    r->faults->refusal = OX_E_BUCKET_DENIED;
    assert_int_equal(rig_append(r, l, 1), OX_E_BUCKET_DENIED);
    assert_int_equal(rig_create(r, 0, 2, false, &next), OX_E_BUCKET_DENIED);
    ox_place_capacity(r->places[0], &capacity);
    assert_false(capacity.writable || capacity.unreachable);
    assert_non_null(strstr(capacity.why, "permission"));
}

static void test_abandon_ends_waiting_appends_at_once(void **state)
{
    struct rig *r = *state;
    struct ox_append waiting;
    struct ox_ledger *l = written(r, 0, 1, 3);
    r->faults->silent = true;
    rig_start_append(l, &waiting, 3, ox_sim_done);
    ox_sim_run_for(r->sim, 8 * OX_SEC);
    uint64_t began_ns = ox_sim_now(r->sim);
    ox_place_abandon(r->places[0]);
    ox_place_abandon(r->places[0]);
    assert_int_equal(await_append(r, &waiting), OX_E_SHUTDOWN);
    assert_int_equal(rig_close(r, l), OX_OK);
    rig_disconnect(r, 0);
    assert_true(ox_sim_now(r->sim) - began_ns < 100 * OX_MS);
}

static void test_journal_ends_before_its_sequence_numbers_run_out(void **state)
{
    struct rig *r = *state;
    r->params.config.journal_objects = 2;
    struct ox_ledger *l = rig_write(r, 0, 1, 2);
    assert_int_equal(rig_append(r, l, 1), OX_E_PLACE_FAILED);
    assert_int_equal(rig_close(r, l), OX_OK);
    (void)written(r, 0, 2, 1); // in a new journal
    assert_int_equal(rig_verify(r, 1, 1), 20);
}

static void test_delete_fences_a_writer_elsewhere(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = written(r, 0, 1, 3);
    assert_int_equal(rig_delete(r, 1, 1), OX_OK);
    (void)written(r, 1, 1, 2); // the id is used again
    assert_int_equal(rig_append(r, l, 1), OX_E_FENCED);
    assert_int_equal(rig_close(r, l), OX_E_FENCED);
    ox_sim_run_for(r->sim, r->params.config.window_ns + OX_SEC);
    assert_int_equal(rig_verify(r, 2, 1), 2);
}

static void test_metadata_from_a_backup_takes_no_commit(void **state)
{
    struct rig *r = *state;
    struct ox_meta_memory_tree *backup = ox_meta_memory_tree_new();
    struct ox_ledger *l = written(r, 0, 1, 3);
    ox_meta_memory_tree_copy(backup, r->tree);
    assert_int_equal(rig_append(r, l, 1), OX_OK);
    ox_meta_memory_tree_copy(r->tree, backup);
    assert_int_equal(rig_append(r, l, 1), OX_E_PLACE_FAILED);
    ox_meta_memory_tree_free(backup);
}

static void test_recovery_finds_entries_whose_commits_the_metadata_has_lost(void **state)
{
    struct rig *r = *state;
    struct ox_meta_memory_tree *backup = ox_meta_memory_tree_new();
    struct ox_ledger *l = written(r, 0, 1, 3);
    uint64_t session = r->metas[0]->session_id;
    ox_meta_memory_tree_copy(backup, r->tree);
    for (int i = 0; i < 20; i++)
        assert_int_equal(rig_append(r, l, 1), OX_OK);
    rig_crash(r, 0);
    ox_meta_memory_tree_copy(r->tree, backup);
    ox_meta_memory_tree_free(backup);
    ox_meta_memory_expire(r->tree, session);
    assert_int_equal(rig_verify(r, 1, 1), 23);
}

// The upload takes effect, but its answers are lost until the writer gives up.
static void test_writer_does_not_close_before_entries_that_a_seal_has_committed(void **state)
{
    struct rig *r = *state;
    struct ox_append late;
    struct ox_ledger *l = written(r, 0, 1, 3), *view;
    (void)written(r, 0, 2, 1);
    struct turn turn = {.mishap = MISHAP_LOST};
    ox_sim_run_for(r->sim, OX_SEC);
    r->faults->choose = turn_choose_object;
    r->faults->ctx = &turn;
    freeze_before_commit(r, l, &late);
    r->faults->choose = NULL;
    ox_meta_memory_expire(r->tree, r->metas[0]->session_id);
    assert_int_equal(rig_verify(r, 1, 2), 1);
    assert_int_equal(rig_open(r, 1, 1, OX_OPEN_PEEK, &view), OX_OK);
    assert_int_equal(view->info.last_entry, 3);
    r->faults->silent = true;
    ox_sim_node_freeze(r->nodes[0], false);
    ox_meta_memory_reconnect(r->metas[0]);
    assert_int_equal(await_append(r, &late), OX_E_BUCKET_UNAVAILABLE);
    r->faults->silent = false;
    assert_int_equal(rig_close(r, l), OX_E_FENCED);
    assert_int_equal(rig_verify(r, 2, 1), 4);
}

// Connects a client to `tree`, and reads the mark as a starting broker does.
static void start_on(struct rig *r, size_t client, struct ox_meta_memory_tree *tree)
{
    struct ox_meta_memory_tree *original = r->tree;
    r->tree = tree;
    rig_mark(r, client, 0);
    r->tree = original;
}

// Returns how many of two starting brokers get an append acknowledged.
static int start_together(uint64_t gap_ms, bool on_copy)
{
    struct rig rig, *r = &rig;
    struct ox_meta_memory_tree *copy = ox_meta_memory_tree_new();
    struct ox_append appends[2];
    rig_init(r, gap_ms + 1);
    rig_mark(r, 2, 1);
    ox_meta_memory_tree_copy(copy, r->tree);
    start_on(r, 0, r->tree);
    start_on(r, 1, on_copy ? copy : r->tree);
    struct ox_ledger *first = rig_write(r, 0, 1, 0), *second = rig_write(r, 1, 2, 0);
    rig_start_append(first, &appends[0], 0, ox_sim_done);
    ox_sim_run_for(r->sim, gap_ms * OX_MS);
    rig_start_append(second, &appends[1], 0, ox_sim_done);
    int acknowledged = 0;
    for (size_t i = 0; i < 2; i++)
        acknowledged += await_append(r, &appends[i]) == OX_OK;
    rig_disconnect(r, 1);
    ox_meta_memory_tree_free(copy);
    rig_fini(r);
    return acknowledged;
}

static void test_brokers_that_start_together_both_write_only_on_the_same_metadata(void **state)
{
    (void)state;
    for (uint64_t gap_ms = 0; gap_ms < 200; gap_ms = 2 * gap_ms + 1) {
        assert_in_range(start_together(gap_ms, true), 0, 1);
        assert_int_equal(start_together(gap_ms, false), 2);
    }
    assert_int_equal(start_together(1000, true), 1);
}

static void test_idle_writer_stops_after_a_start_on_other_metadata(void **state)
{
    struct rig *r = *state;
    struct ox_meta_memory_tree *copy = ox_meta_memory_tree_new();
    struct ox_ledger *l = written(r, 0, 1, 1);
    rig_mark(r, 0, 1);
    ox_sim_run_for(r->sim, 20 * OX_SEC);
    ox_meta_memory_tree_copy(copy, r->tree);
    start_on(r, 1, copy);
    (void)written(r, 1, 2, 1);
    assert_int_equal(rig_append(r, l, 1), OX_E_PLACE_CHANGED);
    assert_non_null(r->metas[0]->stale);
    rig_disconnect(r, 1);
    ox_meta_memory_tree_free(copy);
}

static void test_scenario_11_lost_object_is_not_the_end_of_a_ledger(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = written(r, 0, 1, 3);
    assert_int_equal(rig_append(r, l, 2), OX_OK);
    rig_crash(r, 0);
    char *key = ox_strdup(ox_sim_bucket_key(r->bucket, "j/", 1));
    struct ox_buf bytes = ox_buf_ref(*ox_sim_bucket_find(r->bucket, key));
    ox_sim_bucket_damage(r->bucket, key, bytes.len - 20);
    assert_int_equal(rig_open(r, 1, 1, OX_OPEN_RECOVER, &l), OX_E_LEDGER_END_DAMAGED);
    ox_sim_bucket_lose(r->bucket, key);
    assert_int_equal(rig_open(r, 2, 1, OX_OPEN_RECOVER, &l), OX_E_LEDGER_END_DAMAGED);
    assert_int_equal(rig_open(r, 2, 1, OX_OPEN_PEEK, &l), OX_E_LEDGER_END_DAMAGED);
    rig_lead(r, 1, 30 * OX_SEC);
    assert_int_equal(rig_count_nodes(r, "/pending/"), 1);
    ox_sim_bucket_store(r->bucket, key, bytes);
    assert_int_equal(rig_verify(r, 2, 1), 5);
    ox_buf_unref(&bytes);
    ox_free(key);
}

static void test_scenario_11_a_refusal_or_an_empty_bucket_is_not_the_end_of_a_ledger(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = written(r, 0, 1, 3);
    (void)rig_place(r, 1);
    rig_crash(r, 0);
    r->faults->refusal = OX_E_BUCKET_DENIED;
    assert_int_equal(rig_open(r, 1, 1, OX_OPEN_RECOVER, &l), OX_E_BUCKET_DENIED);
    r->faults->refusal = OX_OK;
    assert_int_equal(rig_verify(r, 1, 1), 3);
    (void)written(r, 0, 2, 3);
    rig_crash(r, 0);
    ox_sim_bucket_empty(r->bucket);
    assert_int_equal(rig_open(r, 1, 2, OX_OPEN_RECOVER, &l), OX_E_PLACE_CHANGED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_scenario_04_killed_owner_is_recovered_without_a_listing),
        RIG_TEST(test_scenario_05_frozen_owner_acknowledges_nothing_after_its_journal_is_gone),
        RIG_TEST(test_scenario_06_fence_of_one_ledger_spares_the_others),
        RIG_TEST(test_entries_after_the_cut_are_void),
        RIG_TEST(test_crash_keeps_what_was_stored),
        RIG_TEST(test_recovery_finds_entries_whose_commits_the_metadata_has_lost),
        RIG_TEST(test_writer_does_not_close_before_entries_that_a_seal_has_committed),
        cmocka_unit_test(test_brokers_that_start_together_both_write_only_on_the_same_metadata),
        RIG_TEST(test_idle_writer_stops_after_a_start_on_other_metadata),
        RIG_TEST(test_scenario_07_lost_answers_cause_no_fence),
        cmocka_unit_test(test_scenario_07_each_write_in_turn_is_lost_slow_or_late),
        RIG_TEST(test_commit_in_doubt_leaves_the_end_to_a_recovery),
        RIG_TEST(test_scenario_09_outage_fails_appends_and_creates_until_it_ends),
        RIG_TEST(test_refused_writes_name_their_cause),
        RIG_TEST(test_abandon_ends_waiting_appends_at_once),
        RIG_TEST(test_journal_ends_before_its_sequence_numbers_run_out),
        RIG_TEST(test_delete_fences_a_writer_elsewhere),
        RIG_TEST(test_metadata_from_a_backup_takes_no_commit),
        RIG_TEST(test_scenario_11_lost_object_is_not_the_end_of_a_ledger),
        RIG_TEST(test_scenario_11_a_refusal_or_an_empty_bucket_is_not_the_end_of_a_ledger),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
