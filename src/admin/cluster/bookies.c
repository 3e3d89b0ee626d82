// bookies.c - /admin/v2/bookies: the bookies of all open bookie clusters, and their racks and groups.
#include <string.h>

#include "admin/rest/node.h"
#include "admin/rest/policy.h"
#include "gen/rest_routes.h"

#define BOOKIE_AT 4

static const char racks_node[] = "/bookies";

static const struct policy_field rack_fields[] = {
    {"rack", FIELD_WORD, 0, true, NULL}, {"hostname", FIELD_WORD, 0, true, NULL}, {0}};

// A slash may stand at the beginning and at the end only.
static bool rack_check(struct admin_request *r, const json_t *value)
{
    const char *rack = ox_json_text(value, "rack");
    const char *slash = rack && *rack ? strchr(rack + 1, '/') : NULL;
    if (!slash || !slash[1])
        return true;
    admin_fail(r, HTTP_PRECONDITION_FAILED,
               "Bookie 'rack' parameter is invalid: %s has a slash that is neither at its beginning nor at its end", rack);
    return false;
}

static const struct policy_shape rack_shape = {.kind = POLICY_OBJECT, .fields = rack_fields, .check = rack_check};

struct bookie_list {
    json_t *bookies;
    const char *cluster;
};

static void bookie_add(void *ctx, const struct ox_bookie *bookie)
{
    struct bookie_list *list = ctx;
    json_array_append_new(list->bookies,
                          json_pack("{s:s, s:s, s:b, s:b}", "bookieId", bookie->id, "bookieCluster", list->cluster,
                                    "writable", bookie->writable, "quarantined", bookie->quarantined));
}

static void bookies_all(struct admin_request *r)
{
    const struct ox_router *router = r->admin->shard->router;
    struct bookie_list list = {.bookies = json_array()};
    for (uint32_t i = 0; i < router->count; i++) {
        struct ox_place *place = ox_router_place(router, i);
        list.cluster = ox_router_name(router, i);
        if (place)
            ox_place_bookies(place, bookie_add, &list);
    }
    admin_json(r, HTTP_OK, json_pack("{s:o}", "bookies", list.bookies));
}

static void racks_get(struct admin_request *r)
{
    admin_node_read_or(r, ox_strdup(racks_node), json_object(), admin_node_show);
}

static void rack_missing(struct admin_request *r)
{
    admin_fail(r, HTTP_NOT_FOUND, "Bookie rack placement configuration not found: %s", r->segments[BOOKIE_AT]);
}

static void rack_read(struct admin_node *n)
{
    OX_JSON_MEMBERS(n->value, group, bookies) {
        json_t *found = json_object_get(bookies, n->request->segments[BOOKIE_AT]);
        if (found) {
            admin_json(n->request, HTTP_OK, json_incref(found));
            return;
        }
    }
    rack_missing(n->request);
}

static void rack_get(struct admin_request *r)
{
    admin_node_read_or(r, ox_strdup(racks_node), json_object(), rack_read);
}

// Takes a bookie out of all groups; groups without one go. True if it was in one.
static bool rack_drop(json_t *groups, const char *bookie)
{
    bool found = false;
    OX_JSON_MEMBERS(groups, group, bookies) {
        found |= json_object_del(bookies, bookie) == 0;
        if (json_object_size(bookies) == 0)
            json_object_del(groups, group);
    }
    return found;
}

static bool rack_change(struct admin_node *n)
{
    struct admin_request *r = n->request;
    const char *group = admin_query(r, "group"), *bookie = r->segments[BOOKIE_AT];
    json_t *value = policy_read(r, &rack_shape, "racks-info", r->json);
    if (!value)
        return false;
    rack_drop(n->value, bookie);
    if (json_object_set_new(ox_json_object_at(n->value, group), bookie, value) == 0)
        return true;
    admin_fail(r, HTTP_BAD_REQUEST, "the names of a bookie and of its group must be UTF-8");
    return false;
}

static void rack_set(struct admin_request *r)
{
    json_t *body;
    const char *group = admin_query(r, "group");
    if (!admin_body(r, &body))
        return;
    if (!group || !*group)
        admin_fail(r, HTTP_PRECONDITION_FAILED, "Bookie 'group' parameters is missing");
    else
        admin_node_change_or(r, ox_strdup(racks_node), json_object(), rack_change, NULL);
}

static bool rack_forget(struct admin_node *n)
{
    if (rack_drop(n->value, n->request->segments[BOOKIE_AT]))
        return true;
    rack_missing(n->request);
    return false;
}

static void rack_delete(struct admin_request *r)
{
    admin_node_change_or(r, ox_strdup(racks_node), json_object(), rack_forget, NULL);
}

static const struct admin_route routes[] = {ADMIN_ROUTES_BOOKIES};
const struct admin_route_table admin_bookies = {routes, OX_COUNT(routes)};
