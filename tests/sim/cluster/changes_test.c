// changes_test.c - a broker dies at each step of each administrative change. With no further request, the change is
// then whole or absent, or the list that `oxbowctl status` shows names it.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../kafka_client.h"
#include "base/encoding/crc32c.h"
#include "base/encoding/json.h"
#include "client/http/call.h"
#include "io/age.h"
#include "scenario.h"

#define TOPIC "persistent/" RIG_NS "/probe"
#define PART(n) TOPIC "-partition-" #n
#define GROUP "kafka/groups/probe"
#define RESET(extra) "{\"topics\":[\"probe\"],\"execute\":true," extra "}"
#define SCHEMA "{\"type\":\"STRING\",\"schema\":\"\"}"
#define TENANT "{\"allowedClusters\":[\"standalone\"]}"

#define POINTS_MAX 1024U
#define TIMED_POINTS 4U           // for the steps that write to ledgers instead of the metadata
#define QUIET_NS (8 * OX_SEC)     // a session's timeout, a takeover and a review
#define PATIENCE_NS (60 * OX_SEC) // for a change that the brokers are still working on

struct request {
    const char *method, *path, *body; // the path is below /admin/v2; the method "KAFKA" takes the API's name
};

enum ending {
    ENDS,           // whole or absent, and never named
    MAY_BE_NAMED,   // repeating it then makes it whole
    MAY_BE_PARTIAL, // likewise, but it cannot be repeated, so the operator dismisses it
};

struct change {
    const char *name;
    enum ending ending;
    void (*prepare)(struct rig *r); // may be NULL
    struct request request;
    const char *probe, *member; // a GET, or NULL, whose members of this name belong to the state
    unsigned stride;            // it dies at every so many writes; 0 means 1
};

// ---- requests

struct call {
    struct ox_http_call http;
    struct kafka_client kafka;
    struct ox_op *op;
};

static void call_kafka(struct rig *r, struct call *c, const char *api)
{
    static const char *names[] = {"probe"};
    struct oxk_create_topics_request_config configs[] = {{"cleanup.policy", "compact"}, {"retention.ms", "-1"}};
    struct oxk_create_topics_request_topic topic = {"probe", 3, .replication_factor = 1, .configs = configs, .n_configs = 2};
    struct oxk_create_partitions_request_topic grown = {.name = "probe", .count = 50};
    kafka_open(&c->kafka, r, 30 * OX_SEC);
    c->op = &c->kafka.call.op;
    if (strcmp(api, "DeleteTopics") == 0)
        kafka_send(&c->kafka, OX_KAFKA_API_DELETE_TOPICS, 3,
                   &(struct oxk_delete_topics_request){NULL, 0, names, 1, KAFKA_TIMEOUT_MS});
    else if (strcmp(api, "CreateTopics") == 0)
        kafka_create(&c->kafka, &topic, 1);
    else
        kafka_send(&c->kafka, OX_KAFKA_API_CREATE_PARTITIONS, 3,
                   &(struct oxk_create_partitions_request){&grown, 1, KAFKA_TIMEOUT_MS, false});
}

static void call_start(struct rig *r, struct call *c, struct request q)
{
    const struct rig_broker *b = &r->brokers[!rig_serving(&r->brokers[0])];
    *c = (struct call){.op = &c->http.op, .kafka.broker = (size_t)(b - r->brokers)};
    if (strcmp(q.method, "KAFKA") == 0) {
        call_kafka(r, c, q.path);
        return;
    }
    OX_CLEANUP(ox_free_ptr)
    char *url = ox_asprintf("http://%s/admin/v2/%s", b->id, q.path);
    ox_op_init(c->op, ox_sim_loop(r->outside), ox_sim_done, "test");
    ox_http_call(ox_sim_net(r->outside), &c->http, q.method, url, q.body);
}

