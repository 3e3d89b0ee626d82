// schema.c - builds a schema, and computes its GUID as Confluent does.
#include "kafka/registry/catalog/schema.h"

#define OPENSSL_SUPPRESS_DEPRECATED // EVP has no MD5 where OpenSSL allows only FIPS algorithms
#include <openssl/md5.h>
#include <string.h>

#include "base/encoding/base64.h"
#include "base/sets/search.h"
#include "base/text.h"

enum shape { SHAPE_TEXT, SHAPE_FLAG, SHAPE_SET, SHAPE_MAP, SHAPE_MAP_OF_SETS, SHAPE_RULES };

// The members of metadata and rules, in the order in which they enter a GUID.
struct field {
    const char *name;
    enum shape shape;
    const char *fallback;
};

static const struct field metadata_fields[] = {
    {"tags", SHAPE_MAP_OF_SETS, ""}, {"properties", SHAPE_MAP, ""}, {"sensitive", SHAPE_SET, ""}, {0}};
static const struct field rule_set_fields[] = {{"migrationRules", SHAPE_RULES, ""},
                                               {"domainRules", SHAPE_RULES, ""},
                                               {"encodingRules", SHAPE_RULES, ""},
                                               {"enableAt", SHAPE_TEXT, ""},
                                               {0}};
static const struct field rule_fields[] = {
    {"name", SHAPE_TEXT, ""},          {"doc", SHAPE_TEXT, ""},      {"kind", SHAPE_TEXT, "TRANSFORM"},
    {"mode", SHAPE_TEXT, "WRITEREAD"}, {"type", SHAPE_TEXT, ""},     {"tags", SHAPE_SET, ""},
    {"params", SHAPE_MAP, ""},         {"expr", SHAPE_TEXT, ""},     {"onSuccess", SHAPE_TEXT, ""},
    {"onFailure", SHAPE_TEXT, ""},     {"disabled", SHAPE_FLAG, ""}, {0}};

// A GUID has no separators, so it is the same for {"ab": "c"} and {"a": "bc"}. The contract's digest has them.
struct hash {
    MD5_CTX guid, contract;
    bool is_guid_only;
    const char *fault;
};

static void hash_value(struct hash *h, const char *name, enum shape shape, const json_t *value);

static void hash_text(struct hash *h, const char *name, const char *text)
{
    MD5_Update(&h->guid, text, strlen(text));
    if (h->is_guid_only || !*text)
        return;
    MD5_Update(&h->contract, name, strlen(name) + 1);
    MD5_Update(&h->contract, text, strlen(text) + 1);
}

static void hash_object(struct hash *h, const char *name, const struct field *fields, const json_t *object)
{
    if (!json_is_object(object))
        h->fault = name;
    OX_JSON_MEMBERS(object, key, value) {
        const struct field *f = fields;
        while (f->name && strcmp(f->name, key) != 0)
            f++;
        if (!f->name && !json_is_null(value))
            h->fault = key;
    }
    for (const struct field *f = fields; f->name; f++) {
        if (catalog_member(object, f->name))
            hash_value(h, f->name, f->shape, catalog_member(object, f->name));
        else
            hash_text(h, f->name, f->fallback);
    }
}

static void hash_sorted(struct hash *h, const char *name, enum shape shape, const json_t *value)
{
    size_t count = 0, size = json_array_size(value) + json_object_size(value);
    OX_CLEANUP(ox_free_ptr)
    const char **keys = ox_calloc(size, sizeof *keys);
    OX_JSON_MEMBERS(value, key, member)
        keys[count++] = key;
    OX_JSON_EACH(value, element)
        if (json_is_string(element))
            keys[count++] = json_string_value(element);
    if (count < size)
        h->fault = name;
    ox_strings_sort(keys, count);
    for (size_t i = 0; i < count; i++) {
        if (i > 0 && strcmp(keys[i - 1], keys[i]) == 0)
            continue;
        h->is_guid_only = strcmp(name, "properties") == 0 && strcmp(keys[i], CATALOG_VERSION_PROPERTY) == 0;
        hash_text(h, name, keys[i]);
        if (shape != SHAPE_SET)
            hash_value(h, keys[i], shape == SHAPE_MAP ? SHAPE_TEXT : SHAPE_SET, json_object_get(value, keys[i]));
        h->is_guid_only = false;
    }
}

