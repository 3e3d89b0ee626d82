// loaded.c - the non-persistent topics of a bundle: they are there while they are loaded.
#include <string.h>

#include "admin/namespace/namespace.h"
#include "admin/rest/walk.h"
#include "gen/rest_routes.h"

#define BUNDLE_AT 5

static void loaded_visit(struct admin_walk *w, struct walk_bundle *bundle, const struct ox_topic *t)
{
    const struct admin_request *r = w->request;
    if (t->name.domain == OX_DOMAIN_NON_PERSISTENT && strcmp(t->name.ns, r->ns) == 0 &&
        strcmp(bundle->name, r->segments[BUNDLE_AT]) == 0)
        json_array_append_new(w->result, json_string(t->name.full));
}

static void loaded_visited(struct admin_walk *w)
{
    admin_json(w->request, HTTP_OK, json_incref(w->result));
}

static void loaded_read(struct admin_node *n)
{
    struct admin_request *r = n->request;
    struct ox_bundle range;
    if (!admin_bundle_named(r, n->value, &range))
        return;
    struct admin_walk *w = walk_new(r, loaded_visited);
    w->result = json_array();
    w->visit = loaded_visit;
    walk_start(w);
}

static void loaded_list(struct admin_request *r)
{
    admin_bundles_read(r, loaded_read);
}

static const struct admin_route routes[] = {ADMIN_ROUTES_LOADED};
const struct admin_route_table admin_loaded = {routes, OX_COUNT(routes)};
