// partitions_node.c - reads and writes the JSON of a partitioned topic's node.
#include "broker/format/partitions_node.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

enum ox_err ox_partitions_decode(struct ox_buf node, uint32_t *ret_count, bool *ret_deleted)
{
    json_t *root = json_loadb((const char *)node.data, node.len, 0, NULL);
    json_t *count = json_object_get(root, "partitions");
    bool good = json_is_integer(count) && json_integer_value(count) >= 0 && json_integer_value(count) <= INT32_MAX;
    if (good) {
        *ret_count = (uint32_t)json_integer_value(count);
        *ret_deleted = json_is_true(json_object_get(root, "deleted"));
    }
    json_decref(root);
    return good ? OX_OK : OX_E_CORRUPT;
}

struct ox_buf ox_partitions_encode(struct ox_buf before, uint32_t count, bool deleted)
{
    json_t *root = json_loadb((const char *)before.data, before.len, 0, NULL);
    if (!json_is_object(root)) {
        json_decref(root);
        root = json_object();
    }
    json_object_set_new(root, "partitions", json_integer(count));
    json_object_set_new(root, "deleted", json_boolean(deleted));
    char *text = json_dumps(root, JSON_COMPACT);
    struct ox_buf node = ox_buf_copy(text, strlen(text));
    json_decref(root);
    free(text);
    return node;
}
