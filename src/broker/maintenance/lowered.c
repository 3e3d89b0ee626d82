// lowered.c - the gate before a trim, and the steps that put a lowered limit back.
#include "broker/maintenance/lowered.h"

#include "base/encoding/json.h"
#include "base/mem.h"
#include "broker/deletion/limit.h"
#include "broker/policy/topic_policies.h"
#include "broker/subscription/positions.h"
#include "broker/undo/former.h"
#include "mledger/kept.h"
#include "mledger/observer.h"

static const struct ox_topic_hooks lowered_hooks;

// ---- a lowered retention

// What a topic has attached.
struct gate {
    struct ox_ml_trim_gate gate;
    struct ox_topic *topic;
    struct ox_pos recorded; // the loss of the entries up to here is in the log's present entry
    bool is_recording;
};

struct trimming {
    struct ox_undo_record record;
    struct gate *gate;
    struct ox_pos upto;
};

// An observer may decide about the retention. While the log has lost its observer, it does not trim.
static bool retention_follow(struct ox_topic *t, struct ox_limits *ret_stored)
{
    const struct ox_ml_observer *o = t->ml->observer;
    if ((o ? o->owns_retention : ox_ml_find_observer_state(t->ml) != NULL) || !ox_deletion_is_free(t, OX_DELETION_TRIM))
        return false;
    return ox_limits_follow(t, OX_LIMIT_RETENTION, ox_limits_in_force(t, OX_LIMIT_RETENTION), ret_stored);
}

// After a failure, the log's periodic trim asks again.
static void trimming_recorded(struct ox_op *op)
{
    struct trimming *w = CONTAINER_OF(op, struct trimming, record.op);
    struct ox_topic *t = w->gate->topic;
    w->gate->is_recording = false;
    if (op->err) {
        ox_warn(t->shard->log, "topic.trim.postponed", "topic=%s error=%s", t->name.full, ox_err_name(op->err));
    } else {
        w->gate->recorded = w->upto;
        ox_mledger_trim(t->ml);
    }
    ox_topic_unpin(t);
    ox_free(w);
}

static void trimming_start(struct gate *g, struct ox_pos after, struct ox_pos upto)
{
    struct ox_topic *t = g->topic;
    struct trimming *w = ox_malloc(sizeof *w);
    *w = (struct trimming){.record = {.kind = OX_UNDO_RETENTION_POLICY,
                                      .bytes = ox_ml_bytes_between(t->ml, after, upto),
                                      .records = ox_ml_count(t->ml, after, upto),
                                      .keep_from = ox_ml_next(t->ml, after).ledger},
                           .gate = g,
                           .upto = upto};
    g->is_recording = true;
    ox_topic_pin(t);
    ox_op_init(&w->record.op, t->shard->loop, trimming_recorded, "topic.trim.record");
    ox_limits_record(t, OX_LIMIT_RETENTION, &w->record, ox_limits_are_default(t, OX_LIMIT_RETENTION));
}

// During the load, an observer may yet set another retention. So may a topic that waits for its turn after a change of
// policies, and it trims again then.
static bool gate_admits(struct ox_ml_trim_gate *gate, struct ox_pos upto)
{
    struct gate *g = CONTAINER_OF(gate, struct gate, gate);
    struct ox_topic *t = g->topic;
    struct ox_limits stored;
    if (t->state != OX_TOPIC_OPEN || g->is_recording)
        return false;
    if (t->scope->refresh_next && !ox_deletion_is_free(t, OX_DELETION_TRIM))
        return false;
    bool is_lowered = retention_follow(t, &stored);
    if (!is_lowered || !ox_limits_have_entry(t, OX_LIMIT_RETENTION))
        g->recorded = OX_POS_EARLIEST;
    if (!is_lowered)
        return true;
    struct ox_pos after = ox_pos_max(g->recorded, ox_mledger_trimmable_under(t->ml, stored.ms, stored.bytes));
    if (ox_pos_cmp(after, upto) >= 0 || ox_ml_count(t->ml, after, upto) == 0)
        return true;
    trimming_start(g, after, upto);
    return false;
}

