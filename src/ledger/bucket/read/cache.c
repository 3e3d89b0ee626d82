// cache.c - fetched ranges of objects, evicted in the order of their last use.
#include "ledger/bucket/read/cache.h"

#include <string.h>

#include "io/pages.h"
#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/read/neighbours.h"

#define CACHE_IDLE_NS (30 * OX_SEC) // a block that is not used for so long is dropped
#define PERIOD_NS (CACHE_IDLE_NS / 2)
#define DEFAULT_MEMORY_DIVISOR 8u
#define DEFAULT_BYTES_MAX (512u << 20)
#define DEFAULT_PASSED_BYTES (64u << 20)
#define SPAN_BYTES_MIN (64u << 10)
#define SPAN_BYTES_WIDE (256u << 10)
#define SPAN_BYTES_MAX (2u << 20)
#define SPAN_FACTOR 16u

struct bp_cache {
    struct bp_place *place;
    struct ox_map objects;  // struct cache_object, by key
    struct ox_list loaded;  // struct cache_block, the next to be evicted first
    struct ox_list starved; // struct bp_fetch: waiting for room
    struct ox_list unsent;  // struct cache_block: ranges of shared objects that this loop iteration has asked for
    uint64_t bytes;         // charged for all blocks, including those that are being fetched
    uint64_t unread_bytes;  // charged for prefetched blocks that no read has asked for yet
    uint64_t bytes_max;
    uint64_t passed_bytes_max; // it does not grow beyond this for blocks that their reader has passed
    uint64_t period;           // the present one, counted in PERIOD_NS
    uint32_t readers[2];       // the ledgers that last joined in it, and in the one before
    uint64_t serial;
    struct ox_timer expiry;
};

struct cache_object {
    struct ox_map_node node;
    struct ox_list blocks; // struct cache_block, the newest first
    bool missing;          // at the last answer; this only stops prefetches
    char key[BP_KEY_BYTES];
};

struct cache_block {
    struct bp_cache *cache;
    struct cache_object *object;
    struct ox_link sibling;
    struct ox_link unsent;
    struct ox_link link;    // in cache->loaded once it has arrived
    struct ox_list waiters; // struct bp_fetch, until then
    uint32_t offset;
    uint64_t bytes; // that were asked for
    uint64_t charge;
    uint64_t serial, used_ns; // the serial is UINT64_MAX until the request is sent
    bool unread, passed;
    struct bp_get get;
};

static uint64_t block_charge(uint64_t bytes)
{
    return bytes + sizeof(struct cache_block) + sizeof(struct cache_object);
}

static void block_set_charge(struct cache_block *b, uint64_t bytes)
{
    uint64_t charge = block_charge(bytes);
    b->cache->bytes = b->cache->bytes - b->charge + charge;
    if (b->unread)
        b->cache->unread_bytes = b->cache->unread_bytes - b->charge + charge;
    b->charge = charge;
}

static void block_note_read(struct cache_block *b)
{
    if (b->unread)
        b->cache->unread_bytes -= b->charge;
    b->unread = false;
}

static void block_free(struct cache_block *b)
{
    struct bp_cache *c = b->cache;
    block_note_read(b);
    c->bytes -= b->charge;
    if (ox_link_linked(&b->link))
        ox_list_remove(&c->loaded, &b->link);
    ox_list_remove(&b->object->blocks, &b->sibling);
    if (ox_list_empty(&b->object->blocks)) {
        ox_map_remove(&c->objects, &b->object->node);
        ox_free(b->object);
    }
    ox_buf_unref(&b->get.data);
    ox_free(b);
}

static void block_touch(struct cache_block *b)
{
    struct bp_cache *c = b->cache;
    if (ox_link_linked(&b->link))
        ox_list_remove(&c->loaded, &b->link);
    ox_list_push_back(&c->loaded, &b->link);
    b->passed = false;
    b->used_ns = ox_now_ns(c->place->place.loop);
    if (!ox_timer_started(&c->expiry))
        ox_timer_start(&c->expiry, CACHE_IDLE_NS);
}

