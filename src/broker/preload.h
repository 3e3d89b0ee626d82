// preload.h - loads the topics that have subscriptions, once after the start and in the background.
//
// Only loaded topics report their backlog in the metrics and expire their messages. Without this, a topic whose
// consumers are down would do neither after a restart.
#ifndef BROKER_PRELOAD_H
#define BROKER_PRELOAD_H

#include "broker/core/shard.h"

// Schedules the preload, if config.preload is set. sh->preload is not NULL until it is over.
void preload_start(struct ox_shard *sh);
// Ends it. If operations are in flight, shard_quieter is called after the last.
void preload_stop(struct ox_shard *sh);
// Starts a scheduled preload now. True while it is worth waiting for: until it is over, for a few seconds at most.
bool ox_preload_hurry(struct ox_shard *sh);

#endif
