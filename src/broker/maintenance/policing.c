// policing.c - rounds over the loaded topics, and what follows at once from changed policies.
#include "broker/maintenance/policing.h"

#include "base/mem.h"
#include "broker/compaction/compaction.h"
#include "broker/core/policy_scope.h"
#include "broker/deletion/limit.h"
#include "broker/maintenance/lowered.h"
#include "broker/model/topic_patterns.h"
#include "broker/producer/fallback.h"
#include "broker/subscription/subscription_int.h"
#include "io/age.h"

#define CHANGED_TOPICS_MAX 16u // more are left to a scan, which limits its concurrent reads
#define CHANGE_SETTLES_NS (50 * OX_MS)

// ---- changed policies

static void policing_retention(struct ox_topic *t)
{
    bool system = ox_topic_name_is_system(&t->name); // no subscription says how long its data are needed: the broker reads them
    bool keep = system || !ox_deletion_is_free(t, OX_DELETION_TRIM);
    ox_compaction_hold_trim(t);
    if (t->ml) {
        t->ml->mark_delete_interval_ns = t->policies.mark_delete_interval_ns;
        t->ml->without_rows = ox_topic_patterns_match(t->shard->config.topics_without_rows, &t->name);
    }
    struct ox_limits retention = keep ? OX_LIMITS_NONE : ox_topic_retention(t);
    if (system && t->ml && t->ml->trim_gate) // a policy log has its own rules (policy/trim.h)
        return;
    if (t->ml && !t->ml->observer) // an observer weighs the policies against its own settings
        ox_mledger_set_retention(t->ml, retention.ms, retention.bytes);
}

// ---- messages that are too old

struct ttl {
    struct ox_topic_expire expire;
    struct topic_round *round;
};

static void ttl_done(struct ox_op *op)
{
    struct ttl *ttl = CONTAINER_OF(op, struct ttl, expire.op);
    struct ox_topic *t = ttl->expire.topic;
    if (op->err && ox_err_class(op->err) != OX_CLASS_CLIENT)
        ox_warn(t->shard->log, "topic.expire.failed", "topic=%s error=%s", t->name.full, ox_err_name(op->err));
    t->maintenance.expiring = false;
    topic_round_idle(ttl->round);
    ox_topic_put(t);
    ox_free(ttl);
}

void policing_expire(struct topic_round *r, struct ox_topic *t, enum ox_limit limit, uint64_t seconds)
{
    uint64_t now = ox_age_now_ms(t->shard->loop);
    if (t->maintenance.expiring || seconds >= now / 1000)
        return;
    struct ttl *ttl = ox_malloc(sizeof *ttl);
    ttl->round = r;
    ttl->expire.with_replicators = true;
    ttl->expire.before_ms = now - seconds * 1000;
    ttl->expire.policy_ms = (int64_t)seconds * 1000;
    ttl->expire.limit = limit;
    t->maintenance.expiring = true;
    ox_topic_hold(t);
    topic_round_busy(r);
    ox_op_init(&ttl->expire.op, t->shard->loop, ttl_done, "topic.expire");
    ox_topic_expire(t, &ttl->expire);
}

static void ttl_look(struct topic_round *r, struct ox_topic *t)
{
    if (t->policies.ttl_s > 0 && t->ml && !ox_topic_name_is_system(&t->name))
        policing_expire(r, t, OX_LIMIT_TTL, (uint64_t)t->policies.ttl_s);
}

// ---- rounds

static void policing_visit(struct topic_round *r, struct ox_topic *t)
{
    static void (*const looks[])(struct topic_round *, struct ox_topic *) = {
        [POLICING_TTL] = ttl_look,
        [POLICING_QUOTA] = quota_look,
        [POLICING_INACTIVE] = inactive_look,
        [POLICING_SUBSCRIPTIONS] = subscriptions_look,
    };
    static const enum ox_deletion kinds[] = {
        [POLICING_TTL] = OX_DELETION_TTL,
        [POLICING_QUOTA] = OX_DELETION_QUOTA,
        [POLICING_INACTIVE] = OX_DELETION_INACTIVE,
        [POLICING_SUBSCRIPTIONS] = OX_DELETION_INACTIVE,
    };
    ptrdiff_t i = r - r->shard->maintenance.policing->rounds;
    if (t->state == OX_TOPIC_OPEN && ox_deletion_is_free(t, kinds[i]))
        looks[i](r, t);
}

void ox_policing_check_quotas(struct ox_shard *sh)
{
    struct topic_round *r = &sh->maintenance.policing->rounds[POLICING_QUOTA];
    if (r->interval_ns)
        topic_round_start(r);
}

static void policing_settled(struct ox_timer *timer)
{
    struct ox_policing *p = CONTAINER_OF(timer, struct ox_policing, settled);
    struct topic_round *r = &p->rounds[POLICING_TTL];
    if (r->interval_ns && p->changed.count > CHANGED_TOPICS_MAX)
        topic_round_start(r);
    for (size_t i = 0; r->interval_ns && i < p->changed.count; i++) {
        struct ox_topic *t = ox_topic_find(p->shard, p->changed.pairs[i].key);
        if (t)
            policing_visit(r, t);
    }
    ox_kv_fini(&p->changed);
}

