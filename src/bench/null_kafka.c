// null_kafka.c - a Kafka broker that leads every partition of every topic, and answers at once from memory.
#include "bench/null_kafka.h"

#include "base/bytes.h"
#include "wire/kafka/codec.h"
#include "wire/records/batch.h"

#define DECODED_BYTES_MAX (1u << 20) // of a request, without its records
#define DECODED_BYTES_USUAL 480u
#define DESCRIBED_PARTITIONS_MAX 1000000
#define FETCHED_BYTES_MAX (64 << 20)
#define MEMBER "null" // every group has one member

struct exchange {
    const struct bench_null_config *config;
    struct ox_buf *sample;
    const void *request;
    void *response;
    struct ox_arena arena; // of the response
    bool silent;
};

// ---- records

static void sample_offer(struct ox_buf *sample, const struct ox_kafka_records *records)
{
    struct ox_kbatch batch;
    if (records->n_parts != 1 || records->parts->len <= sample->len ||
        ox_kbatch_parse(ox_span_of_buf(*records->parts), &batch) != OX_OK || batch.last_offset_delta < 0)
        return;
    ox_buf_unref(sample);
    *sample = ox_buf_copy(records->parts->data, OX_KBATCH_HEADER_BYTES + batch.records.len);
}

// Repeats the sample from an offset on, and returns the bytes. The base offset is outside a batch's checksum.
static size_t sample_repeat(struct exchange *x, int64_t offset, int64_t bytes_max, struct oxk_fetch_response_partition *out)
{
    struct ox_kbatch batch;
    if (bytes_max <= 0 || ox_kbatch_parse(ox_span_of_buf(*x->sample), &batch) != OX_OK)
        return 0;
    size_t count = (size_t)bytes_max / x->sample->len;
    uint8_t *bases = ox_kafka_values(&x->arena, NULL, sizeof(int64_t), count);
    struct ox_buf *parts = ox_kafka_values(&x->arena, NULL, sizeof *parts, 2 * count);
    for (size_t i = 0; i < count; i++, bases += sizeof(int64_t)) {
        batch.base_offset = offset;
        offset = ox_kbatch_end(&batch);
        ox_put_be64(bases, (uint64_t)batch.base_offset);
        parts[2 * i] = ox_buf_static(bases, sizeof(int64_t));
        parts[2 * i + 1] =
            (struct ox_buf){x->sample->slab, x->sample->data + sizeof(int64_t), x->sample->len - sizeof(int64_t)};
    }
    out->records = (struct ox_kafka_records){parts, 2 * count};
    out->high_watermark = out->last_stable_offset = offset;
    return count * x->sample->len;
}

static enum ox_err answer_produce(struct exchange *x)
{
    const struct oxk_produce_request *request = x->request;
    struct oxk_produce_response *response = x->response;
    x->silent = request->acks == 0;
    OX_KAFKA_ARRAY(&x->arena, response, responses, request->n_topic_data);
    for (size_t t = 0; t < request->n_topic_data; t++) {
        const struct oxk_produce_request_topic *sent = &request->topic_data[t];
        struct oxk_produce_response_topic *topic = &response->responses[t];
        topic->name = sent->name;
        OX_KAFKA_ARRAY(&x->arena, topic, partition_responses, sent->n_partition_data);
        for (size_t p = 0; p < sent->n_partition_data; p++) {
            topic->partition_responses[p].index = sent->partition_data[p].index;
            sample_offer(x->sample, &sent->partition_data[p].records);
        }
    }
    return OX_OK;
}

