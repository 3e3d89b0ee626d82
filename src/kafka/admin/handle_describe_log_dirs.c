// handle_describe_log_dirs.c - DescribeLogDirs: one directory, named after the active bookie cluster, with the stored
// size of each partition that this broker leads. Its other replicas have the size 0, so that sums count the data once.
#include "broker/compaction/compaction.h"
#include "kafka/admin/handlers.h"
#include "kafka/topics/leader.h"

struct sizing {
    struct ox_kafka_each each;
    struct oxk_describe_log_dirs_response_result *dir;
    size_t next, kept; // partitions of the current topic
    struct ox_topic_get get;
};

static ox_step sizing_load(struct ox_seq *s);

// A partition that has never been used is empty. One that cannot be loaded is left out, like an offline replica.
static ox_step sizing_measure(struct ox_seq *s)
{
    struct sizing *z = ox_kafka_each_state(s);
    struct oxk_describe_log_dirs_response_partition *partitions = z->dir->topics[z->each.at].partitions;
    bool open = !s->err && z->get.topic->state == OX_TOPIC_OPEN;
    if (open)
        partitions[z->next].partition_size = (int64_t)ox_topic_stored_bytes(z->get.topic);
    if (!s->err)
        ox_topic_put(z->get.topic);
    if (open || s->err == OX_E_TOPIC_NOT_FOUND)
        partitions[z->kept++] = partitions[z->next];
    z->next++;
    return OX_GOTO(s, sizing_load);
}

static ox_step sizing_load(struct ox_seq *s)
{
    struct sizing *z = ox_kafka_each_state(s);
    struct oxk_describe_log_dirs_response_topic *result = &z->dir->topics[z->each.at];
    const struct ox_kafka_topic *topic = ox_kafka_topic_find(z->each.r->server, result->name);
    if (!topic || z->next == result->n_partitions) {
        result->n_partitions = z->kept;
        z->next = z->kept = 0;
        return OX_FINISH(s, OX_OK);
    }
    if (!ox_kafka_leader_check(z->each.r->server, topic, result->partitions[z->next].partition_index).local) {
        result->partitions[z->kept++] = result->partitions[z->next++];
        return OX_GOTO(s, sizing_load);
    }
    struct ox_topic_name name;
    ox_kafka_partition_name(&name, topic, result->partitions[z->next].partition_index);
    z->get = (struct ox_topic_get){0};
    ox_seq_bind(s, &z->get.op, "kafka.log_dirs.load");
    ox_topic_get(z->each.r->server->shard, &z->get, &name);
    ox_topic_name_fini(&name);
    return OX_WAIT(s, sizing_measure);
}

static bool replica_is_here(const struct ox_kafka *k, const struct replicas *all, struct ox_kafka_leader leader)
{
    bool here = leader.local;
    for (size_t i = 0; all->count > 1 && i < all->count; i++)
        here |= kafka_admin_replica_at(all, leader.node.id, i) == k->shard->owners.kafka_node_id;
    return here;
}

// `wanted` is NULL for all partitions.
static void sizing_select(struct ox_kafka_request *r, struct oxk_describe_log_dirs_response_result *dir,
                          const struct ox_kafka_topic *topic, const int32_t *wanted, size_t count)
{
    struct oxk_describe_log_dirs_response_topic result = {.name = ox_kafka_strdup(r, topic->name)};
    struct replicas all = kafka_admin_replicas(r, topic);
    for (size_t i = 0; i < count && result.n_partitions < (size_t)topic->partitions; i++) {
        int32_t partition = wanted ? wanted[i] : (int32_t)i;
        if (ox_kafka_topic_has(topic, partition) &&
            replica_is_here(r->server, &all, ox_kafka_leader_check(r->server, topic, partition)))
            OX_KAFKA_APPEND(&r->arena, &result, partitions)->partition_index = partition;
    }
    if (result.n_partitions)
        *OX_KAFKA_APPEND(&r->arena, dir, topics) = result;
}

void kafka_handle_describe_log_dirs(struct ox_kafka_request *r)
{
    const struct oxk_describe_log_dirs_request *request = r->body;
    struct oxk_describe_log_dirs_response *response = r->response;
    struct oxk_describe_log_dirs_response_result *dir = OX_KAFKA_ARRAY(&r->arena, response, results, 1);
    struct ox_router *router = r->server->shard->router;
    dir->log_dir = ox_kafka_printf(r, "/%s", ox_router_name(router, router->active));
    const struct ox_kafka_topic *topic = ox_kafka_topic_next(r->server, NULL);
    for (; !request->topics && topic; topic = ox_kafka_topic_next(r->server, topic))
        sizing_select(r, dir, topic, NULL, (size_t)topic->partitions);
    for (size_t i = 0; request->topics && i < request->n_topics; i++) {
        topic = ox_kafka_topic_find(r->server, request->topics[i].topic);
        if (topic)
            sizing_select(r, dir, topic, request->topics[i].partitions, request->topics[i].n_partitions);
    }
    struct sizing *z = ox_kafka_each(r, sizeof *z, dir->n_topics, sizing_load);
    z->dir = dir;
}
