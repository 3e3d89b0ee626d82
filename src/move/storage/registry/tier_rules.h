// tier_rules.h - the stored rules of the cold tier, and what they mean for one log. All functions are pure.
//
// One node holds all rules, so that one read gives a consistent view:
//
//   /oxbow/tiers   {"rules": {KEY: RULE, ...}}
//
// KEY is TIER_CLUSTER, "tenant/namespace", or the log name of a topic or partition. Every member of a RULE is optional:
//
//   name                         the namespace or topic, as users write it
//   storage                      the name of the cold storage
//   afterMs, sizeBytes, keepMs   the operator's limits (struct ox_tier_limits)
//   pulsar                       an object with the same three, set through Pulsar's offload policies
//   offloadBefore                Pulsar's offload command has asked for the ledgers below this id
//   offloadError                 why one of those could not be moved
//
// Unknown members are preserved, so a later version can add some. The node stays when its last rule is removed, which
// tells the leader that ledgers may have to come back.
#ifndef MOVE_STORAGE_REGISTRY_TIER_RULES_H
#define MOVE_STORAGE_REGISTRY_TIER_RULES_H

#include <string.h>

#include "move/storage/core/storage_int.h"
#include "move/storage/tier.h"

#define TIER_RULES_PATH "/oxbow/tiers"
#define TIER_CLUSTER "*"
#define TIER_KEEP_MS (INT64_C(4) * 3600 * 1000) // unless a rule says otherwise

// What applies to one log or namespace.
struct tier_policy {
    const char *storage;          // borrowed from the rules; NULL: none is named
    struct ox_tier_limits limits; // none of them is OX_TIER_UNSET
    int64_t offload_before;       // -1: none
};

// Parses the node. Returns the whole object, which the caller owns, or NULL if it is damaged.
json_t *tier_node_parse(struct ox_buf value);
// The rules as last read or written, borrowed; NULL if there is no node.
json_t *tier_rules(const struct ox_storage *st);
// True if a rule, or its member "pulsar", has an age or a size.
bool tier_has_limits(const json_t *rule);
// The policy of a key. The most specific rule with an age or size gives both. For one name, the operator's limits come
// before `kafka` (which may be NULL), and those before Pulsar's. Storage and delay are each inherited on their own.
struct tier_policy tier_policy_of(const json_t *rules, const char *key, const struct ox_tier_limits *kafka);
// The name of a rule that names this storage, or NULL. Borrowed from the rules.
const char *tier_rule_user(const json_t *rules, const char *storage);
// True if the cold tier has moved a ledger to where it is, and its rule still names that storage. A switch leaves it.
bool tier_holds(const struct ox_storage *st, const char *log, const struct ox_ml_found *f);
// True if the cold tier has moved a ledger to where it is.
static inline bool tier_is_cold(const struct ox_ml_found *f)
{
    return f->tier && strcmp(f->tier, f->place) == 0;
}

#endif
