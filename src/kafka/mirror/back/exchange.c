// exchange.c - gathers the writers' exchanges into requests. Each queue has one request in flight.
//
// A queue sends nothing while the source throttles it. Kafka would leave the request in the socket, and serve it after
// the writer has given up and sent it again. If the timestamps are old, it may have forgotten the producer by then.
#include <stdio.h>

#include "kafka/mirror/back/back_int.h"

#define REQUEST_BYTES (4u << 20) // a request takes no further exchange from this size on
#define FILLER_COST_BYTES 1024u  // the source appends each filler by itself

enum { TIMESTAMP_LATEST = -1, TIMESTAMP_EARLIEST = -2 };
enum { PRODUCE_BY_NAME = 12, PRODUCE_BY_ID = 13 }; // versions

struct queue {
    struct ox_map_node node;
    struct back *back;
    const struct exchange_api *api;
    struct ox_list waiting; // by op.link
    struct ox_timer flush;
    uint64_t throttled_ns;  // until when the source reads no request of its connection
    struct exchange **sent; // by topic and partition
    size_t count, cap;
    struct ox_source_call call;
    struct ox_arena arena;
    union {
        struct oxk_produce_request produce;
        struct oxk_write_txn_markers_request markers;
        struct oxk_list_offsets_request list;
    } request;
    struct ox_source_call ends; // follows fillers on their connection, where Kafka serves it after them
    struct oxk_list_offsets_request ends_request;
    unsigned calls; // of these two, that are not done
};

struct exchange_api {
    enum ox_kafka_api_key key;
    int16_t version_min, version_max;
    unsigned lane, lanes;
    void (*add)(struct queue *q, struct exchange *e, bool begins_topic);
    void (*take)(struct queue *q);
};

static int exchange_compare(const void *left, const void *right)
{
    const struct exchange *a = *(struct exchange *const *)left, *b = *(struct exchange *const *)right;
    int order = strcmp(a->topic, b->topic);
    return order ? order : (a->partition > b->partition) - (a->partition < b->partition);
}

static struct exchange *queue_find(const struct queue *q, const char *topic, int32_t partition)
{
    const struct exchange *key = &(struct exchange){.topic = topic, .partition = partition};
    struct exchange **found = bsearch(&key, q->sent, q->count, sizeof(struct exchange *), exchange_compare);
    return found ? *found : NULL;
}

// Returns the exchange that has taken the answer, or NULL.
static struct exchange *queue_answer(struct queue *q, const char *topic, int32_t partition, int16_t error, int64_t offset)
{
    struct exchange *e = queue_find(q, topic, partition);
    if (!e || e->error || (!error && offset < 0))
        return NULL;
    e->is_answered = true;
    e->error = error;
    e->offset = offset;
    return e;
}

// ---- the APIs

static void produce_add(struct queue *q, struct exchange *e, bool begins_topic)
{
    struct oxk_produce_request *r = &q->request.produce;
    r->acks = -1;
    r->timeout_ms = BACK_TIMEOUT_MS;
    if (ox_kafka_uuid_is_zero(e->topic_id))
        q->call.version_max = PRODUCE_BY_NAME;
    if (begins_topic)
        *OX_KAFKA_APPEND(&q->arena, r, topic_data) =
            (struct oxk_produce_request_topic){.name = e->topic, .topic_id = e->topic_id};
    *OX_KAFKA_APPEND(&q->arena, &r->topic_data[r->n_topic_data - 1], partition_data) =
        (struct oxk_produce_request_partition){e->partition, {&e->piece.batch, 1}};
}

// The name of a topic in the response, or "".
static const char *produce_topic_name(const struct queue *q, const struct oxk_produce_response_topic *t)
{
    const struct oxk_produce_request *r = &q->request.produce;
    if (q->call.call.version < PRODUCE_BY_ID)
        return t->name;
    for (size_t i = 0; i < r->n_topic_data; i++)
        if (ox_kafka_uuid_equal(r->topic_data[i].topic_id, t->topic_id))
            return r->topic_data[i].name;
    return "";
}

static void produce_take(struct queue *q)
{
    const struct oxk_produce_response *r = q->call.call.response;
    q->throttled_ns = ox_now_ns(q->flush.loop) + (uint64_t)OX_MAX(r->throttle_time_ms, 0) * OX_MS;
    for (size_t t = 0; t < r->n_responses; t++) {
        const char *name = produce_topic_name(q, &r->responses[t]);
        for (size_t i = 0; i < r->responses[t].n_partition_responses; i++) {
            const struct oxk_produce_response_partition *p = &r->responses[t].partition_responses[i];
            struct exchange *e = queue_answer(q, name, p->index, p->error_code, p->base_offset);
            if (e)
                e->has_append_time = p->log_append_time_ms >= 0;
        }
    }
}

