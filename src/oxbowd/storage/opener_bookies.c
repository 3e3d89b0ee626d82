// opener_bookies.c - opens a BookKeeper cluster: first a ZooKeeper session of its own, then the client.
#include <string.h>

#include "metastore/zookeeper/zookeeper.h"
#include "oxbowd/storage/opener.h"
#include "oxbowd/storage/store_settings.h"

struct joining {
    struct ox_seq seq;
    const struct opener *opener;
    struct ox_op *op;
    struct ox_str *why;
    struct ox_place **ret;
    char *name;
    struct ox_bk_uri uri;
    struct ox_op connect;
    struct ox_meta *meta;
    struct ox_bk_open open;
};

static ox_step join_connected(struct ox_seq *s);
static ox_step join_opened(struct ox_seq *s);

static struct joining *join_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct joining, seq);
}

static ox_step join_connect(struct ox_seq *s)
{
    struct joining *j = join_of(s);
    if (j->opener->zk.connect) {
        j->meta = j->opener->zk.connect(j->opener->zk.ctx, s->loop, j->uri.servers);
        return OX_GOTO(s, join_connected);
    }
    OX_CLEANUP(ox_free_ptr)
    char *url = ox_asprintf("zk:%s", j->uri.servers);
    struct ox_meta_zk_config config = {
        .url = url,
        .session_timeout_ms = ox_config_session_ms(j->opener->config, NULL),
        .why = j->why,
    };
    ox_seq_bind(s, &j->connect, "opener.zookeeper");
    ox_meta_zk_open(s->loop, &j->connect, &config, &j->meta);
    return OX_THEN(s, join_connected);
}

static ox_step join_connected(struct ox_seq *s)
{
    struct joining *j = join_of(s);
    struct ox_bk_params params = {
        .net = j->opener->net,
        .give_meta = j->meta,
        .metrics = j->opener->metrics,
        .name = j->name,
        .uri = j->uri.canonical,
        .root = j->uri.root,
        .layout = j->uri.layout,
        .config = settings_bookkeeper(j->opener->config),
    };
    params.config.tls = j->opener->tls;
    ox_seq_bind(s, &j->open.op, "opener.bookkeeper");
    ox_bk_open(&j->open, &params);
    return OX_WAIT(s, join_opened);
}

// The parser of BookKeeper's URIs gives both lists of servers the same form.
static bool join_shares_zookeeper(const struct joining *j)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_asprintf("metadata-store:%s", j->opener->config->metadataStoreUrl);
    struct ox_bk_uri own = {0};
    char why[sizeof j->open.why];
    if (ox_bk_uri_parse(text, &own, why) != OX_OK)
        return false;
    bool is_shared = strcmp(own.servers, j->uri.servers) == 0;
    ox_bk_uri_fini(&own);
    return is_shared;
}

static ox_step join_opened(struct ox_seq *s)
{
    struct joining *j = join_of(s);
    if (s->err == OX_OK && join_shares_zookeeper(j))
        ox_warn(s->loop->log, "oxbowd.zookeeper.shared", "storage=%s hint=" OX_LOG_Q, j->name,
                "BookKeeper uses the brokers' ZooKeeper, so restoring a backup of that loses all newer ledgers; "
                "`oxbowctl metadata move` can separate them");
    if (s->err == OX_OK)
        *j->ret = j->open.place;
    else
        ox_str_adds(j->why, j->open.why);
    return OX_FINISH(s, s->err);
}

static void join_done(struct ox_seq *s, enum ox_err err)
{
    struct joining *j = join_of(s);
    ox_op_finish(j->op, err);
    ox_bk_uri_fini(&j->uri);
    ox_free(j->name);
    ox_free(j);
}

void opener_open_bookies(const struct opener *o, struct ox_op *op, const char *name, const char *uri,
                         struct ox_str *why, struct ox_place **ret)
{
    struct joining *j = ox_malloc(sizeof *j);
    *j = (struct joining){.opener = o, .op = op, .why = why, .ret = ret, .name = ox_strdup(name)};
    ox_op_begin(op);
    enum ox_err err = ox_bk_uri_parse(uri, &j->uri, j->open.why);
    if (err == OX_OK) {
        ox_seq_start(&j->seq, o->loop, "opener.bookies", join_connect, join_done);
        return;
    }
    ox_str_adds(why, j->open.why);
    join_done(&j->seq, err);
}
