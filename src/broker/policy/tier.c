// tier.c - passes the deletion of a topic on to the cold tier.
#include "broker/policy/tier.h"

#include "broker/core/topic.h"
#include "mledger/factory.h"

void topic_tier_forget(struct ox_shard *sh, struct ox_op *op, const struct ox_topic_name *name)
{
    OX_CLEANUP(ox_free_ptr)
    char *log = ox_topic_name_storage(name);
    sh->mledgers->forget_tier(sh->mledgers->target_ctx, op, log);
}

static void tier_purge(struct ox_topic *t, struct ox_op *op)
{
    if (t->shard->mledgers->forget_tier && t->name.domain == OX_DOMAIN_PERSISTENT)
        topic_tier_forget(t->shard, op, &t->name);
}

const struct ox_topic_hooks tier_hooks = {.rank = OX_RANK_TIER, .purge = tier_purge};
