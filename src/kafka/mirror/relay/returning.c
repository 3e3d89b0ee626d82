// returning.c - what a demotion does to the groups and transactional ids that go back to the source.
//
// Kafka can import neither members nor transactional ids. So members give up their partitions, which makes them commit,
// and their next request waits for the outcome. Transactional producers end their transaction, and are then fenced.
#include <string.h>

#include "kafka/groups/membership/consumer.h"
#include "kafka/mirror/relay/request.h"

#define REVOKING_HEARTBEAT_MS 500
#define STREAMS_PROTOCOL "stream"

// PROMOTION_NONE unless a demotion that may still be committed includes the group.
static enum promotion_step returning_step(const struct relay *v)
{
    struct home home = link_find_group(v->all, v->group->group_id);
    enum promotion_step step = home.entry && home.entry->demoting ? home.mirror->plan.homes.promotion.step : PROMOTION_NONE;
    return step == DEMOTION_UNDOING ? PROMOTION_NONE : step;
}

// Kafka Streams keeps its tasks while it waits to join, but commits nothing, so its transaction would never end.
static bool group_is_asked(const struct group *g)
{
    return g && strcmp(g->r.protocol, STREAMS_PROTOCOL) != 0;
}

// The target stays, so the member gets its partitions back if the demotion is undone.
static void member_revoke_all(struct ox_arena *arena, struct member *m)
{
    struct oxk_member_record next = *m->r;
    next.revoking = set_minus(arena, next.revoking, next.assigned);
    for (size_t i = 0; i < next.assigned.n_items; i++)
        set_add(arena, &next.revoking, next.assigned.items[i]);
    set_sort(&next.revoking);
    next.assigned.n_items = 0;
    member_touch(member_store(m->group, &next));
}

static void returning_look_at_beat(struct relay *v, const struct group *g)
{
    const struct oxk_consumer_group_heartbeat_request *request = v->r->body;
    struct member *m = member_find(g, request->member_id);
    bool is_current = m && !member_is_classic(m) && request->member_epoch > 0 && m->r->epoch == request->member_epoch;
    bool has_let_go = is_current && !m->r->assigned.n_items &&
                      (!m->r->revoking.n_items || (request->topic_partitions && !request->n_topic_partitions));
    if (request->member_epoch == EPOCH_JOIN || has_let_go) {
        v->released = request->member_id;
    } else if (is_current) {
        member_revoke_all(&v->r->arena, m);
        v->revokes = true;
    }
}

void returning_look(struct relay *v, const struct group *g)
{
    v->revokes = false;
    v->released = NULL;
    if (!group_is_asked(g) || !returning_step(v))
        return;
    if (v->api->key == OX_KAFKA_API_JOIN_GROUP)
        v->released = ((const struct oxk_join_group_request *)v->r->body)->member_id;
    else if (v->api->key == OX_KAFKA_API_CONSUMER_GROUP_HEARTBEAT)
        returning_look_at_beat(v, g);
    else
        v->revokes = v->api->key == OX_KAFKA_API_HEARTBEAT;
}

enum ox_kafka_error returning_revoke(struct relay *v)
{
    if (v->api->key == OX_KAFKA_API_HEARTBEAT)
        return OX_KAFKA_REBALANCE_IN_PROGRESS;
    const struct oxk_consumer_group_heartbeat_request *request = v->r->body;
    struct oxk_consumer_group_heartbeat_response *response = v->r->response;
    response->member_id = request->member_id;
    response->member_epoch = request->member_epoch;
    response->heartbeat_interval_ms = REVOKING_HEARTBEAT_MS;
    response->assignment = ox_kafka_alloc(v->r, 1, sizeof *response->assignment);
    return OX_KAFKA_NONE;
}

// A group that began to use a topic now would be missed, and keep its offsets here.
static bool returning_is_late(const struct relay *v)
{
    OX_MAP_EACH_OF(&v->all->mirrors, const struct mirror, node, mirror)
        OX_MAP_EACH_OF(&v->named, const struct note, node, named) {
            const struct planned_topic *t = plan_find(&mirror->plan, named->name);
            if (t && t->state == TOPIC_DEMOTING && mirror->plan.homes.promotion.step != DEMOTION_UNDOING &&
                plan_filters_group(&mirror->plan.filters, v->group->group_id))
                return true;
        }
    return false;
}

bool returning_is_held(const struct relay *v)
{
    enum promotion_step step = returning_step(v);
    return step ? step == DEMOTION_WRITES || v->released : returning_is_late(v);
}

bool relays_have_released(const struct ox_mirrors *m, const struct group *g)
{
    OX_CLEANUP(notes_fini)
    struct ox_map released = {0};
    if (!group_is_asked(g) || group_size(g) == 0)
        return true;
    OX_LIST_EACH_OF(&m->relays->active, const struct relay, link, v)
        if (v->released && strcmp(v->group->group_id, g->r.group_id) == 0)
            notes_add(&released, v->released, "");
    OX_MAP_EACH_OF(&g->members, const struct member, by_id, member)
        if (!member->waiting && member->r->epoch != EPOCH_AWAY && !notes_last(&released, member->id))
            return false;
    return true;
}

// ---- transactional ids

bool returning_may_include(const struct ox_mirrors *m, const char *id)
{
    OX_MAP_EACH_OF(&m->mirrors, const struct mirror, node, mirror)
        if (mirror->plan.may_demote && homes_find_pattern(&mirror->plan.homes, id))
            return true;
    return false;
}

enum ox_kafka_error returning_check_transaction(const struct ox_kafka *k, const char *id)
{
    OX_MAP_EACH_OF(&k->mirrors->mirrors, const struct mirror, node, mirror) {
        const struct relayed *pattern = homes_find_pattern(&mirror->plan.homes, id);
        enum promotion_step step = mirror->plan.homes.promotion.step;
        if (pattern && pattern->demoting && step >= DEMOTION_TRANSACTIONS)
            return OX_KAFKA_CONCURRENT_TRANSACTIONS;
        if (!pattern || !homes_have_returned(&mirror->plan, id))
            continue;
        if (!pattern->promoting)
            return OX_KAFKA_PRODUCER_FENCED;
        if (step != PROMOTION_COMMITTED) // the topics are writable before the plan shows the end of the next promotion
            return OX_KAFKA_CONCURRENT_TRANSACTIONS;
    }
    return OX_KAFKA_NONE;
}