// True if it has succeeded. `ret` may be NULL.
static bool call_finish(struct rig *r, struct call *c, json_t **ret)
{
    bool ok = rig_wait(r, c->op) == OX_OK && (c->kafka.rig ? !kafka_error(&c->kafka) : c->http.status / 100 == 2);
    if (r->verbose)
        print_error("<<< %u %s\n", c->http.status, ox_str_get(&c->http.body));
    if (ret)
        *ret = ok ? json_loads(ox_str_get(&c->http.body), JSON_DECODE_ANY, NULL) : NULL;
    ox_http_call_fini(&c->http);
    kafka_close(&c->kafka);
    return ok;
}

static bool ask(struct rig *r, struct request q, json_t **ret)
{
    struct call c;
    call_start(r, &c, q);
    return call_finish(r, &c, ret);
}

static void must(struct rig *r, const char *method, const char *path, const char *body)
{
    if (!ask(r, (struct request){method, path, body}, NULL))
        fail_msg("%s %s has failed %s", method, path, r->violation);
}

// ---- what the changes start from

static void fill(struct rig *r, const char *topic)
{
    char path[128];
    snprintf(path, sizeof path, "%s/messages", topic);
    must(r, "POST", path, "{\"value\":\"m\"}");
}

static void fill_partitions(struct rig *r)
{
    fill(r, PART(0));
    fill(r, PART(1));
    fill(r, PART(2));
}

static void with_kafka_topic(struct rig *r)
{
    must(r, "PUT", TOPIC "/kafka", "{\"partitions\":3}");
    fill_partitions(r);
}

static void with_48_partitions(struct rig *r)
{
    must(r, "PUT", TOPIC "/kafka", "{\"partitions\":48}");
    fill_partitions(r);
}

static void with_pulsar_topic(struct rig *r)
{
    must(r, "PUT", TOPIC "/partitions", "3");
    must(r, "PUT", TOPIC "/subscription/s", NULL);
    fill_partitions(r);
}

static void with_schema_and_policy(struct rig *r)
{
    with_pulsar_topic(r);
    must(r, "POST", "schemas/" RIG_NS "/probe/schema", SCHEMA);
    must(r, "POST", TOPIC "/maxProducers", "5");
}

static void with_plain_topic(struct rig *r)
{
    must(r, "PUT", TOPIC, NULL);
    must(r, "PUT", TOPIC "/subscription/s", NULL);
    fill(r, TOPIC);
    must(r, "POST", "schemas/" RIG_NS "/probe/schema", SCHEMA);
}

static void with_empty_namespace(struct rig *r)
{
    must(r, "PUT", "tenants/probe", TENANT);
    must(r, "PUT", "namespaces/probe/a", NULL);
}

static void with_namespace(struct rig *r)
{
    with_empty_namespace(r);
    must(r, "PUT", "persistent/probe/a/t/partitions", "1");
}

static void with_two_namespaces(struct rig *r)
{
    with_empty_namespace(r);
    must(r, "PUT", "namespaces/probe/b", NULL);
}

static void with_group(struct rig *r)
{
    with_kafka_topic(r);
    must(r, "POST", GROUP "/reset-offsets", RESET("\"to\":\"earliest\""));
}

static void with_share_group(struct rig *r)
{
    with_kafka_topic(r);
    must(r, "POST", GROUP "/reset-offsets", RESET("\"to\":\"earliest\",\"share\":true"));
}

static void with_cluster(struct rig *r)
{
    must(r, "PUT", "clusters/probe", "{\"serviceUrl\":\"http://b0:8080\"}");
    must(r, "POST", "clusters/probe/failureDomains/a", "{\"brokers\":[\"b0:8080\"]}");
}

#define BACKLOGS TOPIC "/partitioned-stats?perPartition=true", "msgBacklog"

