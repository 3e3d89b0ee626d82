// dead_cluster_test.c - a bookie cluster dies or is damaged: reads from retained copies, the start without the active
// cluster, rollbacks and their retries, and which cluster a starting broker takes for active.
#include <string.h>

#include "mledger/places.h"
#include "move/storage/peers_fixture.h"

#define LOG_T "public/default/persistent/t"
#define LOG_U "public/default/persistent/u"
#define ALL "1 2 3 4 5"
#define OLD 0 // indexes of the stores
#define NEW 1

#define assert_ok(b, err)                                                                 \
    do {                                                                                  \
        enum ox_err assert_err_value = (err);                                             \
        if (assert_err_value != OX_OK)                                                    \
            fail_msg("%s: %s", ox_err_name(assert_err_value), ox_str_get(&(b)->trouble)); \
    } while (0)

static struct broker *start(struct cluster *c)
{
    cluster_init(c);
    assert_ok(&c->brokers[0], broker_register(&c->brokers[0], "new", "sim:b"));
    cluster_sleep(c, OX_SEC);
    return &c->brokers[0];
}

static void switch_to(struct broker *b, const char *target)
{
    assert_ok(b, broker_switch(b, target, false));
    assert_int_equal(broker_wait_over(b), STORAGE_DONE);
}

static void roll_back(struct broker *b)
{
    assert_ok(b, broker_call(b, ox_storage_rollback));
    assert_int_equal(broker_wait_over(b), STORAGE_DONE);
    assert_string_equal(broker_active(b), "default");
}

static void move_to_new(struct ox_storage *st, struct ox_storage_call *call)
{
    ox_storage_move_data(st, call, "new");
}

static void assert_content(struct broker *b, struct ox_mledger *ml, const char *want)
{
    char *text = broker_read(b, ml);
    assert_string_equal(text, want);
    ox_free(text);
}

static enum ox_err open_error(struct broker *b, const char *log)
{
    struct ox_ml_open open = {0};
    ox_op_init(&open.op, b->loop, ox_sim_done, "test");
    ox_mledger_open(&b->factory, &open, log, true);
    return ox_sim_wait(b->cluster->sim, &open.op);
}

// LOG_T holds ALL in one ledger, whose id is returned. Its primary is in "new" and its copy in "default". The log is
// closed and nothing is cached.
static int64_t start_moved(struct cluster *c)
{
    struct broker *b = start(c);
    struct ox_mledger *ml = broker_log(b, LOG_T);
    for (char text[] = "1"; *text <= '5'; ++*text)
        broker_append(b, ml, text);
    int64_t id = ml->ledgers[0]->where.id;
    switch_to(b, "new");
    assert_ok(b, broker_call(b, move_to_new));
    assert_int_equal(broker_wait_over(b), STORAGE_DONE);
    assert_int_equal(ml->ledgers[0]->where.physical, id);
    broker_restart(c, 0);
    b->loop->log = &c->log; // the ledger module logs there
    return id;
}

static void assert_reads(struct cluster *c, const char *want)
{
    struct ox_mledger *ml = broker_log(&c->brokers[0], LOG_T);
    assert_content(&c->brokers[0], ml, want);
    broker_log_close(&c->brokers[0], ml);
}

// Replaces a ledger by another one of the same owner. Each of its entries has one byte, as those of ALL do.
static void forge(struct cluster *c, int store, int64_t id, int64_t entries)
{
    struct ox_kv owner = {0};
    ox_ml_owner(&c->brokers[0].factory, LOG_T, NULL, &owner);
    assert_true(ox_sim_store_lose(c->stores[store], id));
    ox_sim_store_make(c->stores[store], id, &owner, entries);
    ox_kv_fini(&owner);
}

// ---- reads from copies

static void test_a_readable_primary_leaves_the_copy_alone(void **state)
{
    (void)state;
    struct cluster c;
    start_moved(&c);
    struct broker *b = &c.brokers[0];
    assert_content(b, broker_log(b, LOG_T), ALL);
    assert_int_equal(ox_router_holders(&b->router, 0, NULL, NULL), 0);
    assert_ok(b, broker_call(b, ox_storage_status));
    assert_null(strstr(ox_str_get(&b->trouble), "copyReads"));
    cluster_fini(&c);
}

