// tenant.c - an application that creates, changes, uses and deletes LIVING_TOPIC through one cluster, and notes each
// request as an event for the model.
#include <stdio.h>
#include <string.h>

#include "cutover_int.h"

#define CONFIG "retention.ms"
#define CONFIG_BASE 1000000000 // above the default; the event's serial is added to it
#define RESOURCE_TOPIC 2
#define PAUSE_NS OX_SEC // after a change of unknown outcome, each of which makes the model's search longer

static uint32_t tenant_roll(struct tenant *t, size_t n)
{
    return client_roll(&t->client, n);
}

// ---- requests

static void send_create(struct tenant *t, struct event *e, const char *value)
{
    struct oxk_create_topics_request_config config = {CONFIG, value};
    struct oxk_create_topics_request_topic topic = {LIVING_TOPIC, 0, 1, .configs = &config, .n_configs = 1};
    topic.num_partitions = e->partitions = 1 + (int)tenant_roll(t, 2);
    e->seen = e->serial;
    kafka_create(&t->client.kafka, &topic, 1);
}

static void send_delete(struct kafka_client *c)
{
    struct oxk_delete_topics_request_topic topic = {.name = LIVING_TOPIC};
    kafka_send(c, OX_KAFKA_API_DELETE_TOPICS, 6,
               &(struct oxk_delete_topics_request){&topic, 1, .timeout_ms = KAFKA_TIMEOUT_MS});
}

static void send_grow(struct tenant *t, struct event *e)
{
    e->partitions = OX_MIN(OX_MAX(t->partitions, 1) + 1, MODEL_PARTITIONS_MAX);
    struct oxk_create_partitions_request_topic topic = {.name = LIVING_TOPIC, .count = e->partitions};
    kafka_send(&t->client.kafka, OX_KAFKA_API_CREATE_PARTITIONS, 3,
               &(struct oxk_create_partitions_request){&topic, 1, KAFKA_TIMEOUT_MS, false});
}

static void send_configure(struct kafka_client *c, const char *value)
{
    struct oxk_incremental_alter_configs_request_config config = {CONFIG, 0, value};
    struct oxk_incremental_alter_configs_request_resource resource = {RESOURCE_TOPIC, LIVING_TOPIC, &config, 1};
    kafka_send(c, OX_KAFKA_API_INCREMENTAL_ALTER_CONFIGS, 1,
               &(struct oxk_incremental_alter_configs_request){&resource, 1, false});
}

// It is never repeated, so it needs no sequence number.
static void send_produce(struct kafka_client *c, const struct event *e)
{
    kafka_produce(
        c, NULL,
        &(struct kafka_batch){LIVING_TOPIC, e->partitions, .values = {(const uint8_t *)&e->serial, sizeof e->serial}}, 1);
}

static void send_describe(struct kafka_client *c)
{
    struct oxk_describe_configs_request_resource resource = {RESOURCE_TOPIC, LIVING_TOPIC, (const char *[]){CONFIG}, 1};
    kafka_send(c, OX_KAFKA_API_DESCRIBE_CONFIGS, 4,
               &(struct oxk_describe_configs_request){.resources = &resource, .n_resources = 1});
}

// A commit's metadata tells the commits apart, because the mirror may lower an offset to the end of its copy.
struct event *tenant_send(struct tenant *t, struct rig_broker *b, enum event_kind kind)
{
    struct event *e = t->event = life_add_event(t->client.run, kind, t->client.direct);
    char value[16];
    snprintf(value, sizeof value, "%d", CONFIG_BASE + e->serial);
    if (kind == EVENT_PRODUCE) {
        e->partitions = (int)tenant_roll(t, (size_t)t->partitions);
        b = t->leaders[e->partitions] ? t->leaders[e->partitions] : b;
    }
    t->broker = b;
    struct kafka_client *c = client_at(&t->client, b);
    struct kafka_offset offset = {LIVING_GROUP, LIVING_TOPIC, 0, e->serial, value};
    switch ((int)kind) {
    case EVENT_CREATE: send_create(t, e, value); break;
    case EVENT_DELETE: send_delete(c); break;
    case EVENT_GROW: send_grow(t, e); break;
    case EVENT_CONFIGURE: send_configure(c, value); break;
    case EVENT_PRODUCE: send_produce(c, e); break;
    case EVENT_COMMIT: kafka_commit_offset(c, offset, t->member.generation, t->member.id); break;
    case EVENT_DESCRIBE: send_describe(c); break;
    case EVENT_RESUME: kafka_fetch_offset(c, offset, false); break;
    default: kafka_describe(c, 12, LIVING_TOPIC, false);
    }
    return e;
}

