// broker.c - starting and stopping everything, one step after another.
#include "oxbowd/broker.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/version.h"
#include "broker/model/internal_topic.h"
#include "kafka/log/extension.h"
#include "kafka/registry/registry.h"
#include "kafka/security/doubt.h"
#include "kafka/topics/replicated.h"
#include "metastore/url/metadata_url.h"
#include "oxbowd/cluster.h"
#include "oxbowd/config/auth.h"
#include "oxbowd/follow.h"
#include "oxbowd/presence.h"
#include "oxbowd/settings/settings.h"
#include "oxbowd/settings/unused.h"
#include "oxbowd/storage/address.h"
#include "oxbowd/storage/metadata_file.h"
#include "oxbowd/storage/storage_url.h"
#include "oxbowd/storage/store_settings.h"
#include "oxbowd/web.h"
#include "recovery/safety/first_start.h"
#include "transactions/transactions.h"

#define SWEEP_AGAIN_NS (30 * OX_SEC)    // after a sweep that a store has cut short
#define START_PATIENCE_NS (60 * OX_SEC) // how long a start waits for a bucket that it needs
#define STOP_ABANDON_NS (200 * OX_MS)   // how often a stop looks for storage that is down
#define STOP_STALLED_NS (10 * OX_SEC)   // it waits no longer for an upload that is refused or throttled

static struct oxbowd *oxbowd_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct oxbowd, seq);
}

static ox_step start_folder(struct ox_seq *s);
static ox_step start_metadata(struct ox_seq *s);
static ox_step start_home_check(struct ox_seq *s);
static ox_step start_address(struct ox_seq *s);
static ox_step start_storage_url(struct ox_seq *s);
static ox_step start_triage(struct ox_seq *s);
static ox_step start_places(struct ox_seq *s);
static ox_step start_check(struct ox_seq *s);
static ox_step start_sharing(struct ox_seq *s);
static ox_step start_address_record(struct ox_seq *s);
static ox_step start_new_cluster(struct ox_seq *s);
static ox_step start_instance(struct ox_seq *s);
static ox_step start_changes(struct ox_seq *s);
static ox_step start_settings(struct ox_seq *s);
static ox_step start_auth(struct ox_seq *s);
static ox_step start_acls(struct ox_seq *s);
static ox_step start_compare(struct ox_seq *s);
static ox_step start_generations(struct ox_seq *s);
static ox_step start_restored(struct ox_seq *s);
static ox_step start_fast_writes(struct ox_seq *s);
static ox_step start_shard(struct ox_seq *s);
static ox_step start_register(struct ox_seq *s);
static ox_step start_confirm(struct ox_seq *s);
static ox_step start_balancer(struct ox_seq *s);
static ox_step start_registered(struct ox_seq *s);
static ox_step start_ready(struct ox_seq *s);
static void stop_when_idle(struct oxbowd *b);
static void stop_serving(struct oxbowd *b);
static void stop_abandon(struct ox_timer *t);
static void session_changed(struct ox_meta_listener *listener, enum ox_meta_session state);

// A step that failed: says what and what to do, once.
static ox_step start_failed(struct ox_seq *s, enum ox_err err, const char *what, const char *advice)
{
    struct oxbowd *b = oxbowd_of(s);
    if (b->trouble.len == 0)
        ox_str_addf(&b->trouble, "%s: %s%s%s", what, ox_err_text(err), *advice ? "; " : "", advice);
    return OX_FINISH(s, err);
}

// ---- starting -------------------------------------------------------------------------------------------------------

static void start_opener(struct oxbowd *b)
{
    b->opener = (struct opener){.loop = b->loop,
                                .fs = b->fs,
                                .net = b->net,
                                .config = b->config,
                                .metrics = &b->metrics,
                                .cwd = b->cwd,
                                .zk = b->zk,
                                .buckets = b->buckets,
                                .table = b->table,
                                .segment_bytes = b->segment_bytes};
    b->presence.describe = presence_describe;
    b->opener.user = &b->presence;
    b->opener.fast = &b->fast_writes.shared;
    follow_fast_writes(b);
    opener_init(&b->opener);
}

static void start_names(struct oxbowd *b)
{
    const struct ox_config *c = b->config;
    const char *why;
    b->metadata_url = settings_metadata_url(c, b->data_dir);
    OX_CLEANUP(ox_free_ptr)
    char *uri = settings_storage_uri(c, b->data_dir);
    start_opener(b);
    b->store_uri = b->opener.opener.canonical(&b->opener.opener, uri, &why);
    if (!b->store_uri) // settings_check has seen it, so it is a bucket's, which start_address completes
        b->store_uri = ox_strdup(uri);
    b->opener.data = b->data_path = opener_absolute(b->cwd, b->data_dir); // from now on nothing is made around it
}

static ox_step start_network(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    b->network = (struct network){.net = b->net, .config = b->config, .metrics = &b->metrics};
    if (!network_open(&b->network, &b->trouble))
        return OX_FINISH(s, OX_E_INVALID);
    b->opener.tls = b->network.bookies;
    return OX_GOTO(s, start_folder);
}

// Makes the data folder and those above it, one a step.
static ox_step start_folder(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (s->err != OX_OK)
        return start_failed(s, s->err, b->folder, "choose a data directory that can be written with --data DIR");
    if (!b->data_dir[b->path_done])
        return OX_GOTO(s, start_metadata);
    b->path_done++;
    b->path_done += strcspn(b->data_dir + b->path_done, "/");
    ox_free(b->folder);
    b->folder = ox_strndup(b->data_dir, b->path_done);
    ox_seq_bind(s, &b->op, "oxbowd.folder");
    ox_fs_mkdir(b->fs, &b->op, b->folder);
    return OX_WAIT(s, start_folder);
}

