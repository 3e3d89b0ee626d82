// client.c - connections, metadata and coordinator lookups, as in Kafka's clients.
#include <string.h>

#include "cutover_int.h"

#define JOIN_TIMEOUT_NS (15 * OX_SEC)

bool error_is_retriable(int error)
{
    switch (error) {
    case OX_KAFKA_NETWORK_EXCEPTION:
    case OX_KAFKA_REQUEST_TIMED_OUT:
    case OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION:
    case OX_KAFKA_LEADER_NOT_AVAILABLE:
    case OX_KAFKA_NOT_LEADER_OR_FOLLOWER:
    case OX_KAFKA_NOT_ENOUGH_REPLICAS:
    case OX_KAFKA_NOT_ENOUGH_REPLICAS_AFTER_APPEND:
    case OX_KAFKA_KAFKA_STORAGE_ERROR:
    case OX_KAFKA_NOT_COORDINATOR:
    case OX_KAFKA_COORDINATOR_NOT_AVAILABLE:
    case OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS:
    case OX_KAFKA_CONCURRENT_TRANSACTIONS:
    case OX_KAFKA_UNSTABLE_OFFSET_COMMIT: return true;
    default: return false;
    }
}

#define RESPONSE(api) ((const struct oxk_##api##_response *)call->response)

// Every request of client_call is about one partition, or gets the same answer for all.
int call_error(const struct ox_kafka_call *call)
{
    if (call->op.err)
        return OX_KAFKA_NETWORK_EXCEPTION;
    switch ((int)call->key) {
    case OX_KAFKA_API_CREATE_TOPICS: return RESPONSE(create_topics)->topics->error_code;
    case OX_KAFKA_API_DELETE_TOPICS: return RESPONSE(delete_topics)->responses->error_code;
    case OX_KAFKA_API_CREATE_PARTITIONS: return RESPONSE(create_partitions)->results->error_code;
    case OX_KAFKA_API_INCREMENTAL_ALTER_CONFIGS: return RESPONSE(incremental_alter_configs)->responses->error_code;
    case OX_KAFKA_API_DESCRIBE_CONFIGS: return RESPONSE(describe_configs)->results->error_code;
    case OX_KAFKA_API_METADATA: return RESPONSE(metadata)->topics->error_code;
    case OX_KAFKA_API_PRODUCE: return RESPONSE(produce)->responses->partition_responses->error_code;
    case OX_KAFKA_API_FETCH: return RESPONSE(fetch)->responses->partitions->error_code;
    case OX_KAFKA_API_INIT_PRODUCER_ID: return RESPONSE(init_producer_id)->error_code;
    case OX_KAFKA_API_ADD_PARTITIONS_TO_TXN:
        return RESPONSE(add_partitions_to_txn)->results_by_topic_v3_and_below->results_by_partition->partition_error_code;
    case OX_KAFKA_API_ADD_OFFSETS_TO_TXN: return RESPONSE(add_offsets_to_txn)->error_code;
    case OX_KAFKA_API_TXN_OFFSET_COMMIT: return RESPONSE(txn_offset_commit)->topics->partitions->error_code;
    case OX_KAFKA_API_END_TXN: return RESPONSE(end_txn)->error_code;
    case OX_KAFKA_API_JOIN_GROUP: return RESPONSE(join_group)->error_code;
    case OX_KAFKA_API_SYNC_GROUP: return RESPONSE(sync_group)->error_code;
    case OX_KAFKA_API_LEAVE_GROUP: return RESPONSE(leave_group)->error_code;
    case OX_KAFKA_API_HEARTBEAT: return RESPONSE(heartbeat)->error_code;
    case OX_KAFKA_API_OFFSET_COMMIT: return RESPONSE(offset_commit)->topics->partitions->error_code;
    default:
        OX_ASSERT(call->key == OX_KAFKA_API_OFFSET_FETCH);
        return RESPONSE(offset_fetch)->error_code ? RESPONSE(offset_fetch)->error_code
                                                  : RESPONSE(offset_fetch)->topics->partitions->error_code;
    }
}

void client_send(struct client *c, const struct rig_broker *b, struct ox_kafka_call *call, enum ox_kafka_api_key key,
                 int version, const void *request)
{
    struct rig *r = c->run->rig;
    struct ox_kafka_client **connection = &c->connections[b - r->brokers][key != OX_KAFKA_API_PRODUCE];
    if (!*connection)
        *connection = ox_kafka_client_new(ox_sim_net(r->outside), ox_sim_node_name(b->node), 9092, "sim");
    call->key = key;
    call->version = (int16_t)version;
    call->timeout_ns = key == OX_KAFKA_API_JOIN_GROUP ? JOIN_TIMEOUT_NS : c->timeout_ns;
    ox_kafka_call(*connection, call, request);
}

// ---- routes

uint32_t client_roll(struct client *c, size_t n)
{
    return (uint32_t)ox_random_below(c->random ? c->random : &c->run->rig->random, n);
}

struct rig_broker *client_any_broker(struct client *c)
{
    struct rig *r = c->run->rig;
    return c->direct ? c->run->source : &r->brokers[client_roll(c, r->count)];
}

static struct rig_broker *client_broker_at(struct client *c, const char *host)
{
    struct rig *r = c->run->rig;
    for (struct rig_broker *b = r->brokers; b < r->brokers + r->count; b++)
        if (strcmp(ox_sim_node_name(b->node), host) == 0)
            return b;
    if (!c->direct)
        rig_violation(r, "a client is sent to %s, which is not in the cluster", host);
    return c->run->source;
}

