// health.c - checks the bucket's identity, and probes a bucket that has failed a write until it works again.
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "bucket/check.h"
#include "bucket/retry.h"
#include "ledger/bucket/core/place_int.h"

#define IDENTITY_BYTES_MAX 4096u
#define PROBE_TIMEOUT_NS (5 * OX_SEC)
#define PROBE_PAUSE_FIRST_NS (250 * OX_MS)
#define PROBE_PAUSE_MAX_NS (2 * OX_SEC)

static const char changed_why[] = "the bucket's object `identity` is missing or has changed; restore the bucket, or if "
                                  "only that is gone, run oxbowd --restore-metadata";
static const char behind_why[] =
    "the bucket is behind the metadata, so it comes from a backup; put the current one back, "
    "or stop all brokers and run oxbowd --restore-metadata";

struct identity_check {
    struct bp_job job;
    struct ox_bucket_call call;
    bool repeated;
};

static ox_step check_get(struct ox_seq *s);

// Damage may have happened in transit, so only the second failure counts.
static ox_step check_compare(struct ox_seq *s)
{
    struct identity_check *c = bp_job_of(s);
    char found[OX_IDENTITY_BYTES];
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND && s->err != OX_E_END_OF_FILE)
        return OX_FINISH(s, s->err);
    bool same = bp_identity_decode(c->call.data, found) == OX_OK && strcmp(found, c->job.place->place.identity) == 0;
    same |= s->err == OX_E_NOT_FOUND && c->job.place->owes_identity;
    ox_bucket_call_fini(&c->call);
    if (!same && !c->repeated) {
        c->repeated = true;
        return OX_GOTO(s, check_get);
    }
    if (!same)
        bp_trouble(c->job.place, OX_E_PLACE_CHANGED, changed_why);
    return OX_FINISH(s, same ? OX_OK : OX_E_PLACE_CHANGED);
}

static ox_step check_get(struct ox_seq *s)
{
    struct identity_check *c = bp_job_of(s);
    ox_seq_bind(s, &c->call.op, "bucket.identity.check");
    ox_bucket_get(c->job.place->bucket, &c->call, 0, IDENTITY_BYTES_MAX);
    return OX_WAIT(s, check_compare);
}

void bp_identity_check(struct bp_place *p, struct ox_op *op, enum ox_bucket_traffic traffic, uint64_t timeout_ns)
{
    struct identity_check *c = bp_job_start(p, sizeof *c, op, "bucket.identity", check_get, NULL);
    c->call = (struct ox_bucket_call){.traffic = traffic, .key = BP_IDENTITY_KEY, .timeout_ns = timeout_ns};
}

// ---- the probe runs exactly while place->trouble is set

struct probe {
    struct bp_job job;
    struct ox_op op;
    struct ox_str why;
    struct ox_backoff backoff;
};

static ox_step probe_identity(struct ox_seq *s);

static ox_step probe_judge(struct ox_seq *s)
{
    struct probe *probe = bp_job_of(s);
    struct bp_place *p = probe->job.place;
    if (s->err != OX_OK && probe->why.len > 0)
        bp_trouble(p, s->err, probe->why.data);
    ox_str_fini(&probe->why);
    if (bp_stopping(p))
        return OX_FINISH(s, OX_E_SHUTDOWN);
    if (s->err != OX_OK) {
        uint64_t pause_ns = ox_backoff_next(&probe->backoff, s->loop, PROBE_PAUSE_FIRST_NS, PROBE_PAUSE_MAX_NS);
        return OX_PARK(s, &p->sleepers, pause_ns, probe_identity);
    }
    p->trouble = OX_OK;
    ox_info(s->loop->log, "bucket.place.writable", "place=%s", p->place.name);
    return OX_FINISH(s, OX_OK);
}

static ox_step probe_write(struct ox_seq *s)
{
    struct probe *probe = bp_job_of(s);
    if (s->err != OX_OK)
        return OX_GOTO(s, probe_judge);
    ox_seq_bind(s, &probe->op, "bucket.probe.write");
    ox_bucket_check(probe->job.place->bucket, &probe->op, &probe->why);
    return OX_WAIT(s, probe_judge);
}

