// seal.c - ends a whole journal whose writer is gone, after the last object that it may have acknowledged.
#include <inttypes.h>

#include "ledger/bucket/core/note.h"
#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/core/outdate.h"
#include "ledger/bucket/write/fence.h"
#include "ledger/bucket/write/rescue.h"

#define COMMIT_WAIT_NS (50 * OX_MS)
#define COMMIT_WAITS_MAX 40u

struct sealer {
    struct bp_job job;
    struct bp_index *index;
    bool leading;          // it has set index->sealing
    bool for_fence;        // a writer that is registered must also show that it is at work
    uint32_t waits;        // for its next commit
    uint32_t head, stored; // the last object that was committed, and the last that is known to be stored
    bool has_rows;         // as its node has last said
    uint32_t seen_head;    // with rows: the highest head that a stored object's footer shows
    struct ox_meta_get get;
    struct bp_get probe;
    struct ox_op step;
    struct ox_meta_update update;
};

static ox_step sealer_probe(struct ox_seq *s);

enum ox_err bp_seal_change(struct ox_meta_update *u, uint32_t stored, uint32_t needed, uint32_t row_count)
{
    OX_CLEANUP(bp_journal_node_fini)
    struct bp_journal_node node = {0};
    enum ox_err err = bp_journal_node_decode(u->value, &node);
    if (err != OX_OK || !bp_journal_node_takes_commits(&node))
        return err;
    node.head = OX_MAX(node.head, stored);
    node.sealed = node.rows == BP_ROWS_NONE || needed <= node.head;
    node.rows = node.sealed ? BP_ROWS_NONE : BP_ROWS_STRANDED;
    node.row_count = row_count;
    return ox_meta_update_put(u, bp_journal_node_encode(&node));
}

// Stored objects make up for lost commits, but not for the rows that were lost with them. Only a restore can list those.
static enum ox_err sealer_change(struct ox_meta_update *u)
{
    struct sealer *c = CONTAINER_OF(u, struct sealer, update);
    OX_CLEANUP(bp_journal_node_fini)
    struct bp_journal_node node = {0};
    c->has_rows = bp_journal_node_decode(u->value, &node) == OX_OK && bp_journal_node_needs_rows(&node);
    if (c->has_rows && c->seen_head > node.head)
        return bp_journal_went_back(c->job.place);
    return bp_seal_change(u, c->stored, UINT32_MAX, 0);
}

static enum ox_err sealer_take_head(struct ox_meta_update *u)
{
    OX_CLEANUP(bp_journal_node_fini)
    struct bp_journal_node node = {0};
    enum ox_err err = bp_journal_node_decode(u->value, &node);
    CONTAINER_OF(u, struct sealer, update)->head = node.head;
    return err != OX_OK || node.sealed ? err : OX_E_DISCONNECTED;
}

static ox_step sealer_owe(struct ox_seq *s)
{
    struct sealer *c = bp_job_of(s);
    ox_seq_bind(s, &c->step, "bucket.seal.owe");
    bp_note_owe(c->job.place, &c->step, (struct bp_key){BP_KEY_SEALED, c->head, .journal = c->index->journal});
    return OX_WAIT(s, ox_seq_end);
}

// The recoveries would owe the note too. Its advance of the generation would then queue up behind all their writes.
static ox_step sealer_end(struct ox_seq *s)
{
    struct sealer *c = bp_job_of(s);
    if (!c->for_fence)
        return OX_FINISH(s, OX_OK);
    bp_journal_update(&c->job, &c->update, c->index->journal, sealer_take_head);
    return OX_THEN(s, sealer_owe);
}

static ox_step sealer_rescue(struct ox_seq *s)
{
    struct sealer *c = bp_job_of(s);
    ox_seq_bind(s, &c->step, "bucket.seal.rescue");
    bp_rescue(c->index, &c->step);
    return OX_THEN(s, sealer_end);
}

