// ring.h - consistent hashing. A join or a leave costs the same however many consumers there are.
#ifndef BROKER_KEYS_RING_H
#define BROKER_KEYS_RING_H

#include "base/map.h"

struct ox_consumer;

// Its consumer has the places behind the point before it, up to `place`.
struct ox_ring_point {
    uint32_t place;
    struct ox_consumer *consumer;
};

// The points whose places begin with the same bits. They are sorted by place, and then by the time of joining.
struct ox_ring_arc {
    struct ox_ring_point *points;
    size_t count, cap;
};

// Start with zeroed memory, and set `points_each`. The rest is read-only.
struct ox_ring {
    uint32_t points_each;     // of a consumer; at least 1
    struct ox_ring_arc *arcs; // of equal width, in order
    size_t arc_count;         // 0 before the first join
    struct ox_map members, names;
};

// Frees what it holds, consumers or not.
void ox_ring_fini(struct ox_ring *ring);
// Places a consumer's points by its name, and by the lowest number that is free among those of this name.
void ox_ring_add(struct ox_ring *ring, struct ox_consumer *c);
// Takes a consumer's points out, if it has any.
void ox_ring_remove(struct ox_ring *ring, const struct ox_consumer *c);
// The consumer of the first point at or behind a place, or NULL if the ring is empty.
struct ox_consumer *ox_ring_find(const struct ox_ring *ring, uint32_t place);

#endif
