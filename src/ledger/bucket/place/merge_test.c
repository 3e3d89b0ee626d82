// merge_test.c - small chunks are merged, and no reader, crash, sweep or restore loses an entry by that.
#include "ledger/bucket/pack/merge.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "ledger/bucket/rig.h"
#include "ledger/router.h"

#define WINDOW_NS (10 * OX_SEC)

static struct rig *rig_of(void **state, bool merges)
{
    struct rig *r = *state;
    r->params.config.window_ns = WINDOW_NS;
    r->params.config.merge_chunks = merges ? ox_bucket_place_config_default().merge_chunks : 0;
    return r;
}

static size_t count_chunks(struct rig *r)
{
    return ox_sim_bucket_count(r->bucket, "c/");
}

static struct ox_ledger *add_chunks(struct rig *r, struct ox_ledger *l, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        assert_int_equal(rig_append(r, l, 2), OX_OK);
        ox_sim_run_for(r->sim, WINDOW_NS + OX_SEC);
    }
    return l;
}

// Closes ledger 1 with so many chunks of two entries. Their merge is still to come.
static void write_closed(struct rig *r, size_t chunks)
{
    assert_int_equal(rig_close(r, add_chunks(r, rig_write(r, 0, 1, 0), chunks)), OX_OK);
    assert_int_equal(count_chunks(r), chunks);
}

static void expect_chunks(struct rig *r, size_t count)
{
    ox_sim_run_for(r->sim, WINDOW_NS);
    assert_int_equal(count_chunks(r), count);
}

static void run_to(struct rig *r, const char *point, enum ox_sim_crash how)
{
    ox_sim_arm(r->nodes[0], point, 1, how);
    for (uint64_t end_ns = ox_sim_now(r->sim) + WINDOW_NS; ox_sim_armed(r->nodes[0]); (void)ox_sim_step(r->sim))
        assert_true(ox_sim_now(r->sim) < end_ns);
}

// ---- the choice

// Applies all merges that are due, and returns the bytes that they copy.
static uint64_t node_merge(const struct ox_bucket_place_config *config, struct bp_node *node)
{
    uint64_t copied = 0;
    for (struct bp_run run = bp_merge_choose(config, node, 0); run.from < run.to; run = bp_merge_choose(config, node, 0)) {
        struct bp_extent *blocks = node->packed.items;
        assert_true(run.to - run.from >= 2);
        for (size_t i = run.from + 1; i < run.to; i++) {
            blocks[run.from].count += blocks[i].count;
            blocks[run.from].bytes += blocks[i].bytes;
        }
        assert_true(blocks[run.from].bytes <= config->chunk_bytes);
        copied += blocks[run.from].bytes;
        for (size_t i = run.to; i < node->packed.count; i++)
            blocks[run.from + 1 + i - run.to] = blocks[i];
        node->packed.count -= run.to - run.from - 1;
    }
    return copied;
}

static void test_a_week_of_repacks_leaves_few_chunks_and_copies_little(void **state)
{
    static const struct {
        uint32_t bytes, copies_max;
    } cases[] = {{20, 6}, {2000, 6}, {20000, 3}, {100000, 1}, {1000000, 1}, {2u << 20, 0}};
    const struct ox_bucket_place_config config = ox_bucket_place_config_default();
    (void)state;
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct bp_node node = {.journal = 1};
        uint64_t written = 0, copied = 0;
        for (int64_t window = 0; window < INT64_C(7) * 144; window++) {
            bp_extents_add(&node.packed, (struct bp_extent){window, 1, .bytes = cases[i].bytes});
            written += cases[i].bytes;
            copied += node_merge(&config, &node);
            assert_true(node.packed.count < config.merge_chunks + 2 * written / config.block_bytes);
        }
        node.state = BP_CLOSED;
        copied += node_merge(&config, &node);
        assert_true(node.packed.count <= 1 + written / config.block_bytes);
        assert_in_range(copied, 0, written * cases[i].copies_max);
        bp_node_fini(&node);
    }
}

