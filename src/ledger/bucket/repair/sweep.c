// sweep.c - lists the bucket page by page, and deletes old objects that the metadata shows to be of no use.
//
// A listing only names candidates. Nothing is concluded from a key that it lacks.
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "io/age.h"
#include "ledger/bucket/core/edit.h"
#include "ledger/bucket/core/lease.h"
#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/core/scan.h"
#include "ledger/bucket/repair/evidence.h"
#include "ledger/bucket/repair/repair.h"
#include "ledger/bucket/write/access.h"

#define SWEEP_FIRST_NS (600 * OX_SEC) // also after a sweep that has failed
#define SWEEP_SCAN_IDS 1000u

struct sweep {
    struct bp_job job;
    uint64_t now_ms;   // before the marks were read
    int64_t mark;      // the highest of this instance
    const char *why;   // static: the cause of a refusal
    uint64_t deleted;  // objects
    uint64_t retained; // old objects that nothing references, but that may be needed
    struct ox_op op;
    struct ox_meta_get get;
    struct bp_scan scan;
    struct ox_bucket_call list;
    size_t next;       // index of the id or object in hand
    struct bp_key key; // of that object
    struct bp_keys garbage;

    struct bp_ref ledger; // whose node `edit` has read for this page
    struct bp_edit edit;
    int64_t verified_version, damaged; // of that node; the unreadable entries in the blocks that were verified
    uint64_t journal; // whose node `state` is for this page; it is zeroed if the node is missing or damaged
    struct bp_journal_node state;
    struct bp_get note;
    uint64_t noted; // the journal whose final notes were read last
};

static ox_step sweep_object(struct ox_seq *s);
static ox_step sweep_list(struct ox_seq *s);
static ox_step sweep_node(struct ox_seq *s);
static ox_step sweep_scan(struct ox_seq *s);
static ox_step sweep_list_marks(struct ox_seq *s);

static ox_step sweep_keep(struct sweep *w)
{
    w->next++;
    return OX_GOTO(&w->job.seq, sweep_object);
}

static ox_step sweep_retain(struct sweep *w)
{
    w->retained++;
    return sweep_keep(w);
}

static ox_step sweep_discard(struct sweep *w)
{
    bp_keys_add(&w->garbage, w->list.objects[w->next].key);
    return sweep_keep(w);
}

static bool sweep_is_unreadable(enum ox_err err)
{
    return err == OX_E_CORRUPT || err == OX_E_UNSUPPORTED;
}

// ---- chunks

static ox_step stray_fenced(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    w->ledger = (struct bp_ref){0};
    if (s->err != OX_OK)
        return s->err == OX_E_CONFLICT || s->err == OX_E_NO_LEDGER ? sweep_keep(w) : OX_FINISH(s, s->err);
    return w->damaged > 0 ? sweep_retain(w) : sweep_discard(w);
}

// The chunk may be the upload of a frozen merge, which cannot record it once the node has another version.
static enum ox_err stray_fence_change(struct bp_edit *e)
{
    e->action = BP_PUT;
    return e->version == CONTAINER_OF(e, struct sweep, edit)->verified_version ? OX_OK : OX_E_CONFLICT;
}

static ox_step stray_fence(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    w->verified_version = w->edit.version;
    ox_seq_bind(s, &w->edit.op, "bucket.sweep.fence");
    bp_edit(w->job.place, &w->edit, w->ledger, stray_fence_change);
    return OX_WAIT(s, stray_fenced);
}

// A chunk that its ledger does not list may be the last good copy of its entries. So the listed blocks that hold the
// same entries are read first. The chunk's size bounds those entries. A repack or a copier that was frozen can
// no longer record it: the listed chunks have passed it, or it lies beyond the end of a closed ledger.
static ox_step stray_verify(struct sweep *w)
{
    const struct bp_node *node = &w->edit.node;
    size_t from = bp_extents_seek(&node->packed, w->key.entry), to = from;
    int64_t entry = w->key.entry;
    for (uint64_t bytes = 0; entry <= node->last_entry && bytes <= w->list.objects[w->next].bytes; to++) {
        if (to == node->packed.count || node->packed.items[to].first > entry)
            return sweep_retain(w);
        bytes += node->packed.items[to].first == entry ? node->packed.items[to].bytes : 0;
        entry = bp_extent_end(&node->packed.items[to]);
    }
    ox_seq_bind(&w->job.seq, &w->op, "bucket.sweep.verify");
    bp_blocks_verify(w->job.place, &w->op, w->ledger.id, node, from, to, &w->damaged);
    return OX_THEN(&w->job.seq, stray_fence);
}

