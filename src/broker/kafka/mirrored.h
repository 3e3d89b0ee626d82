// mirrored.h - what cluster mirroring keeps in a topic's properties, and what it may do to a partition.
#ifndef BROKER_KAFKA_MIRRORED_H
#define BROKER_KAFKA_MIRRORED_H

#include <stdint.h>

#include "io/op.h"

struct ox_partition;

#define OX_MIRROR_MARK_PROPERTY "kafka.mirror" // "RUN READ_ONLY EPOCH", in decimal

// All members are zero in a topic that has never been mirrored.
struct ox_mirror_mark {
    int64_t run;    // identifies the time from one `add` to its failover; a later run has a higher number
    bool read_only; // that run has not ended, so only the mirror appends
    int32_t epoch;  // is added to the ownership epoch, so that the leader epoch is above that of every copied batch
};
// The mark in the property's value, which may be NULL. A value that cannot be read makes the topic read-only.
struct ox_mirror_mark ox_mirror_mark_parse(const char *text);

// The mark of a partition's topic, as last read. The partition's watches are told of a change.
struct ox_mirror_mark ox_partition_mark(const struct ox_partition *p);
// Reads the topic's mark and configs again. Errors: TOPIC_FENCED, CORRUPT, those of the metadata store.
void ox_partition_refresh(struct ox_partition *p, struct ox_op *op);

// Durably forgets all producers that have no open transaction. Errors: TOPIC_FENCED, those of the metadata store.
void ox_partition_forget_producers(struct ox_partition *p, struct ox_op *op);

// The end that a truncation to `offset` leaves at most. It is 0 if compaction has passed the offset, because records
// before the offset may have been dropped in favour of records after it.
int64_t ox_partition_truncation_point(const struct ox_partition *p, int64_t offset);
// Removes the batches that end after that point from a read-only partition, atomically, and unloads the topic. The
// caller must get the partition again and check its end. Errors: BUSY (try again), TOPIC_FENCED, those of the stores.
void ox_partition_truncate(struct ox_partition *p, struct ox_op *op, int64_t offset);

#endif
