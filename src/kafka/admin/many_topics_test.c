// many_topics_test.c - how many metadata calls it takes to create, load and delete many topics, and how many are in series.
//
// Every call takes TRIP_NS of simulated time and nothing else takes nearly as long, so the clock counts those in series.
#include <stdio.h>

#include "base/encoding/json.h"
#include "base/text.h"
#include "broker/core/grants.h"
#include "broker/core/topic_int.h"
#include "broker/undo/limits.h"
#include "kafka/fixture.h"
#include "kafka/log/partition/rig_test.h"
#include "kafka/server/each.h"
#include "kafka/topics/catalog.h"

#define TOPICS 640
#define TRIP_NS (10 * OX_MS)

struct tally {
    size_t calls, writes;
    size_t listings;     // of all topics
    size_t place_checks; // calls for the identity of the storage
    size_t trips;        // in series
};

struct many {
    struct kafka_world w;
    struct tally tally;
    uint64_t since_ns, trip_ns;
    char names[TOPICS][8];
};

static void many_count(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault)
{
    struct many *m = CONTAINER_OF(f, struct many, w.rig.meta_faults);
    struct tally *t = &m->tally;
    t->calls++;
    t->writes += write;
    t->listings += ox_ends_with(path, "/persistent");
    t->place_checks += ox_starts_with(path, "/oxbow/places/");
    fault->after_ns = m->trip_ns;
}

// Returns the counts since the last call. They include the work that follows a response.
static struct tally many_take(struct many *m)
{
    size_t trips = (ox_sim_now(m->w.rig.sim) - m->since_ns) / TRIP_NS;
    ox_sim_run_for(m->w.rig.sim, OX_SEC);
    struct tally t = m->tally;
    t.trips = trips;
    m->tally = (struct tally){0};
    m->since_ns = ox_sim_now(m->w.rig.sim);
    return t;
}

static int many_setup(void **state)
{
    struct many *m = *state = ox_malloc(sizeof *m);
    kafka_world_init(&m->w);
    for (size_t i = 0; i < TOPICS; i++)
        snprintf(m->names[i], sizeof m->names[i], "t%u", (uint16_t)i);
    kafka_ask(&m->w, OX_KAFKA_API_METADATA, 12, &(struct oxk_metadata_request){0});
    m->trip_ns = TRIP_NS;
    m->w.rig.meta_faults.choose = many_count;
    many_take(m);
    return 0;
}

static int many_teardown(void **state)
{
    struct many *m = *state;
    kafka_world_fini(&m->w);
    ox_free(m);
    return 0;
}

// Asks for `count` topics in one request, and returns how many were created. Those must be the first.
static size_t many_create(struct many *m, size_t from, size_t count, int32_t partitions)
{
    struct oxk_create_topics_request_topic topics[TOPICS];
    for (size_t i = 0; i < count; i++)
        topics[i] = (struct oxk_create_topics_request_topic){
            .name = m->names[from + i], .num_partitions = partitions, .replication_factor = 1};
    struct oxk_create_topics_request request = {.topics = topics, .n_topics = count};
    const struct oxk_create_topics_response *response = kafka_ask(&m->w, OX_KAFKA_API_CREATE_TOPICS, 7, &request);
    assert_int_equal(response->n_topics, count);
    size_t created = 0;
    for (size_t i = 0; i < count; i++) {
        const struct oxk_create_topics_response_topic *result = &response->topics[i];
        assert_string_equal(result->name, topics[i].name);
        if (result->error_code) {
            assert_int_equal(result->error_code, OX_KAFKA_POLICY_VIOLATION);
            continue;
        }
        assert_int_equal(created++, i);
        assert_true(ox_kafka_uuid_equal(result->topic_id, ox_kafka_topic_find(&m->w.kafka, result->name)->id));
    }
    return created;
}

// Stores a record in the first partition of each topic.
static void many_write(struct many *m)
{
    struct ox_buf batch = batch_of(&m->w.rig, NULL, "a");
    struct oxk_produce_request_partition partition = {0, {&batch, 1}};
    struct oxk_produce_request_topic topics[TOPICS];
    for (size_t i = 0; i < TOPICS; i++)
        topics[i] =
            (struct oxk_produce_request_topic){.name = m->names[i], .partition_data = &partition, .n_partition_data = 1};
    struct oxk_produce_request request = {.acks = -1, .topic_data = topics, .n_topic_data = TOPICS};
    const struct oxk_produce_response *response = kafka_ask(&m->w, OX_KAFKA_API_PRODUCE, 12, &request);
    for (size_t i = 0; i < TOPICS; i++)
        assert_int_equal(response->responses[i].partition_responses->error_code, OX_KAFKA_NONE);
    ox_buf_unref(&batch);
}

