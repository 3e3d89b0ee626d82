// large_requests_test.c - a page costs what it holds, and a request for many partitions does its work in slices.
#include <stdio.h>

#include "kafka/data/data_int.h"
#include "kafka/fixture.h"
#include "kafka/log/partition/rig_test.h"
#include "kafka/server/request.h"
#include "kafka/server/session.h"
#include "kafka/topics/sorted.h"

#define FEW 150
#define MANY 1500
#define WIDE 3000 // partitions

struct scene {
    struct kafka_world w;
    size_t meta_calls;
    size_t arena_bytes;   // of the last request
    bool is_encoded_late; // its response was complete before the request ended
    char names[MANY][8];
};

static struct scene *scene_of(struct ox_kafka *k)
{
    return CONTAINER_OF(k, struct scene, w.kafka);
}

static int32_t scene_note_response(struct ox_kafka_request *r, uint64_t)
{
    scene_of(r->server)->arena_bytes = r->arena.used;
    scene_of(r->server)->is_encoded_late = r->replies_due > 0;
    return 0;
}

static void scene_count_call(struct ox_meta_memory_faults *f, bool, const char *, struct ox_meta_fault *)
{
    CONTAINER_OF(f, struct scene, w.rig.meta_faults)->meta_calls++;
}

static int scene_setup(void **state)
{
    struct scene *t = *state = ox_malloc(sizeof *t);
    kafka_world_init(&t->w);
    t->w.rig.meta_faults.choose = scene_count_call;
    for (size_t i = 0; i < MANY; i++)
        snprintf(t->names[i], sizeof t->names[i], "t%04u", (uint16_t)i);
    return 0;
}

static int scene_teardown(void **state)
{
    struct scene *t = *state;
    kafka_world_fini(&t->w);
    ox_free(t);
    return 0;
}

// Stores topics without partitions, as Pulsar would, and starts a broker that has not listed them yet.
static void scene_store_topics(struct scene *t, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct ox_meta_put put = {0};
        OX_CLEANUP(ox_free_ptr)
        char *path = ox_asprintf("/managed-ledgers/public/default/persistent/%s", t->names[i]);
        rig_op(&t->w.rig, &put.op);
        ox_meta_put(t->w.rig.meta, &put, path, ox_buf_empty(), OX_META_ANY, 0);
        assert_int_equal(rig_wait(&t->w.rig, &put.op), OX_OK);
    }
    kafka_world_restart(&t->w);
    t->w.kafka.charge = scene_note_response;
}

// The most by which a count rises in one loop iteration, until the call is answered.
static size_t scene_peak(struct scene *t, struct ox_kafka_call *call, size_t (*count)(struct scene *t))
{
    size_t peak = 0;
    while (ox_op_pending(&call->op)) {
        size_t before = count(t);
        assert_true(ox_sim_step(t->w.rig.sim));
        peak = OX_MAX(peak, OX_MAX(count(t), before) - before);
    }
    assert_non_null(kafka_wait(&t->w, call));
    return peak;
}

static size_t count_known_topics(struct scene *t)
{
    size_t count = 0;
    for (const struct ox_kafka_topic *topic = NULL; (topic = ox_kafka_topic_next(&t->w.kafka, topic));)
        count++;
    return count;
}

static size_t count_loaded_topics(struct scene *t)
{
    return ox_map_count(&t->w.rig.shard.topics);
}

static size_t count_meta_calls(struct scene *t)
{
    return t->meta_calls;
}

static size_t first_listing_peak(struct scene *t, size_t topics)
{
    scene_store_topics(t, topics);
    struct ox_kafka_call *call = kafka_send(&t->w, 0, OX_KAFKA_API_METADATA, 12, &(struct oxk_metadata_request){0});
    size_t peak = scene_peak(t, call, count_known_topics);
    assert_int_equal(((const struct oxk_metadata_response *)kafka_wait(&t->w, call))->n_topics, topics);
    return peak;
}

