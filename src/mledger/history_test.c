// history_test.c - logs with a long list of ledgers.
#include <string.h>

#include "mledger/fixture.h"
#include "mledger/format/routine.h"
#include "mledger/observer.h"

#define NAME "public/default/persistent/old"
#define PATH "/managed-ledgers/" NAME
#define GIB (UINT64_C(1) << 30U)

// Sealed ledgers of a log. Only the record has them.
struct past {
    int64_t count;
    uint64_t bytes;    // of each, roughly
    const char *place; // NULL: they have no stamp
    uint64_t id_gap;   // up to so many ids lie between two of them
    bool is_padded;    // a property fills the node up to the store's limit
};

static struct ox_record *past_record_new(struct past past)
{
    struct ox_record *record = ox_record_new();
    OX_CLEANUP(ox_str_fini)
    struct ox_str all = {0};
    uint64_t random = 1;
    for (int64_t i = 0, id = 0; i < past.count; i++) {
        random = random * 6364136223846793005U + 1442695040888963407U;
        id += 1 + (int64_t)((random >> 25U) % (past.id_gap + 1));
        uint64_t bytes = past.bytes + (random >> 44U);
        assert_int_equal(ox_record_decode(record, ox_buf_empty()), OX_OK);
        ox_record_append_open(record, id);
        ox_record_seal(record, id, (int64_t)(bytes / 16000 + (random >> 30U) % 9999), bytes,
                       1000000000000 + (uint64_t)i * past.bytes / 10000 + (random >> 20U) % 9999);
        if (past.place)
            ox_record_stamp(record, (struct ox_location){0, id, id}, past.place);
        OX_CLEANUP(ox_buf_unref)
        struct ox_buf one = ox_record_encode(record, false, NULL);
        ox_str_add(&all, one.data, one.len);
    }
    assert_int_equal(ox_record_decode(record, ox_buf_static(all.data, all.len)), OX_OK);
    return record;
}

