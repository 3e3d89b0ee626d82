// group_rewind.c - asks every state log of the group coordinator, because any group may have read the partition.
#include "kafka/mirror/sync/group_rewind.h"

#include "base/encoding/json.h"
#include "kafka/groups/membership/membership.h"
#include "kafka/groups/model/offsets.h"

// ---- on a coordinator

struct lowering {
    struct ox_kafka_task on_log;
    struct ox_peer_request *request;
    const char *topic;
    struct ox_kafka_uuid id;
    int32_t partition;
    json_int_t offset;
};

// The commit keeps its time, so that the source's offset still replaces it if the source knows the group. A member may
// have read further than it has committed, so it loses its position. It could not find that again without an offset.
static void lowering_apply(const struct lowering *l, struct group *g)
{
    const struct offset_topic *topic = offset_topic_find(g, l->topic);
    if (!topic || !ox_kafka_uuid_equal(topic->id, l->id))
        return;
    int64_t old = offsets_lower(offset_partition_find(topic, l->partition), l->offset);
    if (old > l->offset)
        ox_warn(l->on_log.server->shard->log, "mirror.group.lowered",
                "group=" OX_LOG_Q " topic=%s partition=%d from=%lld to=%lld", g->r.group_id, l->topic, l->partition,
                (long long)old, l->offset);
    if (old >= 0 && l->offset < INT64_MAX && membership_subscribes(g, l->topic))
        while (group_size(g) > 0)
            member_expel(MEMBER_OF(ox_map_first(&g->members)),
                         "a mirror removes records that the member may have read");
}

static void lowering_run(struct ox_kafka_task *t)
{
    struct group_table *table = t->log->state;
    OX_MAP_EACH_OF(&table->groups, struct group, by_id, group)
        lowering_apply(CONTAINER_OF(t, struct lowering, on_log), group);
}

static void lowering_done(struct ox_kafka_task *t, enum ox_kafka_error error)
{
    struct lowering *l = CONTAINER_OF(t, struct lowering, on_log);
    l->request->result = error ? NULL : json_object();
    ox_op_finish(&l->request->op, error ? OX_E_TOPIC_FENCED : OX_OK);
    ox_free(l);
}

static void lowering_serve(void *server, struct ox_peer_request *request, const json_t *args)
{
    struct ox_kafka *k = server;
    struct lowering in = {.on_log = {.run = lowering_run, .done = lowering_done}, .request = request};
    json_int_t log = ox_json_int_or(args, "log", -1), partition = ox_json_int_or(args, "partition", -1);
    in.topic = ox_json_text(args, "topic");
    in.partition = (int32_t)partition;
    in.offset = ox_json_int_or(args, "offset", -1);
    if (!k->serving || !in.topic || !ox_kafka_uuid_parse(ox_json_text_or(args, "id", ""), &in.id) || log < 0 ||
        log >= OX_STATE_PARTITIONS || partition < 0 || partition > INT32_MAX || in.offset < 0) {
        ox_op_finish(&request->op, k->serving ? OX_E_INVALID : OX_E_SHUTDOWN);
        return;
    }
    struct lowering *l = ox_memdup(&in, sizeof in);
    ox_kafka_task_start(&k->groups->coordinator, &l->on_log, (int32_t)log);
}

const struct ox_peer_service ox_mirror_rewind_offsets = {"mirror-rewind", lowering_serve};

// ---- on the partition's leader

void ox_kafka_rewind_groups(struct ox_kafka *k, struct ox_op *op, const char *topic, struct ox_kafka_uuid id,
                            int32_t partition, int64_t offset)
{
    json_t *args = json_pack("{s:s, s:s, s:i, s:I}", "topic", topic, "id", ox_kafka_uuid_format(id).text, "partition",
                             partition, "offset", (json_int_t)offset);
    ox_kafka_coordinator_call_all(&k->groups->coordinator, op, &ox_mirror_rewind_offsets, false, args);
}
