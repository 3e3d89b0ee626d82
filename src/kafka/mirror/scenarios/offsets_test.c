// offsets_test.c - the offsets of the group "g", which reads the topic "t" and may write to the topic "out".
#include "kafka/mirror/scenarios/pair_test.h"
#include "kafka/mirror/state/request.h"
#include "kafka/mirror/sync/group_import.h"

// True if a list of the last sync names the group for "t".
static bool is_listed(struct kafka_world *w, const char *list)
{
    json_auto_t *mirror = described(w);
    const json_t *groups = json_object_get(json_object_get(json_object_get(mirror, "groups"), list), "t");
    return json_array_size(groups) == 1 && strcmp(json_string_value(json_array_get(groups, 0)), "g") == 0;
}

static struct ox_partition *output(struct kafka_world *w)
{
    return partition_named(w, "out", 0);
}

// The group writes one record for each that it reads, and commits.
static void process_to(struct kafka_world *w, int64_t offset)
{
    while (output(w)->end < offset)
        assert_true(append(w, output(w), OX_FROM_PRODUCER, batch_of(&w->rig, NULL, "k=result")) >= 0);
    commit_offset(w, offset);
}

static void start_processor(struct kafka_world *from, struct kafka_world *to, int records)
{
    start(from, to, 1, records);
    kafka_create_topic(from, "out", 1, NULL);
    DO(to, ADD, ONLY("out"));
    pass(to, 2000);
}

static void kill_source(struct kafka_world *source, struct kafka_world *copy)
{
    ox_sim_net_partition(source->rig.node, copy->rig.node, true);
}

// Scenario 71.
static void test_an_offset_waits_for_the_records_that_were_written_before_it(void **state)
{
    PAIR;
    start_processor(a, b, 50);
    process_to(a, 6);
    pass(b, 5000);
    DO(b, PAUSE, ONLY("out"));
    process_to(a, 40);
    pass(b, 10000);
    kill_source(a, b);
    DO(b, REMOVE, ONLY("out"));
    fail_over(b);
    assert_int_equal(output(b)->end, 6);
    assert_int_equal(committed_offset(b), 6);
    assert_true(is_listed(b, "behind"));
}

static void test_the_final_sync_waits_for_them_too(void **state)
{
    PAIR;
    start_processor(a, b, 50);
    process_to(a, 6);
    pass(b, 5000);
    DO(b, PAUSE, ONLY("out"));
    process_to(a, 40);
    DO(b, REMOVE, ONLY("out"));
    fail_over(b);
    assert_int_equal(committed_offset(b), 6);
    assert_true(is_listed(b, "behind"));
}

// With no offset at all, auto.offset.reset=latest would skip the whole topic.
static void test_a_waiting_group_starts_at_the_beginning_and_may_move_back(void **state)
{
    PAIR;
    start_processor(a, b, 50);
    DO(b, PAUSE, ONLY("out"));
    process_to(a, 20);
    pass(b, 5000);
    assert_int_equal(committed_offset(b), 0);
    DO(b, RESUME, ONLY("out"));
    pass(b, 5000);
    assert_int_equal(committed_offset(b), 20);
    assert_false(is_listed(b, "behind"));
    DO(b, PAUSE, ONLY("out"));
    process_to(a, 30);
    commit_offset(a, 5);
    pass(b, 5000);
    assert_int_equal(committed_offset(b), 5);
}

static void test_a_waiting_group_does_not_start_in_an_archive(void **state)
{
    PAIR;
    configure(b, OX_MIRROR_CONFIGS_EXCLUDE, "retention.ms");
    start_processor(a, b, 50);
    DO(b, PAUSE, ONLY("out"));
    delete_before(a, 8);
    pass(b, 5000);
    process_to(a, 20);
    pass(b, 5000);
    assert_int_equal(committed_offset(b), 8);
}

// The source shows the offsets of a transaction before it has written all of its markers.
static void test_an_offset_waits_for_the_marker_of_an_open_transaction(void **state)
{
    PAIR;
    start(a, b, 2, 10);
    commit_offset(a, 2);
    pass(b, 5000);
    SEND(a, 1, (&(struct sender){.id = 7, .attributes = OX_KBATCH_TRANSACTIONAL}), "result");
    commit_offset(a, 10);
    pass(b, 10000);
    assert_int_equal(committed_offset(b), 2);
    COMMIT(a, 1, 7);
    pass(b, 5000);
    assert_int_equal(committed_offset(b), 10);
}

