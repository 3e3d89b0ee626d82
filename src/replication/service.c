// service.c - gives each loaded topic the replicators that its policies and its stored cursors call for.
#include <string.h>

#include "base/mem.h"
#include "base/text.h"
#include "broker/core/hooks.h"
#include "broker/core/policy_scope.h"
#include "broker/format/policy_event.h"
#include "broker/model/internal_topic.h"
#include "broker/producer/append.h"
#include "broker/producer/producer.h"
#include "mledger/pause.h"
#include "replication/loader.h"
#include "replication/replicator.h"
#include "replication/subscriptions/sync.h"

struct ox_replication {
    struct ox_shard *shard;
    struct ox_shard_listener listener;
    struct remotes remotes;
    struct loader *loader;   // NULL unless the shard is running
    uint64_t bundles_gained; // at the last scan
};

// Attached to a topic once it has had another cluster.
struct replicated_topic {
    struct replicator_group group;
    struct ox_op *hook; // `load` or `close`, while it waits for the replicators
};

static const struct ox_topic_hooks replication_hooks;

// ---- policies

// These describe the state of one cluster.
static bool topic_is_local(const struct ox_topic *t)
{
    const struct ox_topic_name *name = &t->name;
    return t->is_system && (ox_topic_name_is_state_log(name) || ox_starts_with(name->local, "__transaction_") ||
                            !ox_starts_with(name->local, "__") || strcmp(name->ns, "pulsar/system") == 0);
}

static const json_t *topic_clusters(const struct ox_topic *t)
{
    if (!t->scope || topic_is_local(t) || ox_ml_is_state_log(t->ml))
        return NULL;
    const json_t *lists[] = {json_object_get(t->own_policies, "replicationClusters"),
                             json_object_get(t->global_policies, "replicationClusters"),
                             json_object_get(t->scope->policies, "replication_clusters")};
    for (size_t i = 0; i < OX_COUNT(lists); i++)
        if (json_array_size(lists[i]) > 0)
            return lists[i];
    return NULL;
}

const json_t *ox_replication_clusters(const struct ox_topic *t)
{
    return t->name.domain == OX_DOMAIN_PERSISTENT ? topic_clusters(t) : NULL;
}

// A system topic can be loaded before the policies of topics are.
static enum listing topic_listing(const struct ox_topic *t, const char *cluster)
{
    if (ox_json_index(topic_clusters(t), cluster) >= 0)
        return LISTING_PRESENT;
    bool is_read = t->scope->state == SCOPE_READY || policy_events_is_log(&t->name);
    return is_read && !scope_in_doubt(t) ? LISTING_ABSENT : LISTING_UNKNOWN;
}

// ---- a topic's replicators

static void topic_group_changed(struct replicator_group *group);

static struct replicated_topic *topic_attach(struct ox_topic *t)
{
    struct replicated_topic *rt = ox_topic_attachment(t, &replication_hooks);
    if (rt)
        return rt;
    struct ox_replication *service = ox_topic_hooks_ctx(t->shard, &replication_hooks);
    rt = ox_malloc(sizeof *rt);
    rt->group = (struct replicator_group){.topic = t, .remotes = &service->remotes, .changed = topic_group_changed};
    ox_topic_attach(t, &replication_hooks, rt);
    if (!t->ml)
        ox_warn(t->shard->log, "replication.unsupported", "topic=%s hint=" OX_LOG_Q, t->name.full,
                "non-persistent topics are not replicated: its messages reach only this cluster's consumers");
    return rt;
}

// Stored by earlier releases: policy events that are not marked as local. They are never sent.
static void topic_add_cluster(struct ox_topic *t, const char *cluster)
{
    struct replicated_topic *rt = topic_attach(t);
    bool from_earliest = t->shard->config.replication.from_earliest && !policy_events_is_log(&t->name);
    if (t->ml && !ox_replicator_find(t, cluster))
        replicator_add(&rt->group, cluster, from_earliest ? OX_POS_EARLIEST : t->ml->last);
}

