// place_test.c - the identity, marks and ids.
#include <stdio.h>
#include <string.h>

#include "ledger/bucket/core/place_int.h"
#include "ledger/bucket/rig.h"

static enum ox_err mark(struct rig *r, size_t client, uint64_t at_least, uint64_t *ret)
{
    struct ox_place_mark op = {.instance = "ab12", .at_least = at_least};
    ox_op_init(&op.op, rig_place(r, client)->loop, ox_sim_done, "mark");
    ox_place_mark(r->places[client], &op);
    enum ox_err err = ox_sim_wait(r->sim, &op.op);
    *ret = op.value;
    return err;
}

static void test_only_an_empty_prefix_gets_an_identity(void **state)
{
    struct rig *r = *state;
    r->faults->page_keys = 1;
    r->params.create = false;
    assert_int_equal(rig_connect(r, 0), OX_E_NOT_FOUND);
    r->params.create = true;
    ox_sim_bucket_store(r->bucket, "probe/left-over", ox_buf_static("x", 1));
    ox_sim_bucket_store(r->bucket, "reports/2026", ox_buf_static("x", 1));
    assert_int_equal(rig_connect(r, 0), OX_E_CORRUPT);
    assert_non_null(strstr(r->why, "use an empty prefix"));
    assert_int_equal(r->counts->requests[OX_BUCKET_PUT] + rig_count_nodes(r, "/"), 0);
    ox_sim_bucket_lose(r->bucket, "reports/2026");
    assert_int_equal(rig_connect(r, 0), OX_OK);
    ox_sim_bucket_damage(r->bucket, "identity", 3);
    assert_int_equal(rig_connect(r, 1), OX_E_CORRUPT);
}

static void test_brokers_that_start_together_agree(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct rig rig;
        struct ox_bucket_place_open opens[RIG_CLIENTS];
        rig_init(&rig, seed);
        rig.faults->slow = 100000 * (uint32_t)(seed % 2);
        for (size_t i = 0; i < RIG_CLIENTS; i++) {
            rig_start_connect(&rig, i, &opens[i]);
            ox_sim_run_for(rig.sim, ox_random_below(ox_sim_random(rig.sim), 4 * OX_MS));
        }
        for (size_t i = 0; i < RIG_CLIENTS; i++) {
            enum ox_err err = rig_await_connect(&rig, i, &opens[i]);
            assert_true(err == OX_OK || (err == OX_E_BUCKET_UNAVAILABLE && rig.faults->slow));
        }
        rig.faults->slow = 0;
        assert_string_equal(rig_place(&rig, 0)->identity, rig_place(&rig, 1)->identity);
        assert_string_equal(rig_place(&rig, 0)->identity, rig_place(&rig, 2)->identity);
        rig_fini(&rig);
    }
}

static void test_at_most_one_of_two_clusters_gets_a_prefix(void **state)
{
    (void)state;
    unsigned winners = 0;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct rig rig, *r = &rig;
        struct ox_bucket_place_open opens[2];
        rig_init(r, seed);
        struct ox_meta_memory_tree *other = r->tree;
        rig_start_connect(r, 0, &opens[0]);
        ox_sim_run_for(r->sim, ox_random_below(ox_sim_random(r->sim), 12 * OX_MS));
        r->tree = ox_meta_memory_tree_new();
        rig_start_connect(r, 1, &opens[1]);
        enum ox_err first = rig_await_connect(r, 0, &opens[0]), second = rig_await_connect(r, 1, &opens[1]);
        assert_true(first == OX_E_CONFLICT || second == OX_E_CONFLICT);
        assert_int_equal(rig_connect(r, 2), second);
        winners += first == OX_OK || second == OX_OK;
        rig_disconnect(r, 0);
        ox_meta_memory_tree_free(other);
        rig_fini(r);
    }
    assert_in_range(winners, 1, 59);
}

static void test_emptied_prefix_is_a_new_place(void **state)
{
    struct rig *r = *state;
    ox_sim_arm(r->nodes[0], "bucket.identity.after_claim", 1, OX_SIM_CRASH_PROCESS);
    assert_int_equal(rig_connect(r, 0), OX_E_SHUTDOWN);
    assert_int_equal(rig_connect(r, 1), OX_OK);
    ox_sim_bucket_empty(r->bucket);
    assert_string_not_equal(rig_place(r, 2)->identity, r->places[1]->identity);
}

