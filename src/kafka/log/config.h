// config.h - the Kafka topic configs that a partition enforces. The front end validates them before it stores them.
#ifndef KAFKA_LOG_CONFIG_H
#define KAFKA_LOG_CONFIG_H

#include "broker/core/topic.h"
#include "kafka/log/mirrored.h"

struct log_config {
    bool managed;                          // Kafka created the topic
    bool deletes, compacts;                // cleanup.policy
    bool append_time;                      // message.timestamp.type
    int codec;                             // compression.type, as in struct ox_krules
    int64_t retention_ms, retention_bytes; // negative: no limit
    int64_t segment_ms, segment_bytes;
    int64_t message_bytes_max;
    int64_t before_ms_max, after_ms_max; // how far a timestamp may be from the broker's clock
    int64_t delete_retention_ms, lag_ms_min, lag_ms_max;
    double dirty_ratio_min;
    struct ox_mirror_mark mirror;
};

// Reads a topic's configs into *ret. Errors: CORRUPT, those of the metadata store.
void log_config_read(struct ox_topic *t, struct ox_op *op, struct log_config *ret, bool cached);

#endif
