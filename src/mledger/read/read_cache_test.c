// read_cache_test.c - which reads the cache serves, and how many of them reach the storage.
#include <string.h>

#include "mledger/fixture.h"
#include "mledger/observer.h"

#define NAME "public/default/persistent/x"

// One sealed ledger with the entries 0 to 9.
struct rig {
    struct world w;
    struct ox_mledger *ml;
    int64_t ledger;
    unsigned reads;   // of the storage
    unsigned failing; // so many of the next ones fail
    enum ox_err err;  // with this error
};

static void count_reads(struct world *w, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                        struct ox_sim_place_fault *fault)
{
    (void)ledger, (void)entry;
    struct rig *r = CONTAINER_OF(w, struct rig, w);
    if (call != OX_SIM_CALL_READ)
        return;
    r->reads++;
    fault->before_ns = OX_MS;
    if (r->failing > 0) {
        r->failing--;
        fault->err = r->err;
    }
}

static void rig_init(struct rig *r)
{
    *r = (struct rig){0};
    world_init(&r->w, 1);
    r->ml = world_open(&r->w, NAME);
    world_cursor(&r->w, r->ml, "keep", OX_POS_EARLIEST);
    world_fill(&r->w, r->ml, 0, 10);
    r->ledger = r->ml->last.ledger;
    assert_int_equal(world_roll(&r->w, r->ml), OX_OK);
    r->w.on_place = count_reads;
}

static void rig_fini(struct rig *r)
{
    world_close(&r->w, r->ml);
    world_fini(&r->w);
}

static void rig_expect(struct rig *r, const char *want)
{
    char *got = world_read_all(&r->w, r->ml, OX_POS_EARLIEST);
    assert_string_equal(got, want);
    ox_free(got);
}

static void read_start(struct rig *r, struct ox_ml_read *read, int64_t entry, uint32_t count, bool cached)
{
    *read = (struct ox_ml_read){.from = {r->ledger, entry}, .entries_max = count, .bytes_max = 1000, .cached = cached};
    world_op(&r->w, &read->op);
    ox_mledger_read(r->ml, read);
}

static void read_expect(struct rig *r, struct ox_ml_read *read, enum ox_err err, size_t count)
{
    assert_int_equal(world_wait(&r->w, &read->op), err);
    assert_int_equal(read->count, count);
    for (size_t i = 0; i < count; i++) {
        struct ox_buf data = read->entries[i].data;
        assert_int_equal(read->entries[i].pos.entry, read->from.entry + (int64_t)i);
        assert_int_equal(data.data[data.len - 1] - '0', read->entries[i].pos.entry);
    }
    ox_ml_read_fini(read);
}

static void test_entries_are_read_from_storage_at_most_once(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r);
    rig_expect(&r, "0 1 2 3 4 5 6 7 8 9");
    assert_int_equal(r.reads, 0);
    ox_cache_clear(&r.w.factory.cache);
    for (int i = 0; i < 3; i++) {
        rig_expect(&r, "0 1 2 3 4 5 6 7 8 9");
        assert_int_equal(r.reads, 2);
    }
    rig_fini(&r);
}

static void test_concurrent_reads_share_one_read_even_without_a_cache(void **state)
{
    (void)state;
    static const uint32_t counts[] = {5, 2, 5, 9};
    struct rig r;
    struct ox_ml_read reads[OX_COUNT(counts)];
    rig_init(&r);
    ox_cache_limit(&r.w.factory.cache, 0);
    for (size_t i = 0; i < OX_COUNT(reads); i++)
        read_start(&r, &reads[i], 1, counts[i], true);
    for (size_t i = 0; i < OX_COUNT(reads); i++)
        read_expect(&r, &reads[i], OX_OK, OX_MIN(counts[i], 5));
    assert_int_equal(r.reads, 1);
    rig_fini(&r);
}

static void test_only_a_timeout_is_passed_on_to_waiting_reads(void **state)
{
    (void)state;
    for (int timeout = 0; timeout < 2; timeout++) {
        struct rig r;
        struct ox_ml_read reads[3];
        rig_init(&r);
        ox_cache_clear(&r.w.factory.cache);
        r.failing = 1;
        r.err = timeout ? OX_E_TIMEOUT : OX_E_IO;
        for (size_t i = 0; i < OX_COUNT(reads); i++)
            read_start(&r, &reads[i], 0, 4, true);
        for (size_t i = 0; i < OX_COUNT(reads); i++)
            read_expect(&r, &reads[i], i == 0 || timeout ? r.err : OX_OK, i == 0 || timeout ? 0 : 4);
        rig_fini(&r);
    }
}

