// heartbeat_test.c - nothing takes a bucket from a live cluster, and a takeover outwaits every lease.
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "ledger/bucket/core/lease.h"
#include "ledger/bucket/rig.h"

#define HOME "a:1,b:1/db"
#define ELSEWHERE "c:1/db"

enum { FIRST, SECOND, THIRD };

struct user {
    struct ox_bucket_user user;
    struct ox_bucket_user_info info;
};

struct world {
    struct rig rig;
    struct user users[RIG_CLIENTS];
    struct ox_meta_memory_tree *copy;
    uint64_t mark;
    uint64_t took_ms; // the last roll call or rebuild
};

static void user_describe(struct ox_bucket_user *user, struct ox_bucket_user_info *info)
{
    *info = CONTAINER_OF(user, struct user, user)->info;
}

static void open_on(struct world *w, size_t client, struct ox_meta_memory_tree *tree, const char *address)
{
    static const char *const names[] = {"first:80", "second:80", "third:80"};
    struct ox_meta_memory_tree *original = w->rig.tree;
    struct user *u = &w->users[client];
    *u = (struct user){{user_describe}, {.broker = names[client], .directory = client + 1}};
    snprintf(u->info.address, sizeof u->info.address, "%s", address);
    w->rig.params.user = &u->user;
    w->rig.tree = tree;
    assert_int_equal(rig_connect(&w->rig, client), OX_OK);
    w->rig.tree = original;
}

static void open_copy(struct world *w, const char *address)
{
    ox_meta_memory_tree_copy(w->copy, w->rig.tree);
    open_on(w, THIRD, w->copy, address);
}

static enum ox_err timed(struct world *w, struct ox_op *op)
{
    uint64_t began_ns = ox_sim_now(w->rig.sim);
    enum ox_err err = ox_sim_wait(w->rig.sim, op);
    w->took_ms = (ox_sim_now(w->rig.sim) - began_ns) / OX_MS;
    return err;
}

// The result's strings are freed.
static struct ox_place_users look(struct world *w, size_t client, bool roll_call)
{
    struct ox_place_users users = {.roll_call = roll_call};
    ox_op_init(&users.op, w->rig.places[client]->loop, ox_sim_done, "users");
    ox_place_users(w->rig.places[client], &users);
    (void)timed(w, &users.op);
    struct ox_place_users result = users;
    ox_place_users_fini(&users);
    return result;
}

static void advance(struct world *w, size_t client)
{
    struct ox_place_mark mark = {.instance = "ours", .recorded = w->mark};
    ox_op_init(&mark.op, w->rig.places[client]->loop, ox_sim_done, "mark");
    ox_place_mark(w->rig.places[client], &mark);
    assert_int_equal(ox_sim_wait(w->rig.sim, &mark.op), OX_OK);
    rig_mark(&w->rig, client, ++w->mark);
    w->users[client].info.serving = true;
    ox_sim_run_for(w->rig.sim, 2 * OX_SEC);
}

// As a broker starts. Without an address, it has no heartbeat.
static void serve(struct world *w, size_t client, const char *address)
{
    open_on(w, client, w->rig.tree, address);
    rig_mark(&w->rig, client, 0);
    assert_int_equal(look(w, client, true).op.err, OX_OK);
    advance(w, client);
}

static void start_rebuild(struct world *w, struct ox_rebuild *op)
{
    *op = (struct ox_rebuild){.takes_over = true};
    rig_start_rebuild(&w->rig, THIRD, op);
}

static void expect_takeover(struct world *w, uint64_t least_ms, uint64_t most_ms)
{
    struct ox_rebuild op;
    start_rebuild(w, &op);
    assert_int_equal(timed(w, &op.op), OX_OK);
    assert_in_range(w->took_ms, least_ms, most_ms);
    ox_rebuild_fini(&op);
}

static struct world *world_new(uint64_t seed)
{
    struct world *w = ox_malloc(sizeof *w);
    rig_init(&w->rig, seed);
    w->rig.params.instance = "ours";
    w->copy = ox_meta_memory_tree_new();
    serve(w, FIRST, HOME);
    return w;
}

static void world_free(struct world *w)
{
    w->rig.faults->choose = NULL;
    rig_fini(&w->rig);
    ox_meta_memory_tree_free(w->copy);
    ox_free(w);
}

