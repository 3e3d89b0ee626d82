// clients.c - connections, and an idempotent producer for each partition.
#include <inttypes.h>

#include "shares_int.h"
#include "wire/records/batch.h"

void line_start(struct line *l, struct run *run, void (*send)(struct ox_timer *), void (*answered)(struct ox_op *))
{
    l->run = run;
    l->call.timeout_ns = 2 * OX_SEC;
    ox_op_init(&l->call.op, ox_sim_loop(run->rig->outside), answered, "shares.call");
    if (!send)
        return;
    ox_timer_init(&l->pause, l->call.op.loop, send);
    ox_timer_start(&l->pause, 0);
}

void line_call(struct line *l, enum ox_kafka_api_key key, int16_t version, const void *request)
{
    const struct rig *r = l->run->rig;
    const char *host = ox_sim_node_name(r->brokers[l->broker].node);
    if (!l->clients[l->broker])
        l->clients[l->broker] = ox_kafka_client_new(ox_sim_net(r->outside), host, 9092, "sim");
    l->call.key = key;
    l->call.version = version;
    l->asked_ns = ox_sim_now(r->sim);
    ox_kafka_call(l->clients[l->broker], &l->call, request);
}

void line_move_on(struct line *l)
{
    l->broker = (l->broker + 1) % BROKERS;
    ox_timer_start(&l->pause, 30 * OX_MS);
}

void line_close(struct line *l)
{
    if (l->pause.loop)
        ox_timer_stop(&l->pause);
    for (size_t i = 0; i < BROKERS; i++) {
        struct ox_op op;
        if (!l->clients[i])
            continue;
        ox_op_init(&op, l->call.op.loop, ox_sim_done, "shares.close");
        ox_kafka_client_close(l->clients[i], &op);
        rig_wait(l->run->rig, &op);
    }
    ox_kafka_call_fini(&l->call);
}

static void producer_send_batch(struct producer *p)
{
    struct ox_kbatch header = ox_kbatch_blank(0);
    struct ox_str plain = {0};
    header.producer_id = p->id;
    header.producer_epoch = 0;
    header.base_sequence = p->end;
    for (int64_t offset = p->end; offset < p->end + p->count; offset++)
        ox_krecord_add(&header, &plain,
                       &(struct ox_krecord){.timestamp = (int64_t)ox_wall_ms(p->line.pause.loop),
                                            .offset_delta = (int32_t)(offset - p->end),
                                            .value = {(const uint8_t *)&offset, sizeof offset}});
    struct ox_buf batch = ox_kbatch_build(&header, ox_span_of_str(&plain));
    int32_t index = (int32_t)(CONTAINER_OF(p, struct partition, producer) - p->line.run->partitions);
    struct oxk_produce_request_partition partition = {index, {&batch, 1}};
    struct oxk_produce_request_topic topic = {.name = TOPIC, .partition_data = &partition, .n_partition_data = 1};
    line_call(&p->line, OX_KAFKA_API_PRODUCE, 11, &(struct oxk_produce_request){NULL, -1, 30000, &topic, 1});
    ox_buf_unref(&batch);
    ox_str_fini(&plain);
}

static void producer_send(struct ox_timer *timer)
{
    struct producer *p = CONTAINER_OF(timer, struct producer, line.pause);
    if (!p->count && p->line.run->phase == PHASE_FAULTS && p->end + BATCH_MAX <= RECORDS_MAX)
        p->count = 1 + (int32_t)rig_roll(p->line.run->rig, BATCH_MAX);
    if (p->id < 0)
        line_call(&p->line, OX_KAFKA_API_INIT_PRODUCER_ID, 4,
                  &(struct oxk_init_producer_id_request){NULL, 0, -1, -1, false, false});
    else if (p->count)
        producer_send_batch(p);
}

static bool producer_take_id(struct producer *p, const struct oxk_init_producer_id_response *response)
{
    p->id = response->error_code ? -1 : response->producer_id;
    return p->id >= 0;
}

static bool producer_take_offset(struct producer *p, const struct oxk_produce_response *response)
{
    int64_t offset = response->responses->partition_responses->base_offset;
    if (response->responses->partition_responses->error_code)
        return false;
    if (offset != p->end)
        rig_violation(p->line.run->rig, "record %d got offset %" PRId64, p->end, offset);
    p->end += p->count;
    p->count = 0;
    return true;
}

static void producer_answered(struct ox_op *op)
{
    struct producer *p = CONTAINER_OF(op, struct producer, line.call.op);
    const void *response = p->line.call.response;
    if (op->err == OX_OK && (p->id < 0 ? producer_take_id(p, response) : producer_take_offset(p, response)))
        ox_timer_start(&p->line.pause, rig_roll(p->line.run->rig, 120 * OX_MS));
    else
        line_move_on(&p->line);
}

void producer_begin(struct producer *p, struct run *run)
{
    p->id = -1;
    line_start(&p->line, run, producer_send, producer_answered);
}
