// groups_faults_test.c - consumers that restart and change their protocol, while storage fails and the broker crashes.
//
// No partition may have two owners, and no offset that was acknowledged or fetched may be lost. Once the faults end,
// every partition must get an owner. OX_SEEDS sets the number of runs.
#include <stdio.h>

#include "kafka/groups/rig_test.h"

enum { CONSUMERS = 4, PARTITIONS = 7, TIMEOUT_MS = 1000000, FAULTY_STEPS = 1500, CALM_STEPS = 600 };
enum stage { JOIN, SYNC, BEAT, LEAVE };

struct consumer {
    size_t number;
    char instance[8], id[80];
    bool classic;
    enum stage stage;
    int32_t epoch;
    unsigned owned; // one bit for each partition
    const struct oxk_join_group_response *joined;
    struct ox_kafka_call *call;
    int32_t partition; // of the commit or fetch in flight
    int64_t offset;    // that is being committed, or the least that the fetch may return
};

struct run {
    struct kafka_world w;
    struct ox_random random;
    uint64_t seed;
    bool faulty;
    struct ox_kafka_uuid topic;
    struct consumer consumers[CONSUMERS];
    int64_t sent, durable[PARTITIONS];
};

static bool chance(struct run *r, uint64_t one_in)
{
    return ox_random_below(&r->random, one_in) == 0;
}

static void require(const struct run *r, bool condition, const char *violation)
{
    if (!condition)
        fail_msg("seed %llu: %s", (unsigned long long)r->seed, violation);
}

static void consumer_reset(struct run *r, struct consumer *c)
{
    c->stage = JOIN;
    c->owned = 0;
    c->epoch = 0;
    snprintf(c->id, c->classic ? 1 : sizeof c->id, "m%lld", (long long)++r->sent);
}

static void consumer_own(struct run *r, struct consumer *c, const int32_t *partitions, size_t count)
{
    c->owned = 0;
    for (size_t i = 0; i < count; i++)
        c->owned |= 1U << partitions[i];
    for (size_t i = 0; i < CONSUMERS; i++)
        require(r, i == c->number || !(r->consumers[i].owned & c->owned), "a partition has two owners");
}

// ---- requests

static struct ox_kafka_call *classic_send_sync(struct run *r, const struct consumer *c)
{
    struct oxk_sync_group_request_assignment shares[CONSUMERS];
    size_t count = c->joined->n_members;
    for (size_t m = 0; m < count; m++) {
        struct oxk_consumer_protocol_assignment_topic topic = {"t", (int32_t[PARTITIONS]){0}, 0};
        for (size_t p = (m + (size_t)c->epoch) % count; p < PARTITIONS; p += count)
            topic.partitions[topic.n_partitions++] = (int32_t)p;
        struct oxk_consumer_protocol_assignment assignment = {&topic, .n_assigned_partitions = 1};
        struct ox_buf parts[2] = {ox_buf_static("\0\0", 2)};
        assert_int_equal(ox_kafka_encode(&oxk_consumer_protocol_assignment_type, 0, &assignment, &parts[1]), OX_OK);
        shares[m] = (struct oxk_sync_group_request_assignment){c->joined->members[m].member_id, ox_buf_join(parts, 2)};
        ox_buf_unref(&parts[1]);
    }
    struct oxk_sync_group_request request = {"g", c->epoch, c->id, c->instance, NULL, NULL, shares, count};
    struct ox_kafka_call *call = kafka_send(&r->w, c->number, OX_KAFKA_API_SYNC_GROUP, 5, &request);
    for (size_t m = 0; m < count; m++)
        ox_buf_unref(&shares[m].assignment);
    return call;
}

static struct ox_kafka_call *classic_send(struct run *r, const struct consumer *c)
{
    struct oxk_join_group_request join = {"g", TIMEOUT_MS, TIMEOUT_MS, c->id, .group_instance_id = c->instance};
    struct oxk_heartbeat_request beat = {"g", c->epoch, c->id, c->instance};
    struct oxk_leave_group_request leave = {"g", .member_id = c->id};
    if (c->stage == JOIN)
        return send_join(&r->w, c->number, 9, join);
    if (c->stage == SYNC)
        return classic_send_sync(r, c);
    if (c->stage == BEAT)
        return kafka_send(&r->w, c->number, OX_KAFKA_API_HEARTBEAT, 4, &beat);
    return kafka_send(&r->w, c->number, OX_KAFKA_API_LEAVE_GROUP, 1, &leave);
}

