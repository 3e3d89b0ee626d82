// fast_writes.h - follows the cluster's switch for fast writes, prepares PostgreSQL for them, and reports their state.
#ifndef OXBOWD_STORAGE_FAST_WRITES_H
#define OXBOWD_STORAGE_FAST_WRITES_H

#include "admin/rest/program.h"
#include "base/stats/metrics.h"
#include "io/seq.h"
#include "ledger/fast_writes.h"
#include "metastore/postgres/postgres.h"
#include "metastore/subtree.h"
#include "move/storage/buckets.h"

// The switch. Its value is "on" or "off". A missing node, or any other value, means off.
#define FAST_WRITES_PATH "/oxbow/fast-writes"

enum fast_state {
    FAST_OFF,
    FAST_UNUSED,   // on, but the cluster lacks PostgreSQL or a bucket
    FAST_CHECKING, // for the first result of the server's checks
    FAST_ACTIVE,
    FAST_FALLBACK, // appends wait for the bucket until the cause has gone
};

// Zero it, set the public members, and call fast_writes_open.
struct fast_writes {
    struct ox_meta *meta;            // public
    struct ox_meta *postgres;        // public: the store behind `meta` while that is a real PostgreSQL, otherwise NULL
    struct ox_storage *storage;      // public
    struct ox_metrics *metrics;      // public
    struct ox_pg_rows_policy policy; // public, except `wanted`
    struct ox_fast_writes shared;    // public, except `enabled`: for the buckets, which may outlive fast_writes_close

    // read-only, as of fast_writes_refresh
    bool is_on;
    enum fast_state state;
    const char *cause;     // a static word for what prevents them, or would do so if they were on; otherwise ""
    char *reason;          // the same as a sentence
    struct ox_str warning; // for the health check; empty if all is well

    // private
    struct subtree node;
    struct ox_seq seq;
    struct ox_op step, *opening, *closing;
    enum ox_err install_err;
    struct ox_metric active, fallback, rows, row_bytes, failures, by_rows, by_objects, throttled, pending;
};

// The value of the switch, which the caller owns.
struct ox_buf fast_writes_encode(bool is_on);
// Reads the switch, and makes one attempt to create the table of rows if that is needed. Errors: those of the read.
void fast_writes_open(struct fast_writes *f, struct ox_op *op);
// Stops following the switch. `f` may be zeroed, and no call of its port may be pending. Always finishes with OK.
void fast_writes_close(struct fast_writes *f, struct ox_op *op);
// Applies the switch and the public members, updates the metrics, and logs a new state. It also runs every second.
void fast_writes_refresh(struct fast_writes *f);
// Explains an error of ox_meta_pg_install_rows in a static sentence.
const char *fast_writes_explain_install(enum ox_err err);
// The requests of the REST API.
struct ox_admin_fast_writes fast_writes_port(struct fast_writes *f);

#endif
