// shard.h - everything a broker's loop owns: ports, stores, topics, budgets, settings. There are no globals: all hangs off this.
#ifndef BROKER_CORE_SHARD_H
#define BROKER_CORE_SHARD_H

#include "base/limits.h"
#include "base/list.h"
#include "base/map.h"
#include "base/stats/metrics.h"
#include "broker/core/extension.h"
#include "broker/core/owner.h"
#include "broker/core/parts.h"
#include "broker/model/config.h"
#include "io/gate.h"
#include "io/loop.h"
#include "io/seq.h"
#include "io/net/ingress.h"
#include "ledger/router.h"
#include "metastore/metastore.h"
#include "mledger/factory.h"

#define OX_SHARD_STATES(X)                                                         \
    X(NEW)      /* not started */                                                  \
    X(STARTING) /* the first nodes and the producer name counter are being made */ \
    X(RUNNING)  /* serves */                                                       \
    X(STOPPING) /* topics are being closed */                                      \
    X(STOPPED)
enum ox_shard_state {
#define OX_X(name) OX_SHARD_##name,
    OX_SHARD_STATES(OX_X)
#undef OX_X
};

// The order of the features that attach to a topic (hooks.h). A feature comes after those whose state it uses.
enum ox_topic_rank {
    OX_RANK_ROOM,
    OX_RANK_TXN_BUFFER,
    OX_RANK_TXN_SNAPSHOT,
    OX_RANK_SCHEMAS,
    OX_RANK_POLICING,
    OX_RANK_POLICIES,
    OX_RANK_COMPACTION_REPAIR,
    OX_RANK_COMPACTION, // loads what the repair has left
    OX_RANK_SUBSCRIPTIONS,
    OX_RANK_TXN_ACKS, // belongs to a subscription
    OX_RANK_PRODUCERS,
    OX_RANK_STATS,
    OX_RANK_TIER,
    OX_RANK_TXN_LOGS,
    OX_RANK_EXTENSION, // the second kind of log (extension.h)
    OX_RANK_LIMITS,
    OX_RANK_LOWERED, // sees the retention that the extension has set
    OX_RANK_CHECKPOINTS,
    OX_RANK_REPLICATION, // keeps its cursors in subscriptions
    OX_RANK_REPLICATED_SUBSCRIPTIONS,
    OX_RANK_TXN_COORDINATOR,
    OX_RANK_SHARE_QUEUES, // this one and all later ones use the extension's log
    OX_RANK_STATE_LOGS,
    OX_RANK_MIRRORS,
    OX_RANK_REGISTRY,
    OX_RANK_TRASH, // removes a deleted topic's node after all other features have purged their state
    OX_RANK_COUNT,
};

// Put it on ox_shard.listeners to learn that the shard runs or has begun to stop, or that owners or live brokers may have changed.
struct ox_shard_listener {
    void (*changed)(struct ox_shard_listener *l); // public: it may take any listener off the list
    struct ox_link link;
};

// Implements ox_shard_all_since. Without the function, all brokers count as current.
struct ox_releases {
    bool (*all_since)(const void *ctx, const char *release);
    const void *ctx; // borrowed until the shard has stopped
};

// A broker's loop. Zero it, set the public members, then ox_shard_init.
struct ox_shard {
    struct ox_loop *loop;           // public
    struct ox_log *log;             // public
    struct ox_metrics *metrics;     // public
    struct ox_meta *meta;           // public
    struct ox_router *router;       // public
    struct ox_ml_factory *mledgers; // public
    struct ox_auth *auth;           // public: NULL without authentication
    struct ox_broker_config config; // public
    struct ox_owners owners;        // public after ox_shard_init
    struct ox_releases releases;    // public after ox_shard_init
    void *handover_ctx;             // public: for the implementation of handover.h
    struct ox_list listeners;       // public after ox_shard_init: of struct ox_shard_listener

    const struct ox_log_extension *extension;   // public: NULL only in tests that store no foreign entries
    const struct ox_entry_format *entry_format; // read-only: the extension's, or ox_entry_format_opaque

