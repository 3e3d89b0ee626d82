// refusal.c - the policies for which a topic is refused, and the nodes that hold them.
#include "broker/core/refusal.h"

#include <string.h>

#include "base/encoding/json.h"
#include "base/mem.h"
#include "broker/core/policy_scope.h"
#include "broker/format/policy_event.h"
#include "mledger/pulsar.h"

#define REFUSAL(cause, remedy) cause ", which Oxbow does not support: serve the topic with Pulsar, or " remedy

static bool refusal_applies(const struct ox_topic *t)
{
    return !t->is_system && ox_ml_may_inherit(t->shard->mledgers);
}

static bool names_several_clusters(const json_t *list)
{
    for (size_t i = 1; i < json_array_size(list); i++)
        if (!json_equal(json_array_get(list, 0), json_array_get(list, i)))
            return true;
    return false;
}

static bool has_entry_filters(const json_t *policies)
{
    return json_string_length(json_object_get(json_object_get(policies, "entryFilters"), "entryFilterNames")) > 0;
}

static bool has_other_storage(const json_t *policies)
{
    const json_t *persistence = json_object_get(policies, "persistence");
    const char *name = ox_json_text(persistence, "managedLedgerStorageClassName");
    return name && *name && strcmp(name, "bookkeeper") != 0;
}

static const char *refusal_of_own(const json_t *policies)
{
    if (names_several_clusters(json_object_get(policies, "replicationClusters")))
        return REFUSAL("the topic is geo-replicated", "remove its replication clusters");
    if (has_entry_filters(policies))
        return REFUSAL("the topic has entry filters", "remove them");
    if (has_other_storage(policies))
        return REFUSAL("the topic has a storage class other than BookKeeper", "change its persistence policy");
    return NULL;
}

const char *refusal_of_topic(const struct ox_topic *t)
{
    if (ox_map_count(&t->scope->own) == 0 || !refusal_applies(t))
        return NULL;
    OX_CLEANUP(ox_free_ptr)
    char *base = ox_topic_name_base(&t->name);
    OX_CLEANUP(ox_free_ptr)
    char *global = ox_asprintf(POLICY_GLOBAL_PREFIX "%s", base);
    const char *why = refusal_of_own(t->own_policies);
    return why ? why : refusal_of_own(scope_own(t->scope, global));
}

// ---- the namespace and the cluster

static const char *refusal_of_local_policies(const json_t *policies)
{
    return ox_json_true(policies, "migrated")
               ? REFUSAL("its namespace is migrated to another cluster", "end the migration")
               : NULL;
}

static const char *refusal_of_namespace(const json_t *policies)
{
    if (names_several_clusters(json_object_get(policies, "replication_clusters")))
        return REFUSAL("its namespace is geo-replicated", "set the namespace's clusters to this one alone");
    if (has_entry_filters(policies))
        return REFUSAL("its namespace has entry filters", "remove them");
    if (has_other_storage(policies))
        return REFUSAL("its namespace has a storage class other than BookKeeper", "change the persistence policy");
    return refusal_of_local_policies(policies);
}

static const char *refusal_of_cluster(const json_t *policies)
{
    return ox_json_true(policies, "migrated") ? REFUSAL("its cluster is migrated to another one", "end the migration") : NULL;
}

static const struct {
    const char *before, *after; // the node's path, around the name
    bool of_cluster;            // the name is the cluster's, not the namespace's
    const char *(*refusal)(const json_t *policies);
} nodes[] = {
    {"/admin/policies/", "", false, refusal_of_namespace},
    {"/admin/local-policies/", "", false, refusal_of_local_policies},
    {"/admin/clusters/", "/policies", true, refusal_of_cluster},
};

struct check {
    const struct ox_topic *topic;
    struct ox_op *op;
    const char **why;
    size_t at; // in `nodes`
    struct ox_meta_get get;
};

static void check_read(struct check *c);

static enum ox_err check_node(struct check *c)
{
    size_t len = c->get.value.len;
    json_auto_t *policies = ox_json_parse_take(&c->get.value);
    bool damaged = len > 0 && !json_is_object(policies);
    *c->why = damaged ? "the policies of its namespace or cluster are not valid JSON" : nodes[c->at].refusal(policies);
    return damaged ? OX_E_CORRUPT : *c->why ? OX_E_UNSUPPORTED : OX_OK;
}

static void check_got(struct ox_op *op)
{
    struct check *c = CONTAINER_OF(op, struct check, get.op);
    enum ox_err err = op->err == OX_E_NOT_FOUND ? OX_OK : op->err ? op->err : check_node(c);
    if (!err && ++c->at < OX_COUNT(nodes)) {
        check_read(c);
        return;
    }
    ox_op_finish(c->op, err);
    ox_free(c);
}

static void check_read(struct check *c)
{
    struct ox_shard *sh = c->topic->shard;
    const char *name = nodes[c->at].of_cluster ? sh->config.cluster : c->topic->name.ns;
    ox_op_init(&c->get.op, sh->loop, check_got, "topic.refusal");
    ox_meta_get_cachedf(sh->meta, &c->get, "%s%s%s", nodes[c->at].before, name, nodes[c->at].after);
}

void refusal_check_namespace(const struct ox_topic *t, struct ox_op *op, const char **ret_why)
{
    ox_op_begin(op);
    if (!refusal_applies(t)) {
        ox_op_finish(op, OX_OK);
        return;
    }
    struct check *c = ox_malloc(sizeof *c);
    *c = (struct check){.topic = t, .op = op, .why = ret_why};
    check_read(c);
}