// A list without this cluster starts no replicator: after a change of clusterName, it names this cluster's former self.
static void topic_reconcile(struct ox_topic *t)
{
    const char *local = t->shard->config.cluster;
    const json_t *clusters = topic_clusters(t);
    if (ox_json_index(clusters, local) >= 0)
        OX_JSON_EACH(clusters, name)
            if (json_string_length(name) > 0 && strcmp(json_string_value(name), local) != 0)
                topic_add_cluster(t, json_string_value(name));
    for (struct ox_replicator *r = ox_replicator_next(t, NULL); r; r = ox_replicator_next(t, r))
        replicator_follow(r, topic_listing(t, r->cluster));
}

static void topic_sync_subscriptions(struct ox_topic *t)
{
    const char **clusters = NULL;
    size_t count = 0, cap = 0;
    for (const struct ox_replicator *r = ox_replicator_next(t, NULL); r; r = ox_replicator_next(t, r))
        if (topic_listing(t, r->cluster) == LISTING_PRESENT)
            *OX_APPEND(clusters, count, cap) = r->cluster;
    ox_sync_set_remotes(t, clusters, count, replicator_gap);
    ox_free(clusters);
}

// True if the cursor of a listed cluster is being created, or is being deleted and has to be created again.
static bool topic_lacks_cursor(const struct ox_topic *t)
{
    for (const struct ox_replicator *r = ox_replicator_next(t, NULL); r; r = ox_replicator_next(t, r))
        if (r->sub->state != OX_SUBSCRIPTION_OPEN && topic_listing(t, r->cluster) != LISTING_ABSENT)
            return true;
    return false;
}

// Delaying only the receipts would not do: after a crash, a resend is confirmed by the entry that is already stored.
static void topic_follow(struct ox_topic *t)
{
    if (t->state != OX_TOPIC_OPEN)
        return;
    topic_reconcile(t);
    if (!t->ml)
        return;
    ox_mledger_pause_appends(t->ml, topic_lacks_cursor(t));
    topic_sync_subscriptions(t);
}

static bool topic_has_all_cursors(const struct ox_topic *t)
{
    for (const struct ox_replicator *r = ox_replicator_next(t, NULL); r; r = ox_replicator_next(t, r))
        if (r->state == OX_REPLICATOR_OPENING)
            return false;
    return true;
}

static void topic_group_changed(struct replicator_group *group)
{
    struct replicated_topic *rt = CONTAINER_OF(group, struct replicated_topic, group);
    bool is_loading = group->topic->state == OX_TOPIC_LOADING;
    topic_follow(group->topic); // a cluster may have been listed again while its cursor was being deleted
    if (!rt->hook || !(is_loading ? group->cursor_err || topic_has_all_cursors(group->topic) : group->count == 0))
        return;
    ox_op_finish(rt->hook, is_loading ? group->cursor_err : OX_OK);
    rt->hook = NULL;
}

static void topic_await_group(struct replicated_topic *rt, struct ox_op *op)
{
    if (!rt || !rt->group.count)
        return;
    ox_op_begin(op);
    rt->hook = op;
}

// The topic takes no message before its cursors are stored.
static void topic_load_replicators(struct ox_topic *t, struct ox_op *op)
{
    if (t->ml)
        OX_LIST_EACH_OF(&t->ml->cursors, const struct ox_cursor, link, c)
            if (ox_starts_with(c->name, OX_REPLICATOR_PREFIX))
                topic_add_cluster(t, c->name + strlen(OX_REPLICATOR_PREFIX));
    topic_reconcile(t);
    topic_await_group(ox_topic_attachment(t, &replication_hooks), op);
}

static void topic_review(struct ox_topic *t)
{
    for (struct ox_replicator *r = ox_replicator_next(t, NULL); r; r = ox_replicator_next(t, r))
        replicator_review(r);
}

static void topic_close_replicators(struct ox_topic *t, struct ox_op *op)
{
    struct replicated_topic *rt = ox_topic_attachment(t, &replication_hooks);
    if (rt)
        rt->group.may_free = true;
    topic_review(t);
    topic_await_group(rt, op);
}