static const struct change changes[] = {
    {"DeleteTopics", ENDS, with_48_partitions, .request = {"KAFKA", "DeleteTopics", NULL}, .stride = 9},
    {"delete a partitioned topic", ENDS, with_schema_and_policy, .request = {"DELETE", TOPIC "/partitions", NULL},
     TOPIC "/maxProducers", ""},
    {"CreateTopics", ENDS, NULL, .request = {"KAFKA", "CreateTopics", NULL}, TOPIC "/kafka", "value"},
    {"CreatePartitions", ENDS, with_kafka_topic, .request = {"KAFKA", "CreatePartitions", NULL}},
    {"add partitions", ENDS, with_pulsar_topic, .request = {"POST", TOPIC "/partitions", "5"}},
    {"configure a Kafka topic", ENDS, with_kafka_topic,
     .request = {"POST", TOPIC "/kafka", "{\"configs\":[\"retention.ms=-1\",\"cleanup.policy=compact\"]}"},
     TOPIC "/kafka", "value"},
    {"set a topic policy", ENDS, with_pulsar_topic, .request = {"POST", TOPIC "/maxProducers", "5"},
     TOPIC "/maxProducers", ""},
    {"set quotas", ENDS, NULL,
     .request = {"POST", "kafka/quotas", "{\"user\":\"u\",\"producerByteRate\":1000,\"consumerByteRate\":1000}"}},
    {"reset a group", ENDS, with_group, .request = {"POST", GROUP "/reset-offsets", RESET("\"to\":\"latest\"")}, GROUP,
     "offset"},
    {"delete a group", ENDS, with_group, .request = {"DELETE", GROUP, NULL}, GROUP, "offset"},
    {"create 1001 partitions", MAY_BE_NAMED, NULL, .request = {"PUT", TOPIC "/partitions", "1001"}},
    {"create with properties", MAY_BE_PARTIAL, NULL,
     .request = {"PUT", TOPIC "/partitions", "{\"partitions\":2,\"properties\":{\"a\":\"b\"}}"}, TOPIC "/properties", "a"},
    {"configure a Pulsar topic", MAY_BE_NAMED, with_pulsar_topic,
     .request = {"POST", TOPIC "/kafka", "{\"configs\":[\"retention.ms=86400000\"]}"}, TOPIC "/kafka", "value"},
    {"delete a plain topic", MAY_BE_NAMED, with_plain_topic, .request = {"DELETE", TOPIC, NULL}},
    {"DeleteTopics of a plain topic", MAY_BE_PARTIAL, with_plain_topic, .request = {"KAFKA", "DeleteTopics", NULL}},
    {"create a subscription", MAY_BE_NAMED, with_pulsar_topic, .request = {"PUT", TOPIC "/subscription/new", NULL}},
    {"delete a subscription", MAY_BE_NAMED, with_pulsar_topic, .request = {"DELETE", TOPIC "/subscription/s", NULL}},
    {"clear a backlog", MAY_BE_NAMED, with_pulsar_topic, .request = {"POST", TOPIC "/subscription/s/skip_all", NULL}, BACKLOGS},
    {"truncate", MAY_BE_NAMED, with_pulsar_topic, .request = {"DELETE", TOPIC "/truncate", NULL}, BACKLOGS},
    {"delete records", MAY_BE_NAMED, with_group,
     .request = {"POST", TOPIC "/delete-records", "{\"all\":true,\"execute\":true}"}, GROUP, "logStartOffset"},
    {"unsubscribe a namespace", MAY_BE_NAMED, with_pulsar_topic,
     .request = {"POST", "namespaces/" RIG_NS "/unsubscribe/s", NULL}},
    {"clear a namespace", MAY_BE_NAMED, with_pulsar_topic,
     .request = {"POST", "namespaces/" RIG_NS "/clearBacklog", NULL}, BACKLOGS},
    {"reset a share group", MAY_BE_NAMED, with_share_group,
     .request = {"POST", GROUP "/reset-offsets", RESET("\"to\":\"latest\"")}, GROUP, "offset"},
    {"delete a share group", MAY_BE_PARTIAL, with_share_group, .request = {"DELETE", GROUP, NULL}, GROUP, "offset"},
    {"delete a namespace", MAY_BE_NAMED, with_namespace, .request = {"DELETE", "namespaces/probe/a?force=true", NULL}},
    {"delete a tenant", MAY_BE_NAMED, with_two_namespaces, .request = {"DELETE", "tenants/probe?force=true", NULL}},
    {"delete a cluster", MAY_BE_NAMED, with_cluster, .request = {"DELETE", "clusters/probe", NULL}},
};

