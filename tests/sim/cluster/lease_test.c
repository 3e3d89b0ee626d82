// lease_test.c - what brokers serve while their leases have expired, on BookKeeper and on a bucket.
#include <stdlib.h>
#include <string.h>

#include "../kafka_client.h"
#include "broker/maintenance/preload.h"
#include "client/http/call.h"
#include "scenario.h"
#include "sim/sim_net.h"

#define TIMEOUT_NS (5 * OX_SEC)
#define GROUP_SESSION_MS 10000

// A scenario with the Kafka topic "log", and one request at a time.
struct world {
    struct scenario *s;
    struct rig *rig;
    struct kafka_client kafka;
    int64_t acknowledged; // the end of the records that a broker has acknowledged
    char *member;         // of the group "g"
};

static struct ox_op *world_op(struct world *w, struct ox_op *op)
{
    ox_op_init(op, ox_sim_loop(w->rig->outside), ox_sim_done, "test");
    return op;
}

static struct kafka_client *client_at(struct world *w, const struct rig_broker *b, uint64_t timeout_ns)
{
    w->kafka.broker = (size_t)(b - w->rig->brokers);
    w->kafka.timeout_ns = timeout_ns;
    return &w->kafka;
}

// Waits for the request, and returns its error. Each request has a connection of its own.
static int client_finish(struct world *w)
{
    int error = kafka_wait(&w->kafka);
    scenario_check(w->s);
    kafka_disconnect_all(&w->kafka);
    return error;
}

static int produce(struct world *w, const struct rig_broker *b)
{
    kafka_produce(client_at(w, b, 2 * OX_SEC), NULL, &(struct kafka_batch){.topic = "log"}, 1);
    int error = client_finish(w);
    if (!error) {
        assert_true(kafka_offset(&w->kafka) >= w->acknowledged);
        w->acknowledged = kafka_offset(&w->kafka) + 1;
    }
    return error;
}

// No answer may reset a consumer at an acknowledged offset, or tell it that it has reached the end too early.
static int fetch(struct world *w, const struct rig_broker *b, const char *name, int64_t offset)
{
    struct kafka_reader reader = {name, .offset = offset};
    kafka_fetch(client_at(w, b, TIMEOUT_NS), &reader);
    int error = client_finish(w);
    assert_int_not_equal(error, OX_KAFKA_OFFSET_OUT_OF_RANGE);
    assert_true(error || offset == w->acknowledged || kafka_next_batch(&w->kafka, &reader));
    return error;
}

// An end offset covers all that was acknowledged.
static int list_offset(struct world *w, const struct rig_broker *b, int64_t which)
{
    kafka_list_offset(client_at(w, b, TIMEOUT_NS), "log", which);
    int error = client_finish(w);
    assert_true(error || which != KAFKA_LATEST || kafka_offset(&w->kafka) >= w->acknowledged);
    return error;
}

static int epoch_end(struct world *w, const struct rig_broker *b)
{
    struct oxk_offset_for_leader_epoch_request_partition partition = {.current_leader_epoch = -1};
    struct oxk_offset_for_leader_epoch_request_topic topic = {"log", &partition, 1};
    kafka_send(client_at(w, b, TIMEOUT_NS), OX_KAFKA_API_OFFSET_FOR_LEADER_EPOCH, 4,
               &(struct oxk_offset_for_leader_epoch_request){-1, &topic, 1});
    return client_finish(w);
}

static int describe(struct world *w, const struct rig_broker *b, const char *name)
{
    kafka_describe(client_at(w, b, TIMEOUT_NS), 9, name, false);
    int error = client_finish(w);
    return error ? error : KAFKA_RESPONSE(&w->kafka, metadata)->topics->partitions->error_code;
}

