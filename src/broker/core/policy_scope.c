// policy_scope.c - what is in force in a namespace: read with its first topic, followed by a watch, laid over the broker's settings for each topic.
#include "broker/core/policy_scope.h"

#include <string.h>

#include "base/assert.h"
#include "base/encoding/json.h"
#include "base/mem.h"
#include "broker/format/policy_event.h"

#define REFRESH_TURN_TOPICS 128u
#define REFRESH_PAUSE_NS OX_MS
#define RETRY_NS (2 * OX_SEC)
#define SETTINGS_TURN_SCOPES 4u

static void scope_serve(struct policy_scope *scope);

static const char *scope_state_name(enum scope_state state)
{
    static const char *const names[] = {
#define OX_X(name) [SCOPE_##name] = #name,
        SCOPE_STATES(OX_X)
#undef OX_X
    };
    return names[state];
}

static void scope_set_state(struct policy_scope *scope, enum scope_state to)
{
    static const unsigned allowed[] = {
        [SCOPE_NEW] = 1u << SCOPE_READING,
        [SCOPE_READING] = 1u << SCOPE_NEW | 1u << SCOPE_READ,
        [SCOPE_READ] = 1u << SCOPE_LOADING | 1u << SCOPE_READY,
        [SCOPE_LOADING] = 1u << SCOPE_READ | 1u << SCOPE_READY,
        [SCOPE_READY] = 0,
    };
    OX_ASSERT(allowed[scope->state] & 1u << to);
    ox_debug(scope->shard->log, "scope.state", "namespace=%s from=%s to=%s", scope->ns, scope_state_name(scope->state),
             scope_state_name(to));
    scope->state = to;
}

// ---- what follows for a topic

static void scope_compute_base(struct policy_scope *scope)
{
    const struct ox_shard *sh = scope->shard;
    scope->stale = false;
    ox_policies_of_broker(&sh->config, &scope->base);
    scope->base.retention_ms = sh->mledgers->settings.retention_ms;
    scope->base.retention_bytes = sh->mledgers->settings.retention_bytes;
    ox_policies_apply_namespace(&scope->base, scope->policies, sh->config.cluster);
}

const struct ox_policies *scope_base(struct policy_scope *scope)
{
    if (scope->stale)
        scope_compute_base(scope);
    return &scope->base;
}

json_t *scope_clusters(const struct policy_scope *scope, const char *base_name)
{
    OX_CLEANUP(ox_free_ptr)
    char *key = ox_asprintf(POLICY_GLOBAL_PREFIX "%s", base_name);
    json_t *own = json_object_get(scope_own(scope, base_name), "replicationClusters");
    json_t *global = json_object_get(scope_own(scope, key), "replicationClusters");
    return json_array_size(own)      ? own
           : json_array_size(global) ? global
                                     : json_object_get(scope->policies, "replication_clusters");
}

bool ox_clusters_connect(const json_t *list, const char *local, const char *other)
{
    return other && strcmp(local, other) != 0 && ox_json_index(list, local) >= 0 && ox_json_index(list, other) >= 0;
}

void scope_apply(const struct policy_scope *scope, const char *base_name, struct ox_policies *p)
{
    if (ox_map_count(&scope->own) == 0)
        return;
    OX_CLEANUP(ox_free_ptr)
    char *key = ox_asprintf(POLICY_GLOBAL_PREFIX "%s", base_name);
    const json_t *global = scope_own(scope, key), *own = scope_own(scope, base_name);
    if (global)
        ox_policies_apply_topic(p, global);
    if (own)
        ox_policies_apply_topic(p, own);
}

static void topic_set_own(struct ox_topic *t, json_t *own, json_t *global)
{
    json_decref(t->own_policies);
    json_decref(t->global_policies);
    t->own_policies = json_incref(own);
    t->global_policies = json_incref(global);
}

static void topic_policies_compute(struct ox_topic *t)
{
    OX_CLEANUP(ox_free_ptr)
    char *base = ox_topic_name_base(&t->name);
    t->policies = *scope_base(t->scope);
    OX_CLEANUP(ox_free_ptr)
    char *global = policy_key_dup(base, true);
    topic_set_own(t, scope_own(t->scope, base), scope_own(t->scope, global));
    scope_apply(t->scope, base, &t->policies);
}

