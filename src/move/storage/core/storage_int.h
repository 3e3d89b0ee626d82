// storage_int.h - the state that all sub-folders share.
#ifndef MOVE_STORAGE_CORE_STORAGE_INT_H
#define MOVE_STORAGE_CORE_STORAGE_INT_H

#include "base/encoding/json.h"
#include "metastore/subtree.h"
#include "metastore/update.h"
#include "move/storage/core/references.h"
#include "move/storage/peers.h"

#define STORAGE_NAME_MAX 64
#define STORAGE_LIVE_BROKERS "/loadbalance/brokers"
#define STORAGE_JOINS "/oxbow/node-ids" // each broker that joins writes this node
#define STORAGE_JOINED_WHY "another broker has just joined, and it cannot use an embedded store; nothing has changed"
#define STORAGE_COLD_WHY "%s is the cold storage of %s: remove that rule with `oxbowctl storage untier` first"
#define STORAGE_TIERING_WHY "the cold tier is still moving ledgers to %s: see `oxbowctl storage tiers`"
#define STORAGE_REREAD_NS (10 * OX_SEC) // a watch is a hint: the directive is read again so often
#define STORAGE_RETRY_NS (1 * OX_SEC)   // after something that may pass
#define STORAGE_KEEP_FREE \
    (512u * 1024u * 1024u)        // of a place that copies go to (a quarter of a smaller one): for clients
#define STORAGE_FAILURES_MAX 1000 // kept with their reasons; the others are counted

// One registered place.
struct storage_place {
    char *name, *uri; // uri is canonical
    char identity[OX_IDENTITY_BYTES];
    char *status; // as its node says; a view, never read to decide anything
    json_t *raw; // its node with the fields that are unknown here; NULL: not recorded yet (the bootstrap place before activation)
    int64_t version;     // of its node; -1: not recorded
    uint32_t index;      // in the router
    uint32_t tier_moves; // ledgers that the cold tier is moving to it
    bool opened; // was open in this process: if it is not now, somebody closed it (close_client); a switch to it opens it again
    struct ox_str closed_why; // why the last attempt to open it has failed, or empty
    bool old_address;         // it is open here at an address that has been replaced since
    struct ox_metric active;  // bookie_cluster_active
    struct ox_metric data_ledgers, cursor_ledgers, schema_ledgers; // bookie_cluster_ledgers, as the last inventory has found
    struct ox_map_node by_name;
};

// The bootstrap record (records.h).
struct storage_bootstrap {
    char *name;
    char *identity; // or NULL: not known
    uint64_t recorded_ms;
    int64_t max_ledger; // largest id given out then; -1: not known
    bool handed_back;   // handedBack: a hand-back has replaced the first record
    bool inherited; // Pulsar may have served the topics; stored before a bootstrap place of Pulsar's is unregistered
};

// The directive as last read or written. version -1: there is none.
struct storage_directive {
    int64_t version, epoch;
    char *target, *previous, *origin, *switch_id; // previous NULL: not known
    uint64_t ts_ms;
    bool rollback; // a rollback wrote it, so another rollback changes nothing
    bool partial;  // epoch or switchId were not in the record (another program's): it is to be written again with them
    json_t *raw;   // the record with the fields that are unknown here
};

// The place that a namespace or a topic has for itself.
struct storage_target {
    char *key;       // "tenant/namespace", or the log's name
    char *name;      // as users write it
    uint32_t place;  // index in the router
    int64_t version; // of its node
    struct ox_map_node by_key;
};

enum storage_state {
    STORAGE_NONE,
    STORAGE_RUNNING,
    STORAGE_PAUSED,
    STORAGE_ABORTED,
    STORAGE_DONE,
    STORAGE_DONE_WITH_FAILURES
};

// Something that could not be moved.
struct storage_failure {
    char *topic, *cursor, *place; // cursor NULL: data
    int64_t ledger, entry;        // entry -1: none in particular
    char *reason;
    uint32_t tries;
    uint64_t at_ms;
    struct ox_link link; // in st->failures
};

// How far a stage is. Derived; a restart counts anew.
struct storage_progress {
    uint64_t done, total, failures;
    uint64_t bytes, bytes_total;
    uint64_t bytes_per_s;
    bool over;
};

struct storage_data;    // data.c and copy.c
struct storage_control; // control_int.h
struct storage_tier;    // tier_int.h

