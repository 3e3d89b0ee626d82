// tls_test.c - TLS streams on a simulated network that delays, splits and breaks connections.
#include "io/tls/rig_test.h"
#include "sim/sim.h"

#define PORT 6651
#define SEEDS 4U

struct world {
    struct ox_sim *sim;
    struct ox_sim_node *broker, *app;
    struct ox_listener *listener;
    struct ox_op connect;
    struct side server, client;
    BIO *broker_pem, *app_pem; // a self-signed certificate and its key
};

static void world_accept(struct ox_listener *l, struct ox_stream *give_s)
{
    side_start(l->owner, give_s);
}

static void world_connected(struct ox_op *op)
{
    struct side *client = &CONTAINER_OF(op, struct world, connect)->client;
    if (!op->err)
        side_start(client, client->stream);
}

static void world_init(struct world *w, uint64_t seed)
{
    *w = (struct world){
        .sim = ox_sim_new(seed, NULL), .broker_pem = identity_new("broker", -1), .app_pem = identity_new("app", -1)};
    w->broker = ox_sim_node_new(w->sim, "broker");
    w->app = ox_sim_node_new(w->sim, "app");
    ox_op_init(&w->connect, ox_sim_loop(w->app), world_connected, "test.connect");
}

// Unless the configurations say otherwise, the broker has its own certificate and the client trusts it.
static void world_connect(struct world *w, struct ox_tls_config server, struct ox_tls_config client)
{
    struct ox_str why = {0};
    server.server = true;
    if (!server.certificate.data)
        server.certificate = source_of(w->broker_pem);
    if (!client.trust.data)
        client.trust = server.certificate;
    assert_int_equal(ox_tls_new(ox_sim_net(w->broker), &server, &why, &w->server.tls), OX_OK);
    assert_int_equal(ox_tls_new(ox_sim_net(w->app), &client, &why, &w->client.tls), OX_OK);
    assert_int_equal(ox_net_listen(ox_tls_net(w->server.tls), "0.0.0.0", PORT, &w->listener), OX_OK);
    w->listener->owner = &w->server;
    w->listener->accept = world_accept;
    ox_net_connect(ox_tls_net(w->client.tls), &w->connect, "broker", PORT, &w->client.stream);
}

static void world_connect_by_default(struct world *w)
{
    world_connect(w, (struct ox_tls_config){0}, (struct ox_tls_config){0});
}

static void world_settle(struct world *w)
{
    ox_sim_run_for(w->sim, 60 * OX_SEC);
}

static void world_fini(struct world *w)
{
    ox_op_cancel(&w->connect);
    ox_net_unlisten(w->listener);
    ox_tls_free(w->server.tls);
    ox_tls_free(w->client.tls);
    world_settle(w);
    assert_false(ox_op_pending(&w->connect));
    if (w->client.stream)
        ox_stream_abort(w->client.stream, OX_E_CLOSED);
    if (w->server.stream)
        ox_stream_abort(w->server.stream, OX_E_CLOSED);
    world_settle(w);
    ox_sim_free(w->sim);
    BIO_free(w->broker_pem);
    BIO_free(w->app_pem);
}

static void test_both_directions_arrive_intact_in_any_pieces(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct world w;
        world_init(&w, seed);
        ox_sim_faults(w.sim)->net_chop = 100000;
        w.client.to_send = w.server.to_send = 1500000;
        w.server.room = seed * seed * 997;
        world_connect(&w, (struct ox_tls_config){.protocols = seed % 2 ? "TLSv1.2" : ""}, (struct ox_tls_config){0});
        world_settle(&w);
        assert_int_equal(w.server.received, w.client.to_send);
        assert_int_equal(w.client.received, w.server.to_send);
        assert_int_equal(w.client.stream->queued_bytes, 0);
        world_fini(&w);
    }
}

struct write_counter {
    struct ox_stream_body body;
    const struct ox_stream_body *real;
    size_t writes;
};

static void counter_write(struct ox_stream *s, const struct ox_buf *bufs, size_t n)
{
    struct write_counter *counter = CONTAINER_OF(s->body, struct write_counter, body);
    counter->writes++;
    counter->real->write(s, bufs, n);
}

// Sends a million bytes in records of the given size, and returns the number of writes to the socket.
static size_t count_socket_writes(long record_bytes)
{
    struct world w;
    world_init(&w, 1);
    world_connect_by_default(&w);
    world_settle(&w);
    struct tls_stream *s = CONTAINER_OF(w.server.stream, struct tls_stream, stream);
    struct write_counter counter = {.body = *s->inner->body, .real = s->inner->body};
    counter.body.write = counter_write;
    s->inner->body = &counter.body;
    SSL_set_max_send_fragment(s->ssl, record_bytes);
    w.server.to_send = 1000000;
    side_writable(w.server.stream);
    world_settle(&w);
    assert_int_equal(w.client.received, w.server.to_send);
    world_fini(&w);
    return counter.writes;
}

static void test_records_share_a_write_to_the_socket(void **state)
{
    (void)state;
    assert_int_equal(count_socket_writes(SSL3_RT_MAX_PLAIN_LENGTH), 5);
}

static void test_small_records_that_overflow_a_batch_stay_in_order(void **state)
{
    (void)state;
    assert_true(count_socket_writes(512) > 5);
}

