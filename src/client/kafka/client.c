// client.c - a connection to one Kafka broker.
#include "client/kafka/client.h"

#include <stdio.h>

#include "client/kafka/login.h"
#include "wire/pulsar_frame.h"

#define RESPONSE_BYTES_MAX (128u << 20) // on the wire, and again decoded
#define DEFAULT_TIMEOUT_NS (30 * OX_SEC)

enum client_state { CLIENT_IDLE, CLIENT_CONNECTING, CLIENT_OPEN, CLIENT_ABORTING };

struct ox_kafka_client {
    struct ox_net *net;
    uint64_t connected_ns;
    char *host, *id;
    uint16_t port;
    enum client_state state;
    struct ox_op connect, *close_op;
    struct ox_stream *stream;
    struct ox_frame_reader reader;
    struct ox_list unsent, sent; // of calls, by op.link
    struct ox_timer timeout;     // of the first sent call
    uint32_t calls;
    struct ox_kafka_security *security; // or NULL
    struct kafka_login login;
    enum { HEARD_NOTHING, HEARD_VERSIONS, HEARD_MORE } heard; // on this connection
    bool failed;                                              // this connection's calls have been failed
    bool retrying;                                            // a refused login is being repeated
    char error[768];
};

static struct ox_kafka_call *call_of(struct ox_link *link)
{
    return CONTAINER_OF(link, struct ox_kafka_call, op.link);
}

// A broker gives no reason when it expects another security protocol, but the moment at which it gives up is a hint.
static const char *client_advice(const struct ox_kafka_client *c, enum ox_err err)
{
    bool tls = c->security && c->security->tls, sasl = c->security && c->security->user;
    if (err == OX_E_SHUTDOWN || c->heard == HEARD_MORE)
        return "";
    if (c->heard == HEARD_VERSIONS)
        return sasl ? "" : ". If this port requires SASL or a client certificate, set security.protocol and the credentials";
    return tls ? ". Check the address, and whether the broker requires a client certificate"
               : ". Check the address. If this port uses TLS, set security.protocol to SSL or SASL_SSL";
}

// Sets the text of a failure, and returns the error that the calls get.
static enum ox_err client_explain(struct ox_kafka_client *c, enum ox_err err)
{
    const char *what = ox_err_text(err), *more = client_advice(c, err);
    if (err == OX_E_TLS && c->security && c->security->tls) {
        what = "TLS failed: ";
        more = ox_tls_failure(c->security->tls);
    } else if (c->connect.err) {
        what = "cannot connect to this address: ";
        more = err == OX_E_INVALID ? "the host name is unknown" : ox_err_text(err);
    } else if (err == OX_E_ACCESS) {
        what = c->login.why;
        more = "";
    } else if (c->heard == HEARD_NOTHING && (err == OX_E_TOO_BIG || err == OX_E_MALFORMED)) {
        what = "the response is not in Kafka's protocol";
    }
    snprintf(c->error, sizeof c->error, "%.255s:%u: %s%s", c->host, c->port, what, more);
    return err == OX_E_TLS && c->heard == HEARD_NOTHING ? OX_E_ACCESS : err;
}

static void client_abort(struct ox_kafka_client *c, enum ox_err err)
{
    if (c->state == CLIENT_OPEN) {
        c->state = CLIENT_ABORTING;
        ox_stream_abort(c->stream, err);
    }
}

