// ledger_test.c - writing, reading and recovering one ledger while chosen bookies fail.
#include "ledger/bookkeeper/rig.h"

#define ID 1

// Starts a cluster with one ledger, whose writer has appended `entries`.
static struct ox_ledger *start(struct rig *r, size_t bookies, struct ox_quorums quorums, size_t entries)
{
    struct ox_ledger *l;
    rig_init(r, 1, bookies, quorums);
    r->params.config.lag_bytes_max = 512u << 10;
    assert_int_equal(rig_create(r, ID, NULL, &l), OX_OK);
    if (entries > 0)
        assert_int_equal(rig_append(r, l, entries), OX_OK);
    ox_sim_run_for(r->sim, 100 * OX_MS);
    return l;
}

static struct ox_ledger *expect_recovery(struct rig *r, int64_t last_entry)
{
    struct ox_ledger *l;
    assert_int_equal(rig_open(r, 1, ID, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(l->info.last_entry, last_entry);
    assert_int_equal(rig_read_all(r, l), OX_OK);
    return l;
}

static uint32_t copies(struct rig *r, struct ox_ledger *l, int64_t entry)
{
    return rig_copies(r, &bk_ledger_of(l)->metadata, ID, entry);
}

static uint64_t requests(struct rig *r, enum ox_bk_opcode opcode)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < r->cluster->count; i++)
        sum += r->cluster->bookies[i].requests[opcode];
    return sum;
}

static bool holds_adds(const struct ox_bk_subject *request)
{
    return request->opcode == OX_BK_ADD;
}

static bool holds_reads(const struct ox_bk_subject *request)
{
    return request->opcode == OX_BK_READ;
}

static bool holds_fence(const struct ox_bk_subject *request)
{
    return request->entry == -1;
}

static bool holds_adds_and_fence(const struct ox_bk_subject *request)
{
    return holds_adds(request) || holds_fence(request);
}

static bool holds_entry_reads(const struct ox_bk_subject *request)
{
    return holds_reads(request) && !holds_fence(request);
}

// ---- writing

static void test_dead_and_read_only_bookies_are_replaced_at_once(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 4, (struct ox_quorums){2, 2, 2}, 5);
    uint64_t began = ox_sim_now(r->sim);
    ox_sim_bookie_kill(rig_member(r, l, 0));
    assert_int_equal(rig_append(r, l, 3), OX_OK);
    ox_sim_bookie_start(rig_member(r, l, 1), true);
    assert_int_equal(rig_append(r, l, 3), OX_OK);
    assert_true(ox_sim_now(r->sim) - began < 50 * OX_MS);
    assert_int_equal(bk_ledger_of(expect_recovery(r, 10))->metadata.segment_count, 3);
}

static void test_frozen_bookie_is_replaced_when_its_registration_ends(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 3, (struct ox_quorums){2, 2, 2}, 5);
    ox_sim_bookie_freeze(rig_member(r, l, 0), true);
    ox_sim_bookie_unregister(rig_member(r, l, 0));
    assert_int_equal(rig_append(r, l, 5), OX_OK);
    assert_true(ox_sim_now(r->sim) < 3 * OX_SEC);
}

static void test_frozen_bookie_neither_holds_memory_nor_stops_an_ack_quorum(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 3, (struct ox_quorums){3, 3, 2}, 0);
    struct ox_sim_bookie *frozen = rig_member(r, l, 0);
    ox_sim_bookie_freeze(frozen, true);
    for (int i = 0; i < 100; i++)
        assert_int_equal(rig_append(r, l, 100), OX_OK);
    assert_true(ox_sim_now(r->sim) < 3 * OX_SEC);
    ox_sim_bookie_freeze(frozen, false);
    ox_sim_run_for(r->sim, OX_SEC);
    assert_in_range(frozen->requests[OX_BK_ADD], 1, 1000); // all that was kept for it
    assert_int_equal(rig_append(r, l, 1), OX_OK);
    ox_sim_run_for(r->sim, OX_SEC);
    assert_int_equal(copies(r, l, 10000), 3);
    expect_recovery(r, 10000);
}

