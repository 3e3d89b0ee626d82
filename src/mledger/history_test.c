// history_test.c - logs with a long list of ledgers.
#include <string.h>

#include "mledger/fixture.h"
#include "mledger/format/routine.h"

#define NAME "public/default/persistent/old"
#define PATH "/managed-ledgers/" NAME
#define GIB (UINT64_C(1) << 30U)

// Sealed ledgers of a log. Only the record has them.
struct past {
    int64_t count;
    uint64_t bytes;    // of each, roughly
    const char *place; // NULL: they have no stamp
};

static struct ox_record *past_record_new(struct past past)
{
    struct ox_record *record = ox_record_new();
    OX_CLEANUP(ox_str_fini)
    struct ox_str all = {0};
    uint64_t random = 1;
    for (int64_t id = 1; id <= past.count; id++) {
        random = random * 6364136223846793005U + 1442695040888963407U;
        uint64_t bytes = past.bytes + (random >> 44U);
        assert_int_equal(ox_record_decode(record, ox_buf_empty()), OX_OK);
        ox_record_append_open(record, id);
        ox_record_seal(record, id, (int64_t)(bytes / 16000 + (random >> 30U) % 9999), bytes,
                       1000000000000 + (uint64_t)id * past.bytes / 10000 + (random >> 20U) % 9999);
        if (past.place)
            ox_record_stamp(record, (struct ox_location){0, id, id}, past.place);
        OX_CLEANUP(ox_buf_unref)
        struct ox_buf one = ox_record_encode(record, false, NULL);
        ox_str_add(&all, one.data, one.len);
    }
    assert_int_equal(ox_record_decode(record, ox_buf_static(all.data, all.len)), OX_OK);
    return record;
}

// Stores a log that keeps everything: the past, and then an open ledger with the entry "0".
static void world_age(struct world *w, struct past past)
{
    struct ox_record *record = past_record_new(past);
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv owner = {0};
    struct ox_router_create create = {0};
    ox_ml_owner(&w->factory, NAME, NULL, &owner);
    world_op(w, &create.op);
    ox_router_create_in(&w->router, &create, 0, past.count, &owner);
    assert_int_equal(world_wait(w, &create.op), OX_OK);
    struct ox_append append = {.parts = {ox_buf_static("0", 1)}, .part_count = 1};
    world_op(w, &append.op);
    ox_ledger_append(create.ledger, &append);
    assert_int_equal(world_wait(w, &append.op), OX_OK);
    ox_ledger_release(create.ledger);
    ox_record_append_open(record, create.location.id);
    ox_record_stamp(record, create.location, "default");
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf value = ox_record_encode(record, false, NULL);
    world_node_put(w, PATH, value.data, value.len);
    ox_record_free(record);
    w->factory.settings.retention_ms = w->factory.settings.retention_bytes = -1;
}

static void assert_counts(const struct ox_mledger *ml)
{
    uint64_t entries = 0, bytes = 0;
    for (size_t i = 0; i < ml->ledger_count; i++) {
        const struct ox_ml_ledger *l = ml->ledgers[i];
        struct ox_pos last = {l->where.id, l->entries - 1};
        entries += (uint64_t)l->entries;
        bytes += l->bytes;
        assert_int_equal(ox_ml_count(ml, OX_POS_EARLIEST, last), entries);
        assert_int_equal(ox_ml_bytes_between(ml, OX_POS_EARLIEST, last), bytes);
        assert_true(l->entries == 0 || ox_pos_equal(ml_position_of(ml, ml_number_of(ml, last)), last));
    }
    assert_int_equal(ml->total_entries, entries);
    assert_int_equal(ml->total_bytes, bytes);
}

static void test_history_is_trimmed_in_batches_and_stays_counted(void **state)
{
    (void)state;
    struct world w;
    world_init_shared(&w, 1);
    world_age(&w, (struct past){30000, GIB, NULL});
    struct ox_mledger *ml = world_open(&w, NAME);
    world_fill(&w, ml, 1, 1);
    assert_int_equal(world_roll(&w, ml), OX_OK);
    assert_counts(ml);
    int64_t version = ml->node_version;
    ox_mledger_set_retention(ml, -1, (int64_t)ox_ml_bytes_between(ml, (struct ox_pos){2001, -1}, ml->last));
    world_sleep(&w, 60 * OX_SEC);
    assert_int_equal(ox_ml_first(ml).ledger, 2001);
    assert_int_equal(ml->node_version - version, 4);
    assert_counts(ml);
    assert_int_equal(world_close(&w, ml), OX_OK);
    world_fini(&w);
}

static void assert_ledger_ids(struct ox_buf value, const char *expected)
{
    struct ox_record *record = ox_record_new();
    OX_CLEANUP(ox_str_fini)
    struct ox_str ids = {0};
    assert_int_equal(ox_record_decode(record, value), OX_OK);
    for (size_t i = 0; i < ox_record_count(record); i++)
        ox_str_addf(&ids, "%lld ", (long long)ox_record_get(record, i).id);
    assert_string_equal(ox_str_get(&ids), expected);
    assert_string_equal(ox_record_find_property(record, "key"), "value");
    ox_record_free(record);
}

static void test_a_change_is_compared_without_the_other_ledgers(void **state)
{
    (void)state;
    struct ox_record *record = past_record_new((struct past){1000, GIB, "other"});
    ox_record_set_property(record, "key", "value");
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf before = ox_record_encode(record, false, NULL), after = {0};
    ox_record_copy(record, record);
    assert_true(ox_record_drop(record, 1) && ox_record_drop(record, 500) && !ox_record_drop(record, 500));
    ox_record_stamp(record, (struct ox_location){0, 700, 700}, "third");
    ox_record_append_open(record, 2000);
    after = ox_record_encode(record, true, "default");
    ox_record_omit_unchanged(&before, &after);
    assert_ledger_ids(before, "1 500 700 ");
    assert_ledger_ids(after, "700 2000 ");
    ox_record_free(record);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_history_is_trimmed_in_batches_and_stays_counted),
        cmocka_unit_test(test_a_change_is_compared_without_the_other_ledgers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
