// key_shared.c - the production load for Pulsar's protocol: the producers and consumers of over_tls.py.
//
//   oxbow-bench-key-shared url=URL trust=FILE token=TOKEN prefix=TOPIC records=N window=N ms=N
//
// A batch has `records` messages of one key, and a producer has `window` batches in flight. As in production.c, batches
// are compressed beforehand, and nothing is decompressed. The program prints "ready" when all clients have logged in,
// and its counts when every subscription has received every message.
#include "client/client_int.h"
#include "client/options/options.h"
#include "io/posix/posix.h"
#include "production.h"
#include "wire/compress.h"
#include "wire/message_build.h"

#define TOPICS 12       // PREFIX-0, PREFIX-1, ...; each has a connection for its producers, and one for its consumers
#define PRODUCERS 4     // of each topic
#define SUBSCRIPTIONS 3 // of each topic
#define CONSUMERS 4     // of each subscription
#define KEYS 1000
// The defaults of Pulsar's Java client.
#define RECEIVER_QUEUE 1000
#define ACK_GROUP_NS (100 * OX_MS)
#define ACK_GROUP_MAX 1000

// The batch that is sent for one key.
struct sample {
    char key[32];
    struct ox_buf compressed;
    uint32_t plain_bytes;
};

struct producer {
    struct attach attach;
    struct load *load;
    struct ox_client_call open;
    char name[32];
    uint64_t batches; // sent
    size_t key;       // of the next batch
};

struct consumer {
    struct attach attach;
    struct load *load;
    struct ox_client_call open;
    char subscription[32], name[32];
    uint32_t used;                               // permits
    Oxpb__MessageIdData received[ACK_GROUP_MAX]; // and not yet acknowledged
    size_t received_count;
    struct ox_timer ack_group;
};

struct load {
    struct ox_kv options;
    struct ox_client_options login;
    struct ox_loop *loop;
    struct sample samples[KEYS];
    struct producer producers[TOPICS * PRODUCERS];
    uint64_t records, duration_ns, began_ns;
    uint64_t opening, sent, acknowledged, received, bytes; // all but the last count clients or batches
};

// ---- the load

static void sample_build(struct load *l, struct sample *s, size_t number)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str batch = {0};
    uint64_t state = number;
    snprintf(s->key, sizeof s->key, "customer-%zu", number);
    for (uint64_t n = 0; n < l->records; n++) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str order = {0};
        order_add(&order, &state, s->key, (int64_t)ox_wall_ms(l->loop));
        Oxpb__SingleMessageMetadata metadata = OXPB__SINGLE_MESSAGE_METADATA__INIT;
        metadata.partition_key = s->key;
        ox_batch_add(&batch, &metadata, order.data, order.len);
    }
    s->plain_bytes = (uint32_t)batch.len;
    OX_ASSERT(ox_compress(OX_COMPRESSION_LZ4, batch.data, batch.len, &s->compressed) == OX_OK);
}

static struct ox_client *load_connect(struct load *l)
{
    struct ox_client *client = NULL;
    struct ox_client_config config = {.net = ox_posix_net(l->loop),
                                      .service_url = option_text(&l->options, "url"),
                                      .credentials = &l->login.credentials};
    require(ox_client_new(&config, &client) == OX_OK, config.service_url, "this is no service URL");
    return client;
}

static bool load_is_sending(const struct load *l)
{
    return ox_now_ns(l->loop) - l->began_ns < l->duration_ns;
}

static void load_end_if_done(const struct load *l)
{
    if (l->acknowledged < l->sent || l->received < SUBSCRIPTIONS * l->sent || load_is_sending(l))
        return;
    require(l->received == SUBSCRIPTIONS * l->sent, "MESSAGE", "more batches have arrived than were sent");
    printf("{\"seconds\":%.3f,\"messages\":%" PRIu64 ",\"bytes\":%" PRIu64 "}\n",
           (double)(ox_now_ns(l->loop) - l->began_ns) / 1e9, l->sent * l->records, l->bytes);
    exit(0);
}

static void producer_send(struct producer *p);

static void load_opened(struct load *l, const struct ox_client_call *open)
{
    require(!open->op.err, ox_err_text(open->op.err), open->text);
    if (--l->opening > 0)
        return;
    puts("ready");
    fflush(stdout);
    l->began_ns = ox_now_ns(l->loop);
    for (uint64_t n = option(&l->options, "window"); n > 0; n--)
        for (size_t i = 0; i < OX_COUNT(l->producers); i++)
            producer_send(&l->producers[i]);
}

static void client_lost(struct attach *a)
{
    require(false, a->topic, "the broker has closed a client");
}

static void client_closed(struct attach *)
{
}

// ---- producers

