// plan.c - a mirror's properties and topics, and their stored form.
#include "kafka/mirror/state/plan.h"

#include "base/encoding/decimal.h"
#include "base/encoding/json.h"
#include "base/text.h"
#include "broker/catalog/partitions.h"
#include "client/kafka/security.h"
#include "kafka/acl/acl.h"
#include "kafka/mirror/state/plan_cache.h"

#define FORMAT 6
#define LISTED_FENCE_FORMAT 7
#define PREFIX "mirror."
#define REFRESH_MS 3000

struct planned_topic *plan_next(const struct plan *p, const struct planned_topic *t)
{
    return CONTAINER_OR_NULL(t ? ox_map_next(&t->node) : ox_map_first(&p->topics), struct planned_topic, node);
}

struct planned_topic *plan_find(const struct plan *p, const char *name)
{
    return CONTAINER_OR_NULL(ox_map_find_str(&p->topics, name), struct planned_topic, node);
}

struct planned_topic *plan_add(struct plan *p, const char *name)
{
    struct planned_topic *t = ox_malloc(sizeof *t), *old = plan_find(p, name);
    t->name = ox_strdup(name);
    t->history.written_back = old && old->history.written_back;
    t->joins_producers = t->history.aliased = old && old->joins_producers;
    if (old) {
        plan_set_fence(t, old->fence, &old->fence_acls); // it is removed once the source leads again
        t->unfenced_ms = old->unfenced_ms;
        plan_remove(p, old);
    }
    ox_map_put_str(&p->topics, &t->node, t->name);
    return t;
}

static void topic_free(struct planned_topic *t)
{
    ox_free(t->keep);
    ox_free(t->rescued.items);
    notes_fini(&t->fence_acls);
    ox_free(t->name);
    ox_free(t);
}

void plan_remove(struct plan *p, struct planned_topic *t)
{
    ox_map_remove(&p->topics, &t->node);
    topic_free(t);
}

static bool state_forwards(enum topic_state state)
{
    return state == TOPIC_FORWARDED || state == TOPIC_PROMOTING;
}

// A command that is repeated, or that names a topic twice, enters the same state again.
void plan_set_state(struct planned_topic *t, enum topic_state state)
{
    static const unsigned allowed[] = {
        [TOPIC_MIRRORED] = FROM(TOPIC_FORWARDED),
        [TOPIC_FORWARDED] = FROM(TOPIC_MIRRORED) | FROM(TOPIC_PROMOTING) | FROM(TOPIC_DEMOTING),
        [TOPIC_PROMOTING] = FROM(TOPIC_FORWARDED),
        [TOPIC_PROMOTED] = FROM(TOPIC_PROMOTING) | FROM(TOPIC_WRITTEN_BACK),
        [TOPIC_WRITTEN_BACK] = FROM(TOPIC_PROMOTING) | FROM(TOPIC_DEMOTING),
        [TOPIC_DEMOTING] = FROM(TOPIC_WRITTEN_BACK),
        [TOPIC_FAILED_OVER] = FROM(TOPIC_MIRRORED) | FROM(TOPIC_FORWARDED),
    };
    bool has_appeared_here = (!t->run || t->awaits_undo) && state == TOPIC_WRITTEN_BACK;
    OX_ASSERT(state == t->state || has_appeared_here || allowed[state] & FROM(t->state));
    t->history.failed_over_forwarded |= t->state == TOPIC_FORWARDED && state == TOPIC_FAILED_OVER;
    t->history.written_back |= state == TOPIC_WRITTEN_BACK;
    t->history.demoted |= t->state == TOPIC_DEMOTING && state == TOPIC_FORWARDED;
    t->history.aliased |= t->state == TOPIC_DEMOTING && state == TOPIC_FORWARDED && t->joins_producers;
    t->state = state;
    t->aligns_commits &= plan_writes_back(t);
    t->awaits_undo = false;
}

bool plan_forwards(const struct planned_topic *t)
{
    return t && state_forwards(t->state) && t->phase == PHASE_COPYING;
}

bool plan_writes_back(const struct planned_topic *t)
{
    return t && (t->state == TOPIC_WRITTEN_BACK || t->state == TOPIC_DEMOTING);
}

bool plan_may_write_back(const struct planned_topic *t)
{
    return plan_writes_back(t) || (t && t->awaits_undo);
}

bool plan_will_write_back(const struct plan *p, const struct planned_topic *t)
{
    return plan_writes_back(t) || (t && t->state == TOPIC_PROMOTING && p->homes.promotion.writes_back);
}

bool plan_is_promoted(const struct planned_topic *t)
{
    return plan_writes_back(t) || (t && t->state == TOPIC_PROMOTED);
}

bool plan_keeps_producers(const struct planned_topic *t)
{
    return t->state == TOPIC_FAILED_OVER ? t->history.failed_over_forwarded : t->state != TOPIC_MIRRORED;
}

