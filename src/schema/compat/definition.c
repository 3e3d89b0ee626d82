// definition.c - parses and validates a definition according to its schema type.
#include <string.h>

#include <openssl/sha.h>

#include "base/bytes.h"
#include "base/encoding/json.h"
#include "base/encoding/json_comments.h"
#include "base/mem.h"
#include "schema/compat/definition_int.h"

#define KEY_VALUE_DEPTH_MAX 4

struct source {
    enum ox_schema_type type;
    const char *data;
    size_t len;
    const json_t *properties;
    int depth; // KEY_VALUE schemas around this one
};

static enum ox_err definition_new(struct source source, struct ox_str *why, struct ox_schema_def **ret);

static enum ox_err definition_invalid(struct ox_str *why, const char *cause)
{
    ox_str_adds(why, cause);
    return OX_E_INVALID;
}

static enum ox_err definition_load(struct ox_schema_def *def, struct source source, struct ox_str *why)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_strndup(source.data, source.len);
    ox_json_blank_comments(text);
    size_t end = source.len;
    while (end && strchr(" \t\r\n", source.data[end - 1]))
        end--;
    if (end && text[end - 1] != source.data[end - 1] && def->type != OX_SCHEMA_PROTOBUF_NATIVE)
        ox_str_adds(&def->avro.flaw, "a comment cannot follow the definition");
    json_error_t error;
    def->json = json_loadb(text, source.len, JSON_DECODE_ANY | JSON_ALLOW_NUL, &error);
    if (def->json)
        return OX_OK;
    if (json_error_code(&error) == json_error_stack_overflow) {
        ox_str_addf(why, "types are nested more than %d deep", OX_SCHEMA_DEPTH_MAX);
        return OX_E_TOO_BIG;
    }
    bool is_text = ox_utf8_valid(error.text, strlen(error.text)); // it quotes the input, and may cut a character
    ox_str_addf(why, "invalid JSON at line %d, column %d: %s", error.line, error.column, is_text ? error.text : "bad text");
    return OX_E_INVALID;
}

static enum ox_err definition_parse_json(struct ox_schema_def *def, struct source source, struct ox_str *why)
{
    enum ox_err err = definition_load(def, source, why);
    if (err != OX_OK)
        return err;
    if (def->type == OX_SCHEMA_PROTOBUF_NATIVE) {
        def->root_name = protobuf_root_find(def->json, why);
        return def->root_name ? OX_OK : OX_E_INVALID;
    }
    if (def->type == OX_SCHEMA_JSON && ox_json_text_is(def->json, "type", "object")) { // JSON Schema, from Pulsar 2.0 clients
        def->root_name = ox_json_text_or(def->json, "id", "");
        return OX_OK;
    }
    if (def->type == OX_SCHEMA_AVRO && json_is_array(def->json))
        return definition_invalid(why, "Avro schema typed [UNION] is not supported: put the union into a record");
    return avro_schema_parse(&def->avro, def->json, why);
}

static const char *part_property(const struct source *whole, const char *part, const char *name, const char *fallback)
{
    OX_CLEANUP(ox_free_ptr)
    char *key = ox_asprintf("%s.schema.%s", part, name);
    return ox_json_text_or(whole->properties, key, fallback);
}

// Takes one part off the front of a KEY_VALUE definition: a 32-bit length (-1 means empty) and the bytes.
static enum ox_err part_take(struct source *whole, const char *part, struct ox_str *why, struct ox_schema_def **ret)
{
    size_t mark = why->len;
    ox_str_addf(why, "in the %s: ", part);
    size_t len = whole->len < 4 || ox_get_be32(whole->data) == UINT32_MAX ? 0 : ox_get_be32(whole->data);
    if (whole->len < 4 + len)
        return definition_invalid(why, "the definition is truncated");
    json_auto_t *properties = json_loads(part_property(whole, part, "properties", "{}"), 0, NULL);
    struct source source = {.data = whole->data + 4, .len = len, .properties = properties, .depth = whole->depth + 1};
    if (!ox_schema_type_find(part_property(whole, part, "type", "BYTES"), &source.type))
        return definition_invalid(why, "the schema type in the properties is unknown");
    whole->data += 4 + len;
    whole->len -= 4 + len;
    enum ox_err err = definition_new(source, why, ret);
    if (err == OX_OK)
        ox_str_truncate(why, mark);
    return err;
}

