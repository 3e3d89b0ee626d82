// fence.c - fences one ledger. That changes the journal's node, so that the writer's next compare-and-set fails.
#include "ledger/bucket/write/fence.h"

#include "ledger/bucket/core/edit.h"
#include "ledger/bucket/write/rescue.h"

struct fencer {
    struct bp_job job;
    struct bp_index *index;
    struct bp_ref ledger;
    bool leading;       // it has its turn, or is queued for it
    bool rows_uploaded; // no row can acknowledge an entry of the ledger beyond the head any more
    char *path;         // of the journal's node
    struct ox_op seal;
    struct ox_meta_get get;
    uint32_t head;       // as read
    struct ox_buf value; // the journal's node with the ledger on its fenced list
    struct bp_edit edit;
    struct ox_meta_update update;
};

static ox_step fencer_read(struct ox_seq *s);

// The fences of one process take turns, because all but one would lose each compare-and-set.
static ox_step fencer_queue(struct ox_seq *s)
{
    struct fencer *f = bp_job_of(s);
    f->leading = true;
    if (f->index->fencing)
        return OX_PARK(s, &f->index->fencers, OX_FOREVER, fencer_read);
    f->index->fencing = true;
    return OX_GOTO(s, fencer_read);
}

static void fencer_end_turn(struct fencer *f)
{
    if (f->leading && ox_list_empty(&f->index->fencers))
        f->index->fencing = false;
    else if (f->leading)
        ox_op_finish(CONTAINER_OF(ox_list_pop_front(&f->index->fencers), struct ox_op, link), OX_OK);
    f->leading = false;
}

// A cut at the head would void the entries that only rows hold. So the ledger's rows are stopped first, and the writer
// gets time to upload them. If it does not, its whole journal is sealed.
static ox_step fencer_rows_awaited(struct ox_seq *s)
{
    struct fencer *f = bp_job_of(s);
    f->rows_uploaded = s->err == OX_OK;
    if (s->err != OX_E_BUSY)
        return s->err == OX_OK ? OX_GOTO(s, fencer_queue) : OX_FINISH(s, s->err);
    ox_seq_bind(s, &f->seal, "bucket.fence.strand");
    bp_seal_now(f->index, &f->seal);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step fencer_await_rows(struct ox_seq *s)
{
    struct fencer *f = bp_job_of(s);
    OX_CRASHPOINT(s->loop, "bucket.rows.after_fence");
    fencer_end_turn(f);
    ox_seq_bind(s, &f->seal, "bucket.fence.rows");
    bp_await_rows(f->index, &f->seal);
    return OX_WAIT(s, fencer_rows_awaited);
}

static enum ox_err fencer_raise_change(struct ox_meta_update *u)
{
    return u->exists ? ox_meta_update_put(u, ox_buf_empty()) : OX_OK;
}

static ox_step fencer_raise(struct ox_seq *s)
{
    struct fencer *f = bp_job_of(s);
    OX_CLEANUP(ox_free_ptr)
    char *path = bp_journal_path(f->job.place, "writers", f->index->journal);
    ox_seq_bind(s, &f->update.op, "bucket.fence.raise");
    ox_meta_update(f->job.place->meta, &f->update, path, fencer_raise_change);
    return OX_THEN(s, fencer_await_rows);
}

static enum ox_err fencer_list_change(struct ox_meta_update *u)
{
    OX_CLEANUP(bp_journal_node_fini)
    struct bp_journal_node node = {0};
    enum ox_err err = bp_journal_node_decode(u->value, &node);
    if (err != OX_OK || !bp_journal_node_takes_commits(&node))
        return err;
    *OX_APPEND(node.fenced, node.fenced_count, node.fenced_cap) = CONTAINER_OF(u, struct fencer, update)->ledger.nonce;
    return ox_meta_update_put(u, bp_journal_node_encode(&node));
}

// The transaction checks the version of the journal's node, so the cut is the head at the moment of the fence.
static enum ox_err fencer_change(struct bp_edit *e)
{
    const struct fencer *f = CONTAINER_OF(e, struct fencer, edit);
    if (e->node.state != BP_OPEN)
        return OX_OK;
    e->node.state = BP_FENCED;
    e->node.cut = f->head;
    e->action = BP_PUT;
    e->extra = (struct ox_meta_step){OX_META_PUT, f->path, f->value, .expected = f->get.stat.version};
    return OX_OK;
}

static ox_step fencer_written(struct ox_seq *s)
{
    struct fencer *f = bp_job_of(s);
    ox_buf_unref(&f->value);
    bp_node_fini(&f->edit.node);
    return s->err == OX_E_BAD_VERSION ? OX_GOTO(s, fencer_read) : OX_FINISH(s, s->err);
}

static ox_step fencer_write(struct ox_seq *s)
{
    struct fencer *f = bp_job_of(s);
    OX_CLEANUP(bp_journal_node_fini)
    struct bp_journal_node node = {0};
    enum ox_err err = s->err == OX_OK || s->err == OX_E_NOT_FOUND ? bp_journal_node_decode(f->get.value, &node) : s->err;
    ox_buf_unref(&f->get.value);
    if (err != OX_OK || node.sealed)
        return OX_FINISH(s, err);
    if (bp_journal_node_needs_rows(&node) && !f->rows_uploaded) {
        bp_journal_update(&f->job, &f->update, f->index->journal, fencer_list_change);
        return OX_THEN(s, fencer_raise);
    }
    *OX_APPEND(node.fenced, node.fenced_count, node.fenced_cap) = f->ledger.nonce;
    f->head = node.head;
    f->value = bp_journal_node_encode(&node);
    ox_seq_bind(s, &f->edit.op, "bucket.fence.write");
    bp_edit(f->job.place, &f->edit, f->ledger, fencer_change);
    return OX_WAIT(s, fencer_written);
}

static ox_step fencer_read(struct ox_seq *s)
{
    struct fencer *f = bp_job_of(s);
    ox_seq_bind(s, &f->get.op, "bucket.fence.read");
    ox_meta_get(f->job.place->meta, &f->get, f->path);
    return OX_WAIT(s, fencer_write);
}

static ox_step fencer_seal_tried(struct ox_seq *s)
{
    return s->err == OX_E_BUSY ? OX_GOTO(s, fencer_queue) : OX_FINISH(s, s->err);
}

static ox_step fencer_begin(struct ox_seq *s)
{
    struct fencer *f = bp_job_of(s);
    ox_seq_bind(s, &f->seal, "bucket.fence.seal");
    bp_seal_unless_at_work(f->index, &f->seal);
    return OX_WAIT(s, fencer_seal_tried);
}

static void fencer_fini(struct bp_job *job)
{
    struct fencer *f = CONTAINER_OF(job, struct fencer, job);
    fencer_end_turn(f);
    bp_index_unref(&f->index);
    ox_free(f->path);
}

void bp_fence(struct bp_index *index, struct ox_op *op, struct bp_ref ledger)
{
    struct fencer *f = bp_job_start(index->place, sizeof *f, op, "bucket.fence", fencer_begin, fencer_fini);
    f->index = bp_index_ref(index->place, index->journal);
    f->ledger = ledger;
    f->path = bp_journal_path(index->place, "journals", index->journal);
}
