// offset_metadata.c - chooses between a plain string and base64.
#include "kafka/mirror/sync/offset_metadata.h"

#include <string.h>

#include "base/encoding/base64.h"
#include "base/mem.h"

json_t *offset_metadata_pack(json_t *row, size_t index, const char *metadata)
{
    json_t *plain = json_string(metadata);
    if (plain) {
        json_array_set_new(row, index, plain);
        return row;
    }
    OX_CLEANUP(ox_str_fini)
    struct ox_str encoded = {0};
    ox_base64_encode(&encoded, metadata, strlen(metadata));
    json_array_append_new(row, json_string(ox_str_get(&encoded)));
    return row;
}

char *offset_metadata_dup(const json_t *row, size_t index)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    size_t last = json_array_size(row) - 1;
    const char *encoded = last > index ? json_string_value(json_array_get(row, last)) : NULL;
    if (encoded && ox_base64_decode(&bytes, encoded, strlen(encoded)))
        return ox_strdup(ox_str_get(&bytes));
    return ox_strdup(json_string_value(json_array_get(row, index)));
}
