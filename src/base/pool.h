// pool.h - spare blocks of one size, for an object that every request allocates. The C library keeps only seven at hand.
#ifndef BASE_POOL_H
#define BASE_POOL_H

#include <stddef.h>

// Zeroed memory is an empty pool.
struct ox_pool {
    void *top;    // private: each spare block starts with a pointer to the next
    size_t count; // read-only
};

// A block that is not initialised. `bytes` is the same in every call, and at least the size of a pointer.
void *ox_pool_alloc(struct ox_pool *pool, size_t bytes) __attribute__((returns_nonnull));
// Keeps a block, or frees it if the pool has enough. With AddressSanitizer it always frees, so that a later use is found.
void ox_pool_free(struct ox_pool *pool, void *block);
// Frees the spare blocks.
void ox_pool_fini(struct ox_pool *pool);

#endif
