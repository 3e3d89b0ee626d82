// growth_test.c - the work of one loop iteration, or of one page, does not grow with the topics and partitions.
//
// JSON is most of that work, so its allocations measure it.
#include <stdio.h>

#include "admin/admin.h"
#include "admin/http/http.h"
#include "auth/service.h"
#include "base/encoding/json.h"
#include "base/text.h"
#include "broker/subscription/subscription_admin.h"
#include "broker/undo/undo.h"
#include "client/http/call.h"
#include "kafka/acl/store.h"
#include "kafka/fixture.h"
#include "kafka/mirror/state/registry.h"
#include "kafka/security/security.h"
#include "mledger/rename.h"
#include "transactions/transactions.h"

#define FEW 300
#define MANY 1500
#define TRIP_NS (10 * OX_MS)

static size_t json_allocations, json_releases;

struct scene {
    struct kafka_world w;
    struct ox_admin *admin;
    size_t topics;
    size_t listings; // of a namespace's topics, for the last request
    size_t calls;    // of the metadata store, likewise
    size_t peak;     // the most allocations of one of its loop iterations
    size_t released; // likewise, the most releases
    json_t *answer;
    struct ox_transactions *coordinators;
};

static void *count_allocation(size_t size)
{
    json_allocations++;
    return malloc(size);
}

static void count_release(void *memory)
{
    json_releases++;
    free(memory);
}

static void count_listing(struct ox_meta_memory_faults *f, bool, const char *path, struct ox_meta_fault *)
{
    struct scene *t = CONTAINER_OF(f, struct scene, w.rig.meta_faults);
    t->calls++;
    t->listings += ox_ends_with(path, "/persistent");
}

static int scene_setup(void **state)
{
    struct scene *t = *state = ox_malloc(sizeof *t);
    kafka_world_init(&t->w);
    t->w.rig.meta_faults.choose = count_listing;
    struct ox_admin_config config = {
        .shard = &t->w.rig.shard, .kafka = &t->w.kafka, .host = "0.0.0.0", .port = 8080, .net = ox_sim_net(t->w.rig.node)};
    assert_int_equal(ox_admin_open(&config, &t->admin), OX_OK);
    return 0;
}

static int scene_teardown(void **state)
{
    struct scene *t = *state;
    rig_settle(&t->w.rig);
    ox_admin_close(t->admin);
    if (t->coordinators)
        rig_stop_shard(&t->w.rig);
    ox_transactions_free(t->coordinators);
    kafka_world_fini(&t->w);
    json_decref(t->answer);
    ox_free(t);
    return 0;
}

// Returns the peak.
static size_t scene_get(struct scene *t, const char *target)
{
    ox_sim_run_for(t->w.rig.sim, 3 * OX_SEC);
    OX_CLEANUP(ox_free_ptr)
    char *url = ox_asprintf("http://broker:8080%s", target);
    OX_CLEANUP(ox_http_call_fini)
    struct ox_http_call call = {};
    rig_op(&t->w.rig, &call.op);
    t->listings = t->calls = t->peak = t->released = 0;
    ox_http_call(ox_sim_net(t->w.rig.node), &call, "GET", url, NULL);
    while (ox_op_pending(&call.op)) {
        size_t before = json_allocations, released = json_releases;
        assert_true(ox_sim_step(t->w.rig.sim));
        t->peak = OX_MAX(t->peak, json_allocations - before);
        t->released = OX_MAX(t->released, json_releases - released);
    }
    assert_int_equal(call.status, HTTP_OK);
    json_decref(t->answer);
    t->answer = json_loads(ox_str_get(&call.body), 0, NULL);
    assert_non_null(t->answer);
    return t->peak;
}

static size_t scene_count(const struct scene *t, const char *list)
{
    return json_array_size(json_object_get(t->answer, list));
}

static void scene_grow(struct scene *t, size_t count)
{
    char names[MANY][8];
    struct oxk_create_topics_request_topic topics[MANY];
    size_t added = 0;
    for (; t->topics < count; added++) {
        snprintf(names[added], sizeof names[added], "t%04u", (uint16_t)t->topics++);
        topics[added] = (typeof(*topics)){.name = names[added], .num_partitions = 1, .replication_factor = 1};
    }
    kafka_ask(&t->w, OX_KAFKA_API_CREATE_TOPICS, 4, &(struct oxk_create_topics_request){.topics = topics, .n_topics = added});
}

