// peer_requests.h - serves the requests of other brokers (core/peer.h).
#ifndef BROKER_CATALOG_PEER_REQUESTS_H
#define BROKER_CATALOG_PEER_REQUESTS_H

#include "broker/core/peer.h"

// Serves a request on a running shard, like `serve` of struct ox_peer_service.
// Errors: UNSUPPORTED (no such request), INVALID (its arguments), those of the request.
void ox_peer_serve(struct ox_shard *sh, struct ox_peer_request *request, const char *name, const struct json_t *args);

#endif
