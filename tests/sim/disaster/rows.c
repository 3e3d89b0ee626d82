// rows.c - fast writes: their switch, obstacles and budget flap, and brokers die or freeze at each of their steps.
#include <stdio.h>
#include <string.h>

#include "disaster_int.h"
#include "ledger/bucket/format/node.h"

#define TIGHT_BYTES_PER_S 2000U // a few rows, because items are far smaller than the smallest setting
#define AMPLE_BYTES_PER_S (32U << 20U)
#define SEEDS_FOR_ALL_STEPS 400

static struct ox_fast_writes *broker_fast_writes(const struct rig_broker *b)
{
    return &b->process->oxbowd.backend.fast_writes.shared;
}

// ---- after every step of the simulation

static void rows_disarm(struct run *run)
{
    if (run->rows.point)
        run_disarm(run);
    run->rows.point = NULL;
}

static void rows_watch_point(struct run *run, struct rig_broker *b)
{
    if (!run->rows.point || ox_sim_armed(b->node))
        return;
    run_note(run, "%s at %s", run->rows.freezes ? "freeze" : "kill", run->rows.point);
    rows_disarm(run);
    if (run->rows.freezes) {
        rig_freeze(b, true);
        run->freezing = b;
    }
}

static void rows_watch_counters(struct run *run, struct rig_broker *b)
{
    struct ox_fast_writes *now = broker_fast_writes(b), *before = &run->rows.counters[b - run->rig->brokers];
    if (now->entries_by_rows > before->entries_by_rows) {
        run_note(run, "a row acknowledges");
        run->rows.writer = b;
    }
    if (now->throttled_ns > before->throttled_ns)
        run_note(run, "a row waits for the budget");
    if (now->failures > before->failures)
        run_note(run, "a row fails");
    if (now->stalled > before->stalled)
        run_note(run, "rows wait for the bucket");
    *before = *now;
}

static void rows_watch(void *ctx)
{
    struct run *run = ctx;
    for (struct rig_broker *b = run->rig->brokers; b < run->rig->brokers + run->rig->count; b++) {
        rows_watch_point(run, b);
        if (!b->process)
            continue;
        rows_watch_counters(run, b);
        broker_fast_writes(b)->bytes_per_s = run->rows.is_tight ? TIGHT_BYTES_PER_S : AMPLE_BYTES_PER_S;
    }
}

static void rows_watch_node(void *ctx, const char *path, const struct ox_meta_get *node, uint64_t writer)
{
    (void)writer;
    OX_CLEANUP(bp_journal_node_fini)
    struct bp_journal_node journal = {0};
    if (node && strstr(path, "/journals/") && bp_journal_node_decode(node->value, &journal) == OX_OK &&
        journal.rows == BP_ROWS_RESCUED && journal.trimmed < journal.head)
        run_note(ctx, "rows are rescued");
}

// ---- what flaps

static void rows_flap(void *ctx)
{
    struct run *run = ctx;
    struct rig *r = run->rig;
    if (run->rows.budget_flaps && rig_roll(r, 5) == 0)
        run->rows.is_tight = !run->rows.is_tight;
    if (run->rows.advice_flaps && rig_roll(r, 25) == 0)
        rig_advise_rows(r->tree, rig_roll(r, 4) ? 1 + rig_roll(r, 100) : 0);
}

void rows_configure(struct run *run)
{
    struct rig *r = run->rig;
    run->rows.exist = true;
    rig_advise_rows(r->tree, 100);
    if (rig_roll(r, 2))
        rig_set(r, "bucketFlushIntervalMs", "250");
    ox_meta_memory_tree_observe(r->tree, rows_watch_node, run);
    r->check = rows_watch;
    r->tick = rows_flap;
}

void rows_disturb(struct run *run)
{
    struct rig *r = run->rig;
    run->rows.budget_flaps = run->rows.is_tight = rig_roll(r, 2);
    run->rows.advice_flaps = rig_roll(r, 3) == 0;
    rig_advise_rows(r->tree, 100);
    bool on = rig_roll(r, 4);
    if (rest_call(run, on ? "PUT" : "DELETE", "fast-writes", NULL, NULL))
        run_note(run, "fast-writes %s: done", on ? "on" : "off");
}

// ---- ways to reach a crash point

static void rows_wait(struct run *run, uint64_t ns)
{
    uint64_t end_ns = ox_sim_now(run->rig->sim) + ns;
    RIG_UNTIL(run->rig, !run->rows.point || ox_sim_now(run->rig->sim) >= end_ns)
    {
    }
    if (run->freezing)
        requests_while_frozen(run);
}