static void topic_refresh(struct ox_topic *t)
{
    t->awaits_policies = false;
    topic_policies_compute(t);
    topic_policies_changed(t);
}

void scope_catch_up(struct ox_topic *t)
{
    if (t->awaits_policies)
        topic_refresh(t);
}

static void scope_refresh_topics(struct policy_scope *scope, size_t max)
{
    scope->refs++;
    for (size_t n = 0; scope->refresh_next && n < max; n++) {
        struct ox_topic *t = CONTAINER_OF(scope->refresh_next, struct ox_topic, in_scope);
        scope->refresh_next = ox_list_next(&scope->topics, scope->refresh_next);
        topic_refresh(t);
    }
    if (scope->refresh_next)
        ox_timer_start(&scope->refresh, REFRESH_PAUSE_NS);
    scope_put(scope);
}

// A namespace may have very many topics: a portion at a time, others have their turn between.
static void scope_refresh(struct ox_timer *timer)
{
    struct policy_scope *scope = CONTAINER_OF(timer, struct policy_scope, refresh);
    if (scope->state == SCOPE_READY)
        scope_serve(scope);
    scope_refresh_topics(scope, REFRESH_TURN_TOPICS);
}

void scope_join(struct policy_scope *scope, struct ox_topic *t)
{
    OX_ASSERT(!t->scope);
    t->scope = scope;
    ox_list_push_back(&scope->topics, &t->in_scope);
    topic_policies_compute(t);
}

static void scope_unlink(struct policy_scope *scope, struct ox_topic *t)
{
    if (scope->refresh_next == &t->in_scope)
        scope->refresh_next = ox_list_next(&scope->topics, &t->in_scope);
    ox_list_remove(&scope->topics, &t->in_scope);
}

void scope_leave(struct ox_topic *t)
{
    struct policy_scope *scope = t->scope;
    if (!scope)
        return;
    scope_unlink(scope, t);
    t->scope = NULL;
    t->awaits_policies = false;
    topic_set_own(t, NULL, NULL);
    scope_put(scope);
}

// ---- topics' own policies

static struct own_policies *own_find(const struct policy_scope *scope, const char *base_name)
{
    return CONTAINER_OR_NULL(ox_map_find_str(&scope->own, base_name), struct own_policies, by_topic);
}

json_t *scope_own(const struct policy_scope *scope, const char *base_name)
{
    struct own_policies *own = own_find(scope, base_name);
    return own ? own->policies : NULL;
}

static void own_free(struct policy_scope *scope, struct own_policies *own)
{
    ox_map_remove(&scope->own, &own->by_topic);
    json_decref(own->policies);
    ox_free(own->topic);
    ox_free(own);
}

static struct own_policies *own_make(struct policy_scope *scope, const char *base_name)
{
    struct own_policies *own = ox_malloc(sizeof *own);
    own->topic = ox_strdup(base_name);
    ox_map_put_str(&scope->own, &own->by_topic, own->topic);
    return own;
}

// The topic itself, or its partitions.
static bool own_is_for(const struct ox_topic *t, const char *base_name)
{
    size_t len = strlen(base_name);
    if (strncmp(t->name.full, base_name, len) != 0)
        return false;
    return t->name.partition < 0 ? t->name.full[len] == 0 : strncmp(t->name.full + len, "-partition-", 11) == 0;
}

// Refreshes `max` partitions. The others move to the end of the list, where the portions reach them.
static void own_refresh(struct policy_scope *scope, const char *key, size_t max)
{
    const char *base_name = policy_key_topic(key);
    size_t count = 0;
    struct ox_list later;
    ox_list_init(&later);
    OX_LIST_EACH_OF(&scope->topics, struct ox_topic, in_scope, t) {
        if (!own_is_for(t, base_name))
            continue;
        if (count++ < max) {
            topic_refresh(t);
        } else if (!t->awaits_policies) {
            t->awaits_policies = true;
            scope_unlink(scope, t);
            ox_list_push_back(&later, &t->in_scope);
        }
    }
    if (!scope->refresh_next)
        scope->refresh_next = ox_list_first(&later);
    ox_list_splice(&scope->topics, &later);
    if (scope->refresh_next && !ox_timer_started(&scope->refresh))
        ox_timer_start(&scope->refresh, REFRESH_PAUSE_NS);
}

