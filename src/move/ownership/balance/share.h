// share.h - a pure function: which bundles to split and move so that the brokers own about equally many topics.
//
// Each move narrows the gap between two brokers, and a bundle's number of topics does not depend on its owner. Repeated
// plans therefore come to an end.
#ifndef MOVE_OWNERSHIP_BALANCE_SHARE_H
#define MOVE_OWNERSHIP_BALANCE_SHARE_H

#include "move/ownership/ownership.h"

// A moving bundle's clients wait until all its topics have closed. So a bundle with twice this many topics is split into
// parts of about this size.
#define SHARE_PART_TOPICS 128U
#define SHARE_MEAN_MIN 8U // with fewer topics for each broker, their number says little about the work

struct share_broker {
    const char *id;
    double usage;
    bool is_full;     // it takes no further topics
    size_t topics;    // result: after the moves
    bool exhausted;   // private: it has nothing more to give
    const char *zone; // or NULL
    size_t placed;    // private to zone_plan
};

struct share_namespace {
    char *name;
    uint32_t *hashes; // of its topics, in ascending order
    size_t count;
    size_t splits_left; // the plan lowers it
};

struct share_bundle {
    struct share_namespace *ns;
    struct ox_bundle range; // the plan narrows it when it splits a part off
    struct share_broker *owner;
    bool stays;       // it counts for its owner, but is neither split nor moved
    bool in_grace;    // zone_plan does not split it either
    const char *home; // from zone_plan, or NULL. With a home, the bundle's first topic stays where it is
    size_t topics;    // private
};

struct share_move {
    const struct share_namespace *ns;
    struct ox_bundle range;
    uint32_t whole_low; // if it is below range.low, the range must first be split off the bundle that begins here
    const struct share_broker *source, *destination;
    size_t topics;
};

struct share {
    struct share_broker *brokers;
    size_t broker_count;
    struct share_bundle *bundles;
    size_t bundle_count;
    double margin; // no broker gets topics from one whose usage is lower by more than this

    struct share_move *moves; // result: to be carried out in this order. Free it with ox_free
    size_t move_count, move_cap;
    size_t bundle_cap;
};

// The number of topics in a range.
size_t share_count_topics(const struct share_namespace *ns, struct ox_bundle range);
// Plans the moves. Returns true if the shares are even enough without any.
bool share_plan(struct share *s);

#endif
