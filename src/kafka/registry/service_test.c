// service_test.c - the registry on a simulated broker: slow and failing storage, crashes, losses and other writers.
#include <string.h>

#include "base/random.h"
#include "kafka/fixture.h"
#include "kafka/registry/registry_int.h"
#include "mledger/salvage.h"
#include "wire/records/offsets.h"

#define PARTITION "persistent://public/default/_schemas-partition-0"
#define LEAP 1000000

struct world {
    struct kafka_world k;
    struct ox_registry *registry;
    struct ox_random random;
    uint64_t delay_ns;        // of each append
    unsigned failure_percent; // of appends
    bool reads_fail;
    size_t foreign_bytes; // of the value that another registry writes
};

static void place_choose(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                         struct ox_sim_place_fault *fault)
{
    struct world *w = r->ctx;
    (void)ledger, (void)entry;
    if (call == OX_SIM_CALL_READ && w->reads_fail)
        fault->err = OX_E_BOOKIES_UNAVAILABLE;
    if (call != OX_SIM_CALL_APPEND)
        return;
    fault->before_ns = fault->after_ns = w->delay_ns / 2;
    if (ox_random_below(&w->random, 100) < w->failure_percent) {
        fault->err = OX_E_IO;
        fault->effect = ox_random_below(&w->random, 2);
    }
}

static int setup(void **state)
{
    struct world *w = *state = ox_malloc(sizeof *w);
    kafka_world_init(&w->k);
    ox_random_seed(&w->random, 1);
    w->k.rig.ctx = w;
    w->k.rig.on_place = place_choose;
    w->registry = ox_registry_new(&w->k.kafka, true);
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;
    kafka_world_fini(&w->k);
    ox_registry_free(w->registry);
    ox_free(w);
    return 0;
}

static void restart(struct world *w, void (*how)(struct kafka_world *), bool port_is_on)
{
    how(&w->k);
    ox_registry_free(w->registry);
    w->registry = ox_registry_new(&w->k.kafka, port_is_on);
}

// ---- requests

static void call_start(struct world *w, struct ox_registry_call *call, const char *method, const char *path, const char *body)
{
    char text[100], *rest = text;
    const char *segments[8];
    struct ox_registry_request request = {.method = method, .segments = segments, .body = body, .body_len = strlen(body)};
    (void)snprintf(text, sizeof text, "%s", path);
    while (rest)
        segments[request.segment_count++] = strsep(&rest, "/");
    rig_op(&w->k.rig, &call->op);
    ox_registry_call(w->registry, call, &request);
}

// The error code negated, or else the answer's number, the length of its list, or its "id".
static int finish(struct world *w, struct ox_registry_call *call)
{
    assert_int_equal(rig_wait(&w->k.rig, &call->op), OX_OK);
    json_auto_t *body = json_loads(ox_str_get(&call->body), JSON_DECODE_ANY, NULL);
    ox_str_fini(&call->body);
    if (call->status != 200)
        return -(int)ox_json_int(body, "error_code");
    return (int)(json_integer_value(body) + (json_int_t)json_array_size(body) + ox_json_int(body, "id"));
}

static int ask(struct world *w, const char *method, const char *path)
{
    struct ox_registry_call call;
    call_start(w, &call, method, path, "");
    return finish(w, &call);
}

static void send_schema(struct world *w, struct ox_registry_call *call, int number)
{
    json_auto_t *body = json_pack(
        "{s:o}", "schema", json_sprintf("{\"type\":\"record\",\"name\":\"r\",\"doc\":\"%d\",\"fields\":[]}", number));
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    ox_json_append(&text, body, 0);
    call_start(w, call, "POST", "subjects/s/versions", text.data);
}

static int add(struct world *w, int number)
{
    struct ox_registry_call call;
    send_schema(w, &call, number);
    return finish(w, &call);
}

