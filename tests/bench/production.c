// production.c - the producers and consumers of production.py, for a cluster of one broker.
//
//   oxbow-bench-production NAME=VALUE...
//
// The names are Kafka's client properties for security, and those that `option` reads below. Stock clients need several
// times the broker's CPU time, so these send batches that were compressed beforehand, and decompress nothing.
// The program prints "ready" when all clients have logged in, and its counts when every group has read every record.
#include "production.h"

#include "base/bytes.h"
#include "client/kafka/client.h"
#include "io/posix/posix.h"
#include "wire/kafka/errors.h"
#include "wire/records/batch.h"

#define TOPICS 3      // PREFIX-0, PREFIX-1, ...; each group has one member for each
#define PARTITIONS 16 // of each topic
#define SAMPLES 96    // different batches
#define WINDOW_MAX 5
#define OPENING_MAX 16 // on a busy machine, more handshakes at once would time out

struct load {
    struct ox_kv options;
    struct ox_loop *loop;
    struct ox_kafka_security *security;
    char *topics[TOPICS];
    struct ox_kbatch samples[SAMPLES];
    size_t plain_bytes[SAMPLES];
    struct ox_list idle; // of struct send
    struct ox_timer tick;
    uint64_t rate, groups, duration_ns, began_ns;
    uint64_t producers, opening, sent, acknowledged, records, bytes, plain, fetches, records_read;
};

// Idempotent. Each request has one batch, for the next partition of the producer's topic.
struct producer {
    struct load *load;
    struct ox_kafka_client *client;
    const char *topic;
    int64_t id;
    int32_t sequences[PARTITIONS];
    size_t next;
    struct send {
        struct producer *producer;
        struct ox_link link;
        struct ox_kafka_call call;
    } sends[WINDOW_MAX];
};

// It fetches as librdkafka does by default: without a session, and as soon as there is one byte.
struct member {
    struct load *load;
    struct ox_kafka_client *client;
    const char *topic;
    struct oxk_fetch_request_partition partitions[PARTITIONS];
    struct ox_kafka_call call;
};

// ---- records

// Unless `schema` is 0, the order follows the prefix of that id.
static void sample_add_record(struct ox_kbatch *b, struct ox_str *plain, uint64_t *state, int64_t now_ms, uint32_t schema)
{
    char key[32];
    int key_len = snprintf(key, sizeof key, "customer-%u", draw(state, 1000000));
    uint8_t prefix[5] = {0};
    ox_put_be32(prefix + 1, schema);
    OX_CLEANUP(ox_str_fini)
    struct ox_str value = {0};
    ox_str_add(&value, prefix, schema ? sizeof prefix : 0);
    order_add(&value, state, key, now_ms);
    struct ox_krecord record = {.timestamp = now_ms,
                                .offset_delta = b->count,
                                .key = {(const uint8_t *)key, (size_t)key_len},
                                .value = ox_span_of_str(&value)};
    ox_krecord_add(b, plain, &record);
}

static void samples_build(struct load *l)
{
    static const enum ox_kcodec codecs[] = {OX_KCODEC_ZSTD, OX_KCODEC_LZ4, OX_KCODEC_GZIP};
    uint64_t state = 1;
    for (size_t i = 0; i < SAMPLES; i++) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str plain = {0};
        struct ox_kbatch b = ox_kbatch_blank(0);
        b.attributes = (uint16_t)codecs[i % 3];
        for (uint64_t n = option(&l->options, "records"); n > 0; n--)
            sample_add_record(&b, &plain, &state, (int64_t)ox_wall_ms(l->loop), (uint32_t)option(&l->options, "schema"));
        l->plain_bytes[i] = plain.len;
        OX_ASSERT(ox_kbatch_parse(ox_span_of_buf(ox_kbatch_build(&b, ox_span_of_str(&plain))), &l->samples[i]) == OX_OK);
    }
}

// ---- the load

static struct ox_kafka_client *load_connect(struct load *l)
{
    struct ox_kafka_client *client = ox_kafka_client_new(ox_posix_net(l->loop), option_text(&l->options, "host"),
                                                         (uint16_t)option(&l->options, "port"), "production");
    ox_kafka_client_secure(client, l->security);
    l->opening++;
    return client;
}

static struct ox_kafka_call *call_prepare(struct load *l, struct ox_kafka_call *call, enum ox_kafka_api_key key,
                                          int16_t version, ox_op_fn done)
{
    call->key = key;
    call->version = version;
    ox_op_init(&call->op, l->loop, done, "production");
    return call;
}

