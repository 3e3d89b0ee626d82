// window_test.c - each latency is read once, wherever the summary's intervals end.
#include "base/stats/window.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void test_window_reads_each_latency_once(void **state)
{
    (void)state;
    static const char *const quantiles[] = {NULL};
    struct ox_metrics registry;
    struct ox_summary summary = {0};
    struct ox_window window = {0};
    ox_metrics_init(&registry);
    ox_summary_init(&summary, &registry, "latency", "help", quantiles);
    // Every pair of rounds, each with or without: a latency, the end of an interval, another latency.
    for (unsigned i = 0; i < 128; i++) {
        unsigned round = i % 2 ? i / 16 : i / 2 % 8, us = 60 - i % 50;
        if (round & 1)
            ox_summary_add(&summary, us);
        if (round & 2)
            ox_metrics_tick(&registry);
        if (round & 4)
            ox_summary_add(&summary, us);
        ox_window_read(&window, &summary);
        assert_int_equal(window.added.count, (round & 1) + (round >> 2));
        if (window.added.count)
            assert_int_equal(ox_hist_quantile(&window.added, 1), us);
    }
    ox_summary_fini(&summary);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_window_reads_each_latency_once)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
