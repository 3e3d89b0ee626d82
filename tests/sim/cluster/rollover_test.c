// rollover_test.c - a rollover in a bucket with fast writes: its pause, and faults while its steps overlap.
#include <stdlib.h>

#include "base/text.h"
#include "mledger/log/mledger_int.h"
#include "scenario.h"

#define TOPIC "persistent/" RIG_NS "/kept"
#define PUT_NS (100 * OX_MS)
#define GET_NS (30 * OX_MS)

struct site {
    struct scenario *s;
    struct ox_op roll;
    uint64_t acknowledged;
    bool loses_entries; // uploads of journal objects get no answer and have no effect
};

static struct ox_mledger *log_of(const struct site *t)
{
    return ox_topic_find(&t->s->entry->process->oxbowd.shard, "persistent://" RIG_NS "/kept")->ml;
}

static void bucket_choose(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    const struct site *t = ctx;
    bool is_put = call->request.verb == OX_BUCKET_PUT;
    fate->effect_ns = fate->answer_ns = is_put ? PUT_NS : GET_NS;
    if (is_put && t->loses_entries && ox_starts_with(call->key, "j/"))
        *fate = (struct ox_sim_bucket_fate){.answer_ns = OX_SIM_BUCKET_SILENT, .err = OX_E_BUCKET_UNAVAILABLE};
}

static void metadata_choose(struct rig_broker *b, bool write, const char *path, struct ox_meta_fault *fault)
{
    (void)b;
    (void)write;
    (void)path;
    fault->before_ns = fault->after_ns = OX_MS / 2;
}

// Returns how long the acknowledgement took.
static uint64_t append(struct site *t)
{
    uint64_t began_ns = ox_sim_now(t->s->rig->sim);
    struct ox_ml_append entry = {.body = ox_buf_static("entry", 5), .messages = 1};
    rig_op(t->s->entry, &entry.op);
    ox_mledger_append(log_of(t), &entry);
    assert_int_equal(rig_wait(t->s->rig, &entry.op), OX_OK);
    t->acknowledged++;
    return ox_sim_now(t->s->rig->sim) - began_ns;
}

static void site_open(struct site *t)
{
    *t = (struct site){.s = ox_malloc(sizeof *t->s)};
    struct rig *r = t->s->rig = rig_new(1, 1);
    r->verbose = getenv("OX_SIM_VERBOSE") != NULL;
    r->meta_hook = metadata_choose;
    t->s->entry = r->brokers;
    rig_add_bucket(r);
    rig_advise_rows(r->tree, 100);
    ox_sim_bucket_faults(r->bucket)->choose = bucket_choose;
    ox_sim_bucket_faults(r->bucket)->ctx = t;
    rig_set(r, "bookkeeperMetadataServiceUri", "");
    rig_set(r, "storageUrl", RIG_BUCKET_URI);
    rig_set(r, "managedLedgerMaxEntriesPerLedger", "50000");
    rig_start_all(r);
    assert_true(scenario_ask(t->s, "PUT", TOPIC "/subscription/s", NULL, ""));
    append(t);
    rig_run(r, 15 * OX_SEC);
    assert_true(append(t) < GET_NS);
}

static void assert_all_is_read(struct site *t)
{
    assert_true(scenario_ask(t->s, "GET", TOPIC "/stats", NULL, ""));
    struct ox_pos next = OX_POS_EARLIEST;
    assert_int_equal(log_of(t)->total_entries, t->acknowledged);
    for (uint64_t count = 0; count < t->acknowledged;) {
        struct ox_ml_read read = {.from = next, .entries_max = 100, .bytes_max = 10000};
        rig_op(t->s->entry, &read.op);
        ox_mledger_read(log_of(t), &read);
        assert_int_equal(rig_wait(t->s->rig, &read.op), OX_OK);
        count += read.count;
        next = read.next;
        ox_ml_read_fini(&read);
    }
}

// Kafka answers a connection's requests in order, so the producer's other partitions wait as long as this one.
// The rollovers begin at all phases of the uploads and of the periodic advances.
static void test_a_rollover_delays_an_append_by_one_upload(void **state)
{
    (void)state;
    struct site t;
    site_open(&t);
    uint64_t usual_ns = append(&t), longest_ns = 0;
    for (int round = 0; round < 60; round++) {
        for (int i = 0; i < 300 + 13 * round; i++)
            append(&t);
        ox_mledger_roll(log_of(&t), rig_op(t.s->entry, &t.roll));
        while (ox_op_pending(&t.roll)) {
            uint64_t took_ns = append(&t);
            longest_ns = OX_MAX(longest_ns, took_ns);
        }
        assert_int_equal(t.roll.err, OX_OK);
    }
    assert_in_range(longest_ns - usual_ns, PUT_NS, PUT_NS + 50 * OX_MS);
    assert_true(scenario_ask(t.s, "PUT", TOPIC "/unload", NULL, ""));
    assert_all_is_read(&t);
    scenario_end(t.s);
}

// Afterwards the record ends the old ledger with entries that only rows hold.
static void record_before_the_close(struct site *t)
{
    t->loses_entries = true;
    append(t);
    append(t);
    ox_mledger_roll(log_of(t), rig_op(t->s->entry, &t->roll));
    AWAIT(t->s, ml_impl(log_of(t))->roll.overlap == ML_OVERLAP_WRITTEN);
    assert_int_equal(ox_record_get(ml_impl(log_of(t))->record, 0).entries, t->acknowledged);
    assert_true(ox_op_pending(&t->roll));
}

static void test_a_crash_between_the_record_and_the_close_loses_nothing(void **state)
{
    (void)state;
    struct site t;
    site_open(&t);
    record_before_the_close(&t);
    rig_kill(t.s->entry);
    rig_stop_all(t.s->rig);
    t.loses_entries = false;
    rig_start_all(t.s->rig);
    assert_all_is_read(&t);
    scenario_end(t.s);
}

static void test_a_close_that_fails_after_the_record_loses_nothing(void **state)
{
    (void)state;
    struct site t;
    site_open(&t);
    record_before_the_close(&t);
    rig_run(t.s->rig, 120 * OX_SEC);
    t.loses_entries = false;
    append(&t);
    assert_all_is_read(&t);
    assert_true(scenario_ask(t.s, "PUT", TOPIC "/unload", NULL, ""));
    assert_all_is_read(&t);
    scenario_end(t.s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_rollover_delays_an_append_by_one_upload),
        cmocka_unit_test(test_a_crash_between_the_record_and_the_close_loses_nothing),
        cmocka_unit_test(test_a_close_that_fails_after_the_record_loses_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
