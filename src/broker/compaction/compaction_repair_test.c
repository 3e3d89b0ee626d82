// compaction_repair_test.c - the compacted ledger survives damage to the cursor ledger of __compaction.
#include "broker/compaction/rig_test.h"

#include "mledger/loss.h"
#include "wire/mldata.h"

#define NODE "/managed-ledgers/public/default/persistent/t/__compaction"
#define ALL "k1=a k2=a k3=a k4=a k5=a "

enum damage { DAMAGE_LAST_ENTRY, DAMAGE_ALL_ENTRIES, DAMAGE_LEDGER_LOST, DAMAGES };

static struct ox_buf node_read(struct world *w)
{
    struct ox_meta_get get = {0};
    rig_op(&w->r, &get.op);
    ox_meta_get(w->r.meta, &get, NODE);
    assert_int_equal(rig_wait(&w->r, &get.op), OX_OK);
    return get.value;
}

// Stored by earlier releases: no properties in the node, and a position from before the cursor ledger was started.
static void node_make_old(struct world *w, struct ox_pos position)
{
    struct ox_arena arena;
    Mldata__ManagedCursorInfo *node = NULL;
    enum ox_record_form form;
    struct ox_meta_put put = {0};
    struct ox_buf value = node_read(w);
    ox_arena_init(&arena, 1 << 20);
    assert_int_equal(ox_cursor_decode(&arena, value, &node, &form), OX_OK);
    node->n_properties = 0;
    node->mark_delete_ledger_id = position.ledger;
    node->mark_delete_entry_id = position.entry;
    struct ox_buf old = ox_cursor_encode(node, form);
    rig_op(&w->r, &put.op);
    ox_meta_put(w->r.meta, &put, NODE, old, OX_META_ANY, 0);
    assert_int_equal(rig_wait(&w->r, &put.op), OX_OK);
    ox_free(put.path);
    ox_buf_unref(&old);
    ox_buf_unref(&value);
    ox_arena_fini(&arena);
}

static void cursor_damage(struct world *w, enum damage damage)
{
    int64_t ledger = ox_cursor_find(w->t->ml, "__compaction")->cursor_ledger;
    int64_t last = ox_sim_store_find(w->r.store, ledger)->last_entry;
    if (damage == DAMAGE_LEDGER_LOST)
        assert_true(ox_sim_store_lose(w->r.store, ledger));
    else
        for (int64_t entry = damage == DAMAGE_LAST_ENTRY ? last : 0; entry <= last; entry++)
            ox_sim_store_damage(w->r.store, ledger, entry);
}

// Compacts five keys in one or two runs and trims the originals. Returns the position before the first entry.
static struct ox_pos five_keys(struct world *w, bool twice)
{
    put(w, "k1=a");
    struct ox_pos start = {w->t->ml->last.ledger, -1};
    put(w, "k2=a");
    if (twice)
        assert_int_equal(compact(w), OX_OK);
    put(w, "k3=a");
    put(w, "k4=a");
    put(w, "k5=a");
    assert_int_equal(compact(w), OX_OK);
    roll(w);
    ox_sim_run_for(w->r.sim, 300 * OX_SEC);
    assert_int_equal(w->t->ml->total_entries, 0);
    return start;
}

static void survives(enum damage damage, bool twice, bool old)
{
    struct world w;
    world_init(&w);
    struct ox_pos start = five_keys(&w, twice);
    struct ox_pos horizon = info(&w).horizon;
    if (old)
        node_make_old(&w, start);
    cursor_damage(&w, damage);
    world_crash(&w);
    assert_reads(&w, ALL);
    assert_true(ox_pos_equal(info(&w).horizon, horizon));
    world_crash(&w);
    put(&w, "k6=a");
    assert_int_equal(compact(&w), OX_OK);
    assert_reads(&w, ALL "k6=a ");
    assert_int_equal(ledgers_of(&w, "compacted-ledger"), 1);
    world_fini(&w);
}

static void test_all_keys_survive_a_damaged_cursor_ledger(void **state)
{
    (void)state;
    for (enum damage damage = 0; damage < DAMAGES; damage++) {
        survives(damage, false, false);
        survives(damage, true, false);
    }
}

static void test_all_keys_survive_with_the_node_of_an_older_broker(void **state)
{
    (void)state;
    for (enum damage damage = 0; damage < DAMAGES; damage++) {
        survives(damage, false, true);
        survives(damage, true, true);
    }
}

static void fail_open(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                      struct ox_sim_place_fault *fault)
{
    (void)entry;
    if (call == OX_SIM_CALL_OPEN && ledger == *(int64_t *)r->ctx)
        fault->err = OX_E_BOOKIES_UNAVAILABLE;
}

