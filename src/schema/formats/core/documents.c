// documents.c - JSON with exact numbers.
//
// Before jansson reads a text, each number that is no 64-bit integer is replaced by its offset, as a real: `[7,0.1]`
// becomes `[7,3.0]`. Each real of the result then leads back to its literal.
#include "schema/formats/core/documents.h"

#include <errno.h>
#include <float.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/encoding/json_comments.h"
#include "base/mem.h"
#include "base/text.h"

#define LOAD_FLAGS (JSON_DECODE_ANY | JSON_ALLOW_NUL)

static bool token_is_number(const char *at)
{
    return *at == '-' || (*at >= '0' && *at <= '9');
}

// A token is a string, a number or any other byte.
static size_t token_len(const char *at)
{
    size_t len = 1;
    while (token_is_number(at) && at[len] && strchr("0123456789+-.eE", at[len]))
        len++;
    if (*at != '"')
        return len;
    while (at[len] && at[len] != '"')
        len += at[len] == '\\' && at[len + 1] ? 2 : 1;
    return len + (at[len] == '"');
}

static bool token_is_real(const char *at, size_t len)
{
    if (!token_is_number(at))
        return false;
    char *end;
    errno = 0;
    (void)strtoll(at, &end, 10);
    return errno != 0 || end != at + len;
}

// Returns false if the text exceeds a limit.
static bool documents_mark_reals(struct format_documents *d, const char *text, struct ox_str *marked)
{
    int depth = 0;
    for (const char *at = text; *at;) {
        size_t len = token_len(at);
        bool opens = *at == '{' || *at == '[';
        depth += opens - (*at == '}' || *at == ']');
        d->values += opens || *at == ',';
        if (depth > FORMAT_DEPTH_MAX || d->values > FORMAT_VALUES_MAX)
            return false;
        if (token_is_real(at, len))
            ox_str_addf(marked, "%td.0", at - text);
        else
            ox_str_add(marked, at, len);
        at += len;
    }
    return true;
}

static void documents_restore_reals(struct format_documents *d, const char *text, json_t *value)
{
    if (json_is_real(value)) {
        const char *at = text + (size_t)json_real_value(value);
        json_t *literal = json_stringn(at, token_len(at));
        json_real_set(value, strtod(json_string_value(literal), NULL));
        json_object_setn_new_nocheck(d->literals, (const char *)&value, sizeof value, literal);
    }
    OX_JSON_EACH(value, element)
        documents_restore_reals(d, text, element);
    OX_JSON_MEMBERS(value, key, member)
        documents_restore_reals(d, text, member);
}

static bool text_is_json(const char *text, size_t len, struct ox_str *why)
{
    if (strlen(text) < len) {
        ox_str_addf(why, "invalid JSON: there is a zero byte at offset %zu", strlen(text));
        return false;
    }
    json_error_t error;
    json_auto_t *json = json_loads(text, LOAD_FLAGS | JSON_DECODE_INT_AS_REAL, &error);
    if (!json)
        ox_str_addf(why, "invalid JSON at line %d, column %d: %s", error.line, error.column, error.text);
    return json != NULL;
}

enum ox_err format_documents_load(struct format_documents *d, const struct ox_format_text *text, struct ox_str *why,
                                  json_t **ret)
{
    OX_CLEANUP(ox_free_ptr)
    char *copy = ox_strndup(text->len ? text->text : "", text->len);
    memset(copy, ' ', ox_byte_order_mark_len(copy));
    if (d->is_avro)
        ox_json_blank_comments(copy);
    OX_CLEANUP(ox_str_fini)
    struct ox_str marked = {0};
    if (!documents_mark_reals(d, copy, &marked)) {
        ox_str_addf(why, "the JSON has more than %d levels or %d values", FORMAT_DEPTH_MAX, FORMAT_VALUES_MAX);
        return OX_E_TOO_BIG;
    }
    if (!text_is_json(copy, text->len, why))
        return OX_E_INVALID;
    if (!d->roots) {
        d->roots = json_array();
        d->literals = json_object();
    }
    *ret = json_loads(marked.data, LOAD_FLAGS, NULL);
    OX_ASSERT(*ret);
    documents_restore_reals(d, copy, *ret);
    json_array_append_new(d->roots, *ret);
    return OX_OK;
}

enum ox_err format_documents_load_all(struct format_documents *d, const struct ox_format_source *source, struct ox_str *why,
                                      enum ox_err (*add)(void *arg, const char *name, json_t *json, struct ox_str *why),
                                      void *arg)
{
    enum ox_err err = OX_OK;
    for (size_t i = 0; err == OX_OK && i <= source->count; i++) {
        const struct ox_format_text *text = i < source->count ? &source->references[i] : &source->root;
        json_t *json = NULL;
        err = format_documents_load(d, text, why, &json);
        if (err == OX_OK)
            err = add(arg, i < source->count ? text->name : "", json, why);
        if (err != OX_OK && i < source->count)
            ox_str_addf(why, " (in the reference '%s')", text->name);
    }
    return err;
}

void format_documents_fini(struct format_documents *d)
{
    json_decref(d->roots);
    json_decref(d->literals);
}

static const char *documents_find_literal(const struct format_documents *d, const json_t *value)
{
    return json_string_value(json_object_getn(d->literals, (const char *)&value, sizeof value));
}

