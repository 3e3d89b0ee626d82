// properties.c - a Kafka topic's id and configs in the node of its partitioned topic.
#include "kafka/topics/properties.h"

#include "base/encoding/json.h"
#include "broker/catalog/partitions.h"
#include "kafka/log/partition.h"
#include "kafka/topics/configs.h"

#define INHERITED "inherited."

struct property_name {
    char text[64];
};

static struct property_name property_name(const char *kind, const struct ox_kafka_config *config)
{
    struct property_name name;
    snprintf(name.text, sizeof name.text, OX_PARTITION_CONFIG_PREFIX "%s%s", kind, config->name);
    return name;
}

static void configs_decode(const json_t *properties, const char *kind, struct ox_kv *configs)
{
    for (const struct ox_kafka_config *config = ox_kafka_configs; config->name; config++) {
        const char *value = ox_json_text(properties, property_name(kind, config).text);
        if (value)
            ox_kv_add(configs, config->name, value);
    }
}

static void configs_encode(json_t *properties, const char *kind, const struct ox_kv *configs)
{
    for (const struct ox_kafka_config *config = ox_kafka_configs; config->name; config++) {
        const char *value = ox_kv_find(configs, config->name);
        if (value)
            json_object_set_new(properties, property_name(kind, config).text, json_string(value));
        else
            json_object_del(properties, property_name(kind, config).text);
    }
}

enum ox_err kafka_properties_decode(struct ox_buf node, struct ox_kafka_topic *topic)
{
    uint32_t partitions;
    bool deleted;
    if (ox_partitions_decode(node, &partitions, &deleted) != OX_OK || partitions > OX_PARTITIONS_MAX)
        return OX_E_CORRUPT;
    if (deleted || !partitions)
        return deleted ? OX_E_TOPIC_FENCED : OX_E_TOPIC_NOT_FOUND;
    json_auto_t *root = ox_json_parse(node);
    const json_t *properties = json_object_get(root, "properties");
    const char *id = ox_json_text(properties, OX_PARTITION_ID_PROPERTY);
    topic->partitions = (int32_t)partitions;
    topic->partitioned = true;
    topic->mirror = ox_mirror_mark_parse(ox_json_text(properties, OX_MIRROR_MARK_PROPERTY));
    topic->native = id && ox_kafka_uuid_parse(id, &topic->id);
    if (id) {
        configs_decode(properties, "", &topic->configs);
        configs_decode(properties, INHERITED, &topic->inherited);
    }
    return OX_OK;
}

struct ox_buf kafka_properties_encode(struct ox_buf before, const struct ox_kafka_topic *topic)
{
    json_auto_t *root = before.len ? ox_json_parse(before) : json_object();
    json_t *properties = ox_json_object_at(root, "properties");
    json_object_set_new(properties, OX_PARTITION_ID_PROPERTY, json_string(ox_kafka_uuid_format(topic->id).text));
    const struct ox_mirror_mark *mark = &topic->mirror;
    if (mark->run)
        json_object_set_new(properties, OX_MIRROR_MARK_PROPERTY,
                            json_sprintf("%lld %d %d", (long long)mark->run, mark->read_only, mark->epoch));
    configs_encode(properties, "", &topic->configs);
    configs_encode(properties, INHERITED, &topic->inherited);
    return ox_json_encode(root, 0);
}