struct ox_storage {
    struct ox_storage_ports p;
    struct ox_ml_factory *factory;  // NULL until started
    struct ox_storage_peers *peers; // NULL: this broker is the only one
    struct subtree rounds;          // of the watch (switch/watch.c); a sync waits for the next one
    bool watching;                  // the watch has been started and not stopped
    uint64_t reopen_ns;             // when the watch may try to open closed places again; 0: at once
    struct ox_map places;           // struct storage_place by name
    struct ox_map targets;          // struct storage_target by key
    uint64_t targets_changes;       // counts them
    char *bootstrap;                // name; "default" before activation
    bool activated;
    const char *busy; // the verb that changes registry or directive now, or NULL
    struct storage_bootstrap bootstrap_record;
    bool interrupted; // entries without a bootstrap record: a registration was cut off
    struct storage_directive directive;
    struct ox_metric epoch;   // bookie_cluster_epoch
    bool superseded;          // the stages still run for an earlier directive
    enum storage_state state; // of the present switch
    bool move_data;           // its data stage was asked for
    const char *read_mode;    // static name
    uint64_t started_ms, finished_ms;
    int64_t header_version; // of the orchestrator's header; -1: none
    uint64_t bytes_per_s, ops_per_s;
    struct storage_progress writes, metadata, data;
    struct storage_progress schemas; // their ledgers, which `metadata` counts too
    uint32_t building, promoting;    // schemas in each step now
    struct storage_progress cleanup; // of the cleanups that are deleting now; total 0: none
    struct ox_list failures;         // struct storage_failure, oldest first
    uint64_t failures_dropped;
    bool stopping;
    struct ox_op *stop_op;
    uint32_t prechecks;              // running; each may have a canary ledger
    uint32_t calls;                  // in work
    struct storage_data *moving;     // data.c; NULL until first used
    struct ox_metric conflicts;      // migration_ledger_id_conflict_total: count each id that the target refused
    struct storage_control *control; // control half's private state (control_int.h)
    json_t *tiers;                   // the node of the tier rules (registry/tier_rules.h); NULL: there is none
    int64_t tiers_version;           // of that node
    uint64_t tiers_changes;          // by this broker, so that a read that began earlier is dropped
    struct storage_tier *tier;       // NULL until started
    void (*tiers_read)(struct ox_storage *st); // set by the tier: `tiers` has been read or written
    void (*call_ended)(struct ox_storage *st); // set by a stop, which waits for the calls
};

