// validation.c - gathers compressed batches into jobs, so that many small ones share one wake-up of a thread.
#include "kafka/log/validation/validation.h"

#include "base/mem.h"

// Sizes are compressed, unless their name says otherwise.
#define INLINE_BYTES 2048U // in one loop iteration
#define JOBS 6             // enough to keep the lane's threads busy during a long loop iteration
#define JOB_BYTES ((size_t)256 << 10)
#define JOB_BATCHES 128U
#define EXPANSION_MAX 32U
#define PLAIN_BYTES_MIN ((size_t)64 << 10) // a batch in a job may expand to this, however small it is

struct group {
    struct ox_job job;
    struct ox_validator *validator;
    struct ox_list members; // of struct ox_validation; empty while the job is idle
    struct ox_inflater inflater;
};

struct ox_validator {
    struct ox_shard *shard;
    struct ox_inflater inflater; // for the loop
    struct ox_list waiting;
    size_t waiting_bytes, inline_bytes;
    struct ox_turn_hook turn;
    struct group groups[JOBS];
};

// ---- one batch

static bool validation_recompresses(const struct ox_validation *v)
{
    return v->rules.codec >= 0 && v->rules.codec != (v->batch->attributes & OX_KBATCH_CODEC);
}

// False if the records need more than plain_bytes, and the result therefore means nothing.
static bool validation_try(struct ox_validation *v, struct ox_inflater *z, size_t plain_bytes)
{
    v->rules.plain_bytes_max = OX_MIN(plain_bytes, OX_KBATCH_PLAIN_BYTES_MAX);
    v->check_result = ox_kbatch_check(v->batch, &v->rules, z, v->errors, &v->rewritten);
    return v->check_result.code != OX_KREFUSAL_TOO_LARGE || v->rules.plain_bytes_max == OX_KBATCH_PLAIN_BYTES_MAX;
}

static bool validation_decode(struct ox_decoding *d, size_t *budget)
{
    struct ox_validation *v = CONTAINER_OF(d, struct ox_validation, decoding);
    bool is_compressed = v->batch->attributes & OX_KBATCH_CODEC;
    if ((d->on_loop && validation_recompresses(v)) || (is_compressed && v->batch->records.len > *budget / 2))
        return false;
    OX_CLEANUP(ox_inflater_fini)
    struct ox_inflater own = {0};
    struct ox_inflater *z = d->on_loop ? &v->validator->inflater : &own;
    bool is_done = validation_try(v, z, *budget);
    if (is_compressed)
        *budget -= v->check_result.code ? v->rules.plain_bytes_max : z->plain.len;
    return is_done;
}

static void validation_decoded(struct ox_op *op)
{
    ox_op_finish(&CONTAINER_OF(op, struct ox_validation, decoding.op)->op, op->err);
}

// True if it has ended.
static bool validation_start_alone(struct ox_validation *v)
{
    v->decoding.run = validation_decode;
    ox_op_init(&v->decoding.op, v->op.loop, validation_decoded, "partition.decode");
    return ox_decode(v->validator->shard, &v->decoding);
}

// ---- jobs

static void group_work(struct ox_job *job)
{
    struct group *g = CONTAINER_OF(job, struct group, job);
    OX_LIST_EACH_OF(&g->members, struct ox_validation, op.link, v)
        v->is_done = validation_try(v, &g->inflater, OX_MAX(EXPANSION_MAX * v->batch->records.len, PLAIN_BYTES_MIN));
    if (g->inflater.plain.len > JOB_BYTES) // an idle job keeps little memory
        ox_inflater_fini(&g->inflater);
}

static void group_start(struct group *g)
{
    struct ox_validator *all = g->validator;
    size_t bytes = 0;
    while (bytes < JOB_BYTES && g->members.count < JOB_BATCHES && !ox_list_empty(&all->waiting)) {
        struct ox_link *link = ox_list_pop_front(&all->waiting);
        bytes += CONTAINER_OF(link, struct ox_validation, op.link)->batch->records.len;
        ox_list_push_back(&g->members, link);
    }
    all->waiting_bytes -= bytes;
    ox_job_submit(all->shard->loop, &g->job);
}

static void validator_start_jobs(struct ox_validator *all)
{
    for (size_t i = 0; i < JOBS && !ox_list_empty(&all->waiting); i++)
        if (ox_list_empty(&all->groups[i].members))
            group_start(&all->groups[i]);
}

static void group_done(struct ox_op *op)
{
    struct group *g = CONTAINER_OF(op, struct group, job.op);
    OX_LIST_DRAIN(&g->members, struct ox_validation, op.link, v) {
        v->is_reported = op->err || v->is_done || validation_start_alone(v);
        if (v->is_reported)
            ox_op_finish(&v->op, op->err);
        shard_work_end(g->validator->shard);
    }
    validator_start_jobs(g->validator);
}

static void validator_end_turn(struct ox_turn_hook *hook)
{
    struct ox_validator *all = CONTAINER_OF(hook, struct ox_validator, turn);
    all->inline_bytes = 0;
    validator_start_jobs(all);
}

// True if the batch has joined the queue for a job.
static bool validator_enqueue(struct ox_validator *all, struct ox_validation *v)
{
    size_t bytes = v->batch->records.len;
    if (!(v->batch->attributes & OX_KBATCH_CODEC) || validation_recompresses(v) || bytes > JOB_BYTES)
        return false;
    ox_turn_end(all->shard->loop, &all->turn);
    if (all->inline_bytes + bytes <= INLINE_BYTES) {
        all->inline_bytes += bytes;
        return false;
    }
    ox_op_begin(&v->op);
    shard_work_begin(all->shard);
    ox_list_push_back(&all->waiting, &v->op.link);
    all->waiting_bytes += bytes;
    if (all->waiting_bytes >= JOB_BYTES || all->waiting.count >= JOB_BATCHES)
        validator_start_jobs(all);
    return true;
}

bool ox_validate(struct ox_validator *all, struct ox_validation *v)
{
    v->validator = all;
    if (validator_enqueue(all, v))
        return false;
    if (validation_start_alone(v))
        return true;
    ox_op_begin(&v->op);
    return false;
}

struct ox_validator *ox_validator_new(struct ox_shard *sh)
{
    struct ox_validator *all = ox_malloc(sizeof *all);
    *all = (struct ox_validator){.shard = sh, .turn.run = validator_end_turn};
    ox_list_init(&all->waiting);
    for (struct group *g = all->groups; g < all->groups + JOBS; g++) {
        *g = (struct group){.job = {.run = group_work, .lane = OX_LANE_UPLOAD}, .validator = all};
        ox_op_init(&g->job.op, sh->loop, group_done, "partition.validate");
        ox_list_init(&g->members);
    }
    return all;
}

void ox_validator_free(struct ox_validator *all)
{
    OX_ASSERT(ox_list_empty(&all->waiting));
    ox_turn_end_cancel(all->shard->loop, &all->turn);
    for (size_t i = 0; i < JOBS; i++) {
        OX_ASSERT(ox_list_empty(&all->groups[i].members));
        ox_inflater_fini(&all->groups[i].inflater);
    }
    ox_inflater_fini(&all->inflater);
    ox_free(all);
}
