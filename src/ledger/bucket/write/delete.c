// delete.c - deletes a ledger: it fences the writer, marks the node, deletes the chunks, and removes the node last.
#include <inttypes.h>
#include <stdio.h>

#include "bucket/retry.h"
#include "ledger/bucket/core/note.h"
#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/format/key.h"
#include "ledger/bucket/pack/chunk.h"
#include "ledger/bucket/write/access.h"
#include "ledger/bucket/write/fence.h"
#include "ledger/bucket/write/writer.h"

struct deletion {
    struct bp_job job;
    struct bp_ref ledger;
    struct ox_kv expected;
    struct bp_edit edit;
    struct ox_op step;
    char prefix[BP_KEY_BYTES]; // of its chunks
    struct ox_bucket_call list;
    struct bp_keys strays; // chunks that its node does not list
    bool was_open;         // so its node does not show which objects it has
    bool is_noted;         // so the generation has advanced since the node was marked
};

// ---- a ledger that is marked; no chunk can be recorded for it any more

static enum ox_err deletion_remove_change(struct bp_edit *e)
{
    e->action = BP_REMOVE;
    return e->node.state == BP_DELETING ? OX_OK : OX_E_CONFLICT;
}

static ox_step deletion_removed(struct ox_seq *s)
{
    return OX_FINISH(s, s->err == OX_E_NO_LEDGER ? OX_OK : s->err);
}

static ox_step deletion_remove(struct ox_seq *s)
{
    struct deletion *d = bp_job_of(s);
    OX_CRASHPOINT(s->loop, "bucket.delete.after_chunks");
    ox_seq_bind(s, &d->edit.op, "bucket.delete.remove");
    bp_edit(d->job.place, &d->edit, d->ledger, deletion_remove_change);
    return OX_WAIT(s, deletion_removed);
}

static ox_step deletion_delete_chunks(struct ox_seq *s)
{
    struct deletion *d = bp_job_of(s);
    const struct bp_node *node = &d->edit.node;
    struct bp_keys keys = {.is_final = d->is_noted};
    for (size_t i = 0; i < d->strays.count; i++)
        bp_keys_add(&keys, d->strays.items[i]);
    uint32_t amendment = bp_amendment_number(&node->custom);
    bp_chunks_add_keys(&keys, d->ledger, &node->packed);
    if (bp_end_is_noted(&node->custom))
        bp_keys_add_note(&keys, (struct bp_key){BP_KEY_END, .ledger = d->ledger, .entry = node->last_entry + 1});
    if (amendment > 0)
        bp_keys_add_note(&keys, (struct bp_key){BP_KEY_CUSTOM, amendment, .ledger = d->ledger});
    ox_seq_bind(s, &d->step, "bucket.delete.chunks");
    bp_delete_objects(d->job.place, &d->step, &keys);
    return OX_THEN(s, deletion_remove);
}

// The sweep deletes what a failed or incomplete listing has missed.
static ox_step deletion_strays_listed(struct ox_seq *s)
{
    struct deletion *d = bp_job_of(s);
    for (size_t i = 0; i < d->list.object_count; i++) {
        struct bp_key key = bp_key_parse(d->list.objects[i].key);
        if (key.kind == BP_KEY_CHUNK && bp_ref_compare(key.ledger, d->ledger) == 0 &&
            !bp_node_has_chunk(&d->edit.node, key.entry, key.object))
            bp_keys_add(&d->strays, d->list.objects[i].key);
    }
    return OX_GOTO(s, deletion_delete_chunks);
}

// An interrupted merge leaves chunks behind, from which a restore would bring the ledger back.
static ox_step deletion_list_strays(struct ox_seq *s)
{
    struct deletion *d = bp_job_of(s);
    if (d->job.place->config.merge_chunks == 0 || bp_extents_end(&d->edit.node.packed) < 2)
        return OX_GOTO(s, deletion_delete_chunks);
    snprintf(d->prefix, sizeof d->prefix, "c/%" PRId64 "-%016" PRIx64 "/", d->ledger.id, d->ledger.nonce);
    d->list = (struct ox_bucket_call){.traffic = OX_BUCKET_READ, .key = d->prefix};
    ox_seq_bind(s, &d->list.op, "bucket.delete.strays");
    ox_bucket_list(d->job.place->bucket, &d->list, NULL);
    return OX_WAIT(s, deletion_strays_listed);
}

static ox_step deletion_noted(struct ox_seq *s)
{
    struct deletion *d = bp_job_of(s);
    d->is_noted = s->err == OX_OK;
    return d->is_noted || bp_is_refusal(s->err) ? OX_GOTO(s, deletion_list_strays) : OX_FINISH(s, s->err);
}

