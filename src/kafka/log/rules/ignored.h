// ignored.h - the policies that bind only Pulsar's clients, and what to use for Kafka's clients instead.
#ifndef KAFKA_LOG_RULES_IGNORED_H
#define KAFKA_LOG_RULES_IGNORED_H

#include "broker/model/policies.h"

struct ox_ignored_policy {
    const char *settings; // how the names of the broker's settings for it begin
    const char *warning;  // what Kafka clients do instead, and the remedy
};
#define OX_IGNORED_POLICY_COUNT 15u
extern const struct ox_ignored_policy ox_ignored_policies[OX_IGNORED_POLICY_COUNT];

// Bit i is set if the values ask for what ox_ignored_policies[i] describes.
uint32_t ox_ignored_policies_of(const struct ox_policies *p);
// Likewise, but without the policies that are on by default, because nobody may have asked for those.
uint32_t ox_ignored_policies_chosen(const struct ox_policies *p);

#endif