static void producer_send(struct producer *p)
{
    struct load *l = p->load;
    struct sample *s = &l->samples[p->key++ % KEYS];
    Oxpb__MessageMetadata metadata = OXPB__MESSAGE_METADATA__INIT;
    Oxpb__CommandSend send = OXPB__COMMAND_SEND__INIT;
    send.producer_id = p->attach.id;
    send.sequence_id = metadata.sequence_id = p->batches++ * l->records;
    send.has_highest_sequence_id = metadata.has_highest_sequence_id = true;
    send.highest_sequence_id = metadata.highest_sequence_id = send.sequence_id + l->records - 1;
    send.has_num_messages = metadata.has_num_messages_in_batch = true;
    send.num_messages = metadata.num_messages_in_batch = (int32_t)l->records;
    metadata.producer_name = p->name;
    metadata.publish_time = ox_wall_ms(l->loop);
    metadata.partition_key = s->key;
    metadata.has_compression = metadata.has_uncompressed_size = true;
    metadata.compression = OXPB__COMPRESSION_TYPE__LZ4;
    metadata.uncompressed_size = s->plain_bytes;
    ox_client_conn_write(attach_conn(&p->attach), ox_send_build(&send, &metadata, s->compressed.data, s->compressed.len));
    l->sent++;
    l->bytes += s->compressed.len;
}

static void producer_event(struct attach *a, uint32_t type, struct ox_buf, struct ox_buf)
{
    struct producer *p = CONTAINER_OF(a, struct producer, attach);
    require(type == OXPB__BASE_COMMAND__TYPE__SEND_RECEIPT, a->topic, "the broker has refused a batch");
    p->load->acknowledged++;
    if (load_is_sending(p->load))
        producer_send(p);
    load_end_if_done(p->load);
}

static struct ox_buf producer_command(struct attach *a, uint64_t request_id)
{
    Oxpb__CommandProducer create = OXPB__COMMAND_PRODUCER__INIT;
    create.topic = a->topic;
    create.producer_id = a->id;
    create.request_id = request_id;
    create.producer_name = CONTAINER_OF(a, struct producer, attach)->name;
    return ox_command_pack_sub(OXPB__BASE_COMMAND__TYPE__PRODUCER, &create.base);
}

static void producer_on(struct attach *, void *)
{
}

static void producer_opened(struct ox_op *op)
{
    struct producer *p = CONTAINER_OF(op, struct producer, open.op);
    load_opened(p->load, &p->open);
}

static void producer_open(struct load *l, struct ox_client *client, const char *topic, size_t number)
{
    static const struct attach_body body = {.command = producer_command,
                                            .on = producer_on,
                                            .off = client_lost,
                                            .closed = client_closed,
                                            .event = producer_event,
                                            .close_type = OXPB__BASE_COMMAND__TYPE__CLOSE_PRODUCER,
                                            .made_type = OXPB__BASE_COMMAND__TYPE__PRODUCER_SUCCESS};
    struct producer *p = &l->producers[number];
    *p = (struct producer){.load = l, .key = number * KEYS / OX_COUNT(l->producers)};
    snprintf(p->name, sizeof p->name, "producer-%zu", number);
    l->opening++;
    ox_op_init(&p->open.op, l->loop, producer_opened, "key_shared");
    ox_client_attach_open(&p->attach, &body, client, topic, &p->open);
}

// ---- consumers

static void consumer_flow(struct consumer *c, uint32_t permits)
{
    struct conn *conn = attach_conn(&c->attach);
    ox_client_conn_write(conn, ox_encode_flow(&conn->encoder, c->attach.id, permits));
}

static void consumer_ack(struct ox_timer *timer)
{
    struct consumer *c = CONTAINER_OF(timer, struct consumer, ack_group);
    Oxpb__MessageIdData *ids[ACK_GROUP_MAX];
    for (size_t i = 0; i < c->received_count; i++)
        ids[i] = &c->received[i];
    Oxpb__CommandAck ack = OXPB__COMMAND_ACK__INIT;
    ack.consumer_id = c->attach.id;
    ack.ack_type = OXPB__COMMAND_ACK__ACK_TYPE__Individual;
    ack.message_id = ids;
    ack.n_message_id = c->received_count;
    ox_client_conn_write(attach_conn(&c->attach), ox_command_pack_sub(OXPB__BASE_COMMAND__TYPE__ACK, &ack.base));
    c->received_count = 0;
    ox_timer_stop(timer);
}

static void consumer_ack_later(struct consumer *c, const struct ox_message_id *id)
{
    Oxpb__MessageIdData *data = &c->received[c->received_count++];
    oxpb__message_id_data__init(data);
    data->ledger_id = (uint64_t)id->ledger;
    data->entry_id = (uint64_t)id->entry;
    if (c->received_count == ACK_GROUP_MAX)
        consumer_ack(&c->ack_group);
    else if (c->received_count == 1)
        ox_timer_start(&c->ack_group, ACK_GROUP_NS);
}

