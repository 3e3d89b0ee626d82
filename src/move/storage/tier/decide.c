// decide.c - where a ledger belongs, and when the copy that it has left is deleted.
#include "move/storage/tier/tier_int.h"

// Both are below 2^63, unless the record is damaged.
static uint64_t decide_later_ms(uint64_t since_ms, int64_t delay_ms)
{
    return since_ms > INT64_MAX ? UINT64_MAX : since_ms + (uint64_t)delay_ms;
}

uint64_t tier_leaves_at_ms(const struct tier_policy *p, const struct ox_ml_found *f)
{
    bool ages = p->storage && p->limits.after_ms >= 0 && f->closed_ms > 0;
    return ages ? decide_later_ms(f->closed_ms, p->limits.after_ms) : UINT64_MAX;
}

// A cold ledger stays cold under any limit. Otherwise it would come back whenever the clock is not trusted.
static bool decide_is_cold(const struct tier_policy *p, const struct ox_ml_found *f, uint64_t now_ms)
{
    if (f->where.id < p->offload_before)
        return true;
    if (tier_is_cold(f))
        return p->limits.after_ms >= 0 || p->limits.size_bytes >= 0;
    bool large = p->limits.size_bytes >= 0 && f->bytes + f->bytes_after > (uint64_t)p->limits.size_bytes;
    return large || tier_leaves_at_ms(p, f) <= now_ms;
}

enum tier_action tier_decide(const struct tier_policy *p, const struct ox_ml_found *f, const char *home, uint64_t now_ms)
{
    OX_ASSERT(f->kind == OX_ML_KIND_DATA && !f->open);
    if (p->storage && decide_is_cold(p, f, now_ms))
        return strcmp(f->place, p->storage) == 0 ? TIER_STAYS : TIER_LEAVES;
    return tier_is_cold(f) && strcmp(f->place, home) != 0 ? TIER_RETURNS : TIER_STAYS;
}

// No rollback needs a copy of a cold ledger. A ledger that has returned may need all but the one in the cold storage.
uint64_t tier_frees_at_ms(const struct tier_policy *p, const struct ox_ml_found *f, const struct ox_ml_copy *copy)
{
    if (!f->tier || p->limits.keep_ms < 0 || (!tier_is_cold(f) && strcmp(copy->place, f->tier) != 0))
        return UINT64_MAX;
    uint64_t moved_ms = 1; // the time 0 means that the clock is not trusted
    for (size_t i = 0; i < f->copy_count; i++)
        moved_ms = OX_MAX(moved_ms, f->copies[i].since_ms);
    return decide_later_ms(moved_ms, p->limits.keep_ms);
}

char *tier_copy_key(const char *log, const struct ox_ml_found *f, const struct ox_ml_copy *copy)
{
    return ox_asprintf("%s %lld %s %s %lld %llu", log, (long long)f->where.id, f->place, copy->place,
                       (long long)copy->physical, (unsigned long long)copy->since_ms);
}
