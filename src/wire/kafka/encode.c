// encode.c - writes any message by its descriptor, into one buffer. The first pass measures, and for a frame it fills a
// small draft meanwhile. Only a frame that does not fit there needs the second pass.
#include "base/bytes.h"
#include "base/encoding/varint.h"
#include "base/mem.h"
#include "wire/kafka/codec.h"

#define SHARED_BYTES_MIN 1024u // a shorter slice of records costs less to copy than to write as a part of its own
#define DRAFT_BYTES 1024u
#define ZERO_BYTE "\xC0\x80"

struct writer {
    int version;
    uint8_t *out; // NULL if it only measures, as it does once the message has outgrown `room`
    size_t used, room;
    bool too_big;
    bool find_lost;
    const char *lost;
    // For frames, whose parts alternate between pieces of `buffer` and shared records.
    struct ox_kafka_frame *frame;
    struct ox_buf buffer; // empty in the first pass
    size_t cut;           // bytes of `buffer` that are in the frame already
    size_t shared_parts, shared_bytes;
};

static void writer_struct(struct writer *w, const struct ox_kafka_type *type, const uint8_t *from);
static bool struct_is_default(const struct ox_kafka_type *type, const uint8_t *from);

static bool field_is_default(const struct ox_kafka_type *type, const struct ox_kafka_field *field, const uint8_t *parent)
{
    const void *value = parent + field->offset, *standard = (const uint8_t *)type->defaults + field->offset;
    bool null_is_empty = field->nullable.min > field->nullable.max;
    if (field->shape == OX_KAFKA_SHAPE_ARRAY || field->kind == OX_KAFKA_KIND_RECORDS) {
        const struct ox_kafka_array *a = value, *b = standard;
        return a->count == 0 && (null_is_empty || !a->items == !b->items);
    }
    if (field->shape == OX_KAFKA_SHAPE_POINTER) {
        const uint8_t *a = *(const uint8_t *const *)value, *b = *(const uint8_t *const *)standard;
        return a && b ? struct_is_default(field->type, a) : a == b;
    }
    if (field->kind == OX_KAFKA_KIND_STRING) {
        const char *a = *(const char *const *)value, *b = *(const char *const *)standard;
        a = !a && null_is_empty ? "" : a;
        return a && b ? strcmp(a, b) == 0 : a == b;
    }
    if (field->kind == OX_KAFKA_KIND_BYTES) {
        const struct ox_buf *a = value, *b = standard;
        return a->len == 0 && (null_is_empty || !a->data == !b->data);
    }
    return field->type ? struct_is_default(field->type, value) : memcmp(value, standard, field->size) == 0;
}

static bool struct_is_default(const struct ox_kafka_type *type, const uint8_t *from)
{
    if (memcmp(from, type->defaults, type->size) == 0) // as three tagged structs of each fetched partition usually are
        return true;
    for (size_t i = 0; i < type->n_fields; i++)
        if (!field_is_default(type, &type->fields[i], from))
            return false;
    return true;
}

// Where the next n bytes go, or NULL.
static inline uint8_t *writer_take(struct writer *w, size_t n)
{
    w->used += n;
    if (w->used > w->room)
        w->out = NULL;
    return w->out ? w->out + w->used - n : NULL;
}

static inline void writer_put(struct writer *w, const void *data, size_t len)
{
    uint8_t *out = writer_take(w, len);
    if (out && len)
        memcpy(out, data, len);
}

// The host is little-endian, as base/bytes.h assumes.
static inline void number_put(uint8_t *out, const uint8_t *number, size_t size)
{
    if (size == 4)
        ox_put_be32(out, ox_get_le32(number));
    else if (size == 8)
        ox_put_be64(out, ox_get_le64(number));
    else if (size == 2)
        ox_put_be16(out, (uint16_t)(number[0] | number[1] << 8));
    else
        *out = *number;
}

static inline void writer_number(struct writer *w, const uint8_t *number, size_t size)
{
    uint8_t *out = writer_take(w, size);
    if (out)
        number_put(out, number, size);
}

