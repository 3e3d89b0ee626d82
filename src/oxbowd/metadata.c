// metadata.c - follows the metadata from the configured store to the present one, at the start and during a move.
#include <string.h>

#include "metastore/url/metadata_url.h"
#include "oxbowd/cluster.h"
#include "oxbowd/cluster/connect.h"
#include "oxbowd/cluster/metadata_copy.h"
#include "oxbowd/storage/metadata_file.h"

static void metadata_set_url(struct backend *be, const char *url)
{
    char *copy = ox_strdup(url);
    ox_free(be->metadata_url);
    be->home.url = be->metadata_url = copy;
    if (!be->host)
        be->broker->shard.config.metadata_url = copy;
    be->home.shared = metadata_url_is_shared(copy);
}

static bool metadata_has_moved(const struct backend *be)
{
    return strcmp(be->metadata_url, be->configured_url) != 0;
}

static void metadata_warn_of_settings(const struct backend *be)
{
    if (metadata_has_moved(be))
        ox_warn(be->broker->log, "oxbowd.metadata.followed", "configured=" OX_LOG_Q " url=" OX_LOG_Q " hint=" OX_LOG_Q,
                be->configured_url, be->metadata_url,
                "the metadata has moved; set metadataStoreUrl to its new URL, and storageUrl to the active storage");
}

static void metadata_set_store(struct backend *be, struct ox_meta *store)
{
    bool is_real = !be->broker->stores && !be->broker->server;
    be->fast_writes.postgres = is_real && metadata_url_kind(be->metadata_url) == METADATA_POSTGRES ? store : NULL;
}

// ---- what the mover needs

static void move_open_target(struct ox_meta_opener *o, struct ox_op *op, const char *url, struct ox_str *why,
                             struct ox_meta **ret)
{
    struct backend *be = CONTAINER_OF(o, struct backend, targets);
    struct metadata_connect connect = {
        .config = be->config, .url = url, .why = why, .canceled = &be->stopping, .evidence = be->membership.evidence};
    metadata_connect(op, &connect, ret);
}

static enum ox_err move_check(void *ctx, const char *url, struct ox_str *why)
{
    const struct backend *be = ctx;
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
    if (be->broker->shard.owners.guest)
        ox_str_adds(why, "Pulsar's brokers cannot follow a move; take all namespaces, stop them, and run oxbowctl "
                         "pulsar finish first");
    else if (!be->broker->running)
        ox_str_adds(why, "this broker is not serving; see oxbowctl brokers health");
    return why->len ? OX_E_CONFLICT : OX_OK;
}

static void move_enrol(void *ctx, struct ox_op *op, struct ox_str *why)
{
    const struct backend *be = ctx;
    oxbowd_cluster_enrol(be->broker, op, why);
}

static bool move_uses_rows(void *ctx)
{
    const struct backend *be = ctx;
    return be->fast_writes.shared.journals > 0;
}

static void move_count_rows(void *ctx, struct ox_op *op, struct ox_meta *store, size_t *ret_journals)
{
    const struct backend *be = ctx;
    ox_storage_count_rows(be->storage, op, store, ret_journals);
}

static void move_switched(void *ctx, const char *url, struct ox_meta *store)
{
    struct backend *be = ctx;
    metadata_set_url(be, url);
    metadata_set_store(be, store);
    metadata_warn_of_settings(be);
    if (be->broker->shard_made && !be->host)
        changes_serve(&be->changes);
    backend_note_move(be);
    if (be->broker->stores)
        return;
    be->membership.meta = be->meta;
    membership_moved(&be->membership, url, store);
}

static bool move_remember(void *ctx)
{
    struct backend *be = ctx;
    if (!home_is_current(&be->home))
        owner_hurry(&be->generations);
    return home_is_current(&be->home);
}

static void move_lost(void *ctx, const char *reason)
{
    struct backend *be = ctx;
    if (be->broker->halted && !be->host)
        return;
    ox_warn(be->broker->log, "oxbowd.metadata.restarting", "reason=" OX_LOG_Q, reason);
    membership_lost(&be->membership);
    be->broker->lost(be->broker);
}

// ---- the start

