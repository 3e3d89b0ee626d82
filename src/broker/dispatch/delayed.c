// delayed.c - a heap by due time, and blocks of spilled positions behind it.
#include "broker/dispatch/delayed.h"

#include <string.h>

#include "base/mem.h"
#include "base/sets/search.h"

#define HEAP_CAP_MIN 32u
#define HEAP_PROBES 16u // leaves that are compared to find a late item
#define BLOCK_ENTRIES 1024
#define RELOAD_GAP_MAX 16 // entries between two spilled ones that are read along

// ---- the heap

static bool item_before(const struct ox_delayed_item *a, const struct ox_delayed_item *b)
{
    return a->due_ms != b->due_ms ? a->due_ms < b->due_ms : ox_pos_cmp(a->pos, b->pos) < 0;
}

static void heap_swap(struct ox_delayed *d, size_t i, size_t j)
{
    struct ox_delayed_item item = d->heap[i];
    d->heap[i] = d->heap[j];
    d->heap[j] = item;
}

static void heap_up(struct ox_delayed *d, size_t i)
{
    for (; i > 0 && item_before(&d->heap[i], &d->heap[(i - 1) / 2]); i = (i - 1) / 2)
        heap_swap(d, i, (i - 1) / 2);
}

static void heap_down(struct ox_delayed *d, size_t i)
{
    for (size_t child; (child = 2 * i + 1) < d->heap_count; i = child) {
        if (child + 1 < d->heap_count && item_before(&d->heap[child + 1], &d->heap[child]))
            child++;
        if (!item_before(&d->heap[child], &d->heap[i]))
            return;
        heap_swap(d, i, child);
    }
}

static struct ox_delayed_item heap_take(struct ox_delayed *d)
{
    struct ox_delayed_item item = d->heap[0];
    d->heap[0] = d->heap[--d->heap_count];
    heap_down(d, 0);
    return item;
}

static void heap_put(struct ox_delayed *d, size_t leaf, struct ox_delayed_item item)
{
    OX_RESERVE(d->heap, d->heap_cap, OX_MAX(leaf + 1, (size_t)HEAP_CAP_MIN));
    ox_pos_set_add(&d->set, item.pos);
    d->heap[leaf] = item;
    heap_up(d, leaf);
}

// The latest of a few leaves; never the root.
static size_t heap_late_leaf(struct ox_delayed *d)
{
    size_t latest = d->heap_count - 1;
    for (unsigned n = 0; n < HEAP_PROBES; n++) {
        if (++d->probe >= d->heap_count || d->probe < d->heap_count / 2)
            d->probe = d->heap_count / 2;
        if (item_before(&d->heap[latest], &d->heap[d->probe]))
            latest = d->probe;
    }
    return latest;
}

// ---- spilled positions

static struct ox_pos block_start(struct ox_pos pos)
{
    return (struct ox_pos){pos.ledger, pos.entry - pos.entry % BLOCK_ENTRIES};
}

// The index of the block of a position, or of the first block after it.
static size_t block_index(const struct ox_delayed *d, struct ox_pos pos)
{
    return OX_LOWER_BOUND(i, d->block_count, ox_pos_cmp(d->blocks[i].pos, block_start(pos)) < 0);
}

static void block_insert(struct ox_delayed *d, size_t i, struct ox_delayed_item item)
{
    OX_RESERVE(d->blocks, d->block_cap, OX_MAX(d->block_count + 1, (size_t)HEAP_CAP_MIN));
    memmove(d->blocks + i + 1, d->blocks + i, (d->block_count++ - i) * sizeof *d->blocks);
    d->blocks[i] = item;
}

static void blocks_remove(struct ox_delayed *d, size_t i, size_t count)
{
    d->block_count -= count;
    if (count)
        memmove(d->blocks + i, d->blocks + i + count, (d->block_count - i) * sizeof *d->blocks);
}

static bool reload_runs(const struct ox_delayed *d)
{
    return !ox_pos_equal(d->reload, d->reload_end);
}

static bool barrier_exists(const struct ox_delayed *d)
{
    return d->block_count || reload_runs(d);
}

static bool barrier_is_next(const struct ox_delayed *d)
{
    return barrier_exists(d) && (!d->heap_count || item_before(&d->barrier, &d->heap[0]));
}

static void delayed_spill(struct ox_delayed *d, struct ox_delayed_item item)
{
    if (!barrier_exists(d) || item_before(&item, &d->barrier))
        d->barrier = item;
    size_t i = block_index(d, item.pos);
    if (i == d->block_count || !ox_pos_equal(block_start(d->blocks[i].pos), block_start(item.pos)))
        block_insert(d, i, item);
    else if (item_before(&item, &d->blocks[i]))
        d->blocks[i] = item;
    ox_pos_set_add(&d->spilled, item.pos);
}

