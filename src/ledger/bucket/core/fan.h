// fan.h - runs many operations, a limited number at a time.
#ifndef LEDGER_BUCKET_CORE_FAN_H
#define LEDGER_BUCKET_CORE_FAN_H

#include "io/loop.h"

// It fails with the first error of an item. No item starts after that, and those that have started are waited for.
struct bp_fan {
    struct ox_op op;
    void (*start)(struct bp_fan *fan, size_t item); // private
    size_t count, width, next, running;             // private
    enum ox_err err;                                // private
};

// Calls `start` for the items from 0 to count - 1, which may be none. fan->op must be initialised.
void bp_fan_start(struct bp_fan *fan, size_t count, size_t width, void (*start)(struct bp_fan *fan, size_t item));
// To be called once for each item, from the `done` of its operation and never from `start`.
void bp_fan_done(struct bp_fan *fan, enum ox_err err);

#endif