// Asks for the metadata of `count` topics, which may be created, and returns how many exist. Those must be the first.
static size_t many_use(struct many *m, size_t from, size_t count)
{
    struct oxk_metadata_request_topic topics[TOPICS];
    for (size_t i = 0; i < count; i++)
        topics[i] = (struct oxk_metadata_request_topic){.name = m->names[from + i]};
    struct oxk_metadata_request request = {.topics = topics, .n_topics = count, .allow_auto_topic_creation = true};
    const struct oxk_metadata_response *response = kafka_ask(&m->w, OX_KAFKA_API_METADATA, 12, &request);
    assert_int_equal(response->n_topics, count);
    size_t found = 0;
    for (size_t i = 0; i < count; i++)
        if (!response->topics[i].error_code)
            assert_int_equal(found++, i);
    return found;
}

// Grows the first `count` topics in one request, and returns how many have grown.
static size_t many_grow(struct many *m, size_t count, int32_t partitions)
{
    struct oxk_create_partitions_request_topic topics[TOPICS];
    for (size_t i = 0; i < count; i++)
        topics[i] = (struct oxk_create_partitions_request_topic){.name = m->names[i], .count = partitions};
    struct oxk_create_partitions_request request = {.topics = topics, .n_topics = count};
    const struct oxk_create_partitions_response *response = kafka_ask(&m->w, OX_KAFKA_API_CREATE_PARTITIONS, 3, &request);
    assert_int_equal(response->n_results, count);
    size_t grown = 0;
    for (size_t i = 0; i < count; i++) {
        bool has_grown = ox_kafka_topic_find(&m->w.kafka, m->names[i])->partitions == partitions;
        assert_string_equal(response->results[i].name, m->names[i]);
        assert_int_equal(response->results[i].error_code, has_grown ? OX_KAFKA_NONE : OX_KAFKA_POLICY_VIOLATION);
        grown += has_grown;
    }
    return grown;
}

static const struct oxk_delete_topics_response_topic *many_delete(struct many *m,
                                                                  struct oxk_delete_topics_request_topic *topics, size_t count)
{
    struct oxk_delete_topics_request request = {.topics = topics, .n_topics = count};
    const struct oxk_delete_topics_response *response = kafka_ask(&m->w, OX_KAFKA_API_DELETE_TOPICS, 6, &request);
    assert_int_equal(response->n_responses, count);
    return response->responses;
}

static void test_one_request_creates_its_topics_side_by_side(void **state)
{
    assert_int_equal(many_create(*state, 0, TOPICS, 1), TOPICS);
    struct tally t = many_take(*state);
    assert_int_equal(t.writes, TOPICS);
    assert_in_range(t.calls, 0, 13 * TOPICS);
    assert_in_range(t.listings, 0, TOPICS / 20);
    assert_in_range(t.trips, TOPICS / OX_KAFKA_EACH_WEIGHT_MAX, TOPICS / 5);
}

static void test_large_topics_take_one_write_each(void **state)
{
    assert_int_equal(many_create(*state, 0, 10, 100), 10);
    struct tally t = many_take(*state);
    assert_int_equal(t.writes, 10);
    assert_in_range(t.trips, 0, 10 * 12);
}

static void test_a_request_for_one_topic_takes_few_round_trips(void **state)
{
    struct many *m = *state;
    many_create(m, 0, TOPICS - 100, 10);
    many_take(m);
    for (size_t i = TOPICS - 100; i < TOPICS; i++)
        assert_int_equal(many_create(m, i, 1, 10), 1);
    struct tally t = many_take(m);
    assert_int_equal(t.writes, 100);
    assert_in_range(t.trips, 0, 100 * 19 / 2); // two of the nine read the namespace, which ZooKeeper's cache answers
}

static void test_automatic_creations_run_side_by_side(void **state)
{
    assert_int_equal(many_use(*state, 0, TOPICS), TOPICS);
    struct tally t = many_take(*state);
    assert_int_equal(t.writes, TOPICS);
    assert_in_range(t.trips, 0, TOPICS + 50); // each is looked for before the next begins
}

