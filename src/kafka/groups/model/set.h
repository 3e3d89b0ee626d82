// set.h - sets of partitions, as arrays sorted by topic id and index. New sets live in the given arena.
#ifndef KAFKA_GROUPS_MODEL_SET_H
#define KAFKA_GROUPS_MODEL_SET_H

#include "wire/kafka/codec.h"

// Appends a partition to a set that began empty. Call set_sort after the last one.
void set_add(struct ox_arena *arena, struct oxk_member_record_set *set, struct oxk_member_record_partition partition);
// Sorts a set and removes duplicates.
void set_sort(struct oxk_member_record_set *set);
// The element for a partition, or NULL.
const struct oxk_member_record_partition *set_find(struct oxk_member_record_set set, struct ox_kafka_uuid topic_id,
                                                   int32_t index);
// How many partitions are in both sets.
size_t set_count_common(struct oxk_member_record_set a, struct oxk_member_record_set b);
// True if both have the same partitions.
bool set_equal(struct oxk_member_record_set a, struct oxk_member_record_set b);
// The elements of `a` that are not in `b`. More may be added to the result.
struct oxk_member_record_set set_minus(struct ox_arena *arena, struct oxk_member_record_set a,
                                       struct oxk_member_record_set b);

// The partitions of one topic in a set. Start with a zeroed struct.
struct set_topic {
    struct ox_kafka_uuid id;
    int32_t *indexes;
    size_t count;
    size_t next; // private
};
// Advances to the next topic; false after the last.
bool set_next_topic(struct ox_arena *arena, struct oxk_member_record_set set, struct set_topic *topic);

#endif