static void block_serve(const struct cache_block *b, struct bp_fetch *fetch)
{
    size_t from = fetch->range.offset - b->offset;
    fetch->data = ox_buf_empty();
    if (from < b->get.data.len)
        fetch->data = ox_buf_sub(b->get.data, from, OX_MIN(fetch->range.bytes, b->get.data.len - from));
    if (b->get.op.err != OX_OK)
        memcpy(fetch->why, b->get.why, sizeof fetch->why);
    ox_op_finish(&fetch->op, b->get.op.err);
}

static struct cache_object *cache_find_object(const struct bp_cache *c, const char *key)
{
    return CONTAINER_OR_NULL(ox_map_find_str(&c->objects, key), struct cache_object, node);
}

static struct cache_block *cache_find(const struct bp_cache *c, const struct bp_range *range)
{
    struct cache_object *object = cache_find_object(c, range->key);
    if (!object)
        return NULL;
    OX_LIST_EACH_OF(&object->blocks, struct cache_block, sibling, b) {
        if (b->serial >= range->since && b->offset <= range->offset &&
            (uint64_t)range->offset + (range->piece ? range->least : range->bytes) <= b->offset + b->bytes)
            return b;
    }
    return NULL;
}

// A single block may exceed the limit.
static bool cache_make_room(struct bp_cache *c, uint64_t charge)
{
    OX_LIST_EACH_OF(&c->loaded, struct cache_block, link, b) {
        if (c->bytes + charge <= (b->passed ? c->passed_bytes_max : c->bytes_max))
            break;
        block_free(b);
    }
    return c->bytes + charge <= c->bytes_max || c->bytes == 0;
}

// If an object of many ledgers is being read already, its neighbouring ranges are likely to be wanted too. The request
// is then widened by up to this size, which bounds the waste if they are not.
static uint64_t cache_span(const struct bp_cache *c, const struct bp_range *range)
{
    if (range->wide)
        return SPAN_BYTES_WIDE;
    if (!range->shared || !cache_find_object(c, range->key))
        return 1;
    uint64_t span = SPAN_BYTES_MIN;
    while (span < SPAN_BYTES_MAX && span < (uint64_t)range->bytes * SPAN_FACTOR)
        span *= 2;
    return span;
}

// What a request for the range asks for.
static struct bp_bounds cache_widen(const struct bp_cache *c, const struct bp_range *range)
{
    struct bp_bounds needed = {range->offset, (uint64_t)range->offset + (range->piece ? range->piece : range->bytes)};
    uint64_t span = cache_span(c, range);
    struct cache_object *object = cache_find_object(c, range->key);
    if (!range->ledger || !range->shared || !object)
        return (struct bp_bounds){needed.start / span * span, (needed.end + span - 1) / span * span};
    struct bp_bounds limit = {needed.start - OX_MIN(needed.start, span), needed.end + span};
    OX_LIST_EACH_OF(&object->blocks, const struct cache_block, sibling, b) {
        if (b->offset < needed.start)
            limit.start = OX_MAX(limit.start, b->offset + b->bytes);
        if (b->offset + b->bytes > needed.end)
            limit.end = OX_MIN(limit.end, b->offset);
    }
    return bp_neighbours_widen(range->ledger, range->object, needed, limit);
}

static void block_arrived(struct ox_op *op);

static void block_send(struct cache_block *b)
{
    struct bp_cache *c = b->cache;
    b->serial = c->serial;
    b->get.traffic = OX_BUCKET_READ;
    memcpy(b->get.key, b->object->key, sizeof b->get.key);
    ox_op_init(&b->get.op, c->place->place.loop, block_arrived, "bucket.cache.load");
    bp_get_range(c->place, &b->get, b->offset, b->bytes);
}

