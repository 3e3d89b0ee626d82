// enrol_test.c - a broker that serves alone becomes a cluster of one, and is then joined by another.
//
// The first broker treats the rig's store as embedded. Giving its session a timeout stands in for the move.
#include <stdio.h>
#include <string.h>

#include "broker/core/policy_scope.h"
#include "broker/policy/replica.h"
#include "client/http/call.h"
#include "io/age.h"
#include "oxbowd/cluster.h"
#include "scenario.h"

#define WHOLE "0x00000000_0xffffffff"
#define TOPICS 4U
#define DAY_MS INT64_C(86400000)

struct world {
    struct scenario *s; // its entry is the first broker
    struct ox_op enrol;
    struct ox_str why;
    struct ox_topic *held; // must stay open; or NULL
    unsigned calls;        // to the store, until one fails; 0: none does
    enum ox_meta_outcome failure;
};

static struct oxbowd *first(const struct world *w)
{
    return &w->s->entry->process->oxbowd;
}

static void check_topics_are_local(void *ctx)
{
    struct world *w = ctx;
    if (!w->held)
        return;
    assert_int_equal(w->held->state, OX_TOPIC_OPEN);
    OX_MAP_EACH_OF(&first(w)->shard.topics, const struct ox_topic, by_name, t) {
        struct ox_owner owner = ox_owner_check(&t->shard->owners, &t->name);
        if (t->state == OX_TOPIC_OPEN && (owner.state != OX_OWNER_LOCAL || owner.epoch || owner.broker.kafka_node_id))
            fail_msg("%s: state %d, epoch %d, node %d", t->name.full, owner.state, owner.epoch, owner.broker.kafka_node_id);
    }
}

static void ask(struct world *w, const char *method, const char *path, const char *body)
{
    if (!scenario_ask(w->s, method, path, body, ""))
        fail_msg("%s %s has failed", method, path);
}

static void await_answer(struct world *w, const char *path, const char *words)
{
    for (int tries = 0; !scenario_ask(w->s, "GET", path, NULL, words); tries++) {
        assert_true(tries < 600);
        rig_run(w->s->rig, 200 * OX_MS);
    }
}

static void start_alone(struct world *w, struct rig_broker *b)
{
    w->s->entry = b;
    rig_start(b);
    first(w)->shares_meta = false;
    AWAIT(w->s, rig_serving(b));
    assert_null(first(w)->ownership);
}

static void stop(struct world *w)
{
    rig_stop(w->s->entry);
    AWAIT(w->s, !w->s->entry->process);
}

static void world_init(struct world *w)
{
    *w = (struct world){.s = scenario_new()};
    w->s->rig->check = check_topics_are_local;
    w->s->rig->tick_ctx = w;
    start_alone(w, w->s->entry);
}

static void clients_start(struct world *w)
{
    w->s->traffic = traffic_start(w->s->rig, TOPICS, 10 * OX_MS, w->s->entry);
    traffic_await_progress(w->s->traffic);
    w->s->traffic->reattachments = 0;
    w->held = ox_topic_find(&first(w)->shard, "persistent://" RIG_NS "/t0");
    ox_topic_hold(w->held);
}

static void clients_noticed_nothing(struct world *w)
{
    rig_run(w->s->rig, 100 * OX_MS);
    traffic_await_progress(w->s->traffic);
    assert_int_equal(w->s->traffic->reattachments, 0);
    ox_topic_put(w->held);
    w->held = NULL;
}

static void world_begin(struct world *w)
{
    world_init(w);
    clients_start(w);
}

static void world_end(struct world *w)
{
    if (w->held)
        clients_noticed_nothing(w);
    ox_str_fini(&w->why);
    scenario_end(w->s);
}

static void enrol_begin(struct world *w)
{
    ox_str_fini(&w->why);
    oxbowd_cluster_enrol(first(w), rig_op(w->s->entry, &w->enrol), &w->why);
}

