// report.c - measures this broker's load and publishes it:
// {"usage", "bytesPerSecond", "topics", "bundles", "reportedAt", "heaviest": [{"bundle", "bytesPerSecond"}]}
// A broker with a zone adds "fetched" (see ox_balancer_find_fetched) and "busyTopics": {NAME: bytes per second}.
#include <math.h>
#include <string.h>

#include "broker/subscription/subscription.h"
#include "move/ownership/balance/balance_int.h"
#include "move/ownership/balance/zone.h"

#define BUSY_TOPICS_MAX 256

static void load_add(json_t *load, const char *member, double amount)
{
    json_t *sum = json_object_get(load, member);
    if (sum)
        json_real_set(sum, json_real_value(sum) + amount);
    else
        json_object_set_new(load, member, json_real(amount));
}

static void report_count_topic(struct topic_round *round, struct ox_topic *t)
{
    struct ox_balancer *b = CONTAINER_OF(round, struct ox_balancer, report.round);
    struct ox_bundle_view bundle;
    if (t->state != OX_TOPIC_OPEN || !ox_ownership_find(b->ownership, t->name.ns, ox_topic_name_hash(&t->name), &bundle))
        return;
    OX_CLEANUP(ox_free_ptr)
    char *key = balance_key(bundle.ns, bundle.range);
    json_t *load = ox_json_object_at(b->report.counting, key);
    size_t sessions = t->producers.count;
    OX_MAP_EACH_OF(&t->subscriptions, struct ox_subscription, by_name, subscription)
        sessions += subscription->consumers.count;
    load_add(load, "topics", 1);
    load_add(load, "sessions", (double)sessions);
    load_add(load, "messagesPerSecond", t->in.messages_per_s + t->out.messages_per_s);
    load_add(load, "bytesPerSecond", t->in.bytes_per_s + t->out.bytes_per_s);
    load_add(load, "bytesInPerSecond", t->in.bytes_per_s);
    if (b->report.topics && t->name.partition >= 0 && strcmp(t->name.ns, ZONE_NAMESPACE) == 0) {
        OX_CLEANUP(ox_free_ptr)
        char *topic = ox_topic_name_base(&t->name);
        load_add(b->report.topics, topic, t->in.bytes_per_s + t->out.bytes_per_s);
    }
}

static double report_sum(const struct ox_balancer *b, const char *member)
{
    double sum = 0;
    OX_JSON_MEMBERS(b->report.bundles, key, load)
        sum += ox_json_number(load, member);
    return sum;
}

static json_t *report_heaviest(const struct ox_balancer *b)
{
    json_t *list = json_array();
    OX_JSON_MEMBERS(b->report.bundles, key, load) {
        double bytes = ox_json_number(load, "bytesPerSecond");
        size_t at = json_array_size(list);
        while (at > 0 && ox_json_number(json_array_get(list, at - 1), "bytesPerSecond") < bytes)
            at--;
        if (bytes > 0)
            json_array_insert_new(list, at, json_pack("{s:s, s:I}", "bundle", key, "bytesPerSecond", llround(bytes)));
        json_array_remove(list, b->settings.report.bundles);
    }
    return list;
}

static void report_add_zone(const struct ox_balancer *b, json_t *report)
{
    const double *fetched = b->report.fetched_per_s;
    json_object_set_new(report, "fetched",
                        json_pack("{s:I, s:I, s:I}", "sameZone", llround(fetched[OX_CLIENT_ZONE_SAME]), "otherZone",
                                  llround(fetched[OX_CLIENT_ZONE_OTHER]), "unknownZone",
                                  llround(fetched[OX_CLIENT_ZONE_UNKNOWN])));
    // Placement costs bundles for good, and helps only consumers that state their zone.
    if (!b->report.fetched[OX_CLIENT_ZONE_SAME] && !b->report.fetched[OX_CLIENT_ZONE_OTHER])
        return;
    double least = fmax(ox_json_number(report, "bytesPerSecond") / BUSY_TOPICS_MAX, ZONE_BUSY_BYTES_PER_S);
    OX_JSON_MEMBERS(b->report.topics, topic, bytes)
        if (json_real_value(bytes) >= least)
            json_object_set_new(ox_json_object_at(report, "busyTopics"), topic,
                                json_integer(llround(json_real_value(bytes))));
}

json_t *ox_balancer_find_fetched(const struct ox_balancer *b, const char *broker)
{
    return json_object_get(json_object_get(b->inputs[INPUT_REPORTS].nodes, broker), "fetched");
}

static void report_sample_fetched(struct ox_balancer *b)
{
    double seconds = (double)(ox_now_ns(b->shard->loop) - b->report.sampled_ns + 1) / OX_SEC;
    for (size_t i = 0; i < OX_CLIENT_ZONE_COUNT; i++) {
        int64_t bytes = b->shard->out_bytes_by_zone[i].value;
        b->report.fetched_per_s[i] = fmax((double)(bytes - b->report.fetched[i]), 0) / seconds;
        b->report.fetched[i] = bytes;
    }
}

