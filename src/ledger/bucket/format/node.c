// node.c - the values of the metadata nodes.
#include "ledger/bucket/format/node.h"

#define LEDGER_MAGIC "OXL"
#define JOURNAL_WITH_ROWS 2 // the version
#define JOURNAL_MAGIC "OXJ"
#define IDS_MAGIC "OXG"

static void node_add_extents(struct ox_str *body, const struct bp_extents *list)
{
    struct bp_extent previous = {0};
    ox_varint_add(body, list->count);
    for (size_t i = 0; i < list->count; previous = list->items[i++]) {
        const struct bp_extent *e = &list->items[i];
        bool continues = e->object == previous.object && e->offset == previous.offset + previous.bytes;
        ox_varint_add(body, (uint64_t)(e->first - bp_extent_end(&previous)));
        ox_varint_add(body, e->count);
        ox_varint_add(body, e->bytes);
        ox_varint_add(body, continues ? 0 : (uint64_t)e->offset + 1);
        if (!continues)
            ox_varint_add(body, (uint32_t)(e->object - previous.object));
    }
}

static void node_read_extents(struct bp_reader *r, struct bp_extents *list)
{
    struct bp_extent e = {0};
    for (size_t left = bp_read_count(r); left > 0 && !r->bad; left--) {
        uint32_t next_offset = e.offset + e.bytes;
        e.first = bp_extent_end(&e) + (int64_t)bp_read_number(r, BP_ENTRY_ID_MAX);
        e.count = bp_read_u32(r);
        e.bytes = bp_read_u32(r);
        uint32_t jump = bp_read_u32(r);
        e.offset = jump ? jump - 1 : next_offset;
        e.object += jump ? bp_read_u32(r) : 0;
        r->bad |= e.first > BP_ENTRY_ID_MAX || e.count == 0 || e.count > e.bytes / BP_RECORD_HEAD_BYTES ||
                  e.bytes > UINT32_MAX - e.offset;
        if (!r->bad)
            bp_extents_add(list, e);
    }
}

// Every block begins a chunk or continues the one before, and the tail follows the chunks.
static bool node_is_consistent(const struct bp_node *node)
{
    for (size_t i = 0; i < node->packed.count; i++) {
        const struct bp_extent *e = &node->packed.items[i];
        if (e->offset != 0 && (i == 0 || e->object != e[-1].object || e->offset != e[-1].offset + e[-1].bytes))
            return false;
    }
    return node->nonce != 0 && (node->tail.count == 0 || node->tail.items[0].first >= bp_extents_end(&node->packed));
}

struct ox_buf bp_node_encode(const struct bp_node *node)
{
    struct ox_str body = {0};
    OX_ASSERT(node_is_consistent(node));
    ox_varint_add(&body, node->state);
    ox_varint_add(&body, node->nonce);
    ox_varint_add(&body, node->journal);
    ox_varint_add(&body, node->after);
    ox_varint_add(&body, node->cut);
    ox_varint_add(&body, (uint64_t)(node->last_entry + 1));
    ox_varint_add(&body, node->length);
    bp_add_custom(&body, &node->custom);
    node_add_extents(&body, &node->packed);
    node_add_extents(&body, &node->tail);
    return bp_envelope_close(&body, LEDGER_MAGIC);
}

enum ox_err bp_node_decode(struct ox_buf value, struct bp_node *ret)
{
    struct bp_reader r;
    struct bp_node node = {0};
    enum ox_err err = bp_envelope_open(value, LEDGER_MAGIC, &r);
    if (err != OX_OK)
        return err;
    node.state = (enum bp_state)bp_read_number(&r, BP_DELETING);
    node.nonce = bp_read_number(&r, UINT64_MAX);
    node.journal = bp_read_number(&r, UINT64_MAX);
    node.after = bp_read_u32(&r);
    node.cut = bp_read_u32(&r);
    node.last_entry = (int64_t)bp_read_number(&r, INT64_MAX) - 1;
    node.length = bp_read_number(&r, UINT64_MAX);
    bp_read_custom(&r, &node.custom);
    node_read_extents(&r, &node.packed);
    node_read_extents(&r, &node.tail);
    r.bad |= !node_is_consistent(&node);
    err = bp_read_end(&r);
    if (err == OX_OK)
        *ret = node;
    else
        bp_node_fini(&node);
    return err;
}

void bp_node_fini(struct bp_node *node)
{
    ox_kv_fini(&node->custom);
    bp_extents_fini(&node->packed);
    bp_extents_fini(&node->tail);
    *node = (struct bp_node){0};
}

int64_t bp_node_end(const struct bp_node *node)
{
    return OX_MAX(bp_extents_end(&node->packed), bp_extents_end(&node->tail));
}

uint64_t bp_node_length(const struct bp_node *node)
{
    return bp_extents_length(&node->packed) + bp_extents_length(&node->tail);
}

void bp_node_trim_tail(struct bp_node *node)
{
    bp_extents_drop(&node->tail, bp_extents_seek(&node->tail, bp_extents_end(&node->packed)));
}

