// repack_test.c - repacking with crashes and damage, bulk ledgers, and what reads and deletes do with chunks.
#include <string.h>

#include "ledger/bucket/rig.h"

#define LEDGERS 4
#define ROUNDS 6
#define ROUND_ENTRIES 5
#define ENTRIES (ROUNDS * ROUND_ENTRIES)

// Client 0 writes the ledgers from 1, so that each journal object has entries of all of them.
static void write_rounds(struct rig *r, struct ox_ledger *ledgers[LEDGERS])
{
    struct ox_append appends[LEDGERS * ROUND_ENTRIES];
    for (int64_t i = 0; i < LEDGERS; i++)
        assert_int_equal(rig_create(r, 0, 1 + i, false, &ledgers[i]), OX_OK);
    for (int64_t round = 0; round < ROUNDS; round++) {
        for (size_t i = 0; i < OX_COUNT(appends); i++)
            rig_start_append(ledgers[i % LEDGERS], &appends[i], round * ROUND_ENTRIES + (int64_t)i / LEDGERS, ox_sim_done);
        for (size_t i = 0; i < OX_COUNT(appends); i++) {
            assert_int_equal(ox_sim_wait(r->sim, &appends[i].op), OX_OK);
            ox_buf_unref(&appends[i].parts[0]);
        }
    }
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), ROUNDS);
}

static void await_window(struct rig *r)
{
    ox_sim_run_for(r->sim, r->params.config.window_ns + 5 * OX_SEC);
}

static void verify_all(struct rig *r, size_t client)
{
    for (int64_t id = 1; id <= LEDGERS; id++)
        assert_int_equal(rig_verify(r, client, id), ENTRIES);
}

static void test_window_becomes_one_chunk_for_each_ledger(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *ledgers[LEDGERS], *stale;
    struct ox_place_stats stats;
    write_rounds(r, ledgers);
    assert_int_equal(rig_close(r, ledgers[0]), OX_OK);
    assert_int_equal(rig_open(r, 1, 2, OX_OPEN_READ_ONLY, &stale), OX_OK);
    assert_true(ox_place_stats(r->places[0], &stats) && stats.backlog_bytes > 0);
    rig_mark(r, 0, 1);
    *r->counts = (struct ox_sim_bucket_counts){0};
    await_window(r);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    assert_int_equal(r->counts->requests[OX_BUCKET_PUT], LEDGERS + 1);      // and the note of the trim
    assert_int_equal(r->counts->requests[OX_BUCKET_GET], ROUNDS + LEDGERS); // one range of each object; the read-backs
    assert_true(ox_place_stats(r->places[0], &stats) && stats.backlog_bytes == 0);
    assert_int_equal(rig_read_all(r, stale), OX_OK);
    assert_int_equal(rig_append(r, ledgers[1], 3), OX_OK);
    for (size_t i = 0; i < LEDGERS; i++)
        assert_int_equal(rig_read_all(r, ledgers[i]), OX_OK);
    assert_int_equal(rig_verify(r, 2, 2), ENTRIES + 3);
}

static void test_full_window_is_repacked_before_its_time(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l;
    r->params.config.window_bytes = 20000;
    r->params.config.chunk_bytes = 10000;
    r->params.config.block_bytes = 2000;
    r->params.config.object_bytes = 4000;
    r->params.config.repack_bytes = 15000;
    assert_int_equal(rig_create(r, 0, 1, false, &l), OX_OK);
    assert_int_equal(rig_append(r, l, 300), OX_OK);
    ox_sim_run_for(r->sim, OX_SEC);
    assert_true(ox_sim_bucket_count(r->bucket, "c/") > 5 && ox_sim_bucket_count(r->bucket, "j/") <= 5);
    assert_int_equal(rig_verify(r, 1, 1), 300);
}

