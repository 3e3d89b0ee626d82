// server_test.c - the store against a real server on 127.0.0.1, whose port is the program's argument.
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "metastore/conformance.h"
#include "metastore/zookeeper/relay_test.h"
#include "metastore/zookeeper/zookeeper.h"

// Each test has a chroot of its own. The stores run on the real loop; the calls complete on the fixture's.
struct rig {
    struct conformance c;
    struct fixture *f;
    struct ox_loop *loop;
    uint16_t port;
    char chroot[64];
    uint64_t deadline_ns;
    struct relay relay;
    struct ox_meta *meta;  // connected through the relay
    struct ox_meta *other; // connected directly
    struct ox_str why;
    struct ox_meta_listener listener;
    struct ox_str states; // a letter for each session state that `meta` reported
    struct ox_meta_watch watch;
    int events[OX_META_LOST + 1];
    size_t failed; // the step at which the last multi failed
};

#define UNTIL(r, condition) \
    while (!(condition))    \
    fixture_pass((r)->f, OX_MS)

static void rig_stop(struct ox_timer *timer)
{
    ox_posix_stop(timer->loop);
}

static void rig_pass(struct fixture *f, uint64_t ns)
{
    struct rig *r = CONTAINER_OF(f, struct rig, c.f);
    assert_true(ox_now_ns(r->loop) < r->deadline_ns);
    struct ox_timer timer;
    ox_timer_init(&timer, r->loop, rig_stop);
    ox_timer_start(&timer, ns);
    ox_posix_run(r->loop);
}

static void rig_done(struct ox_op *op)
{
    (void)op;
}

static enum ox_err rig_try_open(struct rig *r, char *give_url, struct ox_meta_zk_config config, struct ox_meta **ret)
{
    struct ox_op op = {0};
    ox_op_init(&op, &r->f->loop, rig_done, "open");
    ox_str_fini(&r->why);
    config.url = give_url;
    config.why = &r->why;
    ox_meta_zk_open(r->loop, &op, &config, ret);
    ox_free(give_url);
    return fixture_wait(r->f, &op);
}

static char *rig_url(const struct rig *r, uint16_t port)
{
    return ox_asprintf("zk:127.0.0.1:%u%s", port, r->chroot);
}

static struct ox_meta *rig_open(struct rig *r, uint16_t port, struct ox_meta_zk_config config)
{
    struct ox_meta *meta = NULL;
    config.create_chroot = true;
    assert_int_equal(rig_try_open(r, rig_url(r, port), config, &meta), OX_OK);
    return meta;
}

static struct ox_meta *rig_open_direct(struct conformance *c)
{
    struct rig *r = CONTAINER_OF(c, struct rig, c);
    return rig_open(r, r->port, (struct ox_meta_zk_config){0});
}

static void rig_init(struct conformance *c)
{
    struct rig *r = CONTAINER_OF(c, struct rig, c);
    r->f = &c->f;
    r->loop = ox_posix_loop_new(NULL);
    r->deadline_ns = ox_now_ns(r->loop) + 120 * OX_SEC;
    snprintf(r->chroot, sizeof r->chroot, "/store-test/%" PRIx64, ox_loop_random(r->loop));
    c->f.pass = rig_pass;
    c->open = rig_open_direct;
    c->printable_names = true;
}

static void rig_fini(struct conformance *c)
{
    ox_posix_loop_free(CONTAINER_OF(c, struct rig, c)->loop);
}

static void rig_session(struct ox_meta_listener *listener, enum ox_meta_session state)
{
    ox_str_add(&CONTAINER_OF(listener, struct rig, listener)->states, &"CDES"[state], 1);
}

static void rig_fired(struct ox_meta_watch *watch, enum ox_meta_event event)
{
    CONTAINER_OF(watch, struct rig, watch)->events[event]++;
}

static int setup(void **state)
{
    struct rig *r = *state;
    *r = (struct rig){.port = r->port, .listener.session = rig_session, .watch.fired = rig_fired};
    fixture_init(&r->c.f);
    rig_init(&r->c);
    relay_start(&r->relay, r->loop, r->port);
    r->other = rig_open_direct(&r->c);
    r->meta = rig_open(r, r->relay.listener->port, (struct ox_meta_zk_config){.grace_ms = 60000});
    ox_meta_listen(r->meta, &r->listener);
    ox_meta_watch(r->meta, &r->watch, "/watched");
    expect_none(r->f, r->meta, "/watched");
    return 0;
}

