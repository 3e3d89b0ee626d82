// takeover_test.c - the requests that it takes to recover and read the ledgers of a long journal.
#include <string.h>

#include "ledger/bucket/format/summary.h"
#include "ledger/bucket/rig.h"

#define LEDGERS 12
#define OBJECTS 300
#define SUMMARIES ((OBJECTS - BP_UNCOMMITTED_MAX) / BP_SUMMARY_OBJECTS)
#define SEAL_GETS 3 // the object after the head, and the identity for that and for the note's lease

// Gives each ledger one entry in each object, and kills their writer.
static void write_and_crash(struct rig *r)
{
    struct ox_ledger *ledgers[LEDGERS];
    struct ox_append appends[LEDGERS];
    for (int64_t i = 0; i < LEDGERS; i++)
        assert_int_equal(rig_create(r, 0, i, false, &ledgers[i]), OX_OK);
    for (int64_t entry = 0; entry < OBJECTS; entry++) {
        for (size_t i = 0; i < LEDGERS; i++)
            rig_start_append(ledgers[i], &appends[i], entry, ox_sim_done);
        for (size_t i = 0; i < LEDGERS; i++) {
            assert_int_equal(ox_sim_wait(r->sim, &appends[i].op), OX_OK);
            ox_buf_unref(&appends[i].parts[0]);
        }
    }
    rig_crash(r, 0);
}

// Recovers all ledgers at once, and returns the number of GETs.
static uint64_t recover_all(struct rig *r, struct ox_ledger_open opens[LEDGERS])
{
    struct ox_place *place = rig_place(r, 1);
    uint64_t before = r->counts->requests[OX_BUCKET_GET];
    for (int64_t i = 0; i < LEDGERS; i++) {
        ox_op_init(&opens[i].op, place->loop, ox_sim_done, "open");
        ox_ledger_open(place, &opens[i], i, OX_OPEN_RECOVER, &r->owner);
    }
    for (size_t i = 0; i < LEDGERS; i++) {
        assert_int_equal(ox_sim_wait(r->sim, &opens[i].op), OX_OK);
        assert_int_equal(opens[i].ledger->info.last_entry, OBJECTS - 1);
    }
    return r->counts->requests[OX_BUCKET_GET] - before;
}

static uint64_t recover_and_verify(struct rig *r)
{
    struct ox_ledger_open opens[LEDGERS] = {0};
    uint64_t gets = recover_all(r, opens);
    for (size_t i = 0; i < LEDGERS; i++)
        assert_int_equal(rig_read_all(r, opens[i].ledger), OX_OK);
    return gets;
}

static const char *object_key(struct rig *r, uint64_t object)
{
    return rig_key(r, "j/", object - 1);
}

static void test_recovery_reads_summaries_instead_of_footers(void **state)
{
    struct rig *r = *state;
    write_and_crash(r);
    assert_in_range(recover_and_verify(r), 1, SEAL_GETS + SUMMARIES + OBJECTS - SUMMARIES * BP_SUMMARY_OBJECTS);
    rig_lead(r, 1, 20 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    assert_int_equal(rig_verify(r, 2, LEDGERS - 1), OBJECTS);
}

// The trim falls before or after the building of the carrier, depending on the window.
static void test_summary_serves_a_journal_that_was_trimmed_in_its_range(void **state)
{
    (void)state;
    for (uint64_t seconds = 40; seconds < 48; seconds += 3) {
        struct rig r;
        rig_init(&r, seconds);
        r.params.config.window_ns = seconds * OX_SEC;
        r.faults->other_ns = 200 * OX_MS;
        write_and_crash(&r);
        assert_in_range(ox_sim_bucket_count(r.bucket, "j/"), 100, 200);
        assert_in_range(recover_and_verify(&r), 1, 20);
        rig_fini(&r);
    }
}

static void test_damaged_summary_is_replaced_by_the_footers(void **state)
{
    struct rig *r = *state;
    write_and_crash(r);
    const struct ox_buf *carrier = ox_sim_bucket_find(r->bucket, object_key(r, bp_summary_carrier(100)));
    ox_sim_bucket_damage(r->bucket, r->key, carrier->len - bp_envelope_bytes(*carrier) - 50);
    assert_in_range(recover_and_verify(r), OBJECTS - 100, OBJECTS);
}

// Stored by 0.3.0: a journal like this.
static void test_records_that_look_like_a_summary_are_not_used(void **state)
{
    struct rig *r = *state;
    write_and_crash(r);
    struct ox_buf carrier = *ox_sim_bucket_find(r->bucket, object_key(r, bp_summary_carrier(1)));
    struct bp_footer footer;
    assert_int_equal(bp_footer_decode(carrier, &footer), OX_OK);
    size_t footer_at = carrier.len - bp_envelope_bytes(carrier);
    footer.sections[footer.count - 1].extent.bytes += (uint32_t)footer_at - bp_footer_offset(&footer);
    struct ox_buf encoded = bp_footer_encode(&footer);
    struct ox_str object = {0};
    ox_str_add(&object, carrier.data, footer_at);
    ox_str_add(&object, encoded.data, encoded.len);
    assert_true(ox_sim_bucket_lose(r->bucket, r->key));
    ox_sim_bucket_store(r->bucket, r->key, ox_buf_static(object.data, object.len));
    struct ox_ledger_open opens[LEDGERS] = {0};
    assert_true(recover_all(r, opens) > OBJECTS);
    ox_str_fini(&object);
    ox_buf_unref(&encoded);
    bp_footer_fini(&footer);
}

// Nothing reads the entries of deleted ledgers, so only the footers can show the hole.
static void test_summary_does_not_hide_a_missing_object_from_a_repack(void **state)
{
    struct rig *r = *state;
    struct ox_ledger_open opens[LEDGERS] = {0};
    write_and_crash(r);
    assert_true(ox_sim_bucket_lose(r->bucket, object_key(r, 250)));
    (void)recover_all(r, opens);
    assert_int_equal(rig_read_all(r, opens[0].ledger), OX_E_CORRUPT);
    for (int64_t i = 0; i < LEDGERS; i++) {
        ox_ledger_release(opens[i].ledger);
        assert_int_equal(rig_delete(r, 1, i), OX_OK);
    }
    rig_lead(r, 1, 20 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), OBJECTS - 250);
}