// Puts an item into the heap, in place of a later one if the heap is full, or spills it.
static void delayed_place(struct ox_delayed *d, struct ox_delayed_item item)
{
    if (d->heap_count < (d->heap_max ? d->heap_max : OX_DELAYED_MAX)) {
        heap_put(d, d->heap_count++, item);
        return;
    }
    size_t leaf = heap_late_leaf(d);
    struct ox_delayed_item late = d->heap[leaf];
    if (item_before(&late, &item)) {
        delayed_spill(d, item);
        return;
    }
    ox_pos_set_remove(&d->set, late.pos);
    delayed_spill(d, late);
    heap_put(d, leaf, item);
}

// ---- reloading a block

// Finds the first spilled position from p on in the block that is being reloaded.
static bool reload_find(const struct ox_delayed *d, struct ox_pos p, struct ox_pos *ret)
{
    return ox_pos_set_at_or_after(&d->spilled, p, ret) && ox_pos_cmp(*ret, d->reload_end) < 0;
}

// Moves the reload there. If there is none, the reload is over and the earliest block becomes the barrier.
static void reload_seek(struct ox_delayed *d, struct ox_pos p)
{
    if (reload_find(d, p, &d->reload))
        return;
    d->reload = d->reload_end;
    for (size_t i = 0; i < d->block_count; i++)
        if (i == 0 || item_before(&d->blocks[i], &d->barrier))
            d->barrier = d->blocks[i];
}

uint32_t ox_delayed_reload_next(struct ox_delayed *d, uint64_t now_ms, struct ox_pos *ret_from)
{
    while (!reload_runs(d)) {
        if (!barrier_is_next(d) || d->barrier.due_ms > now_ms)
            return 0;
        struct ox_pos start = block_start(d->barrier.pos);
        blocks_remove(d, block_index(d, start), 1);
        d->reload_end = (struct ox_pos){start.ledger, start.entry + BLOCK_ENTRIES};
        reload_seek(d, start);
    }
    struct ox_pos end = d->reload, p;
    while (reload_find(d, end, &p) && p.entry - end.entry <= RELOAD_GAP_MAX)
        end.entry = p.entry + 1;
    *ret_from = d->reload;
    return (uint32_t)(end.entry - d->reload.entry);
}

void ox_delayed_reload(struct ox_delayed *d, struct ox_delayed_item item)
{
    if (!reload_runs(d) || !ox_pos_equal(item.pos, d->reload))
        return;
    ox_pos_set_remove(&d->spilled, item.pos);
    delayed_place(d, item);
    reload_seek(d, (struct ox_pos){item.pos.ledger, item.pos.entry + 1});
}

// ---- the whole

void ox_delayed_fini(struct ox_delayed *d)
{
    ox_free(d->heap);
    ox_free(d->blocks);
    ox_pos_set_fini(&d->set);
    ox_pos_set_fini(&d->spilled);
    *d = (struct ox_delayed){.heap_max = d->heap_max};
}

size_t ox_delayed_bytes(const struct ox_delayed *d)
{
    return (d->heap_cap + d->block_cap) * sizeof *d->heap + ox_pos_set_bytes(&d->set) + ox_pos_set_bytes(&d->spilled);
}

bool ox_delayed_has(const struct ox_delayed *d, struct ox_pos pos)
{
    return d->count && (ox_pos_set_has(&d->set, pos) || ox_pos_set_has(&d->spilled, pos));
}

void ox_delayed_add(struct ox_delayed *d, struct ox_pos pos, uint64_t due_ms, uint32_t hash)
{
    if (ox_delayed_has(d, pos))
        return;
    delayed_place(d, (struct ox_delayed_item){due_ms, pos, hash});
    d->count++;
}

size_t ox_delayed_take(struct ox_delayed *d, uint64_t now_ms, struct ox_delayed_item *ret, size_t max)
{
    size_t n = 0;
    while (n < max && d->heap_count && d->heap[0].due_ms <= now_ms && !barrier_is_next(d)) {
        ret[n] = heap_take(d);
        ox_pos_set_remove(&d->set, ret[n++].pos);
    }
    d->count -= n;
    if (!d->count)
        ox_delayed_fini(d);
    return n;
}

uint64_t ox_delayed_first(const struct ox_delayed *d)
{
    if (barrier_is_next(d))
        return d->barrier.due_ms;
    return d->heap_count ? d->heap[0].due_ms : UINT64_MAX;
}

static void heap_forget(struct ox_delayed *d, struct ox_pos upto)
{
    ox_pos_set_remove_upto(&d->set, upto);
    if (d->set.count == d->heap_count)
        return;
    size_t kept = 0;
    for (size_t i = 0; i < d->heap_count; i++)
        if (ox_pos_cmp(d->heap[i].pos, upto) > 0)
            d->heap[kept++] = d->heap[i];
    d->heap_count = kept;
    for (size_t i = kept / 2; i-- > 0;)
        heap_down(d, i);
}

void ox_delayed_forget(struct ox_delayed *d, struct ox_pos upto)
{
    heap_forget(d, upto);
    ox_pos_set_remove_upto(&d->spilled, upto);
    blocks_remove(d, 0, block_index(d, upto));
    reload_seek(d, d->reload);
    d->count = d->heap_count + d->spilled.count;
    if (!d->count)
        ox_delayed_fini(d);
}
