// store.c - opens and closes the store, and turns the connection's events into session states.
#include <inttypes.h>
#include <string.h>

#include "metastore/postgres/postgres_int.h"

#define STORE_SESSION_TIMEOUT_MS 30000u
#define STORE_GRACE_MS 10000u
#define STORE_OPEN_MS 10000u
#define STORE_TICK_NS (250 * OX_MS)
#define STORE_SUSPICION_NS OX_SEC         // after this silence, the store looks for another primary
#define STORE_SILENCE_MIN_NS (3 * OX_SEC) // a connection is given up after half a session timeout, but no sooner

enum { ATTACH_SESSION, ATTACH_REVISION, ATTACH_TOKEN, ATTACH_TIMELINE, ATTACH_WARNING }; // the result of oxbow_attach

void pg_wake(struct pg_store *pg)
{
    ox_turn_end(pg_loop(pg), &pg->pump);
}

uint64_t pg_store_silence_ns(const struct pg_store *pg)
{
    return OX_MAX(pg->config.session_timeout_ms * OX_MS / 2, STORE_SILENCE_MIN_NS);
}

static void store_set_state(struct pg_store *pg, enum pg_state state)
{
    OX_ASSERT(state > pg->state);
    pg->state = state;
    pg_wake(pg);
}

static void store_choose_spare_id(struct pg_store *pg)
{
    pg->sessions.spare_id = ox_loop_random(pg_loop(pg)) % INT64_MAX + 1;
}

void pg_store_warn(struct pg_store *pg, const char *text, size_t len)
{
    char *warning = NULL;
    if (pg->connection && pg->connection->edition < PG_EDITION)
        warning = ox_asprintf("%.*s%s%s", (int)len, text, len > 0 ? ". Also, " : "",
                              pg->connection->edition == PG_EDITION_FIRST ? PG_FIRST_EDITION_TEXT : PG_OLD_EDITION_TEXT);
    else if (len > 0)
        warning = ox_strndup(text, len);
    if (warning && pg->connection && (!pg->warning || strcmp(warning, pg->warning) != 0))
        ox_warn(pg_loop(pg)->log, "postgres.risk", "reason=" OX_LOG_Q, warning);
    ox_free(pg->warning);
    pg->store.base.warning = pg->warning = warning;
}

void pg_store_disconnected(void *owner, const struct pg_failure *failure)
{
    struct pg_store *pg = owner;
    OX_ASSERT(pg->connection);
    ox_warn(pg_loop(pg)->log, "postgres.disconnected", "schema=%s reason=" OX_LOG_Q, pg->url.schema.data, failure->text);
    pg_connection_free(&pg->connection);
    pg_rows_disconnected(&pg->rows);
    pg_view_interrupt(&pg->view);
    pg_sessions_forget(&pg->sessions);
    pg->wait_until_ns = ox_now_ns(pg_loop(pg)) + pg->config.grace_ms * OX_MS;
    pg_calls_interrupt(&pg->calls, failure->rejected);
    ox_meta_set_session(&pg->store.base, OX_META_DISCONNECTED);
    pg_wake(pg);
}

static void store_adopt_session(struct pg_store *pg)
{
    struct ox_meta *meta = &pg->store.base;
    if ((uint64_t)pg_connection_number(pg->connection, ATTACH_SESSION) != pg->sessions.spare_id)
        return;
    if (pg->state != PG_OPENING) {
        ox_warn(meta->loop->log, "postgres.expired", "schema=%s session=0x%" PRIx64, pg->url.schema.data, meta->session_id);
        pg_calls_fail(&pg->calls, OX_E_SESSION_EXPIRED);
        ox_meta_set_session(meta, OX_META_EXPIRED);
    }
    meta->session_id = pg->sessions.spare_id;
    store_choose_spare_id(pg);
}

