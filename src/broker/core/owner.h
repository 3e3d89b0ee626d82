// owner.h - the owner lookup: which broker serves a topic, which brokers are alive, and which of them leads.
//
// Opening a topic's log fences its previous writer, so only the owner may load a topic. Topic loads, client lookups and
// REST routes all ask here. By default this broker owns every topic; a cluster installs its own implementation.
#ifndef BROKER_CORE_OWNER_H
#define BROKER_CORE_OWNER_H

#include "broker/model/bundle.h"
#include "broker/model/listeners.h"
#include "broker/model/topic_name.h"
#include "io/op.h"

struct ox_broker_config;
struct ox_credentials;
struct ox_http_call;
struct ox_http_pool;
struct ox_net;
struct ox_owners;

// The addresses of a broker's TLS ports. Each is NULL if that port is off.
struct ox_tls_addresses {
    const char *service_url;   // "pulsar+ssl://HOST:PORT"
    const char *web_url;       // "https://HOST:PORT"
    const char *kafka_address; // "HOST:PORT"
};

// Where other brokers call a broker's Kafka ports, as "HOST:PORT". Each is NULL if that port is off.
struct ox_kafka_peer_addresses {
    const char *plain, *tls;
};

#define OX_ZONE_BYTES 64u // of a zone's name, with its NUL

// Where a client is, seen from a broker that has a zone.
enum ox_client_zone { OX_CLIENT_ZONE_SAME, OX_CLIENT_ZONE_OTHER, OX_CLIENT_ZONE_UNKNOWN, OX_CLIENT_ZONE_COUNT };

// A broker and its addresses. The strings are borrowed until the caller returns to the loop, unless stated otherwise.
struct ox_broker_info {
    const char *id;                // "HOST:WEBPORT"
    const char *service_url;       // "pulsar://HOST:PORT"
    const char *web_url;           // "http://HOST:WEBPORT"
    struct ox_listeners listeners; // its advertised listeners
    const char *kafka_address;     // "HOST:PORT", or NULL if it has no Kafka listener
    int32_t kafka_node_id;         // valid with kafka_address
    struct ox_tls_addresses tls;   // where a plain port is off, the address above repeats this one
    struct ox_kafka_peer_addresses kafka_peer;
    // "NAME://HOST:PORT,...", for Kafka clients; an empty HOST is like `any_address`. NULL without a Kafka listener.
    const char *kafka_listeners;
    // It listens on all addresses and has no advertisedAddress. Its URLs name a loopback address, so every broker of
    // its cluster is on one machine, and a client is told the address at which it has reached that machine.
    bool any_address;
    bool cut_off;     // from ox_owners_broker_at: it cannot be reached, and it or this broker has yielded its bundles
    const char *zone; // brokerZone, or NULL
};

enum ox_owner_state {
    OX_OWNER_NONE,   // no owner is known
    OX_OWNER_LOCAL,  // this broker owns the bundle; see also enum ox_lease
    OX_OWNER_REMOTE, // another live broker owns it
    OX_OWNER_MOVING, // it is being assigned, transferred or split
};

struct ox_owner {
    enum ox_owner_state state;
    struct ox_broker_info broker; // LOCAL and REMOTE: the owner. MOVING: the destination, or zeroed. NONE: zeroed
    int32_t epoch;                // rises with each change of owner; 0 on a broker that runs alone
    // With REMOTE, on a guest: `broker` is a Pulsar broker. It is the owner as far as this broker knows, or else any of
    // them. Pulsar has the last word, so a client must ask there. It serves only Pulsar's own commands and routes.
    bool pulsar;
};

// Finds the owner, waiting while the bundle moves. The result is LOCAL or REMOTE; with `no_assign` it can be NONE.
// A lookup does not check that the topic or its namespace exists, but may notice that the namespace does not.
// Errors: NAMESPACE_NOT_FOUND, NOT_OWNER (no broker can take the bundle), TIMEOUT, SHUTDOWN, metadata store errors.
struct ox_owner_lookup {
    struct ox_op op;
    bool no_assign;        // in: leave a bundle that has no owner without one
    struct ox_owner owner; // result; its strings live until ox_owner_lookup_fini or the next lookup
};

// An implementation. `ns` is "tenant/namespace", borrowed for the call; `hash` is any hash in the bundle.
struct ox_owners_ops {
    struct ox_owner (*check)(const struct ox_owners *o, const char *ns, uint32_t hash);
    // The operation has begun. End it with ox_owner_lookup_finish, or with ox_op_finish and an error.
    void (*lookup)(struct ox_owners *o, struct ox_owner_lookup *lookup, const char *ns, uint32_t hash);
    bool (*broker_at)(const struct ox_owners *o, size_t index, struct ox_broker_info *ret);
    bool (*leader)(const struct ox_owners *o, struct ox_broker_info *ret);
    // May be NULL; see ox_owner_refuse.
    bool (*refuse)(struct ox_owners *o, const struct ox_topic_name *topic, const char *why);
};

// What this broker knows about its right to its bundles. A broker without peers always holds its lease.
enum ox_lease {
    OX_LEASE_HELD, // no other broker can have taken them
    // The metadata store is silent, and no peer is known to reach it. Loaded topics stay LOCAL and readable, but no topic
    // loads, and appends wait. Another broker may have more records, so an answer that says where a topic ends, or that
    // something does not exist, must become an error that clients retry.
    OX_LEASE_EXPIRED,
    OX_LEASE_LOST, // the broker assumes that it was replaced: it is not ready, and keeps no client's connection
};