static void test_the_summary_of_a_topic_is_made_in_slices(void **state)
{
    struct scene *t = *state;
    kafka_create_topic(&t->w, "few", FEW, NULL);
    kafka_create_topic(&t->w, "many", MANY, NULL);
    size_t few = scene_get(t, "/admin/v2/persistent/public/default/few/summary");
    assert_in_range(scene_get(t, "/admin/v2/persistent/public/default/many/summary"), 1, 2 * few);
    assert_int_equal(scene_count(t, "partitions"), MANY);
    assert_int_equal(ox_json_int(json_array_get(json_object_get(t->answer, "partitions"), MANY - 1), "partition"), MANY - 1);
    assert_true(json_is_integer(json_object_get(t->answer, "backlog")) && !json_object_get(t->answer, "backlogs"));
    assert_in_range(scene_get(t, "/admin/v2/topic-search?figures=true"), 1, 2 * few);
}

static void test_only_the_first_page_of_topics_lists_them(void **state)
{
    struct scene *t = *state;
    for (size_t count = FEW; count <= MANY; count += MANY - FEW) {
        scene_grow(t, count);
        scene_get(t, "/admin/v2/topic-search?limit=2&rest=true");
        assert_int_equal(scene_count(t, "rest"), count - 2);
        scene_get(t, "/admin/v2/topic-search?topic=public/default/t0003&topic=public/default/t0002"
                     "&topic=public/default/t0002-partition-0&topic=public/default/__change_events&topic=t0004&topic=");
        assert_int_equal(t->listings, 0);
        json_auto_t *rows = json_pack("[{s:s, s:s, s:i}, {s:s, s:s, s:i}]", "namespace", "public/default", "name", "t0002",
                                      "partitions", 1, "namespace", "public/default", "name", "t0003", "partitions", 1);
        assert_true(json_equal(json_object_get(t->answer, "topics"), rows));
    }
}

static size_t load_peak(struct scene *t, size_t count)
{
    size_t from = t->topics;
    scene_grow(t, count);
    for (size_t i = from; i < count; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_asprintf("t%04zu-partition-0", i);
        ox_topic_put(rig_topic(&t->w.rig, name));
    }
    return scene_get(t, "/admin/v2/broker-stats/load?byTopic=true");
}

static void test_the_busiest_topics_are_ranked_in_slices(void **state)
{
    size_t few = load_peak(*state, FEW);
    assert_in_range(load_peak(*state, MANY), 1, 2 * few);
}

// Each of the 65,536 hashes belongs to one consumer.
static void expect_all_hashes(const json_t *stats, size_t consumers)
{
    json_t *list = json_object_get(json_object_get(json_object_get(stats, "subscriptions"), "s"), "consumers");
    json_int_t hashes = 0;
    assert_int_equal(json_array_size(list), consumers);
    OX_JSON_EACH(list, consumer) {
        assert_true(json_is_array(json_object_get(consumer, "keyHashRangeArrays")));
        OX_JSON_EACH(json_object_get(consumer, "keyHashRangeArrays"), range)
            hashes += json_integer_value(json_array_get(range, 1)) - json_integer_value(json_array_get(range, 0)) + 1;
    }
    assert_int_equal(hashes, 65536);
}

static size_t key_stats_peak(struct scene *t, uint32_t points)
{
    struct rig *r = &t->w.rig;
    struct ox_topic *topic = rig_topic(r, "keyed-partition-0");
    enum { CONSUMERS = 120 };
    OX_CLEANUP(ox_free_ptr)
    struct rig_consumer *consumers = ox_calloc(CONSUMERS, sizeof *consumers);
    r->shard.config.key_points = points;
    for (struct rig_consumer *c = consumers; c < consumers + CONSUMERS; c++) {
        struct ox_subscribe o = rig_subscribe_op(c, "s");
        o.type = OX_SUB_KEY_SHARED;
        rig_op(r, &o.op);
        ox_subscribe(topic, &o);
        assert_int_equal(rig_wait(r, &o.op), OX_OK);
        *c = (struct rig_consumer){.rig = r, .consumer = o.consumer};
    }
    size_t peak = scene_get(t, "/admin/v2/persistent/public/default/keyed-partition-0/stats");
    expect_all_hashes(t->answer, CONSUMERS);
    peak += scene_get(t, "/admin/v2/persistent/public/default/keyed/partitioned-stats");
    expect_all_hashes(t->answer, CONSUMERS);
    expect_all_hashes(json_object_get(json_object_get(t->answer, "partitions"), topic->name.full), CONSUMERS);
    for (size_t i = 0; i < CONSUMERS; i++)
        ox_consumer_close(consumers[i].consumer);
    ox_topic_put(topic);
    return peak;
}

