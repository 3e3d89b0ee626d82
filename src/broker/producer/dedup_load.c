// dedup_load.c - turning deduplication on and off: the cursor, and the log behind it.
#include <string.h>

#include "base/mem.h"
#include "base/str.h"
#include "base/text.h"
#include "broker/format/entry.h"
#include "broker/producer/dedup_int.h"
#include "broker/producer/dedup_source.h"
#include "mledger/checkpoint.h"
#include "mledger/format/replication.h"
#include "mledger/format/txn_state.h"

#define AGAIN_NS OX_SEC // after a failure
#define SLICE_NAMES 4000U // of a snapshot, that are loaded between two polls

// A step is over: the topic may close, or the policy has changed meanwhile.
static void dedup_rest(struct ox_dedup *d, enum ox_err err)
{
    struct ox_topic *t = d->topic;
    ox_op_finish_all(&d->waiters, err);
    if (!err)
        dedup_follow(d);
    else
        ox_timer_start(&d->snapshot_timer, AGAIN_NS);
    ox_topic_unpin(t);
}

static void dedup_failed(struct ox_dedup *d, enum ox_err err)
{
    struct ox_topic *t = d->topic;
    ox_warn(t->shard->log, "dedup.load.failed", "topic=%s error=%s", t->name.full, ox_err_name(err));
    dedup_forget(d);
    dedup_set_state(d, DEDUP_OFF, ox_err_name(err));
    dedup_rest(d, err);
}

// ---- reading the log behind the cursor

static enum ox_err read_note(struct ox_ml_scan *scan, const struct ox_entry *entry)
{
    struct ox_dedup *d = CONTAINER_OF(scan, struct ox_dedup, scan);
    struct ox_entry_view view;
    const struct ox_message_meta *meta = &view.meta;
    if (!ox_entry_parse(entry->data, &view))
        return OX_OK;
    if (!ox_entry_is_native(&view) && !meta->replicated_from.data && d->topic->shard->entry_format->is_reserved(entry->data))
        return OX_OK;
    struct dedup_origin origin;
    bool has_origin = dedup_origin_of(&view, &origin);
    if (has_origin)
        dedup_source_replay(d->topic, &origin);
    bool is_masked = meta->marker_type == OX_TXN_MARKER_ABORT && !meta->has_txn && meta->producer_name.len > 0;
    if ((meta->has_marker && !is_masked) || (meta->is_chunk && meta->chunk_id < meta->num_chunks - 1))
        return OX_OK;
    struct dedup_name *n = has_origin ? dedup_origin_name(d->topic, &origin)
                                      : ox_dedup_name(d->topic, meta->producer_name.data, meta->producer_name.len);
    dedup_note(n, (int64_t)ox_message_meta_last_sequence(meta));
    ox_dedup_unref(d->topic, n);
    return OX_OK;
}

static enum ox_err read_check_topic(struct ox_ml_scan *scan)
{
    const struct ox_topic *t = CONTAINER_OF(scan, struct ox_dedup, scan)->topic;
    return t->state == OX_TOPIC_OPEN || t->state == OX_TOPIC_LOADING ? OX_OK : OX_E_TOPIC_FENCED;
}

static void dedup_read(struct ox_op *op)
{
    struct ox_dedup *d = CONTAINER_OF(op, struct ox_dedup, scan.read.op);
    struct ox_topic *t = d->topic;
    if (ox_ml_scan_advance(&d->scan))
        return;
    if (d->scan.err) {
        dedup_failed(d, d->scan.err);
        return;
    }
    if (d->scan.skipped)
        ox_warn(t->shard->log, "dedup.load.damaged", "topic=%s entries=%llu", t->name.full,
                (unsigned long long)d->scan.skipped);
    if (ox_pos_cmp(d->stored, d->scan.upto) < 0)
        d->stored = d->scan.upto;
    d->noted = ox_ml_count(t->ml, d->cursor->mark_delete, d->stored);
    dedup_set_state(d, DEDUP_ON, "read");
    dedup_schedule(d);
    ox_ml_checkpoint_check(t->ml);
    dedup_rest(d, OX_OK);
}

static void read_start(struct ox_dedup *d)
{
    struct ox_mledger *ml = d->topic->ml;
    d->scan = (struct ox_ml_scan){.ml = ml, .upto = ml->last, .apply = read_note, .prepare = read_check_topic};
    d->scan.next = ox_ml_next(ml, d->cursor->mark_delete);
    d->scan.damage = OX_DAMAGE_IS_SKIPPED; // nobody can read such a message, so its resend must be stored
    ox_op_init(&d->scan.read.op, d->topic->shard->loop, dedup_read, "dedup.read");
    dedup_set_state(d, DEDUP_READING, "opened");
    dedup_read(&d->scan.read.op);
}

// ---- the snapshot

static void snapshot_take(struct ox_dedup *d, const struct ox_kv_pair *pair)
{
    int64_t last;
    if (ox_parse_i64(pair->value, INT64_MIN, INT64_MAX, &last) != OX_OK || dedup_sources_load(d->topic, pair->key, last))
        return;
    struct dedup_name *n = ox_dedup_name(d->topic, pair->key, strlen(pair->key));
    dedup_note(n, last);
    ox_dedup_unref(d->topic, n);
}

