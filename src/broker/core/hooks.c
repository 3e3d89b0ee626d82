// hooks.c - the list of features, and running their hooks.
#include "broker/core/hooks.h"

#include <string.h>

#include "broker/core/lifecycle_int.h"

static size_t feature_index(const struct ox_shard *sh, const struct ox_topic_hooks *hooks)
{
    size_t i = 0;
    while (i < sh->feature_count && sh->features[i].hooks != hooks)
        i++;
    return i;
}

void ox_topic_hooks_add(struct ox_shard *sh, const struct ox_topic_hooks *hooks, void *ctx)
{
    OX_ASSERT(sh->feature_count < OX_TOPIC_FEATURES_MAX && feature_index(sh, hooks) == sh->feature_count);
    sh->features[sh->feature_count++] = (struct shard_feature){hooks, ctx};
}

void *ox_topic_hooks_ctx(const struct ox_shard *sh, const struct ox_topic_hooks *hooks)
{
    size_t i = feature_index(sh, hooks);
    return i < sh->feature_count ? sh->features[i].ctx : NULL;
}

void ox_topic_attach(struct ox_topic *t, const struct ox_topic_hooks *hooks, void *state)
{
    size_t i = feature_index(t->shard, hooks);
    OX_ASSERT(i < t->shard->feature_count);
    if (!t->attachments)
        t->attachments = ox_calloc(OX_TOPIC_FEATURES_MAX, sizeof *t->attachments);
    t->attachments[i] = state;
}

void *ox_topic_attachment(const struct ox_topic *t, const struct ox_topic_hooks *hooks)
{
    size_t i = feature_index(t->shard, hooks);
    return t->attachments && i < t->shard->feature_count ? t->attachments[i] : NULL;
}

void ox_topic_load_explain(struct ox_topic *t, const char *why)
{
    t->impl->why = why;
}

bool ox_topic_is_used(const struct ox_topic *t)
{
    for (size_t i = 0; i < t->shard->feature_count; i++) {
        const struct ox_topic_hooks *hooks = t->shard->features[i].hooks;
        if (hooks->in_use && hooks->in_use(t))
            return true;
    }
    return false;
}

void hooks_notify(struct ox_topic *t, size_t hook)
{
    for (size_t i = 0; i < t->shard->feature_count; i++) {
        ox_topic_event_fn event;
        memcpy(&event, (const char *)t->shard->features[i].hooks + hook, sizeof event);
        if (event)
            event(t);
    }
}

bool hooks_wait(struct topic_impl *impl, size_t hook)
{
    const struct ox_shard *sh = impl->topic->shard;
    bool reverse = hook == HOOK(close) || hook == HOOK(delete);
    ox_seq_bind(&impl->seq, &impl->op, "topic.hook");
    while (impl->hooks_run < sh->feature_count) {
        size_t i = reverse ? sh->feature_count - 1 - impl->hooks_run : impl->hooks_run;
        ox_topic_step_fn step;
        memcpy(&step, (const char *)sh->features[i].hooks + hook, sizeof step);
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
