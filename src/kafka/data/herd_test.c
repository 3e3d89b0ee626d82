// herd_test.c - many consumers at once: what is read for them stays within the broker's budget, and each gets its turn.
#include "kafka/fixture.h"
#include "kafka/log/partition/rig_test.h"

#define BATCH_BYTES 250000
#define BATCHES 16
#define ROOM_BYTES (3 << 20)
#define ROOM_BATCHES (ROOM_BYTES / BATCH_BYTES)
#define DEAF_CLIENTS 12

static void produce(struct kafka_world *w, const char *name, int batches)
{
    static char spec[BATCH_BYTES];
    memset(spec, 'a', sizeof spec - 1);
    kafka_create_topic(w, name, 1, NULL);
    for (int i = 0; i < batches; i++) {
        OX_CLEANUP(ox_buf_unref)
        struct ox_buf batch = batch_of(&w->rig, NULL, spec);
        struct oxk_produce_request_partition partition = {0, {&batch, 1}};
        struct oxk_produce_request_topic topic = {.name = name, .partition_data = &partition, .n_partition_data = 1};
        kafka_ask(w, OX_KAFKA_API_PRODUCE, 12,
                  &(struct oxk_produce_request){.acks = -1, .topic_data = &topic, .n_topic_data = 1});
    }
}

static struct ox_egress *fill(struct kafka_world *w)
{
    w->rig.settings.stamps = true;
    produce(w, "t", BATCHES);
    kafka_world_restart(w);
    w->rig.factory.egress.bytes_max = ROOM_BYTES;
    return &w->rig.factory.egress;
}

static const struct oxk_fetch_request *fetch_from(const char *name, int32_t partition_max_bytes)
{
    static struct oxk_fetch_request_partition partition;
    static struct oxk_fetch_request_topic topic = {.partitions = &partition, .n_partitions = 1};
    static struct oxk_fetch_request request;
    topic.topic = name;
    partition = OX_KAFKA_DEFAULTS(oxk_fetch_request_partition);
    partition.partition_max_bytes = partition_max_bytes;
    request = OX_KAFKA_DEFAULTS(oxk_fetch_request);
    request.topics = &topic;
    request.n_topics = 1;
    request.min_bytes = request.max_wait_ms = 1;
    return &request;
}

static const struct oxk_fetch_request *fetch_of(int32_t partition_max_bytes)
{
    return fetch_from("t", partition_max_bytes);
}

static size_t batches_of(struct kafka_world *w, struct ox_kafka_call *call)
{
    const struct oxk_fetch_response *response = kafka_wait(w, call);
    assert_non_null(response);
    const struct ox_kafka_records *records = &response->responses[0].partitions[0].records;
    return records->n_parts ? records->parts[0].len / BATCH_BYTES : 0;
}

static void slow_reads(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                       struct ox_sim_place_fault *fault)
{
    (void)r, (void)ledger, (void)entry;
    fault->after_ns = call == OX_SIM_CALL_READ ? OX_SEC : 0;
}

static void test_running_reads_share_the_room(void **state)
{
    struct kafka_world *w = *state;
    struct ox_kafka_call *calls[KAFKA_CLIENTS];
    const struct ox_egress *b = fill(w);
    w->rig.on_place = slow_reads;
    for (size_t i = 0; i < KAFKA_CLIENTS; i++)
        calls[i] = kafka_send(w, i, OX_KAFKA_API_FETCH, 12, fetch_of(INT32_MAX));
    ox_sim_run_for(w->rig.sim, OX_SEC / 2);
    assert_int_equal(b->waiting, KAFKA_CLIENTS - 1);
    size_t total = 0;
    for (size_t i = 0; i < KAFKA_CLIENTS; i++) {
        assert_true(batches_of(w, calls[i]) > 0);
        total += batches_of(w, calls[i]);
    }
    assert_int_equal(total, 8 + 4 * (KAFKA_CLIENTS - 1));
    assert_int_equal(b->bytes, 0);
}

