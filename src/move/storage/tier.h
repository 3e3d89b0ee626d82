// tier.h - the cold tier: rules that send the older ledgers of a cluster, namespace or topic to another storage.
//
// A name is "tenant/namespace", "persistent://tenant/namespace/topic" (which includes its partitions), or NULL for the
// whole cluster. Strings and structs are borrowed for the call. The leader carries the rules out in the background.
#ifndef MOVE_STORAGE_TIER_H
#define MOVE_STORAGE_TIER_H

#include "move/storage/storage.h"

#define OX_TIER_NEVER INT64_C(-1)
#define OX_TIER_UNSET INT64_C(-2) // a less specific rule decides

struct ox_tier_limits {
    int64_t after_ms;   // a ledger goes once it has been closed for this long
    int64_t size_bytes; // or once it and the newer ledgers of its partition are larger than this
    int64_t keep_ms;    // the copy that it leaves behind is deleted after this time
};
#define OX_TIER_NO_LIMITS ((struct ox_tier_limits){OX_TIER_UNSET, OX_TIER_UNSET, OX_TIER_UNSET})

// Sets or replaces a rule, and answers with it, plus a `warning` if the name's data is written to that storage.
// Errors: INVALID (name), NOT_FOUND (namespace or topic), NO_PLACE,
// PLACE_CLOSED, CONFLICT (a broker is too old or cannot write to the storage, or the rules are too large), those of the
// metadata store.
void ox_storage_tier_set(struct ox_storage *st, struct ox_storage_call *c, const char *name, const char *storage,
                         const struct ox_tier_limits *limits);
// Removes a rule with Pulsar's thresholds and offload requests for that name. Ledgers that no other rule keeps in the
// cold storage come back. Errors: INVALID, NOT_FOUND (there is no such rule), those of the metadata store.
void ox_storage_tier_remove(struct ox_storage *st, struct ox_storage_call *c, const char *name);
// Answers {rules: [...], progress}. A rule is as in registry/tier_rules.h. `progress` is null or {waitingFor} until
// the leader has finished a pass, and then {checkedAt, coldLedgers, coldBytes, pendingLedgers, pendingBytes, returningLedgers,
// retainedCopies, retainedBytes, waitingFor?, failures: [{topic, ledger, reason}]}.
void ox_storage_tiers(struct ox_storage *st, struct ox_storage_call *c);

// ---- Pulsar's offload commands. They name no storage, so they take effect only where a rule does.

// Applies a change of Pulsar's offload policies. `changes` has some of afterMs, sizeBytes and keepMs, and null removes
// one. Answers {storage, overruled}: storage is null if no rule names one, and then nothing is stored. `overruled` is
// true if the name's own rule has limits, which take precedence. Errors: CONFLICT, those of the metadata store.
void ox_storage_tier_thresholds(struct ox_storage *st, struct ox_storage_call *c, const char *name, json_t *changes);
// Asks for the ledgers of a topic or partition below an id to go to the cold storage. Answer and errors: as above.
void ox_storage_offload(struct ox_storage *st, struct ox_storage_call *c, const char *topic, int64_t before);
// The last such request for a log. The strings are borrowed until control returns to the loop.
struct ox_offload {
    const char *storage; // NULL: no rule names one
    int64_t before;      // -1: there was no request
    const char *error;   // why one of its ledgers could not be moved, or NULL
};
struct ox_offload ox_storage_offload_get(const struct ox_storage *st, const char *log);

// ---- what only higher modules know about a topic

struct ox_tier_topic {
    struct ox_op op;             // Errors: CORRUPT, those of the metadata store
    const char *log;             // in, borrowed until done
    bool exempt;                 // result: it is a system topic, whose ledgers stay where they are written
    struct ox_tier_limits kafka; // result: from its Kafka configs; left alone if they set none
};
// Supplied by the program.
struct ox_tier_topics {
    // Begins t->op and fills in the results.
    void (*describe)(struct ox_tier_topics *topics, struct ox_tier_topic *t);
};

#endif
