// links.c - reports the links that this broker has lost, and answers the reports of the others.
//
// Silence does not show whose fault it is. Reports and answers travel through the metadata store, so an answer shows
// that its writer runs and has the storage, even if no other link to it works.
#include "move/ownership/protocol/links.h"

#include "client/http/call.h"
#include "ledger/router.h"

#define SILENT_TICKS (3 * TICKS_PER_SEC)
#define CUT_TICKS (2 * TICKS_PER_SEC)    // of further silence after an answer
#define CALM_TICKS TICKS_PER_SEC         // an overloaded broker gives no answer, because its load explains its silence
#define SETTLE_TICKS (6 * TICKS_PER_SEC) // brokers notice the end of a common outage at different times
#define TLS_STUCK_TICKS (30 * TICKS_PER_SEC) // no load explains such a wait for the thread of TLS handshakes
#define RETEST_NS (3 * OX_SEC)

struct ox_place *links_storage(const struct links *l)
{
    const struct ox_router *router = l->ownership->shard->router;
    return ox_router_place(router, router->active);
}

bool links_silent(const struct member *other)
{
    return other->link.silent_ticks > SILENT_TICKS;
}

bool links_answered(const struct member *self, const struct member *other)
{
    return self->report.number && ox_json_int(other->report.answers, self->id) == self->report.number;
}

// ---- one tick

// A broker that has yielded hardly uses the storage, so it tests it.
static void links_check_storage(struct links *l)
{
    struct ox_place *place = links_storage(l);
    uint64_t since_ns = l->yield.marked ? l->ticked_ns - OX_MIN(l->ticked_ns, RETEST_NS) : 0;
    bool lost = !place || ox_place_reach(place, since_ns) == OX_REACH_LOST;
    l->lost_ticks = lost ? l->lost_ticks + 1 : 0;
    l->settle_ticks = lost ? SETTLE_TICKS : l->settle_ticks - (l->settle_ticks > 0);
}

static bool peer_is_alive(const struct member *self, const struct member *m)
{
    return ox_json_index(self->report.silent, m->id) >= 0 && links_answered(self, m);
}

static void peer_report(struct links *l, const struct member *self, struct member *m, struct link_report *report)
{
    if (!links_silent(m))
        return;
    json_array_append_new(report->silent, json_string(m->id));
    m->link.alive_ticks += m->link.alive_ticks || peer_is_alive(self, m);
    if (m->link.alive_ticks >= CUT_TICKS)
        json_array_append_new(report->cut, json_string(m->id));
    if (m->link.alive_ticks == CUT_TICKS)
        ox_warn(l->ownership->log, "ownership.link.cut", "from=%s to=%s hint=" OX_LOG_Q, self->id, m->id,
                "that broker is alive, but its HTTP port cannot be reached from here; check the network between them");
}

static void peer_answer(struct links *l, const struct member *self, struct member *m, struct link_report *report)
{
    if (m->link.report != m->report.number || l->settle_ticks) {
        m->link.report = m->report.number;
        m->link.report_ns = l->ticked_ns;
    }
    if (l->settle_ticks || (!m->report.storage && ox_json_index(m->report.silent, self->id) < 0))
        return;
    bool answered = ox_json_int(self->report.answers, m->id) == m->report.number;
    bool calm = m->report.storage || l->calm_ticks >= CALM_TICKS;
    if (answered || (calm && ox_place_reach(links_storage(l), m->link.report_ns) == OX_REACH_PROVEN))
        json_object_set_new(report->answers, m->id, json_integer(m->report.number));
}

// The wall time keeps a restarted broker from taking the answers to its predecessor for its own.
static int64_t report_number(struct links *l, const struct link_report *stored, const struct link_report *report)
{
    bool any_silent = json_array_size(report->silent) > 0;
    if (!report->storage && !any_silent)
        return 0;
    if (!report->storage == !stored->storage && (any_silent ? json_equal(report->silent, stored->silent) : !stored->silent))
        return stored->number;
    l->number = OX_MAX(l->number + 1, (int64_t)ox_wall_ms(l->ownership->loop));
    return l->number;
}

static json_t *report_new(struct links *l, const struct member *self)
{
    const struct ox_router *router = l->ownership->shard->router;
    json_auto_t *silent = json_array(), *cut = json_array(), *answers = json_object();
    struct link_report report = {.storage = l->lost_ticks ? ox_router_name(router, router->active) : NULL,
                                 .silent = silent,
                                 .cut = cut,
                                 .answers = answers};
    OX_MAP_EACH_OF(&l->ownership->members, struct member, by_id, m) {
        if (m == self)
            continue;
        peer_report(l, self, m, &report);
        peer_answer(l, self, m, &report);
    }
    report.number = report_number(l, &self->report, &report);
    l->cuts.value = (int64_t)json_array_size(cut);
    return link_report_encode(&report);
}

