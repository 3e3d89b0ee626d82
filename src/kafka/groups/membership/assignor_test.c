// assignor_test.c - balance and stickiness of the assignors, and their use of zones, for random groups.
#include "kafka/groups/membership/assignor.h"

#include <string.h>

#include "kafka/fixture.h"

enum { TOPICS = 4, MEMBERS_MAX = 7, PARTITIONS_MAX = 20, SEEDS = 3000 };

struct sample {
    size_t n_members;
    struct assignor_topic topics[TOPICS];
    uint32_t subscribers[TOPICS][MEMBERS_MAX], before[TOPICS][PARTITIONS_MAX], after[TOPICS][PARTITIONS_MAX];
    uint32_t zones[TOPICS][PARTITIONS_MAX], racks[MEMBERS_MAX];
    size_t load[MEMBERS_MAX];
    bool gave[MEMBERS_MAX], received[MEMBERS_MAX];
};

static void sample_assign(struct sample *s, uint64_t seed, bool same_subscriptions)
{
    struct ox_random random;
    ox_random_seed(&random, seed);
    *s = (struct sample){.n_members = 1 + ox_random_below(&random, MEMBERS_MAX)};
    for (size_t t = 0; t < TOPICS; t++) {
        struct assignor_topic *topic = &s->topics[t];
        *topic = (struct assignor_topic){s->subscribers[t], 0, s->after[t],
                                         1 + ox_random_below(&random, PARTITIONS_MAX), s->zones[t]};
        for (uint32_t m = 0; m < s->n_members; m++)
            if (same_subscriptions || m == t % s->n_members || ox_random_below(&random, 2))
                topic->subscribers[topic->n_subscribers++] = m;
        size_t veterans = ox_random_below(&random, topic->n_subscribers + 1);
        for (size_t p = 0; p < topic->n_partitions; p++)
            s->before[t][p] = veterans ? topic->subscribers[ox_random_below(&random, veterans)] : ASSIGNOR_NOBODY;
    }
    memcpy(s->after, s->before, sizeof s->after);
    assignor_find("uniform")->assign(s->topics, TOPICS, NULL, s->n_members);
    for (size_t t = 0; t < TOPICS; t++) {
        for (size_t p = 0; p < s->topics[t].n_partitions; p++) {
            uint32_t from = s->before[t][p], to = s->after[t][p];
            s->load[to]++;
            s->received[to] |= from != to;
            if (from != to && from != ASSIGNOR_NOBODY)
                s->gave[from] = true;
        }
    }
}

static void assert_fair_owner(const struct sample *s, const struct assignor_topic *topic, uint32_t owner)
{
    bool subscribes = false;
    for (size_t i = 0; i < topic->n_subscribers; i++) {
        subscribes |= topic->subscribers[i] == owner;
        assert_true(s->load[owner] <= s->load[topic->subscribers[i]] + 1);
    }
    assert_true(subscribes);
}

static void test_no_single_move_would_improve_the_balance(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct sample s;
        sample_assign(&s, seed, seed % 2);
        for (size_t t = 0; t < TOPICS; t++)
            for (size_t p = 0; p < s.topics[t].n_partitions; p++)
                assert_fair_owner(&s, &s.topics[t], s.after[t][p]);
    }
}

static void test_with_equal_subscriptions_no_member_both_gives_and_receives(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct sample s;
        sample_assign(&s, seed, true);
        for (size_t m = 0; m < s.n_members; m++)
            assert_false(s.gave[m] && s.received[m]);
    }
}

// Assigns again, with racks. Returns how many partitions are read from another zone.
static size_t sample_assign_by_zone(struct sample *s, const char *assignor)
{
    size_t remote = 0;
    assignor_find(assignor)->assign(s->topics, TOPICS, s->racks, s->n_members);
    memset(s->load, 0, sizeof s->load);
    for (size_t t = 0; t < TOPICS; t++) {
        for (size_t p = 0; p < s->topics[t].n_partitions; p++) {
            s->load[s->after[t][p]]++;
            remote += s->racks[s->after[t][p]] != s->zones[t][p];
        }
    }
    return remote;
}

// The members have no racks, one rack, or any of none and three.
static void sample_scatter(struct sample *s, uint64_t seed)
{
    struct ox_random random;
    ox_random_seed(&random, seed);
    for (size_t m = 0; m < MEMBERS_MAX; m++)
        s->racks[m] = (uint32_t)(seed % 5 < 2 ? seed % 5 : ox_random_below(&random, 4));
    for (size_t t = 0; t < TOPICS; t++)
        for (size_t p = 0; p < PARTITIONS_MAX; p++)
            s->zones[t][p] = (uint32_t)ox_random_below(&random, 4);
}

static void test_racks_never_cost_balance(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct sample s;
        sample_assign(&s, seed, seed % 2);
        struct sample plain = s;
        sample_scatter(&s, seed);
        sample_assign_by_zone(&s, "uniform");
        size_t squares = 0, plain_squares = 0;
        for (size_t m = 0; m < s.n_members; m++) {
            squares += s.load[m] * s.load[m];
            plain_squares += plain.load[m] * plain.load[m];
        }
        assert_true(squares <= plain_squares);
        if (seed % 5 < 2)
            assert_memory_equal(s.after, plain.after, sizeof s.after);
        for (size_t t = 0; t < TOPICS; t++) {
            bool subscribes[MEMBERS_MAX] = {0};
            for (size_t i = 0; i < s.topics[t].n_subscribers; i++)
                subscribes[s.subscribers[t][i]] = true;
            for (size_t p = 0; p < s.topics[t].n_partitions; p++)
                assert_true(subscribes[s.after[t][p]]);
        }
    }
}

static void test_evenly_spread_members_read_only_in_their_zones_and_then_stay(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct sample s;
        sample_assign(&s, seed, true);
        if (s.n_members % 3)
            continue;
        for (uint32_t m = 0; m < s.n_members; m++)
            s.racks[m] = 1 + m * 3 / (uint32_t)s.n_members;
        for (size_t t = 0; t < TOPICS; t++) {
            s.topics[t].n_partitions -= s.topics[t].n_partitions % 3;
            for (uint32_t p = 0; p < PARTITIONS_MAX; p++)
                s.zones[t][p] = 1 + p % 3;
        }
        assert_int_equal(sample_assign_by_zone(&s, assignors[seed % ASSIGNORS].name), 0);
        memcpy(s.before, s.after, sizeof s.after);
        sample_assign_by_zone(&s, assignors[seed % ASSIGNORS].name);
        assert_memory_equal(s.before, s.after, sizeof s.after);
    }
}

static void test_range_keeps_topics_joinable_whatever_their_zones(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct sample s;
        sample_assign(&s, seed, true);
        sample_scatter(&s, seed);
        s.topics[3].n_partitions = s.topics[1].n_partitions;
        sample_assign_by_zone(&s, "range");
        assert_memory_equal(s.after[1], s.after[3], s.topics[1].n_partitions * sizeof(uint32_t));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_single_move_would_improve_the_balance),
        cmocka_unit_test(test_with_equal_subscriptions_no_member_both_gives_and_receives),
        cmocka_unit_test(test_racks_never_cost_balance),
        cmocka_unit_test(test_evenly_spread_members_read_only_in_their_zones_and_then_stay),
        cmocka_unit_test(test_range_keeps_topics_joinable_whatever_their_zones),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
