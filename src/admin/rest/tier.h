// tier.h - passes Pulsar's offload thresholds on to the cold tier, at the moment when they are set or removed.
//
// The tier never reads the stored policies, so a value in them moves nothing.
#ifndef ADMIN_REST_TIER_H
#define ADMIN_REST_TIER_H

#include "admin/rest/request.h"

// Applies the thresholds and the deletion lag of `policies` (borrowed; NULL: they were removed) to a namespace or topic,
// and warns about what has no effect. `only` names the one member that has changed, or is NULL.
// Errors: those of ox_storage_tier_thresholds.
void admin_tier_apply(struct admin_request *r, struct ox_op *op, const char *name, const json_t *policies, const char *only);
// A topic's policies are messages. So in a cluster with a bucket, this removes what may be a credential from its offload
// policies, which may be NULL, and warns of that.
void admin_tier_drop_secrets(struct admin_request *r, json_t *policies);

#endif