static void rig_stop_relay(struct rig *r, struct relay *relay)
{
    ox_net_unlisten(relay->listener);
    relay_cut(relay);
    UNTIL(r, ox_list_empty(&relay->pairs));
}

static int teardown(void **state)
{
    struct rig *r = *state;
    assert_int_equal(fixture_close(r->f, r->meta), OX_OK);
    assert_int_equal(fixture_close(r->f, r->other), OX_OK);
    rig_stop_relay(r, &r->relay);
    ox_str_fini(&r->states);
    ox_str_fini(&r->why);
    rig_fini(&r->c);
    fixture_fini(r->f);
    return 0;
}

static void disconnect(struct rig *r)
{
    r->relay.refuse = true;
    relay_cut(&r->relay);
    UNTIL(r, r->meta->session == OX_META_DISCONNECTED);
}

static void reconnect(struct rig *r)
{
    r->relay.refuse = false;
    UNTIL(r, r->meta->session == OX_META_CONNECTED);
}

static void put(struct rig *r, struct ox_meta *meta, const char *path, const char *value)
{
    assert_int_equal(fixture_put(r->f, meta, path, value, OX_META_ANY, 0), OX_OK);
}

static void put_start(struct rig *r, struct ox_meta_put *op, const char *path, int64_t expected)
{
    *op = (struct ox_meta_put){0};
    ox_op_init(&op->op, &r->f->loop, rig_done, "put");
    ox_meta_put(r->meta, op, path, ox_buf_static("new", 3), expected, 0);
}

static enum ox_err put_wait(struct rig *r, struct ox_meta_put *op)
{
    enum ox_err err = fixture_wait(r->f, &op->op);
    ox_free(op->path);
    return err;
}

// A NULL value expects that the node does not exist.
static void expect_cached(struct rig *r, const char *path, const char *value)
{
    struct ox_meta_get get = {0};
    ox_op_init(&get.op, &r->f->loop, rig_done, "get");
    ox_meta_get_cached(r->meta, &get, path);
    assert_int_equal(fixture_wait(r->f, &get.op), value ? OX_OK : OX_E_NOT_FOUND);
    assert_true(!value || ox_buf_equal(get.value, ox_buf_static(value, strlen(value))));
    ox_buf_unref(&get.value);
}

static void expect_watch_works(struct rig *r)
{
    expect_none(r->f, r->meta, "/watched/child");
    memset(r->events, 0, sizeof r->events);
    put(r, r->other, "/watched", "again");
    put(r, r->other, "/watched/child", "");
    UNTIL(r, r->events[OX_META_CHANGED] && r->events[OX_META_CHILDREN_CHANGED]);
}

static void test_reconnection_keeps_session_calls_and_watches(void **state)
{
    struct rig *r = *state;
    uint64_t session = r->meta->session_id;
    assert_int_equal(fixture_put(r->f, r->meta, "/mine", "", OX_META_ABSENT, OX_META_EPHEMERAL), OX_OK);
    disconnect(r);
    struct ox_meta_put waiting;
    put_start(r, &waiting, "/mine", 0);
    put(r, r->other, "/watched", "missed");
    reconnect(r);
    assert_int_equal(put_wait(r, &waiting), OX_OK);
    assert_int_equal(waiting.stat.ephemeral_session, session);
    assert_int_equal(r->meta->session_id, session);
    assert_string_equal(ox_str_get(&r->states), "DC");
    assert_int_equal(r->events[OX_META_LOST], 1);
    expect_watch_works(r);
}

static void test_expiry_fails_waiting_calls_and_starts_a_new_session(void **state)
{
    struct rig *r = *state;
    struct ox_meta_zk_config same = {.resume = ox_meta_zk_session(r->meta)};
    assert_int_equal(fixture_put(r->f, r->meta, "/mine", "", OX_META_ABSENT, OX_META_EPHEMERAL), OX_OK);
    disconnect(r);
    struct ox_meta_put waiting;
    put_start(r, &waiting, "/late", OX_META_ABSENT);
    assert_int_equal(fixture_close(r->f, rig_open(r, r->port, same)), OX_OK);
    reconnect(r);
    assert_int_equal(put_wait(r, &waiting), OX_E_SESSION_EXPIRED);
    assert_int_not_equal(r->meta->session_id, same.resume.id);
    assert_string_equal(ox_str_get(&r->states), "DEC");
    expect_children(r->f, r->meta, "/", "");
    assert_int_equal(r->events[OX_META_LOST], 1);
    expect_watch_works(r);
    assert_int_equal(fixture_close(r->f, rig_open(r, r->port, same)), OX_OK); // a dead session is simply replaced
}