// The log of a topic that has failed may hold more than was confirmed.
static void topic_reload_later(struct ox_topic *t)
{
    const struct ox_replication *service = ox_topic_hooks_ctx(t->shard, &replication_hooks);
    const struct replicated_topic *rt = ox_topic_attachment(t, &replication_hooks);
    if (service->loader && rt && (rt->group.has_backlog || t->failed))
        loader_add(service->loader, &t->name);
}

static void topic_detach(struct ox_topic *t)
{
    ox_free(ox_topic_attachment(t, &replication_hooks));
}

static const struct ox_topic_hooks replication_hooks = {
    .rank = OX_RANK_REPLICATION,
    .policies_changed = topic_follow,
    .load = topic_load_replicators,
    .opened = topic_follow,
    .closing = topic_review,
    .close = topic_close_replicators,
    .gone = topic_reload_later,
    .freed = topic_detach,
};

// ---- the service

static void service_cluster_changed(struct remotes *all, const char *cluster)
{
    struct ox_replication *service = CONTAINER_OF(all, struct ox_replication, remotes);
    OX_MAP_EACH_OF(&service->shard->topics, struct ox_topic, by_name, t) {
        struct ox_replicator *r = ox_replicator_find(t, cluster);
        if (r)
            replicator_review(r);
    }
    loader_scan(service->loader);
}

// A broker that knows no other cluster never scans its topics.
static void service_shard_changed(struct ox_shard_listener *listener)
{
    struct ox_replication *service = CONTAINER_OF(listener, struct ox_replication, listener);
    struct ox_shard *sh = service->shard;
    if (sh->state == OX_SHARD_RUNNING && !service->loader) {
        service->loader = loader_new(sh);
        remotes_start(&service->remotes);
    } else if (sh->state != OX_SHARD_RUNNING && service->loader) {
        remotes_stop(&service->remotes);
        loader_close(service->loader);
        service->loader = NULL;
    }
    if (service->bundles_gained != sh->owners.bundles_gained && ox_map_count(&service->remotes.by_name) > 0)
        loader_scan(service->loader);
    service->bundles_gained = sh->owners.bundles_gained;
}

struct ox_replication *ox_replication_new(struct ox_shard *sh, const struct ox_replication_config *config)
{
    OX_ASSERT(ox_map_count(&sh->topics) == 0);
    struct ox_replication *service = ox_malloc(sizeof *service);
    service->shard = sh;
    service->remotes = (struct remotes){.shard = sh, .config = *config, .changed = service_cluster_changed};
    service->listener.changed = service_shard_changed;
    ox_list_push_back(&sh->listeners, &service->listener.link);
    ox_topic_hooks_add(sh, &replication_hooks, service);
    ox_sync_init(sh);
    service_shard_changed(&service->listener);
    return service;
}

void ox_replication_free(struct ox_replication *service)
{
    if (!service)
        return;
    OX_ASSERT(!service->loader);
    ox_list_remove(&service->shard->listeners, &service->listener.link);
    ox_sync_fini(service->shard);
    ox_free(service);
}

bool ox_replication_check_cluster(const struct ox_shard *sh, const json_t *record, struct ox_str *why)
{
    const struct ox_replication *service = ox_topic_hooks_ctx(sh, &replication_hooks);
    if (!service)
        ox_str_adds(why, "this broker does not replicate");
    return service && remotes_check(&service->remotes, record, why);
}

void ox_replication_probe(struct ox_shard *sh, struct ox_replication_probe *probe, const char *cluster, const char *topic)
{
    struct ox_replication *service = ox_topic_hooks_ctx(sh, &replication_hooks);
    if (service) {
        remotes_probe(&service->remotes, probe, cluster, topic);
        return;
    }
    ox_str_adds(&probe->why, "this broker does not replicate");
    ox_op_complete(&probe->op, OX_E_UNSUPPORTED);
}
