// json.c - JSON as the value of a metadata node.
#include "move/ownership/records/json.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"

json_t *node_json_parse(struct ox_buf value)
{
    return value.len ? json_loadb((const char *)value.data, value.len, 0, NULL) : NULL;
}

struct ox_buf node_json_take(json_t *give_json)
{
    char *text = json_dumps(give_json, JSON_COMPACT | JSON_ENCODE_ANY | JSON_REAL_PRECISION(15));
    OX_ASSERT(text);
    struct ox_buf value = ox_buf_copy(text, strlen(text));
    free(text);
    json_decref(give_json);
    return value;
}

const char *node_json_text(const json_t *object, const char *member)
{
    const char *text = json_string_value(json_object_get(object, member));
    return text && *text ? text : NULL;
}
