// readiness.c - keeps a new broker from counting as ready while its peers cannot reach it.
//
// After a restart at another address, DNS caches still have the old one. An orchestrator that took the broker for ready
// would stop the next one, whose bundles could not move here.
#include "move/ownership/protocol/links.h"

#define LIMIT_SECONDS 45 // Kubernetes usually caches a name for 30 s
#define LIMIT_TICKS (LIMIT_SECONDS * TICKS_PER_SEC)

static bool readiness_expects_probes(const struct ox_ownership *o)
{
    OX_MAP_EACH_OF(&o->members, const struct member, by_id, m)
        if (!ownership_is_self(o, m->id))
            return true;
    return false;
}

static bool readiness_is_missed(const struct ox_ownership *o)
{
    OX_MAP_EACH_OF(&o->members, const struct member, by_id, m)
        if (ox_json_index(m->report.silent, o->self) >= 0)
            return true;
    return false;
}

// Each peer has a DNS cache of its own. One that does not answer may be dead, and is not waited for.
static bool readiness_is_reached(const struct links *l)
{
    const struct ox_ownership *o = l->ownership;
    OX_MAP_EACH_OF(&o->members, const struct member, by_id, m)
        if (!ownership_is_self(o, m->id) && !m->link.has_probed && !links_silent(m))
            return false;
    return l->start.probed;
}

void readiness_advance(struct links *l)
{
    const struct ox_ownership *o = l->ownership;
    if (!l->start.over)
        l->start.over = !readiness_expects_probes(o) ||
                        (readiness_is_reached(l) && !readiness_is_missed(o) && !members_self_yields(o));
}

void readiness_tick(struct links *l, const struct member *self)
{
    if (l->start.over)
        return;
    if (++l->start.ticks == LIMIT_TICKS)
        ox_warn(l->ownership->log, "ownership.unreached", "broker=%s seconds=%d hint=" OX_LOG_Q, self->id, LIMIT_SECONDS,
                "not all other brokers have reached this one; check "
                "advertisedAddress, DNS and the network");
    // The rest after a yield is for links that flap. These have only just come up.
    if (l->start.probed && !self->link.unfit)
        l->yield.rest_ticks = OX_MIN(l->yield.rest_ticks, 1);
}

void ox_ownership_note_probe(struct ox_ownership *o, const char *sender)
{
    if (!o || !o->links)
        return;
    struct member *m = members_find(o, sender);
    if (m)
        m->link.has_probed = true;
    o->links->start.probed = true;
    if (o->phase >= OWNERSHIP_SERVING)
        readiness_advance(o->links);
}

// A peer that yields does not count, because it may be as new as this broker.
static bool readiness_has_own_fault(const struct ox_ownership *o, const struct member *self)
{
    OX_MAP_EACH_OF(&o->members, const struct member, by_id, m)
        if (!m->view.yielding && ox_json_index(self->report.cut, m->id) >= 0)
            return true;
    return self->report.storage != NULL;
}

enum ox_readiness ox_ownership_readiness(const struct ox_ownership *o, bool is_published)
{
    const struct member *self = o ? members_find(o, o->self) : NULL;
    bool yielded = ox_ownership_links(o) == OX_LINKS_YIELDED;
    bool is_new = self && o->links && !o->links->start.over;
    if (yielded && (!is_new || is_published || readiness_has_own_fault(o, self)))
        return OX_READINESS_YIELDED;
    if (!is_new || !readiness_expects_probes(o))
        return OX_READINESS_READY;
    // Where a name resolves only once its broker is ready, the broker has yielded by now, and nothing else would end that.
    // A published name needs no such help, so there at least one peer must have reached the broker.
    if (o->links->start.ticks >= LIMIT_TICKS && (!is_published || o->links->start.probed))
        return OX_READINESS_READY;
    return readiness_is_reached(o->links) && !self->view.yielding ? OX_READINESS_READY : OX_READINESS_UNREACHED;
}
