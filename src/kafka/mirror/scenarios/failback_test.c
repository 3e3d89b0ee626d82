// failback_test.c - mirroring in the reverse direction after a failover, and the truncation that it needs.
#include "kafka/mirror/scenarios/pair_test.h"
#include "kafka/mirror/state/registry.h"

// Scenarios 13, 14, 15 and 16.
static void test_ping_pong_keeps_divergent_records_aside(void **state)
{
    PAIR;
    start(a, b, 1, 15);
    assert_err(TRY(a, ADD), CONFLICT);
    for (int round = 0; round < 5; round++) {
        struct kafka_world *old = round % 2 ? b : a, *new = round % 2 ? a : b;
        int64_t common = PART(old, 0)->end;
        fail_over(new);
        for (int i = 0; i < 3; i++) {
            elect(old, ox_partition_epoch(PART(new, 0)) + 1 - ox_partition_epoch(PART(old, 0)), false);
            elect(new, 1, false); // both clusters use the same epochs for different records
            fill(old, 2);
            fill(new, round);
            kafka_world_restart(old); // the divergent records span several ledgers
        }
        struct ox_str divergent = log_bytes(old, PART(old, 0), common);
        DO(old, ADD);
        assert_copied(new, old, 0);
        assert_kept_aside(old, common, 6, divergent);
    }
}

// Scenario 17.
static void test_without_a_position_truncation_needs_consent(void **state)
{
    PAIR;
    start(a, b, 1, 5);
    fail_over(b);
    fill(b, 2);
    assert_err(TRY(b, ADD), EXISTS);
    DO(b, DELETE);
    assert_err(TRY(a, ADD), EXISTS);
    assert_int_equal(SEND(a, 0, NULL, "k=v"), 5);
    struct ox_str all = log_bytes(a, PART(a, 0), 0);
    DO(a, ADD, .truncate = true);
    assert_copied(b, a, 0);
    assert_kept_aside(a, 0, 6, all);
}

// Scenario 45. One cluster commits the transaction, and the other aborts it and reuses the producer id.
static void test_a_transaction_across_the_cut_ends_as_at_the_source(void **state)
{
    PAIR;
    start(a, b, 1, 1);
    SEND(a, 0, (&(struct sender){.id = 7, .attributes = OX_KBATCH_TRANSACTIONAL}), "txn");
    kafka_world_restart(a);
    fill(a, 2);
    assert_copied(a, b, 0);
    fail_over(b);
    COMMIT(a, 0, 7);
    assert_int_equal(SEND(b, 0, &(struct sender){.id = 7}, "new"), 5);
    DO(a, ADD);
    assert_copied(b, a, 0);
    kafka_world_crash(a);
    assert_copied(b, a, 0);
}

// The other cluster never saw the transaction, so its failover wrote no marker for it.
static void test_a_transaction_whose_records_were_deleted_does_not_stay_open(void **state)
{
    PAIR;
    start(a, b, 1, 1);
    DO(b, PAUSE);
    SEND(a, 0, (&(struct sender){.id = 7, .attributes = OX_KBATCH_TRANSACTIONAL}), "txn");
    fill(a, 2);
    delete_before(a, 3);
    DO(b, RESUME);
    pass(b, 5000);
    assert_true(PART(b, 0)->start == 3 && PART(b, 0)->stable == 4);
    fail_over(b);
    COMMIT(a, 0, 7);
    DO(a, ADD);
    assert_copied(b, a, 0);
    assert_int_equal(PART(a, 0)->stable, PART(a, 0)->end);
}

static void test_a_subscription_continues_at_the_cut(void **state)
{
    PAIR;
    struct rig_consumer consumer;
    start(a, b, 1, 2);
    fail_over(b);
    fill(a, 3);
    fill(b, 1);
    assert_err(rig_subscribe(&a->rig, &consumer, PART(a, 0)->topic, "s", false), OK);
    DO(a, ADD);
    assert_copied(b, a, 0);
    assert_int_equal(consumer.closed, 1);
    struct ox_topic_stats stats;
    ox_topic_stats(PART(a, 0)->topic, &stats);
    assert_int_equal(stats.entries, 3);
    assert_int_equal(stats.backlog_entries, 1);
}

// The other cluster never knew the group, so no sync corrects its offset.
static void test_a_group_beyond_the_cut_is_lowered_to_it(void **state)
{
    PAIR;
    configure(b, OX_MIRROR_GROUPS_EXCLUDE, "g");
    start(a, b, 1, 25);
    fail_over(b);
    fill(a, 25);
    commit_offset(a, 50);
    fill(b, 30);
    DO(a, ADD);
    assert_copied(b, a, 0);
    assert_int_equal(committed_offset(a), 25);
}

enum compaction { NEVER, UP_TO_THE_CUT, BEYOND_THE_CUT };