static void test_a_paused_reader_holds_the_writer_back(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 1);
    w.client.to_send = 8U << 20;
    w.server.pauses = true;
    world_connect_by_default(&w);
    world_settle(&w);
    assert_in_range(w.server.received, 1, sizeof w.server.space);
    assert_true(w.client.stream->above_high && w.client.sent < w.client.to_send / 2);
    w.server.pauses = false;
    ox_stream_resume(w.server.stream);
    world_settle(&w);
    assert_int_equal(w.server.received, w.client.to_send);
    world_fini(&w);
}

static void test_the_end_does_not_overtake_unread_data(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 1);
    w.client.to_send = 5000;
    w.server.room = 700;
    w.server.pauses = true;
    world_connect_by_default(&w);
    assert_int_equal(ox_sim_wait(w.sim, &w.connect), OX_OK);
    ox_stream_close(w.client.stream);
    for (world_settle(&w); w.server.stream; world_settle(&w)) {
        assert_true(ox_stream_peer_ended(w.server.stream));
        ox_stream_resume(w.server.stream);
    }
    assert_int_equal(w.server.received, w.client.to_send);
    assert_int_equal(w.server.end, OX_E_END_OF_FILE);
    world_fini(&w);
}

// The sanitizers check what is freed, and world_fini that the connect finishes.
static void test_everything_can_end_at_each_step_of_a_handshake(void **state)
{
    (void)state;
    unsigned canceled = 0;
    for (uint64_t run = 0; run < 50; run++) {
        struct world w;
        world_init(&w, run);
        ox_sim_faults(w.sim)->net_reset = run % 2 ? 300000 : 0;
        world_connect_by_default(&w);
        for (uint64_t step = 0; step < run / 2; step++)
            ox_sim_step(w.sim);
        world_fini(&w);
        canceled += w.connect.err == OX_E_CANCELED;
    }
    assert_in_range(canceled, 5, 49);
}

static void test_only_a_verified_certificate_names_the_peer(void **state)
{
    (void)state;
    enum { TRUSTED, TOLERATED, ZERO_IN_NAME, CASES };
    for (int which = 0; which < CASES; which++) {
        struct world w;
        world_init(&w, 1);
        BIO *pem = which == ZERO_IN_NAME ? identity_new("admin\0app", 9) : identity_new("app", -1);
        struct ox_tls_config server = {.trust = source_of(which == TOLERATED ? w.app_pem : pem), .allow_untrusted = true};
        world_connect(&w, server, (struct ox_tls_config){.certificate = source_of(pem)});
        world_settle(&w);
        if (which == TRUSTED) {
            assert_string_equal(ox_tls_peer_name(w.server.stream), "app");
            assert_string_equal(ox_tls_peer_subject(w.server.stream), "CN=app,O=Example");
        } else {
            assert_null(ox_tls_peer_name(w.server.stream));
        }
        BIO_free(pem);
        world_fini(&w);
    }
}

static void expect_refusal(struct world *w, const char *by_client, const char *by_server)
{
    world_settle(w);
    assert_int_equal(w->connect.err ? w->connect.err : w->client.end, OX_E_TLS);
    assert_null(w->server.stream);
    if (!strstr(ox_tls_failure(w->client.tls), by_client) || !strstr(ox_tls_failure(w->server.tls), by_server))
        fail_msg("client: %s; server: %s", ox_tls_failure(w->client.tls), ox_tls_failure(w->server.tls));
    world_fini(w);
}

static void test_both_sides_know_why_a_handshake_failed(void **state)
{
    (void)state;
    const struct ox_tls_config standard = {0};
    struct world w;
    world_init(&w, 1);
    world_connect(&w, standard, (struct ox_tls_config){.trust = source_of(w.app_pem)});
    expect_refusal(&w, "the server's certificate is not trusted", "unknown ca");
    world_init(&w, 1);
    world_connect(&w, (struct ox_tls_config){.certificate = source_of(w.app_pem)}, standard);
    expect_refusal(&w, "not valid for the host name broker", "the client refused our certificate");
    world_init(&w, 1);
    world_connect(&w, (struct ox_tls_config){.trust = source_of(w.app_pem), .require_certificate = true}, standard);
    expect_refusal(&w, "certificate required", "did not return a certificate");
    world_init(&w, 1);
    world_connect(&w, (struct ox_tls_config){.protocols = "TLSv1.3"}, (struct ox_tls_config){.protocols = "TLSv1.2"});
    expect_refusal(&w, "protocol version", "unsupported protocol");
}

static void test_a_silent_client_is_disconnected(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 1);
    world_connect_by_default(&w);
    ox_op_cancel(&w.connect);
    world_settle(&w);
    ox_net_connect(ox_sim_net(w.app), &w.connect, "broker", PORT, &w.client.stream);
    ox_sim_run_for(w.sim, 9 * OX_SEC);
    assert_non_null(w.client.stream);
    ox_sim_run_for(w.sim, 2 * OX_SEC);
    assert_null(w.client.stream);
    assert_non_null(strstr(ox_tls_failure(w.server.tls), "within 10 seconds"));
    world_fini(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_both_directions_arrive_intact_in_any_pieces),
        cmocka_unit_test(test_records_share_a_write_to_the_socket),
        cmocka_unit_test(test_small_records_that_overflow_a_batch_stay_in_order),
        cmocka_unit_test(test_a_paused_reader_holds_the_writer_back),
        cmocka_unit_test(test_the_end_does_not_overtake_unread_data),
        cmocka_unit_test(test_everything_can_end_at_each_step_of_a_handshake),
        cmocka_unit_test(test_only_a_verified_certificate_names_the_peer),
        cmocka_unit_test(test_both_sides_know_why_a_handshake_failed),
        cmocka_unit_test(test_a_silent_client_is_disconnected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
