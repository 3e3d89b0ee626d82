// roster.h - the partitions in which a share group may have a delivery state.
//
// Each is stored as a committed offset of -1 that never expires, with the name of its stage as the metadata. The roster
// therefore loses a deleted topic as offsets do, and a coordinator that does not know share groups keeps it.
#ifndef KAFKA_GROUPS_SHARE_ROSTER_H
#define KAFKA_GROUPS_SHARE_ROSTER_H

#include "kafka/groups/model/offsets.h"
#include "kafka/topics/catalog.h"

enum roster_stage {
    ROSTER_ABSENT,
    ROSTER_NEW,   // waits for a state that starts by share.auto.offset.reset
    ROSTER_ADDED, // waits for a state that starts at the earliest offset, because the topic has grown
    ROSTER_BEGUN, // has had a state
};

// True if a share group can have this id: it is UTF-8 of 1 to OX_SHARE_GROUP_BYTES_MAX bytes.
bool roster_id_is_valid(const char *id);
// The share group with this id, which is created if necessary. NULL if the group has another type.
struct group *roster_claim_group(struct group_table *table, const char *id);
// The entry of a partition, or NULL. The group and the topic may be NULL.
struct offset_partition *roster_find(const struct group *g, const struct ox_kafka_topic *topic, int32_t index);
// The stage of that entry.
enum roster_stage roster_stage(const struct group *g, const struct ox_kafka_topic *topic, int32_t index);
// Adds the partitions that are absent.
void roster_add(struct group *g, const struct ox_kafka_topic *topic);
// Notes that a partition has a state, unless it is absent.
void roster_begin(struct group *g, const struct ox_kafka_topic *topic, int32_t index);

#endif