struct rig_broker *client_find_leader(struct client *c, const struct oxk_metadata_response *m,
                                      const struct oxk_metadata_response_partition *p)
{
    for (const struct oxk_metadata_response_broker *b = m->brokers; b < m->brokers + m->n_brokers; b++)
        if (b->node_id == p->leader_id)
            return client_broker_at(c, b->host);
    return NULL;
}

static void client_learn_leaders(struct client *c, const struct oxk_metadata_response *m)
{
    for (const struct oxk_metadata_response_topic *t = m->topics; t < m->topics + m->n_topics; t++)
        for (const struct oxk_metadata_response_partition *p = t->partitions; p < t->partitions + t->n_partitions; p++)
            if (client_find_leader(c, m, p))
                c->routes[(*t->name - 'a') * TOPIC_PARTITIONS + p->partition_index] = client_find_leader(c, m, p);
}

static void client_looked_up(struct ox_op *op)
{
    struct client *c = CONTAINER_OF(op, struct client, lookup.op);
    const struct oxk_find_coordinator_response *found = c->lookup.response;
    if (!op->err && c->lookup_role < PARTITIONS)
        client_learn_leaders(c, c->lookup.response);
    else if (!op->err && !found->error_code)
        c->routes[c->lookup_role] = client_broker_at(c, found->host);
}

struct rig_broker *client_route(struct client *c, int role)
{
    if (c->routes[role] || ox_op_pending(&c->lookup.op))
        return c->routes[role];
    struct oxk_metadata_request_topic topics[] = {{.name = "a"}, {.name = "b"}};
    struct oxk_find_coordinator_request find = {.key = role == ROLE_GROUP ? c->group : TRANSACTIONAL_ID,
                                                .key_type = (int8_t)(role != ROLE_GROUP)};
    c->lookup_role = role;
    if (role < PARTITIONS)
        client_send(c, client_any_broker(c), &c->lookup, OX_KAFKA_API_METADATA, 12,
                    &(struct oxk_metadata_request){.topics = topics, .n_topics = TOPICS});
    else
        client_send(c, client_any_broker(c), &c->lookup, OX_KAFKA_API_FIND_COORDINATOR, 3, &find);
    return NULL;
}

// ---- calls

static void client_called(struct ox_op *op)
{
    struct client *c = CONTAINER_OF(op, struct client, call.op);
    int error = call_error(&c->call);
    if (c->closed)
        return;
    if (error || c->call_role == ROLE_TRANSACTION)
        cutover_note(c->run, "%s: %s", ox_kafka_api_find((int)c->call.key)->name, ox_kafka_error_name(error));
    if (error_is_retriable(error) && c->call_role != ROLES)
        c->routes[c->call_role] = NULL;
    if (c->answered)
        c->answered(c, error);
}

bool client_call(struct client *c, int role, enum ox_kafka_api_key key, int version, const void *request)
{
    const struct rig_broker *b = role == ROLES ? client_any_broker(c) : client_route(c, role);
    c->call_role = role;
    if (b)
        client_send(c, b, &c->call, key, version, request);
    return b != NULL;
}

void client_call_at(struct client *c, const struct rig_broker *b, enum ox_kafka_api_key key, int version, const void *request)
{
    c->call_role = ROLES;
    client_send(c, b, &c->call, key, version, request);
}

const void *client_ask(struct client *c, int role, enum ox_kafka_api_key key, int version, const void *request)
{
    struct rig *r = c->run->rig;
    int error = OX_KAFKA_LEADER_NOT_AVAILABLE;
    for (uint64_t end_ns = cutover_now(c->run) + RIG_LIMIT_NS; !*r->violation; rig_run(r, 50 * OX_MS)) {
        if (client_call(c, role, key, version, request) && rig_wait(r, &c->call.op) == OX_OK &&
            !(error = call_error(&c->call)))
            return c->call.response;
        if (!error_is_retriable(error) || cutover_now(c->run) > end_ns)
            rig_violation(r, "%s fails with %s", ox_kafka_api_find((int)key)->name, ox_kafka_error_name(error));
    }
    return NULL;
}

static void client_pace(struct ox_timer *timer)
{
    struct client *c = CONTAINER_OF(timer, struct client, pace);
    bool is_hurried = c->is_hurried || cutover_now(c->run) < c->run->hurried_until_ns;
    ox_timer_start(timer, OX_MS + client_roll(c, (is_hurried ? 12 : 150) * OX_MS));
    if (!ox_op_pending(&c->call.op))
        c->act(c);
}

void client_open(struct client *c, struct cutover *run)
{
    struct ox_loop *loop = ox_sim_loop(run->rig->outside);
    c->run = run;
    c->timeout_ns = run->request_timeout_ns;
    ox_op_init(&c->call.op, loop, client_called, "client.call");
    ox_op_init(&c->lookup.op, loop, client_looked_up, "client.lookup");
    ox_timer_init(&c->pace, loop, client_pace);
    if (c->act)
        ox_timer_start(&c->pace, 0);
}

void client_close(struct client *c)
{
    if (!c->run || c->closed)
        return;
    c->closed = true;
    ox_timer_stop(&c->pace);
    for (size_t i = 0; i < 2 * RIG_BROKERS_MAX; i++) {
        struct ox_op op;
        if (!c->connections[i / 2][i % 2])
            continue;
        ox_op_init(&op, c->pace.loop, ox_sim_done, "client.close");
        ox_kafka_client_close(c->connections[i / 2][i % 2], &op);
        ox_sim_wait(c->run->rig->sim, &op);
    }
    ox_kafka_call_fini(&c->call);
    ox_kafka_call_fini(&c->lookup);
}