long double format_documents_number(const struct format_documents *d, const json_t *value)
{
    const char *literal = documents_find_literal(d, value);
    if (!literal)
        return (long double)json_integer_value(value);
    return strnlen(literal, 64) < 64 ? strtold(literal, NULL) : json_real_value(value); // long literals are slow
}

// ---- printing

static int keys_compare(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

const char **format_keys_dup(const json_t *object, bool sorted)
{
    const char **keys = ox_calloc(json_object_size(object) + 1, sizeof *keys);
    size_t count = 0;
    OX_JSON_MEMBERS(object, key, value)
        keys[count++] = key;
    if (sorted)
        qsort(keys, count, sizeof *keys, keys_compare);
    return keys;
}

void format_add_string(struct ox_str *out, const char *text, size_t len)
{
    json_auto_t *string = json_stringn_nocheck(text, len);
    ox_json_append(out, string, 0);
}

void format_add_real(struct ox_str *out, double value, bool is_float)
{
    if (!isfinite(value)) {
        ox_str_adds(out, isnan(value) ? "\"NaN\"" : value < 0 ? "\"-Infinity\"" : "\"Infinity\"");
        return;
    }
    char text[40];
    int decimals = 0;
    do
        snprintf(text, sizeof text, "%.*E", ++decimals, value);
    while (decimals < DBL_DECIMAL_DIG && (is_float ? strtof(text, NULL) : strtod(text, NULL)) != value);
    int len = (int)strcspn(text, "E"), exponent = (int)strtol(text + len + 1, NULL, 10);
    decimals -= text[len - 1] == '0';
    if (exponent >= -3 && exponent < 7)
        ox_str_addf(out, "%.*f", OX_MAX(1, decimals - exponent), value);
    else
        ox_str_addf(out, "%.*sE%d", len, text, exponent);
}

// Appends the digits without zeros at either end, and their power of ten. A huge exponent keeps its spelling.
static void number_add_decimal(struct ox_str *out, const char *at, size_t len)
{
    size_t end = strspn(at, "-0123456789."), point = OX_MIN(strspn(at, "-0123456789"), end), first = strspn(at, "-0.");
    long long exponent = end < len ? strtoll(at + end + 1, NULL, 10) : 0;
    if (first == end) {
        ox_str_adds(out, "0");
        return;
    }
    if (exponent < INT32_MIN || exponent > INT32_MAX) {
        ox_str_add(out, at, len);
        return;
    }
    size_t last = end - 1;
    while (at[last] == '0' || at[last] == '.')
        last--;
    ox_str_adds(out, *at == '-' ? "-" : "");
    for (size_t i = first; i <= last; i++)
        ox_str_add(out, at + i, i != point);
    ox_str_addf(out, "e%lld", exponent + (long long)point - (long long)last - (last < point));
}

void format_add_with_decimals(struct ox_str *out, const char *json)
{
    for (size_t len = 0; *json; json += len) {
        len = token_len(json);
        if (token_is_number(json))
            number_add_decimal(out, json, len);
        else
            ox_str_add(out, json, len);
    }
}

void format_documents_print(const struct format_documents *d, const json_t *value, bool sorted, struct ox_str *out)
{
    const char *literal = documents_find_literal(d, value);
    if (json_object_size(value)) {
        const char **keys = format_keys_dup(value, sorted);
        for (size_t i = 0; keys[i]; i++) {
            ox_str_adds(out, i ? "," : "{");
            format_add_string(out, keys[i], strlen(keys[i]));
            ox_str_adds(out, ":");
            format_documents_print(d, json_object_get(value, keys[i]), sorted, out);
        }
        ox_str_adds(out, "}");
        ox_free(keys);
    } else if (json_array_size(value)) {
        OX_JSON_EACH(value, element) {
            ox_str_adds(out, element_index ? "," : "[");
            format_documents_print(d, element, sorted, out);
        }
        ox_str_adds(out, "]");
    } else if (!literal) {
        ox_json_append(out, value, 0);
    } else if (d->is_avro && strpbrk(literal, ".eE")) {
        format_add_real(out, json_real_value(value), false);
    } else {
        ox_str_adds(out, literal);
    }
}

// An element is known by the keys and names on the way to it, so that a field may move or become nullable.
static void tags_print(const json_t *value, struct ox_str *path, struct ox_str *out)
{
    size_t outer = path->len;
    if (ox_json_text(value, "name"))
        ox_str_addf(path, "/%s", ox_json_text(value, "name"));
    OX_JSON_EACH(json_object_get(value, "confluent:tags"), tag) {
        if (out->len > OX_FORMAT_SOURCE_BYTES_MAX)
            break;
        ox_str_addf(out, "%s ", ox_str_get(path));
        ox_json_append(out, tag, 0);
        ox_str_adds(out, "\n");
    }
    size_t own = path->len;
    OX_JSON_EACH(value, element)
        tags_print(element, path, out);
    OX_JSON_MEMBERS(value, key, member) {
        ox_str_addf(path, "/%s", key);
        tags_print(member, path, out);
        ox_str_truncate(path, own);
    }
    ox_str_truncate(path, outer);
}

void format_documents_print_tags(const struct format_documents *d, struct ox_str *out)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str path = {0};
    tags_print(json_array_get(d->roots, json_array_size(d->roots) - 1), &path, out);
}
