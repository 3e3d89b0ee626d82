// brokers_test.c - brokers that join, drain, stop, crash, freeze and lose their session.
#include <string.h>

#include "scenario.h"
#include "sim/sim_net.h"

static struct scenario *begin_with_bundles(const char *count)
{
    struct scenario *s = scenario_new();
    rig_set(s->rig, "defaultNumberOfNamespaceBundles", count);
    return scenario_start(s, 4);
}

static void expect_refusal(struct scenario *s, struct rig_broker *b, const char *words)
{
    rig_start(b);
    AWAIT(s, !b->process);
    assert_non_null(strstr(ox_str_get(&b->trouble), words));
}

static void test_node_ids_are_unique_and_survive_restarts(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    struct rig *r = s->rig;
    int32_t ids[4];
    unsigned seen = 0;
    for (size_t i = 0; i < 4; i++)
        rig_start(&r->brokers[i]);
    rig_run(r, OX_SEC);
    for (size_t i = 0; i < 4; i++) {
        ids[i] = scenario_view(s, &r->brokers[i]).info.kafka_node_id;
        seen |= 1U << ids[i];
    }
    assert_int_equal(seen, 0xf);
    assert_true(rig_stop_all(r));
    rig_start_all(r);
    for (size_t i = 0; i < 4; i++)
        assert_int_equal(scenario_view(s, &r->brokers[i]).info.kafka_node_id, ids[i]);
    scenario_end(s);
}

static void test_broker_without_a_channel_is_refused(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    rig_put(s->rig, OX_BROKERS_PATH "/old:8080", "{\"loadManagerClassName\":\"oxbow\"}");
    expect_refusal(s, s->source, "the broker old:8080 is live");
    assert_null(rig_get(s->rig, "/admin/policies/" RIG_NS));
    scenario_end(s);
}

static void test_broker_with_other_storage_is_refused(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    rig_start(s->leader);
    AWAIT(s, rig_serving(s->leader));
    rig_set(s->rig, "bookkeeperMetadataServiceUri", RIG_URI("two"));
    expect_refusal(s, s->source, "the same storageUrl");
    scenario_end(s);
}

static void test_drain_empties_a_broker_and_can_be_undone(void **state)
{
    (void)state;
    struct scenario *s = begin_with_bundles("9");
    rig_drain(s->entry, &s->request, s->source->id, true);
    scenario_expect(s, OX_OK, NULL);
    AWAIT(s, scenario_view(s, s->source).bundles + scenario_view(s, s->source).leaving == 0);
    assert_int_equal(scenario_count_moves(s, "reason", "Drain"), 9);
    assert_int_equal(ox_map_count(&rig_serving(s->source)->shard.topics), 0);
    rig_drain(s->entry, &s->request, s->source->id, false);
    scenario_expect(s, OX_OK, NULL);
    assert_false(scenario_view(s, s->source).draining);
    scenario_end(s);
}

static void test_concurrent_drains_spare_the_last_broker(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    struct ox_ownership_request requests[4];
    struct rig_broker *last = NULL;
    for (size_t i = 0; i < 4; i++)
        rig_drain(&s->rig->brokers[i], &requests[i], s->rig->brokers[i].id, true);
    for (size_t i = 0; i < 4; i++) {
        if (rig_wait(s->rig, &requests[i].op) == OX_OK)
            continue;
        assert_null(last);
        assert_non_null(strstr(requests[i].why, "the last broker"));
        last = &s->rig->brokers[i];
    }
    assert_non_null(last);
    AWAIT(s, rig_owner(s->rig, 0) == last);
    scenario_end(s);
}

static void test_shutdown_transfers_200_bundles(void **state)
{
    (void)state;
    struct scenario *s = begin_with_bundles("200");
    rig_stop(s->source);
    AWAIT(s, !s->source->process);
    assert_true(rig_settled(s->rig));
    assert_int_equal(scenario_count_moves(s, "reason", "Shutdown"), 200);
    assert_in_range(scenario_view(s, s->destination).bundles, 50, 85);
    assert_in_range(s->traffic->longest_send_ns, 0, OX_SEC);
    scenario_end(s);
}

