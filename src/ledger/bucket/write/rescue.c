// rescue.c - turns the rows of a journal without a writer into its last object.
#include "ledger/bucket/write/rescue.h"

#include <inttypes.h>

#include "ledger/bucket/core/lease.h"
#include "ledger/bucket/core/outdate.h"
#include "ledger/bucket/write/share.h"
#include "metastore/rows.h"
#include "metastore/settle.h"

struct rescue {
    struct bp_job job;
    uint64_t journal;
    struct bp_journal_node node; // as last read
    struct ox_meta_update update;
    struct ox_meta_del fence;
    struct ox_rows_call rows, table;

    bool salvages;
    uint32_t head;        // after which the rows were read
    struct ox_buf object; // empty if there were none
    char key[BP_KEY_BYTES];
    struct ox_op step;
    struct ox_bucket_call put;
};

static enum ox_err rescue_decode(struct ox_meta_update *u)
{
    struct rescue *r = CONTAINER_OF(u, struct rescue, update);
    bp_journal_node_fini(&r->node);
    return bp_journal_node_decode(u->value, &r->node);
}

static void rescue_fini(struct bp_job *job)
{
    struct rescue *r = CONTAINER_OF(job, struct rescue, job);
    bp_journal_node_fini(&r->node);
    ox_rows_call_fini(&r->rows);
    ox_buf_unref(&r->object);
    ox_bucket_call_fini(&r->put);
}

static enum ox_err rescue_check(struct ox_meta_update *u)
{
    const struct rescue *r = CONTAINER_OF(u, struct rescue, update);
    enum ox_err err = rescue_decode(u);
    if (err != OX_OK || r->node.sealed)
        return err;
    return r->node.rows == BP_ROWS_STRANDED && r->node.head == r->head ? OX_OK : bp_journal_went_back(r->job.place);
}

static enum ox_err rescue_seal_change(struct ox_meta_update *u)
{
    struct rescue *r = CONTAINER_OF(u, struct rescue, update);
    enum ox_err err = rescue_check(u);
    if (err != OX_OK || r->node.sealed)
        return err;
    r->node.sealed = true;
    r->node.rows = r->object.len > 0 ? BP_ROWS_RESCUED : BP_ROWS_NONE;
    r->node.head = r->object.len > 0 ? bp_rescue_sequence(r->head) : r->head;
    return ox_meta_update_put(u, bp_journal_node_encode(&r->node));
}

static ox_step rescue_sealed(struct ox_seq *s)
{
    const struct rescue *r = bp_job_of(s);
    if (r->update.written && r->object.len > 0)
        ox_info(s->loop->log, "bucket.journal.rescued", "place=%s object=%s bytes=%zu", r->job.place->place.name,
                r->key, r->object.len);
    OX_CRASHPOINT(s->loop, "bucket.rescue.after_seal");
    return OX_FINISH(s, OX_OK);
}

static ox_step rescue_seal(struct ox_seq *s)
{
    struct rescue *r = bp_job_of(s);
    bp_journal_update(&r->job, &r->update, r->journal, rescue_seal_change);
    return OX_THEN(s, rescue_sealed);
}

static ox_step rescue_stored(struct ox_seq *s)
{
    struct rescue *r = bp_job_of(s);
    r->job.place->leased_requests--;
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    OX_CRASHPOINT(s->loop, "bucket.rescue.after_put");
    return OX_GOTO(s, rescue_seal);
}

static ox_step rescue_store(struct ox_seq *s)
{
    struct rescue *r = bp_job_of(s);
    struct bp_place *p = r->job.place;
    enum ox_err err = bp_writable(p, NULL);
    if (err != OX_OK)
        return OX_FINISH(s, err);
    if (!bp_lease_lasts(p, 0)) {
        ox_seq_bind(s, &r->step, "bucket.rescue.lease");
        bp_lease_await(p, &r->step);
        return OX_THEN(s, rescue_store);
    }
    bp_journal_key(r->key, r->journal, bp_rescue_sequence(r->head));
    r->put = (struct ox_bucket_call){.traffic = OX_BUCKET_APPEND, .key = r->key, .timeout_ns = p->config.write_timeout_ns};
    ox_seq_bind(s, &r->put.op, "bucket.rescue.put");
    ox_bucket_put(p->bucket, &r->put, &r->object, 1);
    p->leased_requests++;
    return OX_WAIT(s, rescue_stored);
}

// Adds the intact sections of a row. False if any part of it is damaged.
static bool rescue_add_row(const struct rescue *r, struct ox_buf row, struct bp_shares *shares)
{
    OX_CLEANUP(bp_footer_fini)
    struct bp_footer footer = {0};
    bool intact = bp_footer_decode(row, &footer) == OX_OK && footer.journal == r->journal && footer.object > r->head &&
                  footer.count > 0 && bp_footer_offset(&footer) + bp_envelope_bytes(row) == row.len;
    size_t before = shares->count;
    for (size_t i = 0; intact && i < footer.count; i++) {
        const struct bp_section *section = &footer.sections[i];
        struct ox_buf records = ox_buf_sub(row, section->extent.offset, section->extent.bytes);
        if (bp_records_valid(records, section->ledger.nonce, &section->extent))
            bp_shares_add_records(shares, section, records);
        ox_buf_unref(&records);
    }
    return intact && shares->count - before == footer.count;
}