static void test_the_copy_serves_a_missing_ledger_and_says_so(void **state)
{
    (void)state;
    struct cluster c;
    int64_t id = start_moved(&c);
    struct broker *b = &c.brokers[0];
    assert_true(ox_sim_store_lose(c.stores[NEW], id));
    b->factory.settings.skip_unrecoverable = true;
    assert_content(b, broker_log(b, LOG_T), ALL);
    assert_true(cluster_logged(&c, "primary=new error=NO_LEDGER copy=default"));
    assert_int_equal(b->router.copy_reads.total.value, 1);
    assert_int_equal(b->factory.lost_ledgers.value, 0);
    assert_ok(b, broker_call(b, ox_storage_status));
    assert_true(broker_says(b, "\"copyReads\":{\"broker\":\"broker-0:8080\",\"count\":1,"));
    assert_true(broker_says(b, "of " LOG_T " was read from its copy in default, because it is unreadable in new"));
    cluster_sleep(&c, 100 * OX_SEC);
    assert_int_equal(ox_router_holders(&b->router, 0, NULL, NULL), 0);
    cluster_fini(&c);
}

static void test_the_leader_shows_that_another_broker_reads_from_a_copy(void **state)
{
    (void)state;
    struct team t;
    team_init(&t, 7);
    assert_ok(t.leader, broker_register(t.leader, "new", "sim:b"));
    struct ox_mledger *ml = broker_log(t.owner, LOG_T);
    broker_append(t.owner, ml, "1");
    broker_switch_done(t.leader, "new");
    assert_ok(t.leader, broker_call(t.leader, move_to_new));
    assert_int_equal(broker_wait_over(t.leader), STORAGE_DONE);
    assert_true(ox_sim_store_lose(t.c.stores[NEW], ml->ledgers[0]->where.physical));
    broker_log_close(t.owner, ml);
    assert_content(t.owner, broker_log(t.owner, LOG_T), "1");
    cluster_sleep(&t.c, 25 * OX_SEC);
    assert_ok(t.leader, broker_call(t.leader, ox_storage_status));
    assert_true(broker_says(t.leader, "\"copyReads\":{\"broker\":\"broker-1:8080\",\"count\":1,"));
    cluster_fini(&t.c);
}

static void test_the_copy_serves_what_is_damaged_or_cut_off(void **state)
{
    (void)state;
    for (int64_t entry = -2; entry < 5; entry++) {
        struct cluster c;
        int64_t id = start_moved(&c);
        if (entry == -2)
            forge(&c, NEW, id, 0);
        else
            ox_sim_store_damage(c.stores[NEW], id, entry);
        assert_reads(&c, ALL);
        cluster_fini(&c);
    }
}

static void test_two_damaged_locations_complete_each_other(void **state)
{
    (void)state;
    struct cluster c;
    int64_t id = start_moved(&c);
    ox_sim_store_damage(c.stores[NEW], id, 1);
    ox_sim_store_damage(c.stores[OLD], id, 3);
    assert_reads(&c, ALL);
    cluster_fini(&c);
}

static void test_a_wrong_or_short_copy_serves_nothing(void **state)
{
    (void)state;
    for (int64_t entries = 4; entries <= 6; entries++) {
        struct cluster c;
        int64_t id = start_moved(&c);
        assert_true(ox_sim_store_lose(c.stores[NEW], id));
        forge(&c, OLD, id, entries);
        assert_reads(&c, "<CORRUPT>");
        assert_true(cluster_logged(&c, entries < 5 ? "it is incomplete" : "differ from the recorded digest"));
        cluster_fini(&c);
    }
}

static void test_nothing_is_skipped_while_a_copy_may_return(void **state)
{
    (void)state;
    struct cluster c;
    int64_t id = start_moved(&c);
    struct broker *b = &c.brokers[0];
    b->settings.skip_unrecoverable = true;
    c.away[OLD] = true;
    broker_restart(&c, 0);
    assert_true(ox_sim_store_lose(c.stores[NEW], id));
    struct ox_mledger *ml = broker_log(b, LOG_T);
    assert_content(b, ml, "<PLACE_CLOSED>");
    c.away[OLD] = false;
    cluster_sleep(&c, 25 * OX_SEC);
    assert_content(b, ml, ALL);
    cluster_fini(&c);
}

