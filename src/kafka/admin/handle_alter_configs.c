// handle_alter_configs.c - IncrementalAlterConfigs, and AlterConfigs as its special case that starts from no overrides.
#include "base/encoding/json.h"
#include "base/log/command.h"
#include "broker/core/guard.h"
#include "kafka/admin/handlers.h"
#include "kafka/groups/configs/configs.h"
#include "kafka/security/viewer.h"
#include "kafka/topics/change.h"
#include "kafka/topics/configs.h"
#include "kafka/topics/defaults.h"
#include "kafka/topics/validated.h"

#define REPEATED_CONFIG "Error due to duplicate config keys"
#define GROUPS_AT_ONCE 10000u // in one change of their metadata node

// What the items of a request share.
struct alterations {
    struct oxk_incremental_alter_configs_request request;
    const bool *duplicate;
    bool replace;
    struct item_result *results;         // of each resource
    struct ox_group_configs_edit groups; // collects changes, because each write costs as much as all groups' configs
    size_t groups_from;                  // the first resource among them
    json_t *author;                      // of those changes, or NULL
};

// Topics overlap. Any other resource makes the next one wait.
struct alteration {
    struct topic_job job;
    struct alterations *all;
    const struct oxk_incremental_alter_configs_request_resource *resource;
    struct ox_kafka_topic_configure configure;
};

// What makes the list of edits itself invalid, or NULL.
static const char *alteration_check(const struct alteration *a)
{
    struct ox_kafka_request *r = a->job.each.r;
    bool seen[OX_KAFKA_CONFIGS] = {0};
    for (size_t i = 0; i < a->resource->n_configs; i++) {
        const struct oxk_incremental_alter_configs_request_config *edit = &a->resource->configs[i];
        const struct ox_kafka_config *config = ox_kafka_config_find(edit->name);
        if (edit->config_operation < OX_KAFKA_EDIT_SET || edit->config_operation > OX_KAFKA_EDIT_SUBTRACT)
            return ox_kafka_printf(r, "Unknown operation %d for %s.", edit->config_operation, edit->name);
        if (!edit->value && edit->config_operation != OX_KAFKA_EDIT_DELETE)
            return ox_kafka_printf(r, "Null value not supported for : %s", edit->name);
        if (config && seen[config - ox_kafka_configs])
            return REPEATED_CONFIG;
        if (config)
            seen[config - ox_kafka_configs] = true;
    }
    return NULL;
}

static const char *config_value(const struct ox_kv *configs, const struct ox_kafka_config *config)
{
    const char *value = ox_kv_find(configs, config->name);
    return value ? value : config->default_value ? config->default_value : "";
}

// Refuses a change that the topic's mirror would undo.
static bool alteration_suits_mirror(struct alteration *a, const struct ox_kv *before, const struct ox_kv *after)
{
    struct ox_kafka_request *r = a->job.each.r;
    if (!a->configure.topic.mirror.read_only || !r->server->mirror_overrides)
        return true;
    for (const struct ox_kafka_config *c = ox_kafka_configs; c->name; c++) {
        if (strcmp(config_value(before, c), config_value(after, c)) == 0 ||
            !r->server->mirror_overrides(r->server, a->job.name, c))
            continue;
        const char *why = ox_kafka_printf(
            r,
            "%s follows the source while the topic is mirrored. Change it there, or here after the failover, "
            "or list it in mirror.topic.properties.exclude.",
            c->name);
        a->job.refusal = (struct item_result){OX_KAFKA_POLICY_VIOLATION, why};
        return false;
    }
    return true;
}

// While the policies cannot be read, they are taken to overrule all that they can.
static struct ox_rules alteration_rules(const struct alteration *a)
{
    static const struct ox_policies worst = {
        .retention_ms = -1, .retention_bytes = -1, .retention_level = OX_LEVEL_TOPIC, .message_bytes_max = 1};
    struct ox_rule_configs configs = ox_kafka_topic_preview(&a->configure.topic);
    return a->job.policies.op.err ? ox_rules_of(&configs, &worst, &a->job.each.r->server->shard->config)
                                  : kafka_admin_rules(&a->job, a->job.name, &configs);
}

