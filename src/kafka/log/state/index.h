// index.h - the sparse indexes of a partition: offsets and timestamps by span, and leader epochs. No I/O.
#ifndef KAFKA_LOG_STATE_INDEX_H
#define KAFKA_LOG_STATE_INDEX_H

#include "base/mem.h"
#include "base/pos.h"

#define SPAN_BYTES (INT64_C(4) << 20) // a span is closed at this size
#define SPANS_MAX 8192u               // each time the index grows by so many, neighbours are merged

// Makes room for one more item in a struct with the members items, count and cap, and yields its address.
#define ARRAY_PUSH(a) OX_APPEND((a)->items, (a)->count, (a)->cap)

// Consecutive entries of one ledger, up to the next span.
struct span {
    struct ox_pos pos;     // of the first entry
    int64_t offset;        // of the first entry
    int64_t max_timestamp; // -1: no record has one; INT64_MAX: unknown, only if `counted`
    int64_t written_ms;    // of the newest entry
    int64_t bytes;
    bool counted; // it has Pulsar entries, whose offsets are found by counting from the start of the span
    bool apart;   // it cannot be merged with the span before it
    // 0: unknown. Otherwise the oldest transaction that is open before its first entry, if any, began at
    // offset + 1 - reach.
    int64_t reach;
    // How far the maximum timestamps of its batches are out of order. Negative ones count as 0.
    struct span_order {
        bool is_known;
        int64_t lowest;
        int64_t lag_ms; // none is further below an earlier one
    } order;
};
// The time by which a span ages. A Pulsar event time does not count: it is not validated and may have any unit.
static inline int64_t span_time_ms(const struct span *s)
{
    return s->max_timestamp >= 0 && !s->counted ? s->max_timestamp : s->written_ms;
}

// Zeroed memory is an empty index; free `items`.
struct spans {
    struct span *items;
    size_t count, cap;
};
// Adds an entry, described as a span of its own.
void spans_add(struct spans *all, const struct span *entry);
// Splits span i before the entry with this position and offset.
void spans_split(struct spans *all, size_t i, struct ox_pos pos, int64_t offset);
// How many spans start at or before an offset, or a position.
size_t spans_upto_offset(const struct spans *all, int64_t offset);
size_t spans_upto_pos(const struct spans *all, struct ox_pos pos);
// The offset of the span that starts exactly at a position, or -1.
int64_t spans_offset_at(const struct spans *all, struct ox_pos pos);
// Replaces the first n spans by copies of those in `with`, which may be NULL.
void spans_replace_front(struct spans *all, size_t n, const struct spans *with);

struct epoch_start {
    int64_t epoch, offset;
};
// Both members rise. Zeroed memory is an empty list; free `items`.
struct epochs {
    struct epoch_start *items;
    size_t count, cap;
};
// Notes a batch's epoch if it is above the last.
void epochs_add(struct epochs *all, int32_t epoch, int64_t offset);
// Forgets the epochs that end at or before an offset.
void epochs_prune(struct epochs *all, int64_t start);

#endif
