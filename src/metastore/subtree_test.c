// subtree_test.c - syncs, listings, reads by the owner and closing, all on a slow store.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/mem.h"
#include "metastore/fixture.h"
#include "metastore/memory.h"
#include "metastore/subtree.h"

#define DELAY_NS (1100 * OX_MS)

struct rig {
    struct fixture f;
    struct ox_meta_memory_tree *tree;
    struct ox_meta *slow, *other;
    struct ox_meta_memory_faults faults;
    struct subtree subtree;
    bool seen[2]; // the leaves a/x and b/x
    struct ox_op sync, second;
    unsigned calls, outcomes; // to the slow store, and of read_done
    size_t names;
    enum ox_err outcome;
    struct ox_op *reading; // by the owner
};

static void rig_choose(struct ox_meta_memory_faults *faults, bool write, const char *path, struct ox_meta_fault *fault)
{
    CONTAINER_OF(faults, struct rig, faults)->calls++;
    (void)write;
    (void)path;
    fault->after_ns = DELAY_NS;
}

static void rig_changed(struct subtree *t, const char *key, const struct ox_meta_get *node)
{
    CONTAINER_OF(t, struct rig, subtree)->seen[*key - 'a'] = node != NULL;
}

static void done(struct ox_op *op)
{
    (void)op;
}

static int setup(void **state)
{
    struct rig *r = *state = ox_malloc(sizeof *r);
    fixture_init(&r->f);
    r->faults.choose = rig_choose;
    r->tree = ox_meta_memory_tree_new();
    r->slow = ox_meta_memory_new(&r->f.loop, r->tree, &r->faults);
    r->other = ox_meta_memory_new(&r->f.loop, r->tree, NULL);
    r->subtree = (struct subtree){.meta = r->slow, .path = "/t", .depth = 2, .changed = rig_changed};
    ox_op_init(&r->sync, &r->f.loop, done, "sync");
    ox_op_init(&r->second, &r->f.loop, done, "sync");
    assert_int_equal(fixture_put(&r->f, r->other, "/t/a/x", "", OX_META_ANY, 0), OX_OK);
    assert_int_equal(fixture_put(&r->f, r->other, "/t/b/x", "", OX_META_ANY, 0), OX_OK);
    return 0;
}

static int teardown(void **state)
{
    struct rig *r = *state;
    struct ox_op close = {0};
    ox_op_init(&close, &r->f.loop, done, "close");
    subtree_close(&r->subtree, &close);
    assert_int_equal(fixture_wait(&r->f, &close), OX_OK);
    assert_false(ox_op_pending(&r->sync) || ox_op_pending(&r->second));
    assert_int_equal(fixture_close(&r->f, r->slow), OX_OK);
    assert_int_equal(fixture_close(&r->f, r->other), OX_OK);
    ox_meta_memory_tree_free(r->tree);
    fixture_fini(&r->f);
    ox_free(r);
    return 0;
}

// fixture_pass would not return, because the rotation never ends.
static void pass(struct rig *r, uint64_t ns)
{
    for (uint64_t end_ns = r->f.now_ns + ns; r->f.now_ns < end_ns; r->f.now_ns += 5 * OX_MS)
        (void)ox_loop_turn(&r->f.loop);
}

// Each of the three levels may have to wait for a read that is in flight. `busy` is read again and again, unless NULL.
static void expect_sync_to_end(struct rig *r, const char *busy)
{
    for (int i = 0; i < 70 && ox_op_pending(&r->sync); i++) {
        pass(r, DELAY_NS / 10);
        if (busy)
            subtree_sync(&r->subtree, NULL, busy);
    }
    assert_false(ox_op_pending(&r->sync));
    assert_int_equal(r->sync.err, OX_OK);
    assert_true(r->seen[0] && r->seen[1]);
}

static void test_sync_ends_although_the_rotation_is_faster_than_the_store(void **state)
{
    struct rig *r = *state;
    subtree_sync(&r->subtree, &r->sync, "");
    expect_sync_to_end(r, NULL);
    pass(r, 10 * OX_SEC);
    subtree_sync(&r->subtree, &r->sync, "");
    expect_sync_to_end(r, NULL);
}

static void test_sync_does_not_wait_for_later_reads(void **state)
{
    struct rig *r = *state;
    subtree_sync(&r->subtree, &r->sync, "");
    expect_sync_to_end(r, "a/x");
}

static void test_sync_waits_for_nodes_that_a_later_sync_has_found_first(void **state)
{
    struct rig *r = *state;
    subtree_sync(&r->subtree, &r->sync, "");
    pass(r, DELAY_NS / 2);
    subtree_sync(&r->subtree, &r->second, "a");
    subtree_sync(&r->subtree, NULL, "b");
    expect_sync_to_end(r, NULL);
}

static void rig_listed(struct subtree *t, char *const *names, size_t count)
{
    (void)names;
    CONTAINER_OF(t, struct rig, subtree)->names = count;
}

static void rig_read(struct subtree *t, struct ox_op *op)
{
    struct rig *r = CONTAINER_OF(t, struct rig, subtree);
    assert_null(r->reading);
    ox_op_begin(op);
    r->reading = op;
}

static void rig_finish_read(struct rig *r, enum ox_err err)
{
    ox_op_finish(r->reading, err);
    r->reading = NULL;
    pass(r, 10 * OX_MS);
}

