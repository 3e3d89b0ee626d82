// outdate.h - makes a change of the bucket wait until the commits that it rests on cannot be lost unnoticed.
//
// A failover can lose the metadata's last commits. Once the generation has advanced after a commit, metadata without
// that commit no longer matches the bucket (docs/design/0054-outdating-old-metadata.md).
#ifndef LEDGER_BUCKET_CORE_OUTDATE_H
#define LEDGER_BUCKET_CORE_OUTDATE_H

#include "ledger/bucket/core/place_int.h"

// False in a restore, which advances the generation at its end, and with metadata that does not outlast the process.
// The calls below then succeed at once.
bool bp_has_generation(const struct bp_place *p);

// Finishes `op` once the bucket refuses all metadata that lacks a commit which this process has made or read so far.
// Errors: PLACE_FAILED (the metadata store has failed for the write timeout), SHUTDOWN, and those of the bucket.
void bp_outdate(struct bp_place *p, struct ox_op *op);
// The same for a caller that will then change chunks or notes of the ledgers with these ids (touch.h).
void bp_outdate_touched(struct bp_place *p, struct ox_op *op, struct ox_ranges give_touched);

// Says that a ledger's node has been created.
void bp_outdate_note_create(struct bp_place *p);
// Like bp_outdate, before a ledger's first upload. It covers the creates so far, and all that an advance has been
// asked for, such as the topic's record. Like an upload, it outlasts a short outage of the bucket.
void bp_outdate_creates(struct bp_place *p, struct ox_op *op);
// The same for a bulk ledger. No journal object will show that it exists, so it counts as touched.
void bp_outdate_bulk(struct bp_place *p, struct ox_op *op, int64_t id);

#endif