static unsigned http_status(struct world *w, const struct rig_broker *b, const char *path)
{
    OX_CLEANUP(ox_http_call_fini)
    struct ox_http_call call = {0};
    OX_CLEANUP(ox_free_ptr)
    char *url = ox_asprintf("http://%s/admin/v2/%s", b->id, path);
    world_op(w, &call.op);
    ox_http_call(ox_sim_net(w->rig->outside), &call, "GET", url, NULL);
    assert_int_equal(rig_wait(w->rig, &call.op), OX_OK);
    return call.status;
}

// ---- the group, whose coordinator is the source

static struct kafka_client *group_client(struct world *w)
{
    return client_at(w, w->s->source, TIMEOUT_NS);
}

static void group_join(struct world *w)
{
    struct oxk_join_group_request_protocol protocol = {"any", ox_buf_static("m", 1)};
    struct oxk_join_group_request join = {.group_id = "g",
                                          .session_timeout_ms = GROUP_SESSION_MS,
                                          .member_id = "",
                                          .protocol_type = "test",
                                          .protocols = &protocol,
                                          .n_protocols = 1};
    kafka_send(group_client(w), OX_KAFKA_API_JOIN_GROUP, 3, &join);
    assert_int_equal(client_finish(w), 0);
    w->member = ox_strdup(KAFKA_RESPONSE(&w->kafka, join_group)->member_id);
    kafka_send(group_client(w), OX_KAFKA_API_SYNC_GROUP, 2,
               &(struct oxk_sync_group_request){.group_id = "g", .generation_id = 1, .member_id = w->member});
    assert_int_equal(client_finish(w), 0);
}

static int group_heartbeat(struct world *w)
{
    kafka_send(group_client(w), OX_KAFKA_API_HEARTBEAT, 2, &(struct oxk_heartbeat_request){"g", 1, w->member, NULL});
    return client_finish(w);
}

static int group_commit(struct world *w)
{
    kafka_commit_offset(group_client(w), (struct kafka_offset){"g", "log", .offset = w->acknowledged}, 1, w->member);
    return client_finish(w);
}

static int group_offsets(struct world *w)
{
    kafka_send(group_client(w), OX_KAFKA_API_OFFSET_FETCH, 5, &(struct oxk_offset_fetch_request){.group_id = "g"});
    return client_finish(w);
}

// ---- a Pulsar reader

static void reader_count(struct ox_client_consumer *c, const struct ox_received *message)
{
    (void)message;
    ++*(int64_t *)ox_client_consumer_owner(c);
}

// Reads `count` records of the log from the source, and then asks for its last message id.
static enum ox_err read_with_pulsar(struct world *w, int64_t count)
{
    static const struct ox_client_consumer_events events = {.message = reader_count};
    struct ox_client_config config = {
        .net = ox_sim_net(w->rig->outside), .service_url = ox_sim_node_name(w->s->source->node), .timeout_ns = OX_SEC};
    struct ox_client *client;
    struct ox_client_consumer_open open = {0};
    struct ox_client_last_id last = {0};
    int64_t received = 0;
    assert_int_equal(ox_client_new(&config, &client), OX_OK);
    struct ox_op *op = world_op(w, &open.call.op);
    ox_client_consumer_open(client, &open,
                            &(struct ox_client_consumer_config){.topic = "persistent://" RIG_NS "/log-partition-0",
                                                                .subscription = "r",
                                                                .non_durable = true,
                                                                .earliest = true,
                                                                .events = &events,
                                                                .owner = &received});
    assert_int_equal(rig_wait(w->rig, op), OX_OK);
    AWAIT(w->s, received >= count);
    world_op(w, &last.call.op);
    ox_client_consumer_last_id(open.consumer, &last);
    rig_wait(w->rig, &last.call.op);
    ox_client_consumer_close(open.consumer, op);
    rig_wait(w->rig, op);
    ox_client_close(client, op);
    rig_wait(w->rig, op);
    return last.call.op.err;
}

// ---- the world

