// catalog_test.c - the catalog when the metadata store fails, is damaged or is changed by others.
#include "kafka/fixture.h"
#include "kafka/topics/catalog.h"
#include "mledger/format/hosted_name.h"
#include "mledger/format/record.h"
#include "wire/records/batch.h"

#define NODES "/admin/partitioned-topics/public/default/persistent/"

static struct ox_kafka_call *ask_for(struct kafka_world *w, size_t client, const char *name, bool create)
{
    struct oxk_metadata_request request = {&(struct oxk_metadata_request_topic){.name = name}, 1,
                                           .allow_auto_topic_creation = create};
    return kafka_send(w, client, OX_KAFKA_API_METADATA, 12, &request);
}

static const struct oxk_metadata_response_topic *answer_to(struct kafka_world *w, struct ox_kafka_call *call)
{
    return ((const struct oxk_metadata_response *)kafka_wait(w, call))->topics;
}

static void put_bytes(struct kafka_world *w, const char *path, struct ox_buf value)
{
    struct ox_meta_put put;
    rig_op(&w->rig, &put.op);
    ox_meta_put(w->rig.meta, &put, path, value, OX_META_ANY, 0);
    assert_int_equal(rig_wait(&w->rig, &put.op), OX_OK);
    ox_free(put.path);
    rig_settle(&w->rig);
}

static void put_node(struct kafka_world *w, const char *path, const char *value)
{
    put_bytes(w, path, ox_buf_static(value, strlen(value)));
}

static bool is_topic_node(const char *path)
{
    return strstr(path, NODES) != NULL;
}

static void test_a_failed_read_never_says_unknown_topic(void **state)
{
    struct kafka_world *w = *state;
    kafka_create_topic(w, "t", 3, NULL);
    w->rig.fails = is_topic_node;
    assert_int_equal(answer_to(w, ask_for(w, 0, "t", false))->n_partitions, 3);
    assert_int_equal(answer_to(w, ask_for(w, 0, "other", true))->error_code, OX_KAFKA_LEADER_NOT_AVAILABLE);
    kafka_world_crash(w);
    struct ox_kafka_call *call = ask_for(w, 0, "t", false);
    ox_sim_run_for(w->rig.sim, 10 * OX_SEC);
    assert_true(ox_op_pending(&call->op));
    w->rig.fails = NULL;
    assert_int_equal(answer_to(w, call)->n_partitions, 3);
}

static void test_clients_that_race_to_create_get_one_topic(void **state)
{
    struct kafka_world *w = *state;
    struct ox_kafka_call *calls[KAFKA_CLIENTS];
    for (size_t i = 0; i < KAFKA_CLIENTS; i++)
        calls[i] = ask_for(w, i, "t", true);
    for (size_t i = 0; i < KAFKA_CLIENTS; i++)
        assert_non_null(ox_kafka_topic_find_id(&w->kafka, answer_to(w, calls[i])->topic_id));
}

static void test_a_bad_node_hides_only_its_topic(void **state)
{
    struct kafka_world *w = *state;
    struct ox_kafka_uuid id = kafka_create_topic(w, "t", 1, NULL);
    OX_CLEANUP(ox_free_ptr)
    char *twin = ox_asprintf("{\"partitions\":1,\"properties\":{\"kafka.topic.id\":\"%s\"}}", ox_kafka_uuid_format(id).text);
    put_node(w, NODES "twin", twin);
    put_node(w, NODES "damaged", "{");
    assert_string_equal(ox_kafka_topic_find_id(&w->kafka, id)->name, "t");
    assert_null(ox_kafka_topic_find(&w->kafka, "twin"));
    assert_int_equal(answer_to(w, ask_for(w, 0, "damaged", true))->error_code, OX_KAFKA_LEADER_NOT_AVAILABLE);
    uint64_t before = ox_kafka_catalog_generation(&w->kafka);
    put_node(w, NODES "damaged", "{\"partitions\":2}");
    assert_true(ox_kafka_topic_has(ox_kafka_topic_find(&w->kafka, "damaged"), 1));
    assert_true(ox_kafka_catalog_generation(&w->kafka) > before);
}