static void test_the_catalog_takes_its_first_listing_in_slices(void **state)
{
    size_t few = first_listing_peak(*state, FEW);
    assert_in_range(first_listing_peak(*state, MANY), 1, 2 * few);
}

// Starts the first listing, and runs until some of its topics are known.
static struct ox_kafka_call *first_listing_begin(struct scene *t)
{
    scene_store_topics(t, MANY);
    struct ox_kafka_call *call = kafka_send(&t->w, 0, OX_KAFKA_API_METADATA, 12, &(struct oxk_metadata_request){0});
    while (!count_known_topics(t))
        assert_true(ox_sim_step(t->w.rig.sim));
    assert_in_range(count_known_topics(t), 1, FEW);
    return call;
}

static void test_a_topic_that_is_deleted_during_the_first_listing_leaves_the_catalog(void **state)
{
    struct scene *t = *state;
    struct ox_kafka_call *call = first_listing_begin(t);
    struct ox_meta_del del = {};
    rig_op(&t->w.rig, &del.op);
    ox_meta_del(t->w.rig.meta, &del, "/managed-ledgers/public/default/persistent/t1499", OX_META_ANY);
    assert_int_equal(rig_wait(&t->w.rig, &del.op), OX_OK);
    assert_non_null(kafka_wait(&t->w, call));
    ox_sim_run_for(t->w.rig.sim, 2 * OX_SEC);
    assert_null(ox_kafka_topic_find(&t->w.kafka, "t1499"));
    assert_int_equal(count_known_topics(t), MANY - 1);
}

static void test_a_stop_during_the_first_listing_gives_no_partial_list(void **state)
{
    struct scene *t = *state;
    struct ox_kafka_call *call = first_listing_begin(t);
    kafka_world_restart(&t->w);
    const struct oxk_metadata_response *response = kafka_wait(&t->w, call);
    assert_true(!response || response->n_topics == MANY);
}

// Reads all pages, and returns the most memory that one has needed.
static size_t pages_peak(struct scene *t, size_t topics)
{
    scene_store_topics(t, topics);
    struct oxk_describe_topic_partitions_request request = {.response_partition_limit = 50};
    struct oxk_describe_topic_partitions_request_cursor cursor;
    size_t peak = 0, seen = 0;
    do {
        const struct oxk_describe_topic_partitions_response *page =
            kafka_ask(&t->w, OX_KAFKA_API_DESCRIBE_TOPIC_PARTITIONS, 0, &request);
        assert_int_equal(page->n_topics, 50);
        for (size_t i = 0; i < page->n_topics; i++)
            assert_string_equal(page->topics[i].name, t->names[seen++]);
        peak = OX_MAX(peak, t->arena_bytes);
        if (page->next_cursor)
            cursor = (typeof(cursor)){page->next_cursor->topic_name, page->next_cursor->partition_index};
        request.cursor = page->next_cursor ? &cursor : NULL;
    } while (request.cursor);
    assert_int_equal(seen, topics);
    return peak;
}

static void test_a_page_of_partitions_ignores_the_later_topics(void **state)
{
    size_t few = pages_peak(*state, FEW);
    assert_in_range(pages_peak(*state, MANY), 1, 2 * few);
}

static void test_the_sorted_topics_follow_the_catalog(void **state)
{
    struct scene *t = *state;
    kafka_create_topic(&t->w, "c", 1, NULL);
    assert_int_equal(ox_kafka_topics_from(&t->w.kafka, "a").count, 1);
    kafka_create_topic(&t->w, "b", 1, NULL);
    assert_string_equal(ox_kafka_topics_from(&t->w.kafka, "a").items[0]->name, "b");
    struct oxk_delete_topics_request request = {.topic_names = (const char *[]){"b"}, .n_topic_names = 1};
    kafka_ask(&t->w, OX_KAFKA_API_DELETE_TOPICS, 5, &request);
    assert_int_equal(ox_kafka_topics_from(&t->w.kafka, "a").count, 1);
    assert_int_equal(ox_kafka_topics_from(&t->w.kafka, "d").count, 0);
}

