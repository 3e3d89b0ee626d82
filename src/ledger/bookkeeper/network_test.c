// network_test.c - bookies that are overloaded, that have moved, or that accept only small frames.
#include "ledger/bookkeeper/rig.h"
#include "sim/sim_net.h"

#define READERS 40
#define QUEUE_MAX 2500               // maxPendingReadRequestsPerThread in Pulsar's bookkeeper.conf
#define DEFAULT_FRAME_BYTES 5242880u // BookKeeper's own nettyMaxFrameSizeBytes
#define ADD_OVERHEAD_BYTES 64u

#define EACH_BOOKIE(r, b) \
    for (struct ox_sim_bookie *b = (r)->cluster->bookies; b < (r)->cluster->bookies + (r)->cluster->count; b++)

static struct rig *start(void **state, size_t bookies, struct ox_quorums quorums)
{
    rig_init(*state, 1, bookies, quorums);
    return *state;
}

static struct ox_ledger *written(struct rig *r, int64_t id, size_t entries)
{
    struct ox_ledger *l;
    assert_int_equal(rig_create(r, id, NULL, &l), OX_OK);
    assert_int_equal(rig_append(r, l, entries), OX_OK);
    return l;
}

static struct bk_cluster *cluster_of(struct rig *r)
{
    return bk_cluster_of(rig_place(r, 0));
}

static void expect_no_failure(struct rig *r)
{
    assert_int_equal(cluster_of(r)->metrics.failures.value, 0);
    assert_int_equal(cluster_of(r)->metrics.changes.value, 0);
}

// ---- overload

static void start_reads(struct ox_ledger *l, struct ox_read reads[READERS])
{
    for (size_t i = 0; i < READERS; i++) {
        reads[i] = (struct ox_read){.last = INT64_MAX, .bytes_max = UINT64_MAX};
        ox_op_init(&reads[i].op, l->place->loop, ox_sim_done, "read");
        ox_ledger_read(l, &reads[i]);
    }
}

// Returns how many reads ended with this outcome.
static size_t finish_reads(struct rig *r, struct ox_ledger *l, struct ox_read reads[READERS], enum ox_err outcome)
{
    size_t count = 0;
    for (size_t i = 0; i < READERS; i++) {
        enum ox_err err = ox_sim_wait(r->sim, &reads[i].op);
        count += err == outcome && (err != OX_OK || (int64_t)reads[i].count == l->info.last_entry + 1);
        rig_check_read(l->info.id, &reads[i]);
    }
    return count;
}

static void test_many_readers_do_not_overflow_a_bookies_queue(void **state)
{
    struct rig *r = start(state, 3, (struct ox_quorums){3, 2, 2});
    struct ox_ledger *l = written(r, 1, 600);
    struct ox_read reads[READERS], small = {0};
    EACH_BOOKIE(r, b)
    {
        b->queue_max = QUEUE_MAX;
        b->read_ns = OX_MS / 2;
    }
    start_reads(l, reads);
    ox_sim_run_for(r->sim, 500 * OX_MS);
    uint64_t began = ox_sim_now(r->sim);
    ox_op_init(&small.op, l->place->loop, ox_sim_done, "read");
    ox_ledger_read(l, &small);
    enum ox_err err = ox_sim_wait(r->sim, &small.op);
    uint64_t small_ns = ox_sim_now(r->sim) - began;
    ox_read_fini(&small);
    assert_int_equal(finish_reads(r, l, reads, OX_OK), READERS);
    EACH_BOOKIE(r, b)
    assert_int_equal(b->rejected, 0);
    assert_int_equal(cluster_of(r)->metrics.speculations.value, 0);
    assert_int_equal(err, OX_OK);
    assert_true(small_ns < 500 * OX_MS); // it does not wait for all the large reads
}

static bool holds_all(const struct ox_bk_subject *request)
{
    return request->opcode != OX_BK_ADD && request->ledger == 1;
}

// Another client fills the queue of every bookie, which keeps accepting adds.
static void overload(struct rig *r, struct ox_read *other)
{
    struct ox_ledger *l;
    assert_int_equal(rig_close(r, written(r, 1, 10)), OX_OK);
    r->params.config.timeout_ns = 3600 * OX_SEC;
    assert_int_equal(rig_open(r, 1, 1, OX_OPEN_READ_ONLY, &l), OX_OK);
    EACH_BOOKIE(r, b)
    {
        b->queue_max = 1;
        b->holds = holds_all;
    }
    *other = (struct ox_read){0};
    ox_op_init(&other->op, l->place->loop, ox_sim_done, "read");
    ox_ledger_read(l, other);
    ox_sim_run_for(r->sim, 3 * OX_SEC);
}

