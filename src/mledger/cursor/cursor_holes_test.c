// cursor_holes_test.c - many acknowledgement holes: all are stored, within the sizes that ZooKeeper and bookies accept.
#include "mledger/fixture.h"

#include <string.h>

#include "base/random.h"
#include "mledger/cursor/cursor_impl.h"
#include "mledger/cursor_ranges.h"
#include "mledger/cursor_size.h"

#define NAME "public/default/persistent/t"

struct holes_world {
    struct world w;
    struct ox_mledger *ml;
    struct ox_cursor *c;
    int64_t ledger;
};

static int begin(void **state)
{
    struct holes_world *h = *state = ox_malloc(sizeof *h);
    world_init(&h->w, 1);
    h->ml = world_open(&h->w, NAME);
    h->c = world_cursor(&h->w, h->ml, "s", OX_POS_EARLIEST);
    h->ledger = h->ml->ledgers[0]->where.id;
    return 0;
}

static int end(void **state)
{
    struct holes_world *h = *state;
    assert_int_equal(world_close(&h->w, h->ml), OX_OK);
    world_fini(&h->w);
    ox_free(h);
    return 0;
}

static void restart(struct holes_world *h, bool crash)
{
    if (crash)
        world_crash(&h->w, h->ml);
    else
        assert_int_equal(world_close(&h->w, h->ml), OX_OK);
    h->ml = world_open(&h->w, NAME);
    h->c = ox_cursor_find(h->ml, "s");
}

static void flush(struct holes_world *h)
{
    struct ox_op op;
    world_op(&h->w, &op);
    cursor_change_with_op(h->c, &op);
    assert_int_equal(world_wait(&h->w, &op), OX_OK);
}

// Marks entries 1, 1 + step, ... as acknowledged, whether or not the log has them.
static void add_holes(struct holes_world *h, int64_t count, int64_t step)
{
    for (int64_t i = 0; i < count; i++)
        cursor_add_hole(h->c, h->ledger, 1 + i * step, 1 + i * step);
}

// Packs the cursor and reads it back: the result must be its oldest ranges. Returns how many there are.
static size_t round_trip(struct holes_world *h, size_t bytes_max)
{
    struct ox_buf record = cursor_pack_position(h->c, h->c->mark_delete, NULL);
    struct ox_cursor *copy = cursor_new(h->ml, "copy", false, h->c->mark_delete);
    assert_in_range(record.len, 1, bytes_max);
    assert_true(cursor_entry_is_position(record));
    struct cursor_intake in = {0};
    assert_int_equal(cursor_intake_decode(&in, record), OX_OK);
    cursor_intake_begin(&in, copy);
    while (cursor_intake_continue(&in, copy, 7) >= 7)
        continue;
    cursor_intake_end(&in, copy, NULL);
    size_t count = copy->range_count;
    for (size_t i = 0; i < copy->hole_count; i++) {
        const struct ox_ranges *acked = &copy->holes[i].acked;
        assert_true(i + 1 == copy->hole_count || acked->count == h->c->holes[i].acked.count);
        assert_memory_equal(acked->items, h->c->holes[i].acked.items, acked->count * sizeof(struct ox_range));
    }
    cursor_free(copy);
    ox_buf_unref(&record);
    return count;
}

static void test_holes_of_several_ledgers_survive_a_crash_and_a_close(void **state)
{
    struct holes_world *h = *state;
    for (int i = 0; i < 2; i++) {
        world_fill(&h->w, h->ml, 0, 11000);
        h->ledger = h->ml->last.ledger;
        add_holes(h, 5500, 2);
        assert_int_equal(world_roll(&h->w, h->ml), OX_OK);
    }
    flush(h);
    restart(h, true);
    assert_int_equal(ox_cursor_backlog(h->c), 11000);
    ox_cursor_delete(h->c, NULL, &(struct ox_pos){h->ledger, 2}, 1);
    restart(h, false);
    assert_int_equal(ox_cursor_backlog(h->c), 10999);
}

