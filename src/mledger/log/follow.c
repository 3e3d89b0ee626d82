// follow.c - what is open follows the active place: a queue, a few rollovers at once, another try of what failed; never a full scan in one turn.
#include "mledger/log/follow.h"

#include <stdio.h>

#include "base/text.h"
#include "mledger/checkpoint.h"
#include "mledger/places.h"
#include "mledger/rename.h"
#include "mledger/retarget.h"

static bool follower_is_elsewhere(const struct ml_follower *w)
{
    return w->ops->is_elsewhere(w);
}

// False while a rollover of the log's own runs; at its end it looks again.
static bool follower_is_free(const struct ml_follower *w)
{
    return w->cursor || w->ml->state == OX_ML_OPEN;
}

void ox_ml_follow_announce(struct ox_ml_factory *f)
{
    struct ml_follow *t = f->follow;
    if (ox_list_empty(&t->waiters) || t->running > 0 || t->scan || !ox_list_empty(&t->queue))
        return;
    t->left_until_ns = 0;
    ox_op_finish_all(&t->waiters, OX_OK);
}

struct ox_list *ox_ml_follow_waiters(struct ox_ml_factory *f)
{
    return &f->follow->waiters;
}

// ---- turns -----------------------------------------------------------------------------------------------------------

static void follower_unqueue(struct ml_follower *w)
{
    struct ml_follow *t = w->factory->follow;
    if (w->state == ML_FOLLOW_QUEUED)
        ox_list_remove(&t->queue, &w->turn);
    else if (w->state == ML_FOLLOW_PAUSED)
        ox_list_remove(&t->paused, &w->turn);
    w->state = ML_FOLLOW_IDLE;
}

static void follower_queue(struct ml_follower *w)
{
    ox_list_push_back(&w->factory->follow->queue, &w->turn);
    w->state = ML_FOLLOW_QUEUED;
}

static void follower_start(struct ml_follower *w)
{
    w->state = ML_FOLLOW_RUNNING;
    w->factory->follow->running++;
    w->ops->roll(w, &w->op);
}

// How many may run: one at a time, with pauses, while nothing but failures is seen, so that a place which is full or gone is not stormed.
static uint32_t follow_limit(const struct ml_follow *t)
{
    uint32_t max = OX_MAX(t->factory->settings.follow_max, 1u);
    return t->failures < max ? max : 1;
}

static bool follow_may_start(const struct ml_follow *t)
{
    struct ox_ml_factory *f = t->factory;
    if (t->held || t->running >= follow_limit(t) || ox_list_empty(&t->queue))
        return false;
    return f->meta->session == OX_META_CONNECTED && (follow_limit(t) > 1 || ox_now_ns(f->loop) >= t->probe_ns);
}

// Sets the timer for the next thing that time brings.
static void follow_arm(struct ml_follow *t)
{
    uint64_t now = ox_now_ns(t->factory->loop), due = UINT64_MAX;
    if (t->held)
        return;
    struct ox_link *first = ox_list_first(&t->paused);
    if (first)
        due = CONTAINER_OF(first, struct ml_follower, turn)->again_ns;
    bool waits = !ox_list_empty(&t->queue) && t->running < follow_limit(t);
    if (waits && t->factory->meta->session == OX_META_CONNECTED)
        due = OX_MIN(due, now + ML_FOLLOW_PROBE_NS); // it waits for a probe
    else if (waits && !ox_link_linked(&t->listener.link))
        ox_meta_listen(t->factory->meta, &t->listener);
    if (due != UINT64_MAX && (!ox_timer_started(&t->again) || due < t->again.due_ns))
        ox_timer_start(&t->again, due > now ? due - now : 0);
}

// Those that failed long enough ago have another turn.
static void follow_take_paused(struct ml_follow *t)
{
    uint64_t now = ox_now_ns(t->factory->loop);
    for (struct ox_link *link; (link = ox_list_first(&t->paused));) {
        struct ml_follower *w = CONTAINER_OF(link, struct ml_follower, turn);
        if (w->again_ns > now)
            return;
        follower_unqueue(w);
        follower_queue(w);
    }
}

static void follow_pump(struct ml_follow *t)
{
    int looked = 0;
    while (follow_may_start(t) && looked++ < ML_FOLLOW_SLICE) {
        struct ml_follower *w = CONTAINER_OF(ox_list_first(&t->queue), struct ml_follower, turn);
        follower_unqueue(w);
        if (follower_is_elsewhere(w) && follower_is_free(w))
            follower_start(w);
    }
    if (looked > ML_FOLLOW_SLICE && !ox_timer_started(&t->slice))
        ox_timer_start(&t->slice, ML_FOLLOW_YIELD_NS);
    follow_arm(t);
    ox_ml_follow_announce(t->factory);
}