// A ledger's node is created before any of its objects, so one without a node has been deleted.
static ox_step chunk_judge(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    const struct bp_node *node = &w->edit.node;
    enum ox_err err = w->edit.op.err;
    if (err == OX_E_NO_LEDGER || (err == OX_OK && node->state == BP_DELETING))
        return sweep_discard(w);
    if (err != OX_OK)
        return sweep_is_unreadable(err) ? sweep_retain(w) : OX_FINISH(s, err);
    if (w->key.kind != BP_KEY_CHUNK || node->state != BP_CLOSED || bp_node_has_chunk(node, w->key.entry, w->key.object))
        return sweep_keep(w);
    return stray_verify(w);
}

static ox_step chunk_read_node(struct sweep *w)
{
    if (bp_ref_compare(w->ledger, w->key.ledger) == 0)
        return OX_GOTO(&w->job.seq, chunk_judge);
    w->ledger = w->key.ledger;
    ox_seq_bind(&w->job.seq, &w->edit.op, "bucket.sweep.ledger");
    bp_edit(w->job.place, &w->edit, w->ledger, NULL);
    return OX_WAIT(&w->job.seq, chunk_judge);
}

// ---- notes

static ox_step note_read(struct sweep *w, enum bp_key_kind kind, ox_step_fn then)
{
    w->note = (struct bp_get){.traffic = OX_BUCKET_BACKGROUND};
    bp_key_format(w->note.key, (struct bp_key){kind, w->state.head, .journal = w->journal});
    ox_seq_bind(&w->job.seq, &w->note.op, "bucket.sweep.note");
    bp_get_range(w->job.place, &w->note, 0, 1);
    return OX_WAIT(&w->job.seq, then);
}

static ox_step note_trim_read(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    ox_buf_unref(&w->note.data);
    if (s->err != OX_OK)
        return s->err == OX_E_NOT_FOUND ? sweep_keep(w) : OX_FINISH(s, s->err);
    w->noted = w->journal;
    return sweep_discard(w);
}

static ox_step note_seal_read(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    if (s->err != OX_OK || w->state.head == 0) // an empty journal is never trimmed
        return note_trim_read(s);
    ox_buf_unref(&w->note.data);
    return note_read(w, BP_KEY_TRIMMED, note_trim_read);
}

// A restore reads no object of a journal that has the notes of a seal and of a trim at its head, so it needs no other
// note of it. Those two stay, because a backup can have any age. Without the trim, a restore would take the deleted
// objects for lost. Without the seal, it would take a frozen writer's late upload for acknowledged.
static ox_step note_judge(struct sweep *w)
{
    const struct bp_journal_node *node = &w->state;
    if (!node->sealed || node->trimmed < node->head || (w->key.kind == BP_KEY_TRIMMED && w->key.object >= node->head))
        return sweep_keep(w);
    return w->noted == w->journal ? sweep_discard(w) : note_read(w, BP_KEY_SEALED, note_seal_read);
}

// ---- journal objects

// Neither fact is ever taken back, so a read from a server that lags behind does no harm.
static ox_step journal_judge(struct sweep *w)
{
    const struct bp_journal_node *node = &w->state;
    if (w->key.object > node->head)
        return node->sealed ? sweep_discard(w) : sweep_retain(w);
    return w->key.object <= node->trimmed ? sweep_discard(w) : sweep_keep(w);
}

static ox_step journal_node_known(struct sweep *w)
{
    return w->key.kind == BP_KEY_JOURNAL ? journal_judge(w) : note_judge(w);
}

static ox_step journal_node_read(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    bp_journal_node_fini(&w->state);
    enum ox_err err = s->err == OX_OK ? bp_journal_node_decode(w->get.value, &w->state) : s->err;
    ox_buf_unref(&w->get.value);
    return err == OX_OK || err == OX_E_NOT_FOUND || sweep_is_unreadable(err) ? journal_node_known(w) : OX_FINISH(s, err);
}