// A new TTL does not wait for the periodic scan. It does wait for the caller, which may yet put the policies in doubt.
static void policing_changed(struct ox_topic *t)
{
    struct ox_policing *p = t->shard->maintenance.policing;
    lowered_guard_trim(t);
    policing_retention(t);
    if (t->state != OX_TOPIC_OPEN || t->policies.ttl_s <= 0 || p->changed.count > CHANGED_TOPICS_MAX)
        return;
    if (!p->changed.count)
        ox_timer_start(&p->settled, CHANGE_SETTLES_NS);
    ox_kv_set(&p->changed, t->name.full, "");
}

static void policing_opened(struct ox_topic *t)
{
    t->maintenance.active_ns = t->maintenance.local_ns = ox_now_ns(t->shard->loop);
}

struct ox_agreement *ox_shard_agreement(const struct ox_shard *sh)
{
    return &sh->maintenance.policing->agreement;
}

struct ox_limits ox_kafka_default_agreed(const struct ox_shard *sh)
{
    const struct ox_agreement *a = ox_shard_agreement(sh);
    if (a->kafka_differs)
        return (struct ox_limits){a->kafka_ms_min, a->kafka_bytes_min};
    return (struct ox_limits){sh->config.kafka_retention_ms, sh->config.kafka_retention_bytes};
}

struct ox_limits ox_kafka_default_lasting(const struct ox_shard *sh)
{
    const struct ox_agreement *a = ox_shard_agreement(sh);
    struct ox_limits agreed = ox_kafka_default_agreed(sh);
    return (struct ox_limits){a->is_incomplete || a->unstated.ms ? 0 : agreed.ms,
                              a->is_incomplete || a->unstated.bytes ? 0 : agreed.bytes};
}

// The level decides whether a retention overrides Kafka's configs, and a compaction threshold holds the trim.
static bool policies_delete_alike(const struct ox_policies *a, const struct ox_policies *b)
{
    return a->retention_ms == b->retention_ms && a->retention_bytes == b->retention_bytes && a->ttl_s == b->ttl_s &&
           a->retention_level == b->retention_level && a->compaction_threshold == b->compaction_threshold &&
           a->quota_bytes == b->quota_bytes && a->quota_bytes_policy == b->quota_bytes_policy &&
           a->quota_s == b->quota_s && a->quota_s_policy == b->quota_s_policy &&
           a->inactive_delete == b->inactive_delete && a->inactive_mode == b->inactive_mode &&
           a->inactive_s == b->inactive_s && a->subscription_expiry_s == b->subscription_expiry_s;
}

// The agreement changes at once, but topics get the new defaults a few at a time. A topic that has had its turn must
// not count as outdated, because nothing would tell it when the others have had theirs.
static bool policing_is_outdated(const struct ox_topic *t)
{
    if (!t->scope || !t->scope->refresh_next)
        return false;
    OX_CLEANUP(ox_free_ptr)
    char *base = ox_topic_name_base(&t->name);
    struct ox_policies due = *scope_base(t->scope);
    scope_apply(t->scope, base, &due);
    return !policies_delete_alike(&t->policies, &due);
}

static int64_t policing_keeps_from(const struct ox_topic *t, const struct ox_keep_question *question)
{
    if (question->reason != OX_KEEP_DEFAULTS)
        return OX_KEEP_NOTHING;
    return ox_shard_agreement(t->shard)->is_incomplete || policing_is_outdated(t) ? OX_KEEP_ALL : OX_KEEP_NOTHING;
}

bool ox_topic_retention_in_doubt(const struct ox_topic *t)
{
    struct ox_keep_question question = {OX_DELETION_AGE, OX_KEEP_DEFAULTS};
    return scope_in_doubt(t) || ox_topic_keeps_from(t, &question) != OX_KEEP_NOTHING;
}

const struct ox_topic_hooks policing_hooks = {
    .rank = OX_RANK_POLICING,
    .policies_changed = policing_changed,
    .opened = policing_opened,
    .keeps_from = policing_keeps_from,
};

struct ox_policing *policing_new(struct ox_shard *sh)
{
    struct ox_policing *p = ox_malloc(sizeof *p);
    p->shard = sh;
    p->clock = clock_check_new(sh);
    ox_timer_init(&p->settled, sh->loop, policing_settled);
    for (size_t i = 0; i < POLICING_COUNT; i++)
        p->rounds[i] = (struct topic_round){.shard = sh, .visit = policing_visit};
    return p;
}

void policing_free(struct ox_policing *p)
{
    policing_stop(p);
    clock_check_free(p->clock);
    ox_free(p);
}

void policing_start(struct ox_policing *p, struct ox_op *op)
{
    struct ox_shard *sh = p->shard;
    bool clustered = ox_owners_clustered(&sh->owners);
    clock_check_start(p->clock, clustered ? sh->meta : NULL, clustered ? ox_owners_self(&sh->owners).id : NULL, op);
}

void policing_follow(struct ox_policing *p)
{
    const struct ox_broker_config *c = &p->shard->config;
    topic_round_every(&p->rounds[POLICING_TTL], c->ttl_check_ns);
    topic_round_every(&p->rounds[POLICING_QUOTA], c->quota_check_ns);
    topic_round_every(&p->rounds[POLICING_INACTIVE], c->inactive_check_ns);
    topic_round_every(&p->rounds[POLICING_SUBSCRIPTIONS], c->expiry_check_ns);
}

void policing_stop(struct ox_policing *p)
{
    for (size_t i = 0; i < POLICING_COUNT; i++)
        topic_round_stop(&p->rounds[i]);
    ox_timer_stop(&p->settled);
    ox_kv_fini(&p->changed);
    clock_check_stop(p->clock);
}