static void test_scenario_10_crash_at_each_step_with_two_repackers(void **state)
{
    static const char *const points[] = {"bucket.repack.after_upload", "bucket.repack.after_record",
                                         "bucket.repack.after_trim"};
    (void)state;
    for (uint32_t run = 0; run < 2 * OX_COUNT(points); run++) {
        struct rig rig, *r = &rig;
        struct ox_ledger *ledgers[LEDGERS], *stale;
        rig_init(r, 1 + run);
        r->params.config.repack_bytes = run % 2 ? 6000 : 1u << 20;
        write_rounds(r, ledgers);
        assert_int_equal(rig_open(r, 2, 3, OX_OPEN_READ_ONLY, &stale), OX_OK);
        ox_sim_arm(r->nodes[0], points[run / 2], 1, OX_SIM_CRASH_PROCESS);
        await_window(r);
        assert_false(ox_sim_armed(r->nodes[0]));
        rig_crash(r, 0);
        assert_int_equal(rig_read_all(r, stale), OX_OK);
        assert_int_equal(rig_verify(r, 0, 1), ENTRIES);
        (void)rig_place(r, 1);
        ox_place_upkeep(r->places[0]);
        rig_lead(r, 1, 30 * OX_SEC);
        assert_int_equal(rig_count_nodes(r, "/pending/"), 0);
        verify_all(r, 2);
        rig_fini(r);
    }
}

// Kills client 0 at one of its calls to the bucket or the metadata store.
struct fuse {
    struct ox_meta_memory_faults faults;
    struct rig *rig;
    struct ox_timer timer;
    int left; // calls before that one; negative once it has come
};

static void fuse_blow(struct ox_timer *timer)
{
    ox_sim_node_crash(CONTAINER_OF(timer, struct fuse, timer)->rig->nodes[0], OX_SIM_CRASH_PROCESS);
}

static void fuse_count_node(struct ox_meta_memory_faults *faults, bool write, const char *path, struct ox_meta_fault *fault)
{
    struct fuse *f = CONTAINER_OF(faults, struct fuse, faults);
    (void)path;
    fault->after_ns = 2; // the crash comes between the effect and the answer
    if (write && f->left-- == 0)
        ox_timer_start(&f->timer, 1);
}

static void fuse_count_object(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    struct fuse *f = ctx;
    (void)fate;
    if (call->op.loop == ox_sim_loop(f->rig->nodes[0]) && f->left-- == 0)
        ox_timer_start(&f->timer, 0);
}

static void read_afresh(struct rig *r, int64_t id)
{
    struct ox_ledger *l;
    assert_int_equal(rig_open(r, 2, id, OX_OPEN_READ_ONLY, &l), OX_OK);
    assert_int_equal(l->info.last_entry, ENTRIES - 1);
    assert_int_equal(rig_read_all(r, l), OX_OK);
    ox_ledger_release(l);
}

// Clients 0 and 1 repack a dead writer's journal while client 2 reads. False if client 0 made fewer calls than `number`.
static bool repack_with_a_crash(int number, uint64_t head_start_ns)
{
    struct rig rig, *r = &rig;
    struct ox_ledger *ledgers[LEDGERS], *stale;
    struct fuse fuse = {{.choose = fuse_count_node}, r, .left = -1};
    rig_init(r, 1);
    write_rounds(r, ledgers);
    assert_int_equal(rig_close(r, ledgers[0]), OX_OK);
    rig_crash(r, 0);
    assert_int_equal(rig_open(r, 2, 3, OX_OPEN_READ_ONLY, &stale), OX_OK);
    (void)rig_place(r, 1);
    r->meta_faults = &fuse.faults;
    (void)rig_place(r, 0);
    r->meta_faults = NULL;
    ox_timer_init(&fuse.timer, r->places[2]->loop, fuse_blow);
    r->faults->choose = fuse_count_object;
    r->faults->ctx = &fuse;
    fuse.left = number;
    uint64_t began_ns = ox_sim_now(r->sim);
    ox_place_upkeep(r->places[0]);
    for (int64_t i = 0; rig_count_nodes(r, "/pending/") > 0; i++) {
        assert_true(i < 100);
        if (i >= 30) // a repacker that has lost a race waits before it tries again
            ox_sim_run_for(r->sim, OX_SEC);
        if (ox_sim_now(r->sim) - began_ns >= head_start_ns)
            ox_place_upkeep(r->places[1]);
        read_afresh(r, 1 + i % LEDGERS);
    }
    ox_sim_run_for(r->sim, OX_SEC);
    bool crashed = fuse.left < 0;
    assert_true(crashed || head_start_ns > 0 || ox_sim_bucket_count(r->bucket, "c/") > LEDGERS); // both have uploaded
    fuse.left = -1;
    rig_crash(r, 0);
    rig_sweep(r, 1);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    assert_int_equal(rig_read_all(r, stale), OX_OK);
    verify_all(r, 0);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/1-"), 1);
    rig_fini(r);
    return crashed;
}