static inline void writer_varint(struct writer *w, uint64_t value)
{
    uint8_t *out = writer_take(w, value < 0x80 ? 1 : ox_varint_size(value));
    if (out)
        ox_varint_put(out, value);
}

static void writer_length(struct writer *w, const struct ox_kafka_field *field, size_t width, size_t length, bool null)
{
    uint8_t plain[4];
    ox_put_be32(plain, null ? UINT32_MAX : (uint32_t)length);
    if (ox_kafka_versions_have(field->compact, w->version))
        writer_varint(w, null ? 0 : length + 1);
    else
        writer_put(w, plain + sizeof plain - width, width);
}

// UTF-8 never has the first byte of ZERO_BYTE, and strchr rules that out several times faster than strstr.
static const char *text_find_zero(const char *text)
{
    const char *first = strchr(text, ZERO_BYTE[0]);
    return first ? strstr(first, ZERO_BYTE) : NULL;
}

static void writer_string(struct writer *w, const struct ox_kafka_field *field, const char *text, bool nullable)
{
    size_t zeros = 0;
    for (const char *zero = text ? text_find_zero(text) : NULL; zero; zero = text_find_zero(zero + 1))
        zeros++;
    size_t length = text ? strlen(text) - zeros : 0;
    w->too_big |= length > OX_KAFKA_STRING_BYTES_MAX;
    writer_length(w, field, 2, length, nullable && !text);
    for (; zeros; zeros--) {
        size_t plain = (size_t)(text_find_zero(text) - text);
        writer_put(w, text, plain);
        writer_put(w, "", 1);
        text += plain + strlen(ZERO_BYTE);
        length -= plain + 1;
    }
    writer_put(w, text, length);
}

static void writer_cut(struct writer *w)
{
    if (w->used > w->cut)
        w->frame->parts[w->frame->n_parts++] = ox_buf_sub(w->buffer, w->cut, w->used - w->cut);
    w->cut = w->used;
}

static void writer_share(struct writer *w, struct ox_buf part)
{
    w->shared_parts++;
    w->shared_bytes += part.len;
    if (w->buffer.slab) {
        writer_cut(w);
        w->frame->parts[w->frame->n_parts++] = ox_buf_ref(part);
    }
}

static void writer_records(struct writer *w, const struct ox_kafka_field *field, const struct ox_kafka_records *records,
                           bool nullable)
{
    size_t length = 0, count = records->parts ? records->n_parts : 0;
    for (size_t i = 0; i < count; i++)
        length += records->parts[i].len;
    writer_length(w, field, 4, length, nullable && !records->parts);
    for (size_t i = 0; i < count; i++) {
        struct ox_buf part = records->parts[i];
        if (w->frame && part.slab && part.len >= SHARED_BYTES_MIN)
            writer_share(w, part);
        else
            writer_put(w, part.data, part.len);
    }
}

static void writer_bytes(struct writer *w, const struct ox_kafka_field *field, const struct ox_buf *bytes, bool nullable)
{
    writer_length(w, field, 4, bytes->len, nullable && !bytes->data);
    if (bytes->data)
        writer_put(w, bytes->data, bytes->len);
}

static void writer_value(struct writer *w, const struct ox_kafka_field *field, const void *value, bool nullable)
{
    switch (field->kind) {
    case OX_KAFKA_KIND_BOOL:
    case OX_KAFKA_KIND_NUMBER: writer_number(w, value, field->size); break;
    case OX_KAFKA_KIND_UUID: writer_put(w, value, field->size); break;
    case OX_KAFKA_KIND_STRING: writer_string(w, field, *(const char *const *)value, nullable); break;
    case OX_KAFKA_KIND_BYTES: writer_bytes(w, field, value, nullable); break;
    case OX_KAFKA_KIND_RECORDS: writer_records(w, field, value, nullable); break;
    case OX_KAFKA_KIND_STRUCT: writer_struct(w, field->type, value); break;
    }
}

