// survey.c - Metadata and DescribeConfigs, checked and indexed by topic.
#include "kafka/mirror/source/survey.h"

#include "broker/catalog/partitions.h"

#define TOPIC_RESOURCE 2
#define READ_OPERATION (1 << 3)
#define WRITE_OPERATION (1 << 4)
#define WITH_EPOCHS 7 // versions of Metadata
#define WITH_PERMISSIONS 8

const char *survey_error_text(int16_t error)
{
    if (error == OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION || error == OX_KAFKA_UNKNOWN_TOPIC_ID)
        return "the topic does not exist at the source";
    if (error == OX_KAFKA_TOPIC_AUTHORIZATION_FAILED)
        return "the source denies access: the mirror's principal needs the permissions Read, Describe and "
               "DescribeConfigs on the topic";
    return ox_kafka_error_name(error);
}

// In the formats before 0.11 the source stores no batches, so none could be recognized in the copy.
const char *survey_explain_unwritable(const struct surveyed_topic *t)
{
    const char *format = ox_kv_find(&t->configs, "message.format.version");
    if (t->unwritable)
        return "the mirror's user needs the permission Write on the topic at the source";
    if (format && strncmp(format, "0.", 2) == 0 && strncmp(format, "0.11", 4) != 0)
        return "forwarding needs message.format.version 0.11 or later";
    return NULL;
}

struct surveyed_topic *survey_find(const struct survey *v, const char *name)
{
    return CONTAINER_OR_NULL(name ? ox_map_find_str(&v->topics, name) : NULL, struct surveyed_topic, node);
}

void survey_want(struct survey *v, const char *name)
{
    if (survey_find(v, name))
        return;
    struct surveyed_topic *t = ox_malloc(sizeof *t);
    t->name = ox_strdup(name);
    t->error = t->configs_error = OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    ox_map_put_str(&v->topics, &t->node, t->name);
}

static void configs_answered(struct ox_op *op)
{
    struct survey *v = CONTAINER_OF(op, struct survey, configs_call.op);
    const struct oxk_describe_configs_response *response = v->configs_call.call.response;
    for (size_t i = 0; !op->err && i < response->n_results; i++) {
        const struct oxk_describe_configs_response_result *result = &response->results[i];
        struct surveyed_topic *t = survey_find(v, result->resource_name);
        if (!t)
            continue;
        t->configs_error = result->error_code;
        for (size_t k = 0; k < result->n_configs; k++)
            if (result->configs[k].value)
                ox_kv_add(&t->configs, result->configs[k].name, result->configs[k].value);
    }
    v->why = v->configs_call.why;
    ox_op_finish(&v->op, op->err);
}

static void configs_ask(struct survey *v)
{
    struct oxk_describe_configs_request *request = &v->configs_request;
    request->resources = ox_calloc(ox_map_count(&v->topics), sizeof *request->resources);
    OX_MAP_EACH_OF(&v->topics, struct surveyed_topic, node, topic)
        request->resources[request->n_resources++] =
            (struct oxk_describe_configs_request_resource){TOPIC_RESOURCE, topic->name, NULL, 0};
    v->configs_call = (struct ox_source_call){
        .key = OX_KAFKA_API_DESCRIBE_CONFIGS, .version_min = 1, .version_max = 4, .node = OX_SOURCE_ANY};
    ox_op_init(&v->configs_call.op, v->op.loop, configs_answered, "mirror.survey.configs");
    ox_source_call(v->source, &v->configs_call, request);
}

static void topic_take(struct surveyed_topic *t, const struct oxk_metadata_response_topic *in)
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
        t->leaders[i] = (struct surveyed_leader){-1, -1, -1};
    for (const struct oxk_metadata_response_partition *p = in->partitions; p < in->partitions + in->n_partitions; p++) {
        if (p->partition_index < 0 || p->partition_index >= t->n_partitions || p->leader_epoch > SURVEY_EPOCH_MAX)
            continue;
        t->leaders[p->partition_index] = (struct surveyed_leader){p->leader_id, p->leader_epoch, -1};
        t->epoch = OX_MAX(t->epoch, p->leader_epoch);
    }
}

static void metadata_ask(struct survey *v)
{
    v->metadata_request.include_topic_authorized_operations = v->permissions;
    v->metadata_call.version_min = v->permissions ? WITH_PERMISSIONS : WITH_EPOCHS;
    ox_source_call(v->source, &v->metadata_call, &v->metadata_request);
}

static void metadata_answered(struct ox_op *op)
{
    struct survey *v = CONTAINER_OF(op, struct survey, metadata_call.op);
    if (op->err == OX_E_UNSUPPORTED && v->permissions) {
        v->permissions = false;
        metadata_ask(v);
        return;
    }
    v->why = v->metadata_call.why;
    v->listing = v->metadata_call.call.response;
    for (size_t i = 0; !op->err && i < v->listing->n_topics; i++) {
        struct surveyed_topic *t = survey_find(v, v->listing->topics[i].name);
        if (t)
            topic_take(t, &v->listing->topics[i]);
    }
    if (!op->err && v->configs && ox_map_count(&v->topics))
        configs_ask(v);
    else
        ox_op_finish(&v->op, op->err);
}

void survey_start(struct survey *v, struct ox_source *source)
{
    struct oxk_metadata_request *request = &v->metadata_request;
    ox_op_begin(&v->op);
    v->source = ox_source_ref(source);
    if (!v->all) {
        request->topics = ox_calloc(ox_map_count(&v->topics), sizeof *request->topics);
        OX_MAP_EACH_OF(&v->topics, struct surveyed_topic, node, topic)
            request->topics[request->n_topics++].name = topic->name;
    }
    v->metadata_call = (struct ox_source_call){.key = OX_KAFKA_API_METADATA, .version_max = 12, .node = OX_SOURCE_ANY};
    ox_op_init(&v->metadata_call.op, v->op.loop, metadata_answered, "mirror.survey");
    metadata_ask(v);
}

void survey_fini(struct survey *v)
{
    OX_MAP_EACH_OF(&v->topics, struct surveyed_topic, node, t) {
        ox_map_remove(&v->topics, &t->node);
        ox_kv_fini(&t->configs);
        ox_free(t->leaders);
        ox_free(t->name);
        ox_free(t);
    }
    ox_free(v->metadata_request.topics);
    ox_free(v->configs_request.resources);
    ox_kafka_call_fini(&v->metadata_call.call);
    ox_kafka_call_fini(&v->configs_call.call);
    ox_source_unref(v->source);
    *v = (struct survey){0};
}
