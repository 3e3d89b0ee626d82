// handle_commit.c - OffsetCommit and TxnOffsetCommit. Both are first turned into the records that they would write.
#include <string.h>

#include "io/age.h"
#include "kafka/groups/membership/consumer.h"
#include "kafka/groups/model/offsets.h"
#include "kafka/groups/offsets/change.h"
#include "kafka/groups/offsets/cleanup.h"
#include "kafka/groups/offsets/handlers.h"
#include "kafka/groups/offsets/order.h"
#include "kafka/groups/offsets/use.h"
#include "kafka/security/permit.h"
#include "kafka/server/tie.h"
#include "kafka/server/txn_check.h"
#include "kafka/topics/catalog.h"

#define MEMBER_EPOCH_VERSION 9  // of OffsetCommit
#define TXN_ABORTABLE_VERSION 4 // of TxnOffsetCommit
#define TXN_IMPLICIT_ADD_VERSION 5

// The commit that a partition of either request asks for.
#define COMMIT_FROM(p)                                                               \
    ((struct oxk_offsets_record_commit){.partition = (p)->partition_index,           \
                                        .leader_epoch = (p)->committed_leader_epoch, \
                                        .offset = (p)->committed_offset,             \
                                        .metadata = (p)->committed_metadata})

struct committing {
    struct offset_commits all; // first, for a call that is relayed
    struct ox_kafka_request *r;
    const char *member_id, *instance_id;
    int32_t generation;
    int64_t producer_id, retention_ms;
    uint32_t writer;       // of an OffsetCommit from a client that is no member; otherwise 0
    int16_t refusal;       // of the transactional id or the group
    int16_t topic_refusal; // of the current topic
    bool has_pulsar_topics;

    struct group_call *call;
    struct ox_kafka_txn_check check;
    uint64_t markers; // of the producer, when the check began
};

const struct offset_topic *commit_find_topic(const struct group *g, const struct offset_topic *previous, const char *name)
{
    struct ox_map_node *next = previous ? ox_map_next(&previous->by_name) : NULL;
    if (next && name && strcmp(OFFSET_TOPIC_OF(next)->name, name) == 0)
        return OFFSET_TOPIC_OF(next);
    return name ? offset_topic_find(g, name) : NULL;
}

bool commit_has_topic_ids(const struct ox_kafka_api *api, int16_t version)
{
    return version >= (api->key == OX_KAFKA_API_OFFSET_COMMIT ? OFFSETS_TOPIC_ID_VERSION : TXN_TOPIC_ID_VERSION);
}

bool commit_has_member_epochs(const struct ox_kafka_api *api, int16_t version)
{
    return version >= (api->key == OX_KAFKA_API_OFFSET_COMMIT ? MEMBER_EPOCH_VERSION : TXN_TOPIC_ID_VERSION);
}

// Returns the topic, or NULL if it does not exist.
static const struct ox_kafka_topic *commit_add_topic(struct committing *job, const char *group_id, const char *name,
                                                     struct ox_kafka_uuid id)
{
    const struct ox_kafka_topic *topic = commit_has_topic_ids(job->r->api, job->r->version)
                                             ? ox_kafka_topic_find_id(job->r->server, id)
                                             : ox_kafka_topic_find(job->r->server, name);
    job->topic_refusal = job->refusal;
    if (!job->refusal && (topic || *name))
        job->topic_refusal = ox_kafka_permit(job->r, OX_ACL_TOPIC, topic ? topic->name : name);
    struct oxk_offsets_record *record = &job->all.records[job->all.n_records++];
    if (topic)
        *record = (struct oxk_offsets_record){group_id, ox_kafka_strdup(job->r, topic->name), .topic_id = topic->id};
    job->has_pulsar_topics |= topic && !topic->native;
    return topic;
}

