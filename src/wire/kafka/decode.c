// decode.c - reads any message by its descriptor, into one block. The first pass validates and measures, and fills the
// arena's spare room meanwhile. Only a message that does not fit there needs a second pass.
#include <stdalign.h>

#include "base/bytes.h"
#include "base/encoding/varint.h"
#include "wire/kafka/codec.h"

// Destinations are offsets into `block`, so that both passes run the same code.
struct reader {
    const uint8_t *at;
    size_t left;
    struct ox_slab *slab;
    int version;
    uint8_t *block; // NULL once the message has outgrown `room`
    size_t used, room, limit;
    enum ox_err err; // the first error; nothing is read after it
};

static void reader_struct(struct reader *r, const struct ox_kafka_type *type, size_t to);

static void reader_fail(struct reader *r, enum ox_err err)
{
    if (!r->err)
        r->err = err;
}

// The next n bytes, or NULL.
static inline const uint8_t *reader_take(struct reader *r, size_t n)
{
    if (r->err || n > r->left) {
        reader_fail(r, OX_E_MALFORMED);
        return NULL;
    }
    r->left -= n;
    r->at += n;
    return r->at - n;
}

static void reader_store(struct reader *r, size_t to, const void *value, size_t size)
{
    if (r->block)
        memcpy(r->block + to, value, size);
}

// Reserves part of the block, stores its address at `pointer` and returns its offset.
static size_t reader_reserve(struct reader *r, size_t pointer, size_t size)
{
    size_t offset = (r->used + alignof(int64_t) - 1) & ~(alignof(int64_t) - 1);
    r->used = offset + size;
    if (r->used > r->limit)
        reader_fail(r, OX_E_TOO_BIG);
    if (r->used > r->room)
        r->block = NULL;
    if (r->block)
        reader_store(r, pointer, &(void *){r->block + offset}, sizeof(void *));
    return offset;
}

static inline uint64_t reader_number(struct reader *r, size_t size)
{
    const uint8_t *p = reader_take(r, size);
    if (!p)
        return 0;
    return size == 4 ? ox_get_be32(p) : size == 8 ? ox_get_be64(p) : size == 2 ? ox_get_be16(p) : *p;
}

// Each size has its own copy, which the compiler turns into one instruction.
static inline void reader_number_field(struct reader *r, size_t size, size_t to)
{
    if (size == 4)
        reader_store(r, to, &(uint32_t){(uint32_t)reader_number(r, 4)}, 4);
    else if (size == 8)
        reader_store(r, to, &(uint64_t){reader_number(r, 8)}, 8);
    else if (size == 2)
        reader_store(r, to, &(uint16_t){(uint16_t)reader_number(r, 2)}, 2);
    else
        reader_store(r, to, &(uint8_t){(uint8_t)reader_number(r, 1)}, 1);
}

static inline uint32_t reader_varint(struct reader *r)
{
    uint64_t value = 0;
    size_t n = ox_varint_get(r->at, r->at + r->left, &value);
    if (n == 0 || n > 5 || value > INT32_MAX)
        reader_fail(r, OX_E_MALFORMED);
    return reader_take(r, n) ? (uint32_t)value : 0;
}

// A length or count, which is negative for null and after an error. `width` is its size where it is not compact.
static int32_t reader_length(struct reader *r, const struct ox_kafka_field *field, size_t width, bool nullable)
{
    int32_t length;
    if (ox_kafka_versions_have(field->compact, r->version))
        length = (int32_t)reader_varint(r) - 1;
    else
        length = width == 2 ? (int16_t)reader_number(r, 2) : (int32_t)reader_number(r, 4);
    if (length < 0 ? !nullable : (size_t)length > r->left)
        reader_fail(r, OX_E_MALFORMED);
    return r->err ? -1 : length;
}

static struct ox_buf reader_slice(struct reader *r, const struct ox_kafka_field *field, size_t width, bool nullable)
{
    int32_t length = reader_length(r, field, width, nullable);
    return length < 0 ? ox_buf_empty() : (struct ox_buf){r->slab, reader_take(r, (size_t)length), (size_t)length};
}

static void reader_string(struct reader *r, struct ox_buf text, size_t to)
{
    if (text.len > OX_KAFKA_STRING_BYTES_MAX)
        reader_fail(r, OX_E_MALFORMED);
    if (!text.data) {
        reader_store(r, to, &text.data, sizeof text.data);
        return;
    }
    const uint8_t *zero = memchr(text.data, 0, text.len);
    size_t at = reader_reserve(r, to, (zero ? 2 * text.len : text.len) + 1);
    if (!r->block)
        return;
    size_t plain = zero ? (size_t)(zero - text.data) : text.len;
    uint8_t *out = (uint8_t *)memcpy(r->block + at, text.data, plain) + plain;
    for (size_t i = plain; i < text.len; i++) {
        if (!text.data[i])
            *out++ = 0xC0;
        *out++ = text.data[i] ? text.data[i] : 0x80;
    }
    *out = 0;
}

