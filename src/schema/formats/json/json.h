// json.h - JSON Schema as a format of the schema registry.
#ifndef SCHEMA_FORMATS_JSON_JSON_H
#define SCHEMA_FORMATS_JSON_JSON_H

#include "schema/formats/core/ops.h"

extern const struct format_ops format_json_ops;

#endif
