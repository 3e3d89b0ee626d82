// repair_test.c - a log on a bookie cluster outlives fenced ledgers, outages and the death of the cluster.
#include <stdio.h>

#include "mledger/fixture.h"
#include "mledger/places.h"

#define LOG "public/default/persistent/t"
#define NODE "/managed-ledgers/" LOG
#define OTHER_IDS 1000000 // ledgers of the second place are above it

static struct ox_mledger *begin(struct world *w, uint64_t seed)
{
    world_init_shared(w, seed);
    w->settings.retention_ms = w->settings.retention_bytes = -1;
    w->factory.settings = w->settings;
    struct ox_mledger *ml = world_open(w, LOG);
    world_fill(w, ml, 0, 2);
    return ml;
}

static void expect_log(struct world *w, struct ox_mledger *ml, const char *expected)
{
    char *text = world_read_all(w, ml, OX_POS_EARLIEST);
    assert_string_equal(text, expected);
    ox_free(text);
}

// The log reads the same before and after a crash.
static void end(struct world *w, struct ox_mledger *ml, const char *expected)
{
    w->on_place = NULL;
    expect_log(w, ml, expected);
    world_crash(w, ml);
    ml = world_open(w, LOG);
    expect_log(w, ml, expected);
    world_close(w, ml);
    world_settle(w);
    world_fini(w);
}

static enum ox_err finish(struct world *w, struct ox_ml_append *a)
{
    enum ox_err err = world_wait(w, &a->op);
    ox_free(a);
    return err;
}

// What AutoRecovery does to an open ledger.
static void fence(struct world *w, int64_t id)
{
    struct ox_ledger_open open;
    world_op(w, &open.op);
    ox_router_open(&w->router, &open, (struct ox_location){0, id, id}, OX_OPEN_RECOVER, NULL);
    assert_int_equal(world_wait(w, &open.op), OX_OK);
    ox_ledger_release(open.ledger);
}

static void test_repair_replaces_fenced_ledgers(void **state)
{
    (void)state;
    struct world w;
    struct ox_mledger *ml = begin(&w, 0);
    struct ox_cursor *c = world_cursor(&w, ml, "s", OX_POS_EARLIEST);
    w.factory.settings.ranges_in_node_max = 0;
    fence(&w, ml->last.ledger);
    for (int i = 2; i < 4; i++) {
        struct ox_cursor_ack ack = {0};
        world_fill(&w, ml, i, 1);
        world_op(&w, &ack.op);
        ox_cursor_delete(c, &ack, &ml->last, 1);
        assert_int_equal(world_wait(&w, &ack.op), OX_OK);
        fence(&w, c->cursor_ledger);
    }
    end(&w, ml, "0 1 2 3");
}

static void test_repair_yields_to_another_owner(void **state)
{
    (void)state;
    struct world w;
    struct ox_mledger *ml = begin(&w, 0);
    struct ox_buf node = world_node(&w, NODE, NULL);
    fence(&w, ml->last.ledger);
    world_node_put(&w, NODE, node.data, node.len);
    ox_buf_unref(&node);
    assert_int_equal(world_append(&w, ml, "lost", NULL), OX_E_FENCED);
    world_close(&w, ml);
    end(&w, world_open(&w, LOG), "0 1");
}

// Appends reach a bookie, but are not confirmed.
static void first_is_dead(struct world *w, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                          struct ox_sim_place_fault *fault)
{
    (void)w, (void)entry;
    if (call != OX_SIM_CALL_ID && ledger < OTHER_IDS)
        *fault = (struct ox_sim_place_fault){
            .err = OX_E_BOOKIES_UNAVAILABLE, .effect = call == OX_SIM_CALL_APPEND, .after_ns = OX_SEC};
}

static void switch_to_other(struct world *w)
{
    w->router.id_floor = OTHER_IDS;
    struct ox_op push;
    world_op(w, &push);
    ox_place_push_id(ox_router_place(&w->router, 1), &push, OTHER_IDS);
    ox_router_activate(&w->router, 1);
    assert_int_equal(world_wait(w, &push), OX_OK);
    ox_ml_follow(&w->factory);
}

static void test_repair_waits_for_a_switch_from_a_dead_cluster(void **state)
{
    (void)state;
    struct world w;
    struct ox_ml_left left;
    struct ox_mledger *ml = begin(&w, 0);
    struct ox_cursor *c = world_cursor(&w, ml, "s", OX_POS_EARLIEST);
    assert_int_equal(world_ack_upto(&w, c, ml->last), OX_OK);
    w.on_place = first_is_dead;
    struct ox_ml_append *a = world_append_start(&w, ml, "2");
    world_sleep(&w, 600 * OX_SEC);
    assert_true(ox_op_pending(&a->op));
    switch_to_other(&w);
    assert_int_equal(finish(&w, a), OX_OK);
    world_settle(&w);
    ox_ml_follow_left(&w.factory, &left);
    assert_int_equal(left.logs + left.cursors, 0);
    assert_true(ox_record_get(ml_impl(ml)->record, 0).truncated);
    assert_int_equal(world_close(&w, ml), OX_OK);
    ml = world_open(&w, LOG); // needs nothing of the dead cluster
    expect_log(&w, ml, "<BOOKIES_UNAVAILABLE>");
    end(&w, ml, "0 1 2");
}

static void nothing_ends(struct world *w, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                         struct ox_sim_place_fault *fault)
{
    if (ledger == *(int64_t *)w->ctx)
        first_is_dead(w, call, ledger, entry, fault);
}