static void test_ranges_of_key_hashes_need_no_json_values(void **state)
{
    struct scene *t = *state;
    kafka_create_topic(&t->w, "keyed", 1, NULL);
    size_t few = key_stats_peak(t, 10);
    assert_in_range(key_stats_peak(t, 100), 1, few + few / 10);
}

static void undo_add(struct scene *t, size_t from, size_t count)
{
    for (size_t i = from; i < count; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_asprintf("n%04zu", i);
        OX_CLEANUP(ox_topic_name_fini)
        struct ox_topic_name topic;
        assert_int_equal(ox_topic_name_parse(&topic, name), OX_OK);
        struct ox_undo_record record = {.kind = OX_UNDO_SUBSCRIPTION, .topic = &topic, .subject = name, .what = "deleted"};
        rig_op(&t->w.rig, &record.op);
        ox_undo_record(&t->w.rig.shard, &record);
        assert_int_equal(rig_wait(&t->w.rig, &record.op), OX_OK);
    }
}

static size_t undo_peak(struct scene *t, size_t from, size_t count)
{
    undo_add(t, from, count);
    size_t folded = scene_get(t, "/admin/v2/undo");
    assert_int_equal(ox_json_int(t->answer, "total"), count);
    size_t whole = scene_get(t, "/admin/v2/undo?all=true");
    assert_int_equal(scene_count(t, "entries"), count);
    return OX_MAX(folded, whole);
}

static void test_the_undo_list_is_made_in_slices(void **state)
{
    size_t few = undo_peak(*state, 0, FEW / 2);
    assert_in_range(undo_peak(*state, FEW / 2, MANY / 2), 1, 2 * few);
}

// The metadata calls for one topic's entries and one subject's, once the broker has seen all entries.
static size_t undo_calls(struct scene *t, size_t from, size_t count)
{
    undo_add(t, from, count);
    scene_get(t, "/admin/v2/undo?topic=n0001");
    scene_get(t, "/admin/v2/undo?topic=n0002-partition-1");
    assert_int_equal(scene_count(t, "entries"), 1);
    size_t calls = t->calls;
    scene_get(t, "/admin/v2/undo?subject=n0003");
    assert_int_equal(scene_count(t, "entries"), 1);
    return calls + t->calls;
}

static void test_the_undo_list_of_one_topic_reads_no_other_entries(void **state)
{
    size_t few = undo_calls(*state, 0, 20);
    assert_in_range(undo_calls(*state, 20, 200), 1, 2 * few);
}

// Gives the only entry the topic that a restore would, and looks for it under that name.
static void undo_find_restored(struct scene *t, const char *deletion)
{
    json_t *entry = json_array_get(json_object_get(t->answer, "entries"), 0);
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf(OX_UNDO_ENTRIES_PATH "/%s", ox_json_text(entry, "id"));
    OX_CLEANUP(ox_free_ptr)
    char *name = ox_ml_restored_name_dup("persistent://public/default/n0000", deletion);
    OX_CLEANUP(ox_free_ptr)
    char *target = ox_asprintf("/admin/v2/undo?topic=%s", name);
    json_object_update_new(entry, json_pack("{s:i, s:s}", "format", 1, "topic", name));
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf node = ox_json_encode(entry, 0);
    struct ox_meta_put put = {};
    rig_op(&t->w.rig, &put.op);
    ox_meta_put(t->w.rig.meta, &put, path, node, OX_META_ANY, 0);
    assert_int_equal(rig_wait(&t->w.rig, &put.op), OX_OK);
    scene_get(t, target);
    assert_int_equal(scene_count(t, "entries"), 1);
}

