// shed_test.c - the shedder's decisions. A bundle of N bytes/s uses N % of a broker.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/str.h"
#include "move/ownership/balance/shed.h"

#define PINNED "33" // a bundle that policies keep where it is

static bool may_move(void *ctx, const char *bundle, const char *source, const char *destination)
{
    (void)ctx;
    assert_string_not_equal(source, destination);
    return strcmp(bundle, PINNED) != 0;
}

// `loads` lists the broker's bundles, heaviest first. NULL is a broker with an outdated report.
static struct shed_broker broker_with(const char *id, const char *loads)
{
    struct shed_broker b = {.id = id, .heaviest = json_array(), .skipped = loads ? NULL : "OutDatedData"};
    for (char *end; loads && *loads; loads = end, b.bundles++) {
        double load = strtod(loads, &end);
        json_array_append_new(b.heaviest,
                              json_pack("{s:o, s:f}", "bundle", json_sprintf("%g", load), "bytesPerSecond", load));
        b.bytes_per_s += load;
    }
    b.usage = b.bytes_per_s / 100;
    return b;
}

// Returns the deviation that the plan expects.
static double expect(const char *a, const char *b, const char *c, const char *expected)
{
    struct ox_balance_settings settings = {.shed = {.target_std = 0.25, .overloaded = 0.85, .brokers_max = 3}};
    struct shed_broker brokers[] = {broker_with("a", a), broker_with("b", b), broker_with("c", c)};
    json_auto_t *plan = shed_plan(&(struct shed){&settings, brokers, 3, may_move, NULL});
    struct ox_str text = {0};
    ox_str_adds(&text, json_string_value(json_object_get(plan, "decision")));
    const json_t *moves = json_object_get(plan, "moves");
    for (size_t i = 0; i < json_array_size(moves); i++)
        ox_str_addf(&text, " %s>%s", json_string_value(json_object_get(json_array_get(moves, i), "bundle")),
                    json_string_value(json_object_get(json_array_get(moves, i), "destination")));
    assert_string_equal(text.data, expected);
    ox_str_fini(&text);
    for (size_t i = 0; i < 3; i++)
        json_decref(brokers[i].heaviest);
    return json_number_value(json_object_get(plan, "deviationAfter"));
}

static void test_hot_broker_sheds_to_the_idlest(void **state)
{
    (void)state;
    assert_true(expect("30 25 20 10 5", "20", "8", "Overloaded 30>c 10>c") < 0.25);
    expect(PINNED " 25 20 10", "20", "8", "Overloaded 25>c 10>c");
    expect("11 9", "10 8", "", "Underloaded 9>c");
}

static void test_large_bundle_is_swapped_for_small_ones(void **state)
{
    (void)state;
    expect("50 48", "20 9 6", NULL, "Overloaded 48>b 9>a 6>a");
}

static void test_single_bundle_stays_and_the_next_broker_sheds(void **state)
{
    (void)state;
    expect("95", "5", "5", "NoBundles");
    expect("95", "40 20", "5", "Overloaded 20>c");
}

static void test_equal_load_and_outdated_reports_move_nothing(void **state)
{
    (void)state;
    expect("45 45", "45 45", "45 45", "Balanced");
    expect("", "", "", "Balanced");
    expect("45 45", NULL, NULL, "NoBrokers");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_hot_broker_sheds_to_the_idlest),
        cmocka_unit_test(test_large_bundle_is_swapped_for_small_ones),
        cmocka_unit_test(test_single_bundle_stays_and_the_next_broker_sheds),
        cmocka_unit_test(test_equal_load_and_outdated_reports_move_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
