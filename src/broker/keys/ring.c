// ring.c - the ring is cut into arcs of a few points each, and cut anew when their number has doubled or halved.
#include "broker/keys/ring.h"

#include <string.h>

#include "base/assert.h"
#include "base/random.h"
#include "base/sets/search.h"
#include "broker/format/key_hash.h"
#include "broker/subscription/consumer.h"

#define ARC_POINTS 16u // on average, after a cut

// The consumers of one name.
struct namesakes {
    struct ox_map_node by_name;
    char *name;
    uint8_t *taken; // 1 for each number that is in use
    size_t taken_count, taken_cap;
    size_t members;
};

struct member {
    struct ox_map_node by_consumer;
    struct namesakes *namesakes;
    size_t number;
};

// ---- members

static struct namesakes *namesakes_get(struct ox_ring *ring, const char *name)
{
    struct namesakes *n = CONTAINER_OR_NULL(ox_map_find_str(&ring->names, name), struct namesakes, by_name);
    if (n)
        return n;
    n = ox_malloc(sizeof *n);
    n->name = ox_strdup(name);
    ox_map_put_str(&ring->names, &n->by_name, n->name);
    return n;
}

static size_t namesakes_take_number(struct namesakes *n)
{
    uint8_t *slot = n->members < n->taken_count ? memchr(n->taken, 0, n->taken_count)
                                                : OX_APPEND(n->taken, n->taken_count, n->taken_cap);
    OX_ASSERT(slot);
    *slot = 1;
    n->members++;
    return (size_t)(slot - n->taken);
}

static struct member *member_new(struct ox_ring *ring, const struct ox_consumer *c)
{
    struct member *m = ox_malloc(sizeof *m);
    m->namesakes = namesakes_get(ring, c->name);
    m->number = namesakes_take_number(m->namesakes);
    ox_map_put_u64(&ring->members, &m->by_consumer, (uintptr_t)c);
    return m;
}

static void member_free(struct ox_ring *ring, struct member *m)
{
    struct namesakes *n = m->namesakes;
    n->taken[m->number] = 0;
    ox_map_remove(&ring->members, &m->by_consumer);
    ox_free(m);
    if (--n->members > 0)
        return;
    ox_map_remove(&ring->names, &n->by_name);
    ox_free(n->taken);
    ox_free(n->name);
    ox_free(n);
}

// The generator of its places.
static struct ox_random member_places(const struct member *m)
{
    const char *name = m->namesakes->name;
    size_t len = strlen(name);
    struct ox_random random;
    ox_random_seed(&random, ((uint64_t)ox_murmur3(name, len, 1) << 32 | ox_murmur3(name, len, 0)) + m->number);
    return random;
}

// ---- arcs

static struct ox_ring_arc *arc_of(const struct ox_ring *ring, uint32_t place)
{
    return &ring->arcs[(uint64_t)place * ring->arc_count >> 32];
}

static void arc_insert(struct ox_ring_arc *arc, struct ox_ring_point point)
{
    struct ox_ring_point *slot = OX_APPEND(arc->points, arc->count, arc->cap);
    for (; slot > arc->points && slot[-1].place > point.place; slot--)
        *slot = slot[-1];
    *slot = point;
}

static void arc_remove(struct ox_ring_arc *arc, const struct ox_consumer *c)
{
    size_t kept = 0;
    for (size_t i = 0; i < arc->count; i++)
        if (arc->points[i].consumer != c)
            arc->points[kept++] = arc->points[i];
    arc->count = kept;
}

// Gives the ring about as many arcs as its members need.
static void ring_fit(struct ox_ring *ring)
{
    size_t wanted = ox_map_count(&ring->members) * ring->points_each / ARC_POINTS + 1, old_count = ring->arc_count;
    if (wanted <= 2 * old_count && old_count <= 2 * wanted)
        return;
    struct ox_ring_arc *old = ring->arcs;
    ring->arcs = ox_calloc(wanted, sizeof *ring->arcs);
    ring->arc_count = wanted;
    for (size_t a = 0; a < old_count; a++) {
        for (size_t i = 0; i < old[a].count; i++)
            arc_insert(arc_of(ring, old[a].points[i].place), old[a].points[i]);
        ox_free(old[a].points);
    }
    ox_free(old);
}

// ---- the ring

void ox_ring_fini(struct ox_ring *ring)
{
    OX_MAP_EACH_OF(&ring->members, struct member, by_consumer, m)
        member_free(ring, m);
    for (size_t a = 0; a < ring->arc_count; a++)
        ox_free(ring->arcs[a].points);
    ox_free(ring->arcs);
}

void ox_ring_add(struct ox_ring *ring, struct ox_consumer *c)
{
    OX_ASSERT(ring->points_each > 0);
    struct ox_random places = member_places(member_new(ring, c));
    ring_fit(ring);
    for (uint32_t i = 0; i < ring->points_each; i++) {
        uint32_t place = (uint32_t)ox_random_next(&places);
        arc_insert(arc_of(ring, place), (struct ox_ring_point){place, c});
    }
}

void ox_ring_remove(struct ox_ring *ring, const struct ox_consumer *c)
{
    struct member *m = CONTAINER_OR_NULL(ox_map_find_u64(&ring->members, (uintptr_t)c), struct member, by_consumer);
    if (!m)
        return;
    struct ox_random places = member_places(m);
    for (uint32_t i = 0; i < ring->points_each; i++)
        arc_remove(arc_of(ring, (uint32_t)ox_random_next(&places)), c);
    member_free(ring, m);
    ring_fit(ring);
}

struct ox_consumer *ox_ring_find(const struct ox_ring *ring, uint32_t place)
{
    if (ox_map_count(&ring->members) == 0)
        return NULL;
    const struct ox_ring_arc *arc = arc_of(ring, place);
    size_t at = OX_LOWER_BOUND(i, arc->count, arc->points[i].place < place);
    for (; at == arc->count; at = 0)
        arc = arc + 1 == ring->arcs + ring->arc_count ? ring->arcs : arc + 1;
    return arc->points[at].consumer;
}
