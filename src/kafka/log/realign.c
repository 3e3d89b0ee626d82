// realign.c - keeps the offsets of Pulsar entries when entries before them in their span have been given up.
//
// Such offsets are counted from the start of the span, so the span is split after each gap. The offset there is counted
// back from the next known one. Another gap on the way counts as one offset for each entry, which is the least that it
// held: a message can move up and be delivered again, but never below a group's position.
#include "kafka/log/partition_int.h"

#define REALIGN_ENTRIES 1024
#define REALIGN_BYTES (1u << 20)

struct realignment {
    struct ox_seq seq;
    struct partition *partition;
    bool *ret_changed;
    size_t gaps_left;
    size_t span;
    struct ox_pos first; // the entry after the gap
    int64_t end_entry;   // of the span, or of the count if a record batch comes first
    int64_t end_offset;  // at end_entry
    int64_t extra;       // the messages read so far, beyond one for each entry
    struct ox_ml_read read;
};

static struct realignment *realignment_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct realignment, seq);
}

static ox_step realign_next_gap(struct ox_seq *s);
static ox_step realign_read(struct ox_seq *s);

static ox_step realign_count(struct ox_seq *s)
{
    struct realignment *r = realignment_of(s);
    for (size_t i = 0; i < r->read.count; i++) {
        struct ox_pos pos = r->read.entries[i].pos;
        struct ox_kentry e;
        if (pos.ledger != r->first.ledger || pos.entry >= r->end_entry)
            break;
        ox_kentry_parse(r->read.entries[i].data, &e);
        if (e.is_batch) {
            r->end_entry = pos.entry;
            r->end_offset = e.batch.base_offset;
        } else {
            r->extra += e.offsets - 1;
        }
    }
    ox_ml_read_fini(&r->read);
    return OX_GOTO(s, realign_read);
}

static ox_step realign_read(struct ox_seq *s)
{
    struct realignment *r = realignment_of(s);
    struct partition *p = r->partition;
    struct ox_pos from = r->read.next;
    if (ox_ml_count(p->pub.topic->ml, (struct ox_pos){from.ledger, from.entry - 1},
                    (struct ox_pos){r->first.ledger, r->end_entry - 1}) > 0) {
        uint32_t entries = (uint32_t)OX_MIN(r->end_entry - from.entry, REALIGN_ENTRIES);
        r->read = (struct ox_ml_read){.from = from, .entries_max = entries, .bytes_max = REALIGN_BYTES};
        ox_seq_bind(s, &r->read.op, "partition.realign.read");
        ox_mledger_read(p->pub.topic->ml, &r->read);
        return OX_THEN(s, realign_count);
    }
    struct spans *spans = &p->state.spans;
    int64_t offset = r->end_offset - (r->end_entry - r->first.entry) - r->extra;
    spans_split(spans, r->span, r->first, OX_MAX(offset, spans->items[r->span].offset));
    spans->items[r->span + 1].apart = *r->ret_changed = true;
    return OX_GOTO(s, realign_next_gap);
}

// True if a span has Pulsar entries and goes on after the gap. Sets the members for counting it.
static bool realign_find_span(struct realignment *r, const struct ox_gap *gap)
{
    const struct partition *p = r->partition;
    const struct log_state *state = &p->state;
    r->first = (struct ox_pos){gap->ledger, gap->last + 1};
    size_t n = spans_upto_pos(&state->spans, r->first);
    struct ox_pos horizon;
    int64_t horizon_offset = 0;
    if (n == 0 || ox_pos_cmp(r->first, state->last) > 0)
        return false;
    if (cleaner_find_horizon(p, &horizon, &horizon_offset) && ox_pos_cmp(r->first, horizon) <= 0)
        return false; // compacted entries carry their offsets
    const struct span *span = &state->spans.items[n - 1];
    r->span = n - 1;
    r->end_entry = partition_span_end_entry(p, r->span);
    if (state->last.ledger == gap->ledger)
        r->end_entry = OX_MIN(r->end_entry, state->last.entry + 1);
    r->end_offset = span->offset + log_state_span_offsets(state, r->span);
    r->extra = 0;
    return span->counted && span->pos.ledger == gap->ledger && span->pos.entry < r->first.entry &&
           r->first.entry < r->end_entry;
}

// From the last gap to the first, so that each count ends at the split after the next gap.
static ox_step realign_next_gap(struct ox_seq *s)
{
    struct realignment *r = realignment_of(s);
    const struct ox_gaps *lost = &r->partition->pub.topic->ml->lost;
    while (r->gaps_left > 0)
        if (realign_find_span(r, &lost->items[--r->gaps_left])) {
            r->read.next = r->first;
            return OX_GOTO(s, realign_read);
        }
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
    r->gaps_left = ml->unread ? 0 : ml->lost.count;
    ox_seq_start_op(&r->seq, partition_loop(p), op, "partition.realign", realign_next_gap, realign_done);
}
