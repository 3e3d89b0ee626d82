// topics.c - a topic in Kafka's terms: creating it, and its configs, ACLs and mirror.
#include <string.h>

#include "admin/kafka/handlers.h"
#include "admin/kafka/listener.h"
#include "admin/rest/access.h"
#include "admin/rest/warning.h"
#include "base/text.h"
#include "broker/policy/topic_policies.h"
#include "kafka/acl/store.h"
#include "kafka/log/rules/stored.h"
#include "kafka/mirror/state/registry.h"
#include "kafka/security/doubt.h"
#include "kafka/security/permit.h"
#include "kafka/topics/change.h"
#include "kafka/topics/configs.h"
#include "kafka/topics/defaults.h"

#define ACLS_SHOWN_MAX 1000u

// A step that ends without an error has answered the request.
struct topic_job {
    struct ox_seq seq;
    struct admin_request *r;
    struct ox_kafka *server;
    char *name; // Kafka's
    struct ox_op read;
    struct ox_topic_policies_get policies;
    struct ox_rule_configs_get stored;
    struct ox_kafka_topic_create create;
};

static struct topic_job *job_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct topic_job, seq);
}

// The name by which Kafka clients know a topic, or NULL. The caller frees it.
static char *topic_dup_kafka_name(const struct ox_topic_name *topic)
{
    if (topic->domain != OX_DOMAIN_PERSISTENT || strcmp(topic->ns, OX_KAFKA_NAMESPACE) != 0)
        return NULL;
    OX_CLEANUP(ox_str_fini)
    struct ox_str node = {0};
    ox_name_encode(&node, topic->local);
    return ox_kafka_name_from_node(ox_str_get(&node));
}

static void job_done(struct ox_seq *s, enum ox_err err)
{
    struct topic_job *job = job_of(s);
    if (err)
        admin_topic_error(job->r, err == OX_E_TOPIC_FENCED ? OX_E_TOPIC_NOT_FOUND : err, job->create.create.why);
    ox_kv_fini(&job->create.configs);
    json_decref(job->policies.own);
    ox_kafka_release(job->server);
    ox_free(job->name);
    ox_free(job);
}

// `status` answers a name that Kafka clients cannot use.
static void job_start(struct admin_request *r, unsigned status, ox_step_fn first)
{
    struct ox_kafka *k = admin_kafka_require(r);
    char *name = k ? topic_dup_kafka_name(&r->topic) : NULL;
    if (k && !name) {
        const char *why = ox_kafka_name_check(r->topic.local);
        admin_fail(r, status, "%s is not the name of a Kafka topic. %s", r->topic.full,
                   why ? why : "Those are the persistent topics of " OX_KAFKA_NAMESPACE ", without their partitions.");
    }
    if (!name)
        return;
    struct topic_job *job = ox_malloc_raw(sizeof *job);
    *job = (struct topic_job){.r = r, .server = k, .name = name, .create = {.name = name, .inherits = true}};
    ox_kafka_hold(k);
    ox_seq_start(&job->seq, k->shard->loop, "admin.kafka_topic", first, job_done);
}

// ---- describing

json_t *admin_topic_mirror(const struct admin_request *r, const struct ox_topic_name *topic)
{
    const struct ox_kafka *k = r->admin->kafka;
    OX_CLEANUP(ox_free_ptr)
    char *name = k && k->serving ? topic_dup_kafka_name(topic) : NULL;
    if (!name)
        return NULL;
    bool named = ox_auth_decide(k->shard->auth, &r->principal, &(struct ox_auth_request){.action = OX_AUTH_SUPERUSER}, NULL);
    OX_MAP_EACH_OF(&k->mirrors->mirrors, const struct mirror, node, mirror) {
        const struct planned_topic *t = mirror->exists ? plan_find(&mirror->plan, name) : NULL;
        if (t && t->phase < PHASE_RELEASED)
            return json_pack("{s:s, s:s*}", "state", plan_forwards(t) ? "forwarded" : "read-only", "name",
                             named ? mirror->name : NULL);
    }
    return NULL;
}

static json_t *describe_config(const struct ox_kafka *k, const struct ox_kafka_topic *topic,
                               const struct ox_kafka_config *config, const struct ox_rules *rules)
{
    static const char *const sources[] = {
        [OX_RULE_BUILT_IN] = "default",           [OX_RULE_INHERITED] = "broker",   [OX_RULE_SETTING] = "broker",
        [OX_RULE_NAMESPACE_POLICY] = "namespace", [OX_RULE_TOPIC_POLICY] = "topic", [OX_RULE_TOPIC_CONFIG] = "topic",
    };
    const char *stored = ox_kv_find(&topic->configs, config->name);
    struct ox_rule own = {.source = stored ? OX_RULE_INHERITED : OX_RULE_BUILT_IN};
    if (ox_kafka_topic_overrides(topic, config->name))
        own.source = OX_RULE_TOPIC_CONFIG;
    const struct ox_rule *other = topic->internal ? NULL : ox_rules_find_replacement(rules, config->name);
    json_t *value =
        other ? json_sprintf("%lld", (long long)other->value) : ox_json_string(stored ? stored : config->default_value);
    const struct ox_rule *rule = other ? other : &own;
    const char *remedy = config->help ? ox_kafka_topic_remedy(k, topic, config->name) : config->remedy;
    return json_pack("{s:s, s:o, s:s, s:s, s:b, s:s*}", "name", config->name, "value", value, "source",
                     sources[rule->source], "setBy", ox_rule_origin(rule), "enforced", !remedy, "remedy", remedy);
}

