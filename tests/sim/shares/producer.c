// producer.c - an idempotent producer for each partition.
#include <inttypes.h>

#include "shares_int.h"

static void producer_send_batch(struct producer *p)
{
    int64_t values[BATCH_MAX];
    for (int32_t i = 0; i < p->count; i++)
        values[i] = p->end + i;
    int32_t index = (int32_t)(CONTAINER_OF(p, struct partition, producer) - p->run->partitions);
    struct kafka_batch batch = {TOPIC, index, p->end, p->count,
                                .values = {(const uint8_t *)values, (size_t)p->count * sizeof *values}};
    kafka_produce(&p->kafka, &p->state, &batch, 1);
}

static void producer_send(struct kafka_client *c)
{
    struct producer *p = CONTAINER_OF(c, struct producer, kafka);
    if (!p->count && p->run->phase == PHASE_FAULTS && p->end + BATCH_MAX <= RECORDS_MAX)
        p->count = 1 + (int32_t)rig_roll(c->rig, BATCH_MAX);
    if (p->state.id < 0)
        kafka_init_producer(c, &p->state);
    else if (p->count)
        producer_send_batch(p);
}

static void producer_take_offset(struct producer *p, int64_t offset)
{
    if (offset != p->end)
        rig_violation(p->run->rig, "record %d got offset %" PRId64, p->end, offset);
    p->end += p->count;
    p->count = 0;
}

static void producer_answered(struct kafka_client *c, int error)
{
    struct producer *p = CONTAINER_OF(c, struct producer, kafka);
    if (error)
        kafka_next_broker(c);
    else if (p->state.id < 0)
        kafka_take_id(c, &p->state);
    else
        producer_take_offset(p, kafka_offset(c));
    ox_timer_start(&c->pause, error ? RETRY_NS : rig_roll(c->rig, 120 * OX_MS));
}

void producer_begin(struct producer *p, struct run *run)
{
    *p = (struct producer){run, {.act = producer_send, .answered = producer_answered}, .state.id = -1};
    kafka_open(&p->kafka, run->rig, TIMEOUT_NS);
}
