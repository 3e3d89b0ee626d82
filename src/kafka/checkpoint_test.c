// checkpoint_test.c - what a broker has in memory is written to the new bookie cluster when the old one has died.
#include "broker/fixture.h"
#include "broker/format/policy_event.h"
#include "broker/policy/topic_policies.h"
#include "broker/producer/dedup.h"
#include "kafka/log/extension.h"
#include "kafka/log/partition.h"
#include "kafka/state/state_log.h"
#include "mledger/loss.h"
#include "mledger/places.h"
#include "wire/message_build.h"

#define EVENTS "persistent://public/default/" POLICY_EVENTS_LOCAL

enum { OLD, NEW };

struct world {
    struct rig rig;
    struct ox_sim_store *store;        // of the new cluster
    struct ox_sim_place_faults faults; // likewise
    bool dead[2];
    bool fails_reads; // of the old cluster
};

static void old_fault(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                      struct ox_sim_place_fault *fault)
{
    const struct world *w = CONTAINER_OF(r, struct world, rig);
    (void)ledger, (void)entry;
    if (w->dead[OLD] || (w->fails_reads && call == OX_SIM_CALL_READ))
        fault->err = OX_E_BOOKIES_UNAVAILABLE;
}

static void new_fault(struct ox_sim_place_faults *f, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                      struct ox_sim_place_fault *fault)
{
    (void)call, (void)ledger, (void)entry;
    if (CONTAINER_OF(f, struct world, faults)->dead[NEW])
        fault->err = OX_E_BOOKIES_UNAVAILABLE;
}

// A fresh process that knows both clusters.
static void world_crash(struct world *w, uint32_t active)
{
    struct rig *r = &w->rig;
    rig_crash(r);
    assert_int_equal(ox_router_add(&r->router, ox_sim_place_new(r->loop, w->store, "new", &w->faults)), NEW);
    ox_router_activate(&r->router, active);
}

static void world_init_with(struct world *w, bool bookies)
{
    *w = (struct world){.store = ox_sim_store_new(2), .faults.choose = new_fault};
    rig_init_with(&w->rig, &ox_kafka_log_extension);
    if (bookies) {
        ox_sim_store_share(w->rig.store);
        ox_sim_store_share(w->store);
    }
    w->rig.settings.stamps = true;
    w->rig.on_place = old_fault;
    world_crash(w, OLD);
}

static void world_init(struct world *w)
{
    world_init_with(w, true);
}

static void world_fini(struct world *w)
{
    rig_fini(&w->rig);
    ox_sim_store_free(w->store);
}

// Returns in the very moment in which the stage WRITES_MOVED would end.
static void world_switch(struct world *w, uint32_t to)
{
    struct rig *r = &w->rig;
    struct ox_ml_left left = {.logs = 1};
    ox_router_activate(&r->router, to);
    ox_ml_follow(&r->factory);
    for (unsigned i = 0; left.logs + left.cursors > 0; i++) {
        assert_true(i < 600000);
        ox_sim_run_for(r->sim, OX_MS / 10);
        ox_ml_follow_left(&r->factory, &left);
    }
}

// The active cluster dies, the operator switches, and the broker is killed.
static void world_flee(struct world *w, uint32_t to)
{
    w->dead[!to] = true;
    w->dead[to] = false;
    world_switch(w, to);
    world_crash(w, to);
}

static void unload(struct rig *r, const char *full_name)
{
    struct ox_op op;
    rig_op(r, &op);
    ox_topic_unload(&r->shard, &op, full_name);
    (void)!rig_wait(r, &op);
}

// ---- topic policies

static enum ox_err set_ttl(struct ox_topic_policies_update *u, json_t *policies)
{
    json_object_set_new(policies, "messageTTLInSeconds", json_integer(*(int *)u->ctx));
    return OX_OK;
}

// A ttl of 0 removes the policies.
static void update(struct rig *r, const char *topic, int ttl)
{
    struct ox_topic_name name;
    struct ox_topic_policies_update u = {.change = ttl ? set_ttl : NULL, .ctx = &ttl};
    assert_int_equal(ox_topic_name_parse(&name, topic), OX_OK);
    rig_op(r, &u.op);
    ox_topic_policies_update(&r->shard, &u, &name);
    ox_topic_name_fini(&name);
    assert_int_equal(rig_wait(r, &u.op), OX_OK);
}

