// ending.c - tries a change of the plan, and asks the brokers or the source only if the change turns out to need that.
#include "kafka/mirror/control/ending.h"

#include "kafka/mirror/control/change.h"
#include "kafka/mirror/relay/relay.h"
#include "kafka/mirror/source/metadata.h"

#define METADATA_NS (5 * OX_SEC)
#define FORCE_TEXT "`oxbowctl mirrors forward --stop --force`"

struct ending {
    struct ox_seq seq;
    struct ox_mirrors *all;
    struct ox_mirror_change *change;
    struct registry_update *asked, update;
    struct ox_map ended;       // a set of names: the topics that the last edit stopped forwarding
    ox_step_fn needs;          // the step that gets what the last edit lacked, or NULL
    struct ox_peer_call users; // the result is NULL until the brokers have answered
    struct ox_source *source;  // NULL until it is asked
    struct source_metadata metadata;
    struct ox_timer patience;
};

static ox_step ending_write(struct ox_seq *s);

static struct ending *ending_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct ending, seq);
}

// ---- the evidence

static ox_step ending_take_users(struct ox_seq *s)
{
    struct ending *e = ending_of(s);
    if (!s->err && e->users.result)
        return OX_GOTO(s, ending_write);
    EXPLAIN(e->change, "broker %s did not list the clients of the forwarded topics: %s", e->users.broker,
            ox_err_text(s->err));
    return OX_FINISH(s, s->err ? s->err : OX_E_MALFORMED);
}

static ox_step ending_ask_users(struct ox_seq *s)
{
    struct ending *e = ending_of(s);
    ox_seq_bind(s, &e->users.op, "mirror.ending.users");
    relays_ask_members(e->all, &e->users);
    return OX_WAIT(s, ending_take_users);
}

static void ending_lose_patience(struct ox_timer *timer)
{
    ox_source_close(CONTAINER_OF(timer, struct ending, patience)->source);
}

static ox_step ending_ask_source(struct ox_seq *s)
{
    struct ending *e = ending_of(s);
    const struct mirror *mirror = registry_find(e->all, e->change->mirror);
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    if (!mirror || ox_source_new(e->all->server, &mirror->plan.config, mirror->plan.cluster_id, &e->source, &why))
        return OX_FINISH(s, OX_E_NOT_ALLOWED);
    OX_MAP_EACH_OF(&e->ended, const struct note, node, topic)
        source_metadata_want(&e->metadata, topic->name);
    ox_timer_start(&e->patience, METADATA_NS);
    ox_seq_bind(s, &e->metadata.op, "mirror.ending.metadata");
    source_metadata_start(&e->metadata, e->source);
    return OX_WAIT(s, ending_write);
}

// ---- the rule

static bool topic_is_gone(const struct ending *e, const struct planned_topic *t)
{
    const struct source_topic *found = e->metadata.op.err ? NULL : source_metadata_find(&e->metadata, t->name);
    if (!found || found->error)
        return found && found->error == OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    return t->shares_id && !ox_kafka_uuid_equal(found->id, t->id);
}

static enum ox_err ending_check_pattern(struct ending *e, const struct plan *plan, const struct relayed *pattern)
{
    const char *leaves = NULL, *stays = NULL;
    OX_MAP_EACH_OF(&pattern->topics, const struct note, node, used) {
        const struct planned_topic *t = plan_find(plan, used->name);
        if (plan_forwards(t))
            stays = used->name;
        else if (t && notes_last(&e->ended, t->name) && !topic_is_gone(e, t))
            leaves = used->name;
    }
    if (!leaves || !stays)
        return OX_OK;
    e->needs = e->source ? NULL : ending_ask_source;
    EXPLAIN(
        e->change,
        "the transactional ids '%.80s' use %.100s together with %.100s, which would still be forwarded. Name all their "
        "topics, or first take this one out with " FORCE_TEXT,
        pattern->name, leaves, stays);
    return OX_E_NOT_ALLOWED;
}