static void test_slow_bookie_gets_every_entry(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 3, (struct ox_quorums){3, 3, 2}, 0);
    rig_member(r, l, 0)->faults.slow = 1000000;
    assert_int_equal(rig_append(r, l, 3000), OX_OK);
    ox_sim_run_for(r->sim, OX_SEC);
    for (int64_t entry = 0; entry < 3000; entry++)
        assert_int_equal(copies(r, l, entry), 3);
}

static void test_writer_outlasts_a_short_outage_without_a_spare(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 2, (struct ox_quorums){2, 2, 2}, 5);
    struct ox_append a;
    ox_sim_bookie_kill(rig_member(r, l, 0));
    rig_start_append(l, &a, 5, ox_sim_done);
    ox_sim_run_for(r->sim, 2 * OX_SEC);
    ox_sim_bookie_start(rig_member(r, l, 0), false);
    assert_int_equal(ox_sim_wait(r->sim, &a.op), OX_OK);
    assert_int_equal(copies(r, l, 5), 2);
    ox_buf_unref(&a.parts[0]);
}

static void test_writer_without_bookies_closes_its_ledger(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 1, (struct ox_quorums){1, 1, 1}, 5), *reader;
    ox_sim_bookie_kill(rig_member(r, l, 0));
    assert_int_equal(rig_append(r, l, 5), OX_E_NOT_ENOUGH_BOOKIES);
    assert_true(ox_sim_now(r->sim) < 4 * OX_SEC);
    assert_int_equal(rig_open(r, 0, ID, OX_OPEN_RECOVER, &reader), OX_OK);
    assert_int_equal(reader->info.last_entry, 4);
    assert_int_equal(rig_read_all(r, reader), OX_E_BOOKIES_UNAVAILABLE);
    assert_int_equal(rig_close(r, l), OX_OK);
}

static void test_ack_quorum_needs_no_zookeeper(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 4, (struct ox_quorums){3, 3, 2}, 5);
    ox_meta_memory_disconnect(r->params.give_meta);
    ox_sim_bookie_kill(rig_member(r, l, 0));
    assert_int_equal(rig_append(r, l, 5), OX_OK);
    assert_int_equal(rig_close(r, l), OX_E_BOOKIES_UNAVAILABLE);
    ox_meta_memory_reconnect(r->params.give_meta);
    assert_int_equal(rig_close(r, l), OX_OK);
    expect_recovery(r, 9);
}

static void test_entry_above_the_frame_limit_fails_in_its_turn(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 2, (struct ox_quorums){2, 2, 2}, 0);
    bk_cluster_of(l->place)->config.frame_bytes_max = 6000;
    assert_int_equal(rig_append(r, l, 20), OX_E_TOO_BIG); // entry 13 is the first large one
    expect_recovery(r, 12);
}

static void lose_replies(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault)
{
    (void)f;
    (void)path;
    fault->outcome = write ? OX_META_FAIL_AFTER : OX_META_DO;
}

static void test_lost_metadata_replies_are_resolved(void **state)
{
    static struct ox_meta_memory_faults faults = {.choose = lose_replies};
    struct rig *r = *state;
    struct ox_ledger *l;
    rig_init(r, 1, 3, (struct ox_quorums){2, 2, 2});
    r->faults = &faults;
    assert_int_equal(rig_create(r, ID, NULL, &l), OX_OK);
    ox_sim_bookie_kill(rig_member(r, l, 0));
    assert_int_equal(rig_append(r, l, 5), OX_OK);
    assert_int_equal(rig_close(r, l), OX_OK);
    expect_recovery(r, 4);
    assert_int_equal(rig_delete(r, 1, ID), OX_OK);
}

// ---- fencing and recovery

