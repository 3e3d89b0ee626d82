// schema.h - a schema with its references, metadata and rules, as a record or a request gives it.
#ifndef KAFKA_REGISTRY_CATALOG_SCHEMA_H
#define KAFKA_REGISTRY_CATALOG_SCHEMA_H

#include "base/encoding/json.h"
#include "base/list.h"
#include "base/map.h"
#include "schema/formats/core/source.h"

#define CATALOG_VERSION_PROPERTY "confluent:version"

struct catalog_digest {
    uint8_t bytes[16];
};

// An entry of a map in which several entries can have one key. Only the first of them is mapped.
struct catalog_chain {
    struct ox_map_node node;
    const void *key;
    struct catalog_chain *next;
};

struct catalog_reference {
    char *name;
    char *subject; // with its context
    int32_t version;
    struct catalog_schema *referrer;
    struct ox_link link; // in the subject's `referrers`
};

// A task may read the first group of members, which never change, while another thread changes the catalog.
struct catalog_schema {
    char *context; // ":.eu:", or "" for the default context
    char *type;    // possibly one that Oxbow cannot parse
    char *text;
    size_t text_len;
    char *members; // a JSON object with `references`, `metadata`, `ruleSet` and `md5`, or NULL if it would be empty
    struct catalog_reference *references;
    size_t reference_count;
    int32_t id;
    int32_t stated_version; // CATALOG_VERSION_PROPERTY, or 0
    bool has_metadata;
    enum ox_format_counting counting; // of a request's sender
    struct catalog_digest guid;
    struct catalog_digest text_digest;
    struct catalog_digest references_digest; // independent of their order
    struct catalog_digest contract_digest;   // of the metadata and rules, without CATALOG_VERSION_PROPERTY

    _Atomic size_t refs;
    struct catalog_chain by_id, by_guid;
    struct ox_list versions;   // struct catalog_version
    struct match_cache *cache; // one allocation of api/match.c, or NULL
};

// Parses a record's value or a request's body, several times faster than jansson.
// Returns NULL unless it is a JSON object with at most about `values_max` values.
json_t *catalog_parse(const char *text, size_t len, size_t values_max);

// The schema that `value` describes for `subject`, with one reference count. NULL if a member has the wrong type.
struct catalog_schema *catalog_schema_new(const char *subject, const json_t *value);
// Adds a reference count, and returns the schema.
struct catalog_schema *catalog_schema_ref(struct catalog_schema *schema);
// Releases a reference count. *schema may be NULL.
void catalog_schema_unref(struct catalog_schema **schema);
// True if both have the same context, type, text, references, metadata and rules.
bool catalog_schema_equal(const struct catalog_schema *a, const struct catalog_schema *b);
// A new object with the schema's `members`.
json_t *catalog_schema_dup_members(const struct catalog_schema *schema);
// The name of a member of `metadata` or `rules` that is unknown or has the wrong type, or NULL. Both may be NULL.
const char *catalog_contract_find_fault(const json_t *metadata, const json_t *rules);

// The MD5 of the bytes.
struct catalog_digest catalog_digest_of(const void *data, size_t len);
// True if both are the same.
bool catalog_digest_equal(struct catalog_digest a, struct catalog_digest b);
// The length of the context at the start of a subject: 5 for ":.eu:orders", and 0 for "orders".
size_t catalog_context_len(const char *subject);
// A copy of `subject` in the context of `parent`, unless it names its own. The default context gets no prefix.
char *catalog_qualify(const char *parent, const char *subject);
// A member that is not JSON's null, or NULL. Borrowed.
json_t *catalog_member(const json_t *object, const char *name);
// True if the value is an integer from `min` to INT32_MAX.
bool catalog_is_int32(const json_t *value, int32_t min);

#endif
