// transactions.c - the APIs of a transactional id whose home is a source. Its producer id and epoch are the source's, so
// the source fences old instances on either cluster.
#include "kafka/mirror/relay/request.h"
#include "kafka/security/permit.h"
#include "kafka/txn/txn.h"

#define SPLIT_IDS_MAX 10000u
#define END_BUMPS_FROM 5 // the version of EndTxn that belongs to transaction protocol 2

static enum ox_kafka_error id_permit(struct relay *v)
{
    return ox_kafka_permits(v->r, OX_ACL_TRANSACTIONAL_ID, v->transactional_id)
               ? OX_KAFKA_NONE
               : OX_KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
}

// ---- InitProducerId

static enum ox_kafka_error init_permit(struct relay *v)
{
    v->starts = ((const struct oxk_init_producer_id_request *)v->r->body)->producer_id < 0;
    return id_permit(v);
}

static enum ox_kafka_error init_take(struct relay *v, void *answer)
{
    struct oxk_init_producer_id_response *response = v->r->response;
    *response = *(struct oxk_init_producer_id_response *)answer;
    return response->error_code;
}

static void init_store(struct relay *v, struct ox_state_log *log)
{
    ox_kafka_txn_forget(log, v->transactional_id);
    if (ox_kafka_txn_is_known(log, v->transactional_id, false)) // an old instance has begun a transaction meanwhile
        v->error = OX_KAFKA_CONCURRENT_TRANSACTIONS;
}

static void init_fail(struct ox_kafka_request *r, enum ox_kafka_error error)
{
    struct oxk_init_producer_id_response *response = r->response;
    response->error_code = error;
    response->producer_id = response->producer_epoch = -1;
}

// ---- AddPartitionsToTxn, in the versions for clients

static enum ox_kafka_error add_name(struct relay *v)
{
    const struct oxk_add_partitions_to_txn_request *request = v->r->body;
    for (size_t i = 0; i < request->n_v3_and_below_topics; i++) {
        if (!ox_kafka_permits(v->r, OX_ACL_TOPIC, request->v3_and_below_topics[i].name))
            return OX_KAFKA_TOPIC_AUTHORIZATION_FAILED;
        relay_name(v, request->v3_and_below_topics[i].name);
    }
    return id_permit(v);
}

// The fence of a promotion that was undone denies the write until the source's coordinator has seen it removed.
static bool add_met_fence(const struct relay *v, const struct oxk_add_partitions_to_txn_response_topic *result)
{
    const struct plan *plan = relay_plan(v);
    const struct planned_topic *t = plan ? plan_find(plan, result->name) : NULL;
    return t && t->fence && result->n_results_by_partition &&
           result->results_by_partition->partition_error_code == OX_KAFKA_TOPIC_AUTHORIZATION_FAILED;
}

static enum ox_kafka_error add_take(struct relay *v, void *answer)
{
    struct oxk_add_partitions_to_txn_response *response = v->r->response;
    *response = *(struct oxk_add_partitions_to_txn_response *)answer;
    const struct oxk_add_partitions_to_txn_response_topic *first = response->results_by_topic_v3_and_below;
    if (response->n_results_by_topic_v3_and_below && first->n_results_by_partition)
        route_note_error(&v->routed, first->results_by_partition->partition_error_code);
    for (size_t i = 0; i < response->n_results_by_topic_v3_and_below; i++)
        if (add_met_fence(v, &first[i]))
            return OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS; // the source has added none, and clients try again
    return OX_KAFKA_NONE;
}

