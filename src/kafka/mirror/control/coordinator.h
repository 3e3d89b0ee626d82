// coordinator.h - the work that is done once for each mirror, by the broker that owns its partition of the state log.
#ifndef KAFKA_MIRROR_CONTROL_COORDINATOR_H
#define KAFKA_MIRROR_CONTROL_COORDINATOR_H

#include "kafka/mirror/source/metadata.h"
#include "kafka/mirror/state/table.h"
#include "kafka/mirror/sync/sync.h"

struct coordinator {
    struct mirror *mirror;
    struct ox_state_get state; // loads the log
    struct ox_op round;
    struct ox_op creation; // a short round beside it, for the topics that are being added
    bool creating;         // that one is editing topics, so no round may start
    uint64_t syncing_ns;   // since when the round has been past its first edits, until it releases topics; or 0
    uint64_t created_ns;   // when the last creation ended
    bool changed;          // the plan or a row has changed since the round began
    bool discovering, watching;
    bool detour;                     // the metadata request was interrupted; repeat it at another address
    unsigned detours;                // such repeats since the last request that succeeded
    size_t copying;                  // topics of the last round that had fetched in all partitions
    uint64_t refresh_ns;             // when the source's metadata is to be read next
    uint64_t probe_ns;               // when the permissions of the mirror's user are to be probed next
    uint64_t after_ns;               // no round starts before this time
    uint64_t released_ns;            // when a topic last became writable
    int64_t ahead_ms;                // the latest time of a promotion that lay in the future ...
    uint64_t ahead_ns;               // ... and when it was first seen
    struct ox_source *source;        // its own connections, which are closed if they delay a failover
    struct ox_source *model;         // the mirror's source at the time when those were created
    uint64_t asked_ns;               // since when the round has been waiting for the source; 0: it is not
    bool silent;                     // the last metadata request failed
    int64_t calm_ms;                 // the wall time of the last round in which no topic was STOPPING
    struct group_snapshot *deferred; // see struct ox_mirror_sync
    struct ox_map missing;           // notes: by forwarded topic, the loop's time since which the source has lacked it
    struct ox_map continued;         // the set of topics whose source continued their copy at the last refresh
    struct ox_map settled;           // notes: by topic, the fingerprint with which its last edit changed nothing
    struct ox_metric left_behind;
};

// Call it when the plan or a row has changed.
void coordinator_wake(struct mirror *mirror);
// Call it in every pass. It creates the coordinator on the right broker, and frees it elsewhere.
void coordinator_advance(struct mirror *mirror);
// Call it when the round begins to wait for the source.
void coordinator_note_asking(struct coordinator *c);
// Call it when the round has edited its topics, and turns to the syncs.
void coordinator_note_syncing(struct coordinator *c);
// Adds the topics of a listing that the plan selects, in the background.
void coordinator_discover(struct coordinator *c, const struct oxk_metadata_response *listing);

// watch.c
// Records in the background how far the source has grown in the topics that have failed over.
void watch_start(struct coordinator *c);

// round.c
// Starts a round, which advances each topic of the plan as far as possible and then finishes c->round.
void round_start(struct coordinator *c, struct ox_state_log *log);
// Starts a round that only takes topics from ADDING to COPYING, and then finishes c->creation. It does nothing unless
// a whole round is syncing when the source has answered. It leaves the reporting of errors to the next round.
void round_start_creation(struct coordinator *c, struct ox_state_log *log);

#endif
