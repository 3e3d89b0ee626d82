// data_shared_test.c - moving data into bookie clusters that are shared with others and slow to reach.
#include <string.h>

#include "move/storage/data_rig.h"

#define LOG "public/default/persistent/a"
#define TOPICS 300
#define ROUND_TRIP_NS (10 * OX_MS)

// Fails the test if the place is listed. With w->ctx, appends under that id are refused.
static void shared_call(struct world *w, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                        struct ox_sim_place_fault *fault)
{
    (void)entry;
    assert_int_not_equal(call, OX_SIM_CALL_LIST);
    if (call == OX_SIM_CALL_APPEND && w->ctx && ledger == *(int64_t *)w->ctx)
        fault->err = OX_E_FENCED;
}

static void share(struct rig *r)
{
    r->w.on_place = shared_call;
    for (uint32_t i = 0; i < 2; i++)
        ox_router_place(&r->w.router, i)->caps =
            (struct ox_place_caps){.multi_broker = true, .remote = true, .pulsar = true};
}

// Returns the id of the log's one sealed ledger.
static int64_t shared_init(struct rig *r)
{
    int64_t id = 0;
    struct ox_op push;
    rig_init(r);
    rig_log(r, LOG, 1, 10, &id);
    world_op(&r->w, &push);
    ox_place_push_id(ox_router_place(&r->w.router, 1), &push, 1000);
    assert_int_equal(world_wait(&r->w, &push), OX_OK);
    share(r);
    return id;
}

static int64_t clean_up(struct rig *r, const char *place)
{
    struct ox_storage_call c;
    ox_storage_cleanup(&r->st, rig_call(r, &c), place, false, true, 0);
    assert_int_equal(rig_wait(r, &c), OX_OK);
    int64_t deleted = rig_number(&c, "deleted");
    ox_storage_call_fini(&c);
    return deleted;
}

// Moves everything, and returns the ledger's physical id in the target.
static int64_t move_to(struct rig *r, uint32_t target, int64_t id)
{
    int64_t physical = -1;
    assert_int_equal(rig_run(r, target), OX_OK);
    assert_string_equal(rig_where(r, LOG, id, NULL, &physical), ox_router_name(&r->w.router, target));
    assert_true(ox_list_empty(&r->st.failures));
    return physical;
}

static void crash_at(struct rig *r, const char *point)
{
    ox_sim_arm(r->w.node, point, 1, OX_SIM_CRASH_PROCESS);
    assert_int_equal(rig_run(r, 1), OX_E_CANCELED);
    rig_crash(r);
    share(r);
}

static void test_an_interrupted_copy_keeps_its_id(void **state)
{
    (void)state;
    static const char *const points[] = {"copy.after_create", "copy.after_verify", "data.after_relocate"};
    for (size_t i = 0; i < OX_COUNT(points); i++) {
        struct rig r;
        int64_t id = shared_init(&r);
        crash_at(&r, points[i]);
        assert_int_equal(move_to(&r, 1, id), id);
        r.st.state = STORAGE_DONE;
        assert_int_equal(clean_up(&r, "other"), 0);
        rig_fini(&r);
    }
}

static void test_cleanup_deletes_our_abandoned_copy_and_not_another_brokers(void **state)
{
    (void)state;
    struct rig r;
    struct ox_kv foreign = {0};
    int64_t id = shared_init(&r);
    data_marker(&r.st, &foreign, LOG, (struct ox_location){0, id, id}, 10);
    ox_kv_set(&foreign, "oxbow/instance", "another");
    ox_sim_store_make(r.w.other_store, id, &foreign, 4);
    ox_kv_fini(&foreign);
    crash_at(&r, "copy.after_create");
    r.st.state = STORAGE_ABORTED;
    size_t before = rig_ledgers(&r, 1);
    assert_int_equal(clean_up(&r, "other"), 1);
    assert_int_equal(rig_ledgers(&r, 1), before - 1);
    assert_int_equal(ox_sim_store_find(r.w.other_store, id)->last_entry, 3);
    rig_fini(&r);
}

static void test_an_id_that_cleanup_deleted_is_not_used_again(void **state)
{
    (void)state;
    struct rig r;
    int64_t id = shared_init(&r);
    assert_int_equal(move_to(&r, 1, id), id);
    assert_int_equal(clean_up(&r, "default"), 1);
    assert_int_not_equal(move_to(&r, 0, id), id);
    rig_fini(&r);
}

