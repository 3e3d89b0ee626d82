// transactions_run.c - the phases of a seed, and the counts.
#include "transactions_run.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "sim/sim_net.h"
#include "transactions/transactions.h"
#include "transactions_int.h"

#define AIMED_FAULTS 8
#define COORDINATORS_PATH "/admin/partitioned-topics/pulsar/system/persistent/transaction_coordinator_assign"
#define CHAOS_TICKS 200
#define SEEDS_FOR_ALL_EVENTS 500

static void run_start_brokers(struct run *run, uint64_t seed)
{
    struct rig *r = run->rig;
    rig_set(r, "transactionCoordinatorEnabled", "true");
    rig_set(r, "activeConsumerFailoverDelayTimeMillis", "50");
    rig_set(r, "managedLedgerTrimDelaySeconds", "0");
    run->trims = rig_roll(r, 2);
    if (run->trims) {
        rig_set(r, "defaultRetentionTimeInMinutes", "0");
        rig_set(r, "defaultRetentionSizeInMB", "0");
        rig_set(r, "producerResendWindowSeconds", "0");
        rig_set(r, "brokerDeduplicationEntriesInterval", "7");
    }
    chaos_begin(&run->chaos, seed);
    if (seed % 3 != 0)
        run->chaos.enabled = seed % 3 == 1 ? 0 : CHAOS_SWITCH;
    rig_put(r, COORDINATORS_PATH, "{\"partitions\":2}");
    run->may_resend = !run->trims || strcmp(ox_json_text(r->settings, "brokerDeduplicationEnabled"), "true") == 0;
    run->system_policies = rig_get(r, "/admin/policies/pulsar/system");
}

static void run_start_clients(struct run *run)
{
    static const char *const names[TOPICS] = {"input", "left", "right"};
    struct rig *r = run->rig;
    for (size_t i = 0; i < TOPICS; i++)
        OX_ASSERT(ox_topic_name_parse(&run->topics[i], names[i]) == OX_OK);
    for (int64_t i = 0; i < COORDINATORS; i++)
        OX_ASSERT(ox_txn_coordinator_topic(i, &run->coordinators[i]) == OX_OK);
    run->type = rig_roll(r, 4);
    bool is_exclusive = run->type == OXPB__COMMAND_SUBSCRIBE__SUB_TYPE__Exclusive;
    run->is_cumulative = (is_exclusive || run->type == OXPB__COMMAND_SUBSCRIBE__SUB_TYPE__Failover) && rig_roll(r, 2);
    run->app_count = is_exclusive || run->is_cumulative ? 2 : 3 + rig_roll(r, APPS_MAX - 2);
    run->reader_from = SIZE_MAX;
    witnesses_open(run, WITNESS_EXCLUSIVE);
    witnesses_open(run, WITNESS_SHARED);
    for (size_t i = 0; i < run->app_count; i++)
        app_open(&run->apps[i], run);
    RIG_UNTIL(r, run->apps[1].consumer.state == ENDPOINT_READY)
    {
    }
    for (size_t i = 0; i < run->app_count; i++)
        app_start(&run->apps[i]);
}

static void run_inject_faults(struct run *run)
{
    struct rig *r = run->rig;
    r->check = aim_watch;
    r->tick_ctx = run;
    r->meta_fault_rate = run->chaos.enabled && rig_roll(r, 3) == 0 ? 20 : 0;
    for (uint64_t tick = 0; run->aim.done < AIMED_FAULTS && tick < RIG_LIMIT_NS / RIG_TICK_NS && !r->violation[0]; tick++) {
        if (tick == CHAOS_TICKS) {
            run->chaos.enabled = 0;
            ox_sim_net_heal(r->sim);
        }
        chaos_tick(&run->chaos);
    }
    run->phase = PHASE_DRAINING;
    chaos_heal(&run->chaos);
    rig_wait(r, &run->aim.transfer.op);
}

static bool run_is_settled(const struct run *run, struct ox_str *why)
{
    if (!history_is_complete(run, why))
        return false;
    for (const struct app *a = run->apps; a < run->apps + run->app_count; a++) {
        if (run->probes_due || a->now.txn || a->now.sent || a->queued) {
            ox_str_addf(why, "%s waits in %s", a->name, a->seq.step);
            return false;
        }
    }
    return inside_is_idle(run, why);
}

static void run_await(struct run *run, bool (*condition)(const struct run *run, struct ox_str *why))
{
    struct rig *r = run->rig;
    history_note(run, "settling");
    for (uint64_t end_ns = ox_sim_now(r->sim) + RIG_LIMIT_NS; !r->violation[0]; rig_run(r, 500 * OX_MS)) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str why = {0};
        if (condition(run, &why))
            return;
        if (ox_sim_now(r->sim) > end_ns)
            rig_violation(r, "long after the last fault, %s", ox_str_get(&why));
    }
}

