// topic.h - a topic: loading on first use, its log, its producers and subscriptions, unloading and deleting.
#ifndef BROKER_CORE_TOPIC_H
#define BROKER_CORE_TOPIC_H

#include "broker/core/shard.h"
#include "broker/model/policies.h"
#include "broker/model/rate.h"
#include "broker/model/topic_name.h"
#include "mledger/mledger.h"

#define OX_TOPIC_STATES(X)                                                                               \
    X(LOADING)  /* policies are checked, the log and its cursors are opened */                           \
    X(OPEN)     /* serves */                                                                             \
    X(CLOSING)  /* clients are told, appends drain, the log closes; then a waiting user loads it anew */ \
    X(DELETING) /* likewise, and the log goes */                                                         \
    X(GONE)     /* out of the shard's map; freed with its last hold */
enum ox_topic_state {
#define OX_X(name) OX_TOPIC_##name,
    OX_TOPIC_STATES(OX_X)
#undef OX_X
};

// Who has asked for a deletion. Zeroed memory stands for an unknown client.
struct ox_deleter {
    char who[160];   // for the list of deletions that can be undone; see ox_deleter_name
    char parent[16]; // the id of the namespace's entry in that list, if the topic goes with its namespace
    bool is_final;   // nothing is kept for an undo
};

// Members are read-only outside this module.
struct ox_topic {
    uint32_t magic;
    struct ox_shard *shard;
    struct ox_topic_name name;
    uint32_t hash; // of the name; it decides the bundle
    enum ox_topic_state state;
    struct ox_mledger *ml;       // NULL until it is open, and for a non-persistent topic
    struct ox_policies policies; // in force now
    struct json_t *own_policies; // the topic's own, as of `policies`; NULL if it has none

    struct json_t *global_policies; // likewise; own_policies override them

    struct policy_scope *scope;  // where its policies come from; NULL before they are known
    struct ox_list producers;    // of struct ox_producer, link
    struct ox_map subscriptions; // of struct ox_subscription, by_name
    struct ox_map replicators;   // likewise: those that hold the cursors of src/replication, which no client sees
    uint64_t inflight_bytes;     // appends in flight
    uint32_t inflight;           // how many
    bool is_system;              // only brokers use it
    bool failed;                 // an append failed: it is being closed, so that it is loaded anew
    bool handed_over;            // it was loaded for its previous owner, in a transfer
    bool offload_failed;         // public: an offload was requested while the topic had no cold storage
    int delete_purpose;          // public: as in struct ox_mledger; set it as the deletion begins
    bool awaits_policies;        // its own have changed, and it has yet to follow (policy_scope.h)
    bool is_kept;                // its deletion moves the log into the trash; set by a `keep` hook
    uint64_t loaded_ms;          // wall time
    uint64_t loaded_ns;          // likewise by the loop's clock
    struct ox_rate in, out;      // messages published, delivered

    const struct ox_deleter *deleter; // during a deletion that may be kept for an undo; otherwise NULL

    // Private to core/.
    struct ox_map_node by_name;      // in shard->topics
    struct ox_link in_nonpersistent; // in shard->nonpersistent, if it is one
    struct ox_link in_scope;
    uint32_t holds;
    uint32_t pins;           // operations that use the log; closing waits for them
    struct ox_list waiters;  // ox_topic_get waiting for OPEN or GONE
    struct topic_impl *impl; // only while loading, closing or deleting
    void **attachments;      // by enum ox_topic_rank; NULL until the first is used

    // One member for each of the other sub-folders (parts.h).
    struct ox_compaction *compaction; // NULL if the topic was never compacted
    struct topic_subscription_part subscription;
    struct topic_producer_part producer;
    struct topic_maintenance_part maintenance;
    struct topic_stats_part stats;
};

// Finds a topic, loading it (and creating it where allowed) if it is not loaded. The topic comes with a hold, to be given back with ox_topic_put.
// Only the owner loads a topic: the call waits while the bundle moves, and fails with NOT_OWNER on another broker.
// Errors: UNSUPPORTED (it is partitioned), NOT_ALLOWED (topics of this domain are switched off), NAMESPACE_NOT_FOUND, TOPIC_NOT_FOUND, SHUTDOWN, CORRUPT, BUSY, those of the stores; `why` says more where there is more.
struct ox_topic_get {
    struct ox_op op;
    bool create;          // in: may be made, if settings allow automatic creation
    bool explicit_create; // in: made whatever settings say (an administrator asks)
    bool marked;          // in: also where its namespace or partitioned topic is marked as deleted (for who deletes it)
    bool handed_over;     // in: the previous owner asks, in a transfer
    bool doom;    // in: if it is not loaded, delete it without reading its ledgers, and fail with TOPIC_NOT_FOUND
    bool deleted; // result: that has been done
    bool is_created; // result: the log is new, and this is the first of the requests that may have created it
    const struct ox_deleter *deleter; // in, with doom: as in struct ox_topic; borrowed until done
    struct ox_topic *topic;       // result
    const char *why;              // result on errors: static sentence or NULL
    struct ox_shard *shard;       // private
    struct ox_topic_name name;    // private
    struct ox_link link;          // private
    struct ox_owner_lookup owner; // private
    unsigned lookups;             // private
};
// The name is copied.
void ox_topic_get(struct ox_shard *sh, struct ox_topic_get *op, const struct ox_topic_name *name);
// A loaded topic, or NULL; no hold is taken.
struct ox_topic *ox_topic_find(struct ox_shard *sh, const char *full_name);
// Likewise for a partition of `base`.
struct ox_topic *ox_topic_find_partition(struct ox_shard *sh, const struct ox_topic_name *base, uint32_t index);
// One more hold.
void ox_topic_hold(struct ox_topic *t);
// Gives a hold back.
void ox_topic_put(struct ox_topic *t);
// A hold that also keeps the log open: a close waits for the matching unpin. The topic must be LOADING or OPEN.
void ox_topic_pin(struct ox_topic *t);
void ox_topic_unpin(struct ox_topic *t);
// Closes a topic whose log cannot continue, so that the next request reloads it. No effect unless it is OPEN.
void ox_topic_fail(struct ox_topic *t, enum ox_err err);

