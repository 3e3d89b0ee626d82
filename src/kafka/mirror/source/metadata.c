// metadata.c - Metadata and DescribeConfigs, checked and indexed by topic.
#include "kafka/mirror/source/metadata.h"

#include "broker/catalog/partitions.h"
#include "kafka/log/mirrored.h"
#include "kafka/topics/catalog.h"

#define TOPIC_RESOURCE 2
#define BROKER_RESOURCE 4
#define TOPIC_SOURCE 1 // of a config's value
#define READ_OPERATION (1 << 3)
#define WRITE_OPERATION (1 << 4)
#define WITH_EPOCHS 7 // versions of Metadata
#define WITH_PERMISSIONS 8
#define DESCRIBED_AT_ONCE 200u // topics: a response has about 40 configs for each, and is decoded in one piece

const char *source_error_text(int16_t error)
{
    if (error == OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION || error == OX_KAFKA_UNKNOWN_TOPIC_ID)
        return "the topic does not exist at the source";
    if (error == OX_KAFKA_TOPIC_AUTHORIZATION_FAILED)
        return "the source denies access: the mirror's principal needs the permissions Read, Describe and "
               "DescribeConfigs on the topic";
    return ox_kafka_error_name(error);
}

// In the formats before 0.11 the source stores no batches, so none could be recognized in the copy.
const char *source_topic_explain_unwritable(const struct source_topic *t)
{
    const char *format = ox_kv_find(&t->configs, "message.format.version");
    if (t->unwritable)
        return "the mirror's user needs the permission Write on the topic at the source";
    if (format && strncmp(format, "0.", 2) == 0 && strncmp(format, "0.11", 4) != 0)
        return "forwarding needs message.format.version 0.11 or later";
    return NULL;
}

struct source_topic *source_metadata_find(const struct source_metadata *v, const char *name)
{
    return CONTAINER_OR_NULL(name ? ox_map_find_str(&v->topics, name) : NULL, struct source_topic, node);
}

void source_metadata_want(struct source_metadata *v, const char *name)
{
    if (source_metadata_find(v, name))
        return;
    struct source_topic *t = ox_malloc(sizeof *t);
    t->name = ox_strdup(name);
    t->error = t->configs_error = OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    ox_map_put_str(&v->topics, &t->node, t->name);
}

// ---- the defaults below overrides

// Kafka leaves a broker's default out of a topic's synonyms unless it is set in milliseconds, and its stock
// server.properties sets hours. Each config's names are in order of precedence.
static const struct {
    const char *config, *at_broker;
    int64_t unit_ms;
} durations[] = {
    {"retention.ms", "log.retention.minutes", 60000},
    {"retention.ms", "log.retention.hours", 3600000},
    {"segment.ms", "log.roll.hours", 3600000},
};

static bool topic_lacks_default(const struct source_topic *t, const char *config)
{
    return ox_kv_find(&t->overrides, config) && !ox_kv_find(&t->defaults, config);
}

bool source_metadata_hides_retention(const struct source_metadata *v, const struct source_topic *t)
{
    return v->defaults_denied && topic_lacks_default(t, "retention.ms");
}

static void defaults_take_synonyms(struct source_topic *t, const struct oxk_describe_configs_response_result *result)
{
    for (const struct oxk_describe_configs_response_config *c = result->configs; c < result->configs + result->n_configs; c++)
        for (size_t i = 0; i < c->n_synonyms; i++)
            if (c->synonyms[i].source != TOPIC_SOURCE && c->synonyms[i].value && topic_lacks_default(t, c->name))
                ox_kv_add(&t->defaults, c->name, c->synonyms[i].value);
}

static const char *result_find_value(const struct oxk_describe_configs_response_result *result, const char *name)
{
    for (size_t i = 0; i < result->n_configs; i++)
        if (strcmp(result->configs[i].name, name) == 0)
            return result->configs[i].value;
    return NULL;
}

