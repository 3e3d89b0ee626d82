// definition_int.h - a parsed definition of any schema type.
#ifndef SCHEMA_COMPAT_DEFINITION_INT_H
#define SCHEMA_COMPAT_DEFINITION_INT_H

#include "schema/compat/avro.h"

struct ox_schema_def {
    enum ox_schema_type type;
    uint8_t digest[OX_SCHEMA_FINGERPRINT_BYTES]; // of the type and the exact bytes
    uint8_t fingerprint[OX_SCHEMA_FINGERPRINT_BYTES];
    json_t *json;            // or NULL
    struct avro_schema avro; // empty unless the definition is in Avro's notation
    const char *root_name;   // the root message of PROTOBUF_NATIVE, the id of a JSON Schema document, else NULL
    struct ox_schema_def *key, *value; // of KEY_VALUE
};

// The name of a PROTOBUF_NATIVE definition's root message, borrowed from `json`. If the descriptors do not contain
// that message, returns NULL and appends the cause to `why`.
const char *protobuf_root_find(const json_t *json, struct ox_str *why);

#endif