    enum ox_shard_state state; // read-only
    struct ox_map topics;      // read-only: loaded (and loading) topics by full name: struct ox_topic.by_name
    uint64_t inflight_bytes;   // read-only: appends in flight, all topics
    struct ox_ingress ingress; // public after ox_shard_init: the memory of the requests of all ports
    uint64_t producer_epoch;   // read-only: I of generated names <cluster>-<I>-<n>
    struct ox_metric topics_count, subscriptions_count, producers_count, consumers_count;                 // read-only
    struct ox_metric in_messages, in_bytes, out_messages, out_bytes, publish_errors, resends, duplicates; // read-only
    struct ox_metric topic_loads, topic_load_failures, topics_loading;                                    // read-only
    struct ox_metric in_bytes_by[2],
        out_bytes_by[2]; // read-only: of topics of clients, of the broker's own; those without a log too
    struct ox_metric out_bytes_by_zone[OX_CLIENT_ZONE_COUNT]; // of the front end whose clients state their zone
    struct ox_metric evictions[2];                            // read-only: of backlogs because of their size, their age
    struct ox_summary publish_latency, topic_load_times;      // read-only
    struct ox_list nonpersistent; // read-only: the topics without a log, by in_nonpersistent

    // Private to core/ and shard.c.
    struct shard_feature {
        const struct ox_topic_hooks *hooks; // NULL: it is not registered
        void *ctx;
    } features[OX_RANK_COUNT];
    const struct ox_topic_guard *guard;      // guard.h; may be NULL
    struct load_failure *load_failures;      // load_failures.h
    uint64_t producer_seq;                   // n of generated names
    struct ox_map scopes;                    // of struct policy_scope, by_ns
    const struct scope_source *scope_source; // reads the topic policies of a scope
    struct placer *placer;                   // applies policies to new ledgers
    struct ox_list scans;                    // running scans over the topics
    struct ox_list grant_removals;           // the first is running, and the others wait for it
    struct ox_gate life_cycle;               // for the topics that finish loading or begin to close
    uint64_t turn_ns;                        // the time of this loop iteration; 0 until it is needed
    size_t turn_decoded;                     // bytes that decoding.h has spent in it
    struct ox_turn_hook turn_over;           // resets both
    struct ox_seq seq;                       // start or stop
    struct ox_op *user_op;                   // finished by the sequence
    struct ox_op step;
    struct ox_meta_put put;
    struct shard_setup *setup; // the nodes to create, while STARTING
    enum ox_err stop_err;      // the first error of a topic's close
    unsigned work;             // background jobs that the stop waits for

    // One member for each of the other sub-folders (parts.h).
    struct ox_schemas *schemas;
    struct compactions *compactions;
    struct shard_subscription_part subscription;
    struct shard_producer_part producer;
    struct ox_map boards; // catalog/: the watched topic lists, by namespace
    struct intents *intents;
    struct ox_undo *undo;
    struct ox_usage *usage;
    struct ox_list undelete_listeners;
    struct shard_count_part partition_count;
    struct shard_room_part room;
    struct shard_namespaces_part namespaces;
    struct shard_maintenance_part maintenance;
    struct shard_stats_part stats;
};

// True if every live broker has at least a release such as "1.2". A new stored format or rule must wait for that.
static inline bool ox_shard_all_since(const struct ox_shard *sh, const char *release)
{
    return !sh->releases.all_since || sh->releases.all_since(sh->releases.ctx, release);
}

// Prepares a shard: registers metrics, makes maps.
void ox_shard_init(struct ox_shard *sh);
// Starts serving: makes what a cluster's first set-up makes (tenants public and pulsar, their namespaces, the cluster) where it is missing, and draws the
// number for generated producer names. Errors: those of the metadata store; CORRUPT (a policies node that is not JSON).
void ox_shard_start(struct ox_shard *sh, struct ox_op *op);
// The settings in sh->config have been replaced, in this turn. Rounds, rates and what is in force for each loaded topic
// follow, topics a portion at a time. Settings that were read when something was opened (cluster, policies kept by topics) are not to be changed.
void ox_shard_settings_changed(struct ox_shard *sh);
// Closes all topics (clients are told, appends in flight complete first). Op errors: the first that a topic's close gave; all are closed all the same.
void ox_shard_stop(struct ox_shard *sh, struct ox_op *op);
// Frees what is left. The shard must be NEW or STOPPED.
void ox_shard_fini(struct ox_shard *sh);
// The state's name, as in logs and on the health page.
const char *ox_shard_state_name(enum ox_shard_state state);

// Calls the listeners. A cluster's owner lookup must call it after its answers have changed.
void ox_shard_notify(struct ox_shard *sh);

// Bracket a background job that ox_shard_stop must wait for.
void shard_work_begin(struct ox_shard *sh);
void shard_work_end(struct ox_shard *sh);

// The time, asked for once a turn: of what is counted for each message.
static inline uint64_t shard_turn_ns(struct ox_shard *sh)
{
    if (!sh->turn_ns) {
        sh->turn_ns = ox_now_ns(sh->loop);
        ox_turn_end(sh->loop, &sh->turn_over);
    }
    return sh->turn_ns;
}

#endif
