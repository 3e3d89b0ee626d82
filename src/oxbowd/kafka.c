// kafka.c - the Kafka listener's settings.
#include "oxbowd/kafka.h"

#include "kafka/topics/leader.h"

enum ox_err oxbowd_kafka_check(const struct ox_config *c, struct ox_str *error)
{
    struct ox_kafka_node node;
    if (!*c->kafkaAdvertisedAddress || ox_kafka_address_parse(c->kafkaAdvertisedAddress, &node))
        return OX_OK;
    ox_str_addf(error, "kafkaAdvertisedAddress: \"%s\" is not HOST:PORT or [IPV6]:PORT", c->kafkaAdvertisedAddress);
    return OX_E_INVALID;
}

void oxbowd_kafka_settings(const struct ox_config *c, struct ox_kafka_settings *settings)
{
    settings->host = c->bindAddress;
    settings->connections_max = c->brokerMaxConnections ? (uint32_t)c->brokerMaxConnections : UINT32_MAX;
    settings->request_bytes_max = (uint32_t)c->kafkaMaxRequestSize;
    settings->idle_ns = (uint64_t)c->kafkaConnectionMaxIdleMs * OX_MS;
    settings->reauth_ms = (uint32_t)c->kafkaConnectionMaxReauthMs;
    settings->transaction_timeout_ms_max = (int32_t)c->kafkaTransactionMaxTimeoutMs;
    settings->transaction_expiry_ms = c->kafkaTransactionalIdExpirationMs;
    settings->groups.initial_delay_ms = (int32_t)c->kafkaGroupInitialRebalanceDelayMs;
    settings->groups.session_ms_min = (int32_t)c->kafkaGroupMinSessionTimeoutMs;
    settings->groups.session_ms_max = (int32_t)c->kafkaGroupMaxSessionTimeoutMs;
    settings->groups.session_ms = (int32_t)c->kafkaGroupConsumerSessionTimeoutMs;
    settings->groups.heartbeat_ms = (int32_t)c->kafkaGroupConsumerHeartbeatIntervalMs;
    settings->groups.members_max = (int32_t)c->kafkaGroupMaxSize;
    settings->groups.retention_minutes = (int32_t)c->kafkaOffsetsRetentionMinutes;
}

enum ox_err oxbowd_kafka_listen(struct ox_kafka *k, const struct ox_config *c, const char *instance)
{
    if (c->kafkaServicePort == OX_CONFIG_OFF)
        return OX_OK;
    bool configured = c->kafkaServicePort != OX_CONFIG_UNSET;
    k->services = ox_kafka_services;
    ox_kafka_settings_init(&k->settings);
    oxbowd_kafka_settings(c, &k->settings);
    k->settings.instance = instance;
    if (configured || c->brokerServicePort == 0) // a broker on arbitrary ports must not claim the well-known one
        k->settings.port = configured ? (uint16_t)c->kafkaServicePort : 0;
    enum ox_err err = ox_kafka_listen(k);
    if (!err || configured)
        return err;
    ox_warn(k->shard->log, "kafka.not_listening", "port=%u error=%s advice=" OX_LOG_Q, k->settings.port, ox_err_name(err),
            "Kafka clients cannot connect: set kafkaServicePort to a free port, or to an empty value to turn it off");
    return OX_OK;
}
