// hooks.c - the list of features, and running their hooks.
#include "broker/core/hooks.h"

#include <string.h>

#include "broker/core/lifecycle_int.h"

void ox_topic_hooks_add(struct ox_shard *sh, const struct ox_topic_hooks *hooks, void *ctx)
{
    OX_ASSERT(hooks->rank < OX_RANK_COUNT && !sh->features[hooks->rank].hooks);
    sh->features[hooks->rank] = (struct shard_feature){hooks, ctx};
}

void *ox_topic_hooks_ctx(const struct ox_shard *sh, const struct ox_topic_hooks *hooks)
{
    return sh->features[hooks->rank].ctx;
}

void ox_topic_attach(struct ox_topic *t, const struct ox_topic_hooks *hooks, void *state)
{
    OX_ASSERT(t->shard->features[hooks->rank].hooks == hooks);
    if (!t->attachments)
        t->attachments = ox_calloc(OX_RANK_COUNT, sizeof *t->attachments);
    t->attachments[hooks->rank] = state;
}

void *ox_topic_attachment(const struct ox_topic *t, const struct ox_topic_hooks *hooks)
{
    return t->attachments ? t->attachments[hooks->rank] : NULL;
}

const struct ox_topic_hooks *hooks_get(const struct ox_shard *sh, size_t rank)
{
    static const struct ox_topic_hooks none = {0};
    return sh->features[rank].hooks ? sh->features[rank].hooks : &none;
}

void ox_topic_load_explain(struct ox_topic *t, const char *why)
{
    t->impl->why = why;
}

bool ox_topic_is_used(const struct ox_topic *t)
{
    for (size_t i = 0; i < OX_RANK_COUNT; i++) {
        const struct ox_topic_hooks *hooks = hooks_get(t->shard, i);
        if (hooks->in_use && hooks->in_use(t))
            return true;
    }
    return false;
}

int64_t ox_topic_keeps_from(const struct ox_topic *t, const struct ox_keep_question *question)
{
    int64_t lowest = INT64_MAX;
    for (size_t i = 0; i < OX_RANK_COUNT; i++) {
        const struct ox_topic_hooks *hooks = hooks_get(t->shard, i);
        int64_t offset = hooks->keeps_from ? hooks->keeps_from(t, question) : INT64_MAX;
        lowest = OX_MIN(lowest, offset);
    }
    return lowest;
}

void hooks_notify(struct ox_topic *t, size_t hook)
{
    for (size_t i = 0; i < OX_RANK_COUNT; i++) {
        ox_topic_event_fn event;
        memcpy(&event, (const char *)hooks_get(t->shard, i) + hook, sizeof event);
        if (event)
            event(t);
    }
}

bool hooks_wait(struct topic_impl *impl, size_t hook)
{
    const struct ox_shard *sh = impl->topic->shard;
    bool reverse = hook == HOOK(close) || hook == HOOK(delete);
    ox_seq_bind(&impl->seq, &impl->op, "topic.hook");
    while (impl->hooks_run < OX_RANK_COUNT) {
        size_t i = reverse ? OX_RANK_COUNT - 1 - impl->hooks_run : impl->hooks_run;
        ox_topic_step_fn step;
        memcpy(&step, (const char *)hooks_get(sh, i) + hook, sizeof step);
        impl->hooks_run++;
        if (step)
            step(impl->topic, &impl->op);
        if (ox_op_pending(&impl->op))
            return true;
    }
    impl->hooks_run = 0;
    return false;
}

void topic_policies_changed(struct ox_topic *t)
{
    hooks_notify(t, HOOK(policies_changed));
}