// ---- merging

static void test_readers_with_an_old_node_read_on(void **state)
{
    struct rig *r = rig_of(state, true);
    struct ox_ledger *writer = add_chunks(r, rig_write(r, 0, 1, 0), 23), *early, *late;
    expect_chunks(r, 23);
    assert_int_equal(rig_open(r, 1, 1, OX_OPEN_READ_ONLY, &early), OX_OK);
    add_chunks(r, writer, 1);
    expect_chunks(r, 1);
    assert_int_equal(rig_close(r, add_chunks(r, writer, 3)), OX_OK);
    assert_int_equal(rig_open(r, 2, 1, OX_OPEN_READ_ONLY, &late), OX_OK);
    expect_chunks(r, 1);
    assert_int_equal(rig_read_all(r, early), OX_OK);
    assert_int_equal(rig_read_all(r, late), OX_OK);
    assert_int_equal(rig_read_all(r, writer), OX_OK);
    assert_int_equal(rig_verify(r, 1, 1), 54);
}

struct user {
    struct ox_bucket_user user;
    bool serving;
};

static void user_describe(struct ox_bucket_user *user, struct ox_bucket_user_info *info)
{
    info->serving = CONTAINER_OF(user, struct user, user)->serving;
}

static void test_the_leader_merges_what_an_earlier_release_has_left(void **state)
{
    struct rig *r = rig_of(state, false);
    struct user user = {{user_describe}, false};
    write_closed(r, 300);
    rig_of(state, true)->params.user = &user.user;
    rig_lead(r, 1, 3 * WINDOW_NS);
    expect_chunks(r, 300);
    user.serving = true;
    expect_chunks(r, 1);
    assert_int_equal(rig_verify(r, 0, 1), 600);
    rig_disconnect(r, 1);
}

static void test_a_damaged_or_missing_chunk_stays_as_it_is(void **state)
{
    struct rig *r = rig_of(state, true);
    write_closed(r, 5);
    ox_sim_bucket_damage(r->bucket, rig_key(r, "c/", 2), 5);
    expect_chunks(r, 3);
    struct ox_buf kept = ox_buf_ref(*ox_sim_bucket_find(r->bucket, r->key));
    assert_true(ox_sim_bucket_lose(r->bucket, r->key));
    rig_lead(r, 1, 2 * WINDOW_NS);
    expect_chunks(r, 2);
    ox_sim_bucket_store(r->bucket, r->key, kept);
    ox_sim_bucket_damage(r->bucket, r->key, 5);
    ox_buf_unref(&kept);
    assert_int_equal(rig_verify(r, 1, 1), 10);
}

static void lose_new_chunk(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    struct rig *r = ctx;
    (void)fate;
    if (call->request.verb == OX_BUCKET_PUT && ox_starts_with(call->key, "c/"))
        snprintf(r->key, sizeof r->key, "%s", call->key);
    else
        (void)ox_sim_bucket_lose(r->bucket, r->key);
}

static void test_the_sources_stay_until_the_result_is_read_back(void **state)
{
    struct rig *r = rig_of(state, true);
    write_closed(r, 3);
    r->faults->choose = lose_new_chunk;
    r->faults->ctx = r;
    ox_sim_run_for(r->sim, 2 * OX_SEC);
    expect_chunks(r, 3);
    r->faults->choose = NULL;
    expect_chunks(r, 1);
    assert_int_equal(rig_verify(r, 1, 1), 6);
}

static void refuse_advance(struct ox_generations *g, struct ox_op *op, uint32_t place)
{
    (void)g;
    (void)place;
    ox_op_complete(op, OX_E_BUCKET_DENIED);
}

