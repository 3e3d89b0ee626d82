// listing_test.c - which keys are snapshots, and which of them a writer deletes.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/text.h"
#include "recovery/snapshots/listing.h"

#define MINUTE_MS UINT64_C(60000)
#define HOUR_MS (60 * MINUTE_MS)
#define DAY_MS (24 * HOUR_MS)
#define MIDNIGHT_MS (20000 * DAY_MS)

static struct snapshot_list list_of(const struct ox_kv *keys)
{
    struct snapshot_list list = {0};
    for (size_t i = 0; i < keys->count; i++)
        snapshot_list_add(&list, keys->pairs[i].key, 10);
    return list;
}

// Stores the next snapshot's two parts, and its manifest if it is complete.
static struct snapshot_info store(struct ox_kv *keys, uint64_t now_ms, bool is_complete)
{
    OX_CLEANUP(snapshot_list_fini)
    struct snapshot_list list = list_of(keys);
    struct snapshot_info s = snapshot_list_next(&list, now_ms, UINT64_MAX - now_ms);
    char key[80];
    for (size_t part = 0; part < 2; part++) {
        (void)snprintf(key, sizeof key, SNAPSHOT_PART_KEY, s.name, part);
        ox_kv_add(keys, key, "");
    }
    (void)snprintf(key, sizeof key, SNAPSHOT_MANIFEST_KEY, s.name);
    if (is_complete)
        ox_kv_add(keys, key, "");
    return s;
}

static void prune(struct ox_kv *keys, const struct snapshot_info *own)
{
    OX_CLEANUP(snapshot_list_fini)
    struct snapshot_list list = list_of(keys);
    struct ox_kv manifests = {0}, parts = {0};
    snapshot_list_prune(&list, snapshot_list_find(&list, own->name), keys, &manifests, &parts);
    for (size_t i = 0; i < manifests.count; i++) {
        assert_non_null(strstr(manifests.pairs[i].key, "/manifest"));
        ox_kv_remove(keys, manifests.pairs[i].key);
    }
    for (size_t i = 0; i < parts.count; i++) {
        assert_non_null(strstr(parts.pairs[i].key, "/part-"));
        ox_kv_remove(keys, parts.pairs[i].key);
    }
    ox_kv_fini(&manifests);
    ox_kv_fini(&parts);
}

static void take(struct ox_kv *keys, uint64_t now_ms)
{
    struct snapshot_info own = store(keys, now_ms, true);
    prune(keys, &own);
}

// `expected` has the numbers from the newest on. A question mark follows that of an unfinished snapshot.
static void expect_kept(const struct ox_kv *keys, const char *expected)
{
    OX_CLEANUP(snapshot_list_fini)
    struct snapshot_list list = list_of(keys);
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    for (size_t i = 0; i < list.count; i++) {
        assert_int_equal(list.items[i].parts, 2);
        ox_str_addf(&text, "%s%u%s", i ? " " : "", (unsigned)list.items[i].number, list.items[i].is_complete ? "" : "?");
    }
    assert_string_equal(ox_str_get(&text), expected);
}

static void test_listing_groups_keys_in_any_order(void **state)
{
    static const char *const keys[] = {
        "0000000002-0000000000005-00000000000000ff/part-00000", "0000000010-0000000000001-0000000000000000/part-00000",
        "0000000001-0000000000009-0000000000000000/manifest", "0000000002-0000000000005-00000000000000ff/manifest",
        "0000000002-0000000000005-00000000000000ff/part-00001"};
    (void)state;
    OX_CLEANUP(snapshot_list_fini)
    struct snapshot_list list = {0};
    assert_int_equal(snapshot_list_next(&list, 7, 1).number, 1);
    for (size_t i = 0; i < OX_COUNT(keys); i++)
        snapshot_list_add(&list, keys[i], 10);
    const struct snapshot_info *newest = snapshot_list_find_complete(&list, NULL);
    assert_int_equal(list.count, 3);
    assert_true(newest->number == 2 && newest->taken_ms == 5 && newest->parts == 2 && newest->bytes == 30);
    assert_int_equal(snapshot_list_find_complete(&list, newest)->number, 1);
    assert_null(snapshot_list_find_complete(&list, &list.items[2]));
    assert_string_equal(snapshot_list_next(&list, 7, 0xab).name, "0000000011-0000000000007-00000000000000ab");
}