static void test_a_ledger_that_cannot_be_checked_is_kept(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    node_make_old(&w, five_keys(&w, true));
    cursor_damage(&w, DAMAGE_ALL_ENTRIES);
    int64_t ledger = info(&w).ledger;
    w.r.ctx = &ledger;
    w.r.on_place = fail_open;
    ox_topic_put(w.t);
    rig_crash(&w.r);
    assert_int_equal(rig_topic_err(&w.r, "t", false), OX_E_BOOKIES_UNAVAILABLE);
    w.r.on_place = NULL;
    rig_restart(&w.r);
    w.t = rig_topic(&w.r, "t");
    assert_reads(&w, ALL);
    world_fini(&w);
}

static void test_an_unfinished_ledger_is_not_adopted(void **state)
{
    (void)state;
    struct world w;
    struct ox_op op;
    world_init(&w);
    struct ox_pos start = five_keys(&w, false);
    put(&w, "k6=a");
    node_make_old(&w, start);
    cursor_damage(&w, DAMAGE_ALL_ENTRIES);
    ox_sim_arm(w.r.node, "compaction.after_note", 1, OX_SIM_CRASH_PROCESS);
    rig_op(&w.r, &op);
    assert_int_equal(ox_compaction_start(w.t, &op), OX_OK);
    (void)rig_wait(&w.r, &op);
    world_crash(&w);
    assert_reads(&w, ALL "k6=a ");
    assert_int_equal(ledgers_of(&w, "compacted-ledger"), 1);
    world_fini(&w);
}

static void test_the_former_ledger_serves_when_its_successor_is_given_up(void **state)
{
    (void)state;
    struct world w;
    struct ox_op op;
    struct ox_copies listed = {0};
    world_init(&w);
    five_keys(&w, false);
    put(&w, "k6=a");
    ox_sim_arm(w.r.node, "compaction.after_switch", 1, OX_SIM_CRASH_PROCESS);
    rig_op(&w.r, &op);
    assert_int_equal(ox_compaction_start(w.t, &op), OX_OK);
    (void)rig_wait(&w.r, &op);
    assert_int_equal(ox_ml_compacted_locations(w.t->ml, &listed), OX_OK);
    assert_int_equal(listed.count, 2);
    int64_t ledger = listed.items[1].physical;
    ox_copies_fini(&listed);
    ox_topic_put(w.t);
    rig_crash(&w.r);
    assert_true(ox_sim_store_lose(w.r.store, ledger));

    struct ox_ml_loss loss = {.kind = OX_ML_KIND_COMPACTED, .where = {0, ledger, ledger}};
    struct ox_ml_give_up request = {.log = "public/default/persistent/t", .losses = &loss, .count = 1};
    rig_op(&w.r, &request.op);
    ox_ml_give_up(&w.r.factory, &request);
    assert_int_equal(rig_wait(&w.r, &request.op), OX_OK);
    assert_int_equal(loss.outcome, OX_OK);
    w.t = rig_topic(&w.r, "t");
    rig_settle(&w.r);
    assert_reads(&w, ALL "k6=a ");
    assert_int_equal(compact(&w), OX_OK);
    assert_reads(&w, ALL "k6=a ");
    world_fini(&w);
}

// Of several lost ledgers in a row, the record lists only the newest.
static void test_a_horizon_may_lie_in_any_of_several_lost_ledgers(void **state)
{
    (void)state;
    struct world w;
    struct ox_ml_property property;
    struct ox_cursor_ack ack = {0};
    char gap[64];
    world_init(&w);
    five_keys(&w, false);
    put(&w, "k6=a");
    struct ox_pos horizon = {w.t->ml->last.ledger + 100, 1};
    snprintf(gap, sizeof gap, "%lld:0:2", (long long)horizon.ledger + 1);
    rig_op(&w.r, &property.op);
    ox_mledger_set_property(w.t->ml, &property, OX_PROPERTY_LOST, gap);
    assert_int_equal(rig_wait(&w.r, &property.op), OX_OK);
    world_crash(&w);
    struct ox_cursor *cursor = ox_cursor_find(w.t->ml, "__compaction");
    rig_op(&w.r, &ack.op);
    ox_cursor_mark_delete(cursor, &ack, horizon);
    assert_int_equal(rig_wait(&w.r, &ack.op), OX_OK);
    assert_true(ox_pos_equal(cursor->mark_delete, horizon));
    world_fini(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_all_keys_survive_a_damaged_cursor_ledger),
        cmocka_unit_test(test_all_keys_survive_with_the_node_of_an_older_broker),
        cmocka_unit_test(test_a_ledger_that_cannot_be_checked_is_kept),
        cmocka_unit_test(test_an_unfinished_ledger_is_not_adopted),
        cmocka_unit_test(test_the_former_ledger_serves_when_its_successor_is_given_up),
        cmocka_unit_test(test_a_horizon_may_lie_in_any_of_several_lost_ledgers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
