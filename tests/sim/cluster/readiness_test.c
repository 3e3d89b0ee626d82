// readiness_test.c - when a new broker passes its readiness probe.
#include "client/http/call.h"
#include "scenario.h"
#include "sim/sim_net.h"

#define MOMENT_NS (1500 * OX_MS)
#define DNS_CACHE_NS (30 * OX_SEC)
#define LIMIT_NS (45 * OX_SEC)

static bool passes_probe(const struct rig_broker *b, const char *query)
{
    OX_CLEANUP(ox_http_call_fini)
    struct ox_http_call call = {0};
    OX_CLEANUP(ox_free_ptr)
    char *url = ox_asprintf("http://%s/admin/v2/brokers/ready%s", b->id, query);
    ox_op_init(&call.op, ox_sim_loop(b->rig->outside), ox_sim_done, "test");
    ox_http_call(ox_sim_net(b->rig->outside), &call, "GET", url, NULL);
    assert_int_equal(rig_wait(b->rig, &call.op), OX_OK);
    return call.status == 200;
}

static bool is_ready(const struct rig_broker *b)
{
    return passes_probe(b, "");
}

static void expect_for(const struct rig_broker *b, bool ready, uint64_t ns)
{
    for (uint64_t end_ns = ox_sim_now(b->rig->sim) + ns; ox_sim_now(b->rig->sim) < end_ns;) {
        assert_int_equal(is_ready(b), ready);
        rig_run(b->rig, 200 * OX_MS);
    }
}

// Its name has no address, or an old one. It still reaches the others.
static void hide(struct rig_broker *b, bool hidden)
{
    for (struct rig_broker *other = b->rig->brokers; other < b->rig->brokers + b->rig->count; other++)
        if (other != b)
            ox_sim_net_block(other->node, b->node, hidden);
}

static void start(struct scenario *s, struct rig_broker *b)
{
    rig_start(b);
    AWAIT(s, rig_serving(b));
}

// Starts the leader, the source and then the entry broker, which is hidden and returned.
static struct rig_broker *start_hidden(struct scenario *s)
{
    start(s, s->leader);
    start(s, s->source);
    hide(s->entry, true);
    start(s, s->entry);
    return s->entry;
}

static void test_first_broker_is_ready_at_once_and_the_next_in_a_moment(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    hide(s->leader, true);
    start(s, s->leader);
    assert_true(is_ready(s->leader));
    start(s, s->source);
    expect_for(s->leader, true, MOMENT_NS);
    assert_true(is_ready(s->source));
    scenario_end(s);
}

static void test_brokers_that_start_together_are_ready_in_a_moment(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    for (size_t i = 0; i < s->rig->count; i++)
        rig_start(&s->rig->brokers[i]);
    for (size_t i = 0; i < s->rig->count; i++)
        AWAIT(s, rig_serving(&s->rig->brokers[i]));
    rig_run(s->rig, MOMENT_NS);
    for (size_t i = 0; i < s->rig->count; i++)
        assert_true(is_ready(&s->rig->brokers[i]));
    scenario_end(s);
}

// The next eviction may begin at once, so the broker must also take bundles by then.
static void test_broker_is_ready_once_a_peer_has_reached_it(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    struct rig_broker *b = start_hidden(s);
    expect_for(b, false, DNS_CACHE_NS);
    assert_true(scenario_view(s, b).yielding);
    hide(b, false);
    for (int tries = 0; !is_ready(b); tries++) {
        assert_true(tries < 250);
        rig_run(s->rig, 20 * OX_MS);
    }
    assert_false(scenario_view(s, b).yielding);
    expect_for(b, true, 20 * OX_SEC);

    hide(b, true); // the limit is only for new brokers
    rig_run(s->rig, 20 * OX_SEC);
    expect_for(b, false, LIMIT_NS);
    scenario_end(s);
}

static void test_broker_waits_for_each_peer_that_answers(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    struct rig_broker *b = start_hidden(s);
    ox_sim_net_block(s->leader->node, b->node, false);
    expect_for(b, false, DNS_CACHE_NS);
    hide(b, false);
    rig_run(s->rig, 6 * OX_SEC);
    expect_for(b, true, 20 * OX_SEC);
    scenario_end(s);
}

