// bystanders.c - each of the two clients is a sequence that goes from broker to broker.
#include "bystanders.h"

#include "base/encoding/json.h"
#include "broker/model/setup.h"
#include "client/client.h"
#include "io/seq.h"
#include "kafka_client.h"

#define TIMEOUT_NS (2 * OX_SEC)
#define VISIT_PAUSE_NS (3 * OX_SEC)
#define FETCH_PAUSE_NS (900 * OX_MS) // between two fetches from one broker
#define BUSY_REQUESTS 100U
#define ZONED_TOPIC "zoned"
#define ZONED_PARTITIONS 3U
#define ZONED_BYTES 600U // enough for the balancer to count the partition as busy

struct bystanders {
    struct bystanders_config config;
    const char *hosts[RIG_BROKERS_MAX];
    size_t host_count;
    bool is_stopping;
    struct visitor {
        struct ox_seq seq;
        struct ox_meta *meta;
        struct ox_meta_put put;
        struct ox_client *client;
        struct ox_client_producer_open open;
        struct ox_client_send send;
        struct ox_op close;
        uint64_t visits;
    } visitor;
    struct fetcher {
        struct ox_seq seq;
        struct kafka_client kafka;
        struct ox_op close;
        uint64_t requests;
    } fetcher;
};

// ---- the visitor of idle topics

static ox_step visitor_open(struct ox_seq *s);

static struct bystanders *visitor_owner(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct bystanders, visitor.seq);
}

// The next visit comes before, during or after the topic's deletion. The pauses grow, to keep long seeds cheap.
static ox_step visitor_pause(struct ox_seq *s)
{
    struct bystanders *b = visitor_owner(s);
    uint64_t pause_ns = ox_loop_random(s->loop) % (VISIT_PAUSE_NS * (1 + b->visitor.visits++ / 8));
    return OX_SLEEP(s, b->is_stopping ? 0 : pause_ns, visitor_open);
}

static ox_step visitor_disconnect(struct ox_seq *s)
{
    struct visitor *v = &visitor_owner(s)->visitor;
    ox_seq_bind(s, &v->close, "visitor.disconnect");
    ox_client_close(v->client, &v->close);
    return OX_WAIT(s, visitor_pause);
}

static ox_step visitor_close(struct ox_seq *s)
{
    struct visitor *v = &visitor_owner(s)->visitor;
    ox_seq_bind(s, &v->close, "visitor.close");
    ox_client_producer_close(v->open.producer, &v->close);
    return OX_WAIT(s, visitor_disconnect);
}

static ox_step visitor_send(struct ox_seq *s)
{
    struct visitor *v = &visitor_owner(s)->visitor;
    if (s->err != OX_OK)
        return OX_GOTO(s, visitor_disconnect);
    v->send = (struct ox_client_send){.payload = ox_buf_static(&v->visits, sizeof v->visits)};
    ox_seq_bind(s, &v->send.op, "visitor.send");
    ox_client_producer_send(v->open.producer, &v->send);
    return OX_WAIT(s, visitor_close);
}

static ox_step visitor_open(struct ox_seq *s)
{
    static const char *const topics[] = {"persistent://" BYSTANDERS_IDLE_NS "/idle0",
                                         "persistent://" BYSTANDERS_IDLE_NS "/idle1"};
    struct bystanders *b = visitor_owner(s);
    struct visitor *v = &b->visitor;
    if (b->is_stopping)
        return OX_FINISH(s, OX_OK);
    struct ox_client_config client = {
        .net = ox_sim_net(b->config.node), .service_url = b->hosts[v->visits % b->host_count], .timeout_ns = TIMEOUT_NS};
    struct ox_client_producer_config producer = {.topic = topics[ox_loop_random(s->loop) % OX_COUNT(topics)],
                                                 .send_timeout_ns = TIMEOUT_NS};
    enum ox_err err = ox_client_new(&client, &v->client);
    OX_ASSERT(err == OX_OK);
    v->open = (struct ox_client_producer_open){0};
    ox_seq_bind(s, &v->open.call.op, "visitor.open");
    ox_client_producer_open(v->client, &v->open, &producer);
    return OX_WAIT(s, visitor_send);
}

static ox_step visitor_end_session(struct ox_seq *s)
{
    struct visitor *v = &visitor_owner(s)->visitor;
    OX_ASSERT(s->err == OX_OK);
    ox_seq_bind(s, &v->close, "visitor.end_session");
    ox_meta_close(v->meta, &v->close);
    return OX_WAIT(s, visitor_open);
}

// Most modes retain messages for ever, which also keeps their topics. This namespace has the default retention, none.
static ox_step visitor_create_namespace(struct ox_seq *s)
{
    struct bystanders *b = visitor_owner(s);
    struct visitor *v = &b->visitor;
    struct ox_broker_config broker = {.cluster = b->config.cluster ? b->config.cluster : "standalone"};
    json_auto_t *policies = setup_policies(&broker, 1);
    json_object_set_new(policies, "retention_policies",
                        json_pack("{s:i, s:i}", "retentionTimeInMinutes", 0, "retentionSizeInMB", 0));
    struct ox_buf value = ox_json_encode(policies, JSON_COMPACT);
    v->meta = ox_meta_memory_new(s->loop, b->config.tree, NULL);
    ox_seq_bind(s, &v->put.op, "visitor.namespace");
    ox_meta_put(v->meta, &v->put, "/admin/policies/" BYSTANDERS_IDLE_NS, value, OX_META_ANY, 0);
    ox_buf_unref(&value);
    return OX_WAIT(s, visitor_end_session);
}

