// bulk.c - a copier's ledger goes straight into chunks. One chunk fills while the one before it is uploaded.
#include "ledger/bucket/core/outdate.h"
#include "ledger/bucket/write/writer.h"

#define SLAB_BYTES (256u << 10)
#define SMALL_RECORD_BYTES (SLAB_BYTES / 8)

struct shipment {
    struct bp_job job;
    struct bp_writer *writer;
    struct bp_chunk chunk;
    int64_t basis; // see bp_chunks_record
    struct ox_op upload;
    struct bp_edit edit;
};

static enum ox_err shipment_change(struct bp_edit *e)
{
    const struct shipment *m = CONTAINER_OF(e, struct shipment, edit);
    bool is_fenced = e->node.state != BP_OPEN && e->node.state != BP_DELETING;
    return is_fenced ? OX_E_FENCED : bp_chunks_record(e, m->basis, &m->chunk.blocks);
}

static ox_step shipment_discarded(struct ox_seq *s)
{
    return OX_FINISH(s, OX_E_FENCED);
}

// The ledger's deletion has missed this chunk, which the node did not list yet.
static ox_step shipment_discard(struct shipment *m)
{
    struct bp_keys keys = {0};
    bp_chunks_add_keys(&keys, m->writer->ledger.ref, &m->chunk.blocks);
    ox_seq_bind(&m->job.seq, &m->upload, "bucket.bulk.discard");
    bp_delete_objects(m->job.place, &m->upload, &keys);
    return OX_WAIT(&m->job.seq, shipment_discarded);
}

static ox_step shipment_recorded(struct ox_seq *s)
{
    struct shipment *m = bp_job_of(s);
    struct bp_ledger *l = &m->writer->ledger;
    if (s->err != OX_OK)
        return s->err == OX_E_NO_LEDGER ? shipment_discard(m) : OX_FINISH(s, s->err);
    bp_ledger_take_node(l, &m->edit.node);
    l->handle.info.last_entry = bp_extents_end(&m->chunk.blocks) - 1;
    l->handle.info.length += bp_extents_length(&m->chunk.blocks);
    return OX_FINISH(s, OX_OK);
}

static ox_step shipment_record(struct ox_seq *s)
{
    struct shipment *m = bp_job_of(s);
    OX_CRASHPOINT(s->loop, "bucket.bulk.after_upload");
    ox_seq_bind(s, &m->edit.op, "bucket.bulk.record");
    bp_edit(m->job.place, &m->edit, m->writer->ledger.ref, shipment_change);
    return OX_WAIT(s, shipment_recorded);
}

// The copier reads the whole ledger back, so the chunk is not compared here.
static ox_step shipment_upload(struct ox_seq *s)
{
    struct shipment *m = bp_job_of(s);
    const struct bp_ledger *l = &m->writer->ledger;
    m->basis = bp_extents_end(&l->node.packed);
    ox_seq_bind(s, &m->upload, "bucket.bulk.upload");
    bp_chunk_upload(m->job.place, &m->upload, &m->chunk, l->ref, &l->node.custom, false);
    return OX_THEN(s, shipment_record);
}

static ox_step shipment_begin(struct ox_seq *s)
{
    struct shipment *m = bp_job_of(s);
    if (m->writer->ledger.node.packed.count > 0)
        return OX_GOTO(s, shipment_upload);
    ox_seq_bind(s, &m->upload, "bucket.bulk.outdate");
    bp_outdate_bulk(m->job.place, &m->upload, m->writer->ledger.ref.id);
    return OX_THEN(s, shipment_upload);
}

static void shipment_fini(struct bp_job *job)
{
    struct shipment *m = CONTAINER_OF(job, struct shipment, job);
    struct bp_writer *w = m->writer;
    job->place->buffered_bytes -= m->chunk.bytes;
    bp_chunk_fini(&m->chunk);
    bp_node_fini(&m->edit.node);
    w->uploading = false;
    if (job->seq.err != OX_OK)
        bp_writer_stop(w, job->seq.err);
    bp_bulk_advance(w);
    bp_writer_check_drained(w);
    bp_ledger_unref(&w->ledger);
}

static void bulk_ship(struct bp_writer *w)
{
    struct shipment *m = bp_job_start(w->ledger.place, sizeof *m, NULL, "bucket.bulk", shipment_begin, shipment_fini);
    (void)bp_ledger_ref(&w->ledger);
    m->writer = w;
    m->chunk = w->filling;
    w->filling = (struct bp_chunk){0};
    w->uploading = true;
}

// Small records share slabs, in which the chunk joins them into one part.
static struct ox_buf bulk_allocate(struct bp_writer *w, uint32_t bytes, uint8_t **ret_data)
{
    if (bytes > SMALL_RECORD_BYTES)
        return ox_buf_new(bytes, ret_data);
    if (!w->slab || w->slab->used + bytes > w->slab->size) {
        if (w->slab)
            ox_slab_unref(w->slab);
        w->slab = ox_slab_new(SLAB_BYTES);
    }
    *ret_data = w->slab->data + w->slab->used;
    w->slab->used += bytes;
    return (struct ox_buf){ox_slab_ref(w->slab), *ret_data, bytes};
}

static void bulk_buffer(struct bp_writer *w, struct ox_append *append)
{
    struct bp_place *p = w->ledger.place;
    uint8_t *to;
    struct ox_buf record = bulk_allocate(w, bp_append_record_bytes(append), &to);
    (void)bp_record_put(to, w->ledger.ref.nonce, append);
    p->buffered_bytes += record.len;
    bp_chunk_add(&w->filling, p->config.block_bytes, append->entry, 1, record);
    bp_writer_answer(w, append, OX_OK);
}

void bp_bulk_advance(struct bp_writer *w)
{
    uint32_t chunk_bytes = w->ledger.place->config.chunk_bytes;
    for (;;) {
        while (w->filling.bytes < chunk_bytes && !ox_list_empty(&w->waiting))
            bulk_buffer(w, bp_writer_pop(&w->waiting));
        if (w->uploading || w->filling.bytes < (w->closing ? 1 : chunk_bytes))
            return;
        bulk_ship(w);
    }
}

void bp_bulk_detach(struct bp_writer *w)
{
    w->ledger.place->buffered_bytes -= w->filling.bytes;
    bp_chunk_fini(&w->filling);
    if (w->slab)
        ox_slab_unref(w->slab);
    w->slab = NULL;
}
