// read_test.c - large reads of interleaved ledgers, which bypass the page cache in whole blocks, and the index cache.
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

// Reads the whole ledger, and returns whether its first entry came in a buffer that was widened to whole blocks.
static bool read_all(struct store_rig *rig, struct ox_ledger *l)
{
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
    bool aligned = r.entries[0].slab->size % OX_DIRECT_ALIGN == OX_DIRECT_ALIGN - 1;
    ox_read_fini(&r);
    return aligned;
}

static void test_only_the_first_pass_over_a_synced_ledger_is_direct(void **state)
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

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_only_the_first_pass_over_a_synced_ledger_is_direct),
                                       cmocka_unit_test(test_the_index_cache_keeps_to_its_size)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
