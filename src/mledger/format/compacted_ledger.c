// compacted_ledger.c - the custom metadata of a compacted ledger, and the positions of its entries.
#include "mledger/format/compacted_ledger.h"

#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/encoding/varint.h"
#include "base/str.h"
#include "mledger/format/chain.h"
#include "wire/message_meta.h"

#define LABEL_HORIZON "pulsar/compactedTo"
#define LABEL_INPUTS "oxbow/compacted-from"

static void label_set_number(struct ox_kv *custom, const char *key, int64_t value)
{
    char text[24];
    snprintf(text, sizeof text, "%lld", (long long)value);
    ox_kv_set(custom, key, text);
}

static void label_set_pair(struct ox_kv *custom, const char *key, int64_t first, int64_t second)
{
    char text[48];
    snprintf(text, sizeof text, "%lld:%lld", (long long)first, (long long)second);
    ox_kv_set(custom, key, text);
}

static bool label_find_pair(const struct ox_kv *custom, const char *key, int64_t *first, int64_t *second)
{
    const char *text = ox_kv_find(custom, key), *colon = text ? strchr(text, ':') : NULL;
    OX_CLEANUP(ox_free_ptr)
    char *head = colon ? ox_strndup(text, (size_t)(colon - text)) : NULL;
    return head && !ox_parse_i64(head, 0, INT64_MAX, first) && !ox_parse_i64(colon + 1, -1, INT64_MAX - 1, second);
}

void ox_compacted_label(struct ox_kv *custom, struct ox_horizon horizon, int64_t incarnation)
{
    label_set_pair(custom, LABEL_HORIZON, horizon.pos.ledger, horizon.pos.entry);
    if (horizon.end >= 0)
        label_set_number(custom, OX_COMPACTION_END, horizon.end);
    if (incarnation != 0)
        label_set_number(custom, OX_INCARNATION_KEY, incarnation);
}

bool ox_compacted_find_horizon(const struct ox_kv *custom, struct ox_horizon *ret)
{
    struct ox_horizon found = {0};
    const char *end = ox_kv_find(custom, OX_COMPACTION_END);
    if (!label_find_pair(custom, LABEL_HORIZON, &found.pos.ledger, &found.pos.entry))
        return false;
    if (!end || ox_parse_i64(end, 0, INT64_MAX, &found.end) != OX_OK)
        found.end = -1;
    *ret = found;
    return true;
}

void ox_compacted_label_inputs(struct ox_kv *custom, int64_t former, int64_t first_ledger)
{
    label_set_pair(custom, LABEL_INPUTS, former, first_ledger);
}

struct ox_pos ox_compacted_input_start(const struct ox_kv *custom, int64_t former, struct ox_pos former_horizon)
{
    int64_t id = -1, first = -1;
    bool follows = label_find_pair(custom, LABEL_INPUTS, &id, &first) && id == former;
    return follows ? ox_pos_max(former_horizon, (struct ox_pos){first, -1}) : former_horizon;
}

static bool stored_id(const uint8_t *p, const uint8_t *end, struct ox_pos *ret)
{
    struct ox_pb_field f;
    int more, found = 0;
    while ((more = ox_pb_next(&p, end, &f)) > 0) {
        if (f.wire_type != 0 || f.number > 2)
            continue;
        *(f.number == 1 ? &ret->ledger : &ret->entry) = (int64_t)f.value;
        found |= 1 << f.number;
    }
    return more == 0 && found == 6 && ret->ledger >= 0 && ret->entry >= 0;
}

enum ox_err compaction_stored_parse(struct ox_buf stored, struct ox_pos *ret_pos, struct ox_buf *ret_entry)
{
    if (stored.len < 4)
        return OX_E_CORRUPT;
    size_t n = ox_get_be32(stored.data);
    if (n > stored.len - 4 || stored.len - 4 - n < 4 || !stored_id(stored.data + 4, stored.data + 4 + n, ret_pos))
        return OX_E_CORRUPT;
    size_t len = ox_get_be32(stored.data + 4 + n);
    if (len != stored.len - 8 - n)
        return OX_E_CORRUPT;
    *ret_entry = (struct ox_buf){stored.slab, stored.data + 8 + n, len};
    return OX_OK;
}

static size_t id_put(uint8_t out[32], struct ox_pos pos, int32_t partition)
{
    uint8_t *p = out;
    *p++ = 0x08;
    p += ox_varint_put(p, (uint64_t)pos.ledger);
    *p++ = 0x10;
    p += ox_varint_put(p, (uint64_t)pos.entry);
    *p++ = 0x18;
    p += ox_varint_put(p, (uint64_t)(int64_t)partition);
    return (size_t)(p - out);
}

size_t compaction_head_put(uint8_t out[COMPACTION_HEAD_BYTES_MAX], struct ox_pos pos, int32_t partition, size_t len)
{
    uint8_t id[32];
    size_t n = id_put(id, pos, partition);
    ox_put_be32(out, (uint32_t)n);
    memcpy(out + 4, id, n);
    ox_put_be32(out + 4 + n, (uint32_t)len);
    return n + 8;
}
