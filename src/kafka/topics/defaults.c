// defaults.c - the broker's defaults for topic configs, and how a topic inherits them.
#include "kafka/topics/defaults.h"

#include <string.h>

#include "base/assert.h"
#include "kafka/topics/configs.h"
#include "kafka/topics/follow.h"

const char *ox_kafka_default_find(const struct ox_kafka_settings *settings, const char *config)
{
    for (size_t i = 0; i < OX_COUNT(settings->topic_defaults); i++) {
        const struct ox_kafka_topic_default *d = &settings->topic_defaults[i];
        if (d->config && strcmp(d->config, config) == 0)
            return strcmp(d->value, ox_kafka_config_find(config)->default_value) != 0 ? d->value : NULL;
    }
    return NULL;
}

const char *ox_kafka_topic_find_default(const struct ox_kafka_settings *settings, const struct ox_kafka_topic *topic,
                                        const char *config)
{
    const char *value = ox_kv_find(&topic->defaults, config);
    if (value)
        return strcmp(value, ox_kafka_config_find(config)->default_value) != 0 ? value : NULL;
    return topic->native ? ox_kafka_default_find(settings, config) : NULL;
}

static void default_inherit(const struct ox_kafka_settings *settings, struct ox_kafka_topic *topic, const char *config)
{
    const char *value = ox_kafka_topic_find_default(settings, topic, config);
    if (!value || ox_kv_find(&topic->configs, config))
        return;
    ox_kv_set(&topic->configs, config, value);
    ox_kv_set(&topic->inherited, config, value);
}

void ox_kafka_defaults_inherit(const struct ox_kafka_settings *settings, struct ox_kafka_topic *topic)
{
    for (const struct ox_kafka_config *config = ox_kafka_configs; config->name; config++)
        default_inherit(settings, topic, config->name);
}

// Stored by earlier releases: a config that was changed without `inherited`, so the values are compared.
bool ox_kafka_topic_overrides(const struct ox_kafka_topic *topic, const char *config)
{
    const char *value = ox_kv_find(&topic->configs, config), *inherited = ox_kv_find(&topic->inherited, config);
    return value && !(inherited && strcmp(value, inherited) == 0);
}

void ox_kafka_topic_reset(const struct ox_kafka *k, struct ox_kafka_topic *topic, const char *config)
{
    if (!ox_kafka_topic_overrides(topic, config))
        return;
    ox_kv_remove(&topic->configs, config);
    ox_kv_remove(&topic->inherited, config);
    default_inherit(&k->settings, topic, config);
    if (ox_kv_find(&topic->followed, config))
        ox_kafka_follow_reset(k, topic, config);
}

void ox_kafka_topic_follow(struct ox_kafka_topic *topic, const char *config, const char *value, bool overrides,
                           const char *fallback)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    if (!ox_kafka_configs_edit(&topic->configs, OX_KAFKA_EDIT_SET, config, value, &why))
        return;
    ox_kv_remove(&topic->inherited, config);
    bool known = ox_kafka_configs_edit(&topic->defaults, OX_KAFKA_EDIT_SET, config, overrides ? fallback : value, &why);
    if (overrides)
        return;
    OX_ASSERT(known);
    const char *canonical = ox_kv_find(&topic->defaults, config);
    if (strcmp(canonical, ox_kafka_config_find(config)->default_value) == 0)
        ox_kv_remove(&topic->configs, config);
    else
        ox_kv_set(&topic->inherited, config, canonical);
}
