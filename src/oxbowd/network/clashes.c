// clashes.c - finds two listeners that the settings give the same port, without opening either.
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "oxbowd/network/network.h"

struct claim {
    char setting[96];
    const char *host;
    int64_t port;  // 0 is any free port, and a negative one is off
    bool optional; // the broker starts without it
};

// A socket on "::" takes IPv4 connections too. Names are not resolved, so only the start finds their other clashes.
static bool host_covers(const char *wide, const char *host)
{
    return strcasecmp(wide, host) == 0 || strcmp(wide, "::") == 0 || (strcmp(wide, "0.0.0.0") == 0 && !strchr(host, ':'));
}

static bool claims_clash(const struct claim *a, const struct claim *b)
{
    return a->port > 0 && a->port == b->port && (host_covers(a->host, b->host) || host_covers(b->host, a->host));
}

static struct claim claim_of_listener(const struct ox_config *c, const struct ox_kafka_listener *l, bool named)
{
    struct claim claim = {.host = *l->bound.host ? l->bound.host : c->bindAddress,
                          .port = l->bound.port,
                          .optional = !named && !l->secure && c->kafkaServicePort == OX_CONFIG_UNSET};
    if (named)
        snprintf(claim.setting, sizeof claim.setting, "%s in kafkaListeners", l->bound.name);
    else
        snprintf(claim.setting, sizeof claim.setting, "kafkaServicePort%s", l->secure ? "Tls" : "");
    return claim;
}

// The claims are in the order in which the ports are opened, so the later of two fails.
enum ox_err network_check_ports(const struct ox_config *c, struct ox_config_trouble *t)
{
    struct claim claims[2 * NETWORK_PROTOCOLS + OX_KAFKA_LISTENERS_MAX] = {
        {"brokerServicePortTls", c->bindAddress, c->brokerServicePortTls, false},
        {"brokerServicePort", c->bindAddress, network_plain_port(c, NETWORK_PULSAR), false},
        {"webServicePortTls", c->bindAddress, c->webServicePortTls, false},
        {"webServicePort", c->bindAddress, network_plain_port(c, NETWORK_WEB), false},
        {"schemaRegistryPortTls", c->bindAddress, c->schemaRegistryPortTls, false},
        {"schemaRegistryPort", c->bindAddress, c->schemaRegistryPort, false},
    };
    size_t count = 2 * (size_t)NETWORK_PROTOCOLS, before = t->errors.len;
    struct ox_kafka_listeners kafka;
    OX_CLEANUP(ox_str_fini)
    struct ox_str reported_elsewhere = {0};
    bool valid = network_kafka_configure(c, network_clustered(c), &kafka, &reported_elsewhere);
    if (valid && !kafka.count && network_has_registry(c))
        ox_config_complain(
            &t->errors, "the schema registry keeps its data in a Kafka topic, so it needs a Kafka listener; set kafkaServicePort, or remove schemaRegistryPort%s",
            c->schemaRegistryPort < 0 ? "Tls" : "");
    for (size_t i = 0; valid && i < kafka.count; i++)
        claims[count++] = claim_of_listener(c, &kafka.items[i], kafka.named);
    for (const struct claim *late = claims; late < claims + count; late++)
        for (const struct claim *early = claims; early < late; early++)
            if (claims_clash(early, late))
                ox_config_complain(late->optional ? &t->warnings : &t->errors,
                                   "%s and %s both have the port %lld%s; give one of them another port", early->setting,
                                   late->setting, (long long)late->port,
                                   late->optional ? ", so Kafka clients cannot connect" : "");
    return t->errors.len == before ? OX_OK : OX_E_INVALID;
}
