// reader.h - the batches from which all members of a group are served in one partition. They are read in large pieces,
// within the broker's budget for reads.
#ifndef KAFKA_SHARE_READER_H
#define KAFKA_SHARE_READER_H

#include "kafka/log/partition.h"

// A batch that has records to deliver.
struct share_batch {
    int64_t first, end;
    struct ox_buf bytes;
};

// Zeroed memory is an empty reader. Members are read-only.
struct share_reader {
    struct ox_op op;    // public: of share_reader_start
    int64_t first, end; // between them, the log has nothing to deliver but `batches`
    struct share_batch *batches;
    size_t count;
    bool is_committed;   // the batches of aborted transactions are left out
    uint64_t started_ns; // of the last read

    // private
    struct ox_seq seq;
    struct ox_partition *partition;
    struct ox_partition_read read;
    struct ox_reservation reservation;
    bool is_quick; // the last two reads came close together
};

// Replaces the batches with those from an offset on, which is below the partition's end, or its stable offset if
// `is_committed`. Errors: those of ox_partition_read.
void share_reader_start(struct share_reader *r, struct ox_partition *p, int64_t offset, bool is_committed);
// The first batch that ends after an offset, or NULL.
const struct share_batch *share_reader_find(const struct share_reader *r, int64_t offset);
// Frees the batches. A read that is waiting for memory ends with CANCELED; any other read continues.
void share_reader_drop(struct share_reader *r);
// The average size of a partition's records; at least 1.
uint64_t share_record_bytes(const struct ox_partition *p);

#endif
