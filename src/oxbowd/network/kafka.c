// kafka.c - the Kafka listeners: which ones the settings ask for, whether they are safe, and their addresses.
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "kafka/topics/leader.h"
#include "oxbowd/network/network.h"

#define KAFKA_STANDARD_PORT 9092

// ---- kafkaServicePort and kafkaServicePortTls

// By default the Kafka port follows a Pulsar port that is off or arbitrary.
static int64_t ports_plain(const struct ox_config *c)
{
    if (c->kafkaServicePort != OX_CONFIG_UNSET)
        return c->kafkaServicePort;
    int64_t pulsar = network_plain_port(c, NETWORK_PULSAR);
    return pulsar > 0 ? KAFKA_STANDARD_PORT : pulsar;
}

static bool ports_add(const struct ox_config *c, bool secure, struct ox_kafka_listeners *all, struct ox_str *why)
{
    const char *chosen = secure ? c->kafkaAdvertisedAddressTls : c->kafkaAdvertisedAddress;
    int64_t port = secure ? c->kafkaServicePortTls : ports_plain(c);
    struct ox_kafka_node node = {0};
    if (*chosen && !ox_kafka_address_parse(chosen, &node)) {
        ox_str_addf(why, "kafkaAdvertisedAddress%s: \"%s\" is not HOST:PORT or [IPV6]:PORT", secure ? "Tls" : "", chosen);
        return false;
    }
    if (port < 0)
        return true;
    struct ox_kafka_listener *l = &all->items[all->count++];
    *l = (struct ox_kafka_listener){.bound.port = (uint16_t)port, .advertised.port = (uint16_t)node.port, .secure = secure};
    snprintf(l->bound.name, sizeof l->bound.name, "%s", ox_kafka_listener_default_name(secure));
    snprintf(l->advertised.host, sizeof l->advertised.host, "%s", node.host);
    return true;
}

// ---- kafkaListeners

// The setting that would have no effect, or NULL.
static const char *settings_find_ignored(const struct ox_config *c)
{
    const struct {
        const char *name;
        bool set, named;
    } settings[] = {
        {"kafkaServicePort", c->kafkaServicePort >= 0, false},
        {"kafkaServicePortTls", c->kafkaServicePortTls >= 0, false},
        {"kafkaAdvertisedAddress", *c->kafkaAdvertisedAddress != 0, false},
        {"kafkaAdvertisedAddressTls", *c->kafkaAdvertisedAddressTls != 0, false},
        {"kafkaAdvertisedListeners", *c->kafkaAdvertisedListeners != 0, true},
        {"kafkaListenerSecurityProtocolMap", *c->kafkaListenerSecurityProtocolMap != 0, true},
        {"kafkaInterBrokerListenerName", *c->kafkaInterBrokerListenerName != 0, true},
    };
    for (size_t i = 0; i < OX_COUNT(settings); i++)
        if (settings[i].set && settings[i].named != (*c->kafkaListeners != 0))
            return settings[i].name;
    return NULL;
}

// The short name and Pulsar's class name both end that way.
static bool settings_accept_certificates(const struct ox_config *c)
{
    return strcasestr(c->authenticationProviders, "tls") != NULL;
}

// Why a listener's protocol contradicts the authentication settings, or NULL.
static const char *listener_fault(const struct ox_config *c, const struct ox_kafka_listener *l, bool for_brokers)
{
    bool sasl = l->sasl == OX_KAFKA_SASL_REQUIRED;
    bool anonymous = c->authenticationEnabled && !sasl && !(l->secure && settings_accept_certificates(c));
    if (sasl && !c->authenticationEnabled)
        return "which needs authenticationEnabled";
    if (anonymous && !*c->anonymousUserRole)
        return l->secure ? "on which no client can log in; use SASL_SSL, add tls to authenticationProviders, or set "
                           "anonymousUserRole"
                         : "on which no client can log in; use SASL_PLAINTEXT, or set anonymousUserRole";
    if (for_brokers && anonymous && c->authorizationEnabled)
        return "on which brokers would call each other without a login; choose another protocol, or another "
               "kafkaInterBrokerListenerName";
    if (for_brokers && c->brokerClientTlsEnabled && !l->secure)
        return "but brokerClientTlsEnabled asks for TLS between brokers; choose another protocol, or another "
               "kafkaInterBrokerListenerName";
    return NULL;
}

