// read.h - reads entries from chunks and journal objects.
#ifndef LEDGER_BUCKET_READ_READ_H
#define LEDGER_BUCKET_READ_READ_H

#include "ledger/bucket/core/ledger.h"

// Makes a ledger with its node a handle of the place. Its fresh reads use nothing that was fetched before l->since, or
// before this call if that is 0, so a new handle proves what the bucket holds now.
// The caller's reference becomes the user's.
struct ox_ledger *bp_ledger_hand_out(struct bp_ledger *l, bool writer);
// Undoes that when the user releases the handle. The reference becomes the caller's.
void bp_ledger_take_back(struct bp_ledger *l);
// Prefetches the last entries of a ledger in a sealed journal, which its topic will replay. `since` is its handle's.
void bp_prefetch_end(const struct bp_index *index, uint64_t nonce, uint64_t since);
// Implements ox_ledger_read. A read that crosses many journal objects ends early, unless bytes_max is UINT64_MAX.
void bp_read(struct ox_ledger *handle, struct ox_read *op);

#endif
