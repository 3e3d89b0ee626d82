// yield.c - decides when this broker gives its bundles to others because it cannot serve them, and when that ends.
#include "ledger/place.h"
#include "move/ownership/protocol/links.h"

#define DUE_TICKS (4 * TICKS_PER_SEC) // in which a link that has just returned is noticed, and all reports arrive
#define REST_FIRST_TICKS (15 * TICKS_PER_SEC)
#define REST_MAX_TICKS (480 * TICKS_PER_SEC)
#define FORGET_TICKS (1800 * TICKS_PER_SEC) // without a fault; the next rest is then the shortest again

static bool members_are_cut(const struct member *from, const struct member *to)
{
    return ox_json_index(from->report.cut, to->id) >= 0;
}

static void members_judge(struct ox_ownership *o)
{
    OX_CLEANUP(ox_free_ptr)
    struct link_broker *brokers = ox_calloc(ox_map_count(&o->members), sizeof *brokers);
    size_t count = 0;
    OX_MAP_EACH_OF(&o->members, const struct member, by_id, m)
        brokers[count++] = (struct link_broker){
            .id = m->id, .report = m->report, .started_ms = m->view.started_ms, .draining = m->view.draining};
    link_brokers_judge(brokers, count);
    count = 0;
    OX_MAP_EACH_OF(&o->members, struct member, by_id, m)
        m->link.unfit = brokers[count++].unfit;
}

// True if there is evidence that the other broker is better off than this unfit one.
static bool successor_is_proven(const struct links *l, const struct member *self, const struct member *m)
{
    if (self->report.storage)
        return l->lost_ticks && links_answered(self, m);
    return !links_silent(m) || members_are_cut(self, m);
}

// Once this broker yields, any fit broker will do. Those without the evidence get its bundles last.
static const struct member *successor_find(const struct links *l, const struct member *self)
{
    const struct member *found = NULL;
    OX_MAP_EACH_OF(&l->ownership->members, struct member, by_id, m) {
        m->link.doubted = self->link.unfit && !successor_is_proven(l, self, m);
        if (m != self && !m->view.draining && !m->link.unfit && (self->view.yielding || !m->link.doubted))
            found = m;
    }
    return found;
}

static void yield_note_mark(struct links *l, const struct member *self)
{
    struct ox_ownership *o = l->ownership;
    l->yielding.value = l->yield.marked = self->view.yielding;
    if (!l->yield.marked) {
        ox_info(o->log, "ownership.yield.ended", "hint=" OX_LOG_Q, "this broker can take bundles again");
        return;
    }
    l->yield.rest_ticks = OX_MIN(OX_MAX(2 * l->yield.rest_ticks, REST_FIRST_TICKS), REST_MAX_TICKS);
    OX_CLEANUP(ox_free_ptr)
    char *links = ox_ownership_dup_lost_links(o);
    ox_warn(o->log, "ownership.yield", "reason=" OX_LOG_Q " rest_s=%llu hint=" OX_LOG_Q, links ? links : "",
            (unsigned long long)(l->yield.rest_ticks / TICKS_PER_SEC),
            "other brokers get this one's bundles; it takes bundles again once its links have worked for that long");
}

// The next owner opens a topic only after it has closed here, and that close would wait for the storage's timeouts.
static void yield_hurry_departures(struct links *l)
{
    bool departing = false;
    OX_MAP_EACH_OF(&l->ownership->bundles, const struct channel_bundle, by_key, b)
        departing |= b->departure != NULL;
    if (departing && links_storage(l))
        ox_place_time_out(links_storage(l));
}

const struct member *yield_tick(struct links *l, const struct member *self)
{
    members_judge(l->ownership);
    const struct member *successor = successor_find(l, self);
    l->yield.due_ticks = self->link.unfit && successor ? l->yield.due_ticks + 1 : 0;
    l->yield.fit_ticks = self->link.unfit ? 0 : l->yield.fit_ticks + 1;
    if (l->yield.fit_ticks >= FORGET_TICKS)
        l->yield.rest_ticks = 0;
    if (l->yield.marked != self->view.yielding)
        yield_note_mark(l, self);
    if (!self->view.yielding)
        return l->yield.due_ticks > DUE_TICKS ? successor : NULL;
    if (l->lost_ticks)
        yield_hurry_departures(l);
    return l->yield.fit_ticks < l->yield.rest_ticks ? successor : NULL;
}

// ---- for health checks and the balancer

enum ox_links_state ox_ownership_links(const struct ox_ownership *o)
{
    const struct member *self = o ? members_find(o, o->self) : NULL;
    if (!self)
        return OX_LINKS_SUFFICE;
    if (self->view.yielding)
        return self->link.unfit ? OX_LINKS_YIELDED : OX_LINKS_RESTING;
    OX_MAP_EACH_OF(&o->members, const struct member, by_id, m)
        if (!m->view.yielding && (members_are_cut(self, m) || members_are_cut(m, self)))
            return OX_LINKS_CUT;
    return OX_LINKS_SUFFICE;
}

bool ox_ownership_peer_has_storage(const struct ox_ownership *o)
{
    if (!o || o->guest.active || o->config.meta->session != OX_META_CONNECTED)
        return false;
    OX_MAP_EACH_OF(&o->members, const struct member, by_id, m)
        if (!ownership_is_self(o, m->id) && !m->report.storage)
            return true;
    return false;
}

bool ox_ownership_storage_is_down(const struct ox_ownership *o)
{
    if (!o)
        return false;
    OX_MAP_EACH_OF(&o->members, const struct member, by_id, m)
        if (m->report.storage && !m->view.draining)
            return true;
    return false;
}

char *ox_ownership_dup_lost_links(const struct ox_ownership *o)
{
    const struct member *self = o ? members_find(o, o->self) : NULL;
    struct ox_str text = {0};
    if (!self)
        return NULL;
    OX_MAP_EACH_OF(&o->members, const struct member, by_id, m) {
        bool outward = members_are_cut(self, m);
        if (m->report.storage && m->view.yielding)
            ox_str_addf(&text, "%s%s cannot write to the storage %s", text.len ? ", " : "", m->id, m->report.storage);
        if (outward || members_are_cut(m, self))
            ox_str_addf(&text, "%s%s cannot reach %s", text.len ? ", " : "", outward ? self->id : m->id,
                        outward ? m->id : self->id);
    }
    return text.data;
}
