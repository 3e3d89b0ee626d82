// demand.c - a ledger's demand lives until the ledger and the last sample of its entries are gone.
#include "mledger/cache/demand.h"

#include "base/mem.h"

struct ox_cache_demand *ox_cache_demand_new(enum ox_cache_need (*need)(void *ctx, int64_t entry), void *ctx)
{
    return ox_memdup(&(struct ox_cache_demand){need, ctx, 1}, sizeof(struct ox_cache_demand));
}

void ox_cache_demand_end(struct ox_cache_demand *d)
{
    if (d)
        d->ctx = NULL;
    cache_sample_unref((struct cache_sample){.demand = d});
}

struct cache_sample cache_sample_ref(struct cache_sample s)
{
    if (s.demand)
        s.demand->refs++;
    return s;
}

void cache_sample_unref(struct cache_sample s)
{
    if (s.demand && --s.demand->refs == 0)
        ox_free(s.demand);
}

enum ox_cache_need cache_sample_need(struct cache_sample s)
{
    if (!s.demand)
        return OX_CACHE_COSTLY;
    return s.demand->ctx ? s.demand->need(s.demand->ctx, s.entry) : OX_CACHE_UNWANTED;
}