static void expect_ttl(struct rig *r, const char *topic, int ttl)
{
    struct ox_topic *t = rig_topic(r, topic);
    assert_int_equal(t->policies.ttl_s, ttl);
    ox_topic_put(t);
}

static void test_policies_outlive_the_old_cluster(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    update(&w.rig, "t", 777);
    update(&w.rig, "gone", 5);
    update(&w.rig, "gone", 0);
    world_flee(&w, NEW);
    expect_ttl(&w.rig, "t", 777);
    expect_ttl(&w.rig, "gone", 0);
    expect_ttl(&w.rig, "fresh", 0);
    update(&w.rig, "fresh", 5);
    world_crash(&w, NEW);
    expect_ttl(&w.rig, "fresh", 5);
    world_fini(&w);
}

static void test_policies_outlive_the_new_cluster_after_a_rollback(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    update(&w.rig, "t", 1);
    world_switch(&w, NEW);
    update(&w.rig, "t", 777);
    world_flee(&w, OLD);
    expect_ttl(&w.rig, "t", 777);
    world_fini(&w);
}

static void test_many_policies_and_none_outlive_the_old_cluster(void **state)
{
    (void)state;
    for (int count = 0; count <= 300; count += 300) {
        struct world w;
        char name[16];
        world_init(&w);
        update(&w.rig, "gone", 5);
        update(&w.rig, "gone", 0);
        for (int i = 1; i <= count; i++) {
            snprintf(name, sizeof name, "t%d", i);
            update(&w.rig, name, i);
        }
        world_flee(&w, NEW);
        expect_ttl(&w.rig, "gone", 0);
        world_crash(&w, NEW);
        for (int i = 1; i <= count; i++) {
            snprintf(name, sizeof name, "t%d", i);
            expect_ttl(&w.rig, name, i);
        }
        world_fini(&w);
    }
}

// The last ledger of the log is in the dead cluster, and nobody has it open.
static void test_policies_outlive_the_old_cluster_if_their_log_is_not_loaded(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    update(&w.rig, "t", 777);
    expect_ttl(&w.rig, "t", 777);
    unload(&w.rig, EVENTS);
    world_flee(&w, NEW);
    expect_ttl(&w.rig, "t", 777);
    world_fini(&w);
}

// The old cluster dies between the append of an event and its reading.
static void test_policies_that_lack_an_event_do_not_end_their_log(void **state)
{
    (void)state;
    struct world w;
    struct ox_buf entry;
    world_init(&w);
    update(&w.rig, "t", 5);
    struct ox_topic *t = rig_topic(&w.rig, "t"), *events = rig_topic(&w.rig, EVENTS);
    assert_int_equal(policy_event_build(&t->name, NULL, &(struct policy_event_from){.producer = "p"}, &entry), OX_OK);
    struct ox_ml_append append = {.messages = 1, .body = entry};
    w.fails_reads = true;
    ox_cache_limit(&w.rig.factory.cache, 0);
    rig_op(&w.rig, &append.op);
    ox_mledger_append(events->ml, &append);
    assert_int_equal(rig_wait(&w.rig, &append.op), OX_OK);
    rig_settle(&w.rig);
    ox_buf_unref(&entry);
    ox_topic_put(t);
    ox_topic_put(events);
    unload(&w.rig, EVENTS);
    world_flee(&w, NEW);
    assert_int_equal(rig_topic_err(&w.rig, "t", true), OX_E_BOOKIES_UNAVAILABLE);
    w.dead[OLD] = w.fails_reads = false;
    expect_ttl(&w.rig, "t", 0);
    world_fini(&w);
}

static void test_policies_that_are_read_after_a_switch_are_written_again(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    update(&w.rig, "t", 777);
    world_crash(&w, NEW);
    expect_ttl(&w.rig, "t", 777);
    rig_settle(&w.rig);
    w.dead[OLD] = true;
    world_crash(&w, NEW);
    expect_ttl(&w.rig, "t", 777);
    world_fini(&w);
}

