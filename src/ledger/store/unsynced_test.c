// unsynced_test.c - the sync policy "none": full segments are synced beside the appends, and a power cut leaves a prefix.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "ledger/store/store_int.h"
#include "ledger/store/store_rig.h"

#define BYTES 30000 // of an entry: eight fill a segment

static struct ox_ledger *rig_start(struct store_rig *rig, uint64_t seed)
{
    struct ox_ledger *l;
    store_rig_init(rig, seed);
    rig->config.sync = OX_STORE_SYNC_NONE;
    assert_int_equal(store_rig_open(rig), OX_OK);
    assert_int_equal(store_rig_create(rig, 1, &l), OX_OK);
    return l;
}

static bool has_unsynced_full_segment(struct store_rig *rig)
{
    struct store *s = store_of(rig->place);
    return s->tails.count > 1 && CONTAINER_OF(ox_list_first(&s->tails), struct tail, link)->unsynced;
}

// Returns the number of entries that the restarted store has. It checks each of them.
static int64_t restart(struct store_rig *rig, enum ox_sim_crash how)
{
    struct ox_ledger *l;
    store_rig_crash(rig, how);
    assert_int_equal(store_rig_open(rig), OX_OK);
    enum ox_err err = store_rig_open_ledger(rig, 1, OX_OPEN_RECOVER, &l);
    if (err == OX_E_NO_LEDGER)
        return 0;
    assert_int_equal(err, OX_OK);
    int64_t count = l->info.last_entry + 1;
    for (int64_t e = 0; e < count; e++)
        assert_int_equal(store_rig_read(rig, l, e, BYTES), OX_OK);
    ox_ledger_release(l);
    return count;
}

static void test_appends_overtake_the_sync_and_a_power_cut_keeps_what_was_sealed(void **state)
{
    (void)state;
    int overtaken = 0;
    for (uint64_t seed = 1; seed <= 100; seed++) {
        struct store_rig rig;
        struct ox_ledger *l = rig_start(&rig, seed);
        ox_sim_faults(rig.sim)->slow_disk = 100000;
        for (int64_t e = 0; e < 60 && !(e > (int64_t)seed % 40 && has_unsynced_full_segment(&rig)); e++)
            assert_int_equal(store_rig_append(&rig, l, e, BYTES), OX_OK);
        overtaken += has_unsynced_full_segment(&rig);
        int64_t sealed = store_rig_metric(&rig, "oxbow_store_segments_sealed_total");
        ox_ledger_release(l);
        assert_true(restart(&rig, OX_SIM_CRASH_MACHINE) >= sealed * 7);
        store_rig_fini(&rig);
    }
    assert_true(overtaken > 50);
}

static bool has_failed(void *ctx)
{
    return store_of(((struct store_rig *)ctx)->place)->failed;
}

static bool has_next_segment(void *ctx)
{
    const struct store *s = store_of(((struct store_rig *)ctx)->place);
    return s->next && !prepare_active(s);
}

static void test_a_failed_sync_of_a_full_segment_is_not_retried(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l = rig_start(&rig, 1);
    int64_t e = 0;
    while (e < 2)
        assert_int_equal(store_rig_append(&rig, l, e++, BYTES), OX_OK);
    assert_true(ox_sim_run(rig.sim, has_next_segment, &rig, OX_SEC));
    ox_sim_disk_fail(rig.node, OX_SIM_DISK_SYNC, 1);
    while (store_of(rig.place)->next)
        (void)!store_rig_append(&rig, l, e++, 100);
    assert_true(ox_sim_run(rig.sim, has_failed, &rig, 5 * OX_SEC));
    assert_int_equal(store_rig_metric(&rig, "oxbow_store_segments_sealed_total"), 0);
    ox_ledger_release(l);
    store_rig_crash(&rig, OX_SIM_CRASH_MACHINE);
    store_rig_fini(&rig);
}

static void test_what_a_restart_finds_after_a_failed_sync_survives_a_power_cut(void **state)
{
    (void)state;
    int too_much_to_copy = 0;
    for (uint32_t seed = 1; seed <= 100; seed++) {
        struct store_rig rig;
        struct ox_ledger *l = rig_start(&rig, seed);
        ox_sim_disk_fail(rig.node, OX_SIM_DISK_SYNC, 1 + seed % 10);
        for (int64_t e = 0; e < 40 && store_rig_append(&rig, l, e, BYTES) == OX_OK;)
            e++;
        ox_sim_disk_fail(rig.node, OX_SIM_DISK_SYNC, 0);
        bool failed = has_failed(&rig);
        ox_ledger_release(l);
        int64_t found = restart(&rig, OX_SIM_CRASH_PROCESS);
        too_much_to_copy += failed && found > 8;
        assert_int_equal(restart(&rig, OX_SIM_CRASH_MACHINE), found);
        store_rig_fini(&rig);
    }
    assert_true(too_much_to_copy > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_appends_overtake_the_sync_and_a_power_cut_keeps_what_was_sealed),
        cmocka_unit_test(test_a_failed_sync_of_a_full_segment_is_not_retried),
        cmocka_unit_test(test_what_a_restart_finds_after_a_failed_sync_survives_a_power_cut),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
