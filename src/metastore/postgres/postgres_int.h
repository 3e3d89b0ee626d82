// postgres_int.h - what the files of this folder share.
#ifndef METASTORE_POSTGRES_POSTGRES_INT_H
#define METASTORE_POSTGRES_POSTGRES_INT_H

#include "metastore/cache.h"
#include "metastore/postgres/batch.h"
#include "metastore/postgres/connection.h"
#include "metastore/postgres/password.h"
#include "metastore/postgres/postgres.h"
#include "metastore/postgres/rows_int.h"
#include "metastore/postgres/url.h"

// Stored by 0.3.0: the first edition, which stays until the routines' owner connects.
enum { PG_EDITION_FIRST = 0, PG_EDITION = 5 }; // of routines.sql
#define PG_REPLACE_TEXT \
    ", and this role may not replace them; start one broker as their owner, with CREATE on the schema"
#define PG_FIRST_EDITION_TEXT                                                                            \
    "the PostgreSQL schema has the first edition of the routines, which cannot recover from a failover " \
    "automatically" PG_REPLACE_TEXT
#define PG_OLD_EDITION_TEXT "the PostgreSQL schema has the routines of an earlier release" PG_REPLACE_TEXT

// One host of the URL, and the attempt to use it.
struct pg_host {
    struct pg_store *pg;
    char *name, *address, *port; // libpq's host, hostaddr and port; each may be ""
    struct ox_posix_resolve resolve;
    struct pg_password password;      // during an attempt
    struct pg_connection *connection; // during an attempt
    struct pg_connection *twin;       // a second connection, while a proxy is being examined
    int64_t backend;                  // the server process that answered the attempt's first query
    int64_t rows_schema;              // PG_ROWS_*, from prepare.sql
    unsigned probes;                  // that the proxy has passed
    bool waits_for_standby;           // this attempt has found the server's commits waiting for one
    uint64_t retry_ns;                // no attempt starts before this time
    size_t failures;                  // in this search
    struct pg_failure failure;        // the last of them, or a more significant one at another of its addresses
};

// The search for the primary, which tries all hosts at once.
struct pg_search {
    PQconninfoOption *options;
    struct pg_host *hosts;
    size_t count;
    uint64_t silence_max_ns; // of a host that is not yet known to be a primary
    uint64_t dial_max_ns;    // of an address that has not accepted the TCP connection
    char user_timeout[16];   // the default of libpq's tcp_user_timeout
    uint64_t attachments;    // attempts that got as far as oxbow_attach
    int64_t timeline;        // of the last primary
    bool active;
};

// A point in the history of the nodes. See oxbow_history in schema.sql.
struct pg_position {
    int64_t revision; // -1 before the first connection
    int64_t token;
};

struct pg_calls {
    struct ox_list sent;    // struct ox_meta_request: the batch in flight
    struct ox_list waiting; // the later ones; one whose `err` is set only waits for its turn to be answered
    uint64_t sent_ns;
    unsigned lost_batches; // in a row
    int64_t announced;     // the highest revision that was notified since the last batch was sent
};

// What this connection has observed of all sessions.
struct pg_sessions {
    struct ox_map observed;
    uint64_t surveyed_ns;
    uint64_t expiry_ns;  // when the next of them times out, or 0
    uint64_t checked_ns; // when it last saw their locks
    bool is_urgent;      // the next survey is due at once
    uint64_t spare_id;   // for this store's next session
};

// See view.c.
struct pg_view {
    struct pg_channel channel;
    struct ox_meta_request *request; // that waits for a page, or NULL
    bool is_declared;                // the channel has the cursor
    struct ox_str unsent;            // the beginning of a node
};

enum pg_state {
    PG_OPENING,   // waits for the first connection
    PG_SURVEYING, // the open of a restore waits for the sessions of stopped brokers to expire
    PG_OPEN,      // serves calls
    PG_DRAINING,  // the close waits for the earlier calls
    PG_ENDING,    // the close waits for the end of the session
    PG_CLOSED,    // the close or the failed open waits for name lookups
};

struct pg_store {
    struct ox_meta_store store;
    enum pg_state state;
    struct ox_meta_pg_config config;
    struct pg_url url;
    struct pg_libpq pq;
    struct pg_search search;
    struct pg_connection *connection; // that has the session, or NULL
    struct pg_position seen;          // covers everything that callers have been told
    struct pg_calls calls;
    struct pg_sessions sessions;
    struct pg_rows rows;
    struct pg_view view;
    struct ox_meta_cache cache;
    char *warning;
    struct ox_turn_hook pump;
    struct ox_timer tick;
    uint64_t wait_until_ns; // without a connection: the end of the open, or of the grace period
    struct {
        struct ox_op *op; // until PG_OPEN
        struct ox_meta **ret;
        enum ox_err err;
    } open;
    struct ox_meta_request *closing;
};