static enum ox_err answer_fetch(struct exchange *x)
{
    const struct oxk_fetch_request *request = x->request;
    struct oxk_fetch_response *response = x->response;
    int64_t room = OX_MIN(request->max_bytes, FETCHED_BYTES_MAX);
    OX_KAFKA_ARRAY(&x->arena, response, responses, request->n_topics);
    for (size_t t = 0; t < request->n_topics; t++) {
        const struct oxk_fetch_request_topic *asked = &request->topics[t];
        struct oxk_fetch_response_topic *topic = &response->responses[t];
        topic->topic = asked->topic;
        OX_KAFKA_ARRAY(&x->arena, topic, partitions, asked->n_partitions);
        for (size_t p = 0; p < asked->n_partitions; p++) {
            const struct oxk_fetch_request_partition *in = &asked->partitions[p];
            topic->partitions[p].partition_index = in->partition;
            room -=
                (int64_t)sample_repeat(x, in->fetch_offset, OX_MIN(room, in->partition_max_bytes), &topic->partitions[p]);
        }
    }
    return OX_OK;
}

// ---- groups

static enum ox_err answer_coordinator(struct exchange *x)
{
    struct oxk_find_coordinator_response *response = x->response;
    response->host = x->config->host;
    response->port = x->config->port;
    return OX_OK;
}

static enum ox_err answer_join(struct exchange *x)
{
    const struct oxk_join_group_request *request = x->request;
    struct oxk_join_group_response *response = x->response;
    if (request->n_protocols == 0)
        return OX_E_MALFORMED;
    response->generation_id = 1;
    response->protocol_name = request->protocols->name;
    response->leader = response->member_id = MEMBER;
    *OX_KAFKA_ARRAY(&x->arena, response, members, 1) =
        (struct oxk_join_group_response_member){.member_id = MEMBER, .metadata = request->protocols->metadata};
    return OX_OK;
}

static enum ox_err answer_sync(struct exchange *x)
{
    const struct oxk_sync_group_request *request = x->request;
    struct oxk_sync_group_response *response = x->response;
    if (request->n_assignments == 0)
        return OX_E_MALFORMED;
    response->assignment = request->assignments->assignment;
    return OX_OK;
}

// Every group has committed offset 0.
static enum ox_err answer_committed(struct exchange *x)
{
    const struct oxk_offset_fetch_request *request = x->request;
    struct oxk_offset_fetch_response *response = x->response;
    OX_KAFKA_ARRAY(&x->arena, response, topics, request->n_topics);
    for (size_t t = 0; t < request->n_topics; t++) {
        const struct oxk_offset_fetch_request_topic *asked = &request->topics[t];
        struct oxk_offset_fetch_response_topic *topic = &response->topics[t];
        topic->name = asked->name;
        OX_KAFKA_ARRAY(&x->arena, topic, partitions, asked->n_partition_indexes);
        for (size_t p = 0; p < asked->n_partition_indexes; p++)
            topic->partitions[p].partition_index = asked->partition_indexes[p];
    }
    return OX_OK;
}

static enum ox_err answer_no_error(struct exchange *x)
{
    (void)x;
    return OX_OK;
}

// ---- the cluster

static enum ox_err answer_metadata(struct exchange *x)
{
    const struct oxk_metadata_request *request = x->request;
    struct oxk_metadata_response *response = x->response;
    if (request->n_topics * x->config->partitions > DESCRIBED_PARTITIONS_MAX)
        return OX_E_TOO_BIG;
    *OX_KAFKA_ARRAY(&x->arena, response, brokers, 1) =
        (struct oxk_metadata_response_broker){.host = x->config->host, .port = x->config->port};
    OX_KAFKA_ARRAY(&x->arena, response, topics, request->n_topics);
    for (size_t t = 0; t < request->n_topics; t++) {
        struct oxk_metadata_response_topic *topic = &response->topics[t];
        topic->name = request->topics[t].name;
        OX_KAFKA_ARRAY(&x->arena, topic, partitions, x->config->partitions);
        for (size_t p = 0; p < topic->n_partitions; p++) {
            struct oxk_metadata_response_partition *partition = &topic->partitions[p];
            partition->partition_index = (int32_t)p;
            partition->leader_epoch = 0;
            partition->replica_nodes = partition->isr_nodes = &partition->leader_id;
            partition->n_replica_nodes = partition->n_isr_nodes = 1;
        }
    }
    return OX_OK;
}

