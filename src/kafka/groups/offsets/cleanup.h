// cleanup.h - removing what nobody needs any more: expired offsets, idle groups, and the offsets of deleted topics.
#ifndef KAFKA_GROUPS_OFFSETS_CLEANUP_H
#define KAFKA_GROUPS_OFFSETS_CLEANUP_H

#include "kafka/groups/model/offsets.h"

// Removes expired offsets, groups that have been without members and offsets for ten minutes, and idle producers.
void cleanup_expire(struct group_table *table);
// Removes the offsets of topics that were deleted or created again. The catalog may lag, so each such topic is first
// read from the metadata store. False if there is nothing to do; otherwise `op`, which may be NULL, finishes afterwards.
bool cleanup_prune(struct group_table *table, struct ox_op *op);

#endif
