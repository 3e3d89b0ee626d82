// detached.c - a call on a thread of its own, which the loop can stop waiting for.
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "io/posix/posix_int.h"

// The loop frees it, or else the thread if it was abandoned.
struct detached {
    struct ox_job job; // brings the end of the call to the loop
    struct ox_op *op;
    struct ox_link link;
    void (*run)(void *state);
    void (*drop)(void *state);
    void *state;
    uv_mutex_t mutex;
    enum { DETACHED_RUNNING, DETACHED_RETURNED, DETACHED_ABANDONED } stage; // under the mutex
};

// The other thread may not have released the mutex yet.
static void detached_free(struct detached *d)
{
    uv_mutex_lock(&d->mutex);
    uv_mutex_unlock(&d->mutex);
    uv_mutex_destroy(&d->mutex);
    ox_free(d);
}

static void *detached_thread(void *arg)
{
    struct detached *d = arg;
    void *stack = posix_crash_stack_new();
    d->run(d->state);
    uv_mutex_lock(&d->mutex);
    bool abandoned = d->stage == DETACHED_ABANDONED;
    if (!abandoned) {
        d->stage = DETACHED_RETURNED;
        posix_job_give_back(posix_of(d->job.op.loop), &d->job);
    }
    uv_mutex_unlock(&d->mutex);
    if (abandoned) {
        d->drop(d->state);
        detached_free(d);
    }
    posix_crash_stack_free(stack);
    return NULL;
}

static void detached_returned(struct ox_op *op)
{
    struct detached *d = CONTAINER_OF(op, struct detached, job.op);
    ox_list_remove(&posix_of(op->loop)->detached, &d->link);
    ox_op_finish(d->op, op->err);
    detached_free(d);
}

// The destructors of a library must not run while a thread may still be in it.
static void detached_exit(int status, void *unused)
{
    (void)unused;
    (void)fflush(NULL);
    _exit(status);
}

static void detached_abandon(struct posix_loop *p, struct detached *d)
{
    d->stage = DETACHED_ABANDONED;
    ox_list_remove(&p->detached, &d->link);
    ox_op_finish(d->op, OX_E_CANCELED);
    if (!p->has_abandoned)
        OX_ASSERT(on_exit(detached_exit, NULL) == 0);
    p->has_abandoned = true;
}

static void detached_cancel(struct ox_op *op)
{
    struct posix_loop *p = posix_of(op->loop);
    OX_LIST_EACH_OF(&p->detached, struct detached, link, d) {
        if (d->op != op)
            continue;
        uv_mutex_lock(&d->mutex);
        if (d->stage == DETACHED_RUNNING)
            detached_abandon(p, d);
        uv_mutex_unlock(&d->mutex);
        return;
    }
}

void ox_posix_detach(struct ox_op *op, void *state, void (*run)(void *state), void (*drop)(void *state))
{
    struct detached *d = ox_malloc(sizeof *d);
    *d = (struct detached){.job.lane = OX_LANE_POOL, .op = op, .run = run, .drop = drop, .state = state};
    OX_ASSERT(uv_mutex_init(&d->mutex) == 0);
    ox_list_push_back(&posix_of(op->loop)->detached, &d->link);
    ox_op_init(&d->job.op, op->loop, detached_returned, "detached");
    ox_op_begin(&d->job.op);
    ox_op_begin(op);
    pthread_t thread;
    if (pthread_create(&thread, NULL, detached_thread, d) != 0) {
        ox_op_finish(&d->job.op, OX_E_BUSY);
        return;
    }
    OX_ASSERT(pthread_detach(thread) == 0);
    op->cancel = detached_cancel;
}