// One thread does all of a broker's work, so the broker is saturated when that thread is.
static void report_sample_usage(struct ox_balancer *b)
{
    const struct ox_balance_settings *s = &b->settings;
    uint64_t now_ns = ox_now_ns(b->shard->loop), cpu_ns = b->cpu_ns ? b->cpu_ns() : 0;
    double usage =
        s->report.cpu_weight * (double)(cpu_ns - b->report.sampled_cpu_ns) / (double)(now_ns - b->report.sampled_ns + 1);
    if (s->report.network_bytes_per_s > 0) {
        double in = report_sum(b, "bytesInPerSecond"), out = report_sum(b, "bytesPerSecond") - in;
        usage = fmax(usage, fmax(in * s->report.in_weight, out * s->report.out_weight) / s->report.network_bytes_per_s);
    }
    b->report.usage = b->report.usage * s->report.history + usage * (1 - s->report.history);
    b->report.sampled_ns = now_ns;
    b->report.sampled_cpu_ns = cpu_ns;
}

static bool report_differs(const struct ox_balancer *b, const json_t *now, const json_t *last, const char *member)
{
    double before = ox_json_number(last, member);
    return fabs(ox_json_number(now, member) - before) > b->settings.report.change * fmax(before, 0.05);
}

static bool report_is_due(const struct ox_balancer *b, const json_t *report)
{
    static const char *const members[] = {"usage", "bytesPerSecond", "topics"};
    const json_t *last = b->report.published;
    for (size_t i = 0; i < OX_COUNT(members); i++)
        if (report_differs(b, report, last, members[i]))
            return true;
    const json_t *fetched = json_object_get(report, "fetched");
    OX_JSON_MEMBERS(fetched, zone, bytes)
        if (report_differs(b, fetched, json_object_get(last, "fetched"), zone))
            return true;
    OX_JSON_MEMBERS(json_object_get(report, "busyTopics"), topic, bytes)
        if (!json_object_get(json_object_get(last, "busyTopics"), topic))
            return true;
    return !last || ox_json_number(last, "bundles") != ox_json_number(report, "bundles") ||
           ox_now_ns(b->shard->loop) - b->report.published_ns >= b->settings.report.interval_max_ns;
}

static void report_written(struct ox_op *op)
{
    struct ox_balancer *b = CONTAINER_OF(op, struct ox_balancer, report.put.op);
    if (op->err != OX_OK) { // the next report is then due in any case
        json_decref(b->report.published);
        b->report.published = NULL;
    }
    balancer_check_idle(b);
}

static void report_publish(struct ox_balancer *b)
{
    struct ox_loop *loop = b->shard->loop;
    ox_timer_start(&b->report.timer, b->settings.report.interval_ns);
    json_auto_t *report = json_pack("{s:f, s:f, s:f, s:I, s:I, s:o}", "usage", b->report.usage, "bytesPerSecond",
                                    report_sum(b, "bytesPerSecond"), "topics", report_sum(b, "topics"), "bundles",
                                    (json_int_t)json_object_size(b->report.bundles), "reportedAt",
                                    (json_int_t)ox_wall_ms(loop), "heaviest", report_heaviest(b));
    if (b->shard->owners.zone)
        report_add_zone(b, report);
    placement_note_zones(b);
    if (ox_op_pending(&b->report.put.op) || !report_is_due(b, report))
        return;
    json_decref(b->report.published);
    b->report.published = json_incref(report);
    b->report.published_ns = ox_now_ns(loop);
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf(REPORTS_PATH "/%s", ox_owners_self(&b->shard->owners).id);
    struct ox_buf value = ox_json_encode(report, RECORD_JSON_FLAGS);
    ox_op_init(&b->report.put.op, loop, report_written, "balancer.report");
    ox_meta_put(b->shard->meta, &b->report.put, path, value, OX_META_ANY, OX_META_EPHEMERAL);
    ox_buf_unref(&value);
}

static void report_counted(struct topic_round *round)
{
    struct ox_balancer *b = CONTAINER_OF(round, struct ox_balancer, report.round);
    json_decref(b->report.bundles);
    b->report.bundles = b->report.counting;
    b->report.counting = NULL;
    report_sample_fetched(b);
    report_sample_usage(b);
    report_publish(b);
    decisions_divide(b);
}

static void report_count(struct ox_timer *timer)
{
    struct ox_balancer *b = CONTAINER_OF(timer, struct ox_balancer, report.timer);
    b->report.counting = json_object();
    json_decref(b->report.topics);
    b->report.topics = b->shard->owners.zone ? json_object() : NULL;
    topic_round_start(&b->report.round);
}

void report_start(struct ox_balancer *b)
{
    b->report.round = (struct topic_round){.shard = b->shard, .visit = report_count_topic, .over = report_counted};
    b->report.sampled_ns = ox_now_ns(b->shard->loop);
    b->report.sampled_cpu_ns = b->cpu_ns ? b->cpu_ns() : 0;
    ox_timer_init(&b->report.timer, b->shard->loop, report_count);
    report_publish(b);
}
