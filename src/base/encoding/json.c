// json.c - helpers on top of jansson.
#include "base/encoding/json.h"

#include <string.h>

#include "base/mem.h"

json_t *ox_json_parse(struct ox_buf text)
{
    return text.len ? json_loadb((const char *)text.data, text.len, 0, NULL) : NULL;
}

json_t *ox_json_parse_take(struct ox_buf *text)
{
    json_t *value = ox_json_parse(*text);
    ox_buf_unref(text);
    return value;
}

static int json_write(const char *bytes, size_t len, void *out)
{
    ox_str_add(out, bytes, len);
    return 0;
}

void ox_json_append(struct ox_str *out, const json_t *value, size_t flags)
{
    int failed = json_dump_callback(value, json_write, out, JSON_COMPACT | JSON_ENCODE_ANY | flags);
    OX_ASSERT(!failed);
}

struct ox_buf ox_json_encode(const json_t *value, size_t flags)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    ox_json_append(&text, value, flags);
    return ox_buf_copy(text.data, text.len);
}

json_t *ox_json_string(const char *text)
{
    json_t *string = text ? json_string(text) : json_null();
    if (string)
        return string;
    OX_CLEANUP(ox_free_ptr)
    char *copy = ox_strdup(text);
    for (char *at = copy; *at; at++)
        if (*at & 0x80)
            *at = '?';
    return json_string(copy);
}

json_t *ox_json_object_at(json_t *object, const char *name)
{
    if (!json_is_object(json_object_get(object, name)))
        json_object_set_new(object, name, json_object());
    return json_object_get(object, name);
}

const char *ox_json_text(const json_t *object, const char *name)
{
    return json_string_value(json_object_get(object, name));
}

const char *ox_json_text_or(const json_t *object, const char *name, const char *fallback)
{
    const char *text = ox_json_text(object, name);
    return text ? text : fallback;
}

static bool json_is_text(const json_t *value, const char *text)
{
    return json_is_string(value) && json_string_length(value) == strlen(text) && strcmp(json_string_value(value), text) == 0;
}

bool ox_json_text_is(const json_t *object, const char *name, const char *text)
{
    return json_is_text(json_object_get(object, name), text);
}

json_int_t ox_json_int(const json_t *object, const char *name)
{
    return ox_json_int_or(object, name, 0);
}

json_int_t ox_json_int_or(const json_t *object, const char *name, json_int_t fallback)
{
    const json_t *value = json_object_get(object, name);
    return json_is_integer(value) ? json_integer_value(value) : fallback;
}

double ox_json_number(const json_t *object, const char *name)
{
    return json_number_value(json_object_get(object, name));
}

bool ox_json_true(const json_t *object, const char *name)
{
    return json_is_true(json_object_get(object, name));
}

ptrdiff_t ox_json_index(const json_t *array, const char *text)
{
    for (size_t i = 0; i < json_array_size(array); i++)
        if (json_is_text(json_array_get(array, i), text))
            return (ptrdiff_t)i;
    return -1;
}

struct ox_json_walk ox_json_walk_start(const json_t *object)
{
    json_t *of = (json_t *)(uintptr_t)object; // jansson's iterators take no const, although they change nothing
    return (struct ox_json_walk){.of = of, .next = json_object_iter(of)};
}

bool ox_json_walk_next(struct ox_json_walk *walk, const char **ret_key, json_t **ret_value)
{
    if (!walk->next)
        return false;
    *ret_key = json_object_iter_key(walk->next);
    *ret_value = json_object_iter_value(walk->next);
    walk->next = json_object_iter_next(walk->of, walk->next);
    return true;
}
