// shed.h - Pulsar's TransferShedder as a pure function: which bundles to move so that the brokers' usage evens out.
#ifndef MOVE_OWNERSHIP_BALANCE_SHED_H
#define MOVE_OWNERSHIP_BALANCE_SHED_H

#include "move/ownership/balance/inputs.h"
#include "move/ownership/balance/plan.h"

struct shed_broker {
    const char *id;
    const char *skipped; // NULL, or why the broker takes no part
    double usage, bytes_per_s;
    size_t bundles;
    const struct heavy_bundle *heaviest; // heaviest first
    size_t heavy_count;
    double after; // private: the expected usage after the moves
    bool paired;  // private
};

struct shed {
    const struct ox_balance_settings *settings;
    struct shed_broker *brokers;
    size_t count;
    bool (*may_move)(void *ctx, const struct heavy_bundle *bundle, const char *source, const char *destination);
    void *ctx;
};

// Returns a plan, which the caller frees.
struct ox_balance_plan *shed_plan(struct shed *s);

#endif
