// metadata.c - follows the metadata from the configured store to the present one, at the start and during a move.
#include "oxbowd/metadata.h"

#include <string.h>

#include "metastore/url/metadata_url.h"
#include "oxbowd/cluster.h"
#include "oxbowd/cluster/connect.h"
#include "oxbowd/cluster/metadata_copy.h"
#include "oxbowd/storage/metadata_file.h"

static void metadata_set_url(struct oxbowd *b, const char *url)
{
    char *copy = ox_strdup(url);
    ox_free(b->metadata_url);
    b->shard.config.metadata_url = b->home.url = b->metadata_url = copy;
    b->home.shared = metadata_url_is_shared(copy);
}

static bool metadata_has_moved(const struct oxbowd *b)
{
    return strcmp(b->metadata_url, b->metadata.configured_url) != 0;
}

static void metadata_warn_of_settings(const struct oxbowd *b)
{
    if (metadata_has_moved(b))
        ox_warn(b->log, "oxbowd.metadata.followed", "configured=" OX_LOG_Q " url=" OX_LOG_Q " hint=" OX_LOG_Q,
                b->metadata.configured_url, b->metadata_url,
                "the metadata has moved; set metadataStoreUrl to its new URL, and storageUrl to the active storage");
}

static void metadata_set_store(struct oxbowd *b, struct ox_meta *store)
{
    b->metadata.store = store;
    b->fast_writes.postgres = !b->stores && metadata_url_kind(b->metadata_url) == METADATA_POSTGRES ? store : NULL;
}

// ---- what the mover needs

static void move_open_target(struct ox_meta_opener *o, struct ox_op *op, const char *url, struct ox_str *why,
                             struct ox_meta **ret)
{
    struct oxbowd *b = CONTAINER_OF(o, struct oxbowd, metadata.targets);
    struct metadata_connect connect = {
        .config = b->config, .url = url, .why = why, .canceled = &b->stop_wanted, .evidence = b->membership.evidence};
    metadata_connect(op, &connect, ret);
}

static enum ox_err move_check(void *ctx, const char *url, struct ox_str *why)
{
    const struct oxbowd *b = ctx;
    OX_CLEANUP(ox_free_ptr)
    char *public_url = metadata_url_dup_public(url);
    if (!metadata_url_check_shared(url, why))
        return OX_E_INVALID;
    if (strcmp(public_url, url) != 0) {
        ox_str_adds(why,
                    "the URL is stored for all brokers to read, so it cannot hold a password; put that in a file on "
                    "each broker's machine, and add passfile=PATH to the URL");
        return OX_E_INVALID;
    }
    if (url[strcspn(url, "\r\n")]) { // the data directory stores it as one line
        ox_str_adds(why, "the URL has a line break");
        return OX_E_INVALID;
    }
    if (b->shard.owners.guest)
        ox_str_adds(why, "Pulsar's brokers cannot follow a move; take all namespaces, stop them, and run oxbowctl "
                         "pulsar finish first");
    else if (!b->running)
        ox_str_adds(why, "this broker is not serving; see oxbowctl brokers health");
    return why->len ? OX_E_CONFLICT : OX_OK;
}

static void move_enrol(void *ctx, struct ox_op *op, struct ox_str *why)
{
    oxbowd_cluster_enrol(ctx, op, why);
}

static bool move_uses_rows(void *ctx)
{
    const struct oxbowd *b = ctx;
    return b->fast_writes.shared.journals > 0;
}

static void move_count_rows(void *ctx, struct ox_op *op, struct ox_meta *store, size_t *ret_journals)
{
    const struct oxbowd *b = ctx;
    ox_storage_count_rows(b->storage, op, store, ret_journals);
}

static void move_switched(void *ctx, const char *url, struct ox_meta *store)
{
    struct oxbowd *b = ctx;
    metadata_set_url(b, url);
    metadata_set_store(b, store);
    metadata_warn_of_settings(b);
    if (b->running)
        changes_serve(&b->changes);
    if (b->stores)
        return;
    b->membership.meta = b->meta;
    membership_moved(&b->membership, url, store);
}

static bool move_remember(void *ctx)
{
    struct oxbowd *b = ctx;
    if (!home_is_current(&b->home))
        owner_hurry(&b->generations);
    return home_is_current(&b->home);
}

