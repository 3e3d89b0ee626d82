// logical.c - converts logical types (Avro 1.12 specification, "Logical Types"). No conversion rounds.
#include "schema/formats/avro/logical.h"

#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/encoding/json.h"
#include "base/mem.h"
#include "base/text.h"
#include "schema/compat/encode.h"

#define DAY_SECONDS 86400
#define YEAR_1_SECONDS INT64_C(-62135596800)
#define YEAR_10000_SECONDS INT64_C(253402300800)

// ---- dates and times

static const struct logical_time times[] = {
    {"date io.debezium.time.Date", AVRO_INT, OX_SCHEMA_LOCAL_DATE, 0},
    {"time-millis io.debezium.time.Time", AVRO_INT, OX_SCHEMA_LOCAL_TIME, 3},
    {"time-micros io.debezium.time.MicroTime", AVRO_LONG, OX_SCHEMA_LOCAL_TIME, 6},
    {"io.debezium.time.NanoTime", AVRO_LONG, OX_SCHEMA_LOCAL_TIME, 9},
    {"timestamp-millis", AVRO_LONG, OX_SCHEMA_INSTANT, 3},
    {"timestamp-micros", AVRO_LONG, OX_SCHEMA_INSTANT, 6},
    {"timestamp-nanos", AVRO_LONG, OX_SCHEMA_INSTANT, 9},
    {"local-timestamp-millis io.debezium.time.Timestamp", AVRO_LONG, OX_SCHEMA_LOCAL_DATE_TIME, 3},
    {"local-timestamp-micros io.debezium.time.MicroTimestamp", AVRO_LONG, OX_SCHEMA_LOCAL_DATE_TIME, 6},
    {"local-timestamp-nanos io.debezium.time.NanoTimestamp", AVRO_LONG, OX_SCHEMA_LOCAL_DATE_TIME, 9},
};

static int64_t power_of_ten(int digits)
{
    return digits ? 10 * power_of_ten(digits - 1) : 1;
}

const struct logical_time *logical_find_time(const struct avro_type *type)
{
    const char *name = ox_json_text_or(type->json, "logicalType", ox_json_text(type->json, "connect.name"));
    for (size_t i = 0; name && i < OX_COUNT(times); i++)
        if (times[i].kind == type->kind && ox_words_have(times[i].names, " ", name, strnlen(name, 64)))
            return &times[i];
    return NULL;
}

bool logical_time_print(const struct logical_time *time, int64_t value, struct ox_str *out)
{
    bool has_date = time->form != OX_SCHEMA_LOCAL_TIME, has_time = time->form != OX_SCHEMA_LOCAL_DATE;
    int64_t unit = power_of_ten(time->digits), fraction = (value % unit + unit) % unit;
    time_t seconds = has_time ? value / unit - (value % unit < 0) : value * DAY_SECONDS;
    struct tm at;
    if (seconds < (has_date ? YEAR_1_SECONDS : 0) || seconds >= (has_date ? YEAR_10000_SECONDS : DAY_SECONDS) ||
        !gmtime_r(&seconds, &at))
        return false;
    ox_str_adds(out, "\"");
    if (has_date)
        ox_str_addf(out, "%04d-%02d-%02d%s", at.tm_year + 1900, at.tm_mon + 1, at.tm_mday, has_time ? "T" : "");
    if (has_time)
        ox_str_addf(out, "%02d:%02d:%02d.%0*lld", at.tm_hour, at.tm_min, at.tm_sec, time->digits, (long long)fraction);
    ox_str_adds(out, time->form == OX_SCHEMA_INSTANT ? "Z\"" : "\"");
    return true;
}

// SQL puts a blank before the time, and it and strftime write a zone as +01 or +0100.
static void time_normalize(const char *text, struct ox_str *iso)
{
    ox_str_adds(iso, text);
    size_t day_len = strcspn(text, " T"), zone = day_len + strcspn(text + day_len, "+-"), zone_len = iso->len - zone;
    if (text[day_len])
        iso->data[day_len] = 'T';
    if (zone_len == strlen("+01") || zone_len == strlen("+0100")) {
        ox_str_truncate(iso, zone + strlen("+01"));
        ox_str_addf(iso, ":%s", text[iso->len] ? text + iso->len : "00");
    }
}

bool logical_time_parse(const struct logical_time *time, const char *text, int64_t *ret)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str iso = {0};
    time_normalize(text, &iso);
    struct ox_schema_time parsed;
    int64_t unit_ns = power_of_ten(9 - time->digits), day = DAY_SECONDS * power_of_ten(time->digits);
    if (!ox_schema_time_parse(ox_str_get(&iso), time->form, &parsed) || parsed.ns % unit_ns != 0)
        return false;
    if (time->form == OX_SCHEMA_LOCAL_DATE)
        day = 1;
    int64_t borrowed = parsed.days < 0, value; // the day of the earliest timestamp begins out of range
    if (ckd_mul(&value, parsed.days + borrowed, day) || ckd_add(&value, value, parsed.ns / unit_ns - borrowed * day))
        return false;
    *ret = value;
    return true;
}

// ---- decimals

bool logical_find_decimal(const struct avro_type *type, struct logical_decimal *ret)
{
    struct logical_decimal decimal = {ox_json_int(type->json, "precision"), ox_json_int(type->json, "scale")};
    bool has_bytes = type->kind == AVRO_BYTES || (type->kind == AVRO_FIXED && type->size > 0);
    if (!has_bytes || !ox_json_text_is(type->json, "logicalType", "decimal") || decimal.precision < 1 || decimal.scale < 0 ||
        decimal.scale > OX_MIN(decimal.precision, LOGICAL_DIGITS_MAX) || type->size > LOGICAL_DECIMAL_BYTES_MAX)
        return false;
    *ret = decimal;
    return true;
}