// The next hook_count opens, or reads, are answered after a minute.
static void stall(struct cluster *c, struct ox_sim_place_fault *fault)
{
    if (c->hook_count-- > 0)
        fault->after_ns = 60 * OX_SEC;
}

static void stall_opens(struct cluster *c, enum ox_sim_place_call call, int64_t ledger, struct ox_sim_place_fault *fault)
{
    (void)ledger;
    if (call == OX_SIM_CALL_OPEN)
        stall(c, fault);
}

static void stall_reads(struct cluster *c, enum ox_sim_place_call call, int64_t ledger, struct ox_sim_place_fault *fault)
{
    (void)ledger;
    if (call == OX_SIM_CALL_READ)
        stall(c, fault);
}

// The broker stops while the primary's answer is still outstanding.
static void test_the_copy_serves_while_the_primary_is_silent(void **state)
{
    (void)state;
    for (int variant = 0; variant < 4; variant++) {
        struct cluster c;
        start_moved(&c);
        struct broker *b = &c.brokers[0];
        struct ox_mledger *ml = broker_log(b, LOG_T);
        uint64_t begun = ox_now_ns(b->loop);
        c.on_place = variant % 2 ? stall_reads : stall_opens;
        c.hook_count = 1;
        assert_content(b, ml, ALL);
        assert_true(ox_now_ns(b->loop) - begun < 6 * OX_SEC);
        if (variant >= 2)
            broker_kill(&c, 0);
        cluster_fini(&c);
    }
}

static void test_a_slow_active_cluster_is_waited_for_if_no_copy_helps(void **state)
{
    (void)state;
    struct cluster c;
    int64_t id = start_moved(&c);
    struct ox_mledger *ml = broker_log(&c.brokers[0], LOG_T);
    assert_true(ox_sim_store_lose(c.stores[OLD], id));
    c.on_place = stall_reads;
    c.hook_count = 100;
    assert_content(&c.brokers[0], ml, ALL);
    cluster_fini(&c);
}

static void test_the_copy_serves_while_the_primary_s_cluster_is_closed(void **state)
{
    (void)state;
    struct cluster c;
    start_moved(&c);
    broker_log(&c.brokers[0], LOG_T);
    roll_back(&c.brokers[0]);
    c.away[NEW] = true;
    broker_restart(&c, 0);
    assert_reads(&c, ALL);
    cluster_fini(&c);
}

// ---- the active cluster is dead

// fault: C6
static void test_the_broker_starts_far_enough_to_roll_back(void **state)
{
    (void)state;
    struct cluster c;
    struct broker *b = start(&c);
    broker_append(b, broker_log(b, LOG_T), "1");
    broker_restart(&c, 0);
    switch_to(b, "new");
    broker_append(b, broker_log(b, LOG_U), "only in new");
    c.away[NEW] = true;
    broker_restart(&c, 0);
    assert_true(cluster_logged(&c, "storage.active.closed place=new"));
    assert_int_equal(open_error(b, LOG_T), OX_E_PLACE_CLOSED);
    assert_int_equal(broker_call_on(b, verb_hand_back, "new"), OX_E_PLACE_CLOSED);
    assert_ok(b, broker_call_on(b, ox_storage_precheck, "new"));
    assert_true(broker_says(b, "\"ready\":false"));
    roll_back(b);
    struct ox_mledger *ml = broker_log(b, LOG_T);
    broker_append(b, ml, "2");
    assert_content(b, ml, "1 2");
    b->factory.settings.skip_unrecoverable = true;
    assert_int_equal(open_error(b, LOG_U), OX_E_PLACE_CLOSED);
    assert_true(cluster_logged(&c, "give-up NAME --accept-loss"));
    c.away[NEW] = false;
    cluster_sleep(&c, 25 * OX_SEC);
    assert_content(b, broker_log(b, LOG_U), "only in new");
    cluster_fini(&c);
}

static void test_the_active_cluster_is_used_when_it_returns(void **state)
{
    (void)state;
    struct cluster c;
    start_moved(&c);
    c.away[NEW] = c.away[OLD] = true;
    broker_stop(&c, 0);
    assert_int_equal(broker_start(&c, 0), OX_E_CONNECTION_REFUSED);
    c.away[OLD] = false;
    broker_restart(&c, 0);
    c.away[NEW] = false;
    cluster_sleep(&c, 25 * OX_SEC);
    assert_reads(&c, ALL);
    cluster_fini(&c);
}

