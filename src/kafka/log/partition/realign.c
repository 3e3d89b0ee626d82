// realign.c - keeps the offsets of Pulsar entries when entries before them in their span have been given up.
//
// Such offsets are counted from the start of the span, so the span is split after each gap. The offset there is counted
// back from the next known one. Lost entries on the way count as the least that they can have held, so a message can
// move up and be delivered again, but does not move down, where a group would miss it.
//
// A gap can also appear while the partition serves. Reads that pass a gap then wait for this, and a compaction
// starts again.
//
// The offset after the horizon of a compaction is found in the same way, if a repair of the cursor has lost it.
#include <string.h>

#include "kafka/log/partition/partition_int.h"

#define REALIGN_ENTRIES 1024
#define REALIGN_BYTES (1u << 20)

struct realignment {
    struct ox_seq seq;
    struct partition *partition;
    bool pinned;
    uint64_t gaps_added; // of the log, when the pass over its gaps began
    size_t gaps_left;
    bool horizon_left;
    struct resumption {
        struct ox_pos first; // the entry after a gap
        int64_t lost;        // the offsets that the gap is known to have had
    } gap, split;            // `split`: the gap after which the latest split was made
    struct ox_pos last;      // of the span, or the entry before its first record batch after the gap
    int64_t end;             // the offset after `last`
    int64_t offsets;         // of the entries that have been counted
    struct ox_ml_read read;
};

static struct realignment *realignment_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct realignment, seq);
}

static struct ox_pos pos_before(struct ox_pos pos)
{
    return (struct ox_pos){pos.ledger, pos.entry - 1};
}

static ox_step realign_start(struct ox_seq *s);
static ox_step realign_next_gap(struct ox_seq *s);
static ox_step realign_read(struct ox_seq *s);

// The span that holds an entry after its first, or NULL. Compacted entries carry their offsets, and need none.
static const struct span *realign_find_holder(const struct partition *p, struct ox_pos pos)
{
    struct ox_pos horizon;
    int64_t horizon_offset = 0;
    size_t n = spans_upto_pos(&p->state.spans, pos);
    if (n == 0 || (cleaner_find_horizon(p, &horizon, &horizon_offset) && ox_pos_cmp(pos, horizon) <= 0))
        return NULL;
    const struct span *span = &p->state.spans.items[n - 1];
    return ox_pos_cmp(span->pos, pos) < 0 ? span : NULL;
}

// Only entries that were in the middle of a span are known to have had offsets. Those at its end may never have had
// any, nor those in a span that a compaction has made.
static ox_step realign_split(struct ox_seq *s)
{
    struct realignment *r = realignment_of(s);
    struct partition *p = r->partition;
    struct spans *spans = &p->state.spans;
    const struct span *span = realign_find_holder(p, r->gap.first); // appends and trims may have changed the spans
    if (ox_pos_equal(r->last, pos_before(r->split.first)))
        r->offsets += r->split.lost;
    if (span && r->end - r->offsets > span->offset) {
        size_t i = (size_t)(span - spans->items);
        spans_split(spans, i, r->gap.first, r->end - r->offsets);
        spans->items[i + 1].apart = true;
        p->aligned.splits++;
        memset(p->reads.hints, 0, sizeof p->reads.hints); // the entries after the gap may have moved up
        r->split = r->gap;
    }
    return OX_GOTO(s, realign_next_gap);
}

static ox_step realign_count(struct ox_seq *s)
{
    struct realignment *r = realignment_of(s);
    for (size_t i = 0; i < r->read.count && ox_pos_cmp(r->read.entries[i].pos, r->last) <= 0; i++) {
        struct ox_kentry e;
        ox_kentry_parse(r->read.entries[i].data, &e);
        if (e.is_batch) {
            r->last = pos_before(r->read.entries[i].pos);
            r->end = e.batch.base_offset;
        } else {
            r->offsets += e.offsets;
        }
    }
    ox_ml_read_fini(&r->read);
    return OX_GOTO(s, realign_read);
}

static ox_step realign_read(struct ox_seq *s)
{
    struct realignment *r = realignment_of(s);
    const struct ox_topic *t = r->partition->pub.topic;
    struct ox_mledger *ml = t->ml;
    if (t->state != OX_TOPIC_LOADING && t->state != OX_TOPIC_OPEN)
        return OX_FINISH(s, OX_E_TOPIC_FENCED);
    if (r->gaps_added != ml->gaps_added) // the new gap may be in what is being counted
        return OX_GOTO(s, realign_start);
    uint64_t left = ox_ml_count(ml, pos_before(r->read.next), r->last);
    if (left == 0)
        return OX_GOTO(s, realign_split);
    r->read = (struct ox_ml_read){
        .from = r->read.next, .entries_max = (uint32_t)OX_MIN(left, REALIGN_ENTRIES), .bytes_max = REALIGN_BYTES};
    ox_seq_bind(s, &r->read.op, "partition.realign.read");
    ox_mledger_read(ml, &r->read);
    return OX_THEN(s, realign_count);
}