// Refuses a value that the topic's Pulsar policy would overrule, since the protocol has no warnings. That includes one that
// is already stored, which would not read back either.
static bool alteration_suits_policies(struct alteration *a)
{
    const struct ox_kafka_topic *topic = &a->configure.topic;
    struct ox_rules rules = alteration_rules(a);
    for (size_t i = 0; i < a->resource->n_configs; i++) {
        const char *name = a->resource->configs[i].name;
        const struct ox_rule *rule = ox_rules_find_replacement(&rules, name);
        if (!rule || rule->source != OX_RULE_TOPIC_POLICY || !ox_kafka_topic_overrides(topic, name))
            continue;
        if (a->job.policies.op.err) {
            a->job.refusal = kafka_admin_result(a->job.each.r, a->job.name, a->job.policies.op.err);
            return false;
        }
        OX_CLEANUP(ox_topic_name_fini)
        struct ox_topic_name stored;
        ox_kafka_name_to_broker(&stored, a->job.name);
        const char *verb = rule == &rules.batch_bytes ? "remove-max-message-size" : "remove-retention";
        OX_CLEANUP(ox_free_ptr)
        char *command = ox_command_dup("oxbowctl topicPolicies %s %s", verb, stored.local);
        const char *why =
            ox_kafka_printf(a->job.each.r,
                            "%s would stay %lld because of the topic's Pulsar policy. Change that policy, "
                            "or first run: %s",
                            name, (long long)rule->value, command);
        a->job.refusal = (struct item_result){OX_KAFKA_POLICY_VIOLATION, why};
        return false;
    }
    return true;
}

static bool alteration_edit(struct ox_kafka_topic_configure *configure, struct ox_kv *configs)
{
    struct alteration *a = CONTAINER_OF(configure, struct alteration, configure);
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv before = {0};
    ox_kv_copy(&before, configs);
    bool valid = true;
    const struct ox_kafka *k = a->job.each.r->server;
    for (size_t i = 0; a->all->replace && i < OX_KAFKA_CONFIGS; i++)
        if (!ox_kafka_configs[i].is_own) // a tool that replaces all configs may know only Kafka's
            ox_kafka_topic_reset(k, &configure->topic, ox_kafka_configs[i].name);
    for (size_t i = 0; i < a->resource->n_configs && valid; i++) {
        const struct oxk_incremental_alter_configs_request_config *edit = &a->resource->configs[i];
        if (edit->config_operation == OX_KAFKA_EDIT_DELETE) {
            ox_kafka_topic_reset(k, &configure->topic, edit->name);
            continue;
        }
        ox_kv_remove(&configure->topic.inherited, edit->name);
        valid = ox_kafka_configs_edit(configs, (enum ox_kafka_config_edit)edit->config_operation, edit->name,
                                      edit->value, &why);
    }
    if (valid && !configure->topic.rules.managed && !before.count && !configs->count)
        return false; // storing no configs would still make a Pulsar topic count as used by Kafka clients
    valid = valid && ox_kafka_validation_check(k->shard, configs, &before, &why);
    if (valid && ox_kafka_configs_check(configs, &before, ox_kafka_topic_has_cold_storage(k, configure->name), &why))
        return alteration_suits_mirror(a, &before, configs) && alteration_suits_policies(a) && !a->all->request.validate_only;
    a->job.refusal = (struct item_result){OX_KAFKA_INVALID_CONFIG, ox_kafka_strdup(a->job.each.r, why.data)};
    return false;
}