// That is as urgent as in scope_take. Removing a list brings another into force.
static bool own_changes_clusters(const json_t *old, const json_t *now)
{
    const json_t *before = json_object_get(old, "replicationClusters"), *after = json_object_get(now, "replicationClusters");
    return (json_array_size(before) > 0 || json_array_size(after) > 0) && !json_equal(before, after);
}

void scope_set_own(struct policy_scope *scope, const char *base_name, json_t *policies)
{
    struct own_policies *own = own_find(scope, base_name);
    json_t *old = own ? own->policies : NULL;
    if (policies && !own)
        own = own_make(scope, base_name);
    if (own)
        own->policies = json_incref(policies);
    if (own && !policies)
        own_free(scope, own);
    own_refresh(scope, base_name, own_changes_clusters(old, policies) ? SIZE_MAX : REFRESH_TURN_TOPICS);
    json_decref(old);
}

// ---- the namespace's node

static void scope_go(struct policy_scope *scope);

// Topics do not follow grants, which change far more often than the rest.
static bool policies_differ_for_topics(json_t *old, json_t *now)
{
    json_auto_t *before = json_copy(old);
    json_auto_t *after = json_copy(now);
    json_object_del(before, "auth_policies");
    json_object_del(after, "auth_policies");
    return !json_equal(before, after);
}

void scope_take(struct policy_scope *scope, json_t *policies, int64_t version)
{
    if (scope->policies && version <= scope->version)
        return;
    json_t *old = scope->policies;
    scope->policies = json_incref(policies);
    scope->version = version;
    const char *unclear = ox_policies_find_unclear(policies);
    if (unclear)
        ox_warn(scope->shard->log, "scope.policy.unclear", "namespace=%s policy=%s hint=" OX_LOG_Q, scope->ns, unclear,
                "retention and expiry delete nothing in the namespace until this policy is set again or removed");
    scope->doubts = unclear ? scope->doubts | DOUBT_VALUE : scope->doubts & ~(unsigned)DOUBT_VALUE;
    scope_compute_base(scope);
    // A topic that learned of a new cluster later would never replicate what it had stored meanwhile.
    const json_t *clusters = json_object_get(policies, "replication_clusters");
    bool is_urgent = clusters && !json_equal(clusters, json_object_get(old, "replication_clusters"));
    bool differs = policies_differ_for_topics(old, policies);
    json_decref(old);
    if (!differs)
        return;
    scope->refresh_next = ox_list_first(&scope->topics);
    scope_refresh_topics(scope, is_urgent ? SIZE_MAX : REFRESH_TURN_TOPICS);
}

static void scope_node_changed(struct subtree *t, const char *key, const struct ox_meta_get *node)
{
    struct policy_scope *scope = CONTAINER_OF(t, struct policy_scope, node);
    bool is_known = node && scope->policies && !scope->damaged && node->stat.version == scope->version;
    if (is_known) // this broker has written it, and grants can make it large
        return;
    json_auto_t *root = node ? ox_json_parse(node->value) : NULL;
    (void)key;
    scope->damaged = !json_is_object(root);
    if (node && !scope->damaged)
        scope_take(scope, root, node->stat.version);
}

static void scope_answer(struct policy_scope *scope, struct scope_get *g, enum ox_err err)
{
    ox_list_remove(&scope->waiters, &g->link);
    if (!err)
        scope->refs++;
    g->scope = err ? NULL : scope;
    ox_op_finish(&g->op, err);
}

static void scope_fail(struct policy_scope *scope, enum ox_err err, bool system_too)
{
    OX_LIST_EACH_OF(&scope->waiters, struct scope_get, link, g)
        if (system_too || !g->system)
            scope_answer(scope, g, err);
}

