// ending_test.c - the rebuild and give-up on journals that have used rows.
#include <stdio.h>
#include <string.h>

#include "ledger/bucket/format/key.h"
#include "ledger/bucket/rebuild.h"
#include "ledger/bucket/rig.h"

#define OLD OX_REBUILD_OLD_METADATA
#define CURRENT OX_REBUILD_CURRENT

static void fail_uploads(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    (void)ctx;
    if (call->request.verb == OX_BUCKET_PUT && call->key[0] == 'j')
        *fate = (struct ox_sim_bucket_fate){.err = OX_E_BUCKET_UNAVAILABLE};
}

static void append_object(struct rig *r, struct ox_ledger *l)
{
    assert_int_equal(rig_append(r, l, 10), OX_OK);
    ox_sim_run_for(r->sim, 2 * OX_SEC);
}

// No journal object is stored from now until the crash.
static void append_row(struct rig *r, struct ox_ledger *l)
{
    r->faults->choose = fail_uploads;
    assert_int_equal(rig_append(r, l, 1), OX_OK);
}

// Ledger 1 has ten entries in object 1, and a phase is open.
static struct ox_ledger *begin(struct rig *r)
{
    rig_use_rows(r);
    struct ox_ledger *l = rig_write(r, 0, 1, 0);
    append_object(r, l);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 1);
    return l;
}

static void crash(struct rig *r)
{
    for (size_t i = 0; i < RIG_CLIENTS; i++)
        rig_crash(r, i);
    r->faults->choose = NULL;
}

static struct ox_meta_memory_tree *back_up(const struct rig *r)
{
    struct ox_meta_memory_tree *backup = ox_meta_memory_tree_new();
    ox_meta_memory_tree_copy(backup, r->tree);
    return backup;
}

static void go_back(struct rig *r, struct ox_meta_memory_tree *give_backup)
{
    crash(r);
    ox_meta_memory_tree_copy(r->tree, give_backup);
    ox_meta_memory_tree_free(give_backup);
}

// `findings` has "rows;" or "object;" for each hidden loss, "lost;" for each other, and "ID:ENTRIES;" for each short ledger.
static void rebuild_once(struct rig *r, enum ox_rebuild_age age, bool accept_loss, const char *findings)
{
    struct ox_rebuild op = {.age = age, .takes_over = accept_loss || !*findings};
    struct ox_str text = {0};
    assert_int_equal(rig_rebuild(r, 0, &op), OX_OK);
    for (size_t i = 0; i < op.losses.count; i++) {
        enum loss_kind kind = op.losses.items[i].kind;
        ox_str_adds(&text, kind == LOSS_JOURNAL_OBJECT ? "object;" : kind == LOSS_JOURNAL_ROWS ? "rows;" : "lost;");
    }
    assert_int_equal(op.gone.count, 0);
    for (int id = 1; id <= 2; id++) {
        struct ox_ledger *l;
        if (!ox_ranges_has(&op.short_ends, id))
            continue;
        assert_int_equal(rig_open(r, 0, id, OX_OPEN_READ_ONLY, &l), OX_OK);
        ox_str_addf(&text, "%d:%d;", id, (int)l->info.last_entry + 1);
        ox_ledger_release(l);
    }
    assert_string_equal(ox_str_get(&text), findings);
    assert_int_equal(op.loses_rows, strstr(findings, "rows;") != NULL);
    ox_str_fini(&text);
    ox_rebuild_fini(&op);
}

static void rebuild(struct rig *r, enum ox_rebuild_age age, bool accept_loss, const char *findings)
{
    for (int run = 0; run < 2; run++) {
        rig_disconnect(r, 0);
        rebuild_once(r, age, accept_loss, findings);
    }
}

static void retire(struct rig *r)
{
    rig_lead(r, 1, 15 * OX_SEC);
    assert_int_equal(rig_count_nodes(r, "pending/"), 0);
    assert_int_equal(ox_meta_memory_tree_count_rows(r->tree), 0);
}

static void expect_entries(struct rig *r, int64_t entries)
{
    assert_int_equal(rig_verify(r, 1, 1), entries);
    retire(r);
    assert_int_equal(rig_verify(r, 2, 1), entries);
}

