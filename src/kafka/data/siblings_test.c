// siblings_test.c - which partitions a Produce loads besides its own.
#include "kafka/data/siblings.h"
#include "kafka/fixture.h"
#include "kafka/log/partition/rig_test.h"

#define PARTITIONS 50

// Writes to `count` partitions in one request, and returns how many of the topic's are then loaded.
static size_t produce(struct kafka_world *w, const char *name, int32_t first, size_t count)
{
    struct ox_buf batch = batch_of(&w->rig, NULL, "a");
    struct oxk_produce_request_partition partitions[PARTITIONS];
    for (size_t i = 0; i < count; i++)
        partitions[i] = (struct oxk_produce_request_partition){first + (int32_t)i, {&batch, 1}};
    struct oxk_produce_request_topic topic = {.name = name, .partition_data = partitions, .n_partition_data = count};
    kafka_ask(w, OX_KAFKA_API_PRODUCE, 12,
              &(struct oxk_produce_request){.acks = -1, .topic_data = &topic, .n_topic_data = 1});
    ox_buf_unref(&batch);
    ox_sim_run_for(w->rig.sim, 100 * OX_MS);
    size_t loaded = 0;
    for (int i = 0; i < PARTITIONS; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *full = ox_asprintf("persistent://public/default/%s-partition-%d", name, i);
        loaded += ox_partition_find(ox_topic_find(&w->rig.shard, full)) != NULL;
    }
    return loaded;
}

static void test_only_many_loads_at_once_load_the_whole_topic(void **state)
{
    struct kafka_world *w = *state;
    kafka_create_topic(w, "t", PARTITIONS, NULL);
    kafka_create_topic(w, "other", PARTITIONS, NULL);
    assert_int_equal(produce(w, "other", 0, SIBLINGS_DEMAND), SIBLINGS_DEMAND); // a single broker has no transfers
    w->rig.shard.owners.bundles_gained++;
    assert_int_equal(produce(w, "t", 0, 10), 10);
    assert_int_equal(produce(w, "t", 10, 10), 20);
    assert_int_equal(produce(w, "t", 30, SIBLINGS_DEMAND), PARTITIONS);
    assert_int_equal(produce(w, "other", 0, 1), SIBLINGS_DEMAND);
}

int main(void)
{
    const struct CMUnitTest tests[] = {KAFKA_TEST(test_only_many_loads_at_once_load_the_whole_topic)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