static void test_read_for_evidence_sees_damage_that_the_cache_hides(void **state)
{
    (void)state;
    struct rig r;
    struct ox_ml_read read, other;
    rig_init(&r);
    ox_sim_store_damage(r.w.store, r.ledger, 3);
    rig_expect(&r, "0 1 2 3 4 5 6 7 8 9");
    read_start(&r, &read, 3, 1, false);
    read_expect(&r, &read, OX_E_CORRUPT, 0);
    ox_cache_clear(&r.w.factory.cache);
    r.reads = 0;
    read_start(&r, &other, 4, 1, true);
    read_start(&r, &read, 4, 1, false);
    read_expect(&r, &other, OX_OK, 1);
    read_expect(&r, &read, OX_OK, 1);
    assert_int_equal(r.reads, 2);
    rig_fini(&r);
}

static void test_cached_entries_in_a_stored_gap_are_not_returned(void **state)
{
    (void)state;
    struct rig r;
    struct ox_ml_read read;
    rig_init(&r);
    r.w.factory.settings.skip_unrecoverable = true;
    ox_sim_store_damage(r.w.store, r.ledger, 3);
    read_start(&r, &read, 3, 1, false);
    read_expect(&r, &read, OX_OK, 0);
    rig_expect(&r, "0 1 2 4 5 6 7 8 9");
    rig_fini(&r);
}

static void test_rehearsed_loss_of_a_cluster_is_not_hidden(void **state)
{
    (void)state;
    struct rig r;
    struct ox_ml_read read;
    rig_init(&r);
    ox_sim_run_for(r.w.sim, 300 * OX_SEC); // an open handle would still read
    for (int blocked = 1; blocked >= 0; blocked--) {
        ox_router_block_reads(r.w.factory.router, 0, blocked);
        read_start(&r, &read, 0, 4, true);
        read_expect(&r, &read, blocked ? OX_E_PLACE_BLOCKED : OX_OK, blocked ? 0 : 4);
    }
    assert_int_equal(r.reads, 0);
    rig_fini(&r);
}

static void test_large_reads_leave_the_loop_to_others(void **state)
{
    (void)state;
    static char text[32 << 10];
    struct rig r;
    struct ox_ml_read large[40], small;
    rig_init(&r);
    memset(text, 'x', sizeof text - 1);
    for (int i = 0; i < 16; i++)
        assert_int_equal(world_append(&r.w, r.ml, text, NULL), OX_OK);
    for (size_t i = 0; i < OX_COUNT(large); i++) {
        large[i] = (struct ox_ml_read){.from = {r.ml->last.ledger, 0}, .entries_max = 16, .bytes_max = 1 << 20};
        large[i].cached = true;
        world_op(&r.w, &large[i].op);
        ox_mledger_read(r.ml, &large[i]);
    }
    read_start(&r, &small, 8, 2, true);
    read_expect(&r, &small, OX_OK, 2);
    assert_true(r.w.factory.cache.hit_bytes < 4 << 20);
    for (size_t i = 0; i < OX_COUNT(large); i++) {
        assert_true(world_wait(&r.w, &large[i].op) == OX_OK && large[i].count == 16);
        ox_ml_read_fini(&large[i]);
    }
    assert_int_equal(r.reads, 0);
    rig_fini(&r);
}

// Appends 64 MiB, which the cursor acknowledges at once if there is one. Returns the cache's size in MiB.
static uint64_t rig_flood(struct rig *r, struct ox_mledger *ml, struct ox_cursor *cursor)
{
    static char text[256 << 10];
    memset(text, 'x', sizeof text - 1);
    for (int i = 0; i < 256; i++) {
        assert_int_equal(world_append(&r->w, ml, text, NULL), OX_OK);
        if (cursor)
            assert_int_equal(world_ack_upto(&r->w, cursor, ml->last), OX_OK);
    }
    return ox_cache_measure(&r->w.factory.cache).bytes >> 20;
}

static void test_cache_grows_only_for_entries_that_a_reader_may_want(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r);
    ox_cache_clear(&r.w.factory.cache);
    ox_cache_limit(&r.w.factory.cache, 1 << 30);
    struct ox_mledger *busy = world_open(&r.w, NAME "-busy");
    struct ox_cursor *cursor = world_cursor(&r.w, busy, "prompt", OX_POS_EARLIEST);
    assert_in_range(rig_flood(&r, busy, cursor), 32, 34);

    world_fill(&r.w, r.ml, 0, 1); // nobody consumes this entry
    ox_mledger_set_retention(busy, -1, -1);
    assert_in_range(rig_flood(&r, busy, cursor), 32, 34);
    assert_in_range(rig_flood(&r, r.ml, NULL), 64, 68);

    world_close(&r.w, r.ml);
    r.ml = busy;
    assert_in_range(rig_flood(&r, busy, cursor), 64, 68);
    rig_fini(&r);
}