static void enrol_await(struct world *w)
{
    if (rig_wait(w->s->rig, &w->enrol) != OX_OK)
        fail_msg("%s %s", ox_str_get(&w->why), w->s->rig->violation);
    assert_true(ox_ownership_leads(first(w)->ownership) && ox_balancer_of(&first(w)->shard));
}

static void enrol(struct world *w)
{
    enrol_begin(w);
    enrol_await(w);
}

static void store_becomes_shared(struct world *w)
{
    first(w)->take_meta->session_timeout_ms = first(w)->backend.meta->session_timeout_ms = RIG_SESSION_NS / OX_MS;
}

static void second_joins(struct world *w, struct rig_broker *second)
{
    store_becomes_shared(w);
    rig_start(second);
    AWAIT(w->s, rig_serving(second));
    assert_int_equal(scenario_view(w->s, second).info.kafka_node_id, 1);
}

static void transfer(struct world *w, uint32_t hash, struct rig_broker *to)
{
    struct ox_bundle range;
    assert_int_equal(rig_record(w->s->rig, hash, &range)->state, OX_BUNDLE_OWNED);
    rig_transfer(to, &w->s->request, range, to->id);
    scenario_expect(w->s, OX_OK, NULL);
}

static size_t count_bundles(const struct world *w, const char *ns)
{
    size_t count;
    ox_free(ox_ownership_bundles(first(w)->ownership, ns, &count));
    return count;
}

// ---- growing

static void test_clients_from_before_the_enrolment_are_transferred(void **state)
{
    (void)state;
    struct world w;
    world_begin(&w);
    enrol(&w);
    enrol(&w);
    json_auto_t *registration = rig_get(w.s->rig, OX_BROKERS_PATH "/b3:8080");
    assert_int_equal(ox_json_int(json_object_get(registration, "oxbow"), "metadataMove"), 1);
    second_joins(&w, w.s->destination);
    clients_noticed_nothing(&w);
    transfer(&w, 0, w.s->destination);
    json_auto_t *moves = scenario_moves(w.s, "kind", "transfer");
    const json_t *move = json_array_get(moves, 0);
    assert_null(ox_json_text(move, "error"));
    assert_int_equal(ox_json_int(move, "producers"), TOPICS);
    assert_true(ox_json_int(move, "relayed") > 0);
    assert_int_equal(rig_record(w.s->rig, 0, NULL)->epoch, 1);
    assert_false(ox_ml_owns(&first(&w)->backend.mledgers, RIG_NS "/persistent/t0"));
    transfer(&w, 0, w.s->entry);
    assert_int_equal(rig_record(w.s->rig, 0, NULL)->epoch, 2);
    world_end(&w);
}

static void test_the_second_broker_takes_over_from_a_killed_first(void **state)
{
    (void)state;
    struct world w;
    world_begin(&w);
    enrol(&w);
    second_joins(&w, w.s->destination);
    clients_noticed_nothing(&w);
    rig_kill(w.s->entry);
    AWAIT(w.s, rig_owner(w.s->rig, 0) == w.s->destination);
    rig_start(w.s->entry); // the clients know only its address
    world_end(&w);
}

// If the writer of a policy dies, only its signal in the store warns the other brokers.
static void test_a_namespace_in_use_follows_policy_signals_afterwards(void **state)
{
    (void)state;
    struct world w;
    world_begin(&w);
    enrol(&w);
    rig_run(w.s->rig, OX_SEC);
    assert_false(scope_in_doubt(w.held));
    rig_put(w.s->rig, OX_POLICY_SIGNAL_PATH "/" RIG_NS, "");
    AWAIT(w.s, scope_in_doubt(w.held));
    AWAIT(w.s, !scope_in_doubt(w.held));
    world_end(&w);
}