static void test_the_policy_log_closes_at_any_step_of_its_checkpoint(void **state)
{
    (void)state;
    struct ox_ml_left left = {.logs = 1};
    for (unsigned steps = 0; left.logs > 0; steps++) {
        struct world w;
        struct ox_op op;
        world_init(&w);
        update(&w.rig, "t", 777);
        ox_router_activate(&w.rig.router, NEW);
        ox_ml_follow(&w.rig.factory);
        for (unsigned i = 0; i < steps; i++)
            assert_true(ox_sim_step(w.rig.sim));
        ox_ml_follow_left(&w.rig.factory, &left);
        rig_op(&w.rig, &op);
        ox_topic_unload(&w.rig.shard, &op, EVENTS);
        ox_sim_run_for(w.rig.sim, 10 * OX_SEC);
        assert_false(ox_op_pending(&op));
        expect_ttl(&w.rig, "t", 777);
        world_fini(&w);
    }
}

static void test_earlier_events_fill_a_gap_in_the_checkpoint_if_they_can_be_read(void **state)
{
    (void)state;
    struct world w;
    struct ox_ml_property property;
    char gap[64];
    world_init(&w);
    update(&w.rig, "t", 777);
    world_switch(&w, NEW);
    struct ox_topic *events = rig_topic(&w.rig, EVENTS);
    snprintf(gap, sizeof gap, "%lld:1:1", (long long)events->ml->last.ledger);
    rig_op(&w.rig, &property.op);
    ox_mledger_set_property(events->ml, &property, OX_PROPERTY_LOST, gap);
    assert_int_equal(rig_wait(&w.rig, &property.op), OX_OK);
    ox_topic_put(events);
    update(&w.rig, "later", 5);
    world_crash(&w, NEW);
    expect_ttl(&w.rig, "t", 777);
    w.dead[OLD] = true;
    world_crash(&w, NEW);
    struct ox_topic *t = rig_topic(&w.rig, "later");
    assert_true(t->policies.ttl_s == 5 && scope_in_doubt(t));
    ox_topic_put(t);
    world_fini(&w);
}

static void test_policies_in_nobodys_memory_are_not_guessed(void **state)
{
    (void)state;
    struct world w;
    struct ox_topic_name name;
    struct ox_topic_get get = {.create = true};
    world_init(&w);
    update(&w.rig, "t", 777);
    world_crash(&w, OLD);
    world_flee(&w, NEW);
    assert_int_equal(ox_topic_name_parse(&name, "t"), OX_OK);
    rig_op(&w.rig, &get.op);
    ox_topic_get(&w.rig.shard, &get, &name);
    ox_topic_name_fini(&name);
    assert_int_equal(rig_wait(&w.rig, &get.op), OX_E_BOOKIES_UNAVAILABLE);
    assert_non_null(get.why);
    assert_non_null(strstr(get.why, POLICY_EVENTS_LOCAL));
    w.dead[OLD] = false;
    expect_ttl(&w.rig, "t", 777);
    world_fini(&w);
}

static void test_an_undecodable_event_still_suspends_deletion_after_a_checkpoint(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    struct ox_topic *t = rig_topic(&w.rig, "t"), *events = rig_topic(&w.rig, EVENTS);
    Oxpb__MessageMetadata meta = OXPB__MESSAGE_METADATA__INIT;
    meta.producer_name = meta.partition_key = t->name.full;
    struct ox_buf entry = ox_entry_build(&meta, "no event", 8);
    struct ox_ml_append append = {.messages = 1, .body = entry};
    rig_op(&w.rig, &append.op);
    ox_mledger_append(events->ml, &append);
    assert_int_equal(rig_wait(&w.rig, &append.op), OX_OK);
    ox_buf_unref(&entry);
    ox_topic_put(t);
    ox_topic_put(events);
    update(&w.rig, "other", 5);
    world_flee(&w, NEW);
    t = rig_topic(&w.rig, "t");
    assert_true(scope_in_doubt(t));
    ox_topic_put(t);
    world_fini(&w);
}

// ---- state logs

static void number_apply(struct ox_state_log *log, const void *record)
{
    *(int32_t *)log->state = ((const struct oxk_group_record *)record)->epoch;
}

static void number_init(struct ox_state_log *log)
{
    log->state = ox_malloc(sizeof(int32_t));
}

static void number_snapshot(struct ox_state_log *log)
{
    ox_state_write(log, 0, &(struct oxk_group_record){.epoch = *(int32_t *)log->state});
}

static void number_idle(struct ox_state_log *log)
{
    (void)log;
}

static void number_fini(struct ox_state_log *log)
{
    ox_free(log->state);
}

