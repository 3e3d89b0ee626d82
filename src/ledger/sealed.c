// sealed.c - a handle on a sealed ledger with copies: each open or read asks one location after another.
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "ledger/sealed_int.h"

#define SEALED_PATIENCE_NS (5 * OX_SEC)
#define SEALED_PREFER_NS (30 * OX_SEC) // after a failure, the primary is asked last for this long
#define SEALED_IDLE_NS (60 * OX_SEC)   // copies that nobody reads from are closed after this time
#define SEALED_LATE_MAX 8              // a location with this many unanswered reads is not asked again

// An open (read is NULL) or a read of the caller.
struct sealed_call {
    struct ox_seq seq;
    struct sealed *sealed;
    struct ox_ledger_open *open;
    struct ox_read *read;
    int64_t last;                 // of the entries to ask for
    size_t first, tried;          // sources
    struct sealed_source *source; // being asked
    struct ox_op prepare;
    struct sealed_ask *ask;
    struct ox_timer limit;
    int64_t hashed;    // by the source when the limit was set
    enum ox_err err;   // the one to report if no source serves
    bool damaged;      // some source lacks an entry of the range
    bool primary_late; // the primary did not answer in time
    bool patient;      // the primary is asked once more, without a limit
};

// A read of one location. It outlives a call that stops waiting for it.
struct sealed_ask {
    struct ox_read read;
    struct sealed_source *source;
    struct sealed_call *call; // NULL: too late
};

static ox_step call_try(struct ox_seq *s);

// ---- the handle

void sealed_unref(struct sealed *l)
{
    if (--l->refs > 0)
        return;
    for (size_t i = 0; i < l->count; i++)
        sealed_source_close(&l->sources[i]);
    ox_timer_stop(&l->idle);
    ox_router_unhold(l->router);
    ox_kv_fini(&l->owner);
    ox_free(l->name);
    ox_free(l->digest);
    ox_free(l);
}

static void sealed_release(struct ox_ledger *ledger)
{
    struct sealed *l = CONTAINER_OF(ledger, struct sealed, ledger);
    l->released = true;
    ox_router_hold(l->router);
    sealed_unref(l);
}

// An open copy would keep its bookie cluster from being released.
static void sealed_idle(struct ox_timer *t)
{
    struct sealed *l = CONTAINER_OF(t, struct sealed, idle);
    for (size_t i = 1; i < l->count; i++)
        sealed_source_close(&l->sources[i]);
    l->announced = false;
}

static void sealed_note_copy(struct sealed *l, const struct sealed_source *copy)
{
    struct ox_router *r = l->router;
    const struct ox_location *where = &l->sources[0].where;
    const char *primary = where->place < r->count ? ox_router_name(r, where->place) : "an unregistered storage";
    r->copy_reads.total.value++;
    r->copy_reads.last_ms = ox_wall_ms(r->loop);
    (void)snprintf(r->copy_reads.last, sizeof r->copy_reads.last,
                   "ledger %lld of %s was read from its copy in %s, because it is unreadable in %s: %s",
                   (long long)where->id, l->name, ox_router_name(r, copy->where.place), primary,
                   ox_err_text(l->primary_err));
    if (!l->announced)
        ox_warn(r->loop->log, "ledger.copy.serving", "name=%s ledger=%lld primary=%s error=%s copy=%s", l->name,
                (long long)where->id, primary, ox_err_name(l->primary_err), ox_router_name(r, copy->where.place));
    l->announced = true;
}

// ---- one call

static struct sealed_call *call_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct sealed_call, seq);
}

static void call_done(struct ox_seq *s, enum ox_err err)
{
    struct sealed_call *c = call_of(s);
    struct sealed *l = c->sealed;
    if (c->open && err == OX_OK)
        c->open->ledger = &l->ledger;
    else if (c->open)
        sealed_release(&l->ledger);
    ox_op_finish(c->open ? &c->open->op : &c->read->op, err);
    sealed_unref(l);
    ox_free(c);
}

static void call_limit(struct sealed_call *c)
{
    c->hashed = c->source->hashed;
    if (!c->patient)
        ox_timer_start(&c->limit, c->sealed->patience_ns);
}

static void call_late(struct ox_timer *t)
{
    struct sealed_call *c = CONTAINER_OF(t, struct sealed_call, limit);
    if (c->ask) {
        c->ask->call = NULL;
        c->ask = NULL;
        c->source->late++;
        ox_seq_resume(&c->seq, OX_E_TIMEOUT);
    } else if (c->prepare.state == OX_OP_PENDING && c->source->hashed != c->hashed) {
        call_limit(c); // the check of a large copy is making progress
    } else if (c->prepare.state == OX_OP_PENDING) {
        ox_list_remove(&c->source->waiting, &c->prepare.link);
        ox_op_finish(&c->prepare, OX_E_TIMEOUT);
    }
}

