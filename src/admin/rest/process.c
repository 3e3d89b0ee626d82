// process.c - the load of this process, from what the program tells of it.
#include "admin/rest/process.h"

#include "metastore/lmdb.h"
#include "move/ownership/ownership.h"

#define LOAD_INTERVAL_NS OX_SEC // a shorter time says nothing of the load

// The processor time used between two looks that are far enough apart.
static double load_cpu(struct ox_admin *admin, uint64_t cpu_ns)
{
    struct admin_sample *s = &admin->sample;
    uint64_t now = ox_now_ns(admin->shard->loop);
    if (now - s->at_ns >= LOAD_INTERVAL_NS) {
        s->cpu_percent = 100.0 * (double)(cpu_ns - s->cpu_ns) / (double)(now - s->at_ns);
        s->at_ns = now;
        s->cpu_ns = cpu_ns;
    }
    return s->cpu_percent;
}

static double share(double used, double limit)
{
    return limit > 0 ? used / limit : 0;
}

void admin_load_now(struct ox_admin *admin, struct admin_load *ret)
{
    struct ox_admin_process process = {0};
    const struct ox_cache *cache = &admin->shard->mledgers->cache;
    struct ox_cache_memory cached = ox_cache_measure(cache);
    if (admin->process)
        admin->process(&process);
    *ret = (struct admin_load){.cpu_percent = load_cpu(admin, process.cpu_ns),
                               .cpu_limit_percent = 100.0 * process.processors,
                               .cpu_seconds = (double)process.cpu_ns / OX_SEC,
                               .processors = process.processors,
                               .resident_bytes = process.resident_bytes,
                               .memory_bytes = process.memory_bytes,
                               .cache_bytes = cached.bytes,
                               .reclaimable_bytes = cached.reclaimable_bytes,
                               .cache_limit_bytes = cache->bytes_max,
                               .started_ms = admin->started_ms};
    ret->needed_bytes = process.resident_bytes - OX_MIN(process.resident_bytes, cached.reclaimable_bytes);
    ret->max_share = OX_MAX(share(ret->cpu_percent, ret->cpu_limit_percent),
                            share((double)ret->needed_bytes, (double)process.memory_bytes));
}

// Healthy = clients are served, the metadata session lives, and the place where new ledgers go takes appends.
const char *admin_broker_trouble(const struct ox_shard *sh)
{
    struct ox_capacity capacity;
    if (sh->meta->stale)
        return sh->meta->stale;
    if (sh->state != OX_SHARD_RUNNING)
        return ox_shard_state_name(sh->state);
    if (sh->meta->session != OX_META_CONNECTED)
        return "the metadata store's session is not connected";
    if (ox_ownership_of(sh) && ox_ownership_suspended(ox_ownership_of(sh)))
        return "the broker accepts no writes, because the metadata store has not confirmed its session in time";
    if (ox_meta_lmdb_failed(sh->meta))
        return "the metadata store rejects writes after a failed commit: check its disk, then restart";
    if (ox_ownership_links(ox_ownership_of(sh)) == OX_LINKS_YIELDED)
        return ADMIN_YIELDED;
    struct ox_place *active = ox_router_place(sh->router, sh->router->active);
    if (!active)
        return "nothing can be written, because the active storage is not open: " OX_REMEDY_ROLL_BACK;
    ox_place_capacity(active, &capacity);
    if (capacity.writable)
        return NULL;
    if (ox_ownership_peer_has_storage(ox_ownership_of(sh)))
        return "the ledger store rejects writes: this broker cannot write to the active storage, but another broker "
               "reports no such fault; check this one's network and credentials";
    if (ox_place_has_bookies(active))
        return "the ledger store rejects writes: the active BookKeeper cluster is unreachable or has too few "
               "writable bookies; " OX_REMEDY_ROLL_BACK;
    if (active->caps.remote)
        return "the ledger store rejects writes: the active bucket is unreachable or refuses "
               "them; " OX_REMEDY_ROLL_BACK;
    return "the ledger store rejects writes: its disk is full or a write has failed; see the log";
}