bool lowered_postpones_deletion(struct ox_topic *t, uint64_t idle_ms)
{
    struct gate *g = ox_topic_attachment(t, &lowered_hooks);
    struct ox_limits stored;
    if (!g || t->ml->total_entries == 0 || !ox_undo_grace_ms(t->shard, &t->name) || !retention_follow(t, &stored))
        return false;
    if (stored.ms >= 0 && idle_ms >= (uint64_t)stored.ms)
        return false;
    if (!g->is_recording)
        trimming_start(g, OX_POS_EARLIEST, t->ml->last);
    return true;
}

// A log that Kafka clients use is never deleted for inactivity, so it is spared the write.
bool lowered_follow_inactivity(struct ox_topic *t)
{
    return t->ml && t->ml->total_entries > 0 && !ox_ml_has_active_observer(t->ml) &&
           ox_limits_follow(t, OX_LIMIT_INACTIVE, ox_limits_in_force(t, OX_LIMIT_INACTIVE), NULL);
}

void lowered_guard_trim(struct ox_topic *t)
{
    if (t->state != OX_TOPIC_LOADING || !t->ml || t->is_system || t->ml->trim_gate)
        return;
    struct gate *g = ox_malloc(sizeof *g);
    *g = (struct gate){.gate.admits = gate_admits, .topic = t, .recorded = OX_POS_EARLIEST};
    ox_topic_attach(t, &lowered_hooks, g);
    t->ml->trim_gate = &g->gate;
}

// ---- hooks

static void lowered_follow(struct ox_topic *t)
{
    static const enum ox_limit limits[] = {OX_LIMIT_TTL, OX_LIMIT_QUOTA, OX_LIMIT_EXPIRY, OX_LIMIT_THRESHOLD};
    if (t->state != OX_TOPIC_OPEN || !t->ml || scope_in_doubt(t))
        return;
    (void)retention_follow(t, NULL);
    (void)lowered_follow_inactivity(t);
    for (size_t i = 0; i < OX_COUNT(limits); i++)
        (void)ox_limits_follow(t, limits[i], ox_limits_in_force(t, limits[i]), NULL);
}

static void lowered_opened(struct ox_topic *t)
{
    lowered_follow(t);
    if (t->ml && t->ml->trim_gate)
        ox_mledger_trim(t->ml);
}

static void lowered_freed(struct ox_topic *t)
{
    ox_free(ox_topic_attachment(t, &lowered_hooks));
}

static const struct ox_topic_hooks lowered_hooks = {
    .rank = OX_RANK_LOWERED, .policies_changed = lowered_follow, .opened = lowered_opened, .freed = lowered_freed};

// ---- handlers

static const struct kind {
    enum ox_undo_kind kind;
    enum ox_limit limit;
    const char *noun;
    bool has_policy; // a topic can have its own value
    bool has_positions;
} kinds[] = {
    {OX_UNDO_RETENTION_POLICY, OX_LIMIT_RETENTION, "retention", true, false},
    {OX_UNDO_TTL, OX_LIMIT_TTL, "message TTL", true, true},
    {OX_UNDO_QUOTA, OX_LIMIT_QUOTA, "backlog quota with eviction", true, true},
    {OX_UNDO_COMPACTION_POLICY, OX_LIMIT_THRESHOLD, "compaction", true, false},
    {OX_UNDO_SUBSCRIPTION, OX_LIMIT_EXPIRY, "subscription expiration time", false, true}, // unless it was a request
    {OX_UNDO_TRUNCATE, OX_LIMIT_EXPIRY, NULL, false, true},                               // always a request
};

struct raising {
    struct ox_seq seq;
    struct ox_undo_step *step;
    struct ox_topic_name name;
    struct ox_limits old;
    struct ox_topic_policies_get get;
    struct ox_topic_policies_update update;
};

static struct raising *raising_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct raising, seq);
}

