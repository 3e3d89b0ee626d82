// shared_chunks_test.c - chunked messages on Shared and Key_Shared subscriptions, with consumers that act like clients.
#include "broker/fixture.h"

#include "base/random.h"
#include "wire/message_build.h"

#define CONSUMERS 3
#define PRODUCERS 3
#define MESSAGES 24
#define CHUNKS 4
#define SEEDS 40

struct client {
    struct rig_consumer rig;
    int chunks[MESSAGES]; // received so far
    struct ox_pos ids[MESSAGES][CHUNKS];
};

struct world {
    struct rig rig;
    struct ox_random random;
    struct ox_topic *topic;
    struct rig_producer producer;
    enum ox_sub_type type;
    bool delayed;
    struct client clients[CONSUMERS];
    int sent[PRODUCERS]; // chunks
    uint64_t due_ms[MESSAGES];
    int acknowledged;
};

static bool one_in(struct world *w, uint64_t n)
{
    return ox_random_below(&w->random, n) == 0;
}

// Sends the next chunk of one of the producers, so that their messages interleave.
static void send_chunk(struct world *w)
{
    int from = (int)ox_random_below(&w->random, PRODUCERS);
    int message = w->sent[from] / CHUNKS * PRODUCERS + from;
    if (message >= MESSAGES)
        return;
    char uuid[] = {(char)('A' + message), 0};
    char key[] = {(char)('a' + message % 2), 0};
    Oxpb__MessageMetadata meta = OXPB__MESSAGE_METADATA__INIT;
    meta.producer_name = meta.uuid = uuid;
    meta.partition_key = key;
    meta.has_chunk_id = meta.has_num_chunks_from_msg = 1;
    meta.chunk_id = w->sent[from]++ % CHUNKS;
    meta.num_chunks_from_msg = CHUNKS;
    if (meta.chunk_id == 0)
        w->due_ms[message] = ox_wall_ms(w->rig.loop) + ox_random_below(&w->random, 10000);
    meta.has_deliver_at_time = w->delayed;
    meta.deliver_at_time = (int64_t)w->due_ms[message];
    char payload[] = {uuid[0], (char)('0' + meta.chunk_id)};
    struct ox_send send = {.entry = ox_entry_build(&meta, payload, sizeof payload), .messages = 1};
    assert_true(ox_producer_publish(w->producer.producer, &send));
    ox_buf_unref(&send.entry);
}

// A new name moves the keys.
static void client_reconnect(struct world *w, struct client *c)
{
    char name[] = {(char)('a' + ox_random_below(&w->random, 26)), 0};
    if (c->rig.consumer)
        ox_consumer_close(c->rig.consumer);
    *c = (struct client){.rig = {.rig = &w->rig}};
    struct ox_subscribe o = rig_subscribe_op(&c->rig, "s");
    o.type = w->type;
    o.name = name;
    rig_op(&w->rig, &o.op);
    ox_subscribe(w->topic, &o);
    assert_int_equal(rig_wait(&w->rig, &o.op), OX_OK);
    c->rig.consumer = o.consumer;
}

// Acknowledges a complete message, or asks for it again: by all its ids or by the last.
static void client_finish(struct world *w, struct client *c, int message)
{
    if (one_in(w, 4)) {
        size_t first = one_in(w, 2) ? 0 : CHUNKS - 1;
        c->chunks[message] = 0;
        ox_consumer_redeliver(c->rig.consumer, false, 0, &c->ids[message][first], CHUNKS - first);
        return;
    }
    for (int i = 0; i < CHUNKS; i++)
        ox_consumer_ack(c->rig.consumer, NULL, false, &(struct ox_ack_id){.pos = c->ids[message][i]}, 1);
    w->acknowledged++;
}

static void client_receive(struct world *w, struct client *c)
{
    for (size_t i = 0; i < c->rig.got_count; i++) {
        int message = c->rig.got[i].payload[0] - 'A';
        assert_int_equal(c->rig.got[i].payload[1] - '0', c->chunks[message]);
        c->ids[message][c->chunks[message]++] = c->rig.got[i].pos;
        if (c->chunks[message] == CHUNKS)
            client_finish(w, c, message);
    }
    c->rig.got_count = 0;
    if (c->rig.consumer->permits == 0)
        assert_int_equal(ox_consumer_flow(c->rig.consumer, 1 + (uint32_t)ox_random_below(&w->random, 5)), OX_OK);
}

static void run_seed(enum ox_sub_type type, uint64_t seed)
{
    struct world w = {.type = type, .delayed = seed % 3 == 0};
    ox_random_seed(&w.random, seed);
    rig_init(&w.rig);
    if (seed % 2)
        rig_policies(&w.rig, "{\"max_unacked_messages_per_consumer\": 2}");
    w.topic = rig_topic(&w.rig, "t");
    assert_int_equal(rig_produce(&w.rig, &w.producer, w.topic, NULL, false), OX_OK);
    for (int i = 0; i < CONSUMERS; i++)
        client_reconnect(&w, &w.clients[i]);
    for (int step = 0; step < 2000 && w.acknowledged < MESSAGES; step++) {
        struct client *c = &w.clients[ox_random_below(&w.random, CONSUMERS)];
        send_chunk(&w);
        if (step < 100 && one_in(&w, 10))
            client_reconnect(&w, c);
        client_receive(&w, c);
        if (one_in(&w, 2))
            rig_settle(&w.rig);
    }
    assert_int_equal(w.acknowledged, MESSAGES);
    assert_int_equal(ox_cursor_backlog(ox_subscription_find(w.topic, "s")->cursor), 0);
    ox_topic_put(w.topic);
    rig_fini(&w.rig);
}

static void test_shared_delivers_each_message_whole_to_one_consumer(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++)
        run_seed(OX_SUB_SHARED, seed);
}

static void test_key_shared_completes_a_message_whose_key_has_moved(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++)
        run_seed(OX_SUB_KEY_SHARED, seed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_shared_delivers_each_message_whole_to_one_consumer),
        cmocka_unit_test(test_key_shared_completes_a_message_whose_key_has_moved),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