static void store_adopt_connection(struct pg_store *pg, struct pg_host *host)
{
    struct pg_connection *c = pg->connection = host->connection;
    host->connection = NULL;
    c->owner = pg;
    c->failed = pg_store_disconnected;
    c->notified = pg_calls_notified;
    c->silence_max_ns = pg_store_silence_ns(pg);
    pg->seen = (struct pg_position){pg_connection_number(c, ATTACH_REVISION), pg_connection_number(c, ATTACH_TOKEN)};
    int64_t timeline = pg_connection_number(c, ATTACH_TIMELINE); // 0 if it is unknown
    if (timeline == 0 || timeline != pg->search.timeline)
        pg_calls_fail_generations(&pg->calls);
    pg->search.timeline = timeline;
    pg->sessions.surveyed_ns = 0;
    const char *warning = pg_connection_text(c, ATTACH_WARNING);
    pg_store_warn(pg, warning, strlen(warning));
}

void pg_store_connected(struct pg_store *pg, struct pg_host *host)
{
    static const struct pg_failure replaced = {.err = OX_E_TIMEOUT, .text = "another server has become the primary"};
    struct ox_meta *meta = &pg->store.base;
    if (pg->connection)
        pg_store_disconnected(pg, &replaced);
    store_adopt_connection(pg, host);
    pg_rows_connected(pg, host);
    pg_search_stop(&pg->search);
    ox_meta_cache_clear(&pg->cache);
    store_adopt_session(pg);
    ox_info(meta->loop->log, "postgres.connected", "host=%s port=%s schema=%s session=0x%" PRIx64 " revision=%" PRId64,
            *host->name ? host->name : host->address, *host->port ? host->port : "default", pg->url.schema.data,
            meta->session_id, pg->seen.revision);
    if (pg->state == PG_OPENING)
        store_set_state(pg, PG_SURVEYING);
    ox_meta_set_session(meta, OX_META_CONNECTED);
    ox_meta_fire_lost(meta);
    pg_wake(pg);
}

static void store_went_back(struct pg_store *pg, struct pg_failure failure)
{
    ox_error(pg_loop(pg)->log, "postgres.commits_lost", "schema=%s reason=" OX_LOG_Q, pg->url.schema.data, failure.text);
    failure.rejected = false; // that was about the attempt, not about the batch in flight
    if (pg->connection)
        pg_store_disconnected(pg, &failure);
    pg_search_stop(&pg->search);
    ox_meta_cache_clear(&pg->cache);
    ox_meta_declare_stale(
        &pg->store.base,
        "PostgreSQL may lack commits, as can happen when a server is promoted or a backup is restored");
}

void pg_store_attempt_failed(struct pg_store *pg, const struct pg_host *host)
{
    pg_wake(pg);
    if (host->failure.err == OX_E_CONFLICT && pg->state != PG_OPENING) {
        store_went_back(pg, host->failure);
        return;
    }
    if (pg->connection)
        return;
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    enum ox_err err = pg_search_explain(&pg->search, &why);
    pg_store_warn(pg, why.data, why.len);
    if (err == OX_E_CONFLICT) // the text advises a restore, which the caller of the open may run by itself
        return;
    if (host->failures > 1 && (host->failures & (host->failures - 1)) == 0) // a long outage is logged ever more rarely
        ox_warn(pg_loop(pg)->log, "postgres.waiting", "attempts=%zu reason=" OX_LOG_Q, host->failures, why.data);
}

static void store_fail_open(struct pg_store *pg, enum ox_err err, const struct ox_str *why)
{
    if (pg->config.why)
        ox_str_adds(pg->config.why, ox_str_get(why));
    pg->open.err = err;
    pg_search_stop(&pg->search);
    store_set_state(pg, PG_CLOSED);
}

static bool store_open_is_canceled(const struct pg_store *pg)
{
    return pg->config.canceled && *pg->config.canceled;
}

static void store_advance_open(struct pg_store *pg)
{
    bool canceled = store_open_is_canceled(pg);
    if (!canceled && !pg_search_is_exhausted(&pg->search) && ox_now_ns(pg_loop(pg)) < pg->wait_until_ns) {
        pg_search_advance(pg);
        return;
    }
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    enum ox_err err = pg_search_explain(&pg->search, &why);
    store_fail_open(pg, canceled ? OX_E_CANCELED : err, &why);
}

