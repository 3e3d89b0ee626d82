// walk.c - one walk over all logs, for questions that look at everything.
#include "move/storage/core/storage_int.h"

#define WALK_JOBS 128u // unless the caller sets another limit

static ox_step walk_drain(struct ox_seq *q);
static ox_step walk_next(struct ox_seq *q);
static ox_step walk_got(struct ox_seq *q);

static struct data_walk *walk_of(struct ox_seq *q)
{
    return CONTAINER_OF(q, struct data_walk, seq);
}

static void walk_done(struct ox_seq *q)
{
    struct data_walk *w = walk_of(q);
    storage_walk_end(&w->walk);
}

void data_walk_start(struct data_walk *w, bool cursors)
{
    ox_list_init(&w->waiter);
    storage_walk_begin(w->factory ? w->factory : w->st->factory, &w->walk, cursors);
    ox_seq_start_op(&w->seq, w->st->p.loop, &w->op, "storage.walk", walk_next, walk_done);
}

void data_walk_fail(struct data_walk *w, enum ox_err err)
{
    if (w->err == OX_OK)
        w->err = err;
}

static ox_step walk_next(struct ox_seq *q)
{
    struct data_walk *w = walk_of(q);
    if (w->st->stopping || q->loop->dead)
        data_walk_fail(w, OX_E_SHUTDOWN);
    if (w->err != OX_OK || (w->go_on && !w->go_on(w->ctx)))
        return OX_GOTO(q, walk_drain);
    if (w->jobs >= (w->jobs_max ? OX_MAX(*w->jobs_max, 1u) : WALK_JOBS))
        return OX_PARK(q, &w->waiter, OX_FOREVER, walk_next);
    if (w->left > 0) {
        w->each(w->ctx, &w->walk, &w->walk.found[w->walk.count - w->left--]);
        return OX_GOTO(q, walk_next);
    }
    ox_seq_bind(q, &w->walk.op, "storage.walk");
    storage_walk_next(&w->walk);
    return OX_WAIT(q, walk_got);
}

static ox_step walk_got(struct ox_seq *q)
{
    struct data_walk *w = walk_of(q);
    if (q->err != OX_OK && w->failed) {
        w->failed(w->ctx, q->err);
        return OX_SLEEP(q, STORAGE_RETRY_NS, walk_next);
    }
    data_walk_fail(w, q->err);
    w->complete = w->err == OX_OK && !w->walk.log;
    if (w->err != OX_OK || w->complete)
        return OX_GOTO(q, walk_drain);
    if (w->visit)
        w->visit(w->ctx, &w->walk);
    w->left = w->each ? w->walk.count : 0;
    return OX_GOTO(q, walk_next);
}

static ox_step walk_drain(struct ox_seq *q)
{
    struct data_walk *w = walk_of(q);
    return w->jobs > 0 ? OX_PARK(q, &w->waiter, OX_FOREVER, walk_drain) : OX_FINISH(q, w->err);
}

void data_walk_job_begin(struct data_walk *w)
{
    w->jobs++;
}

void data_walk_job_end(struct data_walk *w, enum ox_err err)
{
    w->jobs--;
    data_walk_fail(w, err);
    ox_op_finish_all(&w->waiter, OX_OK);
}

// ---- probes

static void walk_probed(struct ox_op *op)
{
    struct data_probe *p = CONTAINER_OF(op, struct data_probe, open.op);
    data_walk_job_end(p->walk, p->done(p));
    if (op->err == OX_OK)
        ox_ledger_release(p->open.ledger);
    ox_free(p->log);
    ox_free(p);
}

void data_walk_probe(struct data_walk *w, struct ox_location where, const struct ox_kv *expected,
                     enum ox_err (*done)(const struct data_probe *p), void *ctx)
{
    struct data_probe *p = ox_malloc(sizeof *p);
    *p = (struct data_probe){.walk = w, .log = ox_strdup(w->walk.log), .where = where, .done = done, .ctx = ctx};
    data_walk_job_begin(w);
    ox_op_init(&p->open.op, w->st->p.loop, walk_probed, "storage.probe");
    ox_router_open(w->st->p.router, &p->open, where, OX_OPEN_READ_ONLY, expected);
}

// A place that does not answer is not asked again, since each attempt could take a whole timeout.
static enum ox_err walk_measured(const struct data_probe *p)
{
    enum ox_err err = p->open.op.err;
    if (err == OX_OK)
        *(uint64_t *)p->ctx += p->open.ledger->info.length;
    else
        p->walk->unmeasured++;
    if (ox_err_class(err) == OX_CLASS_RETRY)
        p->walk->silent = ox_router_name(p->walk->st->p.router, p->where.place);
    return OX_OK;
}

void data_walk_measure(struct data_walk *w, const struct ox_ml_found *f, uint64_t *sum)
{
    bool sized = f->kind != OX_ML_KIND_COMPACTED && f->kind != OX_ML_KIND_SCHEMA && (!f->open || w->walk.loaded);
    if (sized || f->bytes > 0) {
        *sum += f->bytes;
    } else if (!f->known || w->silent == ox_router_name(w->st->p.router, f->where.place)) {
        w->unmeasured++;
    } else {
        const struct ox_kv any = {0}; // only the length is used
        data_walk_probe(w, f->where, &any, walk_measured, sum);
    }
}

bool storage_lost_stamp(const struct ox_storage *st, const struct ox_ml_found *f)
{
    const struct ox_ml_settings *set = &st->factory->settings;
    return set->stamps && !f->stamped && f->where.id > set->unstamped_max;
}
