// archive_test.c - a copy whose retention does not follow the source keeps what the source deletes.
#include "broker/policy/topic_policies.h"
#include "kafka/mirror/scenarios/pair_test.h"

#define TRANSACTION(producer) (&(struct sender){.id = (producer), .attributes = OX_KBATCH_TRANSACTIONAL})
#define MINUTE_MS UINT64_C(60000)

static void start_archive(struct kafka_world *from, struct kafka_world *to, const char *retention_ms, int records)
{
    configure(to, OX_MIRROR_CONFIGS_EXCLUDE, "retention.*");
    start(from, to, 1, records);
    assert_int_equal(set_config(to, "retention.ms", retention_ms), OX_KAFKA_NONE);
}

// The copy begins at `start`, and has all that the source has.
static void assert_archived(struct kafka_world *from, struct kafka_world *to, int64_t start)
{
    pass(to, 10000);
    await_state(to, "MIRRORING");
    struct ox_partition *source = PART(from, 0), *copy = PART(to, 0);
    assert_int_equal(copy->start, start);
    assert_int_equal(copy->stable, source->stable);
    assert_int_equal(copy->end, source->end);
    assert_same_bytes(log_bytes(from, source, source->start), log_bytes(to, copy, source->start));
}

static void test_an_archive_keeps_what_the_source_deletes(void **state)
{
    PAIR;
    start_archive(a, b, "-1", 10);
    struct ox_str all = log_bytes(a, PART(a, 0), 0);
    delete_before(a, 4);
    assert_archived(a, b, 0);
    delete_before(a, 10);
    pass(b, 10000);
    kafka_world_crash(b);
    assert_archived(a, b, 0);
    assert_same_bytes(log_bytes(b, PART(b, 0), 0), all);
    fill(a, 2);
    assert_archived(a, b, 0);
    assert_int_equal(shown(b, 0, "gaps").number, 0);
    fail_over(b);
    pass(b, 10000);
    assert_int_equal(PART(b, 0)->start, 0);
}

static void test_an_archive_deletes_what_has_expired_in_both_clusters(void **state)
{
    PAIR;
    start_archive(a, b, "60000", 10);
    delete_before(a, 4);
    assert_archived(a, b, 0);
    assert_non_null(strstr(shown(b, -1, "warning").text, "retention.ms is 60000 here and 604800000 there"));
    pass(b, 7 * MINUTE_MS);
    assert_archived(a, b, 4);
    assert_int_equal(set_config(b, "retention.ms", "-1"), OX_KAFKA_NONE);
    delete_before(a, 6);
    pass(b, 30000);
    assert_archived(a, b, 4);
    assert_string_equal(shown(b, -1, "warning").text, "");
}

static enum ox_err try_exclude(struct kafka_world *w, const char *configs)
{
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv config = {0};
    ox_kv_add(&config, OX_MIRROR_CONFIGS_EXCLUDE, configs);
    return TRY(w, CONFIGURE, .config = &config);
}

// The copy has no config of its own: Kafka's default retention keeps its archive.
static void test_an_exclusion_ends_only_once_the_archive_has_expired(void **state)
{
    PAIR;
    start_archive(a, b, NULL, 10);
    DO(b, PAUSE);
    pass(b, 5000);
    delete_before(a, 4);
    assert_err(try_exclude(b, ""), CONFLICT);
    DO(b, RESUME);
    assert_archived(a, b, 0);
    assert_err(try_exclude(b, "max.message.bytes"), CONFLICT);
    assert_err(try_exclude(b, "retention.bytes"), CONFLICT);
    assert_err(try_exclude(b, "retention.*,max.message.bytes"), OK);
    kafka_world_crash(b);
    assert_int_not_equal(try_exclude(b, ""), OX_OK);
    assert_archived(a, b, 0);
    assert_int_equal(set_config(b, "retention.ms", "1000"), OX_KAFKA_NONE);
    assert_archived(a, b, 4);
    assert_err(try_exclude(b, ""), OK);
    delete_before(a, 6);
    assert_archived(a, b, 6);
}