static size_t ranges_loaded(struct holes_world *h)
{
    struct ox_mledger *ml = CONTAINER_OR_NULL(ox_map_first(&h->w.factory.open), struct ox_mledger, by_name);
    size_t count = 0;
    if (ml)
        OX_LIST_EACH_OF(&ml->cursors, struct ox_cursor, link, c)
            count += c->range_count;
    return count;
}

// Opens the log again, and returns the most ranges that its cursors take between two polls.
static size_t longest_load(struct holes_world *h)
{
    struct ox_ml_open open = {0};
    size_t most = 0;
    assert_int_equal(world_close(&h->w, h->ml), OX_OK);
    world_op(&h->w, &open.op);
    ox_mledger_open(&h->w.factory, &open, NAME, false);
    while (ox_op_pending(&open.op)) {
        size_t before = ranges_loaded(h);
        assert_true(ox_sim_step(h->w.sim));
        most = OX_MAX(most, ranges_loaded(h) - before);
    }
    assert_int_equal(open.op.err, OX_OK);
    h->ml = open.ml;
    return most;
}

static void test_holes_are_loaded_in_slices(void **state)
{
    enum { HOLES = 70000 };
    struct holes_world *h = *state;
    h->w.factory.settings.ledger_entries_max = 2 * HOLES + 1;
    world_fill(&h->w, h->ml, 0, 2 * HOLES);
    for (char name[] = "a"; *name <= 'b'; name[0]++) {
        h->c = world_cursor(&h->w, h->ml, name, OX_POS_EARLIEST);
        add_holes(h, HOLES, 2);
        flush(h);
        assert_in_range(longest_load(h), 1, 65000);
        assert_int_equal(ranges_loaded(h), (size_t)(*name - 'a' + 1) * HOLES);
    }
}

static void test_holes_in_many_batches_survive_a_close(void **state)
{
    struct holes_world *h = *state;
    bool whole;
    world_fill(&h->w, h->ml, 0, 10500);
    for (int64_t i = 0; i < 10500; i++)
        ox_cursor_delete_part(h->c, NULL, (struct ox_pos){h->ledger, i}, &(uint64_t){5}, 1, &whole, NULL);
    restart(h, false);
    assert_int_equal(ox_batch_acks_count(&h->c->batches), 10500);
}

static void test_holes_that_are_dense_become_a_bitmap(void **state)
{
    struct holes_world *h = *state;
    struct ox_random random;
    ox_random_seed(&random, 3);
    int64_t first = 1;
    for (int i = 0; i < 20000; i++) {
        int64_t last = first + (int64_t)ox_random_below(&random, i % 10 ? 3 : 200);
        cursor_add_hole(h->c, h->ledger, first, last);
        first = last + 2 + (int64_t)ox_random_below(&random, i % 7 ? 3 : 200);
    }
    assert_int_equal(round_trip(h, (size_t)first / 5), 20000);
}

static void test_holes_stay_ranges_on_a_guest(void **state)
{
    static const bool guest = true;
    struct holes_world *h = *state;
    Mldata__PositionInfo info = MLDATA__POSITION_INFO__INIT;
    OX_CLEANUP(ox_arena_fini)
    struct ox_arena arena;
    ox_arena_init(&arena, SIZE_MAX);
    h->ml->factory->guest = &guest;
    add_holes(h, 5000, 2);
    cursor_pack_holes(h->c, &arena, &info);
    assert_int_equal(info.n_individual_deleted_messages, 5000);
}

static void test_holes_that_are_sparse_stay_ranges(void **state)
{
    add_holes(*state, 12000, 10000);
    assert_int_equal(round_trip(*state, 250000), 12000);
}

static void test_holes_beyond_a_bookie_entry_are_reported(void **state)
{
    struct holes_world *h = *state;
    add_holes(h, 400000, 256);
    assert_in_range(round_trip(h, OX_CURSOR_ENTRY_BYTES_MAX), 230000, 399999);
    assert_non_null(strstr(h->w.last_warning, "limit=cursorEntryBytes"));
}

