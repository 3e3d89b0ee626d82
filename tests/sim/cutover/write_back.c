// write_back.c - the course of a seed of `oxsim --write-back`, in which faults strike the writers at their steps.
#include "cutover_int.h"

#define STRIKES_MAX 8
#define POINT_NS (10 * OX_SEC) // in which a broker must pass the point

static const char *const points[] = {"mirror.back.before_piece", "mirror.back.after_batch",
                                     "mirror.back.before_fillers", "mirror.back.after_fillers"};

// A writer that is frozen or cut off just before a write sends it late, when its successor may be at the same offset.
static void write_back_strike(struct cutover *run)
{
    struct rig *r = run->rig;
    int partition = (int)rig_roll(r, PARTITIONS);
    const char *point = points[rig_roll(r, OX_COUNT(points))];
    uint32_t plan = rig_roll(r, 8);
    struct rig_broker *owner = faults_find(run, partition);
    uint64_t ns = faults_roll_time(run), until_ns = cutover_now(run) + POINT_NS;
    if (!owner)
        return;
    ox_sim_arm(owner->node, point, 1, plan == 0 ? OX_SIM_CRASH_MACHINE : OX_SIM_CRASH_NONE);
    RIG_UNTIL(r, !ox_sim_armed(owner->node) || cutover_now(run) > until_ns);
    cutover_count(run, point, !ox_sim_armed(owner->node));
    ox_sim_arm(owner->node, NULL, 0, OX_SIM_CRASH_NONE);
    if (plan == 1 || plan == 2) {
        faults_strike(run, owner, FAULT_FREEZE, ns);
    } else if (plan == 3 || plan == 4) { // the source then finds the requests of both owners
        faults_strike(run, run->source, FAULT_FREEZE, ns);
        faults_transfer(run, partition);
    } else if (plan > 4) {
        struct rig_broker *b = faults_find(run, plan == 5 ? ROLE_SOURCE : (int)rig_roll(r, ROLE_DRIVER));
        faults_strike(run, b, (enum fault)rig_roll(r, FAULTS), ns);
    }
}

void write_back_seed(struct cutover *run)
{
    struct rig *r = run->rig;
    cutover_forward(run);
    operator_promote_all(run);
    run->actions = rig_roll(r, 1U << ACTIONS);
    r->meta_fault_rate = rig_roll(r, 4) ? 0 : 20;
    for (uint32_t n = 1 + rig_roll(r, STRIKES_MAX); n > 0 && !*r->violation; n--) {
        write_back_strike(run);
        rig_run(r, faults_roll_time(run));
    }
    cutover_finish(run);
}
