// episodes.c - each episode makes some cuts, and says what the cluster must do about them.
#include "cuts_int.h"
#include "sim/sim_net.h"

#define ONE_FAULT_NS (20 * OX_SEC)
#define MANY_FAULTS_NS (60 * OX_SEC)
#define OUTAGE_READ_NS (300 * OX_SEC) // the default of metadataStoreOutageReadSeconds
#define FLAPS 8U
#define FLAP_YIELDS_MAX 2U // the second rest outlasts every pause between two flaps

static struct rig_broker *broker_other_than(struct cuts *c, const struct rig_broker *b)
{
    return &c->rig->brokers[(cuts_index(b) + 1 + rig_roll(c->rig, c->rig->count - 1)) % c->rig->count];
}

static void run_for(struct cuts *c, uint32_t min_ms, uint32_t max_ms)
{
    rig_run(c->rig, (min_ms + rig_roll(c->rig, max_ms - min_ms)) * OX_MS);
}

static void expect_yield_of(struct cuts *c, struct rig_broker *victim, const char *words)
{
    cuts_expect_answer(c, victim, "health", 503, words);
    BROKERS_EACH(c, b)
        cuts_expect_answer(c, b, "ready", b == victim ? 503 : 200, NULL);
}

// The end of a common fault is the harder part, because the brokers notice it one after another.
static void expect_no_move(struct cuts *c)
{
    cuts_mend(c);
    rig_run(c->rig, 20 * OX_SEC);
    if (c->rig->trace.len || c->yields)
        rig_violation(c->rig, "%u brokers have yielded, and the records were: %s", c->yields, ox_str_get(&c->rig->trace));
}

// ---- one broker has a fault

static void lose_storage(struct cuts *c, struct rig_broker *b)
{
    cuts_storage(c, b, true);
    cuts_expect_progress(c, ONE_FAULT_NS);
    expect_yield_of(c, b, "cannot write to the storage");
}

// Of two brokers, either may yield.
static void expect_isolation(struct cuts *c, struct rig_broker *b)
{
    cuts_expect_progress(c, ONE_FAULT_NS);
    if (c->rig->count > 2)
        expect_yield_of(c, b, "cannot reach");
}

static void lose_peers(struct cuts *c, struct rig_broker *b)
{
    cuts_isolate(c, b);
    expect_isolation(c, b);
}

static void lose_one_direction(struct cuts *c, struct rig_broker *b)
{
    bool outward = rig_roll(c->rig, 2);
    BROKERS_EACH(c, other)
        cuts_block(c, outward ? b : other, outward ? other : b);
    expect_isolation(c, b);
}

static void lose_one_peer(struct cuts *c, struct rig_broker *b)
{
    cuts_block(c, b, broker_other_than(c, b));
    cuts_expect_progress(c, ONE_FAULT_NS);
    run_for(c, 5000, 20000);
    if (c->yields != 1)
        rig_violation(c->rig, "%u brokers have yielded for one link", c->yields);
}

static void lose_metadata(struct cuts *c, struct rig_broker *b)
{
    rig_cut(b == c->entry ? broker_other_than(c, b) : b, true);
    cuts_expect_progress(c, MANY_FAULTS_NS);
}

static void flap(struct cuts *c, struct rig_broker *b)
{
    bool storage = rig_roll(c->rig, 2);
    for (unsigned i = 0; i < FLAPS; i++) {
        if (storage)
            cuts_storage(c, b, true);
        else
            cuts_isolate(c, b);
        run_for(c, 12000, 18000);
        cuts_mend(c);
        run_for(c, 12000, 18000);
        (void)cuts_give(c, 0, b);
    }
    if (c->yields > FLAP_YIELDS_MAX)
        rig_violation(c->rig, "brokers have yielded %u times", c->yields);
}

static void drain_meanwhile(struct cuts *c, struct rig_broker *b)
{
    lose_storage(c, b);
    rig_drain(c->entry, &c->request, b->id, true);
    enum ox_err err = rig_wait(c->rig, &c->request.op);
    cuts_mend(c);
    rig_run(c->rig, 40 * OX_SEC);
    if (err != OX_OK || cuts_give(c, 0, b))
        rig_violation(c->rig, "the operator's drain has not outlasted the fault: %s", ox_err_name(err));
    if (c->rig->violation[0])
        return;
    rig_drain(c->entry, &c->request, b->id, false);
    rig_wait(c->rig, &c->request.op);
}

// ---- several faults

static void die_meanwhile(struct cuts *c, struct rig_broker *b)
{
    struct rig_broker *victim = broker_other_than(c, c->entry);
    cuts_storage(c, c->rig->count > 2 ? b : victim, true);
    RIG_UNTIL(c->rig, c->rig->trace.len > 0)
    {
    }
    run_for(c, 0, 600);
    if (rig_roll(c->rig, 2))
        rig_kill(victim);
    else
        rig_stop(victim);
    cuts_expect_progress(c, MANY_FAULTS_NS);
}

