// encode.c - the encodings of Pulsar's primitive types, all big-endian, and the choice among types.
#include "schema/compat/encode.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/bytes.h"
#include "schema/compat/definition_int.h"

#define SECOND_NS INT64_C(1000000000)
#define DAY_SECONDS 86400

static void number_add(struct ox_str *out, uint64_t value, size_t bytes)
{
    uint8_t all[8];
    ox_put_be64(all, value);
    ox_str_add(out, all + sizeof all - bytes, bytes);
}

static bool integer_encode(const char *text, size_t bytes, struct ox_str *out)
{
    int64_t value, max = INT64_MAX >> (64 - 8 * bytes);
    if (ox_parse_i64(text + (text[0] == '+' && text[1] != '-'), -max - 1, max, &value) != OX_OK)
        return false;
    number_add(out, (uint64_t)value, bytes);
    return true;
}

static bool real_encode(const char *text, size_t bytes, struct ox_str *out)
{
    json_auto_t *string = json_string(text);
    number_add(out, avro_real_bits(bytes == sizeof(float) ? (double)strtof(text, NULL) : strtod(text, NULL), bytes), bytes);
    return avro_is_number_text(string);
}

// ---- dates and times

// Reads a text from left to right. Once it has failed, the results mean nothing.
struct scanner {
    const char *at;
    bool failed;
};

static bool scan_skip(struct scanner *s, char c)
{
    bool found = *s->at == c;
    s->at += found;
    return found;
}

static void scan_expect(struct scanner *s, char c)
{
    s->failed |= !scan_skip(s, c);
}

static int64_t scan_number(struct scanner *s, int digits, int64_t min, int64_t max)
{
    int64_t value = 0;
    for (; digits > 0 && isdigit((unsigned char)*s->at); digits--)
        value = value * 10 + (*s->at++ - '0');
    s->failed |= digits > 0 || value < min || value > max;
    return s->failed ? min : value;
}

