// scan_test.c - each rule of a scan, on three ledgers with the entries 0 to 8.
#include "mledger/scan.h"

#include "mledger/fixture.h"

#define NAME "public/default/persistent/x"

struct rig {
    struct world w;
    struct ox_mledger *ml;
    struct ox_ml_scan rules, scan; // each scan begins as a copy of the rules
    struct ox_str seen;
    enum ox_err (*at_entry_4)(struct ox_ml_scan *scan); // runs once
    enum ox_err storage_err;
};

static struct ox_pos rig_pos(const struct rig *r, int number)
{
    return (struct ox_pos){r->ml->ledgers[number / 3]->where.id, number % 3};
}

static enum ox_err rig_apply(struct ox_ml_scan *scan, const struct ox_entry *entry)
{
    struct rig *r = CONTAINER_OF(scan, struct rig, scan);
    ox_str_addf(&r->seen, "%c ", entry->data.data[entry->data.len - 1]);
    if (!r->at_entry_4 || !ox_pos_equal(entry->pos, rig_pos(r, 4)))
        return OX_OK;
    enum ox_err err = r->at_entry_4(scan);
    r->at_entry_4 = NULL;
    return err;
}

static enum ox_err rig_note_gap(struct ox_ml_scan *scan)
{
    ox_str_adds(&CONTAINER_OF(scan, struct rig, scan)->seen, scan->passed_gap ? "gap " : "");
    return OX_OK;
}

// The log is opened again, so that it has no handle on these ledgers.
static int rig_setup(void **state)
{
    struct rig *r = *state = ox_malloc(sizeof *r);
    world_init(&r->w, 1);
    r->ml = world_open(&r->w, NAME);
    world_cursor(&r->w, r->ml, "keep", OX_POS_EARLIEST);
    for (int i = 0; i < 3; i++) {
        world_fill(&r->w, r->ml, 3 * i, 3);
        assert_int_equal(world_roll(&r->w, r->ml), OX_OK);
    }
    assert_int_equal(world_close(&r->w, r->ml), OX_OK);
    r->ml = world_open(&r->w, NAME);
    world_settle(&r->w);
    r->rules = (struct ox_ml_scan){
        .ml = r->ml, .next = OX_POS_EARLIEST, .upto = OX_POS_LATEST, .apply = rig_apply, .prepare = rig_note_gap};
    return 0;
}

static int rig_teardown(void **state)
{
    struct rig *r = *state;
    world_close(&r->w, r->ml);
    world_fini(&r->w);
    ox_free(r);
    return 0;
}

static void rig_expect(struct rig *r, enum ox_err err, const char *seen)
{
    r->scan = r->rules;
    world_op(&r->w, &r->scan.read.op);
    for (int steps = 0; ox_ml_scan_advance(&r->scan); steps++) {
        assert_true(steps < 100);
        if (r->scan.is_paused)
            world_fill(&r->w, r->ml, 9, 1);
        else
            world_wait(&r->w, &r->scan.read.op);
    }
    assert_string_equal(ox_str_get(&r->seen), seen);
    assert_string_equal(ox_err_name(r->scan.err), ox_err_name(err));
    ox_str_fini(&r->seen);
}

static enum ox_err refuse(struct ox_ml_scan *scan)
{
    (void)scan;
    return OX_E_UNSUPPORTED;
}

static enum ox_err pause_for_append(struct ox_ml_scan *scan)
{
    scan->is_paused = true;
    return OX_OK;
}

static enum ox_err begin_stop(struct ox_ml_scan *scan)
{
    scan->ml->factory->sweep_stop = true;
    return OX_OK;
}

static void fail_storage(struct world *w, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                         struct ox_sim_place_fault *fault)
{
    (void)call, (void)ledger, (void)entry;
    fault->err = CONTAINER_OF(w, struct rig, w)->storage_err;
}

static void test_scan_applies_exactly_its_range(void **state)
{
    struct rig *r = *state;
    rig_expect(r, OX_OK, "0 1 2 3 4 5 6 7 8 ");
    r->rules.next = rig_pos(r, 2);
    r->rules.upto = rig_pos(r, 4);
    rig_expect(r, OX_OK, "2 3 4 ");
    r->rules.next = rig_pos(r, 5);
    rig_expect(r, OX_OK, "");
}

