// call_test.c - calls to a simulated server that sends a prepared response to every connection.
#include "client/http/call.h"

#include <setjmp.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "sim/sim.h"

#define OK_RESPONSE "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n[]"
#define CUT_RESPONSE "HTTP/1.1 200 OK\r\n\r\n["
#define CHUNKED(body) "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n" body
#define REDIRECT(path) "HTTP/1.1 307 x\r\nLocation: http://server:80" path "\r\nContent-Length: 0\r\n\r\n"

struct server {
    const char *response; // NULL: it stays silent. The path /ok always gets OK_RESPONSE
    struct ox_str request;
    struct ox_stream *stream;
    struct ox_timer reset; // of the connection, after CUT_RESPONSE
    unsigned connections, requests;
    unsigned drops; // so many requests end their connection instead of getting a response
};

static void server_reset(struct ox_timer *timer)
{
    ox_stream_abort(CONTAINER_OF(timer, struct server, reset)->stream, OX_E_DISCONNECTED);
}

static void server_space(struct ox_stream *s, uint8_t **ret_data, size_t *ret_len)
{
    struct server *server = s->owner;
    *ret_len = 100;
    *ret_data = (uint8_t *)ox_str_reserve(&server->request, *ret_len);
}

static void server_filled(struct ox_stream *s, size_t n)
{
    struct server *server = s->owner;
    ox_str_grew(&server->request, n);
    const char *text = strstr(server->request.data, "PUT /ok ") ? OK_RESPONSE : server->response;
    if (!text || !strstr(server->request.data, "Content-Length: 2\r\n\r\n{}"))
        return;
    assert_non_null(strstr(server->request.data, " HTTP/1.1\r\nHost: server:80\r\n"));
    bool closes = strstr(server->request.data, "Connection: close\r\n") || strstr(text, "OK\r\n\r\n");
    ox_str_truncate(&server->request, 0);
    server->requests++;
    if (server->drops) {
        server->drops--;
        ox_stream_close(s);
        return;
    }
    struct ox_buf response = ox_buf_static(text, strlen(text));
    ox_stream_write(s, &response, 1);
    if (strcmp(text, CUT_RESPONSE) != 0) {
        if (closes)
            ox_stream_close(s);
        return;
    }
    ox_timer_init(&server->reset, s->loop, server_reset);
    ox_timer_start(&server->reset, 100 * OX_MS);
}

static void server_closed(struct ox_stream *s, enum ox_err err)
{
    struct server *server = s->owner;
    if (server->stream == s)
        server->stream = NULL;
    (void)err;
}

static void server_accept(struct ox_listener *l, struct ox_stream *give_s)
{
    static const struct ox_stream_events events = {.space = server_space, .filled = server_filled, .closed = server_closed};
    struct server *server = l->owner;
    ox_str_fini(&server->request);
    server->connections++;
    server->stream = give_s;
    give_s->owner = server;
    give_s->events = &events;
}

struct world {
    struct ox_sim *sim;
    struct ox_sim_node *client;
    struct server server;
    struct ox_listener *listener;
    struct ox_http_pool *pool;
};

static int setup(void **state)
{
    struct world *w = *state = ox_malloc(sizeof *w);
    w->sim = ox_sim_new(1, NULL);
    w->client = ox_sim_node_new(w->sim, "client");
    w->pool = ox_http_pool_new();
    ox_sim_faults(w->sim)->net_chop = 1000000;
    assert_int_equal(ox_net_listen(ox_sim_net(ox_sim_node_new(w->sim, "server")), "0.0.0.0", 80, &w->listener), OX_OK);
    w->listener->owner = &w->server;
    w->listener->accept = server_accept;
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;
    ox_http_pool_free(w->pool);
    ox_net_unlisten(w->listener);
    ox_sim_run_for(w->sim, 5 * OX_SEC);
    assert_null(w->server.stream);
    ox_str_fini(&w->server.request);
    ox_sim_free(w->sim);
    ox_free(w);
    return 0;
}

