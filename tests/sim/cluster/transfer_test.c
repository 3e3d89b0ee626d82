// transfer_test.c - transfers: the normal course, refusals, races, and a failure of each broker in each state.
#include <string.h>

#include "scenario.h"

#define TAKEOVER_NS (RIG_SESSION_NS + 200 * OX_MS)

static const enum ox_bundle_state steps[] = {OX_BUNDLE_RELEASING, OX_BUNDLE_ASSIGNING, OX_BUNDLE_OWNED};

static void test_transfer_writes_three_records_and_is_recorded(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    struct bundle_record before = *rig_record(s->rig, 0, NULL);
    scenario_transfer_until(s, OX_BUNDLE_OWNED);
    scenario_expect(s, OX_OK, NULL);
    assert_string_equal(s->rig->trace.data, "Releasing Assigning Owned ");
    assert_int_equal(rig_record(s->rig, 0, NULL)->version, before.version + 3);
    struct ox_owner owner = ox_owner_check_hash(&rig_serving(s->entry)->shard.owners, RIG_NS, 0);
    assert_string_equal(owner.broker.id, s->destination->id);
    assert_int_equal(owner.epoch, before.epoch + 1);

    json_t *moves = scenario_moves(s, "outcome", "completed");
    const json_t *move = json_array_get(moves, 0);
    assert_int_equal(json_array_size(moves), 1);
    assert_string_equal(ox_json_text(move, "reason"), "Admin");
    assert_int_equal(json_integer_value(json_object_get(move, "producers")), 4);
    assert_in_range((uint64_t)json_real_value(json_object_get(move, "pauseMs")), 1, 200);
    json_decref(moves);
    struct ox_str page = {0};
    ox_metrics_print(&rig_serving(s->source)->metrics, &page);
    assert_non_null(strstr(page.data, "oxbow_bundle_moves_total{kind=\"transfer\",outcome=\"completed\"} 1\n"));
    assert_non_null(strstr(page.data, "oxbow_bundles_owned 0\n"));
    ox_str_fini(&page);
    scenario_end(s);
}

static void test_unload_moves_the_bundle_or_frees_it_on_the_last_broker(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    rig_transfer(s->entry, &s->request, OX_BUNDLE_ALL, NULL);
    scenario_expect(s, OX_OK, NULL);
    AWAIT(s, rig_owner(s->rig, 0) && rig_owner(s->rig, 0) != s->source);
    for (struct rig_broker *b = s->leader; b < s->entry; b++) {
        rig_stop(b);
        AWAIT(s, !b->process);
    }
    ox_str_fini(&s->rig->trace);
    rig_transfer(s->entry, &s->request, OX_BUNDLE_ALL, NULL);
    scenario_expect(s, OX_OK, NULL);
    traffic_await_progress(s->traffic);
    assert_string_equal(s->rig->trace.data, "Releasing Free Assigning Owned ");
    scenario_end(s);
}

static void test_bad_requests_are_refused_and_change_nothing(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    const char *unknown[] = {"nobody:8080", "", "../x", s->leader->id};
    rig_stop(s->leader);
    AWAIT(s, !s->leader->process);
    for (size_t i = 0; i < OX_COUNT(unknown); i++) {
        rig_transfer(s->entry, &s->request, OX_BUNDLE_ALL, unknown[i]);
        scenario_expect(s, OX_E_NOT_FOUND, "not a live broker");
        rig_drain(s->entry, &s->request, unknown[i], true);
        scenario_expect(s, OX_E_NOT_FOUND, "not a live broker");
    }
    rig_transfer(s->entry, &s->request, OX_BUNDLE_ALL, s->source->id);
    scenario_expect(s, OX_E_EXISTS, "already owns");
    rig_transfer(s->entry, &s->request, (struct ox_bundle){0, 7}, s->destination->id);
    scenario_expect(s, OX_E_INVALID, "not a current bundle");
    rig_split(s->entry, &s->request, OX_BUNDLE_ALL, 0);
    scenario_expect(s, OX_E_INVALID, "inside");
    ox_ownership_transfer(rig_serving(s->entry)->ownership, &s->request, "no/such", OX_BUNDLE_ALL, NULL, "Admin");
    scenario_expect(s, OX_E_NAMESPACE_NOT_FOUND, "no/such");
    rig_drain(s->entry, &s->request, s->destination->id, true);
    scenario_expect(s, OX_OK, NULL);
    rig_transfer(s->entry, &s->request, OX_BUNDLE_ALL, s->destination->id);
    scenario_expect(s, OX_E_CONFLICT, "draining");
    assert_int_equal(s->rig->trace.len, 0);
    assert_int_equal(s->traffic->reattachments, 0);
    scenario_end(s);
}

