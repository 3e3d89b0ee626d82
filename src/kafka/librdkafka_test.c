// librdkafka_test.c - the answers that keep librdkafka from hanging, and that no other client gets.
#include "kafka/fixture.h"
#include "kafka/state/departed.h"

#define ID "id"
#define OTHER_ID 7
#define POLL_MS 60000

enum { RDKAFKA = 1, JAVA, RDKAFKA_GROUP }; // connections

// A cluster in which this broker owns everything. A second broker may be listed.
struct cluster {
    struct kafka_world *w;
    struct ox_owners_ops ops;
    struct ox_broker_info other; // it is live if it has a Kafka address
};

static bool cluster_broker_at(const struct ox_owners *o, size_t index, struct ox_broker_info *ret)
{
    const struct cluster *c = o->ctx;
    *ret = index ? c->other : ox_owners_self(o);
    return index < (c->other.kafka_address ? 2U : 1U);
}

static void introduce(struct kafka_world *w, size_t client, const char *name)
{
    struct oxk_api_versions_request request = {.client_software_name = name, .client_software_version = "1"};
    assert_non_null(kafka_wait(w, kafka_send(w, client, OX_KAFKA_API_API_VERSIONS, 3, &request)));
}

static int cluster_setup(void **state)
{
    struct cluster *c = ox_malloc(sizeof *c);
    assert_int_equal(kafka_world_setup(state), 0);
    struct kafka_world *w = c->w = *state;
    struct ox_owners *owners = &w->kafka.shard->owners;
    c->ops = *owners->ops;
    c->ops.broker_at = cluster_broker_at;
    c->other = (struct ox_broker_info){.id = "other:8080", .kafka_address = "other:9092", .kafka_node_id = OTHER_ID};
    owners->ops = &c->ops;
    owners->ctx = *state = c;
    ox_shard_notify(c->w->kafka.shard);
    kafka_create_topic(w, "t", 1, NULL);
    introduce(w, RDKAFKA, "librdkafka");
    introduce(w, RDKAFKA_GROUP, "librdkafka");
    introduce(w, JAVA, "apache-kafka-java");
    return 0;
}

static int cluster_teardown(void **state)
{
    struct cluster *c = *state;
    void *world = c->w;
    int status = kafka_world_teardown(&world);
    ox_free(c);
    return status;
}

static const void *ask(struct kafka_world *w, size_t client, enum ox_kafka_api_key key, int version, const void *request)
{
    const void *response = kafka_wait(w, kafka_send(w, client, key, version, request));
    assert_non_null(response);
    return response;
}

// ---- lookups behind a long poll

static struct ox_kafka_call *start_poll(struct kafka_world *w, size_t client)
{
    struct oxk_fetch_request request = OX_KAFKA_DEFAULTS(oxk_fetch_request);
    struct oxk_fetch_request_partition partition = OX_KAFKA_DEFAULTS(oxk_fetch_request_partition);
    struct oxk_fetch_request_topic topic = {.topic = "t", .partitions = &partition, .n_partitions = 1};
    request.topics = &topic;
    request.n_topics = 1;
    request.max_wait_ms = POLL_MS;
    request.min_bytes = 1;
    return kafka_send(w, client, OX_KAFKA_API_FETCH, 11, &request);
}

// Whether a request that is sent `delay_ns` after a long poll is answered before the poll's time is over.
static bool overtakes(struct kafka_world *w, size_t client, enum ox_kafka_api_key key, const void *request, uint64_t delay_ns)
{
    struct ox_kafka_call *poll = start_poll(w, client);
    ox_sim_run_for(w->rig.sim, delay_ns);
    struct ox_kafka_call *call = kafka_send(w, client, key, 2, request);
    ox_sim_run_for(w->rig.sim, OX_SEC);
    bool answered = !ox_op_pending(&call->op);
    const struct oxk_fetch_response *fetched = kafka_wait(w, poll);
    assert_int_equal(fetched->error_code, OX_KAFKA_NONE);
    assert_int_equal(fetched->responses->partitions->error_code, OX_KAFKA_NONE);
    assert_non_null(kafka_wait(w, call));
    return answered;
}

static void test_a_lookup_ends_a_long_poll(void **state)
{
    struct kafka_world *w = ((struct cluster *)*state)->w;
    struct oxk_find_coordinator_request find = {.key = "g"};
    struct oxk_metadata_request all = OX_KAFKA_DEFAULTS(oxk_metadata_request);
    for (uint64_t delay_ns = 0; delay_ns <= OX_SEC; delay_ns += OX_SEC) {
        assert_true(overtakes(w, RDKAFKA, OX_KAFKA_API_FIND_COORDINATOR, &find, delay_ns));
        assert_true(overtakes(w, RDKAFKA, OX_KAFKA_API_METADATA, &all, delay_ns));
    }
    assert_false(overtakes(w, RDKAFKA, OX_KAFKA_API_LIST_GROUPS, &(struct oxk_list_groups_request){0}, 0));
    assert_false(overtakes(w, JAVA, OX_KAFKA_API_FIND_COORDINATOR, &find, 0));
}

// ---- brokers that have left

static const struct oxk_metadata_response *metadata(struct kafka_world *w, size_t client, size_t n_topics)
{
    struct oxk_metadata_request_topic topic = {.name = "t"};
    return ask(w, client, OX_KAFKA_API_METADATA, 12, &(struct oxk_metadata_request){.topics = &topic, .n_topics = n_topics});
}