static void commit_add(struct committing *job, const struct ox_kafka_topic *topic,
                       struct oxk_offsets_record_commit commit, int16_t *error_code)
{
    struct ox_kafka_request *r = job->r;
    commit.metadata = commit.metadata ? commit.metadata : "";
    commit.time_ms = (int64_t)ox_age_stamp_ms(r->loop);
    commit.retention_ms = job->retention_ms;
    commit.producer_id = job->producer_id;
    commit.writer = job->writer;
    if (job->topic_refusal)
        *error_code = job->topic_refusal;
    else if (!topic && commit_has_topic_ids(r->api, r->version))
        *error_code = OX_KAFKA_UNKNOWN_TOPIC_ID;
    else if (!ox_kafka_topic_has(topic, commit.partition))
        *error_code = OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    else if (strlen(commit.metadata) > OFFSET_METADATA_BYTES_MAX)
        *error_code = OX_KAFKA_OFFSET_METADATA_TOO_LARGE;
    if (*error_code)
        return;
    commit.topic_created_ms = ox_kafka_topic_incarnation(topic);
    *OX_KAFKA_APPEND(&r->arena, &job->all.records[job->all.n_records - 1], commits) = commit;
    job->all.error_codes =
        ox_kafka_values_grow(&r->arena, NULL, sizeof error_code, job->all.error_codes, job->all.n_error_codes);
    job->all.error_codes[job->all.n_error_codes++] = error_code;
}

// A commit can cross a heartbeat that raises the member's epoch. It is still valid for the partitions that the member
// has owned without interruption since the epoch that it names.
static bool commit_is_still_owned(const struct committing *job, const struct oxk_member_record *m)
{
    for (const struct oxk_offsets_record *record = job->all.records; record < job->all.records + job->all.n_records;
         record++) {
        for (size_t i = 0; i < record->n_commits; i++) {
            int32_t index = record->commits[i].partition;
            const struct oxk_member_record_partition *p = set_find(m->assigned, record->topic_id, index);
            p = p ? p : set_find(m->revoking, record->topic_id, index);
            if (!p || p->since_epoch > job->generation)
                return false;
        }
    }
    return job->generation < m->epoch;
}

static enum ox_kafka_error commit_authorize(const struct committing *job, const struct group *g)
{
    bool in_transaction = job->producer_id != OFFSET_NO_PRODUCER;
    bool knows_epochs = commit_has_member_epochs(job->r->api, job->r->version);
    if (g && g->ops->shares)
        return OX_KAFKA_GROUP_ID_NOT_FOUND;
    if (job->generation < 0 && (!g || group_size(g) == 0 || (in_transaction && !*job->member_id && !job->instance_id)))
        return OX_KAFKA_NONE;
    if (!g)
        return knows_epochs ? OX_KAFKA_GROUP_ID_NOT_FOUND : OX_KAFKA_ILLEGAL_GENERATION;
    struct member *m;
    enum ox_kafka_error error = member_identify(g, job->member_id, job->instance_id, &m);
    if (error)
        return error;
    if (!g->ops->has_member_epochs) {
        if (job->generation != g->r.epoch)
            return OX_KAFKA_ILLEGAL_GENERATION;
        if (!in_transaction)
            member_touch(m);
        return !in_transaction && g->r.phase == PHASE_SYNCING ? OX_KAFKA_REBALANCE_IN_PROGRESS : OX_KAFKA_NONE;
    }
    if (!in_transaction && !knows_epochs && !member_is_classic(m))
        return OX_KAFKA_UNSUPPORTED_VERSION;
    if (job->generation == m->r->epoch || commit_is_still_owned(job, m->r))
        return OX_KAFKA_NONE;
    return !knows_epochs || member_is_classic(m) ? OX_KAFKA_ILLEGAL_GENERATION : OX_KAFKA_STALE_MEMBER_EPOCH;
}