static void move_lost(void *ctx, const char *reason)
{
    struct oxbowd *b = ctx;
    if (b->halted)
        return;
    ox_warn(b->log, "oxbowd.metadata.restarting", "reason=" OX_LOG_Q, reason);
    membership_lost(&b->membership);
    b->lost(b);
}

// ---- the start

struct opening {
    struct ox_seq seq;
    struct oxbowd *broker;
    struct ox_op step;
    struct ox_mover_search search;
    struct ox_str finding;
};

static ox_step open_store(struct ox_seq *s);

static struct opening *opening_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct opening, seq);
}

// A restore reads nothing before it has the lock, because its holder may be changing everything.
static ox_step open_lock(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    struct oxbowd *b = o->broker;
    if (!b->restore || metadata_url_kind(b->metadata_url) != METADATA_POSTGRES)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &o->step, "oxbowd.metadata.lock");
    restore_lock_take(&b->lock, &o->step, b->meta);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step open_mover(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    struct oxbowd *b = o->broker;
    metadata_set_store(b, b->meta);
    b->metadata.targets.open = move_open_target;
    b->mover = ox_mover_new(&(struct ox_mover_config){.give_store = b->meta,
                                                      .url = b->metadata_url,
                                                      .shared = b->home.shared,
                                                      .session_ms = (uint32_t)b->config->metadataStoreSessionTimeoutMillis,
                                                      .broker = b->broker_id,
                                                      .extra_path = b->config->bookieClusterSwitch_configPath,
                                                      .opener = b->stores ? b->stores : &b->metadata.targets,
                                                      .check = move_check,
                                                      .enrol = move_enrol,
                                                      .uses_rows = move_uses_rows,
                                                      .count_rows = move_count_rows,
                                                      .switched = move_switched,
                                                      .remember = move_remember,
                                                      .lost = move_lost,
                                                      .ctx = b});
    b->meta = ox_mover_meta(b->mover);
    metadata_warn_of_settings(b);
    if (b->home.shared && !metadata_url_is_shared(b->metadata.configured_url) &&
        !network_join_cluster(&b->network, &b->trouble))
        return OX_FINISH(s, OX_E_INVALID);
    if (!b->membership.meta)
        return OX_FINISH(s, OX_OK);
    b->membership.meta = b->meta;
    ox_seq_bind(s, &o->step, "oxbowd.metadata.check");
    membership_check(&b->membership, &o->step);
    return OX_THEN(s, open_lock);
}

static ox_step open_searched(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    struct oxbowd *b = o->broker;
    if (o->finding.len > 0)
        ox_str_addf(&b->trouble, "%s %s", b->metadata_url, o->finding.data);
    else if (s->err != OX_OK)
        ox_str_addf(&b->trouble, "cannot read %s: %s; start again", b->metadata_url, ox_err_text(s->err));
    if (s->err == OX_E_CONFLICT && metadata_has_moved(b))
        home_explain_return(&b->home);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    if (!o->search.next)
        return OX_GOTO(s, open_mover);
    metadata_set_url(b, o->search.next);
    ox_seq_bind(s, &o->step, "oxbowd.metadata.leave");
    ox_meta_close(b->meta, &o->step);
    b->meta = b->membership.meta = NULL;
    return OX_WAIT(s, open_store);
}

static ox_step open_search(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    struct oxbowd *b = o->broker;
    if (b->membership.meta)
        b->meta = b->membership.meta;
    if (s->err != OX_OK && metadata_has_moved(b)) {
        OX_CLEANUP(ox_free_ptr)
        char *cause = ox_str_take(&b->trouble);
        ox_str_addf(&b->trouble, "the metadata has moved from %s to %s, and this broker cannot follow it: %s",
                    b->metadata.configured_url, b->metadata_url, *cause ? cause : ox_err_text(s->err));
        ox_str_addf(&b->trouble, ". If the metadata is back in the configured store, empty the file %s/cluster", b->data_dir);
    }
    if (s->err != OX_OK || metadata_url_kind(b->metadata_url) == METADATA_MEMORY)
        return OX_FINISH(s, s->err);
    ox_seq_bind(s, &o->search.op, "oxbowd.metadata.search");
    ox_mover_search(&o->search, b->meta);
    return OX_WAIT(s, open_searched);
}