static void list_add(struct queue *q, struct exchange *e, bool begins_topic)
{
    struct oxk_list_offsets_request *r = e->kind == EXCHANGE_FILLERS ? &q->ends_request : &q->request.list;
    r->replica_id = -1;
    if (begins_topic)
        OX_KAFKA_APPEND(&q->arena, r, topics)->name = e->topic;
    *OX_KAFKA_APPEND(&q->arena, &r->topics[r->n_topics - 1], partitions) = (struct oxk_list_offsets_request_partition){
        e->partition, e->leader.epoch, e->kind == EXCHANGE_START ? TIMESTAMP_EARLIEST : TIMESTAMP_LATEST};
}

static void markers_add(struct queue *q, struct exchange *e, bool begins_topic)
{
    list_add(q, e, begins_topic);
    for (int64_t offset = e->piece.offset; offset < e->piece.end; offset++) {
        struct ox_kmarker filler = piece_filler(e->piece.run, offset, e->attempt);
        struct oxk_write_txn_markers_request_marker *m = OX_KAFKA_APPEND(&q->arena, &q->request.markers, markers);
        m->producer_id = filler.producer_id;
        m->producer_epoch = filler.producer_epoch;
        m->coordinator_epoch = filler.coordinator_epoch;
        *OX_KAFKA_APPEND(&q->arena, m, topics) = (struct oxk_write_txn_markers_request_topic){e->topic, &e->partition, 1};
    }
}

static void markers_take_ends(struct queue *q)
{
    const struct oxk_list_offsets_response *r = q->ends.call.response;
    for (size_t t = 0; t < r->n_topics; t++)
        for (size_t i = 0; i < r->topics[t].n_partitions; i++) {
            const struct oxk_list_offsets_response_partition *p = &r->topics[t].partitions[i];
            struct exchange *e = queue_find(q, r->topics[t].name, p->partition_index);
            if (e && !p->error_code)
                e->offset = p->offset;
        }
}

static void markers_take(struct queue *q)
{
    const struct oxk_write_txn_markers_response *r = q->call.call.response;
    for (size_t m = 0; m < r->n_markers; m++)
        for (size_t t = 0; t < r->markers[m].n_topics; t++) {
            const struct oxk_write_txn_markers_response_topic *topic = &r->markers[m].topics[t];
            for (size_t i = 0; i < topic->n_partitions; i++)
                queue_answer(q, topic->name, topic->partitions[i].partition_index, topic->partitions[i].error_code, 0);
        }
    if (!q->ends.op.err)
        markers_take_ends(q);
}

static void list_take(struct queue *q)
{
    const struct oxk_list_offsets_response *r = q->call.call.response;
    for (size_t t = 0; t < r->n_topics; t++)
        for (size_t i = 0; i < r->topics[t].n_partitions; i++) {
            const struct oxk_list_offsets_response_partition *p = &r->topics[t].partitions[i];
            queue_answer(q, r->topics[t].name, p->partition_index, p->error_code, p->offset);
        }
}

static const struct exchange_api apis[EXCHANGE_KINDS] = {
    [EXCHANGE_BATCH] = {OX_KAFKA_API_PRODUCE, 3, PRODUCE_BY_ID, LANE_BACK, BACK_LANES, produce_add, produce_take},
    [EXCHANGE_FILLERS] = {OX_KAFKA_API_WRITE_TXN_MARKERS, 1, 1, LANE_FILLERS, 1, markers_add, markers_take},
    [EXCHANGE_END] = {OX_KAFKA_API_LIST_OFFSETS, 4, 7, LANE_LIST, 1, list_add, list_take},
    [EXCHANGE_START] = {OX_KAFKA_API_LIST_OFFSETS, 4, 7, LANE_LIST, 1, list_add, list_take},
};

// ---- queues

static void queue_schedule(struct queue *q)
{
    uint64_t now = ox_now_ns(q->flush.loop);
    if (ox_list_empty(&q->waiting))
        ox_timer_stop(&q->flush);
    else if (q->count == 0 && !ox_timer_started(&q->flush))
        ox_timer_start(&q->flush, OX_MAX(q->throttled_ns, now) - now);
}

static void queue_end_call(struct queue *q)
{
    const struct ox_op *op = &q->call.op;
    if (--q->calls > 0)
        return;
    if (!op->err)
        q->api->take(q);
    for (size_t i = 0; i < q->count; i++) {
        struct exchange *e = q->sent[i];
        if (!e->is_answered)
            snprintf(e->why, sizeof e->why, "%s", op->err ? q->call.why : "the source did not answer for this partition");
        ox_op_finish(&e->op, op->err ? op->err : e->is_answered ? OX_OK : OX_E_MALFORMED);
    }
    q->count = 0;
    ox_kafka_call_fini(&q->call.call);
    ox_kafka_call_fini(&q->ends.call);
    ox_arena_fini(&q->arena);
    queue_schedule(q);
}

