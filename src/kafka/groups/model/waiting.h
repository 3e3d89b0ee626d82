// waiting.h - offsets that wait for the end of a transaction at a mirror's source.
//
// No marker arrives for them, so they are not pending in their groups: kafka/mirror/relay asks the source for the outcome.
// They are stored in the tagged fields of a RECORD_OFFSETS without commits.
#ifndef KAFKA_GROUPS_MODEL_WAITING_H
#define KAFKA_GROUPS_MODEL_WAITING_H

#include "kafka/groups/model/group.h"

// Stores a record as a producer's newest, if it has commits. A full table drops its oldest record.
void waiting_add(struct group_table *table, int64_t producer_id, const struct oxk_offsets_record *record);
// The producer's oldest record, encoded and borrowed, or NULL.
const struct ox_buf *waiting_find(const struct group_table *table, int64_t producer_id);
// Deletes that record.
void waiting_delete(struct group_table *table, int64_t producer_id);
// Deletes the records that have waited on this broker for a day.
void waiting_expire(struct group_table *table);

// For the state machine: applies a RECORD_OFFSETS without commits.
void waiting_apply(struct group_table *table, const struct oxk_offsets_record *record);
// Writes all records.
void waiting_snapshot(const struct group_table *table);
// Frees them without a record.
void waiting_free(struct group_table *table);

#endif