static bool rescue_misses_rows(const struct rescue *r)
{
    return r->rows.count < r->node.row_count || r->table.object != r->node.table_id;
}

// False if a row is damaged or missing. Every release must make the same bytes, so large sections are not split.
static bool rescue_assemble(struct rescue *r)
{
    struct bp_shares shares = {.allows_gaps = r->salvages};
    struct bp_footer footer = {.journal = r->journal, .object = bp_rescue_sequence(r->head), .head = r->head};
    bool intact = !rescue_misses_rows(r) || r->salvages;
    for (size_t i = 0; intact && i < r->rows.count; i++)
        intact = rescue_add_row(r, r->rows.values[i], &shares) || r->salvages;
    intact = intact && (shares.count == 0 || bp_shares_sort(&shares));
    if (intact && shares.count > 0)
        r->object = bp_shares_assemble(&shares, ox_buf_empty(), &footer);
    bp_footer_fini(&footer);
    bp_shares_fini(&shares);
    ox_rows_call_fini(&r->rows);
    return intact;
}

// If the metadata forgot that the journal is stranded, its writer could reach the rescue object's sequence number.
static ox_step rescue_outdate(struct ox_seq *s)
{
    struct rescue *r = bp_job_of(s);
    if (r->node.sealed)
        return OX_FINISH(s, OX_OK);
    if (!rescue_assemble(r)) {
        ox_error(s->loop->log, "bucket.rows.damaged", "place=%s journal=%016" PRIx64 " hint=" OX_LOG_Q,
                 r->job.place->place.name, r->journal,
                 "rows of the table oxbow_rows are damaged or were deleted; stop all brokers, "
                 "and run oxbowd --restore-metadata");
        return OX_FINISH(s, OX_E_LEDGER_END_DAMAGED);
    }
    if (r->object.len == 0)
        return OX_GOTO(s, rescue_seal);
    ox_seq_bind(s, &r->step, "bucket.rescue.outdate");
    bp_outdate(r->job.place, &r->step);
    return OX_THEN(s, rescue_store);
}

// These rows are trimmed only after the seal. If that has not happened yet, the read has seen them all.
static ox_step rescue_confirm(struct ox_seq *s)
{
    struct rescue *r = bp_job_of(s);
    if (r->rows.count == 0 && !rescue_misses_rows(r))
        return OX_GOTO(s, rescue_seal);
    bp_journal_update(&r->job, &r->update, r->journal, rescue_check);
    return OX_THEN(s, rescue_outdate);
}

static ox_step rescue_identify_table(struct ox_seq *s)
{
    struct rescue *r = bp_job_of(s);
    if (r->node.table_id == 0)
        return OX_GOTO(s, rescue_confirm);
    r->table = (struct ox_rows_call){.kind = OX_ROWS_LAST, .journal = OX_ROWS_TABLE_ID};
    ox_seq_bind(s, &r->table.op, "bucket.rescue.table");
    ox_meta_rows(r->job.place->meta, &r->table);
    return OX_THEN(s, rescue_confirm);
}

static ox_step rescue_read(struct ox_seq *s)
{
    struct rescue *r = bp_job_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    OX_CRASHPOINT(s->loop, "bucket.rescue.after_fence");
    r->rows = (struct ox_rows_call){.kind = OX_ROWS_READ, .journal = r->journal, .object = r->head};
    ox_seq_bind(s, &r->rows.op, "bucket.rescue.read");
    ox_meta_rows(r->job.place->meta, &r->rows);
    return OX_THEN(s, rescue_identify_table);
}

static ox_step rescue_fence(struct ox_seq *s)
{
    struct rescue *r = bp_job_of(s);
    if (r->node.rows != BP_ROWS_STRANDED)
        return OX_FINISH(s, r->node.sealed ? OX_OK : OX_E_BUSY);
    OX_CRASHPOINT(s->loop, "bucket.rescue.before_fence");
    r->head = r->node.head;
    OX_CLEANUP(ox_free_ptr)
    char *path = bp_journal_path(r->job.place, "writers", r->journal);
    ox_seq_bind(s, &r->fence.op, "bucket.rescue.fence");
    ox_meta_del_settled(r->job.place->meta, &r->fence, path, OX_META_ANY);
    return OX_WAIT(s, rescue_read);
}

static ox_step rescue_begin(struct ox_seq *s)
{
    struct rescue *r = bp_job_of(s);
    bp_journal_update(&r->job, &r->update, r->journal, rescue_decode);
    return OX_THEN(s, rescue_fence);
}

void bp_rescue(struct bp_index *index, struct ox_op *op)
{
    struct rescue *r = bp_job_start(index->place, sizeof *r, op, "bucket.rescue", rescue_begin, rescue_fini);
    r->journal = index->journal;
}

void bp_salvage(struct bp_index *index, struct ox_op *op)
{
    struct rescue *r = bp_job_start(index->place, sizeof *r, op, "bucket.salvage", rescue_begin, rescue_fini);
    r->journal = index->journal;
    r->salvages = true;
}
