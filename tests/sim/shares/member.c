// member.c - a share consumer. It fetches from one broker at a time, and acknowledges where it got the records.
#include <stdio.h>
#include <string.h>

#include "shares_int.h"

#define POISON_EVERY 97 // such records are always released

// ---- membership

static void heartbeat_send(struct ox_timer *timer)
{
    struct member *m = CONTAINER_OF(timer, struct member, coordinator.pause);
    const char *topic = TOPIC;
    bool joins = m->epoch == 0;
    if (m->knows_coordinator)
        line_call(&m->coordinator, OX_KAFKA_API_SHARE_GROUP_HEARTBEAT, 1,
                  &(struct oxk_share_group_heartbeat_request){GROUP, m->id, m->epoch, NULL, joins ? &topic : NULL, joins});
    else
        line_call(&m->coordinator, OX_KAFKA_API_FIND_COORDINATOR, 3, &(struct oxk_find_coordinator_request){.key = GROUP});
}

static bool heartbeat_take_coordinator(struct member *m, const struct oxk_find_coordinator_response *response)
{
    if (!response->error_code)
        m->coordinator.broker = (size_t)(response->host[1] - '0');
    return !response->error_code;
}

static bool heartbeat_take(struct member *m, const struct oxk_share_group_heartbeat_response *response)
{
    const struct oxk_share_group_heartbeat_response_assignment *assignment = response->assignment;
    if (response->error_code == OX_KAFKA_UNKNOWN_MEMBER_ID || response->error_code == OX_KAFKA_FENCED_MEMBER_EPOCH)
        rig_violation(m->coordinator.run->rig, "%s has lost its membership: %d", m->id, response->error_code);
    if (response->error_code)
        return false;
    m->epoch = response->member_epoch;
    if (!assignment)
        return true;
    memset(m->is_assigned, 0, sizeof m->is_assigned);
    for (size_t i = 0; assignment->n_topic_partitions && i < assignment->topic_partitions->n_partitions; i++)
        m->is_assigned[assignment->topic_partitions->partitions[i]] = true;
    return true;
}

static void heartbeat_answered(struct ox_op *op)
{
    struct member *m = CONTAINER_OF(op, struct member, coordinator.call.op);
    const void *response = m->coordinator.call.response;
    if (m->coordinator.run->phase == PHASE_STOPPING)
        return;
    m->knows_coordinator = op->err == OX_OK &&
                           (m->knows_coordinator ? heartbeat_take(m, response) : heartbeat_take_coordinator(m, response));
    if (m->knows_coordinator)
        ox_timer_start(&m->coordinator.pause, 200 * OX_MS);
    else
        line_move_on(&m->coordinator);
}

// ---- requests

static bool member_has_records(const struct member *m)
{
    for (size_t p = 0; p < PARTITIONS; p++)
        if (m->hands[p].count)
            return true;
    return false;
}

// True once in n times, until the faults end.
static bool member_fails(const struct member *m, size_t n)
{
    return m->leader.run->phase == PHASE_FAULTS && rig_roll(m->leader.run->rig, n) == 0;
}

static void member_decide(struct member *m, int32_t partition)
{
    struct hand *h = &m->hands[partition];
    for (struct delivery *d = h->items; d < h->items + h->count; d++)
        if (d->offset % POISON_EVERY == 0 || member_fails(m, 10))
            d->verdict = RELEASE;
        else
            d->verdict = member_fails(m, 20) ? REJECT : ACCEPT;
    oracle_acknowledging(m, partition);
}

static void member_fetch(struct member *m)
{
    struct run *run = m->leader.run;
    struct oxk_share_fetch_request_batch batches[PARTITIONS][2 * LOCKS_MAX];
    struct oxk_share_fetch_request_partition partitions[PARTITIONS];
    struct oxk_share_fetch_request_topic topic = {run->topic_id, partitions, 0};
    struct oxk_share_fetch_request_forgotten forgotten = {run->topic_id, (int32_t[PARTITIONS]){0}, 0};
    for (int32_t p = 0; p < PARTITIONS; p++) {
        struct hand *h = &m->hands[p];
        for (size_t i = 0; i < h->count; i++)
            batches[p][i] =
                (struct oxk_share_fetch_request_batch){h->items[i].offset, h->items[i].offset, &h->items[i].verdict, 1};
        if (m->is_assigned[p] || h->count)
            partitions[topic.n_partitions++] = (struct oxk_share_fetch_request_partition){p, batches[p], h->count};
        if (!m->is_assigned[p])
            forgotten.partitions[forgotten.n_partitions++] = p;
    }
    struct oxk_share_fetch_request request = {GROUP,
                                              m->id,
                                              m->session_epochs[m->leader.broker]++,
                                              .max_wait_ms = 200,
                                              .min_bytes = 1,
                                              .max_bytes = 1 << 20,
                                              .topics = &topic,
                                              .n_topics = 1,
                                              .forgotten_topics_data = &forgotten,
                                              .n_forgotten_topics_data = 1};
    request.max_records = 1 + (int32_t)rig_roll(run->rig, 40);
    request.share_acquire_mode = (int8_t)rig_roll(run->rig, 2);
    line_call(&m->leader, OX_KAFKA_API_SHARE_FETCH, 2, &request);
}

