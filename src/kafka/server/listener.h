// listener.h - Kafka's listeners: named ports, each with a security protocol and an address for its clients.
#ifndef KAFKA_SERVER_LISTENER_H
#define KAFKA_SERVER_LISTENER_H

#include "base/str.h"

#define OX_KAFKA_LISTENERS_MAX 16

struct ox_kafka;
struct ox_listener;

// "NAME://HOST:PORT"
struct ox_kafka_endpoint {
    char name[64];  // in upper case
    char host[256]; // may be empty; an IPv6 address has no brackets
    uint16_t port;
};

enum ox_kafka_sasl {
    OX_KAFKA_SASL_OPTIONAL, // kafkaServicePort and kafkaServicePortTls take every kind of login
    OX_KAFKA_SASL_REQUIRED, // neither a certificate nor the anonymous role counts
    OX_KAFKA_SASL_REFUSED,  // only they count
};

struct ox_kafka_listener {
    struct ox_kafka_endpoint bound;
    struct ox_kafka_endpoint advertised; // an empty host and port 0 are not chosen yet
    bool secure;
    enum ox_kafka_sasl sasl;
    bool plain_logins;          // SCRAM users may use PLAIN
    struct ox_listener *socket; // NULL unless it is open
    struct ox_kafka *server;    // private
};

struct ox_kafka_listeners {
    struct ox_kafka_listener items[OX_KAFKA_LISTENERS_MAX];
    size_t count;
    bool named;          // they come from kafkaListeners
    size_t inter_broker; // if `named`: the index of the listener for calls between brokers
};

// The settings, none of which is NULL.
struct ox_kafka_listener_settings {
    const char *listeners;    // kafkaListeners
    const char *advertised;   // kafkaAdvertisedListeners
    const char *protocols;    // kafkaListenerSecurityProtocolMap
    const char *inter_broker; // kafkaInterBrokerListenerName
    bool clustered;           // else any listener can be the one for calls between brokers, since there are none
};

// Reads the settings, of which `listeners` must be set. False: a sentence that names the setting was appended to `why`.
bool ox_kafka_listeners_parse(const struct ox_kafka_listener_settings *settings, struct ox_kafka_listeners *ret,
                              struct ox_str *why) OX_CHECKED;
// Reads kafkaPlainLoginListeners into the listeners. Errors as above.
bool ox_kafka_listeners_allow_plain(struct ox_kafka_listeners *all, const char *names, struct ox_str *why) OX_CHECKED;
// The name that kafkaServicePortTls or kafkaServicePort has as a listener, whatever the authentication.
const char *ox_kafka_listener_default_name(bool secure);
// The static name of a security protocol, such as "SASL_SSL".
const char *ox_kafka_protocol_name(bool secure, bool sasl);

// Finds the endpoint with this name in a comma-separated list. False if there is none before the first malformed one.
bool ox_kafka_endpoint_find(const char *list, const char *name, struct ox_kafka_endpoint *ret) OX_CHECKED;
// Appends an endpoint to a comma-separated list.
void ox_kafka_endpoint_append(struct ox_str *list, const struct ox_kafka_endpoint *endpoint);

#endif
