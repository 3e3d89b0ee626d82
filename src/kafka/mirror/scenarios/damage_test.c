// damage_test.c - a copy whose own ledgers are unreadable or have been given up is not taken for complete.
#include "kafka/mirror/readiness/verify.h"
#include "kafka/mirror/scenarios/pair_test.h"
#include "mledger/loss.h"

#define LEDGERS 3
#define RECORDS 200 // in each, so that a comparison of the most recent offsets stays in the last

static void start_with_ledgers(struct kafka_world *from, struct kafka_world *to, int64_t *ret_ids)
{
    start(from, to, 1, 0);
    for (int i = 0; i < LEDGERS; i++) {
        struct ox_op op;
        fill(from, RECORDS);
        assert_copied(from, to, 0);
        ret_ids[i] = PART(to, 0)->topic->ml->last.ledger;
        rig_op(&to->rig, &op);
        ox_mledger_roll(PART(to, 0)->topic->ml, &op);
        assert_err(rig_wait(&to->rig, &op), OK);
    }
}

// Runs one step of a comparison of partition 0, and returns a member of its result. It is empty if there is none.
static struct shown compared(struct kafka_world *w, int64_t next, bool probe, const char *member)
{
    OX_CLEANUP(ox_mirror_verification_fini)
    struct ox_mirror_verification v = verification_from(next);
    v.probe = probe;
    verify_slice(w, &v);
    json_auto_t *result =
        json_pack("{s:s*, s:s*, s:s*}", "difference", v.difference, "error", v.error, "unreadable", v.unreadable);
    struct shown out = {0};
    snprintf(out.text, sizeof out.text, "%s", ox_json_text_or(result, member, ""));
    return out;
}

// rig.ctx points to the id of the ledger.
static void ledger_is_dead(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                           struct ox_sim_place_fault *fault)
{
    (void)call, (void)entry;
    if (ledger == *(const int64_t *)r->ctx)
        fault->err = OX_E_BOOKIES_UNAVAILABLE;
}

static void test_an_unreadable_ledger_of_the_copy_is_found(void **state)
{
    PAIR;
    int64_t ids[LEDGERS];
    start_with_ledgers(a, b, ids);
    assert_string_equal(compared(b, LEDGERS * RECORDS - 1, true, "unreadable").text, "");
    b->rig.ctx = &ids[1];
    b->rig.on_place = ledger_is_dead;
    kafka_world_restart(b);
    pass(b, 5000);
    assert_string_equal(shown(b, 0, "state").text, "MIRRORING");
    assert_non_null(strstr(compared(b, LEDGERS * RECORDS - 1, true, "unreadable").text, "ledger"));
    b->rig.on_place = NULL;
}

static void test_a_skipped_ledger_of_the_copy_is_found_after_a_restart(void **state)
{
    PAIR;
    int64_t ids[LEDGERS];
    start_with_ledgers(a, b, ids);
    b->rig.settings.skip_unrecoverable = true;
    assert_true(ox_sim_store_lose(b->rig.store, ids[1]));
    for (int restart = 0; restart < 2; restart++) {
        kafka_world_restart(b);
        pass(b, 5000);
        assert_non_null(strstr(compared(b, LEDGERS * RECORDS - 1, true, "unreadable").text, "ledger"));
    }
    DO(b, RECOVER, .truncate = true);
    pass(b, 10000);
    assert_copied(a, b, 0);
    assert_string_equal(compared(b, LEDGERS * RECORDS - 1, true, "unreadable").text, "");
}

static void skip_entry(struct kafka_world *w, struct ox_pos pos)
{
    struct ox_ml_read read = {.from = pos, .entries_max = 1, .bytes_max = 1};
    ox_sim_store_damage(w->rig.store, pos.ledger, pos.entry);
    rig_op(&w->rig, &read.op);
    ox_mledger_read(PART(w, 0)->topic->ml, &read);
    assert_true(rig_wait(&w->rig, &read.op) == OX_OK && read.count == 0);
    pass(w, 10000);
}

