// client.c - a connection to one Kafka broker.
#include "client/kafka/client.h"

#include "wire/pulsar_frame.h"

#define RESPONSE_BYTES_MAX (128u << 20) // on the wire, and again decoded
#define DEFAULT_TIMEOUT_NS (30 * OX_SEC)

enum client_state { CLIENT_IDLE, CLIENT_CONNECTING, CLIENT_OPEN, CLIENT_ABORTING };

struct ox_kafka_client {
    struct ox_net *net;
    char *host, *id;
    uint16_t port;
    enum client_state state;
    struct ox_op connect, *close_op;
    struct ox_stream *stream;
    struct ox_frame_reader reader;
    struct ox_list unsent, sent; // of calls, by op.link
    struct ox_timer timeout;     // of the first sent call
    uint32_t calls;
};

static struct ox_kafka_call *call_of(struct ox_link *link)
{
    return CONTAINER_OF(link, struct ox_kafka_call, op.link);
}

static void client_fail(struct ox_kafka_client *c, enum ox_err err)
{
    ox_timer_stop(&c->timeout);
    ox_list_splice(&c->sent, &c->unsent);
    while (!ox_list_empty(&c->sent))
        ox_op_finish(&call_of(ox_list_pop_front(&c->sent))->op, err);
    if (c->state == CLIENT_OPEN) {
        c->state = CLIENT_ABORTING;
        ox_stream_abort(c->stream, err);
    }
}

static void client_timed_out(struct ox_timer *timer)
{
    client_fail(CONTAINER_OF(timer, struct ox_kafka_client, timeout), OX_E_TIMEOUT);
}

static void client_watch_first(struct ox_kafka_client *c)
{
    if (ox_list_empty(&c->sent) || ox_timer_started(&c->timeout))
        return;
    uint64_t timeout_ns = call_of(ox_list_first(&c->sent))->timeout_ns;
    ox_timer_start(&c->timeout, timeout_ns ? timeout_ns : DEFAULT_TIMEOUT_NS);
}

static void client_send(struct ox_kafka_client *c)
{
    while (!ox_list_empty(&c->unsent)) {
        struct ox_kafka_call *call = call_of(ox_list_pop_front(&c->unsent));
        ox_stream_write(c->stream, call->frame.parts, call->frame.n_parts);
        ox_kafka_frame_fini(&call->frame);
        if (call->one_way)
            ox_op_finish(&call->op, OX_OK);
        else
            ox_list_push_back(&c->sent, &call->op.link);
    }
    client_watch_first(c);
}

// Does what the state allows. It may free the client.
static void client_advance(struct ox_kafka_client *c)
{
    if (c->close_op)
        client_fail(c, OX_E_SHUTDOWN);
    if (c->state == CLIENT_OPEN) {
        client_send(c);
    } else if (c->state == CLIENT_IDLE && c->close_op) {
        ox_op_finish(c->close_op, OX_OK);
        ox_free(c->host);
        ox_free(c->id);
        ox_free(c);
    } else if (c->state == CLIENT_IDLE && !ox_list_empty(&c->unsent)) {
        c->state = CLIENT_CONNECTING;
        ox_net_connect(c->net, &c->connect, c->host, c->port, &c->stream);
    }
}

static enum ox_err call_decode(struct ox_kafka_call *call, struct ox_buf input)
{
    const struct ox_kafka_api *api = ox_kafka_api_find((int)call->key);
    const struct oxk_response_header *header;
    call->bytes = ox_buf_ref(input);
    enum ox_err err = ox_kafka_decode(&oxk_response_header_type, ox_kafka_response_header_version(api, call->version),
                                      &call->arena, &input, &header);
    if (err || header->correlation_id != call->correlation_id)
        return OX_E_MALFORMED;
    bool downgraded = call->key == OX_KAFKA_API_API_VERSIONS && input.len >= 2 &&
                      ox_get_be16(input.data) == OX_KAFKA_UNSUPPORTED_VERSION;
    return ox_kafka_decode(api->response, downgraded ? 0 : call->version, &call->arena, &input, &call->response);
}