static void provoke_write(struct run *run)
{
    run->rows.writer = NULL;
    requests_write_patiently(run);
}

static void provoke_new_phase(struct run *run)
{
    provoke_write(run);
    rig_advise_rows(run->rig->tree, 0);
    provoke_write(run);
    rows_wait(run, OX_SEC);
    rig_advise_rows(run->rig->tree, 100);
}

static void provoke_rescue(struct run *run)
{
    provoke_write(run);
    struct rig_broker *writer = run->rows.writer;
    if (!writer)
        return;
    rig_kill(writer);
    if (run->rig->count == 1 || rig_roll(run->rig, 2))
        rig_start(writer);
    rows_wait(run, RIG_SESSION_NS + OX_SEC);
    clients_write(run, run->frozen_kind);
}

// The writer loses its registration, and so its bundles, while its session still accepts rows.
static void provoke_fence(struct run *run)
{
    provoke_write(run);
    struct rig_broker *writer = run->rows.writer;
    if (!writer || !rig_serving(writer) || writer->process->expired || run->rig->count == 1)
        return;
    rig_freeze(writer, true);
    char path[64];
    snprintf(path, sizeof path, "/loadbalance/brokers/%s", writer->id);
    rig_put(run->rig, path, NULL);
    rig_run(run->rig, rig_roll(run->rig, OX_SEC));
    if (run->rows.point || rig_roll(run->rig, 2))
        clients_write(run, run->frozen_kind);
    rig_freeze(writer, false);
}

static const struct {
    const char *name;
    void (*provoke)(struct run *run);
} points[] = {
    {"bucket.rows.after_fence", provoke_fence},     {"bucket.rows.after_open", provoke_new_phase},
    {"bucket.rows.after_append", provoke_write},    {"bucket.journal.after_put", provoke_write},
    {"bucket.journal.after_commit", provoke_write}, {"bucket.rows.after_close", provoke_new_phase},
    {"bucket.rescue.before_fence", provoke_rescue}, {"bucket.rescue.after_fence", provoke_rescue},
    {"bucket.rescue.after_put", provoke_rescue},    {"bucket.rescue.after_seal", provoke_rescue},
};

void rows_strike_point(struct run *run)
{
    struct rig *r = run->rig;
    size_t choice = rig_roll(r, OX_COUNT(points));
    if (r->count > 1 && rig_roll(r, 4) == 0) // the first point is the hardest to reach
        choice = 0;
    run->frozen_kind = rig_roll(r, ITEM_KINDS);
    run->rows.point = points[choice].name;
    run->rows.freezes = rig_roll(r, 2);
    for (size_t i = 0; i < r->count; i++)
        ox_sim_arm(r->brokers[i].node, run->rows.point, 1, run->rows.freezes ? OX_SIM_CRASH_NONE : OX_SIM_CRASH_PROCESS);
    points[choice].provoke(run);
    rows_wait(run, 3 * OX_SEC);
    rows_disarm(run);
}

void rows_strike_early(struct run *run)
{
    enum item_kind kind = rig_roll(run->rig, ITEM_KINDS);
    clients_write(run, kind);
    (rig_roll(run->rig, 2) ? strike_site : strike_metadata)(run);
    for (int i = 0; i < 2; i++)
        clients_write(run, kind);
}

// ---- the report

static bool report_step(const json_t *counts, const char *prefix, const char *name)
{
    char step[80];
    snprintf(step, sizeof step, "%s%s", prefix, name);
    printf("%10lld  %s\n", (long long)ox_json_int(counts, step), step);
    return ox_json_int(counts, step) > 0;
}

bool disaster_report(const json_t *counts)
{
    static const char *const steps[] = {"seeds with rows",
                                        "a row acknowledges",
                                        "a row fails",
                                        "a row waits for the budget",
                                        "rows wait for the bucket",
                                        "rows are rescued",
                                        "a restore lists lost rows"};
    int64_t seeds = ox_json_int(counts, steps[0]);
    bool all = true;
    snapshots_report(counts);
    if (seeds == 0)
        return true;
    for (size_t i = 0; i < OX_COUNT(steps); i++)
        all &= report_step(counts, "", steps[i]);
    for (size_t i = 0; i < 2 * OX_COUNT(points); i++)
        all &= report_step(counts, i % 2 ? "freeze at " : "kill at ", points[i / 2].name);
    all |= seeds < SEEDS_FOR_ALL_STEPS;
    if (!all)
        puts("these seeds have missed a step");
    fflush(stdout);
    return all;
}
