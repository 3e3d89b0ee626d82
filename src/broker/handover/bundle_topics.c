// bundle_topics.c - finds and closes the loaded topics of a bundle.
#include "broker/handover/bundle_topics.h"

#include "broker/core/hooks.h"
#include "broker/core/topic_int.h"

#define UNUSED_CLOSES_MAX 16U // at once
#define SETTLE_NS (10 * OX_SEC)
#define HOLD_NS (2 * OX_SEC) // renewed during that wait, so that writes resume soon after a transfer that has failed

struct topic_closing {
    struct ox_op op;
    struct ox_topic *topic; // held until its turn
    struct bundle_closing *all;
};

struct bundle_closing {
    struct ox_bundle_close *caller; // NULL once it has canceled
    size_t count, next, running;
    struct topic_closing topics[];
};

struct ox_topic *ox_bundle_next_topic(struct ox_shard *sh, const char *ns, struct ox_bundle bundle, struct ox_topic *after)
{
    struct policy_scope *scope = after ? after->scope : scope_find(sh, ns);
    if (!scope)
        return NULL;
    struct ox_link *l = after ? ox_list_next(&scope->topics, &after->in_scope) : ox_list_first(&scope->topics);
    while (l && !ox_bundle_holds(bundle, CONTAINER_OF(l, struct ox_topic, in_scope)->hash))
        l = ox_list_next(&scope->topics, l);
    return l ? CONTAINER_OF(l, struct ox_topic, in_scope) : NULL;
}

static ox_step settle_ask(struct ox_seq *s)
{
    struct ox_bundle_settle *op = CONTAINER_OF(s, struct ox_bundle_settle, seq);
    uint64_t now_ns = ox_now_ns(s->loop);
    for (size_t i = 0; i < OX_RANK_COUNT && now_ns < op->deadline_ns; i++) {
        const struct ox_topic_hooks *hooks = op->shard->features[i].hooks;
        struct ox_list *waiters =
            hooks && hooks->settle ? hooks->settle(op->shard, op->ns, op->bundle, now_ns + HOLD_NS) : NULL;
        if (waiters)
            return OX_PARK(s, waiters, OX_MIN(op->deadline_ns - now_ns, HOLD_NS / 2), settle_ask);
    }
    if (op->deadline_ns && now_ns >= op->deadline_ns)
        ox_warn(op->shard->log, "bundle.unsettled", "namespace=%s hint=" OX_LOG_Q, op->ns,
                "a bundle moves with forwarded writes in flight, so producers without idempotence may repeat them");
    return OX_FINISH(s, OX_OK);
}

static void settle_done(struct ox_seq *s, enum ox_err err)
{
    ox_op_finish(&CONTAINER_OF(s, struct ox_bundle_settle, seq)->op, err);
}

static void settle_cancel(struct ox_op *op)
{
    struct ox_bundle_settle *settle = CONTAINER_OF(op, struct ox_bundle_settle, op);
    settle->deadline_ns = 0;
    ox_seq_wake(&settle->seq, OX_OK);
}

void ox_bundle_settle(struct ox_bundle_settle *op)
{
    ox_op_begin(&op->op);
    op->op.cancel = settle_cancel;
    op->deadline_ns = ox_now_ns(op->shard->loop) + SETTLE_NS;
    ox_seq_start(&op->seq, op->shard->loop, "bundle.settle", settle_ask, settle_done);
}

static bool topic_is_unused(const struct ox_topic *t)
{
    return t->state == OX_TOPIC_OPEN && t->ml && !t->is_system && !t->pins && !t->inflight && !ox_topic_is_used(t);
}

static void closing_advance(struct bundle_closing *all)
{
    struct ox_bundle_close *caller = all->caller;
    bool unused_only = caller && caller->unused_only;
    while (all->next < all->count && !(unused_only && all->running == UNUSED_CLOSES_MAX)) {
        struct topic_closing *one = &all->topics[all->next++];
        if (caller && (!unused_only || topic_is_unused(one->topic))) {
            all->running++;
            caller->closed++;
            topic_close(one->topic, &one->op);
        }
        ox_topic_put(one->topic);
    }
    if (all->running)
        return;
    if (caller)
        ox_op_finish(&caller->op, OX_OK);
    ox_free(all);
}

static void closing_topic_closed(struct ox_op *op)
{
    struct bundle_closing *all = CONTAINER_OF(op, struct topic_closing, op)->all;
    if (all->caller && !all->caller->unclean && op->err != OX_E_NOT_OWNER) // that is a deletion that gave way
        all->caller->unclean = op->err;
    all->running--;
    closing_advance(all);
}

static void closing_cancel(struct ox_op *op)
{
    CONTAINER_OF(op, struct ox_bundle_close, op)->closing->caller = NULL;
    ox_op_finish(op, OX_E_CANCELED);
}

void ox_bundle_close(struct ox_shard *sh, struct ox_bundle_close *op, const char *ns, struct ox_bundle bundle)
{
    size_t count = 0;
    for (struct ox_topic *t = NULL; (t = ox_bundle_next_topic(sh, ns, bundle, t));)
        count++;
    struct bundle_closing *all = ox_malloc(sizeof *all + count * sizeof all->topics[0]);
    for (struct ox_topic *t = NULL; (t = ox_bundle_next_topic(sh, ns, bundle, t));) {
        struct topic_closing *one = &all->topics[all->count++];
        *one = (struct topic_closing){.topic = t, .all = all};
        ox_op_init(&one->op, sh->loop, closing_topic_closed, "bundle.close");
        ox_topic_hold(t);
    }
    ox_op_begin(&op->op);
    op->op.cancel = closing_cancel;
    op->closing = all;
    all->caller = op;
    closing_advance(all);
}