static ox_step start_cluster(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (s->err != OX_OK || !b->home.shared)
        return OX_GOTO(s, start_home_check);
    uint64_t granted_ms = b->meta->session_timeout_ms;
    oxbowd_cluster_init(b, (granted_ms ? granted_ms : (uint64_t)b->config->metadataStoreSessionTimeoutMillis) * OX_MS);
    ox_seq_bind(s, &b->op, "oxbowd.brokers.check");
    ox_ownership_check(b->ownership, &b->op);
    return OX_WAIT(s, start_home_check);
}

static ox_step start_metadata(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    ox_seq_bind(s, &b->op, "oxbowd.metadata");
    oxbowd_metadata_open(b, &b->op);
    return OX_WAIT(s, start_cluster);
}

static const char *start_advice(const struct oxbowd *b, enum ox_err err)
{
    if (err == OX_E_LOCKED)
        return "another oxbowd runs on this directory: stop it, or choose another one with --data DIR";
    if (err == OX_E_NO_SPACE)
        return "free space on its file system, then start again";
    if (err == OX_E_ACCESS)
        return b->is_service ? "give this user write access to it, and add it to the systemd unit's ReadWritePaths= "
                               "(systemctl edit)"
                             : "give this user write access to it";
    return "see the log above";
}

static void start_broker_id(struct oxbowd *b, uint16_t port)
{
    char *id = network_dup_address(b->config, "", port);
    snprintf(b->broker_id, sizeof b->broker_id, "%s", id);
    ox_free(id);
}

// Metadata in memory starts empty every time, so no store can be tied to it.
static bool metadata_lasts(const struct oxbowd *b)
{
    return strcmp(b->metadata_url, "memory:") != 0;
}

static ox_step start_home_check(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (s->err != OX_OK)
        return start_failed(s, s->err, b->metadata_url, start_advice(b, s->err));
    b->opener.meta = b->meta;
    if (!metadata_lasts(b))
        return OX_GOTO(s, start_address);
    ox_seq_bind(s, &b->op, "oxbowd.home.check");
    home_check(&b->home, &b->op, b->meta, b->restore != NULL);
    return OX_THEN(s, start_address);
}

static bool address_may_vary(const struct oxbowd *b)
{
    return b->buckets.environment && ox_storage_uri_is_bucket(b->store_uri);
}

static ox_step start_address(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    b->opener.instance = b->home.instance;
    if (!address_may_vary(b))
        return start_storage_url(s);
    OX_CLEANUP(ox_free_ptr)
    char *setting = settings_storage_uri(b->config, b->data_dir);
    ox_seq_bind(s, &b->op, "oxbowd.address");
    address_resolve(&b->opener, &b->op, setting, &b->store_uri, &b->trouble);
    return OX_THEN(s, start_storage_url);
}

static ox_step start_pause(struct ox_seq *s)
{
    return OX_SLEEP(s, OX_SEC, start_storage_url);
}

// A pod's network or token service may come up after the broker. A recovery and a rejoin have their own retries.
static ox_step start_storage_failed(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (s->err != OX_E_BUCKET_UNAVAILABLE || b->host || b->rejoin.active || b->stop_wanted ||
        ox_now_ns(s->loop) - b->started_ns >= START_PATIENCE_NS)
        return start_failed(s, s->err, b->store_uri, start_advice(b, s->err));
    ox_warn(b->log, "oxbowd.storage.awaited", "hint=" OX_LOG_Q " reason=" OX_LOG_Q,
            "the broker keeps trying for a minute", ox_str_get(&b->trouble));
    ox_str_fini(&b->trouble);
    if (!b->router_made)
        return OX_GOTO(s, start_pause);
    b->router_made = false;
    ox_seq_bind(s, &b->op, "oxbowd.places.retry");
    ox_router_close(&b->router, &b->op);
    return OX_THEN(s, start_pause);
}

static ox_step start_storage_url(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    bool has_run_here = b->home.record.instance && home_is_current(&b->home);
    bool taking_over = b->restore && !b->host && metadata_url_is_shared(b->metadata_url) && !has_run_here;
    if (!metadata_lasts(b))
        return OX_GOTO(s, start_places);
    ox_seq_bind(s, &b->op, "oxbowd.storage_url");
    storage_url_check(&b->opener, &b->op, b->store_uri, taking_over, &b->trouble);
    return b->host ? OX_THEN(s, start_triage) : OX_WAIT(s, start_places);
}

static ox_step start_triaged(struct ox_seq *s)
{
    return oxbowd_of(s)->restore->automatic->verdict == TRIAGE_SETTLED ? OX_GOTO(s, start_restored)
                                                                       : OX_GOTO(s, start_places);
}

static ox_step start_triage(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    ox_seq_bind(s, &b->op, "oxbowd.triage");
    triage_server(b->restore->automatic, &b->op, b->metadata.store, &b->home);
    return OX_THEN(s, start_triaged);
}

