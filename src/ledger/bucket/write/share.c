// share.c - sorts shares by ledger, and copies them into one buffer with their footer.
#include "ledger/bucket/write/share.h"

#include <stdlib.h>
#include <string.h>

void bp_shares_add_append(struct bp_shares *shares, struct bp_writer *w, const struct ox_append *append)
{
    if (shares->count == 0 || shares->items[shares->count - 1].writer != w)
        *OX_APPEND(shares->items, shares->count, shares->cap) =
            (struct bp_share){{.ledger = w->ledger.ref, .extent.first = append->entry}, .writer = w, .first = append};
    struct bp_section *section = &shares->items[shares->count - 1].section;
    OX_ASSERT(append->entry == bp_extent_end(&section->extent));
    if (append->entry == 0)
        ox_kv_copy(&section->custom, &w->ledger.node.custom);
    section->extent.count++;
    section->extent.bytes += bp_append_record_bytes(append);
    shares->bytes += bp_append_record_bytes(append);
}

void bp_shares_add_records(struct bp_shares *shares, const struct bp_section *section, struct ox_buf records)
{
    OX_ASSERT(records.len == section->extent.bytes);
    struct bp_share share = {{.ledger = section->ledger, .extent = section->extent}, .records = ox_buf_ref(records)};
    ox_kv_copy(&share.section.custom, &section->custom);
    *OX_APPEND(shares->items, shares->count, shares->cap) = share;
    shares->bytes += records.len;
}

static int share_compare(const void *left, const void *right)
{
    const struct bp_section *a = &((const struct bp_share *)left)->section, *b = &((const struct bp_share *)right)->section;
    int order = bp_ref_compare(a->ledger, b->ledger);
    return order != 0 ? order : (a->extent.first > b->extent.first) - (a->extent.first < b->extent.first);
}

bool bp_shares_sort(struct bp_shares *shares)
{
    OX_ASSERT(shares->count > 0);
    qsort(shares->items, shares->count, sizeof *shares->items, share_compare);
    for (size_t i = 1; i < shares->count; i++) {
        const struct bp_section *a = &shares->items[i - 1].section, *b = &shares->items[i].section;
        int64_t gap = bp_ref_compare(a->ledger, b->ledger) == 0 ? b->extent.first - bp_extent_end(&a->extent) : 0;
        if (gap < 0 || (gap > 0 && !shares->allows_gaps))
            return false;
    }
    return true;
}

static void section_merge(const struct bp_section *section, uint32_t full_bytes, struct bp_footer *footer)
{
    struct bp_section *last = footer->count > 0 ? &footer->sections[footer->count - 1] : NULL;
    if (last && last->extent.bytes < full_bytes && bp_ref_compare(last->ledger, section->ledger) == 0 &&
        bp_extent_end(&last->extent) == section->extent.first) {
        last->extent.count += section->extent.count;
        last->extent.bytes += section->extent.bytes;
    } else {
        bp_footer_add(footer, section->ledger, section->extent, &section->custom);
    }
}

static void share_put(const struct bp_share *share, uint8_t *to)
{
    if (!share->writer) {
        memcpy(to, share->records.data, share->records.len);
        return;
    }
    const struct ox_append *append = share->first;
    for (uint32_t i = 0; i < share->section.extent.count; i++) {
        OX_ASSERT(append);
        to = bp_record_put(to, share->section.ledger.nonce, append);
        append = CONTAINER_OR_NULL(ox_list_next(&share->writer->sent, &append->op.link), struct ox_append, op.link);
    }
}

struct ox_buf bp_shares_assemble(struct bp_shares *shares, struct ox_buf summary, struct bp_footer *footer)
{
    bool consecutive = bp_shares_sort(shares);
    OX_ASSERT(consecutive && footer->count == 0);
    for (size_t i = 0; i < shares->count; i++)
        section_merge(&shares->items[i].section, shares->splits ? BP_EXTENT_BYTES_FULL : UINT32_MAX, footer);
    uint8_t *data;
    struct ox_buf encoded = bp_footer_encode(footer), object = ox_buf_new(shares->bytes + summary.len + encoded.len, &data);
    size_t offset = 0;
    for (struct bp_share *share = shares->items; share < shares->items + shares->count; share++) {
        share_put(share, data + offset);
        ox_buf_unref(&share->records);
        share->records = ox_buf_sub(object, offset, share->section.extent.bytes);
        share->writer = NULL;
        offset += share->records.len;
    }
    OX_ASSERT(offset == shares->bytes);
    if (summary.len > 0)
        memcpy(data + offset, summary.data, summary.len);
    memcpy(data + offset + summary.len, encoded.data, encoded.len);
    ox_buf_unref(&encoded);
    return object;
}

void bp_shares_fini(struct bp_shares *shares)
{
    for (size_t i = 0; i < shares->count; i++) {
        ox_kv_fini(&shares->items[i].section.custom);
        ox_buf_unref(&shares->items[i].records);
    }
    ox_free(shares->items);
    *shares = (struct bp_shares){0};
}
