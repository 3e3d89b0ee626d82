// flush.c - gathers the waiting appends of all ledgers into journal objects, uploads those, and acknowledges them.
#include "ledger/bucket/write/journal_int.h"

#define URGENT_DIVISOR 6u // of the flush interval; many closes in a row still share their uploads

// A journal object that is not yet committed.
struct object {
    struct ox_link link;
    struct bp_journal *journal;
    uint64_t sent_ns;
    struct bp_footer footer;
    struct ox_buf bytes; // until the upload ends
    char key[BP_KEY_BYTES];
    struct ox_bucket_call put;
};

static void object_free(struct object *o)
{
    ox_list_remove(&o->journal->objects, &o->link);
    bp_footer_fini(&o->footer);
    ox_bucket_call_fini(&o->put);
    ox_free(o);
}

static void object_uploaded(struct ox_op *op);

static void object_put(struct object *o)
{
    struct bp_place *p = o->journal->job.place;
    o->put = (struct ox_bucket_call){.traffic = OX_BUCKET_APPEND, .key = o->key, .timeout_ns = p->config.write_timeout_ns};
    ox_op_init(&o->put.op, p->place.loop, object_uploaded, "bucket.journal.put");
    ox_bucket_put(p->bucket, &o->put, &o->bytes, 1);
}

// The bucket's retry layer has tried for the whole write timeout, and a sequence number is never skipped.
static void object_uploaded(struct ox_op *op)
{
    struct object *o = CONTAINER_OF(op, struct object, put.op);
    struct bp_journal *j = o->journal;
    bool outlasts = bp_pending_outlasts(j, op->err);
    if (op->err != OX_OK && j->state != BP_JOURNAL_ENDING)
        bp_trouble(j->job.place, op->err, o->put.why);
    if (op->err != OX_OK && !outlasts)
        bp_journal_end(j, op->err, o->put.why);
    if (outlasts || (o->footer.object <= j->last_kept && bp_pending_needs_upload(j, op->err))) {
        ox_bucket_call_fini(&o->put);
        object_put(o);
        return;
    }
    ox_buf_unref(&o->bytes);
    ox_seq_wake(&j->job.seq, OX_OK);
    bp_phases_wake(j);
    if (op->err != OX_OK && o->footer.object <= j->last_kept)
        bp_flush_stop(j, o->footer.object - 1);
}

// ---- building

const struct ox_append *bp_flush_assign(struct bp_writer *w)
{
    struct bp_journal *j = w->journal;
    struct ox_append *append = bp_writer_pop(&w->waiting);
    append->private_[0] = j->built + 1;
    ox_list_push_back(&w->sent, &append->op.link);
    j->waiting_bytes -= bp_append_record_bytes(append);
    ox_list_remove(&j->dirty, &w->dirty);
    if (!ox_list_empty(&w->waiting)) // if the rest does not fit, the others go first
        ox_list_push_back(&j->dirty, &w->dirty);
    return append;
}

// The entries of rows do not count against the room, or they could starve the others.
static struct object *object_build(struct bp_journal *j)
{
    uint64_t full_bytes = j->staged.bytes + j->job.place->config.object_bytes;
    while (j->staged.bytes < full_bytes && !ox_list_empty(&j->dirty)) {
        struct bp_writer *w = CONTAINER_OF(ox_list_first(&j->dirty), struct bp_writer, dirty);
        while (j->staged.bytes < full_bytes && !ox_list_empty(&w->waiting))
            bp_shares_add_append(&j->staged, w, bp_flush_assign(w));
    }
    struct object *o = ox_malloc(sizeof *o);
    o->journal = j;
    o->footer = (struct bp_footer){.journal = j->index->journal, .object = ++j->built, .head = j->head};
    struct ox_buf summary = bp_index_summarize(j->index, o->footer.object);
    j->staged.splits = true;
    o->bytes = bp_shares_assemble(&j->staged, summary, &o->footer);
    ox_buf_unref(&summary);
    bp_shares_fini(&j->staged);
    return o;
}

static void object_upload(struct bp_journal *j)
{
    struct bp_place *p = j->job.place;
    OX_ASSERT(j->objects.count < BP_UNCOMMITTED_MAX);
    struct object *o = object_build(j);
    ox_list_push_back(&j->objects, &o->link);
    j->pace = BP_PACE_RELAXED;
    j->sent_ns = o->sent_ns = ox_now_ns(p->place.loop);
    bp_journal_key(o->key, o->footer.journal, o->footer.object);
    object_put(o);
}