int64_t plan_commit_interval_ms(const struct plan *p, const struct planned_topic *t)
{
    if (!plan_writes_back(t))
        return 0;
    return p->commit_interval_ms >= 0 ? p->commit_interval_ms : t->aligns_commits ? p->measured_interval_ms : 0;
}

int64_t plan_rewritten_to(const struct planned_topic *t, int32_t partition)
{
    return t->history.written_back && partition < t->n_keep ? t->keep[partition] : 0;
}

void plan_demote(struct planned_topic *t, int64_t run)
{
    OX_ASSERT(t->state == TOPIC_DEMOTING && run > t->run);
    t->run = run;
    t->phase = PHASE_COPYING;
    t->truncates = t->recopies = t->recreated = false;
    t->failed_over_ms = t->added = 0;
    ox_free(t->rescued.items);
    t->rescued = (struct rescued_list){0};
    ox_free(t->keep);
    t->n_keep = t->partitions;
    t->keep = ox_calloc((size_t)t->n_keep, sizeof *t->keep);
}

static bool topic_is_claimed(const struct planned_topic *t)
{
    return state_forwards(t->state) && t->phase <= PHASE_COPYING;
}

bool plan_is_replaced(const struct planned_topic *t, struct ox_kafka_uuid source_id)
{
    return t->shares_id && !ox_kafka_uuid_is_zero(source_id) && !ox_kafka_uuid_equal(source_id, t->id);
}

bool plan_has_forwarded(const struct plan *p)
{
    PLAN_EACH(p, t)
        if (topic_is_claimed(t))
            return true;
    return false;
}

// The name that copy/aside.c gives ends in .diverged-PARTITION-ID.
bool plan_may_select(const char *name)
{
    const char *last = strrchr(name, '.'), *partition = last ? ox_skip_prefix(last, ".diverged-") : NULL;
    const char *id = partition != last ? partition + strspn(partition, "0123456789") : NULL;
    bool aside = id && id > partition && *id == '-' && strspn(id + 1, "0123456789abcdef") == 8 && !id[9];
    return !aside && strncmp(name, "__", 2) != 0;
}

static bool plan_includes(const struct plan *p, const char *name)
{
    return plan_may_select(name) && ox_patterns_test(&p->filters.topics_include, name).is_yes;
}

// A topic that has been failed over stays in the plan, so it is not selected again.
bool plan_selects(const struct plan *p, const char *name)
{
    return !plan_find(p, name) && (plan_includes(p, name) || notes_last(&p->deleted, name)) &&
           ox_patterns_test(&p->filters.topics_exclude, name).is_no;
}

bool plan_filters_group(const struct plan_filters *filters, const char *group)
{
    return ox_patterns_test(&filters->groups_include, group).is_yes &&
           ox_patterns_test(&filters->groups_exclude, group).is_no;
}

const char *plan_find_undecided(const struct plan *p)
{
    const struct plan_filters *f = &p->filters;
    const struct {
        const char *key;
        bool gave_up;
    } lists[] = {
        {OX_MIRROR_TOPICS_INCLUDE, ox_patterns_gave_up(&f->topics_include)},
        {OX_MIRROR_TOPICS_EXCLUDE, ox_patterns_gave_up(&f->topics_exclude)},
        {OX_MIRROR_CONFIGS_EXCLUDE, ox_patterns_gave_up(&f->configs_exclude)},
        {OX_MIRROR_GROUPS_INCLUDE, ox_patterns_gave_up(&f->groups_include)},
        {OX_MIRROR_GROUPS_EXCLUDE, ox_patterns_gave_up(&f->groups_exclude)},
        {OX_MIRROR_RELEASED_GROUPS, ox_patterns_gave_up(&f->groups_released)},
        {OX_MIRROR_ACLS_INCLUDE, ox_acl_rules_gave_up(&f->acls)},
        {OX_MIRROR_ACLS_EXCLUDE, ox_acl_rules_gave_up(&f->acls_exclude)},
    };
    for (size_t i = 0; i < OX_COUNT(lists); i++)
        if (lists[i].gave_up)
            return lists[i].key;
    OX_MAP_EACH_OF(&p->homes.patterns, const struct relayed, node, r)
        if (ox_patterns_gave_up(&r->pattern))
            return "the forwarded transactional ids";
    return NULL;
}

bool plan_claims(const struct plan *p, const char *name)
{
    const struct planned_topic *t = plan_find(p, name);
    return t ? topic_is_claimed(t) : p->forwards && plan_selects(p, name);
}

// No leader has copied anything of a topic that is being added.
void plan_begin_deletion(struct planned_topic *t, bool keeps)
{
    if (!topic_is_claimed(t) || t->state == TOPIC_PROMOTING || plan_is_fenced(t) || t->deletion)
        return;
    t->deletion = keeps && t->phase == PHASE_COPYING ? DELETION_KEEPING : DELETION_DISCARDING;
    if (t->deletion == DELETION_DISCARDING)
        return;
    t->run++;
    ox_free(t->keep);
    t->n_keep = t->partitions;
    t->keep = ox_calloc((size_t)t->n_keep, sizeof *t->keep);
}