static enum ox_err read_entry(struct rig *r, int64_t entry)
{
    struct ox_ledger *l;
    assert_int_equal(rig_open(r, 2, 1, OX_OPEN_RECOVER, &l), OX_OK);
    struct ox_read read = {.first = entry, .last = entry, .bytes_max = 1};
    ox_op_init(&read.op, l->place->loop, ox_sim_done, "read");
    ox_ledger_read(l, &read);
    enum ox_err err = ox_sim_wait(r->sim, &read.op);
    rig_check_read(1, &read);
    ox_ledger_release(l);
    return err;
}

static void test_metadata_that_looks_current_proves_no_end(void **state)
{
    struct rig *r = *state;
    append_row(r, begin(r));
    crash(r);
    rebuild(r, CURRENT, false, "rows;1:10;");
    rebuild_once(r, CURRENT, true, "rows;1:11;");
    expect_entries(r, 11);
}

static void test_the_rows_of_a_backup_are_used_but_prove_no_end(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = begin(r), *empty = rig_write(r, 0, 2, 0);
    append_row(r, l);
    struct ox_meta_memory_tree *backups[] = {back_up(r), back_up(r), back_up(r)};
    append_row(r, l);
    append_row(r, empty);
    go_back(r, backups[0]);
    rebuild(r, OLD, false, "rows;1:10;2:0;");
    rebuild_once(r, OLD, true, "rows;1:11;2:0;");
    rebuild(r, OLD, false, "rows;1:11;2:0;"); // the restore was interrupted
    go_back(r, backups[1]);
    rebuild(r, OLD, true, "rows;1:11;2:0;");
    rebuild(r, CURRENT, true, "1:11;2:0;"); // it has finished
    expect_entries(r, 11);
    go_back(r, backups[2]);
    rebuild(r, OLD, true, "1:11;2:0;");
    expect_entries(r, 11);
}

static void test_a_refused_rebuild_leaves_the_rows_to_the_current_metadata(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = begin(r);
    append_row(r, l);
    struct ox_meta_memory_tree *backup = back_up(r);
    append_row(r, l);
    struct ox_meta_memory_tree *current = back_up(r);
    go_back(r, backup);
    rebuild(r, OLD, false, "rows;1:10;");
    go_back(r, current);
    rebuild(r, CURRENT, false, "rows;1:10;");
    expect_entries(r, 12);
}

static void test_a_footer_shows_lost_commits_also_after_a_refused_rebuild(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = begin(r);
    struct ox_meta_memory_tree *backup = back_up(r);
    append_object(r, l);
    append_object(r, l);
    go_back(r, backup);
    rebuild(r, OLD, false, "rows;1:30;");
    assert_int_not_equal(rig_open(r, 1, 1, OX_OPEN_RECOVER, &l), OX_OK);
    assert_non_null(r->metas[1]->stale);
}

static void test_a_lost_commit_of_one_journal_puts_the_rows_of_all_in_doubt(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = begin(r), *other = rig_write(r, 1, 2, 0);
    append_object(r, other);
    struct ox_meta_memory_tree *backup = back_up(r);
    append_object(r, other);
    append_object(r, other);
    rig_disconnect(r, 1);
    append_row(r, l);
    go_back(r, backup);
    rebuild(r, OLD, false, "rows;1:10;");
}