// The guard on the successor keeps two brokers from yielding to each other.
static void links_publish(struct links *l, const struct member *self)
{
    struct ox_ownership *o = l->ownership;
    json_auto_t *report = report_new(l, self), *stored = link_report_encode(&self->report);
    const struct member *successor = yield_tick(l, self);
    bool yielding = successor != NULL;
    if ((json_equal(report, stored) && yielding == self->view.yielding) || !write_slot_ready(o, &l->slot))
        return;
    struct view_write *w = view_write_new(o, &o->registry, self->id, &l->slot);
    struct ox_meta_step put = {.kind = OX_META_PUT,
                               .value = registration_with_links(self->json, report, yielding),
                               .expected = self->stat.version};
    view_write_add(w, put, "%s/%s", o->registry.path, self->id);
    if (yielding && !self->view.yielding)
        view_write_guard(w, successor->id);
    view_write_commit(w, NULL, NULL);
}

// A broker without peers only takes back what it has published.
static bool links_are_watched(const struct ox_ownership *o)
{
    const struct member *self = members_find(o, o->self);
    if (!self || !self->view.self || o->loop->dead || o->phase == OWNERSHIP_LEFT)
        return false;
    return ox_map_count(&o->members) > 1 || self->report.number || self->report.answers || o->links->yield.marked ||
           self->view.yielding;
}

static void tls_check_run(struct ox_job *job)
{
    (void)job;
}

static void tls_check_done(struct ox_op *op)
{
    struct ox_ownership *o = CONTAINER_OF(op, struct links, tls_check.op)->ownership;
    o->probes--;
    if (o->closing)
        ownership_wake(o);
}

// Probes need TLS handshakes, whose thread has a lower priority. On a busy machine it falls behind while the timers are
// still punctual. True if it has not finished the empty job of an earlier tick.
static bool links_tls_is_late(struct links *l)
{
    struct ox_ownership *o = l->ownership;
    if (ox_op_pending(&l->tls_check.op))
        return ++l->tls_late_ticks < TLS_STUCK_TICKS;
    l->tls_late_ticks = 0;
    if (ox_credentials_secure(o->shard->owners.credentials)) {
        o->probes++;
        ox_job_submit(o->loop, &l->tls_check);
    }
    return false;
}

static void links_tick(struct ox_timer *timer)
{
    struct links *l = CONTAINER_OF(timer, struct links, tick);
    struct ox_ownership *o = l->ownership;
    if (!links_are_watched(o))
        return;
    uint64_t now_ns = ox_now_ns(o->loop);
    bool tls_is_late = links_tls_is_late(l);
    l->calm_ticks = !tls_is_late && now_ns - l->ticked_ns < 2 * TICK_NS ? l->calm_ticks + 1 : 0;
    l->ticked_ns = now_ns;
    ox_timer_start(timer, TICK_NS);
    probes_tick(o, tls_is_late);
    links_check_storage(l);
    if (!o->guest.active && !o->suspended && o->config.meta->session == OX_META_CONNECTED)
        links_publish(l, members_find(o, o->self));
    else
        l->yield.due_ticks = 0;
    readiness_tick(l, members_find(o, o->self));
}

// ---- life cycle

void links_open(struct ox_ownership *o)
{
    struct links *l = o->links = ox_malloc(sizeof *l);
    l->ownership = o;
    l->tls_check = (struct ox_job){.run = tls_check_run, .lane = OX_LANE_TLS};
    ox_op_init(&l->tls_check.op, o->loop, tls_check_done, "ownership.tls_check");
    ox_timer_init(&l->tick, o->loop, links_tick);
    ox_metric_init(&l->yielding, o->shard->metrics, OX_METRIC_GAUGE, "oxbow_cluster_yielding",
                   "1 while this broker leaves its bundles to others, because it has lost the storage or its peers.", NULL);
    ox_metric_init(&l->cuts, o->shard->metrics, OX_METRIC_GAUGE, "oxbow_cluster_unreachable_brokers",
                   "Brokers that are alive, but that this broker cannot reach.", NULL);
}

void links_advance(struct ox_ownership *o)
{
    if (o->phase == OWNERSHIP_LEFT) {
        OX_MAP_EACH_OF(&o->members, struct member, by_id, m)
            peer_link_reset(&m->link);
        return;
    }
    readiness_advance(o->links);
    if (!ox_timer_started(&o->links->tick) && links_are_watched(o))
        ox_timer_start(&o->links->tick, TICK_NS);
}

void links_close(struct ox_ownership *o)
{
    if (!o->links)
        return;
    ox_timer_stop(&o->links->tick);
    ox_metric_fini(&o->links->yielding);
    ox_metric_fini(&o->links->cuts);
    ox_free_ptr(&o->links);
}
