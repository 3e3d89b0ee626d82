// lease.c - decides whether this broker may still believe that it is registered.
//
// ZooKeeper's leader expires a session one timeout after it has last heard of it. Until then no other broker can be
// given this broker's bundles. A read proves nothing, because a follower that has lost the leader still answers reads
// for a while. A renewal is therefore a transaction, which only the leader can commit.
//
// Even that does not restart the leader's timer: a follower reports active sessions only when the leader pings it,
// twice a tick. So a committed renewal shows only that the one before it has been reported, and the lease runs from
// that one. The margin covers pings that are rarer than renewals, if the session timeout is at least four ticks.
#include "broker/maintenance/preload.h"
#include "metastore/urgent.h"
#include "mledger/pause.h"
#include "move/ownership/protocol/protocol.h"

#define RENEWALS_PER_SESSION 16U
#define MARGIN_PER_SESSION 10U // the lease ends a tenth early, which leaves time for the appends in flight
#define ISOLATED_SESSIONS 2U   // a broker that hears no peer for so many timeouts is probably the one that is cut off
#define CLOSING_NS (500 * OX_MS)

// Each state leads to the next one, and a renewed lease back to the first.
enum lease_state {
    LEASE_HELD,
    LEASE_READING, // it has expired; the loaded topics stay open until there is a doubt
    LEASE_CLOSING, // the topics close, and clients get their last receipts
    LEASE_CLOSED,  // clients are turned away
};

struct lease {
    struct ox_ownership *ownership;
    struct ox_meta_listener listener;
    struct ox_meta_multi renewal;
    struct ox_meta_step check; // of the registration
    char *path;                // of the registration
    uint64_t sent_ns;          // the last renewal
    uint64_t committed_ns;     // when the last successful one was sent
    uint64_t proven_ns;        // when the successful one before that was sent
    uint64_t awake_ns;         // the last pass
    uint64_t outrun_ns;        // the first known renewal of a peer that is clearly later than committed_ns, or 0
    uint64_t changed_ns;       // of the state
    enum lease_state state;
    bool can_expire; // the session that it had at the last pass
    bool lost;
};

static void lease_lose(struct lease *l, const char *reason)
{
    struct ox_ownership *o = l->ownership;
    if (l->lost)
        return;
    l->lost = o->suspended = true;
    if (o->keeps_topics)
        o->keeps_topics = o->shard->router->awaits_metadata = false;
    o->config.lost(o->config.ctx, reason);
}

static void lease_session_changed(struct ox_meta_listener *listener, enum ox_meta_session state)
{
    struct lease *l = CONTAINER_OF(listener, struct lease, listener);
    ownership_wake(l->ownership);
    if (state == OX_META_EXPIRED)
        lease_lose(l, "the metadata session has expired");
}

static void lease_renewed(struct ox_op *op)
{
    struct lease *l = CONTAINER_OF(op, struct lease, renewal.op);
    if (op->err == OX_OK) {
        l->outrun_ns = 0;
        l->proven_ns = l->committed_ns;
        l->committed_ns = l->ownership->confirmed_ns = l->sent_ns;
    } else if (op->err == OX_E_BAD_VERSION) { // the registration has been changed or deleted
        subtree_sync(&l->ownership->registry, NULL, l->ownership->self);
    }
    ownership_job_done(l->ownership);
}

static void lease_renew(struct lease *l, const struct member *self)
{
    struct ox_ownership *o = l->ownership;
    uint64_t interval_ns = o->config.session_ns / RENEWALS_PER_SESSION;
    (void)ownership_due(o, l->awake_ns + interval_ns); // a longer gap between passes then means a frozen process
    if (ox_op_pending(&l->renewal.op) ||
        !ownership_due(o, l->sent_ns + (l->renewal.op.err ? OWNERSHIP_RETRY_NS : interval_ns)))
        return;
    l->sent_ns = l->awake_ns;
    o->jobs++;
    ox_free(l->path);
    l->path = ox_asprintf("%s/%s", o->registry.path, o->self);
    l->check = (struct ox_meta_step){
        .kind = OX_META_CHECK, .path = l->path, .expected = self->stat.version, .flags = OX_META_URGENT};
    ox_meta_multi(o->config.meta, &l->renewal);
}

// When the store fails for all, some peers have renewed a little later than this broker. When it returns, some
// reconnect a little sooner. Neither gives them the time to end this broker's session.
static bool lease_is_outrun(struct lease *l)
{
    uint64_t seen_ns = probes_store_seen_ns(l->ownership), session_ns = l->ownership->config.session_ns;
    if (!l->outrun_ns && seen_ns > l->committed_ns + session_ns / 4)
        l->outrun_ns = seen_ns;
    return l->outrun_ns && seen_ns >= l->outrun_ns + session_ns / 3;
}

static bool lease_is_isolated(const struct ox_ownership *o)
{
    OX_MAP_EACH_OF(&o->members, const struct member, by_id, m)
        if (!m->view.self && m->link.silent_ticks * TICK_NS < ISOLATED_SESSIONS * o->config.session_ns)
            return false;
    return true;
}