// True if a span has Pulsar entries and goes on after the gap. Sets the members for counting it. A span that a
// compaction has made can cover several ledgers, so it can go on after one that has left the log. The gap of a lost
// compacted ledger also stands for the ledgers that were trimmed.
static bool realign_find_span(struct realignment *r, struct ox_gap gap)
{
    const struct partition *p = r->partition;
    const struct log_state *state = &p->state;
    const struct ox_mledger *ml = p->pub.topic->ml;
    bool has_left = !ox_ml_ledger(ml, gap.ledger);
    struct ox_pos lost = {gap.ledger, gap.last};
    struct ox_pos first = has_left ? ox_ml_next(ml, lost) : (struct ox_pos){gap.ledger, gap.last + 1};
    const struct span *span = realign_find_holder(p, first);
    bool is_horizon = gap.last < gap.first;
    if (!span || !(span->counted || is_horizon) || (gap.last == OX_GAP_UNCOUNTED && !has_left))
        return false;
    size_t n = (size_t)(span - state->spans.items) + 1;
    r->gap = (struct resumption){first, has_left || p->config.compacts ? 0 : gap.last - gap.first + 1};
    struct ox_pos next = n < state->spans.count ? span[1].pos : OX_POS_LATEST;
    r->last = n < state->spans.count ? pos_before(next) : state->last;
    // Without a later gap, a jump before the next span was made at this one.
    r->end = ox_gaps_between(&ml->lost, pos_before(first), next) ? span->offset + log_state_span_offsets(state, n - 1)
                                                                 : log_state_span_offset(state, n);
    r->offsets = 0;
    r->read.next = first;
    return ox_ml_count(ml, pos_before(first), r->last) > 0;
}

static ox_step realign_end(struct ox_seq *s)
{
    struct realignment *r = realignment_of(s);
    struct partition *p = r->partition;
    p->aligned.gaps_added = r->gaps_added;
    return partition_is_aligned(p) ? OX_FINISH(s, OX_OK) : OX_GOTO(s, realign_start);
}

// Without a snapshot that covers the gap, a recovery would not know the offsets or the markers in it. A partition that
// is not ready yet leaves the snapshot to its recovery. If the write fails, the spans in memory are still right, and a
// recovery can only move offsets up.
static ox_step realign_save(struct ox_seq *s)
{
    struct realignment *r = realignment_of(s);
    if (!r->partition->ready)
        return OX_GOTO(s, realign_end);
    ox_seq_bind(s, &r->read.op, "partition.realign.save");
    checkpoint_save(r->partition, &r->read.op);
    return OX_WAIT(s, realign_end);
}

// The horizon counts as an empty gap.
static ox_step realign_horizon(struct ox_seq *s)
{
    struct realignment *r = realignment_of(s);
    struct ox_pos h;
    int64_t end = 0;
    bool splits = r->horizon_left && cleaner_find_horizon(r->partition, &h, &end) &&
                  realign_find_span(r, (struct ox_gap){h.ledger, h.entry + 1, h.entry});
    r->horizon_left = false;
    return splits ? OX_GOTO(s, realign_read) : OX_GOTO(s, realign_save);
}

// From the last gap to the first, so that each count ends at the split after the next gap.
static ox_step realign_next_gap(struct ox_seq *s)
{
    struct realignment *r = realignment_of(s);
    const struct ox_gaps *lost = &r->partition->pub.topic->ml->lost;
    while (r->gaps_left > 0)
        if (realign_find_span(r, lost->items[--r->gaps_left]))
            return OX_GOTO(s, realign_read);
    return OX_GOTO(s, realign_horizon);
}

static ox_step realign_start(struct ox_seq *s)
{
    struct realignment *r = realignment_of(s);
    const struct ox_mledger *ml = r->partition->pub.topic->ml;
    r->gaps_added = ml->gaps_added;
    r->gaps_left = ml->unread ? 0 : ml->lost.count;
    r->horizon_left = r->partition->cleaned.derived == END_AT_LEAST;
    return OX_GOTO(s, realign_next_gap);
}

static void realign_done(struct ox_seq *s, enum ox_err err)
{
    struct realignment *r = realignment_of(s);
    struct partition *p = r->partition;
    p->aligned.running = false;
    ox_op_finish_all(&p->aligned.waiters, err);
    if (r->pinned)
        ox_topic_unpin(p->pub.topic);
    ox_free(r);
}

static void realign_run(struct partition *p, bool pin)
{
    if (p->aligned.running)
        return;
    struct realignment *r = ox_malloc(sizeof *r);
    *r = (struct realignment){.partition = p, .pinned = pin, .split.first.ledger = -1};
    p->aligned.running = true;
    if (pin)
        ox_topic_pin(p->pub.topic);
    ox_seq_start(&r->seq, partition_loop(p), "partition.realign", realign_start, realign_done);
}

void partition_realign(struct partition *p, struct ox_op *op)
{
    ox_op_begin(op);
    ox_list_push_back(&p->aligned.waiters, &op->link);
    realign_run(p, false);
}

void partition_realign_soon(struct partition *p)
{
    enum ox_topic_state state = p->pub.topic->state;
    if ((state == OX_TOPIC_LOADING || state == OX_TOPIC_OPEN) && !partition_is_aligned(p))
        realign_run(p, true);
}

void partition_apply(struct partition *p, const struct ox_kentry *e, struct ox_pos pos, size_t bytes)
{
    if (ox_gaps_find(&p->pub.topic->ml->lost, p->state.last))
        p->state.last = OX_POS_EARLIEST; // so that the entry does not seem to follow it
    log_state_apply(&p->state, e, pos, bytes);
}