static void test_lost_reply_is_unknown_and_not_repeated(void **state)
{
    struct rig *r = *state;
    put(r, r->meta, "/a", "old");
    size_t before = r->relay.reply_bytes;
    r->relay.drop_replies = true;
    struct ox_meta_put lost;
    put_start(r, &lost, "/a", OX_META_ANY);
    UNTIL(r, r->relay.reply_bytes > before);
    relay_cut(&r->relay);
    assert_int_equal(put_wait(r, &lost), OX_E_UNKNOWN_OUTCOME);
    expect_node(r->f, r->meta, "/a", "new", 1);
}

static void test_lost_write_is_unknown_and_lost_read_is_repeated(void **state)
{
    struct rig *r = *state;
    put(r, r->meta, "/a", "old");
    size_t before = r->relay.request_bytes;
    r->relay.drop_requests = true;
    struct ox_meta_put lost;
    struct ox_meta_get get = {0};
    put_start(r, &lost, "/a", 0);
    ox_op_init(&get.op, &r->f->loop, rig_done, "get");
    ox_meta_get(r->meta, &get, "/a");
    UNTIL(r, r->relay.request_bytes > before);
    relay_cut(&r->relay);
    assert_int_equal(put_wait(r, &lost), OX_E_UNKNOWN_OUTCOME);
    assert_int_equal(fixture_wait(r->f, &get.op), OX_OK);
    assert_int_equal(get.stat.version, 0);
    ox_buf_unref(&get.value);
}

static void test_calls_fail_without_effect_after_the_grace_period(void **state)
{
    struct rig *r = *state;
    struct ox_meta *hasty = rig_open(r, r->relay.listener->port, (struct ox_meta_zk_config){.grace_ms = 50});
    disconnect(r);
    UNTIL(r, hasty->session == OX_META_DISCONNECTED);
    assert_int_equal(fixture_put(r->f, hasty, "/a", "", OX_META_ANY, 0), OX_E_DISCONNECTED);
    assert_int_equal(fixture_close(r->f, hasty), OX_OK);
    expect_none(r->f, r->other, "/a");
}

static void test_session_moves_past_dead_and_silent_servers(void **state)
{
    struct rig *r = *state;
    struct relay silent, spare;
    relay_start(&silent, r->loop, r->port);
    relay_start(&spare, r->loop, r->port);
    silent.refuse = spare.refuse = true;
    char *url = ox_asprintf("zk:localhost:%u,127.0.0.1:%u;127.0.0.1:%u", r->relay.listener->port, silent.listener->port,
                            spare.listener->port);
    struct ox_meta *meta = NULL;
    assert_int_equal(rig_try_open(r, url, (struct ox_meta_zk_config){0}, &meta), OX_OK);
    uint64_t session = meta->session_id;
    silent.refuse = spare.refuse = false;
    silent.drop_requests = true;
    disconnect(r);
    expect_none(r->f, meta, r->chroot);
    assert_true(silent.request_bytes > 0 && spare.reply_bytes > 0);
    assert_int_equal(meta->session_id, session);
    assert_int_equal(fixture_close(r->f, meta), OX_OK);
    rig_stop_relay(r, &silent);
    rig_stop_relay(r, &spare);
}

static void test_chroot_is_created_by_the_first_write_only(void **state)
{
    struct rig *r = *state;
    struct ox_meta *meta = NULL;
    struct ox_meta_zk_config existing = {0};
    assert_int_equal(rig_try_open(r, rig_url(r, r->port), existing, &meta), OX_E_NOT_FOUND);
    assert_non_null(strstr(ox_str_get(&r->why), r->chroot));
    put(r, r->meta, "/a", "");
    assert_int_equal(rig_try_open(r, ox_asprintf("zk:127.0.0.1:%u", r->port), existing, &meta), OX_OK);
    expect_children(r->f, meta, r->chroot, "a");
    assert_int_equal(fixture_close(r->f, meta), OX_OK);
}

static void test_server_that_lost_the_chroot_is_not_believed(void **state)
{
    struct rig *r = *state;
    struct ox_meta *meta = NULL;
    put(r, r->other, "/inner", "");
    char *url = ox_asprintf("zk:127.0.0.1:%u%s/inner", r->relay.listener->port, r->chroot);
    assert_int_equal(rig_try_open(r, url, (struct ox_meta_zk_config){.grace_ms = 1000}, &meta), OX_OK);
    assert_int_equal(fixture_del(r->f, r->other, "/inner", 0), OX_OK);
    put(r, r->other, "/inner", "");
    relay_cut(&r->relay);
    char *value;
    assert_int_equal(fixture_get(r->f, meta, "/a", &value, NULL), OX_E_DISCONNECTED);
    assert_int_equal(fixture_close(r->f, meta), OX_OK);
}