static void test_the_sources_stay_until_the_generation_has_advanced(void **state)
{
    struct rig *r = rig_of(state, true);
    struct ox_router router = {.generations = &(struct ox_generations){.advance = refuse_advance}};
    write_closed(r, 3);
    r->places[0]->router = &router;
    ox_sim_run_for(r->sim, 2 * WINDOW_NS);
    r->places[0]->router = NULL;
    assert_int_equal(count_chunks(r), 4);
    expect_chunks(r, 1);
}

static void freeze_before_record(struct rig *r)
{
    write_closed(r, 3);
    run_to(r, "bucket.merge.after_upload", OX_SIM_CRASH_NONE);
    ox_sim_node_freeze(r->nodes[0], true);
}

static void test_a_merge_cannot_record_a_chunk_that_was_swept(void **state)
{
    struct rig *r = rig_of(state, true);
    freeze_before_record(r);
    rig_sweep(rig_of(state, false), 1);
    assert_int_equal(count_chunks(r), 3);
    bp_place_of(r->places[0])->config.merge_chunks = 0; // a second attempt would hide what the first one does
    ox_sim_node_freeze(r->nodes[0], false);
    ox_sim_run_for(r->sim, WINDOW_NS);
    expect_chunks(r, 3);
    assert_int_equal(rig_verify(r, 1, 1), 6);
}

static void test_a_delete_during_a_merge_leaves_nothing(void **state)
{
    struct rig *r = rig_of(state, true);
    freeze_before_record(r);
    assert_int_equal(rig_delete(r, 1, 1), OX_OK);
    ox_sim_node_freeze(r->nodes[0], false);
    expect_chunks(r, 0);
}

static void test_a_delete_after_an_interrupted_merge_leaves_nothing(void **state)
{
    struct rig *r = rig_of(state, true);
    write_closed(r, 3);
    run_to(r, "bucket.merge.after_record", OX_SIM_CRASH_PROCESS);
    rig_crash(r, 0);
    assert_int_equal(rig_delete(r, 1, 1), OX_OK);
    expect_chunks(r, 0);
}

// ---- restores

static void rebuild(struct rig *r, size_t losses)
{
    struct ox_rebuild op = {.takes_over = true};
    uint32_t merge_chunks = r->params.config.merge_chunks;
    r->params.config.merge_chunks = 0;
    assert_int_equal(rig_rebuild(r, 0, &op), OX_OK);
    assert_int_equal(op.losses.count + op.gone.count, losses);
    ox_rebuild_fini(&op);
    rig_disconnect(r, 0);
    r->params.config.merge_chunks = merge_chunks;
}

// The ledger gets three small chunks, a large one and two small ones. The backup has `known` of them, or all merges.
static void check_restore(const char *point, size_t known)
{
    struct rig rig, *r = &rig;
    struct ox_meta_memory_tree *backup = ox_meta_memory_tree_new();
    rig_init(r, 1);
    rig_of(&(void *){r}, false)->params.config.block_bytes = 10000;
    struct ox_ledger *l = rig_write(r, 1, 1, 0);
    for (size_t i = 0; i <= 6; i++) {
        if (i == known)
            ox_meta_memory_tree_copy(backup, r->tree);
        if (i == 3)
            assert_int_equal(rig_append(r, l, 200), OX_OK);
        add_chunks(r, l, i < 6);
    }
    rig_crash(r, 1);
    assert_int_equal(rig_verify(rig_of(&(void *){r}, true), 0, 1), 212);
    if (point)
        run_to(r, point, OX_SIM_CRASH_PROCESS);
    else
        expect_chunks(r, 3);
    rig_crash(r, 0);
    if (known <= 6)
        ox_meta_memory_tree_copy(r->tree, backup);
    rebuild(r, 0);
    assert_int_equal(rig_verify(r, 1, 1), 212);
    rig_sweep(r, 1);
    expect_chunks(r, 3);
    assert_int_equal(rig_verify(r, 2, 1), 212);
    ox_meta_memory_tree_free(backup);
    rig_fini(r);
}

