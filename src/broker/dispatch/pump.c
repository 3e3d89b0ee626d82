// pump.c - the kick, the pause and the stop of the dispatchers that read a log.
#include "broker/dispatch/pump.h"

#include "broker/subscription/limits.h"

// Waiting times after reads that failed one after another.
#define RETRY_NS_MIN OX_SEC
#define RETRY_NS_MAX (60 * OX_SEC)
#define READ_WORK 2U // of a read, besides one unit for each entry

static bool pump_is_idle(const struct pump *p)
{
    return !ox_op_pending(&p->read.op) && !p->rereading && !ox_op_pending(&p->kick);
}

static void pump_check_stopped(struct pump *p)
{
    if (!p->stopping || !pump_is_idle(p))
        return;
    ox_op_finish(p->stopping, OX_OK);
    p->stopping = NULL;
}

void pump_run(struct pump *p)
{
    p->go(p);
    if (!ox_op_pending(&p->read.op)) // a dispatcher has its own limit for the entries that it keeps
        ox_reservation_release(&p->read.reservation);
    pump_check_stopped(p);
}

void pump_kick(struct pump *p)
{
    if (!ox_op_pending(&p->kick) && !ox_list_empty(&p->sub->consumers)) // without consumers it may be freed any time
        ox_op_complete(&p->kick, OX_OK);
}

bool pump_throttled(struct pump *p)
{
    uint64_t wait_ns = dispatch_wait_ns(p->sub);
    if (wait_ns)
        ox_timer_start(&p->retry, wait_ns);
    return wait_ns > 0;
}

// A read from the cache never waits, so only the gate ends a run of them. It is paid in advance, because all who wait
// would otherwise be admitted before the first read has ended.
bool pump_may_read(struct pump *p, uint32_t entries)
{
    struct ox_gate *gate = &p->sub->topic->shard->subscription.reads;
    if (!ox_gate_enter(gate, &p->turn))
        return false;
    ox_gate_spend(gate, READ_WORK + entries);
    return true;
}

bool pump_may_read_on(struct pump *p, uint32_t entries_max)
{
    struct ox_pos next = p->sub->cursor->read, last = p->sub->topic->ml->last;
    if (ox_pos_cmp(next, last) > 0)
        return true;
    int64_t there = next.ledger == last.ledger ? last.entry - next.entry + 1 : entries_max;
    return pump_may_read(p, (uint32_t)OX_MIN(there, (int64_t)entries_max));
}

void pump_read_failed(struct pump *p, enum ox_err err)
{
    struct ox_topic *t = p->sub->topic;
    if (err == OX_E_CANCELED)
        return;
    OX_CLEANUP(ox_free_ptr)
    char *closed = ox_router_explain_dup(t->shard->router, err);
    ox_warn(t->shard->log, "dispatch.read.failed", "topic=%s error=%s reason=" OX_LOG_Q, t->name.full, ox_err_name(err),
            closed ? closed : ox_err_text(err));
    p->sub->read_failed = p->backoff.failures > 0;
    if (ox_err_class(err) == OX_CLASS_FENCED || err == OX_E_SHUTDOWN)
        ox_topic_fail(t, err);
    else
        ox_timer_start(&p->retry, ox_backoff_next(&p->backoff, t->shard->loop, RETRY_NS_MIN, RETRY_NS_MAX));
}

void pump_unpause(struct pump *p)
{
    ox_timer_stop(&p->retry);
}

void pump_follow(struct pump *p)
{
    dispatch_limits_refresh(p->sub);
    subscription_look_at_end(p->sub);
    pump_unpause(p);
    pump_kick(p);
}

void pump_stop(struct pump *p, struct ox_op *op)
{
    OX_ASSERT(!p->stopping);
    ox_op_begin(op);
    p->stopping = op;
    ox_ticket_cancel(&p->turn);
    ox_op_cancel(&p->read.op);
    pump_check_stopped(p);
}

static void pump_kicked(struct ox_op *op)
{
    pump_run(CONTAINER_OF(op, struct pump, kick));
}

static void pump_retry(struct ox_timer *timer)
{
    pump_run(CONTAINER_OF(timer, struct pump, retry));
}

static void pump_admitted(struct ox_ticket *ticket)
{
    pump_run(CONTAINER_OF(ticket, struct pump, turn));
}

static void pump_converted(struct converter *converter)
{
    pump_kick(CONTAINER_OF(converter, struct pump, converter));
}

void pump_init(struct pump *p, struct ox_subscription *s, void (*go)(struct pump *p))
{
    p->sub = s;
    p->go = go;
    p->converter.resume = pump_converted;
    p->turn.admitted = pump_admitted;
    ox_op_init(&p->kick, s->topic->shard->loop, pump_kicked, "dispatch.kick");
    ox_timer_init(&p->retry, s->topic->shard->loop, pump_retry);
}

void pump_fini(struct pump *p)
{
    OX_ASSERT(pump_is_idle(p));
    pump_unpause(p);
    ox_ticket_cancel(&p->turn);
    converter_reset(&p->converter);
}
