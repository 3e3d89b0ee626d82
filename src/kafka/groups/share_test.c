// share_test.c - the coordinator's side of share groups: assignments, timers, and where a group starts after faults.
#include "kafka/groups/configs/configs.h"
#include "kafka/groups/rig_test.h"
#include "kafka/log/partition/rig_test.h"
#include "kafka/share/share.h"

#define NO_STATE (-1)

struct worker {
    char id[8];
    int32_t epoch, interval_ms;
    unsigned partitions; // a bit for each
};

static void pass_ms(struct kafka_world *w, uint64_t ms)
{
    ox_sim_run_for(w->rig.sim, ms * OX_MS);
}

static void configure(struct kafka_world *w, const char *name, const char *value)
{
    json_auto_t *changes = json_pack("{s:s}", name, value);
    struct ox_group_configs_edit edit = {.group = "g", .changes = changes};
    rig_op(&w->rig, &edit.op);
    ox_group_configs_edit(&w->kafka, &edit);
    assert_int_equal(rig_wait(&w->rig, &edit.op), OX_OK);
}

static int beat(struct kafka_world *w, struct worker *m)
{
    const char *topic = "t";
    struct oxk_share_group_heartbeat_request request = {"g",      m->id, m->epoch, NULL, m->epoch ? NULL : &topic,
                                                        !m->epoch};
    const struct oxk_share_group_heartbeat_response *response =
        kafka_ask(w, OX_KAFKA_API_SHARE_GROUP_HEARTBEAT, 1, &request);
    if (response->error_code)
        return response->error_code;
    m->epoch = response->member_epoch;
    m->interval_ms = response->heartbeat_interval_ms;
    if (response->assignment)
        m->partitions = 0;
    for (size_t t = 0; response->assignment && t < response->assignment->n_topic_partitions; t++)
        for (size_t i = 0; i < response->assignment->topic_partitions[t].n_partitions; i++)
            m->partitions |= 1U << response->assignment->topic_partitions[t].partitions[i];
    return OX_KAFKA_NONE;
}

static void settle(struct kafka_world *w, struct worker *all, size_t count)
{
    for (int round = 0; round < 3; round++) {
        for (size_t i = 0; i < count; i++)
            assert_int_equal(beat(w, &all[i]), OX_KAFKA_NONE);
        pass_ms(w, 1100);
    }
}

static void leave(struct kafka_world *w, struct worker *m)
{
    m->epoch = -1;
    assert_int_equal(beat(w, m), OX_KAFKA_NONE);
}

static void join_and_leave(struct kafka_world *w)
{
    struct worker m = {.id = "a"};
    settle(w, &m, 1);
    leave(w, &m);
}

static void produce(struct kafka_world *w, int32_t index)
{
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf batch = batch_of(&w->rig, NULL, "a");
    struct oxk_produce_request_partition partition = {index, {&batch, 1}};
    struct oxk_produce_request_topic topic = {.name = "t", .partition_data = &partition, .n_partition_data = 1};
    const struct oxk_produce_response *response = kafka_ask(
        w, OX_KAFKA_API_PRODUCE, 12, &(struct oxk_produce_request){.acks = -1, .topic_data = &topic, .n_topic_data = 1});
    assert_int_equal(response->responses[0].partition_responses[0].error_code, OX_KAFKA_NONE);
}

// Calls the owner without the coordinator, and returns the start of the state.
static int64_t at_owner(struct kafka_world *w, int32_t index,
                        void (*verb)(struct ox_kafka *k, struct ox_share_call *call, struct ox_share_key key))
{
    struct ox_share_call call = {0};
    rig_op(&w->rig, &call.op);
    verb(&w->kafka, &call, (struct ox_share_key){"g", ox_kafka_topic_find(&w->kafka, "t")->id, index});
    assert_int_equal(rig_wait(&w->rig, &call.op), OX_OK);
    int64_t start = call.exists ? call.state.start : NO_STATE;
    ox_share_state_fini(&call.state);
    return start;
}

