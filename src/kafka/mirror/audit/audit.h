// audit.h - compares one partition with its source, in steps that the caller starts one after another.
#ifndef KAFKA_MIRROR_AUDIT_AUDIT_H
#define KAFKA_MIRROR_AUDIT_AUDIT_H

#include "kafka/mirror/audit/compare.h"
#include "kafka/mirror/source/fetch.h"
#include "kafka/mirror/source/metadata.h"

enum ox_audit_scope {
    OX_AUDIT_ALL,          // the batches, and in a compacted topic also the keys and the open transactions
    OX_AUDIT_BATCHES,      // only the batches, one in each step; a quota at the source is an error
    OX_AUDIT_RANGE,        // only the batches, in small slices
    OX_AUDIT_TRANSACTIONS, // whether the source still has a record of each transaction that is open in the copy
};

// Allocate it with ox_audit_new, and set the inputs before the first step.
// Errors of a step: those of ox_partition_read. If the source cannot be read, the step succeeds and sets `error`.
struct ox_audit {
    struct ox_op op;
    void *owner;               // public
    enum ox_audit_scope scope; // in
    bool compacted;            // in: either log may have been compacted
    bool written_back;         // in: as in struct ox_mirror_comparison
    bool stopped;              // in: the topic has failed over, so the logs have different records from `to` on
    int64_t from, to;          // in: the offsets to compare; `to` may be -1. A step narrows them to what the copy has
    struct ox_mirror_comparison comparison; // read-only: the counters are those of the last step
    bool finished;                          // result: comparison.difference is final
    bool stale;                             // result: the difference is one of keys or transactions, not of batches
    bool shorter;                           // result: the difference is that the source's log ends before the copy
    const char *error;                      // result, until the next step: the step made no progress, for this reason
    bool out_of_range;                      // result: the error is that the source does not have the offset
    size_t fetched_bytes;                   // result: of the last step

    struct ox_source *source; // read-only

    struct ox_seq seq; // private, like all that follows
    char *topic;
    int32_t index;
    struct ox_partition *partition; // while it is being read
    struct ox_partition_read read;
    int64_t stable, source_stable; // of the two logs, at the last step
    struct audit_keys keys;
    struct audit_transaction *transactions;
    size_t n_transactions, transactions_cap;
    bool begun, repeating; // `repeating`: this is not the first pass
    bool uncommitted;      // the next fetch goes beyond the source's last stable offset
    bool local_only;       // the source has been read to its end, and the copy's own later records follow
    uint64_t throttled_ns; // since when the source has been withholding records; 0: it has not
    struct source_metadata metadata;
    struct source_fetch fetch;
    struct ox_link parked;
    int64_t ticket;
    uint64_t parked_ns;
};

// An audit of a partition. It takes a reference to the source, and copies the name.
struct ox_audit *ox_audit_new(struct ox_source *source, const char *topic, int32_t index);
// Starts the next step of an unfinished audit. The partition is borrowed for the call.
void ox_audit_step(struct ox_audit *a, struct ox_partition *p);
// Frees an audit whose step is not pending; NULL is allowed.
void ox_audit_free(struct ox_audit *a);

#endif
