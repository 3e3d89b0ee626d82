// phase.c - a guest's pass: its node in Pulsar's registry, the upkeep of the guests' node, and the end of guest mode.
//
// Ordinary brokers register where Pulsar does. To finish, each guest first adds its registration there. Once all have,
// the leader stores the phase "finished". That makes every write of a guest fail, and each then follows the ordinary
// registry, in which it finds the same brokers.
#include "move/ownership/guest/guests.h"

void guest_begin(struct ox_ownership *o)
{
    o->shard->owners.guest = true;
    guest_gauges_open(o);
    ox_info(o->log, "ownership.guest", "claims=%zu hint=" OX_LOG_Q, json_object_size(o->guest.record.claims),
            "this broker serves only what `oxbowctl pulsar take` claims; `oxbowctl pulsar check` shows what can move");
}

struct view_write *guest_write_record(struct ox_ownership *o, const struct guest_record *next, struct write_slot *slot)
{
    struct view_write *w = view_write_new(o, &o->guest.node, "", slot);
    struct ox_meta_step put = {.kind = OX_META_PUT, .value = guest_record_encode(next), .expected = o->guest.version};
    view_write_add(w, put, OX_GUEST_PATH);
    return w;
}

// ---- this broker's node in Pulsar's registry

// The extensible manager looks the owner's addresses up there, and takes the bundles of an owner that is missing.
static bool publication_is_needed(const struct ox_ownership *o)
{
    const struct guest_record *r = &o->guest.record;
    if (r->phase == GUEST_FINISHING)
        return true;
    if (r->manager != OX_PULSAR_MANAGER_EXTENSIBLE)
        return false;
    OX_MAP_EACH_OF(&o->bundles, struct channel_bundle, by_key, b)
        if (b->held || guest_bundle_involved(b))
            return true;
    return json_object_size(r->claims) > 0 && !hosts_find_stranger(o);
}

static bool member_is_published(const struct ox_ownership *o, const struct member *m)
{
    const struct host *h = hosts_find(o, m->id);
    return h && h->stat.ephemeral_session == m->stat.ephemeral_session && json_equal(h->json, m->json);
}

static void publication_advance(struct ox_ownership *o)
{
    const struct member *self = members_find(o, o->self);
    const struct host *h = hosts_find(o, o->self);
    bool needed = publication_is_needed(o);
    if (!self || (h && h->stat.ephemeral_session != o->config.meta->session_id))
        return;
    if ((needed ? member_is_published(o, self) : !h) || !write_slot_ready(o, &o->guest.publication))
        return;
    struct ox_meta_step step = {.kind = OX_META_DELETE, .expected = h ? h->stat.version : OX_META_ABSENT};
    if (needed) {
        step.kind = OX_META_PUT;
        step.value = ox_json_encode(self->json, RECORD_JSON_FLAGS);
        step.flags = OX_META_EPHEMERAL;
    }
    struct view_write *w = view_write_new(o, &o->guest.registry, o->self, &o->guest.publication);
    view_write_add(w, step, OX_BROKERS_PATH "/%s", o->self);
    view_write_commit(w, NULL, NULL);
}

// ---- the leader's updates of the guests' node

static void registry_reread_done(struct ox_op *op)
{
    struct ox_ownership *o = CONTAINER_OF(op, struct ox_ownership, guest.reread);
    if (op->err != OX_OK) {
        o->guest.reread_version = 0;
        o->guest.update.retry_ns = ox_now_ns(o->loop) + OWNERSHIP_RETRY_NS;
    }
    ownership_job_done(o);
}

// The view of Pulsar's registry can lag behind that of the guests' node. True once it has been read in this phase.
static bool registry_is_current(struct ox_ownership *o)
{
    if (ox_op_pending(&o->guest.reread))
        return false;
    if (o->guest.reread_version == o->guest.version + 1)
        return true;
    o->guest.reread_version = o->guest.version + 1;
    o->jobs++;
    ox_op_init(&o->guest.reread, o->loop, registry_reread_done, "ownership.guest.reread");
    subtree_sync(&o->guest.registry, &o->guest.reread, "");
    return false;
}