// Which places there are and which of them is active: read from the metadata, or the configured one alone.
static ox_step start_places(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (s->err != OX_OK)
        return start_storage_failed(s);
    if (!*b->config->metadataStoreUrl && !b->take_meta && !b->stores)
        metadata_file_opened(b->data_dir);
    if (b->restore && !b->home.instance)
        return start_failed(s, OX_E_NOT_FOUND, b->metadata_url, "restore the metadata backup to that location first");
    b->opener.restoring = b->restore && !b->host; // only an operator lets the metadata adopt a bucket
    b->guard = (struct guard){.inner = &b->opener.opener,
                              .fs = b->fs,
                              .meta = b->meta,
                              .instance = b->home.instance,
                              .restoring = b->restore != NULL,
                              .newcomer = !b->home.record.instance,
                              .mismatched = b->restore ? &b->restore->mismatched : NULL};
    guard_init(&b->guard);
    ox_router_init(&b->router, b->loop);
    b->router_made = true;
    struct ox_storage_ports ports = {.loop = b->loop,
                                     .log = b->log,
                                     .meta = b->meta,
                                     .router = &b->router,
                                     .metrics = &b->metrics,
                                     .opener = metadata_lasts(b) ? &b->guard.opener : &b->opener.opener,
                                     .is_state_log = ox_log_name_is_state_log,
                                     .is_service = b->is_service};
    tier_topics_init(&b->tier_topics, b->meta);
    ports.topics = &b->tier_topics.topics;
    settings_storage(b->config, &ports.config);
    ports.config.broker = b->broker_id;
    ports.config.default_uri = b->store_uri;
    ox_seq_bind(s, &b->op, "oxbowd.places.open");
    ox_storage_resolve(&ports, &b->op, &b->trouble, &b->storage);
    return OX_WAIT(s, start_check);
}

static ox_step start_check(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (s->err == OX_E_LOCKED && b->host) {
        ox_seq_bind(s, &b->op, "oxbowd.triage.copy");
        triage_refuse(b->restore->automatic, &b->op, TRIAGE_COPY);
        return OX_WAIT(s, ox_seq_end);
    }
    if (s->err != OX_OK)
        return start_storage_failed(s);
    if (b->restore)
        return OX_GOTO(s, start_address_record);
    const struct ox_place *active = ox_router_place(&b->router, b->router.active);
    if (!active) // the broker starts only so that the operator can leave that cluster
        return b->membership.meta ? OX_GOTO(s, start_sharing) : OX_GOTO(s, start_address_record);
    if (!b->membership.meta && !active->caps.remote)
        return OX_GOTO(s, start_address_record);
    ox_seq_bind(s, &b->op, "oxbowd.check");
    first_start_check(b->meta, &b->router, &b->op, &b->trouble);
    return OX_THEN(s, start_sharing);
}

// The last step before the first write to the metadata store: a start that fails up to here has changed nothing.
static ox_step start_sharing(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (!b->ownership)
        return OX_GOTO(s, start_address_record);
    ox_seq_bind(s, &b->op, "oxbowd.sharing.check");
    ox_ownership_check(b->ownership, &b->op);
    return OX_THEN(s, start_address_record);
}

// It precedes the instance, because a cluster with an instance and no record takes storageUrl as it stands.
static ox_step start_address_record(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (!address_may_vary(b) || b->restore)
        return start_new_cluster(s);
    OX_CLEANUP(ox_free_ptr)
    char *setting = settings_storage_uri(b->config, b->data_dir);
    ox_seq_bind(s, &b->op, "oxbowd.address.record");
    address_record(&b->opener, &b->op, setting, &b->store_uri, &b->trouble);
    return OX_THEN(s, start_new_cluster);
}

static enum ox_err start_fast_writes_choose(struct ox_meta_update *u)
{
    const struct oxbowd *b = CONTAINER_OF(u, struct oxbowd, update);
    return u->exists ? OX_OK : ox_meta_update_put(u, fast_writes_encode(b->config->fastWritesInNewCluster));
}

// A cluster without PostgreSQL or a bucket gets the switch too, so that it has fast writes once it has grown. The switch
// precedes the instance, because a cluster that has an instance is no longer new.
static ox_step start_new_cluster(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (b->home.instance)
        return OX_GOTO(s, start_instance);
    ox_seq_bind(s, &b->update.op, "oxbowd.new_cluster");
    ox_meta_update(b->meta, &b->update, FAST_WRITES_PATH, start_fast_writes_choose);
    return OX_WAIT(s, start_instance);
}

// It runs again if another broker was first.
static enum ox_err start_instance_choose(struct ox_meta_update *u)
{
    struct oxbowd *b = CONTAINER_OF(u, struct oxbowd, update);
    ox_free(b->instance);
    if (u->exists) {
        b->instance = ox_strndup((const char *)u->value.data, u->value.len);
        return OX_OK;
    }
    b->instance = ox_asprintf("%016" PRIx64 "%016" PRIx64, ox_loop_random(b->loop), ox_loop_random(b->loop));
    return ox_meta_update_put(u, ox_buf_copy(b->instance, strlen(b->instance)));
}

static ox_step start_instance(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (s->err != OX_OK)
        return start_failed(s, s->err, FAST_WRITES_PATH, "start again");
    ox_seq_bind(s, &b->update.op, "oxbowd.instance");
    ox_meta_update(b->meta, &b->update, HOME_INSTANCE_PATH, start_instance_choose);
    return OX_WAIT(s, start_changes);
}

static ox_step start_changes(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (s->err != OX_OK)
        return start_failed(s, s->err, HOME_INSTANCE_PATH, b->instance ? "start again" : "see the log above");
    b->changes = (struct changes){.fs = b->fs,
                                  .meta = b->meta,
                                  .mover = b->mover,
                                  .router = &b->router,
                                  .dir = b->data_dir,
                                  .instance = b->instance,
                                  .storage_root = b->config->bookieClusterSwitch_configPath,
                                  .url = &b->metadata_url,
                                  .stopping = &b->stop_wanted,
                                  .restoring = b->restore != NULL};
    ox_seq_bind(s, &b->op, "oxbowd.changes.open");
    changes_open(&b->changes, &b->op);
    return OX_WAIT(s, start_settings);
}

// What was set over REST is in force before the first topic is served.
static ox_step start_settings(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (s->err != OX_OK)
        return start_failed(s, s->err, "cannot check for lost administrative changes", "start again");
    b->dynamic = (struct dynamic){.loop = b->loop, .log = b->log, .meta = b->meta, .live = &b->live};
    ox_seq_bind(s, &b->op, "oxbowd.settings.read");
    dynamic_open(&b->dynamic, &b->op);
    return OX_WAIT(s, start_auth);
}