// The bytes of all records that no object has yet.
static uint64_t flush_unbuilt_bytes(const struct bp_journal *j)
{
    return j->waiting_bytes + j->staged.bytes;
}

// A row needs an object that is not built yet. While rows may ride out an outage, the last object that may be
// uncommitted therefore stays open for them, unless appends that have got no row fill it.
static bool flush_is_possible(const struct bp_journal *j)
{
    if (flush_unbuilt_bytes(j) == 0 || j->objects.count >= BP_UNCOMMITTED_MAX)
        return false;
    return j->objects.count < BP_UNCOMMITTED_MAX - 1 || bp_pending_grace_ns(j) == 0 ||
           j->waiting_bytes >= j->job.place->config.object_bytes;
}

static void flush_send(struct ox_timer *t)
{
    struct bp_journal *j = CONTAINER_OF(t, struct bp_journal, flush);
    if (!flush_is_possible(j))
        return;
    object_upload(j);
    bp_phases_wake(j);
    bp_journal_prolong(j);
    bp_flush_schedule(j);
}

uint64_t bp_journal_stalled_ns(const struct bp_place *p)
{
    if (!p->journal || ox_list_empty(&p->journal->objects))
        return 0;
    return ox_now_ns(p->place.loop) - CONTAINER_OF(ox_list_first(&p->journal->objects), struct object, link)->sent_ns;
}

// ---- for the journal

void bp_flush_init(struct bp_journal *j)
{
    ox_list_init(&j->dirty);
    ox_list_init(&j->objects);
    ox_list_init(&j->unanswered);
    ox_timer_init(&j->flush, j->job.seq.loop, flush_send);
}

static uint64_t flush_interval_ns(const struct bp_journal *j)
{
    uint64_t usual_ns = j->job.place->config.flush_interval_ns;
    if (flush_unbuilt_bytes(j) >= j->job.place->config.object_bytes)
        return 0;
    if (j->pace == BP_PACE_URGENT)
        return usual_ns / URGENT_DIVISOR;
    uint64_t relaxed_ns = OX_MIN(2 * usual_ns, BP_RELAXED_MAX_NS);
    return j->writes_rows && j->pace == BP_PACE_RELAXED ? OX_MAX(usual_ns, relaxed_ns) : usual_ns;
}

void bp_flush_schedule(struct bp_journal *j)
{
    if (j->state == BP_JOURNAL_ENDING || !flush_is_possible(j))
        return;
    uint64_t interval_ns = flush_interval_ns(j);
    uint64_t pause_ns = j->staged.count > 0 ? 0 : bp_window_pause_ns(j); // a pause stops further rows
    uint64_t now = ox_now_ns(j->flush.loop);
    uint64_t due_ns = j->built ? j->sent_ns + OX_MAX(interval_ns, pause_ns) : 0;
    ox_timer_start(&j->flush, due_ns > now ? due_ns - now : 0);
}

void bp_flush_urge(struct bp_journal *j, enum bp_pace pace)
{
    if (pace <= j->pace)
        return;
    j->pace = pace;
    bp_flush_schedule(j);
}

uint32_t bp_flush_stored(struct bp_journal *j)
{
    uint32_t stored = j->head;
    OX_LIST_EACH_OF(&j->objects, const struct object, link, o) {
        if (ox_op_pending(&o->put.op) || o->put.op.err != OX_OK)
            break;
        stored = o->footer.object;
    }
    return stored;
}

uint32_t bp_writer_acknowledge(struct bp_writer *w, const struct bp_extent *extent)
{
    struct ox_ledger_info *info = &w->ledger.handle.info;
    OX_ASSERT(extent->first <= info->last_entry + 1);
    uint32_t count = 0;
    for (; info->last_entry + 1 < bp_extent_end(extent); count++) {
        struct ox_append *append = bp_writer_pop(&w->sent);
        info->last_entry++;
        info->length += ox_append_bytes(append);
        bp_writer_answer(w, append, OX_OK);
    }
    if (count > 0 && w->unanswered_bytes == 0)
        ox_list_remove(&w->journal->unanswered, &w->unanswered);
    return count;
}

