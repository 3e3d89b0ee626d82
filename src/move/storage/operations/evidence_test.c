// evidence_test.c - no copy is deleted or made primary, and no cluster is called safe, without reading the data. Each
// test runs for a data ledger and for a compacted ledger, in embedded stores and in shared clusters.
#include <string.h>

#include "mledger/compacted.h"
#include "move/storage/cleanup.h"
#include "move/storage/data_rig.h"

#define LOG "public/default/persistent/orders"
#define ENTRIES 10
#define OLD 0
#define NEW 1

struct variant {
    bool compacted, shared;
};

struct scene {
    struct rig r;
    const struct variant *variant;
    int64_t id;
    bool reads_fail;      // as when the bookies are dead and their ZooKeeper is not
    enum ox_err read_err; // of all reads, unless reads_fail is set
    uint64_t read_ns;
    uint64_t stall_ns; // of the next call that is no read
    unsigned reads;
    struct ox_storage_call call; // the last one
};

enum harm { HARM_DEAD, HARM_CLOSED, HARM_LOST, HARM_ENTRY, HARM_SHORT, HARM_CHANGED, HARMS };

static void on_place(struct world *w, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                     struct ox_sim_place_fault *fault)
{
    struct scene *s = CONTAINER_OF(w, struct scene, r.w);
    (void)ledger, (void)entry;
    if (call != OX_SIM_CALL_READ) {
        fault->before_ns += s->stall_ns;
        s->stall_ns = 0;
        return;
    }
    s->reads++;
    fault->before_ns = s->read_ns;
    fault->err = s->reads_fail ? OX_E_BOOKIES_UNAVAILABLE : s->read_err;
}

static struct ox_sim_store *store(struct scene *s, uint32_t place)
{
    return place == OLD ? s->r.w.store : s->r.w.other_store;
}

// Stored by earlier releases: a listing without a count or a digest.
static void add_compacted(struct scene *s, int64_t id, bool open)
{
    struct world *w = &s->r.w;
    struct ox_kv custom = {0};
    struct ox_op op;
    char place[] = "default";
    ox_ml_compacted_owner(&w->factory, LOG, &custom);
    ox_kv_set(&custom, "pulsar/compactedTopic", "persistent://public/default/orders");
    ox_sim_store_make(w->store, id, &custom, ENTRIES);
    ox_kv_fini(&custom);
    struct ox_mledger *ml = world_open(w, LOG);
    world_op(w, &op);
    ox_ml_compacted_put(ml, &op, &(struct ox_compacted){.id = id, .physical = id, .place = place, .open = open});
    assert_int_equal(world_wait(w, &op), OX_OK);
    assert_int_equal(world_close(w, ml), OX_OK);
}

static void scene_init(struct scene *s, void **state)
{
    *s = (struct scene){.variant = *state, .id = 500};
    rig_init(&s->r);
    if (s->variant->shared) {
        ox_sim_store_share(s->r.w.store);
        ox_sim_store_share(s->r.w.other_store);
        rig_crash(&s->r);
    }
    s->r.w.on_place = on_place;
    rig_log(&s->r, LOG, !s->variant->compacted, ENTRIES, &s->id);
    if (s->variant->compacted)
        add_compacted(s, s->id, false);
}

static void scene_init_moved(struct scene *s, void **state)
{
    scene_init(s, state);
    assert_int_equal(rig_run(&s->r, NEW), OX_OK);
    assert_string_equal(rig_where(&s->r, LOG, s->id, NULL, NULL), "other");
    assert_true(ox_sim_store_has(store(s, OLD), s->id));
}

static void scene_fini(struct scene *s)
{
    ox_storage_call_fini(&s->call);
    rig_fini(&s->r);
}

static void replace(struct scene *s, uint32_t place, int64_t entries)
{
    struct ox_kv custom = {0};
    ox_kv_copy(&custom, &ox_sim_store_find(store(s, place), s->id)->custom);
    assert_true(ox_sim_store_lose(store(s, place), s->id));
    ox_sim_store_make(store(s, place), s->id, &custom, entries);
    ox_kv_fini(&custom);
}