// The permissions are known before any port opens.
static ox_step start_auth(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    struct ox_auth_config config;
    if (s->err != OX_OK)
        return start_failed(s, s->err, DYNAMIC_PATH, "start again");
    if (!b->config->authenticationEnabled)
        return OX_GOTO(s, start_compare);
    if (settings_auth(b->config, &config, &b->trouble) != OX_OK)
        return OX_FINISH(s, OX_E_INVALID);
    b->shard.auth = ox_auth_new(b->loop, &config);
    ox_auth_set_roles(b->shard.auth, b->config->superUserRoles, b->config->proxyRoles);
    ox_auth_open_providers(b->shard.auth, &b->metrics);
    b->token_key = (struct token_key){
        .loop = b->loop, .config = b->config, .auth = b->shard.auth, .own = &b->network.credentials, .metrics = &b->metrics};
    token_key_start(&b->token_key);
    ox_seq_bind(s, &b->op, "oxbowd.auth.start");
    ox_auth_start(b->shard.auth, b->meta, &b->op);
    return OX_WAIT(s, start_acls);
}

static ox_step start_acls(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (s->err != OX_OK)
        return OX_GOTO(s, start_compare);
    b->access.acls.match = ox_kafka_acls_match;
    ox_seq_bind(s, &b->op, "oxbowd.acls.open");
    ox_access_open(&b->access, &b->op, b->meta, b->shard.auth);
    return OX_WAIT(s, start_compare);
}

static void start_mledgers(struct oxbowd *b)
{
    b->mledgers.loop = b->loop;
    b->mledgers.log = b->log;
    b->mledgers.meta = b->meta;
    b->mledgers.router = &b->router;
    b->mledgers.metrics = &b->metrics;
    b->mledgers.instance = b->instance;
    settings_mledger(b->config, &b->mledgers.settings);
    b->mledgers.settings.stamps = ox_storage_activated(b->storage);
    ox_ml_factory_init(&b->mledgers, settings_cache_bytes(b->config));
    b->mledgers_made = true;
}

// The ledgers themselves are the evidence in a restore, and where no generation has been stored yet.
static ox_step start_compare(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (s->err != OX_OK)
        return start_failed(s, s->err, "cannot read the permissions", "start again");
    start_mledgers(b);
    if (!b->restore && !b->guard.unmarked)
        return OX_GOTO(s, start_generations);
    ox_seq_bind(s, &b->op, "oxbowd.compare");
    if (b->restore) {
        b->restore->went_back = b->home.went_back;
        b->restore->clusters = home_clusters(&b->home);
        b->restore->outdated = b->guard.outdated;
        b->restore->changes = &b->changes;
        b->opener.used_only = true;
        restore_run(b->storage, &b->mledgers, &b->op, b->restore, &b->trouble);
    } else {
        restore_check(&b->mledgers, &b->op, &b->trouble);
    }
    return OX_THEN(s, start_generations);
}

static bool oxbowd_leads(struct owner *o)
{
    const struct oxbowd *b = CONTAINER_OF(o, struct oxbowd, generations);
    return b->running && (!b->ownership || ox_ownership_leads(b->ownership));
}

static size_t oxbowd_count_brokers(struct owner *o)
{
    const struct oxbowd *b = CONTAINER_OF(o, struct oxbowd, generations);
    struct ox_broker_info broker;
    size_t count = 0;
    while (b->running && b->ownership && ox_owners_broker_at(&b->shard.owners, count, &broker))
        count++;
    return count;
}

// From here on, an older copy of the metadata cannot start with these stores.
static ox_step start_generations(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (b->host && b->restore->automatic->verdict == TRIAGE_COMPLETE)
        return OX_GOTO(s, start_restored);
    b->guard.started = true;
    b->guard.instance = b->opener.instance = b->instance;
    if (!metadata_lasts(b))
        return OX_GOTO(s, start_fast_writes);
    b->generations =
        (struct owner){.fs = b->fs, .meta = b->meta, .router = &b->router, .home = &b->home, .instance = b->instance};
    b->generations.leads = oxbowd_leads;
    b->generations.count_brokers = oxbowd_count_brokers;
    b->generations.restoring = b->restore != NULL;
    ox_seq_bind(s, &b->op, "oxbowd.generations.start");
    owner_start(&b->generations, &b->op);
    return b->restore ? OX_WAIT(s, start_restored) : OX_WAIT(s, start_fast_writes);
}

// A successful restore ends like a broker that is told to stop.
static ox_step start_restored(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (b->generations.failed)
        return start_failed(s, OX_E_IO, "cannot advance the generation numbers that detect restored backups",
                            "run the command again");
    oxbowd_stop(b);
    return OX_FINISH(s, OX_OK);
}

static ox_step start_fast_writes(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    b->fast_writes.meta = b->meta;
    b->fast_writes.storage = b->storage;
    b->fast_writes.metrics = &b->metrics;
    ox_seq_bind(s, &b->op, "oxbowd.fast_writes.open");
    fast_writes_open(&b->fast_writes, &b->op);
    return OX_WAIT(s, start_shard);
}

static enum ox_err start_pulsar(struct oxbowd *b)
{
    const struct ox_config *c = b->config;
    b->pulsar.shard = &b->shard;
    b->pulsar.net = b->net;
    settings_pulsar(c, &b->pulsar.config);
    b->pulsar.config.advertised = network_host(c);
    enum ox_err err = network_listen(&b->network, NETWORK_PULSAR, &b->trouble, &b->pulsar.listener);
    if (err == OX_OK)
        err = ox_pulsar_listen(&b->pulsar);
    b->pulsar_made = err == OX_OK;
    return err;
}

