// logical.h - Avro's logical types as people write them: 125.94, "2026-12-31", "2026-12-31T08:00:00.250Z".
#ifndef SCHEMA_FORMATS_AVRO_LOGICAL_H
#define SCHEMA_FORMATS_AVRO_LOGICAL_H

#include "schema/compat/avro.h"

enum { LOGICAL_DECIMAL_BYTES_MAX = 100, LOGICAL_DIGITS_MAX = 240, LOGICAL_UUID_BYTES = 16 };

struct logical_time {
    const char *names; // its logicalType, and Debezium's name
    enum avro_kind kind;
    enum ox_schema_type form;
    int digits; // of a second's fraction
};

struct logical_decimal {
    int64_t precision, scale;
};

// The kind of date or time that a type holds, or NULL.
const struct logical_time *logical_find_time(const struct avro_type *type);
// Appends a JSON string in ISO 8601. False, with nothing appended, outside the years 1 to 9999 or outside a day.
bool logical_time_print(const struct logical_time *time, int64_t value, struct ox_str *out);
// The reverse, without the quotes. False also if the value would be rounded or is out of range.
bool logical_time_parse(const struct logical_time *time, const char *text, int64_t *ret);

// True if the type is a valid decimal.
bool logical_find_decimal(const struct avro_type *type, struct logical_decimal *ret);
// True for Debezium's record of a scale and an unscaled value.
bool logical_is_variable_decimal(const struct avro_type *type);
// Appends a big-endian two's complement as a JSON number. False, with nothing appended, if it exceeds the limits.
bool logical_decimal_print(const uint8_t *bytes, size_t len, int64_t scale, struct ox_str *out);
// How many digits a JSON number has after its point, when it is written without an exponent.
int64_t logical_decimal_scale(const char *number);
// Appends a JSON number's unscaled value, in `size` bytes or with 0 in the fewest. False if it does not fit exactly.
bool logical_decimal_parse(struct logical_decimal decimal, const char *number, size_t size, struct ox_str *out);

// True for a UUID, in a string or in 16 bytes.
bool logical_is_uuid(const struct avro_type *type);
// Appends 16 bytes as a JSON string.
void logical_uuid_print(const uint8_t *bytes, struct ox_str *out);
// The reverse, without the quotes.
bool logical_uuid_parse(const char *text, uint8_t bytes[LOGICAL_UUID_BYTES]);

#endif
