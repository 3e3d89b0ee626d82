// encode.c - translates JSON into Avro's binary encoding. Beyond Avro's JSON encoding, it takes a union's value without
// its branch, fills in defaults, and reads logical types.
#include <math.h>
#include <string.h>

#include "base/encoding/varint.h"
#include "base/text.h"
#include "schema/formats/avro/avro_int.h"
#include "schema/formats/avro/logical.h"

struct encoder {
    struct format_encoding *base;
    int defaults; // above 0 inside a default value, whose unions name no branch
    int depth;
};

static bool encode_value(struct encoder *e, const struct avro_type *type, const json_t *value);

static void encode_long(struct encoder *e, int64_t value)
{
    ox_varint_add(e->base->out, (uint64_t)value << 1 ^ (value < 0 ? UINT64_MAX : 0));
}

// Returns "" for another type, and for a string with a zero byte.
static const char *value_text(const json_t *value)
{
    const char *text = json_string_value(value);
    return text && strlen(text) == json_string_length(value) ? text : "";
}

static bool encode_refuse(struct encoder *e, const struct avro_type *type, const json_t *value)
{
    if (e->base->check.trials)
        return false;
    OX_CLEANUP(ox_str_fini)
    struct ox_str detail = {0};
    for (size_t i = 0; type->kind != AVRO_RECORD && i < type->count; i++)
        ox_str_addf(&detail, "%s%s%s", i ? ", " : " (", type->members[i].name, i + 1 < type->count ? "" : ")");
    if (type->kind == AVRO_FIXED)
        ox_str_addf(&detail, " of size %lld", type->size);
    if (type->kind == AVRO_FIXED || type->kind == AVRO_BYTES)
        ox_str_adds(&detail, " (a string with one character up to \\u00ff for each byte)");
    return format_encoding_expect(e->base, value, "the type %s%.500s", type->name, ox_str_get(&detail));
}

// ---- logical types

static bool encode_time(struct encoder *e, const struct logical_time *time, const json_t *value)
{
    int64_t number;
    if (logical_time_parse(time, value_text(value), &number)) {
        encode_long(e, number);
        return true;
    }
    OX_CLEANUP(ox_str_fini)
    struct ox_str example = {0};
    logical_time_print(time, 30, &example);
    return format_encoding_expect(e->base, value, "the form %s", ox_str_get(&example));
}

// A string is refused, because "12" is also how Avro's JSON encoding writes the bytes of 125.94.
static bool encode_decimal(struct encoder *e, const struct avro_type *type, struct logical_decimal decimal, const json_t *value)
{
    if (!json_is_number(value))
        return format_encoding_expect(e->base, value, "a decimal number without quotes");
    OX_CLEANUP(ox_str_fini)
    struct ox_str number = {0}, bytes = {0};
    format_documents_print(&e->base->documents, value, false, &number);
    if (type->kind == AVRO_RECORD) {
        decimal.scale = logical_decimal_scale(number.data);
        encode_long(e, decimal.scale);
    }
    comparison_spend(&e->base->check, number.len);
    if (!logical_decimal_parse(decimal, number.data, (size_t)type->size, &bytes))
        return format_encoding_expect(e->base, value, "a decimal with at most %lld digits before the point and %lld after it",
                                      (long long)(decimal.precision - decimal.scale), (long long)decimal.scale);
    if (type->kind != AVRO_FIXED)
        encode_long(e, (int64_t)bytes.len);
    ox_str_add(e->base->out, bytes.data, bytes.len);
    return true;
}

static bool encode_uuid(struct encoder *e, const struct avro_type *type, const json_t *value)
{
    uint8_t bytes[LOGICAL_UUID_BYTES];
    if (!logical_uuid_parse(value_text(value), bytes))
        return format_encoding_expect(e->base, value, "a UUID");
    if (type->kind == AVRO_FIXED) {
        ox_str_add(e->base->out, bytes, sizeof bytes);
    } else {
        encode_long(e, (int64_t)json_string_length(value));
        ox_str_adds(e->base->out, value_text(value));
    }
    return true;
}

// ---- plain types

static bool real_fits(const struct avro_type *type, const json_t *value)
{
    if (json_is_string(value))
        return ox_words_have("NaN Infinity -Infinity", " ", value_text(value), strlen(value_text(value)));
    return type->kind == AVRO_DOUBLE || isfinite((float)json_number_value(value));
}

static bool encode_simple(struct encoder *e, const struct avro_type *type, const json_t *value)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str ignored = {0};
    bool is_real = type->kind == AVRO_FLOAT || type->kind == AVRO_DOUBLE;
    if ((is_real && !e->defaults && !real_fits(type, value)) || (type->kind == AVRO_ENUM && !*value_text(value)))
        return encode_refuse(e, type, value);
    return avro_write(type, value, e->base->out, &ignored) || encode_refuse(e, type, value);
}

static bool encode_member(struct encoder *e, const char *name, const struct avro_type *type, const json_t *value)
{
    struct comparison *c = &e->base->check;
    size_t mark = comparison_enter(c, name);
    if (!value)
        return comparison_leave(c, mark, comparison_refuse(c, "the field is missing, and has no default"));
    return comparison_leave(c, mark, comparison_spend_on(c, name) && encode_value(e, type, value));
}

static bool encode_record(struct encoder *e, const struct avro_type *type, const json_t *value)
{
    struct comparison *c = &e->base->check;
    OX_JSON_MEMBERS(e->defaults ? NULL : value, name, member)
        if (!comparison_spend_on(c, name) || !avro_member_find(type, name))
            return comparison_refuse(c, "%s has no field '%.200s'", type->name, name);
    bool fits = true;
    for (size_t i = 0; fits && i < type->count; i++) {
        const struct avro_member *field = &type->members[i];
        const json_t *given = json_object_get(value, field->name);
        e->defaults += !given;
        fits = encode_member(e, field->name, field->type, given ? given : field->fallback);
        e->defaults -= !given;
    }
    return fits;
}

