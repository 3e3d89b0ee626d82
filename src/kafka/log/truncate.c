// truncate.c - cuts off the end of a read-only partition.
//
// The state at the cut is rebuilt by replay while the topic still serves reads. The topic then closes, and its last
// snapshot stores that state and drops the later entries in one compare-and-set. A preview is the same replay, and
// changes nothing.
#include <stdio.h>
#include <stdlib.h>

#include "broker/compaction/compaction.h"
#include "kafka/log/partition_int.h"

#define REPLAY_ENTRIES 1024
#define REPLAY_BYTES (1u << 20)

struct truncation {
    struct ox_seq seq;
    struct partition *partition;
    struct ox_op *op, *hook;
    struct ox_op step, close;
    struct ox_ml_read read;
    struct ox_ml_property cut_from;
    int64_t offset;
    struct ox_truncation_effect *preview; // if set, the replay fills it in, and nothing is cut off
    struct log_state state;
    struct ox_pos last, horizon; // of the partition at the start
    bool whole;                  // the replay began at the first entry that is not compacted
    bool begun;                  // it has applied an entry
    bool passed;                 // it has reached the cut
    bool needs_all;              // as in struct ox_truncation_effect
    enum ox_err outcome;
};

static ox_step replay_read(struct ox_seq *s);

static struct truncation *truncation_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct truncation, seq);
}

bool ox_partition_is_compacted(const struct ox_partition *p)
{
    return PARTITION_OF(p)->config.compacts || PARTITION_OF(p)->cleaned.horizon.ledger >= 0;
}

int64_t ox_partition_delete_retention_ms(const struct ox_partition *p)
{
    return PARTITION_OF(p)->config.delete_retention_ms;
}

int64_t ox_partition_truncation_point(const struct ox_partition *pub, int64_t offset)
{
    const struct partition *p = PARTITION_OF(pub);
    bool compacted_by_pulsar = p->cleaned.horizon.ledger < 0 && ox_compaction_view(pub->topic);
    return offset <= p->state.start || offset < p->cleaned.end || compacted_by_pulsar ? 0 : offset;
}

static int64_t partition_cut_from(const struct ox_partition *p)
{
    const char *text = ox_kv_find(&p->topic->ml->properties, OX_PROPERTY_CUT_FROM);
    return text ? strtoll(text, NULL, 10) : 0;
}

// A consumer beyond a cut has read records that are gone. If it waited, it would skip those that replace them.
bool ox_partition_end_is_open(const struct ox_partition *p, int64_t epoch_end)
{
    return ox_partition_mark(p).read_only && (epoch_end < 0 || epoch_end == p->end) && p->end >= partition_cut_from(p);
}

// ---- while the topic closes

static void commit_done(struct ox_op *op)
{
    struct truncation *t = CONTAINER_OF(op, struct truncation, step);
    t->outcome = op->err;
    ox_op_finish(t->hook, op->err);
}

static void commit_save(struct ox_op *op)
{
    struct truncation *t = CONTAINER_OF(op, struct truncation, step);
    struct partition *p = t->partition;
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    bool changed = !ox_pos_equal(t->last, p->state.last) || !ox_pos_equal(t->horizon, p->cleaned.horizon);
    if (!op->err && !changed) {
        t->state.start = OX_MIN(p->state.start, t->state.end);
        t->state.managed = p->state.managed;
        snapshot_encode(&t->state, &bytes); // a state cannot be moved
        log_state_fini(&p->state);
        log_state_init(&p->state);
        OX_ASSERT(snapshot_decode(&p->state, ox_span_of_str(&bytes)) == OX_OK);
        p->saved.truncates = true;
    }
    ox_op_init(op, op->loop, commit_done, "partition.truncate");
    checkpoint_save(p, op);
}

// Without its cursor, the compacted ledger is deleted at the next load.
void truncation_commit(struct partition *p, struct ox_op *op)
{
    struct truncation *t = p->truncation;
    struct ox_cursor *cursor = ox_compaction_cursor(p->pub.topic);
    ox_op_begin(t->hook = op);
    ox_op_init(&t->step, op->loop, commit_save, "partition.uncompact");
    if (cursor && t->offset == 0)
        ox_cursor_remove(cursor, &t->step);
    else
        commit_save(&t->step);
}

// ---- closing the topic

static ox_step truncation_closed(struct ox_seq *s)
{
    struct truncation *t = truncation_of(s);
    return OX_FINISH(s, t->partition->saved.truncates ? t->outcome : OX_E_BUSY);
}

// The hold on trimming is never released: from here on the state may not describe the log.
static ox_step truncation_close(struct ox_seq *s)
{
    struct truncation *t = truncation_of(s);
    struct ox_topic *topic = t->partition->pub.topic;
    if (s->err || !partition_is_open(t->partition))
        return OX_FINISH(s, s->err ? s->err : OX_E_TOPIC_FENCED);
    t->partition->truncation = t;
    ox_seq_bind(s, &t->close, "partition.unload");
    ox_topic_unload(topic->shard, &t->close, topic->name.full);
    ox_topic_unpin(topic);
    return OX_WAIT(s, truncation_closed);
}