static void test_reads_are_pipelined(void **state)
{
    struct rig *r = *state;
    struct ox_meta_get gets[100] = {0};
    size_t before = r->relay.request_bytes;
    r->relay.drop_replies = true;
    for (size_t i = 0; i < OX_COUNT(gets); i++) {
        ox_op_init(&gets[i].op, &r->f->loop, rig_done, "get");
        ox_meta_get(r->meta, &gets[i], "/a");
    }
    UNTIL(r, r->relay.request_bytes >= before + OX_COUNT(gets) * strlen(r->chroot));
    relay_cut(&r->relay);
    for (size_t i = 0; i < OX_COUNT(gets); i++)
        assert_int_equal(fixture_wait(r->f, &gets[i].op), OX_E_NOT_FOUND);
}

// A transaction that creates /a/NAME and /b/NAME.
struct pair {
    struct ox_meta_multi multi;
    struct ox_meta_step steps[2];
    char paths[2][16];
};

static void pair_start(struct rig *r, struct pair *p, size_t name)
{
    p->multi = (struct ox_meta_multi){.steps = p->steps, .count = OX_COUNT(p->steps)};
    for (size_t i = 0; i < OX_COUNT(p->steps); i++) {
        snprintf(p->paths[i], sizeof p->paths[i], "/%c/%u", "ab"[i], (unsigned)name);
        p->steps[i] = (struct ox_meta_step){OX_META_PUT, p->paths[i], .expected = OX_META_ABSENT};
    }
    ox_op_init(&p->multi.op, &r->f->loop, rig_done, "multi");
    ox_meta_multi(r->meta, &p->multi);
}

// A write whose answer is lost has been sent. One that waited for another is sent on the next connection, and succeeds.
static void test_unrelated_transactions_are_pipelined(void **state)
{
    struct rig *r = *state;
    struct pair pairs[20];
    size_t before = r->relay.request_bytes;
    r->relay.drop_replies = true;
    for (size_t i = 0; i < OX_COUNT(pairs); i++)
        pair_start(r, &pairs[i], i);
    UNTIL(r, r->relay.request_bytes >= before + 2 * strlen(r->chroot));
    relay_cut(&r->relay);
    size_t sent = 0;
    for (size_t i = 0; i < OX_COUNT(pairs); i++)
        sent += fixture_wait(r->f, &pairs[i].multi.op) == OX_E_UNKNOWN_OUTCOME;
    assert_int_equal(sent, OX_COUNT(pairs));
}

// The parents are missing, so the transactions are sent again.
static void test_no_call_overtakes_a_related_transaction(void **state)
{
    struct rig *r = *state;
    struct pair pairs[3];
    pair_start(r, &pairs[0], 0);
    pair_start(r, &pairs[1], 1);
    expect_node(r->f, r->meta, "/b/1", "", 0);
    assert_int_equal(pairs[0].multi.op.err, OX_OK);
    assert_int_equal(fixture_del(r->f, r->meta, "/b/0", OX_META_ANY), OX_OK);
    assert_int_equal(fixture_del(r->f, r->meta, "/b/1", OX_META_ANY), OX_OK);
    assert_int_equal(fixture_del(r->f, r->meta, "/b", OX_META_ANY), OX_OK);
    pair_start(r, &pairs[2], 2);
    expect_children(r->f, r->meta, "/a", "0,1,2");
}

// The puts also race for their missing parents, and the listing must not overtake them.
static void test_child_list_may_exceed_a_packet(void **state)
{
    struct rig *r = *state;
    struct ox_meta_put puts[1200];
    for (size_t i = 0; i < OX_COUNT(puts); i++) {
        char *path = ox_asprintf("/long/list/%01000zu", i);
        put_start(r, &puts[i], path, OX_META_ABSENT);
        ox_free(path);
    }
    char *names;
    assert_int_equal(fixture_children(r->f, r->meta, "/long/list", &names), OX_OK);
    assert_int_equal(strlen(names) + 1, OX_COUNT(puts) * 1001);
    ox_free(names);
    for (size_t i = 0; i < OX_COUNT(puts); i++)
        assert_int_equal(put_wait(r, &puts[i]), OX_OK);
}

