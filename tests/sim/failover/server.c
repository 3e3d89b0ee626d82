// server.c - follows oxbow_find_loss, oxbow_end_session and oxbow_record of src/metastore/postgres/routines.sql.
#include "server.h"

#include <string.h>

#define SERVER_URL "postgresql://db.test/oxbow"
#define SESSIONS_MAX 64
#define RECONNECT_SPREAD_NS (500 * OX_MS)

struct session {
    uint64_t id; // 0: the slot is free
    uint64_t renewed_ns;
    bool is_ordinary, must_vouch;
};

// What the database holds beside the nodes.
struct tables {
    unsigned timeline, restored_timeline;
    bool has_lost;
    struct session sessions[SESSIONS_MAX];
};

struct port {
    struct metadata_source source;
    struct server *server;
    struct rig_broker *broker;
};

struct client {
    struct ox_link link;
    struct server *server;
    struct rig_broker *broker;
    struct metadata_connect options;
    struct ox_meta *meta;
    struct ox_meta_body body; // that of the memory store, with client_close
    void (*close)(struct ox_meta *meta, struct ox_op *op);
    struct ox_meta_memory_faults faults;
    unsigned seen_timeline;
    uint64_t reconnect_ns;
};

struct server {
    struct rig *rig;
    struct port ports[RIG_BROKERS_MAX];
    struct ox_list clients, closed;
    struct tables tables, standby_tables;
    struct ox_meta_memory_tree *standby;
    unsigned timeline;
    uint64_t up_ns;
    bool looks_synchronous, lags;
};

#define EACH_SESSION(s, each) \
    for (struct session * (each) = (s)->tables.sessions; (each) < (s)->tables.sessions + SESSIONS_MAX; (each)++)

// ---- the tables

static struct session *server_find_session(struct server *s, uint64_t id)
{
    EACH_SESSION(s, session)
    {
        if (session->id == id)
            return session;
    }
    return NULL;
}

static struct client *server_find_client(struct server *s, uint64_t id)
{
    OX_LIST_EACH_OF(&s->clients, struct client, link, c)
        if (c->meta->session_id == id && !c->meta->loop->dead)
            return c;
    return NULL;
}

static void server_end_session(struct server *s, struct session *session)
{
    struct client *c = server_find_client(s, session->id);
    if (c && c->meta->session != OX_META_EXPIRED) {
        ox_meta_memory_disconnect(c->meta);
        ox_meta_memory_expire_unseen(c->meta);
    } else {
        ox_meta_memory_expire(s->rig->tree, session->id);
    }
    s->tables.has_lost |= session->must_vouch;
    *session = (struct session){0};
}

static bool server_may_have_lagged(const struct server *s)
{
    return s->timeline > s->tables.timeline && !s->looks_synchronous;
}

static void server_ask_to_vouch(struct server *s, bool must_vouch)
{
    EACH_SESSION(s, session)
    {
        session->must_vouch = must_vouch && session->is_ordinary;
    }
}

static void server_trust(struct server *s)
{
    s->tables.has_lost = false;
    s->tables.timeline = s->tables.restored_timeline = s->timeline;
    server_ask_to_vouch(s, false);
}

static void server_note_write(void *ctx, const char *path, const struct ox_meta_get *node, uint64_t writer)
{
    struct server *s = ctx;
    s->lags = true;
    if (node && writer && strcmp(path, GENERATION_RESTORED_PATH) == 0)
        server_trust(s);
}

// ---- a broker's store

static enum ox_doubt client_recover(struct ox_meta_memory_faults *f, const char *action)
{
    struct server *s = CONTAINER_OF(f, struct client, faults)->server;
    bool excludes = strcmp(action, "exclude") == 0, is_promoted = server_may_have_lagged(s);
    s->tables.has_lost |= excludes;
    EACH_SESSION(s, session)
    {
        is_promoted |= session->must_vouch;
        if (excludes && session->is_ordinary)
            server_end_session(s, session);
    }
    if (s->tables.has_lost)
        return OX_DOUBT_LOST;
    if (is_promoted && strcmp(action, "trust") != 0)
        return OX_DOUBT_PROMOTED;
    if (is_promoted)
        server_trust(s);
    return OX_DOUBT_NONE;
}

