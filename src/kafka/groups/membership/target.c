// target.c - the target assignment of a consumer or share group: resolving subscriptions and running the assignor.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/auth.h"
#include "base/encoding/crc32c.h"
#include "broker/model/topic_pattern.h"
#include "kafka/groups/membership/assignor.h"
#include "kafka/groups/membership/consumer.h"
#include "kafka/security/permit.h"
#include "kafka/topics/leader.h"

#define ZONES_CHECK_NS (10 * OX_SEC) // a drain thus causes a few rebalances, and not one for each bundle

struct plan_topic {
    struct ox_map_node by_id;
    struct ox_kafka_uuid id;
    struct assignor_topic shares;
    bool matches; // the plan's latest regular expression
};
#define PLAN_TOPIC_OF(node) CONTAINER_OF(node, struct plan_topic, by_id)

struct plan {
    struct group *group;
    struct ox_arena arena;
    struct member **members; // in an order that the restart of a static member does not change
    uint32_t n_members;
    uint32_t *racks; // of each member; NULL if none has one
    struct ox_map topics;
    uint32_t hash;                           // of the topics' ids and partition counts, and with racks of their zones
    const struct oxk_member_record *matched; // members usually share a regular expression, so its matches are kept
};

// NULL if it is invalid.
static struct ox_topic_pattern *regex_compile(const char *regex)
{
    struct ox_topic_pattern *pattern;
    return ox_topic_pattern_new(regex, &pattern, NULL, 0) == OX_OK ? pattern : NULL;
}

bool consumer_regex_matches(const char *regex, const char *topic)
{
    struct ox_topic_pattern *pattern = regex_compile(regex);
    bool matches = pattern && ox_topic_pattern_matches_text(pattern, topic, strlen(topic));
    ox_topic_pattern_free(pattern);
    return matches;
}

static struct plan_topic *plan_find(const struct plan *plan, struct ox_kafka_uuid id)
{
    return CONTAINER_OR_NULL(ox_map_find(&plan->topics, &id, sizeof id), struct plan_topic, by_id);
}

static uint32_t zone_number(const char *name)
{
    return name && *name ? ox_crc32c(0, name, strlen(name)) | 1U << 31 : ASSIGNOR_NOWHERE;
}

// A moving partition counts for its destination. Returns `hash`, extended by the zones that there are.
static uint32_t plan_locate(struct plan *plan, const struct ox_kafka_topic *topic, struct assignor_topic *shares, uint32_t hash)
{
    const struct ox_owners *owners = &plan->group->table->server->shard->owners;
    shares->zones = ox_kafka_values(&plan->arena, NULL, sizeof *shares->zones, shares->n_partitions);
    for (int32_t i = 0; i < topic->partitions; i++) {
        struct ox_owner owner = ox_owner_check_hash(owners, OX_KAFKA_NAMESPACE, ox_kafka_partition_hash(topic, i));
        shares->zones[i] = zone_number(owner.broker.zone);
        if (owner.broker.zone)
            hash = ox_crc32c(hash + (uint32_t)i, owner.broker.zone, strlen(owner.broker.zone));
    }
    return hash;
}

static struct plan_topic *plan_include(struct plan *plan, const struct ox_kafka_topic *topic)
{
    struct plan_topic *entry = plan_find(plan, topic->id);
    if (entry)
        return entry;
    entry = ox_kafka_values(&plan->arena, NULL, sizeof *entry, 1);
    entry->id = topic->id;
    entry->shares.n_partitions = (size_t)topic->partitions;
    entry->shares.owners = ox_kafka_values(&plan->arena, NULL, sizeof(uint32_t), entry->shares.n_partitions);
    for (int32_t i = 0; i < topic->partitions; i++)
        entry->shares.owners[i] = ASSIGNOR_NOBODY;
    ox_map_put(&plan->topics, &entry->by_id, &entry->id, sizeof entry->id);
    uint32_t hash = ox_crc32c((uint32_t)topic->partitions, &topic->id, sizeof topic->id);
    if (plan->racks)
        hash = plan_locate(plan, topic, &entry->shares, hash);
    plan->hash += hash * (hash >> 16 | 1); // not linear, so that equal growth of two topics does not cancel out
    return entry;
}

static bool plan_is_subscribed(const struct plan_topic *topic, uint32_t latest_member)
{
    return topic->shares.n_subscribers && topic->shares.subscribers[topic->shares.n_subscribers - 1] == latest_member;
}

static void plan_subscribe(struct plan *plan, struct plan_topic *topic, uint32_t member)
{
    struct assignor_topic *shares = &topic->shares;
    if (plan_is_subscribed(topic, member))
        return;
    shares->subscribers =
        ox_kafka_values_grow(&plan->arena, NULL, sizeof member, shares->subscribers, shares->n_subscribers);
    shares->subscribers[shares->n_subscribers++] = member;
}

static struct ox_user_groups member_user_groups(const struct oxk_member_record *m)
{
    return (struct ox_user_groups){m->user_groups, m->n_user_groups};
}

