// peer.h - requests from this broker to the others. catalog/peer_requests.c lists and serves them.
#ifndef BROKER_CORE_PEER_H
#define BROKER_CORE_PEER_H

#include "broker/core/shard.h"

struct json_t;

// A request is POST OX_PEER_PATH/NAME with a JSON object. The response is {"error": "OK", "result": ...}, where the
// error is a name from errors.def. Every request must be safe to repeat: it is sent again, for a limited time, while
// the other broker is unreachable, starting or stopping.
#define OX_PEER_PATH "/admin/v2/brokers/internal"

// Errors: those of the request, TIMEOUT (a broker did not answer), SHUTDOWN.
struct ox_peer_call {
    struct ox_op op;
    struct json_t *result; // result of a successful call, possibly NULL; the caller releases it
    char broker[128];      // result of a failed call: the id of the broker that failed, or empty
    unsigned pending;      // private
    enum ox_err err;       // private
};

// Asks the owner of a topic, and follows the topic if it moves. `name` is static. Further errors: those of the owner
// lookup, and EXISTS if this broker is or becomes the owner, so that the caller must do the work itself.
void ox_peer_call_owner(struct ox_shard *sh, struct ox_peer_call *call, const struct ox_topic_name *topic,
                        const char *name, struct json_t *take_args);
// Asks all other live brokers at once. A broker that leaves the cluster meanwhile is not waited for.
// The result is the concatenation of the arrays that they return, or NULL if none returned an array.
void ox_peer_call_all(struct ox_shard *sh, struct ox_peer_call *call, const char *name, struct json_t *take_args);
// Makes a request wait on the other broker until that broker has seen this version of a node. Returns `args`.
struct json_t *ox_peer_after(struct json_t *args, const char *path, int64_t version);
// True if another broker is live.
bool ox_peers_exist(const struct ox_shard *sh);

#endif