static struct ox_kafka_call *send_delete(struct kafka_world *w)
{
    return kafka_send(w, 1, OX_KAFKA_API_DELETE_GROUPS, 2, &(struct oxk_delete_groups_request){(const char *[]){"g"}, 1});
}

static int delete_group(struct kafka_world *w)
{
    const struct oxk_delete_groups_response *response = kafka_wait(w, send_delete(w));
    return response->results[0].error_code;
}

// NULL if it does not exist.
static const struct group *load_group(struct kafka_world *w)
{
    kafka_wait(w, send_fetch(w, 0, "t", 0, false));
    return group_find(find_log(w)->state, "g");
}

// ---- members

static void assert_even(const struct worker *all, int count, int partitions)
{
    int pairs = OX_MAX(count, partitions);
    for (int i = 0; i < count; i++)
        assert_in_range(__builtin_popcount(all[i].partitions), pairs / count, (pairs + count - 1) / count);
    for (int p = 0; p < partitions; p++) {
        unsigned sharers = 0;
        for (int i = 0; i < count; i++)
            sharers += all[i].partitions >> p & 1;
        assert_in_range(sharers, pairs / partitions, (pairs + partitions - 1) / partitions);
    }
}

static void test_assignments_are_even_and_stable(void **state)
{
    struct kafka_world *w = *state;
    struct worker all[12] = {0}, before[12];
    int count = OX_COUNT(all);
    kafka_create_topic(w, "t", 5, NULL);
    for (int n = 1; n <= count; n++) {
        all[n - 1].id[0] = (char)('a' + n * 5 % count);
        memcpy(before, all, sizeof all);
        settle(w, all, (size_t)n);
        assert_even(all, n, 5);
        for (int i = 0; i < n - 1; i++)
            assert_int_equal(all[i].partitions & ~before[i].partitions, 0);
    }
    memcpy(before, all, sizeof all);
    kafka_world_crash(w);
    settle(w, all, OX_COUNT(all));
    assert_memory_equal(all, before, sizeof all);
    for (int n = 1; n < count; n++) {
        leave(w, &all[n - 1]);
        settle(w, all + n, (size_t)(count - n));
        assert_even(all + n, count - n, 5);
    }
}

static void test_an_assignment_survives_lost_responses(void **state)
{
    struct kafka_world *w = *state;
    struct worker m = {.id = "a"};
    kafka_create_topic(w, "t", 2, NULL);
    assert_int_equal(beat(w, &m), OX_KAFKA_NONE);
    assert_int_equal(m.partitions, 0);
    for (int i = 0; i < 3; i++) {
        struct worker lost = m;
        pass_ms(w, 1100);
        assert_int_equal(beat(w, &lost), OX_KAFKA_NONE);
        assert_int_equal(lost.partitions, 3);
        assert_int_equal(beat(w, &(struct worker){.id = {(char)('b' + i)}}), OX_KAFKA_NONE);
    }
}

static void test_a_full_share_group_admits_only_its_members(void **state)
{
    struct kafka_world *w = *state;
    w->kafka.settings.groups.share_members_max = 1;
    assert_int_equal(beat(w, &(struct worker){.id = "a"}), OX_KAFKA_NONE);
    assert_int_equal(beat(w, &(struct worker){.id = "b"}), OX_KAFKA_GROUP_MAX_SIZE_REACHED);
    assert_int_equal(beat(w, &(struct worker){.id = "a"}), OX_KAFKA_NONE);
}

static void assert_sessions_last_a_minute(struct kafka_world *w)
{
    kafka_world_crash(w);
    pass_ms(w, 58000);
    assert_int_not_equal(group_size(load_group(w)), 0);
    pass_ms(w, 5000);
    assert_int_equal(group_size(load_group(w)), 0);
}

