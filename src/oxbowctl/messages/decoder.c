// decoder.c - finds a record's schema, fetches it once with its references, and decodes the record.
#include "oxbowctl/messages/decoder.h"

#include <string.h>
#include <time.h>

#include "base/map.h"
#include "base/text.h"
#include "oxbowctl/messages/messages.h"
#include "oxbowctl/registry/client.h"
#include "schema/formats/formats.h"

#define DECODER_SCHEMAS_MAX 1000
#define DECODER_RETRY_S 10   // how long a failure to get a schema is remembered
#define GUID_PREFIX_BYTES 17 // the byte 1, and the GUID

#define QUALIFIED "referenceFormat=qualified" // the subjects of references include their context

struct cached {
    struct ox_map_node node;
    struct ox_str key, why;
    struct ox_format_schema *schema; // NULL: see `why`
    time_t fetched;
};

struct ctl_decoder {
    struct ctl_registry registry;
    struct ox_map cache;
    size_t failures;
};

// What precedes the data, or stands in a header.
struct schema_name {
    char text[40]; // an id or a GUID
    bool is_guid;
};

struct references {
    json_t *answers; // by the reference's name; they own the texts
    struct ox_format_text *texts;
    size_t count, cap;
};

static const struct {
    const char *member, *header, *subject_suffix;
} fields[] = {
    [CTL_FIELD_KEY] = {"key", "__key_schema_id", "-key"}, [CTL_FIELD_VALUE] = {"payload", "__value_schema_id", "-value"}};

// ---- schemas

static struct ox_format_text decoder_text(const char *name, const json_t *answer)
{
    const char *text = ox_json_text_or(answer, "schema", "");
    return (struct ox_format_text){name, text, strlen(text)};
}

static void decoder_fetch_references(struct ctl_registry *r, const json_t *referrer, struct references *all)
{
    OX_JSON_EACH(json_object_get(referrer, "references"), reference) {
        const char *name = ox_json_text_or(reference, "name", "");
        if (json_object_get(all->answers, name))
            continue;
        if (json_object_size(all->answers) >= OX_FORMAT_REFERENCES_MAX)
            ctl_registry_fail(r, "it has more than %d references", OX_FORMAT_REFERENCES_MAX);
        const char *subject = ox_json_text_or(reference, "subject", "");
        json_t *answer = ctl_registry_get(r, subject, "/subjects/{}/versions/%lld?deleted=true&" QUALIFIED,
                                          ox_json_int(reference, "version"));
        if (json_object_set_new(all->answers, name, answer) != 0)
            return;
        decoder_fetch_references(r, answer, all);
        *OX_APPEND(all->texts, all->count, all->cap) = decoder_text(name, answer);
    }
}

// The topic's subject selects the context of an id. A producer may have used any other subject, though.
static json_t *decoder_fetch_root(struct ctl_registry *r, enum ctl_field field, const struct schema_name *name)
{
    if (name->is_guid)
        return ctl_registry_get(r, NULL, "/schemas/guids/%s?" QUALIFIED, name->text);
    const char *topic = ox_json_text_or(r->ctl->names, "topic", "");
    OX_CLEANUP(ox_free_ptr)
    char *subject = ox_asprintf("%.*s%s", (int)ox_partition_base_len(topic), topic, fields[field].subject_suffix);
    json_t *answer = ctl_registry_get(r, subject, "/schemas/ids/%s?subject={}&" QUALIFIED, name->text);
    ctl_registry_allow_absent(r);
    return answer ? answer : ctl_registry_get(r, NULL, "/schemas/ids/%s?" QUALIFIED, name->text);
}

static void decoder_fetch(struct ctl_registry *r, enum ctl_field field, const struct schema_name *name, struct cached *c)
{
    json_auto_t *root = decoder_fetch_root(r, field, name), *answers = json_object();
    struct references all = {.answers = answers};
    decoder_fetch_references(r, root, &all);
    struct ox_format_source source = {
        .root = decoder_text(NULL, root), .references = all.texts, .count = all.count, .is_stored = true};
    if (!ox_format_find(ox_json_text_or(root, "schemaType", "AVRO"), &source.format))
        ctl_registry_fail(r, "the type %s is not supported", ox_json_text(root, "schemaType"));
    if (r->why.len || ox_format_schema_new(&source, &r->why, &c->schema) != OX_OK)
        ox_str_addf(&c->why, "schema %s: %s", name->text,
                    !root && r->status == 404 ? "the registry does not have it" : r->why.data);
    ox_str_truncate(&r->why, 0);
    ox_free(all.texts);
    c->fetched = time(NULL);
}

