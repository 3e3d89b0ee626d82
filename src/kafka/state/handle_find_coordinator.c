// handle_find_coordinator.c - FindCoordinator. A key's coordinator is the owner of its state log.
#include "broker/catalog/partitions.h"
#include "kafka/security/permit.h"
#include "kafka/server/each.h"
#include "kafka/state/coordinator.h"
#include "kafka/topics/leader.h"

#define SHARE_KEY_TYPE 2

// Every broker answers ReadShareGroupState, so the keys of share partitions are only spread like those of groups.
static const char *const key_type_topics[] = {OX_KAFKA_OFFSETS_TOPIC, OX_KAFKA_TRANSACTIONS_TOPIC, OX_KAFKA_OFFSETS_TOPIC};

struct finding {
    struct ox_kafka_each each;
    struct ox_owner_lookup lookup;
    struct ox_partitions_create create;
};

static ox_step finding_answer(struct finding *f, struct ox_kafka_node node, enum ox_kafka_error error, const char *message)
{
    struct oxk_find_coordinator_response *response = f->each.r->response;
    struct oxk_find_coordinator_response_coordinator *result = &response->coordinators[f->each.at];
    response->error_code = result->error_code = error;
    response->error_message = result->error_message = message;
    response->node_id = result->node_id = node.id;
    response->host = result->host = ox_kafka_node_host(f->each.r, &node);
    response->port = result->port = node.port;
    return OX_FINISH(&f->each.seq, OX_OK);
}

static ox_step finding_refuse(struct finding *f, enum ox_kafka_error error, const char *message)
{
    return finding_answer(f, (struct ox_kafka_node){.id = -1, .port = -1}, error, message);
}

static ox_step finding_found(struct ox_seq *s)
{
    struct finding *f = ox_kafka_each_state(s);
    if (s->err)
        return finding_refuse(f, OX_KAFKA_COORDINATOR_NOT_AVAILABLE, ox_err_text(s->err));
    const struct ox_kafka_request *r = f->each.r;
    struct ox_kafka_node node = ox_kafka_node_find(r->server, ox_kafka_leader_of(&f->lookup.owner).node.id, r->listener);
    ox_owner_lookup_fini(&f->lookup);
    if (node.id < 0)
        return finding_refuse(f, OX_KAFKA_COORDINATOR_NOT_AVAILABLE,
                              ox_kafka_printf(f->each.r, "The coordinating broker has no listener named %s.", r->listener));
    return finding_answer(f, node, OX_KAFKA_NONE, NULL);
}

static ox_step finding_look_up(struct ox_seq *s)
{
    struct finding *f = ox_kafka_each_state(s);
    struct ox_kafka_request *r = f->each.r;
    const struct oxk_find_coordinator_request *request = r->body;
    struct oxk_find_coordinator_response *response = r->response;
    const char *key = r->version >= 4 ? request->coordinator_keys[f->each.at] : request->key;
    response->coordinators[f->each.at].key = key;
    if (request->key_type < 0 || request->key_type > SHARE_KEY_TYPE ||
        (request->key_type == SHARE_KEY_TYPE && r->version < 6))
        return finding_refuse(f, OX_KAFKA_INVALID_REQUEST,
                              "The key type must be 0 (group), 1 (transaction) or, from version 6, 2 (share).");
    int16_t refusal = request->key_type == SHARE_KEY_TYPE
                          ? ox_kafka_permit(r, OX_ACL_CLUSTER, NULL)
                          : ox_kafka_permit(r, request->key_type ? OX_ACL_TRANSACTIONAL_ID : OX_ACL_GROUP, key);
    if (refusal)
        return finding_refuse(f, refusal, NULL);
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name base;
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name;
    ox_kafka_name_to_broker(&base, key_type_topics[request->key_type]);
    ox_partition_name(&name, &base, (uint32_t)ox_state_partition(key));
    if (!f->create.partitions && !ox_kafka_topic_find(r->server, base.local)) {
        // Clients expect the topic to exist afterwards. If this fails, the coordinator tries again and reports it.
        f->create = (struct ox_partitions_create){.partitions = OX_STATE_PARTITIONS, .by_broker = true};
        ox_seq_bind(s, &f->create.op, "kafka.coordinator.create");
        ox_partitions_create(r->server->shard, &f->create, &base);
        return OX_WAIT(s, finding_look_up);
    }
    ox_seq_bind(s, &f->lookup.op, "kafka.coordinator.owner");
    ox_owner_lookup(&r->server->shard->owners, &f->lookup, &name);
    return OX_WAIT(s, finding_found);
}

static void handle_find_coordinator(struct ox_kafka_request *r)
{
    const struct oxk_find_coordinator_request *request = r->body;
    struct oxk_find_coordinator_response *response = r->response;
    OX_KAFKA_ARRAY(&r->arena, response, coordinators, r->version >= 4 ? request->n_coordinator_keys : 1);
    ox_kafka_each(r, sizeof(struct finding), response->n_coordinators, finding_look_up);
}

static const struct ox_kafka_handler handler = {OX_KAFKA_API_FIND_COORDINATOR, handle_find_coordinator, OX_KAFKA_LOOKUPS};

const struct ox_kafka_service ox_kafka_coordinator_service = {.handlers = &handler, .n_handlers = 1};
