// rows_int.h - for this folder: the state behind metastore/rows.h.
#ifndef METASTORE_POSTGRES_ROWS_INT_H
#define METASTORE_POSTGRES_ROWS_INT_H

#include "metastore/postgres/connection.h"
#include "metastore/postgres/password.h"
#include "metastore/postgres/postgres.h"
#include "metastore/rows.h"

struct pg_store;
struct pg_host;

// Flags for what the schema has. See oxbow_changes_since.
enum { PG_ROWS_TABLE = 1, PG_ROWS_FORMAT = 2, PG_ROWS_INSTALLED = PG_ROWS_TABLE | PG_ROWS_FORMAT };

// An additional connection to the server that has the session, and its calls.
struct pg_channel {
    struct pg_store *pg;
    void (*failed)(void *channel, const struct pg_failure *failure); // must close the channel
    const char *statement;                                           // NULL, or prepared for pg_connection_call
    uint64_t silence_max_ns;
    struct pg_connection *connection; // or NULL
    struct pg_password password;
    struct ox_list waiting, sent; // struct ox_rows_call
    uint64_t sent_ns, failed_ns;
};

enum pg_obstacle {
    PG_NO_OBSTACLE,
    PG_ASYNC_STANDBY,
    PG_PUBLICATION,
    PG_TABLE_SIZE,
    PG_SLOT_LAG,
    PG_ARCHIVE,
    PG_CONNECTIONS,
    PG_DISK_FULL,
    PG_CHECK_FAILED,
    PG_DATABASE_ERROR,
};

struct pg_guards {
    struct ox_pg_rows_policy policy;
    enum pg_obstacle obstacle;
    char *why;
    uint64_t hold_until_ns;   // only a later check ends the obstacle
    uint64_t checked_ns;      // when the last answered check was sent; 0 if this server has had none
    uint64_t check_took_ns;   // how long a query takes that commits nothing
    char *doubt, *durability; // from that check; see rows.sql
    uint32_t table_id;        // likewise
    unsigned pressure;        // rises with slow commits of the session, and falls with quick ones
    bool is_slow;
};

struct pg_rows {
    int64_t schema;             // PG_ROWS_*, as of the session's last reply
    const struct pg_host *host; // of the session's connection
    char *address;              // likewise; a search may resolve the host to another one
    struct pg_channel appends;
    char *durability;         // that the append in flight relies on
    struct pg_channel upkeep; // reads, trims, vacuums and checks
    unsigned failures;        // of `upkeep`, since it has answered a call
    int64_t trimmed;          // pieces, since the last vacuum
    uint64_t vacuum_after_ns;
    struct pg_guards guards;
};

// ---- channel.c

// Returns true if the channel can take a query. Otherwise it connects if it may, and wakes the store when it is done.
bool pg_channel_acquire(struct pg_channel *channel);
// Returns true if the channel is connected and set up, even if it is busy.
bool pg_channel_is_open(const struct pg_channel *channel);
// Drops the connection, if there is one. The calls stay in their lists.
void pg_channel_close(struct pg_channel *channel);

// ---- guards.c

// Returns true while the server should be checked regularly.
bool pg_guards_are_active(const struct pg_store *pg);
// Returns true if the next check should be sent.
bool pg_guards_are_due(const struct pg_store *pg);
// Sends a check on the upkeep channel, which the caller has acquired.
void pg_guards_check(struct pg_store *pg);
// Raises the obstacle that corresponds to the failure of a channel.
void pg_guards_note_failure(struct pg_store *pg, const struct pg_failure *failure);
// Takes the time that a renewal of the session has needed.
void pg_guards_note_commit(struct pg_guards *guards, uint64_t took_ns);
// Returns the advice, but without regard to whether the channel for appends is open.
struct ox_rows_advice pg_guards_advise(const struct pg_store *pg);
// Implements ox_meta_rows_advice.
struct ox_rows_advice pg_rows_advice(struct ox_meta *meta);

// ---- rows.c

// Prepares the zeroed member `rows`.
void pg_rows_init(struct pg_store *pg);
// Frees it. pg_rows_advance must have run since the store began to close.
void pg_rows_fini(struct pg_rows *rows);
// The session has a new connection to this host.
void pg_rows_connected(struct pg_store *pg, const struct pg_host *host);
// The session has lost its connection. Appends fail, and the other calls wait for the next one.
void pg_rows_disconnected(struct pg_rows *rows);
// Sends what is due, opens and closes the channels, and fails the calls that cannot be served.
void pg_rows_advance(struct pg_store *pg);
// Implements ox_meta_rows.
void pg_rows_submit(struct ox_meta *meta, struct ox_rows_call *call);

#endif