static bool plan_has_matches_of(const struct plan *plan, const struct oxk_member_record *m)
{
    const struct oxk_member_record *last = plan->matched;
    if (!last || strcmp(last->regex, m->regex) != 0)
        return false;
    if (!last->role || !m->role)
        return last->role == m->role;
    return strcmp(last->role, m->role) == 0 && strcmp(last->client_host, m->client_host) == 0 &&
           strcmp(last->subject ? last->subject : "", m->subject ? m->subject : "") == 0 &&
           ox_user_groups_equal(member_user_groups(last), member_user_groups(m));
}

// The client as it was at its last heartbeat. A member without a role may do nothing where logins are needed.
static struct ox_principal member_principal(const struct ox_kafka *k, const struct oxk_member_record *m)
{
    struct ox_principal who = {.role = m->role ? ox_strdup(m->role) : NULL,
                               .certificate = ox_auth_name_certificate(k->shard->auth, m->subject),
                               .groups = ox_user_groups_dup(member_user_groups(m))};
    snprintf(who.peer, sizeof who.peer, "%s:0", m->client_host + strspn(m->client_host, "/"));
    return who;
}

static void plan_match(struct plan *plan, const struct oxk_member_record *m)
{
    const struct ox_kafka *k = plan->group->table->server;
    struct ox_topic_pattern *pattern = regex_compile(m->regex);
    OX_CLEANUP(ox_principal_fini)
    struct ox_principal who = member_principal(k, m);
    plan->matched = m;
    OX_MAP_EACH(&plan->topics, node)
        PLAN_TOPIC_OF(node)->matches = false;
    for (const struct ox_kafka_topic *topic = NULL; pattern && (topic = ox_kafka_topic_next(k, topic));)
        if (!topic->internal && ox_topic_pattern_matches_text(pattern, topic->name, strlen(topic->name)) &&
            ox_kafka_principal_may(k, &who, (struct ox_acl_action){OX_ACL_DESCRIBE, OX_ACL_TOPIC, topic->name}))
            plan_include(plan, topic)->matches = true;
    if (pattern && ox_topic_pattern_gave_up(pattern))
        membership_log(plan->group, "", "topics were left out because a regular expression takes too many steps");
    ox_topic_pattern_free(pattern);
}

static void plan_add_member(struct plan *plan, uint32_t member)
{
    const struct oxk_member_record *m = plan->members[member]->r;
    for (size_t i = 0; i < m->n_topics; i++) {
        const struct ox_kafka_topic *topic = ox_kafka_topic_find(plan->group->table->server, m->topics[i]);
        if (topic && !(topic->internal && plan->group->ops->shares))
            plan_subscribe(plan, plan_include(plan, topic), member);
    }
    if (m->regex && !plan_has_matches_of(plan, m))
        plan_match(plan, m);
    if (m->regex)
        OX_MAP_EACH(&plan->topics, node)
            if (PLAN_TOPIC_OF(node)->matches)
                plan_subscribe(plan, PLAN_TOPIC_OF(node), member);
    for (size_t i = 0; i < m->target.n_items; i++) {
        struct plan_topic *topic = plan_find(plan, m->target.items[i].topic_id);
        size_t index = (size_t)m->target.items[i].index;
        if (topic && plan_is_subscribed(topic, member) && index < topic->shares.n_partitions)
            topic->shares.owners[index] = member;
    }
}

static int member_compare(const void *left, const void *right)
{
    const struct oxk_member_record *a = (*(struct member *const *)left)->r, *b = (*(struct member *const *)right)->r;
    if (!a->instance_id != !b->instance_id)
        return a->instance_id ? -1 : 1;
    return a->instance_id ? strcmp(a->instance_id, b->instance_id) : strcmp(a->member_id, b->member_id);
}

static void plan_init(struct plan *plan, struct group *g)
{
    *plan = (struct plan){.group = g};
    ox_arena_init(&plan->arena, SIZE_MAX);
    plan->members = ox_kafka_values(&plan->arena, NULL, sizeof(struct member *), group_size(g));
    OX_MAP_EACH_OF(&g->members, struct member, by_id, member)
        plan->members[plan->n_members++] = member;
    qsort(plan->members, plan->n_members, sizeof(struct member *), member_compare);
    uint32_t *racks = ox_kafka_values(&plan->arena, NULL, sizeof *racks, plan->n_members);
    for (uint32_t i = 0; i < plan->n_members; i++) {
        racks[i] = zone_number(plan->members[i]->r->rack_id);
        if (racks[i] != ASSIGNOR_NOWHERE)
            plan->racks = racks;
    }
    for (uint32_t i = 0; i < plan->n_members; i++)
        plan_add_member(plan, i);
}

static void plan_fini(struct plan *plan)
{
    OX_MAP_EACH(&plan->topics, node)
        ox_map_remove(&plan->topics, node);
    ox_arena_fini(&plan->arena);
}