static void test_prefix_of_other_metadata_is_refused(void **state)
{
    struct rig *r = *state;
    rig_mark(r, 0, 1);
    rig_disconnect(r, 0);
    ox_meta_memory_tree_free(r->tree);
    r->tree = ox_meta_memory_tree_new();
    r->params.instance = "ours";
    assert_int_equal(rig_connect(r, 0), OX_E_CONFLICT);
    assert_non_null(strstr(r->why, "this cluster has used"));
    r->params.adopt = true;
    r->params.instance = "other";
    assert_int_equal(rig_connect(r, 0), OX_E_CONFLICT);
    assert_non_null(strstr(r->why, "another cluster"));
    r->params.instance = "ours";
    assert_int_equal(rig_connect(r, 0), OX_OK);
    r->params.adopt = false;
    assert_int_equal(rig_connect(r, 1), OX_E_CONFLICT);
    struct ox_rebuild rebuild = {.takes_over = true};
    assert_int_equal(rig_rebuild(r, 0, &rebuild), OX_OK);
    ox_rebuild_fini(&rebuild);
    assert_int_equal(rig_connect(r, 1), OX_OK);
}

static void test_silent_bucket_fails_opens_and_marks_soon(void **state)
{
    struct rig *r = *state;
    uint64_t value;
    (void)rig_place(r, 0);
    r->faults->silent = true;
    uint64_t began_ns = ox_sim_now(r->sim);
    assert_int_equal(rig_connect(r, 1), OX_E_BUCKET_UNAVAILABLE);
    assert_true(*r->why && ox_sim_now(r->sim) - began_ns < 5 * OX_SEC);
    began_ns = ox_sim_now(r->sim);
    assert_int_equal(mark(r, 0, 5, &value), OX_E_BUCKET_UNAVAILABLE);
    assert_true(ox_sim_now(r->sim) - began_ns < 7 * OX_SEC); // 3 s of silence, and 3 s for the probe
}

static void test_largest_mark_counts_and_stays(void **state)
{
    struct rig *r = *state;
    uint64_t value;
    r->faults->page_keys = 3;
    assert_int_equal(mark(r, 1, 0, &value), OX_OK);
    assert_int_equal(value, 0);
    *r->counts = (struct ox_sim_bucket_counts){0};
    for (uint64_t i = 1; i <= 20; i++)
        assert_int_equal(mark(r, 0, i * 7 % 23 * 50, &value), OX_OK);
    assert_int_equal(r->counts->requests[OX_BUCKET_PUT], 20);
    assert_int_equal(r->counts->requests[OX_BUCKET_LIST], 0);
    for (int round = 0; round < 2; round++) {
        assert_int_equal(mark(r, 1, 0, &value), OX_OK);
        assert_int_equal(value, 1100);
        ox_sim_run_for(r->sim, OX_SEC);
        assert_int_equal(ox_sim_bucket_count(r->bucket, "m/"), 1);
    }
    ox_sim_bucket_empty(r->bucket);
    assert_int_equal(mark(r, 1, 0, &value), OX_E_PLACE_CHANGED);
}

static void test_no_append_is_acknowledged_once_the_identity_is_gone(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *bulk, *l = rig_write(r, 0, 1, 1);
    struct ox_append flying;
    uint64_t value;
    assert_int_equal(rig_create(r, 0, 2, true, &bulk), OX_OK);
    assert_int_equal(rig_append(r, bulk, 1), OX_OK);
    r->faults->put_ns = OX_SEC;
    rig_start_append(l, &flying, 10, ox_sim_done);
    ox_sim_run_for(r->sim, 300 * OX_MS);
    ox_sim_bucket_empty(r->bucket);
    assert_int_equal(mark(r, 0, 0, &value), OX_E_PLACE_CHANGED);
    enum ox_err err = ox_sim_wait(r->sim, &flying.op);
    ox_buf_unref(&flying.parts[0]);
    assert_int_equal(err, OX_E_PLACE_CHANGED);
    *r->counts = (struct ox_sim_bucket_counts){0};
    assert_int_equal(rig_append(r, l, 1), OX_E_PLACE_CHANGED);
    assert_int_equal(rig_close(r, bulk), OX_E_PLACE_CHANGED);
    assert_int_equal(r->counts->requests[OX_BUCKET_PUT], 0);
}

// Reads the mark as a running broker does, whose metadata has recorded `recorded`.
static void compare_mark(struct rig *r, uint64_t recorded)
{
    struct ox_place_mark op = {.instance = "ab12", .recorded = recorded, .confirmed = true};
    ox_op_init(&op.op, rig_place(r, 0)->loop, ox_sim_done, "mark");
    ox_place_mark(r->places[0], &op);
    assert_int_equal(ox_sim_wait(r->sim, &op.op), OX_OK);
    ox_sim_run_for(r->sim, 10 * OX_SEC);
}

