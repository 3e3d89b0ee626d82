// producer.c - several requests in flight, each with one batch for each of several partitions, and retries in order.
#include <string.h>

#include "cutover_int.h"

#define RECORDS_MAX 3
#define ACTS_PER_INSTANCE 8

bool producer_add(struct producer *p, int partition, int transaction)
{
    struct cutover *run = p->client.run;
    struct queue *q = &p->queues[partition];
    if (run->n_batches == BATCHES_MAX - 1)
        rig_violation(run->rig, "the run does not end. The last answer was: %s", ox_str_get(&run->rest.body));
    if (q->count == IN_FLIGHT_MAX || *run->rig->violation)
        return false;
    struct batch *b = q->batches[q->count++] = &run->batches[run->n_batches++];
    *b = (struct batch){.producer = p,
                        .header = ox_kbatch_blank(0),
                        .partition = partition,
                        .records = 1 + (int)rig_roll(run->rig, RECORDS_MAX),
                        .transaction = transaction,
                        .created_ns = cutover_now(run)};
    b->header.base_timestamp = (int64_t)ox_wall_ms(p->client.pace.loop);
    b->header.attributes = p->transactional_id ? OX_KBATCH_TRANSACTIONAL : 0;
    b->header.producer_id = p->id;
    b->header.producer_epoch = p->epoch;
    b->header.base_sequence = p->idempotent ? q->sequence : -1;
    q->sequence += b->records;
    return true;
}

static struct ox_buf batch_encode(const struct cutover *run, const struct batch *b)
{
    int32_t serial = (int32_t)(b - run->batches);
    struct ox_kbatch header = b->header;
    OX_CLEANUP(ox_str_fini)
    struct ox_str plain = {0};
    struct ox_krecord record = {.timestamp = header.base_timestamp, .value = {(const uint8_t *)&serial, sizeof serial}};
    for (; record.offset_delta < b->records; record.offset_delta++)
        ox_krecord_add(&header, &plain, &record);
    return ox_kbatch_build(&header, ox_span_of_str(&plain));
}

// ---- sending

// A batch is repeated only when it is the oldest. The first one goes alone, because a partition accepts any sequence
// number from a producer that it does not know.
static struct batch *queue_next(const struct queue *q, bool is_hasty)
{
    for (size_t i = 0; i < q->count; i++) {
        struct batch *b = q->batches[i];
        if (!b->in_flight && !b->acknowledged_ns)
            return i == 0 || (!b->attempts && (is_hasty || q->batches[0]->header.base_sequence != 0)) ? b : NULL;
    }
    return NULL;
}

// Takes the next batch of each partition that one broker leads. False if there is none.
static bool send_fill(struct send *s)
{
    struct producer *p = s->producer;
    s->broker = NULL;
    for (int i = 0; i < PARTITIONS; i++) {
        struct batch *b = queue_next(&p->queues[i], p->is_hasty);
        const struct rig_broker *leader = b ? client_route(&p->client, i) : NULL;
        s->broker = s->broker ? s->broker : leader;
        s->batches[i] = leader && leader == s->broker ? b : NULL;
        s->oldest[i] = b == p->queues[i].batches[0];
    }
    return s->broker != NULL;
}

static void send_start(struct send *s)
{
    struct producer *p = s->producer;
    struct cutover *run = p->client.run;
    struct ox_buf bytes[PARTITIONS] = {0};
    struct oxk_produce_request_partition partitions[PARTITIONS];
    struct oxk_produce_request_topic topics[TOPICS] = {0};
    struct oxk_produce_request request = {p->transactional_id, -1, (int32_t)(p->client.timeout_ns / OX_MS), topics, 0};
    for (int i = 0; i < PARTITIONS; i++) {
        if (!s->batches[i])
            continue;
        if (!request.n_topic_data || strcmp(topics[request.n_topic_data - 1].name, TOPIC_OF(i)) != 0)
            topics[request.n_topic_data++] =
                (struct oxk_produce_request_topic){.name = TOPIC_OF(i), .partition_data = &partitions[i]};
        struct oxk_produce_request_topic *topic = &topics[request.n_topic_data - 1];
        bytes[i] = batch_encode(run, s->batches[i]);
        topic->partition_data[topic->n_partition_data++] =
            (struct oxk_produce_request_partition){i % TOPIC_PARTITIONS, {&bytes[i], 1}};
        s->batches[i]->in_flight = true;
        s->batches[i]->attempts++;
    }
    client_send(&p->client, s->broker, &s->call, OX_KAFKA_API_PRODUCE, 11 + p->version_2, &request);
    for (int i = 0; i < PARTITIONS; i++)
        ox_buf_unref(&bytes[i]);
}

void producer_flush(struct producer *p)
{
    for (struct send *s = p->sends; s < p->sends + IN_FLIGHT_MAX && !p->error; s++)
        if (!ox_op_pending(&s->call.op) && send_fill(s))
            send_start(s);
}

// ---- responses

static void send_acknowledge(struct send *s, struct batch *b, int64_t offset)
{
    struct cutover *run = s->producer->client.run;
    struct queue *q = &s->producer->queues[b->partition];
    b->acknowledged_ns = cutover_now(run);
    b->offset = offset;
    run->ends[b->partition] = OX_MAX(run->ends[b->partition], offset + b->records);
    q->acknowledged_by = s->broker;
    while (q->count && q->batches[0]->acknowledged_ns)
        memmove((void *)q->batches, (void *)(q->batches + 1), --q->count * sizeof *q->batches);
}

