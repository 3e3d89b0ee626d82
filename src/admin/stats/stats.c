// stats.c - the routes of topic statistics, and the answers to stats and partitioned-stats.
#include <string.h>

#include "admin/stats/stats_int.h"
#include "broker/format/entry.h"
#include "broker/stats/lag.h"
#include "gen/rest_routes.h"

#define SCAN_NS (3 * OX_SEC) // for the reads that find how late a partition's subscriptions are

// ---- the oldest message of a backlog is read: how long has it been there?

static ox_step stats_look(struct admin_each *e);

static struct stats_options stats_options(struct admin_request *r)
{
    return (struct stats_options){.no_publishers = admin_query_true(r, "excludePublishers"),
                                  .no_consumers = admin_query_true(r, "excludeConsumers"),
                                  .earliest = admin_query_true(r, "getEarliestTimeInBacklog")};
}

static void stats_add(struct admin_request *r, json_t *stats)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    stats_print(&text, stats);
    admin_add(r, text.data, text.len);
}

static ox_step stats_merged(struct ox_seq *s)
{
    return each_ran(CONTAINER_OF(s, struct admin_each, seq), OX_OK);
}

static ox_step stats_tell(struct admin_each *e)
{
    struct stats_options options = stats_options(e->request);
    options.times = e->notes;
    options.scan_ns = (uint64_t)e->number;
    json_t *stats = stats_topic(e->topic, options);
    bool is_long = stats_are_long(stats);
    if (e->verb->merge)
        e->verb->merge(e, stats);
    else if (is_long)
        return stats_add_aside(e, stats);
    else
        stats_add(e->request, stats);
    json_decref(stats);
    return is_long ? OX_SLEEP(&e->seq, ADMIN_PAUSE_NS, stats_merged) : each_ran(e, OX_OK);
}

static ox_step stats_scanned(struct ox_seq *s)
{
    struct admin_each *e = CONTAINER_OF(s, struct admin_each, seq);
    return e->topic->state == OX_TOPIC_OPEN ? stats_tell(e) : each_ran(e, OX_E_TOPIC_FENCED);
}

static ox_step stats_scan(struct admin_each *e)
{
    if (!admin_query_true(e->request, "lagSeconds"))
        return stats_tell(e);
    e->number = (int64_t)ox_now_ns(e->seq.loop);
    each_bind(e, &e->u.op);
    ox_lag_scan(e->topic->shard, &e->u.op, e->topic, SCAN_NS);
    return OX_WAIT(&e->seq, stats_scanned);
}

// The first entry that a subscription has not acknowledged; entry -1: none, or one in a place that may be slow to answer.
static struct ox_pos stats_first(const struct ox_subscription *s)
{
    struct ox_pos pos = s && s->cursor ? ox_subscription_nth(s, 1) : OX_POS_EARLIEST;
    const struct ox_ml_ledger *l = pos.entry >= 0 ? ox_ml_ledger(s->topic->ml, pos.ledger) : NULL;
    return l && !l->lost && l->where.place == s->topic->shard->router->active ? pos : OX_POS_EARLIEST;
}

static ox_step stats_looked(struct ox_seq *s)
{
    struct admin_each *e = CONTAINER_OF(s, struct admin_each, seq);
    uint64_t ms = 0;
    if (!s->err && ox_entry_time_ms(e->u.peek.entry.data, &ms))
        json_object_iter_set_new(e->notes, e->note, json_integer((json_int_t)ms));
    if (!s->err)
        ox_buf_unref(&e->u.peek.entry.data);
    e->note = json_object_iter_next(e->notes, e->note);
    return stats_look(e);
}

static ox_step stats_look(struct admin_each *e)
{
    for (; e->note; e->note = json_object_iter_next(e->notes, e->note)) {
        struct ox_pos pos = stats_first(ox_subscription_find(e->topic, json_object_iter_key(e->note)));
        if (pos.entry < 0)
            continue;
        e->u.peek = (struct ox_peek){.pos = pos};
        each_bind(e, &e->u.peek.op);
        ox_topic_peek(e->topic, &e->u.peek);
        return OX_WAIT(&e->seq, stats_looked);
    }
    return stats_scan(e);
}

// All with a backlog, or the slowest one.
static ox_step stats_run(struct admin_each *e)
{
    bool all = stats_options(e->request).earliest;
    const struct ox_subscription *slowest = NULL;
    json_decref(e->notes);
    e->notes = json_object();
    OX_MAP_EACH_OF(&e->topic->subscriptions, const struct ox_subscription, by_name, s) {
        if (!s->cursor || !e->topic->ml || ox_pos_cmp(s->cursor->mark_delete, e->topic->ml->last) >= 0)
            continue;
        if (all)
            put(e->notes, s->name, json_integer(0));
        if (s->durable && (!slowest || ox_pos_cmp(s->cursor->mark_delete, slowest->cursor->mark_delete) < 0))
            slowest = s;
    }
    if (slowest && !all)
        put(e->notes, slowest->name, json_integer(0));
    e->note = json_object_iter(e->notes);
    return stats_look(e);
}

static void stats_answer(struct admin_each *e)
{
    admin_added(e->request, HTTP_OK, "application/json");
}

static const struct admin_verb stats_verb = {
    .name = "admin.topic.stats", .partitioned = EACH_NOT_FOUND, .run = stats_run, .answer = stats_answer};

// ---- sums over partitions

// e->result: the sum. Each partition goes into the answer at once: all together they are too much for one turn.
static void partitioned_merge(struct admin_each *e, json_t *one)
{
    if (!e->result) {
        e->result = json_object();
        admin_adds(e->request, "{\"partitions\":{");
    }
    OX_JSON_MEMBERS(json_object_get(one, "subscriptions"), name, subscription) // a Pulsar broker does not report it
        if (admin_query_true(e->request, "lagSeconds") && !json_object_get(subscription, "lagSeconds"))
            put(subscription, "lagSeconds", json_integer(OX_LAG_UNKNOWN));
    const char *wanted = admin_query(e->request, "perPartition");
    if (!wanted || strcasecmp(wanted, "false") != 0) {
        admin_adds(e->request, e->at ? "," : "");
        admin_add_text(e->request, e->name.full);
        admin_adds(e->request, ":");
        stats_add(e->request, one);
    }
    stats_sum_into(e->result, one, e->request->admin->shard->config.cluster);
}

static void partitioned_answer(struct admin_each *e)
{
    stats_sum_finish(e->result);
    json_object_del(e->result, "ownerBroker");
    json_object_del(e->result, "deduplicationStatus");
    json_object_del(e->result, "oldestBacklogMessageSubscriptionName");
    OX_CLEANUP(ox_str_fini)
    struct ox_str sum = {0};
    stats_print(&sum, e->result);
    admin_adds(e->request, json_object_size(e->result) ? "}," : "}");
    admin_add(e->request, sum.data + 1, sum.len - 2); // without its braces
    stats_metadata_answer(e);
}

static const struct admin_verb partitioned_verb = {.name = "admin.topic.stats",
                                                   .partitioned = EACH_PARTITION,
                                                   .only_partitioned = true,
                                                   .plain = stats_partitioned_plain,
                                                   .run = stats_run,
                                                   .answer = partitioned_answer,
                                                   .remote_path = "stats",
                                                   .merge = partitioned_merge};

static const struct admin_route routes[] = {ADMIN_ROUTES_STATS};
const struct admin_route_table admin_stats = {routes, OX_COUNT(routes)};
