// journal.h - keeps every ledger in a shared place referenced by a node or by an intent (deletes.h) at all times.
//
// A create intent is written before a ledger is created, and removed once a node references the ledger. A delete intent
// is written before a node drops its reference, and removed once the ledger is deleted. ox_ml_deletes_retry resolves
// the intents that a crash or a failure leaves behind.
#ifndef MLEDGER_GC_JOURNAL_H
#define MLEDGER_GC_JOURNAL_H

#include "mledger/gc/deletes.h"

// Custom metadata that a ledger shares with its create intent. A foreign ledger that took the id first lacks it.
#define ML_INTENT_KEY "oxbow/intent"

// Makes the factory's router write create intents.
void ml_journal_init(struct ox_ml_factory *f);
// True if a place (any index) needs intents: it is shared, or it is registered but not open and so may be shared.
bool ml_is_journaled(const struct ox_ml_factory *f, uint32_t place);
// True while the create or compare-and-set that the intent at `path` was written for is in flight in this process.
bool ml_journal_holds(const struct ox_ml_factory *f, const char *path);
// Removes the delete intent of a ledger that has been deleted, in the background.
void ml_journal_deleted(struct ox_ml_factory *f, struct ox_location where, const struct ox_kv *owner);

// A log's or a cursor's node as it is stored now. The members are borrowed for the call.
struct ml_node {
    const char *path;
    bool cursor;
    struct ox_buf value;
    int64_t version;
    int purpose;                    // of the write, or 0; a change of a log's settings is administrative in any case
    struct ox_meta_dropped dropped; // as in struct ox_meta_step
};
// ox_meta_put for such a node, with the intents that the change needs. If one cannot be written, the node is unchanged.
void ml_node_put(struct ox_ml_factory *f, struct ox_meta_put *put, struct ml_node node, struct ox_buf value);
// The same for ox_meta_del.
void ml_node_del(struct ox_ml_factory *f, struct ox_meta_del *del, struct ml_node node);

#endif
