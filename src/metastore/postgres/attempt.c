// attempt.c - the steps from a host's name to a connection that has the session, in reading order.
//
// The steps are the connection's callbacks instead of a sequence, so that closing it abandons the attempt at once.
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "metastore/postgres/postgres_int.h"
#include "metastore/postgres/sql.h"

#define ATTEMPT_PAUSE_NS (200 * OX_MS)
#define ATTEMPT_LONG_PAUSE_NS OX_SEC   // after a primary has answered
#define ATTEMPT_COMMIT_NS (3 * OX_SEC) // is added to the time limit for steps that wait for a lock and a commit
#define ATTEMPT_PROBES 4u              // of a proxy
#define ATTEMPT_SERVER_VERSION_MIN 140000

// It leaves nothing behind in a pooler's server connection.
#define INSPECT_SQL                                                                                              \
    "SET LOCAL statement_timeout = 0; SELECT pg_backend_pid(), extract(epoch FROM pg_postmaster_start_time()), " \
    "pg_is_in_recovery()::int, current_setting('transaction_read_only')::boolean::int, "                         \
    "(has_table_privilege('pg_stat_activity', 'SELECT') AND "                                                    \
    "has_function_privilege('pg_stat_get_activity(int)', 'EXECUTE'))::int"
enum { INSPECT_BACKEND, INSPECT_STARTED, INSPECT_STANDBY, INSPECT_READ_ONLY, INSPECT_SEES_WAITS };

// Asks a server that answers why it does not commit. A role sees the waits of its own processes.
#define DIAGNOSE_SQL                                                                                                   \
    INSPECT_SQL ", count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query_start < now() - interval '1 " \
                "s'"
enum { DIAGNOSE_WAITS = INSPECT_SEES_WAITS + 1 };
static const char standby_text[] =
    "commits wait for a synchronous standby that does not answer; bring it back, or take "
    "it out of synchronous_standby_names";

// The high bits of a connection's number. See oxbow_sessions in schema.sql.
#define SESSION_KIND_SHIFT 48u
enum { SESSION_ORDINARY = 1, SESSION_RESTORING, SESSION_RECOVERING };

static void attempt_resolved(struct ox_op *op);
static void attempt_log_in(struct pg_host *host);
static void attempt_inspect(void *owner);
static void attempt_diagnose(void *owner);
static void attempt_diagnosed(void *owner);
static void attempt_inspected(void *owner);
static void attempt_inspect_again(void *owner);
static void attempt_inspect_twin(void *owner);
static void attempt_twin_inspected(void *owner);
static void attempt_prepare(struct pg_host *host);
static void attempt_prepared(void *owner);
static void attempt_attach(void *owner);
static void attempt_attached(void *owner);

void pg_attempt_stop(struct pg_host *host)
{
    pg_connection_free(&host->connection);
    pg_connection_free(&host->twin);
    pg_password_fini(&host->password);
}

static struct pg_failure attempt_explain(const struct pg_host *host, const struct pg_failure *failure)
{
    if (host->password.value && strstr(failure->text, "authentication failed"))
        return pg_failure_of(failure->err, "%s; the password is from PGPASSWORD_FILE, where spaces count", failure->text);
    return host->waits_for_standby ? pg_failure_of(failure->err, "%s; %s", failure->text, standby_text) : *failure;
}

static void attempt_failed(void *owner, const struct pg_failure *failure)
{
    struct pg_host *host = owner;
    bool starts_round = host->failures++ % OX_MAX(host->resolve.count, 1) == 0;
    if (starts_round || pg_failure_rank(failure) >= pg_failure_rank(&host->failure))
        host->failure = attempt_explain(host, failure);
    if (failure->err == OX_E_ACCESS || failure->err == OX_E_UNSUPPORTED || failure->err == OX_E_CONFLICT)
        host->retry_ns += ATTEMPT_LONG_PAUSE_NS;
    pg_attempt_stop(host);
    pg_store_attempt_failed(host->pg, host);
}

static void attempt_refuse(struct pg_host *host, enum ox_err err, const char *text)
{
    struct pg_failure failure = pg_failure_of(err, "%s", text);
    attempt_failed(host, &failure);
}

// libpq uses the name for the certificate and the password file, and the address for the socket.
static const char *attempt_option(const struct pg_host *host, const PQconninfoOption *option)
{
    const char *const replaced[][2] = {
        {"host", host->name},
        {"hostaddr", *host->address ? host->address : host->resolve.address},
        {"port", host->port},
        {"target_session_attrs", "any"},
        {"client_encoding", "UTF8"},
        {"fallback_application_name", option->val ? option->val : "oxbow"},
        {"keepalives_idle", option->val ? option->val : "2"}, // so that an idle connection notices silence too
        {"keepalives_interval", option->val ? option->val : "1"},
        {"tcp_user_timeout", option->val ? option->val : host->pg->search.user_timeout},
        {"password", host->password.value},
        {"passfile", host->password.passfile},
    };
    for (size_t i = 0; i < OX_COUNT(replaced); i++)
        if (replaced[i][1] && strcmp(option->keyword, replaced[i][0]) == 0)
            return replaced[i][1];
    return option->val;
}