// A promotion asks for such a sync, and is refused if a group is behind after it.
static void test_a_change_of_another_mirror_does_not_end_the_wait_for_the_records(void **state)
{
    PAIR;
    start(a, b, 2, 10);
    SEND(a, 1, (&(struct sender){.id = 7, .attributes = OX_KBATCH_TRANSACTIONAL}), "result");
    commit_offset(a, 10);
    OX_CLEANUP(mirror_request_fini)
    struct mirror_request sync = {0};
    rig_op(&b->rig, &sync.op);
    mirror_request(b->kafka.mirrors, &sync, REQUEST_SYNC, &(struct oxk_mirror_record){.mirror_name = "m"});
    pass(b, 200);
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv config = {0};
    ox_kv_add(&config, OX_MIRROR_BOOTSTRAP, a->address);
    struct ox_mirror_change other = {.verb = OX_MIRROR_CREATE, .mirror = "other", .config = &config};
    rig_op(&b->rig, &other.op);
    ox_mirror_change(b->kafka.mirrors, &other);
    assert_err(rig_wait(&b->rig, &other.op), OK);
    COMMIT(a, 1, 7);
    assert_err(rig_wait(&b->rig, &sync.op), OK);
    assert_null(notes_last(&sync.status.groups.lists[OX_MIRROR_GROUPS_BEHIND], "t"));
    assert_int_equal(committed_offset(b), 10);
}

static void test_offsets_advance_although_the_copy_always_lags(void **state)
{
    PAIR;
    start_processor(a, b, 400);
    configure(b, OX_MIRROR_THROTTLE, "500");
    for (int64_t offset = 10; offset <= 400; offset += 10) {
        process_to(a, offset);
        pass(b, 1000);
        assert_true(committed_offset(b) <= output(b)->end);
    }
    assert_in_range(output(b)->end, 100, 350);
    assert_true(committed_offset(b) >= 50);
}

static void test_a_sync_does_not_delay_the_start_of_a_copy(void **state)
{
    PAIR;
    kafka_create_topic(a, "t", 1, NULL);
    fill(a, 10);
    commit_offset(a, 8);
    uint64_t before_ns = ox_now_ns(b->rig.loop);
    DO(b, ADD);
    assert_true(ox_now_ns(b->rig.loop) - before_ns < 500 * OX_MS);
}

// Scenario 76.
static void test_a_local_commit_wins(void **state)
{
    PAIR;
    start(a, b, 1, 100);
    commit_offset(a, 80);
    pass(b, 5000);
    commit_offset(b, 90);
    commit_offset(b, 10);
    kafka_world_crash(b);
    pass(b, 10000);
    assert_int_equal(committed_offset(b), 10);
    assert_true(is_listed(b, "skipped") && !is_listed(b, "conflicting"));
    fail_over(b);
    assert_int_equal(committed_offset(b), 10);
}

static void test_a_group_that_commits_on_both_clusters_is_a_conflict(void **state)
{
    PAIR;
    start(a, b, 1, 100);
    commit_offset(a, 20);
    pass(b, 5000);
    commit_offset(b, 100);
    commit_offset(a, 80);
    kafka_world_crash(b);
    pass(b, 10000);
    assert_true(is_listed(b, "conflicting"));
    assert_int_equal(committed_offset(b), 100);
    commit_offset(b, 80);
    pass(b, 5000);
    assert_false(is_listed(b, "conflicting"));
}

// Stored by release 0.1.0: a copied offset without a note of the source's offset.
static void test_a_group_without_a_noted_offset_conflicts_only_once_the_source_moves(void **state)
{
    PAIR;
    start(a, b, 1, 100);
    commit_offset(b, 90);
    commit_offset(a, 20);
    pass(b, 10000);
    assert_true(is_listed(b, "skipped") && !is_listed(b, "conflicting"));
    commit_offset(a, 30);
    kafka_world_crash(b);
    pass(b, 10000);
    assert_true(is_listed(b, "conflicting"));
    assert_int_equal(committed_offset(b), 90);
}

// Release 0.6.0 sends the rows that have a fallback under another name.
static void test_early_rows_are_stored_with_their_fallback(void **state)
{
    PAIR;
    start(a, b, 1, 10);
    const struct ox_kafka_topic *t = ox_kafka_topic_find(&b->kafka, "t");
    struct ox_peer_call call = {0};
    rig_op(&b->rig, &call.op);
    ox_peer_call_service(&b->rig.shard, &call, ox_kafka_group_log(&b->kafka, "g"), &ox_mirror_import_offsets, &b->kafka,
                         json_pack("{s:{s:[sI]}, s:b, s:[[ssiisii]]}", "topics", "t", ox_kafka_uuid_format(t->id).text,
                                   (json_int_t)t->mirror.run, "lists", true, "earlyRows", "g", "t", 0, 8, "", 8, 3));
    assert_int_equal(rig_wait(&b->rig, &call.op), OX_OK);
    json_auto_t *result = call.result;
    assert_int_equal(json_array_size(json_object_get(result, "behind")), 1);
    assert_int_equal(committed_offset(b), 3);
}