// Closes a loaded topic (clients are told to reconnect); the next user loads it anew. Errors: TOPIC_NOT_FOUND (not loaded), those of the log's close.
void ox_topic_unload(struct ox_shard *sh, struct ox_op *op, const char *full_name);
#define OX_UNREPLICATED_WAIT_NS (3 * OX_SEC) // for a replicator to catch up
// Deletes a topic with its subscriptions. Errors: TOPIC_NOT_FOUND, BUSY (producers or consumers are connected and force is false), those of the stores.
// A mirrored or internal topic is refused with NOT_ALLOWED, unless its namespace or partitioned topic is being deleted.
// One with entries that a replicator has not delivered within OX_UNREPLICATED_WAIT_NS is refused with NOT_EMPTY.
// A protection (format/protection.h) or deleteTopicEnable=false refuses it with NOT_ALLOWED and `why`.
struct ox_topic_delete {
    struct ox_op op;
    bool force;       // in: connected clients are closed, and unreadable ledgers do not matter
    bool marked;      // in: as in ox_topic_get
    bool of_marked;   // in: a partition, which is left unless its partitioned topic is still marked (BAD_VERSION)
    bool absent;      // in: it should not be there: one that is, is left as it is, BUSY
    bool only_here;   // in: fail with NOT_OWNER instead of asking the owner to delete it
    bool accept_loss; // in: the backlog of its replicators does not matter
    uint64_t intent;  // in, with of_marked: the mark must have this id, unless it is 0

    struct ox_deleter by; // in
    bool is_permitted;    // in: the caller has checked the protection and deleteTopicEnable
    const char *why;      // result on errors: static sentence or NULL
};
void ox_topic_delete(struct ox_shard *sh, struct ox_topic_delete *op, const struct ox_topic_name *name);
// True if clients use it: producers, consumers, or whatever an `in_use` hook reports.
bool ox_topic_is_used(const struct ox_topic *t);

// Ends a topic for good: nothing is published any more; producers are told to go, consumers get what is left and then learn that the end is reached. Again: OK, with the same id.
// Errors: UNSUPPORTED (non-persistent), TOPIC_FENCED, those of the log.
struct ox_topic_terminate {
    struct ox_op op;
    struct ox_pos last;     // result: of the last message; entry -1: there never was one in the last ledger
    struct ox_topic *topic; // private
    struct ox_op step;      // private
};
void ox_topic_terminate(struct ox_topic *t, struct ox_topic_terminate *op);

// The last message's id: of what the log holds, or of what those can expect who read compacted. Errors: TOPIC_FENCED, UNSUPPORTED (non-persistent), those of the log.
struct ox_last_id {
    struct ox_op op;
    bool read_compacted;    // in
    bool stalled;           // in: reads at `next` have failed; if they still do, that error is the result
    struct ox_pos next;     // in
    struct ox_pos pos;      // result: {-1, -1} if the topic holds nothing
    int32_t batch_index;    // result: of the last message in a batch, else -1
    bool renumbers;         // private: as in ox_compaction_last
    struct ox_topic *topic; // private
    struct ox_ml_read read; // private
    struct ox_op compacted; // private
    struct ox_pos hidden;   // private: compacted tombstones up to here do not count
};
void ox_topic_last_id(struct ox_topic *t, struct ox_last_id *op);

// The figures of a topic; lists of producers and subscriptions are walked by their links (producer.h, subscription.h).
struct ox_topic_stats {
    uint64_t storage_bytes, entries;
    uint64_t backlog_entries, backlog_bytes; // of the slowest durable subscription
    size_t producers, consumers, subscriptions;
    uint64_t inflight_bytes;
    double mean_message_bytes;
};
void ox_topic_stats(const struct ox_topic *t, struct ox_topic_stats *ret);
// The state's name.
const char *ox_topic_state_name(enum ox_topic_state state);

#endif
