// libpq.h - for this folder: libpq, loaded on first use, and the meaning of its errors.
//
// Linking it would add some 20 libraries to every broker, also to those that do not use PostgreSQL.
#ifndef METASTORE_POSTGRES_LIBPQ_H
#define METASTORE_POSTGRES_LIBPQ_H

#include <libpq-fe.h>

#include "base/str.h"

#define PG_PASSFILE_COPY_PREFIX "/proc/self/fd/" // see password.h

// clang-format off
#define PG_LIBPQ_FUNCTIONS(X) \
    X(conninfoParse) X(conninfo) X(conninfoFree) X(freemem) X(connectStartParams) X(connectPoll) X(finish) X(status) \
    X(socket) X(backendPID) X(serverVersion) X(errorMessage) X(connectionNeedsPassword) X(setErrorVerbosity) \
    X(setNoticeReceiver) X(setnonblocking) X(sendQuery) X(sendQueryParams) X(flush) X(consumeInput) X(isBusy) \
    X(notifies) X(getResult) X(resultStatus) X(resultErrorField) X(getvalue) X(getlength) X(clear) \
    X(sendPrepare) X(sendQueryPrepared) X(ntuples)
// clang-format on

// The library's functions, without their prefix.
struct pg_libpq {
#define OX_X(name) __typeof__(PQ##name) *(name);
    PG_LIBPQ_FUNCTIONS(OX_X)
#undef OX_X
};

// Why a connection or an attempt has ended.
struct pg_failure {
    enum ox_err err; // as for ox_meta_pg_open, where TIMEOUT is anything that waiting may cure; CONFLICT: lost commits
    bool rejected;   // the query in flight is known to have had no effect
    bool is_disk_full;
    char text[512]; // one line of UTF-8 without double quotes or secrets
};

// Loads the library for good. Returns false if that fails, and appends the cause to `why`.
bool pg_libpq_load(struct pg_libpq *pq, struct ox_str *why);
// Returns the value of a connection parameter, or "".
const char *pg_libpq_option(const PQconninfoOption *options, const char *keyword);

// Returns a failure with the first line of this text.
struct pg_failure pg_failure_of(enum ox_err err, const char *format, ...) __attribute__((format(printf, 2, 3)));
// Returns a higher number for a failure that says more about why no server can be used.
int pg_failure_rank(const struct pg_failure *failure);
// Explains why a connection has failed or could not be established.
struct pg_failure pg_failure_of_connection(const struct pg_libpq *pq, PGconn *conn);
// Explains the error that a query has returned.
struct pg_failure pg_failure_of_result(const struct pg_libpq *pq, PGconn *conn, const PGresult *result);

#endif
