// summary.c - the bytes of a summary.
#include "ledger/bucket/format/summary.h"

#include <stdlib.h>

#define SUMMARY_MAGIC "OXS"

static int summary_compare(const void *a, const void *b)
{
    return bp_ref_compare(((const struct bp_summary_ledger *)a)->ledger, ((const struct bp_summary_ledger *)b)->ledger);
}

// `offsets` has the bytes that the previous ledgers take in each object. False if decoding would give other extents.
static bool summary_add_ledger(struct ox_str *body, const struct bp_summary_ledger *l, uint32_t after, uint32_t *offsets)
{
    struct bp_extent previous = {.first = l->extents.items[0].first, .object = after};
    ox_varint_add(body, (uint64_t)l->ledger.id);
    ox_varint_add(body, l->ledger.nonce);
    ox_varint_add(body, (uint64_t)previous.first);
    ox_varint_add(body, l->extents.count);
    for (size_t i = 0; i < l->extents.count; previous = l->extents.items[i++]) {
        const struct bp_extent *e = &l->extents.items[i];
        uint32_t slot = e->object - after - 1;
        OX_ASSERT(slot < BP_SUMMARY_OBJECTS);
        if (e->object <= previous.object || e->first != bp_extent_end(&previous) || e->offset != offsets[slot])
            return false;
        offsets[slot] += e->bytes;
        ox_varint_add(body, e->object - previous.object);
        ox_varint_add(body, e->count);
        ox_varint_add(body, e->bytes);
    }
    return true;
}

struct ox_buf bp_summary_encode(struct bp_summary *summary)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str body = {0};
    uint32_t offsets[BP_SUMMARY_OBJECTS] = {0};
    if (summary->count > 0)
        qsort(summary->ledgers, summary->count, sizeof *summary->ledgers, summary_compare);
    ox_varint_add(&body, summary->after);
    ox_varint_add(&body, summary->last);
    for (size_t i = 0; i < summary->count; i++)
        if (!summary_add_ledger(&body, &summary->ledgers[i], summary->after, offsets))
            return ox_buf_empty();
    return bp_envelope_close(&body, SUMMARY_MAGIC);
}

// Turns `e` into the extent that follows it.
static void summary_read_extent(struct bp_reader *r, const struct bp_summary *summary, uint32_t *offsets, struct bp_extent *e)
{
    uint32_t step = (uint32_t)bp_read_number(r, summary->last - e->object);
    r->bad |= step == 0;
    if (r->bad)
        return;
    e->first = bp_extent_end(e);
    e->object += step;
    e->offset = offsets[e->object - summary->after - 1];
    e->count = bp_read_u32(r);
    e->bytes = (uint32_t)bp_read_number(r, UINT32_MAX - e->offset);
    offsets[e->object - summary->after - 1] += e->bytes;
    r->bad |= e->first > BP_ENTRY_ID_MAX || e->count == 0 || e->count > e->bytes / BP_RECORD_HEAD_BYTES;
}

static void summary_read_ledger(struct bp_reader *r, struct bp_summary *summary, uint32_t *offsets)
{
    struct bp_summary_ledger *l = OX_APPEND(summary->ledgers, summary->count, summary->cap);
    l->ledger.id = (int64_t)bp_read_number(r, INT64_MAX);
    l->ledger.nonce = bp_read_number(r, UINT64_MAX);
    struct bp_extent e = {.first = (int64_t)bp_read_number(r, BP_ENTRY_ID_MAX), .object = summary->after};
    size_t count = bp_read_number(r, BP_SUMMARY_OBJECTS);
    l->extents = (struct bp_extents){ox_calloc(count, sizeof e), count, count};
    r->bad |= count == 0 || l->ledger.nonce == 0 || (summary->count > 1 && summary_compare(l - 1, l) >= 0);
    for (size_t i = 0; i < count; i++) {
        summary_read_extent(r, summary, offsets, &e);
        l->extents.items[i] = e;
    }
}

enum ox_err bp_summary_decode(struct ox_buf suffix, struct bp_summary *ret)
{
    struct bp_reader r;
    struct bp_summary summary = {0};
    uint32_t offsets[BP_SUMMARY_OBJECTS] = {0};
    enum ox_err err = bp_envelope_open(suffix, SUMMARY_MAGIC, &r);
    if (err != OX_OK)
        return err;
    summary.after = bp_read_u32(&r);
    summary.last = bp_read_u32(&r);
    r.bad |= summary.last <= summary.after || summary.last - summary.after > BP_SUMMARY_OBJECTS;
    while (!r.bad && r.at < r.end)
        summary_read_ledger(&r, &summary, offsets);
    err = bp_read_end(&r);
    if (err == OX_OK)
        *ret = summary;
    else
        bp_summary_fini(&summary);
    return err;
}

void bp_summary_fini(struct bp_summary *summary)
{
    for (size_t i = 0; i < summary->count; i++)
        bp_extents_fini(&summary->ledgers[i].extents);
    ox_free(summary->ledgers);
    *summary = (struct bp_summary){0};
}
