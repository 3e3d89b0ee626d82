// execute.c - carries out the plan. Each step is done for all logs before the next begins, by a few workers at once.
#include "move/storage/loss/loss_int.h"

#define EXECUTE_ROUNDS 3 // an open ledger is read again once it is sealed, and once it is recovered

// Does the present step for the items of one log.
struct loss_worker {
    struct ox_seq seq;
    struct loss_search *search;
    struct loss_batch *batch;
    struct loss_item *item; // in hand
    struct ox_op step;
    struct ox_storage_call call;
    int tries, rounds;
};

static ox_step worker_work(struct ox_seq *s);
static ox_step worker_changed(struct ox_seq *s);
static ox_step worker_rechecked(struct ox_seq *s);
static ox_step worker_answered(struct ox_seq *s);

static struct loss_worker *worker_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct loss_worker, seq);
}

// The next item of the batch that has the present step, or NULL. `after` is NULL for the first.
static struct loss_item *worker_find(const struct loss_worker *w, struct loss_item *after)
{
    for (struct loss_item *i = after ? after + 1 : w->batch->items; i < w->batch->items + w->batch->count; i++)
        if (i->assessment.steps & w->search->step)
            return i;
    return NULL;
}

static ox_step worker_work(struct ox_seq *s)
{
    struct loss_worker *w = worker_of(s);
    enum loss_step step = w->search->step;
    w->item = worker_find(w, NULL);
    if (!w->item || !loss_search_goes_on(w->search))
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &w->step, "storage.loss.step");
    if (step != LOSS_STEP_CONFIRM && step != LOSS_STEP_GIVE_UP) {
        loss_change(w->search, &w->step, w->item);
        return OX_WAIT(s, worker_changed);
    }
    bool thorough = step == LOSS_STEP_GIVE_UP && w->tries + w->rounds == 0;
    loss_recheck(w->search, &w->step, w->batch->items, w->batch->count, thorough);
    return OX_WAIT(s, worker_rechecked);
}

static ox_step worker_changed(struct ox_seq *s)
{
    loss_plan_note(worker_of(s)->search, worker_of(s)->item, s->err);
    return OX_GOTO(s, worker_work);
}

// The losses of a log go to its owner in one request. If one ledger answers again, the others may be about to, so all of
// them stay. An earlier try may have taken effect, so its outcome remains BUSY.
static ox_step worker_rechecked(struct ox_seq *s)
{
    struct loss_worker *w = worker_of(s);
    enum ox_err err = loss_search_goes_on(w->search) ? s->err : OX_E_CANCELED;
    if (err != OX_OK || w->search->step == LOSS_STEP_CONFIRM) {
        for (struct loss_item *i = w->item; i; i = worker_find(w, i))
            loss_plan_note(w->search, i, w->tries > 0 ? OX_E_BUSY : err);
        return OX_FINISH(s, OX_OK);
    }
    json_t *losses = json_array();
    for (struct loss_item *i = w->item; i; i = worker_find(w, i)) {
        struct ox_ml_loss loss = {.kind = i->kind,
                                  .cursor = i->cursor,
                                  .where = i->locations->where,
                                  .copy_count = i->count - 1,
                                  .open = i->open,
                                  .entries = i->entries_found,
                                  .ranges = i->assessment.ranges,
                                  .superseded = i->superseded};
        json_array_append_new(losses, storage_give_up_row(w->search->st, &loss));
    }
    w->search->changed = true;
    ox_seq_bind(s, &w->call.op, "storage.loss.give_up");
    storage_ask_owner(w->search->st, &w->call, "give-up", json_pack("{s:s, s:o}", "topic", w->batch->log, "losses", losses));
    return OX_WAIT(s, worker_answered);
}

// The owner has sealed or recovered an open ledger, so it needs a new assessment.
static void worker_reopen(struct loss_worker *w, struct loss_item *i, const struct ox_ml_loss *sealed)
{
    loss_plan_remove(w->search, i);
    w->search->checked--;
    i->entries = sealed->entries;
    i->bytes = sealed->bytes;
    i->open = i->entries == 0;
    i->assessment.steps = LOSS_STEP_READ;
}

// After a request without an answer, a ledger that is gone was probably given up by that request.
static ox_step worker_answered(struct ox_seq *s)
{
    struct loss_worker *w = worker_of(s);
    size_t row = 0;
    if (s->err == OX_E_BUSY && ++w->tries < DATA_BUSY_TRIES && !w->search->st->stopping)
        return OX_SLEEP(s, DATA_BUSY_NS, worker_work);
    w->rounds++;
    for (struct loss_item *i = w->item; i; i = worker_find(w, i)) {
        struct ox_ml_loss sealed = {0};
        enum ox_err outcome = s->err != OX_OK ? s->err : storage_give_up_outcome(w->call.answer, row++, &sealed);
        if (outcome == OX_E_CLOSED && w->rounds < EXECUTE_ROUNDS)
            worker_reopen(w, i, &sealed);
        else
            loss_plan_note(w->search, i, outcome == OX_E_NOT_FOUND && w->tries > 0 ? OX_OK : outcome);
        if (outcome == OX_E_NOT_FOUND) // a probable success is enough to list a loss, but not to replace a primary
            i->assessment.steps = 0;
    }
    w->tries = 0;
    ox_seq_bind(s, &w->step, "storage.loss.read");
    loss_items_read(w->batch, &w->step);
    return OX_THEN(s, worker_work);
}

static void worker_done(struct ox_seq *s, enum ox_err err)
{
    OX_CLEANUP(ox_free_ptr)
    struct loss_worker *w = worker_of(s);
    ox_storage_call_fini(&w->call);
    ox_fan_done(&w->search->workers, err);
}

static void worker_start(struct ox_fan *fan, size_t item)
{
    (void)item;
    struct loss_search *s = CONTAINER_OF(fan, struct loss_search, workers);
    struct loss_worker *w = ox_malloc(sizeof *w);
    *w = (struct loss_worker){.search = s, .batch = CONTAINER_OF(s->next, struct loss_batch, link)};
    s->next = ox_list_next(&s->plan, s->next);
    ox_seq_start(&w->seq, fan->op.loop, "storage.loss.worker", worker_work, worker_done);
}

static ox_step execute_step(struct ox_seq *q)
{
    struct loss_search *s = CONTAINER_OF(q, struct loss_search, seq);
    if (q->err != OX_OK || s->step == LOSS_STEP_DROP || s->plan.count == 0)
        return OX_FINISH(q, s->st->stopping ? OX_E_SHUTDOWN : q->err);
    s->step <<= 1U;
    s->next = ox_list_first(&s->plan);
    s->reach.valid_until_ns = 0;
    ox_seq_bind(q, &s->workers.op, "storage.loss.workers");
    ox_fan_start(&s->workers, s->plan.count, OX_MAX(s->st->p.config.concurrency, 1U), OX_FAN_STOP, worker_start);
    return OX_WAIT(q, execute_step);
}

void loss_execute(struct loss_search *s)
{
    OX_ASSERT(s->step == 0 && (s->rule != LOSS_RULE_RELEASE || (s->why.len == 0 && !s->changed)));
    s->step = LOSS_STEP_READ;
    ox_seq_start_op(&s->seq, s->st->p.loop, &s->op, "storage.loss.execute", execute_step, loss_search_explain);
}
