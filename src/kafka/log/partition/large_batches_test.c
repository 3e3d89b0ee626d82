// large_batches_test.c - batches that are converted on a worker thread reach consumers of both protocols in order.
#include "kafka/log/partition/rig_test.h"

#include "base/limits.h"

#define ENTRIES 12

static const enum ox_sub_type types[] = {OX_SUB_EXCLUSIVE, OX_SUB_FAILOVER, OX_SUB_SHARED, OX_SUB_KEY_SHARED};

// One record with the timestamp 1000 + i. The sizes take turns at needing the loop, the pool and the decoding lane.
static char *spec_dup(int i)
{
    static const size_t sizes[] = {OX_DECODE_POOL_BYTES + 1000, 10, OX_DECODE_INLINE_BYTES + 1000, 10};
    return ox_asprintf("k=%0*d@%d", (int)sizes[(size_t)i % OX_COUNT(sizes)], i, 1000 + i);
}

static void world_fill(struct world *w)
{
    world_init(w, NATIVE SET("retention.ms", "-1"));
    for (int i = 0; i < ENTRIES; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *spec = spec_dup(i);
        assert_int_equal(world_put(w, &(struct sender){.id = -1, .attributes = OX_KCODEC_ZSTD}, spec), i);
    }
}

static void world_subscribe(struct world *w, struct rig_consumer *c, enum ox_sub_type type)
{
    *c = (struct rig_consumer){.rig = &w->rig};
    struct ox_subscribe o = rig_subscribe_op(c, ox_sub_type_name(type));
    o.type = type;
    o.from_earliest = true;
    rig_op(&w->rig, &o.op);
    ox_subscribe(w->p->topic, &o);
    assert_int_equal(rig_wait(&w->rig, &o.op), OX_OK);
    c->consumer = o.consumer;
    assert_int_equal(ox_consumer_flow(c->consumer, 1000), OX_OK);
}

static void world_run_until(struct world *w, const struct rig_consumer *c, size_t count)
{
    for (int i = 0; i < 1000000 && c->got_count < count; i++)
        assert_true(ox_sim_step(w->rig.sim));
    assert_true(c->got_count >= count);
}

// Expects the entries from `first` to the last, once each, from delivery number `at` on.
static void expect_rest(struct world *w, const struct rig_consumer *c, size_t at, size_t first)
{
    world_run_until(w, c, at + ENTRIES - first);
    rig_settle(&w->rig);
    assert_int_equal(c->got_count, at + ENTRIES - first);
    for (size_t i = at; i < c->got_count; i++)
        assert_int_equal(c->got[i].pos.entry, first + i - at);
}

static void test_a_redelivery_during_a_conversion_keeps_the_order(void **state)
{
    (void)state;
    struct world w;
    struct rig_consumer c;
    world_fill(&w);
    for (size_t t = 0; t < OX_COUNT(types); t++) {
        world_subscribe(&w, &c, types[t]);
        world_run_until(&w, &c, 4);
        assert_int_equal(c.got_count, 4); // the fifth is with a worker thread
        ox_consumer_redeliver(c.consumer, false, 0, NULL, 0);
        expect_rest(&w, &c, 4, 0);
        bool shared = types[t] == OX_SUB_SHARED || types[t] == OX_SUB_KEY_SHARED;
        assert_int_equal(c.got[4].redeliveries, shared);
        assert_int_equal(c.got[8].redeliveries, 0);
        ox_consumer_close(c.consumer);
    }
    world_fini(&w);
}

static void test_a_consumer_that_leaves_during_a_conversion_loses_nothing(void **state)
{
    (void)state;
    struct world w;
    struct rig_consumer c;
    world_fill(&w);
    for (size_t t = 0; t < OX_COUNT(types); t++) {
        world_subscribe(&w, &c, types[t]);
        world_run_until(&w, &c, 4);
        ox_consumer_close(c.consumer);
        world_subscribe(&w, &c, types[t]);
        expect_rest(&w, &c, 0, 0);
        ox_consumer_close(c.consumer);
    }
    world_subscribe(&w, &c, OX_SUB_SHARED);
    world_run_until(&w, &c, 4);
    world_fini(&w); // and the broker stops during one
}

