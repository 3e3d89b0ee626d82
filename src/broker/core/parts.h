// parts.h - the state that each sub-folder keeps in a topic and in the shard.
//
// Each struct is named after the folder that manages it. Other folders only read it, except for the statistics, which
// are counted where the event happens. Modules above the broker use ox_topic_attachment instead.
#ifndef BROKER_CORE_PARTS_H
#define BROKER_CORE_PARTS_H

#include "base/buf.h"
#include "base/list.h"
#include "base/map.h"
#include "broker/core/topic_round.h"
#include "broker/model/limiter.h"
#include "broker/model/rate.h"
#include "broker/model/sub_type.h"
#include "io/gate.h"

struct ox_subscription;

// ---- core/namespaces.c

// What the broker needs of a namespace's policies.
struct ox_namespace_policies {
    bool deleted;                // the namespace is being deleted
    int auto_topic_creation;     // autoTopicCreationOverride: -1 none, 0 no, 1 yes
    bool auto_topic_partitioned; // with the override
    uint32_t default_partitions; // with the override
};

// The large policies nodes that were parsed last.
struct shard_namespaces_part {
    struct parsed_namespace {
        struct ox_buf node;
        struct ox_namespace_policies policies;
        enum ox_err err;
    } parsed[4];
    size_t next; // to be replaced
};

// ---- subscription/ and dispatch/

struct topic_subscription_part {
    struct limiter *dispatch_limits;           // the dispatch rate of all subscriptions together, or NULL
    struct subscribe_limits *subscribe_limits; // recent subscribe requests by consumer, or NULL
    struct ox_op *close;                       // the `close` hook, while it waits for the dispatchers
    const struct ox_subscription_sync *sync;   // public: NULL unless its subscriptions can be replicated
};

#define OX_DISPATCH_WORK_MAX 10000U // entries that all dispatchers begin to read between two polls

struct shard_subscription_part {
    struct ox_dispatcher *(*dispatcher_new)(struct ox_subscription *s, enum ox_sub_type type);
    uint64_t held_bytes;  // entries that were read for consumers that cannot take them yet
    struct ox_gate reads; // of backlogs
};

// ---- producer/

// The result of the last backlog quota check.
enum ox_quota_state { OX_QUOTA_OK, OX_QUOTA_HELD, OX_QUOTA_REFUSED };

struct topic_producer_part {
    uint64_t appends, appends_done; // started and finished
    struct ox_list drain_waiters;   // reconnecting producers that wait for the appends in flight
    struct ox_producer *exclusive;  // the exclusive producer, or NULL
    struct ox_list joining;         // attaching producers whose access mode was granted
    struct ox_list queued;          // attaching producers that wait for exclusive access
    int64_t epoch;                  // the topic epoch; -1 before the first exclusive producer
    struct limiter *limits;         // the publish rate, or NULL
    struct ox_dedup *dedup;         // NULL if deduplication was never on
    struct ox_resend *resend;       // the entries that a reconnecting producer may resend, or NULL
    enum ox_quota_state quota_exceeded;
    uint32_t bytes_max;  // of a message, in place of the policy; 0: the policy applies
    bool is_backlog_old; // the backlog exceeds its time quota; the periodic check sets it
    bool looks;          // a policy needs the metadata of each send
    bool terminating;    // sends are dropped, because their producers are about to be closed
};

struct shard_producer_part {
    struct ox_list blocked;        // of struct ox_append_waiter
    struct ox_timer unblock;       // checks their rates again
    bool publish_limited;          // `limits` has a rate
    struct limiter limits;         // the broker's publish rate
    struct ox_list free_publishes; // a pool of struct publish
    uint64_t resend_bytes;         // the memory of all resend tables
};

// ---- catalog/

struct shard_count_part {
    uint64_t partitions;     // of the cluster: the last count, and this broker's changes since then
    uint64_t reserved;       // partitions that this broker is creating
    uint64_t fresh_until_ns; // when they have to be counted again
    struct count_walk *walk; // NULL unless they are being counted
};

// The last listing of a namespace for its topic limit.
struct shard_room_part {
    char *ns; // or NULL
    uint64_t listed, listed_ns;
    uint64_t admitted; // by this broker since then
};

// ---- maintenance/

struct topic_maintenance_part {
    uint64_t active_ns; // when the topic was last seen in use
    uint64_t local_ns;  // likewise, without counting the replicators of other clusters
    bool is_dormant; // only those keep it from being deleted. Its own replicators clear this when they have a message
    bool expiring;   // message expiry is running
};

struct shard_maintenance_part {
    struct ox_policing *policing;
    struct preload *preload;  // NULL once it is over
    struct ox_list preloaded; // public: sequences park here until it is over
};

// ---- stats/

struct topic_stats_part {
    struct ox_rate read, read_store; // entries read from the log, and the cache misses among them
    struct publish_hist *hist;       // publish latencies and entry sizes; NULL while the topic is idle
    uint64_t publish_waits;          // how often a rate limit paused a producer
    uint64_t evictions[2];           // backlog evictions by size and by age
    uint64_t resent;                 // resends that were answered without storing them again
};

// The cache statistics of one interval.
struct shard_interval {
    double seconds; // its length; 0 before the first one ends
    uint64_t cache_hits, cache_misses, cache_evictions, cache_hit_bytes, read_miss_bytes;
};

struct shard_stats_part {
    struct shard_interval last;  // the last complete interval
    struct shard_interval marks; // the totals at its end
    struct topic_round round;    // ends the interval, and computes the rates of the topics
    uint64_t tick_ns;            // when the last interval ended
};

#endif
