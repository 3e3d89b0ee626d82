// data.h - the APIs that partition leaders serve: Produce, Fetch, ListOffsets, OffsetForLeaderEpoch, DeleteRecords and
// DescribeProducers.
#ifndef KAFKA_DATA_DATA_H
#define KAFKA_DATA_DATA_H

#include "kafka/server/server.h"

extern const struct ox_kafka_service ox_kafka_data_service;

#endif