static ox_step alteration_finish(struct ox_seq *s)
{
    struct alteration *a = ox_kafka_each_state(s);
    struct ox_kafka_request *r = a->job.each.r;
    const char *broker = a->configure.owner.broker;
    if (s->err && a->configure.stored)
        return kafka_admin_refuse(&a->job, OX_KAFKA_REQUEST_TIMED_OUT,
                                  ox_kafka_printf(r, "The change is stored, but not yet in force on %s: %s. Repeat it.",
                                                  *broker ? broker : "every broker", ox_err_text(s->err)));
    if (s->err == OX_E_NOT_ALLOWED && strcmp(a->job.name, OX_GUARDED_NAME) == 0)
        return kafka_admin_refuse(&a->job, OX_KAFKA_POLICY_VIOLATION, OX_GUARDED_SHAPE_TEXT);
    if (s->err == OX_E_UNSUPPORTED && *broker)
        return kafka_admin_refuse(
            &a->job, OX_KAFKA_POLICY_VIOLATION,
            ox_kafka_printf(r,
                            "The broker %s serves this topic, and is too old to enforce the configs "
                            "of a topic that was created through Pulsar. Upgrade it, and try again.",
                            broker));
    if (s->err == OX_E_CANCELED && !a->job.refusal.code) // there was nothing to store
        ox_audit_diff(&a->job.values, NULL, NULL);
    return OX_FINISH(s, s->err == OX_E_CANCELED ? OX_OK : s->err);
}

static ox_step alteration_write(struct ox_seq *s)
{
    struct alteration *a = ox_kafka_each_state(s);
    a->configure = (struct ox_kafka_topic_configure){
        .name = a->job.name, .any = true, .who = a->job.each.r->who, .values = &a->job.values, .edit = alteration_edit};
    ox_seq_bind(s, &a->configure.op, "kafka.topic.configure");
    ox_kafka_topic_configure(a->job.each.r->server, &a->configure);
    return OX_WAIT(s, alteration_finish);
}

static ox_step alteration_read_policies(struct ox_seq *s)
{
    return s->err ? OX_FINISH(s, s->err) : kafka_admin_read_policies(ox_kafka_each_state(s), alteration_write);
}

// The broker writes dead letters with the permissions of the client that has asked for them. It checks those for each
// batch, but a client that cannot write any learns that here.
static bool alteration_may_write_letters(struct alteration *a, const char *group, const json_t *changes)
{
    struct ox_kafka_request *r = a->job.each.r;
    const char *topic = ox_json_text(changes, ox_group_config_name(OX_GROUP_LETTERS_TOPIC));
    if (!a->all->replace && !json_object_get(changes, ox_group_config_name(OX_GROUP_LETTERS_TOPIC)))
        topic = ox_group_letters(r->server, group).topic;
    return !ox_group_changes_want_letters(changes) || !topic || !*topic ||
           ox_kafka_may(r, OX_ACL_WRITE, OX_ACL_TOPIC, topic);
}

// The change is only collected, and counts as a success until alteration_groups_stored knows better.
static ox_step alteration_of_group(struct alteration *a)
{
    struct ox_kafka_request *r = a->job.each.r;
    const char *group = a->resource->resource_name, *wrong = alteration_check(a);
    if (ox_kafka_permit(r, OX_ACL_GROUP, group))
        return kafka_admin_refuse(&a->job, OX_KAFKA_GROUP_AUTHORIZATION_FAILED, NULL);
    if (wrong || !*group || a->all->duplicate[a->job.each.at])
        return kafka_admin_refuse(&a->job, OX_KAFKA_INVALID_REQUEST, wrong ? wrong : "Name each group, and only once.");
    json_auto_t *changes = json_object();
    for (size_t i = 0; i < a->resource->n_configs; i++) {
        const struct oxk_incremental_alter_configs_request_config *edit = &a->resource->configs[i];
        if (json_object_get(changes, edit->name))
            return kafka_admin_refuse(&a->job, OX_KAFKA_INVALID_REQUEST, REPEATED_CONFIG);
        if (edit->config_operation > OX_KAFKA_EDIT_DELETE)
            return kafka_admin_refuse(&a->job, OX_KAFKA_INVALID_CONFIG, "No config of a group is a list. Set it instead.");
        json_object_set_new_nocheck(changes, edit->name,
                                    ox_json_string(edit->config_operation == OX_KAFKA_EDIT_SET ? edit->value : NULL));
    }
    if (!ox_group_configs_check(r->server, &a->all->groups, group, changes))
        return kafka_admin_refuse(&a->job, OX_KAFKA_INVALID_CONFIG, ox_kafka_strdup(r, a->all->groups.why));
    if (!alteration_may_write_letters(a, group, changes))
        return kafka_admin_refuse(&a->job, OX_KAFKA_TOPIC_AUTHORIZATION_FAILED,
                                  "Configuring dead letters needs the permission WRITE on the dead-letter topic.");
    if (!a->all->groups.changes) {
        a->all->groups.changes = json_object();
        a->all->groups_from = a->job.each.at;
    }
    json_object_set(a->all->groups.changes, group, changes);
    return OX_FINISH(&a->job.each.seq, OX_OK);
}