static bool listeners_check(const struct ox_config *c, bool clustered, const struct ox_kafka_listeners *all,
                            struct ox_str *why)
{
    for (size_t i = 0; i < all->count; i++) {
        const struct ox_kafka_listener *l = &all->items[i];
        const char *fault = listener_fault(c, l, i == all->inter_broker && clustered);
        if (fault) {
            ox_str_addf(why, "kafkaListenerSecurityProtocolMap: the listener %s has the protocol %s, %s", l->bound.name,
                        ox_kafka_protocol_name(l->secure, l->sasl == OX_KAFKA_SASL_REQUIRED), fault);
            return false;
        }
    }
    return true;
}

bool network_kafka_configure(const struct ox_config *c, bool clustered, struct ox_kafka_listeners *ret, struct ox_str *why)
{
    const char *ignored = settings_find_ignored(c);
    *ret = (struct ox_kafka_listeners){0};
    if (ignored) {
        ox_str_addf(why, "%s has no effect %s kafkaListeners; %s", ignored, *c->kafkaListeners ? "with" : "without",
                    *c->kafkaListeners ? "remove one of the two" : "set that too");
        return false;
    }
    if (!*c->kafkaListeners)
        return ports_add(c, false, ret, why) && ports_add(c, true, ret, why) &&
               ox_kafka_listeners_allow_plain(ret, c->kafkaPlainLoginListeners, why);
    struct ox_kafka_listener_settings settings = {.listeners = c->kafkaListeners,
                                                  .advertised = c->kafkaAdvertisedListeners,
                                                  .protocols = c->kafkaListenerSecurityProtocolMap,
                                                  .inter_broker = c->kafkaInterBrokerListenerName,
                                                  .clustered = clustered};
    return ox_kafka_listeners_parse(&settings, ret, why) && listeners_check(c, clustered, ret, why) &&
           ox_kafka_listeners_allow_plain(ret, c->kafkaPlainLoginListeners, why);
}

// ---- addresses

// Fills in what the settings have left open. The advertised host stays empty if it depends on the connection.
static void listener_complete(const struct ox_config *c, struct ox_kafka_listener *l)
{
    struct ox_kafka_endpoint *bound = &l->bound, *advertised = &l->advertised;
    bool one_address = *bound->host && !network_is_wildcard(bound->host);
    bool own_host = one_address && (!*advertised->name || !*c->advertisedAddress);
    const char *host = own_host ? bound->host : network_host(c);
    bool bracket = *host == '[';
    if (!*bound->host)
        snprintf(bound->host, sizeof bound->host, "%s", c->bindAddress);
    if (!*advertised->host && !network_any_address(c, bound->host))
        snprintf(advertised->host, sizeof advertised->host, "%.*s", (int)strcspn(host + bracket, "]"), host + bracket);
    memcpy(advertised->name, bound->name, sizeof advertised->name);
    bound->port = l->socket->port;
    advertised->port = advertised->port ? advertised->port : bound->port;
}

static char *listener_dup_address(const struct ox_config *c, const struct ox_kafka_listener *l)
{
    const struct ox_kafka_endpoint *at = &l->advertised;
    if (!*at->host)
        return network_dup_address(c, "", at->port);
    return ox_asprintf(strchr(at->host, ':') ? "[%s]:%u" : "%s:%u", at->host, at->port);
}