// Here the parents make the packet too large, which only the second attempt can know.
static void test_oversized_write_keeps_the_connection(void **state)
{
    struct rig *r = *state;
    struct ox_str path = {0};
    for (int i = 0; i < 30; i++)
        ox_str_addf(&path, "/%04000d", i);
    assert_int_equal(fixture_put(r->f, r->meta, path.data, "", OX_META_ABSENT, 0), OX_E_TOO_BIG);
    ox_str_fini(&path);
    assert_int_equal(fixture_put(r->f, r->meta, "/\xf0\x9f\x98\x80", "", OX_META_ABSENT, 0), OX_E_INVALID);
    expect_children(r->f, r->meta, "/", "");
    assert_string_equal(ox_str_get(&r->states), "");
}

static void test_cache_follows_writes_and_outlasts_an_outage(void **state)
{
    struct rig *r = *state;
    expect_cached(r, "/a", NULL);
    expect_cached(r, "/none", NULL);
    put(r, r->meta, "/a", "own");
    expect_cached(r, "/a", "own");
    put(r, r->other, "/a", "foreign");
    expect_none(r->f, r->meta, "/none"); // the event arrives before this answer
    expect_cached(r, "/a", "foreign");
    disconnect(r);
    put(r, r->other, "/a", "missed");
    expect_cached(r, "/a", "foreign");
    expect_cached(r, "/none", NULL);
    reconnect(r);
    expect_cached(r, "/a", "missed");
    assert_int_equal(fixture_del(r->f, r->meta, "/a", OX_META_ANY), OX_OK);
    expect_cached(r, "/a", NULL);
}

static void put_children(struct rig *r, size_t from, size_t to)
{
    for (size_t i = from; i < to; i++) {
        char *path = ox_asprintf("/watched/%0100zu", i);
        put(r, r->other, path, "");
        ox_free(path);
    }
    expect_none(r->f, r->meta, "/none"); // the events arrive before this answer
}

static void list_watched(struct rig *r)
{
    char *names;
    assert_int_equal(fixture_children(r->f, r->meta, "/watched", &names), OX_OK);
    ox_free(names);
    memset(r->events, 0, sizeof r->events);
}

static void test_changes_of_a_long_list_do_not_download_it(void **state)
{
    struct rig *r = *state;
    put_children(r, 0, 200);
    size_t before = r->relay.reply_bytes;
    list_watched(r);
    size_t listing_bytes = r->relay.reply_bytes - before;
    put_children(r, 200, 250);
    assert_true(r->events[OX_META_CHILDREN_CHANGED] > 0);
    assert_in_range(r->relay.reply_bytes - before, 0, 10 * listing_bytes);
    list_watched(r);
    put_children(r, 250, 251);
    assert_true(r->events[OX_META_CHILDREN_CHANGED] > 0);
}

static void test_watch_on_a_long_list_goes_on_without_a_listing(void **state)
{
    struct rig *r = *state;
    put_children(r, 0, 100);
    list_watched(r);
    put_children(r, 100, 101);
    memset(r->events, 0, sizeof r->events);
    put_children(r, 101, 102);
    UNTIL(r, r->events[OX_META_CHILDREN_CHANGED]);
    expect_none(r->f, r->meta, "/none");
    memset(r->events, 0, sizeof r->events);
    put_children(r, 102, 103);
    assert_true(r->events[OX_META_CHILDREN_CHANGED] > 0);
}

// ---- imports

#define CREATED_MS 1234567

#define IMPORT(node, number)                                                                         \
    {                                                                                                \
        OX_META_PUT, (node), ox_buf_static("copy", 4), OX_META_ANY, .import = &(struct ox_meta_stat) \
        {                                                                                            \
            .version = (number), .created_ms = CREATED_MS                                            \
        }                                                                                            \
    }

static enum ox_err multi(struct rig *r, struct ox_meta *meta, struct ox_meta_step *steps, size_t count)
{
    return fixture_multi(r->f, meta, steps, count, &r->failed);
}

static void import(struct rig *r, struct ox_meta *meta, const char *path, int64_t version)
{
    struct ox_meta_step step = IMPORT(path, version);
    assert_int_equal(multi(r, meta, &step, 1), OX_OK);
    assert_int_equal(step.ret_version, version);
}

static enum ox_err load_imports(struct rig *r, struct ox_meta *meta)
{
    struct ox_op op = {0};
    ox_op_init(&op, &r->f->loop, rig_done, "load");
    ox_meta_load_imports(meta, &op);
    return fixture_wait(r->f, &op);
}

