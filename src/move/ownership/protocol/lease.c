// lease.c - decides whether this broker may still believe that it is registered.
//
// An answered read proves that the session lived when the read was sent, and so for one session timeout from then.
// Until that time no other broker can be given this broker's bundles.
#include "move/ownership/protocol/protocol.h"

#define RENEWALS_PER_SESSION 8U
#define MARGIN_PER_SESSION 10U // the lease ends a tenth early, which leaves time to close the topics

struct lease {
    struct ox_ownership *ownership;
    struct ox_meta_listener listener;
    struct ox_op renewal;
    uint64_t sent_ns;   // the last renewal
    uint64_t proven_ns; // when the last successful one was sent
    uint64_t awake_ns;  // the last pass
    bool lost;
};

static void lease_lose(struct lease *l, const char *reason)
{
    struct ox_ownership *o = l->ownership;
    if (l->lost)
        return;
    l->lost = o->suspended = true;
    o->config.lost(o->config.ctx, reason);
}

static void lease_session_changed(struct ox_meta_listener *listener, enum ox_meta_session state)
{
    struct lease *l = CONTAINER_OF(listener, struct lease, listener);
    ownership_wake(l->ownership);
    if (state == OX_META_EXPIRED)
        lease_lose(l, "the ZooKeeper session has expired");
}

static void lease_renewed(struct ox_op *op)
{
    struct lease *l = CONTAINER_OF(op, struct lease, renewal);
    if (op->err == OX_OK)
        l->proven_ns = l->sent_ns;
    ownership_job_done(l->ownership);
}

static void lease_renew(struct lease *l)
{
    struct ox_ownership *o = l->ownership;
    uint64_t interval_ns = o->config.session_ns / RENEWALS_PER_SESSION;
    (void)ownership_due(o, l->awake_ns + interval_ns); // a longer gap between passes then means a frozen process
    if (ox_op_pending(&l->renewal) || !ownership_due(o, l->sent_ns + (l->renewal.err ? OWNERSHIP_RETRY_NS : interval_ns)))
        return;
    l->sent_ns = l->awake_ns;
    o->jobs++;
    subtree_sync(&o->registry, &l->renewal, o->self);
}

// A broker without peers keeps serving through a ZooKeeper outage. If one has joined unseen, it fences the ledgers.
static void lease_check(struct lease *l)
{
    struct ox_ownership *o = l->ownership;
    uint64_t length_ns = o->config.session_ns - o->config.session_ns / MARGIN_PER_SESSION;
    bool suspended = ox_map_count(&o->members) > 1 && ownership_due(o, l->proven_ns + length_ns);
    if (suspended && !o->suspended)
        ox_error(o->log, "ownership.suspended", "hint=" OX_LOG_Q,
                 "ZooKeeper has not answered for a session timeout; the broker closes its topics until it does");
    if (!suspended && o->suspended)
        ox_info(o->log, "ownership.resumed", "hint=" OX_LOG_Q, "the ZooKeeper session has survived");
    o->suspended = suspended;
}

void lease_start(struct ox_ownership *o, uint64_t proven_ns)
{
    o->lease->sent_ns = o->lease->proven_ns = proven_ns;
    o->lease->awake_ns = ox_now_ns(o->loop);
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
    } else if (asleep_ns >= o->config.session_ns) {
        lease_lose(l, "the process stood still for longer than its ZooKeeper session");
    }
    if (l->lost)
        return;
    lease_renew(l);
    lease_check(l);
}

void lease_open(struct ox_ownership *o)
{
    struct lease *l = o->lease = ox_malloc(sizeof *l);
    l->ownership = o;
    l->listener.session = lease_session_changed;
    ox_op_init(&l->renewal, o->loop, lease_renewed, "ownership.lease");
    ox_meta_listen(o->config.meta, &l->listener);
}

void lease_close(struct ox_ownership *o)
{
    ox_meta_unlisten(o->config.meta, &o->lease->listener);
    ox_free(o->lease);
}