static void test_limits_hold_for_automatic_creations(void **state)
{
    struct many *m = *state;
    m->w.rig.shard.config.request_partitions_max = 5;
    assert_int_equal(many_use(m, 0, 20), 5);
    rig_policies(&m->w.rig, "{\"max_topics_per_namespace\":9}");
    assert_int_equal(many_use(m, 5, 20), 4);
}

static void test_one_request_grows_its_topics_side_by_side(void **state)
{
    many_create(*state, 0, TOPICS, 1);
    many_take(*state);
    assert_int_equal(many_grow(*state, TOPICS, 2), TOPICS);
    struct tally t = many_take(*state);
    assert_int_equal(t.writes, TOPICS);
    assert_in_range(t.trips, 0, TOPICS / 2);
}

// Sets the retention of the first `count` topics in one request.
static struct ox_kafka_call *many_alter(struct many *m, size_t count, const char *retention_ms)
{
    struct oxk_alter_configs_request_config config = {"retention.ms", retention_ms};
    struct oxk_alter_configs_request_resource resources[TOPICS];
    for (size_t i = 0; i < count; i++)
        resources[i] =
            (typeof(*resources)){.resource_type = 2, .resource_name = m->names[i], .configs = &config, .n_configs = 1};
    struct oxk_alter_configs_request request = {.resources = resources, .n_resources = count};
    return kafka_send(&m->w, 0, OX_KAFKA_API_ALTER_CONFIGS, 2, &request);
}

static void test_one_request_changes_configs_side_by_side(void **state)
{
    struct many *m = *state;
    many_create(m, 0, TOPICS - 1, 1);
    many_take(m);
    const struct oxk_alter_configs_response *response = kafka_wait(&m->w, many_alter(m, TOPICS, "5000"));
    for (size_t i = 0; i < TOPICS - 1; i++) {
        assert_int_equal(response->responses[i].error_code, OX_KAFKA_NONE);
        assert_string_equal(ox_kv_find(&ox_kafka_topic_find(&m->w.kafka, m->names[i])->configs, "retention.ms"),
                            "5000");
    }
    assert_int_equal(response->responses[TOPICS - 1].error_code, OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
    struct tally t = many_take(m);
    assert_in_range(t.writes, 0, TOPICS + TOPICS / 10);
    assert_in_range(t.trips, 0, TOPICS / 2);
}

static void test_changes_side_by_side_keep_their_authors(void **state)
{
    struct many *m = *state;
    many_create(m, 0, 90, 1);
    kafka_wait(&m->w, many_alter(m, 90, "5000"));
    struct ox_meta_get node = {};
    rig_op(&m->w.rig, &node.op);
    ox_meta_get(m->w.rig.meta, &node, OX_UNDO_AUTHORS_PATH);
    assert_int_equal(rig_wait(&m->w.rig, &node.op), OX_OK);
    json_auto_t *authors = ox_json_parse_take(&node.value);
    assert_int_equal(json_array_size(authors), 90);
}

// The most metadata calls of one loop iteration within a second.
static size_t many_peak(struct many *m)
{
    size_t peak = 0;
    for (uint64_t end_ns = ox_sim_now(m->w.rig.sim) + OX_SEC; ox_sim_now(m->w.rig.sim) < end_ns;) {
        size_t before = m->tally.calls;
        assert_true(ox_sim_step(m->w.rig.sim));
        peak = OX_MAX(peak, m->tally.calls - before);
    }
    return peak;
}

// Gives the first topic so many partitions, and stores a record in each.
static void many_widen(struct many *m, int32_t count)
{
    assert_int_equal(many_grow(m, 1, count), 1);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf batch = batch_of(&m->w.rig, NULL, "a");
    struct oxk_produce_request_partition partitions[TOPICS];
    for (int32_t i = 0; i < count; i++)
        partitions[i] = (struct oxk_produce_request_partition){i, {&batch, 1}};
    struct oxk_produce_request_topic topic = {
        .name = m->names[0], .partition_data = partitions, .n_partition_data = (size_t)count};
    kafka_ask(&m->w, OX_KAFKA_API_PRODUCE, 12,
              &(struct oxk_produce_request){.acks = -1, .topic_data = &topic, .n_topic_data = 1});
}

static size_t reconfiguration_peak(struct many *m, int32_t count, int64_t retention_ms)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_asprintf("%lld", (long long)retention_ms);
    many_widen(m, count);
    ox_sim_run_for(m->w.rig.sim, 5 * OX_SEC);
    struct ox_kafka_call *call = many_alter(m, 1, text);
    size_t peak = many_peak(m);
    assert_non_null(kafka_wait(&m->w, call));
    OX_MAP_EACH_OF(&m->w.rig.shard.topics, struct ox_topic, by_name, t)
        if (!t->is_system)
            assert_int_equal(ox_limits_in_force(t, OX_LIMIT_RETENTION).ms, retention_ms);
    return peak;
}

