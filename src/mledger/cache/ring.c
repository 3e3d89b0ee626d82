// ring.c - a queue of bytes in chunks of marked pages.
#include "mledger/cache/ring.h"

#include <stdatomic.h>
#include <string.h>

#include "io/pages.h"

#define PAGE_DATA_BYTES (OX_PAGE_BYTES - sizeof(uint64_t)) // after the marker, which is the page's number plus one
#define CHUNKS_MIN 8U                                      // chunks are small enough for a ring to have this many
#define CHUNKS_KEPT 3U  // the newest are not offered, so consumers that keep up never depend on free memory
#define CHUNKS_FREED 2U // at once
#define SMALL_BYTES (UINT64_C(32) << 20)        // up to this size, a ring also grows for bytes that are not needed
#define CHUNKS_SAMPLED 256U                     // by cache_ring_measure
#define BASE_BYTES (UINT64_C(256) << 20)        // up to this size, it grows for bytes that no known reader awaits
#define GROWTH_BYTES_PER_S (UINT64_C(32) << 20) // beyond the base size
#define GROWTH_PAUSE_NS (10 * OX_SEC)           // after the kernel has taken pages: it would take new ones too
#define CHUNK_SAMPLES 8U
#define RING_SAMPLES 32U // are asked to estimate how much of a ring is needed

struct ring_chunk {
    uint8_t *pages;
    bool offered;
    struct cache_sample samples[CHUNK_SAMPLES]; // the entries at evenly spaced positions
};

static const struct ox_pages_body *ring_port(const struct cache_ring *r)
{
    return r->loop->body->pages;
}

static struct ring_chunk *ring_chunk(const struct cache_ring *r, uint64_t number)
{
    return &r->chunks[number & (r->cap - 1)];
}

static uint64_t ring_chunk_start(const struct cache_ring *r, uint64_t number)
{
    return number * (r->chunk_bytes / OX_PAGE_BYTES) * PAGE_DATA_BYTES;
}

static uint8_t *ring_page(const struct cache_ring *r, uint64_t page)
{
    uint64_t offset = page * OX_PAGE_BYTES;
    return ring_chunk(r, offset >> __builtin_ctzll(r->chunk_bytes))->pages + (offset & (r->chunk_bytes - 1));
}

static struct cache_sample *ring_sample(const struct cache_ring *r, uint64_t number)
{
    return &ring_chunk(r, number / CHUNK_SAMPLES)->samples[number % CHUNK_SAMPLES];
}

void cache_ring_init(struct cache_ring *r, struct ox_loop *loop)
{
    *r = (struct cache_ring){.loop = loop, .chunk_bytes = OX_PAGE_BYTES};
}

// ---- chunks

static struct ring_chunk ring_pop(struct cache_ring *r)
{
    OX_ASSERT(r->count > 0);
    struct ring_chunk oldest = *ring_chunk(r, r->first++);
    for (size_t i = 0; i < CHUNK_SAMPLES; i++)
        cache_sample_unref(oldest.samples[i]);
    r->count--;
    r->head = ring_chunk_start(r, r->first);
    r->tail = OX_MAX(r->tail, r->head);
    return oldest;
}

static void ring_push(struct cache_ring *r, struct ring_chunk chunk)
{
    if (r->count == r->cap) {
        struct cache_ring old = *r;
        r->cap = OX_MAX(2 * old.cap, CHUNKS_MIN);
        r->chunks = ox_calloc(r->cap, sizeof *r->chunks);
        for (uint64_t i = r->first; i < r->first + r->count; i++)
            *ring_chunk(r, i) = *ring_chunk(&old, i);
        ox_free(old.chunks);
    }
    *ring_chunk(r, r->first + r->count++) = chunk;
}

// The kernel cannot take the page tables and the index, so they must not grow with chunks whose pages are gone.
static void ring_drop_taken(struct cache_ring *r)
{
    for (unsigned freed = 0; freed < CHUNKS_FREED && r->count > 0; freed++) {
        const struct ring_chunk *oldest = ring_chunk(r, r->first);
        if (!oldest->offered || ring_port(r)->resident(r->loop, oldest->pages, r->chunk_bytes) >= r->chunk_bytes / 2)
            return;
        ring_port(r)->unmap(r->loop, ring_pop(r).pages, r->chunk_bytes);
        r->grow_at_ns = ox_now_ns(r->loop) + GROWTH_PAUSE_NS;
    }
}

