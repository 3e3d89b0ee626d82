// auth.c - tells which role a client has, and which rule decides a request.
#include <stdio.h>
#include <string.h>

#include "admin/rest/request.h"
#include "base/encoding/json.h"
#include "gen/rest_routes.h"

static void auth_whoami(struct admin_request *r)
{
    const struct ox_principal *who = &r->principal;
    const struct ox_auth_request everything = {.action = OX_AUTH_SUPERUSER};
    char expires[40];
    admin_time(who->expires_ms, expires);
    admin_json(r, HTTP_OK,
               json_pack("{s:o?, s:b, s:s*, s:s*, s:s*, s:o*, s:s*}", "role",
                         who->role ? admin_string(who->role, strlen(who->role)) : NULL, "superuser",
                         ox_auth_decide(r->admin->shard->auth, who, &everything, NULL), "expires",
                         who->expires_ms ? expires : NULL, "subject", who->certificate.subject, "kafkaUser",
                         who->certificate.user, "groups", ox_user_groups_to_json(who->groups), "principal",
                         ox_auth_find_principal(r->admin->shard->auth, who->role)));
}

static bool action_parse(const char *name, enum ox_auth_action *ret)
{
    for (enum ox_auth_action action = OX_AUTH_SUPERUSER; name && action <= OX_AUTH_LOOKUP; action++) {
        if (strcmp(name, ox_auth_action_name(action)) == 0) {
            *ret = action;
            return true;
        }
    }
    return false;
}

static struct ox_user_groups explain_dup_groups(const struct admin_request *r)
{
    json_auto_t *given = admin_query_set(r, "group");
    json_auto_t *names = json_array();
    OX_JSON_MEMBERS(given, name, value)
        json_array_append_new(names, json_string(name));
    return ox_user_groups_from_json(names);
}

static void explain_answer(struct admin_request *r, const char *role, const struct ox_auth_request *request)
{
    const char *host = admin_query(r, "host");
    struct ox_principal who = {
        .role = ox_strdup(role), .certificate = ox_auth_name_certificate(r->admin->shard->auth, admin_query(r, "subject"))};
    who.groups = explain_dup_groups(r);
    snprintf(who.peer, sizeof who.peer, host && strchr(host, ':') ? "[%s]:0" : "%s:0", host ? host : "");
    struct ox_str rule = {0};
    bool allowed = ox_auth_decide(r->admin->shard->auth, &who, request, &rule);
    admin_json(r, HTTP_OK, json_pack("{s:b, s:o}", "allowed", allowed, "rule", admin_string(ox_str_get(&rule), rule.len)));
    ox_str_fini(&rule);
    ox_principal_fini(&who);
}

static void auth_explain(struct admin_request *r)
{
    const char *role = admin_query(r, "role");
    const char *resource = admin_query(r, "resource");
    struct ox_auth_request request = {.ns = resource, .subscription = admin_query(r, "subscription")};
    if (resource && ox_topic_name_parse(&r->topic, resource) == OX_OK) {
        request.ns = r->topic.ns;
        request.topic = r->topic.full;
    }
    request.reach = request.topic ? 0 : OX_AUTH_REACH_TOPICS;
    if (!role || !*role)
        admin_fail(r, HTTP_BAD_REQUEST, "the parameter role is missing");
    else if (!action_parse(admin_query(r, "action"), &request.action))
        admin_fail(r, HTTP_BAD_REQUEST, "action must be produce, consume, lookup, admin or superuser");
    else if (request.ns ? !ox_namespace_valid(request.ns) : request.action != OX_AUTH_SUPERUSER)
        admin_fail(r, HTTP_BAD_REQUEST, "this action needs a resource: a topic or TENANT/NAMESPACE");
    else
        explain_answer(r, role, &request);
}

static const struct admin_route routes[] = {ADMIN_ROUTES_AUTH};
const struct admin_route_table admin_auth = {routes, OX_COUNT(routes)};
