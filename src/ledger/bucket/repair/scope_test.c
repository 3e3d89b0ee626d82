// scope_test.c - a quick rebuild does not believe the node of a ledger that an earlier rebuild has found to be gone.
#include "ledger/bucket/rig.h"

#define WINDOW_NS (700 * OX_SEC)

static void user_describe(struct ox_bucket_user *user, struct ox_bucket_user_info *info)
{
    (void)user;
    *info = (struct ox_bucket_user_info){.broker = "b:80", .address = "a:1/db", .serving = true};
}

// Ledgers 1 and 2 are open, and have one chunk each. A quick rebuild needs the writer's heartbeats.
static void write_chunks(struct rig *r, struct ox_ledger **first, struct ox_ledger **second)
{
    static struct ox_bucket_user user = {user_describe};
    r->params.user = &user;
    r->params.instance = "ours";
    rig_mark(r, 0, 0);
    rig_mark(r, 0, 1);
    *first = rig_write(r, 0, 1, 1);
    *second = rig_write(r, 0, 2, 1);
    ox_sim_run_for(r->sim, WINDOW_NS);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/"), 2);
}

// The metadata loses the delete of ledger 1, and the repack after it. No note names a ledger as touched.
static void lose_delete(struct rig *r, bool has_tail)
{
    struct ox_ledger *deleted, *kept;
    struct ox_meta_memory_tree *backup = ox_meta_memory_tree_new();
    write_chunks(r, &deleted, &kept);
    if (has_tail)
        assert_int_equal(rig_append(r, deleted, 10), OX_OK);
    assert_int_equal(rig_close(r, deleted), OX_OK);
    assert_int_equal(rig_close(r, kept), OX_OK);
    ox_meta_memory_tree_copy(backup, r->tree);
    assert_int_equal(rig_delete(r, 0, 1), OX_OK);
    ox_sim_run_for(r->sim, WINDOW_NS);
    rig_crash(r, 0);
    ox_meta_memory_tree_copy(r->tree, backup);
    ox_meta_memory_tree_free(backup);
}

static void expect_gone(struct rig *r, bool is_quick)
{
    struct ox_rebuild op = {.takes_over = true, .is_quick = is_quick};
    assert_int_equal(rig_rebuild(r, 0, &op), OX_OK);
    bool is_gone = ox_ranges_has(&op.gone, 1), believes_other = ox_ranges_has(&op.believed, 2);
    size_t losses = op.losses.count;
    ox_rebuild_fini(&op);
    rig_disconnect(r, 0);
    assert_int_equal(believes_other, is_quick);
    assert_true(is_gone);
    assert_int_equal(losses, 0);
}

static void test_a_ledger_with_the_note_of_a_delete_stays_gone(void **state)
{
    lose_delete(*state, false);
    expect_gone(*state, false);
    expect_gone(*state, true);
}

// Between the two rebuilds, the leader retires the journal, and the note of the delete expires.
static void test_a_ledger_that_ends_in_trimmed_objects_stays_gone(void **state)
{
    struct rig *r = *state;
    lose_delete(r, true);
    expect_gone(r, false);
    rig_lead(r, 0, 15 * OX_SEC);
    assert_int_equal(rig_count_nodes(r, "pending/"), 0);
    rig_disconnect(r, 0);
    assert_true(ox_sim_bucket_lose(r->bucket, rig_key(r, "d/", 0)));
    expect_gone(r, true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_a_ledger_with_the_note_of_a_delete_stays_gone),
        RIG_TEST(test_a_ledger_that_ends_in_trimmed_objects_stays_gone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