// True if an object may hold only a part of the ledger. Its node does not show all of them: an upload that has failed
// can still take effect after the delete, even that of a chunk which has been merged since. Also true for
// a bulk ledger: the next attempt at a copy has the same id, and a restore must know which of the two was deleted.
static bool deletion_needs_note(const struct deletion *d)
{
    const struct bp_node *node = &d->edit.node;
    return d->was_open || node->journal == 0 || node->last_entry > 0 || bp_node_end(node) > node->last_entry + 1 ||
           bp_end_is_noted(&node->custom) || bp_amendment_number(&node->custom) > 0;
}

// A ledger with several objects disappears piece by piece, and a restore would take the rest for damage. The note may be
// refused, because deletes must work in a bucket that is full.
static ox_step deletion_note(struct ox_seq *s)
{
    struct deletion *d = bp_job_of(s);
    struct bp_place *p = d->job.place;
    const struct bp_node *node = &d->edit.node;
    if (s->err != OX_OK)
        return OX_GOTO(s, deletion_removed);
    if (node->state != BP_DELETING)
        return OX_FINISH(s, OX_E_CONFLICT);
    OX_CRASHPOINT(s->loop, "bucket.delete.after_mark");
    d->ledger.nonce = node->nonce;
    if (!deletion_needs_note(d) || bp_writable(p, NULL) != OX_OK || ox_bucket_retry_outage(p->bucket))
        return OX_GOTO(s, deletion_list_strays);
    ox_seq_bind(s, &d->step, "bucket.delete.note");
    bp_note(p, &d->step, (struct bp_key){BP_KEY_DELETED, .ledger = d->ledger});
    return OX_WAIT(s, deletion_noted);
}

static ox_step deletion_read(struct ox_seq *s)
{
    struct deletion *d = bp_job_of(s);
    ox_seq_bind(s, &d->edit.op, "bucket.delete.read");
    bp_edit(d->job.place, &d->edit, d->ledger, NULL);
    return OX_WAIT(s, deletion_note);
}

// ---- a caller's delete

static enum ox_err deletion_mark_change(struct bp_edit *e)
{
    e->action = e->node.state == BP_DELETING ? BP_KEEP : BP_PUT;
    e->node.state = BP_DELETING;
    bp_extents_fini(&e->node.tail);
    return OX_OK;
}

// A journal whose node is damaged takes no commit, so its ledgers need no fence.
static ox_step deletion_mark(struct ox_seq *s)
{
    struct deletion *d = bp_job_of(s);
    if (s->err != OX_OK && s->err != OX_E_CORRUPT)
        return OX_FINISH(s, s->err);
    ox_seq_bind(s, &d->edit.op, "bucket.delete.mark");
    bp_edit(d->job.place, &d->edit, d->ledger, deletion_mark_change);
    return OX_WAIT(s, deletion_note);
}

static ox_step deletion_fence(struct ox_seq *s)
{
    struct deletion *d = bp_job_of(s);
    struct bp_place *p = d->job.place;
    const struct bp_node *node = &d->edit.node;
    if (!ox_ledger_matches(&p->place, &node->custom, &d->expected))
        return OX_FINISH(s, OX_E_IDENTITY_MISMATCH);
    if (node->state == BP_OPEN && bp_writer_find(p, node->nonce))
        return OX_FINISH(s, OX_E_BUSY);
    d->ledger.nonce = node->nonce;
    d->was_open = node->state != BP_CLOSED;
    if (node->state != BP_OPEN || node->journal == 0 || bp_journal_is_current(p, node->journal)) // no writer to fence
        return OX_GOTO(s, deletion_mark);
    struct bp_index *index = bp_index_ref(p, node->journal);
    ox_seq_bind(s, &d->step, "bucket.delete.fence");
    bp_fence(index, &d->step, d->ledger);
    bp_index_unref(&index);
    return OX_WAIT(s, deletion_mark);
}

static ox_step deletion_check(struct ox_seq *s)
{
    struct deletion *d = bp_job_of(s);
    ox_seq_bind(s, &d->edit.op, "bucket.delete.check");
    bp_edit(d->job.place, &d->edit, d->ledger, NULL);
    return OX_THEN(s, deletion_fence);
}

static void deletion_fini(struct bp_job *job)
{
    struct deletion *d = CONTAINER_OF(job, struct deletion, job);
    ox_kv_fini(&d->expected);
    ox_bucket_call_fini(&d->list);
    bp_keys_fini(&d->strays);
    bp_node_fini(&d->edit.node);
}

void bp_delete(struct ox_place *place, struct ox_ledger_delete *op, int64_t id, const struct ox_kv *expected)
{
    struct deletion *d =
        bp_job_busy(bp_job_start(bp_place_of(place), sizeof *d, &op->op, "bucket.delete", deletion_check, deletion_fini));
    d->ledger.id = id;
    ox_kv_copy(&d->expected, expected);
}

void bp_delete_marked(struct bp_place *p, struct ox_op *op, struct bp_ref ledger)
{
    struct deletion *d = bp_job_start(p, sizeof *d, op, "bucket.delete.marked", deletion_read, deletion_fini);
    d->ledger = ledger;
}
