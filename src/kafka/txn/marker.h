// marker.h - writes the marker that ends a transaction in one partition, which may be one of __consumer_offsets.
#ifndef KAFKA_TXN_MARKER_H
#define KAFKA_TXN_MARKER_H

#include "kafka/data/target.h"
#include "kafka/groups/groups.h"
#include "kafka/txn/peers.h"

// Zero it and set the members marked "in".
struct txn_marker {
    const char *topic;                  // in: borrowed until done
    int32_t partition;                  // in
    struct ox_kmarker marker;           // in
    bool bumped;                        // in: its epoch is above that of the transaction's records
    void (*done)(struct txn_marker *m); // in: called once, from the loop
    void *owner;                        // public
    enum ox_kafka_error error;          // result

    // private
    struct ox_kafka *server;
    const struct ox_state_log *log; // NULL for a single local attempt
    struct ox_seq seq;
    struct ox_op read;
    struct ox_backoff backoff;
    struct ox_owner_lookup lookup;
    struct ox_kafka_target target;
    union {
        struct ox_partition_append append;
        struct ox_kafka_groups_marker groups;
        struct ox_kafka_call call;
    };
};

// One attempt on this broker. The error is that of WriteTxnMarkers.
void txn_marker_write(struct ox_kafka *k, struct txn_marker *m);
// Finds the partition's leader and tries until the marker is durable or is proven unnecessary. It fails only when the
// server stops or the coordinator's log, which the caller holds, closes.
void txn_marker_deliver(struct ox_kafka *k, struct txn_marker *m, const struct ox_state_log *log);

#endif
