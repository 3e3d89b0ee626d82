// properties.h - a topic's id and configs in their stored form (kafka/log/rules/stored.h). Private to this folder.
//
//     {"partitions":3,"deleted":false,"properties":{"kafka.topic.id":"BASE64","kafka.retention.ms":"60000"}}
//
// An inherited value is stored a second time, as "kafka.inherited.retention.ms".
// A copy also stores each default of its source, as "kafka.default.retention.ms".
#ifndef KAFKA_TOPICS_PROPERTIES_H
#define KAFKA_TOPICS_PROPERTIES_H

#include "kafka/log/rules/stored.h"
#include "kafka/topics/catalog.h"

// Fills in a topic that has only its name; the id stays zero unless the topic is native. The caller frees its lists.
// Errors: CORRUPT, TOPIC_FENCED (marked for deletion), TOPIC_NOT_FOUND (no partitions).
enum ox_err kafka_properties_decode(struct ox_buf node, struct ox_kafka_topic *topic) OX_CHECKED;
// Likewise for a topic without partitions, from its log's OX_CONFIGS_PROPERTY, which may be NULL.
void kafka_properties_decode_plain(const char *text, struct ox_kafka_topic *topic);
// The node `before`, which may be empty, with the id, mark and configs of `topic`. The caller owns a reference.
struct ox_buf kafka_properties_encode(struct ox_buf before, const struct ox_kafka_topic *topic);
// The OX_CONFIGS_PROPERTY of a topic that is not native. The caller frees it.
char *kafka_properties_dup_text(const struct ox_kafka_topic *topic);

#endif