// HARM_CHANGED leaves a ledger that reads without an error, so only its digest tells.
static void harm(struct scene *s, uint32_t place, enum harm how)
{
    switch (how) {
    case HARM_DEAD: s->reads_fail = true; break;
    case HARM_CLOSED:
        ox_router_activate(&s->r.w.router, OLD);
        world_other_close(&s->r.w);
        break;
    case HARM_LOST: assert_true(ox_sim_store_lose(store(s, place), s->id)); break;
    case HARM_ENTRY: ox_sim_store_damage(store(s, place), s->id, ENTRIES - 1); break;
    case HARM_SHORT: replace(s, place, ENTRIES - 1); break;
    case HARM_CHANGED: replace(s, place, ENTRIES + 1); break;
    case HARMS: fail();
    }
}

static struct ox_storage_call *call(struct scene *s)
{
    ox_storage_call_fini(&s->call);
    return rig_call(&s->r, &s->call);
}

static void cleanup(struct scene *s, struct ox_cleanup_order order)
{
    order.force = true;
    ox_storage_cleanup_order(&s->r.st, call(s), &order);
    assert_int_equal(rig_wait(&s->r, &s->call), OX_OK);
}

static bool says(const struct scene *s, const char *text)
{
    char *answer = json_dumps(s->call.answer, JSON_COMPACT);
    bool found = strstr(answer, text) != NULL;
    free(answer);
    return found;
}

static bool is_safe(struct scene *s, const char *name)
{
    ox_storage_safe_to_release(&s->r.st, call(s), name);
    assert_int_equal(rig_wait(&s->r, &s->call), OX_OK);
    return json_is_true(json_object_get(s->call.answer, "safe"));
}

static int64_t verify_bad(struct scene *s, const char *name)
{
    ox_storage_verify(&s->r.st, call(s), name);
    assert_int_equal(rig_wait(&s->r, &s->call), OX_OK);
    return rig_number(&s->call, "badCount");
}

static void test_a_move_retains_verifies_and_cleans_up(void **state)
{
    struct scene s;
    scene_init_moved(&s, state);
    assert_int_equal(verify_bad(&s, "other"), 0);
    assert_true(says(&s, "\"ledgers\":1,\"entries\":10"));
    assert_false(is_safe(&s, "default"));
    ox_storage_cleanup(&s.r.st, call(&s), NULL, false, false, 0);
    assert_int_equal(rig_wait(&s.r, &s.call), OX_E_CONFLICT); // the window is open
    cleanup(&s, (struct ox_cleanup_order){0});
    assert_int_equal(rig_number(&s.call, "deleted"), 1);
    assert_int_equal(rig_ledgers(&s.r, OLD), 0);
    assert_true(is_safe(&s, "default"));
    scene_fini(&s);
}

static void refuse_deletes(struct world *w, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                           struct ox_sim_place_fault *fault)
{
    (void)w, (void)ledger, (void)entry;
    fault->err = call == OX_SIM_CALL_DELETE ? OX_E_IO : OX_OK;
}

static void test_cleanup_lists_due_copies_that_it_cannot_delete(void **state)
{
    for (int closed = 0; closed < 2; closed++) {
        struct scene s;
        scene_init_moved(&s, state);
        if (closed) {
            assert_int_equal(rig_run(&s.r, OLD), OX_OK);
            harm(&s, NEW, HARM_CLOSED);
        } else {
            s.r.w.on_place = refuse_deletes;
        }
        cleanup(&s, (struct ox_cleanup_order){0});
        assert_int_equal(rig_number(&s.call, "deleted"), 0);
        assert_int_equal(rig_number(&s.call, "failedCount"), 1);
        assert_true(says(&s, closed ? "its storage is not open" : ox_err_text(OX_E_IO)));
        scene_fini(&s);
    }
}

