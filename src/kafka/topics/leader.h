// leader.h - brokers and partition owners in Kafka's terms. The owner of a partition's bundle is its leader.
#ifndef KAFKA_TOPICS_LEADER_H
#define KAFKA_TOPICS_LEADER_H

#include "broker/core/owner.h"
#include "kafka/server/request.h"
#include "kafka/topics/catalog.h"

struct ox_kafka_node {
    int32_t id;               // -1: no broker, or one without a Kafka listener
    int32_t port;             // -1 with id -1
    char host[256];           // an IPv6 address has no brackets
    bool any_address;         // `host` is right only on this machine; see ox_kafka_node_host
    char rack[OX_ZONE_BYTES]; // from ox_kafka_node_at and ox_kafka_node_find: the broker's zone, or empty
};

struct ox_kafka_leader {
    struct ox_kafka_node node; // id -1 while the partition has no owner or is moving
    int32_t epoch;             // rises with each change of owner; -1 without a node
    bool local;                // this broker leads
};

// Sets the host and port from "HOST:PORT" or "[IPV6]:PORT". False if the address has another form.
bool ox_kafka_address_parse(const char *address, struct ox_kafka_node *node) OX_CHECKED;
// A partition's position in the hash ring of OX_KAFKA_NAMESPACE, for owner lookups.
uint32_t ox_kafka_partition_hash(const struct ox_kafka_topic *topic, int32_t partition);
// A broker's `kafka_address`. It tells whether the broker serves Kafka, but is not for responses.
struct ox_kafka_node ox_kafka_node_of(const struct ox_broker_info *broker);
// The listener with this name of each live broker, from index 0; id -1 where there is none. False after the last one.
bool ox_kafka_node_at(const struct ox_kafka *k, size_t index, const char *listener, struct ox_kafka_node *ret) OX_CHECKED;
// The listener with this name of the broker with this node id. The result has id -1 if there is none.
struct ox_kafka_node ox_kafka_node_find(const struct ox_kafka *k, int32_t id, const char *listener);
// The host that a response gives for a node. It lives as long as the request.
const char *ox_kafka_node_host(struct ox_kafka_request *r, const struct ox_kafka_node *node);
// Likewise its rack, or NULL.
const char *ox_kafka_node_rack(struct ox_kafka_request *r, const struct ox_kafka_node *node);
// The leader that the result of an owner lookup stands for.
struct ox_kafka_leader ox_kafka_leader_of(const struct ox_owner *owner);
// What this broker knows now about a partition's leader, without I/O.
struct ox_kafka_leader ox_kafka_leader_check(const struct ox_kafka *k, const struct ox_kafka_topic *topic, int32_t partition);

// The factor that a new topic stores: `asked` if that is positive, else the default if that is above 1, else 0.
int32_t ox_kafka_factor_or_default(const struct ox_kafka *k, int32_t asked);
// True if the topic writes to a storage that any broker can serve, and which keeps its own copies.
bool ox_kafka_storage_is_shared(const struct ox_kafka *k, const struct ox_kafka_topic *topic);
// True if the topic writes to BookKeeper, with a write quorum below its factor or a quorum below min.insync.replicas.
bool ox_kafka_quorums_are_short(const struct ox_kafka *k, const struct ox_kafka_topic *topic,
                                const struct ox_policies *policies);
// How many replicas clients see. On shared storage that is the factor, or min.insync.replicas without one; elsewhere 1.
int32_t ox_kafka_replica_count(const struct ox_kafka *k, const struct ox_kafka_topic *topic);
// How many topics have one copy but asked for more. *ret_example is the first by name, borrowed, or NULL.
size_t ox_kafka_count_short_topics(const struct ox_kafka *k, const char **ret_example);

#endif
