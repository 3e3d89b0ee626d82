// routes.c - Pulsar's routes about the transactions in one topic or subscription, and the folder's table.
#include "admin/rest/each.h"
#include "admin/rest/op.h"
#include "admin/rest/warning.h"
#include "admin/transactions/job.h"
#include "broker/subscription/txn_acks.h"
#include "gen/rest_routes.h"
#include "mledger/format/txn_state.h"
#include "mledger/observer.h"

#define SUBSCRIPTION_AT 7 // in the path; unlike in version 2, it is encoded once

static json_t *position_json(struct ox_pos pos)
{
    return json_sprintf(OX_POS_FMT, OX_POS_ARG(pos));
}

static void details_warn(struct admin_request *r)
{
    if (admin_query_true(r, "lowWaterMarks") || admin_query_true(r, "segmentStats"))
        admin_warn(r, "lowWaterMarks and segmentStats have no effect; coordinatorStats has the low-water marks");
}

static ox_step buffer_run(struct admin_each *e)
{
    details_warn(e->request);
    const struct ox_ml_txns *txns = e->topic->ml->txns;
    e->result = json_pack("{s:s, s:o, s:I, s:I}", "state", txns ? "Ready" : "NoSnapshot", "maxReadPosition",
                          position_json(ox_ml_last_readable(e->topic->ml, OX_READ_COMMITTED)), "ongoingTxnSize",
                          (json_int_t)(txns ? ox_map_count(&txns->open) : 0), "totalAbortedTransactions",
                          (json_int_t)(txns ? txns->aborted_count : 0));
    return each_ran(e, OX_OK);
}

static ox_step in_buffer_run(struct admin_each *e)
{
    const struct ox_ml_txns *txns = e->topic->ml->txns;
    struct ox_txn_id id = {e->pos.ledger, e->pos.entry};
    const struct ox_ml_txn *open = ox_ml_txn_find(txns, id);
    e->result = json_pack("{s:o*, s:b}", "startPosition", open ? position_json(open->first) : NULL, "aborted",
                          ox_ml_txn_is_aborted(txns, id));
    return each_ran(e, OX_OK);
}

static ox_step acks_run(struct admin_each *e)
{
    const struct ox_subscription *s = ox_subscription_find(e->topic, e->request->segments[SUBSCRIPTION_AT]);
    size_t count = 0;
    if (!s)
        return each_refuse(e, HTTP_NOT_FOUND, "Subscription not found");
    details_warn(e->request);
    struct ox_txn_acks_held *held = ox_txn_acks_list(s, &count);
    e->result = e->flag ? json_object() : json_pack("{s:s, s:I}", "state", "Ready", "ongoingTxnSize", (json_int_t)count);
    for (size_t i = 0; e->flag && i < count; i++)
        if (ox_txn_id_equal(held[i].txn, (struct ox_txn_id){e->pos.ledger, e->pos.entry}) && held[i].cumulative.ledger >= 0)
            json_object_set_new(e->result, "cumulativeAckPosition", position_json(held[i].cumulative));
    ox_free(held);
    return each_ran(e, OX_OK);
}

static const struct admin_verb buffer_verb = {.name = "admin.txn.buffer", .partitioned = EACH_NOT_FOUND, .run = buffer_run};
static const struct admin_verb in_buffer_verb = {.name = "admin.txn.sent", .partitioned = EACH_NOT_FOUND, .run = in_buffer_run};
static const struct admin_verb acks_verb = {.name = "admin.txn.acks", .partitioned = EACH_NOT_FOUND, .run = acks_run};

// Runs the route's verb for one transaction: `flag` is set, and `pos` carries the id.
static void serve_with_id(struct admin_request *r)
{
    struct ox_txn_id id;
    if (!txn_path_id(r, &id))
        return;
    struct admin_each *e = each_new(r, r->route->arg);
    e->flag = true;
    e->pos = (struct ox_pos){id.most, id.least};
    each_start(e);
}

static const struct admin_route routes[] = {ADMIN_ROUTES_TRANSACTIONS};
const struct admin_route_table admin_transactions = {routes, OX_COUNT(routes)};