static bool keeps_all(struct ox_ml_observer *o, const struct ox_ml_ledger *l)
{
    (void)o, (void)l;
    return false;
}

static enum ox_cache_need need_of(const struct ox_mledger *ml, int64_t entry)
{
    const struct ox_cache_demand *d = ox_ml_ledger(ml, ml->last.ledger)->demand;
    return d->need(d->ctx, entry);
}

static void reader_advance(struct ox_mledger *ml, int64_t from, int64_t to)
{
    ox_ml_note_reader(ml, from, to, (struct ox_pos){ml->last.ledger, to});
}

static void test_slowest_reader_without_a_cursor_is_awaited_for_five_minutes(void **state)
{
    (void)state;
    struct rig r;
    struct ox_ml_observer observer = {.may_trim = keeps_all, .undecided = OX_POS_LATEST};
    rig_init(&r);
    struct ox_mledger *ml = world_open(&r.w, NAME "-observed");
    ml->observer = &observer;
    world_fill(&r.w, ml, 0, 10);
    assert_int_equal(need_of(ml, 9), OX_CACHE_KEPT);
    for (int i = 0; i < 2 * OX_ML_READERS; i++)
        reader_advance(ml, 9, 10);
    reader_advance(ml, 0, 2);
    reader_advance(ml, 2, 4); // and there it stops
    for (int minute = 0; minute < 7; minute += 2) {
        reader_advance(ml, 10, 10);
        assert_int_equal(need_of(ml, 3), OX_CACHE_UNWANTED);
        assert_int_equal(need_of(ml, 4), minute < 5 ? OX_CACHE_AWAITED : OX_CACHE_UNWANTED);
        ox_sim_run_for(r.w.sim, 120 * OX_SEC);
    }
    reader_advance(ml, 3, 4);
    ox_sim_run_for(r.w.sim, 20 * OX_SEC);
    reader_advance(ml, 1, 2); // it has restarted
    reader_advance(ml, 2, 6);
    assert_int_equal(need_of(ml, 5), OX_CACHE_UNWANTED);
    ml->observer = NULL;
    world_close(&r.w, ml);
    rig_fini(&r);
}

// The readers take turns at reading the 40 entries of the last ledger, 4 at a time. Returns the reads of the storage.
static unsigned rig_scan(struct rig *r, int readers)
{
    r->reads = 0;
    for (int64_t i = 0; i < INT64_C(10) * readers; i++) {
        struct ox_ml_read read = {
            .from = {r->ml->last.ledger, i / readers * 4}, .entries_max = 4, .bytes_max = 1 << 20, .cached = true};
        world_op(&r->w, &read.op);
        ox_mledger_read(r->ml, &read);
        assert_true(world_wait(&r->w, &read.op) == OX_OK && read.count == 4);
        ox_ml_read_fini(&read);
    }
    return r->reads;
}

static void test_scan_is_cached_only_for_several_readers(void **state)
{
    (void)state;
    static char text[32 << 10];
    struct rig r;
    rig_init(&r);
    memset(text, 'x', sizeof text - 1);
    for (int i = 0; i < 40; i++)
        assert_int_equal(world_append(&r.w, r.ml, text, NULL), OX_OK);
    ox_cache_clear(&r.w.factory.cache);
    ox_cache_limit(&r.w.factory.cache, 1 << 30);
    assert_int_equal(rig_scan(&r, 1), 10);
    assert_int_equal(ox_cache_measure(&r.w.factory.cache).bytes, 0);
    world_cursor(&r.w, r.ml, "second", OX_POS_EARLIEST);
    assert_int_equal(rig_scan(&r, 2), 10);
    rig_fini(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_entries_are_read_from_storage_at_most_once),
        cmocka_unit_test(test_concurrent_reads_share_one_read_even_without_a_cache),
        cmocka_unit_test(test_only_a_timeout_is_passed_on_to_waiting_reads),
        cmocka_unit_test(test_read_for_evidence_sees_damage_that_the_cache_hides),
        cmocka_unit_test(test_cached_entries_in_a_stored_gap_are_not_returned),
        cmocka_unit_test(test_rehearsed_loss_of_a_cluster_is_not_hidden),
        cmocka_unit_test(test_large_reads_leave_the_loop_to_others),
        cmocka_unit_test(test_cache_grows_only_for_entries_that_a_reader_may_want),
        cmocka_unit_test(test_slowest_reader_without_a_cursor_is_awaited_for_five_minutes),
        cmocka_unit_test(test_scan_is_cached_only_for_several_readers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
