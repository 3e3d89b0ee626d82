// group_import.h - stores offsets of the source's groups, on the broker that coordinates those groups here.
#ifndef KAFKA_MIRROR_SYNC_GROUP_IMPORT_H
#define KAFKA_MIRROR_SYNC_GROUP_IMPORT_H

#include "broker/core/peer.h"
#include "kafka/mirror/sync/sync.h"

struct imported_offset {
    const char *group; // UTF-8, like `metadata`
    const struct ox_mirror_sync_topic *topic;
    int32_t partition;
    int64_t offset;
    char *metadata;
    bool skipped; // result: see OX_MIRROR_GROUPS_SKIPPED
};

// Errors: INVALID, TOPIC_FENCED (the coordinator is unavailable), SHUTDOWN, those of ox_peer_call_service.
struct group_import {
    struct ox_op op;
    struct imported_offset *offsets; // in and result: all their groups belong to one state log
    size_t count;                    // in: at least 1. Result: how many of them fitted into the request
    struct ox_peer_call call;        // private
};
// Starts the operation.
void group_import_start(struct ox_kafka *k, struct group_import *import);
// An upper bound for the size of an offset in the request.
size_t imported_offset_bytes(const struct imported_offset *o);
#define IMPORT_BYTES_MAX (512u << 10) // of one request, well below the limit of an HTTP body

// The request, whose context is the struct ox_kafka. The arguments are
// {"topics": {name: [id, added at]}, "rows": [[group, topic, partition, offset, metadata]]}, and the result lists the
// indexes of the rows that were skipped.
extern const struct ox_peer_service ox_mirror_import_offsets;

#endif
