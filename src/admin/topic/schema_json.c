// schema_json.c - converts schemas to and from JSON.
//
// A KEY_VALUE definition is stored as two parts, each behind a 32-bit length. REST shows it as {"key":...,"value":...},
// with "" for an empty part. Versions of this type are compared as bytes, so the parts are copied and never reformatted.
#include "admin/topic/schema_json.h"

#include <ctype.h>
#include <string.h>

#include "base/bytes.h"

static const char *const part_names[] = {"key", "value"};

// Appends valid JSON without the white space between its tokens.
static void text_compact(struct ox_str *out, const char *text)
{
    for (bool quoted = false; *text; text++) {
        if (*text == '"')
            quoted = !quoted;
        else if (*text == '\\')
            ox_str_add(out, text++, 1);
        if (quoted || !strchr(" \t\r\n", *text))
            ox_str_add(out, text, 1);
    }
}

// The length of the value at the start of valid JSON text.
static size_t text_value_len(const char *text)
{
    json_error_t end;
    json_decref(json_loads(text, JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK, &end));
    return (size_t)end.position;
}

// Appends a member of a valid, compact, non-empty object as a stored part. False if there is no such member.
static bool part_encode(struct ox_str *out, const char *object, const char *name)
{
    for (const char *at = object; *at == '{' || *at == ',';) {
        size_t name_len = text_value_len(++at);
        const char *value = at + name_len + 1;
        size_t len = text_value_len(value);
        if (name_len == strlen(name) + 2 && strncmp(at + 1, name, name_len - 2) == 0) {
            uint8_t length[4];
            len = strncmp(value, "\"\"", 2) == 0 ? 0 : len;
            ox_put_be32(length, (uint32_t)len);
            ox_str_add(out, length, sizeof length);
            ox_str_add(out, value, len);
            return true;
        }
        at = value + len;
    }
    return false;
}

static bool key_value_encode(struct ox_str *out, const char *text)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str compact = {0};
    json_auto_t *parsed = json_loads(text, 0, NULL);
    if (json_object_size(parsed) == 0)
        return false;
    text_compact(&compact, text);
    return part_encode(out, ox_str_get(&compact), part_names[0]) && part_encode(out, ox_str_get(&compact), part_names[1]);
}

// NULL if the bytes are not two parts.
static json_t *key_value_json(struct ox_buf data)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    for (size_t i = 0, at = 0; i < OX_COUNT(part_names); i++) {
        if (data.len - at < 4)
            return NULL;
        size_t len = ox_get_be32(data.data + at) == UINT32_MAX ? 0 : ox_get_be32(data.data + at);
        if (data.len - at - 4 < len)
            return NULL;
        ox_str_addf(&text, "%s\"%s\":%s", i ? "," : "{", part_names[i], len ? "" : "\"\"");
        ox_str_add(&text, data.data + at + 4, len);
        at += 4 + len;
    }
    ox_str_adds(&text, "}");
    return admin_string(text.data, text.len);
}

json_t *admin_schema_json(const struct ox_schema_version *v)
{
    struct ox_buf bytes = v->schema.data;
    json_t *data = v->schema.type == OX_SCHEMA_KEY_VALUE ? key_value_json(bytes) : NULL;
    if (!data)
        data = admin_string(bytes.len ? (const char *)bytes.data : "", bytes.len);
    return json_pack("{s:I, s:s, s:I, s:o, s:o}", "version", (json_int_t)v->number, "type",
                     ox_schema_type_name(v->schema.type), "timestamp", (json_int_t)v->timestamp_ms, "data", data,
                     "properties", admin_kv_json(&v->schema.properties));
}

static bool schema_read_type(struct admin_request *r, const char *name, struct ox_schema *schema)
{
    char upper[32] = {0};
    for (size_t i = 0; name && name[i] && i + 1 < sizeof upper; i++)
        upper[i] = (char)toupper((unsigned char)name[i]);
    if (ox_schema_type_find(upper, &schema->type))
        return true;
    OX_CLEANUP(ox_str_fini)
    struct ox_str known = {0};
    for (int type = 0; type < OX_SCHEMA_TYPE_COUNT; type++)
        ox_str_addf(&known, "%s%s", type ? ", " : "", ox_schema_type_name((enum ox_schema_type)type));
    admin_fail(r, HTTP_BAD_REQUEST, "\"type\" is '%.100s', but must be one of the strings %s", name ? name : "", known.data);
    return false;
}

// Like Pulsar, it takes numbers and booleans as their text.
static bool schema_read_properties(struct admin_request *r, json_t *properties, struct ox_schema *schema)
{
    bool valid = !properties || json_is_null(properties) || json_is_object(properties);
    OX_JSON_MEMBERS(properties, key, value) {
        char scalar[32] = {0};
        if (json_is_number(value) || json_is_boolean(value))
            json_dumpb(value, scalar, sizeof scalar - 1, JSON_ENCODE_ANY | JSON_REAL_PRECISION(15));
        valid &= json_is_string(value) || *scalar;
        ox_kv_add(&schema->properties, key, json_is_string(value) ? json_string_value(value) : scalar);
    }
    if (!valid)
        admin_fail(r, HTTP_BAD_REQUEST, "\"properties\" must be an object of strings");
    return valid;
}

bool admin_schema_read(struct admin_request *r, struct ox_schema *schema)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str data = {0};
    json_t *body = NULL;
    if (!admin_body(r, &body) || !schema_read_type(r, ox_json_text(body, "type"), schema) ||
        !schema_read_properties(r, json_object_get(body, "properties"), schema))
        return false;
    const json_t *definition = json_object_get(body, "schema");
    const char *text = definition && !json_is_null(definition) ? json_string_value(definition) : "";
    if (!text)
        admin_fail(r, HTTP_BAD_REQUEST, "\"schema\" must be a string that contains the definition");
    else if (schema->type != OX_SCHEMA_KEY_VALUE)
        ox_str_adds(&data, text);
    else if (!key_value_encode(&data, text))
        admin_fail(r, HTTP_UNPROCESSABLE_CONTENT, "A KEY_VALUE definition must be a JSON object with \"key\" and \"value\"");
    schema->data = ox_buf_copy(ox_str_get(&data), data.len);
    return !r->answered;
}
