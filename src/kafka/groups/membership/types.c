// types.c - the operations of each type of group.
#include <stdio.h>
#include <string.h>

#include "kafka/groups/membership/classic.h"
#include "kafka/groups/membership/consumer.h"
#include "kafka/groups/membership/mixed.h"

#define CUSTOM_ASSIGNOR_TEXT                                                                               \
    "Cannot upgrade classic group %s to consumer group because an unsupported custom assignor is in use. " \
    "Please refer to the documentation or switch to a default assignor before re-attempting the upgrade."

// ---- classic groups

static const char *classic_state(const struct group *g)
{
    if (g->r.phase == PHASE_STABLE)
        return "Stable";
    return g->r.phase == PHASE_JOINING ? "PreparingRebalance" : "CompletingRebalance";
}

static enum group_phase classic_phase(const struct group *g)
{
    return (enum group_phase)g->r.phase;
}

static const char *classic_admit_consumer(struct ox_arena *arena, struct group *g)
{
    if (mixed_upgrade(arena, g))
        return NULL;
    if (strcmp(g->r.protocol_type, GROUP_CONSUMER_PROTOCOL) != 0)
        return "The group has classic members with another protocol type. Stop them first.";
    size_t size = sizeof CUSTOM_ASSIGNOR_TEXT + strlen(g->r.group_id);
    char *text = ox_kafka_values(arena, NULL, 1, size);
    snprintf(text, size, CUSTOM_ASSIGNOR_TEXT, g->r.group_id);
    return text;
}

static enum ox_kafka_error classic_serve_join(struct group_call *c, struct member *previous, struct oxk_member_record *next)
{
    classic_join(c, previous, next);
    return OX_KAFKA_NONE;
}

static bool classic_must_rejoin(struct group_call *c, struct member *m)
{
    (void)m;
    return c->group->r.phase == PHASE_JOINING;
}

// ---- consumer groups

static const char *consumer_state(const struct group *g)
{
    if (g->r.target_epoch != g->r.epoch)
        return "Assigning";
    OX_MAP_EACH_OF(&g->members, const struct member, by_id, m)
        if (m->r->epoch != g->r.epoch || !set_equal(m->r->assigned, m->r->target))
            return "Reconciling";
    return "Stable";
}

static enum group_phase consumer_phase(const struct group *g)
{
    (void)g;
    return PHASE_STABLE;
}

// A member still reads a revoked partition until it confirms that it has stopped.
static struct oxk_member_record_set consumer_assigned(struct ox_arena *arena, const struct member *m)
{
    if (!m->r->revoking.n_items)
        return m->r->assigned;
    struct oxk_member_record_set held = set_minus(arena, m->r->assigned, m->r->revoking);
    for (size_t i = 0; i < m->r->revoking.n_items; i++)
        set_add(arena, &held, m->r->revoking.items[i]);
    set_sort(&held);
    return held;
}

static void consumer_rebalance(struct group *g)
{
    if (mixed_downgrade(g))
        classic_rebalance(g);
    else
        consumer_raise_epoch(g);
}

static const char *consumer_admit_consumer(struct ox_arena *arena, struct group *g)
{
    (void)arena, (void)g;
    return NULL;
}

// ---- share groups

static const char *share_state(const struct group *g)
{
    (void)g;
    return "Stable";
}

static const char *share_admit_consumer(struct ox_arena *arena, struct group *g)
{
    (void)arena, (void)g;
    return "The group is a share group. Use another group.id.";
}

const struct group_ops group_types[GROUP_TYPES] = {
    [GROUP_CLASSIC] = {.name = "classic",
                       .state = classic_state,
                       .phase = classic_phase,
                       .assigned = mixed_assigned,
                       .rebalance = classic_rebalance,
                       .admit_consumer = classic_admit_consumer,
                       .join = classic_serve_join,
                       .sync = classic_sync,
                       .must_rejoin = classic_must_rejoin},
    [GROUP_CONSUMER] = {.name = "consumer",
                        .has_member_epochs = true,
                        .session = OX_GROUP_CONSUMER_SESSION_MS,
                        .heartbeat = OX_GROUP_CONSUMER_HEARTBEAT_MS,
                        .state = consumer_state,
                        .phase = consumer_phase,
                        .assigned = consumer_assigned,
                        .rebalance = consumer_rebalance,
                        .admit_consumer = consumer_admit_consumer,
                        .join = mixed_join,
                        .sync = mixed_sync,
                        .must_rejoin = mixed_heartbeat},
    [GROUP_SHARE] = {.name = "share",
                     .has_member_epochs = true,
                     .shares = true,
                     .session = OX_GROUP_SHARE_SESSION_MS,
                     .heartbeat = OX_GROUP_SHARE_HEARTBEAT_MS,
                     .state = share_state,
                     .phase = consumer_phase,
                     .assigned = consumer_assigned,
                     .rebalance = consumer_raise_epoch,
                     .admit_consumer = share_admit_consumer},
};
