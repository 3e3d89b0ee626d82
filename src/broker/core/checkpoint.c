// checkpoint.c - answers the logs' questions about state in memory (mledger/checkpoint.h) from the topics' hooks.
#include "broker/core/checkpoint.h"

#include "base/mem.h"
#include "broker/core/lifecycle_int.h"
#include "mledger/checkpoint.h"

struct checkpoints {
    struct ox_ml_checkpoints ops;
    struct ox_shard *shard;
};

struct checkpoint_job {
    struct ox_seq seq;
    struct ox_topic *topic; // pinned
    struct ox_op *op, step;
    size_t feature; // the next one
    bool only_due;
};

static bool feature_is_due(const struct ox_topic *t, size_t i)
{
    const struct ox_topic_hooks *feature = hooks_get(t->shard, i);
    return feature->checkpoint_due && feature->checkpoint_due(t);
}

// ---- one topic

static ox_step job_next(struct ox_seq *s)
{
    struct checkpoint_job *job = CONTAINER_OF(s, struct checkpoint_job, seq);
    struct ox_topic *t = job->topic;
    if (s->err || t->state != OX_TOPIC_OPEN)
        return OX_FINISH(s, s->err ? s->err : OX_E_TOPIC_FENCED);
    ox_seq_bind(s, &job->step, "topic.checkpoint.hook");
    while (job->feature < OX_RANK_COUNT) {
        size_t i = job->feature++;
        ox_topic_step_fn write = hooks_get(t->shard, i)->checkpoint;
        if (write && (!job->only_due || feature_is_due(t, i)))
            write(t, &job->step);
        if (ox_op_pending(&job->step))
            return OX_WAIT(s, job_next);
    }
    return OX_FINISH(s, OX_OK);
}

static void job_done(struct ox_seq *s)
{
    struct checkpoint_job *job = CONTAINER_OF(s, struct checkpoint_job, seq);
    ox_topic_unpin(job->topic);
    ox_free(job);
}

static void job_start(struct ox_topic *t, struct ox_op *op, bool only_due)
{
    if (!t || t->state != OX_TOPIC_OPEN || !t->ml) {
        ox_op_complete(op, OX_E_TOPIC_FENCED);
        return;
    }
    struct checkpoint_job *job = ox_malloc(sizeof *job);
    *job = (struct checkpoint_job){.topic = t, .only_due = only_due};
    ox_topic_pin(t);
    ox_seq_start_op(&job->seq, t->shard->loop, op, "topic.checkpoint", job_next, job_done);
}

void ox_topic_checkpoint(struct ox_topic *t, struct ox_op *op)
{
    job_start(t, op, false);
}

// ---- what the logs ask

static struct ox_topic *checkpoints_find_topic(struct ox_ml_checkpoints *c, const char *log)
{
    struct ox_topic_name name;
    if (ox_topic_name_from_storage(&name, log) != OX_OK)
        return NULL;
    struct ox_topic *t = ox_topic_find(CONTAINER_OF(c, struct checkpoints, ops)->shard, name.full);
    ox_topic_name_fini(&name);
    return t;
}

static bool checkpoints_is_due(struct ox_ml_checkpoints *c, const struct ox_mledger *ml)
{
    const struct ox_topic *t = checkpoints_find_topic(c, ml->name);
    for (size_t i = 0; t && t->ml == ml && t->state == OX_TOPIC_OPEN && i < OX_RANK_COUNT; i++)
        if (feature_is_due(t, i))
            return true;
    return false;
}

static void checkpoints_write(struct ox_ml_checkpoints *c, struct ox_mledger *ml, struct ox_op *op)
{
    job_start(checkpoints_find_topic(c, ml->name), op, true);
}

static void checkpoints_targets_changed(struct ox_ml_checkpoints *c)
{
    struct ox_shard *sh = CONTAINER_OF(c, struct checkpoints, ops)->shard;
    OX_MAP_EACH_OF(&sh->scopes, struct policy_scope, by_ns, scope)
        sh->scope_source->targets_changed(scope);
}

static bool checkpoints_knows_end(struct ox_ml_checkpoints *c, const char *log, struct ox_pos *ret_next)
{
    const struct ox_topic *t = checkpoints_find_topic(c, log);
    return t && t->shard->scope_source->knows_end(t, ret_next);
}

// ---- life

static void checkpoints_topic_opened(struct ox_topic *t)
{
    if (t->ml)
        ox_ml_checkpoint_check(t->ml);
}

static const struct ox_topic_hooks hooks = {.rank = OX_RANK_CHECKPOINTS, .opened = checkpoints_topic_opened};

static struct checkpoints *checkpoints_of(const struct ox_shard *sh)
{
    return ox_topic_hooks_ctx(sh, &hooks);
}

void checkpoints_job_begin(struct ox_shard *sh)
{
    checkpoints_of(sh)->ops.pending++;
    shard_work_begin(sh);
}

void checkpoints_job_end(struct ox_shard *sh)
{
    checkpoints_of(sh)->ops.pending--;
    ox_ml_follow_announce(sh->mledgers);
    shard_work_end(sh);
}

void checkpoints_init(struct ox_shard *sh)
{
    struct checkpoints *c = ox_malloc(sizeof *c);
    c->shard = sh;
    c->ops = (struct ox_ml_checkpoints){.is_due = checkpoints_is_due,
                                        .write = checkpoints_write,
                                        .targets_changed = checkpoints_targets_changed,
                                        .knows_end = checkpoints_knows_end};
    ox_topic_hooks_add(sh, &hooks, c);
    ox_ml_set_checkpoints(sh->mledgers, &c->ops);
}

void checkpoints_fini(struct ox_shard *sh)
{
    ox_ml_set_checkpoints(sh->mledgers, NULL);
    ox_free(checkpoints_of(sh));
}
