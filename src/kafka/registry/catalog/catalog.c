// catalog.c - applies the records that Confluent's registry, Karapace, Redpanda and Oxbow write.
#include <string.h>

#include "base/sets/search.h"
#include "kafka/registry/catalog/subjects.h"

enum { RECORD_VALUES_MAX = 200000, RECORD_OVERHEAD_BYTES = 1024 };

struct ox_catalog *ox_catalog_new(void)
{
    struct ox_catalog *c = ox_malloc(sizeof *c);
    c->contexts = json_object();
    c->accounts = json_object();
    return c;
}

void ox_catalog_free(struct ox_catalog *c)
{
    if (!c)
        return;
    OX_MAP_EACH_OF(&c->subjects, struct catalog_subject, node, s) {
        while (s->count > 0)
            catalog_remove_version(c, s->versions[s->count - 1]);
        while (s->key_count > 0)
            ox_free(s->keys[--s->key_count].text);
    }
    OX_MAP_EACH_OF(&c->subjects, struct catalog_subject, node, s)
        catalog_release_subject(c, s);
    json_decref(c->contexts);
    json_decref(c->accounts);
    ox_free(c->sorted);
    ox_free(c);
}

void ox_catalog_reserve(struct ox_catalog *c, int32_t id)
{
    c->stats.highest_id = OX_MAX(c->stats.highest_id, id);
}

void ox_catalog_inherit(struct ox_catalog *c, int64_t id)
{
    if (id == c->inherited_below)
        return;
    OX_MAP_EACH_OF(&c->subjects, struct catalog_subject, node, s) {
        for (size_t i = 0; i < s->count; i++) {
            struct catalog_schema *schema = s->versions[i]->schema;
            if ((schema->id < id) != (schema->id < c->inherited_below)) {
                ox_free(schema->cache);
                schema->cache = NULL;
            }
        }
    }
    c->inherited_below = id;
}

const struct ox_catalog_stats *ox_catalog_get_stats(const struct ox_catalog *c)
{
    return &c->stats;
}

static size_t record_bytes(const struct ox_catalog_record *r)
{
    return r->user && r->value ? r->key_len + r->value_len + RECORD_OVERHEAD_BYTES : 0;
}

bool ox_catalog_has_room(const struct ox_catalog *c, const struct ox_catalog_record *records, size_t count,
                         uint64_t budget_bytes)
{
    uint64_t added = 0;
    for (size_t i = 0; i < count; i++)
        added += record_bytes(&records[i]);
    return !added || c->charged_bytes + (uint64_t)ox_json_int(c->accounts, records[0].user) + 2 * added <= budget_bytes;
}

static json_t *account_get(struct ox_catalog *c, const char *user)
{
    if (!json_object_get(c->accounts, user))
        json_object_set_new_nocheck(c->accounts, user, json_integer(0));
    return json_object_get(c->accounts, user);
}

static void account_add(struct ox_catalog *c, json_t *account, int64_t bytes)
{
    json_integer_set(account, json_integer_value(account) + bytes);
    c->charged_bytes += (uint64_t)bytes;
}

// Tracks which keys compaction would keep.
static void apply_key(struct ox_catalog *c, struct catalog_subject *s, int32_t slot, const struct ox_catalog_record *r,
                      bool is_unreadable)
{
    size_t at = OX_LOWER_BOUND(i, s->key_count, s->keys[i].slot < slot);
    for (; at < s->key_count && s->keys[at].slot == slot; at++) {
        if (strlen(s->keys[at].text) == r->key_len && memcmp(s->keys[at].text, r->key, r->key_len) == 0) {
            account_add(c, s->keys[at].account, -(int64_t)s->keys[at].bytes);
            ox_free(s->keys[at].text);
            memmove(s->keys + at, s->keys + at + 1, (--s->key_count - at) * sizeof *s->keys);
            break;
        }
    }
    if (!r->value)
        return;
    OX_RESERVE(s->keys, s->key_cap, s->key_count + 1);
    memmove(s->keys + at + 1, s->keys + at, (s->key_count++ - at) * sizeof *s->keys);
    s->keys[at] = (struct catalog_key){slot, is_unreadable, ox_strndup(r->key, r->key_len),
                                       r->user ? account_get(c, r->user) : NULL, record_bytes(r)};
    account_add(c, s->keys[at].account, (int64_t)s->keys[at].bytes);
}

static const char *apply_version(struct ox_catalog *c, struct catalog_subject *s, int32_t number, const json_t *value)
{
    if (!value) {
        struct catalog_version *v = catalog_find_version(s, number);
        if (v)
            catalog_remove_version(c, v);
        return NULL;
    }
    OX_CLEANUP(catalog_schema_unref)
    struct catalog_schema *schema = catalog_schema_new(s->name, value);
    if (!schema || !catalog_is_int32(json_object_get(value, "id"), 0))
        return "its value has no valid id, schema, schemaType or references";
    catalog_put_version(c, s, number, schema, ox_json_true(value, "deleted"));
    return NULL;
}

