// description.c - encodes the views of control/describe.h.
#include "kafka/mirror/api/description.h"

#include "kafka/mirror/back/progress.h"

static void lag_encode(json_t *out, struct ox_mirror_lag lag)
{
    json_object_set_new(out, "lag", json_integer(lag.records));
    json_object_set_new(out, "lagMs", json_integer(lag.ms));
}

static json_t *partition_encode(const struct ox_mirror_partition_view *p)
{
    const struct oxk_mirror_record_row *row = &p->row;
    const struct {
        const char *name;
        int64_t value;
    } numbers[] = {
        {"stateCode", p->state},
        {"leaderEpoch", row->leader_epoch},
        {"stateEpoch", row->state_epoch},
        {"sourceOffset", row->source_end},
        {"startOffset", row->start},
        {"destinationOffset", row->end},
        {"lag", p->lag.records},
        {"lagMs", p->lag.ms},
        {"openTransactions", row->open_transactions},
        {"abortedTransactions", row->aborted_transactions},
        {"lastMirroredOffset", row->last_mirrored_offset},
        {"lastMirroredEpoch", row->last_mirrored_epoch},
        {"gaps", row->gaps},
        {"gapRecords", row->gap_records},
        {"gapFrom", row->gap_from},
        {"gapTo", row->gap_to},
        {"divergentRecords", row->divergent_records},
        {"divergentFrom", row->divergent_from},
        {"divergentTo", row->divergent_to},
        {"directWriteAt", row->direct_ms},
        {"directRecords", row->direct_records},
    };
    json_t *out = json_pack("{s:i, s:s, s:s?, s:b, s:b, s:b}", "partition", row->partition, "state",
                            ox_mirror_state_name((int)p->state), "error", p->error, "retrying", p->retrying,
                            "throttled", row->throttled, "suspect", row->suspect);
    for (size_t i = 0; i < OX_COUNT(numbers); i++)
        json_object_set_new(out, numbers[i].name, json_integer(numbers[i].value));
    json_object_set_new(out, "divergentTopic", ox_json_string(row->divergent_topic));
    return out;
}

// Adds "writeBack" to a topic and to its partitions.
static void write_back_encode(const struct ox_mirror_topic_view *t, json_t *out)
{
    json_t *whole = ox_json_object_at(out, "writeBack");
    bool has_stopped = false, is_lagging = false;
    if (!t->partitions)
        return;
    OX_JSON_EACH(json_object_get(out, "partitions"), partition) {
        const struct ox_mirror_partition_view *p = &t->partitions[partition_index];
        json_t *part = json_pack("{s:I, s:I, s:b}", "sourceOffset", (json_int_t)p->row.end, "destinationOffset",
                                 (json_int_t)(p->source_lag.records < 0 ? -1 : p->row.local_end), "stopped",
                                 back_has_stopped(&p->row));
        lag_encode(part, p->source_lag);
        json_object_set_new(partition, "writeBack", part);
        has_stopped |= back_has_stopped(&p->row);
        is_lagging |= back_is_lagging(&p->row, p->source_lag.ms);
    }
    lag_encode(whole, t->source_lag);
    json_object_set_new(whole, "stopped", json_boolean(has_stopped));
    json_object_set_new(whole, "lagging", json_boolean(is_lagging));
}

json_t *ox_mirror_left_behind_encode(const struct ox_mirror_topic_view *t)
{
    long long records = t->lag.records;
    if (t->recreated)
        return json_sprintf("%lld records have been written only to the source", records);
    if (t->state != OX_MIRROR_STOPPED || records <= 0)
        return NULL;
    return json_sprintf(
        "at least %lld records exist only at the source: they were written after the %s. " OX_MIRROR_RESCUE_TEXT,
        records, t->promoted ? "promotion" : "failover, or had not been copied");
}

json_t *ox_mirror_topic_view_encode(const struct ox_mirror_topic_view *t)
{
    json_t *partitions = t->partitions ? json_array() : NULL;
    for (int32_t i = 0; t->partitions && i < t->n_partitions; i++)
        json_array_append_new(partitions, partition_encode(&t->partitions[i]));
    json_t *out = json_pack("{s:s, s:s, s:i, s:s, s:b, s:s?, s:s?, s:I, s:o*}", "name", t->name, "id",
                            ox_kafka_uuid_format(t->id).text, "partitionCount", t->n_partitions, "state",
                            ox_mirror_state_name((int)t->state), "paused", t->paused, "error", t->error, "warning",
                            t->recreated ? OX_MIRROR_RECREATED_TEXT : t->warning, "failedOverAt",
                            (json_int_t)t->failed_over_ms, "partitions", partitions);
    json_object_update_new(out, json_pack("{s:b, s:b, s:b, s:b}", "forwarding", t->forwarding, "promoting",
                                          t->promoting, "promoted", t->promoted, "fenced", t->fenced));
    json_object_set_new(out, "demoting", json_boolean(t->demoting));
    if (t->writes_back)
        write_back_encode(t, out);
    if (t->recreated)
        json_object_set_new(out, "recreated", json_true());
    if (t->partitions) {
        lag_encode(out, t->lag);
        json_object_set_new(out, "leftBehind", ox_mirror_left_behind_encode(t));
        json_object_set_new(out, "groupsSynced", json_boolean(t->groups_synced));
    }
    return out;
}

json_t *ox_mirror_view_encode(const struct ox_mirror_view *mirror, bool brief)
{
    json_t *config = json_object(), *topics = json_array();
    for (size_t i = 0; i < mirror->config.count; i++)
        json_object_set_new(config, mirror->config.pairs[i].key, json_string(mirror->config.pairs[i].value));
    for (size_t i = 0; i < mirror->n_topics; i++)
        json_array_append_new(topics, ox_mirror_topic_view_encode(&mirror->topics[i]));
    json_t *out = json_pack("{s:s, s:s, s:s, s:o, s:i, s:o, s:s?}", "name", mirror->name, "bootstrapServers",
                            mirror->bootstrap, "sourceClusterId", mirror->source_cluster_id, "config", config,
                            "topicCount", mirror->active_topics, "topics", topics, "warning", mirror->warning);
    json_object_set_new(out, "relayedGroups", notes_encode_names(&mirror->relayed_groups));
    json_object_set_new(out, "transactionalIds", notes_encode_names(&mirror->relayed_patterns));
    if (!brief) {
        status_encode_shown(&mirror->status, out);
        lag_encode(out, mirror->lag);
    }
    return out;
}