static void create_topic(struct world *w, const char *name)
{
    struct oxk_create_topics_request_topic topic = kafka_topic(name, 1, false);
    kafka_create(client_at(w, w->s->entry, TIMEOUT_NS), &topic, 1);
    assert_int_equal(client_finish(w), 0);
}

// The state of a test is the URL of its storage, or NULL for BookKeeper.
static struct world world_begin(void **state)
{
    struct scenario *s = scenario_new();
    struct world w = {.s = s, .rig = s->rig};
    if (*state) {
        rig_add_bucket(w.rig);
        rig_set(w.rig, "bookkeeperMetadataServiceUri", "");
        rig_set(w.rig, "storageUrl", *state);
    }
    rig_set(w.rig, "brokerDeduplicationEnabled", "true");
    rig_set(w.rig, "loadBalancerEnabled", "false");
    rig_set(w.rig, "managedLedgerMaxEntriesPerLedger", "200");
    rig_set(w.rig, "kafkaGroupInitialRebalanceDelayMs", "0");
    rig_set(w.rig, "metadataStoreOutageReadSeconds", "90");
    scenario_start(s, 2);
    s->traffic->pace_ns = 100 * OX_MS;
    kafka_open(&w.kafka, w.rig, TIMEOUT_NS);
    create_topic(&w, "log");
    assert_int_equal(describe(&w, s->source, "log"), 0);
    assert_int_equal(produce(&w, s->source), 0);
    return w;
}

static void world_end(struct world *w)
{
    ox_sim_net_heal(w->rig->sim);
    rig_cut_all(w->rig, false);
    kafka_close(&w->kafka);
    ox_free(w->member);
    scenario_end(w->s);
}

static enum ox_lease lease_of(const struct rig_broker *b)
{
    return b->process->oxbowd.shard.owners.lease;
}

static void isolate(struct rig_broker *b)
{
    rig_cut(b, true);
    for (const struct rig_broker *other = b->rig->brokers; other < b->rig->brokers + b->rig->count; other++)
        if (other != b)
            ox_sim_net_partition(b->node, other->node, true);
}

static void expect_turned_away(struct world *w, const struct rig_broker *b)
{
    assert_int_equal(http_status(w, b, "brokers/ready"), 503);
    assert_int_equal(describe(w, b, "log"), OX_KAFKA_NETWORK_EXCEPTION);
    assert_int_equal(b->process->oxbowd.pulsar.sessions.count, 0);
    assert_int_equal(scenario_count_topics(b, OX_TOPIC_OPEN), 0);
}

// ---- the tests

static void test_topics_stay_readable_while_the_store_is_away(void **state)
{
    struct world w = world_begin(state);
    struct rig_broker *owner = w.s->source;
    rig_cut_all(w.rig, true);
    rig_run(w.rig, RIG_SESSION_NS);
    uint64_t receipts = w.s->traffic->receipts;
    rig_run(w.rig, 60 * OX_SEC);
    int64_t rollovers = rig_serving(owner)->shard.mledgers->rollovers.value;
    assert_int_equal(w.s->traffic->receipts, receipts);
    assert_int_equal(http_status(&w, owner, "brokers/ready"), 200);
    assert_int_equal(describe(&w, owner, "log"), 0);
    assert_int_equal(list_offset(&w, owner, KAFKA_EARLIEST), 0);
    assert_int_equal(fetch(&w, owner, "log", 0), 0);
    assert_int_not_equal(read_with_pulsar(&w, 1), OX_OK);

    uint64_t returned_ns = ox_sim_now(w.rig->sim);
    rig_cut_all(w.rig, false);
    AWAIT(w.s, w.s->traffic->receipts > receipts);
    assert_int_equal(produce(&w, owner), 0);
    assert_in_range(ox_sim_now(w.rig->sim) - returned_ns, 0, 3 * OX_SEC);
    assert_int_equal(rig_serving(owner)->shard.mledgers->rollovers.value, rollovers);
    assert_int_equal(read_with_pulsar(&w, 2), OX_OK);
    assert_int_equal(w.s->traffic->reattachments, 0);
    assert_int_equal(w.rig->trace.len, 0);
    world_end(&w);
}

