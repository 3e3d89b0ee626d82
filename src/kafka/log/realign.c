// realign.c - keeps the offsets of Pulsar entries when entries before them in their span have been given up.
//
// Such offsets are counted from the start of the span, so the span is split after each gap. The offset there is counted
// back from the next known one. Lost entries on the way count as the least that they can have held, so a message can
// move up and be delivered again, but does not move down, where a group would miss it.
#include "kafka/log/partition_int.h"

#define REALIGN_ENTRIES 1024
#define REALIGN_BYTES (1u << 20)

struct realignment {
    struct ox_seq seq;
    struct partition *partition;
    bool *ret_changed;
    size_t gaps_left;
    struct resumption {
        struct ox_pos first; // the entry after a gap
        int64_t lost;        // the offsets that the gap is known to have had
    } gap, split;            // `split`: the gap after which the latest split was made
    size_t span;
    struct ox_pos last; // of the span, or the entry before its first record batch after the gap
    int64_t end;        // the offset after `last`
    int64_t offsets;    // of the entries that have been counted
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

static ox_step realign_next_gap(struct ox_seq *s);
static ox_step realign_read(struct ox_seq *s);

// Only entries that were in the middle of a span are known to have had offsets. Those at its end may never have had
// any, nor those in a span that a compaction has made.
static ox_step realign_split(struct ox_seq *s)
{
    struct realignment *r = realignment_of(s);
    struct spans *spans = &r->partition->state.spans;
    if (ox_pos_equal(r->last, pos_before(r->split.first)))
        r->offsets += r->split.lost;
    if (r->end - r->offsets > spans->items[r->span].offset) {
        spans_split(spans, r->span, r->gap.first, r->end - r->offsets);
        spans->items[r->span + 1].apart = *r->ret_changed = true;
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
    struct ox_mledger *ml = r->partition->pub.topic->ml;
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
    struct ox_pos lost = {gap.ledger, gap.last}, horizon;
    struct ox_pos first = has_left ? ox_ml_next(ml, lost) : (struct ox_pos){gap.ledger, gap.last + 1};
    int64_t horizon_offset = 0;
    size_t n = spans_upto_pos(&state->spans, first);
    if (n == 0 || (gap.last == OX_GAP_UNCOUNTED && !has_left))
        return false;
    if (cleaner_find_horizon(p, &horizon, &horizon_offset) && ox_pos_cmp(first, horizon) <= 0)
        return false; // compacted entries carry their offsets
    const struct span *span = &state->spans.items[n - 1];
    r->gap = (struct resumption){first, has_left || p->config.compacts ? 0 : gap.last - gap.first + 1};
    r->span = n - 1;
    struct ox_pos next = n < state->spans.count ? span[1].pos : OX_POS_LATEST;
    r->last = n < state->spans.count ? pos_before(next) : state->last;
    // Without a later gap, a jump before the next span was made at this one.
    r->end = ox_gaps_between(&ml->lost, pos_before(first), next) ? span->offset + log_state_span_offsets(state, r->span)
                                                                 : log_state_span_offset(state, n);
    r->offsets = 0;
    r->read.next = first;
    return span->counted && ox_pos_cmp(span->pos, first) < 0 && ox_ml_count(ml, pos_before(first), r->last) > 0;
}

// From the last gap to the first, so that each count ends at the split after the next gap.
static ox_step realign_next_gap(struct ox_seq *s)
{
    struct realignment *r = realignment_of(s);
    const struct ox_gaps *lost = &r->partition->pub.topic->ml->lost;
    while (r->gaps_left > 0)
        if (realign_find_span(r, lost->items[--r->gaps_left]))
            return OX_GOTO(s, realign_read);
    return OX_FINISH(s, OX_OK);
}

static void realign_done(struct ox_seq *s)
{
    ox_free(realignment_of(s));
}

void partition_realign(struct partition *p, struct ox_op *op, bool *ret_changed)
{
    struct realignment *r = ox_malloc(sizeof *r);
    const struct ox_mledger *ml = p->pub.topic->ml;
    r->partition = p;
    r->ret_changed = ret_changed;
    r->split.first.ledger = -1;
    r->gaps_left = ml->unread ? 0 : ml->lost.count;
    ox_seq_start_op(&r->seq, partition_loop(p), op, "partition.realign", realign_next_gap, realign_done);
}
