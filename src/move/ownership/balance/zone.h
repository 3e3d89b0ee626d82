// zone.h - a pure function: which bundles to split and move so that busy partitions are in their home zones.
//
// A partition's home follows from its number and its topic's partition count. A partition is *placed* once a bundle
// begins exactly at its hash, and that bundle belongs in the partition's home. Traffic decides only which topics get
// such bundles. The moves therefore depend on no measurement, and a new leader needs no history.
#ifndef MOVE_OWNERSHIP_BALANCE_ZONE_H
#define MOVE_OWNERSHIP_BALANCE_ZONE_H

#include "move/ownership/balance/share.h"
#include "move/ownership/balance/tally.h"

#define ZONE_NAMESPACE "public/default" // that of Kafka's topics; Pulsar's clients state no zone
#define ZONE_BUSY_BYTES_PER_S 256.0     // for each partition of a topic, in plus out

struct zoning {
    struct share *share;        // each of its brokers has a zone. The plan adds bundles and moves, and sets homes
    struct share_namespace *ns; // the one to place
    char *const *names;         // of its topics and partitions, in full
    const struct tally *rates;  // bytes per second, by the full name of a partitioned topic
    double bytes_per_s;         // of the cluster
    const char *const *zones;   // at least two, sorted. They include those that have no broker at the moment
    size_t zone_count;
    size_t bundles_max; // of the namespace
    size_t splits_left; // the plan lowers it
    double overloaded;  // a broker with a higher usage gets nothing

    uint32_t *boundaries; // result: to be added before the moves, ascending. Free it with ox_free
    size_t boundary_count, boundary_cap;
    size_t left_out; // result: busy topics for which too few splits were left
};

// Plans the splits and the moves. share_plan can follow. Returns true if there was nothing to do.
bool zone_plan(struct zoning *z);

#endif