static ox_step sealer_sealed(struct ox_seq *s)
{
    struct sealer *c = bp_job_of(s);
    if (c->update.written && c->stored > c->head)
        ox_info(s->loop->log, "bucket.journal.extended", "place=%s journal=%016" PRIx64 " objects=%" PRIu32,
                c->job.place->place.name, c->index->journal, c->stored - c->head);
    return c->has_rows ? OX_GOTO(s, sealer_rescue) : OX_GOTO(s, sealer_end);
}

static ox_step sealer_probed(struct ox_seq *s)
{
    struct sealer *c = bp_job_of(s);
    ox_buf_unref(&c->probe.data);
    c->seen_head = OX_MAX(c->seen_head, c->probe.footer.head);
    bp_footer_fini(&c->probe.footer);
    if (s->err == OX_OK || (c->has_rows && s->err == OX_E_CORRUPT)) {
        c->stored++;
        return OX_GOTO(s, sealer_probe);
    }
    if (s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    bp_journal_update(&c->job, &c->update, c->index->journal, sealer_change);
    return OX_THEN(s, sealer_sealed);
}

// An object after the head may have been acknowledged, because a commit that the metadata store has lost looks the same
// as one that was never made.
static ox_step sealer_probe(struct ox_seq *s)
{
    struct sealer *c = bp_job_of(s);
    c->probe = (struct bp_get){.traffic = OX_BUCKET_READ};
    bp_journal_key(c->probe.key, c->index->journal, c->stored + 1);
    ox_seq_bind(s, &c->probe.op, "bucket.seal.probe");
    if (c->has_rows)
        bp_get_footer(c->job.place, &c->probe);
    else
        bp_get_range(c->job.place, &c->probe, 0, 1);
    return OX_WAIT(s, sealer_probed);
}

static ox_step sealer_node_read(struct ox_seq *s)
{
    struct sealer *c = bp_job_of(s);
    OX_CLEANUP(bp_journal_node_fini)
    struct bp_journal_node node = {0};
    enum ox_err err = s->err == OX_OK || s->err == OX_E_NOT_FOUND ? bp_journal_node_decode(c->get.value, &node) : s->err;
    ox_buf_unref(&c->get.value);
    c->head = c->stored = node.head;
    c->has_rows = bp_journal_node_needs_rows(&node);
    if (c->for_fence && c->has_rows && bp_has_generation(c->job.place)) // the index can load during the rescue
        bp_index_skim(c->index, NULL);
    if (node.rows == BP_ROWS_STRANDED)
        return OX_GOTO(s, sealer_rescue);
    return err != OX_OK || node.sealed ? OX_FINISH(s, err) : OX_GOTO(s, sealer_probe);
}

// The recoveries of all the journal's ledgers share one seal.
static ox_step sealer_read_node(struct ox_seq *s)
{
    struct sealer *c = bp_job_of(s);
    if (c->index->sealing)
        return OX_PARK(s, &c->index->sealers, OX_FOREVER, ox_seq_end);
    c->leading = c->index->sealing = true;
    OX_CLEANUP(ox_free_ptr)
    char *path = bp_journal_path(c->job.place, "journals", c->index->journal);
    ox_seq_bind(s, &c->get.op, "bucket.seal.node");
    ox_meta_get(c->job.place->meta, &c->get, path);
    return OX_WAIT(s, sealer_node_read);
}

// ---- a writer that has died stays registered until its session ends
//
// Suppose that it has acknowledged object 42, and that a failover has taken the head back to 41. A cut at 41 would void
// those entries. So if 42 is stored and the writer does not commit it soon, its journal is sealed after 42.

static ox_step writer_read_head(struct ox_seq *s);

static ox_step writer_probed(struct ox_seq *s)
{
    struct sealer *c = bp_job_of(s);
    ox_buf_unref(&c->probe.data);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_E_BUSY : s->err);
    return OX_GOTO(s, writer_read_head);
}

