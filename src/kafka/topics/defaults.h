// defaults.h - the broker's defaults for topic configs, such as Kafka's log.retention.ms.
//
// A topic inherits a default by storing it as its own config: when it is created, and when an override is removed.
// So a changed setting never deletes the data of existing topics, not even on a broker that has other settings.
// A raised retention does reach them: see follow.h.
//
// A copy of another cluster's topic also stores that cluster's defaults, and they replace this broker's for good. For
// example, the source's brokers keep 30 days and its topic sets 1 day. Removing the override here then brings 30 days.
#ifndef KAFKA_TOPICS_DEFAULTS_H
#define KAFKA_TOPICS_DEFAULTS_H

#include "kafka/topics/catalog.h"

// The broker's default for a topic config, borrowed from the settings. NULL if it is Kafka's built-in default.
const char *ox_kafka_default_find(const struct ox_kafka_settings *settings, const char *config);
// Gives a new topic the broker's defaults for the configs that it does not set.
void ox_kafka_defaults_inherit(const struct ox_kafka_settings *settings, struct ox_kafka_topic *topic);
// True if the topic's value of a config was set for this topic, rather than inherited or built in.
bool ox_kafka_topic_overrides(const struct ox_kafka_topic *topic, const char *config);
// The value that the removal of an override would bring: the default at the source of a copy, or else the broker's
// present default if the topic is native. Borrowed. NULL if it is Kafka's built-in default.
const char *ox_kafka_topic_find_default(const struct ox_kafka_settings *settings, const struct ox_kafka_topic *topic,
                                        const char *config);
// Replaces an override by that value. It has no effect on a config that the topic does not override.
void ox_kafka_topic_reset(const struct ox_kafka *k, struct ox_kafka_topic *topic, const char *config);
// Gives a copy the value that a config has at its source, as an override or as an inherited value. `fallback` is the
// source's default below an override; if it is NULL or invalid, the stored one stays. An unknown config and an invalid
// value change nothing.
void ox_kafka_topic_follow(struct ox_kafka_topic *topic, const char *config, const char *value, bool overrides,
                           const char *fallback);

#endif
