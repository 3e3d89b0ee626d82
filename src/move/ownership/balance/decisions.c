// decisions.c - the periodic decisions to shed, split and enforce isolation, and the queue that carries them out.
#include <math.h>
#include <string.h>

#include "base/sets/search.h"
#include "move/ownership/balance/balance_int.h"
#include "move/ownership/balance/share.h"
#include "move/ownership/balance/shed.h"
#include "move/ownership/balance/zone.h"

#define REASON_SPLIT "BundleTooLarge"
#define SPLIT_PARTS_MAX 64U
#define CENSUS_CYCLES \
    10U // between two listings of all topics, while the shares are even and no broker reports a change

// False unless the key names a current bundle that is being served.
static bool bundle_find_owned(const struct ox_balancer *b, const char *key, struct ox_bundle_view *ret)
{
    const char *slash = key ? strrchr(key, '/') : NULL;
    struct ox_bundle range;
    if (!slash || !ox_bundle_parse(slash + 1, &range))
        return false;
    OX_CLEANUP(ox_free_ptr)
    char *ns = ox_strndup(key, (size_t)(slash - key));
    return ox_ownership_find(b->ownership, ns, range.low, ret) && ret->state == OX_BUNDLE_OWNED &&
           ret->range.low == range.low && ret->range.high == range.high;
}

static uint32_t bundle_middle(struct ox_bundle range)
{
    return range.low + (range.high - range.low) / 2;
}

// Without another broker to go to, a transfer would only disconnect the clients.
static bool bundle_can_leave(struct ox_balancer *b, const struct ox_bundle_view *bundle)
{
    size_t count;
    OX_CLEANUP(ox_free_ptr)
    struct ox_broker_view *brokers = ox_ownership_members(b->ownership, &count);
    for (size_t i = 0; i < count; i++)
        if (!brokers[i].draining && strcmp(brokers[i].info.id, bundle->owner) != 0 &&
            !b->placer.forbids(&b->placer, bundle->ns, bundle->range, brokers[i].info.id))
            return true;
    return false;
}

// ---- the queue

static void actions_run(struct ox_balancer *b);

static void action_done(struct ox_op *op)
{
    struct ox_balancer *b = CONTAINER_OF(op, struct ox_balancer, request.op);
    if (op->err != OX_OK && op->err != OX_E_SHUTDOWN)
        ox_warn(b->shard->log, "balancer.action.failed", "why=" OX_LOG_Q, b->request.why);
    json_array_remove(b->actions, 0);
    actions_run(b);
    balancer_check_idle(b);
}

static bool broker_takes_bundles(const struct ox_balancer *b, const char *id)
{
    size_t count;
    OX_CLEANUP(ox_free_ptr)
    struct ox_broker_view *brokers = ox_ownership_members(b->ownership, &count);
    for (size_t i = 0; i < count; i++)
        if (strcmp(brokers[i].info.id, id) == 0)
            return !brokers[i].draining;
    return false;
}

static void action_split(struct ox_balancer *b, const struct ox_bundle_view *bundle, const json_t *list, const char *reason)
{
    uint32_t boundaries[SPLIT_PARTS_MAX] = {0};
    size_t count = json_array_size(list);
    OX_ASSERT(count < SPLIT_PARTS_MAX);
    for (size_t i = 0; i < count; i++)
        boundaries[i] = (uint32_t)json_integer_value(json_array_get(list, i));
    ox_ownership_split(b->ownership, &b->request, bundle->ns, bundle->range, boundaries, count, reason);
}