static void test_a_ledger_that_only_chunks_show_is_short_too(void **state)
{
    struct rig *r = *state;
    rig_use_rows(r);
    (void)rig_place(r, 0);
    struct ox_meta_memory_tree *backup = back_up(r);
    (void)begin(r);
    ox_sim_run_for(r->sim, 700 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    go_back(r, backup);
    rebuild(r, OLD, false, "rows;1:10;");
    rebuild(r, OLD, true, "rows;1:10;");
    expect_entries(r, 10);
}

static void test_a_whole_note_outdates_the_backups_rows_and_commits_its_objects(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = begin(r);
    assert_int_equal(rig_append(r, l, 1), OX_OK);
    struct ox_meta_memory_tree *backup = back_up(r);
    ox_sim_run_for(r->sim, OX_SEC);
    append_object(r, l);
    r->fast.enabled = false;
    ox_sim_run_for(r->sim, 2 * OX_SEC);
    go_back(r, backup);
    const char *key = rig_key(r, "j/", 2);
    struct ox_buf object = ox_buf_ref(*ox_sim_bucket_find(r->bucket, key));
    assert_true(ox_sim_bucket_lose(r->bucket, key));
    rebuild(r, OLD, false, "object;lost;");
    ox_sim_bucket_store(r->bucket, key, object);
    ox_buf_unref(&object);
    rebuild(r, OLD, false, "");
    expect_entries(r, 21);
}

static void test_a_whole_note_says_nothing_of_the_next_phase(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = begin(r);
    r->fast.enabled = false;
    ox_sim_run_for(r->sim, 2 * OX_SEC);
    struct ox_meta_memory_tree *backup = back_up(r);
    r->fast.enabled = true;
    ox_sim_run_for(r->sim, 3 * OX_SEC);
    append_row(r, l);
    go_back(r, backup);
    rebuild(r, OLD, false, "rows;1:10;");
}

static void test_a_rescue_object_completes_its_journal(void **state)
{
    (void)state;
    enum { UNNOTED, NOTED, REPACKED, STAGES };
    for (int stage = 0; stage < STAGES; stage++) {
        struct rig rig, *r = &rig;
        rig_init(r, 1);
        struct ox_ledger *l = begin(r);
        struct ox_meta_memory_tree *backup = back_up(r);
        append_row(r, l);
        crash(r);
        assert_int_equal(rig_verify(r, 1, 1), 11);
        ox_sim_run_for(r->sim, OX_SEC);
        char whole[80];
        snprintf(whole, sizeof whole, "%.18s/whole-1-2", rig_key(r, "n/", 0));
        assert_non_null(strstr(rig_key(r, "n/", 1), "sealed-10"));
        if (stage == UNNOTED)
            assert_true(ox_sim_bucket_lose(r->bucket, r->key));
        if (stage == REPACKED)
            retire(r);
        ox_sim_bucket_store(r->bucket, whole, ox_buf_empty());
        go_back(r, backup);
        rebuild(r, OLD, false, "");
        expect_entries(r, 11);
        rig_fini(r);
    }
}

static void test_a_restore_keeps_the_rows_around_a_damaged_one(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = begin(r);
    for (int i = 0; i < 3; i++)
        append_row(r, l);
    crash(r);
    ox_meta_memory_tree_damage_row(r->tree, 1);
    struct ox_place_give_up give_up = {0};
    ox_op_init(&give_up.op, rig_place(r, 1)->loop, ox_sim_done, "give up");
    ox_place_give_up(r->places[1], &give_up);
    assert_int_equal(ox_sim_wait(r->sim, &give_up.op), OX_E_LEDGER_END_DAMAGED);
    crash(r);
    rebuild(r, CURRENT, false, "rows;1:10;");
    rebuild_once(r, CURRENT, true, "rows;lost;1:13;");
    retire(r);
    for (int64_t entry = 9; entry < 13; entry++)
        assert_int_equal(read_entry(r, entry), entry == 11 ? OX_E_CORRUPT : OX_OK);
}

static void store_only_object_2_without_an_answer(void *ctx, const struct ox_bucket_call *call,
                                                  struct ox_sim_bucket_fate *fate)
{
    fail_uploads(ctx, call, fate);
    if (fate->err != OX_OK)
        fate->effect = bp_key_parse(call->key).object == 2;
}

static void test_rows_that_their_writer_has_counted_are_missed_also_after_a_late_upload(void **state)
{
    (void)state;
    for (int late = 0; late < 2; late++) {
        struct rig rig, *r = &rig;
        rig_init(r, 1);
        struct ox_ledger *l = begin(r);
        append_row(r, l);
        ox_sim_run_for(r->sim, OX_SEC);
        append_row(r, l);
        r->faults->choose = late ? store_only_object_2_without_an_answer : fail_uploads;
        struct ox_rows_call lose = {
            .kind = OX_ROWS_TRIM, .journal = bp_key_parse(rig_key(r, "j/", 0)).journal, .object = UINT32_MAX};
        ox_op_init(&lose.op, l->place->loop, ox_sim_done, "lose the rows");
        ox_meta_rows(r->metas[0], &lose);
        assert_int_equal(ox_sim_wait(r->sim, &lose.op), OX_OK);
        ox_sim_run_for(r->sim, 40 * OX_SEC);
        crash(r);
        rebuild(r, CURRENT, false, late ? "rows;1:11;" : "rows;1:10;");
        rebuild_once(r, CURRENT, true, late ? "rows;1:11;" : "rows;1:10;");
        expect_entries(r, 10 + late);
        rig_fini(r);
    }
}

static void test_an_old_bucket_gets_the_rows_only_with_consent(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = begin(r);
    char key[80];
    snprintf(key, sizeof key, "%s", rig_key(r, "j/", 0));
    struct ox_buf object = ox_buf_ref(*ox_sim_bucket_find(r->bucket, key));
    append_object(r, l);
    ox_sim_run_for(r->sim, 700 * OX_SEC);
    append_row(r, l);
    crash(r);
    while (ox_sim_bucket_count(r->bucket, "n/") > 0)
        assert_true(ox_sim_bucket_lose(r->bucket, rig_key(r, "n/", 0)));
    assert_true(ox_sim_bucket_lose(r->bucket, rig_key(r, "c/", 0)));
    ox_sim_bucket_store(r->bucket, key, object);
    ox_buf_unref(&object);
    rebuild(r, OX_REBUILD_OLD_BUCKET, false, "rows;lost;lost;1:20;");
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 1);
    rebuild_once(r, OX_REBUILD_OLD_BUCKET, true, "rows;lost;lost;1:21;");
    retire(r);
    for (int64_t entry = 0; entry < 21; entry++)
        assert_int_equal(read_entry(r, entry), entry / 10 == 1 ? OX_E_CORRUPT : OX_OK);
}

