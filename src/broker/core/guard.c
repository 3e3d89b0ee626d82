// guard.c - finds a shard's guard, which is the context of a feature without hooks.
#include "broker/core/guard.h"

#include "broker/core/hooks.h"

static const struct ox_topic_hooks hooks;

void ox_guard_install(struct ox_shard *sh, struct ox_topic_guard *guard)
{
    ox_topic_hooks_add(sh, &hooks, guard);
}

// Every append asks, so most topics are ruled out by one character.
static const struct ox_topic_guard *guard_find(const struct ox_shard *sh, const struct ox_topic_name *name)
{
    return name->local[0] == OX_GUARDED_NAME[0] ? ox_topic_hooks_ctx(sh, &hooks) : NULL;
}

enum ox_err ox_guard_check_write(const struct ox_topic *t)
{
    const struct ox_topic_guard *guard = guard_find(t->shard, &t->name);
    return guard ? guard->check_write(t) : OX_OK;
}

bool ox_guard_keeps(const struct ox_shard *sh, const struct ox_topic_name *name, struct ox_buf node)
{
    const struct ox_topic_guard *guard = guard_find(sh, name);
    return guard && guard->keeps(name, node);
}