static void rig_read_done(struct subtree *t, enum ox_err err)
{
    struct rig *r = CONTAINER_OF(t, struct rig, subtree);
    r->outcomes++;
    r->outcome = err;
}

static void rig_follow(struct rig *r, const char *path)
{
    char *copy = ox_strdup(path);
    r->subtree.path = copy;
    r->subtree.depth = 0;
    r->subtree.changed = NULL;
    r->subtree.read_done = rig_read_done;
    r->subtree.rotate_ns = OX_FOREVER;
    subtree_sync(&r->subtree, &r->sync, "");
    ox_free(copy);
}

static void test_listing_costs_one_read_for_each_change(void **state)
{
    struct rig *r = *state;
    r->subtree.listed = rig_listed;
    rig_follow(r, "/t");
    pass(r, 20 * OX_SEC);
    assert_int_equal(r->names, 2);
    assert_int_equal(r->calls, 1);
    assert_int_equal(fixture_put(&r->f, r->other, "/t/a", "changed", OX_META_ANY, 0), OX_OK);
    assert_int_equal(fixture_put(&r->f, r->other, "/t/c", "", OX_META_ANY, 0), OX_OK);
    pass(r, 20 * OX_SEC);
    assert_int_equal(r->names, 3);
    assert_int_equal(r->calls, 2);
}

static void test_missing_node_has_no_children(void **state)
{
    struct rig *r = *state;
    r->subtree.listed = rig_listed;
    r->names = 1;
    rig_follow(r, "/none");
    pass(r, 2 * DELAY_NS);
    assert_int_equal(r->names, 0);
    assert_int_equal(r->outcome, OX_E_NOT_FOUND);
    assert_int_equal(r->sync.err, OX_OK);
}

static void test_failed_read_is_reported_and_repeated(void **state)
{
    struct rig *r = *state;
    r->subtree.read = rig_read;
    r->subtree.retry_ns = OX_SEC;
    rig_follow(r, "/t");
    rig_finish_read(r, OX_E_DISCONNECTED);
    assert_int_equal(r->outcome, OX_E_DISCONNECTED);
    assert_int_equal(r->sync.err, OX_E_DISCONNECTED);
    pass(r, OX_SEC / 2);
    assert_null(r->reading);
    pass(r, OX_SEC);
    rig_finish_read(r, OX_OK);
    assert_int_equal(r->outcome, OX_OK);
    assert_int_equal(r->calls, 0);
}

static void test_pause_delays_events_but_not_syncs(void **state)
{
    struct rig *r = *state;
    r->subtree.read = rig_read;
    rig_follow(r, "/t");
    subtree_pace(&r->subtree, 100000);
    assert_int_equal(fixture_put(&r->f, r->other, "/t/c", "", OX_META_ANY, 0), OX_OK);
    rig_finish_read(r, OX_OK);
    pass(r, OX_SEC / 2);
    assert_null(r->reading);
    pass(r, OX_SEC);
    rig_finish_read(r, OX_OK);
    subtree_sync(&r->subtree, NULL, "");
    rig_finish_read(r, OX_OK);
    pass(r, 5 * OX_SEC);
    assert_null(r->reading);
}

static void test_close_without_waiting_abandons_the_reads_in_flight(void **state)
{
    struct rig *r = *state;
    subtree_sync(&r->subtree, &r->sync, "");
    subtree_sync(&r->subtree, &r->second, "a/x");
    subtree_close(&r->subtree, NULL);
    pass(r, 5 * DELAY_NS);
    assert_int_equal(r->sync.err, OX_E_SHUTDOWN);
    assert_int_equal(r->second.err, OX_E_SHUTDOWN);
    assert_false(r->seen[0] || r->seen[1]);
    subtree_sync(&r->subtree, &r->sync, "");
    expect_sync_to_end(r, NULL);
}

static void rig_close_on_change(struct subtree *t, const char *key, const struct ox_meta_get *node)
{
    rig_changed(t, key, node);
    CONTAINER_OF(t, struct rig, subtree)->outcomes = 0;
    subtree_close(t, NULL);
}

static void test_callback_may_close(void **state)
{
    struct rig *r = *state;
    r->subtree.changed = rig_close_on_change;
    r->subtree.read_done = rig_read_done;
    subtree_sync(&r->subtree, &r->sync, "");
    pass(r, 5 * DELAY_NS);
    assert_true(r->seen[0] != r->seen[1]);
    assert_int_equal(r->outcomes, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_sync_ends_although_the_rotation_is_faster_than_the_store, setup, teardown),
        cmocka_unit_test_setup_teardown(test_sync_does_not_wait_for_later_reads, setup, teardown),
        cmocka_unit_test_setup_teardown(test_sync_waits_for_nodes_that_a_later_sync_has_found_first, setup, teardown),
        cmocka_unit_test_setup_teardown(test_listing_costs_one_read_for_each_change, setup, teardown),
        cmocka_unit_test_setup_teardown(test_missing_node_has_no_children, setup, teardown),
        cmocka_unit_test_setup_teardown(test_failed_read_is_reported_and_repeated, setup, teardown),
        cmocka_unit_test_setup_teardown(test_pause_delays_events_but_not_syncs, setup, teardown),
        cmocka_unit_test_setup_teardown(test_close_without_waiting_abandons_the_reads_in_flight, setup, teardown),
        cmocka_unit_test_setup_teardown(test_callback_may_close, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
