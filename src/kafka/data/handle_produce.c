// handle_produce.c - Produce. Every value of acks waits for the same durable write; acks=0 only omits the response.
#include "broker/producer/append.h"
#include "kafka/data/data_int.h"
#include "kafka/data/refusals.h"
#include "kafka/log/mirrored.h"
#include "kafka/quotas/throttle.h"
#include "kafka/security/permit.h"
#include "kafka/server/pacing.h"
#include "kafka/server/relay.h"
#include "kafka/server/txn_check.h"
#include "kafka/server/uses.h"
#include "mledger/history.h"

// The first version with each feature.
enum { WITH_STORAGE_ERROR = 4, WITH_ZSTD = 7, WITH_ABORTABLE = 11, WITH_IMPLICIT_ADD = 12, WITH_TOPIC_IDS = 13 };

struct produce {
    struct kafka_item item;
    struct ox_partition_append append;
    struct ox_krecord_errors errors;
    struct ox_kafka_forward forward;
    bool was_writable; // the partition, when the append began
};

// The state of a request. A publish rate delays the response, which makes the client wait.
struct pause {
    struct ox_append_waiter waiter;
    struct ox_kafka_request *r;
    uint64_t number;         // of the request
    size_t record_errors;    // in its response
    size_t topic, partition; // of its next batch to start
    bool waiting;
};

struct verification {
    struct ox_kafka_txn_check check;
    struct produce *produce;
};

// The partitions of a response share one limit, beyond which each lists only its first record.
static void produce_list_records(struct produce *p)
{
    struct oxk_produce_response_partition *out = p->item.out;
    struct pause *pause = p->item.r->state;
    size_t room = pause->record_errors < OX_KRECORD_ERRORS_MAX ? OX_KRECORD_ERRORS_MAX - pause->record_errors : 1;
    size_t count = OX_MIN(p->errors.count, room);
    OX_KAFKA_ARRAY(&p->item.r->arena, out, record_errors, count);
    for (size_t i = 0; i < count; i++)
        out->record_errors[i] = (struct oxk_produce_response_record_error){p->errors.items[i].index, p->errors.items[i].why};
    if (p->errors.detail) // the response is encoded after the list has been freed
        out->error_message = out->record_errors[0].batch_index_error_message = ox_kafka_strdup(p->item.r, p->errors.detail);
    pause->record_errors += count;
}

static void produce_fail(struct produce *p, struct ox_kcheck_result check_result)
{
    struct ox_kafka_request *r = p->item.r;
    struct oxk_produce_response *response = r->response;
    struct oxk_produce_response_partition *out = p->item.out;
    if (check_result.code == OX_KAFKA_KAFKA_STORAGE_ERROR && r->version < WITH_STORAGE_ERROR)
        check_result.code = OX_KAFKA_NOT_LEADER_OR_FOLLOWER;
    p->item.target.error = check_result.code;
    struct ox_kbatch b;
    if (ox_kbatch_parse(ox_span_of_buf(p->append.batch), &b))
        b = ox_kbatch_blank(0);
    refusals_note(&p->item.target, &b);
    if (check_result.code == OX_KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER && refusals_explain_gap(&p->item.target, &b))
        check_result = (struct ox_kcheck_result){.code = OX_KAFKA_NOT_ENOUGH_REPLICAS,
                                                 .why = "an earlier batch has to be sent again"};
    out->error_code = check_result.code;
    out->error_message = check_result.why;
    out->base_offset = -1;
    if (check_result.of_records)
        produce_list_records(p);
    if (out->n_record_errors && check_result.code == OX_KAFKA_INVALID_TIMESTAMP) // Kafka's text; each record has the cause
        out->error_message = "One or more records have been rejected due to invalid timestamp";
    ox_free(p->errors.items);
    ox_free(p->errors.detail);
    KAFKA_HINT_LEADER(r, response, out, &p->item.target);
    r->disconnect |= r->silent; // the only way to make such a client refresh its metadata
    kafka_item_finish(&p->item);
}

