// cleanup.h - removing what nobody needs any more: expired offsets, idle groups, and the offsets of deleted topics.
#ifndef KAFKA_GROUPS_OFFSETS_CLEANUP_H
#define KAFKA_GROUPS_OFFSETS_CLEANUP_H

#include "kafka/groups/model/offsets.h"
#include "kafka/topics/catalog.h"

// Removes expired offsets, groups that have been without members and offsets for ten minutes, and idle producers.
void cleanup_expire(struct group_table *table);
// Removes the offsets of topics that were deleted or created again. The catalog may lag, so each such topic is first
// read from the metadata store. False if there is nothing to do; otherwise `op`, which may be NULL, finishes afterwards.
bool cleanup_prune(struct group_table *table, struct ox_op *op);
// True if these offsets may be those of a deleted topic with the name of `present`. The next pruning decides.
bool cleanup_doubts(const struct offset_topic *topic, const struct ox_kafka_topic *present);
// Call after a client's commits are stored. If they lack their topic's creation time, a pruning starts and adds it.
void cleanup_note_stored(struct group_table *table, const struct oxk_offsets_record *record);

#endif