static void test_an_exclusion_does_not_end_during_a_failover(void **state)
{
    PAIR;
    start_archive(a, b, "-1", 10);
    delete_before(a, 4);
    assert_archived(a, b, 0);
    DO(b, REMOVE);
    assert_err(try_exclude(b, ""), CONFLICT);
    await_state(b, "STOPPED");
    assert_err(try_exclude(b, ""), OK);
}

static void test_an_archive_is_added_again_only_with_its_exclusion(void **state)
{
    PAIR;
    start_archive(a, b, "-1", 10);
    delete_before(a, 4);
    assert_archived(a, b, 0);
    fail_over(b);
    assert_err(try_exclude(b, "retention.bytes"), OK);
    kafka_world_crash(b);
    await_state(b, "STOPPED");
    assert_err(TRY(b, ADD), CONFLICT);
    assert_err(TRY(b, ADD, .truncate = true), CONFLICT);
    assert_err(try_exclude(b, "retention.*"), OK);
    DO(b, ADD);
    assert_err(try_exclude(b, ""), CONFLICT);
    assert_archived(a, b, 0);
}

static void test_a_former_archive_is_added_like_any_topic(void **state)
{
    PAIR;
    start_archive(a, b, "-1", 10);
    assert_archived(a, b, 0);
    assert_err(try_exclude(b, ""), OK);
    fail_over(b);
    delete_before(a, 4);
    DO(b, ADD);
    assert_archived(a, b, 4);
}

static enum ox_err retain_for_ever(struct ox_topic_policies_update *u, json_t *policies)
{
    (void)u;
    json_object_set_new(policies, "retentionPolicies",
                        json_pack("{s:i, s:i}", "retentionTimeInMinutes", -1, "retentionSizeInMB", -1));
    return OX_OK;
}

static void test_a_longer_pulsar_policy_ends_the_warning(void **state)
{
    PAIR;
    start_archive(a, b, "60000", 10);
    pass(b, 10000);
    assert_non_null(strstr(shown(b, -1, "warning").text, "keeps less"));
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name;
    ox_kafka_name_to_broker(&name, "t");
    struct ox_topic_policies_update update = {.change = retain_for_ever};
    rig_op(&b->rig, &update.op);
    ox_topic_policies_update(&b->rig.shard, &update, &name);
    assert_err(rig_wait(&b->rig, &update.op), OK);
    pass(b, 10000);
    assert_string_equal(shown(b, -1, "warning").text, "");
}

static void test_a_new_archive_begins_where_the_source_does(void **state)
{
    PAIR;
    configure(b, OX_MIRROR_CONFIGS_EXCLUDE, "retention.*");
    kafka_create_topic(a, "t", 1, NULL);
    fill(a, 10);
    delete_before(a, 4);
    DO(b, ADD);
    assert_archived(a, b, 4);
    delete_before(a, 6);
    assert_archived(a, b, 4);
}

static void test_an_excluded_size_makes_an_archive_too(void **state)
{
    PAIR;
    configure(b, OX_MIRROR_CONFIGS_EXCLUDE, "retention.bytes");
    start(a, b, 1, 10);
    delete_before(a, 4);
    assert_archived(a, b, 0);
}

static void test_an_excluded_policy_makes_an_archive_too(void **state)
{
    PAIR;
    configure(b, OX_MIRROR_CONFIGS_EXCLUDE, "cleanup.policy");
    start(a, b, 1, 10);
    delete_before(a, 4);
    assert_archived(a, b, 0);
}

