// mark.c - an instance's mark is the largest of its empty objects below m/, so raising it needs no condition.
#include <inttypes.h>

#include "ledger/bucket/core/lease.h"
#include "ledger/bucket/core/touch.h"
#include "ledger/bucket/place/parts.h"
#include "ledger/bucket/write/writer.h"

struct marker {
    struct bp_job job;
    struct ox_place_mark *op;
    char *key;
    struct ox_bucket_call put;
    struct ox_op note;
    struct bp_marks marks;
};

static ox_step marker_listed(struct ox_seq *s)
{
    struct marker *m = bp_job_of(s);
    m->op->value = m->marks.mark;
    m->op->overtaken = m->marks.overtaken;
    bool behind = m->op->value < m->op->recorded;
    if (m->op->recorded > 0 && (!behind || m->op->confirmed))
        bp_set_behind(m->job.place, behind);
    bp_journal_audit(m->job.place);
    return OX_FINISH(s, OX_OK);
}

// Acknowledgements wait for the mark, so it gets the time of an append. Its class fails at once in an outage.
static ox_step marker_list(struct ox_seq *s)
{
    struct marker *m = bp_job_of(s);
    m->marks = (struct bp_marks){.traffic = OX_BUCKET_CONTROL, .prune = true};
    m->marks.timeout_ns = m->job.place->config.write_timeout_ns;
    m->marks.claim = m->op->recorded > 0; // the caller is about to raise the mark
    ox_seq_bind(s, &m->marks.op, "bucket.mark.list");
    bp_marks_read(m->job.place, &m->marks);
    return OX_THEN(s, marker_listed);
}

static ox_step marker_stored(struct ox_seq *s)
{
    struct marker *m = bp_job_of(s);
    if (m->put.op.err == OX_OK && m->job.place->claim.state == BP_CLAIM_SETTLED)
        m->job.place->claim.mark = m->op->at_least;
    return OX_FINISH(s, s->err);
}

static ox_step marker_put(struct ox_seq *s)
{
    struct marker *m = bp_job_of(s);
    bp_lease_tie(m->job.place);
    m->put = (struct ox_bucket_call){.traffic = OX_BUCKET_CONTROL, .key = m->key};
    m->put.timeout_ns = m->job.place->config.write_timeout_ns;
    ox_seq_fork(s, &m->put.op, "bucket.mark.put");
    ox_bucket_put(m->job.place->bucket, &m->put, NULL, 0);
    ox_seq_fork(s, &m->note, "bucket.mark.note");
    bp_touches_store(m->job.place, &m->note, m->op->at_least);
    return OX_JOIN(s, marker_stored);
}

static void marker_fini(struct bp_job *job)
{
    struct marker *m = CONTAINER_OF(job, struct marker, job);
    ox_bucket_call_fini(&m->put);
    ox_free(m->key);
}

void bp_mark(struct ox_place *place, struct ox_place_mark *op)
{
    ox_step_fn first = op->at_least ? marker_put : marker_list;
    struct marker *m = bp_job_start(bp_place_of(place), sizeof *m, &op->op, "bucket.mark", first, marker_fini);
    m->op = op;
    if (!m->job.place->instance)
        m->job.place->instance = ox_strdup(op->instance);
    m->key = ox_asprintf(BP_MARKS_PREFIX "%s/%020" PRIu64, op->instance, op->at_least);
    op->value = op->at_least;
}