static void test_holes_beyond_the_setting_are_reported(void **state)
{
    struct holes_world *h = *state;
    h->w.factory.settings.ranges_persisted_max = 2000;
    add_holes(h, 3000, 2);
    assert_int_equal(round_trip(h, 2000), 3000);
    assert_non_null(strstr(h->w.last_warning, "limit=managedLedgerMaxUnackedRangesToPersist"));
}

static enum ox_err confirm(struct holes_world *h, int64_t entry)
{
    struct ox_cursor_ack ack = {0};
    world_op(&h->w, &ack.op);
    ox_cursor_delete(h->c, &ack, &(struct ox_pos){h->ledger, entry}, 1);
    return world_wait(&h->w, &ack.op);
}

static void test_holes_that_are_not_stored_are_not_confirmed(void **state)
{
    struct holes_world *h = *state;
    world_fill(&h->w, h->ml, 0, 10);
    add_holes(h, 400000, 256);
    assert_int_equal(confirm(h, 5), OX_E_NOT_ALLOWED);
    assert_int_equal(confirm(h, 5), OX_E_NOT_ALLOWED);
    struct ox_op op;
    world_op(&h->w, &op);
    ox_cursor_reset(h->c, &op, OX_POS_EARLIEST);
    assert_int_equal(world_wait(&h->w, &op), OX_OK);
    assert_int_equal(confirm(h, 5), OX_OK);
}

// Starts to read one entry, and returns whether it has come within two seconds.
static bool read_one(struct holes_world *h, struct ox_cursor_read *r)
{
    *r = (struct ox_cursor_read){.entries_max = 1, .bytes_max = 1000};
    world_op(&h->w, &r->op);
    ox_cursor_read(h->c, r);
    ox_sim_run_for(h->w.sim, 2 * OX_SEC);
    return !ox_op_pending(&r->op);
}

static void test_holes_in_large_batches_pause_new_entries_until_one_is_closed(void **state)
{
    struct holes_world *h = *state;
    struct ox_cursor_read r;
    uint64_t bits[OX_BATCH_WORDS_MAX] = {[OX_BATCH_WORDS_MAX - 1] = 1};
    const int64_t half = OX_BATCH_ACKS_WORDS_MAX / OX_BATCH_WORDS_MAX / 2;
    world_fill(&h->w, h->ml, 0, 100);
    for (int64_t i = 0; i < half; i++)
        ox_cursor_set_part(h->c, (struct ox_pos){h->ledger, i}, bits, OX_COUNT(bits));
    restart(h, false);
    for (int64_t i = 0; i < half; i++) {
        assert_true(read_one(h, &r));
        ox_cursor_read_fini(&r);
    }
    assert_false(read_one(h, &r));
    assert_non_null(strstr(h->w.last_warning, "limit=partlyAckedBatches"));
    assert_int_equal(confirm(h, 3), OX_OK);
    assert_int_equal(world_wait(&h->w, &r.op), OX_OK);
    assert_int_equal(r.entries[0].pos.entry, half);
    ox_cursor_read_fini(&r);
}

static void test_holes_pause_reading_long_before_they_overflow(void **state)
{
    struct holes_world *h = *state;
    struct ox_cursor_read r;
    world_fill(&h->w, h->ml, 0, 1);
    assert_int_equal(world_roll(&h->w, h->ml), OX_OK);
    world_fill(&h->w, h->ml, 0, 2);
    h->c->read = (struct ox_pos){h->ml->last.ledger, 0};
    add_holes(h, 2000000, 2);
    assert_true(read_one(h, &r));
    ox_cursor_read_fini(&r);
    for (int64_t i = 0; i < 100000; i++)
        cursor_add_hole(h->c, h->ledger, 5000000 + 256 * i, 5000000 + 256 * i);
    assert_false(read_one(h, &r));
    assert_non_null(strstr(h->w.last_warning, "delivery=paused"));
    flush(h); // it fails unless all are stored
    ox_op_cancel(&r.op);
    assert_int_equal(world_wait(&h->w, &r.op), OX_E_CANCELED);
}