static void expect_everywhere(struct rig *r, const char *path, int64_t version, bool imported)
{
    struct ox_meta *sessions[] = {rig_open_direct(&r->c), r->meta, r->other};
    for (size_t i = 0; i < OX_COUNT(sessions); i++) {
        assert_int_equal(load_imports(r, sessions[i]), OX_OK);
        struct ox_meta_step check = {OX_META_CHECK, path, .expected = version};
        assert_int_equal(multi(r, sessions[i], &check, 1), OX_OK);
        struct ox_meta_get get = {0};
        ox_op_init(&get.op, &r->f->loop, rig_done, "get");
        ox_meta_get_cached(sessions[i], &get, path);
        assert_int_equal(fixture_wait(r->f, &get.op), OX_OK);
        assert_int_equal(get.stat.version, version);
        assert_int_equal(get.stat.created_ms == CREATED_MS, imported);
        ox_buf_unref(&get.value);
    }
    assert_int_equal(fixture_close(r->f, sessions[0]), OX_OK);
}

static void test_all_sessions_count_on_from_the_latest_import(void **state)
{
    struct rig *r = *state;
    const int64_t versions[] = {INT64_C(1) << 40, 7, 0};
    for (size_t i = 0; i < OX_COUNT(versions); i++) {
        import(r, r->other, "/a/b", versions[i]);
        expect_none(r->f, r->meta, "/none"); // the event arrives before this answer
        expect_cached(r, "/a/b", "copy");
        expect_everywhere(r, "/a/b", versions[i], true);
        assert_int_equal(fixture_put(r->f, r->meta, "/a/b", "", versions[i], 0), OX_OK);
        assert_int_equal(fixture_put(r->f, r->other, "/a/b", "", versions[i], 0), OX_E_BAD_VERSION);
        expect_everywhere(r, "/a/b", versions[i] + 1, true);
    }
    expect_children(r->f, r->meta, "/", "a");
}

// Versions 5 and 4 would be ZooKeeper's 0, which the new node has, and its -1, which matches any.
static void test_imported_version_does_not_match_an_unseen_new_node(void **state)
{
    struct rig *r = *state;
    import(r, r->meta, "/a", 5);
    assert_int_equal(fixture_put(r->f, r->meta, "/a", "", 4, 0), OX_E_BAD_VERSION);
    assert_int_equal(load_imports(r, r->other), OX_OK);
    assert_int_equal(fixture_del(r->f, r->other, "/a", 5), OX_OK);
    struct ox_meta_step absent = {OX_META_CHECK, "/a", .expected = OX_META_ABSENT};
    assert_int_equal(multi(r, r->other, &absent, 1), OX_OK);
    put(r, r->other, "/a/child", "");
    assert_int_equal(fixture_put(r->f, r->meta, "/a", "", 5, 0), OX_E_BAD_VERSION);
    expect_everywhere(r, "/a", 0, false);
}

static void test_imported_ephemeral_node_ends_with_its_session(void **state)
{
    struct rig *r = *state;
    struct ox_meta *owner = rig_open_direct(&r->c);
    struct ox_meta_step step = IMPORT("/lock", 3);
    step.expected = OX_META_ABSENT;
    step.flags = OX_META_EPHEMERAL;
    assert_int_equal(multi(r, owner, &step, 1), OX_OK);
    assert_int_equal(multi(r, r->other, &step, 1), OX_E_BAD_VERSION);
    expect_everywhere(r, "/lock", 3, true);
    assert_int_equal(fixture_close(r->f, owner), OX_OK);
    UNTIL(r, fixture_put(r->f, r->other, "/lock", "", OX_META_ABSENT, OX_META_EPHEMERAL) == OX_OK);
    assert_int_equal(fixture_del(r->f, r->meta, "/lock", 3), OX_E_BAD_VERSION);
    expect_everywhere(r, "/lock", 0, false);
}

static void test_steps_see_the_imports_of_their_own_transaction(void **state)
{
    struct rig *r = *state;
    struct ox_meta_step steps[] = {
        IMPORT("/a/b", 4),
        IMPORT("/a", 9),
        {OX_META_PUT, "/a", .expected = 9},
        {OX_META_DELETE, "/a/b", .expected = 4},
        {OX_META_PUT, "/a/b", .expected = OX_META_ABSENT},
    };
    assert_int_equal(multi(r, r->meta, steps, OX_COUNT(steps)), OX_OK);
    assert_int_equal(steps[2].ret_version, 10);
    expect_everywhere(r, "/a", 10, true);
    expect_everywhere(r, "/a/b", 0, false);
}

