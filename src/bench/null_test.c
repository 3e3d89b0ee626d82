// null_test.c - the null server with the Pulsar and Kafka clients.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "bench/bench.h"
#include "client/client.h"
#include "client/kafka/client.h"
#include "sim/sim.h"
#include "wire/records/batch.h"

static enum ox_err wait_close(struct ox_sim *sim, struct ox_op *op)
{
    return ox_sim_wait(sim, op);
}

static void test_null_answers_sends(void **state)
{
    (void)state;
    struct ox_sim *sim = ox_sim_new(1, NULL);
    struct ox_sim_node *node = ox_sim_node_new(sim, "null");
    struct ox_loop *loop = ox_sim_loop(node);
    struct bench_null *n;
    struct ox_client *client;
    struct ox_op close = {0};
    struct ox_client_producer_open open = {0};
    struct ox_client_send sends[100] = {0};
    struct ox_client_config config = {.net = ox_sim_net(node), .service_url = "null:7000"};
    struct ox_client_producer_config producer = {.topic = "t", .batch_messages = 3};
    assert_int_equal(bench_null_open(ox_sim_net(node), &(struct bench_null_config){"null", 7000, 0}, &n), OX_OK);
    assert_int_equal(ox_client_new(&config, &client), OX_OK);
    ox_op_init(&open.call.op, loop, ox_sim_done, "open");
    ox_client_producer_open(client, &open, &producer);
    assert_int_equal(ox_sim_wait(sim, &open.call.op), OX_OK);
    for (size_t i = 0; i < OX_COUNT(sends); i++) {
        ox_op_init(&sends[i].op, loop, ox_sim_done, "send");
        sends[i].payload = ox_buf_static("x", 1);
        ox_client_producer_send(open.producer, &sends[i]);
    }
    for (size_t i = 0; i < OX_COUNT(sends); i++) {
        assert_int_equal(ox_sim_wait(sim, &sends[i].op), OX_OK);
        assert_int_equal(sends[i].id.entry, i / 3);
    }
    ox_op_init(&close, loop, ox_sim_done, "close");
    ox_client_producer_close(open.producer, &close);
    assert_int_equal(wait_close(sim, &close), OX_OK);
    ox_client_close(client, &close);
    assert_int_equal(wait_close(sim, &close), OX_OK);
    ox_sim_run_for(sim, OX_SEC);
    bench_null_close(n);
    ox_sim_free(sim);
}

static enum ox_err ask(struct ox_sim *sim, struct ox_kafka_client *client, struct ox_kafka_call *call,
                       enum ox_kafka_api_key key, int16_t version, const void *request)
{
    call->key = key;
    call->version = version;
    ox_kafka_call(client, call, request);
    return ox_sim_wait(sim, &call->op);
}

static void test_null_serves_kafka_clients(void **state)
{
    (void)state;
    struct ox_sim *sim = ox_sim_new(1, NULL);
    struct ox_sim_node *node = ox_sim_node_new(sim, "null");
    struct bench_null *n;
    struct ox_kafka_call call = {0};
    assert_int_equal(bench_null_open(ox_sim_net(node), &(struct bench_null_config){"null", 7000, 16}, &n), OX_OK);
    struct ox_kafka_client *client = ox_kafka_client_new(ox_sim_net(node), "null", 7000, "test");
    ox_op_init(&call.op, ox_sim_loop(node), ox_sim_done, "call");

    assert_int_equal(ask(sim, client, &call, OX_KAFKA_API_API_VERSIONS, 4, &OX_KAFKA_DEFAULTS(oxk_api_versions_request)),
                     OX_OK);
    assert_int_equal(((const struct oxk_api_versions_response *)call.response)->n_api_keys, 12);

    struct oxk_metadata_request describe = {.topics = &(struct oxk_metadata_request_topic){.name = "t"}, .n_topics = 1};
    assert_int_equal(ask(sim, client, &call, OX_KAFKA_API_METADATA, 12, &describe), OX_OK);
    const struct oxk_metadata_response *metadata = call.response;
    assert_int_equal(metadata->brokers->port, 7000);
    assert_int_equal(metadata->topics->n_partitions, 16);
    assert_int_equal(metadata->topics->partitions[15].partition_index, 15);

    assert_int_equal(
        ask(sim, client, &call, OX_KAFKA_API_INIT_PRODUCER_ID, 5, &OX_KAFKA_DEFAULTS(oxk_init_producer_id_request)), OX_OK);
    assert_true(((const struct oxk_init_producer_id_response *)call.response)->producer_id >= 0);

    struct ox_kbatch batch = ox_kbatch_blank(0);
    batch.last_offset_delta = 2;
    struct ox_buf records = ox_kbatch_seal(&batch);
    struct oxk_produce_request_partition partitions[] = {{.index = 3, .records = {&records, 1}}, {.index = 9}};
    struct oxk_produce_request_topic topic = {.name = "t", .partition_data = partitions, .n_partition_data = 2};
    struct oxk_produce_request produce = {.acks = -1, .topic_data = &topic, .n_topic_data = 1};
    assert_int_equal(ask(sim, client, &call, OX_KAFKA_API_PRODUCE, 12, &produce), OX_OK);
    const struct oxk_produce_response_topic *acked = ((const struct oxk_produce_response *)call.response)->responses;
    assert_string_equal(acked->name, "t");
    assert_int_equal(acked->n_partition_responses, 2);
    assert_int_equal(acked->partition_responses[1].index, 9);

    struct oxk_fetch_request fetch = OX_KAFKA_DEFAULTS(oxk_fetch_request);
    struct oxk_fetch_request_partition wanted = OX_KAFKA_DEFAULTS(oxk_fetch_request_partition);
    wanted.partition = 9;
    wanted.fetch_offset = 100;
    wanted.partition_max_bytes = 2 * OX_KBATCH_HEADER_BYTES + 10;
    fetch.topics = &(struct oxk_fetch_request_topic){.topic = "t", .partitions = &wanted, .n_partitions = 1};
    fetch.n_topics = 1;
    assert_int_equal(ask(sim, client, &call, OX_KAFKA_API_FETCH, 11, &fetch), OX_OK);
    const struct oxk_fetch_response_topic *fetched = ((const struct oxk_fetch_response *)call.response)->responses;
    assert_int_equal(fetched->partitions->partition_index, 9);
    assert_int_equal(fetched->partitions->high_watermark, 106);
    struct ox_buf both = fetched->partitions->records.parts[0];
    assert_int_equal(both.len, 2 * records.len);
    assert_int_equal(ox_kbatch_parse((struct ox_span){both.data + records.len, records.len}, &batch), OX_OK);
    assert_int_equal(batch.base_offset, 103);
    ox_buf_unref(&records);

    assert_int_equal(ask(sim, client, &call, OX_KAFKA_API_LIST_GROUPS, 4, &OX_KAFKA_DEFAULTS(oxk_list_groups_request)),
                     OX_E_DISCONNECTED);
    ox_kafka_call_fini(&call);
    ox_kafka_client_close(client, &call.op);
    assert_int_equal(ox_sim_wait(sim, &call.op), OX_OK);
    ox_sim_run_for(sim, OX_SEC);
    bench_null_close(n);
    ox_sim_free(sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_null_answers_sends),
                                       cmocka_unit_test(test_null_serves_kafka_clients)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
