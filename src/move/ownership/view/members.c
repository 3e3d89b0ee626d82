// members.c - the live brokers, the leader, and the choice of a broker for a bundle.
#include <string.h>

#include "base/version.h"
#include "move/ownership/view/view.h"

#define GIVE_UP_NS (2 * OX_SEC)

struct member *members_find(const struct ox_ownership *o, const char *id)
{
    return CONTAINER_OR_NULL(id ? ox_map_find_str(&o->members, id) : NULL, struct member, by_id);
}

struct member *members_find_spare(const struct ox_ownership *o, const char *id)
{
    OX_MAP_EACH_OF(&o->members, struct member, by_id, member)
        if (!member->view.draining && member_is_checked(o, member) && !broker_id_equal(member->id, id))
            return member;
    return NULL;
}

bool members_self_yields(const struct ox_ownership *o)
{
    const struct member *self = members_find(o, o->self);
    return self && self->view.yielding;
}

// A release that is too old does not know that, and so can join. Stopping the others would leave it all the bundles.
static void member_arrived(const struct ox_ownership *o, struct member *m)
{
    peer_link_reset(&m->link);
    if (o->phase == OWNERSHIP_SERVING && ox_version_is_too_old(m->view.version))
        ox_error(o->log, "ownership.broker.too_old", "broker=%s version=" OX_LOG_Q " hint=" OX_LOG_Q, m->id, m->view.version,
                 "this cluster needs release " OX_OLDEST_RELEASE " or later; stop that broker and upgrade it");
}

void members_changed(struct subtree *t, const char *id, const struct ox_meta_get *node)
{
    struct ox_ownership *o = CONTAINER_OF(t, struct ox_ownership, registry);
    struct member *m = members_find(o, id);
    ownership_wake(o);
    if (o->phase == OWNERSHIP_SERVING && !m != !node)
        ox_info(o->log, "ownership.broker", "broker=%s change=%s", id, node ? "joined" : "left");
    if (!m) {
        m = ox_malloc(sizeof *m);
        m->id = ox_strdup(id);
        ox_map_put_str(&o->members, &m->by_id, m->id);
    }
    json_decref(m->json);
    m->json = node ? ox_json_parse(node->value) : NULL;
    if (node && registration_decode(m->id, m->json, &m->view)) {
        if (m->stat.ephemeral_session != node->stat.ephemeral_session)
            member_arrived(o, m);
        m->stat = node->stat;
        m->report = link_report_decode(m->json);
        m->unconfirmed = false;
        o->had_peers |= !ownership_is_self(o, id);
        m->view.self = ownership_is_self(o, id) && node->stat.ephemeral_session == o->config.meta->session_id;
        return;
    }
    if (node && !o->foreign)
        o->foreign = ox_strdup(id);
    peer_link_reset(&m->link);
    ox_map_remove(&o->members, &m->by_id);
    json_decref(m->json);
    ox_free(m->id);
    ox_free(m);
}

void members_leader_changed(struct subtree *t, const char *key, const struct ox_meta_get *node)
{
    (void)key;
    struct ox_ownership *o = CONTAINER_OF(t, struct ox_ownership, election);
    json_auto_t *json = node ? ox_json_parse(node->value) : NULL;
    ox_free(o->leader);
    o->leader = node ? ox_strdup(ox_json_text_or(json, "brokerId", "")) : NULL;
    o->leads = node && node->stat.ephemeral_session == o->config.meta->session_id;
    if (node)
        ox_info(o->log, "ownership.leader", "broker=%s", o->leader);
    ownership_wake(o);
}

void members_follow(struct ox_ownership *o, bool guests)
{
    const char *path = guests ? OX_GUESTS_PATH : OX_BROKERS_PATH;
    if (strcmp(o->registry.path, path) == 0)
        return;
    subtree_close(&o->registry, NULL);
    subtree_close(&o->election, NULL);
    o->registry.path = path;
    o->election.path = guests ? GUEST_LEADER_PATH : LEADER_PATH;
    members_leader_changed(&o->election, "", NULL);
    ox_free_ptr(&o->foreign);
    OX_MAP_EACH_OF(&o->members, struct member, by_id, member)
        member->unconfirmed = true;
}

void members_sweep(struct ox_ownership *o)
{
    OX_MAP_EACH_OF(&o->members, struct member, by_id, member)
        if (member->unconfirmed)
            members_changed(&o->registry, member->id, NULL);
}

bool ox_ownership_leads(const struct ox_ownership *o)
{
    return o->leads && !o->suspended && o->phase != OWNERSHIP_LEFT;
}

static struct ox_broker_view *candidates_find(struct ox_broker_view *views, size_t count, const char *id)
{
    for (size_t i = 0; id && i < count; i++)
        if (broker_id_equal(views[i].info.id, id))
            return &views[i];
    return NULL;
}