static void test_the_clock_is_published_and_an_earlier_jump_still_does_not_count(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    uint64_t before_ms = ox_age_now_ms(first(&w)->loop);
    ox_sim_node_skew(w.s->entry->node, 8 * DAY_MS);
    enrol(&w);
    rig_run(w.s->rig, 30 * OX_SEC);
    struct ox_meta_get clock = {0};
    rig_op(w.s->entry, &clock.op);
    ox_meta_get(first(&w)->backend.meta, &clock, "/oxbow/clocks/b3:8080");
    assert_int_equal(rig_wait(w.s->rig, &clock.op), OX_OK);
    ox_buf_unref(&clock.value);
    assert_in_range(ox_age_now_ms(first(&w)->loop), before_ms, before_ms + DAY_MS);
    world_end(&w);
}

// ---- races

struct request {
    const char *method, *path, *body;
};

// The request starts this long after the enrolment, or before it.
static void race(struct world *w, struct request request, int delay_ms)
{
    struct rig *r = w->s->rig;
    struct ox_http_call call = {0};
    OX_CLEANUP(ox_free_ptr)
    char *url = ox_asprintf("http://%s/admin/v2/%s", w->s->entry->id, request.path);
    if (delay_ms >= 0) {
        enrol_begin(w);
        rig_run(r, (uint64_t)delay_ms * OX_MS);
    }
    ox_op_init(&call.op, ox_sim_loop(r->outside), ox_sim_done, "test");
    ox_http_call(ox_sim_net(r->outside), &call, request.method, url, request.body);
    if (delay_ms < 0) {
        rig_run(r, (uint64_t)-delay_ms * OX_MS);
        enrol_begin(w);
    }
    enrol_await(w);
    if (rig_wait(r, &call.op) != OX_OK || call.status / 100 != 2)
        fail_msg("%s after %d ms: %s", request.path, delay_ms, ox_str_get(&call.body));
    ox_http_call_fini(&call);
}

static void test_a_split_at_any_moment_closes_no_topic(void **state)
{
    (void)state;
    for (int delay_ms = 0; delay_ms < 60; delay_ms += 2) {
        struct world w;
        world_begin(&w);
        race(&w, (struct request){"PUT", "namespaces/" RIG_NS "/" WHOLE "/split", NULL}, delay_ms);
        clients_noticed_nothing(&w);
        assert_int_equal(count_bundles(&w, RIG_NS), 2);
        world_end(&w);
    }
}

static void test_the_first_topic_of_a_namespace_loads_at_any_moment(void **state)
{
    (void)state;
    for (int delay_ms = 0; delay_ms < 60; delay_ms += 3) {
        struct world w;
        world_begin(&w);
        ask(&w, "PUT", "namespaces/public/new", NULL);
        race(&w, (struct request){"PUT", "persistent/public/new/t", NULL}, delay_ms);
        assert_int_equal(count_bundles(&w, "public/new"), 1);
        world_end(&w);
    }
}

static void test_a_namespace_is_deleted_at_any_moment(void **state)
{
    (void)state;
    for (int delay_ms = -90; delay_ms < 60; delay_ms += 10) {
        struct world w;
        world_begin(&w);
        ask(&w, "POST", "brokers/configuration/forceDeleteNamespaceAllowed/true", NULL);
        ask(&w, "PUT", "namespaces/public/old", NULL);
        ask(&w, "PUT", "persistent/public/old/t", NULL);
        race(&w, (struct request){"DELETE", "namespaces/public/old?force=true", NULL}, delay_ms);
        AWAIT(w.s, count_bundles(&w, "public/old") == 0);
        world_end(&w);
    }
}

// The namespace "idle" has no loaded topic, so it has no owner after the enrolment.
static void test_a_storage_switch_continues(void **state)
{
    (void)state;
    for (unsigned round = 0; round < 12; round++) {
        struct world w;
        world_begin(&w);
        ask(&w, "PUT", "namespaces/public/idle", NULL);
        ask(&w, "PUT", "persistent/public/idle/t/subscription/s", NULL);
        ask(&w, "PUT", "namespaces/public/idle/unload", NULL);
        ask(&w, "POST", "bookie-clusters/two", "{\"metadataServiceUri\":\"" RIG_URI("two") "\"}");
        ask(&w, "POST", "bookie-clusters/switch", "{\"target\":\"two\"}");
        if (round % 2)
            await_answer(&w, "bookie-clusters/status", "\"DONE\"");
        race(&w, (struct request){"POST", "bookie-clusters/move-data", "{\"target\":\"two\"}"}, -10 * (int)round);
        await_answer(&w, "bookie-clusters/status", "\"DONE\"");
        ask(&w, "POST", "bookie-clusters/cleanup", "{\"dryRun\":false,\"force\":true}");
        await_answer(&w, "bookie-clusters/safe-to-release/default", "\"safe\":true");
        world_end(&w);
    }
}

