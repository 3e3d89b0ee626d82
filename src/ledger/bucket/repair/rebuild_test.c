// rebuild_test.c - the nodes of ledgers are rebuilt after the metadata has gone back.
#include <string.h>

#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/format/key.h"
#include "ledger/bucket/rig.h"

#define WINDOW_NS (700 * OX_SEC)

static struct ox_meta_memory_tree *back_up(struct rig *r)
{
    struct ox_meta_memory_tree *backup = ox_meta_memory_tree_new();
    (void)rig_place(r, 0);
    ox_meta_memory_tree_copy(backup, r->tree);
    return backup;
}

static void go_back(struct rig *r, struct ox_meta_memory_tree *give_backup)
{
    for (size_t i = 0; i < RIG_CLIENTS; i++)
        rig_crash(r, i);
    ox_meta_memory_tree_copy(r->tree, give_backup);
    ox_meta_memory_tree_free(give_backup);
}

static void add_ids(struct ox_str *text, const char *name, const struct ox_ranges *ids)
{
    for (size_t i = 0; i < ids->count; i++)
        for (int64_t id = ids->items[i].first; id <= ids->items[i].last; id++)
            ox_str_addf(text, "%s %d;", name, (int)id);
}

static void expect_losses(struct ox_rebuild *give_op, const char *losses)
{
    struct ox_str text = {0};
    for (size_t i = 0; i < give_op->losses.count; i++) {
        const struct loss *l = &give_op->losses.items[i];
        if (l->kind == LOSS_JOURNAL_OBJECT)
            ox_str_addf(&text, "object %d;", (int)l->object);
        else if (l->journal != 0)
            ox_str_adds(&text, "a journal;");
        else
            ox_str_addf(&text, "ledger %d;", (int)l->ledger);
    }
    add_ids(&text, "gone", &give_op->gone);
    add_ids(&text, "damaged", &give_op->damaged);
    assert_string_equal(ox_str_get(&text), losses);
    ox_str_fini(&text);
    ox_rebuild_fini(give_op);
}

// Makes a plan, and applies it if asked. The takeover is the only object that may be written.
static void rebuild_once(struct rig *r, bool applies, const char *losses)
{
    struct ox_rebuild op = {.takes_over = applies};
    uint64_t writes = r->counts->requests[OX_BUCKET_PUT] + r->counts->requests[OX_BUCKET_DELETE] + applies;
    assert_int_equal(rig_rebuild(r, 0, &op), OX_OK);
    assert_int_equal(r->counts->requests[OX_BUCKET_PUT] + r->counts->requests[OX_BUCKET_DELETE], writes);
    expect_losses(&op, losses);
}

static void preview(struct rig *r, const char *losses)
{
    rebuild_once(r, false, losses);
    rig_disconnect(r, 0);
}

// Previews and applies in one process, as a restore does.
static void preview_and_apply(struct rig *r, const char *losses)
{
    rebuild_once(r, false, losses);
    rebuild_once(r, true, losses);
    rig_disconnect(r, 0);
}

// A second run must find the same losses.
static void rebuild(struct rig *r, const char *losses)
{
    preview_and_apply(r, losses);
    preview_and_apply(r, losses);
}

// Also after the leader has repacked and deleted the journals.
static void expect_entries(struct rig *r, int64_t id, int64_t entries)
{
    assert_int_equal(rig_verify(r, 1, id), entries);
    rig_lead(r, 1, 15 * OX_SEC);
    assert_int_equal(rig_count_nodes(r, "pending/"), 0);
    assert_int_equal(rig_verify(r, 2, id), entries);
}

static enum ox_err state_of(struct rig *r, int64_t id, enum ox_ledger_state *ret)
{
    struct ox_ledger *l;
    enum ox_err err = rig_open(r, 1, id, OX_OPEN_READ_ONLY, &l);
    if (err == OX_OK)
        *ret = l->info.state;
    rig_disconnect(r, 1);
    return err;
}

static void test_every_acknowledged_entry_is_found(void **state)
{
    struct rig *r = *state;
    r->params.config.chunk_bytes = 3000;
    r->params.config.block_bytes = 500;
    r->faults->page_keys = 3;
    struct ox_ledger *open = rig_write(r, 0, 1, 2);
    assert_int_equal(rig_close(r, rig_write(r, 0, 2, 3)), OX_OK);
    struct ox_meta_memory_tree *backup = back_up(r);
    assert_int_equal(rig_append(r, open, 10), OX_OK);
    assert_int_equal(rig_close(r, rig_write(r, 1, 3, 4)), OX_OK);
    rig_write_bulk(r, 1, 4, 100);
    ox_sim_run_for(r->sim, WINDOW_NS);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    assert_int_equal(rig_append(r, open, 10), OX_OK);
    (void)rig_write(r, 2, 5, 2);
    go_back(r, backup);
    rebuild(r, "");
    static const int64_t entries[] = {40, 30, 40, 100, 20};
    for (size_t i = 0; i < OX_COUNT(entries); i++)
        expect_entries(r, (int64_t)i + 1, entries[i]);
}

// The next owner gave the offsets of those entries to other messages.
static void test_void_entries_stay_void(void **state)
{
    struct rig *r = *state;
    struct ox_meta_memory_tree *backup = back_up(r);
    struct ox_ledger *fenced = rig_write(r, 0, 1, 1), *sealed = rig_write(r, 1, 2, 1), *other = rig_write(r, 0, 3, 1);
    struct ox_append append;
    assert_int_equal(rig_verify(r, 2, 1), 10);
    assert_int_equal(rig_append(r, fenced, 10), OX_E_FENCED);
    assert_int_equal(rig_append(r, other, 10), OX_OK);
    r->faults->put_ns = 5 * OX_SEC;
    rig_start_append(sealed, &append, 10, ox_sim_done);
    ox_sim_run_for(r->sim, OX_SEC);
    r->faults->put_ns = OX_MS;
    rig_crash(r, 1);
    ox_buf_unref(&append.parts[0]);
    assert_int_equal(rig_verify(r, 2, 2), 10);
    ox_sim_run_for(r->sim, 10 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 6);
    go_back(r, backup);
    rebuild(r, "");
    expect_entries(r, 1, 10);
    expect_entries(r, 2, 10);
    expect_entries(r, 3, 20);
}

