// zone_test.c - plans for zones and shares are carried out on a model of a cluster. They must converge, and then stop.
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "move/ownership/balance/zone.h"

enum { BROKERS_MAX = 12, ZONE_BUNDLES = 512, BUNDLES_MAX = ZONE_BUNDLES + 96, PARTITIONS_MAX = 10100, SEEDS = 200 };

static const char *const zones[] = {"a", "b", "c", "d"};

struct model {
    uint64_t random;
    char *names[PARTITIONS_MAX];
    uint32_t hashes[PARTITIONS_MAX];
    struct tally rates;
    struct share_namespace ns;
    struct share_broker brokers[BROKERS_MAX];
    struct share_bundle bundles[BUNDLES_MAX];
    size_t zone_count, broker_count, bundle_count, left_out;
};

static uint32_t model_roll(struct model *m, size_t below)
{
    m->random = m->random * 6364136223846793005U + 1442695040888963407U;
    return (uint32_t)((m->random >> 32) % below);
}

static struct model *model_new(uint64_t seed, size_t zone_count, size_t broker_count)
{
    struct model *m = ox_malloc(sizeof *m);
    m->random = seed;
    m->zone_count = zone_count;
    m->broker_count = broker_count;
    m->ns.hashes = m->hashes;
    for (size_t i = 0; i < broker_count; i++)
        m->brokers[i].zone = zones[i % zone_count];
    for (uint32_t i = 0; i < 4; i++)
        m->bundles[m->bundle_count++] = (struct share_bundle){
            .ns = &m->ns, .range = {i << 30, i == 3 ? UINT32_MAX : (i + 1) << 30}, .owner = &m->brokers[i % broker_count]};
    return m;
}

static void model_free(struct model *m)
{
    for (size_t i = 0; i < m->ns.count; i++)
        ox_free(m->names[i]);
    tally_fini(&m->rates);
    ox_free(m);
}

static uint32_t model_hash(const struct model *m, size_t partition)
{
    return ox_topic_name_hash(&(struct ox_topic_name){.full = m->names[partition]});
}

// The rate is that of each partition.
static void model_add_topic(struct model *m, size_t partitions, double bytes_per_s)
{
    OX_CLEANUP(ox_free_ptr)
    char *topic = ox_asprintf("persistent://public/default/t%zu-%u", m->ns.count, model_roll(m, 1000000));
    *tally_at(&m->rates, topic) = bytes_per_s * (double)partitions;
    for (size_t i = 0; i < partitions; i++, m->ns.count++) {
        m->names[m->ns.count] = ox_asprintf("%s-partition-%zu", topic, i);
        m->hashes[m->ns.count] = model_hash(m, m->ns.count);
    }
}

static struct share_bundle *model_bundle(struct model *m, uint32_t hash)
{
    struct share_bundle *b = m->bundles;
    while (!ox_bundle_holds(b->range, hash))
        b++;
    return b;
}

static void model_split(struct model *m, uint32_t hash)
{
    struct share_bundle *whole = model_bundle(m, hash);
    assert_true(whole->range.low < hash && !whole->in_grace && m->bundle_count < BUNDLES_MAX);
    m->bundles[m->bundle_count++] =
        (struct share_bundle){.ns = &m->ns, .range = {hash, whole->range.high}, .owner = whole->owner};
    whole->range.high = hash;
}

static void model_move(struct model *m, const struct share_move *move)
{
    assert_int_equal(model_bundle(m, move->range.low)->range.low, move->whole_low);
    if (move->whole_low < move->range.low)
        model_split(m, move->range.low);
    struct share_bundle *b = model_bundle(m, move->range.low);
    assert_true(b->range.high == move->range.high && b->owner == move->source && !b->stays && !move->destination->is_full);
    assert_true(move->destination->usage <= fmax(0.85, move->source->usage + 0.1));
    b->owner = &m->brokers[move->destination - m->brokers];
}

static int hash_compare(const void *left, const void *right)
{
    uint32_t a = *(const uint32_t *)left, b = *(const uint32_t *)right;
    return (a > b) - (a < b);
}