static enum ox_kafka_error commit_run(struct group_call *c)
{
    const struct committing *job = c->out;
    bool is_plain = c->r->api->key == OX_KAFKA_API_OFFSET_COMMIT;
    enum ox_kafka_error error = commit_authorize(job, c->group);
    if (!error && is_plain)
        error = order_check(c, c->group);
    if (error || job->all.n_error_codes == 0)
        return error;
    if (group_call_lacks_room(c))
        return OX_KAFKA_COORDINATOR_NOT_AVAILABLE;
    if (job->writer) {
        error = change_admit(&c->task, (struct offsets_change){c->group_id, SAVED_RESET, c->r->who, job->all.records,
                                                               job->all.n_records, c->r->client_id, &c->values,
                                                               ox_kafka_connected_ns(c->r)});
        if (error || c->task.parked)
            return error;
    }
    bool tells_leaders = job->has_pulsar_topics && job->generation < 0; // a member fetches its partitions anyway
    for (size_t i = 0; tells_leaders && i < job->all.n_records; i++)
        offsets_use_partitions(job->r->server, c->group, &job->all.records[i]);
    for (size_t i = 0; i < job->all.n_records; i++)
        offsets_store(c->table, &job->all.records[i]);
    for (size_t i = 0; job->has_pulsar_topics && i < job->all.n_records; i++)
        cleanup_note_stored(c->table, &job->all.records[i]);
    if (is_plain)
        order_note(c, c->table);
    return OX_KAFKA_NONE;
}

static void commit_finish(struct group_call *c)
{
    const struct committing *job = c->out;
    for (size_t i = 0; c->error && i < job->all.n_error_codes; i++)
        *job->all.error_codes[i] = c->error;
}

void groups_handle_offset_commit(struct ox_kafka_request *r)
{
    const struct oxk_offset_commit_request *request = r->body;
    struct oxk_offset_commit_response *response = r->response;
    struct committing *job = ox_kafka_alloc(r, 1, sizeof *job);
    *job = (struct committing){
        .r = r,
        .member_id = request->member_id,
        .instance_id = request->group_instance_id,
        .generation = request->generation_id_or_member_epoch,
        .producer_id = OFFSET_NO_PRODUCER,
        .retention_ms = request->retention_time_ms,
        .writer = request->generation_id_or_member_epoch < 0 ? change_writer(r, request->group_id) : 0,
        .refusal = ox_kafka_permit(r, OX_ACL_GROUP, request->group_id),
        .all.records = ox_kafka_alloc(r, request->n_topics, sizeof *job->all.records),
    };
    OX_KAFKA_ARRAY(&r->arena, response, topics, request->n_topics);
    for (size_t t = 0; t < request->n_topics; t++) {
        const struct oxk_offset_commit_request_topic *in = &request->topics[t];
        struct oxk_offset_commit_response_topic *out = &response->topics[t];
        const struct ox_kafka_topic *topic = commit_add_topic(job, request->group_id, in->name, in->topic_id);
        out->name = in->name;
        out->topic_id = in->topic_id;
        OX_KAFKA_ARRAY(&r->arena, out, partitions, in->n_partitions);
        for (size_t i = 0; i < in->n_partitions; i++) {
            const struct oxk_offset_commit_request_partition *p = &in->partitions[i];
            out->partitions[i].partition_index = p->partition_index;
            commit_add(job, topic, COMMIT_FROM(p), &out->partitions[i].error_code);
        }
    }
    group_call_start(r, (struct group_call){request->group_id, commit_run, commit_finish, .out = job});
}

// ---- in a transaction

static enum ox_kafka_error txn_open(struct committing *job)
{
    struct group_call *c = job->call;
    if (!ox_state_is_open(c->table->log))
        return OX_KAFKA_NOT_COORDINATOR;
    if (job->check.error == OX_KAFKA_TRANSACTION_ABORTABLE && job->r->version < TXN_ABORTABLE_VERSION)
        return job->check.split ? OX_KAFKA_ILLEGAL_GENERATION : OX_KAFKA_INVALID_TXN_STATE; // the former is not fatal
    if (job->check.error)
        return job->check.error;
    const struct offset_producer *producer = offset_producer_find(c->table, job->producer_id);
    if (producer && producer->r.producer_epoch > job->check.producer_epoch)
        return OX_KAFKA_INVALID_PRODUCER_EPOCH;
    // A marker that arrived during the check may have ended this transaction, and then nothing would end its offsets.
    // It may also belong to the previous one, so the client retries. From version 5 on, the epochs tell them apart.
    if (producer && producer->markers != job->markers && !job->check.add)
        return OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    struct oxk_offset_producer_record record = {
        .producer_id = job->producer_id,
        .producer_epoch = job->check.producer_epoch,
        .coordinator_epoch = producer ? producer->r.coordinator_epoch : -1,
        .time_ms = group_table_now_ms(c->table),
    };
    ox_state_change(c->table->log, RECORD_OFFSET_PRODUCER, &record);
    c->group = group_find(c->table, c->group_id);
    return commit_run(c);
}