static void finishing_advance(struct ox_ownership *o)
{
    struct guest_record next = o->guest.record;
    if (hosts_first(o)) {
        next.phase = GUEST_ACTIVE;
        view_write_commit(guest_write_record(o, &next, &o->guest.update), NULL, NULL);
        return;
    }
    if (!registry_is_current(o))
        return;
    if (locks_find_foreign(o)) // it ends with its session, and may be that of a failed guest
        return;
    OX_MAP_EACH_OF(&o->members, struct member, by_id, m)
        if (!member_is_published(o, m))
            return;
    OX_CRASHPOINT(o->loop, "ownership.finish.before_commit");
    next = (struct guest_record){.phase = GUEST_FINISHED, .manager = next.manager};
    struct view_write *w = guest_write_record(o, &next, &o->guest.update);
    OX_MAP_EACH_OF(&o->members, struct member, by_id, m)
        view_write_guard(w, m->id);
    view_write_commit(w, NULL, NULL);
}

// Pulsar cannot complete a deletion while a guest holds a bundle.
static bool namespace_is_deleted(const struct channel_ns *ns)
{
    bool marked = ns->err == OX_OK && ox_json_true(ns->policies.json, "deleted") && hosts_first(ns->ownership);
    return !ns->seq.active && (marked || ns->err == OX_E_NAMESPACE_NOT_FOUND);
}

// A namespace that is created again under the same name is Pulsar's.
static void claims_drop_deleted(struct ox_ownership *o)
{
    OX_JSON_MEMBERS(o->guest.record.claims, name, claim) {
        const struct channel_ns *ns = channel_ns_find(o, name);
        if (!ns || !namespace_is_deleted(ns))
            continue;
        json_auto_t *rest = json_copy(o->guest.record.claims);
        json_object_del(rest, name);
        struct guest_record next = o->guest.record;
        next.claims = rest;
        struct view_write *w = guest_write_record(o, &next, &o->guest.update);
        view_write_add(w, (struct ox_meta_step){.kind = OX_META_CHECK, .expected = ns->policies.version}, "%s",
                       ns->policies.path);
        view_write_commit(w, NULL, NULL);
        return;
    }
}

// ---- becoming an ordinary broker

static void change_over_done(struct ox_op *op)
{
    struct ox_ownership *o = CONTAINER_OF(op, struct ox_ownership, guest.change_over);
    ownership_job_done(o);
    if (op->err != OX_OK) {
        o->guest.update.retry_ns = ox_now_ns(o->loop) + OWNERSHIP_RETRY_NS;
        return;
    }
    members_sweep(o);
    o->guest.active = o->shard->owners.guest = false;
    ox_info(o->log, "ownership.guest.finished", "hint=" OX_LOG_Q, "never start a Pulsar broker while Oxbow runs");
    if (o->phase == OWNERSHIP_SERVING)
        o->config.finished(o->config.ctx);
}

// Closing a subtree fails the reads that wait for it, so requests must not have any in flight.
static void change_over_advance(struct ox_ownership *o)
{
    if (ox_op_pending(&o->guest.change_over) || requests_busy(o) || !write_slot_ready(o, &o->guest.update))
        return;
    members_follow(o, false);
    subtree_sync(&o->election, NULL, "");
    o->jobs++;
    ox_op_init(&o->guest.change_over, o->loop, change_over_done, "ownership.guest.change_over");
    subtree_sync(&o->registry, &o->guest.change_over, "");
}

static void guest_act(struct ox_ownership *o)
{
    if (o->guest.record.phase == GUEST_FINISHED) {
        change_over_advance(o);
        return;
    }
    publication_advance(o);
    if (!o->leads)
        return;
    takes_advance(o);
    if (!write_slot_ready(o, &o->guest.update))
        return;
    if (o->guest.record.phase == GUEST_FINISHING)
        finishing_advance(o);
    else
        claims_drop_deleted(o);
}

void guest_advance(struct ox_ownership *o)
{
    if (!o->guest.gauges) // it has never been a guest
        return;
    if (o->guest.active && o->guest.record.phase != GUEST_FINISHED && o->phase != OWNERSHIP_LEFT)
        claims_advance(o);
    OX_MAP_EACH_OF(&o->bundles, struct channel_bundle, by_key, b)
        arrival_advance(b);
    if (o->guest.active && !o->suspended && o->phase != OWNERSHIP_LEFT)
        guest_act(o);
    if (!o->guest.active && !o->jobs)
        guest_view_fini(o);
    guest_gauges_update(o);
}
