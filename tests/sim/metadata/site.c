// site.c - the set-up, the operator's requests, and what must hold between moves and at the end.
#include "site.h"

#include <string.h>

void site_count(struct site *s, const char *event)
{
    json_object_set_new(s->counts, event, json_integer(ox_json_int(s->counts, event) + 1));
}

// ---- brokers

// An operator changes the setting too early, in time, or never. A broker without a history is never given a spare
// store, because it would found a new cluster there.
static void site_choose_setting(struct site *s, size_t broker)
{
    struct rig_broker *b = &s->rig->brokers[broker];
    if (s->target && s->served[broker] && rig_roll(s->rig, 4) == 0)
        b->metadata_url = s->target->url;
    else
        b->metadata_url = !s->home->claimed && rig_roll(s->rig, 3) == 0 ? s->home->store->url : s->settings[broker];
}

void site_add_broker(struct site *s)
{
    if (s->rig->count == RIG_BROKERS_MAX)
        return;
    const struct shadow *w = s->shadows;
    while (w->role == STORE_SPARE || w->store->embedded || w->claimed)
        w++;
    struct rig_broker *b = rig_add_broker(s->rig);
    b->metadata_url = s->settings[s->rig->count - 1] = w->store->url;
    rig_start(b);
}

static void site_tick(void *ctx)
{
    struct site *s = ctx;
    stores_tick(&s->stores);
    oracle_tick(s);
    site_churn_tick(s);
    for (size_t i = 0; i < s->rig->count; i++) {
        if (rig_serving(&s->rig->brokers[i]))
            s->settings[i] = s->rig->brokers[i].metadata_url;
        else if (!s->rig->brokers[i].process)
            site_choose_setting(s, i);
    }
}

static void site_check(void *ctx)
{
    struct site *s = ctx;
    strike_check(s);
    if (s->observed != s->home)
        rig_observe(s->rig, s->home->store->tree);
    s->observed = s->home;
}

struct site *site_new(uint64_t seed, size_t brokers, bool embedded, bool verbose)
{
    struct site *s = ox_malloc(sizeof *s);
    struct rig *r = s->rig = s->chaos.rig = rig_new(seed, brokers);
    r->verbose = verbose;
    r->tick = site_tick;
    r->check = site_check;
    r->tick_ctx = s;
    rig_set(r, "defaultNumberOfNamespaceBundles", "4");
    rig_set(r, "keepAliveIntervalSeconds", "2");
    stores_init(&s->stores, r, embedded);
    oracle_init(s);
    s->observed = s->home;
    for (size_t i = 0; i < brokers; i++)
        s->settings[i] = s->home->store->url;
    return s;
}

void site_start(struct site *s)
{
    rig_start_all(s->rig);
    s->traffic = traffic_start(s->rig, 3, 25 * OX_MS, NULL);
    traffic_await_progress(s->traffic);
}

// ---- requests

struct store *site_choose_target(struct site *s)
{
    uint32_t skip = rig_roll(s->rig, 3) == 0;
    for (struct shadow *w = s->shadows; w < s->shadows + STORES_MAX; w++)
        if (w->role == STORE_SPARE && skip-- == 0)
            return w->store;
    OX_UNREACHABLE("a seed has fewer moves than stores");
}

static struct ox_mover_request *site_request(struct site *s, struct rig_broker *via)
{
    for (struct ox_mover_request *q = s->requests; rig_serving(via) && q < s->requests + SITE_REQUESTS_MAX; q++) {
        if (!ox_op_pending(&q->op)) {
            ox_mover_request_fini(q);
            rig_op(via, &q->op);
            return q;
        }
    }
    return NULL;
}

struct ox_mover_request *site_begin(struct site *s, struct rig_broker *via, struct store *target, uint32_t hold_ms)
{
    struct ox_mover_request *q = site_request(s, via);
    s->target = target;
    if (q)
        ox_mover_begin(rig_serving(via)->backend.mover, q, target->url, (struct ox_mover_options){.hold_ms = hold_ms});
    return q;
}

struct ox_mover_request *site_abort(struct site *s, struct rig_broker *via)
{
    struct ox_mover_request *q = site_request(s, via);
    if (q)
        ox_mover_abort(rig_serving(via)->backend.mover, q);
    return q;
}

bool site_is_moving(const struct site *s)
{
    for (size_t i = 0; i < SITE_REQUESTS_MAX; i++)
        if (ox_op_pending(&s->requests[i].op))
            return true;
    return move_is_undecided(s->home->record);
}

// ---- between moves

static bool site_has_faults(const struct site *s)
{
    uint64_t until_ns = 0;
    for (size_t i = 0; i < s->rig->count; i++) {
        if (!rig_serving(&s->rig->brokers[i]) || s->chaos.repair_ns[i])
            return true;
        for (const struct store *store = s->stores.all; store < s->stores.all + STORES_MAX; store++)
            until_ns = OX_MAX(OX_MAX(until_ns, store->cut_ns[i]), OX_MAX(store->down_ns, store->frozen_ns));
    }
    return until_ns > ox_sim_now(s->rig->sim);
}

