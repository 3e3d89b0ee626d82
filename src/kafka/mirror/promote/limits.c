// limits.c - the table of limits, what the source and its clients need of each, and what the brokers here allow.
//
// tests/kafka/kafka_settings.py has the reason why each of Kafka's other settings does not matter.
#include "kafka/mirror/promote/limits.h"

#include <stdio.h>
#include <string.h>

#include "base/sets/search.h"
#include "base/text.h"
#include "kafka/groups/model/offsets.h"
#include "kafka/log/state/producers.h"
#include "kafka/mirror/promote/driver.h"
#include "kafka/mirror/relay/members.h"
#include "kafka/mirror/source/broker_settings.h"
#include "kafka/topics/change.h"
#include "kafka/topics/configs.h"
#include "kafka/topics/defaults.h"

#define BATCH_BYTES_MAX (64 << 20) // the highest value of the setting
#define TEXT_BYTES_MAX 3000u       // after which further differences are only counted
#define TOPIC_SIZE "max.message.bytes"

enum { RESOURCE_TOPIC = 2, RESOURCE_BROKER = 4, RESOURCE_GROUP = 32 };

enum limit_id {
    LIMIT_REQUEST,
    LIMIT_ENTRY,
    LIMIT_CREATION,
    LIMIT_BATCH,
    LIMIT_PAST,
    LIMIT_FUTURE,
    LIMIT_SESSION_MIN,
    LIMIT_SESSION_MAX,
    LIMIT_SESSION,
    LIMIT_MEMBERS,
    LIMIT_SHARE_MEMBERS,
    LIMIT_ASSIGNORS,
    LIMIT_METADATA,
    LIMIT_OFFSET_EXPIRY,
    LIMIT_TRANSACTION,
    LIMIT_ID_EXPIRY,
    LIMIT_TWO_PHASES,
    LIMIT_PRODUCER_EXPIRY,
    LIMITS
};

// A higher value accepts more, except with `floor`. True counts as 1, and a list as the number of its unknown items.
static const struct limit {
    const char *setting;    // Oxbow's, or NULL if the limit is fixed
    const char *configs[3]; // Kafka's, of brokers, topics or groups
    bool forwarding;        // it applies before the promotion too
    bool floor;
    int64_t most;      // if not 0: the highest value that the setting takes
    int64_t unlimited; // if not 0: what Kafka has, or once had, by default
    int64_t usual;     // Oxbow's default, which is enough for such a source unless its clients ask for more
} limits[LIMITS] = {
    [LIMIT_REQUEST] = {"kafkaMaxRequestSize", .configs = {"socket.request.max.bytes"}, .forwarding = true, .most = 1 << 30},
    [LIMIT_ENTRY] = {"maxMessageSize", .configs = {"message.max.bytes", "max.message.bytes"}, .forwarding = true},
    [LIMIT_CREATION] = {"allowAutoTopicCreation", .configs = {"auto.create.topics.enable"}, .forwarding = true},
    [LIMIT_BATCH] = {"kafkaMessageMaxBytes", .configs = {"message.max.bytes"}, .most = BATCH_BYTES_MAX},
    [LIMIT_PAST] = {"kafkaLogMessageTimestampBeforeMaxMs", .configs = {"log.message.timestamp.before.max.ms"}},
    [LIMIT_FUTURE] = {"kafkaLogMessageTimestampAfterMaxMs", .configs = {"log.message.timestamp.after.max.ms"},
                      .unlimited = INT64_MAX, .usual = 3600000},
    [LIMIT_SESSION_MIN] = {"kafkaGroupMinSessionTimeoutMs", .configs = {"group.min.session.timeout.ms"}, .floor = true},
    [LIMIT_SESSION_MAX] = {"kafkaGroupMaxSessionTimeoutMs", .configs = {"group.max.session.timeout.ms"}},
    [LIMIT_SESSION] = {"kafkaGroupConsumerSessionTimeoutMs",
                       .configs = {"group.consumer.session.timeout.ms", "consumer.session.timeout.ms"}},
    [LIMIT_MEMBERS] = {"kafkaGroupMaxSize", .configs = {"group.max.size", "group.consumer.max.size"},
                       .unlimited = INT32_MAX, .usual = 10000},
    [LIMIT_SHARE_MEMBERS] = {"kafkaGroupShareMaxSize", .configs = {"group.share.max.size"}},
    [LIMIT_ASSIGNORS] = {NULL, .configs = {"group.consumer.assignors"}},
    [LIMIT_METADATA] = {NULL, .configs = {"offset.metadata.max.bytes"}},
    [LIMIT_OFFSET_EXPIRY] = {"kafkaOffsetsRetentionMinutes", .configs = {"offsets.retention.minutes"}},
    [LIMIT_TRANSACTION] = {"kafkaTransactionMaxTimeoutMs", .configs = {"transaction.max.timeout.ms"}},
    [LIMIT_ID_EXPIRY] = {"kafkaTransactionalIdExpirationMs", .configs = {"transactional.id.expiration.ms"}},
    [LIMIT_TWO_PHASES] = {NULL, .configs = {"transaction.two.phase.commit.enable"}},
    [LIMIT_PRODUCER_EXPIRY] = {NULL, .configs = {"producer.id.expiration.ms"}},
};