static void test_a_copy_that_would_delete_a_compacted_sources_keys_gets_a_warning(void **state)
{
    PAIR;
    configure(b, OX_MIRROR_CONFIGS_EXCLUDE, "cleanup.policy");
    kafka_create_topic(a, "t", 1, "cleanup.policy", "compact", NULL);
    DO(b, ADD);
    pass(b, 40000);
    assert_non_null(strstr(shown(b, -1, "warning").text, "retention.ms is 604800000 here and -1 there"));
    assert_int_equal(set_config(b, "cleanup.policy", "compact"), OX_KAFKA_NONE);
    pass(b, 40000);
    assert_string_equal(shown(b, -1, "warning").text, "");
}

// The source deletes the offsets up to `to` while the copy is paused, and has later records.
static void overtake(struct kafka_world *from, struct kafka_world *copy, int64_t to)
{
    pass(copy, 5000);
    DO(copy, PAUSE);
    pass(copy, 5000);
    COMMIT(from, 0, 7);
    COMMIT(from, 0, 8);
    fill(from, 5);
    delete_before(from, to);
    DO(copy, RESUME);
}

static size_t count_aborted(struct kafka_world *w)
{
    struct ox_partition_read read = {.limit = PART(w, 0)->end, .bytes_max = INT32_MAX};
    rig_op(&w->rig, &read.op);
    ox_partition_read(PART(w, 0), &read);
    assert_err(rig_wait(&w->rig, &read.op), OK);
    size_t count = read.aborted.count;
    ox_partition_read_fini(&read);
    return count;
}

static void test_a_gap_keeps_the_archive_and_aborts_its_open_transactions(void **state)
{
    PAIR;
    start_archive(a, b, "-1", 3);
    SEND(a, 0, TRANSACTION(7), "open");
    SEND(a, 0, TRANSACTION(8), "open");
    overtake(a, b, 9);
    assert_archived(a, b, 0);
    kafka_world_crash(b);
    SEND(a, 0, (&(struct sender){.id = 7, .sequence = 1, .attributes = OX_KBATCH_TRANSACTIONAL}), "next");
    COMMIT(a, 0, 7);
    assert_archived(a, b, 0);
    assert_int_equal(shown(b, 0, "gapRecords").number, 4);
    assert_int_equal(count_aborted(b), 2);
}

static void test_a_gap_without_room_for_the_markers_waits_for_the_operator(void **state)
{
    PAIR;
    start_archive(a, b, "-1", 3);
    SEND(a, 0, TRANSACTION(7), "open");
    SEND(a, 0, TRANSACTION(8), "open");
    overtake(a, b, 6);
    await_state(b, "FAILED");
    assert_non_null(strstr(shown(b, 0, "error").text, "recover --truncate"));
    assert_int_equal(PART(b, 0)->start, 0);
    DO(b, RECOVER, .truncate = true);
    assert_archived(a, b, 6);
    assert_int_equal(shown(b, 0, "divergentRecords").number, 5);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        PAIR_TEST(test_an_archive_keeps_what_the_source_deletes),
        PAIR_TEST(test_an_archive_deletes_what_has_expired_in_both_clusters),
        PAIR_TEST(test_an_exclusion_ends_only_once_the_archive_has_expired),
        PAIR_TEST(test_an_exclusion_does_not_end_during_a_failover),
        PAIR_TEST(test_an_archive_is_added_again_only_with_its_exclusion),
        PAIR_TEST(test_a_former_archive_is_added_like_any_topic),
        PAIR_TEST(test_a_longer_pulsar_policy_ends_the_warning),
        PAIR_TEST(test_a_new_archive_begins_where_the_source_does),
        PAIR_TEST(test_an_excluded_size_makes_an_archive_too),
        PAIR_TEST(test_an_excluded_policy_makes_an_archive_too),
        PAIR_TEST(test_a_copy_that_would_delete_a_compacted_sources_keys_gets_a_warning),
        PAIR_TEST(test_a_gap_keeps_the_archive_and_aborts_its_open_transactions),
        PAIR_TEST(test_a_gap_without_room_for_the_markers_waits_for_the_operator),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
