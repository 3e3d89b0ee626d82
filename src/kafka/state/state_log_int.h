// state_log_int.h - what the files of this folder share.
#ifndef KAFKA_STATE_STATE_LOG_INT_H
#define KAFKA_STATE_STATE_LOG_INT_H

#include "broker/producer/append.h"
#include "kafka/state/format.h"
#include "mledger/observer.h"
#include "mledger/replay.h"

#define STATE_NO_SNAPSHOT "-1:-1" // OX_PROPERTY_STATE_LOG of a new log; later it is the snapshot's "LEDGER:ENTRY"
#define STATE_ENTRY_COST 256u     // reading an entry takes about as long as reading this many bytes

struct state_log {
    struct ox_state_log pub;
    struct ox_ml_observer observer;
    struct ox_str unsent;        // the batch that is being collected
    struct ox_list unsent_syncs; // operations that wait for it
    struct ox_turn_hook flush;
    struct ox_list sent; // entries in flight, oldest first
    uint64_t tail_cost;  // of replaying what follows the snapshot
    struct ox_ml_replay replay;
    struct {
        struct ox_pos first;   // where a replay starts, as the log's property says
        struct ox_pos writing; // the first entry of the snapshot in progress
        int64_t last_ledger;   // in which the latest snapshot ends
        uint64_t bytes;
        bool due, running;
        struct ox_ml_property publish;
        struct ox_op *asked; // a checkpoint that waits for the next snapshot, or NULL
        struct ox_op *taken; // one that waits for the snapshot in progress
    } snapshot;
};
#define STATE_LOG_OF(log) CONTAINER_OF(log, struct state_log, pub)

// The state log of a topic, or NULL.
struct state_log *state_log_of_topic(const struct ox_topic *t);
// Rebuilds the state of a topic that is loading. Errors: CORRUPT, UNSUPPORTED, those of the log.
void state_replay(struct state_log *log, struct ox_op *op);
// Prepares the members for writing.
void state_writer_init(struct state_log *log);
// Writes a snapshot that is taken after this call. Errors: BUSY (one is asked for already), TOPIC_FENCED, the log's.
void state_writer_checkpoint(struct state_log *log, struct ox_op *op);
// Drops the records that were not sent, and fails their syncs.
void state_writer_stop(struct state_log *log);

#endif
