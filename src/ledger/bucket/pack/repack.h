// repack.h - turns the committed objects of a journal into chunks, and deletes them.
#ifndef LEDGER_BUCKET_PACK_REPACK_H
#define LEDGER_BUCKET_PACK_REPACK_H

#include "base/sets/ranges.h"
#include "ledger/bucket/core/index.h"

// Repacks all that is committed now, and logs a failure. It removes the `pending` node of a sealed journal that has
// nothing left. Any number of processes may repack a journal at once. Errors: CORRUPT (an object is missing or damaged;
// all ledgers that do not need it have been repacked), CONFLICT (another process was faster), CHECKSUM (a chunk was not
// stored intact), and those of the bucket and the metadata store.
void bp_repack(struct bp_index *index, struct ox_op *op);
// Reads what a repack of a loaded index would read, and writes nothing. It adds the objects in which an entry is missing
// or damaged to `damaged`, which is borrowed. Errors: those of the bucket and the metadata store.
void bp_repack_check(struct bp_index *index, struct ox_op *op, struct ox_ranges *damaged);

#endif
