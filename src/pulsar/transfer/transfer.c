// transfer.c - the steps of a transfer on the old owner.
#include <string.h>

#include "pulsar/transfer/transfer_int.h"

#define WARM_UP_NS (250 * OX_MS) // the fence waits no longer for a destination that has accepted the connection
#define SILENCE_NS_MIN OX_SEC    // the destination is not asked anything while the clients are awaited
#define LOADS_MAX 512U           // groups that wait for their topic at once

#define GROUP_OF(l) CONTAINER_OF(l, struct group, link)

void transfer_wake(struct transfer *x)
{
    if (!ox_op_pending(&x->wake))
        ox_op_complete(&x->wake, OX_OK);
}

bool transfer_due(struct ox_timer *timer, uint64_t when_ns)
{
    uint64_t now_ns = ox_now_ns(timer->loop);
    if (now_ns < when_ns && (!ox_timer_started(timer) || timer->due_ns > when_ns))
        ox_timer_start(timer, when_ns - now_ns);
    return now_ns >= when_ns;
}

void transfer_note_pause(struct transfer *x)
{
    x->handover->pause_ns = ox_now_ns(x->loop) - x->fenced_ns;
}

static void transfer_set_phase(struct transfer *x, enum transfer_phase phase)
{
    OX_ASSERT(phase >= x->phase);
    x->phase = phase;
    OX_LIST_EACH_OF(&x->active, struct group, link, group)
        group_wake(group);
    transfer_wake(x);
}

// ---- groups

void group_wake(struct group *g)
{
    if (g->state == GROUP_WAITING || ox_link_linked(&g->woken))
        return;
    ox_list_push_back(&g->transfer->woken, &g->woken);
    transfer_wake(g->transfer);
}

void group_set_state(struct group *g, enum group_state state)
{
    struct transfer *x = g->transfer;
    OX_ASSERT(state > g->state);
    x->loading += state == GROUP_LOADING;
    x->loading -= g->state == GROUP_LOADING;
    g->state = state;
    g->state_ns = ox_now_ns(x->loop);
    group_wake(g);
}

static void group_answered(struct client_request *r, enum ox_err err, uint32_t type, void *message, const char *text)
{
    struct group *g = CONTAINER_OF(r, struct group, request);
    struct transfer *x = g->transfer;
    (void)type, (void)message;
    x->heard_ns = ox_now_ns(x->loop);
    if (err && link_conn(x))
        ox_warn(x->server->shard->log, "transfer.topic.refused", "topic=%s error=%s reason=" OX_LOG_Q, g->topic.full,
                ox_err_name(err), text);
    if (g->state == GROUP_LOADING)
        group_set_state(g, err ? GROUP_OVER : GROUP_LOADED);
    group_wake(g);
}

static void group_time_over(struct ox_timer *timer)
{
    group_wake(CONTAINER_OF(timer, struct group, timer));
}

static void group_start(struct group *g)
{
    struct transfer *x = g->transfer;
    ox_timer_init(&g->timer, x->loop, group_time_over);
    ox_list_push_back(&x->active, &g->link);
    group_set_state(g, GROUP_LOADING);
    if (x->phase == TRANSFER_RESUMING) {
        resume_start(g);
    } else if (x->phase == TRANSFER_RELAYING) {
        Oxpb__CommandOxbowTransfer load = link_command(g, ACTION(LOAD));
        g->request.done = group_answered;
        link_ask(x, &g->request, &load);
    }
}

static void group_advance(struct group *g)
{
    enum transfer_phase phase = g->transfer->phase;
    if (g->state == GROUP_OVER)
        group_free(g);
    else if (phase == TRANSFER_DISMISSING)
        group_set_state(g, GROUP_OVER);
    else if (g->state == GROUP_LOADING)
        return;
    else if (phase == TRANSFER_RESUMING)
        resume_advance(g);
    else if (g->subscription)
        relay_consumers(g);
    else
        relay_producers(g);
}

// ---- before the new owner is known; each function returns true when its step is over

static void prepare_answered(struct client_request *r, enum ox_err err, uint32_t type, void *message, const char *text)
{
    (void)err, (void)type, (void)message, (void)text;
    transfer_wake(CONTAINER_OF(r, struct transfer, warm_up));
}

static void prepare_warm_up(struct transfer *x)
{
    const struct ox_handover *h = x->handover;
    char *names[WARM_UP_TOPICS_MAX];
    size_t bytes = 0;
    Oxpb__CommandOxbowTransfer c = OXPB__COMMAND_OXBOW_TRANSFER__INIT;
    c.action = ACTION(WARM_UP);
    c.topics = names;
    for (struct ox_topic *t = NULL; (t = ox_bundle_next_topic(h->shard, h->ns, h->bundle, t));) {
        if (c.n_topics < OX_COUNT(names) && bytes < OX_COMMAND_BYTES_MAX / 2 && ox_topic_is_used(t)) {
            names[c.n_topics++] = t->name.full;
            bytes += strlen(t->name.full);
        }
    }
    x->warm_up_sent = true;
    x->warm_up.done = prepare_answered;
    if (c.n_topics)
        link_ask(x, &x->warm_up, &c);
    x->close.unused_only = true;
    ox_bundle_close(h->shard, &x->close, h->ns, h->bundle);
}