// The third bookie never gets the first fence. Its "none" for entry 0 must fence it, or the late add makes a quorum.
// fault: S01
static void test_every_recovery_read_fences(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 3, (struct ox_quorums){3, 3, 2}, 0);
    struct ox_append a;
    rig_member(r, l, 0)->holds = holds_entry_reads;
    rig_member(r, l, 1)->holds = holds_adds;
    rig_member(r, l, 2)->holds = holds_adds_and_fence;
    rig_start_append(l, &a, 0, ox_sim_done);
    ox_sim_run_for(r->sim, 10 * OX_MS);
    expect_recovery(r, -1);
    rig_member(r, l, 2)->holds = holds_fence;
    assert_int_equal(ox_sim_wait(r->sim, &a.op), OX_E_FENCED);
    ox_buf_unref(&a.parts[0]);
}

// fault: S03
static void test_hanging_bookie_does_not_delay_recovery(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 3, (struct ox_quorums){3, 3, 2}, 6);
    ox_sim_bookie_freeze(rig_member(r, l, 0), true);
    assert_int_equal(rig_open(r, 0, ID, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(l->info.last_entry, 5);
    assert_true(ox_sim_now(r->sim) < 200 * OX_MS);
}

static void test_recovery_fails_rather_than_guesses(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 3, (struct ox_quorums){3, 3, 2}, 6), *reader;
    ox_sim_bookie_put(rig_member(r, l, 0), ID, 5, ox_buf_empty());
    rig_member(r, l, 1)->holds = holds_entry_reads;
    rig_member(r, l, 2)->holds = holds_entry_reads;
    assert_int_equal(rig_open(r, 1, ID, OX_OPEN_RECOVER, &reader), OX_E_BOOKIES_UNAVAILABLE);
    rig_member(r, l, 1)->holds = NULL;
    expect_recovery(r, 5);
}

// The fence sees entry 3, which the recovery then rightly drops. Its bytes must not count.
static void test_length_excludes_a_dropped_entry(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 2, (struct ox_quorums){2, 2, 2}, 3);
    struct ox_append a;
    rig_member(r, l, 0)->holds = holds_entry_reads;
    rig_member(r, l, 1)->holds = holds_adds_and_fence;
    rig_start_append(l, &a, 3, ox_sim_done);
    ox_sim_run_for(r->sim, 10 * OX_MS);
    assert_int_equal(expect_recovery(r, 2)->info.length, l->info.length);
    assert_int_not_equal(ox_sim_wait(r->sim, &a.op), OX_OK);
    ox_buf_unref(&a.parts[0]);
}

static void damage(struct rig *r, int64_t entry)
{
    for (size_t i = 0; i < r->cluster->count; i++) {
        struct ox_buf stored = ox_sim_bookie_find(&r->cluster->bookies[i], ID, entry);
        if (stored.len == 0)
            continue;
        uint8_t *bytes = ox_memdup(stored.data, stored.len);
        bytes[stored.len - 1] ^= 1;
        ox_sim_bookie_put(&r->cluster->bookies[i], ID, entry, ox_buf_static(bytes, stored.len));
        ox_free(bytes);
    }
}

static enum ox_err read_one(struct rig *r, struct ox_ledger *l, int64_t entry)
{
    struct ox_read read = {.first = entry, .last = entry, .bytes_max = 1};
    ox_op_init(&read.op, l->place->loop, ox_sim_done, "test.read");
    ox_ledger_read(l, &read);
    enum ox_err err = ox_sim_wait(r->sim, &read.op);
    ox_read_fini(&read);
    return err;
}

