// cleanup.c - expiry, and the offsets of deleted topics.
#include "kafka/groups/offsets/cleanup.h"

#include <string.h>

#include "io/age.h"
#include "kafka/groups/membership/membership.h"
#include "kafka/groups/model/waiting.h"
#include "kafka/server/relay.h"
#include "kafka/topics/catalog.h"

#define MINUTE_MS INT64_C(60000)
#define IDLE_GROUP_MS (10 * MINUTE_MS)
#define IDLE_PRODUCER_MS (MINUTE_MS * 60 * 24)

// ---- expiry

// Negative while the clock is not trusted.
static int64_t age_ms(const struct group_table *table, int64_t since_ms)
{
    return (int64_t)ox_age_now_ms(table->loop) - since_ms;
}

static bool offset_is_old(struct offset_partition *p)
{
    const struct group *g = p->topic->group;
    const struct oxk_offsets_record_commit *commit = offset_committed(p);
    if (!commit || offset_is_pending(p))
        return false;
    int64_t retention_ms =
        commit->retention_ms >= 0 ? commit->retention_ms : g->table->settings->retention_minutes * MINUTE_MS;
    int64_t since_ms = group_size(g) ? commit->time_ms : OX_MAX(commit->time_ms, g->r.empty_since_ms);
    return age_ms(g->table, since_ms) >= retention_ms;
}

static size_t expire_topic(struct offset_topic *topic)
{
    size_t expired = 0;
    OX_MAP_EACH_OF(&topic->partitions, struct offset_partition, by_index, partition) {
        if (!offset_is_old(partition))
            continue;
        if (!expired && membership_subscribes(topic->group, topic->name))
            break;
        offsets_delete(topic, partition->index);
        expired++;
    }
    return expired;
}

static void expire_group(struct group *g)
{
    if (ox_map_count(&g->invited) || g->ops->phase(g) == PHASE_JOINING)
        return; // the subscriptions are not known yet
    if (g->table->server->relay && g->table->server->relay->has_group(g->table->server, g->r.group_id))
        return; // only a mirror's source knows them
    if (g->job)
        return;
    size_t expired = 0;
    OX_MAP_EACH_OF(&g->topics, struct offset_topic, by_name, topic)
        expired += expire_topic(topic);
    if (expired)
        membership_log(g, "", "offsets expired");
    if (!group_size(g) && !ox_map_count(&g->topics) && age_ms(g->table, g->r.empty_since_ms) >= IDLE_GROUP_MS)
        group_delete(g);
}

void cleanup_expire(struct group_table *table)
{
    OX_MAP_EACH_OF(&table->groups, struct group, by_id, group)
        expire_group(group);
    OX_MAP_EACH_OF(&table->producers, struct offset_producer, by_id, producer)
        if (ox_list_empty(&producer->pending) && age_ms(table, producer->r.time_ms) >= IDLE_PRODUCER_MS)
            offset_producer_free(table, producer);
    waiting_expire(table);
}

// ---- deleted topics

// A topic that has offsets and that the catalog lacks.
struct suspect {
    struct ox_map_node by_id;
    struct ox_kafka_uuid id;
    char *name;
};

struct pruning {
    struct ox_op read; // of the first suspect
    struct group_table *table;
    struct ox_map suspects;
    struct ox_list waiters;
};

static struct suspect *pruning_first(const struct pruning *p)
{
    return CONTAINER_OF(ox_map_first(&p->suspects), struct suspect, by_id);
}

// A share group keeps the name, so that it skips nothing if the topic is created again. See share/roster.h.
static void prune_to_name(struct group *g, const char *name)
{
    struct oxk_offsets_record_commit commit = {
        .offset = -1, .metadata = "", .retention_ms = INT64_MAX, .producer_id = OFFSET_NO_PRODUCER};
    struct oxk_offsets_record record = {g->r.group_id, name, .commits = &commit, .n_commits = 1};
    ox_state_change(g->table->log, RECORD_OFFSETS, &record);
}