static void test_scan_ends_with_the_error_of_a_callback(void **state)
{
    struct rig *r = *state;
    r->at_entry_4 = refuse;
    rig_expect(r, OX_E_UNSUPPORTED, "0 1 2 3 4 ");
    assert_true(ox_pos_equal(r->scan.next, rig_pos(r, 4)));
    r->rules.prepare = refuse;
    rig_expect(r, OX_E_UNSUPPORTED, "");
}

static void test_scan_offers_the_entry_again_after_a_pause(void **state)
{
    struct rig *r = *state;
    r->at_entry_4 = pause_for_append;
    rig_expect(r, OX_OK, "0 1 2 3 4 4 5 6 7 8 9 ");
}

static void test_scan_fails_at_damage_or_skips_only_that(void **state)
{
    struct rig *r = *state;
    ox_sim_store_damage(r->w.store, rig_pos(r, 3).ledger, 0); // the read begins in the ledger before it
    ox_sim_store_damage(r->w.store, rig_pos(r, 8).ledger, 2);
    rig_expect(r, OX_E_CORRUPT, "0 1 2 ");
    assert_true(ox_pos_equal(r->scan.next, rig_pos(r, 3)));
    r->rules.damage = OX_DAMAGE_IS_SKIPPED;
    rig_expect(r, OX_OK, "0 1 2 4 5 6 7 ");
    assert_true(r->scan.skipped == 2 && r->ml->lost.count == 0);
}

static void test_scan_fails_at_a_lost_ledger_or_skips_it(void **state)
{
    struct rig *r = *state;
    assert_true(ox_sim_store_lose(r->w.store, rig_pos(r, 3).ledger));
    rig_expect(r, OX_E_NO_LEDGER, "0 1 2 ");
    r->rules.damage = OX_DAMAGE_IS_SKIPPED;
    rig_expect(r, OX_OK, "0 1 2 6 7 8 ");
    assert_int_equal(r->scan.skipped, 3);
}

static void test_scan_takes_no_failure_of_the_storage_for_the_end(void **state)
{
    struct rig *r = *state;
    r->w.on_place = fail_storage;
    r->storage_err = OX_E_NO_ENTRY;
    rig_expect(r, OX_E_NO_ENTRY, "");
    r->storage_err = OX_E_BUCKET_UNAVAILABLE;
    r->rules.damage = OX_DAMAGE_IS_SKIPPED;
    rig_expect(r, OX_E_BUCKET_UNAVAILABLE, "");
    r->w.on_place = NULL;
}

static void test_scan_is_outdated_only_by_a_new_gap(void **state)
{
    struct rig *r = *state;
    r->w.factory.settings.skip_unrecoverable = true;
    ox_sim_store_damage(r->w.store, rig_pos(r, 1).ledger, 1);
    rig_expect(r, OX_OK, "0 gap 2 3 4 5 6 7 8 ");
    assert_false(r->scan.is_outdated);
    r->rules.gap = OX_NEW_GAP_OUTDATES;
    ox_sim_store_damage(r->w.store, rig_pos(r, 8).ledger, 2);
    for (int pass = 0; pass < 2; pass++) {
        rig_expect(r, OX_OK, "0 gap 2 3 4 5 6 7 gap ");
        assert_int_equal(r->scan.is_outdated, pass == 0);
    }
}

static void test_scan_follows_its_rule_for_a_stop(void **state)
{
    struct rig *r = *state;
    r->rules.stop = OX_STOP_ABORTS;
    r->at_entry_4 = begin_stop;
    rig_expect(r, OX_E_SHUTDOWN, "0 1 2 3 4 5 ");
    r->rules.stop = OX_STOP_WAITS;
    rig_expect(r, OX_OK, "0 1 2 3 4 5 6 7 8 ");
}

#define RIG_TEST(name) cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_scan_applies_exactly_its_range),
        RIG_TEST(test_scan_ends_with_the_error_of_a_callback),
        RIG_TEST(test_scan_offers_the_entry_again_after_a_pause),
        RIG_TEST(test_scan_fails_at_damage_or_skips_only_that),
        RIG_TEST(test_scan_fails_at_a_lost_ledger_or_skips_it),
        RIG_TEST(test_scan_takes_no_failure_of_the_storage_for_the_end),
        RIG_TEST(test_scan_is_outdated_only_by_a_new_gap),
        RIG_TEST(test_scan_follows_its_rule_for_a_stop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
