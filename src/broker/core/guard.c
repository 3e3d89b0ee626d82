// guard.c - asks a shard's guard.
#include "broker/core/guard.h"

#include <string.h>

void ox_guard_install(struct ox_shard *sh, struct ox_topic_guard *guard)
{
    sh->guard = guard;
}

// Every append asks, so most topics are ruled out by one character.
static const struct ox_topic_guard *guard_find(const struct ox_shard *sh, const struct ox_topic_name *name)
{
    return name->local[0] == OX_GUARDED_NAME[0] ? sh->guard : NULL;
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

bool ox_guard_reserves(const struct ox_shard *sh, const struct ox_topic_name *name)
{
    return sh->guard && !sh->owners.guest && strcmp(name->full, "persistent://public/default/" OX_GUARDED_NAME) == 0;
}
