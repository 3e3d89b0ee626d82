// channel.c - the table of bundle records, by namespace.
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/sets/search.h"
#include "move/ownership/view/view.h"

#define ESCAPED_SLASH "%2F"

struct channel_ns *channel_ns_find(const struct ox_ownership *o, const char *name)
{
    return CONTAINER_OR_NULL(ox_map_find_str(&o->namespaces, name), struct channel_ns, by_name);
}

static bool channel_ns_name_valid(const char *name)
{
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf("/%s", name);
    const char *slash = strchr(name, '/');
    if (slash != strrchr(name, '/'))
        return ox_namespace_valid(name) && ox_meta_path_valid(path);
    return slash && !strstr(name, ESCAPED_SLASH) && ox_meta_path_valid(path);
}

// A copy in which the first `from` after the tenant's slash is replaced. It converts between the name of a v1 namespace,
// "tenant/cluster/namespace", and its key, because the channel has only two levels for it.
static char *channel_ns_convert(const char *text, const char *from, const char *to)
{
    const char *at = strstr(text + strcspn(text, "/") + 1, from);
    return at ? ox_asprintf("%.*s%s%s", (int)(at - text), text, to, at + strlen(from)) : ox_strdup(text);
}

struct channel_ns *channel_ns_add(struct ox_ownership *o, const char *name)
{
    struct channel_ns *ns = channel_ns_find(o, name);
    if (ns || !channel_ns_name_valid(name))
        return ns;
    ns = ox_malloc(sizeof *ns);
    ns->ownership = o;
    ns->name = ox_strdup(name);
    ns->key = channel_ns_convert(name, "/", ESCAPED_SLASH);
    ox_list_init(&ns->bundles);
    ox_map_put_str(&o->namespaces, &ns->by_name, ns->name);
    layout_init(ns);
    return ns;
}

void channel_ns_free(struct channel_ns *ns)
{
    OX_LIST_EACH_OF(&ns->bundles, struct channel_bundle, link, bundle)
        channel_bundle_free(bundle);
    layout_fini(ns);
    ox_free(ns->sorted.items);
    ox_map_remove(&ns->ownership->namespaces, &ns->by_name);
    ox_free(ns->name);
    ox_free(ns->key);
    ox_free(ns);
}

struct channel_bundle *channel_bundle_get(struct channel_ns *ns, struct ox_bundle range)
{
    char name[OX_BUNDLE_NAME_BYTES];
    char *key = ox_asprintf("%s/%s", ns->key, ox_bundle_format(range, name));
    struct ox_map_node *node = ox_map_find_str(&ns->ownership->bundles, key);
    if (node) {
        ox_free(key);
        return BUNDLE_OF(node);
    }
    struct channel_bundle *b = ox_malloc(sizeof *b);
    *b = (struct channel_bundle){.ns = ns, .key = key, .range = range, .node_version = OX_META_ABSENT};
    ox_list_push_back(&ns->bundles, &b->link);
    ox_map_put_str(&ns->ownership->bundles, &b->by_key, key);
    return b;
}

struct channel_bundle *channel_bundle_of_key(struct ox_ownership *o, const char *key)
{
    const char *slash = strrchr(key, '/');
    struct ox_bundle range;
    if (!ox_bundle_parse(slash + 1, &range))
        return NULL;
    OX_CLEANUP(ox_free_ptr)
    char *ns_key = ox_strndup(key, (size_t)(slash - key));
    OX_CLEANUP(ox_free_ptr)
    char *name = channel_ns_convert(ns_key, ESCAPED_SLASH, "/");
    struct channel_ns *ns = channel_ns_add(o, name);
    return ns ? channel_bundle_get(ns, range) : NULL;
}

bool channel_bundles_overlap(const struct channel_bundle *a, const struct channel_bundle *b)
{
    return a != b && a->range.low < b->range.high && b->range.low < a->range.high;
}

static struct channel_bundle *channel_bundle_scan(struct channel_ns *ns, uint32_t hash)
{
    struct channel_bundle *best = NULL;
    OX_LIST_EACH_OF(&ns->bundles, struct channel_bundle, link, b) {
        if (b->node_version != OX_META_ABSENT && ox_bundle_holds(b->range, hash) &&
            (!best || b->range.high - b->range.low < best->range.high - best->range.low))
            best = b;
    }
    return best;
}

static int channel_bundle_compare(const void *left, const void *right)
{
    uint32_t a = (*(struct channel_bundle *const *)left)->range.low, b = (*(struct channel_bundle *const *)right)->range.low;
    return (a > b) - (a < b);
}