// These follow the source, so they are compared only where the mirror excludes them. Compaction refuses records without keys.
static const char *const topic_limits[] = {"max.message.bytes", "message.timestamp.before.max.ms",
                                           "message.timestamp.after.max.ms", "cleanup.policy"};

// Brokers tell each other their limits under these names.
static const char *limit_name(enum limit_id id)
{
    return limits[id].setting ? limits[id].setting : limits[id].configs[0];
}

static bool limit_exceeds(enum limit_id id, int64_t value, int64_t other)
{
    return limits[id].floor ? value < other : value > other;
}

static int64_t config_number(const char *name, const char *value)
{
    int64_t number = 0;
    if (strcmp(name, "cleanup.policy") == 0)
        return !strstr(value, "compact");
    if (ox_parse_i64(value, INT64_MIN, INT64_MAX, &number) == OX_OK || !ox_ends_with(name, ".assignors"))
        return number + (strcasecmp(value, "true") == 0);
    for (struct ox_word w = {.at = value}; ox_word_next(&w, ", ");) {
        OX_CLEANUP(ox_free_ptr)
        char *item = ox_strndup(w.at, w.len);
        const char *own = ox_skip_prefix(item, "org.apache.kafka.coordinator.group.assignor.");
        number += !ox_words_have("uniform range UniformAssignor RangeAssignor", " ", own, strlen(own));
    }
    return number;
}

// ---- on each broker

static int64_t default_number(const struct ox_kafka_settings *settings, const char *config)
{
    const char *value = ox_kafka_default_find(settings, config);
    return config_number(config, value ? value : ox_kafka_config_find(config)->default_value);
}

static void use_note(json_t *uses, enum limit_id id, int64_t value, const char *group)
{
    json_t *use = ox_json_object_at(uses, limit_name(id));
    if (!json_object_size(use) || limit_exceeds(id, value, ox_json_int(use, "value")))
        json_object_update_new(use, json_pack("{s:I, s:o}", "value", (json_int_t)value, "group", ox_json_string(group)));
}

static json_t *uses_list(const struct ox_mirrors *m, const json_t *groups)
{
    json_auto_t *members = json_array(), *sizes = json_object();
    json_t *uses = json_object();
    seen_list(m->relays, ox_now_ns(m->loop), members);
    OX_JSON_EACH(members, pair) {
        const char *group = json_string_value(json_array_get(pair, 0)), *id = json_string_value(json_array_get(pair, 1));
        const struct seen_member *seen =
            json_object_get(groups, group) ? seen_find(m->relays, ox_now_ns(m->loop), group, id) : NULL;
        if (!seen)
            continue;
        json_object_set_new(sizes, group, json_integer(ox_json_int(sizes, group) + 1));
        use_note(uses, LIMIT_MEMBERS, ox_json_int(sizes, group), group);
        if (seen->protocol) {
            use_note(uses, LIMIT_SESSION_MIN, seen->session_ms, group);
            use_note(uses, LIMIT_SESSION_MAX, seen->session_ms, group);
        }
    }
    return uses;
}

