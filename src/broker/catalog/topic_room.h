// topic_room.h - decides whether a topic or further partitions may be created: reserved names, and the limits of the
// request, the namespace and the cluster.
#ifndef BROKER_CATALOG_TOPIC_ROOM_H
#define BROKER_CATALOG_TOPIC_ROOM_H

#include "broker/catalog/topic_list.h"
#include "broker/core/hooks.h"
#include "broker/core/policy_scope.h"

// Checks that there is room for a topic, or for partitions, each of which counts. An existing topic always has room,
// and so do the broker's own. System topics do not count towards the limit of the namespace.
// Errors: NOT_ALLOWED (`why` says what forbids it), those of finding the namespace's policies, those of the metadata store.
struct ox_topic_room {
    struct ox_op op;
    uint32_t partitions;        // in: 0 for a topic without partitions
    bool by_broker;             // in: the broker needs them for an internal topic
    bool grows;                 // in: the topic exists, and may have a name that a new one cannot get
    const char *why;            // result: a static sentence, or NULL
    uint32_t max, reserved;     // private
    struct ox_shard *shard;     // private
    struct ox_topic_name name;  // private
    struct scope_get scope;     // private
    struct ox_topics_list list; // private
    struct ox_op census;        // private
    struct ox_seq seq;          // private
};
// The name is copied. Partitions that have room stay reserved until ox_topic_room_release.
void ox_topic_room(struct ox_shard *sh, struct ox_topic_room *op, const struct ox_topic_name *name);
// Ends the reservation, if there is one; zeroed memory is allowed. `created` says whether the partitions exist now.
void ox_topic_room_release(struct ox_topic_room *room, bool created);

// Why one request may not create this many partitions (a static sentence, with a warning in the log), or NULL.
const char *ox_request_partitions_refusal(struct ox_shard *sh, uint64_t partitions);

// Frees what the shard remembers of the checks.
void topic_room_fini(struct ox_shard *sh);
// Applies the rules to topics that a load would create.
extern const struct ox_topic_hooks topic_room_hooks;

#endif