static void produce_appended(struct ox_op *op)
{
    struct produce *p = CONTAINER_OF(op, struct produce, append.op);
    struct oxk_produce_response_partition *out = p->item.out;
    out->log_start_offset = p->item.target.partition->start;
    if (op->err && p->was_writable && ox_partition_mark(p->item.target.partition).read_only) { // a retry may be forwarded
        produce_fail(p, (struct ox_kcheck_result){.code = OX_KAFKA_NOT_ENOUGH_REPLICAS,
                                                  .why = "the topic has just become a copy"});
    } else if (op->err && p->append.check_result.code) {
        produce_fail(p, p->append.check_result);
    } else if (op->err) {
        const char *why =
            op->err == OX_E_PRODUCER_BUSY ? "the topic has an exclusive Pulsar producer" : ox_err_text(op->err);
        const struct ox_mledger *ml = p->item.target.partition->topic->ml;
        if (op->err == OX_E_NO_SPACE && ml && ox_ml_is_at_limit(ml))
            why = OX_ML_AT_LIMIT_TEXT;
        produce_fail(p, (struct ox_kcheck_result){.code = ox_kafka_partition_error(op->err), .why = why});
    } else {
        out->error_code = OX_KAFKA_NONE;
        out->base_offset = p->append.base_offset;
        out->log_append_time_ms = p->append.append_time;
        kafka_item_finish(&p->item);
    }
}

static void produce_verified(struct ox_op *op)
{
    struct verification *v = CONTAINER_OF(op, struct verification, check.op);
    enum ox_kafka_error error = v->check.error;
    if (error == OX_KAFKA_COORDINATOR_NOT_AVAILABLE)
        error = OX_KAFKA_NOT_ENOUGH_REPLICAS; // which every client retries
    if (error == OX_KAFKA_TRANSACTION_ABORTABLE && v->produce->item.r->version < WITH_ABORTABLE)
        error = v->check.split ? OX_KAFKA_POLICY_VIOLATION : OX_KAFKA_INVALID_TXN_STATE;
    ox_partition_verified(&v->produce->append, (int16_t)error, error == OX_KAFKA_NOT_ENOUGH_REPLICAS);
}

static void produce_verify(struct ox_partition_append *a, int64_t producer_id, int16_t producer_epoch)
{
    struct produce *p = CONTAINER_OF(a, struct produce, append);
    struct ox_kafka_request *r = p->item.r;
    const struct oxk_produce_request *request = r->body;
    const struct ox_kafka_topic *topic = ox_kafka_target_topic(&p->item.target);
    if (!topic || !r->server->txn_check) {
        ox_partition_verified(a, topic ? OX_KAFKA_INVALID_TXN_STATE : OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION, !topic);
        return;
    }
    struct verification *v = ox_kafka_alloc(r, 1, sizeof *v);
    v->produce = p;
    v->check = (struct ox_kafka_txn_check){.transactional_id = request->transactional_id,
                                           .producer_id = producer_id,
                                           .producer_epoch = producer_epoch,
                                           .topic = ox_kafka_strdup(r, topic->name),
                                           .partition = p->item.target.index,
                                           .add = r->version >= WITH_IMPLICIT_ADD};
    ox_op_init(&v->check.op, r->loop, produce_verified, "kafka.produce.verify");
    r->server->txn_check(r->server, &v->check);
}

static void pause_end(struct ox_append_waiter *w)
{
    struct pause *pause = CONTAINER_OF(w, struct pause, waiter);
    if (pause->waiting)
        ox_kafka_reply(pause->r);
    pause->waiting = false;
}

static void pause_cancel(struct ox_kafka_request *r)
{
    struct pause *pause = r->state;
    ox_append_waiter_cancel(&pause->waiter);
    pause_end(&pause->waiter);
}

static void produce_pace(struct produce *p, const struct ox_kbatch *b)
{
    struct ox_kafka_request *r = p->item.r;
    struct pause *pause = r->state;
    uint32_t records = (uint32_t)OX_MIN((size_t)OX_MAX(b->count, 0), p->append.batch.len); // not yet validated
    if (r->canceled || ox_topic_append_pace(p->item.target.partition->topic, &pause->waiter, records, p->append.batch.len))
        return;
    if (!pause->waiting)
        ox_kafka_defer(r);
    pause->waiting = true;
}