static enum ox_err start_kafka(struct oxbowd *b)
{
    const struct ox_config *c = b->config;
    b->kafka = (struct ox_kafka){.shard = &b->shard, .net = b->net};
    b->aws = settings_cloud(c);
    b->aws.http_new = b->buckets.http_new;
    b->aws.environment = b->buckets.environment;
    b->kafka.aws = b->aws.http_new ? &b->aws : NULL;
    b->kafka.access = b->shard.auth ? &b->access : NULL;
    if (b->kafka.access)
        ox_kafka_denials_warn(b->log, b->shard.auth, &b->access);
    const struct network_kafka *n = &b->network.kafka;
    enum ox_err err = network_kafka_listen(&b->network, &b->trouble);
    if (!n->listeners.count)
        return err;
    b->kafka.listeners = n->listeners;
    b->kafka.peer_net = n->peers ? ox_tls_net(n->peers) : b->net;
    b->kafka_address = b->shard.owners.kafka_address = n->clients.main;
    b->shard.owners.kafka_listeners = n->advertised;
    b->shard.owners.kafka_peer = (struct ox_kafka_peer_addresses){n->peer, n->peer_tls};
    return oxbowd_kafka_listen(&b->kafka, c, b->instance);
}

static void start_addresses(struct oxbowd *b)
{
    const struct network_address *at = b->network.addresses;
    start_broker_id(b, b->admin ? ox_admin_port(b->admin) : network_id_port(b->config));
    b->service_url = at[NETWORK_PULSAR].main;
    b->web_url = b->admin ? ox_strdup(at[NETWORK_WEB].main) : ox_asprintf("http://%s", b->broker_id);
    b->shard.owners.tls =
        (struct ox_tls_addresses){at[NETWORK_PULSAR].tls, at[NETWORK_WEB].tls, b->network.kafka.clients.tls};
    b->shard.owners.any_address = network_any_address(b->config, b->config->bindAddress);
    const struct ox_tls_addresses *tls = &b->shard.owners.tls;
    if (tls->service_url || tls->web_url || tls->kafka_address)
        ox_info(b->log, "oxbowd.tls", "pulsar=%s web=%s kafka=%s", tls->service_url ? tls->service_url : "off",
                tls->web_url ? tls->web_url : "off", tls->kafka_address ? tls->kafka_address : "off");
}

static ox_step start_shard(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (b->meta->stale)
        return OX_FINISH(s, OX_E_CONFLICT);
    if (s->err != OX_OK)
        return start_failed(s, s->err, FAST_WRITES_PATH, "start again");
    b->shard.loop = b->loop;
    b->shard.log = b->log;
    b->shard.metrics = &b->metrics;
    b->shard.meta = b->meta;
    b->shard.router = &b->router;
    b->shard.mledgers = &b->mledgers;
    b->shard.extension = &ox_kafka_log_extension; // also without a Kafka port, for the stored partitions
    settings_broker(b->config, &b->shard.config);
    ox_shard_init(&b->shard);
    b->shard.owners.net = b->net;
    b->shard.owners.credentials = &b->network.credentials;
    b->shard_made = true;
    struct ox_replication_config replication = network_replication(&b->network);
    replication.describe = ox_kafka_replicated_describe;
    b->replication = ox_replication_new(&b->shard, &replication);
    b->transactions = ox_transactions_new(&b->shard);
    enum ox_err err = start_pulsar(b);
    if (err == OX_OK)
        err = web_open(b);
    if (err == OX_OK)
        err = start_kafka(b);
    if (err != OX_OK)
        return OX_FINISH(s, err);
    b->registry = ox_registry_new(&b->kafka, network_has_registry(b->config));
    struct ox_registry_file file = {0};
    file.id = metadata_file_id(b->home.url, &file.born_ms);
    ox_registry_set_file(b->registry, file);
    start_addresses(b);
    b->shard.config.service_url = b->service_url;
    b->shard.config.web_url = b->web_url;
    b->shard.config.metadata_url = b->metadata_url;
    if (!b->ownership)
        return OX_GOTO(s, start_registered);
    storage_peers_start(&b->storage_peers, b->storage, &b->shard);
    ox_seq_bind(s, &b->sharing.op, "oxbowd.sharing");
    ox_storage_check_shared(b->storage, &b->sharing, &b->mledgers);
    return OX_WAIT(s, start_register);
}

static ox_step start_register(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    ox_seq_bind(s, &b->op, "oxbowd.register");
    oxbowd_cluster_join(b, &b->op);
    return OX_WAIT(s, start_confirm);
}

// A broker that knew of an embedded store has only been let in because it is alone.
static ox_step start_confirm(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    ox_storage_call_fini(&b->sharing);
    if (s->err != OX_OK || b->sharing.op.err != OX_OK)
        return OX_GOTO(s, start_balancer);
    ox_seq_bind(s, &b->sharing.op, "oxbowd.join.confirm");
    ox_storage_confirm_shared(b->storage, &b->sharing);
    return OX_WAIT(s, start_balancer);
}

static ox_step start_balancer(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (b->sharing.why.len > 0)
        ox_str_addf(&b->trouble, "cannot join the cluster: %s; start again", ox_str_get(&b->sharing.why));
    if (s->err != OX_OK)
        return OX_GOTO(s, start_registered);
    ox_seq_bind(s, &b->op, "oxbowd.balancer.open");
    oxbowd_cluster_balance(b, &b->op);
    return OX_WAIT(s, start_registered);
}

static ox_step start_registered(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    ox_storage_call_fini(&b->sharing);
    if (s->err != OX_OK)
        return start_failed(s, s->err, "cannot join the cluster", "start again");
    if (b->membership.meta)
        membership_registered(&b->membership);
    ox_seq_bind(s, &b->op, "oxbowd.shard.start");
    ox_shard_start(&b->shard, &b->op);
    return OX_WAIT(s, start_ready);
}

