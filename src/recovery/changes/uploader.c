// uploader.c - brings the pending records into every bucket, and shows there that this broker outlived its metadata.
#include <stdio.h>

#include "recovery/changes/changes_int.h"

#define RETRY_NS OX_SEC
#define WITNESS_INTERVAL_NS OX_SEC
#define WITNESS_ROUNDS_HALTED 10u // a halted broker learns of no further changes, so it must fall silent

// ---- one bucket

struct upload {
    struct changes_job job;
    uint32_t slot;
    struct ox_json_walk records;
    struct ox_side_call call;
};

static ox_step upload_next(struct ox_seq *s)
{
    struct upload *u = changes_job_of(s);
    const char *series = NULL;
    json_t *record = NULL;
    ox_buf_unref(&u->call.data);
    if (s->err != OX_OK || !ox_json_walk_next(&u->records, &series, &record))
        return OX_FINISH(s, s->err);
    snprintf(u->call.name, sizeof u->call.name, RECORD_NAME, series, record_last(record));
    u->call.data = ox_json_encode(record, 0);
    changes_call(&u->job, &u->call, u->slot, OX_SIDE_PUT);
    return OX_WAIT(s, upload_next);
}

void upload_records(struct changes_state *c, struct ox_op *op, uint32_t slot, json_t *records)
{
    struct upload *u = changes_job_start(c, sizeof *u, op, upload_next, NULL);
    u->slot = slot;
    u->records = ox_json_walk_start(records);
}

// ---- all buckets

struct uploader {
    struct changes_job job;
    json_t *records; // of this pass
    json_t *stored;  // by the name of a storage: the records of its last successful pass
    uint32_t slot;
    enum ox_err err;
    struct ox_op step;
};

static ox_step pass_begin(struct ox_seq *s);
static ox_step pass_next_bucket(struct ox_seq *s);

static void records_drop_uploaded(const struct changes_state *c, json_t *records)
{
    OX_JSON_MEMBERS(records, series, record)
        if (record_last(record) <= ox_json_int(c->uploaded, series))
            json_object_del(records, series);
}

static ox_step pass_end(struct ox_seq *s)
{
    struct uploader *u = changes_job_of(s);
    struct changes_state *c = u->job.state;
    if (u->err != OX_OK && !c->failing && !c->closing)
        ox_warn(s->loop->log, "oxbowd.changes.deferred", "error=%s hint=" OX_LOG_Q, ox_err_name(u->err),
                "the data directories keep the records of administrative changes until every bucket has them");
    c->failing = u->err != OX_OK;
    OX_JSON_MEMBERS(c->failing ? NULL : u->records, series, record)
        series_raise(c->uploaded, series, record_last(record));
    records_drop_uploaded(c, c->pending);
    records_drop_uploaded(c, c->deferred);
    changes_mark_buckets(c);
    changes_notify(c);
    return c->failing && !c->closing ? OX_PARK(s, &c->progress, RETRY_NS, pass_begin) : OX_GOTO(s, pass_begin);
}

static ox_step pass_stored(struct ox_seq *s)
{
    struct uploader *u = changes_job_of(s);
    if (s->err == OX_OK)
        json_object_set(u->stored, ox_router_name(u->job.state->owner->router, u->slot), u->records);
    else
        u->err = s->err;
    u->slot++;
    return OX_GOTO(s, pass_next_bucket);
}

static ox_step pass_store(struct ox_seq *s)
{
    struct uploader *u = changes_job_of(s);
    if (s->err != OX_OK)
        return pass_stored(s);
    ox_seq_bind(s, &u->step, "changes.upload");
    upload_records(u->job.state, &u->step, u->slot, u->records);
    return OX_WAIT(s, pass_stored);
}

// The generation advances first. That outdates all metadata without these changes, and fails if this metadata is
// outdated itself. A halted broker cannot do it, and a new topic leaves it to its first ledger.
static bool pass_advances(const struct uploader *u)
{
    const struct changes_state *c = u->job.state;
    bool needed = json_object_size(c->deferred) > 0;
    OX_JSON_MEMBERS(u->records, series, record)
        needed |= !record_only_creates_topics(record);
    return needed && !c->owner->meta->stale;
}

static ox_step pass_next_bucket(struct ox_seq *s)
{
    struct uploader *u = changes_job_of(s);
    const struct changes_state *c = u->job.state;
    const struct ox_router *router = c->owner->router;
    while (u->slot < router->count && (!changes_is_bucket(c, u->slot) ||
                                       json_equal(json_object_get(u->stored, ox_router_name(router, u->slot)), u->records)))
        u->slot++;
    if (u->slot == router->count)
        return OX_GOTO(s, pass_end);
    ox_seq_bind(s, &u->step, "changes.advance");
    if (c->closing || !pass_advances(u))
        ox_op_complete(&u->step, c->closing ? OX_E_SHUTDOWN : OX_OK);
    else
        router->generations->advance(router->generations, &u->step, u->slot);
    return OX_WAIT(s, pass_store);
}

