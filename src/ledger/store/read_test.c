// read_test.c - large reads, which bypass the page cache and give way to appends, and the index cache.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/mem.h"
#include "ledger/store/store_int.h"
#include "ledger/store/store_rig.h"

#define ENTRIES 120

static size_t entry_bytes(int64_t entry)
{
    return 9000 + (size_t)entry * 131;
}

// Takes the place of the simulated disk's calls, and counts the direct reads.
struct spy {
    struct ox_fs_body body;
    const struct ox_fs_body *real;
    unsigned *direct;
};

static void spy_read(struct ox_file *f, struct ox_op *op, void *buf, const struct ox_file_range *ranges, size_t count,
                     enum ox_read_mode mode, size_t *ret_len)
{
    const struct spy *spy = (const struct spy *)f->fs->body;
    *spy->direct += mode == OX_READ_DIRECT;
    spy->real->read(f, op, buf, ranges, count, mode, ret_len);
}

// Reads the whole ledger, and returns whether that bypassed the page cache.
static bool read_all(struct store_rig *rig, struct ox_ledger *l)
{
    unsigned direct = 0;
    struct ox_fs *fs = ox_sim_fs(rig->node);
    struct spy spy = {*fs->body, fs->body, &direct};
    spy.body.read = spy_read;
    fs->body = &spy.body;
    struct ox_read r = {.last = ENTRIES - 1, .bytes_max = UINT64_C(8) << 20};
    ox_op_init(&r.op, rig->loop, ox_sim_done, "read");
    ox_ledger_read(l, &r);
    assert_int_equal(ox_sim_wait(rig->sim, &r.op), OX_OK);
    assert_int_equal(r.count, ENTRIES);
    for (int64_t e = 0; e < ENTRIES; e++) {
        OX_CLEANUP(ox_buf_unref)
        struct ox_buf expected = store_rig_bytes(1, e, entry_bytes(e));
        assert_true(ox_buf_equal(r.entries[e], expected));
    }
    fs->body = spy.real;
    ox_read_fini(&r);
    return direct > 0;
}

static void test_only_the_first_two_passes_over_a_synced_ledger_are_direct(void **state)
{
    (void)state;
    for (int synced = 0; synced < 2; synced++) {
        struct store_rig rig;
        struct ox_ledger *l;
        struct ox_ledger *other;
        store_rig_init(&rig, 1);
        rig.config.sync = synced ? OX_STORE_SYNC : OX_STORE_SYNC_NONE;
        assert_int_equal(store_rig_open(&rig), OX_OK);
        assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
        assert_int_equal(store_rig_create(&rig, 2, &other), OX_OK);
        for (int64_t e = 0; e < ENTRIES; e++) {
            assert_int_equal(store_rig_append(&rig, l, e, entry_bytes(e)), OX_OK);
            if (e % 3 == 0)
                assert_int_equal(store_rig_append(&rig, other, e / 3, (size_t)e * 97 + 1), OX_OK);
        }
        assert_int_equal(read_all(&rig, l), synced);
        assert_int_equal(read_all(&rig, l), synced);
        assert_false(read_all(&rig, l));
        ox_ledger_release(l);
        ox_ledger_release(other);
        store_rig_fini(&rig);
    }
}

// Reads entries from many sealed segments, and returns the size of the index cache afterwards.
static uint64_t index_bytes_cached(uint64_t limit)
{
    struct store_rig rig;
    struct ox_ledger *l;
    store_rig_init(&rig, 1);
    rig.config.index_cache_bytes = limit;
    assert_int_equal(store_rig_open(&rig), OX_OK);
    assert_int_equal(store_rig_create(&rig, 1, &l), OX_OK);
    for (int64_t e = 0; e < ENTRIES; e++)
        assert_int_equal(store_rig_append(&rig, l, e, entry_bytes(e)), OX_OK);
    for (int64_t e = 0; e < ENTRIES; e++)
        assert_int_equal(store_rig_read(&rig, l, e, entry_bytes(e)), OX_OK);
    uint64_t bytes = store_of(rig.place)->cache.bytes;
    ox_ledger_release(l);
    store_rig_fini(&rig);
    return bytes;
}

static void test_the_index_cache_keeps_to_its_size(void **state)
{
    (void)state;
    assert_in_range(index_bytes_cached(10000), 1, 10000);
    assert_in_range(index_bytes_cached(100000), 10001, 100000);
}

// ---- appends come first

#define READERS 16
#define BACKLOG_ENTRIES 64
#define BACKLOG_ENTRY_BYTES 32000
#define BUSY_BYTES_MAX (256U << 10)
#define IDLE_BYTES_MAX (8U << 20)

// Consumers that each read the same backlog of 2 MB, and a producer that has one append in flight while it is on.
struct contest {
    struct store_rig rig;
    struct ox_ledger *backlog, *live;
    struct ox_read reads[READERS];
    struct ox_append append;
    bool producing;
    int64_t appended;
    uint64_t bulk_bytes_max;
};