static int setup(void **state)
{
    *state = world_new(1);
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void forbid_writes(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    (void)fate;
    assert_true(call->op.loop != ctx || call->request.verb == OX_BUCKET_GET || call->request.verb == OX_BUCKET_LIST);
}

static void test_a_copy_is_refused_even_while_the_original_is_down(void **state)
{
    struct world *w = *state;
    open_copy(w, HOME);
    w->rig.faults->choose = forbid_writes;
    w->rig.faults->ctx = w->rig.places[THIRD]->loop;
    for (int down = 1; down >= 0; down--) {
        struct ox_rebuild op;
        ox_meta_memory_tree_set_down(w->rig.tree, down);
        assert_int_equal(look(w, THIRD, true).op.err, OX_E_LOCKED);
        start_rebuild(w, &op);
        assert_int_equal(timed(w, &op.op), OX_E_LOCKED);
        assert_non_null(strstr(op.why, "first:80, whose metadata is at " HOME));
        ox_rebuild_fini(&op);
    }
    rig_disconnect(&w->rig, THIRD);
    (void)rig_write(&w->rig, FIRST, 1, 1);
}

static void test_a_start_waits_only_for_a_dead_stranger_and_only_once(void **state)
{
    struct world *w = *state;
    rig_crash(&w->rig, FIRST);
    serve(w, FIRST, HOME);
    assert_true(w->took_ms < 100);
    serve(w, SECOND, ELSEWHERE);
    assert_true(w->took_ms < 100);
    rig_crash(&w->rig, FIRST);
    rig_disconnect(&w->rig, SECOND);
    serve(w, SECOND, HOME);
    assert_in_range(w->took_ms, 11000, 11500);
    rig_disconnect(&w->rig, SECOND);
    serve(w, THIRD, HOME);
    assert_true(w->took_ms < 100);
}

static void test_a_broker_that_was_taken_for_dead_protects_the_bucket_again(void **state)
{
    struct world *w = *state;
    ox_sim_node_freeze(w->rig.nodes[FIRST], true);
    serve(w, SECOND, HOME);
    rig_disconnect(&w->rig, SECOND);
    ox_sim_node_freeze(w->rig.nodes[FIRST], false);
    ox_sim_run_for(w->rig.sim, 2 * OX_SEC);
    open_copy(w, HOME);
    assert_int_equal(look(w, THIRD, true).op.err, OX_E_LOCKED);
}

static void test_a_takeover_follows_the_last_end_and_records_its_address(void **state)
{
    struct world *w = *state;
    struct ox_rebuild op;
    serve(w, SECOND, HOME);
    rig_disconnect(&w->rig, FIRST);
    open_copy(w, ELSEWHERE);
    assert_false(look(w, THIRD, false).same_address);
    assert_int_equal(look(w, THIRD, false).unended.count, 1);
    start_rebuild(w, &op);
    ox_sim_run_for(w->rig.sim, 2 * OX_SEC);
    assert_true(ox_op_pending(&op.op) && bp_lease_lasts(bp_place_of(w->rig.places[SECOND]), 0));
    ox_meta_declare_stale(w->rig.metas[SECOND], "a test");
    assert_int_equal(timed(w, &op.op), OX_OK);
    ox_rebuild_fini(&op);
    assert_true(w->took_ms < 400 && !bp_lease_lasts(bp_place_of(w->rig.places[SECOND]), 0));
    assert_true(look(w, THIRD, false).same_address);
    open_on(w, FIRST, w->rig.tree, HOME);
    assert_false(look(w, FIRST, false).same_address);
}

static void test_a_takeover_waits_once_for_a_dead_broker(void **state)
{
    struct world *w = *state;
    rig_crash(&w->rig, FIRST);
    open_copy(w, HOME);
    assert_int_equal(look(w, THIRD, true).op.err, OX_OK);
    expect_takeover(w, 16000 - w->took_ms, 16500 - w->took_ms);
}

static void test_a_process_without_heartbeats_gets_the_whole_wait(void **state)
{
    struct world *w = *state;
    serve(w, SECOND, "");
    assert_true(look(w, FIRST, false).incomplete); // by its claim
    rig_disconnect(&w->rig, FIRST);
    serve(w, FIRST, HOME);
    w->users[FIRST].info.address[0] = '\0'; // the metadata has moved to ZooKeeper
    rig_disconnect(&w->rig, FIRST);
    open_copy(w, HOME);
    expect_takeover(w, 16000, 16500); // by its peer's word
}

static void test_a_takeover_without_heartbeats_voids_the_address(void **state)
{
    struct world *w = *state;
    rig_disconnect(&w->rig, FIRST);
    open_copy(w, "");
    expect_takeover(w, 16000, 16500);
    open_on(w, FIRST, w->rig.tree, HOME);
    struct ox_place_users users = look(w, FIRST, false);
    assert_true(users.incomplete && !users.same_address);
}

static void test_a_move_of_the_metadata_begins_the_heartbeat(void **state)
{
    struct world *w = *state;
    rig_disconnect(&w->rig, FIRST);
    serve(w, FIRST, "");
    snprintf(w->users[FIRST].info.address, sizeof w->users[FIRST].info.address, ELSEWHERE);
    advance(w, FIRST);
    open_copy(w, ELSEWHERE);
    struct ox_place_users users = look(w, THIRD, false);
    assert_true(!users.incomplete && users.same_address);
}

static void test_beats_are_cheap_and_pruned_and_keep_the_address(void **state)
{
    struct world *w = *state;
    ox_sim_run_for(w->rig.sim, 4 * OX_SEC);
    serve(w, SECOND, HOME); // which prunes between two beats of the first
    assert_int_equal(look(w, SECOND, false).heard_ms.count, 1);
    rig_crash(&w->rig, SECOND);
    ox_sim_run_for(w->rig.sim, 120 * OX_SEC);
    assert_int_equal(look(w, FIRST, false).unended.count, 0);
    *w->rig.counts = (struct ox_sim_bucket_counts){0};
    ox_sim_run_for(w->rig.sim, 600 * OX_SEC);
    for (size_t verb = 0; verb < OX_BUCKET_VERBS; verb++)
        assert_int_equal(w->rig.counts->requests[verb], verb == OX_BUCKET_PUT ? 120 : 10);
    assert_in_range(ox_sim_bucket_count(w->rig.bucket, "h/"), 2, 15);
    rig_disconnect(&w->rig, FIRST);
    open_copy(w, "c:1,b:1/db");
    assert_true(look(w, THIRD, false).same_address);
    assert_false(bp_addresses_match(HOME, "a:1/other") || bp_addresses_match(HOME, "a:11/db"));
}

static void test_the_end_waits_for_the_bucket_and_for_owed_records(void **state)
{
    struct world *w = *state;
    open_copy(w, HOME);
    w->rig.places[FIRST]->owes_records = true;
    ox_meta_declare_stale(w->rig.metas[FIRST], "a test");
    ox_sim_run_for(w->rig.sim, 5 * OX_SEC);
    assert_int_equal(look(w, THIRD, false).unended.count, 1);
    w->rig.places[FIRST]->owes_records = false;
    w->rig.faults->down = true;
    ox_sim_run_for(w->rig.sim, 60 * OX_SEC);
    w->rig.faults->down = false;
    ox_sim_run_for(w->rig.sim, 10 * OX_SEC);
    assert_int_equal(look(w, THIRD, false).unended.count, 0);
}

static void test_a_prefix_that_has_lost_its_identity_gets_no_beats(void **state)
{
    struct world *w = *state;
    ox_sim_bucket_empty(w->rig.bucket);
    assert_int_equal(look(w, FIRST, false).op.err, OX_E_PLACE_CHANGED);
    ox_sim_run_for(w->rig.sim, 30 * OX_SEC);
    rig_disconnect(&w->rig, FIRST);
    assert_int_equal(ox_sim_bucket_count(w->rig.bucket, "h/"), 0);
}

// ---- a writer is disturbed at each of its requests, and recovers at each point of a takeover

enum disturbance { FROZEN, BEATS_FAIL, BEATS_UNANSWERED, STALE, DISTURBANCES };

struct race {
    struct world *world;
    enum disturbance kind;
    int64_t begins_in; // requests of the writer
    int64_t ends_in;   // requests of the restore, from its first write
    bool taking;
};

static void race_choose(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    struct race *c = ctx;
    struct rig *r = &c->world->rig;
    bool put = call->request.verb == OX_BUCKET_PUT;
    if (call->op.loop != r->places[FIRST]->loop) {
        c->taking |= put;
        fate->effect_ns = fate->answer_ns = put ? 3 * OX_SEC : 200 * OX_MS;
        if (c->taking && --c->ends_in == 0)
            ox_sim_node_freeze(r->nodes[FIRST], false);
        return;
    }
    if (--c->begins_in == 0 && c->kind == FROZEN)
        ox_sim_node_freeze(r->nodes[FIRST], true);
    bool hit = c->begins_in <= 0 && c->ends_in > 0 && put && ox_starts_with(call->key, "h/");
    if (hit && (c->kind == BEATS_FAIL || c->kind == BEATS_UNANSWERED)) {
        fate->err = OX_E_BUCKET_DENIED;
        fate->effect = c->kind == BEATS_UNANSWERED;
    }
}

// Keeps an append and a listing of the marks under way.
static void race_write(struct ox_ledger *l, struct ox_append *append, struct ox_place_mark *mark)
{
    if (ox_op_pending(&append->op) || ox_op_pending(&mark->op) || append->op.err != OX_OK)
        return;
    ox_buf_unref(&append->parts[0]);
    rig_start_append(l, append, l->info.last_entry + 1, ox_sim_done);
    *mark = (struct ox_place_mark){.instance = "ours"};
    ox_op_init(&mark->op, l->place->loop, ox_sim_done, "mark");
    ox_place_mark(l->place, mark);
}

static void race_run(struct race c)
{
    struct world *w = c.world = world_new((uint64_t)c.begins_in * 100 + (uint64_t)c.ends_in);
    struct rig *r = &w->rig;
    struct ox_ledger *l = rig_write(r, FIRST, 1, 1);
    struct ox_append append = {0};
    struct ox_place_mark mark = {0};
    struct ox_rebuild op = {.takes_over = true};
    open_copy(w, HOME);
    r->faults->choose = race_choose;
    r->faults->ctx = &c;
    for (int step = 0; step < 600; step++) {
        if (step % 10 == 0)
            race_write(l, &append, &mark);
        if (c.begins_in <= 0 && !op.op.loop)
            start_rebuild(w, &op);
        if (c.begins_in <= 0 && c.kind == STALE)
            ox_meta_declare_stale(r->metas[FIRST], "a test");
        if (step == 500)
            ox_sim_node_freeze(r->nodes[FIRST], false);
        ox_sim_run_for(r->sim, 100 * OX_MS);
        assert_false(bp_place_of(r->places[THIRD])->own_takeover && bp_lease_lasts(bp_place_of(l->place), 0));
    }
    r->faults->choose = NULL;
    ox_sim_run_for(r->sim, 40 * OX_SEC);
    assert_false(ox_op_pending(&op.op));
    assert_int_equal(rig_await_rebuild(r, &op), c.kind == BEATS_UNANSWERED ? OX_E_LOCKED : OX_OK);
    assert_true(op.op.err != OX_OK || rig_verify(r, THIRD, 1) > l->info.last_entry);
    ox_rebuild_fini(&op);
    ox_buf_unref(&append.parts[0]);
    world_free(w);
}

static void test_no_lease_outlasts_a_takeover(void **state)
{
    (void)state;
    for (enum disturbance kind = FROZEN; kind < DISTURBANCES; kind++)
        for (int64_t begin = 1; begin <= 12; begin++)
            for (int64_t end = 1; end <= (kind <= BEATS_FAIL ? 10 : 1); end++)
                race_run((struct race){.kind = kind, .begins_in = begin, .ends_in = end == 10 ? INT64_MAX : end});
}

// A takeover counts from the last beat that it sees, and the next beat may fail.
static void test_a_renewal_between_two_beats_counts_from_the_first(void **state)
{
    struct world *w = *state;
    struct bp_place *p = bp_place_of(w->rig.places[FIRST]);
    for (uint64_t passed = 0; passed < BP_LEASE_NS; passed += OX_SEC) {
        struct ox_op renewal;
        ox_op_init(&renewal, p->place.loop, ox_sim_done, "renewal");
        bp_lease_await(p, &renewal);
        assert_int_equal(ox_sim_wait(w->rig.sim, &renewal), OX_OK);
        assert_true(bp_lease_lasts(p, 0));
        assert_true(p->lease.ns <= p->heartbeat.expiry.ns);
        ox_sim_run_for(w->rig.sim, OX_SEC);
    }
}

#define WORLD_TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        WORLD_TEST(test_a_copy_is_refused_even_while_the_original_is_down),
        WORLD_TEST(test_a_start_waits_only_for_a_dead_stranger_and_only_once),
        WORLD_TEST(test_a_broker_that_was_taken_for_dead_protects_the_bucket_again),
        WORLD_TEST(test_a_takeover_follows_the_last_end_and_records_its_address),
        WORLD_TEST(test_a_takeover_waits_once_for_a_dead_broker),
        WORLD_TEST(test_a_process_without_heartbeats_gets_the_whole_wait),
        WORLD_TEST(test_a_takeover_without_heartbeats_voids_the_address),
        WORLD_TEST(test_a_move_of_the_metadata_begins_the_heartbeat),
        WORLD_TEST(test_beats_are_cheap_and_pruned_and_keep_the_address),
        WORLD_TEST(test_the_end_waits_for_the_bucket_and_for_owed_records),
        WORLD_TEST(test_a_prefix_that_has_lost_its_identity_gets_no_beats),
        cmocka_unit_test(test_no_lease_outlasts_a_takeover),
        WORLD_TEST(test_a_renewal_between_two_beats_counts_from_the_first),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