// True if the broker reached the crash point.
static bool fail_back_and_crash(enum compaction compaction, const char *point, uint32_t nth)
{
    void *pair, **state = &pair;
    pair_setup(state);
    PAIR;
    kafka_create_topic(a, "t", 1, "cleanup.policy", "compact", "min.cleanable.dirty.ratio", "1", NULL);
    fill(a, 6);
    if (compaction == UP_TO_THE_CUT)
        compact(a);
    DO(b, ADD);
    assert_copied(a, b, 0);
    fail_over(b);
    fill(a, 2);
    fill(b, 4);
    if (compaction == BEYOND_THE_CUT)
        compact(a);
    struct ox_str aside = log_bytes(a, PART(a, 0), compaction == BEYOND_THE_CUT ? 0 : 6);
    struct ox_mirror_item item = {.name = "t"};
    struct ox_mirror_change add = {.verb = OX_MIRROR_ADD, .mirror = "m", .topics = &item, .n_topics = 1};
    ox_sim_arm(a->rig.node, point, nth, OX_SIM_CRASH_MACHINE);
    rig_op(&a->rig, &add.op);
    ox_mirror_change(a->kafka.mirrors, &add);
    pass(a, 1000);
    bool crashed = !ox_sim_armed(a->rig.node);
    ox_sim_arm(a->rig.node, NULL, 0, OX_SIM_CRASH_MACHINE);
    DO(a, ADD);
    assert_copied(b, a, 0);
    assert_kept_aside(a, 6, 2, aside);
    pair_teardown(state);
    return crashed;
}

// Scenario 19.
static void test_a_failback_survives_a_crash_anywhere(void **state)
{
    (void)state;
    for (enum compaction c = NEVER; c <= BEYOND_THE_CUT; c++) {
        assert_true(fail_back_and_crash(c, "mirror.after_aside", 1));
        for (uint32_t nth = 1; fail_back_and_crash(c, NULL, nth);)
            nth++;
    }
}

// ---- metadata from before a failover

// What the metadata store holds about the mirror. The rows are in a ledger, which a restore leaves as it is.
struct backup {
    struct plan plan;
    struct ox_mirror_mark mark;
    struct registry_update update;
    struct ox_kafka_topic_configure configure;
};

static enum ox_err backup_put_plan(struct registry_update *u, struct plan *plan)
{
    plan_fini(plan);
    plan_copy(plan, &CONTAINER_OF(u, struct backup, update)->plan);
    return OX_OK;
}

static bool backup_put_mark(struct ox_kafka_topic_configure *c, struct ox_kv *configs)
{
    (void)configs;
    c->topic.mirror = CONTAINER_OF(c, struct backup, configure)->mark;
    return true;
}

// Copies ten records, takes the backup, fails over, and lets both clusters write.
static void back_up_and_fail_over(struct kafka_world *from, struct kafka_world *to, struct backup *backup)
{
    start(from, to, 1, 10);
    *backup = (struct backup){.mark = ox_partition_mark(PART(to, 0)),
                              .update = {.name = "m", .edit = backup_put_plan},
                              .configure = {.name = "t", .edit = backup_put_mark}};
    plan_copy(&backup->plan, &registry_find(to->kafka.mirrors, "m")->plan);
    fail_over(to);
    fill(to, 10);
    fill(from, 30);
}

static void restore(struct kafka_world *w, struct backup *backup)
{
    rig_op(&w->rig, &backup->configure.op);
    ox_kafka_topic_configure(&w->kafka, &backup->configure);
    assert_err(rig_wait(&w->rig, &backup->configure.op), OK);
    rig_op(&w->rig, &backup->update.op);
    registry_update(w->kafka.mirrors, &backup->update);
    assert_err(rig_wait(&w->rig, &backup->update.op), OK);
    plan_fini(&backup->plan);
    kafka_world_restart(w);
    pass(w, 2000);
}

static void test_a_failover_that_the_metadata_has_lost_is_shown(void **state)
{
    PAIR;
    struct backup backup;
    back_up_and_fail_over(a, b, &backup);
    restore(b, &backup);
    for (int i = 0; i < 2; i++) {
        assert_string_equal(shown(b, 0, "state").text, "FAILED");
        assert_non_null(strstr(shown(b, 0, "error").text, "mirrors remove"));
        assert_int_equal(shown(b, 0, "lag").number, -1);
        assert_int_equal(shown(b, 0, "destinationOffset").number, 20);
        DO(b, RECOVER, .truncate = true);
        pass(b, 2000);
    }
    fail_over(b);
    assert_int_equal(shown(b, 0, "lastMirroredOffset").number, 10);
    assert_int_equal(SEND(b, 0, NULL, "k=1"), 20);
    DO(b, ADD, .truncate = true);
    assert_copied(a, b, 0);
}

static void test_a_restored_plan_without_its_rows_truncates_nothing(void **state)
{
    PAIR;
    struct backup backup;
    back_up_and_fail_over(a, b, &backup);
    DO(b, FORGET, .force = true);
    pass(b, 150000);
    restore(b, &backup);
    assert_string_equal(shown(b, 0, "state").text, "FAILED");
    fail_over(b);
    assert_int_equal(SEND(b, 0, NULL, "k=1"), 20);
}

