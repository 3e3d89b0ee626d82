// peers.c - passes the requests of other brokers to broker/catalog/peer_requests.h.
#include "admin/rest/op.h"
#include "broker/catalog/peer_requests.h"
#include "gen/rest_routes.h"
#include "kafka/registry/registry.h"

static void peer_served(struct admin_request *r, struct ox_op *op)
{
    struct ox_peer_request *served = CONTAINER_OF(op, struct ox_peer_request, op);
    admin_json(r, HTTP_OK, json_pack("{s:s, s:o*}", "error", ox_err_name(op->err), "result", served->result));
}

static void peer_request(struct admin_request *r)
{
    json_t *args;
    if (!admin_body(r, &args))
        return;
    struct ox_peer_request *served = ADMIN_OP_NEW(r, struct ox_peer_request, peer_served, "admin.peer");
    ox_peer_serve(r->admin->shard, served, r->segments[r->count - 1], args);
}

static void peer_registry(struct admin_request *r)
{
    json_t *args;
    struct ox_registry *registry = ox_registry_find(r->admin->shard);
    if (!admin_body(r, &args))
        return;
    struct ox_peer_request *served = ADMIN_OP_NEW(r, struct ox_peer_request, peer_served, "admin.peer.registry");
    ox_op_begin(&served->op);
    if (registry)
        ox_registry_service.serve(registry, served, args);
    else
        ox_op_finish(&served->op, OX_E_NOT_OWNER);
}

static const struct admin_route routes[] = {ADMIN_ROUTES_PEERS};
const struct admin_route_table admin_peers = {routes, OX_COUNT(routes)};