// The call is canceled after so many steps of the simulator, if it lasts that long.
static enum ox_err call_in(struct world *w, struct ox_http_pool *pool, const char *url, unsigned steps)
{
    struct ox_http_call call = {.pool = pool};
    ox_op_init(&call.op, ox_sim_loop(w->client), ox_sim_done, "call");
    ox_http_call(ox_sim_net(w->client), &call, "PUT", url, "{}");
    while (steps > 0 && ox_op_pending(&call.op) && ox_sim_step(w->sim))
        steps--;
    ox_op_cancel(&call.op);
    enum ox_err err = ox_sim_wait(w->sim, &call.op);
    assert_int_equal(call.status, err ? 0 : 200);
    assert_string_equal(ox_str_get(&call.body), err ? "" : "[]");
    ox_http_call_fini(&call);
    return err;
}

static enum ox_err call_for(const char *url, const char *response, unsigned steps)
{
    void *state;
    setup(&state);
    struct world *w = state;
    w->server.response = response;
    enum ox_err err = call_in(w, NULL, url, steps);
    teardown(&state);
    return err;
}

static enum ox_err call_pooled(struct world *w, const char *response)
{
    w->server.response = response;
    return call_in(w, w->pool, "http://server:80/", UINT32_MAX);
}

static void test_call_reports_each_outcome(void **state)
{
    (void)state;
    static const struct {
        const char *url, *response;
        enum ox_err err;
    } cases[] = {
        {"http://server:80/ok", NULL, OX_OK},
        {"http://server:80/", REDIRECT("/ok"), OX_OK},
        {"http://server:80/", REDIRECT("/"), OX_E_NOT_OWNER},
        {"http://server:80/", NULL, OX_E_TIMEOUT},
        {"http://server:80/", "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n[]", OX_E_DISCONNECTED},
        {"http://server:80/", "HTTP/1.1 200 OK\r\n\r\n[]", OX_OK},
        {"http://server:80/", CUT_RESPONSE, OX_E_DISCONNECTED},
        {"http://server:80/", CHUNKED("1;x=y\r\n[\r\n1\r\n]\r\n0\r\nTrailer: z\r\n\r\n"), OX_OK},
        {"http://server:80/", CHUNKED("2\r\n[]\r\n"), OX_E_DISCONNECTED},
        {"http://server:80/", CHUNKED("1\r\n[]\r\n0\r\n\r\n"), OX_E_MALFORMED},
        {"http://server:80/", CHUNKED("2\r\n[]\r\n0\r\n\r\nmore"), OX_E_MALFORMED},
        {"http://server:80/", "HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\n[]", OX_E_MALFORMED},
        {"http://server:80/", "HTTP/1.1 100 Continue\r\n\r\n" OK_RESPONSE, OX_OK},
        {"http://server:80/", "HTTP/1.1 307 x\r\nlocation:http://server:80/ok\r\ncontent-length:0\r\n\r\n", OX_OK},
        {"http://server:81/", NULL, OX_E_CONNECTION_REFUSED},
        {"http://server:80/a\r\nb", NULL, OX_E_INVALID},
        {"http://server/", NULL, OX_E_INVALID},
    };
    for (size_t i = 0; i < OX_COUNT(cases); i++)
        assert_int_equal(call_for(cases[i].url, cases[i].response, UINT32_MAX), cases[i].err);
}

static void test_call_can_be_canceled_at_every_step(void **state)
{
    (void)state;
    unsigned steps = 0;
    while (call_for("http://server:80/", REDIRECT("/ok"), steps) == OX_E_CANCELED)
        steps++;
    assert_true(steps > 4);
    assert_int_equal(call_for("http://server:80/", REDIRECT("/ok"), steps), OX_OK);
}