// ---- the state of the cluster

// The order of the nodes does not matter.
static void state_add_node(void *ctx, const char *path, struct ox_buf value)
{
    bool is_admin = strstr(path, "/admin/") == path && !strstr(path, "/local-policies/");
    bool is_log = strstr(path, "/managed-ledgers/") == path || strstr(path, "/schemas/") == path;
    bool is_probed = strstr(path, "probe") && !strstr(path, "__") && (is_admin || is_log);
    if (!is_probed && strcmp(path, "/oxbow/kafka-quotas") != 0)
        return;
    json_auto_t *node = is_admin ? ox_json_parse(value) : NULL;
    uint32_t facts[] = {(uint32_t)ox_json_int(node, "partitions"), ox_json_true(node, "deleted"),
                        is_probed ? 0 : (uint32_t)value.len};
    *(uint32_t *)ctx += ox_crc32c(ox_crc32c(0, path, strlen(path)), facts, sizeof facts);
}

// NOLINTNEXTLINE(misc-no-recursion): answers are a few levels deep
static void state_add_members(struct ox_str *state, json_t *value, const char *member)
{
    if (!*member || json_object_get(value, member)) {
        ox_json_append(state, *member ? json_object_get(value, member) : value, 0);
        ox_str_adds(state, " ");
    }
    OX_JSON_EACH(value, element)
        state_add_members(state, element, member);
    OX_JSON_MEMBERS(value, key, inner)
        state_add_members(state, inner, member);
}

// A coordinator may still be loading.
static json_t *state_probe(struct rig *r, const char *path)
{
    json_t *answer = NULL;
    for (unsigned tries = 0; tries < 20; tries++) {
        struct call c;
        call_start(r, &c, (struct request){"GET", path, NULL});
        bool is_final = rig_wait(r, c.op) == OX_OK && c.http.status / 100 != 5;
        if (call_finish(r, &c, &answer) || is_final)
            break;
        rig_run(r, OX_SEC);
    }
    return answer;
}

static char *state_dup(struct rig *r, const struct change *change)
{
    struct ox_str state = {0};
    json_auto_t *answer = change->probe ? state_probe(r, change->probe) : NULL;
    if (answer)
        state_add_members(&state, answer, change->member);
    uint32_t nodes = 0;
    ox_meta_memory_tree_visit(r->tree, state_add_node, &nodes);
    ox_str_addf(&state, "nodes=%08x", nodes);
    return ox_str_take(&state);
}

// The unfinished changes, once none is under way any more.
static json_t *await_unfinished(struct rig *r)
{
    rig_run(r, QUIET_NS);
    for (uint64_t waited_ns = 0;; waited_ns += OX_SEC) {
        json_t *list = NULL;
        bool is_running = false;
        ask(r, (struct request){"GET", "metadata/unfinished", NULL}, &list);
        OX_JSON_EACH(list, row)
            is_running |= !ox_json_text(row, "problem");
        if (!is_running)
            return list;
        json_decref(list);
        assert_true(waited_ns < PATIENCE_NS);
        rig_run(r, OX_SEC);
    }
}

// ---- one run

struct plan {
    const struct change *change;
    char *before, *after;
    unsigned points[POINTS_MAX]; // the simulation's steps, from the request on, after which a broker dies
    size_t count;
    unsigned writes;
    bool has_written;
    unsigned whole, absent, named;
};

