// demand.h - lets the cache ask how much a ledger's entries are needed, which decides whether it grows for them.
#ifndef MLEDGER_CACHE_DEMAND_H
#define MLEDGER_CACHE_DEMAND_H

#include <stddef.h>
#include <stdint.h>

// New memory costs several times as much as reused memory, so the cache grows beyond 32 MiB only for needed entries.
enum ox_cache_need {
    OX_CACHE_UNWANTED, // all readers have passed the entry
    OX_CACHE_KEPT,     // it has no reader yet: the cache grows up to 256 MiB
    OX_CACHE_AWAITED,  // a known reader has yet to read it: the cache also grows beyond that, but slowly
    OX_CACHE_COSTLY,   // a miss would cost more than new memory: the cache grows at once
};

struct ox_cache_demand {
    enum ox_cache_need (*need)(void *ctx, int64_t entry);
    void *ctx;   // public: NULL once the ledger is gone
    size_t refs; // private
};

// A new one, which the caller ends with ox_cache_demand_end.
struct ox_cache_demand *ox_cache_demand_new(enum ox_cache_need (*need)(void *ctx, int64_t entry), void *ctx);
// No entry is wanted any more, and `need` is not called again. NULL is allowed.
void ox_cache_demand_end(struct ox_cache_demand *d);

// An entry that stands for the cached bytes around it. For this folder only.
struct cache_sample {
    struct ox_cache_demand *demand; // NULL: the entry is costly
    int64_t entry;
};
// The same sample with a reference to its demand.
struct cache_sample cache_sample_ref(struct cache_sample s);
// Gives that reference back.
void cache_sample_unref(struct cache_sample s);
// How much its entry is needed now.
enum ox_cache_need cache_sample_need(struct cache_sample s);

#endif