static json_t *describe_configs(const struct topic_job *job, const struct ox_kafka_topic *topic)
{
    struct ox_rules rules = ox_rules_of(&job->stored.configs, &job->policies.applied, &job->server->shard->config);
    json_t *configs = json_array();
    for (const struct ox_kafka_config *config = ox_kafka_configs; config->name; config++)
        json_array_append_new(configs, describe_config(job->server, topic, config, &rules));
    return configs;
}

static json_t *describe_acl(const struct ox_auth *auth, const struct oxk_access_record_acl *acl)
{
    return json_pack(
        "{s:o, s:o, s:s, s:s, s:s, s:o, s:s*, s:s*}", "principal", admin_string(acl->principal, strlen(acl->principal)),
        "host", admin_string(acl->host, strlen(acl->host)), "operation", ox_acl_operation_name(acl->operation),
        "permission", acl->permission == OX_ACL_DENY ? "DENY" : "ALLOW", "patternType",
        acl->pattern == OX_ACL_PREFIXED ? "PREFIXED" : "LITERAL", "name", admin_string(acl->name, strlen(acl->name)),
        "mirror", *acl->origin ? acl->origin : NULL, "warning", ox_kafka_acl_doubt(auth, acl));
}

static void describe_add_acls(json_t *out, const struct ox_kafka *k, const char *topic)
{
    const struct ox_access *access = k->access;
    json_t *acls = json_array();
    json_int_t count = 0;
    bool damaged = false;
    for (size_t node = 0; access && node < OX_ACCESS_NODES; node++) {
        const struct oxk_access_record *record = &access->nodes[node].record;
        damaged |= access->nodes[node].damaged;
        for (size_t i = 0; i < record->n_acls; i++)
            if (record->acls[i].resource == OX_ACL_TOPIC && ox_acl_covers(&record->acls[i], topic) && ++count <= ACLS_SHOWN_MAX)
                json_array_append_new(acls, describe_acl(k->shard->auth, &record->acls[i]));
    }
    json_object_set_new(out, "acls", json_pack("{s:I, s:b, s:o}", "total", count, "damaged", damaged, "entries", acls));
}

static ox_step describe_answer(struct ox_seq *s)
{
    struct topic_job *job = job_of(s);
    const struct ox_kafka *k = job->server;
    const struct ox_kafka_topic *topic = ox_kafka_topic_find(k, job->name);
    if (!topic)
        return OX_FINISH(s, OX_E_TOPIC_NOT_FOUND);
    json_t *out =
        json_pack("{s:s, s:s, s:i, s:b, s:b, s:o*}", "name", topic->name, "id", ox_kafka_uuid_format(topic->id).text,
                  "partitions", topic->partitions, "createdThroughKafka", topic->native, "authorization",
                  ox_auth_authorizes(k->shard->auth), "mirror", admin_topic_mirror(job->r, &job->r->topic));
    json_object_set_new(out, "usedByKafka", json_boolean(job->stored.configs.used));
    if (s->err)
        admin_warn(job->r, "the configs are left out until the topic's Pulsar policies can be read; "
                           "oxbowctl topicPolicies get-retention shows the cause");
    else if (admin_may_read_configs(job->r))
        json_object_set_new(out, "configs", describe_configs(job, topic));
    if (ox_kafka_principal_may(k, &job->r->principal, (struct ox_acl_action){OX_ACL_DESCRIBE, OX_ACL_CLUSTER, NULL}))
        describe_add_acls(out, k, topic->name);
    admin_json(job->r, HTTP_OK, out);
    return OX_FINISH(s, OX_OK);
}

static ox_step describe_read_policies(struct ox_seq *s)
{
    struct topic_job *job = job_of(s);
    ox_seq_bind(s, &job->policies.op, "kafka.topic.policies");
    ox_topic_policies_get(job->server->shard, &job->policies, &job->r->topic);
    return OX_WAIT(s, describe_answer);
}

// The catalog does not know whether Kafka clients have used a topic.
static ox_step describe_read_use(struct ox_seq *s)
{
    struct topic_job *job = job_of(s);
    ox_seq_bind(s, &job->stored.op, "kafka.topic.use");
    ox_rule_configs_get(job->server->shard, &job->stored, &job->r->topic);
    return OX_THEN(s, describe_read_policies);
}