static void test_shutdown_rests_after_bundles_with_many_topics(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    rig_set(s->rig, "defaultNumberOfNamespaceBundles", "5");
    scenario_start(s, 30); // so that each bundle has ledgers to close
    for (int i = 0; i < 650; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *text = ox_asprintf("persistent://" RIG_NS "/quiet-%d", i);
        OX_CLEANUP(ox_topic_name_fini)
        struct ox_topic_name name = {0};
        struct ox_topic_get get = {.create = true};
        assert_int_equal(ox_topic_name_parse(&name, text), OX_OK);
        rig_op(s->source, &get.op);
        ox_topic_get(&rig_serving(s->source)->shard, &get, &name);
        assert_int_equal(rig_wait(s->rig, &get.op), OX_OK);
        ox_topic_put(get.topic);
    }
    rig_stop(s->source);
    AWAIT(s, !s->source->process);
    json_auto_t *moves = scenario_moves(s, "reason", "Shutdown");
    double last_start_ms = 0, first_rested_ms = 1e18;
    assert_int_equal(json_array_size(moves), 5);
    for (size_t i = 0; i < 5; i++) {
        double start = 0, total = 0, release = 0;
        assert_int_equal(json_unpack(json_array_get(moves, i), "{s:F, s:F, s:F}", "startedAt", &start, "totalMs",
                                     &total, "releaseMs", &release),
                         0);
        assert_true(release > 0);
        last_start_ms = OX_MAX(last_start_ms, start);
        first_rested_ms = OX_MIN(first_rested_ms, start + total + 3 * release);
    }
    assert_true(last_start_ms + 1 >= first_rested_ms);
    scenario_end(s);
}

static void test_shutdown_avoids_a_frozen_broker(void **state)
{
    (void)state;
    struct scenario *s = begin_with_bundles("9");
    rig_freeze(s->destination, true);
    rig_stop(s->source);
    AWAIT(s, !s->source->process);
    assert_true(rig_settled(s->rig));
    assert_false(s->destination->process->expired);
    scenario_end(s);
}

static void test_shutdown_gives_up_when_all_others_are_dead(void **state)
{
    (void)state;
    struct scenario *s = begin_with_bundles("9");
    rig_kill(s->leader);
    rig_kill(s->destination);
    rig_kill(s->entry);
    rig_stop(s->source);
    rig_run(s->rig, RIG_SESSION_NS - RIG_TICK_NS);
    assert_null(s->source->process);
    rig_start_all(s->rig);
    scenario_end(s);
}

static void test_rolling_restarts_move_only_the_stopping_brokers_bundles(void **state)
{
    (void)state;
    struct scenario *s = begin_with_bundles("4");
    size_t needed = 0;
    for (size_t restart = 0; restart < 20 * s->rig->count; restart++) {
        struct rig_broker *b = &s->rig->brokers[restart % s->rig->count];
        needed += scenario_view(s, b).bundles;
        rig_stop(b);
        rig_start_all(s->rig);
        scenario_check(s);
    }
    assert_int_equal(scenario_count_moves(s, "kind", "transfer"), needed);
    assert_int_equal(scenario_count_moves(s, "kind", "takeover"), 0);
    scenario_end(s);
}

static void test_bundles_of_a_killed_broker_are_taken_over(void **state)
{
    (void)state;
    struct scenario *s = begin_with_bundles("9");
    rig_kill(s->source);
    assert_in_range(scenario_settle(s), RIG_SESSION_NS, RIG_SESSION_NS + 200 * OX_MS);
    assert_int_equal(scenario_count_moves(s, "reason", "BrokerLost"), 9);
    scenario_end(s);
}

static void delay_leader(struct rig_broker *b, bool write, const char *path, struct ox_meta_fault *fault)
{
    if (b == &b->rig->brokers[0] && write && strstr(path, "/service_unit_state/"))
        fault->before_ns = OX_SEC;
}