static void reader_value(struct reader *r, const struct ox_kafka_field *field, size_t to, bool nullable)
{
    struct ox_buf slice;
    switch (field->kind) {
    case OX_KAFKA_KIND_BOOL: reader_store(r, to, &(bool){reader_number(r, 1) != 0}, sizeof(bool)); break;
    case OX_KAFKA_KIND_NUMBER: reader_number_field(r, field->size, to); break;
    case OX_KAFKA_KIND_UUID:
        if (reader_take(r, field->size))
            reader_store(r, to, r->at - field->size, field->size);
        break;
    case OX_KAFKA_KIND_STRING: reader_string(r, reader_slice(r, field, 2, nullable), to); break;
    case OX_KAFKA_KIND_BYTES:
        slice = reader_slice(r, field, 4, nullable);
        reader_store(r, to, &slice, sizeof slice);
        break;
    case OX_KAFKA_KIND_RECORDS:
        slice = reader_slice(r, field, 4, nullable);
        reader_store(r, to, &(struct ox_kafka_records){.n_parts = slice.data != NULL}, sizeof(struct ox_kafka_records));
        if (slice.data)
            reader_store(r, reader_reserve(r, to, sizeof slice), &slice, sizeof slice);
        break;
    case OX_KAFKA_KIND_STRUCT: reader_struct(r, field->type, to); break;
    }
}

static void reader_array(struct reader *r, const struct ox_kafka_field *field, size_t to, bool nullable)
{
    int32_t length = reader_length(r, field, 4, nullable);
    struct ox_kafka_array array = {.count = length < 0 ? 0 : (size_t)length};
    reader_store(r, to, &array, sizeof array);
    if (length < 0)
        return;
    size_t items = reader_reserve(r, to, array.count * field->size);
    for (size_t i = 0; i < array.count && !r->err; i++)
        reader_value(r, field, items + i * field->size, false);
}

static void reader_field(struct reader *r, const struct ox_kafka_field *field, size_t parent)
{
    size_t to = parent + field->offset;
    bool nullable = ox_kafka_versions_have(field->nullable, r->version);
    if (field->shape == OX_KAFKA_SHAPE_VALUE)
        reader_value(r, field, to, nullable);
    else if (field->shape == OX_KAFKA_SHAPE_ARRAY)
        reader_array(r, field, to, nullable);
    else if (nullable && (int8_t)reader_number(r, 1) < (ox_kafka_versions_have(field->tagged, r->version) ? 1 : 0))
        reader_store(r, to, &(void *){NULL}, sizeof(void *)); // null is -1, but 0 in a tagged field
    else
        reader_struct(r, field->type, reader_reserve(r, to, field->size));
}

static void reader_tags(struct reader *r, const struct ox_kafka_type *type, size_t to)
{
    for (uint32_t count = reader_varint(r); count && !r->err; count--) {
        const struct ox_kafka_field *field = ox_kafka_field_find(type, reader_varint(r), r->version);
        size_t size = reader_varint(r);
        const uint8_t *value = reader_take(r, size);
        if (!value || !field)
            continue;
        size_t rest = r->left;
        r->at = value;
        r->left = size;
        reader_field(r, field, to);
        r->at = value + size;
        r->left = rest;
    }
}

static void reader_struct(struct reader *r, const struct ox_kafka_type *type, size_t to)
{
    reader_store(r, to, type->defaults, type->size);
    for (size_t i = 0; i < type->n_fields; i++)
        if (ox_kafka_field_untagged(&type->fields[i], r->version))
            reader_field(r, &type->fields[i], to);
    if (ox_kafka_versions_have(type->flexible, r->version))
        reader_tags(r, type, to);
}

enum ox_err ox_kafka_decode(const struct ox_kafka_type *type, int version, struct ox_arena *arena, struct ox_buf *input,
                            void *ret_message)
{
    if (!ox_kafka_versions_have(type->versions, version))
        return OX_E_UNSUPPORTED;
    const struct reader start = {
        .at = input->data ? input->data : (const uint8_t *)"",
        .left = input->len,
        .slab = input->slab,
        .version = version,
        .used = type->size,
        .limit = arena->limit,
    };
    struct reader r = start;
    uint8_t *spare = ox_arena_spare(arena, &r.room);
    r.block = r.used <= r.room ? spare : NULL;
    reader_struct(&r, type, 0);
    if (r.err)
        return r.err;
    uint8_t *block = ox_arena_alloc(arena, r.used);
    if (!block)
        return OX_E_TOO_BIG;
    OX_ASSERT(!r.block || r.block == block);
    if (!r.block) {
        r = start;
        r.block = block;
        r.room = SIZE_MAX;
        reader_struct(&r, type, 0);
    }
    input->data = r.at;
    input->len = r.left;
    memcpy(ret_message, &block, sizeof block);
    return OX_OK;
}
