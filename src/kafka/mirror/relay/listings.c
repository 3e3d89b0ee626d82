// listings.c - what the sources add to ListGroups, ListTransactions and DescribeTransactions. These name no single key,
// so the local handlers serve them, and show only what the client may see.
#include "auth/auth.h"
#include "kafka/mirror/relay/request.h"
#include "kafka/security/permit.h"

static bool mirror_may_relay(const struct mirror *mirror)
{
    return mirror->plan.forwards && (!mirror->plan.logs_in || ox_auth_authorizes(mirror->all->shard->auth));
}

// ---- the lists. Every broker of every source is asked, one after another

// It lives in the request's arena.
struct gathering {
    struct ox_seq seq;
    struct ox_kafka_request *r;
    void (*serve)(struct ox_kafka_request *r, const struct ox_kafka_sourced *sourced);
    struct ox_kv mirrors; // their names
    size_t mirror, broker;
    struct ox_source *source;
    struct ox_source_call brokers, list;
    struct ox_kafka_sourced sourced;
};

static ox_step gathering_next_mirror(struct ox_seq *s);
static ox_step gathering_next_broker(struct ox_seq *s);

static struct gathering *gathering_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct gathering, seq);
}

// An old source tells neither a state nor a type, and has only classic groups.
static int16_t gathering_take_groups(struct gathering *g, const struct mirror *mirror)
{
    const struct oxk_list_groups_response *response = g->list.call.response;
    struct ox_kafka_request *r = g->r;
    for (const struct oxk_list_groups_response_group *in = response->groups; in < response->groups + response->n_groups;
         in++) {
        const struct mirror *home = link_find_group(mirror->all, in->group_id).mirror;
        if (!home || home == mirror)
            *OX_KAFKA_APPEND(&r->arena, &g->sourced, groups) = (struct oxk_list_groups_response_group){
                ox_kafka_strdup(r, in->group_id), ox_kafka_strdup(r, in->protocol_type),
                ox_kafka_strdup(r, in->group_state), *in->group_type ? ox_kafka_strdup(r, in->group_type) : "classic"};
    }
    return response->error_code;
}

static int16_t gathering_take_transactions(struct gathering *g, const struct mirror *mirror)
{
    const struct oxk_list_transactions_response *response = g->list.call.response;
    for (size_t i = 0; i < response->n_transaction_states; i++) {
        const struct oxk_list_transactions_response_transaction *in = &response->transaction_states[i];
        if (link_find_pattern(mirror->all, in->transactional_id).mirror == mirror)
            *OX_KAFKA_APPEND(&g->r->arena, &g->sourced, transactions) = (struct oxk_list_transactions_response_transaction){
                ox_kafka_strdup(g->r, in->transactional_id), in->producer_id, ox_kafka_strdup(g->r, in->transaction_state)};
    }
    return response->error_code;
}

static ox_step gathering_take(struct ox_seq *s)
{
    struct gathering *g = gathering_of(s);
    const struct mirror *mirror = registry_find(g->r->server->mirrors, g->mirrors.pairs[g->mirror - 1].key);
    bool of_groups = g->list.key == OX_KAFKA_API_LIST_GROUPS;
    if (!mirror || (of_groups ? gathering_take_groups : gathering_take_transactions)(g, mirror))
        return OX_FINISH(s, OX_E_BUSY);
    return OX_GOTO(s, gathering_next_broker);
}

// The local handler filters the groups, which an old source cannot do.
static ox_step gathering_next_broker(struct ox_seq *s)
{
    static const struct oxk_list_groups_request all_groups;
    struct gathering *g = gathering_of(s);
    const struct oxk_metadata_response *metadata = g->brokers.call.response;
    enum ox_kafka_api_key key = (enum ox_kafka_api_key)g->r->api->key;
    if (g->broker == metadata->n_brokers)
        return OX_GOTO(s, gathering_next_mirror);
    ox_kafka_call_fini(&g->list.call);
    g->list =
        (struct ox_source_call){.key = key, .version_max = g->r->version, .node = metadata->brokers[g->broker++].node_id};
    ox_seq_bind(s, &g->list.op, "mirror.listing.list");
    ox_source_call(g->source, &g->list, key == OX_KAFKA_API_LIST_GROUPS ? &all_groups : g->r->body);
    return OX_THEN(s, gathering_take);
}