static struct ox_kafka_call *configs_send(struct scene *t, size_t topics)
{
    struct oxk_describe_configs_request_resource resources[MANY];
    for (size_t i = 0; i < topics; i++)
        resources[i] = (struct oxk_describe_configs_request_resource){.resource_type = 2, .resource_name = t->names[i]};
    struct oxk_describe_configs_request request = {.resources = resources, .n_resources = topics};
    return kafka_send(&t->w, 0, OX_KAFKA_API_DESCRIBE_CONFIGS, 4, &request);
}

static bool configs_are_encoded_late(struct scene *t, size_t topics)
{
    const struct oxk_describe_configs_response *response = kafka_wait(&t->w, configs_send(t, topics));
    assert_non_null(response);
    assert_int_equal(response->n_results, topics);
    assert_string_equal(response->results[topics - 1].resource_name, t->names[topics - 1]);
    assert_true(response->results[topics - 1].n_configs > 20);
    return t->is_encoded_late;
}

static void test_a_worker_encodes_the_configs_of_many_topics(void **state)
{
    scene_store_topics(*state, MANY);
    assert_false(configs_are_encoded_late(*state, FEW));
    assert_true(configs_are_encoded_late(*state, MANY));
}

static void test_a_stop_or_a_crash_ends_a_response_that_is_being_encoded(void **state)
{
    struct scene *t = *state;
    for (size_t crashes = 0; crashes < 2; crashes++) {
        scene_store_topics(t, crashes ? 0 : MANY);
        struct ox_kafka_call *call = configs_send(t, MANY);
        for (t->is_encoded_late = false; !t->is_encoded_late;)
            assert_true(ox_sim_step(t->w.rig.sim));
        (crashes ? kafka_world_crash : kafka_world_restart)(&t->w);
        const struct oxk_describe_configs_response *response = kafka_wait(&t->w, call);
        assert_true(!response || response->n_results == MANY);
    }
}

// Sends a record to each partition.
static struct ox_kafka_call *scene_produce(struct scene *t, const char *name, size_t count)
{
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf batch = batch_of(&t->w.rig, NULL, "a");
    struct oxk_produce_request_partition partitions[WIDE];
    for (size_t i = 0; i < count; i++)
        partitions[i] = (struct oxk_produce_request_partition){(int32_t)i, {&batch, 1}};
    struct oxk_produce_request_topic topic = {.name = name, .partition_data = partitions, .n_partition_data = count};
    return kafka_send(&t->w, 0, OX_KAFKA_API_PRODUCE, 12,
                      &(struct oxk_produce_request){.acks = -1, .topic_data = &topic, .n_topic_data = 1});
}

static struct ox_kafka_call *scene_fill(struct scene *t, const char *name, size_t count)
{
    kafka_create_topic(&t->w, name, (int32_t)count, NULL);
    return scene_produce(t, name, count);
}

// Each append holds its topic.
static size_t count_holds(struct scene *t)
{
    size_t count = 0;
    OX_MAP_EACH_OF(&t->w.rig.shard.topics, struct ox_topic, by_name, topic)
        count += topic->holds;
    return count;
}

static void test_the_batches_of_a_request_start_in_slices_and_in_order(void **state)
{
    struct scene *t = *state;
    kafka_wait(&t->w, scene_fill(t, "wide", WIDE));
    size_t few = scene_peak(t, scene_produce(t, "wide", WIDE / 3), count_holds);
    struct ox_kafka_call *first = scene_produce(t, "wide", WIDE), *second = scene_produce(t, "wide", WIDE);
    assert_in_range(scene_peak(t, second, count_holds), 1, 2 * few);
    const struct oxk_produce_response *earlier = kafka_wait(&t->w, first), *later = kafka_wait(&t->w, second);
    for (size_t i = 0; i < WIDE; i++) {
        assert_int_equal(earlier->responses->partition_responses[i].base_offset, i < WIDE / 3 ? 2 : 1);
        assert_int_equal(later->responses->partition_responses[i].base_offset, i < WIDE / 3 ? 3 : 2);
    }
}

