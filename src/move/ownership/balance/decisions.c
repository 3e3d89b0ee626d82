// decisions.c - the periodic decisions to shed, split and enforce isolation, and the queue that carries them out.
#include <math.h>
#include <string.h>

#include "base/sets/search.h"
#include "move/ownership/balance/balance_int.h"
#include "move/ownership/balance/share.h"
#include "move/ownership/balance/shed.h"
#include "move/ownership/balance/zone.h"

#define INVENTORY_CYCLES \
    10U // between two listings of all topics, while the shares are even and no broker reports a change

// False unless the range is a current bundle that is being served.
static bool bundle_find_owned(const struct ox_balancer *b, const char *ns, struct ox_bundle range, struct ox_bundle_view *ret)
{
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

static void queue_run(struct ox_balancer *b);

static void action_done(struct ox_op *op)
{
    struct ox_balancer *b = CONTAINER_OF(op, struct ox_balancer, request.op);
    if (op->err != OX_OK && op->err != OX_E_SHUTDOWN)
        ox_warn(b->shard->log, "balancer.action.failed", "why=" OX_LOG_Q, b->request.why);
    actions_drop_first(&b->actions);
    queue_run(b);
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

// An action is dropped if its bundle has moved or been split since the decision, or if one of its brokers is leaving.
// Without the storage all are dropped: fast writes may keep a topic going where it is, but no other broker could load it.
static bool action_is_current(const struct ox_balancer *b, const struct action *a)
{
    struct ox_bundle_view bundle;
    return !ox_ownership_storage_is_down(b->ownership) && bundle_find_owned(b, a->ns, a->range, &bundle) &&
           strcmp(bundle.owner, a->source) == 0 &&
           (!a->destination || (broker_takes_bundles(b, a->destination) && broker_takes_bundles(b, a->source)));
}

static void queue_run(struct ox_balancer *b)
{
    while (!ox_op_pending(&b->request.op) && b->actions.count > 0) {
        const struct action *a = b->actions.items;
        ox_op_init(&b->request.op, b->shard->loop, action_done, "balancer.action");
        if (!action_is_current(b, a))
            actions_drop_first(&b->actions);
        else if (a->boundary_count > 0)
            ox_ownership_split(b->ownership, &b->request, a->ns, a->range, a->boundaries, a->boundary_count,
                               reason_name(a->reason));
        else
            ox_ownership_transfer(b->ownership, &b->request, a->ns, a->range, a->destination, reason_name(a->reason));
    }
}

// Returns the action, borrowed.
static struct action *queue_add(struct ox_balancer *b, const struct ox_bundle_view *bundle, enum reason reason)
{
    return actions_add(
        &b->actions, (struct action){.reason = reason, .ns = bundle->ns, .range = bundle->range, .source = bundle->owner});
}

// The parts are equally wide.
static void queue_add_split(struct ox_balancer *b, const struct ox_bundle_view *bundle, uint32_t parts)
{
    OX_ASSERT(parts >= 2 && parts <= SPLIT_PARTS_MAX);
    struct action *split = queue_add(b, bundle, REASON_TOO_LARGE);
    for (uint64_t i = 1; i < parts; i++)
        split->boundaries[split->boundary_count++] =
            (uint32_t)(bundle->range.low + (bundle->range.high - bundle->range.low) * i / parts);
}

static void queue_add_move(struct ox_balancer *b, const struct action *move)
{
    if (move->whole_low < move->range.low) {
        struct action *split = actions_add(&b->actions, *move);
        split->range.low = move->whole_low;
        split->boundaries[split->boundary_count++] = move->range.low;
    }
    actions_add(&b->actions, *move);
}

// Ascending boundaries that lie in one bundle become one split. If there are too many, the next split takes its last part.
static void queue_add_boundaries(struct ox_balancer *b, const struct proposal *proposal)
{
    struct action *split = NULL;
    uint32_t last = 0;
    for (size_t i = 0; i < proposal->boundary_count; i++) {
        struct ox_bundle_view bundle;
        uint32_t hash = proposal->boundaries[i];
        if (!ox_ownership_find(b->ownership, ZONE_NAMESPACE, hash, &bundle) || !bundle.owner || bundle.range.low == hash)
            continue;
        if (!split || last <= bundle.range.low || split->boundary_count == OX_COUNT(split->boundaries)) {
            bundle.range.low = OX_MAX(bundle.range.low, last);
            split = queue_add(b, &bundle, REASON_ZONE);
        }
        split->boundaries[split->boundary_count++] = last = hash;
    }
}

enum ox_err ox_balancer_apply(struct ox_balancer *b, const struct ox_balance_plan *plan)
{
    if (b->actions.count > 0)
        return OX_E_BUSY;
    if (ox_ownership_storage_is_down(b->ownership))
        return OX_E_PLACE_FAILED;
    queue_add_boundaries(b, &plan->proposal);
    for (size_t i = 0; i < plan->proposal.moves.count; i++)
        queue_add_move(b, &plan->proposal.moves.items[i]);
    queue_run(b);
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
    static const char *const exempt[] = {"Drain", "Shutdown", "BrokerLost", "BrokerSilent", "LinkLost"};
    return !ox_strings_have(exempt, OX_COUNT(exempt), bundle->reason) && !reason_is(bundle->reason, REASON_SHARE) &&
           !reason_is(bundle->reason, REASON_ZONE) && bundle_moved_within(b, bundle, b->settings.shed.grace_ns);
}

// Traffic between zones is paid for. An idle broker is no reason for it, unless the other one has much more to do.
static bool shed_keeps_zone(const struct ox_balancer *b, const struct ox_bundle_view *bundle, const char *destination)
{
    const char *from = placement_zone(b, bundle->owner), *to = placement_zone(b, destination);
    double usage = balancer_get_report(b, bundle->owner)->usage, gap = usage - balancer_get_report(b, destination)->usage;
    return from && to && strcmp(from, to) != 0 && fabs(gap) <= 2 * b->settings.shed.target_std &&
           usage <= b->settings.shed.overloaded && placement_is_zoned(b, bundle->ns);
}

static bool shed_may_move(void *ctx, const struct heavy_bundle *heavy, const char *source, const char *destination)
{
    struct ox_balancer *b = ctx;
    struct ox_bundle_view bundle;
    if (!bundle_find_owned(b, heavy->ns, heavy->range, &bundle) || strcmp(bundle.owner, source) != 0 ||
        decisions_in_grace(b, &bundle))
        return false;
    if (!b->settings.shed.with_policies && (placement_isolation(b, bundle.ns) || placement_group(b, bundle.ns)))
        return false;
    if (shed_keeps_zone(b, &bundle, destination))
        return false;
    return balancer_get_report(b, destination)->topics < (double)b->settings.place.topics_max &&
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

static const char *shed_skips(const struct ox_balancer *b, const struct ox_broker_view *broker)
{
    const struct load_report *report = balancer_find_report(b, broker->info.id);
    if (broker->draining)
        return "Draining";
    if (!report)
        return "NoLoadData";
    if ((double)ox_wall_ms(b->shard->loop) - report->reported_ms > (double)b->settings.report.lifetime_ms)
        return "OutDatedData";
    if (!b->settings.shed.with_policies && placement_is_reserved(b, broker->info.id))
        return "Isolated";
    return shed_cools_down(b, broker->info.id) ? "CoolDown" : NULL;
}

struct ox_balance_plan *decisions_plan_load(struct ox_balancer *b)
{
    size_t count;
    OX_CLEANUP(ox_free_ptr)
    struct ox_broker_view *views = ox_ownership_brokers(b->ownership, &count);
    OX_CLEANUP(ox_free_ptr)
    struct shed_broker *brokers = ox_calloc(count, sizeof *brokers);
    for (size_t i = 0; i < count; i++) {
        const struct load_report *report = balancer_get_report(b, views[i].info.id);
        brokers[i] = (struct shed_broker){.id = views[i].info.id,
                                          .skipped = shed_skips(b, &views[i]),
                                          .usage = report->usage,
                                          .bytes_per_s = report->bytes_per_s,
                                          .bundles = views[i].bundles,
                                          .heaviest = report->heaviest,
                                          .heavy_count = report->heavy_count};
    }
    return shed_plan(&(struct shed){&b->settings, brokers, count, shed_may_move, b});
}

// The load varies, so only a lasting difference counts. Numbers of topics need no second look. `plan` may be NULL.
static void shed_decide(struct ox_balancer *b, const struct ox_balance_plan *plan)
{
    size_t moves = plan ? plan->proposal.moves.count : 0;
    if (plan && plan_is_by_inventory(plan)) {
        if (ox_balancer_apply(b, plan) == OX_OK)
            ox_info(b->shard->log, "balancer.sharing", "moves=%zu reason=%s", moves, reason_name(plan->decision));
        b->shed_hits = 0;
        return;
    }
    b->shed_hits = moves ? b->shed_hits + 1 : 0;
    if (moves == 0 || b->shed_hits <= b->settings.shed.hits || ox_balancer_apply(b, plan) != OX_OK)
        return;
    ox_info(b->shard->log, "balancer.shedding", "moves=%zu cycles=%lld deviation=%.3f expected=%.3f", moves,
            (long long)b->shed_hits, plan->deviation, plan->deviation_after);
    b->shed_hits = 0;
}

static bool shed_is_on(const struct ox_balancer *b)
{
    return !b->closing && b->settings.shed.enabled && ox_ownership_leads(b->ownership);
}

static void shed_planned(struct ox_op *op)
{
    struct ox_balancer *b = CONTAINER_OF(op, struct ox_balancer, cycle.op.op);
    shed_decide(b, shed_is_on(b) ? b->cycle.op.plan : NULL);
    ox_balance_plan_free(b->cycle.op.plan);
    balancer_check_idle(b);
}

static bool marks_have(const struct ox_balancer *b, const struct inventory_mark *mark)
{
    for (size_t i = 0; i < b->cycle.mark_count; i++) {
        const struct inventory_mark *m = &b->cycle.marks[i];
        if (strcmp(m->broker, mark->broker) == 0)
            return m->bundles == mark->bundles && m->busy_topics == mark->busy_topics && m->topics == mark->topics &&
                   m->draining == mark->draining;
    }
    return false;
}

static void marks_replace(struct ox_balancer *b, struct inventory_mark *give_marks, size_t count)
{
    for (size_t i = 0; i < b->cycle.mark_count; i++)
        ox_free(b->cycle.marks[i].broker);
    ox_free(b->cycle.marks);
    b->cycle.marks = give_marks;
    b->cycle.mark_count = count;
}

static bool shed_needs_inventory(struct ox_balancer *b)
{
    size_t count;
    OX_CLEANUP(ox_free_ptr)
    struct ox_broker_view *views = ox_ownership_brokers(b->ownership, &count);
    struct inventory_mark *marks = ox_calloc(count, sizeof *marks);
    bool is_same = count == b->cycle.mark_count;
    for (size_t i = 0; i < count; i++) {
        const struct load_report *report = balancer_get_report(b, views[i].info.id);
        marks[i] = (struct inventory_mark){ox_strdup(views[i].info.id), views[i].bundles,
                                           ox_map_count(&report->busy_topics.items), report->topics, views[i].draining};
        is_same = is_same && marks_have(b, &marks[i]);
    }
    marks_replace(b, marks, count);
    return !b->cycle.op.is_even || !is_same || ++b->cycle.skipped >= INVENTORY_CYCLES;
}

static void shed_cycle(struct ox_timer *timer)
{
    struct ox_balancer *b = CONTAINER_OF(timer, struct ox_balancer, shed_timer);
    ox_timer_start(timer, b->settings.shed.interval_ns);
    ox_timer_start(&b->isolation_timer, 0);
    if (ox_op_pending(&b->cycle.op.op))
        return;
    if (shed_is_on(b) && shed_needs_inventory(b)) {
        b->cycle.skipped = 0;
        ox_op_init(&b->cycle.op.op, timer->loop, shed_planned, "balancer.plan");
        ox_balancer_plan(b, &b->cycle.op);
        return;
    }
    struct ox_balance_plan *plan = shed_is_on(b) ? decisions_plan_load(b) : NULL;
    shed_decide(b, plan);
    ox_balance_plan_free(plan);
}

// ---- isolation

// The result is the same for all bundles of a namespace on one broker, so `results` remembers it.
static bool isolation_evicts(struct ox_balancer *b, const struct ox_bundle_view *bundle, struct tally *results)
{
    OX_CLEANUP(ox_free_ptr)
    char *key = ox_asprintf("%s/%s", bundle->ns, bundle->owner);
    if (!tally_has(results, key)) {
        const struct isolation_policy *policy = placement_isolation(b, bundle->ns);
        *tally_at(results, key) = (!policy || policy->unloads) && !placement_admits(b, bundle->ns, bundle->owner) &&
                                  bundle_can_leave(b, bundle);
    }
    return *tally_at(results, key) != 0;
}

static void isolation_enforce(struct ox_timer *timer)
{
    struct ox_balancer *b = CONTAINER_OF(timer, struct ox_balancer, isolation_timer);
    if (!ox_ownership_leads(b->ownership) || b->actions.count > 0)
        return;
    size_t count;
    OX_CLEANUP(ox_free_ptr)
    struct ox_bundle_view *bundles = ox_ownership_bundles(b->ownership, NULL, &count);
    OX_CLEANUP(tally_fini)
    struct tally results = {0};
    for (const struct ox_bundle_view *bundle = bundles; bundle < bundles + count; bundle++)
        if (bundle->state == OX_BUNDLE_OWNED && isolation_evicts(b, bundle, &results))
            queue_add(b, bundle, REASON_ISOLATION);
    queue_run(b);
}

// ---- splitting

static bool split_is_needed(const struct ox_balancer *b, const struct bundle_load *load)
{
    const struct ox_balance_settings *s = &b->settings;
    return s->split.enabled && !b->shard->owners.guest && load->topics >= 2 &&
           (load->topics > s->split.topics_max || (s->split.sessions_max > 0 && load->sessions > s->split.sessions_max) ||
            load->messages_per_s > s->split.messages_per_s_max || load->bytes_per_s > s->split.bytes_per_s_max);
}

// `queued` splits are ahead of this one. Returns whether it was queued too.
static bool split_queue(struct ox_balancer *b, const struct bundle_load *load, int64_t queued)
{
    struct ox_bundle_view bundle;
    if (!bundle_find_owned(b, load->ns, load->range, &bundle) ||
        (int64_t)decisions_count_bundles(b, bundle.ns) + queued >= b->settings.split.bundles_max)
        return false;
    queue_add_split(b, &bundle, 2);
    bundle.range.low = bundle_middle(bundle.range);
    if (b->settings.split.transfer && bundle_can_leave(b, &bundle))
        queue_add(b, &bundle, REASON_SPLIT);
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
    if (b->actions.count > 0)
        return;
    size_t queued = 0, part_topics = OX_MAX((size_t)b->settings.split.topics_max / 8, (size_t)SHARE_PART_TOPICS);
    LOADS_EACH(&b->report.bundles, load) {
        struct ox_bundle_view bundle;
        size_t parts = (size_t)load->topics / part_topics;
        if (parts < 2 || (int64_t)b->actions.count >= b->settings.split.per_cycle ||
            !bundle_find_owned(b, load->ns, load->range, &bundle))
            continue;
        size_t parts_max = divide_parts_max(b, &bundle, queued);
        parts = OX_MIN(parts, parts_max);
        if (parts < 2 || !bundle_can_leave(b, &bundle))
            continue;
        queue_add_split(b, &bundle, (uint32_t)parts);
        queued += parts - 1;
    }
    queue_run(b);
}

bool ox_balancer_hottest(const struct ox_balancer *b, const char *ns, struct ox_bundle *ret)
{
    double most = 0;
    INPUT_EACH(b, INPUT_REPORTS, broker) {
        const struct load_report *report = &broker->value.report;
        for (size_t i = 0; i < report->heavy_count && report->heaviest[i].bytes_per_s > most; i++) {
            struct ox_bundle_view bundle;
            if (strcmp(report->heaviest[i].ns, ns) != 0 || !bundle_find_owned(b, ns, report->heaviest[i].range, &bundle))
                continue;
            most = report->heaviest[i].bytes_per_s;
            *ret = bundle.range;
        }
    }
    return most > 0;
}

static void split_cycle(struct ox_timer *timer)
{
    struct ox_balancer *b = CONTAINER_OF(timer, struct ox_balancer, split_timer);
    ox_timer_start(timer, b->settings.split.interval_ns);
    if (b->actions.count > 0)
        return;
    OX_CLEANUP(tally_fini)
    struct tally before = b->split_hits;
    b->split_hits = (struct tally){0};
    int64_t queued = 0;
    LOADS_EACH(&b->report.bundles, load) {
        if (!split_is_needed(b, load))
            continue;
        double hits = *tally_at(&b->split_hits, load->key) = *tally_at(&before, load->key) + 1;
        if (hits > (double)b->settings.split.hits && queued < b->settings.split.per_cycle)
            queued += split_queue(b, load, queued);
    }
    queue_run(b);
}

void decisions_init(struct ox_balancer *b)
{
    ox_timer_init(&b->shed_timer, b->shard->loop, shed_cycle);
    ox_timer_init(&b->split_timer, b->shard->loop, split_cycle);
    ox_timer_init(&b->isolation_timer, b->shard->loop, isolation_enforce);
}

void decisions_fini(struct ox_balancer *b)
{
    marks_replace(b, NULL, 0);
    tally_fini(&b->split_hits);
    actions_fini(&b->actions);
}
