// job.c - the jobs of a place, and what they all need.
#include <inttypes.h>

#include "base/sets/search.h"
#include "ledger/bucket/core/place_int.h"

uint64_t bp_random(struct bp_place *p)
{
    return ox_loop_random(p->place.loop) | 1;
}

char *bp_journal_path(const struct bp_place *p, const char *folder, uint64_t journal)
{
    return ox_asprintf("%s/%s/%016" PRIx64, p->root, folder, journal);
}

void bp_node_get(const struct bp_place *p, const struct bp_overlay *planned, uint64_t id, struct ox_meta_get *get,
                 const char *path)
{
    size_t at = OX_LOWER_BOUND(i, planned->count, planned->items[i].id < id);
    if (at == planned->count || planned->items[at].id != id || planned->items[at].value.len == 0) {
        ox_meta_get(p->meta, get, path);
        return;
    }
    get->value = ox_buf_ref(planned->items[at].value);
    ox_op_complete(&get->op, OX_OK);
}

void bp_journal_update(struct bp_job *job, struct ox_meta_update *u, uint64_t journal, ox_meta_change_fn change)
{
    OX_CLEANUP(ox_free_ptr)
    char *path = bp_journal_path(job->place, "journals", journal);
    ox_seq_bind(&job->seq, &u->op, "bucket.journal.update");
    ox_meta_update(job->place->meta, u, path, change);
}

enum ox_err bp_journal_went_back(struct bp_place *p)
{
    ox_meta_declare_stale(p->meta, "the metadata has gone back in time: it lacks commits to a bucket");
    return OX_E_CORRUPT;
}

static void job_done(struct ox_seq *s, enum ox_err err)
{
    struct bp_job *job = bp_job_of(s);
    struct bp_place *p = job->place;
    if (job->op)
        ox_op_finish(job->op, err);
    if (job->fini)
        job->fini(job);
    p->place.busy -= job->busy;
    p->jobs--;
    ox_free(job);
    ox_op_finish_all(&p->idle, OX_OK);
}

void *bp_job_start(struct bp_place *p, size_t size, struct ox_op *op, const char *name, ox_step_fn first,
                   void (*fini)(struct bp_job *job))
{
    OX_ASSERT(size >= sizeof(struct bp_job));
    struct bp_job *job = ox_malloc(size);
    *job = (struct bp_job){.place = p, .op = op, .fini = fini};
    if (op && !ox_op_pending(op))
        ox_op_begin(op);
    p->jobs++;
    ox_seq_start(&job->seq, p->place.loop, name, first, job_done);
    return job;
}

void *bp_job_busy(void *job)
{
    struct bp_job *started = job;
    started->busy = true;
    started->place->place.busy++;
    return job;
}
