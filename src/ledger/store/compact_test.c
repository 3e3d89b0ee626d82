// compact_test.c - compaction bounds disk use and writes, and its packs never replace anything but their originals.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "ledger/store/store_int.h"
#include "ledger/store/store_rig.h"

#define KEPT 1          // the ledger that is never deleted
#define KEPT_BYTES 8000 // of its entries: with its headers, one fills two blocks
#define SHORT_BYTES 20400

static void rig_start(struct store_rig *rig)
{
    store_rig_init(rig, 1);
    assert_int_equal(store_rig_open(rig), OX_OK);
}

// Appends entries from..to-1 to the kept ledger, each beside a larger one of a new ledger `other`.
static void rig_mix(struct store_rig *rig, struct ox_ledger *kept, int64_t from, int64_t to, int64_t other)
{
    struct ox_ledger *l;
    assert_int_equal(store_rig_create(rig, other, &l), OX_OK);
    for (int64_t e = from; e < to; e++) {
        assert_int_equal(store_rig_append(rig, kept, e, KEPT_BYTES), OX_OK);
        assert_int_equal(store_rig_append(rig, l, e - from, SHORT_BYTES), OX_OK);
    }
    ox_ledger_release(l);
}

// Leaves `count` entries of the kept ledger in sealed segments that are about to be compacted.
static void rig_make_sparse(struct store_rig *rig, int64_t count)
{
    struct ox_ledger *kept;
    assert_int_equal(store_rig_create(rig, KEPT, &kept), OX_OK);
    rig_mix(rig, kept, 0, count, 2);
    ox_ledger_release(kept);
    assert_int_equal(store_rig_close(rig), OX_OK);
    assert_int_equal(store_rig_open(rig), OX_OK);
    assert_int_equal(store_rig_delete(rig, 2), OX_OK);
}