static enum ox_err answer_producer_id(struct exchange *x)
{
    struct oxk_init_producer_id_response *response = x->response;
    response->producer_id = 1;
    return OX_OK;
}

static enum ox_err answer_versions(struct exchange *x);

static const struct route {
    int16_t key, version_max;
    enum ox_err (*answer)(struct exchange *x);
} routes[] = {
    {OX_KAFKA_API_PRODUCE, 12, answer_produce}, // later versions need topic ids
    {OX_KAFKA_API_FETCH, 12, answer_fetch},
    {OX_KAFKA_API_FIND_COORDINATOR, 3, answer_coordinator}, // later versions have a list of groups
    {OX_KAFKA_API_JOIN_GROUP, 6, answer_join},
    {OX_KAFKA_API_SYNC_GROUP, 4, answer_sync},
    {OX_KAFKA_API_OFFSET_FETCH, 7, answer_committed},
    {OX_KAFKA_API_OFFSET_COMMIT, 8, answer_no_error},
    {OX_KAFKA_API_HEARTBEAT, 4, answer_no_error},
    {OX_KAFKA_API_LEAVE_GROUP, 4, answer_no_error},
    {OX_KAFKA_API_METADATA, 12, answer_metadata},
    {OX_KAFKA_API_INIT_PRODUCER_ID, 5, answer_producer_id},
    {OX_KAFKA_API_API_VERSIONS, 4, answer_versions},
};

static enum ox_err answer_versions(struct exchange *x)
{
    struct oxk_api_versions_response *response = x->response;
    OX_KAFKA_ARRAY(&x->arena, response, api_keys, OX_COUNT(routes));
    for (size_t i = 0; i < OX_COUNT(routes); i++)
        response->api_keys[i] = (struct oxk_api_versions_response_api_key){
            routes[i].key, ox_kafka_api_find(routes[i].key)->versions.min, routes[i].version_max};
    return OX_OK;
}

static const struct route *route_find(int16_t key, int16_t version)
{
    for (size_t i = 0; i < OX_COUNT(routes); i++)
        if (routes[i].key == key && version <= routes[i].version_max)
            return &routes[i];
    return NULL;
}

enum ox_err bench_null_kafka_answer(const struct bench_null_config *config, struct ox_buf *sample,
                                    struct ox_buf request, struct ox_stream *stream)
{
    if (request.len < 4)
        return OX_E_MALFORMED;
    int16_t version = (int16_t)ox_get_be16(request.data + 2);
    const struct route *route = route_find((int16_t)ox_get_be16(request.data), version);
    if (!route)
        return OX_E_UNSUPPORTED;
    const struct ox_kafka_api *api = ox_kafka_api_find(route->key);
    const struct oxk_request_header *header;
    struct exchange x = {.config = config, .sample = sample};
    struct ox_kafka_frame frame = {0};
    struct ox_arena decoded;
    ox_arena_init(&decoded, DECODED_BYTES_MAX);
    ox_arena_reserve(&decoded, DECODED_BYTES_USUAL);
    ox_arena_init(&x.arena, SIZE_MAX); // the request and FETCHED_BYTES_MAX bound the response
    x.response = ox_kafka_values(&x.arena, api->response, api->response->size, 1);
    enum ox_err err = ox_kafka_decode(&oxk_request_header_type, ox_kafka_request_header_version(api, version), &decoded,
                                      &request, &header);
    if (err == OX_OK)
        err = ox_kafka_decode(api->request, version, &decoded, &request, &x.request);
    if (err == OX_OK)
        err = route->answer(&x);
    if (err == OX_OK && !x.silent)
        err = ox_kafka_frame_response(api, version, header->correlation_id, x.response, &frame);
    if (frame.n_parts)
        ox_stream_write(stream, frame.parts, frame.n_parts);
    ox_kafka_frame_fini(&frame);
    ox_arena_fini(&x.arena);
    ox_arena_fini(&decoded);
    return err;
}