static void consumer_event(struct attach *a, uint32_t type, struct ox_buf sub, struct ox_buf)
{
    struct consumer *c = CONTAINER_OF(a, struct consumer, attach);
    struct client_delivery delivery;
    require(type == OXPB__BASE_COMMAND__TYPE__MESSAGE && ox_client_delivery_read(sub, &delivery), a->topic,
            "a consumer has got something else than a message");
    consumer_ack_later(c, &delivery.id);
    c->used += (uint32_t)c->load->records;
    if (c->used >= RECEIVER_QUEUE / 2) {
        consumer_flow(c, c->used);
        c->used = 0;
    }
    c->load->received++;
    load_end_if_done(c->load);
}

static struct ox_buf consumer_command(struct attach *a, uint64_t request_id)
{
    struct consumer *c = CONTAINER_OF(a, struct consumer, attach);
    Oxpb__KeySharedMeta keys = OXPB__KEY_SHARED_META__INIT;
    Oxpb__CommandSubscribe ask = OXPB__COMMAND_SUBSCRIBE__INIT;
    ask.topic = a->topic;
    ask.subscription = c->subscription;
    ask.sub_type = OXPB__COMMAND_SUBSCRIBE__SUB_TYPE__Key_Shared;
    ask.key_shared_meta = &keys;
    ask.consumer_id = a->id;
    ask.consumer_name = c->name;
    ask.request_id = request_id;
    return ox_command_pack_sub(OXPB__BASE_COMMAND__TYPE__SUBSCRIBE, &ask.base);
}

static void consumer_on(struct attach *a, void *)
{
    consumer_flow(CONTAINER_OF(a, struct consumer, attach), RECEIVER_QUEUE);
}

static void consumer_opened(struct ox_op *op)
{
    struct consumer *c = CONTAINER_OF(op, struct consumer, open.op);
    load_opened(c->load, &c->open);
}

static void consumer_open(struct load *l, struct ox_client *client, const char *topic, size_t number)
{
    static const struct attach_body body = {.command = consumer_command,
                                            .on = consumer_on,
                                            .off = client_lost,
                                            .closed = client_closed,
                                            .event = consumer_event,
                                            .close_type = OXPB__BASE_COMMAND__TYPE__CLOSE_CONSUMER,
                                            .made_type = OXPB__BASE_COMMAND__TYPE__SUCCESS,
                                            .consumer = true};
    struct consumer *c = ox_malloc(sizeof *c);
    c->load = l;
    snprintf(c->subscription, sizeof c->subscription, "subscription-%zu", number / CONSUMERS);
    snprintf(c->name, sizeof c->name, "consumer-%zu", number);
    ox_timer_init(&c->ack_group, l->loop, consumer_ack);
    l->opening++;
    ox_op_init(&c->open.op, l->loop, consumer_opened, "key_shared");
    ox_client_attach_open(&c->attach, &body, client, topic, &c->open);
}

// ---- starting

static void load_log_in(struct load *l)
{
    struct ox_str why = {0};
    const char *trust = "--tls-trust-cert-path", *token = "--token";
    ox_client_options_set(&l->login, ox_client_option_find(trust, strlen(trust)), option_text(&l->options, "trust"));
    ox_client_options_set(&l->login, ox_client_option_find(token, strlen(token)), option_text(&l->options, "token"));
    bool ok = ox_client_options_load(&l->login, &why) &&
              ox_client_options_attach(&l->login, ox_posix_net(l->loop), option_text(&l->options, "url"), &why);
    require(ok, "the login", ox_str_get(&why));
}

static void topic_open(struct load *l, size_t number)
{
    OX_CLEANUP(ox_free_ptr)
    char *topic = ox_asprintf("%s-%zu", option_text(&l->options, "prefix"), number);
    struct ox_client *writer = load_connect(l), *reader = load_connect(l);
    for (size_t i = 0; i < PRODUCERS; i++)
        producer_open(l, writer, topic, number * PRODUCERS + i);
    for (size_t i = 0; i < (size_t)SUBSCRIPTIONS * CONSUMERS; i++)
        consumer_open(l, reader, topic, i);
}

int main(int argc, char **argv)
{
    struct ox_log log;
    ox_posix_log_init(&log, OX_LOG_WARN);
    ox_posix_retain_memory();
    struct load l = {.loop = ox_posix_loop_new(&log)};
    options_read(&l.options, argc, argv);
    l.records = option(&l.options, "records");
    l.duration_ns = option(&l.options, "ms") * OX_MS;
    load_log_in(&l);
    for (size_t i = 0; i < KEYS; i++)
        sample_build(&l, &l.samples[i], i);
    for (size_t i = 0; i < TOPICS; i++)
        topic_open(&l, i);
    ox_posix_run(l.loop);
    return 1;
}