static void test_bucket_with_an_older_mark_takes_no_writes(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = rig_write(r, 0, 1, 1);
    uint64_t value;
    assert_int_equal(mark(r, 0, 5, &value), OX_OK);
    compare_mark(r, 5);
    assert_int_equal(rig_append(r, l, 1), OX_OK);
    compare_mark(r, 6);
    assert_int_equal(rig_append(r, l, 1), OX_E_PLACE_CHANGED);
    assert_int_equal(rig_create(r, 0, 2, false, &l), OX_E_PLACE_CHANGED);
    assert_int_equal(mark(r, 1, 6, &value), OX_OK); // the current bucket is back
    compare_mark(r, 6);
    (void)rig_write(r, 0, 2, 1);
}

// A broker that writes reads its mark every 10 s.
static void test_reading_the_mark_renews_the_lease(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = rig_write(r, 0, 1, 0);
    uint64_t value;
    assert_int_equal(mark(r, 0, 0, &value), OX_OK);
    assert_int_equal(mark(r, 0, 5, &value), OX_OK);
    for (int round = 0; round < 5; round++) {
        assert_int_equal(mark(r, 0, 0, &value), OX_OK);
        ox_sim_run_for(r->sim, 11 * OX_SEC);
        *r->counts = (struct ox_sim_bucket_counts){0};
        assert_int_equal(rig_append(r, l, 1), OX_OK);
        assert_int_equal(r->counts->requests[OX_BUCKET_LIST] + r->counts->requests[OX_BUCKET_GET], 0);
    }
    ox_sim_run_for(r->sim, 5 * OX_SEC);
    ox_sim_bucket_empty(r->bucket);
    assert_int_equal(rig_append(r, l, 1), OX_E_PLACE_CHANGED);
}

// A suspended machine's monotonic clock stands still, and a restore has meanwhile taken the bucket over.
static void test_lease_does_not_outlast_a_suspend(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = rig_write(r, 0, 1, 1);
    ox_sim_bucket_store(r->bucket, "m/takeover/00000000000000000007", ox_buf_empty());
    ox_sim_step_clock(r->sim, 20000);
    assert_int_equal(rig_append(r, l, 1), OX_E_PLACE_CHANGED);
}

static void test_writer_notices_that_committed_objects_are_gone(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = rig_write(r, 0, 1, 5);
    r->faults->page_keys = 2;
    compare_mark(r, 0);
    assert_true(ox_sim_bucket_lose(r->bucket, rig_key(r, "j/", 4)));
    assert_int_equal(rig_append(r, l, 1), OX_OK);
    compare_mark(r, 0);
    assert_int_equal(rig_append(r, l, 1), OX_E_PLACE_FAILED);
    assert_int_equal(rig_close(r, l), OX_OK);
    assert_int_equal(l->info.last_entry, 50);
    (void)rig_write(r, 0, 2, 1);
}

static void test_concurrent_ids_differ(void **state)
{
    struct rig *r = *state;
    struct ox_next_id ops[60];
    bool taken[1 + OX_COUNT(ops)] = {false};
    for (size_t i = 0; i < RIG_CLIENTS; i++)
        (void)rig_place(r, i);
    for (size_t i = 0; i < OX_COUNT(ops); i++) {
        ox_op_init(&ops[i].op, r->places[i % RIG_CLIENTS]->loop, ox_sim_done, "next id");
        ox_place_next_id(r->places[i % RIG_CLIENTS], &ops[i]);
    }
    for (size_t i = 0; i < OX_COUNT(ops); i++) {
        assert_int_equal(ox_sim_wait(r->sim, &ops[i].op), OX_OK);
        assert_in_range(ops[i].id, 1, OX_COUNT(ops));
        assert_false(taken[ops[i].id]);
        taken[ops[i].id] = true;
    }
}