static void test_a_rollback_does_not_reuse_the_ids_of_a_dead_cluster(void **state)
{
    (void)state;
    struct cluster c;
    struct broker *b = start(&c);
    switch_to(b, "new");
    b->router.id_floor = INT64_C(1) << 30;
    int64_t used = broker_log(b, LOG_U)->ledgers[0]->where.id;
    c.away[NEW] = true;
    broker_restart(&c, 0);
    roll_back(b);
    assert_true(broker_log(b, LOG_T)->ledgers[0]->where.id > used);
    cluster_fini(&c);
}

// The first generator to be asked is that of the bootstrap cluster.
static void fail_first_id(struct cluster *c, enum ox_sim_place_call call, int64_t ledger, struct ox_sim_place_fault *fault)
{
    (void)ledger;
    if (call == OX_SIM_CALL_ID && ++c->hook_count == 1)
        fault->err = OX_E_BOOKIES_UNAVAILABLE;
}

// An unstamped ledger above that mark would count as one that has lost its stamp.
static void test_the_bootstrap_record_covers_the_ids_of_a_dead_cluster(void **state)
{
    (void)state;
    struct cluster c;
    cluster_init(&c);
    struct broker *b = &c.brokers[0];
    b->router.id_floor = INT64_C(1) << 30;
    int64_t used = broker_log(b, LOG_U)->ledgers[0]->where.id;
    broker_restart(&c, 0);
    c.on_place = fail_first_id;
    assert_ok(b, broker_register(b, "new", "sim:b"));
    assert_true(b->st->bootstrap_record.max_ledger >= used);
    cluster_fini(&c);
}

static void pin_u(struct ox_storage *st, struct ox_storage_call *call)
{
    ox_storage_target_set(st, call, "persistent://public/default/u", "new");
}

static void test_the_cache_keeps_equal_ids_of_two_clusters_apart(void **state)
{
    (void)state;
    struct cluster c;
    struct broker *b = start(&c);
    assert_ok(b, broker_call(b, pin_u));
    b->router.id_floor = 1000;
    struct ox_mledger *ml = broker_log(b, LOG_U);
    broker_append(b, ml, "u");
    int64_t id = ml->ledgers[0]->where.id;
    broker_restart(&c, 0);
    b->router.id_floor = id - 1;
    ml = broker_log(b, LOG_T);
    assert_int_equal(ml->ledgers[0]->where.id, id);
    struct ox_cursor_open reader = {0}; // without one, nothing is cached
    broker_prepare(b, &reader.op);
    ox_cursor_open(ml, &reader, "s", true, OX_POS_EARLIEST, NULL);
    assert_int_equal(ox_sim_wait(c.sim, &reader.op), OX_OK);
    broker_append(b, ml, "t");
    assert_content(b, broker_log(b, LOG_U), "u");
    cluster_fini(&c);
}

// The generators are asked in the order of the router: the old cluster first.
static void stall_second_id(struct cluster *c, enum ox_sim_place_call call, int64_t ledger, struct ox_sim_place_fault *fault)
{
    (void)ledger;
    if (call == OX_SIM_CALL_ID && ++c->hook_count == 2)
        fault->after_ns = 600 * OX_SEC;
}

static void test_a_rollback_does_not_wait_for_a_silent_cluster(void **state)
{
    (void)state;
    struct cluster c;
    struct broker *b = start(&c);
    switch_to(b, "new");
    uint64_t begun = ox_now_ns(b->loop);
    c.on_place = stall_second_id;
    roll_back(b);
    assert_true(ox_now_ns(b->loop) - begun < 10 * OX_SEC);
    cluster_fini(&c);
}

// ---- a rollback is repeated

static void assert_retry_changes_nothing(struct cluster *c, int i)
{
    char *before = cluster_node(c, i, ROOT "/switch-target");
    assert_ok(&c->brokers[i], broker_call(&c->brokers[i], ox_storage_rollback));
    assert_true(broker_says(&c->brokers[i], "\"target\":\"default\",\"previous\":\"new\",\"noop\":true"));
    assert_true(cluster_node_has(c, i, ROOT "/switch-target", before));
    cluster_sleep(c, 11 * OX_SEC);
    assert_string_equal(broker_active(&c->brokers[i]), "default");
    ox_free(before);
}

