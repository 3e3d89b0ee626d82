// print.c - turns the statistics of a topic into text.
#include "admin/stats/stats_int.h"

#define LONG_ITEMS 100U // publishers, subscriptions and consumers

typedef void print_fn(struct ox_str *out, json_t *value);

// Prints an object, with a function of its own for one member.
static void print_around(struct ox_str *out, json_t *object, const char *name, print_fn *print)
{
    json_t *member = json_incref(json_object_get(object, name));
    json_object_del(object, name);
    ox_json_append(out, object, 0);
    if (!member)
        return;
    ox_str_truncate(out, out->len - 1);
    ox_str_addf(out, "%s\"%s\":", json_object_size(object) ? "," : "", name);
    print(out, member);
    ox_str_adds(out, "}");
    put(object, name, member);
}

static void print_ranges(struct ox_str *out, json_t *ranges)
{
    if (json_is_string(ranges))
        ox_str_adds(out, json_string_value(ranges));
    else
        ox_json_append(out, ranges, 0); // from another broker
}

static void print_consumers(struct ox_str *out, json_t *consumers)
{
    ox_str_adds(out, "[");
    OX_JSON_EACH(consumers, consumer) {
        ox_str_adds(out, consumer_index ? "," : "");
        print_around(out, consumer, STATS_RANGES, print_ranges);
    }
    ox_str_adds(out, "]");
}

static void print_subscriptions(struct ox_str *out, json_t *subscriptions)
{
    const char *comma = "";
    ox_str_adds(out, "{");
    OX_JSON_MEMBERS(subscriptions, name, subscription) {
        json_auto_t *key = json_string(name);
        ox_str_adds(out, comma);
        ox_json_append(out, key, 0);
        ox_str_adds(out, ":");
        print_around(out, subscription, "consumers", print_consumers);
        comma = ",";
    }
    ox_str_adds(out, "}");
}

void stats_print(struct ox_str *out, json_t *stats)
{
    print_around(out, stats, "subscriptions", print_subscriptions);
}

bool stats_are_long(const json_t *stats)
{
    size_t items = json_array_size(json_object_get(stats, "publishers"));
    OX_JSON_MEMBERS(json_object_get(stats, "subscriptions"), name, subscription)
        items += 1 + json_array_size(json_object_get(subscription, "consumers"));
    return items > LONG_ITEMS;
}

// ---- on a worker thread

struct printing {
    struct ox_job job;
    json_t *stats;
    struct ox_str text;
};

static void printing_run(struct ox_job *job)
{
    struct printing *p = CONTAINER_OF(job, struct printing, job);
    stats_print(&p->text, p->stats);
    json_decref(p->stats);
    p->stats = nullptr;
}

static ox_step printing_done(struct ox_seq *s)
{
    struct admin_each *e = CONTAINER_OF(s, struct admin_each, seq);
    struct printing *p = e->note;
    if (!s->err)
        admin_add(e->request, p->text.data, p->text.len);
    json_decref(p->stats);
    ox_str_fini(&p->text);
    ox_free(p);
    return each_ran(e, s->err);
}

ox_step stats_add_aside(struct admin_each *e, json_t *take_stats)
{
    struct printing *p = e->note = ox_malloc(sizeof *p);
    *p = (struct printing){.job = {.run = printing_run, .lane = OX_LANE_DECODE}, .stats = take_stats};
    each_bind(e, &p->job.op);
    ox_job_submit(e->seq.loop, &p->job);
    return OX_WAIT(&e->seq, printing_done);
}