// The catalog may lag behind another broker's change.
static ox_step describe_read(struct ox_seq *s)
{
    struct topic_job *job = job_of(s);
    if (!job->server->serving)
        return OX_FINISH(s, OX_E_SHUTDOWN);
    ox_seq_bind(s, &job->read, "kafka.topic.read");
    ox_kafka_topic_read(job->server, &job->read, job->name);
    return OX_THEN(s, describe_read_use);
}

void admin_describe_kafka_topic(struct admin_request *r)
{
    job_start(r, HTTP_NOT_FOUND, describe_read);
}

// ---- creating

// oxbowctl sends a list of NAME=VALUE, because a value may contain commas.
static bool create_read_configs(struct ox_kv *out, json_t *configs, bool has_cold_storage, struct ox_str *why)
{
    bool valid = !configs || json_is_object(configs) || admin_texts_only(configs);
    OX_JSON_MEMBERS(configs, name, value)
        valid = valid && json_is_string(value) &&
                ox_kafka_configs_edit(out, OX_KAFKA_EDIT_SET, name, json_string_value(value), why);
    OX_JSON_EACH(valid ? configs : NULL, item) {
        const char *text = json_string_value(item), *equals = strchr(text, '=');
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_strndup(text, strcspn(text, "="));
        valid = equals && ox_kafka_configs_edit(out, OX_KAFKA_EDIT_SET, name, equals + 1, why);
    }
    if (!valid && !why->len)
        ox_str_adds(why, "\"configs\" must be an object of strings, or a list of NAME=VALUE");
    return valid && ox_kafka_configs_check(out, has_cold_storage, why);
}

// False if it has answered the request.
static bool create_read_body(struct topic_job *job)
{
    json_t *body, *configs = NULL;
    json_int_t count = OX_MAX(job->server->shard->config.default_partitions, 1);
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    if (!admin_body(job->r, &body))
        return false;
    if (body && json_unpack(body, "{s?I, s?o !}", "partitions", &count, "configs", &configs))
        admin_fail(job->r, HTTP_BAD_REQUEST, "the body must be an object with the number \"partitions\" and \"configs\"");
    else if (count < 1 || count > OX_PARTITIONS_MAX)
        admin_fail(job->r, HTTP_BAD_REQUEST, "a topic has from 1 to %u partitions, not %lld", OX_PARTITIONS_MAX, count);
    else if (ox_kafka_name_is_internal(job->name))
        admin_fail(job->r, HTTP_BAD_REQUEST, "%s is an internal topic, which the broker manages", job->name);
    else if (!create_read_configs(&job->create.configs, configs, ox_kafka_topic_has_cold_storage(job->server, job->name), &why))
        admin_fail(job->r, HTTP_BAD_REQUEST, "%s", ox_str_get(&why));
    job->create.partitions = (int32_t)count;
    return !job->r->answered;
}

static void create_warn_unenforced(struct admin_request *r, const struct ox_kv *configs, const char *config)
{
    const char *remedy = ox_kafka_config_remedy(configs, config);
    if (!remedy)
        return;
    OX_CLEANUP(ox_free_ptr)
    char *warning = ox_asprintf("%s is stored but not enforced. %s", config, remedy);
    admin_warn(r, warning);
}

static ox_step create_answer(struct ox_seq *s)
{
    const struct ox_kv *configs = &job_of(s)->create.configs;
    for (size_t i = 0; i < configs->count; i++)
        create_warn_unenforced(job_of(s)->r, configs, configs->pairs[i].key);
    const char *size = ox_kv_find(configs, "max.message.bytes");
    if (ox_config_number(size, 0) > job_of(s)->server->shard->config.message_bytes_max)
        admin_warn(job_of(s)->r,
                   "max.message.bytes is above the broker's maxMessageSize, which applies until you raise it");
    admin_empty(job_of(s)->r, HTTP_NO_CONTENT);
    return OX_FINISH(s, OX_OK);
}

// Only the mirrors' plans tell whether the name belongs to a source, so they must have been read.
static ox_step create_write(struct ox_seq *s)
{
    struct topic_job *job = job_of(s);
    if (!admin_kafka_awaited(job->r, s) || !create_read_body(job))
        return OX_FINISH(s, OX_OK);
    if (!ox_mirrors_ready(job->server)) {
        admin_fail(job->r, HTTP_SERVICE_UNAVAILABLE, "the broker has not read its mirrors yet; try again");
        return OX_FINISH(s, OX_OK);
    }
    job->create.create.why = ox_request_partitions_refusal(job->server->shard, (uint64_t)job->create.partitions);
    if (job->create.create.why)
        return OX_FINISH(s, OX_E_NOT_ALLOWED);
    ox_seq_bind(s, &job->create.op, "kafka.topic.create");
    ox_kafka_topic_create(job->server, &job->create);
    return OX_THEN(s, create_answer);
}

static ox_step create_await_catalog(struct ox_seq *s)
{
    return admin_kafka_await(job_of(s)->server, s, create_write);
}

void admin_create_kafka_topic(struct admin_request *r)
{
    job_start(r, HTTP_BAD_REQUEST, create_await_catalog);
}
