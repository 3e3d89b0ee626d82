// replication.h - what geo-replication stores in cursors and records.
//
// A bookmark is a position that is stored together with the cursor's own. The values of such properties have to be
// numbers, so it takes two: oxbow.replication.NAME.ledger and oxbow.replication.NAME.entry. A missing one counts as -1.
//
// A ledger's load id (mledger/load_id.h) is its decimal property _oxbow.load in the log's record.
// Stored by Pulsar, and by 0.3.0 and earlier: ledgers without one.
#ifndef MLEDGER_FORMAT_REPLICATION_H
#define MLEDGER_FORMAT_REPLICATION_H

#include "base/kv.h"
#include "base/pos.h"
#include "mledger/format/record.h"

// Starts the names of a replicator's cursor and of its producer. A source may have another prefix: its producer is then
// known by the arrow in PREFIX.SOURCE-->TARGET and a first message with replicated_from, or by a marker with that field.
#define OX_REPLICATOR_PREFIX "pulsar.repl."
// The log keeps the entries after this bookmark, even if the cursor has acknowledged them.
#define OX_BOOKMARK_AUDITED "audited"

// Reads a bookmark from a cursor's position properties. OX_POS_EARLIEST stands for none.
struct ox_pos ox_bookmark_get(const struct ox_kv *properties, const char *name);
// Sets or removes one.
void ox_bookmark_set(struct ox_kv *properties, const char *name, struct ox_pos pos);

// The load id of the ledger with this logical id. It is 0 if the ledger is missing or has no valid one.
int64_t ox_record_load_id(const struct ox_record *r, int64_t id);
// Sets the load id of the last ledger. Only the newest 1,000 ledgers keep theirs, which bounds the size that they add.
void ox_record_set_load_id(struct ox_record *r, int64_t load_id);

#endif
