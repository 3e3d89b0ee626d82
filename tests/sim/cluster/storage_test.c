// storage_test.c - a storage switch over REST, under traffic, while owners and leaders change.
#include <stdio.h>
#include <string.h>

#include "mledger/format/record.h"
#include "mledger/mledger.h"
#include "scenario.h"

static void await_answer(struct scenario *s, const char *path, const char *words)
{
    for (int tries = 0; !scenario_ask(s, "GET", path, NULL, words); tries++) {
        assert_true(tries < 600);
        rig_run(s->rig, 200 * OX_MS);
    }
}

static void await_done(struct scenario *s)
{
    await_answer(s, "bookie-clusters/status", "\"DONE\"");
}

static void order(struct scenario *s, const char *path)
{
    assert_true(scenario_ask(s, "POST", path, "{\"target\":\"two\"}", "switchId"));
}

// Besides the busy topics there are a schema and an unloaded topic.
static struct scenario *begin(void)
{
    struct scenario *s = scenario_begin();
    assert_true(scenario_ask(s, "PUT", "persistent/" RIG_NS "/idle", NULL, ""));
    assert_true(scenario_ask(s, "POST", "schemas/" RIG_NS "/idle/schema", "{\"type\":\"STRING\",\"schema\":\"\"}", "version"));
    assert_true(scenario_ask(s, "PUT", "persistent/" RIG_NS "/idle/unload", NULL, ""));
    assert_true(scenario_ask(s, "POST", "bookie-clusters/two", "{\"metadataServiceUri\":\"" RIG_URI("two") "\"}", ""));
    return s;
}

static void release(struct scenario *s)
{
    await_done(s);
    assert_true(scenario_ask(s, "POST", "bookie-clusters/cleanup", "{\"dryRun\":false,\"force\":true}", "\"left\":0"));
    await_answer(s, "bookie-clusters/safe-to-release/default", "\"safe\":true");
    assert_true(scenario_ask(s, "DELETE", "bookie-clusters/default", NULL, ""));
    assert_true(scenario_ask(s, "GET", "schemas/" RIG_NS "/idle/schema", NULL, "STRING"));
}

static void restart_all(struct scenario *s)
{
    rig_stop_all(s->rig);
    rig_start_all(s->rig);
    scenario_settle(s);
}

// New processes have nothing cached from the released cluster. The oracle reads the busy topics.
static void end_without_it(struct scenario *s)
{
    ox_sim_cluster_set_down(s->rig->bookies[0], true);
    restart_all(s);
    assert_true(scenario_ask(s, "GET", "persistent/" RIG_NS "/idle/stats", NULL, ""));
    assert_true(scenario_ask(s, "GET", "schemas/" RIG_NS "/idle/schema", NULL, "STRING"));
    assert_true(scenario_ask(s, "GET", "bookie-clusters/verify/two", NULL, "\"badCount\":0"));
    scenario_end(s);
}

static void test_clients_of_another_broker_notice_nothing(void **state)
{
    (void)state;
    struct scenario *s = begin();
    assert_true(scenario_ask(s, "PUT", "persistent/" RIG_NS "/t0/compaction", NULL, ""));
    await_answer(s, "persistent/" RIG_NS "/t0/compaction", "SUCCESS");
    assert_true(scenario_ask(s, "GET", "bookie-clusters/safe-to-release/default", NULL, "1 compacted ledgers"));
    s->traffic->reattachments = 0;
    order(s, "bookie-clusters/switch");
    order(s, "bookie-clusters/move-data");
    release(s);
    assert_int_equal(s->traffic->reattachments, 0);
    end_without_it(s);
}