static void test_a_second_rollback_changes_nothing(void **state)
{
    (void)state;
    struct cluster c;
    struct broker *b = start(&c);
    switch_to(b, "new");
    roll_back(b);
    assert_retry_changes_nothing(&c, 0);
    broker_restart(&c, 0);
    assert_retry_changes_nothing(&c, 0);
    cluster_delete(&c, 0, ROOT "/switch-target"); // the header restores it
    broker_kill(&c, 0);
    broker_restart(&c, 0);
    cluster_sleep(&c, OX_SEC);
    assert_retry_changes_nothing(&c, 0);
    switch_to(b, "new");
    roll_back(b);
    assert_int_equal(b->st->directive.epoch, 4);
    cluster_fini(&c);
}

static void test_a_rollback_undoes_the_stored_switch_at_a_broker_that_lags(void **state)
{
    (void)state;
    struct cluster c;
    struct broker *b = start(&c), *lagging = &c.brokers[1];
    c.away[NEW] = true;
    assert_ok(lagging, broker_start(&c, 1));
    switch_to(b, "new"); // the first broker has it open
    assert_string_equal(broker_active(lagging), "default");
    assert_ok(lagging, broker_call(lagging, ox_storage_rollback));
    assert_retry_changes_nothing(&c, 0);
    assert_retry_changes_nothing(&c, 1);
    assert_ok(b, broker_switch(b, "new", true));
    assert_ok(lagging, broker_call(lagging, ox_storage_rollback));
    assert_null(strstr(ox_str_get(&lagging->trouble), "noop"));
    assert_int_equal(lagging->st->directive.epoch, 4);
    cluster_fini(&c);
}

// The write takes effect, and nothing more can be learned about it.
static void lose_the_outcome(struct cluster *c, bool write, const char *path, struct ox_meta_fault *fault)
{
    if (strcmp(path, ROOT "/switch-target") == 0 && (write || c->hook_count > 0))
        fault->outcome = c->hook_count++ == 0 ? OX_META_FAIL_AFTER : OX_META_FAIL_BEFORE;
}

static void test_a_rollback_of_unknown_outcome_can_be_repeated(void **state)
{
    (void)state;
    struct cluster c;
    struct broker *b = start(&c);
    switch_to(b, "new");
    c.on_meta = lose_the_outcome;
    assert_int_not_equal(broker_call(b, ox_storage_rollback), OX_OK);
    c.on_meta = NULL;
    assert_retry_changes_nothing(&c, 0);
    cluster_fini(&c);
}

// ---- start-up

static void test_the_recorded_cluster_overrides_the_configured_name(void **state)
{
    (void)state;
    struct cluster c;
    start(&c);
    struct broker *second = &c.brokers[1];
    second->config.current = "new";
    assert_ok(second, broker_start(&c, 1));
    cluster_sleep(&c, 25 * OX_SEC);
    assert_string_equal(broker_active(second), "default");
    assert_true(cluster_logged(&c, "storage.current.ignored configured=new active=default"));
    assert_int_equal(broker_unregister(second, "default"), OX_E_CONFLICT);
    assert_null(cluster_node(&c, 0, ROOT "/switch-target"));
    cluster_fini(&c);
}

// Stored by earlier releases, which let the configured name decide: the result is only in the statuses.
static void test_all_brokers_follow_an_active_entry_without_a_directive(void **state)
{
    (void)state;
    struct cluster c;
    struct broker *running = start(&c);
    cluster_put(&c, 0, ROOT "/default", "{\"metadataServiceUri\":\"sim:a\",\"status\":\"DEPRECATED\"}");
    cluster_put(&c, 0, ROOT "/new", "{\"metadataServiceUri\":\"sim:b\",\"status\":\"ACTIVE\"}");
    assert_ok(&c.brokers[1], broker_start(&c, 1));
    assert_string_equal(broker_active(&c.brokers[1]), "new");
    cluster_sleep(&c, 25 * OX_SEC);
    assert_string_equal(broker_active(running), "new");
    assert_ok(running, broker_call(running, ox_storage_rollback));
    cluster_sleep(&c, 25 * OX_SEC);
    assert_string_equal(broker_active(&c.brokers[1]), "default");
    cluster_fini(&c);
}

