// formats_fuzz.c - three lines: two schemas and a record. Each format parses, prints, compares and decodes them.
// The second schema has the first as its reference "r".
#include <string.h>

#include "base/assert.h"
#include "base/encoding/json.h"
#include "base/mem.h"
#include "fuzz.h"
#include "schema/formats/formats.h"

static void fuzz_check_reasons(bool succeeded, struct ox_str *why)
{
    OX_ASSERT(succeeded == (why->len == 0) && ox_utf8_valid(ox_str_get(why), why->len));
    ox_str_fini(why);
}

static void fuzz_compare(const struct ox_format_schema *reader, const struct ox_format_schema *writer)
{
    struct ox_str why = {0};
    if (reader && writer)
        fuzz_check_reasons(ox_format_can_read(reader, writer, &why), &why);
}

// A client that gets a descriptor gets its imports as descriptors too, in which the same names have changed.
static struct ox_format_text fuzz_serialize_import(struct ox_format_text import, struct ox_str *text)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    struct ox_format_schema *schema = NULL;
    if (ox_format_schema_new(&(struct ox_format_source){OX_FORMAT_PROTOBUF, import, .is_stored = true}, &why, &schema) != OX_OK)
        return import;
    ox_format_print(schema, OX_FORMAT_SERIALIZED, text);
    ox_format_schema_free(schema);
    return (struct ox_format_text){import.name, ox_str_get(text), text->len};
}

// What the registry stores of a new schema must parse again, and print the same.
static void fuzz_print(const struct ox_format_schema *schema, struct ox_format_source source, enum ox_format_style style)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0}, again = {0}, imported = {0}, why = {0};
    ox_format_print(schema, style, &text);
    OX_ASSERT(ox_utf8_valid(ox_str_get(&text), text.len));
    if (source.is_stored || style >= OX_FORMAT_RESOLVED)
        return;
    source.root = (struct ox_format_text){NULL, ox_str_get(&text), text.len};
    source.is_stored = true;
    struct ox_format_text import;
    if (source.format == OX_FORMAT_PROTOBUF && style == OX_FORMAT_SERIALIZED && source.count) {
        import = fuzz_serialize_import(source.references[0], &imported);
        source.references = &import;
    }
    struct ox_format_schema *copy = NULL;
    enum ox_err err = ox_format_schema_new(&source, &why, &copy);
    OX_ASSERT(err == OX_OK);
    ox_format_print(copy, style, &again);
    OX_ASSERT(strcmp(ox_str_get(&text), ox_str_get(&again)) == 0);
    fuzz_compare(copy, schema);
    ox_format_schema_free(copy);
}

static void fuzz_decode(const struct ox_format_schema *schema, struct ox_format_text record)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str json = {0}, why = {0};
    enum ox_err err = ox_format_decode(schema, record.text, record.len, &json, &why);
    fuzz_check_reasons(err == OX_OK && why.len == 0, &why); // unknown fields are named too
    json_error_t error;
    json_auto_t *value = json_loads(ox_str_get(&json), JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, &error);
    OX_ASSERT((err == OX_OK) == (value || json_error_code(&error) == json_error_null_byte_in_key));
}

static struct ox_format_schema *fuzz_schema(struct ox_format_source source, struct ox_format_text record)
{
    struct ox_format_schema *schema = NULL;
    struct ox_str why = {0};
    fuzz_check_reasons(ox_format_schema_new(&source, &why, &schema) == OX_OK, &why);
    if (!schema) {
        source.is_stored = true;
        fuzz_check_reasons(ox_format_schema_new(&source, &why, &schema) == OX_OK, &why);
    }
    for (enum ox_format_style style = OX_FORMAT_CANONICAL; schema && style < OX_FORMAT_STYLES; style++)
        fuzz_print(schema, source, style);
    if (schema)
        fuzz_decode(schema, record);
    return schema;
}

static struct ox_format_text fuzz_take_line(struct ox_format_text *rest)
{
    const char *end = memchr(rest->text, '\n', rest->len);
    struct ox_format_text line = {"r", rest->text, end ? (size_t)(end - rest->text) + 1 : rest->len};
    rest->text += line.len;
    rest->len -= line.len;
    return line;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ox_format_text rest = {.text = size ? (const char *)data : "", .len = size};
    struct ox_format_text first = fuzz_take_line(&rest), second = fuzz_take_line(&rest);
    for (enum ox_format format = OX_FORMAT_AVRO; format <= OX_FORMAT_PROTOBUF; format++) {
        struct ox_format_schema *a = fuzz_schema((struct ox_format_source){.format = format, first, NULL, 0}, rest);
        struct ox_format_schema *b = fuzz_schema((struct ox_format_source){.format = format, second, &first, 1}, rest);
        if (!b)
            b = fuzz_schema((struct ox_format_source){.format = format, second, NULL, 0}, rest);
        fuzz_compare(a, b);
        fuzz_compare(b, a);
        ox_format_schema_free(a);
        ox_format_schema_free(b);
    }
    return 0;
}
