// tier.h - removes the rules of the cold tier together with their topic, so that a topic created later starts without.
#ifndef BROKER_POLICY_TIER_H
#define BROKER_POLICY_TIER_H

#include "broker/core/hooks.h"
#include "broker/core/shard.h"
#include "broker/model/topic_name.h"

// Removes the tier rules of a topic, partitioned topic or partition. The factory must have a forget_tier.
// Errors: CORRUPT, those of the metadata store.
void topic_tier_forget(struct ox_shard *sh, struct ox_op *op, const struct ox_topic_name *name);
// Calls that when a topic is purged.
extern const struct ox_topic_hooks tier_hooks;

#endif
