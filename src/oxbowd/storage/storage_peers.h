// storage_peers.h - connects the storage switch to the owner lookup and to the HTTP ports of the other brokers.
#ifndef OXBOWD_STORAGE_STORAGE_PEERS_H
#define OXBOWD_STORAGE_STORAGE_PEERS_H

#include "broker/core/shard.h"
#include "move/storage/peers.h"

// All members are private.
struct storage_peers {
    struct ox_storage_peers peers;
    struct ox_storage *storage;
    struct ox_shard *shard;
    struct ox_shard_listener listener;
    struct ox_list queued, running; // requests
    struct ox_kv ownerless;         // keys: namespaces that do not exist, so that no broker can load their topics
    uint64_t ownerless_until_ns;
    bool stopped;
};

// Makes the storage use it. Call it before ox_storage_start.
void storage_peers_start(struct storage_peers *p, struct ox_storage *storage, struct ox_shard *shard);
// Fails all requests, so that ox_storage_stop does not wait for a broker that is frozen. A zeroed struct is allowed.
void storage_peers_stop(struct storage_peers *p);

#endif