// YYYY-MM-DD, as days since 1970.
static int64_t scan_date(struct scanner *s)
{
    enum { DAYS_BEFORE_1970 = 719528 };
    int64_t year = scan_number(s, 4, 0, 9999);
    bool leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    const int lengths[] = {31, 28 + leap, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    int64_t days = year * 365 + (year + 3) / 4 - (year + 99) / 100 + (year + 399) / 400 - DAYS_BEFORE_1970;
    scan_expect(s, '-');
    int64_t month = scan_number(s, 2, 1, 12) - 1;
    for (int64_t i = 0; i < month; i++)
        days += lengths[i];
    scan_expect(s, '-');
    return days + scan_number(s, 2, 1, lengths[month]) - 1;
}

// HH:MM[:SS[.FRACTION]], as nanoseconds.
static int64_t scan_time(struct scanner *s)
{
    int64_t hours = scan_number(s, 2, 0, 23);
    scan_expect(s, ':');
    int64_t ns = (hours * 60 + scan_number(s, 2, 0, 59)) * 60 * SECOND_NS;
    if (!scan_skip(s, ':'))
        return ns;
    ns += scan_number(s, 2, 0, 59) * SECOND_NS;
    if (scan_skip(s, '.'))
        for (int64_t unit = SECOND_NS / 10; unit > 0 && isdigit((unsigned char)*s->at); unit /= 10)
            ns += unit * scan_number(s, 1, 0, 9);
    return ns;
}

// Z, +HH:MM or -HH:MM, as seconds.
static int64_t scan_zone(struct scanner *s)
{
    if (scan_skip(s, 'Z'))
        return 0;
    if (scan_skip(s, '-'))
        return -scan_time(s) / SECOND_NS;
    scan_expect(s, '+');
    return scan_time(s) / SECOND_NS;
}

bool ox_schema_time_parse(const char *text, enum ox_schema_type type, struct ox_schema_time *ret)
{
    struct scanner s = {.at = text};
    bool has_date = type != OX_SCHEMA_LOCAL_TIME, has_time = type != OX_SCHEMA_LOCAL_DATE;
    int64_t days = has_date ? scan_date(&s) : 0;
    if (has_date && has_time)
        scan_expect(&s, 'T');
    int64_t ns = has_time ? scan_time(&s) : 0;
    if (type == OX_SCHEMA_INSTANT)
        ns -= scan_zone(&s) * SECOND_NS;
    if (s.failed || *s.at)
        return false;
    int64_t carry = ns < 0 ? -1 : ns / (DAY_SECONDS * SECOND_NS);
    *ret = (struct ox_schema_time){days + carry, ns - carry * DAY_SECONDS * SECOND_NS};
    return true;
}

static bool time_encode(const char *text, enum ox_schema_type type, struct ox_str *out)
{
    struct ox_schema_time time;
    if (!ox_schema_time_parse(text, type, &time))
        return false;
    if (type == OX_SCHEMA_INSTANT) {
        number_add(out, (uint64_t)(time.days * DAY_SECONDS + time.ns / SECOND_NS), 8);
        number_add(out, (uint64_t)(time.ns % SECOND_NS), 4);
    } else {
        number_add(out, (uint64_t)time.days, type == OX_SCHEMA_LOCAL_TIME ? 0 : 8);
        number_add(out, (uint64_t)time.ns, type == OX_SCHEMA_LOCAL_DATE ? 0 : 8);
    }
    return true;
}

// ---- all types

// As in Pulsar, a JSON value is not compared with its schema.
static enum ox_err structure_encode(const struct ox_schema_def *def, const char *text, struct ox_str *out, struct ox_str *why)
{
    json_error_t error;
    bool is_avro = def->type == OX_SCHEMA_AVRO;
    json_auto_t *value =
        json_loads(text, JSON_DECODE_ANY | JSON_ALLOW_NUL | (is_avro ? 0 : JSON_DECODE_INT_AS_REAL), &error);
    if (!value) {
        ox_str_addf(why, "invalid JSON at line %d, column %d", error.line, error.column);
        return OX_E_INVALID;
    }
    if (is_avro)
        return avro_write(def->avro.root, value, out, why) ? OX_OK : OX_E_INVALID;
    ox_str_adds(out, text);
    return OX_OK;
}

enum ox_err ox_schema_encode(const struct ox_schema_def *def, const char *text, size_t len, struct ox_str *out,
                             struct ox_str *why)
{
    bool valid = true;
    def = def->value ? def->value : def;
    if (strlen(text) < len && def->type != OX_SCHEMA_NONE && def->type != OX_SCHEMA_STRING) {
        ox_str_addf(why, "a %s value cannot contain a NUL character", ox_schema_type_name(def->type));
        return OX_E_INVALID;
    }
    switch (def->type) {
    case OX_SCHEMA_NONE:
    case OX_SCHEMA_STRING: ox_str_add(out, text, len); break;
    case OX_SCHEMA_BOOLEAN:
        number_add(out, strcasecmp(text, "true") == 0, 1);
        valid = strcasecmp(text, "true") == 0 || strcasecmp(text, "false") == 0;
        break;
    case OX_SCHEMA_INT8: valid = integer_encode(text, 1, out); break;
    case OX_SCHEMA_INT16: valid = integer_encode(text, 2, out); break;
    case OX_SCHEMA_INT32: valid = integer_encode(text, 4, out); break;
    case OX_SCHEMA_INT64:
    case OX_SCHEMA_TIME:
    case OX_SCHEMA_TIMESTAMP: valid = integer_encode(text, 8, out); break;
    case OX_SCHEMA_FLOAT: valid = real_encode(text, sizeof(float), out); break;
    case OX_SCHEMA_DOUBLE: valid = real_encode(text, sizeof(double), out); break;
    case OX_SCHEMA_INSTANT:
    case OX_SCHEMA_LOCAL_DATE:
    case OX_SCHEMA_LOCAL_TIME:
    case OX_SCHEMA_LOCAL_DATE_TIME: valid = time_encode(text, def->type, out); break;
    case OX_SCHEMA_JSON:
    case OX_SCHEMA_AVRO: return structure_encode(def, text, out, why);
    case OX_SCHEMA_DATE: // Pulsar reads it by the locale and the time zone of its JVM
    case OX_SCHEMA_PROTOBUF:
    case OX_SCHEMA_PROTOBUF_NATIVE:
    case OX_SCHEMA_KEY_VALUE:
    case OX_SCHEMA_TYPE_COUNT:
        ox_str_addf(why, "a %s value cannot be given as text: use a Pulsar client", ox_schema_type_name(def->type));
        return OX_E_UNSUPPORTED;
    }
    if (!valid)
        ox_str_addf(why, "not a valid %s", ox_schema_type_name(def->type));
    return valid ? OX_OK : OX_E_INVALID;
}

const struct ox_schema_def *ox_schema_def_find_key(const struct ox_schema_def *def)
{
    return def->key;
}