static void test_an_entry_is_found_after_a_restore_has_renamed_its_topic(void **state)
{
    struct scene *t = *state;
    undo_add(t, 0, 1);
    scene_get(t, "/admin/v2/undo?topic=n0000");
    undo_find_restored(t, "abcdef012345");
    undo_find_restored(t, "fedcba543210"); // the same change to a later topic of that name can get the same id
    scene_get(t, "/admin/v2/undo?topic=n0000");
    assert_int_equal(scene_count(t, "entries"), 1);
}

static size_t transactions_peak(struct scene *t, size_t from, size_t count)
{
    for (size_t i = from; i < count; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *id = ox_asprintf("id%zu", i);
        const struct oxk_init_producer_id_response *producer =
            kafka_ask(&t->w, OX_KAFKA_API_INIT_PRODUCER_ID, 5,
                      &(struct oxk_init_producer_id_request){id, 600000, -1, -1, false, false});
        struct oxk_add_partitions_to_txn_request_topic topic = {"t0000", (int32_t[]){0}, 1};
        kafka_ask(&t->w, OX_KAFKA_API_ADD_PARTITIONS_TO_TXN, 3,
                  &(struct oxk_add_partitions_to_txn_request){.v3_and_below_transactional_id = id,
                                                              .v3_and_below_producer_id = producer->producer_id,
                                                              .v3_and_below_producer_epoch = producer->producer_epoch,
                                                              .v3_and_below_topics = &topic,
                                                              .n_v3_and_below_topics = 1});
    }
    size_t peak = scene_get(t, "/admin/v2/transactions");
    assert_int_equal(ox_json_int(t->answer, "total"), count);
    assert_int_equal(scene_count(t, "transactions"), OX_MIN(count, 1000));
    json_int_t previous = 0;
    OX_JSON_EACH(json_object_get(t->answer, "transactions"), row) {
        assert_true(ox_json_int(row, "startedAt") >= previous);
        previous = ox_json_int(row, "startedAt");
    }
    return peak + t->released;
}

static void test_open_transactions_are_listed_in_slices(void **state)
{
    scene_grow(*state, 1);
    size_t few = transactions_peak(*state, 0, FEW);
    assert_in_range(transactions_peak(*state, FEW, MANY), 1, 2 * few);
}

static void delay_call(struct ox_meta_memory_faults *, bool, const char *, struct ox_meta_fault *fault)
{
    fault->after_ns = TRIP_NS;
}

// How many metadata calls in series a POST to the namespace takes.
static size_t namespace_trips(struct scene *t, const char *path)
{
    OX_CLEANUP(ox_free_ptr)
    char *url = ox_asprintf("http://broker:8080/admin/v2/namespaces/public/default/%s", path);
    OX_CLEANUP(ox_http_call_fini)
    struct ox_http_call call = {};
    uint64_t began_ns = ox_sim_now(t->w.rig.sim);
    t->w.rig.meta_faults.choose = delay_call;
    rig_op(&t->w.rig, &call.op);
    ox_http_call(ox_sim_net(t->w.rig.node), &call, "POST", url, NULL);
    assert_int_equal(rig_wait(&t->w.rig, &call.op), OX_OK);
    assert_int_equal(call.status, HTTP_NO_CONTENT);
    t->w.rig.meta_faults.choose = count_listing;
    return (ox_sim_now(t->w.rig.sim) - began_ns) / TRIP_NS;
}

static void backlog_add(struct rig *r, size_t count, size_t partition)
{
    OX_CLEANUP(ox_free_ptr)
    char *name = ox_asprintf("t%zu-partition-%zu", count, partition);
    struct ox_topic *topic = rig_topic(r, name);
    struct ox_subscription_create create = {.name = "s", .from = OX_POS_EARLIEST};
    rig_op(r, &create.op);
    ox_subscription_create(topic, &create);
    assert_int_equal(rig_wait(r, &create.op), OX_OK);
    struct rig_producer producer;
    assert_int_equal(rig_produce(r, &producer, topic, NULL, false), OX_OK);
    rig_send(&producer, 0, "m");
    ox_sim_run_for(r->sim, TRIP_NS);
    ox_producer_close(producer.producer);
    ox_topic_put(topic);
}

