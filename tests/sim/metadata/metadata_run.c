// metadata_run.c - a seed: the strikes that its number selects, a storm of random ones, and a move without faults.
#include "metadata_run.h"

#include <inttypes.h>
#include <stdio.h>

#include "site.h"

#define SEEDS_FOR_ALL_STRIKES 500
#define STRIDE 37U         // shares no factor with the numbers of strikes, and makes neighbouring seeds differ
#define CHAOS_TRANSFERS 3U // the first two actions of chaos.c

static void run_configure(struct site *s, uint64_t seed)
{
    struct rig *r = s->rig;
    rig_set(r, "brokerDeduplicationEnabled", rig_roll(r, 2) ? "true" : "false");
    rig_set(r, "managedLedgerMaxEntriesPerLedger", rig_roll(r, 2) ? "7" : "200");
    for (size_t i = 0; i < r->count; i++)
        ox_sim_node_skew(r->brokers[i].node, rig_roll(r, 2000));
    for (struct store *store = s->stores.all; store < s->stores.all + STORES_MAX; store++)
        store->delay_max_ns = rig_roll(r, 3) ? 0 : 20 * OX_MS;
    unsigned variant = variant_draw(seed, VARIANT_ALL, 0);
    rig_use_variant(r, s->home->store->embedded ? variant & ~(unsigned)VARIANT_FAST_WRITES : variant); // that store has no rows
    if (!r->bucket)
        return;
    rig_set(r, "bucketFlushIntervalMs", "40");
    ox_sim_bucket_faults(r->bucket)->put_ns = 2 * OX_MS;
    for (struct store *store = s->stores.all + 1; store < s->stores.all + STORES_MAX; store++)
        if ((variant & VARIANT_FAST_WRITES) && rig_roll(r, 3)) // the others stand for ZooKeeper
            rig_advise_rows(store->tree, 100);
}

static void run_stir(struct site *s)
{
    s->churn.enabled = true;
    s->chaos.enabled = s->rig->count > 1 ? CHAOS_TRANSFERS : 0;
}

// Nothing else fails before this strike, so the move must reach its step.
static void run_strike(struct site *s, uint64_t number)
{
    struct rig *r = s->rig;
    if (r->violation[0])
        return;
    run_stir(s);
    strike_begin(s, number * STRIDE % strikes_count(s->home->store->embedded));
    for (uint64_t end_ns = ox_sim_now(r->sim) + 30 * OX_SEC; s->strike.armed && !r->violation[0]; chaos_tick(&s->chaos))
        if (ox_sim_now(r->sim) > end_ns)
            rig_violation(r, "the move does not reach the step: %s%s", ox_str_get(&s->requests[0].why),
                          ox_json_text_or(s->home->record, "error", ""));
    if (s->counts)
        json_object_set_new(ox_json_object_at(s->counts, "strikes"), s->strike.name, json_true());
    site_settle(s);
}

// Each move begins while the faults of the earlier ones may still last.
static void run_storm(struct site *s)
{
    struct rig *r = s->rig;
    run_stir(s);
    r->meta_fault_rate = (uint32_t[]){0, 1, 5, 0}[rig_roll(r, 4)];
    s->stores.lost_answer_rate = rig_roll(r, 2) ? 150 : 0;
    for (unsigned moves = 0; moves < 4 && !r->violation[0]; moves++) {
        strike_begin(s, rig_roll(r, strikes_count(false)));
        if (rig_roll(r, 4) == 0)
            site_begin(s, chaos_broker(&s->chaos), site_choose_target(s), 0);
        for (uint32_t ticks = 10 + rig_roll(r, rig_roll(r, 2) ? 30 : 150); ticks > 0; ticks--)
            chaos_tick(&s->chaos);
        struct ox_mover_request *abort = rig_roll(r, 2) ? site_abort(s, chaos_broker(&s->chaos)) : NULL;
        for (unsigned ticks = 0; abort && ticks < 3; ticks++)
            chaos_tick(&s->chaos);
    }
    strike_disarm(s);
    s->stores.lost_answer_rate = 0;
    site_settle(s);
}

// A move does not wait for a broker that has not registered yet, so that one can wake up on a store that has been left.
static void run_past_a_starting_broker(struct site *s)
{
    struct rig *r = s->rig;
    struct rig_broker *late = &r->brokers[1];
    rig_kill(late);
    rig_start(late);
    rig_run(r, rig_roll(r, 80 * OX_MS + 25 * (uint64_t)s->home->store->delay_max_ns));
    rig_freeze(late, true);
    s->chaos.repair_ns[1] = ox_sim_now(r->sim) + rig_roll(r, RIG_SESSION_NS);
    site_begin(s, r->brokers, site_choose_target(s), 0);
    site_settle(s);
}

static void run_leave_embedded_store(struct site *s, uint64_t number)
{
    run_strike(s, number);
    if (s->home->store->embedded)
        site_move_calmly(s, site_choose_target(s));
    if (s->rig->violation[0])
        return;
    site_add_broker(s);
    site_settle(s);
}

bool metadata_run(uint64_t seed, bool verbose, json_t *counts, uint64_t *ret_hash)
{
    bool embedded = seed % 5 < 2;
    struct site *s = site_new(seed, embedded ? 1 : 2 + (seed % 3 > 0), embedded, verbose);
    s->counts = counts;
    site_count(s, "seeds");
    run_configure(s, seed);
    site_start(s);
    if (embedded)
        run_leave_embedded_store(s, seed / 5 * 2 + seed % 5);
    run_strike(s, seed);
    if (!s->rig->violation[0] && seed % 2)
        run_past_a_starting_broker(s);
    run_storm(s);
    site_move_calmly(s, site_choose_target(s));
    if (s->rig->violation[0] || !site_finish(s)) {
        printf("seed %" PRIu64 ": %s (last strike: %s)\n", seed, s->rig->violation, s->strike.name ? s->strike.name : "none");
        return false;
    }
    *ret_hash = ox_sim_hash(s->rig->sim);
    site_free(s);
    return true;
}

bool metadata_report(json_t *counts, bool consecutive)
{
    size_t hit = json_object_size(json_object_get(counts, "strikes"));
    size_t all = strikes_count(false) + strikes_count(true);
    json_object_set_new(counts, "strikes", json_sprintf("%zu of %zu combinations of step, party and fault", hit, all));
    json_dumpf(counts, stdout, JSON_SORT_KEYS | JSON_INDENT(2));
    putchar('\n');
    if (hit == all || !consecutive || ox_json_int(counts, "seeds") < SEEDS_FOR_ALL_STRIKES)
        return true;
    puts("these seeds have missed a combination");
    return false;
}
