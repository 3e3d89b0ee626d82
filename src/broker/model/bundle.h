// bundle.h - bundles: the ranges of topic name hashes (ox_topic_name_hash) into which a namespace is cut.
//
// `policies` is the JSON of a namespace's policies or of its local policies. Both list the ranges as
// {"bundles": {"boundaries": ["0x00000000", ..., "0xffffffff"], "numBundles": N}}. It is borrowed and may be NULL.
#ifndef BROKER_MODEL_BUNDLE_H
#define BROKER_MODEL_BUNDLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

#define OX_BUNDLE_NAME_BYTES sizeof "0x00000000_0xffffffff"
#define OX_BUNDLE_ALL ((struct ox_bundle){0, UINT32_MAX})

struct json_t;

// The hashes from `low` up to, but not including, `high`. The last bundle of a namespace includes UINT32_MAX.
struct ox_bundle {
    uint32_t low, high;
};

// True if the hash is in the bundle.
bool ox_bundle_holds(struct ox_bundle bundle, uint32_t hash);
// Writes the bundle's name, such as "0x40000000_0x80000000", and returns `name`.
char *ox_bundle_format(struct ox_bundle bundle, char name[OX_BUNDLE_NAME_BYTES]);
// The reverse of ox_bundle_format. False for any other spelling and for an empty range.
bool ox_bundle_parse(const char *name, struct ox_bundle *ret) OX_CHECKED;

// The policies whose bundles apply: the local policies if they list any, otherwise those of the namespace.
const struct json_t *ox_bundles_in_force(const struct json_t *policies, const struct json_t *local_policies);
// The number of bundles.
size_t ox_bundles_count(const struct json_t *policies);
// The bundle at an index. False if there is none.
bool ox_bundles_at(const struct json_t *policies, size_t index, struct ox_bundle *ret) OX_CHECKED;
// The index of the last bundle that begins at or before the hash, or 0.
size_t ox_bundles_index(const struct json_t *policies, uint32_t hash);
// The bundle that holds the hash. False if the boundaries are missing or damaged.
bool ox_bundles_find(const struct json_t *policies, uint32_t hash, struct ox_bundle *ret) OX_CHECKED;
// True if exactly this range is one of the bundles.
bool ox_bundles_contain(const struct json_t *policies, struct ox_bundle bundle);
// Adds boundaries, given in any order. It ignores those that exist, and does nothing to policies without bundles.
void ox_bundles_split(struct json_t *policies, const uint32_t *boundaries, size_t count);
// Finds the boundary that puts half of a bundle's topics on each side. Sorts `hashes`. False if there is none.
bool ox_bundle_median(struct ox_bundle bundle, uint32_t *hashes, size_t count, uint32_t *ret) OX_CHECKED;

#endif