static ox_step gathering_next_mirror(struct ox_seq *s)
{
    struct gathering *g = gathering_of(s);
    if (g->mirror == g->mirrors.count)
        return OX_FINISH(s, OX_OK);
    ox_source_unref(g->source);
    g->source = ox_mirror_source(g->r->server->mirrors, g->mirrors.pairs[g->mirror++].key);
    if (!g->source)
        return OX_FINISH(s, OX_E_NOT_FOUND);
    g->broker = 0;
    ox_seq_bind(s, &g->brokers.op, "mirror.listing.brokers");
    ox_source_list_brokers(g->source, &g->brokers);
    return OX_THEN(s, gathering_next_broker);
}

static void gathering_done(struct ox_seq *s, enum ox_err err)
{
    struct gathering *g = gathering_of(s);
    ox_kafka_call_fini(&g->brokers.call);
    ox_kafka_call_fini(&g->list.call);
    ox_source_unref(g->source);
    ox_kv_fini(&g->mirrors);
    if (err)
        g->sourced.error = err == OX_E_UNSUPPORTED ? OX_KAFKA_UNSUPPORTED_VERSION : OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    g->serve(g->r, &g->sourced);
}

bool relay_list(struct ox_kafka_request *r, void (*serve)(struct ox_kafka_request *r, const struct ox_kafka_sourced *sourced))
{
    struct gathering *g = ox_kafka_alloc(r, 1, sizeof *g);
    *g = (struct gathering){.r = r, .serve = serve};
    OX_MAP_EACH_OF(&r->server->mirrors->mirrors, const struct mirror, node, mirror)
        if (mirror_may_relay(mirror) &&
            (r->api->key == OX_KAFKA_API_LIST_GROUPS || relayed_count_active(&mirror->plan.homes.patterns) > 0))
            ox_kv_add(&g->mirrors, mirror->name, "");
    if (g->mirrors.count == 0)
        return false;
    ox_seq_start(&g->seq, r->loop, "mirror.listing", gathering_next_mirror, gathering_done);
    return true;
}

// ---- DescribeTransactions

// It lives in the request's arena.
struct describing {
    struct ox_kafka_request *r;
    struct oxk_describe_transactions_response_transaction *result;
    struct oxk_describe_transactions_request request;
    struct routed_call routed;
};

static void describing_take(const struct describing *d, const struct oxk_describe_transactions_response_transaction *in)
{
    struct oxk_describe_transactions_response_transaction out = *in;
    out.transactional_id = d->result->transactional_id;
    out.transaction_state = ox_kafka_strdup(d->r, in->transaction_state);
    out.topics = NULL;
    out.n_topics = 0;
    for (const struct oxk_describe_transactions_response_topic *t = in->topics; t < in->topics + in->n_topics; t++) {
        if (!ox_kafka_permits(d->r, OX_ACL_TOPIC, t->topic))
            continue;
        struct oxk_describe_transactions_response_topic *topic = OX_KAFKA_APPEND(&d->r->arena, &out, topics);
        topic->topic = ox_kafka_strdup(d->r, t->topic);
        for (size_t i = 0; i < t->n_partitions; i++)
            *OX_KAFKA_APPEND(&d->r->arena, topic, partitions) = t->partitions[i];
    }
    route_note_error(&d->routed, in->error_code);
    *d->result = out;
}

static void describing_answered(struct ox_op *op)
{
    struct describing *d = CONTAINER_OF(op, struct describing, routed.op);
    const struct oxk_describe_transactions_response *response = d->routed.call.call.response;
    if (op->err || response->n_transaction_states != 1)
        d->result->error_code = OX_KAFKA_COORDINATOR_NOT_AVAILABLE;
    else
        describing_take(d, response->transaction_states);
    ox_kafka_call_fini(&d->routed.call.call);
    ox_kafka_reply(d->r);
}

bool relay_describe_transaction(struct ox_kafka_request *r, struct oxk_describe_transactions_response_transaction *result)
{
    const struct mirror *mirror = link_find_pattern(r->server->mirrors, result->transactional_id).mirror;
    if (!mirror || !mirror_may_relay(mirror))
        return false;
    struct describing *d = ox_kafka_alloc(r, 1, sizeof *d);
    *d = (struct describing){r, result, .request = {&result->transactional_id, 1}};
    d->routed = (struct routed_call){.mirror = ox_kafka_strdup(r, mirror->name),
                                     .key = result->transactional_id,
                                     .transactional = true,
                                     .call.key = OX_KAFKA_API_DESCRIBE_TRANSACTIONS,
                                     .request = &d->request};
    ox_op_init(&d->routed.op, r->loop, describing_answered, "mirror.listing.describe");
    route_call(r->server->mirrors, &d->routed);
    return true;
}