static void test_holes_never_fill_a_zookeeper_node(void **state)
{
    struct holes_world *h = *state;
    h->w.factory.settings.ranges_in_node_max = 100000;
    add_holes(h, 90000, 2);
    struct ox_buf record = cursor_pack_position(h->c, h->c->mark_delete, NULL);
    assert_false(cursor_fits_node(h->c));
    assert_false(cursor_node_holds(&h->w.factory, cursor_impl(h->c)->node_value, record));
    ox_buf_unref(&record);
}

static void test_holes_position_properties_count_towards_the_node(void **state)
{
    struct holes_world *h = *state;
    for (int i = 0; i < 100; i++) {
        char *producer = ox_asprintf("%011000d", i);
        ox_kv_set(&h->c->position_properties, producer, "1");
        ox_free(producer);
    }
    h->w.meta->write_bytes_max = 1000000;
    flush(h);
    restart(h, false);
    assert_int_equal(h->c->position_properties.count, 100);
}

// The time of 100 acknowledgements, each of which is made when the previous one is confirmed.
static uint64_t series_ms(struct holes_world *h)
{
    flush(h);
    uint64_t began_ns = ox_now_ns(h->w.loop);
    for (int i = 0; i < 100; i++) {
        struct ox_cursor_ack ack = {0};
        world_op(&h->w, &ack.op);
        cursor_changed(h->c, &ack);
        assert_int_equal(world_wait(&h->w, &ack.op), OX_OK);
    }
    return (ox_now_ns(h->w.loop) - began_ns) / OX_MS;
}

static void test_holes_small_records_are_confirmed_sooner(void **state)
{
    struct holes_world *h = *state;
    world_sleep(&h->w, OX_SEC); // the time 0 means that there was no flush yet
    add_holes(h, 10, 1000);
    assert_in_range(series_ms(h), 90, 110);
    add_holes(h, 200, 1000);
    assert_in_range(series_ms(h), 900, 1100);
}

static void test_holes_large_records_are_paced_and_roll_the_ledger(void **state)
{
    struct holes_world *h = *state;
    for (int64_t i = 0; i < 100000; i++) // 1.1 MB a record
        cursor_add_hole(h->c, h->ledger, i * 64 + 63, i * 64 + 63);
    flush(h);
    int64_t ledger = h->c->cursor_ledger;
    uint64_t began_ns = ox_now_ns(h->w.loop);
    for (int i = 0; i < 32; i++)
        flush(h);
    assert_in_range(ox_now_ns(h->w.loop) - began_ns, 8 * OX_SEC, 10 * OX_SEC);
    assert_int_not_equal(h->c->cursor_ledger, ledger);
}

static void test_holes_close_keeps_properties_that_were_just_set(void **state)
{
    struct holes_world *h = *state;
    struct ox_kv properties = {0};
    struct ox_op op;
    add_holes(h, 20000, 64);
    flush(h);
    ox_kv_set(&properties, "team", "blue");
    world_op(&h->w, &op);
    ox_cursor_set_properties(h->c, &op, &properties);
    restart(h, false);
    assert_int_equal(op.err, OX_OK);
    assert_non_null(ox_kv_find(&h->c->properties, "team"));
    ox_kv_fini(&properties);
}

static void expect_ranges(const struct ox_cursor *c, const struct ox_ranges *model)
{
    size_t n = 0;
    assert_int_equal(c->range_count, model->count);
    assert_int_equal(c->acked_behind, ox_ranges_count_in(model, 0, INT64_MAX));
    for (const struct ox_cursor_holes *block = c->holes; block < c->holes + c->hole_count; block++) {
        assert_in_range(block->acked.count, 1, CURSOR_BLOCK_ENTRIES / 2);
        assert_memory_equal(block->acked.items, model->items + n, block->acked.count * sizeof(struct ox_range));
        n += block->acked.count;
    }
}

static void expect_counts(const struct ox_cursor *c, const struct ox_ranges *model, struct ox_pos from, int64_t span)
{
    struct ox_range entries = {from.entry, from.entry + span};
    assert_int_equal(ox_cursor_acked_in(c, from.ledger, entries), ox_ranges_count_in(model, entries.first, entries.last));
    int64_t nth = ox_cursor_nth_unacked(c, from, (uint64_t)span + 1);
    assert_false(ox_ranges_has(model, nth));
    assert_int_equal((uint64_t)(nth - from.entry) - ox_ranges_count_in(model, from.entry, nth), span);
}

