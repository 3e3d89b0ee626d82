// mixed.h - classic members in a consumer group, so that an application can change group.protocol by a rolling restart.
//
// The broker assigns for such a member. Its generation is its member epoch, it is never the leader, and it takes each
// step towards its target by rejoining.
#ifndef KAFKA_GROUPS_MEMBERSHIP_MIXED_H
#define KAFKA_GROUPS_MEMBERSHIP_MIXED_H

#include "kafka/groups/membership/membership.h"

// The subscription in a classic member's metadata, or NULL if it cannot be read.
const struct oxk_consumer_protocol_subscription *mixed_subscription(struct ox_arena *arena,
                                                                    const struct oxk_member_record *m);
// The partitions that a classic group's leader gave a member; none if its assignment cannot be read.
struct oxk_member_record_set mixed_assigned(struct ox_arena *arena, const struct member *m);

// Turns a classic group into a consumer group. False if its members are not consumers, or if their assignments carry
// data of a custom assignor.
bool mixed_upgrade(struct ox_arena *arena, struct group *g);
// Turns a consumer group into a classic one if it has only classic members. If so, a rebalance must follow.
bool mixed_downgrade(struct group *g);

// Serves a JoinGroup; see classic_join. Errors: INCONSISTENT_GROUP_PROTOCOL.
enum ox_kafka_error mixed_join(struct group_call *c, struct member *previous, struct oxk_member_record *next);
// Serves a SyncGroup.
void mixed_sync(struct group_call *c, struct member *m);
// Serves a Heartbeat. True if the member must rejoin.
bool mixed_heartbeat(struct group_call *c, struct member *m);

#endif