struct opening {
    struct ox_seq seq;
    struct backend *backend;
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
    struct backend *be = o->backend;
    if (!be->restore || metadata_url_kind(be->metadata_url) != METADATA_POSTGRES)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &o->step, "oxbowd.metadata.lock");
    restore_lock_take(&be->lock, &o->step, be->meta);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step open_mover(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    struct backend *be = o->backend;
    metadata_set_store(be, be->meta);
    be->targets.open = move_open_target;
    be->mover = ox_mover_new(&(struct ox_mover_config){.give_store = be->meta,
                                                       .url = be->metadata_url,
                                                       .shared = be->home.shared,
                                                       .session_ms = ox_config_session_ms(be->config, NULL),
                                                       .broker = be->broker->broker_id,
                                                       .extra_path = be->config->bookieClusterSwitch_configPath,
                                                       .opener = be->broker->stores ? be->broker->stores : &be->targets,
                                                       .check = move_check,
                                                       .enrol = move_enrol,
                                                       .uses_rows = move_uses_rows,
                                                       .count_rows = move_count_rows,
                                                       .switched = move_switched,
                                                       .remember = move_remember,
                                                       .lost = move_lost,
                                                       .ctx = be});
    be->meta = ox_mover_meta(be->mover);
    metadata_warn_of_settings(be);
    if (!be->membership.meta)
        return OX_FINISH(s, OX_OK);
    be->membership.meta = be->meta;
    ox_seq_bind(s, &o->step, "oxbowd.metadata.check");
    membership_check(&be->membership, &o->step);
    return OX_THEN(s, open_lock);
}

static ox_step open_searched(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    struct backend *be = o->backend;
    if (o->finding.len > 0)
        ox_str_addf(be->trouble, "%s %s", be->metadata_url, o->finding.data);
    else if (s->err != OX_OK)
        ox_str_addf(be->trouble, "cannot read %s: %s; %s", be->metadata_url, ox_err_text(s->err),
                    home_advice(&be->home, s->err, "start again"));
    if (s->err == OX_E_CONFLICT && metadata_has_moved(be))
        home_explain_return(&be->home);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    if (!o->search.next)
        return OX_GOTO(s, open_mover);
    metadata_set_url(be, o->search.next);
    ox_seq_bind(s, &o->step, "oxbowd.metadata.leave");
    ox_meta_close(be->meta, &o->step);
    be->meta = be->membership.meta = NULL;
    return OX_WAIT(s, open_store);
}

static ox_step open_search(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    struct backend *be = o->backend;
    if (be->broker->take_meta || be->has_restored || metadata_url_kind(be->metadata_url) == METADATA_MEMORY)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &o->search.op, "oxbowd.metadata.search");
    ox_mover_search(&o->search, be->meta);
    return OX_WAIT(s, open_searched);
}

static ox_step open_fill(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    struct backend *be = o->backend;
    if (!be->restore || !be->restore->from_bucket)
        return open_search(s);
    ox_seq_bind(s, &o->step, "oxbowd.metadata.fill");
    backend_fill_from_bucket(be, &o->step);
    return OX_THEN(s, open_search);
}

static ox_step open_connected(struct ox_seq *s)
{
    struct backend *be = opening_of(s)->backend;
    if (be->membership.meta)
        be->meta = be->membership.meta;
    if (s->err != OX_OK && metadata_has_moved(be)) {
        OX_CLEANUP(ox_free_ptr)
        char *cause = ox_str_take(be->trouble);
        ox_str_addf(be->trouble, "the metadata has moved from %s to %s, and this broker cannot follow it: %s",
                    be->configured_url, be->metadata_url, *cause ? cause : ox_err_text(s->err));
        ox_str_addf(be->trouble, ". If the metadata is back in the configured store, empty the file %s/cluster",
                    be->broker->data_dir);
    }
    return s->err == OX_OK ? open_fill(s) : OX_FINISH(s, s->err);
}

