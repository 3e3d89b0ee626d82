// target.c - finds partitions, and queues the requests for one that is loading.
#include <stdio.h>

#include "kafka/data/data_int.h"
#include "kafka/security/permit.h"

#define FULL_NAME_BYTES 320 // the namespace, the longest Kafka name and a partition suffix
#define PREFIX "persistent://" OX_KAFKA_NAMESPACE "/"
#define INFIX "-partition-"
#define LOAD_WORK 30U // of its start; see io/gate.h
#define LOAD_TRIES 3  // a topic can close again between its load and its first use

struct load {
    struct ox_map_node by_name;
    struct ox_kafka *server;
    char *full_name;
    struct ox_partition_get get;
    struct ox_list targets;
    struct ox_ticket ticket;
    bool create;
    unsigned tries;
};

int16_t ox_kafka_partition_error(enum ox_err err)
{
    if (err == OX_OK)
        return OX_KAFKA_NONE;
    if (err == OX_E_TOPIC_NOT_FOUND || err == OX_E_NAMESPACE_NOT_FOUND)
        return OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    if (err == OX_E_TOPIC_FENCED || err == OX_E_NOT_OWNER || err == OX_E_SHUTDOWN || ox_err_class(err) == OX_CLASS_FENCED)
        return OX_KAFKA_NOT_LEADER_OR_FOLLOWER;
    if (err == OX_E_TOPIC_TERMINATED || err == OX_E_PRODUCER_BUSY || err == OX_E_QUOTA_EXCEPTION ||
        err == OX_E_ENCRYPTION_REQUIRED)
        return OX_KAFKA_POLICY_VIOLATION;
    if (err == OX_E_TOO_BIG)
        return OX_KAFKA_MESSAGE_TOO_LARGE;
    return OX_KAFKA_KAFKA_STORAGE_ERROR; // clients retry
}

const struct ox_kafka_topic *ox_kafka_target_topic(const struct ox_kafka_target *t)
{
    return t->name ? ox_kafka_topic_find(t->server, t->name) : ox_kafka_topic_find_id(t->server, t->id);
}

static void target_ready(struct ox_kafka_target *t, struct ox_partition *p, int16_t error)
{
    t->partition = p;
    t->error = error;
    if (p)
        ox_topic_hold(p->topic);
    t->ready(t);
}

// The error for a target that the catalog does not have, or NONE.
static int16_t target_check_known(const struct ox_kafka_target *t, const struct ox_kafka_topic *topic)
{
    if (ox_kafka_topic_has(topic, t->index))
        return OX_KAFKA_NONE;
    if (ox_owners_may_be_stale(&t->server->shard->owners))
        return OX_KAFKA_NOT_LEADER_OR_FOLLOWER;
    return topic || t->name ? OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION : OX_KAFKA_UNKNOWN_TOPIC_ID;
}

static bool load_only_looks(struct load *load)
{
    OX_LIST_EACH_OF(&load->targets, struct ox_kafka_target, link, target)
        if (!target->looks)
            return false;
    return true;
}

static void load_get(struct load *load)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = {};
    enum ox_err err = ox_topic_name_parse(&name, load->full_name);
    if (err)
        ox_op_complete(&load->get.op, err);
    else
        (load_only_looks(load) ? ox_partition_look : ox_partition_get)(load->server->shard, &load->get, &name, load->create);
}

// The deletion of a topic begins in the catalog, so a partition can finish loading after it.
static void load_done(struct ox_op *op)
{
    struct load *load = CONTAINER_OF(op, struct load, get.op);
    struct ox_kafka *k = load->server;
    if (op->err == OX_E_TOPIC_FENCED && ++load->tries < LOAD_TRIES) {
        load_get(load);
        return;
    }
    if (!op->err && !ox_partition_is_used(load->get.partition) && !load_only_looks(load)) { // a user came meanwhile
        ox_topic_put(load->get.partition->topic);
        load_get(load);
        return;
    }
    ox_map_remove(&k->data->loads, &load->by_name);
    OX_LIST_DRAIN(&load->targets, struct ox_kafka_target, link, target) {
        int16_t error =
            op->err ? ox_kafka_partition_error(op->err) : target_check_known(target, ox_kafka_target_topic(target));
        target_ready(target, error ? NULL : load->get.partition, error);
    }
    if (load->get.partition)
        ox_topic_put(load->get.partition->topic);
    ox_free(load->full_name);
    ox_free(load);
}

static void load_enter(struct ox_ticket *ticket)
{
    struct load *load = CONTAINER_OF(ticket, struct load, ticket);
    struct ox_gate *gate = &load->server->data->load_starts;
    if (!load->server->stopping && !ox_gate_enter(gate, ticket))
        return;
    ox_gate_spend(gate, LOAD_WORK);
    load_get(load);
}

