// joining_test.c - a write-back that joins the batches of all producers, and their aliases after the demotion.
#include "kafka/mirror/copy/alias.h"
#include "kafka/mirror/scenarios/written_back_test.h"
#include "kafka/server/relay.h"

#define OUR_ID (OUR_PRODUCER_IDS + 7)
#define KAFKAS_ID 7

// Sends one record, whose key is the letter of its sequence number, without waiting.
static struct ox_kafka_call *produce(struct kafka_world *w, struct sender from)
{
    char spec[] = {(char)('a' + from.sequence), '=', '1', '@', '9', 0};
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf batch = batch_of(&w->rig, &from, spec);
    struct oxk_produce_request_partition partition = {0, {&batch, 1}};
    struct oxk_produce_request_topic topic = {.name = "t", .partition_data = &partition, .n_partition_data = 1};
    struct oxk_produce_request request = {.acks = -1, .timeout_ms = 20000, .topic_data = &topic, .n_topic_data = 1};
    return kafka_send(w, 1, OX_KAFKA_API_PRODUCE, 9, &request);
}
#define PRODUCE(w, producer, number) produce(w, (struct sender){.id = (producer), .sequence = (number)})

// The offset, or the negated error.
static int64_t outcome(struct kafka_world *w, struct ox_kafka_call *call)
{
    const struct oxk_produce_response *response = kafka_wait(w, call);
    assert_non_null(response);
    const struct oxk_produce_response_partition *p = response->responses->partition_responses;
    return p->error_code ? -p->error_code : p->base_offset;
}

// The only producer's sequence numbers are also the offsets.
static void assert_stored(struct kafka_world *w, int64_t id, int32_t sequence)
{
    assert_int_equal(outcome(w, PRODUCE(w, id, sequence)), sequence);
}

// Number 0 is forwarded, and number 1 is written back.
static void begin_with_two_records(struct kafka_world *a, int64_t id)
{
    forward(a, "t", "retention.ms", "-1");
    assert_stored(a + 1, id, 0);
    promote(a + 1);
    assert_stored(a + 1, id, 1);
    assert_level(a);
}

static void assert_backlog_goes_back(struct kafka_world *a, uint64_t within_ms)
{
    struct kafka_world *b = a + 1;
    SEND(b, 0, TRANSACTION(99), "a=1");
    for (int i = 0; i < 2000; i++)
        assert_int_equal(SEND(b, 0, (&(struct sender){.id = i % 20, .sequence = i / 20}), "b=1"), i + 1);
    ox_sim_net_set_delay(a->rig.sim, 15 * OX_MS, 15 * OX_MS);
    COMMIT(b, 0, 99);
    pass(b, within_ms);
    assert_int_equal(PART(a, 0)->end, 2002);
    assert_level(a);
}

static void test_2000_batches_of_20_producers_go_back_within_a_second_at_30_ms(void **state)
{
    begin(*state, NULL, NULL);
    assert_backlog_goes_back(*state, 1000);
}

static void test_batches_are_joined_up_to_a_small_limit_of_the_source(void **state)
{
    begin(*state, "max.message.bytes", "2000");
    assert_backlog_goes_back(*state, 10000);
}

static void producer_goes_both_ways_twice(struct kafka_world *a, int64_t id)
{
    struct kafka_world *b = a + 1;
    begin_with_two_records(a, id);
    configure(b, OX_MIRROR_KEEP_PRODUCERS, "false");
    for (int32_t next = 2; next < 10; next += 2) {
        if (next % 4)
            demote(b, NULL);
        else
            promote(b);
        assert_stored(b, id, next - 1);
        assert_stored(b, id, next);
        kafka_world_restart(b);
        pass(b, 10000);
        assert_stored(b, id, next - 1);
        assert_stored(b, id, next);
        assert_stored(b, id, next + 1);
        assert_int_equal(progress(b).row.direct_records, 0);
    }
    assert_level(a);
    assert_keys(a, "abcdefghij");
}

static void test_a_producer_goes_both_ways_twice_and_its_repeats_are_stored_once(void **state)
{
    producer_goes_both_ways_twice(*state, OUR_ID);
}

static void test_so_does_one_whose_id_is_from_kafka(void **state)
{
    producer_goes_both_ways_twice(*state, KAFKAS_ID);
}

static void test_so_does_one_whose_first_write_back_kept_its_id(void **state)
{
    PAIR;
    configure(b, OX_MIRROR_KEEP_PRODUCERS, "true");
    producer_goes_both_ways_twice(a, OUR_ID);
    assert_int_equal(ox_partition_find_producer(PART(a, 0), OUR_ID)->last_sequence, 3);
}

