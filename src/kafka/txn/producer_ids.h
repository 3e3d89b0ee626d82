// producer_ids.h - producer ids that are unique in the cluster and never reused.
//
// The node /oxbow/kafka/producer-ids holds the first id that no broker has taken, in decimal. A broker takes a block by
// compare-and-set. What it has not used when it stops is skipped.
#ifndef KAFKA_TXN_PRODUCER_IDS_H
#define KAFKA_TXN_PRODUCER_IDS_H

#include "kafka/server/server.h"

struct producer_ids {
    int64_t next, end; // public: the unused ids; take one with next++

    struct ox_kafka *server; // private
    struct ox_list waiters;  // private
    int64_t block;           // private: the first id of the block being taken
    struct ox_seq seq;       // private
    struct ox_meta_get get;  // private
    struct ox_meta_put put;  // private
};

// Starts without ids.
void producer_ids_init(struct producer_ids *ids, struct ox_kafka *k);
// Takes a new block; concurrent callers share one. Errors: CORRUPT, those of the metadata store.
void producer_ids_refill(struct producer_ids *ids, struct ox_op *op);

#endif
