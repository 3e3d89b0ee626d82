// ledger.h - a handle on a ledger.
#ifndef LEDGER_BUCKET_CORE_LEDGER_H
#define LEDGER_BUCKET_CORE_LEDGER_H

#include "ledger/bucket/core/index.h"

// Entries in a writer's memory, which a row may have acknowledged, and whose journal object is not committed.
struct bp_kept {
    struct bp_extent extent; // its object is 0
    struct ox_buf records;
};

struct bp_ledger {
    struct ox_ledger handle;
    struct bp_place *place;
    struct bp_ref ref;
    uint32_t refs; // the user's, and one for each job

    // Where its entries were when the node was last read. The tail of a ledger that is not closed is from an index.
    struct bp_node node;
    struct bp_index *index; // of a writer's journal, until the close: its trail replaces the tail. Otherwise NULL
    struct bp_kept *kept;   // sorted by entry id
    size_t kept_count, kept_cap;

    uint64_t since;    // for read/: fresh reads use no block that was fetched before this serial number
    uint64_t damaged;  // for read/: likewise for all reads; 0 until one has met damage
    uint64_t period;   // for read/: in which the cache last counted it as a reader, or 0
    int64_t next_read; // for read/: the entry after the last read, or -1
    struct {
        int64_t start; // the first entry of the block
        uint32_t object, offset;
    } resume; // for read/: where the record of `next_read` is, if `offset` is not 0
};

// The ledger that embeds `handle`.
static inline struct bp_ledger *bp_ledger_of(struct ox_ledger *handle)
{
    return CONTAINER_OF(handle, struct bp_ledger, handle);
}
// Allocates `size` zeroed bytes that begin with a ledger, which has one reference and is not yet a handle of the place.
struct bp_ledger *bp_ledger_new(struct bp_place *p, size_t size, struct bp_ref ref);
// Adds a reference and returns the ledger.
struct bp_ledger *bp_ledger_ref(struct bp_ledger *l);
// Gives a reference back.
void bp_ledger_unref(struct bp_ledger *l);
// Takes a node, and leaves `give_node` zeroed.
void bp_ledger_take_node(struct bp_ledger *l, struct bp_node *give_node);
// Its extents in journal objects. The pointer is valid until the loop runs again.
const struct bp_extents *bp_ledger_tail(const struct bp_ledger *l);
// Keeps a reference to records, which must follow all that are kept.
void bp_ledger_keep(struct bp_ledger *l, struct bp_extent extent, struct ox_buf records);
// The kept records that include an entry, or NULL. The pointer is valid until the loop runs again.
const struct bp_kept *bp_ledger_find_kept(const struct bp_ledger *l, int64_t entry);
// Drops the kept records that lie wholly before the entry `end`.
void bp_ledger_drop_kept(struct bp_ledger *l, int64_t end);
// Fills in a zeroed info. If the ledger is not closed, it ends with the last entry that the node locates.
void bp_info_fill(struct ox_ledger_info *info, int64_t id, const struct bp_node *node);

#endif
