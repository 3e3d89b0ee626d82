// parse.c - reads the member `schema` without jansson, whose lexer would take most of the time of a replay.
#include <string.h>

#include "kafka/registry/catalog/schema.h"

// The index of the quote that ends the string whose content starts at `at`, or at least `len`.
static size_t parse_string_end(const char *text, size_t at, size_t len)
{
    while (at < len && text[at] != '"')
        at += text[at] == '\\' ? 2 : 1;
    return at;
}

// `text` includes both quotes. Rare escapes and all faults are left to jansson.
static json_t *parse_string(const char *text, size_t len)
{
    OX_CLEANUP(ox_free_ptr)
    char *plain = ox_malloc_raw(len);
    size_t count = 0;
    unsigned char bits = 0;
    for (size_t i = 1; i < len - 1; i++) {
        bool is_escaped = text[i] == '\\';
        i += is_escaped;
        unsigned char c = (unsigned char)text[i];
        if (c < ' ' || (is_escaped && c != '"' && c != '\\' && c != 'n'))
            return json_loadb(text, len, JSON_DECODE_ANY, NULL);
        plain[count++] = (char)(is_escaped && c == 'n' ? '\n' : c);
        bits |= c;
    }
    return bits < 0x80 ? json_stringn_nocheck(plain, count) : json_stringn(plain, count);
}

// `open` and `close` are the indexes of the quotes around the schema.
static json_t *parse_around(const char *text, size_t len, size_t open, size_t close)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str rest = {0};
    ox_str_add(&rest, text, open + 1);
    ox_str_add(&rest, text + close, len - close);
    json_auto_t *value = json_loadb(rest.data, rest.len, JSON_REJECT_DUPLICATES, NULL);
    if (json_object_set_new(value, "schema", parse_string(text + open, close - open + 1)) != 0)
        return NULL;
    return json_incref(value);
}

json_t *catalog_parse(const char *text, size_t len, size_t values_max)
{
    size_t open = 0, close = 0, values = 0;
    ptrdiff_t depth = 0;
    bool follows_name = false;
    for (size_t i = 0; i < len; i++) {
        char c = text[i];
        depth += (c == '{' || c == '[') - (c == '}' || c == ']');
        values += c == '{' || c == '[' || c == ',';
        if (c != '"') {
            follows_name &= c == ':' || c == ' ';
            continue;
        }
        size_t end = parse_string_end(text, i + 1, len);
        if (end >= len)
            return NULL;
        if (follows_name) {
            open = i;
            close = end;
        }
        follows_name = depth == 1 && end - i == 7 && memcmp(text + i, "\"schema", 7) == 0;
        i = end;
    }
    if (values == 0 || values > values_max)
        return NULL;
    json_auto_t *value = open ? parse_around(text, len, open, close) : NULL;
    if (!value)
        value = json_loadb(text, len, 0, NULL);
    return json_is_object(value) ? json_incref(value) : NULL;
}
