// siblings.c - counts the loads that producers start, and opens targets that no request waits for.
#include "kafka/data/data_int.h"

#define LOADS_MAX 2048U  // under way on this broker
#define SCANNED_MAX 8192 // partitions of the topic

static void sibling_ready(struct ox_kafka_target *t)
{
    ox_kafka_target_release(t);
    ox_kafka_release(t->server);
    ox_free(t);
}

// A load that fails or is left out is repeated when a client needs it.
static void siblings_load(struct ox_kafka *k, const struct ox_kafka_topic *topic, int32_t after)
{
    for (int64_t i = 1; i < OX_MIN(topic->partitions, SCANNED_MAX) && ox_map_count(&k->data->loads) < LOADS_MAX; i++) {
        int32_t index = (int32_t)((after + i) % topic->partitions);
        if (!ox_kafka_leader_check(k, topic, index).local)
            continue;
        struct ox_kafka_target *t = ox_malloc(sizeof *t);
        *t = (struct ox_kafka_target){.server = k, .id = topic->id, .index = index, .ready = sibling_ready};
        ox_kafka_hold(k);
        ox_kafka_target_open(t);
    }
}

// Topics from Pulsar are left alone, because a load would create their partitions and put them under Kafka's retention.
void siblings_note_load(const struct ox_kafka_target *t)
{
    struct ox_kafka *k = t->server;
    struct siblings *s = &k->data->siblings;
    const struct ox_kafka_topic *topic = ox_kafka_target_topic(t);
    uint64_t gained = k->shard->owners.bundles_gained;
    if (gained == 0 || k->stopping || !topic || !topic->native || !ox_kafka_leader_check(k, topic, t->index).local)
        return;
    bool continues = ox_map_count(&k->data->loads) > 1 && s->bundles_gained == gained &&
                     memcmp(&s->topic, &topic->id, sizeof topic->id) == 0;
    *s = (struct siblings){topic->id, gained, continues ? s->loads + 1 : 1};
    if (s->loads == SIBLINGS_DEMAND)
        siblings_load(k, topic, t->index);
}
