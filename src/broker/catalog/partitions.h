// partitions.h - partitioned topics: how many partitions there are, making, growing and deleting them.
#ifndef BROKER_CATALOG_PARTITIONS_H
#define BROKER_CATALOG_PARTITIONS_H

#include "base/kv.h"
#include "broker/catalog/topic_room.h"
#include "broker/catalog/unreplicated.h"
#include "broker/core/namespaces.h"
#include "broker/core/peer.h"
#include "broker/core/topic.h"
#include "broker/format/partitions_node.h"

#define OX_PARTITIONS_MAX 100000u // of one topic
#define OX_PARTITION_DELETES_AT_ONCE 16u // of one topic: most of the time is spent waiting for the disk

struct ox_intent;
struct ox_seed;

// Reads how many partitions a topic has; 0 = not partitioned. With create, a topic that is nowhere becomes a partitioned one if automatic creation is on and
// its type is partitioned, and is answered with 0 (nothing is made) if the type is not. A partition's own name is answered with 0 too.
// So is a new topic whose name ends in -DLQ or -RETRY. Errors: NAMESPACE_NOT_FOUND,
// TOPIC_NOT_FOUND (nowhere, and create false or automatic creation off; being deleted; a partition beyond the count or without its topic), NOT_ALLOWED (as of ox_topic_room), CORRUPT, those of the metadata store.
struct ox_partitions_get {
    struct ox_op op;
    bool create;                // in: may be made
    uint32_t partitions;        // result
    bool of_kafka;              // result: the partitioned topic was created through Kafka
    bool is_created;            // result: this operation has created it
    const char *why;            // result on errors: static sentence or NULL
    struct ox_shard *shard;     // private
    struct ox_topic_name name;  // private
    struct ox_namespace_get ns; // private
    struct ox_topic_room room;  // private
    struct ox_meta_get get;     // private
    struct ox_meta_put put;     // private
    struct ox_seq seq;          // private
    char *path;                 // private
    struct ox_peer_call owner;  // private
};
// The name is copied.
void ox_partitions_get(struct ox_shard *sh, struct ox_partitions_get *op, const struct ox_topic_name *name);

// Makes a partitioned topic with all its partitions (persistent ones get their nodes; logs are opened by their first user). Errors: EXISTS (partitioned or plain,
// or being deleted), INVALID (partitions 0 or above OX_PARTITIONS_MAX, or the name of a partition), NOT_ALLOWED (as of ox_topic_room or ox_seed), NAMESPACE_NOT_FOUND, those of the metadata store.
struct ox_partitions_create {
    struct ox_op op;
    struct ox_buf node;         // in: empty, or a JSON object with further members of its node; borrowed
    uint32_t partitions;        // in
    bool by_broker;             // in: it is an internal topic, which the broker needs
    const char *why;            // result on errors: static sentence or NULL
    struct ox_shard *shard;     // private
    struct ox_topic_name name;  // private
    char *path;                 // private
    struct ox_namespace_get ns; // private
    struct ox_topic_room room;  // private
    struct ox_meta_get get;     // private
    struct ox_seed *seed;       // private
    struct ox_seq seq;          // private
};
// The name is copied.
void ox_partitions_create(struct ox_shard *sh, struct ox_partitions_create *op, const struct ox_topic_name *name);

// Gives a partitioned topic more partitions, or (partitions 0) makes those that are missing. The new ones have every subscription of the old ones, from their beginning,
// before the count changes: nobody who sees the new count can lose a message. After an error the count is the old one, and repeating it completes it.
// Errors: TOPIC_NOT_FOUND (not partitioned), INVALID (fewer than now, or too many; `why`), NOT_ALLOWED (as of ox_topic_room or ox_seed), BUSY (changed by somebody else meanwhile), those of the metadata store.
struct ox_partitions_update {
    struct ox_op op;
    uint32_t partitions;        // in: the new count; 0: the present one
    bool by_mirror;             // in: a topic that is being mirrored may grow too
    bool by_broker;             // in: it is an internal topic, which the broker needs
    bool takes_over;            // in: as in ox_seed
    uint32_t had;               // result: the count before
    const char *why;            // result on errors: static sentence or NULL
    struct ox_shard *shard;     // private
    struct ox_topic_name name;  // private
    char *path;                 // private
    struct ox_namespace_get ns; // private
    struct ox_topic_room room;  // private
    struct ox_meta_get get;     // private
    struct ox_seed *seed;       // private
    struct ox_seq seq;          // private
};
// The name is copied.
void ox_partitions_update(struct ox_shard *sh, struct ox_partitions_update *op, const struct ox_topic_name *name);