// ---- calls: how a verb is run, shared by both halves
// Begins c (answer and why empty); false (and answered) while the storage is not started yet, and when it is stopping.
bool storage_call_begin(struct ox_storage *st, struct ox_storage_call *c);
// Answers c with OK; take_answer may be NULL. storage_call_fail: with an error, whose sentence is formatted into c->why. c is the caller's again when its op is done.
void storage_call_answer(struct ox_storage *st, struct ox_storage_call *c, json_t *take_answer);
void storage_call_fail(struct ox_storage *st, struct ox_storage_call *c, enum ox_err err, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
// The registered place that a call names; NULL (and answered NO_PLACE) if there is none.
const struct storage_place *storage_call_place(struct ox_storage *st, struct ox_storage_call *c, const char *name);
// Its index in the router; false (and answered NOT_FOUND) if there is none.
bool storage_call_index(struct ox_storage *st, struct ox_storage_call *c, const char *name, uint32_t *ret);
// Takes the verb's turn; false (and answered CONFLICT) if another one is at work.
bool storage_turn_take(struct ox_storage *st, struct ox_storage_call *c, const char *verb);
void storage_turn_give(struct ox_storage *st);
// Asks the watch, if it runs, to read all records again soon.
void storage_reread(struct ox_storage *st);
// True if this broker is alone or the leader.
bool storage_leads(const struct ox_storage *st);
// True while background work may go on: RUNNING, not superseded, not stopping, and this broker leads.
bool storage_may_work(const struct ox_storage *st);

// A registered place, or NULL.
struct storage_place *storage_place_find(const struct ox_storage *st, const char *name);
// A place's capabilities. If it is not open here they follow from its URI.
struct ox_place_caps storage_caps(const struct ox_storage *st, const struct storage_place *p);
// True if only one broker can use the place.
static inline bool storage_is_embedded(const struct ox_storage *st, const struct storage_place *p)
{
    return !storage_caps(st, p).multi_broker;
}

// Bytes of a place that copies leave free for clients: some, and never less than what the place itself keeps.
static inline uint64_t storage_keep_free(const struct ox_capacity *has)
{
    return OX_MAX(OX_MIN(has->total / 4, (uint64_t)STORAGE_KEEP_FREE), has->reserve);
}

// True if a place is writable and has room for copies of this size. Bookies that report no size are assumed to have it.
static inline bool storage_has_room(const struct ox_capacity *has, uint64_t bytes)
{
    return has->writable && (has->total == 0 || has->available >= storage_keep_free(has) + bytes);
}

// ---- walk.c: one walk over all schemas and logs. Zero it and set the inputs.
// The callbacks may start jobs, which run beside the walk. The walk ends after its jobs.
struct data_walk {
    struct ox_op op; // Errors: those of the metadata store, SHUTDOWN, and the first that a callback or a job has met
    struct ox_storage *st;
    struct ox_ml_factory *factory; // in, before the storage is started; otherwise NULL
    // In, or NULL: gets the result of each step.
    void (*visit)(void *ctx, const struct ox_ml_walk *w);
    // In, or NULL: then gets each ledger of that step.
    void (*each)(void *ctx, const struct ox_ml_walk *w, const struct ox_ml_found *f);
    // In, or NULL: gets the error of a step, which is then repeated after a pause and does not end the walk.
    void (*failed)(void *ctx, enum ox_err err);
    bool (*go_on)(void *ctx); // in, or NULL: false ends the walk without an error
    void *ctx;                // in
    const uint32_t *jobs_max; // in, or NULL for a default: the walk pauses while so many jobs are running
    bool complete;            // result: the walk has reached the last log
    uint64_t unmeasured;      // result: ledgers whose size data_walk_measure could not get
    enum ox_err err;          // read-only: the first error so far
    struct ox_ml_walk walk;   // private
    size_t left;              // private: ledgers of the step that `each` has not got yet
    struct ox_seq seq;        // private
    uint32_t jobs;            // private: running
    struct ox_list waiter;    // private: the sequence, while it waits for one of them
    const char *silent;       // private: name of a place that did not answer a probe
};
// Starts; op must be initialised. Ends with SHUTDOWN when the storage is stopping.
void data_walk_start(struct data_walk *w, bool cursors);
// Ends the walk with this error, unless it is OK or an earlier one came first.
void data_walk_fail(struct data_walk *w, enum ox_err err);
// Counts a job that a callback has started.
void data_walk_job_begin(struct data_walk *w);
// Reports the end of such a job. An error ends the walk.
void data_walk_job_end(struct data_walk *w, enum ox_err err);
// A job that opens a ledger read-only.
struct data_probe {
    struct ox_ledger_open open; // result; the handle is released after the callback
    struct data_walk *walk;
    char *log;
    struct ox_location where;
    enum ox_err (*done)(const struct data_probe *p); // an error ends the walk
    void *ctx;
};
// Starts a probe, from within a callback.
void data_walk_probe(struct data_walk *w, struct ox_location where, const struct ox_kv *expected,
                     enum ox_err (*done)(const struct data_probe *p), void *ctx);
// From within a callback: adds a ledger's size to *sum before the walk ends. If the record has no size, the place is
// asked.
void data_walk_measure(struct data_walk *w, const struct ox_ml_found *f, uint64_t *sum);
// True for a ledger that was made after the bootstrap and whose record does not say where it is: it may be in any place, and must not be deleted from any.
bool storage_lost_stamp(const struct ox_storage *st, const struct ox_ml_found *f);

// ---- failures.c
// Notes (or counts once more) something that could not be moved; forgets it again when it could.
void storage_failure_note(struct ox_storage *st, const char *topic, const char *cursor, const char *place,
                          int64_t ledger, int64_t entry, const char *reason);
void storage_failure_clear(struct ox_storage *st, const char *topic, const char *cursor, int64_t ledger);
void storage_failures_clear(struct ox_storage *st);
json_t *storage_failures_json(const struct ox_storage *st);
// How many are noted, those beyond the list's end too.
uint64_t storage_failures_count(const struct ox_storage *st);

// ---- nodes.c: metadata calls of a sequence. Each frees the path, and the step that calls it returns OX_WAIT.

// A path below <root>, printf-like, to be freed.
char *storage_path(const struct ox_storage *st, const char *format, ...) __attribute__((format(printf, 2, 3)));
// Reads a node.
void storage_read(struct ox_storage *st, struct ox_seq *s, struct ox_meta_get *get, char *give_path);
// Lists a node's children.
void storage_list(struct ox_storage *st, struct ox_seq *s, struct ox_meta_children *children, char *give_path);
// Deletes a node, whatever its version.
void storage_remove(struct ox_storage *st, struct ox_seq *s, struct ox_meta_del *del, char *give_path);

// ---- put.c: writes whose outcome is always known in the end. They are used like the calls of nodes.c.

// An unknown outcome is settled, and a store that cannot be reached is tried again once a second for half a minute (not
// while stopping).
struct storage_put {
    struct ox_op op;
    int64_t version; // result of a put or an update
    // In, if it has a path: a check that is atomic with a put. If it fails, the error is CONFLICT.
    struct ox_meta_step guard;
    struct ox_meta_update update; // what the change of storage_update gets
    // private
    ox_meta_change_fn change;
    struct ox_meta_step steps[2];
    struct ox_meta_multi multi;
    struct ox_storage *st;
    char *path;
    enum ox_err err;
    uint32_t tries;
    struct ox_seq seq;
    struct ox_meta_get get;
};
// A put at an expected version (or OX_META_ABSENT). OK: the node holds these bytes (also if it did already), `version`
// is its version. BAD_VERSION: the node holds something else.
void storage_put(struct ox_storage *st, struct ox_seq *s, struct storage_put *p, char *give_path,
                 struct ox_buf give_value, int64_t expected);
// A delete at an expected version. Errors: NOT_FOUND, BAD_VERSION.
void storage_delete(struct ox_storage *st, struct ox_seq *s, struct storage_put *p, char *give_path, int64_t expected);
// Like ox_meta_update.
void storage_update(struct ox_storage *st, struct ox_seq *s, struct storage_put *p, char *give_path, ox_meta_change_fn change);

#endif
