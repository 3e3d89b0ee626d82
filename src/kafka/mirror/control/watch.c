// watch.c - the coordinator's periodic search for records that producers write to the source after a failover.
#include "kafka/mirror/back/progress.h"
#include "kafka/mirror/control/coordinator.h"
#include "kafka/mirror/control/leftovers.h"

struct watch {
    struct ox_seq seq;
    struct coordinator *coordinator;
    struct ox_mirror_describe describe;
    json_t *news;
    struct registry_update update;
};

static struct watch *watch_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct watch, seq);
}

// Returns the records that only the source has. A producer that goes on is logged whenever they pass a power of two.
static int64_t watch_record_topic(const struct mirror *mirror, struct ox_state_log *log,
                                  const struct ox_mirror_topic_view *topic)
{
    int64_t records = leftovers_count(topic);
    bool grown = topic->added_records > 0;
    for (const struct ox_mirror_partition_view *p = topic->partitions; p < topic->partitions + topic->n_partitions; p++)
        if (p->row.write_back != BACK_RUNNING)
            grown |= table_raise_source_end(log, mirror->name, topic->name, &p->row);
    int64_t before = OX_MAX(topic->reported_lag, 0);
    if (grown && (records ^ before) > before)
        ox_warn(mirror->all->log, "mirror.left_behind", "mirror=%s topic=%s records=%lld reason=" OX_LOG_Q,
                mirror->name, topic->name, (long long)records,
                topic->recreated
                    ? OX_MIRROR_RECREATED_TEXT
                    : "the source has records that were not copied before the failover. " OX_MIRROR_RESCUE_TEXT);
    return records;
}

// The gauge appears with its first value, because a rise from 0 after a restart would look like new records.
static void watch_publish(struct coordinator *c, int64_t records)
{
    OX_CLEANUP(ox_free_ptr)
    char *labels = ox_asprintf("mirror=\"%s\"", c->mirror->name);
    if (!c->left_behind.registry)
        ox_metric_init(&c->left_behind, c->mirror->all->shard->metrics, OX_METRIC_GAUGE, "oxbow_mirror_left_behind_records",
                       "Records that only the source has, in topics that have failed over.", labels);
    c->left_behind.value = records;
}

// What was found earlier still counts if the source does not answer.
static ox_step watch_record(struct ox_seq *s)
{
    struct watch *w = watch_of(s);
    struct mirror *mirror = w->coordinator->mirror;
    const struct ox_mirror_view *view = w->describe.mirrors;
    struct ox_state_log *log = ox_state_find(&mirror->all->logs, ox_state_partition(mirror->name));
    int64_t records = 0;
    if (!log)
        return OX_FINISH(s, OX_OK);
    for (size_t i = 0; i < view->n_topics; i++) {
        int64_t more = view->topics[i].state == OX_MIRROR_STOPPED ? watch_record_topic(mirror, log, &view->topics[i]) : 0;
        records += OX_MIN(more, INT64_MAX - records);
    }
    if (!s->err) // a search whose findings are not stored does not show that nothing is missing
        leftovers_remember(mirror, view);
    watch_publish(w->coordinator, w->describe.search_err ? OX_MAX(records, w->coordinator->left_behind.value) : records);
    return OX_FINISH(s, OX_OK);
}

static enum ox_err watch_edit(struct registry_update *u, struct plan *plan)
{
    leftovers_apply_news(plan, CONTAINER_OF(u, struct watch, update)->news);
    return OX_OK;
}

static ox_step watch_store(struct ox_seq *s)
{
    struct watch *w = watch_of(s);
    struct mirror *mirror = w->coordinator->mirror;
    w->news = leftovers_list_news(&mirror->plan, w->describe.mirrors);
    if (json_object_size(w->news) == 0)
        return OX_GOTO(s, watch_record);
    w->update = (struct registry_update){.name = mirror->name, .edit = watch_edit, .routine = true};
    ox_seq_bind(s, &w->update.op, "mirror.watch.store");
    registry_update(mirror->all, &w->update);
    return OX_WAIT(s, watch_record);
}

static ox_step watch_describe(struct ox_seq *s)
{
    struct watch *w = watch_of(s);
    w->describe.mirror = w->coordinator->mirror->name;
    w->describe.current = true;
    ox_seq_bind(s, &w->describe.op, "mirror.watch.describe");
    ox_mirror_describe(w->coordinator->mirror->all, &w->describe);
    return OX_THEN(s, watch_store);
}

static void watch_done(struct ox_seq *s, enum ox_err err)
{
    struct watch *w = watch_of(s);
    struct ox_mirrors *m = w->coordinator->mirror->all;
    (void)err;
    w->coordinator->watching = false;
    mirrors_wake(m);
    ox_mirror_describe_fini(&w->describe);
    json_decref(w->news);
    ox_kafka_release(m->server);
    ox_free(w);
}

void watch_start(struct coordinator *c)
{
    bool stopped = false;
    PLAN_EACH(&c->mirror->plan, t)
        stopped |= t->phase == PHASE_STOPPED;
    if (!stopped) {
        c->mirror->status.searched_ms = (int64_t)ox_wall_ms(c->round.loop);
        watch_publish(c, 0);
    }
    if (!stopped || c->watching)
        return;
    struct watch *w = ox_malloc(sizeof *w);
    w->coordinator = c;
    c->watching = true;
    ox_kafka_hold(c->mirror->all->server);
    ox_seq_start(&w->seq, c->round.loop, "mirror.watch", watch_describe, watch_done);
}
