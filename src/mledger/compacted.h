// compacted.h - the compacted ledgers of a log. The position of the cursor "__compaction" says which one is in use. The
// log's record lists all that may be, so that none is taken for an orphan, lost in a move, or left behind when the log
// is deleted. A ledger is listed before the cursor references it, and until its successor has been read whole.
//
// The record has these properties, where ID is the logical id that the cursor uses:
//
//   oxbow.compacted              "cluster:ID:ms" for each ledger, as in ledger/copies.h: its primary, and when it began
//   oxbow.compacted.ID.entries   decimal, or "open" while a compaction writes it; absent: closed, count not recorded
//   oxbow.compacted.ID.bytes     decimal; absent: not recorded
//   oxbow.compacted.ID.physical  the primary's id in its cluster; absent: ID
//   oxbow.compacted.ID.digest    as _pulsar.copyDigest; absent: never computed
//   oxbow.compacted.ID.copies    as _pulsar.copies; absent: none
//   oxbow.compacted.ID.incomplete  1 if entries were given up when it was written (salvage.h); absent: none were
//
// Stored by earlier releases: only the first, beside outdated others. A further fact gets a further key with a default.
#ifndef MLEDGER_COMPACTED_H
#define MLEDGER_COMPACTED_H

#include "mledger/format/compacted_record.h"
#include "mledger/mledger.h"

// Adds the custom metadata that the log's compacted ledgers carry, apart from the topic's name and the horizon.
void ox_ml_compacted_owner(const struct ox_ml_factory *f, const char *log, struct ox_kv *ret);
// Adds the custom metadata that identifies a compacted ledger of the log, whether Oxbow or Pulsar wrote it.
void ox_ml_compacted_reader(const struct ox_ml_factory *f, const char *log, struct ox_kv *ret);
// Answers a read of a compacted ledger from the cache, without using r->op. False if the first entry is not there.
bool ox_ml_compacted_read_cached(struct ox_ml_factory *f, uint64_t cache_id, struct ox_read *r);
// True if so much has been copied from the cache that a large read must first wait for the next loop iteration.
bool ox_ml_large_reads_pause(struct ox_ml_factory *f);
// Replaces ret's content with the ledgers on record. Errors: CORRUPT.
enum ox_err ox_ml_compacted_list(const struct ox_mledger *ml, struct ox_compacted_list *ret) OX_CHECKED;
// The logical id that the cursor __compaction names, or -1.
int64_t ox_ml_compacted_named(const struct ox_mledger *ml);
// Every location of every listed ledger, primaries and copies. The caller frees ret. Errors: CORRUPT.
enum ox_err ox_ml_compacted_locations(const struct ox_mledger *ml, struct ox_copies *ret) OX_CHECKED;
// One ledger by its logical id; the caller frees ret. Errors: NOT_FOUND, CORRUPT.
enum ox_err ox_ml_compacted_find(const struct ox_mledger *ml, int64_t id, struct ox_compacted *ret) OX_CHECKED;

// Reads the primary of a finished ledger whole, and compares it with the record. go_on may be NULL. Errors: NOT_FOUND,
// CANCELED (it was replaced or moved meanwhile), SHUTDOWN (the log is closing, or go_on is false), CHECKSUM, those of reads.
void ox_ml_compacted_check(struct ox_mledger *ml, struct ox_op *op, int64_t id, bool (*go_on)(void *ctx), void *ctx);
// The same for a ledger of a log that need not be loaded; the inputs are borrowed until op is done. The ledger must also be
// closed in its storage. *custom gets its custom metadata.
void ox_ml_compacted_check_stored(struct ox_ml_factory *f, struct ox_op *op, const char *log,
                                  const struct ox_compacted *ledger, struct ox_kv *custom);

// Lists a ledger (copied), or replaces what is recorded under its id. Errors: as of ox_mledger_set_property, and CORRUPT.
void ox_ml_compacted_put(struct ox_mledger *ml, struct ox_op *op, const struct ox_compacted *c);
// Chooses ledgers to drop.
typedef bool (*ox_compacted_fn)(void *ctx, const struct ox_compacted *c);
// Removes the chosen ledgers from the record, which is not written if there are none. On success the empty list
// *ret_locations gets their locations, for ox_ml_compacted_discard; with NULL they are discarded at once. Errors: as above.
void ox_ml_compacted_drop(struct ox_mledger *ml, struct ox_op *op, ox_compacted_fn is_gone, void *ctx,
                          struct ox_copies *ret_locations);
// Deletes locations that are neither in use nor on record, in the background and with an owner check.
void ox_ml_compacted_discard(const struct ox_mledger *ml, const struct ox_copies *locations);

// Has `moved` called after a storage move has changed the primary or the copies of a compacted ledger. A log has one
// such callback; NULL removes it.
void ox_ml_compacted_watch(struct ox_mledger *ml, void (*moved)(void *ctx), void *ctx);

#endif