static ox_step open_store(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    struct backend *be = o->backend;
    bool follows = be->host && strcmp(be->metadata_url, be->host->metadata_url) == 0;
    if (be->restore && metadata_has_moved(be) && !follows) {
        ox_str_addf(be->trouble, "the metadata has moved from %s to %s; to restore it there, set metadataStoreUrl to that URL",
                    be->configured_url, be->metadata_url);
        home_explain_return(&be->home);
        return OX_FINISH(s, OX_E_CONFLICT);
    }
    ox_seq_bind(s, &o->step, "oxbowd.metadata.open");
    if (be->broker->stores)
        be->broker->stores->open(be->broker->stores, &o->step, be->metadata_url, be->trouble, &be->meta);
    else if (metadata_has_moved(be))
        membership_connect(&be->membership, &o->step, be->metadata_url);
    else if (be->home.shared) // with its password
        membership_connect(&be->membership, &o->step, be->config->metadataStoreUrl);
    else if (!*be->config->metadataStoreUrl && !(be->restore && be->restore->from_bucket) &&
             metadata_file_missing(be->broker->data_dir, be->trouble))
        return OX_FINISH(s, OX_E_NOT_FOUND);
    else
        ox_meta_open(be->broker->loop, &o->step, be->metadata_url, &be->meta);
    return OX_WAIT(s, open_connected);
}

static ox_step open_recall(struct ox_seq *s)
{
    struct backend *be = opening_of(s)->backend;
    if (be->is_preview)
        return OX_FINISH(s, OX_OK);
    if (be->broker->take_meta)
        return open_fill(s);
    if (home_find_successor(&be->home))
        metadata_set_url(be, home_find_successor(&be->home));
    return OX_GOTO(s, open_store);
}

static ox_step open_home(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    struct backend *be = o->backend;
    if (!be->broker->take_meta && !be->broker->stores && metadata_copy_superseded(be->metadata_url, be->trouble))
        return OX_FINISH(s, OX_E_CONFLICT);
    if (be->config->pulsarGuestMode && !be->broker->shares_meta && metadata_url_kind(be->metadata_url) != METADATA_ZOOKEEPER) {
        ox_str_adds(be->trouble, "pulsarGuestMode needs Pulsar's ZooKeeper; set metadataStoreUrl as in Pulsar");
        return OX_FINISH(s, OX_E_INVALID);
    }
    be->home = (struct home){.fs = be->broker->fs,
                             .dir = be->broker->data_dir,
                             .configured_url = be->configured_url,
                             .url = be->metadata_url,
                             .shared = be->broker->shares_meta || metadata_url_is_shared(be->metadata_url),
                             .trouble = be->trouble};
    ox_seq_bind(s, &o->step, "oxbowd.home.open");
    home_open(&be->home, &o->step);
    return OX_THEN(s, open_recall);
}

static void open_rejoining(struct membership *m)
{
    rejoin_begin(CONTAINER_OF(m, struct backend, membership)->broker);
}

static void open_superseded(struct membership *m)
{
    move_lost(CONTAINER_OF(m, struct backend, membership), "Pulsar is migrating the metadata to Oxia");
}

static bool open_has_evidence(void *ctx)
{
    const struct backend *be = ctx;
    return be->broker->running && recovery_has_evidence(be->broker);
}

static void open_free(struct ox_seq *s)
{
    struct opening *o = opening_of(s);
    backend_explain(o->backend, s->err, o->backend->metadata_url, home_advice(&o->backend->home, s->err, NULL));
    ox_mover_search_fini(&o->search);
    ox_str_fini(&o->finding);
    ox_free(o);
}

void backend_open_metadata(struct backend *be, struct ox_op *op)
{
    struct opening *o = ox_malloc(sizeof *o);
    o->backend = be;
    o->search.why = &o->finding;
    be->membership = (struct membership){.net = be->broker->net,
                                         .config = be->config,
                                         .source = be->broker->server,
                                         .data_dir = be->broker->data_dir,
                                         .broker_id = be->broker->broker_id,
                                         .trouble = be->trouble,
                                         .restoring = be->restore != NULL,
                                         .host = be->host ? &be->host->membership : NULL,
                                         .evidence = {open_has_evidence, be},
                                         .rejoining = be->restore ? NULL : open_rejoining,
                                         .superseded = open_superseded,
                                         .canceled = be->stopping};
    ox_seq_start_op(&o->seq, be->broker->loop, op, "oxbowd.metadata", open_home, open_free);
}

void backend_close_metadata(struct backend *be, struct ox_op *op)
{
    restore_lock_fini(&be->lock);
    membership_unwatch(&be->membership);
    if (be->mover)
        ox_mover_close(be->mover, op);
    else if (be->meta)
        ox_meta_close(be->meta, op);
    else
        ox_op_complete(op, OX_OK);
    be->mover = NULL;
}
