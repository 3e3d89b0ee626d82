// groups.h - the group coordinator: classic, KIP-848 and share groups, and their offsets.
#ifndef KAFKA_GROUPS_GROUPS_H
#define KAFKA_GROUPS_GROUPS_H

#include "kafka/state/coordinator.h"
#include "wire/records/batch.h"

// Ends a transaction in one partition of __consumer_offsets: its offsets become visible or are dropped. Repeating it is
// harmless. A group's partition is ox_state_partition(group id). op.err is always OK.
struct ox_kafka_groups_marker {
    struct ox_op op;
    int32_t partition;        // in
    struct ox_kmarker marker; // in
    bool bumped;              // in: the marker has a higher epoch than the transaction that it ends (KIP-890)
    // result: NONE (durable), NOT_LEADER_OR_FOLLOWER (find the owner and retry), UNKNOWN_TOPIC_OR_PARTITION,
    // INVALID_PRODUCER_EPOCH or TRANSACTION_COORDINATOR_FENCED (a newer marker or write has been seen)
    enum ox_kafka_error error;
    struct ox_kafka_task task; // private
};
// Starts the operation.
void ox_kafka_groups_marker(struct ox_kafka *k, struct ox_kafka_groups_marker *m);

extern const struct ox_kafka_service ox_kafka_groups_service;
// The requests of share groups, which the same coordinator serves.
extern const struct ox_kafka_service ox_kafka_share_groups_service;

#endif
