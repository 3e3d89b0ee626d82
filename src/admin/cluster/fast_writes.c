// fast_writes.c - /admin/v2/fast-writes: shows their state, and switches them on and off.
#include "admin/rest/op.h"
#include "gen/rest_routes.h"

static void fast_done(struct admin_request *r, struct ox_op *op)
{
    struct ox_admin_fast_call *call = CONTAINER_OF(op, struct ox_admin_fast_call, op);
    if (op->err == OX_OK)
        admin_json(r, HTTP_OK, call->status);
    else if (call->refusal)
        admin_fail(r, HTTP_CONFLICT, "cannot switch fast writes on: %s", call->refusal);
    else
        admin_error(r, op->err, "fast writes", NULL);
}

static void fast_call(struct admin_request *r, enum ox_fast_action action)
{
    if (!r->admin->fast_writes.call) {
        admin_fail(r, HTTP_NOT_FOUND, "this broker has no fast writes");
        return;
    }
    struct ox_admin_fast_call *call = ADMIN_OP_NEW(r, struct ox_admin_fast_call, fast_done, "admin.fast_writes");
    call->action = action;
    r->admin->fast_writes.call(r->admin->fast_writes.ctx, call);
}

static void fast_status(struct admin_request *r)
{
    fast_call(r, OX_FAST_STATUS);
}

static void fast_on(struct admin_request *r)
{
    fast_call(r, OX_FAST_ON);
}

static void fast_off(struct admin_request *r)
{
    fast_call(r, OX_FAST_OFF);
}

static const struct admin_route routes[] = {ADMIN_ROUTES_FAST_WRITES};
const struct admin_route_table admin_fast_writes = {routes, OX_COUNT(routes)};
