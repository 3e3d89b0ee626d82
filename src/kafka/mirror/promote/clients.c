// clients.c - describes the active groups of each source broker, and leaves out the members that this cluster relays.
#include "kafka/mirror/promote/clients.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "kafka/groups/membership/mixed.h"
#include "kafka/mirror/relay/relay.h"
#include "kafka/mirror/source/metadata.h"

#define BROKER_RESOURCE 4
#define PER_IP "max.connections.per.ip"
#define OTHER_CONNECTIONS 32u // of one broker here to one there, besides those of waiting members: see the lanes

struct client_list {
    struct ox_seq seq;
    struct ox_mirrors *all;
    struct ox_mirror_clients *clients;
    struct ox_source *source;
    struct source_metadata metadata;
    size_t at; // among its brokers
    struct ox_arena arena;
    struct ox_source_call list, describe;
    struct oxk_describe_groups_request classic;
    struct oxk_consumer_group_describe_request consumer;
    struct oxk_share_group_describe_request share;
    const char *largest; // of that broker's classic groups, or NULL
    size_t largest_size;
    struct ox_peer_call relayed;
};

static ox_step client_list_list(struct ox_seq *s);
static ox_step client_list_describe_shares(struct ox_seq *s);

static struct client_list *client_list_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct client_list, seq);
}

static void member_fini(struct ox_mirror_member *m)
{
    ox_free(m->group);
    ox_free(m->id);
    ox_free(m->client);
    ox_free(m->host);
    ox_free(m->note);
    notes_fini(&m->topics);
}

static struct ox_mirror_member *client_list_add(struct client_list *c, const char *group, const char *id,
                                                const char *client, const char *host)
{
    struct ox_mirror_member *m = OX_APPEND(c->clients->members, c->clients->n_members, c->clients->members_cap);
    *m = (struct ox_mirror_member){ox_strdup(group), ox_strdup(id), ox_strdup(client), .host = ox_strdup(host)};
    return m;
}

static void client_list_add_opaque(struct client_list *c, const char *group, char *give_note)
{
    struct ox_mirror_member *m = client_list_add(c, group, "", "", "");
    m->note = give_note;
    m->opaque = true;
}

static void client_list_add_unreadable(struct client_list *c, const char *group, int16_t error)
{
    const char *remedy = error == OX_KAFKA_GROUP_AUTHORIZATION_FAILED ? GROUP_DENIED_TEXT
                         : error == OX_KAFKA_TOPIC_AUTHORIZATION_FAILED
                             ? "give the mirror's user Describe on its topics, or list it in " OX_MIRROR_GROUPS_EXCLUDE
                             : "try again";
    client_list_add_opaque(c, group,
                           ox_asprintf("cannot be described (%s), so it may still read at the source: %s",
                                       ox_kafka_error_name(error), remedy));
}

static void client_list_add_committers(struct client_list *c, const struct plan *plan)
{
    OX_MAP_EACH_OF(&c->clients->status->committers, const struct note, node, note) {
        const char *space = strchr(note->name, ' ');
        const struct planned_topic *t =
            space ? plan_find(plan, ox_arena_strndup(&c->arena, note->name, (size_t)(space - note->name))) : NULL;
        int64_t at_ms;
        if (!t || t->phase != PHASE_COPYING || !plan_filters_group(&plan->filters, space + 1) ||
            ox_parse_i64(note->texts[0], 0, INT64_MAX, &at_ms) || at_ms <= c->clients->since_ms)
            continue;
        struct ox_mirror_member *m = client_list_add(c, space + 1, "", "", "");
        notes_add(&m->topics, t->name, "");
        m->note =
            ox_asprintf("committed offsets of %s directly at the source %lld s ago, without a member, as a consumer "
                        "does that assigns its partitions itself. Point it at this cluster",
                        t->name, (long long)OX_MAX((int64_t)ox_wall_ms(c->seq.loop) - at_ms, 0) / 1000);
    }
}

static ox_step client_list_fail(struct client_list *c, enum ox_err err, const char *why)
{
    snprintf(c->clients->why, sizeof c->clients->why, "the source's groups cannot be read: %s", why);
    return OX_FINISH(&c->seq, err);
}

static ox_step client_list_fail_call(struct client_list *c, const struct ox_source_call *call, int16_t error)
{
    return call->op.err ? client_list_fail(c, call->op.err, call->why)
                        : client_list_fail(c, OX_E_DISCONNECTED, ox_kafka_error_name(error));
}