// As another registry.
static struct ox_kafka_call *produce_send(struct world *w)
{
    static const char key[] = "{\"keytype\":\"NOOP\",\"magic\":0}";
    struct ox_kbatch header = ox_kbatch_blank(0);
    OX_CLEANUP(ox_str_fini)
    struct ox_str plain = {0};
    uint8_t *value = ox_malloc(w->foreign_bytes + 1);
    ox_krecord_add(&header, &plain,
                   &(struct ox_krecord){
                       .timestamp = 1, .key = {(const uint8_t *)key, strlen(key)}, .value = {value, w->foreign_bytes}});
    ox_free(value);
    struct ox_buf batch = ox_kbatch_build(&header, ox_span_of_str(&plain));
    struct oxk_produce_request_partition partition = {0, {&batch, 1}};
    struct oxk_produce_request_topic topic = {.name = "_schemas", .partition_data = &partition, .n_partition_data = 1};
    struct oxk_produce_request request = {.acks = -1, .timeout_ms = 30000, .topic_data = &topic, .n_topic_data = 1};
    struct ox_kafka_call *call = kafka_send(&w->k, 1, OX_KAFKA_API_PRODUCE, 12, &request);
    ox_buf_unref(&batch);
    return call;
}

static int produce_finish(struct world *w, struct ox_kafka_call *call)
{
    const struct oxk_produce_response *response = kafka_wait(&w->k, call);
    return response->responses[0].partition_responses->error_code;
}

static int produce(struct world *w)
{
    return produce_finish(w, produce_send(w));
}

// ---- tests

static void test_reads_create_nothing_and_restarts_leave_no_gap(void **state)
{
    struct world *w = *state;
    assert_int_equal(ask(w, "GET", "schemas/ids/1"), -40403);
    assert_null(ox_kafka_topic_find(&w->k.kafka, "_schemas"));
    assert_int_equal(add(w, 1), 1);
    restart(w, kafka_world_restart, true);
    assert_int_equal(add(w, 2), 2);
    restart(w, kafka_world_crash, false);
    assert_int_equal(add(w, 3), 3);
}

static void test_fifty_registrations_share_slow_writes(void **state)
{
    struct world *w = *state;
    struct ox_registry_call calls[50];
    uint64_t ids = 0, start = ox_sim_now(w->k.rig.sim);
    w->delay_ns = 300 * OX_MS;
    for (int i = 0; i < 50; i++)
        send_schema(w, &calls[i], i);
    for (int i = 0; i < 50; i++) {
        int id = finish(w, &calls[i]);
        assert_in_range(id, 1, 50);
        ids |= UINT64_C(1) << id;
    }
    assert_int_equal(__builtin_popcountll(ids), 50);
    assert_in_range(ox_sim_now(w->k.rig.sim) - start, 300 * OX_MS, 2 * OX_SEC);
}

static void test_no_answer_shows_a_write_before_it_is_durable(void **state)
{
    struct world *w = *state;
    struct ox_registry_call calls[4];
    assert_int_equal(add(w, 1), 1);
    w->delay_ns = 10 * OX_SEC;
    send_schema(w, &calls[0], 2);
    rig_settle(&w->k.rig);
    send_schema(w, &calls[1], 2);
    call_start(w, &calls[2], "GET", "schemas/ids/2", "");
    call_start(w, &calls[3], "GET", "subjects/s/versions/latest", "");
    assert_true(ask(w, "GET", "schemas/ids/1") >= 0);
    rig_settle(&w->k.rig);
    for (size_t i = 0; i < OX_COUNT(calls); i++)
        assert_true(ox_op_pending(&calls[i].op));
    for (size_t i = 0; i < OX_COUNT(calls); i++)
        assert_true(finish(w, &calls[i]) >= 0);
}

