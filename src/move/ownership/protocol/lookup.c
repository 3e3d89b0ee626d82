// lookup.c - the owner lookup of broker/core/owner.h, answered from the view.
#include "move/ownership/protocol/protocol.h"

#define LOOKUP_WAIT_NS (25 * OX_SEC) // below the clients' default operation timeout

struct waiter {
    struct ox_link link;
    struct ox_owner_lookup *lookup;
    struct channel_ns *ns;
    uint32_t hash;
    uint64_t deadline_ns;
    uint64_t layout; // the read of the layout that it asked for, or 0
};

static struct ox_owner owner_of(const struct ox_ownership *o, const struct channel_bundle *b)
{
    if (!b || b->record.state == OX_BUNDLE_INIT || b->record.state == OX_BUNDLE_FREE)
        return (struct ox_owner){.state = OX_OWNER_NONE};
    const struct bundle_record *r = &b->record;
    struct ox_owner owner = {.state = OX_OWNER_MOVING, .epoch = r->epoch};
    const struct member *m = members_find(o, bundle_record_owner(r));
    bool source_serves = r->destination && !ownership_is_self(o, r->destination);
    if (b->held && !b->fenced && channel_bundle_is_mine(b)) {
        owner.state = OX_OWNER_LOCAL;
        owner.broker = ox_owners_self(&o->shard->owners);
        return owner;
    }
    if (m && !ownership_is_self(o, m->id) && (r->state != OX_BUNDLE_RELEASING || source_serves))
        owner.state = OX_OWNER_REMOTE;
    else
        m = members_find(o, r->destination);
    if (m)
        owner.broker = m->view.info;
    return owner;
}

static struct ox_owner owner_in_pulsar(const struct host *host)
{
    return (struct ox_owner){.state = OX_OWNER_REMOTE, .broker = host->view.info, .pulsar = true};
}

// A guest answers for what guests hold or are moving. All else is Pulsar's to decide.
static struct ox_owner owner_at(const struct ox_ownership *o, struct channel_ns *ns, uint32_t hash)
{
    const struct channel_bundle *b = channel_bundle_find(ns, hash);
    if (!o->guest.active || !ns || (b && guest_bundle_involved(b)))
        return owner_of(o, b);
    OX_LIST_EACH_OF(&ns->bundles, const struct channel_bundle, link, other) {
        const struct host *host = ox_bundle_holds(other->range, hash) ? guest_bundle_host(other) : NULL;
        if (host)
            return owner_in_pulsar(host);
    }
    return (struct ox_owner){.state = OX_OWNER_NONE};
}

static struct ox_owner owners_check(const struct ox_owners *owners, const char *ns, uint32_t hash)
{
    return owner_at(owners->ctx, channel_ns_find(owners->ctx, ns), hash);
}

// True once the layout and the records have been read after the lookup began.
static bool waiter_is_fresh(struct waiter *w)
{
    if (!w->layout)
        w->layout = layout_refresh(w->ns);
    return w->ns->finished >= w->layout && !w->ns->seq.active;
}

// Handles a bundle without an owner. Returns BUSY while the lookup has to wait.
static enum ox_err waiter_assign(struct waiter *w)
{
    const json_t *bundles = layout_bundles(w->ns);
    struct ox_bundle range;
    if (!bundles || w->lookup->no_assign)
        return waiter_is_fresh(w) ? w->ns->err : OX_E_BUSY;
    if (!ox_bundles_find(bundles, w->hash, &range) || range.low >= range.high)
        return OX_E_CORRUPT;
    struct channel_bundle *b = channel_bundle_get(w->ns, range);
    bool unowned = b->node_version == OX_META_ABSENT || b->record.state == OX_BUNDLE_FREE;
    enum ox_err err = unowned ? bundle_assign(b, NULL) : OX_OK;
    return err == OX_OK ? OX_E_BUSY : err;
}

// Likewise on a guest, which assigns nothing. Without a Pulsar broker, only a claimed bundle will get an owner.
static enum ox_err waiter_refer(const struct waiter *w, struct ox_owner *owner)
{
    const struct ox_ownership *o = w->ns->ownership;
    const struct host *host = hosts_choose(o);
    if (host)
        *owner = owner_in_pulsar(host);
    if (host || w->lookup->no_assign)
        return OX_OK;
    return guest_record_claim(&o->guest.record, w->ns->name) || o->guest.record.phase != GUEST_ACTIVE ? OX_E_BUSY
                                                                                                      : OX_E_NOT_OWNER;
}