static void queue_answered(struct ox_op *op)
{
    queue_end_call(CONTAINER_OF(op, struct queue, call.op));
}

static void queue_ends_answered(struct ox_op *op)
{
    queue_end_call(CONTAINER_OF(op, struct queue, ends.op));
}

static void queue_call(struct queue *q, struct ox_source_call *call, const void *request)
{
    struct ox_source *source = q->back->worker->mirror->source;
    q->calls++;
    if (source)
        ox_source_call(source, call, request);
    else
        ox_op_complete(&call->op, OX_E_SHUTDOWN);
}

// No partition waits twice, because a writer that loses it withdraws its exchange.
static void queue_choose(struct queue *q)
{
    size_t bytes = 0;
    OX_LIST_EACH_OF(&q->waiting, struct exchange, op.link, e) {
        if (bytes >= REQUEST_BYTES || q->count == REQUEST_ROWS_MAX)
            break;
        bytes += e->kind == EXCHANGE_FILLERS ? (size_t)(e->piece.end - e->piece.offset) * FILLER_COST_BYTES
                                             : e->piece.batch.len;
        ox_list_remove(&q->waiting, &e->op.link);
        e->queue = NULL;
        *OX_APPEND(q->sent, q->count, q->cap) = e;
    }
    qsort(q->sent, q->count, sizeof(struct exchange *), exchange_compare);
}

static void queue_send(struct ox_timer *timer)
{
    struct queue *q = CONTAINER_OF(timer, struct queue, flush);
    queue_choose(q);
    ox_arena_init(&q->arena, SIZE_MAX);
    memset(&q->request, 0, sizeof q->request);
    q->ends_request = (struct oxk_list_offsets_request){0};
    q->call.version_max = q->api->version_max;
    for (size_t i = 0; i < q->count; i++)
        q->api->add(q, q->sent[i], i == 0 || strcmp(q->sent[i - 1]->topic, q->sent[i]->topic) != 0);
    queue_call(q, &q->call, &q->request);
    if (q->ends_request.n_topics)
        queue_call(q, &q->ends, &q->ends_request);
}

static struct ox_source_call api_call(const struct exchange_api *api, int32_t node, unsigned lane)
{
    return (struct ox_source_call){
        .key = api->key, .version_min = api->version_min, .version_max = api->version_max, .node = node, .lane = lane};
}

static struct queue *queue_get(struct back *b, const struct exchange *e)
{
    const struct exchange_api *api = &apis[e->kind];
    unsigned lane = api->lane + (unsigned)e->partition % api->lanes;
    uint64_t key = ((uint64_t)e->leader.node * LANE_RELAY + lane) * EXCHANGE_KINDS + e->kind;
    struct queue *q = CONTAINER_OR_NULL(ox_map_find_u64(&b->queues, key), struct queue, node);
    if (q)
        return q;
    q = ox_malloc(sizeof *q);
    q->back = b;
    q->api = api;
    q->call = api_call(api, e->leader.node, lane);
    q->ends = api_call(&apis[EXCHANGE_END], e->leader.node, lane);
    ox_list_init(&q->waiting);
    ox_timer_init(&q->flush, e->op.loop, queue_send);
    ox_op_init(&q->call.op, e->op.loop, queue_answered, "mirror.back.request");
    ox_op_init(&q->ends.op, e->op.loop, queue_ends_answered, "mirror.back.ends");
    ox_map_put_u64(&b->queues, &q->node, key);
    return q;
}

void exchange_start(struct back *b, struct exchange *e)
{
    struct queue *q = queue_get(b, e);
    e->is_answered = false;
    e->error = 0;
    ox_op_begin(&e->op);
    ox_list_push_back(&q->waiting, &e->op.link);
    e->queue = q;
    queue_schedule(q);
}

void exchange_withdraw(struct exchange *e)
{
    if (!e->queue)
        return;
    ox_list_remove(&e->queue->waiting, &e->op.link);
    queue_schedule(e->queue);
    e->queue = NULL;
    ox_op_finish(&e->op, OX_E_CANCELED);
}

void exchanges_free(struct back *b)
{
    OX_MAP_EACH_OF(&b->queues, struct queue, node, q) {
        OX_ASSERT(q->count == 0 && ox_list_empty(&q->waiting));
        ox_map_remove(&b->queues, &q->node);
        ox_free(q->sent);
        ox_free(q);
    }
}