static ox_step truncation_roll(struct ox_seq *s)
{
    struct truncation *t = truncation_of(s);
    struct ox_mledger *ml = t->partition->pub.topic->ml;
    if (s->err || !ml->ledger_count || ml->ledgers[ml->ledger_count - 1]->entries == 0)
        return truncation_close(s);
    ox_seq_bind(s, &t->step, "partition.roll");
    ox_mledger_roll(ml, &t->step);
    return OX_WAIT(s, truncation_close);
}

// ---- rebuilding the state

// True if the whole log has a commit marker for a transaction that is open at the cut.
static bool replay_undoes(const struct truncation *t, const struct ox_partition_producer *open)
{
    const struct kproducers *all = &t->partition->state.producers;
    const struct kproducer *now = kproducers_find(all, open->id);
    int64_t start = open->transaction_start;
    for (const struct aborted *a = NULL; (a = aborted_next(all, start, start + 1, a));)
        if (a->id.producer_id == open->id)
            return false;
    return !now || now->info.transaction_start < 0 || now->info.transaction_start > start;
}

// The source may never have seen a transaction whose records are all deleted. No marker would then end it.
static void replay_forget_deleted(struct truncation *t)
{
    OX_LIST_EACH_OF(&t->state.producers.open, struct kproducer, link, kproducer) {
        const struct stored_batch *last = &kproducer->batches[0];
        if (last->offset + ((last->last_sequence - last->first_sequence) & INT32_MAX) < t->partition->pub.start)
            kproducers_remove(&t->state.producers, kproducer);
    }
}

static ox_step replay_finish(struct ox_seq *s)
{
    struct truncation *t = truncation_of(s);
    if (!t->preview) {
        replay_forget_deleted(t);
        return t->needs_all ? OX_FINISH(s, OX_E_BUSY) : truncation_roll(s);
    }
    t->preview->needs_all = t->needs_all;
    t->preview->end = t->state.end;
    OX_LIST_EACH_OF(&t->state.producers.open, struct kproducer, link, p)
        if (replay_undoes(t, &p->info))
            t->preview->undone_from = OX_MIN(t->preview->undone_from, p->info.transaction_start);
    return OX_FINISH(s, OX_OK);
}

// Starts from the state before a span. It has no producers, so no transaction may be open there.
static ox_step replay_start(struct truncation *t, bool whole)
{
    const struct partition *p = t->partition;
    const struct log_state *old = &p->state;
    struct log_state *new = &t->state;
    size_t n = spans_upto_pos(&old->spans, p->cleaned.horizon), upto = spans_upto_offset(&old->spans, t->offset);
    if (!whole && upto > n)
        n = upto - 1;
    if (n == old->spans.count)
        return OX_FINISH(&t->seq, OX_E_CORRUPT);
    t->whole = whole;
    t->begun = t->passed = false;
    t->read.next = old->spans.items[n].pos;
    log_state_fini(new);
    log_state_init(new);
    new->end = old->spans.items[n].offset;
    new->last = new->last_decided = new->last_visible = ox_ml_prev(p->pub.topic->ml, t->read.next);
    for (size_t i = 0; i < n; i++)
        *ARRAY_PUSH(&new->spans) = old->spans.items[i];
    for (size_t i = 0; i < old->epochs.count && old->epochs.items[i].offset < new->end; i++)
        *ARRAY_PUSH(&new->epochs) = old->epochs.items[i];
    for (size_t i = 0; i < old->producers.aborted.count && old->producers.aborted.items[i].marker < new->end; i++) {
        *ARRAY_PUSH(&new->producers.aborted) = old->producers.aborted.items[i];
        aborted_link(&new->producers, new->producers.aborted.count - 1);
    }
    return OX_GOTO(&t->seq, replay_read);
}

// A replay does not see what compaction has passed, so a producer's first marker may end a transaction from there.
static bool replay_may_end_compacted(const struct truncation *t, const struct ox_kentry *e)
{
    if (!t->whole || t->horizon.ledger < 0 || !e->is_batch || !(e->batch.attributes & OX_KBATCH_CONTROL))
        return false;
    const struct kproducer *p = kproducers_find(&t->state.producers, e->batch.producer_id);
    return !p || p->info.coordinator_epoch < 0;
}

