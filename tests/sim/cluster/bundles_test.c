// bundles_test.c - assignment, splits, and records that no longer fit their namespace.
#include <string.h>

#include "broker/catalog/namespace_admin.h"
#include "scenario.h"

#define MIDDLE 0x7fffffffU
#define WHOLE_PATH "/service_unit_state/" RIG_NS "/0x00000000_0xffffffff"

static void lookup_start(struct rig_broker *via, struct ox_owner_lookup *lookup, uint32_t hash)
{
    rig_op(via, &lookup->op);
    ox_owner_lookup_hash(&rig_serving(via)->shard.owners, lookup, RIG_NS, hash);
}

static enum ox_err lookup(struct scenario *s, uint32_t hash)
{
    struct ox_owner_lookup op = {0};
    lookup_start(s->entry, &op, hash);
    AWAIT(s, !ox_op_pending(&op.op));
    ox_owner_lookup_fini(&op);
    return op.op.err;
}

static void expect_halves(struct scenario *s)
{
    const char *paths[] = {"/admin/policies/" RIG_NS, "/admin/local-policies/" RIG_NS};
    for (size_t i = 0; i < OX_COUNT(paths); i++) {
        json_t *policies = rig_get(s->rig, paths[i]);
        assert_int_equal(ox_bundles_count(policies), 2);
        assert_true(ox_bundles_contain(policies, (struct ox_bundle){0, MIDDLE}));
        json_decref(policies);
    }
    scenario_settle(s);
    assert_null(rig_get(s->rig, WHOLE_PATH));
    assert_int_equal(ox_map_count(&s->rig->records), 2);
}

static void test_concurrent_lookups_agree_on_one_owner(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    struct ox_owner_lookup lookups[4] = {0};
    rig_start_all(s->rig);
    for (size_t i = 0; i < 4; i++)
        lookup_start(&s->rig->brokers[i], &lookups[i], 0);
    scenario_await_state(s, OX_BUNDLE_OWNED);
    for (size_t i = 0; i < 4; i++) {
        assert_int_equal(rig_wait(s->rig, &lookups[i].op), OX_OK);
        assert_string_equal(lookups[i].owner.broker.id, rig_owner(s->rig, 0)->id);
        ox_owner_lookup_fini(&lookups[i]);
    }
    assert_string_equal(s->rig->trace.data, "Assigning Owned ");
    scenario_end(s);
}

static void test_assignment_to_a_frozen_broker_goes_elsewhere(void **state)
{
    (void)state;
    for (size_t frozen = 0; frozen < 2; frozen++) { // the leader, then another one
        struct scenario *s = scenario_new();
        rig_start_all(s->rig);
        rig_freeze(&s->rig->brokers[frozen], true);
        rig_transfer(s->entry, &s->request, OX_BUNDLE_ALL, s->rig->brokers[frozen].id);
        scenario_await_state(s, OX_BUNDLE_ASSIGNING);
        assert_in_range(scenario_settle(s), 0, RIG_PATIENCE_NS + 100 * OX_MS);
        scenario_end(s);
    }
}

static void test_split_keeps_the_clients_attached(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    int32_t epoch = rig_record(s->rig, 0, NULL)->epoch;
    rig_split(s->entry, &s->request, OX_BUNDLE_ALL, MIDDLE);
    scenario_expect(s, OX_OK, NULL);
    expect_halves(s);
    assert_ptr_equal(rig_owner(s->rig, 0), s->source);
    assert_ptr_equal(rig_owner(s->rig, MIDDLE), s->source);
    assert_int_equal(rig_record(s->rig, MIDDLE, NULL)->epoch, epoch);
    assert_int_equal(scenario_count_moves(s, "kind", "split"), 1);
    assert_int_equal(s->traffic->reattachments, 0);
    rig_transfer(s->entry, &s->request, OX_BUNDLE_ALL, s->destination->id);
    scenario_expect(s, OX_E_INVALID, "may have been split");
    rig_transfer(s->entry, &s->request, (struct ox_bundle){0, MIDDLE}, s->destination->id);
    scenario_expect(s, OX_OK, NULL);
    scenario_end(s);
}

static void test_split_and_transfer_exclude_each_other(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    rig_freeze(s->source, true);
    rig_transfer(s->leader, &s->rival, OX_BUNDLE_ALL, s->destination->id);
    scenario_await_state(s, OX_BUNDLE_RELEASING);
    rig_split(s->entry, &s->request, OX_BUNDLE_ALL, MIDDLE);
    scenario_expect(s, OX_E_CONFLICT, "Releasing");
    rig_freeze(s->source, false);
    assert_int_equal(rig_wait(s->rig, &s->rival.op), OX_OK);

    rig_freeze(s->destination, true);
    rig_split(s->leader, &s->rival, OX_BUNDLE_ALL, MIDDLE);
    scenario_await_state(s, OX_BUNDLE_SPLITTING);
    rig_transfer(s->entry, &s->request, OX_BUNDLE_ALL, s->source->id);
    scenario_expect(s, OX_E_CONFLICT, "Splitting");
    rig_freeze(s->destination, false);
    assert_int_equal(rig_wait(s->rig, &s->rival.op), OX_OK);
    scenario_end(s);
}