// fault: E12 E19
static void test_switch_races_with_transfers(void **state)
{
    (void)state;
    struct scenario *s = begin();
    scenario_transfer_until(s, OX_BUNDLE_RELEASING);
    order(s, "bookie-clusters/switch");
    order(s, "bookie-clusters/move-data");
    for (int i = 0; i < 12; i++) {
        scenario_expect(s, OX_OK, NULL);
        rig_run(s->rig, rig_roll(s->rig, 100) * OX_MS);
        struct rig_broker *former = s->source;
        s->source = s->destination;
        s->destination = former;
        scenario_transfer_until(s, OX_BUNDLE_RELEASING);
    }
    scenario_expect(s, OX_OK, NULL);
    release(s);
    end_without_it(s);
}

// fault: A1 A8
static void test_the_next_leader_resumes_each_stage(void **state)
{
    (void)state;
    static const char *const points[] = {"switch.after_swapped", "schemas.after_build", "data.after_relocate"};
    for (size_t i = 0; i < OX_COUNT(points); i++) {
        struct scenario *s = begin();
        ox_sim_arm(s->leader->node, points[i], 1, OX_SIM_CRASH_PROCESS);
        scenario_ask(s, "POST", "bookie-clusters/switch", "{\"target\":\"two\"}", "");
        await_done(s);
        order(s, "bookie-clusters/move-data");
        release(s);
        assert_false(ox_sim_node_alive(s->leader->node));
        end_without_it(s);
    }
}

// fault: G8 B4
static void test_an_owner_that_freezes_in_its_rollover_is_replaced(void **state)
{
    (void)state;
    struct scenario *s = begin();
    order(s, "bookie-clusters/switch");
    AWAIT(s, rig_serving(s->source)->backend.router.active == 1);
    rig_freeze(s->source, true);
    order(s, "bookie-clusters/move-data");
    await_done(s);
    rig_freeze(s->source, false);
    rig_run(s->rig, 2 * OX_SEC); // it restarts, and no storage can be unregistered while a broker is starting
    scenario_settle(s);
    release(s);
    end_without_it(s);
}

// fault: G2
static void test_all_brokers_restart_in_the_switch(void **state)
{
    (void)state;
    struct scenario *s = begin();
    order(s, "bookie-clusters/switch");
    order(s, "bookie-clusters/move-data");
    for (size_t i = 0; i < s->rig->count; i++)
        rig_kill(&s->rig->brokers[i]);
    rig_run(s->rig, 2 * RIG_SESSION_NS);
    rig_start_all(s->rig);
    release(s);
    end_without_it(s);
}

static void test_a_topic_that_no_broker_can_own_moves_too(void **state)
{
    (void)state;
    struct scenario *s = begin();
    struct ox_ml_open open = {0};
    struct ox_op close;
    rig_op(s->source, &open.op);
    ox_mledger_open(&rig_serving(s->source)->backend.mledgers, &open, "pulsar/old:8080/persistent/healthcheck", true);
    assert_int_equal(rig_wait(s->rig, &open.op), OX_OK);
    ox_mledger_close(open.ml, rig_op(s->source, &close));
    assert_int_equal(rig_wait(s->rig, &close), OX_OK);
    order(s, "bookie-clusters/switch");
    order(s, "bookie-clusters/move-data");
    release(s);
    end_without_it(s);
}

