// follow.c - stores a raised default retention in the topics that follow it, one topic at a time.
#include "kafka/topics/follow.h"

#include <string.h>

#include "kafka/log/rules/stored.h"
#include "kafka/topics/change.h"
#include "kafka/topics/configs.h"
#include "kafka/topics/defaults.h"

#define RETRY_NS (5 * OX_SEC)

struct limits {
    int64_t ms, bytes;
};

// A topic that has yet to store these defaults. The settings may be lower again by then.
struct raise {
    struct ox_map_node by_name;
    struct limits limits;
    char name[];
};

struct ox_kafka_follow {
    struct ox_kafka *server;
    struct limits seen;    // the defaults when all topics were last reviewed
    struct ox_op listed;   // waits for the catalog
    struct ox_map queue;   // of struct raise
    struct raise *current; // taken from the queue, or NULL
    struct ox_kafka_topic_configure configure;
    struct ox_timer next;
};

static struct limits limits_of_broker(const struct ox_kafka *k)
{
    return (struct limits){k->shard->config.kafka_retention_ms, k->shard->config.kafka_retention_bytes};
}

// ---- one topic

static bool topic_lacks(const struct ox_kafka_topic *topic, const char *config, int64_t value)
{
    const char *followed = ox_kv_find(&topic->followed, config);
    return !followed ||
           (!ox_kafka_topic_overrides(topic, config) && ox_retention_exceeds(value, ox_config_number(followed, 0)));
}

// The value is inherited too, which is all that a broker of 0.4.0 reads. But a copy inherits only from its source.
static bool topic_raise_limit(struct ox_kafka_topic *topic, const char *config, int64_t value)
{
    if (!topic_lacks(topic, config, value))
        return false;
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_asprintf("%lld", (long long)value);
    ox_kv_set(&topic->followed, config, text);
    const char *stored = ox_kv_find(&topic->configs, config);
    int64_t before = ox_config_number(stored ? stored : ox_kafka_config_find(config)->default_value, 0);
    bool inherits = topic->native && !topic->defaults.count && !topic->clusters.count;
    if (inherits && !ox_kafka_topic_overrides(topic, config) && ox_retention_exceeds(value, before)) {
        ox_kv_set(&topic->configs, config, text);
        ox_kv_set(&topic->inherited, config, text);
    }
    return true;
}

static bool topic_raise(struct ox_kafka_topic *topic, struct limits limits)
{
    bool longer = topic_raise_limit(topic, "retention.ms", limits.ms);
    return topic_raise_limit(topic, "retention.bytes", limits.bytes) || longer;
}

bool ox_kafka_follow_defaults(const struct ox_kafka *k, struct ox_kafka_topic *topic)
{
    return topic_raise(topic, limits_of_broker(k));
}

// ---- the queue

static void queue_resume(struct ox_kafka_follow *f, uint64_t delay_ns)
{
    if (!f->current && !f->server->stopping && !f->next.loop->dead && ox_map_count(&f->queue) && !ox_timer_started(&f->next))
        ox_timer_start(&f->next, delay_ns);
}

static void queue_add(struct ox_kafka_follow *f, const char *name, struct limits limits)
{
    struct raise *r = CONTAINER_OR_NULL(ox_map_find_str(&f->queue, name), struct raise, by_name);
    if (!r) {
        size_t size = strlen(name) + 1;
        r = ox_malloc(sizeof *r + size);
        ox_map_put_str(&f->queue, &r->by_name, memcpy(r->name, name, size));
    }
    if (ox_retention_exceeds(limits.ms, r->limits.ms))
        r->limits.ms = limits.ms;
    if (ox_retention_exceeds(limits.bytes, r->limits.bytes))
        r->limits.bytes = limits.bytes;
    queue_resume(f, 0);
}

static bool queue_edit(struct ox_kafka_topic_configure *c, struct ox_kv *configs)
{
    (void)configs; // they are those of c->topic
    return c->topic.rules.follows &&
           topic_raise(&c->topic, CONTAINER_OF(c, struct ox_kafka_follow, configure)->current->limits);
}