static ox_step pass_begin(struct ox_seq *s)
{
    struct uploader *u = changes_job_of(s);
    struct changes_state *c = u->job.state;
    json_t *due = c->owner->meta->stale ? c->deferred : c->pending; // the others will never be acknowledged
    if (c->closing || s->loop->dead)
        return OX_FINISH(s, OX_OK);
    if (json_object_size(due) == 0)
        return OX_PARK(s, &c->progress, OX_FOREVER, pass_begin);
    json_decref(u->records);
    u->records = json_copy(due);
    u->slot = 0;
    u->err = OX_OK;
    return OX_GOTO(s, pass_next_bucket);
}

static void uploader_fini(void *job)
{
    struct uploader *u = job;
    json_decref(u->records);
    json_decref(u->stored);
}

// ---- the witness's marker; see records_are_complete

struct witness {
    struct changes_job job;
    struct ox_meta_listener listener;
    uint32_t slot;
    unsigned halted_rounds;
    bool failed;         // in this round
    bool interrupted;    // some round has failed since it lost the metadata
    uint64_t awaited_ns; // until then its session lasts, so other brokers defer nothing without it
    struct ox_side_call call;
};

static ox_step witness_begin(struct ox_seq *s);

static ox_step witness_next_bucket(struct ox_seq *s)
{
    struct witness *w = changes_job_of(s);
    struct changes_state *c = w->job.state;
    const struct ox_place *place = NULL;
    w->failed |= w->slot > 0 && s->err != OX_OK;
    while (!(place && place->body->side) && w->slot < c->owner->router->count)
        place = ox_router_place(c->owner->router, w->slot++);
    if (c->closing)
        return OX_FINISH(s, OX_OK);
    if (!place || !place->body->side) {
        w->interrupted |= w->failed;
        w->halted_rounds += c->owner->meta->stale && !w->failed;
        return OX_PARK(s, &c->progress, WITNESS_INTERVAL_NS, witness_begin);
    }
    snprintf(w->call.name, sizeof w->call.name, MARKER_PRESENT "%s", place->process);
    changes_call(&w->job, &w->call, w->slot - 1, OX_SIDE_PUT);
    return OX_WAIT(s, witness_next_bucket);
}

static ox_step witness_begin(struct ox_seq *s)
{
    struct witness *w = changes_job_of(s);
    struct changes_state *c = w->job.state;
    enum ox_meta_session session = c->owner->meta->session;
    if (c->closing || s->loop->dead || session == OX_META_EXPIRED || w->halted_rounds == WITNESS_ROUNDS_HALTED)
        return OX_FINISH(s, OX_OK);
    bool may_have_missed = w->interrupted && ox_now_ns(s->loop) >= w->awaited_ns;
    if (session == OX_META_CONNECTED || may_have_missed || !c->joined || !changes_on_postgres(c))
        return OX_PARK(s, &c->progress, OX_FOREVER, witness_begin);
    w->slot = 0;
    w->failed = false;
    return OX_GOTO(s, witness_next_bucket);
}

static void witness_session_changed(struct ox_meta_listener *listener, enum ox_meta_session state)
{
    struct witness *w = CONTAINER_OF(listener, struct witness, listener);
    struct changes_state *c = w->job.state;
    uint64_t now_ns = ox_now_ns(c->loop);
    if (state == OX_META_DISCONNECTED) // it may have taken half of the timeout to notice
        w->awaited_ns = now_ns + c->owner->meta->session_timeout_ms * OX_MS / 2;
    else if (state == OX_META_CONNECTED || now_ns < w->awaited_ns)
        w->awaited_ns = OX_FOREVER;
    if (state == OX_META_CONNECTED) {
        w->interrupted = false;
        c->audit_due_ns = 0; // a promoted server may lack a dead broker's changes
    }
    changes_notify(c);
}

static void witness_fini(void *job)
{
    struct witness *w = job;
    ox_meta_unlisten(w->job.state->owner->meta, &w->listener);
}

void uploader_start(struct changes_state *c)
{
    struct uploader *u = changes_job_start(c, sizeof *u, NULL, pass_begin, uploader_fini);
    u->stored = json_object();
    struct witness *w = changes_job_start(c, sizeof *w, NULL, witness_begin, witness_fini);
    w->awaited_ns = OX_FOREVER;
    w->listener.session = witness_session_changed;
    ox_meta_listen(c->owner->meta, &w->listener);
}