// A node that is gone or damaged leaves in force what was.
static void scope_node_read(struct subtree *t, enum ox_err err)
{
    struct policy_scope *scope = CONTAINER_OF(t, struct policy_scope, node);
    scope->refs++;
    if (err == OX_E_NOT_FOUND) {
        scope->version = -1; // whatever version it has when it is made anew
        err = OX_E_NAMESPACE_NOT_FOUND;
    }
    if (!err && scope->damaged)
        err = OX_E_CORRUPT;
    if (err && err != OX_E_NAMESPACE_NOT_FOUND && err != OX_E_SHUTDOWN)
        ox_warn(scope->shard->log, "scope.read.failed", "namespace=%s error=%s", scope->ns, ox_err_name(err));
    scope_doubt(scope, DOUBT_NODE, err && err != OX_E_NAMESPACE_NOT_FOUND && scope->state > SCOPE_READING);
    if (scope->state == SCOPE_READING) {
        scope_set_state(scope, err ? SCOPE_NEW : SCOPE_READ);
        if (err)
            scope_fail(scope, err, true);
        else
            scope_go(scope);
    }
    scope_put(scope);
}

// Very many namespaces: some each millisecond.
void scopes_settings_changed(struct ox_shard *sh)
{
    unsigned count = 0;
    OX_MAP_EACH_OF(&sh->scopes, struct policy_scope, by_ns, scope) {
        if (!scope->policies)
            continue;
        scope->stale = true;
        scope->refresh_next = ox_list_first(&scope->topics);
        ox_timer_start(&scope->refresh, count++ / SETTINGS_TURN_SCOPES * REFRESH_PAUSE_NS);
    }
}

// ---- doubt

static void scope_retry(struct ox_timer *timer)
{
    struct policy_scope *scope = CONTAINER_OF(timer, struct policy_scope, retry);
    if (scope->shard->state == OX_SHARD_RUNNING && (scope->doubts & DOUBT_LOG))
        scope->shard->scope_source->resume(scope);
}

void scope_doubt(struct policy_scope *scope, enum policy_doubt reason, bool raised)
{
    unsigned before = scope->doubts;
    scope->doubts = raised ? before | reason : before & ~(unsigned)reason;
    if (raised && !ox_timer_started(&scope->retry))
        ox_timer_start(&scope->retry, RETRY_NS);
    if (scope->doubts == before)
        return;
    scope->refresh_next = ox_list_first(&scope->topics);
    scope_refresh(&scope->refresh);
}

void scope_doubt_topic(struct policy_scope *scope, const char *base_name, enum policy_doubt reason, bool raised)
{
    unsigned before = (unsigned)ox_json_int(scope->topic_doubts, base_name);
    unsigned doubts = raised ? before | reason : before & ~(unsigned)reason;
    if (doubts == before)
        return;
    if (!doubts)
        json_object_del(scope->topic_doubts, base_name);
    else if (before || json_object_size(scope->topic_doubts) < OX_TOPIC_POLICIES_MAX)
        json_object_set_new_nocheck(scope->topic_doubts, base_name, json_integer(doubts));
    else
        scope_doubt(scope, DOUBT_MANY_TOPICS, true);
    own_refresh(scope, base_name, REFRESH_TURN_TOPICS);
}

bool scope_in_doubt(const struct ox_topic *t)
{
    if (!t->scope || (!t->scope->doubts && json_object_size(t->scope->topic_doubts) == 0))
        return false;
    OX_CLEANUP(ox_free_ptr)
    char *base = ox_topic_name_base(&t->name);
    OX_CLEANUP(ox_free_ptr)
    char *global = ox_asprintf(POLICY_GLOBAL_PREFIX "%s", base);
    const json_t *doubts = t->scope->topic_doubts;
    return t->scope->doubts || json_object_get(doubts, base) || json_object_get(doubts, global);
}

// ---- users

static bool scope_can_serve(const struct policy_scope *scope, const struct scope_get *g)
{
    return scope->state == SCOPE_READY || (g->system && scope->state >= SCOPE_READ);
}

