// link.c - the homes of groups and transactional ids across all plans.
#include "kafka/mirror/state/link.h"

#include "kafka/topics/catalog.h"

struct home link_find_group(const struct ox_mirrors *m, const char *group)
{
    OX_MAP_EACH_OF(&m->mirrors, struct mirror, node, mirror) {
        struct relayed *entry = relayed_find(&mirror->plan.homes.groups, group);
        if (entry)
            return (struct home){mirror, entry};
    }
    return (struct home){0};
}

struct home link_find_pattern(const struct ox_mirrors *m, const char *id)
{
    OX_MAP_EACH_OF(&m->mirrors, struct mirror, node, mirror) {
        struct relayed *entry = homes_match(&mirror->plan.homes, id);
        if (entry)
            return (struct home){mirror, entry};
    }
    return (struct home){0};
}

// Either of the plan and the catalog may be the first to show a promotion.
bool link_topic_is_here(const struct ox_mirrors *m, const struct plan *plan, const char *topic)
{
    const struct planned_topic *planned = plan ? plan_find(plan, topic) : NULL;
    const struct ox_kafka_topic *local = ox_kafka_topic_find(m->server, topic);
    return (planned && planned->phase >= PHASE_RELEASED) || (local && !local->mirror.read_only);
}

enum link_state link_check(const struct plan *plan, const struct link *l)
{
    const struct relayed *group = l->group ? relayed_find(&plan->homes.groups, l->group) : NULL;
    const struct relayed *pattern = l->pattern ? relayed_find_active(&plan->homes.patterns, l->pattern) : NULL;
    const struct relayed *user = l->group ? group : pattern;
    bool missing = !user || (l->group && l->pattern && !(pattern && notes_last(&pattern->groups, l->group)));
    bool blocked = (group && (group->promoting || group->promoted)) || (l->pattern && (!pattern || pattern->promoting));
    OX_MAP_EACH_OF(&l->topics, const struct note, node, used) {
        const struct planned_topic *t = plan_find(plan, used->name);
        missing |= !user || !notes_last(&user->topics, used->name);
        blocked |= t && t->state == TOPIC_PROMOTING;
    }
    return !missing ? LINK_RECORDED : blocked ? LINK_BLOCKED : LINK_MISSING;
}

static enum ox_err link_edit(struct registry_update *u, struct plan *plan)
{
    const struct link *l = CONTAINER_OF(u, struct link, update);
    enum link_state state = link_check(plan, l);
    if (state != LINK_MISSING)
        return state == LINK_BLOCKED ? OX_E_BUSY : OX_OK;
    if (l->group && relayed_count_active(&plan->homes.groups) >= LINK_GROUPS_MAX &&
        !relayed_find(&plan->homes.groups, l->group))
        return OX_E_TOO_BIG;
    struct relayed *pattern = l->pattern ? relayed_find(&plan->homes.patterns, l->pattern) : NULL;
    struct relayed *user = l->group ? homes_add_group(&plan->homes, l->group) : pattern;
    if (l->group && pattern)
        notes_add(&pattern->groups, l->group, "");
    OX_MAP_EACH_OF(&l->topics, const struct note, node, used)
        notes_add(&user->topics, used->name, "");
    return OX_OK;
}

void link_record(struct mirror *mirror, struct link *l)
{
    l->update = (struct registry_update){.op = l->update.op, .name = mirror->name, .edit = link_edit};
    registry_update(mirror->all, &l->update);
}

void link_warn_split(const struct mirror *mirror, const char *id, bool id_is_here, const char *subject)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str names = {0};
    ox_log_quote(&names, id);
    ox_str_adds(&names, " uses=");
    ox_log_quote(&names, subject);
    ox_warn(mirror->all->log, "mirror.transaction.split", "mirror=%s id=%s reason=" OX_LOG_Q, mirror->name, names.data,
            id_is_here ? "the id is at home here, and what it uses at the source. Name the id in `oxbowctl mirrors "
                         "forward --transactional-ids` and restart its producer, or promote the topics"
                       : "the id is at home at the source, and what it uses is not. Forward all topics of the "
                         "application and do not exclude its group, or promote the rest");
}