// Such brokers cannot tell their cut from an outage of the store, so they keep their clients.
static bool some_are_cut_together(struct cuts *c)
{
    BROKERS_EACH(c, b) {
        bool hears_cut = false, hears_uncut = false;
        BROKERS_EACH(c, other)
            if (other != b && !c->blocked[cuts_index(b)][cuts_index(other)])
                *(other->cut ? &hears_cut : &hears_uncut) = true;
        if (b->cut && hears_cut && !hears_uncut)
            return true;
    }
    return false;
}

static void cut_all_but(struct cuts *c, const struct rig_broker *survivor)
{
    BROKERS_EACH(c, b) {
        bool loses_metadata = b != c->entry && rig_roll(c->rig, 3) == 0;
        if (rig_roll(c->rig, 3) == 0)
            cuts_isolate(c, b);
        if (b == survivor)
            continue;
        rig_cut(b, b->cut || loses_metadata);
        cuts_storage(c, b, !b->cut || rig_roll(c->rig, 2));
        run_for(c, 0, 5000);
    }
    bool is_late = exempt(EXEMPT_CUT_TOGETHER, some_are_cut_together(c));
    cuts_expect_progress(c, MANY_FAULTS_NS + (is_late ? OUTAGE_READ_NS : 0));
}

// The second survivor has usually just yielded, and must cut its rest short.
static void leave_one(struct cuts *c, struct rig_broker *b)
{
    cut_all_but(c, b);
    cuts_mend(c);
    cut_all_but(c, c->entry);
}

static void return_one(struct cuts *c, struct rig_broker *survivor)
{
    BROKERS_EACH(c, b)
        cuts_storage(c, b, true);
    run_for(c, 5000, 40000);
    cuts_storage(c, survivor, false);
    cuts_expect_progress(c, MANY_FAULTS_NS);
}

// ---- nothing may move

static void all_lose_storage(struct cuts *c, struct rig_broker *witness)
{
    for (uint32_t i = rig_roll(c->rig, 2) * CUTS_BUNDLES; i < CUTS_BUNDLES; i++) // the others are then idle
        (void)cuts_give(c, i, witness);
    rig_run(c->rig, 12 * OX_SEC);
    ox_str_truncate(&c->rig->trace, 0);
    BROKERS_EACH(c, b)
        cuts_storage(c, b, true);
    run_for(c, 5000, 45000);
    cuts_expect_answer(c, witness, "ready", 200, NULL);
    expect_no_move(c);
}

static void all_lose_peers(struct cuts *c, struct rig_broker *witness)
{
    BROKERS_EACH(c, b)
        cuts_isolate(c, b);
    if (c->rig->count == 2) {
        expect_isolation(c, witness);
        return;
    }
    run_for(c, 12000, 30000);
    cuts_expect_answer(c, witness, "health", 200, "cannot reach");
    expect_no_move(c);
}

// Each pause stays within the rig's short session. The block stands for an HTTP port that is too busy to answer.
static void overload(struct cuts *c, struct rig_broker *b)
{
    struct rig *r = c->rig;
    BROKERS_EACH(c, other)
        cuts_block(c, other, b);
    ox_sim_net_set_delay(r->sim, 100 * OX_MS, 400 * OX_MS);
    if (r->bucket)
        ox_sim_bucket_faults(r->bucket)->slow = 300000;
    for (unsigned i = 0; i < 40; i++) {
        rig_freeze(b, true);
        run_for(c, 600, 1100);
        rig_freeze(b, false);
        run_for(c, 25, 50);
    }
    ox_sim_net_set_delay(r->sim, OX_MS / 20, OX_MS / 2);
    if (r->bucket)
        ox_sim_bucket_heal(r->bucket);
    expect_no_move(c);
}

void cuts_episode(struct cuts *c, uint64_t number)
{
    static const struct {
        const char *name;
        void (*run)(struct cuts *c, struct rig_broker *b);
    } episodes[] = {
        {"a broker is overloaded", overload},
        {"one loses the storage", lose_storage},
        {"one loses its peers", lose_peers},
        {"one loses its peers in one direction", lose_one_direction},
        {"one loses one peer", lose_one_peer},
        {"one loses the metadata store", lose_metadata},
        {"a link flaps", flap},
        {"one is drained while it yields", drain_meanwhile},
        {"one ends while one yields", die_meanwhile},
        {"only one can serve", leave_one},
        {"the storage returns for only one", return_one},
        {"all lose the storage", all_lose_storage},
        {"all lose their peers", all_lose_peers},
    };
    run_for(c, 0, 5000);
    if (c->rig->violation[0])
        return;
    c->episode = episodes[number % OX_COUNT(episodes)].name;
    c->refuses = rig_roll(c->rig, 4) == 0;
    c->yields = 0;
    ox_str_truncate(&c->rig->trace, 0);
    episodes[number % OX_COUNT(episodes)].run(c, &c->rig->brokers[rig_roll(c->rig, c->rig->count)]);
    if (!c->rig->violation[0])
        cuts_expect_recovery(c);
}
