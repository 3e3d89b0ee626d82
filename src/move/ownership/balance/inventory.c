// inventory.c - lists the topics of each namespace, and turns the brokers' shares and zones into moves.
//
// It counts stored topics. The number of loaded ones would change with each move, because idle topics load late.
#include <stdlib.h>
#include <string.h>

#include "base/sets/search.h"
#include "broker/catalog/topic_list.h"
#include "move/ownership/balance/balance_int.h"
#include "move/ownership/balance/zone.h"

// A namespace of this size is spread by itself, so that its idle topics cannot make up for another's busy ones.
#define LARGE_TOPICS 100U

struct inventory {
    struct ox_seq seq;
    struct ox_balancer *balancer;
    struct ox_balancer_plan *caller;
    struct share_namespace *namespaces;
    size_t count, cap, listed;
    struct ox_topics_list topics;
    struct ox_topics_list zoned; // the list of ZONE_NAMESPACE, which is kept for its names
    struct proposal proposal;
    bool is_even;
};

static struct inventory *inventory_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct inventory, seq);
}

// ---- planning

// A move for the measured load holds until a broker starts. An operator's move holds for the grace period.
static bool inventory_bundle_stays(const struct ox_balancer *b, const struct ox_bundle_view *bundle, uint64_t started_ms)
{
    const char *why = bundle->reason;
    if (reason_is(why, REASON_OVERLOADED) || reason_is(why, REASON_UNDERLOADED) || reason_is(why, REASON_SPLIT))
        return bundle->changed_ms > started_ms;
    return decisions_in_grace(b, bundle);
}

// The namespaces whose topics are counted together.
struct pool {
    struct share share;
    struct share_namespace *zoned; // the one that is placed by zone, or NULL
    uint64_t started_ms;           // of the newest broker
    bool is_unsettled;             // a bundle is moving, or its owner takes no part
};

static struct pool pool_of_brokers(const struct ox_balancer *b)
{
    size_t count;
    OX_CLEANUP(ox_free_ptr)
    struct ox_broker_view *views = ox_ownership_members(b->ownership, &count);
    struct pool pool = {
        .share = {.brokers = ox_calloc(count, sizeof(struct share_broker)), .margin = b->settings.place.margin}};
    for (const struct ox_broker_view *view = views; view < views + count; view++) {
        const struct load_report *report = balancer_find_report(b, view->info.id);
        if (view->draining || placement_is_reserved(b, view->info.id))
            continue;
        pool.started_ms = OX_MAX(pool.started_ms, view->started_ms);
        pool.share.brokers[pool.share.broker_count++] =
            (struct share_broker){.id = view->info.id,
                                  .zone = view->info.zone,
                                  .usage = report ? report->usage : 0,
                                  .is_full = !report || report->topics >= (double)b->settings.place.topics_max};
    }
    return pool;
}

static struct share_broker *pool_find_broker(const struct pool *pool, const char *id)
{
    for (size_t i = 0; i < pool->share.broker_count; i++)
        if (strcmp(pool->share.brokers[i].id, id) == 0)
            return &pool->share.brokers[i];
    return NULL;
}

static void pool_add(struct pool *pool, const struct ox_balancer *b, struct share_namespace *ns)
{
    size_t count, count_max = decisions_bundles_max(b);
    OX_CLEANUP(ox_free_ptr)
    struct ox_bundle_view *views = ox_ownership_bundles(b->ownership, ns->name, &count);
    ns->splits_left = count_max - OX_MIN(decisions_count_bundles(b, ns->name), count_max);
    if (placement_is_zoned(b, ns->name))
        pool->zoned = ns;
    for (const struct ox_bundle_view *view = views; view < views + count; view++) {
        struct share_broker *owner = view->state == OX_BUNDLE_OWNED ? pool_find_broker(pool, view->owner) : NULL;
        pool->is_unsettled |= !owner && view->state != OX_BUNDLE_FREE;
        if (owner)
            *OX_APPEND(pool->share.bundles, pool->share.bundle_count, pool->share.bundle_cap) =
                (struct share_bundle){.ns = ns,
                                      .range = view->range,
                                      .owner = owner,
                                      .stays = inventory_bundle_stays(b, view, pool->started_ms),
                                      .in_grace = decisions_in_grace(b, view)};
    }
}

