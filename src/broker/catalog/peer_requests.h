// peer_requests.h - serves the requests of other brokers (core/peer.h).
#ifndef BROKER_CATALOG_PEER_REQUESTS_H
#define BROKER_CATALOG_PEER_REQUESTS_H

#include "broker/core/peer.h"

// Errors: UNSUPPORTED (no such request), INVALID (its arguments), SHUTDOWN, those of the request.
struct ox_peer_request {
    struct ox_op op;
    struct json_t *result; // result, possibly NULL; the caller releases it
};
// Starts to serve a request. `args` is borrowed until the operation finishes.
void ox_peer_serve(struct ox_shard *sh, struct ox_peer_request *request, const char *name, const struct json_t *args);

// A request that a higher module serves, with the contract of ox_peer_serve.
struct ox_peer_service {
    void (*serve)(struct ox_peer_service *service, struct ox_peer_request *request, const struct json_t *args);
};

#endif
