// kafka.c - Kafka records and group offsets. A request goes to each broker in turn until one accepts it.
#include <stdio.h>
#include <string.h>

#include "client/kafka/client.h"
#include "disaster_int.h"
#include "wire/records/batch.h"

#define OFFSET 1 // that every group commits

struct caller {
    struct run *run;
    struct ox_kafka_client *client;
    struct ox_kafka_call call;
    size_t broker;
};

static void caller_disconnect(struct caller *c)
{
    struct ox_op op;
    ox_kafka_call_fini(&c->call);
    if (!c->client)
        return;
    ox_op_init(&op, ox_sim_loop(c->run->rig->outside), ox_sim_done, "kafka.close");
    ox_kafka_client_close(c->client, &op);
    run_wait(c->run, &op);
    c->client = NULL;
}

// The response, or NULL. Borrowed until the next call.
static const void *caller_ask(struct caller *c, enum ox_kafka_api_key key, int version, const void *request)
{
    struct rig *r = c->run->rig;
    if (!c->client)
        c->client = ox_kafka_client_new(ox_sim_net(r->outside), ox_sim_node_name(r->brokers[c->broker].node), 9092, "sim");
    ox_op_init(&c->call.op, ox_sim_loop(r->outside), ox_sim_done, "kafka.call");
    c->call.key = key;
    c->call.version = (int16_t)version;
    c->call.timeout_ns = c->run->calm ? 5 * CLIENT_TIMEOUT_NS : c->run->client_timeout_ns;
    ox_kafka_call(c->client, &c->call, request);
    return run_wait(c->run, &c->call.op) == OX_OK ? c->call.response : NULL;
}

// Repeats an attempt, twice on each broker, until it succeeds.
static bool caller_try(struct caller *c, bool (*attempt)(struct caller *c, void *ctx), void *ctx)
{
    struct rig *r = c->run->rig;
    for (size_t tries = 0; tries < 2 * r->count && !r->violation[0]; tries++) {
        if (!r->brokers[c->broker].frozen && attempt(c, ctx)) // a simulated connect would wait until it thaws
            return true;
        caller_disconnect(c);
        c->broker = (c->broker + 1) % r->count;
        rig_run(r, 100 * OX_MS);
    }
    return false;
}

static bool attempt_create(struct caller *c, void *ctx)
{
    struct oxk_create_topics_request_config compact[] = {{"cleanup.policy", "compact"}, {"min.cleanable.dirty.ratio", "0"}};
    struct oxk_create_topics_request_topic topics[] = {{item_topic(ITEM_RECORD), 1, .replication_factor = 1},
                                                       {item_topic(ITEM_COMPACTED_RECORD), 1, .replication_factor = 1,
                                                        .configs = compact, .n_configs = OX_COUNT(compact)}};
    (void)ctx;
    return caller_ask(c, OX_KAFKA_API_CREATE_TOPICS, 7, &(struct oxk_create_topics_request){topics, 2, 30000, false});
}

void kafka_create_topics(struct run *run)
{
    struct caller c = {.run = run};
    caller_try(&c, attempt_create, NULL);
    caller_disconnect(&c);
}

static bool attempt_produce(struct caller *c, void *ctx)
{
    struct item *item = ctx;
    struct ox_kbatch header = ox_kbatch_blank(0);
    struct ox_str plain = {0};
    struct ox_span marker = {(const uint8_t *)item->marker, strlen(item->marker)};
    int64_t now_ms = (int64_t)ox_wall_ms(ox_sim_loop(c->run->rig->outside));
    ox_krecord_add(&header, &plain, &(struct ox_krecord){.timestamp = now_ms, .key = marker, .value = marker});
    struct ox_buf batch = ox_kbatch_build(&header, ox_span_of_str(&plain));
    struct oxk_produce_request_partition partition = {0, {&batch, 1}};
    struct oxk_produce_request_topic topic = {
        .name = item_topic(item->kind), .partition_data = &partition, .n_partition_data = 1};
    const struct oxk_produce_response *response =
        caller_ask(c, OX_KAFKA_API_PRODUCE, 11, &(struct oxk_produce_request){NULL, -1, 30000, &topic, 1});
    ox_buf_unref(&batch);
    ox_str_fini(&plain);
    if (!response || response->responses->partition_responses->error_code)
        return false;
    item->position[0] = response->responses->partition_responses->base_offset;
    return true;
}

static bool caller_find_coordinator(struct caller *c, const char *group)
{
    return caller_ask(c, OX_KAFKA_API_FIND_COORDINATOR, 3, &(struct oxk_find_coordinator_request){group, 0, NULL, 0});
}

