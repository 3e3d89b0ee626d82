// note.c - writes a note.
#include "ledger/bucket/core/note.h"

#define NOTE_TIMEOUT_NS (10 * OX_SEC)

struct noter {
    struct bp_job job;
    char key[BP_KEY_BYTES];
    struct ox_bucket_call put;
};

static ox_step noter_put(struct ox_seq *s)
{
    struct noter *n = bp_job_of(s);
    n->put = (struct ox_bucket_call){.key = n->key, .timeout_ns = NOTE_TIMEOUT_NS};
    ox_seq_bind(s, &n->put.op, "bucket.note.put");
    ox_bucket_put(n->job.place->bucket, &n->put, NULL, 0);
    return OX_WAIT(s, ox_seq_end);
}

static void noter_fini(struct bp_job *job)
{
    ox_bucket_call_fini(&CONTAINER_OF(job, struct noter, job)->put);
}

void bp_note(struct bp_place *p, struct ox_op *op, struct bp_key note)
{
    struct noter *n = bp_job_start(p, sizeof *n, op, "bucket.note", noter_put, noter_fini);
    bp_key_format(n->key, note);
}