static void test_holes_in_blocks_equal_one_list_of_ranges(void **state)
{
    struct holes_world *h = *state;
    struct ox_random random;
    ox_random_seed(&random, 7);
    for (int round = 0; round < 12; round++) {
        struct ox_ranges model = {0};
        struct ox_cursor *c = h->c;
        for (int i = 1; i <= 4000; i++) {
            int64_t first = (int64_t)ox_random_below(&random, 60000);
            int64_t last = first + (int64_t)ox_random_below(&random, i % 700 ? 3 : 10000);
            cursor_add_hole(c, h->ledger, first, last);
            ox_ranges_add(&model, first, last);
            if (i % 900 == 0) {
                c->mark_delete = (struct ox_pos){h->ledger, first / 5};
                cursor_drop_passed(c);
                ox_ranges_remove(&model, 0, first / 5);
            }
            if (i % 100 > 0)
                continue;
            expect_ranges(c, &model);
            expect_counts(c, &model, (struct ox_pos){h->ledger, first / 2}, (int64_t)ox_random_below(&random, 20000));
            assert_int_equal(round_trip(h, OX_CURSOR_ENTRY_BYTES_MAX), model.count);
        }
        cursor_drop_blocks(c, 0, c->hole_count);
        ox_ranges_fini(&model);
    }
}

// The ranges that statistics or a record must look at after one acknowledgement in the middle.
static size_t ranges_to_revisit(struct holes_world *h, int64_t count)
{
    add_holes(h, count, 2);
    assert_true(ox_cursor_ranges_bytes(h->c) > 14 * (uint64_t)count);
    cursor_add_hole(h->c, h->ledger, count + 10, count + 10);
    size_t ranges = 0;
    for (size_t i = 0; i < h->c->hole_count; i++)
        ranges += h->c->holes[i].summary ? 0 : h->c->holes[i].acked.count;
    return ranges;
}

static void test_holes_an_acknowledgement_touches_one_block(void **state)
{
    assert_in_range(ranges_to_revisit(*state, 10000), 1, CURSOR_BLOCK_ENTRIES / 2);
    assert_in_range(ranges_to_revisit(*state, 100000), 1, CURSOR_BLOCK_ENTRIES / 2);
}

static void test_holes_are_reached_without_reading_what_is_acknowledged(void **state)
{
    struct holes_world *h = *state;
    struct ox_cursor_read r;
    for (int count = 100; count <= 1000; count *= 10) {
        world_fill(&h->w, h->ml, 0, count);
        ox_cursor_delete_range(h->c, h->ledger, (struct ox_range){1, h->ml->last.entry - 1});
        ox_cursor_rewind(h->c);
        uint64_t before = h->ml->read_entries;
        for (int i = 0; i < 2; i++) {
            assert_true(read_one(h, &r));
            assert_int_equal(r.entries[0].pos.entry, i * h->ml->last.entry);
            ox_cursor_read_fini(&r);
        }
        assert_int_equal(h->ml->read_entries - before, 2);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_holes_of_several_ledgers_survive_a_crash_and_a_close, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_are_loaded_in_slices, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_in_many_batches_survive_a_close, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_in_blocks_equal_one_list_of_ranges, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_an_acknowledgement_touches_one_block, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_are_reached_without_reading_what_is_acknowledged, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_stay_ranges_on_a_guest, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_that_are_dense_become_a_bitmap, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_that_are_sparse_stay_ranges, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_beyond_a_bookie_entry_are_reported, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_beyond_the_setting_are_reported, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_that_are_not_stored_are_not_confirmed, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_in_large_batches_pause_new_entries_until_one_is_closed, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_pause_reading_long_before_they_overflow, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_never_fill_a_zookeeper_node, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_position_properties_count_towards_the_node, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_small_records_are_confirmed_sooner, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_large_records_are_paced_and_roll_the_ledger, begin, end),
        cmocka_unit_test_setup_teardown(test_holes_close_keeps_properties_that_were_just_set, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
