// protobuf.h - Protobuf schemas.
#ifndef SCHEMA_FORMATS_PROTOBUF_PROTOBUF_H
#define SCHEMA_FORMATS_PROTOBUF_PROTOBUF_H

#include "schema/formats/core/ops.h"

// `parse` loads the plugin, and fails with UNSUPPORTED if it cannot.
extern const struct format_ops format_protobuf_ops;

#endif
