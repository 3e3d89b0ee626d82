// decoder.c - finds a record's schema, and decodes the record.
#include "oxbowctl/messages/decoder.h"

#include <string.h>

#include "oxbowctl/messages/messages.h"

#define GUID_PREFIX_BYTES 17 // the byte 1, and the GUID

struct ctl_decoder {
    struct ctl_schemas schemas;
    bool is_readable;
    bool has_warned; // of unknown fields
    size_t failures;
};

// Returns the length of the prefix, or 0 if there is none. A key that is a small 64-bit number looks like the id 0.
static size_t decoder_read_name(struct ox_span bytes, bool is_header, struct ctl_schema_name *name)
{
    int32_t id;
    if (ox_format_find_id(bytes.data, bytes.len, &id) && id > 0) {
        snprintf(name->text, sizeof name->text, "%d", id);
        return OX_FORMAT_PREFIX_BYTES;
    }
    if (!is_header || bytes.len < GUID_PREFIX_BYTES || bytes.data[0] != 1)
        return 0;
    name->is_guid = true;
    for (size_t i = 0, at = 0; i < GUID_PREFIX_BYTES - 1; i++)
        at += (size_t)snprintf(name->text + at, sizeof name->text - at, "%s%02x",
                               i >= 4 && i <= 10 && i % 2 == 0 ? "-" : "", bytes.data[i + 1]);
    return GUID_PREFIX_BYTES;
}

// The last header of a name counts. After the GUID it holds Protobuf's message indexes, which belong before the data.
static bool decoder_split(enum ctl_field field, struct ox_span bytes, struct ox_span headers,
                          struct ctl_schema_name *name, struct ox_str *data)
{
    struct ox_span header = {0};
    for (struct ox_span key, value; ox_krecord_next_header(&headers, &key, &value);)
        if (key.len == strlen(ctl_fields[field].header) && memcmp(key.data, ctl_fields[field].header, key.len) == 0)
            header = value;
    struct ox_span first = header.len ? header : bytes;
    size_t prefix = decoder_read_name(first, header.len > 0, name);
    ox_str_add(data, first.data + prefix, first.len - prefix);
    if (header.len)
        ox_str_add(data, bytes.data, bytes.len);
    return prefix > 0;
}

static void decoder_add_unknown(struct ctl_decoder *d, struct ox_str *line, enum ctl_field field, const struct ox_str *unknown)
{
    const char *member = ctl_fields[field].member;
    ox_str_addf(line, "\"%sUnknownFields\":", member);
    ctl_json_string(line, unknown->data, unknown->len);
    ox_str_adds(line, ",");
    if (!d->has_warned)
        ctl_warn(
            "a %s has fields that its schema lacks (%s); the JSON leaves them out, so `produce` would drop them. Each "
            "such line has keyUnknownFields or payloadUnknownFields",
            ctl_fields[field].word, unknown->data);
    d->has_warned = true;
}

// False without a reason means a key that has no schema, which is common.
static bool decoder_decode(struct ctl_decoder *d, struct ox_str *line, enum ctl_field field, struct ox_span bytes,
                           struct ox_span headers, struct ox_str *why)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str data = {0}, json = {0}, type = {0};
    struct ctl_schema_name name = {0};
    if (!decoder_split(field, bytes, headers, &name, &data)) {
        ox_str_adds(why, field == CTL_FIELD_KEY ? "" : "it has no schema id, in its first bytes or in a header");
        return false;
    }
    const char *member = ctl_fields[field].member;
    ox_str_addf(line, name.is_guid ? "\"%sSchemaGuid\":\"%s\"," : "\"%sSchemaId\":%s,", member, name.text);
    const struct ox_format_schema *schema = ctl_schemas_find(&d->schemas, field, &name, why);
    if (!schema ||
        (d->is_readable ? ox_format_decode_readable : ox_format_decode)(schema, ox_str_get(&data), data.len, &json, why))
        return false;
    if (why->len)
        decoder_add_unknown(d, line, field, why);
    ox_format_add_message_type(schema, ox_str_get(&data), data.len, &type);
    if (type.len) {
        ox_str_addf(line, "\"%sMessageType\":", member);
        ctl_json_string(line, type.data, type.len);
        ox_str_adds(line, ",");
    }
    ox_str_addf(line, "\"%s\":%s", member, json.data);
    return true;
}

void ctl_decoder_add_member(struct ctl_decoder *d, struct ox_str *line, enum ctl_field field, struct ox_span bytes,
                            struct ox_span headers)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    if (d && d->is_readable && field == CTL_FIELD_VALUE) // tells `produce` the notation of the whole line
        ox_str_adds(line, "\"readable\":true,");
    if (d && bytes.data && decoder_decode(d, line, field, bytes, headers, &why))
        return;
    ctl_record_add_member(line, ctl_fields[field].member, bytes);
    if (!d || !why.len)
        return;
    ox_str_addf(line, ",\"%sError\":", ctl_fields[field].member);
    ctl_json_string(line, why.data, why.len);
    d->failures++;
}

struct ctl_decoder *ctl_decoder_new(const struct ctl *ctl)
{
    struct ctl_decoder *d = ox_calloc(1, sizeof *d);
    d->schemas.registry.ctl = ctl;
    d->is_readable = ctl_flag(ctl, "--readable");
    json_auto_t *types = ctl_registry_get(&d->schemas.registry, NULL, "/schemas/types");
    if (types)
        return d;
    ctl_decoder_end(d, ctl_fail("--decode: %s", d->schemas.registry.why.data));
    return NULL;
}

int ctl_decoder_end(struct ctl_decoder *d, int status)
{
    if (d->failures)
        status = ctl_fail("keys and values that could not be decoded: %zu; see keyError and payloadError", d->failures);
    ctl_schemas_fini(&d->schemas);
    ox_free(d);
    return status;
}
