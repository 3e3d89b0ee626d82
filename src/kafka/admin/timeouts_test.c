// timeouts_test.c - requests that change topics are answered by their timeout while the metadata store is slow.
#include <stdio.h>
#include <string.h>

#include "kafka/fixture.h"
#include "kafka/server/each.h"

#define TIMEOUT_MS 2000
#define OUTAGE_NS (20 * OX_SEC)
#define TOPICS \
    (3 * (size_t)OX_KAFKA_EACH_WEIGHT_MAX) // the slow one is in the middle, out of reach of the first and the last
#define SLOW (TOPICS / 2)

static void hold_slow_topic(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault)
{
    (void)f;
    fault->after_ns = write && strstr(path, "slow") ? OUTAGE_NS : 0;
}

static const void *ask_in_outage(struct kafka_world *w, enum ox_kafka_api_key key, int version, const void *request)
{
    uint64_t start_ns = ox_sim_now(w->rig.sim);
    __auto_type choose = w->rig.meta_faults.choose;
    w->rig.meta_faults.choose = hold_slow_topic;
    const void *response = kafka_ask(w, key, version, request);
    assert_in_range(ox_sim_now(w->rig.sim) - start_ns, TIMEOUT_MS * OX_MS, TIMEOUT_MS * OX_MS + 100 * OX_MS);
    w->rig.meta_faults.choose = choose;
    ox_sim_run_for(w->rig.sim, 2 * OUTAGE_NS);
    return response;
}

// The first topic has its result. The slow one and those after it have timed out.
#define EXPECT_RESULTS(results, count)                                             \
    do {                                                                           \
        assert_int_equal(count, TOPICS);                                           \
        assert_int_equal((results)[0].error_code, OX_KAFKA_NONE);                  \
        for (size_t i = SLOW; i < TOPICS; i++)                                     \
            assert_int_equal((results)[i].error_code, OX_KAFKA_REQUEST_TIMED_OUT); \
        assert_string_equal((results)[TOPICS - 1].name, "last");                   \
    } while (0)

static size_t partitions_of(struct kafka_world *w, const char *name)
{
    struct oxk_metadata_request request = {.topics = &(struct oxk_metadata_request_topic){.name = name}, .n_topics = 1};
    const struct oxk_metadata_response *response = kafka_ask(w, OX_KAFKA_API_METADATA, 12, &request);
    return response->topics[0].n_partitions;
}

static const char *name_at(char numbered[TOPICS][8], size_t i)
{
    snprintf(numbered[i], sizeof numbered[i], "t%u", (uint8_t)i);
    return i == SLOW ? "slow" : i == TOPICS - 1 ? "last" : numbered[i];
}

static void test_create_topics_times_out(void **state)
{
    struct oxk_create_topics_request_topic topics[TOPICS];
    char names[TOPICS][8];
    for (size_t i = 0; i < TOPICS; i++)
        topics[i] = (struct oxk_create_topics_request_topic){
            .name = name_at(names, i), .num_partitions = 1, .replication_factor = 1};
    struct oxk_create_topics_request request = {.topics = topics, .n_topics = TOPICS, .timeout_ms = TIMEOUT_MS};
    const struct oxk_create_topics_response *response = ask_in_outage(*state, OX_KAFKA_API_CREATE_TOPICS, 7, &request);
    EXPECT_RESULTS(response->topics, response->n_topics);
    assert_int_equal(partitions_of(*state, "slow"), 1);
    assert_int_equal(partitions_of(*state, "last"), 0);
}

static void test_create_partitions_times_out(void **state)
{
    struct oxk_create_partitions_request_topic topics[TOPICS];
    char names[TOPICS][8];
    for (size_t i = 0; i < TOPICS; i++) {
        kafka_create_topic(*state, name_at(names, i), 1, NULL);
        topics[i] = (struct oxk_create_partitions_request_topic){.name = name_at(names, i), .count = 2};
    }
    struct oxk_create_partitions_request request = {.topics = topics, .n_topics = TOPICS, .timeout_ms = TIMEOUT_MS};
    const struct oxk_create_partitions_response *response =
        ask_in_outage(*state, OX_KAFKA_API_CREATE_PARTITIONS, 3, &request);
    EXPECT_RESULTS(response->results, response->n_results);
}

static void test_delete_topics_begins_no_deletion_after_its_timeout(void **state)
{
    struct oxk_delete_topics_request_topic topics[TOPICS];
    char names[TOPICS][8];
    for (size_t i = 0; i < TOPICS; i++) {
        kafka_create_topic(*state, name_at(names, i), 1, NULL);
        topics[i] = (struct oxk_delete_topics_request_topic){.name = name_at(names, i)};
    }
    struct oxk_delete_topics_request request = {.topics = topics, .n_topics = TOPICS, .timeout_ms = TIMEOUT_MS};
    const struct oxk_delete_topics_response *response = ask_in_outage(*state, OX_KAFKA_API_DELETE_TOPICS, 6, &request);
    EXPECT_RESULTS(response->responses, response->n_responses);
    assert_int_equal(partitions_of(*state, "slow"), 0);
    assert_int_equal(partitions_of(*state, "last"), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        KAFKA_TEST(test_create_topics_times_out),
        KAFKA_TEST(test_create_partitions_times_out),
        KAFKA_TEST(test_delete_topics_begins_no_deletion_after_its_timeout),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
