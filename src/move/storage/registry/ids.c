// ids.c - ids of a log only rise, whatever the place: every generator is pushed above the largest id that any of them has given out.
#include "move/storage/registry/registry_int.h"

// A shared target is put this far ahead. The source keeps handing out ids until the switch, and its ledgers can keep
// theirs only if neither a canary nor another system has used them in the target.
#define IDS_LEAD (INT64_C(1) << 20)
#define IDS_PATIENCE_NS (5 * OX_SEC) // with a place that need not answer

// A question to one generator. It outlives a sequence that has stopped waiting for it.
struct ids_question {
    struct ox_next_id next;
    struct storage_ids *ids;
    struct ox_router *router;
    struct ox_list waiter; // the sequence of `ids`; empty: too late
};

static ox_step ids_ask(struct ox_seq *s);
static ox_step ids_asked(struct ox_seq *s);
static ox_step ids_push(struct ox_seq *s);
static ox_step ids_pushed(struct ox_seq *s);

static struct storage_ids *ids_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct storage_ids, seq);
}

void storage_ids_push(struct ox_storage *st, struct storage_ids *ids, struct ox_place *extra, uint32_t target)
{
    ids->st = st;
    ids->extra = extra;
    ids->target = target;
    ids->at = 0;
    ids->incomplete = false;
    ids->target_next = -1;
    ids->largest = ids->others = OX_MAX(st->p.router->id_floor, st->bootstrap_record.max_ledger);
    ox_seq_start_op(&ids->seq, st->p.loop, &ids->op, "storage.ids", ids_ask, NULL);
}

// The place whose turn it is: those of the router, then the extra one; NULL at the end.
static struct ox_place *ids_place(struct storage_ids *ids)
{
    const struct ox_router *r = ids->st->p.router;
    while (ids->at < r->count && !ox_router_place(r, ids->at))
        ids->at++;
    if (ids->at < r->count)
        return ox_router_place(r, ids->at);
    return ids->at == r->count ? ids->extra : NULL;
}

// Must this place answer?
static bool ids_needed(const struct storage_ids *ids)
{
    return ids->at == ids->target || ids->at == ids->st->p.router->count;
}

static void ids_answered(struct ox_op *op)
{
    struct ids_question *q = CONTAINER_OF(op, struct ids_question, next.op);
    if (!ox_list_empty(&q->waiter))
        q->ids->next = q->next.id;
    ox_op_finish_all(&q->waiter, op->err);
    ox_router_unhold(q->router);
    ox_free(q);
}

static void ids_visit(void *ctx, const struct ox_ml_walk *w, const struct ox_ml_found *f)
{
    struct storage_ids *ids = ctx;
    (void)w;
    ids->others = OX_MAX(ids->others, OX_MAX(f->where.id, f->where.physical));
}

// The lead covers what another broker, which may still reach that place, creates there until it follows the switch.
static ox_step ids_walked(struct ox_seq *s)
{
    struct storage_ids *ids = ids_of(s);
    if (ids->others < INT64_MAX - IDS_LEAD)
        ids->largest = OX_MAX(ids->largest, ids->others + IDS_LEAD);
    return OX_GOTO(s, ids_push);
}

// If a place could not be asked, only the metadata knows which ids it has given out.
static ox_step ids_all_asked(struct ox_seq *s)
{
    struct storage_ids *ids = ids_of(s);
    const struct ox_router *router = ids->st->p.router;
    for (uint32_t i = 0; i < router->count; i++)
        ids->incomplete |= !ox_router_place(router, i) && storage_place_find(ids->st, ox_router_name(router, i));
    ids->at = 0;
    if (!ids->incomplete)
        return OX_GOTO(s, ids_push);
    ids->walk = (struct data_walk){.st = ids->st, .each = ids_visit, .ctx = ids};
    ox_seq_bind(s, &ids->walk.op, "storage.ids.walk");
    data_walk_start(&ids->walk, true);
    return OX_THEN(s, ids_walked);
}

static ox_step ids_ask(struct ox_seq *s)
{
    struct storage_ids *ids = ids_of(s);
    struct ox_place *place = ids_place(ids);
    if (!place)
        return OX_GOTO(s, ids_all_asked);
    struct ids_question *q = ox_malloc(sizeof *q);
    *q = (struct ids_question){.ids = ids, .router = ids->st->p.router};
    ox_router_hold(q->router);
    ox_list_init(&q->waiter);
    ox_op_init(&q->next.op, s->loop, ids_answered, "storage.ids.next");
    ox_place_next_id(place, &q->next);
    return OX_PARK(s, &q->waiter, ids_needed(ids) ? OX_FOREVER : IDS_PATIENCE_NS, ids_asked);
}

static ox_step ids_asked(struct ox_seq *s)
{
    struct storage_ids *ids = ids_of(s);
    if (s->err != OX_OK && ids_needed(ids))
        return OX_FINISH(s, s->err);
    ids->incomplete |= s->err != OX_OK;
    if (s->err == OX_OK) {
        ids->largest = OX_MAX(ids->largest, ids->next);
        if (!ids_needed(ids))
            ids->others = OX_MAX(ids->others, ids->next);
        if (ids->at == ids->target)
            ids->target_next = ids->next;
    }
    ids->at++;
    return OX_GOTO(s, ids_ask);
}

// Other systems use a shared generator too, so it is pushed only when it has to be. No other generator follows it
// there: the two would hand out the same ids, and copies could not keep theirs. If a place was silent, only those that
// must answer are asked again.
static bool ids_may_push(const struct storage_ids *ids, const struct ox_place *place)
{
    const struct ox_place *wanted =
        ids->target == STORAGE_NO_INDEX ? ids->extra : ox_router_place(ids->st->p.router, ids->target);
    return ids_needed(ids) || !(ids->incomplete || place->caps.multi_broker || (wanted && wanted->caps.multi_broker));
}

static ox_step ids_push(struct ox_seq *s)
{
    struct storage_ids *ids = ids_of(s);
    struct ox_place *place = ids_place(ids);
    if (!place)
        return OX_FINISH(s, OX_OK);
    if (!ids_may_push(ids, place)) {
        ids->at++;
        return OX_GOTO(s, ids_push);
    }
    ox_seq_bind(s, &ids->push, "storage.ids.push");
    bool lead = place->caps.multi_broker && ids->at != ids->st->p.router->active && ids->others < INT64_MAX - IDS_LEAD;
    ox_place_push_id(place, &ids->push, lead ? ids->others + IDS_LEAD : ids->largest);
    return OX_WAIT(s, ids_pushed);
}

static ox_step ids_pushed(struct ox_seq *s)
{
    struct storage_ids *ids = ids_of(s);
    if (s->err != OX_OK && ids_needed(ids))
        return OX_FINISH(s, s->err);
    ids->at++;
    return OX_GOTO(s, ids_push);
}
