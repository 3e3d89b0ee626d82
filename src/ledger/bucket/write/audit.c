// audit.c - notices that committed objects of this process's journal have left the bucket, as after its restore.
//
// A mark cannot show that if the backup was taken since the mark was last raised.
#include <inttypes.h>
#include <stdio.h>

#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/format/key.h"
#include "ledger/bucket/write/journal_int.h"

#define AUDIT_INTERVAL_NS (5 * OX_SEC)

struct audit {
    struct bp_job job;
    uint64_t journal;
    uint32_t first, head; // the committed objects that were not trimmed when it began
    bool *listed;         // for each of them
    uint32_t missing;     // the last one that was not listed
    char prefix[BP_KEY_BYTES];
    struct ox_bucket_call list;
    struct bp_get get;
};

// The journal, unless it has ended or another broker may have taken it over.
static struct bp_journal *audit_journal(const struct audit *a)
{
    const struct bp_place *p = a->job.place;
    return bp_journal_is_current(p, a->journal) && p->journal->session_id == p->meta->session_id ? p->journal : NULL;
}

// A repack may have deleted the object meanwhile.
static ox_step audit_confirmed(struct ox_seq *s)
{
    struct audit *a = bp_job_of(s);
    struct bp_journal *j = audit_journal(a);
    ox_buf_unref(&a->get.data);
    if (s->err != OX_E_NOT_FOUND || !j || a->missing <= j->index->trimmed)
        return OX_FINISH(s, OX_OK);
    ox_error(s->loop->log, "bucket.journal.lost", "place=%s object=%s hint=" OX_LOG_Q, a->job.place->place.name, a->get.key,
             "acknowledged entries have left the bucket; put its objects back, or run `oxbowctl storage give-up`");
    bp_journal_end(j, OX_E_PLACE_FAILED, "one of its objects is missing");
    return OX_FINISH(s, OX_OK);
}

static ox_step audit_list(struct ox_seq *s);

static ox_step audit_listed(struct ox_seq *s)
{
    struct audit *a = bp_job_of(s);
    for (size_t i = 0; i < a->list.object_count; i++) {
        uint32_t object = bp_key_parse(a->list.objects[i].key).object;
        if (object >= a->first && object <= a->head)
            a->listed[object - a->first] = true;
    }
    if (a->list.next)
        return OX_GOTO(s, audit_list);
    a->missing = a->head;
    while (a->missing >= a->first && a->listed[a->missing - a->first])
        a->missing--;
    if (a->missing < a->first)
        return OX_FINISH(s, OX_OK);
    bp_journal_key(a->get.key, a->journal, a->missing);
    ox_seq_bind(s, &a->get.op, "bucket.audit.confirm");
    bp_get_range(a->job.place, &a->get, 0, 1);
    return OX_WAIT(s, audit_confirmed);
}

static ox_step audit_list(struct ox_seq *s)
{
    struct audit *a = bp_job_of(s);
    ox_seq_bind(s, &a->list.op, "bucket.audit.list");
    ox_bucket_list(a->job.place->bucket, &a->list, a->list.next);
    return OX_THEN(s, audit_listed);
}

static void audit_fini(struct bp_job *job)
{
    struct audit *a = CONTAINER_OF(job, struct audit, job);
    ox_bucket_call_fini(&a->list);
    ox_free(a->listed);
}

void bp_journal_audit(struct bp_place *p)
{
    struct bp_journal *j = p->journal;
    uint64_t now = ox_now_ns(p->place.loop);
    if (!j || j->head <= j->index->trimmed || now < j->audit_due_ns || bp_stopping(p))
        return;
    j->audit_due_ns = now + AUDIT_INTERVAL_NS;
    struct audit *a = bp_job_start(p, sizeof *a, NULL, "bucket.audit", audit_list, audit_fini);
    a->journal = j->index->journal;
    a->first = j->index->trimmed + 1;
    a->head = j->head;
    a->listed = ox_calloc(a->head - a->first + 1, sizeof *a->listed);
    snprintf(a->prefix, sizeof a->prefix, "j/%016" PRIx64 "/", a->journal);
    a->list = (struct ox_bucket_call){.traffic = OX_BUCKET_READ, .key = a->prefix};
    a->get.traffic = OX_BUCKET_READ;
}
