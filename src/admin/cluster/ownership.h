// ownership.h - what the handlers that move bundles share.
#ifndef ADMIN_CLUSTER_OWNERSHIP_H
#define ADMIN_CLUSTER_OWNERSHIP_H

#include "admin/rest/request.h"
#include "move/ownership/ownership.h"

// The sentence for a request that needs several brokers, on a broker with an embedded metadata store.
#define ADMIN_ALONE \
    "this broker runs alone on an embedded metadata store; docs/operate/cluster.md shows how to form a cluster"

// Answers with the outcome of a finished request: 204, or the error with its reason.
void admin_ownership_answer(struct admin_request *r, const struct ox_ownership_request *request);
// A broker's id from what the user typed, which may be its web URL. Borrowed from `text`; NULL if that is NULL.
const char *admin_broker_named(const char *text);

#endif
