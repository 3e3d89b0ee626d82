// grants.h - removes the grants on topics, for a revocation or a deletion.
#ifndef BROKER_CORE_GRANTS_H
#define BROKER_CORE_GRANTS_H

#include "broker/core/shard.h"
#include "broker/model/topic_name.h"

// Removes the stored grants on a deleted topic and its partitions, so that a later topic does not inherit them.
// Errors: those of the metadata store.
void grants_remove(struct ox_shard *sh, struct ox_op *op, const struct ox_topic_name *topic);

struct json_t;
// Removes grants on topics and on their partitions from a namespace's policies, and returns how many. `revoked` has a
// member for each topic's full name: true for all roles, or an object with a member for each role.
size_t grants_revoke(struct json_t *policies, const struct json_t *revoked);

#endif