static void test_a_share_group_has_its_own_timers(void **state)
{
    struct kafka_world *w = *state;
    struct worker a = {.id = "a"}, b = {.id = "b"};
    kafka_create_topic(w, "t", 1, NULL);
    configure(w, "share.session.timeout.ms", "60000");
    configure(w, "share.heartbeat.interval.ms", "7000");
    configure(w, "share.assignment.interval.ms", "8000");
    settle(w, &a, 1);
    assert_int_equal(a.interval_ms, 7000);
    settle(w, &b, 1);
    assert_int_equal(b.partitions, 0);
    settle(w, &b, 1);
    assert_int_equal(b.partitions, 1);
    assert_sessions_last_a_minute(w);
}

static void test_a_consumer_group_has_its_own_timers(void **state)
{
    struct kafka_world *w = *state;
    configure(w, "consumer.session.timeout.ms", "60000");
    configure(w, "consumer.heartbeat.interval.ms", "7000");
    const struct oxk_consumer_group_heartbeat_response *response =
        kafka_wait(w, send_beat(w, 0, (struct oxk_consumer_group_heartbeat_request){.member_id = "a"}));
    assert_int_equal(response->heartbeat_interval_ms, 7000);
    assert_sessions_last_a_minute(w);
}

// ---- states

static void test_by_duration_starts_at_the_first_younger_record(void **state)
{
    struct kafka_world *w = *state;
    kafka_create_topic(w, "t", 1, NULL);
    for (int i = 0; i < 3; i++) {
        produce(w, 0);
        pass_ms(w, 40000);
    }
    configure(w, "share.auto.offset.reset", "by_duration:PT1M30.5S");
    join_and_leave(w);
    assert_int_equal(at_owner(w, 0, ox_share_describe), 1);
}

static void test_a_state_that_is_lost_after_a_year_starts_at_the_earliest_offset(void **state)
{
    struct kafka_world *w = *state;
    struct worker m = {.id = "a"};
    kafka_create_topic(w, "t", 1, "retention.ms", "-1", NULL);
    produce(w, 0);
    join_and_leave(w);
    w->rig.loop->age = NULL; // the broker believes the step
    ox_sim_step_clock(w->rig.sim, INT64_C(365) * 24 * 3600 * 1000);
    pass_ms(w, 61000);
    assert_int_equal(at_owner(w, 0, ox_share_describe), 1);
    for (int i = 0; i < 2; i++) { // without a member, and with one
        assert_int_equal(at_owner(w, 0, ox_share_delete), NO_STATE);
        pass_ms(w, 31000);
        settle(w, &m, 1);
        assert_int_equal(at_owner(w, 0, ox_share_describe), 0);
    }
}

static void initialize_late(struct ox_kafka *k, struct ox_share_call *call, struct ox_share_key key)
{
    ox_share_initialize(k, call, key, (struct ox_share_start){.epoch = 1, .timestamp_ms = OX_SHARE_LATEST});
}

static void test_a_former_coordinator_makes_no_group_skip(void **state)
{
    struct kafka_world *w = *state;
    kafka_create_topic(w, "t", 1, NULL);
    produce(w, 0);
    assert_int_equal(at_owner(w, 0, initialize_late), 1);
    configure(w, "share.auto.offset.reset", "earliest");
    join_and_leave(w);
    assert_int_equal(at_owner(w, 0, initialize_late), 0);
}

static void test_latest_does_not_pass_a_state_that_the_roster_lacks(void **state)
{
    struct kafka_world *w = *state;
    kafka_create_topic(w, "t", 1, NULL);
    assert_int_equal(at_owner(w, 0, initialize_late), 0);
    produce(w, 0);
    join_and_leave(w);
    assert_int_equal(at_owner(w, 0, ox_share_describe), 0);
}

static bool second_partition_fails(const char *path)
{
    return strstr(path, "/t-partition-1") != NULL;
}

