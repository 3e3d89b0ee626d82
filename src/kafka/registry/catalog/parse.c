// parse.c - reads an object's simple members without jansson, whose lexer would take most of the time of a replay.
// Nested values, rare escapes and all faults are left to jansson.
#include <string.h>

#include "kafka/registry/catalog/schema.h"

// Unescapes the string at *at into `out`, and advances. Returns the length, or -1 unless it is simple ASCII.
static ptrdiff_t parse_string(const char **at, char *out)
{
    const char *from = *at;
    char *to = out;
    if (*from++ != '"')
        return -1;
    for (char c; (c = *from++) != '"'; *to++ = c) {
        if ((signed char)c < ' ')
            return -1;
        if (c != '\\' || (c = *from++) == '"' || c == '\\')
            continue;
        if (c != 'n')
            return -1;
        c = '\n';
    }
    *to = 0;
    *at = from;
    return to - out;
}

static json_t *parse_value(const char **at, const char *end, char *scratch)
{
    ptrdiff_t len = parse_string(at, scratch);
    if (len >= 0)
        return json_stringn_nocheck(scratch, (size_t)len);
    if (strncmp(*at, "false", 5) == 0) {
        *at += 5;
        return json_false();
    }
    if (**at >= '1' && **at <= '9') {
        json_int_t number = 0;
        while (**at >= '0' && **at <= '9' && number <= INT32_MAX)
            number = number * 10 + (*(*at)++ - '0');
        return json_integer(number);
    }
    json_error_t error;
    json_t *value = json_loadb(*at, (size_t)(end - *at), JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK, &error);
    *at += value ? error.position : 0;
    return value;
}

static bool parse_skip(const char **at, char punctuation)
{
    if (**at != punctuation)
        return false;
    *at += (*at)[1] == ' ' ? 2 : 1;
    return true;
}

// `text` has a terminator, and `scratch` has the same size. NULL if the text is invalid or unusual.
static json_t *parse_object(const char *text, size_t len, char *scratch)
{
    json_auto_t *object = json_object();
    const char *at = text;
    for (char before = '{'; parse_skip(&at, before); before = ',') {
        ptrdiff_t name_len = parse_string(&at, scratch);
        if (name_len < 0 || !parse_skip(&at, ':') ||
            json_object_set_new_nocheck(object, scratch, parse_value(&at, text + len, scratch + name_len + 1)) != 0)
            return NULL;
    }
    return at > text && parse_skip(&at, '}') && at == text + len ? json_incref(object) : NULL;
}

static size_t parse_count_values(const char *text, size_t len)
{
    size_t count = 0;
    bool is_in_string = false;
    for (size_t i = 0; i < len; i += text[i] == '\\' ? 2 : 1) {
        is_in_string ^= text[i] == '"';
        count += !is_in_string && (text[i] == '{' || text[i] == '[' || text[i] == ',');
    }
    return count;
}

json_t *catalog_parse(const char *text, size_t len, size_t values_max)
{
    if (len == 0 || (len > values_max && parse_count_values(text, len) > values_max))
        return NULL;
    OX_CLEANUP(ox_free_ptr)
    char *copy = ox_malloc_raw(2 * (len + 1));
    memcpy(copy, text, len);
    copy[len] = 0;
    json_auto_t *value = parse_object(copy, len, copy + len + 1);
    if (!value)
        value = json_loadb(text, len, 0, NULL);
    return json_is_object(value) ? json_incref(value) : NULL;
}