static void channel_ns_sort(struct channel_ns *ns)
{
    struct channel_bundle **items = ns->sorted.items = ox_calloc(ns->bundles.count + 1, sizeof(struct channel_bundle *));
    OX_LIST_EACH_OF(&ns->bundles, struct channel_bundle, link, b)
        if (b->node_version != OX_META_ABSENT)
            items[ns->sorted.count++] = b;
    qsort(items, ns->sorted.count, sizeof(struct channel_bundle *), channel_bundle_compare);
    for (size_t i = 1; i < ns->sorted.count; i++)
        ns->sorted.overlap |= channel_bundles_overlap(items[i - 1], items[i]);
}

static void channel_bundle_set_version(struct channel_bundle *b, int64_t node_version)
{
    if ((b->node_version == OX_META_ABSENT) != (node_version == OX_META_ABSENT)) {
        ox_free(b->ns->sorted.items);
        memset(&b->ns->sorted, 0, sizeof b->ns->sorted);
    }
    b->node_version = node_version;
}

// Kafka's requests ask this for each partition, and a namespace that is placed by zone has hundreds of bundles.
struct channel_bundle *channel_bundle_find(struct channel_ns *ns, uint32_t hash)
{
    if (!ns)
        return NULL;
    if (!ns->sorted.items)
        channel_ns_sort(ns);
    if (ns->sorted.overlap)
        return channel_bundle_scan(ns, hash);
    struct channel_bundle **items = ns->sorted.items;
    size_t after = OX_LOWER_BOUND(i, ns->sorted.count, items[i]->range.low <= hash);
    return after > 0 && ox_bundle_holds(items[after - 1]->range, hash) ? items[after - 1] : NULL;
}

void channel_bundle_free(struct channel_bundle *b)
{
    channel_bundle_set_version(b, OX_META_ABSENT);
    ox_list_remove(&b->ns->bundles, &b->link);
    ox_map_remove(&b->ns->ownership->bundles, &b->by_key);
    bundle_record_fini(&b->record);
    ox_free(b->guest.problem);
    ox_free(b->key);
    ox_free(b);
}

// A bundle that this broker has split stands in for its parts until they have been read.
bool channel_bundle_is_mine(const struct channel_bundle *b)
{
    const struct ox_ownership *o = b->ns->ownership;
    const struct bundle_record *r = &b->record;
    if (o->suspended && !(o->keeps_topics && b->held && !b->departure && r->state == OX_BUNDLE_OWNED))
        return false;
    if (o->phase == OWNERSHIP_OPEN || (r->state == OX_BUNDLE_RELEASING && !r->destination))
        return false;
    if (o->guest.active && !guest_bundle_entitled(b))
        return false;
    return ownership_is_self(o, r->state == OX_BUNDLE_DELETED && b->held ? r->source : bundle_record_owner(r));
}

static void channel_apply(struct channel_bundle *b, const struct ox_meta_get *node)
{
    struct ox_ownership *o = b->ns->ownership;
    struct bundle_record r = {0};
    if (b->node_version == OX_META_ABSENT) {
        // A part of a split inherits the loaded topics, in whatever state it is first seen.
        const struct channel_bundle *whole = channel_bundle_scan(b->ns, b->range.low);
        b->held |= node && whole && whole->held;
        b->born = b->ns->started;
    }
    channel_bundle_set_version(b, node ? node->stat.version : OX_META_ABSENT);
    b->damaged = node && bundle_record_decode(node->value, &r) != OX_OK;
    if (b->damaged) {
        ox_error(o->log, "ownership.record.damaged", "path=" CHANNEL_PATH "/%s hint=" OX_LOG_Q, b->key,
                 "delete this node; the next lookup then assigns the bundle again");
        return;
    }
    if (r.state == OX_BUNDLE_OWNED && !r.force)
        members_trust(o, r.destination);
    bundle_record_fini(&b->record);
    b->record = r;
    bool abrupt = r.force || (r.reason && strcmp(r.reason, REASON_YIELD) == 0);
    b->taken_over = o->phase == OWNERSHIP_SERVING && !o->guest.active && abrupt && r.source && channel_bundle_is_mine(b);
    b->seen_ns = ox_now_ns(o->loop);
    b->slot.retry_ns = 0;
    if (o->guest.active)
        guest_bundle_changed(b);
    ox_debug(o->log, "ownership.record", "bundle=%s state=%s source=%s destination=%s version=%" PRId64, b->key,
             ox_bundle_state_name(r.state), r.source ? r.source : "-", r.destination ? r.destination : "-", r.version);
}

void channel_changed(struct subtree *t, const char *key, const struct ox_meta_get *node)
{
    struct ox_ownership *o = CONTAINER_OF(t, struct ox_ownership, channel);
    struct channel_bundle *b = channel_bundle_of_key(o, key);
    if (!b)
        return;
    b->ns->had_records = true;
    channel_apply(b, node);
    ownership_wake(o);
}
