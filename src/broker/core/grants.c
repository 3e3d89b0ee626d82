// grants.c - takes the grants on topics out of their namespace's auth_policies.
#include "broker/core/grants.h"

#include <string.h>

#include "base/encoding/json.h"
#include "metastore/update.h"

struct removal {
    struct ox_meta_update update;
    struct ox_op *op;
    const char *topic;
};

// Returns how many grants it has removed.
static size_t roles_revoke(json_t *roles, const json_t *revoked)
{
    size_t before = json_object_size(roles);
    OX_JSON_MEMBERS(roles, role, actions)
        if (json_is_true(revoked) || json_object_get(revoked, role))
            json_object_del(roles, role);
    return before - json_object_size(roles);
}

// The member of `revoked` for the partitioned topic of a partition, or NULL.
static const json_t *partition_revoked(const json_t *revoked, const char *topic)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = {0};
    if (!strstr(topic, "-partition-") || ox_topic_name_parse(&name, topic) != OX_OK)
        return NULL;
    OX_CLEANUP(ox_free_ptr)
    char *base = ox_topic_name_base(&name);
    return json_object_get(revoked, base);
}

size_t grants_revoke(json_t *policies, const json_t *revoked)
{
    json_t *topics = json_object_get(json_object_get(policies, "auth_policies"), "destination_auth");
    size_t count = 0;
    OX_JSON_MEMBERS(topics, topic, roles) {
        count += roles_revoke(roles, json_object_get(revoked, topic));
        count += roles_revoke(roles, partition_revoked(revoked, topic));
        if (json_object_size(roles) == 0)
            json_object_del(topics, topic);
    }
    return count;
}

// A namespace that is being deleted takes its permissions along.
static enum ox_err removal_change(struct ox_meta_update *u)
{
    json_auto_t *policies = ox_json_parse(u->value);
    json_auto_t *revoked = json_pack("{s:b}", CONTAINER_OF(u, struct removal, update)->topic, true);
    if (ox_json_true(policies, "deleted") || grants_revoke(policies, revoked) == 0)
        return OX_OK;
    return ox_meta_update_put(u, ox_json_encode(policies, 0));
}

static void removal_done(struct ox_op *op)
{
    struct removal *r = CONTAINER_OF(op, struct removal, update.op);
    ox_op_finish(r->op, op->err);
    ox_free(r);
}

void grants_remove(struct ox_shard *sh, struct ox_op *op, const struct ox_topic_name *topic)
{
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf("/admin/policies/%s", topic->ns);
    struct removal *r = ox_malloc(sizeof *r);
    *r = (struct removal){.op = op, .topic = topic->full};
    ox_op_begin(op);
    ox_op_init(&r->update.op, sh->loop, removal_done, "grants.remove");
    ox_meta_update(sh->meta, &r->update, path, removal_change);
}