static void test_many_namespaces_and_bundles(void **state)
{
    (void)state;
    struct world w;
    char path[64];
    world_init(&w);
    for (int i = 0; i < 150; i++) {
        snprintf(path, sizeof path, "namespaces/public/n%d", i);
        ask(&w, "PUT", path, i ? NULL : "{\"bundles\":{\"numBundles\":128}}");
        snprintf(path, sizeof path, "persistent/public/n%d/t", i);
        ask(&w, "PUT", path, NULL);
    }
    enrol(&w);
    assert_int_equal(count_bundles(&w, NULL) - count_bundles(&w, RIG_NS), 128 + 149);
    world_end(&w);
}

// ---- failures

static void fail_one_call(struct rig_broker *b, bool write, const char *path, struct ox_meta_fault *fault)
{
    struct world *w = b->rig->tick_ctx;
    (void)write;
    if (!strstr(path, "ledgers") && w->calls && --w->calls == 0)
        fault->outcome = w->failure;
}

static void test_it_can_be_repeated_after_any_failed_call(void **state)
{
    (void)state;
    unsigned failures = 0;
    for (unsigned round = 0, unused = 0; !unused; round++) {
        struct world w;
        world_begin(&w);
        w.calls = 1 + round / 2;
        w.failure = round % 2 ? OX_META_FAIL_AFTER : OX_META_FAIL_BEFORE;
        w.s->rig->meta_hook = fail_one_call;
        enrol_begin(&w);
        bool failed = rig_wait(w.s->rig, &w.enrol) != OX_OK;
        assert_int_equal(w.why.len > 0, failed);
        failures += failed;
        unused = w.calls;
        w.calls = 0;
        enrol(&w);
        assert_ptr_equal(rig_owner(w.s->rig, 0), w.s->entry);
        world_end(&w);
    }
    assert_true(failures > 10);
}

static void test_damaged_boundaries_are_named(void **state)
{
    (void)state;
    struct world w;
    world_begin(&w);
    rig_put(w.s->rig, "/admin/local-policies/" RIG_NS, "{\"bundles\":{\"boundaries\":[\"0x00000000\",\"0x40000000\"]}}");
    enrol_begin(&w);
    assert_int_equal(rig_wait(w.s->rig, &w.enrol), OX_E_CORRUPT);
    assert_non_null(strstr(ox_str_get(&w.why), RIG_NS ": the boundaries"));
    assert_false(first(&w)->ownership || ox_owners_clustered(&first(&w)->shard.owners));
    rig_put(w.s->rig, "/admin/local-policies/" RIG_NS, NULL);
    enrol(&w);
    world_end(&w);
}

// ---- after a move that was aborted

static void pause_first(struct world *w)
{
    rig_freeze(w->s->entry, true);
    w->s->entry->process->heard_ns += 10 * RIG_SESSION_NS; // the rig does not expire the session
    rig_run(w->s->rig, 2 * RIG_SESSION_NS);
    rig_freeze(w->s->entry, false);
    rig_run(w->s->rig, OX_SEC);
}

static void test_a_pause_restarts_the_broker_only_on_a_shared_store(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    enrol(&w);
    pause_first(&w);
    assert_int_equal(w.s->entry->starts, 1);
    store_becomes_shared(&w);
    rig_run(w.s->rig, OX_SEC);
    pause_first(&w);
    assert_int_equal(w.s->entry->starts, 2);
    world_end(&w);
}