// A gap in the sequence is expected only while an earlier batch may not have been stored yet.
static void send_settle(struct send *s, struct batch *b, int error, int64_t offset)
{
    struct producer *p = s->producer;
    const struct queue *q = &p->queues[b->partition];
    bool follows = b == q->batches[0] && (s->oldest[b->partition] || q->acknowledged_by == s->broker);
    cutover_note(p->client.run, "batch %d of producer %lld, partition %d, sequence %d, at %s: %s, offset %lld",
                 (int)(b - p->client.run->batches), (long long)b->header.producer_id, b->partition,
                 b->header.base_sequence, s->broker->id, ox_kafka_error_name(error), (long long)offset);
    b->in_flight = false;
    if (!error)
        send_acknowledge(s, b, offset);
    else if (error_is_retriable(error))
        p->client.routes[b->partition] = NULL;
    else if (!p->error && (error != OX_KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER || follows))
        p->error = error;
}

static void send_done(struct ox_op *op)
{
    struct send *s = CONTAINER_OF(op, struct send, call.op);
    const struct oxk_produce_response *response = s->call.response;
    if (s->producer->client.closed)
        return;
    for (int i = 0; op->err && i < PARTITIONS; i++)
        if (s->batches[i])
            send_settle(s, s->batches[i], OX_KAFKA_NETWORK_EXCEPTION, -1);
    for (size_t i = 0; !op->err && i < response->n_responses; i++) {
        const struct oxk_produce_response_topic *t = &response->responses[i];
        for (size_t k = 0; k < t->n_partition_responses; k++) {
            const struct oxk_produce_response_partition *part = &t->partition_responses[k];
            send_settle(s, s->batches[(*t->name - 'a') * TOPIC_PARTITIONS + part->index], part->error_code, part->base_offset);
        }
    }
}

bool producer_is_idle(const struct producer *p)
{
    for (const struct send *s = p->sends; s < p->sends + IN_FLIGHT_MAX; s++)
        if (ox_op_pending(&s->call.op))
            return false;
    for (int i = 0; i < PARTITIONS && !p->error; i++)
        if (p->queues[i].count)
            return false;
    return true;
}

void producer_reset(struct producer *p, int64_t id, int16_t epoch)
{
    p->id = id;
    p->epoch = epoch;
    p->error = 0;
    memset(p->queues, 0, sizeof p->queues);
}

void producer_open(struct producer *p, struct cutover *run)
{
    client_open(&p->client, run);
    producer_reset(p, -1, -1);
    for (struct send *s = p->sends; s < p->sends + IN_FLIGHT_MAX; s++) {
        s->producer = p;
        ox_op_init(&s->call.op, p->client.pace.loop, send_done, "producer.send");
    }
}

void producer_close(struct producer *p)
{
    client_close(&p->client);
    for (struct send *s = p->sends; s < p->sends + IN_FLIGHT_MAX; s++)
        ox_kafka_call_fini(&s->call);
}

// ---- a producer without transactions

// The producers share one rate, however many they are.
static uint32_t producer_roll_batches(const struct cutover *run)
{
    if (run->finishing || (run->n_producers > PRODUCERS && rig_roll(run->rig, (size_t)run->n_producers) >= PRODUCERS))
        return 0;
    return rig_roll(run->rig, 4);
}

// Every other one keeps its id for the whole run, so that the source still knows it after a demotion.
static bool producer_is_replaced(const struct producer *p)
{
    const struct cutover *run = p->client.run;
    return run->renews_producers && !p->client.direct && (p - run->producers) % 2 && !p->error && producer_is_idle(p) &&
           rig_roll(run->rig, ACTS_PER_INSTANCE) == 0;
}

static void producer_act(struct client *c)
{
    struct producer *p = CONTAINER_OF(c, struct producer, client);
    struct rig *r = c->run->rig;
    if (producer_is_replaced(p))
        producer_reset(p, -1, -1);
    if (p->idempotent && p->id < 0) {
        client_call(c, ROLES, OX_KAFKA_API_INIT_PRODUCER_ID, 4,
                    &(struct oxk_init_producer_id_request){.producer_id = -1, .producer_epoch = -1});
        return;
    }
    if (p->error)
        rig_violation(r, "producer %lld fails with %s", (long long)p->id, ox_kafka_error_name(p->error));
    for (uint32_t n = producer_roll_batches(c->run); n > 0; n--)
        producer_add(p, (int)rig_roll(r, PARTITIONS), -1);
    producer_flush(p);
}

static void producer_answered(struct client *c, int error)
{
    const struct oxk_init_producer_id_response *init = c->call.response;
    if (!error)
        producer_reset(CONTAINER_OF(c, struct producer, client), init->producer_id, init->producer_epoch);
}

void producer_start(struct producer *p, struct cutover *run, bool idempotent)
{
    p->idempotent = idempotent;
    p->client.act = producer_act;
    p->client.answered = producer_answered;
    producer_open(p, run);
}
