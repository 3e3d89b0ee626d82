// each.c - a sequence for each item of a request.
//
// An item runs in a lane, which is one instance of the handler's state. It begins with the full weight, so the next item
// waits until it ends or lowers its weight. The last sequence has no item, and ends the request.
#include "kafka/server/each.h"

#include "kafka/server/pacing.h"

#define STEPS_AT_ONCE 1000u // work that needs no I/O would otherwise all run in one loop iteration

struct kafka_each_run {
    struct ox_kafka_each *lanes; // the first is r->state
    size_t lane_bytes;
    ox_step_fn first;
    size_t count, next; // items
    bool *finished;     // of each item
    size_t weight;      // of the running items
    size_t unpaused;    // calls of ox_kafka_each_pauses
};

static void each_advance(struct kafka_each_run *run);

bool ox_kafka_each_pauses(struct ox_kafka_each *each)
{
    if (++each->run->unpaused % STEPS_AT_ONCE)
        return false;
    ox_seq_suspend(&each->seq, NULL, OX_MS);
    return true;
}

static ox_step each_begin(struct ox_seq *s)
{
    struct ox_kafka_each *each = ox_kafka_each_state(s);
    if (ox_kafka_each_pauses(each))
        return OX_WAIT(s, each_begin);
    each->r->disconnect |= each->r->server->stopping && each->at < each->run->count;
    each->dropped = each->r->disconnect || each->r->answered;
    return each->at == each->run->count || each->dropped ? OX_FINISH(s, OX_OK) : each->run->first(s);
}

static void each_end(struct kafka_each_run *run, bool dropped)
{
    OX_ASSERT(run->lanes && run->weight == 0);
    for (struct ox_kafka_each *lane = run->lanes; lane; lane = lane->next_lane)
        if (lane->release)
            lane->release(lane);
    (dropped ? ox_kafka_reply : run->lanes->all_done)(run->lanes->r);
}

static void each_done(struct ox_seq *s, enum ox_err err)
{
    struct ox_kafka_each *each = ox_kafka_each_state(s);
    struct kafka_each_run *run = each->run;
    run->weight -= each->weight;
    each->weight = 0;
    if (!each->dropped && each->at < run->count) {
        if (run->lanes->item_done)
            run->lanes->item_done(each, err);
        run->finished[each->at] = true;
        each_advance(run);
    } else if (run->weight == 0) {
        each_end(run, each->dropped);
    }
}

static struct ox_kafka_each *each_new_lane(struct ox_kafka_request *r, struct kafka_each_run *run)
{
    struct ox_kafka_each *lane = ox_kafka_alloc(r, 1, run->lane_bytes);
    *lane = (struct ox_kafka_each){.r = r, .all_done = ox_kafka_reply, .run = run};
    return lane;
}

static void each_advance(struct kafka_each_run *run)
{
    if (run->next == run->count ? run->weight > 0 : run->weight >= OX_KAFKA_EACH_WEIGHT_MAX)
        return;
    struct ox_kafka_each *lane = run->lanes;
    for (; lane->weight; lane = lane->next_lane)
        if (!lane->next_lane)
            lane->next_lane = each_new_lane(lane->r, run);
    lane->at = run->next;
    run->next += run->next < run->count;
    lane->weight = OX_KAFKA_EACH_WEIGHT_MAX;
    run->weight += lane->weight;
    ox_seq_start(&lane->seq, lane->r->loop, lane->r->api->name, each_begin, each_done);
}

void ox_kafka_each_overlap(struct ox_kafka_each *each, size_t weight)
{
    OX_ASSERT(weight > 0 && each->weight > 0);
    each->run->weight -= each->weight;
    each->weight = OX_MIN(weight, each->weight);
    each->run->weight += each->weight;
    each_advance(each->run);
}

bool ox_kafka_each_finished(const struct ox_kafka_each *each, size_t item)
{
    OX_ASSERT(item < each->run->count);
    return each->run->finished[item];
}

void *ox_kafka_each(struct ox_kafka_request *r, size_t size, size_t count, ox_step_fn first)
{
    struct kafka_each_run *run = ox_kafka_alloc(r, 1, sizeof *run);
    *run = (struct kafka_each_run){.lane_bytes = size, .first = first, .count = count};
    run->finished = ox_kafka_alloc(r, count, sizeof *run->finished);
    ox_kafka_spend(r, OX_MIN(count, STEPS_AT_ONCE));
    r->state = run->lanes = each_new_lane(r, run);
    each_advance(run);
    return run->lanes;
}