static void test_owner_dies_after_each_write_of_a_split(void **state)
{
    (void)state;
    for (uint32_t round = 0; round < 6; round++) {
        struct scenario *s = scenario_begin();
        ox_sim_arm(s->source->node, "ownership.written", 1 + round / 2, OX_SIM_CRASH_PROCESS);
        rig_split(s->source, &s->request, OX_BUNDLE_ALL, MIDDLE);
        AWAIT(s, !s->source->process);
        if (round % 2)
            rig_start(s->source);
        scenario_settle(s);
        expect_halves(s);
        scenario_end(s);
    }
}

static void delay_entry(struct rig_broker *b, bool write, const char *path, struct ox_meta_fault *fault)
{
    if (b == &b->rig->brokers[3] && write && strcmp(path, WHOLE_PATH) == 0)
        fault->before_ns = OX_SEC;
}

static void test_late_assignment_cannot_revive_a_split_bundle(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    struct ox_owner_lookup late = {0};
    rig_start_all(s->rig);
    s->rig->meta_hook = delay_entry;
    lookup_start(s->entry, &late, 0);
    rig_run(s->rig, 100 * OX_MS);
    rig_transfer(s->source, &s->request, OX_BUNDLE_ALL, s->source->id);
    scenario_expect(s, OX_OK, NULL);
    rig_split(s->source, &s->request, OX_BUNDLE_ALL, MIDDLE);
    scenario_expect(s, OX_OK, NULL);
    ox_str_fini(&s->rig->trace);
    assert_int_equal(rig_wait(s->rig, &late.op), OX_OK);
    assert_string_equal(ox_str_get(&s->rig->trace), "");
    ox_owner_lookup_fini(&late);
    scenario_end(s);
}

static void test_namespace_deleted_during_a_transfer_leaves_no_record(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    struct ox_namespace_delete removal = {.force = true};
    traffic_finish(s->traffic);
    s->traffic = NULL;
    scenario_transfer_until(s, OX_BUNDLE_RELEASING);
    rig_op(s->leader, &removal.op);
    ox_namespace_delete(&rig_serving(s->leader)->shard, &removal, RIG_NS);
    assert_int_equal(rig_wait(s->rig, &removal.op), OX_OK);
    scenario_await_state(s, OX_BUNDLE_INIT);
    assert_int_equal(lookup(s, 0), OX_E_NAMESPACE_NOT_FOUND);
    assert_false(ox_op_pending(&s->request.op));
    scenario_end(s);
}

// Pulsar's default load manager splits bundles without touching the channel.
static void test_record_from_an_older_layout_is_replaced(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    assert_true(rig_stop_all(s->rig));
    rig_put(s->rig, "/admin/local-policies/" RIG_NS,
            "{\"bundles\":{\"boundaries\":[\"0x00000000\",\"0x7fffffff\",\"0xffffffff\"],\"numBundles\":2}}");
    rig_start_all(s->rig);
    assert_int_equal(lookup(s, 0), OX_OK);
    assert_int_equal(lookup(s, MIDDLE), OX_OK);
    assert_null(rig_get(s->rig, WHOLE_PATH));
    assert_int_equal(ox_map_count(&s->rig->records), 2);
    scenario_end(s);
}

static void test_damaged_record_is_reported_and_no_owner_is_guessed(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    rig_put(s->rig, WHOLE_PATH, "{\"state\":\"Owned\"}");
    rig_start_all(s->rig);
    assert_int_equal(lookup(s, 0), OX_E_CORRUPT);
    rig_transfer(s->entry, &s->request, OX_BUNDLE_ALL, s->source->id);
    scenario_expect(s, OX_E_CORRUPT, WHOLE_PATH);
    rig_put(s->rig, WHOLE_PATH, NULL);
    rig_run(s->rig, RIG_TICK_NS);
    assert_int_equal(lookup(s, 0), OX_OK);
    scenario_end(s);
}

static void test_parts_unloaded_before_their_owner_has_seen_them_are_closed(void **state)
{
    (void)state;
    struct scenario *s = scenario_begin();
    traffic_finish(s->traffic);
    s->traffic = NULL;
    assert_int_equal(scenario_count_topics(s->source, OX_TOPIC_OPEN), 4);
    rig_split(s->entry, &s->request, OX_BUNDLE_ALL, MIDDLE);
    AWAIT(s, ox_map_count(&s->rig->records) == 3);
    rig_freeze(s->source, true);
    scenario_release(s, 0, NULL);
    scenario_release(s, MIDDLE, NULL);
    rig_freeze(s->source, false);
    AWAIT(s, rig_record(s->rig, 0, NULL)->state == OX_BUNDLE_FREE &&
                 rig_record(s->rig, MIDDLE, NULL)->state == OX_BUNDLE_FREE);
    assert_int_equal(scenario_count_topics(s->source, OX_TOPIC_OPEN), 0);
    scenario_end(s);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_concurrent_lookups_agree_on_one_owner),
        cmocka_unit_test(test_assignment_to_a_frozen_broker_goes_elsewhere),
        cmocka_unit_test(test_split_keeps_the_clients_attached),
        cmocka_unit_test(test_split_and_transfer_exclude_each_other),
        cmocka_unit_test(test_owner_dies_after_each_write_of_a_split),
        cmocka_unit_test(test_late_assignment_cannot_revive_a_split_bundle),
        cmocka_unit_test(test_namespace_deleted_during_a_transfer_leaves_no_record),
        cmocka_unit_test(test_record_from_an_older_layout_is_replaced),
        cmocka_unit_test(test_damaged_record_is_reported_and_no_owner_is_guessed),
        cmocka_unit_test(test_parts_unloaded_before_their_owner_has_seen_them_are_closed),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
