// replication_check.c - which clusters a namespace or topic may list.
#include <string.h>

#include "admin/namespace/replication.h"
#include "kafka/log/rules/stored.h"
#include "kafka/topics/catalog.h"

struct check {
    struct admin_request *request;
    const json_t *list;
    json_t *allowed; // by the namespace
    const char *tenant;
    admin_next_fn next;
    struct ox_meta_get get;
    struct ox_meta_children clusters;
    struct ox_seq seq;
};

// The first cluster of the list that is neither this one nor in `known`, or NULL.
static const char *check_find_missing(const struct admin_request *r, const json_t *list, const json_t *known)
{
    json_auto_t *set = admin_text_set(known);
    OX_JSON_EACH(list, value) {
        const char *name = json_is_string(value) ? json_string_value(value) : "?";
        if (strcmp(name, r->admin->shard->config.cluster) != 0 && !json_object_get(set, name))
            return name;
    }
    return NULL;
}

// What else a topic's refused list has failed to do, in the words that programs look for.
static const char *check_remark(const struct check *c)
{
    struct admin_request *r = c->request;
    if (!r->topic.full)
        return "";
    if (admin_query_true(r, "isGlobal"))
        return ". A global policy reaches only the clusters of the namespace-level replication";
    if (ox_json_index(c->list, r->admin->shard->config.cluster) < 0)
        return ". Can not remove local cluster from the local topic-level replication clusters policy until then";
    return "";
}

static void check_judge(const struct check *c)
{
    struct admin_request *r = c->request;
    json_auto_t *tenant = ox_json_parse(c->get.value);
    json_auto_t *registered = admin_names(c->clusters.names, c->clusters.count);
    bool by_namespace = json_array_size(c->allowed) > 0;
    const json_t *allowed = by_namespace ? c->allowed : json_object_get(tenant, "allowedClusters");
    const char *unknown = check_find_missing(r, c->list, registered);
    const char *denied = check_find_missing(r, c->list, allowed);
    unsigned status = r->topic.full ? HTTP_PRECONDITION_FAILED : HTTP_FORBIDDEN;
    if (denied && by_namespace && !unknown)
        admin_fail(r, status,
                   "Cluster [%s] is not in the namespace's list of allowed clusters: add it with `oxbowctl namespaces "
                   "set-allowed-clusters`%s",
                   denied, check_remark(c));
    else if (denied && !by_namespace) // clients compare the beginning
        admin_fail(r, status,
                   "Cluster [%s] is not in the list of allowed clusters list for tenant [%s]: %sadd it with `oxbowctl "
                   "tenants update`%s",
                   denied, c->tenant, denied == unknown ? "register it with `oxbowctl clusters create`, and " : "",
                   check_remark(c));
    else if (unknown)
        admin_fail(r, status, "Invalid cluster id: %s: register it with `oxbowctl clusters create`%s", unknown,
                   check_remark(c));
    else
        c->next(r);
}

static void check_done(struct ox_seq *s, enum ox_err err)
{
    struct check *c = CONTAINER_OF(s, struct check, seq);
    if (c->get.op.err == OX_E_NOT_FOUND)
        admin_fail(c->request, HTTP_NOT_FOUND, "Tenant does not exist: %s", c->tenant);
    else if (err)
        admin_error(c->request, err, "clusters", NULL);
    else
        check_judge(c);
    ox_buf_unref(&c->get.value);
    ox_meta_children_fini(&c->clusters);
    json_decref(c->allowed);
    ox_free(c);
}

static ox_step check_read(struct ox_seq *s)
{
    struct check *c = CONTAINER_OF(s, struct check, seq);
    struct ox_meta *meta = c->request->admin->shard->meta;
    ox_seq_fork(s, &c->get.op, "tenant.get");
    ox_meta_getf(meta, &c->get, "/admin/policies/%s", c->tenant);
    ox_seq_fork(s, &c->clusters.op, "clusters.list");
    ox_meta_children(meta, &c->clusters, "/admin/clusters");
    return OX_JOIN(s, ox_seq_end);
}

void admin_clusters_check(struct admin_request *r, const json_t *list, json_t *allowed, admin_next_fn next)
{
    if (!check_find_missing(r, list, NULL)) {
        next(r);
        return;
    }
    struct check *c = ox_malloc(sizeof *c);
    *c = (struct check){.request = r, .list = list, .allowed = json_incref(allowed), .next = next};
    c->tenant = r->topic.full ? r->topic.tenant : r->segments[3];
    ox_seq_start(&c->seq, r->admin->shard->loop, "admin.clusters.check", check_read, check_done);
}

// A namespace's list does not apply to a topic that has one.
static bool request_lists_for(const struct admin_request *r, const char *kafka_name)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name;
    ox_kafka_name_to_broker(&name, kafka_name);
    if (r->topic.full)
        return strcmp(r->topic.full, name.full) == 0;
    const struct policy_scope *scope = scope_find(r->admin->shard, name.ns);
    return strcmp(r->ns, name.ns) == 0 &&
           (!scope || scope_clusters(scope, name.full) == json_object_get(scope->policies, "replication_clusters"));
}

// The catalog may lag, and a list can also arrive as a global policy. Replicators and producers therefore check too.
bool admin_clusters_refuse_mirrored(struct admin_request *r)
{
    const struct ox_kafka *k = r->admin->kafka;
    for (const struct ox_kafka_topic *t = NULL; k && k->serving && (t = ox_kafka_topic_next(k, t));) {
        const char *source = ox_kv_find(&t->clusters, OX_CONFIG_MIRROR_SOURCE);
        if (!t->mirror.read_only || !ox_clusters_connect(r->json, k->shard->config.cluster, source) ||
            !request_lists_for(r, t->name))
            continue;
        admin_fail(r, HTTP_PRECONDITION_FAILED,
                   "the topic %s is mirrored from %s, so geo-replication with that cluster would deliver each record "
                   "twice. End the mirror first, or give the topic a list of its own in each cluster, with `oxbowctl "
                   "topicPolicies set-replication-clusters`",
                   t->name, source);
        return true;
    }
    return false;
}