// Adds the traffic of the busy topics to `rates`, and returns that of all topics.
static double inventory_sum_rates(const struct ox_balancer *b, struct tally *rates)
{
    double total = 0;
    INPUT_EACH(b, INPUT_REPORTS, broker) {
        total += broker->value.report.bytes_per_s;
        TALLY_EACH(&broker->value.report.busy_topics, topic)
            *tally_at(rates, topic->name) += topic->value;
    }
    return total;
}

static void inventory_plan_zones(struct inventory *c, struct pool *pool)
{
    const struct ox_balancer *b = c->balancer;
    OX_CLEANUP(ox_free_ptr)
    const char **zones = ox_calloc(ox_map_count(&b->zones.items), sizeof *zones);
    OX_CLEANUP(tally_fini)
    struct tally rates = {0};
    struct zoning z = {.share = &pool->share,
                       .ns = pool->zoned,
                       .names = c->zoned.names,
                       .rates = &rates,
                       .bytes_per_s = b->settings.split.enabled ? inventory_sum_rates(b, &rates) : 0,
                       .zones = zones,
                       .bundles_max = (size_t)b->settings.split.zone_bundles_max,
                       .overloaded = b->settings.shed.overloaded};
    TALLY_EACH(&b->zones, zone)
        zones[z.zone_count++] = zone->name;
    ox_strings_sort(zones, z.zone_count);
    size_t count;
    ox_free(ox_ownership_bundles(b->ownership, ZONE_NAMESPACE, &count));
    z.splits_left = z.bundles_max - OX_MIN(count, z.bundles_max);

    c->is_even &= zone_plan(&z);
    OX_ASSERT(!c->proposal.boundaries); // only one namespace is placed by zone
    c->proposal.boundaries = z.boundaries;
    c->proposal.boundary_count = z.boundary_count;
    if (z.left_out)
        ox_log_limit(b->shard->log, "loadBalancerZoneMaximumBundles", z.bundles_max, "topics=%zu", z.left_out);
}

// Also frees the pool.
static void inventory_plan_pool(struct inventory *c, struct pool *pool)
{
    if (pool->zoned && !pool->is_unsettled)
        inventory_plan_zones(c, pool);
    size_t zone_moves = pool->share.move_count;
    c->is_even &= !pool->is_unsettled && share_plan(&pool->share);
    for (size_t i = 0; i < pool->share.move_count; i++) {
        const struct share_move *m = &pool->share.moves[i];
        actions_add(&c->proposal.moves, (struct action){.reason = i < zone_moves ? REASON_ZONE : REASON_SHARE,
                                                        .ns = m->ns->name,
                                                        .range = m->range,
                                                        .source = m->source->id,
                                                        .destination = m->destination->id,
                                                        .whole_low = m->whole_low,
                                                        .topics = m->topics});
    }
    ox_free(pool->share.moves);
    ox_free(pool->share.bundles);
    ox_free(pool->share.brokers);
}

static void inventory_plan(struct inventory *c)
{
    struct pool small = pool_of_brokers(c->balancer);
    c->is_even = true;
    placement_note_zones(c->balancer);
    for (size_t i = 0; i < c->count; i++) {
        struct share_namespace *ns = &c->namespaces[i];
        if (ns->count < LARGE_TOPICS || ns->count < SHARE_MEAN_MIN * small.share.broker_count) {
            pool_add(&small, c->balancer, ns);
            continue;
        }
        struct pool large = pool_of_brokers(c->balancer);
        pool_add(&large, c->balancer, ns);
        inventory_plan_pool(c, &large);
    }
    inventory_plan_pool(c, &small);
}

// ---- listing

static ox_step inventory_list(struct ox_seq *s);

static int hash_compare(const void *left, const void *right)
{
    uint32_t a = *(const uint32_t *)left, b = *(const uint32_t *)right;
    return (a > b) - (a < b);
}