// Deletes a partitioned topic: it is marked first (nobody loads a partition any more; who came until then is reason to keep all of it), then its partitions go, then its own
// policies and its node. Repeating it completes one that was cut off. So do the brokers, by its intent (intent.h), if all
// checks had passed and none has refused it since. They undo one that was cut off earlier.
// Errors: TOPIC_NOT_FOUND (not partitioned), BUSY (producers or consumers are connected and force is false; a partition is there and only_empty is true), those of the stores.
// A topic that is being mirrored is refused with NOT_ALLOWED, unless force is true. So is an internal topic even with force,
// unless it goes with its namespace or is already marked.
// It works on any broker of a cluster. If a live broker does not say whether it has clients, the error is TIMEOUT.
// NOT_EMPTY means that a replicator has a backlog. If that arose during the deletion, the topic stays marked.
// A protection (format/protection.h) refuses it with NOT_ALLOWED and `why`. So does deleteTopicEnable=false, except for a
// mirror or an inactive topic. A name that an undo has reserved counts as not found.
struct ox_partitions_delete {
    struct ox_op op;
    bool force;                       // in: connected clients are closed
    bool accept_loss;                 // in: as in ox_topic_delete
    struct ox_unreplicated backlog;   // result of NOT_EMPTY
    bool only_empty;                  // in: only if no partition is there
    bool with_namespace;              // in: its namespace is being deleted
    int64_t mirror_run;               // in: unless it is 0, any topic but the copy of this run counts as not found
    struct ox_deleter by;             // in
    const char *why;                  // result on errors: static sentence or NULL
    bool resumed;                     // result without an error: an earlier deletion had marked it
    struct ox_intent *intent;         // private: NULL, or a stored one that a review hands over
    bool is_reviewed;                 // private: a review has done that
    struct ox_shard *shard;           // private
    struct ox_topic_name name;        // private
    char *path;                       // private
    uint32_t count, at;               // private
    int64_t version;                  // private
    enum ox_err err;                  // private: why it stops
    struct partitions_forget *forget; // private: removing the topic's own policies
    struct ox_meta_get get, again;    // private
    ox_step_fn confirmed;             // private: the step after `again`
    struct ox_meta_put put;           // private
    struct ox_meta_del del;           // private
    struct partition_delete *parts;   // private: those under way
    struct ox_op keep;                // private: records the topic beside its first partitions
    bool is_recorded;                 // private: that has begun
    uint32_t running;                 // private: how many
    bool marked;                      // private
    struct ox_peer_call peers;        // private
    struct ox_seq seq;                // private
};
// The name is copied.
void ox_partitions_delete(struct ox_shard *sh, struct ox_partitions_delete *op, const struct ox_topic_name *name);

// Each broker's part of a deletion: looks at the partitions that it has loaded, a slice at a time. `base` is borrowed
// until `op` is done. Errors: BUSY.
struct partitions_check {
    uint32_t count;
    bool force, only_empty; // as in ox_partitions_delete
    bool close;             // close each slice of which none is in use, so that no client can attach any more
};
void partitions_check(struct ox_shard *sh, struct ox_op *op, const struct ox_topic_name *base, struct partitions_check check);

// The name of partition i of a (base) name; the caller's, ox_topic_name_fini.
void ox_partition_name(struct ox_topic_name *ret, const struct ox_topic_name *base, uint32_t i);

#endif