// Takes over an unsent block that overlaps or touches this one. False if there is none.
static bool block_absorb(struct cache_block *b)
{
    OX_LIST_EACH_OF(&b->object->blocks, struct cache_block, sibling, other) {
        uint32_t offset = OX_MIN(b->offset, other->offset);
        uint64_t bytes = OX_MAX(b->offset + b->bytes, other->offset + other->bytes) - offset;
        if (!ox_link_linked(&other->unsent) || bytes > OX_MIN(b->bytes + other->bytes, SPAN_BYTES_MAX))
            continue;
        if (!other->unread)
            block_note_read(b);
        b->offset = offset;
        b->bytes = bytes;
        block_set_charge(b, bytes);
        ox_list_splice(&b->waiters, &other->waiters);
        ox_list_remove(&b->cache->unsent, &other->unsent);
        block_free(other);
        return true;
    }
    return false;
}

static ox_step cache_send(struct ox_seq *s)
{
    const struct bp_job *job = bp_job_of(s);
    struct bp_cache *c = job->place->cache;
    OX_LIST_DRAIN(&c->unsent, struct cache_block, unsent, b) {
        for (bool grown = true; grown;)
            grown = block_absorb(b);
        block_send(b);
    }
    return OX_FINISH(s, OX_OK);
}

static ox_step cache_gather(struct ox_seq *s)
{
    return OX_SLEEP(s, 0, cache_send);
}

// Starts a request that covers the range. NULL if there is no room.
static struct cache_block *cache_load(struct bp_cache *c, const struct bp_range *range)
{
    struct bp_bounds bounds = cache_widen(c, range);
    uint64_t offset = bounds.start, bytes = bounds.end - bounds.start;
    if (!cache_make_room(c, block_charge(bytes)))
        return NULL;
    struct cache_object *object = cache_find_object(c, range->key);
    if (!object) {
        object = ox_malloc(sizeof *object);
        memcpy(object->key, range->key, sizeof object->key);
        ox_list_init(&object->blocks);
        ox_map_put_str(&c->objects, &object->node, object->key);
    }
    struct cache_block *b = ox_malloc(sizeof *b);
    *b = (struct cache_block){.cache = c, .object = object, .offset = (uint32_t)offset, .bytes = bytes, .serial = UINT64_MAX};
    ox_list_init(&b->waiters);
    ox_list_push_front(&object->blocks, &b->sibling);
    block_set_charge(b, bytes);
    if (range->shared && ox_list_empty(&c->unsent))
        (void)bp_job_start(c->place, sizeof(struct bp_job), NULL, "bucket.cache.send", cache_gather, NULL);
    if (range->shared)
        ox_list_push_back(&c->unsent, &b->unsent);
    else
        block_send(b);
    return b;
}

// NULL if the range must wait for room.
static struct cache_block *cache_find_or_load(struct bp_cache *c, const struct bp_range *range)
{
    struct cache_block *b = cache_find(c, range);
    return b ? b : cache_load(c, range);
}

static void block_take_fetch(struct cache_block *b, struct bp_fetch *fetch)
{
    block_note_read(b);
    if (ox_link_linked(&b->link)) {
        block_touch(b);
        block_serve(b, fetch);
    } else {
        ox_list_push_back(&b->waiters, &fetch->op.link);
    }
}

static void block_arrived(struct ox_op *op)
{
    struct cache_block *b = CONTAINER_OF(op, struct cache_block, get.op);
    struct bp_cache *c = b->cache;
    OX_LIST_DRAIN(&b->waiters, struct bp_fetch, op.link, fetch)
        block_serve(b, fetch);
    if (b->get.data.slab) // a small object does not fill a widened request
        block_set_charge(b, OX_MIN(b->get.data.slab->size, b->bytes));
    b->object->missing = op->err == OX_E_NOT_FOUND;
    if (b->object->missing) { // an empty block serves no read, but keeps that mark
        b->bytes = 0;
        block_note_read(b);
        block_set_charge(b, 0);
    }
    if (op->err == OX_OK || b->object->missing)
        block_touch(b);
    else
        block_free(b);
    OX_LIST_EACH_OF(&c->starved, struct bp_fetch, op.link, fetch) {
        struct cache_block *next = cache_find_or_load(c, &fetch->range);
        if (!next)
            break;
        ox_list_remove(&c->starved, &fetch->op.link);
        block_take_fetch(next, fetch);
    }
}

