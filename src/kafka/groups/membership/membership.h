// membership.h - who is in a group, whichever protocol it uses: sessions, deadlines and removal.
#ifndef KAFKA_GROUPS_MEMBERSHIP_MEMBERSHIP_H
#define KAFKA_GROUPS_MEMBERSHIP_MEMBERSHIP_H

#include "kafka/groups/model/type.h"

// For group_table.types.
extern const struct group_ops group_types[GROUP_TYPES];

// Starts the timers of a group that has just been loaded. Every member gets a full session.
void membership_start(struct group *g);
// Stops them, withdraws invitations and answers waiting requests with NOT_COORDINATOR.
void membership_stop(struct group *g);
// True, with a warning, if the group may not grow.
bool membership_is_full(const struct group *g);
// True if a member subscribes to the topic, or has a subscription that the broker cannot read.
bool membership_subscribes(const struct group *g, const char *topic);
// Logs a change of the group. `member_id` may be empty, and `what` is static text.
void membership_log(const struct group *g, const char *member_id, const char *what);

// A new member id, which lives as long as the request.
const char *member_new_id(struct group_call *c, const char *prefix);
// The record to edit for a member that joins: that of `previous` unless it is NULL, with the caller's identity.
struct oxk_member_record member_draft(struct group_call *c, const struct member *previous, const char *id,
                                      const char *instance_id);
// Restarts the member's session.
void member_touch(struct member *m);
// Gives the member its rebalance timeout to act, unless a deadline is already running.
void member_set_deadline(struct member *m);
// Removes the member and rebalances the group.
void member_expel(struct member *m, const char *why);

// JoinGroup.
void groups_handle_join(struct ox_kafka_request *r);
// SyncGroup.
void groups_handle_sync(struct ox_kafka_request *r);
// Heartbeat.
void groups_handle_heartbeat(struct ox_kafka_request *r);
// LeaveGroup.
void groups_handle_leave(struct ox_kafka_request *r);
// ConsumerGroupHeartbeat.
void groups_handle_consumer_heartbeat(struct ox_kafka_request *r);

#endif