static void store_trust_sent(void *owner)
{
    pg_wake(owner);
}

static bool store_has_sent_trust(const struct pg_store *pg)
{
    const struct ox_pg_rows_policy *policy = &pg->rows.guards.policy;
    return pg->connection->trusts_failover == policy->trusts_failover &&
           pg->connection->allows_single_copy == policy->allows_single_copy;
}

// oxbow_warning reads these settings.
static void store_send_trust(struct pg_store *pg)
{
    struct pg_connection *c = pg->connection;
    c->trusts_failover = pg->rows.guards.policy.trusts_failover;
    c->allows_single_copy = pg->rows.guards.policy.allows_single_copy;
    pg_connection_query(c, store_trust_sent, "SET oxbow.trusts_failover = %d; SET oxbow.allows_single_copy = %d",
                        c->trusts_failover, c->allows_single_copy);
}

// A silent connection stays in use during the search, because its server may only be slow.
static void store_serve(struct pg_store *pg)
{
    const struct pg_connection *c = pg->connection;
    bool is_stale = pg->store.base.stale != NULL;
    if (c && !c->then && !store_has_sent_trust(pg))
        store_send_trust(pg);
    else if (c && !c->then)
        pg_calls_send(pg);
    else if (!is_stale && (!c || c->silence_ns >= STORE_SUSPICION_NS))
        pg_search_advance(pg);
    if (!c && (is_stale || ox_now_ns(pg_loop(pg)) >= pg->wait_until_ns))
        pg_calls_fail(&pg->calls, OX_E_DISCONNECTED);
}

// Only a connected store lets sessions expire, and during a restore no other one is running.
static void store_finish_open(struct pg_store *pg)
{
    if (pg->config.restoring && pg->connection && !store_open_is_canceled(pg) && !pg_sessions_are_alive(&pg->sessions)) {
        store_serve(pg);
        return;
    }
    store_set_state(pg, PG_OPEN);
    *pg->open.ret = &pg->store.base;
    ox_op_finish(pg->open.op, OX_OK);
}

// Without a connection, the session is left to time out.
static void store_advance_close(struct pg_store *pg)
{
    struct pg_connection *c = pg->connection;
    pg_search_stop(&pg->search);
    if (!c || (!c->then && pg->state == PG_ENDING)) {
        pg_connection_free(&pg->connection);
        pg_calls_fail(&pg->calls, OX_E_DISCONNECTED);
        store_set_state(pg, PG_CLOSED);
        return;
    }
    bool is_drained = ox_list_empty(&pg->calls.waiting) && ox_list_empty(&pg->calls.sent);
    if (is_drained)
        c->silence_max_ns = STORE_SILENCE_MIN_NS;
    if (c->then)
        return;
    if (is_drained)
        store_set_state(pg, PG_ENDING);
    pg_calls_send(pg);
}

static void store_free(struct pg_store *pg)
{
    OX_ASSERT(!pg->connection && ox_list_empty(&pg->calls.waiting));
    ox_meta_fini(&pg->store.base);
    if (pg->closing)
        ox_meta_request_finish(pg->closing);
    else
        ox_op_finish(pg->open.op, pg->open.err);
    ox_turn_end_cancel(pg_loop(pg), &pg->pump);
    ox_timer_stop(&pg->tick);
    ox_meta_cache_clear(&pg->cache);
    pg_sessions_forget(&pg->sessions);
    pg_rows_fini(&pg->rows);
    pg_search_fini(pg);
    pg_url_fini(&pg->url);
    ox_free(pg->warning);
    ox_free(pg);
}

