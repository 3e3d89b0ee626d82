// ring.h - a queue of bytes in memory that the kernel may take back. For this folder only.
//
// A byte's position is the number of bytes that were written before it. The memory comes in chunks of pages, and all
// but the newest chunks are offered to the kernel (io/pages.h). Each page starts with a marker that is never zero, so a
// reader can tell for certain whether the kernel has taken the page.
#ifndef MLEDGER_CACHE_RING_H
#define MLEDGER_CACHE_RING_H

#include "io/loop.h"
#include "mledger/cache/demand.h"

struct ring_chunk;

struct cache_ring {
    uint64_t head, tail;       // read-only: the positions of the oldest byte and of the next one
    uint64_t grow_at_ns;       // private: until then, it grows only for costly bytes
    struct ox_loop *loop;      // private
    uint64_t bytes_max;        // private
    size_t chunk_bytes;        // private
    struct ring_chunk *chunks; // private: chunks first..first+count-1, modulo cap, which is a power of two
    uint64_t first;            // private
    size_t count, cap;         // private
};

// Memory that is resident.
struct ox_cache_memory {
    uint64_t bytes;
    uint64_t reclaimable_bytes; // those of them that the kernel may take
};

// Prepares an empty ring with a limit of 0.
void cache_ring_init(struct cache_ring *r, struct ox_loop *loop);
// Frees all memory. The ring stays usable, and positions keep rising.
void cache_ring_clear(struct cache_ring *r);
// Sets how much memory the ring may have, and frees a little of any excess. False until all of the excess is freed.
// A ring whose new limit needs chunks of another size then starts empty.
bool cache_ring_limit(struct cache_ring *r, uint64_t bytes_max);
// Makes room for the `len` bytes of an entry, which the caller must then write. The ring grows or drops its oldest bytes.
// False if they cannot fit, or no memory is to be had.
bool cache_ring_reserve(struct cache_ring *r, size_t len, struct cache_sample entry);
// Appends bytes for which room has been reserved.
void cache_ring_write(struct cache_ring *r, const void *data, size_t len);
// Copies bytes that were written at a position. False if any of them is gone; `to` is then undefined.
bool cache_ring_read(const struct cache_ring *r, uint64_t at, void *to, size_t len);
// Adds the ring's memory to `sum`. Of a large ring, a sample is measured.
void cache_ring_measure(const struct cache_ring *r, struct ox_cache_memory *sum);

#endif
