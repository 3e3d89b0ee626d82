// tier_topics.c - reads a topic's local retention from its Kafka configs, without loading the topic.
#include "oxbowd/storage/tier_topics.h"

#include <string.h>

#include "base/encoding/json.h"
#include "base/text.h"
#include "kafka/log/rules/stored.h"
#include "kafka/topics/names.h"

struct description {
    struct ox_meta_get get;
    struct ox_tier_topic *topic;
    bool partitioned;
};

// Kafka's -2, "as long as the retention", and its -1 mean what OX_TIER_UNSET and OX_TIER_NEVER do.
static int64_t description_limit(const json_t *configs, const char *name)
{
    int64_t limit = OX_TIER_UNSET;
    const char *text = ox_json_text(configs, name);
    return text && ox_parse_i64(text, OX_TIER_UNSET, INT64_MAX, &limit) == OX_OK ? limit : OX_TIER_UNSET;
}

// Stored by earlier releases: local.retention.* without effect, but never remote.storage.enable=true.
static enum ox_err description_parse(const struct description *d)
{
    json_auto_t *node = d->partitioned ? ox_json_parse(d->get.value) : NULL;
    if (d->partitioned && !node)
        return OX_E_CORRUPT;
    OX_CLEANUP(ox_free_ptr)
    char *text = node ? NULL : ox_configs_dup_of_log(d->get.value);
    json_auto_t *configs = node ? ox_configs_of_node(node) : ox_configs_parse(text);
    if (ox_json_text_is(configs, OX_CONFIG_PREFIX "remote.storage.enable", "true")) {
        d->topic->kafka.after_ms = description_limit(configs, OX_CONFIG_PREFIX "local.retention.ms");
        d->topic->kafka.size_bytes = description_limit(configs, OX_CONFIG_PREFIX "local.retention.bytes");
    }
    return OX_OK;
}

static void description_read(struct ox_op *op)
{
    struct description *d = CONTAINER_OF(op, struct description, get.op);
    enum ox_err err = op->err == OX_OK ? description_parse(d) : op->err;
    ox_op_finish(&d->topic->op, err == OX_E_NOT_FOUND ? OX_OK : err);
    ox_buf_unref(&d->get.value);
    ox_free(d);
}

static void topics_describe(struct ox_tier_topics *topics, struct ox_tier_topic *t)
{
    struct ox_meta *meta = CONTAINER_OF(topics, struct tier_topics, topics)->meta;
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = {0};
    ox_op_begin(&t->op);
    t->exempt = ox_topic_name_from_storage(&name, t->log) != OX_OK || ox_topic_name_is_system(&name);
    if (t->exempt || strcmp(name.ns, OX_KAFKA_NAMESPACE) != 0) {
        ox_op_finish(&t->op, OX_OK);
        return;
    }
    struct description *d = ox_malloc(sizeof *d);
    *d = (struct description){.topic = t, .partitioned = name.partition >= 0};
    OX_CLEANUP(ox_free_ptr)
    char *path = d->partitioned ? ox_topic_name_partitions_path(&name) : ox_topic_name_log_path(&name);
    ox_op_init(&d->get.op, t->op.loop, description_read, "tier.topic.configs");
    (d->partitioned ? ox_meta_get_cached : ox_meta_get)(meta, &d->get, path);
}

void tier_topics_init(struct tier_topics *t, struct ox_meta *meta)
{
    *t = (struct tier_topics){.topics.describe = topics_describe, .meta = meta};
}