static void test_pool_keeps_a_connection_only_after_a_whole_response(void **state)
{
    struct world *w = *state;
    static const struct {
        const char *response;
        enum ox_err err;
        bool is_kept;
    } cases[] = {
        {OK_RESPONSE, OX_OK, true},
        {REDIRECT("/ok"), OX_OK, true},
        {CHUNKED("1\r\n[\r\n1\r\n]\r\n0\r\n\r\n"), OX_OK, true},
        {"HTTP/1.1 100 Continue\r\n\r\n" OK_RESPONSE, OX_OK, true},
        {"HTTP/1.1 200 OK\r\nconnection: Close\r\nContent-Length: 2\r\n\r\n[]", OX_OK, false},
        {"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\n[]", OX_OK, false},
        {"HTTP/1.1 200 OK\r\n\r\n[]", OX_OK, false},
        {CHUNKED("1\r\n[]"), OX_E_MALFORMED, false},
        {CHUNKED("1\r\n["), OX_E_TIMEOUT, false},
    };
    unsigned connections = 1;
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        assert_int_equal(call_pooled(w, cases[i].response), cases[i].err);
        assert_int_equal(call_pooled(w, OK_RESPONSE), OX_OK);
        connections += !cases[i].is_kept;
        assert_int_equal(w->server.connections, connections);
    }
    assert_int_equal(call_in(w, w->pool, "http://server:81/ok", UINT32_MAX), OX_E_CONNECTION_REFUSED);
    assert_int_equal(call_in(w, w->pool, "http://client:80/ok", UINT32_MAX), OX_E_CONNECTION_REFUSED);
}

static void test_pool_repeats_a_request_once_and_only_on_a_reused_connection(void **state)
{
    struct world *w = *state;
    assert_int_equal(call_pooled(w, OK_RESPONSE), OX_OK);
    w->server.drops = 1;
    assert_int_equal(call_pooled(w, OK_RESPONSE), OX_OK);
    assert_int_equal(w->server.requests, 3);
    w->server.drops = 10;
    assert_int_equal(call_in(w, NULL, "http://server:80/ok", UINT32_MAX), OX_E_DISCONNECTED);
    assert_int_equal(w->server.requests, 4);
    assert_int_equal(call_pooled(w, OK_RESPONSE), OX_E_DISCONNECTED);
    assert_int_equal(w->server.requests, 6);
}

static void test_pool_drops_a_connection_that_ends_speaks_or_expires(void **state)
{
    struct world *w = *state;
    struct ox_buf unexpected = ox_buf_static("H", 1);
    assert_int_equal(call_pooled(w, OK_RESPONSE), OX_OK);
    ox_stream_close(w->server.stream);
    ox_sim_run_for(w->sim, OX_SEC);
    assert_int_equal(call_pooled(w, OK_RESPONSE), OX_OK);
    ox_stream_write(w->server.stream, &unexpected, 1);
    for (int i = 0; i < 5; i++) {
        ox_sim_run_for(w->sim, 3 * OX_SEC);
        assert_int_equal(call_pooled(w, OK_RESPONSE), OX_OK);
    }
    assert_int_equal(w->server.connections, 4);
    ox_sim_run_for(w->sim, 11 * OX_SEC);
    assert_null(w->server.stream);
}

static void test_pool_gives_no_call_the_response_of_a_canceled_one(void **state)
{
    struct world *w = *state;
    enum ox_err err = OX_E_CANCELED;
    for (unsigned steps = 0; err == OX_E_CANCELED; steps++) {
        assert_int_equal(call_pooled(w, OK_RESPONSE), OX_OK);
        w->server.response = REDIRECT("/ok");
        err = call_in(w, w->pool, "http://server:80/", steps);
        assert_int_equal(call_pooled(w, NULL), OX_E_TIMEOUT);
    }
    assert_int_equal(err, OX_OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_call_reports_each_outcome),
        cmocka_unit_test(test_call_can_be_canceled_at_every_step),
        cmocka_unit_test_setup_teardown(test_pool_keeps_a_connection_only_after_a_whole_response, setup, teardown),
        cmocka_unit_test_setup_teardown(test_pool_repeats_a_request_once_and_only_on_a_reused_connection, setup, teardown),
        cmocka_unit_test_setup_teardown(test_pool_drops_a_connection_that_ends_speaks_or_expires, setup, teardown),
        cmocka_unit_test_setup_teardown(test_pool_gives_no_call_the_response_of_a_canceled_one, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