static ox_step alteration_begin(struct ox_seq *s);

static ox_step alteration_groups_stored(struct ox_seq *s)
{
    struct alteration *a = ox_kafka_each_state(s);
    struct ox_kafka_request *r = a->job.each.r;
    struct item_result result = {s->err == OX_E_TOO_BIG ? OX_KAFKA_POLICY_VIOLATION : kafka_admin_result(r, "", s->err).code,
                                 ox_kafka_strdup(r, a->all->groups.why)};
    for (size_t i = a->all->groups_from; i < a->job.each.at; i++) {
        const char *group = a->all->request.resources[i].resource_name;
        if (a->all->request.resources[i].resource_type != RESOURCE_GROUP || a->all->results[i].code)
            continue;
        if (result.code)
            a->all->results[i] = result;
        else
            ox_group_configs_audit(&a->all->groups, group, &a->job.values);
        kafka_admin_audit(&a->job, group, (int16_t)result.code);
    }
    json_decref(a->all->groups.changes);
    json_decref(a->all->groups.replaced);
    a->all->groups = (struct ox_group_configs_edit){0};
    s->err = OX_OK;
    return OX_GOTO(s, alteration_begin);
}

static ox_step alteration_store_groups(struct alteration *a)
{
    const struct ox_principal *who = a->job.each.r->who;
    if (who->role && !a->all->author)
        a->all->author = ox_kafka_viewer_encode(who);
    if (who->role && !a->all->author)
        a->all->author = json_object(); // it has no permissions
    a->all->groups = (struct ox_group_configs_edit){.changes = a->all->groups.changes,
                                                    .author = a->all->author,
                                                    .replace = a->all->replace,
                                                    .validate_only = a->all->request.validate_only,
                                                    .replaced = json_object()};
    ox_seq_bind(&a->job.each.seq, &a->all->groups.op, "kafka.group.configure");
    ox_group_configs_edit(a->job.each.r->server, &a->all->groups);
    return OX_WAIT(&a->job.each.seq, alteration_groups_stored);
}

static const char *resource_refusal(int8_t type)
{
    switch (type) {
    case RESOURCE_LOGGER: return "Oxbow has no loggers. Set logLevel with oxbowctl brokers update-dynamic-config.";
    case RESOURCE_CLIENT_METRICS: return "Oxbow does not collect the metrics of clients. Read them from the clients.";
    default:
        return "Only topic and group configs can be changed here. Change broker settings in oxbowd.conf or with "
               "oxbowctl "
               "brokers.";
    }
}

static ox_step alteration_begin(struct ox_seq *s)
{
    struct alteration *a = ox_kafka_each_state(s);
    a->all = ((struct alteration *)a->job.each.r->state)->all;
    bool is_last = a->job.each.at == a->all->request.n_resources;
    if (a->all->groups.changes && (is_last || json_object_size(a->all->groups.changes) == GROUPS_AT_ONCE))
        return alteration_store_groups(a);
    if (is_last)
        return OX_FINISH(s, OX_OK);
    a->resource = &a->all->request.resources[a->job.each.at];
    if (a->resource->resource_type == RESOURCE_GROUP)
        return alteration_of_group(a);
    if (a->resource->resource_type != RESOURCE_TOPIC && ox_kafka_permit(a->job.each.r, OX_ACL_CLUSTER, NULL))
        return kafka_admin_refuse(&a->job, OX_KAFKA_CLUSTER_AUTHORIZATION_FAILED, NULL);
    const char *wrong = alteration_check(a);
    if (a->resource->resource_type != RESOURCE_TOPIC)
        wrong = resource_refusal(a->resource->resource_type);
    else if (!*a->resource->resource_name)
        wrong = "Name a topic. The defaults of all topics are the settings that start with kafkaLog.";
    if (wrong)
        return kafka_admin_refuse(&a->job, OX_KAFKA_INVALID_REQUEST, wrong);
    a->job.weight = 1;
    return kafka_admin_begin(&a->job, a->resource->resource_name, a->all->duplicate[a->job.each.at], alteration_read_policies);
}

