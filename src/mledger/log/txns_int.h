// txns_int.h - where a log's life meets the state of its Pulsar transactions.
#ifndef MLEDGER_LOG_TXNS_INT_H
#define MLEDGER_LOG_TXNS_INT_H

#include "mledger/format/txn_state.h"
#include "mledger/log/mledger_int.h"
#include "mledger/replay.h"
#include "mledger/scan.h"
#include "mledger/txns.h"

struct ml_txns {
    struct ml_txn_state state; // ml->txns points into it
    struct ox_mledger *ml;
    int64_t mark; // the value of oxbow/transactions in new ledgers; 0: none
    bool is_recovered;
    bool holds_appends;
    bool must_forget;      // aborted transactions of trimmed ledgers
    struct ox_pos stored;  // the position of the latest checkpoint
    uint64_t stored_ns;    // when one was last begun
    size_t stored_bytes;   // its size
    uint64_t replay_bytes; // what a replay from there would cost
    struct ox_ml_replay replay;
    struct ox_seq seq; // recovers the state, and later marks the log
    struct ox_ml_scan scan;
    struct ml_edit edit;
    struct ox_list marking; // operations, by op.link
};

// The state of a log whose `txns` is set.
static inline struct ml_txns *ml_txns_get(const struct ox_mledger *ml)
{
    return CONTAINER_OF(ml->txns, struct ml_txns, state.pub);
}

// Sets ml->txns, with what the record knows.
struct ml_txns *ml_txns_new(struct ox_mledger *ml);
// Frees ml->txns, if it is set.
void ml_txns_free(struct ox_mledger *ml);
// Applies an entry that has just been acknowledged.
void ml_txns_stored(const struct ox_ml_append *a);
// Hides the aborted messages in the result of a read that no longer counts as in flight.
void ml_txns_read(struct ox_ml_read *r);
// Ledgers have left the front of the list.
void ml_txns_trimmed(struct ox_mledger *ml);
// Writes the checkpoint into a draft of the record. False if it is too large.
bool ml_txns_store(struct ml_txns *x, struct ox_record *draft);

// txns_open.c
struct ox_ml_admit;
// Sets ml->txns of an opening log that has used transactions. `linked` is the mark in its last ledger, or 0.
void ml_txns_open(struct ox_mledger *ml, const struct ox_ml_admit *admit, int64_t linked);

#endif
