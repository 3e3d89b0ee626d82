// cold_reads_test.c - what a consumer costs and how long it waits when its records are only in a bucket.
#include "base/bytes.h"
#include "bucket/retry.h"
#include "kafka/fixture.h"
#include "kafka/log/partition/rig_test.h"
#include "ledger/bucket/bucket_place.h"
#include "mledger/log/mledger_int.h"
#include "sim/bucket/sim_bucket.h"

#define PARTITIONS_MAX 128
#define GET_NS (30 * OX_MS)
#define MAX_WAIT_MS 500

struct site {
    struct kafka_world world;
    struct ox_sim_bucket *bucket;
    struct ox_sim_bucket_counts *counts;
    struct ox_bucket_place_config config;
    size_t partitions;
    size_t step;                     // the consumer has each partition whose number is a multiple of this
    int64_t end;                     // of each partition
    int64_t offsets[PARTITIONS_MAX]; // of the consumer
    uint64_t bytes;                  // that it has got
};

static void site_restart(struct site *s)
{
    struct rig *r = &s->world.rig;
    struct ox_bucket_place_open open = {0};
    kafka_world_restart(&s->world);
    struct ox_bucket *bucket = ox_bucket_retry_new(ox_sim_bucket_connect(s->bucket, r->loop), "cloud", NULL);
    struct ox_bucket_place_params params = {
        .give_bucket = bucket, .meta = r->meta, .name = "cloud", .uri = "s3://sim/test", .create = true, .config = s->config};
    rig_op(r, &open.op);
    ox_bucket_place_open(&open, &params);
    assert_int_equal(rig_wait(r, &open.op), OX_OK);
    ox_router_activate(&r->router, ox_router_add(&r->router, open.place));
    *s->counts = (struct ox_sim_bucket_counts){0};
}

static struct site *site_new(size_t partitions)
{
    struct site *s = ox_malloc(sizeof *s);
    kafka_world_init(&s->world);
    s->world.rig.settings.stamps = true;
    s->bucket = ox_sim_bucket_new(s->world.rig.sim, "s3");
    s->counts = ox_sim_bucket_counts(s->bucket);
    s->config = ox_bucket_place_config_default();
    s->partitions = partitions;
    s->step = 1;
    ox_sim_bucket_faults(s->bucket)->other_ns = GET_NS;
    site_restart(s);
    kafka_create_topic(&s->world, "t", (int32_t)partitions, "retention.ms", "-1", NULL);
    return s;
}

static void site_free(struct site *s)
{
    kafka_world_restart(&s->world);
    ox_sim_bucket_free(s->bucket);
    kafka_world_fini(&s->world);
    ox_free(s);
}

// Gives each partition a record, whose timestamp is its offset.
static void produce(struct site *s, int bytes)
{
    OX_CLEANUP(ox_free_ptr)
    char *spec = ox_asprintf("%0*d@%lld", bytes, 0, (long long)s->end++);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf batch = batch_of(&s->world.rig, NULL, spec);
    struct oxk_produce_request_partition partitions[PARTITIONS_MAX];
    for (size_t i = 0; i < s->partitions; i++)
        partitions[i] = (struct oxk_produce_request_partition){(int32_t)i, {&batch, 1}};
    struct oxk_produce_request_topic topic = {.name = "t", .partition_data = partitions, .n_partition_data = s->partitions};
    kafka_ask(&s->world, OX_KAFKA_API_PRODUCE, 12,
              &(struct oxk_produce_request){.acks = -1, .topic_data = &topic, .n_topic_data = 1});
}

static struct site *site_with_ledgers(int ledgers)
{
    struct site *s = site_new(1);
    while (s->end < ledgers) {
        struct ox_op op;
        produce(s, 100);
        rig_op(&s->world.rig, &op);
        ox_mledger_roll(ox_topic_find(&s->world.rig.shard, TOPIC)->ml, &op);
        assert_int_equal(rig_wait(&s->world.rig, &op), OX_OK);
    }
    site_restart(s);
    return s;
}

static struct site *site_with_journal(void)
{
    struct site *s = site_new(PARTITIONS_MAX);
    while (s->end < 10)
        produce(s, 4096);
    site_restart(s);
    return s;
}

static size_t consume(struct site *s, const struct oxk_fetch_response_partition *part)
{
    size_t count = 0;
    assert_int_equal(part->error_code, 0);
    for (size_t at = 0; part->records.n_parts && at < part->records.parts->len; count++) {
        const uint8_t *batch = part->records.parts->data + at;
        size_t bytes = 12 + (size_t)ox_get_be32(batch + 8);
        assert_int_equal(ox_get_be64(batch), s->offsets[part->partition_index]++);
        at += bytes;
        s->bytes += bytes;
    }
    return count;
}

// Returns the number of records.
static size_t fetch(struct site *s)
{
    struct oxk_fetch_request_partition partitions[PARTITIONS_MAX];
    struct oxk_fetch_request_topic topic = {.topic = "t", .partitions = partitions};
    for (size_t i = 0; i < s->partitions; i += s->step) {
        struct oxk_fetch_request_partition *part = &partitions[topic.n_partitions++];
        *part = OX_KAFKA_DEFAULTS(oxk_fetch_request_partition);
        part->partition = (int32_t)i;
        part->fetch_offset = s->offsets[i];
        part->partition_max_bytes = 1 << 20;
    }
    struct oxk_fetch_request request = OX_KAFKA_DEFAULTS(oxk_fetch_request);
    request.topics = &topic;
    request.n_topics = 1;
    request.min_bytes = 1;
    request.max_wait_ms = MAX_WAIT_MS;
    const struct oxk_fetch_response *response = kafka_ask(&s->world, OX_KAFKA_API_FETCH, 12, &request);
    size_t count = 0;
    for (size_t i = 0; i < response->responses->n_partitions; i++)
        count += consume(s, &response->responses->partitions[i]);
    return count;
}

