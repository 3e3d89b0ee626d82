// topic_patterns.h - a list of topic names with wildcards, such as "logs.*, tenant/namespace/*".
//
// Commas or spaces separate the names, which have any form that ox_topic_name_parse accepts. In the last part of a name,
// "*" stands for any text. A name covers all partitions of its topic, and never a system topic. NULL is the empty list.
#ifndef BROKER_MODEL_TOPIC_PATTERNS_H
#define BROKER_MODEL_TOPIC_PATTERNS_H

#include "broker/model/topic_name.h"

// False if a pattern cannot match any topic, or looks like a regular expression.
bool ox_topic_patterns_valid(const char *list);
// True if one of the valid patterns covers the topic.
bool ox_topic_patterns_match(const char *list, const struct ox_topic_name *topic);

#endif
