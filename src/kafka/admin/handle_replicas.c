// handle_replicas.c - the replicas that clients see, leader elections and reassignments. Brokers hold no data, and the
// leader is always the first replica, so there is never anything to elect or to copy.
#include <stdlib.h>

#include "base/sets/search.h"
#include "kafka/admin/handlers.h"
#include "kafka/topics/leader.h"

struct replica {
    int32_t id;
    const char *rack;           // or empty
    const struct replica *next; // in the ring of that rack's brokers
};

static int id_compare(const void *left, const void *right)
{
    int32_t a = ((const struct replica *)left)->id, b = ((const struct replica *)right)->id;
    return (a > b) - (a < b);
}

struct replicas kafka_admin_replicas(struct ox_kafka_request *r, const struct ox_kafka_topic *topic)
{
    struct replicas all = {.count = (size_t)ox_kafka_replica_count(r->server, topic)};
    struct ox_kafka_node node;
    for (size_t i = 0; all.count > 1 && ox_kafka_node_at(r->server, i, r->listener, &node); i++)
        if (node.id >= 0)
            *OX_KAFKA_APPEND(&r->arena, &all, brokers) =
                (struct replica){.id = node.id, .rack = *node.rack ? ox_kafka_node_rack(r, &node) : ""};
    if (all.n_brokers)
        qsort(all.brokers, all.n_brokers, sizeof *all.brokers, id_compare);
    for (size_t i = 0; i < all.n_brokers; i++) {
        size_t next = (i + 1) % all.n_brokers;
        while (strcmp(all.brokers[next].rack, all.brokers[i].rack) != 0)
            next = (next + 1) % all.n_brokers;
        all.brokers[i].next = &all.brokers[next];
    }
    return all;
}

int32_t kafka_admin_replica_at(const struct replicas *all, int32_t leader, size_t index)
{
    if (!all->n_brokers || (index == 0 && leader >= 0))
        return leader;
    size_t next = OX_LOWER_BOUND(i, all->n_brokers, all->brokers[i].id <= leader);
    if (next == 0 || all->brokers[next - 1].id != leader)
        return all->brokers[(next + index - (leader >= 0)) % all->n_brokers].id;
    const struct replica *replica = &all->brokers[next - 1];
    while (index-- > 0)
        replica = replica->next;
    return replica->id;
}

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

static struct verdict reassignment_verdict(struct ox_kafka_request *r, const char *name,
                                           const struct oxk_alter_partition_reassignments_request_partition *wanted)
{
    const struct ox_kafka_topic *topic = ox_kafka_topic_find(r->server, name);
    if (!ox_kafka_topic_has(topic, wanted->partition_index))
        return (struct verdict){OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION, NULL};
    if (!wanted->replicas)
        return (struct verdict){OX_KAFKA_NO_REASSIGNMENT_IN_PROGRESS, NULL};
    int32_t leader = ox_kafka_leader_check(r->server, topic, wanted->partition_index).node.id;
    struct replicas all = kafka_admin_replicas(r, topic);
    bool same = leader >= 0 && wanted->n_replicas == all.count;
    for (size_t i = 0; same && i < all.count; i++)
        same = wanted->replicas[i] == kafka_admin_replica_at(&all, leader, i);
    if (same)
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
            struct verdict verdict = reassignment_verdict(r, wanted->name, &wanted->partitions[j]);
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
