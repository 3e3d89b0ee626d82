// update_test.c - an update never overwrites a value that its change has not seen.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/mem.h"
#include "metastore/fixture.h"
#include "metastore/memory.h"
#include "metastore/update.h"

struct rig {
    struct fixture f;
    struct ox_meta_memory_tree *tree;
    struct ox_meta *meta;
    struct ox_meta_memory_faults faults;
    bool loses_answer; // of the next write
    bool fails_reads;
};

static void rig_choose(struct ox_meta_memory_faults *faults, bool write, const char *path, struct ox_meta_fault *fault)
{
    (void)path;
    struct rig *r = CONTAINER_OF(faults, struct rig, faults);
    if (write && r->loses_answer) {
        fault->outcome = OX_META_FAIL_AFTER;
        r->loses_answer = false;
    } else if (!write && r->fails_reads) {
        fault->outcome = OX_META_FAIL_BEFORE;
    }
}

static int setup(void **state)
{
    struct rig *r = *state = ox_malloc(sizeof *r);
    fixture_init(&r->f);
    r->faults.choose = rig_choose;
    r->tree = ox_meta_memory_tree_new();
    r->meta = ox_meta_memory_new(&r->f.loop, r->tree, &r->faults);
    return 0;
}

static int teardown(void **state)
{
    struct rig *r = *state;
    assert_int_equal(fixture_close(&r->f, r->meta), OX_OK);
    ox_meta_memory_tree_free(r->tree);
    fixture_fini(&r->f);
    ox_free(r);
    return 0;
}

static void done(struct ox_op *op)
{
    (void)op;
}

static void start(struct rig *r, struct ox_meta_update *u, ox_meta_change_fn change)
{
    ox_op_init(&u->op, &r->f.loop, done, "update");
    ox_meta_update(r->meta, u, "/a", change);
}

static enum ox_err append_x(struct ox_meta_update *u)
{
    struct ox_buf parts[] = {u->value, ox_buf_static("x", 1)};
    return ox_meta_update_put(u, ox_buf_join(parts, 2));
}

static enum ox_err remove_node(struct ox_meta_update *u)
{
    return u->exists ? ox_meta_update_delete(u) : OX_OK;
}

static enum ox_err refuse(struct ox_meta_update *u)
{
    (void)u;
    return OX_E_CORRUPT;
}

static void test_update_concurrent_changes_all_take_effect(void **state)
{
    struct rig *r = *state;
    struct ox_meta_update u[3] = {0};
    for (size_t i = 0; i < OX_COUNT(u); i++)
        start(r, &u[i], append_x);
    for (size_t i = 0; i < OX_COUNT(u); i++) {
        assert_int_equal(fixture_wait(&r->f, &u[i].op), OX_OK);
        assert_true(u[i].written);
        assert_int_equal(u[i].stat.version, i);
    }
    expect_node(&r->f, r->meta, "/a", "xxx", 2);
}

static void test_update_gives_up_after_its_attempts(void **state)
{
    struct rig *r = *state;
    struct ox_meta_update first = {0}, second = {.attempts_max = 1};
    start(r, &first, append_x);
    start(r, &second, append_x);
    assert_int_equal(fixture_wait(&r->f, &second.op), OX_E_BAD_VERSION);
    assert_false(second.written);
    expect_node(&r->f, r->meta, "/a", "x", 0);
}

static void test_update_with_a_lost_answer_takes_effect_once(void **state)
{
    struct rig *r = *state;
    struct ox_meta_update u = {0};
    r->loses_answer = true;
    start(r, &u, append_x);
    assert_int_equal(fixture_wait(&r->f, &u.op), OX_OK);
    expect_node(&r->f, r->meta, "/a", "x", 0);
}

static void test_update_reads_again_after_a_concurrent_delete(void **state)
{
    struct rig *r = *state;
    struct ox_meta_update first = {0}, second = {0};
    assert_int_equal(fixture_put(&r->f, r->meta, "/a", "x", OX_META_ABSENT, 0), OX_OK);
    start(r, &first, remove_node);
    start(r, &second, remove_node);
    assert_int_equal(fixture_wait(&r->f, &second.op), OX_OK);
    assert_true(first.written && !second.written && !second.exists);
    expect_none(&r->f, r->meta, "/a");
}

static void test_update_writes_nothing_after_an_error(void **state)
{
    struct rig *r = *state;
    struct ox_meta_update u = {0};
    start(r, &u, refuse);
    assert_int_equal(fixture_wait(&r->f, &u.op), OX_E_CORRUPT);
    r->fails_reads = true;
    start(r, &u, append_x);
    assert_int_equal(fixture_wait(&r->f, &u.op), OX_E_DISCONNECTED);
    r->fails_reads = false;
    expect_none(&r->f, r->meta, "/a");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_update_concurrent_changes_all_take_effect, setup, teardown),
        cmocka_unit_test_setup_teardown(test_update_gives_up_after_its_attempts, setup, teardown),
        cmocka_unit_test_setup_teardown(test_update_with_a_lost_answer_takes_effect_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_update_reads_again_after_a_concurrent_delete, setup, teardown),
        cmocka_unit_test_setup_teardown(test_update_writes_nothing_after_an_error, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
