// connection.c - drives libpq from the event loop.
#include "metastore/postgres/connection.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#define CONNECTION_TICK_NS (250 * OX_MS)
#define CONNECTION_STATEMENT "oxbow"

static void connection_polled(void *context);

static void connection_unwatch(struct pg_connection *c)
{
    if (!c->poll)
        return;
    ox_posix_watch_free(c->poll);
    c->poll = NULL;
    close(c->fd);
}

// Keeps the first cause. The timer reports it.
static void connection_fail(struct pg_connection *c, struct pg_failure failure)
{
    if (c->failure.err == OX_OK)
        c->failure = failure;
    connection_unwatch(c);
    ox_timer_start(&c->timer, 0);
}

// Takes the outcome of a libpq call, and returns true if the connection is still usable.
static bool connection_check(struct pg_connection *c, bool succeeded)
{
    if (!succeeded)
        connection_fail(c, pg_failure_of_connection(c->pq, c->conn));
    return c->failure.err == OX_OK;
}

static void connection_watch(struct pg_connection *c, bool writable)
{
    OX_ASSERT(!c->poll);
    c->fd = fcntl(c->pq->socket(c->conn), F_DUPFD_CLOEXEC, 0);
    if (c->fd < 0) {
        connection_fail(c, pg_failure_of(OX_E_CONNECTION_REFUSED, "%s", strerror(errno)));
        return;
    }
    c->poll = ox_posix_watch_new(c->timer.loop, c->fd, connection_polled, c);
    ox_posix_watch_writable(c->poll, writable);
}

static bool connection_flush(struct pg_connection *c)
{
    int unsent = c->pq->flush(c->conn);
    if (!connection_check(c, unsent >= 0))
        return false;
    ox_posix_watch_writable(c->poll, unsent > 0);
    return true;
}

static void connection_complete(struct pg_connection *c)
{
    pg_step_fn then = c->then;
    if (c->failure.err != OX_OK)
        return;
    c->then = NULL;
    c->silence_ns = 0;
    ox_timer_stop(&c->timer);
    then(c->owner);
}

// If the wait for a synchronous standby is interrupted, the commit succeeds with a warning. That has no SQLSTATE of
// its own, and its text depends on the server's language.
static void connection_noticed(void *context, const PGresult *notice)
{
    struct pg_connection *c = context;
    const char *file = c->pq->resultErrorField(notice, PG_DIAG_SOURCE_FILE);
    if (file && strcmp(file, "syncrep.c") == 0)
        connection_fail(c,
                        pg_failure_of(OX_E_TIMEOUT, "a commit was canceled while it waited for a synchronous standby"));
}

// libpq may replace its socket in any step.
static void connection_handshake(struct pg_connection *c)
{
    connection_unwatch(c);
    PostgresPollingStatusType status = c->pq->connectPoll(c->conn);
    if (!connection_check(c, status != PGRES_POLLING_FAILED))
        return;
    connection_watch(c, status == PGRES_POLLING_WRITING);
    c->established = status == PGRES_POLLING_OK;
    if (c->established && connection_check(c, c->pq->setnonblocking(c->conn, 1) == 0))
        connection_complete(c);
}

// Returns true once the query has delivered all of its results.
static bool connection_take_results(struct pg_connection *c)
{
    while (c->failure.err == OX_OK && !c->pq->isBusy(c->conn)) {
        PGresult *result = c->pq->getResult(c->conn);
        if (!result)
            return true;
        c->pq->clear(c->result);
        c->result = result;
        ExecStatusType status = c->pq->resultStatus(result);
        if (status != PGRES_TUPLES_OK && status != PGRES_COMMAND_OK)
            connection_fail(c, pg_failure_of_result(c->pq, c->conn, result));
    }
    return false;
}

static void connection_exchange(struct pg_connection *c)
{
    if (!connection_check(c, c->pq->consumeInput(c->conn)) || !connection_flush(c))
        return;
    bool complete = c->then && connection_take_results(c);
    for (PGnotify *notification; (notification = c->pq->notifies(c->conn));) {
        if (c->notified)
            c->notified(c->owner, notification->extra);
        c->pq->freemem(notification);
    }
    if (complete)
        connection_complete(c);
}

static void connection_polled(void *context)
{
    struct pg_connection *c = context;
    c->silence_ns = 0;
    if (c->established)
        connection_exchange(c);
    else
        connection_handshake(c);
}