static void decoder_evict(struct ctl_decoder *d, struct cached *c)
{
    ox_map_remove(&d->cache, &c->node);
    ox_format_schema_free(c->schema);
    ox_str_fini(&c->key);
    ox_str_fini(&c->why);
    ox_free(c);
}

static const struct cached *decoder_get(struct ctl_decoder *d, enum ctl_field field, const struct schema_name *name)
{
    char key[sizeof name->text + 16];
    snprintf(key, sizeof key, "%d %s", (int)field, name->text);
    struct cached *c = CONTAINER_OR_NULL(ox_map_find_str(&d->cache, key), struct cached, node);
    if (c && (c->schema || time(NULL) < c->fetched + DECODER_RETRY_S))
        return c;
    if (c || ox_map_count(&d->cache) >= DECODER_SCHEMAS_MAX)
        decoder_evict(d, c ? c : CONTAINER_OF(ox_map_first(&d->cache), struct cached, node));
    c = ox_calloc(1, sizeof *c);
    ox_str_adds(&c->key, key);
    ox_map_put_str(&d->cache, &c->node, c->key.data);
    decoder_fetch(&d->registry, field, name, c);
    return c;
}

// ---- records

// Returns the length of the prefix, or 0 if there is none. A key that is a small 64-bit number looks like the id 0.
static size_t decoder_read_name(struct ox_span bytes, bool is_header, struct schema_name *name)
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
static bool decoder_split(enum ctl_field field, struct ox_span bytes, struct ox_span headers, struct schema_name *name,
                          struct ox_str *data)
{
    struct ox_span header = {0};
    for (struct ox_span key, value; ox_krecord_next_header(&headers, &key, &value);)
        if (key.len == strlen(fields[field].header) && memcmp(key.data, fields[field].header, key.len) == 0)
            header = value;
    struct ox_span first = header.len ? header : bytes;
    size_t prefix = decoder_read_name(first, header.len > 0, name);
    ox_str_add(data, first.data + prefix, first.len - prefix);
    if (header.len)
        ox_str_add(data, bytes.data, bytes.len);
    return prefix > 0;
}

// False without a reason means a key that has no schema, which is common.
static bool decoder_decode(struct ctl_decoder *d, struct ox_str *line, enum ctl_field field, struct ox_span bytes,
                           struct ox_span headers, struct ox_str *why)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str data = {0}, json = {0};
    struct schema_name name = {0};
    if (!decoder_split(field, bytes, headers, &name, &data)) {
        ox_str_adds(why, field == CTL_FIELD_KEY ? "" : "it has no schema id, in its first bytes or in a header");
        return false;
    }
    const char *member = fields[field].member;
    ox_str_addf(line, name.is_guid ? "\"%sSchemaGuid\":\"%s\"," : "\"%sSchemaId\":%s,", member, name.text);
    const struct cached *c = decoder_get(d, field, &name);
    ox_str_adds(why, ox_str_get(&c->why));
    if (!c->schema || ox_format_decode(c->schema, ox_str_get(&data), data.len, &json, why) != OX_OK)
        return false;
    ox_str_addf(line, "\"%s\":%s", member, json.data);
    return true;
}

void ctl_decoder_add_member(struct ctl_decoder *d, struct ox_str *line, enum ctl_field field, struct ox_span bytes,
                            struct ox_span headers)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    if (d && bytes.data && decoder_decode(d, line, field, bytes, headers, &why))
        return;
    ctl_record_add_member(line, fields[field].member, bytes);
    if (!d || !why.len)
        return;
    ox_str_addf(line, ",\"%sError\":", fields[field].member);
    ctl_json_string(line, why.data, why.len);
    d->failures++;
}

struct ctl_decoder *ctl_decoder_new(const struct ctl *ctl)
{
    struct ctl_decoder *d = ox_calloc(1, sizeof *d);
    d->registry.ctl = ctl;
    json_auto_t *types = ctl_registry_get(&d->registry, NULL, "/schemas/types");
    if (types)
        return d;
    ctl_decoder_end(d, ctl_fail("--decode: %s", d->registry.why.data));
    return NULL;
}

int ctl_decoder_end(struct ctl_decoder *d, int status)
{
    if (d->failures)
        status = ctl_fail("keys and values that could not be decoded: %zu; see keyError and payloadError", d->failures);
    OX_MAP_EACH_OF(&d->cache, struct cached, node, c)
        decoder_evict(d, c);
    ctl_registry_fini(&d->registry);
    ox_free(d);
    return status;
}
