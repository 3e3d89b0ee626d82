// partition_count.c - walks /admin/partitioned-topics and adds up the partition counts.
#include "broker/catalog/partition_count.h"

#include "base/mem.h"
#include "broker/catalog/node_walk.h"
#include "broker/format/partitions_node.h"

#define COUNT_FRESH_NS (10 * OX_SEC) // how long a sum is used at least
#define COUNT_REST_FACTOR 20         // and for this many times as long as the walk took

struct count_walk {
    struct ox_shard *shard;
    struct node_walk nodes;
    struct ox_list waiters; // of struct ox_op
    uint64_t found;
    uint64_t created; // by this broker during the walk, which may have passed their nodes already
    uint64_t started_ns;
};

// A node that cannot be decoded belongs to no usable topic, and must not keep others from being created.
static void walk_count(struct node_walk *nodes, const char *path, const struct ox_meta_get *node)
{
    (void)path;
    uint32_t partitions = 0;
    bool deleted = false;
    if (ox_partitions_decode(node->value, &partitions, &deleted) == OX_OK)
        CONTAINER_OF(nodes, struct count_walk, nodes)->found += partitions;
}

static void walk_finish(struct ox_op *op)
{
    struct count_walk *w = CONTAINER_OF(op, struct count_walk, nodes.op);
    struct shard_count_part *count = &w->shard->partition_count;
    uint64_t now = ox_now_ns(w->shard->loop);
    if (!op->err) {
        count->partitions = w->found + w->created;
        count->fresh_until_ns = now + OX_MAX(COUNT_FRESH_NS, (now - w->started_ns) * COUNT_REST_FACTOR);
    }
    count->walk = NULL;
    ox_op_finish_all(&w->waiters, op->err);
    ox_free(w);
}

static struct count_walk *walk_new(struct ox_shard *sh)
{
    struct count_walk *w = ox_malloc(sizeof *w);
    w->shard = sh;
    w->started_ns = ox_now_ns(sh->loop);
    ox_list_init(&w->waiters);
    w->nodes.found = walk_count;
    ox_op_init(&w->nodes.op, sh->loop, walk_finish, "count.walk");
    node_walk_start(sh->meta, &w->nodes, NODE_WALK_PARTITIONED_PATH, NODE_WALK_TOPICS);
    return w;
}

void partition_count_refresh(struct ox_shard *sh, struct ox_op *op)
{
    struct shard_count_part *count = &sh->partition_count;
    ox_op_begin(op);
    if (!sh->config.cluster_partitions_max || ox_now_ns(sh->loop) < count->fresh_until_ns) {
        ox_op_finish(op, OX_OK);
        return;
    }
    if (!count->walk)
        count->walk = walk_new(sh);
    ox_list_push_back(&count->walk->waiters, &op->link);
}

bool partition_count_reserve(struct ox_shard *sh, uint32_t partitions, const char *topic)
{
    uint64_t max = sh->config.cluster_partitions_max;
    uint64_t wanted = sh->partition_count.partitions + sh->partition_count.reserved + partitions;
    if (max && wanted > max) {
        ox_log_limit(sh->log, "maxPartitionsPerCluster", max, "topic=%s wanted=%llu", topic, (unsigned long long)wanted);
        return false;
    }
    sh->partition_count.reserved += partitions;
    return true;
}

void partition_count_settle(struct ox_shard *sh, uint32_t partitions, bool created)
{
    sh->partition_count.reserved -= partitions;
    if (!created)
        return;
    sh->partition_count.partitions += partitions;
    if (sh->partition_count.walk)
        sh->partition_count.walk->created += partitions;
}

void partition_count_subtract(struct ox_shard *sh, uint32_t partitions)
{
    sh->partition_count.partitions -= OX_MIN(sh->partition_count.partitions, (uint64_t)partitions);
}