static ox_step probe_identity(struct ox_seq *s)
{
    struct probe *probe = bp_job_of(s);
    ox_seq_bind(s, &probe->op, "bucket.probe.identity");
    bp_identity_check(probe->job.place, &probe->op, OX_BUCKET_READ, PROBE_TIMEOUT_NS);
    return OX_WAIT(s, probe_write);
}

void bp_trouble(struct bp_place *p, enum ox_err err, const char *why)
{
    OX_ASSERT(err != OX_OK);
    if (bp_stopping(p))
        return;
    if (p->trouble == OX_OK) {
        ox_error(p->place.loop->log, "bucket.place.unwritable", "place=%s error=%s why=" OX_LOG_Q, p->place.name,
                 ox_err_name(err), why);
        (void)bp_job_start(p, sizeof(struct probe), NULL, "bucket.probe", probe_identity, NULL);
    }
    p->trouble = err;
    snprintf(p->trouble_why, sizeof p->trouble_why, "%.*s", (int)sizeof p->trouble_why - 1, why);
    if (err == OX_E_PLACE_CHANGED)
        p->stop_writers(p, why);
}

// ---- a test of a bucket that seems to work

struct trial {
    struct bp_job job;
    struct ox_op op;
    struct ox_str why;
    uint64_t began_ns;
};

static ox_step trial_judge(struct ox_seq *s)
{
    struct trial *t = bp_job_of(s);
    if (s->err != OX_OK && !bp_stopping(t->job.place))
        return OX_PARK(s, &t->job.place->sleepers, PROBE_PAUSE_MAX_NS, ox_seq_end);
    if (s->err == OX_OK)
        t->job.place->proven_ns = t->began_ns;
    return OX_FINISH(s, s->err);
}

static ox_step trial_write(struct ox_seq *s)
{
    struct trial *t = bp_job_of(s);
    if (s->err != OX_OK)
        return OX_GOTO(s, trial_judge);
    ox_seq_bind(s, &t->op, "bucket.trial.write");
    ox_bucket_check(t->job.place->bucket, &t->op, &t->why);
    return OX_WAIT(s, trial_judge);
}

static ox_step trial_identity(struct ox_seq *s)
{
    struct trial *t = bp_job_of(s);
    t->began_ns = ox_now_ns(s->loop);
    ox_seq_bind(s, &t->op, "bucket.trial.identity");
    bp_identity_check(t->job.place, &t->op, OX_BUCKET_CONTROL, PROBE_TIMEOUT_NS);
    return OX_WAIT(s, trial_write);
}

static void trial_fini(struct bp_job *job)
{
    job->place->proving = false;
    ox_str_fini(&CONTAINER_OF(job, struct trial, job)->why);
}

enum ox_reach bp_reach(struct ox_place *place, uint64_t since_ns)
{
    struct bp_place *p = bp_place_of(place);
    if (p->proven_ns >= since_ns)
        return OX_REACH_PROVEN;
    if (!p->proving && !bp_stopping(p)) {
        p->proving = true;
        (void)bp_job_start(p, sizeof(struct trial), NULL, "bucket.trial", trial_identity, trial_fini);
    }
    return OX_REACH_UNPROVEN;
}

// ---- the state

void bp_explain(char why[BP_WHY_BYTES], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int len = vsnprintf(why, BP_WHY_BYTES, format, args);
    va_end(args);
    char *space = len >= (int)BP_WHY_BYTES ? memrchr(why, ' ', BP_WHY_BYTES - strlen(" ...")) : NULL;
    if (space)
        memcpy(space, " ...", sizeof " ...");
}

void bp_set_behind(struct bp_place *p, bool behind)
{
    p->behind = behind;
    if (behind)
        p->stop_writers(p, behind_why);
}

enum ox_err bp_writable(const struct bp_place *p, const char **ret_why)
{
    const char *outage = ox_bucket_retry_outage(p->bucket);
    enum ox_err err = outage ? OX_E_BUCKET_UNAVAILABLE : p->trouble;
    if (err != OX_OK && ret_why)
        *ret_why = outage ? outage : p->trouble_why;
    if (err != OX_OK || !p->behind)
        return err;
    if (ret_why)
        *ret_why = behind_why;
    return OX_E_PLACE_CHANGED;
}