// Entries 0 to 5 are appended at once, so none of them says that an earlier one was confirmed.
static void test_recovery_keeps_damaged_entries_and_those_after_them(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 3, (struct ox_quorums){3, 2, 2}, 6);
    const bool damaged[] = {true, false, true, false, true, true};
    for (int64_t entry = 0; entry < 6; entry++)
        if (damaged[entry])
            damage(r, entry);
    assert_int_equal(rig_open(r, 1, ID, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(l->info.last_entry, 5);
    for (int64_t entry = 0; entry < 6; entry++)
        assert_int_equal(read_one(r, l, entry), damaged[entry] ? OX_E_CORRUPT : OX_OK);
}

static void test_a_ledger_with_a_damaged_last_entry_is_recovered_but_not_peeked_at(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 2, (struct ox_quorums){2, 2, 2}, 2);
    assert_int_equal(rig_append(r, l, 1), OX_OK);
    damage(r, 2);
    assert_int_equal(rig_open(r, 1, ID, OX_OPEN_READ_ONLY, &l), OX_OK);
    assert_int_equal(l->info.last_entry, 1);
    assert_int_equal(rig_open(r, 1, ID, OX_OPEN_PEEK, &l), OX_E_LEDGER_END_DAMAGED);
    assert_int_equal(rig_open(r, 1, ID, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(l->info.last_entry, 2);
    assert_int_equal(read_one(r, l, 1), OX_OK);
}

// The write-back of entry 0 replaces the bookie. Entry 1 is not written back, so it is still only on the first one.
static void test_a_damaged_entry_stays_with_its_bookies_and_can_be_restored(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 2, (struct ox_quorums){1, 1, 1}, 3);
    struct ox_sim_bookie *old = rig_member(r, l, 0);
    struct ox_buf backup = ox_buf_ref(ox_sim_bookie_find(old, ID, 1));
    damage(r, 1);
    old->holds = holds_adds;
    assert_int_equal(rig_open(r, 1, ID, OX_OPEN_RECOVER, &l), OX_OK);
    assert_ptr_not_equal(rig_member(r, l, 0), old);
    ox_sim_bookie_put(old, ID, 1, backup);
    ox_buf_unref(&backup);
    expect_recovery(r, 2);
}

static void test_a_damaged_last_entry_does_not_end_the_ledger_at_an_older_missing_one(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 1, (struct ox_quorums){1, 1, 1}, 5);
    assert_int_equal(rig_append(r, l, 2), OX_OK);
    ox_sim_bookie_put(rig_member(r, l, 0), ID, 2, ox_buf_empty());
    damage(r, 6);
    assert_int_equal(rig_open(r, 1, ID, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(l->info.last_entry, 6);
}

// A header begins with the ledger, the entry's id and the last confirmed entry.
static void test_a_last_entry_with_a_wrong_header_fails_the_recovery(void **state)
{
    static const uint8_t zeros[100], too_low[100] = {[7] = ID, [15] = 6}, too_high[100] = {[7] = ID, [8] = 2, [16] = 1};
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 1, (struct ox_quorums){1, 1, 1}, 7), *reader;
    const uint8_t *const headers[] = {zeros, too_low, too_high};
    ox_sim_bookie_put(rig_member(r, l, 0), ID, 2, ox_buf_empty());
    for (size_t i = 0; i < OX_COUNT(headers); i++) {
        ox_sim_bookie_put(rig_member(r, l, 0), ID, 6, ox_buf_static(headers[i], sizeof zeros));
        assert_int_equal(rig_open(r, 1, ID, OX_OPEN_RECOVER, &reader), OX_E_LEDGER_END_DAMAGED);
    }
    assert_int_equal(rig_open(r, 1, ID, OX_OPEN_READ_ONLY, &reader), OX_E_LEDGER_END_DAMAGED);
}

static void test_a_ledger_whose_end_is_hidden_by_damage_can_be_deleted(void **state)
{
    static const uint8_t zeros[100];
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 1, (struct ox_quorums){1, 1, 1}, 3), *reader;
    ox_sim_bookie_put(rig_member(r, l, 0), ID, 2, ox_buf_static(zeros, sizeof zeros));
    assert_int_equal(rig_delete(r, 1, ID), OX_OK);
    assert_int_equal(rig_append(r, l, 1), OX_E_FENCED);
    assert_int_equal(rig_open(r, 1, ID, OX_OPEN_RECOVER, &reader), OX_E_NO_LEDGER);
}

