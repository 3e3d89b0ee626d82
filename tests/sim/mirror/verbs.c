// verbs.c - the operator, who uses the routes that oxbowctl uses.
#include <stdlib.h>
#include <string.h>

#include "base/encoding/json.h"
#include "client/http/call.h"
#include "kafka/mirror/mirror.h"
#include "kafka/topics/change.h"
#include "pair.h"

#define TOPICS "{\"topics\":[\"t\"]}"
#define TOPICS_TRUNCATE "{\"topics\":[\"t\"],\"truncate\":true}"
#define PROPERTY(name, value) "{\"config\":{\"" name "\":\"" value "\"}}"
#define FINISH_ROUNDS 30

// The body of a successful answer, or NULL. The caller releases it.
static json_t *site_ask(struct site *s, const char *method, const char *verb, const char *body)
{
    struct pair *p = s->pair;
    struct ox_http_call call = {.timeout_ns = 300 * OX_SEC};
    OX_CLEANUP(ox_free_ptr)
    char *url = ox_asprintf("http://%s:8080/admin/v2/mirrors/m%s", s->name, verb);
    pair_note(p, "%s %s %s", method, url, body ? body : "");
    ox_op_init(&call.op, ox_sim_loop(p->outside), ox_sim_done, "pair.rest");
    ox_http_call(ox_sim_net(p->outside), &call, method, url, body);
    enum ox_err err = pair_wait(p, &call.op);
    pair_note(p, "  %s %u %s", ox_err_name(err), call.status, ox_str_get(&call.body));
    json_t *answer = err || call.status >= 300 ? NULL
                     : call.body.len           ? json_loads(call.body.data, 0, NULL)
                                               : json_true();
    ox_http_call_fini(&call);
    return answer;
}

static bool site_tell(struct site *s, const char *method, const char *verb, const char *body)
{
    json_auto_t *answer = site_ask(s, method, verb, body);
    return answer != NULL;
}

// ---- verbs whose answers are checked

static bool verb_create(struct site *s)
{
    OX_CLEANUP(ox_free_ptr)
    char *body = ox_asprintf(PROPERTY(OX_MIRROR_BOOTSTRAP, "%s:9092"), site_other(s)->name);
    return site_tell(s, "PUT", "", body);
}

// True if the topic is being copied.
static bool verb_describe(struct site *s)
{
    json_auto_t *mirror = site_ask(s, "GET", "", NULL);
    const json_t *topic = json_array_get(json_object_get(mirror, "topics"), 0);
    oracle_described(s, mirror);
    return topic && !ox_json_text_is(topic, "state", "STOPPED") && !ox_json_text_is(topic, "state", "STOPPING");
}

static bool verb_ready(struct site *s)
{
    json_auto_t *answer = site_ask(s, "GET", "/ready", NULL);
    bool ready = json_is_true(json_object_get(answer, "ready"));
    if (ready)
        oracle_complete(s, "ready", false);
    return ready;
}

static bool verb_caught_up(struct site *s)
{
    json_auto_t *answer = verb_describe(s) ? site_ask(s, "GET", "/caught-up", NULL) : NULL;
    bool caught_up = json_is_true(json_object_get(answer, "caughtUp"));
    if (caught_up)
        oracle_complete(s, "caught up", true);
    return caught_up;
}

static bool verb_verify(struct site *s)
{
    json_auto_t *answer = site_ask(s, "POST", "/verify", NULL);
    oracle_verified(s, answer);
    return json_is_true(json_object_get(answer, "equal"));
}

static bool verb_remove(struct site *s)
{
    s->pair->failed_over = true;
    return site_tell(s, "POST", "/remove", TOPICS);
}

// ---- the operator

