// seq.c - sequences: runs step functions until one waits or the job is over.
#include "io/seq.h"

#include "base/assert.h"
#include "base/mem.h"

static void seq_run(struct ox_seq *s, enum ox_err err)
{
    OX_ASSERT(s->active && s->next);
    s->err = ox_deadline_end(&s->deadline, err);
    ox_step how = s->needs_success && s->err != OX_OK ? OX_FINISH(s, s->err) : OX_STEP_NEXT;
    while (how == OX_STEP_NEXT) {
        ox_step_fn step = s->next;
        OX_ASSERT(step);
        s->next = NULL;
        how = step(s);
    }
    if (how == OX_STEP_DONE)
        s->done(s, s->err);
}

static void seq_kicked(struct ox_op *op)
{
    seq_run(CONTAINER_OF(op, struct ox_seq, kick), op->err);
}

void ox_seq_start(struct ox_seq *s, struct ox_loop *loop, const char *name, ox_step_fn first,
                  void (*done)(struct ox_seq *s, enum ox_err err))
{
    OX_ASSERT(first && done);
    *s = (struct ox_seq){.loop = loop, .name = name, .step = name, .next = first, .done = done, .active = true};
    ox_op_init(&s->kick, loop, seq_kicked, name);
    ox_op_complete(&s->kick, OX_OK);
}

static void seq_finish_op(struct ox_seq *s, enum ox_err err)
{
    ox_op_finish(s->op, err);
    if (s->cleanup)
        s->cleanup(s);
}

void ox_seq_start_op(struct ox_seq *s, struct ox_loop *loop, struct ox_op *op, const char *name, ox_step_fn first,
                     void (*cleanup)(struct ox_seq *s))
{
    ox_op_begin(op);
    ox_seq_start(s, loop, name, first, seq_finish_op);
    s->op = op;
    s->cleanup = cleanup;
}

static void seq_op_done(struct ox_op *op)
{
    seq_run(op->seq, op->err);
}

void ox_seq_bind(struct ox_seq *s, struct ox_op *op, const char *what)
{
    ox_op_init(op, s->loop, seq_op_done, what);
    op->seq = s;
}

static void seq_fork_done(struct ox_op *op)
{
    struct ox_seq *s = op->seq;
    if (s->err == OX_OK)
        s->err = op->err;
    if (--s->forks == 0)
        seq_run(s, s->err);
}

void ox_seq_fork(struct ox_seq *s, struct ox_op *op, const char *what)
{
    ox_op_init(op, s->loop, seq_fork_done, what);
    op->seq = s;
    s->forks++;
}

ox_step ox_seq_join(struct ox_seq *s, ox_step_fn fn, const char *step)
{
    s->err = OX_OK;
    return ox_seq_goto(s, fn, step, s->forks ? OX_STEP_WAIT : OX_STEP_NEXT);
}

ox_step ox_seq_end(struct ox_seq *s)
{
    return OX_FINISH(s, s->err);
}

void ox_seq_resume(struct ox_seq *s, enum ox_err err)
{
    OX_ASSERT(s->active);
    ox_op_complete(&s->kick, err);
}

bool ox_seq_sleeping(const struct ox_seq *s)
{
    return s->kick.state == OX_OP_PENDING;
}

void ox_seq_wake(struct ox_seq *s, enum ox_err err)
{
    if (!ox_seq_sleeping(s))
        return;
    if (s->parked)
        ox_list_remove(s->parked, &s->kick.link);
    ox_op_finish(&s->kick, err);
}

static void seq_time_over(struct ox_op *kick)
{
    struct ox_seq *s = CONTAINER_OF(kick, struct ox_seq, kick);
    ox_seq_wake(s, s->parked ? OX_E_TIMEOUT : OX_OK);
}

void ox_seq_suspend(struct ox_seq *s, struct ox_list *waiters, uint64_t timeout_ns)
{
    ox_op_begin(&s->kick);
    s->kick.cancel = seq_time_over;
    s->parked = waiters;
    if (waiters)
        ox_list_push_back(waiters, &s->kick.link);
    ox_deadline_start(&s->deadline, &s->kick, timeout_ns);
}

ox_step ox_seq_goto(struct ox_seq *s, ox_step_fn fn, const char *step, ox_step how)
{
    OX_ASSERT(s->active && !s->next);
    s->next = fn;
    s->step = step;
    s->needs_success = how == OX_STEP_THEN;
    return how;
}

ox_step ox_seq_finish(struct ox_seq *s, enum ox_err err)
{
    OX_ASSERT(s->active);
    s->active = false;
    s->err = err;
    return OX_STEP_DONE;
}