// Returns what the site is still waiting for, or NULL.
static const char *site_find_unsettled(struct site *s)
{
    if (site_has_faults(s))
        return "a broker does not serve";
    if (site_is_moving(s))
        return "a move or a request does not end";
    if (s->home->claimed || oracle_count_nodes(s, MOVE_SWITCHING_PATH "/") > 0)
        return "a broker does not finish its switch";
    for (const struct shadow *w = s->shadows; w < s->shadows + STORES_MAX; w++)
        if (stores_count_sessions(&s->stores, w->store) != (w == s->home ? s->rig->count : 0))
            return "a broker keeps a session that it does not need";
    return rig_settled(s->rig) ? NULL : "a bundle has no owner";
}

static void site_check_status(struct site *s, struct rig_broker *via)
{
    struct ox_mover_request *q = site_request(s, via);
    if (q)
        ox_mover_status(rig_serving(via)->backend.mover, q);
    if (!q || rig_wait(s->rig, &q->op) != OX_OK || !ox_json_text_is(q->status, "url", s->home->store->url) ||
        move_state_of(json_object_get(q->status, "move")) != move_state_of(s->home->record))
        rig_violation(s->rig, "%s does not report the state of %s", via->id, s->home->store->url);
}

void site_settle(struct site *s)
{
    struct rig *r = s->rig;
    uint64_t began_ns = ox_sim_now(r->sim);
    r->meta_fault_rate = s->chaos.enabled = 0;
    for (unsigned quiet_ticks = 0; quiet_ticks < 15 && !r->violation[0]; chaos_tick(&s->chaos)) {
        const char *unsettled = site_find_unsettled(s);
        quiet_ticks = unsettled ? 0 : quiet_ticks + 1;
        s->churn.enabled &= site_is_moving(s);
        if (unsettled && ox_sim_now(r->sim) > began_ns + RIG_LIMIT_NS)
            rig_violation(r, "%s", unsettled);
    }
    s->target = NULL;
    site_churn_stop(s);
    for (size_t i = 0; i < CHAOS_REQUESTS_MAX; i++)
        rig_wait(r, &s->chaos.requests[i].op);
    for (size_t i = 0; i < r->count; i++)
        site_check_status(s, &r->brokers[i]);
    traffic_await_progress(s->traffic);
}

static uint64_t site_count_starts(const struct site *s)
{
    uint64_t count = 0;
    for (size_t i = 0; i < s->rig->count; i++)
        count += s->rig->brokers[i].starts;
    return count;
}

static void site_require_same_nodes(struct site *s, const json_t *nodes_before, const char *part)
{
    OX_JSON_MEMBERS(nodes_before, path, state)
        if (strstr(path, part) && !json_equal(state, json_object_get(s->home->nodes, path)))
            rig_violation(s->rig, "a move without faults has changed %s", path);
}

void site_move_calmly(struct site *s, struct store *target)
{
    struct rig *r = s->rig;
    uint64_t starts = site_count_starts(s), reattachments = s->traffic->reattachments;
    uint64_t began_ns = ox_sim_now(r->sim);
    json_auto_t *nodes = json_copy(s->home->nodes);
    s->calm = true;
    struct ox_mover_request *q = site_begin(s, chaos_broker(&s->chaos), target, 0);
    if (q && rig_wait(r, &q->op) != OX_OK)
        rig_violation(r, "a move without faults is refused: %s", ox_str_get(&q->why));
    site_settle(s);
    s->calm = false;
    if (s->home->store != target)
        rig_violation(r, "a move without faults has failed: %s", ox_json_text_or(s->home->record, "error", ""));
    if (site_count_starts(s) != starts)
        rig_violation(r, "a move without faults has restarted a broker");
    site_require_same_nodes(s, nodes, "/loadbalance/leader");
    if (exempt(EXEMPT_BALANCED, s->balanced_ns && s->balanced_ns + OX_SEC > began_ns)) // clients follow a little later
        return;
    if (s->traffic->reattachments != reattachments)
        rig_violation(r, "a move without faults has disconnected a client");
    site_require_same_nodes(s, nodes, "/service_unit_state/" RIG_NS);
}

// ---- the end

bool site_finish(struct site *s)
{
    struct rig *r = s->rig;
    for (struct shadow *w = s->shadows; w < s->shadows + STORES_MAX; w++)
        w->store->down_ns = w == s->home ? 0 : UINT64_MAX;
    for (size_t i = 0; i < r->count; i++) {
        ox_sim_node_crash(r->brokers[i].node, OX_SIM_CRASH_MACHINE);
        rig_kill(&r->brokers[i]);
    }
    rig_run(r, RIG_TICK_NS);
    rig_start_all(r);
    traffic_await_progress(s->traffic);
    traffic_finish(s->traffic);
    return !r->violation[0] && rig_stop_all(r);
}

void site_free(struct site *s)
{
    for (size_t i = 0; i < SITE_REQUESTS_MAX; i++)
        ox_mover_request_fini(&s->requests[i]);
    oracle_fini(s);
    rig_free(s->rig);
    stores_fini(&s->stores);
    ox_free(s->strike.name);
    ox_free(s);
}