static void store_pump(struct ox_turn_hook *hook)
{
    struct pg_store *pg = CONTAINER_OF(hook, struct pg_store, pump);
    pg_rows_advance(pg);
    pg_view_advance(pg);
    switch (pg->state) {
    case PG_OPENING: store_advance_open(pg); break;
    case PG_SURVEYING: store_finish_open(pg); break;
    case PG_OPEN: store_serve(pg); break;
    case PG_DRAINING:
    case PG_ENDING: store_advance_close(pg); break;
    case PG_CLOSED:
        if (!pg_search_is_resolving(&pg->search))
            store_free(pg);
    }
}

static void store_tick(struct ox_timer *timer)
{
    struct pg_store *pg = CONTAINER_OF(timer, struct pg_store, tick);
    ox_timer_start(timer, OX_MIN(STORE_TICK_NS, pg_sessions_interval_ns(pg) / 2));
    pg_wake(pg);
}

static void store_submit(struct ox_meta_store *store, struct ox_meta_request *request)
{
    struct pg_store *pg = CONTAINER_OF(store, struct pg_store, store);
    request->err = pg->closing ? OX_E_SHUTDOWN : OX_OK;
    if (pg->closing || (request->cached && ox_meta_cache_read(&pg->cache, request))) {
        ox_meta_request_finish(request);
    } else if (request->view) {
        pg_view_submit(pg, request);
    } else if (request->kind == OX_META_REQ_CLOSE) {
        pg->closing = request;
        store_set_state(pg, PG_DRAINING);
    } else {
        (request->urgent ? ox_list_push_front : ox_list_push_back)(&pg->calls.waiting, &request->link);
        pg_wake(pg);
    }
}

static const struct ox_meta_body store_body = {
    .get = ox_meta_request_get,
    .get_cached = ox_meta_request_get_cached,
    .put = ox_meta_request_put,
    .del = ox_meta_request_del,
    .children = ox_meta_request_children,
    .multi = ox_meta_request_multi,
    .watch = ox_meta_request_watch,
    .unwatch = ox_meta_request_watch,
    .close = ox_meta_request_close,
    .rows = pg_rows_submit,
    .rows_advice = pg_rows_advice,
};

static struct pg_store *store_new(struct ox_loop *loop, const struct ox_meta_pg_config *config)
{
    struct pg_store *pg = ox_malloc(sizeof *pg);
    ox_meta_init(&pg->store.base, &store_body, loop);
    pg->store.keeps_doubt = pg->store.has_views = true;
    pg->store.submit = store_submit;
    pg->config = *config;
    pg->config.url = NULL;
    pg->config.restoring = config->restoring && !config->recovering;
    if (!config->session_timeout_ms)
        pg->config.session_timeout_ms = STORE_SESSION_TIMEOUT_MS;
    if (!config->grace_ms)
        pg->config.grace_ms = STORE_GRACE_MS;
    pg->store.base.session_timeout_ms = pg->config.session_timeout_ms;
    pg->wait_until_ns = ox_now_ns(loop) + OX_MAX(STORE_OPEN_MS, config->open_ms) * OX_MS;
    pg->seen.revision = -1;
    pg->pump.run = store_pump;
    ox_timer_init(&pg->tick, loop, store_tick);
    ox_list_init(&pg->calls.sent);
    ox_list_init(&pg->calls.waiting);
    pg_rows_init(pg);
    store_choose_spare_id(pg);
    return pg;
}

void ox_meta_pg_open(struct ox_loop *loop, struct ox_op *op, const struct ox_meta_pg_config *config, struct ox_meta **ret)
{
    struct pg_store *pg = store_new(loop, config);
    ox_op_begin(op);
    pg->open.op = op;
    pg->open.ret = ret;
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    const char *problem = pg_url_parse(&pg->url, config->url);
    if (problem)
        ox_str_addf(&why, "the PostgreSQL URL is not valid: %s", problem);
    if (!problem && !pg_libpq_load(&pg->pq, &why))
        store_fail_open(pg, OX_E_UNSUPPORTED, &why);
    else if (problem || !pg_search_init(pg, &why))
        store_fail_open(pg, OX_E_INVALID, &why);
    else
        store_tick(&pg->tick);
}