// The copy reaches the results from before the reset, but not those from after it.
static void test_a_reset_at_the_source_cancels_a_waiting_offset(void **state)
{
    PAIR;
    start_processor(a, b, 100);
    DO(b, PAUSE, ONLY("out"));
    process_to(a, 80);
    pass(b, 5000);
    commit_offset(a, 10);
    pass(b, 5000);
    struct sender transactional = {.id = 7, .attributes = OX_KBATCH_TRANSACTIONAL};
    append(a, output(a), OX_FROM_PRODUCER, batch_of(&a->rig, &transactional, "k=result"));
    commit_offset(a, 30);
    DO(b, RESUME, ONLY("out"));
    pass(b, 10000);
    assert_in_range(committed_offset(b), 0, 10);
    assert_true(is_listed(b, "behind"));
}

static void refuse_listing(struct ox_kafka_request *r)
{
    ((struct oxk_list_groups_response *)r->response)->error_code = OX_KAFKA_UNKNOWN_SERVER_ERROR;
    ox_kafka_reply(r);
}

// The source works again, so the sync for "out" replaces the report of the final sync for "t".
static void assert_failure_stays(struct kafka_world *w, const char *cause)
{
    pass(w, 20000);
    json_auto_t *mirror = described(w);
    assert_null(ox_json_text(mirror, "error"));
    assert_null(ox_json_text(json_object_get(mirror, "groups"), "error"));
    assert_int_equal(committed_offset(w), -1);
    OX_JSON_EACH(json_object_get(mirror, "topics"), topic)
        assert_int_equal(strstr(ox_json_text_or(topic, "warning", ""), cause) != NULL, ox_json_text_is(topic, "name", "t"));
}

static void test_a_later_sync_does_not_hide_that_the_final_one_failed(void **state)
{
    PAIR;
    static const struct ox_kafka_handler refusing = {.key = OX_KAFKA_API_LIST_GROUPS, .handle = refuse_listing};
    start_processor(a, b, 10);
    override(a, &refusing);
    commit_offset(a, 7);
    DO(b, REMOVE);
    pass(b, 5000);
    kafka_world_restart(a);
    assert_failure_stays(b, "listing the groups");

    DO(b, ADD, .truncate = true);
    pass(b, 5000);
    DO(b, REMOVE);
    pass(b, 5000);
    assert_int_equal(committed_offset(b), 7);
    json_auto_t *mirror = described(b);
    OX_JSON_EACH(json_object_get(mirror, "topics"), topic)
        assert_null(ox_json_text(topic, "warning"));
}

static void test_a_later_sync_does_not_hide_that_the_final_one_was_skipped(void **state)
{
    PAIR;
    start_processor(a, b, 10);
    kill_source(a, b);
    commit_offset(a, 7);
    DO(b, REMOVE);
    pass(b, 20000);
    ox_sim_net_partition(a->rig.node, b->rig.node, false);
    pass(b, 60000);
    assert_failure_stays(b, "old offsets");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        PAIR_TEST(test_an_offset_waits_for_the_records_that_were_written_before_it),
        PAIR_TEST(test_the_final_sync_waits_for_them_too),
        PAIR_TEST(test_a_waiting_group_does_not_start_in_an_archive),
        PAIR_TEST(test_a_waiting_group_starts_at_the_beginning_and_may_move_back),
        PAIR_TEST(test_an_offset_waits_for_the_marker_of_an_open_transaction),
        PAIR_TEST(test_a_change_of_another_mirror_does_not_end_the_wait_for_the_records),
        PAIR_TEST(test_offsets_advance_although_the_copy_always_lags),
        PAIR_TEST(test_a_sync_does_not_delay_the_start_of_a_copy),
        PAIR_TEST(test_a_local_commit_wins),
        PAIR_TEST(test_a_group_that_commits_on_both_clusters_is_a_conflict),
        PAIR_TEST(test_a_group_without_a_noted_offset_conflicts_only_once_the_source_moves),
        PAIR_TEST(test_early_rows_are_stored_with_their_fallback),
        PAIR_TEST(test_a_reset_at_the_source_cancels_a_waiting_offset),
        PAIR_TEST(test_a_later_sync_does_not_hide_that_the_final_one_failed),
        PAIR_TEST(test_a_later_sync_does_not_hide_that_the_final_one_was_skipped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