static void test_a_group_outlasts_the_outage(void **state)
{
    struct world w = world_begin(state);
    group_join(&w);
    assert_int_equal(group_commit(&w), 0);
    assert_int_equal(produce(&w, w.s->source), 0);
    rig_cut_all(w.rig, true);
    assert_int_equal(group_commit(&w), *state ? OX_KAFKA_NOT_COORDINATOR : 0); // a bucket needs the store at once
    AWAIT(w.s, lease_of(w.s->source) == OX_LEASE_EXPIRED);
    assert_int_equal(group_commit(&w), OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
    rig_run(w.rig, GROUP_SESSION_MS * OX_MS * 5);
    assert_int_equal(group_heartbeat(&w), 0);
    rig_cut_all(w.rig, false);
    rig_run(w.rig, GROUP_SESSION_MS * OX_MS);
    assert_int_equal(group_heartbeat(&w), 0);
    assert_int_equal(group_commit(&w), 0);
    world_end(&w);
}

static void test_a_replaced_owner_gives_no_final_answer(void **state)
{
    struct world w = world_begin(state);
    struct rig_broker *old = w.s->source;
    group_join(&w);
    isolate(old);
    AWAIT(w.s, rig_owner(w.rig, 0) != old);
    AWAIT(w.s, produce(&w, rig_owner(w.rig, 0)) == 0);
    create_topic(&w, "new");
    assert_int_equal(fetch(&w, old, "log", 0), 0);
    assert_int_equal(fetch(&w, old, "log", 1), OX_KAFKA_NOT_LEADER_OR_FOLLOWER);
    assert_int_equal(fetch(&w, old, "log", 2), OX_KAFKA_NOT_LEADER_OR_FOLLOWER);
    assert_int_equal(fetch(&w, old, "new", 0), OX_KAFKA_NOT_LEADER_OR_FOLLOWER);
    assert_int_equal(list_offset(&w, old, KAFKA_LATEST), OX_KAFKA_NOT_LEADER_OR_FOLLOWER);
    assert_int_equal(list_offset(&w, old, INT64_MAX), OX_KAFKA_NOT_LEADER_OR_FOLLOWER);
    assert_int_equal(epoch_end(&w, old), OX_KAFKA_NOT_LEADER_OR_FOLLOWER);
    assert_int_equal(describe(&w, old, "new"), OX_KAFKA_LEADER_NOT_AVAILABLE);
    assert_int_equal(group_offsets(&w), OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
    assert_int_equal(http_status(&w, old, "persistent/" RIG_NS "/log-partition-0/lastMessageId"), 503);
    assert_int_not_equal(read_with_pulsar(&w, 1), OX_OK);
    rig_run(w.rig, RIG_SESSION_NS + 2 * OX_SEC); // it still hears no peer
    expect_turned_away(&w, old);
    world_end(&w);
}

static void test_a_broker_that_alone_lacks_the_store_turns_its_clients_away(void **state)
{
    struct world w = world_begin(state);
    rig_cut(w.s->source, true);
    rig_run(w.rig, RIG_SESSION_NS + 2 * OX_SEC);
    expect_turned_away(&w, w.s->source);
    traffic_await_progress(w.s->traffic);
    world_end(&w);
}

static void test_reads_end_after_the_configured_time(void **state)
{
    struct world w = world_begin(state);
    rig_cut_all(w.rig, true);
    rig_run(w.rig, 90 * OX_SEC);
    assert_int_equal(fetch(&w, w.s->source, "log", 0), 0);
    rig_run(w.rig, RIG_SESSION_NS + OX_SEC);
    expect_turned_away(&w, w.s->source);
    rig_cut_all(w.rig, false);
    traffic_await_progress(w.s->traffic);
    assert_int_equal(w.s->source->starts, 1);
    world_end(&w);
}

static void test_a_broker_that_reconnects_last_keeps_its_topics(void **state)
{
    struct world w = world_begin(state);
    rig_cut_all(w.rig, true);
    rig_run(w.rig, 2 * RIG_SESSION_NS);
    rig_cut_all(w.rig, false);
    rig_cut(w.s->source, true);
    rig_run(w.rig, RIG_SESSION_NS / 3);
    rig_cut(w.s->source, false);
    traffic_await_progress(w.s->traffic);
    assert_int_equal(w.s->traffic->reattachments, 0);
    world_end(&w);
}

static void test_a_doubt_about_the_metadata_ends_the_reads(void **state)
{
    struct world w = world_begin(state);
    rig_cut_all(w.rig, true);
    AWAIT(w.s, lease_of(w.s->source) == OX_LEASE_EXPIRED);
    ox_meta_declare_stale(rig_serving(w.s->source)->shard.meta, "it lacks commits");
    assert_int_not_equal(fetch(&w, w.s->source, "log", 0), 0);
    rig_kill(w.s->source);
    world_end(&w);
}

static void test_a_broker_stops_while_appends_wait(void **state)
{
    struct world w = world_begin(state);
    rig_cut_all(w.rig, true);
    rig_run(w.rig, 2 * RIG_SESSION_NS);
    rig_stop(w.s->source);
    AWAIT(w.s, !w.s->source->process);
    world_end(&w);
}

static void disturb(struct world *w)
{
    struct rig_broker *owner = rig_owner(w->rig, 0);
    uint32_t fault = rig_roll(w->rig, 4);
    ox_sim_net_heal(w->rig->sim);
    rig_cut_all(w->rig, fault == 0);
    if (owner && fault == 1)
        rig_cut(owner, true);
    else if (owner && fault == 2)
        isolate(owner);
}

// The oracles are in the requests. OX_LEASE_ROUNDS makes the run longer.
static void test_no_answer_is_stale_under_random_outages(void **state)
{
    struct world w = world_begin(state);
    const char *rounds = getenv("OX_LEASE_ROUNDS");
    unsigned stale_reads = 0;
    for (long round = rounds ? strtol(rounds, NULL, 10) : 30; round > 0 || stale_reads == 0; round--) {
        assert_true(round > -100);
        disturb(&w);
        for (uint64_t end_ns = ox_sim_now(w.rig->sim) + rig_roll(w.rig, 12000) * OX_MS; ox_sim_now(w.rig->sim) < end_ns;) {
            struct rig_broker *b = &w.rig->brokers[rig_roll(w.rig, w.rig->count)];
            if (rig_owner(w.rig, 0) == b && !b->cut)
                produce(&w, b);
            list_offset(&w, b, KAFKA_LATEST);
            int64_t offset = w.acknowledged - rig_roll(w.rig, 4);
            int error = fetch(&w, b, "log", OX_MAX(offset, 0));
            stale_reads += !error && b->process && b->process->expired;
            rig_run(w.rig, 100 * OX_MS);
        }
        rig_cut_all(w.rig, false);
        rig_run(w.rig, OX_SEC);
        rig_start_all(w.rig);
    }
    world_end(&w);
}

// A lookup names this broker, which may not load the topic. If the deletion went back and forth between the two, the event
// loop would never turn again, and so never renew the lease.
static void test_the_deletion_of_an_unloaded_topic_fails_without_the_lease(void **state)
{
    struct world w = world_begin(state);
    struct ox_shard *shard = &w.s->source->process->oxbowd.shard;
    struct ox_topic_delete deletion = {0};
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = {0};
    assert_int_equal(ox_topic_name_parse(&name, "persistent://" RIG_NS "/unloaded"), OX_OK);
    rig_cut_all(w.rig, true);
    AWAIT(w.s, lease_of(w.s->source) == OX_LEASE_EXPIRED);
    assert_int_equal(ox_owner_check(&shard->owners, &name).state, OX_OWNER_LOCAL);
    ox_op_init(&deletion.op, shard->loop, ox_sim_done, "deletion");
    ox_topic_delete(shard, &deletion, &name);
    assert_int_equal(rig_wait(w.rig, &deletion.op), OX_E_NOT_OWNER);
    world_end(&w);
}

// Runs the preload that follows the source's start, and shortens the delay of later ones. Returns the source's shard.
static struct ox_shard *finish_preload(struct world *w)
{
    struct ox_shard *shard = &w->s->source->process->oxbowd.shard;
    shard->config.preload_delay_ns = OX_SEC;
    ox_preload_hurry(shard);
    AWAIT(w->s, !shard->maintenance.preload);
    return shard;
}

static bool is_open(struct ox_shard *shard, const char *topic)
{
    const struct ox_topic *t = ox_topic_find(shard, topic);
    return t && t->state == OX_TOPIC_OPEN;
}

// Retention applies only to loaded partitions.
static void test_a_background_load_is_repeated_after_the_outage(void **state)
{
    static const char topic[] = "persistent://" RIG_NS "/log-partition-0";
    struct world w = world_begin(state);
    struct ox_shard *shard = finish_preload(&w);
    struct ox_op unload;
    ox_topic_unload(shard, rig_op(w.s->source, &unload), topic);
    assert_int_equal(rig_wait(w.rig, &unload), OX_OK);
    rig_cut_all(w.rig, true);
    rig_run(w.rig, 3 * RIG_SESSION_NS);
    assert_null(ox_topic_find(shard, topic));
    rig_cut_all(w.rig, false);
    AWAIT(w.s, is_open(shard, topic));
    world_end(&w);
}

// Only loaded topics report their backlog and expire messages.
static void test_idle_topics_are_loaded_again_after_a_long_outage(void **state)
{
    static const char topic[] = "persistent://" RIG_NS "/idle";
    struct world w = world_begin(state);
    struct ox_shard *shard = finish_preload(&w);
    assert_true(scenario_ask(w.s, "PUT", "persistent/" RIG_NS "/idle/subscription/s", NULL, ""));
    rig_cut_all(w.rig, true);
    AWAIT(w.s, lease_of(w.s->source) == OX_LEASE_LOST);
    assert_false(is_open(shard, topic));
    rig_cut_all(w.rig, false);
    AWAIT(w.s, is_open(shard, topic));
    world_end(&w);
}

#define ON_BOTH(test)                                  \
    cmocka_unit_test(test),                            \
    {                                                  \
        #test "_on_a_bucket", test, NULL, NULL, bucket \
    }

int main(int argc, char **argv)
{
    char bucket[] = RIG_BUCKET_URI;
    const struct CMUnitTest tests[] = {
        ON_BOTH(test_topics_stay_readable_while_the_store_is_away),
        ON_BOTH(test_a_group_outlasts_the_outage),
        ON_BOTH(test_a_replaced_owner_gives_no_final_answer),
        ON_BOTH(test_a_broker_that_alone_lacks_the_store_turns_its_clients_away),
        ON_BOTH(test_reads_end_after_the_configured_time),
        ON_BOTH(test_a_broker_that_reconnects_last_keeps_its_topics),
        ON_BOTH(test_a_doubt_about_the_metadata_ends_the_reads),
        ON_BOTH(test_a_broker_stops_while_appends_wait),
        ON_BOTH(test_no_answer_is_stale_under_random_outages),
        ON_BOTH(test_the_deletion_of_an_unloaded_topic_fails_without_the_lease),
        ON_BOTH(test_a_background_load_is_repeated_after_the_outage),
        ON_BOTH(test_idle_topics_are_loaded_again_after_a_long_outage),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