static void test_restore_stores_a_lost_identity_only_on_evidence(void **state)
{
    struct rig *r = *state;
    char other_key[OX_BUCKET_KEY_BYTES_MAX + 1];
    r->faults->page_keys = 2;
    r->params.instance = "ours";
    (void)rig_write(r, 0, 1, 1);
    memcpy(other_key, rig_key(r, "j/", 0), sizeof other_key);
    rig_disconnect(r, 0);
    ox_sim_bucket_empty(r->bucket); // the metadata gets a second storage
    rig_write_bulk(r, 0, 2, 10);
    rig_mark(r, 0, 1);
    rig_disconnect(r, 0);
    struct ox_buf identity = ox_buf_ref(*ox_sim_bucket_find(r->bucket, "identity"));
    assert_true(ox_sim_bucket_lose(r->bucket, "identity") && ox_sim_bucket_lose(r->bucket, rig_key(r, "claim/", 0)));
    r->params.create = false;
    assert_int_equal(rig_connect(r, 0), OX_E_NOT_FOUND);
    r->params.adopt = true;
    const char *foreign[] = {other_key, "m/theirs/00000000000000000001"};
    for (size_t i = 0; i < OX_COUNT(foreign); i++) {
        ox_sim_bucket_store(r->bucket, foreign[i], ox_buf_empty());
        assert_int_equal(rig_connect(r, 0), OX_E_CONFLICT);
        assert_null(ox_sim_bucket_find(r->bucket, "identity"));
        ox_sim_bucket_lose(r->bucket, foreign[i]);
    }
    assert_int_equal(rig_verify(r, 0, 2), 10);
    for (int takes_over = 0; takes_over < 2; takes_over++) {
        struct ox_rebuild rebuild = {.takes_over = takes_over};
        assert_null(ox_sim_bucket_find(r->bucket, "identity"));
        assert_int_equal(rig_rebuild(r, 0, &rebuild), OX_OK);
        ox_rebuild_fini(&rebuild);
    }
    assert_true(ox_buf_equal(identity, *ox_sim_bucket_find(r->bucket, "identity")));
    ox_buf_unref(&identity);
    assert_true(ox_sim_bucket_lose(r->bucket, "identity") && ox_sim_bucket_lose(r->bucket, rig_key(r, "c/", 0)));
    ox_sim_bucket_store(r->bucket, "j/0123456789abcdef/0000000001", ox_buf_empty());
    assert_int_equal(rig_connect(r, 1), OX_E_NOT_FOUND); // neither that journal nor the mark proves anything
    assert_null(ox_sim_bucket_find(r->bucket, "identity"));
}

static void expire_chunks(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    (void)ctx;
    fate->expires = call->request.verb == OX_BUCKET_GET && strncmp(call->key, "c/", 2) == 0;
}

static void test_idle_place_notices_a_rule_and_its_removal(void **state)
{
    struct rig *r = *state;
    r->faults->shows_expiry = true;
    r->faults->choose = expire_chunks;
    assert_int_equal(rig_connect(r, 0), OX_E_BUCKET_MISCONFIGURED);
    assert_int_equal(ox_sim_bucket_count(r->bucket, ""), 0);
    r->faults->choose = NULL;
    rig_write_bulk(r, 0, 1, 10);
    for (int i = 0; i < 3; i++) {
        r->faults->choose = i == 1 ? expire_chunks : NULL;
        ox_sim_run_for(r->sim, 301 * OX_SEC);
        char *warning = ox_bucket_place_warning_dup(r->places[0]);
        assert_int_equal(warning != NULL, i == 1);
        ox_free(warning);
    }
}

static void test_a_long_cause_is_cut_after_a_word(void **state)
{
    struct rig *r = *state;
    struct ox_capacity capacity;
    char why[200];
    assert_int_equal(rig_connect(r, 0), OX_OK);
    snprintf(why, sizeof why, "%0150d credentials", 0);
    bp_trouble(bp_place_of(r->places[0]), OX_E_BUCKET_DENIED, why);
    ox_place_capacity(r->places[0], &capacity);
    assert_string_equal(capacity.why + 150, " ...");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_a_long_cause_is_cut_after_a_word),
        RIG_TEST(test_only_an_empty_prefix_gets_an_identity),
        cmocka_unit_test(test_brokers_that_start_together_agree),
        cmocka_unit_test(test_at_most_one_of_two_clusters_gets_a_prefix),
        RIG_TEST(test_emptied_prefix_is_a_new_place),
        RIG_TEST(test_prefix_of_other_metadata_is_refused),
        RIG_TEST(test_silent_bucket_fails_opens_and_marks_soon),
        RIG_TEST(test_largest_mark_counts_and_stays),
        RIG_TEST(test_no_append_is_acknowledged_once_the_identity_is_gone),
        RIG_TEST(test_bucket_with_an_older_mark_takes_no_writes),
        RIG_TEST(test_reading_the_mark_renews_the_lease),
        RIG_TEST(test_lease_does_not_outlast_a_suspend),
        RIG_TEST(test_writer_notices_that_committed_objects_are_gone),
        RIG_TEST(test_concurrent_ids_differ),
        RIG_TEST(test_restore_stores_a_lost_identity_only_on_evidence),
        RIG_TEST(test_idle_place_notices_a_rule_and_its_removal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
