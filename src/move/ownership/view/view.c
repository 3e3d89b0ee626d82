// view.c - the life of the view, the scheduling of passes, and the bundles as callers see them.
#include "move/ownership/view/view.h"

void ownership_view_init(struct ox_ownership *o)
{
    struct ox_meta *meta = o->config.meta;
    o->registry = (struct subtree){.meta = meta, .path = OX_BROKERS_PATH, .depth = 1, .changed = members_changed};
    o->election = (struct subtree){.meta = meta, .path = LEADER_PATH, .changed = members_leader_changed};
    o->channel = (struct subtree){.meta = meta, .path = CHANNEL_PATH, .depth = 3, .changed = channel_changed};
    guest_view_init(o);
}

void ownership_view_fini(struct ox_ownership *o)
{
    subtree_close(&o->registry, NULL);
    subtree_close(&o->election, NULL);
    subtree_close(&o->channel, NULL);
    guest_view_fini(o);
    OX_MAP_EACH_OF(&o->namespaces, struct channel_ns, by_name, ns)
        channel_ns_free(ns);
    OX_MAP_EACH_OF(&o->members, struct member, by_id, member)
        members_changed(&o->registry, member->id, NULL);
    ox_timer_stop(&o->pass);
    ox_free(o->foreign);
    ox_free(o->leader);
    ox_free(o->self);
}

void ownership_wake(struct ox_ownership *o)
{
    if (!ox_timer_started(&o->pass) || o->pass.due_ns > ox_now_ns(o->loop))
        ox_timer_start(&o->pass, 0);
}

bool ownership_due(struct ox_ownership *o, uint64_t when_ns)
{
    uint64_t now_ns = ox_now_ns(o->loop);
    if (when_ns <= now_ns)
        return true;
    if (!ox_timer_started(&o->pass) || o->pass.due_ns > when_ns)
        ox_timer_start(&o->pass, when_ns - now_ns);
    return false;
}

void ownership_job_done(struct ox_ownership *o)
{
    o->jobs--;
    ownership_wake(o);
}

bool ownership_is_self(const struct ox_ownership *o, const char *id)
{
    return broker_id_equal(o->self, id);
}

bool ownership_is_embedded(const struct ox_ownership *o)
{
    return o->enrolled && !o->had_peers && o->config.meta->session_timeout_ms == 0;
}

static struct ox_bundle_view view_of(const struct channel_bundle *b)
{
    return (struct ox_bundle_view){.ns = b->ns->name,
                                   .range = b->range,
                                   .state = b->record.state,
                                   .owner = bundle_record_owner(&b->record),
                                   .source = b->record.source,
                                   .destination = b->record.destination,
                                   .reason = b->record.reason,
                                   .version = b->record.version,
                                   .changed_ms = b->record.timestamp_ms,
                                   .seen_ns = b->seen_ns};
}

static void views_add(struct ox_bundle_view *views, size_t *count, const struct channel_bundle *b)
{
    if (b->record.state != OX_BUNDLE_INIT)
        views[(*count)++] = view_of(b);
}

struct ox_bundle_view *ox_ownership_bundles(const struct ox_ownership *o, const char *ns, size_t *ret_count)
{
    struct channel_ns *only = ns ? channel_ns_find(o, ns) : NULL;
    size_t in_namespace = only ? only->bundles.count : 0;
    struct ox_bundle_view *views = ox_calloc(ns ? in_namespace : ox_map_count(&o->bundles), sizeof *views);
    *ret_count = 0;
    if (only)
        OX_LIST_EACH_OF(&only->bundles, struct channel_bundle, link, bundle)
            views_add(views, ret_count, bundle);
    if (!ns)
        OX_MAP_EACH(&o->bundles, node)
            views_add(views, ret_count, BUNDLE_OF(node));
    return views;
}

bool ox_ownership_find(const struct ox_ownership *o, const char *ns, uint32_t hash, struct ox_bundle_view *ret)
{
    const struct channel_bundle *b = channel_bundle_find(channel_ns_find(o, ns), hash);
    if (b)
        *ret = view_of(b);
    return b != NULL;
}
