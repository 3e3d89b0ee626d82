// partitions.c - restores the partition count and Kafka id of a topic that was created, or has grown, after the backup.
#include "base/encoding/json.h"
#include "broker/format/partitions_node.h"
#include "kafka/log/rules/stored.h"
#include "kafka/state/state_log.h"
#include "metastore/update.h"
#include "recovery/restore/restore_int.h"

struct counting {
    struct ox_meta_update update;
    struct ox_op *op;
    uint32_t count_min;
    const struct change *change;
};

// A former topic's retention or compaction would delete the new one's records. So would Kafka's built-in retention if
// the broker's default is longer, which a topic with unknown configs therefore follows.
static void node_set_topic(json_t *root, const struct change *c)
{
    OX_ASSERT(c->origin != ORIGIN_BACKUP && (c->origin == ORIGIN_NEW_PULSAR_TOPIC) == !c->topic_id);
    json_t *properties = ox_json_object_at(root, "properties");
    if (!c->topic_id && !json_object_get(properties, OX_PARTITION_ID_PROPERTY))
        json_object_del(properties, OX_CONFIGS_PROPERTY);
    else if (!c->topic_id || !ox_json_text_is(properties, OX_PARTITION_ID_PROPERTY, c->topic_id))
        json_object_clear(properties);
    if (!c->topic_id)
        return;
    json_object_set_new(properties, OX_PARTITION_ID_PROPERTY, ox_json_string(c->topic_id));
    if ((c->needs_hold || c->origin == ORIGIN_NEW_KAFKA_TOPIC) && json_object_size(properties) == 1)
        json_object_set_new(properties, OX_CONFIG_FOLLOWED_PREFIX "retention.ms", json_string("0"));
}

// A mark for deletion is that of a former topic.
static enum ox_err counting_raise(struct ox_meta_update *u)
{
    const struct counting *c = CONTAINER_OF(u, struct counting, update);
    uint32_t count = 0;
    bool deleted = false;
    if (u->exists && ox_partitions_decode(u->value, &count, &deleted) != OX_OK)
        return OX_OK;
    if (c->change->origin == ORIGIN_BACKUP && (!u->exists || deleted || count >= c->count_min))
        return OX_OK;
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf node = ox_partitions_encode(u->value, OX_MAX(count, c->count_min), false);
    json_auto_t *root = ox_json_parse(node);
    if (c->change->topic_id || c->change->origin == ORIGIN_NEW_PULSAR_TOPIC)
        node_set_topic(root, c->change);
    return ox_meta_update_put(u, ox_json_encode(root, 0));
}

static void counting_done(struct ox_op *op)
{
    struct counting *c = CONTAINER_OF(op, struct counting, update.op);
    ox_op_finish(c->op, op->err);
    ox_free(c);
}

void partitions_include(struct ox_meta *meta, struct ox_op *op, const struct change *change)
{
    const struct holder *h = change->holder;
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = {0};
    ox_op_begin(op);
    if (ox_topic_name_from_storage(&name, holder_log(h)) != OX_OK || name.partition < 0) {
        ox_op_finish(op, OX_OK);
        return;
    }
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_topic_name_partitions_path(&name);
    struct counting *c = ox_malloc(sizeof *c);
    c->op = op;
    c->change = change;
    c->count_min = holder_is_state_log(h) ? OX_STATE_PARTITIONS : OX_MAX((uint32_t)name.partition + 1, change->partitions);
    ox_op_init(&c->update.op, meta->loop, counting_done, "restore.partitions");
    ox_meta_update(meta, &c->update, path, counting_raise);
}