static ox_step open_store(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    struct oxbowd *b = o->broker;
    bool follows = b->host && strcmp(b->metadata_url, b->host->metadata_url) == 0;
    if (b->restore && metadata_has_moved(b) && !follows) {
        ox_str_addf(&b->trouble, "the metadata has moved from %s to %s; to restore it there, set metadataStoreUrl to that URL",
                    b->metadata.configured_url, b->metadata_url);
        home_explain_return(&b->home);
        return OX_FINISH(s, OX_E_CONFLICT);
    }
    ox_seq_bind(s, &o->step, "oxbowd.metadata.open");
    if (b->stores)
        b->stores->open(b->stores, &o->step, b->metadata_url, &b->trouble, &b->meta);
    else if (metadata_has_moved(b))
        membership_connect(&b->membership, &o->step, b->metadata_url);
    else if (b->home.shared) // with its password
        membership_connect(&b->membership, &o->step, b->config->metadataStoreUrl);
    else if (!*b->config->metadataStoreUrl && metadata_file_missing(b->data_dir, &b->trouble))
        return OX_FINISH(s, OX_E_NOT_FOUND);
    else
        ox_meta_open(b->loop, &o->step, b->metadata_url, &b->meta);
    return OX_WAIT(s, open_search);
}

static ox_step open_recall(struct ox_seq *s)
{
    struct oxbowd *b = opening_of(s)->broker;
    if (b->take_meta)
        return OX_FINISH(s, OX_OK);
    if (home_find_successor(&b->home))
        metadata_set_url(b, home_find_successor(&b->home));
    return OX_GOTO(s, open_store);
}

static ox_step open_home(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    struct oxbowd *b = o->broker;
    if (!b->take_meta && !b->stores && metadata_copy_superseded(b->metadata_url, &b->trouble))
        return OX_FINISH(s, OX_E_CONFLICT);
    if (b->config->pulsarGuestMode && !b->shares_meta && metadata_url_kind(b->metadata_url) != METADATA_ZOOKEEPER) {
        ox_str_adds(&b->trouble, "pulsarGuestMode needs Pulsar's ZooKeeper; set metadataStoreUrl as in Pulsar");
        return OX_FINISH(s, OX_E_INVALID);
    }
    b->home = (struct home){.fs = b->fs,
                            .dir = b->data_dir,
                            .configured_url = b->metadata.configured_url,
                            .url = b->metadata_url,
                            .shared = b->shares_meta || metadata_url_is_shared(b->metadata_url),
                            .trouble = &b->trouble};
    ox_seq_bind(s, &o->step, "oxbowd.home.open");
    home_open(&b->home, &o->step);
    return OX_THEN(s, open_recall);
}

static void open_rejoining(struct membership *m)
{
    rejoin_begin(CONTAINER_OF(m, struct oxbowd, membership));
}

static void open_superseded(struct membership *m)
{
    move_lost(CONTAINER_OF(m, struct oxbowd, membership), "Pulsar is migrating the metadata to Oxia");
}

static bool open_has_evidence(void *ctx)
{
    const struct oxbowd *b = ctx;
    return b->running && recovery_has_evidence(b);
}

static void open_free(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    ox_mover_search_fini(&o->search);
    ox_str_fini(&o->finding);
    ox_free(o);
}

void oxbowd_metadata_open(struct oxbowd *b, struct ox_op *op)
{
    struct opening *o = ox_malloc(sizeof *o);
    o->broker = b;
    o->search.why = &o->finding;
    b->metadata.configured_url = ox_strdup(b->metadata_url);
    b->membership = (struct membership){.net = b->net,
                                        .config = b->config,
                                        .data_dir = b->data_dir,
                                        .broker_id = b->broker_id,
                                        .trouble = &b->trouble,
                                        .restoring = b->restore != NULL,
                                        .host = b->host ? &b->host->membership : NULL,
                                        .evidence = {open_has_evidence, b},
                                        .rejoining = b->restore ? NULL : open_rejoining,
                                        .superseded = open_superseded,
                                        .canceled = b->stop_wanted};
    ox_seq_start_op(&o->seq, b->loop, op, "oxbowd.metadata", open_home, open_free);
}

void oxbowd_metadata_close(struct oxbowd *b, struct ox_op *op)
{
    restore_lock_fini(&b->lock);
    membership_unwatch(&b->membership);
    if (b->mover)
        ox_mover_close(b->mover, op);
    else
        ox_meta_close(b->meta, op);
    b->mover = NULL;
}