static void add_fail(struct ox_kafka_request *r, enum ox_kafka_error error)
{
    const struct oxk_add_partitions_to_txn_request *request = r->body;
    struct oxk_add_partitions_to_txn_response *response = r->response;
    struct ox_map *split = &r->server->mirrors->relays->split;
    if (ox_map_count(split) >= SPLIT_IDS_MAX)
        notes_fini(split);
    if (error == OX_KAFKA_POLICY_VIOLATION)
        notes_add(split, request->v3_and_below_transactional_id, "");
    OX_KAFKA_ARRAY(&r->arena, response, results_by_topic_v3_and_below, request->n_v3_and_below_topics);
    for (size_t i = 0; i < request->n_v3_and_below_topics; i++) {
        const struct oxk_add_partitions_to_txn_request_topic *in = &request->v3_and_below_topics[i];
        struct oxk_add_partitions_to_txn_response_topic *out = &response->results_by_topic_v3_and_below[i];
        out->name = in->name;
        OX_KAFKA_ARRAY(&r->arena, out, results_by_partition, in->n_partitions);
        for (size_t k = 0; k < in->n_partitions; k++)
            out->results_by_partition[k] = (struct oxk_add_partitions_to_txn_response_partition){in->partitions[k], error};
    }
}

// ---- AddOffsetsToTxn

static enum ox_kafka_error offsets_permit(struct relay *v)
{
    const struct oxk_add_offsets_to_txn_request *request = v->r->body;
    return ox_kafka_permits(v->r, OX_ACL_GROUP, request->group_id) ? id_permit(v) : OX_KAFKA_GROUP_AUTHORIZATION_FAILED;
}

static enum ox_kafka_error offsets_take(struct relay *v, void *answer)
{
    (void)v;
    return ((const struct oxk_add_offsets_to_txn_response *)answer)->error_code;
}

static void offsets_fail(struct ox_kafka_request *r, enum ox_kafka_error error)
{
    ((struct oxk_add_offsets_to_txn_response *)r->response)->error_code = error;
}

// ---- EndTxn

static void end_prepare(struct relay *v)
{
    v->routed.call.version_min = v->r->version >= END_BUMPS_FROM ? END_BUMPS_FROM : 0;
}

// librdkafka aborts even if its only partition was refused. The source then has no transaction, and its error is fatal.
static enum ox_kafka_error end_take(struct relay *v, void *answer)
{
    const struct oxk_end_txn_request *request = v->r->body;
    struct oxk_end_txn_response *response = v->r->response;
    struct ox_map *split = &v->all->relays->split;
    *response = *(struct oxk_end_txn_response *)answer;
    if (response->error_code == OX_KAFKA_INVALID_TXN_STATE && !request->committed && notes_last(split, v->transactional_id))
        response->error_code = OX_KAFKA_NONE;
    if (!response->error_code)
        notes_remove(split, v->transactional_id);
    return response->error_code;
}

static ox_step end_confirm(struct ox_seq *s)
{
    const struct oxk_end_txn_request *request = relay_of(s)->r->body;
    return request->committed ? OX_GOTO(s, relay_await_markers) : OX_GOTO(s, relay_confirm_home);
}

static void end_fail(struct ox_kafka_request *r, enum ox_kafka_error error)
{
    struct oxk_end_txn_response *response = r->response;
    response->error_code = error;
    response->producer_id = response->producer_epoch = -1;
}

const struct relay_api relay_transaction_apis[] = {
    {OX_KAFKA_API_INIT_PRODUCER_ID, PROMOTION_WRITES, .name = init_permit, .take = init_take,
     .confirm = relay_confirm_home, .store = init_store, .fail = init_fail},
    {OX_KAFKA_API_ADD_PARTITIONS_TO_TXN, PROMOTION_WRITES, true, add_name, .take = add_take,
     .confirm = relay_confirm_home, .fail = add_fail},
    {OX_KAFKA_API_ADD_OFFSETS_TO_TXN, PROMOTION_WRITES, .name = offsets_permit, .take = offsets_take,
     .confirm = relay_confirm_home, .fail = offsets_fail},
    {OX_KAFKA_API_END_TXN, PROMOTION_WRITES, .name = id_permit, .prepare = end_prepare, .take = end_take,
     .confirm = end_confirm, .fail = end_fail},
    {0},
};