static void defaults_take_durations(struct source_metadata *v, const struct oxk_describe_configs_response_result *broker)
{
    for (size_t i = 0; i < OX_COUNT(durations); i++) {
        const char *value = result_find_value(broker, durations[i].at_broker);
        int64_t count;
        if (!value || ox_parse_i64(value, INT32_MIN, INT32_MAX, &count))
            continue;
        OX_CLEANUP(ox_free_ptr)
        char *ms = ox_asprintf("%lld", (long long)(count < 0 ? -1 : count * durations[i].unit_ms));
        OX_MAP_EACH_OF(&v->topics, struct source_topic, node, t)
            if (topic_lacks_default(t, durations[i].config))
                ox_kv_add(&t->defaults, durations[i].config, ms);
    }
}

// A failure leaves the defaults unknown, and does not fail the operation: the values in effect do not depend on them.
static void defaults_answered(struct ox_op *op)
{
    struct source_metadata *v = CONTAINER_OF(op, struct source_metadata, defaults_call.op);
    const struct oxk_describe_configs_response *response = v->defaults_call.call.response;
    const struct oxk_describe_configs_response_result *broker = NULL;
    for (size_t i = 0; !op->err && i < response->n_results; i++) {
        const struct oxk_describe_configs_response_result *result = &response->results[i];
        struct source_topic *t = source_metadata_find(v, result->resource_name);
        if (result->resource_type == BROKER_RESOURCE)
            broker = result;
        else if (t)
            defaults_take_synonyms(t, result);
    }
    v->defaults_denied = broker && broker->error_code == OX_KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    if (broker)
        defaults_take_durations(v, broker);
    ox_op_finish(&v->op, OX_OK);
}

// Synonyms more than double a response, so this second call asks for them only where there is an override. False if
// there is none.
static bool defaults_ask(struct source_metadata *v)
{
    struct oxk_describe_configs_request *request = &v->defaults_request;
    struct oxk_describe_configs_request_resource broker = {.resource_type = BROKER_RESOURCE};
    bool wanted[OX_COUNT(durations)] = {0};
    ox_arena_init(&v->arena, SIZE_MAX);
    OX_MAP_EACH_OF(&v->topics, struct source_topic, node, t) {
        struct oxk_describe_configs_request_resource topic = {TOPIC_RESOURCE, .resource_name = t->name};
        for (size_t i = 0; i < t->overrides.count; i++)
            *OX_KAFKA_APPEND(&v->arena, &topic, configuration_keys) = t->overrides.pairs[i].key;
        if (t->overrides.count)
            *OX_KAFKA_APPEND(&v->arena, request, resources) = topic;
        for (size_t i = 0; i < OX_COUNT(durations); i++)
            wanted[i] |= topic_lacks_default(t, durations[i].config);
    }
    if (!request->n_resources)
        return false;
    for (size_t i = 0; i < OX_COUNT(durations); i++)
        if (wanted[i])
            *OX_KAFKA_APPEND(&v->arena, &broker, configuration_keys) = durations[i].at_broker;
    int32_t node = broker.n_configuration_keys && v->listing->controller_id >= 0 ? v->listing->controller_id : OX_SOURCE_ANY;
    snprintf(v->broker_name, sizeof v->broker_name, "%d", node);
    broker.resource_name = v->broker_name;
    if (node != OX_SOURCE_ANY)
        *OX_KAFKA_APPEND(&v->arena, request, resources) = broker;
    request->include_synonyms = true;
    v->defaults_call =
        (struct ox_source_call){.key = OX_KAFKA_API_DESCRIBE_CONFIGS, .version_min = 1, .version_max = 4, .node = node};
    ox_op_init(&v->defaults_call.op, v->op.loop, defaults_answered, "mirror.metadata.defaults");
    ox_source_call(v->source, &v->defaults_call, request);
    return true;
}

// ---- Metadata, and the configs in effect

static bool configs_ask_next(struct source_metadata *v);