static struct ox_kafka_call *modern_send(struct run *r, const struct consumer *c)
{
    struct oxk_consumer_group_heartbeat_request_topic topic = {r->topic, (int32_t[PARTITIONS]){0}, 0};
    for (int32_t p = 0; p < PARTITIONS; p++)
        if (c->owned >> p & 1)
            topic.partitions[topic.n_partitions++] = p;
    struct oxk_consumer_group_heartbeat_request request = {
        .member_id = c->id,
        .member_epoch = c->stage == LEAVE ? -1 - chance(r, 2) : c->epoch,
        .instance_id = c->instance,
        .rebalance_timeout_ms = TIMEOUT_MS,
        .topic_partitions = &topic,
        .n_topic_partitions = c->owned != 0,
    };
    return send_beat(&r->w, c->number, request);
}

static void consumer_restart(struct run *r, struct consumer *c)
{
    c->classic = chance(r, 1 + r->seed % 3) || (r->seed % 2 && chance(r, 2));
    consumer_reset(r, c);
}

static struct ox_kafka_call *consumer_send(struct run *r, struct consumer *c)
{
    if (r->faulty && c->stage == BEAT && chance(r, 30)) {
        c->stage = LEAVE;
        c->owned = 0;
        if (c->classic && chance(r, 2))
            consumer_restart(r, c);
    }
    c->partition = (int32_t)ox_random_below(&r->random, PARTITIONS);
    if (c->owned >> c->partition & 1 && !chance(r, 4)) {
        c->offset = ++r->sent;
        struct oxk_offset_commit_request_partition partition = {c->partition, .committed_offset = c->offset};
        return send_commit(&r->w, c->number, c->id, c->epoch, "t", partition);
    }
    c->offset = r->durable[c->partition];
    if (chance(r, 4))
        return send_fetch(&r->w, c->number, "t", c->partition, false);
    return c->classic ? classic_send(r, c) : modern_send(r, c);
}

// ---- responses; each function returns the error code

static int16_t receive_join(struct consumer *c, const struct oxk_join_group_response *response)
{
    if (response->error_code)
        return response->error_code;
    snprintf(c->id, sizeof c->id, "%s", response->member_id);
    c->epoch = response->generation_id;
    c->joined = response;
    c->stage = SYNC;
    return OX_KAFKA_NONE;
}

static int16_t receive_sync(struct run *r, struct consumer *c, const struct oxk_sync_group_response *response)
{
    if (response->error_code)
        return response->error_code;
    OX_CLEANUP(ox_arena_fini)
    struct ox_arena arena;
    ox_arena_init(&arena, SIZE_MAX);
    require(r, response->assignment.len > 2, "an assignment is missing");
    struct ox_buf bytes = ox_buf_static(response->assignment.data + 2, response->assignment.len - 2);
    const struct oxk_consumer_protocol_assignment *assignment;
    assert_int_equal(ox_kafka_decode(&oxk_consumer_protocol_assignment_type, 0, &arena, &bytes, &assignment), OX_OK);
    if (assignment->n_assigned_partitions)
        consumer_own(r, c, assignment->assigned_partitions->partitions, assignment->assigned_partitions->n_partitions);
    c->stage = BEAT;
    return OX_KAFKA_NONE;
}

static int16_t receive_beat(struct run *r, struct consumer *c, const struct oxk_consumer_group_heartbeat_response *response)
{
    if (response->error_code || c->stage == LEAVE)
        return response->error_code;
    require(r, response->member_epoch >= c->epoch, "an epoch went back");
    c->epoch = response->member_epoch;
    c->stage = BEAT;
    c->owned = 0;
    if (response->assignment->n_topic_partitions)
        consumer_own(r, c, response->assignment->topic_partitions->partitions,
                     response->assignment->topic_partitions->n_partitions);
    return OX_KAFKA_NONE;
}

static int16_t receive_membership(struct run *r, struct consumer *c, const void *response)
{
    if (!c->classic)
        return receive_beat(r, c, response);
    if (c->stage == JOIN)
        return receive_join(c, response);
    if (c->stage == SYNC)
        return receive_sync(r, c, response);
    if (c->stage == BEAT)
        return ((const struct oxk_heartbeat_response *)response)->error_code;
    return ((const struct oxk_leave_group_response *)response)->error_code;
}

