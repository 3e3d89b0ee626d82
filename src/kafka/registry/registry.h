// registry.h - the schema registry as a service of the cluster. The owner of `_schemas` answers every request.
#ifndef KAFKA_REGISTRY_REGISTRY_H
#define KAFKA_REGISTRY_REGISTRY_H

#include "broker/core/peer.h"
#include "kafka/registry/api/api.h"

#define OX_REGISTRY_HOME_PATH "/oxbow/schema-registry" // see history.c

struct ox_kafka;
struct ox_registry;

// Attaches a registry to k->shard, before the shard starts. It stops with the shard. A broker whose port is off needs
// one too, because it may own the topic, which it then replays only when another broker calls.
struct ox_registry *ox_registry_new(struct ox_kafka *k, bool port_is_on);
// The file that holds embedded metadata. Another file than at the last start is a backup, so the ids leap ahead.
struct ox_registry_file {
    uint32_t id;      // differs in a copy; 0 if there is no such file
    uint64_t born_ms; // its creation time, or 0
    // When it was last written before this start, and when its inode last changed; or 0.
    uint64_t written_ms, changed_ms;
    uint64_t opened_ms; // the time of this start
};
// Names that file, before the shard starts.
void ox_registry_set_file(struct ox_registry *registry, struct ox_registry_file file);
// Frees it, once the shard has stopped. NULL is allowed.
void ox_registry_free(struct ox_registry *registry);
// The registry of a shard, or NULL.
struct ox_registry *ox_registry_find(const struct ox_shard *sh);

// One request, which waits through a transfer or takeover. The operation always succeeds and cannot be canceled: a
// failure is an answer in Confluent's form, with the status 503 if it may pass.
struct ox_registry_call {
    struct ox_op op;
    int status;         // result: HTTP
    struct ox_str body; // result: the caller frees it
};
// Serves the routes of api/api.h, and GET /oxbow/status, POST /oxbow/take-over and POST /oxbow/reserve. The request is
// copied. The caller has checked the permission.
void ox_registry_call(struct ox_registry *registry, struct ox_registry_call *call, const struct ox_registry_request *request);

// Serves the calls of other brokers. Its context is the shard.
extern const struct ox_peer_service ox_registry_service;

#endif
