// auto_creation_test.c - what automatic creation must not create, and what a new partition must not take over.
#include <string.h>

#include "broker/fixture.h"

#define KAFKA_NODE "{\"properties\":{\"kafka.topic.id\":\"x\"}}"
#define RIG              \
    (void)state;         \
    OX_CLEANUP(rig_fini) \
    struct rig r;        \
    rig_init(&r)

static struct ox_topic_name name_of(const char *text)
{
    struct ox_topic_name name;
    assert_int_equal(ox_topic_name_parse(&name, text), OX_OK);
    return name;
}

// What a client gets that asks for the number of partitions; -1 if the topic is not found.
static int ask_count(struct rig *r, const char *topic)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = name_of(topic);
    struct ox_partitions_get get = {.create = true};
    rig_op(r, &get.op);
    ox_partitions_get(&r->shard, &get, &name);
    return rig_wait(r, &get.op) == OX_E_TOPIC_NOT_FOUND ? -1 : (int)get.partitions;
}

static enum ox_err create(struct rig *r, const char *topic, uint32_t partitions, const char *node)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = name_of(topic);
    struct ox_partitions_create op = {.partitions = partitions, .node = ox_buf_static(node, strlen(node))};
    rig_op(r, &op.op);
    ox_partitions_create(&r->shard, &op, &name);
    return rig_wait(r, &op.op);
}

static enum ox_err grow(struct rig *r, const char *topic, uint32_t partitions, bool takes_over)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = name_of(topic);
    struct ox_partitions_update op = {.partitions = partitions, .takes_over = takes_over};
    rig_op(r, &op.op);
    ox_partitions_update(&r->shard, &op, &name);
    return rig_wait(r, &op.op);
}

// Stored by earlier releases: a topic that they created like this for any client. It gets one message.
static void create_plain(struct rig *r, const char *topic)
{
    struct ox_topic *t = rig_topic(r, topic);
    struct rig_producer producer;
    assert_int_equal(rig_produce(r, &producer, t, NULL, false), OX_OK);
    assert_true(rig_send(&producer, 0, "m"));
    rig_settle(r);
    ox_producer_close(producer.producer);
    ox_topic_put(t);
}

static void assert_letter_topics_are_plain(struct rig *r)
{
    static const char *const plain[] = {"t-partition-0-s-DLQ", "t-partition-0-s-RETRY", "t-s-DLQ", "-RETRY",
                                        "non-persistent://public/default/t-s-DLQ"};
    static const char *const partitioned[] = {"t", "t-DLQ-x", "t-dlq", "tRETRY"};
    for (size_t i = 0; i < OX_COUNT(plain); i++) {
        assert_int_equal(ask_count(r, plain[i]), 0);
        assert_int_equal(rig_topic_err(r, plain[i], true), OX_OK);
    }
    for (size_t i = 0; i < OX_COUNT(partitioned); i++)
        assert_int_equal(ask_count(r, partitioned[i]), 2);
    assert_int_equal(create(r, "explicit-DLQ", 3, ""), OX_OK);
    assert_int_equal(ask_count(r, "explicit-DLQ"), 3);
}

static void test_dead_letter_and_retry_topics_ignore_the_brokers_topic_type(void **state)
{
    RIG;
    r.shard.config.auto_topic_partitioned = true;
    r.shard.config.default_partitions = 2;
    assert_letter_topics_are_plain(&r);
}

static void test_dead_letter_and_retry_topics_ignore_the_namespaces_topic_type(void **state)
{
    RIG;
    rig_policies(&r, "{\"autoTopicCreationOverride\":{\"allowAutoTopicCreation\":true,\"topicType\":\"partitioned\","
                     "\"defaultNumPartitions\":2}}");
    assert_letter_topics_are_plain(&r);
}

// fault: K21
static void test_a_partition_is_not_created_without_its_topic(void **state)
{
    RIG;
    static const char *const names[] = {"t-partition-0", "non-persistent://public/default/t-partition-0"};
    for (size_t i = 0; i < OX_COUNT(names); i++) {
        assert_int_equal(rig_topic_err(&r, names[i], true), OX_E_TOPIC_NOT_FOUND);
        assert_int_equal(ask_count(&r, names[i]), -1);
    }
    create_plain(&r, "t-partition-0");
    rig_restart(&r);
    assert_int_equal(ask_count(&r, "t-partition-0"), 0);
    assert_int_equal(rig_topic_err(&r, "t-partition-0", true), OX_OK);
}

// Kafka's retention would delete the messages, and its consumers would get them.
static void test_a_kafka_topic_takes_over_no_messages(void **state)
{
    RIG;
    create_plain(&r, "t-partition-1");
    assert_int_equal(create(&r, "t", 2, KAFKA_NODE), OX_E_NOT_ALLOWED);
    assert_int_equal(create(&r, "t", 1, KAFKA_NODE), OX_OK);
    assert_int_equal(grow(&r, "t", 2, false), OX_E_NOT_ALLOWED);
    assert_int_equal(grow(&r, "t", 2, true), OX_OK);
    create_plain(&r, "of-pulsar-partition-0");
    assert_int_equal(create(&r, "of-pulsar", 1, ""), OX_OK); // this repairs a topic whose partition count is lost
}

static void test_a_kafka_topic_takes_over_the_nodes_of_an_interrupted_creation(void **state)
{
    RIG;
    struct ox_meta_put put = {0};
    rig_op(&r, &put.op);
    ox_meta_put(r.meta, &put, "/managed-ledgers/public/default/persistent/t-partition-0", ox_buf_empty(), OX_META_ABSENT, 0);
    assert_int_equal(rig_wait(&r, &put.op), OX_OK);
    ox_free(put.path);
    assert_int_equal(create(&r, "t", 2, KAFKA_NODE), OX_OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_dead_letter_and_retry_topics_ignore_the_brokers_topic_type),
        cmocka_unit_test(test_dead_letter_and_retry_topics_ignore_the_namespaces_topic_type),
        cmocka_unit_test(test_a_partition_is_not_created_without_its_topic),
        cmocka_unit_test(test_a_kafka_topic_takes_over_no_messages),
        cmocka_unit_test(test_a_kafka_topic_takes_over_the_nodes_of_an_interrupted_creation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
