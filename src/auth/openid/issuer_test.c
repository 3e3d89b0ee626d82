// issuer_test.c - when an issuer is asked for its keys, and how long logins wait for them, in virtual time.
#include "auth/openid/issuer.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/text.h"
#include "sim/sim.h"

#define URL "https://id.test/realm"
#define HOUR_NS (3600 * OX_SEC)
#define LATENCY_NS (100 * OX_MS)
// The generator of P-256.
#define POINT                                                                                 \
    "\"kty\":\"EC\",\"crv\":\"P-256\",\"x\":\"axfR8uEsQkf4vOblY6RA8ncDfYEt6zOg9KE5RdiYwpY\"," \
    "\"y\":\"T-NC4v4af5uO5-tKfA-eFivOM1drMV7Oy7ZAaDe_UfU\""

struct rig {
    struct ox_sim *sim;
    struct ox_metrics metrics;
    struct ox_openid_config config;
    struct issuer issuer;
    struct ox_timer answer;
    const char *published; // key ids, or NULL during an outage
    uint64_t latency_ns;
    unsigned fetches;
};

struct login {
    struct ox_key_wait wait;
    bool done;
};

static void rig_answer(struct ox_timer *timer)
{
    struct ox_fetch *fetch = &CONTAINER_OF(timer, struct rig, answer)->issuer.fetch;
    ox_op_finish(&fetch->op, fetch->body.len ? OX_OK : OX_E_IO);
}

// The answer is what is published when the request begins.
static void rig_fetch(struct ox_fetch *fetch)
{
    struct rig *r = CONTAINER_OF(fetch, struct rig, issuer.fetch);
    bool discovery = strcmp(fetch->url, URL "/.well-known/openid-configuration") == 0;
    r->fetches += discovery;
    if (r->published && discovery) {
        ox_str_adds(&fetch->body, "{\"issuer\":\"" URL "\",\"jwks_uri\":\"https://keys.test/\"}");
    } else if (r->published) {
        assert_string_equal(fetch->url, "https://keys.test/");
        ox_str_adds(&fetch->body, "{\"keys\":[");
        for (struct ox_word w = {.at = r->published}; ox_word_next(&w, " ");)
            ox_str_addf(&fetch->body, "{\"kid\":\"%.*s\"," POINT "},", (int)w.len, w.at);
        ox_str_adds(&fetch->body, "{}]}");
    }
    ox_op_begin(&fetch->op);
    ox_timer_start(&r->answer, r->latency_ns);
}

static int setup(void **state)
{
    struct rig *r = *state = ox_malloc(sizeof *r);
    *r = (struct rig){.sim = ox_sim_new(1, NULL), .published = "a", .latency_ns = LATENCY_NS};
    r->config = (struct ox_openid_config){
        .refresh_ns = 18 * HOUR_NS, .expiry_ns = 24 * HOUR_NS, .miss_ns = 300 * OX_SEC, .fetch = rig_fetch};
    struct ox_loop *loop = ox_sim_loop(ox_sim_node_new(r->sim, "broker"));
    ox_metrics_init(&r->metrics);
    ox_timer_init(&r->answer, loop, rig_answer);
    issuer_open(&r->issuer, loop, &r->metrics, URL, &r->config);
    return 0;
}

static int teardown(void **state)
{
    struct rig *r = *state;
    struct ox_op op;
    ox_op_init(&op, r->answer.loop, ox_sim_done, "close");
    issuer_close(&r->issuer, &op);
    assert_int_equal(ox_sim_wait(r->sim, &op), OX_OK);
    ox_sim_free(r->sim);
    ox_free(r);
    return 0;
}

static void login_done(struct ox_key_wait *wait)
{
    CONTAINER_OF(wait, struct login, wait)->done = true;
}

static bool login_is_done(void *login)
{
    return ((const struct login *)login)->done;
}

static bool has_key(const struct rig *r, const char *id)
{
    return ox_jwks_find(&r->issuer.keys, id, "ES256") != NULL;
}

// True if the key is there in the end.
static bool log_in(struct rig *r, const char *id)
{
    struct login login = {.wait.done = login_done};
    if (!has_key(r, id) && issuer_await(&r->issuer, &login.wait, id))
        assert_true(ox_sim_run(r->sim, login_is_done, &login, OX_KEY_WAIT_NS + OX_MS));
    return has_key(r, id);
}

static void test_every_rotation_is_followed_at_once(void **state)
{
    struct rig *r = *state;
    assert_true(log_in(r, "a"));
    r->published = "a b";
    assert_true(log_in(r, "b"));
    r->published = "b c";
    assert_true(log_in(r, "c"));
    assert_false(has_key(r, "a"));
    assert_int_equal(r->fetches, 3);
}

static void test_a_login_outlasts_a_fetch_that_began_before_its_key(void **state)
{
    struct rig *r = *state;
    ox_sim_run_for(r->sim, LATENCY_NS * 3 / 2);
    r->published = "a b";
    assert_true(log_in(r, "b"));
    assert_int_equal(r->fetches, 2);
}

