// schema_file.c - turns a schema file, as an editor has saved it, into the body of a request.
#include <string.h>

#include "base/encoding/json_comments.h"
#include "base/mem.h"
#include "base/text.h"
#include "io/disk/whole_file.h"
#include "oxbowctl/registry/registry.h"

#define FILE_BYTES_MAX (8U << 20)

// Line ends become LF, so that the same file from Windows is the same schema.
static int file_read(const char *path, struct ox_str *text)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str decoded = {0}, why = {0};
    if (!ox_text_file_read(strcmp(path, "-") == 0 ? "/dev/stdin" : path, FILE_BYTES_MAX, OX_UTF8, &decoded, &why))
        return ctl_fail("cannot read %s: %s", path, why.data);
    for (const char *at = ox_str_get(&decoded); *at; at++)
        if (!ox_starts_with(at, "\r\n"))
            ox_str_add(text, *at == '\r' ? "\n" : at, 1);
    return text->len ? CTL_DONE : ctl_fail("%s is empty", path);
}

// Both Avro and JSON Schema are saved as .json, and {"type":"string"} is valid in both. NULL: the user must say.
static const char *file_find_type(const char *path, const json_t *json)
{
    const char *dot = strrchr(path, '.');
    if (dot && strcasecmp(dot, ".proto") == 0)
        return "PROTOBUF";
    if ((dot && strcasecmp(dot, ".avsc") == 0) || json_is_array(json) || json_is_string(json) ||
        ox_json_text_is(json, "type", "record") || ox_json_text_is(json, "type", "enum"))
        return "AVRO";
    if (json_object_get(json, "$schema") || json_object_get(json, "properties") || ox_json_text_is(json, "type", "object"))
        return "JSON";
    return NULL;
}

static int file_add_references(const struct ctl *ctl, json_t *body)
{
    json_auto_t *references = json_array();
    OX_JSON_EACH(ctl_value(ctl, "--reference"), item) {
        const char *text = json_string_value(item), *equals = strchrnul(text, '='), *colon = strrchr(equals, ':');
        int64_t version;
        if (equals == text || !colon || colon == equals + 1 || ox_parse_i64(colon + 1, 1, INT32_MAX, &version) != OX_OK)
            return ctl_misuse(ctl, "--reference needs NAME=SUBJECT:VERSION, not '%s'", text);
        json_array_append_new(references,
                              json_pack("{s:s%, s:s%, s:I}", "name", text, (size_t)(equals - text), "subject",
                                        equals + 1, (size_t)(colon - equals - 1), "version", (json_int_t)version));
        json_object_set(body, "references", references);
    }
    return CTL_DONE;
}

int ctl_schema_file_read(const struct ctl *ctl, json_t *body)
{
    static const char *const members[] = {"schema", "references", "metadata", "ruleSet"};
    const char *path = ctl_text(ctl, "FILE"), *type = ctl_text(ctl, "--type");
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    if (file_read(path, &text) != CTL_DONE)
        return CTL_FAILED;
    json_object_set_new(body, "schema", json_string(text.data));
    ox_json_blank_comments(text.data);
    json_error_t error;
    json_auto_t *json = json_loads(text.data, JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, &error);
    bool is_body = ox_json_text(json, "schema") && !json_object_get(json, "type");
    json_auto_t *given = is_body ? json_loads(text.data, 0, NULL) : NULL; // with its integers
    for (size_t i = 0; i < OX_COUNT(members); i++)
        json_object_set(body, members[i], json_object_get(given, members[i]));
    if (!type)
        type = is_body ? ox_json_text_or(json, "schemaType", "AVRO") : file_find_type(path, json);
    if (!type && !json && ox_ends_with(path, ".json"))
        return ctl_fail("%s is not JSON: line %d: %s", path, error.line, error.text);
    if (!type)
        return ctl_misuse(ctl, "the type of %s is not evident; give --type AVRO, JSON or PROTOBUF", path);
    json_object_set_new(body, "schemaType", json_string(type));
    return file_add_references(ctl, body);
}
