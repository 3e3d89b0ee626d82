// life_cycle_test.c - topics that are added twice, or that the source deletes while they are forwarded.
#include "kafka/admin/handlers.h"
#include "kafka/mirror/scenarios/pair_test.h"
#include "kafka/mirror/state/registry.h"

static void forward(struct kafka_world *from, struct kafka_world *to)
{
    start(from, to, 1, 5);
    DO(to, FORWARD);
    pass(to, 1000);
}

static int16_t delete_topic(struct kafka_world *w)
{
    const char *name = "t";
    struct oxk_delete_topics_request request = {.topic_names = &name, .n_topic_names = 1};
    const struct oxk_delete_topics_response *response = kafka_ask(w, OX_KAFKA_API_DELETE_TOPICS, 5, &request);
    return response->responses->error_code;
}

// The name of a topic that has records set aside, or NULL.
static const char *find_aside(struct kafka_world *w)
{
    const struct ox_kafka_topic *topic = ox_kafka_topic_next(&w->kafka, NULL);
    while (topic && !strstr(topic->name, ".diverged-"))
        topic = ox_kafka_topic_next(&w->kafka, topic);
    return topic ? topic->name : NULL;
}

static void test_only_one_of_two_mirrors_adds_a_topic(void **state)
{
    PAIR;
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv config = {0};
    ox_kv_add(&config, OX_MIRROR_BOOTSTRAP, a->address);
    struct ox_mirror_change other = {.verb = OX_MIRROR_CREATE, .mirror = "n", .config = &config};
    rig_op(&b->rig, &other.op);
    ox_mirror_change(b->kafka.mirrors, &other);
    assert_err(rig_wait(&b->rig, &other.op), OK);
    for (char name[] = "a"; *name < 'u'; ++*name) {
        kafka_create_topic(a, name, 1, NULL);
        other =
            (struct ox_mirror_change){.verb = OX_MIRROR_ADD, .mirror = "n", ONLY(name), .n_topics = 1, .all_or_none = true};
        rig_op(&b->rig, &other.op);
        ox_mirror_change(b->kafka.mirrors, &other);
        enum ox_err err = TRY(b, ADD, ONLY(name));
        assert_int_equal(!err + !rig_wait(&b->rig, &other.op), 1);
        pass(b, 1000);
        assert_true(ox_kafka_topic_find(&b->kafka, name)->mirror.read_only);
    }
}

static void test_the_records_of_a_deleted_topic_are_set_aside_despite_crashes(void **state)
{
    static const char *const points[] = {"mirror.after_mark", "mirror.after_aside", "partitions.after_mark",
                                         "partitions.after_delete", "mirror.after_mark"};
    PAIR;
    forward(a, b);
    struct ox_str bytes = log_bytes(b, PART(b, 0), 0);
    assert_int_equal(delete_topic(a), 0);
    for (size_t i = 0; i < OX_COUNT(points); i++) {
        ox_sim_arm(b->rig.node, points[i], 1, OX_SIM_CRASH_MACHINE);
        for (int ms = 0; ms < 20000 && ox_sim_armed(b->rig.node); ms += 100)
            pass(b, 100);
        assert_false(ox_sim_armed(b->rig.node));
    }
    pass(b, 10000);
    assert_null(ox_kafka_topic_find(&b->kafka, "t"));
    assert_non_null(find_aside(b));
    assert_same_bytes(log_bytes(b, partition_named(b, find_aside(b), 0), 0), bytes);
    kafka_create_topic(a, "t", 1, NULL);
    fill(a, 2);
    pass(b, 4000);
    assert_copied(a, b, 0);
    assert_true(plan_forwards(plan_find(&registry_find(b->kafka.mirrors, "m")->plan, "t")));
}

static void test_a_topic_that_is_only_mirrored_outlives_its_source(void **state)
{
    PAIR;
    start(a, b, 1, 5);
    assert_int_equal(delete_topic(a), 0);
    pass(b, 20000);
    assert_int_equal(PART(b, 0)->end, 5);
}

// A broker with ZooKeeper knows neither brokers nor topics until the controller has reached it.
static void list_nothing(struct ox_kafka_request *r)
{
    ox_kafka_reply(r);
}

static void test_a_source_that_is_starting_has_deleted_nothing(void **state)
{
    PAIR;
    forward(a, b);
    override(a, &(struct ox_kafka_handler){OX_KAFKA_API_METADATA, list_nothing, false});
    assert_int_equal(delete_topic(a), 0); // so that the other requests do not find it either
    pass(b, 30000);
    assert_null(find_aside(b));
}

static void list_no_topics(struct ox_kafka_request *r)
{
    struct oxk_metadata_request *request = (struct oxk_metadata_request *)r->body;
    if (!request->topics)
        request->topics = ox_kafka_alloc(r, 1, sizeof *request->topics);
    kafka_handle_metadata(r);
}