// An error that may pass outranks damage, and damage to an entry outranks the loss of the ledger.
static int call_rank(enum ox_err err, bool primary)
{
    if (err == OX_OK || (!primary && (err == OX_E_NO_PLACE || err == OX_E_IDENTITY_MISMATCH)))
        return 0;
    if (err == OX_E_NO_LEDGER)
        return 1;
    return err == OX_E_CORRUPT || err == OX_E_NO_ENTRY ? 2 : 3;
}

static void call_begin_pass(struct sealed_call *c)
{
    const struct sealed *l = c->sealed;
    c->first = ox_now_ns(l->router->loop) < l->preferred_until_ns ? l->preferred : 0;
    c->tried = 0;
    c->err = OX_OK;
    c->damaged = c->primary_late = false;
}

static ox_step call_exhausted(struct ox_seq *s)
{
    struct sealed_call *c = call_of(s);
    struct sealed *l = c->sealed;
    if (c->damaged && c->last > c->read->first) { // a range is refused as a whole, and its first entry may be intact
        c->last = c->read->first;
        call_begin_pass(c);
        return OX_GOTO(s, call_try);
    }
    if (!c->primary_late || l->sources[0].where.place != l->router->active)
        return OX_FINISH(s, c->err);
    c->patient = true; // no copy helps, and reads from the active cluster have no time limit
    c->first = c->tried = 0;
    return OX_GOTO(s, call_try);
}

static ox_step call_failed(struct ox_seq *s, enum ox_err err)
{
    struct sealed_call *c = call_of(s);
    struct sealed *l = c->sealed;
    bool primary = sealed_is_primary(c->source), damaged = err == OX_E_CORRUPT || err == OX_E_NO_ENTRY;
    if (c->source->where.place < l->router->count)
        ox_router_note_read(l->router, c->source->where.place, err);
    if (!damaged && err != OX_E_TIMEOUT)
        sealed_source_close(c->source);
    if (err == OX_E_SHUTDOWN || (primary && err == OX_E_PLACE_BLOCKED))
        return OX_FINISH(s, err);
    if (c->patient)
        return OX_FINISH(s, call_rank(err, true) < 3 ? OX_E_TIMEOUT : err); // the next call ranks it against the copies
    if (primary) {
        l->primary_err = err;
        c->primary_late = err == OX_E_TIMEOUT;
    }
    if (call_rank(err, primary) + primary > call_rank(c->err, true))
        c->err = err;
    c->damaged |= damaged && c->read;
    return ++c->tried < l->count ? OX_GOTO(s, call_try) : OX_GOTO(s, call_exhausted);
}

static ox_step call_served(struct ox_seq *s)
{
    struct sealed_call *c = call_of(s);
    struct sealed *l = c->sealed;
    if (c->tried > 0 || c->patient) {
        l->preferred = (size_t)(c->source - l->sources);
        l->preferred_until_ns = ox_now_ns(s->loop) + SEALED_PREFER_NS;
    }
    if (c->read)
        ox_router_note_read(l->router, c->source->where.place, OX_OK);
    if (sealed_is_primary(c->source))
        return OX_FINISH(s, OX_OK);
    ox_timer_start(&l->idle, SEALED_IDLE_NS);
    if (c->read)
        sealed_note_copy(l, c->source);
    return OX_FINISH(s, OX_OK);
}

static void ask_answered(struct ox_op *op)
{
    struct sealed_ask *a = CONTAINER_OF(op, struct sealed_ask, read.op);
    struct sealed_call *c = a->call;
    if (c) {
        ox_timer_stop(&c->limit);
        c->ask = NULL;
        c->read->entries = a->read.entries;
        c->read->count = a->read.count;
        if (*a->read.where)
            memcpy(c->read->where, a->read.where, sizeof a->read.where);
        ox_seq_resume(&c->seq, op->err);
    } else {
        a->source->late--;
        ox_read_fini(&a->read);
    }
    sealed_unref(a->source->sealed);
    ox_free(a);
}

static ox_step call_answered(struct ox_seq *s)
{
    return s->err == OX_OK ? OX_GOTO(s, call_served) : call_failed(s, s->err);
}