// The answer does not tell whether this request has created the topic.
static void tenant_create_by_use(struct tenant *t, struct rig_broker *b)
{
    life_add_event(t->client.run, EVENT_CREATE, t->client.direct)->partitions = 1;
    t->event = life_add_event(t->client.run, EVENT_LOOK, t->client.direct);
    t->broker = b;
    t->paused_until_ns = cutover_now(t->client.run) + PAUSE_NS;
    kafka_describe(client_at(&t->client, b), 12, LIVING_TOPIC, true);
}

// ---- answers

static int serial_of(const char *value)
{
    int64_t number;
    return value && ox_parse_i64(value, CONFIG_BASE, CONFIG_BASE + EVENTS_MAX, &number) == OX_OK
               ? (int)(number - CONFIG_BASE)
               : 0;
}

static void take_look(struct tenant *t, struct event *e)
{
    const struct oxk_metadata_response *m = KAFKA_RESPONSE(&t->client.kafka, metadata);
    OX_ASSERT(m->topics->n_partitions <= MODEL_PARTITIONS_MAX);
    e->id = life_number_id(t->client.run, m->topics->topic_id);
    e->partitions = t->partitions = (int)m->topics->n_partitions;
    for (const struct oxk_metadata_response_partition *p = m->topics->partitions;
         p < m->topics->partitions + e->partitions; p++)
        t->leaders[p->partition_index] = client_find_leader(&t->client, m, p);
}

static void tenant_take(struct tenant *t, struct event *e)
{
    if (e->kind == EVENT_CREATE)
        e->id = life_number_id(t->client.run, KAFKA_RESPONSE(&t->client.kafka, create_topics)->topics->topic_id);
    else if (e->kind == EVENT_PRODUCE)
        e->offset = kafka_offset(&t->client.kafka);
    else if (e->kind == EVENT_LOOK)
        take_look(t, e);
    else if (e->kind == EVENT_DESCRIBE)
        e->seen = serial_of(KAFKA_RESPONSE(&t->client.kafka, describe_configs)->results->configs->value);
    else if (e->kind == EVENT_RESUME)
        e->seen = serial_of(KAFKA_RESPONSE(&t->client.kafka, offset_fetch)->topics->partitions->metadata);
    t->done |= 1U << e->kind;
}

static bool kind_is_of_group(enum event_kind kind)
{
    return kind == EVENT_COMMIT || kind == EVENT_RESUME;
}

static enum outcome event_judge(struct cutover *run, const struct event *e, int error)
{
    bool outdated = error == OX_KAFKA_UNKNOWN_MEMBER_ID || error == OX_KAFKA_ILLEGAL_GENERATION ||
                    error == OX_KAFKA_REBALANCE_IN_PROGRESS;
    if (!error)
        return OUTCOME_DONE;
    if (error == OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION && e->kind != EVENT_CREATE)
        return e->kind == EVENT_PRODUCE || kind_is_of_group(e->kind) ? OUTCOME_VOID : OUTCOME_ABSENT;
    if ((e->kind == EVENT_CREATE && error == OX_KAFKA_TOPIC_ALREADY_EXISTS) ||
        (e->kind == EVENT_GROW && error == OX_KAFKA_INVALID_PARTITIONS))
        return OUTCOME_PRESENT;
    if (e->kind == EVENT_COMMIT && outdated)
        return OUTCOME_VOID;
    if (!kafka_error_is_retriable(error))
        rig_violation(run->rig, "event %d (%s) fails with %s", e->serial, event_names[e->kind], ox_kafka_error_name(error));
    return OUTCOME_UNKNOWN;
}

// Offsets go by name. They are about a certain topic only if the coordinator shows its id both before and after.
static void tenant_continue(struct tenant *t, struct event *e)
{
    struct event *enclosed = t->enclosed;
    enum event_kind next = t->next;
    t->enclosed = NULL;
    t->next = EVENT_LOOK;
    if (enclosed && e->id == t->id_before) {
        enclosed->id = e->id;
        enclosed->outcome = OUTCOME_DONE;
    } else if (next != EVENT_LOOK && e->id) {
        t->id_before = e->id;
        tenant_send(t, t->broker, next);
    } else if (kind_is_of_group(e->kind) && e->outcome == OUTCOME_DONE) {
        e->outcome = OUTCOME_UNKNOWN;
        t->enclosed = e;
        tenant_send(t, t->broker, EVENT_LOOK);
    }
}