// Kills all brokers, so that the last state is also read from the storage, and reads each topic from its start.
static void run_read_again(struct run *run)
{
    struct rig *r = run->rig;
    if (r->violation[0])
        return;
    run->events.storage_switches = rig_serving(r->brokers) && rig_serving(r->brokers)->backend.router.active != 0;
    for (size_t i = 0; i < BROKERS; i++)
        rig_kill(&r->brokers[i]);
    rig_run(r, RIG_TICK_NS);
    rig_start_all(r);
    witnesses_open(run, WITNESS_READER);
    run->reader_from = run->trims ? run->message_count : 0;
    run->probes_due = TOPICS;
    run_await(run, run_is_settled);
    ox_sim_step_clock(r->sim, OX_TXN_FINISHED_MS); // until then, the coordinators keep the records
    run_await(run, inside_is_trimmed);
}

static bool run_stop(struct run *run)
{
    run->phase = PHASE_STOPPING;
    for (struct app *a = run->apps; a < run->apps + run->app_count; a++) {
        RIG_UNTIL(run->rig, !a->seq.active)
        {
        }
        app_each_endpoint(a, endpoint_close);
    }
    for (size_t i = 0; i < TOPICS; i++)
        for (size_t kind = 0; kind < WITNESS_KINDS; kind++)
            endpoint_close(&run->witnesses[i][kind].endpoint);
    return rig_stop_all(run->rig);
}

static void run_free(struct run *run)
{
    for (size_t i = 0; i < TOPICS; i++)
        ox_topic_name_fini(&run->topics[i]);
    for (size_t i = 0; i < COORDINATORS; i++)
        ox_topic_name_fini(&run->coordinators[i]);
    json_decref(run->system_policies);
    ox_storage_call_fini(&run->chaos.storage);
    rig_free(run->rig);
    ox_free(run);
}

// The key of a count in the table of faults, which has a column for each party and fault.
#define CELL(step, column) ((const char[]){(char)('A' + (step)), (char)('0' + (column)), '\0'})

static void count_add(json_t *counts, const char *key, unsigned n)
{
    json_object_set_new(counts, key, json_integer(ox_json_int(counts, key) + n));
}

static void run_count(struct run *run, json_t *counts)
{
    run->events.seeds = 1;
    run->events.buckets = run->rig->bucket != NULL;
    for (const struct message *m = run->messages; m < run->messages + run->message_count; m++)
        run->events.trimmed_messages += m->is_delivered && !(m->seen_by >> WITNESS_READER);
#define X(name) count_add(counts, #name, run->events.name);
    EVENTS(X)
#undef X
    for (int step = 0; step < STEP_NONE; step++)
        for (int column = 0; column < (int)PARTIES * FAULTS; column++)
            count_add(counts, CELL(step, column), run->reached[column / FAULTS][column % FAULTS][step]);
}

bool transactions_run(uint64_t seed, bool verbose, json_t *counts, uint64_t *ret_hash)
{
    struct run *run = ox_malloc(sizeof *run);
    struct rig *r = run->rig = run->chaos.rig = rig_new(seed, BROKERS);
    r->verbose = verbose;
    run_start_brokers(run, seed);
    run_start_clients(run);
    history_note(run, "type=%d cumulative=%d trims=%d", run->type, run->is_cumulative, run->trims);
    run_inject_faults(run);
    run_await(run, run_is_settled);
    run_read_again(run);
    *ret_hash = ox_sim_hash(r->sim);
    if (counts)
        run_count(run, counts);
    if (r->violation[0] || !run_stop(run)) {
        printf("seed %" PRIu64 ": %s\n", seed, r->violation);
        return false;
    }
    run_free(run);
    return true;
}

// False if a count of the row is 0.
static bool report_row(const json_t *counts, int step, const char *name)
{
    bool has_all = true;
    printf("%-20s", name);
    for (int column = 0; column < (int)PARTIES * FAULTS; column++) {
        int64_t count = ox_json_int(counts, CELL(step, column));
        printf("%7" PRId64, count);
        has_all &= count > 0;
    }
    putchar('\n');
    return has_all;
}

bool transactions_report(const json_t *counts)
{
    bool has_all = true;
    printf("%-20s%14s%14s%14s%14s\n", "kills and moves", "client", "coordinator", "topic", "subscription");
#define X(name) has_all &= report_row(counts, STEP_##name, #name);
    STEPS(X)
#undef X
#define X(name)                                                \
    printf("%-20s%7lld\n", #name, ox_json_int(counts, #name)); \
    has_all &= ox_json_int(counts, #name) > 0;
    EVENTS(X)
#undef X
    if (has_all || ox_json_int(counts, "seeds") < SEEDS_FOR_ALL_EVENTS)
        return true;
    puts("these seeds have missed a kind of event, or a fault at some step");
    return false;
}