static void test_a_departed_broker_is_listed_for_a_while(void **state)
{
    struct cluster *c = *state;
    struct kafka_world *w = c->w;
    ox_sim_run_for(w->rig.sim, 2 * OX_KAFKA_DEPARTED_NS);
    assert_int_equal(metadata(w, RDKAFKA, 1)->n_brokers, 2);
    c->other.kafka_address = NULL;
    ox_shard_notify(c->w->kafka.shard);
    ox_sim_run_for(w->rig.sim, 40 * OX_SEC);
    const struct oxk_metadata_response *response = metadata(w, RDKAFKA, 1);
    assert_int_equal(response->n_brokers, 2);
    assert_int_equal(response->brokers[1].node_id, OTHER_ID);
    assert_string_equal(response->brokers[1].host, "other");
    assert_int_equal(metadata(w, RDKAFKA, 0)->n_brokers, 1);
    assert_int_equal(metadata(w, JAVA, 1)->n_brokers, 1);
    ox_sim_run_for(w->rig.sim, 10 * OX_SEC);
    assert_int_equal(metadata(w, RDKAFKA, 1)->n_brokers, 1);
}

static void test_a_successor_replaces_a_departed_broker(void **state)
{
    struct cluster *c = *state;
    c->other.kafka_address = "moved:9092";
    assert_int_equal(metadata(c->w, RDKAFKA, 1)->n_brokers, 2);
    ox_shard_notify(c->w->kafka.shard);
    ox_sim_run_for(c->w->rig.sim, 2 * OX_SEC);
    c->other.kafka_node_id++;
    assert_int_equal(metadata(c->w, RDKAFKA, 1)->n_brokers, 2);
}

// ---- offsets that do not arrive

static int64_t init(struct kafka_world *w)
{
    struct oxk_init_producer_id_request request = {ID, 600000, -1, -1, false, false};
    const struct oxk_init_producer_id_response *response = kafka_ask(w, OX_KAFKA_API_INIT_PRODUCER_ID, 4, &request);
    return response->producer_id;
}

static void announce(struct kafka_world *w, size_t client, int64_t producer)
{
    const struct oxk_add_offsets_to_txn_response *response =
        ask(w, client, OX_KAFKA_API_ADD_OFFSETS_TO_TXN, 0, &(struct oxk_add_offsets_to_txn_request){ID, producer, 0, "g"});
    assert_int_equal(response->error_code, OX_KAFKA_NONE);
}

static void send_offsets(struct kafka_world *w, int64_t producer)
{
    struct oxk_txn_offset_commit_request request = OX_KAFKA_DEFAULTS(oxk_txn_offset_commit_request);
    struct oxk_txn_offset_commit_request_partition partition = {0};
    struct oxk_txn_offset_commit_request_topic topic = {.name = "t", .partitions = &partition, .n_partitions = 1};
    request.transactional_id = ID;
    request.group_id = "g";
    request.producer_id = producer;
    request.topics = &topic;
    request.n_topics = 1;
    const struct oxk_txn_offset_commit_response *response =
        ask(w, RDKAFKA_GROUP, OX_KAFKA_API_TXN_OFFSET_COMMIT, 3, &request);
    assert_int_equal(response->topics->partitions->error_code, OX_KAFKA_NONE);
}

static int64_t closed_in_ten_seconds(struct kafka_world *w)
{
    int64_t before = w->kafka.connections.value;
    ox_sim_run_for(w->rig.sim, 10 * OX_SEC);
    return before - w->kafka.connections.value;
}

static void test_overdue_offsets_close_the_connection(void **state)
{
    struct kafka_world *w = ((struct cluster *)*state)->w;
    int64_t producer = init(w);
    announce(w, JAVA, producer);
    assert_int_equal(closed_in_ten_seconds(w), 0);
    announce(w, RDKAFKA, producer);
    assert_int_equal(closed_in_ten_seconds(w), 1);
    send_offsets(w, producer); // the transaction goes on
}

static void test_a_slow_transaction_keeps_its_connection(void **state)
{
    struct kafka_world *w = ((struct cluster *)*state)->w;
    int64_t producer = init(w);
    for (int i = 0; i < 2; i++) {
        announce(w, RDKAFKA, producer);
        send_offsets(w, producer);
        assert_int_equal(closed_in_ten_seconds(w), 0);
    }
    announce(w, RDKAFKA, producer);
    ask(w, RDKAFKA, OX_KAFKA_API_END_TXN, 1, &(struct oxk_end_txn_request){ID, producer, 0, false});
    assert_int_equal(closed_in_ten_seconds(w), 0);
    announce(w, RDKAFKA, producer); // the broker stops with a reminder
}

// The client also drops a single broker while that restarts, because it then goes back to its bootstrap list.
static void test_a_single_broker_closes_the_connection_too(void **state)
{
    struct kafka_world *w = *state;
    kafka_create_topic(w, "t", 1, NULL);
    introduce(w, RDKAFKA, "librdkafka");
    introduce(w, RDKAFKA_GROUP, "librdkafka");
    int64_t producer = init(w);
    for (int i = 0; i < 2; i++) {
        announce(w, RDKAFKA, producer);
        send_offsets(w, producer);
        assert_int_equal(closed_in_ten_seconds(w), 0);
    }
    announce(w, RDKAFKA, producer);
    assert_int_equal(closed_in_ten_seconds(w), 1);
}

#define CLUSTER_TEST(test) cmocka_unit_test_setup_teardown(test, cluster_setup, cluster_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CLUSTER_TEST(test_a_lookup_ends_a_long_poll),
        CLUSTER_TEST(test_a_departed_broker_is_listed_for_a_while),
        CLUSTER_TEST(test_a_successor_replaces_a_departed_broker),
        CLUSTER_TEST(test_overdue_offsets_close_the_connection),
        CLUSTER_TEST(test_a_slow_transaction_keeps_its_connection),
        cmocka_unit_test_setup_teardown(test_a_single_broker_closes_the_connection_too, kafka_world_setup, kafka_world_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