static void tenant_answered(struct client *c, int error)
{
    struct tenant *t = CONTAINER_OF(c, struct tenant, client);
    struct event *e = t->event;
    e->ended_ns = cutover_now(c->run);
    e->outcome = event_judge(c->run, e, error);
    if (!error)
        tenant_take(t, e);
    if (e->outcome == OUTCOME_ABSENT)
        t->partitions = 0;
    if (e->outcome == OUTCOME_UNKNOWN && e->kind < EVENT_CONFIGURE)
        t->paused_until_ns = e->ended_ns + PAUSE_NS;
    if (e->kind == EVENT_DELETE)
        t->deleting = e->outcome == OUTCOME_UNKNOWN;
    t->informed = e->kind == EVENT_LOOK || (!error && e->kind >= EVENT_CONFIGURE);
    cutover_note(c->run, "event %d at %s since %.3f: %s %s, id %d, partitions %d, seen %d, offset %lld", e->serial,
                 t->broker->id, (double)e->began_ns / 1e9, event_names[e->kind], ox_kafka_error_name(error), e->id,
                 e->partitions, e->seen, (long long)e->offset);
    tenant_continue(t, e);
}

// ---- choosing

// EVENT_LOOK stands in for whatever the tenant may not do now. As Kafka's admin client does, it repeats a deletion until
// it has an answer.
static enum event_kind tenant_choose(struct tenant *t)
{
    static const unsigned weights[] = {[EVENT_CREATE] = 2,    [EVENT_DELETE] = 3,   [EVENT_GROW] = 3,
                                       [EVENT_CONFIGURE] = 5, [EVENT_PRODUCE] = 40, [EVENT_COMMIT] = 17,
                                       [EVENT_LOOK] = 5,      [EVENT_DESCRIBE] = 8, [EVENT_RESUME] = 17};
    enum event_kind kind = EVENT_CREATE;
    for (uint32_t roll = tenant_roll(t, 100); roll >= weights[kind]; kind++)
        roll -= weights[kind];
    if (!t->informed)
        return EVENT_LOOK;
    if (t->deleting && cutover_now(t->client.run) >= t->paused_until_ns)
        return EVENT_DELETE;
    if (!t->partitions && kind >= EVENT_PRODUCE)
        kind = kind == EVENT_PRODUCE ? EVENT_CREATE : EVENT_LOOK;
    bool paused = kind < EVENT_CONFIGURE && cutover_now(t->client.run) < t->paused_until_ns;
    return paused || (t->barred >> kind & 1U) ? EVENT_LOOK : kind;
}

static void tenant_act(struct client *c)
{
    struct tenant *t = CONTAINER_OF(c, struct tenant, client);
    struct rig_broker *coordinator = t->member.stable ? t->member.client.routes[ROLE_GROUP] : NULL;
    if (c->run->life.resting || t->poised)
        return;
    enum event_kind kind = tenant_choose(t);
    if (kind_is_of_group(kind) && coordinator) {
        t->next = kind;
        tenant_send(t, coordinator, EVENT_LOOK);
    } else if (kind == EVENT_CREATE && tenant_roll(t, 5) == 0) {
        tenant_create_by_use(t, client_any_broker(c));
    } else {
        tenant_send(t, client_any_broker(c), kind_is_of_group(kind) ? EVENT_LOOK : kind);
    }
}

bool tenant_change(struct tenant *t)
{
    t->poised = false;
    if (ox_op_pending(&t->client.kafka.call.op))
        return false;
    enum event_kind kind = (enum event_kind)tenant_roll(t, EVENT_CONFIGURE + 1);
    tenant_send(t, client_any_broker(&t->client), kind);
    return true;
}

void tenant_start(struct tenant *t, struct cutover *run, bool direct)
{
    struct client model = {.group = LIVING_GROUP, .direct = direct, .random = &run->life.random};
    *t = (struct tenant){.client = model, .next = EVENT_LOOK};
    t->client.act = tenant_act;
    t->client.answered = tenant_answered;
    client_open(&t->client, run);
    member_start_idle(&t->member, run, model);
}

void tenant_close(struct tenant *t)
{
    client_close(&t->client);
    client_close(&t->member.client);
}