static ox_step journal_read_node(struct sweep *w)
{
    if (w->journal == w->key.journal)
        return journal_node_known(w);
    w->journal = w->key.journal;
    OX_CLEANUP(ox_free_ptr)
    char *path = bp_journal_path(w->job.place, "journals", w->journal);
    ox_seq_bind(&w->job.seq, &w->get.op, "bucket.sweep.journal");
    ox_meta_get(w->job.place->meta, &w->get, path);
    return OX_WAIT(&w->job.seq, journal_node_read);
}

// ---- the listing

static ox_step sweep_page_done(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    return w->list.next ? OX_GOTO(s, sweep_list) : OX_FINISH(s, OX_OK);
}

static ox_step sweep_delete(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    w->deleted += w->garbage.count;
    ox_seq_bind(s, &w->op, "bucket.sweep.delete");
    bp_delete_objects(w->job.place, &w->op, &w->garbage);
    return OX_THEN(s, sweep_page_done);
}

static ox_step sweep_object(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    if (bp_stopping(w->job.place))
        return OX_FINISH(s, OX_E_SHUTDOWN);
    if (w->next == w->list.object_count)
        return OX_GOTO(s, sweep_delete);
    const struct ox_bucket_object *object = &w->list.objects[w->next];
    if (object->modified_ms == 0 || object->modified_ms + BP_SWEEP_AGE_MS > w->now_ms)
        return sweep_keep(w);
    w->key = bp_key_parse(object->key);
    if (w->key.kind == BP_KEY_CHUNK || w->key.kind == BP_KEY_END || w->key.kind == BP_KEY_CUSTOM)
        return chunk_read_node(w);
    if (w->key.kind == BP_KEY_JOURNAL || w->key.kind == BP_KEY_CUT || w->key.kind == BP_KEY_TRIMMED ||
        w->key.kind == BP_KEY_FAST || w->key.kind == BP_KEY_WHOLE)
        return journal_read_node(w);
    return w->key.kind == BP_KEY_DELETED || bp_key_is_probe(object->key) ? sweep_discard(w) : sweep_keep(w);
}

static ox_step sweep_list(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    w->next = 0;
    w->ledger = (struct bp_ref){0};
    w->journal = 0;
    w->list.key = "";
    ox_seq_bind(s, &w->list.op, "bucket.sweep.list");
    ox_bucket_list(w->job.place->bucket, &w->list, w->list.next);
    return OX_THEN(s, sweep_object);
}

// ---- deletes that were interrupted

static ox_step sweep_node_read(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    struct bp_ref ledger = {w->scan.ids[w->next++], w->edit.node.nonce};
    if (s->err != OX_OK && s->err != OX_E_NO_LEDGER && !sweep_is_unreadable(s->err))
        return OX_FINISH(s, s->err);
    if (s->err != OX_OK || w->edit.node.state != BP_DELETING)
        return OX_GOTO(s, sweep_node);
    ox_seq_bind(s, &w->op, "bucket.sweep.marked");
    bp_delete_marked(w->job.place, &w->op, ledger);
    return OX_THEN(s, sweep_node);
}

static ox_step sweep_node(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    if (bp_stopping(w->job.place))
        return OX_FINISH(s, OX_E_SHUTDOWN);
    if (w->next == w->scan.count)
        return w->scan.count == SWEEP_SCAN_IDS ? OX_GOTO(s, sweep_scan) : OX_GOTO(s, sweep_list);
    ox_seq_bind(s, &w->edit.op, "bucket.sweep.node");
    bp_edit(w->job.place, &w->edit, (struct bp_ref){.id = w->scan.ids[w->next]}, NULL);
    return OX_WAIT(s, sweep_node_read);
}

static ox_step sweep_scan(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    w->next = 0;
    ox_seq_bind(s, &w->scan.op, "bucket.sweep.scan");
    bp_scan(w->job.place, &w->scan, w->scan.count ? w->scan.ids[w->scan.count - 1] : -1, SWEEP_SCAN_IDS);
    return OX_THEN(s, sweep_node);
}

// ---- the right to sweep

static ox_step sweep_refuse(struct sweep *w, const char *why)
{
    w->why = why;
    return OX_FINISH(&w->job.seq, OX_E_CONFLICT);
}

static ox_step sweep_root_read(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    ox_buf_unref(&w->get.value);
    if (s->err == OX_E_NOT_FOUND)
        return sweep_refuse(w, "the metadata has lost the nodes of this storage");
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    ox_seq_bind(s, &w->op, "bucket.sweep.identity");
    bp_identity_check(w->job.place, &w->op, OX_BUCKET_BACKGROUND, 0);
    return OX_THEN(s, sweep_scan);
}

