// repair.h - the calls that reconcile the bucket with the metadata store: the sweep and give-up.
#ifndef LEDGER_BUCKET_REPAIR_REPAIR_H
#define LEDGER_BUCKET_REPAIR_REPAIR_H

#include "ledger/bucket/core/place_int.h"

#define BP_SWEEP_AGE_MS (UINT64_C(24) * 3600 * 1000) // the sweep leaves younger objects alone

// Completes interrupted deletes, and deletes the objects that nothing references. It logs its outcome, and `op` may be
// NULL. Errors: CONFLICT (the marks do not show that this metadata is current and alone in the bucket), PLACE_CHANGED,
// and those of the bucket and the metadata store.
void bp_sweep(struct bp_place *p, struct ox_op *op);
// For the leader's upkeep: starts a sweep ten minutes after the first call, and then once a day.
void bp_sweep_if_due(struct bp_place *p);

// Implements ox_place_give_up. It fails with LEDGER_END_DAMAGED if a row is damaged, which only a rebuild can pass.
void bp_give_up(struct ox_place *place, struct ox_place_give_up *op);

#endif