static void send_start(struct send *s);

static void load_advance(struct load *l)
{
    uint64_t ns = ox_now_ns(l->loop) - l->began_ns;
    while (ns < l->duration_ns && !ox_list_empty(&l->idle) && (!l->rate || l->sent < l->rate * ns / OX_SEC))
        send_start(CONTAINER_OF(ox_list_pop_front(&l->idle), struct send, link));
    if (ns < l->duration_ns || l->acknowledged < l->sent || l->records_read < l->groups * l->records)
        return;
    require(l->records_read == l->groups * l->records, "Fetch", "the groups have read more records than were sent");
    printf("{\"seconds\":%.3f,\"produces\":%" PRIu64 ",\"fetches\":%" PRIu64 ",\"bytes\":%" PRIu64 ",\"plain\":%" PRIu64 "}\n",
           (double)ns / 1e9, l->sent, l->fetches, l->bytes, l->plain);
    exit(0);
}

static void load_tick(struct ox_timer *timer)
{
    ox_timer_start(timer, OX_MS);
    load_advance(CONTAINER_OF(timer, struct load, tick));
}

static void producers_open(struct load *l);

static void load_opened(struct load *l)
{
    l->opening--;
    producers_open(l);
    if (l->opening > 0)
        return;
    puts("ready");
    fflush(stdout);
    l->began_ns = ox_now_ns(l->loop);
    load_tick(&l->tick);
}

// ---- producers

static void send_done(struct ox_op *op)
{
    struct send *s = CONTAINER_OF(op, struct send, call.op);
    struct load *l = s->producer->load;
    const struct oxk_produce_response *r = s->call.response;
    require(!op->err, "Produce", ox_kafka_client_error(s->producer->client));
    int16_t error = r->responses->partition_responses->error_code;
    require(!error, "Produce", ox_kafka_error_name(error));
    l->acknowledged++;
    ox_list_push_back(&l->idle, &s->link);
    load_advance(l);
}

static void send_start(struct send *s)
{
    struct producer *p = s->producer;
    struct load *l = p->load;
    size_t sample = l->sent++ % SAMPLES, index = p->next++ % PARTITIONS;
    struct ox_kbatch b = l->samples[sample];
    b.producer_id = p->id;
    b.producer_epoch = 0;
    b.base_sequence = p->sequences[index];
    p->sequences[index] += b.count;
    struct ox_buf bytes = ox_kbatch_seal(&b);
    l->records += (uint64_t)b.count;
    l->bytes += bytes.len;
    l->plain += l->plain_bytes[sample];
    struct oxk_produce_request_partition partition = {.index = (int32_t)index, .records = {.parts = &bytes, .n_parts = 1}};
    struct oxk_produce_request_topic topic = {.name = p->topic, .partition_data = &partition, .n_partition_data = 1};
    struct oxk_produce_request request = {.acks = -1, .timeout_ms = 30000, .topic_data = &topic, .n_topic_data = 1};
    ox_kafka_call(p->client, call_prepare(l, &s->call, OX_KAFKA_API_PRODUCE, 9, send_done), &request);
    ox_buf_unref(&bytes);
}

static void producer_ask_id(struct producer *p);

static void producer_got_id(struct ox_op *op)
{
    struct producer *p = CONTAINER_OF(op, struct send, call.op)->producer;
    const struct oxk_init_producer_id_response *r = p->sends->call.response;
    require(!op->err, "InitProducerId", ox_kafka_client_error(p->client));
    if (r->error_code == OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS) {
        producer_ask_id(p);
        return;
    }
    require(!r->error_code, "InitProducerId", ox_kafka_error_name(r->error_code));
    p->id = r->producer_id;
    load_opened(p->load);
}

static void producer_ask_id(struct producer *p)
{
    struct oxk_init_producer_id_request request = {.producer_id = -1, .producer_epoch = -1};
    ox_kafka_call(p->client, call_prepare(p->load, &p->sends->call, OX_KAFKA_API_INIT_PRODUCER_ID, 4, producer_got_id),
                  &request);
}

