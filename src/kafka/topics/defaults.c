// defaults.c - the broker's defaults for topic configs, and how a topic inherits them.
#include "kafka/topics/defaults.h"

#include <string.h>

#include "kafka/topics/configs.h"

const char *ox_kafka_default_find(const struct ox_kafka_settings *settings, const char *config)
{
    for (size_t i = 0; i < OX_COUNT(settings->topic_defaults); i++) {
        const struct ox_kafka_topic_default *d = &settings->topic_defaults[i];
        if (d->config && strcmp(d->config, config) == 0)
            return strcmp(d->value, ox_kafka_config_find(config)->default_value) != 0 ? d->value : NULL;
    }
    return NULL;
}

static void default_inherit(const struct ox_kafka_settings *settings, struct ox_kafka_topic *topic, const char *config)
{
    const char *value = ox_kafka_default_find(settings, config);
    if (!value || !topic->native || ox_kv_find(&topic->configs, config))
        return;
    ox_kv_set(&topic->configs, config, value);
    ox_kv_set(&topic->inherited, config, value);
}

void ox_kafka_defaults_inherit(const struct ox_kafka_settings *settings, struct ox_kafka_topic *topic)
{
    for (const struct ox_kafka_config *config = ox_kafka_configs; config->name; config++)
        default_inherit(settings, topic, config->name);
}

// A mirror and an older broker change a config without touching `inherited`, so the values are compared.
bool ox_kafka_topic_overrides(const struct ox_kafka_topic *topic, const char *config)
{
    const char *value = ox_kv_find(&topic->configs, config), *inherited = ox_kv_find(&topic->inherited, config);
    return value && !(inherited && strcmp(value, inherited) == 0);
}

void ox_kafka_topic_reset(const struct ox_kafka_settings *settings, struct ox_kafka_topic *topic, const char *config)
{
    if (!ox_kafka_topic_overrides(topic, config))
        return;
    ox_kv_remove(&topic->configs, config);
    ox_kv_remove(&topic->inherited, config);
    default_inherit(settings, topic, config);
}
