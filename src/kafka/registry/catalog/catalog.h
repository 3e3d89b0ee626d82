// catalog.h - the subjects, schemas, configs and modes that the records of `_schemas` describe, in memory.
#ifndef KAFKA_REGISTRY_CATALOG_CATALOG_H
#define KAFKA_REGISTRY_CATALOG_CATALOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct ox_catalog;

// One record of the topic. Neither text needs a terminator.
struct ox_catalog_record {
    const char *key; // may be NULL
    size_t key_len;
    const char *value; // NULL in a tombstone
    size_t value_len;
    const char *user; // whose budget it uses, or NULL
};

struct ox_catalog_stats {
    size_t subjects;          // with a version that is not soft-deleted
    size_t versions;          // including soft-deleted ones
    size_t schemas;           // distinct ids
    int32_t highest_id;       // ever applied or reserved, in any context; 0 at first
    uint64_t unreadable;      // records that could not be applied
    uint64_t out_of_sequence; // records of a Redpanda node that lost a race, which Redpanda skips too
};

// An empty catalog.
struct ox_catalog *ox_catalog_new(void);
// Frees it. NULL is allowed.
void ox_catalog_free(struct ox_catalog *catalog);
// Applies the record at `offset`, and copies what it keeps. Records must come in the log's order. Returns NULL, or a
// static text that says why the record is unreadable. A record with the keytype NOOP changes nothing.
const char *ox_catalog_apply(struct ox_catalog *catalog, int64_t offset, const struct ox_catalog_record *record);
// Raises the highest id to `id`, if it is lower. New schemas of every context get ids above it.
void ox_catalog_reserve(struct ox_catalog *catalog, int32_t id);
// Stored by 0.4.0: says that this release has served the ids below `id`, which keep their message indexes.
void ox_catalog_inherit(struct ox_catalog *catalog, int64_t id);
// Whether the records' user, with them, leaves as much of `budget_bytes` free as it uses.
bool ox_catalog_has_room(const struct ox_catalog *catalog, const struct ox_catalog_record *records, size_t count,
                         uint64_t budget_bytes);
// The current statistics. Borrowed.
const struct ox_catalog_stats *ox_catalog_get_stats(const struct ox_catalog *catalog);

#endif
