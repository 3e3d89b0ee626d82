// data.h - the APIs that partition leaders serve: Produce, Fetch, ListOffsets, OffsetForLeaderEpoch, DeleteRecords and
// DescribeProducers.
#ifndef KAFKA_DATA_DATA_H
#define KAFKA_DATA_DATA_H

#include "kafka/server/server.h"

extern const struct ox_kafka_service ox_kafka_data_service;

// From now on, `note` gets the rack (borrowed) of each consumer that states one and receives records. Call it after
// ox_kafka_listen.
void ox_kafka_watch_racks(struct ox_kafka *k, void (*note)(struct ox_shard *sh, const char *rack));

#endif
