// replication.h - what geo-replication stores in cursors.
//
// A bookmark is a position that is stored together with the cursor's own. The values of such properties have to be
// numbers, so it takes two: oxbow.replication.NAME.ledger and oxbow.replication.NAME.entry. A missing one counts as -1.
#ifndef MLEDGER_FORMAT_REPLICATION_H
#define MLEDGER_FORMAT_REPLICATION_H

#include "base/kv.h"
#include "base/pos.h"

// Starts the names of a replicator's cursor and of its producer. A source may have another prefix: its producer is then
// known by the arrow in PREFIX.SOURCE-->TARGET and a first message with replicated_from, or by a marker with that field.
#define OX_REPLICATOR_PREFIX "pulsar.repl."
// The log keeps the entries after this bookmark, even if the cursor has acknowledged them.
#define OX_BOOKMARK_AUDITED "audited"

// Reads a bookmark from a cursor's position properties. OX_POS_EARLIEST stands for none.
struct ox_pos ox_bookmark_get(const struct ox_kv *properties, const char *name);
// Sets or removes one.
void ox_bookmark_set(struct ox_kv *properties, const char *name, struct ox_pos pos);

#endif