static void candidates_add(struct ox_broker_view *views, size_t count, const struct channel_bundle *b)
{
    const struct bundle_record *r = &b->record;
    bool moving = r->state == OX_BUNDLE_RELEASING || r->state == OX_BUNDLE_ASSIGNING;
    const char *from = moving ? r->source : bundle_record_owner(r);
    const char *to = moving ? r->destination : from;
    struct ox_broker_view *next = candidates_find(views, count, b->intended ? b->intended : to);
    struct ox_broker_view *last = candidates_find(views, count, b->departure ? b->ns->ownership->self : from);
    if (next)
        next->bundles++;
    if (last && last != next)
        last->leaving++;
}

struct ox_broker_view *ox_ownership_members(const struct ox_ownership *o, size_t *ret_count)
{
    struct ox_broker_view *views = ox_calloc(ox_map_count(&o->members), sizeof *views);
    size_t count = 0;
    OX_MAP_EACH_OF(&o->members, struct member, by_id, member) {
        views[count] = member->view;
        views[count++].leader = broker_id_equal(member->id, o->leader);
    }
    *ret_count = count;
    return views;
}

struct ox_broker_view *ox_ownership_brokers(const struct ox_ownership *o, size_t *ret_count)
{
    struct ox_broker_view *views = ox_ownership_members(o, ret_count);
    OX_MAP_EACH_OF(&o->bundles, struct channel_bundle, by_key, bundle)
        candidates_add(views, *ret_count, bundle);
    return views;
}

struct ox_bundle_placer *ox_ownership_placer(const struct ox_ownership *o)
{
    return o->placer;
}

void ox_ownership_set_placer(struct ox_ownership *o, struct ox_bundle_placer *placer)
{
    o->placer = placer;
}

void members_suspect(struct ox_ownership *o, const char *id)
{
    struct member *m = members_find(o, id);
    uint64_t now_ns = ox_now_ns(o->loop);
    if (!m)
        return;
    if (m->suspect_until_ns <= now_ns)
        m->suspect_since_ns = now_ns;
    m->suspect_until_ns = now_ns + o->config.session_ns;
}

void members_trust(struct ox_ownership *o, const char *id)
{
    struct member *m = members_find(o, id);
    if (m)
        m->suspect_until_ns = 0;
}

// Brokers are considered in this order.
enum tier { TIER_HEALTHY, TIER_SUSPECT, TIER_UNFIT, TIER_LAST_RESORT, TIER_YIELDING };

// A broker that is stopping gives up on a destination that keeps failing.
static enum tier member_tier(const struct ox_ownership *o, const struct member *m)
{
    if (m->view.yielding)
        return TIER_YIELDING;
    if (m->view.draining || !member_is_checked(o, m) || ox_version_is_too_old(m->view.version))
        return TIER_LAST_RESORT;
    uint64_t now_ns = ox_now_ns(o->loop);
    enum tier doubtful = m->link.unfit ? TIER_UNFIT : TIER_SUSPECT;
    if (m->suspect_until_ns <= now_ns)
        return m->link.unfit || m->link.doubted ? doubtful : TIER_HEALTHY;
    bool hopeless = o->phase == OWNERSHIP_LEAVING && now_ns - OX_MAX(m->suspect_since_ns, o->leave_began_ns) >= GIVE_UP_NS;
    return hopeless ? TIER_LAST_RESORT : doubtful;
}

// Ties are broken at random, so that brokers that choose at the same time do not all choose alike.
static size_t choose_emptiest(struct ox_ownership *o, const struct ox_broker_view *candidates, size_t count)
{
    size_t best = ox_loop_random(o->loop) % count;
    for (size_t i = 0; i < count; i++)
        if (candidates[i].bundles < candidates[best].bundles)
            best = i;
    return best;
}

static const char *choose_within(const struct channel_bundle *b, enum tier worst, const struct member *owner)
{
    struct ox_ownership *o = b->ns->ownership;
    OX_CLEANUP(ox_free_ptr)
    struct ox_broker_view *candidates = ox_calloc(ox_map_count(&o->members), sizeof *candidates);
    const struct ox_broker_view *view = o->candidates;
    size_t count = 0;
    OX_MAP_EACH_OF(&o->members, struct member, by_id, member) {
        if (member != owner && member_tier(o, member) <= worst)
            candidates[count++] = *view;
        view++;
    }
    if (count == 0)
        return NULL;
    size_t chosen = o->placer ? o->placer->choose(o->placer, b->ns->name, b->range, candidates, count)
                              : choose_emptiest(o, candidates, count);
    return chosen < count ? candidates[chosen].info.id : NULL;
}

const struct member *members_choose(const struct channel_bundle *b)
{
    struct ox_ownership *o = b->ns->ownership;
    const struct member *owner = members_find(o, bundle_record_owner(&b->record));
    size_t count = ox_map_count(&o->members);
    if (!o->candidates)
        o->candidates = ox_ownership_brokers(o, &count);
    const char *id = NULL;
    enum tier worst = owner || o->guest.active ? TIER_UNFIT : TIER_YIELDING;
    if (owner && owner->view.yielding)
        worst = TIER_SUSPECT;
    for (enum tier tier = TIER_HEALTHY; !id && tier <= worst; tier++)
        id = choose_within(b, tier, owner);
    struct ox_broker_view *chosen = candidates_find(o->candidates, count, id);
    if (chosen)
        chosen->bundles++;
    return members_find(o, id);
}
