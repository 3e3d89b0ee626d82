// plan.h - what the balancer intends to do, and which of its three planners has the say. No I/O.
#ifndef MOVE_OWNERSHIP_BALANCE_PLAN_H
#define MOVE_OWNERSHIP_BALANCE_PLAN_H

#include "move/ownership/balance/balance.h"

#define SPLIT_PARTS_MAX 64U

// Why the balancer acts, or does not. The names appear in plans and in the stored records of bundles.
enum reason {
    REASON_BALANCED,
    REASON_NO_BROKERS, // fewer than two take part in shedding
    REASON_NO_BUNDLES, // the load is uneven, but no move would help
    REASON_OVERLOADED,
    REASON_UNDERLOADED,
    REASON_SHARE,
    REASON_ZONE,
    REASON_TOO_LARGE, // of a split
    REASON_SPLIT,     // of the move of one part after that
    REASON_ISOLATION,
};
// Such as "HomeZone".
const char *reason_name(enum reason reason);
// True if `name`, which may be NULL, is that of the reason.
bool reason_is(const char *name, enum reason reason);

// A move of a bundle or, with boundaries, a split.
struct action {
    enum reason reason;
    const char *ns;
    struct ox_bundle range;
    const char *source;      // the owner at the decision
    const char *destination; // NULL: the placer chooses. In a split, that of the move which it prepares
    uint32_t boundaries[SPLIT_PARTS_MAX - 1];
    size_t boundary_count;

    // Of a move in a plan.
    uint32_t whole_low; // if it is below range.low, the range must first be split off the bundle that begins here
    double bytes_per_s; // of a move for the load
    size_t topics;      // of a move for shares or zones
};

// Zeroed memory is an empty list.
struct actions {
    struct action *items;
    size_t count, cap;
};
// Appends an action, with copies of its strings. The result is borrowed until the list changes.
struct action *actions_add(struct actions *all, struct action action);
// Removes the first action, if there is one.
void actions_drop_first(struct actions *all);
// Frees the items; the list is then empty.
void actions_fini(struct actions *all);

// What a planner wants done. An inventory has one for zones and shares together.
struct proposal {
    uint32_t *boundaries; // at which ZONE_NAMESPACE is split before the moves, ascending
    size_t boundary_count;
    struct actions moves;
};
// Frees the members; the proposal is then empty.
void proposal_fini(struct proposal *proposal);

struct plan_broker {
    char *id;
    const char *skipped; // static: why it takes no part in shedding, or NULL
    double usage, usage_after, bytes_per_s;
    size_t bundles;
};

struct ox_balance_plan {
    enum reason decision;
    double average, deviation, deviation_after; // of the brokers' usage
    struct plan_broker *brokers;
    size_t broker_count;
    struct proposal proposal; // a plan for the load has no boundaries
};

// True if the plan is for zones or shares, and not for the measured load.
bool plan_is_by_inventory(const struct ox_balance_plan *plan);
// Lets an inventory replace the plan for the load, unless that is more urgent. `give_inventory` is empty afterwards.
//
// The order is zones, an overloaded broker, shares, an underloaded broker. Zones come first, because shedding would fill
// a zone that has returned with any bundles, and those would stay.
void plan_rank(struct ox_balance_plan *plan, struct proposal *give_inventory);

#endif
