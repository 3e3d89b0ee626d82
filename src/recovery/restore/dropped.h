// dropped.h - the ledgers of deleted topics and their schemas that a broker has dropped in commits that are now lost.
//
// The record of housekeeping reaches the bucket before any of its ledgers is deleted. The plan drops them again
// without listing a loss, and intents make the brokers delete what is left of them.
#ifndef OX_RECOVERY_RESTORE_DROPPED_H
#define OX_RECOVERY_RESTORE_DROPPED_H

#include "recovery/changes/record.h"
#include "recovery/restore/evidence.h"

// Marks the ledgers that an array of lost changes (may be NULL) names, and their holders.
void dropped_mark(struct evidence *e, const json_t *changes);
// Marks the ledgers of a deleted log, which are those below `id`, unless that log goes on.
void dropped_mark_before(const struct evidence *e, struct holder *h, int64_t id);
// Stores an intent to delete each marked ledger. Errors: those of the metadata store.
void dropped_store_intents(const struct evidence *e, struct ox_op *op);

#endif
