// shard_stats.c - the broker's own metrics, and the timer that ends each statistics interval.
#include "broker/stats/stats_int.h"

#define TICK_TOPICS 1024u // whose rates are computed in one loop iteration

struct shard_metric {
    size_t offset;
    enum ox_metric_kind kind;
    const char *name, *help;
};
#define METRIC(member, kind, name, help) {offsetof(struct ox_shard, member), kind, name, help}
static const struct shard_metric shard_metrics[] = {
    METRIC(topics_count, OX_METRIC_GAUGE, "pulsar_broker_topics_count", "Loaded topics."),
    METRIC(subscriptions_count, OX_METRIC_GAUGE, "pulsar_broker_subscriptions_count", "Subscriptions of loaded topics."),
    METRIC(producers_count, OX_METRIC_GAUGE, "pulsar_broker_producers_count", "Connected producers."),
    METRIC(consumers_count, OX_METRIC_GAUGE, "pulsar_broker_consumers_count", "Connected consumers."),
    METRIC(in_messages, OX_METRIC_COUNTER, "oxbow_broker_in_messages_total", "Messages stored since the broker started."),
    METRIC(in_bytes, OX_METRIC_COUNTER, "oxbow_broker_in_bytes_total", "Bytes stored since the broker started."),
    METRIC(out_messages, OX_METRIC_COUNTER, "oxbow_broker_out_messages_total", "Messages delivered since the broker started."),
    METRIC(out_bytes, OX_METRIC_COUNTER, "oxbow_broker_out_bytes_total", "Bytes delivered since the broker started."),
    METRIC(publish_errors, OX_METRIC_COUNTER, "oxbow_broker_publish_errors_total", "Messages that could not be stored."),
    METRIC(resends, OX_METRIC_COUNTER, "oxbow_broker_resends_total", "Resent messages that were already stored."),
    METRIC(duplicates, OX_METRIC_COUNTER, "oxbow_broker_duplicates_total", "Messages that deduplication did not store."),
    METRIC(topic_loads, OX_METRIC_COUNTER, "oxbow_broker_topic_loads_total", "Topics loaded."),
    METRIC(topic_load_failures, OX_METRIC_COUNTER, "topic_load_failed_total", "Topics that could not be loaded."),
    METRIC(topics_loading, OX_METRIC_GAUGE, "pulsar_broker_topic_load_pending_requests", "Topics that are being loaded."),
};

static struct ox_metric *shard_metric(struct ox_shard *sh, const struct shard_metric *m)
{
    return (struct ox_metric *)(void *)((char *)sh + m->offset);
}

static struct shard_interval shard_totals(const struct ox_shard *sh)
{
    const struct ox_cache *c = &sh->mledgers->cache;
    return (struct shard_interval){.cache_hits = c->hits,
                                   .cache_misses = c->misses,
                                   .cache_evictions = c->dropped,
                                   .cache_hit_bytes = c->hit_bytes,
                                   .read_miss_bytes = sh->mledgers->store_read_bytes};
}

static void shard_end_interval(struct ox_shard *sh, double seconds)
{
    struct shard_interval now = shard_totals(sh), before = sh->stats.marks;
    sh->stats.last = (struct shard_interval){.seconds = seconds,
                                             .cache_hits = now.cache_hits - before.cache_hits,
                                             .cache_misses = now.cache_misses - before.cache_misses,
                                             .cache_evictions = now.cache_evictions - before.cache_evictions,
                                             .cache_hit_bytes = now.cache_hit_bytes - before.cache_hit_bytes,
                                             .read_miss_bytes = now.read_miss_bytes - before.read_miss_bytes};
    sh->stats.marks = now;
    ox_metrics_tick(sh->metrics);
}

static void shard_tick_begin(struct topic_round *round)
{
    struct ox_shard *sh = round->shard;
    uint64_t now = ox_now_ns(sh->loop);
    double seconds = (double)(now - sh->stats.tick_ns) / (double)OX_SEC;
    sh->stats.tick_ns = now;
    shard_end_interval(sh, seconds);
}

// Many topics have their turns one portion after another; each is as long after its last one as any other.
static void shard_tick(struct topic_round *round, struct ox_topic *t)
{
    topic_tick(t, round->shard->stats.last.seconds);
}

// The metrics with labels.
static void shard_traffic(struct ox_shard *sh)
{
    static const char *const topics[] = {"system_topic=\"false\"", "system_topic=\"true\""};
    static const char *const subscriptions[] = {"system_subscription=\"false\"", "system_subscription=\"true\""};
    static const char *const quotas[] = {"quota_type=\"size\"", "quota_type=\"time\""};
    for (size_t i = 0; i < 2; i++) {
        ox_metric_init(&sh->in_bytes_by[i], sh->metrics, OX_METRIC_COUNTER, "pulsar_broker_in_bytes_total",
                       "Bytes published since the broker started.", topics[i]);
        ox_metric_init(&sh->out_bytes_by[i], sh->metrics, OX_METRIC_COUNTER, "pulsar_broker_out_bytes_total",
                       "Bytes delivered since the broker started.", subscriptions[i]);
        ox_metric_init(&sh->evictions[i], sh->metrics, OX_METRIC_COUNTER,
                       "pulsar_broker_storage_backlog_quota_exceeded_evictions_total",
                       "Backlog evictions caused by an exceeded quota, on all topics.", quotas[i]);
    }
}

static void shard_traffic_fini(struct ox_shard *sh)
{
    for (size_t i = 0; i < 2; i++) {
        ox_metric_fini(&sh->in_bytes_by[i]);
        ox_metric_fini(&sh->out_bytes_by[i]);
        ox_metric_fini(&sh->evictions[i]);
    }
}

static void shard_summaries(struct ox_shard *sh)
{
    static const char *const publish[] = {"0.0", "0.5", "0.95", "0.99", "0.999", "0.9999", "1.0", NULL};
    static const char *const load[] = {"0.5", "0.75", "0.95", "0.99", "0.999", "0.9999", NULL};
    ox_summary_init(&sh->publish_latency, sh->metrics, "pulsar_broker_publish_latency",
                    "Milliseconds from a send to its receipt.", publish);
    ox_summary_init(&sh->topic_load_times, sh->metrics, "pulsar_topic_load_times",
                    "Milliseconds that topics took to load.", load);
}

void shard_stats_init(struct ox_shard *sh)
{
    sh->stats.round =
        (struct topic_round){.shard = sh, .begin = shard_tick_begin, .visit = shard_tick, .batch = TICK_TOPICS};
    for (size_t i = 0; i < OX_COUNT(shard_metrics); i++) {
        const struct shard_metric *m = &shard_metrics[i];
        ox_metric_init(shard_metric(sh, m), sh->metrics, m->kind, m->name, m->help, NULL);
    }
    shard_traffic(sh);
    shard_summaries(sh);
}

void shard_stats_fini(struct ox_shard *sh)
{
    topic_round_stop(&sh->stats.round);
    for (size_t i = 0; i < OX_COUNT(shard_metrics); i++)
        ox_metric_fini(shard_metric(sh, &shard_metrics[i]));
    shard_traffic_fini(sh);
    ox_summary_fini(&sh->publish_latency);
    ox_summary_fini(&sh->topic_load_times);
}

static void stats_topic_freed(struct ox_topic *t)
{
    ox_free(t->stats.hist);
}

const struct ox_topic_hooks stats_hooks = {.rank = OX_RANK_STATS, .freed = stats_topic_freed};