static void receive_offset(struct run *r, const struct consumer *c)
{
    const struct oxk_offset_commit_response *committed = c->call->response;
    const struct oxk_offset_fetch_response *fetched = c->call->response;
    bool commits = c->call->key == OX_KAFKA_API_OFFSET_COMMIT;
    if (commits ? committed->topics->partitions->error_code : fetched->error_code)
        return;
    int64_t offset = commits ? c->offset : OX_MAX(fetched->topics->partitions->committed_offset, 0);
    require(r, offset >= c->offset, "a committed offset was lost");
    r->durable[c->partition] = OX_MAX(r->durable[c->partition], offset);
}

static void consumer_receive(struct run *r, struct consumer *c)
{
    if (c->call->key == OX_KAFKA_API_OFFSET_COMMIT || c->call->key == OX_KAFKA_API_OFFSET_FETCH) {
        receive_offset(r, c);
        return;
    }
    int16_t error = receive_membership(r, c, c->call->response);
    if (error >= OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS && error <= OX_KAFKA_NOT_COORDINATOR)
        return;
    if (c->stage == LEAVE) {
        consumer_restart(r, c);
    } else if (error) { // no session expires here, so no member may be forgotten or fenced
        require(r, error == OX_KAFKA_REBALANCE_IN_PROGRESS || error == OX_KAFKA_ILLEGAL_GENERATION,
                ox_kafka_error_name(error));
        c->stage = JOIN;
        c->owned = 0;
    }
}

// ---- the run

static void run_place_fault(struct rig *rig, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                            struct ox_sim_place_fault *fault)
{
    struct run *r = CONTAINER_OF(rig, struct run, w.rig);
    (void)call, (void)ledger, (void)entry;
    fault->before_ns = ox_random_below(&r->random, 8 * OX_MS);
    fault->err = r->faulty && chance(r, 50) ? OX_E_IO : OX_OK;
    fault->effect = chance(r, 2);
}

static void run_step(struct run *r)
{
    struct consumer *c = &r->consumers[ox_random_below(&r->random, CONSUMERS)];
    ox_sim_run_for(r->w.rig.sim, ox_random_below(&r->random, 4 * OX_MS));
    if (r->faulty && chance(r, 300))
        (chance(r, 3) ? kafka_world_restart : kafka_world_crash)(&r->w);
    if (r->faulty && chance(r, 200) && find_log(&r->w))
        ox_topic_fail(find_log(&r->w)->topic, OX_E_FENCED);
    if (c->call && ox_op_pending(&c->call->op))
        return;
    if (c->call && !c->call->op.err && !(r->faulty && chance(r, 10))) // otherwise the response is lost
        consumer_receive(r, c);
    c->call = consumer_send(r, c);
}

static void run_seed(struct run *r, uint64_t seed)
{
    *r = (struct run){.seed = seed, .faulty = true};
    ox_random_seed(&r->random, seed);
    kafka_world_init(&r->w);
    r->topic = kafka_create_topic(&r->w, "t", PARTITIONS, NULL);
    r->w.settings.groups.initial_delay_ms = 10;
    r->w.settings.groups.session_ms = TIMEOUT_MS;
    r->w.rig.config.resend_ns = 0; // it would delay trimming
    r->w.rig.settings.ledger_entries_max = 20;
    r->w.rig.settings.rollover_ns_min = 0;
    kafka_world_restart(&r->w);
    r->w.rig.on_place = run_place_fault;
    for (size_t i = 0; i < CONSUMERS; i++) {
        r->consumers[i] = (struct consumer){.number = i, .instance = {(char)('a' + i)}};
        consumer_restart(r, &r->consumers[i]);
    }
    for (int step = 0; step < FAULTY_STEPS + CALM_STEPS; step++) {
        r->faulty = step < FAULTY_STEPS;
        run_step(r);
    }
    unsigned owned = 0;
    for (size_t i = 0; i < CONSUMERS; i++) {
        require(r, r->consumers[i].owned != 0, "a consumer has no partition");
        owned |= r->consumers[i].owned;
    }
    for (size_t p = 0; p < PARTITIONS; p++)
        require(r, owned >> p & 1 && r->durable[p] > 0, "a partition is not consumed");
    kafka_world_fini(&r->w);
}

static void test_partitions_have_one_owner_and_offsets_are_never_lost(void **state)
{
    (void)state;
    const char *seeds = getenv("OX_SEEDS");
    OX_CLEANUP(ox_free_ptr)
    struct run *r = ox_malloc(sizeof *r);
    for (uint64_t seed = 1; seed <= (seeds ? strtoull(seeds, NULL, 10) : 18); seed++)
        run_seed(r, seed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_partitions_have_one_owner_and_offsets_are_never_lost)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