static bool encode_collection(struct encoder *e, const struct avro_type *type, const json_t *value)
{
    size_t count = json_array_size(value) + json_object_size(value);
    if (count > 0)
        encode_long(e, (int64_t)count);
    OX_JSON_EACH(value, element) {
        char index[24];
        snprintf(index, sizeof index, "%zu", element_index);
        if (!encode_member(e, index, type->element, element))
            return false;
    }
    OX_JSON_MEMBERS(value, key, element) {
        encode_long(e, (int64_t)strlen(key));
        ox_str_adds(e->base->out, key);
        if (!encode_member(e, key, type->element, element))
            return false;
    }
    encode_long(e, 0);
    return true;
}

// ---- unions

static bool branch_encode(struct encoder *e, const struct avro_type *type, const struct avro_member *branch,
                          const json_t *value)
{
    encode_long(e, branch - type->members);
    return encode_value(e, branch->type, value);
}

static bool branch_try(struct encoder *e, const struct avro_type *type, const struct avro_member *branch, const json_t *value)
{
    size_t start = e->base->out->len;
    e->base->check.trials++;
    bool fits = branch_encode(e, type, branch, value);
    e->base->check.trials--;
    if (!fits)
        ox_str_truncate(e->base->out, start);
    return fits;
}

// False if the branch cannot hold such a value, or another one holds it more exactly.
static bool branch_is_candidate(const struct avro_type *type, enum avro_kind kind, const json_t *value)
{
    bool is_real = kind == AVRO_FLOAT || kind == AVRO_DOUBLE;
    if (json_is_null(value) || kind == AVRO_NULL)
        return json_is_null(value) && kind == AVRO_NULL;
    if (json_is_object(value))
        return kind == AVRO_RECORD || kind == AVRO_MAP;
    if (json_is_string(value) && avro_member_find(type, "string"))
        return !is_real && kind != AVRO_BYTES && kind != AVRO_FIXED;
    bool fits_int = json_integer_value(value) >= INT32_MIN && json_integer_value(value) <= INT32_MAX;
    if (json_is_integer(value) && (avro_member_find(type, "long") || (fits_int && avro_member_find(type, "int"))))
        return !is_real;
    return kind != AVRO_FLOAT || !avro_member_find(type, "double");
}

// An object whose only member has a branch's name chooses that branch. Otherwise the first one that fits is taken.
static bool encode_union(struct encoder *e, const struct avro_type *type, const json_t *value)
{
    OX_JSON_MEMBERS(!e->defaults && json_object_size(value) == 1 ? value : NULL, name, inner)
        if (comparison_spend_on(&e->base->check, name) && avro_member_find(type, name))
            return branch_encode(e, type, avro_member_find(type, name), inner);
    size_t candidates = 0;
    for (size_t i = 0; i < type->count; i++)
        candidates += e->defaults || branch_is_candidate(type, type->members[i].type->kind, value);
    comparison_spend(&e->base->check, type->count);
    for (size_t i = 0; i < type->count; i++) {
        const struct avro_member *branch = &type->members[i];
        if (!e->defaults && !branch_is_candidate(type, branch->type->kind, value))
            continue;
        if (candidates == 1)
            return branch_encode(e, type, branch, value);
        if (branch_try(e, type, branch, value))
            return true;
    }
    return encode_refuse(e, type, value);
}

// ---- all types

static bool encode_kind(struct encoder *e, const struct avro_type *type, const json_t *value)
{
    bool is_raw = e->defaults || (e->base->is_avro_json && json_is_string(value));
    struct logical_decimal decimal = {.precision = LOGICAL_DIGITS_MAX};
    if (!is_raw && (logical_find_decimal(type, &decimal) || (json_is_number(value) && logical_is_variable_decimal(type))))
        return encode_decimal(e, type, decimal, value);
    if (!is_raw && logical_is_uuid(type))
        return encode_uuid(e, type, value);
    const struct logical_time *time = json_is_number(value) ? NULL : logical_find_time(type);
    if (time)
        return encode_time(e, time, value);
    if (type->kind == AVRO_UNION)
        return encode_union(e, type, value);
    if (type->kind != AVRO_RECORD && !type->element)
        return encode_simple(e, type, value);
    if (type->kind == AVRO_ARRAY ? !json_is_array(value) : !json_is_object(value))
        return encode_refuse(e, type, value);
    return type->element ? encode_collection(e, type, value) : encode_record(e, type, value);
}

static bool encode_value(struct encoder *e, const struct avro_type *type, const json_t *value)
{
    bool fits = format_encoding_continues(e->base, value, ++e->depth) && encode_kind(e, type, value);
    e->depth--;
    return fits;
}

bool format_avro_encode(const void *schema, struct format_encoding *encoding)
{
    const struct format_avro *avro = schema;
    if (!encode_value(&(struct encoder){.base = encoding}, avro->graph.root, encoding->value))
        return false;
    if (avro->graph.root->kind == AVRO_BYTES && !avro->is_plain) { // Confluent's serializers write no length for it
        struct ox_str *out = encoding->out;
        uint64_t ignored;
        size_t prefix = ox_varint_get((uint8_t *)out->data, (uint8_t *)out->data + out->len, &ignored);
        memmove(out->data, out->data + prefix, out->len - prefix);
        ox_str_truncate(out, out->len - prefix);
    }
    return true;
}