// The encoded size of a struct that has only numbers and UUIDs, all of them untagged in this version; otherwise 0.
static size_t struct_fixed_bytes(const struct ox_kafka_type *type, int version)
{
    size_t bytes = ox_kafka_versions_have(type->flexible, version); // for the count of tags
    for (const struct ox_kafka_field *field = type->fields; field < type->fields + type->n_fields; field++) {
        bool is_fixed = field->kind == OX_KAFKA_KIND_NUMBER || field->kind == OX_KAFKA_KIND_UUID;
        if (!is_fixed || field->shape != OX_KAFKA_SHAPE_VALUE || !ox_kafka_field_untagged(field, version))
            return 0;
        bytes += field->size;
    }
    return bytes;
}

// Writes one field of all such structs at a time. Measuring them takes no loop.
static void writer_fixed_structs(struct writer *w, const struct ox_kafka_type *type, struct ox_kafka_array array, size_t bytes)
{
    uint8_t *out = writer_take(w, array.count * bytes);
    if (!out)
        return;
    memset(out, 0, array.count * bytes); // no struct has tags
    for (const struct ox_kafka_field *field = type->fields; field < type->fields + type->n_fields; out += field++->size) {
        const uint8_t *from = array.items + field->offset;
        for (size_t i = 0; i < array.count; i++, from += type->size) {
            if (field->kind == OX_KAFKA_KIND_UUID)
                memcpy(out + i * bytes, from, sizeof(struct ox_kafka_uuid));
            else
                number_put(out + i * bytes, from, field->size);
        }
    }
}

static void writer_items(struct writer *w, const struct ox_kafka_field *field, struct ox_kafka_array array)
{
    size_t bytes = field->type && array.count > 1 ? struct_fixed_bytes(field->type, w->version) : 0;
    if (bytes)
        writer_fixed_structs(w, field->type, array, bytes);
    for (size_t i = 0; !bytes && i < array.count; i++)
        writer_value(w, field, array.items + i * field->size, false);
}

static void writer_field(struct writer *w, const struct ox_kafka_field *field, const uint8_t *parent)
{
    const void *value = parent + field->offset;
    bool nullable = ox_kafka_versions_have(field->nullable, w->version);
    if (field->shape == OX_KAFKA_SHAPE_VALUE) {
        writer_value(w, field, value, nullable);
    } else if (field->shape == OX_KAFKA_SHAPE_ARRAY) {
        const struct ox_kafka_array *array = value;
        OX_ASSERT(array->items || array->count == 0);
        writer_length(w, field, 4, array->count, nullable && !array->items);
        writer_items(w, field, *array);
    } else {
        const void *target = *(const void *const *)value;
        if (nullable)
            writer_put(w, target ? "\x01" : ox_kafka_versions_have(field->tagged, w->version) ? "\x00" : "\xFF", 1);
        if (target || !nullable)
            writer_struct(w, field->type, target ? target : field->type->defaults);
    }
}

// Writes `count` tagged fields, those that are not at their defaults.
static void writer_tags(struct writer *w, const struct ox_kafka_type *type, const uint8_t *from, size_t count)
{
    writer_varint(w, count);
    for (uint32_t tag = 0; count && tag < type->n_tags; tag++) {
        const struct ox_kafka_field *field = ox_kafka_field_find(type, tag, w->version);
        if (!field || field_is_default(type, field, from))
            continue;
        struct writer measure = {.version = w->version};
        writer_field(&measure, field, from);
        writer_varint(w, tag);
        writer_varint(w, measure.used);
        writer_field(w, field, from);
    }
}

static void writer_struct(struct writer *w, const struct ox_kafka_type *type, const uint8_t *from)
{
    size_t tags = 0;
    for (size_t i = 0; i < type->n_fields; i++) {
        const struct ox_kafka_field *field = &type->fields[i];
        if (ox_kafka_versions_have(field->tagged, w->version))
            tags += !field_is_default(type, field, from);
        else if (ox_kafka_versions_have(field->versions, w->version))
            writer_field(w, field, from);
        else if (w->find_lost && !field->ignorable && !field_is_default(type, field, from))
            w->lost = field->name;
    }
    if (ox_kafka_versions_have(type->flexible, w->version))
        writer_tags(w, type, from, tags);
}

