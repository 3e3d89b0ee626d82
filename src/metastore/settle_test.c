// settle_test.c - settled writes report what really happened to them.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/mem.h"
#include "metastore/fixture.h"
#include "metastore/memory.h"
#include "metastore/settle.h"

struct rig {
    struct fixture f;
    struct ox_meta_memory_tree *tree;
    struct ox_meta *meta;
    struct ox_meta_memory_faults faults;
    const char *fates; // of the next calls: 'a' the answer is lost, 'r' the request is lost, 'd' disconnected, '.' none
};

static void rig_choose(struct ox_meta_memory_faults *faults, bool write, const char *path, struct ox_meta_fault *fault)
{
    (void)write;
    (void)path;
    struct rig *r = CONTAINER_OF(faults, struct rig, faults);
    switch (*r->fates ? *r->fates++ : '.') {
    case 'a': fault->outcome = OX_META_FAIL_AFTER; break;
    case 'r': fault->outcome = OX_META_FAIL_UNKNOWN; break;
    case 'd': fault->outcome = OX_META_FAIL_BEFORE; break;
    default: break;
    }
}

static int setup(void **state)
{
    struct rig *r = *state = ox_malloc(sizeof *r);
    fixture_init(&r->f);
    r->fates = "";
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

static enum ox_err put(struct rig *r, const char *fates, const char *letter, int64_t expected, int flags)
{
    struct ox_meta_put op = {0};
    r->fates = fates;
    ox_op_init(&op.op, &r->f.loop, done, "put");
    ox_meta_put_settled(r->meta, &op, "/a", ox_buf_static(letter, 1), expected, flags);
    if (fixture_wait(&r->f, &op.op) == OX_OK) {
        assert_int_equal(op.stat.version, expected + 1);
        expect_node(&r->f, r->meta, "/a", letter, expected + 1);
    }
    return op.op.err;
}

static void test_put_and_delete_take_effect_once(void **state)
{
    struct rig *r = *state;
    assert_int_equal(put(r, "a", "x", OX_META_ABSENT, 0), OX_OK);
    assert_int_equal(put(r, "r", "y", 0, 0), OX_OK);
    assert_int_equal(put(r, "raa", "z", 1, 0), OX_OK);
    struct ox_meta_del del = {0};
    r->fates = "a";
    ox_op_init(&del.op, &r->f.loop, done, "delete");
    ox_meta_del_settled(r->meta, &del, "/a", 2);
    assert_int_equal(fixture_wait(&r->f, &del.op), OX_OK);
    expect_none(&r->f, r->meta, "/a");
}

static void test_conflicts_and_outages_are_not_taken_for_success(void **state)
{
    struct rig *r = *state;
    assert_int_equal(put(r, "", "x", OX_META_ABSENT, 0), OX_OK);
    assert_int_equal(put(r, "", "x", OX_META_ABSENT, 0), OX_E_BAD_VERSION);
    assert_int_equal(put(r, "r", "y", OX_META_ABSENT, 0), OX_E_BAD_VERSION);
    assert_int_equal(put(r, "r", "x", OX_META_ABSENT, OX_META_EPHEMERAL), OX_E_BAD_VERSION);
    assert_int_equal(put(r, "d", "y", 0, 0), OX_E_DISCONNECTED);
    assert_int_equal(put(r, "rrrrr", "y", 0, 0), OX_E_UNKNOWN_OUTCOME);
    assert_int_equal(put(r, "ad", "y", 0, 0), OX_E_UNKNOWN_OUTCOME);
    assert_int_equal(put(r, "a.d", "z", 1, 0), OX_E_UNKNOWN_OUTCOME);
}

static void test_multi_needs_every_step_to_match(void **state)
{
    struct rig *r = *state;
    struct ox_meta_step steps[] = {{.kind = OX_META_PUT, .path = "/a", .expected = OX_META_ABSENT},
                                   {.kind = OX_META_PUT, .path = "/b", .expected = OX_META_ABSENT}};
    struct ox_meta_multi multi = {.steps = steps, .count = OX_COUNT(steps)};
    ox_op_init(&multi.op, &r->f.loop, done, "multi");
    r->fates = "a";
    ox_meta_multi_settled(r->meta, &multi);
    assert_int_equal(fixture_wait(&r->f, &multi.op), OX_OK);
    steps[1].path = "/c";
    r->fates = "r";
    ox_meta_multi_settled(r->meta, &multi);
    assert_int_equal(fixture_wait(&r->f, &multi.op), OX_E_BAD_VERSION);
    expect_children(&r->f, r->meta, "/", "a,b");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_put_and_delete_take_effect_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_conflicts_and_outages_are_not_taken_for_success, setup, teardown),
        cmocka_unit_test_setup_teardown(test_multi_needs_every_step_to_match, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
