// many_topics_test.c - how many metadata calls it takes to create, load and delete many topics, and how many are in series.
//
// Every call takes TRIP_NS of simulated time and nothing else takes nearly as long, so the clock counts those in series.
#include <stdio.h>

#include "base/text.h"
#include "kafka/fixture.h"
#include "kafka/log/rig_test.h"
#include "kafka/server/each.h"
#include "kafka/topics/catalog.h"

#define TOPICS 640
#define TRIP_NS (10 * OX_MS)

struct tally {
    size_t calls, writes;
    size_t listings;     // of all topics
    size_t place_checks; // calls for the identity of the storage
    size_t trips;        // in series
};

struct many {
    struct kafka_world w;
    struct tally tally;
    uint64_t since_ns;
    char names[TOPICS][8];
};

static void many_count(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault)
{
    struct tally *t = &CONTAINER_OF(f, struct many, w.rig.meta_faults)->tally;
    t->calls++;
    t->writes += write;
    t->listings += ox_ends_with(path, "/persistent");
    t->place_checks += ox_starts_with(path, "/oxbow/places/");
    fault->after_ns = TRIP_NS;
}

// Returns the counts since the last call. They include the work that follows a response.
static struct tally many_take(struct many *m)
{
    size_t trips = (ox_sim_now(m->w.rig.sim) - m->since_ns) / TRIP_NS;
    ox_sim_run_for(m->w.rig.sim, OX_SEC);
    struct tally t = m->tally;
    t.trips = trips;
    m->tally = (struct tally){0};
    m->since_ns = ox_sim_now(m->w.rig.sim);
    return t;
}

static int many_setup(void **state)
{
    struct many *m = *state = ox_malloc(sizeof *m);
    kafka_world_init(&m->w);
    for (size_t i = 0; i < TOPICS; i++)
        snprintf(m->names[i], sizeof m->names[i], "t%u", (uint16_t)i);
    kafka_ask(&m->w, OX_KAFKA_API_METADATA, 12, &(struct oxk_metadata_request){0});
    m->w.rig.meta_faults.choose = many_count;
    many_take(m);
    return 0;
}

static int many_teardown(void **state)
{
    struct many *m = *state;
    kafka_world_fini(&m->w);
    ox_free(m);
    return 0;
}

// Asks for `count` topics in one request, and returns how many were created. Those must be the first.
static size_t many_create(struct many *m, size_t from, size_t count, int32_t partitions)
{
    struct oxk_create_topics_request_topic topics[TOPICS];
    for (size_t i = 0; i < count; i++)
        topics[i] = (struct oxk_create_topics_request_topic){
            .name = m->names[from + i], .num_partitions = partitions, .replication_factor = 1};
    struct oxk_create_topics_request request = {.topics = topics, .n_topics = count};
    const struct oxk_create_topics_response *response = kafka_ask(&m->w, OX_KAFKA_API_CREATE_TOPICS, 7, &request);
    assert_int_equal(response->n_topics, count);
    size_t created = 0;
    for (size_t i = 0; i < count; i++) {
        const struct oxk_create_topics_response_topic *result = &response->topics[i];
        assert_string_equal(result->name, topics[i].name);
        if (result->error_code) {
            assert_int_equal(result->error_code, OX_KAFKA_POLICY_VIOLATION);
            continue;
        }
        assert_int_equal(created++, i);
        assert_true(ox_kafka_uuid_equal(result->topic_id, ox_kafka_topic_find(&m->w.kafka, result->name)->id));
    }
    return created;
}

// Stores a record in the first partition of each topic.
static void many_write(struct many *m)
{
    struct ox_buf batch = batch_of(&m->w.rig, NULL, "a");
    struct oxk_produce_request_partition partition = {0, {&batch, 1}};
    struct oxk_produce_request_topic topics[TOPICS];
    for (size_t i = 0; i < TOPICS; i++)
        topics[i] =
            (struct oxk_produce_request_topic){.name = m->names[i], .partition_data = &partition, .n_partition_data = 1};
    struct oxk_produce_request request = {.acks = -1, .topic_data = topics, .n_topic_data = TOPICS};
    const struct oxk_produce_response *response = kafka_ask(&m->w, OX_KAFKA_API_PRODUCE, 12, &request);
    for (size_t i = 0; i < TOPICS; i++)
        assert_int_equal(response->responses[i].partition_responses->error_code, OX_KAFKA_NONE);
    ox_buf_unref(&batch);
}

static const struct oxk_delete_topics_response_topic *many_delete(struct many *m,
                                                                  struct oxk_delete_topics_request_topic *topics, size_t count)
{
    struct oxk_delete_topics_request request = {.topics = topics, .n_topics = count};
    const struct oxk_delete_topics_response *response = kafka_ask(&m->w, OX_KAFKA_API_DELETE_TOPICS, 6, &request);
    assert_int_equal(response->n_responses, count);
    return response->responses;
}

