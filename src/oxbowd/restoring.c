// restoring.c - opens what a restore needs, and runs it: for --restore-metadata, and for an automatic recovery.
#include "metastore/settle.h"
#include "oxbowd/backend.h"
#include "recovery/restore/triage.h"

struct restoring {
    struct ox_seq seq;
    struct ox_op step;
    struct ox_meta_put put;
    struct backend *backend;
};

static ox_step restoring_triage(struct ox_seq *s);
static ox_step restoring_open_storages(struct ox_seq *s);
static ox_step restoring_open_changes(struct ox_seq *s);
static ox_step restoring_run(struct ox_seq *s);
static ox_step restoring_advance(struct ox_seq *s);
static ox_step restoring_note_url(struct ox_seq *s);
static ox_step restoring_advanced(struct ox_seq *s);

static struct backend *backend_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct restoring, seq)->backend;
}

static struct ox_op *restoring_step(struct ox_seq *s)
{
    struct ox_op *op = &CONTAINER_OF(s, struct restoring, seq)->step;
    ox_seq_bind(s, op, s->step);
    return op;
}

static ox_step restoring_check(struct ox_seq *s)
{
    struct backend *be = backend_of(s);
    backend_check(be, restoring_step(s));
    return be->restore->automatic ? OX_THEN(s, restoring_triage) : OX_THEN(s, restoring_open_storages);
}

static ox_step restoring_triage(struct ox_seq *s)
{
    struct backend *be = backend_of(s);
    triage_server(be->restore->automatic, restoring_step(s), be->meta, &be->home);
    return OX_THEN(s, restoring_open_storages);
}

static ox_step restoring_open_storages(struct ox_seq *s)
{
    struct backend *be = backend_of(s);
    if (be->restore->automatic && be->restore->automatic->decision == TRIAGE_SETTLED)
        return OX_FINISH(s, OX_OK);
    backend_open_storages(be, restoring_step(s));
    return OX_WAIT(s, restoring_open_changes);
}

static ox_step restoring_open_changes(struct ox_seq *s)
{
    struct backend *be = backend_of(s);
    if (s->err == OX_E_LOCKED && be->restore->automatic) {
        triage_refuse(be->restore->automatic, restoring_step(s), TRIAGE_COPY);
        return OX_WAIT(s, ox_seq_end);
    }
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    be->instance = ox_strdup(be->home.instance);
    backend_open_changes(be, restoring_step(s));
    return OX_THEN(s, restoring_run);
}

static ox_step restoring_run(struct ox_seq *s)
{
    struct backend *be = backend_of(s);
    backend_open_logs(be);
    be->restore->went_back = be->home.went_back;
    be->restore->clusters = home_clusters(&be->home);
    be->restore->outdated = be->guard.outdated;
    be->restore->has_trash =
        !be->config->pulsarGuestMode && (be->config->undoGraceSeconds > 0 || be->config->undoGraceSecondsOnBucket > 0);
    be->restore->enforces_rights = be->config->authenticationEnabled;
    be->restore->changes = &be->changes;
    be->opener.used_only = be->guard.adopting = true;
    restore_run(be->storage, &be->mledgers, restoring_step(s), be->restore, be->trouble);
    return OX_THEN(s, restoring_advance);
}

static ox_step restoring_advance(struct ox_seq *s)
{
    struct backend *be = backend_of(s);
    if (be->restore->automatic ? be->restore->automatic->decision == TRIAGE_COMPLETE : be->restore->dry_run || be->is_preview)
        return OX_FINISH(s, OX_OK);
    backend_start_generations(be, restoring_step(s));
    return be->origin.home ? OX_WAIT(s, restoring_note_url) : OX_WAIT(s, restoring_advanced);
}

static ox_step restoring_note_url(struct ox_seq *s)
{
    backend_note_metadata_url(backend_of(s), restoring_step(s));
    return OX_THEN(s, restoring_advanced);
}

static ox_step restoring_advanced(struct ox_seq *s)
{
    struct backend *be = backend_of(s);
    const char *what = "cannot advance the generation numbers that detect restored backups";
    if (be->generations.failed || !be->restore->from_bucket)
        return OX_FINISH(s, backend_explain(be, be->generations.failed ? OX_E_IO : OX_OK, what, "run the command again"));
    struct ox_meta_put *put = &CONTAINER_OF(s, struct restoring, seq)->put;
    ox_seq_bind(s, &put->op, "restoring.finish");
    ox_meta_put_settled(be->meta, put, SNAPSHOTS_RESTORED_PATH, ox_buf_empty(), OX_META_ANY, 0);
    return OX_WAIT(s, ox_seq_end);
}

static void restoring_free(struct ox_seq *s)
{
    backend_explain(backend_of(s), s->err, "cannot begin the restore", NULL);
    ox_free(CONTAINER_OF(s, struct restoring, seq));
}

void backend_restore(struct backend *be, struct ox_op *op)
{
    struct restoring *r = ox_malloc(sizeof *r);
    r->backend = be;
    ox_seq_start_op(&r->seq, op->loop, op, "oxbowd.restoring", restoring_check, restoring_free);
}
