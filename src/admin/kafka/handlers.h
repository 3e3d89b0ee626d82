// handlers.h - the handlers of this folder that the route tables of other files name.
#ifndef ADMIN_KAFKA_HANDLERS_H
#define ADMIN_KAFKA_HANDLERS_H

#include "admin/rest/request.h"

#define GROUP_SEGMENT 4 // admin/v2/kafka/groups/GROUP

// Answers with {configs} of a group.
void admin_describe_group_configs(struct admin_request *r);
// Applies the body {configs, reset} to a group, completely or not at all, and answers likewise.
void admin_configure_group(struct admin_request *r);
// Answers with a page of the groups that the caller may describe.
void admin_search_groups(struct admin_request *r);
// For a reader that is no member of its group. The body is {topic, commits?: [{partition, offset, previous}]}. Answers
// with {offsets} by partition, as they were before the commits; -1 stands for none.
void admin_commit_offsets(struct admin_request *r);
// Answers another broker with the groups that this one coordinates, or the offsets of partitions that it leads.
void admin_groups_for_peer(struct admin_request *r);
// Answers with a topic as Kafka clients see it, and with its configs and ACLs if the caller may read them.
void admin_describe_kafka_topic(struct admin_request *r);
// Creates a topic as CreateTopics would.
void admin_create_kafka_topic(struct admin_request *r);
// Sets and resets configs through IncrementalAlterConfigs, and answers with those that are then in force.
void admin_configure_kafka_topic(struct admin_request *r);
// Raises the start offsets of a topic's partitions. The body has one of {offset, timestamp, datetime, all}, and may have
// {partition, execute}. Answers with {executed, partitions: [{partition, start, newStart, end}]}.
void admin_delete_records(struct admin_request *r);
// Answers with the {partitions} and what the body's retentionMs and retentionBytes would delete in each.
void admin_preview_retention(struct admin_request *r);
// Answers with a topic's retention now and with the present defaults. With the body's "execute", it stores the latter.
void admin_lower_kafka_retention(struct admin_request *r);
// Takes another cluster's description of a topic that it replicates here (kafka/topics/replicated.h). The body also has
// "cluster", and with "partitions" above 0 it only creates the topic.
void admin_follow_kafka_source(struct admin_request *r);
// Makes a topic follow the broker's default retention (kafka/topics/follow.h).
void admin_follow_kafka_defaults(struct admin_request *r);
// Answers with the names of the topics that keep less than the settings suggest, by cause.
void admin_list_kafka_shortfalls(struct admin_request *r);
// {state, name} if a mirror copies the topic, else NULL. Only a superuser gets the name. The caller owns the result.
json_t *admin_topic_mirror(const struct admin_request *r, const struct ox_topic_name *topic);

#endif
