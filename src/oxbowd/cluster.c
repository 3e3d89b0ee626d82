// cluster.c - connects move/ownership to the rest of the broker.
#include "oxbowd/cluster.h"

#include <string.h>

#include "broker/core/topic.h"
#include "oxbowd/settings.h"

// ---- handing a bundle over by unloading its topics

struct unloading {
    struct ox_op *op;
    size_t left;
};

struct unloading_topic {
    struct ox_op op;
    struct unloading *all;
};

static void unloading_put(struct unloading *all)
{
    if (--all->left > 0)
        return;
    ox_op_finish(all->op, OX_OK);
    ox_free(all);
}

static void unloading_topic_done(struct ox_op *op)
{
    struct unloading_topic *one = CONTAINER_OF(op, struct unloading_topic, op);
    unloading_put(one->all);
    ox_free(one);
}

static void handover_unload(struct ox_handover *h, struct ox_op *op)
{
    struct unloading *all = ox_malloc(sizeof *all);
    *all = (struct unloading){.op = op, .left = 1};
    ox_op_begin(op);
    OX_MAP_EACH(&h->shard->topics, node) {
        const struct ox_topic_name *name = &CONTAINER_OF(node, struct ox_topic, by_name)->name;
        if (strcmp(name->ns, h->ns) != 0 || !ox_bundle_holds(h->bundle, ox_topic_name_hash(name)))
            continue;
        struct unloading_topic *one = ox_malloc(sizeof *one);
        one->all = all;
        all->left++;
        h->topics++;
        ox_op_init(&one->op, op->loop, unloading_topic_done, "handover.unload");
        ox_topic_unload(h->shard, &one->op, name->full);
    }
    unloading_put(all);
}

static const struct ox_handover_ops unloading_ops = {.release = handover_unload, .drop = handover_unload};

// ---- joining

static const char *cluster_storage(const struct oxbowd *b)
{
    const struct ox_place *place = ox_router_place(&b->router, b->router.active);
    return place ? place->identity : "";
}

// Until a second bookie cluster is registered, only each broker's own configuration says where the ledgers are.
static bool cluster_may_share(void *ctx, const struct ox_broker_view *other)
{
    struct oxbowd *b = ctx;
    for (uint32_t i = 0; i < b->router.count; i++) {
        const struct ox_place *place = ox_router_place(&b->router, i);
        if (!place || place->shared)
            continue;
        ox_str_addf(&b->trouble,
                    "the broker %s is live, and brokers cannot share the embedded store \"%s\"; move the data to a "
                    "BookKeeper cluster and unregister the store before starting a second broker",
                    other->info.id, ox_router_name(&b->router, i));
        return false;
    }
    if (!b->storage || ox_storage_activated(b->storage) || strcmp(other->storage, cluster_storage(b)) == 0)
        return true;
    ox_str_addf(&b->trouble,
                "the broker %s is live and does not keep its ledgers in %s; all brokers need the same "
                "bookkeeperMetadataServiceUri, and it cannot be an embedded store",
                other->info.id, b->store_uri);
    return false;
}

static void cluster_lost(void *ctx, const char *reason)
{
    struct oxbowd *b = ctx;
    ox_error(b->log, "oxbowd.registration.lost", "reason=" OX_LOG_Q " hint=" OX_LOG_Q, reason,
             "the broker stops serving until it has registered again");
    if (b->membership.meta)
        membership_lost(&b->membership);
    b->lost(b);
}

void oxbowd_cluster_init(struct oxbowd *b, uint64_t session_ns)
{
    b->ownership_settings = settings_ownership(b->config);
    b->ownership = ox_ownership_new(&(struct ox_ownership_config){.meta = b->meta,
                                                                  .log = b->log,
                                                                  .handover = &unloading_ops,
                                                                  .session_ns = session_ns,
                                                                  .settings = &b->ownership_settings,
                                                                  .trouble = &b->trouble,
                                                                  .may_share = cluster_may_share,
                                                                  .lost = cluster_lost,
                                                                  .ctx = b});
}

void oxbowd_cluster_join(struct oxbowd *b, struct ox_op *op)
{
    ox_ownership_join(b->ownership, &b->shard, cluster_storage(b), op);
}
