// balance.c - /admin/v2/ownership/balance: the load balancer's plan, and carrying it out.
#include "move/ownership/balance/balance.h"

#include <string.h>

#include "admin/cluster/ownership.h"
#include "admin/rest/op.h"
#include "gen/rest_routes.h"

#define NOT_RUNNING "this broker is starting or stopping; send the request to another broker"

static void balance_apply(struct admin_request *r, struct ox_balancer *balancer, const struct ox_balance_plan *plan)
{
    enum ox_err err = ox_balancer_apply(balancer, plan);
    if (err == OX_OK)
        admin_json(r, HTTP_ACCEPTED, ox_balance_plan_describe(plan));
    else if (err == OX_E_BUSY)
        admin_fail(r, HTTP_CONFLICT, "the balancer's earlier moves are still running; try again when they are done");
    else
        admin_fail(r, HTTP_CONFLICT, "nothing moves while a broker cannot write to the storage; see `oxbowctl status`");
}

static void balance_planned(struct admin_request *r, struct ox_op *op)
{
    struct ox_balancer *balancer = ox_balancer_of(r->admin->shard);
    struct ox_balance_plan *plan = CONTAINER_OF(op, struct ox_balancer_plan, op)->plan;
    if (!balancer || !plan)
        admin_fail(r, admin_status(OX_E_SHUTDOWN), NOT_RUNNING);
    else if (strcmp(r->head.method, "POST") != 0)
        admin_json(r, HTTP_OK, ox_balance_plan_describe(plan));
    else
        balance_apply(r, balancer, plan);
    ox_balance_plan_free(plan);
}

static void balance_plan(struct admin_request *r)
{
    struct ox_balancer *balancer = ox_balancer_of(r->admin->shard);
    if (!ox_ownership_of(r->admin->shard))
        admin_fail(r, HTTP_CONFLICT, ADMIN_ALONE);
    else if (!balancer)
        admin_fail(r, admin_status(OX_E_SHUTDOWN), NOT_RUNNING);
    else
        ox_balancer_plan(balancer, ADMIN_OP_NEW(r, struct ox_balancer_plan, balance_planned, "admin.balance"));
}

static const struct admin_route routes[] = {ADMIN_ROUTES_BALANCE};
const struct admin_route_table admin_balance = {routes, OX_COUNT(routes)};
