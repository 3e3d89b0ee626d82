// delayed.h - messages that are not due yet: positions by the time at which they may be delivered (Shared and Key_Shared subscriptions).
//
// A heap holds roughly the earliest OX_DELAYED_MAX. The others are spilled: their times stay in the log only, and memory
// keeps one bit for each, plus the earliest item of every block of neighbours. When that item is next, the caller reads
// the block's entries again (a reload). Items come out in exact order either way.
#ifndef BROKER_DISPATCH_DELAYED_H
#define BROKER_DISPATCH_DELAYED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/sets/pos_set.h"

#define OX_DELAYED_MAX 1000000u // delivery times that a subscription keeps in memory

struct ox_delayed_item {
    uint64_t due_ms;
    struct ox_pos pos;
    uint32_t hash; // sticky key hash (Key_Shared)
};

// Positions, each once. Zeroed memory is empty. Times are wall-clock ms.
struct ox_delayed {
    size_t heap_max;                  // public: at least 2; 0: OX_DELAYED_MAX
    struct ox_delayed_item *heap;     // private: the earliest first
    size_t heap_count, heap_cap;      // private
    struct ox_pos_set set;            // private: the same positions
    struct ox_pos_set spilled;        // private: the other positions
    struct ox_delayed_item *blocks;   // private: by position; no spilled item of a block is earlier than this one
    size_t block_count, block_cap;    // private
    struct ox_delayed_item barrier;   // private: the earliest of them, or that of the block being reloaded
    struct ox_pos reload, reload_end; // private: what is left of that block; equal: no reload runs
    size_t probe;                     // private: where the search for an item to spill continues
    size_t count;                     // read-only: all positions
};
// Forgets all and frees the memory.
void ox_delayed_fini(struct ox_delayed *d);
// Remembers a position, once (a position that is there already keeps its place and time).
void ox_delayed_add(struct ox_delayed *d, struct ox_pos pos, uint64_t due_ms, uint32_t hash);
// Takes up to max of those that are due at now_ms, earliest first, those of one time in the log's order; returns how many.
// It stops before an item that needs a reload.
size_t ox_delayed_take(struct ox_delayed *d, uint64_t now_ms, struct ox_delayed_item *ret, size_t max);
// When the first is due, UINT64_MAX if there is none.
uint64_t ox_delayed_first(const struct ox_delayed *d);
// True if it is remembered.
bool ox_delayed_has(const struct ox_delayed *d, struct ox_pos pos);
// Forgets all up to and with pos: the mark-delete position moved over them.
void ox_delayed_forget(struct ox_delayed *d, struct ox_pos upto);
// The memory that it has allocated, in bytes.
size_t ox_delayed_bytes(const struct ox_delayed *d);

// How many entries from *ret_from on the caller must read before more can be taken at now_ms; 0: none.
uint32_t ox_delayed_reload_next(struct ox_delayed *d, uint64_t now_ms, struct ox_pos *ret_from);
// Hands in one of those entries, in log order. Any other position is ignored, so a stale read does no harm.
void ox_delayed_reload(struct ox_delayed *d, struct ox_delayed_item item);

#endif