static void test_one_of_two_concurrent_changes_wins(void **state)
{
    (void)state;
    for (int round = 0; round < 4; round++) {
        struct scenario *s = scenario_begin();
        struct rig_broker *via = round % 2 ? s->entry : s->leader;
        rig_transfer(s->entry, &s->request, OX_BUNDLE_ALL, s->destination->id);
        if (round < 2)
            rig_transfer(via, &s->rival, OX_BUNDLE_ALL, s->leader->id);
        else
            rig_split(via, &s->rival, OX_BUNDLE_ALL, 1000);
        if (rig_wait(s->rig, &s->rival.op) == OX_OK) {
            bool too_late = round >= 2 && rig_wait(s->rig, &s->request.op) == OX_E_INVALID; // the split was complete
            scenario_expect(s, too_late ? OX_E_INVALID : OX_E_CONFLICT, too_late ? "not a current bundle" : "came first");
        } else {
            assert_int_equal(s->rival.op.err, OX_E_CONFLICT);
            scenario_expect(s, OX_OK, NULL);
        }
        assert_int_equal(scenario_count_moves(s, "reason", "Admin"), 1);
        scenario_end(s);
    }
}

static void test_source_dies_in_each_state(void **state)
{
    (void)state;
    for (size_t i = 0; i < OX_COUNT(steps); i++) {
        struct scenario *s = scenario_begin();
        scenario_transfer_until(s, steps[i]);
        rig_kill(s->source);
        assert_in_range(scenario_settle(s), 0, TAKEOVER_NS);
        assert_ptr_equal(rig_owner(s->rig, 0), s->destination);
        scenario_expect(s, OX_OK, NULL);
        scenario_end(s);
    }
}

static void test_source_restarts_at_each_step_and_finishes_the_transfer(void **state)
{
    (void)state;
    for (uint32_t nth = 1; nth <= 3; nth++) {
        struct scenario *s = scenario_begin();
        ox_sim_arm(s->source->node, "ownership.departure.step", nth, OX_SIM_CRASH_PROCESS);
        scenario_transfer_until(s, OX_BUNDLE_RELEASING);
        AWAIT(s, !s->source->process);
        rig_start(s->source);
        assert_in_range(scenario_settle(s), 0, OX_SEC);
        scenario_expect(s, OX_OK, NULL);
        scenario_end(s);
    }
}

static void expect_rollback(struct scenario *s)
{
    scenario_expect(s, OX_E_CANCELED, "the destination");
    traffic_await_progress(s->traffic);
    assert_ptr_equal(rig_owner(s->rig, 0), s->source);
    assert_int_equal(s->traffic->reattachments, 0);
    assert_in_range(s->traffic->longest_send_ns, 0, RIG_PATIENCE_NS + 300 * OX_MS);
    assert_int_equal(scenario_count_moves(s, "outcome", "rolledBack"), 1);
}

static void test_destination_dies_in_each_state(void **state)
{
    (void)state;
    for (size_t i = 0; i < OX_COUNT(steps); i++) {
        struct scenario *s = scenario_begin();
        scenario_transfer_until(s, steps[i]);
        rig_kill(s->destination);
        if (steps[i] != OX_BUNDLE_OWNED)
            expect_rollback(s);
        assert_in_range(scenario_settle(s), 0, TAKEOVER_NS);
        scenario_end(s);
    }
}

static void delay_destination(struct rig_broker *b, bool write, const char *path, struct ox_meta_fault *fault)
{
    if (b == &b->rig->brokers[2] && write && strstr(path, "/service_unit_state/"))
        fault->before_ns = 2 * RIG_PATIENCE_NS;
}

static void test_late_acceptance_loses_against_the_rollback(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    s->rig->meta_hook = delay_destination;
    scenario_transfer_until(s, OX_BUNDLE_ASSIGNING);
    expect_rollback(s);
    rig_run(s->rig, 2 * RIG_PATIENCE_NS);
    assert_string_equal(s->rig->trace.data, "Releasing Assigning Owned ");
    assert_ptr_equal(rig_owner(s->rig, 0), s->source);
    s->rig->meta_hook = NULL;
    scenario_end(s);
}

static void test_destination_freezes_in_each_state(void **state)
{
    (void)state;
    for (size_t i = 0; i < OX_COUNT(steps); i++) {
        struct scenario *s = scenario_begin();
        scenario_transfer_until(s, steps[i]);
        rig_freeze(s->destination, true);
        if (steps[i] != OX_BUNDLE_OWNED)
            expect_rollback(s);
        assert_in_range(scenario_settle(s), 0, TAKEOVER_NS);
        rig_freeze(s->destination, false);
        scenario_end(s);
    }
}