// Returns the number of requests.
static size_t catch_up(struct site *s)
{
    size_t requests = 0;
    for (size_t i = 0; i < s->partitions; i += s->step)
        for (; s->offsets[i] < s->end; requests++)
            assert_true(fetch(s) > 0);
    return requests;
}

static void search(struct site *s, int64_t timestamp)
{
    struct oxk_list_offsets_request_partition partitions[PARTITIONS_MAX];
    for (size_t i = 0; i < s->partitions; i++)
        partitions[i] = (struct oxk_list_offsets_request_partition){
            .partition_index = (int32_t)i, .current_leader_epoch = -1, .timestamp = timestamp};
    struct oxk_list_offsets_request_topic topic = {.name = "t", .partitions = partitions, .n_partitions = s->partitions};
    const struct oxk_list_offsets_response *response = kafka_ask(
        &s->world, OX_KAFKA_API_LIST_OFFSETS, 7, &(struct oxk_list_offsets_request){.topics = &topic, .n_topics = 1});
    for (size_t i = 0; i < s->partitions; i++)
        assert_int_equal(response->topics->partitions[i].offset, timestamp < s->end ? timestamp : -1);
}

// Loads the partitions, and lets their handles and blocks expire.
static void load_and_idle(struct site *s)
{
    search(s, INT64_MAX);
    ox_sim_run_for(s->world.rig.sim, 90 * OX_SEC);
    *s->counts = (struct ox_sim_bucket_counts){0};
}

static void test_small_ledgers_are_fetched_together_and_once(void **state)
{
    (void)state;
    struct site *s = site_with_ledgers(200);
    load_and_idle(s);
    assert_int_equal(catch_up(s), 1);
    assert_int_equal(s->counts->requests[OX_BUCKET_GET], 200);
    site_free(s);
}

static void test_search_reads_one_of_many_ledgers(void **state)
{
    (void)state;
    struct site *s = site_with_ledgers(50);
    load_and_idle(s);
    search(s, 20);
    assert_int_equal(s->counts->requests[OX_BUCKET_GET], 1);
    site_free(s);
}

static void expect_answer_in_time(struct site *s)
{
    load_and_idle(s);
    ox_sim_bucket_faults(s->bucket)->other_ns = 10 * GET_NS;
    uint64_t began_ns = ox_sim_now(s->world.rig.sim);
    assert_in_range(fetch(s), 1, s->partitions * (size_t)s->end - 1);
    assert_in_range(ox_sim_now(s->world.rig.sim) - began_ns, MAX_WAIT_MS * OX_MS, MAX_WAIT_MS * OX_MS * 2);
}

static void test_fetch_of_many_ledgers_ends_at_max_wait(void **state)
{
    (void)state;
    struct site *s = site_with_ledgers(100);
    expect_answer_in_time(s);
    site_restart(s); // while ledgers are being prefetched
    catch_up(s);
    site_free(s);
}

static void test_fetch_of_many_partitions_ends_at_max_wait(void **state)
{
    (void)state;
    struct site *s = site_with_journal();
    expect_answer_in_time(s);
    catch_up(s);
    site_free(s);
}

static void test_journal_is_fetched_once_for_all_partitions(void **state)
{
    (void)state;
    struct site *s = site_with_journal();
    load_and_idle(s);
    catch_up(s);
    assert_in_range(s->counts->get_bytes, s->bytes, s->bytes * 11 / 10);
    assert_in_range(s->counts->requests[OX_BUCKET_GET], 1, s->partitions * (size_t)s->end / 8);
    site_restart(s);
    load_and_idle(s);
    search(s, s->end - 1);
    assert_in_range(s->counts->get_bytes, s->bytes, s->bytes * 11 / 10);
    assert_in_range(s->counts->requests[OX_BUCKET_GET], 1, s->partitions * (size_t)s->end / 8);
    site_free(s);
}

static void test_partitions_of_other_brokers_are_not_fetched(void **state)
{
    (void)state;
    struct site *s = site_with_journal();
    s->step = 4;
    catch_up(s);
    assert_in_range(s->counts->get_bytes, s->bytes, 2 * s->bytes);
    site_free(s);
}

static void test_evidence_is_not_what_a_consumer_has_fetched(void **state)
{
    (void)state;
    struct site *s = site_with_ledgers(3);
    struct rig *r = &s->world.rig;
    catch_up(s);
    assert_true(ox_sim_bucket_lose(s->bucket, ox_sim_bucket_key(s->bucket, "j/", 0)));
    struct ox_mledger *ml = ox_topic_find(&r->shard, TOPIC)->ml;
    ml_handle_release(ml->ledgers[0]);
    struct ox_ml_read read = {.from = OX_POS_EARLIEST, .entries_max = 1};
    rig_op(r, &read.op);
    ox_mledger_read(ml, &read);
    assert_int_equal(rig_wait(r, &read.op), OX_E_CORRUPT);
    site_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_small_ledgers_are_fetched_together_and_once),
        cmocka_unit_test(test_search_reads_one_of_many_ledgers),
        cmocka_unit_test(test_fetch_of_many_ledgers_ends_at_max_wait),
        cmocka_unit_test(test_fetch_of_many_partitions_ends_at_max_wait),
        cmocka_unit_test(test_journal_is_fetched_once_for_all_partitions),
        cmocka_unit_test(test_partitions_of_other_brokers_are_not_fetched),
        cmocka_unit_test(test_evidence_is_not_what_a_consumer_has_fetched),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