static void member_acknowledge(struct member *m)
{
    struct oxk_share_acknowledge_request_batch batches[PARTITIONS][2 * LOCKS_MAX];
    struct oxk_share_acknowledge_request_partition partitions[PARTITIONS];
    struct oxk_share_acknowledge_request_topic topic = {m->leader.run->topic_id, partitions, 0};
    for (int32_t p = 0; p < PARTITIONS; p++) {
        struct hand *h = &m->hands[p];
        for (size_t i = 0; i < h->count; i++)
            batches[p][i] = (struct oxk_share_acknowledge_request_batch){h->items[i].offset, h->items[i].offset,
                                                                         &h->items[i].verdict, 1};
        if (h->count)
            partitions[topic.n_partitions++] = (struct oxk_share_acknowledge_request_partition){p, batches[p], h->count};
    }
    line_call(&m->leader, OX_KAFKA_API_SHARE_ACKNOWLEDGE, 2,
              &(struct oxk_share_acknowledge_request){GROUP, m->id, m->session_epochs[m->leader.broker]++, false, &topic, 1});
}

static void member_disconnect(struct member *m)
{
    struct line *l = &m->leader;
    l->run->events.disconnections++;
    memset(m->hands, 0, sizeof m->hands);
    m->session_epochs[l->broker] = 0;
    ox_kafka_client_close(l->clients[l->broker], &m->disconnect);
    l->clients[l->broker] = NULL;
    line_move_on(l);
}

static void member_send(struct ox_timer *timer)
{
    struct member *m = CONTAINER_OF(timer, struct member, leader.pause);
    struct rig *r = m->leader.run->rig;
    if (member_has_records(m) && !ox_op_pending(&m->disconnect) && member_fails(m, 30)) {
        member_disconnect(m);
        return;
    }
    for (int32_t p = 0; p < PARTITIONS; p++) {
        if (m->hands[p].is_refunded && rig_roll(r, 2)) // like a client that has learnt of the new leader
            m->hands[p].count = 0;
        member_decide(m, p);
    }
    if (member_has_records(m) && rig_roll(r, 2))
        member_acknowledge(m);
    else
        member_fetch(m);
}

// ---- responses

static void member_lose_session(struct member *m)
{
    m->session_epochs[m->leader.broker] = 0;
    for (int32_t p = 0; p < PARTITIONS; p++)
        oracle_acknowledged(m, p, -1);
}

// Both return whether the member stays with this broker.
static bool member_take_fetch(struct member *m, const struct oxk_share_fetch_response *response)
{
    bool stays = !response->error_code;
    if (response->error_code)
        member_lose_session(m);
    for (size_t i = 0; response->n_responses && i < response->responses->n_partitions; i++) {
        const struct oxk_share_fetch_response_partition *p = &response->responses->partitions[i];
        oracle_acknowledged(m, p->partition_index, p->acknowledge_error_code);
        oracle_delivered(m, p);
        stays &= !p->error_code;
    }
    return stays || member_has_records(m);
}

static bool member_take_acknowledge(struct member *m, const struct oxk_share_acknowledge_response *response)
{
    if (response->error_code)
        member_lose_session(m);
    for (size_t i = 0; response->n_responses && i < response->responses->n_partitions; i++)
        oracle_acknowledged(m, response->responses->partitions[i].partition_index,
                            response->responses->partitions[i].error_code);
    return !response->error_code;
}

static void member_answered(struct ox_op *op)
{
    struct member *m = CONTAINER_OF(op, struct member, leader.call.op);
    struct line *l = &m->leader;
    bool fetched = l->call.key == OX_KAFKA_API_SHARE_FETCH;
    if (l->run->phase == PHASE_STOPPING)
        return;
    if (op->err && fetched)
        oracle_fetch_lost(m);
    if (op->err)
        member_lose_session(m);
    if (op->err || !(fetched ? member_take_fetch(m, l->call.response) : member_take_acknowledge(m, l->call.response)))
        line_move_on(l);
    else
        ox_timer_start(&l->pause,
                       rig_roll(l->run->rig, member_has_records(m) && member_fails(m, 25) ? 2 * LOCK_NS : 50 * OX_MS));
}

void member_begin(struct member *m, struct run *run)
{
    snprintf(m->id, sizeof m->id, "m%c", (char)('0' + (m - run->members)));
    line_start(&m->coordinator, run, heartbeat_send, heartbeat_answered);
    line_start(&m->leader, run, member_send, member_answered);
    m->leader.call.timeout_ns = 20 * OX_SEC; // longer than the faults last, so no fetch is served after its timeout
    ox_op_init(&m->disconnect, m->leader.pause.loop, ox_sim_done, "shares.disconnect");
}
