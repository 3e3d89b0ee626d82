// pages.c - the memory port, with a kernel that takes offered pages by chance.
#include <string.h>

#include "sim/sim_int.h"

#define PPM 1000000U

struct stretch {
    struct ox_link link; // in its process's `offered`
    size_t bytes;
    bool taken[OX_PAGES_BYTES_MAX / OX_PAGE_BYTES];
    uint8_t pages[];
};

static struct stretch *stretch_of(uint8_t *pages)
{
    return CONTAINER_OF(pages, struct stretch, pages);
}

static void process_take_pages(struct sim_process *p, uint32_t ppm)
{
    OX_LIST_EACH_OF(&p->offered, struct stretch, link, s) {
        for (size_t i = 0; i < s->bytes / OX_PAGE_BYTES; i++) {
            if (ox_random_below(&p->sim->pages_random, PPM) >= ppm)
                continue;
            memset(s->pages + i * OX_PAGE_BYTES, 0, OX_PAGE_BYTES);
            s->taken[i] = true;
        }
    }
}

void ox_sim_take_pages(struct ox_sim_node *node, uint32_t ppm)
{
    process_take_pages(node->process, ppm);
}

void ox_sim_set_cache_budget(struct ox_sim *sim, uint64_t bytes)
{
    sim->cache_budget = bytes;
}

static uint64_t pages_total(struct ox_loop *loop)
{
    (void)loop;
    return UINT64_C(16) << 30;
}

static uint64_t pages_budget(struct ox_loop *loop)
{
    return sim_process_of(loop)->sim->cache_budget;
}

static uint8_t *pages_map(struct ox_loop *loop, size_t bytes, bool growing)
{
    (void)loop;
    (void)growing;
    struct stretch *s = ox_malloc_raw(sizeof *s + bytes);
    *s = (struct stretch){.bytes = bytes};
    return s->pages;
}

static bool pages_offer(struct ox_loop *loop, uint8_t *pages, size_t bytes)
{
    struct sim_process *p = sim_process_of(loop);
    struct stretch *s = stretch_of(pages);
    OX_ASSERT(s->bytes == bytes);
    ox_list_push_back(&p->offered, &s->link);
    if (p->sim->faults.page_taken > 0)
        process_take_pages(p, p->sim->faults.page_taken);
    return true;
}

static void pages_keep(struct ox_loop *loop, uint8_t *pages, size_t bytes)
{
    struct stretch *s = stretch_of(pages);
    OX_ASSERT(s->bytes == bytes);
    ox_list_remove(&sim_process_of(loop)->offered, &s->link);
    memset(s->taken, 0, sizeof s->taken);
}

static size_t pages_resident(struct ox_loop *loop, uint8_t *pages, size_t bytes)
{
    (void)loop;
    size_t resident = 0;
    for (size_t i = 0; i < bytes / OX_PAGE_BYTES; i++)
        resident += stretch_of(pages)->taken[i] ? 0 : OX_PAGE_BYTES;
    return resident;
}

static void pages_unmap(struct ox_loop *loop, uint8_t *pages, size_t bytes)
{
    if (ox_link_linked(&stretch_of(pages)->link))
        pages_keep(loop, pages, bytes);
    ox_free(stretch_of(pages));
}

const struct ox_pages_body sim_pages_body = {.total = pages_total,
                                             .budget = pages_budget,
                                             .map = pages_map,
                                             .offer = pages_offer,
                                             .keep = pages_keep,
                                             .resident = pages_resident,
                                             .unmap = pages_unmap};
