// schemas.h - the broker's use of the schema registry: which schema a topic has, and deleting it with the topic.
#ifndef BROKER_SCHEMA_SCHEMAS_H
#define BROKER_SCHEMA_SCHEMAS_H

#include "broker/core/hooks.h"
#include "schema/registry.h"

struct avro_type;

// Deletes a topic's schema with the topic.
extern const struct ox_topic_hooks schema_hooks;

// Creates the registry of a shard.
struct ox_schemas *schemas_new(struct ox_shard *sh);
// The id of a topic's schema, to be freed. As in Pulsar, it leaves out the domain, the partition and a v1 name's cluster.
char *ox_schema_id(const struct ox_topic_name *name);
// ox_schemas_submit for a topic, which need not exist or be owned by this broker.
void ox_topic_schema_submit(struct ox_shard *sh, struct ox_schema_request *q, const struct ox_topic_name *name);
// The strategy of a topic that has these policies.
enum ox_schema_strategy ox_topic_schema_strategy(const struct ox_shard *sh, const struct ox_topic_name *name,
                                                 const struct ox_policies *policies);

// Purges the schema of a topic that is being deleted, unless a persistent topic with the same schema id still needs it.
// `purpose` is that of the topic's deletion. Errors: those of the metadata store.
void schemas_delete_topic(struct ox_shard *sh, struct ox_op *op, const struct ox_topic_name *name, int purpose);
// Purges all schemas of a namespace. Errors: those of the metadata store.
void schemas_delete_namespace(struct ox_shard *sh, struct ox_op *op, const char *ns);
// The schema with which Oxbow writes topic policy events. The caller releases it with ox_schema_fini.
struct ox_schema schemas_of_events(void);
// Registers the schema of topic policy events for the topic that holds them, and stores its version in *ret_version.
// With op and ret_version NULL it runs in the background. Errors: those of the registry.
void schemas_register_events(struct ox_topic *events, struct ox_op *op, int64_t *ret_version);
// Likewise for another of Pulsar's system topics.
void schemas_register_avro(struct ox_topic *events, struct ox_op *op, const struct avro_type *type, int64_t *ret_version);

#endif
