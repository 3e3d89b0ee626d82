// neighbours.h - the open handles in the order of a journal object, to find what else a request for it should fetch.
//
// After a transfer, the ledgers of one journal belong to several brokers. Each of them needs only its own.
#ifndef LEDGER_BUCKET_READ_NEIGHBOURS_H
#define LEDGER_BUCKET_READ_NEIGHBOURS_H

#include "ledger/bucket/core/ledger.h"

// The bytes of an object from `start` up to, but not including, `end`.
struct bp_bounds {
    uint64_t start, end;
};

// Adds a handle to p->neighbours. It is borrowed until it is removed.
void bp_neighbours_add(const struct bp_ledger *l);
// Removes a handle that was added (asserted).
void bp_neighbours_remove(const struct bp_ledger *l);
// Widens a range of the ledger in a journal object over the extents of other open ledgers, as far as `limit` and as long
// as they outweigh the bytes between them.
struct bp_bounds bp_neighbours_widen(const struct bp_ledger *l, uint32_t object, struct bp_bounds range,
                                     struct bp_bounds limit);

#endif