static void test_partitions_read_changed_configs_in_slices(void **state)
{
    many_create(*state, 0, 1, 1);
    size_t few = reconfiguration_peak(*state, TOPICS / 4, 3000000);
    assert_in_range(reconfiguration_peak(*state, TOPICS, 2000000), 1, 2 * few);
}

// The most loads that end in one loop iteration.
static int64_t loading_peak(struct rig *r, size_t from, size_t count)
{
    struct ox_topic_get *gets = ox_calloc(count, sizeof *gets);
    for (size_t i = 0; i < count; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *text = ox_asprintf("plain%zu", from + i);
        OX_CLEANUP(ox_topic_name_fini)
        struct ox_topic_name name;
        assert_int_equal(ox_topic_name_parse(&name, text), OX_OK);
        gets[i].create = true;
        rig_op(r, &gets[i].op);
        ox_topic_get(&r->shard, &gets[i], &name);
    }
    int64_t peak = 0;
    while (r->shard.topics_loading.value) {
        int64_t before = r->shard.topic_loads.value;
        assert_true(ox_sim_step(r->sim));
        peak = OX_MAX(peak, r->shard.topic_loads.value - before);
    }
    for (size_t i = 0; i < count; i++) {
        assert_int_equal(rig_wait(r, &gets[i].op), OX_OK);
        ox_topic_put(gets[i].topic);
    }
    ox_free(gets);
    return peak;
}

static void test_loads_end_in_slices(void **state)
{
    struct many *m = *state;
    ox_topic_put(rig_topic(&m->w.rig, "first"));
    int64_t few = loading_peak(&m->w.rig, 0, TOPICS / 4);
    assert_in_range(loading_peak(&m->w.rig, TOPICS, TOPICS), 1, 2 * few);
}

static size_t topics_open(struct rig *r)
{
    size_t count = 0;
    OX_MAP_EACH_OF(&r->shard.topics, struct ox_topic, by_name, t)
        count += t->state == OX_TOPIC_OPEN && !t->is_system;
    return count;
}

// Deletes the first topic, and returns the most partitions that begin to close in one loop iteration. A client comes to
// the last partition when the first have closed, if `late` is not NULL.
static size_t deletion_peak(struct many *m, int32_t count, struct rig_producer *late)
{
    struct rig *r = &m->w.rig;
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name;
    ox_kafka_name_to_broker(&name, m->names[0]);
    many_create(m, 0, 1, 1);
    many_widen(m, count);
    ox_sim_run_for(r->sim, 40 * OX_SEC); // until it no longer counts as used
    struct ox_partitions_delete deletion = {};
    rig_op(r, &deletion.op);
    ox_partitions_delete(&r->shard, &deletion, &name);
    size_t peak = 0;
    for (size_t before = topics_open(r); ox_op_pending(&deletion.op) && before > 0 && !(late && peak);) {
        assert_true(ox_sim_step(r->sim));
        size_t after = topics_open(r);
        peak = OX_MAX(peak, before - OX_MIN(before, after));
        before = after;
    }
    if (late)
        assert_int_equal(rig_produce(r, late, ox_topic_find_partition(&r->shard, &name, (uint32_t)count - 1), NULL, false),
                         OX_OK);
    assert_int_equal(rig_wait(r, &deletion.op), late ? OX_E_BUSY : OX_OK);
    return peak;
}

static void test_a_deletion_closes_partitions_in_slices(void **state)
{
    size_t few = deletion_peak(*state, 300, NULL);
    assert_in_range(deletion_peak(*state, TOPICS, NULL), 1, 2 * few);
}