// An action is dropped if its bundle has moved or been split since the decision, or if one of its brokers is leaving.
// Without the storage all are dropped: fast writes may keep a topic going where it is, but no other broker could load it.
static void actions_run(struct ox_balancer *b)
{
    while (!ox_op_pending(&b->request.op) && json_array_size(b->actions) > 0) {
        const json_t *action = json_array_get(b->actions, 0);
        const char *reason = ox_json_text(action, "reason"), *destination = ox_json_text(action, "destination");
        const json_t *boundaries = json_object_get(action, "boundaries");
        struct ox_bundle_view bundle;
        ox_op_init(&b->request.op, b->shard->loop, action_done, "balancer.action");
        if (ox_ownership_storage_is_down(b->ownership) || !bundle_find_owned(b, ox_json_text(action, "bundle"), &bundle) ||
            strcmp(bundle.owner, ox_json_text(action, "source")) != 0 ||
            (destination && !(broker_takes_bundles(b, destination) && broker_takes_bundles(b, bundle.owner))))
            json_array_remove(b->actions, 0);
        else if (boundaries)
            action_split(b, &bundle, boundaries, reason);
        else
            ox_ownership_transfer(b->ownership, &b->request, bundle.ns, bundle.range, destination, reason);
    }
}

// Returns the action, borrowed.
static json_t *actions_add(struct ox_balancer *b, const struct ox_bundle_view *bundle, const char *reason)
{
    OX_CLEANUP(ox_free_ptr)
    char *key = balance_key(bundle->ns, bundle->range);
    json_array_append_new(b->actions, json_pack("{s:s, s:s, s:s}", "bundle", key, "source", bundle->owner, "reason", reason));
    return json_array_get(b->actions, json_array_size(b->actions) - 1);
}

// The parts are equally wide.
static void actions_add_split(struct ox_balancer *b, const struct ox_bundle_view *bundle, uint32_t parts)
{
    json_t *boundaries = json_array();
    for (json_int_t i = 1; i < parts; i++)
        json_array_append_new(boundaries,
                              json_integer(bundle->range.low + (bundle->range.high - bundle->range.low) * i / parts));
    json_object_set_new(actions_add(b, bundle, REASON_SPLIT), "boundaries", boundaries);
}

static void actions_add_move(struct ox_balancer *b, json_t *move)
{
    json_t *whole = json_object_get(move, "splitFrom");
    struct ox_bundle part;
    if (whole && ox_bundle_parse(strrchr(ox_json_text(move, "bundle"), '/') + 1, &part)) {
        json_t *split = json_pack("{s:O, s:[I]}", "bundle", whole, "boundaries", (json_int_t)part.low);
        json_object_update_missing(split, move);
        json_array_append_new(b->actions, split);
    }
    json_array_append(b->actions, move);
}

// Ascending boundaries that lie in one bundle become one split. If there are too many, the next split takes its last part.
static void actions_add_boundaries(struct ox_balancer *b, const json_t *boundaries)
{
    json_t *list = NULL;
    uint32_t last = 0;
    OX_JSON_EACH(boundaries, boundary) {
        struct ox_bundle_view bundle;
        uint32_t hash = (uint32_t)json_integer_value(boundary);
        if (!ox_ownership_find(b->ownership, ZONE_NAMESPACE, hash, &bundle) || !bundle.owner || bundle.range.low == hash)
            continue;
        if (last <= bundle.range.low || json_array_size(list) == SPLIT_PARTS_MAX - 1) {
            bundle.range.low = OX_MAX(bundle.range.low, last);
            list = json_array();
            json_object_set_new(actions_add(b, &bundle, REASON_ZONE), "boundaries", list);
        }
        json_array_append(list, boundary);
        last = hash;
    }
}

enum ox_err ox_balancer_apply(struct ox_balancer *b, json_t *plan)
{
    if (json_array_size(b->actions) > 0)
        return OX_E_BUSY;
    if (ox_ownership_storage_is_down(b->ownership))
        return OX_E_PLACE_FAILED;
    actions_add_boundaries(b, json_object_get(plan, "boundaries"));
    OX_JSON_EACH(json_object_get(plan, "moves"), move)
        actions_add_move(b, move);
    actions_run(b);
    return OX_OK;
}

// ---- shedding

