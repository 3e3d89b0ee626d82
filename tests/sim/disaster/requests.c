// requests.c - faults of single requests to a bucket, and brokers that freeze during an upload. None may lose anything.
#include <string.h>

#include "base/text.h"
#include "disaster_int.h"
#include "ledger/bucket/format/node.h"

#define PERCENT 10000U                  // in parts per million
#define FROZEN_CLIENT_NS (120 * OX_SEC) // the client of a frozen broker waits until it has thawed

static struct run *run_of(const struct rig *r)
{
    return ox_sim_bucket_faults(r->bucket)->ctx;
}

// The upload takes effect while its broker is frozen, so the commit is what remains to do.
static void request_choose(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate)
{
    struct run *run = ctx;
    run->disturbed_requests += fate->err != OX_OK || fate->answer_ns > 2 * ox_sim_bucket_faults(run->rig->bucket)->put_ns;
    snapshots_check(run);
    if (call->request.verb != OX_BUCKET_PUT)
        return;
    if (fate->err != OX_OK && fate->effect)
        run_note(run, fate->effect_ns > fate->answer_ns ? "apply a PUT late" : "lose the answer to a PUT");
    if (!run->freeze_prefix || !ox_starts_with(call->key, run->freeze_prefix))
        return;
    for (struct rig_broker *b = run->rig->brokers; b < run->rig->brokers + run->rig->count; b++) {
        if (rig_serving(b) && rig_serving(b)->loop == call->op.loop) {
            run_note(run, "freeze during an upload to %s", run->freeze_prefix);
            run->model.may_have_stray_chunk |= ox_starts_with(call->key, "c/");
            run->freeze_prefix = NULL;
            run->freezing = b;
            return;
        }
    }
}

// Commits, rows, fences and the records of chunks lose their answers too.
static void request_choose_metadata(struct rig_broker *b, bool write, const char *path, struct ox_meta_fault *fault)
{
    struct rig *r = b->rig;
    bool of_rows = strcmp(path, "/rows") == 0;
    if (of_rows && rig_roll(r, 50) < run_of(r)->lost_commits) // an object or a fence overtakes the row, or its answer
        *(rig_roll(r, 2) ? &fault->before_ns : &fault->after_ns) += rig_roll(r, OX_SEC);
    if (!write || !rig_serving(b) || !(of_rows || ox_starts_with(path, BP_ROOT)) || rig_roll(r, 100) >= run_of(r)->lost_commits)
        return;
    run_note(run_of(r), "lose the answer to a commit");
    fault->outcome = rig_roll(r, 2) ? OX_META_FAIL_AFTER : OX_META_FAIL_UNKNOWN;
}

void requests_configure(struct run *run)
{
    struct rig *r = run->rig;
    struct ox_sim_bucket_faults *f = ox_sim_bucket_faults(r->bucket);
    rig_set(r, "bucketFlushIntervalMs", rig_roll(r, 2) ? "5" : "100");
    rig_set(r, "bucketWriteTimeoutSeconds", rig_roll(r, 2) ? "2" : "10");
    rig_set(r, "bucketRepackIntervalSeconds", rig_roll(r, 2) ? "1" : "8");
    f->put_ns = rig_roll(r, 2) ? 2 * OX_MS : 40 * OX_MS;
    f->other_ns = f->put_ns / 3;
    f->late_ns = 20 * OX_SEC;
    f->page_keys = rig_roll(r, 2) ? 7 : OX_BUCKET_KEYS_MAX;
    f->choose = request_choose;
    f->ctx = run;
    r->meta_hook = request_choose_metadata;
}

static uint32_t requests_roll_percent(struct run *run, uint32_t max)
{
    return !run->calm && rig_roll(run->rig, 2) ? 1 + rig_roll(run->rig, max) : 0;
}

void requests_disturb(struct run *run)
{
    struct ox_sim_bucket_faults *f = ox_sim_bucket_faults(run->rig->bucket);
    run_note(run, "disturb requests");
    f->throttle = requests_roll_percent(run, 10) * PERCENT;
    f->lost = requests_roll_percent(run, 10) * PERCENT;
    f->late = requests_roll_percent(run, 10) * PERCENT;
    f->short_body = requests_roll_percent(run, 10) * PERCENT;
    f->slow = requests_roll_percent(run, 2) * PERCENT;
    run->lost_commits = requests_roll_percent(run, 5);
}

void requests_write_patiently(struct run *run)
{
    run->client_timeout_ns = FROZEN_CLIENT_NS;
    for (size_t i = 0; i < SITES; i++)
        if (run->sites[i].state != SITE_UP)
            run->client_timeout_ns = CLIENT_TIMEOUT_NS;
    clients_write(run, run->frozen_kind);
    run->client_timeout_ns = CLIENT_TIMEOUT_NS;
}

void requests_freeze_writer(struct run *run)
{
    struct rig *r = run->rig;
    run->frozen_kind = rig_roll(r, ITEM_KINDS);
    run->freeze_prefix = rig_roll(r, 3) ? "j/" : "c/";
    requests_write_patiently(run);
    uint64_t end_ns = ox_sim_now(r->sim) + 2 * OX_SEC;
    RIG_UNTIL(r, run->freezing || !run->freeze_prefix || ox_sim_now(r->sim) > end_ns)
    {
    }
    run->freeze_prefix = NULL;
    if (run->freezing)
        requests_while_frozen(run);
}

void requests_while_frozen(struct run *run)
{
    struct rig *r = run->rig;
    struct rig_broker *b = run->freezing;
    run->freezing = NULL;
    run->client_timeout_ns = CLIENT_TIMEOUT_NS;
    rig_freeze(b, true);
    rig_run(r, (1 + rig_roll(r, 8)) * OX_SEC);
    if (run_broker(run) && clients_write(run, run->frozen_kind))
        run_note(run, "write past a frozen broker");
    rig_run(r, rig_roll(r, 2) ? 0 : 15 * OX_SEC); // in which the leader repacks and deletes its journal
    rig_freeze(b, false);
}