static void test_an_unload_raises_no_epoch_that_a_restart_would_take_back(void **state)
{
    (void)state;
    struct world w;
    world_begin(&w);
    enrol(&w);
    clients_noticed_nothing(&w);
    ask(&w, "PUT", "namespaces/" RIG_NS "/unload", NULL);
    traffic_await_progress(w.s->traffic);
    const struct bundle_record *record = rig_record(w.s->rig, 0, NULL);
    assert_true(record->state == OX_BUNDLE_OWNED && record->version > 1 && record->epoch == 0);
    world_end(&w);
}

// Leaves records of a bundle that has since been split, of a deleted namespace, and of an unchanged one.
static void leave_records_behind(struct world *w, struct rig_broker *next)
{
    ask(w, "PUT", "persistent/" RIG_NS "/t0", NULL);
    ask(w, "PUT", "namespaces/public/old", NULL);
    ask(w, "PUT", "persistent/public/old/t", NULL);
    ask(w, "PUT", "namespaces/public/kept", NULL);
    ask(w, "PUT", "persistent/public/kept/t", NULL);
    enrol(w);
    stop(w);
    start_alone(w, next);
    ask(w, "PUT", "namespaces/" RIG_NS "/" WHOLE "/split", NULL);
    ask(w, "DELETE", "persistent/public/old/t", NULL);
    ask(w, "DELETE", "namespaces/public/old", NULL);
    ask(w, "GET", "persistent/public/kept/t/stats", NULL);
}

static void test_a_later_enrolment_replaces_leftover_records(void **state)
{
    (void)state;
    for (int moved = 0; moved < 2; moved++) {
        struct world w;
        world_init(&w);
        struct rig_broker *other = moved ? w.s->entry : w.s->source;
        leave_records_behind(&w, moved ? w.s->source : w.s->entry);
        clients_start(&w);
        enrol(&w);
        assert_int_equal(count_bundles(&w, RIG_NS), 2);
        assert_int_equal(count_bundles(&w, "public/old"), 0);
        second_joins(&w, other);
        world_end(&w);
    }
}

// As after --copy-metadata-to.
static void test_a_start_on_a_shared_store_copes_with_leftover_records(void **state)
{
    (void)state;
    for (int moved = 0; moved < 2; moved++) {
        struct world w;
        world_init(&w);
        leave_records_behind(&w, moved ? w.s->source : w.s->entry);
        stop(&w);
        rig_start(w.s->entry);
        AWAIT(w.s, rig_serving(w.s->entry) && count_bundles(&w, "public/old") == 0);
        w.s->traffic = traffic_start(w.s->rig, TOPICS, 10 * OX_MS, w.s->entry);
        ask(&w, "GET", "persistent/public/kept/t/stats", NULL);
        world_end(&w);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_clients_from_before_the_enrolment_are_transferred),
        cmocka_unit_test(test_the_second_broker_takes_over_from_a_killed_first),
        cmocka_unit_test(test_a_namespace_in_use_follows_policy_signals_afterwards),
        cmocka_unit_test(test_the_clock_is_published_and_an_earlier_jump_still_does_not_count),
        cmocka_unit_test(test_a_split_at_any_moment_closes_no_topic),
        cmocka_unit_test(test_the_first_topic_of_a_namespace_loads_at_any_moment),
        cmocka_unit_test(test_a_namespace_is_deleted_at_any_moment),
        cmocka_unit_test(test_a_storage_switch_continues),
        cmocka_unit_test(test_many_namespaces_and_bundles),
        cmocka_unit_test(test_it_can_be_repeated_after_any_failed_call),
        cmocka_unit_test(test_damaged_boundaries_are_named),
        cmocka_unit_test(test_a_pause_restarts_the_broker_only_on_a_shared_store),
        cmocka_unit_test(test_an_unload_raises_no_epoch_that_a_restart_would_take_back),
        cmocka_unit_test(test_a_later_enrolment_replaces_leftover_records),
        cmocka_unit_test(test_a_start_on_a_shared_store_copes_with_leftover_records),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
