// refresh_test.c - what rounds and checks cost when a mirror has many topics.
#include "kafka/mirror/assess/assess.h"
#include "kafka/mirror/readiness/reports.h"
#include "kafka/mirror/scenarios/pair_test.h"
#include "kafka/topics/catalog.h"

#define REFRESHES 10
#define REFRESH_MS 3000

static size_t topic_reads;

static void count_topic_read(struct ox_meta_memory_faults *, bool, const char *path, struct ox_meta_fault *)
{
    topic_reads += strstr(path, "/many-") && strstr(path, "partitioned-topics");
}

static void add_topics(struct kafka_world *from, struct kafka_world *to, int first, int end)
{
    for (int i = first; i < end; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_asprintf("many-%d", i);
        kafka_create_topic(from, name, 1, "retention.ms", "123456789", NULL);
    }
    configure(to, OX_MIRROR_TOPICS_INCLUDE, ".*");
    pass(to, 5 * REFRESH_MS);
}

static size_t count_idle_reads(struct kafka_world *w)
{
    topic_reads = 0;
    w->rig.meta_faults.choose = count_topic_read;
    pass(w, REFRESHES * REFRESH_MS);
    return topic_reads;
}

static void test_an_idle_round_reads_no_topic(void **state)
{
    PAIR;
    add_topics(a, b, 0, 3);
    size_t few = count_idle_reads(b);
    add_topics(a, b, 3, 30);
    assert_in_range(count_idle_reads(b), 0, few + 30); // the catalog reads nodes again at a fixed rate
}

static bool retention_raise(struct ox_kafka_topic_configure *, struct ox_kv *configs)
{
    ox_kv_set(configs, "retention.ms", "987654321");
    return true;
}

static void raise_retention(struct kafka_world *w)
{
    struct ox_kafka_topic_configure configure = {.name = "many-0", .edit = retention_raise};
    rig_op(&w->rig, &configure.op);
    ox_kafka_topic_configure(&w->kafka, &configure);
    assert_err(rig_wait(&w->rig, &configure.op), OK);
    pass(w, REFRESH_MS + 500);
}

static const char *retention_of(struct kafka_world *w, const char *name)
{
    const struct ox_kafka_topic *topic = ox_kafka_topic_find(&w->kafka, name);
    assert_non_null(topic);
    return ox_kv_find(&topic->configs, "retention.ms");
}

static void test_the_next_round_follows_a_change_on_either_side(void **state)
{
    PAIR;
    add_topics(a, b, 0, 1);
    for (int again = 0; again < 2; again++) {
        raise_retention(b);
        assert_string_equal(retention_of(b, "many-0"), "123456789");
    }
    pass(b, 2 * REFRESH_MS);
    raise_retention(a);
    assert_string_equal(retention_of(b, "many-0"), "987654321");
}

static const struct ox_kafka_handler *usual;
static size_t most_described;

static void count_described(struct ox_kafka_request *r)
{
    const struct oxk_describe_configs_request *request = r->body;
    size_t whole = 0;
    for (size_t i = 0; i < request->n_resources; i++)
        whole += !request->resources[i].n_configuration_keys;
    most_described = OX_MAX(most_described, whole);
    usual->handle(r);
}

static void test_many_topics_are_described_in_parts(void **state)
{
    PAIR;
    static struct ox_kafka_handler counting;
    usual = a->kafka.routes[ox_kafka_api_find(OX_KAFKA_API_DESCRIBE_CONFIGS) - ox_kafka_apis].handler;
    counting = *usual;
    counting.handle = count_described;
    override(a, &counting);
    configure(b, "client.id", "own"); // which needs two requests for each part
    add_topics(a, b, 0, 210);
    struct ox_mirror_assess assess = {.mirror = "m", .config = &(struct ox_kv){}};
    rig_op(&b->rig, &assess.op);
    ox_mirror_assess(b->kafka.mirrors, &assess); // it also compares the limits, as a promotion does
    assert_err(rig_wait(&b->rig, &assess.op), OK);
    assessment_report_fini(&assess.report);
    assert_int_equal(most_described, 200);
    for (int i = 0; i < 210; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_asprintf("many-%d", i);
        assert_string_equal(retention_of(b, name), "123456789");
    }
}

static size_t json_allocations;

static void *json_allocate(size_t size)
{
    json_allocations++;
    return ox_malloc_raw(size);
}

// The most JSON values of one turn of the loop. Each request to a leader makes a few.
static size_t count_reports_peak(struct kafka_world *w, size_t rows)
{
    struct reports reports = {.mirror = "m"};
    size_t peak = 0;
    rig_op(&w->rig, &reports.op);
    reports_start(w->kafka.mirrors, &reports);
    while (ox_op_pending(&reports.op)) {
        json_allocations = 0;
        assert_true(ox_sim_step(w->rig.sim));
        peak = OX_MAX(peak, json_allocations);
    }
    assert_int_equal(reports.listed.reply->n_rows, rows);
    for (size_t i = 0; i < rows; i++)
        assert_false(reports.listed.reply->rows[i].fenced);
    reports_fini(&reports);
    return peak;
}

static void test_leaders_on_this_broker_are_asked_in_slices(void **state)
{
    PAIR;
    configure(b, OX_MIRROR_TOPICS_INCLUDE, ".*");
    kafka_create_topic(a, "few", 70, NULL);
    pass(b, 2 * REFRESH_MS);
    size_t few = count_reports_peak(b, 70);
    kafka_create_topic(a, "more", 210, NULL);
    pass(b, 2 * REFRESH_MS);
    assert_in_range(count_reports_peak(b, 280), 1, 2 * few);
}

int main(void)
{
    json_set_alloc_funcs(json_allocate, ox_free);
    const struct CMUnitTest tests[] = {
        PAIR_TEST(test_an_idle_round_reads_no_topic),
        PAIR_TEST(test_the_next_round_follows_a_change_on_either_side),
        PAIR_TEST(test_many_topics_are_described_in_parts),
        PAIR_TEST(test_leaders_on_this_broker_are_asked_in_slices),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
