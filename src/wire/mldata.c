// mldata.c - records of managed ledgers: the outer form, then protobuf.
#include "wire/mldata.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "base/encoding/varint.h"
#include "base/mem.h"
#include "wire/compress.h"

#define RECORD_HEAD_BYTES 6

static enum ox_err record_guarded(struct ox_buf record, size_t from, size_t size, struct ox_buf *ret)
{
    if (record.len - from != size)
        return OX_E_CORRUPT;
    *ret = ox_buf_sub(record, from, size);
    return OX_OK;
}

// Reads the type and the plain size. Returns where the message begins, or 0 without a valid header.
static size_t record_read_head(struct ox_buf record, struct ox_pb_pair *head)
{
    if (record.len < RECORD_HEAD_BYTES || ox_get_be16(record.data) != OX_RECORD_MAGIC)
        return 0;
    size_t len = ox_get_be32(record.data + 2);
    if (len > record.len - RECORD_HEAD_BYTES || !ox_pb_read_pair(record.data + RECORD_HEAD_BYTES, len, head))
        return 0;
    bool is_valid = head->has_first && head->has_second && head->first <= INT32_MAX && head->second <= INT32_MAX;
    return is_valid ? RECORD_HEAD_BYTES + len : 0;
}

size_t ox_record_plain_bytes(struct ox_buf record)
{
    struct ox_pb_pair head;
    return record_read_head(record, &head) ? head.second : record.len;
}

enum ox_err ox_record_open(struct ox_buf record, size_t bytes_max, struct ox_buf *ret_plain, enum ox_record_form *ret_form)
{
    *ret_form = OX_RECORD_PLAIN;
    if (record.len < 2 || ox_get_be16(record.data) != OX_RECORD_MAGIC) {
        if (record.len > bytes_max)
            return OX_E_TOO_BIG;
        *ret_plain = ox_buf_ref(record);
        return OX_OK;
    }
    struct ox_pb_pair head;
    size_t from = record_read_head(record, &head);
    if (from == 0)
        return OX_E_CORRUPT;
    uint64_t type = head.first, size = head.second;
    if (size > bytes_max)
        return OX_E_TOO_BIG;
    *ret_form = type == OX_RECORD_TYPE_GUARDED || type == OX_RECORD_TYPE_GUARDED_ZSTD ? OX_RECORD_GUARDED
                                                                                      : OX_RECORD_COMPRESSED;
    if (type == OX_RECORD_TYPE_GUARDED)
        return record_guarded(record, from, size, ret_plain);
    if (type == OX_RECORD_TYPE_GUARDED_ZSTD)
        type = OX_COMPRESSION_ZSTD;
    enum ox_err err = ox_decompress((uint32_t)type, record.data + from, record.len - from, size, bytes_max, ret_plain);
    return err == OX_E_MALFORMED ? OX_E_CORRUPT : err;
}

static struct ox_buf record_wrap(uint32_t type, size_t plain_bytes, struct ox_buf body)
{
    uint8_t head[RECORD_HEAD_BYTES + 2 * (1 + OX_VARINT_BYTES_MAX)], *at = head + RECORD_HEAD_BYTES;
    *at++ = 1 << 3;
    at += ox_varint_put(at, type);
    *at++ = 2 << 3;
    at += ox_varint_put(at, plain_bytes);
    ox_put_be16(head, OX_RECORD_MAGIC);
    ox_put_be32(head + 2, (uint32_t)(at - head - RECORD_HEAD_BYTES));
    struct ox_buf parts[] = {ox_buf_static(head, (size_t)(at - head)), body};
    return ox_buf_join(parts, 2);
}

struct ox_buf ox_record_close(struct ox_buf plain, enum ox_record_form form)
{
    OX_ASSERT(form != OX_RECORD_COMPRESSED && plain.len <= INT32_MAX);
    return form == OX_RECORD_PLAIN ? ox_buf_ref(plain) : record_wrap(OX_RECORD_TYPE_GUARDED, plain.len, plain);
}

struct ox_buf ox_record_fit(struct ox_buf give_record, size_t bytes_max)
{
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf plain = {0}, body = {0};
    enum ox_record_form form;
    if (give_record.len <= bytes_max || ox_record_open(give_record, OX_LEDGERS_PLAIN_BYTES_MAX, &plain, &form) != OX_OK ||
        ox_compress(OX_COMPRESSION_ZSTD, plain.data, plain.len, &body) != OX_OK)
        return give_record;
    ox_buf_unref(&give_record);
    return record_wrap(form == OX_RECORD_GUARDED ? OX_RECORD_TYPE_GUARDED_ZSTD : OX_COMPRESSION_ZSTD, plain.len, body);
}

static enum ox_err record_decode(const ProtobufCMessageDescriptor *type, struct ox_arena *arena, struct ox_buf record,
                                 void *ret, enum ox_record_form *ret_form)
{
    struct ox_buf plain;
    enum ox_record_form form;
    enum ox_err err = ox_record_open(record, OX_LEDGERS_PLAIN_BYTES_MAX, &plain, &form);
    if (err)
        return err;
    err = ox_proto_unpack(type, arena, plain.data, plain.len, ret);
    ox_buf_unref(&plain);
    if (!err && ret_form)
        *ret_form = form;
    return err == OX_E_MALFORMED ? OX_E_CORRUPT : err;
}

enum ox_err ox_ledgers_decode(struct ox_arena *arena, struct ox_buf node, Mldata__ManagedLedgerInfo **ret,
                              enum ox_record_form *ret_form)
{
    return record_decode(&mldata__managed_ledger_info__descriptor, arena, node, ret, ret_form);
}

enum ox_err ox_cursor_decode(struct ox_arena *arena, struct ox_buf node, Mldata__ManagedCursorInfo **ret,
                             enum ox_record_form *ret_form)
{
    return record_decode(&mldata__managed_cursor_info__descriptor, arena, node, ret, ret_form);
}

enum ox_err ox_position_decode(struct ox_arena *arena, struct ox_buf entry, Mldata__PositionInfo **ret)
{
    enum ox_err err = ox_proto_unpack(&mldata__position_info__descriptor, arena, entry.data, entry.len, ret);
    return err == OX_E_MALFORMED ? OX_E_CORRUPT : err;
}

static struct ox_buf record_encode(const ProtobufCMessage *message, enum ox_record_form form)
{
    struct ox_buf plain = ox_proto_pack(message);
    struct ox_buf record = ox_record_close(plain, form);
    ox_buf_unref(&plain);
    return record;
}

struct ox_buf ox_ledgers_encode(const Mldata__ManagedLedgerInfo *info, enum ox_record_form form)
{
    return record_encode(&info->base, form);
}

struct ox_buf ox_cursor_encode(const Mldata__ManagedCursorInfo *info, enum ox_record_form form)
{
    return record_encode(&info->base, form);
}

struct ox_buf ox_position_encode(const Mldata__PositionInfo *info)
{
    return ox_proto_pack(&info->base);
}
