// admin.c - the table of this folder's handlers, and their outcomes.
#include "kafka/admin/admin.h"

#include "base/encoding/json.h"
#include "kafka/admin/handlers.h"
#include "kafka/log/rules/ceiling.h"

static const struct ox_kafka_handler handlers[] = {
    {OX_KAFKA_API_METADATA, .handle = kafka_handle_metadata, .overlap = OX_KAFKA_LOOKUPS},
    {OX_KAFKA_API_DESCRIBE_TOPIC_PARTITIONS, .handle = kafka_handle_describe_topic_partitions},
    {OX_KAFKA_API_DESCRIBE_CLUSTER, .handle = kafka_handle_describe_cluster},
    {OX_KAFKA_API_CREATE_TOPICS, .handle = kafka_handle_create_topics},
    {OX_KAFKA_API_DELETE_TOPICS, .handle = kafka_handle_delete_topics},
    {OX_KAFKA_API_CREATE_PARTITIONS, .handle = kafka_handle_create_partitions},
    {OX_KAFKA_API_DESCRIBE_CONFIGS, .handle = kafka_handle_describe_configs},
    {OX_KAFKA_API_LIST_CONFIG_RESOURCES, .handle = kafka_handle_list_config_resources},
    {OX_KAFKA_API_ALTER_CONFIGS, .handle = kafka_handle_alter_configs},
    {OX_KAFKA_API_INCREMENTAL_ALTER_CONFIGS, .handle = kafka_handle_incremental_alter_configs},
    {OX_KAFKA_API_DESCRIBE_LOG_DIRS, .handle = kafka_handle_describe_log_dirs},
    {OX_KAFKA_API_DESCRIBE_QUORUM, .handle = kafka_handle_describe_quorum},
    {OX_KAFKA_API_ELECT_LEADERS, .handle = kafka_handle_elect_leaders},
    {OX_KAFKA_API_ALTER_PARTITION_REASSIGNMENTS, .handle = kafka_handle_alter_partition_reassignments},
    {OX_KAFKA_API_LIST_PARTITION_REASSIGNMENTS, .handle = kafka_handle_list_partition_reassignments},
    {OX_KAFKA_API_DESCRIBE_CLIENT_QUOTAS, .handle = kafka_handle_describe_client_quotas},
    {OX_KAFKA_API_ALTER_CLIENT_QUOTAS, .handle = kafka_handle_alter_client_quotas},
};

const struct ox_kafka_service ox_kafka_admin_service = {
    .handlers = handlers,
    .n_handlers = OX_COUNT(handlers),
    .feature = "metadata.version",
    .feature_level = KAFKA_RELEASE_LEVEL,
};

struct item_result kafka_admin_result(struct ox_kafka_request *r, const char *topic, enum ox_err err)
{
    if (!err)
        return (struct item_result){OX_KAFKA_NONE, NULL};
    if (err == OX_E_INVALID_TOPIC_NAME)
        return (struct item_result){OX_KAFKA_INVALID_TOPIC_EXCEPTION, ox_kafka_name_check_new(topic)};
    if (err == OX_E_TOPIC_NOT_FOUND || err == OX_E_TOPIC_FENCED)
        return (struct item_result){OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION,
                                    ox_kafka_printf(r, "Topic '%s' does not exist.", topic)};
    if (err == OX_E_EXISTS)
        return (struct item_result){OX_KAFKA_TOPIC_ALREADY_EXISTS, ox_kafka_printf(r, "Topic '%s' already exists.", topic)};
    if (err == OX_E_NAMESPACE_NOT_FOUND)
        return (struct item_result){OX_KAFKA_POLICY_VIOLATION, "Kafka topics need the namespace " OX_KAFKA_NAMESPACE "."};
    if (err == OX_E_NOT_ALLOWED)
        return (struct item_result){OX_KAFKA_POLICY_VIOLATION,
                                    "The namespace " OX_KAFKA_NAMESPACE " has reached its topic limit."};
    bool retriable = ox_err_class(err) == OX_CLASS_RETRY || ox_err_class(err) == OX_CLASS_REFRESH;
    return (struct item_result){retriable ? OX_KAFKA_REQUEST_TIMED_OUT : OX_KAFKA_UNKNOWN_SERVER_ERROR,
                                ox_kafka_printf(r, "%s failed for topic '%s': %s.", r->api->name, topic, ox_err_text(err))};
}

ox_step kafka_admin_refuse(struct topic_job *job, enum ox_kafka_error code, const char *message)
{
    job->refusal = (struct item_result){code, message};
    return OX_FINISH(&job->each.seq, OX_E_INVALID);
}

ox_step kafka_admin_refuse_throttled(struct topic_job *job)
{
    return kafka_admin_refuse(job, OX_KAFKA_THROTTLING_QUOTA_EXCEEDED,
                              "The throttling quota has been exceeded. Wait, or raise controller_mutation_rate.");
}

static ox_step admin_read(struct topic_job *job, ox_step_fn next)
{
    ox_seq_bind(&job->each.seq, &job->each.op, "kafka.topic.read");
    ox_kafka_topic_read(job->each.r->server, &job->each.op, job->name);
    return OX_WAIT(&job->each.seq, next);
}

