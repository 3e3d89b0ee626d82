// changes.c - opening and closing, and what the jobs share.
#include <inttypes.h>
#include <stdio.h>

#include "metastore/url/metadata_url.h"
#include "move/storage/storage.h"
#include "recovery/changes/changes_int.h"

// ---- for the jobs

static void job_done(struct ox_seq *s, enum ox_err err)
{
    struct changes_job *job = changes_job_of(s);
    if (job->op)
        ox_op_finish(job->op, err);
    if (job->fini)
        job->fini(job);
    job->state->jobs--;
    ox_seq_wake(&job->state->seq, OX_OK);
    ox_free(job);
}

void *changes_job_start(struct changes_state *c, size_t size, struct ox_op *op, ox_step_fn first, void (*fini)(void *job))
{
    struct changes_job *job = ox_malloc(size);
    *job = (struct changes_job){.state = c, .op = op, .fini = fini};
    if (op)
        ox_op_begin(op);
    c->jobs++;
    ox_seq_start(&job->seq, c->loop, "oxbowd.changes", first, job_done);
    return job;
}

void changes_notify(struct changes_state *c)
{
    ox_op_finish_all(&c->progress, OX_OK);
}

bool changes_on_postgres(const struct changes_state *c)
{
    return c->owner->mover && metadata_url_kind(*c->owner->url) == METADATA_POSTGRES;
}

bool changes_is_bucket(const struct changes_state *c, uint32_t slot)
{
    const struct ox_router_slot *at = &c->owner->router->slots[slot];
    if (at->place)
        return at->place->body->side != NULL;
    return at->err != OX_E_NO_PLACE && at->uri && ox_storage_uri_is_bucket(at->uri);
}

void changes_call(struct changes_job *job, struct ox_side_call *call, uint32_t slot, enum ox_side_verb verb)
{
    struct ox_place *place = ox_router_place(job->state->owner->router, slot);
    call->verb = verb;
    ox_seq_bind(&job->seq, &call->op, "changes.bucket");
    if (place && place->body->side)
        ox_place_side(place, call);
    else
        ox_op_complete(&call->op, OX_E_PLACE_CLOSED);
}

void changes_put(struct changes_job *job, struct ox_meta_put *put, char *give_path, const json_t *value, int flags)
{
    struct ox_buf bytes = ox_json_encode(value, 0);
    ox_seq_bind(&job->seq, &put->op, "changes.put");
    ox_meta_put(job->state->owner->meta, put, give_path, bytes, OX_META_ANY, flags);
    ox_buf_unref(&bytes);
    ox_free(give_path);
}

void changes_mark_buckets(const struct changes_state *c)
{
    const struct ox_router *router = c->owner->router;
    for (uint32_t slot = 0; slot < router->count && !c->owner->restoring; slot++)
        if (ox_router_place(router, slot))
            ox_router_place(router, slot)->owes_records = json_object_size(c->deferred) > 0;
}

void changes_defer(struct changes_state *c, const char *series, json_t *record)
{
    if (record_last(record) <= ox_json_int(c->known, series))
        return;
    series_raise(c->known, series, record_last(record));
    json_object_set(c->deferred, series, record);
    if (record_last(record) > record_last(json_object_get(c->pending, series)))
        json_object_set(c->pending, series, record);
    changes_mark_buckets(c);
    changes_notify(c);
}

// ---- opening

static struct changes_state *state_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct changes_state, seq);
}

// A full disk does not keep the broker from starting. The keeper tries again.
static ox_step open_saved(struct ox_seq *s)
{
    return OX_FINISH(s, OX_OK);
}

// The file must have this process's ids before its first heartbeat, or nobody could vouch for it after a crash.
static ox_step open_save(struct ox_seq *s)
{
    ox_seq_bind(s, &state_of(s)->step, "changes.open.save");
    saved_store(state_of(s), &state_of(s)->step);
    return OX_WAIT(s, open_saved);
}

static ox_step open_audit(struct ox_seq *s)
{
    struct changes_state *c = state_of(s);
    if (c->owner->restoring)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &c->step, "changes.open.audit");
    comparison_audit(c, &c->step);
    return OX_THEN(s, open_save);
}

static ox_step open_load(struct ox_seq *s)
{
    struct changes_state *c = state_of(s);
    if (!changes_on_postgres(c))
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &c->step, "changes.open.load");
    saved_load(c, &c->step);
    return OX_THEN(s, open_audit);
}

void changes_open(struct changes *c, struct ox_op *op)
{
    c->state = ox_malloc(sizeof *c->state);
    *c->state = (struct changes_state){.owner = c,
                                       .loop = c->meta->loop,
                                       .pending = json_object(),
                                       .deferred = json_object(),
                                       .known = json_object(),
                                       .uploaded = json_object(),
                                       .processes = json_array(),
                                       .brokers = json_object(),
                                       .versions = json_object()};
    ox_list_init(&c->state->progress);
    ox_seq_start_op(&c->state->seq, c->meta->loop, op, "changes.open", open_load, NULL);
}

void changes_serve(struct changes *c)
{
    struct changes_state *state = c->state;
    OX_ASSERT(!c->restoring);
    if (*state->series || !changes_on_postgres(state))
        return;
    snprintf(state->series, sizeof state->series, "%016" PRIx64, ox_loop_random(state->loop));
    recorder_start(state);
    uploader_start(state);
    keeper_start(state);
}

bool changes_are_recorded(const struct changes *c)
{
    if (!c->state || !changes_on_postgres(c->state))
        return false;
    for (uint32_t slot = 0; slot < c->router->count; slot++)
        if (!changes_is_bucket(c->state, slot) &&
            (ox_router_place(c->router, slot) || c->router->slots[slot].err != OX_E_NO_PLACE))
            return false;
    return true;
}

// ---- closing

static ox_step close_wait(struct ox_seq *s)
{
    return state_of(s)->jobs > 0 ? OX_SLEEP(s, OX_FOREVER, close_wait) : OX_FINISH(s, OX_OK);
}

static void close_free(struct ox_seq *s)
{
    struct changes_state *c = state_of(s);
    json_t *all[] = {c->pending, c->deferred, c->known, c->uploaded, c->processes, c->file, c->brokers, c->versions};
    for (size_t i = 0; i < OX_COUNT(all); i++)
        json_decref(all[i]);
    ox_str_fini(&c->owner->lost);
    ox_str_fini(&c->owner->missing);
    lost_changes_fini(&c->owner->all_lost);
    c->owner->state = NULL;
    ox_free(c);
}

void changes_close(struct changes *c, struct ox_op *op)
{
    c->state->closing = true;
    changes_notify(c->state);
    ox_seq_start_op(&c->state->seq, c->meta->loop, op, "changes.close", close_wait, close_free);
}