// The first skipped entry lies before the log start, so the copy lacks nothing yet.
static void test_a_gap_that_grows_is_noticed(void **state)
{
    PAIR;
    int64_t ids[LEDGERS];
    start_with_ledgers(a, b, ids);
    delete_before(a, 1);
    assert_copied(a, b, 0);
    b->rig.settings.skip_unrecoverable = true;
    kafka_world_restart(b);
    pass(b, 5000);
    skip_entry(b, (struct ox_pos){ids[0], 0});
    assert_string_equal(shown(b, 0, "state").text, "MIRRORING");
    skip_entry(b, (struct ox_pos){ids[0], 1});
    assert_int_equal(PART(b, 0)->topic->ml->lost.count, 1);
    assert_non_null(strstr(shown(b, 0, "error").text, "the copy lacks records"));
}

static void give_up(struct kafka_world *a, struct kafka_world *b, int nth)
{
    int64_t ids[LEDGERS];
    start_with_ledgers(a, b, ids);
    struct ox_ml_loss loss = {.kind = OX_ML_KIND_DATA, .where = {0, ids[nth], ids[nth]}, .entries = RECORDS};
    struct ox_ml_give_up request = {.log = "public/default/persistent/t-partition-0", .losses = &loss, .count = 1};
    rig_op(&b->rig, &request.op);
    ox_ml_give_up(&b->rig.factory, &request);
    assert_err(rig_wait(&b->rig, &request.op), OK);
    assert_err(loss.outcome, OK);
    pass(b, 10000);
    assert_string_equal(shown(b, 0, "state").text, "FAILED");
    assert_non_null(strstr(shown(b, 0, "error").text, "the copy lacks records"));
}

static void give_up_and_copy_again(void **state, int nth)
{
    PAIR;
    give_up(a, b, nth);
    DO(b, RECOVER, .truncate = true);
    pass(b, 10000);
    assert_copied(a, b, 0);
}

// The group would skip the records that are written after the failover.
static void test_a_failover_during_a_second_copy_leaves_no_group_beyond_the_end(void **state)
{
    PAIR;
    give_up(a, b, 0);
    commit_offset(b, 2 * RECORDS);
    DO(b, RECOVER, .truncate = true);
    for (int i = 0; i < 100000 && PART(b, 0)->end == LEDGERS * RECORDS; i++)
        ox_sim_run_for(b->rig.sim, OX_MS / 10);
    refuse_fetches(a);
    pass(b, 1000);
    assert_int_equal(committed_offset(b), 2 * RECORDS);
    fail_over(b);
    assert_in_range(PART(b, 0)->end, 0, 2 * RECORDS - 1);
    assert_int_equal(committed_offset(b), PART(b, 0)->end);
}

static void test_a_first_ledger_that_was_given_up_is_copied_again(void **state)
{
    give_up_and_copy_again(state, 0);
}

static void test_a_middle_ledger_that_was_given_up_is_copied_again(void **state)
{
    give_up_and_copy_again(state, 1);
}

static void test_a_last_ledger_that_was_given_up_is_copied_again(void **state)
{
    give_up_and_copy_again(state, LEDGERS - 1);
}

static void test_a_copy_that_shares_no_offset_with_its_source_is_not_equal(void **state)
{
    PAIR;
    start(a, b, 1, 10);
    DO(b, PAUSE);
    fill(a, 10);
    delete_before(a, 15);
    assert_non_null(strstr(compared(b, 15, false, "error").text, "deleted"));
    DO(b, RESUME);
    assert_copied(a, b, 0);
    delete_before(a, 20);
    assert_copied(a, b, 0);
    assert_string_equal(compared(b, 20, false, "error").text, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        PAIR_TEST(test_an_unreadable_ledger_of_the_copy_is_found),
        PAIR_TEST(test_a_skipped_ledger_of_the_copy_is_found_after_a_restart),
        PAIR_TEST(test_a_gap_that_grows_is_noticed),
        PAIR_TEST(test_a_failover_during_a_second_copy_leaves_no_group_beyond_the_end),
        PAIR_TEST(test_a_first_ledger_that_was_given_up_is_copied_again),
        PAIR_TEST(test_a_middle_ledger_that_was_given_up_is_copied_again),
        PAIR_TEST(test_a_last_ledger_that_was_given_up_is_copied_again),
        PAIR_TEST(test_a_copy_that_shares_no_offset_with_its_source_is_not_equal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
