// obstacles.c - compares the configs of a topic on both clusters.
#include "kafka/mirror/promote/obstacles.h"

#include <stdlib.h>
#include <string.h>

#include "kafka/topics/configs.h"

#define UNLIMITED_AGE_MS (INT64_MAX / 1000000) // 292 years: the most for a source that counts in nanoseconds

static const char *config_text(const struct ox_kv *configs, const char *name)
{
    const char *value = ox_kv_find(configs, name);
    return value ? value : ox_kafka_config_find(name)->default_value;
}

long long obstacles_limit(const struct ox_kv *configs, const char *name)
{
    long long limit = strtoll(config_text(configs, name), NULL, 10);
    bool applies = strstr(name, "retention.") != name || strstr(config_text(configs, "cleanup.policy"), "delete");
    return applies && limit >= 0 ? limit : INT64_MAX;
}

__attribute__((format(printf, 2, 3))) static void obstacles_add(struct ox_map *obstacles, const char *format, ...)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    va_list args;
    va_start(args, format);
    ox_str_addv(&text, format, args);
    va_end(args);
    notes_add(obstacles, text.data, "");
}

static void obstacles_of_timestamps(const struct ox_kv *source, struct ox_map *obstacles)
{
    static const char *const ages[] = {"message.timestamp.before.max.ms", "message.timestamp.difference.max.ms"};
    if (strcmp(config_text(source, "message.timestamp.type"), "LogAppendTime") == 0)
        obstacles_add(obstacles, "message.timestamp.type is LogAppendTime, so the source would give the records other "
                                 "timestamps. Set it to CreateTime");
    for (size_t i = 0; i < OX_COUNT(ages); i++)
        if (ox_kv_find(source, ages[i]) && obstacles_limit(source, ages[i]) < UNLIMITED_AGE_MS)
            obstacles_add(obstacles, "%s is %.20s at the source, which would refuse records that come late. Set it to %lld",
                          ages[i], ox_kv_find(source, ages[i]), (long long)INT64_MAX);
}

void obstacles_of_topic(const struct source_topic *source, const struct ox_kv *local, bool begins, struct ox_map *obstacles)
{
    long long batch_bytes = obstacles_limit(local, "max.message.bytes");
    if (source_topic_explain_unwritable(source))
        obstacles_add(obstacles, "%s", source_topic_explain_unwritable(source));
    if (source->unreadable)
        obstacles_add(obstacles, "the mirror's user needs the permission Read on the topic at the source");
    if (mirror_configs_compact(&source->configs) && !mirror_configs_compact(local))
        obstacles_add(obstacles,
                      "only the source compacts the topic. Give it the same cleanup.policy on both clusters");
    if (obstacles_limit(&source->configs, "max.message.bytes") < batch_bytes)
        obstacles_add(obstacles, "max.message.bytes is lower at the source. Raise it to %lld there", batch_bytes);
    if (begins)
        obstacles_of_timestamps(&source->configs, obstacles);
}
