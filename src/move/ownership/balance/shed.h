// shed.h - Pulsar's TransferShedder as a pure function: which bundles to move so that the brokers' usage evens out.
#ifndef MOVE_OWNERSHIP_BALANCE_SHED_H
#define MOVE_OWNERSHIP_BALANCE_SHED_H

#include "base/encoding/json.h"
#include "move/ownership/balance/balance.h"

struct shed_broker {
    const char *id;
    const char *skipped; // NULL, or why the broker takes no part
    double usage, bytes_per_s;
    size_t bundles;
    json_t *heaviest; // [{"bundle", "bytesPerSecond"}], heaviest first
    double after;     // private: the expected usage after the moves
    bool paired;      // private
};

struct shed {
    const struct ox_balance_settings *settings;
    struct shed_broker *brokers;
    size_t count;
    bool (*may_move)(void *ctx, const char *bundle, const char *source, const char *destination);
    void *ctx;
};

// Returns a plan in the form that ox_balancer_plan describes. The caller releases it.
json_t *shed_plan(struct shed *s);

#endif
