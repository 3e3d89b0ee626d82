// peer.h - requests from this broker to the others. spec/rest/peers.json lists the services that answer them.
#ifndef BROKER_CORE_PEER_H
#define BROKER_CORE_PEER_H

#include "broker/core/shard.h"

struct json_t;
struct peer;

// A request is POST OX_PEER_PATH/NAME with a JSON object. The response is {"error": "OK", "result": ...}, where the
// error is a name from errors.def. Every request must be safe to repeat: it is sent again, for a limited time, while
// the other broker is unreachable, starting or stopping.
// If the request has "bare": true and the result is a string, the response is "=" and that string, without escapes.
#define OX_PEER_PATH "/admin/v2/brokers/internal"

// Errors: those of the request, TIMEOUT (a broker did not answer), SHUTDOWN.
struct ox_peer_call {
    struct ox_op op;
    struct json_t *result; // result of a successful call, possibly NULL; the caller releases it
    char broker[128];      // result of a failed call: the id of the broker that failed, or empty
    unsigned status;       // result of ox_peer_call_once and _pulsar: the HTTP status
    unsigned pending;      // private
    enum ox_err err;       // private
    struct peer *only;     // private: in a call to one broker
};

// A request that this broker serves.
struct ox_peer_request {
    struct ox_op op;
    struct json_t *result; // result, possibly NULL; the caller releases it
};

// A kind of request that a higher module serves.
struct ox_peer_service {
    const char *name;
    // Finishes the request, which has begun and has no result yet. `args` is borrowed until then.
    void (*serve)(void *context, struct ox_peer_request *request, const struct json_t *args);
};

// Asks the owner of a topic, and follows the topic if it moves. `name` is static. Further errors: those of the owner
// lookup, EXISTS if this broker is or becomes the owner, so that the caller must do the work itself, and TOPIC_FENCED
// if the owner is a Pulsar broker, which is never sent a request. An owner without its lease gets NOT_OWNER.
void ox_peer_call_owner(struct ox_shard *sh, struct ox_peer_call *call, const struct ox_topic_name *topic,
                        const char *name, struct json_t *take_args);
// Like ox_peer_call_owner, but if this broker is the owner or is alone, `service` (static) serves the request here.
// After NOT_OWNER or TOPIC_FENCED it looks for the owner again, a few times.
void ox_peer_call_service(struct ox_shard *sh, struct ox_peer_call *call, const struct ox_topic_name *topic,
                          const struct ox_peer_service *service, void *context, struct json_t *take_args);
// Likewise, but until the deadline, and also after a lookup that has failed in a way that may pass.
void ox_peer_call_patiently(struct ox_shard *sh, struct ox_peer_call *call, const struct ox_topic_name *topic,
                            const struct ox_peer_service *service, void *context, struct json_t *take_args);
// Asks all other live brokers at once. A broker that leaves the cluster meanwhile is not waited for.
// The result is the concatenation of the arrays that they return, or NULL if none returned an array.
void ox_peer_call_all(struct ox_shard *sh, struct ox_peer_call *call, const char *name, struct json_t *take_args);
// Likewise, and `service` (static) serves the request on this broker too.
void ox_peer_call_everywhere(struct ox_shard *sh, struct ox_peer_call *call, const struct ox_peer_service *service,
                             void *context, struct json_t *take_args);
// Posts to a route with a response format of its own, at the owner of `topic` or, if that is NULL, at `broker`. The
// request is not repeated, and can be canceled. Any response is a success, with its status and its body as the result.
// Errors: those of the owner lookup and of client/http/call.h, and EXISTS as for ox_peer_call_owner.
void ox_peer_call_once(struct ox_shard *sh, struct ox_peer_call *call, const struct ox_topic_name *topic,
                       const struct ox_broker_info *broker, const char *path, struct json_t *take_args);
// On a guest: calls Pulsar's public route /admin/v2/DOMAIN/TENANT/NS/TOPIC + `rest` (static), without a body. Otherwise
// it is like ox_peer_call_once, and EXISTS means that a guest owns the topic.
void ox_peer_call_pulsar(struct ox_shard *sh, struct ox_peer_call *call, const struct ox_topic_name *topic,
                         const char *method, const char *rest);
// Makes a request wait on the other broker until that broker has seen this version of a node. Returns `args`.
struct json_t *ox_peer_after(struct json_t *args, const char *path, int64_t version);
// True on a guest, unless it knows that it or another guest holds the topic's bundle.
bool ox_pulsar_may_serve(const struct ox_shard *sh, const struct ox_topic_name *topic);
// True if another broker is live. Pulsar's brokers do not count.
bool ox_peers_exist(const struct ox_shard *sh);

#endif
