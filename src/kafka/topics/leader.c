// leader.c - brokers and partition owners in Kafka's terms.
#include "kafka/topics/leader.h"
#include "kafka/log/rules/stored.h"

#include <stdio.h>
#include <string.h>

#include "base/encoding/crc32c.h"

bool ox_kafka_address_parse(const char *address, struct ox_kafka_node *node)
{
    const char *colon = strrchr(address, ':');
    int64_t port;
    if (!colon || ox_parse_i64(colon + 1, 1, UINT16_MAX, &port) != OX_OK)
        return false;
    bool bracketed = *address == '[' && colon[-1] == ']';
    const char *host = address + bracketed;
    size_t length = (size_t)(colon - bracketed - host);
    if (length == 0 || length >= sizeof node->host || strcspn(host, bracketed ? "]/, " : ":/, ") != length)
        return false;
    memcpy(node->host, host, length);
    node->host[length] = 0;
    node->port = (int32_t)port;
    return true;
}

struct ox_kafka_node ox_kafka_node_of(const struct ox_broker_info *broker)
{
    struct ox_kafka_node node = {.id = -1, .port = -1};
    if (broker->kafka_address && ox_kafka_address_parse(broker->kafka_address, &node))
        node.id = broker->kafka_node_id;
    return node;
}

// A broker that publishes no list of listeners has one for each of its two ports.
static struct ox_kafka_node node_of_port(struct ox_broker_info broker, const char *listener)
{
    bool secure = strcmp(listener, ox_kafka_listener_default_name(true)) == 0;
    bool known = secure || strcmp(listener, ox_kafka_listener_default_name(false)) == 0;
    broker.kafka_address = known ? ox_broker_address(broker.kafka_address, broker.tls.kafka_address, secure) : NULL;
    return ox_kafka_node_of(&broker);
}

static struct ox_kafka_node node_of_listener(const struct ox_broker_info *broker, const char *listener)
{
    struct ox_kafka_node node = {.id = -1, .port = -1};
    struct ox_kafka_endpoint endpoint;
    if (!broker->kafka_listeners)
        return node_of_port(*broker, listener);
    if (!ox_kafka_endpoint_find(broker->kafka_listeners, listener, &endpoint))
        return node;
    node.any_address = !*endpoint.host;
    if (!node.any_address)
        snprintf(node.host, sizeof node.host, "%s", endpoint.host);
    else if (!ox_kafka_address_parse(broker->id, &node))
        return node;
    node.id = broker->kafka_node_id;
    node.port = endpoint.port;
    if (broker->zone)
        memcpy(node.rack, broker->zone, strnlen(broker->zone, sizeof node.rack - 1));
    return node;
}

bool ox_kafka_node_at(const struct ox_kafka *k, size_t index, const char *listener, struct ox_kafka_node *ret)
{
    struct ox_broker_info broker;
    if (!ox_owners_broker_at(&k->shard->owners, index, &broker))
        return false;
    *ret = node_of_listener(&broker, listener);
    return true;
}

struct ox_kafka_node ox_kafka_node_find(const struct ox_kafka *k, int32_t id, const char *listener)
{
    struct ox_broker_info broker;
    for (size_t i = 0; ox_owners_broker_at(&k->shard->owners, i, &broker); i++)
        if (broker.kafka_address && broker.kafka_node_id == id)
            return node_of_listener(&broker, listener);
    return (struct ox_kafka_node){.id = -1, .port = -1};
}

const char *ox_kafka_node_host(struct ox_kafka_request *r, const struct ox_kafka_node *node)
{
    return ox_kafka_strdup(r, node->any_address && *r->arrival ? r->arrival : node->host);
}

const char *ox_kafka_node_rack(struct ox_kafka_request *r, const struct ox_kafka_node *node)
{
    return *node->rack ? ox_kafka_strdup(r, node->rack) : NULL;
}

struct ox_kafka_leader ox_kafka_leader_of(const struct ox_owner *owner)
{
    struct ox_kafka_leader leader = {.node = {.id = -1, .port = -1}, .epoch = -1};
    leader.local = owner->state == OX_OWNER_LOCAL;
    if (leader.local || owner->state == OX_OWNER_REMOTE)
        leader.node = ox_kafka_node_of(&owner->broker);
    if (leader.node.id >= 0)
        leader.epoch = owner->epoch;
    return leader;
}

