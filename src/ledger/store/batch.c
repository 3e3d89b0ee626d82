// batch.c - encodes records into the aligned memory of one write.
#include "ledger/store/batch.h"

#include <string.h>

#include "base/encoding/crc32c.h"
#include "io/disk/direct.h"

void batch_free(struct batch *b)
{
    ox_direct_free(b->memory, b->cap);
    ox_free(b->items);
    ox_free(b);
}

static void batch_grow(struct batch *b, size_t len)
{
    size_t old_cap = b->cap;
    uint8_t *memory = ox_direct_alloc(OX_MAX(b->cap * 2, OX_MAX(len, (size_t)BATCH_MEMORY_MIN)), &b->cap);
    ox_direct_copy(memory, b->memory, b->bytes);
    ox_direct_free(b->memory, old_cap);
    b->memory = memory;
}

static uint8_t *batch_stage(struct batch *b, size_t len)
{
    if (b->bytes + len > b->cap)
        batch_grow(b, b->bytes + len);
    uint8_t *p = b->memory + b->bytes;
    b->bytes += len;
    return p;
}

void batch_begin(struct batch *b, struct store *s, struct tail *t)
{
    b->store = s;
    b->tail = t;
    b->offset = t->planned;
    b->bytes = 0;
    b->item_count = b->settled = 0;
    b->over = b->sync = false;
    memset(batch_stage(b, OX_BATCH_HEADER_BYTES), 0, OX_BATCH_HEADER_BYTES);
}

struct batch_item *batch_encode(struct batch *b, const struct ox_segment_record *record, const struct ox_record_payload *payload)
{
    struct batch_item *item = OX_APPEND(b->items, b->item_count, b->item_cap);
    *item = (struct batch_item){.record = *record, .offset = (uint32_t)b->bytes};
    ox_segment_record_header_encode(batch_stage(b, OX_RECORD_HEADER_BYTES), b->store->salt, record, payload);
    for (size_t i = 0; i < payload->count; i++) {
        const struct ox_buf *part = &payload->parts[i];
        ox_direct_copy(batch_stage(b, part->len), part->data, part->len);
    }
    size_t pad = (size_t)(ox_align8((uint32_t)b->bytes) - b->bytes);
    if (pad)
        memset(batch_stage(b, pad), 0, pad);
    return item;
}

uint64_t batch_bytes_with(const struct batch *b, uint64_t payload)
{
    uint64_t bytes = b ? b->bytes : OX_BATCH_HEADER_BYTES, items = b ? b->item_count : 0;
    return ox_align_block(bytes + OX_RECORD_HEADER_BYTES + payload + 7 + (items + 1) * OX_DIR_ITEM_BYTES);
}

void batch_seal(struct batch *b, uint32_t flags, struct ox_journal_pos mark, uint64_t sequence)
{
    struct store *s = b->store;
    struct ox_batch_header h = {
        .number = b->tail->seg->number,
        .offset = (uint32_t)b->offset,
        .directory = (uint32_t)b->bytes,
        .records = (uint32_t)b->item_count,
        .flags = flags,
        .mark = mark,
        .sequence = sequence,
    };
    b->mark = h.mark;
    b->sequence = h.sequence;
    size_t len = b->item_count * OX_DIR_ITEM_BYTES;
    uint8_t *directory = batch_stage(b, len);
    for (size_t i = 0; i < b->item_count; i++)
        ox_dir_item_encode(directory + i * OX_DIR_ITEM_BYTES, b->items[i].offset, &b->items[i].record);
    h.directory_crc = ox_crc32c(s->salt, directory, len);
    size_t pad = (size_t)(ox_align_block(b->bytes) - b->bytes);
    if (pad)
        memset(batch_stage(b, pad), 0, pad);
    h.bytes = (uint32_t)b->bytes;
    ox_batch_header_encode(b->memory, s->salt, &h);
    b->iov = (struct iovec){b->memory, b->bytes};
}