bool bp_node_has_chunk(const struct bp_node *node, int64_t first, uint32_t attempt)
{
    size_t at = bp_extents_seek(&node->packed, first);
    const struct bp_extent *block = at < node->packed.count ? &node->packed.items[at] : NULL;
    return block && block->first == first && block->object == attempt && block->offset == 0;
}

void bp_node_chunk_key(char key[BP_KEY_BYTES], const struct bp_node *node, int64_t id, size_t block)
{
    OX_ASSERT(block < node->packed.count);
    while (node->packed.items[block].offset != 0)
        block--;
    bp_chunk_key(key, (struct bp_ref){id, node->nonce}, &node->packed.items[block]);
}

// ---- journals

struct ox_buf bp_journal_node_encode(const struct bp_journal_node *node)
{
    struct ox_str body = {0};
    OX_ASSERT(node->trimmed <= node->head);
    ox_varint_add(&body, node->head);
    ox_varint_add(&body, node->trimmed);
    ox_varint_add(&body, node->sealed);
    ox_varint_add(&body, node->fenced_count);
    for (size_t i = 0; i < node->fenced_count; i++)
        ox_varint_add(&body, node->fenced[i]);
    ox_varint_add(&body, node->lost_count);
    for (size_t i = 0; i < node->lost_count; i++)
        ox_varint_add(&body, node->lost[i]);
    if (node->rows == BP_ROWS_NONE)
        return bp_envelope_close(&body, JOURNAL_MAGIC);
    OX_ASSERT(node->sealed == (node->rows == BP_ROWS_RESCUED));
    ox_varint_add(&body, node->rows);
    ox_varint_add(&body, node->table_id);
    ox_varint_add(&body, node->row_count);
    return bp_envelope_close_as(&body, JOURNAL_MAGIC, JOURNAL_WITH_ROWS);
}

enum ox_err bp_journal_node_decode(struct ox_buf value, struct bp_journal_node *ret)
{
    struct bp_reader r;
    struct bp_journal_node node = {0};
    enum ox_err err = bp_envelope_open_up_to(value, JOURNAL_MAGIC, JOURNAL_WITH_ROWS, &r);
    if (err != OX_OK)
        return err;
    node.head = (uint32_t)bp_read_number(&r, UINT32_MAX - 1);
    node.trimmed = (uint32_t)bp_read_number(&r, node.head);
    node.sealed = bp_read_number(&r, 1);
    for (size_t left = bp_read_count(&r); left > 0; left--)
        *OX_APPEND(node.fenced, node.fenced_count, node.fenced_cap) = bp_read_number(&r, UINT64_MAX);
    for (size_t left = bp_read_count(&r); left > 0; left--)
        *OX_APPEND(node.lost, node.lost_count, node.lost_cap) = bp_read_u32(&r);
    if (r.version == JOURNAL_WITH_ROWS) {
        node.rows = (enum bp_rows)bp_read_number(&r, BP_ROWS_RESCUED);
        node.table_id = bp_read_u32(&r);
        node.row_count = bp_read_u32(&r);
        r.bad |= node.rows == BP_ROWS_NONE || node.sealed != (node.rows == BP_ROWS_RESCUED);
    }
    err = bp_read_end(&r);
    if (err == OX_OK)
        *ret = node;
    else
        bp_journal_node_fini(&node);
    return err;
}

void bp_journal_node_fini(struct bp_journal_node *node)
{
    ox_free(node->fenced);
    ox_free(node->lost);
    *node = (struct bp_journal_node){0};
}

bool bp_journal_node_is_lost(const struct bp_journal_node *node, uint32_t sequence)
{
    for (size_t i = 0; i < node->lost_count; i++)
        if (node->lost[i] == sequence)
            return true;
    return false;
}

bool bp_journal_node_takes_commits(const struct bp_journal_node *node)
{
    return !node->sealed && node->rows != BP_ROWS_STRANDED;
}

bool bp_journal_node_needs_rows(const struct bp_journal_node *node)
{
    return node->rows == BP_ROWS_OPEN || node->rows == BP_ROWS_STRANDED;
}

bool bp_journal_node_is_skipped(const struct bp_journal_node *node, uint32_t sequence)
{
    return node->rows == BP_ROWS_RESCUED && sequence < node->head && node->head - sequence <= BP_UNCOMMITTED_MAX;
}

// ---- the id generator

struct ox_buf bp_ids_encode(int64_t highest, uint64_t token)
{
    struct ox_str body = {0};
    ox_varint_add(&body, (uint64_t)highest);
    ox_varint_add(&body, token);
    return bp_envelope_close(&body, IDS_MAGIC);
}

enum ox_err bp_ids_decode(struct ox_buf value, int64_t *ret_highest)
{
    struct bp_reader r;
    enum ox_err err = bp_envelope_open(value, IDS_MAGIC, &r);
    if (err != OX_OK)
        return err;
    int64_t highest = (int64_t)bp_read_number(&r, INT64_MAX);
    (void)bp_read_number(&r, UINT64_MAX);
    err = bp_read_end(&r);
    if (err == OX_OK)
        *ret_highest = highest;
    return err;
}