// Without named listeners, brokers call the Kafka ports at advertisedAddress, like the other ports. If the clients'
// address names that same host, its port is the one that has been published there.
static char *listener_dup_peer_address(const struct ox_config *c, const struct ox_kafka_listener *l)
{
    char *own = network_dup_address(c, "", l->bound.port), *chosen = listener_dup_address(c, l);
    size_t host_len = (size_t)(strrchr(own, ':') - own);
    bool same_host = *c->advertisedAddress && strncasecmp(chosen, own, host_len + 1) == 0;
    ox_free(same_host ? own : chosen);
    return same_host ? chosen : own;
}

// The one plain or TLS address that stands for the broker where no listener is named. NULL if there is none.
static char *listeners_dup_sole_address(const struct ox_config *c, const struct ox_kafka_listeners *all, bool secure)
{
    const struct ox_kafka_listener *best = NULL;
    for (size_t i = 0; i < all->count; i++) {
        const struct ox_kafka_listener *l = &all->items[i];
        if (l->secure == secure && strcmp(l->bound.name, ox_kafka_listener_default_name(secure)) == 0)
            return listener_dup_address(c, l);
        if (l->secure == secure && (!best || i == all->inter_broker))
            best = l;
    }
    return best ? listener_dup_address(c, best) : NULL;
}

static void listeners_publish(const struct ox_config *c, struct network_kafka *k)
{
    struct ox_kafka_listeners *all = &k->listeners;
    struct ox_str list = {0};
    for (size_t i = 0; i < all->count; i++) {
        struct ox_kafka_listener *l = &all->items[i];
        char **peer = l->secure ? &k->peer_tls : &k->peer;
        listener_complete(c, l);
        ox_kafka_endpoint_append(&list, &l->advertised);
        if (!all->named)
            *peer = listener_dup_peer_address(c, l);
        else if (i == all->inter_broker)
            *peer = listener_dup_address(c, l);
    }
    k->advertised = list.data;
    k->clients.tls = listeners_dup_sole_address(c, all, true);
    k->clients.main = listeners_dup_sole_address(c, all, false);
    if (!k->clients.main)
        k->clients.main = listeners_dup_sole_address(c, all, true);
}

// ---- sockets

// The default port is only tried: without it, `l` has no socket.
static enum ox_err listener_open(struct network *n, struct ox_kafka_listener *l, struct ox_str *why)
{
    const struct ox_config *c = n->config;
    const char *host = *l->bound.host ? l->bound.host : c->bindAddress;
    enum ox_err err = ox_net_listen(l->secure ? ox_tls_net(n->binary) : n->net, host, l->bound.port, &l->socket);
    if (!err)
        return OX_OK;
    if (n->kafka.listeners.named) {
        ox_str_addf(why, "kafkaListeners: %s cannot listen on %s:%u: %s; choose an address of this machine and a free port",
                    l->bound.name, host, l->bound.port, ox_err_text(err));
    } else if (l->secure || c->kafkaServicePort != OX_CONFIG_UNSET) {
        network_explain_port(why, host, l->bound.port, err, "kafkaServicePort", l->secure);
    } else {
        ox_warn(
            n->net->loop->log, "kafka.not_listening", "port=%u error=%s advice=" OX_LOG_Q, l->bound.port, ox_err_name(err),
            "Kafka clients cannot connect: set kafkaServicePort to a free port, or to an empty value to turn it off");
        return OX_OK;
    }
    return err;
}

enum ox_err network_kafka_listen(struct network *n, struct ox_str *why)
{
    struct ox_kafka_listeners *all = &n->kafka.listeners;
    size_t open = 0;
    enum ox_err err = OX_OK;
    for (size_t i = 0; i < all->count && !err; i++) {
        struct ox_kafka_listener l = all->items[i];
        err = listener_open(n, &l, why);
        if (l.socket)
            all->items[open++] = l;
    }
    while (err && open)
        ox_net_unlisten(all->items[--open].socket);
    all->count = open;
    listeners_publish(n->config, &n->kafka);
    return err;
}