static void test_late_takeover_spares_an_owner_that_is_back(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    s->rig->meta_hook = delay_leader;
    rig_kill(s->source);
    rig_start(s->source);
    rig_run(s->rig, 2 * OX_SEC);
    assert_string_equal(ox_str_get(&s->rig->trace), "");
    scenario_end(s);
}

static void test_owner_frozen_past_its_session_stores_nothing_on_waking(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    const struct ox_loop *loop = rig_serving(s->source)->loop;
    rig_freeze(s->source, true);
    scenario_settle(s);
    rig_cut(s->source, true); // ZooKeeper cannot tell it
    rig_freeze(s->source, false);
    assert_true(loop->dead);
    scenario_end(s);
}

static void test_owner_cut_off_from_zookeeper_stops_before_the_takeover(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    const struct ox_shard *shard = &rig_serving(s->source)->shard;
    rig_cut(s->source, true);
    AWAIT(s, s->source->process->expired);
    int64_t stored = shard->in_messages.value;
    traffic_await_progress(s->traffic);
    scenario_check(s);
    assert_int_equal(shard->in_messages.value, stored);
    rig_cut(s->source, false);
    AWAIT(s, s->source->starts == 2);
    scenario_end(s);
}

static void freeze_bookies(struct scenario *s, bool frozen)
{
    struct ox_sim_cluster *bookies = s->rig->bookies[0];
    for (size_t i = 0; i < bookies->count; i++)
        ox_sim_bookie_freeze(&bookies->bookies[i], frozen);
}

// The drain's first transfers cannot close their ledgers, so the broker still has its other bundles.
static void test_a_slow_stop_does_not_outlast_the_lease(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    rig_set(s->rig, "defaultNumberOfNamespaceBundles", "16");
    scenario_start(s, 16);
    freeze_bookies(s, true);
    rig_run(s->rig, 100 * OX_MS);
    rig_stop(s->source);
    rig_run(s->rig, 500 * OX_MS);
    rig_cut(s->source, true);
    scenario_settle(s);
    freeze_bookies(s, false);
    rig_cut(s->source, false);
    scenario_end(s);
}

// The calls of a session keep their order, so the lease's renewals wait too.
static void stall_on_stranger(struct rig_broker *b, bool write, const char *path, struct ox_meta_fault *fault)
{
    if (b == &b->rig->brokers[1] && !write && strstr(path, "stranger"))
        fault->before_ns = 2 * RIG_SESSION_NS;
}

static void test_the_search_for_a_destination_does_not_outlast_the_lease(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    s->rig->meta_hook = stall_on_stranger;
    scenario_release(s, 0, "stranger:8080");
    rig_run(s->rig, RIG_SESSION_NS);
    assert_true(ox_ownership_suspended(rig_serving(s->source)->ownership));
    assert_int_equal(scenario_count_topics(s->source, OX_TOPIC_OPEN), 0);
    s->rig->meta_hook = NULL;
    scenario_end(s);
}

static void isolate_follower(struct rig_broker *b, bool write, const char *path, struct ox_meta_fault *fault)
{
    if (b == &b->rig->brokers[1] && write && !strstr(path, OX_SIM_LEDGER_ROOT))
        fault->outcome = OX_META_FAIL_UNKNOWN;
}

static void test_reads_from_a_follower_without_a_leader_do_not_renew_the_lease(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    assert_ptr_equal(s->source, &s->rig->brokers[1]);
    const struct ox_owners *owners = &rig_serving(s->source)->shard.owners;
    s->rig->meta_hook = isolate_follower;
    rig_run(s->rig, RIG_SESSION_NS * 9 / 10);
    assert_true(ox_owners_may_be_stale(owners));
    s->rig->meta_hook = NULL;
    traffic_await_progress(s->traffic);
    assert_int_equal(s->source->starts, 1);
    scenario_end(s);
}

