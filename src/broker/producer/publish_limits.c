// publish_limits.c - how fast may be published: a topic's rate and the broker's; who is too fast is not read for a while.
#include "base/mem.h"
#include "broker/producer/producer_int.h"

#define LATE_NS_MAX (20 * OX_MS) // a producer may wait this much too long, so that one timer serves many

static double limit_per_s(int64_t amount, uint32_t period_s)
{
    return amount > 0 ? (double)amount / OX_MAX(period_s, 1u) : 0;
}

static uint64_t limits_wait_ns(struct ox_topic *t)
{
    uint64_t now = ox_now_ns(t->shard->loop);
    return OX_MAX(limiter_wait_ns(t->producer.limits, now), limiter_wait_ns(&t->shard->producer.limits, now));
}

bool limits_ready(struct ox_topic *t)
{
    return (!t->producer.limits && !t->shard->producer.publish_limited) || limits_wait_ns(t) == 0;
}

bool limits_take(struct ox_topic *t, uint32_t messages, uint64_t bytes)
{
    uint64_t now = ox_now_ns(t->shard->loop);
    limiter_take(t->producer.limits, messages, bytes, now);
    limiter_take(&t->shard->producer.limits, messages, bytes, now);
    return limits_ready(t);
}

// The wait is 0 if the time has come since the caller looked. The timer is needed then too.
void limits_wait(struct ox_topic *t)
{
    struct ox_timer *timer = &t->shard->producer.unblock;
    uint64_t wait_ns = limits_wait_ns(t);
    if (!ox_timer_started(timer) || timer->due_ns > ox_now_ns(timer->loop) + wait_ns + LATE_NS_MAX)
        ox_timer_start(timer, wait_ns);
}

static void limits_look(struct ox_timer *timer)
{
    blocked_wake(CONTAINER_OF(timer, struct ox_shard, producer.unblock));
}

void publish_limits_init(struct ox_shard *sh)
{
    ox_list_init(&sh->producer.blocked);
    ox_list_init(&sh->producer.free_publishes);
    ox_timer_init(&sh->producer.unblock, sh->loop, limits_look);
    publish_limits_follow(sh);
}

void publish_limits_follow(struct ox_shard *sh)
{
    const struct ox_broker_config *c = &sh->config;
    sh->producer.publish_limited = c->publish_messages_per_s > 0 || c->publish_bytes_per_s > 0;
    (void)limiter_set(&sh->producer.limits, c->publish_messages_per_s, c->publish_bytes_per_s, ox_now_ns(sh->loop));
}

void limits_follow(struct ox_topic *t)
{
    const struct ox_rate_limit *want = &t->policies.publish;
    double messages = limit_per_s(want->messages, want->period_s), bytes = limit_per_s(want->bytes, want->period_s);
    if (limiter_follow(&t->producer.limits, messages, bytes, ox_now_ns(t->shard->loop)))
        blocked_wake(t->shard);
}