static void hash_value(struct hash *h, const char *name, enum shape shape, const json_t *value)
{
    bool is_map = shape == SHAPE_MAP || shape == SHAPE_MAP_OF_SETS;
    if (shape == SHAPE_TEXT && json_is_string(value)) {
        hash_text(h, name, json_string_value(value));
    } else if (shape == SHAPE_FLAG && json_is_boolean(value)) {
        hash_text(h, name, json_is_true(value) ? "\1" : "");
    } else if ((shape == SHAPE_SET && json_is_array(value)) || (is_map && json_is_object(value))) {
        hash_sorted(h, name, shape, value);
    } else if (shape == SHAPE_RULES && json_is_array(value)) {
        OX_JSON_EACH(value, rule) {
            MD5_Update(&h->contract, name, strlen(name));
            hash_object(h, name, rule_fields, rule);
        }
    } else {
        h->fault = name;
    }
}

static void hash_contract(struct hash *h, const json_t *metadata, const json_t *rules)
{
    MD5_Init(&h->contract);
    if (metadata) {
        MD5_Update(&h->guid, "\1", 1);
        hash_object(h, "metadata", metadata_fields, metadata);
    }
    if (rules) {
        hash_text(h, "ruleSet", "\1");
        hash_object(h, "ruleSet", rule_set_fields, rules);
    }
}

const char *catalog_contract_find_fault(const json_t *metadata, const json_t *rules)
{
    struct hash h = {0};
    MD5_Init(&h.guid);
    hash_contract(&h, metadata, rules);
    return h.fault;
}

static void schema_add_reference(struct catalog_schema *s, const json_t *given, MD5_CTX *guid)
{
    const char *subject = ox_json_text(given, "subject");
    struct catalog_reference *r = &s->references[s->reference_count++];
    r->name = ox_strdup(ox_json_text(given, "name"));
    r->subject = catalog_qualify(s->context, subject);
    r->version = (int32_t)ox_json_int(given, "version");
    r->referrer = s;
    MD5_Update(guid, r->name, strlen(r->name));
    MD5_Update(guid, subject, strlen(subject));
    for (int shift = 24; shift >= 0; shift -= 8)
        MD5_Update(guid, &(uint8_t){(uint8_t)((uint32_t)r->version >> shift)}, 1);

    OX_CLEANUP(ox_free_ptr)
    char *line = ox_asprintf("%s\n%s\n%d", r->name, r->subject, r->version);
    struct catalog_digest digest = catalog_digest_of(line, strlen(line));
    for (size_t i = 0; i < sizeof digest.bytes; i++)
        s->references_digest.bytes[i] += digest.bytes[i];
}

static void schema_hash(struct catalog_schema *s, const json_t *value)
{
    struct hash h = {0};
    MD5_Init(&h.guid);
    MD5_Update(&h.guid, s->text, s->text_len);
    MD5_CTX text_only = h.guid;
    MD5_Final(s->text_digest.bytes, &text_only);
    const json_t *references = json_object_get(value, "references");
    if (json_array_size(references))
        s->references = ox_calloc(json_array_size(references), sizeof *s->references);
    OX_JSON_EACH(references, reference)
        schema_add_reference(s, reference, &h.guid);
    hash_contract(&h, catalog_member(value, "metadata"), catalog_member(value, "ruleSet"));
    MD5_Final(s->guid.bytes, &h.guid);
    MD5_Final(s->contract_digest.bytes, &h.contract);

    // Confluent stores the GUID if it has encrypted a part of the metadata.
    const char *stored = ox_json_text(value, "md5");
    OX_CLEANUP(ox_str_fini)
    struct ox_str guid = {0};
    if (stored && ox_base64_decode(&guid, stored, strlen(stored)) && guid.len == sizeof s->guid)
        memcpy(s->guid.bytes, guid.data, guid.len);
}

static char *schema_encode_members(const json_t *value)
{
    static const char *const names[] = {"md5", "references", "metadata", "ruleSet"};
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    for (size_t i = 0; i < OX_COUNT(names); i++) {
        const json_t *member = catalog_member(value, names[i]);
        if (!member || (json_is_array(member) && json_array_size(member) == 0))
            continue;
        ox_str_addf(&text, "%s\"%s\":", text.len ? "," : "", names[i]);
        ox_json_append(&text, member, 0);
    }
    return text.len ? ox_asprintf("{%s}", text.data) : NULL;
}