// An idle broker compares no generations, so its metadata may have been overtaken by a copy since it started. A mark
// follows a write within seconds, and the sweep takes only objects that were a day old before this comparison.
static ox_step sweep_generation_read(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    OX_CLEANUP(ox_free_ptr)
    char *range = w->get.value.len ? ox_strndup((const char *)w->get.value.data, w->get.value.len) : NULL;
    const char *current = range ? strchr(range, ' ') : NULL;
    ox_buf_unref(&w->get.value);
    if (!current || strtoll(current, NULL, 10) < w->mark)
        return sweep_refuse(w, "the storage is ahead of the metadata, so the metadata comes from a backup");
    ox_seq_bind(s, &w->get.op, "bucket.sweep.root");
    ox_meta_get(w->job.place->meta, &w->get, w->job.place->root);
    return OX_WAIT(s, sweep_root_read);
}

static ox_step sweep_marks_listed(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    struct bp_place *p = w->job.place;
    for (size_t i = 0; i < w->list.object_count; i++) {
        int64_t mark = bp_mark_value(p, w->list.objects[i].key);
        if (mark < 0)
            return sweep_refuse(w, "the folder m/ has a mark of another Oxbow cluster; give each its own prefix");
        w->mark = OX_MAX(w->mark, mark);
    }
    if (w->list.next)
        return OX_GOTO(s, sweep_list_marks);
    if (w->mark == 0)
        return sweep_refuse(w, "the folder m/ has no mark of this cluster");
    ox_seq_bind(s, &w->get.op, "bucket.sweep.generation");
    ox_meta_getf(p->meta, &w->get, OX_GENERATION_NODE_PREFIX "%s", p->place.identity);
    return OX_WAIT(s, sweep_generation_read);
}

static ox_step sweep_list_marks(struct ox_seq *s)
{
    struct sweep *w = bp_job_of(s);
    w->list.key = BP_MARKS_PREFIX;
    ox_seq_bind(s, &w->list.op, "bucket.sweep.marks");
    ox_bucket_list(w->job.place->bucket, &w->list, w->list.next);
    return OX_THEN(s, sweep_marks_listed);
}

static void sweep_fini(struct bp_job *job)
{
    struct sweep *w = CONTAINER_OF(job, struct sweep, job);
    struct bp_place *p = job->place;
    struct ox_loop *loop = p->place.loop;
    enum ox_err err = job->seq.err;
    p->sweep_due_ns = ox_now_ns(loop) + (err == OX_OK ? p->config.sweep_interval_ns : SWEEP_FIRST_NS);
    if (err == OX_OK)
        ox_info(loop->log, "bucket.sweep.done", "place=%s deleted=%" PRIu64, p->place.name, w->deleted);
    else if (!bp_stopping(p))
        ox_warn(loop->log, "bucket.sweep.failed", "place=%s error=%s why=" OX_LOG_Q, p->place.name, ox_err_name(err),
                w->why ? w->why : ox_err_text(err));
    if (w->retained > 0)
        ox_warn(loop->log, "bucket.sweep.retained", "place=%s objects=%" PRIu64 " hint=" OX_LOG_Q, p->place.name,
                w->retained, "unreferenced objects may hold the last copy of entries; run `oxbowctl storage verify`");
    ox_bucket_call_fini(&w->list);
    bp_keys_fini(&w->garbage);
    bp_node_fini(&w->edit.node);
    bp_journal_node_fini(&w->state);
    ox_free(w->scan.ids);
}

void bp_sweep(struct bp_place *p, struct ox_op *op)
{
    struct sweep *w = bp_job_start(p, sizeof *w, op, "bucket.sweep", sweep_list_marks, sweep_fini);
    w->now_ms = ox_age_now_ms(p->place.loop);
    p->sweep_due_ns = UINT64_MAX;
}

void bp_sweep_if_due(struct bp_place *p)
{
    uint64_t now_ns = ox_now_ns(p->place.loop);
    if (p->sweep_due_ns == 0)
        p->sweep_due_ns = now_ns + OX_MIN(SWEEP_FIRST_NS, p->config.sweep_interval_ns);
    if (now_ns >= p->sweep_due_ns)
        bp_sweep(p, NULL);
}