// All topics of a namespace may have waited, and each goes on to load. So they too are served a portion at a time.
static void scope_serve(struct policy_scope *scope)
{
    size_t count = 0;
    OX_LIST_EACH_OF(&scope->waiters, struct scope_get, link, g) {
        if (scope->state == SCOPE_READY && count++ == REFRESH_TURN_TOPICS) {
            ox_timer_start(&scope->refresh, REFRESH_PAUSE_NS);
            return;
        }
        if (scope_can_serve(scope, g))
            scope_answer(scope, g, OX_OK);
    }
}

// If somebody waits, the next thing that they need begins.
static void scope_read_on(struct policy_scope *scope)
{
    if (ox_list_empty(&scope->waiters))
        return;
    if (scope->state == SCOPE_NEW) {
        scope_set_state(scope, SCOPE_READING);
        OX_CLEANUP(ox_free_ptr)
        char *path = ox_asprintf("/admin/policies/%s", scope->ns);
        scope->node.path = path;
        subtree_sync(&scope->node, NULL, "");
    } else if (scope->state == SCOPE_READ) {
        scope_set_state(scope, SCOPE_LOADING);
        scope->shard->scope_source->load(scope);
    }
}

// Follows a change of the state.
static void scope_go(struct policy_scope *scope)
{
    if (scope->state == SCOPE_READ && !scope->shard->config.topic_policies)
        scope_set_state(scope, SCOPE_READY);
    scope_serve(scope);
    scope_read_on(scope);
}

void scope_loaded(struct policy_scope *scope, enum ox_err err)
{
    if (err)
        ox_warn(scope->shard->log, "scope.load.failed", "namespace=%s error=%s", scope->ns, ox_err_name(err));
    scope_set_state(scope, err ? SCOPE_READ : SCOPE_READY);
    if (err)
        scope_fail(scope, err, false);
    scope_go(scope);
}

struct policy_scope *scope_find(struct ox_shard *sh, const char *ns)
{
    return CONTAINER_OR_NULL(ox_map_find_str(&sh->scopes, ns), struct policy_scope, by_ns);
}

static struct policy_scope *scope_new(struct ox_shard *sh, const char *ns)
{
    struct policy_scope *scope = ox_malloc(sizeof *scope);
    shard_work_begin(sh);
    scope->shard = sh;
    scope->ns = ox_strdup(ns);
    scope->version = -1;
    ox_list_init(&scope->topics);
    ox_list_init(&scope->waiters);
    ox_timer_init(&scope->refresh, sh->loop, scope_refresh);
    ox_timer_init(&scope->retry, sh->loop, scope_retry);
    scope->topic_doubts = json_object();
    scope->node = (struct subtree){.meta = sh->meta,
                                   .changed = scope_node_changed,
                                   .read_done = scope_node_read,
                                   .retry_ns = RETRY_NS,
                                   .rotate_ns = OX_FOREVER};
    ox_map_put_str(&sh->scopes, &scope->by_ns, scope->ns);
    return scope;
}

void scope_put(struct policy_scope *scope)
{
    OX_ASSERT(scope->refs > 0);
    if (--scope->refs || !ox_list_empty(&scope->waiters))
        return;
    OX_ASSERT(ox_list_empty(&scope->topics));
    ox_timer_stop(&scope->refresh);
    ox_timer_stop(&scope->retry);
    OX_MAP_EACH_OF(&scope->own, struct own_policies, by_topic, policies)
        own_free(scope, policies);
    json_decref(scope->topic_doubts);
    scope->shard->scope_source->free(scope);
    subtree_close(&scope->node, NULL);
    ox_map_remove(&scope->shard->scopes, &scope->by_ns);
    struct ox_shard *sh = scope->shard;
    json_decref(scope->policies);
    ox_free(scope->ns);
    ox_free(scope);
    shard_work_end(sh);
}

void scope_get(struct ox_shard *sh, struct scope_get *g, const char *ns)
{
    ox_op_begin(&g->op);
    struct policy_scope *scope = scope_find(sh, ns);
    if (!scope)
        scope = scope_new(sh, ns);
    g->scope = scope;
    g->link = (struct ox_link){0};
    scope->refs++;
    ox_list_push_back(&scope->waiters, &g->link);
    if (scope_can_serve(scope, g))
        scope_answer(scope, g, OX_OK);
    else
        scope_read_on(scope);
    scope_put(scope);
}