static const char *apply_setting(struct catalog_subject *s, int32_t slot, json_t *value)
{
    if (value && slot == CATALOG_MODE && !ox_json_text(value, "mode"))
        return "its value has no mode";
    OX_JSON_MEMBERS(value, name, member)
        if (json_is_null(member))
            json_object_del(value, name);
    json_object_del(value, "subject");
    json_object_del(value, "offset");
    json_object_del(value, "ts");
    json_t **setting = slot == CATALOG_MODE ? &s->mode : &s->config;
    json_decref(*setting);
    *setting = json_incref(value);
    return NULL;
}

static const char *apply_slot(struct ox_catalog *c, const char *subject, int32_t slot,
                              const struct ox_catalog_record *r, json_t *value)
{
    struct catalog_subject *s = catalog_get_subject(c, subject);
    const char *why = "its value is not a JSON object";
    if (value || !r->value)
        why = slot > 0 ? apply_version(c, s, slot, value) : apply_setting(s, slot, value);
    apply_key(c, s, slot, r, why != NULL);
    catalog_release_subject(c, s);
    return why;
}

// Redpanda deletes every version, whatever its record says.
static void apply_delete(struct ox_catalog *c, const char *subject, const json_t *key, const json_t *value)
{
    const struct catalog_subject *s = catalog_find_subject(c, subject);
    json_int_t last = catalog_member(key, "seq") ? INT32_MAX : ox_json_int_or(value, "version", INT32_MAX);
    for (size_t i = 0; s && i < s->count && s->versions[i]->number <= last; i++)
        catalog_set_deleted(c, s->versions[i], true);
}

static void clear_subject(struct ox_catalog *c, const struct catalog_subject *s)
{
    for (size_t i = s ? s->count : 0; i-- > 0;)
        if (s->versions[i]->is_deleted)
            catalog_remove_version(c, s->versions[i]);
}

// Removes the soft-deleted versions of a subject, of a context, or of all subjects.
static void apply_clear(struct ox_catalog *c, const char *scope)
{
    size_t len = catalog_context_len(scope);
    if (scope[len]) {
        clear_subject(c, catalog_find_subject(c, scope));
        return;
    }
    OX_MAP_EACH_OF(&c->subjects, struct catalog_subject, node, s)
        if (strncmp(s->name, scope, len) == 0)
            clear_subject(c, s);
}

static const char *apply_by_type(struct ox_catalog *c, const struct ox_catalog_record *r, const json_t *key, json_t *value)
{
    const char *type = ox_json_text(key, "keytype"), *subject = ox_json_text_or(key, "subject", "");
    if (strcmp(type, "SCHEMA") == 0) {
        if (!ox_json_text(key, "subject") || !catalog_is_int32(json_object_get(key, "version"), 1))
            return "its key has no valid subject and version";
        return apply_slot(c, subject, (int32_t)ox_json_int(key, "version"), r, value);
    }
    if (strcmp(type, "CONFIG") == 0)
        return apply_slot(c, subject, CATALOG_CONFIG, r, value);
    if (strcmp(type, "MODE") == 0)
        return apply_slot(c, subject, CATALOG_MODE, r, value);
    if (!r->value) {
        if (strcmp(type, "CONTEXT") == 0)
            json_object_del(c->contexts, ox_json_text_or(key, "context", "."));
        return NULL;
    }
    if (!value)
        return "its value is not a JSON object";
    if (strcmp(type, "DELETE_SUBJECT") == 0)
        apply_delete(c, subject, key, value);
    else if (strcmp(type, "CLEAR_SUBJECT") == 0)
        apply_clear(c, subject);
    else if (strcmp(type, "CONTEXT") == 0)
        json_object_set_new(c->contexts, ox_json_text_or(key, "context", "."), json_true());
    else
        return strcmp(type, "ASSOC") == 0 ? "associations are not supported" : "its keytype is unknown";
    return NULL;
}

static const char *apply_record(struct ox_catalog *c, int64_t offset, const struct ox_catalog_record *r)
{
    json_auto_t *key = catalog_parse(r->key, r->key_len, RECORD_VALUES_MAX);
    if (ox_json_text_is(key, "keytype", "NOOP"))
        return NULL;
    json_auto_t *value = r->value ? catalog_parse(r->value, r->value_len, RECORD_VALUES_MAX) : NULL;
    // Users' records may have this id even if this record is not applied.
    if (catalog_is_int32(json_object_get(value, "id"), 0))
        ox_catalog_reserve(c, (int32_t)ox_json_int(value, "id"));
    if (!r->key || !ox_json_text(key, "keytype") || memchr(r->key, 0, r->key_len))
        return "its key is not a JSON object with a keytype";

    // `seq` is the offset that a Redpanda node expected. If another write came first, the record is void.
    json_int_t seq = r->value ? ox_json_int_or(key, "seq", offset) : offset;
    if (seq > offset)
        return "its seq is above its offset, so Redpanda's topic was copied without its offsets";
    c->stats.out_of_sequence += seq < offset;
    return seq < offset ? NULL : apply_by_type(c, r, key, value);
}

const char *ox_catalog_apply(struct ox_catalog *c, int64_t offset, const struct ox_catalog_record *record)
{
    struct ox_catalog_record r = *record;
    r.key_len = r.key ? r.key_len : 0;
    r.value = r.value_len > 0 ? r.value : NULL; // Redpanda reads an empty value as a tombstone
    const char *why = apply_record(c, offset, &r);
    c->stats.unreadable += why != NULL;
    return why;
}
