// message_size.c - the maximum message size of a connection, and what clients compare with it.
//
// | client         | discards and acknowledges a message if              | disconnects if                       |
// |----------------|-----------------------------------------------------|--------------------------------------|
// | Java           | its payload is larger                               | the frame is over 10 KiB larger      |
// | C++ and Python | its payload is larger and names a compression type  | never                                |
// | Go             | never                                               | the same, without the frame's length |
//
// The payload counts after decryption and before decompression. That of a chunk is not compared. Clients that we do not
// recognise are treated like Java's, which is the strictest. A producer's message must be acceptable to that client.
#include "base/limits.h"
#include "broker/format/entry.h"
#include "pulsar/session/session.h"

#define FRAME_LENGTH_BYTES 4u
#define ENCRYPTION_TAG_BYTES 16u                      // AES-GCM adds these to the payload
#define OXBOW_CLIENT_BYTES (2 * OX_MESSAGE_BYTES_MAX) // our own client takes this much whatever it is told
#define REPORT_NS (60 * OX_SEC)                       // between two log lines about one consumer

static enum client_library library_of(const char *version)
{
    static const struct {
        const char *prefix;
        enum client_library library;
    } known[] = {
        {"Pulsar-CPP-", LIBRARY_CPP}, {"Pulsar-Go-", LIBRARY_GO}, {"Pulsar Go", LIBRARY_GO}, {"oxbow", LIBRARY_OXBOW}};
    for (size_t i = 0; i < OX_COUNT(known); i++)
        if (strncmp(version, known[i].prefix, strlen(known[i].prefix)) == 0)
            return known[i].library;
    return LIBRARY_OTHER;
}

static void size_reconnect(struct ox_timer *timer)
{
    struct session *s = CONTAINER_OF(timer, struct session, size.reconnect);
    ox_info(s->server->shard->log, "session.size_raised", "peer=%s from=%u to=%u", s->peer, s->size.bytes_max,
            s->server->shard->config.message_bytes_max);
    session_end(s, "maxMessageSize was raised");
}

void message_size_init(struct session *s)
{
    ox_timer_init(&s->size.reconnect, s->stream->loop, size_reconnect);
}

uint32_t message_size_announce(struct session *s)
{
    uint32_t announced = s->server->shard->config.message_bytes_max;
    s->size.library = library_of(s->client_version);
    s->size.bytes_max = s->size.library == LIBRARY_OXBOW ? OX_MAX(announced, OXBOW_CLIENT_BYTES) : announced;
    return announced;
}

static size_t size_above(size_t bytes, size_t allowance)
{
    return bytes > allowance ? bytes - allowance : 0;
}

static size_t size_needed(enum client_library library, struct ox_buf entry, size_t frame_bytes)
{
    struct ox_entry_view view;
    size_t payload = 0;
    if (ox_entry_parse(entry, &view) && !view.meta.is_chunk)
        payload = size_above(view.parts.payload.len, view.meta.is_encrypted ? ENCRYPTION_TAG_BYTES : 0);
    switch (library) {
    case LIBRARY_CPP: return view.meta.has_compression ? payload : 0;
    case LIBRARY_GO:
    case LIBRARY_OXBOW: return size_above(frame_bytes, OX_FRAME_SLACK_BYTES + FRAME_LENGTH_BYTES);
    case LIBRARY_OTHER: break;
    }
    return OX_MAX(payload, size_above(frame_bytes, OX_FRAME_SLACK_BYTES));
}

size_t message_size_needed(const struct session *s, struct ox_buf entry, size_t frame_bytes)
{
    return size_needed(s->size.library, entry, frame_bytes);
}

size_t message_size_of_send(const struct session *s, struct ox_buf entry)
{
    if (entry.len <= s->server->shard->config.message_bytes_max)
        return 0;
    return size_needed(LIBRARY_OTHER, entry, ox_message_head_bytes_max(0) + entry.len);
}

bool message_size_allows_ack_set(const struct session *s, size_t entry_bytes, size_t words)
{
    return words <= OX_ACK_SET_WORDS_MAX &&
           ox_message_head_bytes_max(words) + entry_bytes <= (size_t)s->size.bytes_max + OX_FRAME_SLACK_BYTES;
}

// Only a new connection tells a client the size. True if this one is ended for that.
static bool size_renew(struct session *s)
{
    bool helps = s->size.withheld_bytes && s->size.withheld_bytes <= s->server->shard->config.message_bytes_max;
    if (helps)
        ox_timer_start(&s->size.reconnect, 0);
    return helps;
}

void message_size_withheld(struct ox_consumer *c, struct ox_pos pos, struct ox_fit fit)
{
    struct session_consumer *sc = c->owner;
    struct session *s = sc->session;
    uint64_t now_ns = ox_now_ns(s->server->shard->loop);
    s->size.withheld_bytes = s->size.withheld_bytes ? OX_MIN(s->size.withheld_bytes, fit.bytes) : fit.bytes;
    if ((size_renew(s) && c->topic->ml) || now_ns < sc->quiet_until_ns)
        return;
    sc->quiet_until_ns = now_ns + REPORT_NS;
    ox_error(s->server->shard->log, "dispatch.oversized",
             "topic=%s subscription=%s position=%lld:%lld size=%zu max=%zu hint=" OX_LOG_Q, c->topic->name.full,
             c->subscription->name, (long long)pos.ledger, (long long)pos.entry, fit.bytes, fit.bytes_max,
             c->topic->ml
                 ? "the message is too large for the consumer and stays in the backlog; raise maxMessageSize to "
                   "at least its size"
                 : "the message is too large for the consumer and is dropped; raise maxMessageSize to at least "
                   "its size");
}

void ox_pulsar_message_size_changed(struct ox_pulsar *p)
{
    OX_LIST_EACH_OF(&p->sessions, struct session, link, s) {
        // The C++ client has one size for the whole process, and any new connection overwrites it.
        if (s->size.library == LIBRARY_CPP)
            s->size.bytes_max = OX_MIN(s->size.bytes_max, p->shard->config.message_bytes_max);
        size_renew(s);
    }
}