static void relieve(struct rig *r, struct ox_read *other)
{
    EACH_BOOKIE(r, b)
    {
        b->queue_max = 0;
        b->holds = NULL;
    }
    assert_int_equal(ox_sim_wait(r->sim, &other->op), OX_OK);
    ox_read_fini(other);
}

static void test_refused_probes_neither_veto_ledgers_nor_quarantine(void **state)
{
    struct rig *r = start(state, 2, (struct ox_quorums){2, 2, 2});
    struct ox_read other;
    struct ox_ledger *l;
    size_t created = 0;
    overload(r, &other);
    for (int64_t id = 2; id < 32; id++) {
        ox_sim_run_for(r->sim, 2 * OX_SEC);
        created += rig_create(r, id, NULL, &l) == OX_OK && rig_append(r, l, 1) == OX_OK;
    }
    relieve(r, &other);
    assert_true(r->cluster->bookies[0].rejected > 10);
    assert_int_equal(created, 30);
    expect_no_failure(r);
}

static void test_rejected_read_is_repeated_until_the_timeout(void **state)
{
    struct rig *r = start(state, 2, (struct ox_quorums){2, 2, 2});
    struct ox_ledger *l = written(r, 2, 10);
    struct ox_read other, reads[READERS];
    overload(r, &other);
    uint64_t began = ox_sim_now(r->sim);
    enum ox_err err = rig_read_all(r, l);
    uint64_t waited_ns = ox_sim_now(r->sim) - began;
    start_reads(l, reads);
    ox_sim_run_for(r->sim, 5 * OX_SEC);
    relieve(r, &other);
    assert_int_equal(finish_reads(r, l, reads, OX_OK), READERS);
    assert_int_equal(err, OX_E_BOOKIES_UNAVAILABLE);
    assert_in_range(waited_ns, 30 * OX_SEC, 33 * OX_SEC);
}

static void test_readers_that_wait_for_room_share_one_timeout(void **state)
{
    struct rig *r = start(state, 2, (struct ox_quorums){2, 1, 1});
    struct ox_ledger *l = written(r, 1, 600);
    struct ox_read reads[READERS];
    EACH_BOOKIE(r, b)
    ox_sim_bookie_freeze(b, true);
    start_reads(l, reads);
    assert_int_equal(finish_reads(r, l, reads, OX_E_BOOKIES_UNAVAILABLE), READERS);
    assert_true(ox_sim_now(r->sim) < 65 * OX_SEC);
}

static void test_readers_that_wait_for_room_leave_a_frozen_bookie(void **state)
{
    struct rig *r = start(state, 3, (struct ox_quorums){3, 2, 2});
    struct ox_ledger *l = written(r, 1, 600);
    struct ox_read reads[READERS];
    ox_sim_bookie_freeze(rig_member(r, l, 0), true);
    start_reads(l, reads);
    assert_int_equal(finish_reads(r, l, reads, OX_OK), READERS);
    assert_true(ox_sim_now(r->sim) < 4 * OX_SEC);
}

static bool holds_reads(const struct ox_bk_subject *request)
{
    return request->opcode == OX_BK_READ || request->opcode == OX_BK_BATCH_READ;
}

// The bookies drop the connections of the first reads, and let those of the repeated reads time out.
static void test_appends_pass_reads_and_outlive_their_connections(void **state)
{
    struct rig *r = start(state, 4, (struct ox_quorums){3, 3, 2});
    struct ox_ledger *old = written(r, 1, 600);
    struct ox_ledger *l = written(r, 2, 1);
    struct ox_read reads[READERS];
    EACH_BOOKIE(r, b)
    {
        b->holds = holds_reads;
        b->no_batch = true;
    }
    start_reads(old, reads);
    for (int i = 0; i < 80; i++) {
        assert_int_equal(rig_append(r, l, 1), OX_OK);
        assert_true(i > 20 || ox_op_pending(&reads[0].op));
        ox_sim_run_for(r->sim, 500 * OX_MS);
    }
    assert_true(cluster_of(r)->metrics.failures.value > 0);
    assert_int_equal(cluster_of(r)->metrics.changes.value, 0);
    assert_int_equal(cluster_of(r)->metrics.degraded.value, 0);
    assert_int_equal(finish_reads(r, old, reads, OX_E_BOOKIES_UNAVAILABLE), READERS);
}