static void test_a_copy_takes_another_id_if_bookies_refuse_its_own(void **state)
{
    (void)state;
    struct rig r;
    int64_t id = shared_init(&r);
    r.w.ctx = &id;
    assert_int_not_equal(move_to(&r, 1, id), id);
    assert_false(ox_sim_store_has(r.w.other_store, id));
    rig_fini(&r);
}

static void test_cleanup_with_a_stale_record_keeps_the_only_copy(void **state)
{
    (void)state;
    struct rig r;
    int64_t id = shared_init(&r);
    assert_int_equal(move_to(&r, 1, id), id);
    struct ox_buf backup = world_node(&r.w, "/managed-ledgers/" LOG, NULL);
    assert_int_equal(move_to(&r, 0, id), id);
    assert_int_equal(clean_up(&r, "other"), 1);
    world_node_put(&r.w, "/managed-ledgers/" LOG, backup.data, backup.len);
    ox_buf_unref(&backup);
    assert_int_equal(clean_up(&r, NULL), 0);
    world_other_close(&r.w);
    assert_int_equal(clean_up(&r, NULL), 0);
    assert_true(ox_sim_store_has(r.w.store, id));
    rig_fini(&r);
}

// Metadata from the middle of a move has the copy's intent, and references a source that was deleted later.
static void test_cleanup_keeps_an_unrecorded_copy_of_a_missing_ledger_until_it_is_trimmed(void **state)
{
    (void)state;
    struct rig r;
    int64_t id = shared_init(&r);
    crash_at(&r, "copy.after_verify");
    r.st.state = STORAGE_ABORTED;
    assert_true(ox_sim_store_lose(r.w.store, id));
    assert_int_equal(clean_up(&r, "other"), 0);
    assert_true(ox_sim_store_has(r.w.other_store, id));
    struct ox_mledger *ml = world_open(&r.w, LOG);
    ox_mledger_set_retention(ml, 0, 0);
    world_settle(&r.w);
    assert_int_equal(world_close(&r.w, ml), OX_OK);
    assert_int_equal(clean_up(&r, "other"), 1);
    rig_fini(&r);
}

static void slow_metadata(struct world *w, bool write, const char *path, struct ox_meta_fault *fault)
{
    (void)w;
    (void)write;
    (void)path;
    fault->before_ns = ROUND_TRIP_NS;
}

static void test_inventory_and_cleanup_take_far_fewer_round_trips_than_there_are_topics(void **state)
{
    (void)state;
    struct rig r;
    struct ox_storage_call c;
    rig_init(&r);
    for (int i = 0; i < TOPICS; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_asprintf(LOG "%d", i);
        rig_log(&r, name, 1, 1, NULL);
    }
    assert_int_equal(rig_run(&r, 1), OX_OK);
    r.w.on_meta = slow_metadata;
    r.open_ns = r.delete_ns = ROUND_TRIP_NS;
    uint64_t begun_ns = ox_now_ns(r.w.loop);
    ox_storage_inventory(&r.st, rig_call(&r, &c));
    assert_int_equal(rig_wait(&r, &c), OX_OK);
    ox_storage_call_fini(&c);
    assert_int_equal(clean_up(&r, NULL), TOPICS);
    assert_in_range((ox_now_ns(r.w.loop) - begun_ns) / ROUND_TRIP_NS, 1, TOPICS / 5);
    rig_fini(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_interrupted_copy_keeps_its_id),
        cmocka_unit_test(test_cleanup_deletes_our_abandoned_copy_and_not_another_brokers),
        cmocka_unit_test(test_an_id_that_cleanup_deleted_is_not_used_again),
        cmocka_unit_test(test_a_copy_takes_another_id_if_bookies_refuse_its_own),
        cmocka_unit_test(test_cleanup_with_a_stale_record_keeps_the_only_copy),
        cmocka_unit_test(test_cleanup_keeps_an_unrecorded_copy_of_a_missing_ledger_until_it_is_trimmed),
        cmocka_unit_test(test_inventory_and_cleanup_take_far_fewer_round_trips_than_there_are_topics),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
