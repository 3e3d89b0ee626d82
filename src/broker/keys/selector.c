// selector.c - a ring of points for auto split, a sorted table for sticky ranges.
#include "broker/keys/selector.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/sets/search.h"
#include "broker/format/key_hash.h"
#include "broker/keys/ring.h"

// A sticky range.
struct slice {
    uint32_t from, to;
    struct ox_consumer *consumer;
};

struct ox_selector {
    enum ox_key_shared_mode mode;
    struct ox_ring ring;
    struct slice *slices; // sorted by `to`
    size_t count;
};

struct ox_selector *ox_selector_new(enum ox_key_shared_mode mode, uint32_t points)
{
    struct ox_selector *s = ox_malloc(sizeof *s);
    s->mode = mode;
    s->ring.points_each = OX_MAX(points, 1u);
    return s;
}

void ox_selector_free(struct ox_selector *s)
{
    if (!s)
        return;
    ox_free(s->slices);
    ox_ring_fini(&s->ring);
    ox_free(s);
}

static int slice_cmp(const void *a, const void *b)
{
    const struct slice *x = (const struct slice *)a, *y = (const struct slice *)b;
    return x->to < y->to ? -1 : x->to > y->to;
}

// Merges sorted slices into the table.
static void slices_merge(struct ox_selector *s, const struct slice *more, size_t n)
{
    s->slices = ox_realloc(s->slices, s->count + n, sizeof *s->slices);
    size_t old = s->count;
    s->count += n;
    for (size_t to = s->count; n; to--)
        s->slices[to - 1] = old && s->slices[old - 1].to > more[n - 1].to ? s->slices[--old] : more[--n];
}

// The first slice that ends at `at` or after it; count if there is none.
static size_t slice_at(const struct ox_selector *s, uint32_t at)
{
    return OX_LOWER_BOUND(i, s->count, s->slices[i].to < at);
}

// ---- auto split

#define HASH_SHIFT 16 // hashes are spread over the ring's 32 bits

static void ring_ranges(const struct ox_ring *ring,
                        void (*range)(void *ctx, const struct ox_consumer *c, uint32_t from, uint32_t to), void *ctx)
{
    uint32_t from = 0;
    for (size_t a = 0; a < ring->arc_count; a++)
        for (size_t i = 0; i < ring->arcs[a].count; i++) {
            const struct ox_ring_point *point = &ring->arcs[a].points[i];
            uint32_t to = point->place >> HASH_SHIFT;
            if (from <= to)
                range(ctx, point->consumer, from, to);
            from = to + 1;
        }
    if (from > 0 && from < OX_KEY_HASHES) // the ring closes
        range(ctx, ox_ring_find(ring, 0), from, OX_KEY_HASHES - 1);
}

// ---- sticky ranges

static bool range_read(const struct ox_key_shared *want, size_t i, struct slice *ret)
{
    int32_t from = want->ranges[2 * i], to = want->ranges[2 * i + 1];
    if (to == (int32_t)OX_KEY_HASHES)
        to--;
    *ret = (struct slice){.from = (uint32_t)from, .to = (uint32_t)to};
    return from >= 0 && from <= to && to < (int32_t)OX_KEY_HASHES;
}

// The ranges of a wish, sorted; NULL if one is out of bounds or two overlap. The caller frees it.
static struct slice *ranges_read(const struct ox_key_shared *want)
{
    struct slice *ranges = ox_calloc(want->range_count, sizeof *ranges);
    bool good = want->range_count > 0;
    for (size_t i = 0; good && i < want->range_count; i++)
        good = range_read(want, i, &ranges[i]);
    if (good)
        qsort(ranges, want->range_count, sizeof *ranges, slice_cmp);
    for (size_t i = 1; good && i < want->range_count; i++)
        good = ranges[i - 1].to < ranges[i].from;
    if (good)
        return ranges;
    ox_free(ranges);
    return NULL;
}

enum ox_err ox_selector_check(const struct ox_selector *s, const struct ox_key_shared *want, struct ox_consumer **ret_holder)
{
    if (s->mode == OX_KEY_AUTO_SPLIT)
        return OX_OK;
    OX_CLEANUP(ox_free_ptr)
    struct slice *ranges = ranges_read(want);
    if (!ranges)
        return OX_E_CONSUMER_ASSIGN;
    for (size_t i = 0; i < want->range_count; i++) {
        size_t at = slice_at(s, ranges[i].from);
        if (at < s->count && s->slices[at].from <= ranges[i].to) {
            *ret_holder = s->slices[at].consumer;
            return OX_E_CONSUMER_ASSIGN;
        }
    }
    return OX_OK;
}

static void ranges_add(struct ox_selector *s, struct ox_consumer *c, const struct ox_key_shared *want)
{
    OX_CLEANUP(ox_free_ptr)
    struct slice *ranges = ranges_read(want);
    OX_ASSERT(ranges);
    for (size_t i = 0; i < want->range_count; i++)
        ranges[i].consumer = c;
    slices_merge(s, ranges, want->range_count);
}

static struct ox_consumer *ranges_find(const struct ox_selector *s, uint32_t hash)
{
    size_t i = slice_at(s, hash);
    return i < s->count && s->slices[i].from <= hash ? s->slices[i].consumer : NULL;
}

// ---- both

void ox_selector_add(struct ox_selector *s, struct ox_consumer *c, const struct ox_key_shared *want)
{
    if (s->mode == OX_KEY_AUTO_SPLIT)
        ox_ring_add(&s->ring, c);
    else
        ranges_add(s, c, want);
}

void ox_selector_remove(struct ox_selector *s, const struct ox_consumer *c)
{
    size_t kept = 0;
    for (size_t i = 0; i < s->count; i++)
        if (s->slices[i].consumer != c)
            s->slices[kept++] = s->slices[i];
    s->count = kept;
    ox_ring_remove(&s->ring, c);
}

struct ox_consumer *ox_selector_find(const struct ox_selector *s, uint32_t hash)
{
    return s->mode == OX_KEY_AUTO_SPLIT ? ox_ring_find(&s->ring, hash << HASH_SHIFT) : ranges_find(s, hash);
}

void ox_selector_ranges(const struct ox_selector *s,
                        void (*range)(void *ctx, const struct ox_consumer *c, uint32_t from, uint32_t to), void *ctx)
{
    ring_ranges(&s->ring, range, ctx);
    for (size_t i = 0; i < s->count; i++)
        range(ctx, s->slices[i].consumer, s->slices[i].from, s->slices[i].to);
}

enum ox_key_shared_mode ox_selector_mode(const struct ox_selector *s)
{
    return s->mode;
}