static void test_topics_are_listed_only_once_kafka_is_in_use(void **state)
{
    struct kafka_world *w = *state;
    put_node(w, NODES "t", "{\"partitions\":1}");
    assert_int_equal(ox_kafka_catalog_generation(&w->kafka), 0);
    put_node(w, NODES OX_KAFKA_TRANSACTIONS_TOPIC, "{\"partitions\":16}");
    assert_non_null(ox_kafka_topic_find(&w->kafka, "t"));
}

static bool is_second_log(const char *path)
{
    return strstr(path, "/t-partition-1") != NULL;
}

static int16_t shorten_retention(struct kafka_world *w)
{
    struct oxk_incremental_alter_configs_request_config config = {.name = "retention.ms", .value = "1"};
    struct oxk_incremental_alter_configs_request_resource topic = {2, "t", &config, 1};
    struct oxk_incremental_alter_configs_request request = {.resources = &topic, .n_resources = 1};
    const struct oxk_incremental_alter_configs_response *response =
        kafka_ask(w, OX_KAFKA_API_INCREMENTAL_ALTER_CONFIGS, 1, &request);
    rig_settle(&w->rig);
    return response->responses->error_code;
}

static void test_a_config_that_an_owner_cannot_enforce_is_not_stored(void **state)
{
    struct kafka_world *w = *state;
    put_node(w, NODES "t", "{\"partitions\":2}");
    w->rig.fails = is_second_log;
    assert_int_not_equal(shorten_retention(w), OX_KAFKA_NONE);
    assert_false(ox_kafka_topic_find(&w->kafka, "t")->rules.managed);
    w->rig.fails = NULL;
    kafka_world_restart(w);
    assert_int_equal(shorten_retention(w), OX_KAFKA_NONE);
    assert_true(ox_kafka_topic_find(&w->kafka, "t")->rules.managed);
}

// Stored by 0.6.0 beside an older broker: 30 days, of which the brokers have agreed on 10.
static void test_a_provisional_retention_returns_to_the_agreed_one(void **state)
{
    struct kafka_world *w = *state;
    put_node(w, NODES "t",
             "{\"partitions\":1,\"properties\":{\"kafka.topic.id\":\"AAAAAAAAAAAAAAAAAAAAAg\","
             "\"kafka.followed.retention.bytes\":\"-1\",\"kafka.followed.retention.ms\":\"2592000000\","
             "\"kafka.followed.retention.ms.agreed\":\"864000000\"}}");
    assert_int_equal(answer_to(w, ask_for(w, 0, "t", false))->error_code, OX_KAFKA_NONE);
    rig_settle(&w->rig);
    const struct ox_kv *followed = &ox_kafka_topic_find(&w->kafka, "t")->followed;
    assert_string_equal(ox_kv_find(followed, "retention.ms"), "864000000");
    assert_null(ox_kv_find(followed, "retention.ms.agreed"));
}

// ---- names that were reserved after a release

#define RESERVED(name) name OX_PENDING_ACK_SUFFIX
#define LOGS "/managed-ledgers/public/default/persistent/"

static void put_log(struct kafka_world *w, const char *path, const char *property, const char *value)
{
    struct ox_record *record = ox_record_new();
    ox_record_set_property(record, property, value);
    struct ox_buf bytes = ox_record_encode(record, false, "default");
    put_bytes(w, path, bytes);
    ox_buf_unref(&bytes);
    ox_record_free(record);
}

static size_t count_listed(struct kafka_world *w)
{
    const struct oxk_metadata_response *all = kafka_ask(w, OX_KAFKA_API_METADATA, 12, &(struct oxk_metadata_request){0});
    return all->n_topics;
}