static void test_unknown_ids_cause_one_fetch_in_each_pause(void **state)
{
    struct rig *r = *state;
    assert_true(log_in(r, "a"));
    while (ox_sim_now(r->sim) < HOUR_NS) {
        assert_false(log_in(r, "unknown"));
        ox_sim_run_for(r->sim, 250 * OX_MS);
    }
    assert_int_equal(r->fetches, 1 + 12);
    r->published = "a b";
    ox_sim_run_for(r->sim, r->config.miss_ns);
    assert_true(log_in(r, "b"));
}

static void test_logins_cannot_flood_an_issuer_that_is_down(void **state)
{
    struct rig *r = *state;
    r->published = NULL;
    r->latency_ns = OX_MS;
    while (ox_sim_now(r->sim) < 600 * OX_SEC)
        assert_false(log_in(r, "a"));
    assert_in_range(r->fetches, 1, 601);
    r->published = "a";
    assert_true(log_in(r, "a"));
}

static void test_a_failed_fetch_causes_no_pause_once_the_issuer_is_back(void **state)
{
    struct rig *r = *state;
    assert_true(log_in(r, "a"));
    r->published = NULL;
    assert_false(log_in(r, "b"));
    r->published = "a b";
    ox_sim_run_for(r->sim, 10 * OX_SEC);
    r->published = "a b c";
    assert_true(log_in(r, "c"));
}

static void test_old_keys_are_refreshed_without_a_login(void **state)
{
    struct rig *r = *state;
    assert_true(log_in(r, "a"));
    r->published = "b";
    ox_sim_run_for(r->sim, 18 * HOUR_NS - OX_SEC);
    assert_true(has_key(r, "a"));
    ox_sim_run_for(r->sim, 2 * OX_SEC);
    assert_true(has_key(r, "b") && !has_key(r, "a"));
}

static void test_keys_outlast_an_outage_until_they_expire(void **state)
{
    struct rig *r = *state;
    assert_true(log_in(r, "a"));
    r->published = NULL;
    ox_sim_run_for(r->sim, 24 * HOUR_NS - OX_SEC);
    assert_true(has_key(r, "a"));
    assert_in_range(r->fetches, 6 * 60, 6 * 120 + 10);
    ox_sim_run_for(r->sim, 2 * OX_SEC);
    assert_false(has_key(r, "a"));
    r->published = "a";
    ox_sim_run_for(r->sim, 61 * OX_SEC);
    assert_true(has_key(r, "a"));
}

static void test_a_wait_ends_at_its_limit_or_when_it_is_stopped(void **state)
{
    struct rig *r = *state;
    r->latency_ns = 4 * OX_SEC;
    struct login stopped = {.wait.done = login_done};
    assert_true(issuer_await(&r->issuer, &stopped.wait, "a"));
    ox_key_wait_stop(&stopped.wait);
    assert_false(log_in(r, "a"));
    assert_true(log_in(r, "a"));
    assert_false(stopped.done);
    assert_int_equal(r->fetches, 1);
}

static void test_a_key_is_used_only_as_its_issuer_says(void **state)
{
    (void)state;
    static const char text[] =
        "{\"keys\":[{\"kid\":\"good\",\"use\":\"sig\",\"alg\":\"ES256\",\"key_ops\":[\"verify\"]," POINT "},"
        "{\"kid\":\"use\",\"use\":\"enc\"," POINT "},{\"kid\":\"ops\",\"key_ops\":[\"encrypt\"]," POINT "},"
        "{\"kid\":\"alg\",\"alg\":\"HS256\"," POINT "},{" POINT "},{\"kid\":\"off the curve\"," POINT
        ",\"y\":\"AQAB\"}]}";
    struct ox_jwks set = {0};
    assert_null(ox_jwks_init(&set, text, strlen(text)));
    assert_int_equal(set.count, 1);
    assert_non_null(ox_jwks_find(&set, "good", "ES256"));
    assert_null(ox_jwks_find(&set, "good", "ES384"));
    ox_jwks_fini(&set);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_every_rotation_is_followed_at_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_login_outlasts_a_fetch_that_began_before_its_key, setup, teardown),
        cmocka_unit_test_setup_teardown(test_unknown_ids_cause_one_fetch_in_each_pause, setup, teardown),
        cmocka_unit_test_setup_teardown(test_logins_cannot_flood_an_issuer_that_is_down, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_failed_fetch_causes_no_pause_once_the_issuer_is_back, setup, teardown),
        cmocka_unit_test_setup_teardown(test_old_keys_are_refreshed_without_a_login, setup, teardown),
        cmocka_unit_test_setup_teardown(test_keys_outlast_an_outage_until_they_expire, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_wait_ends_at_its_limit_or_when_it_is_stopped, setup, teardown),
        cmocka_unit_test(test_a_key_is_used_only_as_its_issuer_says),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
