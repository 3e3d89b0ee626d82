// touch.h - tells a later recovery which ledgers' objects have changed, so that it need not examine the others.
//
// Whoever waits for the generation before such a change names the *touched* ledgers (outdate.h). Each mark that this
// process stores meanwhile comes with a note of their ids (format/key.h). Metadata with the generation 70 thus has the
// commits behind all notes up to 70. See docs/design/0063-merges-and-quick-recovery.md.
#ifndef LEDGER_BUCKET_CORE_TOUCH_H
#define LEDGER_BUCKET_CORE_TOUCH_H

#include "ledger/bucket/core/place_int.h"

#define BP_TOUCH_NOTES_KEPT 1000u

// An item of place->touches.
struct bp_touch {
    struct ox_link link;
    struct ox_ranges ids;
};

// Copies the ids into a zeroed item, and has them noted with every mark until bp_touch_end.
void bp_touch_begin(struct bp_place *p, struct bp_touch *touch, const struct ox_ranges *ids);
// Frees the ids. `advanced` says that an advance which was asked for since the beginning has succeeded. Otherwise the
// next note still has them.
void bp_touch_end(struct bp_place *p, struct bp_touch *touch, bool advanced);
// Stores the note that goes with a mark, if any ledger is touched. Only a process with a heartbeat does so, because no
// other cluster recovers by itself. Errors: those of the bucket.
void bp_touches_store(struct bp_place *p, struct ox_op *op, uint64_t mark);
// In the background, replaces all but the newest BP_TOUCH_NOTES_KEPT notes by one that names every ledger.
void bp_touches_prune(struct bp_place *p);

#endif
