// cuts_run.c - builds the cluster of one seed, and runs two episodes on it.
#include "cuts_run.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cuts_int.h"

static void cuts_logged(void *ctx, const struct rig_broker *b, const char *line)
{
    struct cuts *c = ctx;
    (void)b;
    c->yields += strstr(line, "ownership.yield ") != NULL;
}

// The timeouts of the storages are the defaults, so that no bound is met by a timeout.
static void cuts_configure(struct cuts *c, uint64_t seed)
{
    struct rig *r = c->rig;
    rig_set(r, "defaultNumberOfNamespaceBundles", "4");
    rig_set(r, "bookkeeperClientTimeoutInSeconds", "30");
    rig_set(r, "loadBalancerInFlightServiceUnitStateWaitingTimeInMillis", "5000");
    rig_set(r, "brokerDeduplicationEnabled", rig_roll(r, 2) ? "true" : "false");
    rig_set(r, "managedLedgerMaxEntriesPerLedger", rig_roll(r, 2) ? "20" : "5000");
    rig_use_variant(r, variant_draw(seed, VARIANT_ALL, 0));
    if (!r->bucket)
        return;
    if (r->variant & VARIANT_FAST_WRITES)
        ox_meta_memory_tree_set_rows(r->tree, (struct ox_rows_advice){.budget_percent = 100, .is_replicated = seed % 8 < 4});
    rig_set(r, "bucketRepackIntervalSeconds", rig_roll(r, 2) ? "10" : "600");
    ox_sim_bucket_faults(r->bucket)->choose = cuts_choose_fate;
    ox_sim_bucket_faults(r->bucket)->ctx = c;
}

bool cuts_run(uint64_t seed, bool verbose, json_t *counts, uint64_t *ret_hash)
{
    static const size_t sizes[] = {2, 3, 3, 3, CUTS_BUNDLES};
    struct rig *r = rig_new(seed, sizes[seed % OX_COUNT(sizes)]);
    struct cuts c = {.rig = r, .entry = &r->brokers[rig_roll(r, r->count)], .counts = counts, .episode = "the start"};
    r->verbose = verbose;
    r->logged = cuts_logged;
    r->tick_ctx = &c;
    cuts_configure(&c, seed);
    rig_start_all(r);
    for (uint32_t i = 0; i < CUTS_BUNDLES; i++)
        if (!cuts_give(&c, i, &r->brokers[i % r->count]))
            rig_violation(r, "%s", c.request.why);
    c.traffic = traffic_start(r, 4, 100 * OX_MS, c.entry);
    c.records = records_start(r, 200 * OX_MS);
    records_await_progress(c.records);
    cuts_episode(&c, seed);
    cuts_episode(&c, rig_roll(r, UINT16_MAX));
    if (!r->violation[0]) {
        records_free(c.records);
        traffic_finish(c.traffic);
    }
    *ret_hash = ox_sim_hash(r->sim);
    if (r->violation[0] || !rig_stop_all(r)) {
        printf("seed %" PRIu64 ": %s: %s\n", seed, c.episode, r->violation);
        return false;
    }
    rig_free(r);
    return true;
}

// The values of several jobs are added up, so the times are in the keys.
void cuts_report(const json_t *counts)
{
    printf("the longest time until all clients made progress:\n");
    OX_JSON_MEMBERS(counts, name, seen) {
        bool longest = true;
        OX_JSON_MEMBERS(counts, other, also_seen)
            longest &= strncmp(name, other, strcspn(name, ":")) != 0 || strcmp(name, other) >= 0;
        if (longest && strchr(name, ':'))
            printf("    %s\n", name);
    }
}