// A cursor would take an older record for its last, and putting the object back would not undo that.
static void test_summary_does_not_hide_that_a_ledgers_last_object_is_missing(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *quiet = rig_write(r, 0, LEDGERS, 2);
    write_and_crash(r);
    assert_true(ox_sim_bucket_lose(r->bucket, object_key(r, 2)));
    assert_int_equal(rig_open(r, 1, LEDGERS, OX_OPEN_RECOVER, &quiet), OX_E_LEDGER_END_DAMAGED);
    assert_int_equal(rig_verify(r, 1, 0), OBJECTS);
}

static void test_object_that_is_put_back_after_a_summary_is_repacked(void **state)
{
    struct rig *r = *state;
    struct ox_ledger_open opens[LEDGERS] = {0};
    write_and_crash(r);
    struct ox_buf object = ox_buf_ref(*ox_sim_bucket_find(r->bucket, object_key(r, 250)));
    assert_true(ox_sim_bucket_lose(r->bucket, r->key));
    (void)recover_all(r, opens);
    rig_lead(r, 1, 5 * OX_SEC);
    ox_sim_bucket_store(r->bucket, r->key, object);
    ox_buf_unref(&object);
    rig_lead(r, 1, 40 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    (void)recover_and_verify(r);
}

// Reads all ledgers as a Fetch does: `wave` of them at once, and each once in a round. Returns the number of GETs.
static uint64_t read_in_turns(struct rig *r, size_t wave)
{
    struct ox_ledger_open opens[LEDGERS] = {0};
    struct ox_read reads[LEDGERS];
    int64_t next[LEDGERS] = {0};
    (void)recover_all(r, opens);
    ox_sim_run_for(r->sim, OX_SEC);
    *r->counts = (struct ox_sim_bucket_counts){0};
    for (size_t from = 0; next[from] < OBJECTS; from = (from + wave) % LEDGERS) {
        for (size_t i = from; i < from + wave; i++) {
            reads[i] = (struct ox_read){.first = next[i], .last = INT64_MAX, .bytes_max = 1u << 20};
            ox_op_init(&reads[i].op, r->places[1]->loop, ox_sim_done, "read");
            ox_ledger_read(opens[i].ledger, &reads[i]);
        }
        for (size_t i = from; i < from + wave; i++) {
            assert_int_equal(ox_sim_wait(r->sim, &reads[i].op), OX_OK);
            next[i] += (int64_t)reads[i].count;
            rig_check_read((int64_t)i, &reads[i]);
        }
    }
    return r->counts->requests[OX_BUCKET_GET];
}

static void test_ledgers_that_are_read_together_need_one_request_for_each_object(void **state)
{
    write_and_crash(*state);
    assert_int_equal(read_in_turns(*state, LEDGERS), OBJECTS);
}

static void test_ledgers_that_take_turns_share_a_cache_that_is_smaller_than_the_journal(void **state)
{
    struct rig *r = *state;
    write_and_crash(r);
    r->params.config.cache_bytes = r->counts->put_bytes * 3 / 4;
    assert_in_range(read_in_turns(r, 1), OBJECTS, 3 * OBJECTS);
}

static void test_stale_handles_do_not_each_prefetch_the_repacked_objects(void **state)
{
    struct rig *r = *state;
    struct ox_ledger_open opens[LEDGERS] = {0};
    write_and_crash(r);
    (void)recover_all(r, opens);
    rig_lead(r, 2, 20 * OX_SEC);
    assert_int_equal(rig_read_all(r, opens[0].ledger), OX_OK);
    *r->counts = (struct ox_sim_bucket_counts){0};
    assert_int_equal(rig_read_all(r, opens[1].ledger), OX_OK);
    assert_int_equal(r->counts->requests[OX_BUCKET_GET], 3); // the first object, the identity and the chunk
}

// Sees the calls to the metadata store.
struct calls {
    struct ox_meta_memory_faults faults;
    size_t ledger_reads, ledger_writes, owed_writes;
    uint64_t delay_ns; // of the answer to the first write of a ledger
};

static void calls_note(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault)
{
    struct calls *c = CONTAINER_OF(f, struct calls, faults);
    c->owed_writes += write && strstr(path, "/owed/");
    c->ledger_reads += !write && strstr(path, "/ledgers/");
    if (write && strstr(path, "/ledgers/") && c->ledger_writes++ == 0)
        fault->after_ns = c->delay_ns;
}

static void test_each_ledger_costs_two_reads_and_one_write_and_its_successor_one_write(void **state)
{
    struct rig *r = *state;
    struct ox_ledger_open opens[LEDGERS] = {0};
    struct calls calls = {.faults.choose = calls_note};
    struct ox_ledger *next;
    write_and_crash(r);
    r->meta_faults = &calls.faults;
    (void)recover_all(r, opens);
    assert_int_equal(rig_create(r, 1, LEDGERS, false, &next), OX_OK);
    rig_disconnect(r, 1);
    assert_int_equal(calls.ledger_reads, 2 * LEDGERS);
    assert_int_equal(calls.ledger_writes, LEDGERS + 1);
    assert_int_equal(calls.owed_writes, 2); // the note is owed and forgotten
}

static void test_cut_is_noted_although_the_journal_is_sealed_after_the_fence(void **state)
{
    struct rig *r = *state;
    struct ox_ledger_open open = {0};
    struct calls calls = {.faults.choose = calls_note, .delay_ns = 100 * OX_SEC};
    (void)rig_write(r, 0, 1, 1);
    (void)rig_write(r, 0, 2, 1);
    r->meta_faults = &calls.faults;
    ox_op_init(&open.op, rig_place(r, 1)->loop, ox_sim_done, "open");
    ox_ledger_open(r->places[1], &open, 1, OX_OPEN_RECOVER, &r->owner);
    r->meta_faults = NULL;
    ox_sim_run_for(r->sim, OX_SEC);
    rig_crash(r, 0);
    assert_int_equal(rig_verify(r, 2, 2), 10);
    assert_true(ox_op_pending(&open.op));
    assert_int_equal(ox_sim_wait(r->sim, &open.op), OX_OK);
    ox_sim_run_for(r->sim, OX_SEC);
    rig_disconnect(r, 1);
    assert_non_null(strstr(rig_key(r, "n/", 0), "/cut-2-"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_recovery_reads_summaries_instead_of_footers),
        cmocka_unit_test(test_summary_serves_a_journal_that_was_trimmed_in_its_range),
        RIG_TEST(test_damaged_summary_is_replaced_by_the_footers),
        RIG_TEST(test_records_that_look_like_a_summary_are_not_used),
        RIG_TEST(test_summary_does_not_hide_a_missing_object_from_a_repack),
        RIG_TEST(test_summary_does_not_hide_that_a_ledgers_last_object_is_missing),
        RIG_TEST(test_object_that_is_put_back_after_a_summary_is_repacked),
        RIG_TEST(test_ledgers_that_are_read_together_need_one_request_for_each_object),
        RIG_TEST(test_ledgers_that_take_turns_share_a_cache_that_is_smaller_than_the_journal),
        RIG_TEST(test_stale_handles_do_not_each_prefetch_the_repacked_objects),
        RIG_TEST(test_each_ledger_costs_two_reads_and_one_write_and_its_successor_one_write),
        RIG_TEST(test_cut_is_noted_although_the_journal_is_sealed_after_the_fence),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
