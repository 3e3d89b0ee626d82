// keeping.h - the settings that decide what is kept by default, and which of two values keeps more. No I/O.
#ifndef OXBOWD_SETTINGS_KEEPING_H
#define OXBOWD_SETTINGS_KEEPING_H

#include <jansson.h>

#include "base/kv.h"
#include "oxbowd/config/config.h"

enum keeping_setting {
    KEEPING_KAFKA_MS,
    KEEPING_KAFKA_BYTES,
    KEEPING_KAFKA_CLEANUP,
    KEEPING_KAFKA_OFFSETS,
    KEEPING_KAFKA_IDS,
    KEEPING_PULSAR_MINUTES,
    KEEPING_PULSAR_MB,
    KEEPING_TTL,
    KEEPING_SUBSCRIPTIONS,
    KEEPING_NULL_KEYS,
    KEEPING_INACTIVE,
    KEEPING_INACTIVE_MODE,
    KEEPING_INACTIVE_SECONDS,
    KEEPING_INACTIVE_PARTITIONS,
    KEEPING_QUOTA, // this one and all later ones count only on a broker that evicts backlogs
    KEEPING_QUOTA_POLICY,
    KEEPING_QUOTA_BYTES,
    KEEPING_QUOTA_SECONDS,
    KEEPING_COUNT,
};

// One broker's values. Settings that keep the same have the same value, such as any two limits of 0 or less on a TTL.
struct keeping {
    int64_t values[KEEPING_COUNT];
};

// The values of a valid configuration.
struct keeping keeping_of(const struct ox_config *c);
// An object with the text of each setting by its name. The caller owns it.
json_t *keeping_encode(const struct keeping *k);
// Reads such an object, which may have other members too. A missing setting has its default. False if one is not valid.
bool keeping_decode(const json_t *settings, struct keeping *ret) OX_CHECKED;

// Gives `k` each value of `other` that keeps more. Of two cleanup policies, it takes only what both remove.
void keeping_merge(struct keeping *k, const struct keeping *other);
// Gives `k` the value of `own` for each setting that `dynamic` names, because those apply to all brokers.
void keeping_override(struct keeping *k, const struct keeping *own, const struct ox_kv *dynamic);
// A copy of `c` with these values. It borrows its strings from `c`, and must not be freed.
struct ox_config keeping_apply(const struct keeping *k, const struct ox_config *c);

// True if the default backlog quota deletes messages.
bool keeping_evicts(const struct keeping *k);
// True if Pulsar's default retention keeps anything.
bool keeping_retains(const struct keeping *k);
// The static name of a setting.
const char *keeping_name(enum keeping_setting setting);
// The text of one value. The caller owns it.
json_t *keeping_text(const struct keeping *k, enum keeping_setting setting);

#endif
