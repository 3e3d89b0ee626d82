// type.h - what depends on the type of a group. membership/types.c has the table.
#ifndef KAFKA_GROUPS_MODEL_TYPE_H
#define KAFKA_GROUPS_MODEL_TYPE_H

#include "kafka/groups/configs/configs.h"
#include "kafka/groups/model/call.h"

struct group_ops {
    const char *name;       // Kafka's
    bool has_member_epochs; // otherwise all members have the group's epoch as their generation
    bool shares;            // members share partitions, and the group has delivery states instead of offsets
    enum ox_group_config session, heartbeat; // for members that are not classic
    // Kafka's name of the state of a group that has members.
    const char *(*state)(const struct group *g);
    // Always PHASE_STABLE if the members do not rebalance together.
    enum group_phase (*phase)(const struct group *g);
    // The partitions that a member has been given.
    struct oxk_member_record_set (*assigned)(struct ox_arena *arena, const struct member *m);
    // Rebalances after a member has been removed.
    void (*rebalance)(struct group *g);
    // Prepares the group for a member that joins by ConsumerGroupHeartbeat. Returns NULL, or why it cannot.
    const char *(*admit_consumer)(struct ox_arena *arena, struct group *g);

    // The requests of a classic member, or NULL if none may join. See classic_join for the arguments.
    enum ox_kafka_error (*join)(struct group_call *c, struct member *previous, struct oxk_member_record *next);
    void (*sync)(struct group_call *c, struct member *m);
    bool (*must_rejoin)(struct group_call *c, struct member *m);
};

// The value of a config for the group.
int64_t group_config(const struct group *g, enum ox_group_config config);

#endif
