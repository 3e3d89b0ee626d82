// connection.h - for this folder: one non-blocking connection, which runs one query at a time.
//
// Callbacks come from the loop, never from inside a call, and may free the connection. Every error is final. A query
// is never canceled, because canceling a commit makes it visible before the standby has it.
#ifndef METASTORE_POSTGRES_CONNECTION_H
#define METASTORE_POSTGRES_CONNECTION_H

#include "io/posix/posix.h"
#include "metastore/postgres/libpq.h"

#define PG_PARAMETERS_MAX 12u

typedef void (*pg_step_fn)(void *owner);

struct pg_connection {
    void *owner;                                                   // public
    void (*failed)(void *owner, const struct pg_failure *failure); // public: must free the connection
    void (*notified)(void *owner, const char *payload);            // public, or NULL: must not free it
    uint64_t silence_max_ns;                                       // public: a longer silence is a failure
    uint64_t dial_max_ns;                                          // public: likewise, until TCP has connected
    uint64_t number;                                               // public: rises with each attempt to attach
    int64_t edition;                                               // public: of the server's routines
    bool trusts_failover, allows_single_copy;                      // public: its settings oxbow.* of these names
    char server[48];                                               // public: identifies the server's process, or ""

    uint64_t silence_ns; // read-only: how long this process has been running and waiting for the server
    pg_step_fn then;     // read-only: NULL unless the connection is waiting for the server
    PGconn *conn;        // read-only

    // private
    const struct pg_libpq *pq;
    bool established;
    int fd; // a duplicate of the socket while `poll` is set, because libpq closes its own without notice
    struct ox_posix_watch *poll;
    struct ox_timer timer;
    PGresult *result;
    struct pg_failure failure;
};

// Starts connecting to one address, with parameters as for PQconnectStartParams. The caller sets the public members.
struct pg_connection *pg_connection_new(struct ox_loop *loop, const struct pg_libpq *pq, const char *const *keywords,
                                        const char *const *values, pg_step_fn then);
// Closes *connection unless it is NULL, and sets it to NULL. A query in flight may still take effect.
void pg_connection_free(struct pg_connection **connection);
// Runs statements in one transaction. The result is that of the last one, as text.
void pg_connection_query(struct pg_connection *c, pg_step_fn then, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
// Prepares a statement. A connection can have only one.
void pg_connection_prepare(struct pg_connection *c, pg_step_fn then, const char *sql);
// Runs one statement, or the prepared one if `sql` is NULL. The parameters are copied. They and the result are binary.
void pg_connection_call(struct pg_connection *c, pg_step_fn then, const char *sql, const struct ox_buf *parameters,
                        size_t count);
// Returns a column of the result's first row, or "". It is borrowed until the next query.
const char *pg_connection_text(const struct pg_connection *c, int column);
// Returns such a column as a number, or 0.
int64_t pg_connection_number(const struct pg_connection *c, int column);
// Returns any field of the result as bytes, borrowed likewise.
struct ox_buf pg_connection_bytes(const struct pg_connection *c, int row, int column);
// Returns how many rows the result has.
int pg_connection_rows(const struct pg_connection *c);

#endif