static void test_listing_leaves_other_keys_alone(void **state)
{
    static const char *const others[] = {"",
                                         "notes.txt",
                                         "0000000001-0000000000001-0000000000000000",
                                         "0000000001-0000000000001-0000000000000000/",
                                         "0000000001-0000000000001-0000000000000000/manifest.old",
                                         "0000000001-0000000000001-00000000000000AB/manifest",
                                         "+000000001-0000000000001-0000000000000000/manifest",
                                         "00000000001-000000000001-0000000000000000/manifest",
                                         "copy/0000000001-0000000000001-0000000000000000/manifest"};
    (void)state;
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv keys = {0};
    for (size_t i = 0; i < OX_COUNT(others); i++)
        ox_kv_add(&keys, others[i], "");
    expect_kept(&keys, "");
    for (uint64_t i = 0; i < 5; i++)
        take(&keys, MIDNIGHT_MS + i);
    expect_kept(&keys, "5 4 3");
    assert_int_equal(keys.count, OX_COUNT(others) + 9);
}

static void test_prune_keeps_the_last_of_two_hours_and_two_days(void **state)
{
    (void)state;
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv keys = {0};
    for (uint64_t hour = 0; hour < 4 * 24 + 12; hour++) {
        take(&keys, MIDNIGHT_MS + hour * HOUR_MS);
        assert_in_range(keys.count, 3 * OX_MIN(hour + 1, 3), 3 * 5);
    }
    expect_kept(&keys, "108 107 106 96 72");
    for (uint64_t minute = 0; minute < 50; minute++) // a burst of changes
        take(&keys, MIDNIGHT_MS + 108 * HOUR_MS + minute * MINUTE_MS);
    expect_kept(&keys, "158 157 156 108 107 96 72");
}

static void test_prune_counts_only_complete_snapshots(void **state)
{
    (void)state;
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv keys = {0};
    take(&keys, MIDNIGHT_MS);
    take(&keys, MIDNIGHT_MS + 1);
    for (uint64_t i = 2; i < 5; i++)
        store(&keys, MIDNIGHT_MS + i, false);
    take(&keys, MIDNIGHT_MS + 5);
    expect_kept(&keys, "6 5? 4? 3? 2 1");
}

static void test_prune_waits_for_an_unfinished_snapshot(void **state)
{
    (void)state;
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv keys = {0};
    store(&keys, MIDNIGHT_MS, false);
    store(&keys, MIDNIGHT_MS + 400 * DAY_MS, false); // by a broker whose clock was wrong
    take(&keys, MIDNIGHT_MS + 2 * HOUR_MS - 1);
    expect_kept(&keys, "3 1?");
    take(&keys, MIDNIGHT_MS + 2 * HOUR_MS);
    expect_kept(&keys, "4 3");
}

static void test_prune_by_a_slow_writer_spares_newer_snapshots(void **state)
{
    (void)state;
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv keys = {0};
    struct snapshot_info slow = store(&keys, MIDNIGHT_MS + DAY_MS, true);
    store(&keys, MIDNIGHT_MS, false);
    for (uint64_t i = 0; i < 5; i++)
        store(&keys, MIDNIGHT_MS + i, true);
    prune(&keys, &slow);
    expect_kept(&keys, "7 6 5 4 3 2? 1");
}

static void test_prune_is_bounded_while_the_clock_jumps(void **state)
{
    (void)state;
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv keys = {0};
    for (uint64_t i = 0; i < 40; i++)
        take(&keys, MIDNIGHT_MS - i % 3 * 400 * DAY_MS);
    expect_kept(&keys, "40 39 38");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_listing_groups_keys_in_any_order),
        cmocka_unit_test(test_listing_leaves_other_keys_alone),
        cmocka_unit_test(test_prune_keeps_the_last_of_two_hours_and_two_days),
        cmocka_unit_test(test_prune_counts_only_complete_snapshots),
        cmocka_unit_test(test_prune_waits_for_an_unfinished_snapshot),
        cmocka_unit_test(test_prune_by_a_slow_writer_spares_newer_snapshots),
        cmocka_unit_test(test_prune_is_bounded_while_the_clock_jumps),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
