// bundle_record_test.c - Pulsar's JSON, the version rule and the transition table.
#include "move/ownership/records/bundle_record.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "base/random.h"

#define HISTORY 50U
#define RECORD(name, from, to) \
    ((struct bundle_record){.state = OX_BUNDLE_##name, .source = (from), .destination = (to)})

static enum ox_err decode(const char *text, struct bundle_record *ret)
{
    return bundle_record_decode(ox_buf_static(text, strlen(text)), ret);
}

static bool follows(struct bundle_record from, struct bundle_record to)
{
    to = bundle_record_after(&from, to);
    return bundle_record_accepts(&from, &to);
}

static void test_pulsars_record_is_read_and_written(void **state)
{
    (void)state;
    struct bundle_record r;
    assert_int_equal(decode("{\"state\":\"Splitting\",\"sourceBroker\":\"b1:8080\",\"splitServiceUnitToDestBroker\":"
                            "{\"0x7fffffff_0xffffffff\":null,\"0x00000000_0x7fffffff\":null},\"force\":false,"
                            "\"timestamp\":1764460800000,\"versionId\":7}",
                            &r),
                     OX_OK);
    assert_string_equal(bundle_record_owner(&r), "b1:8080");
    uint32_t *boundaries = bundle_parts_boundaries(r.parts, OX_BUNDLE_ALL);
    assert_int_equal(boundaries[0], 0x7fffffff);
    assert_null(bundle_parts_boundaries(r.parts, (struct ox_bundle){0, 0x80000000}));
    struct ox_buf value = bundle_record_encode(&r);
    json_t *written = ox_json_parse(value);
    json_object_del(written, "epoch");
    assert_true(json_equal(written, r.json));
    json_decref(written);
    ox_buf_unref(&value);
    ox_free(boundaries);
    bundle_record_fini(&r);
}

static void test_incomplete_records_are_corrupt(void **state)
{
    (void)state;
    struct bundle_record r;
    assert_int_equal(decode("", &r), OX_E_CORRUPT);
    assert_int_equal(decode("{\"state\":\"Owned\",\"dstBroker\":\"a:1\"}", &r), OX_E_CORRUPT);
    assert_int_equal(decode("{\"state\":\"Owned\",\"sourceBroker\":\"a:1\",\"versionId\":1}", &r), OX_E_CORRUPT);
    assert_int_equal(decode("{\"state\":\"Owned\",\"dstBroker\":\"a/b:1\",\"versionId\":1}", &r), OX_E_CORRUPT);
    assert_int_equal(decode("{\"state\":\"Assigned\",\"dstBroker\":\"a:1\",\"versionId\":1}", &r), OX_E_CORRUPT);
}

static void test_edges_must_name_the_right_brokers(void **state)
{
    (void)state;
    assert_true(follows(RECORD(OWNED, NULL, "a"), RECORD(RELEASING, "a", "b")));
    assert_true(follows(RECORD(OWNED, NULL, "a"), RECORD(RELEASING, "a", NULL)));
    assert_false(follows(RECORD(OWNED, NULL, "a"), RECORD(RELEASING, "a", "a")));
    assert_false(follows(RECORD(OWNED, NULL, "a"), RECORD(RELEASING, "c", "b")));
    assert_false(follows(RECORD(OWNED, NULL, "a"), RECORD(OWNED, "a", "b")));
    assert_false(follows(RECORD(OWNED, NULL, "a"), RECORD(SPLITTING, "a", "b")));
    assert_false(follows(RECORD(RELEASING, "a", "b"), RECORD(OWNED, "a", "b")));
    assert_false(follows(RECORD(RELEASING, "a", "b"), RECORD(ASSIGNING, "a", "c")));
    assert_false(follows(RECORD(RELEASING, "a", NULL), RECORD(ASSIGNING, "a", NULL)));
    assert_false(follows(RECORD(ASSIGNING, "a", "b"), RECORD(OWNED, "a", "c")));
    assert_false(follows(RECORD(FREE, "a", NULL), RECORD(ASSIGNING, "a", "b")));
    assert_true(follows(RECORD(FREE, "a", NULL), RECORD(ASSIGNING, NULL, "b")));
}

static struct bundle_record random_successor(struct ox_random *random, const struct bundle_record *from)
{
    static const char *const brokers[] = {NULL, "a", "b"};
    struct bundle_record to = {0};
    do {
        to.state = (enum ox_bundle_state)(1 + ox_random_below(random, OX_BUNDLE_DELETED));
        to.source = brokers[ox_random_below(random, 3)];
        to.destination = brokers[ox_random_below(random, 3)];
        to.force = ox_random_below(random, 100) == 0;
    } while (!follows(*from, to));
    return bundle_record_after(from, to);
}

// A reader starts anywhere and gets the records in any order, with repetitions. Every other history overflows.
static void test_any_replay_follows_the_same_history(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 100; seed++) {
        struct ox_random random;
        struct bundle_record history[HISTORY] = {RECORD(OWNED, NULL, "a")};
        ox_random_seed(&random, seed);
        history[0].version = seed % 2 ? INT64_MAX - HISTORY / 2 : 1;
        for (size_t i = 1; i < HISTORY; i++)
            history[i] = random_successor(&random, &history[i - 1]);
        for (size_t at = ox_random_below(&random, HISTORY); at < HISTORY - 1;) {
            size_t offered = ox_random_below(&random, HISTORY);
            assert_int_equal(bundle_record_accepts(&history[at], &history[offered]), offered == at + 1);
            at += offered == at + 1;
        }
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_pulsars_record_is_read_and_written),
        cmocka_unit_test(test_incomplete_records_are_corrupt),
        cmocka_unit_test(test_edges_must_name_the_right_brokers),
        cmocka_unit_test(test_any_replay_follows_the_same_history),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