// {"broker", "limits": {name: value}, "uses": {name: {"value", "group"}}, "settings": {name: text}}
json_t *limits_report(const struct ox_mirrors *m, const json_t *groups)
{
    const struct ox_kafka_settings *k = &m->server->settings;
    const int64_t values[LIMITS] = {
        [LIMIT_REQUEST] = k->request_bytes_max,
        [LIMIT_ENTRY] = ox_kafka_default_ceiling(m->server).bytes,
        [LIMIT_CREATION] = m->shard->config.auto_topic_creation,
        [LIMIT_BATCH] = m->shard->config.kafka_batch_bytes_max,
        [LIMIT_PAST] = default_number(k, "message.timestamp.before.max.ms"),
        [LIMIT_FUTURE] = default_number(k, "message.timestamp.after.max.ms"),
        [LIMIT_SESSION_MIN] = k->groups.session_ms_min,
        [LIMIT_SESSION_MAX] = k->groups.session_ms_max,
        [LIMIT_SESSION] = k->groups.session_ms,
        [LIMIT_MEMBERS] = k->groups.members_max,
        [LIMIT_SHARE_MEMBERS] = k->groups.share_members_max,
        [LIMIT_METADATA] = OFFSET_METADATA_BYTES_MAX,
        [LIMIT_OFFSET_EXPIRY] = k->groups.retention_minutes,
        [LIMIT_TRANSACTION] = k->transaction_timeout_ms_max,
        [LIMIT_ID_EXPIRY] = k->transaction_expiry_ms,
        [LIMIT_PRODUCER_EXPIRY] = KPRODUCER_IDLE_MS,
    };
    json_t *own = json_object();
    for (enum limit_id id = 0; id < LIMITS; id++)
        json_object_set_new(own, limit_name(id), json_integer(values[id]));
    return json_pack("{s:s, s:o, s:o, s:o}", "broker", ox_owners_self(&m->shard->owners).id, "limits", own, "uses",
                     uses_list(m, groups), "settings", broker_settings_encode_own(m->server));
}

// ---- the comparison

#define DESCRIBED_AT_ONCE 200u // resources: a response is decoded in one piece

struct comparison {
    struct ox_seq seq;
    struct ox_mirrors *all;
    struct limits_check *check;
    struct ox_source *source;
    struct ox_source_call metadata, call;
    struct oxk_describe_configs_request request, part; // what is still to be asked for, and the last call's share
    struct ox_arena arena;
    size_t asked;       // of the source's brokers
    char node[16];      // the last of them
    const char *unread; // why the configs of one of them are not known, or NULL
    struct source_transactions transactions;
    struct ox_peer_call brokers;
    struct need {
        bool told; // by the source, as a limit
        int64_t value;
        char origin[200]; // a clause that says who needs it; empty if nobody does
    } needs[LIMITS];
    struct ox_str text; // the differences
    unsigned omitted;   // further ones
};

static struct comparison *comparison_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct comparison, seq);
}

__attribute__((format(printf, 4, 5))) static void need_raise(struct comparison *c, enum limit_id id, int64_t value,
                                                             const char *format, ...)
{
    struct need *need = &c->needs[id];
    if (*need->origin && !limit_exceeds(id, value, need->value))
        return;
    va_list args;
    va_start(args, format);
    vsnprintf(need->origin, sizeof need->origin, format, args);
    va_end(args);
    need->value = value;
}

// False if there is no room to describe one more difference.
static bool comparison_add(struct comparison *c)
{
    c->omitted += c->text.len > TEXT_BYTES_MAX;
    ox_str_adds(&c->text, c->text.len && !c->omitted ? "; " : "");
    return !c->omitted;
}

static void topic_compare(struct comparison *c, const char *name, const char *config, const char *theirs)
{
    OX_ASSERT(theirs);
    const struct ox_kafka_topic *topic = ox_kafka_topic_find(c->all->server, name);
    if (!c->check->plan || !ox_strings_have(topic_limits, OX_COUNT(topic_limits), config))
        return;
    bool excluded = !ox_patterns_test(&c->check->plan->filters.configs_exclude, config).is_no;
    const char *builtin = ox_kafka_config_find(config)->default_value;
    const char *own = theirs;
    if (excluded)
        own = topic ? ox_kv_find(&topic->configs, config) : NULL;
    const char *ours = own ? own : builtin;
    if (config_number(config, theirs) > config_number(config, ours)) {
        if (comparison_add(c))
            ox_str_addf(&c->text, "%s of %.100s is %.20s at the source, but %.20s here: set that config of the topic",
                        config, name, theirs, ours);
    } else if (strcmp(config, TOPIC_SIZE) == 0 && (!own || (!excluded && strcmp(ours, builtin) == 0))) {
        // the copy has no size of its own
        need_raise(c, LIMIT_BATCH, config_number(config, theirs), TOPIC_SIZE " of %.100s is %.20s at the source", name,
                   theirs);
    }
}