static void test_scenario_10_one_of_two_repackers_dies_at_each_call_under_a_reader(void **state)
{
    (void)state;
    for (uint64_t head_start_ns = 0; head_start_ns <= 8 * OX_MS; head_start_ns += 8 * OX_MS) {
        int number = 0;
        while (repack_with_a_crash(number, head_start_ns))
            number++;
        assert_in_range(number, 2 * ROUNDS + 2 * LEDGERS, 100);
    }
}

static void test_leader_leaves_a_live_journal_alone(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *ledgers[LEDGERS];
    write_rounds(r, ledgers);
    rig_lead(r, 1, 30 * OX_SEC);
    assert_int_equal(rig_append(r, ledgers[0], 1), OX_OK);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/"), 0);
    rig_disconnect(r, 0);
    rig_lead(r, 1, 15 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    assert_int_equal(rig_verify(r, 2, 1), ENTRIES + 1);
}

// The bucket accepts chunks, and stores them with a wrong bit.
static void chunks_spoil(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    struct rig *r = ctx;
    (void)fate;
    if (call->request.verb == OX_BUCKET_GET && call->key[0] == 'c')
        ox_sim_bucket_damage(r->bucket, call->key, 10);
}

static void test_journal_stays_until_its_chunks_read_back(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *ledgers[LEDGERS];
    write_rounds(r, ledgers);
    r->faults->choose = chunks_spoil;
    r->faults->ctx = r;
    await_window(r);
    r->faults->choose = NULL;
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), ROUNDS);
    verify_all(r, 1);
    ox_sim_run_for(r->sim, 60 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    verify_all(r, 2);
}

static void test_scenario_11_damaged_record_stops_only_its_ledger(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *ledgers[LEDGERS], *next;
    write_rounds(r, ledgers);
    const char *key = ox_sim_bucket_key(r->bucket, "j/", 2);
    ox_sim_bucket_damage(r->bucket, key, 5); // in the first ledger
    assert_int_equal(rig_read_all(r, ledgers[0]), OX_E_CORRUPT);
    assert_non_null(strstr(r->why, key));
    await_window(r);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), ROUNDS);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/"), LEDGERS - 1);
    assert_int_equal(rig_append(r, ledgers[1], 1), OX_E_PLACE_FAILED);
    assert_int_equal(rig_create(r, 0, 9, false, &next), OX_OK); // in a new journal
    assert_int_equal(rig_append(r, next, 1), OX_OK);
    ox_sim_bucket_damage(r->bucket, key, 5);
    rig_lead(r, 0, 2 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 1);
    verify_all(r, 1);
}

static void test_scenario_11_lost_chunk_is_named_and_a_refusal_is_no_loss(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *ledgers[LEDGERS];
    write_rounds(r, ledgers);
    await_window(r);
    r->faults->refusal = OX_E_BUCKET_DENIED;
    assert_int_equal(rig_read_all(r, ledgers[0]), OX_E_BUCKET_DENIED);
    r->faults->refusal = OX_OK;
    ox_sim_bucket_lose(r->bucket, ox_sim_bucket_key(r->bucket, "c/1-", 0));
    assert_int_equal(rig_read_all(r, ledgers[0]), OX_E_CORRUPT);
    assert_true(strstr(r->why, "c/1-") && strstr(r->why, "missing"));
    ox_sim_bucket_empty(r->bucket);
    assert_int_equal(rig_read_all(r, ledgers[1]), OX_E_PLACE_CHANGED);
    assert_int_equal(rig_create(r, 0, 9, false, &ledgers[0]), OX_E_PLACE_CHANGED);
}

