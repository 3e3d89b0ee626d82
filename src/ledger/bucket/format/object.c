// object.c - keys, extents, records, footers and the identity.
#include "ledger/bucket/format/object.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/encoding/crc32c.h"
#include "base/sets/search.h"

#define FOOTER_MAGIC "OXF"
#define IDENTITY_MAGIC "OXI"

void bp_journal_key(char key[BP_KEY_BYTES], uint64_t journal, uint32_t sequence)
{
    snprintf(key, BP_KEY_BYTES, "j/%016" PRIx64 "/%010" PRIu32, journal, sequence);
}

void bp_chunk_key(char key[BP_KEY_BYTES], struct bp_ref ledger, const struct bp_extent *start)
{
    OX_ASSERT(start->offset == 0);
    snprintf(key, BP_KEY_BYTES, "c/%" PRId64 "-%016" PRIx64 "/%" PRId64 "-%08" PRIx32, ledger.id, ledger.nonce,
             start->first, start->object);
}

int bp_ref_compare(struct bp_ref a, struct bp_ref b)
{
    return a.id != b.id ? (a.id > b.id) - (a.id < b.id) : (a.nonce > b.nonce) - (a.nonce < b.nonce);
}

// ---- extents

int64_t bp_extents_end(const struct bp_extents *list)
{
    return list->count ? bp_extent_end(&list->items[list->count - 1]) : 0;
}

uint64_t bp_extents_length(const struct bp_extents *list)
{
    uint64_t length = 0;
    for (size_t i = 0; i < list->count; i++)
        length += list->items[i].bytes - (uint64_t)list->items[i].count * BP_RECORD_HEAD_BYTES;
    return length;
}

size_t bp_extents_seek(const struct bp_extents *list, int64_t entry)
{
    return OX_LOWER_BOUND(i, list->count, bp_extent_end(&list->items[i]) <= entry);
}

void bp_extents_add(struct bp_extents *list, struct bp_extent extent)
{
    OX_ASSERT(extent.count > 0 && extent.first >= bp_extents_end(list));
    *OX_APPEND(list->items, list->count, list->cap) = extent;
}

void bp_extents_drop(struct bp_extents *list, size_t count)
{
    if (count == 0)
        return;
    struct bp_extent *old = list->items;
    list->cap = list->count -= count;
    list->items = list->count ? ox_memdup(old + count, list->count * sizeof *old) : NULL;
    ox_free(old);
}

void bp_extents_fini(struct bp_extents *list)
{
    ox_free(list->items);
    *list = (struct bp_extents){0};
}

// ---- records

static uint32_t record_seed(uint64_t nonce, int64_t entry, uint32_t len)
{
    uint8_t bytes[20];
    ox_put_le64(bytes, nonce);
    ox_put_le64(bytes + 8, (uint64_t)entry);
    ox_put_le32(bytes + 16, len);
    return ox_crc32c(0, bytes, sizeof bytes);
}

uint8_t *bp_record_put(uint8_t *to, uint64_t nonce, const struct ox_append *append)
{
    uint8_t *entry = to + BP_RECORD_HEAD_BYTES, *end = entry;
    for (uint32_t i = 0; i < append->part_count; i++) {
        if (append->parts[i].len > 0)
            memcpy(end, append->parts[i].data, append->parts[i].len);
        end += append->parts[i].len;
    }
    uint32_t len = (uint32_t)(end - entry);
    uint32_t crc = ox_crc32c(record_seed(nonce, append->entry, len), entry, len - append->tail_len);
    ox_put_le32(to, len);
    ox_put_le32(to + 4, append->tail_len ? ox_crc32c_join(crc, append->tail_crc, append->tail_len) : crc);
    return end;
}

size_t bp_record_bytes(struct ox_buf records, size_t offset)
{
    OX_ASSERT(offset <= records.len);
    if (records.len - offset < BP_RECORD_HEAD_BYTES)
        return 0;
    size_t bytes = (size_t)ox_get_le32(records.data + offset) + BP_RECORD_HEAD_BYTES;
    return bytes <= records.len - offset ? bytes : 0;
}

bool bp_record_valid(const uint8_t *record, uint64_t nonce, int64_t entry)
{
    uint32_t len = ox_get_le32(record);
    return ox_get_le32(record + 4) == ox_crc32c(record_seed(nonce, entry, len), record + BP_RECORD_HEAD_BYTES, len);
}

bool bp_records_valid(struct ox_buf records, uint64_t nonce, const struct bp_extent *extent)
{
    size_t offset = 0;
    for (int64_t entry = extent->first; entry < bp_extent_end(extent); entry++) {
        size_t bytes = bp_record_bytes(records, offset);
        if (bytes == 0 || !bp_record_valid(records.data + offset, nonce, entry))
            return false;
        offset += bytes;
    }
    return offset == records.len && offset == extent->bytes;
}