static void client_fail(struct ox_kafka_client *c, enum ox_err cause)
{
    enum ox_err err = client_explain(c, cause);
    c->failed = true;
    kafka_login_cancel(&c->login);
    ox_timer_stop(&c->timeout);
    ox_list_splice(&c->sent, &c->unsent);
    ox_op_finish_all(&c->sent, err);
    client_abort(c, err);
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

static void client_write(struct ox_kafka_client *c, struct ox_kafka_call *call)
{
    ox_stream_write(c->stream, call->frame.parts, call->frame.n_parts);
    ox_kafka_frame_fini(&call->frame);
    ox_list_push_back(&c->sent, &call->op.link);
    client_watch_first(c);
}

static void client_send(struct ox_kafka_client *c)
{
    if (c->security && c->security->user && ox_now_ns(c->net->loop) >= c->login.renew_ns) {
        kafka_login_start(&c->login, c->login.renew_ns > 0);
        return;
    }
    while (!ox_list_empty(&c->unsent)) {
        struct ox_kafka_call *call = call_of(ox_list_pop_front(&c->unsent));
        if (call->abandoned && *call->abandoned)
            ox_op_finish(&call->op, OX_E_CANCELED);
        else
            client_write(c, call);
    }
}

// Does what the state allows. It may free the client.
static void client_advance(struct ox_kafka_client *c)
{
    if (c->close_op)
        client_fail(c, OX_E_SHUTDOWN);
    if (ox_op_pending(&c->login.op))
        return;
    if (c->state == CLIENT_OPEN) {
        client_send(c);
    } else if (c->state == CLIENT_IDLE && c->close_op) {
        ox_op_finish(c->close_op, OX_OK);
        ox_kafka_security_unref(c->security);
        ox_free(c->host);
        ox_free(c->id);
        ox_free(c);
    } else if (c->state == CLIENT_IDLE && !ox_list_empty(&c->unsent)) {
        c->state = CLIENT_CONNECTING;
        c->heard = HEARD_NOTHING;
        c->failed = false;
        c->login.renew_ns = 0;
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
        struct ox_kafka_call *call = call_of(ox_list_pop_front(&c->sent));
        call->connected_ns = c->connected_ns;
        c->heard = call->key == OX_KAFKA_API_API_VERSIONS ? HEARD_VERSIONS : HEARD_MORE;
        ox_op_finish(&call->op, OX_OK);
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

static void client_closed(struct ox_stream *stream, enum ox_err err)
{
    struct ox_kafka_client *c = stream->owner;
    bool expected = c->state == CLIENT_ABORTING;
    c->state = CLIENT_IDLE;
    ox_frame_reader_fini(&c->reader);
    // A broker closes the connection right after it refuses a login, and that answer is the better explanation.
    bool answered = ox_op_pending(&c->login.op) && ox_list_empty(&c->sent);
    if (!expected && !answered)
        client_fail(c, err == OX_E_SHUTDOWN || err == OX_E_TLS ? err : OX_E_DISCONNECTED);
    client_advance(c);
}

// With IAM, the token's keys may have been replaced, and Kafka renews a session only for the same principal. After a
// refusal, the waiting calls therefore get one new connection.
static void client_logged_in(struct ox_op *op)
{
    struct ox_kafka_client *c = CONTAINER_OF(op, struct ox_kafka_client, login.op);
    c->retrying = op->err == OX_E_ACCESS && c->security->iam.used && !c->retrying && ox_list_empty(&c->sent);
    if (c->retrying)
        client_abort(c, op->err);
    else if (!c->failed && (op->err || c->state != CLIENT_OPEN))
        client_fail(c, op->err ? op->err : OX_E_DISCONNECTED);
    client_advance(c);
}

static void client_connected(struct ox_op *op)
{
    static const struct ox_stream_events events = {client_space, client_filled, NULL, client_closed};
    struct ox_kafka_client *c = CONTAINER_OF(op, struct ox_kafka_client, connect);
    c->state = op->err ? CLIENT_IDLE : CLIENT_OPEN;
    if (op->err) {
        client_fail(c, op->err);
    } else {
        c->connected_ns = ox_now_ns(op->loop);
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

void ox_kafka_client_secure(struct ox_kafka_client *c, struct ox_kafka_security *security)
{
    OX_ASSERT(!c->calls && !c->security);
    if (!security)
        return;
    security->refs++;
    c->security = security;
    c->login = (struct kafka_login){.client = c, .security = security, .host = c->host};
    ox_op_init(&c->login.op, c->net->loop, client_logged_in, "kafka.login");
    if (security->tls)
        c->net = ox_tls_net(security->tls);
}

const char *ox_kafka_client_error(const struct ox_kafka_client *c)
{
    return c->error;
}

bool ox_kafka_client_never_connected(const struct ox_kafka_client *c)
{
    return *c->error && !c->connected_ns;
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
    struct oxk_request_header header = {(int16_t)call->key, call->version, call->correlation_id,
                                        call->client_id ? call->client_id : c->id};
    struct ox_kafka_frame frame = {0};
    enum ox_err err = ox_kafka_frame_request(&header, request, &frame);
    ox_kafka_call_fini(call); // only now: the request may point into the previous response
    ox_arena_init(&call->arena, RESPONSE_BYTES_MAX);
    call->frame = frame;
    if (err) {
        ox_op_finish(&call->op, err);
    } else if (call != &c->login.call) {
        ox_list_push_back(&c->unsent, &call->op.link);
        client_advance(c);
    } else if (c->state == CLIENT_OPEN) {
        client_write(c, call);
    } else {
        ox_op_finish(&call->op, OX_E_DISCONNECTED);
    }
}

void ox_kafka_call_fini(struct ox_kafka_call *call)
{
    ox_kafka_frame_fini(&call->frame);
    ox_buf_unref(&call->bytes);
    ox_buf_unref(&call->rewritten);
    ox_arena_fini(&call->arena);
    call->response = NULL;
}