void plan_end_deletion(struct plan *p, struct planned_topic *t)
{
    OX_ASSERT(t->deletion == DELETION_DISCARDING);
    if (plan_keeps_producers(t))
        notes_add(&p->deleted, t->name, "");
    plan_remove(p, t);
}

// A deleted name that the patterns match is needed only to keep the mirror forwarding.
void plan_tidy(struct plan *p, bool released)
{
    PLAN_EACH(p, t) {
        if (t->deletion == DELETION_DISCARDING)
            t->phase = OX_MIN(t->phase, PHASE_COPYING);
        t->paused |= t->deletion && t->phase <= PHASE_COPYING;
    }
    bool others = plan_has_forwarded(p);
    OX_MAP_EACH_OF(&p->deleted, struct note, node, deleted)
        if (released || !plan_selects(p, deleted->name) || (others && plan_includes(p, deleted->name)))
            notes_remove(&p->deleted, deleted->name);
}

bool plan_is_fenced(const struct planned_topic *t)
{
    return t->fence && !t->unfenced_ms;
}

bool plan_is_shut_out(const struct planned_topic *t)
{
    return plan_is_fenced(t) && plan_fence_has(t, OX_ACL_DENY, OX_ACL_WRITE, OX_ACL_USER_PREFIX OX_ACL_WILDCARD);
}

void plan_set_fence(struct planned_topic *t, enum topic_fence fence, const struct ox_map *acls)
{
    t->fence = fence;
    notes_fini(&t->fence_acls);
    if (acls)
        OX_MAP_EACH_OF(acls, const struct note, node, acl)
            notes_add(&t->fence_acls, acl->name, "");
}

static char *acl_dup_name(int8_t permission, int8_t operation, const char *principal)
{
    return ox_asprintf("%d %d %s", permission, operation, principal);
}

void plan_fence_add(struct planned_topic *t, int8_t permission, int8_t operation, const char *principal)
{
    OX_CLEANUP(ox_free_ptr)
    char *name = acl_dup_name(permission, operation, principal);
    t->fence = FENCE_LISTED;
    notes_add(&t->fence_acls, name, "");
}

bool plan_fence_has(const struct planned_topic *t, int8_t permission, int8_t operation, const char *principal)
{
    if (t->fence == FENCE_LISTED) {
        OX_CLEANUP(ox_free_ptr)
        char *name = acl_dup_name(permission, operation, principal);
        return notes_last(&t->fence_acls, name) != NULL;
    }
    if (permission == OX_ACL_ALLOW)
        return t->fence == FENCE_ALLOW;
    return t->fence && operation == OX_ACL_WRITE && strcmp(principal, OX_ACL_USER_PREFIX OX_ACL_WILDCARD) == 0;
}

int64_t plan_keep(const struct planned_topic *t, int32_t partition)
{
    return partition < t->n_keep ? t->keep[partition] : INT64_MAX;
}

static void plan_add_copy(struct plan *p, const struct planned_topic *t)
{
    struct planned_topic *copy = ox_memdup(t, sizeof *t);
    copy->node = (struct ox_map_node){0};
    copy->name = ox_strdup(t->name);
    copy->fence_acls = (struct ox_map){0};
    plan_set_fence(copy, t->fence, &t->fence_acls);
    copy->keep = t->keep ? ox_memdup(t->keep, (size_t)t->n_keep * sizeof *t->keep) : NULL;
    copy->rescued.items = t->rescued.count ? ox_memdup(t->rescued.items, t->rescued.count * sizeof(struct rescued)) : NULL;
    ox_map_put_str(&p->topics, &copy->node, copy->name);
}

void plan_copy(struct plan *to, const struct plan *from)
{
    *to = *from;
    to->cluster_id = ox_strdup(from->cluster_id);
    to->config = (struct ox_kv){0};
    to->topics = to->deleted = (struct ox_map){0};
    to->homes = (struct homes){0};
    to->filters = (struct plan_filters){0};
    ox_kv_copy(&to->config, &from->config);
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    enum ox_err err = plan_configure(to, &why);
    OX_ASSERT(err == OX_OK);
    OX_MAP_EACH_OF(&from->deleted, const struct note, node, deleted)
        notes_add(&to->deleted, deleted->name, "");
    PLAN_EACH(from, t)
        plan_add_copy(to, t);
}

static void filters_fini(struct plan_filters *f)
{
    ox_patterns_fini(&f->topics_include);
    ox_patterns_fini(&f->topics_exclude);
    ox_patterns_fini(&f->configs_exclude);
    ox_patterns_fini(&f->groups_include);
    ox_patterns_fini(&f->groups_exclude);
    ox_patterns_fini(&f->groups_released);
    ox_acl_rules_fini(&f->acls);
    ox_acl_rules_fini(&f->acls_exclude);
    *f = (struct plan_filters){0};
}