bool logical_is_variable_decimal(const struct avro_type *type)
{
    return type->kind == AVRO_RECORD && strcmp(type->name, "io.debezium.data.VariableScaleDecimal") == 0 &&
           type->count == 2 && type->members[0].type->kind == AVRO_INT && type->members[1].type->kind == AVRO_BYTES;
}

// Sets a big-endian number to number * factor + carry.
static void number_multiply(uint8_t *number, size_t len, unsigned factor, unsigned carry)
{
    for (size_t i = len; i-- > 0; carry >>= 8) {
        carry += number[i] * factor;
        number[i] = (uint8_t)carry;
    }
}

static void number_negate(uint8_t *number, size_t len)
{
    for (size_t i = 0; i < len; i++)
        number[i] ^= 0xff;
    number_multiply(number, len, 1, 1);
}

static char number_take_digit(uint8_t *number, size_t len)
{
    unsigned rest = 0;
    for (size_t i = 0; i < len; i++, rest %= 10) {
        rest = rest << 8 | number[i];
        number[i] = (uint8_t)(rest / 10);
    }
    return (char)('0' + rest);
}

bool logical_decimal_print(const uint8_t *bytes, size_t len, int64_t scale, struct ox_str *out)
{
    static const uint8_t zero[LOGICAL_DECIMAL_BYTES_MAX] = {0};
    if (len == 0 || len > sizeof zero || scale < 0 || scale > LOGICAL_DIGITS_MAX)
        return false;
    uint8_t number[sizeof zero];
    memcpy(number, bytes, len);
    if (bytes[0] & 0x80) {
        number_negate(number, len);
        ox_str_adds(out, "-");
    }
    char text[3 * sizeof zero], *end = text + sizeof text, *at = end;
    for (int64_t digits = 0; digits <= scale || memcmp(number, zero, len) != 0;) {
        *--at = number_take_digit(number, len);
        if (++digits == scale)
            *--at = '.';
    }
    ox_str_add(out, at, (size_t)(end - at));
    return true;
}

// The power of ten that a JSON number's last digit stands for.
static int64_t literal_exponent(const char *number)
{
    const char *end = number + strcspn(number, "eE"), *point = strchr(number, '.');
    int64_t exponent = *end ? strtoll(end + 1, NULL, 10) : 0;
    exponent = OX_MIN(exponent, INT32_MAX);
    return OX_MAX(exponent, INT32_MIN) - (point ? end - point - 1 : 0);
}

int64_t logical_decimal_scale(const char *number)
{
    return OX_MAX(-literal_exponent(number), 0);
}

bool logical_decimal_parse(struct logical_decimal decimal, const char *number, size_t size, struct ox_str *out)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str digits = {0};
    for (const char *at = number + strspn(number, "-0."); *at && *at != 'e' && *at != 'E'; at++)
        ox_str_add(&digits, at, *at != '.');
    int64_t count = digits.len ? (int64_t)digits.len + literal_exponent(number) + decimal.scale : 0;
    if (count < 0 || count > OX_MIN(decimal.precision, LOGICAL_DIGITS_MAX) || decimal.scale > LOGICAL_DIGITS_MAX)
        return false;
    if ((size_t)count < digits.len && strpbrk(digits.data + count, "123456789"))
        return false;
    uint8_t bytes[LOGICAL_DECIMAL_BYTES_MAX] = {0};
    for (size_t i = 0; i < (size_t)count; i++)
        number_multiply(bytes, sizeof bytes, 10, i < digits.len ? (unsigned)(digits.data[i] - '0') : 0);
    if (*number == '-')
        number_negate(bytes, sizeof bytes);
    size_t start = 0;
    while (start + OX_MAX(size, (size_t)1) < sizeof bytes && bytes[start] == (bytes[start + 1] & 0x80 ? 0xff : 0))
        start++;
    ox_str_add(out, bytes + start, sizeof bytes - start);
    return size == 0 || start + size == sizeof bytes;
}

// ---- UUIDs

static bool uuid_has_hyphen_before(size_t byte)
{
    return byte >= 4 && byte <= 10 && byte % 2 == 0;
}

bool logical_is_uuid(const struct avro_type *type)
{
    return (type->kind == AVRO_STRING || type->size == LOGICAL_UUID_BYTES) &&
           ox_json_text_is(type->json, "logicalType", "uuid");
}

void logical_uuid_print(const uint8_t *bytes, struct ox_str *out)
{
    ox_str_adds(out, "\"");
    for (size_t i = 0; i < LOGICAL_UUID_BYTES; i++)
        ox_str_addf(out, "%s%02x", uuid_has_hyphen_before(i) ? "-" : "", bytes[i]);
    ox_str_adds(out, "\"");
}

bool logical_uuid_parse(const char *text, uint8_t bytes[LOGICAL_UUID_BYTES])
{
    for (size_t i = 0; i < LOGICAL_UUID_BYTES; i++, text += 2) {
        if (uuid_has_hyphen_before(i) && *text++ != '-')
            return false;
        if (ox_hex_digit(text[0]) < 0 || ox_hex_digit(text[1]) < 0)
            return false;
        bytes[i] = (uint8_t)(ox_hex_digit(text[0]) * 16 + ox_hex_digit(text[1]));
    }
    return !*text;
}
