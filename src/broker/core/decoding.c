// decoding.c - the three attempts.
#include "broker/core/decoding.h"

#include "base/limits.h"
#include "base/mem.h"

static void decoding_work(struct ox_job *job)
{
    struct ox_decoding *d = CONTAINER_OF(job, struct ox_decoding, job);
    size_t budget = job->lane == OX_LANE_POOL ? OX_DECODE_POOL_BYTES : SIZE_MAX;
    d->done = d->run(d, &budget);
}

static void decoding_submit(struct ox_decoding *d, enum ox_lane lane);

static void decoding_worked(struct ox_op *op)
{
    struct ox_decoding *d = CONTAINER_OF(op, struct ox_decoding, job.op);
    if (!op->err && !d->done) {
        OX_ASSERT(d->job.lane == OX_LANE_POOL);
        decoding_submit(d, OX_LANE_DECODE);
        return;
    }
    ox_op_finish(&d->op, op->err);
    shard_work_end(d->shard);
}

static void decoding_submit(struct ox_decoding *d, enum ox_lane lane)
{
    d->job = (struct ox_job){.run = decoding_work, .lane = lane};
    ox_op_init(&d->job.op, d->shard->loop, decoding_worked, "decode");
    ox_job_submit(d->shard->loop, &d->job);
}

static bool decoding_try_here(struct ox_shard *sh, struct ox_decoding *d)
{
    size_t granted = OX_MIN((size_t)OX_DECODE_INLINE_BYTES, OX_DECODE_TURN_BYTES - sh->turn_decoded), budget = granted;
    bool done = d->run(d, &budget);
    sh->turn_decoded += granted - budget;
    ox_turn_end(sh->loop, &sh->turn_over);
    return done;
}

bool ox_decode(struct ox_shard *sh, struct ox_decoding *d)
{
    d->on_loop = true;
    if (decoding_try_here(sh, d))
        return true;
    d->on_loop = false;
    d->shard = sh;
    d->done = false;
    ox_op_begin(&d->op);
    shard_work_begin(sh);
    decoding_submit(d, OX_LANE_POOL);
    return false;
}
