// group_rewind.h - lowers the committed offsets that lie beyond the point at which a partition is truncated.
#ifndef KAFKA_MIRROR_SYNC_GROUP_REWIND_H
#define KAFKA_MIRROR_SYNC_GROUP_REWIND_H

#include "broker/core/peer.h"
#include "kafka/server/server.h"

// Lowers the committed and pending offsets of all local groups in one partition to `offset`, and makes their members
// join again unless that is INT64_MAX. The topic's name is borrowed for the call.
// Errors: those of a group coordinator that is unavailable.
void ox_kafka_rewind_groups(struct ox_kafka *k, struct ox_op *op, const char *topic, struct ox_kafka_uuid id,
                            int32_t partition, int64_t offset);

// The request that does it for one state log of the group coordinator; its context is the struct ox_kafka. The
// arguments are log, topic, id (of the topic), partition and offset.
// Errors: INVALID, TOPIC_FENCED (the coordinator is unavailable), SHUTDOWN.
extern const struct ox_peer_service ox_mirror_rewind_offsets;

#endif
