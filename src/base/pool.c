// pool.c - a stack of spare blocks.
#include "base/pool.h"

#include "base/assert.h"
#include "base/mem.h"

#ifdef __SANITIZE_ADDRESS__
static const size_t spares_max = 0;
#else
static const size_t spares_max = 256;
#endif

static void *pool_pop(struct ox_pool *pool)
{
    void *block = pool->top;
    pool->top = *(void **)block;
    pool->count--;
    return block;
}

void *ox_pool_alloc(struct ox_pool *pool, size_t bytes)
{
    OX_ASSERT(bytes >= sizeof pool->top);
    return pool->top ? pool_pop(pool) : ox_malloc_raw(bytes);
}

void ox_pool_free(struct ox_pool *pool, void *block)
{
    if (pool->count == spares_max) {
        ox_free(block);
        return;
    }
    *(void **)block = pool->top;
    pool->top = block;
    pool->count++;
}

void ox_pool_fini(struct ox_pool *pool)
{
    while (pool->top)
        ox_free(pool_pop(pool));
}