static void config_take(struct comparison *c, const struct oxk_describe_configs_response_result *of, const char *config,
                        const char *text)
{
    bool broker = of->resource_type == RESOURCE_BROKER;
    for (enum limit_id id = 0; id < LIMITS; id++)
        for (const char *const *name = limits[id].configs; *name; name++) {
            if (strcmp(*name, config) != 0)
                continue;
            int64_t value = config_number(config, text);
            bool unlimited = limits[id].unlimited && value == limits[id].unlimited;
            c->needs[id].told |= !unlimited;
            need_raise(c, id, unlimited ? limits[id].usual : value, "%s%s%.80s is %.60s at the source", config,
                       broker ? "" : " of ", broker ? "" : of->resource_name, unlimited ? "unlimited" : text);
        }
    if (of->resource_type == RESOURCE_TOPIC)
        topic_compare(c, of->resource_name, config, text);
}

// Which setting limits an entry depends on the storage.
static struct ox_ceiling_remedy limit_remedy(const struct comparison *c, enum limit_id id)
{
    int64_t needed = c->needs[id].value, most = limits[id].most;
    if (id == LIMIT_ENTRY)
        return ox_ceiling_remedy(ox_kafka_default_ceiling(c->all->server), needed);
    bool is_enough = !most || needed <= most;
    return (struct ox_ceiling_remedy){limits[id].setting, is_enough ? OX_MAX(needed, 1) : most, is_enough};
}

static void limit_compare(struct comparison *c, enum limit_id id)
{
    const struct limit *limit = &limits[id];
    const struct need *need = &c->needs[id];
    const char *broker = NULL;
    int64_t ours = need->value;
    OX_JSON_EACH(c->brokers.result, report) {
        int64_t value = ox_json_int_or(json_object_get(report, "limits"), limit_name(id), ours);
        if (limit_exceeds(id, ours, value)) {
            ours = value;
            broker = ox_json_text_or(report, "broker", "");
        }
    }
    if (!broker || !*need->origin || !(c->check->plan || limit->forwarding) || !comparison_add(c))
        return;
    struct ox_ceiling_remedy remedy = limit_remedy(c, id);
    if (!limit->setting && ours)
        ox_str_addf(&c->text, "%s, but always %lld here: lower it there", need->origin, (long long)ours);
    else if (!limit->setting)
        ox_str_addf(&c->text, "%s, which Oxbow does not support: give it its default there", need->origin);
    else if (id == LIMIT_CREATION)
        ox_str_addf(&c->text, "%s, but not on %.60s: set %s=true", need->origin, broker, limit->setting);
    else
        ox_str_addf(&c->text, "%s, but %.60s has %lld: set %s=%lld%s", need->origin, broker, (long long)ours,
                    remedy.setting, (long long)remedy.value, remedy.is_enough ? "" : ", its maximum, and lower the config");
}

static void uses_take(struct comparison *c, const json_t *uses)
{
    for (enum limit_id id = 0; id < LIMITS; id++) {
        const json_t *use = json_object_get(uses, limit_name(id));
        if (use && !c->needs[id].told)
            need_raise(c, id, ox_json_int(use, "value"), "the source tells no %s, and group '%.80s' needs %lld",
                       limits[id].configs[0], ox_json_text_or(use, "group", ""), (long long)ox_json_int(use, "value"));
    }
}

// ---- the steps, last to first

static ox_step comparison_fail(struct comparison *c, enum ox_err err, const char *why)
{
    snprintf(c->check->why, sizeof c->check->why, "the limits of the two clusters cannot be compared: %s", why);
    return OX_FINISH(&c->seq, err);
}

static void comparison_export(const struct comparison *c, json_t *findings)
{
    json_t *needs = ox_json_object_at(findings, "needs");
    for (enum limit_id id = 0; id < LIMITS; id++)
        if (*c->needs[id].origin)
            json_object_set_new(needs, limit_name(id), json_integer(c->needs[id].value));
    json_object_set(findings, "brokers", c->brokers.result);
}