static void test_a_client_that_comes_between_two_slices_stops_the_deletion(void **state)
{
    struct many *m = *state;
    struct rig_producer late;
    deletion_peak(m, TOPICS, &late);
    ox_producer_close(late.producer);
    struct ox_topic *first = rig_topic(&m->w.rig, "t0-partition-0");
    assert_int_equal(first->ml->total_entries, 1);
    ox_topic_put(first);
}

static size_t closing_peak(struct many *m, int32_t count)
{
    many_widen(m, count);
    ox_sim_run_for(m->w.rig.sim, OX_SEC / 2);
    OX_MAP_EACH_OF(&m->w.rig.shard.topics, struct ox_topic, by_name, t)
        topic_close(t, NULL);
    return many_peak(m);
}

static void test_partitions_close_in_slices(void **state)
{
    many_create(*state, 0, 1, 1);
    size_t few = closing_peak(*state, TOPICS / 4);
    assert_in_range(closing_peak(*state, TOPICS), 1, 2 * few);
}

static void test_first_writes_and_a_restart_handle_topics_side_by_side(void **state)
{
    struct many *m = *state;
    many_create(m, 0, TOPICS, 1);
    many_take(m);
    many_write(m);
    struct tally t = many_take(m);
    assert_in_range(t.calls, 0, 10 * TOPICS); // one write stores the limits of the new log
    assert_in_range(t.trips, 0, 30);
    kafka_world_restart(&m->w);
    many_write(m);
    t = many_take(m);
    assert_in_range(t.calls, 0, 10 * TOPICS);
    assert_in_range(t.listings, 0, 4);
    assert_in_range(t.trips, 0, TOPICS / 2);
}

static void test_first_logs_record_the_identity_of_the_storage_once(void **state)
{
    struct many *m = *state;
    struct rig *r = &m->w.rig;
    struct ox_ml_open opens[20] = {0};
    for (size_t i = 0; i < OX_COUNT(opens); i++) {
        rig_op(r, &opens[i].op);
        ox_mledger_open(&r->factory, &opens[i], m->names[i], false);
    }
    for (size_t i = 0; i < OX_COUNT(opens); i++)
        assert_int_equal(rig_wait(r, &opens[i].op), OX_E_NOT_FOUND);
    assert_int_equal(many_take(m).place_checks, 3); // it is missing, is written, and is read back
}

static struct tally many_delete_written(struct many *m)
{
    struct oxk_delete_topics_request_topic topics[TOPICS];
    for (size_t i = 0; i < TOPICS; i++)
        topics[i] = (struct oxk_delete_topics_request_topic){.name = m->names[i]};
    many_create(m, 0, TOPICS, 1);
    many_write(m);
    many_take(m);
    const struct oxk_delete_topics_response_topic *results = many_delete(m, topics, TOPICS);
    for (size_t i = 0; i < TOPICS; i++)
        assert_int_equal(results[i].error_code, OX_KAFKA_NONE);
    assert_null(ox_kafka_topic_next(&m->w.kafka, NULL));
    return many_take(m);
}

// A deletion that can be undone reads more than a final one, but writes as often, and deletes no ledger.
static void test_one_request_deletes_its_topics_side_by_side(void **state)
{
    struct many *m = *state;
    m->w.rig.shard.config.undo_grace_ms = 0;
    struct tally final = many_delete_written(m);
    assert_in_range(final.calls, 0, 25 * TOPICS);
    assert_in_range(final.listings, 0, TOPICS / 20);
    assert_in_range(final.trips, 0, TOPICS / 4);

    m->w.rig.shard.config.undo_grace_ms = 3600000;
    struct tally kept = many_delete_written(m);
    assert_in_range(kept.writes, 0, final.writes + TOPICS / 10); // the first ones raise the fence
    assert_in_range(kept.calls, 0, 42 * TOPICS);
    assert_in_range(kept.listings, 0, TOPICS / 15);
    assert_in_range(kept.trips, 0, TOPICS * 3 / 8);
}

static void test_deletion_by_name_and_by_id_succeeds_once(void **state)
{
    struct many *m = *state;
    struct oxk_delete_topics_request_topic topics[] = {{.name = "t"}, {.topic_id = kafka_create_topic(&m->w, "t", 1, NULL)}};
    const struct oxk_delete_topics_response_topic *results = many_delete(m, topics, OX_COUNT(topics));
    assert_int_equal(results[0].error_code, OX_KAFKA_NONE);
    assert_int_equal(results[1].error_code, OX_KAFKA_UNKNOWN_TOPIC_ID);
}