static struct rig *world_new(const struct change *change)
{
    struct rig *r = rig_new(1, 2);
    r->verbose = getenv("OX_SIM_VERBOSE") != NULL;
    rig_set(r, "kafkaServicePort", "9092");
    rig_set(r, "forceDeleteNamespaceAllowed", "true");
    rig_set(r, "forceDeleteTenantAllowed", "true");
    rig_set(r, "brokerDeleteInactiveTopicsEnabled", "false");
    rig_start_all(r);
    if (change->prepare)
        change->prepare(r);
    rig_run(r, 200 * OX_MS);
    return r;
}

static void world_free(struct rig *r)
{
    if (!rig_stop_all(r))
        fail_msg("%s", r->violation);
    rig_free(r);
}

static void plan_note_write(void *ctx, const char *path, const struct ox_meta_get *node, uint64_t writer)
{
    (void)node, (void)writer;
    ((struct plan *)ctx)->has_written |= !strstr(path, "/oxbow/stores") && !strstr(path, "/oxbow/load");
}

// Runs the change without a fault, which gives its steps and the two states. Every run has the same seed.
static void plan_make(struct plan *p)
{
    struct call c;
    unsigned steps = 0;
    struct rig *r = world_new(p->change);
    p->before = state_dup(r, p->change);
    ox_meta_memory_tree_observe(r->tree, plan_note_write, p);
    call_start(r, &c, p->change->request);
    while (ox_op_pending(c.op) && rig_step(r, UINT64_MAX, "")) {
        steps++;
        if (p->has_written && p->writes++ % OX_MAX(p->change->stride, 1U) == 0)
            p->points[p->count++] = steps;
        p->has_written = false;
        assert_true(p->count + TIMED_POINTS < POINTS_MAX);
    }
    ox_meta_memory_tree_observe(r->tree, NULL, NULL);
    for (unsigned i = 1; i <= TIMED_POINTS; i++)
        p->points[p->count++] = steps * i / (TIMED_POINTS + 1);
    assert_true(call_finish(r, &c, NULL));
    json_auto_t *unfinished = await_unfinished(r);
    assert_int_equal(json_array_size(unfinished), 0);
    p->after = state_dup(r, p->change);
    assert_string_not_equal(p->before, p->after);
    world_free(r);
}

// A repetition is refused if the change was whole already.
static void operator_clears(struct rig *r, const struct plan *p, const json_t *unfinished)
{
    bool is_repeated = false;
    if (p->change->ending == MAY_BE_NAMED) {
        is_repeated = ask(r, p->change->request, NULL);
        OX_CLEANUP(ox_free_ptr)
        char *state = state_dup(r, p->change);
        assert_string_equal(state, p->after);
    }
    for (size_t i = 0; !is_repeated && i < json_array_size(unfinished); i++) {
        char path[64];
        snprintf(path, sizeof path, "metadata/unfinished/%s", ox_json_text_or(json_array_get(unfinished, i), "id", "-"));
        ask(r, (struct request){"DELETE", path, NULL}, NULL);
    }
    json_auto_t *left = NULL;
    assert_true(ask(r, (struct request){"GET", "metadata/unfinished", NULL}, &left));
    assert_int_equal(json_array_size(left), 0);
}

enum death { KILLED, KILLED_AND_RESTARTED, STOPPED };

static void run_interrupted(struct plan *p, unsigned point, size_t victim, enum death death)
{
    struct call c;
    struct rig *r = world_new(p->change);
    ox_free(state_dup(r, p->change));
    call_start(r, &c, p->change->request);
    for (unsigned step = 0; step < point; step++)
        rig_step(r, UINT64_MAX, "");
    (death == STOPPED ? rig_stop : rig_kill)(&r->brokers[victim]);
    if (death == KILLED_AND_RESTARTED)
        rig_start_all(r);
    bool has_succeeded = call_finish(r, &c, NULL);
    json_auto_t *unfinished = await_unfinished(r);
    OX_CLEANUP(ox_free_ptr)
    char *state = state_dup(r, p->change);
    bool is_whole = strcmp(state, p->after) == 0, is_absent = strcmp(state, p->before) == 0;
    bool is_named = json_array_size(unfinished) > 0;
    if ((has_succeeded && !is_whole) || (is_named ? p->change->ending == ENDS : !is_whole && !is_absent))
        fail_msg("step %u, broker %zu, death %d: succeeded=%d named=%d, and the state is\n%s\nbetween\n%s\n%s\n%s",
                 point, victim, death, has_succeeded, is_named, state, p->before, p->after, r->violation);
    *(is_named ? &p->named : is_whole ? &p->whole : &p->absent) += 1;
    if (is_named)
        operator_clears(r, p, unfinished);
    world_free(r);
}

