// subscription_hooks.c - the subscriptions' part in the life cycle of a topic.
#include "broker/subscription/limits.h"
#include "broker/subscription/subscription_int.h"

static void subscriptions_load(struct ox_topic *t, struct ox_op *op)
{
    (void)op;
    if (!t->ml)
        return;
    OX_LIST_EACH_OF(&t->ml->cursors, struct ox_cursor, link, c)
        if (!cursor_is_internal(c->name))
            subscription_adopt(t, c);
}

// A dispatcher that is stopped, or on its way there, is not woken any more.
static void subscription_follow(struct ox_subscription *s)
{
    const struct ox_dispatcher *d = s->dispatcher;
    if (!d || !d->body->kick)
        return;
    if (s->state == OX_SUBSCRIPTION_OPEN && s->topic->state == OX_TOPIC_OPEN)
        d->body->kick(s->dispatcher);
    else
        dispatch_limits_refresh(s);
}

static void subscriptions_follow(struct ox_topic *t)
{
    OX_MAP_EACH_OF(&t->subscriptions, struct ox_subscription, by_name, subscription)
        subscription_follow(subscription);
}

static bool subscriptions_in_use(const struct ox_topic *t)
{
    OX_MAP_EACH_OF(&t->subscriptions, struct ox_subscription, by_name, subscription)
        if (!ox_list_empty(&subscription->consumers))
            return true;
    return false;
}

static void subscriptions_closing(struct ox_topic *t)
{
    OX_MAP_EACH_OF(&t->subscriptions, struct ox_subscription, by_name, subscription)
        subscription_close_consumers(subscription, topic_close_reason(t), NULL);
}

static void subscription_stopped(struct ox_op *op)
{
    struct ox_subscription *s = CONTAINER_OF(op, struct ox_subscription, step);
    struct ox_topic *t = s->topic;
    subscription_free(s);
    if (ox_map_count(&t->subscriptions) == 0)
        ox_op_finish(t->subscription.close, OX_OK);
}

// Each subscription is freed when its reads have ended. Its cursor is closed or deleted with the log.
static void subscriptions_close(struct ox_topic *t, struct ox_op *op)
{
    if (ox_map_count(&t->subscriptions) == 0)
        return;
    ox_op_begin(op);
    t->subscription.close = op;
    OX_MAP_EACH_OF(&t->subscriptions, struct ox_subscription, by_name, s) {
        ox_op_init(&s->step, t->shard->loop, subscription_stopped, "dispatcher.stop");
        subscription_stop(s, &s->step);
    }
}

const struct ox_topic_hooks subscription_hooks = {
    .rank = OX_RANK_SUBSCRIPTIONS,
    .policies_changed = subscriptions_follow,
    .load = subscriptions_load,
    .in_use = subscriptions_in_use,
    .closing = subscriptions_closing,
    .close = subscriptions_close,
    .freed = topic_limits_free,
};
