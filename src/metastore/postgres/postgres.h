// postgres.h - the metadata store in a PostgreSQL database.
//
// It implements metastore.h, with these additions:
// - Calls take effect and are answered in call order.
// - After a lost connection, calls wait for the next one. Once the grace period is over they fail with DISCONNECTED.
//   A waiting put below /oxbow/stores/ fails likewise if the next server may have been promoted.
// - A write that was in flight fails with UNKNOWN_OUTCOME. Any later read shows whether it took effect.
// - A write that succeeds, even one that only checks, has renewed the session on the primary.
// - After an expiry the store starts a new session by itself: listeners see EXPIRED, then CONNECTED.
// - A primary that lacks a commit which this store has made or read makes the session STALE, and is not used.
//   The other sessions then become STALE too, and opens fail, until the metadata has been restored.
// - A session expires once another store has been connected for its whole timeout without seeing it renewed.
//   One that has the node /loadbalance/brokers/HOST:PORT expires early if it has no connection and that port is closed.
// - A server that the open would refuse is not used later either. The store is then DISCONNECTED, and `warning` in
//   struct ox_meta names the cause. While it is connected, `warning` names a set-up in which a failover can lose commits,
//   or whatever keeps the server from vacuuming.
//
// A URL is one of libpq's: postgresql://[USER[:PASSWORD]@]HOST[:PORT][,HOST[:PORT]...][/DATABASE][?NAME=VALUE&...].
// The additional parameter schema=NAME (default "oxbow") selects the schema that holds the tables, and
// allow_fsync_off=true accepts a server with fsync=off. password.h lists the sources of the password.
#ifndef METASTORE_POSTGRES_POSTGRES_H
#define METASTORE_POSTGRES_POSTGRES_H

#include "base/str.h"
#include "metastore/doubt.h"

struct ox_meta_pg_config {
    const char *url;
    uint32_t session_timeout_ms; // 0: 30 s
    uint32_t grace_ms;           // how long after a lost connection calls still wait; 0: 10 s
    uint32_t open_ms;            // how long the open waits for slow, silent or starting servers; at least 10 s
    const bool *canceled;        // NULL, or once true ends the open within a second; borrowed like `why`
    // The open accepts a server that has lost commits, and waits until every other session has been renewed or has
    // expired. Once this store has written the node /oxbow/restored, other opens accept the server again.
    bool restoring;
    // Overrides `restoring`. The open accepts any doubt, waits for no other session, and never creates tables. Only
    // ox_meta_recover and a write of /oxbow/restored set or clear a doubt. The open fails with CONFLICT if the
    // tables are missing, or if this role may not replace the first edition of the routines.
    bool recovering;
    // NULL, or called at each reconnection. It returns true if the caller would notice by other means that another
    // broker's commits are lost. A promoted server is then trusted if it has all that this store has seen.
    // Otherwise every session must reconnect before it ends.
    bool (*has_evidence)(void *ctx);
    void *ctx;
    // 0, or the session_id of a process that has ended. The open ends that session and deletes its ephemeral nodes.
    uint64_t predecessor;
    struct ox_str *why; // NULL, or receives the cause of a failure, without secrets; borrowed until the open is done
};

// Returns true if the URL starts with postgresql:// or postgres://.
bool ox_meta_pg_is_url(const char *url);
// Returns NULL if the URL is well formed, else the reason as static text. Only the open checks libpq's parameters.
const char *ox_meta_pg_url_check(const char *url);
// Returns the URL without its passwords, to be freed. The result is a usable URL if the argument is one. Of a malformed
// PostgreSQL URL only the scheme remains. A URL of another kind is copied unchanged.
char *ox_meta_pg_url_dup_public(const char *url);
// Returns only where the tables are, as HOST:PORT,HOST:PORT/DATABASE?schema=NAME, or "" if the URL is malformed. The
// caller frees it.
char *ox_meta_pg_url_dup_address(const char *url);

// Connects to the primary among the URL's hosts, creates the schema and its tables if they are missing, and starts a
// session. The loop must come from ox_posix_loop_new. The configuration is copied, and *ret is set before op finishes
// with OK. Close the store with ox_meta_close.
// Errors that may pass: CONNECTION_REFUSED (also if every server is read-only), TIMEOUT (after `open_ms`),
// INVALID (URL, unknown host). Errors that need the operator: ACCESS (login, certificate, missing database or
// privilege), UNSUPPORTED (transaction pooler, unsafe server setting, newer tables, no libpq), CONFLICT (see enum
// ox_doubt). Also CANCELED.
void ox_meta_pg_open(struct ox_loop *loop, struct ox_op *op, const struct ox_meta_pg_config *config, struct ox_meta **ret);

// The following calls are about rows (metastore/rows.h). `meta` must come from ox_meta_pg_open.

// Creates the table of rows and raises the format to 2. It is one transaction, in call order, and does nothing if both
// are done. Errors: those of a get, ACCESS (the role needs CREATE on the schema and UPDATE on oxbow_format),
// UNSUPPORTED (the first edition of the routines).
void ox_meta_pg_install_rows(struct ox_meta *meta, struct ox_op *op);
// Returns true if that has been done, as of the open or the last answered call. Loading an older dump undoes it.
bool ox_meta_pg_has_rows(struct ox_meta *meta);

// What the operator has decided about rows and standbys. All is false at first.
struct ox_pg_rows_policy {
    bool wanted;
    bool trusts_failover;    // only a standby with every commit is ever promoted
    bool allows_no_standby;  // rows go on while commits wait for no standby
    bool allows_single_copy; // a promoted server without a standby gives no warning
};
// Only while rows are `wanted` and installed does the store keep two more connections, check the server and accept
// appends.
void ox_meta_pg_configure_rows(struct ox_meta *meta, struct ox_pg_rows_policy policy);

#endif
