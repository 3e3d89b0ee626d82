// scenarios_test.c - named scenarios, each of which ends with the oracle. OX_SIM_VERBOSE=1 prints the logs.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "site.h"

static void scenario_check(const struct site *s)
{
    if (*s->rig->violation)
        fail_msg("%s", s->rig->violation);
}

static struct site *scenario_new(size_t brokers)
{
    return site_new(1, brokers, brokers == 1, getenv("OX_SIM_VERBOSE") != NULL);
}

static struct site *scenario_begin(size_t brokers)
{
    struct site *s = scenario_new(brokers);
    site_start(s);
    scenario_check(s);
    return s;
}

static void scenario_end(struct site *s)
{
    site_settle(s);
    site_finish(s);
    scenario_check(s);
    site_free(s);
}

// Begins a move, which runs until its coordinator has passed a crash point.
static void scenario_move_until(struct site *s, size_t target, struct rig_broker *b, const char *crash_point)
{
    ox_sim_arm(b->node, crash_point, 1, OX_SIM_CRASH_NONE);
    site_begin(s, b, &s->stores.all[target], 0);
    AWAIT(s, !ox_sim_armed(b->node));
    scenario_check(s);
}

static void scenario_put(struct rig_broker *via, struct ox_meta_put *put, int64_t expected)
{
    rig_op(via, &put->op);
    ox_meta_put(rig_serving(via)->backend.meta, put, "/oxbow/scratch", ox_buf_static("x", 1), expected, 0);
}

static void test_broker_with_embedded_storage_moves_twice(void **state)
{
    (void)state;
    struct site *s = scenario_new(1);
    rig_set(s->rig, "bookkeeperMetadataServiceUri", "");
    site_start(s);
    site_move_calmly(s, &s->stores.all[1]);
    site_move_calmly(s, &s->stores.all[2]);
    rig_set(s->rig, "storageUrl", "embedded:/data/store"); // as the log advises, since ZooKeeper's default is bookies
    scenario_end(s);
}

static void test_write_behind_the_copy_arrives(void **state)
{
    (void)state;
    struct site *s = scenario_begin(2);
    struct ox_meta_put put = {0};
    scenario_move_until(s, 1, s->rig->brokers, "metadata_move.caught_up");
    rig_freeze(s->rig->brokers, true);
    scenario_put(&s->rig->brokers[1], &put, OX_META_ABSENT);
    assert_int_equal(rig_wait(s->rig, &put.op), OX_OK);
    rig_freeze(s->rig->brokers, false);
    site_settle(s);
    scenario_check(s);
    assert_non_null(json_object_get(s->shadows[1].nodes, "/oxbow/scratch"));
    scenario_end(s);
}

static void test_writes_that_meet_the_hold_go_to_the_target_in_order(void **state)
{
    (void)state;
    struct site *s = scenario_begin(2);
    struct rig_broker *late = &s->rig->brokers[1];
    struct ox_meta_put puts[3] = {0};
    scenario_move_until(s, 1, s->rig->brokers, "metadata_move.caught_up");
    for (size_t i = 0; i < OX_COUNT(puts); i++)
        scenario_put(late, &puts[i], (int64_t)i - 1);
    rig_freeze(late, true);
    AWAIT(s, s->home->held);
    rig_freeze(late, false);
    site_settle(s);
    scenario_check(s);
    for (size_t i = 0; i < OX_COUNT(puts); i++)
        assert_int_equal(rig_wait(s->rig, &puts[i].op), OX_OK);
    assert_null(json_object_get(s->shadows[0].nodes, "/oxbow/scratch"));
    assert_non_null(json_object_get(s->shadows[1].nodes, "/oxbow/scratch"));
    scenario_end(s);
}

static void test_whole_copy_without_a_commit_stays_closed(void **state)
{
    (void)state;
    struct site *s = scenario_begin(2);
    struct rig_broker *b = s->rig->brokers;
    scenario_move_until(s, 1, b, "metadata_move.sealed");
    rig_kill(b);
    b->metadata_url = s->stores.all[1].url;
    rig_start(b);
    AWAIT(s, !b->process);
    scenario_check(s);
    assert_non_null(strstr(ox_str_get(&b->trouble), "unfinished copy"));
    site_settle(s);
    assert_int_equal(move_state_of(s->shadows[0].record), MOVE_ABORTED);
    site_move_calmly(s, &s->stores.all[1]);
    scenario_end(s);
}

// The write is on its way until its target has become the home, and then the source of another move.
static void test_late_write_of_an_aborted_copy_changes_nothing(void **state)
{
    (void)state;
    struct site *s = scenario_begin(2);
    struct rig *r = s->rig;
    uint64_t arrival_ns = ox_sim_now(r->sim) + 2 * RIG_SESSION_NS;
    scenario_move_until(s, 1, r->brokers, "metadata_move.batch");
    s->stores.all[1].next_write_ns = arrival_ns;
    AWAIT(s, !s->stores.all[1].next_write_ns);
    s->stores.all[0].cut_ns[0] = arrival_ns + OX_SEC;
    AWAIT(s, !site_is_moving(s));
    scenario_move_until(s, 1, &r->brokers[1], "metadata_move.committed");
    AWAIT(s, oracle_count_nodes(s, MOVE_SWITCHING_PATH "/") == 0);
    scenario_move_until(s, 2, &r->brokers[1], "metadata_move.claimed");
    assert_true(ox_sim_now(r->sim) < arrival_ns);
    s->stores.all[2].next_write_ns = arrival_ns + OX_SEC;
    scenario_end(s);
}

static void test_broker_without_the_source_learns_of_the_commit_from_the_target(void **state)
{
    (void)state;
    struct site *s = scenario_begin(2);
    scenario_move_until(s, 1, s->rig->brokers, "metadata_move.sealed");
    s->stores.all[0].cut_ns[1] = UINT64_MAX;
    stores_tick(&s->stores);
    AWAIT(s, s->home == &s->shadows[1] && !json_object_get(s->home->nodes, MOVE_SWITCHING_PATH "/b1:8080"));
    traffic_await_progress(s->traffic);
    scenario_check(s);
    assert_int_equal(s->rig->brokers[1].starts, 1);
    s->stores.all[0].cut_ns[1] = 0;
    scenario_end(s);
}

static void test_move_ends_with_the_session_of_a_broker_that_has_not_reported(void **state)
{
    (void)state;
    struct site *s = scenario_begin(2);
    rig_kill(&s->rig->brokers[1]);
    scenario_move_until(s, 1, s->rig->brokers, "metadata_move.aborted");
    assert_non_null(strstr(ox_json_text(s->home->record, "error"), "b1:8080 has left"));
    scenario_end(s);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_broker_with_embedded_storage_moves_twice),
        cmocka_unit_test(test_write_behind_the_copy_arrives),
        cmocka_unit_test(test_writes_that_meet_the_hold_go_to_the_target_in_order),
        cmocka_unit_test(test_whole_copy_without_a_commit_stays_closed),
        cmocka_unit_test(test_late_write_of_an_aborted_copy_changes_nothing),
        cmocka_unit_test(test_broker_without_the_source_learns_of_the_commit_from_the_target),
        cmocka_unit_test(test_move_ends_with_the_session_of_a_broker_that_has_not_reported),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