static void test_dead_bookies_are_known_when_the_cluster_opens(void **state)
{
    struct rig *r = start(state, 1, (struct ox_quorums){1, 1, 1});
    struct ox_capacity capacity;
    ox_sim_net_set_delay(r->sim, 20 * OX_MS, 20 * OX_MS);
    ox_sim_bookie_kill(r->cluster->bookies);
    ox_place_capacity(rig_place(r, 0), &capacity);
    assert_true(capacity.unreachable && !capacity.writable);
    assert_true(ox_sim_now(r->sim) < OX_SEC);
}

// ---- changed addresses

// Uses the connections for adds, reads and recovery, which then are idle.
static struct ox_ledger *use_all_connections(struct rig *r, int64_t id)
{
    struct ox_ledger *l = written(r, id, 5);
    assert_int_equal(rig_open(r, 0, id, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(rig_read_all(r, l), OX_OK);
    return l;
}

static void expect_no_delay(struct rig *r)
{
    uint64_t began = ox_sim_now(r->sim);
    use_all_connections(r, 2);
    assert_true(ox_sim_now(r->sim) - began < 100 * OX_MS);
}

static void test_bookie_that_registers_again_gets_new_connections(void **state)
{
    struct rig *r = start(state, 1, (struct ox_quorums){1, 1, 1});
    use_all_connections(r, 1);
    ox_sim_bookie_move(r->cluster->bookies);
    ox_sim_bookie_unregister(r->cluster->bookies);
    ox_sim_run_for(r->sim, 100 * OX_MS);
    ox_sim_bookie_start(r->cluster->bookies, false);
    ox_sim_run_for(r->sim, 100 * OX_MS);
    expect_no_delay(r);
}

static void test_registration_of_another_session_is_a_new_one(void **state)
{
    static const char path[] = OX_SIM_LEDGER_ROOT "/available/bookie-0";
    struct rig *r = start(state, 1, (struct ox_quorums){1, 1, 1});
    struct ox_meta_get get = {0};
    struct ox_meta_put put = {0};
    use_all_connections(r, 1);
    ox_op_init(&get.op, r->cluster->meta->loop, ox_sim_done, "get");
    ox_meta_get(r->cluster->meta, &get, path);
    assert_int_equal(ox_sim_wait(r->sim, &get.op), OX_OK);
    ox_sim_bookie_move(r->cluster->bookies);
    ox_sim_bookie_unregister(r->cluster->bookies); // too briefly for the client to see
    ox_op_init(&put.op, r->cluster->meta->loop, ox_sim_done, "put");
    ox_meta_put(r->cluster->meta, &put, path, get.value, OX_META_ABSENT, OX_META_EPHEMERAL);
    assert_int_equal(ox_sim_wait(r->sim, &put.op), OX_OK);
    ox_buf_unref(&get.value);
    ox_free(put.path);
    ox_sim_run_for(r->sim, 100 * OX_MS);
    expect_no_delay(r);
}

static void test_unanswered_probe_ends_the_other_silent_connections(void **state)
{
    struct rig *r = start(state, 1, (struct ox_quorums){1, 1, 1});
    use_all_connections(r, 1);
    ox_sim_bookie_move(r->cluster->bookies);
    ox_sim_run_for(r->sim, 40 * OX_SEC);
    expect_no_delay(r);
}

static bool holds_probes(const struct ox_bk_subject *request)
{
    return request->opcode == OX_BK_INFO;
}

static void test_bookie_that_stores_entries_is_reachable_without_probes(void **state)
{
    struct rig *r = start(state, 1, (struct ox_quorums){1, 1, 1});
    struct ox_ledger *l = written(r, 1, 1);
    r->cluster->bookies[0].holds = holds_probes;
    for (int i = 0; i < 80; i++) {
        ox_sim_run_for(r->sim, 500 * OX_MS);
        assert_int_equal(rig_append(r, l, 1), OX_OK);
    }
    assert_int_equal(r->cluster->bookies[0].requests[OX_BK_ADD], 81);
    assert_int_equal(rig_create(r, 2, NULL, &l), OX_OK);
}

// ---- frame sizes

static enum ox_err append_frame(struct rig *r, int64_t id, uint32_t frame_bytes)
{
    struct ox_ledger *l;
    uint8_t *data;
    assert_int_equal(rig_create(r, id, NULL, &l), OX_OK);
    struct ox_append a = {.parts = {ox_buf_new(frame_bytes - ADD_OVERHEAD_BYTES, &data)}, .part_count = 1};
    memset(data, 1, a.parts[0].len);
    ox_op_init(&a.op, l->place->loop, ox_sim_done, "append");
    ox_ledger_append(l, &a);
    enum ox_err err = ox_sim_wait(r->sim, &a.op);
    ox_buf_unref(&a.parts[0]);
    return err;
}

static void expect_frame_limit(void **state, uint32_t frame_bytes)
{
    struct rig *r = start(state, 3, (struct ox_quorums){2, 2, 2});
    EACH_BOOKIE(r, b)
    b->frame_bytes_max = frame_bytes;
    struct ox_ledger *other = written(r, 1, 1);
    assert_int_equal(append_frame(r, 2, frame_bytes + 1), OX_E_TOO_BIG);
    assert_int_equal(append_frame(r, 3, frame_bytes), OX_OK);
    assert_int_equal(rig_append(r, other, 1), OX_OK);
    expect_no_failure(r);
}

static void test_entry_above_bookkeepers_default_frame_size_harms_no_bookie(void **state)
{
    expect_frame_limit(state, DEFAULT_FRAME_BYTES);
}

static void test_any_frame_limit_is_found_exactly(void **state)
{
    expect_frame_limit(state, 123457);
}

static void test_frame_limit_follows_restarts(void **state)
{
    struct rig *r = start(state, 1, (struct ox_quorums){1, 1, 1});
    struct ox_sim_bookie *b = r->cluster->bookies;
    written(r, 1, 1);
    b->frame_bytes_max = 100000; // the client sees no new registration, and learns it from the broken connection
    assert_int_equal(append_frame(r, 2, 100001), OX_E_TOO_BIG);
    assert_in_range(cluster_of(r)->metrics.failures.value, 1, 2);
    ox_sim_bookie_kill(b);
    ox_sim_bookie_unregister(b);
    ox_sim_run_for(r->sim, OX_SEC);
    b->frame_bytes_max = 0;
    ox_sim_bookie_start(b, false);
    ox_sim_run_for(r->sim, OX_SEC);
    assert_int_equal(append_frame(r, 3, 100001), OX_OK);
}

static void test_broken_connections_are_not_taken_for_a_frame_limit(void **state)
{
    struct rig *r = start(state, 1, (struct ox_quorums){1, 1, 1});
    rig_place(r, 0);
    for (int i = 0; i < 300; i++) {
        ox_sim_bookie_unregister(r->cluster->bookies);
        ox_sim_run_for(r->sim, OX_MS);
        ox_sim_bookie_start(r->cluster->bookies, false);
        ox_sim_run_for(r->sim, ox_random_below(ox_sim_random(r->sim), 4 * OX_MS));
        ox_sim_net_reset(r->nodes[0], NULL);
        ox_sim_run_for(r->sim, 100 * OX_MS);
        assert_int_equal(r->places[0]->entry_bytes_max, 0);
    }
}

int main(void)
{
    struct rig rig;
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_many_readers_do_not_overflow_a_bookies_queue, &rig),
        RIG_TEST(test_refused_probes_neither_veto_ledgers_nor_quarantine, &rig),
        RIG_TEST(test_rejected_read_is_repeated_until_the_timeout, &rig),
        RIG_TEST(test_readers_that_wait_for_room_share_one_timeout, &rig),
        RIG_TEST(test_readers_that_wait_for_room_leave_a_frozen_bookie, &rig),
        RIG_TEST(test_appends_pass_reads_and_outlive_their_connections, &rig),
        RIG_TEST(test_dead_bookies_are_known_when_the_cluster_opens, &rig),
        RIG_TEST(test_bookie_that_registers_again_gets_new_connections, &rig),
        RIG_TEST(test_registration_of_another_session_is_a_new_one, &rig),
        RIG_TEST(test_unanswered_probe_ends_the_other_silent_connections, &rig),
        RIG_TEST(test_bookie_that_stores_entries_is_reachable_without_probes, &rig),
        RIG_TEST(test_entry_above_bookkeepers_default_frame_size_harms_no_bookie, &rig),
        RIG_TEST(test_any_frame_limit_is_found_exactly, &rig),
        RIG_TEST(test_frame_limit_follows_restarts, &rig),
        RIG_TEST(test_broken_connections_are_not_taken_for_a_frame_limit, &rig),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
