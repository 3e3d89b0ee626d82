// incarnations.c - one Metadata call to a group's coordinator.
#include "kafka/mirror/relay/incarnations.h"

#include <string.h>

void incarnations_want(struct incarnations *all, struct ox_arena *arena, const char *topic)
{
    OX_KAFKA_APPEND(arena, &all->request, topics)->name = topic;
}

void incarnations_ask(struct ox_mirrors *m, struct incarnations *all, const char *mirror, const char *group)
{
    struct routed_call *routed = &all->routed;
    routed->mirror = mirror;
    routed->key = group;
    routed->call = (struct ox_source_call){.key = OX_KAFKA_API_METADATA, .version_min = 4, .version_max = 12};
    routed->request = &all->request;
    if (all->request.n_topics)
        route_call(m, routed);
    else
        ox_op_complete(&routed->op, OX_OK);
}

enum incarnation incarnations_compare(const struct incarnations *all, const struct plan *plan, const char *topic,
                                      struct ox_kafka_uuid id)
{
    const struct oxk_metadata_response *response = all->routed.call.call.response;
    const struct planned_topic *planned = plan ? plan_find(plan, topic) : NULL;
    for (size_t i = 0; response && i < response->n_topics; i++) {
        const struct oxk_metadata_response_topic *t = &response->topics[i];
        if (t->error_code || !t->name || strcmp(t->name, topic) != 0)
            continue;
        if (ox_kafka_uuid_is_zero(t->topic_id) || (planned && !planned->shares_id))
            return INCARNATION_UNTOLD;
        return ox_kafka_uuid_equal(t->topic_id, id) ? INCARNATION_SAME : INCARNATION_OTHER;
    }
    return INCARNATION_ABSENT;
}

struct ox_kafka_uuid incarnations_local_id(const struct plan *plan, const char *topic, struct ox_kafka_uuid id)
{
    const struct planned_topic *planned = plan ? plan_find(plan, topic) : NULL;
    return planned && !planned->shares_id ? planned->id : id;
}

struct ox_kafka_uuid incarnations_source_id(const struct incarnations *all, const char *topic, struct ox_kafka_uuid id)
{
    const struct oxk_metadata_response *response = all->routed.call.call.response;
    for (size_t i = 0; response && i < response->n_topics; i++) {
        const struct oxk_metadata_response_topic *t = &response->topics[i];
        if (t->name && strcmp(t->name, topic) == 0 && !ox_kafka_uuid_is_zero(t->topic_id))
            return t->topic_id;
    }
    return id;
}

void incarnations_fini(struct incarnations *all)
{
    ox_kafka_call_fini(&all->routed.call.call);
    *all = (struct incarnations){0};
}