static void follow_again(struct ox_timer *timer)
{
    struct ml_follow *t = CONTAINER_OF(timer, struct ml_follow, again);
    follow_take_paused(t);
    follow_pump(t);
}

static void follow_session_changed(struct ox_meta_listener *l, enum ox_meta_session state)
{
    struct ml_follow *t = CONTAINER_OF(l, struct ml_follow, listener);
    if (state != OX_META_CONNECTED)
        return;
    ox_meta_unlisten(t->factory->meta, l);
    ox_timer_start(&t->again, 0);
}

// ---- the end of a rollover -------------------------------------------------------------------------------------------

static void follower_failed(struct ml_follower *w, enum ox_err err)
{
    struct ml_follow *t = w->factory->follow;
    uint64_t now = ox_now_ns(w->factory->loop);
    if (!w->warned)
        ox_warn(w->factory->log, "mledger.follow.failed", "log=%s cursor=%s error=%s hint=" OX_LOG_Q, w->ml->name,
                w->cursor ? w->cursor : "-", ox_err_name(err),
                "writes continue in the current storage; the rollover is retried until it succeeds or another "
                "cluster becomes active");
    w->warned = true;
    w->err = err;
    w->again_ns = now + ML_FOLLOW_RETRY_NS;
    w->state = ML_FOLLOW_PAUSED;
    ox_list_push_back(&t->paused, &w->turn);
    t->last = w;
    t->failures++;
    t->probe_ns = now + ML_FOLLOW_PROBE_NS;
    t->failed.value++;
}

static void follower_worked(struct ml_follower *w)
{
    struct ml_follow *t = w->factory->follow;
    w->err = OX_OK;
    w->warned = false;
    t->failures = 0;
    t->rolled.value++;
    if (w->cursor)
        OX_CRASHPOINT(w->factory->loop, "follow.after_cursor");
    else
        OX_CRASHPOINT(w->factory->loop, "follow.after_log");
    ml_follower_check(w);
}

static void follower_over(struct ox_op *op)
{
    struct ml_follower *w = CONTAINER_OF(op, struct ml_follower, op);
    struct ml_follow *t = w->factory->follow;
    enum ox_err err = op->err;
    t->running--;
    w->state = ML_FOLLOW_IDLE;
    if (err == OX_OK)
        follower_worked(w);
    else if (follower_is_elsewhere(w) && follower_is_free(w) && err != OX_E_SHUTDOWN)
        follower_failed(w, err);
    ox_op_finish_all(&w->waiting, err == OX_OK && follower_is_elsewhere(w) ? OX_E_BUSY : err);
    follow_pump(t);
}

void ml_follower_check(struct ml_follower *w)
{
    if (!ox_link_linked(&w->all))
        return;
    if (w->state == ML_FOLLOW_IDLE && follower_is_elsewhere(w)) {
        follower_queue(w);
        follow_pump(w->factory->follow);
    } else {
        ox_ml_follow_announce(w->factory);
    }
}

void ml_follower_now(struct ml_follower *w, struct ox_op *op)
{
    ox_op_begin(op);
    if (w->state != ML_FOLLOW_RUNNING && !follower_is_elsewhere(w)) {
        ox_op_finish(op, OX_OK);
    } else if (w->state != ML_FOLLOW_RUNNING && !follower_is_free(w)) {
        ox_op_finish(op, OX_E_BUSY);
    } else {
        ox_list_push_back(&w->waiting, &op->link);
        if (w->state == ML_FOLLOW_RUNNING)
            return;
        follower_unqueue(w);
        follower_start(w);
    }
}

// ---- the scan after a change of the active place -----------------------------------------------------------------------

// A log in the trash has the target of its former name.
static bool follow_concerns(const struct ml_follow *t, const char *log)
{
    return !t->scan_prefix || ox_starts_with(log, t->scan_prefix) || ox_ml_is_trash(log) ||
           (t->scan_also && t->scan_also(log));
}

static void follow_look(struct ox_timer *timer)
{
    struct ml_follow *t = CONTAINER_OF(timer, struct ml_follow, slice);
    for (int n = 0; t->scan && n < ML_FOLLOW_SLICE; n++) {
        struct ml_follower *w = CONTAINER_OF(t->scan, struct ml_follower, all);
        t->scan = ox_list_next(&t->all, t->scan);
        if (!follow_concerns(t, w->ml->name))
            continue;
        if (w->state == ML_FOLLOW_PAUSED)
            follower_unqueue(w); // what had failed is tried again at once
        if (w->state == ML_FOLLOW_IDLE && follower_is_elsewhere(w))
            follower_queue(w);
    }
    if (t->scan)
        ox_timer_start(&t->slice, ML_FOLLOW_YIELD_NS);
    follow_pump(t);
}

