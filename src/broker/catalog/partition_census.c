// partition_census.c - walks /admin/partitioned-topics and adds up the partition counts.
#include "broker/catalog/partition_census.h"

#include <string.h>

#include "base/mem.h"
#include "broker/format/partitions_node.h"

#define CENSUS_ROOT "/admin/partitioned-topics"
#define CENSUS_READS_MAX 128u         // in flight
#define CENSUS_FRESH_NS (10 * OX_SEC) // how long a sum is used at least
#define CENSUS_REST_FACTOR 20         // and for this many times as long as the walk took
#define DOMAIN_DEPTH 3                // tenant, namespace, domain; a name with a cluster has one level more

struct visit {
    struct census_walk *walk;
    struct ox_link link;
    char *path;
    unsigned depth;
    bool is_topic;
    union {
        struct ox_meta_children children;
        struct ox_meta_get get;
    };
};

struct census_walk {
    struct ox_shard *shard;
    struct ox_list queue;   // of struct visit
    struct ox_list waiters; // of struct ox_op
    unsigned reads;
    uint64_t found;
    uint64_t created; // by this broker during the walk, which may have passed their nodes already
    uint64_t started_ns;
    enum ox_err err;
};

static void walk_advance(struct census_walk *w);

static void walk_add(struct census_walk *w, char *give_path, unsigned depth, bool is_topic)
{
    struct visit *v = ox_malloc(sizeof *v);
    v->walk = w;
    v->path = give_path;
    v->depth = depth;
    v->is_topic = is_topic;
    ox_list_push_back(&w->queue, &v->link);
}

static void visit_free(struct visit *v)
{
    ox_free(v->path);
    ox_free(v);
}

static void visit_end(struct visit *v, enum ox_err err)
{
    struct census_walk *w = v->walk;
    if (err && err != OX_E_NOT_FOUND)
        w->err = err;
    w->reads--;
    visit_free(v);
    walk_advance(w);
}

// A node that cannot be decoded belongs to no usable topic, and must not keep others from being created.
static void visit_got(struct ox_op *op)
{
    struct visit *v = CONTAINER_OF(op, struct visit, get.op);
    uint32_t partitions = 0;
    bool deleted = false;
    if (!op->err && ox_partitions_decode(v->get.value, &partitions, &deleted) == OX_OK)
        v->walk->found += partitions;
    if (!op->err)
        ox_buf_unref(&v->get.value);
    visit_end(v, op->err);
}

static void visit_listed(struct ox_op *op)
{
    struct visit *v = CONTAINER_OF(op, struct visit, children.op);
    const char *last = strrchr(v->path, '/') + 1;
    bool is_domain = v->depth >= DOMAIN_DEPTH && (strcmp(last, "persistent") == 0 || strcmp(last, "non-persistent") == 0);
    for (size_t i = 0; !op->err && i < v->children.count && (is_domain || v->depth <= DOMAIN_DEPTH); i++)
        walk_add(v->walk, ox_asprintf("%s/%s", v->path, v->children.names[i]), v->depth + 1, is_domain);
    if (!op->err)
        ox_meta_names_free(v->children.names, v->children.count);
    visit_end(v, op->err);
}

static void visit_start(struct visit *v)
{
    struct ox_shard *sh = v->walk->shard;
    v->walk->reads++;
    if (v->is_topic) {
        ox_op_init(&v->get.op, sh->loop, visit_got, "census.get");
        ox_meta_get(sh->meta, &v->get, v->path);
    } else {
        ox_op_init(&v->children.op, sh->loop, visit_listed, "census.list");
        ox_meta_children(sh->meta, &v->children, v->path);
    }
}

static void walk_finish(struct census_walk *w)
{
    struct shard_census_part *census = &w->shard->census;
    uint64_t now = ox_now_ns(w->shard->loop);
    if (!w->err) {
        census->partitions = w->found + w->created;
        census->fresh_until_ns = now + OX_MAX(CENSUS_FRESH_NS, (now - w->started_ns) * CENSUS_REST_FACTOR);
    }
    census->walk = NULL;
    ox_op_finish_all(&w->waiters, w->err);
    ox_free(w);
}

static void walk_advance(struct census_walk *w)
{
    while (w->reads < CENSUS_READS_MAX && !ox_list_empty(&w->queue)) {
        struct visit *v = CONTAINER_OF(ox_list_pop_front(&w->queue), struct visit, link);
        (w->err ? visit_free : visit_start)(v);
    }
    if (w->reads == 0)
        walk_finish(w);
}

static struct census_walk *walk_new(struct ox_shard *sh)
{
    struct census_walk *w = ox_malloc(sizeof *w);
    w->shard = sh;
    w->started_ns = ox_now_ns(sh->loop);
    ox_list_init(&w->queue);
    ox_list_init(&w->waiters);
    walk_add(w, ox_strdup(CENSUS_ROOT), 0, false);
    return w;
}

void census_refresh(struct ox_shard *sh, struct ox_op *op)
{
    struct shard_census_part *census = &sh->census;
    ox_op_begin(op);
    if (!sh->config.cluster_partitions_max || ox_now_ns(sh->loop) < census->fresh_until_ns) {
        ox_op_finish(op, OX_OK);
        return;
    }
    if (!census->walk)
        census->walk = walk_new(sh);
    ox_list_push_back(&census->walk->waiters, &op->link);
    walk_advance(census->walk);
}

bool census_reserve(struct ox_shard *sh, uint32_t partitions, const char *topic)
{
    uint64_t max = sh->config.cluster_partitions_max;
    uint64_t wanted = sh->census.partitions + sh->census.reserved + partitions;
    if (max && wanted > max) {
        ox_log_limit(sh->log, "maxPartitionsPerCluster", max, "topic=%s wanted=%llu", topic, (unsigned long long)wanted);
        return false;
    }
    sh->census.reserved += partitions;
    return true;
}

void census_settle(struct ox_shard *sh, uint32_t partitions, bool created)
{
    sh->census.reserved -= partitions;
    if (!created)
        return;
    sh->census.partitions += partitions;
    if (sh->census.walk)
        sh->census.walk->created += partitions;
}

void census_subtract(struct ox_shard *sh, uint32_t partitions)
{
    sh->census.partitions -= OX_MIN(sh->census.partitions, (uint64_t)partitions);
}