static void configs_answered(struct ox_op *op)
{
    struct source_metadata *v = CONTAINER_OF(op, struct source_metadata, configs_call.op);
    const struct oxk_describe_configs_response *response = v->configs_call.call.response;
    for (size_t i = 0; !op->err && i < response->n_results; i++) {
        const struct oxk_describe_configs_response_result *result = &response->results[i];
        struct source_topic *t = source_metadata_find(v, result->resource_name);
        if (!t)
            continue;
        t->configs_error = result->error_code;
        for (size_t k = 0; k < result->n_configs; k++) {
            const struct oxk_describe_configs_response_config *config = &result->configs[k];
            if (config->value && !t->cluster && strcmp(config->name, OX_MIRROR_CLUSTER_CONFIG) == 0)
                t->cluster = ox_strdup(config->value);
            else if (config->value && !t->senders && strcmp(config->name, OX_MIRROR_SENDERS_CONFIG) == 0)
                t->senders = ox_strdup(config->value);
            else if (config->value)
                ox_kv_add(&t->configs, config->name, config->value);
            if (config->value && config->config_source == TOPIC_SOURCE)
                ox_kv_add(&t->overrides, config->name, config->value);
        }
    }
    v->why = v->configs_call.why;
    if (op->err || !(configs_ask_next(v) || (v->defaults && defaults_ask(v))))
        ox_op_finish(&v->op, op->err);
}

// Asks for the `cluster_keys` of each topic in the request, or for all configs if `keys` is NULL.
static void configs_call(struct source_metadata *v, const char **keys, void (*answered)(struct ox_op *op))
{
    struct oxk_describe_configs_request *request = &v->configs_request;
    for (size_t i = 0; i < request->n_resources; i++) {
        request->resources[i].configuration_keys = keys;
        request->resources[i].n_configuration_keys = keys ? OX_COUNT(v->cluster_keys) : 0;
    }
    ox_kafka_call_fini(&v->configs_call.call);
    v->configs_call = (struct ox_source_call){
        .key = OX_KAFKA_API_DESCRIBE_CONFIGS, .version_min = 1, .version_max = 4, .node = OX_SOURCE_ANY};
    ox_op_init(&v->configs_call.op, v->op.loop, answered, "mirror.metadata.configs");
    ox_source_call(v->source, &v->configs_call, request);
}

static void cluster_answered(struct ox_op *op)
{
    struct source_metadata *v = CONTAINER_OF(op, struct source_metadata, configs_call.op);
    const struct oxk_describe_configs_response *response = v->configs_call.call.response;
    for (size_t i = 0; !op->err && i < response->n_results; i++) {
        struct source_topic *t = source_metadata_find(v, response->results[i].resource_name);
        const char *cluster = result_find_value(&response->results[i], OX_MIRROR_CLUSTER_CONFIG);
        if (t && !t->cluster && cluster)
            t->cluster = ox_strdup(cluster);
        const char *senders = result_find_value(&response->results[i], OX_MIRROR_SENDERS_CONFIG);
        if (t && !t->senders && senders)
            t->senders = ox_strdup(senders);
    }
    v->why = v->configs_call.why;
    if (op->err)
        ox_op_finish(&v->op, op->err);
    else
        configs_call(v, NULL, configs_answered);
}

// Replaces the topics in the request by the ones after them. False if there are none.
static bool configs_choose_next(struct source_metadata *v)
{
    struct oxk_describe_configs_request *request = &v->configs_request;
    const char *last = request->n_resources ? request->resources[request->n_resources - 1].resource_name : NULL;
    struct ox_map_node *n = last ? ox_map_next(&source_metadata_find(v, last)->node) : ox_map_first(&v->topics);
    if (!request->resources)
        request->resources = ox_calloc(OX_MIN(ox_map_count(&v->topics), DESCRIBED_AT_ONCE), sizeof *request->resources);
    for (request->n_resources = 0; n && request->n_resources < DESCRIBED_AT_ONCE; n = ox_map_next(n))
        request->resources[request->n_resources++] = (struct oxk_describe_configs_request_resource){
            TOPIC_RESOURCE, .resource_name = CONTAINER_OF(n, struct source_topic, node)->name};
    return request->n_resources > 0;
}

// False if all topics have been described. A mirror with a client id of its own has to ask for the source's clusterName.
static bool configs_ask_next(struct source_metadata *v)
{
    if (!configs_choose_next(v))
        return false;
    v->cluster_keys[0] = OX_MIRROR_CLUSTER_CONFIG;
    v->cluster_keys[1] = OX_MIRROR_SENDERS_CONFIG;
    if (strcmp(ox_source_client_id(v->source), OX_MIRROR_CLIENT_ID) == 0)
        configs_call(v, NULL, configs_answered);
    else
        configs_call(v, v->cluster_keys, cluster_answered);
    return true;
}