struct section {
    const struct ox_kafka_type *type;
    int version;
    const void *message;
};

static void writer_section(struct writer *w, struct section section)
{
    w->version = section.version;
    writer_struct(w, section.type, section.message);
}

static enum ox_err writer_measure(struct writer *w, struct section section)
{
    if (!ox_kafka_versions_have(section.type->versions, section.version))
        return OX_E_UNSUPPORTED;
    writer_section(w, section);
    return w->too_big || w->used + w->shared_bytes > INT32_MAX ? OX_E_TOO_BIG : OX_OK;
}

enum ox_err ox_kafka_encode(const struct ox_kafka_type *type, int version, const void *message, struct ox_buf *ret_bytes)
{
    struct section section = {type, version, message};
    struct writer measure = {0}, fill = {0};
    enum ox_err err = writer_measure(&measure, section);
    if (err)
        return err;
    *ret_bytes = ox_buf_new(measure.used, &fill.out);
    fill.room = measure.used;
    writer_section(&fill, section);
    return OX_OK;
}

const char *ox_kafka_lost_field(const struct ox_kafka_type *type, int version, const void *message)
{
    struct writer measure = {.version = version, .find_lost = true};
    writer_struct(&measure, type, message);
    return measure.lost;
}

static enum ox_err frame_build(struct section header, struct section body, struct ox_kafka_frame *ret_frame)
{
    uint8_t draft[DRAFT_BYTES];
    struct writer measure = {.frame = ret_frame, .out = draft, .used = sizeof(int32_t), .room = sizeof draft};
    writer_section(&measure, header);
    enum ox_err err = writer_measure(&measure, body);
    if (err)
        return err;
    *ret_frame = (struct ox_kafka_frame){
        .parts = ox_malloc_raw((2 * measure.shared_parts + 1) * sizeof(struct ox_buf)),
        .bytes = measure.used + measure.shared_bytes,
    };
    ox_put_be32(draft, (uint32_t)(ret_frame->bytes - sizeof(int32_t)));
    if (measure.out && !measure.shared_parts) {
        ret_frame->parts[ret_frame->n_parts++] = ox_buf_copy(draft, measure.used);
        return OX_OK;
    }
    struct writer fill = {.frame = ret_frame, .room = measure.used};
    fill.buffer = ox_buf_new(measure.used, &fill.out);
    writer_put(&fill, draft, sizeof(int32_t));
    writer_section(&fill, header);
    writer_section(&fill, body);
    writer_cut(&fill);
    ox_buf_unref(&fill.buffer);
    return OX_OK;
}

enum ox_err ox_kafka_frame_request(const struct oxk_request_header *header, const void *request,
                                   struct ox_kafka_frame *ret_frame)
{
    const struct ox_kafka_api *api = ox_kafka_api_find(header->request_api_key);
    int version = header->request_api_version;
    if (!api || ox_kafka_lost_field(api->request, version, request))
        return OX_E_UNSUPPORTED;
    struct section head = {&oxk_request_header_type, ox_kafka_request_header_version(api, version), header};
    return frame_build(head, (struct section){api->request, version, request}, ret_frame);
}

enum ox_err ox_kafka_frame_response(const struct ox_kafka_api *api, int version, int32_t correlation_id,
                                    const void *response, struct ox_kafka_frame *ret_frame)
{
    struct oxk_response_header header = {.correlation_id = correlation_id};
    struct section head = {&oxk_response_header_type, ox_kafka_response_header_version(api, version), &header};
    return frame_build(head, (struct section){api->response, version, response}, ret_frame);
}

void ox_kafka_frame_fini(struct ox_kafka_frame *frame)
{
    for (size_t i = 0; i < frame->n_parts; i++)
        ox_buf_unref(&frame->parts[i]);
    ox_free(frame->parts);
    *frame = (struct ox_kafka_frame){0};
}