static void queue_stored(struct ox_op *op)
{
    struct ox_kafka_follow *f = CONTAINER_OF(op, struct ox_kafka_follow, configure.op);
    struct raise *r = f->current;
    bool failed = op->err && op->err != OX_E_CANCELED && op->err != OX_E_TOPIC_NOT_FOUND && !f->server->stopping;
    if (!op->err)
        ox_info(op->loop->log, "kafka.retention.raised", "topic=%s default_ms=%lld default_bytes=%lld", r->name,
                (long long)r->limits.ms, (long long)r->limits.bytes);
    if (failed)
        ox_warn(op->loop->log, "kafka.retention.not_stored", "topic=%s error=%s hint=" OX_LOG_Q, r->name,
                ox_err_name(op->err), "a raised default applies, but do not lower it before the topic has stored it");
    if (failed && ox_kafka_topic_find(f->server, r->name))
        queue_add(f, r->name, r->limits);
    f->current = NULL;
    ox_free(r);
    queue_resume(f, failed ? RETRY_NS : 0);
    ox_kafka_release(f->server);
}

static void queue_store_next(struct ox_timer *timer)
{
    struct ox_kafka_follow *f = CONTAINER_OF(timer, struct ox_kafka_follow, next);
    f->current = CONTAINER_OF(ox_map_first(&f->queue), struct raise, by_name);
    ox_map_remove(&f->queue, &f->current->by_name);
    f->configure = (struct ox_kafka_topic_configure){.name = f->current->name, .any = true, .edit = queue_edit};
    ox_kafka_hold(f->server);
    ox_op_init(&f->configure.op, timer->loop, queue_stored, "kafka.retention.raise");
    ox_kafka_topic_configure(f->server, &f->configure);
}

// ---- the service

void ox_kafka_follow_review(struct ox_kafka *k, const struct ox_kafka_topic *topic)
{
    struct limits now = limits_of_broker(k);
    if (topic->rules.follows &&
        (topic_lacks(topic, "retention.ms", now.ms) || topic_lacks(topic, "retention.bytes", now.bytes)))
        queue_add(k->follow, topic->name, now);
}

// The catalog does not know the configs of a topic without partitions.
static void follow_review_all(struct ox_op *op)
{
    struct ox_kafka_follow *f = CONTAINER_OF(op, struct ox_kafka_follow, listed);
    for (const struct ox_kafka_topic *t = NULL; !op->err && (t = ox_kafka_topic_next(f->server, t));) {
        if (t->partitioned)
            ox_kafka_follow_review(f->server, t);
        else
            queue_add(f, t->name, f->seen);
    }
    ox_kafka_release(f->server);
}

static void follow_changed(struct ox_kafka *k)
{
    struct ox_kafka_follow *f = k->follow;
    struct limits before = f->seen;
    f->seen = limits_of_broker(k);
    if ((before.ms == f->seen.ms && before.bytes == f->seen.bytes) || ox_op_pending(&f->listed))
        return;
    ox_kafka_hold(k);
    ox_op_begin(&f->listed);
    struct ox_list *waiters = ox_kafka_catalog_waiters(k);
    if (waiters)
        ox_list_push_back(waiters, &f->listed.link);
    else
        ox_op_finish(&f->listed, OX_OK);
}

static void follow_init(struct ox_kafka *k)
{
    struct ox_kafka_follow *f = k->follow = ox_malloc(sizeof *f);
    f->server = k;
    f->seen = (struct limits){OX_KAFKA_RETENTION_MS, -1};
    ox_op_init(&f->listed, k->shard->loop, follow_review_all, "kafka.retention.review");
    ox_timer_init(&f->next, k->shard->loop, queue_store_next);
}

static void follow_stop(struct ox_kafka *k)
{
    ox_timer_stop(&k->follow->next);
}

static void follow_fini(struct ox_kafka *k)
{
    OX_MAP_EACH_OF(&k->follow->queue, struct raise, by_name, r) {
        ox_map_remove(&k->follow->queue, &r->by_name);
        ox_free(r);
    }
    ox_free(k->follow);
}

const struct ox_kafka_service ox_kafka_follow_service = {
    .init = follow_init,
    .changed = follow_changed,
    .stop = follow_stop,
    .fini = follow_fini,
};