static void test_cleanup_keeps_the_copy_of_a_primary_that_is_not_intact(void **state)
{
    for (enum harm how = 0; how < HARMS; how++) {
        struct scene s;
        scene_init_moved(&s, state);
        harm(&s, NEW, how);
        cleanup(&s, (struct ox_cleanup_order){.source = "default"});
        assert_true(ox_sim_store_has(store(&s, OLD), s.id));
        assert_true(rig_number(&s.call, "deleted") == 0 && rig_number(&s.call, "refusedCount") == 1);
        assert_true(says(&s, LOG) && says(&s, "in storage other"));
        assert_false(is_safe(&s, "default"));
        scene_fini(&s);
    }
}

// The log is loading, so the cleanup has to wait after it has found the primary intact.
static void test_cleanup_reads_the_primary_again_after_a_wait(void **state)
{
    struct scene s;
    struct ox_ml_open load = {0};
    struct ox_cleanup_order order = {.source = "default", .force = true};
    scene_init_moved(&s, state);
    s.stall_ns = 4 * DATA_BUSY_NS;
    world_op(&s.r.w, &load.op);
    ox_mledger_open(&s.r.w.factory, &load, LOG, false);
    ox_sim_run_for(s.r.w.sim, DATA_BUSY_NS);
    assert_true(ox_op_pending(&load.op));
    s.reads = 0;
    ox_storage_cleanup_order(&s.r.st, call(&s), &order);
    ox_sim_run_for(s.r.w.sim, DATA_BUSY_NS / 2);
    assert_true(s.reads > 0 && ox_op_pending(&s.call.op));
    harm(&s, NEW, HARM_LOST);
    assert_int_equal(world_wait(&s.r.w, &load.op), OX_OK);
    assert_int_equal(rig_wait(&s.r, &s.call), OX_OK);
    assert_true(ox_sim_store_has(store(&s, OLD), s.id));
    assert_true(rig_number(&s.call, "deleted") == 0 && says(&s, "in storage other"));
    assert_int_equal(world_close(&s.r.w, load.ml), OX_OK);
    scene_fini(&s);
}

static void test_cached_entries_are_no_evidence(void **state)
{
    struct scene s;
    scene_init_moved(&s, state);
    struct ox_mledger *ml = world_open(&s.r.w, LOG);
    char *before = world_read_all(&s.r.w, ml, OX_POS_EARLIEST);
    harm(&s, NEW, HARM_ENTRY);
    s.reads = 0;
    char *after = world_read_all(&s.r.w, ml, OX_POS_EARLIEST);
    assert_true(strcmp(before, after) == 0 && s.reads == 0);
    assert_int_equal(verify_bad(&s, "other"), 1);
    cleanup(&s, (struct ox_cleanup_order){.source = "default"});
    assert_true(ox_sim_store_has(store(&s, OLD), s.id));
    assert_false(is_safe(&s, "default"));
    ox_free(before);
    ox_free(after);
    assert_int_equal(world_close(&s.r.w, ml), OX_OK);
    scene_fini(&s);
}

static void test_accept_loss_lists_what_it_gives_up(void **state)
{
    struct scene s;
    scene_init_moved(&s, state);
    cleanup(&s, (struct ox_cleanup_order){.dry_run = true, .accept_loss = true});
    assert_int_equal(rig_number(&s.call, "lostCount"), 0);
    harm(&s, NEW, HARM_ENTRY);
    cleanup(&s, (struct ox_cleanup_order){.dry_run = true, .accept_loss = true});
    assert_true(rig_number(&s.call, "lostCount") == 1 && says(&s, "cannot be read at entry 9"));
    assert_true(ox_sim_store_has(store(&s, OLD), s.id));
    cleanup(&s, (struct ox_cleanup_order){.accept_loss = true});
    assert_true(rig_number(&s.call, "lostCount") == 1 && rig_number(&s.call, "deleted") == 1);
    assert_false(ox_sim_store_has(store(&s, OLD), s.id));
    scene_fini(&s);
}

static void test_safe_to_release_reads_the_data_that_has_left(void **state)
{
    for (enum harm how = HARM_DEAD; how < HARMS; how++) {
        struct scene s;
        scene_init_moved(&s, state);
        cleanup(&s, (struct ox_cleanup_order){0});
        assert_true(is_safe(&s, "default"));
        harm(&s, NEW, how);
        assert_false(is_safe(&s, "default"));
        assert_true(how == HARM_CLOSED || (says(&s, LOG) && verify_bad(&s, "other") == 1));
        scene_fini(&s);
    }
}

