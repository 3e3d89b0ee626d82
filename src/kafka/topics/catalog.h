// catalog.h - the topics that Kafka clients see, by name and by id: the persistent topics of public/default.
//
// The catalog is read before the first request is served, and then follows the metadata store through watches. It may
// lag behind changes made elsewhere. A miss justifies a retriable error, but only ox_kafka_topic_read proves that a
// topic is gone. The configs of a topic without partitions are not watched, so only that call shows them.
#ifndef KAFKA_TOPICS_CATALOG_H
#define KAFKA_TOPICS_CATALOG_H

#include "base/kv.h"
#include "broker/format/partitions_node.h"
#include "kafka/log/rules/rules.h"
#include "kafka/server/server.h"
#include "kafka/topics/names.h"

#define OX_KAFKA_REPLICAS_MAX 32 // a factor may be 32,767, and a response lists the replicas of every partition

// Read-only, and borrowed until the caller returns to the loop.
struct ox_kafka_topic {
    const char *name;
    struct ox_kafka_uuid id;
    int32_t partitions;
    int32_t replication_factor; // that was asked for, up to OX_KAFKA_REPLICAS_MAX; 0 if none was. See leader.h
    bool partitioned;           // false: a plain Pulsar topic, shown as one partition
    bool native;                // created through Kafka: it has a stored id, and inherits the broker's defaults
    bool internal;              // a coordinator's state log, which clients may not change
    struct ox_kv configs;       // those that were set or inherited, by Kafka's names
    struct ox_kv inherited;     // the values that it took from a broker's defaults (defaults.h)
    struct ox_kv defaults;      // of a copy: the defaults at its source, which replace this broker's (defaults.h)
    struct ox_kv followed;      // the highest default retention so far; empty unless it follows a raised one (follow.h)
    struct ox_kv clusters;      // its members with OX_CONFIG_CLUSTER_PREFIX (rules/stored.h), by their whole names
    struct ox_mirror_mark mirror;
    uint64_t created_ms;          // wall time, by the metadata store; 0 unless it is partitioned or watched
    uint64_t writable_ns;         // unless it is read-only: since when this broker has known it as writable
    unsigned archives;            // of its last mirror, as in struct plan_filters; current only for an edit (change.h)
    struct ox_rule_configs rules; // for ox_rules_of; `used` is only assumed, unless it is managed
};

// The topic of a name, or NULL.
const struct ox_kafka_topic *ox_kafka_topic_find(const struct ox_kafka *k, const char *name);
// The topic of an id, or NULL.
const struct ox_kafka_topic *ox_kafka_topic_find_id(const struct ox_kafka *k, struct ox_kafka_uuid id);
// The topic after `topic` in no particular order, the first for NULL, and NULL after the last.
const struct ox_kafka_topic *ox_kafka_topic_next(const struct ox_kafka *k, const struct ox_kafka_topic *topic);
// True if the topic, which may be NULL, has this partition.
bool ox_kafka_topic_has(const struct ox_kafka_topic *topic, int32_t partition);
// What tells a topic from an earlier one with the same id: `created_ms`, or 0 if it is native and so needs nothing.
int64_t ox_kafka_topic_incarnation(const struct ox_kafka_topic *topic);
// Frees `configs`, `inherited`, `defaults`, `followed` and `clusters`.
void ox_kafka_topic_free_configs(struct ox_kafka_topic *topic);
// A topic with its own copies of these lists. The name stays borrowed.
struct ox_kafka_topic ox_kafka_topic_dup_configs(const struct ox_kafka_topic *topic);
// True if these lists are the same in both topics.
bool ox_kafka_topic_configs_equal(const struct ox_kafka_topic *a, const struct ox_kafka_topic *b);
// What `rules` will be once a new or edited topic is stored.
struct ox_rule_configs ox_kafka_topic_preview(const struct ox_kafka_topic *topic);
// The broker's name of a partition. Free it with ox_topic_name_fini.
void ox_kafka_partition_name(struct ox_topic_name *ret, const struct ox_kafka_topic *topic, int32_t partition);
// NULL if the catalog has been read. Otherwise it starts reading and returns a list for OX_PARK, which is woken with OK
// when the catalog has been read, or with SHUTDOWN. Call it between ox_kafka_listen and ox_kafka_stop.
struct ox_list *ox_kafka_catalog_waiters(struct ox_kafka *k);
// A number that rises whenever a topic appears, changes or goes. It is 0 until the catalog has been read.
uint64_t ox_kafka_catalog_generation(const struct ox_kafka *k);

// Reads one topic from the metadata store into the catalog. The name is copied. Errors: TOPIC_NOT_FOUND,
// TOPIC_FENCED (it is marked for deletion), INVALID_TOPIC_NAME, CORRUPT, those of the metadata store.
void ox_kafka_topic_read(struct ox_kafka *k, struct ox_op *op, const char *name);
// Watches a topic without partitions from now on, so that it has `created_ms` after its next read. No effect on others.
void ox_kafka_topic_watch(struct ox_kafka *k, const char *name);

extern const struct ox_kafka_service ox_kafka_catalog_service;

#endif
