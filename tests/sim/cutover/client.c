// client.c - an application's pace, and its lookups of leaders and coordinators.
#include <string.h>

#include "cutover_int.h"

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

static void client_looked_up(struct kafka_client *lookup, int error)
{
    struct client *c = CONTAINER_OF(lookup, struct client, lookup);
    if (!lookup->call.response)
        return;
    if (c->lookup_role < PARTITIONS)
        client_learn_leaders(c, KAFKA_RESPONSE(lookup, metadata));
    else if (!error)
        c->routes[c->lookup_role] = client_broker_at(c, KAFKA_RESPONSE(lookup, find_coordinator)->host);
}

struct rig_broker *client_route(struct client *c, int role)
{
    if (c->routes[role] || ox_op_pending(&c->lookup.call.op))
        return c->routes[role];
    struct oxk_metadata_request_topic topics[] = {{.name = "a"}, {.name = "b"}};
    c->lookup_role = role;
    c->lookup.broker = (size_t)(client_any_broker(c) - c->run->rig->brokers);
    c->lookup.timeout_ns = c->kafka.timeout_ns;
    if (role < PARTITIONS)
        kafka_send(&c->lookup, OX_KAFKA_API_METADATA, 12,
                   &(struct oxk_metadata_request){.topics = topics, .n_topics = TOPICS});
    else
        kafka_find_coordinator(&c->lookup, role == ROLE_GROUP ? c->group : TRANSACTIONAL_ID, role != ROLE_GROUP);
    return NULL;
}

// ---- requests

static void client_answered(struct kafka_client *kafka, int error)
{
    struct client *c = CONTAINER_OF(kafka, struct client, kafka);
    if (error || c->call_role == ROLE_TRANSACTION)
        cutover_note(c->run, "%s: %s", ox_kafka_api_find((int)kafka->call.key)->name, ox_kafka_error_name(error));
    if (kafka_error_is_retriable(error) && c->call_role != ROLES)
        c->routes[c->call_role] = NULL;
    if (c->answered)
        c->answered(c, error);
}

struct kafka_client *client_at(struct client *c, const struct rig_broker *b)
{
    c->call_role = ROLES;
    c->kafka.broker = (size_t)(b - c->run->rig->brokers);
    return &c->kafka;
}

bool client_aim(struct client *c, int role)
{
    const struct rig_broker *b = role == ROLES ? client_any_broker(c) : client_route(c, role);
    if (b)
        client_at(c, b);
    c->call_role = role;
    return b != NULL;
}

static void client_back_off(struct client *c, int error)
{
    if (!kafka_error_is_retriable(error) || cutover_now(c->run) > c->asks_until_ns)
        rig_violation(c->run->rig, "a request for role %d fails with %s", c->call_role, ox_kafka_error_name(error));
    rig_run(c->run->rig, 50 * OX_MS);
}

bool client_must_ask(struct client *c, int role)
{
    struct rig *r = c->run->rig;
    if (!ox_op_pending(&c->kafka.call.op))
        c->asks_until_ns = cutover_now(c->run) + RIG_LIMIT_NS;
    else if (kafka_wait(&c->kafka))
        client_back_off(c, kafka_error(&c->kafka));
    else
        return false;
    while (!*r->violation && !client_aim(c, role))
        client_back_off(c, OX_KAFKA_LEADER_NOT_AVAILABLE);
    return !*r->violation;
}

static void client_pace(struct kafka_client *kafka)
{
    struct client *c = CONTAINER_OF(kafka, struct client, kafka);
    bool is_hurried = c->is_hurried || cutover_now(c->run) < c->run->hurried_until_ns;
    ox_timer_start(&kafka->pause, OX_MS + client_roll(c, (is_hurried ? 12 : 150) * OX_MS));
    if (!ox_op_pending(&kafka->call.op))
        c->act(c);
}

void client_open(struct client *c, struct cutover *run)
{
    c->run = run;
    c->kafka = (struct kafka_client){
        .act = c->act ? client_pace : NULL, .answered = client_answered, .separates_produce = true, .sends_timeout = true};
    c->lookup = (struct kafka_client){.answered = client_looked_up, .parent = &c->kafka};
    kafka_open(&c->kafka, run->rig, run->request_timeout_ns);
    kafka_open(&c->lookup, run->rig, run->request_timeout_ns);
}

void client_close(struct client *c)
{
    kafka_close(&c->kafka);
    kafka_close(&c->lookup);
}
