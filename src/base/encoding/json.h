// json.h - conversions between jansson's values and bytes, and accessors for members that may be missing.
//
// Every accessor accepts NULL and values of another type, so calls can be nested without checks. Returned strings and
// values are borrowed from their container.
#ifndef BASE_ENCODING_JSON_H
#define BASE_ENCODING_JSON_H

#include <jansson.h>

#include "base/buf.h"
#include "base/str.h"

// Parses a JSON object or array. Returns NULL for anything else, including no bytes. The caller owns the result.
json_t *ox_json_parse(struct ox_buf text);
// Like ox_json_parse, and releases the bytes.
json_t *ox_json_parse_take(struct ox_buf *text);
// Serializes any value without white space. `flags` are further jansson flags, or 0. The caller owns the result.
struct ox_buf ox_json_encode(const json_t *value, size_t flags);
// Like ox_json_encode, but appends to a string.
void ox_json_append(struct ox_str *out, const json_t *value, size_t flags);

// A new JSON string, or JSON null for NULL. If the text is not UTF-8, every byte outside ASCII becomes '?'.
json_t *ox_json_string(const char *text);
// The member that is an object. If there is none, an empty object is first stored under that name.
json_t *ox_json_object_at(json_t *object, const char *name);

// A string member, or NULL.
const char *ox_json_text(const json_t *object, const char *name);
// A string member, or `fallback`.
const char *ox_json_text_or(const json_t *object, const char *name, const char *fallback);
// True if a member is exactly this string.
bool ox_json_text_is(const json_t *object, const char *name, const char *text);
// An integer member, or 0. The type suits "%lld".
json_int_t ox_json_int(const json_t *object, const char *name);
// An integer member, or `fallback`.
json_int_t ox_json_int_or(const json_t *object, const char *name, json_int_t fallback);
// An integer or real member, or 0.
double ox_json_number(const json_t *object, const char *name);
// True if a member is JSON true.
bool ox_json_true(const json_t *object, const char *name);
// The index of the first element of an array that is exactly this string, or -1.
ptrdiff_t ox_json_index(const json_t *array, const char *text);

// Declares `json_t *element` and walks an array. `element##_index` is its index. The body must not remove elements.
#define OX_JSON_EACH(array, element)                                                         \
    for (size_t element##_index = 0, element##_once = 1; element##_once; element##_once = 0) \
        for (json_t * element; (element = json_array_get((array), element##_index)); element##_index++)

// Declares `const char *key` and walks an object, with each member in `json_t *value`. The body may delete the current
// member, after which `key` is invalid.
#define OX_JSON_MEMBERS(object, key, value)                                                                \
    for (struct ox_json_walk key##_walk = ox_json_walk_start(object); key##_walk.of; key##_walk.of = NULL) \
        for (const char *key; key##_walk.of; key##_walk.of = NULL)                                         \
            for (json_t * value; ox_json_walk_next(&key##_walk, &key, &value);)

// The state of OX_JSON_MEMBERS. All members are private.
struct ox_json_walk {
    json_t *of;
    void *next;
};
// For OX_JSON_MEMBERS: the position before the first member.
struct ox_json_walk ox_json_walk_start(const json_t *object);
// For OX_JSON_MEMBERS: advances to the next member. Returns false at the end.
bool ox_json_walk_next(struct ox_json_walk *walk, const char **ret_key, json_t **ret_value);

#endif