struct ox_owners {
    const struct ox_owners_ops *ops;       // public: replaced before the broker serves
    void *ctx;                             // public: for the implementation
    struct ox_net *net;                    // public: for calls to other brokers (client/http/call.h)
    struct ox_http_pool *pool;             // read-only: for those calls that are safe to repeat
    const char *kafka_address;             // public: of this broker, borrowed; NULL without a Kafka listener
    int32_t kafka_node_id;                 // public: of this broker
    struct ox_tls_addresses tls;           // public: of this broker, borrowed
    struct ox_credentials *credentials;    // public: for calls to other brokers (client/credentials.h), or NULL
    const struct ox_broker_config *config; // private

    struct ox_kafka_peer_addresses kafka_peer; // public: of this broker, borrowed
    const char *kafka_listeners;               // public: of this broker, borrowed
    bool any_address;                          // public: of this broker
    const char *zone;                          // public: of this broker, borrowed; or NULL
    uint64_t bundles_gained;                   // public: the implementation counts them, before ox_shard_notify
    // Read-only: Pulsar's brokers share the metadata, and may serve any topic next. They are not among the live brokers
    // below. It ends with `oxbowctl pulsar finish`.
    bool guest;
    enum ox_lease lease; // public: the implementation sets it, before ox_shard_notify
};

#define OX_NO_LEASE_TEXT "the metadata store has not confirmed this broker's session in time"

// True unless the lease is held.
static inline bool ox_owners_may_be_stale(const struct ox_owners *o)
{
    return o->lease != OX_LEASE_HELD;
}

// Installs the default implementation. `config` is borrowed for the life of `o` and read at each use.
void ox_owners_init(struct ox_owners *o, const struct ox_broker_config *config);
// True if the default implementation was replaced, so that other brokers may exist.
bool ox_owners_clustered(const struct ox_owners *o);
// This broker.
struct ox_broker_info ox_owners_self(const struct ox_owners *o);
// The live brokers, this one included, from index 0. False after the last one.
bool ox_owners_broker_at(const struct ox_owners *o, size_t index, struct ox_broker_info *ret) OX_CHECKED;
// The live broker with this id. False if there is none.
bool ox_owners_find_broker(const struct ox_owners *o, const char *id, struct ox_broker_info *ret) OX_CHECKED;
// The leader. False while there is none.
bool ox_owners_leader(const struct ox_owners *o, struct ox_broker_info *ret) OX_CHECKED;
// Sends a request to a broker's HTTP or HTTPS port with this broker's credentials, like ox_http_call. `target` is the
// percent-encoded path and query. A GET uses the pool.
void ox_owners_http_call(const struct ox_owners *o, const struct ox_broker_info *to, struct ox_http_call *call,
                         const char *method, const char *target, const char *json);

// What this broker knows now about a topic's owner, without I/O. NONE is no proof that the topic has no owner.
struct ox_owner ox_owner_check(const struct ox_owners *o, const struct ox_topic_name *topic);
// Likewise for the bundle of namespace `ns` that holds `hash`.
struct ox_owner ox_owner_check_hash(const struct ox_owners *o, const char *ns, uint32_t hash);
// True if ox_owner_check says LOCAL and the lease is held, so that this broker may open logs of the topic.
bool ox_owner_is_local(const struct ox_owners *o, const struct ox_topic_name *topic);

// Reports that this broker cannot serve a topic of one of its bundles. True if the bundle goes back to Pulsar for that
// reason, so that the client should try again.
bool ox_owner_refuse(struct ox_owners *o, const struct ox_topic_name *topic, const char *why);

// Starts a lookup. The struct must be zeroed before its first use. `topic` is borrowed for the call.
void ox_owner_lookup(struct ox_owners *o, struct ox_owner_lookup *lookup, const struct ox_topic_name *topic);
// Likewise for the bundle of namespace `ns` that holds `hash`.
void ox_owner_lookup_hash(struct ox_owners *o, struct ox_owner_lookup *lookup, const char *ns, uint32_t hash);
// Frees the result. A zeroed struct is allowed.
void ox_owner_lookup_fini(struct ox_owner_lookup *lookup);
// For implementations: finishes a lookup successfully with a copy of `owner`.
void ox_owner_lookup_finish(struct ox_owner_lookup *lookup, const struct ox_owner *owner);

// Chooses between a member of ox_broker_info and its counterpart in `tls`. NULL if that port is off.
const char *ox_broker_address(const char *address, const char *tls_address, bool secure);
// A broker's plain or TLS service URL for an advertised listener, or NULL if it has none. A NULL or empty name means
// the internal listener. The caller frees the result.
char *ox_broker_dup_service_url(const struct ox_broker_info *broker, const char *listener, bool secure);
// Likewise for a client that has reached this machine at `arrival`; see ox_broker_dup_url_at.
char *ox_broker_dup_service_url_at(const struct ox_broker_info *broker, const char *listener, bool secure,
                                   const char *arrival);
// A copy of one of a broker's own URLs, or NULL for NULL. If the broker has `any_address`, the host is replaced by
// `arrival`, a name or an IP address without brackets, unless that is empty. The caller frees the result.
char *ox_broker_dup_url_at(const struct ox_broker_info *broker, const char *url, const char *arrival);

// A copy that owns its strings. Free it with ox_broker_info_fini.
struct ox_broker_info ox_broker_info_dup(const struct ox_broker_info *broker);
// Frees and zeroes a copy. A zeroed struct is allowed.
void ox_broker_info_fini(struct ox_broker_info *copy);

#endif