static ox_step admin_relayed(struct ox_seq *s)
{
    struct topic_job *job = ox_kafka_each_state(s), *whole = job->each.r->state;
    if (!whole->asked_ns)
        whole->asked_ns = job->errand.asked_ns;
    if (s->err)
        return admin_read(job, job->serve);
    job->refusal = (struct item_result){job->errand.error, job->errand.message};
    return OX_FINISH(s, OX_OK);
}

ox_step kafka_admin_begin(struct topic_job *job, const char *name, bool duplicate, ox_step_fn next)
{
    job->name = name;
    if (ox_kafka_permit(job->each.r, OX_ACL_TOPIC, name))
        return kafka_admin_refuse(job, OX_KAFKA_TOPIC_AUTHORIZATION_FAILED, NULL);
    if (duplicate)
        return kafka_admin_refuse(job, OX_KAFKA_INVALID_REQUEST, "The request names this topic more than once.");
    if (ox_kafka_name_is_internal(name))
        return kafka_admin_refuse(job, OX_KAFKA_INVALID_REQUEST, "This is an internal topic, which the broker manages.");
    const struct ox_kafka_relay *relay = job->each.r->server->relay;
    const struct topic_job *whole = job->each.r->state;
    job->serve = next;
    job->errand = (struct ox_kafka_errand){.r = job->each.r, .topic = name, .at = job->each.at, .asked_ns = whole->asked_ns};
    ox_seq_bind(&job->each.seq, &job->errand.op, "kafka.topic.relay");
    if (relay && relay->administer(&job->errand))
        return OX_WAIT(&job->each.seq, admin_relayed);
    if (job->weight)
        ox_kafka_each_overlap(&job->each, job->weight);
    return admin_read(job, next);
}

void kafka_admin_end(struct topic_job *job, enum ox_err err, int16_t *ret_code, const char **ret_message)
{
    struct item_result outcome = job->refusal.code ? job->refusal : kafka_admin_result(job->each.r, job->name, err);
    *ret_code = outcome.code;
    *ret_message = outcome.message;
    job->refusal = (struct item_result){0};
}

void kafka_admin_note_topic(struct topic_job *job, int32_t partitions, const struct ox_kv *configs, bool is_new)
{
    json_auto_t *topic = json_pack("{s:i}", "partitions", partitions);
    for (size_t i = 0; i < configs->count; i++)
        json_object_set_new(topic, configs->pairs[i].key, ox_json_string(configs->pairs[i].value));
    ox_audit_diff(&job->values, is_new ? NULL : topic, is_new ? topic : NULL);
}

void kafka_admin_audit(struct topic_job *job, const char *name, int16_t error)
{
    ox_kafka_audit(job->each.r, name, error, &job->values);
}

static ox_step admin_refreshed(struct ox_seq *s)
{
    return OX_FINISH(s, OX_OK); // the change is stored; if the read has failed, a watch brings it later
}

ox_step kafka_admin_refresh(struct ox_seq *s)
{
    struct topic_job *job = ox_kafka_each_state(s);
    return s->err ? OX_FINISH(s, s->err) : admin_read(job, admin_refreshed);
}

void kafka_admin_release_policies(struct ox_kafka_each *each)
{
    struct topic_job *job = CONTAINER_OF(each, struct topic_job, each);
    if (job->policies.scope)
        scope_put(job->policies.scope);
}

ox_step kafka_admin_read_policies(struct topic_job *job, ox_step_fn next)
{
    if (job->has_policies)
        return OX_GOTO(&job->each.seq, next);
    job->has_policies = true;
    if (!job->each.release)
        job->each.release = kafka_admin_release_policies;
    ox_seq_bind(&job->each.seq, &job->policies.op, "kafka.policies");
    scope_get(job->each.r->server->shard, &job->policies, OX_KAFKA_NAMESPACE);
    return OX_WAIT(&job->each.seq, next);
}

// The limit of the namespace counts only the partitions that exist, so it holds only if the topics take turns.
size_t kafka_admin_weight(const struct topic_job *job, int32_t partitions)
{
    return !job->policies.scope || scope_base(job->policies.scope)->max_topics ? 0 : (size_t)OX_MAX(partitions, 1);
}

struct ox_rules kafka_admin_rules(const struct topic_job *job, const char *topic, const struct ox_rule_configs *configs)
{
    struct policy_scope *scope = job->policies.scope;
    OX_ASSERT(scope);
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name;
    ox_kafka_name_to_broker(&name, topic);
    struct ox_policies policies = *scope_base(scope);
    scope_apply(scope, name.full, &policies);
    struct ox_rules rules = ox_rules_of(configs, &policies, &scope->shard->config);
    return ox_ceiling_apply(ox_ceiling_of_topic(scope->shard, &name), rules);
}

// MirrorMaker copies every value but Kafka's built-in default and a static setting.
int8_t kafka_admin_source(const struct ox_rule *rule)
{
    if (rule->source == OX_RULE_BUILT_IN)
        return SOURCE_DEFAULT;
    return rule->source == OX_RULE_TOPIC_CONFIG ? SOURCE_TOPIC : SOURCE_CLUSTER;
}
