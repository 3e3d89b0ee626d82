// schemas.h - moves the ledgers of a schema. Schemas have no owner, so any broker may change a locator at any time.
#ifndef MOVE_STORAGE_COPY_SCHEMAS_H
#define MOVE_STORAGE_COPY_SCHEMAS_H

#include "move/storage/copy/data_int.h"

// BUILD and PROMOTE for one schema. Zero it and initialise op.
struct schema_move {
    struct ox_op op; // always OK
    // Results, in ledgers. Failures are added to the storage's list.
    uint64_t moved, failed, later;
};
// Moves the versions of a walk's step that are not where they belong, and returns how many those are.
size_t schema_move_start(struct ox_storage *st, struct schema_move *m, const struct ox_ml_walk *step);

// data_drop for a schema.
void schema_drop(struct ox_storage *st, struct ox_op *op, const char *log, struct ox_location where, bool recorded);
// Likewise for several recorded copies (borrowed until op is done) in one write. If one is refused, none is dropped.
void schema_drop_batch(struct ox_storage *st, struct ox_op *op, const char *log, const struct ox_copies *batch);
// Rewrites a locator for Pulsar, like ox_ml_unguard. No message refers to the id of a schema ledger, so one that is stored
// under another physical id simply takes that id. Errors: BUSY (try again), CORRUPT, and those of the metadata store.
void schema_unguard(struct ox_storage *st, struct ox_op *op, const char *log);

#endif