// Why the topics must not stay readable once the lease has ended, or NULL.
static const char *lease_find_doubt(struct lease *l, uint64_t end_ns)
{
    struct ox_ownership *o = l->ownership;
    if (lease_is_outrun(l))
        return "another broker reaches the metadata store";
    if (o->guest.active)
        return "Pulsar's brokers may reach the metadata store";
    if (o->phase != OWNERSHIP_SERVING || o->shard->mledgers->stop_waiting)
        return "the broker is starting or stopping";
    if (lease_is_isolated(o))
        return "no other broker answers";
    return ownership_due(o, end_ns + o->config.settings->stale_ns) ? "metadataStoreOutageReadSeconds has passed" : NULL;
}

static void lease_set_state(struct lease *l, enum lease_state state, const char *doubt)
{
    struct ox_ownership *o = l->ownership;
    OX_ASSERT(state == l->state + 1 || (state == LEASE_HELD && l->state != LEASE_HELD));
    if (state == LEASE_READING)
        ox_error(o->log, "ownership.suspended", "hint=" OX_LOG_Q,
                 "the metadata store has not confirmed the session for most of its timeout; writes wait until it does");
    else if (state == LEASE_CLOSING)
        ox_error(o->log, "ownership.abandoned", "reason=" OX_LOG_Q " hint=" OX_LOG_Q, doubt,
                 "the broker closes its topics and its clients' connections until the metadata store answers");
    else if (state == LEASE_HELD)
        ox_info(o->log, "ownership.resumed", "hint=" OX_LOG_Q, "the metadata session has survived");
    l->state = state;
    l->changed_ns = l->awake_ns;
    o->suspended = state != LEASE_HELD;
    o->keeps_topics = state == LEASE_READING;
    o->shard->owners.lease = !o->suspended ? OX_LEASE_HELD : state == LEASE_CLOSED ? OX_LEASE_LOST : OX_LEASE_EXPIRED;
    o->shard->router->awaits_metadata = o->keeps_topics; // a topic that closes must not wait for its appends for ever
    ox_ml_pause_all(o->shard->mledgers, o->suspended);
    if (state == LEASE_HELD) // background loads have given up with NOT_OWNER, and topics may have closed
        ox_preload_again(o->shard);
}

// A broker without peers keeps serving through an outage of the store. If one has joined unseen, it fences the ledgers.
static void lease_check(struct lease *l)
{
    struct ox_ownership *o = l->ownership;
    uint64_t length_ns = o->config.session_ns - o->config.session_ns / MARGIN_PER_SESSION;
    bool expired = (ox_map_count(&o->members) > 1 || o->guest.active) && ownership_due(o, l->proven_ns + length_ns);
    const char *doubt = lease_find_doubt(l, l->proven_ns + length_ns);
    if (expired && o->phase == OWNERSHIP_LEFT) // no departure would close its topics
        lease_lose(l, "the metadata store has not confirmed the session of the stopping broker");
    if (expired == (l->state == LEASE_HELD))
        lease_set_state(l, expired ? LEASE_READING : LEASE_HELD, NULL);
    if (l->state == LEASE_READING && doubt)
        lease_set_state(l, LEASE_CLOSING, doubt);
    if (l->state == LEASE_CLOSING && ownership_due(o, l->changed_ns + CLOSING_NS))
        lease_set_state(l, LEASE_CLOSED, NULL);
}

bool ox_ownership_suspended(const struct ox_ownership *o)
{
    return o->suspended;
}

// The store changes with a move of the metadata. A pause is judged by the store that was in use when it began.
static void lease_follow_store(struct lease *l)
{
    struct ox_ownership *o = l->ownership;
    if (o->config.meta->session_timeout_ms)
        o->config.session_ns = o->config.meta->session_timeout_ms * OX_MS;
    l->can_expire = !ownership_is_embedded(o);
    if (!l->can_expire)
        l->proven_ns = l->committed_ns = l->awake_ns;
}

void lease_start(struct ox_ownership *o, uint64_t proven_ns)
{
    o->lease->sent_ns = o->lease->committed_ns = o->lease->proven_ns = proven_ns;
    o->lease->awake_ns = ox_now_ns(o->loop);
    lease_follow_store(o->lease);
}

void lease_advance(struct ox_ownership *o)
{
    struct lease *l = o->lease;
    const struct member *self = members_find(o, o->self);
    uint64_t asleep_ns = ox_now_ns(o->loop) - l->awake_ns;
    l->awake_ns += asleep_ns;
    if (o->foreign) {
        OX_CLEANUP(ox_free_ptr)
        char *reason = ox_asprintf("a broker that cannot share the cluster has registered: %s", o->foreign);
        lease_lose(l, reason);
    } else if (!self || !self->view.self) {
        lease_lose(l, "the registration was deleted");
    } else if (l->can_expire && asleep_ns >= o->config.session_ns) {
        lease_lose(l, "the process was paused for longer than its metadata session timeout");
    }
    if (l->lost)
        return;
    lease_follow_store(l);
    lease_renew(l, self);
    lease_check(l);
}

void lease_open(struct ox_ownership *o)
{
    struct lease *l = o->lease = ox_malloc(sizeof *l);
    l->ownership = o;
    l->listener.session = lease_session_changed;
    l->renewal = (struct ox_meta_multi){.steps = &l->check, .count = 1};
    ox_op_init(&l->renewal.op, o->loop, lease_renewed, "ownership.lease");
    ox_meta_listen(o->config.meta, &l->listener);
}

void lease_close(struct ox_ownership *o)
{
    ox_meta_unlisten(o->config.meta, &o->lease->listener);
    ox_free(o->lease->path);
    ox_free(o->lease);
}