static void test_an_unavailable_partition_is_neither_assigned_nor_forgotten(void **state)
{
    struct kafka_world *w = *state;
    struct worker m = {.id = "a"};
    kafka_create_topic(w, "t", 2, NULL);
    w->rig.fails = second_partition_fails;
    for (int i = 0; i < 20; i++)
        settle(w, &m, 1);
    assert_int_equal(m.partitions, 1);
    w->rig.fails = NULL;
    for (int i = 0; i < 20; i++)
        settle(w, &m, 1);
    assert_int_equal(m.partitions, 3);
    assert_int_equal(delete_group(w), OX_KAFKA_NON_EMPTY_GROUP);
    leave(w, &m);
    w->rig.fails = second_partition_fails;
    assert_int_equal(delete_group(w), OX_KAFKA_COORDINATOR_NOT_AVAILABLE);
    w->rig.fails = NULL;
    pass_ms(w, 60000);
    assert_int_equal(delete_group(w), OX_KAFKA_NONE);
    assert_int_equal(at_owner(w, 1, ox_share_describe), NO_STATE);
}

static void place_is_slow(struct rig *rig, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                          struct ox_sim_place_fault *fault)
{
    (void)rig, (void)call, (void)ledger, (void)entry;
    fault->before_ns = 10 * OX_MS;
}

static void test_an_interrupted_deletion_leaves_no_orphan_and_skips_nothing(void **state)
{
    struct kafka_world *w = *state;
    bool answered = false, interrupted = false;
    kafka_create_topic(w, "t", 1, NULL);
    w->rig.on_place = place_is_slow;
    for (uint64_t ms = 0; !answered; ms += 3) {
        join_and_leave(w);
        int64_t start = at_owner(w, 0, ox_share_describe);
        produce(w, 0);
        const struct ox_kafka_call *call = send_delete(w);
        pass_ms(w, ms);
        answered = !ox_op_pending(&call->op);
        (ms % 2 ? kafka_world_restart : kafka_world_crash)(w);
        bool exists = load_group(w) != NULL, has_state = at_owner(w, 0, ox_share_describe) != NO_STATE;
        assert_false(exists ? answered : has_state);
        interrupted |= exists && !has_state;
        join_and_leave(w);
        assert_true((at_owner(w, 0, ox_share_describe) <= start) == exists);
    }
    assert_true(interrupted);
    send_delete(w);
    while (!group_find(find_log(w)->state, "g")->job)
        pass_ms(w, 1);
    assert_int_equal(beat(w, &(struct worker){.id = "a"}), OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
}

static void test_damaged_configs_do_not_become_latest(void **state)
{
    struct kafka_world *w = *state;
    struct ox_meta_put put = {0};
    kafka_create_topic(w, "t", 1, NULL);
    rig_op(&w->rig, &put.op);
    ox_meta_put(w->rig.meta, &put, "/oxbow/kafka-group-configs", ox_buf_static("{", 1), OX_META_ANY, 0);
    assert_int_equal(rig_wait(&w->rig, &put.op), OX_OK);
    kafka_world_restart(w);
    join_and_leave(w);
    assert_int_equal(at_owner(w, 0, ox_share_describe), NO_STATE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        KAFKA_TEST(test_assignments_are_even_and_stable),
        KAFKA_TEST(test_an_assignment_survives_lost_responses),
        KAFKA_TEST(test_a_full_share_group_admits_only_its_members),
        KAFKA_TEST(test_a_share_group_has_its_own_timers),
        KAFKA_TEST(test_a_consumer_group_has_its_own_timers),
        KAFKA_TEST(test_by_duration_starts_at_the_first_younger_record),
        KAFKA_TEST(test_a_state_that_is_lost_after_a_year_starts_at_the_earliest_offset),
        KAFKA_TEST(test_a_former_coordinator_makes_no_group_skip),
        KAFKA_TEST(test_latest_does_not_pass_a_state_that_the_roster_lacks),
        KAFKA_TEST(test_an_unavailable_partition_is_neither_assigned_nor_forgotten),
        KAFKA_TEST(test_an_interrupted_deletion_leaves_no_orphan_and_skips_nothing),
        KAFKA_TEST(test_damaged_configs_do_not_become_latest),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
