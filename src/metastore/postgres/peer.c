// peer.c - probes another broker's port: until it has accepted once, and whenever the session's lock is free.
#include "metastore/postgres/peer.h"

#include "base/text.h"
#include "io/net/stream.h"
#include "io/posix/posix.h"
#include "metastore/postgres/batch.h"

#define PEER_REACHED_WAIT_NS (100 * OX_MS)
#define PEER_UNKNOWN_WAIT_NS (3 * OX_SEC)
#define PEER_REFUSALS_MAX 2U // the first may come from a process that has died since the survey

enum peer_state {
    PEER_WATCHING, // waits for a survey that finds the lock free
    PEER_WAITING,  // gives the broker time to connect again
    PEER_PROBING,  // waits for the probe that decides
    PEER_FREED,    // waits for the end of a canceled probe
};

struct pg_peer {
    enum peer_state state;
    char *host;
    uint16_t port;
    bool was_reached;
    unsigned refusals; // while the lock was held
    struct ox_timer wait;
    struct ox_op probe;
    struct ox_stream *stream;
    void (*died)(void *owner);
    void *owner;
};

static void peer_stream_closed(struct ox_stream *stream, enum ox_err err)
{
    (void)stream;
    (void)err;
}

static void peer_judge(struct pg_peer *peer, enum ox_err err)
{
    bool refused = err == OX_E_CONNECTION_REFUSED;
    peer->was_reached |= err == OX_OK;
    peer->refusals += refused && peer->state == PEER_WATCHING;
    if (peer->state != PEER_PROBING)
        return;
    peer->state = PEER_WATCHING;
    if (refused)
        peer->died(peer->owner);
}

static void peer_probed(struct ox_op *op)
{
    static const struct ox_stream_events events = {.closed = peer_stream_closed};
    struct pg_peer *peer = CONTAINER_OF(op, struct pg_peer, probe);
    if (op->err == OX_OK) {
        peer->stream->events = &events;
        ox_stream_abort(peer->stream, OX_E_CANCELED);
    }
    if (peer->state == PEER_FREED)
        ox_free(peer);
    else
        peer_judge(peer, op->err);
}

static void peer_probe(struct pg_peer *peer)
{
    if (!ox_op_pending(&peer->probe))
        ox_net_connect(ox_posix_net(peer->probe.loop), &peer->probe, peer->host, peer->port, &peer->stream);
}

static void peer_waited(struct ox_timer *timer)
{
    struct pg_peer *peer = CONTAINER_OF(timer, struct pg_peer, wait);
    OX_ASSERT(peer->state == PEER_WAITING);
    peer->state = PEER_PROBING;
    peer_probe(peer);
}

void pg_peer_observe(struct pg_peer *peer, bool is_connected, bool was_renewed)
{
    if (is_connected || was_renewed) {
        ox_timer_stop(&peer->wait);
        peer->state = PEER_WATCHING;
    }
    if (is_connected && !peer->was_reached)
        peer_probe(peer);
    bool is_unreachable = !peer->was_reached && peer->refusals >= PEER_REFUSALS_MAX;
    if (is_connected || is_unreachable || peer->state != PEER_WATCHING)
        return;
    peer->state = PEER_WAITING;
    ox_timer_start(&peer->wait, peer->was_reached ? PEER_REACHED_WAIT_NS : PEER_UNKNOWN_WAIT_NS);
}

struct pg_peer *pg_peer_new(struct ox_loop *loop, struct ox_buf address, void (*died)(void *owner), void *owner)
{
    const char *host = pg_reply_take_string(&address);
    const char *digits = pg_reply_take_string(&address);
    int64_t port;
    if (!host || !digits || ox_parse_i64(digits, 1, UINT16_MAX, &port) != OX_OK)
        return NULL;
    struct pg_peer *peer = ox_malloc(sizeof *peer);
    *peer = (struct pg_peer){.host = ox_strdup(host), .port = (uint16_t)port, .died = died, .owner = owner};
    ox_timer_init(&peer->wait, loop, peer_waited);
    ox_op_init(&peer->probe, loop, peer_probed, "postgres.probe");
    return peer;
}

void pg_peer_free(struct pg_peer **peer)
{
    struct pg_peer *freed = *peer;
    if (!freed)
        return;
    *peer = NULL;
    freed->state = PEER_FREED;
    ox_timer_stop(&freed->wait);
    ox_free(freed->host);
    if (ox_op_pending(&freed->probe))
        ox_op_cancel(&freed->probe);
    else
        ox_free(freed);
}
