// create.c - creates a ledger. Its writer exists before its node does, so that no fence can miss it.
#include "ledger/bucket/core/note.h"
#include "ledger/bucket/core/outdate.h"
#include "ledger/bucket/read/read.h"
#include "ledger/bucket/write/writer.h"

struct creator {
    struct bp_job job;
    struct bp_writer *writer;
    struct ox_ledger_create *op;
    bool bulk;
    struct ox_op step;
    struct bp_edit edit;
};

static enum ox_err creator_change(struct bp_edit *e)
{
    const struct bp_node *node = &CONTAINER_OF(e, struct creator, edit)->writer->ledger.node;
    if (e->exists)
        return e->node.nonce == node->nonce ? OX_OK : OX_E_LEDGER_EXISTS;
    e->node = (struct bp_node){.nonce = node->nonce, .journal = node->journal, .after = node->after, .last_entry = -1};
    ox_kv_copy(&e->node.custom, &node->custom);
    e->action = BP_PUT;
    return OX_OK;
}

static ox_step creator_written(struct ox_seq *s)
{
    struct creator *c = bp_job_of(s);
    if (s->err != OX_OK) // a node that cannot be decoded takes the id, too
        return OX_FINISH(s, s->err == OX_E_CORRUPT || s->err == OX_E_UNSUPPORTED ? OX_E_LEDGER_EXISTS : s->err);
    if (bp_stopping(c->job.place))
        return OX_FINISH(s, OX_E_SHUTDOWN);
    bp_outdate_note_create(c->job.place);
    c->op->ledger = bp_ledger_hand_out(&c->writer->ledger, true);
    return OX_FINISH(s, OX_OK);
}

static ox_step creator_write(struct ox_seq *s)
{
    struct creator *c = bp_job_of(s);
    c->edit.may_create = c->edit.is_new = true;
    ox_seq_bind(s, &c->edit.op, "bucket.create.write");
    bp_edit(c->job.place, &c->edit, (struct bp_ref){.id = c->writer->ledger.ref.id}, creator_change);
    return OX_WAIT(s, creator_written);
}

static ox_step creator_attach(struct ox_seq *s)
{
    struct creator *c = bp_job_of(s);
    if (bp_stopping(c->job.place))
        return OX_FINISH(s, OX_E_SHUTDOWN);
    ox_seq_bind(s, &c->step, "bucket.create.attach");
    bp_journal_attach(c->writer, &c->step);
    return OX_THEN(s, creator_write);
}

static ox_step creator_begin(struct ox_seq *s)
{
    struct creator *c = bp_job_of(s);
    enum ox_err err = bp_stopping(c->job.place) ? OX_E_SHUTDOWN : bp_writable(c->job.place, NULL);
    if (err != OX_OK || c->writer->ledger.ref.id < 0)
        return OX_FINISH(s, err != OX_OK ? err : OX_E_INVALID);
    if (c->bulk)
        return OX_GOTO(s, creator_write);
    ox_seq_bind(s, &c->step, "bucket.create.notes");
    bp_notes_settle(c->job.place, &c->step);
    return OX_THEN(s, creator_attach);
}

static void creator_fini(struct bp_job *job)
{
    struct creator *c = CONTAINER_OF(job, struct creator, job);
    bp_node_fini(&c->edit.node);
    if (job->seq.err != OX_OK) {
        bp_writer_stop(c->writer, job->seq.err);
        bp_ledger_unref(&c->writer->ledger);
    }
}

static struct bp_writer *creator_new_writer(struct bp_place *p, int64_t id, const struct ox_kv *custom)
{
    struct bp_ledger *l = bp_ledger_new(p, sizeof(struct bp_writer), (struct bp_ref){id, bp_random(p)});
    struct bp_writer *w = CONTAINER_OF(l, struct bp_writer, ledger);
    l->node = (struct bp_node){.nonce = l->ref.nonce, .last_entry = -1};
    if (custom)
        ox_kv_copy(&l->node.custom, custom);
    ox_list_init(&w->waiting);
    ox_list_init(&w->drained);
    ox_list_init(&w->amenders);
    ox_list_init(&w->sent);
    ox_map_put_u64(&p->writers, &w->node, l->ref.nonce);
    return w;
}

void bp_create(struct ox_place *place, struct ox_ledger_create *op, int64_t id, const struct ox_kv *custom)
{
    struct bp_place *p = bp_place_of(place);
    struct creator *c = bp_job_busy(bp_job_start(p, sizeof *c, &op->op, "bucket.create", creator_begin, creator_fini));
    c->writer = creator_new_writer(p, id, custom);
    c->op = op;
    c->bulk = op->placement->bulk;
}