static const struct ox_state_record number_records[] = {{&oxk_group_record_type, 0, number_apply}};
static const struct ox_state_machine number_machine = {
    "public/default/__number", number_records, 1, number_init, number_idle, number_snapshot, number_idle, number_fini};

// Loads the state, compares it and replaces it.
static void number_change(struct rig *r, struct ox_state_logs *logs, int32_t from, int32_t to)
{
    struct ox_state_get get = {0};
    struct ox_op op;
    ox_state_logs_init(logs, &r->shard, &number_machine);
    rig_op(r, &get.op);
    ox_state_get(logs, &get, 3);
    assert_int_equal(rig_wait(r, &get.op), OX_OK);
    assert_int_equal(*(int32_t *)get.log->state, from);
    ox_state_change(get.log, 0, &(struct oxk_group_record){.epoch = to});
    rig_op(r, &op);
    ox_state_sync(get.log, &op);
    assert_int_equal(rig_wait(r, &op), OX_OK);
    ox_topic_put(get.log->topic);
    rig_settle(r);
}

static void test_an_idle_state_log_outlives_the_old_cluster_and_then_the_new_one(void **state)
{
    (void)state;
    struct world w;
    struct ox_state_logs logs[3];
    world_init(&w);
    number_change(&w.rig, &logs[0], 0, 41);
    world_flee(&w, NEW);
    number_change(&w.rig, &logs[1], 41, 42);
    world_flee(&w, OLD);
    number_change(&w.rig, &logs[2], 42, 43);
    world_fini(&w);
    for (size_t i = 0; i < OX_COUNT(logs); i++)
        ox_state_logs_fini(&logs[i]);
}

static bool is_old(void *ctx, uint32_t place)
{
    (void)ctx;
    return place == OLD;
}

// The broker is killed too, so no state is left in memory.
static void test_a_state_log_returns_to_the_switch_if_the_new_cluster_is_given_up(void **state)
{
    (void)state;
    struct world w;
    struct ox_state_logs logs[3];
    world_init(&w);
    w.rig.factory.is_rollback_place = is_old;
    number_change(&w.rig, &logs[0], 0, 41);
    world_switch(&w, NEW);
    ox_sim_run_for(w.rig.sim, 600 * OX_SEC);
    const struct ox_mledger *ml = ox_state_find(&logs[0], 3)->topic->ml;
    struct ox_ml_loss loss = {.where = ml->ledgers[ml->ledger_count - 1]->where, .open = true, .entries = -1};
    char *name = ox_strdup(ml->name);
    struct ox_ml_give_up give_up = {.log = name, .losses = &loss, .count = 1};
    w.dead[NEW] = true;
    world_crash(&w, OLD);
    rig_op(&w.rig, &give_up.op);
    ox_ml_give_up(&w.rig.factory, &give_up);
    assert_true(rig_wait(&w.rig, &give_up.op) == OX_OK && loss.outcome == OX_OK);
    number_change(&w.rig, &logs[1], 41, 42);
    ox_sim_run_for(w.rig.sim, 600 * OX_SEC);
    world_crash(&w, OLD);
    number_change(&w.rig, &logs[2], 42, 43);
    world_fini(&w);
    for (size_t i = 0; i < OX_COUNT(logs); i++)
        ox_state_logs_fini(&logs[i]);
    ox_free(name);
}

// The snapshot of the switch is lost with the new cluster.
static void test_a_rollback_keeps_a_state_log_until_its_next_snapshot(void **state)
{
    (void)state;
    struct world w;
    struct ox_state_logs logs;
    world_init(&w);
    w.rig.factory.is_rollback_place = is_old;
    number_change(&w.rig, &logs, 0, 41);
    world_switch(&w, NEW);
    rig_settle(&w.rig);
    struct ox_mledger *ml = ox_state_find(&logs, 3)->topic->ml;
    int64_t first = ml->ledgers[0]->where.id;
    ox_sim_run_for(w.rig.sim, 600 * OX_SEC);
    w.dead[NEW] = true;
    ox_router_activate(&w.rig.router, OLD);
    ox_mledger_trim(ml);
    ox_sim_run_for(w.rig.sim, OX_SEC);
    assert_int_equal(ml->ledgers[0]->where.id, first);
    world_switch(&w, OLD);
    ox_sim_run_for(w.rig.sim, 600 * OX_SEC);
    assert_true(ml->ledgers[0]->where.id > first);
    world_fini(&w);
    ox_state_logs_fini(&logs);
}