static void test_verify_reads_ledgers_that_were_never_moved(void **state)
{
    struct scene s;
    scene_init(&s, state);
    assert_int_equal(verify_bad(&s, "default"), 0);
    harm(&s, OLD, HARM_ENTRY);
    assert_int_equal(verify_bad(&s, "default"), 1);
    scene_fini(&s);
}

static void test_moving_back_copies_again_if_the_retained_copy_is_damaged(void **state)
{
    for (enum harm how = HARM_LOST; how < HARMS; how++) {
        struct scene s;
        scene_init_moved(&s, state);
        harm(&s, OLD, how);
        assert_int_equal(rig_run(&s.r, OLD), OX_OK);
        assert_string_equal(rig_where(&s.r, LOG, s.id, NULL, NULL), "default");
        cleanup(&s, (struct ox_cleanup_order){0});
        assert_int_equal(rig_number(&s.call, "left"), 0);
        assert_int_equal(verify_bad(&s, "default"), 0);
        assert_true(says(&s, "\"ledgers\":1,\"entries\":10"));
        assert_true(is_safe(&s, "other"));
        scene_fini(&s);
    }
}

static void test_moving_back_needs_no_primary(void **state)
{
    for (enum harm how = HARM_CLOSED; how < HARMS; how++) {
        struct scene s;
        int64_t physical = -1;
        scene_init_moved(&s, state);
        harm(&s, NEW, how);
        assert_int_equal(rig_run(&s.r, OLD), OX_OK);
        assert_string_equal(rig_where(&s.r, LOG, s.id, NULL, &physical), "default");
        assert_int_equal(physical, s.id);
        assert_int_equal(verify_bad(&s, "default"), 0);
        scene_fini(&s);
    }
}

static void test_two_damaged_locations_both_stay(void **state)
{
    struct scene s;
    scene_init_moved(&s, state);
    harm(&s, NEW, HARM_ENTRY);
    ox_sim_store_damage(store(&s, OLD), s.id, 0);
    assert_int_equal(rig_run(&s.r, OLD), OX_OK);
    assert_non_null(rig_failure(&s.r, LOG, s.id));
    cleanup(&s, (struct ox_cleanup_order){0});
    assert_true(ox_sim_store_has(store(&s, OLD), s.id) && ox_sim_store_has(store(&s, NEW), s.id));
    scene_fini(&s);
}

static void test_a_third_cluster_is_filled_from_the_retained_copy(void **state)
{
    struct scene s;
    struct ox_sim_store *third = ox_sim_store_new(3);
    scene_init_moved(&s, state);
    harm(&s, NEW, HARM_ENTRY);
    uint32_t place = ox_router_add(&s.r.w.router, ox_sim_place_new(s.r.w.loop, third, "third", NULL));
    assert_int_equal(rig_run(&s.r, place), OX_OK);
    assert_string_equal(rig_where(&s.r, LOG, s.id, NULL, NULL), "third");
    assert_int_equal(verify_bad(&s, "third"), 0);
    scene_fini(&s);
    ox_sim_store_free(third);
}

// The broker dies when the copy is complete and no record references it. Nobody continues that switch.
static void scene_init_leftover(struct scene *s, void **state)
{
    scene_init(s, state);
    ox_sim_arm(s->r.w.node, "copy.after_verify", 1, OX_SIM_CRASH_PROCESS);
    (void)rig_run(&s->r, NEW);
    rig_crash(&s->r);
    s->r.st.state = STORAGE_ABORTED;
}

static void test_a_leftover_stays_until_its_primary_has_been_read(void **state)
{
    struct scene s;
    scene_init_leftover(&s, state);
    s.reads_fail = true;
    cleanup(&s, (struct ox_cleanup_order){0});
    assert_true(rig_number(&s.call, "refusedCount") == 1 && ox_sim_store_has(store(&s, NEW), s.id));
    s.reads_fail = false;
    cleanup(&s, (struct ox_cleanup_order){0});
    assert_false(ox_sim_store_has(store(&s, NEW), s.id));
    scene_fini(&s);
}

