// writer.c - a writer's appends, its close and its release.
#include "ledger/bucket/write/writer.h"

#include "ledger/bucket/core/note.h"
#include "ledger/bucket/core/outdate.h"
#include "ledger/bucket/read/read.h"
#include "ledger/bucket/write/fence.h"

#define ENTRY_BYTES_MAX (1u << 30) // an object with such an entry still has 32-bit offsets

static struct bp_writer *writer_of(struct ox_ledger *handle)
{
    return CONTAINER_OF(handle, struct bp_writer, ledger.handle);
}

static bool writer_is_bulk(const struct bp_writer *w)
{
    return w->ledger.node.journal == 0;
}

static bool writer_is_drained(const struct bp_writer *w)
{
    if (w->err == OX_OK && w->ledger.kept_count > 0)
        return false;
    return ox_list_empty(&w->waiting) && ox_list_empty(&w->sent) && w->filling.bytes == 0 && !w->uploading;
}

struct bp_writer *bp_writer_find(const struct bp_place *p, uint64_t nonce)
{
    return CONTAINER_OR_NULL(ox_map_find_u64(&p->writers, nonce), struct bp_writer, node);
}

struct ox_append *bp_writer_pop(struct ox_list *appends)
{
    OX_ASSERT(!ox_list_empty(appends));
    return CONTAINER_OF(ox_list_pop_front(appends), struct ox_append, op.link);
}

void bp_writer_answer(struct bp_writer *w, struct ox_append *append, enum ox_err err)
{
    w->ledger.place->buffered_bytes -= bp_append_record_bytes(append);
    w->unanswered_bytes -= bp_append_record_bytes(append);
    ox_op_finish(&append->op, err);
}

void bp_writer_check_drained(struct bp_writer *w)
{
    if (writer_is_drained(w))
        ox_op_finish_all(&w->drained, OX_OK);
}

void bp_writer_stop(struct bp_writer *w, enum ox_err err)
{
    OX_ASSERT(err != OX_OK);
    if (w->err != OX_OK)
        return;
    w->err = err;
    ox_map_remove(&w->ledger.place->writers, &w->node);
    if (w->journal)
        bp_journal_detach(w);
    else
        bp_bulk_detach(w);
    ox_list_splice(&w->sent, &w->waiting);
    while (!ox_list_empty(&w->sent))
        bp_writer_answer(w, bp_writer_pop(&w->sent), err);
    bp_writer_check_drained(w);
}

// If the metadata lost a ledger unnoticed, it would use the id and the offsets again, and a later restore could not
// tell which entries count. So a ledger's first upload waits for the generation.
struct hold {
    struct bp_job job;
    struct bp_writer *writer;
    struct ox_op outdate;
};

static ox_step hold_begin(struct ox_seq *s)
{
    struct hold *h = bp_job_of(s);
    ox_seq_bind(s, &h->outdate, "bucket.hold.outdate");
    bp_outdate_creates(h->job.place, &h->outdate);
    return OX_WAIT(s, ox_seq_end);
}

static void hold_fini(struct bp_job *job)
{
    struct bp_writer *w = CONTAINER_OF(job, struct hold, job)->writer;
    enum ox_err err = job->seq.err;
    if (ox_remote_failed(err))
        bp_trouble(job->place, err, ox_err_text(err));
    if (err != OX_OK)
        bp_writer_stop(w, err);
    else if (w->err == OX_OK)
        bp_journal_admit(w);
    bp_ledger_unref(&w->ledger);
}

static void hold_start(struct bp_writer *w)
{
    struct hold *h = bp_job_start(bp_ledger_ref(&w->ledger)->place, sizeof *h, NULL, "bucket.hold", hold_begin, hold_fini);
    h->writer = w;
    w->is_held = true;
}

void bp_append(struct ox_ledger *handle, struct ox_append *op)
{
    struct bp_writer *w = writer_of(handle);
    if (!w->closing && ox_append_bytes(op) > ENTRY_BYTES_MAX)
        bp_writer_stop(w, OX_E_TOO_BIG);
    if (w->err != OX_OK || w->closing) {
        ox_op_finish(&op->op, w->err != OX_OK ? w->err : OX_E_CLOSED);
        return;
    }
    OX_ASSERT(op->entry == w->next_entry);
    uint32_t bytes = bp_append_record_bytes(op);
    w->next_entry++;
    w->ledger.place->buffered_bytes += bytes;
    w->unanswered_bytes += bytes;
    ox_list_push_back(&w->waiting, &op->op.link);
    if (writer_is_bulk(w))
        bp_bulk_advance(w);
    else if (op->entry == 0 && bp_has_generation(w->ledger.place))
        hold_start(w);
    else if (!w->is_held)
        bp_journal_notify(w, bytes);
}

// A close that is under way keeps the writer going, and stops it itself.
void bp_release(struct ox_ledger *handle)
{
    if (handle->writer && !writer_of(handle)->closing)
        bp_writer_stop(writer_of(handle), OX_E_SHUTDOWN);
    bp_ledger_take_back(bp_ledger_of(handle));
    bp_ledger_unref(bp_ledger_of(handle));
}

// ---- closing needs the bucket only for the entries of rows and for an end note

