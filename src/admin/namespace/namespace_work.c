// namespace_work.c - what is done to all topics of a namespace, or of one of its bundles, in batches: unloading, clearing backlogs, unsubscribing.
#include <string.h>

#include "admin/cluster/ownership.h"
#include "admin/namespace/spread.h"
#include "admin/rest/audit.h"
#include "admin/rest/forward.h"
#include "admin/rest/op.h"
#include "admin/rest/scope.h"
#include "base/log/command.h"
#include "broker/catalog/topic_list.h"
#include "broker/subscription/expire.h"
#include "broker/subscription/subscription.h"
#include "broker/subscription/subscription_admin.h"
#include "gen/rest_routes.h"

#define WORK_NAMES_A_TURN 512

struct topic_work;

// What is done to a topic that is there. Static.
struct ns_verb {
    const char *name;
    bool loaded;                          // only topics that are loaded are of interest
    ox_step (*run)(struct topic_work *t); // on t->topic
};

// The topics of a batch run side by side, so that they share the syncs of the stores.
struct topic_work {
    struct ox_op op;
    struct ns_work *whole;
    struct ox_topic_name name;
    struct ox_topic *topic; // held
    struct ox_topic_get get;
    struct ox_topic_expire expire;
    struct ox_unsubscribe unsubscribe;
    json_t *positions; // in `topic` before the verb, for the audit line; or NULL
    struct ox_op unload;
    struct ox_seq seq;
};

struct ns_work {
    struct admin_request *request;
    const struct ns_verb *verb;
    struct ox_bundle range; // of the bundle
    char *subscription;     // may be NULL
    char *refusal;          // the first topic's that has refused, or NULL
    size_t at;
    struct ox_topics_list list;
    struct topic_work batch[ADMIN_TOPICS_A_TURN];
    struct ox_seq seq;
};

// ---- one topic

static struct topic_work *topic_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct topic_work, seq);
}

// A topic or a subscription that has gone meanwhile, or never was on this topic, is nothing to complain about.
static ox_step topic_ran(struct ox_seq *s)
{
    struct topic_work *t = topic_of(s);
    struct ns_work *w = t->whole;
    enum ox_err err = s->err;
    w->request->has_changed |= !err || err == OX_E_UNKNOWN_OUTCOME; // the answer may be another topic's refusal
    if (t->positions && !err)
        ox_audit_note(admin_values(w->request), NULL, t->name.full, json_incref(t->positions),
                      ox_subscription_positions(t->topic, w->subscription));
    bool is_absent = err == OX_E_SUBSCRIPTION_NOT_FOUND || err == OX_E_TOPIC_NOT_FOUND || err == OX_E_UNSUPPORTED;
    return OX_FINISH(s, is_absent ? OX_OK : err);
}

static ox_step topic_got(struct ox_seq *s)
{
    struct topic_work *t = topic_of(s);
    const struct ns_work *w = t->whole;
    if (s->err)
        return OX_FINISH(s, s->err == OX_E_TOPIC_NOT_FOUND ? OX_OK : s->err);
    t->topic = t->get.topic;
    t->positions = admin_values(w->request) && !w->verb->loaded ? ox_subscription_positions(t->topic, w->subscription) : NULL;
    return w->verb->run(t);
}

static ox_step topic_load(struct ox_seq *s)
{
    struct topic_work *t = topic_of(s);
    ox_seq_bind(s, &t->get.op, "topic.get");
    ox_topic_get(t->whole->request->admin->shard, &t->get, &t->name);
    return OX_WAIT(s, topic_got);
}

static void topic_done(struct ox_seq *s)
{
    struct topic_work *t = topic_of(s);
    if (t->topic)
        ox_topic_put(t->topic);
    json_decref(t->positions);
    ox_topic_name_fini(&t->name);
}

// ---- all of them

static ox_step work_batch(struct ox_seq *s);

static struct ns_work *work_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct ns_work, seq);
}

static bool work_wants(const struct ns_work *w, const struct ox_topic_name *name)
{
    return ox_bundle_holds(w->range, ox_topic_name_hash(name)) &&
           (!w->verb->loaded || ox_topic_find(w->request->admin->shard, name->full));
}

static ox_step work_batch_done(struct ox_seq *s)
{
    struct ns_work *w = work_of(s);
    if (s->err || w->refusal || w->at == w->list.count)
        return OX_FINISH(s, s->err);
    return OX_SLEEP(s, ADMIN_PAUSE_NS, work_batch);
}

static ox_step work_batch(struct ox_seq *s)
{
    struct ns_work *w = work_of(s);
    size_t end = OX_MIN(w->at + WORK_NAMES_A_TURN, w->list.count);
    for (size_t count = 0; w->at < end && count < OX_COUNT(w->batch);) {
        OX_CLEANUP(ox_topic_name_fini)
        struct ox_topic_name name = {0};
        if (ox_topic_name_parse(&name, w->list.names[w->at++]) != OX_OK || !work_wants(w, &name))
            continue;
        struct topic_work *t = &w->batch[count++];
        *t = (struct topic_work){.whole = w};
        ox_topic_name_copy(&t->name, &name);
        ox_seq_fork(s, &t->op, w->verb->name);
        ox_seq_start_op(&t->seq, s->loop, &t->op, w->verb->name, topic_load, topic_done);
    }
    return OX_JOIN(s, work_batch_done);
}

static ox_step work_list(struct ox_seq *s)
{
    struct ns_work *w = work_of(s);
    w->list.mode = OX_TOPICS_ALL;
    ox_seq_bind(s, &w->list.op, "topics.list");
    ox_topics_list(w->request->admin->shard, &w->list, w->request->ns);
    return OX_THEN(s, work_batch);
}

