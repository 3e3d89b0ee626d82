// access.h - opens, recovers and deletes existing ledgers.
#ifndef LEDGER_BUCKET_WRITE_ACCESS_H
#define LEDGER_BUCKET_WRITE_ACCESS_H

#include "ledger/bucket/core/place_int.h"

// Implements ox_ledger_open. A ledger that is not closed gives LEDGER_END_DAMAGED if a journal object that may hold its
// last entries is missing or damaged, and has not been given up. OX_OPEN_READ_ONLY ends before that object instead.
void bp_open(struct ox_place *place, struct ox_ledger_open *op, int64_t id, enum ox_open_mode mode,
             const struct ox_kv *expected);
// Implements ox_ledger_delete. It also completes a delete that was interrupted.
void bp_delete(struct ox_place *place, struct ox_ledger_delete *op, int64_t id, const struct ox_kv *expected);
// Deletes the listed chunks, and then the node, of a ledger that is BP_DELETING. A ledger that is gone is a success.
// Errors: CONFLICT (it is in another state), and those of the bucket and the metadata store.
void bp_delete_marked(struct bp_place *p, struct ox_op *op, struct bp_ref ledger);

#endif
