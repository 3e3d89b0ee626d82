// deadline.c - cancels an operation from a timer, and computes exponential back-off with jitter.
#include "io/deadline.h"

static void deadline_expire(struct ox_timer *timer)
{
    struct ox_deadline *d = CONTAINER_OF(timer, struct ox_deadline, timer);
    d->expired = d->op->state == OX_OP_PENDING;
    ox_op_cancel(d->op);
}

void ox_deadline_start(struct ox_deadline *d, struct ox_op *op, uint64_t timeout_ns)
{
    OX_ASSERT(!d->op && ox_op_pending(op));
    *d = (struct ox_deadline){.op = op};
    ox_timer_init(&d->timer, op->loop, deadline_expire);
    if (timeout_ns != OX_FOREVER)
        ox_timer_start(&d->timer, timeout_ns);
}

enum ox_err ox_deadline_end(struct ox_deadline *d, enum ox_err err)
{
    if (!d->op)
        return err;
    ox_timer_stop(&d->timer);
    d->op = NULL;
    return d->expired && err == OX_E_CANCELED ? OX_E_TIMEOUT : err;
}

uint64_t ox_backoff_next(struct ox_backoff *b, struct ox_loop *loop, uint64_t first_ns, uint64_t max_ns)
{
    unsigned doublings = b->failures++;
    uint64_t limit = doublings < 64 && first_ns <= max_ns >> doublings ? first_ns << doublings : max_ns;
    return limit - ox_loop_random(loop) % (limit / 2 + 1);
}
