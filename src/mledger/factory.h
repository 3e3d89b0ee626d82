// factory.h - what all managed ledgers of a process share: stores, router, entry cache, settings, counters.
#ifndef MLEDGER_FACTORY_H
#define MLEDGER_FACTORY_H

#include "base/limits.h"
#include "base/map.h"
#include "base/stats/metrics.h"
#include "io/gate.h"
#include "io/net/egress.h"
#include "io/seq.h"
#include "ledger/router.h"
#include "metastore/metastore.h"
#include "mledger/cache/cache.h"

struct ml_follow;

// Settings; the names in comments are the configuration keys. ox_ml_settings_init gives Pulsar's defaults.
struct ox_ml_settings {
    uint64_t ledger_entries_max; // managedLedgerMaxEntriesPerLedger; 0: not set (history.h)
    uint64_t ledger_bytes_max;   // managedLedgerMaxSizePerLedgerMbytes, in bytes; 0: not set
    uint64_t rollover_ns_min; // managedLedgerMinLedgerRolloverTimeMinutes 10: not rolled by count or size before this age
    uint64_t rollover_ns_max; // managedLedgerMaxLedgerRolloverTimeMinutes (plus 0 to 5 % drawn per topic); 0: not set
    int64_t retention_ms;     // defaultRetentionTimeInMinutes 0; -1 = without limit
    int64_t retention_bytes;  // defaultRetentionSizeInMB 0; -1 = without limit
    uint64_t trim_delay_ns; // managedLedgerTrimDelaySeconds 30 (here 0): a consumed ledger goes no sooner than so long after it was sealed
    uint64_t cursor_entries_max;       // managedLedgerCursorMaxEntriesPerLedger 50000
    uint64_t cursor_rollover_ns;       // managedLedgerCursorRolloverTimeInSeconds 14400
    uint32_t ranges_persisted_max;     // managedLedgerMaxUnackedRangesToPersist: all
    uint32_t ranges_in_node_max;       // managedLedgerMaxUnackedRangesToPersistInMetadataStore 1000
    uint32_t batch_sets_persisted_max; // managedLedgerMaxBatchDeletedIndexToPersist 100000
    uint64_t mark_delete_interval_ns; // 1 / managedLedgerDefaultMarkDeleteRateLimit (1.0 per second): acks without a request
    uint64_t ack_flush_ns;            // 10 ms: the longest wait of an ack with a request id for others to join it
    uint32_t ack_flush_count;         // 1000: so many waiting acks are flushed at once
    bool broker_entry_metadata;       // brokerEntryMetadataInterceptors: timestamp and index before each entry
    bool skip_unrecoverable; // autoSkipNonRecoverableData false: lost or damaged ledgers and entries become gaps. Only this module reads it
    bool guarded_records; // pulsarCompatibleRecords=guarded (default): records that Pulsar would misread are written so that it refuses them
    int64_t unstamped_max; // largest id of a ledger that may be unstamped (the bootstrap record's maxLedgerId); above it somebody has lost a stamp: nobody knows the place. INT64_MAX: not known
    bool stamps; // true from right before the bootstrap record is written: ledgers' places are written into records
    uint64_t away_read_ns; // bookieClusterSwitch.oldLedgerReadTimeoutMs 5000, in ns: a read of another place than the active one ends with TIMEOUT then
    uint32_t follow_max; // bookieClusterSwitch.migrationConcurrency 16: rollovers at once when the active place has changed
};
// Fills in the defaults.
void ox_ml_settings_init(struct ox_ml_settings *s);

struct json_t;
struct ox_ml_property;
struct ox_mledger;

// Which logs this broker owns, where several brokers share the metadata. The answers keep brokers from fencing each
// other. They may be stale, so data safety rests on compare-and-set alone.
struct ox_ml_owners {
    // True if this broker may change the log's nodes now.
    bool (*owns)(struct ox_ml_owners *o, const char *log);
    // Work is waiting for the log's owner: assigns one in the background if it has none.
    void (*assign)(struct ox_ml_owners *o, const char *log);
};

// One per shard. Zero it, set the public members, then ox_ml_factory_init.
struct ox_ml_factory {
    // public: index of the place where a log's new ledgers are made; NULL: the router's active one, for all
    uint32_t (*target)(void *ctx, const char *log);
    // public: true if a rollback of the last switch would return to this place, and its window is open. NULL: never.
    bool (*is_rollback_place)(void *ctx, uint32_t place);
    // public: the name of the cold storage that a tier rule gives a log, or NULL. The function may be NULL too.
    const char *(*cold_place)(void *ctx, const char *log);
    // public: removes the tier rules of a log or namespace that is being deleted; it begins op. NULL: there are none.
    void (*forget_tier)(void *ctx, struct ox_op *op, const char *name);
    // public: the tier rule of exactly this log or namespace, borrowed, or NULL. The function is set with forget_tier.
    struct json_t *(*find_tier)(void *ctx, const char *name);
    // public: stores such a rule, which is copied; it begins op. Likewise.
    void (*restore_tier)(void *ctx, struct ox_op *op, const char *name, const struct json_t *rule);
    void *target_ctx; // public: of these six

    // public: unloads the topic of an open log, by the log's name. With `checkpoint`, the topic first writes the state
    // that it has in memory. NULL: nobody can.
    void (*unload)(void *ctx, struct ox_op *op, const char *log, bool checkpoint);
    void *unload_ctx; // public: of unload

