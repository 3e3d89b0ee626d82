// subjects.h - the catalog's contents and indexes. All pointers are borrowed, until the next record is applied.
#ifndef KAFKA_REGISTRY_CATALOG_SUBJECTS_H
#define KAFKA_REGISTRY_CATALOG_SUBJECTS_H

#include "kafka/registry/catalog/catalog.h"
#include "kafka/registry/catalog/schema.h"

// A slot is what a key addresses in a subject: a version by its number, or one of these settings.
enum { CATALOG_CONFIG = -1, CATALOG_MODE = -2 };

// A key whose last record has a value. One slot has several if several kinds of registry have written it.
struct catalog_key {
    int32_t slot;
    bool is_unreadable;
    char *text;
    json_t *account; // its user's member of `accounts`, or NULL
    size_t bytes;    // charged to that
};

struct catalog_version {
    struct catalog_subject *subject;
    struct catalog_schema *schema;
    int32_t number;
    bool is_deleted;     // soft-deleted
    struct ox_link link; // in the schema's `versions`
};

// A subject exists here as long as anything mentions it, so it may have no versions.
struct catalog_subject {
    char *name;                        // "" has the global settings, and ":.eu:" those of a context
    struct catalog_version **versions; // ascending
    size_t count, cap;
    size_t live_count;        // versions that are not soft-deleted
    json_t *config, *mode;    // the stored values without `subject`, or NULL
    struct ox_list referrers; // struct catalog_reference
    struct catalog_key *keys; // ascending by slot
    size_t key_count, key_cap;
    struct ox_map_node node;
};

struct ox_catalog {
    struct ox_map subjects, ids, guids;
    struct catalog_subject **sorted; // see catalog_get_sorted; NULL if it is out of date
    json_t *contexts;                // has a member such as ".eu" for each CONTEXT record
    struct ox_catalog_stats stats;
    json_t *accounts;       // the bytes that each user's records take
    uint64_t charged_bytes; // their sum

    int64_t inherited_below; // see ox_catalog_inherit
};

// The subject of this name, or NULL.
struct catalog_subject *catalog_find_subject(const struct ox_catalog *c, const char *name);
// All subjects in the order of their names, followed by NULL.
struct catalog_subject *const *catalog_get_sorted(struct ox_catalog *c);
// A version, also a soft-deleted one, or NULL. The number -1 finds the latest live one. `s` may be NULL.
struct catalog_version *catalog_find_version(const struct catalog_subject *s, int32_t number);
// The number after the highest version of a subject, including unreadable ones. `s` may be NULL.
int64_t catalog_next_number(const struct catalog_subject *s);
// True if the version's record has a user. An imported one has none, and neither has one of another registry.
bool catalog_is_charged(const struct catalog_version *v);
// The schema with this id in the context of `subject`, or NULL.
struct catalog_schema *catalog_find_id(const struct ox_catalog *c, const char *subject, int32_t id);
// The first schema with this id in any context, or NULL. With `after`, the next such schema.
struct catalog_schema *catalog_next_with_id(const struct ox_catalog *c, int32_t id, const struct catalog_schema *after);
// Likewise for a GUID.
struct catalog_schema *catalog_next_with_guid(const struct ox_catalog *c, struct catalog_digest guid,
                                              const struct catalog_schema *after);

// For the replay: the subject of this name, which is created if necessary.
struct catalog_subject *catalog_get_subject(struct ox_catalog *c, const char *name);
// For the replay: frees the subject if nothing mentions it.
void catalog_release_subject(struct ox_catalog *c, struct catalog_subject *s);
// For the replay: adds or replaces a version. The catalog takes its own reference count of `schema`.
void catalog_put_version(struct ox_catalog *c, struct catalog_subject *s, int32_t number, struct catalog_schema *schema,
                         bool is_deleted);
// For the replay: sets whether a version is soft-deleted.
void catalog_set_deleted(struct ox_catalog *c, struct catalog_version *v, bool is_deleted);
// For the replay: frees a version, and its schema if no other version has it.
void catalog_remove_version(struct ox_catalog *c, struct catalog_version *v);

#endif
