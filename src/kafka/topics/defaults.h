// defaults.h - the broker's defaults for topic configs, such as Kafka's log.retention.ms.
//
// A topic inherits a default by storing it as its own config: when it is created, and when an override is removed.
// So a changed setting never deletes the data of existing topics, and all brokers enforce the same value, including
// those that have other settings or are older.
#ifndef KAFKA_TOPICS_DEFAULTS_H
#define KAFKA_TOPICS_DEFAULTS_H

#include "kafka/topics/catalog.h"

// The broker's default for a topic config, borrowed from the settings. NULL if it is Kafka's built-in default.
const char *ox_kafka_default_find(const struct ox_kafka_settings *settings, const char *config);
// Gives a new topic the broker's defaults for the configs that it does not set.
void ox_kafka_defaults_inherit(const struct ox_kafka_settings *settings, struct ox_kafka_topic *topic);
// True if the topic's value of a config was set for this topic, rather than inherited or built in.
bool ox_kafka_topic_overrides(const struct ox_kafka_topic *topic, const char *config);
// Replaces an override by the broker's present default, or removes it from a topic that is not native. It has no effect
// on a config that the topic does not override.
void ox_kafka_topic_reset(const struct ox_kafka_settings *settings, struct ox_kafka_topic *topic, const char *config);

#endif