    struct ox_ml_owners *owners; // public; NULL: this broker is the only one
    void (*rewrite)(struct ox_mledger *ml, struct ox_ml_property *p, const char *cursor); // private: ml_node_rewrite
    bool (*discard_late)(struct ox_mledger *ml, struct ox_location where); // private: ml_chain_discard_late

    const bool *guest; // public: points to true while Pulsar's brokers run on the same metadata; may be NULL

    uint32_t pulsar_place; // public: records that point elsewhere are guarded; 0 unless this process has handed back
    struct ox_create_journal journal; // private: writes create intents for the router
    struct ox_map hosts;              // private: the known hosts of record logs, by log (hosted.h)
    struct ox_map held_intents;       // private: intents whose create or compare-and-set is in flight, by path
    struct ox_map transactions;       // private: Pulsar's transaction state, by namespace

    struct ox_loop *loop;           // public
    struct ox_log *log;             // public
    struct ox_meta *meta;           // public
    struct ox_router *router;       // public
    struct ox_metrics *metrics;     // public
    struct ox_ml_settings settings; // public
    const char *instance;           // public: this Oxbow instance's id, written into custom metadata as oxbow/instance
    struct ox_cache cache;          // public: for its statistics and ox_cache_limit
    struct ox_egress egress;        // public: for the reads and connections of all consumers
    uint64_t copied_bytes;          // private: out of the cache, since large reads last paused
    struct ox_timer copy_pause;     // private: started while they pause
    struct ox_gate cursor_loads;    // private: for the acknowledged ranges of recovered cursors
    struct ox_map open;             // private: managed ledgers by name
    struct ox_map claims;           // private: logs whose nodes are being worked on from outside, by name (offline.h)
    struct ox_list handles;         // private: ledgers with a handle that can be closed, the longest unused first
    uint32_t prefetches;            // private: ledgers that are being read ahead of their readers
    struct ox_timer idle;           // private: closes unused handles
    struct ox_timer pressure;       // private: frees consumed ledgers on a full disk
    struct ox_list discards;        // private: ledgers on their way out
    struct ml_follow *follow;       // private: what follows the active place
    struct ox_op *drain;            // private: waits for them
    bool sweep_stop;                // public: ends a running sweep, or retry of deletes, at its next ledger
    bool stop_waiting;              // public: all logs are about to close, so none waits for a storage that is down
    bool is_stopping;               // public: cursors that close keep their positions in ledgers, for a restore
    bool is_paused;                 // private: by ox_ml_pause_all
    int64_t *sweep_bounds;          // private: by place, the id below which all is older than the process; 0: not known
    uint32_t sweep_bound_count;     // private
    uint32_t places_known;          // private: so many of the router's places have shown the identity that is on record
    struct ox_metric lost_ledgers, orphans, kept_orphans; // private
    uint64_t store_read_bytes;                            // read-only: of entries that readers got from ledgers
    struct ox_metric appends, append_bytes, append_failures, rollovers, trimmed_ledgers, lost_entries, cursor_flushes; // private
};
// The place where a log's new ledgers, and its cursors', are made: whatever of them is in another one is elsewhere. After target's answers have changed: ox_ml_follow.
static inline uint32_t ox_ml_target(const struct ox_ml_factory *f, const char *log)
{
    return f->target ? f->target(f->target_ctx, log) : f->router->active;
}
// The name of a log's cold storage, or NULL. Borrowed until control returns to the loop.
static inline const char *ox_ml_cold_place(const struct ox_ml_factory *f, const char *log)
{
    return f->cold_place ? f->cold_place(f->target_ctx, log) : NULL;
}
// True if this broker may change the log's nodes now.
static inline bool ox_ml_owns(const struct ox_ml_factory *f, const char *log)
{
    return !f->owners || f->owners->owns(f->owners, log);
}
// True while Pulsar may open any log next.
static inline bool ox_ml_is_guest(const struct ox_ml_factory *f)
{
    return f->guest && *f->guest;
}
// Registers the metrics and makes the cache (cache_bytes: as for ox_cache_limit).
void ox_ml_factory_init(struct ox_ml_factory *f, uint64_t cache_bytes);
// Waits for deletes of dropped ledgers that are in flight; what pauses before another try is left to the next start's sweep. Once, before fini.
void ox_ml_factory_drain(struct ox_ml_factory *f, struct ox_op *op);
// Frees the cache; all managed ledgers must be closed and the factory drained (asserted).
void ox_ml_factory_fini(struct ox_ml_factory *f);

// The sweep at process start: ledgers of this instance that no node names are deleted, owner checked; a stranger's never. Data ledgers whose topic
// has no node at all are kept, logged and counted: a missing node may be a lost one. Safe while logs are being opened. op: the first error of the stores; called
// again after one, it looks at nothing that was made since the first call.
// Places of several brokers are never swept: intents cover them (deletes.h).
// Places that are not open are left out, with a line in the log; ledgers that carry OX_COPY_OF (places.h) are whoever moves storage's.
void ox_ml_orphans_sweep(struct ox_ml_factory *f, struct ox_op *op);
// The same for one place, when it is opened later in a process's life: ledgers of logs that are open here are left alone then.
void ox_ml_orphans_sweep_place(struct ox_ml_factory *f, struct ox_op *op, uint32_t place);

#endif