void plan_fini(struct plan *p)
{
    filters_fini(&p->filters);
    OX_MAP_EACH_OF(&p->topics, struct planned_topic, node, topic)
        plan_remove(p, topic);
    homes_fini(&p->homes);
    notes_fini(&p->deleted);
    ox_kv_fini(&p->config);
    ox_free(p->cluster_id);
    *p = (struct plan){0};
}

// ---- properties

static bool property_is_ours(const char *key)
{
    return strncmp(key, PREFIX, strlen(PREFIX)) == 0 || strcmp(key, OX_MIRROR_COPY_QUOTAS) == 0 ||
           strcmp(key, OX_MIRROR_PRINCIPAL) == 0 || strcmp(key, OX_MIRROR_RELEASED_GROUPS) == 0 ||
           strcmp(key, OX_MIRROR_KEEP_PRODUCERS) == 0 || strcmp(key, OX_MIRROR_COMMIT_INTERVAL) == 0;
}

static const char *flag_parse(const char *value, bool *ret)
{
    *ret = strcmp(value, "true") == 0;
    return *ret || strcmp(value, "false") == 0 ? NULL : "must be true or false";
}

// Returns what is wrong with the property, or NULL.
static const char *property_parse(struct plan *p, const char *key, const char *value)
{
    const struct {
        const char *key;
        struct ox_patterns *patterns;
    } lists[] = {
        {OX_MIRROR_TOPICS_INCLUDE, &p->filters.topics_include},
        {OX_MIRROR_TOPICS_EXCLUDE, &p->filters.topics_exclude},
        {OX_MIRROR_CONFIGS_EXCLUDE, &p->filters.configs_exclude},
        {OX_MIRROR_GROUPS_INCLUDE, &p->filters.groups_include},
        {OX_MIRROR_GROUPS_EXCLUDE, &p->filters.groups_exclude},
        {OX_MIRROR_RELEASED_GROUPS, &p->filters.groups_released},
    };
    for (size_t i = 0; i < OX_COUNT(lists); i++)
        if (strcmp(key, lists[i].key) == 0)
            return ox_patterns_init(lists[i].patterns, value) ? NULL : "must be a list of regular expressions, such as a.*,b";
    bool includes = strcmp(key, OX_MIRROR_ACLS_INCLUDE) == 0;
    if (includes || strcmp(key, OX_MIRROR_ACLS_EXCLUDE) == 0)
        return ox_acl_rules_init(includes ? &p->filters.acls : &p->filters.acls_exclude, value)
                   ? NULL
                   : "must be none, or a list of TYPE;NAME;OPERATION;PERMISSION;PRINCIPAL";
    if (strcmp(key, OX_MIRROR_THROTTLE) == 0)
        return ox_parse_bytes(value, &p->throttle) ? "must be bytes per second, such as 1048576 or 50M" : NULL;
    if (strcmp(key, OX_MIRROR_UNCLEAN) == 0)
        return flag_parse(value, &p->unclean);
    if (strcmp(key, OX_MIRROR_PAUSED) == 0)
        return flag_parse(value, &p->is_paused);
    if (strcmp(key, OX_MIRROR_FAIL_ON_GAP) == 0)
        return flag_parse(value, &p->fail_on_gap);
    if (strcmp(key, OX_MIRROR_COPY_QUOTAS) == 0)
        return flag_parse(value, &p->copies_quotas);
    if (strcmp(key, OX_MIRROR_KEEP_PRODUCERS) == 0)
        return flag_parse(value, &p->keeps_producer_ids);
    if (strcmp(key, OX_MIRROR_COMMIT_INTERVAL) == 0)
        return ox_parse_i64(value, 0, OX_MIRROR_COMMIT_INTERVAL_MAX, &p->commit_interval_ms)
                   ? "must be 0 to 900 milliseconds"
                   : NULL;
    if (strcmp(key, OX_MIRROR_PRINCIPAL) == 0)
        return strchr(value, ':') && strcmp(strchr(value, ':'), ":*") != 0 ? NULL : "must be one principal, such as User:mirror";
    if (strcmp(key, OX_MIRROR_REFRESH_MS) == 0) {
        int64_t ms;
        if (ox_parse_i64(value, 100, INT32_MAX, &ms))
            return "must be a number of milliseconds, at least 100";
        p->refresh_ns = (uint64_t)ms * OX_MS;
        return NULL;
    }
    return property_is_ours(key) ? "is not a property of mirrors" : NULL;
}

static const char *const archive_configs[] = {"retention.ms", "retention.bytes", "cleanup.policy"}; // by bit