static void test_damage_is_not_named_as_the_cause_while_a_bookie_is_silent(void **state)
{
    static const uint8_t zeros[100];
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 2, (struct ox_quorums){2, 2, 2}, 3), *reader;
    ox_sim_bookie_put(rig_member(r, l, 0), ID, 2, ox_buf_static(zeros, sizeof zeros));
    ox_sim_bookie_freeze(rig_member(r, l, 1), true);
    assert_int_equal(rig_open(r, 1, ID, OX_OPEN_RECOVER, &reader), OX_E_BOOKIES_UNAVAILABLE);
    ox_sim_bookie_freeze(rig_member(r, l, 1), false);
    ox_sim_run_for(r->sim, 60000 * OX_MS);
    assert_int_equal(rig_open(r, 1, ID, OX_OPEN_RECOVER, &reader), OX_OK);
    assert_int_equal(reader->info.last_entry, 2);
}

static void test_a_damaged_last_entry_is_kept_while_its_third_bookie_is_down(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 3, (struct ox_quorums){3, 3, 2}, 5);
    assert_int_equal(rig_append(r, l, 1), OX_OK);
    uint64_t length = l->info.length;
    ox_sim_run_for(r->sim, 100 * OX_MS);
    damage(r, 5);
    ox_sim_bookie_kill(rig_member(r, l, 2));
    assert_int_equal(rig_open(r, 1, ID, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(l->info.last_entry, 5);
    assert_int_equal(l->info.length, length);
}

static void test_a_damaged_entry_is_kept_while_its_intact_copy_is_away(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 3, (struct ox_quorums){2, 2, 2}, 3);
    struct ox_sim_bookie *away = rig_member(r, l, 1);
    struct ox_buf intact = ox_buf_ref(ox_sim_bookie_find(away, ID, 2));
    damage(r, 2);
    ox_sim_bookie_put(away, ID, 2, intact);
    ox_buf_unref(&intact);
    ox_sim_bookie_kill(away);
    assert_int_equal(rig_open(r, 1, ID, OX_OPEN_RECOVER, &l), OX_OK);
    ox_sim_bookie_start(away, false);
    ox_sim_run_for(r->sim, 15 * OX_SEC);
    expect_recovery(r, 2);
}

static void test_a_damaged_last_confirmed_entry_does_not_stop_a_recovery(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 2, (struct ox_quorums){1, 1, 1}, 3);
    ox_sim_bookie_start(rig_member(r, l, 0), true);
    assert_int_equal(rig_append(r, l, 1), OX_OK);
    ox_sim_bookie_put(rig_member(r, l, 0), ID, 3, ox_buf_empty()); // as if the writer had died right after the change
    damage(r, 2);
    assert_int_equal(rig_open(r, 1, ID, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(l->info.last_entry, 2);
}

static void test_delete_fences_a_writer_elsewhere(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 3, (struct ox_quorums){2, 2, 2}, 3);
    assert_int_equal(rig_delete(r, 1, ID), OX_OK);
    assert_int_equal(rig_append(r, l, 1), OX_E_FENCED);
}

// ---- reading

static void test_full_replicas_are_read_in_batches(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 2, (struct ox_quorums){2, 2, 2}, 500);
    uint64_t singles = requests(r, OX_BK_READ);
    assert_int_equal(rig_read_all(r, l), OX_OK);
    assert_int_equal(requests(r, OX_BK_BATCH_READ), 1);
    assert_int_equal(requests(r, OX_BK_READ), singles);
}

static void test_old_bookies_get_pipelined_single_reads(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 2, (struct ox_quorums){2, 2, 2}, 500);
    uint64_t began = ox_sim_now(r->sim);
    rig_member(r, l, 0)->no_batch = rig_member(r, l, 1)->no_batch = true;
    assert_int_equal(rig_read_all(r, l), OX_OK);
    assert_true(ox_sim_now(r->sim) - began < 50 * OX_MS);
}

