// spread.h - namespace operations in a cluster, which run bundle by bundle. Each answers the request.
#ifndef ADMIN_NAMESPACE_SPREAD_H
#define ADMIN_NAMESPACE_SPREAD_H

#include "admin/namespace/namespace.h"

// Transfers the bundles of `policies` that lie in `range`: to the broker in the parameter destinationBroker, or else to
// brokers that the placement chooses. The broker must be part of a cluster.
void admin_spread_transfer(struct admin_request *r, json_t *policies, struct ox_bundle range);
// Sends a request for a whole namespace to the owner of each bundle, with the bundle's name added to the path.
void admin_spread_forward(struct admin_request *r, json_t *policies);

#endif
