// follow.c - the running parts take changed settings: each one's struct is filled anew, as at the start, and what only the start knows is kept.
#include "oxbowd/follow.h"

#include "auth/service.h"
#include "move/ownership/guest.h"
#include "oxbowd/config/balance.h"
#include "oxbowd/defaults.h"
#include "oxbowd/settings/settings.h"
#include "oxbowd/storage/store_settings.h"

static void follow_places(struct oxbowd *b)
{
    struct ox_store_config config;
    ox_store_config_init(&config, b->data_dir);
    settings_store(b->config, &config);
    for (uint32_t i = 0; i < b->backend.router.count; i++) {
        struct ox_place *place = ox_router_place(&b->backend.router, i);
        if (place)
            ox_store_settings_changed(place, &config);
    }
}

static void follow_storage(struct oxbowd *b)
{
    struct ox_storage_config config;
    settings_storage(b->config, &config);
    ox_storage_settings_changed(b->backend.storage, &config);
}

static void follow_mledgers(struct oxbowd *b, const struct ox_config *applied)
{
    struct ox_ml_settings *s = &b->backend.mledgers.settings, before = *s;
    settings_mledger(applied, s);
    s->stamps = before.stamps;
    s->unstamped_max = before.unstamped_max;
    ox_cache_limit(&b->backend.mledgers.cache, settings_cache_bytes(b->config));
}

static void follow_shard(struct oxbowd *b, const struct ox_config *applied)
{
    struct ox_broker_config *c = &b->shard.config, before = *c;
    settings_broker(applied, c);
    c->service_url = before.service_url;
    c->web_url = before.web_url;
    c->metadata_url = before.metadata_url;
    ox_shard_settings_changed(&b->shard);
}

static void follow_pulsar(struct oxbowd *b)
{
    const char *advertised = b->pulsar.config.advertised;
    settings_pulsar(b->config, &b->pulsar.config);
    b->pulsar.config.advertised = advertised;
    ox_pulsar_message_size_changed(&b->pulsar);
}

static void follow_guest(struct oxbowd *b)
{
    OX_CLEANUP(ox_free_ptr)
    char *digest = ox_admin_dup_guest_digest(dynamic_port(&b->dynamic));
    if (ox_guest_digest_differs(b->ownership, digest))
        ox_warn(b->log, "guest.settings.changed", "hint=" OX_LOG_Q,
                "a setting that must match Pulsar's has changed; run oxbowctl pulsar check");
}

void follow_fast_writes(struct backend *be)
{
    be->fast_writes.shared.bytes_per_s = (uint64_t)be->config->fastWritesMaxMBPerSecond << 20;
    be->fast_writes.shared.pending_bytes_max = (uint64_t)be->config->fastWritesMaxPendingMB << 20;
    be->fast_writes.shared.pending_ns_max = (uint64_t)be->config->fastWritesMaxPendingSeconds * OX_SEC;
    be->fast_writes.policy.trusts_failover = be->config->fastWritesTrustFailover;
    be->fast_writes.policy.allows_no_standby = be->config->fastWritesWithoutStandby;
    be->fast_writes.policy.allows_single_copy = be->config->metadataStoreAllowSingleCopy;
}

void follow_defaults(struct oxbowd *b)
{
    struct ox_config applied = defaults_apply(b);
    if (b->backend.mledgers_made)
        follow_mledgers(b, &applied);
    if (b->shard_made) // after the logs: retention is theirs
        follow_shard(b, &applied);
    oxbowd_kafka_settings(&applied, &b->kafka.settings);
    ox_kafka_notify(&b->kafka);
}

void follow_settings(struct oxbowd *b, const struct ox_config *before)
{
    if (b->config->logLevel != before->logLevel)
        b->log->level = (enum ox_log_level)b->config->logLevel;
    b->ownership_settings = settings_ownership(b->config);
    settings_balance(b->config, &b->balance_settings);
    follow_fast_writes(&b->backend);
    if (b->balancer)
        ox_balancer_configure(b->balancer, &b->balance_settings);
    if (b->shard.auth)
        ox_auth_set_roles(b->shard.auth, b->config->superUserRoles, b->config->proxyRoles);
    if (b->backend.router_made)
        follow_places(b);
    if (b->backend.storage)
        follow_storage(b);
    defaults_review(b->defaults);
    follow_defaults(b);
    if (b->pulsar_made)
        follow_pulsar(b);
    if (b->ownership && b->config->pulsarGuestMode)
        follow_guest(b);
}
