// guard.h - refuses bookie clusters and directories that do not belong with this broker's metadata.
#ifndef OX_RECOVERY_SAFETY_GUARD_H
#define OX_RECOVERY_SAFETY_GUARD_H

#include "io/disk/file.h"
#include "move/storage/storage.h"
#include "recovery/safety/generation.h"

// An opener that checks a cluster before anything in it is fenced or deleted. Its own errors, each explained in `why`:
// INVALID (the directory holds other files), NOT_FOUND (a store that was in use is gone), CONFLICT (the cluster belongs
// to other metadata or is newer than this metadata, or an embedded store is older: see generation.h) and CORRUPT (a
// BookKeeper cluster is older). After start-up, a registered cluster that is newer makes it declare the metadata stale.
// LOCKED means that a live broker uses the bucket, and not through this metadata.
struct guard {
    struct ox_place_opener opener;          // read-only
    struct ox_place_opener *inner;          // public
    struct ox_fs *fs;                       // public
    struct ox_meta *meta;                   // public
    const char *instance;                   // public: the id in the metadata; NULL while there is none
    bool read_only;                         // public: no roll call is made; the caller looks for live brokers
    bool restoring;                         // public: a generation that does not match refuses nothing
    bool newcomer;                          // public: the data directory has not run in this cluster
    struct generation_findings *mismatched; // public, or NULL: gets the state of each cluster that does not match
    bool outdated;                          // read-only: a storage has shown that the metadata is not the latest
    bool unmarked;                          // read-only: a BookKeeper cluster had no generation to compare
    // Public: a restore is adding storages that the metadata lacks. `inner` must then refuse an embedded store of another
    // instance; any other storage must have this instance's mark.
    bool adopting;
    bool started; // public: start-up is over, so a store without an identity is being registered
};
// Fills in `opener`; set the public members first.
void guard_init(struct guard *g);

#endif