static ox_step writer_head_read(struct ox_seq *s)
{
    struct sealer *c = bp_job_of(s);
    OX_CLEANUP(bp_journal_node_fini)
    struct bp_journal_node node = {0};
    enum ox_err err = s->err == OX_OK || s->err == OX_E_NOT_FOUND ? bp_journal_node_decode(c->get.value, &node) : s->err;
    ox_buf_unref(&c->get.value);
    if (err != OX_OK || node.sealed)
        return OX_FINISH(s, err);
    if (c->waits++ == 0) {
        c->head = node.head;
        c->probe = (struct bp_get){.traffic = OX_BUCKET_READ};
        bp_journal_key(c->probe.key, c->index->journal, node.head + 1);
        ox_seq_bind(s, &c->probe.op, "bucket.fence.probe");
        bp_get_range(c->job.place, &c->probe, 0, 1);
        return OX_WAIT(s, writer_probed);
    }
    if (node.head > c->head)
        return OX_FINISH(s, OX_E_BUSY);
    return c->waits > COMMIT_WAITS_MAX ? OX_GOTO(s, sealer_read_node) : OX_SLEEP(s, COMMIT_WAIT_NS, writer_read_head);
}

static ox_step writer_read_head(struct ox_seq *s)
{
    struct sealer *c = bp_job_of(s);
    OX_CLEANUP(ox_free_ptr)
    char *path = bp_journal_path(c->job.place, "journals", c->index->journal);
    ox_seq_bind(s, &c->get.op, "bucket.fence.head");
    ox_meta_get(c->job.place->meta, &c->get, path);
    return OX_WAIT(s, writer_head_read);
}

static ox_step sealer_writer_read(struct ox_seq *s)
{
    struct sealer *c = bp_job_of(s);
    const struct bp_place *p = c->job.place;
    ox_buf_unref(&c->get.value);
    if (s->err != OX_OK)
        return s->err == OX_E_NOT_FOUND ? OX_GOTO(s, sealer_read_node) : OX_FINISH(s, s->err);
    bool may_be_dead = bp_has_generation(p) && c->get.stat.ephemeral_session != p->meta->session_id;
    return c->for_fence && may_be_dead ? OX_GOTO(s, writer_read_head) : OX_FINISH(s, OX_E_BUSY);
}

static ox_step sealer_find_writer(struct ox_seq *s)
{
    struct sealer *c = bp_job_of(s);
    OX_CLEANUP(ox_free_ptr)
    char *path = bp_journal_path(c->job.place, "writers", c->index->journal);
    ox_seq_bind(s, &c->get.op, "bucket.seal.writer");
    ox_meta_get(c->job.place->meta, &c->get, path);
    return OX_WAIT(s, sealer_writer_read);
}

static void sealer_fini(struct bp_job *job)
{
    struct sealer *c = CONTAINER_OF(job, struct sealer, job);
    if (c->leading) {
        c->index->sealing = false;
        ox_op_finish_all(&c->index->sealers, job->seq.err);
    }
    bp_index_unref(&c->index);
}

static void sealer_start(struct bp_index *index, struct ox_op *op, ox_step_fn first, bool for_fence)
{
    if (index->state.sealed) {
        ox_op_complete(op, OX_OK);
        return;
    }
    struct sealer *c = bp_job_start(index->place, sizeof *c, op, "bucket.seal", first, sealer_fini);
    c->index = bp_index_ref(index->place, index->journal);
    c->for_fence = for_fence;
}

void bp_seal_abandoned(struct bp_index *index, struct ox_op *op)
{
    sealer_start(index, op, sealer_find_writer, false);
}

void bp_seal_unless_at_work(struct bp_index *index, struct ox_op *op)
{
    sealer_start(index, op, sealer_find_writer, true);
}

void bp_seal_now(struct bp_index *index, struct ox_op *op)
{
    sealer_start(index, op, sealer_read_node, false);
}
