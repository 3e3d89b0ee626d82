// late_load.c - loads partitions that no client has asked for, so that they expire and are compacted. It goes slowly,
// so that a broker with many of them is nearly idle after its start.
#include "kafka/log/partition/partition_int.h"

#define LOADS_AT_ONCE 32 // they share their syncs
#define PAUSE_NS (5 * OX_SEC)

struct queued {
    struct ox_map_node by_name; // until its load starts
    struct ox_topic_name name;
    struct ox_shard *shard;
    struct ox_topic_get get;
};

static void queued_free(struct queued *q)
{
    ox_topic_name_fini(&q->name);
    ox_free(q);
}

static struct queued *queued_take(struct partition_feature *f)
{
    struct ox_map_node *n = ox_map_first(&f->unloaded);
    if (!n)
        return NULL;
    ox_map_remove(&f->unloaded, n);
    return CONTAINER_OF(n, struct queued, by_name);
}

static void late_load_done(struct ox_op *op)
{
    struct queued *q = CONTAINER_OF(op, struct queued, get.op);
    partition_feature_of(q->shard)->loading--;
    if (!op->err)
        ox_topic_put(q->get.topic);
    else if (ox_err_class(op->err) == OX_CLASS_RETRY)
        partition_load_later(q->shard, &q->name);
    shard_work_end(q->shard);
    queued_free(q);
}

static void late_loads_start(struct ox_timer *timer)
{
    struct partition_feature *f = CONTAINER_OF(timer, struct partition_feature, pause);
    if (f->shard->state != OX_SHARD_RUNNING || timer->loop->dead)
        return;
    for (struct queued *q; f->loading < LOADS_AT_ONCE && (q = queued_take(f));) {
        if (ox_topic_find(f->shard, q->name.full)) {
            queued_free(q);
            continue;
        }
        f->loading++;
        shard_work_begin(f->shard);
        ox_op_init(&q->get.op, timer->loop, late_load_done, "partition.late_load");
        ox_topic_get(f->shard, &q->get, &q->name);
    }
    if (ox_map_count(&f->unloaded) > 0)
        ox_timer_start(timer, PAUSE_NS);
}

void partition_load_later(struct ox_shard *sh, const struct ox_topic_name *name)
{
    struct partition_feature *f = partition_feature_of(sh);
    if (sh->state != OX_SHARD_RUNNING || ox_map_find_str(&f->unloaded, name->full))
        return;
    struct queued *q = ox_malloc(sizeof *q);
    q->shard = sh;
    ox_topic_name_copy(&q->name, name);
    ox_map_put_str(&f->unloaded, &q->by_name, q->name.full);
    if (!ox_timer_started(&f->pause))
        ox_timer_start(&f->pause, PAUSE_NS);
}

void late_loads_init(struct partition_feature *f)
{
    ox_timer_init(&f->pause, f->shard->loop, late_loads_start);
}

void late_loads_fini(struct partition_feature *f)
{
    ox_timer_stop(&f->pause);
    for (struct queued *q; (q = queued_take(f));)
        queued_free(q);
}
