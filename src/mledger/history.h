// history.h - what keeps a log's list of ledgers within its node (docs/design/0062-long-histories.md).
#ifndef MLEDGER_HISTORY_H
#define MLEDGER_HISTORY_H

#include "mledger/mledger.h"

// Pulsar's defaults for a rollover. They apply while the setting is 0; any other value binds every log exactly.
#define OX_ML_DEFAULT_ENTRIES 50000U
#define OX_ML_DEFAULT_BYTES (UINT64_C(2048) << 20U)
#define OX_ML_DEFAULT_AGE_NS (14400 * OX_SEC)

#define OX_ML_USAGE_WARNING 0.75
#define OX_ML_USAGE_REMEDY "shorten the topic's retention, or delete its oldest records"
#define OX_ML_AT_LIMIT_TEXT "the topic's list of ledgers has reached its limit: " OX_ML_USAGE_REMEDY

// When a ledger is replaced.
struct ox_ml_limits {
    uint64_t entries, bytes, age_ms;
};

// The limits for the log's open ledger: those given, or in a long log 1/256 of the log if that is more.
struct ox_ml_limits ox_ml_grow_limits(const struct ox_mledger *ml, struct ox_ml_limits limits);

// The size of the log's node, as a share of its limit.
double ox_ml_usage(const struct ox_mledger *ml);
// True if clients must not append. The node still has room for loads, snapshots and trims.
static inline bool ox_ml_is_at_limit(const struct ox_mledger *ml)
{
    return ox_ml_usage(ml) >= 1;
}
// The open log with the highest usage, or NULL if none is open. Borrowed.
const struct ox_mledger *ox_ml_find_fullest(const struct ox_ml_factory *f);

#endif
