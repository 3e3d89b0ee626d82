// refs.c - finds the target of a `$ref` in the schema and its registered references. Nothing is fetched.
#include <string.h>

#include "base/text.h"
#include "schema/formats/json/json_int.h"

// The length of "https://host" or "urn:", or 0 in a relative URI.
static size_t uri_origin_len(const char *uri)
{
    size_t len = strcspn(uri, ":/#");
    if (uri[len] != ':')
        return 0;
    return ox_starts_with(uri + len, "://") ? len + 3 + strcspn(uri + len + 3, "/#") : len + 1;
}

static void uri_drop_segment(struct ox_str *uri, size_t origin_len)
{
    size_t len = uri->len;
    while (len > origin_len && uri->data[len - 1] != '/')
        len--;
    ox_str_truncate(uri, len);
}

char *node_uri_resolve(const char *base, const char *uri)
{
    size_t len = strcspn(uri, "#"), origin_len = uri_origin_len(base);
    if (len == 0 || uri_origin_len(uri))
        return len ? ox_strndup(uri, len) : ox_strdup(base);
    struct ox_str out = {0};
    ox_str_add(&out, base, *uri == '/' ? origin_len : strlen(base));
    uri_drop_segment(&out, origin_len);
    for (uri = ox_skip_prefix(uri, "./"); ox_starts_with(uri, "../") && out.len > origin_len + 1; uri += 3) {
        ox_str_truncate(&out, out.len - 1);
        uri_drop_segment(&out, origin_len);
    }
    ox_str_add(&out, uri, strcspn(uri, "#"));
    return ox_str_take(&out);
}

// Follows a JSON pointer (RFC 6901).
static json_t *pointer_find(json_t *json, const char *pointer)
{
    while (json && *pointer == '/') {
        OX_CLEANUP(ox_str_fini)
        struct ox_str key = {0};
        for (pointer++; *pointer && *pointer != '/'; pointer++) {
            bool is_slash = ox_starts_with(pointer, "~1");
            ox_str_add(&key, is_slash ? "/" : pointer, 1);
            pointer += is_slash || ox_starts_with(pointer, "~0");
        }
        int64_t index = 0;
        bool is_index = json_is_array(json) && ox_parse_i64(ox_str_get(&key), 0, INT32_MAX, &index) == OX_OK;
        json = is_index ? json_array_get(json, (size_t)index) : json_object_get(json, ox_str_get(&key));
    }
    return json;
}

// Generators also write an `$id` that looks like a pointer, so each fragment may be an anchor.
static json_t *fragment_find(const struct format_json *schema, json_t *resource, const char *fragment)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str pointer = {0}, anchor = {0};
    bool is_encoded = ox_percent_decode(&pointer, fragment, strlen(fragment)) == OX_OK;
    json_t *target =
        *fragment && *fragment != '/' ? NULL : pointer_find(resource, is_encoded ? ox_str_get(&pointer) : fragment);
    ox_str_addf(&anchor, "%s#%s", node_get(schema, resource)->scope.uri, fragment);
    return target ? target : json_object_get(schema->uris, anchor.data);
}

// The second candidate is for what users write although no draft allows it: a reference's name whatever the `$id` is,
// and a pointer from the top of the document below another `$id`.
json_t *node_ref_find(const struct node *node, const char *ref, json_t **ret_resource)
{
    json_t *candidates[] = {node->scope.resource, node->scope.document};
    size_t len = strcspn(ref, "#");
    for (size_t i = 0; i < OX_COUNT(candidates); i++) {
        OX_CLEANUP(ox_free_ptr)
        char *uri = node_uri_resolve(i == 0 ? node->scope.uri : "", ref);
        json_t *resource = len ? json_object_get(node->schema->uris, uri) : candidates[i];
        json_t *target = resource ? fragment_find(node->schema, resource, ox_skip_prefix(ref + len, "#")) : NULL;
        if (target) {
            *ret_resource = resource;
            return target;
        }
    }
    return NULL;
}