void bp_cache_fetch(struct bp_cache *c, struct bp_fetch *fetch)
{
    ox_op_begin(&fetch->op);
    struct cache_block *b = cache_find_or_load(c, &fetch->range);
    if (b)
        block_take_fetch(b, fetch);
    else
        ox_list_push_back(&c->starved, &fetch->op.link);
}

// After a repack, the handles of all its ledgers still point to the deleted objects.
bool bp_cache_prefetch(struct bp_cache *c, const struct bp_range *range)
{
    if (cache_find(c, range))
        return true;
    const struct cache_object *object = cache_find_object(c, range->key);
    if (object && object->missing)
        return false;
    if (c->unread_bytes + range->bytes > c->bytes_max / 2 || !ox_list_empty(&c->starved))
        return false;
    struct cache_block *b = cache_load(c, range);
    if (b) {
        b->unread = true;
        c->unread_bytes += b->charge;
    }
    return b != NULL;
}

void bp_cache_pass(struct bp_cache *c, const struct bp_range *range)
{
    struct cache_block *b = range->shared ? NULL : cache_find(c, range);
    if (b && ox_link_linked(&b->link)) {
        ox_list_remove(&c->loaded, &b->link);
        ox_list_push_front(&c->loaded, &b->link);
        b->passed = true;
    }
}

static void cache_age_readers(struct bp_cache *c)
{
    uint64_t period = ox_now_ns(c->place->place.loop) / PERIOD_NS + OX_COUNT(c->readers); // period 0 is never counted
    if (period == c->period)
        return;
    c->readers[1] = period == c->period + 1 ? c->readers[0] : 0;
    c->readers[0] = 0;
    c->period = period;
}

void bp_cache_leave(struct bp_cache *c, struct bp_ledger *l)
{
    cache_age_readers(c);
    if (c->period - l->period < OX_COUNT(c->readers))
        c->readers[c->period - l->period]--;
    l->period = 0;
}

void bp_cache_join(struct bp_cache *c, struct bp_ledger *l)
{
    bp_cache_leave(c, l);
    l->period = c->period;
    c->readers[0]++;
}

uint64_t bp_cache_share(struct bp_cache *c)
{
    cache_age_readers(c);
    return c->bytes_max / 2 / OX_MAX(c->readers[0] + c->readers[1], 1u);
}

uint64_t bp_cache_serial(struct bp_cache *c)
{
    return ++c->serial;
}

static void cache_expire(struct ox_timer *t)
{
    struct bp_cache *c = CONTAINER_OF(t, struct bp_cache, expiry);
    uint64_t now = ox_now_ns(t->loop);
    OX_LIST_EACH_OF(&c->loaded, struct cache_block, link, b) {
        if (now - b->used_ns >= CACHE_IDLE_NS)
            block_free(b);
    }
    if (!ox_list_empty(&c->loaded))
        ox_timer_start(t, CACHE_IDLE_NS);
}

struct bp_cache *bp_cache_new(struct bp_place *p)
{
    struct bp_cache *c = ox_malloc(sizeof *c);
    c->place = p;
    c->bytes_max = c->passed_bytes_max = p->config.cache_bytes;
    if (c->bytes_max == 0) {
        struct ox_loop *loop = p->place.loop;
        c->bytes_max = OX_MIN(loop->body->pages->total(loop) / DEFAULT_MEMORY_DIVISOR, DEFAULT_BYTES_MAX);
        c->passed_bytes_max = OX_MIN(c->bytes_max, DEFAULT_PASSED_BYTES);
    }
    ox_list_init(&c->loaded);
    ox_list_init(&c->starved);
    ox_list_init(&c->unsent);
    ox_timer_init(&c->expiry, p->place.loop, cache_expire);
    return c;
}

void bp_cache_free(struct bp_cache *c)
{
    OX_LIST_DRAIN(&c->loaded, struct cache_block, link, b)
        block_free(b);
    OX_ASSERT(c->bytes == 0);
    ox_timer_stop(&c->expiry);
    ox_free(c);
}
