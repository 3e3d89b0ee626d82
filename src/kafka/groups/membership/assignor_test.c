// assignor_test.c - balance and stickiness of the uniform assignor, for random groups.
#include "kafka/groups/membership/assignor.h"

#include <string.h>

#include "kafka/fixture.h"

enum { TOPICS = 4, MEMBERS_MAX = 7, PARTITIONS_MAX = 20, SEEDS = 3000 };

struct sample {
    size_t n_members;
    struct assignor_topic topics[TOPICS];
    uint32_t subscribers[TOPICS][MEMBERS_MAX], before[TOPICS][PARTITIONS_MAX], after[TOPICS][PARTITIONS_MAX];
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
        *topic = (struct assignor_topic){s->subscribers[t], 0, s->after[t], 1 + ox_random_below(&random, PARTITIONS_MAX)};
        for (uint32_t m = 0; m < s->n_members; m++)
            if (same_subscriptions || m == t % s->n_members || ox_random_below(&random, 2))
                topic->subscribers[topic->n_subscribers++] = m;
        size_t veterans = ox_random_below(&random, topic->n_subscribers + 1);
        for (size_t p = 0; p < topic->n_partitions; p++)
            s->before[t][p] = veterans ? topic->subscribers[ox_random_below(&random, veterans)] : ASSIGNOR_NOBODY;
    }
    memcpy(s->after, s->before, sizeof s->after);
    assignor_find("uniform")->assign(s->topics, TOPICS, s->n_members);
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_single_move_would_improve_the_balance),
        cmocka_unit_test(test_with_equal_subscriptions_no_member_both_gives_and_receives),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