static void test_a_recorded_ledger_that_looks_unfinished_is_not_swept(void **state)
{
    struct scene s;
    scene_init_moved(&s, state);
    cleanup(&s, (struct ox_cleanup_order){0});
    harm(&s, NEW, HARM_SHORT);
    assert_int_equal(rig_run(&s.r, NEW), OX_OK);
    assert_true(ox_sim_store_has(store(&s, NEW), s.id));
    scene_fini(&s);
}

static void test_an_unfinished_copy_stays_while_its_source_is_lost(void **state)
{
    struct scene s;
    struct ox_kv marker = {0};
    scene_init(&s, state);
    data_marker_of(&s.r.st, &marker, LOG, s.variant->compacted ? OX_ML_KIND_COMPACTED : OX_ML_KIND_DATA,
                   (struct ox_location){OLD, s.id, s.id}, ENTRIES);
    ox_sim_store_make(store(&s, NEW), s.id, &marker, ENTRIES - 1);
    ox_kv_fini(&marker);
    harm(&s, OLD, HARM_LOST);
    assert_int_equal(rig_run(&s.r, NEW), OX_OK);
    assert_true(ox_sim_store_has(store(&s, NEW), s.id));
    scene_fini(&s);
}

static void test_copying_and_cleanup_follow_the_throttle(void **state)
{
    struct scene s;
    scene_init(&s, state);
    s.r.st.ops_per_s = 1;
    uint64_t begun_ns = ox_now_ns(s.r.w.loop);
    assert_int_equal(rig_run(&s.r, NEW), OX_OK);
    assert_true(ox_now_ns(s.r.w.loop) - begun_ns >= (ENTRIES - 1) * OX_SEC);
    ox_storage_cleanup(&s.r.st, call(&s), NULL, false, true, 0);
    world_sleep(&s.r.w, (ENTRIES - 2) * OX_SEC);
    assert_true(s.r.st.cleanup.total == 1 && s.r.st.cleanup.done == 0 && s.r.st.cleanup.bytes_total > 0);
    assert_int_equal(rig_wait(&s.r, &s.call), OX_OK);
    assert_int_equal(rig_number(&s.call, "deleted"), 1);
    scene_fini(&s);
}

// ---- for one variant

static void test_a_silent_cluster_costs_few_timeouts_and_losses_are_limited(void **state)
{
    struct scene s;
    scene_init(&s, state);
    rig_log(&s.r, LOG, 20, ENTRIES, NULL);
    assert_int_equal(rig_run(&s.r, NEW), OX_OK);
    cleanup(&s, (struct ox_cleanup_order){.dry_run = true});
    json_t *listed = json_pack("[O]", json_array_get(json_object_get(s.call.answer, "items"), 7));
    s.reads_fail = true;
    s.read_ns = 20 * OX_SEC;
    s.reads = 0;
    cleanup(&s, (struct ox_cleanup_order){.accept_loss = true, .ledgers = listed});
    assert_true(rig_number(&s.call, "lostCount") == 1 && rig_number(&s.call, "refusedCount") == 20);
    assert_true(json_equal(json_object_get(json_array_get(json_object_get(s.call.answer, "lost"), 0), "ledger"),
                           json_object_get(json_array_get(listed, 0), "ledger")));
    json_decref(listed);
    assert_int_equal(s.reads, 2);
    scene_fini(&s);
}

static void test_a_cluster_that_answers_with_damage_is_not_taken_as_silent(void **state)
{
    struct scene s;
    scene_init(&s, state);
    rig_log(&s.r, LOG, 20, ENTRIES, NULL);
    assert_int_equal(rig_run(&s.r, NEW), OX_OK);
    s.read_err = OX_E_LEDGER_END_DAMAGED;
    s.read_ns = 20 * OX_SEC;
    s.reads = 0;
    cleanup(&s, (struct ox_cleanup_order){0});
    assert_true(s.reads > 20);
    scene_fini(&s);
}