static void test_compressed_pulsar_batches_are_read_and_found_by_time(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, NATIVE SET("retention.ms", "-1"));
    for (int i = 0; i < ENTRIES; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *spec = spec_dup(i);
        pulsar_send(&w.rig, w.p->topic, spec);
        rig_settle(&w.rig);
    }
    world_restart(&w, rig_restart);
    for (int64_t next = 0; next < ENTRIES;) {
        struct ox_partition_read read = {.offset = next, .limit = ENTRIES, .bytes_max = 1 << 20};
        rig_op(&w.rig, &read.op);
        ox_partition_read(w.p, &read);
        assert_int_equal(rig_wait(&w.rig, &read.op), OX_OK);
        assert_in_range(read.bytes, 1, 1 << 20);
        assert_in_range(read.count, 1, 4); // the decompressed size ends the read
        for (size_t i = 0; i < read.count; i++, next++) {
            struct ox_kbatch b;
            assert_int_equal(ox_kbatch_check_frame(ox_span_of_buf(read.batches[i]), SIZE_MAX, &b).code, 0);
            assert_int_equal(b.base_offset, next);
            assert_int_equal(b.max_timestamp, 1000 + next);
        }
        ox_partition_read_fini(&read);
    }
    const int64_t cases[][2] = {{1004, 4}, {1005, 5}, {2000, -1}, {OX_PARTITION_MAX_TIMESTAMP, ENTRIES - 1}};
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct ox_partition_search search = {.timestamp = cases[i][0], .limit = ENTRIES};
        rig_op(&w.rig, &search.op);
        ox_partition_search(w.p, &search);
        assert_int_equal(rig_wait(&w.rig, &search.op), OX_OK);
        assert_int_equal(search.offset, cases[i][1]);
    }
    world_fini(&w);
}

static void test_reads_ahead_count_with_the_memory_that_they_hold(void **state)
{
    (void)state;
    struct world w;
    OX_CLEANUP(ox_free_ptr)
    char *spec = ox_asprintf("k=%0*d", 1000000, 0);
    world_init(&w, NATIVE);
    assert_int_equal(world_put(&w, NULL, spec), 0);
    world_restart(&w, rig_restart);
    for (int i = 0; i < 100; i++)
        ox_partition_read_ahead(w.p, (struct ox_partition_ahead){.consumer = i, .bytes_max = 1});
    ox_sim_run_for(w.rig.sim, OX_PARTITION_AHEAD_NS / 2);
    assert_in_range(PARTITION_OF(w.p)->reads.ahead.count, 60, 67); // 64 MiB
    ox_sim_run_for(w.rig.sim, OX_PARTITION_AHEAD_NS);
    assert_int_equal(partition_feature_of(&w.rig.shard)->ahead_bytes, 0);
    world_fini(&w);
}

// Some batches have a timestamp that the topic refuses. Others expand too far for the job that they start in.
static void test_a_burst_of_compressed_batches_is_validated_off_the_loop_in_order(void **state)
{
    (void)state;
    enum { BURST = 1000 };
    struct world w;
    struct ox_partition_append *appends = ox_calloc(BURST, sizeof *appends);
    world_init(&w, NATIVE SET("message.timestamp.before.max.ms", "60000"));
    for (int i = 0; i < BURST; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *spec = ox_asprintf("k=%0*d%s", i % 100 == 99 ? 500 * i : 100, i, i % 7 == 6 && i > 200 ? "@1" : "");
        appends[i].batch = batch_of(&w.rig, &(struct sender){.id = -1, .attributes = (uint16_t)(1 + i % 4)}, spec);
        world_send(&w, &appends[i]);
    }
    assert_in_range(w.rig.shard.turn_decoded, 1, 16384);
    for (int i = 0, stored = 0; i < BURST; i++)
        assert_int_equal(world_wait(&w, &appends[i]), i % 7 == 6 && i > 200 ? -OX_KREFUSAL_TIMESTAMP : stored++);
    ox_free(appends);
    world_fini(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_redelivery_during_a_conversion_keeps_the_order),
        cmocka_unit_test(test_a_consumer_that_leaves_during_a_conversion_loses_nothing),
        cmocka_unit_test(test_compressed_pulsar_batches_are_read_and_found_by_time),
        cmocka_unit_test(test_reads_ahead_count_with_the_memory_that_they_hold),
        cmocka_unit_test(test_a_burst_of_compressed_batches_is_validated_off_the_loop_in_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
