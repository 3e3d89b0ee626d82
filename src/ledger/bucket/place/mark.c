// mark.c - an instance's mark is the largest of its empty objects below m/, so raising it needs no condition.
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/place/parts.h"
#include "ledger/bucket/write/writer.h"

#define MARK_TIMEOUT_NS (3 * OX_SEC) // a broker that is stopping waits for it
#define MARK_DIGITS 20u
#define SMALLER_MAX 8u // marks that stay until one request deletes them all

struct marker {
    struct bp_job job;
    struct ox_place_mark *op;
    char *key; // to put, or the prefix to list
    struct ox_bucket_call call;
    struct ox_op check;
    struct bp_keys smaller; // than a mark that was listed too
};

static void marker_note(struct marker *m, const char *key)
{
    const char *digits = key + strlen(m->key);
    int64_t value;
    if (strlen(digits) != MARK_DIGITS || ox_parse_i64(digits, 1, INT64_MAX, &value) != OX_OK)
        return;
    uint64_t smaller = OX_MIN((uint64_t)value, m->op->value), larger = OX_MAX((uint64_t)value, m->op->value);
    m->op->value = larger;
    if (smaller == 0 || smaller == larger)
        return;
    OX_CLEANUP(ox_free_ptr)
    char *obsolete = ox_asprintf("%s%020" PRIu64, m->key, smaller);
    bp_keys_add(&m->smaller, obsolete);
}

static ox_step marker_list(struct ox_seq *s);

static ox_step marker_listed(struct ox_seq *s)
{
    struct marker *m = bp_job_of(s);
    for (size_t i = 0; i < m->call.object_count; i++)
        if (strncmp(m->call.objects[i].key, m->key, strlen(m->key)) == 0)
            marker_note(m, m->call.objects[i].key);
    if (m->call.next)
        return OX_GOTO(s, marker_list);
    if (m->smaller.count >= SMALLER_MAX)
        bp_delete_objects(m->job.place, NULL, &m->smaller);
    bool behind = m->op->value < m->op->recorded;
    if (m->op->recorded > 0 && (!behind || m->op->confirmed))
        bp_set_behind(m->job.place, behind);
    bp_journal_audit(m->job.place);
    if (m->op->value > 0)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &m->check, "bucket.mark.identity");
    bp_identity_check(m->job.place, &m->check, OX_BUCKET_READ, MARK_TIMEOUT_NS);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step marker_list(struct ox_seq *s)
{
    struct marker *m = bp_job_of(s);
    ox_seq_bind(s, &m->call.op, "bucket.mark.list");
    ox_bucket_list(m->job.place->bucket, &m->call, m->call.next);
    return OX_THEN(s, marker_listed);
}

static ox_step marker_put(struct ox_seq *s)
{
    struct marker *m = bp_job_of(s);
    ox_seq_bind(s, &m->call.op, "bucket.mark.put");
    ox_bucket_put(m->job.place->bucket, &m->call, NULL, 0);
    return OX_WAIT(s, ox_seq_end);
}

static void marker_fini(struct bp_job *job)
{
    struct marker *m = CONTAINER_OF(job, struct marker, job);
    ox_bucket_call_fini(&m->call);
    bp_keys_fini(&m->smaller);
    ox_free(m->key);
}

// The class of reads fails at once while the bucket is down, and does not wait behind a repack.
void bp_mark(struct ox_place *place, struct ox_place_mark *op)
{
    ox_step_fn first = op->at_least ? marker_put : marker_list;
    struct marker *m = bp_job_start(bp_place_of(place), sizeof *m, &op->op, "bucket.mark", first, marker_fini);
    m->op = op;
    if (!m->job.place->instance)
        m->job.place->instance = ox_strdup(op->instance);
    m->key = op->at_least ? ox_asprintf("m/%s/%020" PRIu64, op->instance, op->at_least) : ox_asprintf("m/%s/", op->instance);
    m->call = (struct ox_bucket_call){.traffic = OX_BUCKET_READ, .key = m->key, .timeout_ns = MARK_TIMEOUT_NS};
    op->value = op->at_least;
}