static void alteration_end(struct ox_kafka_each *each, enum ox_err err)
{
    struct alteration *a = CONTAINER_OF(each, struct alteration, job.each);
    int16_t code;
    const char *message;
    if (each->at == a->all->request.n_resources)
        return;
    kafka_admin_end(&a->job, err, &code, &message);
    a->all->results[each->at] = (struct item_result){code, message};
    if (code || a->all->request.resources[each->at].resource_type != RESOURCE_GROUP)
        kafka_admin_audit(&a->job, a->all->request.resources[each->at].resource_name, code);
}

static void alteration_reply(struct ox_kafka_request *r)
{
    const struct alteration *a = r->state;
    for (size_t i = 0; i < a->all->request.n_resources; i++) {
        const struct oxk_incremental_alter_configs_request_resource *of = &a->all->request.resources[i];
        struct item_result result = a->all->results[i];
        if (a->all->replace) {
            struct oxk_alter_configs_response *response = r->response;
            *OX_KAFKA_APPEND(&r->arena, response, responses) = (struct oxk_alter_configs_response_result){
                result.code, result.message, of->resource_type, of->resource_name};
        } else {
            struct oxk_incremental_alter_configs_response *response = r->response;
            *OX_KAFKA_APPEND(&r->arena, response, responses) = (struct oxk_incremental_alter_configs_response_result){
                result.code, result.message, of->resource_type, of->resource_name};
        }
    }
    ox_kafka_reply(r);
}

static void alteration_release(struct ox_kafka_each *each)
{
    struct alteration *a = CONTAINER_OF(each, struct alteration, job.each);
    json_decref(a->all->groups.changes);
    json_decref(a->all->groups.replaced);
    json_decref(a->all->author);
    kafka_admin_release_policies(each);
}

// One more item follows the resources, and stores the last groups.
static void alteration_start(struct ox_kafka_request *r, const struct oxk_incremental_alter_configs_request *request)
{
    struct alteration *a = ox_kafka_each(r, sizeof *a, request->n_resources + 1, alteration_begin);
    a->job.each.item_done = alteration_end;
    a->job.each.all_done = alteration_reply;
    a->job.each.release = alteration_release;
    a->all = ox_kafka_alloc(r, 1, sizeof *a->all);
    a->all->request = *request;
    a->all->results = ox_kafka_alloc(r, request->n_resources, sizeof *a->all->results);
    a->all->replace = r->api->key == OX_KAFKA_API_ALTER_CONFIGS;
    a->all->duplicate = ox_kafka_duplicates(&r->arena, OX_KAFKA_TYPE(a->resource), request->resources, request->n_resources);
}

void kafka_handle_incremental_alter_configs(struct ox_kafka_request *r)
{
    alteration_start(r, r->body);
}

void kafka_handle_alter_configs(struct ox_kafka_request *r)
{
    const struct oxk_alter_configs_request *request = r->body;
    struct oxk_incremental_alter_configs_request edits = {.validate_only = request->validate_only};
    for (size_t i = 0; i < request->n_resources; i++) {
        const struct oxk_alter_configs_request_resource *from = &request->resources[i];
        struct oxk_incremental_alter_configs_request_resource *to = OX_KAFKA_APPEND(&r->arena, &edits, resources);
        to->resource_type = from->resource_type;
        to->resource_name = from->resource_name;
        OX_KAFKA_ARRAY(&r->arena, to, configs, from->n_configs);
        for (size_t j = 0; j < from->n_configs; j++) {
            to->configs[j].name = from->configs[j].name;
            to->configs[j].value = from->configs[j].value;
        }
    }
    alteration_start(r, &edits);
}
