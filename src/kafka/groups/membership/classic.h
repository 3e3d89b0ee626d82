// classic.h - the rebalance of a classic group: all members join, then their leader assigns.
#ifndef KAFKA_GROUPS_MEMBERSHIP_CLASSIC_H
#define KAFKA_GROUPS_MEMBERSHIP_CLASSIC_H

#include "kafka/groups/membership/membership.h"

// A member's entry for a protocol, or NULL if it does not support it.
const struct oxk_member_record_protocol *classic_protocol_find(const struct oxk_member_record *m, const char *name);
// The first protocol of `m` that the classic members other than `except` support too, or NULL.
const char *classic_common_protocol(const struct group *g, const struct oxk_member_record *m, const struct member *except);

// Reserves a member id for one session. A join phase waits for it.
void classic_invite(struct group *g, const char *id, int32_t session_timeout_ms);
// Ends a reservation; false if there is none. A join or classic_advance must follow.
bool classic_uninvite(struct group *g, const char *id);

// Adds or updates a member, and answers its JoinGroup now or when the join phase ends. `previous` is the member itself,
// the static member that it replaces, or NULL.
void classic_join(struct group_call *c, struct member *previous, const struct oxk_member_record *next);
// Answers a SyncGroup now or when the leader's has arrived. The phase is SYNCING or STABLE.
void classic_sync(struct group_call *c, struct member *m);
// Starts a join phase unless one is running, and calls classic_advance.
void classic_rebalance(struct group *g);
// Ends the join phase if nobody is missing.
void classic_advance(struct group *g);
// Stops the group's timer and ends all reservations.
void classic_stop(struct group *g);

#endif
