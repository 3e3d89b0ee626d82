// fence.h - stops the writer of a ledger, or of a whole journal, from having further entries acknowledged.
#ifndef LEDGER_BUCKET_WRITE_FENCE_H
#define LEDGER_BUCKET_WRITE_FENCE_H

#include "ledger/bucket/core/index.h"

// For bp_journal_update: seals the journal at its head or at `stored`, whichever is later, unless it is sealed or
// stranded. If its rows may belong to objects up to `needed`, and that is later still, it strands the journal instead,
// with that `row_count`. Errors: CORRUPT, UNSUPPORTED.
enum ox_err bp_seal_change(struct ox_meta_update *u, uint32_t stored, uint32_t needed, uint32_t row_count) OX_CHECKED;
// Seals the journal if its writer's registration is gone. That commits the stored objects that follow its head, and
// rescues its rows. Errors: BUSY (the writer is at work), and those of bp_rescue.
void bp_seal_abandoned(struct bp_index *index, struct ox_op *op);
// The same, and also if a writer that is still registered leaves a stored object uncommitted for two seconds.
void bp_seal_unless_at_work(struct bp_index *index, struct ox_op *op);
// The same, whatever its writer does.
void bp_seal_now(struct bp_index *index, struct ox_op *op);
// Fences a ledger of this journal. Afterwards its node has a cut, or the journal is sealed, and its head is the cut.
// Errors: NO_LEDGER, and those of bp_rescue.
void bp_fence(struct bp_index *index, struct ox_op *op, struct bp_ref ledger);

#endif
