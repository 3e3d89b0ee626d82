// recovery.c - runs attempts until one succeeds or refuses, and tells the operator where that stands.
#include "oxbowd/recovery.h"

#include "metastore/url/metadata_url.h"
#include "oxbowd/broker.h"

#define RECOVERY_PAUSE_FIRST_NS (250 * OX_MS)
#define RECOVERY_PAUSE_MAX_NS (5 * OX_SEC)
#define RECOVERY_PATIENCE_NS (60 * OX_SEC) // of failing attempts, before the operator is called
#define RECOVERY_PLAN_BYTES_MAX 8192u      // that health shows; the log has all of it
#define RECOVERY_LOSSY_REMEDY \
    "a restore would lose something; read its plan, stop all brokers, and run oxbowd --restore-metadata"

struct recovery {
    struct oxbowd *broker;
    bool was_serving, was_stale; // the broker, when the recovery began
    bool has_called;             // for an operator, by logging the halt
    uint64_t patience_end_ns;    // 0 until an attempt has failed
    struct ox_seq seq;
    struct ox_backoff backoff;

    // Of one attempt.
    struct oxbowd attempt;
    struct ox_op attempting;
    struct ox_config config;
    struct triage triage;
    struct restore_request request;
    struct ox_str plan; // each line follows a line break
};

static ox_step recovery_attempt(struct ox_seq *s);

static struct recovery *recovery_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct recovery, seq);
}

static void recovery_log_halt(struct oxbowd *b, const char *reason, const char *remedy)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str quoted = {0};
    ox_log_quote(&quoted, reason);
    ox_error(b->log, "oxbowd.halted", "reason=%s hint=\"the broker has stopped serving; %s\"", quoted.data, remedy);
}

static void recovery_say(void *ctx, const char *line)
{
    struct recovery *r = ctx;
    OX_CLEANUP(ox_str_fini)
    struct ox_str quoted = {0};
    ox_log_quote(&quoted, line);
    ox_warn(r->broker->log, "oxbowd.recovery.plan", "line=%s", quoted.data);
    if (r->plan.len >= RECOVERY_PLAN_BYTES_MAX)
        return;
    ox_str_addf(&r->plan, "\n%s", line);
    if (r->plan.len >= RECOVERY_PLAN_BYTES_MAX)
        ox_str_adds(&r->plan, "\n(oxbowd --restore-metadata prints the whole plan)");
}

// Anyone may read the first line, so the attempt's findings follow it.
static void recovery_show(struct recovery *r, const char *remedy)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_asprintf("%s%s%s%s", remedy, r->attempt.trouble.len ? "\n" : "", ox_str_get(&r->attempt.trouble),
                             ox_str_get(&r->plan));
    ox_admin_set_remedy(r->broker->admin, text);
}

static void recovery_call_operator(struct recovery *r, const char *remedy)
{
    recovery_show(r, remedy);
    if (!r->has_called)
        recovery_log_halt(r->broker, ox_str_get(&r->attempt.trouble), remedy);
    r->has_called = true;
}

// Only CONFLICT is a decision. Any other cause may pass, so a broker that has served keeps trying. One that is starting
// waits only for a missing broker, because its settings may be wrong.
static bool recovery_may_retry(struct recovery *r, enum ox_err err)
{
    uint64_t now_ns = ox_now_ns(r->broker->loop);
    if (!r->patience_end_ns)
        r->patience_end_ns = now_ns + RECOVERY_PATIENCE_NS;
    if (!r->triage.facts.has_served || err == OX_E_CONFLICT)
        return err == OX_E_BUSY && now_ns < r->patience_end_ns;
    if (now_ns >= r->patience_end_ns)
        recovery_call_operator(r,
                               "it cannot recover yet, and keeps trying; remove the cause that its log names, or stop "
                               "all brokers and run oxbowd --restore-metadata");
    return true;
}

static ox_step recovery_judge(struct ox_seq *s)
{
    struct recovery *r = recovery_of(s);
    struct oxbowd *b = r->broker;
    if (b->stop_wanted)
        return OX_FINISH(s, OX_E_CANCELED);
    if (s->err == OX_OK) {
        ox_warn(b->log, "oxbowd.recovery.done", "restored=%d hint=" OX_LOG_Q, r->triage.verdict == TRIAGE_RESTORE,
                "the metadata is complete, and the broker starts again");
        membership_lost(&b->membership);
        b->lost(b);
    }
    if (!recovery_may_retry(r, s->err))
        return OX_FINISH(s, s->err);
    if (!r->has_called)
        recovery_show(r, "it is recovering by itself, and tries again in a few seconds");
    ox_warn(b->log, "oxbowd.recovery.waiting", "reason=" OX_LOG_Q, ox_str_get(&r->attempt.trouble));
    bool was_costly = r->triage.verdict == TRIAGE_RESTORE; // it may have read the whole bucket
    uint64_t pause_max_ns = was_costly ? RECOVERY_PATIENCE_NS : RECOVERY_PAUSE_MAX_NS;
    return OX_SLEEP(s, ox_backoff_next(&r->backoff, s->loop, RECOVERY_PAUSE_FIRST_NS, pause_max_ns), recovery_attempt);
}

