// refusal.c - the policies for which a topic is refused, and the nodes that hold them.
#include "broker/core/refusal.h"

#include <string.h>

#include "base/encoding/json.h"
#include "base/mem.h"
#include "broker/core/policy_scope.h"
#include "broker/format/policy_event.h"
#include "broker/format/policy_schema.h"
#include "mledger/pulsar.h"

#define REFUSAL(cause, remedy) cause ", which Oxbow does not support: serve the topic with Pulsar, or " remedy

static bool refusal_applies(const struct ox_topic *t)
{
    return !t->is_system && ox_ml_may_inherit(t->shard->mledgers);
}

bool refusal_keeps_snapshots(const struct ox_shard *sh, const struct ox_topic_name *name)
{
    return name->domain == OX_DOMAIN_PERSISTENT && ox_ml_is_snapshots(name->local) && ox_ml_may_inherit(sh->mledgers);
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

// A guest also leaves to Pulsar what a broker without Pulsar would store and ignore.
static const char *refusal_of_own(const json_t *policies, bool guest)
{
    if (guest && policy_schema_find_unknown(policies))
        return REFUSAL("the topic has a policy that is newer than Pulsar 4.0, such as its own subscription expiration",
                       "remove the policy");
    if (guest && json_is_object(json_object_get(policies, "offloadPolicies")))
        return REFUSAL("the topic has a policy to offload ledgers to tiered storage", "remove the policy");
    if (guest && json_array_size(json_object_get(policies, "shadowTopics")) > 0)
        return REFUSAL("the topic has shadow topics", "remove them");
    if (has_entry_filters(policies))
        return REFUSAL("the topic has entry filters", "remove them");
    if (has_other_storage(policies))
        return REFUSAL("the topic has a storage class other than BookKeeper", "change its persistence policy");
    return NULL;
}

const char *refusal_of_name(const struct policy_scope *scope, const struct ox_topic_name *name)
{
    if (ox_map_count(&scope->own) == 0 || ox_topic_name_is_system(name))
        return NULL;
    OX_CLEANUP(ox_free_ptr)
    char *base = ox_topic_name_base(name);
    OX_CLEANUP(ox_free_ptr)
    char *global = ox_asprintf(POLICY_GLOBAL_PREFIX "%s", base);
    const char *why = refusal_of_own(scope_own(scope, base), scope->shard->owners.guest);
    return why ? why : refusal_of_own(scope_own(scope, global), scope->shard->owners.guest);
}

const char *refusal_of_topic(const struct ox_topic *t)
{
    return refusal_applies(t) ? refusal_of_name(t->scope, &t->name) : NULL;
}

// ---- the namespace and the cluster

// One reason, worded for a topic and for its namespace. Without the first, it only keeps a namespace from being taken.
struct reason {
    const char *of_topic, *of_namespace;
};

#define NAMESPACE_REFUSAL(cause, remedy) \
    cause ", which Oxbow does not support: leave the namespace with Pulsar, or " remedy
#define REASON(cause, remedy) \
    ((struct reason){REFUSAL("its namespace " cause, remedy), NAMESPACE_REFUSAL("it " cause, remedy)})

static bool has_offload(const json_t *policies)
{
    const json_t *offload = json_object_get(policies, "offload_policies");
    return ox_json_int_or(policies, "offload_threshold", -1) >= 0 ||
           ox_json_int_or(policies, "offload_threshold_in_seconds", -1) >= 0 ||
           ox_json_int_or(offload, "managedLedgerOffloadThresholdInBytes", -1) >= 0 ||
           ox_json_int_or(offload, "managedLedgerOffloadThresholdInSeconds", -1) >= 0 ||
           *ox_json_text_or(offload, "managedLedgerOffloadDriver", "");
}

static struct reason refusal_of_local_policies(const json_t *policies)
{
    return ox_json_true(policies, "migrated") ? REASON("is migrated to another cluster", "end the migration")
                                              : (struct reason){0};
}

static struct reason refusal_of_namespace(const json_t *policies)
{
    if (has_entry_filters(policies))
        return REASON("has entry filters", "remove them");
    if (has_other_storage(policies))
        return REASON("has a storage class other than BookKeeper", "change the persistence policy");
    if (ox_json_true(policies, "migrated"))
        return refusal_of_local_policies(policies);
    if (has_offload(policies))
        return (struct reason){
            NULL, NAMESPACE_REFUSAL("it has a policy to offload ledgers to tiered storage", "remove the policy")};
    if (!policies)
        return (struct reason){NULL, REFUSAL_OLD_STYLE}; // the node is only the parent of "tenant/cluster/namespace"
    return (struct reason){NULL, ox_json_true(policies, "deleted") ? "it is being deleted" : NULL};
}

static struct reason refusal_of_cluster(const json_t *policies)
{
    if (!ox_json_true(policies, "migrated"))
        return (struct reason){0};
    return (struct reason){REFUSAL("its cluster is migrated to another one", "end the migration"),
                           NAMESPACE_REFUSAL("its cluster is migrated to another one", "end the migration")};
}

static const struct {
    const char *before, *after; // the node's path, around the name
    bool of_cluster;            // the name is the cluster's, not the namespace's
    struct reason (*refusal)(const json_t *policies);
} nodes[] = {
    {"/admin/policies/", "", false, refusal_of_namespace},
    {"/admin/local-policies/", "", false, refusal_of_local_policies},
    {"/admin/clusters/", "/policies", true, refusal_of_cluster},
    {"/admin/clusters/", "", true, refusal_of_cluster}, // before Pulsar 3.2
};

struct check {
    struct ox_shard *shard;
    const char *ns;
    bool inspecting;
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
    struct reason reason = {"the policies of its namespace or cluster are not valid JSON",
                            "its policies or those of its cluster are not valid JSON"};
    if (!damaged)
        reason = nodes[c->at].refusal(policies);
    *c->why = c->inspecting ? reason.of_namespace : reason.of_topic;
    return damaged ? OX_E_CORRUPT : *c->why ? OX_E_UNSUPPORTED : OX_OK;
}

static void check_got(struct ox_op *op)
{
    struct check *c = CONTAINER_OF(op, struct check, get.op);
    enum ox_err err = op->err ? op->err : check_node(c);
    if (err == OX_E_NOT_FOUND)
        err = c->inspecting && c->at == 0 ? OX_E_NAMESPACE_NOT_FOUND : OX_OK;
    if (!err && ++c->at < OX_COUNT(nodes)) {
        check_read(c);
        return;
    }
    ox_op_finish(c->op, c->inspecting && *c->why ? OX_OK : err);
    ox_free(c);
}

static void check_read(struct check *c)
{
    struct ox_shard *sh = c->shard;
    const char *name = nodes[c->at].of_cluster ? sh->config.cluster : c->ns;
    ox_op_init(&c->get.op, sh->loop, check_got, "topic.refusal");
    if (c->inspecting)
        ox_meta_getf(sh->meta, &c->get, "%s%s%s", nodes[c->at].before, name, nodes[c->at].after);
    else
        ox_meta_get_cachedf(sh->meta, &c->get, "%s%s%s", nodes[c->at].before, name, nodes[c->at].after);
}

static void check_start(struct check check)
{
    struct check *c = ox_malloc(sizeof *c);
    *c = check;
    ox_op_begin(c->op);
    check_read(c);
}

void refusal_check_namespace(const struct ox_topic *t, struct ox_op *op, const char **ret_why)
{
    if (refusal_applies(t))
        check_start((struct check){.shard = t->shard, .ns = t->name.ns, .op = op, .why = ret_why});
    else
        ox_op_complete(op, OX_OK);
}

void refusal_inspect_namespace(struct ox_shard *sh, struct ox_op *op, const char *ns, const char **ret_why)
{
    *ret_why = NULL;
    check_start((struct check){.shard = sh, .ns = ns, .inspecting = true, .op = op, .why = ret_why});
}
