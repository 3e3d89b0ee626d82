// budget.c - stops decompressing when a budget is used up.
#include "wire/records/budget.h"

#include "base/mem.h"

#define GAP_BYTES 8 // of the message that stands in for a removed record

enum ox_err ox_kbatch_inflate_within(const struct ox_kbatch *b, struct ox_inflater *z, size_t *budget, struct ox_span *ret)
{
    if (b->records.len > *budget)
        return OX_E_LIMIT;
    size_t bytes_max = OX_MIN(*budget, OX_KBATCH_PLAIN_BYTES_MAX);
    enum ox_kcodec codec = b->records.len ? b->attributes & OX_KBATCH_CODEC : OX_KCODEC_NONE;
    enum ox_err err = ox_inflate(z, codec, b->records, bytes_max, ret);
    *budget -= err ? bytes_max : ret->len;
    return err == OX_E_TOO_BIG && bytes_max < OX_KBATCH_PLAIN_BYTES_MAX ? OX_E_LIMIT : err;
}

bool ox_kentry_to_pulsar_within(const struct ox_kentry *e, size_t *budget, struct ox_buf *ret)
{
    OX_CLEANUP(ox_inflater_fini)
    struct ox_inflater z = {0};
    struct ox_kentry plain = *e;
    size_t gaps = e->batch.count > 0 ? (size_t)OX_MAX((int64_t)e->offsets - e->batch.count, 0) : 0;
    if (!ox_budget_spend(budget, gaps * GAP_BYTES))
        return false;
    enum ox_err err = ox_kbatch_inflate_within(&e->batch, &z, budget, &plain.batch.records);
    if (err == OX_E_LIMIT)
        return false;
    plain.batch.attributes &= (uint16_t)~OX_KBATCH_CODEC;
    *ret = err ? ox_buf_ref(e->view.entry) : ox_kentry_to_pulsar(&plain, &(struct ox_inflater){0});
    return true;
}
