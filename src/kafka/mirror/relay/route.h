// route.h - a call to the source's coordinator of a group or a transactional id.
#ifndef KAFKA_MIRROR_RELAY_ROUTE_H
#define KAFKA_MIRROR_RELAY_ROUTE_H

#include "kafka/mirror/state/registry.h"

// What all relayed requests of this broker share.
struct relays {
    unsigned *lanes; // the number of calls on each, from LANE_RELAY on
    size_t n_lanes, lanes_cap;
    struct ox_list active;   // of struct relay
    struct ox_map pipelines; // see pipeline.c
    struct ox_map members;   // see members.h
    struct ox_map gates;     // see share_gate.h
    struct ox_map split;     // notes: the transactional ids that have been refused a partition since their last EndTxn
    int32_t viewed[2][OX_STATE_PARTITIONS]; // by kind of key: one more than the log's epoch when the plans were last read
};

// Zero it before its first use, and free the response with ox_kafka_call_fini(&routed->call.call). The inputs are
// borrowed until done. Errors, with a sentence in call.why: those of ox_source_call, and NOT_FOUND (no such mirror, or no
// coordinator).
struct routed_call {
    struct ox_op op;
    const char *mirror, *key; // in
    bool transactional;       // in: the key is a transactional id
    bool alone; // in: it needs a connection to itself, as a JoinGroup does, which waits for the other members
    struct ox_source_call call;                 // in: the API, its versions and the timeout. Result: the response
    const void *request;                        // in
    unsigned lane;                              // in: 0, or one that the caller has taken
    void (*queued)(struct routed_call *routed); // in, may be NULL: called once later calls on that lane cannot overtake it

    struct ox_seq seq;                        // private
    struct ox_mirrors *all;                   // private
    struct ox_source *source;                 // private
    struct ox_source_call lookup;             // private
    struct oxk_find_coordinator_request find; // private
};
// Starts the call.
void route_call(struct ox_mirrors *m, struct routed_call *routed);
// Takes the shared lane with the fewest calls, or with `alone` a free one. It is never 0.
unsigned route_take_lane(struct relays *all, bool alone);
// Gives it back.
void route_release_lane(struct relays *all, unsigned lane);
// Makes the next calls look for their coordinators again if a response had this error.
void route_note_error(const struct routed_call *routed, int16_t error);

#endif