// Otherwise a rolling update would replace all brokers with such ones.
static void test_unreachable_broker_with_a_published_name_is_not_ready_after_the_limit(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    struct rig_broker *b = start_hidden(s);
    rig_run(s->rig, 2 * LIMIT_NS);
    assert_false(passes_probe(b, "?published=true"));
    hide(b, false);
    rig_run(s->rig, 6 * OX_SEC);
    assert_true(passes_probe(b, "?published=true"));
    scenario_end(s);
}

// As after an install with a wrong certificate. Nobody yields, because no part of the cluster is better off.
static void test_published_brokers_that_nobody_reaches_are_not_ready_after_the_limit(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    struct rig_broker *all = s->rig->brokers;
    for (size_t i = 0; i < s->rig->count; i++) {
        hide(&all[i], true);
        rig_start(&all[i]);
    }
    rig_run(s->rig, 2 * LIMIT_NS);
    for (size_t i = 0; i < s->rig->count; i++)
        assert_false(passes_probe(&all[i], "?published=true"));
    ox_sim_net_heal(s->rig->sim);
    rig_run(s->rig, 6 * OX_SEC);
    for (size_t i = 0; i < s->rig->count; i++)
        assert_true(passes_probe(&all[i], "?published=true"));
    scenario_end(s);
}

static void test_broker_is_ready_once_its_peers_have_gone(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    struct rig_broker *b = start_hidden(s);
    assert_false(is_ready(b));
    rig_kill(s->leader);
    rig_kill(s->source);
    rig_run(s->rig, RIG_SESSION_NS + MOMENT_NS);
    assert_true(is_ready(b));
    scenario_end(s);
}

// As behind a Service without publishNotReadyAddresses, and with a cache of DNS.
static void test_brokers_whose_names_resolve_only_when_ready_do_not_deadlock(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    hide(s->destination, true);
    struct rig_broker *both[] = {start_hidden(s), s->destination};
    start(s, s->destination);
    expect_for(both[0], false, LIMIT_NS - MOMENT_NS);
    rig_run(s->rig, 2 * MOMENT_NS);
    for (size_t i = 0; i < OX_COUNT(both); i++)
        expect_for(both[i], true, DNS_CACHE_NS / 2);
    ox_sim_net_block(s->leader->node, both[0]->node, false); // one peer's cache expires first
    expect_for(both[0], true, 10 * OX_SEC);
    ox_sim_net_heal(s->rig->sim);
    for (size_t i = 0; i < OX_COUNT(both); i++) {
        expect_for(both[i], true, 6 * OX_SEC);
        assert_false(scenario_view(s, both[i]).yielding);
    }
    scenario_end(s);
}

// A rolling update must stop at it.
static void test_broker_that_cannot_reach_its_peers_is_not_ready_after_the_limit(void **state)
{
    (void)state;
    struct scenario *s = scenario_new();
    ox_sim_net_block(s->entry->node, s->leader->node, true);
    ox_sim_net_block(s->entry->node, s->source->node, true);
    expect_for(start_hidden(s), false, 2 * LIMIT_NS);
    scenario_end(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_first_broker_is_ready_at_once_and_the_next_in_a_moment),
        cmocka_unit_test(test_brokers_that_start_together_are_ready_in_a_moment),
        cmocka_unit_test(test_broker_is_ready_once_a_peer_has_reached_it),
        cmocka_unit_test(test_broker_waits_for_each_peer_that_answers),
        cmocka_unit_test(test_unreachable_broker_with_a_published_name_is_not_ready_after_the_limit),
        cmocka_unit_test(test_published_brokers_that_nobody_reaches_are_not_ready_after_the_limit),
        cmocka_unit_test(test_broker_is_ready_once_its_peers_have_gone),
        cmocka_unit_test(test_brokers_whose_names_resolve_only_when_ready_do_not_deadlock),
        cmocka_unit_test(test_broker_that_cannot_reach_its_peers_is_not_ready_after_the_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
