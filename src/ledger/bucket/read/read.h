// read.h - reads entries from chunks and journal objects.
#ifndef LEDGER_BUCKET_READ_READ_H
#define LEDGER_BUCKET_READ_READ_H

#include "ledger/bucket/core/ledger.h"

// Makes a ledger with its node a handle of the place. Its reads use nothing that was fetched before this call, so a new
// handle proves what the bucket holds now. The caller's reference becomes the user's.
struct ox_ledger *bp_ledger_hand_out(struct bp_ledger *l, bool writer);
// Implements ox_ledger_read.
void bp_read(struct ox_ledger *handle, struct ox_read *op);

#endif
