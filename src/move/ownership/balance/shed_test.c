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

static bool may_move(void *ctx, const struct heavy_bundle *bundle, const char *source, const char *destination)
{
    (void)ctx;
    assert_string_not_equal(source, destination);
    return bundle->bytes_per_s != strtod(PINNED, NULL);
}

// `loads` lists the broker's bundles, heaviest first. NULL is a broker with an outdated report.
static struct shed_broker broker_with(const char *id, const char *loads, struct heavy_bundle *room)
{
    static char ns[] = "a/b";
    struct shed_broker b = {.id = id, .heaviest = room, .skipped = loads ? NULL : "OutDatedData"};
    for (char *end; loads && *loads; loads = end, b.bundles++) {
        double load = strtod(loads, &end);
        room[b.heavy_count++] = (struct heavy_bundle){.ns = ns, .bytes_per_s = load};
        b.bytes_per_s += load;
    }
    b.usage = b.bytes_per_s / 100;
    return b;
}

// `inventory` has a letter for each action of an inventory: b for a boundary, z for a move home and s for a move for shares.
// Returns the deviation that the plan expects.
static double expect_ranked(const char *a, const char *b, const char *c, const char *inventory, const char *expected)
{
    struct ox_balance_settings settings = {.shed = {.target_std = 0.25, .overloaded = 0.85, .brokers_max = 3}};
    struct heavy_bundle room[3][8];
    struct shed_broker brokers[] = {broker_with("a", a, room[0]), broker_with("b", b, room[1]),
                                    broker_with("c", c, room[2])};
    struct ox_balance_plan *plan = shed_plan(&(struct shed){&settings, brokers, 3, may_move, NULL});
    struct proposal proposal = {.boundaries = ox_calloc(strlen(inventory), sizeof(uint32_t))};
    for (; *inventory; inventory++) {
        struct action move = {*inventory == 'z' ? REASON_ZONE : REASON_SHARE, "a/b", .source = "b", .destination = "a"};
        if (*inventory == 'b')
            proposal.boundary_count++;
        else
            actions_add(&proposal.moves, move);
    }
    plan_rank(plan, &proposal);
    struct ox_str text = {0};
    ox_str_adds(&text, reason_name(plan->decision));
    for (size_t i = 0; i < plan->proposal.moves.count; i++)
        ox_str_addf(&text, " %g>%s", plan->proposal.moves.items[i].bytes_per_s, plan->proposal.moves.items[i].destination);
    assert_string_equal(text.data, expected);
    ox_str_fini(&text);
    double deviation = plan->deviation_after;
    ox_balance_plan_free(plan);
    return deviation;
}

static double expect(const char *a, const char *b, const char *c, const char *expected)
{
    return expect_ranked(a, b, c, "", expected);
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

static void test_zones_come_before_overload_then_shares_then_underload(void **state)
{
    (void)state;
    assert_true(expect_ranked("30 25 20 10 5", "20", "8", "sz", "HomeZone 0>a 0>a") > 0.25);
    expect_ranked("30 25 20 10 5", "20", "8", "b", "HomeZone");
    expect_ranked("30 25 20 10 5", "20", "8", "s", "Overloaded 30>c 10>c");
    expect_ranked("95", "5", "5", "s", "UnevenShares 0>a");
    expect_ranked("11 9", "10 8", "", "s", "UnevenShares 0>a");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_hot_broker_sheds_to_the_idlest),
        cmocka_unit_test(test_large_bundle_is_swapped_for_small_ones),
        cmocka_unit_test(test_single_bundle_stays_and_the_next_broker_sheds),
        cmocka_unit_test(test_equal_load_and_outdated_reports_move_nothing),
        cmocka_unit_test(test_zones_come_before_overload_then_shares_then_underload),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