// ---- store.c

// Schedules sending and the connection's upkeep for the end of this loop iteration.
void pg_wake(struct pg_store *pg);
// Returns after how much silence a connection is given up.
uint64_t pg_store_silence_ns(const struct pg_store *pg);
// Takes the host's connection, which holds the result of oxbow_attach, in place of the current one.
void pg_store_connected(struct pg_store *pg, struct pg_host *host);
// Drops the current connection. The owner is the store.
void pg_store_disconnected(void *owner, const struct pg_failure *failure);
// An attempt has ended with host->failure.
void pg_store_attempt_failed(struct pg_store *pg, const struct pg_host *host);
// Sets the store's warning to a copy of the text. An empty text removes it.
void pg_store_warn(struct pg_store *pg, const char *text, size_t len);

// ---- search.c

// Reads the hosts from the URL. Returns false if the URL cannot be used, and appends the cause to `why`.
bool pg_search_init(struct pg_store *pg, struct ox_str *why);
// Frees a search that is zeroed, or stopped and not resolving.
void pg_search_fini(struct pg_store *pg);
// Starts the attempts that are due.
void pg_search_advance(struct pg_store *pg);
// Abandons all attempts and forgets their failures.
void pg_search_stop(struct pg_search *search);
// Returns true while a name lookup is in flight. Its end wakes the store.
bool pg_search_is_resolving(const struct pg_search *search);
// Returns true if every address has failed for a reason that a short wait will not cure.
bool pg_search_is_exhausted(const struct pg_search *search);
// Appends a sentence with the failure of each host, and returns the most significant error.
enum ox_err pg_search_explain(const struct pg_search *search, struct ox_str *why);

// ---- attempt.c

// Connects to the host, examines it and attaches the session. pg_store_connected or pg_store_attempt_failed follows.
void pg_attempt_start(struct pg_host *host);
// Only starts a connection to the host's address, with its password. The owner is the host, unless the caller changes it.
struct pg_connection *pg_attempt_connect(struct pg_host *host, pg_step_fn then);
// Closes the attempt's connections, if it has any.
void pg_attempt_stop(struct pg_host *host);

// ---- calls.c

// Sends the next batch on an idle connection, if there is anything to ask.
void pg_calls_send(struct pg_store *pg);
// The batch in flight will not be answered. `rejected` is as in struct pg_failure.
void pg_calls_interrupt(struct pg_calls *calls, bool rejected);
// Answers all calls, with `err` unless they have an outcome. None may be in flight.
void pg_calls_fail(struct pg_calls *calls, enum ox_err err);
// Fails the waiting writes of storages' generations with DISCONNECTED. No call may be in flight.
void pg_calls_fail_generations(struct pg_calls *calls);
// The connection's callback for notifications. The owner is the store.
void pg_calls_notified(void *owner, const char *payload);

// ---- view.c

// Takes a request for a page of a view.
void pg_view_submit(struct pg_store *pg, struct ox_meta_request *give_request);
// Sends what that request needs, or fails it if the store cannot serve.
void pg_view_advance(struct pg_store *pg);
// Ends the view, and fails its request.
void pg_view_interrupt(struct pg_view *view);

// ---- sessions.c

// Returns the time between two renewals of this store's session.
uint64_t pg_sessions_interval_ns(const struct pg_store *pg);
// Asks on the idle connection whether another broker's lock has become free, if that is due. Returns true if it asks.
bool pg_sessions_check_locks(struct pg_store *pg);
// Adds the steps that are due: the ends of sessions that have timed out, and the survey.
void pg_sessions_add_steps(struct pg_store *pg, struct pg_batch *batch);
// Takes the result of a survey from the rest of a reply, if it has one.
void pg_sessions_observe(struct pg_store *pg, struct ox_buf reply);
// Returns true if this connection has seen every session being renewed.
bool pg_sessions_are_alive(const struct pg_sessions *sessions);
// Forgets all observations, which gives every session a full timeout.
void pg_sessions_forget(struct pg_sessions *sessions);

static inline struct ox_loop *pg_loop(const struct pg_store *pg)
{
    return pg->store.base.loop;
}

#endif
