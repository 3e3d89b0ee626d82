// owner.h - ties each bookie cluster, and the data directory, to the metadata and the moment that they belong with.
//
// Metadata from a backup does not reference the ledgers written since, so a broker that ran on it would fence and
// delete them. Generations reveal such metadata (generation.h, home.h).
#ifndef OX_RECOVERY_SAFETY_OWNER_H
#define OX_RECOVERY_SAFETY_OWNER_H

#include "io/disk/file.h"
#include "io/seq.h"
#include "ledger/router.h"
#include "recovery/safety/generation.h"
#include "recovery/safety/home.h"

#define OWNER_IDLE_TICKS 60 // seconds, after which the leader outdates every backup, even if nothing is written
#define OWNER_AHEAD "a storage is ahead of the metadata, so the metadata comes from a backup"

// Advances the generations of the open clusters: at the start, while they change, on request (ox_router.generations),
// each minute, and at the stop. A cluster that is ahead of the metadata makes it declare the metadata stale. While the
// metadata is trusted, it starts their upkeep.
struct owner {
    struct ox_fs *fs;                         // public
    struct ox_meta *meta;                     // public
    struct ox_router *router;                 // public
    struct home *home;                        // public
    const char *instance;                     // public
    bool restoring;                           // public: clusters that do not match the metadata are made to match
    bool (*leads)(struct owner *o);           // public: true while this broker may do the places' upkeep
    size_t (*count_brokers)(struct owner *o); // public: of the cluster
    void (*ticked)(struct owner *o);          // public, or NULL: called about once a second
    bool failed;                              // read-only: the last pass could not advance every cluster

    // private
    struct ox_seq seq;
    struct ox_timer timer;
    struct ox_op op, *started, *stopped;
    struct ox_generations generations; // for the router
    struct owner_place **places;       // by slot
    size_t place_count, place_cap;
    uint32_t slot;             // the next slot of the router
    uint64_t ledgers, appends; // fingerprints of the stores when the last pass began
    uint32_t ticks;            // since then
    size_t brokers;            // at the last tick
    uint32_t takeover_ticks;   // until upkeep goes on, after a broker has left
    bool again;                // the last pass followed a change, which takes two
    bool distrusted;           // the data directory has been told that the metadata is stale
    bool ending;               // the last pass is over
    uint32_t stop_passes;      // begun since the stop was asked for
};
// Advances every store once, finishes op, and then follows changes. Failures are logged and retried; op ends with OK.
void owner_start(struct owner *o, struct ox_op *op);
// Makes the next pass, which also saves the data directory's record, begin as soon as it can.
void owner_hurry(struct owner *o);
// Advances every store a last time, then finishes op with OK. Call it while the stores and the metadata are open.
void owner_stop(struct owner *o, struct ox_op *op);

#endif
