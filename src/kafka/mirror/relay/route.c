// route.c - finds and remembers the source's coordinators, and lends each call a lane.
#include "kafka/mirror/relay/route.h"

#include <stdio.h>

#define SHARED_LANES 16u
#define COORDINATORS_MAX 100000u // remembered for one mirror

static struct routed_call *routed_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct routed_call, seq);
}

static char *routed_dup_name(const struct routed_call *c)
{
    return ox_asprintf("%d %s", c->transactional, c->key);
}

static void route_forget(const struct routed_call *c)
{
    struct mirror *mirror = registry_find(c->all, c->mirror);
    if (mirror)
        notes_fini(&mirror->coordinators);
}

void route_note_error(const struct routed_call *routed, int16_t error)
{
    if (error == OX_KAFKA_NOT_COORDINATOR || error == OX_KAFKA_COORDINATOR_NOT_AVAILABLE)
        route_forget(routed);
}

static ox_step route_fail(struct routed_call *c, enum ox_err err, const char *why)
{
    snprintf(c->call.why, sizeof c->call.why, "%s", why);
    return OX_FINISH(&c->seq, err);
}

static ox_step route_send(struct ox_seq *s)
{
    struct routed_call *c = routed_of(s);
    ox_seq_bind(s, &c->call.op, "mirror.relay.call");
    ox_source_call(c->source, &c->call, c->request);
    if (c->queued)
        c->queued(c);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step route_found(struct ox_seq *s)
{
    struct routed_call *c = routed_of(s);
    const struct oxk_find_coordinator_response *response = c->lookup.call.response;
    struct mirror *mirror = registry_find(c->all, c->mirror);
    if (s->err)
        return route_fail(c, s->err, c->lookup.why);
    if (response->error_code)
        return route_fail(c, OX_E_NOT_FOUND, ox_kafka_error_name(response->error_code));
    OX_CLEANUP(ox_free_ptr)
    char *name = routed_dup_name(c), *node = ox_asprintf("%d", response->node_id);
    if (mirror && ox_map_count(&mirror->coordinators) >= COORDINATORS_MAX)
        route_forget(c);
    if (mirror)
        notes_add(&mirror->coordinators, name, node);
    c->call.node = response->node_id;
    return OX_GOTO(s, route_send);
}

static ox_step route_find(struct ox_seq *s)
{
    struct routed_call *c = routed_of(s);
    if (s->err)
        return route_fail(c, s->err, c->lookup.why);
    c->find = (struct oxk_find_coordinator_request){.key = c->key, .key_type = (int8_t)c->transactional};
    c->lookup.key = OX_KAFKA_API_FIND_COORDINATOR;
    c->lookup.version_min = 1;
    c->lookup.version_max = 3;
    ox_seq_bind(s, &c->lookup.op, "mirror.relay.coordinator");
    ox_source_call(c->source, &c->lookup, &c->find);
    return OX_WAIT(s, route_found);
}

// Metadata comes first, because it checks the cluster's id and tells the addresses of the brokers.
static ox_step route_start(struct ox_seq *s)
{
    struct routed_call *c = routed_of(s);
    const struct mirror *mirror = registry_find(c->all, c->mirror);
    if (!mirror || !mirror->source)
        return route_fail(c, OX_E_NOT_FOUND, "this broker has no connection to the source");
    OX_CLEANUP(ox_free_ptr)
    char *name = routed_dup_name(c);
    const char *known = notes_last(&mirror->coordinators, name);
    int64_t node;
    c->source = ox_source_ref(mirror->source);
    if (known && ox_parse_i64(known, 0, INT32_MAX, &node) == OX_OK) {
        c->call.node = (int32_t)node;
        return OX_GOTO(s, route_send);
    }
    c->lookup.lane = c->call.lane;
    ox_seq_bind(s, &c->lookup.op, "mirror.relay.brokers");
    ox_source_list_brokers(c->source, &c->lookup);
    return OX_WAIT(s, route_find);
}

static void route_done(struct ox_seq *s)
{
    struct routed_call *c = routed_of(s);
    if (s->err && s->err != OX_E_UNSUPPORTED && s->err != OX_E_CANCELED)
        route_forget(c);
    route_release_lane(c->all->relays, c->call.lane);
    ox_kafka_call_fini(&c->lookup.call);
    ox_source_unref(c->source);
    c->source = NULL;
}

unsigned route_take_lane(struct relays *all, bool alone)
{
    size_t lane = alone ? SHARED_LANES : 0;
    while (alone && lane < all->n_lanes && all->lanes[lane])
        lane++;
    while (all->n_lanes <= OX_MAX(lane, SHARED_LANES))
        *OX_APPEND(all->lanes, all->n_lanes, all->lanes_cap) = 0;
    for (size_t i = 0; !alone && i < SHARED_LANES; i++)
        lane = all->lanes[i] < all->lanes[lane] ? i : lane;
    all->lanes[lane]++;
    return LANE_RELAY + (unsigned)lane;
}

void route_release_lane(struct relays *all, unsigned lane)
{
    all->lanes[lane - LANE_RELAY]--;
}

void route_call(struct ox_mirrors *m, struct routed_call *routed)
{
    if (routed->lane)
        m->relays->lanes[routed->lane - LANE_RELAY]++;
    routed->all = m;
    routed->call.lane = routed->lane ? routed->lane : route_take_lane(m->relays, routed->alone);
    ox_seq_start_op(&routed->seq, m->loop, &routed->op, "mirror.route", route_start, route_done);
}