static void sweep_done(struct ox_op *op)
{
    struct oxbowd *b = CONTAINER_OF(op, struct oxbowd, sweep);
    if (b->stop_wanted || b->halted) {
        stop_when_idle(b);
    } else if (op->err != OX_OK && op->err != OX_E_SHUTDOWN && op->err != OX_E_CANCELED) {
        ox_warn(b->log, "oxbowd.sweep.failed", "error=%s", ox_err_name(op->err));
        ox_timer_start(&b->sweep_again, SWEEP_AGAIN_NS);
    }
}

static void sweep_start(struct ox_timer *t)
{
    struct oxbowd *b = CONTAINER_OF(t, struct oxbowd, sweep_again);
    ox_op_init(&b->sweep, b->loop, sweep_done, "oxbowd.sweep");
    ox_ml_orphans_sweep(&b->mledgers, &b->sweep);
}

static ox_step start_ready(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (s->err != OX_OK || b->meta->stale)
        return start_failed(s, b->meta->stale ? OX_E_CONFLICT : s->err, "broker", "see the log above");
    b->running = true;
    changes_serve(&b->changes);
    if (metadata_url_kind(b->metadata_url) == METADATA_POSTGRES) // a failover can take the counter back
        b->shard.producer_epoch = ox_loop_random(b->loop) >> 1;
    b->listener.session = session_changed;
    ox_meta_listen(b->meta, &b->listener);
    if (b->ownership)
        ox_ownership_serve(b->ownership);
    ox_pulsar_serve(&b->pulsar);
    if (b->kafka_address && !b->shard.owners.guest)
        ox_kafka_serve(&b->kafka);
    if (b->config->pulsarGuestMode && !b->shard.owners.guest)
        ox_warn(b->log, "oxbowd.guest.ignored", "hint=" OX_LOG_Q,
                "pulsarGuestMode has no effect, because the cluster is Oxbow's; remove the setting");
    settings_log_unused_by_storage(b->config, &b->router, b->log);
    web_log_addresses(b);
    ox_info(b->log, "oxbowd.ready", "version=%s pulsar=%s web=%s data=%s ms=%llu kafka=%s", OX_VERSION, b->service_url,
            b->web_url, b->data_dir, (unsigned long long)((ox_now_ns(b->loop) - b->started_ns) / OX_MS),
            b->kafka_address ? b->kafka_address : "off");
    ox_storage_start(b->storage, &b->mledgers);
    b->storage_started = true;
    ox_timer_init(&b->sweep_again, b->loop, sweep_start);
    ox_timer_start(&b->sweep_again, 0);
    waiting_start(&b->waiting, &b->mledgers);
    if (b->ready)
        b->ready(b);
    return OX_FINISH(s, OX_OK);
}

static void start_over(struct ox_seq *s, enum ox_err err)
{
    struct oxbowd *b = oxbowd_of(s);
    b->starting = false;
    if (err != OX_OK && rejoin_retry(b, err))
        err = OX_OK;
    if (err != OX_OK)
        b->outcome = err;
    if (err != OX_OK && recovery_after_start(b))
        stop_serving(b);
    else if (err != OX_OK || b->stop_wanted)
        oxbowd_stop(b);
}

static void start_follow(struct live *l, const struct ox_config *before)
{
    follow_settings(CONTAINER_OF(l, struct oxbowd, live), before);
}

static void start_live(struct oxbowd *b)
{
    b->live.log = b->log;
    b->live.config = b->config;
    b->live.changed = start_follow;
    live_init(&b->live);
}

void oxbowd_start(struct oxbowd *b)
{
    b->started_ns = ox_now_ns(b->loop);
    b->starting = true;
    ox_timer_init(&b->abandon, b->loop, stop_abandon);
    b->meta = b->take_meta; // closed even if the first step fails
    ox_metrics_init(&b->metrics);
    b->metrics.cluster = b->config->clusterName;
    start_live(b);
    start_names(b);
    start_broker_id(b, network_id_port(b->config));
    ox_seq_start(&b->seq, b->loop, "oxbowd.start", start_network, start_over);
}

// ---- stopping -------------------------------------------------------------------------------------------------------

static ox_step stop_storage(struct ox_seq *s);
static ox_step stop_shard(struct ox_seq *s);
static ox_step stop_pulsar(struct ox_seq *s);
static ox_step stop_kafka(struct ox_seq *s);
static ox_step stop_admin(struct ox_seq *s);
static ox_step stop_fast_writes(struct ox_seq *s);
static ox_step stop_mledgers(struct ox_seq *s);
static ox_step stop_doors(struct ox_seq *s);
static ox_step stop_generations(struct ox_seq *s);
static ox_step stop_acls(struct ox_seq *s);
static ox_step stop_token_key(struct ox_seq *s);
static ox_step stop_auth(struct ox_seq *s);
static ox_step stop_ownership(struct ox_seq *s);
static ox_step stop_places(struct ox_seq *s);
static ox_step stop_metadata(struct ox_seq *s);
static ox_step stop_done(struct ox_seq *s);

static void stop_note(struct oxbowd *b, const char *what, enum ox_err err)
{
    if (err == OX_OK)
        return;
    ox_warn(b->log, "oxbowd.stop.error", "part=%s error=%s", what, ox_err_name(err));
    if (b->outcome == OX_OK)
        b->outcome = err;
}

static ox_step stop_balancer(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (!b->balancer)
        return OX_GOTO(s, stop_storage);
    ox_seq_bind(s, &b->op, "oxbowd.balancer.close");
    ox_balancer_close(b->balancer, &b->op);
    b->balancer = NULL;
    return OX_WAIT(s, stop_storage);
}

