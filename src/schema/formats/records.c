// records.c - decodes a list of records for a REST answer.
#include "schema/formats/records.h"

#include "base/encoding/base64.h"
#include "base/mem.h"

// An answer ends with the record that reaches one of these. A failure is short, but may have taken much work.
enum { DECODE_BYTES_MAX = 1 << 20, DECODE_FAILURES_MAX = 16 };

static bool decode_record(const struct ox_format_schema *schema, int32_t id, const json_t *base64, bool is_readable,
                          struct ox_str *json, struct ox_str *why)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    if (!json_is_string(base64) || !ox_base64_decode(&bytes, json_string_value(base64), json_string_length(base64))) {
        ox_str_adds(why, "the record is not a string in base64");
        return false;
    }
    size_t prefix = id == OX_FORMAT_NO_ID ? 0 : OX_FORMAT_PREFIX_BYTES;
    int32_t named = 0;
    if (prefix && (!ox_format_find_id(bytes.data, bytes.len, &named) || named != id)) {
        ox_str_addf(why, "the record does not begin with a zero byte and the id %d", id);
        return false;
    }
    const char *data = ox_str_get(&bytes) + prefix;
    return (is_readable ? ox_format_decode_readable : ox_format_decode)(schema, data, bytes.len - prefix, json, why) == OX_OK;
}

// Each record's JSON is sent as a string, because most parsers would round its 64-bit numbers.
void ox_format_decode_records(const struct ox_format_schema *schema, int32_t id, const json_t *request, struct ox_str *out)
{
    size_t failures = 0;
    OX_JSON_EACH(json_object_get(request, "records"), record) {
        if (out->len >= DECODE_BYTES_MAX || failures == DECODE_FAILURES_MAX)
            return;
        struct ox_str json = {0}, why = {0};
        bool is_decoded = decode_record(schema, id, record, ox_json_true(request, "readable"), &json, &why);
        json_auto_t *result =
            json_pack("{so}", is_decoded ? "json" : "error", ox_json_string(ox_str_get(is_decoded ? &json : &why)));
        failures += !is_decoded;
        ox_str_adds(out, record_index ? "," : "");
        ox_json_append(out, result, 0);
        ox_str_fini(&json);
        ox_str_fini(&why);
    }
}