static void producer_open(struct load *l, size_t number)
{
    struct producer *p = ox_malloc(sizeof *p);
    *p = (struct producer){.load = l, .client = load_connect(l), .topic = l->topics[number % TOPICS], .next = number};
    for (size_t i = 0; i < OX_MIN(option(&l->options, "window"), WINDOW_MAX); i++) {
        p->sends[i].producer = p;
        ox_list_push_back(&l->idle, &p->sends[i].link);
    }
    producer_ask_id(p);
}

static void producers_open(struct load *l)
{
    while (l->opening < OPENING_MAX && l->producers < option(&l->options, "producers"))
        producer_open(l, l->producers++);
}

// ---- consumers

static void member_fetch(struct member *m, ox_op_fn done)
{
    struct oxk_fetch_request_topic topic = {.topic = m->topic, .partitions = m->partitions, .n_partitions = PARTITIONS};
    struct oxk_fetch_request request = OX_KAFKA_DEFAULTS(oxk_fetch_request);
    request.topics = &topic;
    request.n_topics = 1;
    request.min_bytes = 1;
    request.max_wait_ms = 500;
    ox_kafka_call(m->client, call_prepare(m->load, &m->call, OX_KAFKA_API_FETCH, 12, done), &request);
}

// Records from before the start are skipped.
static void member_read(struct member *m, const struct oxk_fetch_response_partition *from)
{
    require(!from->error_code, "Fetch", ox_kafka_error_name(from->error_code));
    int64_t *offset = &m->partitions[from->partition_index].fetch_offset;
    if (m->load->opening > 0) {
        *offset = from->high_watermark;
        return;
    }
    struct ox_span bytes = ox_span_of_buf(from->records.n_parts ? from->records.parts[0] : ox_buf_empty());
    for (struct ox_kbatch b; ox_kbatch_parse(bytes, &b) == OX_OK; *offset = ox_kbatch_end(&b)) {
        require(b.base_offset == *offset, "Fetch", "a batch is missing or repeated");
        m->load->records_read += (uint64_t)b.count;
        bytes.data += OX_KBATCH_HEADER_BYTES + b.records.len;
        bytes.len -= OX_KBATCH_HEADER_BYTES + b.records.len;
    }
}

static void member_fetched(struct ox_op *op)
{
    struct member *m = CONTAINER_OF(op, struct member, call.op);
    const struct oxk_fetch_response *r = m->call.response;
    require(!op->err, "Fetch", ox_kafka_client_error(m->client));
    require(r->n_responses == 1, "Fetch", ox_kafka_error_name(r->error_code));
    for (size_t i = 0; i < r->responses->n_partitions; i++)
        member_read(m, &r->responses->partitions[i]);
    m->load->fetches++;
    member_fetch(m, member_fetched);
}

static void member_opened(struct ox_op *op)
{
    member_fetched(op);
    load_opened(CONTAINER_OF(op, struct member, call.op)->load);
}

static void member_open(struct load *l, size_t number)
{
    struct member *m = ox_malloc(sizeof *m);
    *m = (struct member){.load = l, .client = load_connect(l), .topic = l->topics[number % TOPICS]};
    for (int32_t i = 0; i < PARTITIONS; i++) {
        m->partitions[i] = OX_KAFKA_DEFAULTS(oxk_fetch_request_partition);
        m->partitions[i].partition = i;
        m->partitions[i].partition_max_bytes = 1 << 20;
    }
    member_fetch(m, member_opened);
}

int main(int argc, char **argv)
{
    struct ox_log log;
    struct ox_str why = {0};
    ox_posix_log_init(&log, OX_LOG_WARN);
    ox_posix_retain_memory();
    struct load l = {.loop = ox_posix_loop_new(&log)};
    options_read(&l.options, argc, argv);
    enum ox_err err = ox_kafka_security_new(ox_posix_net(l.loop), &l.options, &l.security, &why);
    require(!err, "the client properties", ox_str_get(&why));
    l.rate = option(&l.options, "rate"); // produces in a second, or 0 for as many as possible
    l.groups = option(&l.options, "groups");
    l.duration_ns = option(&l.options, "ms") * OX_MS;
    ox_list_init(&l.idle);
    ox_timer_init(&l.tick, l.loop, load_tick);
    samples_build(&l);
    for (size_t i = 0; i < TOPICS; i++)
        l.topics[i] = ox_asprintf("%s-%zu", option_text(&l.options, "prefix"), i);
    producers_open(&l);
    for (size_t i = 0; i < l.groups * TOPICS; i++)
        member_open(&l, i);
    ox_posix_run(l.loop);
    return 1;
}