static void test_a_stop_or_a_crash_ends_the_batches_that_wait(void **state)
{
    struct scene *t = *state;
    for (size_t crashes = 0; crashes < 2; crashes++) {
        struct ox_kafka_call *call = scene_fill(t, t->names[crashes], MANY);
        while (ox_map_count(&t->w.kafka.data->loads) == 0)
            assert_true(ox_sim_step(t->w.rig.sim));
        assert_in_range(ox_map_count(&t->w.kafka.data->loads), 1, MANY - 1);
        (crashes ? kafka_world_crash : kafka_world_restart)(&t->w);
        kafka_wait(&t->w, call);
    }
}

static void test_the_partitions_of_a_request_load_in_slices(void **state)
{
    struct scene *t = *state;
    size_t few = scene_peak(t, scene_fill(t, "few", FEW), count_loaded_topics);
    assert_in_range(scene_peak(t, scene_fill(t, "many", MANY), count_loaded_topics), 1, 2 * few);
}

static void test_a_stop_or_a_crash_ends_the_loads_that_wait(void **state)
{
    struct scene *t = *state;
    for (size_t crashes = 0; crashes < 2; crashes++) {
        struct ox_kafka_call *call = scene_fill(t, t->names[crashes], 2 * (size_t)FEW);
        while (count_loaded_topics(t) < FEW / 3)
            assert_true(ox_sim_step(t->w.rig.sim));
        assert_in_range(count_loaded_topics(t), 1, FEW);
        (crashes ? kafka_world_crash : kafka_world_restart)(&t->w);
        kafka_wait(&t->w, call);
    }
}

// Fills a new topic, and asks to delete its records.
static struct ox_kafka_call *scene_empty(struct scene *t, const char *name, size_t count)
{
    kafka_wait(&t->w, scene_fill(t, name, count));
    struct oxk_delete_records_request_partition partitions[MANY];
    for (size_t i = 0; i < count; i++)
        partitions[i] = (struct oxk_delete_records_request_partition){(int32_t)i, 1};
    struct oxk_delete_records_request_topic topic = {.name = name, .partitions = partitions, .n_partitions = count};
    return kafka_send(&t->w, 0, OX_KAFKA_API_DELETE_RECORDS, 2,
                      &(struct oxk_delete_records_request){.topics = &topic, .n_topics = 1});
}

static size_t deletion_peak(struct scene *t, const char *name, size_t count)
{
    struct ox_kafka_call *call = scene_empty(t, name, count);
    size_t peak = scene_peak(t, call, count_meta_calls);
    const struct oxk_delete_records_response *response = kafka_wait(&t->w, call);
    for (size_t i = 0; i < count; i++)
        assert_int_equal(response->topics->partitions[i].low_watermark, 1);
    return peak;
}

static void test_records_are_deleted_in_slices(void **state)
{
    size_t few = deletion_peak(*state, "few", FEW);
    assert_in_range(deletion_peak(*state, "many", MANY), 1, 2 * few);
}

static void test_a_stop_or_a_crash_ends_the_deletions_that_wait(void **state)
{
    struct scene *t = *state;
    for (size_t crashes = 0; crashes < 2; crashes++) {
        struct ox_kafka_call *call = scene_empty(t, t->names[crashes], 2 * (size_t)FEW);
        for (size_t before = t->meta_calls; t->meta_calls < before + FEW / 3;)
            assert_true(ox_sim_step(t->w.rig.sim));
        assert_true(ox_op_pending(&call->op));
        (crashes ? kafka_world_crash : kafka_world_restart)(&t->w);
        kafka_wait(&t->w, call);
    }
}