// A deletion removes its topic's grants from the node of the namespace.
static void test_deletions_share_the_writes_that_remove_grants(void **state)
{
    struct many *m = *state;
    struct rig *r = &m->w.rig;
    struct ox_op ops[OX_KAFKA_EACH_WEIGHT_MAX] = {0};
    struct ox_topic_name names[OX_COUNT(ops)];
    struct ox_str grants = {0};
    ox_str_adds(&grants, "{\"auth_policies\":{\"destination_auth\":{");
    for (size_t i = 0; i < OX_COUNT(ops); i++) {
        ox_kafka_name_to_broker(&names[i], m->names[i]);
        ox_str_addf(&grants, "\"%s\":{\"gone\":[\"consume\"]},", names[i].full);
    }
    ox_str_adds(&grants, "\"persistent://public/default/other\":{\"stays\":[\"consume\"]}}}}");
    rig_policies(r, grants.data);
    many_take(m);
    for (size_t i = 0; i < OX_COUNT(ops); i++) {
        rig_op(r, &ops[i]);
        grants_remove(&r->shard, &ops[i], &names[i]);
    }
    for (size_t i = 0; i < OX_COUNT(ops); i++) {
        assert_int_equal(rig_wait(r, &ops[i]), OX_OK);
        ox_topic_name_fini(&names[i]);
    }
    assert_int_equal(many_take(m).writes, 2);
    struct ox_meta_get node = {0};
    rig_op(r, &node.op);
    ox_meta_get(r->meta, &node, "/admin/policies/public/default");
    assert_int_equal(rig_wait(r, &node.op), OX_OK);
    ox_str_truncate(&grants, 0);
    ox_str_add(&grants, (const char *)node.value.data, node.value.len);
    assert_true(strstr(grants.data, "stays") && !strstr(grants.data, "gone"));
    ox_buf_unref(&node.value);
    ox_str_fini(&grants);
}

static void test_limits_hold_within_a_request(void **state)
{
    struct many *m = *state;
    many_create(m, 0, 1, 2);
    m->w.rig.shard.config.cluster_partitions_max = (uint32_t)m->w.rig.shard.partition_count.partitions + 8;
    assert_int_equal(many_create(m, 1, 20, 2), 4);
    m->w.rig.shard.config.cluster_partitions_max = 0;
    rig_policies(&m->w.rig, "{\"max_topics_per_namespace\":16}");
    assert_int_equal(many_create(m, 5, 20, 2), 3);
    rig_policies(&m->w.rig, "{\"max_topics_per_namespace\":19}");
    assert_int_equal(many_grow(m, 8, 3), 3);
}

// Without a delay, the catalog's own listings are few.
static void test_a_large_namespace_is_filled_to_its_limit_with_few_listings(void **state)
{
    struct many *m = *state;
    many_create(m, 0, 1, 300);
    rig_policies(&m->w.rig, "{\"max_topics_per_namespace\":930}");
    m->trip_ns = 0;
    many_take(m);
    assert_int_equal(many_create(m, 1, TOPICS - 1, 1), 630);
    assert_in_range(many_take(m).listings, 0, TOPICS / 4);
}

static void test_a_large_namespace_is_listed_again_after_a_second(void **state)
{
    struct many *m = *state;
    struct ox_meta_put put = {0};
    many_create(m, 0, 1, 300);
    rig_policies(&m->w.rig, "{\"max_topics_per_namespace\":340}");
    assert_int_equal(many_create(m, 1, 1, 1), 1);
    for (size_t i = 2; i < 41; i++) { // as another broker would
        OX_CLEANUP(ox_free_ptr)
        char *path = ox_asprintf("/managed-ledgers/public/default/persistent/%s", m->names[i]);
        rig_op(&m->w.rig, &put.op);
        ox_meta_put(m->w.rig.meta, &put, path, ox_buf_empty(), OX_META_ABSENT, 0);
        assert_int_equal(rig_wait(&m->w.rig, &put.op), OX_OK);
    }
    many_take(m);
    assert_int_equal(many_create(m, 41, 1, 1), 0);
}

