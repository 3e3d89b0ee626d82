// links.h - the state that links.c, yield.c and readiness.c share.
#ifndef MOVE_OWNERSHIP_PROTOCOL_LINKS_H
#define MOVE_OWNERSHIP_PROTOCOL_LINKS_H

#include "move/ownership/protocol/protocol.h"

// This broker's links, as of the last tick.
struct links {
    struct ox_ownership *ownership;
    struct ox_timer tick;
    uint64_t ticked_ns;
    uint64_t calm_ticks;     // since a tick last came late
    uint64_t lost_ticks;     // since the storage was lost, or 0
    uint64_t settle_ticks;   // until a storage that has returned counts as evidence against other brokers
    int64_t number;          // of the last report
    struct write_slot slot;  // of the registration
    struct ox_job tls_check; // an empty job for the thread of TLS handshakes
    uint64_t tls_late_ticks; // for which that job has waited
    struct ox_metric yielding, cuts;

    struct {
        uint64_t due_ticks;  // for which it should have yielded
        uint64_t fit_ticks;  // since it was last unfit
        uint64_t rest_ticks; // for which it must be fit before it takes bundles again
        bool marked;         // its registration said "yielding" at the last tick
    } yield;

    struct {
        uint64_t ticks; // since it began to serve
        bool probed;    // a probe of another broker has arrived
        bool over;      // it has been alone, or its peers have reached it and it has not been yielding
    } start;
};

// ---- links.c

// The active storage, or NULL if it is not open.
struct ox_place *links_storage(const struct links *l);
// True if the other broker has reached the metadata store and the storage since this broker's latest report.
bool links_answered(const struct member *self, const struct member *other);
// True if the other broker has answered no probe for some seconds.
bool links_silent(const struct member *other);

// ---- yield.c

// Advances by one tick. Returns a broker that can take the bundles if this one should be yielding, and otherwise NULL.
const struct member *yield_tick(struct links *l, const struct member *self);

// ---- readiness.c

// Ends the start, if the registry or a probe allows that. The broker must be serving.
void readiness_advance(struct links *l);
// Advances by one tick, after yield_tick.
void readiness_tick(struct links *l, const struct member *self);

#endif
