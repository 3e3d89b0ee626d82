// checks.c - what refuses a promotion before it holds any request.
#include <string.h>

#include "kafka/mirror/promote/driver.h"

#define REBALANCE_NS (200 * OX_MS) // before a group that is not stable is checked again
#define FORCE_TEXT ", or go ahead with --force"

// ---- the steps, last to first

static ox_step checks_ask_groups(struct ox_seq *s);

static ox_step checks_judge_groups(struct ox_seq *s)
{
    struct driver *d = driver_of(s);
    if (!driver_problem(d))
        return OX_GOTO(s, driver_begin);
    if (ox_now_ns(s->loop) + 2 * REBALANCE_NS < d->deadline_ns)
        return OX_SLEEP(s, REBALANCE_NS, checks_ask_groups);
    return driver_fail(d, OX_E_CONFLICT, "%s", driver_problem(d));
}

static ox_step checks_ask_groups(struct ox_seq *s)
{
    return driver_ask_groups(driver_of(s), VERB_CHECK_GROUPS, checks_judge_groups);
}

static bool note_has(const struct note *note, const char *text)
{
    for (size_t i = 0; i < note->count; i++)
        if (strcmp(note->texts[i], text) == 0)
            return true;
    return false;
}

// A topic of the set that the member reads, or NULL. A rebalancing group shows no topics, but its offsets do.
static const char *member_find_topic(const struct driver *d, const struct ox_mirror_member *m)
{
    const struct ox_map *active = &d->rows.status.groups.lists[OX_MIRROR_GROUPS_ACTIVE];
    PROMOTING_EACH(&d->plan, t)
        if (m->opaque || notes_last(&m->topics, t->name) ||
            (!ox_map_count(&m->topics) && note_has(notes_get(active, t->name), m->group)))
            return t->name;
    return NULL;
}

static ox_step checks_judge_members(struct ox_seq *s)
{
    struct driver *d = driver_of(s);
    if (s->err)
        return driver_fail(d, s->err, "%s", d->clients.why);
    for (size_t i = 0; i < d->clients.n_members && !d->promote->force; i++) {
        const struct ox_mirror_member *m = &d->clients.members[i];
        const char *topic = member_find_topic(d, m);
        if (topic && m->note)
            return driver_fail(d, OX_E_CONFLICT, "group '%.200s' %s" FORCE_TEXT, m->group, m->note);
        if (topic)
            return driver_fail(
                d, OX_E_CONFLICT,
                "group '%.200s' has a member that reads %s directly at the source (client '%.100s' on %.60s). "
                "Point it at this cluster" FORCE_TEXT,
                m->group, topic, m->client, m->host);
    }
    d->deadline_ns = ox_now_ns(s->loop) + (uint64_t)d->promote->timeout_ms * OX_MS + 2 * REBALANCE_NS;
    return OX_GOTO(s, checks_ask_groups);
}

// --force overrides all problems at once, so the first one comes with an example of each other kind.
static ox_step checks_refuse(struct driver *d, const struct verdict *v, const struct finding *first)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str others = {0};
    OX_CLEANUP(notes_fini)
    struct ox_map kinds = {0};
    for (const struct finding *f = first; f < v->findings + v->n_findings; f++) {
        if (!f->refuses || notes_last(&kinds, f->kind))
            continue;
        notes_add(&kinds, f->kind, "");
        if (f != first)
            ox_str_addf(&others, "%s%s (%.60s)", others.len ? ", " : ". Other problems: ", f->kind,
                        f->topic ? f->topic : d->promote->mirror);
    }
    if (d->limits.op.err == OX_E_CONFLICT && !d->promote->force)
        ox_str_addf(&others, ". Also, %s", d->limits.why);
    return driver_fail(d, OX_E_CONFLICT, "%s%s%s%s%s", first->topic ? first->topic : "", first->topic ? ": " : "",
                       first->message, ox_str_get(&others), first->refuses & ASK_FORCED ? "" : VERDICT_FORCE_TEXT);
}

// A loss of records is named before a stricter limit.
static ox_step checks_judge_rows(struct ox_seq *s)
{
    struct driver *d = driver_of(s);
    const struct ox_mirror_promote *p = d->promote;
    if (s->err)
        return driver_fail(d, s->err, "the mirror's coordinator has not synced the groups: %s", ox_err_text(s->err));
    OX_CLEANUP(verdict_fini)
    struct verdict v = verdict_judge(&(struct evidence){p->force ? ASK_FORCED : ASK_PROMOTE, &d->plan, &p->moved_topics,
                                                        .whole = p->n_topics == 0, .first = &d->ends, .last = &d->ends,
                                                        .before = &d->rows, .after = &d->rows, .relayed = &p->groups,
                                                        .now_ms = (int64_t)ox_wall_ms(s->loop), .quiet_ms = p->quiet_ms});
    for (const struct finding *f = v.findings; f < v.findings + v.n_findings; f++)
        if (f->refuses)
            return checks_refuse(d, &v, f);
    if (d->limits.op.err && !p->force)
        return driver_fail(d, d->limits.op.err, "%s. Resolve that, or go ahead with --force", d->limits.why);
    memcpy(d->promote->warning, d->limits.why, sizeof d->promote->warning);
    d->clients.mirror = d->promote->mirror;
    d->clients.status = &d->rows.status;
    d->clients.since_ms = (int64_t)ox_wall_ms(s->loop) - d->promote->quiet_ms;
    ox_seq_bind(s, &d->clients.op, "mirror.promotion.members");
    ox_mirror_list_clients(d->all, &d->clients);
    return OX_WAIT(s, checks_judge_members);
}

static ox_step checks_sync(struct ox_seq *s)
{
    struct driver *d = driver_of(s);
    ox_seq_bind(s, &d->rows.op, "mirror.promotion.sync");
    mirror_request(d->all, &d->rows, REQUEST_SYNC, &(struct oxk_mirror_record){.mirror_name = d->promote->mirror});
    return OX_WAIT(s, checks_judge_rows);
}

static ox_step checks_compare_limits(struct ox_seq *s)
{
    struct driver *d = driver_of(s);
    if (s->err)
        return driver_fail(d, s->err, "%s", d->fence.why);
    d->limits =
        (struct limits_check){.mirror = d->promote->mirror, .topics = &d->promote->moved_topics, .homes = &d->plan.homes};
    ox_seq_bind(s, &d->limits.op, "mirror.promotion.limits");
    limits_check_start(d->all, &d->limits, d->source);
    return OX_WAIT(s, checks_sync);
}

static ox_step checks_plan_fence(struct ox_seq *s)
{
    struct driver *d = driver_of(s);
    if (!d->promote->fence)
        return OX_GOTO(s, checks_compare_limits);
    ox_seq_bind(s, &d->fence.op, "mirror.promotion.acls");
    fence_start(&d->fence, FENCE_PLAN, d->source, &d->plan);
    return OX_WAIT(s, checks_compare_limits);
}

// The listing also opens the connections that the promotion will need while it holds the producers.
ox_step checks_start(struct ox_seq *s)
{
    struct driver *d = driver_of(s);
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    PROMOTING_EACH(&d->plan, t) {
        if (plan_is_fenced(t))
            return driver_fail(d, OX_E_CONFLICT,
                               "%s: the fence of an earlier promotion has yet to be removed at the source", t->name);
        t->fence = FENCE_NONE;
    }
    if (ox_source_new(d->all->server, &d->plan.config, d->plan.cluster_id, &d->source, &why))
        return driver_fail(d, OX_E_INVALID, "%s", ox_str_get(&why));
    return driver_list_ends(d, checks_plan_fence);
}
