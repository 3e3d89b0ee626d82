// txn_state.h - the open and aborted Pulsar transactions of a log, as a function of its entries.
//
// A message with an id opens its transaction, and a marker ends it. An abort hides the messages since the opening, and
// all later ones with that id. So in "a7 commit7 b7 abort7 c7", where b7 and c7 arrived late, only a7 is visible.
//
// The log's record has a checkpoint in the property oxbow.transactions.state. It is the base64 of a varint, which is a
// length, and of so many bytes compressed with zstd. Those are zigzag varints:
//
//   ledger, entry   of `through`
//   count           of open transactions, each with: most, least, first ledger and entry, last ledger and entry
//   count           of the latest committed transactions, in the same form with positions of 0
//   the rest        aborted transactions in the same form
//
// `least` is relative to the previous one with the same `most` modulo 64, `first` to the previous `first`, and `last`
// to its own `first`. A checkpoint that cannot be parsed counts as missing. A later format needs another key.
//
// Stored by 0.3.0: two other properties instead, which are read if there is no checkpoint:
//
//   oxbow.transactions.through  a ledger at whose end no transaction was open
//   oxbow.transactions.aborted  the newest ledger with a transactional entry (or -1), then " MOST:LEAST" for each abort
#ifndef MLEDGER_FORMAT_TXN_STATE_H
#define MLEDGER_FORMAT_TXN_STATE_H

#include "mledger/format/chain.h"
#include "mledger/format/txn_open.h"

#define OX_PROPERTY_TRANSACTIONS_STATE "oxbow.transactions.state"
#define OX_PROPERTY_TRANSACTIONS_THROUGH "oxbow.transactions.through"
#define OX_PROPERTY_TRANSACTIONS_ABORTED "oxbow.transactions.aborted"
#define OX_PROPERTY_SNAPSHOT "oxbow.transactions.snapshot" // "1": a hand-back has written what Pulsar needs

// What an entry does to its transaction. The last two are Pulsar's marker types.
enum ox_txn_event { OX_TXN_MESSAGE, OX_TXN_MARKER_COMMIT = 21, OX_TXN_MARKER_ABORT = 22 };

// Zero it and call ml_txn_state_reset, which also frees its contents.
struct ml_txn_state {
    struct ox_ml_txns pub;
    struct ox_map aborted;   // of struct ox_ml_txn; of `last`, only the ledger counts
    struct ox_map committed; // likewise, of the latest 512; only their ids count
    struct ox_pos through;   // public: all entries up to this one have been applied
    uint64_t now_ns;         // public: the since_ns of the next transactions
};

// Makes it the state before a log's first entry.
void ml_txn_state_reset(struct ml_txn_state *s);
// Applies the next entry, which is borrowed and may be anything.
void ml_txn_state_apply(struct ml_txn_state *s, struct ox_buf entry, struct ox_pos pos);
// Applies an event as if the entry at `pos` had it.
void ml_txn_state_note(struct ml_txn_state *s, struct ox_txn_id id, enum ox_txn_event event, struct ox_pos pos);
// Forgets the aborted transactions that have no entry in this ledger or a later one.
void ml_txn_state_forget(struct ml_txn_state *s, int64_t first_ledger);
// Replaces an aborted message by an abort marker without id, payload, key or properties. Its times and its message
// count stay for Kafka's offsets, and its producer and sequence id for deduplication. Other entries do not change.
void ml_txn_state_mask(const struct ml_txn_state *s, struct ox_buf *entry, struct ox_pos pos);

// True if the transaction is known to be aborted. `txns` may be NULL.
bool ox_ml_txn_is_aborted(const struct ox_ml_txns *txns, struct ox_txn_id id);
// Likewise if it is aborted, or among the latest that have committed.
bool ox_ml_txn_has_ended(const struct ox_ml_txns *txns, struct ox_txn_id id);
// Calls fn for each aborted transaction, oldest first, with the newest ledger that has an entry of it.
void ox_ml_txns_each_abort(const struct ox_ml_txns *txns, void (*fn)(void *ctx, struct ox_txn_id id, int64_t ledger),
                           void *ctx);

// ---- txn_checkpoint.c

// A checkpoint for a log that starts with this ledger. The caller frees it.
char *ml_txn_state_encode(const struct ml_txn_state *s, int64_t first_ledger);
// Replaces the state by a checkpoint. False, with the state reset, if the text is NULL or malformed.
bool ml_txn_state_decode(struct ml_txn_state *s, const char *text);
// Replaces the state by the latest that a record knows, which may be the one before the first entry.
void ml_txn_state_load(struct ml_txn_state *s, const struct ox_record *record);
// True if the log is marked as having transactions, and Pulsar may have no snapshot that tells it so.
bool ml_record_lacks_snapshot(const struct ox_record *record);
// True if any property of the record says that the log has used transactions.
bool ml_record_has_txns(const struct ox_record *record);
// Makes oxbow.transactions.through say nothing about ledger ids above the record's last, which Pulsar may yet use.
void ml_record_clamp_txns(struct ox_record *record);

#endif
