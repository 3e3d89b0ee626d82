// ownership.c - the pass that runs the protocol after every change, the leader election, leaving and closing.
#include "move/ownership/guest/guests.h"
#include "move/ownership/run/enrol.h"

static void election_advance(struct ox_ownership *o)
{
    if (o->leader || o->suspended || o->phase >= OWNERSHIP_LEAVING || !write_slot_ready(o, &o->candidacy))
        return;
    json_auto_t *json =
        json_pack("{s:s, s:s}", "brokerId", o->self, "serviceUrl", ox_owners_self(&o->shard->owners).web_url);
    struct ox_meta_step put = {
        .kind = OX_META_PUT, .value = ox_json_encode(json, 0), .expected = OX_META_ABSENT, .flags = OX_META_EPHEMERAL};
    struct view_write *w = view_write_new(o, &o->election, "", &o->candidacy);
    view_write_add(w, put, "%s", o->election.path);
    view_write_commit(w, NULL, NULL);
}

static void namespace_advance(struct channel_ns *ns)
{
    struct ox_ownership *o = ns->ownership;
    if (ns->users || ns->seq.active || !ox_list_empty(&ns->bundles) || guest_record_claim(&o->guest.record, ns->name)) {
        layout_advance(ns);
        return;
    }
    if (o->leads && !o->guest.active && ns->had_records && ns->err == OX_E_NAMESPACE_NOT_FOUND) {
        struct view_write *w = view_write_new(o, &o->channel, ns->key, NULL);
        view_write_add(w, (struct ox_meta_step){.kind = OX_META_DELETE, .expected = OX_META_ANY}, CHANNEL_PATH "/%s",
                       ns->key);
        view_write_commit(w, NULL, NULL);
    }
    channel_ns_free(ns);
}

// The last broker keeps its records, and serves the bundles again as soon as it restarts. The last guest gives
// them back.
static void leave_advance(struct ox_ownership *o, size_t unsettled, bool storing)
{
    const struct member *self = members_find(o, o->self);
    bool unmarked = self && !self->view.drained && (ox_map_count(&o->members) > 1 || o->guest.active);
    bool able = !o->suspended && !o->loop->dead && o->config.meta->session == OX_META_CONNECTED;
    if (able && (unmarked || unsettled || storing) && !ownership_due(o, o->leave_by_ns)) {
        if (unmarked && write_slot_ready(o, &o->leave_mark))
            view_write_commit(drain_write_mark(o, self, true, &o->leave_mark), NULL, NULL);
        return;
    }
    if (unsettled)
        ox_warn(o->log, "ownership.drain.incomplete", "bundles=%zu hint=" OX_LOG_Q, unsettled,
                "other brokers take them over once this one has stopped");
    o->phase = OWNERSHIP_LEFT;
    ownership_wake(o);
}

static void pass_run(struct ox_ownership *o)
{
    guest_advance(o);
    links_advance(o);
    size_t unsettled = bundles_advance(o, o->guest.active ? guest_bundle_advance : bundle_advance);
    lookups_advance(o);
    requests_advance(o);
    if (o->shard)
        ox_shard_notify(o->shard);
    bool storing = o->history && history_advance(o, unsettled > 0);
    ox_free(o->candidates);
    o->candidates = NULL;
    if (o->phase != OWNERSHIP_LEFT)
        OX_MAP_EACH_OF(&o->namespaces, struct channel_ns, by_name, ns)
            namespace_advance(ns);
    if (o->phase == OWNERSHIP_LEAVING) {
        leave_advance(o, unsettled, storing);
    } else if (o->leaving && !unsettled) {
        ox_op_finish(o->leaving, OX_OK);
        o->leaving = NULL;
    }
}

static void close_finish(struct ox_ownership *o)
{
    ox_op_finish(o->closing, OX_OK);
    guest_gauges_close(o);
    history_close(o);
    links_close(o);
    lease_close(o);
    ownership_view_fini(o);
    ox_free(o);
}

// After its drain, a broker serves the bundles that it still has until its shard stops.
static bool pass_needs_lease(const struct ox_ownership *o)
{
    if (o->phase != OWNERSHIP_LEFT)
        return o->phase != OWNERSHIP_OPEN;
    return o->has_served && !o->suspended && !o->closing && o->shard->state == OX_SHARD_RUNNING;
}

static void pass_fired(struct ox_timer *timer)
{
    struct ox_ownership *o = CONTAINER_OF(timer, struct ox_ownership, pass);
    if (pass_needs_lease(o)) {
        lease_advance(o);
        election_advance(o);
    }
    if (o->enrolment)
        enrolment_advance(o);
    if (o->phase >= OWNERSHIP_SERVING)
        pass_run(o);
    if (o->closing && !o->jobs && !o->probes)
        close_finish(o);
}

struct ox_ownership *ox_ownership_new(const struct ox_ownership_config *config)
{
    struct ox_ownership *o = ox_malloc(sizeof *o);
    o->config = *config;
    o->loop = config->meta->loop;
    o->log = config->log;
    ox_list_init(&o->lookups);
    ox_list_init(&o->requests);
    ox_list_init(&o->takeover.queue);
    ox_timer_init(&o->pass, o->loop, pass_fired);
    ownership_view_init(o);
    lease_open(o);
    return o;
}

void ox_ownership_serve(struct ox_ownership *o)
{
    OX_ASSERT(o->phase == OWNERSHIP_JOINED);
    o->phase = OWNERSHIP_SERVING;
    o->has_served = true;
    ownership_wake(o);
}

void ox_ownership_leave(struct ox_ownership *o, uint64_t limit_ns, struct ox_op *op)
{
    ox_op_begin(op);
    o->leaving = op;
    o->leave_began_ns = ox_now_ns(o->loop);
    o->leave_by_ns = o->leave_began_ns + limit_ns;
    o->phase = o->phase == OWNERSHIP_SERVING ? OWNERSHIP_LEAVING : OWNERSHIP_LEFT;
    ownership_wake(o);
}

void ox_ownership_close(struct ox_ownership *o, struct ox_op *op)
{
    OX_ASSERT(o->phase == OWNERSHIP_LEFT && !o->leaving);
    ox_op_begin(op);
    o->closing = op;
    ownership_wake(o);
}
