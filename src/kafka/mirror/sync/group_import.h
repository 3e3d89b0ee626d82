// group_import.h - stores offsets of the source's groups, on the broker that coordinates those groups here.
#ifndef KAFKA_MIRROR_SYNC_GROUP_IMPORT_H
#define KAFKA_MIRROR_SYNC_GROUP_IMPORT_H

#include "broker/core/peer.h"
#include "kafka/mirror/sync/sync.h"

struct imported_offset {
    const char *group, *metadata; // UTF-8
    const struct ox_mirror_sync_topic *topic;
    int32_t partition;
    int64_t offset;        // within the copy
    int64_t source_offset; // as the group has committed it
    // -1, unless it is too early to raise the group's offset. A group that has none then gets this one, because its
    // auto.offset.reset could skip records.
    int64_t fallback;
    bool changed;   // for the caller
    bool unrelayed; // result: the group here did not know source_offset, so it was not committed through this cluster
    unsigned lists; // result, added to: a bit for each enum ox_mirror_group_list that names the group
};

// Errors: INVALID, TOPIC_FENCED (the coordinator is unavailable), SHUTDOWN, those of ox_peer_call_service.
struct group_import {
    struct ox_op op;
    struct imported_offset *offsets; // in and result: their groups share a state log
    size_t count, cap;               // in
    uint64_t read_ns;                // in: when the source was asked. A commit that has been relayed since then stays
    size_t stored;                   // result, which must start at 0: how many the coordinator has taken
    struct ox_kafka *server;         // private
    size_t sent;                     // private
    struct ox_peer_call call;        // private
};
// Starts the operation.
void group_import_start(struct ox_kafka *k, struct group_import *import);

// The request, whose context is the struct ox_kafka. The arguments are {"topics": {name: [id, run]}, "ageMs", "sentAt",
// "rows": [[group, topic, partition, offset, metadata, source offset, fallback]]}. The result has the indexes of rows
// under the names of group lists, and under "unrelayed".
// Release 0.6.0 needs "lists": true to give that result, and sends rows that have a fallback as "earlyRows".
extern const struct ox_peer_service ox_mirror_import_offsets;

#endif