// As if the metadata came from a backup that is older than the copied ledger.
static void test_a_copy_of_a_ledger_beyond_the_record_stays(void **state)
{
    struct scene s;
    struct ox_kv marker = {0};
    scene_init(&s, state);
    s.r.st.state = STORAGE_ABORTED;
    data_marker(&s.r.st, &marker, LOG, (struct ox_location){OLD, 900, 900}, ENTRIES);
    ox_sim_store_make(store(&s, NEW), 900, &marker, ENTRIES);
    ox_kv_fini(&marker);
    cleanup(&s, (struct ox_cleanup_order){0});
    assert_true(ox_sim_store_has(store(&s, NEW), 900));
    scene_fini(&s);
}

static void test_an_interrupted_compaction_is_dropped_and_not_moved(void **state)
{
    struct scene s;
    scene_init(&s, state);
    add_compacted(&s, 900, true);
    assert_int_equal(rig_run(&s.r, NEW), OX_OK);
    world_settle(&s.r.w);
    assert_false(ox_sim_store_has(store(&s, OLD), 900) || ox_sim_store_has(store(&s, NEW), 900));
    assert_true(ox_sim_store_has(store(&s, OLD), s.id) && ox_sim_store_has(store(&s, NEW), s.id));
    scene_fini(&s);
}

// Only its cursor references it, and its custom metadata names neither the log nor the instance.
static void test_a_compacted_ledger_that_pulsar_wrote_is_moved_and_retained(void **state)
{
    struct scene s;
    struct world *w = &s.r.w;
    struct ox_kv custom = {0}, properties = {0};
    struct ox_cursor_ack ack = {0};
    scene_init(&s, state);
    ox_kv_set(&custom, "application", "pulsar");
    ox_kv_set(&custom, "component", "compacted-ledger");
    ox_kv_set(&custom, "pulsar/compactedTopic", "persistent://public/default/orders");
    ox_sim_store_make(w->store, 900, &custom, ENTRIES);
    ox_kv_set(&properties, "CompactedTopicLedger", "900");
    struct ox_mledger *ml = world_open(w, LOG);
    struct ox_cursor *cursor = world_cursor(w, ml, "__compaction", OX_POS_EARLIEST);
    world_op(w, &ack.op);
    ox_cursor_mark_delete_with(cursor, &ack, ml->last, &properties);
    assert_int_equal(world_wait(w, &ack.op), OX_OK);
    assert_int_equal(world_close(w, ml), OX_OK);
    assert_int_equal(rig_run(&s.r, NEW), OX_OK);
    assert_string_equal(rig_where(&s.r, LOG, 900, NULL, NULL), "other");
    assert_true(ox_sim_store_has(w->store, 900) && verify_bad(&s, "default") == 0);
    cleanup(&s, (struct ox_cleanup_order){0});
    assert_true(!ox_sim_store_has(w->store, 900) && verify_bad(&s, "other") == 0);
    ox_kv_fini(&custom);
    ox_kv_fini(&properties);
    scene_fini(&s);
}

static void test_deleting_the_log_deletes_the_retained_copy(void **state)
{
    struct scene s;
    struct ox_op op;
    scene_init_moved(&s, state);
    struct ox_mledger *ml = world_open(&s.r.w, LOG);
    world_op(&s.r.w, &op);
    ox_mledger_delete(ml, &op);
    assert_int_equal(world_wait(&s.r.w, &op), OX_OK);
    world_settle(&s.r.w);
    assert_int_equal(rig_ledgers(&s.r, OLD) + rig_ledgers(&s.r, NEW), 0);
    scene_fini(&s);
}

static bool has_read(void *ctx)
{
    return ((struct scene *)ctx)->reads > 0;
}

static bool is_superseded(void *ctx, const struct ox_compacted *c)
{
    return c->id == ((struct scene *)ctx)->id;
}