static void record_pad(struct ox_record *record, size_t bytes)
{
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf value = ox_record_encode(record, false, NULL);
    size_t len = bytes - value.len - 16;
    OX_CLEANUP(ox_free_ptr)
    char *text = memset(ox_malloc(len + 1), 'x', len);
    ox_record_set_property(record, "pad", text);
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
    ox_router_create_in(&w->router, &create, 0, ox_record_get(record, (size_t)past.count - 1).id, &owner);
    assert_int_equal(world_wait(w, &create.op), OX_OK);
    struct ox_append append = {.parts = {ox_buf_static("0", 1)}, .part_count = 1};
    world_op(w, &append.op);
    ox_ledger_append(create.ledger, &append);
    assert_int_equal(world_wait(w, &append.op), OX_OK);
    ox_ledger_release(create.ledger);
    ox_record_append_open(record, create.location.id);
    ox_record_stamp(record, create.location, "default");
    if (past.is_padded)
        record_pad(record, w->meta->write_bytes_max);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf value = ox_record_fit(ox_record_encode(record, false, NULL), w->meta->write_bytes_max);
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
    world_age(&w, (struct past){.count = 30000, .bytes = GIB});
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

static void count_intents(struct world *w, bool write, const char *path, struct ox_meta_fault *fault)
{
    (void)fault;
    if (!write || strcmp(path, PATH) != 0)
        return;
    *(size_t *)w->ctx = ox_map_count(&w->factory.held_intents);
    w->on_meta = NULL;
}

static void test_a_deletion_has_an_intent_for_each_ledger_before_it_drops_them(void **state)
{
    (void)state;
    struct world w;
    struct ox_op op;
    size_t intents = 0;
    world_init_shared(&w, 1);
    world_age(&w, (struct past){.count = 1200, .bytes = GIB});
    struct ox_mledger *ml = world_open(&w, NAME);
    w.ctx = &intents;
    w.on_meta = count_intents;
    world_op(&w, &op);
    ox_mledger_delete(ml, &op);
    assert_int_equal(world_wait(&w, &op), OX_OK);
    assert_int_equal(intents, 1202);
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
    struct ox_record *record = past_record_new((struct past){.count = 1000, .bytes = GIB, .place = "other"});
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

// ---- growth

static uint64_t segment_bytes(const struct ox_mledger *ml)
{
    return ox_ml_grow_limits(ml, (struct ox_ml_limits){.bytes = GIB}).bytes;
}

// Only the list in memory gets these ledgers.
static int64_t count_ledgers_for(uint64_t bytes)
{
    struct world w;
    world_init(&w, 1);
    struct ox_mledger *ml = world_open(&w, NAME);
    ox_mledger_set_retention(ml, -1, -1);
    while (ml->total_bytes < bytes) {
        uint64_t size = segment_bytes(ml);
        ml_list_add(ml, (struct ox_location){.id = ml_list_max(ml) + 1})->bytes = size;
    }
    int64_t count = (int64_t)ml->ledger_count;
    assert_int_equal(world_close(&w, ml), OX_OK);
    world_fini(&w);
    return count;
}

static void test_ten_years_at_ten_megabytes_a_second_fit_zookeeper(void **state)
{
    (void)state;
    int64_t loads = 3653, count = count_ledgers_for(UINT64_C(10000000) * 86400 * 3653) + loads;
    struct world w;
    world_init_shared(&w, 1);
    assert_int_equal(w.meta->write_bytes_max, OX_META_PORTABLE_BYTES_MAX);
    world_age(&w, (struct past){.count = count, .bytes = 64 * GIB, .place = "other", .id_gap = 5000});
    struct ox_mledger *ml = world_open(&w, NAME);
    world_fill(&w, ml, 1, 1);
    assert_int_equal(world_roll(&w, ml), OX_OK);
    print_message("%lld ledgers take %.0f %% of the limit\n", (long long)count, ox_ml_usage(ml) * 100);
    assert_false(ox_ml_is_at_limit(ml));
    assert_int_equal(world_close(&w, ml), OX_OK);
    world_fini(&w);
}

static const char *always_cold(void *ctx, const char *log)
{
    (void)ctx;
    (void)log;
    return "other";
}

static void test_retention_compaction_and_tiers_keep_their_sizes_until_the_node_is_at_risk(void **state)
{
    (void)state;
    for (int is_at_risk = 0; is_at_risk < 2; is_at_risk++) {
        struct world w;
        world_init_shared(&w, 1);
        world_age(&w, (struct past){.count = is_at_risk ? 25000 : 8000, .bytes = GIB});
        struct ox_mledger *ml = world_open(&w, NAME);
        assert_int_equal(segment_bytes(ml), is_at_risk ? 64 * GIB : ml->total_bytes / 256);
        uint64_t expected = is_at_risk ? 64 * GIB : GIB;
        ml->observer = &(struct ox_ml_observer){.needs_keys = true};
        assert_int_equal(segment_bytes(ml), expected);
        ml->observer = NULL;
        w.factory.cold_place = always_cold;
        assert_int_equal(segment_bytes(ml), expected);
        w.factory.cold_place = NULL;
        ox_mledger_set_retention(ml, -1, INT64_MAX);
        assert_int_equal(segment_bytes(ml), expected);
        assert_int_equal(world_close(&w, ml), OX_OK);
        world_fini(&w);
    }
}

static void test_an_old_log_rolls_over_later_until_a_limit_is_set(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 1);
    world_age(&w, (struct past){.count = 3000, .bytes = 64 * GIB}); // it began in 2001
    struct ox_mledger *ml = world_open(&w, NAME);
    world_fill(&w, ml, 1, 1);
    world_sleep(&w, 41 * OX_ML_DEFAULT_AGE_NS); // almost seven days
    assert_int_equal(w.factory.rollovers.value, 0);
    world_sleep(&w, 4 * OX_ML_DEFAULT_AGE_NS);
    assert_int_equal(w.factory.rollovers.value, 1);
    world_fill(&w, ml, 2, 1);
    ox_mledger_set_retention(ml, -1, INT64_MAX);
    world_sleep(&w, OX_ML_DEFAULT_AGE_NS / 10 * 11);
    assert_int_equal(w.factory.rollovers.value, 2);
    ox_mledger_set_retention(ml, -1, -1);
    w.factory.settings.ledger_entries_max = 2;
    world_fill(&w, ml, 3, 3);
    assert_int_equal(w.factory.rollovers.value, 3);
    assert_int_equal(world_close(&w, ml), OX_OK);
    world_fini(&w);
}

static int64_t no_first_offset(struct ox_ml_observer *o)
{
    (void)o;
    return -1;
}

static void test_a_limit_that_is_set_to_its_default_binds_a_kafka_log(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 1);
    struct ox_mledger *ml = world_open(&w, NAME);
    ml->observer = &(struct ox_ml_observer){.owns_retention = true, .first_offset = no_first_offset};
    struct ox_ml_limits limits = ml_limits(ml);
    assert_true(limits.entries > 50000 && limits.bytes > 2 * GIB && limits.age_ms > 14400000);
    w.factory.settings.ledger_entries_max = OX_ML_DEFAULT_ENTRIES;
    w.factory.settings.ledger_bytes_max = OX_ML_DEFAULT_BYTES;
    w.factory.settings.rollover_ns_max = OX_ML_DEFAULT_AGE_NS;
    limits = ml_limits(ml);
    assert_true(limits.entries == 50000 && limits.bytes == 2 * GIB && limits.age_ms == 14400000);
    ml->observer = NULL;
    assert_int_equal(world_close(&w, ml), OX_OK);
    world_fini(&w);
}