// A name's id only rises, so sends may be noted between the slices.
static void snapshot_take_slice(struct ox_timer *pause)
{
    struct ox_dedup *d = CONTAINER_OF(pause, struct ox_dedup, pause);
    enum ox_err err = d->taken ? read_check_topic(&d->scan) : OX_OK;
    if (err) {
        dedup_failed(d, err);
        return;
    }
    const struct ox_kv *kv = &d->cursor->position_properties;
    for (size_t end = OX_MIN(d->taken + SLICE_NAMES, kv->count); d->taken < end; d->taken++)
        if (!ox_starts_with(kv->pairs[d->taken].key, OX_REPLICATOR_PREFIX))
            snapshot_take(d, &kv->pairs[d->taken]);
    if (d->taken < kv->count)
        ox_timer_start(pause, OX_AFTER_POLL_NS);
    else
        read_start(d);
}

// The fields of the sources belong together, and are taken in one step.
static void snapshot_load(struct ox_dedup *d)
{
    const struct ox_kv *kv = &d->cursor->position_properties;
    for (size_t i = 0; i < kv->count; i++)
        if (ox_starts_with(kv->pairs[i].key, OX_REPLICATOR_PREFIX))
            snapshot_take(d, &kv->pairs[i]);
    dedup_sources_loaded(d->topic);
    d->taken = 0;
    ox_timer_init(&d->pause, d->topic->shard->loop, snapshot_take_slice);
    snapshot_take_slice(&d->pause);
}

// ---- the cursor

static void open_done(struct ox_op *op)
{
    struct ox_dedup *d = CONTAINER_OF(op, struct ox_dedup, open.op);
    if (op->err) {
        dedup_failed(d, op->err);
        return;
    }
    d->cursor = d->open.cursor;
    snapshot_load(d);
}

static void dedup_begin(struct ox_dedup *d)
{
    struct ox_topic *t = d->topic;
    ox_topic_pin(t);
    d->stored = t->ml->last;
    d->noted = 0;
    dedup_set_state(d, DEDUP_OPENING, "wanted");
    d->cursor = ox_cursor_find(t->ml, OX_DEDUP_CURSOR);
    if (d->cursor) {
        snapshot_load(d);
        return;
    }
    ox_op_init(&d->open.op, t->shard->loop, open_done, "dedup.cursor");
    ox_cursor_open(t->ml, &d->open, OX_DEDUP_CURSOR, true, t->ml->last, NULL);
}

static void remove_done(struct ox_op *op)
{
    struct ox_dedup *d = CONTAINER_OF(op, struct ox_dedup, remove);
    struct ox_topic *t = d->topic;
    if (op->err)
        ox_warn(t->shard->log, "dedup.remove.failed", "topic=%s error=%s", t->name.full, ox_err_name(op->err));
    dedup_set_state(d, DEDUP_OFF, "removed");
    if (op->err == OX_OK)
        ox_mledger_trim(t->ml);
    else
        ox_topic_fail(t, op->err); // its node is still there: it is tried again with the next load
    dedup_rest(d, op->err);
}

static void dedup_end(struct ox_dedup *d, struct ox_cursor *cursor)
{
    struct ox_topic *t = d->topic;
    ox_topic_pin(t);
    ox_timer_stop(&d->snapshot_timer);
    dedup_set_state(d, DEDUP_ENDING, "disabled");
    dedup_forget(d);
    d->cursor = NULL;
    ox_op_init(&d->remove, t->shard->loop, remove_done, "dedup.remove");
    ox_cursor_remove(cursor, &d->remove);
}

void dedup_follow(struct ox_dedup *d)
{
    struct ox_topic *t = d->topic;
    if (t->state != OX_TOPIC_OPEN && t->state != OX_TOPIC_LOADING)
        return;
    struct ox_cursor *cursor = d->wanted ? NULL : ox_cursor_find(t->ml, OX_DEDUP_CURSOR);
    if (d->state == DEDUP_OFF && d->wanted)
        dedup_begin(d);
    else if (cursor && (d->state == DEDUP_OFF || d->state == DEDUP_ON))
        dedup_end(d, cursor);
}

void ox_dedup_start(struct ox_topic *t, struct ox_op *op)
{
    struct ox_dedup *d = t->producer.dedup ? t->producer.dedup : dedup_new(t);
    d->wanted = true;
    if (op) {
        ox_op_begin(op);
        if (d->state == DEDUP_ON)
            ox_op_finish(op, OX_OK);
        else
            ox_list_push_back(&d->waiters, &op->link);
    }
    dedup_follow(d);
}

void ox_dedup_stop(struct ox_topic *t)
{
    if (!t->producer.dedup && !ox_cursor_find(t->ml, OX_DEDUP_CURSOR))
        return;
    struct ox_dedup *d = t->producer.dedup ? t->producer.dedup : dedup_new(t);
    d->wanted = false;
    dedup_follow(d);
}