static enum ox_err client_receive(struct ox_kafka_client *c)
{
    for (;;) {
        struct ox_buf bytes;
        enum ox_err err = ox_frame_reader_next(&c->reader, &bytes);
        if (err || !bytes.len)
            return err;
        err = ox_list_empty(&c->sent) ? OX_E_MALFORMED : call_decode(call_of(ox_list_first(&c->sent)), bytes);
        ox_buf_unref(&bytes);
        if (err)
            return err;
        ox_op_finish(&call_of(ox_list_pop_front(&c->sent))->op, OX_OK);
        ox_timer_stop(&c->timeout);
    }
}

static void client_space(struct ox_stream *stream, uint8_t **ret_data, size_t *ret_len)
{
    struct ox_kafka_client *c = stream->owner;
    ox_frame_reader_space(&c->reader, ret_data, ret_len);
}

static void client_filled(struct ox_stream *stream, size_t n)
{
    struct ox_kafka_client *c = stream->owner;
    ox_frame_reader_filled(&c->reader, n);
    enum ox_err err = client_receive(c);
    if (err)
        client_fail(c, err);
    client_watch_first(c);
}

static void client_writable(struct ox_stream *stream)
{
    (void)stream;
}

static void client_closed(struct ox_stream *stream, enum ox_err err)
{
    struct ox_kafka_client *c = stream->owner;
    bool expected = c->state == CLIENT_ABORTING;
    c->state = CLIENT_IDLE;
    ox_frame_reader_fini(&c->reader);
    if (!expected)
        client_fail(c, err == OX_E_SHUTDOWN ? err : OX_E_DISCONNECTED);
    client_advance(c);
}

static void client_connected(struct ox_op *op)
{
    static const struct ox_stream_events events = {client_space, client_filled, client_writable, client_closed};
    struct ox_kafka_client *c = CONTAINER_OF(op, struct ox_kafka_client, connect);
    c->state = op->err ? CLIENT_IDLE : CLIENT_OPEN;
    if (op->err) {
        client_fail(c, op->err);
    } else {
        c->stream->owner = c;
        c->stream->events = &events;
        ox_frame_reader_init(&c->reader, RESPONSE_BYTES_MAX, OX_FRAME_NO_COMMAND);
    }
    client_advance(c);
}

struct ox_kafka_client *ox_kafka_client_new(struct ox_net *net, const char *host, uint16_t port, const char *client_id)
{
    struct ox_kafka_client *c = ox_malloc(sizeof *c);
    *c = (struct ox_kafka_client){.net = net, .host = ox_strdup(host), .id = ox_strdup(client_id), .port = port};
    ox_list_init(&c->unsent);
    ox_list_init(&c->sent);
    ox_op_init(&c->connect, net->loop, client_connected, "kafka.connect");
    ox_timer_init(&c->timeout, net->loop, client_timed_out);
    return c;
}

void ox_kafka_client_close(struct ox_kafka_client *c, struct ox_op *op)
{
    ox_op_begin(op);
    c->close_op = op;
    ox_op_cancel(&c->connect);
    client_advance(c);
}

void ox_kafka_call(struct ox_kafka_client *c, struct ox_kafka_call *call, const void *request)
{
    ox_op_begin(&call->op);
    call->correlation_id = (int32_t)(c->calls++ & INT32_MAX);
    struct oxk_request_header header = {(int16_t)call->key, call->version, call->correlation_id, c->id};
    struct ox_kafka_frame frame = {0};
    enum ox_err err = ox_kafka_frame_request(&header, request, &frame);
    ox_kafka_call_fini(call); // only now: the request may point into the previous response
    ox_arena_init(&call->arena, RESPONSE_BYTES_MAX);
    call->frame = frame;
    if (err) {
        ox_op_finish(&call->op, err);
        return;
    }
    ox_list_push_back(&c->unsent, &call->op.link);
    client_advance(c);
}

void ox_kafka_call_fini(struct ox_kafka_call *call)
{
    ox_kafka_frame_fini(&call->frame);
    ox_buf_unref(&call->bytes);
    ox_arena_fini(&call->arena);
    call->response = NULL;
}
