// stalls_test.c - long waits are joined into periods.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "bench/bench.h"

static void check_stall(const struct bench_stall *stall, uint64_t from_ms, uint64_t to_ms, uint64_t longest_ms)
{
    assert_int_equal(stall->from_ns, from_ms * OX_MS);
    assert_int_equal(stall->to_ns, to_ms * OX_MS);
    assert_int_equal(stall->longest_ns, longest_ms * OX_MS);
}

static void test_stalls_join_waits_that_overlap(void **state)
{
    (void)state;
    struct bench_stalls s = {0};
    const uint64_t waits_ms[][2] = {{0, 99}, {1000, 1500}, {1450, 1600}, {3000, 3100}, {4000, 4100}, {2900, 5000}};
    for (size_t i = 0; i < OX_COUNT(waits_ms); i++)
        bench_stalls_note(&s, waits_ms[i][0] * OX_MS, waits_ms[i][1] * OX_MS);
    assert_int_equal(s.count, 2);
    check_stall(&s.items[0], 1000, 1600, 500);
    check_stall(&s.items[1], 2900, 5000, 2100);
    bench_stalls_fini(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_stalls_join_waits_that_overlap)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
