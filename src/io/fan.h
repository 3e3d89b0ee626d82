// fan.h - runs an operation for each of many items, a limited number at a time.
#ifndef IO_FAN_H
#define IO_FAN_H

#include "io/loop.h"

// What follows the failure of an item. With either rule, the fan waits for all items that have started.
enum ox_fan_rule {
    OX_FAN_STOP,  // no further item starts
    OX_FAN_GO_ON, // all items run
};

// Its operation ends with the first error of an item, or with OX_OK.
struct ox_fan {
    struct ox_op op;
    void (*start)(struct ox_fan *fan, size_t item); // private, like the rest
    size_t count, width, next, running;
    enum ox_fan_rule rule;
    enum ox_err err;
    bool is_starting;
};

// Calls `start` in order for the items from 0 to count - 1, which may be none. At most `width` of them run at once.
// fan->op must be initialised.
void ox_fan_start(struct ox_fan *fan, size_t count, size_t width, enum ox_fan_rule rule,
                  void (*start)(struct ox_fan *fan, size_t item));

// Ends an item. Call it once for each: when its operation is done, or from `start` if it needs none.
void ox_fan_done(struct ox_fan *fan, enum ox_err err);

#endif
