// grants.c - takes the grants on topics out of their namespace's auth_policies.
#include "broker/core/grants.h"

#include <string.h>

#include "base/encoding/json.h"
#include "metastore/update.h"

// A broker runs one at a time, because updates of the same node would make each other start again.
struct removal {
    struct ox_meta_update update;
    struct ox_shard *shard;
    struct ox_link link; // in shard->grant_removals
    char *path;
    json_t *revoked;        // the topics, as for grants_revoke
    struct ox_list waiters; // of struct ox_op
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
    if (ox_json_true(policies, "deleted") || grants_revoke(policies, CONTAINER_OF(u, struct removal, update)->revoked) == 0)
        return OX_OK;
    return ox_meta_update_put(u, ox_json_encode(policies, 0));
}

static void removal_start_first(struct ox_shard *sh)
{
    struct removal *r = CONTAINER_OR_NULL(ox_list_first(&sh->grant_removals), struct removal, link);
    if (r)
        ox_meta_update(sh->meta, &r->update, r->path, removal_change);
}

static void removal_done(struct ox_op *op)
{
    struct removal *r = CONTAINER_OF(op, struct removal, update.op);
    ox_op_finish_all(&r->waiters, op->err);
    ox_list_remove(&r->shard->grant_removals, &r->link);
    removal_start_first(r->shard);
    json_decref(r->revoked);
    ox_free(r->path);
    ox_free(r);
}

// The removal for a namespace that has not begun yet.
static struct removal *removal_get(struct ox_shard *sh, const char *ns)
{
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf("/admin/policies/%s", ns);
    OX_LIST_EACH_OF(&sh->grant_removals, struct removal, link, waiting)
        if (&waiting->link != ox_list_first(&sh->grant_removals) && strcmp(waiting->path, path) == 0)
            return waiting;
    struct removal *r = ox_malloc(sizeof *r);
    *r = (struct removal){.shard = sh, .path = ox_strdup(path), .revoked = json_object()};
    ox_list_init(&r->waiters);
    ox_op_init(&r->update.op, sh->loop, removal_done, "grants.remove");
    ox_list_push_back(&sh->grant_removals, &r->link);
    return r;
}

void grants_remove(struct ox_shard *sh, struct ox_op *op, const struct ox_topic_name *topic)
{
    bool idle = ox_list_empty(&sh->grant_removals);
    struct removal *r = removal_get(sh, topic->ns);
    json_object_set_new(r->revoked, topic->full, json_true());
    ox_op_begin(op);
    ox_list_push_back(&r->waiters, &op->link);
    if (idle)
        removal_start_first(sh);
}
