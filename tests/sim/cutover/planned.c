// planned.c - the course of a seed without faults, in which bundles move and brokers are drained and restarted.
#include <string.h>

#include "cutover_int.h"

#define CLIENT_TIMEOUT_NS (30 * OX_SEC) // the default of Kafka's clients
#define STEPS_MAX 3

static void planned_restart(struct cutover *run)
{
    struct rig *r = run->rig;
    struct rig_broker *b = &r->brokers[rig_roll(r, r->count)];
    cutover_count(run, "planned restarts", 1);
    uint64_t starts = b->starts;
    rig_stop(b);
    RIG_UNTIL(r, !b->process || b->starts > starts) continue; // the run may start it again within the same step
    if (!b->process)
        rig_start(b);
    RIG_UNTIL(r, rig_serving(b));
}

// The clients are busy when each step begins. The members must notice nothing but a new coordinator.
static void planned_dwell(struct cutover *run)
{
    struct rig *r = run->rig;
    cutover_await_progress(run);
    int32_t generation = run->members[0].generation;
    for (uint32_t n = 1 + rig_roll(r, STEPS_MAX); n > 0; n--) {
        uint32_t step = rig_roll(r, 4);
        run->hurried_until_ns = cutover_now(run) + 300 * OX_MS;
        rig_run(r, 150 * OX_MS);
        if (step == 0)
            planned_restart(run);
        else if (step == 1)
            faults_drain(run);
        else
            faults_transfer(run, (int)rig_roll(r, ROLE_DRIVER));
        rig_run(r, rig_roll(r, 1500) * OX_MS);
    }
    if (run->members[0].generation != generation)
        rig_violation(r, "a planned move has rebalanced the group");
}

// Random transfers and drains go on throughout, so they also meet the copying, the promotions and the demotions.
void planned_seed(struct cutover *run)
{
    struct rig *r = run->rig;
    run->transactions = rig_roll(r, 2);
    run->request_timeout_ns = CLIENT_TIMEOUT_NS;
    run->actions = 1U << ACTION_TRANSFER | 1U << ACTION_DRAIN;
    for (int i = 0; i < run->n_producers; i++)
        run->producers[i].is_hasty = rig_roll(r, 4);
    cutover_forward(run);
    planned_dwell(run);
    for (uint32_t n = run->demotes ? 2 + rig_roll(r, 3) : 1; n > 0 && !*r->violation; n--) {
        (run->demotes ? demotion_change_home : operator_promote_all)(run);
        planned_dwell(run);
    }
    cutover_finish(run);
}

// A new leader cannot know who began an open transaction, and the refusal says so. A write-back that keeps the
// producers' ids needs a round trip for each of their turns, so it may be too far behind for a demotion.
void planned_check_answer(struct cutover *run)
{
    const char *answer = ox_str_get(&run->rest.body);
    if (run->keeps_ids && strstr(answer, "Let it catch up"))
        return;
    if (run->is_planned && run->rest.status / 100 != 2 && !strstr(answer, "began before a restart or a transfer"))
        rig_violation(run->rig, "a call fails without a fault: %s", answer);
}