static void client_choose_fault(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault)
{
    struct client *c = CONTAINER_OF(f, struct client, faults);
    c->broker->faults.choose(&c->broker->faults, write, path, fault);
    if (c->server->tables.has_lost && !c->options.restoring)
        fault->outcome = OX_META_FAIL_BEFORE;
}

// `c->meta` is NULL at the open.
static bool client_is_admitted(struct client *c)
{
    struct server *s = c->server;
    if (c->meta && ox_meta_memory_misses_commits(c->meta)) {
        s->tables.has_lost |= !c->options.recovering && c->seen_timeline >= s->tables.restored_timeline;
        return false;
    }
    if (c->options.restoring)
        return true;
    if (s->tables.has_lost || (!c->meta && server_may_have_lagged(s)))
        return false;
    if (c->meta && c->options.evidence.exists(c->options.evidence.ctx))
        server_ask_to_vouch(s, false);
    else if (server_may_have_lagged(s))
        server_ask_to_vouch(s, true);
    s->tables.timeline = s->timeline;
    return true;
}

static void client_attach(struct client *c)
{
    struct session *session = server_find_session(c->server, c->meta->session_id);
    session = session ? session : server_find_session(c->server, 0);
    OX_ASSERT(session);
    *session = (struct session){c->meta->session_id, ox_now_ns(c->meta->loop), .is_ordinary = !c->options.restoring};
    c->seen_timeline = c->server->timeline;
}

// A close that does not reach the server leaves the session until it times out.
static void client_close(struct ox_meta *meta, struct ox_op *op)
{
    struct client *c = CONTAINER_OF(meta->body, struct client, body);
    struct session *session = server_find_session(c->server, meta->session_id);
    ox_list_remove(&c->server->clients, &c->link);
    ox_list_push_back(&c->server->closed, &c->link);
    if (session && meta->session == OX_META_CONNECTED && !meta->loop->dead)
        session->renewed_ns = 0;
    else
        meta->session_id = UINT64_MAX;
    c->close(meta, op);
}

// The end of a session that must vouch would flag the tables, which a recovery avoids.
static void client_end_others(struct client *c)
{
    struct server *s = c->server;
    EACH_SESSION(s, session)
    {
        bool is_spared = c->options.recovering && session->must_vouch && !s->tables.has_lost;
        bool is_awaited = c->options.restoring && !c->options.recovering; // an operator has stopped all brokers
        if (session->id && !is_spared && (is_awaited || session->id == c->options.resume.id))
            server_end_session(s, session);
    }
}

static void port_connect(struct metadata_source *source, struct ox_op *op, const struct metadata_connect *options,
                         struct ox_meta **ret)
{
    const struct port *port = CONTAINER_OF(source, struct port, source);
    struct server *s = port->server;
    struct client opening = {
        .server = s, .broker = port->broker, .options = *options, .faults = {client_choose_fault, client_recover}};
    bool is_reachable = !op->loop->dead && ox_sim_now(s->rig->sim) >= s->up_ns;
    if (!is_reachable || !client_is_admitted(&opening)) {
        ox_str_adds(options->why, is_reachable ? "the server may lack commits" : "the server is down");
        ox_op_complete(op, is_reachable ? OX_E_CONFLICT : OX_E_CONNECTION_REFUSED);
        return;
    }
    struct client *c = ox_memdup(&opening, sizeof opening);
    client_end_others(c);
    *ret = c->meta = ox_meta_memory_new(op->loop, s->rig->tree, &c->faults);
    c->body = *c->meta->body;
    c->close = c->body.close;
    c->body.close = client_close;
    c->meta->body = &c->body;
    c->meta->session_timeout_ms = RIG_SESSION_NS / OX_MS;
    ox_list_push_back(&s->clients, &c->link);
    client_attach(c);
    ox_op_complete(op, OX_OK);
}

