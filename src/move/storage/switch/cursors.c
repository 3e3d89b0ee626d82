// cursors.c - the metadata stage: schemas are copied, and each cursor is moved by the owner of its log.
#include <string.h>

#include "move/storage/copy/schemas.h"
#include "move/storage/switch/control_int.h"

#define CURSORS_FAILED_PASSES 3 // with nothing but failures left: then the stage is over, with failures

static ox_step cursors_pass(struct ox_seq *s);
static ox_step cursors_judge(struct ox_seq *s);

// One cursor on its way.
struct cursor_job {
    struct ox_storage_call move;
    struct storage_cursors *cursors;
    char *log, *cursor, *place;
    int64_t ledger;
};

static struct storage_cursors *cursors_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct storage_cursors, seq);
}

static bool cursors_live(void *ctx)
{
    const struct storage_cursors *c = ctx;
    return storage_may_work(c->st) && c->epoch == c->st->directive.epoch;
}

void storage_cursors_run(struct ox_storage *st, struct storage_cursors *c)
{
    c->st = st;
    c->epoch = st->directive.epoch;
    c->failed_passes = 0;
    ox_seq_start_op(&c->seq, st->p.loop, &c->op, "storage.cursors", cursors_pass, NULL);
}

void storage_cursors_wake(struct storage_cursors *c)
{
    ox_seq_wake(&c->seq, OX_OK);
    ox_seq_wake(&c->walk.seq, OX_OK);
}

// ---- moving one ------------------------------------------------------------------------------------------------------

// Outcomes that say nothing about the cursor: the next pass sees. B6: metadata that is away is waited for, not counted as a failure.
static bool cursors_may_pass(enum ox_err err)
{
    return err == OX_E_BUSY || err == OX_E_CONFLICT || err == OX_E_BAD_VERSION || err == OX_E_DISCONNECTED ||
           err == OX_E_SESSION_EXPIRED || err == OX_E_UNKNOWN_OUTCOME || err == OX_E_CANCELED || err == OX_E_SHUTDOWN ||
           err == OX_E_FENCED || err == OX_E_LIMIT;
}

static void cursors_settle(struct storage_cursors *c, const struct cursor_job *job, enum ox_err err)
{
    struct ox_storage *st = c->st;
    if (err == OX_OK || err == OX_E_NOT_FOUND) {
        st->metadata.done++;
        c->moved++;
        storage_failure_clear(st, job->log, job->cursor, job->ledger);
    } else if (cursors_may_pass(err)) {
        c->later++;
    } else {
        c->failed++;
        storage_failure_note(st, job->log, job->cursor, job->place, job->ledger, -1,
                             err == OX_E_UNSUPPORTED ? ox_str_get(&job->move.why) : ox_err_text(err));
    }
}

static void cursors_moved(struct ox_op *op)
{
    struct cursor_job *job = CONTAINER_OF(op, struct cursor_job, move.op);
    struct storage_cursors *c = job->cursors;
    if (c->epoch == c->st->directive.epoch)
        cursors_settle(c, job, op->err);
    ox_storage_call_fini(&job->move);
    ox_free(job->log);
    ox_free(job->cursor);
    ox_free(job->place);
    ox_free(job);
    data_walk_job_end(&c->walk, OX_OK);
}

static void cursors_move(struct storage_cursors *c, const char *log, const struct ox_ml_found *f)
{
    struct cursor_job *job = ox_malloc(sizeof *job);
    job->cursors = c;
    job->log = ox_strdup(log);
    job->cursor = ox_strdup(f->cursor);
    job->place = ox_strdup(f->place);
    job->ledger = f->where.id;
    c->found++;
    data_walk_job_begin(&c->walk);
    ox_op_init(&job->move.op, c->st->p.loop, cursors_moved, "storage.cursor.move");
    storage_ask_owner(c->st, &job->move, "promote-cursor",
                      storage_promote_body(job->log, job->cursor, storage_home_name(c->st, job->log), job->ledger));
}

struct schema_job {
    struct schema_move move;
    struct storage_cursors *cursors;
};

static void cursors_schema_moved(struct ox_op *op)
{
    struct schema_job *job = CONTAINER_OF(op, struct schema_job, move.op);
    struct storage_cursors *c = job->cursors;
    if (c->epoch == c->st->directive.epoch) {
        c->st->metadata.done += job->move.moved;
        c->st->schemas.done += job->move.moved;
        c->st->schemas.failures += job->move.failed;
        c->moved += job->move.moved;
        c->failed += job->move.failed;
        c->later += job->move.later;
    }
    ox_free(job);
    data_walk_job_end(&c->walk, OX_OK);
}