static ox_step comparison_judge(struct ox_seq *s)
{
    struct comparison *c = comparison_of(s);
    if (s->err)
        return comparison_fail(c, s->err, ox_err_text(s->err));
    OX_JSON_EACH(c->brokers.result, report)
        uses_take(c, json_object_get(report, "uses"));
    for (enum limit_id id = 0; id < LIMITS; id++)
        limit_compare(c, id);
    if (c->check->findings)
        comparison_export(c, c->check->findings);
    if (c->omitted)
        ox_str_addf(&c->text, "; and %u more", c->omitted);
    if (c->text.len)
        snprintf(c->check->why, sizeof c->check->why, "this cluster could refuse what the source accepts: %s", c->text.data);
    else if (c->unread)
        snprintf(c->check->why,
                 sizeof c->check->why, "the configs of the source's brokers cannot be read (%s), so the limits here were compared only with those of the topics and with what clients ask for now",
                 c->unread);
    return OX_FINISH(s, c->text.len ? OX_E_CONFLICT : OX_OK);
}

static ox_step comparison_ask_here(struct ox_seq *s)
{
    struct comparison *c = comparison_of(s);
    const struct oxk_describe_transactions_response *all = &c->transactions.all;
    if (s->err)
        return comparison_fail(c, s->err, c->transactions.why);
    for (size_t i = 0; i < all->n_transaction_states; i++) {
        const struct oxk_describe_transactions_response_transaction *t = &all->transaction_states[i];
        need_raise(c, LIMIT_TRANSACTION, t->transaction_timeout_ms, "the source tells no %s, and the id '%.80s' needs %d",
                   limits[LIMIT_TRANSACTION].configs[0], t->transactional_id, t->transaction_timeout_ms);
    }
    json_t *args = request_args(VERB_CHECK_GROUPS, c->check->mirror, 0, OX_PROMOTION_MS * OX_MS);
    json_t *groups = ox_json_object_at(args, "limits");
    if (c->check->plan)
        OX_MAP_EACH_OF(&c->check->plan->homes.groups, const struct relayed, node, group)
            if (group->promoting)
                json_object_set_new(groups, group->name, json_true());
    ox_seq_bind(s, &c->brokers.op, "mirror.limits.brokers");
    ox_peer_call_everywhere(c->all->shard, &c->brokers, &ox_mirror_promotion_service, c->all->server, args);
    return OX_WAIT(s, comparison_judge);
}

static void comparison_want(struct comparison *c, int8_t type, const char *name)
{
    *OX_KAFKA_APPEND(&c->arena, &c->request, resources) =
        (struct oxk_describe_configs_request_resource){type, .resource_name = name};
}

// Asks for the next resources of the request.
static ox_step comparison_describe(struct comparison *c, int32_t node, ox_step_fn next)
{
    ox_kafka_call_fini(&c->call.call);
    c->call =
        (struct ox_source_call){.key = OX_KAFKA_API_DESCRIBE_CONFIGS, .version_min = 1, .version_max = 4, .node = node};
    if (c->request.n_resources == 0)
        return OX_GOTO(&c->seq, next);
    c->part = c->request;
    c->part.n_resources = OX_MIN(c->request.n_resources, DESCRIBED_AT_ONCE);
    c->request.resources += c->part.n_resources;
    c->request.n_resources -= c->part.n_resources;
    ox_seq_bind(&c->seq, &c->call.op, "mirror.limits.configs");
    ox_source_call(c->source, &c->call, &c->part);
    return OX_WAIT(&c->seq, next);
}

// Takes the configs of the last call, if there was one. A source before Kafka 4 has none for groups.
static void comparison_take(struct comparison *c)
{
    const struct oxk_describe_configs_response *response = c->call.call.response;
    for (size_t i = 0; response && i < response->n_results; i++) {
        const struct oxk_describe_configs_response_result *result = &response->results[i];
        if (result->error_code && result->resource_type == RESOURCE_BROKER)
            c->unread = result->error_code == OX_KAFKA_CLUSTER_AUTHORIZATION_FAILED
                            ? "the mirror's user needs DescribeConfigs on the cluster"
                            : ox_kafka_error_name(result->error_code);
        for (size_t k = 0; k < result->n_configs; k++)
            if (result->configs[k].value)
                config_take(c, result, result->configs[k].name, result->configs[k].value);
    }
}