// A destination that does not complete the handshake ends the transfer before any topic is touched.
static bool prepare_advance(struct transfer *x)
{
    bool connecting = ox_op_pending(&x->link.op);
    if (!x->err && connecting && !transfer_due(&x->timer, x->step_ns + x->handover->patience_ns))
        return false;
    if (!x->err && connecting)
        x->err = OX_E_TIMEOUT;
    if (!x->err && !link_conn(x))
        x->err = x->link.op.err ? x->link.op.err : OX_E_DISCONNECTED;
    bool hurry = x->err || transfer_due(&x->timer, x->step_ns + x->handover->patience_ns / 2);
    if (!hurry && !x->warm_up_sent && warm_up_is_in_use(x))
        return false; // a fence now would refuse the acknowledgements that are being relayed to this broker
    if (!x->err && !x->warm_up_sent)
        prepare_warm_up(x);
    if (hurry)
        ox_op_cancel(&x->close.op);
    return !ox_op_pending(&x->close.op) && (x->err || !x->warm_up.conn || transfer_due(&x->timer, x->step_ns + WARM_UP_NS));
}

static void settle_ended(struct ox_op *op)
{
    transfer_wake(CONTAINER_OF(op, struct transfer, settle.op));
}

// It follows the warm-up, because the writes that it holds back wait from now on.
static bool settle_advance(struct transfer *x)
{
    const struct ox_handover *h = x->handover;
    if (x->err) {
        ox_op_cancel(&x->settle.op);
    } else if (!x->settle.shard) {
        x->settle = (struct ox_bundle_settle){.shard = h->shard, .ns = h->ns, .bundle = h->bundle};
        ox_op_init(&x->settle.op, x->loop, settle_ended, "transfer.settle");
        ox_bundle_settle(&x->settle);
    }
    return !ox_op_pending(&x->settle.op);
}

static bool release_advance(struct transfer *x)
{
    if (x->err)
        ox_op_cancel(&x->close.op);
    return !ox_op_pending(&x->close.op);
}

// ---- afterwards

// False while the link is being opened. Gives up on relaying if the destination is gone or silent.
static bool relay_check_link(struct transfer *x)
{
    if (x->relink && link_close(x)) {
        x->relink = false;
        link_open(x);
    }
    uint64_t silence_ns = OX_MAX(x->handover->patience_ns, x->server->shard->config.transfer_ack_wait_ns + SILENCE_NS_MIN);
    bool opening = x->relink || ox_op_pending(&x->link.op);
    if (!x->err && transfer_due(&x->timer, x->heard_ns + silence_ns))
        x->err = OX_E_TIMEOUT;
    if (!x->err && !opening && !link_conn(x))
        x->err = OX_E_DISCONNECTED;
    if (x->err)
        transfer_set_phase(x, TRANSFER_DISMISSING);
    return x->err || !opening;
}

static bool transfer_has_clients(const struct transfer *x)
{
    return !ox_list_empty(&x->waiting) || !ox_list_empty(&x->active);
}

static bool outcome_advance(struct transfer *x)
{
    if (x->phase == TRANSFER_RELAYING && transfer_has_clients(x) && !relay_check_link(x))
        return false;
    while (x->loading < LOADS_MAX && !ox_list_empty(&x->waiting))
        group_start(GROUP_OF(ox_list_pop_front(&x->waiting)));
    OX_LIST_DRAIN(&x->woken, struct group, woken, group)
        group_advance(group);
    return !transfer_has_clients(x) && link_close(x) && !ox_op_pending(&x->close.op) && !ox_op_pending(&x->wake);
}

// ---- steps

static bool step_advance(struct transfer *x)
{
    if (x->phase == TRANSFER_PREPARING)
        return prepare_advance(x) && settle_advance(x);
    return x->phase == TRANSFER_HOLDING ? release_advance(x) : outcome_advance(x);
}

static void transfer_advance(struct ox_op *op)
{
    struct transfer *x = CONTAINER_OF(op, struct transfer, wake);
    if (!x->step || !step_advance(x))
        return;
    ox_timer_stop(&x->timer);
    x->handover->topics = x->close.closed;
    x->handover->close_err = x->close.unclean;
    ox_op_finish(x->step, x->err);
    x->step = NULL;
    if (x->phase > TRANSFER_HOLDING) {
        x->handover->state = NULL;
        ox_list_remove(&x->server->transfers, &x->in_server);
        ox_free(x);
    }
}