static void topic_take(struct source_topic *t, const struct oxk_metadata_response_topic *in)
{
    t->error = in->error_code;
    if (!t->error && (in->n_partitions == 0 || in->n_partitions > OX_PARTITIONS_MAX))
        t->error = OX_KAFKA_INVALID_PARTITIONS;
    if (t->error)
        return;
    t->id = in->topic_id;
    t->unreadable = in->topic_authorized_operations > 0 && !(in->topic_authorized_operations & READ_OPERATION);
    t->unwritable = in->topic_authorized_operations > 0 && !(in->topic_authorized_operations & WRITE_OPERATION);
    t->n_partitions = (int32_t)in->n_partitions;
    t->leaders = ox_realloc(t->leaders, in->n_partitions, sizeof *t->leaders);
    for (size_t i = 0; i < in->n_partitions; i++)
        t->leaders[i] = (struct source_leader){-1, -1, -1};
    for (const struct oxk_metadata_response_partition *p = in->partitions; p < in->partitions + in->n_partitions; p++) {
        if (p->partition_index < 0 || p->partition_index >= t->n_partitions || p->leader_epoch > SOURCE_EPOCH_MAX)
            continue;
        t->leaders[p->partition_index] = (struct source_leader){p->leader_id, p->leader_epoch, -1};
        t->epoch = OX_MAX(t->epoch, p->leader_epoch);
        int32_t replicas = (int32_t)OX_MIN(p->n_replica_nodes, OX_KAFKA_REPLICAS_MAX);
        if (replicas && (!t->replication_factor || replicas < t->replication_factor))
            t->replication_factor = replicas;
    }
}

static void metadata_ask(struct source_metadata *v)
{
    v->metadata_request.include_topic_authorized_operations = v->permissions;
    v->metadata_call.version_min = v->permissions ? WITH_PERMISSIONS : WITH_EPOCHS;
    ox_source_call(v->source, &v->metadata_call, &v->metadata_request);
}

static void metadata_answered(struct ox_op *op)
{
    struct source_metadata *v = CONTAINER_OF(op, struct source_metadata, metadata_call.op);
    if (op->err == OX_E_UNSUPPORTED && v->permissions) {
        v->permissions = false;
        metadata_ask(v);
        return;
    }
    v->why = v->metadata_call.why;
    v->listing = v->metadata_call.call.response;
    for (size_t i = 0; !op->err && i < v->listing->n_topics; i++) {
        struct source_topic *t = source_metadata_find(v, v->listing->topics[i].name);
        if (t)
            topic_take(t, &v->listing->topics[i]);
    }
    if (op->err || !v->configs || !configs_ask_next(v))
        ox_op_finish(&v->op, op->err);
}

void source_metadata_start(struct source_metadata *v, struct ox_source *source)
{
    struct oxk_metadata_request *request = &v->metadata_request;
    ox_op_begin(&v->op);
    v->source = ox_source_ref(source);
    if (!v->all) {
        request->topics = ox_calloc(ox_map_count(&v->topics), sizeof *request->topics);
        OX_MAP_EACH_OF(&v->topics, struct source_topic, node, topic)
            request->topics[request->n_topics++].name = topic->name;
    }
    v->metadata_call = (struct ox_source_call){.key = OX_KAFKA_API_METADATA, .version_max = 12, .node = OX_SOURCE_ANY};
    ox_op_init(&v->metadata_call.op, v->op.loop, metadata_answered, "mirror.metadata");
    metadata_ask(v);
}

void source_metadata_fini(struct source_metadata *v)
{
    OX_MAP_EACH_OF(&v->topics, struct source_topic, node, t) {
        ox_map_remove(&v->topics, &t->node);
        ox_kv_fini(&t->configs);
        ox_kv_fini(&t->overrides);
        ox_kv_fini(&t->defaults);
        ox_free(t->cluster);
        ox_free(t->senders);
        ox_free(t->leaders);
        ox_free(t->name);
        ox_free(t);
    }
    ox_free(v->metadata_request.topics);
    ox_free(v->configs_request.resources);
    ox_kafka_call_fini(&v->metadata_call.call);
    ox_kafka_call_fini(&v->configs_call.call);
    ox_kafka_call_fini(&v->defaults_call.call);
    ox_arena_fini(&v->arena);
    ox_source_unref(v->source);
    *v = (struct source_metadata){0};
}
