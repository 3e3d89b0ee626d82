// avro_write.c - converts Avro's JSON encoding to its binary encoding (Avro 1.11 specification, "Encodings").
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/encoding/json.h"
#include "base/encoding/varint.h"
#include "schema/compat/avro.h"

struct writer {
    struct ox_str *out;
    const struct avro_type *expected; // the innermost type that its value did not match
    const char *field;                // the innermost field around that value
};

static bool write_value(struct writer *w, const struct avro_type *type, const json_t *value);

static void write_long(struct writer *w, int64_t value)
{
    ox_varint_add(w->out, (uint64_t)value << 1 ^ (value < 0 ? UINT64_MAX : 0));
}

static void write_text(struct writer *w, const char *text, size_t len)
{
    write_long(w, (int64_t)len);
    ox_str_add(w->out, text, len);
}

static bool write_integer(struct writer *w, const json_t *value, int64_t max)
{
    double real = json_real_value(value);
    bool is_whole = json_is_real(value) && real > -0x1p53 && real < 0x1p53 && real == (double)(int64_t)real;
    int64_t number = is_whole ? (int64_t)real : json_integer_value(value);
    write_long(w, number);
    return (is_whole || json_is_integer(value)) && number >= -max - 1 && number <= max;
}

uint64_t avro_real_bits(double value, size_t bytes)
{
    float single = (float)value;
    uint32_t narrow;
    uint64_t wide;
    memcpy(&narrow, &single, sizeof narrow);
    memcpy(&wide, &value, sizeof wide);
    return bytes == sizeof narrow ? narrow : wide;
}

static bool write_real(struct writer *w, const json_t *value, size_t bytes)
{
    bool is_text = avro_is_number_text(value);
    uint8_t all[8];
    ox_put_le64(all, avro_real_bits(is_text ? strtod(json_string_value(value), NULL) : json_number_value(value), bytes));
    ox_str_add(w->out, all, bytes);
    return is_text || json_is_number(value);
}

// Each character, from U+0000 to U+00FF, stands for one byte.
static bool write_bytes(struct writer *w, const struct avro_type *type, const json_t *value)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    const uint8_t *text = (const uint8_t *)json_string_value(value);
    for (size_t i = 0; i < json_string_length(value); i++) {
        uint8_t byte = text[i];
        if (byte > 0xc3)
            return false;
        if (byte >= 0x80)
            byte = (uint8_t)(byte << 6 | (text[++i] & 0x3f));
        ox_str_add(&bytes, &byte, 1);
    }
    if (type->kind == AVRO_BYTES)
        write_long(w, (int64_t)bytes.len);
    ox_str_add(w->out, ox_str_get(&bytes), bytes.len);
    return text && (type->kind == AVRO_BYTES || (json_int_t)bytes.len == type->size);
}

static bool write_collection(struct writer *w, const struct avro_type *type, const json_t *value)
{
    size_t count = json_array_size(value) + json_object_size(value);
    if (count > 0)
        write_long(w, (int64_t)count);
    OX_JSON_EACH(value, element)
        if (!write_value(w, type->element, element))
            return false;
    OX_JSON_MEMBERS(value, key, element) {
        write_text(w, key, strlen(key));
        if (!write_value(w, type->element, element))
            return false;
    }
    write_long(w, 0);
    return true;
}

// Writes the number of a symbol or a branch, and the value of the latter.
static bool write_choice(struct writer *w, const struct avro_type *type, const char *name, const json_t *value)
{
    const struct avro_member *member = name ? avro_member_find(type, name) : NULL;
    if (member)
        write_long(w, member - type->members);
    return member && (!member->type || write_value(w, member->type, value));
}

static bool write_union(struct writer *w, const struct avro_type *type, const json_t *value)
{
    OX_JSON_MEMBERS(value, name, branch)
        return json_object_size(value) == 1 && write_choice(w, type, name, branch);
    return json_is_null(value) && write_choice(w, type, "null", value);
}

static bool write_record(struct writer *w, const struct avro_type *type, const json_t *value)
{
    for (const struct avro_member *field = type->members; field < type->members + type->count; field++) {
        if (!write_value(w, field->type, json_object_get(value, field->name))) {
            w->field = w->field ? w->field : field->name;
            return false;
        }
    }
    return json_object_size(value) == type->count;
}

static bool write_kind(struct writer *w, const struct avro_type *type, const json_t *value)
{
    switch (type->kind) {
    case AVRO_NULL: return json_is_null(value);
    case AVRO_BOOLEAN: ox_varint_add(w->out, json_is_true(value)); return json_is_boolean(value);
    case AVRO_INT: return write_integer(w, value, INT32_MAX);
    case AVRO_LONG: return write_integer(w, value, INT64_MAX);
    case AVRO_FLOAT: return write_real(w, value, sizeof(float));
    case AVRO_DOUBLE: return write_real(w, value, sizeof(double));
    case AVRO_BYTES:
    case AVRO_FIXED: return write_bytes(w, type, value);
    case AVRO_STRING:
        if (json_is_string(value))
            write_text(w, json_string_value(value), json_string_length(value));
        return json_is_string(value);
    case AVRO_ARRAY: return json_is_array(value) && write_collection(w, type, value);
    case AVRO_MAP: return json_is_object(value) && write_collection(w, type, value);
    case AVRO_UNION: return write_union(w, type, value);
    case AVRO_RECORD: return json_is_object(value) && write_record(w, type, value);
    case AVRO_ENUM: return write_choice(w, type, json_string_value(value), NULL);
    }
    return false;
}

// The recursion follows the value, whose depth the JSON parser limits.
static bool write_value(struct writer *w, const struct avro_type *type, const json_t *value)
{
    bool written = value && write_kind(w, type, value);
    if (!written && !w->expected)
        w->expected = type;
    return written;
}

bool avro_write(const struct avro_type *type, const json_t *value, struct ox_str *out, struct ox_str *why)
{
    struct writer w = {.out = out};
    if (write_value(&w, type, value))
        return true;
    ox_str_addf(why, "the %s%s must have the type %s", w.field ? "field " : "value", w.field ? w.field : "",
                w.expected->name);
    if (w.expected->kind == AVRO_UNION)
        ox_str_adds(why, ", written as null or {\"TYPE\": VALUE}");
    else if (w.expected->kind == AVRO_RECORD)
        ox_str_adds(why, ", with no other fields");
    return false;
}
