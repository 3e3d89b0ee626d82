// config.c - reads topic configs from topic properties.
#include "kafka/log/config.h"

#include <stdlib.h>
#include <string.h>

#include "base/encoding/json.h"
#include "base/mem.h"
#include "base/sets/search.h"
#include "kafka/log/partition.h"

#define HOUR_MS INT64_C(3600000)
#define WEEK_MS (168 * HOUR_MS)
#define FOREVER (INT64_MAX / 2) // can be added to a time
#define CONFIG(name) ox_json_text(properties, OX_PARTITION_CONFIG_PREFIX name)

static int64_t config_number(const char *text, int64_t absent)
{
    int64_t n = absent;
    return text && ox_parse_i64(text, INT64_MIN, FOREVER, &n) ? FOREVER : OX_MAX(n, -1);
}

static int config_codec(const char *text)
{
    static const char *const names[OX_KCODECS] = {"uncompressed", "gzip", "snappy", "lz4", "zstd"};
    return ox_strings_index(names, OX_KCODECS, text);
}

// The configs in a topic's properties, which may be NULL. A value that cannot be read is replaced by one that deletes
// nothing.
static struct log_config config_parse(const json_t *properties)
{
    bool created = ox_json_text(properties, OX_PARTITION_ID_PROPERTY);
    if (!created) // the properties of a Pulsar topic are its user's, whatever their names
        properties = NULL;
    const char *policy = CONFIG("cleanup.policy"), *time_type = CONFIG("message.timestamp.type");
    const char *ratio = CONFIG("min.cleanable.dirty.ratio");
    return (struct log_config){
        .managed = created,
        .mirror = ox_mirror_mark_parse(ox_json_text(properties, OX_MIRROR_MARK_PROPERTY)),
        .deletes = !policy || strstr(policy, "delete"),
        .compacts = policy && strstr(policy, "compact"),
        .append_time = time_type && strcmp(time_type, "LogAppendTime") == 0,
        .codec = config_codec(CONFIG("compression.type")),
        .retention_ms = config_number(CONFIG("retention.ms"), created ? WEEK_MS : -1),
        .retention_bytes = config_number(CONFIG("retention.bytes"), -1),
        .segment_ms = config_number(CONFIG("segment.ms"), WEEK_MS),
        .segment_bytes = config_number(CONFIG("segment.bytes"), 1 << 30),
        .message_bytes_max = config_number(CONFIG("max.message.bytes"), 1048588),
        .before_ms_max = config_number(CONFIG("message.timestamp.before.max.ms"), FOREVER),
        .after_ms_max = config_number(CONFIG("message.timestamp.after.max.ms"), HOUR_MS),
        .delete_retention_ms = config_number(CONFIG("delete.retention.ms"), 24 * HOUR_MS),
        .lag_ms_min = config_number(CONFIG("min.compaction.lag.ms"), 0),
        .lag_ms_max = config_number(CONFIG("max.compaction.lag.ms"), FOREVER),
        .dirty_ratio_min = ratio ? strtod(ratio, NULL) : 0.5,
    };
}

struct config_read {
    struct ox_meta_get get;
    struct ox_op *op;
    struct log_config *ret;
};

static void config_node_read(struct ox_op *op)
{
    struct config_read *r = CONTAINER_OF(op, struct config_read, get.op);
    enum ox_err err = op->err;
    if (err == OX_E_NOT_FOUND) { // a plain topic that is named like a partition
        *r->ret = config_parse(NULL);
        err = OX_OK;
    } else if (!err) {
        json_auto_t *root = ox_json_parse_take(&r->get.value);
        if (root)
            *r->ret = config_parse(json_object_get(root, "properties"));
        err = root ? OX_OK : OX_E_CORRUPT;
    }
    ox_op_finish(r->op, err);
    ox_free(r);
}

void log_config_read(struct ox_topic *t, struct ox_op *op, struct log_config *ret, bool cached)
{
    ox_op_begin(op);
    if (t->name.partition < 0) {
        *ret = config_parse(NULL);
        ox_op_finish(op, OX_OK);
        return;
    }
    struct config_read *r = ox_malloc(sizeof *r);
    *r = (struct config_read){.op = op, .ret = ret};
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_topic_name_partitions_path(&t->name);
    ox_op_init(&r->get.op, t->shard->loop, config_node_read, "partition.config");
    (cached ? ox_meta_get_cached : ox_meta_get)(t->shard->meta, &r->get, path);
}
