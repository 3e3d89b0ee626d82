// roster.c - a share group's partitions as records of offsets.
#include "kafka/groups/share/roster.h"

#include <string.h>

#include "kafka/groups/model/type.h"
#include "kafka/share/share.h"

static const char *const stage_names[] = {[ROSTER_NEW] = "new", [ROSTER_ADDED] = "added", [ROSTER_BEGUN] = "begun"};

bool roster_id_is_valid(const char *id)
{
    return *id && strlen(id) <= OX_SHARE_GROUP_BYTES_MAX && ox_utf8_valid(id, strlen(id));
}

struct group *roster_claim_group(struct group_table *table, const char *id)
{
    struct group *g = group_find(table, id);
    if (g)
        return g->ops->shares ? g : NULL;
    g = group_create(table, id);
    struct oxk_group_record next = g->r;
    next.type = GROUP_SHARE;
    next.protocol_type = "share";
    next.protocol = GROUP_SHARE_ASSIGNOR;
    group_store(g, &next);
    return g;
}

struct offset_partition *roster_find(const struct group *g, const struct ox_kafka_topic *topic, int32_t index)
{
    const struct offset_topic *listed = topic ? offset_topic_find(g, topic->name) : NULL;
    return listed && ox_kafka_uuid_equal(listed->id, topic->id) ? offset_partition_find(listed, index) : NULL;
}

enum roster_stage roster_stage(const struct group *g, const struct ox_kafka_topic *topic, int32_t index)
{
    const struct oxk_offsets_record_commit *commit = offset_committed(roster_find(g, topic, index));
    for (enum roster_stage stage = ROSTER_NEW; commit && stage < ROSTER_BEGUN; stage++)
        if (strcmp(commit->metadata, stage_names[stage]) == 0)
            return stage;
    return commit ? ROSTER_BEGUN : ROSTER_ABSENT;
}

static void roster_store(struct group *g, const struct ox_kafka_topic *topic, int32_t index, enum roster_stage stage)
{
    OX_ASSERT(g->ops->shares);
    struct oxk_offsets_record_commit commit = {.partition = index,
                                               .leader_epoch = -1,
                                               .offset = -1,
                                               .metadata = stage_names[stage],
                                               .time_ms = group_table_now_ms(g->table),
                                               .retention_ms = INT64_MAX,
                                               .producer_id = OFFSET_NO_PRODUCER};
    struct oxk_offsets_record record = {g->r.group_id, topic->name, topic->id, .commits = &commit, .n_commits = 1};
    ox_state_change(g->table->log, RECORD_OFFSETS, &record);
}

void roster_add(struct group *g, const struct ox_kafka_topic *topic)
{
    enum roster_stage stage = roster_find(g, topic, 0) ? ROSTER_ADDED : ROSTER_NEW;
    for (int32_t i = 0; i < topic->partitions; i++)
        if (!roster_find(g, topic, i))
            roster_store(g, topic, i, stage);
}

void roster_begin(struct group *g, const struct ox_kafka_topic *topic, int32_t index)
{
    enum roster_stage stage = roster_stage(g, topic, index);
    if (stage == ROSTER_NEW || stage == ROSTER_ADDED)
        roster_store(g, topic, index, ROSTER_BEGUN);
}
