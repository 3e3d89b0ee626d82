// peers.c - passes the requests of other brokers to broker/catalog/peer_requests.h.
#include "admin/rest/request.h"
#include "broker/catalog/peer_requests.h"
#include "gen/rest_routes.h"

struct peer_call {
    struct admin_request *request;
    struct ox_peer_request served;
};

static void peer_served(struct ox_op *op)
{
    struct peer_call *c = CONTAINER_OF(op, struct peer_call, served.op);
    admin_json(c->request, HTTP_OK, json_pack("{s:s, s:o*}", "error", ox_err_name(op->err), "result", c->served.result));
    ox_free(c);
}

static void peer_request(struct admin_request *r)
{
    json_t *args;
    if (!admin_body(r, &args))
        return;
    struct peer_call *c = ox_malloc(sizeof *c);
    c->request = r;
    ox_op_init(&c->served.op, r->admin->shard->loop, peer_served, "admin.peer");
    ox_peer_serve(r->admin->shard, &c->served, r->segments[r->count - 1], args);
}

static const struct admin_route routes[] = {ADMIN_ROUTES_PEERS};
const struct admin_route_table admin_peers = {routes, OX_COUNT(routes)};
