// parts.h - the calls of the place that concern no single ledger, for the table in place.c.
#ifndef LEDGER_BUCKET_PLACE_PARTS_H
#define LEDGER_BUCKET_PLACE_PARTS_H

#include "ledger/bucket/core/place_int.h"

// Sets p->place.identity and p->root. `create`, `adopt` and the errors are as for ox_bucket_place_open. `why` is
// borrowed until `op` is done.
void bp_identify(struct bp_place *p, struct ox_op *op, bool create, bool adopt, char why[OX_BUCKET_PLACE_WHY_BYTES]);
// For a prefix without `identity`: finds the one storage in the metadata that its other objects belong to. It writes
// nothing. `ret` and `why` are borrowed until `op` is done. Errors: NOT_FOUND (no object proves an identity), CONFLICT
// (the objects have several owners), and those of the bucket and the metadata store; only the last leave `why` alone.
void bp_identity_prove(struct bp_place *p, struct ox_op *op, char ret[OX_IDENTITY_BYTES],
                       char why[OX_BUCKET_PLACE_WHY_BYTES]);

// Checks that no rule would expire the objects of an empty prefix. `why` is borrowed until `op` is done.
// Errors: BUCKET_MISCONFIGURED, and those of the bucket.
void bp_lifecycle_admit(struct bp_place *p, struct ox_op *op, char why[OX_BUCKET_PLACE_WHY_BYTES]);
// Checks the rules now, and every five minutes until the place closes.
void bp_lifecycle_watch(struct bp_place *p);

// Implements ox_ledger_list.
void bp_list(struct ox_place *place, struct ox_ledger_list *op);

// Implements ox_place_next_id.
void bp_next_id(struct ox_place *place, struct ox_next_id *op);
// Implements ox_place_push_id.
void bp_push_id(struct ox_place *place, struct ox_op *op, int64_t above);

// Implements ox_place_mark.
void bp_mark(struct ox_place *place, struct ox_place_mark *op);

// Implements ox_place_side.
void bp_side(struct ox_place *place, struct ox_side_call *call);

#endif
