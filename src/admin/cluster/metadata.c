// metadata.c - /admin/v2/metadata: begins, shows and aborts a move of the metadata; lists and takes its snapshots.
#include "move/metadata/metadata.h"

#include "admin/rest/op.h"
#include "gen/rest_routes.h"

static void metadata_answer(struct admin_request *r, struct ox_op *op, unsigned good_status)
{
    struct ox_mover_request *request = CONTAINER_OF(op, struct ox_mover_request, op);
    if (op->err == OX_OK)
        admin_json(r, good_status, json_incref(request->status));
    else
        admin_fail(r, admin_status(op->err), "%s", ox_str_get(&request->why));
    ox_mover_request_fini(request);
}

static void metadata_done(struct admin_request *r, struct ox_op *op)
{
    metadata_answer(r, op, HTTP_OK);
}

static void metadata_begun(struct admin_request *r, struct ox_op *op)
{
    metadata_answer(r, op, HTTP_ACCEPTED);
}

// Answers the request if it returns false.
static bool metadata_has_mover(struct admin_request *r)
{
    if (!r->admin->mover)
        admin_fail(r, HTTP_CONFLICT, "this broker runs in a mode in which its metadata cannot be moved");
    return r->admin->mover != NULL;
}

static void metadata_status(struct admin_request *r)
{
    if (metadata_has_mover(r))
        ox_mover_status(r->admin->mover, ADMIN_OP_NEW(r, struct ox_mover_request, metadata_done, "metadata.status"));
}

static void metadata_abort(struct admin_request *r)
{
    if (metadata_has_mover(r))
        ox_mover_abort(r->admin->mover, ADMIN_OP_NEW(r, struct ox_mover_request, metadata_done, "metadata.abort"));
}

static void metadata_move(struct admin_request *r)
{
    const json_t *body = admin_body_object(r, "the body must be a JSON object with the \"url\" of the new store");
    if (!body)
        return;
    const char *url = ox_json_text(body, "url");
    const json_t *hold = json_object_get(body, "holdTimeoutMs");
    json_int_t hold_ms = json_integer_value(hold);
    struct ox_mover_options options = {.hold_ms = (uint32_t)OX_MIN(hold_ms, UINT32_MAX),
                                       .ignores_warnings = json_is_true(json_object_get(body, "ignoreWarnings"))};
    if (!url)
        admin_fail(r, HTTP_BAD_REQUEST, "\"url\" must be a string, such as postgresql://oxbow@db/oxbow");
    else if (hold && !json_is_null(hold) && hold_ms <= 0)
        admin_fail(r, HTTP_BAD_REQUEST, "the hold timeout (\"holdTimeoutMs\") must be a positive number of milliseconds");
    else if (metadata_has_mover(r))
        ox_mover_begin(r->admin->mover, ADMIN_OP_NEW(r, struct ox_mover_request, metadata_begun, "metadata.move"), url,
                       options);
}

// ---- snapshots

static void snapshots_done(struct admin_request *r, struct ox_op *op)
{
    struct ox_admin_snapshots_call *call = CONTAINER_OF(op, struct ox_admin_snapshots_call, op);
    if (op->err == OX_OK)
        admin_json(r, HTTP_OK, call->answer);
    else
        admin_fail(r, op->err == OX_E_UNSUPPORTED ? HTTP_CONFLICT : HTTP_SERVICE_UNAVAILABLE, "%s", ox_str_get(&call->why));
    ox_str_fini(&call->why);
}

static void snapshots_call(struct admin_request *r, bool takes)
{
    if (!r->admin->metadata_snapshots.call) {
        admin_fail(r, HTTP_NOT_FOUND, "this broker keeps no snapshots of its metadata");
        return;
    }
    struct ox_admin_snapshots_call *call =
        ADMIN_OP_NEW(r, struct ox_admin_snapshots_call, snapshots_done, "metadata.snapshots");
    call->takes = takes;
    r->admin->metadata_snapshots.call(r->admin->metadata_snapshots.ctx, call);
}

static void metadata_snapshots(struct admin_request *r)
{
    snapshots_call(r, false);
}

static void metadata_snapshot(struct admin_request *r)
{
    snapshots_call(r, true);
}

static const struct admin_route routes[] = {ADMIN_ROUTES_METADATA};
const struct admin_route_table admin_metadata = {routes, OX_COUNT(routes)};