static bool client_list_awaits(const struct client_list *c, const struct ox_mirror_member *m)
{
    return c->clients->awaited && *m->id && notes_last(c->clients->awaited, m->group) &&
           strcmp(m->client, ox_source_client_id(c->source)) == 0;
}

// ---- the steps, last to first

static ox_step client_list_subtract(struct ox_seq *s)
{
    struct client_list *c = client_list_of(s);
    struct ox_mirror_clients *out = c->clients;
    json_auto_t *pairs = c->relayed.result, *relayed = json_object();
    size_t kept = 0;
    if (s->err) {
        snprintf(out->why, sizeof out->why, "broker %s did not list its group members: %s", c->relayed.broker,
                 ox_err_text(s->err));
        return OX_FINISH(s, s->err);
    }
    OX_JSON_EACH(pairs, pair) {
        const char *group, *id;
        if (json_unpack((json_t *)pair, "[ss]", &group, &id) == 0)
            json_object_set_new(ox_json_object_at(relayed, group), id, json_true());
    }
    for (struct ox_mirror_member *m = out->members; m < out->members + out->n_members; m++)
        if (json_object_get(json_object_get(relayed, m->group), m->id) || client_list_awaits(c, m))
            member_fini(m);
        else
            out->members[kept++] = *m;
    out->n_members = kept;
    const struct mirror *mirror = registry_find(c->all, out->mirror);
    if (mirror)
        client_list_add_committers(c, &mirror->plan);
    return OX_FINISH(s, OX_OK);
}

static ox_step client_list_take_shares(struct ox_seq *s)
{
    struct client_list *c = client_list_of(s);
    const struct oxk_share_group_describe_response *response = c->describe.call.response;
    if (s->err)
        return client_list_fail_call(c, &c->describe, 0);
    for (const struct oxk_share_group_describe_response_group *g = response->groups;
         g < response->groups + response->n_groups; g++) {
        if (g->error_code && g->error_code != OX_KAFKA_GROUP_ID_NOT_FOUND)
            client_list_add_unreadable(c, g->group_id, g->error_code);
        for (const struct oxk_share_group_describe_response_member *in = g->members; in < g->members + g->n_members; in++) {
            struct ox_mirror_member *m = client_list_add(c, g->group_id, in->member_id, in->client_id, in->client_host);
            for (size_t i = 0; i < in->n_subscribed_topic_names; i++)
                notes_add(&m->topics, in->subscribed_topic_names[i], "");
        }
    }
    return OX_GOTO(s, client_list_list);
}

static ox_step client_list_take_consumers(struct ox_seq *s)
{
    struct client_list *c = client_list_of(s);
    const struct oxk_consumer_group_describe_response *response = c->describe.call.response;
    if (s->err)
        return client_list_fail_call(c, &c->describe, 0);
    for (const struct oxk_consumer_group_describe_response_group *g = response->groups;
         g < response->groups + response->n_groups; g++) {
        if (g->error_code && g->error_code != OX_KAFKA_GROUP_ID_NOT_FOUND)
            client_list_add_unreadable(c, g->group_id, g->error_code);
        for (const struct oxk_consumer_group_describe_response_member *in = g->members; in < g->members + g->n_members; in++) {
            struct ox_mirror_member *m = client_list_add(c, g->group_id, in->member_id, in->client_id, in->client_host);
            for (size_t i = 0; i < in->n_subscribed_topic_names; i++)
                notes_add(&m->topics, in->subscribed_topic_names[i], "");
            for (size_t i = 0; i < in->target_assignment.n_topic_partitions; i++)
                notes_add(&m->topics, in->target_assignment.topic_partitions[i].topic_name, "");
        }
    }
    return OX_GOTO(s, client_list_describe_shares);
}

static ox_step client_list_describe(struct client_list *c, enum ox_kafka_api_key key, int16_t version_max,
                                    const void *request, ox_step_fn next)
{
    ox_kafka_call_fini(&c->describe.call);
    c->describe = (struct ox_source_call){.key = key, .version_max = version_max, .node = c->list.node};
    ox_seq_bind(&c->seq, &c->describe.op, "mirror.clients.describe");
    ox_source_call(c->source, &c->describe, request);
    return OX_WAIT(&c->seq, next);
}

static ox_step client_list_describe_shares(struct ox_seq *s)
{
    struct client_list *c = client_list_of(s);
    if (c->share.n_group_ids == 0)
        return OX_GOTO(s, client_list_list);
    return client_list_describe(c, OX_KAFKA_API_SHARE_GROUP_DESCRIBE, 1, &c->share, client_list_take_shares);
}

