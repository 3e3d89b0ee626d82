// topic_round.c - visiting all topics, a few in a turn.
#include "broker/core/topic_round.h"

#include "broker/core/topic.h"

#define ROUND_TOPICS_A_TURN 128u
#define ROUND_PAUSE_NS OX_MS     // until the next batch
#define ROUND_OPERATIONS_MAX 16u // of one round, under way at once

void topic_scan_begin(struct ox_shard *sh, struct topic_scan *scan)
{
    scan->next = ox_map_first(&sh->topics);
    if (scan->next)
        ox_list_push_back(&sh->scans, &scan->link);
}

struct ox_topic *topic_scan_take(struct topic_scan *scan)
{
    struct ox_topic *t = CONTAINER_OF(scan->next, struct ox_topic, by_name);
    scan->next = ox_map_next(scan->next);
    if (!scan->next)
        ox_list_remove(&t->shard->scans, &scan->link);
    return t;
}

void topic_scan_end(struct ox_shard *sh, struct topic_scan *scan)
{
    if (scan->next)
        ox_list_remove(&sh->scans, &scan->link);
    scan->next = NULL;
}

void topic_scans_pass(struct ox_shard *sh, const struct ox_topic *t)
{
    OX_LIST_EACH_OF(&sh->scans, struct topic_scan, link, scan)
        if (scan->next == &t->by_name)
            topic_scan_take(scan);
}

// While too many operations are under way, the timer stays off until topic_round_idle.
static void round_continue(struct topic_round *r)
{
    if (r->scanning && r->running < ROUND_OPERATIONS_MAX)
        ox_timer_start(&r->timer, ROUND_PAUSE_NS);
    else if (!r->scanning && r->interval_ns)
        ox_timer_start(&r->timer, r->interval_ns);
}

static void round_go(struct ox_timer *timer)
{
    struct topic_round *r = CONTAINER_OF(timer, struct topic_round, timer);
    if (!r->scanning) {
        r->scanning = true;
        topic_scan_begin(r->shard, &r->scan);
        if (r->begin)
            r->begin(r);
    }
    unsigned batch = r->batch ? r->batch : ROUND_TOPICS_A_TURN;
    for (unsigned n = 0; r->scan.next && n < batch && r->running < ROUND_OPERATIONS_MAX; n++)
        r->visit(r, topic_scan_take(&r->scan));
    r->scanning = r->scan.next != NULL;
    round_continue(r);
    if (!r->scanning && r->over)
        r->over(r);
}

static void round_schedule(struct topic_round *r, uint64_t delay_ns)
{
    ox_timer_stop(&r->timer);
    ox_timer_init(&r->timer, r->shard->loop, round_go);
    ox_timer_start(&r->timer, delay_ns);
}

void topic_round_start(struct topic_round *r)
{
    topic_scan_end(r->shard, &r->scan);
    r->scanning = false;
    round_schedule(r, 0);
}

void topic_round_stop(struct topic_round *r)
{
    r->interval_ns = 0;
    ox_timer_stop(&r->timer);
    topic_scan_end(r->shard, &r->scan);
    r->scanning = false;
}

void topic_round_every(struct topic_round *r, uint64_t interval_ns)
{
    if (!interval_ns)
        topic_round_stop(r);
    else if (interval_ns != r->interval_ns && !r->scanning)
        round_schedule(r, interval_ns);
    r->interval_ns = interval_ns;
}

void topic_round_busy(struct topic_round *r)
{
    r->running++;
    shard_work_begin(r->shard);
}

void topic_round_idle(struct topic_round *r)
{
    OX_ASSERT(r->running > 0);
    r->running--;
    if (!ox_timer_started(&r->timer))
        round_continue(r);
    shard_work_end(r->shard);
}
