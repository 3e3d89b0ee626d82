// unreplicated_test.c - deletions and the scan, with a replicator's cursor that the tests move themselves.
#include "broker/catalog/unreplicated.h"

#include "broker/fixture.h"

#define CURSOR "pulsar.repl.far:1" // the name of its node is encoded

struct world {
    struct rig rig;
    struct ox_topic_name name;
    struct ox_topic *topic;
    struct rig_producer producer;
    struct ox_cursor *cursor;
};

static int world_setup(void **state)
{
    struct world *w = *state = calloc(1, sizeof *w);
    struct ox_cursor_open open = {0};
    rig_init(&w->rig);
    w->topic = rig_topic(&w->rig, "t");
    ox_topic_name_copy(&w->name, &w->topic->name);
    rig_op(&w->rig, &open.op);
    ox_cursor_open(w->topic->ml, &open, CURSOR, true, OX_POS_EARLIEST, NULL);
    assert_int_equal(rig_wait(&w->rig, &open.op), OX_OK);
    w->cursor = open.cursor;
    assert_int_equal(rig_produce(&w->rig, &w->producer, w->topic, NULL, false), OX_OK);
    ox_topic_put(w->topic);
    return 0;
}

static int world_teardown(void **state)
{
    struct world *w = *state;
    ox_topic_name_fini(&w->name);
    rig_fini(&w->rig);
    free(w);
    return 0;
}

static enum ox_err world_delete(struct world *w, bool accept_loss)
{
    struct ox_topic_delete deletion = {.force = true, .accept_loss = accept_loss};
    rig_op(&w->rig, &deletion.op);
    ox_topic_delete(&w->rig.shard, &deletion, &w->name);
    return rig_wait(&w->rig, &deletion.op);
}

static void scan_start(struct world *w, struct ox_unreplicated *u)
{
    rig_op(&w->rig, &u->op);
    ox_unreplicated_scan(&w->rig.shard, u, w->name.ns, NULL);
}

static void test_a_publish_in_flight_prevents_the_deletion(void **state)
{
    struct world *w = *state;
    rig_send(&w->producer, 0, "m");
    assert_int_equal(ox_cursor_backlog(w->cursor), 0);
    assert_int_equal(world_delete(w, false), OX_E_NOT_EMPTY);
    assert_int_equal(w->producer.closed, 0);
    ox_cursor_mark_delete(w->cursor, NULL, w->topic->ml->last);
    assert_int_equal(world_delete(w, false), OX_OK);
}

static void test_the_scan_reads_unloaded_topics(void **state)
{
    struct world *w = *state;
    struct ox_unreplicated u = {0};
    rig_send(&w->producer, 0, "m");
    rig_settle(&w->rig);
    rig_restart(&w->rig);
    scan_start(w, &u);
    assert_int_equal(rig_wait(&w->rig, &u.op), OX_OK);
    assert_string_equal(u.summary, "persistent://public/default/t to far:1 (1 entry)");
}

static void test_steady_traffic_prevents_no_removal_of_a_cluster(void **state)
{
    struct world *w = *state;
    struct ox_unreplicated u = {.mode = OX_UNREPLICATED_EARLIER};
    rig_send(&w->producer, 0, "earlier");
    rig_settle(&w->rig);
    scan_start(w, &u);
    rig_settle(&w->rig);
    rig_send(&w->producer, 1, "later");
    rig_settle(&w->rig);
    ox_cursor_mark_delete(w->cursor, NULL, w->producer.receipts[0].pos);
    assert_int_equal(rig_wait(&w->rig, &u.op), OX_OK);
    assert_int_equal(u.found, 0);
}

static void storage_is_down(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                            struct ox_sim_place_fault *fault)
{
    (void)r, (void)call, (void)ledger, (void)entry;
    fault->err = OX_E_BOOKIES_UNAVAILABLE;
}

static void test_an_unreadable_topic_counts_as_unreplicated(void **state)
{
    struct world *w = *state;
    struct ox_unreplicated u = {0};
    rig_send(&w->producer, 0, "m");
    rig_settle(&w->rig);
    rig_crash(&w->rig);
    w->rig.on_place = storage_is_down;
    scan_start(w, &u);
    assert_int_equal(rig_wait(&w->rig, &u.op), OX_OK);
    assert_int_equal(u.unknown, 1);
    assert_int_equal(world_delete(w, false), OX_E_NOT_EMPTY);
    assert_int_equal(world_delete(w, true), OX_OK);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_publish_in_flight_prevents_the_deletion),
        TEST(test_the_scan_reads_unloaded_topics),
        TEST(test_steady_traffic_prevents_no_removal_of_a_cluster),
        TEST(test_an_unreadable_topic_counts_as_unreplicated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