static void test_loading_under_a_topic_limit_lists_nothing(void **state)
{
    struct many *m = *state;
    many_create(m, 0, 1, 1);
    rig_policies(&m->w.rig, "{\"max_topics_per_namespace\":1}");
    many_take(m);
    ox_topic_put(rig_topic(&m->w.rig, "t0-partition-0"));
    assert_int_equal(many_take(m).listings, 0);
    assert_int_equal(rig_topic_err(&m->w.rig, "another", true), OX_E_NOT_ALLOWED);
}

// A drain in which every bundle is on its way to broker 7 whenever it is checked.
struct drain {
    size_t lookups;
    enum ox_err err;
};

static struct ox_owner drain_check(const struct ox_owners *owners, const char *ns, uint32_t hash)
{
    (void)owners, (void)ns, (void)hash;
    return (struct ox_owner){OX_OWNER_MOVING, .broker = {.id = "b:8080", .kafka_address = "b:9092", .kafka_node_id = 7}};
}

static void drain_lookup(struct ox_owners *owners, struct ox_owner_lookup *lookup, const char *ns, uint32_t hash)
{
    (void)ns, (void)hash;
    struct drain *drain = owners->ctx;
    drain->lookups++;
    ox_op_finish(&lookup->op, drain->err);
}

static bool drain_broker_at(const struct ox_owners *owners, size_t index, struct ox_broker_info *ret)
{
    *ret = drain_check(owners, NULL, 0).broker;
    return index == 0;
}

static void test_metadata_waits_for_one_move_and_names_the_destinations(void **state)
{
    struct many *m = *state;
    assert_int_equal(many_create(m, 0, 1, 50), 1);
    struct ox_owners *owners = &m->w.rig.shard.owners;
    const struct ox_owners_ops *alone = owners->ops;
    const struct ox_owners_ops draining = {drain_check, drain_lookup, drain_broker_at, .leader = alone->leader};
    for (int fails = 0; fails < 2; fails++) {
        struct drain drain = {.err = fails ? OX_E_NOT_OWNER : OX_OK};
        struct oxk_metadata_request_topic topic = {.name = m->names[0]};
        owners->ops = &draining;
        owners->ctx = &drain;
        const struct oxk_metadata_response *response =
            kafka_ask(&m->w, OX_KAFKA_API_METADATA, 12, &(struct oxk_metadata_request){.topics = &topic, .n_topics = 1});
        owners->ops = alone;
        owners->ctx = NULL;
        assert_int_equal(drain.lookups, 1);
        assert_int_equal(response->topics[0].partitions[49].leader_id, fails ? -1 : 7);
    }
}

#define MANY_TEST(test) cmocka_unit_test_setup_teardown(test, many_setup, many_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        MANY_TEST(test_one_request_creates_its_topics_side_by_side),
        MANY_TEST(test_large_topics_take_one_write_each),
        MANY_TEST(test_a_request_for_one_topic_takes_few_round_trips),
        MANY_TEST(test_automatic_creations_run_side_by_side),
        MANY_TEST(test_limits_hold_for_automatic_creations),
        MANY_TEST(test_one_request_grows_its_topics_side_by_side),
        MANY_TEST(test_one_request_changes_configs_side_by_side),
        MANY_TEST(test_changes_side_by_side_keep_their_authors),
        MANY_TEST(test_partitions_read_changed_configs_in_slices),
        MANY_TEST(test_loads_end_in_slices),
        MANY_TEST(test_a_deletion_closes_partitions_in_slices),
        MANY_TEST(test_a_client_that_comes_between_two_slices_stops_the_deletion),
        MANY_TEST(test_partitions_close_in_slices),
        MANY_TEST(test_first_writes_and_a_restart_handle_topics_side_by_side),
        MANY_TEST(test_first_logs_record_the_identity_of_the_storage_once),
        MANY_TEST(test_one_request_deletes_its_topics_side_by_side),
        MANY_TEST(test_deletion_by_name_and_by_id_succeeds_once),
        MANY_TEST(test_deletions_share_the_writes_that_remove_grants),
        MANY_TEST(test_metadata_waits_for_one_move_and_names_the_destinations),
        MANY_TEST(test_limits_hold_within_a_request),
        MANY_TEST(test_a_large_namespace_is_filled_to_its_limit_with_few_listings),
        MANY_TEST(test_a_large_namespace_is_listed_again_after_a_second),
        MANY_TEST(test_loading_under_a_topic_limit_lists_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