// Silence is counted in ticks, so that a pause of this process is not held against the server.
static void connection_tick(struct ox_timer *timer)
{
    struct pg_connection *c = CONTAINER_OF(timer, struct pg_connection, timer);
    struct pg_failure failure = c->failure;
    c->silence_ns += CONNECTION_TICK_NS;
    bool is_dialing = c->pq->status(c->conn) == CONNECTION_STARTED;
    if (failure.err == OX_OK && c->silence_ns >= (is_dialing ? c->dial_max_ns : c->silence_max_ns))
        failure = pg_failure_of(OX_E_TIMEOUT, "no answer within %" PRIu64 " ms%s", c->silence_ns / OX_MS,
                                c->number ? "; check the server and its synchronous standby" : "");
    if (failure.err != OX_OK) {
        c->failed(c->owner, &failure);
        return;
    }
    ox_timer_start(timer, CONNECTION_TICK_NS);
    if (c->established) // the TLS library may hold bytes that the socket no longer shows
        connection_exchange(c);
}

static void connection_begin(struct pg_connection *c, pg_step_fn then)
{
    OX_ASSERT(!c->then);
    c->then = then;
    if (c->failure.err == OX_OK)
        ox_timer_start(&c->timer, CONNECTION_TICK_NS);
    else
        c->failure.rejected = true;
}

struct pg_connection *pg_connection_new(struct ox_loop *loop, const struct pg_libpq *pq, const char *const *keywords,
                                        const char *const *values, pg_step_fn then)
{
    struct pg_connection *c = ox_malloc(sizeof *c);
    c->pq = pq;
    ox_timer_init(&c->timer, loop, connection_tick);
    connection_begin(c, then);
    c->conn = pq->connectStartParams(keywords, values, 0);
    OX_ASSERT(c->conn);
    pq->setErrorVerbosity(c->conn, PQERRORS_VERBOSE);
    pq->setNoticeReceiver(c->conn, connection_noticed, c);
    if (connection_check(c, pq->status(c->conn) != CONNECTION_BAD))
        connection_watch(c, true);
    return c;
}

void pg_connection_free(struct pg_connection **connection)
{
    struct pg_connection *c = *connection;
    if (!c)
        return;
    *connection = NULL;
    c->pq->clear(c->result);
    c->pq->finish(c->conn);
    connection_unwatch(c);
    ox_timer_stop(&c->timer);
    ox_free(c);
}

void pg_connection_query(struct pg_connection *c, pg_step_fn then, const char *format, ...)
{
    struct ox_str sql = {0};
    va_list args;
    va_start(args, format);
    ox_str_addv(&sql, format, args);
    va_end(args);
    connection_begin(c, then);
    if (c->failure.err == OX_OK && connection_check(c, c->pq->sendQuery(c->conn, sql.data)))
        connection_flush(c);
    ox_str_fini(&sql);
}

void pg_connection_prepare(struct pg_connection *c, pg_step_fn then, const char *sql)
{
    connection_begin(c, then);
    if (c->failure.err == OX_OK && connection_check(c, c->pq->sendPrepare(c->conn, CONNECTION_STATEMENT, sql, 0, NULL)))
        connection_flush(c);
}

void pg_connection_call(struct pg_connection *c, pg_step_fn then, const char *sql, const struct ox_buf *parameters,
                        size_t count)
{
    const char *values[PG_PARAMETERS_MAX] = {0};
    int lengths[PG_PARAMETERS_MAX] = {0}, binary[PG_PARAMETERS_MAX] = {0};
    OX_ASSERT(count <= PG_PARAMETERS_MAX);
    for (size_t i = 0; i < count; i++) {
        values[i] = (const char *)parameters[i].data;
        lengths[i] = (int)parameters[i].len;
        binary[i] = 1;
    }
    connection_begin(c, then);
    if (c->failure.err != OX_OK)
        return;
    int sent = sql ? c->pq->sendQueryParams(c->conn, sql, (int)count, NULL, values, lengths, binary, 1)
                   : c->pq->sendQueryPrepared(c->conn, CONNECTION_STATEMENT, (int)count, values, lengths, binary, 1);
    if (connection_check(c, sent))
        connection_flush(c);
}

const char *pg_connection_text(const struct pg_connection *c, int column)
{
    const char *text = c->pq->getvalue(c->result, 0, column);
    return text ? text : "";
}

int64_t pg_connection_number(const struct pg_connection *c, int column)
{
    int64_t number;
    return ox_parse_i64(pg_connection_text(c, column), INT64_MIN, INT64_MAX, &number) == OX_OK ? number : 0;
}

struct ox_buf pg_connection_bytes(const struct pg_connection *c, int row, int column)
{
    const char *bytes = c->pq->getvalue(c->result, row, column);
    return ox_buf_static(bytes ? bytes : "", (size_t)c->pq->getlength(c->result, row, column));
}

int pg_connection_rows(const struct pg_connection *c)
{
    return c->pq->ntuples(c->result);
}
