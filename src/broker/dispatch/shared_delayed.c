// shared_delayed.c - messages that are not due: remembered by time, and waiting like those that come again once they are.
#include "broker/dispatch/shared.h"

#define DELAY_STEP_MS 10u // those that become due within it go together
#define DELAY_PORTION 64u

static uint64_t delay_now(const struct shared *d)
{
    return ox_wall_ms(shared_sub(d)->topic->shard->loop);
}

// Sets the timer for the first; the wall clock may be set, so it is looked at every tick.
static void delay_arm(struct shared *d, uint64_t now)
{
    uint64_t first = ox_delayed_first(&d->delayed);
    if (first >= d->due_ms)
        return;
    uint64_t tick = shared_sub(d)->topic->policies.delayed_tick_ms;
    d->due_ms = first;
    ox_timer_start(&d->due, OX_MAX(OX_MIN(first > now ? first - now : 0, tick), (uint64_t)DELAY_STEP_MS) * OX_MS);
}

// When the entry may be delivered; 0: at once.
static uint64_t delay_due_ms(const struct ox_topic *t, const struct dispatch_view *view)
{
    if (!view->parsed || !view->entry.meta.has_deliver_at || view->entry.meta.deliver_at_ms <= 0 || !t->policies.delayed)
        return 0;
    return (uint64_t)view->entry.meta.deliver_at_ms;
}

// Without strict times, an entry that is due within a tick is not held back, unless it would overtake a held one that is
// due no later. One that is held waits for its full time.
static uint64_t delay_slack_ms(const struct shared *d, uint64_t due)
{
    const struct ox_topic *t = shared_sub(d)->topic;
    return t->shard->config.delays_strict || ox_delayed_first(&d->delayed) <= due ? 0 : t->policies.delayed_tick_ms;
}

bool shared_delay(struct shared *d, const struct dispatch_view *view, uint32_t hash)
{
    struct ox_subscription *s = shared_sub(d);
    uint64_t due = delay_due_ms(s->topic, view), now = due ? delay_now(d) : 0;
    if (due <= now + delay_slack_ms(d, due))
        return false;
    ox_delayed_add(&d->delayed, view->out.pos, due, hash);
    s->delayed = d->delayed.count;
    if (s->delayed == OX_DELAYED_MAX + 1)
        shared_log_limit(d, "delayedIndexEntries", OX_DELAYED_MAX);
    delay_arm(d, now);
    return true;
}

uint32_t shared_delay_reload_next(struct shared *d, struct ox_pos *ret_from)
{
    if (!d->delayed.count || !shared_may_look_ahead(d))
        return 0;
    uint64_t now = delay_now(d), first = ox_delayed_first(&d->delayed);
    uint32_t count = ox_delayed_reload_next(&d->delayed, now, ret_from);
    if (!count && first <= now)
        delay_arm(d, now); // the block that was due had nothing left
    return count;
}

void shared_delay_reload(struct shared *d, const struct ox_ml_read *read)
{
    // Entries that the read passed over are trimmed or lost. They become due now, and the replay path drops them.
    struct ox_pos found = read->count ? read->entries[0].pos : read->op.err ? OX_POS_LATEST : read->next;
    struct ox_pos p = read->from;
    for (uint32_t i = 0; i < read->entries_max && ox_pos_cmp(p, found) < 0; i++, p.entry++)
        ox_delayed_reload(&d->delayed, (struct ox_delayed_item){0, p, 1});
    for (size_t i = 0; i < read->count; i++) {
        struct dispatch_view view;
        (void)dispatch_fill(shared_sub(d), &read->entries[i], &view);
        uint64_t due = delay_due_ms(shared_sub(d)->topic, &view);
        ox_delayed_reload(&d->delayed, (struct ox_delayed_item){due, view.out.pos, shared_hash(d, &view)});
    }
}

static void delay_ended(struct shared *d, const struct ox_delayed_item *item)
{
    if (pending_find(&d->known, item->pos))
        return;
    struct pending *p = pending_add(&d->known, item->pos);
    p->hash = item->hash;
    shared_wait(d, p);
}

void shared_take_due(struct shared *d)
{
    struct ox_delayed_item items[DELAY_PORTION];
    uint64_t now = d->delayed.count ? delay_now(d) : 0;
    size_t n = 1;
    while (n && ox_delayed_first(&d->delayed) <= now && shared_may_look_ahead(d)) {
        n = ox_delayed_take(&d->delayed, now, items, DELAY_PORTION);
        for (size_t i = 0; i < n; i++)
            delay_ended(d, &items[i]);
        d->look = true;
        d->changes++;
    }
    shared_sub(d)->delayed = d->delayed.count;
    if (ox_delayed_first(&d->delayed) > now)
        delay_arm(d, now);
}

static void delay_due(struct ox_timer *timer)
{
    struct shared *d = CONTAINER_OF(timer, struct shared, due);
    d->due_ms = UINT64_MAX;
    shared_go(&d->pump);
}

void shared_delay_init(struct shared *d)
{
    d->due_ms = UINT64_MAX;
    ox_timer_init(&d->due, shared_sub(d)->topic->shard->loop, delay_due);
}

void shared_delay_forget(struct shared *d, struct ox_pos upto)
{
    ox_delayed_forget(&d->delayed, upto);
    shared_sub(d)->delayed = d->delayed.count;
}

void shared_delay_clear(struct shared *d)
{
    ox_delayed_fini(&d->delayed);
    shared_sub(d)->delayed = 0;
    d->due_ms = UINT64_MAX;
    ox_timer_stop(&d->due);
}
