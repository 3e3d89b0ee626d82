// exam.c - reads one location of a ledger. If the proof fails at an entry, it goes on to find every hole.
//
// Each entry of a hole is tried, as long as the storage answers that it is missing or damaged. A read without an answer
// can take a timeout, so the end of a long hole of that kind is found by doubling steps and bisection.
//
// A proof reads an open ledger only up to the last entry that is known to be confirmed. The log does not load if its
// recovery cannot read the entries after that one, so they are read here.
#include <stdio.h>

#include "ledger/denial.h"
#include "mledger/nodes/ack_changes.h"
#include "move/storage/loss/loss_int.h"

#define EXAM_MISSES_SILENT 8U // entries that are tried one by one in a hole, if the bookies do not answer

static ox_step exam_prove(struct ox_seq *s);
static ox_step exam_read(struct ox_seq *s);
static ox_step exam_probe(struct ox_seq *s);

static struct loss_exam *exam_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct loss_exam, seq);
}

// Notes the outcome of a request. False for an error that says nothing about the ledger.
static bool exam_note(struct loss_exam *e, enum ox_err err)
{
    e->refused |= ox_is_denial(err);
    return err == OX_OK || ox_ml_is_unreadable(err);
}

// Entry `next` is the first that cannot be read. The proof reads ranges, so it may have named an earlier one, or none.
static void exam_fail_proof(struct loss_exam *e, enum ox_err err)
{
    struct data_proof *p = &e->proof;
    if (e->tail) {
        p->health = err == OX_E_CORRUPT ? DATA_DAMAGED : DATA_UNREACHABLE;
        p->cause = err;
    }
    snprintf(p->why, sizeof p->why, "ledger %lld in storage %s cannot be read at entry %lld%s: %s",
             (long long)p->where.physical, ox_router_name(p->st->p.router, p->where.place), (long long)e->next,
             e->open.ledger ? "" : " or after it",
             err == OX_E_BOOKIES_UNAVAILABLE ? "no bookie has answered with an intact copy" : ox_err_text(err));
    e->tail = false;
}

// A recovery uploads the entries that only the rows of fast writes hold. A bucket that answers but takes no upload thus
// makes the ledger look too short.
static bool exam_recovery_was_refused(const struct loss_exam *e)
{
    enum ox_err err = e->proof.op.err;
    return e->proof.was_short && (ox_is_denial(err) || (err == OX_E_BUCKET_UNAVAILABLE && !e->whole));
}

// A read without an answer takes precedence, because it is the one that may succeed later.
static void exam_note_failed_read(struct loss_exam *e)
{
    if (e->failure.kind == LOSS_FAILED_READ && loss_is_denial(e->seq.err))
        return;
    e->failure.kind = LOSS_FAILED_READ;
    e->failure.entry = e->read.first;
    e->failure.silent = !loss_is_denial(e->seq.err);
}

static void exam_done(struct ox_seq *s)
{
    struct loss_exam *e = exam_of(s);
    if (e->open.ledger)
        ox_ledger_release(e->open.ledger);
    if (e->holes.count == 1 && e->holes.items[0].first == 0 && e->holes.items[0].last == e->count - 1)
        e->whole = e->entries >= 0 || e->proof.kind != OX_ML_KIND_DATA; // a writer may still add to an open ledger
    e->refused |= exam_recovery_was_refused(e);
}

static ox_step exam_ask(struct ox_seq *s, int64_t first, int64_t last, ox_step_fn then, const char *name)
{
    struct loss_exam *e = exam_of(s);
    if (e->proof.st->stopping)
        return OX_FINISH(s, OX_E_SHUTDOWN);
    e->read = (struct ox_read){.first = first, .last = last, .bytes_max = DATA_RANGE_BYTES};
    ox_seq_bind(s, &e->read.op, "storage.exam.read");
    ox_ledger_read(e->open.ledger, &e->read);
    return ox_seq_goto(s, then, name, OX_STEP_WAIT);
}

// ---- in a hole, which begins at `next`

static ox_step exam_probed(struct ox_seq *s)
{
    struct loss_exam *e = exam_of(s);
    if (!exam_note(e, s->err))
        return OX_FINISH(s, s->err);
    if (s->err == OX_OK) {
        e->good = e->read.first;
        ox_read_fini(&e->read);
        return OX_GOTO(s, exam_probe);
    }
    exam_note_failed_read(e);
    e->bad = e->read.first;
    if (!loss_is_denial(s->err) && ++e->misses >= EXAM_MISSES_SILENT)
        e->span = OX_MIN(e->span, e->count) * 2;
    return OX_GOTO(s, exam_probe);
}

static ox_step exam_probe(struct ox_seq *s)
{
    struct loss_exam *e = exam_of(s);
    if (e->good == e->bad + 1) {
        ox_gaps_add(&e->holes, (struct ox_gap){e->proof.where.id, e->next, e->good - 1});
        e->next = e->good;
        e->span = 1;
        return OX_GOTO(s, exam_read);
    }
    int64_t entry = e->good < e->count ? e->bad + (e->good - e->bad) / 2 : OX_MIN(e->bad + e->span, e->count - 1);
    return exam_ask(s, entry, entry, exam_probed, "exam_probed");
}

// ---- between holes

// True if the read has ended with a cursor ledger's last entry, which needs an entry in one of the holes before it.
static bool exam_lacks_base(const struct loss_exam *e)
{
    struct ack_changes changes;
    return e->proof.kind == OX_ML_KIND_CURSOR && e->next == e->count &&
           ack_changes_decode(e->read.entries[e->read.count - 1], &changes) &&
           ox_gaps_find(&e->holes, (struct ox_pos){e->proof.where.id, changes.base});
}

