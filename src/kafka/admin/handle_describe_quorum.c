// handle_describe_quorum.c - DescribeQuorum, which health scripts call. It fails while the metadata store is away.
//
// Brokers keep no metadata log, so its epoch and offsets are 0. Kafka's tool needs a leader among the voters: that is
// the broker that Metadata names as the controller, and the other live brokers are observers.
#include "kafka/admin/handlers.h"
#include "kafka/topics/leader.h"

#define METADATA_TOPIC "__cluster_metadata"

static void quorum_add_brokers(struct ox_kafka_request *r, struct oxk_describe_quorum_response_partition *out)
{
    struct ox_kafka_node node;
    out->leader_id = -1;
    for (size_t i = 0; ox_kafka_node_at(r->server, i, r->listener, &node); i++)
        if (node.id >= 0 && (out->leader_id < 0 || node.id < out->leader_id))
            out->leader_id = node.id;
    int64_t now_ms = (int64_t)ox_wall_ms(r->loop); // without a log, no live broker is behind
    struct oxk_describe_quorum_response_replica replica = {.last_fetch_timestamp = now_ms, .last_caught_up_timestamp = now_ms};
    for (size_t i = 0; ox_kafka_node_at(r->server, i, r->listener, &node); i++) {
        replica.replica_id = node.id;
        if (node.id >= 0 && node.id == out->leader_id)
            *OX_KAFKA_APPEND(&r->arena, out, current_voters) = replica;
        else if (node.id >= 0)
            *OX_KAFKA_APPEND(&r->arena, out, observers) = replica;
    }
}

static bool quorum_is_requested(const struct oxk_describe_quorum_request *request)
{
    return request->n_topics == 1 && strcmp(request->topics[0].topic_name, METADATA_TOPIC) == 0 &&
           request->topics[0].n_partitions == 1 && request->topics[0].partitions[0].partition_index == 0;
}

void kafka_handle_describe_quorum(struct ox_kafka_request *r)
{
    struct oxk_describe_quorum_response *response = r->response;
    const struct ox_shard *sh = r->server->shard;
    if (!quorum_is_requested(r->body)) {
        response->error_code = OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        response->error_message = "Ask for partition 0 of " METADATA_TOPIC ".";
    } else if (ox_owners_may_be_stale(&sh->owners) || sh->meta->session != OX_META_CONNECTED) {
        response->error_code = OX_KAFKA_BROKER_NOT_AVAILABLE; // clients would retry other errors, and hide the message
        response->error_message = "This broker does not reach the metadata store. See 'oxbowctl status'.";
    } else {
        struct oxk_describe_quorum_response_topic *topic = OX_KAFKA_ARRAY(&r->arena, response, topics, 1);
        topic->topic_name = METADATA_TOPIC;
        quorum_add_brokers(r, OX_KAFKA_ARRAY(&r->arena, topic, partitions, 1));
    }
    ox_kafka_reply(r);
}