static bool schema_is_well_formed(const json_t *value)
{
    const json_t *references = catalog_member(value, "references"), *type = catalog_member(value, "schemaType");
    OX_JSON_EACH(references, r)
        if (!ox_json_text(r, "name") || !ox_json_text(r, "subject") || !catalog_is_int32(json_object_get(r, "version"), -1))
            return false;
    return ox_json_text(value, "schema") && (!type || json_is_string(type)) && (!references || json_is_array(references));
}

struct catalog_schema *catalog_schema_new(const char *subject, const json_t *value)
{
    if (!schema_is_well_formed(value))
        return NULL;
    struct catalog_schema *s = ox_malloc(sizeof *s);
    const char *type = ox_json_text_or(value, "schemaType", "");
    s->context = ox_strndup(subject, catalog_context_len(subject));
    s->type = ox_strdup(*type ? type : "AVRO");
    s->text = ox_strdup(ox_json_text(value, "schema"));
    s->text_len = strlen(s->text);
    s->members = schema_encode_members(value);
    s->id = (int32_t)ox_json_int(value, "id");
    const json_t *metadata = catalog_member(value, "metadata");
    const char *stated = ox_json_text(json_object_get(metadata, "properties"), CATALOG_VERSION_PROPERTY);
    int64_t version = 0;
    if (stated && ox_parse_i64(stated, 1, INT32_MAX, &version) == OX_OK)
        s->stated_version = (int32_t)version;
    s->has_metadata = metadata != NULL;
    schema_hash(s, value);
    ox_list_init(&s->versions);
    return catalog_schema_ref(s);
}

struct catalog_schema *catalog_schema_ref(struct catalog_schema *schema)
{
    schema->refs++;
    return schema;
}

void catalog_schema_unref(struct catalog_schema **schema)
{
    struct catalog_schema *s = *schema;
    *schema = NULL;
    if (!s || --s->refs > 0)
        return;
    OX_ASSERT(ox_list_empty(&s->versions));
    for (size_t i = 0; i < s->reference_count; i++) {
        ox_free(s->references[i].name);
        ox_free(s->references[i].subject);
    }
    void *owned[] = {s->references, s->context, s->type, s->text, s->members, s->cache, s};
    for (size_t i = 0; i < OX_COUNT(owned); i++)
        ox_free(owned[i]);
}

bool catalog_schema_equal(const struct catalog_schema *a, const struct catalog_schema *b)
{
    return catalog_digest_equal(a->guid, b->guid) && catalog_digest_equal(a->contract_digest, b->contract_digest) &&
           catalog_digest_equal(a->references_digest, b->references_digest) && strcmp(a->context, b->context) == 0 &&
           strcmp(a->type, b->type) == 0 && strcmp(a->text, b->text) == 0;
}

json_t *catalog_schema_dup_members(const struct catalog_schema *schema)
{
    return schema->members ? catalog_parse(schema->members, strlen(schema->members), SIZE_MAX) : json_object();
}

struct catalog_digest catalog_digest_of(const void *data, size_t len)
{
    struct catalog_digest digest;
    MD5(data, len, digest.bytes);
    return digest;
}

bool catalog_digest_equal(struct catalog_digest a, struct catalog_digest b)
{
    return memcmp(a.bytes, b.bytes, sizeof a.bytes) == 0;
}

size_t catalog_context_len(const char *subject)
{
    const char *end = ox_starts_with(subject, ":.") ? strchr(subject + 2, ':') : NULL;
    return end ? (size_t)(end - subject) + 1 : 0;
}

char *catalog_qualify(const char *parent, const char *subject)
{
    if (!ox_starts_with(subject, ":."))
        return ox_asprintf("%.*s%s", (int)catalog_context_len(parent), parent, subject);
    while (ox_starts_with(subject, ":.:"))
        subject += 3;
    if (ox_starts_with(subject, ":.") && catalog_context_len(subject) == 0)
        return subject[2] ? ox_asprintf("%s:", subject) : ox_strdup("");
    return ox_strdup(subject);
}

json_t *catalog_member(const json_t *object, const char *name)
{
    json_t *member = json_object_get(object, name);
    return json_is_null(member) ? NULL : member;
}

bool catalog_is_int32(const json_t *value, int32_t min)
{
    return json_is_integer(value) && json_integer_value(value) >= min && json_integer_value(value) <= INT32_MAX;
}