static void test_no_batch_overtakes_the_first_one_of_an_alias(void **state)
{
    PAIR;
    begin_with_two_records(a, OUR_ID);
    demote(b, NULL);
    assert_int_equal(outcome(b, PRODUCE(b, OUR_ID, 3)), -OX_KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER);
    assert_int_equal(outcome(b, produce(b, (struct sender){.id = OUR_ID, .epoch = 1, .sequence = 2})),
                     -OX_KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER);
    struct ox_kafka_call *first = PRODUCE(b, OUR_ID, 2), *second = PRODUCE(b, OUR_ID, 3);
    assert_int_equal(outcome(b, first), 2);
    assert_int_equal(outcome(b, second), 3);
    assert_keys(a, "abcd");
}

static void test_an_alias_may_begin_with_a_new_epoch(void **state)
{
    PAIR;
    begin_with_two_records(a, OUR_ID);
    demote(b, NULL);
    assert_int_equal(outcome(b, produce(b, (struct sender){.id = OUR_ID, .epoch = 1})), 2);
}

// This cluster is lost, and the producer reaches the source under the same name.
static void test_the_source_acknowledges_no_record_that_it_lacks(void **state)
{
    PAIR;
    begin_with_two_records(a, OUR_ID);
    cut(a, true);
    assert_stored(b, OUR_ID, 2);
    for (int32_t sequence = 2; sequence < 4; sequence++)
        assert_int_equal(outcome(a, PRODUCE(a, OUR_ID, sequence)), -OX_KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER);
}

static void test_a_direct_producer_keeps_its_id_in_the_copy(void **state)
{
    PAIR;
    begin_with_two_records(a, OUR_ID);
    demote(b, NULL);
    assert_int_equal(outcome(a, PRODUCE(a, KAFKAS_ID, 0)), 2);
    pass(b, 3000);
    assert_non_null(ox_partition_find_producer(PART(b, 0), KAFKAS_ID));
    assert_int_equal(outcome(b, PRODUCE(b, KAFKAS_ID, 0)), 2);
    assert_int_equal(outcome(b, PRODUCE(b, KAFKAS_ID, 2)), -OX_KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER);
    assert_int_equal(outcome(b, PRODUCE(b, KAFKAS_ID, 1)), 3);
    assert_int_equal(outcome(b, PRODUCE(b, KAFKAS_ID, 0)), 2);
}

static void test_a_gap_waits_for_a_direct_batch_and_holds_up_no_other_producer(void **state)
{
    PAIR;
    begin_with_two_records(a, OUR_ID);
    demote(b, NULL);
    assert_int_equal(outcome(a, PRODUCE(a, KAFKAS_ID, 0)), 2);
    pass(b, 3000);
    struct ox_kafka_call *early = PRODUCE(b, KAFKAS_ID, 2), *other = PRODUCE(b, OUR_ID, 2);
    pass(b, 500);
    assert_int_equal(outcome(a, PRODUCE(a, KAFKAS_ID, 1)), 4);
    assert_int_equal(outcome(b, early), 5);
    assert_int_equal(outcome(b, other), 3);
}

// Three producers each write one record and commit, 30 ms apart. Returns the offsets that the source lacks in the end.
static int64_t lag_after_transactions(struct kafka_world *a)
{
    struct kafka_world *b = a + 1;
    struct oxk_end_txn_request ends[] = {{.transactional_id = "x"}, {.transactional_id = "y"}, {.transactional_id = "z"}};
    struct ox_kafka_call *commits[OX_COUNT(ends)];
    for (size_t i = 0; i < OX_COUNT(ends); i++) {
        struct oxk_init_producer_id_request init = {ends[i].transactional_id, 60000, -1, -1, false, false};
        const struct oxk_init_producer_id_response *id = kafka_ask(b, OX_KAFKA_API_INIT_PRODUCER_ID, 4, &init);
        ends[i] = (struct oxk_end_txn_request){init.transactional_id, id->producer_id, id->producer_epoch, true};
    }
    ox_sim_net_set_delay(a->rig.sim, 15 * OX_MS, 15 * OX_MS);
    for (int32_t round = 0; round < 100; round++) {
        for (size_t i = 0; i < OX_COUNT(ends); i++) {
            const struct oxk_end_txn_request *e = &ends[i];
            struct oxk_add_partitions_to_txn_request_topic topic = {"t", &(int32_t){0}, 1};
            struct oxk_add_partitions_to_txn_request add = {
                NULL, 0, e->transactional_id, e->producer_id, e->producer_epoch, &topic, 1};
            kafka_wait(b, kafka_send(b, i, OX_KAFKA_API_ADD_PARTITIONS_TO_TXN, 3, &add));
            struct sender from = {
                .id = e->producer_id, .epoch = e->producer_epoch, .sequence = round, .attributes = OX_KBATCH_TRANSACTIONAL};
            assert_true(SEND(b, 0, &from, "a=1") >= 0);
            commits[i] = kafka_send(b, i, OX_KAFKA_API_END_TXN, 3, e);
        }
        for (size_t i = 0; i < OX_COUNT(ends); i++)
            assert_int_equal(((const struct oxk_end_txn_response *)kafka_wait(b, commits[i]))->error_code, 0);
    }
    return PART(b, 0)->end - PART(a, 0)->end;
}

