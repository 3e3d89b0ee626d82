// extension.h - attaches Kafka's partitions and their entry format to a broker.
#ifndef KAFKA_LOG_EXTENSION_H
#define KAFKA_LOG_EXTENSION_H

#include "broker/core/extension.h"

// For ox_shard.extension. It is needed whether or not the Kafka port is open.
extern const struct ox_log_extension ox_kafka_log_extension;

// For the `load` hook of a feature that was registered later: the topic's partition, or NULL if it has none.
struct ox_partition *ox_partition_find_loading(const struct ox_topic *t);

#endif
