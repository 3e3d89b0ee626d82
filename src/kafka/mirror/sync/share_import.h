// share_import.h - stores the states of the source's share groups, on the owners of their partitions here.
#ifndef KAFKA_MIRROR_SYNC_SHARE_IMPORT_H
#define KAFKA_MIRROR_SYNC_SHARE_IMPORT_H

#include "broker/core/peer.h"
#include "kafka/mirror/sync/group_read.h"

// Everything is borrowed until the import is done.
struct share_import {
    struct group_read *read;            // in: gets the errors
    const struct group_offset **states; // in: of the current runs of the sync's topics. The caller frees the array
    size_t count, cap;                  // in
    bool early;                         // in: the copies may lack records that the source had when these were read
    struct ox_map *synced;    // in: gets the ids of the groups. NULL: no group is named, also not in the report
    size_t at;                // private; it must start at 0
    struct ox_op workers[16]; // private
};
// Forks the import's operations, which never fail. The caller joins them.
void share_import_fork(struct ox_seq *s, struct share_import *import);

// The request that records a topic for a share group, on the group's coordinator; its context is the struct ox_kafka.
// The arguments are group and id (of the topic). The result is {"members": count}.
// Errors: INVALID, CONFLICT (no share group can have this id here), TOPIC_FENCED (try again), SHUTDOWN.
extern const struct ox_peer_service ox_mirror_adopt_share;

#endif