static enum ox_cache_need ring_oldest_need(const struct cache_ring *r)
{
    enum ox_cache_need highest = OX_CACHE_UNWANTED;
    for (size_t i = 0; i < CHUNK_SAMPLES; i++) {
        enum ox_cache_need need = cache_sample_need(ring_chunk(r, r->first)->samples[i]);
        highest = OX_MAX(highest, need);
    }
    return highest;
}

// True if an eighth of the ring is needed at least so much. Otherwise a few entries of an abandoned subscription would make
// it grow for all that the other topics write.
static bool ring_is_needed(const struct cache_ring *r, enum ox_cache_need least)
{
    size_t needed = 0;
    for (size_t i = 0; i < RING_SAMPLES; i++)
        needed += cache_sample_need(
                      *ring_sample(r, r->first * CHUNK_SAMPLES + i * r->count * CHUNK_SAMPLES / RING_SAMPLES)) >= least;
    return needed > RING_SAMPLES / 8;
}

// True if the ring should get a new chunk instead of reusing its oldest. That chunk then counts against the growth rate.
static bool ring_claim_growth(struct cache_ring *r)
{
    uint64_t bytes = r->count * r->chunk_bytes, now_ns = ox_now_ns(r->loop);
    if (r->count >= r->bytes_max / r->chunk_bytes)
        return false;
    if (bytes < SMALL_BYTES)
        return true;
    enum ox_cache_need need = ring_oldest_need(r), least = bytes < BASE_BYTES ? OX_CACHE_KEPT : OX_CACHE_AWAITED;
    if (need == OX_CACHE_COSTLY)
        return true;
    if (need < least || now_ns < r->grow_at_ns || !ring_is_needed(r, least))
        return false;
    if (bytes >= BASE_BYTES) // a second's growth can be saved up, because producers send in bursts
        r->grow_at_ns = OX_MAX(r->grow_at_ns, now_ns - OX_MIN(now_ns, OX_SEC)) + r->chunk_bytes * OX_SEC / GROWTH_BYTES_PER_S;
    return true;
}

static bool ring_add_chunk(struct cache_ring *r)
{
    struct ring_chunk chunk = {0};
    ring_drop_taken(r);
    if (ring_claim_growth(r))
        chunk.pages = ring_port(r)->map(r->loop, r->chunk_bytes, r->count > 0);
    if (!chunk.pages && (r->count == 0 || ring_chunk_start(r, r->first + 1) > r->tail))
        return false;
    if (!chunk.pages)
        chunk = ring_pop(r);
    if (chunk.offered)
        ring_port(r)->keep(r->loop, chunk.pages, r->chunk_bytes);
    ring_push(r, (struct ring_chunk){.pages = chunk.pages});
    return true;
}

// Writing has reached this chunk.
static void ring_enter(struct cache_ring *r, uint64_t number)
{
    if (number < r->first + CHUNKS_KEPT)
        return;
    struct ring_chunk *chunk = ring_chunk(r, number - CHUNKS_KEPT);
    chunk->offered = ring_port(r)->offer(r->loop, chunk->pages, r->chunk_bytes);
}

void cache_ring_clear(struct cache_ring *r)
{
    while (r->count > 0)
        ring_port(r)->unmap(r->loop, ring_pop(r).pages, r->chunk_bytes);
    ox_free(r->chunks);
    r->chunks = NULL;
    r->cap = 0;
}