// Half of the time limit is left for closing whatever has not moved.
static ox_step stop_drain(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (!b->ownership)
        return OX_GOTO(s, stop_storage);
    ox_seq_bind(s, &b->op, "oxbowd.drain");
    ox_ownership_leave(b->ownership, b->halted ? 0 : (uint64_t)b->config->brokerShutdownTimeoutMs * OX_MS / 2, &b->op);
    return OX_WAIT(s, stop_balancer);
}

static ox_step stop_mover(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (!b->mover)
        return OX_GOTO(s, stop_drain);
    ox_seq_bind(s, &b->op, "oxbowd.mover.stop");
    ox_mover_stop(b->mover, &b->op);
    return OX_WAIT(s, stop_drain);
}

// Nothing is moved any more when the topics are closed.
static ox_step stop_storage(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (b->pulsar_made)
        ox_pulsar_unlisten(&b->pulsar);
    if (b->kafka_address)
        ox_kafka_stop(&b->kafka);
    b->mledgers.stop_waiting = true; // a move may be waiting for a rollover
    storage_peers_stop(&b->storage_peers);
    if (!b->storage_started)
        return OX_GOTO(s, stop_shard);
    ox_seq_bind(s, &b->op, "oxbowd.storage.stop");
    ox_storage_stop(b->storage, &b->op);
    return OX_WAIT(s, stop_shard);
}

static ox_step stop_shard(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (!b->shard_made || b->shard.state != OX_SHARD_RUNNING)
        return OX_GOTO(s, stop_pulsar);
    ox_seq_bind(s, &b->op, "oxbowd.shard.stop");
    ox_shard_stop(&b->shard, &b->op);
    return OX_WAIT(s, stop_pulsar);
}

static ox_step stop_pulsar(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    stop_note(b, "topics", s->err);
    if (!b->pulsar_made)
        return OX_GOTO(s, stop_admin);
    ox_seq_bind(s, &b->op, "oxbowd.pulsar.close");
    ox_pulsar_close(&b->pulsar, &b->op);
    return OX_WAIT(s, stop_kafka);
}

static ox_step stop_kafka(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (!b->kafka_address)
        return OX_GOTO(s, stop_admin);
    ox_seq_bind(s, &b->op, "oxbowd.kafka.close");
    ox_kafka_close(&b->kafka, &b->op);
    return OX_WAIT(s, stop_admin);
}

// REST requests in work end before what they work with goes.
static ox_step stop_admin(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (b->recovery || (b->halted && !b->stop_wanted)) // health goes on naming the cause until oxbowd_stop
        return OX_SLEEP(s, OX_FOREVER, stop_admin);
    if (!b->admin)
        return OX_GOTO(s, stop_fast_writes);
    ox_seq_bind(s, &b->op, "oxbowd.admin.drain");
    ox_admin_drain(b->admin, &b->op);
    return OX_WAIT(s, stop_fast_writes);
}

static ox_step stop_fast_writes(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    ox_seq_bind(s, &b->op, "oxbowd.fast_writes.close");
    fast_writes_close(&b->fast_writes, &b->op);
    return OX_WAIT(s, stop_mledgers);
}

static ox_step stop_mledgers(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (!b->mledgers_made)
        return OX_GOTO(s, stop_doors);
    ox_seq_bind(s, &b->op, "oxbowd.mledgers.drain");
    ox_ml_factory_drain(&b->mledgers, &b->op);
    return OX_WAIT(s, stop_doors);
}

static ox_step stop_doors(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (b->pulsar_made)
        ox_pulsar_fini(&b->pulsar);
    ox_registry_free(b->registry);
    b->registry = NULL;
    if (b->kafka_address)
        ox_kafka_fini(&b->kafka);
    if (b->admin)
        ox_admin_close(b->admin);
    dynamic_close(&b->dynamic);
    ox_replication_free(b->replication);
    b->replication = NULL;
    ox_transactions_free(b->transactions);
    b->transactions = NULL;
    if (b->shard_made)
        ox_shard_fini(&b->shard);
    b->shard_made = false;
    waiting_fini(&b->waiting);
    if (b->mledgers_made)
        ox_ml_factory_fini(&b->mledgers);
    b->mledgers_made = b->pulsar_made = false;
    if (b->storage)
        ox_storage_free(b->storage);
    b->storage = NULL;
    if (!b->changes.meta)
        return OX_GOTO(s, stop_generations);
    ox_seq_bind(s, &b->op, "oxbowd.changes.close");
    changes_close(&b->changes, &b->op);
    return OX_WAIT(s, stop_generations);
}

static ox_step stop_generations(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (!b->generations.meta)
        return OX_GOTO(s, stop_acls);
    ox_seq_bind(s, &b->op, "oxbowd.generations.stop");
    owner_stop(&b->generations, &b->op);
    return OX_WAIT(s, stop_acls);
}

static ox_step stop_acls(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (!b->access.acls.match)
        return OX_GOTO(s, stop_token_key);
    ox_seq_bind(s, &b->op, "oxbowd.acls.close");
    ox_access_close(&b->access, &b->op);
    return OX_WAIT(s, stop_token_key);
}

static ox_step stop_token_key(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    ox_seq_bind(s, &b->op, "oxbowd.token_key.stop");
    token_key_stop(&b->token_key, &b->op);
    return OX_WAIT(s, stop_auth);
}

static ox_step stop_auth(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (!b->shard.auth)
        return OX_GOTO(s, stop_ownership);
    ox_seq_bind(s, &b->op, "oxbowd.auth.close");
    ox_auth_close(b->shard.auth, &b->op);
    b->shard.auth = NULL;
    return OX_WAIT(s, stop_ownership);
}