struct ox_kafka_leader ox_kafka_leader_check(const struct ox_kafka *k, const struct ox_kafka_topic *topic, int32_t partition)
{
    uint32_t hash = ox_owners_clustered(&k->shard->owners) ? ox_kafka_partition_hash(topic, partition) : 0;
    struct ox_owner owner = ox_owner_check_hash(&k->shard->owners, OX_KAFKA_NAMESPACE, hash);
    owner.epoch += topic->mirror.epoch;
    return ox_kafka_leader_of(&owner);
}

static uint32_t hash_add_number(uint32_t hash, uint32_t number)
{
    char digits[10];
    size_t at = sizeof digits;
    do {
        digits[--at] = (char)('0' + number % 10);
        number /= 10;
    } while (number);
    return ox_crc32(hash, digits + at, sizeof digits - at);
}

// A Metadata request needs this for every partition, so the usual name is hashed without being built.
uint32_t ox_kafka_partition_hash(const struct ox_kafka_topic *topic, int32_t partition)
{
    static const char prefix[] = "persistent://" OX_KAFKA_NAMESPACE "/", infix[] = "-partition-";
    if (topic->partitioned && !strstr(topic->name, infix)) {
        uint32_t base = ox_crc32(ox_crc32(0, prefix, strlen(prefix)), topic->name, strlen(topic->name));
        return hash_add_number(ox_crc32(base, infix, strlen(infix)), (uint32_t)partition);
    }
    struct ox_topic_name name;
    ox_kafka_partition_name(&name, topic, partition);
    uint32_t hash = ox_topic_name_hash(&name);
    ox_topic_name_fini(&name);
    return hash;
}

static int64_t replicas_in_sync(const struct ox_kafka_topic *topic)
{
    return ox_config_number(ox_kv_find(&topic->configs, "min.insync.replicas"), 1);
}

int32_t ox_kafka_factor_or_default(const struct ox_kafka *k, int32_t asked)
{
    if (asked > 0)
        return asked;
    return k->settings.default_factor > 1 ? k->settings.default_factor : 0;
}

// The factor, or min.insync.replicas if that is higher.
static int32_t replicas_wanted(const struct ox_kafka_topic *topic)
{
    int64_t wanted = OX_MAX(replicas_in_sync(topic), topic->replication_factor);
    return wanted <= 1 ? 1 : (int32_t)OX_MIN(wanted, OX_KAFKA_REPLICAS_MAX);
}

// The storage that the topic writes to, or NULL if that is not open.
static const struct ox_place *replicas_find_place(const struct ox_kafka *k, const struct ox_kafka_topic *topic)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name;
    ox_kafka_name_to_broker(&name, topic->name);
    OX_CLEANUP(ox_free_ptr)
    char *log = ox_topic_name_storage(&name);
    return ox_router_place(k->shard->router, ox_ml_target(k->shard->mledgers, log));
}

// A storage that is not open cannot be asked. It counts as shared, so that an outage does not change the factor.
bool ox_kafka_storage_is_shared(const struct ox_kafka *k, const struct ox_kafka_topic *topic)
{
    const struct ox_place *place = replicas_find_place(k, topic);
    return !place || place->caps.multi_broker;
}

int32_t ox_kafka_replica_count(const struct ox_kafka *k, const struct ox_kafka_topic *topic)
{
    int32_t factor = topic->replication_factor > 0 ? OX_MIN(topic->replication_factor, OX_KAFKA_REPLICAS_MAX)
                                                   : replicas_wanted(topic);
    return factor > 1 && ox_kafka_storage_is_shared(k, topic) ? factor : 1;
}

bool ox_kafka_quorums_are_short(const struct ox_kafka *k, const struct ox_kafka_topic *topic, const struct ox_policies *policies)
{
    int64_t wanted = replicas_wanted(topic);
    const struct ox_place *place = wanted > 1 ? replicas_find_place(k, topic) : NULL;
    if (!place || !place->quorums.write)
        return false;
    struct ox_quorums q = policies->quorums.write ? policies->quorums : place->quorums;
    return q.write < wanted || (q.ack ? q.ack : place->quorums.ack) < replicas_in_sync(topic);
}

size_t ox_kafka_count_short_topics(const struct ox_kafka *k, const char **ret_example)
{
    size_t count = 0;
    *ret_example = NULL;
    for (const struct ox_kafka_topic *t = NULL; (t = ox_kafka_topic_next(k, t));) {
        if (replicas_wanted(t) == 1 || ox_kafka_storage_is_shared(k, t))
            continue;
        count++;
        if (!*ret_example || strcmp(t->name, *ret_example) < 0)
            *ret_example = t->name;
    }
    return count;
}