static void test_the_rows_of_a_later_run_do_not_block_a_restored_plan(void **state)
{
    PAIR;
    struct backup backup;
    back_up_and_fail_over(a, b, &backup);
    DO(b, ADD, .truncate = true);
    assert_copied(a, b, 0);
    restore(b, &backup);
    pass(b, 150000);
    fill(a, 1);
    assert_copied(a, b, 0);
    fail_over(b);
}

// Scenario 75.
static void test_a_source_that_grows_after_the_failover_is_remembered(void **state)
{
    PAIR;
    start(a, b, 1, 5);
    fail_over(b);
    fill(a, 3);
    fill(b, 20);
    pass(b, 10000);
    assert_int_equal(shown(b, -1, "lag").number, 3);
    ox_sim_net_partition(a->rig.node, b->rig.node, true);
    kafka_world_crash(b);
    assert_int_equal(shown(b, 0, "sourceOffset").number, 8);
    assert_int_equal(shown(b, 0, "lastMirroredOffset").number, 5);
}

static void test_a_lag_of_zero_needs_the_word_of_the_source(void **state)
{
    PAIR;
    start(a, b, 1, 5);
    configure(b, OX_MIRROR_REFRESH_MS, "60000");
    DO(b, PAUSE);
    for (int seconds = 0; shown(b, -1, "lag").number != 0 || seconds < 10; seconds++) { // until a refresh
        assert_true(seconds < 80);
        pass(b, 1000);
    }
    fill(a, 1);
    pass(b, 5000);
    assert_int_equal(shown(b, -1, "lag").number, -1);
    pass(b, 60000);
    assert_int_equal(shown(b, -1, "lag").number, 1);
    DO(b, RESUME);
    assert_copied(a, b, 0);
    ox_sim_net_partition(a->rig.node, b->rig.node, true);
    fail_over(b);
    assert_int_equal(shown(b, 0, "lag").number, -1);
    assert_int_equal(shown(b, -1, "lag").number, -1);
    ox_sim_net_partition(a->rig.node, b->rig.node, false);
    pass(b, 130000);
    assert_int_equal(shown(b, -1, "lag").number, 0);
    ox_sim_net_partition(a->rig.node, b->rig.node, true);
    kafka_world_crash(b);
    assert_int_equal(shown(b, 0, "lag").number, 0);
    assert_int_equal(shown(b, -1, "lag").number, -1); // the source may have grown since
}

static void test_a_failback_leaves_nothing_behind(void **state)
{
    PAIR;
    start(a, b, 1, 5);
    fail_over(b);
    fill(b, 4);
    DO(a, ADD);
    assert_copied(b, a, 0);
    pass(b, 10000);
    fail_over(a);
    fill(a, 2);
    pass(b, 10000);
    assert_int_equal(shown(b, -1, "lag").number, 0);
}

static void test_the_gauge_of_leftovers_does_not_start_at_zero(void **state)
{
    PAIR;
    start(a, b, 1, 5);
    fail_over(b);
    fill(a, 3);
    pass(b, 10000);
    kafka_world_restart(b);
    bool shown_again = false;
    for (int step = 0; step < 5000 && !shown_again; step++) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str page = {0};
        ox_metrics_print(b->rig.shard.metrics, &page);
        const char *line = strstr(ox_str_get(&page), "\noxbow_mirror_left_behind_records{");
        shown_again = line != NULL;
        assert_true(!line || strncmp(strchr(line, '}'), "} 3", 3) == 0);
        pass(b, 1);
    }
    assert_true(shown_again);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        PAIR_TEST(test_ping_pong_keeps_divergent_records_aside),
        PAIR_TEST(test_without_a_position_truncation_needs_consent),
        PAIR_TEST(test_a_transaction_across_the_cut_ends_as_at_the_source),
        PAIR_TEST(test_a_transaction_whose_records_were_deleted_does_not_stay_open),
        PAIR_TEST(test_a_subscription_continues_at_the_cut),
        PAIR_TEST(test_a_group_beyond_the_cut_is_lowered_to_it),
        cmocka_unit_test(test_a_failback_survives_a_crash_anywhere),
        PAIR_TEST(test_a_failover_that_the_metadata_has_lost_is_shown),
        PAIR_TEST(test_a_restored_plan_without_its_rows_truncates_nothing),
        PAIR_TEST(test_the_rows_of_a_later_run_do_not_block_a_restored_plan),
        PAIR_TEST(test_a_source_that_grows_after_the_failover_is_remembered),
        PAIR_TEST(test_a_lag_of_zero_needs_the_word_of_the_source),
        PAIR_TEST(test_a_failback_leaves_nothing_behind),
        PAIR_TEST(test_the_gauge_of_leftovers_does_not_start_at_zero),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
