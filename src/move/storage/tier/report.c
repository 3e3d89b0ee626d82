// report.c - the counts and failures of a pass, and the answers that show them.
#include "move/storage/tier/report.h"

#define REPORT_SOON_NS (60 * OX_SEC)
#define REPORT_SELDOM_NS_MIN (600 * OX_SEC)
#define REPORT_SELDOM_NS_MAX (6 * 3600 * OX_SEC)

void tier_report_init(struct tier_report *r, struct storage_tier *t)
{
    *r = (struct tier_report){.tier = t, .usable = json_object(), .offload_errors = json_object(), .failures = json_object()};
}

void tier_report_fini(struct tier_report *r)
{
    json_decref(r->usable);
    json_decref(r->offload_errors);
    json_decref(r->failures);
}

// ---- failures

static char *failure_key(const char *log, int64_t ledger)
{
    return ox_asprintf("%s %lld", log, (long long)ledger);
}

static uint64_t failure_pause_ns(const json_t *before, enum tier_retry retry)
{
    uint64_t before_ns = (uint64_t)ox_json_int(json_object_get(before, "retry"), "pauseNs");
    if (retry == TIER_RETRY_SELDOM)
        return OX_MIN(OX_MAX(2 * before_ns, REPORT_SELDOM_NS_MIN), REPORT_SELDOM_NS_MAX);
    return retry == TIER_RETRY_SOON ? REPORT_SOON_NS : 0;
}

void tier_report_fail(struct tier_report *r, const char *log, int64_t ledger, const char *reason, enum tier_retry retry)
{
    const struct ox_storage *st = r->tier->st;
    if (json_object_size(r->failures) >= TIER_FAILURES_MAX)
        return;
    OX_CLEANUP(ox_free_ptr)
    char *key = failure_key(log, ledger);
    const json_t *earlier = json_object_get(r->tier->failures, key);
    if (ledger < 0 && !earlier && !json_object_get(r->failures, key))
        ox_warn(st->p.log, "storage.tier.held_up", "log=%s why=" OX_LOG_Q, log, reason);
    uint64_t pause_ns = failure_pause_ns(earlier, retry);
    uint64_t at_ns = ox_now_ns(st->p.loop) + pause_ns;
    json_object_set_new(r->failures, key,
                        json_pack("{s:s, s:I, s:o, s:{s:I, s:I, s:I}}", "topic", log, "ledger", (json_int_t)ledger,
                                  "reason", ox_json_string(reason), "retry", "atNs", (json_int_t)at_ns, "pauseNs",
                                  (json_int_t)pause_ns, "version", (json_int_t)st->tiers_version));
}

void tier_report_fail_request(struct tier_report *r, const char *log, const char *reason)
{
    if (!ox_storage_offload_get(r->tier->st, log).error)
        json_object_set_new(r->offload_errors, log, ox_json_string(reason));
}

bool tier_report_has_failed(const struct tier_report *r, const char *log, int64_t ledger)
{
    OX_CLEANUP(ox_free_ptr)
    char *key = failure_key(log, ledger);
    return json_object_get(r->tier->failures, key);
}

bool tier_report_skips(struct tier_report *r, const char *log, int64_t ledger)
{
    const struct ox_storage *st = r->tier->st;
    if (json_object_size(r->tier->failures) == 0)
        return false;
    OX_CLEANUP(ox_free_ptr)
    char *key = failure_key(log, ledger);
    json_t *failure = json_object_get(r->tier->failures, key);
    const json_t *retry = json_object_get(failure, "retry");
    bool skips = (uint64_t)ox_json_int(retry, "atNs") > ox_now_ns(st->p.loop) &&
                 ox_json_int(retry, "version") == st->tiers_version;
    if (skips)
        json_object_set(r->failures, key, failure);
    return skips;
}

// ---- answers

static void report_gauge(const struct tier_report *r, const char *labels, uint64_t ledgers)
{
    data_gauge(data_get(r->tier->st), "bookie_cluster_tier_ledgers",
               "Ledgers of the cold tier by state, as last counted", labels, (int64_t)ledgers);
}

void tier_report_publish(const struct tier_report *r)
{
    struct storage_tier *t = r->tier;
    json_decref(t->progress);
    t->progress = json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "checkedAt", (json_int_t)ox_wall_ms(t->st->p.loop),
                            "coldLedgers", (json_int_t)r->cold.ledgers, "coldBytes", (json_int_t)r->cold.bytes,
                            "pendingLedgers", (json_int_t)r->pending.ledgers, "pendingBytes", (json_int_t)r->pending.bytes,
                            "returningLedgers", (json_int_t)r->returning.ledgers, "retainedCopies",
                            (json_int_t)r->retained.ledgers, "retainedBytes", (json_int_t)r->retained.bytes);
    OX_JSON_MEMBERS(r->usable, storage, reason)
        if (json_is_string(reason))
            json_object_set(t->progress, "waitingFor", reason);
    json_decref(t->failures);
    t->failures = json_incref(r->failures);
    report_gauge(r, "state=\"cold\"", r->cold.ledgers);
    report_gauge(r, "state=\"pending\"", r->pending.ledgers);
    report_gauge(r, "state=\"returning\"", r->returning.ledgers);
    report_gauge(r, "state=\"failed\"", json_object_size(r->failures));
}

json_t *tier_progress_json(const struct ox_storage *st)
{
    const struct storage_tier *t = st->tier;
    if (!t || !t->progress)
        return t && t->waiting ? json_pack("{s:s}", "waitingFor", t->waiting) : json_null();
    json_t *progress = json_copy(t->progress), *failures = json_array();
    OX_JSON_MEMBERS(t->failures, key, failure) {
        json_t *row = json_copy(failure);
        json_object_del(row, "retry");
        json_array_append_new(failures, row);
    }
    json_object_set_new(progress, "failures", failures);
    if (t->waiting)
        json_object_set_new(progress, "waitingFor", json_string(t->waiting));
    return progress;
}

void ox_storage_tiers(struct ox_storage *st, struct ox_storage_call *c)
{
    if (!storage_call_begin(st, c))
        return;
    json_t *rules = json_array();
    OX_JSON_MEMBERS(tier_rules(st), key, rule)
        json_array_append(rules, rule);
    storage_call_answer(st, c, json_pack("{s:o, s:o}", "rules", rules, "progress", tier_progress_json(st)));
}

struct ox_offload ox_storage_offload_get(const struct ox_storage *st, const char *log)
{
    const json_t *rules = tier_rules(st);
    struct tier_policy p = tier_policy_of(rules, log, NULL);
    return (struct ox_offload){p.storage, p.offload_before, ox_json_text(json_object_get(rules, log), "offloadError")};
}
