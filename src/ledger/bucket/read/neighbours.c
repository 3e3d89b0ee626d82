// neighbours.c - a sorted array of handles, and a walk from one of them to both sides.
#include "ledger/bucket/read/neighbours.h"

#include <string.h>

#include "base/sets/search.h"

#define WALK_HANDLES 1024u       // on each side
#define REQUEST_BYTES (3u << 10) // saving a request is worth at least so many unwanted bytes

static size_t neighbours_seek(const struct bp_ledger *l)
{
    const struct bp_neighbours *all = &l->place->neighbours;
    return OX_LOWER_BOUND(i, all->count, bp_ref_compare(all->items[i]->ref, l->ref) < 0);
}

void bp_neighbours_add(const struct bp_ledger *l)
{
    struct bp_neighbours *all = &l->place->neighbours;
    size_t at = neighbours_seek(l);
    OX_RESERVE(all->items, all->cap, all->count + 1);
    memmove(all->items + at + 1, all->items + at, (all->count++ - at) * sizeof(struct bp_ledger *));
    all->items[at] = l;
}

void bp_neighbours_remove(const struct bp_ledger *l)
{
    struct bp_neighbours *all = &l->place->neighbours;
    size_t at = neighbours_seek(l);
    while (at < all->count && all->items[at] != l)
        at++;
    OX_ASSERT(at < all->count);
    memmove(all->items + at, all->items + at + 1, (--all->count - at) * sizeof(struct bp_ledger *));
    if (all->count == 0) {
        ox_free(all->items);
        *all = (struct bp_neighbours){0};
    }
}

static const struct bp_extent *neighbour_find_extent(const struct bp_ledger *l, uint64_t journal, uint32_t object)
{
    if (l->node.journal != journal)
        return NULL;
    const struct bp_extents *list = bp_ledger_tail(l);
    size_t at = OX_LOWER_BOUND(i, list->count, list->items[i].object < object);
    return at < list->count && list->items[at].object == object ? &list->items[at] : NULL;
}

// The unwanted bytes that may be fetched for the sake of an extent.
static int64_t extent_allowance(uint64_t bytes)
{
    return (int64_t)OX_MAX(bytes / 4 * 3, REQUEST_BYTES);
}

struct walk {
    const struct bp_ledger *from;
    uint32_t object;
    struct bp_bounds range, limit;
    int64_t allowance; // that the range has not used
};

static void walk_extend(struct walk *w, bool forward)
{
    const struct bp_neighbours *all = &w->from->place->neighbours;
    size_t at = neighbours_seek(w->from), count = OX_MIN(forward ? all->count - at : at, WALK_HANDLES);
    struct bp_bounds range = w->range;
    int64_t allowance = w->allowance;
    for (size_t i = 0; i < count; i++) {
        const struct bp_ledger *l = all->items[forward ? at + i : at - 1 - i];
        const struct bp_extent *extent = neighbour_find_extent(l, w->from->node.journal, w->object);
        if (!extent)
            continue;
        uint64_t start = extent->offset, end = start + extent->bytes;
        if (start < range.end && range.start < end) // a ledger can have several handles
            continue;
        if (start < w->limit.start || end > w->limit.end)
            return;
        allowance += extent_allowance(extent->bytes) - (int64_t)(start >= range.end ? start - range.end : range.start - end);
        range = (struct bp_bounds){OX_MIN(range.start, start), OX_MAX(range.end, end)};
        if (allowance >= 0) {
            w->range = range;
            w->allowance = allowance;
        }
    }
}

struct bp_bounds bp_neighbours_widen(const struct bp_ledger *l, uint32_t object, struct bp_bounds range, struct bp_bounds limit)
{
    struct walk w = {l, object, range, limit, extent_allowance(range.end - range.start)};
    walk_extend(&w, true);
    walk_extend(&w, false);
    return w.range;
}