// Carries one plan out, and returns its number of splits and moves.
static size_t model_balance(struct model *m)
{
    qsort(m->hashes, m->ns.count, sizeof *m->hashes, hash_compare);
    struct share s = {.brokers = m->brokers, .broker_count = m->broker_count, .margin = 0.1};
    for (size_t i = 0; i < m->bundle_count; i++)
        *OX_APPEND(s.bundles, s.bundle_count, s.bundle_cap) = m->bundles[i];
    struct zoning z = {.share = &s,
                       .ns = &m->ns,
                       .names = m->names,
                       .rates = &m->rates,
                       .zones = zones,
                       .zone_count = m->zone_count,
                       .bundles_max = ZONE_BUNDLES,
                       .overloaded = 0.85};
    TALLY_EACH(&m->rates, topic)
        z.bytes_per_s += topic->value;
    z.splits_left = ZONE_BUNDLES - OX_MIN(m->bundle_count, (size_t)ZONE_BUNDLES);
    m->ns.splits_left = BUNDLES_MAX - m->bundle_count - z.splits_left;
    bool is_done = zone_plan(&z);
    is_done &= share_plan(&s);
    for (size_t i = 0; i < z.boundary_count; i++)
        model_split(m, z.boundaries[i]);
    for (size_t i = 0; i < s.move_count; i++)
        model_move(m, &s.moves[i]);
    ox_free(z.boundaries);
    ox_free(s.moves);
    ox_free(s.bundles);
    m->left_out = z.left_out;
    assert_true(!is_done || z.boundary_count + s.move_count == 0);
    return z.boundary_count + s.move_count;
}

static void model_converge(struct model *m)
{
    for (int plans = 0; model_balance(m) > 0; plans++)
        assert_true(plans < 5);
}

// Gives a broker's bundles to any of the first `takers`.
static void model_drain(struct model *m, size_t broker, size_t takers)
{
    for (struct share_bundle *b = m->bundles; b < m->bundles + m->bundle_count; b++)
        while (b->owner == &m->brokers[broker])
            b->owner = &m->brokers[model_roll(m, takers)];
}

static void model_restart_all(struct model *m)
{
    for (size_t i = 0; i < m->broker_count; i++)
        model_drain(m, i, m->broker_count);
}

// Of the first partitions, whose topics' counts are multiples of the number of zones.
static size_t model_count_at_home(struct model *m, size_t partitions)
{
    size_t count = 0;
    for (size_t i = 0; i < partitions; i++)
        count += model_bundle(m, model_hash(m, i))->owner->zone == zones[i % m->zone_count];
    return count;
}

static void model_require_even(struct model *m, size_t partitions)
{
    double owned[BROKERS_MAX] = {0}, mean = (double)partitions / (double)m->broker_count;
    for (size_t i = 0; i < partitions; i++)
        owned[model_bundle(m, model_hash(m, i))->owner - m->brokers]++;
    for (size_t i = 0; i < m->broker_count; i++)
        assert_true(fabs(owned[i] - mean) <= fmax(mean / 5, 1));
}

static void test_busy_partitions_are_at_home_and_shares_even_after_each_rolling_restart(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        size_t zone_count = 2 + seed % 3;
        struct model *m = model_new(seed, zone_count, zone_count * (1 + seed / 3 % (BROKERS_MAX / zone_count)));
        for (size_t topics = 1 + model_roll(m, 4); topics > 0; topics--)
            model_add_topic(m, zone_count * (1 + model_roll(m, 12)), 1e4 + model_roll(m, 50000));
        size_t busy = m->ns.count;
        model_add_topic(m, 100 + model_roll(m, 300), 0);
        for (int restarts = 0; restarts < 5; restarts++) {
            model_balance(m);
            assert_int_equal(model_count_at_home(m, busy), busy);
            model_require_even(m, busy);
            model_require_even(m, m->ns.count);
            tally_fini(&m->rates); // a restarted broker has measured nothing yet
            assert_int_equal(model_balance(m), 0);
            model_restart_all(m);
        }
        model_free(m);
    }
}

static void test_plans_end_with_any_brokers_zones_and_loads(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct model *m = model_new(seed, 2 + seed % 3, 2 + seed % (BROKERS_MAX - 1));
        for (int round = 0; round < 4; round++) {
            for (size_t topics = model_roll(m, 20); topics > 0; topics--)
                model_add_topic(m, 1 + model_roll(m, seed % 2 ? 60 : 6), pow(10, model_roll(m, 6)));
            for (size_t i = 0; i < m->broker_count; i++)
                m->brokers[i] = (struct share_broker){.zone = zones[model_roll(m, m->zone_count)],
                                                      .usage = model_roll(m, 100) / 100.0,
                                                      .is_full = model_roll(m, 9) == 0};
            for (struct share_bundle *b = m->bundles; b < m->bundles + m->bundle_count; b++) {
                b->stays = model_roll(m, 5) == 0;
                b->in_grace = b->stays && model_roll(m, 2);
            }
            model_converge(m);
            model_restart_all(m);
        }
        model_free(m);
    }
}