static void test_one_request_creates_its_topics_side_by_side(void **state)
{
    assert_int_equal(many_create(*state, 0, TOPICS, 1), TOPICS);
    struct tally t = many_take(*state);
    assert_int_equal(t.writes, TOPICS);
    assert_in_range(t.calls, 0, 13 * TOPICS);
    assert_in_range(t.listings, 0, TOPICS / 20);
    assert_in_range(t.trips, TOPICS / OX_KAFKA_EACH_WEIGHT_MAX, TOPICS / 5);
}

static void test_large_topics_take_one_write_each(void **state)
{
    assert_int_equal(many_create(*state, 0, 10, 100), 10);
    struct tally t = many_take(*state);
    assert_int_equal(t.writes, 10);
    assert_in_range(t.trips, 0, 10 * 12);
}

static void test_first_writes_and_a_restart_handle_topics_side_by_side(void **state)
{
    struct many *m = *state;
    many_create(m, 0, TOPICS, 1);
    many_take(m);
    many_write(m);
    struct tally t = many_take(m);
    assert_in_range(t.calls, 0, 9 * TOPICS);
    assert_in_range(t.trips, 0, 30);
    kafka_world_restart(&m->w);
    many_write(m);
    t = many_take(m);
    assert_in_range(t.calls, 0, 10 * TOPICS);
    assert_in_range(t.listings, 0, 4);
    assert_in_range(t.trips, 0, TOPICS / 2);
}

static void test_first_logs_record_the_identity_of_the_storage_once(void **state)
{
    struct many *m = *state;
    struct rig *r = &m->w.rig;
    struct ox_ml_open opens[20] = {0};
    for (size_t i = 0; i < OX_COUNT(opens); i++) {
        rig_op(r, &opens[i].op);
        ox_mledger_open(&r->factory, &opens[i], m->names[i], false);
    }
    for (size_t i = 0; i < OX_COUNT(opens); i++)
        assert_int_equal(rig_wait(r, &opens[i].op), OX_E_NOT_FOUND);
    assert_int_equal(many_take(m).place_checks, 3); // it is missing, is written, and is read back
}

static void test_one_request_deletes_its_topics_side_by_side(void **state)
{
    struct many *m = *state;
    struct oxk_delete_topics_request_topic topics[TOPICS];
    for (size_t i = 0; i < TOPICS; i++)
        topics[i] = (struct oxk_delete_topics_request_topic){.name = m->names[i]};
    many_create(m, 0, TOPICS, 1);
    many_write(m);
    many_take(m);
    const struct oxk_delete_topics_response_topic *results = many_delete(m, topics, TOPICS);
    for (size_t i = 0; i < TOPICS; i++)
        assert_int_equal(results[i].error_code, OX_KAFKA_NONE);
    assert_null(ox_kafka_topic_next(&m->w.kafka, NULL));
    struct tally t = many_take(m);
    assert_in_range(t.calls, 0, 16 * TOPICS);
    assert_in_range(t.listings, 0, TOPICS / 20);
    assert_in_range(t.trips, 0, TOPICS / 5);
}

static void test_deletion_by_name_and_by_id_succeeds_once(void **state)
{
    struct many *m = *state;
    struct oxk_delete_topics_request_topic topics[] = {{.name = "t"}, {.topic_id = kafka_create_topic(&m->w, "t", 1, NULL)}};
    const struct oxk_delete_topics_response_topic *results = many_delete(m, topics, OX_COUNT(topics));
    assert_int_equal(results[0].error_code, OX_KAFKA_NONE);
    assert_int_equal(results[1].error_code, OX_KAFKA_UNKNOWN_TOPIC_ID);
}

static void test_limits_hold_within_a_request(void **state)
{
    struct many *m = *state;
    many_create(m, 0, 1, 2);
    m->w.rig.shard.config.cluster_partitions_max = (uint32_t)m->w.rig.shard.census.partitions + 8;
    assert_int_equal(many_create(m, 1, 20, 2), 4);
    m->w.rig.shard.config.cluster_partitions_max = 0;
    rig_policies(&m->w.rig, "{\"max_topics_per_namespace\":16}");
    assert_int_equal(many_create(m, 5, 20, 2), 3);
}

static void test_loading_under_a_topic_limit_lists_nothing(void **state)
{
    struct many *m = *state;
    many_create(m, 0, 1, 1);
    rig_policies(&m->w.rig, "{\"max_topics_per_namespace\":1}");
    many_take(m);
    ox_topic_put(rig_topic(&m->w.rig, "t0-partition-0"));
    assert_int_equal(many_take(m).listings, 0);
    assert_int_equal(rig_topic_err(&m->w.rig, "another", true), OX_E_NOT_ALLOWED);
}

#define MANY_TEST(test) cmocka_unit_test_setup_teardown(test, many_setup, many_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        MANY_TEST(test_one_request_creates_its_topics_side_by_side),
        MANY_TEST(test_large_topics_take_one_write_each),
        MANY_TEST(test_first_writes_and_a_restart_handle_topics_side_by_side),
        MANY_TEST(test_first_logs_record_the_identity_of_the_storage_once),
        MANY_TEST(test_one_request_deletes_its_topics_side_by_side),
        MANY_TEST(test_deletion_by_name_and_by_id_succeeds_once),
        MANY_TEST(test_limits_hold_within_a_request),
        MANY_TEST(test_loading_under_a_topic_limit_lists_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