// Members would form a second group here, and a transaction would stay open at the source. The plan has been tidied.
static bool user_depends(const struct ending *e, const struct plan *plan, const json_t *user, struct ox_str *who)
{
    const struct mirror *before = registry_find(e->all, e->change->mirror);
    const char *topic = ox_json_text(user, "topic"), *group, *id;
    if (topic && notes_last(&e->ended, topic))
        ox_str_addf(who, "the producer at %.60s writes to %.249s", ox_json_text_or(user, "peer", ""), topic);
    if (!before || json_unpack((json_t *)user, "[ss]", &group, &id))
        return who->len > 0;
    const struct homes *had = &before->plan.homes;
    const struct relayed *was = *group ? relayed_find_active(&had->groups, group) : homes_match(had, id);
    if (!was || relayed_find_active(*group ? &plan->homes.groups : &plan->homes.patterns, was->name))
        return false;
    if (*group)
        ox_str_addf(who, "a member of the group '%.200s' comes", group);
    else
        ox_str_addf(who, "in the last minute, the transactional id '%.200s' has come", id);
    return true;
}

static enum ox_err ending_check_users(struct ending *e, struct plan *plan)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str who = {0};
    e->needs = e->users.result ? NULL : ending_ask_users;
    homes_tidy(plan);
    OX_JSON_EACH(e->users.result, user)
        if (user_depends(e, plan, user, &who)) {
            EXPLAIN(e->change, "%s through this cluster. Point it at the source first, or cut it off with " FORCE_TEXT,
                    who.data);
            return OX_E_CONFLICT;
        }
    return e->needs ? OX_E_CONFLICT : OX_OK;
}

static enum ox_err ending_edit(struct registry_update *u, struct plan *plan)
{
    struct ending *e = CONTAINER_OF(u, struct ending, update);
    e->needs = NULL;
    notes_fini(&e->ended);
    PLAN_EACH(plan, t)
        if (plan_forwards(t) && !(t->state == TOPIC_PROMOTING && plan->homes.promotion.step == PROMOTION_COMMITTED))
            notes_add(&e->ended, t->name, "");
    enum ox_err err = e->asked->edit(e->asked, plan);
    PLAN_EACH(plan, t)
        if (plan_forwards(t))
            notes_remove(&e->ended, t->name);
    if (err || e->change->force || ox_map_count(&e->ended) == 0)
        return err;
    OX_MAP_EACH_OF(&plan->homes.patterns, const struct relayed, node, pattern)
        if (!pattern->promoted && ending_check_pattern(e, plan, pattern))
            return OX_E_NOT_ALLOWED;
    return e->change->verb == OX_MIRROR_REMOVE ? OX_OK : ending_check_users(e, plan);
}

// ---- the steps

static ox_step ending_written(struct ox_seq *s)
{
    struct ending *e = ending_of(s);
    if (s->err)
        return e->needs && e->all->running ? e->needs(s) : OX_FINISH(s, s->err);
    OX_MAP_EACH_OF(&e->ended, const struct note, node, topic)
        if (e->change->verb != OX_MIRROR_STOP_FORWARDING)
            ox_warn(e->all->log, "mirror.forward.abandoned", "mirror=%s topic=%s reason=" OX_LOG_Q, e->change->mirror,
                    topic->name, "it fails over without a promotion: move or stop the clients that are left at the source");
    return OX_FINISH(s, OX_OK);
}

static ox_step ending_write(struct ox_seq *s)
{
    struct ending *e = ending_of(s);
    const struct registry_update *u = e->asked;
    e->change->why[0] = 0;
    e->needs = NULL;
    e->update = (struct registry_update){.name = u->name, .creates = u->creates, .deletes = u->deletes, .edit = ending_edit};
    ox_seq_bind(s, &e->update.op, "mirror.ending.write");
    registry_update(e->all, &e->update);
    return OX_WAIT(s, ending_written);
}

static void ending_done(struct ox_seq *s)
{
    struct ending *e = ending_of(s);
    ox_timer_stop(&e->patience);
    notes_fini(&e->ended);
    json_decref(e->users.result);
    source_metadata_fini(&e->metadata);
    ox_source_unref(e->source);
    ox_free(e);
}

void ending_update(struct ox_mirrors *m, struct registry_update *u, struct ox_mirror_change *change)
{
    struct ending *e = ox_malloc(sizeof *e);
    e->all = m;
    e->change = change;
    e->asked = u;
    ox_timer_init(&e->patience, m->loop, ending_lose_patience);
    ox_seq_start_op(&e->seq, m->loop, &u->op, "mirror.ending", ending_write, ending_done);
}