static void recovery_attempt_ended(struct oxbowd *attempt, enum ox_err err)
{
    ox_op_finish(&CONTAINER_OF(attempt, struct recovery, attempt)->attempting, err);
}

static ox_step recovery_attempt(struct ox_seq *s)
{
    struct recovery *r = recovery_of(s);
    struct oxbowd *b = r->broker;
    if (b->stop_wanted)
        return OX_FINISH(s, OX_E_CANCELED);
    ox_str_fini(&r->plan);
    ox_str_fini(&r->attempt.trouble);
    ox_config_copy(&r->config, b->config);
    r->triage = (struct triage){.facts = {.has_served = r->was_serving || b->rejoin.active,
                                          .has_connected = b->meta != NULL,
                                          .was_stale = r->was_stale},
                                .known_restore_ms = b->home.restored_ms,
                                .trouble = &r->attempt.trouble};
    r->request = (struct restore_request){.automatic = &r->triage, .say = recovery_say, .ctx = r};
    r->attempt = (struct oxbowd){.loop = b->loop,
                                 .fs = b->fs,
                                 .net = b->net,
                                 .buckets = b->buckets,
                                 .log = b->log,
                                 .config = &r->config,
                                 .data_dir = b->data_dir,
                                 .cwd = b->cwd,
                                 .ended = recovery_attempt_ended,
                                 .lost = b->lost,
                                 .owner = b->owner,
                                 .restore = &r->request,
                                 .host = b};
    ox_seq_bind(s, &r->attempting, "recovery.attempt");
    ox_op_begin(&r->attempting);
    oxbowd_start(&r->attempt);
    return OX_WAIT(s, recovery_judge);
}

static void recovery_over(struct ox_seq *s, enum ox_err err)
{
    struct recovery *r = recovery_of(s);
    struct oxbowd *b = r->broker;
    bool stays = r->was_serving && !b->stop_wanted;
    if (stays)
        recovery_call_operator(r, r->triage.refusal == TRIAGE_LOSSY ? RECOVERY_LOSSY_REMEDY : OXBOWD_STALE_REMEDY);
    if (err == OX_E_CANCELED && !r->has_called) {
        ox_str_fini(&b->trouble);
        ox_str_adds(&b->trouble, "stopped while recovering the metadata; the next start continues with that");
    } else if (err == OX_E_LOCKED || r->triage.verdict == TRIAGE_FOREIGN) { // the first refusal advises a restore
        ox_str_fini(&b->trouble);
        ox_str_adds(&b->trouble, ox_str_get(&r->attempt.trouble));
    } else if (r->attempt.trouble.len > 0) {
        ox_str_addf(&b->trouble, ". The broker cannot recover by itself: %s", r->attempt.trouble.data);
    }
    b->recovery = NULL;
    rejoin_end(b);
    ox_str_fini(&r->plan);
    ox_str_fini(&r->attempt.trouble);
    ox_config_fini(&r->config);
    ox_free(r);
    if (!stays)
        oxbowd_stop(b);
}

static void recovery_begin(struct oxbowd *b, bool was_serving)
{
    OX_ASSERT(!b->recovery && !b->restore);
    struct recovery *r = b->recovery = ox_malloc(sizeof *r);
    r->broker = b;
    r->was_serving = was_serving;
    r->was_stale = b->meta && b->meta->stale;
    ox_config_init(&r->config);
    ox_warn(b->log, "oxbowd.recovery.started", "reason=" OX_LOG_Q " hint=" OX_LOG_Q,
            was_serving ? b->meta->stale : "the metadata may lack commits",
            "the broker serves nothing until it has compared the metadata with the storage");
    recovery_show(r, "it is recovering by itself, and nothing needs to be done");
    ox_seq_start(&r->seq, b->loop, "oxbowd.recovery", recovery_attempt, recovery_over);
}

static bool recovery_is_on_postgres(const struct oxbowd *b)
{
    return !b->stores && !b->take_meta && metadata_url_kind(b->metadata_url) == METADATA_POSTGRES;
}

bool recovery_has_evidence(const struct oxbowd *b)
{
    return recovery_is_on_postgres(b) && changes_are_recorded(&b->changes);
}

void recovery_after_halt(struct oxbowd *b)
{
    if (recovery_has_evidence(b) && !b->stop_wanted)
        recovery_begin(b, true);
    else
        recovery_log_halt(b, b->meta->stale, OXBOWD_STALE_REMEDY);
}

bool recovery_after_start(struct oxbowd *b)
{
    bool in_doubt = b->membership.distrusted || b->home.went_back || b->guard.outdated || (b->meta && b->meta->stale);
    if (!in_doubt || b->restore || b->stop_wanted || !recovery_is_on_postgres(b))
        return false;
    recovery_begin(b, false);
    return true;
}

void recovery_stop(struct oxbowd *b)
{
    struct recovery *r = b->recovery;
    if (r && ox_op_pending(&r->attempting) && !r->attempt.stop_wanted)
        oxbowd_stop(&r->attempt);
    else if (r)
        ox_seq_wake(&r->seq, OX_OK);
}
