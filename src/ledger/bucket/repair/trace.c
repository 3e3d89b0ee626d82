// trace.c - sorts what a rebuild has found by ledger, without I/O.
#include <stdlib.h>

#include "ledger/bucket/repair/rebuild_int.h"

static int number_compare(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

int bp_key_compare(const void *left, const void *right)
{
    const struct bp_key *a = left, *b = right;
    int order = a->journal != b->journal ? number_compare(a->journal, b->journal) : bp_ref_compare(a->ledger, b->ledger);
    if (order == 0)
        order = a->kind != b->kind ? number_compare(a->kind, b->kind)
                                   : number_compare((uint64_t)a->entry, (uint64_t)b->entry);
    return order != 0 ? order : number_compare(a->object, b->object);
}

void bp_traces_add(struct bp_traces *all, struct bp_trace trace)
{
    *OX_APPEND(all->items, all->count, all->cap) = trace;
}

void bp_traces_add_keys(struct bp_traces *all, const struct bp_key *keys, size_t count)
{
    for (size_t i = 0; i < count && keys[i].journal == 0; i++) {
        const struct bp_key *key = &keys[i];
        if (i == 0 || bp_ref_compare(key[-1].ledger, key->ledger) != 0)
            bp_traces_add(all, (struct bp_trace){.ledger = key->ledger, .keys = key});
        struct bp_trace *trace = &all->items[all->count - 1];
        trace->key_count += key->kind == BP_KEY_CHUNK || key->kind == BP_KEY_END;
        trace->amendment = key->kind == BP_KEY_CUSTOM ? key->object : trace->amendment;
        trace->deleted |= key->kind == BP_KEY_DELETED;
    }
}

static int trace_compare(const void *a, const void *b)
{
    return bp_ref_compare(((const struct bp_trace *)a)->ledger, ((const struct bp_trace *)b)->ledger);
}

void bp_traces_join(struct bp_traces *all)
{
    size_t count = 0;
    if (all->count > 0)
        qsort(all->items, all->count, sizeof *all->items, trace_compare);
    for (size_t i = 0; i < all->count; i++) {
        const struct bp_trace *trace = &all->items[i];
        struct bp_trace *last = count > 0 ? &all->items[count - 1] : NULL;
        if (!last || trace_compare(last, trace) != 0) {
            all->items[count++] = *trace;
            continue;
        }
        OX_ASSERT(last->key_count == 0 || trace->key_count == 0);
        last->keys = trace->key_count > 0 ? trace->keys : last->keys;
        last->key_count += trace->key_count;
        last->index = trace->index ? trace->index : last->index;
        last->amendment = OX_MAX(last->amendment, trace->amendment);
        last->deleted |= trace->deleted;
        last->predates |= trace->predates;
    }
    all->count = count;
}