struct pg_connection *pg_attempt_connect(struct pg_host *host, pg_step_fn then)
{
    struct pg_store *pg = host->pg;
    size_t count = 0;
    while (pg->search.options[count].keyword)
        count++;
    const char **keywords = ox_calloc(count + 1, sizeof *keywords), **values = ox_calloc(count + 1, sizeof *values);
    for (size_t i = 0; i < count; i++) {
        keywords[i] = pg->search.options[i].keyword;
        values[i] = attempt_option(host, &pg->search.options[i]);
    }
    struct pg_connection *c = pg_connection_new(pg_loop(pg), &pg->pq, keywords, values, then);
    c->owner = host;
    c->failed = attempt_failed;
    c->silence_max_ns = pg->search.silence_max_ns;
    c->dial_max_ns = pg->search.dial_max_ns;
    ox_free(keywords);
    ox_free(values);
    return c;
}

void pg_attempt_start(struct pg_host *host)
{
    OX_ASSERT(!host->connection && !host->twin);
    host->waits_for_standby = false;
    host->retry_ns = ox_now_ns(pg_loop(host->pg)) + ATTEMPT_PAUSE_NS;
    ox_op_init(&host->resolve.op, pg_loop(host->pg), attempt_resolved, "postgres.resolve");
    bool is_unix_socket = *host->name == '/' || *host->name == '@';
    if (*host->address || is_unix_socket)
        ox_op_complete(&host->resolve.op, OX_OK);
    else
        ox_posix_resolve(&host->resolve, host->name);
}

static void attempt_resolved(struct ox_op *op)
{
    struct pg_host *host = CONTAINER_OF(op, struct pg_host, resolve.op);
    if (!host->pg->search.active)
        pg_wake(host->pg);
    else if (op->err != OX_OK)
        attempt_refuse(host, OX_E_INVALID, "the host name cannot be resolved");
    else
        attempt_log_in(host);
}

static void attempt_log_in(struct pg_host *host)
{
    struct pg_failure failure = pg_password_read(&host->password, host->pg->search.options);
    if (failure.err != OX_OK)
        attempt_failed(host, &failure);
    else
        host->connection = pg_attempt_connect(host, attempt_inspect);
}

static void attempt_inspect(void *owner)
{
    struct pg_host *host = owner;
    if (host->pg->pq.serverVersion(host->connection->conn) < ATTEMPT_SERVER_VERSION_MIN)
        attempt_refuse(host, OX_E_UNSUPPORTED, "the server is older than PostgreSQL 14; upgrade it");
    else
        pg_connection_query(host->connection, attempt_diagnose, INSPECT_SQL);
}

static void attempt_diagnose(void *owner)
{
    struct pg_host *host = owner;
    bool has_cause = host->pg->state != PG_OPENING || host->failures > 0;
    if (has_cause && pg_connection_number(host->connection, INSPECT_SEES_WAITS))
        pg_connection_query(host->connection, attempt_diagnosed, DIAGNOSE_SQL);
    else
        attempt_inspected(host);
}

// The next reply on the session's connection replaces the warning.
static void attempt_diagnosed(void *owner)
{
    struct pg_host *host = owner;
    host->waits_for_standby = pg_connection_number(host->connection, DIAGNOSE_WAITS) > 0;
    if (host->waits_for_standby) {
        host->failure = pg_failure_of(OX_E_TIMEOUT, "PostgreSQL's %s", standby_text);
        pg_store_warn(host->pg, host->failure.text, strlen(host->failure.text));
    }
    attempt_inspected(host);
}

// A second connection to one server would only take the session away from the first.
static bool attempt_is_redundant(const struct pg_store *pg, const char *server)
{
    for (size_t i = 0; i < pg->search.count; i++)
        if (pg->search.hosts[i].connection && strcmp(pg->search.hosts[i].connection->server, server) == 0)
            return true;
    return pg->connection && strcmp(pg->connection->server, server) == 0;
}

static void attempt_inspected(void *owner)
{
    struct pg_host *host = owner;
    struct pg_connection *c = host->connection;
    if (pg_connection_number(c, INSPECT_READ_ONLY)) {
        attempt_refuse(host, OX_E_CONNECTION_REFUSED,
                       pg_connection_number(c, INSPECT_STANDBY)
                           ? "the server is a read-only standby, and Oxbow needs the primary"
                           : "the server is read-only, because default_transaction_read_only is on");
        return;
    }
    if (attempt_is_redundant(host->pg, pg_connection_text(c, INSPECT_STARTED))) {
        host->retry_ns += ATTEMPT_LONG_PAUSE_NS / 2;
        pg_attempt_stop(host);
        return;
    }
    snprintf(c->server, sizeof c->server, "%s", pg_connection_text(c, INSPECT_STARTED));
    host->probes = 0;
    host->backend = pg_connection_number(c, INSPECT_BACKEND);
    if (host->backend == host->pg->pq.backendPID(c->conn))
        attempt_prepare(host);
    else // a proxy has answered the login
        host->twin = pg_attempt_connect(host, attempt_inspect_again);
}

