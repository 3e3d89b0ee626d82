// member.c - a share consumer. It fetches from one broker at a time, and acknowledges where it got the records.
#include <stdio.h>
#include <string.h>

#include "shares_int.h"

#define POISON_EVERY 97 // such records are always released

// ---- membership

static void heartbeat_send(struct kafka_client *c)
{
    struct member *m = CONTAINER_OF(c, struct member, coordinator);
    const char *topic = TOPIC;
    bool joins = m->epoch == 0;
    if (m->knows_coordinator)
        kafka_send(c, OX_KAFKA_API_SHARE_GROUP_HEARTBEAT, 1,
                   &(struct oxk_share_group_heartbeat_request){GROUP, m->id, m->epoch, NULL, joins ? &topic : NULL, joins});
    else
        kafka_find_coordinator(c, GROUP, false);
}

static void heartbeat_take(struct member *m, const struct oxk_share_group_heartbeat_response *response)
{
    const struct oxk_share_group_heartbeat_response_assignment *assignment = response->assignment;
    m->epoch = response->member_epoch;
    if (!assignment)
        return;
    memset(m->is_assigned, 0, sizeof m->is_assigned);
    for (size_t i = 0; assignment->n_topic_partitions && i < assignment->topic_partitions->n_partitions; i++)
        m->is_assigned[assignment->topic_partitions->partitions[i]] = true;
}

static void heartbeat_answered(struct kafka_client *c, int error)
{
    struct member *m = CONTAINER_OF(c, struct member, coordinator);
    if (m->run->phase == PHASE_STOPPING)
        return;
    if (error == OX_KAFKA_UNKNOWN_MEMBER_ID || error == OX_KAFKA_FENCED_MEMBER_EPOCH)
        rig_violation(c->rig, "%s has lost its membership: %d", m->id, error);
    if (error)
        kafka_next_broker(c);
    else if (m->knows_coordinator)
        heartbeat_take(m, KAFKA_RESPONSE(c, share_group_heartbeat));
    else
        c->broker = (size_t)(KAFKA_RESPONSE(c, find_coordinator)->host[1] - '0');
    m->knows_coordinator = !error;
    ox_timer_start(&c->pause, error ? RETRY_NS : 200 * OX_MS);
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
    return m->run->phase == PHASE_FAULTS && rig_roll(m->run->rig, n) == 0;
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
    struct run *run = m->run;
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
    kafka_send(&m->leader, OX_KAFKA_API_SHARE_FETCH, 2, &request);
}

static void member_acknowledge(struct member *m)
{
    struct oxk_share_acknowledge_request_batch batches[PARTITIONS][2 * LOCKS_MAX];
    struct oxk_share_acknowledge_request_partition partitions[PARTITIONS];
    struct oxk_share_acknowledge_request_topic topic = {m->run->topic_id, partitions, 0};
    for (int32_t p = 0; p < PARTITIONS; p++) {
        struct hand *h = &m->hands[p];
        for (size_t i = 0; i < h->count; i++)
            batches[p][i] = (struct oxk_share_acknowledge_request_batch){h->items[i].offset, h->items[i].offset,
                                                                         &h->items[i].verdict, 1};
        if (h->count)
            partitions[topic.n_partitions++] = (struct oxk_share_acknowledge_request_partition){p, batches[p], h->count};
    }
    kafka_send(
        &m->leader, OX_KAFKA_API_SHARE_ACKNOWLEDGE, 2,
        &(struct oxk_share_acknowledge_request){GROUP, m->id, m->session_epochs[m->leader.broker]++, false, &topic, 1});
}

static void member_move_on(struct member *m)
{
    kafka_next_broker(&m->leader);
    ox_timer_start(&m->leader.pause, RETRY_NS);
}

static void member_disconnect(struct member *m)
{
    m->run->events.disconnections++;
    memset(m->hands, 0, sizeof m->hands);
    m->session_epochs[m->leader.broker] = 0;
    kafka_disconnect(&m->leader, &m->disconnect);
    member_move_on(m);
}

static void member_send(struct kafka_client *c)
{
    struct member *m = CONTAINER_OF(c, struct member, leader);
    struct rig *r = m->run->rig;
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

// Returns whether the member stays with this broker.
static bool member_take_fetch(struct member *m, const struct oxk_share_fetch_response *response)
{
    bool stays = !response->error_code;
    for (size_t i = 0; response->n_responses && i < response->responses->n_partitions; i++) {
        const struct oxk_share_fetch_response_partition *p = &response->responses->partitions[i];
        oracle_acknowledged(m, p->partition_index, p->acknowledge_error_code);
        oracle_delivered(m, p);
        stays &= !p->error_code;
    }
    return stays || member_has_records(m);
}

// Likewise.
static bool member_take_acknowledge(struct member *m, const struct oxk_share_acknowledge_response *response)
{
    for (size_t i = 0; response->n_responses && i < response->responses->n_partitions; i++)
        oracle_acknowledged(m, response->responses->partitions[i].partition_index,
                            response->responses->partitions[i].error_code);
    return !response->error_code;
}

static void member_answered(struct kafka_client *c, int error)
{
    struct member *m = CONTAINER_OF(c, struct member, leader);
    const void *response = c->call.response;
    bool fetched = c->call.key == OX_KAFKA_API_SHARE_FETCH;
    if (m->run->phase == PHASE_STOPPING)
        return;
    if (!response && fetched)
        oracle_fetch_lost(m);
    if (error)
        member_lose_session(m);
    if (!response || !(fetched ? member_take_fetch(m, response) : member_take_acknowledge(m, response)))
        member_move_on(m);
    else
        ox_timer_start(&c->pause, rig_roll(c->rig, member_has_records(m) && member_fails(m, 25) ? 2 * LOCK_NS : 50 * OX_MS));
}

void member_begin(struct member *m, struct run *run)
{
    snprintf(m->id, sizeof m->id, "m%c", (char)('0' + (m - run->members)));
    m->run = run;
    m->coordinator = (struct kafka_client){.act = heartbeat_send, .answered = heartbeat_answered};
    m->leader = (struct kafka_client){.act = member_send, .answered = member_answered};
    kafka_open(&m->coordinator, run->rig, TIMEOUT_NS);
    kafka_open(&m->leader, run->rig, 20 * OX_SEC); // longer than the faults last, so no fetch is served after its timeout
    ox_op_init(&m->disconnect, m->leader.pause.loop, ox_sim_done, "shares.disconnect");
}