struct closer {
    struct bp_job job;
    struct bp_writer *writer;
    struct ox_ledger_close *op;
    struct bp_edit edit;
    struct ox_meta_update seal;
    struct ox_op note;
    bool written; // an attempt may have taken effect
};

static enum ox_err closer_change(struct bp_edit *e)
{
    struct closer *c = CONTAINER_OF(e, struct closer, edit);
    const struct bp_ledger *l = &c->writer->ledger;
    if (e->node.state == BP_CLOSED && c->written && e->node.last_entry == l->handle.info.last_entry)
        return OX_OK;
    if (e->node.state != BP_OPEN)
        return OX_E_FENCED;
    if (l->index)
        (void)bp_index_fill_tail(l->index, &e->node, UINT32_MAX);
    if (bp_node_end(&e->node) > l->handle.info.last_entry + 1) // someone else has given the ledger entries
        return OX_E_FENCED;
    e->node.state = BP_CLOSED;
    e->node.last_entry = l->handle.info.last_entry;
    e->node.length = l->handle.info.length;
    e->action = BP_PUT;
    c->written = true;
    return OX_OK;
}

static ox_step closer_written(struct ox_seq *s)
{
    struct closer *c = bp_job_of(s);
    struct bp_ledger *l = &c->writer->ledger;
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err == OX_E_NO_LEDGER ? OX_E_FENCED : s->err);
    bp_ledger_take_node(l, &c->edit.node);
    bp_index_unref(&l->index);
    l->handle.info.state = OX_LEDGER_CLOSED;
    return OX_FINISH(s, OX_OK);
}

static ox_step closer_edit(struct ox_seq *s)
{
    struct closer *c = bp_job_of(s);
    ox_seq_bind(s, &c->edit.op, "bucket.close.write");
    bp_edit(c->job.place, &c->edit, c->writer->ledger.ref, closer_change);
    return OX_WAIT(s, closer_written);
}

static ox_step closer_note_seal(struct ox_seq *s)
{
    struct closer *c = bp_job_of(s);
    ox_seq_bind(s, &c->note, "bucket.close.seal");
    bp_note_owe(c->job.place, &c->note, c->writer->seal);
    return OX_THEN(s, closer_edit);
}

static enum ox_err closer_seal_change(struct ox_meta_update *u)
{
    uint32_t head = CONTAINER_OF(u, struct closer, seal)->writer->seal.object;
    OX_CLEANUP(bp_journal_node_fini)
    struct bp_journal_node node = {0};
    if (bp_journal_node_decode(u->value, &node) != OX_OK || node.head < head) // the journal reports these
        return OX_OK;
    return node.head > head || node.rows == BP_ROWS_STRANDED ? OX_E_FENCED : bp_seal_change(u, head, head, 0);
}

// Failed entries are void only once the journal is sealed before them. Another broker's seal would commit them.
static ox_step closer_seal(struct ox_seq *s)
{
    struct closer *c = bp_job_of(s);
    if (c->writer->seal.journal == 0)
        return OX_GOTO(s, closer_edit);
    bp_journal_update(&c->job, &c->seal, c->writer->seal.journal, closer_seal_change);
    return OX_THEN(s, closer_note_seal);
}

// Readers may have seen every committed entry, so the writer closes only if it knows that it has acknowledged them all.
static ox_step closer_write(struct ox_seq *s)
{
    struct closer *c = bp_job_of(s);
    struct bp_writer *w = c->writer;
    if (!writer_is_drained(w))
        return OX_PARK(s, &w->drained, OX_FOREVER, closer_write);
    bp_writer_stop(w, OX_E_CLOSED);
    if (w->ledger.handle.info.state == OX_LEDGER_CLOSED)
        return OX_FINISH(s, OX_OK);
    if (w->err == OX_E_FENCED || (writer_is_bulk(w) && w->err != OX_E_CLOSED))
        return OX_FINISH(s, w->err);
    if (w->in_doubt)
        return OX_FINISH(s, OX_E_UNKNOWN_OUTCOME);
    if (w->err != OX_E_CLOSED || !bp_end_is_noted(&w->ledger.node.custom))
        return OX_GOTO(s, closer_seal);
    ox_seq_bind(s, &c->note, "bucket.close.note");
    bp_note(c->job.place, &c->note, (struct bp_key){BP_KEY_END, .ledger = w->ledger.ref, .entry = w->next_entry});
    return OX_THEN(s, closer_edit);
}

static void closer_fini(struct bp_job *job)
{
    struct closer *c = CONTAINER_OF(job, struct closer, job);
    c->op->last_entry = c->writer->ledger.handle.info.last_entry;
    c->op->length = c->writer->ledger.handle.info.length;
    bp_node_fini(&c->edit.node);
    bp_ledger_unref(&c->writer->ledger);
}

void bp_close(struct ox_ledger *handle, struct ox_ledger_close *op)
{
    struct bp_writer *w = writer_of(handle);
    struct closer *c =
        bp_job_busy(bp_job_start(w->ledger.place, sizeof *c, &op->op, "bucket.close", closer_write, closer_fini));
    (void)bp_ledger_ref(&w->ledger);
    c->writer = w;
    c->op = op;
    w->closing = true;
    if (writer_is_bulk(w))
        bp_bulk_advance(w);
    else if (w->journal && !writer_is_drained(w))
        bp_journal_hurry(w);
}