// A ledger that is cut short makes the record one that Pulsar cannot load.
static void test_repair_of_a_guest_cuts_no_ledger_short(void **state)
{
    (void)state;
    static const bool guest = true;
    struct world w;
    struct ox_mledger *ml = begin(&w, 0);
    int64_t ledger = ml->last.ledger;
    w.factory.guest = &guest;
    w.ctx = &ledger;
    w.on_place = nothing_ends;
    assert_int_equal(finish(&w, world_append_start(&w, ml, "2")), OX_E_BOOKIES_UNAVAILABLE);
    assert_false(ox_record_get(ml_impl(ml)->record, 0).truncated);
    w.on_place = NULL;
    world_crash(&w, ml);
    end(&w, world_open(&w, LOG), "0 1 2");
}

static void test_repair_reads_the_end_of_a_ledger_that_was_left_open(void **state)
{
    (void)state;
    struct world w;
    struct ox_mledger *ml = begin(&w, 0);
    w.on_place = first_is_dead;
    switch_to_other(&w);
    world_sleep(&w, 10 * OX_SEC);
    world_fill(&w, ml, 2, 1);
    assert_false(ox_record_get(ml_impl(ml)->record, 0).truncated);
    end(&w, ml, "0 1 2");
}

static void test_repair_stops_waiting_on_request(void **state)
{
    (void)state;
    struct world w;
    struct ox_mledger *ml = begin(&w, 0);
    w.on_place = first_is_dead;
    struct ox_ml_append *a = world_append_start(&w, ml, "2");
    world_sleep(&w, 10 * OX_SEC);
    ox_mledger_stop_waiting(ml);
    assert_int_equal(finish(&w, a), OX_E_BOOKIES_UNAVAILABLE);
    world_close(&w, ml);
    world_fini(&w);
}

static void flaky(struct world *w, enum ox_sim_place_call call, int64_t ledger, int64_t entry, struct ox_sim_place_fault *fault)
{
    static const enum ox_err errors[] = {OX_E_NOT_ENOUGH_BOOKIES, OX_E_TIMEOUT, OX_E_FENCED, OX_E_UNKNOWN_OUTCOME};
    (void)ledger, (void)entry;
    fault->before_ns = ox_loop_random(w->loop) % (call == OX_SIM_CALL_CREATE ? 150 * OX_MS : 20 * OX_MS);
    if (ox_loop_random(w->loop) % (call == OX_SIM_CALL_APPEND ? 12 : 3) != 0)
        return;
    fault->err = errors[ox_loop_random(w->loop) % OX_COUNT(errors)];
    fault->effect = (call == OX_SIM_CALL_APPEND || call == OX_SIM_CALL_CLOSE) && ox_loop_random(w->loop) % 2;
}

static void slow_meta(struct world *w, bool write, const char *path, struct ox_meta_fault *fault)
{
    (void)write, (void)path;
    fault->after_ns = ox_loop_random(w->loop) % (20 * OX_MS);
}

static void test_repair_stores_each_append_once_and_in_order(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 200; seed++) {
        struct world w;
        struct ox_ml_append *appends[40];
        struct ox_str expected = {0};
        struct ox_mledger *ml = begin(&w, seed);
        w.factory.settings.ledger_entries_max = 5;
        w.on_place = flaky;
        w.on_meta = slow_meta;
        ox_str_adds(&expected, "0 1");
        for (size_t i = 0; i < OX_COUNT(appends); i++) {
            char text[16];
            snprintf(text, sizeof text, "%zu", i + 2);
            ox_str_addf(&expected, " %s", text);
            appends[i] = world_append_start(&w, ml, text);
            world_sleep(&w, ox_loop_random(w.loop) % (seed % 2 ? 30 * OX_MS : 300 * OX_MS));
        }
        for (size_t i = 0; i < OX_COUNT(appends); i++)
            assert_int_equal(finish(&w, appends[i]), OX_OK);
        end(&w, ml, expected.data);
        ox_str_fini(&expected);
    }
}

static void test_the_indexes_of_a_damaged_last_entry_are_not_used_again(void **state)
{
    (void)state;
    struct world w;
    world_init_shared(&w, 1);
    w.factory.settings.broker_entry_metadata = w.settings.broker_entry_metadata = true;
    struct ox_mledger *ml = world_open(&w, LOG);
    world_fill(&w, ml, 0, 5);
    ox_sim_store_damage(w.store, ml->last.ledger, 4); // nothing says how many messages it held
    world_crash(&w, ml);
    ml = world_open(&w, LOG);
    assert_true(ml->next_index >= OX_GAP_MESSAGES);
    assert_int_equal(world_close(&w, ml), OX_OK);
    world_fini(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_indexes_of_a_damaged_last_entry_are_not_used_again),
        cmocka_unit_test(test_repair_replaces_fenced_ledgers),
        cmocka_unit_test(test_repair_yields_to_another_owner),
        cmocka_unit_test(test_repair_waits_for_a_switch_from_a_dead_cluster),
        cmocka_unit_test(test_repair_of_a_guest_cuts_no_ledger_short),
        cmocka_unit_test(test_repair_reads_the_end_of_a_ledger_that_was_left_open),
        cmocka_unit_test(test_repair_stops_waiting_on_request),
        cmocka_unit_test(test_repair_stores_each_append_once_and_in_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