static size_t count_read_entries(struct scene *t)
{
    size_t count = 0;
    OX_MAP_EACH_OF(&t->w.rig.shard.topics, struct ox_topic, by_name, topic)
        count += topic->ml ? topic->ml->read_entries : 0;
    return count;
}

// The bytes of the running request that count as a use of their topics.
static size_t count_used_bytes(struct scene *t)
{
    size_t count = 0;
    OX_LIST_EACH_OF(&t->w.kafka.sessions, struct kafka_session, link, session)
        OX_LIST_EACH_OF(&session->requests, struct ox_kafka_request, link, r)
            count += r->read_bytes;
    return count;
}

static struct ox_kafka_call *scene_fetch(struct scene *t, size_t count)
{
    struct oxk_fetch_request_partition partitions[WIDE];
    for (size_t i = 0; i < count; i++) {
        partitions[i] = OX_KAFKA_DEFAULTS(oxk_fetch_request_partition);
        partitions[i].partition = (int32_t)i;
        partitions[i].partition_max_bytes = 1000;
    }
    struct oxk_fetch_request request = OX_KAFKA_DEFAULTS(oxk_fetch_request);
    request.topics = &(struct oxk_fetch_request_topic){.topic = "wide", .partitions = partitions, .n_partitions = count};
    request.n_topics = 1;
    return kafka_send(&t->w, 0, OX_KAFKA_API_FETCH, 12, &request);
}

static struct ox_kafka_call *scene_search(struct scene *t, size_t count)
{
    struct oxk_list_offsets_request_partition partitions[WIDE];
    for (size_t i = 0; i < count; i++)
        partitions[i] =
            (struct oxk_list_offsets_request_partition){.partition_index = (int32_t)i, .current_leader_epoch = -1};
    struct oxk_list_offsets_request_topic topic = {.name = "wide", .partitions = partitions, .n_partitions = count};
    return kafka_send(&t->w, 0, OX_KAFKA_API_LIST_OFFSETS, 7,
                      &(struct oxk_list_offsets_request){.replica_id = -1, .topics = &topic, .n_topics = 1});
}

// Only reads from the cache follow each other without a wait.
static void scene_fill_cache(struct scene *t)
{
    ox_cache_limit(&t->w.rig.factory.cache, 64 << 20);
    kafka_wait(&t->w, scene_fill(t, "wide", WIDE));
    kafka_wait(&t->w, scene_fetch(t, WIDE));
}

static void test_a_fetch_reads_in_slices(void **state)
{
    struct scene *t = *state;
    scene_fill_cache(t);
    size_t few = scene_peak(t, scene_fetch(t, WIDE / 3), count_read_entries);
    struct ox_kafka_call *call = scene_fetch(t, WIDE);
    assert_in_range(scene_peak(t, call, count_read_entries), 1, 2 * few);
    const struct oxk_fetch_response *response = kafka_wait(&t->w, call);
    for (size_t i = 0; i < WIDE; i++)
        assert_int_equal(response->responses->partitions[i].records.n_parts, 1);
}

static void test_a_fetch_notes_its_records_in_slices(void **state)
{
    struct scene *t = *state;
    scene_fill_cache(t);
    size_t few = scene_peak(t, scene_fetch(t, WIDE / 2), count_used_bytes);
    assert_in_range(scene_peak(t, scene_fetch(t, WIDE), count_used_bytes), 1, few);
}

