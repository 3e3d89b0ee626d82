// upkeep.h - the background work that only the leader does.
#ifndef LEDGER_BUCKET_UPKEEP_UPKEEP_H
#define LEDGER_BUCKET_UPKEEP_UPKEEP_H

#include "ledger/bucket/core/place_int.h"

// The state for p->upkeep.
struct bp_upkeep *bp_upkeep_new(void);
// Frees it, after all jobs have ended.
void bp_upkeep_free(struct bp_upkeep *u);
// Implements ox_place_upkeep: every 10 s it seals the journals whose writers are gone, and repacks sealed journals.
// It also starts the daily sweep and the daily scan for chunks to merge, and prunes the notes of touched ledgers.
void bp_upkeep(struct ox_place *place);
// True while this broker's upkeep cannot repack a journal because an object is missing or damaged.
bool bp_upkeep_has_damage(const struct bp_place *p);
// Lets the next pass try every journal, however often it has failed.
void bp_upkeep_retry(struct bp_upkeep *u);

#endif