static void test_acknowledged_ids_survive_failures_and_crashes(void **state)
{
    enum { SEEDS = 30, CALLS = 6 };
    struct world *w = *state;
    int ids[SEEDS * CALLS], acknowledged = 0;
    for (int seed = 0; seed < SEEDS; seed++) {
        struct ox_registry_call calls[CALLS];
        ox_random_seed(&w->random, (uint64_t)seed);
        w->failure_percent = 20;
        w->delay_ns = ox_random_below(&w->random, 50 * OX_MS);
        for (int i = 0; i < CALLS; i++) {
            send_schema(w, &calls[i], seed * CALLS + i);
            ox_sim_run_for(w->k.rig.sim, ox_random_below(&w->random, (uint64_t)(1 + seed) * OX_MS));
        }
        if (seed % 3)
            restart(w, seed % 3 == 1 ? kafka_world_crash : kafka_world_restart, true);
        for (int i = 0; i < CALLS; i++)
            ids[seed * CALLS + i] = finish(w, &calls[i]);
    }
    w->failure_percent = 0;
    restart(w, kafka_world_crash, true);
    bool taken[SEEDS * CALLS + 1] = {0};
    for (int i = 0; i < SEEDS * CALLS; i++) {
        int id = add(w, i);
        assert_in_range(id, 1, SEEDS * CALLS);
        assert_true(!taken[id] && (ids[i] == id || ids[i] == -REGISTRY_UNAVAILABLE));
        taken[id] = true;
        acknowledged += ids[i] == id;
    }
    assert_in_range(acknowledged, SEEDS * CALLS / 3, SEEDS * CALLS - 1);
}

static void test_a_repeated_deletion_deletes_one_version(void **state)
{
    struct world *w = *state;
    for (int i = 1; i <= 20; i++)
        assert_int_equal(add(w, i), i);
    w->failure_percent = 50;
    for (int i = 20; i > 1; i--)
        assert_int_equal(ask(w, "DELETE", "subjects/s/versions/latest"), i);
    assert_int_equal(ask(w, "GET", "subjects/s/versions"), 1);
}

static void test_a_failed_replay_serves_nothing(void **state)
{
    struct world *w = *state;
    assert_int_equal(add(w, 1), 1);
    restart(w, kafka_world_restart, false);
    ox_topic_put(rig_topic(&w->k.rig, PARTITION));
    w->reads_fail = true;
    assert_int_equal(ask(w, "GET", "schemas/ids/1"), -REGISTRY_UNAVAILABLE);
    assert_int_equal(add(w, 2), -REGISTRY_UNAVAILABLE);
    w->reads_fail = false;
    ox_sim_run_for(w->k.rig.sim, 5 * OX_SEC);
    assert_int_equal(add(w, 2), 2);
}

static void test_a_look_up_does_not_wait_for_checks(void **state)
{
    struct world *w = *state;
    struct ox_registry_call checks[200], look_up;
    assert_int_equal(add(w, 1), 1);
    for (size_t i = 0; i < OX_COUNT(checks); i++)
        call_start(w, &checks[i], "POST", "compatibility/subjects/s/versions", "{\"schema\":\"[]\"}");
    call_start(w, &look_up, "POST", "oxbow/decode/1", "{\"records\":[]}");
    assert_int_equal(finish(w, &look_up), 0);
    assert_true(ox_op_pending(&checks[OX_COUNT(checks) / 2].op));
    for (size_t i = 0; i < OX_COUNT(checks); i++)
        assert_int_equal(finish(w, &checks[i]), 0);
}

static void test_a_look_up_does_not_wait_for_records(void **state)
{
    struct world *w = *state;
    struct ox_registry_call encodes[200], look_up;
    assert_int_equal(add(w, 1), 1);
    for (size_t count = 20; count <= OX_COUNT(encodes); count *= 10) {
        OX_CLEANUP(ox_free_ptr)
        char *spaced = ox_asprintf(
            "{\"schema\": "
            "\"{%*s\\\"type\\\":\\\"record\\\",\\\"name\\\":\\\"r\\\",\\\"doc\\\":\\\"1\\\",\\\"fields\\\":[]}\"}",
            (int)count, "");
        for (size_t i = 0; i < count; i++)
            call_start(w, &encodes[i], "POST", "oxbow/encode/1", "{\"json\":\"{}\"}");
        call_start(w, &look_up, "POST", "subjects/s", spaced);
        assert_int_equal(finish(w, &look_up), 1);
        assert_true(ox_op_pending(&encodes[15].op));
        for (size_t i = 0; i < count; i++)
            assert_int_equal(finish(w, &encodes[i]), 0);
    }
}

