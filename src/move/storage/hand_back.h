// hand_back.h - prepares the metadata for Apache Pulsar on one bookie cluster. See docs/move/pulsar-stop-and-start.md.
#ifndef MOVE_STORAGE_HAND_BACK_H
#define MOVE_STORAGE_HAND_BACK_H

#include "mledger/pulsar.h"
#include "move/storage/storage.h"

// Checks that every ledger is in the named place under its logical id, makes that place the bootstrap place, and removes
// the guards. The broker keeps serving, and the call can be repeated. Answer: {name, metadataServiceUri}.
// If `snapshots` is zeroed, topics with transactions stay guarded.
// Errors: NO_PLACE, CONFLICT (refused, nothing has changed), others (interrupted: call it again).
void ox_storage_hand_back(struct ox_storage *st, struct ox_storage_call *c, const char *name,
                          struct ox_ml_snapshot_writer snapshots);

#endif
