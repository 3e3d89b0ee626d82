// grants.h - removes the permissions of a deleted topic, so that a later topic of that name does not inherit them.
#ifndef BROKER_CORE_GRANTS_H
#define BROKER_CORE_GRANTS_H

#include "broker/core/shard.h"
#include "broker/model/topic_name.h"

// `topic` is borrowed until `op` finishes. Errors: those of the metadata store.
void grants_remove(struct ox_shard *sh, struct ox_op *op, const struct ox_topic_name *topic);

#endif
