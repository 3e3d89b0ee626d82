// session_write.c - answers and messages of a turn, gathered into few slices and written at its end.
#include "base/mem.h"
#include "pulsar/session/session.h"

#define CLOG_FACTOR 4u // a client with so many times OX_CONN_OUT_BYTES_HIGH of unread answers is not read any more

void session_write(struct session *s, struct ox_buf give_frame)
{
    if (s->state == SESSION_ENDED) {
        ox_buf_unref(&give_frame);
        return;
    }
    s->out_bytes += give_frame.len;
    if (s->out_count && ox_buf_extend(&s->out[s->out_count - 1], give_frame))
        return;
    if (s->out_count == OX_COUNT(s->out))
        session_flush(s);
    if (s->out_count == 0)
        ox_turn_end(s->stream->loop, &s->flush);
    s->out[s->out_count++] = give_frame;
}

void session_discard(struct session *s)
{
    for (size_t i = 0; i < s->out_count; i++)
        ox_buf_unref(&s->out[i]);
    s->out_count = 0;
    s->out_bytes = 0;
}

void session_flush(struct session *s)
{
    if (s->out_count == 0)
        return;
    ox_stream_write(s->stream, s->out, s->out_count);
    session_discard(s);
    ox_outlet_count(&s->outlet, 0);
    if (s->stream->queued_bytes > CLOG_FACTOR * OX_CONN_OUT_BYTES_HIGH)
        s->clogged = true;
    session_throttle(s);
}

bool session_ready(struct session *s)
{
    // A queue counts only above the stream's mark, because only then will the stream say when it has drained.
    size_t bytes_max = ox_egress_is_short(s->outlet.egress) ? OX_OUTLET_BYTES : OX_CONN_OUT_BYTES_HIGH;
    bool ready = session_alive(s) && (s->stream->above_high ? s->stream->queued_bytes : 0) + s->out_bytes <= bytes_max;
    if (!ready)
        s->starved = true;
    return ready;
}

void session_writable(struct session *s)
{
    s->clogged = false;
    s->starved = false;
    OX_MAP_EACH_OF(&s->consumers, struct session_consumer, node, sc)
        if (sc->consumer)
            ox_consumer_writable(sc->consumer);
    session_throttle(s);
}

void session_success(struct session *s, uint64_t request_id)
{
    session_write(s, ox_encode_success(&s->encoder, request_id));
}

// Clients take "not found" as final, and another broker may have created the thing since the lease expired.
static Oxpb__ServerError session_soften(const struct session *s, Oxpb__ServerError error)
{
    bool is_absent = error == OXPB__SERVER_ERROR__TopicNotFound || error == OXPB__SERVER_ERROR__SubscriptionNotFound;
    return is_absent && ox_owners_may_be_stale(&s->server->shard->owners) ? OXPB__SERVER_ERROR__ServiceNotReady : error;
}

void session_server_error(struct session *s, uint64_t request_id, Oxpb__ServerError error, const char *text)
{
    session_write(s, ox_encode_error(&s->encoder, request_id, session_soften(s, error), text));
}

void session_error(struct session *s, uint64_t request_id, enum ox_err err, const char *what, const char *why)
{
    char text[1024];
    OX_CLEANUP(ox_free_ptr)
    char *closed = ox_router_explain_dup(s->server->shard->router, err);
    error_text(text, sizeof text, err, what, closed ? closed : why);
    session_server_error(s, request_id, server_error(err), text);
}

// Clients match some responses by their type, so those commands cannot be refused with ERROR.
void session_refuse(struct session *s, const ProtobufCMessageDescriptor *command, uint64_t id, Oxpb__ServerError error,
                    char *text)
{
    error = session_soften(s, error);
    if (command == &oxpb__command_lookup_topic__descriptor) {
        Oxpb__CommandLookupTopicResponse a = OXPB__COMMAND_LOOKUP_TOPIC_RESPONSE__INIT;
        a.has_response = a.has_error = 1;
        a.response = OXPB__COMMAND_LOOKUP_TOPIC_RESPONSE__LOOKUP_TYPE__Failed;
        a.request_id = id, a.error = error, a.message = text;
        session_command(s, OXPB__BASE_COMMAND__TYPE__LOOKUP_RESPONSE, &a.base);
    } else if (command == &oxpb__command_partitioned_topic_metadata__descriptor) {
        Oxpb__CommandPartitionedTopicMetadataResponse a = OXPB__COMMAND_PARTITIONED_TOPIC_METADATA_RESPONSE__INIT;
        a.has_response = a.has_error = 1;
        a.response = OXPB__COMMAND_PARTITIONED_TOPIC_METADATA_RESPONSE__LOOKUP_TYPE__Failed;
        a.request_id = id, a.error = error, a.message = text;
        session_command(s, OXPB__BASE_COMMAND__TYPE__PARTITIONED_METADATA_RESPONSE, &a.base);
    } else if (command == &oxpb__command_get_schema__descriptor) {
        Oxpb__CommandGetSchemaResponse a = OXPB__COMMAND_GET_SCHEMA_RESPONSE__INIT;
        a.has_error_code = 1;
        a.request_id = id, a.error_code = error, a.error_message = text;
        session_command(s, OXPB__BASE_COMMAND__TYPE__GET_SCHEMA_RESPONSE, &a.base);
    } else {
        session_server_error(s, id, error, text);
    }
}

void session_command(struct session *s, Oxpb__BaseCommand__Type type, const ProtobufCMessage *sub)
{
    session_write(s, ox_command_pack_sub(type, sub));
}
