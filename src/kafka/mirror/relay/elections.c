// elections.c - keeps a group that only elects a leader from having members on both clusters.
//
// The groups of schema registries and of Kafka Connect name no topic, so they are not relayed. Two leaders would assign
// the same schema id twice, or run each connector twice. The first member here therefore waits for the last one there.
#include <string.h>

#include "kafka/mirror/relay/request.h"

static bool mirror_may_have(const struct mirror *mirror, const char *group)
{
    return mirror->plan.forwards && plan_filters_group(&mirror->plan.filters, group);
}

// The mirrors are asked in the order of their names.
static const struct mirror *election_next_mirror(const struct relay *v)
{
    const struct mirror *next = NULL;
    OX_MAP_EACH_OF(&v->all->mirrors, const struct mirror, node, mirror)
        if (mirror_may_have(mirror, v->group->group_id) && (!v->routed.mirror || strcmp(mirror->name, v->routed.mirror) > 0) &&
            (!next || strcmp(mirror->name, next->name) < 0))
            next = mirror;
    return next;
}

static ox_step election_defer(struct relay *v, const char *why)
{
    relay_warn(v, ox_kafka_printf(v->r,
                                  "it elects a leader, so its members here wait until it has none at the source, %s. "
                                  "If these are different applications, list the group in " OX_MIRROR_GROUPS_EXCLUDE,
                                  why));
    v->local = false;
    return relay_fail(v, OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
}

static ox_step election_judge(struct ox_seq *s)
{
    struct relay *v = relay_of(s);
    const struct oxk_describe_groups_response *response = v->routed.call.call.response;
    if (s->err || response->n_groups != 1)
        return election_defer(v, "which does not answer");
    int16_t error = response->groups->error_code;
    route_note_error(&v->routed, error);
    if (error)
        return election_defer(v, ox_kafka_printf(v->r, "which answers %s", ox_kafka_error_name(error)));
    if (response->groups->n_members > 0)
        return election_defer(v, "where it still has some");
    return relay_check_election(s);
}

ox_step relay_check_election(struct ox_seq *s)
{
    struct relay *v = relay_of(s);
    const struct mirror *mirror = v->elects && !v->used_here ? election_next_mirror(v) : NULL;
    if (!mirror)
        return OX_FINISH(s, OX_OK);
    struct oxk_describe_groups_request *request = ox_kafka_alloc(v->r, 1, sizeof *request);
    *request = (struct oxk_describe_groups_request){.groups = &v->group->group_id, .n_groups = 1};
    ox_kafka_call_fini(&v->routed.call.call);
    v->routed = (struct routed_call){
        .mirror = ox_kafka_strdup(v->r, mirror->name),
        .key = v->group->group_id,
        .call = {.key = OX_KAFKA_API_DESCRIBE_GROUPS, .version_max = 5}, // later versions refuse an unknown group
        .request = request,
    };
    ox_seq_bind(s, &v->routed.op, "mirror.relay.election");
    route_call(v->all, &v->routed);
    return OX_WAIT(s, election_judge);
}
