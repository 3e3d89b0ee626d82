// preload_test.c - after a restart, topics with subscriptions are loaded without a client.
#include "broker/fixture.h"

#include <stdio.h>
#include <string.h>

#include "broker/maintenance/preload.h"

#define SUBSCRIBED 40

// Restarts a broker that has SUBSCRIBED topics with a subscription and one without.
static int begin(void **state)
{
    struct rig *r = *state = ox_malloc(sizeof *r);
    rig_init(r);
    for (int i = 0; i < SUBSCRIBED; i++) {
        char name[16];
        struct ox_cursor_open open;
        snprintf(name, sizeof name, "t %d", i);
        struct ox_topic *t = rig_topic(r, name);
        rig_op(r, &open.op);
        ox_cursor_open(t->ml, &open, "s", true, OX_POS_EARLIEST, NULL);
        assert_int_equal(rig_wait(r, &open.op), OX_OK);
        ox_topic_put(t);
    }
    ox_topic_put(rig_topic(r, "unsubscribed"));
    r->config.preload = true;
    r->config.preload_delay_ns = 10 * OX_SEC;
    rig_restart(r);
    return 0;
}

static int end(void **state)
{
    rig_fini(*state);
    ox_free(*state);
    return 0;
}

static void test_preload_loads_subscribed_topics_after_the_delay(void **state)
{
    struct rig *r = *state;
    ox_sim_run_for(r->sim, 9 * OX_SEC);
    assert_int_equal(r->shard.topics_count.value, 0);
    ox_sim_run_for(r->sim, 2 * OX_SEC);
    assert_int_equal(r->shard.topics_count.value, SUBSCRIBED);
    assert_false(ox_preload_hurry(&r->shard));
}

static bool always(const char *path)
{
    return path != NULL;
}

static void test_preload_outlasts_a_failing_store_but_a_scrape_does_not_wait(void **state)
{
    struct rig *r = *state;
    r->fails = always;
    assert_true(ox_preload_hurry(&r->shard));
    ox_sim_run_for(r->sim, 4 * OX_SEC);
    assert_false(ox_preload_hurry(&r->shard));
    r->fails = NULL;
    ox_sim_run_for(r->sim, 2 * OX_SEC);
    assert_int_equal(r->shard.topics_count.value, SUBSCRIBED);
}

static void test_preload_ends_with_the_broker_at_any_step(void **state)
{
    struct rig *r = *state;
    for (int steps = 0;; steps++) {
        assert_true(ox_preload_hurry(&r->shard));
        for (int i = 0; i < steps; i++)
            ox_sim_step(r->sim);
        if (!r->shard.maintenance.preload)
            break;
        (steps % 2 ? rig_crash : rig_restart)(r);
    }
    assert_int_equal(r->shard.topics_count.value, SUBSCRIBED);
}

static bool forbid_subscribed(const char *path)
{
    assert_null(strstr(path, "/persistent/t"));
    return false;
}

static void test_preload_reads_no_node_of_a_loaded_topic(void **state)
{
    struct rig *r = *state;
    ox_sim_run_for(r->sim, 15 * OX_SEC);
    r->fails = forbid_subscribed;
    ox_preload_again(&r->shard);
    ox_sim_run_for(r->sim, 11 * OX_SEC);
    assert_null(r->shard.maintenance.preload);
    r->fails = NULL;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_preload_reads_no_node_of_a_loaded_topic, begin, end),
        cmocka_unit_test_setup_teardown(test_preload_loads_subscribed_topics_after_the_delay, begin, end),
        cmocka_unit_test_setup_teardown(test_preload_outlasts_a_failing_store_but_a_scrape_does_not_wait, begin, end),
        cmocka_unit_test_setup_teardown(test_preload_ends_with_the_broker_at_any_step, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