static ox_step client_list_describe_consumers(struct ox_seq *s)
{
    struct client_list *c = client_list_of(s);
    if (c->consumer.n_group_ids == 0)
        return OX_GOTO(s, client_list_describe_shares);
    return client_list_describe(c, OX_KAFKA_API_CONSUMER_GROUP_DESCRIBE, 1, &c->consumer, client_list_take_consumers);
}

// Each member of a classic group waits for a rebalance on its own connection, and all come from their coordinator here.
// The mirror's user may not be allowed to see the limit.
static ox_step client_list_judge_limit(struct ox_seq *s)
{
    struct client_list *c = client_list_of(s);
    const struct oxk_describe_configs_response *response = c->describe.call.response;
    const struct oxk_describe_configs_response_result *result = !s->err && response->n_results ? response->results : NULL;
    int64_t limit;
    if (result && result->n_configs && result->configs->value &&
        ox_parse_i64(result->configs->value, 0, (int64_t)(c->largest_size + OTHER_CONNECTIONS), &limit) == OX_OK)
        snprintf(c->clients->warning, sizeof c->clients->warning,
                 PER_IP
                 " is %lld on broker %d of the source, and a rebalance of group '%.200s' through this cluster needs "
                 "up to %zu connections from one address. Raise it, or list this cluster's brokers in " PER_IP
                 ".overrides",
                 (long long)limit, c->list.node, c->largest, c->largest_size + OTHER_CONNECTIONS);
    return OX_GOTO(s, client_list_describe_consumers);
}

static ox_step client_list_ask_limit(struct ox_seq *s)
{
    struct client_list *c = client_list_of(s);
    struct oxk_describe_configs_request *request = ox_kafka_values(&c->arena, NULL, sizeof *request, 1);
    struct oxk_describe_configs_request_resource *broker = OX_KAFKA_ARRAY(&c->arena, request, resources, 1);
    char node[16];
    broker->resource_type = BROKER_RESOURCE;
    broker->resource_name = ox_arena_strndup(&c->arena, node, (size_t)snprintf(node, sizeof node, "%d", c->list.node));
    *OX_KAFKA_ARRAY(&c->arena, broker, configuration_keys, 1) = PER_IP;
    return client_list_describe(c, OX_KAFKA_API_DESCRIBE_CONFIGS, 4, request, client_list_judge_limit);
}

static ox_step client_list_take_classic(struct ox_seq *s)
{
    struct client_list *c = client_list_of(s);
    const struct oxk_describe_groups_response *response = c->describe.call.response;
    if (s->err)
        return client_list_fail_call(c, &c->describe, 0);
    for (const struct oxk_describe_groups_response_group *g = response->groups;
         g < response->groups + response->n_groups; g++) {
        if (g->error_code)
            client_list_add_unreadable(c, g->group_id, g->error_code);
        if (g->n_members > c->largest_size) {
            c->largest = ox_arena_strndup(&c->arena, g->group_id, strlen(g->group_id));
            c->largest_size = g->n_members;
        }
        for (const struct oxk_describe_groups_response_member *in = g->members; in < g->members + g->n_members; in++) {
            struct ox_mirror_member *m = client_list_add(c, g->group_id, in->member_id, in->client_id, in->client_host);
            struct oxk_member_record record = {.protocols = &(struct oxk_member_record_protocol){"", in->member_metadata},
                                               .n_protocols = 1};
            const struct oxk_consumer_protocol_subscription *subscription = mixed_subscription(&c->arena, &record);
            for (size_t i = 0; subscription && i < subscription->n_topics; i++)
                notes_add(&m->topics, subscription->topics[i], "");
        }
    }
    return c->largest ? OX_GOTO(s, client_list_ask_limit) : OX_GOTO(s, client_list_describe_consumers);
}

// A group without members is described too, which shows whether its commits can be seen.
static void client_list_sort_group(struct client_list *c, const struct plan_filters *filters,
                                   const struct oxk_list_groups_response_group *g)
{
    bool idle = strcmp(g->group_state, "Empty") == 0 || strcmp(g->group_state, "Dead") == 0;
    bool share = strcasecmp(g->group_type, "share") == 0, opaque = !group_type_is_served(g->group_type);
    if (!plan_filters_group(filters, g->group_id) || (idle && opaque))
        return;
    notes_add(&c->clients->groups, g->group_id, "");
    if (opaque)
        client_list_add_opaque(c, g->group_id, group_type_explain(g->group_type));
    else if (share)
        *OX_KAFKA_APPEND(&c->arena, &c->share, group_ids) = g->group_id;
    else if (strcasecmp(g->group_type, "consumer") == 0)
        *OX_KAFKA_APPEND(&c->arena, &c->consumer, group_ids) = g->group_id;
    else if (!*g->protocol_type || strcmp(g->protocol_type, GROUP_CONSUMER_PROTOCOL) == 0)
        *OX_KAFKA_APPEND(&c->arena, &c->classic, groups) = g->group_id;
}

