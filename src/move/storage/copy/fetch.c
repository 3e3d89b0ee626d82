// fetch.c - chooses between reusing a retained copy and copying again, and the source of a new copy.
#include "move/storage/copy/fetch.h"

static ox_step fetch_proved(struct ox_seq *q);
static ox_step fetch_copied(struct ox_seq *q);

struct data_ledger data_ledger_of(const struct ox_ml_found *f)
{
    struct data_ledger l = {.kind = f->kind,
                            .primary = f->where,
                            .entries = f->entries,
                            .bytes = f->bytes,
                            .digest = f->digest ? ox_strdup(f->digest) : NULL};
    for (size_t i = 0; i < f->copy_count; i++)
        ox_copies_add(&l.copies, f->copies[i].place, f->copies[i].physical, f->copies[i].since_ms);
    return l;
}

void data_ledger_fini(struct data_ledger *l)
{
    ox_free(l->digest);
    ox_copies_fini(&l->copies);
}

static struct data_fetch *fetch_of(struct ox_seq *q)
{
    return CONTAINER_OF(q, struct data_fetch, seq);
}

// Without a digest on record, nothing shows that a retained copy holds the right entries.
static void fetch_rewind(struct data_fetch *f)
{
    f->left = f->ledger->digest ? f->ledger->copies.count : 0;
}

// The next retained copy, newest first, that is in the target or that is elsewhere.
static bool fetch_next(struct data_fetch *f, bool in_target, struct ox_location *ret)
{
    while (f->left > 0) {
        const struct ox_copy *copy = &f->ledger->copies.items[--f->left];
        *ret = ox_router_locate(f->st->p.router, copy->place, f->ledger->primary.id, copy->physical);
        if (ret->place != OX_PLACE_UNKNOWN && (ret->place == f->to) == in_target)
            return true;
    }
    return false;
}

static ox_step fetch_copy(struct data_fetch *f, struct ox_location from)
{
    data_copy_fini(&f->copy);
    f->copy = (struct data_copy){.d = data_get(f->st),
                                 .log = f->log,
                                 .kind = f->ledger->kind,
                                 .from = from,
                                 .to = f->to,
                                 .physical = f->physical,
                                 .entries = f->ledger->entries,
                                 .expected = f->ledger->digest,
                                 .rejected = f->ledger->digest ? &f->ledger->copies : NULL,
                                 .tiering = f->tiering,
                                 .go_on = f->go_on,
                                 .ctx = f->ctx};
    ox_seq_bind(&f->seq, &f->copy.op, "storage.copy");
    data_copy_start(&f->copy);
    return OX_WAIT(&f->seq, fetch_copied);
}

static ox_step fetch_prove(struct ox_seq *q)
{
    struct data_fetch *f = fetch_of(q);
    if (!fetch_next(f, true, &f->made)) {
        fetch_rewind(f);
        return fetch_copy(f, f->ledger->primary);
    }
    f->proof = (struct data_proof){.st = f->st,
                                   .log = f->log,
                                   .kind = f->ledger->kind,
                                   .where = f->made,
                                   .entries = f->ledger->entries,
                                   .digest = f->ledger->digest,
                                   .go_on = f->go_on,
                                   .ctx = f->ctx};
    ox_seq_bind(q, &f->proof.op, "storage.flip");
    data_proof_start(&f->proof);
    return OX_WAIT(q, fetch_proved);
}

static ox_step fetch_proved(struct ox_seq *q)
{
    struct data_fetch *f = fetch_of(q);
    if (f->proof.health == DATA_DAMAGED) {
        ox_warn(f->st->p.log, "storage.flip.unusable", "log=\"%s\" ledger=%lld why=" OX_LOG_Q " hint=" OX_LOG_Q, f->log,
                (long long)f->made.id, f->proof.why, "the retained copy is not used: the ledger is copied again");
        return OX_GOTO(q, fetch_prove);
    }
    f->digest = f->ledger->digest;
    f->at_target = q->err != OX_OK;
    if (q->err != OX_OK)
        ox_str_addf(&f->why, "the retained copy cannot be checked: %s", f->proof.why);
    return OX_FINISH(q, q->err);
}

static ox_step fetch_copied(struct ox_seq *q)
{
    struct data_fetch *f = fetch_of(q);
    struct ox_location from;
    if (q->err == OX_OK) {
        f->copied = true;
        f->made = f->copy.made;
        f->digest = f->copy.digest;
        return OX_FINISH(q, OX_OK);
    }
    bool final = f->copy.at_target || q->err == OX_E_CANCELED || q->err == OX_E_SHUTDOWN;
    if (f->err == OX_OK || final) {
        f->err = q->err;
        f->at_target = f->copy.at_target;
        f->bad_entry = f->copy.bad_entry;
        ox_str_fini(&f->why);
        ox_str_adds(&f->why, ox_str_get(&f->copy.why));
    }
    return !final && fetch_next(f, false, &from) ? fetch_copy(f, from) : OX_FINISH(q, f->err);
}

void data_fetch_start(struct data_fetch *f)
{
    f->bad_entry = -1;
    fetch_rewind(f);
    ox_seq_start_op(&f->seq, f->st->p.loop, &f->op, "storage.fetch", fetch_prove, NULL);
}

void data_fetch_fini(struct data_fetch *f)
{
    data_copy_fini(&f->copy);
    ox_str_fini(&f->why);
}