// fault: S03
static void test_reads_wait_for_a_frozen_bookie_only_once(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 3, (struct ox_quorums){3, 2, 2}, 10);
    ox_sim_bookie_freeze(rig_member(r, l, 0), true);
    for (int i = 0; i < 5; i++)
        assert_int_equal(rig_read_all(r, l), OX_OK);
    assert_true(ox_sim_now(r->sim) < 2 * r->params.config.speculative_read_ns);
}

// fault: D3
static void test_entry_is_lost_only_if_every_replica_says_so(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 2, (struct ox_quorums){2, 2, 2}, 10);
    struct ox_sim_bookie *first = rig_member(r, l, 0), *second = rig_member(r, l, 1);
    ox_sim_bookie_put(first, ID, 4, ox_sim_bookie_find(first, ID, 3));
    assert_int_equal(rig_read_all(r, l), OX_OK);
    assert_true(bk_cluster_of(l->place)->metrics.bad_digests.value > 0);
    ox_sim_bookie_put(second, ID, 4, ox_buf_empty());
    assert_int_equal(rig_read_all(r, l), OX_E_CORRUPT);
    ox_sim_bookie_put(first, ID, 4, ox_buf_empty());
    assert_int_equal(rig_read_all(r, l), OX_E_NO_ENTRY);
    ox_sim_bookie_kill(second);
    assert_int_equal(rig_read_all(r, l), OX_E_BOOKIES_UNAVAILABLE);
}

// fault: D9
static void test_writer_and_reader_follow_autorecovery(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 3, (struct ox_quorums){1, 1, 1}, 5);
    ox_sim_bookie_start(rig_member(r, l, 0), true);
    assert_int_equal(rig_append(r, l, 5), OX_OK);
    assert_true(rig_rereplicate(r, ID, 0, 0));
    assert_int_equal(rig_close(r, l), OX_OK);
    struct ox_ledger *reader = expect_recovery(r, 9);
    assert_true(rig_rereplicate(r, ID, 1, 0));
    assert_int_equal(rig_read_all(r, reader), OX_OK);
}

static void start_amend(struct ox_ledger *l, struct ox_op *op, const char *value)
{
    struct ox_kv pairs = {0};
    ox_kv_set(&pairs, "note", value);
    ox_op_init(op, l->place->loop, ox_sim_done, "amend");
    ox_ledger_amend(l, op, &pairs);
    ox_kv_fini(&pairs);
}

static void choose_slow_metadata(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault)
{
    (void)f;
    (void)write;
    (void)path;
    fault->before_ns = 10 * OX_MS;
}

static void test_amends_conflict_with_an_ensemble_change_autorecovery_and_the_close(void **state)
{
    static struct ox_meta_memory_faults slow = {.choose = choose_slow_metadata};
    struct rig *r = *state;
    struct ox_ledger *l;
    struct ox_op amends[4];
    rig_init(r, 1, 3, (struct ox_quorums){1, 1, 1});
    r->faults = &slow;
    assert_int_equal(rig_create(r, ID, NULL, &l), OX_OK);
    assert_int_equal(rig_append(r, l, 5), OX_OK);
    start_amend(l, &amends[0], "a");
    ox_sim_run_for(r->sim, OX_MS);
    start_amend(l, &amends[1], "b");
    ox_sim_bookie_start(rig_member(r, l, 0), true);
    assert_int_equal(rig_append(r, l, 5), OX_OK);
    assert_int_equal(ox_sim_wait(r->sim, &amends[1]), OX_OK);
    struct ox_ledger *reader;
    assert_int_equal(rig_open(r, 1, ID, OX_OPEN_READ_ONLY, &reader), OX_OK);
    assert_string_equal(ox_kv_find(&reader->info.custom, "note"), "b");

    assert_true(rig_rereplicate(r, ID, 0, 0));
    start_amend(l, &amends[2], "c");
    ox_sim_run_for(r->sim, OX_MS);
    start_amend(l, &amends[3], "d");
    assert_int_equal(rig_close(r, l), OX_OK);
    for (size_t i = 0; i < OX_COUNT(amends); i++)
        assert_int_equal(ox_sim_wait(r->sim, &amends[i]), OX_OK);
    reader = expect_recovery(r, 9);
    assert_string_equal(ox_kv_find(&reader->info.custom, "note"), "d");
    assert_int_equal(bk_ledger_of(reader)->metadata.segment_count, 2);
}

