// timeout_test.c - requests that carry a timeout are answered by then, however long the storage takes.
#include "kafka/fixture.h"
#include "kafka/log/partition/rig_test.h"

#define TIMEOUT_MS 2000
#define OUTAGE_NS (60 * OX_SEC)

static void hold_storage(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                         struct ox_sim_place_fault *fault)
{
    (void)r, (void)call, (void)ledger, (void)entry;
    fault->after_ns = OUTAGE_NS;
}

// Sends a batch to partition 0 of "t", and a second one, unless it is empty, to partition 1.
static struct ox_kafka_call *produce_send(struct kafka_world *w, int32_t timeout_ms, struct ox_buf give_first,
                                          struct ox_buf give_second)
{
    struct oxk_produce_request_partition partitions[] = {{0, {&give_first, 1}}, {1, {&give_second, 1}}};
    struct oxk_produce_request_topic topic = {
        .name = "t", .partition_data = partitions, .n_partition_data = give_second.len ? 2 : 1};
    struct oxk_produce_request request = {.acks = -1, .timeout_ms = timeout_ms, .topic_data = &topic, .n_topic_data = 1};
    struct ox_kafka_call *call = kafka_send(w, 0, OX_KAFKA_API_PRODUCE, 12, &request);
    ox_buf_unref(&give_first);
    ox_buf_unref(&give_second);
    return call;
}

static struct ox_kafka_call *produce_one(struct kafka_world *w, int32_t timeout_ms, struct sender *from)
{
    return produce_send(w, timeout_ms, batch_of(&w->rig, from, "a"), ox_buf_empty());
}

static const struct oxk_produce_response_partition *produce_wait(struct kafka_world *w, struct ox_kafka_call *call)
{
    const struct oxk_produce_response *response = kafka_wait(w, call);
    return response->responses[0].partition_responses;
}

static void expect_timeout_since(struct kafka_world *w, uint64_t start_ns)
{
    assert_in_range(ox_sim_now(w->rig.sim) - start_ns, TIMEOUT_MS * OX_MS, TIMEOUT_MS * OX_MS + 100 * OX_MS);
}

// Three batches time out twice. Their third attempt, and a new batch, are stored once and in order.
static void expect_retries_in_order(struct kafka_world *w, int64_t first_offset)
{
    struct ox_kafka_call *calls[4];
    w->rig.on_place = hold_storage;
    for (int attempt = 0; attempt < 2; attempt++) {
        uint64_t start_ns = ox_sim_now(w->rig.sim);
        struct sender s = {.id = 1};
        for (size_t i = 0; i < 3; i++)
            calls[i] = produce_one(w, TIMEOUT_MS, &s);
        for (size_t i = 0; i < 3; i++) {
            const struct oxk_produce_response_partition *result = produce_wait(w, calls[i]);
            assert_int_equal(result->error_code, OX_KAFKA_REQUEST_TIMED_OUT);
            assert_int_equal(result->base_offset, -1);
        }
        kafka_ask(w, OX_KAFKA_API_METADATA, 12, &(struct oxk_metadata_request){0}); // on the same connection
        expect_timeout_since(w, start_ns);
    }
    w->rig.on_place = NULL;
    struct sender s = {.id = 1};
    for (size_t i = 0; i < 4; i++)
        calls[i] = produce_one(w, INT32_MAX, &s);
    for (size_t i = 0; i < 4; i++)
        assert_int_equal(produce_wait(w, calls[i])->base_offset, first_offset + (int64_t)i);
}

static void test_produce_times_out_during_the_write(void **state)
{
    struct kafka_world *w = *state;
    kafka_create_topic(w, "t", 1, NULL);
    assert_int_equal(produce_wait(w, produce_one(w, TIMEOUT_MS, NULL))->error_code, OX_KAFKA_NONE);
    expect_retries_in_order(w, 1);
}

static void test_produce_times_out_while_the_partition_loads(void **state)
{
    struct kafka_world *w = *state;
    kafka_create_topic(w, "t", 1, NULL);
    expect_retries_in_order(w, 0);
}

static void hold_creates(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                         struct ox_sim_place_fault *fault)
{
    if (call == OX_SIM_CALL_CREATE)
        hold_storage(r, call, ledger, entry, fault);
}

