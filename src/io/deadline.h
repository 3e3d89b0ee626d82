// deadline.h - a time limit for one operation, and the delay before a retry.
#ifndef IO_DEADLINE_H
#define IO_DEADLINE_H

#include "io/loop.h"

#define OX_FOREVER UINT64_MAX // as a timeout: there is none

// Embedded next to the operation that it limits. A zeroed deadline is idle. All members are private.
struct ox_deadline {
    struct ox_timer timer;
    struct ox_op *op;
    bool expired;
};

// Cancels a started operation if it is still pending after timeout_ns. The operation's `done` must call
// ox_deadline_end. An operation that cannot be cancelled (see ox_op_cancel) runs to its end.
void ox_deadline_start(struct ox_deadline *d, struct ox_op *op, uint64_t timeout_ns);
// Makes the deadline idle and returns the operation's outcome `err`, or TIMEOUT if the deadline cancelled it.
enum ox_err ox_deadline_end(struct ox_deadline *d, enum ox_err err);

// The delay between the attempts of something that keeps failing. Zero it at first, and again after a success.
struct ox_backoff {
    unsigned failures; // read-only: consecutive failures so far
};

// Counts a failure and returns how long to wait. The limit starts at first_ns and doubles up to max_ns. The result is
// a random time between half of that limit and the limit, so that callers that failed together do not retry together.
uint64_t ox_backoff_next(struct ox_backoff *b, struct ox_loop *loop, uint64_t first_ns, uint64_t max_ns);

#endif