void plan_name_archives(unsigned archives, struct ox_str *names)
{
    for (size_t i = 0; i < OX_COUNT(archive_configs); i++)
        if (archives & 1u << i)
            ox_str_addf(names, "%s%s", names->len ? "," : "", archive_configs[i]);
}

static unsigned patterns_find_archives(const struct ox_patterns *excluded)
{
    unsigned bits = 0;
    for (size_t i = 0; i < OX_COUNT(archive_configs); i++)
        bits |= ox_patterns_test(excluded, archive_configs[i]).is_no ? 0 : 1u << i;
    return bits;
}

static bool config_logs_in(const struct ox_kv *config)
{
    static const char *const keys[] = {"ssl.keystore.base64", "ssl.keystore.key", "ssl.key.base64", "ssl.key.pem"};
    for (size_t i = 0; i < OX_COUNT(keys) && ox_kafka_protocol_has_tls(config); i++)
        if (ox_kv_find(config, keys[i]) && *ox_kv_find(config, keys[i]))
            return true;
    return ox_kafka_protocol_has_sasl(config);
}

enum ox_err plan_configure(struct plan *p, struct ox_str *why)
{
    p->refresh_ns = REFRESH_MS * OX_MS;
    p->commit_interval_ms = -1;
    p->is_paused = false;
    p->logs_in = config_logs_in(&p->config);
    filters_fini(&p->filters);
    if (!ox_kv_find(&p->config, OX_MIRROR_GROUPS_INCLUDE))
        ox_patterns_init(&p->filters.groups_include, ".*");
    if (!ox_kv_find(&p->config, OX_MIRROR_ACLS_INCLUDE))
        ox_acl_rules_init(&p->filters.acls, "*");
    for (size_t i = 0; i < p->config.count; i++) {
        const char *key = p->config.pairs[i].key, *value = p->config.pairs[i].value;
        bool named = ox_utf8_valid(key, strlen(key));
        const char *wrong = named && ox_utf8_valid(value, strlen(value)) ? property_parse(p, key, value) : "is not UTF-8";
        if (wrong) {
            ox_str_addf(why, "%s %s", named ? key : "the name of a property", wrong);
            return OX_E_INVALID;
        }
    }
    p->filters.archives = patterns_find_archives(&p->filters.configs_exclude);
    return OX_OK;
}

static bool connection_within(const struct ox_kv *part, const struct ox_kv *whole)
{
    for (size_t i = 0; i < part->count; i++) {
        const char *value = ox_kv_find(whole, part->pairs[i].key);
        if (!property_is_ours(part->pairs[i].key) && (!value || strcmp(value, part->pairs[i].value) != 0))
            return false;
    }
    return true;
}

bool plan_connects_alike(const struct plan *a, const struct plan *b)
{
    return a->cluster_id && b->cluster_id && strcmp(a->cluster_id, b->cluster_id) == 0 &&
           connection_within(&a->config, &b->config) && connection_within(&b->config, &a->config);
}

// ---- the stored form

static void keep_decode(struct planned_topic *t, const json_t *in)
{
    t->keep = ox_calloc(json_array_size(in), sizeof *t->keep);
    OX_JSON_EACH(in, offset)
        t->keep[t->n_keep++] = json_is_integer(offset) ? json_integer_value(offset) : INT64_MAX;
}

static enum topic_state state_decode(const json_t *in, enum topic_phase phase)
{
    if (ox_json_true(in, "promoted") && ox_json_true(in, "writesBack"))
        return ox_json_true(in, "demoting") ? TOPIC_DEMOTING : TOPIC_WRITTEN_BACK;
    if (ox_json_true(in, "promoted"))
        return TOPIC_PROMOTED;
    if (phase >= PHASE_STOPPING)
        return TOPIC_FAILED_OVER;
    if (ox_json_true(in, "forwarding"))
        return ox_json_true(in, "promoting") ? TOPIC_PROMOTING : TOPIC_FORWARDED;
    return TOPIC_MIRRORED;
}

