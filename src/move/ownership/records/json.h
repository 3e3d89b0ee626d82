// json.h - JSON as the value of a metadata node.
#ifndef MOVE_OWNERSHIP_RECORDS_JSON_H
#define MOVE_OWNERSHIP_RECORDS_JSON_H

#include <jansson.h>

#include "base/buf.h"

// Parses a node's value. Returns NULL unless it is a JSON object or array.
json_t *node_json_parse(struct ox_buf value);
// Serializes and releases a JSON value. The caller owns the result.
struct ox_buf node_json_take(json_t *give_json);
// A string member, borrowed from the object. NULL if it is missing, empty or of another type.
const char *node_json_text(const json_t *object, const char *member);

#endif