static const struct verb {
    uint32_t weight;
    bool on_source; // it is meant for a cluster that does not mirror the topic
    bool (*run)(struct site *s);
    const char *method, *path, *body;
} verbs[] = {
    {14, .run = verb_ready},
    {12, .run = verb_caught_up},
    {12, .run = verb_verify},
    {2, .run = verb_remove},
    {4, true, .run = verb_create},
    {12, true, NULL, "POST", "/add", TOPICS},
    {3, true, NULL, "POST", "/add", TOPICS_TRUNCATE},
    {1, true, NULL, "DELETE", "", NULL},
    {5, false, NULL, "POST", "/pause", TOPICS},
    {10, false, NULL, "POST", "/resume", TOPICS},
    {4, false, NULL, "POST", "/recover", TOPICS},
    {4, false, NULL, "POST", "/recover", TOPICS_TRUNCATE},
    {2, false, NULL, "POST", "", PROPERTY(OX_MIRROR_THROTTLE, "100")},
    {3, false, NULL, "POST", "", PROPERTY(OX_MIRROR_THROTTLE, "0")},
    {1, false, NULL, "POST", "", PROPERTY(OX_MIRROR_UNCLEAN, "true")},
    {1, false, NULL, "POST", "", PROPERTY(OX_MIRROR_UNCLEAN, "false")},
};

// One verb in ten goes to a cluster that it is not meant for.
void verbs_step(struct pair *p)
{
    uint32_t total = 0;
    for (size_t i = 0; i < OX_COUNT(verbs); i++)
        total += verbs[i].weight;
    const struct verb *v = verbs;
    for (uint32_t roll = pair_roll(p, total); roll >= v->weight; v++)
        roll -= v->weight;
    struct site *s = &p->sites[pair_roll(p, 2)];
    if (site_is_writable(s) != v->on_source && pair_roll(p, 10))
        s = site_other(s);
    if (v->run)
        v->run(s);
    else
        site_tell(s, v->method, v->path, v->body);
}

void verbs_begin(struct pair *p)
{
    static const char *const retentions[] = {"1000", "4000", "20000"};
    struct oxbowd *b = site_serving(&p->sites[0]);
    struct ox_kafka_topic_create create = {.name = "t", .partitions = p->partitions};
    OX_ASSERT(b);
    ox_kv_add(&create.configs, "cleanup.policy", !p->compacted ? "delete" : p->deletes ? "compact,delete" : "compact");
    ox_kv_add(&create.configs, "delete.retention.ms", retentions[pair_roll(p, OX_COUNT(retentions))]);
    ox_kv_add(&create.configs, "segment.ms", pair_roll(p, 2) ? "1000" : "5000");
    ox_kv_add(&create.configs, "min.cleanable.dirty.ratio", "0.01");
    ox_op_init(&create.op, b->loop, ox_sim_done, "pair.create");
    ox_kafka_topic_create(&b->kafka, &create);
    bool created = pair_wait(p, &create.op) == OX_OK;
    ox_kv_fini(&create.configs);
    if (!created || !verb_create(&p->sites[0]) || !verb_create(&p->sites[1]) ||
        !site_tell(&p->sites[1], "POST", "/add", TOPICS))
        pair_violation(p, "the mirror cannot be set up");
}

static void site_decide_all(struct site *s)
{
    for (int32_t i = 0; i < s->pair->partitions; i++)
        while (producers_decide(s, i) && site_is_writable(s))
            oracle_look(s->pair);
}

void verbs_finish(struct pair *p)
{
    struct site *copy = &p->sites[!verb_describe(&p->sites[0])], *source = site_other(copy);
    if (verb_describe(source))
        verb_remove(source);
    verb_create(copy);
    site_tell(copy, "POST", "", PROPERTY(OX_MIRROR_THROTTLE, "0"));
    for (int round = 0; round < FINISH_ROUNDS && !p->violation[0]; round++) {
        oracle_look(p);
        site_decide_all(source);
        site_tell(copy, "POST", "/add", TOPICS_TRUNCATE);
        site_tell(copy, "POST", "/resume", TOPICS);
        site_tell(copy, "POST", "/recover", TOPICS_TRUNCATE);
        pair_run(p, 4 * OX_SEC);
        if (verb_caught_up(copy) && verb_ready(copy) && verb_verify(copy))
            return;
    }
    pair_violation(p, "%s does not become a copy that is ready and equal", copy->name);
}
