// dead_cluster_test.c - a topic whose bookie cluster has died.
#include "broker/fixture.h"
#include "mledger/places.h"

static void cluster_is_dead(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                            struct ox_sim_place_fault *fault)
{
    (void)r, (void)call, (void)ledger, (void)entry;
    fault->err = OX_E_BOOKIES_UNAVAILABLE;
}

// One message is stored, and a second one waits.
static struct ox_topic *begin(struct rig *r, struct rig_producer *p)
{
    rig_init(r);
    ox_sim_store_share(r->store);
    r->settings.stamps = true;
    r->settings.trim_delay_ns = 30 * OX_SEC;
    rig_restart(r);
    struct ox_topic *t = rig_topic(r, "t");
    assert_int_equal(rig_produce(r, p, t, "p", false), OX_OK);
    rig_send(p, 0, "m0");
    rig_settle(r);
    r->on_place = cluster_is_dead;
    rig_send(p, 1, "m1");
    rig_settle(r);
    assert_int_equal(p->receipt_count, 1);
    return t;
}

static void test_dead_cluster_does_not_block_shutdown(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p;
    ox_topic_put(begin(&r, &p));
    rig_fini(&r);
    assert_int_equal(p.closed, 1);
}

static void test_dead_cluster_does_not_lock_out_a_reconnecting_producer(void **state)
{
    (void)state;
    struct rig r;
    struct rig_producer p, back;
    struct ox_topic *t = begin(&r, &p);
    struct ox_sim_store *other = ox_sim_store_new(2);
    ox_router_activate(&r.router, ox_router_add(&r.router, ox_sim_place_new(r.loop, other, "other", NULL)));
    ox_ml_follow(&r.factory);
    ox_sim_run_for(r.sim, 2 * OX_SEC);
    assert_int_equal(p.receipt_count, 2);
    assert_int_equal(p.receipts[1].err, OX_OK);
    assert_int_equal(rig_produce(&r, &back, t, "back", true), OX_E_BOOKIES_UNAVAILABLE);
    ox_sim_run_for(r.sim, 30 * OX_SEC);
    assert_int_equal(rig_produce(&r, &back, t, "back", true), OX_OK);
    ox_topic_put(t);
    rig_fini(&r);
    ox_sim_store_free(other);
}

static void cold_storage_is_dead(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                                 struct ox_sim_place_fault *fault)
{
    *(int *)r->ctx += call == OX_SIM_CALL_OPEN || call == OX_SIM_CALL_READ;
    cluster_is_dead(r, call, ledger, entry, fault);
}

static const char *first_is_cold(void *ctx, const char *log)
{
    (void)log;
    return ox_router_name(ctx, 0);
}

// The first storage is the cold one. Returns how many calls it has got when a producer has come back.
static int cold_calls_for_a_producer(uint64_t closed_for_ns)
{
    struct rig r;
    struct rig_producer p, back;
    struct ox_topic *t = begin(&r, &p);
    struct ox_sim_store *other = ox_sim_store_new(2);
    ox_router_activate(&r.router, ox_router_add(&r.router, ox_sim_place_new(r.loop, other, "other", NULL)));
    ox_ml_follow(&r.factory);
    ox_mledger_set_retention(t->ml, -1, -1);
    ox_sim_run_for(r.sim, 2 * OX_SEC + closed_for_ns);
    assert_int_equal(t->ml->ledgers[0]->where.place, 0);
    r.factory.cold_place = first_is_cold;
    r.factory.target_ctx = &r.router;
    r.on_place = cold_storage_is_dead;
    int calls = 0;
    r.ctx = &calls;
    assert_int_equal(rig_produce(&r, &back, t, "back", true), OX_OK);
    ox_topic_put(t);
    rig_fini(&r);
    ox_sim_store_free(other);
    return calls;
}

static void test_a_producer_does_not_wait_for_a_dead_cold_storage(void **state)
{
    (void)state;
    assert_true(cold_calls_for_a_producer(0) > 0);
}

static void test_a_producer_reads_no_cold_ledger_older_than_the_resend_window(void **state)
{
    (void)state;
    assert_int_equal(cold_calls_for_a_producer(301 * OX_SEC), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_dead_cluster_does_not_block_shutdown),
        cmocka_unit_test(test_dead_cluster_does_not_lock_out_a_reconnecting_producer),
        cmocka_unit_test(test_a_producer_does_not_wait_for_a_dead_cold_storage),
        cmocka_unit_test(test_a_producer_reads_no_cold_ledger_older_than_the_resend_window),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
