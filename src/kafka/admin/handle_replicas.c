// handle_replicas.c - leader elections and reassignments. A partition's only replica is its leader, so there is never
// anything to elect or to copy.
#include "kafka/admin/handlers.h"
#include "kafka/topics/leader.h"

void kafka_handle_elect_leaders(struct ox_kafka_request *r)
{
    const struct oxk_elect_leaders_request *request = r->body;
    struct oxk_elect_leaders_response *response = r->response;
    for (size_t i = 0; i < request->n_topic_partitions; i++) {
        const struct oxk_elect_leaders_request_topic *wanted = &request->topic_partitions[i];
        const struct ox_kafka_topic *topic = ox_kafka_topic_find(r->server, wanted->topic);
        struct oxk_elect_leaders_response_topic *result = OX_KAFKA_APPEND(&r->arena, response, replica_election_results);
        result->topic = wanted->topic;
        OX_KAFKA_ARRAY(&r->arena, result, partition_result, wanted->n_partitions);
        for (size_t j = 0; j < wanted->n_partitions; j++) {
            bool exists = ox_kafka_topic_has(topic, wanted->partitions[j]);
            result->partition_result[j] = (struct oxk_elect_leaders_response_partition){
                wanted->partitions[j], exists ? OX_KAFKA_ELECTION_NOT_NEEDED : OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION, NULL};
        }
    }
    ox_kafka_reply(r);
}

static struct verdict reassignment_verdict(const struct ox_kafka *k, const char *name,
                                           const struct oxk_alter_partition_reassignments_request_partition *wanted)
{
    const struct ox_kafka_topic *topic = ox_kafka_topic_find(k, name);
    if (!ox_kafka_topic_has(topic, wanted->partition_index))
        return (struct verdict){OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION, NULL};
    if (!wanted->replicas)
        return (struct verdict){OX_KAFKA_NO_REASSIGNMENT_IN_PROGRESS, NULL};
    int32_t leader = ox_kafka_leader_check(k, topic, wanted->partition_index).node.id;
    if (leader >= 0 && wanted->n_replicas == 1 && wanted->replicas[0] == leader)
        return (struct verdict){OX_KAFKA_NONE, NULL};
    return (struct verdict){OX_KAFKA_INVALID_REPLICA_ASSIGNMENT,
                            "Oxbow's brokers hold no replicas. To change a leader, transfer its bundle with oxbowctl."};
}

void kafka_handle_alter_partition_reassignments(struct ox_kafka_request *r)
{
    const struct oxk_alter_partition_reassignments_request *request = r->body;
    struct oxk_alter_partition_reassignments_response *response = r->response;
    response->allow_replication_factor_change = request->allow_replication_factor_change;
    response->error_message = NULL;
    for (size_t i = 0; i < request->n_topics; i++) {
        const struct oxk_alter_partition_reassignments_request_topic *wanted = &request->topics[i];
        struct oxk_alter_partition_reassignments_response_topic *result = OX_KAFKA_APPEND(&r->arena, response, responses);
        result->name = wanted->name;
        OX_KAFKA_ARRAY(&r->arena, result, partitions, wanted->n_partitions);
        for (size_t j = 0; j < wanted->n_partitions; j++) {
            struct verdict verdict = reassignment_verdict(r->server, wanted->name, &wanted->partitions[j]);
            result->partitions[j] = (struct oxk_alter_partition_reassignments_response_partition){
                wanted->partitions[j].partition_index, verdict.code, verdict.message};
        }
    }
    ox_kafka_reply(r);
}

void kafka_handle_list_partition_reassignments(struct ox_kafka_request *r)
{
    struct oxk_list_partition_reassignments_response *response = r->response;
    response->error_message = NULL;
    ox_kafka_reply(r);
}
