// guard.h - lets the schema registry, which is a higher module, keep clients from losing or forking its topic.
#ifndef BROKER_CORE_GUARD_H
#define BROKER_CORE_GUARD_H

#include "broker/core/topic.h"

#define OX_GUARDED_NAME "_schemas" // in public/default
#define OX_GUARDED_WRITE_TEXT                                                                                 \
    "Oxbow's schema registry writes this topic, and a second writer would repeat its ids. Use its REST API, " \
    "or turn schemaRegistryPort off on every broker"
#define OX_GUARDED_SHAPE_TEXT                                                                                   \
    "the schema registry needs this topic, with one partition and cleanup.policy=compact. To delete or change " \
    "it, first turn schemaRegistryPort off. Records cannot be decoded without their schemas"

// Its functions implement the calls below.
struct ox_topic_guard {
    enum ox_err (*check_write)(const struct ox_topic *t);
    bool (*keeps)(const struct ox_topic_name *name, struct ox_buf node);
};

// Installs a guard, which is borrowed for the life of the shard. Without one, everything is allowed.
void ox_guard_install(struct ox_shard *sh, struct ox_topic_guard *guard);
// Whether a client may append to a loaded topic, terminate it or delete it. Errors: NOT_ALLOWED, TOPIC_FENCED while the
// registry is still finding out who writes the topic, and those of reading it.
enum ox_err ox_guard_check_write(const struct ox_topic *t) OX_CHECKED;
// True if the partitioned topic with this metadata node must not be deleted, grow, or get a policy that deletes.
bool ox_guard_keeps(const struct ox_shard *sh, const struct ox_topic_name *name, struct ox_buf node);
// True if a Pulsar client's first use must not create this topic, which would get a shape that the registry cannot use.
bool ox_guard_reserves(const struct ox_shard *sh, const struct ox_topic_name *name);

#endif