static void test_a_full_queue_refuses(void **state)
{
    enum { QUEUE = 1024, CALLS = QUEUE + 10 };
    struct world *w = *state;
    struct ox_registry_call *calls = ox_calloc(CALLS, sizeof *calls);
    int refused = 0;
    assert_int_equal(add(w, CALLS), 1);
    for (int i = 0; i < CALLS; i++)
        send_schema(w, &calls[i], 0);
    for (int i = 0; i < CALLS; i++)
        refused += finish(w, &calls[i]) == -REGISTRY_UNAVAILABLE;
    assert_int_equal(refused, CALLS - QUEUE);
    ox_free(calls);
}

static void test_a_log_of_several_reads_is_replayed(void **state)
{
    struct world *w = *state;
    restart(w, kafka_world_restart, false);
    w->foreign_bytes = 900000;
    for (int i = 0; i < 7; i++) {
        assert_true(add(w, i) > 0);
        assert_int_equal(produce(w), OX_KAFKA_NONE);
        assert_int_equal(ask(w, "POST", "oxbow/take-over"), 0);
    }
    restart(w, kafka_world_crash, true);
    assert_int_equal(ask(w, "GET", "subjects/s/versions"), 7);
}

// Loses the log's last entry, or else its whole open ledger.
static void lose_end(struct world *w, bool whole)
{
    struct ox_pos last = ox_topic_find(&w->k.rig.shard, PARTITION)->ml->last;
    struct ox_gap gap = {last.ledger, last.entry, last.entry};
    struct ox_ml_loss loss = {
        .where = {0, last.ledger, last.ledger}, .ranges = {&gap, !whole}, .open = whole, .entries = -whole};
    struct ox_ml_give_up request = {.log = "public/default/persistent/_schemas-partition-0",
                                    .losses = &loss,
                                    .count = 1,
                                    .count_offsets = ox_kentry_count_offsets};
    ox_sim_store_damage(w->k.rig.store, last.ledger, whole ? -1 : last.entry);
    restart(w, kafka_world_crash, true);
    rig_op(&w->k.rig, &request.op);
    ox_ml_give_up(&w->k.rig.factory, &request);
    assert_int_equal(rig_wait(&w->k.rig, &request.op), OX_OK);
    assert_int_equal(loss.outcome, OX_OK);
}

static void test_ids_leap_over_a_lost_end(void **state)
{
    struct world *w = *state;
    assert_int_equal(add(w, 1), 1);
    lose_end(w, true);
    int second = add(w, 2);
    assert_true(second > LEAP);
    assert_int_equal(add(w, 3), second + 1);
    lose_end(w, false);
    assert_true(add(w, 4) > second + LEAP);
    assert_int_equal(add(w, 2), second);
}

static void test_producers_are_refused_only_while_we_write_with_the_port_on(void **state)
{
    struct world *w = *state;
    assert_int_equal(add(w, 1), 1);
    assert_int_equal(produce(w), OX_KAFKA_POLICY_VIOLATION);
    restart(w, kafka_world_crash, true);
    assert_int_equal(produce(w), OX_KAFKA_POLICY_VIOLATION);
    restart(w, kafka_world_restart, false);
    assert_int_equal(produce(w), OX_KAFKA_NONE);
    restart(w, kafka_world_restart, true);
    assert_int_equal(produce(w), OX_KAFKA_NONE);
    assert_int_equal(add(w, 1), 1);
    assert_int_equal(add(w, 2), -REGISTRY_REFUSED);
    assert_int_equal(ask(w, "POST", "oxbow/take-over"), 0);
    assert_int_equal(produce(w), OX_KAFKA_POLICY_VIOLATION);
    assert_true(add(w, 2) > LEAP);
}

