// bucket_conformance.c - the suite for places on a real bucket. Arguments: URI METADATA-URL.
//
// It runs twice: from journal objects, and with a repack after every commit.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/text.h"
#include "bucket/cloud.h"
#include "bucket/retry.h"
#include "io/posix/posix.h"
#include "ledger/bucket/bucket_place.h"
#include "ledger/conformance.h"
#include "metastore/zookeeper/zookeeper.h"

#define TESTS_MAX 32
#define IDS_PER_TEST 1000

struct suite {
    struct ox_conformance conformance;
    struct ox_loop *loop;
    struct ox_bucket_place_params params;
    struct ox_op *awaited;
    struct ox_timer poll;
};

struct run {
    struct suite *suite;
    const struct ox_conformance_test *test;
};

static void op_done(struct ox_op *op)
{
    (void)op;
}

// The suite's operations have callbacks of their own, which do not stop the loop.
static void suite_poll(struct ox_timer *t)
{
    if (ox_op_pending(CONTAINER_OF(t, struct suite, poll)->awaited))
        ox_timer_start(t, OX_MS / 10);
    else
        ox_posix_stop(t->loop);
}

static enum ox_err suite_wait(struct ox_conformance *c, struct ox_op *op)
{
    struct suite *s = c->ctx;
    s->awaited = op;
    ox_timer_start(&s->poll, 1);
    ox_posix_run(s->loop);
    return op->err;
}

static void suite_open(struct suite *s)
{
    struct ox_s3_options options = {.http_new = ox_posix_http_new, .environment = (const char *const *)environ};
    struct ox_bucket_place_open open;
    struct ox_bucket *bucket;
    struct ox_str why = {0};
    if (ox_cloud_open(s->loop, s->params.uri, &options, &why, &bucket) != OX_OK)
        fail_msg("%s", why.data);
    s->params.give_bucket = ox_bucket_retry_new(bucket, s->params.name, NULL);
    ox_op_init(&open.op, s->loop, op_done, "open");
    ox_bucket_place_open(&open, &s->params);
    if (suite_wait(&s->conformance, &open.op) != OX_OK)
        fail_msg("%s", open.why);
    s->conformance.place = open.place;
}

static void suite_close(struct suite *s)
{
    struct ox_op op;
    ox_op_init(&op, s->loop, op_done, "close");
    ox_place_close(s->conformance.place, &op);
    assert_int_equal(suite_wait(&s->conformance, &op), OX_OK);
}

static void suite_reopen(struct ox_conformance *c)
{
    struct suite *s = c->ctx;
    suite_close(s);
    suite_open(s);
    if (s->params.config.window_ns == 0)
        ox_place_upkeep(c->place);
}

static void suite_run(void **state)
{
    const struct run *run = *state;
    struct suite *s = run->suite;
    for (uint64_t hours = 0; hours < 2; hours++) {
        s->params.config.window_ns = hours * 3600 * OX_SEC;
        s->conformance.id_base += IDS_PER_TEST;
        suite_open(s);
        run->test->run(&s->conformance);
        suite_close(s);
    }
}

int main(int argc, char **argv)
{
    OX_ASSERT(argc == 3);
    struct suite s = {.conformance = {.wait = suite_wait, .reopen = suite_reopen, .ctx = &s, .brief = true},
                      .loop = ox_posix_loop_new(NULL),
                      .params = {.name = "test", .uri = argv[1], .create = true, .config = ox_bucket_place_config_default()}};
    struct CMUnitTest tests[TESTS_MAX] = {{0}};
    struct run runs[TESTS_MAX];
    struct ox_op op;
    size_t n = 0;
    s.params.config.flush_interval_ns = OX_MS;
    ox_timer_init(&s.poll, s.loop, suite_poll);
    ox_op_init(&op, s.loop, op_done, "metadata");
    if (ox_starts_with(argv[2], "zk:"))
        ox_meta_zk_open(s.loop, &op, &(struct ox_meta_zk_config){.url = argv[2], .create_chroot = true}, &s.params.meta);
    else
        ox_meta_open(s.loop, &op, argv[2], &s.params.meta);
    assert_int_equal(suite_wait(&s.conformance, &op), OX_OK);
    for (const struct ox_conformance_test *t = ox_conformance_tests; t->name; t++, n++) {
        runs[n] = (struct run){&s, t};
        tests[n] = (struct CMUnitTest){.name = t->name, .test_func = suite_run, .initial_state = &runs[n]};
    }
    int failed = _cmocka_run_group_tests("conformance", tests, n, NULL, NULL);
    if (failed)
        return failed;
    ox_meta_close(s.params.meta, &op);
    assert_int_equal(suite_wait(&s.conformance, &op), OX_OK);
    ox_posix_loop_free(s.loop);
    return 0;
}
