// share_test.c - plans are carried out on a model of a cluster. They must even it out, and then stop.
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "move/ownership/balance/share.h"

enum { BROKERS_MAX = 12, BUNDLES_MAX = 96, TOPICS_MAX = 10000, SEEDS = 300 };

struct model {
    uint64_t random;
    uint32_t hashes[TOPICS_MAX];
    struct share_namespace ns;
    struct share_broker brokers[BROKERS_MAX];
    struct share_bundle bundles[BUNDLES_MAX];
    size_t broker_count, bundle_count, largest_move, moved;
};

static uint32_t model_random(struct model *m)
{
    m->random = m->random * 6364136223846793005U + 1442695040888963407U;
    return (uint32_t)(m->random >> 32);
}

static int hash_compare(const void *left, const void *right)
{
    uint32_t a = *(const uint32_t *)left, b = *(const uint32_t *)right;
    return (a > b) - (a < b);
}

// Four bundles, as in a new cluster. All hashes have the bits of `common`, which makes them collide.
static struct model *model_new(uint64_t seed, size_t brokers, size_t topics, uint32_t common)
{
    struct model *m = ox_malloc(sizeof *m);
    m->random = seed;
    m->broker_count = brokers;
    m->bundle_count = 4;
    m->ns = (struct share_namespace){.hashes = m->hashes, .count = topics, .splits_left = BUNDLES_MAX - 4};
    for (size_t i = 0; i < topics; i++)
        m->hashes[i] = model_random(m) | common;
    qsort(m->hashes, topics, sizeof *m->hashes, hash_compare);
    for (uint32_t i = 0; i < 4; i++)
        m->bundles[i] = (struct share_bundle){
            .ns = &m->ns, .range = {i << 30, i == 3 ? UINT32_MAX : (i + 1) << 30}, .owner = &m->brokers[i % brokers]};
    return m;
}

static void model_move(struct model *m, const struct share_move *move)
{
    struct share_bundle *b = m->bundles;
    while (b->range.low != move->whole_low || b->range.high != move->range.high)
        assert_true(++b < m->bundles + m->bundle_count);
    assert_true(b->owner == move->source && !b->stays && move->range.low < move->range.high);
    assert_true(!move->destination->is_full && move->destination->usage <= move->source->usage + 0.1);
    if (move->whole_low < move->range.low) {
        assert_true(m->bundle_count < BUNDLES_MAX);
        b->range.high = move->range.low;
        b = &m->bundles[m->bundle_count++];
    }
    *b = (struct share_bundle){.ns = &m->ns, .range = move->range, .owner = &m->brokers[move->destination - m->brokers]};
    m->largest_move = OX_MAX(m->largest_move, move->topics);
    m->moved += move->topics;
}

// Carries one plan out, and returns its number of moves.
static size_t model_balance(struct model *m)
{
    struct share_bundle bundles[BUNDLES_MAX];
    for (size_t i = 0; i < m->bundle_count; i++)
        bundles[i] = m->bundles[i];
    struct share s = {m->brokers, m->broker_count, bundles, m->bundle_count, .margin = 0.1};
    bool is_even = share_plan(&s);
    assert_true(!is_even || s.move_count == 0);
    for (size_t i = 0; i < s.move_count; i++)
        model_move(m, &s.moves[i]);
    ox_free(s.moves);
    return s.move_count;
}

static void model_require_even_after_one_plan(struct model *m)
{
    double owned[BROKERS_MAX] = {0}, mean = (double)m->ns.count / (double)m->broker_count;
    model_balance(m);
    for (const struct share_bundle *b = m->bundles; b < m->bundles + m->bundle_count; b++)
        for (size_t i = 0; i < m->ns.count; i++)
            owned[b->owner - m->brokers] += ox_bundle_holds(b->range, m->hashes[i]);
    for (size_t i = 0; i < m->broker_count; i++)
        assert_true(fabs(owned[i] - mean) <= mean / 5);
    assert_int_equal(model_balance(m), 0);
}

static void model_restart_all(struct model *m)
{
    for (size_t i = 0; i < m->broker_count; i++)
        for (struct share_bundle *b = m->bundles; b < m->bundles + m->bundle_count; b++)
            while (b->owner == &m->brokers[i])
                b->owner = &m->brokers[model_random(m) % m->broker_count];
}

static void test_shares_are_even_in_a_new_cluster_and_after_each_rolling_restart(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct model *m = model_new(seed, 2 + seed % (BROKERS_MAX - 1), seed % 10 ? 144 : 100 + seed * 10, 0);
        for (int restarts = 0; restarts < 20; restarts++) {
            model_require_even_after_one_plan(m);
            model_restart_all(m);
        }
        ox_free(m);
    }
}

static void test_added_broker_gets_its_share_in_small_parts_and_little_else_moves(void **state)
{
    (void)state;
    struct model *m = model_new(1, 1, 5000, 0);
    while (m->broker_count++ < BROKERS_MAX) {
        m->moved = 0;
        model_require_even_after_one_plan(m);
        assert_true(m->moved < 5000 / m->broker_count * 5 / 4);
    }
    assert_true(m->largest_move < (size_t)2 * SHARE_PART_TOPICS);
    ox_free(m);
}

static void test_few_topics_move_only_for_a_broker_that_has_almost_none(void **state)
{
    (void)state;
    struct model *m = model_new(1, 1, 2 * SHARE_MEAN_MIN - 1, 0);
    m->broker_count = 8;
    assert_int_equal(model_balance(m), 0);
    m->broker_count = 2;
    m->bundles[0].range.high = m->hashes[4];
    m->bundles[1] = (struct share_bundle){.ns = &m->ns, .range = {m->hashes[4], UINT32_MAX}, .owner = &m->brokers[1]};
    m->bundle_count = 2;
    assert_int_equal(model_balance(m), 0);
    m->broker_count = 3;
    model_require_even_after_one_plan(m);
    ox_free(m);
}

static void test_plans_end_with_any_loads_limits_and_hashes(void **state)
{
    (void)state;
    size_t moved = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct model *m = model_new(seed, 2 + seed % (BROKERS_MAX - 1), seed * 33, seed % 3 ? 0 : 0x1ffffffe);
        m->ns.splits_left = seed % 4 ? model_random(m) % m->ns.splits_left : 0;
        for (int round = 0; round < 5; round++) {
            for (size_t i = 0; i < m->broker_count; i++)
                m->brokers[i] =
                    (struct share_broker){.usage = model_random(m) % 50 / 100.0, .is_full = model_random(m) % 9 == 0};
            for (size_t i = 0; i < m->bundle_count; i++)
                m->bundles[i].stays = model_random(m) % 5 == 0;
            for (int plans = 0; model_balance(m) > 0; plans++)
                assert_true(plans < 5);
            model_restart_all(m);
        }
        moved += m->moved;
        ox_free(m);
    }
    assert_true(moved > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_shares_are_even_in_a_new_cluster_and_after_each_rolling_restart),
        cmocka_unit_test(test_added_broker_gets_its_share_in_small_parts_and_little_else_moves),
        cmocka_unit_test(test_few_topics_move_only_for_a_broker_that_has_almost_none),
        cmocka_unit_test(test_plans_end_with_any_loads_limits_and_hashes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