// One bad entry can fail the read of a whole range, so only the read of a single entry opens a hole.
static ox_step exam_answered(struct ox_seq *s)
{
    struct loss_exam *e = exam_of(s);
    if (!exam_note(e, s->err))
        return OX_FINISH(s, s->err);
    if (s->err == OX_OK) {
        e->next += (int64_t)e->read.count;
        e->lacks_base = exam_lacks_base(e);
        e->span = OX_MIN(2 * e->span, (int64_t)DATA_RANGE_ENTRIES);
        ox_read_fini(&e->read);
        return OX_GOTO(s, exam_read);
    }
    e->span = 1;
    if (e->read.last > e->read.first)
        return OX_GOTO(s, exam_read);
    if (e->tail && s->err == OX_E_NO_ENTRY) // it was never acknowledged, and a recovery ends the ledger before it
        return OX_FINISH(s, OX_OK);
    exam_note_failed_read(e);
    if (e->tail && e->proof.kind == OX_ML_KIND_CURSOR) { // its load passes over damage, but over no other failure
        e->whole = s->err != OX_E_CORRUPT;
        if (e->whole)
            exam_fail_proof(e, s->err);
        e->next++;
        return e->whole ? OX_FINISH(s, OX_OK) : OX_GOTO(s, exam_read);
    }
    if (e->tail || (e->holes.count == 0 && e->next > e->proof.bad_entry))
        exam_fail_proof(e, s->err);
    e->bad = e->next;
    e->good = e->count;
    e->misses = 1;
    return e->health_only ? OX_FINISH(s, OX_OK) : OX_GOTO(s, exam_probe);
}

static ox_step exam_read(struct ox_seq *s)
{
    struct loss_exam *e = exam_of(s);
    if (e->next >= e->count)
        return OX_FINISH(s, OX_OK);
    return exam_ask(s, e->next, OX_MIN(e->next + e->span, e->count) - 1, exam_answered, "exam_answered");
}

static ox_step exam_opened(struct ox_seq *s)
{
    struct loss_exam *e = exam_of(s);
    e->next = (int64_t)e->proof.entries_read;
    if (s->err != OX_OK) {
        e->open.ledger = NULL;
        e->failure.kind = LOSS_FAILED_OPEN;
        e->whole = !e->tail || e->proof.kind == OX_ML_KIND_CURSOR;
        if (e->tail) {
            ox_gaps_add(&e->holes, (struct ox_gap){e->proof.where.id, e->next, e->next});
            exam_fail_proof(e, s->err);
        }
        return OX_FINISH(s, exam_note(e, s->err) ? OX_OK : s->err);
    }
    const struct ox_ledger_info *info = &e->open.ledger->info;
    e->closed = info->state == OX_LEDGER_CLOSED;
    e->complete = e->closed && info->last_entry + 1 >= e->entries;
    if (e->complete) {
        e->entries = e->entries > 0 ? e->entries : info->last_entry + 1;
        e->bytes = info->length;
    }
    e->count = e->entries >= 0 ? e->entries : info->last_entry + 1;
    e->next = OX_MIN(e->next, e->count);
    e->span = 1;
    return OX_GOTO(s, exam_read);
}

static ox_step exam_proved(struct ox_seq *s)
{
    struct loss_exam *e = exam_of(s);
    const struct data_proof *p = &e->proof;
    const struct ox_router *router = p->st->p.router;
    struct ox_place *place = p->where.place < router->count ? ox_router_place(router, p->where.place) : NULL;
    e->longer = data_has_count(p->kind, p->entries) && p->scan.count > p->entries;
    if (e->served_only && e->longer && p->digest && ox_ml_is_unreadable(s->err)) { // the digest covers those entries too
        e->proof.digest = NULL;
        return OX_GOTO(s, exam_prove);
    }
    bool is_recovered = p->kind == OX_ML_KIND_DATA || p->kind == OX_ML_KIND_CURSOR;
    e->tail = s->err == OX_OK && is_recovered && e->entries < 0 && place && place->caps.remote;
    if (!e->tail && e->health_only)
        return OX_FINISH(s, OX_OK);
    if (!e->tail && !ox_ml_is_unreadable(s->err))
        return OX_FINISH(s, s->err == OX_E_CHECKSUM ? OX_OK : s->err);
    e->whole = !place;
    e->failure.kind = place ? LOSS_FAILED_NOTHING : LOSS_FAILED_OPEN;
    e->failure.mode = e->tail ? OX_OPEN_PEEK : OX_OPEN_READ_ONLY;
    if (e->whole)
        return OX_FINISH(s, OX_OK);
    struct ox_kv owner = {0};
    storage_ledger_owner(p->st->factory, p->log, p->kind, p->cursor, &owner);
    ox_seq_bind(s, &e->open.op, "storage.exam.open");
    ox_ledger_open(place, &e->open, p->where.physical, e->failure.mode, &owner);
    ox_kv_fini(&owner);
    return OX_WAIT(s, exam_opened);
}

static ox_step exam_prove(struct ox_seq *s)
{
    struct loss_exam *e = exam_of(s);
    struct data_proof *p = &e->proof;
    if (p->gaps.count > 0)
        p->digest = NULL;
    if (e->served_only && data_has_count(p->kind, p->entries) && !p->digest)
        ox_gaps_add(&p->gaps, (struct ox_gap){p->where.id, p->entries, OX_GAP_UNCOUNTED});
    ox_seq_bind(s, &e->proof.op, "storage.exam.proof");
    data_proof_start(&e->proof);
    return OX_WAIT(s, exam_proved);
}

void loss_exam_start(struct loss_exam *e)
{
    e->entries = e->proof.entries > 0 ? e->proof.entries : -1;
    ox_seq_start_op(&e->seq, e->proof.st->p.loop, &e->op, "storage.exam", exam_prove, exam_done);
}