static void attempt_inspect_again(void *owner)
{
    struct pg_host *host = owner;
    pg_connection_query(host->connection, attempt_inspect_twin, INSPECT_SQL);
}

static void attempt_inspect_twin(void *owner)
{
    struct pg_host *host = owner;
    pg_connection_query(host->twin, attempt_twin_inspected, INSPECT_SQL);
}

// A transaction pooler either rotates its server connections, or gives the last one to the next client. If a busy one
// passes this test by chance, oxbow_run notices its first switch.
static void attempt_twin_inspected(void *owner)
{
    struct pg_host *host = owner;
    bool is_shared = pg_connection_number(host->connection, INSPECT_BACKEND) != host->backend ||
                     pg_connection_number(host->twin, INSPECT_BACKEND) == host->backend;
    if (is_shared)
        attempt_refuse(host, OX_E_UNSUPPORTED,
                       "this is a transaction pooler, which loses notifications and settings; connect directly, or "
                       "use session pooling");
    else if (++host->probes < ATTEMPT_PROBES)
        attempt_inspect_again(host);
    else
        attempt_prepare(host);
}

static void attempt_prepare(struct pg_host *host)
{
    const struct ox_meta_pg_config *config = &host->pg->config;
    const char *schema = host->pg->url.schema.data;
    bool opening = host->pg->state == PG_OPENING;
    bool has_evidence = !opening && config->has_evidence && config->has_evidence(config->ctx);
    pg_connection_free(&host->twin);
    host->connection->silence_max_ns += ATTEMPT_COMMIT_NS;
    pg_connection_query(host->connection, attempt_prepared,
                        "SET statement_timeout = 0; SET search_path = \"%s\", pg_temp; SET oxbow.schema = '%s';"
                        "SET oxbow.may_create = %d; SET oxbow.restoring = %d; SET oxbow.recovering = %d;"
                        "SET oxbow.has_evidence = %d; SET oxbow.allow_fsync_off = %d;"
                        "SET oxbow.timeout_ms = %" PRIu32 "; LISTEN \"%s\";\n%s",
                        schema, schema, opening && !config->recovering, config->restoring || config->recovering,
                        config->recovering, has_evidence, host->pg->url.allows_fsync_off, config->session_timeout_ms,
                        schema, pg_prepare_sql);
}

// If several brokers create the tables at once, all but one fail, and find the tables in their next attempt.
static void attempt_prepared(void *owner)
{
    struct pg_host *host = owner;
    struct pg_connection *c = host->connection;
    const char *state = pg_connection_text(c, 0);
    bool recovering = host->pg->config.recovering;
    host->rows_schema = pg_connection_number(c, 1);
    c->edition = strcmp(state, "outdated") == 0 ? pg_connection_number(c, 2) : PG_EDITION;
    if (strcmp(state, "missing") == 0 && host->pg->state == PG_OPENING && !recovering)
        pg_connection_query(c, attempt_attach, "%s%s", pg_schema_sql, pg_routines_sql);
    else if (strcmp(state, "replaceable") == 0)
        pg_connection_query(c, attempt_attach, "%s%s", pg_routines_sql, pg_guards_sql);
    else if (c->edition == PG_EDITION_FIRST && recovering)
        attempt_refuse(host, OX_E_CONFLICT, PG_FIRST_EDITION_TEXT);
    else
        attempt_attach(host);
}

static void attempt_attach(void *owner)
{
    struct pg_host *host = owner;
    struct pg_store *pg = host->pg;
    uint64_t kind = pg->config.recovering  ? SESSION_RECOVERING
                    : pg->config.restoring ? SESSION_RESTORING
                                           : SESSION_ORDINARY;
    host->connection->number = kind << SESSION_KIND_SHIFT | ++pg->search.attachments;
    pg_connection_query(host->connection, attempt_attached,
                        "CALL oxbow_attach(%" PRIu64 ", %" PRId64 ", %" PRId64 ", %" PRId64 ", NULL, %" PRIu64
                        ", %" PRId64 ", %" PRIu64 ", %" PRIu32 ")",
                        pg->store.base.session_id, pg->seen.revision, pg->seen.token, pg->search.timeline,
                        pg->sessions.spare_id, (int64_t)pg->config.predecessor, host->connection->number,
                        pg->config.session_timeout_ms);
}

static void attempt_attached(void *owner)
{
    struct pg_host *host = owner;
    pg_store_connected(host->pg, host);
}
