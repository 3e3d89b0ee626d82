// fence.c - both kinds of fence change the journal's node, so that the writer's next compare-and-set fails.
#include "ledger/bucket/write/fence.h"

#include "ledger/bucket/core/edit.h"

// ---- a whole journal

struct sealer {
    struct bp_job job;
    uint64_t journal;
    struct ox_meta_get get;
    struct ox_meta_update update;
};

enum ox_err bp_seal_change(struct ox_meta_update *u)
{
    OX_CLEANUP(bp_journal_node_fini)
    struct bp_journal_node node = {0};
    enum ox_err err = bp_journal_node_decode(u->value, &node);
    if (err != OX_OK || node.sealed)
        return err;
    node.sealed = true;
    return ox_meta_update_put(u, bp_journal_node_encode(&node));
}

static ox_step sealer_seal(struct ox_seq *s)
{
    struct sealer *c = bp_job_of(s);
    ox_buf_unref(&c->get.value);
    if (s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err == OX_OK ? OX_E_BUSY : s->err);
    bp_journal_update(&c->job, &c->update, c->journal, bp_seal_change);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step sealer_find_writer(struct ox_seq *s)
{
    struct sealer *c = bp_job_of(s);
    OX_CLEANUP(ox_free_ptr)
    char *path = bp_journal_path(c->job.place, "writers", c->journal);
    ox_seq_bind(s, &c->get.op, "bucket.seal.writer");
    ox_meta_get(c->job.place->meta, &c->get, path);
    return OX_WAIT(s, sealer_seal);
}

void bp_seal_abandoned(struct bp_index *index, struct ox_op *op)
{
    if (index->state.sealed) {
        ox_op_complete(op, OX_OK);
        return;
    }
    struct sealer *c = bp_job_start(index->place, sizeof *c, op, "bucket.seal", sealer_find_writer, NULL);
    c->journal = index->journal;
}

// ---- one ledger

struct fencer {
    struct bp_job job;
    struct bp_index *index;
    struct bp_ref ledger;
    bool leading; // it has its turn, or is queued for it
    char *path;   // of the journal's node
    struct ox_op seal;
    struct ox_meta_get get;
    uint32_t head;       // as read
    struct ox_buf value; // the journal's node with the ledger on its fenced list
    struct bp_edit edit;
};

static ox_step fencer_read(struct ox_seq *s);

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

// The fences of one process take turns, because all but one would lose each compare-and-set.
static ox_step fencer_queue(struct ox_seq *s)
{
    struct fencer *f = bp_job_of(s);
    if (s->err != OX_E_BUSY)
        return OX_FINISH(s, s->err);
    f->leading = true;
    if (f->index->fencing)
        return OX_PARK(s, &f->index->fencers, OX_FOREVER, fencer_read);
    f->index->fencing = true;
    return OX_GOTO(s, fencer_read);
}

static ox_step fencer_begin(struct ox_seq *s)
{
    struct fencer *f = bp_job_of(s);
    ox_seq_bind(s, &f->seal, "bucket.fence.seal");
    bp_seal_abandoned(f->index, &f->seal);
    return OX_WAIT(s, fencer_queue);
}

static void fencer_fini(struct bp_job *job)
{
    struct fencer *f = CONTAINER_OF(job, struct fencer, job);
    if (f->leading && ox_list_empty(&f->index->fencers))
        f->index->fencing = false;
    else if (f->leading)
        ox_op_finish(CONTAINER_OF(ox_list_pop_front(&f->index->fencers), struct ox_op, link), OX_OK);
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