// A transaction near or after the cut may have begun anywhere, so it makes the replay start over from the beginning.
static ox_step replay_apply(struct ox_seq *s)
{
    struct truncation *t = truncation_of(s);
    bool transactional = false;
    if (s->err == OX_E_NO_ENTRY && t->partition->pub.topic->ml->lost.count > 0) { // the log's end was given up
        s->err = OX_OK;
        return OX_GOTO(s, replay_finish);
    }
    if (s->err)
        return OX_FINISH(s, s->err);
    for (size_t i = 0; i < t->read.count; i++) {
        const struct ox_entry *entry = &t->read.entries[i];
        struct ox_kentry e;
        ox_kentry_parse(entry->data, &e);
        transactional |= e.is_batch && e.batch.attributes & OX_KBATCH_TRANSACTIONAL;
        if (!t->passed && e.is_batch && e.batch.base_offset > t->state.end && t->state.end < t->partition->pub.start)
            kproducers_clear(&t->state.producers); // as the mirror did at this gap, which may have held their markers
        t->passed |= (e.is_batch ? ox_kbatch_end(&e.batch) : t->state.end + e.offsets) > t->offset;
        t->needs_all |= t->passed && replay_may_end_compacted(t, &e);
        if (t->passed)
            continue;
        if (!t->begun) // the entry began a span, which must not merge with a compacted one before it
            t->state.last = OX_POS_EARLIEST;
        t->begun = true;
        log_state_apply(&t->state, &e, entry->pos, entry->data.len);
    }
    ox_ml_read_fini(&t->read);
    return transactional && !t->whole ? replay_start(t, true) : OX_GOTO(s, replay_read);
}

static ox_step replay_read(struct ox_seq *s)
{
    struct truncation *t = truncation_of(s);
    if (!partition_is_open(t->partition))
        return OX_FINISH(s, OX_E_TOPIC_FENCED);
    if ((t->passed && t->whole && t->horizon.ledger < 0) || ox_pos_cmp(t->read.next, t->last) > 0)
        return OX_GOTO(s, replay_finish);
    t->read = (struct ox_ml_read){.from = t->read.next, .entries_max = REPLAY_ENTRIES, .bytes_max = REPLAY_BYTES};
    ox_seq_bind(s, &t->read.op, "partition.replay");
    ox_mledger_read(t->partition->pub.topic->ml, &t->read);
    return OX_WAIT(s, replay_apply);
}

// Dropping everything takes two writes if the topic is compacted, so its records are declared deleted first.
static ox_step truncation_rebuild(struct ox_seq *s)
{
    struct truncation *t = truncation_of(s);
    struct partition *p = t->partition;
    if (!partition_is_open(p) || p->cleaned.run)
        return OX_FINISH(s, partition_is_open(p) ? OX_E_BUSY : OX_E_TOPIC_FENCED);
    if (t->offset > 0)
        return replay_start(t, kproducers_oldest_open(&p->state.producers) != NULL);
    ox_seq_bind(s, &t->step, "partition.delete");
    ox_partition_delete_before(&p->pub, &t->step, p->pub.end);
    return OX_WAIT(s, truncation_roll);
}

static ox_step truncation_start(struct ox_seq *s)
{
    struct truncation *t = truncation_of(s);
    const struct ox_partition *p = &t->partition->pub;
    char end[24];
    if (t->preview || p->end <= partition_cut_from(p))
        return truncation_rebuild(s);
    snprintf(end, sizeof end, "%lld", (long long)p->end);
    ox_seq_bind(s, &t->cut_from.op, "partition.note_end");
    ox_mledger_set_property(p->topic->ml, &t->cut_from, OX_PROPERTY_CUT_FROM, end);
    return OX_THEN(s, truncation_rebuild);
}

static void truncation_done(struct ox_seq *s, enum ox_err err)
{
    struct truncation *t = truncation_of(s);
    struct ox_topic *topic = t->partition->pub.topic;
    if (!t->partition->truncation) {
        ox_mledger_release_trim(topic->ml);
        ox_topic_unpin(topic);
    }
    ox_op_finish(t->op, err);
    log_state_fini(&t->state);
    ox_free(t);
    ox_topic_put(topic);
}

static void truncation_begin(struct ox_partition *pub, struct ox_op *op, int64_t offset, struct ox_truncation_effect *preview)
{
    struct partition *p = PARTITION_OF(pub);
    ox_op_begin(op);
    if (!partition_is_open(p) || !p->config.mirror.read_only || p->cleaned.run) {
        ox_op_finish(op, partition_is_open(p) ? OX_E_BUSY : OX_E_TOPIC_FENCED);
        return;
    }
    struct truncation *t = ox_malloc(sizeof *t);
    *t = (struct truncation){.partition = p, .op = op, .last = p->state.last, .horizon = p->cleaned.horizon};
    t->offset = ox_partition_truncation_point(pub, offset);
    t->preview = preview;
    log_state_init(&t->state);
    ox_topic_hold(pub->topic);
    ox_topic_pin(pub->topic);
    ox_mledger_hold_trim(pub->topic->ml);
    ox_seq_start(&t->seq, partition_loop(p), "partition.truncate", truncation_start, truncation_done);
}

void ox_partition_preview_truncation(struct ox_partition *p, struct ox_op *op, int64_t point,
                                     struct ox_truncation_effect *effect)
{
    OX_ASSERT(ox_partition_truncation_point(p, point) > 0);
    *effect = (struct ox_truncation_effect){.undone_from = INT64_MAX};
    truncation_begin(p, op, point, effect);
}

void ox_partition_truncate(struct ox_partition *p, struct ox_op *op, int64_t offset)
{
    truncation_begin(p, op, offset, NULL);
}