// Broker 0 has the request, and dies at every point. The other one owns some of the partitions.
static void test_change(void **state)
{
    struct plan p = {.change = *state};
    plan_make(&p);
    for (size_t i = 0; i < p.count; i++) {
        run_interrupted(&p, p.points[i], 0, i % 2 ? KILLED : KILLED_AND_RESTARTED);
        run_interrupted(&p, p.points[i], i % 3 != 0, i % 3 == 2 ? KILLED : STOPPED);
    }
    print_message("%u writes: %u whole, %u absent, %u named\n", p.writes, p.whole, p.absent, p.named);
    ox_free(p.before);
    ox_free(p.after);
}

// ---- what counts as interrupted, and as repeated

static void expect_unfinished(struct rig *r, size_t count)
{
    json_auto_t *unfinished = await_unfinished(r);
    assert_int_equal(json_array_size(unfinished), count);
}

static void test_a_refusal_before_the_first_step_is_not_named(void **state)
{
    (void)state;
    static const struct ox_age_clock unconfirmed = {0};
    struct rig *r = world_new(&(struct change){.prepare = with_kafka_topic});
    rig_stop(&r->brokers[1]);
    rig_run(r, QUIET_NS);
    struct ox_loop *loop = ox_sim_loop(r->brokers[0].node);
    const struct ox_age_clock *clock = loop->age;
    loop->age = &unconfirmed;
    assert_false(ask(r, (struct request){"POST", TOPIC "/all_subscription/expireMessages/1", NULL}, NULL));
    loop->age = clock;
    expect_unfinished(r, 0);
    const char *beyond_the_end = "{\"partition\":2,\"offset\":99,\"execute\":true}";
    assert_false(ask(r, (struct request){"POST", TOPIC "/delete-records", beyond_the_end}, NULL));
    expect_unfinished(r, 0);
    world_free(r);
}

static void test_only_an_equal_request_completes_a_change(void **state)
{
    (void)state;
    const struct change change = {.prepare = with_kafka_topic,
                                  .request = {"POST", TOPIC "/delete-records", "{\"all\":true,\"execute\":true}"}};
    struct call c;
    struct plan p = {0};
    struct rig *r = world_new(&change);
    ox_meta_memory_tree_observe(r->tree, plan_note_write, &p);
    call_start(r, &c, change.request);
    while (!p.has_written)
        assert_true(rig_step(r, UINT64_MAX, ""));
    ox_meta_memory_tree_observe(r->tree, NULL, NULL);
    rig_kill(&r->brokers[0]);
    assert_false(call_finish(r, &c, NULL));
    expect_unfinished(r, 1);
    must(r, "POST", change.request.path, "{\"timestamp\":1,\"execute\":true}");
    expect_unfinished(r, 1);
    must(r, "POST", TOPIC "/delete-records?authoritative=false", change.request.body);
    expect_unfinished(r, 0);
    world_free(r);
}

int main(int argc, char **argv)
{
    struct CMUnitTest tests[2 + OX_COUNT(changes)] = {
        cmocka_unit_test(test_a_refusal_before_the_first_step_is_not_named),
        cmocka_unit_test(test_only_an_equal_request_completes_a_change),
    };
    for (size_t i = 0; i < OX_COUNT(changes); i++)
        tests[2 + i] = (struct CMUnitTest){changes[i].name, test_change, .initial_state = (void *)(uintptr_t)&changes[i]};
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