static void refuse_notes(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    (void)ctx;
    if (call->request.verb == OX_BUCKET_PUT && call->key[0] == 'n')
        *fate = (struct ox_sim_bucket_fate){.err = OX_E_BUCKET_DENIED};
}

// The recovery must work without the note, but the ledger that takes the void entries' offsets must wait for it.
static void test_no_ledger_is_created_before_the_note_of_a_cut(void **state)
{
    struct rig *r = *state;
    struct ox_meta_memory_tree *backup = back_up(r);
    struct ox_ledger *fenced = rig_write(r, 0, 1, 1), *next;
    r->faults->choose = refuse_notes;
    assert_int_equal(rig_verify(r, 1, 1), 10);
    assert_int_equal(rig_append(r, fenced, 10), OX_E_FENCED);
    rig_crash(r, 1);
    assert_int_equal(rig_create(r, 2, 2, false, &next), OX_E_BUCKET_DENIED);
    r->faults->choose = NULL;
    ox_sim_run_for(r->sim, 5 * OX_SEC);
    (void)rig_write(r, 2, 2, 1);
    assert_int_equal(rig_count_nodes(r, "/owed/"), 0);
    go_back(r, backup);
    rebuild(r, "");
    expect_entries(r, 1, 10);
}

static void store_without_an_answer(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    (void)ctx;
    if (call->request.verb == OX_BUCKET_PUT && call->key[0] == 'j') {
        fate->err = OX_E_BUCKET_UNAVAILABLE;
        fate->effect = true;
    }
}

static void test_entries_that_their_writer_has_failed_stay_void(void **state)
{
    struct rig *r = *state;
    struct ox_meta_memory_tree *backup = back_up(r);
    struct ox_ledger *l = rig_write(r, 0, 1, 1);
    r->faults->choose = store_without_an_answer;
    assert_int_equal(rig_append(r, l, 10), OX_E_BUCKET_UNAVAILABLE);
    assert_int_equal(rig_close(r, l), OX_OK);
    r->faults->choose = NULL;
    (void)rig_write(r, 1, 2, 1);
    go_back(r, backup);
    rebuild(r, "");
    expect_entries(r, 1, 10);
}

// A seal or a trim note that was based on the old nodes would make the rebuild drop acknowledged entries.
static void test_a_writer_that_outlives_its_metadata_does_not_mislead_the_rebuild(void **state)
{
    (void)state;
    for (int idle = 0; idle < 2; idle++) {
        struct rig rig, *r = &rig;
        rig_init(r, 1);
        struct ox_ledger *l = rig_write(r, 0, 1, 1);
        struct ox_meta_memory_tree *backup = back_up(r);
        (void)rig_write(r, 0, 2, 2);
        ox_meta_memory_tree_copy(r->tree, backup);
        ox_meta_memory_tree_free(backup);
        if (!idle)
            assert_int_equal(rig_append(r, l, 1), OX_E_PLACE_FAILED);
        ox_sim_run_for(r->sim, idle ? WINDOW_NS : OX_SEC);
        bool stale = r->metas[0]->stale != NULL;
        rig_crash(r, 0);
        rebuild(r, "");
        expect_entries(r, 2, 20);
        assert_true(stale);
        rig_fini(r);
    }
}

static void test_a_lost_journal_object_is_a_loss_until_it_is_back(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l;
    struct ox_meta_memory_tree *backup = back_up(r);
    (void)rig_write(r, 0, 1, 2);
    (void)rig_write(r, 0, 2, 1);
    go_back(r, backup);
    const char *key = rig_key(r, "j/", 1);
    struct ox_buf object = ox_buf_ref(*ox_sim_bucket_find(r->bucket, key));
    assert_true(ox_sim_bucket_lose(r->bucket, key));
    preview(r, "object 2;ledger 1;damaged 1;");
    assert_int_equal(rig_open(r, 2, 1, OX_OPEN_RECOVER, &l), OX_E_NO_LEDGER);
    rig_disconnect(r, 2);
    ox_sim_bucket_store(r->bucket, key, object);
    ox_buf_unref(&object);
    rebuild(r, "");
    expect_entries(r, 1, 20);
}