static void test_lost_zone_leaves_the_other_homes_alone(void **state)
{
    (void)state;
    struct model *m = model_new(1, 3, 3);
    model_add_topic(m, 48, 1e4);
    model_converge(m);
    model_drain(m, 2, 1);
    m->broker_count = 2;
    model_converge(m);
    model_require_even(m, 48);
    assert_int_equal(model_count_at_home(m, 48), 32);
    m->broker_count = 3;
    assert_int_equal(model_balance(m), 16);
    model_free(m);
}

static void test_topics_with_equal_counts_have_the_same_homes(void **state)
{
    (void)state;
    for (size_t count = 3; count < 20; count++) {
        struct model *m = model_new(count, 3, 6);
        model_add_topic(m, count, 1e4);
        model_add_topic(m, count, 1e3);
        model_converge(m);
        for (size_t i = 0; i < count; i++)
            assert_string_equal(model_bundle(m, model_hash(m, i))->owner->zone,
                                model_bundle(m, model_hash(m, count + i))->owner->zone);
        model_free(m);
    }
}

// Topic N has 24 partitions and a traffic of N to the power of -skew. The table of design 0071 is this test's output.
static void test_ten_thousand_partitions_keep_to_the_limit_and_then_stay(void **state)
{
    (void)state;
    for (int skew = 0; skew <= 2; skew++) {
        struct model *m = model_new(1, 3, 6);
        double total = 0, placed = 0;
        for (int topic = 1; m->ns.count < 10000; topic++)
            model_add_topic(m, 24, 1e6 * pow(topic, -skew));
        model_converge(m);
        model_require_even(m, m->ns.count);
        for (size_t i = 0, topic = 0; i < m->ns.count; i++) {
            topic += i % 24 == 0;
            total += pow((double)topic, -skew);
            placed += model_bundle(m, model_hash(m, i))->range.low == model_hash(m, i) ? pow((double)topic, -skew) : 0;
        }
        print_message("skew %d: %zu bundles, %.0f %% of the bytes placed\n", skew, m->bundle_count, 100 * placed / total);
        assert_true(skew == 0 ? m->bundle_count <= 96 : model_count_at_home(m, 120) == 120);

        // Noise may place a topic at the threshold, once. It moves nothing that has been placed.
        OX_CLEANUP(tally_fini)
        struct tally steady = {0};
        TALLY_EACH(&m->rates, topic)
            *tally_at(&steady, topic->name) = topic->value;
        for (int cycle = 0; cycle < 10; cycle++) {
            size_t bundles = m->bundle_count;
            TALLY_EACH(&m->rates, topic)
                topic->value = *tally_at(&steady, topic->name) * (0.8 + model_roll(m, 40) / 100.0);
            assert_true(model_balance(m) == 0 || m->bundle_count >= bundles + 24);
        }
        model_free(m);
    }
}

static void test_busiest_topics_get_the_last_bundles(void **state)
{
    (void)state;
    struct model *m = model_new(1, 3, 3);
    model_add_topic(m, 300, 3e4);
    model_add_topic(m, 150, 1e4);
    model_add_topic(m, 240, 2e4);
    model_converge(m);
    assert_int_equal(model_count_at_home(m, 450), 450);
    assert_true(m->left_out == 1 && m->bundle_count <= ZONE_BUNDLES);
    model_free(m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_busy_partitions_are_at_home_and_shares_even_after_each_rolling_restart),
        cmocka_unit_test(test_plans_end_with_any_brokers_zones_and_loads),
        cmocka_unit_test(test_lost_zone_leaves_the_other_homes_alone),
        cmocka_unit_test(test_topics_with_equal_counts_have_the_same_homes),
        cmocka_unit_test(test_ten_thousand_partitions_keep_to_the_limit_and_then_stay),
        cmocka_unit_test(test_busiest_topics_get_the_last_bundles),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
