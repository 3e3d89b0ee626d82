// records.h - decodes a list of records for a REST answer.
#ifndef SCHEMA_FORMATS_RECORDS_H
#define SCHEMA_FORMATS_RECORDS_H

#include "base/encoding/json.h"
#include "schema/formats/formats.h"

enum { OX_FORMAT_NO_ID = -1 }; // the records have no prefix

// The request's "records" are texts in base64, each with the prefix of `id`, and its "readable" chooses the notation.
// Appends {"json": TEXT} or {"error": TEXT} for each, with commas between them. It may stop early, but not before the
// first record.
void ox_format_decode_records(const struct ox_format_schema *schema, int32_t id, const json_t *request, struct ox_str *out);

#endif
