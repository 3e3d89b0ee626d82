// cache.h - ranges of objects that reads have fetched, in bounded memory. Reads of the same range share one request.
// So do adjacent ranges of a journal object that are asked for in one loop iteration.
#ifndef LEDGER_BUCKET_READ_CACHE_H
#define LEDGER_BUCKET_READ_CACHE_H

#include "ledger/bucket/core/ledger.h"

// What a read needs.
struct bp_range {
    char key[BP_KEY_BYTES];
    uint32_t offset, bytes;
    uint64_t since; // from bp_cache_serial: the bytes must come from a request that began after that call
    bool shared;    // other ledgers have entries in the object, so the request may cover more than the range
    bool wide;      // those entries will be needed too
    // Or NULL: a shared request covers only this ledger's neighbours (neighbours.h) in the journal object `object`.
    const struct bp_ledger *ledger;
    uint32_t object;
    // If `piece` is not 0, any block with the first `least` bytes will do, and a request asks for the first `piece`.
    uint32_t least, piece;
};

// Errors: those of struct bp_get.
struct bp_fetch {
    struct ox_op op;
    struct bp_range range;  // in
    struct ox_buf data;     // result, to be released before the next wait; short if the object or the piece is
    char why[BP_WHY_BYTES]; // result of a failure
};

// An empty cache for p->cache.
struct bp_cache *bp_cache_new(struct bp_place *p);
// Frees it. No request may be under way.
void bp_cache_free(struct bp_cache *c);
// A number that is higher than those of all requests so far.
uint64_t bp_cache_serial(struct bp_cache *c);
// Gets a range. It waits if the whole cache is taken by requests that are under way.
void bp_cache_fetch(struct bp_cache *c, struct bp_fetch *fetch);
// Starts a request for a range that will be needed soon. False if half of the cache is waiting to be read already,
// or if the object was missing a moment ago.
bool bp_cache_prefetch(struct bp_cache *c, const struct bp_range *range);
// Says that a reader has passed the range, which is then the first to be evicted.
void bp_cache_pass(struct bp_cache *c, const struct bp_range *range);
// Counts the ledger among those that are being read in order, for the next 15 to 30 seconds.
void bp_cache_join(struct bp_cache *c, struct bp_ledger *l);
// Stops counting it, if it is counted.
void bp_cache_leave(struct bp_cache *c, struct bp_ledger *l);
// The bytes that each of those ledgers may fetch before they are needed.
uint64_t bp_cache_share(struct bp_cache *c);

#endif