static void test_a_commit_interval_lets_transactions_share_round_trips(void **state)
{
    PAIR;
    begin(a, NULL, NULL);
    configure(b, OX_MIRROR_COMMIT_INTERVAL, "0");
    assert_in_range(lag_after_transactions(a), 100, 600);
    assert_level(a);
    configure(b, OX_MIRROR_COMMIT_INTERVAL, "150");
    assert_in_range(lag_after_transactions(a), 0, 6);
    assert_level(a);
}

static void test_transactions_that_outrun_the_write_back_get_an_interval_until_it_ends(void **state)
{
    PAIR;
    begin(a, NULL, NULL);
    assert_int_equal(b->kafka.relay->commit_delay_ns(&b->kafka, "t", OX_SEC), 0);
    assert_in_range(lag_after_transactions(a), 0, 12);
    assert_level(a);
    kafka_world_restart(b);
    pass(b, 10000);
    assert_in_range(b->kafka.relay->commit_delay_ns(&b->kafka, "t", OX_SEC), OX_MS, 150 * OX_MS);
    for (int ms = 0; ms < 150; ms++, pass(b, 1))
        assert_in_range(b->kafka.relay->commit_delay_ns(&b->kafka, "t", 5 * OX_MS), 0, 10 * OX_MS);
    DO(b, DETACH);
    assert_int_equal(b->kafka.relay->commit_delay_ns(&b->kafka, "t", OX_SEC), 0);
}

static void test_a_batch_with_an_alias_is_not_rescued_if_it_was_sent_again_here(void **state)
{
    PAIR;
    begin_with_two_records(a, OUR_ID);
    demote(b, NULL);
    int64_t alias = OUR_ID ^ alias_mask(plan_find(&registry_find(b->kafka.mirrors, "m")->plan, "t"));
    fail_over(b);
    assert_stored(a, alias, 2);
    assert_stored(a, alias, 3);
    assert_stored(b, OUR_ID, 2);
    assert_int_equal(rescue(a), 1);
    assert_keys(b, "abcd");
}

static void test_a_topic_that_is_added_again_has_aliases_too(void **state)
{
    PAIR;
    begin_with_two_records(a, OUR_ID);
    DO(b, DETACH);
    pass(b, 10000);
    DO(b, ADD, .truncate = true);
    pass(b, 10000);
    DO(b, FORWARD, .config = &(struct ox_kv){0});
    assert_stored(b, OUR_ID, 2);
}

static void test_an_alias_hides_no_damage(void **state)
{
    struct kafka_world *a = *state;
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf bytes = batch_of(&a->rig, &(struct sender){.id = OUR_ID}, "a=1");
    struct ox_kbatch batch;
    ((uint8_t *)bytes.data)[bytes.len - 2] ^= 1;
    assert_err(ox_kbatch_parse(ox_span_of_buf(bytes), &batch), OK);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf changed = alias_apply(bytes, &batch, OUR_ID + 1);
    assert_true(ox_buf_equal(changed, bytes));
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        PAIR_TEST(test_2000_batches_of_20_producers_go_back_within_a_second_at_30_ms),
        PAIR_TEST(test_a_producer_goes_both_ways_twice_and_its_repeats_are_stored_once),
        PAIR_TEST(test_so_does_one_whose_id_is_from_kafka),
        PAIR_TEST(test_so_does_one_whose_first_write_back_kept_its_id),
        PAIR_TEST(test_no_batch_overtakes_the_first_one_of_an_alias),
        PAIR_TEST(test_an_alias_may_begin_with_a_new_epoch),
        PAIR_TEST(test_the_source_acknowledges_no_record_that_it_lacks),
        PAIR_TEST(test_a_direct_producer_keeps_its_id_in_the_copy),
        PAIR_TEST(test_a_gap_waits_for_a_direct_batch_and_holds_up_no_other_producer),
        PAIR_TEST(test_a_commit_interval_lets_transactions_share_round_trips),
        PAIR_TEST(test_transactions_that_outrun_the_write_back_get_an_interval_until_it_ends),
        PAIR_TEST(test_batches_are_joined_up_to_a_small_limit_of_the_source),
        PAIR_TEST(test_a_batch_with_an_alias_is_not_rescued_if_it_was_sent_again_here),
        PAIR_TEST(test_a_topic_that_is_added_again_has_aliases_too),
        PAIR_TEST(test_an_alias_hides_no_damage),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