static void test_closing_the_place_ends_a_hanging_read(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = start(r, 1, (struct ox_quorums){1, 1, 1}, 5);
    struct ox_read read = {0};
    ox_sim_bookie_freeze(rig_member(r, l, 0), true);
    ox_op_init(&read.op, l->place->loop, ox_sim_done, "read");
    ox_ledger_read(l, &read);
    ox_sim_run_for(r->sim, OX_MS);
    rig_disconnect(r, 0);
    assert_int_equal(read.op.err, OX_E_SHUTDOWN);
    assert_true(ox_sim_now(r->sim) < OX_SEC);
}

int main(void)
{
    struct rig rig;
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_dead_and_read_only_bookies_are_replaced_at_once, &rig),
        RIG_TEST(test_frozen_bookie_is_replaced_when_its_registration_ends, &rig),
        RIG_TEST(test_frozen_bookie_neither_holds_memory_nor_stops_an_ack_quorum, &rig),
        RIG_TEST(test_slow_bookie_gets_every_entry, &rig),
        RIG_TEST(test_writer_outlasts_a_short_outage_without_a_spare, &rig),
        RIG_TEST(test_writer_without_bookies_closes_its_ledger, &rig),
        RIG_TEST(test_ack_quorum_needs_no_zookeeper, &rig),
        RIG_TEST(test_entry_above_the_frame_limit_fails_in_its_turn, &rig),
        RIG_TEST(test_lost_metadata_replies_are_resolved, &rig),
        RIG_TEST(test_every_recovery_read_fences, &rig),
        RIG_TEST(test_hanging_bookie_does_not_delay_recovery, &rig),
        RIG_TEST(test_recovery_fails_rather_than_guesses, &rig),
        RIG_TEST(test_length_excludes_a_dropped_entry, &rig),
        RIG_TEST(test_recovery_keeps_damaged_entries_and_those_after_them, &rig),
        RIG_TEST(test_a_ledger_with_a_damaged_last_entry_is_recovered_but_not_peeked_at, &rig),
        RIG_TEST(test_a_damaged_entry_stays_with_its_bookies_and_can_be_restored, &rig),
        RIG_TEST(test_a_damaged_last_entry_does_not_end_the_ledger_at_an_older_missing_one, &rig),
        RIG_TEST(test_a_last_entry_with_a_wrong_header_fails_the_recovery, &rig),
        RIG_TEST(test_a_ledger_whose_end_is_hidden_by_damage_can_be_deleted, &rig),
        RIG_TEST(test_damage_is_not_named_as_the_cause_while_a_bookie_is_silent, &rig),
        RIG_TEST(test_a_damaged_last_entry_is_kept_while_its_third_bookie_is_down, &rig),
        RIG_TEST(test_a_damaged_entry_is_kept_while_its_intact_copy_is_away, &rig),
        RIG_TEST(test_a_damaged_last_confirmed_entry_does_not_stop_a_recovery, &rig),
        RIG_TEST(test_delete_fences_a_writer_elsewhere, &rig),
        RIG_TEST(test_full_replicas_are_read_in_batches, &rig),
        RIG_TEST(test_old_bookies_get_pipelined_single_reads, &rig),
        RIG_TEST(test_reads_wait_for_a_frozen_bookie_only_once, &rig),
        RIG_TEST(test_entry_is_lost_only_if_every_replica_says_so, &rig),
        RIG_TEST(test_writer_and_reader_follow_autorecovery, &rig),
        RIG_TEST(test_amends_conflict_with_an_ensemble_change_autorecovery_and_the_close, &rig),
        RIG_TEST(test_closing_the_place_ends_a_hanging_read, &rig),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