// The writer's clock says whether the move is old. This broker's clock bounds the wait if that clock is ahead.
static bool bundle_moved_within(const struct ox_balancer *b, const struct ox_bundle_view *bundle, uint64_t span_ns)
{
    struct ox_loop *loop = b->shard->loop;
    return bundle->source && bundle->destination && strcmp(bundle->source, bundle->destination) != 0 &&
           ox_now_ns(loop) - bundle->seen_ns < span_ns && ox_wall_ms(loop) < bundle->changed_ms + span_ns / OX_MS;
}

bool decisions_in_grace(const struct ox_balancer *b, const struct ox_bundle_view *bundle)
{
    static const char *const exempt[] = {"Drain",    "Shutdown",   "BrokerLost", "BrokerSilent",
                                         "LinkLost", REASON_SHARE, REASON_ZONE};
    return !ox_strings_have(exempt, OX_COUNT(exempt), bundle->reason) &&
           bundle_moved_within(b, bundle, b->settings.shed.grace_ns);
}

// Traffic between zones is paid for. An idle broker is no reason for it, unless the other one has much more to do.
static bool shed_keeps_zone(const struct ox_balancer *b, const struct ox_bundle_view *bundle, const char *destination)
{
    const json_t *reports = b->inputs[INPUT_REPORTS].nodes;
    const char *from = placement_zone(b, bundle->owner), *to = placement_zone(b, destination);
    double gap = ox_json_number(json_object_get(reports, bundle->owner), "usage") -
                 ox_json_number(json_object_get(reports, destination), "usage");
    return from && to && strcmp(from, to) != 0 && fabs(gap) <= 2 * b->settings.shed.target_std &&
           ox_json_number(json_object_get(reports, bundle->owner), "usage") <= b->settings.shed.overloaded &&
           placement_is_zoned(b, bundle->ns);
}

static bool shed_may_move(void *ctx, const char *key, const char *source, const char *destination)
{
    struct ox_balancer *b = ctx;
    struct ox_bundle_view bundle;
    if (!bundle_find_owned(b, key, &bundle) || strcmp(bundle.owner, source) != 0 || decisions_in_grace(b, &bundle))
        return false;
    if (!b->settings.shed.with_policies && (placement_isolation(b, bundle.ns) || placement_group(b, bundle.ns)))
        return false;
    if (shed_keeps_zone(b, &bundle, destination))
        return false;
    const json_t *report = json_object_get(b->inputs[INPUT_REPORTS].nodes, destination);
    return ox_json_number(report, "topics") < (double)b->settings.place.topics_max &&
           !b->placer.forbids(&b->placer, bundle.ns, bundle.range, destination);
}

// After a move, rates and the moving average need time before they describe the broker again.
static bool shed_cools_down(const struct ox_balancer *b, const char *broker)
{
    size_t count;
    OX_CLEANUP(ox_free_ptr)
    struct ox_bundle_view *bundles = ox_ownership_bundles(b->ownership, NULL, &count);
    for (size_t i = 0; i < count; i++)
        if (bundle_moved_within(b, &bundles[i], b->settings.shed.delay_ns) &&
            (strcmp(bundles[i].source, broker) == 0 || strcmp(bundles[i].destination, broker) == 0))
            return true;
    return false;
}

static const char *shed_skips(const struct ox_balancer *b, const struct ox_broker_view *broker, const json_t *report)
{
    if (broker->draining)
        return "Draining";
    if (!report)
        return "NoLoadData";
    if ((double)ox_wall_ms(b->shard->loop) - ox_json_number(report, "reportedAt") > (double)b->settings.report.lifetime_ms)
        return "OutDatedData";
    if (!b->settings.shed.with_policies && placement_is_reserved(b, broker->info.id))
        return "Isolated";
    return shed_cools_down(b, broker->info.id) ? "CoolDown" : NULL;
}