static void test_failed_check_fences_an_import_and_its_record(void **state)
{
    struct rig *r = *state;
    import(r, r->meta, "/fence", 8);
    import(r, r->meta, "/a", 5);
    struct ox_meta_step steps[] = {IMPORT("/a", 50), IMPORT("/b/c", 1), {OX_META_CHECK, "/fence", .expected = 7}};
    assert_int_equal(multi(r, r->meta, steps, OX_COUNT(steps)), OX_E_BAD_VERSION);
    assert_int_equal(r->failed, 2);
    expect_everywhere(r, "/a", 5, true);
    expect_none(r->f, r->meta, "/b");
}

static void test_import_with_a_lost_reply_is_seen_by_the_next_read(void **state)
{
    struct rig *r = *state;
    import(r, r->meta, "/first", 1);
    size_t before = r->relay.reply_bytes;
    r->relay.drop_replies = true;
    struct ox_meta_step step = IMPORT("/a", 5);
    struct ox_meta_multi lost = {.steps = &step, .count = 1};
    ox_op_init(&lost.op, &r->f->loop, rig_done, "multi");
    ox_meta_multi(r->meta, &lost);
    UNTIL(r, r->relay.reply_bytes > before);
    relay_cut(&r->relay);
    assert_int_equal(fixture_wait(r->f, &lost.op), OX_E_UNKNOWN_OUTCOME);
    expect_node(r->f, r->meta, "/a", "copy", 5);
}

static void test_many_records_are_loaded_and_a_damaged_one_is_refused(void **state)
{
    struct rig *r = *state;
    for (int64_t version = 0; version <= 300; version += 3)
        import(r, r->other, "/a", version);
    expect_everywhere(r, "/a", 300, true);
    put(r, r->other, "/oxbow-imports/0/nodes", "\1cut");
    assert_int_equal(load_imports(r, r->meta), OX_E_CORRUPT);
    struct ox_meta *meta = NULL;
    assert_int_equal(rig_try_open(r, rig_url(r, r->port), (struct ox_meta_zk_config){0}, &meta), OX_E_CORRUPT);
    assert_non_null(strstr(ox_str_get(&r->why), "/oxbow-imports"));
}

// A write as a broker makes it during a move: it creates /a/NAME and /b/NAME, and checks version 8 of /fence.
struct fenced {
    struct ox_meta_multi multi;
    struct ox_meta_step steps[3];
    char paths[2][16];
};

static void fenced_start(struct rig *r, struct fenced *w, unsigned name)
{
    w->multi = (struct ox_meta_multi){.steps = w->steps, .count = OX_COUNT(w->steps)};
    for (size_t i = 0; i < OX_COUNT(w->paths); i++) {
        snprintf(w->paths[i], sizeof w->paths[i], "/%c/%u", "ab"[i], name);
        w->steps[i] = (struct ox_meta_step){OX_META_PUT, w->paths[i], .expected = OX_META_ABSENT};
    }
    w->steps[2] = (struct ox_meta_step){OX_META_CHECK, "/fence", .expected = 8};
    ox_op_init(&w->multi.op, &r->f->loop, rig_done, "multi");
    ox_meta_multi(r->meta, &w->multi);
}

static void test_writes_that_check_the_same_node_are_pipelined(void **state)
{
    struct rig *r = *state;
    struct fenced writes[20];
    import(r, r->meta, "/fence", 8);
    size_t before = r->relay.request_bytes;
    r->relay.drop_replies = true;
    for (unsigned i = 0; i < OX_COUNT(writes); i++)
        fenced_start(r, &writes[i], i);
    UNTIL(r, r->relay.request_bytes >= before + 2 * strlen(r->chroot));
    relay_cut(&r->relay);
    for (size_t i = 0; i < OX_COUNT(writes); i++)
        assert_int_equal(fixture_wait(r->f, &writes[i].multi.op), OX_E_UNKNOWN_OUTCOME);
}