static void test_a_foreign_write_in_flight_wins(void **state)
{
    struct world *w = *state;
    kafka_create_topic(&w->k, "_schemas", 1, "cleanup.policy", "compact", NULL);
    w->delay_ns = 4 * OX_SEC;
    struct ox_kafka_call *call = produce_send(w);
    rig_settle(&w->k.rig);
    assert_int_equal(add(w, 1), -REGISTRY_REFUSED);
    assert_int_equal(produce_finish(w, call), OX_KAFKA_NONE);
}

static void test_a_replaced_owner_does_not_say_absent(void **state)
{
    struct world *w = *state;
    struct rig other;
    w->k.rig.meta->session_timeout_ms = 30000;
    assert_int_equal(add(w, 1), 1);
    assert_int_equal(ask(w, "GET", "schemas/ids/2"), -40403);
    rig_join(&other, &w->k.rig, "other");
    ox_topic_put(rig_topic(&other, PARTITION));
    struct ox_registry_call call;
    call_start(w, &call, "GET", "schemas/ids/2", "");
    rig_settle(&w->k.rig);
    assert_true(ox_op_pending(&call.op));
    rig_fini(&other);
    (void)finish(w, &call);
}

static void test_a_guest_names_the_remedy(void **state)
{
    struct world *w = *state;
    struct ox_registry_call call;
    w->k.rig.shard.owners.guest = true;
    call_start(w, &call, "GET", "subjects", "");
    assert_non_null(strstr(call.body.data, "oxbowctl pulsar finish"));
    assert_int_equal(finish(w, &call), -REGISTRY_UNAVAILABLE);
    w->k.rig.shard.owners.guest = false;
}

// Only a broker with embedded metadata has a file, and it names the same one at each start.
static void restart_after(struct world *w, uint64_t written_ms, uint64_t pause_ms)
{
    restart(w, kafka_world_crash, true);
    w->registry->file = (struct ox_registry_file){
        .id = 1, .written_ms = written_ms, .changed_ms = written_ms, .opened_ms = written_ms + pause_ms};
}

static void test_a_long_stop_may_be_a_rollback_to_a_snapshot(void **state)
{
    struct world *w = *state;
    restart_after(w, 1, 3600000);
    assert_int_equal(add(w, 1), 1);
    restart_after(w, 4000000, 70000);
    assert_int_equal(add(w, 2), 2);
    restart_after(w, 5000000, 3600000);
    assert_int_equal(add(w, 3), 3 + 1000 + 3600);
    assert_int_equal(add(w, 4), 4 + 1000 + 3600);
}

static void test_leaps_differ_by_the_time_and_stay_within_31_bits(void **state)
{
    (void)state;
    assert_int_equal(history_leap(7, 61000) - history_leap(7, 1000), 6000);
    int leaps = 0;
    for (int32_t id = 0; id < INT32_MAX; leaps++) {
        int32_t next = history_leap(id, (uint64_t)leaps * 987654321);
        assert_true(next - id >= 10000);
        id = next;
    }
    assert_true(leaps > 700);
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_reads_create_nothing_and_restarts_leave_no_gap),
        TEST(test_fifty_registrations_share_slow_writes),
        TEST(test_no_answer_shows_a_write_before_it_is_durable),
        TEST(test_acknowledged_ids_survive_failures_and_crashes),
        TEST(test_a_repeated_deletion_deletes_one_version),
        TEST(test_a_failed_replay_serves_nothing),
        TEST(test_a_look_up_does_not_wait_for_checks),
        TEST(test_a_look_up_does_not_wait_for_records),
        TEST(test_a_full_queue_refuses),
        TEST(test_a_log_of_several_reads_is_replayed),
        TEST(test_ids_leap_over_a_lost_end),
        TEST(test_producers_are_refused_only_while_we_write_with_the_port_on),
        TEST(test_a_foreign_write_in_flight_wins),
        TEST(test_a_replaced_owner_does_not_say_absent),
        TEST(test_a_guest_names_the_remedy),
        TEST(test_a_long_stop_may_be_a_rollback_to_a_snapshot),
        TEST(test_leaps_differ_by_the_time_and_stay_within_31_bits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