static void test_policies_and_state_logs_outlive_an_embedded_store(void **state)
{
    (void)state;
    struct world w;
    struct ox_state_logs logs[2];
    world_init_with(&w, false);
    update(&w.rig, "t", 777);
    number_change(&w.rig, &logs[0], 0, 41);
    world_flee(&w, NEW);
    number_change(&w.rig, &logs[1], 41, 42);
    expect_ttl(&w.rig, "t", 777);
    world_fini(&w);
    for (size_t i = 0; i < OX_COUNT(logs); i++)
        ox_state_logs_fini(&logs[i]);
}

// ---- deduplication and Kafka's offsets

static void send_three(struct rig *r, struct rig_producer *p, struct ox_topic *t)
{
    rig_policies(r, "{\"retention_policies\":{\"retentionTimeInMinutes\":-1,\"retentionSizeInMB\":-1}}");
    assert_int_equal(rig_produce(r, p, t, "p", false), OX_OK);
    for (uint64_t i = 0; i < 3; i++)
        rig_send(p, i, "m");
    rig_settle(r);
    assert_int_equal(p->receipt_count, 3);
}

static void test_sequence_ids_outlive_the_old_cluster(void **state)
{
    (void)state;
    struct world w;
    struct rig_producer before, after;
    world_init(&w);
    rig_policies(&w.rig, "{\"deduplicationEnabled\":true}");
    struct ox_topic *t = rig_topic(&w.rig, "t");
    send_three(&w.rig, &before, t);
    ox_topic_put(t);
    world_flee(&w, NEW);
    t = rig_topic(&w.rig, "t");
    uint64_t entries = t->ml->total_entries;
    send_three(&w.rig, &after, t);
    assert_int_equal(t->ml->total_entries, entries);
    ox_topic_put(t);
    world_fini(&w);
}

static struct ox_partition *partition_get(struct rig *r)
{
    struct ox_topic_name name;
    struct ox_partition_get get;
    assert_int_equal(ox_topic_name_parse(&name, "t"), OX_OK);
    rig_op(r, &get.op);
    ox_partition_get(&r->shard, &get, &name, true);
    ox_topic_name_fini(&name);
    assert_int_equal(rig_wait(r, &get.op), OX_OK);
    return get.partition;
}

static void test_kafka_offsets_outlive_the_old_cluster(void **state)
{
    (void)state;
    struct world w;
    struct rig_producer p;
    world_init(&w);
    struct ox_partition *partition = partition_get(&w.rig);
    send_three(&w.rig, &p, partition->topic);
    ox_topic_put(partition->topic);
    world_flee(&w, NEW);
    partition = partition_get(&w.rig);
    assert_int_equal(partition->end, 3);
    ox_topic_put(partition->topic);
    world_fini(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_policies_outlive_the_old_cluster),
        cmocka_unit_test(test_policies_outlive_the_new_cluster_after_a_rollback),
        cmocka_unit_test(test_many_policies_and_none_outlive_the_old_cluster),
        cmocka_unit_test(test_policies_outlive_the_old_cluster_if_their_log_is_not_loaded),
        cmocka_unit_test(test_policies_that_lack_an_event_do_not_end_their_log),
        cmocka_unit_test(test_policies_that_are_read_after_a_switch_are_written_again),
        cmocka_unit_test(test_the_policy_log_closes_at_any_step_of_its_checkpoint),
        cmocka_unit_test(test_earlier_events_fill_a_gap_in_the_checkpoint_if_they_can_be_read),
        cmocka_unit_test(test_policies_in_nobodys_memory_are_not_guessed),
        cmocka_unit_test(test_an_undecodable_event_still_suspends_deletion_after_a_checkpoint),
        cmocka_unit_test(test_a_state_log_returns_to_the_switch_if_the_new_cluster_is_given_up),
        cmocka_unit_test(test_an_idle_state_log_outlives_the_old_cluster_and_then_the_new_one),
        cmocka_unit_test(test_a_rollback_keeps_a_state_log_until_its_next_snapshot),
        cmocka_unit_test(test_policies_and_state_logs_outlive_an_embedded_store),
        cmocka_unit_test(test_sequence_ids_outlive_the_old_cluster),
        cmocka_unit_test(test_kafka_offsets_outlive_the_old_cluster),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