static void expect_round_trip(struct kafka_world *w, const char *name, int32_t index)
{
    struct ox_kbatch header = ox_kbatch_blank(0);
    struct ox_str plain = {0};
    ox_krecord_add(&header, &plain, &(struct ox_krecord){.value = {(const uint8_t *)"v", 1}});
    struct ox_buf batch = ox_kbatch_build(&header, ox_span_of_str(&plain));
    struct oxk_produce_request_partition sent = {index, {&batch, 1}};
    struct oxk_produce_request_topic to = {.name = name, .partition_data = &sent, .n_partition_data = 1};
    const struct oxk_produce_response *produced =
        kafka_ask(w, OX_KAFKA_API_PRODUCE, 11, &(struct oxk_produce_request){NULL, -1, 30000, &to, 1});
    assert_int_equal(produced->responses->partition_responses->error_code, OX_KAFKA_NONE);

    struct oxk_fetch_request_partition wanted = OX_KAFKA_DEFAULTS(oxk_fetch_request_partition);
    wanted.partition = index;
    wanted.partition_max_bytes = 1024;
    struct oxk_fetch_request request = OX_KAFKA_DEFAULTS(oxk_fetch_request);
    request.topics = &(struct oxk_fetch_request_topic){.topic = name, .partitions = &wanted, .n_partitions = 1};
    request.n_topics = 1;
    const struct oxk_fetch_response *fetched = kafka_ask(w, OX_KAFKA_API_FETCH, 7, &request);
    assert_int_equal(fetched->responses->partitions->error_code, OX_KAFKA_NONE);
    assert_int_equal(fetched->responses->partitions->records.parts[0].len, batch.len);
    ox_buf_unref(&batch);
    ox_str_fini(&plain);
}

static int16_t delete_topic(struct kafka_world *w, const char *name)
{
    const struct oxk_delete_topics_response *response =
        kafka_ask(w, OX_KAFKA_API_DELETE_TOPICS, 5, &(struct oxk_delete_topics_request){NULL, 0, &name, 1, 30000});
    return response->responses->error_code;
}

static void test_a_topic_from_before_its_name_was_reserved_is_served(void **state)
{
    struct kafka_world *w = *state;
    const char *names[] = {RESERVED("partitioned"), RESERVED("plain")};
    put_node(w, NODES RESERVED("partitioned"),
             "{\"partitions\":1,\"properties\":{\"kafka.topic.id\":\"q1Sh9TISTia0zwGINzRvyQ\"}}");
    put_log(w, LOGS RESERVED("plain"), "owner", "a user");
    assert_int_equal(count_listed(w), 2);

    struct oxk_create_partitions_request_topic grown = {.name = names[0], .count = 2};
    struct oxk_create_partitions_request request = {.topics = &grown, .n_topics = 1, .timeout_ms = 30000};
    const struct oxk_create_partitions_response *response = kafka_ask(w, OX_KAFKA_API_CREATE_PARTITIONS, 2, &request);
    assert_int_equal(response->results->error_code, OX_KAFKA_NONE);
    expect_round_trip(w, names[0], 1);
    for (size_t i = 0; i < OX_COUNT(names); i++) {
        expect_round_trip(w, names[i], 0);
        assert_int_equal(delete_topic(w, names[i]), OX_KAFKA_NONE);
        assert_int_equal(answer_to(w, ask_for(w, 0, names[i], true))->error_code, OX_KAFKA_INVALID_TOPIC_EXCEPTION);
    }
    assert_int_equal(count_listed(w), 0);
}

static void test_a_record_log_is_no_topic(void **state)
{
    struct kafka_world *w = *state;
    put_log(w, LOGS RESERVED("t-early"), OX_PROPERTY_HOST, "public/default/persistent/t");
    assert_int_equal(count_listed(w), 0);
    put_log(w, LOGS RESERVED("t-late"), OX_PROPERTY_HOST, "public/default/persistent/t");
    assert_int_equal(answer_to(w, ask_for(w, 0, RESERVED("t-late"), true))->error_code, OX_KAFKA_INVALID_TOPIC_EXCEPTION);
    assert_int_equal(delete_topic(w, RESERVED("t-late")), OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
    assert_int_equal(count_listed(w), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        KAFKA_TEST(test_a_failed_read_never_says_unknown_topic),
        KAFKA_TEST(test_clients_that_race_to_create_get_one_topic),
        KAFKA_TEST(test_a_bad_node_hides_only_its_topic),
        KAFKA_TEST(test_topics_are_listed_only_once_kafka_is_in_use),
        KAFKA_TEST(test_a_config_that_an_owner_cannot_enforce_is_not_stored),
        KAFKA_TEST(test_a_provisional_retention_returns_to_the_agreed_one),
        KAFKA_TEST(test_a_topic_from_before_its_name_was_reserved_is_served),
        KAFKA_TEST(test_a_record_log_is_no_topic),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