// ---- a node that has reached the store's limit

// The type in the node's header, or 0 if it has none.
static int node_type(struct world *w)
{
    int64_t version;
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf value = world_node(w, PATH, &version);
    return value.data[0] == OX_RECORD_MAGIC >> 8 ? value.data[7] : 0;
}

static enum ox_err set_property(struct world *w, struct ox_mledger *ml, const char *key, const char *value)
{
    struct ox_ml_property property;
    world_op(w, &property.op);
    ox_mledger_set_property(ml, &property, key, value);
    return world_wait(w, &property.op);
}

static void test_a_full_node_is_compressed_until_it_fits_again(void **state)
{
    (void)state;
    for (int is_guarded = 0; is_guarded < 2; is_guarded++) {
        struct world w;
        world_init_shared(&w, 1);
        world_age(&w, (struct past){.count = 100, .bytes = GIB, .place = is_guarded ? "other" : NULL, .is_padded = true});
        assert_int_equal(node_type(&w), 0);
        struct ox_mledger *ml = world_open(&w, NAME);
        assert_int_equal(node_type(&w), is_guarded ? OX_RECORD_TYPE_GUARDED_ZSTD : 3); // Pulsar's number for zstd
        world_fill(&w, ml, 1, 1);
        assert_int_equal(set_property(&w, ml, "mine", "1"), OX_E_TOO_BIG);
        assert_int_equal(set_property(&w, ml, "oxbow.configs", "{}"), OX_OK);
        assert_int_equal(world_close(&w, ml), OX_OK);
        ml = world_open(&w, NAME);
        OX_CLEANUP(ox_free_ptr)
        char *text = world_read_all(&w, ml, (struct ox_pos){101, 0});
        assert_string_equal(text, "0 1");
        ox_mledger_set_retention(ml, -1, 10 * GIB);
        world_settle(&w);
        assert_int_equal(node_type(&w), is_guarded ? OX_RECORD_TYPE_GUARDED : 0);
        assert_int_equal(world_close(&w, ml), OX_OK);
        world_fini(&w);
    }
}

static void test_a_guest_stops_producers_while_pulsar_can_still_write_the_node(void **state)
{
    (void)state;
    struct world w;
    bool is_guest = true;
    world_init_shared(&w, 1);
    w.factory.guest = &is_guest;
    world_age(&w, (struct past){.count = 42000, .bytes = GIB});
    struct ox_mledger *ml = world_open(&w, NAME);
    assert_int_equal(node_type(&w), 0);
    assert_true(ox_ml_is_at_limit(ml));
    is_guest = false;
    assert_false(ox_ml_is_at_limit(ml));
    assert_int_equal(world_close(&w, ml), OX_OK);
    world_fini(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_history_is_trimmed_in_batches_and_stays_counted),
        cmocka_unit_test(test_a_change_is_compared_without_the_other_ledgers),
        cmocka_unit_test(test_ten_years_at_ten_megabytes_a_second_fit_zookeeper),
        cmocka_unit_test(test_retention_compaction_and_tiers_keep_their_sizes_until_the_node_is_at_risk),
        cmocka_unit_test(test_an_old_log_rolls_over_later_until_a_limit_is_set),
        cmocka_unit_test(test_a_limit_that_is_set_to_its_default_binds_a_kafka_log),
        cmocka_unit_test(test_a_guest_stops_producers_while_pulsar_can_still_write_the_node),
        cmocka_unit_test(test_a_full_node_is_compressed_until_it_fits_again),
        cmocka_unit_test(test_a_deletion_has_an_intent_for_each_ledger_before_it_drops_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