// The partitions of one topic compete for the entry in the undo list.
static void test_a_namespace_clears_and_unsubscribes_its_topics_side_by_side(void **state)
{
    struct scene *t = *state;
    struct rig *r = &t->w.rig;
    for (size_t count = FEW / 2; count <= FEW; count *= 2) {
        for (size_t i = 0; i < count; i++)
            backlog_add(r, count, i);
        assert_in_range(namespace_trips(t, "clearBacklog"), 1, count / 2);
        OX_MAP_EACH_OF(&r->shard.topics, struct ox_topic, by_name, topic) {
            const struct ox_subscription *sub = ox_subscription_find(topic, "s");
            assert_true(!sub || ox_cursor_backlog(sub->cursor) == 0);
        }
        scene_get(t, "/admin/v2/undo?all=true");
        assert_int_equal(ox_json_int(json_array_get(json_object_get(t->answer, "entries"), 0), "records"), count);
        assert_in_range(namespace_trips(t, "unsubscribe/s"), 1, count / 2);
        assert_int_equal(r->shard.subscriptions_count.value, 0);
    }
}

static size_t pulsar_transactions_peak(struct scene *t, size_t from, size_t count)
{
    for (size_t i = from; i < count; i++) {
        struct ox_txn_request begin = {.verb = OX_TXN_BEGIN, .timeout_ms = 600000};
        rig_op(&t->w.rig, &begin.op);
        ox_txn_request(&t->w.rig.shard, &begin);
        assert_int_equal(rig_wait(&t->w.rig, &begin.op), OX_OK);
    }
    size_t slow = scene_get(t, "/admin/v3/transactions/slowTransactions/0");
    slow += t->released;
    assert_int_equal(json_object_size(t->answer), count);
    return OX_MAX(slow, transactions_peak(t, count, count));
}

static void test_open_transactions_of_pulsar_are_listed_in_slices(void **state)
{
    struct scene *t = *state;
    t->w.rig.shard.config.transactions = true;
    t->coordinators = ox_transactions_new(&t->w.rig.shard);
    size_t few = pulsar_transactions_peak(t, 0, FEW);
    assert_in_range(pulsar_transactions_peak(t, FEW, MANY), 1, 2 * few);
}

struct planning {
    struct registry_update update;
    size_t topics;
};

static enum ox_err planning_edit(struct registry_update *u, struct plan *plan)
{
    plan->cluster_id = ox_strdup("other");
    ox_kv_add(&plan->config, OX_MIRROR_PAUSED, "true");
    for (size_t i = 0; i < CONTAINER_OF(u, struct planning, update)->topics; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_asprintf("m%zu", i);
        plan_add(plan, name)->partitions = 1;
    }
    return OX_OK;
}

static void scene_add_mirror(struct scene *t, const char *name, size_t topics)
{
    struct planning planning = {{.name = name, .creates = true, .edit = planning_edit}, topics};
    rig_op(&t->w.rig, &planning.update.op);
    registry_update(t->w.kafka.mirrors, &planning.update);
    assert_int_equal(rig_wait(&t->w.rig, &planning.update.op), OX_OK);
}

static void test_mirrors_are_described_in_slices(void **state)
{
    struct scene *t = *state;
    scene_add_mirror(t, "few", FEW);
    scene_add_mirror(t, "empty", 0);
    scene_add_mirror(t, "many", MANY);
    size_t few = scene_get(t, "/admin/v2/mirrors/few");
    assert_in_range(scene_get(t, "/admin/v2/mirrors/many"), 1, 2 * few);
    assert_int_equal(scene_count(t, "topics"), MANY);
    assert_in_range(scene_get(t, "/admin/v2/mirrors?details=true&match=m299"), 1, 2 * few);
    size_t topics = 0, matches = 0;
    OX_JSON_EACH(t->answer, mirror) {
        assert_true(json_object_get(mirror, "name") && json_object_get(mirror, "lag"));
        topics += json_array_size(json_object_get(mirror, "topics"));
        OX_JSON_EACH(json_object_get(mirror, "topics"), topic)
            matches += ox_json_true(topic, "matches");
    }
    assert_true(json_array_size(t->answer) == 3 && topics == FEW + MANY && matches == 2);
}

struct access_fill {
    struct ox_access_edit edit;
    size_t count;
};

