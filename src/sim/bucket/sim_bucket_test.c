// sim_bucket_test.c - the port's contract, and the faults that other tests rely on.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sim/bucket/sim_bucket.h"

struct rig {
    struct ox_sim *sim;
    struct ox_sim_node *node;
    struct ox_sim_bucket *server;
    struct ox_bucket *bucket;
    struct ox_bucket_call call;
};

static int rig_setup(void **state)
{
    struct rig *r = ox_malloc(sizeof *r);
    r->sim = ox_sim_new(1, NULL);
    r->node = ox_sim_node_new(r->sim, "broker");
    r->server = ox_sim_bucket_new(r->sim, "s3");
    r->bucket = ox_sim_bucket_connect(r->server, ox_sim_loop(r->node));
    ox_op_init(&r->call.op, r->bucket->loop, ox_sim_done, "call");
    r->call.key = "c/1";
    *state = r;
    return 0;
}

static enum ox_err rig_wait(struct rig *r)
{
    return ox_sim_wait(r->sim, &r->call.op);
}

static int rig_teardown(void **state)
{
    struct rig *r = *state;
    ox_bucket_call_fini(&r->call);
    ox_bucket_close(r->bucket, &r->call.op);
    assert_int_equal(rig_wait(r), OX_OK);
    ox_sim_bucket_free(r->server);
    ox_sim_free(r->sim);
    ox_free(r);
    return 0;
}

static void rig_expect(struct rig *r, const char *text, size_t len)
{
    assert_int_equal(rig_wait(r), OX_OK);
    assert_true(ox_buf_equal(r->call.data, ox_buf_static(text, len)));
}

static void test_sim_bucket_ranges_end_with_the_object(void **state)
{
    struct rig *r = *state;
    struct ox_buf parts[] = {ox_buf_static("abc", 3), ox_buf_empty(), ox_buf_static("de", 2)};
    ox_bucket_put(r->bucket, &r->call, parts, 3);
    assert_int_equal(rig_wait(r), OX_OK);
    ox_bucket_get(r->bucket, &r->call, 2, 100);
    rig_expect(r, "cde", 3);
    assert_int_equal(r->call.object_bytes, 5);
    ox_bucket_get_suffix(r->bucket, &r->call, 2);
    rig_expect(r, "de", 2);
    ox_sim_bucket_damage(r->server, "c/1", 0);
    ox_bucket_get_suffix(r->bucket, &r->call, 100);
    rig_expect(r, "qbcde", 5);
    ox_bucket_get(r->bucket, &r->call, 5, 1);
    assert_int_equal(rig_wait(r), OX_E_END_OF_FILE);
    ox_bucket_delete(r->bucket, &r->call);
    assert_int_equal(rig_wait(r), OX_OK);
    ox_bucket_get(r->bucket, &r->call, 0, 1);
    assert_int_equal(rig_wait(r), OX_E_NOT_FOUND);
}

static void test_sim_bucket_lists_in_pages(void **state)
{
    struct rig *r = *state;
    const char *keys[] = {"c/1", "c/2", "c/3", "b", "d", "c/Foreign"};
    for (size_t i = 0; i < OX_COUNT(keys); i++)
        ox_sim_bucket_store(r->server, keys[i], ox_buf_empty());
    ox_sim_bucket_faults(r->server)->page_keys = 2;
    r->call.key = "c/";
    size_t found = 0;
    do {
        ox_bucket_list(r->bucket, &r->call, r->call.next);
        assert_int_equal(rig_wait(r), OX_OK);
        found += r->call.object_count;
    } while (r->call.next);
    assert_int_equal(found, 3);
    assert_int_equal(ox_sim_bucket_counts(r->server)->requests[OX_BUCKET_LIST], 2);
    ox_bucket_delete_many(r->bucket, &r->call, keys, 6);
    assert_int_equal(rig_wait(r), OX_E_INVALID);
    ox_bucket_delete_many(r->bucket, &r->call, keys, 4);
    assert_int_equal(rig_wait(r), OX_OK);
    assert_int_equal(ox_sim_bucket_count(r->server, ""), 2);
}

static void test_sim_bucket_late_put_lands_after_its_failure(void **state)
{
    struct rig *r = *state;
    ox_sim_bucket_faults(r->server)->late = 1000000;
    ox_bucket_put(r->bucket, &r->call, NULL, 0);
    assert_int_equal(rig_wait(r), OX_E_BUCKET_UNAVAILABLE);
    assert_null(ox_sim_bucket_find(r->server, "c/1"));
    ox_sim_run_for(r->sim, 61 * OX_SEC);
    assert_non_null(ox_sim_bucket_find(r->server, "c/1"));
}

static void test_sim_bucket_put_outlives_its_sender(void **state)
{
    struct rig *r = *state;
    ox_bucket_put(r->bucket, &r->call, NULL, 0);
    ox_sim_node_freeze(r->node, true);
    ox_sim_run_for(r->sim, OX_SEC);
    assert_non_null(ox_sim_bucket_find(r->server, "c/1"));
    assert_true(ox_op_pending(&r->call.op));
    ox_sim_node_freeze(r->node, false);
    assert_int_equal(rig_wait(r), OX_OK);
    r->call.key = "c/2";
    ox_bucket_put(r->bucket, &r->call, NULL, 0);
    ox_sim_node_crash(r->node, OX_SIM_CRASH_PROCESS);
    assert_int_equal(rig_wait(r), OX_E_SHUTDOWN);
    r->call.key = "c/3";
    ox_bucket_put(r->bucket, &r->call, NULL, 0);
    assert_int_equal(rig_wait(r), OX_E_SHUTDOWN);
    assert_int_equal(ox_sim_bucket_count(r->server, "c/"), 2);
}

#define RIG_TEST(name) cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_sim_bucket_ranges_end_with_the_object),
        RIG_TEST(test_sim_bucket_lists_in_pages),
        RIG_TEST(test_sim_bucket_late_put_lands_after_its_failure),
        RIG_TEST(test_sim_bucket_put_outlives_its_sender),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