static ox_step call_ask(struct ox_seq *s)
{
    struct sealed_call *c = call_of(s);
    struct ox_ledger_info *info = &c->sealed->ledger.info;
    if (info->last_entry < 0)
        info->last_entry = c->source->handle->info.last_entry;
    if (info->length == 0)
        info->length = c->source->handle->info.length;
    if (!c->read)
        return OX_GOTO(s, call_served);
    if (c->source->late >= SEALED_LATE_MAX && !c->patient)
        return call_failed(s, OX_E_TIMEOUT);
    c->ask = ox_malloc(sizeof *c->ask);
    *c->ask = (struct sealed_ask){.read = {.first = c->read->first, .last = c->last, .bytes_max = c->read->bytes_max},
                                  .source = c->source,
                                  .call = c};
    c->ask->read.mode = c->read->mode;
    c->sealed->refs++;
    call_limit(c);
    ox_op_init(&c->ask->read.op, s->loop, ask_answered, "ledger.sealed.read");
    ox_ledger_read(c->source->handle, &c->ask->read);
    return OX_WAIT(s, call_answered);
}

// Another call may have closed the source again meanwhile.
static ox_step call_prepared(struct ox_seq *s)
{
    ox_timer_stop(&call_of(s)->limit);
    return s->err == OX_OK ? OX_GOTO(s, call_try) : call_failed(s, s->err);
}

static ox_step call_try(struct ox_seq *s)
{
    struct sealed_call *c = call_of(s);
    struct sealed *l = c->sealed;
    c->source = &l->sources[(c->first + c->tried) % l->count];
    if (c->source->handle)
        return OX_GOTO(s, call_ask);
    call_limit(c);
    ox_seq_bind(s, &c->prepare, "ledger.sealed.prepare");
    sealed_source_prepare(c->source, &c->prepare);
    return OX_WAIT(s, call_prepared);
}

static void call_start(struct sealed *l, struct ox_ledger_open *open, struct ox_read *read)
{
    struct sealed_call *c = ox_malloc(sizeof *c);
    *c = (struct sealed_call){.sealed = l, .open = open, .read = read};
    c->last = read ? OX_MIN(read->last, l->ledger.info.last_entry) : -1;
    l->refs++;
    call_begin_pass(c);
    ox_timer_init(&c->limit, l->router->loop, call_late);
    ox_seq_start(&c->seq, l->router->loop, "ledger.sealed", call_try, call_done);
}

// ---- the interface

static void sealed_read(struct ox_ledger *ledger, struct ox_read *op)
{
    if (op->first > ledger->info.last_entry)
        ox_op_finish(&op->op, OX_E_NO_ENTRY);
    else
        call_start(CONTAINER_OF(ledger, struct sealed, ledger), NULL, op);
}

static const struct ox_place_body sealed_body = {.read = sealed_read, .release = sealed_release};

bool ox_sealed_has_copies(const struct ox_ledger *l)
{
    return l->place->body == &sealed_body;
}

static void sealed_add_source(struct sealed *l, struct ox_location where)
{
    struct sealed_source *source = &l->sources[l->count++];
    source->sealed = l;
    source->where = where;
    ox_list_init(&source->waiting);
}

static struct sealed *sealed_new(struct ox_router *r, const struct ox_sealed *ledger)
{
    struct sealed *l = ox_malloc(sizeof *l + (1 + ledger->copies->count) * sizeof *l->sources);
    l->facade = (struct ox_place){.body = &sealed_body, .loop = r->loop};
    l->ledger.place = &l->facade;
    l->ledger.info = (struct ox_ledger_info){
        .id = ledger->primary.physical, .state = OX_LEDGER_CLOSED, .last_entry = ledger->entries - 1, .length = ledger->bytes};
    l->router = r;
    l->name = ox_strdup(ledger->name);
    l->digest = ledger->digest ? ox_strdup(ledger->digest) : NULL;
    ox_kv_copy(&l->owner, ledger->owner);
    l->check_primary = ledger->check_primary;
    l->patience_ns = ledger->patience_ns ? ledger->patience_ns : SEALED_PATIENCE_NS;
    l->refs = 1;
    ox_timer_init(&l->idle, r->loop, sealed_idle);
    sealed_add_source(l, ledger->primary);
    for (size_t i = ledger->copies->count; i-- > 0;) {
        const struct ox_copy *copy = &ledger->copies->items[i];
        struct ox_location where = ox_router_locate(r, copy->place, ledger->primary.id, copy->physical);
        if (where.place != OX_PLACE_UNKNOWN)
            sealed_add_source(l, where);
    }
    return l;
}

void ox_sealed_open(struct ox_router *r, struct ox_ledger_open *op, const struct ox_sealed *ledger)
{
    if (ledger->copies->count == 0) {
        ox_router_open(r, op, ledger->primary, OX_OPEN_READ_ONLY, ledger->owner);
        return;
    }
    ox_op_begin(&op->op);
    op->ledger = NULL;
    call_start(sealed_new(r, ledger), op, NULL);
}