// Replaces everything with `count` users, who have a principal and an ACL each.
static void access_fill_apply(struct ox_access_edit *e, struct oxk_access_record *record)
{
    record->n_acls = record->n_principals = 0;
    for (size_t i = 0; i < CONTAINER_OF(e, struct access_fill, edit)->count; i++) {
        char text[32];
        size_t len = (size_t)snprintf(text, sizeof text, OX_ACL_USER_PREFIX "u%04zu", i);
        const char *principal = ox_arena_strndup(e->arena, text, len), *user = principal + strlen(OX_ACL_USER_PREFIX);
        if (ox_access_node_of(user) != e->node)
            continue;
        ox_access_principal_set(e->arena, record, user, "shared");
        *OX_KAFKA_APPEND(e->arena, record, acls) = (struct oxk_access_record_acl){
            principal, "*", "orders", OX_ACL_TOPIC, OX_ACL_LITERAL, OX_ACL_READ, OX_ACL_ALLOW, "", NULL};
    }
}

static size_t access_peak(struct scene *t, const char *list, size_t count)
{
    OX_CLEANUP(ox_arena_fini)
    struct ox_arena arena;
    ox_arena_init(&arena, SIZE_MAX);
    struct access_fill fill = {.edit = {.arena = &arena, .change = access_fill_apply}, .count = count};
    rig_op(&t->w.rig, &fill.edit.op);
    ox_access_edit(t->w.kafka.access, &fill.edit);
    assert_int_equal(rig_wait(&t->w.rig, &fill.edit.op), OX_OK);
    OX_CLEANUP(ox_free_ptr)
    char *target = ox_asprintf("/admin/v2/kafka/%s", list);
    size_t peak = scene_get(t, target);
    assert_int_equal(scene_count(t, list), count);
    assert_int_equal(ox_json_int(t->answer, "total"), count);
    return peak;
}

static void test_acls_and_users_are_listed_in_slices(void **state)
{
    struct scene *t = *state;
    struct rig *rig = &t->w.rig;
    static const char users[] = "me:$apr1$salt$dIQSC7CZVMfwYUarWFsjy0\n";
    struct ox_auth_config config = {
        .passwords = ox_passwords_new(users, strlen(users), NULL), .anonymous_role = ox_strdup("me"), .authorize = true};
    struct ox_access access = {.acls.match = ox_kafka_acls_match};
    struct ox_op op;
    rig->shard.auth = ox_auth_new(rig->loop, &config);
    ox_auth_set_roles(rig->shard.auth, "me", "");
    t->w.kafka.access = &access;
    rig_op(rig, &op);
    ox_access_open(&access, &op, rig->meta, rig->shard.auth);
    assert_int_equal(rig_wait(rig, &op), OX_OK);
    static const char *const lists[] = {"acls", "users"};
    for (size_t i = 0; i < OX_COUNT(lists); i++) {
        size_t few = access_peak(t, lists[i], FEW);
        assert_in_range(access_peak(t, lists[i], MANY), 1, 2 * few);
    }
    rig_op(rig, &op);
    ox_access_close(&access, &op);
    assert_int_equal(rig_wait(rig, &op), OX_OK);
    t->w.kafka.access = NULL;
    rig_op(rig, &op);
    ox_auth_close(rig->shard.auth, &op);
    rig->shard.auth = NULL;
    assert_int_equal(rig_wait(rig, &op), OX_OK);
}

#define SCENE_TEST(test) cmocka_unit_test_setup_teardown(test, scene_setup, scene_teardown)

int main(void)
{
    json_set_alloc_funcs(count_allocation, count_release);
    const struct CMUnitTest tests[] = {
        SCENE_TEST(test_the_summary_of_a_topic_is_made_in_slices),
        SCENE_TEST(test_only_the_first_page_of_topics_lists_them),
        SCENE_TEST(test_the_busiest_topics_are_ranked_in_slices),
        SCENE_TEST(test_ranges_of_key_hashes_need_no_json_values),
        SCENE_TEST(test_the_undo_list_is_made_in_slices),
        SCENE_TEST(test_the_undo_list_of_one_topic_reads_no_other_entries),
        SCENE_TEST(test_an_entry_is_found_after_a_restore_has_renamed_its_topic),
        SCENE_TEST(test_open_transactions_are_listed_in_slices),
        SCENE_TEST(test_mirrors_are_described_in_slices),
        SCENE_TEST(test_a_namespace_clears_and_unsubscribes_its_topics_side_by_side),
        SCENE_TEST(test_open_transactions_of_pulsar_are_listed_in_slices),
        SCENE_TEST(test_acls_and_users_are_listed_in_slices),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