// The group is named after the marker.
static bool attempt_commit(struct caller *c, void *ctx)
{
    const struct item *item = ctx;
    struct oxk_offset_commit_request_partition partition = {0, OFFSET, -1, ""};
    struct oxk_offset_commit_request_topic topic = {
        .name = item_topic(ITEM_RECORD), .partitions = &partition, .n_partitions = 1};
    struct oxk_offset_commit_request request = {item->marker, -1, "", NULL, -1, &topic, 1};
    const struct oxk_offset_commit_response *response =
        caller_find_coordinator(c, item->marker) ? caller_ask(c, OX_KAFKA_API_OFFSET_COMMIT, 8, &request) : NULL;
    return response && !response->topics->partitions->error_code;
}

void kafka_write(struct run *run, struct item *items, size_t count)
{
    struct caller c = {.run = run};
    for (size_t i = 0; i < count && (i == 0 || items[i - 1].acknowledged); i++)
        items[i].acknowledged = caller_try(&c, items->kind == ITEM_OFFSET ? attempt_commit : attempt_produce, &items[i]);
    caller_disconnect(&c);
}

static bool attempt_fetch_offset(struct caller *c, void *ctx)
{
    const struct item *item = ctx;
    struct oxk_offset_fetch_request_topic topic = {item_topic(ITEM_RECORD), (int32_t[]){0}, 1};
    struct oxk_offset_fetch_request request = {item->marker, &topic, 1, .require_stable = false};
    const struct oxk_offset_fetch_response *response =
        caller_find_coordinator(c, item->marker) ? caller_ask(c, OX_KAFKA_API_OFFSET_FETCH, 7, &request) : NULL;
    return response && !response->error_code && response->topics->partitions->committed_offset == OFFSET;
}

struct reader {
    enum item_kind kind;
    struct oxk_fetch_request_partition position;
};

static void reader_take(struct run *run, struct reader *reader, struct ox_span rest)
{
    struct ox_kbatch b;
    while (rest.len > 0 && ox_kbatch_parse(rest, &b) == OX_OK) {
        rest = (struct ox_span){b.records.data + b.records.len, rest.len - OX_KBATCH_HEADER_BYTES - b.records.len};
        for (struct ox_krecord record; b.records.len > 0 && ox_krecord_next(&b, &b.records, &record);)
            clients_saw(run, reader->kind, record.value.data, record.value.len,
                        (int64_t[]){b.base_offset + record.offset_delta, -1});
        reader->position.fetch_offset = ox_kbatch_end(&b);
    }
}

static void reader_reset(struct caller *c, struct reader *reader)
{
    struct oxk_list_offsets_request_partition earliest = {0, -1, -2};
    struct oxk_list_offsets_request_topic topic = {item_topic(reader->kind), &earliest, 1};
    const struct oxk_list_offsets_response *response =
        caller_ask(c, OX_KAFKA_API_LIST_OFFSETS, 7, &(struct oxk_list_offsets_request){-1, 0, &topic, 1, 0});
    if (response && !response->topics->partitions->error_code)
        reader->position.fetch_offset = OX_MAX(reader->position.fetch_offset, response->topics->partitions->offset);
}

// True if the position has advanced. Like a consumer, it continues at the log's start if it is before that.
static bool attempt_fetch(struct caller *c, void *ctx)
{
    struct reader *reader = ctx;
    int64_t before = reader->position.fetch_offset;
    struct oxk_fetch_request request = OX_KAFKA_DEFAULTS(oxk_fetch_request);
    struct oxk_fetch_request_topic topic = {
        .topic = item_topic(reader->kind), .partitions = &reader->position, .n_partitions = 1};
    request.topics = &topic;
    request.n_topics = 1;
    const struct oxk_fetch_response *response = caller_ask(c, OX_KAFKA_API_FETCH, 12, &request);
    const struct oxk_fetch_response_partition *p = response ? response->responses->partitions : NULL;
    if (p && c->run->rig->verbose)
        fprintf(stderr, "<<< fetch at %lld: %s, end %lld\n", (long long)before, ox_kafka_error_name(p->error_code),
                (long long)p->high_watermark);
    if (p && p->records.parts)
        reader_take(c->run, reader, ox_span_of_buf(p->records.parts[0]));
    if (p && p->error_code == OX_KAFKA_OFFSET_OUT_OF_RANGE)
        reader_reset(c, reader);
    return reader->position.fetch_offset > before;
}

void kafka_read(struct run *run, enum item_kind kind)
{
    struct caller c = {.run = run};
    struct reader reader = {kind, OX_KAFKA_DEFAULTS(oxk_fetch_request_partition)};
    reader.position.partition_max_bytes = 1 << 20;
    for (const struct item *item; (item = clients_missing(run, kind));) {
        struct item wanted = *item;
        if (!(kind == ITEM_OFFSET ? caller_try(&c, attempt_fetch_offset, &wanted) : caller_try(&c, attempt_fetch, &reader)))
            break;
        if (kind == ITEM_OFFSET)
            clients_saw(run, kind, item->marker, strlen(item->marker), NULL);
    }
    caller_disconnect(&c);
}
