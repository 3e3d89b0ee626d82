// empty_batches_test.c - what a fetch returns where compaction has removed the last records before its limit.
//
// kafka-python 2.0.2 fails on a response without a record, and segmentio/kafka-go repeats such a fetch at once.
#include "broker/compaction/compaction.h"
#include "kafka/fixture.h"
#include "kafka/log/partition/rig_test.h"

#define MAX_WAIT_MS 500

static void create_compacted(struct kafka_world *w)
{
    kafka_create_topic(w, "t", 1, "cleanup.policy", "compact", "segment.ms", "1000", "min.cleanable.dirty.ratio", "0",
                       "delete.retention.ms", "5000", NULL);
}

static struct ox_partition *partition_hold(struct kafka_world *w)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = {0};
    struct ox_partition_get get = {0};
    assert_int_equal(ox_topic_name_from_storage(&name, "public/default/persistent/t-partition-0"), OX_OK);
    rig_op(&w->rig, &get.op);
    ox_partition_get(&w->rig.shard, &get, &name, true);
    assert_int_equal(rig_wait(&w->rig, &get.op), OX_OK);
    return get.partition;
}

static void append(struct kafka_world *w, enum ox_partition_origin origin, struct ox_buf give_batch)
{
    struct ox_partition *p = partition_hold(w);
    struct ox_partition_append a = {.origin = origin, .batch = give_batch};
    rig_op(&w->rig, &a.op);
    ox_partition_append(p, &a);
    assert_int_equal(rig_wait(&w->rig, &a.op), OX_OK);
    ox_buf_unref(&a.batch);
    ox_topic_put(p->topic);
}

static void put(struct kafka_world *w, struct sender *from, const char *spec)
{
    append(w, OX_FROM_PRODUCER, batch_of(&w->rig, from, spec));
}

static void end_transaction(struct kafka_world *w, const struct sender *from, bool commit)
{
    struct ox_kmarker marker = {from->id, from->epoch, 1, commit};
    append(w, OX_FROM_COORDINATOR, ox_kmarker_build(&marker, (int64_t)ox_wall_ms(w->rig.loop)));
}

static void pass(struct kafka_world *w, uint64_t seconds)
{
    ox_sim_run_for(w->rig.sim, seconds * OX_SEC);
}

// Compares the batches of one read_committed fetch with "FIRST-LAST:RECORDS " each, and returns the time that it took.
static uint64_t assert_fetch(struct kafka_world *w, int64_t offset, const char *expected)
{
    struct oxk_fetch_request request = OX_KAFKA_DEFAULTS(oxk_fetch_request);
    struct oxk_fetch_request_partition partition = OX_KAFKA_DEFAULTS(oxk_fetch_request_partition);
    struct oxk_fetch_request_topic topic = {.topic = "t", .partitions = &partition, .n_partitions = 1};
    partition.fetch_offset = offset;
    partition.partition_max_bytes = 1 << 20;
    request.topics = &topic;
    request.n_topics = 1;
    request.min_bytes = 1;
    request.isolation_level = 1;
    request.max_wait_ms = MAX_WAIT_MS;
    uint64_t start_ms = ox_wall_ms(w->rig.loop);
    const struct oxk_fetch_response *response = kafka_ask(w, OX_KAFKA_API_FETCH, 4, &request);
    const struct ox_kafka_records *records = &response->responses[0].partitions[0].records;
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    struct ox_span rest = records->n_parts ? ox_span_of_buf(records->parts[0]) : (struct ox_span){0};
    for (struct ox_kbatch b; rest.len && ox_kbatch_parse(rest, &b) == OX_OK;) {
        ox_str_addf(&text, "%lld-%lld:%d ", (long long)b.base_offset, (long long)ox_kbatch_end(&b) - 1, b.count);
        rest = (struct ox_span){b.records.data + b.records.len, rest.len - OX_KBATCH_HEADER_BYTES - b.records.len};
    }
    assert_string_equal(ox_str_get(&text), expected);
    return ox_wall_ms(w->rig.loop) - start_ms;
}

static uint64_t compaction_runs(struct kafka_world *w)
{
    struct ox_partition *p = partition_hold(w);
    struct ox_compaction_info info;
    ox_compaction_info(p->topic, &info);
    ox_topic_put(p->topic);
    return info.succeeded;
}

static void test_the_last_tombstone_stays_until_a_record_follows_it(void **state)
{
    struct kafka_world *w = *state;
    create_compacted(w);
    put(w, NULL, "a=1");
    put(w, NULL, "z=1");
    put(w, NULL, "y z");
    kafka_world_restart(w);
    compaction_runs(w); // loads the partition
    pass(w, 60);
    assert_fetch(w, 0, "0-0:1 2-3:1 ");
    assert_fetch(w, 1, "2-3:1 ");
    uint64_t runs = compaction_runs(w);
    pass(w, 600);
    assert_int_equal(compaction_runs(w), runs);
    put(w, NULL, "b=1");
    pass(w, 60);
    assert_fetch(w, 0, "0-0:1 4-4:1 ");
}

static void test_the_last_marker_stays_until_a_record_follows_it(void **state)
{
    struct kafka_world *w = *state;
    struct sender deleting = {.id = 1, .attributes = OX_KBATCH_TRANSACTIONAL};
    create_compacted(w);
    put(w, NULL, "a=1");
    put(w, &deleting, "x");
    end_transaction(w, &deleting, true);
    pass(w, 600);
    assert_fetch(w, 1, "2-2:1 ");
    put(w, NULL, "b=1");
    pass(w, 60);
    assert_fetch(w, 1, "3-3:1 ");
}

// Offset 1 is aborted and compacted away, and the transaction at offset 2 stays open.
static void make_gap_before_the_limit(struct kafka_world *w)
{
    struct sender aborting = {.id = 1, .attributes = OX_KBATCH_TRANSACTIONAL};
    create_compacted(w);
    put(w, NULL, "a=1");
    put(w, &aborting, "x=1");
    pass(w, 10);
    put(w, &(struct sender){.id = 2, .attributes = OX_KBATCH_TRANSACTIONAL}, "open=1");
    end_transaction(w, &aborting, false);
    pass(w, 60);
}

static void test_an_empty_batch_comes_with_the_records_before_it(void **state)
{
    make_gap_before_the_limit(*state);
    assert_true(assert_fetch(*state, 0, "0-0:1 1-1:0 ") < MAX_WAIT_MS);
}

static void test_an_empty_batch_alone_does_not_end_the_long_poll(void **state)
{
    make_gap_before_the_limit(*state);
    assert_true(assert_fetch(*state, 1, "1-1:0 ") >= MAX_WAIT_MS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        KAFKA_TEST(test_the_last_tombstone_stays_until_a_record_follows_it),
        KAFKA_TEST(test_the_last_marker_stays_until_a_record_follows_it),
        KAFKA_TEST(test_an_empty_batch_comes_with_the_records_before_it),
        KAFKA_TEST(test_an_empty_batch_alone_does_not_end_the_long_poll),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
