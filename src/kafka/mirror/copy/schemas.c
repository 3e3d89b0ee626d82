// schemas.c - a record can be copied before its schema, so the registry asks the source before it answers "not found".
#include "kafka/mirror/copy/schemas.h"

#include "kafka/log/partition.h"
#include "kafka/log/rules/stored.h"
#include "kafka/mirror/copy/worker.h"
#include "kafka/mirror/source/offsets.h"
#include "kafka/topics/catalog.h"

#define WAIT_NS (5 * OX_SEC)

void ox_mirror_serve_schemas(struct ox_kafka *k)
{
    k->mirrors->schemas.are_served = true;
}

bool ox_mirror_may_bring_ids(const struct ox_kafka *k)
{
    return ox_map_count(&k->mirrors->mirrors) > 0;
}

// The mark's epoch is above that of the copied batches, and no later batch has a lower one.
bool ox_mirror_schemas_are_handed_over(struct ox_kafka *k, const struct ox_partition *p)
{
    const struct ox_kafka_topic *topic = ox_kafka_topic_find(k, SCHEMAS_TOPIC);
    struct ox_mirror_mark mark = ox_partition_mark(p);
    return topic && !mark.read_only && ox_config_number(ox_kv_find(&topic->clusters, SCHEMAS_HANDED_OVER), -1) == mark.run &&
           ox_partition_epoch_at(p, ox_partition_records_end(p) - 1) < mark.epoch;
}

// ---- asking for the source's end

// One runs at a time, and serves all requests that came before it began. It may outlive them.
struct inquiry {
    struct source_offsets ends;
    struct ox_mirrors *all;
    struct ox_kafka_uuid id; // that the source's topic must have, or zero
};

static void inquiry_done(struct ox_op *op)
{
    struct inquiry *q = CONTAINER_OF(op, struct inquiry, ends.op);
    struct ox_mirrors *m = q->all;
    bool same = ox_kafka_uuid_is_zero(q->id) ||
                ox_kafka_uuid_equal(q->id, source_metadata_find(&q->ends.metadata, SCHEMAS_TOPIC)->id);
    m->schemas.source_end = same ? source_offsets_find(&q->ends, SCHEMAS_TOPIC, 0) : -1;
    m->schemas.answered++;
    ox_op_finish_all(&m->progress_waiters, OX_OK);
    source_metadata_fini(&q->ends.metadata);
    ox_free(q);
    ox_kafka_release(m->server);
}

static void inquiry_start(const struct mirror *mirror, const struct planned_topic *t)
{
    struct inquiry *q = ox_malloc(sizeof *q);
    q->all = mirror->all;
    q->id = t->shares_id ? t->id : (struct ox_kafka_uuid){0};
    q->all->schemas.asked++;
    source_metadata_want(&q->ends.metadata, t->name);
    ox_kafka_hold(q->all->server);
    ox_op_init(&q->ends.op, q->all->loop, inquiry_done, "mirror.schemas.end");
    source_offsets_start(&q->ends, mirror->source ? ox_source_ref(mirror->source) : NULL);
}

// ---- waiting for the copy

struct waiter {
    struct ox_seq seq;
    struct ox_mirrors *all;
    struct ox_partition *partition;
    struct ox_partition_watch watch;
    uint64_t inquiry;   // the number of the first one that began after the request
    int64_t source_end; // its result; -1 until then
    uint64_t deadline_ns;
};

// Returns BUSY while waiting may help.
static enum ox_err waiter_judge(struct waiter *w, const struct mirror *mirror, const struct planned_topic *t)
{
    const struct mirrored_schemas *schemas = &w->all->schemas;
    const struct oxk_mirror_record_row *row = worker_row(mirror, t, 0);
    if (t->phase >= PHASE_STOPPING)
        return OX_OK;
    if (row && row_state(row, t) == OX_MIRROR_FAILED)
        return OX_E_TIMEOUT;
    if (schemas->answered < w->inquiry) {
        if (schemas->asked == schemas->answered)
            inquiry_start(mirror, t);
        return OX_E_BUSY;
    }
    if (w->source_end < 0)
        w->source_end = schemas->source_end;
    // In a failback, the log may still end with records that are not the source's.
    bool aligned = !t->keep || (row && row->stage >= STAGE_ALIGNED);
    if (w->source_end >= 0 && aligned && w->partition->end >= w->source_end)
        return OX_OK;
    return w->source_end < 0 || t->paused ? OX_E_TIMEOUT : OX_E_BUSY;
}

static ox_step waiter_check(struct ox_seq *s)
{
    struct waiter *w = CONTAINER_OF(s, struct waiter, seq);
    if (w->all->server->stopping || w->partition->topic->state != OX_TOPIC_OPEN)
        return OX_FINISH(s, w->all->server->stopping ? OX_E_SHUTDOWN : OX_E_TOPIC_FENCED);
    struct ox_mirror_mark mark = ox_partition_mark(w->partition);
    enum ox_err err = mark.read_only ? OX_E_BUSY : OX_OK;
    struct ox_list *waiters = &w->all->plan_waiters;
    OX_MAP_EACH_OF(&w->all->mirrors, const struct mirror, node, mirror) {
        const struct planned_topic *t = plan_find(&mirror->plan, SCHEMAS_TOPIC);
        if (mark.read_only && t && t->run == mark.run) {
            err = waiter_judge(w, mirror, t);
            waiters = &w->all->progress_waiters;
        }
    }
    uint64_t now = ox_now_ns(s->loop);
    if (err == OX_E_BUSY && now < w->deadline_ns)
        return OX_PARK(s, waiters, w->deadline_ns - now, waiter_check);
    return OX_FINISH(s, err == OX_E_BUSY ? OX_E_TIMEOUT : err);
}

static void waiter_log_changed(struct ox_partition_watch *watch)
{
    ox_seq_wake(&CONTAINER_OF(watch, struct waiter, watch)->seq, OX_OK);
}

static void waiter_done(struct ox_seq *s)
{
    struct waiter *w = CONTAINER_OF(s, struct waiter, seq);
    ox_partition_unwatch(w->partition, &w->watch);
    ox_kafka_release(w->all->server);
    ox_free(w);
}

void ox_mirror_await_schemas(struct ox_kafka *k, struct ox_op *op, struct ox_partition *p)
{
    struct waiter *w = ox_malloc_raw(sizeof *w);
    *w = (struct waiter){.all = k->mirrors,
                         .partition = p,
                         .watch.changed = waiter_log_changed,
                         .inquiry = k->mirrors->schemas.asked + 1,
                         .source_end = -1,
                         .deadline_ns = ox_now_ns(op->loop) + WAIT_NS};
    ox_kafka_hold(k);
    ox_partition_watch(p, &w->watch);
    ox_seq_start_op(&w->seq, op->loop, op, "mirror.schemas", waiter_check, waiter_done);
}
