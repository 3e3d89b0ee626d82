// refusal.h - policies of Pulsar that change where messages go or who gets them, and that Oxbow does not carry out.
//
// A topic under such a policy is not loaded, so nothing of it is trimmed, expired or deleted. This applies only where
// Pulsar may have served the topics (ox_ml_may_inherit), and never to system topics. mledger/pulsar.h refuses by what
// a log itself holds.
#ifndef BROKER_CORE_REFUSAL_H
#define BROKER_CORE_REFUSAL_H

#include "broker/core/topic.h"

#define REFUSAL_OLD_STYLE "Oxbow does not support old-style names (tenant/cluster/namespace): leave it with Pulsar"

// Checks the policies of a topic's namespace and cluster. The topic is borrowed until op is done.
// Errors: UNSUPPORTED (*ret_why gets a static sentence), CORRUPT, those of the metadata store.
void refusal_check_namespace(const struct ox_topic *t, struct ox_op *op, const char **ret_why);
// The static sentence with which a topic's own or global policies refuse it, or NULL. The topic must be in its scope.
const char *refusal_of_topic(const struct ox_topic *t);
// Likewise for a topic that need not be loaded.
const char *refusal_of_name(const struct policy_scope *scope, const struct ox_topic_name *name);
// Checks, past all caches, whether a namespace can be taken from a running Pulsar. An offload policy refuses that too,
// because Pulsar would act on it at any time. *ret_why gets a static sentence or NULL. `ns` is borrowed until op is done.
// Errors: NAMESPACE_NOT_FOUND, those of the metadata store.
void refusal_inspect_namespace(struct ox_shard *sh, struct ox_op *op, const char *ns, const char **ret_why);
// True for a snapshot topic of Pulsar's transactions. Nothing else records which topics have aborted messages, so one
// that is served or partitioned is deleted only with its namespace.
bool refusal_keeps_snapshots(const struct ox_shard *sh, const struct ox_topic_name *name);

#endif
