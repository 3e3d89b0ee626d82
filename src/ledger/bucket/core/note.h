// note.h - writes the notes of format/key.h.
#ifndef LEDGER_BUCKET_CORE_NOTE_H
#define LEDGER_BUCKET_CORE_NOTE_H

#include "ledger/bucket/core/place_int.h"
#include "ledger/bucket/format/key.h"

// Stores a note. `op` may be NULL if nobody waits for it. Errors: those of the bucket.
void bp_note(struct bp_place *p, struct ox_op *op, struct bp_key note);

#endif