// A restore finds a topic's id only in its ledgers. If a topic was created again after the backup and was still empty, the
// former id therefore returns. A commit that is newer than the present topic belongs to no deleted predecessor, so it is
// carried over. Clocks can differ, so that is limited to offset 0, with which a consumer cannot skip a record.
static void prune_offsets(struct offset_topic *topic, const struct ox_kafka_topic *present)
{
    struct group *g = topic->group;
    OX_CLEANUP(ox_arena_fini)
    struct ox_arena arena;
    ox_arena_init(&arena, SIZE_MAX);
    struct oxk_offsets_record kept = {g->r.group_id, present->name, .topic_id = present->id};
    OX_MAP_EACH_OF(&topic->partitions, struct offset_partition, by_index, partition) {
        const struct oxk_offsets_record_commit *commit = offset_committed(partition);
        if (!commit || commit->offset != 0 || commit->time_ms <= (int64_t)present->created_ms)
            continue;
        struct oxk_offsets_record_commit *copy = OX_KAFKA_APPEND(&arena, &kept, commits);
        *copy = *commit;
        copy->metadata = ox_arena_strndup(&arena, commit->metadata, strlen(commit->metadata));
        copy->leader_epoch = -1;
    }
    if (kept.n_commits > 0)
        offsets_store(g->table, &kept); // which replaces all offsets of the other id
    else
        offsets_delete(topic, OFFSET_ALL_PARTITIONS);
}

static void prune_topic(struct group_table *table, const struct suspect *suspect)
{
    const struct ox_kafka_topic *present = ox_kafka_topic_find(table->server, suspect->name);
    OX_MAP_EACH_OF(&table->groups, struct group, by_id, group) {
        struct offset_topic *topic = offset_topic_find(group, suspect->name);
        if (!topic || !ox_kafka_uuid_equal(topic->id, suspect->id))
            continue;
        if (group->ops->shares)
            prune_to_name(group, suspect->name);
        else if (present && present->partitioned)
            prune_offsets(topic, present);
        else
            offsets_delete(topic, OFFSET_ALL_PARTITIONS);
    }
}

static void pruning_end(struct pruning *p)
{
    struct ox_kafka *k = p->table->server;
    ox_op_finish_all(&p->waiters, OX_OK);
    p->table->pruning = NULL;
    ox_topic_put(p->table->log->topic);
    ox_kafka_release(k);
    ox_free(p);
}

static void pruning_read(struct ox_op *op)
{
    struct pruning *p = CONTAINER_OF(op, struct pruning, read);
    struct suspect *suspect = pruning_first(p);
    if (op->err && op->err != OX_E_TOPIC_NOT_FOUND)
        p->table->pruned_generation = 0;
    else if (!ox_kafka_topic_find_id(p->table->server, suspect->id))
        prune_topic(p->table, suspect);
    ox_map_remove(&p->suspects, &suspect->by_id);
    ox_free(suspect->name);
    ox_free(suspect);
    if (ox_map_count(&p->suspects))
        ox_kafka_topic_read(p->table->server, op, pruning_first(p)->name);
    else
        pruning_end(p);
}

static void suspects_collect(struct ox_map *suspects, const struct group *g)
{
    OX_MAP_EACH_OF(&g->topics, const struct offset_topic, by_name, topic) {
        if (ox_kafka_topic_find_id(g->table->server, topic->id) || ox_map_find(suspects, &topic->id, sizeof topic->id))
            continue;
        if (g->ops->shares && ox_kafka_uuid_equal(topic->id, (struct ox_kafka_uuid){0}))
            continue;
        struct suspect *suspect = ox_malloc_raw(sizeof *suspect);
        *suspect = (struct suspect){.id = topic->id, .name = ox_strdup(topic->name)};
        ox_map_put(suspects, &suspect->by_id, &suspect->id, sizeof suspect->id);
    }
}

static void pruning_start(struct group_table *table)
{
    struct ox_map suspects = {0};
    table->pruned_generation = ox_kafka_catalog_generation(table->server);
    OX_MAP_EACH_OF(&table->groups, struct group, by_id, group)
        suspects_collect(&suspects, group);
    if (ox_map_count(&suspects) == 0)
        return;
    struct pruning *p = table->pruning = ox_malloc_raw(sizeof *p);
    *p = (struct pruning){.table = table, .suspects = suspects};
    ox_list_init(&p->waiters);
    ox_topic_hold(table->log->topic);
    ox_kafka_hold(table->server);
    ox_op_init(&p->read, table->loop, pruning_read, "kafka.offsets.prune");
    ox_kafka_topic_read(table->server, &p->read, pruning_first(p)->name);
}

bool cleanup_prune(struct group_table *table, struct ox_op *op)
{
    if (!table->pruning && table->pruned_generation != ox_kafka_catalog_generation(table->server))
        pruning_start(table);
    if (table->pruning && op) {
        ox_op_begin(op);
        ox_list_push_back(&table->pruning->waiters, &op->link);
    }
    return table->pruning != NULL;
}
