// offload_test.c - TLS streams whose server ends run on real I/O threads. The preset tsan checks them for races.
#include "io/posix/posix.h"
#include "io/posix/threads.h"
#include "io/tls/offload.h"
#include "io/tls/rig_test.h"

#define PAIRS 8U
#define ENDLESS ((size_t)1 << 40)

struct world {
    struct ox_loop *loop;
    struct ox_tls *server_tls, *client_tls;
    struct ox_listener *listener;
    struct ox_op connect;
    struct side servers[PAIRS], clients[PAIRS];
    size_t accepted, connected;
    uint64_t deadline_ns;
};

static void world_stop(struct ox_timer *timer)
{
    ox_posix_stop(timer->loop);
}

static void world_step(struct world *w)
{
    struct ox_timer timer;
    ox_timer_init(&timer, w->loop, world_stop);
    ox_timer_start(&timer, OX_MS);
    ox_posix_run(w->loop);
    assert_true(ox_now_ns(w->loop) < w->deadline_ns);
}

static struct tls_stream *inside(const struct side *side)
{
    return CONTAINER_OF(side->stream, struct tls_stream, stream);
}

static void world_accept(struct ox_listener *l, struct ox_stream *give_s)
{
    struct world *w = l->owner;
    assert_string_equal(ox_tls_peer_name(give_s), "both");
    side_start(&w->servers[w->accepted], give_s);
    assert_false(inside(&w->servers[w->accepted++])->open); // only its part on the thread is
}

static void world_connected(struct ox_op *op)
{
    struct world *w = CONTAINER_OF(op, struct world, connect);
    struct side *client = &w->clients[w->connected++];
    assert_int_equal(op->err, OX_OK);
    side_start(client, client->stream);
}

static struct world *world_new(const char *protocols)
{
    struct world *w = ox_malloc(sizeof *w);
    struct ox_str why = {0};
    BIO *pem = identity_new("both", -1);
    struct ox_tls_config config = {
        .trust = source_of(pem), .certificate = source_of(pem), .skip_hostname = true, .protocols = protocols};
    w->loop = ox_posix_loop_new(NULL);
    w->deadline_ns = ox_now_ns(w->loop) + 60 * OX_SEC;
    assert_int_equal(ox_tls_new(ox_posix_net(w->loop), &config, &why, &w->client_tls), OX_OK);
    config.server = true;
    assert_int_equal(ox_tls_new(ox_posix_net(w->loop), &config, &why, &w->server_tls), OX_OK);
    BIO_free(pem);
    ox_tls_offload(w->server_tls, ox_posix_threads_start(w->loop, 2));
    assert_int_equal(ox_net_listen(ox_tls_net(w->server_tls), "127.0.0.1", 0, &w->listener), OX_OK);
    w->listener->owner = w;
    w->listener->accept = world_accept;
    ox_op_init(&w->connect, w->loop, world_connected, "test.connect");
    return w;
}

static void world_connect(struct world *w)
{
    ox_net_connect(ox_tls_net(w->client_tls), &w->connect, "127.0.0.1", w->listener->port, &w->clients[w->connected].stream);
    while (ox_op_pending(&w->connect) || w->accepted < w->connected)
        world_step(w);
}

// The end of the loop must close the streams that are still open.
static void world_free(struct world *w)
{
    ox_net_unlisten(w->listener);
    ox_tls_free(w->server_tls);
    ox_tls_free(w->client_tls);
    ox_posix_loop_free(w->loop);
    for (size_t i = 0; i < PAIRS; i++)
        assert_null(w->servers[i].stream);
    ox_free(w);
}

static void test_both_directions_arrive_intact_in_any_pieces(void **state)
{
    (void)state;
    for (int is_old = 0; is_old < 2; is_old++) {
        struct world *w = world_new(is_old ? "TLSv1.2" : "");
        for (size_t i = 0; i < PAIRS; i++) {
            w->clients[i].to_send = w->servers[i].to_send = 1 + i * i * 30000;
            w->servers[i].room = i * 997;
            world_connect(w);
        }
        for (struct side *s = w->servers, *c = w->clients; s < w->servers + PAIRS; s++, c++)
            while (s->received < c->to_send || c->received < s->to_send || s->stream->queued_bytes > 0)
                world_step(w);
        world_free(w);
    }
}

static void test_paused_readers_hold_the_writers_back(void **state)
{
    (void)state;
    struct world *w = world_new("");
    struct side *s = w->servers, *c = w->clients;
    s->to_send = c->to_send = ENDLESS;
    s->pauses = c->pauses = true;
    world_connect(w);
    for (size_t quiet = 0; quiet < 20 || !s->received || ox_stream_kernel_bytes(s->stream) == 0;) {
        size_t sent = s->sent + c->sent;
        world_step(w);
        quiet = sent == s->sent + c->sent ? quiet + 1 : 0;
        assert_true(sent < 128U << 20);
    }
    assert_in_range(s->received, 1, sizeof s->space);
    s->to_send = c->to_send = 0;
    s->pauses = c->pauses = false;
    ox_stream_resume(s->stream);
    ox_stream_resume(c->stream);
    while (s->received < c->sent || c->received < s->sent)
        world_step(w);
    world_free(w);
}

static void test_the_end_does_not_overtake_unread_data(void **state)
{
    (void)state;
    struct world *w = world_new("");
    w->clients->to_send = 5000;
    w->servers->room = 700;
    w->servers->pauses = true;
    world_connect(w);
    ox_stream_close(w->clients->stream);
    while (!ox_stream_peer_ended(w->servers->stream))
        world_step(w);
    for (; w->servers->stream; world_step(w))
        ox_stream_resume(w->servers->stream);
    assert_int_equal(w->servers->received, 5000);
    assert_int_equal(w->servers->end, OX_E_END_OF_FILE);
    world_free(w);
}

// The sanitizers check that no thread reads a slice that its owner has got back.
static void test_either_side_can_end_in_the_middle_of_the_traffic(void **state)
{
    (void)state;
    struct world *w = world_new("");
    for (size_t i = 0; i < PAIRS; i++) {
        struct side *s = &w->servers[i], *c = &w->clients[i], *first = i & 1 ? s : c;
        s->to_send = ENDLESS;
        c->to_send = 500000;
        s->pauses = i & 4;
        world_connect(w);
        if (i & 2)
            ox_stream_close(first->stream);
        else
            ox_stream_abort(first->stream, OX_E_LIMIT);
        while (s->stream || c->stream)
            world_step(w);
        assert_true(i & 2 || first->end == OX_E_LIMIT);
    }
    world_free(w);
}

static void test_a_damaged_record_is_reported_at_the_endpoint(void **state)
{
    (void)state;
    static const uint8_t record[37] = {SSL3_RT_APPLICATION_DATA, 3, 3, 0, 32};
    struct ox_buf bytes = ox_buf_static(record, sizeof record);
    struct world *w = world_new("");
    world_connect(w);
    ox_stream_write(inside(w->clients)->inner, &bytes, 1);
    while (w->servers->stream)
        world_step(w);
    assert_int_equal(w->servers->end, OX_E_TLS);
    assert_non_null(strstr(ox_tls_failure(w->server_tls), "TLS error"));
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_both_directions_arrive_intact_in_any_pieces),
        cmocka_unit_test(test_paused_readers_hold_the_writers_back),
        cmocka_unit_test(test_the_end_does_not_overtake_unread_data),
        cmocka_unit_test(test_either_side_can_end_in_the_middle_of_the_traffic),
        cmocka_unit_test(test_a_damaged_record_is_reported_at_the_endpoint),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