static void transfer_time_over(struct ox_timer *timer)
{
    transfer_wake(CONTAINER_OF(timer, struct transfer, timer));
}

static void transfer_closed_topics(struct ox_op *op)
{
    transfer_wake(CONTAINER_OF(op, struct transfer, close.op));
}

static struct transfer *transfer_new(struct ox_handover *h)
{
    struct transfer *x = h->state = ox_malloc(sizeof *x);
    x->handover = h;
    x->server = h->shard->handover_ctx;
    x->loop = h->shard->loop;
    ox_list_init(&x->waiting);
    ox_list_init(&x->active);
    ox_list_init(&x->woken);
    ox_op_init(&x->wake, x->loop, transfer_advance, "transfer.wake");
    ox_op_init(&x->close.op, x->loop, transfer_closed_topics, "transfer.close");
    ox_timer_init(&x->timer, x->loop, transfer_time_over);
    ox_list_push_back(&x->server->transfers, &x->in_server);
    return x;
}

static void step_cancel(struct ox_op *op)
{
    struct transfer *x = CONTAINER_OF(op, struct ox_handover, op)->state;
    x->err = OX_E_CANCELED;
    transfer_wake(x);
}

static struct transfer *step_begin(struct ox_handover *h, enum transfer_phase phase)
{
    struct transfer *x = h->state ? h->state : transfer_new(h);
    ox_op_begin(&h->op);
    x->step = &h->op;
    x->err = OX_OK;
    x->step_ns = x->heard_ns = ox_now_ns(x->loop);
    if (phase <= TRANSFER_RELAYING)
        h->op.cancel = step_cancel;
    transfer_set_phase(x, phase);
    return x;
}

static void step_close_topics(struct transfer *x)
{
    if (!x->fenced_ns)
        x->fenced_ns = x->step_ns;
    x->close.unused_only = false;
    ox_bundle_close(x->handover->shard, &x->close, x->handover->ns, x->handover->bundle);
}

static void step_prepare(struct ox_handover *h)
{
    link_open(step_begin(h, TRANSFER_PREPARING));
}

// A topic closes its clients from the loop, so they are all still attached after step_close_topics.
static void step_park_clients(struct transfer *x)
{
    const struct ox_handover *h = x->handover;
    for (struct ox_topic *t = NULL; (t = ox_bundle_next_topic(h->shard, h->ns, h->bundle, t));)
        if (t->state == OX_TOPIC_CLOSING)
            park_topic(x, t);
}

static void step_release(struct ox_handover *h)
{
    struct transfer *x = step_begin(h, TRANSFER_HOLDING);
    step_close_topics(x);
    step_park_clients(x);
}

static void step_complete(struct ox_handover *h)
{
    struct transfer *x = step_begin(h, TRANSFER_RELAYING);
    x->relink = !link_conn(x) || !link_is_current(x);
}

// The bundle is leaving after all. Topics that have reopened must not serve until the slowest load has ended.
static void step_cancel_resume(struct ox_op *op)
{
    op->cancel = NULL;
    step_close_topics(CONTAINER_OF(op, struct ox_handover, op)->state);
}

static void step_resume(struct ox_handover *h)
{
    step_begin(h, TRANSFER_RESUMING);
    h->op.cancel = step_cancel_resume;
}

// Parked clients are dismissed at once. The others first get the receipts of their sends in flight.
static void step_drop(struct ox_handover *h)
{
    struct transfer *x = step_begin(h, TRANSFER_DISMISSING);
    step_close_topics(x);
    if (h->lost)
        step_park_clients(x);
}

const struct ox_handover_ops ox_pulsar_handover = {
    .prepare = step_prepare, .release = step_release, .complete = step_complete, .resume = step_resume, .drop = step_drop};

// ---- sessions

static void transfer_session_ponged(struct session *s)
{
    OX_MAP_EACH_OF(&s->parked[false], struct parked, by_id, parked)
        group_wake(parked->group);
}

static void transfer_session_ended(struct session *s)
{
    for (size_t i = 0; i < OX_COUNT(s->parked); i++) {
        OX_MAP_EACH_OF(&s->parked[i], struct parked, by_id, p) {
            hold_end(p);
            group_wake(p->group);
        }
    }
    warm_up_end(s);
}

static bool transfer_session_permitted(struct session *s)
{
    for (size_t i = 0; i < OX_COUNT(s->parked); i++) {
        OX_MAP_EACH_OF(&s->parked[i], struct parked, by_id, parked) {
            const struct group *g = parked->group;
            if (!access_remains(s, &g->topic, g->subscription))
                return false;
        }
    }
    return true;
}

void ox_pulsar_transfers_enable(struct ox_pulsar *p)
{
    static const struct session_transfer_ops ops = {hold_command, receive_command, transfer_session_ponged,
                                                    transfer_session_ended, transfer_session_permitted};
    p->transfer = &ops;
    ox_list_init(&p->transfers);
    p->shard->handover_ctx = p;
}