static json_t *shed_plan_now(struct ox_balancer *b)
{
    size_t count;
    OX_CLEANUP(ox_free_ptr)
    struct ox_broker_view *views = ox_ownership_brokers(b->ownership, &count);
    OX_CLEANUP(ox_free_ptr)
    struct shed_broker *brokers = ox_calloc(count, sizeof *brokers);
    for (size_t i = 0; i < count; i++) {
        const json_t *report = json_object_get(b->inputs[INPUT_REPORTS].nodes, views[i].info.id);
        brokers[i] = (struct shed_broker){.id = views[i].info.id,
                                          .skipped = shed_skips(b, &views[i], report),
                                          .usage = ox_json_number(report, "usage"),
                                          .bytes_per_s = ox_json_number(report, "bytesPerSecond"),
                                          .bundles = views[i].bundles,
                                          .heaviest = json_object_get(report, "heaviest")};
    }
    return shed_plan(&(struct shed){&b->settings, brokers, count, shed_may_move, b});
}

// Moves home go ahead of shedding. It would fill a zone that has returned with any bundles, and those would stay.
json_t *decisions_plan(struct ox_balancer *b, json_t *moves, json_t *boundaries)
{
    json_t *plan = shed_plan_now(b);
    bool for_zones = json_array_size(boundaries) > 0;
    OX_JSON_EACH(moves, move)
        for_zones |= ox_json_text_is(move, "reason", REASON_ZONE);
    if (!for_zones && (json_array_size(moves) == 0 || ox_json_text_is(plan, "decision", "Overloaded")))
        return plan;
    json_object_set_new(plan, "decision", json_string(for_zones ? REASON_ZONE : REASON_SHARE));
    json_object_set(plan, "boundaries", boundaries);
    json_object_set(plan, "moves", moves);
    json_object_set(plan, "deviationAfter", json_object_get(plan, "deviation"));
    OX_JSON_EACH(json_object_get(plan, "brokers"), broker)
        json_object_set(broker, "usageAfter", json_object_get(broker, "usage"));
    return plan;
}

// The load varies, so only a lasting difference counts. Numbers of topics need no second look. `plan` may be NULL.
static void shed_decide(struct ox_balancer *b, json_t *plan)
{
    size_t moves = json_array_size(json_object_get(plan, "moves"));
    if (ox_json_text_is(plan, "decision", REASON_SHARE) || ox_json_text_is(plan, "decision", REASON_ZONE)) {
        if (ox_balancer_apply(b, plan) == OX_OK)
            ox_info(b->shard->log, "balancer.sharing", "moves=%zu reason=%s", moves, ox_json_text(plan, "decision"));
        b->shed_hits = 0;
        return;
    }
    b->shed_hits = moves ? b->shed_hits + 1 : 0;
    if (b->shed_hits <= b->settings.shed.hits || ox_balancer_apply(b, plan) != OX_OK)
        return;
    ox_info(b->shard->log, "balancer.shedding", "moves=%zu cycles=%lld deviation=%.3f expected=%.3f", moves,
            (long long)b->shed_hits, ox_json_number(plan, "deviation"), ox_json_number(plan, "deviationAfter"));
    b->shed_hits = 0;
}

static bool shed_is_on(const struct ox_balancer *b)
{
    return !b->closing && b->settings.shed.enabled && ox_ownership_leads(b->ownership);
}

static void shed_planned(struct ox_op *op)
{
    struct ox_balancer *b = CONTAINER_OF(op, struct ox_balancer, cycle.op.op);
    json_auto_t *plan = b->cycle.op.plan;
    shed_decide(b, shed_is_on(b) ? plan : NULL);
    balancer_check_idle(b);
}

static bool shed_needs_census(struct ox_balancer *b)
{
    size_t count;
    OX_CLEANUP(ox_free_ptr)
    struct ox_broker_view *views = ox_ownership_brokers(b->ownership, &count);
    json_auto_t *before = b->cycle.brokers;
    b->cycle.brokers = json_object();
    for (const struct ox_broker_view *view = views; view < views + count; view++) {
        const json_t *report = json_object_get(b->inputs[INPUT_REPORTS].nodes, view->info.id);
        json_int_t busy = (json_int_t)json_object_size(json_object_get(report, "busyTopics"));
        json_object_set_new(b->cycle.brokers, view->info.id,
                            json_pack("[I, f, I, b]", (json_int_t)view->bundles, ox_json_number(report, "topics"), busy,
                                      view->draining));
    }
    return !b->cycle.op.is_even || !json_equal(before, b->cycle.brokers) || ++b->cycle.skipped >= CENSUS_CYCLES;
}

