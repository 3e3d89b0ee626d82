// group_import.c - the request that carries offsets to a group coordinator, and what the coordinator does with them.
#include "kafka/mirror/sync/group_import.h"

#include <string.h>

#include "kafka/groups/manage.h"
#include "kafka/groups/model/offsets.h"
#include "kafka/topics/names.h"

// Every negative retention means the broker's. This one also tells a copied offset from one that a client committed.
#define RETENTION_IMPORTED (-2)
#define RENEW_MS INT64_C(3600000) // an unchanged offset is written again after this time, so that it does not expire
#define ROW_BYTES 100u            // of JSON around the strings of a row and its topic
#define ESCAPE_BYTES 6u           // of JSON for one byte of a string, at most

// ---- on the group coordinator

struct import {
    struct ox_kafka_task on_log;
    struct ox_peer_request *request;
    const json_t *args;
    json_t *skipped;
    enum ox_err err;
};

// False if the offset is skipped. A local commit from before `added_ms` may refer to records that a failback removed.
static bool import_offset(struct ox_state_log *log, const struct oxk_offsets_record *record, int64_t added_ms)
{
    const struct oxk_offsets_record_commit *fresh = record->commits, *old = NULL;
    const struct group *g = group_find(log->state, record->group_id);
    const struct offset_topic *topic = offset_topic_find(g, record->topic);
    struct offset_partition *partition = offset_partition_find(topic, fresh->partition);
    if ((g && group_size(g) > 0) || offset_is_pending(partition))
        return false;
    if (topic && ox_kafka_uuid_equal(topic->id, record->topic_id))
        old = offset_committed(partition);
    bool imported = old && old->retention_ms == RETENTION_IMPORTED;
    if (old && !imported && old->time_ms >= added_ms && old->offset > fresh->offset)
        return false;
    if (imported && old->offset == fresh->offset && strcmp(old->metadata, fresh->metadata) == 0 &&
        fresh->time_ms - old->time_ms < RENEW_MS)
        return true;
    if (!g)
        group_create(log->state, record->group_id);
    ox_state_change(log, RECORD_OFFSETS, record);
    return true;
}

static enum ox_err import_row(struct import *im, json_t *row, size_t index)
{
    struct ox_state_log *log = im->on_log.log;
    struct oxk_offsets_record_commit commit = {.leader_epoch = -1,
                                               .time_ms = group_table_now_ms(log->state),
                                               .retention_ms = RETENTION_IMPORTED,
                                               .producer_id = OFFSET_NO_PRODUCER};
    struct oxk_offsets_record record = {.commits = &commit, .n_commits = 1};
    const json_t *topics = json_object_get(im->args, "topics");
    const char *id;
    json_int_t offset, added_ms;
    if (json_unpack(row, "[ssiIs]", &record.group_id, &record.topic, &commit.partition, &offset, &commit.metadata) ||
        json_unpack(json_object_get(topics, record.topic), "[sI]", &id, &added_ms) ||
        !ox_kafka_uuid_parse(id, &record.topic_id) || ox_kafka_name_check(record.topic) || commit.partition < 0 ||
        ox_state_partition(record.group_id) != log->partition || strlen(record.group_id) > OX_KAFKA_STRING_BYTES_MAX ||
        strlen(commit.metadata) > OX_KAFKA_STRING_BYTES_MAX)
        return OX_E_INVALID;
    commit.offset = offset;
    if (!import_offset(log, &record, added_ms))
        json_array_append_new(im->skipped, json_integer((json_int_t)index));
    return OX_OK;
}

static void import_rows(struct ox_kafka_task *t)
{
    struct import *im = CONTAINER_OF(t, struct import, on_log);
    const json_t *rows = json_object_get(im->args, "rows");
    for (size_t i = 0; i < json_array_size(rows) && !im->err; i++)
        im->err = import_row(im, json_array_get(rows, i), i);
}

static void import_done(struct ox_kafka_task *t, enum ox_kafka_error error)
{
    struct import *im = CONTAINER_OF(t, struct import, on_log);
    enum ox_err err = error ? OX_E_TOPIC_FENCED : im->err;
    if (err)
        json_decref(im->skipped);
    else
        im->request->result = im->skipped;
    ox_op_finish(&im->request->op, err);
    ox_free(im);
}

static void import_serve(void *server, struct ox_peer_request *request, const json_t *args)
{
    struct ox_kafka *k = server;
    const char *group_id = json_string_value(json_array_get(json_array_get(json_object_get(args, "rows"), 0), 0));
    if (!k->serving || !group_id) {
        ox_op_finish(&request->op, k->serving ? OX_E_INVALID : OX_E_SHUTDOWN);
        return;
    }
    struct import *im = ox_malloc_raw(sizeof *im);
    *im = (struct import){
        .on_log = {.run = import_rows, .done = import_done}, .request = request, .args = args, .skipped = json_array()};
    ox_kafka_task_start(&k->groups->coordinator, &im->on_log, ox_state_partition(group_id));
}

const struct ox_peer_service ox_mirror_import_offsets = {"mirror-offsets", import_serve};

// ---- on the mirror's coordinator

size_t imported_offset_bytes(const struct imported_offset *o)
{
    return ROW_BYTES + 2 * strlen(o->topic->name) + ESCAPE_BYTES * (strlen(o->group) + strlen(o->metadata));
}

static json_t *import_encode(struct group_import *import)
{
    json_t *topics = json_object(), *rows = json_array();
    size_t bytes = 0;
    for (const struct imported_offset *o = import->offsets; o < import->offsets + import->count; o++) {
        const struct ox_mirror_sync_topic *t = o->topic;
        bytes += imported_offset_bytes(o);
        if (bytes > IMPORT_BYTES_MAX && o > import->offsets)
            break;
        if (!json_object_get(topics, t->name))
            json_object_set_new(topics, t->name,
                                json_pack("[sI]", ox_kafka_uuid_format(t->id).text, (json_int_t)t->added_ms));
        json_array_append_new(rows,
                              json_pack("[ssiIs]", o->group, t->name, o->partition, (json_int_t)o->offset, o->metadata));
    }
    import->count = json_array_size(rows);
    return json_pack("{s:o, s:o}", "topics", topics, "rows", rows);
}

static void import_answered(struct ox_op *op)
{
    struct group_import *import = CONTAINER_OF(op, struct group_import, call.op);
    json_auto_t *skipped = import->call.result;
    OX_JSON_EACH(skipped, index)
        if ((size_t)json_integer_value(index) < import->count)
            import->offsets[json_integer_value(index)].skipped = true;
    ox_op_finish(&import->op, op->err);
}

void group_import_start(struct ox_kafka *k, struct group_import *import)
{
    const struct ox_topic_name *log = ox_kafka_group_log(k, import->offsets->group);
    ox_op_begin(&import->op);
    ox_op_init(&import->call.op, k->shard->loop, import_answered, "mirror.groups.import");
    ox_peer_call_service(k->shard, &import->call, log, &ox_mirror_import_offsets, k, import_encode(import));
}