// A compaction in the rollback window deletes the copy that is being read, and records the copy of its own ledger.
static void test_a_compaction_during_safe_to_release_does_not_hide_a_copy(void **state)
{
    struct scene s;
    struct world *w = &s.r.w;
    struct ox_op op;
    scene_init(&s, state);
    add_compacted(&s, 900, false);
    assert_int_equal(rig_run(&s.r, NEW), OX_OK);
    struct ox_mledger *ml = world_open(w, LOG);
    struct ox_compacted next;
    OX_CLEANUP(ox_copies_fini)
    struct ox_copies kept = {0};
    assert_int_equal(ox_ml_compacted_find(ml, 900, &next), OX_OK);
    s.id = 900;
    world_op(w, &op);
    ox_ml_compacted_drop(ml, &op, is_superseded, &s, &kept);
    assert_int_equal(world_wait(w, &op), OX_OK);
    s.id = 500;
    s.reads = 0;
    s.read_ns = OX_SEC;
    ox_storage_safe_to_release(&s.r.st, call(&s), "default");
    assert_true(ox_sim_run(w->sim, has_read, &s, OX_SEC));
    world_op(w, &op);
    ox_ml_compacted_put(ml, &op, &next);
    assert_int_equal(world_wait(w, &op), OX_OK);
    world_op(w, &op);
    ox_ml_compacted_drop(ml, &op, is_superseded, &s, NULL);
    assert_int_equal(world_wait(w, &op), OX_OK);
    assert_int_equal(rig_wait(&s.r, &s.call), OX_OK);
    assert_true(says(&s, "\"safe\":false") && says(&s, "1 copies are kept"));
    assert_int_equal(world_close(w, ml), OX_OK);
    ox_compacted_fini(&next);
    scene_fini(&s);
}

#define VARIANT(test, n) {#test " " #n, test, NULL, NULL, &n}
#define ALL(test) \
    VARIANT(test, data), VARIANT(test, compacted), VARIANT(test, shared_data), VARIANT(test, shared_compacted)

int main(void)
{
    struct variant data = {0}, compacted = {.compacted = true};
    struct variant shared_data = {.shared = true}, shared_compacted = {.compacted = true, .shared = true};
    const struct CMUnitTest tests[] = {
        ALL(test_a_move_retains_verifies_and_cleans_up),
        ALL(test_cleanup_keeps_the_copy_of_a_primary_that_is_not_intact),
        ALL(test_cleanup_reads_the_primary_again_after_a_wait),
        ALL(test_cleanup_lists_due_copies_that_it_cannot_delete),
        ALL(test_accept_loss_lists_what_it_gives_up),
        ALL(test_safe_to_release_reads_the_data_that_has_left),
        ALL(test_verify_reads_ledgers_that_were_never_moved),
        ALL(test_moving_back_copies_again_if_the_retained_copy_is_damaged),
        ALL(test_moving_back_needs_no_primary),
        ALL(test_two_damaged_locations_both_stay),
        ALL(test_a_third_cluster_is_filled_from_the_retained_copy),
        ALL(test_a_leftover_stays_until_its_primary_has_been_read),
        ALL(test_a_recorded_ledger_that_looks_unfinished_is_not_swept),
        ALL(test_an_unfinished_copy_stays_while_its_source_is_lost),
        ALL(test_copying_and_cleanup_follow_the_throttle),
        ALL(test_deleting_the_log_deletes_the_retained_copy),
        VARIANT(test_cached_entries_are_no_evidence, data),
        VARIANT(test_cached_entries_are_no_evidence, shared_data),
        VARIANT(test_a_silent_cluster_costs_few_timeouts_and_losses_are_limited, data),
        VARIANT(test_a_cluster_that_answers_with_damage_is_not_taken_as_silent, data),
        VARIANT(test_a_compacted_ledger_that_pulsar_wrote_is_moved_and_retained, shared_data),
        VARIANT(test_a_copy_of_a_ledger_beyond_the_record_stays, data),
        VARIANT(test_an_interrupted_compaction_is_dropped_and_not_moved, compacted),
        VARIANT(test_a_compaction_during_safe_to_release_does_not_hide_a_copy, compacted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
