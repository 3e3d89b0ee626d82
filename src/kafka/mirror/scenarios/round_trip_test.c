// round_trip_test.c - what groups, transactional ids and changed topics keep when they move both ways.
#include "kafka/mirror/scenarios/written_back_test.h"

#define ZERO_BYTE "\xc0\x80"

static void commit(struct kafka_world *w, int64_t offset, const char *metadata)
{
    struct oxk_offset_commit_request request = OX_KAFKA_DEFAULTS(oxk_offset_commit_request);
    struct oxk_offset_commit_request_partition partition = {0, offset, -1, metadata};
    request.group_id = "g";
    request.topics = &(struct oxk_offset_commit_request_topic){.name = "t", .partitions = &partition, .n_partitions = 1};
    request.n_topics = 1;
    const struct oxk_offset_commit_response *response = kafka_ask(w, OX_KAFKA_API_OFFSET_COMMIT, 8, &request);
    assert_int_equal(response->topics->partitions->error_code, OX_KAFKA_NONE);
}

static const char *committed_metadata(struct kafka_world *w)
{
    struct oxk_offset_fetch_request_topic topic = {.name = "t", .partition_indexes = &(int32_t){0}, .n_partition_indexes = 1};
    struct oxk_offset_fetch_request request = {.group_id = "g", .topics = &topic, .n_topics = 1};
    const struct oxk_offset_fetch_response *response = kafka_ask(w, OX_KAFKA_API_OFFSET_FETCH, 7, &request);
    return response->topics->partitions->metadata;
}

static void test_offset_metadata_with_a_zero_byte_goes_both_ways(void **state)
{
    PAIR;
    kafka_create_topic(a, "t", 1, NULL);
    commit(a, 0, "there" ZERO_BYTE);
    DO(b, ADD, ONLY("t"));
    pass(b, 40000);
    assert_string_equal(committed_metadata(b), "there" ZERO_BYTE);
    DO(b, FORWARD, .config = &(struct ox_kv){0});
    promote(b);
    SEND(b, 0, (&(struct sender){.id = 7}), "a=1");
    commit(b, 1, "here" ZERO_BYTE);
    assert_level(a);
    assert_string_equal(committed_metadata(a), "here" ZERO_BYTE);
}

static struct sender start_producer(struct kafka_world *w, const char *id)
{
    struct oxk_init_producer_id_request request = {id, 60000, -1, -1, false, false};
    const struct oxk_init_producer_id_response *response = kafka_ask(w, OX_KAFKA_API_INIT_PRODUCER_ID, 4, &request);
    assert_int_equal(response->error_code, OX_KAFKA_NONE);
    return (struct sender){.id = response->producer_id, .epoch = response->producer_epoch};
}

static int16_t begin_transaction(struct kafka_world *w, const char *id, struct sender producer)
{
    struct oxk_add_offsets_to_txn_request request = {id, producer.id, producer.epoch, "g"};
    const struct oxk_add_offsets_to_txn_response *response = kafka_ask(w, OX_KAFKA_API_ADD_OFFSETS_TO_TXN, 3, &request);
    return response->error_code;
}

static void test_a_producer_that_was_replaced_at_the_source_stays_fenced_after_the_next_promotion(void **state)
{
    PAIR;
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv patterns = {0};
    ox_kv_add(&patterns, "x.*", "");
    forward(a, "t", NULL, NULL);
    DO(b, FORWARD, .config = &patterns);
    struct sender relayed = start_producer(b, "x1");
    promote(b);
    struct sender local = start_producer(b, "x2"), unrelated = start_producer(b, "y");
    assert_level(a);
    demote(b, NULL);
    start_producer(a, "x1");
    struct sender successor = start_producer(a, "x2");
    promote(b);
    assert_int_equal(begin_transaction(b, "x1", relayed), OX_KAFKA_PRODUCER_FENCED);
    assert_int_equal(begin_transaction(b, "x2", local), OX_KAFKA_INVALID_PRODUCER_ID_MAPPING);
    assert_int_equal(begin_transaction(b, "x2", successor), OX_KAFKA_NONE);
    assert_int_equal(begin_transaction(b, "y", unrelated), OX_KAFKA_NONE);
}

static void test_no_batch_goes_to_a_topic_that_the_source_has_created_again(void **state)
{
    PAIR;
    begin(a, NULL, NULL);
    SEND(b, 0, NULL, "a=1");
    pass(b, 1000);
    struct oxk_delete_topics_request_topic topic = {.name = "t"};
    kafka_ask(a, OX_KAFKA_API_DELETE_TOPICS, 6, &(struct oxk_delete_topics_request){&topic, 1, .timeout_ms = 5000});
    kafka_create_topic(a, "t", 1, NULL);
    SEND(b, 0, NULL, "b=1");
    pass(b, 40000);
    assert_int_equal(PART(a, 0)->end, 0);
    assert_non_null(strstr(progress(b).error, "deleted and re-created at the source"));
}

static void test_the_last_demotion_leaves_no_new_topic_behind(void **state)
{
    PAIR;
    begin(a, NULL, NULL);
    kafka_create_topic(a, "u", 1, NULL);
    append(a, partition_named(a, "u", 0), OX_FROM_PRODUCER, batch_of(&a->rig, NULL, "a=1"));
    kafka_create_topic(b, "u", 1, NULL);
    configure(b, OX_MIRROR_TOPICS_INCLUDE, "u");
    pass(b, 10000);
    demote(b, "the new topic u has not been written back");
    configure(b, OX_MIRROR_TOPICS_EXCLUDE, "u");
    demote(b, NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        PAIR_TEST(test_offset_metadata_with_a_zero_byte_goes_both_ways),
        PAIR_TEST(test_a_producer_that_was_replaced_at_the_source_stays_fenced_after_the_next_promotion),
        PAIR_TEST(test_no_batch_goes_to_a_topic_that_the_source_has_created_again),
        PAIR_TEST(test_the_last_demotion_leaves_no_new_topic_behind),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
