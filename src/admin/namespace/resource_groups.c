// resource_groups.c - shows and removes stored resource groups. Oxbow enforces none, so it creates none.
#include <string.h>

#include "admin/namespace/namespace.h"
#include "admin/rest/nodes.h"
#include "gen/rest_routes.h"

#define GROUP_AT 3

static char *group_node(const char *name)
{
    return ox_asprintf("/admin/resourcegroups/%s", name);
}

static void groups_list(struct admin_request *r)
{
    admin_nodes_list(r, ox_strdup("/admin/resourcegroups"));
}

static void group_get(struct admin_request *r)
{
    if (admin_node_name(r, GROUP_AT, "ResourceGroup"))
        admin_node_read(r, group_node(r->segments[GROUP_AT]), "ResourceGroup", admin_node_show);
}

// ---- deleting: not while a namespace is in it

static bool group_use(struct admin_nodes *n, const char *name, const json_t *value)
{
    struct admin_request *r = n->request;
    const char *group = ox_json_text(value, "resource_group_name");
    if (!group || strcmp(group, r->segments[GROUP_AT]) != 0)
        return true;
    admin_fail(r, HTTP_PRECONDITION_FAILED, "ResourceGroup is in use: namespace %s is in %s", name, group);
    return false;
}

static void group_unused(struct admin_nodes *n)
{
    const char *name = n->request->segments[GROUP_AT];
    admin_node_delete(n->request, group_node(name), HTTP_NO_CONTENT, ox_asprintf("ResourceGroup %s does not exist", name));
}

static void group_delete(struct admin_request *r)
{
    if (admin_node_name(r, GROUP_AT, "ResourceGroup"))
        admin_nodes_read(r, ox_strdup("/admin/policies"), 2, group_use, group_unused);
}

// ---- the group of a namespace

static void ns_group_read(struct admin_node *n)
{
    admin_verbatim(n->request, ox_json_text(n->value, "resource_group_name"));
}

static void ns_group_get(struct admin_request *r)
{
    admin_namespace_read(r, ns_group_read);
}

static bool ns_group_drop(struct admin_node *n)
{
    json_object_del(n->value, "resource_group_name");
    return true;
}

static void ns_group_remove(struct admin_request *r)
{
    admin_namespace_change(r, ns_group_drop);
}

static const struct admin_route routes[] = {ADMIN_ROUTES_RESOURCE_GROUPS};
const struct admin_route_table admin_resource_groups = {routes, OX_COUNT(routes)};