static ox_step stop_ownership(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    if (!b->ownership)
        return OX_GOTO(s, stop_places);
    ox_seq_bind(s, &b->op, "oxbowd.ownership.close");
    ox_ownership_close(b->ownership, &b->op);
    b->ownership = NULL;
    return OX_WAIT(s, stop_places);
}

static ox_step stop_places(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    ox_timer_stop(&b->abandon);
    if (!b->router_made)
        return OX_GOTO(s, stop_metadata);
    ox_seq_bind(s, &b->op, "oxbowd.places.close");
    ox_router_close(&b->router, &b->op);
    return OX_WAIT(s, stop_metadata);
}

static void stop_explain_stale(struct oxbowd *b)
{
    if (!b->meta || !b->meta->stale)
        return;
    ox_str_fini(&b->trouble);
    ox_str_addf(&b->trouble, "%s%s", b->meta->stale, b->host ? "" : "; " OXBOWD_STALE_REMEDY);
}

static ox_step stop_metadata(struct ox_seq *s)
{
    struct oxbowd *b = oxbowd_of(s);
    stop_note(b, "places", s->err);
    if (!b->meta)
        return OX_GOTO(s, stop_done);
    if (b->listener.session)
        ox_meta_unlisten(b->meta, &b->listener);
    if (!b->halted)
        stop_explain_stale(b);
    if (b->host && b->meta->stale) // the next attempt has a new session
        b->outcome = OX_E_SESSION_EXPIRED;
    ox_seq_bind(s, &b->op, "oxbowd.metadata.close");
    oxbowd_metadata_close(b, &b->op);
    return OX_WAIT(s, stop_done);
}

static ox_step stop_done(struct ox_seq *s)
{
    stop_note(oxbowd_of(s), "metadata", s->err);
    return OX_FINISH(s, OX_OK);
}

static void stop_over(struct ox_seq *s, enum ox_err err)
{
    (void)err;
    struct oxbowd *b = oxbowd_of(s);
    ox_timer_stop(&b->deadline);
    if (!b->host)
        ox_info(b->log, "oxbowd.stopped", "error=%s", ox_err_name(b->outcome));
    if (b->outcome != OX_OK && b->trouble.len == 0)
        ox_str_addf(&b->trouble, "the shutdown was not clean (%s): the next start recovers; see the log",
                    ox_err_text(b->outcome));
    ox_free(b->metadata_url);
    ox_free(b->metadata.configured_url);
    ox_free(b->data_path);
    ox_free(b->store_uri);
    ox_free(b->web_url);
    network_close(&b->network);
    ox_free(b->instance);
    ox_free(b->folder);
    membership_fini(&b->membership);
    home_fini(&b->home);
    if (b->restore)
        generation_verdicts_fini(&b->restore->mismatched);
    live_fini(&b->live);
    b->ended(b, b->outcome);
}

static void stop_late(struct ox_timer *t)
{
    struct oxbowd *b = CONTAINER_OF(t, struct oxbowd, deadline);
    ox_error(b->log, "oxbowd.stop.late", "step=%s", b->seq.step);
    b->late(b);
}

// An entry that waits for a bucket that is down is either unacknowledged or in a row. The next owner recovers its ledger.
static void stop_abandon(struct ox_timer *t)
{
    struct oxbowd *b = CONTAINER_OF(t, struct oxbowd, abandon);
    for (uint32_t i = 0; i < b->router.count; i++) {
        struct ox_place *place = ox_router_place(&b->router, i);
        struct ox_capacity capacity;
        if (!place || !place->body->abandon)
            continue;
        ox_place_capacity(place, &capacity);
        if (!capacity.writable || capacity.stalled_ns >= STOP_STALLED_NS)
            ox_place_abandon(place);
        ox_timer_start(t, STOP_ABANDON_NS);
    }
}

static void stop_waiting_over(struct waiting *w)
{
    stop_when_idle(CONTAINER_OF(w, struct oxbowd, waiting));
}

static void stop_when_idle(struct oxbowd *b)
{
    b->mledgers.sweep_stop = true;
    ox_timer_stop(&b->sweep_again);
    if (!waiting_stop(&b->waiting, stop_waiting_over) || b->starting || b->seq.active || ox_op_pending(&b->sweep))
        return; // goes on when that is over
    b->running = false;
    if (!b->recovery) // probes are answered until it is over
        rejoin_end(b);
    ox_seq_start(&b->seq, b->loop, "oxbowd.stop", stop_mover, stop_over);
}

// A halt is a stop that keeps the HTTP port open. A restart would gain nothing, and could hide the cause.
static void stop_serving(struct oxbowd *b)
{
    stop_explain_stale(b);
    b->halted = true;
    b->running = false;
    if (b->meta)
        ox_meta_declare_stale(b->meta, "the metadata may lack commits");
    stop_when_idle(b);
}

static void session_changed(struct ox_meta_listener *listener, enum ox_meta_session state)
{
    struct oxbowd *b = CONTAINER_OF(listener, struct oxbowd, listener);
    if (state == OX_META_CONNECTED && metadata_url_kind(b->metadata_url) == METADATA_POSTGRES)
        owner_hurry(&b->generations); // after a failover, this outdates the former primary
    if (state != OX_META_STALE)
        return;
    recovery_after_halt(b);
    stop_serving(b);
}

void oxbowd_stop(struct oxbowd *b)
{
    bool first = !b->stop_wanted;
    b->stop_wanted = true;
    membership_cancel(&b->membership);
    restore_lock_cancel(&b->lock);
    recovery_stop(b);
    if (first)
        ox_timer_init(&b->deadline, b->loop, stop_late);
    if (first && b->late)
        ox_timer_start(&b->deadline, (uint64_t)b->config->brokerShutdownTimeoutMs * OX_MS);
    if (first)
        stop_abandon(&b->abandon);
    ox_seq_wake(&b->seq, OX_OK);
    stop_when_idle(b);
}
