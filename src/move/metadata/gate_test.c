// gate_test.c - a gate hides a changed fence and a changed store from its callers.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "metastore/fixture.h"
#include "metastore/memory.h"
#include "move/metadata/changes.h"
#include "move/metadata/gate.h"
#include "move/metadata/record.h"

struct rig {
    struct fixture f;
    struct ox_meta_memory_tree *old_tree, *new_tree;
    struct ox_meta *old_store, *new_store, *meta;
    struct gate gate;
    unsigned fenced;
    struct ox_loop_body loop_body;
    uint64_t draws;
};

static void ignore(struct ox_op *op)
{
    (void)op;
}

static void rig_fenced(struct gate *g)
{
    CONTAINER_OF(g, struct rig, gate)->fenced++;
}

static uint64_t rig_random(struct ox_loop *loop)
{
    return CONTAINER_OF(loop, struct rig, f.loop)->draws++;
}

static int rig_open(void **state)
{
    struct rig *r = *state = ox_malloc(sizeof *r);
    fixture_init(&r->f);
    r->loop_body = *r->f.loop.body;
    r->loop_body.random = rig_random;
    r->f.loop.body = &r->loop_body;
    r->old_tree = ox_meta_memory_tree_new();
    r->new_tree = ox_meta_memory_tree_new();
    r->old_store = ox_meta_memory_new(&r->f.loop, r->old_tree, NULL);
    r->new_store = ox_meta_memory_new(&r->f.loop, r->new_tree, NULL);
    assert_int_equal(fixture_put(&r->f, r->old_store, MOVE_FENCE_PATH, "i", OX_META_ABSENT, 0), OX_OK);
    r->gate.fenced = rig_fenced;
    gate_init(&r->gate, r->old_store);
    r->meta = &r->gate.store.base;
    return 0;
}

static int rig_close(void **state)
{
    struct rig *r = *state;
    assert_int_equal(fixture_close(&r->f, r->old_store), OX_OK);
    assert_int_equal(fixture_close(&r->f, r->new_store), OX_OK);
    gate_fini(&r->gate);
    ox_meta_memory_tree_free(r->old_tree);
    ox_meta_memory_tree_free(r->new_tree);
    fixture_fini(&r->f);
    ox_free(r);
    return 0;
}

static void test_gate_repeats_the_calls_behind_a_fenced_write_in_order(void **state)
{
    struct rig *r = *state;
    struct ox_meta_put create, replace;
    struct ox_meta_get get;
    gate_resume(&r->gate, GATE_OPEN, 0);
    assert_int_equal(fixture_put(&r->f, r->old_store, MOVE_FENCE_PATH, "i", 0, 0), OX_OK);
    ox_op_init(&create.op, &r->f.loop, ignore, "create");
    ox_op_init(&replace.op, &r->f.loop, ignore, "replace");
    ox_op_init(&get.op, &r->f.loop, ignore, "get");
    ox_meta_put(r->meta, &create, "/a", ox_buf_static("1", 1), OX_META_ABSENT, 0);
    ox_meta_put(r->meta, &replace, "/a", ox_buf_static("2", 1), 0, 0);
    ox_meta_get(r->meta, &get, "/a");
    fixture_run(&r->f);
    assert_true(r->fenced > 0 && ox_op_pending(&create.op) && ox_op_pending(&replace.op) && ox_op_pending(&get.op));
    expect_none(&r->f, r->old_store, "/a");
    gate_resume(&r->gate, GATE_OPEN, 1);
    assert_int_equal(fixture_wait(&r->f, &get.op), OX_OK);
    assert_true(create.op.err == OX_OK && replace.op.err == OX_OK && ox_buf_equal(get.value, ox_buf_static("2", 1)));
    ox_buf_unref(&get.value);
}

