// store_test.c - the engine's answers to damage, failed syncs, full disks, deletes and sparse segments.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "ledger/store/store_int.h"
#include "ledger/store/store_rig.h"

static void rig_start(struct store_rig *rig)
{
    store_rig_init(rig, 1);
    assert_int_equal(store_rig_open(rig), OX_OK);
}

// Appends entries from..to-1 of `len` bytes.
static void rig_fill(struct store_rig *rig, struct ox_ledger *l, int64_t from, int64_t to, size_t len)
{
    for (int64_t e = from; e < to; e++)
        assert_int_equal(store_rig_append(rig, l, e, len), OX_OK);
}

static size_t rig_segments(struct store_rig *rig)
{
    return store_of(rig->place)->seg_count;
}

static void rig_flip(struct store_rig *rig, uint64_t segment, uint64_t offset)
{
    char path[64];
    snprintf(path, sizeof path, "store/seg-%016llx", (unsigned long long)segment);
    assert_true(ox_sim_disk_flip(rig->node, path, offset, 1));
}

static void test_memory_per_segment_and_ledger_is_bounded(void **state)
{
    (void)state;
    assert_true(sizeof(struct segment) <= 128);
    assert_true(sizeof(struct sledger) + sizeof(struct handle) <= 1024);
}

static void test_damaged_entry_answers_corrupt_and_the_rest_is_served(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    rig_start(&rig);
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    rig_fill(&rig, l, 0, 10, 100);
    uint32_t more, at = ox_index_find(&tail_current(store_of(rig.place))->index, 1, 3, &more)->offset;
    uint64_t segment = tail_current(store_of(rig.place))->seg->number;
    ox_ledger_release(l);
    store_rig_crash(&rig, OX_SIM_CRASH_MACHINE);
    rig_flip(&rig, segment, at + OX_RECORD_HEADER_BYTES + 50);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_metric(&rig, "oxbow_store_corrupt_entries_total"), 1);
    assert_int_equal(store_rig_open_ledger(&rig, 1, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(l->info.last_entry, 9);
    for (int64_t e = 0; e < 10; e++)
        assert_int_equal(store_rig_read(&rig, l, e, 100), e == 3 ? OX_E_CORRUPT : OX_OK);
    struct ox_read r = {.first = 0, .last = 9, .bytes_max = 10000};
    ox_op_init(&r.op, rig.loop, ox_sim_done, "read");
    ox_ledger_read(l, &r);
    assert_int_equal(ox_sim_wait(rig.sim, &r.op), OX_OK); // what stands before the damage
    assert_int_equal(r.count, 3);
    ox_read_fini(&r);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

static void rig_amend(struct store_rig *rig, struct ox_ledger *l, const char *value)
{
    struct ox_op op;
    struct ox_kv pairs = {0};
    ox_kv_set(&pairs, "note", value);
    ox_op_init(&op, rig->loop, ox_sim_done, "amend");
    ox_ledger_amend(l, &op, &pairs);
    ox_kv_fini(&pairs);
    assert_int_equal(ox_sim_wait(rig->sim, &op), OX_OK);
}

// The amendments are all that their segment knows of the ledger. The last one is beyond the durable mark, below it, or
// below it and damaged.
static void test_amendment_survives_a_crash_and_keeps_the_ledgers_end(void **state)
{
    (void)state;
    enum { BEYOND_MARK, BELOW_MARK, DAMAGED };
    for (int last = BEYOND_MARK; last <= DAMAGED; last++) {
        struct store_rig rig;
        struct ox_ledger *l, *other;
        rig_start(&rig);
        assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
        assert_int_equal(store_rig_create(&rig, 2, &other), OX_OK);
        rig_fill(&rig, l, 0, 10, 100);
        rig_fill(&rig, other, 0, 3, 60000);
        rig_fill(&rig, other, 3, 20, 100);
        ox_sim_run_for(rig.sim, OX_SEC);
        struct tail *t = tail_current(store_of(rig.place));
        assert_null(ox_map_find_u64(&t->rows, 1));
        rig_amend(&rig, l, "first");
        uint64_t segment = t->seg->number, at = t->planned + OX_BATCH_HEADER_BYTES + OX_RECORD_HEADER_BYTES;
        rig_amend(&rig, l, "second");
        ox_ledger_release(l);
        ox_ledger_release(other);
        if (last != BEYOND_MARK)
            ox_sim_run_for(rig.sim, OX_SEC);
        store_rig_crash(&rig, OX_SIM_CRASH_MACHINE);
        if (last == DAMAGED)
            rig_flip(&rig, segment, at);
        for (int start = 0; start < 2; start++) { // from the journal, then from the table
            assert_int_equal(store_rig_open(&rig), OX_OK);
            assert_int_equal(store_rig_open_ledger(&rig, 1, OX_OPEN_READ_ONLY, &l), OX_OK);
            assert_int_equal(l->info.custom.count, 2);
            assert_string_equal(ox_kv_find(&l->info.custom, "note"), last == DAMAGED ? "first" : "second");
            assert_int_equal(l->info.last_entry, 9);
            assert_int_equal(l->info.length, 1000);
            assert_int_equal(store_rig_read(&rig, l, 9, 100), OX_OK);
            ox_ledger_release(l);
            assert_int_equal(store_rig_close(&rig), OX_OK);
        }
        store_rig_fini(&rig);
    }
}

static void test_bit_rot_in_a_batch_header_cuts_nothing(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    rig_start(&rig);
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    rig_fill(&rig, l, 0, 10, 100);
    uint64_t segment = tail_current(store_of(rig.place))->seg->number;
    ox_ledger_release(l);
    store_rig_crash(&rig, OX_SIM_CRASH_MACHINE);
    rig_flip(&rig, segment, 4 * OX_SEG_BLOCK + 10);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_open_ledger(&rig, 1, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(l->info.last_entry, 9);
    for (int64_t e = 0; e < 10; e++)
        assert_int_equal(store_rig_read(&rig, l, e, 100), OX_OK);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

static void test_damaged_index_block_is_scanned_around(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    rig_start(&rig);
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    rig_fill(&rig, l, 0, 20, 100);
    struct segment *seg = tail_current(store_of(rig.place))->seg;
    uint64_t number = seg->number, used = tail_current(store_of(rig.place))->planned;
    ox_ledger_release(l);
    assert_int_equal(store_rig_close(&rig), OX_OK);
    rig_flip(&rig, number, used + OX_SEG_BLOCK + 20);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_open_ledger(&rig, 1, OX_OPEN_RECOVER, &l), OX_OK);
    for (int64_t e = 0; e < 20; e++)
        assert_int_equal(store_rig_read(&rig, l, e, 100), OX_OK);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

static void test_failed_sync_stops_appends_and_reads_go_on(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l, *other;
    struct ox_capacity capacity;
    rig_start(&rig);
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    assert_int_equal(store_rig_create(&rig, 2, &other), OX_OK);
    rig_fill(&rig, l, 0, 5, 100);
    ox_sim_disk_fail(rig.node, OX_SIM_DISK_SYNC, 1);
    assert_int_equal(store_rig_append(&rig, l, 5, 100), OX_E_PLACE_FAILED);
    assert_int_equal(store_rig_append(&rig, other, 0, 100), OX_E_PLACE_FAILED);
    assert_int_equal(store_rig_metric(&rig, "oxbow_store_failed"), 1);
    ox_place_capacity(rig.place, &capacity);
    assert_false(capacity.writable);
    for (int64_t e = 0; e < 5; e++)
        assert_int_equal(store_rig_read(&rig, l, e, 100), OX_OK);
    assert_int_equal(store_rig_read(&rig, l, 5, 100), OX_E_NO_ENTRY);
    ox_ledger_release(l);
    ox_ledger_release(other);
    assert_int_equal(store_rig_close(&rig), OX_OK);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_open_ledger(&rig, 1, OX_OPEN_RECOVER, &l), OX_OK);
    assert_true(l->info.last_entry >= 4);
    for (int64_t e = 0; e <= l->info.last_entry; e++)
        assert_int_equal(store_rig_read(&rig, l, e, 100), OX_OK);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

static void test_full_disk_refuses_appends_and_recovers_by_deletes(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    struct ox_capacity capacity;
    store_rig_init(&rig, 1);
    rig.config.reserve_bytes = 512 * 1024;
    rig.config.compaction_percent = 40; // the padding of these batches is not to be compacted away
    ox_sim_disk_set_capacity(rig.node, 2 * 1024 * 1024);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    enum ox_err err = OX_OK;
    int64_t id = 0, entries = 0;
    while (err == OX_OK && id < 100) {
        id++;
        err = store_rig_create(&rig, id, &l);
        for (entries = 0; err == OX_OK && entries < 10; entries++)
            err = store_rig_append(&rig, l, entries, 5000);
        if (l)
            ox_ledger_release(l);
    }
    assert_int_equal(err, OX_E_NO_SPACE);
    assert_int_equal(store_rig_metric(&rig, "oxbow_store_full"), 1);
    ox_place_capacity(rig.place, &capacity);
    assert_false(capacity.writable);
    assert_int_equal(capacity.reserve, rig.config.reserve_bytes);
    assert_true(capacity.available < capacity.reserve + capacity.step);
    assert_true(ox_sim_disk_used(rig.node) <= 2 * 1024 * 1024 - 512 * 1024 + 64 * 1024); // the reserve is free, but for footers
    assert_int_equal(store_rig_open_ledger(&rig, 1, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(store_rig_read(&rig, l, 0, 5000), OX_OK);
    ox_ledger_release(l);
    for (int64_t i = 1; i < id; i++)
        assert_int_equal(store_rig_delete(&rig, i), OX_OK);
    ox_sim_run_for(rig.sim, 5 * OX_SEC);
    assert_int_equal(store_rig_create(&rig, 1000, &l), OX_OK);
    rig_fill(&rig, l, 0, 20, 5000);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

static void test_deleted_ledgers_give_their_files_back(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    rig_start(&rig);
    for (int64_t id = 1; id <= 60; id++) {
        assert_int_equal(store_rig_create(&rig, id, &l), OX_OK);
        rig_fill(&rig, l, 0, 10, 8000);
        ox_ledger_release(l);
        if (id > 5)
            assert_int_equal(store_rig_delete(&rig, id - 5), OX_OK);
    }
    ox_sim_run_for(rig.sim, 5 * OX_SEC);
    assert_true(rig_segments(&rig) <= 8);
    assert_true(ox_sim_disk_used(rig.node) < 4 * 1024 * 1024);
    assert_true(store_rig_metric(&rig, "oxbow_store_segments_recycled_total") > 10);
    store_rig_fini(&rig);
}

static void test_sparse_segments_are_compacted_and_lose_nothing(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *keep, *l;
    store_rig_init(&rig, 1);
    rig.config.compaction_bytes_per_s = 100 << 20;
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_create(&rig, 1, &keep), OX_OK);
    for (int64_t id = 2; id <= 60; id++) { // entries of ledger 1 are spread thin over many segments
        assert_int_equal(store_rig_append(&rig, keep, id - 2, id % 7 == 0 ? 0 : 300), OX_OK);
        assert_int_equal(store_rig_create(&rig, id, &l), OX_OK);
        rig_fill(&rig, l, 0, 10, 8000);
        ox_ledger_release(l);
    }
    size_t before = rig_segments(&rig);
    for (int64_t id = 2; id <= 60; id++)
        assert_int_equal(store_rig_delete(&rig, id), OX_OK);
    ox_sim_run_for(rig.sim, 10 * OX_SEC);
    assert_true(store_rig_metric(&rig, "oxbow_store_compaction_bytes_total") > 0);
    ox_ledger_release(keep);
    assert_int_equal(store_rig_close(&rig), OX_OK);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    ox_sim_run_for(rig.sim, 10 * OX_SEC);
    assert_true(rig_segments(&rig) < before / 2);
    assert_int_equal(store_rig_open_ledger(&rig, 1, OX_OPEN_RECOVER, &keep), OX_OK);
    assert_int_equal(keep->info.last_entry, 58);
    for (int64_t e = 0; e <= 58; e++)
        assert_int_equal(store_rig_read(&rig, keep, e, (e + 2) % 7 == 0 ? 0 : 300), OX_OK);
    ox_ledger_release(keep);
    store_rig_fini(&rig);
}

static void test_compaction_of_many_small_ledgers_comes_to_an_end(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    rig_start(&rig);
    for (int64_t id = 1; id <= 300; id++) {
        assert_int_equal(store_rig_create(&rig, id, &l), OX_OK);
        assert_int_equal(store_rig_append(&rig, l, 0, 100), OX_OK);
        ox_ledger_release(l);
    }
    ox_sim_run_for(rig.sim, 10 * OX_SEC);
    int64_t copied = store_rig_metric(&rig, "oxbow_store_compaction_bytes_total");
    assert_true(copied > 0);
    ox_sim_run_for(rig.sim, 10 * OX_SEC);
    assert_int_equal(store_rig_metric(&rig, "oxbow_store_compaction_bytes_total"), copied);
    for (int64_t id = 1; id <= 300; id++) {
        assert_int_equal(store_rig_open_ledger(&rig, id, OX_OPEN_RECOVER, &l), OX_OK);
        assert_int_equal(store_rig_read(&rig, l, 0, 100), OX_OK);
        ox_ledger_release(l);
    }
    store_rig_fini(&rig);
}

// fault: H4
static void test_directory_in_use_is_refused(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_op op;
    struct ox_place *second = NULL;
    rig_start(&rig);
    ox_op_init(&op, rig.loop, ox_sim_done, "open");
    ox_store_open(rig.loop, ox_sim_fs(rig.node), &op, &rig.config, &second);
    assert_int_equal(ox_sim_wait(rig.sim, &op), OX_E_LOCKED);
    assert_null(second);
    store_rig_fini(&rig);
}

static void test_lost_table_is_refused_with_the_segments_untouched(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    rig_start(&rig);
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    rig_fill(&rig, l, 0, 3, 100);
    ox_ledger_release(l);
    assert_int_equal(store_rig_close(&rig), OX_OK);
    struct ox_memory_table *empty = ox_memory_table_new();
    rig.config.table = ox_memory_table_source(empty);
    assert_int_equal(store_rig_open(&rig), OX_E_CORRUPT);
    rig.config.table = ox_memory_table_source(rig.table);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_open_ledger(&rig, 1, OX_OPEN_READ_ONLY, &l), OX_OK);
    assert_int_equal(store_rig_read(&rig, l, 2, 100), OX_OK);
    ox_ledger_release(l);
    store_rig_fini(&rig);
    ox_memory_table_free(empty);
}

static void test_removed_segment_fails_listings_and_appends_but_not_reads(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    struct ox_ledger_list list = {.after = -1, .max = 1};
    rig_start(&rig);
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    rig_fill(&rig, l, 0, 3, 100);
    ox_op_init(&list.op, rig.loop, ox_sim_done, "test");
    ox_fs_unlink(ox_sim_fs(rig.node), &list.op, "store/seg-0000000000000001");
    assert_int_equal(ox_sim_wait(rig.sim, &list.op), OX_OK);
    ox_ledger_list(rig.place, &list);
    assert_int_equal(ox_sim_wait(rig.sim, &list.op), OX_E_PLACE_FAILED);
    assert_int_equal(store_rig_append(&rig, l, 3, 100), OX_E_PLACE_FAILED);
    assert_int_equal(store_rig_read(&rig, l, 2, 100), OX_OK);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

// Returns ledger 1 after a restart, which leaves its sealed segments closed. Entry 0 is in the first one.
static struct ox_ledger *rig_start_sealed(struct store_rig *rig)
{
    struct ox_ledger *l;
    rig_start(rig);
    assert_int_equal(store_rig_create(rig, 1, &l), OX_OK);
    rig_fill(rig, l, 0, 80, 10000);
    ox_ledger_release(l);
    assert_int_equal(store_rig_close(rig), OX_OK);
    assert_int_equal(store_rig_open(rig), OX_OK);
    assert_int_equal(store_rig_open_ledger(rig, 1, OX_OPEN_RECOVER, &l), OX_OK);
    return l;
}

static void rig_rename(struct store_rig *rig, const char *from, const char *to)
{
    struct ox_op op;
    ox_op_init(&op, rig->loop, ox_sim_done, "rename");
    ox_fs_rename(ox_sim_fs(rig->node), &op, from, to);
    assert_int_equal(ox_sim_wait(rig->sim, &op), OX_OK);
}

static void test_segment_that_vanishes_is_damage_only_after_a_restart(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l = rig_start_sealed(&rig);
    rig_rename(&rig, "store/seg-0000000000000001", "store/aside");
    assert_int_equal(store_rig_read(&rig, l, 0, 10000), OX_E_PLACE_FAILED);
    assert_int_equal(store_rig_metric(&rig, "oxbow_store_failed"), 1);
    ox_ledger_release(l);
    store_rig_crash(&rig, OX_SIM_CRASH_PROCESS);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_open_ledger(&rig, 1, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(store_rig_read(&rig, l, 0, 10000), OX_E_CORRUPT);
    assert_int_equal(store_rig_metric(&rig, "oxbow_store_failed"), 0);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

static void test_failed_open_closes_no_file_that_has_been_removed(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l = rig_start_sealed(&rig);
    assert_int_equal(store_rig_read(&rig, l, 0, 10000), OX_OK);
    rig_rename(&rig, "store/seg-0000000000000001", "store/first");
    rig_rename(&rig, "store/seg-0000000000000002", "store/second");
    store_of(rig.place)->open_files += STORE_OPEN_FILES_MAX;
    for (int i = 0; i < 4; i++)
        assert_int_not_equal(store_rig_read(&rig, l, 35, 10000), OX_OK);
    store_of(rig.place)->open_files -= STORE_OPEN_FILES_MAX;
    assert_int_equal(store_rig_read(&rig, l, 0, 10000), OX_OK);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

// Renames an identical copy over a file, as rsync does.
static void rig_replace(struct store_rig *rig, const char *path)
{
    ox_sim_disk_copy(rig->node, "copy", rig->node, path);
    rig_rename(rig, "copy", path);
}

static enum ox_err rig_list(struct store_rig *rig)
{
    struct ox_ledger_list list = {.after = INT64_MAX - 1, .max = 1};
    ox_op_init(&list.op, rig->loop, ox_sim_done, "list");
    ox_ledger_list(rig->place, &list);
    enum ox_err err = ox_sim_wait(rig->sim, &list.op);
    ox_ledger_list_fini(&list);
    return err;
}

static void test_listing_behind_the_largest_id_scans_no_rows(void **state)
{
    (void)state;
    for (int64_t count = 10; count <= 100; count *= 10) {
        struct store_rig rig;
        rig_start(&rig);
        for (int64_t id = 1; id <= count; id++) {
            struct ox_ledger *l;
            assert_int_equal(store_rig_create(&rig, id, &l), OX_OK);
            ox_ledger_release(l);
        }
        assert_int_equal(rig_list(&rig), OX_OK);
        assert_int_equal(store_of(rig.place)->rows_scanned, 0);

        struct ox_ledger_list last = {.after = count - 1, .max = 2};
        ox_op_init(&last.op, rig.loop, ox_sim_done, "list");
        ox_ledger_list(rig.place, &last);
        assert_int_equal(ox_sim_wait(rig.sim, &last.op), OX_OK);
        assert_int_equal(last.count, 1);
        assert_true(store_of(rig.place)->rows_scanned > 0);
        ox_ledger_list_fini(&last);
        store_rig_fini(&rig);
    }
}

static void rig_assert_vanished(struct store_rig *rig, const char *path)
{
    struct ox_capacity capacity;
    ox_place_capacity(rig->place, &capacity);
    assert_false(capacity.writable);
    assert_non_null(strstr(capacity.why, path));
}

static void test_append_to_a_replaced_segment_is_not_acknowledged(void **state)
{
    (void)state;
    static const enum ox_store_sync policies[] = {OX_STORE_SYNC, OX_STORE_SYNC_INTERVAL, OX_STORE_SYNC_NONE};
    for (size_t i = 0; i < sizeof policies / sizeof *policies; i++) {
        struct store_rig rig;
        struct ox_ledger *l;
        store_rig_init(&rig, 1);
        rig.config.sync = policies[i];
        assert_int_equal(store_rig_open(&rig), OX_OK);
        assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
        rig_fill(&rig, l, 0, 3, 100);
        rig_replace(&rig, "store/seg-0000000000000001");
        assert_int_equal(store_rig_append(&rig, l, 3, 100), OX_E_PLACE_FAILED);
        rig_assert_vanished(&rig, "store/seg-0000000000000001");
        assert_int_equal(store_rig_read(&rig, l, 2, 100), OX_OK);
        ox_ledger_release(l);
        store_rig_fini(&rig);
    }
}

static void test_replaced_segment_fails_listings_only_if_it_is_open(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l = rig_start_sealed(&rig);
    rig_replace(&rig, "store/seg-0000000000000001");
    assert_int_equal(store_rig_read(&rig, l, 0, 10000), OX_OK);
    assert_int_equal(rig_list(&rig), OX_OK);
    rig_replace(&rig, "store/seg-0000000000000001");
    assert_int_equal(rig_list(&rig), OX_E_PLACE_FAILED);
    rig_assert_vanished(&rig, "store/seg-0000000000000001");
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

// Otherwise a listing would vouch for what was read from the old file.
static void test_coldest_file_is_closed_only_if_it_is_in_place(void **state)
{
    (void)state;
    for (int replaced = 0; replaced < 2; replaced++) {
        struct store_rig rig;
        struct ox_ledger *l = rig_start_sealed(&rig);
        struct store *s = store_of(rig.place);
        assert_int_equal(store_rig_read(&rig, l, 0, 10000), OX_OK);
        if (replaced)
            rig_replace(&rig, "store/seg-0000000000000001");
        s->open_files += STORE_OPEN_FILES_MAX;
        assert_int_equal(store_rig_read(&rig, l, 35, 10000), OX_OK);
        s->open_files -= STORE_OPEN_FILES_MAX;
        ox_sim_run_for(rig.sim, OX_MS);
        assert_int_equal(segment_find(s, 1)->file != NULL, replaced);
        assert_int_equal(rig_list(&rig), replaced ? OX_E_PLACE_FAILED : OX_OK);
        ox_ledger_release(l);
        store_rig_fini(&rig);
    }
}

static void test_table_out_of_place_fails_listings_at_once_and_appends_soon(void **state)
{
    (void)state;
    for (int variant = 0; variant < 4; variant++) {
        bool removed = variant & 1, listed = variant & 2;
        struct store_rig rig;
        rig_start(&rig);
        ox_sim_disk_copy(rig.node, "store/table.mdb", rig.node, "store/lock"); // the rig's table has no file of its own
        assert_int_equal(store_rig_close(&rig), OX_OK);
        assert_int_equal(store_rig_open(&rig), OX_OK);
        ox_sim_run_for(rig.sim, 3 * OX_SEC);
        assert_int_equal(rig_list(&rig), OX_OK);
        if (removed)
            rig_rename(&rig, "store/table.mdb", "aside");
        else
            rig_replace(&rig, "store/table.mdb");
        if (listed)
            assert_int_equal(rig_list(&rig), OX_E_PLACE_FAILED);
        else
            ox_sim_run_for(rig.sim, 2 * OX_SEC);
        rig_assert_vanished(&rig, "store/table.mdb");
        store_rig_fini(&rig);
    }
}

static void test_one_live_entry_keeps_its_segment(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *kept, *deleted;
    store_rig_init(&rig, 1);
    rig.config.compaction_percent = 0;
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_create(&rig, 1, &kept), OX_OK);
    assert_int_equal(store_rig_create(&rig, 2, &deleted), OX_OK);
    rig_fill(&rig, kept, 0, 1, 100);
    rig_fill(&rig, deleted, 0, 100, 10000);
    ox_ledger_release(deleted);
    assert_int_equal(store_rig_delete(&rig, 2), OX_OK);
    ox_sim_run_for(rig.sim, 10 * OX_SEC);
    assert_true(store_rig_metric(&rig, "oxbow_store_segments_recycled_total") > 0);
    assert_int_equal(store_rig_read(&rig, kept, 0, 100), OX_OK);
    ox_ledger_release(kept);
    store_rig_fini(&rig);
}

static void test_table_that_cannot_commit_stops_nothing_that_is_durable(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    rig_start(&rig);
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    ox_memory_table_fail(rig.table, 3, OX_E_METADATA_FULL);
    rig_fill(&rig, l, 0, 100, 8000); // several segments; commits are tried again every second
    for (int64_t e = 0; e < 100; e++)
        assert_int_equal(store_rig_read(&rig, l, e, 8000), OX_OK);
    ox_ledger_release(l);
    store_rig_crash(&rig, OX_SIM_CRASH_MACHINE);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_open_ledger(&rig, 1, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(l->info.last_entry, 99);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

static void test_entry_that_fits_no_segment_is_too_big(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    rig_start(&rig);
    size_t max = (size_t)store_entry_max(store_of(rig.place));
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    assert_int_equal(store_rig_append(&rig, l, 0, max), OX_OK);
    assert_int_equal(store_rig_read(&rig, l, 0, max), OX_OK);
    assert_int_equal(store_rig_append(&rig, l, 1, max + 1), OX_E_TOO_BIG);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

// Appends that are handed over together.
struct rig_appends {
    struct ox_append a[40];
    size_t count;
};

static void rig_append_start(struct store_rig *rig, struct rig_appends *all, struct ox_ledger *l, int64_t entry, size_t len)
{
    struct ox_append *a = &all->a[all->count++];
    *a = (struct ox_append){.entry = entry, .part_count = 1};
    a->parts[0] = store_rig_bytes(l->info.id, entry, len);
    ox_op_init(&a->op, rig->loop, ox_sim_done, "append");
    ox_ledger_append(l, a);
}

// The outcome of the worst.
static enum ox_err rig_appends_wait(struct store_rig *rig, struct rig_appends *all)
{
    enum ox_err err = OX_OK;
    for (size_t i = 0; i < all->count; i++) {
        if (ox_op_pending(&all->a[i].op))
            (void)!ox_sim_wait(rig->sim, &all->a[i].op);
        err = all->a[i].op.err != OX_OK ? all->a[i].op.err : err;
        ox_buf_unref(&all->a[i].parts[0]);
    }
    all->count = 0;
    return err;
}

// More waits than the prepared segments take, and a closing store makes no new ones.
static void test_close_answers_appends_that_wait_for_a_segment(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    struct rig_appends all = {0};
    rig_start(&rig);
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    for (int64_t e = 0; e < 40; e++)
        rig_append_start(&rig, &all, l, e, 25000);
    ox_ledger_release(l);
    assert_int_equal(store_rig_close(&rig), OX_OK);
    assert_int_equal(rig_appends_wait(&rig, &all), OX_E_SHUTDOWN);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    store_rig_fini(&rig);
}

// Neither half-made files nor emptied ones that were to be taken again may pile up.
static void test_segments_that_cannot_be_made_leave_nothing_behind(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    rig_start(&rig);
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    for (int round = 0; round < 2; round++) {
        struct store *s = store_of(rig.place);
        int64_t from = l->info.last_entry + 1;
        while (!prepare_active(s) && !s->next)
            rig_fill(&rig, l, from, from + 1, 8000), from++;
        ox_sim_faults(rig.sim)->write_fail = 1000000;
        ox_sim_run_for(rig.sim, 5 * OX_SEC); // by then the one that was under way has failed, or is ready
        ox_sim_faults(rig.sim)->write_fail = 0;
        while (s->next)
            rig_fill(&rig, l, from, from + 1, 8000), from++;
        uint64_t used = ox_sim_disk_used(rig.node);
        ox_sim_faults(rig.sim)->write_fail = 1000000;
        ox_sim_run_for(rig.sim, 30 * OX_SEC);
        ox_sim_faults(rig.sim)->write_fail = 0;
        assert_true(ox_sim_disk_used(rig.node) <= used + rig.config.segment_bytes);
        ox_sim_run_for(rig.sim, 3 * OX_SEC);
        rig_fill(&rig, l, from, from + 100, 8000);
        assert_true(ox_sim_disk_used(rig.node) <= used + 6 * rig.config.segment_bytes);
        if (round == 0) { // the second round with emptied files
            ox_ledger_release(l);
            assert_int_equal(store_rig_delete(&rig, 1), OX_OK);
            ox_sim_run_for(rig.sim, 5 * OX_SEC);
            assert_int_equal(store_rig_create(&rig, 2, &l), OX_OK);
        }
    }
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

static void test_store_opens_on_a_full_disk_so_that_deletes_can_free_it(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l = NULL;
    store_rig_init(&rig, 1);
    rig.config.reserve_bytes = 0;
    ox_sim_disk_set_capacity(rig.node, 2 * 1024 * 1024);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    enum ox_err err = OX_OK;
    int64_t id = 0;
    while (err == OX_OK && id < 200) {
        err = store_rig_create(&rig, ++id, &l);
        for (int64_t e = 0; err == OX_OK && e < 5; e++)
            err = store_rig_append(&rig, l, e, 5000);
        if (l)
            ox_ledger_release(l);
    }
    assert_int_equal(err, OX_E_NO_SPACE);
    ox_sim_disk_set_capacity(rig.node, ox_sim_disk_used(rig.node) + 160 * 1024); // others have taken the rest
    store_rig_crash(&rig, OX_SIM_CRASH_MACHINE);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_open_ledger(&rig, 1, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(store_rig_read(&rig, l, 4, 5000), OX_OK);
    ox_ledger_release(l);
    for (int64_t i = 1; i < id; i++)
        assert_int_equal(store_rig_delete(&rig, i), OX_OK);
    ox_sim_run_for(rig.sim, 5 * OX_SEC);
    assert_int_equal(store_rig_create(&rig, 1000, &l), OX_OK);
    rig_fill(&rig, l, 0, 100, 5000);
    ox_ledger_release(l);
    assert_int_equal(store_rig_close(&rig), OX_OK);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    store_rig_fini(&rig);
}

// The last batch of a segment whose end no mark names: the next segment's marks tell that all of it was durable.
static void test_bit_rot_in_a_segments_last_batch_header_cuts_nothing(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l, *last, *gone;
    struct rig_appends all = {0};
    rig_start(&rig);
    struct tail *t = tail_current(store_of(rig.place));
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    assert_int_equal(store_rig_create(&rig, 2, &last), OX_OK);
    rig_fill(&rig, l, 0, 9, 20000);
    ox_memory_table_fail(rig.table, 1000, OX_E_METADATA_FULL);
    assert_int_equal(store_rig_create(&rig, 3, &gone), OX_OK);
    ox_ledger_release(gone);
    assert_int_equal(store_rig_delete(&rig, 3), OX_OK); // cannot be told to the table, so that nothing is sealed for a second
    while (t->planned + 2 * 5 * OX_SEG_BLOCK <= t->capacity)
        rig_fill(&rig, l, l->info.last_entry + 1, l->info.last_entry + 2, 1000);
    rig_append_start(&rig, &all, last, 0, 20000);                   // the last one of its segment ...
    rig_append_start(&rig, &all, l, l->info.last_entry + 1, 20000); // ... with the next one in flight behind it
    rig_append_start(&rig, &all, l, l->info.last_entry + 2, 20000);
    assert_int_equal(rig_appends_wait(&rig, &all), OX_OK);
    rig_fill(&rig, l, l->info.last_entry + 1, l->info.last_entry + 3, 20000);
    assert_ptr_not_equal(t, tail_current(store_of(rig.place)));
    assert_int_equal(t->seg->state, SEGMENT_SEALING);
    uint32_t more, at = ox_index_find(&t->index, 2, 0, &more)->offset - OX_BATCH_HEADER_BYTES;
    uint64_t segment = t->seg->number;
    assert_int_equal(at + 5 * OX_SEG_BLOCK, t->planned);
    ox_ledger_release(l);
    ox_ledger_release(last);
    store_rig_crash(&rig, OX_SIM_CRASH_MACHINE);
    rig_flip(&rig, segment, at + 10);
    ox_memory_table_fail(rig.table, 0, OX_OK);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_open_ledger(&rig, 2, OX_OPEN_RECOVER, &last), OX_OK);
    assert_int_equal(last->info.last_entry, 0);
    assert_int_equal(store_rig_read(&rig, last, 0, 20000), OX_OK);
    ox_ledger_release(last);
    store_rig_fini(&rig);
}

// Appends are refused, not kept waiting for ever, and taken again when the table works.
static void test_table_that_never_commits_refuses_appends(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    struct ox_capacity capacity;
    enum ox_err err = OX_OK;
    rig_start(&rig);
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    ox_memory_table_fail(rig.table, 1000000, OX_E_METADATA_FULL);
    int64_t e = 0;
    while (err == OX_OK && e < 1000)
        err = store_rig_append(&rig, l, e++, 8000);
    assert_int_equal(err, OX_E_NO_SPACE);
    ox_place_capacity(rig.place, &capacity);
    assert_false(capacity.writable);
    for (int64_t i = 0; i < e - 1; i++)
        assert_int_equal(store_rig_read(&rig, l, i, 8000), OX_OK);
    ox_ledger_release(l);
    ox_memory_table_fail(rig.table, 0, OX_OK);
    ox_sim_run_for(rig.sim, 5 * OX_SEC);
    ox_place_capacity(rig.place, &capacity);
    assert_true(capacity.writable);
    assert_int_equal(store_rig_create(&rig, 2, &l), OX_OK);
    rig_fill(&rig, l, 0, 100, 8000);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

// Ten entries, a rest, and a power cut. Returns the offset of the last batch.
static uint64_t rig_crash_when_idle(struct store_rig *rig)
{
    struct ox_ledger *l;
    rig_start(rig);
    assert_int_equal(store_rig_create(rig, 1, &l), OX_OK);
    rig_fill(rig, l, 0, 10, 100);
    ox_ledger_release(l);
    ox_sim_run_for(rig->sim, OX_SEC);
    uint64_t end = tail_current(store_of(rig->place))->planned;
    store_rig_crash(rig, OX_SIM_CRASH_MACHINE);
    return end - OX_SEG_BLOCK;
}

static void test_damage_to_the_last_batch_is_not_taken_for_the_end(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    uint64_t last = rig_crash_when_idle(&rig);
    rig_flip(&rig, 1, last + OX_BATCH_HEADER_BYTES + OX_RECORD_HEADER_BYTES);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_open_ledger(&rig, 1, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(store_rig_read(&rig, l, 9, 100), OX_E_CORRUPT);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

static void test_missing_journal_is_refused_until_the_loss_is_accepted(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_op op;
    rig_crash_when_idle(&rig);
    ox_op_init(&op, ox_sim_fs(rig.node)->loop, ox_sim_done, "unlink");
    ox_fs_unlink(ox_sim_fs(rig.node), &op, "store/seg-0000000000000001");
    assert_int_equal(ox_sim_wait(rig.sim, &op), OX_OK);
    assert_int_equal(store_rig_open(&rig), OX_E_CORRUPT);
    rig.config.accept_loss = true;
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_close(&rig), OX_OK);
    rig.config.accept_loss = false;
    assert_int_equal(store_rig_open(&rig), OX_OK);
    store_rig_fini(&rig);
}

// Appends until the store refuses, and returns how many entries it took.
static int64_t rig_fill_up(struct store_rig *rig, int64_t id)
{
    struct ox_ledger *l;
    int64_t entries = 0;
    enum ox_err err = store_rig_create(rig, id, &l);
    while (err == OX_OK && (err = store_rig_append(rig, l, entries, 8000)) == OX_OK)
        entries++;
    assert_int_equal(err, OX_E_NO_SPACE);
    ox_ledger_release(l);
    return entries;
}

static void test_store_of_one_segment_recovers_again_and_again(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *kept;
    store_rig_init(&rig, 1);
    rig.config.segment_bytes = 1 << 20;
    rig.config.reserve_bytes = 4 << 20;
    ox_sim_disk_set_capacity(rig.node, 2 << 20);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_create(&rig, 1, &kept), OX_OK);
    rig_fill(&rig, kept, 0, 3, 100);
    for (int64_t id = 2; id < 20; id++) {
        assert_true(rig_fill_up(&rig, id) > 80);
        assert_int_equal(store_rig_delete(&rig, id), OX_OK);
        ox_sim_run_for(rig.sim, 5 * OX_SEC);
        assert_int_equal(store_rig_read(&rig, kept, 2, 100), OX_OK);
    }
    ox_ledger_release(kept);
    store_rig_fini(&rig);
}

static enum ox_err rig_append_state(struct store_rig *rig, struct ox_ledger *l, size_t len)
{
    int64_t entry = l->info.last_entry + 1;
    struct ox_append a = {.entry = entry, .part_count = 1, .entry_class = OX_ENTRY_STATE};
    a.parts[0] = store_rig_bytes(l->info.id, entry, len);
    ox_op_init(&a.op, rig->loop, ox_sim_done, "append");
    ox_ledger_append(l, &a);
    enum ox_err err = ox_sim_wait(rig->sim, &a.op);
    ox_buf_unref(&a.parts[0]);
    return err;
}

// Ledger 1 takes all the room for records, and 4 MiB are in the reserve.
static void rig_start_full(struct store_rig *rig)
{
    store_rig_init(rig, 1);
    rig->config.segment_bytes = 1 << 20;
    rig->config.reserve_bytes = 4 << 20;
    ox_sim_disk_set_capacity(rig->node, (6 << 20) + 100000);
    assert_int_equal(store_rig_open(rig), OX_OK);
    assert_true(rig_fill_up(rig, 1) > 200);
}

static void test_restarts_give_records_no_part_of_the_reserve(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    rig_start_full(&rig);
    rig.config.compaction_percent = 0;
    ox_sim_run_for(rig.sim, 5 * OX_SEC);
    uint64_t used = ox_sim_disk_used(rig.node);
    for (int64_t life = 1; life <= 10; life++) {
        if (life % 2)
            store_rig_crash(&rig, OX_SIM_CRASH_MACHINE);
        else
            assert_int_equal(store_rig_close(&rig), OX_OK);
        assert_int_equal(store_rig_open(&rig), OX_OK);
        assert_false(ox_place_admits(rig.place, OX_ENTRY_RECORDS, 1));
        assert_int_equal(store_rig_create(&rig, 1 + life, &l), OX_OK);
        assert_int_equal(rig_append_state(&rig, l, 100), OX_OK);
        assert_int_equal(store_rig_append(&rig, l, 1, 100), OX_E_NO_SPACE);
        ox_ledger_release(l);
        ox_sim_run_for(rig.sim, 5 * OX_SEC);
        assert_true(ox_sim_disk_used(rig.node) <= used + (uint64_t)life * 10 * OX_SEG_BLOCK);
    }
    for (int64_t id = 2; id <= 11; id++) {
        assert_int_equal(store_rig_open_ledger(&rig, id, OX_OPEN_RECOVER, &l), OX_OK);
        assert_int_equal(store_rig_read(&rig, l, 0, 100), OX_OK);
        ox_ledger_release(l);
    }
    store_rig_fini(&rig);
}

static void test_an_empty_store_on_a_large_disk_gives_records_no_part_of_the_reserve(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_op op;
    struct ox_file *other;
    uint64_t size;
    store_rig_init(&rig, 1);
    rig.config.segment_bytes = 1 << 20;
    rig.config.reserve_bytes = 4 << 20;
    ox_sim_disk_set_capacity(rig.node, 8 << 20);
    ox_op_init(&op, ox_sim_loop(rig.node), ox_sim_done, "another program");
    ox_file_open(ox_sim_fs(rig.node), &op, OX_LANE_POOL, "/other", OX_OPEN_WRITE | OX_OPEN_CREATE, &other, &size);
    assert_int_equal(ox_sim_wait(rig.sim, &op), OX_OK);
    ox_file_reserve(other, &op, 5 << 20);
    assert_int_equal(ox_sim_wait(rig.sim, &op), OX_OK);
    ox_file_close(other);
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_false(ox_place_admits(rig.place, OX_ENTRY_RECORDS, 1));
    assert_true(ox_place_admits(rig.place, OX_ENTRY_STATE, 1));
    store_rig_fini(&rig);
}

static void test_state_takes_the_reserve_but_leaves_room_for_deletes(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    rig_start_full(&rig);
    assert_int_equal(store_rig_create(&rig, 2, &l), OX_OK);
    assert_int_equal(rig_append_state(&rig, l, 400000), OX_OK); // more than an overflow segment usually holds
    while (rig_append_state(&rig, l, 8000) == OX_OK)
        continue;
    assert_true(l->info.length > 3 << 20);
    assert_false(ox_place_admits(rig.place, OX_ENTRY_STATE, 8000));
    assert_int_equal(store_rig_read(&rig, l, 0, 400000), OX_OK);
    ox_ledger_release(l);
    assert_int_equal(store_rig_delete(&rig, 2), OX_OK);
    ox_sim_run_for(rig.sim, 5 * OX_SEC);
    assert_false(ox_place_admits(rig.place, OX_ENTRY_RECORDS, 1));
    assert_int_equal(store_rig_create(&rig, 3, &l), OX_OK);
    assert_int_equal(rig_append_state(&rig, l, 8000), OX_OK);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

// As with a snapshot on a copy-on-write file system: nothing is free, and removing a file frees nothing.
static void test_spare_is_not_overwritten_without_free_space(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    rig_start(&rig);
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    rig_fill(&rig, l, 0, 150, 8000);
    ox_ledger_release(l);
    assert_int_equal(store_rig_delete(&rig, 1), OX_OK);
    ox_sim_run_for(rig.sim, 5 * OX_SEC);
    struct store *s = store_of(rig.place);
    uint64_t newest = s->last_number;
    assert_int_equal(s->spare_count, STORE_SPARES_MAX);
    ox_sim_disk_set_capacity(rig.node, ox_sim_disk_used(rig.node) - STORE_SPARES_MAX * rig.config.segment_bytes);
    rig_fill_up(&rig, 2);
    assert_int_equal(s->last_number, newest);
    assert_false(s->failed);
    store_rig_fini(&rig);
}

static void job_do_nothing(struct ox_job *job)
{
    (void)job;
}

// Slow jobs on the journal's thread stand for a sync that takes long.
static void test_zeros_keep_pace_with_a_light_load(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    store_rig_init(&rig, 1);
    rig.config.segment_bytes = 8 << 20;
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    ox_sim_run_for(rig.sim, OX_SEC);
    struct store *s = store_of(rig.place);
    for (int64_t entry = 0; entry < 200; entry++) { // half of the segment
        assert_int_equal(store_rig_append(&rig, l, entry, 20000), OX_OK);
        ox_sim_run_for(rig.sim, 10 * OX_MS);
    }
    assert_in_range(s->next->zeroed, s->next->capacity / 2, s->next->capacity * 7 / 8);
    ox_sim_run_for(rig.sim, OX_SEC);
    assert_int_equal(s->next->zeroed, s->next->capacity);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

static void test_no_zeros_are_written_while_a_batch_stalls(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    struct ox_job jobs[8];
    store_rig_init(&rig, 1);
    rig.config.segment_bytes = 8 << 20;
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    struct store *s = store_of(rig.place);
    int64_t entry = 0;
    while (!s->next)
        assert_int_equal(store_rig_append(&rig, l, entry++, 100000), OX_OK);
    ox_sim_faults(rig.sim)->slow_job = 1000000;
    for (size_t i = 0; i < OX_COUNT(jobs); i++) {
        jobs[i] = (struct ox_job){.run = job_do_nothing, .lane = OX_LANE_JOURNAL};
        ox_op_init(&jobs[i].op, rig.loop, ox_sim_done, "stall");
        ox_job_submit(rig.loop, &jobs[i]);
    }
    ox_sim_faults(rig.sim)->slow_job = 0;
    assert_int_equal(store_rig_append(&rig, l, entry, 100000), OX_OK);
    assert_true(s->next->zeroed < s->next->capacity);
    ox_sim_run_for(rig.sim, OX_SEC);
    assert_int_equal(s->next->zeroed, s->next->capacity);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

static void test_files_are_released_slowly_until_the_journal_rests(void **state)
{
    (void)state;
    struct store_rig rig;
    struct ox_ledger *l;
    rig_start(&rig);
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    rig_fill(&rig, l, 0, 400, 30000);
    ox_ledger_release(l);
    uint64_t used = ox_sim_disk_used(rig.node);
    assert_int_equal(store_rig_create(&rig, 2, &l), OX_OK);
    assert_int_equal(store_rig_delete(&rig, 1), OX_OK);
    for (int64_t e = 0; store_rig_metric(&rig, "oxbow_store_segments_recycled_total") < 45; e++)
        rig_fill(&rig, l, e, e + 1, 100);
    assert_true(ox_sim_disk_used(rig.node) > used * 3 / 4);
    ox_sim_run_for(rig.sim, 5 * OX_SEC); // until the store no longer expects to need them
    assert_int_equal(store_of(rig.place)->spare_count, STORE_SPARES_MAX);
    assert_true(ox_sim_disk_used(rig.node) < used / 4);
    ox_ledger_release(l);
    store_rig_fini(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_memory_per_segment_and_ledger_is_bounded),
        cmocka_unit_test(test_damaged_entry_answers_corrupt_and_the_rest_is_served),
        cmocka_unit_test(test_amendment_survives_a_crash_and_keeps_the_ledgers_end),
        cmocka_unit_test(test_bit_rot_in_a_batch_header_cuts_nothing),
        cmocka_unit_test(test_damaged_index_block_is_scanned_around),
        cmocka_unit_test(test_failed_sync_stops_appends_and_reads_go_on),
        cmocka_unit_test(test_full_disk_refuses_appends_and_recovers_by_deletes),
        cmocka_unit_test(test_deleted_ledgers_give_their_files_back),
        cmocka_unit_test(test_sparse_segments_are_compacted_and_lose_nothing),
        cmocka_unit_test(test_compaction_of_many_small_ledgers_comes_to_an_end),
        cmocka_unit_test(test_directory_in_use_is_refused),
        cmocka_unit_test(test_lost_table_is_refused_with_the_segments_untouched),
        cmocka_unit_test(test_removed_segment_fails_listings_and_appends_but_not_reads),
        cmocka_unit_test(test_segment_that_vanishes_is_damage_only_after_a_restart),
        cmocka_unit_test(test_append_to_a_replaced_segment_is_not_acknowledged),
        cmocka_unit_test(test_listing_behind_the_largest_id_scans_no_rows),
        cmocka_unit_test(test_replaced_segment_fails_listings_only_if_it_is_open),
        cmocka_unit_test(test_coldest_file_is_closed_only_if_it_is_in_place),
        cmocka_unit_test(test_table_out_of_place_fails_listings_at_once_and_appends_soon),
        cmocka_unit_test(test_failed_open_closes_no_file_that_has_been_removed),
        cmocka_unit_test(test_one_live_entry_keeps_its_segment),
        cmocka_unit_test(test_table_that_cannot_commit_stops_nothing_that_is_durable),
        cmocka_unit_test(test_entry_that_fits_no_segment_is_too_big),
        cmocka_unit_test(test_close_answers_appends_that_wait_for_a_segment),
        cmocka_unit_test(test_segments_that_cannot_be_made_leave_nothing_behind),
        cmocka_unit_test(test_store_opens_on_a_full_disk_so_that_deletes_can_free_it),
        cmocka_unit_test(test_bit_rot_in_a_segments_last_batch_header_cuts_nothing),
        cmocka_unit_test(test_table_that_never_commits_refuses_appends),
        cmocka_unit_test(test_damage_to_the_last_batch_is_not_taken_for_the_end),
        cmocka_unit_test(test_missing_journal_is_refused_until_the_loss_is_accepted),
        cmocka_unit_test(test_store_of_one_segment_recovers_again_and_again),
        cmocka_unit_test(test_restarts_give_records_no_part_of_the_reserve),
        cmocka_unit_test(test_an_empty_store_on_a_large_disk_gives_records_no_part_of_the_reserve),
        cmocka_unit_test(test_state_takes_the_reserve_but_leaves_room_for_deletes),
        cmocka_unit_test(test_spare_is_not_overwritten_without_free_space),
        cmocka_unit_test(test_zeros_keep_pace_with_a_light_load),
        cmocka_unit_test(test_no_zeros_are_written_while_a_batch_stalls),
        cmocka_unit_test(test_files_are_released_slowly_until_the_journal_rests),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