static void test_only_unfinished_partitions_time_out(void **state)
{
    struct kafka_world *w = *state;
    kafka_create_topic(w, "t", 2, NULL);
    assert_int_equal(produce_wait(w, produce_one(w, TIMEOUT_MS, NULL))->error_code, OX_KAFKA_NONE);
    w->rig.on_place = hold_creates;
    const struct oxk_produce_response_partition *results =
        produce_wait(w, produce_send(w, TIMEOUT_MS, batch_of(&w->rig, NULL, "a"), batch_of(&w->rig, NULL, "b")));
    assert_true(results[0].error_code == OX_KAFKA_NONE && results[0].base_offset == 1);
    assert_int_equal(results[1].error_code, OX_KAFKA_REQUEST_TIMED_OUT);
    w->rig.on_place = NULL; // the broker stops while the request is still running
}

static void test_timeout_does_not_lift_a_publish_rate(void **state)
{
    struct kafka_world *w = *state;
    w->rig.config.policies.publish.messages = 1;
    kafka_world_restart(w);
    kafka_create_topic(w, "t", 1, NULL);
    uint64_t start_ns = ox_sim_now(w->rig.sim);
    struct ox_buf batch = batch_of(&w->rig, NULL, "a b c d e f g h i j");
    assert_int_equal(produce_wait(w, produce_send(w, TIMEOUT_MS, batch, ox_buf_empty()))->error_code, OX_KAFKA_NONE);
    assert_true(ox_sim_now(w->rig.sim) - start_ns > 8 * OX_SEC);
}

static void slow_appends(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                         struct ox_sim_place_fault *fault)
{
    (void)r, (void)ledger, (void)entry;
    fault->after_ns = call == OX_SIM_CALL_APPEND ? 100 * OX_MS : 0;
}

static void test_tiny_timeouts_leave_time_for_a_write(void **state)
{
    struct kafka_world *w = *state;
    kafka_create_topic(w, "t", 1, NULL);
    w->rig.on_place = slow_appends;
    for (int32_t timeout_ms = -1; timeout_ms <= 1; timeout_ms++)
        assert_int_equal(produce_wait(w, produce_one(w, timeout_ms, NULL))->error_code, OX_KAFKA_NONE);
}

static int64_t earliest_offset(struct kafka_world *w, int32_t timeout_ms, int expected_error)
{
    struct oxk_list_offsets_request_partition partition = {0, -1, -2};
    struct oxk_list_offsets_request_topic topic = {"t", &partition, 1};
    struct oxk_list_offsets_request request = {.topics = &topic, .n_topics = 1, .timeout_ms = timeout_ms};
    const struct oxk_list_offsets_response *response = kafka_ask(w, OX_KAFKA_API_LIST_OFFSETS, 10, &request);
    assert_int_equal(response->topics[0].partitions[0].error_code, expected_error);
    return response->topics[0].partitions[0].offset;
}

static void test_list_offsets_and_delete_records_time_out(void **state)
{
    struct kafka_world *w = *state;
    kafka_create_topic(w, "t", 1, NULL);
    assert_int_equal(produce_wait(w, produce_one(w, TIMEOUT_MS, NULL))->error_code, OX_KAFKA_NONE);
    kafka_world_restart(w);
    w->rig.on_place = hold_storage;
    assert_int_equal(earliest_offset(w, TIMEOUT_MS, OX_KAFKA_REQUEST_TIMED_OUT), -1);

    uint64_t start_ns = ox_sim_now(w->rig.sim);
    struct oxk_delete_records_request_partition partition = {0, -1};
    struct oxk_delete_records_request_topic topic = {"t", &partition, 1};
    struct oxk_delete_records_request request = {.topics = &topic, .n_topics = 1, .timeout_ms = TIMEOUT_MS};
    const struct oxk_delete_records_response *response = kafka_ask(w, OX_KAFKA_API_DELETE_RECORDS, 2, &request);
    assert_int_equal(response->topics[0].partitions[0].error_code, OX_KAFKA_REQUEST_TIMED_OUT);
    assert_int_equal(response->topics[0].partitions[0].low_watermark, -1);
    expect_timeout_since(w, start_ns);

    w->rig.on_place = NULL;
    ox_sim_run_for(w->rig.sim, 2 * OUTAGE_NS);
    assert_int_equal(earliest_offset(w, TIMEOUT_MS, OX_KAFKA_NONE), 0); // the deletion had not begun in time
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        KAFKA_TEST(test_produce_times_out_during_the_write),
        KAFKA_TEST(test_produce_times_out_while_the_partition_loads),
        KAFKA_TEST(test_only_unfinished_partitions_time_out),
        KAFKA_TEST(test_timeout_does_not_lift_a_publish_rate),
        KAFKA_TEST(test_tiny_timeouts_leave_time_for_a_write),
        KAFKA_TEST(test_list_offsets_and_delete_records_time_out),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
