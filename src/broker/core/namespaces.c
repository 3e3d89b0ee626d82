// namespaces.c - reading the policies of namespaces that the broker needs for itself.
#include "broker/core/namespaces.h"

#include "base/encoding/json.h"
#include "base/mem.h"
#include "broker/core/policy_scope.h"

#define LARGE_NODE_BYTES 8192u

static void policies_override(struct ox_namespace_policies *p, json_t *override)
{
    if (!json_is_object(override))
        return;
    p->auto_topic_creation = ox_json_true(override, "allowAutoTopicCreation");
    p->auto_topic_partitioned = ox_json_text_is(override, "topicType", "partitioned");
    p->default_partitions = (uint32_t)ox_json_int(override, "defaultNumPartitions");
}

static enum ox_err policies_read(json_t *root, struct ox_namespace_policies *ret)
{
    if (!json_is_object(root))
        return OX_E_CORRUPT;
    *ret = (struct ox_namespace_policies){.auto_topic_creation = -1, .deleted = ox_json_true(root, "deleted")};
    policies_override(ret, json_object_get(root, "autoTopicCreationOverride"));
    return ret->deleted ? OX_E_NAMESPACE_NOT_FOUND : OX_OK;
}

static enum ox_err node_parse(struct ox_buf node, struct ox_namespace_policies *ret)
{
    json_auto_t *root = ox_json_parse(node);
    return policies_read(root, ret);
}

// Every lookup and every load reads the node, which properties and grants can grow to megabytes.
static enum ox_err node_parse_once(struct shard_namespaces_part *all, struct ox_buf node, struct ox_namespace_policies *ret)
{
    if (node.len < LARGE_NODE_BYTES)
        return node_parse(node, ret);
    struct parsed_namespace *p = all->parsed;
    while (p < all->parsed + OX_COUNT(all->parsed) && !ox_buf_equal(p->node, node))
        p++;
    if (p == all->parsed + OX_COUNT(all->parsed)) {
        p = &all->parsed[all->next++ % OX_COUNT(all->parsed)];
        ox_buf_unref(&p->node);
        *p = (struct parsed_namespace){.node = ox_buf_ref(node)};
        p->err = node_parse(node, &p->policies);
    }
    *ret = p->policies;
    return p->err;
}

void namespaces_fini(struct ox_shard *sh)
{
    for (size_t i = 0; i < OX_COUNT(sh->namespaces.parsed); i++)
        ox_buf_unref(&sh->namespaces.parsed[i].node);
}

static void namespace_got(struct ox_op *op)
{
    struct ox_namespace_get *g = CONTAINER_OF(op, struct ox_namespace_get, get.op);
    enum ox_err err = op->err;
    if (err == OX_E_NOT_FOUND) // the first namespaces may be about to be made: clients must ask again
        err = g->shard->state <= OX_SHARD_STARTING ? OX_E_SHUTDOWN : OX_E_NAMESPACE_NOT_FOUND;
    if (!err) {
        err = node_parse_once(&g->shard->namespaces, g->get.value, &g->policies);
        ox_buf_unref(&g->get.value);
    }
    ox_op_finish(&g->op, err);
}

void ox_namespace_get(struct ox_shard *sh, struct ox_namespace_get *g, const char *ns)
{
    ox_op_begin(&g->op);
    g->shard = sh;
    const struct policy_scope *scope = scope_find(sh, ns);
    if (scope && scope->policies && sh->meta->session == OX_META_DISCONNECTED) { // loaded topics stay reachable
        ox_op_finish(&g->op, policies_read(scope->policies, &g->policies));
        return;
    }
    ox_op_init(&g->get.op, sh->loop, namespace_got, "namespace.get");
    ox_meta_get_cachedf(sh->meta, &g->get, "/admin/policies/%s", ns);
}