// An error goes before a refusal, because its outcome may be unknown.
static void work_done(struct ox_seq *s, enum ox_err err)
{
    struct ns_work *w = work_of(s);
    bool is_partial = w->request->has_changed || ox_peers_exist(w->request->admin->shard);
    if (w->refusal && !err)
        admin_fail(w->request, HTTP_PRECONDITION_FAILED, "%s%s", w->refusal,
                   is_partial ? "; other topics may have lost the subscription already: see `oxbowctl undo list`" : "");
    else
        admin_done(w->request, err, w->request->ns, NULL);
    ox_topics_list_fini(&w->list);
    ox_free(w->refusal);
    ox_free(w->subscription);
    ox_free(w);
}

// ---- verbs

static ox_step unload_run(struct topic_work *t)
{
    ox_seq_bind(&t->seq, &t->unload, "topic.unload");
    ox_topic_unload(t->topic->shard, &t->unload, t->name.full);
    return OX_WAIT(&t->seq, topic_ran);
}

static ox_step clear_run(struct topic_work *t)
{
    t->expire.subscription = t->whole->subscription;
    t->expire.who = admin_who(t->whole->request);
    t->expire.durable = true;
    t->expire.before_ms = UINT64_MAX;
    ox_seq_bind(&t->seq, &t->expire.op, "topic.expire");
    ox_topic_expire(t->topic, &t->expire);
    return OX_WAIT(&t->seq, topic_ran);
}

static ox_step unsubscribe_ran(struct ox_seq *s)
{
    struct topic_work *t = topic_of(s);
    if (!t->unsubscribe.why[0])
        return topic_ran(s);
    if (!t->whole->refusal)
        t->whole->refusal = ox_asprintf("%s: %s", t->name.full, t->unsubscribe.why);
    return OX_FINISH(s, OX_OK);
}

static ox_step unsubscribe_run(struct topic_work *t)
{
    struct ox_subscription *sub = ox_subscription_find(t->topic, t->whole->subscription);
    if (!sub)
        return OX_FINISH(&t->seq, OX_OK);
    t->unsubscribe.who = admin_who(t->whole->request);
    ox_seq_bind(&t->seq, &t->unsubscribe.op, "subscription.remove");
    ox_subscription_unsubscribe(sub, &t->unsubscribe, NULL);
    return OX_WAIT(&t->seq, unsubscribe_ran);
}

static const struct ns_verb unload = {"admin.namespace.unload", true, unload_run};
static const struct ns_verb clear = {"admin.namespace.clear", false, clear_run};
static const struct ns_verb unsubscribe = {"admin.namespace.unsubscribe", false, unsubscribe_run};

// ---- beginning

static void work_here(struct admin_request *r, const struct ns_verb *verb, struct ox_bundle range)
{
    struct ns_work *w = ox_malloc(sizeof *w);
    w->request = r;
    w->verb = verb;
    w->range = range;
    w->subscription = admin_dup_subscription(r);
    ox_seq_start(&w->seq, r->admin->shard->loop, verb->name, work_list, work_done);
}

// Pulsar remembers a destination by the hash range alone, and could apply it to another namespace.
static bool unload_is_pulsars(struct admin_request *r, struct ox_bundle range)
{
    const struct ox_owners *owners = &r->admin->shard->owners;
    const char *to = admin_broker_named(admin_query(r, "destinationBroker"));
    struct ox_broker_info guest;
    struct ox_owner owner = ox_owner_check_hash(owners, r->ns, range.low);
    if (!owners->guest || (owner.state != OX_OWNER_NONE && !owner.pulsar))
        return false;
    if (!to || !ox_owners_find_broker(owners, to, &guest))
        return admin_pass_to_pulsar(r, NULL);
    OX_CLEANUP(ox_free_ptr)
    char *command = ox_command_dup("oxbowctl pulsar take %s", r->ns);
    admin_fail(r, HTTP_CONFLICT, "Pulsar serves this bundle: move it with `%s`", command);
    return true;
}

static void work_begin(struct admin_node *n)
{
    struct admin_request *r = n->request;
    const struct ns_verb *verb = r->route->arg;
    struct ox_bundle range = OX_BUNDLE_ALL;
    bool names_bundle = r->route->scope_at != 0;
    if (names_bundle && !admin_bundle_named(r, n->value, &range))
        return;
    if (verb == &unload && names_bundle && unload_is_pulsars(r, range))
        return;
    if (verb == &unload)
        admin_unload_range(r, n->value, range);
    else if (!names_bundle && ox_peers_exist(r->admin->shard))
        admin_spread_forward(r, n->value);
    else
        work_here(r, verb, range);
}

static void work_read_bundles(struct admin_request *r)
{
    admin_bundles_read(r, work_begin);
}

// A bundle's name is what a request for the whole namespace sends to the owner.
static void work_start(struct admin_request *r)
{
    if (r->route->arg == &unload || r->route->scope_at != 0)
        work_read_bundles(r);
    else
        admin_with_intent(r, work_read_bundles);
}

void admin_unload_range(struct admin_request *r, json_t *policies, struct ox_bundle range)
{
    const struct ox_shard *sh = r->admin->shard;
    const char *to = admin_broker_named(admin_query(r, "destinationBroker"));
    if (ox_ownership_of(sh))
        admin_spread_transfer(r, policies, range);
    else if (to && *to && strcmp(to, ox_owners_self(&sh->owners).id) != 0)
        admin_fail(r, HTTP_CONFLICT, "the destination %s is not a live broker: " ADMIN_ALONE, to);
    else
        work_here(r, &unload, range);
}

static const struct admin_route routes[] = {ADMIN_ROUTES_NAMESPACE_WORK};
const struct admin_route_table admin_namespace_work = {routes, OX_COUNT(routes)};
