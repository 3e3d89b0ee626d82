// recheck.c - repeats the request that an exam saw fail, because a storage can return while the pass reads or waits.
#include "move/storage/loss/loss_int.h"

static struct loss_recheck *recheck_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct loss_recheck, seq);
}

bool loss_place_went_back(const struct loss_search *s)
{
    struct ox_place *place = ox_router_place(s->st->p.router, s->place);
    struct ox_capacity capacity = {0};
    if (place)
        ox_place_capacity(place, &capacity);
    return capacity.went_back;
}

static ox_step recheck_judge(struct ox_seq *s)
{
    const struct loss_search *search = recheck_of(s)->search;
    bool is_refused = loss_is_refusal(s->err) || loss_place_went_back(search);
    if (s->err == OX_OK || (is_refused && !loss_search_takes_refused(search)))
        return OX_FINISH(s, OX_E_EXISTS);
    return OX_FINISH(s, ox_ml_is_unreadable(s->err) ? OX_OK : s->err);
}

static ox_step recheck_read(struct ox_seq *s)
{
    struct loss_recheck *r = recheck_of(s);
    if (s->err == OX_OK)
        ox_read_fini(&r->read);
    ox_ledger_release(r->open.ledger);
    return recheck_judge(s);
}

static ox_step recheck_opened(struct ox_seq *s)
{
    struct loss_recheck *r = recheck_of(s);
    const struct loss_failure *failure = &r->exam->failure;
    if (s->err != OX_OK)
        return recheck_judge(s);
    if (failure->kind == LOSS_FAILED_OPEN) {
        ox_ledger_release(r->open.ledger);
        return recheck_judge(s);
    }
    r->read = (struct ox_read){.first = failure->entry, .last = failure->entry, .bytes_max = DATA_RANGE_BYTES};
    ox_seq_bind(s, &r->read.op, "storage.recheck.read");
    ox_ledger_read(r->open.ledger, &r->read);
    return OX_WAIT(s, recheck_read);
}

// No request has failed if the entries can be read but do not match their digest.
static ox_step recheck_open(struct ox_seq *s)
{
    struct loss_recheck *r = recheck_of(s);
    const struct data_proof *p = &r->exam->proof;
    struct ox_place *place = ox_router_place(p->st->p.router, p->where.place);
    if (!place || r->exam->failure.kind == LOSS_FAILED_NOTHING)
        return OX_FINISH(s, OX_OK);
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv owner = {0};
    storage_ledger_owner(p->st->factory, p->log, p->kind, p->cursor, &owner);
    ox_seq_bind(s, &r->open.op, "storage.recheck.open");
    ox_ledger_open(place, &r->open, p->where.physical, r->exam->failure.mode, &owner);
    return OX_WAIT(s, recheck_opened);
}

void loss_recheck_start(struct loss_recheck *r)
{
    ox_seq_start_op(&r->seq, r->search->st->p.loop, &r->op, "storage.recheck", recheck_open, NULL);
}