// The last partition is empty, so it rests until it closes.
static void test_partitions_close_while_a_fetch_notes_its_records(void **state)
{
    struct scene *t = *state;
    kafka_create_topic(&t->w, "wide", MANY, NULL);
    kafka_wait(&t->w, scene_produce(t, "wide", MANY - 1));
    for (size_t i = 0; i < 2; i++)
        kafka_wait(&t->w, scene_fetch(t, MANY));
    struct ox_kafka_call *call = scene_fetch(t, MANY);
    while (count_used_bytes(t) == 0)
        assert_true(ox_sim_step(t->w.rig.sim));
    OX_MAP_EACH_OF(&t->w.rig.shard.topics, struct ox_topic, by_name, topic)
        if (topic->name.partition >= MANY - 2)
            ox_topic_fail(topic, OX_E_TOPIC_FENCED);
    const struct oxk_fetch_response *response = kafka_wait(&t->w, call);
    assert_int_equal(response->responses->partitions[MANY - 2].records.n_parts, 1);
    assert_int_equal(response->responses->partitions[MANY - 1].error_code, OX_KAFKA_NOT_LEADER_OR_FOLLOWER);
    response = kafka_wait(&t->w, scene_fetch(t, MANY));
    assert_int_equal(response->responses->partitions[MANY - 1].error_code, OX_KAFKA_NONE);
}

static void test_times_are_searched_in_slices(void **state)
{
    struct scene *t = *state;
    scene_fill_cache(t);
    size_t few = scene_peak(t, scene_search(t, WIDE / 3), count_read_entries);
    struct ox_kafka_call *call = scene_search(t, WIDE);
    assert_in_range(scene_peak(t, call, count_read_entries), 1, 2 * few);
    const struct oxk_list_offsets_response *response = kafka_wait(&t->w, call);
    for (size_t i = 0; i < WIDE; i++) {
        assert_int_equal(response->topics->partitions[i].error_code, OX_KAFKA_NONE);
        assert_int_equal(response->topics->partitions[i].offset, 0);
    }
}

static void test_a_stop_or_a_crash_ends_the_reads_that_wait(void **state)
{
    struct scene *t = *state;
    kafka_wait(&t->w, scene_fill(t, "wide", MANY));
    for (size_t round = 0; round < 4; round++) {
        ox_cache_limit(&t->w.rig.factory.cache, 64 << 20);
        kafka_wait(&t->w, scene_fetch(t, MANY));
        size_t before = count_read_entries(t);
        struct ox_kafka_call *call = (round % 2 ? scene_search : scene_fetch)(t, MANY);
        while (count_read_entries(t) == before)
            assert_true(ox_sim_step(t->w.rig.sim));
        assert_true(ox_op_pending(&call->op));
        (round / 2 ? kafka_world_crash : kafka_world_restart)(&t->w);
        kafka_wait(&t->w, call);
    }
}

#define SCENE_TEST(test) cmocka_unit_test_setup_teardown(test, scene_setup, scene_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCENE_TEST(test_the_catalog_takes_its_first_listing_in_slices),
        SCENE_TEST(test_a_topic_that_is_deleted_during_the_first_listing_leaves_the_catalog),
        SCENE_TEST(test_a_stop_during_the_first_listing_gives_no_partial_list),
        SCENE_TEST(test_a_page_of_partitions_ignores_the_later_topics),
        SCENE_TEST(test_the_sorted_topics_follow_the_catalog),
        SCENE_TEST(test_a_worker_encodes_the_configs_of_many_topics),
        SCENE_TEST(test_a_stop_or_a_crash_ends_a_response_that_is_being_encoded),
        SCENE_TEST(test_the_partitions_of_a_request_load_in_slices),
        SCENE_TEST(test_a_stop_or_a_crash_ends_the_loads_that_wait),
        SCENE_TEST(test_the_batches_of_a_request_start_in_slices_and_in_order),
        SCENE_TEST(test_a_stop_or_a_crash_ends_the_batches_that_wait),
        SCENE_TEST(test_a_fetch_reads_in_slices),
        SCENE_TEST(test_a_fetch_notes_its_records_in_slices),
        SCENE_TEST(test_partitions_close_while_a_fetch_notes_its_records),
        SCENE_TEST(test_times_are_searched_in_slices),
        SCENE_TEST(test_a_stop_or_a_crash_ends_the_reads_that_wait),
        SCENE_TEST(test_records_are_deleted_in_slices),
        SCENE_TEST(test_a_stop_or_a_crash_ends_the_deletions_that_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
