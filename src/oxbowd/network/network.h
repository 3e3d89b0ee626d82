// network.h - the broker's ports and addresses, its TLS endpoints, and its credentials for other brokers.
#ifndef OXBOWD_NETWORK_NETWORK_H
#define OXBOWD_NETWORK_NETWORK_H

#include "client/credentials.h"
#include "io/tls/tls.h"
#include "kafka/server/listener.h"
#include "oxbowd/config/config.h"
#include "replication/replication.h"

enum network_protocol { NETWORK_PULSAR, NETWORK_WEB, NETWORK_REGISTRY, NETWORK_PROTOCOLS };

// Zero it and set the public members, which are borrowed.
struct network {
    struct ox_net *net;                // public
    const struct ox_config *config;    // public
    struct ox_metrics *metrics;        // public: may be NULL
    struct ox_credentials credentials; // read-only: for other brokers
    struct ox_tls *bookies;            // read-only: NULL for plain connections
    struct network_address {
        char *main;                 // of the plain port, or else of the TLS port; NULL if both are off
        char *tls;                  // NULL if that port is off
    } addresses[NETWORK_PROTOCOLS]; // read-only: what is advertised, set by network_listen
    struct network_kafka {
        struct ox_kafka_listeners listeners; // the caller of network_kafka_listen takes over their sockets
        char *advertised;                    // "NAME://HOST:PORT,..."
        struct network_address clients;      // for releases that know no named listeners
        char *peer, *peer_tls;               // where other brokers call this one; NULL if not with that transport
        struct ox_tls *peers;                // for calls to a named inter-broker listener with TLS, else NULL
    } kafka;                                 // read-only; the addresses are NULL without a listener
    struct ox_tls *binary, *web;             // private
    bool clustered;                          // private: it is ready to call other brokers
};

// Loads the certificates and credentials that the settings name. False: a sentence was appended to `why`.
bool network_open(struct network *n, struct ox_str *why) OX_CHECKED;
// Repeats the checks of network_open for a broker that becomes part of a cluster, although its settings name embedded
// metadata. It may set kafka.peers, and has no effect the second time. False: a sentence was appended to `why`.
bool network_join_cluster(struct network *n, struct ox_str *why) OX_CHECKED;
// How to reach other clusters. The result borrows from the settings.
struct ox_replication_config network_replication(const struct network *n);
// Loads changed certificates in the background.
void network_reload(struct network *n);
// Frees the members, also after a failed open.
void network_close(struct network *n);

// Opens a protocol's ports. The caller takes over *ret, which is NULL if both are off. Another call for
// the protocol replaces its addresses.
// Errors: those of ox_net_listen, with a sentence appended to `why`.
enum ox_err network_listen(struct network *n, enum network_protocol protocol, struct ox_str *why,
                           struct ox_listener **ret) OX_CHECKED;
// Reads the Kafka listeners from the settings, and checks them against those of authentication and TLS. False: a
// sentence was appended to `why`.
bool network_kafka_configure(const struct ox_config *c, bool clustered, struct ox_kafka_listeners *ret,
                             struct ox_str *why) OX_CHECKED;
// Opens the Kafka listeners, of which there may be none. Errors: as for network_listen; none is open then.
enum ox_err network_kafka_listen(struct network *n, struct ox_str *why) OX_CHECKED;
// Reports each pair of listeners that have the same port and address, and a schema registry without Kafka.
// Errors: INVALID, unless only the default Kafka port is lost, which is a warning.
enum ox_err network_check_ports(const struct ox_config *c, struct ox_config_trouble *t) OX_CHECKED;
// Appends a sentence about a port that could not be opened. `key` is the setting of the plain port.
void network_explain_port(struct ox_str *why, const char *host, uint16_t port, enum ox_err err, const char *key, bool secure);
// The configured plain port, or OX_CONFIG_OFF.
int64_t network_plain_port(const struct ox_config *c, enum network_protocol protocol);
// True if the settings give the schema registry a port.
bool network_has_registry(const struct ox_config *c);
// True if they give it or the REST API a TLS port.
bool network_has_https(const struct ox_config *c);
// The configured port in the broker's id: the HTTP port, or else the HTTPS port.
uint16_t network_id_port(const struct ox_config *c);
// True if the settings name shared metadata, so that the broker may have to call others.
bool network_clustered(const struct ox_config *c);
// True for an address that stands for all of the machine's.
bool network_is_wildcard(const char *host);
// True if a port that is bound to `host` has no name but the address at which each connection arrives.
bool network_any_address(const struct ox_config *c, const char *host);
// The host that other brokers are told, and clients too unless network_any_address holds.
const char *network_host(const struct ox_config *c);
// That host and a port after a prefix, with an IPv6 address in brackets. The caller frees it.
char *network_dup_address(const struct ox_config *c, const char *prefix, uint16_t port);

#endif