// The rules that depend on the request. The partition checks the rest.
static struct ox_kcheck_result produce_check(const struct produce *p, const struct ox_kbatch *b)
{
    const struct oxk_produce_request *request = p->item.r->body;
    if (request->acks < -1 || request->acks > 1)
        return (struct ox_kcheck_result){.code = OX_KAFKA_INVALID_REQUIRED_ACKS, .why = "acks must be 0, 1 or -1"};
    if ((b->attributes & OX_KBATCH_CODEC) == OX_KCODEC_ZSTD && p->item.r->version < WITH_ZSTD)
        return (struct ox_kcheck_result){.code = OX_KAFKA_UNSUPPORTED_COMPRESSION_TYPE};
    if (b->attributes & OX_KBATCH_TRANSACTIONAL && !request->transactional_id)
        return (struct ox_kcheck_result){.code = OX_KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
                                         .why = "a transactional batch needs a transactional id in the request"};
    if (b->attributes & OX_KBATCH_TRANSACTIONAL &&
        ox_kafka_permit(p->item.r, OX_ACL_TRANSACTIONAL_ID, request->transactional_id))
        return (struct ox_kcheck_result){.code = OX_KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED};
    return (struct ox_kcheck_result){.code = p->item.target.error};
}

// True if an earlier batch of the producer may have gone to a former leader, or was refused here. See refusals.h.
static bool produce_may_overtake(const struct produce *p, const struct ox_kbatch *b)
{
    const struct ox_kafka_target *t = &p->item.target;
    return (ox_owners_clustered(&t->server->shard->owners) || refusals_have_later(t, b)) && !refusals_is_retry(t, b);
}

static void produce_append(struct produce *p)
{
    const struct pause *pause = p->item.r->state;
    struct ox_kbatch b;
    if (ox_kbatch_parse(ox_span_of_buf(p->append.batch), &b))
        b = ox_kbatch_blank(0);
    p->append.request = pause->number;
    p->append.from_zero = refusals_have(&p->item.target, &b);
    p->append.may_overtake = produce_may_overtake(p, &b);
    p->was_writable = !ox_partition_mark(p->item.target.partition).read_only;
    p->append.verify = produce_verify;
    p->append.errors = &p->errors;
    ox_op_init(&p->append.op, p->item.r->loop, produce_appended, "kafka.produce");
    ox_partition_append(p->item.target.partition, &p->append);
    produce_pace(p, &b);
}

static void produce_forwarded(struct ox_kafka_forward *f, const struct oxk_produce_response_partition *answer)
{
    struct produce *p = CONTAINER_OF(f, struct produce, forward);
    struct oxk_produce_response_partition *out = p->item.out;
    if (!answer) {
        produce_append(p);
        return;
    }
    out->log_start_offset = f->partition->start;
    out->log_append_time_ms = answer->log_append_time_ms;
    out->base_offset = answer->base_offset;
    out->error_code = answer->error_code;
    for (size_t i = 0; i < answer->n_record_errors && i < OX_KRECORD_ERRORS_MAX; i++)
        *OX_APPEND(p->errors.items, p->errors.count, p->errors.cap) =
            (struct ox_krecord_error){answer->record_errors[i].batch_index,
                                      ox_kafka_strdup(f->r, answer->record_errors[i].batch_index_error_message)};
    if (answer->error_code)
        produce_fail(p, (struct ox_kcheck_result){answer->error_code, true, ox_kafka_strdup(f->r, answer->error_message)});
    else
        kafka_item_finish(&p->item);
}

// True if the topic's mirror has taken the batch.
static bool produce_forward(struct produce *p, const struct ox_kbatch *b)
{
    struct ox_kafka_target *t = &p->item.target;
    const struct ox_kafka_topic *topic = ox_partition_mark(t->partition).run ? ox_kafka_target_topic(t) : NULL;
    if (!topic || !t->server->relay)
        return false;
    p->forward =
        (struct ox_kafka_forward){p->item.r,        topic->name,     topic->id,
                                  t->partition,     p->append.batch, refusals_have(t, b) || produce_may_overtake(p, b),
                                  produce_forwarded};
    struct ox_kafka_request *r = p->item.r;
    bool taken = t->server->relay->produce(&p->forward, t->index);
    if (taken)
        ox_kafka_note_forwarder(r, topic->name);
    return taken;
}

static void produce_ready(struct ox_kafka_target *t)
{
    struct produce *p = CONTAINER_OF(t, struct produce, item.target);
    const struct oxk_produce_request_partition *in = p->item.in;
    struct ox_kbatch b;
    p->append.batch = in->records.n_parts ? in->records.parts[0] : ox_buf_empty();
    if (ox_kbatch_parse(ox_span_of_buf(p->append.batch), &b))
        b = ox_kbatch_blank(0);
    struct ox_kcheck_result check_result = produce_check(p, &b);
    if (check_result.code) {
        produce_fail(p, check_result);
        return;
    }
    ox_kafka_count_use(p->item.r, t->partition->topic, OX_USAGE_WRITE, p->append.batch.len);
    if (!produce_forward(p, &b))
        produce_append(p);
}

