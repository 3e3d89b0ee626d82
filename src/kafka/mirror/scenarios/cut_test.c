// cut_test.c - where a failback cuts a log with transactions, and what that costs.
#include "kafka/log/partition/partition_int.h"
#include "kafka/mirror/scenarios/pair_test.h"

#define TRANSACTION(producer, n) \
    (&(struct sender){.id = (producer), .sequence = (n), .attributes = OX_KBATCH_TRANSACTIONAL})

// Writes eight batches for each span of the index.
static void fill_spans(struct kafka_world *w, int spans)
{
    OX_CLEANUP(ox_free_ptr)
    char *spec = ox_asprintf("big=%0*d", (int)(SPAN_BYTES / 8), 0);
    for (int i = 0; i < 8 * spans; i++)
        assert_true(SEND(w, 0, NULL, spec) >= 0);
}

// Stored by release 0.2.0: an index whose spans have no `reach`.
static void forget_reach(struct kafka_world *w)
{
    struct spans *spans = &PARTITION_OF(PART(w, 0))->state.spans;
    for (size_t i = 0; i < spans->count; i++)
        spans->items[i].reach = 0;
}

// Fails back, and returns the end that the cut leaves. The source serves no fetch until its next start.
static int64_t cut_back(struct kafka_world *w, struct kafka_world *source)
{
    refuse_fetches(source);
    DO(w, ADD);
    pass(w, 5000);
    return PART(w, 0)->end;
}

static int64_t cut_bytes(struct kafka_world *a, struct kafka_world *b)
{
    uint64_t before = a->rig.shard.mledgers->store_read_bytes;
    cut_back(a, b);
    assert_int_equal(shown(a, 0, "divergentRecords").number, 1);
    return (int64_t)(a->rig.shard.mledgers->store_read_bytes - before);
}

static void start_large(struct kafka_world *a, struct kafka_world *b)
{
    start(a, b, 1, 1);
    fill_spans(a, 3);
    fill(a, 1);
    assert_copied(a, b, 0);
    fail_over(b);
}

static void test_a_transactional_record_does_not_make_a_failback_read_the_log(void **state)
{
    PAIR;
    start_large(a, b);
    SEND(a, 0, TRANSACTION(7, 0), "late=1");
    COMMIT(a, 0, 7);
    kafka_world_restart(a);
    assert_in_range(cut_bytes(a, b), 1, SPAN_BYTES);
}

static void test_an_old_index_without_transactions_needs_no_long_replay(void **state)
{
    PAIR;
    start_large(a, b);
    fill(a, 1);
    kafka_world_restart(a);
    forget_reach(a);
    assert_in_range(cut_bytes(a, b), 1, SPAN_BYTES);
}

// Producer 7 writes at offset 1 and commits at 11. Producer 8 writes at 10, and commits only after the failover at 13.
static void overlap(struct kafka_world *a, struct kafka_world *b, const char *policy)
{
    kafka_create_topic(a, "t", 1, "cleanup.policy", policy, "min.cleanable.dirty.ratio", "1", NULL);
    fill(a, 1);
    SEND(a, 0, TRANSACTION(7, 0), "first=1");
    fill_spans(a, 1);
    assert_int_equal(SEND(a, 0, TRANSACTION(8, 0), "second=1"), 10);
    COMMIT(a, 0, 7);
    fill(a, 1);
    DO(b, ADD);
    assert_copied(a, b, 0);
    fail_over(b);
    COMMIT(a, 0, 8);
    commit_offset(a, 14);
    kafka_world_restart(a);
}

// Had the source never answered again, the transaction of producer 7 would be committed only in the separate topic.
static void cut_at_the_stable_point(struct kafka_world *a, struct kafka_world *b)
{
    struct ox_str changeable = log_bytes(a, PART(a, 0), 1);
    assert_int_equal(cut_back(a, b), 10);
    assert_int_equal(PART(a, 0)->stable, 1);
    assert_int_equal(committed_offset(a), 13);
    assert_kept_aside(a, 1, 2, changeable);
    kafka_world_restart(b);
    assert_copied(b, a, 0);
}

static void test_a_cut_is_at_the_oldest_open_transaction(void **state)
{
    PAIR;
    overlap(a, b, "delete");
    cut_at_the_stable_point(a, b);
}

static void test_an_old_index_gives_the_same_cut(void **state)
{
    PAIR;
    overlap(a, b, "delete");
    forget_reach(a);
    cut_at_the_stable_point(a, b);
}

// The group would skip the records that get the offsets 11 and 12 after the failover.
static void test_a_failover_right_after_a_cut_leaves_no_group_beyond_the_end(void **state)
{
    PAIR;
    overlap(a, b, "delete");
    assert_int_equal(cut_back(a, b), 10);
    fail_over(a);
    assert_int_equal(committed_offset(a), 10);
}

static void test_a_compacted_log_is_not_cut_inside_a_transaction(void **state)
{
    PAIR;
    overlap(a, b, "compact");
    assert_int_equal(cut_back(a, b), 0);
}

static void test_an_archive_keeps_all_that_precedes_the_divergence(void **state)
{
    PAIR;
    configure(a, OX_MIRROR_CONFIGS_EXCLUDE, "retention.*,cleanup.policy");
    overlap(a, b, "compact");
    assert_int_equal(cut_back(a, b), 13);
    assert_int_equal(PART(a, 0)->start, 0);
    assert_int_equal(shown(a, 0, "divergentFrom").number, 10);
}

// No replay reads the compacted part, so only the index knows that the transaction is open at the divergence.
static void test_a_transaction_from_the_compacted_part_is_not_opened_again(void **state)
{
    PAIR;
    kafka_create_topic(a, "t", 1, "cleanup.policy", "compact", "min.cleanable.dirty.ratio", "1", NULL);
    fill(a, 1);
    SEND(a, 0, TRANSACTION(7, 0), "open=1");
    kafka_world_restart(a);
    fill(a, 1);
    DO(b, ADD);
    assert_copied(a, b, 0);
    fail_over(b);
    COMMIT(a, 0, 7);
    struct ox_op op;
    rig_op(&a->rig, &op);
    assert_err(ox_compaction_start(PART(a, 0)->topic, &op), OK);
    assert_err(rig_wait(&a->rig, &op), OK);
    assert_int_equal(PARTITION_OF(PART(a, 0))->cleaned.end, 2);
    assert_int_equal(cut_back(a, b), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        PAIR_TEST(test_a_transactional_record_does_not_make_a_failback_read_the_log),
        PAIR_TEST(test_an_old_index_without_transactions_needs_no_long_replay),
        PAIR_TEST(test_a_cut_is_at_the_oldest_open_transaction),
        PAIR_TEST(test_an_old_index_gives_the_same_cut),
        PAIR_TEST(test_a_failover_right_after_a_cut_leaves_no_group_beyond_the_end),
        PAIR_TEST(test_a_compacted_log_is_not_cut_inside_a_transaction),
        PAIR_TEST(test_an_archive_keeps_all_that_precedes_the_divergence),
        PAIR_TEST(test_a_transaction_from_the_compacted_part_is_not_opened_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