static void test_restarted_destination_accepts_at_once(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    scenario_transfer_until(s, OX_BUNDLE_ASSIGNING);
    rig_freeze(s->source, true); // or it would roll back while the destination is not registered
    rig_kill(s->destination);
    rig_start(s->destination);
    assert_in_range(scenario_settle(s), 0, RIG_PATIENCE_NS / 2);
    rig_freeze(s->source, false);
    scenario_expect(s, OX_OK, NULL);
    scenario_end(s);
}

static void test_leader_dies_in_each_state(void **state)
{
    (void)state;
    for (size_t i = 0; i < 2 * OX_COUNT(steps); i++) {
        struct scenario *s = scenario_begin();
        scenario_transfer_until(s, steps[i / 2]);
        rig_kill(s->leader);
        if (i % 2) { // only a new leader can finish this
            rig_kill(s->source);
            rig_kill(s->destination);
        }
        assert_in_range(scenario_settle(s), 0, i % 2 ? TAKEOVER_NS : OX_SEC);
        assert_ptr_equal(rig_owner(s->rig, 0), i % 2 ? s->entry : s->destination);
        scenario_end(s);
    }
}

static void test_source_freezes_past_its_session_in_each_state(void **state)
{
    (void)state;
    for (size_t i = 0; i < OX_COUNT(steps); i++) {
        struct scenario *s = scenario_begin();
        scenario_transfer_until(s, steps[i]);
        rig_freeze(s->source, true);
        rig_run(s->rig, 2 * RIG_SESSION_NS);
        assert_ptr_equal(rig_owner(s->rig, 0), s->destination);
        rig_freeze(s->source, false);
        AWAIT(s, s->source->starts == 2);
        scenario_end(s);
    }
}

static void test_source_loses_zookeeper_while_releasing(void **state)
{
    (void)state;
    for (unsigned expires = 0; expires < 2; expires++) {
        struct scenario *s = scenario_begin();
        scenario_transfer_until(s, OX_BUNDLE_RELEASING);
        AWAIT(s, ox_owner_check_hash(&rig_serving(s->source)->shard.owners, RIG_NS, 0).state == OX_OWNER_MOVING);
        rig_cut(s->source, true);
        rig_run(s->rig, expires ? 2 * RIG_SESSION_NS : RIG_SESSION_NS / 2);
        rig_cut(s->source, false);
        rig_run(s->rig, OX_SEC);
        assert_true(rig_settled(s->rig));
        assert_int_equal(s->source->starts, 1 + expires);
        scenario_end(s);
    }
}

static void freeze_bookies(struct scenario *s, bool frozen)
{
    for (size_t i = 0; i < s->rig->bookies[0]->count; i++)
        ox_sim_bookie_freeze(&s->rig->bookies[0]->bookies[i], frozen);
}

static void test_no_assigning_while_ledgers_cannot_be_closed(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    rig_set(s->rig, "bookkeeperClientTimeoutInSeconds", "120");
    scenario_start(s, 4);
    scenario_transfer_until(s, OX_BUNDLE_RELEASING);
    AWAIT(s, ox_owner_check_hash(&rig_serving(s->source)->shard.owners, RIG_NS, 0).state == OX_OWNER_MOVING ||
                 rig_serving(s->source)->shard.inflight_bytes > 0);
    freeze_bookies(s, true);
    rig_run(s->rig, 65 * OX_SEC);
    assert_null(strstr(s->rig->trace.data, "Assigning"));
    assert_false(ox_op_pending(&s->request.op));
    assert_int_not_equal(s->request.op.err, OX_OK);
    freeze_bookies(s, false);
    scenario_settle(s);
    scenario_end(s);
}

static void test_sends_in_flight_on_failing_bookies_get_no_error(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    for (size_t i = 0; i < s->rig->bookies[0]->count; i++)
        s->rig->bookies[0]->bookies[i].faults = (struct ox_sim_bookie_faults){.slow = 300000, .error = 20000};
    for (int round = 0; round < 5; round++) {
        rig_transfer(s->entry, &s->request, OX_BUNDLE_ALL, NULL);
        rig_wait(s->rig, &s->request.op);
        traffic_await_progress(s->traffic);
    }
    assert_in_range(scenario_count_moves(s, "outcome", "completed"), 1, 5);
    scenario_end(s);
}