// Each write changes the guard that all the others check for the fence.
static void test_writes_that_race_for_a_guard_all_succeed(void **state)
{
    struct rig *r = *state;
    struct fenced writes[40];
    struct ox_meta_step steps[OX_COUNT(writes) + 1] = {IMPORT("/fence", 8)};
    for (unsigned i = 0; i < OX_COUNT(writes); i++) {
        snprintf(writes[i].paths[0], sizeof writes[i].paths[0], "/a/%u", i);
        steps[i + 1] = steps[0];
        steps[i + 1].path = writes[i].paths[0];
    }
    assert_int_equal(multi(r, r->meta, steps, OX_COUNT(steps)), OX_OK);
    for (size_t i = 0; i < OX_COUNT(writes); i++)
        assert_int_equal(fixture_del(r->f, r->meta, writes[i].paths[0], 8), OX_OK);
    for (unsigned i = 0; i < OX_COUNT(writes); i++)
        fenced_start(r, &writes[i], i);
    for (size_t i = 0; i < OX_COUNT(writes); i++)
        assert_int_equal(fixture_wait(r->f, &writes[i].multi.op), OX_OK);
    expect_everywhere(r, "/fence", 8, true);
}

static enum ox_err make_read_only(struct rig *r, const char *path)
{
    struct ox_op op = {0};
    ox_op_init(&op, &r->f->loop, rig_done, "read_only");
    ox_meta_make_read_only(r->meta, &op, path);
    return fixture_wait(r->f, &op);
}

static void test_read_only_node_keeps_its_value_and_children(void **state)
{
    struct rig *r = *state;
    put(r, r->other, "/a/b", "");
    assert_int_equal(make_read_only(r, "/a"), OX_OK);
    assert_int_equal(make_read_only(r, "/a"), OX_OK);
    assert_int_equal(make_read_only(r, "/none"), OX_E_NOT_FOUND);
    assert_int_equal(fixture_put(r->f, r->other, "/a", "x", OX_META_ANY, 0), OX_E_ACCESS);
    assert_int_equal(fixture_put(r->f, r->other, "/a/c", "", OX_META_ANY, 0), OX_E_ACCESS);
    assert_int_equal(fixture_del(r->f, r->other, "/a/b", OX_META_ANY), OX_E_ACCESS);
    expect_node(r->f, r->other, "/a", "", 0);
    put(r, r->other, "/a/b", "still writable");
}

#define RIG_TEST(test) cmocka_unit_test_prestate_setup_teardown(test, setup, teardown, &rig)

int main(int argc, char **argv)
{
    int64_t port;
    if (argc != 2 || ox_parse_i64(argv[1], 1, UINT16_MAX, &port) != OX_OK) {
        fprintf(stderr, "usage: %s ZOOKEEPER-PORT\n", argv[0]);
        return 2;
    }
    struct rig rig = {.port = (uint16_t)port};
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_reconnection_keeps_session_calls_and_watches),
        RIG_TEST(test_expiry_fails_waiting_calls_and_starts_a_new_session),
        RIG_TEST(test_lost_reply_is_unknown_and_not_repeated),
        RIG_TEST(test_lost_write_is_unknown_and_lost_read_is_repeated),
        RIG_TEST(test_calls_fail_without_effect_after_the_grace_period),
        RIG_TEST(test_session_moves_past_dead_and_silent_servers),
        RIG_TEST(test_chroot_is_created_by_the_first_write_only),
        RIG_TEST(test_server_that_lost_the_chroot_is_not_believed),
        RIG_TEST(test_reads_are_pipelined),
        RIG_TEST(test_unrelated_transactions_are_pipelined),
        RIG_TEST(test_no_call_overtakes_a_related_transaction),
        RIG_TEST(test_child_list_may_exceed_a_packet),
        RIG_TEST(test_oversized_write_keeps_the_connection),
        RIG_TEST(test_cache_follows_writes_and_outlasts_an_outage),
        RIG_TEST(test_changes_of_a_long_list_do_not_download_it),
        RIG_TEST(test_watch_on_a_long_list_goes_on_without_a_listing),
        RIG_TEST(test_all_sessions_count_on_from_the_latest_import),
        RIG_TEST(test_imported_version_does_not_match_an_unseen_new_node),
        RIG_TEST(test_imported_ephemeral_node_ends_with_its_session),
        RIG_TEST(test_steps_see_the_imports_of_their_own_transaction),
        RIG_TEST(test_failed_check_fences_an_import_and_its_record),
        RIG_TEST(test_import_with_a_lost_reply_is_seen_by_the_next_read),
        RIG_TEST(test_many_records_are_loaded_and_a_damaged_one_is_refused),
        RIG_TEST(test_writes_that_check_the_same_node_are_pipelined),
        RIG_TEST(test_writes_that_race_for_a_guard_all_succeed),
        RIG_TEST(test_read_only_node_keeps_its_value_and_children),
    };
    rig.c.has_queue = true;
    int failures = conformance_run("conformance", &rig.c, rig_init, rig_fini);
    return failures + cmocka_run_group_tests(tests, NULL, NULL);
}