static void expect_entries(struct store_rig *rig, int64_t id, int64_t count, size_t len)
{
    struct ox_ledger *l;
    assert_int_equal(store_rig_open_ledger(rig, id, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(l->info.last_entry, count - 1);
    for (int64_t e = 0; e < count; e++)
        assert_int_equal(store_rig_read(rig, l, e, len), OX_OK);
    ox_ledger_release(l);
}

static size_t rig_pack_files(struct store_rig *rig)
{
    struct ox_op op;
    struct ox_dirlist list;
    size_t count = 0;
    ox_op_init(&op, ox_sim_loop(rig->node), ox_sim_done, "list");
    ox_fs_list(ox_sim_fs(rig->node), &op, "store", &list);
    assert_int_equal(ox_sim_wait(rig->sim, &op), OX_OK);
    for (size_t i = 0; i < list.count; i++)
        count += strncmp(list.items[i].name, "pack-", 5) == 0;
    ox_dirlist_fini(&list);
    return count;
}

static bool pack_has_copies(void *ctx)
{
    const struct store *s = store_of(((struct store_rig *)ctx)->place);
    return s->pack && s->pack->index.items > 0;
}

static void test_mixed_retention_copies_each_kept_entry_once(void **state)
{
    (void)state;
    enum { ROUNDS = 10, ENTRIES = 200 };
    struct store_rig rig;
    struct ox_ledger *kept;
    rig_start(&rig);
    assert_int_equal(store_rig_create(&rig, KEPT, &kept), OX_OK);
    for (int64_t round = 0; round < ROUNDS; round++) {
        rig_mix(&rig, kept, round * ENTRIES, (round + 1) * ENTRIES, round + 2);
        assert_int_equal(store_rig_delete(&rig, round + 2), OX_OK);
    }
    ox_ledger_release(kept);
    ox_sim_run_for(rig.sim, 5 * OX_SEC);
    const uint64_t live = (uint64_t)ROUNDS * ENTRIES * KEPT_BYTES;
    assert_in_range(store_rig_metric(&rig, "oxbow_store_compaction_bytes_total"), live * 9 / 10, live * 11 / 10);
    assert_in_range(ox_sim_disk_used(rig.node), live, live * 12 / 10);
    store_rig_crash(&rig, OX_SIM_CRASH_MACHINE);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    expect_entries(&rig, KEPT, ROUNDS * ENTRIES, KEPT_BYTES);
    store_rig_fini(&rig);
}

static void test_little_waste_is_not_worth_a_copy(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *kept;
    rig_start(&rig);
    assert_int_equal(store_rig_create(&rig, KEPT, &kept), OX_OK);
    for (int64_t e = 0; e < 1000; e++)
        assert_int_equal(store_rig_append(&rig, kept, e, KEPT_BYTES), OX_OK);
    rig_mix(&rig, kept, 1000, 1025, 2);
    assert_int_equal(store_rig_delete(&rig, 2), OX_OK);
    ox_sim_run_for(rig.sim, 10 * OX_SEC);
    assert_int_equal(store_rig_metric(&rig, "oxbow_store_compaction_bytes_total"), 0);
    ox_ledger_release(kept);
    store_rig_fini(&rig);
}

// A move deletes an unfinished copy and creates it again under the same id.
static void test_pack_does_not_replace_entries_of_a_recreated_ledger(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    store_rig_init(&rig, 1);
    rig.config.segment_bytes = 1024 * 1024;
    rig.config.compaction_bytes_per_s = 64 * 1024;
    assert_int_equal(store_rig_open(&rig), OX_OK);
    rig_make_sparse(&rig, 100);
    ox_sim_run_for(rig.sim, OX_SEC);
    assert_true(pack_has_copies(&rig));
    assert_int_equal(store_rig_delete(&rig, KEPT), OX_OK);
    assert_int_equal(store_rig_create(&rig, KEPT, &l), OX_OK);
    for (int64_t e = 0; e < 60; e++)
        assert_int_equal(store_rig_append(&rig, l, e, SHORT_BYTES), OX_OK);
    ox_ledger_release(l);
    assert_true(pack_has_copies(&rig));
    ox_sim_run_for(rig.sim, 60 * OX_SEC);
    assert_null(store_of(rig.place)->pack);
    expect_entries(&rig, KEPT, 60, SHORT_BYTES);
    store_rig_fini(&rig);
}

static void test_pack_that_is_not_filled_gives_its_space_back(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *kept, *small;
    store_rig_init(&rig, 1);
    rig.config.segment_bytes = 4 * 1024 * 1024;
    rig.config.compaction_percent = 0;
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_create(&rig, KEPT, &kept), OX_OK);
    assert_int_equal(store_rig_create(&rig, 100, &small), OX_OK);
    for (int64_t round = 0; round < 10; round++) {
        assert_int_equal(store_rig_append(&rig, small, round, 5000), OX_OK);
        rig_mix(&rig, kept, round * 60, (round + 1) * 60, round + 2);
        assert_int_equal(store_rig_delete(&rig, round + 2), OX_OK);
    }
    ox_ledger_release(kept);
    ox_ledger_release(small);
    assert_int_equal(store_rig_close(&rig), OX_OK);
    rig.config.compaction_percent = 75;
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_true(ox_sim_run(rig.sim, pack_has_copies, &rig, 10 * OX_SEC));
    assert_int_equal(store_of(rig.place)->pack->seg->file_bytes, rig.config.segment_bytes);
    assert_int_equal(store_rig_delete(&rig, KEPT), OX_OK);
    ox_sim_run_for(rig.sim, 10 * OX_SEC);
    assert_true(ox_sim_disk_used(rig.node) < 3 * rig.config.segment_bytes + 1024 * 1024); // the journal and two spares
    expect_entries(&rig, 100, 10, 5000);
    store_rig_fini(&rig);
}

// A missing segment does not keep the store from opening, and an interrupted compaction must not change that.
static void test_unfinished_pack_is_no_sign_of_an_older_table(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_op op;
    rig_start(&rig);
    rig_make_sparse(&rig, 40);
    assert_true(ox_sim_run(rig.sim, pack_has_copies, &rig, 10 * OX_SEC));
    store_rig_crash(&rig, OX_SIM_CRASH_PROCESS);
    ox_op_init(&op, ox_sim_loop(rig.node), ox_sim_done, "unlink");
    ox_fs_unlink(ox_sim_fs(rig.node), &op, "store/seg-0000000000000002");
    assert_int_equal(ox_sim_wait(rig.sim, &op), OX_OK);
    rig.config.compaction_percent = 0;
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(rig_pack_files(&rig), 0);
    store_rig_fini(&rig);
}

// All of the journal that is newer than the table has been freed, so the table misses nothing.
static void test_pack_stays_if_it_is_newer_than_the_table(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_memory_table *backup = ox_memory_table_new();
    rig_start(&rig);
    assert_int_equal(store_rig_close(&rig), OX_OK);
    ox_memory_table_copy(backup, rig.table);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    rig_make_sparse(&rig, 40);
    ox_sim_run_for(rig.sim, 10 * OX_SEC);
    assert_int_equal(store_rig_close(&rig), OX_OK);
    size_t packs = rig_pack_files(&rig);
    assert_true(packs > 0);
    ox_memory_table_copy(rig.table, backup);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(rig_pack_files(&rig), packs);
    ox_memory_table_free(backup);
    store_rig_fini(&rig);
}

static void test_pack_stays_beside_an_older_table(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_memory_table *backup = ox_memory_table_new(), *newest = ox_memory_table_new();
    rig_start(&rig);
    rig_make_sparse(&rig, 40);
    ox_memory_table_copy(backup, rig.table);
    ox_sim_run_for(rig.sim, 10 * OX_SEC);
    assert_int_equal(store_rig_close(&rig), OX_OK);
    size_t packs = rig_pack_files(&rig);
    assert_true(packs > 0);
    ox_memory_table_copy(newest, rig.table);
    ox_memory_table_copy(rig.table, backup);
    assert_int_equal(store_rig_open(&rig), OX_E_CORRUPT);
    assert_int_equal(rig_pack_files(&rig), packs);
    ox_memory_table_copy(rig.table, newest);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    expect_entries(&rig, KEPT, 40, KEPT_BYTES);
    assert_int_equal(store_rig_close(&rig), OX_OK);
    ox_memory_table_copy(rig.table, backup);
    rig.config.accept_loss = true;
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(rig_pack_files(&rig), packs);
    ox_memory_table_free(backup);
    ox_memory_table_free(newest);
    store_rig_fini(&rig);
}

// An older table covers the number of a pack that was still being written, and names the segments that it replaced.
static void test_unknown_pack_stays_while_a_segment_is_missing(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_op op;
    rig_start(&rig);
    rig.config.compaction_percent = 0;
    assert_int_equal(store_rig_close(&rig), OX_OK);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    rig_make_sparse(&rig, 40);
    assert_int_equal(store_rig_close(&rig), OX_OK);
    ox_op_init(&op, ox_sim_loop(rig.node), ox_sim_done, "rename");
    ox_fs_rename(ox_sim_fs(rig.node), &op, "store/seg-0000000000000003", "store/pack-0000000000000003");
    assert_int_equal(ox_sim_wait(rig.sim, &op), OX_OK);
    rig.config.accept_loss = true;
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(rig_pack_files(&rig), 1);
    store_rig_fini(&rig);
}

static void test_damaged_segment_stays_and_the_others_are_compacted(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    rig_start(&rig);
    rig_make_sparse(&rig, 40);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf first = store_rig_bytes(KEPT, 0, KEPT_BYTES);
    assert_int_equal(ox_sim_disk_damage(rig.node, "store", first.data, first.len), 1);
    ox_sim_run_for(rig.sim, 10 * OX_SEC);
    assert_non_null(segment_find(store_of(rig.place), 1));
    assert_null(segment_find(store_of(rig.place), 2));
    assert_int_equal(store_rig_open_ledger(&rig, KEPT, OX_OPEN_RECOVER, &l), OX_OK);
    for (int64_t e = 0; e < 40; e++)
        assert_int_equal(store_rig_read(&rig, l, e, KEPT_BYTES), e == 0 ? OX_E_CORRUPT : OX_OK);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

static void test_small_packs_are_merged(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *kept, *l;
    store_rig_init(&rig, 1);
    rig.config.segment_bytes = 512 * 1024;
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_create(&rig, KEPT, &kept), OX_OK);
    for (int64_t round = 0; round < 50; round++) {
        assert_int_equal(store_rig_append(&rig, kept, round, 100), OX_OK);
        assert_int_equal(store_rig_create(&rig, round + 2, &l), OX_OK);
        for (int64_t e = 0; e < 26; e++)
            assert_int_equal(store_rig_append(&rig, l, e, SHORT_BYTES), OX_OK);
        ox_ledger_release(l);
        assert_int_equal(store_rig_delete(&rig, round + 2), OX_OK);
        ox_sim_run_for(rig.sim, OX_SEC);
    }
    ox_ledger_release(kept);
    assert_in_range(rig_pack_files(&rig), 1, 16);
    expect_entries(&rig, KEPT, 50, 100);
    store_rig_fini(&rig);
}

static void test_compaction_on_a_full_disk_gives_the_reserve_back(void **state)
{
    (void)state;
    const uint64_t capacity = UINT64_C(8) << 20;
    struct store_rig rig;
    struct ox_ledger *kept, *l;
    store_rig_init(&rig, 1);
    ox_sim_disk_set_capacity(rig.node, capacity);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    int64_t id = 0;
    for (int round = 0; round < 6; round++, id += 2) {
        assert_int_equal(store_rig_create(&rig, id + 1, &kept), OX_OK);
        assert_int_equal(store_rig_create(&rig, id + 2, &l), OX_OK);
        int64_t e = 0;
        while (store_rig_append(&rig, kept, e, KEPT_BYTES) == OX_OK && store_rig_append(&rig, l, e, SHORT_BYTES) == OX_OK)
            e++;
        assert_true(e > 10);
        ox_ledger_release(kept);
        ox_ledger_release(l);
        assert_int_equal(store_rig_delete(&rig, id + 2), OX_OK);
        ox_sim_run_for(rig.sim, 20 * OX_SEC);
        assert_true(ox_sim_disk_used(rig.node) <= capacity - rig.config.reserve_bytes + rig.config.segment_bytes);
    }
    store_rig_fini(&rig);
}

static void moved_done(struct jrecord *r, enum ox_err err)
{
    ox_op_finish(r->owner, err);
}

// Stored by earlier releases: copies in the journal, which a crash may have left unsealed.
static void test_copy_in_the_journal_is_replayed(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_op op;
    store_rig_init(&rig, 1);
    rig.config.compaction_percent = 0;
    assert_int_equal(store_rig_open(&rig), OX_OK);
    rig_make_sparse(&rig, 1);
    struct jrecord copy = {
        .type = OX_REC_MOVED, .ledger = KEPT, .payload = store_rig_bytes(KEPT, 0, KEPT_BYTES), .owner = &op, .done = moved_done};
    ox_op_init(&op, rig.loop, ox_sim_done, "copy");
    ox_op_begin(&op);
    journal_record(store_of(rig.place), &copy);
    assert_int_equal(ox_sim_wait(rig.sim, &op), OX_OK);
    ox_buf_unref(&copy.payload);
    for (int restart = 0; restart < 2; restart++) {
        store_rig_crash(&rig, OX_SIM_CRASH_MACHINE);
        assert_int_equal(store_rig_open(&rig), OX_OK);
        ox_sim_run_for(rig.sim, 5 * OX_SEC);
    }
    assert_null(segment_find(store_of(rig.place), 1));
    expect_entries(&rig, KEPT, 1, KEPT_BYTES);
    store_rig_fini(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_mixed_retention_copies_each_kept_entry_once),
        cmocka_unit_test(test_little_waste_is_not_worth_a_copy),
        cmocka_unit_test(test_pack_does_not_replace_entries_of_a_recreated_ledger),
        cmocka_unit_test(test_pack_that_is_not_filled_gives_its_space_back),
        cmocka_unit_test(test_unfinished_pack_is_no_sign_of_an_older_table),
        cmocka_unit_test(test_pack_stays_if_it_is_newer_than_the_table),
        cmocka_unit_test(test_pack_stays_beside_an_older_table),
        cmocka_unit_test(test_unknown_pack_stays_while_a_segment_is_missing),
        cmocka_unit_test(test_damaged_segment_stays_and_the_others_are_compacted),
        cmocka_unit_test(test_small_packs_are_merged),
        cmocka_unit_test(test_compaction_on_a_full_disk_gives_the_reserve_back),
        cmocka_unit_test(test_copy_in_the_journal_is_replayed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