static void txn_checked(struct ox_op *op)
{
    struct committing *job = CONTAINER_OF(op, struct committing, check.op);
    group_call_answer(job->call, txn_open(job));
}

static enum ox_kafka_error txn_run(struct group_call *c)
{
    const struct oxk_txn_offset_commit_request *request = c->r->body;
    struct committing *job = c->out;
    struct ox_kafka *k = c->r->server;
    if (!*c->group_id)
        return OX_KAFKA_INVALID_GROUP_ID;
    if (request->producer_id < 0 || !k->txn_check)
        return OX_KAFKA_INVALID_PRODUCER_ID_MAPPING;
    const struct offset_producer *producer = offset_producer_find(c->table, request->producer_id);
    bool open = producer && producer->r.producer_epoch == request->producer_epoch && !ox_list_empty(&producer->pending);
    // The check also tells the transaction coordinator that librdkafka's offsets have arrived (txn/reminder.c).
    if (open && !ox_kafka_is_librdkafka(c->r))
        return commit_run(c);
    job->call = c;
    job->markers = producer ? producer->markers : 0;
    job->check = (struct ox_kafka_txn_check){
        .transactional_id = request->transactional_id,
        .producer_id = request->producer_id,
        .producer_epoch = request->producer_epoch,
        .topic = OX_KAFKA_OFFSETS_TOPIC,
        .partition = c->table->log->partition,
        .add = c->r->version >= TXN_IMPLICIT_ADD_VERSION,
    };
    c->task.parked = true;
    ox_op_init(&job->check.op, c->r->loop, txn_checked, "kafka.offsets.txn_check");
    k->txn_check(k, &job->check);
    return OX_KAFKA_NONE;
}

void groups_handle_txn_offset_commit(struct ox_kafka_request *r)
{
    const struct oxk_txn_offset_commit_request *request = r->body;
    struct oxk_txn_offset_commit_response *response = r->response;
    struct committing *job = ox_kafka_alloc(r, 1, sizeof *job);
    *job = (struct committing){
        .r = r,
        .member_id = request->member_id,
        .instance_id = request->group_instance_id,
        .generation = request->generation_id,
        .producer_id = request->producer_id,
        .retention_ms = -1,
        .refusal = ox_kafka_permit(r, OX_ACL_TRANSACTIONAL_ID, request->transactional_id),
        .all.records = ox_kafka_alloc(r, request->n_topics, sizeof *job->all.records),
    };
    if (!job->refusal)
        job->refusal = ox_kafka_permit(r, OX_ACL_GROUP, request->group_id);
    OX_KAFKA_ARRAY(&r->arena, response, topics, request->n_topics);
    for (size_t t = 0; t < request->n_topics; t++) {
        const struct oxk_txn_offset_commit_request_topic *in = &request->topics[t];
        struct oxk_txn_offset_commit_response_topic *out = &response->topics[t];
        const struct ox_kafka_topic *topic = commit_add_topic(job, request->group_id, in->name, in->topic_id);
        out->name = in->name;
        out->topic_id = in->topic_id;
        OX_KAFKA_ARRAY(&r->arena, out, partitions, in->n_partitions);
        for (size_t i = 0; i < in->n_partitions; i++) {
            const struct oxk_txn_offset_commit_request_partition *p = &in->partitions[i];
            out->partitions[i].partition_index = p->partition_index;
            commit_add(job, topic, COMMIT_FROM(p), &out->partitions[i].error_code);
        }
    }
    group_call_start(r, (struct group_call){request->group_id, txn_run, commit_finish, .out = job, .error = job->refusal});
}
