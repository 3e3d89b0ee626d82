// give_up_test.c - giving up journal objects.
#include "ledger/bucket/rig.h"

// Gives up the object `key` unless it is NULL, and requires the outcome and the numbers of objects.
static void give_up(struct rig *r, const char *key, enum ox_err err, size_t lost, size_t given_up)
{
    struct ox_place_give_up op = {0};
    if (key)
        ox_kv_add(&op.accepted, key, "");
    ox_op_init(&op.op, rig_place(r, 1)->loop, ox_sim_done, "give up");
    ox_place_give_up(r->places[1], &op);
    assert_int_equal(ox_sim_wait(r->sim, &op.op), err);
    assert_int_equal(op.lost.count, lost);
    assert_int_equal(op.given_up.count, given_up);
    ox_place_give_up_fini(&op);
}

static enum ox_err read_entry(struct rig *r, struct ox_ledger *l, int64_t entry)
{
    struct ox_read read = {.first = entry, .last = entry, .bytes_max = 1};
    ox_op_init(&read.op, l->place->loop, ox_sim_done, "read");
    ox_ledger_read(l, &read);
    enum ox_err err = ox_sim_wait(r->sim, &read.op);
    rig_check_read(l->info.id, &read);
    return err;
}

// Ledger 1 is in the objects 1 and 2, and ledger 2 in the object 3. The writer has died. Returns the key of object 2.
static const char *write_and_crash(struct rig *r, bool close_first)
{
    struct ox_ledger *l = rig_write(r, 0, 1, 2);
    if (close_first)
        assert_int_equal(rig_close(r, l), OX_OK);
    (void)rig_write(r, 0, 2, 1);
    rig_crash(r, 0);
    return rig_key(r, "j/", 1);
}

static void test_a_ledger_whose_end_is_given_up_has_an_unreadable_last_entry(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l;
    const char *key = write_and_crash(r, false);
    assert_true(ox_sim_bucket_lose(r->bucket, key));
    give_up(r, NULL, OX_OK, 1, 0); // before anybody has sealed the journal
    assert_int_equal(rig_open(r, 1, 1, OX_OPEN_RECOVER, &l), OX_E_LEDGER_END_DAMAGED);
    assert_int_equal(rig_open(r, 1, 1, OX_OPEN_READ_ONLY, &l), OX_OK);
    assert_int_equal(l->info.last_entry, 9);
    give_up(r, "j/another", OX_OK, 1, 0);
    assert_int_equal(rig_open(r, 1, 1, OX_OPEN_RECOVER, &l), OX_E_LEDGER_END_DAMAGED);
    give_up(r, key, OX_OK, 1, 1);
    give_up(r, key, OX_OK, 0, 0);
    rig_lead(r, 1, 15 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/") + rig_count_nodes(r, "pending/"), 0);
    assert_int_equal(rig_open(r, 2, 1, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(l->info.last_entry, 10);
    assert_int_equal(read_entry(r, l, 9), OX_OK);
    assert_int_equal(read_entry(r, l, 10), OX_E_CORRUPT);
    assert_int_equal(rig_verify(r, 2, 2), 10);
}

static void test_readable_entries_outlive_a_damaged_footer(void **state)
{
    struct rig *r = *state;
    const char *key = write_and_crash(r, true);
    ox_sim_bucket_damage(r->bucket, key, ox_sim_bucket_find(r->bucket, key)->len - 1);
    rig_lead(r, 1, 5 * OX_SEC);
    give_up(r, key, OX_OK, 1, 1);
    rig_lead(r, 1, 60 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 0);
    assert_int_equal(rig_verify(r, 2, 1), 20);
    assert_int_equal(rig_verify(r, 2, 2), 10);
}

static void test_a_damaged_record_is_given_up_alone(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l = rig_write(r, 0, 1, 3);
    (void)rig_write(r, 0, 2, 1);
    rig_crash(r, 0);
    const char *key = rig_key(r, "j/", 1);
    ox_sim_bucket_damage(r->bucket, key, 5); // the checksum of entry 10
    rig_lead(r, 1, 5 * OX_SEC);
    give_up(r, NULL, OX_OK, 1, 0);
    rig_lead(r, 1, 60 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/"), 4);
    give_up(r, key, OX_OK, 1, 1);
    give_up(r, key, OX_OK, 0, 0);
    rig_lead(r, 2, 5 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/") + rig_count_nodes(r, "pending/"), 0);
    assert_int_equal(rig_open(r, 2, 1, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(l->info.last_entry, 29);
    for (int64_t entry = 0; entry < 30; entry++)
        assert_int_equal(read_entry(r, l, entry), entry == 10 ? OX_E_CORRUPT : OX_OK);
    assert_int_equal(rig_verify(r, 2, 2), 10);
}

// The index has the footer, so the object is no hole for this process. It is one for any other.
static void test_an_object_that_is_lost_after_its_footer_was_read_is_given_up(void **state)
{
    struct rig *r = *state;
    struct ox_ledger *l;
    const char *key = write_and_crash(r, false);
    assert_int_equal(rig_verify(r, 1, 2), 10);
    assert_true(ox_sim_bucket_lose(r->bucket, key));
    give_up(r, key, OX_OK, 1, 1);
    assert_int_equal(rig_open(r, 2, 1, OX_OPEN_RECOVER, &l), OX_OK);
    assert_int_equal(l->info.last_entry, 19);
    rig_lead(r, 1, 5 * OX_SEC);
    assert_int_equal(ox_sim_bucket_count(r->bucket, "j/") + rig_count_nodes(r, "pending/"), 0);
    assert_int_equal(read_entry(r, l, 9), OX_OK);
    assert_int_equal(read_entry(r, l, 10), OX_E_CORRUPT);
}

static void test_an_object_that_is_refused_or_back_is_not_given_up(void **state)
{
    struct rig *r = *state;
    const char *key = write_and_crash(r, false);
    struct ox_buf object = ox_buf_ref(*ox_sim_bucket_find(r->bucket, key));
    assert_true(ox_sim_bucket_lose(r->bucket, key));
    rig_lead(r, 1, 5 * OX_SEC);
    r->faults->refusal = OX_E_BUCKET_DENIED;
    give_up(r, key, OX_E_BUCKET_DENIED, 0, 0);
    ox_sim_bucket_heal(r->bucket);
    ox_sim_bucket_store(r->bucket, key, object);
    ox_buf_unref(&object);
    give_up(r, key, OX_OK, 0, 0);
    assert_int_equal(rig_verify(r, 2, 1), 20);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_a_ledger_whose_end_is_given_up_has_an_unreadable_last_entry),
        RIG_TEST(test_readable_entries_outlive_a_damaged_footer),
        RIG_TEST(test_a_damaged_record_is_given_up_alone),
        RIG_TEST(test_an_object_that_is_lost_after_its_footer_was_read_is_given_up),
        RIG_TEST(test_an_object_that_is_refused_or_back_is_not_given_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
