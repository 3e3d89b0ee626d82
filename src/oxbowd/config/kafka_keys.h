// kafka_keys.h - what to do instead of using a setting of Kafka's server.properties.
#ifndef OXBOWD_CONFIG_KAFKA_KEYS_H
#define OXBOWD_CONFIG_KAFKA_KEYS_H

// A phrase such as "this is a setting of Kafka; use kafkaListeners", or NULL if the name is not known as one of Kafka's.
// The name may have the form of an environment variable, as in LOG_DIRS. The caller frees the result.
char *ox_config_dup_kafka_hint(const char *name);

#endif
