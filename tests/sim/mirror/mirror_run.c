// mirror_run.c - random steps of users, the operator and faults, and then the way back to a correct copy.
#include "mirror_run.h"

#include <stdio.h>

#include "pair.h"
#include "sim/sim_net.h"

#define TICK_NS (100 * OX_MS)
#define WAIT_NS_MAX (600 * OX_SEC)
#define STEPS 160

enum fault {
    FAULT_CRASH,
    FAULT_CRASH_POINT,
    FAULT_OUTAGE,
    FAULT_CUT,
    FAULT_THROTTLE,
    FAULT_RESTORE,
    FAULT_DAMAGE,
    FAULTS
};

uint32_t pair_roll(struct pair *p, size_t n)
{
    return (uint32_t)ox_random_below(&p->random, n);
}

void pair_violation(struct pair *p, const char *format, ...)
{
    if (p->violation[0])
        return;
    va_list args;
    va_start(args, format);
    vsnprintf(p->violation, sizeof p->violation, format, args);
    va_end(args);
}

void pair_note(struct pair *p, const char *format, ...)
{
    if (!p->verbose)
        return;
    va_list args;
    va_start(args, format);
    fprintf(stderr, "== %.3f ", (double)ox_sim_now(p->sim) / 1e9);
    vfprintf(stderr, format, args);
    fputc('\n', stderr);
    va_end(args);
}

static void pair_tick(struct pair *p)
{
    site_tick(&p->sites[0]);
    site_tick(&p->sites[1]);
    if (p->cut_until_ns && ox_sim_now(p->sim) >= p->cut_until_ns) {
        p->cut_until_ns = 0;
        ox_sim_net_heal(p->sim);
    }
}

void pair_run(struct pair *p, uint64_t ns)
{
    for (uint64_t left = ns, step; left > 0; left -= step) {
        step = OX_MIN(left, TICK_NS);
        ox_sim_run_for(p->sim, step);
        pair_tick(p);
    }
}

static bool op_is_over(void *op)
{
    return !ox_op_pending(op);
}

enum ox_err pair_wait(struct pair *p, struct ox_op *op)
{
    uint64_t deadline = ox_sim_now(p->sim) + WAIT_NS_MAX;
    while (!ox_sim_run(p->sim, op_is_over, op, TICK_NS)) {
        OX_ASSERT(ox_sim_now(p->sim) < deadline);
        pair_tick(p);
    }
    return op->err;
}

// ---- steps

// Mostly short, and sometimes longer than any delete.retention.ms of the run.
static uint64_t pair_roll_time(struct pair *p)
{
    return (uint64_t)pair_roll(p, pair_roll(p, 4) ? 3000 : 40000) * OX_MS;
}

// A backup that is restored at once is no older copy, so the first draw only takes it.
static void fault_storage(struct site *s, enum fault fault)
{
    struct pair *p = s->pair;
    if (s->has_backup && (s->damaged || (fault == FAULT_RESTORE && pair_roll(p, 3)))) {
        pair_note(p, "%s is restored", s->name);
        site_restore(s);
    } else if (fault == FAULT_RESTORE || !s->has_backup) {
        pair_note(p, "%s is backed up", s->name);
        site_back_up(s);
    } else if (s->views_current && s->views[0].count) {
        pair_note(p, "%s is damaged", s->name);
        site_damage(s, s->views[0].records[pair_roll(p, s->views[0].count)].serial);
    }
}

static void fault_step(struct site *s, enum fault fault)
{
    static const char *const names[] = {"crashes", "will crash", "is down", "is cut off", "throttles"};
    struct pair *p = s->pair;
    uint64_t ns = pair_roll_time(p);
    if (fault < FAULT_RESTORE)
        pair_note(p, "%s %s", s->name, names[fault]);
    if (fault == FAULT_CRASH || fault == FAULT_OUTAGE) {
        site_stop(s, false, fault == FAULT_OUTAGE ? ns : 0);
    } else if (fault == FAULT_CRASH_POINT) {
        ox_sim_arm(s->node, NULL, 1 + pair_roll(p, 30), OX_SIM_CRASH_MACHINE);
    } else if (fault == FAULT_CUT) {
        p->cut_until_ns = ox_sim_now(p->sim) + ns;
        ox_sim_net_partition(s->node, site_other(s)->node, true);
    } else if (fault == FAULT_THROTTLE) {
        s->throttled_until_ns = ox_sim_now(p->sim) + ns;
    } else if (s->damaged || site_is_writable(s)) {
        fault_storage(s, fault);
    }
}

