// follow.h - topics that follow a raised default retention, but never a lowered one.
//
// kafka/log/rules applies a raised kafkaLogRetentionMs or kafkaLogRetentionBytes at once. This service then stores it in
// each topic that follows, so that it outlasts the setting: with 7 days, then 30 and then 1, such a topic keeps 30 days.
// Every broker does that for all topics. A stored value only rises, so they need not agree on their settings.
#ifndef KAFKA_TOPICS_FOLLOW_H
#define KAFKA_TOPICS_FOLLOW_H

#include "kafka/topics/catalog.h"

// Makes a new or edited topic follow, and gives it each present default that is higher. False if nothing has changed.
bool ox_kafka_follow_defaults(const struct ox_kafka *k, struct ox_kafka_topic *topic);
// For the catalog, after it has read a topic: stores a raised default soon, if the topic lacks it.
void ox_kafka_follow_review(struct ox_kafka *k, const struct ox_kafka_topic *topic);

// Call ox_kafka_notify after the settings have changed.
extern const struct ox_kafka_service ox_kafka_follow_service;

#endif