static ox_step comparison_read_ids(struct ox_seq *s)
{
    struct comparison *c = comparison_of(s);
    if (s->err)
        return comparison_fail(c, s->err, c->call.why);
    comparison_take(c);
    if (c->request.n_resources)
        return comparison_describe(c, OX_SOURCE_ANY, comparison_read_ids);
    if (!c->check->plan || c->needs[LIMIT_TRANSACTION].told)
        return OX_GOTO(s, comparison_ask_here);
    c->unread = c->unread ? c->unread : "it hides some";
    ox_seq_bind(s, &c->transactions.op, "mirror.limits.transactions");
    transactions_read(&c->transactions, c->source, &c->check->plan->homes, false);
    return OX_WAIT(s, comparison_ask_here);
}

static ox_step comparison_ask_groups(struct ox_seq *s)
{
    struct comparison *c = comparison_of(s);
    if (s->err)
        return comparison_fail(c, s->err, c->call.why);
    comparison_take(c);
    if (c->request.n_resources)
        return comparison_describe(c, OX_SOURCE_ANY, comparison_ask_groups);
    c->request = (struct oxk_describe_configs_request){0};
    if (c->check->plan)
        OX_MAP_EACH_OF(&c->check->plan->homes.groups, const struct relayed, node, group)
            if (group->promoting)
                comparison_want(c, RESOURCE_GROUP, group->name);
    return comparison_describe(c, OX_SOURCE_ANY, comparison_read_ids);
}

// Each broker of the source tells only its own configs.
static ox_step comparison_ask_source(struct ox_seq *s)
{
    struct comparison *c = comparison_of(s);
    const struct oxk_metadata_response *metadata = c->metadata.call.response;
    if (s->err)
        return comparison_fail(c, s->err, c->asked ? c->call.why : c->metadata.why);
    comparison_take(c);
    c->request = (struct oxk_describe_configs_request){0};
    if (c->asked < metadata->n_brokers) {
        int32_t node = metadata->brokers[c->asked++].node_id;
        snprintf(c->node, sizeof c->node, "%d", node);
        comparison_want(c, RESOURCE_BROKER, c->node);
        return comparison_describe(c, node, comparison_ask_source);
    }
    OX_MAP_EACH_OF(c->check->topics, const struct note, node, topic)
        comparison_want(c, RESOURCE_TOPIC, topic->name);
    return comparison_describe(c, OX_SOURCE_ANY, comparison_ask_groups);
}

static ox_step comparison_start(struct ox_seq *s)
{
    struct comparison *c = comparison_of(s);
    ox_seq_bind(s, &c->metadata.op, "mirror.limits.source");
    ox_source_list_brokers(c->source, &c->metadata);
    return OX_WAIT(s, comparison_ask_source);
}

static void comparison_done(struct ox_seq *s)
{
    struct comparison *c = comparison_of(s);
    if (!s->err && *c->check->why)
        ox_warn(c->all->log, "mirror.limits.unread", "mirror=%s reason=" OX_LOG_Q, c->check->mirror, c->check->why);
    ox_kafka_call_fini(&c->metadata.call);
    ox_kafka_call_fini(&c->call.call);
    transactions_fini(&c->transactions);
    json_decref(c->brokers.result);
    ox_arena_fini(&c->arena);
    ox_str_fini(&c->text);
    ox_free(c);
}

void limits_check_start(struct ox_mirrors *m, struct limits_check *check, struct ox_source *source)
{
    struct comparison *c = ox_malloc(sizeof *c);
    c->all = m;
    c->check = check;
    c->source = source;
    ox_arena_init(&c->arena, SIZE_MAX);
    ox_seq_start_op(&c->seq, m->loop, &check->op, "mirror.limits", comparison_start, comparison_done);
}

bool versions_have(const struct oxk_api_versions_response *all, enum ox_kafka_api_key key, int16_t version)
{
    for (size_t i = 0; i < all->n_api_keys; i++)
        if (all->api_keys[i].api_key == (int16_t)key)
            return all->api_keys[i].max_version >= version;
    return false;
}

int16_t versions_of_transactions(const struct oxk_api_versions_response *all)
{
    for (size_t i = 0; i < all->n_finalized_features; i++)
        if (strcmp(all->finalized_features[i].name, "transaction.version") == 0)
            return all->finalized_features[i].max_version_level;
    return 0;
}
