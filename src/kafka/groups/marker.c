// marker.c - ending a transaction's offsets.
#include "kafka/groups/groups.h"
#include "kafka/groups/model/offsets.h"

static enum ox_kafka_error marker_check(const struct ox_kafka_groups_marker *m, const struct offset_producer *producer)
{
    // A bumped marker with the epoch of an open transaction is a late duplicate from the previous one (KIP-1228).
    bool late = m->bumped && m->marker.producer_epoch == producer->r.producer_epoch && !ox_list_empty(&producer->pending);
    if (late || m->marker.producer_epoch < producer->r.producer_epoch)
        return OX_KAFKA_INVALID_PRODUCER_EPOCH;
    if (m->marker.coordinator_epoch < producer->r.coordinator_epoch)
        return OX_KAFKA_TRANSACTION_COORDINATOR_FENCED;
    return OX_KAFKA_NONE;
}

static void marker_run(struct ox_kafka_task *t)
{
    struct ox_kafka_groups_marker *m = CONTAINER_OF(t, struct ox_kafka_groups_marker, task);
    const struct offset_producer *producer = offset_producer_find(t->log->state, m->marker.producer_id);
    struct oxk_offset_producer_record record = {
        .producer_id = m->marker.producer_id,
        .producer_epoch = m->marker.producer_epoch,
        .coordinator_epoch = m->marker.coordinator_epoch,
        .time_ms = group_table_now_ms(t->log->state),
        .outcome = m->marker.commit ? OUTCOME_COMMIT : OUTCOME_ABORT,
    };
    m->error = producer ? marker_check(m, producer) : OX_KAFKA_NONE;
    if (!m->error)
        ox_state_change(t->log, RECORD_OFFSET_PRODUCER, &record);
}

static void marker_done(struct ox_kafka_task *t, enum ox_kafka_error error)
{
    struct ox_kafka_groups_marker *m = CONTAINER_OF(t, struct ox_kafka_groups_marker, task);
    if (error)
        m->error = OX_KAFKA_NOT_LEADER_OR_FOLLOWER;
    ox_op_finish(&m->op, OX_OK);
}

void ox_kafka_groups_marker(struct ox_kafka *k, struct ox_kafka_groups_marker *m)
{
    ox_op_begin(&m->op);
    m->error = OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    m->task = (struct ox_kafka_task){.run = marker_run, .done = marker_done};
    if (m->partition >= 0 && m->partition < OX_STATE_PARTITIONS)
        ox_kafka_task_start(&k->groups->coordinator, &m->task, m->partition);
    else
        ox_op_finish(&m->op, OX_OK);
}
