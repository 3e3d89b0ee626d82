// ids.c - the id generator. One compare-and-set serves all calls that are waiting.
#include "ledger/bucket/place/parts.h"

struct bp_ids {
    struct bp_job job;
    struct ox_meta_update update;
    int64_t above;          // a push: what the generator must reach
    struct ox_list waiting; // struct ox_next_id, for the next update
    struct ox_list taking;  // struct ox_next_id, in this update
    int64_t last;           // the id before theirs
};

// An attempt whose answer was lost only skips some ids.
static enum ox_err ids_change(struct ox_meta_update *u)
{
    struct bp_ids *g = CONTAINER_OF(u, struct bp_ids, update);
    int64_t highest = 0;
    enum ox_err err = u->exists ? bp_ids_decode(u->value, &highest) : OX_OK;
    if (err != OX_OK)
        return err;
    ox_list_splice(&g->taking, &g->waiting);
    g->last = OX_MAX(highest, g->above);
    if (g->last > INT64_MAX - (int64_t)g->taking.count)
        return OX_E_TOO_BIG;
    int64_t raised = g->last + (int64_t)g->taking.count;
    return raised == highest ? OX_OK : ox_meta_update_put(u, bp_ids_encode(raised, bp_random(g->job.place)));
}

static ox_step ids_update(struct ox_seq *s);

static ox_step ids_updated(struct ox_seq *s)
{
    struct bp_ids *g = bp_job_of(s);
    enum ox_err err = s->err == OX_E_UNKNOWN_OUTCOME ? OX_E_DISCONNECTED : s->err;
    if (err != OX_OK)
        ox_list_splice(&g->taking, &g->waiting);
    OX_LIST_DRAIN(&g->taking, struct ox_next_id, op.link, next) {
        next->id = err == OX_OK ? ++g->last : 0;
        ox_op_finish(&next->op, err);
    }
    return ox_list_empty(&g->waiting) ? OX_FINISH(s, err) : OX_GOTO(s, ids_update);
}

static ox_step ids_update(struct ox_seq *s)
{
    struct bp_ids *g = bp_job_of(s);
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf("%s/ids", g->job.place->root);
    ox_seq_bind(s, &g->update.op, "bucket.ids.update");
    ox_meta_update(g->job.place->meta, &g->update, path, ids_change);
    return OX_WAIT(s, ids_updated);
}

static void ids_fini(struct bp_job *job)
{
    if (job->place->ids == CONTAINER_OF(job, struct bp_ids, job))
        job->place->ids = NULL;
}

static struct bp_ids *ids_start(struct bp_place *p, struct ox_op *op, int64_t above)
{
    struct bp_ids *g = bp_job_busy(bp_job_start(p, sizeof *g, op, "bucket.ids", ids_update, ids_fini));
    g->above = above;
    ox_list_init(&g->waiting);
    ox_list_init(&g->taking);
    return g;
}

// The create would fail too, and topics that wait for the bucket should not write to the metadata store meanwhile.
void bp_next_id(struct ox_place *place, struct ox_next_id *op)
{
    struct bp_place *p = bp_place_of(place);
    enum ox_err err = bp_writable(p, NULL);
    if (err != OX_OK) {
        ox_op_finish(&op->op, err);
        return;
    }
    if (!p->ids)
        p->ids = ids_start(p, NULL, 0);
    ox_list_push_back(&p->ids->waiting, &op->op.link);
}

void bp_push_id(struct ox_place *place, struct ox_op *op, int64_t above)
{
    (void)ids_start(bp_place_of(place), op, above);
}