// Takes the rest of the walk's step.
static void cursors_move_schema(struct storage_cursors *c, const struct ox_ml_walk *w)
{
    struct schema_job *job = ox_malloc(sizeof *job);
    job->cursors = c;
    data_walk_job_begin(&c->walk);
    ox_op_init(&job->move.op, c->st->p.loop, cursors_schema_moved, "storage.schema.move");
    size_t ledgers = schema_move_start(c->st, &job->move, w);
    c->found += ledgers;
    c->st->schemas.total += ledgers;
    c->schema_started = true;
}

// ---- looking at what the walk found --------------------------------------------------------------------------------------

// A record that cannot be understood hides where things are: it is listed, not passed over.
static void cursors_visit(void *ctx, const struct ox_ml_walk *w)
{
    struct storage_cursors *c = ctx;
    c->schema_started = false;
    if (w->log_err == OX_OK)
        return;
    OX_CLEANUP(ox_free_ptr)
    char *reason = ox_asprintf("its metadata cannot be parsed: %s", ox_err_text(w->log_err));
    c->failed++;
    c->count.elsewhere++;
    storage_failure_note(c->st, w->log, w->cursor, NULL, -1, -1, reason);
}

static void cursors_look(void *ctx, const struct ox_ml_walk *w, const struct ox_ml_found *f)
{
    struct storage_cursors *c = ctx;
    storage_count_add(c->st, &c->count, w, f);
    bool movable = f->kind == OX_ML_KIND_CURSOR || (f->kind == OX_ML_KIND_SCHEMA && !c->schema_started);
    if (!movable || strcmp(f->place, storage_home_name(c->st, w->log)) == 0)
        return;
    if (f->kind == OX_ML_KIND_SCHEMA)
        cursors_move_schema(c, w);
    else
        cursors_move(c, w->log, f);
    c->st->metadata.total = OX_MAX(c->st->metadata.total, c->base + c->found);
}

static void cursors_walk_failed(void *ctx, enum ox_err err)
{
    const struct storage_cursors *c = ctx;
    ox_warn(c->st->p.log, "storage.cursors.walk_failed", "error=%s", ox_err_name(err));
}

// ---- a pass ---------------------------------------------------------------------------------------------------------

static ox_step cursors_pass(struct ox_seq *s)
{
    struct storage_cursors *c = cursors_of(s);
    if (!cursors_live(c))
        return OX_FINISH(s, OX_E_CANCELED);
    c->found = c->moved = c->later = c->failed = 0;
    storage_count_begin(&c->count);
    c->base = c->st->metadata.done;
    c->st->schemas.total = c->st->schemas.done;
    c->st->schemas.failures = 0;
    c->walk = (struct data_walk){.st = c->st,
                                 .visit = cursors_visit,
                                 .each = cursors_look,
                                 .failed = cursors_walk_failed,
                                 .go_on = cursors_live,
                                 .ctx = c,
                                 .jobs_max = &c->st->p.config.concurrency};
    ox_seq_bind(s, &c->walk.op, "storage.cursors.walk");
    data_walk_start(&c->walk, true);
    return OX_WAIT(s, cursors_judge);
}

// Nothing is left, so the cursors and schemas that failed earlier have been deleted, repaired or moved by their owners.
static void cursors_forget_failures(struct ox_storage *st)
{
    OX_LIST_EACH_OF(&st->failures, const struct storage_failure, link, f)
        if (f->cursor || storage_schema_id(f->topic))
            storage_failure_clear(st, f->topic, f->cursor, f->ledger);
}

static ox_step cursors_judge(struct ox_seq *s)
{
    struct storage_cursors *c = cursors_of(s);
    struct ox_storage *st = c->st;
    bool whole = c->walk.complete && cursors_live(c);
    storage_count_end(st, &c->count, whole && c->later == 0);
    if (!whole)
        return OX_FINISH(s, OX_E_CANCELED);
    st->metadata.failures = c->failed;
    if (c->found == 0 && c->later == 0 && c->failed == 0) {
        st->metadata.total = st->metadata.done;
        cursors_forget_failures(st);
        return OX_FINISH(s, OX_OK);
    }
    c->failed_passes = c->later == 0 && c->moved == 0 ? c->failed_passes + 1 : 0;
    if (c->failed_passes >= CURSORS_FAILED_PASSES)
        return OX_FINISH(s, OX_OK);
    bool progress = c->moved > 0 && c->later == 0; // one more look, at once, to see that nothing is left
    return OX_SLEEP(s, progress ? 0 : STORAGE_RETRY_NS, cursors_pass);
}
