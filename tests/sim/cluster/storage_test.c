// storage_test.c - a storage switch over REST, under traffic, while owners and leaders change.
#include <string.h>

#include "client/http/call.h"
#include "mledger/mledger.h"
#include "scenario.h"

// Sends a request to the entry broker, which does not lead. True if it succeeds and its answer contains `words`.
static bool ask(struct scenario *s, const char *method, const char *path, const char *body, const char *words)
{
    struct ox_http_call call = {0};
    char *url = ox_asprintf("http://%s/admin/v2/%s", s->entry->id, path);
    ox_op_init(&call.op, ox_sim_loop(s->rig->outside), ox_sim_done, "test");
    ox_http_call(ox_sim_net(s->rig->outside), &call, method, url, body);
    bool good = rig_wait(s->rig, &call.op) == OX_OK && call.status / 100 == 2 && strstr(ox_str_get(&call.body), words);
    scenario_check(s);
    ox_http_call_fini(&call);
    ox_free(url);
    return good;
}

static void await_answer(struct scenario *s, const char *path, const char *words)
{
    for (int tries = 0; !ask(s, "GET", path, NULL, words); tries++) {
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
    assert_true(ask(s, "POST", path, "{\"target\":\"two\"}", "switchId"));
}

// Besides the busy topics there are a schema and an unloaded topic.
static struct scenario *begin(void)
{
    struct scenario *s = scenario_begin();
    assert_true(ask(s, "PUT", "persistent/" RIG_NS "/idle", NULL, ""));
    assert_true(ask(s, "POST", "schemas/" RIG_NS "/idle/schema", "{\"type\":\"STRING\",\"schema\":\"\"}", "version"));
    assert_true(ask(s, "PUT", "persistent/" RIG_NS "/idle/unload", NULL, ""));
    assert_true(ask(s, "POST", "bookie-clusters/two", "{\"metadataServiceUri\":\"" RIG_URI("two") "\"}", ""));
    return s;
}

static void release(struct scenario *s)
{
    await_done(s);
    assert_true(ask(s, "POST", "bookie-clusters/cleanup", "{\"dryRun\":false,\"force\":true}", "\"left\":0"));
    await_answer(s, "bookie-clusters/safe-to-release/default", "\"safe\":true");
    assert_true(ask(s, "DELETE", "bookie-clusters/default", NULL, ""));
    assert_true(ask(s, "GET", "schemas/" RIG_NS "/idle/schema", NULL, "STRING"));
}

static void test_clients_of_another_broker_notice_nothing(void **state)
{
    (void)state;
    struct scenario *s = begin();
    assert_true(ask(s, "PUT", "persistent/" RIG_NS "/t0/compaction", NULL, ""));
    await_answer(s, "persistent/" RIG_NS "/t0/compaction", "SUCCESS");
    assert_true(ask(s, "GET", "bookie-clusters/safe-to-release/default", NULL, "1 compacted ledgers"));
    s->traffic->reattachments = 0;
    order(s, "bookie-clusters/switch");
    order(s, "bookie-clusters/move-data");
    release(s);
    assert_int_equal(s->traffic->reattachments, 0);
    scenario_end(s);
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
    scenario_end(s);
}

// fault: A1 A8
static void test_the_next_leader_resumes_each_stage(void **state)
{
    (void)state;
    static const char *const points[] = {"switch.after_swapped", "schemas.after_build", "data.after_relocate"};
    for (size_t i = 0; i < OX_COUNT(points); i++) {
        struct scenario *s = begin();
        ox_sim_arm(s->leader->node, points[i], 1, OX_SIM_CRASH_PROCESS);
        ask(s, "POST", "bookie-clusters/switch", "{\"target\":\"two\"}", "");
        await_done(s);
        order(s, "bookie-clusters/move-data");
        release(s);
        assert_false(ox_sim_node_alive(s->leader->node));
        scenario_end(s);
    }
}

// fault: G8 B4
static void test_an_owner_that_freezes_in_its_rollover_is_replaced(void **state)
{
    (void)state;
    struct scenario *s = begin();
    order(s, "bookie-clusters/switch");
    AWAIT(s, rig_serving(s->source)->router.active == 1);
    rig_freeze(s->source, true);
    order(s, "bookie-clusters/move-data");
    await_done(s);
    rig_freeze(s->source, false);
    scenario_settle(s);
    release(s);
    scenario_end(s);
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
    scenario_end(s);
}

static void test_a_topic_that_no_broker_can_own_moves_too(void **state)
{
    (void)state;
    struct scenario *s = begin();
    struct ox_ml_open open = {0};
    struct ox_op close;
    rig_op(s->source, &open.op);
    ox_mledger_open(&rig_serving(s->source)->mledgers, &open, "pulsar/old:8080/persistent/healthcheck", true);
    assert_int_equal(rig_wait(s->rig, &open.op), OX_OK);
    ox_mledger_close(open.ml, rig_op(s->source, &close));
    assert_int_equal(rig_wait(s->rig, &close), OX_OK);
    order(s, "bookie-clusters/switch");
    order(s, "bookie-clusters/move-data");
    release(s);
    scenario_end(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_clients_of_another_broker_notice_nothing),
        cmocka_unit_test(test_switch_races_with_transfers),
        cmocka_unit_test(test_the_next_leader_resumes_each_stage),
        cmocka_unit_test(test_an_owner_that_freezes_in_its_rollover_is_replaced),
        cmocka_unit_test(test_all_brokers_restart_in_the_switch),
        cmocka_unit_test(test_a_topic_that_no_broker_can_own_moves_too),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
