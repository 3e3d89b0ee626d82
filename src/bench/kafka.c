// kafka.c - just enough of a Kafka client to measure a broker.
#include "bench/kafka.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/kafka/client.h"
#include "io/posix/posix.h"
#include "wire/kafka/errors.h"
#include "wire/records/batch.h"

#define SCHEME "kafka://"
#define REQUESTS_MAX 5 // in flight; this and the fetch size are the Java client's defaults
#define FETCH_BYTES (1 << 20)
#define OPEN_TRIES_MAX 200

struct batch {
    struct bench_kafka *kafka;
    struct ox_link link;
    struct ox_list sends;
    struct ox_kbatch header;
    struct ox_str records;
    struct ox_kafka_call call;
};

struct bench_kafka {
    const struct bench_options *o;
    struct ox_loop *loop;
    char *topic;
    enum ox_kcodec codec;
    struct ox_kafka_client *bootstrap, *leader;
    struct ox_kafka_call call; // Metadata or Fetch
    struct ox_client_call *opening;
    unsigned tries;
    struct ox_timer retry, linger;

    struct ox_list waiting, spare; // batches; only the last that waits can have room
    size_t requests;

    int64_t offset;
    struct ox_inflater inflater;
    void (*received)(void *ctx, struct ox_buf value);
    void *ctx;
};

bool bench_is_kafka(const struct bench_options *o)
{
    return strncmp(o->service_url, SCHEME, strlen(SCHEME)) == 0;
}

// These versions name topics and allow zstd, and every Kafka since 2.8 has them.
static struct ox_kafka_call *call_prepare(struct bench_kafka *k, struct ox_kafka_call *call, enum ox_kafka_api_key key,
                                          ox_op_fn done)
{
    call->key = key;
    call->version = key == OX_KAFKA_API_FETCH ? 11 : 9;
    ox_op_init(&call->op, k->loop, done, "bench.kafka");
    return call;
}

// ---- consuming

static void fetch_start(struct bench_kafka *k, ox_op_fn done)
{
    struct oxk_fetch_request_partition partition = OX_KAFKA_DEFAULTS(oxk_fetch_request_partition);
    partition.fetch_offset = k->offset;
    partition.partition_max_bytes = FETCH_BYTES;
    struct oxk_fetch_request request = OX_KAFKA_DEFAULTS(oxk_fetch_request);
    request.topics = &(struct oxk_fetch_request_topic){.topic = k->topic, .partitions = &partition, .n_partitions = 1};
    request.n_topics = 1;
    request.min_bytes = 1;
    request.max_wait_ms = k->received ? 500 : 0;
    ox_kafka_call(k->leader, call_prepare(k, &k->call, OX_KAFKA_API_FETCH, done), &request);
}

// Returns NULL on success, else the cause.
static const char *fetch_result(const struct bench_kafka *k, const struct oxk_fetch_response_partition **ret)
{
    const struct oxk_fetch_response *r = k->call.response;
    *ret = NULL;
    if (k->call.op.err != OX_OK)
        return ox_err_text(k->call.op.err);
    if (r->n_responses != 1 || r->responses->n_partitions != 1)
        return ox_kafka_error_name(r->error_code);
    if (r->responses->partitions->error_code)
        return ox_kafka_error_name(r->responses->partitions->error_code);
    *ret = r->responses->partitions;
    return NULL;
}

static void fetch_deliver(struct bench_kafka *k, struct ox_span bytes)
{
    struct ox_kbatch b;
    struct ox_span plain;
    struct ox_krecord record;
    while (ox_kbatch_parse(bytes, &b) == OX_OK && ox_kbatch_inflate(&b, &k->inflater, &plain) == OX_OK) {
        while (!(b.attributes & OX_KBATCH_CONTROL) && ox_krecord_next(&b, &plain, &record))
            k->received(k->ctx, ox_buf_static(record.value.data, record.value.len));
        k->offset = ox_kbatch_end(&b);
        bytes.data += OX_KBATCH_HEADER_BYTES + b.records.len;
        bytes.len -= OX_KBATCH_HEADER_BYTES + b.records.len;
    }
}