static void section_acknowledge(const struct bp_section *section, struct bp_writer *w)
{
    uint32_t count = bp_writer_acknowledge(w, &section->extent);
    if (w->ledger.place->fast)
        w->ledger.place->fast->entries_by_objects += count;
    bp_ledger_drop_kept(&w->ledger, bp_extent_end(&section->extent));
    bp_writer_check_drained(w);
}

void bp_flush_acknowledge(struct bp_journal *j, uint32_t head)
{
    OX_ASSERT(head <= bp_flush_stored(j));
    for (; j->head < head; j->head++) {
        struct object *o = CONTAINER_OF(ox_list_first(&j->objects), struct object, link);
        bp_index_add(j->index, &o->footer);
        bp_pending_drop(j, o->footer.object);
        for (size_t i = 0; i < o->footer.count; i++) {
            struct bp_writer *w = bp_writer_find(j->job.place, o->footer.sections[i].ledger.nonce);
            if (w)
                section_acknowledge(&o->footer.sections[i], w);
        }
        object_free(o);
    }
}

void bp_flush_stop(struct bp_journal *j, uint32_t last_kept)
{
    ox_timer_stop(&j->flush);
    j->last_kept = last_kept;
    if (last_kept > j->built)
        object_upload(j);
    OX_LIST_EACH_OF(&j->objects, struct object, link, o) {
        if (o->footer.object > last_kept && ox_op_pending(&o->put.op))
            ox_op_cancel(&o->put.op);
    }
}

bool bp_flush_is_uploading(struct bp_journal *j)
{
    OX_LIST_EACH_OF(&j->objects, const struct object, link, o) {
        if (ox_op_pending(&o->put.op))
            return true;
    }
    return false;
}

void bp_flush_fini(struct bp_journal *j)
{
    OX_LIST_EACH_OF(&j->objects, struct object, link, o)
        object_free(o);
    for (uint32_t i = 0; i < BP_UNCOMMITTED_MAX; i++)
        bp_pending_drop(j, i);
    bp_shares_fini(&j->staged);
}

// ---- for the writers

void bp_journal_notify(struct bp_writer *w, uint32_t record_bytes)
{
    struct bp_journal *j = w->journal;
    uint32_t object_bytes = j->job.place->config.object_bytes;
    bool fills = flush_unbuilt_bytes(j) < object_bytes && flush_unbuilt_bytes(j) + record_bytes >= object_bytes;
    j->waiting_bytes += record_bytes;
    if (!ox_link_linked(&w->dirty))
        ox_list_push_back(&j->dirty, &w->dirty);
    if (!ox_link_linked(&w->unanswered))
        ox_list_push_back(&j->unanswered, &w->unanswered);
    if (fills || !ox_timer_started(&j->flush))
        bp_flush_schedule(j);
    bp_gather_arrived(&j->gather);
    if (j->writes_rows)
        bp_phases_wake(j);
}

void bp_journal_hurry(struct bp_writer *w)
{
    if (w->journal->writes_rows)
        bp_flush_urge(w->journal, BP_PACE_URGENT);
}

void bp_journal_admit(struct bp_writer *w)
{
    w->is_held = false;
    OX_LIST_EACH_OF(&w->waiting, const struct ox_append, op.link, append)
        bp_journal_notify(w, bp_append_record_bytes(append));
}

// Objects that have been built stay as they are, so a journal that goes on may still commit the writer's entries.
void bp_journal_detach(struct bp_writer *w)
{
    struct bp_journal *j = w->journal;
    bool head_may_rise = j->state != BP_JOURNAL_ENDING || j->proposed > j->head || j->needed > j->head;
    w->in_doubt = head_may_rise && (!ox_list_empty(&w->sent) || w->ledger.kept_count > 0);
    if (!ox_list_empty(&w->sent) && !w->in_doubt)
        w->seal = (struct bp_key){BP_KEY_SEALED, j->head, .journal = j->index->journal};
    OX_LIST_EACH_OF(&w->waiting, const struct ox_append, op.link, append)
        j->waiting_bytes -= w->is_held ? 0 : bp_append_record_bytes(append);
    if (ox_link_linked(&w->dirty))
        ox_list_remove(&j->dirty, &w->dirty);
    if (ox_link_linked(&w->unanswered))
        ox_list_remove(&j->unanswered, &w->unanswered);
    w->journal = NULL;
}