// ---- footers

uint32_t bp_footer_offset(const struct bp_footer *footer)
{
    const struct bp_extent *last = footer->count ? &footer->sections[footer->count - 1].extent : NULL;
    return last ? last->offset + last->bytes : 0;
}

void bp_footer_add(struct bp_footer *footer, struct bp_ref ledger, struct bp_extent extent, const struct ox_kv *custom)
{
    struct bp_section section = {.ledger = ledger, .extent = extent};
    section.extent.object = footer->object;
    section.extent.offset = bp_footer_offset(footer);
    if (custom)
        ox_kv_copy(&section.custom, custom);
    *OX_APPEND(footer->sections, footer->count, footer->cap) = section;
}

struct ox_buf bp_footer_encode(const struct bp_footer *footer)
{
    struct ox_str body = {0};
    int64_t previous = 0;
    ox_varint_add(&body, footer->journal);
    ox_varint_add(&body, footer->object);
    ox_varint_add(&body, footer->head);
    ox_varint_add(&body, footer->count);
    for (size_t i = 0; i < footer->count; i++) {
        const struct bp_section *section = &footer->sections[i];
        OX_ASSERT(section->ledger.id >= previous);
        ox_varint_add(&body, (uint64_t)(section->ledger.id - previous));
        ox_varint_add(&body, section->ledger.nonce);
        ox_varint_add(&body, (uint64_t)section->extent.first);
        ox_varint_add(&body, section->extent.count);
        ox_varint_add(&body, section->extent.bytes);
        bp_add_custom(&body, &section->custom);
        previous = section->ledger.id;
    }
    return bp_envelope_close(&body, FOOTER_MAGIC);
}

static void footer_read_section(struct bp_reader *r, struct bp_footer *footer)
{
    struct bp_ref ledger = {.id = footer->count ? footer->sections[footer->count - 1].ledger.id : 0};
    struct bp_extent extent = {0};
    ledger.id += (int64_t)bp_read_number(r, (uint64_t)(INT64_MAX - ledger.id));
    ledger.nonce = bp_read_number(r, UINT64_MAX);
    extent.first = (int64_t)bp_read_number(r, BP_ENTRY_ID_MAX);
    extent.count = bp_read_u32(r);
    extent.bytes = (uint32_t)bp_read_number(r, UINT32_MAX - bp_footer_offset(footer));
    r->bad |= ledger.nonce == 0 || extent.count == 0 || extent.count > extent.bytes / BP_RECORD_HEAD_BYTES;
    bp_footer_add(footer, ledger, extent, NULL);
    bp_read_custom(r, &footer->sections[footer->count - 1].custom);
}

enum ox_err bp_footer_decode(struct ox_buf suffix, struct bp_footer *ret)
{
    struct bp_reader r;
    struct bp_footer footer = {0};
    enum ox_err err = bp_envelope_open(suffix, FOOTER_MAGIC, &r);
    if (err != OX_OK)
        return err;
    footer.journal = bp_read_number(&r, UINT64_MAX);
    footer.object = bp_read_u32(&r);
    footer.head = bp_read_u32(&r);
    for (size_t left = bp_read_count(&r); left > 0 && !r.bad; left--)
        footer_read_section(&r, &footer);
    err = bp_read_end(&r);
    if (err == OX_OK)
        *ret = footer;
    else
        bp_footer_fini(&footer);
    return err;
}

void bp_footer_fini(struct bp_footer *footer)
{
    for (size_t i = 0; i < footer->count; i++)
        ox_kv_fini(&footer->sections[i].custom);
    ox_free(footer->sections);
    *footer = (struct bp_footer){0};
}

// ---- the identity

struct ox_buf bp_identity_encode(const char *identity)
{
    struct ox_str body = {0};
    bp_add_string(&body, identity);
    return bp_envelope_close(&body, IDENTITY_MAGIC);
}

enum ox_err bp_identity_decode(struct ox_buf bytes, char ret[OX_IDENTITY_BYTES])
{
    struct bp_reader r;
    enum ox_err err = bp_envelope_open(bytes, IDENTITY_MAGIC, &r);
    if (err != OX_OK)
        return err;
    OX_CLEANUP(ox_free_ptr)
    char *text = bp_read_string(&r);
    r.bad |= strlen(text) != OX_IDENTITY_BYTES - 1 || strspn(text, "0123456789abcdef-") != OX_IDENTITY_BYTES - 1;
    err = bp_read_end(&r);
    if (err == OX_OK)
        memcpy(ret, text, OX_IDENTITY_BYTES);
    return err;
}
