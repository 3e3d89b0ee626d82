// partition_count.h - how many partitions the partitioned topics of the cluster have, for maxPartitionsPerCluster.
//
// The number is not stored. A broker adds up the counts in the metadata store when it is about to create partitions,
// uses the sum for a while, and adds its own changes to it. Brokers that create topics at the same time can therefore
// exceed the limit together, until each has counted again.
#ifndef BROKER_CATALOG_PARTITION_COUNT_H
#define BROKER_CATALOG_PARTITION_COUNT_H

#include "broker/core/shard.h"

// Completes `op` once the sum is recent enough. Errors: those of the metadata store.
void partition_count_refresh(struct ox_shard *sh, struct ox_op *op);
// Reserves partitions that are about to be created. False, with a warning, if the cluster would exceed its limit.
bool partition_count_reserve(struct ox_shard *sh, uint32_t partitions, const char *topic);
// Ends a reservation. `created` says whether the partitions exist now.
void partition_count_settle(struct ox_shard *sh, uint32_t partitions, bool created);
// Subtracts the partitions of a deleted topic.
void partition_count_subtract(struct ox_shard *sh, uint32_t partitions);

#endif
