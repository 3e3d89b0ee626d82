// merges.c - a broker dies or freezes at a step of a merge, and the metadata goes back to before that merge.
#include "disaster_int.h"

#define WINDOWS_NS (12 * OX_SEC) // the longer of the two repack intervals, and the delay of a merge

// A repack between two writes gives a ledger two chunks, and the unload closes it.
static void merges_provoke(struct run *run)
{
    struct rig *r = run->rig;
    uint64_t end_ns = ox_sim_now(r->sim) + WINDOWS_NS;
    clients_write(run, run->frozen_kind);
    RIG_UNTIL(r, ox_sim_bucket_count(r->bucket, "j/") == 0 || ox_sim_now(r->sim) >= end_ns)
    {
    }
    clients_write(run, run->frozen_kind);
    rest_call(run, "PUT", "namespaces/" RIG_NS "/unload", NULL, NULL);
}

void merges_strike_point(struct run *run)
{
    static const char *const points[] = {"bucket.merge.after_upload", "bucket.merge.after_record",
                                         "bucket.merge.before_delete"};
    struct rig *r = run->rig;
    const char *point = points[rig_roll(r, OX_COUNT(points))];
    bool freezes = rig_roll(r, 2), goes_back = rig_roll(r, 2);
    if (ox_sim_bucket_count(r->bucket, "c/") == 0)
        return;
    run->frozen_kind = rig_roll(r, ITEM_KINDS);
    merges_provoke(run);
    if (goes_back)
        strike_save_metadata(run);
    for (size_t i = 0; i < r->count; i++)
        ox_sim_arm(r->brokers[i].node, point, 1, freezes ? OX_SIM_CRASH_NONE : OX_SIM_CRASH_PROCESS);
    uint64_t end_ns = ox_sim_now(r->sim) + WINDOWS_NS;
    RIG_UNTIL(r, run_find_disarmed(run) || ox_sim_now(r->sim) >= end_ns)
    {
    }
    struct rig_broker *struck = run_find_disarmed(run);
    run_disarm(run);
    if (!struck)
        return;
    run_note(run, "%s at %s", freezes ? "freeze" : "kill", point);
    if (freezes) {
        run->freezing = struck;
        requests_while_frozen(run);
        rig_run(r, OX_SEC);
    }
    uint32_t strikes = run->strikes_left;
    if (goes_back)
        strike_metadata(run);
    if (run->strikes_left < strikes)
        run_note(run, "restore the metadata from before a merge");
}