// Returns BUSY while the lookup has to wait.
static enum ox_err waiter_advance(struct waiter *w, struct ox_owner *owner)
{
    struct ox_ownership *o = w->ns->ownership;
    const struct channel_bundle *b = channel_bundle_find(w->ns, w->hash);
    *owner = owner_at(o, w->ns, w->hash);
    if (owner->state == OX_OWNER_LOCAL || owner->state == OX_OWNER_REMOTE)
        return OX_OK;
    if (o->phase == OWNERSHIP_LEFT)
        return OX_E_SHUTDOWN;
    if (o->suspended || (b && departure_resumes_in_vain(b)))
        return OX_E_NOT_OWNER;
    if (b && b->damaged)
        return OX_E_CORRUPT;
    if (ownership_due(o, w->deadline_ns))
        return OX_E_TIMEOUT;
    if (owner->state != OX_OWNER_NONE)
        return OX_E_BUSY;
    return o->guest.active ? waiter_refer(w, owner) : waiter_assign(w);
}

void lookups_advance(struct ox_ownership *o)
{
    OX_LIST_EACH_OF(&o->lookups, struct waiter, link, w) {
        struct ox_owner owner;
        enum ox_err err = waiter_advance(w, &owner);
        if (err == OX_E_BUSY)
            continue;
        if (err == OX_OK)
            ox_owner_lookup_finish(w->lookup, &owner);
        else
            ox_op_finish(&w->lookup->op, err);
        w->ns->users--;
        ox_list_remove(&o->lookups, &w->link);
        ox_free(w);
    }
}

static void owners_lookup(struct ox_owners *owners, struct ox_owner_lookup *lookup, const char *name, uint32_t hash)
{
    struct ox_ownership *o = owners->ctx;
    struct ox_owner owner = owners_check(owners, name, hash);
    if (owner.state == OX_OWNER_LOCAL || owner.state == OX_OWNER_REMOTE) {
        ox_owner_lookup_finish(lookup, &owner);
        return;
    }
    struct channel_ns *ns = channel_ns_add(o, name);
    if (!ns) {
        ox_op_finish(&lookup->op, OX_E_NAMESPACE_NOT_FOUND);
        return;
    }
    struct waiter *w = ox_malloc(sizeof *w);
    *w = (struct waiter){.lookup = lookup, .ns = ns, .hash = hash, .deadline_ns = ox_now_ns(o->loop) + LOOKUP_WAIT_NS};
    ns->users++;
    ox_list_push_back(&o->lookups, &w->link);
    ownership_wake(o);
}

static bool owners_broker_at(const struct ox_owners *owners, size_t index, struct ox_broker_info *ret)
{
    const struct ox_ownership *o = owners->ctx;
    struct ox_map_node *node = ox_map_first(&o->members);
    for (; node && index > 0; index--)
        node = ox_map_next(node);
    if (!node)
        return false;
    const struct member *m = MEMBER_OF(node);
    *ret = m->view.info;
    ret->cut_off = m->link.alive_ticks && (m->view.yielding || members_self_yields(o));
    return true;
}

static bool owners_leader(const struct ox_owners *owners, struct ox_broker_info *ret)
{
    const struct ox_ownership *o = owners->ctx;
    const struct member *leader = members_find(o, o->leader);
    if (leader)
        *ret = leader->view.info;
    return leader != NULL;
}

static bool owners_refuse(struct ox_owners *owners, const struct ox_topic_name *topic, const char *why)
{
    struct ox_ownership *o = owners->ctx;
    struct channel_bundle *b = channel_bundle_find(channel_ns_find(o, topic->ns), ox_topic_name_hash(topic));
    if (!o->guest.active || !b || !hosts_first(o))
        return false;
    OX_CLEANUP(ox_free_ptr)
    char *problem = ox_asprintf("%s: %s", topic->full, why);
    guest_bundle_note(b, problem, true);
    b->guest.barred = true;
    ownership_wake(o);
    return true;
}

static const struct ox_owners_ops owners_ops = {
    .check = owners_check,
    .lookup = owners_lookup,
    .broker_at = owners_broker_at,
    .leader = owners_leader,
    .refuse = owners_refuse,
};

void lookups_install(struct ox_ownership *o)
{
    o->shard->owners.ops = &owners_ops;
    o->shard->owners.ctx = o;
}

struct ox_ownership *ox_ownership_of(const struct ox_shard *sh)
{
    return sh->owners.ops == &owners_ops ? sh->owners.ctx : NULL;
}