static ox_step client_list_listed(struct ox_seq *s)
{
    struct client_list *c = client_list_of(s);
    const struct oxk_list_groups_response *response = c->list.call.response;
    const struct mirror *mirror = registry_find(c->all, c->clients->mirror);
    if (s->err || response->error_code || !mirror)
        return mirror ? client_list_fail_call(c, &c->list, s->err ? 0 : response->error_code) : OX_FINISH(s, OX_E_NOT_FOUND);
    c->largest = NULL;
    c->largest_size = 0;
    c->classic = (struct oxk_describe_groups_request){0};
    c->consumer = (struct oxk_consumer_group_describe_request){0};
    c->share = (struct oxk_share_group_describe_request){0};
    for (size_t i = 0; i < response->n_groups; i++)
        client_list_sort_group(c, &mirror->plan.filters, &response->groups[i]);
    if (c->classic.n_groups == 0)
        return OX_GOTO(s, client_list_describe_consumers);
    return client_list_describe(c, OX_KAFKA_API_DESCRIBE_GROUPS, 5, &c->classic, client_list_take_classic);
}

static ox_step client_list_list(struct ox_seq *s)
{
    struct client_list *c = client_list_of(s);
    if (c->at == c->metadata.listing->n_brokers) {
        ox_seq_bind(s, &c->relayed.op, "mirror.clients.relayed");
        relays_ask_members(c->all, &c->relayed);
        return OX_WAIT(s, client_list_subtract);
    }
    ox_kafka_call_fini(&c->list.call);
    c->list = (struct ox_source_call){
        .key = OX_KAFKA_API_LIST_GROUPS, .version_max = 5, .node = c->metadata.listing->brokers[c->at++].node_id};
    ox_seq_bind(s, &c->list.op, "mirror.clients.list");
    ox_source_call(c->source, &c->list, &OX_KAFKA_DEFAULTS(oxk_list_groups_request));
    return OX_WAIT(s, client_list_listed);
}

static ox_step client_list_take_metadata(struct ox_seq *s)
{
    struct client_list *c = client_list_of(s);
    const struct mirror *mirror = registry_find(c->all, c->clients->mirror);
    if (s->err)
        return client_list_fail(c, s->err, c->metadata.why);
    for (size_t i = 0; mirror && i < c->metadata.listing->n_topics; i++) {
        const char *name = c->metadata.listing->topics[i].name;
        if (name && plan_may_select(name) && !plan_find(&mirror->plan, name))
            notes_add(&c->clients->unmirrored, name, "");
    }
    return OX_GOTO(s, client_list_list);
}

static ox_step client_list_start(struct ox_seq *s)
{
    struct client_list *c = client_list_of(s);
    c->source = ox_mirror_source(c->all, c->clients->mirror);
    if (!c->source)
        return client_list_fail(c, OX_E_NOT_FOUND, "this broker has no connection to the source");
    c->metadata.all = true;
    ox_seq_bind(s, &c->metadata.op, "mirror.clients.topics");
    source_metadata_start(&c->metadata, c->source);
    return OX_WAIT(s, client_list_take_metadata);
}

static void client_list_done(struct ox_seq *s)
{
    struct client_list *c = client_list_of(s);
    ox_kafka_call_fini(&c->list.call);
    ox_kafka_call_fini(&c->describe.call);
    source_metadata_fini(&c->metadata);
    ox_source_unref(c->source);
    ox_arena_fini(&c->arena);
    ox_free(c);
}

void ox_mirror_list_clients(struct ox_mirrors *m, struct ox_mirror_clients *clients)
{
    struct client_list *c = ox_malloc(sizeof *c);
    c->all = m;
    c->clients = clients;
    ox_arena_init(&c->arena, SIZE_MAX);
    ox_seq_start_op(&c->seq, m->loop, &clients->op, "mirror.clients", client_list_start, client_list_done);
}

void ox_mirror_clients_fini(struct ox_mirror_clients *clients)
{
    while (clients->n_members)
        member_fini(&clients->members[--clients->n_members]);
    ox_free(clients->members);
    notes_fini(&clients->unmirrored);
    notes_fini(&clients->groups);
    *clients = (struct ox_mirror_clients){0};
}