static void fetch_done(struct ox_op *op)
{
    struct bench_kafka *k = CONTAINER_OF(op, struct bench_kafka, call.op);
    const struct oxk_fetch_response_partition *partition;
    const char *cause = fetch_result(k, &partition);
    if (!partition) {
        fprintf(stderr, "oxbow-bench: cannot fetch from %s: %s\n", k->topic, cause);
        exit(EXIT_FAILURE);
    }
    for (size_t i = 0; i < partition->records.n_parts; i++)
        fetch_deliver(k, ox_span_of_buf(partition->records.parts[i]));
    fetch_start(k, fetch_done);
}

void bench_kafka_consume(struct bench_kafka *k, bool earliest, void (*received)(void *ctx, struct ox_buf value), void *ctx)
{
    k->received = received;
    k->ctx = ctx;
    k->offset = earliest ? 0 : k->offset;
    fetch_start(k, fetch_done);
}

// ---- producing

static void batches_send(struct bench_kafka *k);

static bool batch_is_full(const struct batch *b)
{
    const struct bench_options *o = b->kafka->o;
    return b->header.count >= o->batch || b->records.len + o->size > o->batch_bytes;
}

static void batch_done(struct ox_op *op)
{
    struct batch *b = CONTAINER_OF(op, struct batch, call.op);
    const struct oxk_produce_response *r = b->call.response;
    enum ox_err err = op->err;
    if (err == OX_OK && (r->n_responses != 1 || r->responses->n_partition_responses != 1)) {
        err = OX_E_MALFORMED;
    } else if (err == OX_OK && r->responses->partition_responses->error_code) {
        fprintf(stderr, "oxbow-bench: %s: %s\n", b->kafka->topic,
                ox_kafka_error_name(r->responses->partition_responses->error_code));
        err = OX_E_IO;
    }
    ox_op_finish_all(&b->sends, err);
    ox_kafka_call_fini(&b->call);
    ox_list_push_front(&b->kafka->spare, &b->link);
    b->kafka->requests--;
    batches_send(b->kafka);
}

static void batches_send(struct bench_kafka *k)
{
    for (; k->requests < REQUESTS_MAX && !ox_list_empty(&k->waiting); k->requests++) {
        struct batch *b = CONTAINER_OF(ox_list_first(&k->waiting), struct batch, link);
        if (!batch_is_full(b) && ox_timer_started(&k->linger))
            return;
        ox_list_remove(&k->waiting, &b->link);
        struct ox_buf bytes = ox_kbatch_build(&b->header, ox_span_of_str(&b->records));
        struct oxk_produce_request_partition partition = {.records = {.parts = &bytes, .n_parts = 1}};
        struct oxk_produce_request_topic topic = {.name = k->topic, .partition_data = &partition, .n_partition_data = 1};
        struct oxk_produce_request request = {.acks = -1, .timeout_ms = 30000, .topic_data = &topic, .n_topic_data = 1};
        ox_kafka_call(k->leader, call_prepare(k, &b->call, OX_KAFKA_API_PRODUCE, batch_done), &request);
        ox_buf_unref(&bytes);
    }
}

static void batch_lingered(struct ox_timer *timer)
{
    batches_send(CONTAINER_OF(timer, struct bench_kafka, linger));
}

static struct batch *batch_with_room(struct bench_kafka *k)
{
    struct ox_link *link = ox_list_last(&k->waiting);
    if (link && !batch_is_full(CONTAINER_OF(link, struct batch, link)))
        return CONTAINER_OF(link, struct batch, link);
    link = ox_list_pop_front(&k->spare);
    struct batch *b = link ? CONTAINER_OF(link, struct batch, link) : ox_malloc(sizeof *b);
    b->kafka = k;
    b->header = ox_kbatch_blank(0);
    b->header.attributes = (uint16_t)k->codec;
    ox_str_truncate(&b->records, 0);
    ox_list_init(&b->sends);
    ox_list_push_back(&k->waiting, &b->link);
    if (k->o->batch_delay_ns)
        ox_timer_start(&k->linger, k->o->batch_delay_ns);
    return b;
}

void bench_kafka_send(struct bench_kafka *k, struct ox_client_send *send)
{
    struct batch *b = batch_with_room(k);
    struct ox_krecord record = {.timestamp = (int64_t)ox_wall_ms(k->loop),
                                .offset_delta = b->header.count,
                                .value = ox_span_of_buf(send->payload)};
    ox_krecord_add(&b->header, &b->records, &record);
    ox_op_begin(&send->op);
    ox_list_push_back(&b->sends, &send->op.link);
    batches_send(k);
}

// ---- opening