// ---- the consumer in a zone

static ox_step fetcher_fetch(struct ox_seq *s);

static struct bystanders *fetcher_owner(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct bystanders, fetcher.seq);
}

// Prepares the next request, for which the sequence waits.
static struct kafka_client *fetcher_bind(struct ox_seq *s)
{
    struct kafka_client *c = &fetcher_owner(s)->fetcher.kafka;
    ox_seq_bind(s, &c->call.op, "fetcher.call");
    return c;
}

// Partitions stay in their zones without traffic, so long seeds need little of it.
static ox_step fetcher_pause(struct ox_seq *s)
{
    struct bystanders *b = fetcher_owner(s);
    b->fetcher.kafka.broker = (b->fetcher.kafka.broker + 1) % b->host_count;
    bool is_busy = b->fetcher.requests++ < BUSY_REQUESTS;
    return OX_SLEEP(s, is_busy ? FETCH_PAUSE_NS / b->host_count : 5 * FETCH_PAUSE_NS, fetcher_fetch);
}

static ox_step fetcher_create_topic(struct ox_seq *s)
{
    struct oxk_create_topics_request_topic topic = kafka_topic(ZONED_TOPIC, ZONED_PARTITIONS, false);
    kafka_create(fetcher_bind(s), &topic, 1);
    return OX_WAIT(s, fetcher_pause);
}

// The broker takes the record in those partitions that it leads.
static ox_step fetcher_produce(struct ox_seq *s)
{
    static const uint8_t value[ZONED_BYTES];
    struct kafka_batch batches[ZONED_PARTITIONS];
    for (size_t i = 0; i < ZONED_PARTITIONS; i++)
        batches[i] = (struct kafka_batch){ZONED_TOPIC, (int32_t)i, .values = {value, sizeof value}};
    kafka_produce(fetcher_bind(s), NULL, batches, ZONED_PARTITIONS);
    return OX_WAIT(s, fetcher_pause);
}

static ox_step fetcher_fetched(struct ox_seq *s)
{
    const struct oxk_fetch_response *response = KAFKA_RESPONSE(&fetcher_owner(s)->fetcher.kafka, fetch);
    for (size_t i = 0; s->err == OX_OK && response->n_responses > 0 && i < response->responses->n_partitions; i++) {
        const struct oxk_fetch_response_partition *p = &response->responses->partitions[i];
        if (p->error_code == OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION)
            return OX_GOTO(s, fetcher_create_topic);
        if (!p->error_code && p->high_watermark == 0)
            return OX_GOTO(s, fetcher_produce);
    }
    return OX_GOTO(s, fetcher_pause);
}

static ox_step fetcher_close(struct ox_seq *s)
{
    struct fetcher *f = &fetcher_owner(s)->fetcher;
    ox_seq_bind(s, &f->close, "fetcher.close");
    if (kafka_disconnect(&f->kafka, &f->close))
        return OX_WAIT(s, fetcher_close);
    ox_kafka_call_fini(&f->kafka.call);
    return OX_FINISH(s, OX_OK);
}

// It reads the same records each time, which is cheaper to simulate than new ones.
static ox_step fetcher_fetch(struct ox_seq *s)
{
    if (fetcher_owner(s)->is_stopping)
        return OX_GOTO(s, fetcher_close);
    kafka_fetch(fetcher_bind(s), &(struct kafka_reader){ZONED_TOPIC, .bytes_max = 2 * ZONED_BYTES,
                                                        .followers = ZONED_PARTITIONS - 1, .rack = "a"});
    return OX_WAIT(s, fetcher_fetched);
}

// ---- both

struct bystanders *bystanders_new(struct bystanders_config config)
{
    struct bystanders *b = ox_malloc(sizeof *b);
    b->config = config;
    b->fetcher.kafka = (struct kafka_client){
        .timeout_ns = TIMEOUT_NS, .call.client_id = "bystander", .node = config.node, .hosts = b->hosts};
    return b;
}

static void bystander_ended(struct ox_seq *s, enum ox_err err)
{
    (void)s;
    OX_ASSERT(err == OX_OK);
}

void bystanders_add_broker(struct bystanders *b, const struct ox_sim_node *broker)
{
    struct ox_loop *loop = ox_sim_loop(b->config.node);
    for (size_t i = 0; i < b->host_count; i++)
        if (b->hosts[i] == ox_sim_node_name(broker))
            return;
    OX_ASSERT(b->host_count < RIG_BROKERS_MAX);
    b->hosts[b->host_count++] = ox_sim_node_name(broker);
    if (b->host_count == 1 && (b->config.variant & VARIANT_IDLE_DELETION))
        ox_seq_start(&b->visitor.seq, loop, "visitor", visitor_create_namespace, bystander_ended);
    if (b->host_count == 1 && (b->config.variant & VARIANT_ZONES))
        ox_seq_start(&b->fetcher.seq, loop, "fetcher", fetcher_create_topic, bystander_ended);
}

void bystanders_stop(struct bystanders *b)
{
    b->is_stopping = true;
    ox_seq_wake(&b->visitor.seq, OX_OK);
    ox_seq_wake(&b->fetcher.seq, OX_OK);
}

static bool bystanders_have_ended(void *ctx)
{
    const struct bystanders *b = ctx;
    return !b->visitor.seq.active && !b->fetcher.seq.active;
}

void bystanders_free(struct bystanders *b)
{
    bystanders_stop(b);
    bool have_ended = ox_sim_run(b->config.sim, bystanders_have_ended, b, 300 * OX_SEC);
    OX_ASSERT(have_ended);
    ox_free(b);
}
