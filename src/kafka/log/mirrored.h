// mirrored.h - what cluster mirroring may do to a partition.
#ifndef KAFKA_LOG_MIRRORED_H
#define KAFKA_LOG_MIRRORED_H

#include "broker/format/partitions_node.h"
#include "io/op.h"

struct ox_kbatch;
struct ox_partition;
struct ox_partition_producer;

// The mark of a partition's topic, as last read.
struct ox_mirror_mark ox_partition_mark(const struct ox_partition *p);
// True if a result of ox_partition_epoch_end says only how far the mirror has come: the source may have more. It is
// false after a truncation, until the log has reached its earlier end again.
bool ox_partition_end_is_open(const struct ox_partition *p, int64_t epoch_end);
// Reads the topic's mark and configs again. Errors: TOPIC_FENCED, CORRUPT, those of the metadata store.
void ox_partition_refresh(struct ox_partition *p, struct ox_op *op);

// True if the topic's cleanup.policy includes "compact", or if compaction has already run on the partition.
bool ox_partition_is_compacted(const struct ox_partition *p);
// The topic's delete.retention.ms.
int64_t ox_partition_delete_retention_ms(const struct ox_partition *p);

// Lets the retention of a read-only partition delete the records before an offset, until the next call or load. Without
// that, it deletes none.
void ox_partition_allow_expiry(struct ox_partition *p, int64_t before);

// Durably forgets all producers and their open transactions. Errors: TOPIC_FENCED, those of the metadata store.
void ox_partition_forget_producers(struct ox_partition *p, struct ox_op *op);
// Likewise, except that a repeat of a producer's last batches still gets its original offset.
void ox_partition_inherit_producers(struct ox_partition *p, struct ox_op *op);
// Keeps the producers, and durably forgets the epochs of the source's coordinators, which could be above those here.
void ox_partition_adopt_producers(struct ox_partition *p, struct ox_op *op);
// The state of a producer, or NULL. Borrowed until the caller returns to the loop.
const struct ox_partition_producer *ox_partition_find_producer(const struct ox_partition *p, int64_t id);
// The offset of the stored batch that `b` repeats, or -1.
int64_t ox_partition_find_original(const struct ox_partition *p, const struct ox_kbatch *b);

// The end that a truncation to `offset` leaves at most. It is 0 if no record before the offset is left, or if
// compaction has passed the offset and may have dropped records before it in favour of records after it.
int64_t ox_partition_truncation_point(const struct ox_partition *p, int64_t offset);

struct ox_truncation_effect {
    int64_t end;         // of the last batch that is kept: below the point if that is inside a batch or after a hole
    int64_t undone_from; // the start of the oldest transaction that loses its commit marker, or INT64_MAX
    // A transaction that loses its marker may have been compacted according to it, which cannot be undone. The caller
    // must then truncate to 0, and the other members mean nothing.
    bool needs_all;
};
// Finds out what a truncation to a `point` above 0 would do. Errors: as for ox_partition_truncate.
void ox_partition_preview_truncation(struct ox_partition *p, struct ox_op *op, int64_t point,
                                     struct ox_truncation_effect *effect);
// Removes the batches that end after the truncation point from a read-only partition, atomically, and unloads the
// topic. The caller must get the partition again and check its end. Errors: BUSY (preview and try again),
// TOPIC_FENCED, those of the stores.
void ox_partition_truncate(struct ox_partition *p, struct ox_op *op, int64_t offset);

#endif