static bool topic_decode(struct planned_topic *t, json_t *in)
{
    const char *id;
    int shares_id, phase, paused, truncates;
    json_int_t run, attempt;
    if (json_unpack(in, "{s:s, s:b, s:i, s:I, s:i, s:b, s:b, s:I}", "id", &id, "sharesId", &shares_id, "partitions",
                    &t->partitions, "run", &run, "phase", &phase, "paused", &paused, "truncates", &truncates, "attempt",
                    &attempt))
        return false;
    t->shares_id = shares_id;
    t->run = run;
    t->phase = (enum topic_phase)phase;
    t->paused = paused;
    t->truncates = truncates;
    t->attempt = attempt;
    t->failed_over_ms = ox_json_int(in, "failedOverMs");
    t->recopies = ox_json_true(in, "recopies");
    t->added = OX_MAX(ox_json_int(in, "added"), 0);
    t->recreated = ox_json_true(in, "recreated");
    t->state = state_decode(in, t->phase);
    t->history =
        (struct topic_history){.failed_over_forwarded = t->state == TOPIC_FAILED_OVER && ox_json_true(in, "forwarding"),
                               .written_back = ox_json_true(in, "writtenBack"),
                               .demoted = ox_json_true(in, "demoted"),
                               .aliased = ox_json_true(in, "aliased")};
    t->joins_producers = ox_json_true(in, "joinsProducers");
    t->lacks_fillers = ox_json_true(in, "lacksFillers");
    t->awaits_undo = ox_json_true(in, "awaitsUndo");
    t->aligns_commits = ox_json_true(in, "alignsCommits");
    t->unfenced_ms = ox_json_int(in, "unfencedMs");
    t->fence = (enum topic_fence)OX_MIN(OX_MAX(ox_json_int(in, "fence"), FENCE_NONE), FENCE_LISTED);
    OX_JSON_EACH(json_object_get(in, "fenceAcls"), acl)
        if (json_is_string(acl))
            notes_add(&t->fence_acls, json_string_value(acl), "");
    t->has_stale_groups = ox_json_true(in, "hasStaleGroups");
    json_int_t deletion = ox_json_int(in, "deletion");
    if (deletion < DELETION_NONE || deletion > DELETION_DISCARDING)
        return false;
    t->deletion = (enum topic_deletion)deletion;
    if (json_object_get(in, "keep"))
        keep_decode(t, json_object_get(in, "keep"));
    if (!rescued_decode(&t->rescued, json_object_get(in, "rescued")))
        return false;
    return ox_kafka_uuid_parse(id, &t->id) && phase >= 0 && phase <= PHASE_STOPPED && t->partitions > 0 &&
           t->partitions <= (int32_t)OX_PARTITIONS_MAX;
}

struct cached_topic {
    struct ox_buf text;          // its whole member of "topics", with the name
    struct planned_topic *topic; // in no plan. NULL if the member is not a valid topic
};

static void cached_fini(struct cached_topic *c)
{
    ox_buf_unref(&c->text);
    if (c->topic)
        topic_free(c->topic);
    c->topic = NULL;
}

static void cache_truncate(struct plan_cache *cache, size_t count)
{
    while (cache->count > count)
        cached_fini(&cache->topics[--cache->count]);
}

void plan_cache_fini(struct plan_cache *cache)
{
    cache_truncate(cache, 0);
    ox_free(cache->topics);
    *cache = (struct plan_cache){};
}

// The unread part of a node. Only its two outer objects are taken apart here; jansson parses their names and values.
struct cursor {
    const char *at, *end;
};

static void cursor_skip_blanks(struct cursor *c)
{
    while (c->at < c->end && *c->at && strchr(" \t\r\n", *c->at))
        c->at++;
}

static bool cursor_take(struct cursor *c, char sign)
{
    cursor_skip_blanks(c);
    bool is_next = c->at < c->end && *c->at == sign;
    c->at += is_next;
    return is_next;
}

static json_t *cursor_parse(struct cursor *c)
{
    json_error_t outcome;
    json_t *value = json_loadb(c->at, (size_t)(c->end - c->at), JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK, &outcome);
    c->at += value ? outcome.position : 0;
    return value;
}

static json_t *cursor_parse_name(struct cursor *c)
{
    json_auto_t *name = cursor_parse(c);
    return json_is_string(name) && cursor_take(c, ':') ? json_incref(name) : NULL;
}

// False if the next member is not JSON.
static bool cached_read(struct cached_topic *cached, struct cursor *c)
{
    const char *start = c->at;
    if (cached->topic && cached->text.len <= (size_t)(c->end - start) &&
        memcmp(start, cached->text.data, cached->text.len) == 0) {
        c->at += cached->text.len;
        return true;
    }
    cached_fini(cached);
    json_auto_t *name = cursor_parse_name(c);
    json_auto_t *value = name ? cursor_parse(c) : NULL;
    if (!value)
        return false;
    cached->text = ox_buf_copy(start, (size_t)(c->at - start));
    cached->topic = ox_malloc(sizeof *cached->topic);
    cached->topic->name = ox_strdup(json_string_value(name));
    if (!topic_decode(cached->topic, value))
        cached_fini(cached);
    return true;
}

// Reads the rest of the object "topics". False if that is not JSON.
static bool cache_read_topics(struct plan_cache *cache, struct cursor *c)
{
    size_t count = 0;
    for (; !cursor_take(c, '}'); count++) {
        if (count == cache->count)
            *OX_APPEND(cache->topics, cache->count, cache->cap) = (struct cached_topic){};
        if ((count && !cursor_take(c, ',')) || !cached_read(&cache->topics[count], c))
            return false;
    }
    cache_truncate(cache, count);
    return true;
}

