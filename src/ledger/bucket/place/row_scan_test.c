// row_scan_test.c - which journals count as needing rows, and whose rows are discarded.
#include <stdio.h>

#include "ledger/bucket/bucket_rows.h"
#include "ledger/bucket/format/node.h"
#include "ledger/bucket/rig.h"

static void put(struct rig *r, const char *path, struct ox_buf give_value)
{
    struct ox_meta_put call = {0};
    ox_op_init(&call.op, r->metas[0]->loop, ox_sim_done, "test");
    ox_meta_put(r->metas[0], &call, path, give_value, OX_META_ABSENT, 0);
    assert_int_equal(ox_sim_wait(r->sim, &call.op), OX_OK);
    ox_buf_unref(&give_value);
}

static void add_journal(struct rig *r, const char *bucket, unsigned journal, struct ox_buf give_node, bool has_row)
{
    char path[100];
    ox_meta_memory_tree_set_rows(r->tree, (struct ox_rows_advice){.budget_percent = 100});
    (void)rig_place(r, 0);
    snprintf(path, sizeof path, BP_ROOT "/%s/journals/%016x", bucket, journal);
    put(r, path, give_node);
    snprintf(path, sizeof path, BP_ROOT "/%s/pending/%016x", bucket, journal);
    put(r, path, ox_buf_empty());
    if (!has_row)
        return;
    struct ox_rows_call row = {
        .kind = OX_ROWS_APPEND, .journal = journal, .object = 1, .value = ox_buf_copy("r", 1), .fence = path};
    ox_op_init(&row.op, r->metas[0]->loop, ox_sim_done, "test");
    ox_meta_rows(r->metas[0], &row);
    assert_int_equal(ox_sim_wait(r->sim, &row.op), OX_OK);
    ox_buf_unref(&row.value);
}

static struct ox_buf node_with(enum bp_rows rows)
{
    return bp_journal_node_encode(&(struct bp_journal_node){.head = 9, .rows = rows, .sealed = rows == BP_ROWS_RESCUED});
}

static enum ox_err count(struct rig *r, size_t *ret)
{
    struct ox_op op;
    struct ox_kv buckets = {0};
    ox_kv_set(&buckets, "a", "");
    ox_kv_set(&buckets, "unused", "");
    ox_kv_set(&buckets, "b", "");
    ox_op_init(&op, r->metas[0]->loop, ox_sim_done, "test");
    ox_bucket_rows_count(r->metas[0], &op, &buckets, ret);
    ox_kv_fini(&buckets);
    return ox_sim_wait(r->sim, &op);
}

static void test_row_scan_counts_by_the_node_unless_that_is_damaged(void **state)
{
    struct rig *r = *state;
    const struct {
        struct ox_buf node;
        bool has_row, counts;
    } cases[] = {
        {node_with(BP_ROWS_NONE), true, false},    {node_with(BP_ROWS_OPEN), false, true},
        {node_with(BP_ROWS_STRANDED), true, true}, {node_with(BP_ROWS_RESCUED), true, false},
        {ox_buf_copy("?", 1), true, true},         {ox_buf_copy("?", 1), false, false},
    };
    size_t wanted = 0, rows = 0, found = 0;
    for (unsigned i = 0; i < OX_COUNT(cases); i++) {
        add_journal(r, i % 2 ? "a" : "b", 0xa0 + i, cases[i].node, cases[i].has_row);
        wanted += cases[i].counts;
        rows += cases[i].has_row;
        assert_int_equal(count(r, &found), OX_OK);
        assert_int_equal(found, wanted);
        assert_int_equal(ox_meta_memory_tree_count_rows(r->tree), rows);
    }
    ox_meta_memory_tree_set_down(r->tree, true);
    assert_int_equal(count(r, &found), OX_E_DISCONNECTED);
    ox_meta_memory_tree_set_down(r->tree, false);
}

static void test_row_scan_discards_the_rows_of_one_bucket(void **state)
{
    struct rig *r = *state;
    struct ox_op op;
    add_journal(r, "a", 1, node_with(BP_ROWS_STRANDED), true);
    add_journal(r, "a", 2, node_with(BP_ROWS_NONE), true);
    add_journal(r, "b", 3, node_with(BP_ROWS_OPEN), true);
    ox_op_init(&op, r->metas[0]->loop, ox_sim_done, "test");
    ox_bucket_rows_discard(r->metas[0], &op, "a");
    assert_int_equal(ox_sim_wait(r->sim, &op), OX_OK);
    assert_int_equal(ox_meta_memory_tree_count_rows(r->tree), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_row_scan_counts_by_the_node_unless_that_is_damaged),
        RIG_TEST(test_row_scan_discards_the_rows_of_one_bucket),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