static void follow_scan(struct ml_follow *t, char *take_prefix)
{
    ox_free(t->scan_prefix);
    t->scan_prefix = take_prefix;
    t->scan = ox_list_first(&t->all);
    t->failures = 0;
    t->left_until_ns = 0;
    if (t->scan)
        ox_timer_start(&t->slice, 0);
    if (t->checkpoints)
        t->checkpoints->targets_changed(t->checkpoints);
}

void ox_ml_follow(struct ox_ml_factory *f)
{
    follow_scan(f->follow, NULL);
}

void ox_ml_follow_some(struct ox_ml_factory *f, const char *prefix, bool (*also)(const char *log))
{
    struct ml_follow *t = f->follow;
    t->scan_also = also;
    follow_scan(t, t->scan ? NULL : ox_strdup(prefix));
}

void ox_ml_follow_pause(struct ox_ml_factory *f, bool on)
{
    f->follow->held = on;
    if (!on)
        follow_pump(f->follow);
}

void ox_ml_follow_left(const struct ox_ml_factory *f, struct ox_ml_left *ret)
{
    struct ml_follow *t = f->follow;
    uint64_t now = ox_now_ns(f->loop);
    if (t->all.count > ML_FOLLOW_EXACT_MAX && now < t->left_until_ns) {
        *ret = t->left;
        return;
    }
    *ret = (struct ox_ml_left){.logs = t->checkpoints ? t->checkpoints->pending : 0};
    OX_LIST_EACH_OF(&t->all, const struct ml_follower, all, w) {
        if (!follower_is_elsewhere(w))
            continue;
        ret->logs += !w->cursor;
        ret->cursors += w->cursor != NULL;
        if (w->err == OX_OK)
            continue;
        ret->failing++;
        if (ret->err != OX_OK && w != t->last)
            continue;
        ret->err = w->err;
        snprintf(ret->log, sizeof ret->log, "%s", w->ml->name);
    }
    t->left = *ret;
    t->left_until_ns = now + t->all.count * ML_FOLLOW_REUSE_NS;
}

// ---- lives -----------------------------------------------------------------------------------------------------------

void ml_follower_init(struct ml_follower *w, const struct ml_follower_ops *ops, struct ox_mledger *ml, const char *cursor)
{
    struct ox_ml_factory *f = ml->factory;
    w->factory = f;
    w->ops = ops;
    w->ml = ml;
    w->cursor = cursor;
    ox_list_init(&w->waiting);
    ox_op_init(&w->op, f->loop, follower_over, cursor ? "cursor.follow" : "mledger.follow");
    ox_list_push_back(&f->follow->all, &w->all);
}

void ml_follower_fini(struct ml_follower *w, enum ox_err err)
{
    struct ml_follow *t = w->factory->follow;
    OX_ASSERT(w->state != ML_FOLLOW_RUNNING && !ox_op_pending(&w->op));
    follower_unqueue(w);
    ox_op_finish_all(&w->waiting, err);
    if (t->scan == &w->all)
        t->scan = ox_list_next(&t->all, t->scan);
    if (t->last == w)
        t->last = NULL;
    ox_list_remove(&t->all, &w->all);
    ox_ml_follow_announce(w->factory);
}

void ml_follow_init(struct ox_ml_factory *f)
{
    struct ml_follow *t = ox_malloc(sizeof *t);
    t->factory = f;
    t->listener.session = follow_session_changed;
    f->follow = t;
    ox_list_init(&t->all);
    ox_list_init(&t->queue);
    ox_list_init(&t->paused);
    ox_list_init(&t->moves);
    ox_list_init(&t->waiters);
    ox_timer_init(&t->slice, f->loop, follow_look);
    ox_timer_init(&t->again, f->loop, follow_again);
    ox_metric_init(&t->rolled, f->metrics, OX_METRIC_COUNTER, "oxbow_ml_followed_total",
                   "Topic and cursor ledgers rolled over to the active storage", NULL);
    ox_metric_init(&t->failed, f->metrics, OX_METRIC_COUNTER, "oxbow_ml_follow_failures_total",
                   "Failed rollovers to the active storage; they are retried", NULL);
}

void ml_follow_fini(struct ox_ml_factory *f)
{
    struct ml_follow *t = f->follow;
    OX_ASSERT(ox_list_empty(&t->all) && t->running == 0 && ox_list_empty(&t->moves) && t->moves_active == 0);
    ox_timer_stop(&t->slice);
    ox_timer_stop(&t->again);
    ox_meta_unlisten(f->meta, &t->listener);
    ox_metric_fini(&t->rolled);
    ox_metric_fini(&t->failed);
    ox_free(t->scan_prefix);
    ox_free(t);
    f->follow = NULL;
}