static void test_gate_records_only_the_writes_that_take_effect(void **state)
{
    struct rig *r = *state;
    struct move_paths paths = {0};
    struct ox_op op;
    gate_resume(&r->gate, GATE_RECORDING, 0);
    assert_int_equal(fixture_put(&r->f, r->meta, "/a/b", "1", OX_META_ABSENT, 0), OX_OK);
    assert_int_equal(fixture_put(&r->f, r->meta, "/c", "1", 7, 0), OX_E_BAD_VERSION);
    assert_int_equal(fixture_del(&r->f, r->meta, "/a/b", 0), OX_OK);
    ox_op_init(&op, &r->f.loop, ignore, "take");
    changes_take(r->old_store, &op, 0, &paths);
    assert_int_equal(fixture_wait(&r->f, &op), OX_OK);
    const char *wanted[] = {MOVE_FENCE_PATH, "/oxbow", "/a/b", "/a"};
    assert_int_equal(paths.count, OX_COUNT(wanted));
    for (size_t i = 0; i < OX_COUNT(wanted); i++)
        assert_string_equal(paths.items[i], wanted[i]);
    expect_children(&r->f, r->old_store, MOVE_CHANGES_PATH, "");
    move_paths_fini(&paths);
}

static uint64_t rig_owner(struct rig *r, const char *path)
{
    struct ox_meta_stat stat;
    char *value;
    assert_int_equal(fixture_get(&r->f, r->meta, path, &value, &stat), OX_OK);
    ox_free(value);
    return stat.ephemeral_session;
}

static void test_gate_keeps_its_session_id_where_another_session_has_that_id(void **state)
{
    struct rig *r = *state;
    uint64_t id = r->meta->session_id;
    struct ox_meta *own = ox_meta_memory_new(&r->f.loop, r->new_tree, NULL);
    assert_int_equal(r->new_store->session_id, id);
    assert_int_equal(fixture_put(&r->f, r->new_store, "/other", "", OX_META_ABSENT, OX_META_EPHEMERAL), OX_OK);
    assert_int_equal(fixture_put(&r->f, own, "/own", "", OX_META_ABSENT, OX_META_EPHEMERAL), OX_OK);
    gate_switch(&r->gate, own);
    gate_resume(&r->gate, GATE_OPEN, OX_META_ANY);
    assert_int_equal(r->meta->session_id, id);
    assert_int_equal(rig_owner(r, "/own"), id);
    assert_true(rig_owner(r, "/other") != id && rig_owner(r, "/other") != 0);
    assert_int_equal(fixture_close(&r->f, own), OX_OK);
}

static enum ox_err rig_trim_rows(struct rig *r)
{
    struct ox_rows_call call = {.kind = OX_ROWS_TRIM, .journal = 1};
    ox_op_init(&call.op, &r->f.loop, ignore, "test");
    ox_meta_rows(r->meta, &call);
    return fixture_wait(&r->f, &call.op);
}

static void rig_pause(struct rig *r)
{
    struct ox_op op;
    ox_op_init(&op, &r->f.loop, ignore, "test");
    gate_pause(&r->gate, &op);
    assert_int_equal(fixture_wait(&r->f, &op), OX_OK);
}

static void test_gate_passes_rows_on_but_advises_against_them_during_a_move(void **state)
{
    struct rig *r = *state;
    ox_meta_memory_tree_set_rows(r->old_tree, (struct ox_rows_advice){.budget_percent = 40});
    gate_resume(&r->gate, GATE_OPEN, 0);
    assert_int_equal(ox_meta_rows_advice(r->meta).budget_percent, 40);
    rig_pause(r);
    gate_resume(&r->gate, GATE_RECORDING, 0);
    assert_string_equal(ox_meta_rows_advice(r->meta).obstacle, "metadata_move");
    rig_pause(r);
    assert_string_equal(ox_meta_rows_advice(r->meta).obstacle, "metadata_move");
    assert_int_equal(rig_trim_rows(r), OX_OK);

    gate_switch(&r->gate, r->new_store);
    assert_int_equal(rig_trim_rows(r), OX_E_UNSUPPORTED);
    ox_meta_memory_disconnect(r->new_store);
    fixture_run(&r->f);
    assert_string_equal(ox_meta_rows_advice(r->meta).obstacle, "unsupported");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_gate_repeats_the_calls_behind_a_fenced_write_in_order, rig_open, rig_close),
        cmocka_unit_test_setup_teardown(test_gate_records_only_the_writes_that_take_effect, rig_open, rig_close),
        cmocka_unit_test_setup_teardown(test_gate_keeps_its_session_id_where_another_session_has_that_id, rig_open, rig_close),
        cmocka_unit_test_setup_teardown(test_gate_passes_rows_on_but_advises_against_them_during_a_move, rig_open, rig_close),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