static void client_reconnect(struct client *c)
{
    if (!client_is_admitted(c)) {
        ox_meta_declare_stale(c->meta, "the simulated PostgreSQL may lack commits");
    } else if (c->meta->session != OX_META_EXPIRED && !server_find_session(c->server, c->meta->session_id)) {
        ox_meta_memory_expire(c->server->rig->tree, c->meta->session_id);
    } else {
        ox_meta_memory_reconnect(c->meta);
        client_attach(c);
    }
}

// Returns true if the client is connected.
static bool client_tick(struct client *c, uint64_t now_ns)
{
    if (c->meta->loop->dead)
        ox_meta_memory_crash(c->meta);
    if (c->meta->loop->dead || c->meta->stale || c->broker->frozen || now_ns < c->reconnect_ns)
        return false;
    if (c->server->tables.has_lost && !c->options.restoring)
        ox_meta_memory_disconnect(c->meta);
    if (c->meta->session == OX_META_CONNECTED)
        client_attach(c);
    else
        client_reconnect(c);
    return c->meta->session == OX_META_CONNECTED;
}

// ---- the server

// Only a connected store lets sessions expire.
void server_tick(struct server *s)
{
    uint64_t now_ns = ox_sim_now(s->rig->sim);
    bool is_watched = false;
    OX_LIST_EACH_OF(&s->clients, struct client, link, c)
        is_watched |= client_tick(c, now_ns);
    EACH_SESSION(s, session)
    {
        if (!is_watched)
            session->renewed_ns = now_ns;
        else if (session->id && now_ns > session->renewed_ns + RIG_SESSION_NS + RIG_TICK_NS)
            server_end_session(s, session);
    }
}

void server_replicate(struct server *s)
{
    ox_meta_memory_tree_replicate(s->standby, s->rig->tree);
    s->standby_tables = s->tables;
    s->lags = false;
}

void server_promote(struct server *s, uint64_t outage_ns)
{
    ox_meta_memory_tree_promote(s->rig->tree, s->standby);
    ox_meta_memory_reconnect(s->rig->meta);
    s->tables = s->standby_tables;
    s->timeline++;
    s->lags = false;
    s->up_ns = ox_sim_now(s->rig->sim) + outage_ns;
    EACH_SESSION(s, session)
    {
        session->renewed_ns = s->up_ns;
    }
    OX_LIST_EACH_OF(&s->clients, struct client, link, c)
        c->reconnect_ns = s->up_ns + rig_roll(s->rig, RECONNECT_SPREAD_NS);
}

bool server_lags(const struct server *s)
{
    return s->lags;
}

bool server_has_recovery(struct server *s, const struct rig_broker *b)
{
    OX_LIST_EACH_OF(&s->clients, const struct client, link, c)
        if (c->broker == b && c->options.recovering && !c->meta->loop->dead)
            return true;
    return false;
}

static void ignore_bundle(struct subtree *tree, const char *key, const struct ox_meta_get *node)
{
    (void)tree;
    (void)key;
    (void)node;
}

struct server *server_new(struct rig *r, bool looks_synchronous)
{
    r->channel.changed = ignore_bundle; // a promotion takes the records back, and a restore makes their epochs leap
    struct server *s = ox_malloc(sizeof *s);
    *s = (struct server){.rig = r, .standby = ox_meta_memory_tree_new(), .looks_synchronous = looks_synchronous};
    ox_list_init(&s->clients);
    ox_list_init(&s->closed);
    ox_meta_memory_tree_observe(r->tree, server_note_write, s);
    for (uint32_t i = 0; i < r->count; i++) {
        struct port *port = &s->ports[i];
        *port = (struct port){.source.connect = port_connect, .server = s, .broker = &r->brokers[i]};
        port->source.file = (struct session_file){.locked = true, .fingerprint = i + 1, .memory = &port->source.file.found};
        port->broker->server = &port->source;
        port->broker->metadata_url = SERVER_URL;
    }
    return s;
}

void server_free(struct server *s)
{
    OX_ASSERT(ox_list_empty(&s->clients));
    ox_meta_memory_tree_observe(s->rig->tree, NULL, NULL);
    OX_LIST_DRAIN(&s->closed, struct client, link, c)
        ox_free(c);
    ox_meta_memory_tree_free(s->standby);
    ox_free(s);
}