static ox_step inventory_listed(struct ox_seq *s)
{
    struct inventory *c = inventory_of(s);
    struct share_namespace *ns = &c->namespaces[c->listed++];
    ns->count = c->topics.count;
    ns->hashes = ox_calloc(ns->count + 1, sizeof *ns->hashes);
    for (size_t i = 0; i < ns->count; i++)
        ns->hashes[i] = ox_topic_name_hash(&(struct ox_topic_name){.full = c->topics.names[i]});
    qsort(ns->hashes, ns->count, sizeof *ns->hashes, hash_compare);
    if (strcmp(ns->name, ZONE_NAMESPACE) == 0)
        c->zoned = c->topics;
    else
        ox_topics_list_fini(&c->topics);
    return s->err == OX_OK || s->err == OX_E_NAMESPACE_NOT_FOUND ? OX_GOTO(s, inventory_list) : OX_FINISH(s, s->err);
}

static ox_step inventory_list(struct ox_seq *s)
{
    struct inventory *c = inventory_of(s);
    if (c->balancer->closing || c->balancer->shard->state != OX_SHARD_RUNNING)
        return OX_FINISH(s, OX_E_SHUTDOWN);
    if (c->listed == c->count)
        return OX_FINISH(s, OX_OK);
    c->topics = (struct ox_topics_list){0};
    ox_seq_bind(s, &c->topics.op, "balancer.inventory.list");
    ox_topics_list(c->balancer->shard, &c->topics, c->namespaces[c->listed].name);
    return OX_WAIT(s, inventory_listed);
}

// A namespace with a placement policy is not meant to be on all brokers.
static ox_step inventory_choose_namespaces(struct ox_seq *s)
{
    struct inventory *c = inventory_of(s);
    const struct ox_balancer *b = c->balancer;
    size_t count;
    ox_free(ox_ownership_members(b->ownership, &count));
    if (count < 2 || b->shard->owners.guest)
        return OX_GOTO(s, inventory_list);
    OX_CLEANUP(ox_free_ptr)
    struct ox_bundle_view *bundles = ox_ownership_bundles(b->ownership, NULL, &count);
    OX_CLEANUP(tally_fini)
    struct tally names = {0};
    for (size_t i = 0; i < count; i++)
        tally_at(&names, bundles[i].ns);
    TALLY_EACH(&names, ns)
        if (!placement_isolation(b, ns->name) && !placement_group(b, ns->name))
            *OX_APPEND(c->namespaces, c->count, c->cap) = (struct share_namespace){.name = ox_strdup(ns->name)};
    return OX_GOTO(s, inventory_list);
}

// Without the lists, the plan rests on the measured load alone.
static void inventory_done(struct ox_seq *s, enum ox_err err)
{
    struct inventory *c = inventory_of(s);
    struct ox_balancer *b = c->balancer;
    if (err == OX_OK)
        inventory_plan(c);
    c->caller->plan = b->closing ? NULL : decisions_plan_load(b);
    if (c->caller->plan)
        plan_rank(c->caller->plan, &c->proposal);
    c->caller->is_even = c->is_even;
    ox_op_finish(&c->caller->op, b->closing ? OX_E_SHUTDOWN : OX_OK);
    for (size_t i = 0; i < c->count; i++) {
        ox_free(c->namespaces[i].name);
        ox_free(c->namespaces[i].hashes);
    }
    ox_free(c->namespaces);
    proposal_fini(&c->proposal);
    ox_topics_list_fini(&c->zoned);
    ox_free(c);
    b->inventories--;
    shard_work_end(b->shard);
    balancer_check_idle(b);
}

void ox_balancer_plan(struct ox_balancer *b, struct ox_balancer_plan *op)
{
    op->plan = NULL;
    if (b->shard->state != OX_SHARD_RUNNING) {
        ox_op_complete(&op->op, OX_E_SHUTDOWN);
        return;
    }
    struct inventory *c = ox_malloc(sizeof *c);
    *c = (struct inventory){.balancer = b, .caller = op};
    ox_op_begin(&op->op);
    b->inventories++;
    shard_work_begin(b->shard);
    ox_seq_start(&c->seq, b->shard->loop, "balancer.inventory", inventory_choose_namespaces, inventory_done);
}