static enum ox_err definition_parse(struct ox_schema_def *def, struct source source, struct ox_str *why)
{
    enum ox_schema_type type = def->type;
    if (type >= OX_SCHEMA_TYPE_COUNT)
        return definition_invalid(why, "the schema type is unknown");
    if (type == OX_SCHEMA_AVRO || type == OX_SCHEMA_JSON || type == OX_SCHEMA_PROTOBUF || type == OX_SCHEMA_PROTOBUF_NATIVE)
        return definition_parse_json(def, source, why);
    if (type == OX_SCHEMA_KEY_VALUE) {
        if (source.depth == KEY_VALUE_DEPTH_MAX)
            return definition_invalid(why, "KEY_VALUE schemas are nested too deeply");
        enum ox_err err = part_take(&source, "key", why, &def->key);
        return err == OX_OK ? part_take(&source, "value", why, &def->value) : err;
    }
    bool is_python_string = type == OX_SCHEMA_STRING && source.len == 4 && memcmp(source.data, "null", 4) == 0;
    if (source.len == 0 || type == OX_SCHEMA_NONE || is_python_string)
        return OX_OK;
    return definition_invalid(why, "the definition of a primitive type must be empty");
}

static void definition_hash(const struct ox_schema_def *def, const char *data, size_t len, uint8_t *ret)
{
    SHA256((const uint8_t *)data, len, ret);
    ret[0] = (uint8_t)def->type;
}

static enum ox_err definition_new(struct source source, struct ox_str *why, struct ox_schema_def **ret)
{
    struct ox_schema_def *def = ox_malloc(sizeof *def);
    def->type = source.type;
    enum ox_err err = definition_parse(def, source, why);
    if (err != OX_OK) {
        ox_schema_def_free(def);
        return err;
    }
    definition_hash(def, source.data, source.len, def->digest);
    if (def->avro.root)
        definition_hash(def, def->avro.canonical.data, def->avro.canonical.len, def->fingerprint);
    else
        memcpy(def->fingerprint, def->digest, sizeof def->digest);
    *ret = def;
    return OX_OK;
}

enum ox_err ox_schema_def_new(enum ox_schema_type type, const void *data, size_t len, const struct ox_kv *properties,
                              struct ox_str *why, struct ox_schema_def **ret)
{
    if (len > OX_SCHEMA_BYTES_MAX) {
        ox_str_addf(why, "the definition has %zu bytes; the limit is %u", len, OX_SCHEMA_BYTES_MAX);
        return OX_E_TOO_BIG;
    }
    json_auto_t *table = json_object();
    for (size_t i = 0; type == OX_SCHEMA_KEY_VALUE && properties && i < properties->count; i++)
        json_object_set_new(table, properties->pairs[i].key, json_string(properties->pairs[i].value));
    return definition_new((struct source){type, len ? data : "", len, table, 0}, why, ret);
}

void ox_schema_def_free(struct ox_schema_def *def)
{
    if (!def)
        return;
    ox_schema_def_free(def->key);
    ox_schema_def_free(def->value);
    avro_schema_fini(&def->avro);
    json_decref(def->json);
    ox_free(def);
}

const char *ox_schema_def_flaw(const struct ox_schema_def *def)
{
    if (def->type != OX_SCHEMA_KEY_VALUE)
        return def->avro.flaw.len ? def->avro.flaw.data : NULL;
    const char *flaw = ox_schema_def_flaw(def->key);
    return flaw ? flaw : ox_schema_def_flaw(def->value);
}

const uint8_t *ox_schema_def_fingerprint(const struct ox_schema_def *def)
{
    return def->fingerprint;
}
