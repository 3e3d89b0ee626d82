// decision_test.c - holds the triage to its rules on every combination of facts.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "recovery/restore/decision.h"

static bool next_bit(unsigned *bits)
{
    bool bit = *bits & 1;
    *bits >>= 1;
    return bit;
}

// Returns false if there are more bits than the stage has facts.
static bool facts_fill(struct triage_facts *f, unsigned bits)
{
    f->doubt = (enum ox_doubt)(bits % 4);
    bits /= 4;
    f->has_served = next_bit(&bits);
    f->has_connected = next_bit(&bits);
    f->was_stale = next_bit(&bits) && f->has_connected;
    f->restored_since = next_bit(&bits);
    f->refused_as_copy = next_bit(&bits);
    f->storage_closed = f->stage >= TRIAGE_AT_REGISTRY && next_bit(&bits);
    f->unrecorded = f->stage >= TRIAGE_AT_REGISTRY && next_bit(&bits);
    f->metadata_behind = f->stage >= TRIAGE_AT_REGISTRY && next_bit(&bits);
    f->old_writer = f->stage >= TRIAGE_AT_BUCKETS && next_bit(&bits);
    f->other_address = f->stage >= TRIAGE_AT_BUCKETS && next_bit(&bits);
    f->bucket_behind = f->stage >= TRIAGE_AT_BUCKETS && next_bit(&bits);
    f->change_lost = f->stage >= TRIAGE_AT_CHANGES && next_bit(&bits);
    f->broker_missing = f->stage >= TRIAGE_AT_CHANGES && next_bit(&bits);
    return bits == 0;
}

static void check_all(void (*check)(const struct triage_facts *f, enum triage_decision decision))
{
    unsigned seen = 0;
    for (struct triage_facts f = {0}; f.stage <= TRIAGE_AT_CHANGES; f.stage++) {
        for (unsigned bits = 0; facts_fill(&f, bits); bits++) {
            enum triage_decision decision = triage_judge(&f);
            seen |= 1U << decision;
            check(&f, decision);
        }
    }
    assert_int_equal(seen, (2U << TRIAGE_OLD_BUCKET) - 1);
}

// The decisions that stop a recovery, and whose sentence to the operator would be true.
static unsigned obstacles_of(const struct triage_facts *f)
{
    bool is_copy = f->other_address || (f->refused_as_copy && !f->has_served && f->stage >= TRIAGE_AT_BUCKETS);
    return (unsigned)((f->doubt == OX_DOUBT_DUMP) << TRIAGE_DUMP | f->old_writer << TRIAGE_OLD_RELEASE |
                      f->storage_closed << TRIAGE_AWAIT_STORAGE | f->unrecorded << TRIAGE_UNRECORDED |
                      is_copy << TRIAGE_FOREIGN | f->bucket_behind << TRIAGE_OLD_BUCKET |
                      (f->broker_missing && !f->change_lost) << TRIAGE_AWAIT_BROKER);
}

static void check_obstacles(const struct triage_facts *f, enum triage_decision decision)
{
    if (decision >= TRIAGE_AWAIT_STORAGE)
        assert_true(obstacles_of(f) & 1U << decision);
    else if (decision != TRIAGE_SETTLED)
        assert_int_equal(obstacles_of(f), 0);
    if (f->storage_closed) // its kind is unknown, and an outage must not need an operator
        assert_int_not_equal(decision, TRIAGE_UNRECORDED);
}

static void test_triage_stops_exactly_at_an_obstacle(void **state)
{
    (void)state;
    check_all(check_obstacles);
}

static void check_action(const struct triage_facts *f, enum triage_decision decision)
{
    bool shows_loss =
        f->doubt == OX_DOUBT_LOST || f->metadata_behind || f->change_lost || (f->was_stale && !f->restored_since);
    bool may_act = f->stage == TRIAGE_AT_CHANGES && !obstacles_of(f);
    assert_int_equal(decision == TRIAGE_RESTORE, may_act && shows_loss);
    assert_int_equal(decision == TRIAGE_COMPLETE, may_act && !shows_loss);
}

static void test_triage_restores_exactly_after_a_sign_of_loss(void **state)
{
    (void)state;
    check_all(check_action);
}

// A broker that found the loss in a bucket would otherwise start again and again, and nobody would restore.
static void check_settled(const struct triage_facts *f, enum triage_decision decision)
{
    bool own_doubt_remains = f->has_connected && !f->restored_since;
    assert_int_equal(decision == TRIAGE_SETTLED,
                     f->stage == TRIAGE_AT_SERVER && f->doubt == OX_DOUBT_NONE && !own_doubt_remains);
}

static void test_triage_is_settled_exactly_when_no_doubt_remains(void **state)
{
    (void)state;
    check_all(check_settled);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_triage_stops_exactly_at_an_obstacle),
                                       cmocka_unit_test(test_triage_restores_exactly_after_a_sign_of_loss),
                                       cmocka_unit_test(test_triage_is_settled_exactly_when_no_doubt_remains)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