// As in Kafka, a batch that has timed out keeps its place and may still be stored. An idempotent producer's retry then
// gets its offset. A response that only a publish rate delays keeps waiting.
static const void *produce_overdue(struct ox_kafka_request *r)
{
    const struct oxk_produce_response *response = r->response;
    for (size_t i = 0; i < response->n_responses; i++)
        for (size_t j = 0; j < response->responses[i].n_partition_responses; j++)
            if (response->responses[i].partition_responses[j].error_code == OX_KAFKA_REQUEST_TIMED_OUT)
                return response;
    return NULL;
}

// Gives each partition its result for a timeout. Returns their number.
static size_t produce_prepare_response(struct ox_kafka_request *r)
{
    const struct oxk_produce_request *request = r->body;
    struct oxk_produce_response *response = r->response;
    size_t count = 0;
    OX_KAFKA_ARRAY(&r->arena, response, responses, request->n_topic_data);
    for (size_t i = 0; i < request->n_topic_data; i++) {
        const struct oxk_produce_request_topic *in = &request->topic_data[i];
        struct oxk_produce_response_topic *out = &response->responses[i];
        out->name = in->name;
        out->topic_id = in->topic_id;
        OX_KAFKA_ARRAY(&r->arena, out, partition_responses, in->n_partition_data);
        for (size_t j = 0; j < in->n_partition_data; j++) {
            out->partition_responses[j].index = in->partition_data[j].index;
            out->partition_responses[j].error_code = OX_KAFKA_REQUEST_TIMED_OUT;
            out->partition_responses[j].base_offset = -1;
        }
        count += in->n_partition_data;
    }
    return count;
}

// The request must have a batch that has not started.
static void produce_start_next(struct ox_kafka_request *r)
{
    const struct oxk_produce_request *request = r->body;
    struct oxk_produce_response *response = r->response;
    struct pause *pause = r->state;
    for (; pause->partition == request->topic_data[pause->topic].n_partition_data; pause->partition = 0)
        pause->topic++;
    const struct oxk_produce_request_topic *topic = &request->topic_data[pause->topic];
    const struct oxk_produce_request_partition *in = &topic->partition_data[pause->partition];
    struct ox_kafka_target target = {.server = r->server,
                                     .name = r->version < WITH_TOPIC_IDS ? topic->name : NULL,
                                     .id = topic->topic_id,
                                     .index = in->index,
                                     .ready = produce_ready};
    struct kafka_item item = {target, r, in, &response->responses[pause->topic].partition_responses[pause->partition++]};
    size_t loads = ox_map_count(&r->server->data->loads);
    kafka_item_start(&item, sizeof(struct produce));
    if (ox_map_count(&r->server->data->loads) > loads)
        siblings_note_load(&target);
}

static void produce_start_item(struct ox_kafka_spread *s, size_t)
{
    produce_start_next(s->request);
}

// An earlier timeout would let the next request overtake the batches that have not started.
static void produce_all_started(struct ox_kafka_request *r)
{
    const struct oxk_produce_request *request = r->body;
    ox_kafka_set_timeout(r, request->timeout_ms, produce_overdue);
    ox_kafka_reply(r);
}

void kafka_handle_produce(struct ox_kafka_request *r)
{
    const struct oxk_produce_request *request = r->body;
    struct oxk_produce_response *response = r->response;
    struct pause *pause = r->state = ox_kafka_alloc(r, 1, sizeof *pause);
    *pause = (struct pause){.waiter.resume = pause_end, .r = r, .number = ++r->server->data->produces};
    r->cancel = pause_cancel;
    r->silent = request->acks == 0;
    response->throttle_time_ms = ox_throttle_produce(r);
    size_t count = produce_prepare_response(r);
    if (count > KAFKA_ITEMS_AT_ONCE) {
        ox_kafka_spread(r, (struct ox_kafka_spread){.count = count, .start = produce_start_item, .end = produce_all_started});
        return;
    }
    for (size_t i = 0; i < count; i++)
        produce_start_next(r);
    produce_all_started(r);
}
