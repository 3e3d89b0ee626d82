// avro.h - Avro as a format of the schema registry.
#ifndef SCHEMA_FORMATS_AVRO_AVRO_H
#define SCHEMA_FORMATS_AVRO_AVRO_H

#include "schema/formats/core/ops.h"

extern const struct format_ops format_avro_ops;

#endif
