// limiter.c - a token bucket for messages and one for bytes.
#include "broker/model/limiter.h"

#include "base/mem.h"

static bool bucket_follow(struct ox_token_bucket *b, double per_s, uint64_t now_ns)
{
    bool differs = b->per_s < per_s || b->per_s > per_s;
    if (differs)
        ox_token_bucket_set(b, per_s, 0, now_ns);
    return differs;
}

bool limiter_set(struct limiter *l, double messages, double bytes, uint64_t now_ns)
{
    bool changed = bucket_follow(&l->messages, messages, now_ns);
    return bucket_follow(&l->bytes, bytes, now_ns) || changed;
}

bool limiter_follow(struct limiter **at, double messages, double bytes, uint64_t now_ns)
{
    bool existed = *at;
    if (messages <= 0 && bytes <= 0) {
        ox_free_ptr(at);
        return existed;
    }
    if (!existed)
        *at = ox_malloc(sizeof **at);
    return limiter_set(*at, messages, bytes, now_ns);
}

void limiter_take(struct limiter *l, uint32_t messages, uint64_t bytes, uint64_t now_ns)
{
    if (!l)
        return;
    ox_token_bucket_take(&l->messages, messages, now_ns);
    ox_token_bucket_take(&l->bytes, (double)bytes, now_ns);
}

uint64_t limiter_wait_ns(struct limiter *l, uint64_t now_ns)
{
    return l ? OX_MAX(ox_token_bucket_wait_ns(&l->messages, now_ns), ox_token_bucket_wait_ns(&l->bytes, now_ns)) : 0;
}
