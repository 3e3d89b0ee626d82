// batch.c - the ledgers of one log: examines them in turn, then has the owner give up the lost ones in one request.
#include <string.h>

#include "move/storage/loss/loss_int.h"

#define BATCH_ROUNDS 3         // an open ledger is read again once it is sealed, and once it is recovered
#define BATCH_RECHECKS_MAX 32U // at once

struct batch {
    struct ox_seq seq;
    struct loss_search *search;
    char *log;
    struct loss_item *items;
    size_t count, cap, at, rechecked;
    struct ox_storage_call call;
    int tries, rounds;
};

static ox_step batch_next(struct ox_seq *s);
static ox_step batch_recheck(struct ox_seq *s);

static struct batch *batch_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct batch, seq);
}

static void batch_done(struct ox_seq *s, enum ox_err err)
{
    struct batch *b = batch_of(s);
    for (size_t i = 0; i < b->count; i++)
        loss_item_fini(&b->items[i]);
    data_walk_job_end(&b->search->walk, err);
    ox_storage_call_fini(&b->call);
    ox_free(b->items);
    ox_free(b->log);
    ox_free(b);
}

// After a request without an answer, a ledger that is gone was probably given up by that request.
static ox_step batch_answered(struct ox_seq *s)
{
    struct batch *b = batch_of(s);
    if (s->err == OX_E_BUSY && ++b->tries < DATA_BUSY_TRIES && !b->search->st->stopping)
        return OX_SLEEP(s, DATA_BUSY_NS, batch_recheck);
    b->rounds++;
    for (size_t i = 0, row = 0; i < b->count; i++) {
        struct loss_item *item = &b->items[i];
        if (!item->due)
            continue;
        enum ox_err outcome = s->err != OX_OK ? s->err : storage_give_up_outcome(b->call.answer, row++, &item->loss);
        item->wanted = (outcome == OX_E_CLOSED || (outcome == OX_OK && item->promotes_next)) && b->rounds < BATCH_ROUNDS;
        if (item->wanted)
            loss_item_reopen(item);
        else
            loss_item_conclude(item, outcome == OX_E_NOT_FOUND && b->tries > 0 ? OX_OK : outcome);
        if (outcome == OX_E_NOT_FOUND) // a probable success is enough to list a loss, but not to drop a former primary
            item->wanted = false;
    }
    b->at = 0;
    b->tries = 0;
    return OX_GOTO(s, batch_next);
}

static ox_step batch_ask(struct ox_seq *s)
{
    struct batch *b = batch_of(s);
    struct ox_storage *st = b->search->st;
    json_t *losses = json_array();
    for (size_t i = 0; i < b->count; i++)
        if (b->items[i].due)
            json_array_append_new(losses, storage_give_up_row(st, &b->items[i].loss));
    if (json_array_size(losses) == 0) {
        json_decref(losses);
        return OX_FINISH(s, OX_OK);
    }
    ox_seq_bind(s, &b->call.op, "storage.loss.give_up");
    storage_ask_owner(st, &b->call, "give-up", json_pack("{s:s, s:o}", "topic", b->log, "losses", losses));
    return OX_WAIT(s, batch_answered);
}

// If one ledger answers again, the others may be about to, so all of them stay. An earlier try may have taken effect,
// so its outcome remains BUSY.
static ox_step batch_rechecked(struct ox_seq *s)
{
    struct batch *b = batch_of(s);
    enum ox_err err = loss_search_goes_on(b->search) ? s->err : OX_E_CANCELED;
    if (err == OX_OK && b->rechecked < b->count)
        return OX_GOTO(s, batch_recheck);
    b->rechecked = 0;
    for (size_t i = 0; err != OX_OK && i < b->count; i++)
        if (b->items[i].due)
            loss_item_conclude(&b->items[i], b->tries > 0 ? OX_E_BUSY : err);
    return OX_GOTO(s, batch_ask);
}

static ox_step batch_recheck(struct ox_seq *s)
{
    struct batch *b = batch_of(s);
    for (size_t running = 0; b->rechecked < b->count && running < BATCH_RECHECKS_MAX; b->rechecked++) {
        struct loss_item *item = &b->items[b->rechecked];
        if (!item->due)
            continue;
        ox_seq_fork(s, &item->recheck.op, "storage.loss.recheck");
        loss_recheck_start(&item->recheck);
        running++;
    }
    return OX_JOIN(s, batch_rechecked);
}

static ox_step batch_next(struct ox_seq *s)
{
    struct batch *b = batch_of(s);
    while (b->at < b->count && !b->items[b->at].wanted)
        b->at++;
    if (!loss_search_goes_on(b->search))
        return OX_FINISH(s, OX_OK);
    if (b->at == b->count)
        return OX_GOTO(s, batch_recheck);
    b->items[b->at].wanted = false;
    ox_seq_bind(s, &b->items[b->at].op, "storage.loss.item");
    loss_item_start(&b->items[b->at++]);
    return OX_THEN(s, batch_next);
}

void loss_batch_start(struct loss_search *s, const struct ox_ml_walk *step)
{
    const char *place = ox_router_name(s->st->p.router, s->place);
    struct batch *b = ox_malloc(sizeof *b);
    *b = (struct batch){.search = s, .log = ox_strdup(step->log)};
    for (size_t i = 0; i < step->count; i++) {
        const struct ox_ml_found *f = &step->found[i];
        bool unstamped = storage_lost_stamp(s->st, f);
        if (unstamped)
            loss_search_leave(s, step->log, f->where.id, "its metadata does not say which storage holds it");
        if (unstamped || (!s->release && !loss_listed_mentions(s->listed, f->where.id)))
            continue;
        for (size_t k = 0; k <= f->copy_count; k++)
            if (strcmp(k == 0 ? f->place : f->copies[k - 1].place, place) == 0)
                loss_item_init(OX_APPEND(b->items, b->count, b->cap), s, b->log, f, k);
    }
    if (b->count == 0) {
        ox_free(b->log);
        ox_free(b);
        return;
    }
    data_walk_job_begin(&s->walk);
    ox_seq_start(&b->seq, s->st->p.loop, "storage.loss.batch", batch_next, batch_done);
}