static void test_tiny_fetches_count_as_a_batch_and_a_stop_ends_their_wait(void **state)
{
    struct kafka_world *w = *state;
    const struct ox_egress *b = fill(w);
    w->rig.on_place = slow_reads;
    for (size_t i = 0; i < KAFKA_CLIENTS; i++)
        kafka_send(w, i, OX_KAFKA_API_FETCH, 12, fetch_of(1));
    ox_sim_run_for(w->rig.sim, OX_SEC / 2);
    assert_int_equal(b->waiting, KAFKA_CLIENTS - ROOM_BATCHES / 2);
}

static void expect_at_once(struct kafka_world *w, const char *topic)
{
    uint64_t start_ns = ox_now_ns(w->rig.loop);
    assert_int_equal(batches_of(w, kafka_send(w, 0, OX_KAFKA_API_FETCH, 12, fetch_from(topic, 1 << 20))), 1);
    assert_in_range(ox_now_ns(w->rig.loop) - start_ns, 0, 100 * OX_MS);
}

static void test_reads_that_hang_delay_neither_the_cache_nor_another_store(void **state)
{
    (void)state;
    struct kafka_world *w = ox_malloc(sizeof *w);
    struct ox_sim_store *other = ox_sim_store_new(2);
    struct ox_kafka_call *calls[KAFKA_CLIENTS];
    kafka_world_init(w);
    fill(w);
    produce(w, "cached", 1);
    ox_router_activate(&w->rig.router, ox_router_add(&w->rig.router, ox_sim_place_new(w->rig.loop, other, "other", NULL)));
    produce(w, "healthy", 1);
    w->rig.on_place = slow_reads;
    for (size_t i = 1; i < KAFKA_CLIENTS; i++)
        calls[i] = kafka_send(w, i, OX_KAFKA_API_FETCH, 12, fetch_of(1 << 20));
    ox_sim_run_for(w->rig.sim, OX_SEC / 4);
    assert_in_range(w->rig.factory.egress.bytes, 1, ROOM_BYTES / 2);
    expect_at_once(w, "cached");
    ox_cache_clear(&w->rig.factory.cache);
    expect_at_once(w, "healthy");
    for (size_t i = 1; i < KAFKA_CLIENTS; i++)
        assert_int_equal(batches_of(w, calls[i]), 4);
    kafka_world_fini(w);
    ox_sim_store_free(other);
    ox_free(w);
}

static void slow_loads(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                       struct ox_sim_place_fault *fault)
{
    (void)r, (void)ledger, (void)entry;
    fault->after_ns = call == OX_SIM_CALL_CREATE ? 2 * OX_SEC : 0;
}

static void test_a_fetch_keeps_no_memory_while_its_partition_loads(void **state)
{
    struct kafka_world *w = *state;
    struct ox_egress *b = fill(w);
    struct ox_reservation all = {0};
    struct ox_op op;
    assert_true(ox_reservation_take(&all, b, ROOM_BYTES, ROOM_BYTES));
    struct ox_kafka_call *call = kafka_send(w, 0, OX_KAFKA_API_FETCH, 12, fetch_of(1 << 20));
    rig_settle(&w->rig);
    rig_op(&w->rig, &op);
    ox_topic_unload(&w->rig.shard, &op, TOPIC);
    assert_int_equal(rig_wait(&w->rig, &op), OX_OK);
    w->rig.on_place = slow_loads;
    ox_reservation_release(&all);
    rig_settle(&w->rig);
    assert_int_equal(b->bytes, 0);
    assert_int_equal(batches_of(w, call), 4);
}