static void throttle_bytes(struct ox_storage *st, struct ox_storage_call *call)
{
    ox_storage_throttle(st, call, 5000, -1);
}

static void throttle_more(struct ox_storage *st, struct ox_storage_call *call)
{
    ox_storage_throttle(st, call, 70, 8);
}

static void test_a_throttle_survives_restarts_before_and_after_the_first_switch(void **state)
{
    (void)state;
    struct cluster c;
    struct broker *b = start(&c);
    assert_ok(b, broker_call(b, throttle_bytes));
    broker_kill(&c, 0);
    broker_restart(&c, 0);
    assert_int_equal(b->st->bytes_per_s, 5000);
    switch_to(b, "new");
    assert_ok(b, broker_call(b, throttle_more));
    broker_kill(&c, 0);
    broker_restart(&c, 0);
    assert_int_equal(b->st->bytes_per_s, 70);
    cluster_put(&c, 0, ROOT "/switch-target", "{\"target\":\"default\",\"epoch\":2,\"switchId\":\"no-header-yet\"}");
    broker_kill(&c, 0);
    broker_restart(&c, 0);
    assert_int_equal(b->st->bytes_per_s, 70);
    assert_int_equal(b->st->ops_per_s, 8);
    cluster_fini(&c);
}

static void test_the_configuration_may_name_the_cluster_that_was_left(void **state)
{
    (void)state;
    struct cluster c;
    struct broker *b = start(&c);
    switch_to(b, "new");
    b->config.default_uri = "sim:b";
    b->config.default_uri_key = "bookkeeperMetadataServiceUri";
    broker_restart(&c, 0);
    roll_back(b);
    broker_restart(&c, 0);
    assert_string_equal(ox_router_place(&b->router, b->router.active)->uri, "sim:a");
    assert_ok(b, broker_unregister(b, "new"));
    broker_restart(&c, 0);
    assert_string_equal(ox_router_place(&b->router, b->router.active)->uri, "sim:a");
    cluster_fini(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_readable_primary_leaves_the_copy_alone),
        cmocka_unit_test(test_the_copy_serves_a_missing_ledger_and_says_so),
        cmocka_unit_test(test_the_leader_shows_that_another_broker_reads_from_a_copy),
        cmocka_unit_test(test_the_copy_serves_what_is_damaged_or_cut_off),
        cmocka_unit_test(test_two_damaged_locations_complete_each_other),
        cmocka_unit_test(test_a_wrong_or_short_copy_serves_nothing),
        cmocka_unit_test(test_nothing_is_skipped_while_a_copy_may_return),
        cmocka_unit_test(test_the_copy_serves_while_the_primary_is_silent),
        cmocka_unit_test(test_a_slow_active_cluster_is_waited_for_if_no_copy_helps),
        cmocka_unit_test(test_the_copy_serves_while_the_primary_s_cluster_is_closed),
        cmocka_unit_test(test_the_broker_starts_far_enough_to_roll_back),
        cmocka_unit_test(test_the_active_cluster_is_used_when_it_returns),
        cmocka_unit_test(test_a_rollback_does_not_reuse_the_ids_of_a_dead_cluster),
        cmocka_unit_test(test_the_bootstrap_record_covers_the_ids_of_a_dead_cluster),
        cmocka_unit_test(test_the_cache_keeps_equal_ids_of_two_clusters_apart),
        cmocka_unit_test(test_a_rollback_does_not_wait_for_a_silent_cluster),
        cmocka_unit_test(test_a_second_rollback_changes_nothing),
        cmocka_unit_test(test_a_rollback_undoes_the_stored_switch_at_a_broker_that_lags),
        cmocka_unit_test(test_a_rollback_of_unknown_outcome_can_be_repeated),
        cmocka_unit_test(test_the_recorded_cluster_overrides_the_configured_name),
        cmocka_unit_test(test_all_brokers_follow_an_active_entry_without_a_directive),
        cmocka_unit_test(test_a_throttle_survives_restarts_before_and_after_the_first_switch),
        cmocka_unit_test(test_the_configuration_may_name_the_cluster_that_was_left),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