void kafka_loads_hurry(struct ox_kafka *k)
{
    OX_MAP_EACH_OF(&k->data->loads, struct load, by_name, load) {
        if (!load->ticket.gate)
            continue;
        ox_ticket_cancel(&load->ticket);
        load_get(load);
    }
}

// One request can name thousands of partitions, so all that can wait is done behind the gate.
static void load_start(struct ox_kafka_target *first, const struct ox_kafka_topic *topic, const char *full_name)
{
    struct ox_kafka *k = first->server;
    struct load *load = ox_malloc(sizeof *load);
    load->server = k;
    load->create = topic->partitioned && !topic->native; // Pulsar creates partitions at their first use
    ox_list_init(&load->targets);
    ox_list_push_back(&load->targets, &first->link);
    load->full_name = ox_strdup(full_name);
    ox_map_put_str(&k->data->loads, &load->by_name, load->full_name);
    ox_op_init(&load->get.op, k->shard->loop, load_done, "kafka.partition");
    load->ticket.admitted = load_enter;
    load_enter(&load->ticket);
}

// Like sprintf with "%u", at a tenth of the cost.
static void target_put_index(char *to, uint32_t index)
{
    for (uint32_t rest = index; rest >= 10; rest /= 10)
        to++;
    to[1] = '\0';
    for (; index >= 10; index /= 10)
        *to-- = (char)('0' + index % 10);
    *to = (char)('0' + index);
}

// Every batch needs its partition's name, so the usual one is built without an allocation or a format.
static void target_full_name(const struct ox_kafka_topic *topic, int32_t index, char ret[FULL_NAME_BYTES])
{
    bool fits = strlen(topic->name) + sizeof(PREFIX INFIX "4294967295") <= FULL_NAME_BYTES;
    if (topic->partitioned && fits && !strstr(topic->name, INFIX)) {
        target_put_index(stpcpy(stpcpy(stpcpy(ret, PREFIX), topic->name), INFIX), (uint32_t)index);
        return;
    }
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name;
    ox_kafka_partition_name(&name, topic, index);
    snprintf(ret, FULL_NAME_BYTES, "%s", name.full);
}

void ox_kafka_target_open(struct ox_kafka_target *t)
{
    struct ox_kafka *k = t->server;
    const struct ox_kafka_topic *topic = ox_kafka_target_topic(t);
    int16_t error = target_check_known(t, topic);
    if (error) {
        target_ready(t, NULL, error);
        return;
    }
    if (topic->internal) { // a state log holds no record batches
        target_ready(t, NULL, OX_KAFKA_INVALID_TOPIC_EXCEPTION);
        return;
    }
    char name[FULL_NAME_BYTES];
    target_full_name(topic, t->index, name);
    struct ox_map_node *loading = ox_map_find_str(&k->data->loads, name);
    struct ox_partition *p = loading ? NULL : ox_partition_find(ox_topic_find(k->shard, name));
    if (p && (t->looks || ox_partition_is_used(p)))
        target_ready(t, p, OX_KAFKA_NONE);
    else if (loading)
        ox_list_push_back(&CONTAINER_OF(loading, struct load, by_name)->targets, &t->link);
    else
        load_start(t, topic, name);
}

void ox_kafka_target_release(struct ox_kafka_target *t)
{
    if (t->partition)
        ox_topic_put(t->partition->topic);
    t->partition = NULL;
}

bool ox_kafka_target_check_epoch(struct ox_kafka_target *t, int32_t epoch)
{
    int32_t current = t->error || epoch < 0 ? epoch : ox_partition_epoch(t->partition);
    if (epoch != current)
        t->error = epoch < current ? OX_KAFKA_FENCED_LEADER_EPOCH : OX_KAFKA_UNKNOWN_LEADER_EPOCH;
    return !t->error;
}

bool ox_kafka_target_hint(const struct ox_kafka_target *t, struct ox_kafka_leader *ret)
{
    if (t->error != OX_KAFKA_NOT_LEADER_OR_FOLLOWER && t->error != OX_KAFKA_FENCED_LEADER_EPOCH)
        return false;
    const struct ox_kafka_topic *topic = ox_kafka_target_topic(t);
    if (!ox_kafka_topic_has(topic, t->index))
        return false;
    *ret = ox_kafka_leader_check(t->server, topic, t->index);
    return ret->node.id >= 0 && (!ret->local || t->error == OX_KAFKA_FENCED_LEADER_EPOCH);
}

void kafka_item_start(const struct kafka_item *item, size_t size)
{
    struct kafka_item *copy = ox_kafka_alloc(item->r, 1, size);
    *copy = *item;
    copy->target.server = item->r->server;
    ox_kafka_defer(item->r);
    int16_t refusal = ox_kafka_permit_topic(item->r, item->target.name, item->target.id);
    if (refusal)
        target_ready(&copy->target, NULL, refusal);
    else
        ox_kafka_target_open(&copy->target);
}

void kafka_item_finish(struct kafka_item *item)
{
    ox_kafka_target_release(&item->target);
    ox_kafka_reply(item->r);
}
