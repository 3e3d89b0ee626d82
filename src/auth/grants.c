// grants.c - searches a namespace's policies for a grant.
#include "auth/grants.h"

#include "auth/auth_int.h"
#include "base/encoding/json.h"

static bool roles_have(const json_t *roles, enum ox_auth_action action)
{
    OX_JSON_MEMBERS(roles, role, actions)
        if (ox_json_index(actions, ox_auth_action_name(action)) >= 0)
            return true;
    return false;
}

bool ox_auth_grants_anyone(const struct ox_auth *auth, enum ox_auth_action action, const char *ns, const char *topic)
{
    const json_t *policies = json_object_get(json_object_get(auth->permissions, ns), "auth_policies");
    const json_t *topics = json_object_get(policies, "destination_auth");
    if (roles_have(json_object_get(policies, "namespace_auth"), action))
        return true;
    if (topic)
        return roles_have(json_object_get(topics, topic), action);
    OX_JSON_MEMBERS(topics, name, roles)
        if (roles_have(roles, action))
            return true;
    return false;
}
