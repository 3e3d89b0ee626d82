// replication.h - geo-replication: a topic sends its messages to the other clusters that its policies list.
//
// A loaded topic has one replicator for each of those clusters. The receiving side is in broker/producer.
#ifndef REPLICATION_REPLICATION_H
#define REPLICATION_REPLICATION_H

#include "broker/subscription/subscription.h"
#include "client/credentials.h"
#include "io/tls/tls.h"

#define OX_REPLICATION_PAUSED "oxbowPaused" // in a cluster's record, if true: no broker connects to that cluster

struct ox_replication;

// Describes the configs of a loaded Kafka partition as a JSON object for another cluster, or sets *ret to NULL if there
// is nothing to tell. The caller owns *ret.
typedef void (*ox_replication_describe_fn)(struct ox_shard *sh, const struct ox_topic_name *name, struct ox_op *op,
                                           struct json_t **ret);

// How to reach other clusters, unless their records say otherwise. All pointers are borrowed until ox_replication_free.
// The other settings are in ox_broker_config.replication.
struct ox_replication_config {
    struct ox_net *net;                        // without TLS
    const char *auth_plugin, *auth_parameters; // brokerClientAuthentication*; NULL or empty: no login
    bool use_tls;                              // brokerClientTlsEnabled or replicationTlsEnabled
    struct ox_tls_config tls;                  // the broker's settings as a TLS client
    uint64_t remote_bytes;                     // in flight to one cluster before reads wait; 0: 32 MiB
    ox_replication_describe_fn describe;       // NULL: copies get no configs
};

// Attaches the service to a shard, before any topic is loaded. It stops with the shard: ox_shard_stop
// waits for its connections.
struct ox_replication *ox_replication_new(struct ox_shard *sh, const struct ox_replication_config *config);
// Frees the service, after ox_shard_stop and before ox_shard_fini. It may be NULL.
void ox_replication_free(struct ox_replication *service);

// True if this broker could connect with a cluster's record. It reads the files that the record names, but does not
// connect. False: a sentence without secrets was appended to `why`.
bool ox_replication_check_cluster(const struct ox_shard *sh, const struct json_t *record, struct ox_str *why) OX_CHECKED;

// Errors: UNSUPPORTED (the cluster has no record that this broker can use), ACCESS, TLS, and others if it is not reached.
struct ox_replication_probe {
    struct ox_op op;
    struct ox_str why; // result: with every error, a sentence without secrets is appended. The caller frees it
};
// Logs in to a cluster and asks about a topic, which need not exist. It changes nothing there, and takes at most five
// seconds. The strings are copied.
void ox_replication_probe(struct ox_shard *sh, struct ox_replication_probe *probe, const char *cluster, const char *topic);

// The list of clusters that applies to a topic: its own policy, its global one, or its namespace's. The JSON array is
// borrowed until the loop runs again. NULL if there is none, or if the topic is of a kind that never replicates.
const struct json_t *ox_replication_clusters(const struct ox_topic *t);

#define OX_REPLICATOR_STATES(X)                                                     \
    X(OPENING)    /* its cursor is being created */                                 \
    X(CONNECTING) /* the remote topic is being prepared, and the producer opened */ \
    X(CONNECTED)  /* it sends, or waits for messages */                             \
    X(WAITING)    /* for the next attempt, or for a message in a dormant topic */   \
    X(CLOSING)    /* its topic closes, or it has drained and its cursor is being deleted */
enum ox_replicator_state {
#define OX_X(name) OX_REPLICATOR_##name,
    OX_REPLICATOR_STATES(OX_X)
#undef OX_X
};

// Members are read-only. A pointer to a replicator is valid until the loop runs again.
struct ox_replicator {
    struct ox_topic *topic;
    const char *cluster; // the remote one
    enum ox_replicator_state state;
    // Holds the cursor "pulsar.repl.CLUSTER", which is NULL unless the subscription is OPEN. It is in
    // topic->replicators, and works with ox_subscription_skip, ox_subscription_nth and, by name, ox_topic_expire.
    // Its `out` counts what the remote has stored, and its `expired` what a TTL has dropped.
    struct ox_subscription *sub;
    // The cluster has left the topic's list. The replicator sends what was published before that, and then deletes its
    // cursor. To give that backlog up, skip it.
    bool is_draining;
    char *error;           // why it makes no progress, as a sentence without secrets; NULL if nothing is wrong
    uint64_t failures;     // failed attempts since the topic was loaded
    uint64_t connected_ms; // wall time at which it last became CONNECTED
};

// Walks a topic's replicators: returns the one after `previous`, the first for NULL, and NULL at the end.
struct ox_replicator *ox_replicator_next(const struct ox_topic *t, const struct ox_replicator *previous);
// The replicator to a cluster, or NULL.
struct ox_replicator *ox_replicator_find(const struct ox_topic *t, const char *cluster);

struct ox_replicator_stats {
    // Entries that were neither stored by the remote nor found to need no sending.
    uint64_t backlog_entries, backlog_bytes;
    uint64_t delay_ms;        // the age of the oldest of them, also while disconnected; 0 without a backlog
    uint32_t pending_entries; // sent, and without a receipt
    const char *host;         // of the remote broker while CONNECTED, else NULL; borrowed like the replicator
    uint16_t port;
};
// Fills in a replicator's statistics, without I/O.
void ox_replicator_stats(const struct ox_replicator *replicator, struct ox_replicator_stats *ret);
// The state's name.
const char *ox_replicator_state_name(enum ox_replicator_state state);

#endif
