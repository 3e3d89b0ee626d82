// sources.c - chooses the ledger that a reference is to name: the recorded one, or a better copy of it.
#include "io/age.h"
#include "oxbowd/restore/restore_int.h"

static const char *place_name(const struct restore *r, uint32_t place)
{
    return ox_router_name(r->factory->router, place);
}

bool source_look_up(const struct restore *r, const struct holder *h, const char *place, int64_t physical,
                    const struct held **ret)
{
    uint32_t index = 0;
    *ret = NULL;
    if ((place && ox_router_find(r->factory->router, place, &index) != OX_OK) || !r->listed[index])
        return false;
    *ret = holder_find(h, index, physical);
    return *ret || !ox_ranges_has(&r->unclear[index], physical);
}

static bool source_is_recorded(const struct restore *r, const struct reference *ref, const struct held *l)
{
    return ox_copies_find(&ref->copies, place_name(r, l->where.place), l->where.physical) != NULL;
}

static bool source_repairs(const struct held *l, const struct held *other)
{
    return other->damaged && !l->damaged && !l->unreadable && l->entries == other->entries;
}

// The fullest closed ledger that is, or is a copy of, the referenced one. One that can be read is preferred.
static const struct held *source_find_fullest(const struct restore *r, const struct holder *h, const struct reference *ref)
{
    const struct held *best = NULL;
    for (size_t i = 0; i < h->count; i++) {
        const struct held *l = &h->ledgers[i];
        bool same = l->where.id == ref->id || (l->copy && l->where.id == ref->physical) || source_is_recorded(r, ref, l);
        if (!same || l->kind != ref->kind || !l->closed || l->gone)
            continue;
        if (!best || source_repairs(l, best) ||
            (best->unreadable != l->unreadable ? best->unreadable : l->entries > best->entries))
            best = l;
    }
    return best;
}

// True if `other` should replace a primary that may still exist. `primary` is NULL if its cluster is not open.
static bool source_is_better(const struct restore *r, const struct reference *ref, const struct held *primary,
                             const struct held *other)
{
    if (other == primary || other->unreadable || (!other->copy && ref->entries == 0))
        return false;
    if (primary && source_repairs(other, primary))
        return true;
    if (primary && primary->closed && !primary->unreadable)
        return other->entries > primary->entries && (ref->entries == 0 || primary->entries < ref->entries);
    if (ref->entries > 0 && source_is_recorded(r, ref, other)) // reads fall back to it already
        return false;
    return other->entries >= ref->entries && (!primary || other->entries >= primary->entries);
}

// A rollback or a cleanup must not rely on a copy that is gone, or that is the primary now.
static void source_prune_copies(const struct restore *r, const struct holder *h, struct ox_copies *copies,
                                const struct held *primary)
{
    for (size_t i = copies->count; i-- > 0;) {
        const struct held *l = NULL;
        OX_CLEANUP(ox_free_ptr)
        char *place = ox_strdup(copies->items[i].place);
        if (source_look_up(r, h, place, copies->items[i].physical, &l) && (!l || l == primary))
            ox_copies_remove(copies, place, copies->items[i].physical);
    }
}

// A data ledger is not read whole, so a copy that was made after the backup may be its only intact location.
static void source_retain_copies(const struct restore *r, const struct holder *h, struct reference *ref,
                                 const struct held *primary)
{
    for (const struct held *l = h->ledgers; l < h->ledgers + h->count && ref->copies.count < OX_COPIES_MAX; l++) {
        bool is_copy = l->copy && l->ours && l->kind == ref->kind && l->where.id == ref->id &&
                       l->where.place != primary->where.place;
        bool is_complete =
            l->closed && !l->gone && l->entries > 0 && l->entries == primary->entries && l->bytes == primary->bytes;
        if (is_copy && is_complete && !l->has_intent && !source_is_recorded(r, ref, l))
            ox_copies_add(&ref->copies, place_name(r, l->where.place), l->where.physical, ox_age_stamp_ms(r->factory->loop));
    }
}

struct source source_choose(const struct restore *r, const struct holder *h, struct reference *ref)
{
    const struct held *primary = NULL, *other = source_find_fullest(r, h, ref);
    bool known = source_look_up(r, h, ref->place, ref->physical, &primary);
    bool missing = known && !primary;
    struct source source = {.ledger = primary, .lost = missing && !other};
    source.changed = other && (missing || source_is_better(r, ref, primary, other));
    if (source.changed)
        source.ledger = other;
    source_prune_copies(r, h, &ref->copies, source.ledger);
    // A primary that could not be read may be intact. As a retained copy, it stays until its successor is verified.
    if (source.changed && (!known || (primary && primary->closed && primary->entries == other->entries)))
        ox_copies_add(&ref->copies, ref->place ? ref->place : place_name(r, 0), ref->physical,
                      ox_age_stamp_ms(r->factory->loop));
    if (ref->kind == OX_ML_KIND_DATA && !h->schema && source.ledger && source.ledger->closed)
        source_retain_copies(r, h, ref, source.ledger);
    return source;
}