// Returns the node's members, with an empty object for the topics, which are now in the cache. NULL if it is not JSON.
static json_t *cache_read(struct plan_cache *cache, struct ox_buf node)
{
    const char *text = node.len ? (const char *)node.data : "";
    struct cursor c = {text, text + node.len};
    json_auto_t *root = json_object();
    if (!cursor_take(&c, '{'))
        return NULL;
    while (!cursor_take(&c, '}')) {
        json_auto_t *name = !json_object_size(root) || cursor_take(&c, ',') ? cursor_parse_name(&c) : NULL;
        if (!name)
            return NULL;
        bool are_topics = strcmp(json_string_value(name), "topics") == 0 && cursor_take(&c, '{');
        json_t *value = !are_topics ? cursor_parse(&c) : cache_read_topics(cache, &c) ? json_object() : NULL;
        if (!value)
            return NULL;
        json_object_set_new(root, json_string_value(name), value);
    }
    cursor_skip_blanks(&c);
    return c.at == c.end ? json_incref(root) : NULL;
}

enum ox_err plan_cache_decode(struct plan_cache *cache, struct plan *p, struct ox_buf node)
{
    json_auto_t *root = cache_read(cache, node);
    json_t *config, *topics;
    const char *cluster_id;
    if (ox_json_int(root, "format") > LISTED_FENCE_FORMAT)
        return OX_E_UNSUPPORTED;
    if (json_unpack(root, "{s:s, s:o, s:o}", "clusterId", &cluster_id, "config", &config, "topics", &topics))
        return OX_E_CORRUPT;
    p->cluster_id = ox_strdup(cluster_id);
    OX_JSON_MEMBERS(config, key, value) {
        if (!json_is_string(value))
            return OX_E_CORRUPT;
        ox_kv_add(&p->config, key, json_string_value(value));
    }
    for (size_t i = 0; json_is_object(topics) && i < cache->count; i++) {
        const struct planned_topic *t = cache->topics[i].topic;
        if (!t || plan_find(p, t->name))
            return OX_E_CORRUPT;
        plan_add_copy(p, t);
        p->may_demote |= plan_writes_back(t);
    }
    OX_JSON_EACH(json_object_get(root, "deleted"), name) {
        if (!json_is_string(name))
            return OX_E_CORRUPT;
        notes_add(&p->deleted, json_string_value(name), "");
    }
    p->deleted_epoch = (int32_t)OX_MIN(OX_MAX(ox_json_int(root, "deletedEpoch"), 0), INT32_MAX / 2);
    p->measured_interval_ms = OX_MIN(OX_MAX(ox_json_int(root, "commitIntervalMs"), 0), OX_MIRROR_COMMIT_INTERVAL_MAX);
    p->forwards = homes_are_split(p);
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    return !homes_decode(&p->homes, json_object_get(root, "homes")) || plan_configure(p, &why) ? OX_E_CORRUPT : OX_OK;
}

enum ox_err plan_decode(struct plan *p, struct ox_buf node)
{
    OX_CLEANUP(plan_cache_fini)
    struct plan_cache cache = {};
    return plan_cache_decode(&cache, p, node);
}

// Each change writes all topics, so their text is made without a tree of JSON values. The names are literals.
#define PUT_NAME(out, name) ox_str_add(out, ",\"" name "\":", sizeof name + 3)
#define PUT_INT(out, name, value) (PUT_NAME(out, name), ox_decimal_add(out, value))
#define PUT_BOOL(out, name, value) (PUT_NAME(out, name), ox_str_adds(out, (value) ? "true" : "false"))
#define PUT_JSON(out, name, give_value) (PUT_NAME(out, name), text_add_json(out, give_value))

static void text_add_json(struct ox_str *out, json_t *give_value)
{
    ox_json_append(out, give_value, 0);
    json_decref(give_value);
}

static void text_add_string(struct ox_str *out, const char *text)
{
    const char *end = text;
    while (*end >= ' ' && *end <= '~' && *end != '"' && *end != '\\')
        end++;
    if (*end) {
        text_add_json(out, ox_json_string(text));
        return;
    }
    ox_str_add(out, "\"", 1);
    ox_str_add(out, text, (size_t)(end - text));
    ox_str_add(out, "\"", 1);
}

static void keep_encode(struct ox_str *out, const struct planned_topic *t)
{
    PUT_NAME(out, "keep");
    ox_str_adds(out, "[");
    for (int32_t i = 0; i < t->n_keep; i++) {
        ox_str_adds(out, i ? "," : "");
        ox_decimal_add(out, t->keep[i]);
    }
    ox_str_adds(out, "]");
}

static void topic_encode_rescued(struct ox_str *out, const struct rescued_list *list)
{
    PUT_NAME(out, "rescued");
    for (size_t i = 0; i < list->count; i++)
        if (list->items[i].pending.producer_id) {
            text_add_json(out, rescued_encode(list));
            return;
        }
    for (size_t i = 0; i < list->count; i++) {
        ox_str_adds(out, i ? "},{\"partition\":" : "[{\"partition\":");
        ox_decimal_add(out, list->items[i].partition);
        PUT_INT(out, "next", list->items[i].next);
    }
    ox_str_adds(out, "}]");
}

