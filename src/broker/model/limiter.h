// limiter.h - a limit on messages and bytes per second, for publishing and for dispatch.
#ifndef BROKER_MODEL_LIMITER_H
#define BROKER_MODEL_LIMITER_H

#include "base/stats/token_bucket.h"

// Zeroed memory limits nothing, and so does a rate of 0.
struct limiter {
    struct ox_token_bucket messages, bytes;
};

// Sets the rates per second. A bucket whose rate changes is filled. True if one has changed.
bool limiter_set(struct limiter *l, double messages, double bytes, uint64_t now_ns);
// Likewise for a limiter that exists only while it has a rate: *at is allocated or freed. Its owner may ox_free it.
bool limiter_follow(struct limiter **at, double messages, double bytes, uint64_t now_ns);
// Counts what has passed. `l` may be NULL.
void limiter_take(struct limiter *l, uint32_t messages, uint64_t bytes, uint64_t now_ns);
// How long nothing may pass; 0 if something may now. `l` may be NULL.
uint64_t limiter_wait_ns(struct limiter *l, uint64_t now_ns);

#endif