static void test_a_v1_namespace_is_served_and_moves_too(void **state)
{
    (void)state;
    struct scenario *s = begin();
    struct ox_topic_name name;
    struct ox_topic_get get = {.create = true};
    rig_put(s->rig, "/admin/policies/public/west/old", "{}");
    assert_int_equal(ox_topic_name_parse(&name, "persistent://public/west/old/t"), OX_OK);
    for (struct rig_broker *b = s->source; b <= s->destination; b++) {
        rig_op(b, &s->request.op);
        ox_ownership_transfer(rig_serving(b)->ownership, &s->request, name.ns, OX_BUNDLE_ALL, b->id, "Admin");
        scenario_expect(s, OX_OK, NULL);
        rig_op(b, &get.op);
        ox_topic_get(&rig_serving(b)->shard, &get, &name);
        assert_int_equal(rig_wait(s->rig, &get.op), OX_OK);
        struct ox_ml_append append = {.messages = 1, .body = ox_buf_static("x", 1)};
        rig_op(b, &append.op);
        ox_mledger_append(get.topic->ml, &append);
        assert_int_equal(rig_wait(s->rig, &append.op), OX_OK);
        ox_topic_put(get.topic);
    }
    order(s, "bookie-clusters/switch");
    order(s, "bookie-clusters/move-data");
    release(s);
    const struct ox_mledger *ml = ox_topic_find(&rig_serving(s->destination)->shard, name.full)->ml;
    assert_int_equal(ml->total_entries, 2);
    for (size_t i = 0; i < ml->ledger_count; i++)
        assert_int_equal(ml->ledgers[i]->where.place, 1);
    ox_topic_name_fini(&name);
    end_without_it(s);
}

// Each topic of the namespace "idle" is sealed by the move, which needs the namespace's policies for the next ledger.
static struct scenario *begin_with_idle_namespace(void)
{
    struct scenario *s = begin();
    assert_true(scenario_ask(s, "PUT", "namespaces/public/idle", "{\"bundles\":{\"numBundles\":1}}", ""));
    for (const char *name = "ABCD"; *name; name++) {
        char path[64];
        snprintf(path, sizeof path, "persistent/public/idle/%c", *name);
        assert_true(scenario_ask(s, "PUT", path, NULL, ""));
    }
    assert_true(scenario_ask(s, "POST", "persistent/public/idle/A/maxProducers", "7", ""));
    rig_set(s->rig, "topicPreloadDelaySeconds", "-1");
    return s;
}

static int64_t count_load_failures(const struct scenario *s)
{
    int64_t failures = 0;
    for (size_t i = 0; i < s->rig->count; i++)
        failures += rig_serving(&s->rig->brokers[i])->shard.topic_load_failures.value;
    return failures;
}

static void test_a_move_does_not_collide_with_the_load_of_the_policies(void **state)
{
    (void)state;
    struct scenario *s = begin_with_idle_namespace();
    restart_all(s);
    order(s, "bookie-clusters/switch");
    await_done(s);
    int64_t before = count_load_failures(s);
    order(s, "bookie-clusters/move-data");
    release(s);
    assert_int_equal(count_load_failures(s), before);
    end_without_it(s);
}

static void mark_as_migrated(struct rig *r, const char *path)
{
    struct ox_meta_get get = {0};
    ox_op_init(&get.op, r->meta->loop, ox_sim_done, "get");
    ox_meta_get(r->meta, &get, path);
    assert_int_equal(ox_sim_wait(r->sim, &get.op), OX_OK);
    struct ox_record *record = ox_record_new();
    assert_int_equal(ox_record_decode(record, get.value), OX_OK);
    ox_record_set_property(record, "migrated", "true");
    ox_record_terminate(record, (struct ox_pos){ox_record_get(record, 0).id, 0});
    struct ox_buf value = ox_record_encode(record, false, NULL);
    struct ox_meta_put put = {0};
    ox_op_init(&put.op, r->meta->loop, ox_sim_done, "put");
    ox_meta_put(r->meta, &put, path, value, get.stat.version, 0);
    assert_int_equal(ox_sim_wait(r->sim, &put.op), OX_OK);
    ox_buf_unref(&value);
    ox_buf_unref(&get.value);
    ox_record_free(record);
}

static void test_a_namespace_whose_policy_log_is_refused_moves_too(void **state)
{
    (void)state;
    struct scenario *s = begin_with_idle_namespace();
    rig_stop_all(s->rig);
    mark_as_migrated(s->rig, "/managed-ledgers/public/idle/persistent/__change_events");
    restart_all(s);
    assert_false(scenario_ask(s, "GET", "persistent/public/idle/A/stats", NULL, ""));
    order(s, "bookie-clusters/switch");
    order(s, "bookie-clusters/move-data");
    release(s);
    end_without_it(s);
}