static void test_an_accepted_loss_ends_the_ledger_with_an_unreadable_entry(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l;
    struct ox_meta_memory_tree *backup = back_up(r);
    (void)rig_write(r, 0, 1, 2);
    (void)rig_write(r, 0, 2, 1);
    go_back(r, backup);
    assert_true(ox_sim_bucket_lose(r->bucket, rig_key(r, "j/", 1)));
    rebuild(r, "object 2;ledger 1;damaged 1;");
    assert_int_equal(rig_open(r, 1, 1, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(l->info.last_entry, 10);
}

static void test_a_lost_chunk_is_a_loss_until_it_is_back(void **state)
{
    struct rig *r = *state;
    r->params.config.chunk_bytes = 3000;
    struct ox_meta_memory_tree *backup = back_up(r);
    rig_write_bulk(r, 0, 1, 100);
    go_back(r, backup);
    const char *key = rig_key(r, "c/", 1);
    struct ox_buf object = ox_buf_ref(*ox_sim_bucket_find(r->bucket, key));
    assert_true(ox_sim_bucket_lose(r->bucket, key));
    rebuild(r, "ledger 1;damaged 1;");
    ox_sim_bucket_store(r->bucket, key, object);
    ox_sim_bucket_damage(r->bucket, key, object.len - 1);
    rebuild(r, "ledger 1;damaged 1;");
    ox_sim_bucket_damage(r->bucket, key, object.len - 1);
    ox_buf_unref(&object);
    rebuild(r, "");
    expect_entries(r, 1, 100);
}

static void test_deleted_ledgers_are_told_apart(void **state)
{
    struct rig *r = *state;
    enum ox_ledger_state found;
    rig_write_bulk(r, 0, 1, 10);
    struct ox_ledger *emptied = rig_write(r, 0, 2, 0);
    ox_ledger_release(rig_write(r, 1, 3, 1));
    assert_int_equal(rig_delete(r, 1, 3), OX_OK);
    ox_sim_node_freeze(r->nodes[1], true); // so that the entries of ledger 3 stay in its journal
    struct ox_meta_memory_tree *backup = back_up(r);
    struct ox_ledger *beheaded = rig_write(r, 0, 4, 1);
    assert_int_equal(rig_append(r, emptied, 10), OX_OK);
    ox_sim_run_for(r->sim, WINDOW_NS);
    assert_int_equal(rig_append(r, beheaded, 10), OX_OK);
    ox_ledger_release(emptied);
    ox_ledger_release(beheaded);
    assert_true(rig_delete(r, 0, 1) == OX_OK && rig_delete(r, 0, 2) == OX_OK && rig_delete(r, 0, 4) == OX_OK);
    go_back(r, backup);
    rebuild(r, "gone 1;gone 2;");
    assert_true(ox_sim_bucket_lose(r->bucket, rig_key(r, "d/4-", 0)));
    rebuild(r, "ledger 4;gone 1;gone 2;");
    assert_int_equal(state_of(r, 3, &found), OX_E_NO_LEDGER);
}

// Ledger 1 stays empty, 2 is deleted while it is empty, and 3 loses the chunk of its only window.
static void test_an_empty_ledger_is_told_from_one_whose_chunks_are_lost(void **state)
{
    struct rig *r = *state;
    (void)rig_write(r, 0, 1, 0);
    ox_ledger_release(rig_write(r, 0, 2, 0));
    struct ox_ledger *lost = rig_write(r, 0, 3, 0);
    struct ox_meta_memory_tree *backup = back_up(r);
    assert_int_equal(rig_append(r, lost, 10), OX_OK);
    assert_int_equal(rig_delete(r, 0, 2), OX_OK);
    ox_sim_run_for(r->sim, WINDOW_NS);
    (void)rig_write(r, 0, 4, 1);
    rig_crash(r, 0);
    rig_lead(r, 1, 15 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    assert_true(ox_sim_bucket_lose(r->bucket, rig_key(r, "c/3-", 0)));
    go_back(r, backup);
    rebuild(r, "gone 3;");
    expect_entries(r, 1, 0);
}

// Stored by 0.3.0: such notes. A backup that is newer than the trims needs no note.
static void test_an_empty_note_of_a_trim_vouches_for_no_ledger(void **state)
{
    struct rig *r = *state;
    (void)rig_write(r, 0, 1, 0);
    struct ox_meta_memory_tree *backup = back_up(r);
    (void)rig_write(r, 0, 2, 1);
    ox_sim_run_for(r->sim, WINDOW_NS);
    const char *key = rig_key(r, "n/", 0);
    assert_true(ox_sim_bucket_lose(r->bucket, key));
    ox_sim_bucket_store(r->bucket, key, ox_buf_empty());
    (void)rig_write(r, 0, 3, 1);
    ox_sim_run_for(r->sim, WINDOW_NS);
    go_back(r, back_up(r));
    rebuild(r, "");
    go_back(r, backup);
    rebuild(r, "gone 1;");
}

static void test_the_rest_of_a_deleted_ledger_is_no_finding(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = rig_write(r, 0, 1, 1);
    struct ox_meta_memory_tree *backup = back_up(r);
    ox_sim_run_for(r->sim, WINDOW_NS);
    assert_int_equal(rig_append(r, l, 10), OX_OK);
    assert_int_equal(rig_close(r, l), OX_OK);
    assert_int_equal(rig_delete(r, 0, 1), OX_OK);
    go_back(r, backup);
    rebuild(r, "damaged 1;");
}

static void start_amend(struct ox_ledger *l, struct ox_op *op, const char *value)
{
    struct ox_kv pairs = {0};
    ox_kv_set(&pairs, "start", value);
    ox_op_init(op, l->place->loop, ox_sim_done, "amend");
    ox_ledger_amend(l, op, &pairs);
    ox_kv_fini(&pairs);
}

static void amend_twice(struct rig *r, struct ox_ledger *l)
{
    struct ox_op first, second;
    start_amend(l, &first, "old");
    start_amend(l, &second, "new");
    assert_int_equal(ox_sim_wait(r->sim, &second), OX_OK);
    assert_int_equal(first.err, OX_OK);
}

// The backup has ledger 1. Ledger 2 has a chunk from before the amendments, 3 is empty, and 4 loses its chunk.
static void test_amendments_are_found_and_deleted_with_their_ledger(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l[4] = {rig_write(r, 0, 1, 0)};
    struct ox_meta_memory_tree *backup = back_up(r);
    for (int64_t id = 2; id <= 4; id++)
        l[id - 1] = rig_write(r, 0, id, id != 3);
    ox_sim_run_for(r->sim, WINDOW_NS);
    assert_true(ox_sim_bucket_lose(r->bucket, rig_key(r, "c/4-", 0)));
    for (size_t i = 0; i < OX_COUNT(l); i++)
        amend_twice(r, l[i]);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/"), 5);
    go_back(r, backup);
    rebuild(r, "gone 4;");
    for (int64_t id = 1; id <= 4; id++) {
        assert_int_equal(rig_open(r, 1, id, OX_OPEN_READ_ONLY, l), OX_OK);
        assert_string_equal(ox_kv_find(&l[0]->info.custom, "start"), "new");
        assert_int_equal(rig_delete(r, 1, id), OX_OK);
    }
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/"), 0);
}

static void test_an_amendment_that_a_delete_overtakes_leaves_nothing(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = rig_write(r, 0, 1, 0);
    struct ox_op late;
    amend_twice(r, l);
    r->faults->put_ns = 2 * OX_SEC;
    start_amend(l, &late, "late");
    ox_ledger_release(l);
    assert_int_equal(rig_delete(r, 0, 1), OX_OK);
    assert_int_equal(ox_sim_wait(r->sim, &late), OX_E_NO_LEDGER);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/"), 0);
}

#define LATE_NS (10 * WINDOW_NS)

// The next upload below c/ that has *ctx in its key fails, and takes effect long after its retry.
static void delay_put(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    const char **part = (const char **)ctx;
    if (!*part || call->request.verb != OX_BUCKET_PUT || call->key[0] != 'c' || !strstr(call->key, *part))
        return;
    *fate = (struct ox_sim_bucket_fate){.effect_ns = LATE_NS, .err = OX_E_BUCKET_UNAVAILABLE, .effect = true};
    *part = NULL;
}

// Closes ledger 1, and deletes it once it has a single chunk. The delayed uploads then arrive.
static void delete_before_late_puts(struct rig *r, struct ox_ledger *l, size_t notes, size_t late)
{
    assert_int_equal(rig_close(r, l), OX_OK);
    rig_lead(r, 0, 3 * WINDOW_NS);
    r->faults->choose = NULL;
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/"), 1 + notes);
    assert_int_equal(rig_delete(r, 0, 1), OX_OK);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/"), 0);
    ox_sim_run_for(r->sim, LATE_NS);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/"), late);
    go_back(r, back_up(r));
}

static void expect_deleted_despite_late_notes(struct rig *r, bool has_end, bool has_amendment)
{
    static const char *part;
    part = "/custom-";
    enum ox_ledger_state found;
    r->faults->choose = delay_put;
    r->faults->ctx = (void *)&part;
    if (has_end)
        ox_kv_set(&r->owner, "pulsar/compactedTo", "1:1");
    struct ox_ledger *l = rig_write(r, 0, 1, 0);
    assert_int_equal(rig_append(r, l, 1), OX_OK);
    if (has_amendment)
        amend_twice(r, l);
    part = "/end-";
    size_t notes = (size_t)has_end + has_amendment;
    delete_before_late_puts(r, l, notes, notes);
    rebuild(r, "");
    assert_int_equal(state_of(r, 1, &found), OX_E_NO_LEDGER);
}

static void test_a_late_end_note_of_a_deleted_ledger_is_no_loss(void **state)
{
    expect_deleted_despite_late_notes(*state, true, false);
}

static void test_a_late_amendment_brings_no_deleted_ledger_back(void **state)
{
    expect_deleted_despite_late_notes(*state, false, true);
}

static void test_both_late_notes_bring_no_deleted_ledger_back(void **state)
{
    expect_deleted_despite_late_notes(*state, true, true);
}

// After the merge, the node does not show that the entries 10 to 19 had a chunk of their own.
static void test_a_late_chunk_of_a_deleted_ledger_is_no_loss(void **state)
{
    struct rig *r = *state;
    static const char *part;
    part = "/10-";
    r->params.config.merge_chunks = 2;
    r->faults->choose = delay_put;
    r->faults->ctx = (void *)&part;
    struct ox_ledger *l = rig_write(r, 0, 1, 1);
    ox_sim_run_for(r->sim, WINDOW_NS);
    assert_int_equal(rig_append(r, l, 10), OX_OK);
    delete_before_late_puts(r, l, 0, 1);
    rebuild(r, "damaged 1;");
}

// The backup knows all entries of the ledgers 1 to 3, although it has 2 and 3 open and lacks the chunk of 3.
static void test_only_ledgers_with_newer_entries_have_grown(void **state)
{
    struct rig *r = *state;
    assert_int_equal(rig_close(r, rig_write(r, 0, 1, 1)), OX_OK);
    (void)rig_write(r, 0, 2, 1);
    ox_sim_run_for(r->sim, WINDOW_NS);
    (void)rig_write(r, 1, 3, 1);
    struct ox_ledger *repacked = rig_write(r, 0, 4, 1), *in_journal = rig_write(r, 1, 5, 1);
    struct ox_meta_memory_tree *backup = back_up(r);
    assert_int_equal(rig_append(r, repacked, 1), OX_OK);
    (void)rig_write(r, 0, 6, 1);
    ox_sim_run_for(r->sim, WINDOW_NS);
    assert_int_equal(rig_append(r, in_journal, 1), OX_OK);
    go_back(r, backup);
    for (int run = 0; run < 2; run++) {
        struct ox_rebuild op = {.takes_over = true};
        assert_int_equal(rig_rebuild(r, 0, &op), OX_OK);
        assert_true(op.grown.count == 1 && op.grown.items[0].first == 4 && op.grown.items[0].last == 6);
        expect_losses(&op, "");
        rig_disconnect(r, 0);
    }
}

// The journal has had 60,000 ledgers with even ids. Ledger 3 is among the oldest, and is still open and empty.
static void test_the_note_of_a_trim_is_bounded_and_keeps_idle_ledgers_out(void **state)
{
    struct rig *r = *state;
    struct ox_ranges ids = {0};
    (void)rig_write(r, 0, 3, 0);
    struct ox_ledger *busy = rig_write(r, 0, 2, 1);
    ox_sim_run_for(r->sim, WINDOW_NS);
    for (int64_t id = 2; id <= 120000; id += 2)
        ox_ranges_add(&ids, id, id);
    struct ox_buf note = bp_written_encode(&ids);
    assert_true(ox_sim_bucket_lose(r->bucket, rig_key(r, "n/", 0)));
    ox_sim_bucket_store(r->bucket, r->key, note);
    ox_buf_unref(&note);
    ox_ranges_fini(&ids);
    assert_int_equal(rig_append(r, busy, 1), OX_OK);
    ox_sim_run_for(r->sim, WINDOW_NS);
    bp_written_decode(*ox_sim_bucket_find(r->bucket, rig_key(r, "n/", 0)), &ids);
    assert_int_equal(ids.count, 50000);
    assert_false(ox_ranges_has(&ids, 3));
    for (int64_t id = 2; id <= 120000; id += 2)
        assert_true(ox_ranges_has(&ids, id));
    ox_ranges_fini(&ids);
}

static void refuse_puts(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    (void)ctx;
    if (call->request.verb == OX_BUCKET_PUT)
        *fate = (struct ox_sim_bucket_fate){.err = OX_E_BUCKET_DENIED};
}

static void test_a_delete_works_without_its_note(void **state)
{
    struct rig *r = *state;
    r->params.config.chunk_bytes = 3000;
    rig_write_bulk(r, 0, 1, 100);
    rig_write_bulk(r, 0, 2, 100);
    assert_int_equal(rig_delete(r, 0, 1), OX_OK);
    r->faults->choose = refuse_puts;
    assert_int_equal(rig_delete(r, 0, 2), OX_OK);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/"), 0);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "d/"), 1);
}

static void test_an_id_that_was_used_again_gets_the_newer_ledger(void **state)
{
    struct rig *r = *state;
    rig_write_bulk(r, 0, 1, 10);
    struct ox_meta_memory_tree *backup = back_up(r);
    assert_int_equal(rig_delete(r, 0, 1), OX_OK);
    rig_write_bulk(r, 0, 1, 30);
    go_back(r, backup);
    rebuild(r, "");
    expect_entries(r, 1, 30);
}

enum backup_time { BACKUP_BEFORE, BACKUP_DURING, BACKUP_AFTER };

// A copy of one entry is deleted and made again, with three. The chunk of the first attempt arrives after that.
static void redo_copy(struct rig *r, bool finished, enum backup_time backup_at)
{
    static const char *part;
    part = "/0-";
    struct ox_ledger *l;
    struct ox_meta_memory_tree *backup = backup_at == BACKUP_BEFORE ? back_up(r) : NULL;
    r->faults->choose = delay_put;
    r->faults->ctx = (void *)&part;
    assert_int_equal(rig_create(r, 0, 1, true, &l), OX_OK);
    struct ox_meta_memory_tree *unfinished = back_up(r);
    backup = backup_at == BACKUP_DURING ? back_up(r) : backup;
    assert_int_equal(rig_append(r, l, 1), OX_OK);
    assert_int_equal(rig_close(r, l), OX_OK);
    ox_ledger_release(l);
    r->faults->choose = NULL;
    if (finished)
        ox_meta_memory_tree_free(unfinished);
    else
        go_back(r, unfinished); // as if its writer had died before it recorded the chunk
    assert_int_equal(rig_delete(r, 0, 1), OX_OK);
    rig_write_bulk(r, 0, 1, 3);
    ox_sim_run_for(r->sim, LATE_NS);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/"), 2);
    go_back(r, backup ? backup : back_up(r));
    rebuild(r, "");
    expect_entries(r, 1, 3);
}

static void test_a_copy_that_was_redone_after_the_backup_is_no_loss(void **state)
{
    redo_copy(*state, false, BACKUP_BEFORE);
}

static void test_a_redone_copy_replaces_the_unfinished_one_of_the_backup(void **state)
{
    redo_copy(*state, false, BACKUP_DURING);
}

static void test_a_copy_that_was_redone_before_the_backup_is_no_loss(void **state)
{
    redo_copy(*state, false, BACKUP_AFTER);
}

static void test_a_late_chunk_of_a_finished_copy_is_no_loss(void **state)
{
    redo_copy(*state, true, BACKUP_AFTER);
}

static void test_a_node_that_the_plan_has_not_seen_is_not_removed(void **state)
{
    struct rig *r = *state;
    struct ox_rebuild op = {.takes_over = true};
    struct ox_meta_memory_tree *backup = back_up(r);
    rig_write_bulk(r, 0, 1, 10);
    go_back(r, backup);
    rig_start_rebuild(r, 0, &op);
    assert_int_equal(ox_sim_wait(r->sim, &op.op), OX_OK);
    rig_write_bulk(r, 1, 1, 30);
    assert_int_equal(rig_await_rebuild(r, &op), OX_E_CONFLICT);
    ox_rebuild_fini(&op);
    assert_int_equal(rig_verify(r, 2, 1), 30);
}

static void test_only_its_own_process_sees_a_plan(void **state)
{
    struct rig *r = *state;
    struct ox_rebuild op = {0};
    struct ox_ledger *l;
    struct ox_meta_memory_tree *backup = back_up(r);
    (void)rig_write(r, 0, 1, 2);
    go_back(r, backup);
    assert_int_equal(rig_rebuild(r, 0, &op), OX_OK);
    assert_int_equal(rig_verify(r, 0, 1), 20);
    assert_int_equal(rig_open(r, 1, 1, OX_OPEN_READ_ONLY, &l), OX_E_NO_LEDGER);
    ox_rebuild_fini(&op);
    assert_int_equal(rig_open(r, 0, 1, OX_OPEN_READ_ONLY, &l), OX_E_NO_LEDGER);
}

static void test_a_ledger_of_the_backup_keeps_its_id(void **state)
{
    struct rig *r = *state;
    rig_write_bulk(r, 0, 1, 10);
    ox_sim_bucket_store(r->bucket, "c/1-0000000000000001/0-00000001", ox_buf_empty());
    ox_sim_bucket_store(r->bucket, "c/1-0000000000000001/5-00000001", ox_buf_empty());
    go_back(r, back_up(r));
    struct ox_rebuild op = {.takes_over = true};
    rig_start_rebuild(r, 0, &op);
    assert_int_equal(rig_await_rebuild(r, &op), OX_OK);
    assert_true(op.losses.count == 1 && op.losses.items[0].kind == LOSS_NODE_CONTESTED);
    ox_rebuild_fini(&op);
    expect_entries(r, 1, 10);
}

static void test_only_a_finished_compacted_ledger_is_closed(void **state)
{
    struct rig *r = *state;
    enum ox_ledger_state found[3] = {0};
    struct ox_meta_memory_tree *backup = back_up(r);
    ox_kv_set(&r->owner, "pulsar/compactedTo", "1:1");
    assert_int_equal(rig_close(r, rig_write(r, 0, 1, 1)), OX_OK);
    (void)rig_write(r, 0, 2, 1);
    assert_int_equal(rig_close(r, rig_write(r, 0, 3, 1)), OX_OK);
    assert_int_equal(rig_delete(r, 0, 3), OX_OK);
    go_back(r, backup);
    rebuild(r, "");
    for (int i = 0; i < 3; i++)
        assert_int_equal(state_of(r, i + 1, &found[i]), OX_OK);
    assert_true(found[0] == OX_LEDGER_CLOSED && found[1] == OX_LEDGER_OPEN && found[2] == OX_LEDGER_OPEN);
}

// A failed attempt has left the entries 0 to 9 and 20 to 29. The recorded chunk has all 30.
static void test_overlapping_attempts_do_not_hide_later_chunks(void **state)
{
    struct rig *r = *state;
    struct ox_meta_memory_tree *backup = back_up(r);
    (void)rig_write(r, 0, 1, 3);
    rig_crash(r, 0);
    r->params.config.chunk_bytes = 1;
    ox_sim_arm(r->nodes[1], "bucket.repack.after_upload", 1, OX_SIM_CRASH_PROCESS);
    rig_lead(r, 1, OX_SEC);
    rig_crash(r, 1);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/"), 3);
    assert_true(ox_sim_bucket_lose(r->bucket, rig_key(r, "c/", 1)));
    r->params.config.chunk_bytes = 1 << 20;
    rig_lead(r, 1, OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    go_back(r, backup);
    rebuild(r, "");
    expect_entries(r, 1, 30);
}

static void test_a_damaged_chunk_does_not_replace_the_journal(void **state)
{
    struct rig *r = *state;
    struct ox_meta_memory_tree *backup = back_up(r);
    (void)rig_write(r, 0, 1, 3);
    rig_crash(r, 0);
    r->params.config.chunk_bytes = 1;
    ox_sim_arm(r->nodes[1], "bucket.repack.after_upload", 1, OX_SIM_CRASH_PROCESS);
    rig_lead(r, 1, OX_SEC);
    ox_sim_bucket_damage(r->bucket, rig_key(r, "c/", 1), 10);
    go_back(r, backup);
    rebuild(r, "");
    expect_entries(r, 1, 30);
}

static void expect_refusal(struct rig *r, enum ox_err err)
{
    struct ox_rebuild op = {.takes_over = true};
    uint64_t puts = r->counts->requests[OX_BUCKET_PUT];
    assert_int_equal(rig_rebuild(r, 0, &op), err);
    assert_int_equal(r->counts->requests[OX_BUCKET_PUT], puts);
    expect_losses(&op, "");
}

static void test_a_rebuild_needs_the_whole_bucket_to_itself(void **state)
{
    struct rig *r = *state;
    struct ox_meta_memory_tree *backup = back_up(r);
    (void)rig_write(r, 0, 1, 1);
    go_back(r, backup);
    ox_sim_bucket_store(r->bucket, "m/other/00000000000000000001", ox_buf_empty());
    expect_refusal(r, OX_E_CONFLICT);
    r->faults->refusal = OX_E_BUCKET_DENIED;
    expect_refusal(r, OX_E_BUCKET_DENIED);
    ox_sim_bucket_heal(r->bucket);
    ox_sim_bucket_empty(r->bucket);
    expect_refusal(r, OX_E_PLACE_CHANGED);
    assert_int_equal(rig_count_nodes(r, "journals/"), 0);
}

// The objects of a bucket at one moment.
struct bucket_copy {
    char *keys[16];
    struct ox_buf objects[16];
    size_t count;
};

static struct bucket_copy copy_bucket(struct rig *r)
{
    struct bucket_copy copy = {.count = ox_sim_bucket_count(r->bucket, "")};
    assert_true(copy.count <= OX_COUNT(copy.keys));
    for (size_t i = 0; i < copy.count; i++) {
        copy.keys[i] = ox_strdup(rig_key(r, "", i));
        copy.objects[i] = ox_buf_ref(*ox_sim_bucket_find(r->bucket, copy.keys[i]));
    }
    return copy;
}

// Repacks everything, and then puts the copy in the bucket's place.
static void repack_and_put_back(struct rig *r, struct bucket_copy *take_copy)
{
    ox_sim_run_for(r->sim, WINDOW_NS);
    rig_crash(r, 0);
    rig_lead(r, 1, 15 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/") + rig_count_nodes(r, "pending/"), 0);
    go_back(r, back_up(r));
    ox_sim_bucket_empty(r->bucket);
    for (size_t i = 0; i < take_copy->count; i++) {
        ox_sim_bucket_store(r->bucket, take_copy->keys[i], take_copy->objects[i]);
        ox_buf_unref(&take_copy->objects[i]);
        ox_free(take_copy->keys[i]);
    }
}

static void test_an_older_bucket_gives_its_entries_from_the_journal(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *open = rig_write(r, 0, 1, 2);
    ox_sim_run_for(r->sim, WINDOW_NS);
    assert_int_equal(rig_append(r, open, 10), OX_OK);
    assert_int_equal(rig_close(r, rig_write(r, 0, 2, 2)), OX_OK);
    ox_ledger_release(rig_write(r, 0, 3, 1));
    struct bucket_copy copy = copy_bucket(r);
    assert_int_equal(rig_delete(r, 0, 3), OX_OK);
    repack_and_put_back(r, &copy);
    preview_and_apply(r, "a journal;");
    rebuild(r, "");
    expect_entries(r, 1, 30);
    expect_entries(r, 2, 20);
    assert_int_equal(state_of(r, 3, &(enum ox_ledger_state){0}), OX_E_NO_LEDGER);
}

// The backup names chunks that the older bucket never had, and the journal has been repacked into others since.
static void test_a_missing_chunk_is_replaced_by_a_later_one_with_its_entries(void **state)
{
    struct rig *r = *state;
    assert_int_equal(rig_close(r, rig_write(r, 0, 1, 2)), OX_OK);
    struct bucket_copy copy = copy_bucket(r);
    repack_and_put_back(r, &copy);
    struct ox_meta_memory_tree *backup = ox_meta_memory_tree_new();
    ox_meta_memory_tree_copy(backup, r->tree);
    preview_and_apply(r, "a journal;");
    rebuild(r, "");
    expect_entries(r, 1, 20);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    go_back(r, backup);
    rebuild(r, "");
    expect_entries(r, 1, 20);
}

static void test_an_older_bucket_does_not_shorten_a_ledger(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = rig_write(r, 0, 1, 2);
    struct bucket_copy copy = copy_bucket(r);
    assert_int_equal(rig_append(r, l, 10), OX_OK);
    repack_and_put_back(r, &copy);
    preview(r, "a journal;ledger 1;damaged 1;");
    assert_int_equal(rig_count_nodes(r, "pending/"), 0);
    preview_and_apply(r, "a journal;ledger 1;damaged 1;");
    rebuild(r, "ledger 1;damaged 1;");
    rig_lead(r, 1, 15 * OX_SEC);
    assert_int_equal(rig_open(r, 1, 1, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(l->info.last_entry, 29);
    struct ox_read read = {.first = 0, .last = 19, .bytes_max = 1 << 20};
    ox_op_init(&read.op, r->places[1]->loop, ox_sim_done, "read");
    ox_ledger_read(l, &read);
    assert_int_equal(ox_sim_wait(r->sim, &read.op), OX_OK);
    assert_int_equal(read.count, 20);
    rig_check_read(1, &read);
}

// A broker on a copy of the metadata has sealed the journal after its first object, and the writer has gone on.
static void test_a_journal_with_two_histories_is_reported(void **state)
{
    struct rig *r = *state;
    struct ox_meta_memory_tree *backup = back_up(r);
    (void)rig_write(r, 0, 1, 12);
    char note[BP_KEY_BYTES];
    bp_key_format(note, (struct bp_key){BP_KEY_SEALED, 1, .journal = bp_key_parse(rig_key(r, "j/", 0)).journal});
    ox_sim_bucket_store(r->bucket, note, ox_buf_empty());
    go_back(r, back_up(r));
    rebuild(r, "a journal;");
    go_back(r, backup);
    rebuild(r, "a journal;");
}

static void test_a_rebuild_refuses_beside_a_writer(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = rig_write(r, 1, 1, 1);
    struct ox_rebuild op = {.takes_over = true};
    rig_start_rebuild(r, 0, &op);
    while (ox_op_pending(&op.op))
        assert_int_equal(rig_append(r, l, 1), OX_OK);
    assert_int_equal(op.op.err, OX_E_CONFLICT);
    assert_non_null(strstr(op.why, "a broker is writing"));
    ox_rebuild_fini(&op);
}

// Client 1 stays on the current metadata, with an open ledger. Client 0 starts a rebuild on a backup of it.
// Returns the current metadata.
static struct ox_meta_memory_tree *rebuild_beside(struct rig *r, struct ox_rebuild *op, struct ox_ledger **ret)
{
    struct ox_meta_memory_tree *current = r->tree, *backup = back_up(r);
    rig_disconnect(r, 0);
    *ret = rig_write(r, 1, 1, 1);
    r->tree = backup;
    rig_start_rebuild(r, 0, op);
    return current;
}

// The writer wakes at any time during or after the rebuild, and appends for as long as it can.
static void test_a_rebuild_fences_an_idle_writer_on_other_metadata(void **state)
{
    (void)state;
    for (uint64_t idle_s = 3; idle_s < 30; idle_s += 4) {
        struct rig rig, *r = &rig;
        struct ox_rebuild op = {.takes_over = true};
        struct ox_ledger *l;
        rig_init(r, idle_s);
        struct ox_meta_memory_tree *current = rebuild_beside(r, &op, &l);
        ox_sim_run_for(r->sim, idle_s * OX_SEC);
        for (int i = 0; i < 200 && rig_append(r, l, 1) == OX_OK; i++) {}
        assert_int_equal(rig_await_rebuild(r, &op), OX_OK);
        assert_true(rig_verify(r, 2, 1) > l->info.last_entry);
        assert_non_null(r->metas[1]->stale);
        (void)rig_write(r, 2, 2, 1);
        ox_rebuild_fini(&op);
        rig_disconnect(r, 1);
        ox_meta_memory_tree_free(current);
        rig_fini(r);
    }
}

// It would repack its journal after ten minutes, and so delete the objects that the rebuilt nodes reference.
static void test_an_idle_writer_on_other_metadata_deletes_nothing(void **state)
{
    struct rig *r = *state;
    struct ox_rebuild op = {.takes_over = true};
    struct ox_ledger *l;
    struct ox_meta_memory_tree *current = rebuild_beside(r, &op, &l), *restored = r->tree;
    assert_int_equal(rig_await_rebuild(r, &op), OX_OK);
    ox_rebuild_fini(&op);
    ox_sim_run_for(r->sim, WINDOW_NS);
    assert_int_equal(rig_verify(r, 2, 1), 10);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "n/"), 0);
    rig_disconnect(r, 1);

    r->tree = current; // a restart does not help it
    assert_int_equal(rig_append(r, rig_write(r, 1, 2, 0), 1), OX_E_PLACE_CHANGED);
    rig_disconnect(r, 1);
    r->tree = restored;
    ox_meta_memory_tree_free(current);
}

static void test_a_writer_on_other_metadata_deletes_no_chunk(void **state)
{
    struct rig *r = *state;
    struct ox_rebuild op = {.takes_over = true};
    struct ox_ledger *l;
    rig_write_bulk(r, 1, 7, 10);
    struct ox_meta_memory_tree *current = rebuild_beside(r, &op, &l);
    assert_int_equal(rig_await_rebuild(r, &op), OX_OK);
    ox_rebuild_fini(&op);
    (void)rig_delete(r, 1, 7);
    assert_int_equal(rig_verify(r, 2, 7), 10);
    rig_disconnect(r, 1);
    ox_meta_memory_tree_free(current);
}

// The takeover comes after a delete has stored its note, so only the lease protects the chunk.
static void test_a_delete_that_has_begun_stops_at_a_takeover(void **state)
{
    struct rig *r = *state;
    struct ox_rebuild op = {.takes_over = true};
    struct ox_ledger *l;
    struct ox_op deletion;
    struct bp_keys keys = {.is_final = true};
    rig_write_bulk(r, 1, 7, 10);
    bp_keys_add(&keys, rig_key(r, "c/", 0));
    struct ox_meta_memory_tree *current = rebuild_beside(r, &op, &l);
    assert_int_equal(rig_await_rebuild(r, &op), OX_OK);
    ox_rebuild_fini(&op);
    ox_op_init(&deletion, r->places[1]->loop, ox_sim_done, "deletion");
    bp_delete_objects(bp_place_of(r->places[1]), &deletion, &keys);
    assert_int_equal(ox_sim_wait(r->sim, &deletion), OX_E_PLACE_CHANGED);
    assert_int_equal(rig_verify(r, 2, 7), 10);
    rig_disconnect(r, 1);
    ox_meta_memory_tree_free(current);
}

// Writers and a repacking leader work under faults, and the backup and the end come at random moments.
static void run_seed(uint64_t seed)
{
    struct rig rig, *r = &rig;
    struct ox_ledger *open[4] = {0};
    int64_t acknowledged[64] = {0}, ids = 0;
    rig_init(r, seed);
    struct ox_random *random = ox_sim_random(r->sim);
    struct ox_meta_memory_tree *backup = back_up(r);
    rig_disconnect(r, 0);
    r->params.config.window_ns = OX_SEC;
    r->params.config.chunk_bytes = 2000;
    r->faults->late_ns = OX_SEC;
    r->faults->late = r->faults->lost = 50000;
    for (uint64_t step = 0, backup_step = ox_random_below(random, 30); step < 40; step++) {
        size_t slot = ox_random_below(random, OX_COUNT(open)), client = slot % 2;
        if (!open[slot])
            open[slot] = rig_write(r, client, ++ids, 0);
        assert_int_equal(rig_append(r, open[slot], 1 + ox_random_below(random, 10)), OX_OK);
        acknowledged[open[slot]->info.id] = open[slot]->info.last_entry + 1;
        if (step == backup_step)
            ox_meta_memory_tree_copy(backup, r->tree);
        ox_place_upkeep(rig_place(r, 2));
        uint64_t fate = ox_random_below(random, 10);
        if (fate == 0) {
            rig_crash(r, client);
            open[client] = open[client + 2] = NULL;
        } else if (fate == 1) {
            assert_int_equal(rig_close(r, open[slot]), OX_OK);
            open[slot] = NULL;
        }
        ox_sim_run_for(r->sim, ox_random_below(random, 1100) * OX_MS);
    }
    go_back(r, backup);
    ox_sim_bucket_heal(r->bucket);
    rebuild(r, "");
    for (int64_t id = 1; id <= ids; id++)
        expect_entries(r, id, acknowledged[id]);
    rig_fini(r);
}

static void test_random_histories_are_rebuilt(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++)
        run_seed(seed);
}

// Read after the lease, 32 at a time, these footers would take another 6 s.
static void test_footers_are_read_while_a_lease_runs_out(void **state)
{
    struct rig *r = *state;
    struct ox_rebuild op = {.takes_over = true};
    for (size_t client = 0; client < RIG_CLIENTS; client++)
        (void)rig_write(r, client, (int64_t)client + 1, 640);
    go_back(r, back_up(r));
    (void)rig_place(r, 0);
    r->faults->other_ns = 100 * OX_MS;
    uint64_t began_ns = ox_sim_now(r->sim), gets = r->counts->requests[OX_BUCKET_GET];
    assert_int_equal(rig_rebuild(r, 0, &op), OX_OK);
    assert_in_range(ox_sim_now(r->sim) - began_ns, 0, 21 * OX_SEC);
    assert_in_range(r->counts->requests[OX_BUCKET_GET] - gets, RIG_CLIENTS * 640, RIG_CLIENTS * 660);
    expect_losses(&op, "");
    assert_int_equal(rig_verify(r, 1, 1), 6400);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_every_acknowledged_entry_is_found),
        RIG_TEST(test_void_entries_stay_void),
        RIG_TEST(test_no_ledger_is_created_before_the_note_of_a_cut),
        RIG_TEST(test_entries_that_their_writer_has_failed_stay_void),
        cmocka_unit_test(test_a_writer_that_outlives_its_metadata_does_not_mislead_the_rebuild),
        RIG_TEST(test_a_lost_journal_object_is_a_loss_until_it_is_back),
        RIG_TEST(test_an_accepted_loss_ends_the_ledger_with_an_unreadable_entry),
        RIG_TEST(test_a_lost_chunk_is_a_loss_until_it_is_back),
        RIG_TEST(test_deleted_ledgers_are_told_apart),
        RIG_TEST(test_an_empty_ledger_is_told_from_one_whose_chunks_are_lost),
        RIG_TEST(test_an_empty_note_of_a_trim_vouches_for_no_ledger),
        RIG_TEST(test_the_rest_of_a_deleted_ledger_is_no_finding),
        RIG_TEST(test_amendments_are_found_and_deleted_with_their_ledger),
        RIG_TEST(test_an_amendment_that_a_delete_overtakes_leaves_nothing),
        RIG_TEST(test_a_late_end_note_of_a_deleted_ledger_is_no_loss),
        RIG_TEST(test_a_late_amendment_brings_no_deleted_ledger_back),
        RIG_TEST(test_both_late_notes_bring_no_deleted_ledger_back),
        RIG_TEST(test_a_late_chunk_of_a_deleted_ledger_is_no_loss),
        RIG_TEST(test_only_ledgers_with_newer_entries_have_grown),
        RIG_TEST(test_the_note_of_a_trim_is_bounded_and_keeps_idle_ledgers_out),
        RIG_TEST(test_a_delete_works_without_its_note),
        RIG_TEST(test_an_id_that_was_used_again_gets_the_newer_ledger),
        RIG_TEST(test_a_copy_that_was_redone_after_the_backup_is_no_loss),
        RIG_TEST(test_a_redone_copy_replaces_the_unfinished_one_of_the_backup),
        RIG_TEST(test_a_copy_that_was_redone_before_the_backup_is_no_loss),
        RIG_TEST(test_a_late_chunk_of_a_finished_copy_is_no_loss),
        RIG_TEST(test_a_node_that_the_plan_has_not_seen_is_not_removed),
        RIG_TEST(test_only_its_own_process_sees_a_plan),
        RIG_TEST(test_a_ledger_of_the_backup_keeps_its_id),
        RIG_TEST(test_only_a_finished_compacted_ledger_is_closed),
        RIG_TEST(test_overlapping_attempts_do_not_hide_later_chunks),
        RIG_TEST(test_a_damaged_chunk_does_not_replace_the_journal),
        RIG_TEST(test_a_rebuild_needs_the_whole_bucket_to_itself),
        RIG_TEST(test_an_older_bucket_gives_its_entries_from_the_journal),
        RIG_TEST(test_a_missing_chunk_is_replaced_by_a_later_one_with_its_entries),
        RIG_TEST(test_an_older_bucket_does_not_shorten_a_ledger),
        RIG_TEST(test_a_journal_with_two_histories_is_reported),
        RIG_TEST(test_a_rebuild_refuses_beside_a_writer),
        cmocka_unit_test(test_a_rebuild_fences_an_idle_writer_on_other_metadata),
        RIG_TEST(test_an_idle_writer_on_other_metadata_deletes_nothing),
        RIG_TEST(test_a_writer_on_other_metadata_deletes_no_chunk),
        RIG_TEST(test_a_delete_that_has_begun_stops_at_a_takeover),
        RIG_TEST(test_footers_are_read_while_a_lease_runs_out),
        cmocka_unit_test(test_random_histories_are_rebuilt),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
