// report.c - measures this broker's load and publishes it.
#include <math.h>
#include <string.h>

#include "broker/subscription/subscription.h"
#include "move/ownership/balance/balance_int.h"
#include "move/ownership/balance/zone.h"

#define BUSY_TOPICS_MAX 256

static struct bundle_load *loads_include(struct ox_map *loads, const struct ox_bundle_view *bundle)
{
    OX_CLEANUP(ox_free_ptr)
    char *key = balance_key(bundle->ns, bundle->range);
    struct bundle_load *load = CONTAINER_OR_NULL(ox_map_find_str(loads, key), struct bundle_load, by_key);
    if (!load) {
        load = ox_malloc_raw(sizeof *load);
        *load = (struct bundle_load){.key = ox_strdup(key), .ns = ox_strdup(bundle->ns), .range = bundle->range};
        ox_map_put_str(loads, &load->by_key, load->key);
    }
    return load;
}

static void loads_fini(struct ox_map *loads)
{
    LOADS_EACH(loads, load) {
        ox_map_remove(loads, &load->by_key);
        ox_free(load->key);
        ox_free(load->ns);
        ox_free(load);
    }
}

static void report_count_topic(struct topic_round *round, struct ox_topic *t)
{
    struct ox_balancer *b = CONTAINER_OF(round, struct ox_balancer, report.round);
    struct ox_bundle_view bundle;
    if (t->state != OX_TOPIC_OPEN || !ox_ownership_find(b->ownership, t->name.ns, ox_topic_name_hash(&t->name), &bundle))
        return;
    struct bundle_load *load = loads_include(&b->report.counting, &bundle);
    load->topics++;
    load->sessions += (double)t->producers.count;
    OX_MAP_EACH_OF(&t->subscriptions, struct ox_subscription, by_name, subscription)
        load->sessions += (double)subscription->consumers.count;
    load->messages_per_s += t->in.messages_per_s + t->out.messages_per_s;
    load->bytes_per_s += t->in.bytes_per_s + t->out.bytes_per_s;
    load->bytes_in_per_s += t->in.bytes_per_s;
    if (b->shard->owners.zone && t->name.partition >= 0 && strcmp(t->name.ns, ZONE_NAMESPACE) == 0) {
        OX_CLEANUP(ox_free_ptr)
        char *topic = ox_topic_name_base(&t->name);
        *tally_at(&b->report.topics, topic) += t->in.bytes_per_s + t->out.bytes_per_s;
    }
}

// Keeps the `count_max` heaviest bundles.
static void report_add_heavy(struct load_report *report, const struct bundle_load *load, size_t count_max)
{
    size_t at = report->heavy_count;
    OX_RESERVE(report->heaviest, report->heavy_cap, report->heavy_count + 1);
    for (; at > 0 && report->heaviest[at - 1].bytes_per_s < load->bytes_per_s; at--)
        report->heaviest[at] = report->heaviest[at - 1];
    report->heaviest[at] = (struct heavy_bundle){ox_strdup(load->ns), load->range, round(load->bytes_per_s)};
    if (++report->heavy_count > count_max)
        ox_free(report->heaviest[--report->heavy_count].ns);
}

static void report_add_zone(const struct ox_balancer *b, struct load_report *report)
{
    report->has_fetched = true;
    for (size_t i = 0; i < OX_CLIENT_ZONE_COUNT; i++)
        report->fetched_per_s[i] = round(b->report.fetched_per_s[i]);
    // Placement costs bundles for good, and helps only consumers that state a broker's zone.
    if (!b->racks.has_matched)
        return;
    double least = fmax(report->bytes_per_s / BUSY_TOPICS_MAX, ZONE_BUSY_BYTES_PER_S);
    TALLY_EACH(&b->report.topics, topic)
        if (topic->value >= least)
            *tally_at(&report->busy_topics, topic->name) = topic->value;
}

// The caller frees it with load_report_fini.
static struct load_report report_of(const struct ox_balancer *b)
{
    struct load_report report = {.usage = b->report.usage, .reported_ms = (double)ox_wall_ms(b->shard->loop)};
    LOADS_EACH(&b->report.bundles, load) {
        report.bundles++;
        report.topics += load->topics;
        report.bytes_per_s += load->bytes_per_s;
        if (load->bytes_per_s > 0)
            report_add_heavy(&report, load, b->settings.report.bundles);
    }
    if (b->shard->owners.zone)
        report_add_zone(b, &report);
    TALLY_EACH(&b->racks.unmatched, rack)
        tally_at(&report.unmatched_racks, rack->name);
    return report;
}