static void open_finish(struct bench_kafka *k, enum ox_err err, const char *cause)
{
    snprintf(k->opening->text, sizeof k->opening->text, "%s", cause);
    ox_op_finish(&k->opening->op, err);
}

// A new topic has no leader at first.
static void open_retry(struct bench_kafka *k, const char *cause)
{
    if (++k->tries < OPEN_TRIES_MAX)
        ox_timer_start(&k->retry, 50 * OX_MS);
    else
        open_finish(k, OX_E_NOT_FOUND, cause);
}

static void open_probed(struct ox_op *op)
{
    struct bench_kafka *k = CONTAINER_OF(op, struct bench_kafka, call.op);
    const struct oxk_fetch_response_partition *partition;
    const char *cause = fetch_result(k, &partition);
    if (!partition) {
        open_retry(k, cause);
        return;
    }
    k->offset = partition->high_watermark;
    open_finish(k, OX_OK, "");
}

static void open_described(struct ox_op *op)
{
    struct bench_kafka *k = CONTAINER_OF(op, struct bench_kafka, call.op);
    const struct oxk_metadata_response *r = k->call.response;
    if (op->err != OX_OK || r->n_topics != 1) {
        open_finish(k, op->err != OX_OK ? op->err : OX_E_MALFORMED, k->o->service_url);
        return;
    }
    int32_t leader = -1;
    for (size_t i = 0; i < r->topics->n_partitions; i++)
        if (r->topics->partitions[i].partition_index == 0)
            leader = r->topics->partitions[i].leader_id;
    for (size_t i = 0; i < r->n_brokers && !k->leader; i++)
        if (r->brokers[i].node_id == leader)
            k->leader = ox_kafka_client_new(ox_posix_net(k->loop), r->brokers[i].host, (uint16_t)r->brokers[i].port,
                                            "oxbow-bench");
    if (k->leader)
        fetch_start(k, open_probed);
    else
        open_retry(k, ox_kafka_error_name(r->topics->error_code));
}

static void open_describe(struct ox_timer *timer)
{
    struct bench_kafka *k = CONTAINER_OF(timer, struct bench_kafka, retry);
    struct oxk_metadata_request_topic topic = {.name = k->topic};
    struct oxk_metadata_request request = {.topics = &topic, .n_topics = 1, .allow_auto_topic_creation = true};
    ox_kafka_call(k->bootstrap, call_prepare(k, &k->call, OX_KAFKA_API_METADATA, open_described), &request);
}

static void open_connect(struct bench_kafka *k)
{
    const char *address = k->o->service_url + strlen(SCHEME), *colon = strrchr(address, ':');
    int64_t port;
    if (!colon || ox_parse_i64(colon + 1, 1, UINT16_MAX, &port) != OX_OK) {
        open_finish(k, OX_E_INVALID, "use " SCHEME "HOST:PORT");
    } else if (k->o->connections != 1 || strcmp(k->o->avro_schema, "none") != 0) {
        open_finish(k, OX_E_INVALID, "--connections and --avro-schema apply to Pulsar only");
    } else {
        OX_CLEANUP(ox_free_ptr)
        char *host = ox_strndup(address, (size_t)(colon - address));
        k->bootstrap = ox_kafka_client_new(ox_posix_net(k->loop), host, (uint16_t)port, "oxbow-bench");
        open_describe(&k->retry);
    }
}

struct bench_kafka *bench_kafka_open(const struct bench_options *o, struct ox_client_call *call, const char *topic)
{
    static const char *const codecs[OX_KCODECS] = {"none", "zlib", "snappy", "lz4", "zstd"};
    const char *slash = strrchr(topic, '/');
    struct bench_kafka *k = ox_malloc(sizeof *k);
    *k = (struct bench_kafka){.o = o, .loop = call->op.loop, .topic = ox_strdup(slash ? slash + 1 : topic), .opening = call};
    for (enum ox_kcodec codec = OX_KCODEC_NONE; codec < OX_KCODECS; codec++)
        if (strcmp(codecs[codec], o->compression) == 0)
            k->codec = codec;
    ox_list_init(&k->waiting);
    ox_list_init(&k->spare);
    ox_timer_init(&k->retry, k->loop, open_describe);
    ox_timer_init(&k->linger, k->loop, batch_lingered);
    ox_op_begin(&call->op);
    open_connect(k);
    return k;
}
