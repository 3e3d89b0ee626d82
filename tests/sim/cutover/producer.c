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
                        .timestamp = (int64_t)ox_wall_ms(ox_sim_loop(run->rig->outside)),
                        .partition = partition,
                        .records = 1 + (int)rig_roll(run->rig, RECORDS_MAX),
                        .sequence = p->idempotent ? q->sequence : -1,
                        .transaction = transaction,
                        .created_ns = cutover_now(run)};
    q->sequence += b->records;
    return true;
}

// ---- sending

// A batch is repeated only when it is the oldest. The first one goes alone, because a partition accepts any sequence
// number from a producer that it does not know.
static struct batch *queue_next(const struct queue *q, bool is_hasty)
{
    for (size_t i = 0; i < q->count; i++) {
        struct batch *b = q->batches[i];
        if (!b->in_flight && !b->acknowledged_ns)
            return i == 0 || (!b->attempts && (is_hasty || q->batches[0]->sequence != 0)) ? b : NULL;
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
    struct kafka_batch batches[PARTITIONS];
    int32_t values[PARTITIONS][RECORDS_MAX];
    size_t count = 0;
    for (int i = 0; i < PARTITIONS; i++) {
        struct batch *b = s->batches[i];
        if (!b)
            continue;
        for (int k = 0; k < b->records; k++)
            values[i][k] = (int32_t)(b - run->batches);
        batches[count++] =
            (struct kafka_batch){TOPIC_OF(i),
                                 i % TOPIC_PARTITIONS,
                                 b->sequence,
                                 b->records,
                                 .values = {(const uint8_t *)values[i], (size_t)b->records * sizeof(int32_t)},
                                 .timestamp = b->timestamp};
        b->in_flight = true;
        b->attempts++;
    }
    s->kafka.broker = (size_t)(s->broker - run->rig->brokers);
    s->kafka.timeout_ns = p->client.kafka.timeout_ns;
    kafka_produce(&s->kafka, &p->state, batches, count);
}

void producer_flush(struct producer *p)
{
    for (struct send *s = p->sends; s < p->sends + IN_FLIGHT_MAX && !p->error; s++)
        if (!ox_op_pending(&s->kafka.call.op) && send_fill(s))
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
                 (int)(b - p->client.run->batches), (long long)p->state.id, b->partition, b->sequence, s->broker->id,
                 ox_kafka_error_name(error), (long long)offset);
    b->in_flight = false;
    if (!error)
        send_acknowledge(s, b, offset);
    else if (kafka_error_is_retriable(error))
        p->client.routes[b->partition] = NULL;
    else if (!p->error && (error != OX_KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER || follows))
        p->error = error;
}

static void send_done(struct kafka_client *kafka, int error)
{
    struct send *s = CONTAINER_OF(kafka, struct send, kafka);
    const struct oxk_produce_response *response = KAFKA_RESPONSE(kafka, produce);
    for (int i = 0; !response && i < PARTITIONS; i++)
        if (s->batches[i])
            send_settle(s, s->batches[i], error, -1);
    for (size_t i = 0; response && i < response->n_responses; i++) {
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
        if (ox_op_pending(&s->kafka.call.op))
            return false;
    for (int i = 0; i < PARTITIONS && !p->error; i++)
        if (p->queues[i].count)
            return false;
    return true;
}

void producer_reset(struct producer *p)
{
    p->state.id = -1;
    p->error = 0;
    memset(p->queues, 0, sizeof p->queues);
}

void producer_open(struct producer *p, struct cutover *run)
{
    client_open(&p->client, run);
    producer_reset(p);
    for (struct send *s = p->sends; s < p->sends + IN_FLIGHT_MAX; s++) {
        s->producer = p;
        s->kafka = (struct kafka_client){.answered = send_done, .parent = &p->client.kafka, .sends_timeout = true};
        kafka_open(&s->kafka, run->rig, run->request_timeout_ns);
    }
}

void producer_close(struct producer *p)
{
    client_close(&p->client);
    for (struct send *s = p->sends; s < p->sends + IN_FLIGHT_MAX; s++)
        kafka_close(&s->kafka);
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
        producer_reset(p);
    if (p->idempotent && p->state.id < 0) {
        kafka_init_producer(client_at(c, client_any_broker(c)), &p->state);
        return;
    }
    if (p->error)
        rig_violation(r, "producer %lld fails with %s", (long long)p->state.id, ox_kafka_error_name(p->error));
    for (uint32_t n = producer_roll_batches(c->run); n > 0; n--)
        producer_add(p, (int)rig_roll(r, PARTITIONS), -1);
    producer_flush(p);
}

static void producer_answered(struct client *c, int error)
{
    if (!error)
        kafka_take_id(&c->kafka, &CONTAINER_OF(c, struct producer, client)->state);
}

void producer_start(struct producer *p, struct cutover *run, bool idempotent)
{
    p->idempotent = idempotent;
    p->client.act = producer_act;
    p->client.answered = producer_answered;
    producer_open(p, run);
}
