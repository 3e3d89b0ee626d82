// topic_round.h - visits to all topics that are loaded, a few in a turn, so that many topics hold nobody up.
#ifndef BROKER_CORE_TOPIC_ROUND_H
#define BROKER_CORE_TOPIC_ROUND_H

#include "base/map.h"
#include "io/loop.h"

struct ox_shard;
struct ox_topic;

// A position in the shard's topics. A topic that is loaded meanwhile is reached too, one that goes before that is not.
// Zeroed memory is a scan that is over.
struct topic_scan {
    struct ox_map_node *next; // read-only: in shard->topics; NULL once the scan is over
    struct ox_link link;      // private: in shard->scans until then
};
// Puts a scan at the first topic. The scan must be over.
void topic_scan_begin(struct ox_shard *sh, struct topic_scan *scan);
// Returns the next topic, of whatever state, and moves past it. The scan must not be over.
struct ox_topic *topic_scan_take(struct topic_scan *scan);
// Ends a scan early. No effect if it is over.
void topic_scan_end(struct ox_shard *sh, struct topic_scan *scan);
// A topic is about to leave the map.
void topic_scans_pass(struct ox_shard *sh, const struct ox_topic *t);

// A scan in batches, which may be periodic. Zero it and set the public members.
struct topic_round {
    struct ox_shard *shard;                                       // public
    void (*begin)(struct topic_round *round);                     // public: before the first topic; may be NULL
    void (*visit)(struct topic_round *round, struct ox_topic *t); // public: of whatever state; it may make that topic go
    void (*over)(struct topic_round *round);                      // public: all were visited; may be NULL
    unsigned batch;         // public: the topics of one loop iteration; 0 means 128
    uint64_t interval_ns;   // read-only: 0 if it does not repeat
    unsigned running;       // private: operations that visits have begun
    bool scanning;          // private: from the first batch to the last, even if the remaining topics have gone
    struct topic_scan scan; // private
    struct ox_timer timer;  // private: until the next batch or the next scan
};
// Begins with the first topic, also if a scan is in progress. Nothing happens inside this call.
void topic_round_start(struct topic_round *round);
// Ends it where it is, and it does not repeat; `over` is not called.
void topic_round_stop(struct topic_round *round);
// Sets the time between the end of a scan and the next one; 0 stops it. If it differs from the last, it counts from now.
void topic_round_every(struct topic_round *round, uint64_t interval_ns);
// Bracket an operation that a visit begins. The scan waits while too many are under way, and ox_shard_stop waits for all.
void topic_round_busy(struct topic_round *round);
void topic_round_idle(struct topic_round *round);

#endif