static void test_waiting_for_a_read_ahead_counts_as_waiting_for_a_store(void **state)
{
    (void)state;
    struct world w;
    struct ox_reservation reservation = {0};
    struct ox_partition_read read = {
        .limit = 1, .bytes_max = 400, .covers_tail = true, .cached = true, .reservation = &reservation};
    world_init(&w, NATIVE);
    assert_int_equal(world_put(&w, NULL, "a=1"), 0);
    ox_cache_clear(&w.rig.factory.cache);
    w.rig.on_place = slow_reads;
    ox_partition_read_ahead(w.p, (struct ox_partition_ahead){.bytes_max = 400});
    assert_true(ox_reservation_take(&reservation, &w.rig.factory.egress, 400, 400));
    rig_op(&w.rig, &read.op);
    ox_partition_read(w.p, &read);
    assert_int_equal(w.rig.factory.egress.reading_bytes, 400);
    assert_int_equal(rig_wait(&w.rig, &read.op), OX_OK);
    assert_int_equal(read.count, 1);
    ox_partition_read_fini(&read);
    ox_reservation_release(&reservation);
    world_fini(&w);
}

static void deaf_space(struct ox_stream *s, uint8_t **ret_data, size_t *ret_len)
{
    (void)s, (void)ret_data;
    *ret_len = 0;
}

static void deaf_closed(struct ox_stream *s, enum ox_err err)
{
    (void)err;
    *(struct ox_stream **)s->owner = NULL;
}

// Sends a Fetch and never reads. *ret becomes NULL when the connection has closed.
static void deaf_fetch(struct kafka_world *w, struct ox_stream **ret)
{
    static const struct ox_stream_events events = {.space = deaf_space, .closed = deaf_closed};
    struct oxk_request_header header = {.request_api_key = OX_KAFKA_API_FETCH, .request_api_version = 12};
    struct ox_kafka_frame frame = {0};
    struct ox_op op;
    ox_op_init(&op, ox_sim_loop(w->client_node), ox_sim_done, "connect");
    ox_net_connect(ox_sim_net(w->client_node), &op, "broker", w->settings.port, ret);
    assert_int_equal(ox_sim_wait(w->rig.sim, &op), OX_OK);
    (*ret)->events = &events;
    (*ret)->owner = ret;
    assert_int_equal(ox_kafka_frame_request(&header, fetch_of(1 << 20), &frame), OX_OK);
    ox_stream_write(*ret, frame.parts, frame.n_parts);
    ox_kafka_frame_fini(&frame);
}

static void test_clients_that_never_read_starve_nobody(void **state)
{
    struct kafka_world *w = *state;
    struct ox_stream *deaf[DEAF_CLIENTS];
    fill(w);
    deaf_fetch(w, &deaf[0]);
    ox_sim_run_for(w->rig.sim, 10 * OX_SEC);
    assert_int_equal(w->kafka.connections.value, 1); // while nobody waits, it may stay
    for (size_t i = 1; i < DEAF_CLIENTS; i++)
        deaf_fetch(w, &deaf[i]);
    ox_sim_run_for(w->rig.sim, OX_SEC / 2);
    assert_in_range(w->rig.shard.out_bytes.value, 1, ROOM_BYTES + (1 << 20));
    assert_int_equal(batches_of(w, kafka_send(w, 0, OX_KAFKA_API_FETCH, 12, fetch_of(1 << 20))), 4);
    for (size_t i = 0; i < DEAF_CLIENTS; i++)
        if (deaf[i])
            ox_stream_abort(deaf[i], OX_E_CANCELED);
    rig_settle(&w->rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        KAFKA_TEST(test_running_reads_share_the_room),
        KAFKA_TEST(test_tiny_fetches_count_as_a_batch_and_a_stop_ends_their_wait),
        cmocka_unit_test(test_reads_that_hang_delay_neither_the_cache_nor_another_store),
        KAFKA_TEST(test_a_fetch_keeps_no_memory_while_its_partition_loads),
        cmocka_unit_test(test_waiting_for_a_read_ahead_counts_as_waiting_for_a_store),
        KAFKA_TEST(test_clients_that_never_read_starve_nobody),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
