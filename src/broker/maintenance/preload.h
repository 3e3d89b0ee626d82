// preload.h - loads the topics that have subscriptions, after the start and after a change of owner, in the background.
//
// Only loaded topics report their backlog in the metrics and expire their messages. Without this, a topic whose
// consumers are down would do neither after a restart. The logs of the extension (core/extension.h) are
// handed to it for a slower load.
#ifndef BROKER_MAINTENANCE_PRELOAD_H
#define BROKER_MAINTENANCE_PRELOAD_H

#include "broker/core/shard.h"

// Schedules the preload, if config.preload is set. sh->maintenance.preload is not NULL until it is over.
void preload_start(struct ox_shard *sh);
// Schedules another preload, because this broker has taken a bundle over or regained its lease.
void ox_preload_again(struct ox_shard *sh);
// Ends it. The shard's stop waits for the operations in flight.
void preload_stop(struct ox_shard *sh);
// Starts a scheduled preload now. Returns how long it is worth parking on sh->maintenance.preloaded: a few seconds from
// the preload's start at most, and 0 once it is over.
uint64_t ox_preload_hurry(struct ox_shard *sh);

#endif