static void shed_cycle(struct ox_timer *timer)
{
    struct ox_balancer *b = CONTAINER_OF(timer, struct ox_balancer, shed_timer);
    ox_timer_start(timer, b->settings.shed.interval_ns);
    ox_timer_start(&b->isolation_timer, 0);
    if (ox_op_pending(&b->cycle.op.op))
        return;
    if (shed_is_on(b) && shed_needs_census(b)) {
        b->cycle.skipped = 0;
        ox_op_init(&b->cycle.op.op, timer->loop, shed_planned, "balancer.plan");
        ox_balancer_plan(b, &b->cycle.op);
        return;
    }
    json_auto_t *plan = shed_is_on(b) ? shed_plan_now(b) : NULL;
    shed_decide(b, plan);
}

// ---- isolation

// The verdict is the same for all bundles of a namespace on one broker, so `verdicts` remembers it.
static bool isolation_evicts(struct ox_balancer *b, const struct ox_bundle_view *bundle, json_t *verdicts)
{
    OX_CLEANUP(ox_free_ptr)
    char *key = ox_asprintf("%s/%s", bundle->ns, bundle->owner);
    if (!json_object_get(verdicts, key)) {
        bool evicts = !ox_json_text_is(placement_isolation(b, bundle->ns), "unload_scope", "none") &&
                      !placement_admits(b, bundle->ns, bundle->owner) && bundle_can_leave(b, bundle);
        json_object_set_new_nocheck(verdicts, key, json_boolean(evicts));
    }
    return ox_json_true(verdicts, key);
}

static void isolation_enforce(struct ox_timer *timer)
{
    struct ox_balancer *b = CONTAINER_OF(timer, struct ox_balancer, isolation_timer);
    if (!ox_ownership_leads(b->ownership) || json_array_size(b->actions) > 0)
        return;
    size_t count;
    OX_CLEANUP(ox_free_ptr)
    struct ox_bundle_view *bundles = ox_ownership_bundles(b->ownership, NULL, &count);
    json_auto_t *verdicts = json_object();
    for (const struct ox_bundle_view *bundle = bundles; bundle < bundles + count; bundle++)
        if (bundle->state == OX_BUNDLE_OWNED && isolation_evicts(b, bundle, verdicts))
            actions_add(b, bundle, "Isolation");
    actions_run(b);
}

// ---- splitting

static bool split_is_needed(const struct ox_balancer *b, const json_t *load)
{
    const struct ox_balance_settings *s = &b->settings;
    return s->split.enabled && !b->shard->owners.guest && ox_json_number(load, "topics") >= 2 &&
           (ox_json_number(load, "topics") > s->split.topics_max ||
            (s->split.sessions_max > 0 && ox_json_number(load, "sessions") > s->split.sessions_max) ||
            ox_json_number(load, "messagesPerSecond") > s->split.messages_per_s_max ||
            ox_json_number(load, "bytesPerSecond") > s->split.bytes_per_s_max);
}

// `queued` splits are ahead of this one. Returns whether it was queued too.
static bool split_queue(struct ox_balancer *b, const char *key, int64_t queued)
{
    struct ox_bundle_view bundle;
    if (!bundle_find_owned(b, key, &bundle) ||
        (int64_t)decisions_count_bundles(b, bundle.ns) + queued >= b->settings.split.bundles_max)
        return false;
    actions_add_split(b, &bundle, 2);
    bundle.range.low = bundle_middle(bundle.range);
    if (b->settings.split.transfer && bundle_can_leave(b, &bundle))
        actions_add(b, &bundle, "Split");
    return true;
}

size_t decisions_count_bundles(const struct ox_balancer *b, const char *ns)
{
    size_t count, for_zones = placement_is_zoned(b, ns) ? (size_t)b->settings.split.zone_bundles_max : 0;
    ox_free(ox_ownership_bundles(b->ownership, ns, &count));
    return count - OX_MIN(count, for_zones);
}

