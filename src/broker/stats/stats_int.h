// stats_int.h - statistics, for this folder and for shard.c.
#ifndef BROKER_STATS_STATS_INT_H
#define BROKER_STATS_STATS_INT_H

#include "broker/core/topic_int.h"

// Frees a topic's statistics.
extern const struct ox_topic_hooks stats_hooks;

// Register and remove the broker's metrics.
void shard_stats_init(struct ox_shard *sh);
void shard_stats_fini(struct ox_shard *sh);
// Computes the rates of a topic and its clients at the end of an interval.
void topic_tick(struct ox_topic *t, double seconds);

#endif
