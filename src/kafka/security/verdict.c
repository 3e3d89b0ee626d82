// verdict.c - what the ACLs say about a request on any port.
#include <string.h>

#include "kafka/security/security.h"
#include "kafka/topics/names.h"

struct inquiry {
    const struct ox_access_node *own, *everyone;
    const char *role, *peer;
};

static bool acl_denies(const struct oxk_access_record_acl *acl)
{
    return acl && acl->permission == OX_ACL_DENY;
}

static const struct oxk_access_record_acl *inquiry_find_named(const struct inquiry *q, struct ox_acl_action action)
{
    const struct oxk_access_record_acl *own = ox_acls_find(&q->own->record, q->role, q->peer, action);
    const struct oxk_access_record_acl *common = ox_acls_find(&q->everyone->record, OX_ACL_WILDCARD, q->peer, action);
    return !own || acl_denies(common) ? common : own;
}

// The records that a mirror sets aside in TOPIC.diverged-* stay under the denials of TOPIC.
static const struct oxk_access_record_acl *inquiry_find(const struct inquiry *q, struct ox_acl_action action)
{
    const char *at = action.resource == OX_ACL_TOPIC ? action.name : NULL;
    for (; at && (at = strstr(at, ".diverged-")) && at - action.name < OX_NODE_NAME_BYTES_MAX; at++) {
        OX_CLEANUP(ox_free_ptr)
        char *origin = ox_strndup(action.name, (size_t)(at - action.name));
        const struct oxk_access_record_acl *acl =
            inquiry_find_named(q, (struct ox_acl_action){action.operation, OX_ACL_TOPIC, origin});
        if (acl_denies(acl))
            return acl;
    }
    return inquiry_find_named(q, action);
}

// The first ACL with a permission that decides one of the operations on a topic. The list ends with OX_ACL_NONE.
static const struct oxk_access_record_acl *inquiry_find_any(const struct inquiry *q, int permission, const char *topic,
                                                            const enum ox_acl_operation *operations)
{
    for (; *operations; operations++) {
        const struct oxk_access_record_acl *acl = inquiry_find(q, (struct ox_acl_action){*operations, OX_ACL_TOPIC, topic});
        if (acl && acl->permission == permission)
            return acl;
    }
    return NULL;
}

// Pulsar's actions are coarser than Kafka's operations, so ACLs allow only producing and consuming there. A
// subscription counts as a group.
static const struct oxk_access_record_acl *inquiry_translate(const struct inquiry *q, const char *topic,
                                                             const struct ox_auth_request *request)
{
    static const enum ox_acl_operation uses[] = {OX_ACL_READ, OX_ACL_WRITE, OX_ACL_NONE};
    static const enum ox_acl_operation changes[] = {OX_ACL_CREATE, OX_ACL_DELETE, OX_ACL_ALTER, OX_ACL_ALTER_CONFIGS,
                                                    OX_ACL_NONE};
    if (request->action == OX_AUTH_PRODUCE)
        return inquiry_find(q, (struct ox_acl_action){OX_ACL_WRITE, OX_ACL_TOPIC, topic});
    if (request->action == OX_AUTH_LOOKUP) {
        const struct oxk_access_record_acl *acl =
            inquiry_find(q, (struct ox_acl_action){OX_ACL_DESCRIBE, OX_ACL_TOPIC, topic});
        return acl_denies(acl) ? acl : inquiry_find_any(q, OX_ACL_ALLOW, topic, uses);
    }
    if (request->action != OX_AUTH_CONSUME)
        return inquiry_find_any(q, OX_ACL_DENY, topic, changes);
    const struct oxk_access_record_acl *read = inquiry_find(q, (struct ox_acl_action){OX_ACL_READ, OX_ACL_TOPIC, topic});
    if (!request->subscription || acl_denies(read)) // without a name, the request may be about all subscriptions
        return acl_denies(read) ? read : NULL;
    const struct oxk_access_record_acl *group =
        inquiry_find(q, (struct ox_acl_action){OX_ACL_READ, OX_ACL_GROUP, request->subscription});
    return !group || acl_denies(group) ? group : read;
}

// The Kafka name of a Pulsar topic or partition, or NULL.
static char *topic_kafka_name_dup(const char *full)
{
    static const char prefix[] = "persistent://" OX_KAFKA_NAMESPACE "/";
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = {0};
    OX_CLEANUP(ox_str_fini)
    struct ox_str node = {0};
    if (!full || strncmp(full, prefix, strlen(prefix)) != 0 || ox_topic_name_parse(&name, full) != OX_OK)
        return NULL;
    OX_CLEANUP(ox_free_ptr)
    char *base = ox_topic_name_base(&name);
    ox_name_encode(&node, base + strlen(prefix));
    return ox_kafka_name_from_node(ox_str_get(&node));
}

enum ox_auth_acl_verdict ox_kafka_acls_match(const struct ox_auth_acls *acls, const char *role, const char *peer,
                                             const struct ox_auth_request *request, struct ox_str *rule)
{
    const struct ox_access_node *nodes = CONTAINER_OF(acls, struct ox_access, acls)->nodes;
    const struct ox_acl_action *action = request->kafka;
    OX_CLEANUP(ox_free_ptr)
    char *topic = action ? NULL : topic_kafka_name_dup(request->topic);
    if (!action && !topic)
        return OX_AUTH_ACL_NONE;
    struct inquiry q = {&nodes[ox_access_node_of(role)], &nodes[ox_access_node_of(OX_ACL_WILDCARD)], role, peer};
    if (q.own->damaged || q.everyone->damaged) {
        if (rule)
            ox_str_adds(rule, "the stored Kafka ACLs are damaged");
        return OX_AUTH_ACL_DENY;
    }
    const struct oxk_access_record_acl *acl = action ? inquiry_find(&q, *action) : inquiry_translate(&q, topic, request);
    if (!acl)
        return OX_AUTH_ACL_NONE;
    if (rule) {
        ox_str_adds(rule, "Kafka ACL: ");
        ox_acl_format(acl, rule);
    }
    return acl_denies(acl) ? OX_AUTH_ACL_DENY : OX_AUTH_ACL_ALLOW;
}