// The last quarter is left for the bundles that exceed a limit on their load.
size_t decisions_bundles_max(const struct ox_balancer *b)
{
    return b->settings.split.enabled && !b->shard->owners.guest ? (size_t)b->settings.split.bundles_max * 3 / 4 : 0;
}

// A bundle gets a part of the namespace's limit in proportion to its width, so that the first cannot use it all up.
// The splits that are ahead in the queue add `queued` bundles.
static size_t divide_parts_max(const struct ox_balancer *b, const struct ox_bundle_view *bundle, size_t queued)
{
    size_t count = decisions_count_bundles(b, bundle->ns), count_max = decisions_bundles_max(b);
    size_t by_width = (size_t)(((uint64_t)bundle->range.high - bundle->range.low + 1) * count_max >> 32);
    size_t room = count_max - OX_MIN(count + queued, count_max);
    return OX_MIN(OX_MIN(by_width, room + 1), (size_t)SPLIT_PARTS_MAX);
}

// An operator who allows larger bundles than the default also gets larger parts.
void decisions_divide(struct ox_balancer *b)
{
    if (json_array_size(b->actions) > 0)
        return;
    size_t queued = 0, part_topics = OX_MAX((size_t)b->settings.split.topics_max / 8, (size_t)SHARE_PART_TOPICS);
    OX_JSON_MEMBERS(b->report.bundles, key, load) {
        struct ox_bundle_view bundle;
        size_t parts = (size_t)ox_json_number(load, "topics") / part_topics;
        if (parts < 2 || (int64_t)json_array_size(b->actions) >= b->settings.split.per_cycle ||
            !bundle_find_owned(b, key, &bundle))
            continue;
        size_t parts_max = divide_parts_max(b, &bundle, queued);
        parts = OX_MIN(parts, parts_max);
        if (parts < 2 || !bundle_can_leave(b, &bundle))
            continue;
        actions_add_split(b, &bundle, (uint32_t)parts);
        queued += parts - 1;
    }
    actions_run(b);
}

bool ox_balancer_hottest(const struct ox_balancer *b, const char *ns, struct ox_bundle *ret)
{
    double most = 0;
    OX_JSON_MEMBERS(b->inputs[INPUT_REPORTS].nodes, broker, report) {
        const json_t *heaviest = json_object_get(report, "heaviest"), *load;
        struct ox_bundle_view bundle;
        for (size_t i = 0; (load = json_array_get(heaviest, i)) && ox_json_number(load, "bytesPerSecond") > most; i++) {
            if (!bundle_find_owned(b, ox_json_text(load, "bundle"), &bundle) || strcmp(bundle.ns, ns) != 0)
                continue;
            most = ox_json_number(load, "bytesPerSecond");
            *ret = bundle.range;
        }
    }
    return most > 0;
}

static void split_cycle(struct ox_timer *timer)
{
    struct ox_balancer *b = CONTAINER_OF(timer, struct ox_balancer, split_timer);
    ox_timer_start(timer, b->settings.split.interval_ns);
    if (json_array_size(b->actions) > 0)
        return;
    json_auto_t *before = b->split_hits;
    b->split_hits = json_object();
    int64_t queued = 0;
    OX_JSON_MEMBERS(b->report.bundles, key, load) {
        if (!split_is_needed(b, load))
            continue;
        json_int_t hits = ox_json_int(before, key) + 1;
        json_object_set_new(b->split_hits, key, json_integer(hits));
        if (hits > b->settings.split.hits && queued < b->settings.split.per_cycle)
            queued += split_queue(b, key, queued);
    }
    actions_run(b);
}

void decisions_init(struct ox_balancer *b)
{
    ox_timer_init(&b->shed_timer, b->shard->loop, shed_cycle);
    ox_timer_init(&b->split_timer, b->shard->loop, split_cycle);
    ox_timer_init(&b->isolation_timer, b->shard->loop, isolation_enforce);
}