static void test_a_topic_that_the_source_still_serves_is_not_deleted(void **state)
{
    PAIR;
    forward(a, b);
    override(a, &(struct ox_kafka_handler){OX_KAFKA_API_METADATA, list_no_topics, false});
    override(a, &(struct ox_kafka_handler){OX_KAFKA_API_DESCRIBE_CONFIGS, list_nothing, false});
    pass(b, 30000);
    assert_null(find_aside(b));
}

static void test_one_answer_does_not_prove_a_deletion(void **state)
{
    PAIR;
    forward(a, b);
    configure(b, OX_MIRROR_REFRESH_MS, "3600000");
    pass(b, 4000);
    assert_int_equal(delete_topic(a), 0);
    pass(b, 10000);
    configure(b, OX_MIRROR_REFRESH_MS, "100");
    pass(b, 2000);
    assert_null(find_aside(b));
    pass(b, 3000);
    assert_non_null(find_aside(b));
}

static void test_the_next_topic_has_a_new_run_although_the_clock_is_behind(void **state)
{
    PAIR;
    ox_sim_step_clock(b->rig.sim, 600000);
    forward(a, b);
    ox_sim_step_clock(b->rig.sim, -600000);
    assert_int_equal(delete_topic(a), 0);
    int64_t run = 0;
    for (int ms = 0; ms < 20000 && ox_kafka_topic_find(&b->kafka, "t"); ms++, pass(b, 1))
        run = ox_kafka_topic_find(&b->kafka, "t")->mirror.run;
    kafka_create_topic(a, "t", 1, NULL);
    pass(b, 4000);
    assert_true(ox_kafka_topic_find(&b->kafka, "t")->mirror.run > run);
}

static void test_a_deletion_spares_the_topic_of_another_run(void **state)
{
    PAIR;
    forward(a, b);
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name;
    ox_kafka_name_to_broker(&name, "t");
    struct ox_partitions_delete stale = {.force = true, .mirror_run = ox_kafka_topic_find(&b->kafka, "t")->mirror.run - 1};
    rig_op(&b->rig, &stale.op);
    ox_partitions_delete(&b->rig.shard, &stale, &name);
    assert_err(rig_wait(&b->rig, &stale.op), TOPIC_NOT_FOUND);
    assert_int_equal(PART(b, 0)->end, 5);
}

static void refuse_deletion(struct ox_kafka_request *r)
{
    struct oxk_delete_topics_response *response = r->response;
    OX_KAFKA_APPEND(&r->arena, response, responses)->error_code = OX_KAFKA_TOPIC_DELETION_DISABLED;
    ox_kafka_reply(r);
}

static void test_only_a_deletion_that_the_source_confirms_discards_the_copy(void **state)
{
    PAIR;
    forward(a, b);
    const struct ox_kafka_handler *usual =
        a->kafka.routes[ox_kafka_api_find(OX_KAFKA_API_DELETE_TOPICS) - ox_kafka_apis].handler;
    override(a, &(struct ox_kafka_handler){OX_KAFKA_API_DELETE_TOPICS, refuse_deletion, false});
    assert_int_equal(delete_topic(b), OX_KAFKA_TOPIC_DELETION_DISABLED);
    assert_int_equal(PART(b, 0)->end, 5);
    override(a, usual);
    assert_int_equal(delete_topic(b), 0);
    assert_true(!ox_kafka_topic_find(&a->kafka, "t") && !ox_kafka_topic_find(&b->kafka, "t") && !find_aside(b));
}

static void test_deleting_the_successor_does_not_discard_the_copy_of_its_predecessor(void **state)
{
    PAIR;
    forward(a, b);
    configure(b, OX_MIRROR_REFRESH_MS, "3600000");
    pass(b, 4000);
    assert_int_equal(delete_topic(a), 0);
    pass(b, 100);
    kafka_create_topic(a, "t", 1, NULL);
    assert_int_equal(delete_topic(b), 0);
    configure(b, OX_MIRROR_REFRESH_MS, "1000");
    pass(b, 10000);
    assert_true(!ox_kafka_topic_find(&a->kafka, "t") && !ox_kafka_topic_find(&b->kafka, "t") && find_aside(b));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        PAIR_TEST(test_only_one_of_two_mirrors_adds_a_topic),
        PAIR_TEST(test_the_records_of_a_deleted_topic_are_set_aside_despite_crashes),
        PAIR_TEST(test_a_topic_that_is_only_mirrored_outlives_its_source),
        PAIR_TEST(test_a_source_that_is_starting_has_deleted_nothing),
        PAIR_TEST(test_a_topic_that_the_source_still_serves_is_not_deleted),
        PAIR_TEST(test_one_answer_does_not_prove_a_deletion),
        PAIR_TEST(test_the_next_topic_has_a_new_run_although_the_clock_is_behind),
        PAIR_TEST(test_a_deletion_spares_the_topic_of_another_run),
        PAIR_TEST(test_only_a_deletion_that_the_source_confirms_discards_the_copy),
        PAIR_TEST(test_deleting_the_successor_does_not_discard_the_copy_of_its_predecessor),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