static void contest_append(struct ox_op *op)
{
    struct contest *c = CONTAINER_OF(op, struct contest, append.op);
    if (op->err != OX_OK || !c->producing)
        return;
    c->append = (struct ox_append){.entry = c->appended++, .part_count = 1, .parts = {ox_buf_static("x", 1)}};
    ox_op_init(&c->append.op, c->rig.loop, contest_append, "append");
    ox_ledger_append(c->live, &c->append);
}

static void contest_start(struct contest *c, bool producing)
{
    *c = (struct contest){.producing = producing};
    store_rig_init(&c->rig, 1);
    c->rig.config.segment_bytes = 8 << 20;
    assert_int_equal(store_rig_open(&c->rig), OX_OK);
    assert_int_equal(store_rig_create(&c->rig, 1, &c->backlog), OX_OK);
    assert_int_equal(store_rig_create(&c->rig, 2, &c->live), OX_OK);
    for (int64_t e = 0; e < BACKLOG_ENTRIES; e++)
        assert_int_equal(store_rig_append(&c->rig, c->backlog, e, BACKLOG_ENTRY_BYTES), OX_OK);
    ox_sim_run_for(c->rig.sim, OX_SEC);
    contest_append(&c->append.op);
    for (struct ox_read *r = c->reads; r < c->reads + READERS; r++) {
        *r = (struct ox_read){.last = BACKLOG_ENTRIES - 1, .bytes_max = UINT64_MAX};
        ox_op_init(&r->op, c->rig.loop, ox_sim_done, "read");
        ox_ledger_read(c->backlog, r);
    }
}

static bool contest_has_begun(void *ctx)
{
    return store_rig_metric(&((struct contest *)ctx)->rig, "oxbow_store_read_entries_total") > 0;
}

static bool contest_is_over(void *ctx)
{
    struct contest *c = ctx;
    bool pending = false;
    c->bulk_bytes_max = OX_MAX(c->bulk_bytes_max, store_of(c->rig.place)->bulk_bytes);
    for (size_t i = 0; i < READERS; i++)
        pending |= ox_op_pending(&c->reads[i].op);
    return !pending;
}

// Returns how many reads got the whole backlog.
static size_t contest_finish(struct contest *c)
{
    size_t whole = 0;
    assert_true(ox_sim_run(c->rig.sim, contest_is_over, c, 10 * OX_SEC));
    assert_int_equal(store_of(c->rig.place)->bulk_bytes, 0);
    for (struct ox_read *r = c->reads; r < c->reads + READERS; r++) {
        whole += r->count == BACKLOG_ENTRIES;
        ox_read_fini(r);
    }
    c->producing = false;
    ox_sim_run_for(c->rig.sim, OX_SEC);
    ox_ledger_release(c->backlog);
    ox_ledger_release(c->live);
    store_rig_fini(&c->rig);
    return whole;
}

static void test_large_reads_hold_back_but_progress_under_constant_appends(void **state)
{
    (void)state;
    struct contest c;
    contest_start(&c, true);
    assert_int_equal(contest_finish(&c), READERS);
    assert_in_range(c.bulk_bytes_max, 1, BUSY_BYTES_MAX);
    assert_true(c.appended > 2);
}

static void test_large_reads_fill_the_pool_beside_an_idle_journal(void **state)
{
    (void)state;
    struct contest c;
    contest_start(&c, false);
    assert_int_equal(contest_finish(&c), READERS);
    assert_in_range(c.bulk_bytes_max, IDLE_BYTES_MAX / 2, IDLE_BYTES_MAX);
}

// The read of one entry stands for every job of the pool, such as those that prepare the journal's next segment.
static void test_a_small_read_passes_the_large_ones_that_wait(void **state)
{
    (void)state;
    struct contest c;
    contest_start(&c, true);
    assert_true(ox_sim_run(c.rig.sim, contest_has_begun, &c, OX_SEC));
    assert_int_equal(store_rig_read(&c.rig, c.backlog, 0, BACKLOG_ENTRY_BYTES), OX_OK);
    assert_in_range(store_rig_metric(&c.rig, "oxbow_store_read_entries_total"), 1, READERS * BACKLOG_ENTRIES / 8);
    assert_int_equal(contest_finish(&c), READERS);
}

static void test_reads_that_wait_go_on_after_a_failed_one_and_end_with_a_crash(void **state)
{
    (void)state;
    struct contest c;
    contest_start(&c, true);
    ox_sim_disk_fail(c.rig.node, OX_SIM_DISK_READ, 3);
    assert_int_equal(contest_finish(&c), READERS - 1);

    contest_start(&c, true);
    assert_true(ox_sim_run(c.rig.sim, contest_has_begun, &c, OX_SEC));
    ox_sim_node_crash(c.rig.node, OX_SIM_CRASH_PROCESS);
    assert_int_equal(contest_finish(&c), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_the_first_two_passes_over_a_synced_ledger_are_direct),
        cmocka_unit_test(test_the_index_cache_keeps_to_its_size),
        cmocka_unit_test(test_large_reads_hold_back_but_progress_under_constant_appends),
        cmocka_unit_test(test_large_reads_fill_the_pool_beside_an_idle_journal),
        cmocka_unit_test(test_a_small_read_passes_the_large_ones_that_wait),
        cmocka_unit_test(test_reads_that_wait_go_on_after_a_failed_one_and_end_with_a_crash),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
