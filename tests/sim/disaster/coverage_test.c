// coverage_test.c - the first seeds pass, and between them reach every verb, disaster and kind of ledger.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "../exemption.h"
#include "../variant.h"
#include "disaster.h"

#define SEEDS 60U
#define BUCKET_SEEDS 24U
#define ROW_SEEDS 6U
#define SEEDS_MAX 200U

// Any change of the product reshuffles the runs, so further seeds follow while a rare step has not been reached.
static void expect_steps(const char *options, uint64_t first, uint64_t seeds, const char *const *steps, size_t count)
{
    json_t *counts = json_object();
    uint64_t hash, done = 0;
    assert_true(variant_fix("all", false) && variant_fix(options, true));
    for (size_t i = 0; i < count; i++) {
        while (done < seeds || (done < SEEDS_MAX && !json_object_get(counts, steps[i])))
            assert_true(disaster_run(first + done++, false, counts, &hash));
        if (!json_object_get(counts, steps[i]))
            fail_msg("no seed reaches \"%s\"", steps[i]);
    }
    json_decref(counts);
}

static void test_seeds_reach_every_step(void **state)
{
    static const char *const steps[] = {
        "register: done",
        "switch: done",
        "switch --supersede: done",
        "rollback: done",
        "pause: done",
        "resume: done",
        "abort: done",
        "move-data: done",
        "cleanup --force: done",
        "hand-back: done",
        "close-client: done",
        "set-target: done",
        "unregister: done",
        "unregister: refused",
        "safe-to-release: safe",
        "verify: finds damage",
        "give-up --accept-loss: lists losses",
        "unregister --accept-loss: done",
        "--restore-metadata: refused",
        "--restore-metadata --accept-loss: done",
        "start on old metadata: refused",
        "strike during a verb",
        "stop store",
        "stop bookies",
        "restore store",
        "restore bookies",
        "site returns",
        "site is gone",
        "damage data",
        "damage compacted",
        "damage cursor",
        "damage schema",
        "damage policy",
        "damage state",
        "remove a ledger",
        "create records again",
        "create table again",
        "commit a transaction: done",
        "abort a transaction: done",
    };
    (void)state;
    expect_steps("", 1, SEEDS, steps, sizeof steps / sizeof *steps);
}

static void test_seeds_reach_every_fault_of_a_bucket(void **state)
{
    static const char *const steps[] = {
        "stop bucket",
        "restore bucket",
        "damage bucket",
        "lose the answer to a PUT",
        "apply a PUT late",
        "lose the answer to a commit",
        "freeze during an upload to j/",
        "freeze during an upload to c/",
        "write past a frozen broker",
        "kill at bucket.merge.after_upload",
        "kill at bucket.merge.after_record",
        "kill at bucket.merge.before_delete",
        "restore the metadata from before a merge",
        "kill at snapshot.object_stored",
        "kill at snapshot.manifests_deleted",
        "kill at from_bucket.imported",
        "kill a restore from a snapshot",
        "restore from a snapshot",
        "set-target NAMESPACE: done",
        "tier: done",
        "untier: done",
        "give-up --accept-loss: lists losses",
        "--restore-metadata --accept-loss: done",
    };
    (void)state;
    expect_steps("bucket", DISASTER_BUCKET_SEEDS, BUCKET_SEEDS, steps, sizeof steps / sizeof *steps);
}

static void test_seeds_use_and_rescue_rows(void **state)
{
    static const char *const steps[] = {"a row acknowledges", "a row fails", "a row waits for the budget",
                                        "rows are rescued", "fast-writes off: done"};
    (void)state;
    expect_steps("fast-writes", DISASTER_ROW_SEEDS, ROW_SEEDS, steps, sizeof steps / sizeof *steps);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_seeds_reach_every_step),
        cmocka_unit_test(test_seeds_reach_every_fault_of_a_bucket),
        cmocka_unit_test(test_seeds_use_and_rescue_rows),
    };
    exemptions_start();
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    exemptions_print(ORACLE_RIG | ORACLE_DISASTER);
    return failed;
}
