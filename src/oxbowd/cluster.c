// cluster.c - connects move/ownership to the rest of the broker.
#include "oxbowd/cluster.h"

#include <string.h>

#include "admin/admin.h"
#include "move/ownership/guest.h"
#include "oxbowd/settings/settings.h"
#include "pulsar/transfer/transfer.h"

static const char *cluster_storage(const struct oxbowd *b)
{
    const struct ox_place *place = ox_router_place(&b->router, b->router.active);
    return place ? place->identity : "";
}

// Until a second bookie cluster is registered, only each broker's own configuration says where the ledgers are.
static bool cluster_may_share(void *ctx, const struct ox_broker_view *other)
{
    struct oxbowd *b = ctx;
    if (b->sharing.op.err != OX_OK) {
        ox_str_addf(&b->trouble, "the broker %s is live, and a second broker cannot join: %s", other->info.id,
                    b->sharing.why.len > 0 ? ox_str_get(&b->sharing.why) : ox_err_text(b->sharing.op.err));
        return false;
    }
    if (!b->storage || ox_storage_activated(b->storage) || strcmp(other->storage, cluster_storage(b)) == 0)
        return true;
    ox_str_addf(&b->trouble,
                "the broker %s is live and does not keep its ledgers in %s; all brokers need the same "
                "storageUrl, and it cannot be an embedded store",
                other->info.id, b->store_uri);
    return false;
}

// Pulsar must be able to serve whatever a guest has written.
static bool cluster_may_be_guest(void *ctx)
{
    struct oxbowd *b = ctx;
    const struct ox_place *place = b->storage ? ox_router_place(&b->router, b->router.active) : NULL;
    if (b->storage && ox_storage_activated(b->storage))
        ox_str_adds(&b->trouble,
                    "this cluster has registered a second storage, so Oxbow cannot run beside Pulsar; stop Pulsar");
    else if (place && !place->caps.pulsar)
        ox_str_adds(&b->trouble,
                    "pulsarGuestMode needs Pulsar's bookies; set bookkeeperMetadataServiceUri as in Pulsar");
    else
        return true;
    return false;
}

static void cluster_finished(void *ctx)
{
    struct oxbowd *b = ctx;
    if (b->kafka_address)
        ox_kafka_serve(&b->kafka);
}

static void cluster_lost(void *ctx, const char *reason)
{
    struct oxbowd *b = ctx;
    if (b->halted)
        return;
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
                                                                  .handover = &ox_pulsar_handover,
                                                                  .session_ns = session_ns,
                                                                  .settings = &b->ownership_settings,
                                                                  .trouble = &b->trouble,
                                                                  .guest = b->config->pulsarGuestMode,
                                                                  .may_be_guest = cluster_may_be_guest,
                                                                  .finished = cluster_finished,
                                                                  .may_share = cluster_may_share,
                                                                  .lost = cluster_lost,
                                                                  .ctx = b});
}

void oxbowd_cluster_join(struct oxbowd *b, struct ox_op *op)
{
    char *digest = ox_admin_dup_guest_digest(dynamic_port(&b->dynamic));
    ox_guest_set_digest(b->ownership, digest);
    ox_free(digest);
    ox_pulsar_transfers_enable(&b->pulsar);
    ox_ownership_join(b->ownership, &b->shard, cluster_storage(b), op);
}