static void users_step(struct pair *p)
{
    struct site *s = &p->sites[pair_roll(p, 2)];
    int32_t index = (int32_t)pair_roll(p, (size_t)p->partitions);
    uint32_t roll = pair_roll(p, 40);
    if (!site_is_writable(s))
        s = site_other(s);
    if (s->damaged || !site_is_writable(s))
        return;
    if (roll == 0)
        producers_delete(s, index);
    else if (roll < 14)
        producers_decide(s, index);
    else
        for (uint32_t n = 1 + pair_roll(p, 3); n > 0; n--)
            producers_write(s, index);
}

static void pair_step(struct pair *p, uint32_t faults)
{
    uint32_t roll = pair_roll(p, 100), fault = pair_roll(p, FAULTS + 2);
    struct site *s = &p->sites[pair_roll(p, 2)];
    fault = fault < FAULTS ? fault : FAULT_RESTORE;
    if (roll < 42)
        users_step(p);
    else if (roll < 68)
        verbs_step(p);
    else if (roll < 84)
        pair_run(p, pair_roll_time(p));
    else if (faults & 1U << fault || (s->damaged && fault == FAULT_RESTORE))
        fault_step(s, (enum fault)fault);
    oracle_look(p);
}

static void pair_heal(struct pair *p)
{
    pair_note(p, "the faults end");
    ox_sim_net_heal(p->sim);
    for (struct site *s = p->sites; s < p->sites + 2; s++) {
        ox_sim_arm(s->node, NULL, 0, OX_SIM_CRASH_PROCESS);
        if (s->damaged)
            site_restore(s);
        s->down_until_ns = s->throttled_until_ns = 0;
    }
    pair_run(p, 40 * OX_SEC);
}

static struct pair *pair_new(uint64_t seed, bool verbose)
{
    struct pair *p = ox_malloc(sizeof *p);
    p->sim = ox_sim_new(seed, NULL);
    p->verbose = verbose;
    p->variant = variant_draw(seed, VARIANT_ONE_BROKER | VARIANT_DELAY, 0);
    p->outside = ox_sim_node_new(p->sim, "outside");
    ox_random_seed(&p->random, seed * UINT64_C(0x9e3779b97f4a7c15) + 11);
    p->partitions = 1 + (int32_t)pair_roll(p, PAIR_PARTITIONS_MAX);
    p->compacted = pair_roll(p, 5) < 3;
    p->deletes = !p->compacted || pair_roll(p, 4) == 0;
    pair_note(p, "partitions: %d, compacted: %d", p->partitions, p->compacted);
    site_init(&p->sites[0], p, "a");
    site_init(&p->sites[1], p, "b");
    pair_note(p, "the clusters are %u ms apart", variant_delay(p->variant, p->sim, p->sites[0].node));
    return p;
}

bool mirror_run(uint64_t seed, bool verbose, uint64_t *ret_hash)
{
    struct pair *p = pair_new(seed, verbose);
    uint32_t faults = pair_roll(p, 1U << FAULTS);
    faults |= pair_roll(p, 1U << FAULT_DAMAGE);
    pair_run(p, 3 * OX_SEC);
    verbs_begin(p);
    for (int i = 0; i < STEPS && !p->violation[0]; i++)
        pair_step(p, faults);
    if (!p->violation[0]) {
        pair_heal(p);
        verbs_finish(p);
    }
    *ret_hash = ox_sim_hash(p->sim);
    for (struct site *s = p->sites; s < p->sites + 2 && !p->violation[0]; s++)
        site_stop(s, true, WAIT_NS_MAX);
    if (p->violation[0]) {
        printf("seed %llu: %s\n", (unsigned long long)seed, p->violation);
        return false; // the world stays as it is, for a debugger
    }
    site_fini(&p->sites[0]);
    site_fini(&p->sites[1]);
    ox_sim_free(p->sim);
    ox_free(p);
    return true;
}