static void topic_encode_copying(struct ox_str *out, const struct planned_topic *t)
{
    PUT_BOOL(out, "sharesId", t->shares_id);
    PUT_INT(out, "partitions", t->partitions);
    PUT_INT(out, "run", t->run);
    PUT_INT(out, "phase", t->phase);
    PUT_BOOL(out, "paused", t->paused);
    PUT_BOOL(out, "truncates", t->truncates);
    PUT_INT(out, "attempt", t->attempt);
    if (t->keep)
        keep_encode(out, t);
    PUT_INT(out, "failedOverMs", t->failed_over_ms);
    if (t->recopies)
        PUT_BOOL(out, "recopies", true);
    if (t->aligns_commits)
        PUT_BOOL(out, "alignsCommits", true);
    if (t->deletion)
        PUT_INT(out, "deletion", t->deletion);
    if (t->added) {
        PUT_INT(out, "added", t->added);
        PUT_BOOL(out, "recreated", t->recreated);
    }
}

static void topic_encode_move(struct ox_str *out, const struct planned_topic *t)
{
    if (plan_keeps_producers(t) || t->fence) {
        PUT_BOOL(out, "forwarding", plan_keeps_producers(t));
        PUT_BOOL(out, "promoting", t->state == TOPIC_PROMOTING);
        PUT_BOOL(out, "promoted", plan_is_promoted(t));
        PUT_INT(out, "fence", t->fence);
        PUT_INT(out, "unfencedMs", t->unfenced_ms);
    }
    if (t->fence == FENCE_LISTED)
        PUT_JSON(out, "fenceAcls", notes_encode_names(&t->fence_acls));
    if (t->has_stale_groups)
        PUT_BOOL(out, "hasStaleGroups", true);
    if (t->rescued.count)
        topic_encode_rescued(out, &t->rescued);
}

static void topic_encode_write_back(struct ox_str *out, const struct plan *p, const struct planned_topic *t)
{
    if (plan_will_write_back(p, t) || t->history.written_back) {
        PUT_BOOL(out, "writesBack", plan_will_write_back(p, t));
        PUT_BOOL(out, "writtenBack", t->history.written_back);
        PUT_BOOL(out, "demoting", t->state == TOPIC_DEMOTING);
        PUT_BOOL(out, "demoted", t->history.demoted);
    }
    if (t->joins_producers) {
        PUT_BOOL(out, "joinsProducers", true);
        PUT_BOOL(out, "aliased", t->history.aliased);
    }
    if (t->awaits_undo)
        PUT_BOOL(out, "awaitsUndo", true);
    if (t->lacks_fillers && (plan_will_write_back(p, t) || t->awaits_undo))
        PUT_BOOL(out, "lacksFillers", true);
}

static void topics_encode(struct ox_str *out, const struct plan *p)
{
    const char *comma = "";
    PUT_NAME(out, "topics");
    ox_str_adds(out, "{");
    PLAN_EACH(p, t) {
        ox_str_adds(out, comma);
        text_add_string(out, t->name);
        ox_str_adds(out, ":{\"id\":");
        text_add_string(out, ox_kafka_uuid_format(t->id).text);
        topic_encode_copying(out, t);
        topic_encode_move(out, t);
        topic_encode_write_back(out, p, t);
        ox_str_adds(out, "}");
        comma = ",";
    }
    ox_str_adds(out, "}");
}

static int plan_choose_format(const struct plan *p)
{
    PLAN_EACH(p, t)
        if (t->fence == FENCE_LISTED)
            return LISTED_FENCE_FORMAT;
    return FORMAT;
}

struct ox_buf plan_encode(const struct plan *p)
{
    json_t *config = json_object(), *homes = homes_encode(&p->homes);
    for (size_t i = 0; i < p->config.count; i++)
        json_object_set_new(config, p->config.pairs[i].key, json_string(p->config.pairs[i].value));
    OX_CLEANUP(ox_str_fini)
    struct ox_str out = {};
    ox_str_addf(&out, "{\"format\":%d", plan_choose_format(p));
    PUT_JSON(&out, "clusterId", json_string(p->cluster_id));
    PUT_JSON(&out, "config", config);
    topics_encode(&out, p);
    if (homes)
        PUT_JSON(&out, "homes", homes);
    if (ox_map_count(&p->deleted))
        PUT_JSON(&out, "deleted", notes_encode_names(&p->deleted));
    if (p->measured_interval_ms)
        PUT_INT(&out, "commitIntervalMs", p->measured_interval_ms);
    if (p->deleted_epoch)
        PUT_INT(&out, "deletedEpoch", p->deleted_epoch);
    ox_str_adds(&out, "}");
    return ox_buf_copy(out.data, out.len);
}
