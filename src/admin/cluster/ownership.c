// ownership.c - /admin/v2/ownership: the brokers with their bundles, draining a broker, and the record of moves.
#include "admin/cluster/ownership.h"

#include <string.h>

#include "admin/rest/op.h"
#include "broker/maintenance/agreement.h"
#include "gen/rest_routes.h"
#include "move/ownership/balance/balance.h"

void admin_ownership_answer(struct admin_request *r, const struct ox_ownership_request *request)
{
    enum ox_err err = request->op.err;
    unsigned status = admin_status(err);
    if (err == OX_E_INVALID)
        status = HTTP_PRECONDITION_FAILED;
    if (err == OX_E_NOT_FOUND || err == OX_E_CANCELED)
        status = HTTP_CONFLICT;
    if (err)
        admin_fail(r, status, "%s", request->why);
    else
        admin_empty(r, HTTP_NO_CONTENT);
}

const char *admin_broker_named(const char *text)
{
    const char *scheme_end = text && strncmp(text, "http", strlen("http")) == 0 ? strstr(text, "://") : NULL;
    return scheme_end ? scheme_end + strlen("://") : text;
}

// NULL: there is no cluster, and the request was answered.
static struct ox_ownership *ownership_of(struct admin_request *r)
{
    struct ox_ownership *o = ox_ownership_of(r->admin->shard);
    if (!o)
        admin_fail(r, HTTP_CONFLICT, ADMIN_ALONE);
    return o;
}

// ---- views

static void ownership_defaults(struct admin_request *r)
{
    json_t *report = ox_shard_agreement(r->admin->shard)->report;
    if (report)
        admin_json(r, HTTP_OK, json_incref(report));
    else
        admin_fail(r, HTTP_CONFLICT, "this broker compares no defaults, because it runs alone or as a guest of Pulsar");
}

static void ownership_brokers(struct admin_request *r)
{
    const struct ox_ownership *o = ownership_of(r);
    if (!o)
        return;
    size_t count;
    const struct ox_balancer *balancer = ox_balancer_of(r->admin->shard);
    struct ox_broker_view *brokers = ox_ownership_brokers(o, &count);
    json_t *answer = json_object();
    for (const struct ox_broker_view *b = brokers; b < brokers + count; b++)
        json_object_set_new(answer, b->info.id,
                            json_pack("{s:s?, s:s?, s:b, s:b, s:b, s:i, s:i, s:s*, s:o*, s:o*}", "serviceUrl",
                                      b->info.service_url, "version", b->version, "leader", b->leader, "draining",
                                      b->draining, "yielding", b->yielding, "bundles", (int)b->bundles, "leaving",
                                      (int)b->leaving, "zone", b->info.zone, "fetchedBytesPerSecond",
                                      balancer ? ox_balancer_dup_fetched(balancer, b->info.id) : NULL, "unmatchedRacks",
                                      balancer ? ox_balancer_dup_unmatched_racks(balancer, b->info.id) : NULL));
    ox_free(brokers);
    admin_json(r, HTTP_OK, answer);
}

static void ownership_bundles(struct admin_request *r)
{
    const struct ox_ownership *o = ownership_of(r);
    if (!o)
        return;
    size_t count;
    struct ox_bundle_view *bundles = ox_ownership_bundles(o, admin_query(r, "namespace"), &count);
    json_t *answer = json_object();
    for (const struct ox_bundle_view *b = bundles; b < bundles + count; b++) {
        char range[OX_BUNDLE_NAME_BYTES];
        char *name = ox_asprintf("%s/%s", b->ns, ox_bundle_format(b->range, range));
        json_object_set_new(answer, name,
                            json_pack("{s:s, s:s?, s:s?}", "state", ox_bundle_state_name(b->state), "owner", b->owner,
                                      "destination", b->state == OX_BUNDLE_OWNED ? NULL : b->destination));
        ox_free(name);
    }
    ox_free(bundles);
    admin_json(r, HTTP_OK, answer);
}

// ---- requests

static void ownership_moves_read(struct admin_request *r, struct ox_op *op)
{
    struct ox_ownership_moves *moves = CONTAINER_OF(op, struct ox_ownership_moves, op);
    if (op->err)
        admin_error(r, op->err, "the history of bundle moves", NULL);
    else
        admin_json(r, HTTP_OK, moves->moves);
}

static void ownership_moves(struct admin_request *r)
{
    struct ox_ownership *o = ownership_of(r);
    if (!o)
        return;
    struct ox_ownership_moves *moves = ADMIN_OP_NEW(r, struct ox_ownership_moves, ownership_moves_read, "admin.moves");
    ox_ownership_moves(o, moves);
}

static void ownership_drain_marked(struct admin_request *r, struct ox_op *op)
{
    struct ox_ownership_request *drain = CONTAINER_OF(op, struct ox_ownership_request, op);
    admin_ownership_answer(r, drain);
}

static void ownership_drain(struct admin_request *r)
{
    struct ox_ownership *o = ownership_of(r);
    if (!o)
        return;
    struct ox_ownership_request *drain = ADMIN_OP_NEW(r, struct ox_ownership_request, ownership_drain_marked, "admin.drain");
    ox_ownership_drain(o, drain, admin_broker_named(r->segments[r->route->scope_at]), strcmp(r->route->method, "PUT") == 0);
}

static const struct admin_route routes[] = {ADMIN_ROUTES_OWNERSHIP};
const struct admin_route_table admin_ownership = {routes, OX_COUNT(routes)};
