// encode.h - turns the text of a value into the bytes that a Pulsar client with that schema would send.
#ifndef SCHEMA_COMPAT_ENCODE_H
#define SCHEMA_COMPAT_ENCODE_H

#include "schema/compat/compat.h"

// Appends a message's value to `out`. Numbers are decimal, TIME and TIMESTAMP are milliseconds, other times follow
// ISO 8601, and AVRO takes Avro's JSON encoding. Of a KEY_VALUE schema, the value's part applies.
// text[len] must be NUL, and only a string may contain others.
// Errors: INVALID, UNSUPPORTED (the type has no text form); each appends its cause to `why`.
enum ox_err ox_schema_encode(const struct ox_schema_def *def, const char *text, size_t len, struct ox_str *out,
                             struct ox_str *why) OX_CHECKED;
// The key's part of a KEY_VALUE schema, borrowed. NULL for other types.
const struct ox_schema_def *ox_schema_def_find_key(const struct ox_schema_def *def);

struct ox_schema_time {
    int64_t days; // since 1970
    int64_t ns;   // since that day's start
};
// Reads ISO 8601 for the type LOCAL_DATE, LOCAL_TIME, LOCAL_DATE_TIME or INSTANT. The last is converted to UTC.
bool ox_schema_time_parse(const char *text, enum ox_schema_type type, struct ox_schema_time *ret);

#endif