static void test_new_handle_does_not_trust_the_cache(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *ledgers[LEDGERS], *fresh;
    write_rounds(r, ledgers);
    await_window(r);
    assert_int_equal(rig_read_all(r, ledgers[0]), OX_OK);
    ox_sim_bucket_damage(r->bucket, ox_sim_bucket_key(r->bucket, "c/1-", 0), 5);
    assert_int_equal(rig_open(r, 0, 1, OX_OPEN_READ_ONLY, &fresh), OX_OK);
    assert_int_equal(rig_read_all(r, fresh), OX_E_CORRUPT);
}

static void test_deleted_ledgers_leave_nothing(void **state)
{
    static const char *const points[] = {"bucket.delete.after_mark", "bucket.delete.after_chunks"};
    struct rig *r = *state;
    struct ox_ledger *ledgers[LEDGERS], *gone;
    write_rounds(r, ledgers);
    assert_int_equal(rig_delete(r, 1, 4), OX_OK); // before it is repacked
    await_window(r);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/"), 3);
    for (int64_t id = 1; id <= 2; id++) {
        ox_sim_arm(r->nodes[1], points[id - 1], 1, OX_SIM_CRASH_PROCESS);
        assert_int_equal(rig_delete(r, 1, id), OX_E_SHUTDOWN);
        rig_crash(r, 1);
        assert_int_equal(rig_open(r, 2, id, OX_OPEN_READ_ONLY, &gone), OX_E_NO_LEDGER);
    }
    struct ox_ledger_list list = {.after = -1, .max = 1};
    ox_op_init(&list.op, r->places[2]->loop, ox_sim_done, "list");
    ox_ledger_list(r->places[2], &list);
    assert_int_equal(ox_sim_wait(r->sim, &list.op), OX_OK);
    assert_true(list.count == 1 && list.items[0].id == 3);
    ox_ledger_list_fini(&list);
    for (int64_t id = 1; id <= 3; id++)
        assert_int_equal(rig_delete(r, 2, id), OX_OK);
    assert_int_equal(rig_read_all(r, ledgers[0]), OX_E_NO_LEDGER);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/") + ox_sim_bucket_count(r->bucket, "j/"), 0);
    assert_int_equal(rig_count_nodes(r, "/ledgers/"), 0);
}

static void delay_chunk_answers(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    (void)ctx;
    if (call->request.verb == OX_BUCKET_PUT && strncmp(call->key, "c/", 2) == 0)
        fate->answer_ns = 2 * OX_SEC;
}

// Returns once the chunks are in the bucket, and before their writer has heard so.
static void await_uploads(struct rig *r, size_t chunks)
{
    uint64_t deadline_ns = ox_sim_now(r->sim) + 2 * r->params.config.window_ns;
    while (ox_sim_bucket_count(r->bucket, "c/") < chunks && ox_sim_now(r->sim) < deadline_ns)
        ox_sim_run_for(r->sim, 100 * OX_MS);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/"), chunks);
}

static void test_ledgers_deleted_during_a_repack_leave_nothing(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *ledgers[LEDGERS];
    write_rounds(r, ledgers);
    (void)rig_place(r, 1);
    (void)rig_place(r, 2);
    r->faults->choose = delay_chunk_answers;
    await_uploads(r, LEDGERS);
    assert_int_equal(rig_delete(r, 1, 3), OX_OK);
    ox_sim_arm(r->nodes[2], "bucket.delete.after_mark", 1, OX_SIM_CRASH_PROCESS);
    assert_int_equal(rig_delete(r, 2, 4), OX_E_SHUTDOWN);
    rig_crash(r, 2);
    ox_sim_run_for(r->sim, 10 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/"), 2);
    for (int64_t id = 1; id <= 2; id++)
        assert_int_equal(rig_verify(r, 1, id), ENTRIES);
}

// ---- bulk ledgers

static void test_bulk_ledger_deleted_during_an_upload_leaves_nothing(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *ledgers[2];
    r->params.config.chunk_bytes = 1;
    (void)rig_place(r, 1);
    r->faults->choose = delay_chunk_answers;
    for (int64_t id = 0; id < 2; id++) {
        assert_int_equal(rig_create(r, 0, id, true, &ledgers[id]), OX_OK);
        assert_int_equal(rig_append(r, ledgers[id], 1), OX_OK);
    }
    await_uploads(r, 2);
    assert_int_equal(rig_delete(r, 1, 0), OX_OK);
    assert_int_equal(rig_close(r, ledgers[0]), OX_E_FENCED);
    assert_int_equal(rig_close(r, ledgers[1]), OX_OK);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "c/"), 1);
    assert_int_equal(rig_verify(r, 1, 1), 1);
}