static ox_step raising_updated(struct ox_seq *s)
{
    struct raising *r = raising_of(s);
    const struct kind *kind = r->step->context;
    OX_CLEANUP(ox_free_ptr)
    char *value = ox_limits_dup_text(kind->limit, r->old);
    if (s->err == OX_E_UNSUPPORTED) {
        r->step->message =
            ox_asprintf("The messages would be deleted again, and topicLevelPoliciesEnabled is off. Set the "
                        "%s back to %s in the namespace or in the brokers' settings, and undo this again.",
                        kind->noun, value);
        return OX_FINISH(s, OX_E_CONFLICT);
    }
    if (!s->err)
        r->step->message =
            ox_asprintf("The topic's %s is %s again, by a policy of the topic. The namespace's policies and "
                        "the brokers' defaults are unchanged.",
                        kind->noun, value);
    return OX_FINISH(s, s->err);
}

// Somebody may have put the old value back already, or a part of it.
static ox_step raising_update(struct ox_seq *s)
{
    struct raising *r = raising_of(s);
    const struct kind *kind = r->step->context;
    struct ox_limits present = ox_limits_of_policies(&r->get.applied, kind->limit);
    if (!ox_limits_are_below(present, r->old))
        return OX_FINISH(s, OX_OK);
    r->old = ox_limits_max(r->old, present);
    r->update.set = ox_former_policy(kind->limit, r->old, present);
    ox_seq_bind(s, &r->update.op, "undo.policies.set");
    ox_topic_policies_update(r->step->shard, &r->update, &r->name);
    return OX_WAIT(s, raising_updated);
}

static ox_step raising_start(struct ox_seq *s)
{
    struct raising *r = raising_of(s);
    const struct kind *kind = r->step->context;
    if (!r->step->entry->topic || ox_topic_name_parse(&r->name, r->step->entry->topic) != OX_OK ||
        !ox_limits_of_entry(r->step->entry, kind->limit, &r->old))
        return OX_FINISH(s, OX_E_CORRUPT);
    ox_seq_bind(s, &r->get.op, "undo.policies.get");
    ox_topic_policies_get(r->step->shard, &r->get, &r->name);
    return OX_THEN(s, raising_update);
}

static void raising_done(struct ox_seq *s, enum ox_err err)
{
    struct raising *r = raising_of(s);
    ox_op_finish(&r->step->op, err);
    json_decref(r->get.own);
    json_decref(r->update.set);
    ox_topic_name_fini(&r->name);
    ox_free(r);
}

static void lowered_begin(struct ox_undo_step *step)
{
    if (!((const struct kind *)step->context)->has_policy) {
        ox_op_finish(&step->op, OX_OK);
        return;
    }
    struct raising *r = ox_malloc(sizeof *r);
    r->step = step;
    ox_seq_start(&r->seq, step->shard->loop, "undo.policies", raising_start, raising_done);
}

static void lowered_part(struct ox_undo_step *step)
{
    const struct kind *kind = step->context;
    struct ox_limits old, present = ox_limits_in_force(step->topic, kind->limit);
    if (ox_limits_of_part(step->data, kind->limit, &old) && ox_limits_are_below(present, old)) {
        OX_CLEANUP(ox_free_ptr)
        char *wanted = ox_limits_dup_text(kind->limit, old);
        OX_CLEANUP(ox_free_ptr)
        char *found = ox_limits_dup_text(kind->limit, present);
        step->message =
            ox_asprintf("The topic's %s is still %s, so its messages would be deleted again. Set it back to %s, "
                        "and undo this again.",
                        kind->noun, found, wanted);
        ox_op_finish(&step->op, OX_E_CONFLICT);
    } else if (kind->has_positions) {
        positions_undo(step);
    } else {
        ox_op_finish(&step->op, OX_OK);
    }
}

void lowered_init(struct ox_shard *sh)
{
    static const struct ox_undo_handler handler = {.begin = lowered_begin, .part = lowered_part};
    ox_topic_hooks_add(sh, &lowered_hooks, NULL);
    for (size_t i = 0; i < OX_COUNT(kinds); i++)
        ox_undo_register(sh, kinds[i].kind, &handler, (void *)&kinds[i]);
}