// fault: D8
static void test_data_moves_out_of_a_read_only_cluster(void **state)
{
    (void)state;
    struct scenario *s = begin();
    order(s, "bookie-clusters/switch");
    await_done(s);
    for (size_t i = 0; i < s->rig->bookies[0]->count; i++)
        ox_sim_bookie_start(&s->rig->bookies[0]->bookies[i], true);
    order(s, "bookie-clusters/move-data");
    release(s);
    end_without_it(s);
}

static void delay_directive(struct rig_broker *b, bool write, const char *path, struct ox_meta_fault *fault)
{
    if (!write || !strstr(path, "/switch-target"))
        return;
    fault->before_ns = 2 * OX_SEC;
    b->rig->meta_hook = NULL;
}

static void delay_registration(struct rig_broker *b, bool write, const char *path, struct ox_meta_fault *fault)
{
    if (!write || strcmp(path, "/oxbow/node-ids") != 0)
        return;
    fault->before_ns = 2 * OX_SEC;
    b->rig->meta_hook = NULL;
}

// Only the entry broker runs, and an embedded store is registered.
static struct scenario *begin_alone(void)
{
    struct scenario *s = scenario_new();
    rig_start(s->entry);
    AWAIT(s, rig_serving(s->entry) && ox_ownership_leads(rig_serving(s->entry)->ownership));
    assert_true(scenario_ask(s, "POST", "bookie-clusters/two", "{\"metadataServiceUri\":\"embedded:/local\"}", ""));
    return s;
}

static void test_a_switch_to_an_embedded_store_fails_if_a_broker_joins_after_its_precheck(void **state)
{
    (void)state;
    struct scenario *s = begin_alone();
    struct ox_storage_call call = {0};
    s->rig->meta_hook = delay_directive;
    rig_op(s->entry, &call.op);
    ox_storage_switch(rig_serving(s->entry)->backend.storage, &call, "two", false);
    AWAIT(s, !s->rig->meta_hook);
    rig_start(s->source);
    assert_int_equal(rig_wait(s->rig, &call.op), OX_E_CONFLICT);
    assert_non_null(strstr(ox_str_get(&call.why), "has just joined"));
    ox_storage_call_fini(&call);
    AWAIT(s, rig_serving(s->source));
    scenario_end(s);
}

static void test_a_broker_cannot_join_if_such_a_switch_overtakes_its_start(void **state)
{
    (void)state;
    struct scenario *s = begin_alone();
    s->rig->meta_hook = delay_registration;
    rig_start(s->source);
    AWAIT(s, !s->rig->meta_hook);
    order(s, "bookie-clusters/switch");
    AWAIT(s, !s->source->process);
    assert_non_null(strstr(ox_str_get(&s->source->trouble), "switched to an embedded store"));
    scenario_end(s);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_clients_of_another_broker_notice_nothing),
        cmocka_unit_test(test_switch_races_with_transfers),
        cmocka_unit_test(test_the_next_leader_resumes_each_stage),
        cmocka_unit_test(test_an_owner_that_freezes_in_its_rollover_is_replaced),
        cmocka_unit_test(test_all_brokers_restart_in_the_switch),
        cmocka_unit_test(test_a_topic_that_no_broker_can_own_moves_too),
        cmocka_unit_test(test_a_v1_namespace_is_served_and_moves_too),
        cmocka_unit_test(test_a_move_does_not_collide_with_the_load_of_the_policies),
        cmocka_unit_test(test_a_namespace_whose_policy_log_is_refused_moves_too),
        cmocka_unit_test(test_data_moves_out_of_a_read_only_cluster),
        cmocka_unit_test(test_a_switch_to_an_embedded_store_fails_if_a_broker_joins_after_its_precheck),
        cmocka_unit_test(test_a_broker_cannot_join_if_such_a_switch_overtakes_its_start),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