static void refuse_second_client(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    const struct rig *r = ctx;
    if (call->op.loop == ox_sim_loop(r->nodes[1]))
        *fate = (struct ox_sim_bucket_fate){.err = OX_E_BUCKET_DENIED};
}

static void test_rows_beyond_the_lease_are_listed_as_lost_and_stop_at_the_takeover(void **state)
{
    struct rig *r = *state;
    rig_use_rows(r);
    ox_meta_memory_tree_set_rows(r->tree, (struct ox_rows_advice){.budget_percent = 100, .is_replicated = true});
    struct ox_ledger *l = rig_write(r, 1, 1, 0);
    append_object(r, l);
    struct ox_meta_memory_tree *writers_tree = r->tree;
    r->tree = back_up(r);
    r->faults->ctx = r;
    r->faults->choose = refuse_second_client;
    for (int i = 0; i < 25; i++) // until its last renewal has timed out
        append_object(r, l);
    rebuild_once(r, OLD, true, "rows;1:10;");
    assert_int_equal(rig_append(r, l, 1), OX_OK);

    r->faults->choose = NULL;
    rig_mark(r, 1, 0); // shows the takeover
    assert_null(r->metas[1]->stale);
    assert_int_equal(rig_append(r, l, 1), OX_E_PLACE_CHANGED);
    rig_disconnect(r, 1);
    ox_meta_memory_tree_free(writers_tree);
    expect_entries(r, 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_metadata_that_looks_current_proves_no_end),
        RIG_TEST(test_the_rows_of_a_backup_are_used_but_prove_no_end),
        RIG_TEST(test_a_refused_rebuild_leaves_the_rows_to_the_current_metadata),
        RIG_TEST(test_a_footer_shows_lost_commits_also_after_a_refused_rebuild),
        RIG_TEST(test_a_lost_commit_of_one_journal_puts_the_rows_of_all_in_doubt),
        RIG_TEST(test_a_ledger_that_only_chunks_show_is_short_too),
        RIG_TEST(test_a_whole_note_outdates_the_backups_rows_and_commits_its_objects),
        RIG_TEST(test_a_whole_note_says_nothing_of_the_next_phase),
        cmocka_unit_test(test_a_rescue_object_completes_its_journal),
        RIG_TEST(test_a_restore_keeps_the_rows_around_a_damaged_one),
        cmocka_unit_test(test_rows_that_their_writer_has_counted_are_missed_also_after_a_late_upload),
        RIG_TEST(test_an_old_bucket_gets_the_rows_only_with_consent),
        RIG_TEST(test_rows_beyond_the_lease_are_listed_as_lost_and_stop_at_the_takeover),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