bool cache_ring_limit(struct cache_ring *r, uint64_t bytes_max)
{
    r->bytes_max = bytes_max;
    for (unsigned freed = 0; r->count > bytes_max / r->chunk_bytes; freed++) {
        if (freed == CHUNKS_FREED)
            return false;
        ring_port(r)->unmap(r->loop, ring_pop(r).pages, r->chunk_bytes);
    }
    size_t chunk_bytes = OX_PAGES_BYTES_MAX;
    while (chunk_bytes > OX_PAGE_BYTES && chunk_bytes > bytes_max / CHUNKS_MIN)
        chunk_bytes /= 2;
    if (chunk_bytes != r->chunk_bytes) {
        cache_ring_clear(r);
        r->chunk_bytes = chunk_bytes;
        r->first = r->tail / ring_chunk_start(r, 1) + 1;
        r->head = r->tail = ring_chunk_start(r, r->first);
    }
    return true;
}

// ---- bytes

// gcc inlines a copy of at most a page as `rep movsq`, which is slow for unaligned bytes. It leaves memmove to libc.
static void ring_copy(void *to, const void *from, size_t len)
{
    memmove(to, from, len);
}

bool cache_ring_reserve(struct cache_ring *r, size_t len, struct cache_sample entry)
{
    while (r->tail + len > ring_chunk_start(r, r->first + r->count)) {
        // The bytes may start at the very end of a chunk.
        bool fits = len + ring_chunk_start(r, 1) <= ring_chunk_start(r, r->bytes_max / r->chunk_bytes);
        if (!fits || !ring_add_chunk(r))
            return false;
    }
    _Static_assert(PAGE_DATA_BYTES % CHUNK_SAMPLES == 0, "each chunk starts with a sample");
    uint64_t step = ring_chunk_start(r, 1) / CHUNK_SAMPLES;
    for (uint64_t number = (r->tail + step - 1) / step; number * step < r->tail + len; number++)
        *ring_sample(r, number) = cache_sample_ref(entry);
    return true;
}

void cache_ring_write(struct cache_ring *r, const void *data, size_t len)
{
    OX_ASSERT(r->tail + len <= ring_chunk_start(r, r->first + r->count));
    for (const uint8_t *from = data; len > 0;) {
        uint64_t number = r->tail / PAGE_DATA_BYTES, marker = number + 1;
        size_t offset = r->tail % PAGE_DATA_BYTES, n = OX_MIN(len, PAGE_DATA_BYTES - offset);
        uint8_t *page = ring_page(r, number);
        if (offset == 0)
            memcpy(page, &marker, sizeof marker);
        if (offset == 0 && (number * OX_PAGE_BYTES & (r->chunk_bytes - 1)) == 0)
            ring_enter(r, number * OX_PAGE_BYTES / r->chunk_bytes);
        ring_copy(page + sizeof marker + offset, from, n);
        r->tail += n;
        from += n;
        len -= n;
    }
}

// The kernel can take a page during the copy, so the marker is read after it.
bool cache_ring_read(const struct cache_ring *r, uint64_t at, void *to, size_t len)
{
    if (at < r->head || at > r->tail || len > r->tail - at)
        return false;
    for (uint8_t *next = to; len > 0;) {
        uint64_t number = at / PAGE_DATA_BYTES;
        size_t offset = at % PAGE_DATA_BYTES, n = OX_MIN(len, PAGE_DATA_BYTES - offset);
        const uint8_t *page = ring_page(r, number);
        ring_copy(next, page + sizeof(uint64_t) + offset, n);
        atomic_thread_fence(memory_order_acquire);
        if (*(const volatile uint64_t *)(const void *)page != number + 1)
            return false;
        at += n;
        next += n;
        len -= n;
    }
    return true;
}

void cache_ring_measure(const struct cache_ring *r, struct ox_cache_memory *sum)
{
    size_t step = r->count / CHUNKS_SAMPLED + 1, kept = OX_MIN(r->count, CHUNKS_KEPT);
    for (size_t i = 0, n = 0; i < r->count; i += n) {
        n = i < r->count - kept ? OX_MIN(step, r->count - kept - i) : 1;
        const struct ring_chunk *chunk = ring_chunk(r, r->first + i + n / 2);
        uint64_t bytes = n * ring_port(r)->resident(r->loop, chunk->pages, r->chunk_bytes);
        sum->bytes += bytes;
        sum->reclaimable_bytes += chunk->offered ? bytes : 0;
    }
}