static void test_owner_serves_again_if_its_session_survived(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    rig_cut(s->source, true);
    AWAIT(s, ox_ownership_suspended(rig_serving(s->source)->ownership));
    rig_cut(s->source, false);
    traffic_await_progress(s->traffic);
    assert_int_equal(s->source->starts, 1);
    assert_int_equal(s->rig->trace.len, 0);
    scenario_end(s);
}

static void test_messages_whose_receipts_were_cut_off_are_stored_once(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    rig_set(s->rig, "brokerDeduplicationEnabled", "true");
    scenario_start(s, 4);
    freeze_bookies(s, true);
    rig_run(s->rig, OX_SEC + 100 * OX_MS);
    ox_sim_net_partition(s->source->node, s->rig->outside, true);
    freeze_bookies(s, false);
    scenario_transfer_until(s, OX_BUNDLE_OWNED);
    ox_sim_net_reset(s->source->node, s->rig->outside);
    ox_sim_net_heal(s->rig->sim);
    traffic_await_progress(s->traffic);
    const struct ox_shard *shard = &rig_serving(s->destination)->shard;
    assert_true(shard->duplicates.value + shard->resends.value >= 100);
    scenario_end(s);
}

struct listener_pair {
    struct ox_shard *shard;
    struct ox_shard_listener first, second;
};

static void pair_remove_both(struct ox_shard_listener *l)
{
    struct listener_pair *pair = CONTAINER_OF(l, struct listener_pair, first);
    ox_list_remove(&pair->shard->listeners, &pair->first.link);
    ox_list_remove(&pair->shard->listeners, &pair->second.link);
}

static void pair_refuse_call(struct ox_shard_listener *l)
{
    (void)l;
    fail_msg("a listener was called after its removal");
}

// A broker does this when it stops just after a bundle has arrived: one listener frees the one that follows it.
static void test_shutdown_skips_a_listener_that_another_has_removed(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    struct listener_pair pair = {
        &rig_serving(s->destination)->shard, {.changed = pair_remove_both}, {.changed = pair_refuse_call}};
    ox_list_push_back(&pair.shard->listeners, &pair.first.link);
    ox_list_push_back(&pair.shard->listeners, &pair.second.link);
    rig_stop(s->destination);
    AWAIT(s, !s->destination->process);
    assert_false(ox_link_linked(&pair.first.link));
    scenario_end(s);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_node_ids_are_unique_and_survive_restarts),
        cmocka_unit_test(test_broker_without_a_channel_is_refused),
        cmocka_unit_test(test_broker_with_other_storage_is_refused),
        cmocka_unit_test(test_drain_empties_a_broker_and_can_be_undone),
        cmocka_unit_test(test_concurrent_drains_spare_the_last_broker),
        cmocka_unit_test(test_shutdown_transfers_200_bundles),
        cmocka_unit_test(test_shutdown_rests_after_bundles_with_many_topics),
        cmocka_unit_test(test_shutdown_avoids_a_frozen_broker),
        cmocka_unit_test(test_shutdown_gives_up_when_all_others_are_dead),
        cmocka_unit_test(test_shutdown_skips_a_listener_that_another_has_removed),
        cmocka_unit_test(test_rolling_restarts_move_only_the_stopping_brokers_bundles),
        cmocka_unit_test(test_bundles_of_a_killed_broker_are_taken_over),
        cmocka_unit_test(test_late_takeover_spares_an_owner_that_is_back),
        cmocka_unit_test(test_owner_frozen_past_its_session_stores_nothing_on_waking),
        cmocka_unit_test(test_owner_cut_off_from_zookeeper_stops_before_the_takeover),
        cmocka_unit_test(test_a_slow_stop_does_not_outlast_the_lease),
        cmocka_unit_test(test_the_search_for_a_destination_does_not_outlast_the_lease),
        cmocka_unit_test(test_reads_from_a_follower_without_a_leader_do_not_renew_the_lease),
        cmocka_unit_test(test_owner_serves_again_if_its_session_survived),
        cmocka_unit_test(test_messages_whose_receipts_were_cut_off_are_stored_once),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