static void test_any_backup_is_restored_after_a_crash_at_any_step(void **state)
{
    static const char *const points[] = {"bucket.merge.after_upload", "bucket.merge.after_record",
                                         "bucket.merge.before_delete", NULL};
    (void)state;
    for (size_t i = 0; i < OX_COUNT(points); i++)
        for (size_t known = 0; known <= 7; known++)
            check_restore(points[i], known);
}

// Leaves three sources and their result, which the metadata lists. `keys` gets the sources first.
static void crash_before_delete(struct rig *r, struct ox_meta_memory_tree *backup, struct bp_keys *keys)
{
    write_closed(r, 3);
    if (backup)
        ox_meta_memory_tree_copy(backup, r->tree);
    for (size_t i = 0; i < 3; i++)
        bp_keys_add(keys, rig_key(r, "c/", i));
    run_to(r, "bucket.merge.before_delete", OX_SIM_CRASH_PROCESS);
    rig_crash(r, 0);
    bp_keys_add(keys, rig_key(r, "c/", strcmp(rig_key(r, "c/", 0), keys->items[0]) == 0));
}

static void test_a_delete_that_takes_effect_after_a_restore_does_no_harm(void **state)
{
    struct rig *r = rig_of(state, true);
    struct ox_meta_memory_tree *backup = ox_meta_memory_tree_new();
    struct bp_keys keys = {0};
    crash_before_delete(r, backup, &keys);
    ox_meta_memory_tree_copy(r->tree, backup);
    rebuild(r, 0);
    for (size_t i = 0; i < 3; i++)
        assert_true(ox_sim_bucket_lose(r->bucket, keys.items[i]));
    assert_int_equal(rig_verify(r, 1, 1), 6);
    bp_keys_fini(&keys);
    ox_meta_memory_tree_free(backup);
}

static void test_a_restore_takes_the_sources_of_a_missing_result(void **state)
{
    struct rig *r = rig_of(state, true);
    struct bp_keys keys = {0};
    crash_before_delete(r, NULL, &keys);
    assert_true(ox_sim_bucket_lose(r->bucket, keys.items[3]));
    rebuild(r, 0);
    assert_int_equal(rig_verify(r, 1, 1), 6);
    bp_keys_fini(&keys);
}

static void test_a_restore_keeps_a_damaged_result_if_its_sources_have_less(void **state)
{
    struct rig *r = rig_of(state, true);
    struct bp_keys keys = {0};
    crash_before_delete(r, NULL, &keys);
    assert_true(ox_sim_bucket_lose(r->bucket, keys.items[0]));
    ox_sim_bucket_damage(r->bucket, keys.items[3], 5);
    rebuild(r, 1);
    ox_sim_bucket_damage(r->bucket, keys.items[3], 5);
    assert_int_equal(rig_verify(r, 1, 1), 6);
    bp_keys_fini(&keys);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_week_of_repacks_leaves_few_chunks_and_copies_little),
        RIG_TEST(test_readers_with_an_old_node_read_on),
        RIG_TEST(test_the_leader_merges_what_an_earlier_release_has_left),
        RIG_TEST(test_a_damaged_or_missing_chunk_stays_as_it_is),
        RIG_TEST(test_the_sources_stay_until_the_result_is_read_back),
        RIG_TEST(test_the_sources_stay_until_the_generation_has_advanced),
        RIG_TEST(test_a_merge_cannot_record_a_chunk_that_was_swept),
        RIG_TEST(test_a_delete_during_a_merge_leaves_nothing),
        RIG_TEST(test_a_delete_after_an_interrupted_merge_leaves_nothing),
        cmocka_unit_test(test_any_backup_is_restored_after_a_crash_at_any_step),
        RIG_TEST(test_a_delete_that_takes_effect_after_a_restore_does_no_harm),
        RIG_TEST(test_a_restore_takes_the_sources_of_a_missing_result),
        RIG_TEST(test_a_restore_keeps_a_damaged_result_if_its_sources_have_less),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