static void test_bulk_ledger_is_durable_once_closed(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l;
    r->params.config.chunk_bytes = 30000;
    r->params.config.block_bytes = 4000;
    assert_int_equal(rig_create(r, 0, 1, true, &l), OX_OK);
    assert_int_equal(rig_append(r, l, 400), OX_OK);
    assert_int_equal(rig_close(r, l), OX_OK);
    assert_int_equal(rig_read_all(r, l), OX_OK);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    assert_true(ox_sim_bucket_count(r->bucket, "c/") > 3);
    rig_crash(r, 0);
    assert_int_equal(rig_verify(r, 1, 1), 400);
    assert_int_equal(rig_open(r, 1, 1, OX_OPEN_REWRITE, &l), OX_E_CONFLICT);
}

static void test_bulk_close_fails_unless_all_is_stored(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *ledgers[3];
    for (int64_t id = 0; id < 3; id++) {
        assert_int_equal(rig_create(r, (size_t)id, id, true, &ledgers[id]), OX_OK);
        assert_int_equal(rig_append(r, ledgers[id], 10), OX_OK);
    }
    assert_int_equal(rig_verify(r, 1, 0), 0);
    assert_int_equal(rig_close(r, ledgers[0]), OX_E_FENCED);
    ox_sim_arm(r->nodes[1], "bucket.bulk.after_upload", 1, OX_SIM_CRASH_PROCESS);
    assert_int_equal(rig_close(r, ledgers[1]), OX_E_SHUTDOWN);
    assert_int_equal(rig_verify(r, 0, 1), 0);
    r->faults->down = true;
    assert_int_equal(rig_close(r, ledgers[2]), OX_E_BUCKET_UNAVAILABLE);
}

// The server drops a request whose client has given up, which it does after 10 s at the latest.
static void delete_slowly(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    (void)ctx;
    if (call->request.verb != OX_BUCKET_DELETE)
        return;
    fate->effect_ns = fate->answer_ns = call->request.count * 12 * OX_MS;
    if (fate->answer_ns > 10 * OX_SEC)
        *fate = (struct ox_sim_bucket_fate){.err = OX_E_BUCKET_UNAVAILABLE, .answer_ns = OX_SIM_BUCKET_SILENT};
}

static void test_slow_deletes_get_smaller_and_leave_nothing(void **state)
{
    struct rig *r = *state;
    r->faults->choose = delete_slowly;
    (void)rig_write(r, 0, 1, 1300);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 1300);
    await_window(r);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    assert_int_equal(rig_verify(r, 1, 1), 13000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_window_becomes_one_chunk_for_each_ledger),
        RIG_TEST(test_full_window_is_repacked_before_its_time),
        cmocka_unit_test(test_scenario_10_crash_at_each_step_with_two_repackers),
        cmocka_unit_test(test_scenario_10_one_of_two_repackers_dies_at_each_call_under_a_reader),
        RIG_TEST(test_leader_leaves_a_live_journal_alone),
        RIG_TEST(test_journal_stays_until_its_chunks_read_back),
        RIG_TEST(test_scenario_11_damaged_record_stops_only_its_ledger),
        RIG_TEST(test_scenario_11_lost_chunk_is_named_and_a_refusal_is_no_loss),
        RIG_TEST(test_new_handle_does_not_trust_the_cache),
        RIG_TEST(test_deleted_ledgers_leave_nothing),
        RIG_TEST(test_ledgers_deleted_during_a_repack_leave_nothing),
        RIG_TEST(test_bulk_ledger_deleted_during_an_upload_leaves_nothing),
        RIG_TEST(test_bulk_ledger_is_durable_once_closed),
        RIG_TEST(test_bulk_close_fails_unless_all_is_stored),
        RIG_TEST(test_slow_deletes_get_smaller_and_leave_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