// The one that most members ask for.
static const struct assignor *plan_elect_assignor(const struct plan *plan)
{
    size_t votes[ASSIGNORS] = {0};
    const struct assignor *best = assignors;
    for (uint32_t i = 0; i < plan->n_members; i++) {
        const char *name = plan->members[i]->r->assignor;
        const struct assignor *choice = name ? assignor_find(name) : NULL;
        if (!choice)
            continue;
        votes[choice - assignors]++;
        best = votes[choice - assignors] > votes[best - assignors] ? choice : best;
    }
    return best;
}

static bool plan_is_crowded(const struct plan *plan, const struct plan_topic *topic)
{
    return plan->group->ops->shares && topic->shares.n_subscribers > topic->shares.n_partitions;
}

// With more subscribers than partitions, the two change roles: the assignor deals the members out to the partitions.
static void plan_share(struct plan *plan, const struct plan_topic *topic, struct oxk_member_record_set *targets)
{
    const uint32_t *members = topic->shares.subscribers;
    size_t n_members = topic->shares.n_subscribers, n_indexes = topic->shares.n_partitions;
    uint32_t *indexes = ox_kafka_values(&plan->arena, NULL, sizeof *indexes, n_indexes);
    uint32_t *chosen = ox_kafka_values(&plan->arena, NULL, sizeof *chosen, n_members);
    uint32_t *racks = ox_kafka_values(&plan->arena, NULL, sizeof *racks, n_members);
    for (size_t m = 0; m < n_members; m++) {
        chosen[m] = ASSIGNOR_NOBODY;
        racks[m] = plan->racks ? plan->racks[members[m]] : ASSIGNOR_NOWHERE;
    }
    for (uint32_t i = 0; i < n_indexes; i++) {
        indexes[i] = i;
        for (size_t m = 0; m < n_members; m++)
            if (set_find(plan->members[members[m]]->r->target, topic->id, (int32_t)i))
                chosen[m] = i;
    }
    assignors->assign(&(struct assignor_topic){indexes, n_indexes, chosen, n_members, racks}, 1, topic->shares.zones,
                      n_indexes);
    for (size_t m = 0; m < n_members; m++)
        set_add(&plan->arena, &targets[members[m]], (struct oxk_member_record_partition){topic->id, (int32_t)chosen[m], 0});
}

static void plan_assign(struct plan *plan, const struct assignor *assignor)
{
    struct oxk_member_record_set *targets = ox_kafka_values(&plan->arena, NULL, sizeof *targets, plan->n_members);
    struct assignor_topic *topics = ox_kafka_values(&plan->arena, NULL, sizeof *topics, ox_map_count(&plan->topics));
    size_t n_topics = 0;
    OX_MAP_EACH_OF(&plan->topics, const struct plan_topic, by_id, topic) {
        if (plan_is_crowded(plan, topic))
            plan_share(plan, topic, targets);
        else
            topics[n_topics++] = topic->shares;
    }
    assignor->assign(topics, n_topics, plan->racks, plan->n_members);

    OX_MAP_EACH_OF(&plan->topics, const struct plan_topic, by_id, topic)
        for (int32_t i = 0; (size_t)i < topic->shares.n_partitions && !plan_is_crowded(plan, topic); i++)
            set_add(&plan->arena, &targets[topic->shares.owners[i]], (struct oxk_member_record_partition){topic->id, i, 0});
    for (uint32_t i = 0; i < plan->n_members; i++) {
        struct oxk_member_record next = *plan->members[i]->r;
        set_sort(&targets[i]);
        next.target = targets[i];
        if (!set_equal(next.target, plan->members[i]->r->target))
            member_store(plan->group, &next);
    }
}

void consumer_refresh_target(struct group *g)
{
    uint64_t generation = ox_kafka_catalog_generation(g->table->server) + ox_kafka_permit_generation(g->table->server);
    bool same_members = g->r.target_epoch == g->r.epoch;
    uint64_t now_ns = ox_now_ns(g->table->loop);
    if (same_members && g->catalog_generation == generation && (!g->zones_due_ns || now_ns < g->zones_due_ns))
        return;
    g->catalog_generation = generation;
    OX_CLEANUP(plan_fini)
    struct plan plan;
    plan_init(&plan, g);
    g->zones_due_ns = plan.racks ? now_ns + ZONES_CHECK_NS : 0;
    if (same_members && plan.hash == g->r.topics_hash)
        return;
    const struct assignor *assignor = plan_elect_assignor(&plan);
    plan_assign(&plan, assignor);
    struct oxk_group_record next = g->r;
    next.epoch += same_members;
    next.target_epoch = next.epoch;
    next.topics_hash = plan.hash;
    next.protocol = g->ops->shares ? GROUP_SHARE_ASSIGNOR : assignor->name;
    group_store(g, &next);
    if (same_members)
        membership_log(g, "", plan.racks ? "the subscribed topics or their zones changed" : "the subscribed topics changed");
}

void consumer_adopt_target(struct group *g)
{
    OX_CLEANUP(plan_fini)
    struct plan plan;
    plan_init(&plan, g);
    struct oxk_group_record next = g->r;
    next.topics_hash = plan.hash;
    group_store(g, &next);
}