static void test_clock_skew_moves_no_bundle(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    ox_sim_node_skew(s->leader->node, 600000);
    ox_sim_node_skew(s->destination->node, 600000);
    ox_sim_node_skew(s->source->node, -600000);
    scenario_transfer_until(s, OX_BUNDLE_OWNED);
    scenario_expect(s, OX_OK, NULL);
    rig_run(s->rig, 2 * RIG_SESSION_NS);
    assert_string_equal(s->rig->trace.data, "Releasing Assigning Owned ");
    scenario_end(s);
}

// Returns when the source has begun to reopen its topics.
static struct scenario *begin_resume(void)
{
    struct scenario *s = scenario_begin();
    scenario_transfer_until(s, OX_BUNDLE_ASSIGNING);
    rig_kill(s->destination);
    AWAIT(s, scenario_count_topics(s->source, OX_TOPIC_LOADING) > 0);
    return s;
}

static void test_unload_during_a_resume_does_not_wait_for_itself(void **state)
{
    (void)state;
    struct scenario *s = begin_resume();
    uint64_t began_ns = ox_sim_now(s->rig->sim);
    scenario_release(s, 0, NULL);
    scenario_await_state(s, OX_BUNDLE_FREE);
    assert_in_range(ox_sim_now(s->rig->sim) - began_ns, 0, OX_SEC);
    scenario_end(s);
}

static void stall_topic_load(struct rig_broker *b, bool write, const char *path, struct ox_meta_fault *fault)
{
    if (write || !strstr(path, "/persistent/t3/"))
        return;
    fault->before_ns = RIG_SESSION_NS;
    b->rig->meta_hook = NULL;
}

static void test_suspension_during_a_resume_closes_the_reopened_topics(void **state)
{
    (void)state;
    struct scenario *s = begin_resume();
    s->rig->meta_hook = stall_topic_load;
    AWAIT(s, scenario_count_topics(s->source, OX_TOPIC_OPEN) > 0);
    AWAIT(s, ox_owner_check_hash(&rig_serving(s->source)->shard.owners, RIG_NS, 0).state != OX_OWNER_LOCAL);
    assert_int_not_equal(scenario_count_topics(s->source, OX_TOPIC_LOADING), 0);
    assert_int_equal(scenario_count_topics(s->source, OX_TOPIC_OPEN), 0);
    scenario_end(s);
}

static void refuse_cursor_writes(struct rig_broker *b, bool write, const char *path, struct ox_meta_fault *fault)
{
    if (b == &b->rig->brokers[1] && write && strstr(path, "/persistent/t0/"))
        fault->outcome = OX_META_FAIL_BEFORE;
}

static void test_a_failed_close_is_recorded_with_the_move(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    rig_run(s->rig, 200 * OX_MS);
    s->rig->meta_hook = refuse_cursor_writes;
    scenario_transfer_until(s, OX_BUNDLE_OWNED);
    json_t *moves = scenario_moves(s, "outcome", "completed");
    const char *error = ox_json_text(json_array_get(moves, 0), "error");
    assert_true(error && strstr(error, "did not close cleanly"));
    json_decref(moves);
    s->rig->meta_hook = NULL;
    scenario_end(s);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_transfer_writes_three_records_and_is_recorded),
        cmocka_unit_test(test_unload_moves_the_bundle_or_frees_it_on_the_last_broker),
        cmocka_unit_test(test_bad_requests_are_refused_and_change_nothing),
        cmocka_unit_test(test_one_of_two_concurrent_changes_wins),
        cmocka_unit_test(test_source_dies_in_each_state),
        cmocka_unit_test(test_source_restarts_at_each_step_and_finishes_the_transfer),
        cmocka_unit_test(test_destination_dies_in_each_state),
        cmocka_unit_test(test_late_acceptance_loses_against_the_rollback),
        cmocka_unit_test(test_destination_freezes_in_each_state),
        cmocka_unit_test(test_restarted_destination_accepts_at_once),
        cmocka_unit_test(test_leader_dies_in_each_state),
        cmocka_unit_test(test_source_freezes_past_its_session_in_each_state),
        cmocka_unit_test(test_source_loses_zookeeper_while_releasing),
        cmocka_unit_test(test_no_assigning_while_ledgers_cannot_be_closed),
        cmocka_unit_test(test_sends_in_flight_on_failing_bookies_get_no_error),
        cmocka_unit_test(test_clock_skew_moves_no_bundle),
        cmocka_unit_test(test_unload_during_a_resume_does_not_wait_for_itself),
        cmocka_unit_test(test_suspension_during_a_resume_closes_the_reopened_topics),
        cmocka_unit_test(test_a_failed_close_is_recorded_with_the_move),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