struct json_t *ox_balancer_dup_fetched(const struct ox_balancer *b, const char *broker)
{
    return load_report_dup_fetched(balancer_get_report(b, broker));
}

struct json_t *ox_balancer_dup_unmatched_racks(const struct ox_balancer *b, const char *broker)
{
    return load_report_dup_racks(balancer_get_report(b, broker));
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
        double in = 0, total = 0;
        LOADS_EACH(&b->report.bundles, load) {
            in += load->bytes_in_per_s;
            total += load->bytes_per_s;
        }
        double out = total - in;
        usage = fmax(usage, fmax(in * s->report.in_weight, out * s->report.out_weight) / s->report.network_bytes_per_s);
    }
    b->report.usage = b->report.usage * s->report.history + usage * (1 - s->report.history);
    b->report.sampled_ns = now_ns;
    b->report.sampled_cpu_ns = cpu_ns;
}

static bool report_differs(const struct ox_balancer *b, double now, double before)
{
    return fabs(now - before) > b->settings.report.change * fmax(before, 0.05);
}

static bool report_adds_name(const struct tally *now, const struct tally *before)
{
    TALLY_EACH(now, item)
        if (!tally_has(before, item->name))
            return true;
    return false;
}

static bool report_is_due(const struct ox_balancer *b, const struct load_report *report)
{
    const struct load_report *last = &b->report.published;
    if (!b->report.is_published || report->bundles != last->bundles || report_differs(b, report->usage, last->usage) ||
        report_differs(b, report->bytes_per_s, last->bytes_per_s) || report_differs(b, report->topics, last->topics))
        return true;
    for (size_t i = 0; i < OX_CLIENT_ZONE_COUNT; i++)
        if (report_differs(b, report->fetched_per_s[i], last->fetched_per_s[i]))
            return true;
    if (report_adds_name(&report->busy_topics, &last->busy_topics) ||
        report_adds_name(&report->unmatched_racks, &last->unmatched_racks) ||
        report_adds_name(&last->unmatched_racks, &report->unmatched_racks))
        return true;
    return ox_now_ns(b->shard->loop) - b->report.published_ns >= b->settings.report.interval_max_ns;
}

static void report_written(struct ox_op *op)
{
    struct ox_balancer *b = CONTAINER_OF(op, struct ox_balancer, report.put.op);
    b->report.is_published = op->err == OX_OK;
    balancer_check_idle(b);
}

static void report_publish(struct ox_balancer *b)
{
    struct ox_loop *loop = b->shard->loop;
    ox_timer_start(&b->report.timer, b->settings.report.interval_ns);
    placement_note_zones(b);
    racks_review(b);
    struct load_report report = report_of(b);
    if (ox_op_pending(&b->report.put.op) || !report_is_due(b, &report)) {
        load_report_fini(&report);
        return;
    }
    load_report_fini(&b->report.published);
    b->report.published = report;
    b->report.published_ns = ox_now_ns(loop);
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf(REPORTS_PATH "/%s", ox_owners_self(&b->shard->owners).id);
    struct ox_buf value = load_report_encode(&report);
    ox_op_init(&b->report.put.op, loop, report_written, "balancer.report");
    ox_meta_put(b->shard->meta, &b->report.put, path, value, OX_META_ANY, OX_META_EPHEMERAL);
    ox_buf_unref(&value);
}

static void report_counted(struct topic_round *round)
{
    struct ox_balancer *b = CONTAINER_OF(round, struct ox_balancer, report.round);
    loads_fini(&b->report.bundles);
    b->report.bundles = b->report.counting;
    b->report.counting = (struct ox_map){0};
    report_sample_fetched(b);
    report_sample_usage(b);
    report_publish(b);
    decisions_divide(b);
}

static void report_count(struct ox_timer *timer)
{
    struct ox_balancer *b = CONTAINER_OF(timer, struct ox_balancer, report.timer);
    tally_fini(&b->report.topics);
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

void report_forget(struct ox_balancer *b)
{
    loads_fini(&b->report.counting);
    loads_fini(&b->report.bundles);
    tally_fini(&b->report.topics);
    load_report_fini(&b->report.published);
}
