// each.c - a sequence for each item of a request.
#include "kafka/server/each.h"

#define STEPS_AT_ONCE 1000u // work that needs no I/O would otherwise all run in one loop iteration

bool ox_kafka_each_pauses(struct ox_kafka_each *each)
{
    if (++each->unpaused % STEPS_AT_ONCE)
        return false;
    ox_seq_suspend(&each->seq, NULL, OX_MS);
    return true;
}

static ox_step each_begin(struct ox_seq *s)
{
    struct ox_kafka_each *each = ox_kafka_each_state(s);
    if (ox_kafka_each_pauses(each))
        return OX_WAIT(s, each_begin);
    each->r->disconnect |= each->r->server->stopping && each->at < each->count;
    each->dropped = each->r->disconnect || each->r->answered;
    return each->at == each->count || each->dropped ? OX_FINISH(s, OX_OK) : each->first(s);
}

static void each_done(struct ox_seq *s, enum ox_err err)
{
    struct ox_kafka_each *each = ox_kafka_each_state(s);
    if (each->release && (each->dropped || each->at == each->count))
        each->release(each);
    if (each->dropped) {
        ox_kafka_reply(each->r);
    } else if (each->at == each->count) {
        each->all_done(each->r);
    } else {
        if (each->item_done)
            each->item_done(each, err);
        each->at++;
        ox_seq_start(s, each->r->loop, each->r->api->name, each_begin, each_done);
    }
}

void *ox_kafka_each(struct ox_kafka_request *r, size_t size, size_t count, ox_step_fn first)
{
    struct ox_kafka_each *each = r->state = ox_kafka_alloc(r, 1, size);
    *each = (struct ox_kafka_each){.r = r, .all_done = ox_kafka_reply, .count = count, .first = first};
    ox_seq_start(&each->seq, r->loop, r->api->name, each_begin, each_done);
    return each;
}
