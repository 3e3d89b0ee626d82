// topic_load.c - loading a topic: the namespace, the partition's number, then the log with its cursors.
#include "base/mem.h"
#include "base/text.h"
#include "broker/core/guard.h"
#include "broker/core/lifecycle_int.h"
#include "broker/core/load_failures.h"
#include "broker/core/refusal.h"
#include "broker/format/partitions_node.h"
#include "broker/format/policy_event.h"
#include "broker/model/internal_topic.h"
#include "ledger/denial.h"
#include "mledger/format/hosted_name.h"
#include "mledger/loss.h"
#include "mledger/observer.h"

static const char policies_refused[] =
    "the topic __change_events, which holds the policies of its namespace, is refused: its stats give the reason";
static const char policies_with_pulsar[] =
    "no guest serves the topic __change_events, which holds the policies of its namespace: try again";
#define POLICIES_UNREADABLE \
    "the policies of its namespace cannot be read from the metadata store or from the topic __change_events: "
static const char policies_denied[] = POLICIES_UNREADABLE OX_REMEDY_ACCESS;
static const char policies_unreadable[] = POLICIES_UNREADABLE
    "bring their storage back, or, if it is gone for good, run `oxbowctl storage give-up`";

static struct topic_impl *load_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct topic_impl, seq);
}

static ox_step load_fail(struct topic_impl *impl, enum ox_err err, const char *why)
{
    impl->why = why;
    impl->tried_create = impl->create;
    impl->tried_explicit = impl->explicit_create;
    impl->tried_marked = impl->marked;
    return OX_FINISH(&impl->seq, err);
}

// Thousands of loads may have waited for the same write.
static ox_step load_end(struct ox_seq *s)
{
    return topic_pass_gate(load_of(s)) ? OX_FINISH(s, OX_OK) : OX_SLEEP(s, OX_FOREVER, load_end);
}

static ox_step load_features(struct ox_seq *s)
{
    if (s->err)
        return OX_FINISH(s, s->err);
    return hooks_wait(load_of(s), HOOK(load)) ? OX_WAIT(s, load_features) : OX_GOTO(s, load_end);
}

static ox_step load_unread_features(struct ox_seq *s)
{
    struct topic_impl *impl = load_of(s);
    if (!s->err && hooks_wait(impl, HOOK(load_unread)))
        return OX_WAIT(s, load_unread_features);
    bool is_kept = ox_ml_is_mirrored(impl->topic->ml) || ox_guard_check_write(impl->topic) != OX_OK;
    return OX_FINISH(s, !s->err && !impl->marked && is_kept ? OX_E_NOT_ALLOWED : s->err);
}

static ox_step load_ready(struct topic_impl *impl)
{
    struct ox_topic *t = impl->topic;
    impl->ready = true;
    t->loaded_ms = ox_wall_ms(t->shard->loop);
    t->loaded_ns = ox_now_ns(t->shard->loop);
    topic_policies_changed(t);
    if (impl->doomed)
        return OX_GOTO(&impl->seq, load_unread_features);
    return hooks_wait(impl, HOOK(load)) ? OX_WAIT(&impl->seq, load_features) : OX_GOTO(&impl->seq, load_end);
}

static ox_step load_not_found(struct topic_impl *impl)
{
    if (impl->create && impl->topic->name.partition >= 0 && !impl->partitions)
        impl->why = OX_LONE_PARTITION_TEXT;
    return OX_FINISH(&impl->seq, OX_E_TOPIC_NOT_FOUND);
}

static ox_step load_opened(struct ox_seq *s)
{
    struct topic_impl *impl = load_of(s);
    struct ox_topic *t = impl->topic;
    // Any client can name one of Pulsar's internal logs, but Pulsar serves none of them as a topic.
    impl->refused = impl->open.refusal && !ox_starts_with(t->name.local, "__transaction_log_") &&
                    !ox_topic_name_is_record_log(&t->name);
    if (impl->open.refusal && strcmp(impl->open.refusal, OX_HOSTED_NAME_TEXT) == 0) // clients look for Pulsar's words
        return load_fail(impl, s->err, "Can not create transaction system topic: " OX_HOSTED_NAME_TEXT);
    if (impl->open.refusal)
        return load_fail(impl, s->err, impl->open.refusal);
    if (s->err)
        return s->err == OX_E_NOT_FOUND ? load_not_found(impl) : OX_FINISH(s, s->err);
    t->ml = impl->open.ml;
    return load_ready(impl);
}

// The log may be created if an administrator asks, if it is a partition of an existing topic, or if automatic creation is
// on. That never creates a partition without its topic, as the clients of a deleted topic would when they reconnect.
static bool load_may_create(const struct topic_impl *impl, uint32_t partitions)
{
    const struct ox_namespace_policies *ns = &impl->ns.policies;
    if (impl->doomed || ox_topic_name_is_record_log(&impl->topic->name))
        return false;
    if (impl->explicit_create)
        return true;
    if (!impl->create || ox_guard_reserves(impl->topic->shard, &impl->topic->name))
        return false;
    if (partitions)
        return true;
    // For an internal topic, the `admit` hook gives the better reason.
    if (impl->topic->name.partition >= 0 && !ox_topic_name_is_internal(&impl->topic->name))
        return false;
    if (impl->topic->shard->owners.guest && ox_topic_name_is_snapshots(&impl->topic->name))
        return true; // the other brokers are its clients
    if (policy_events_is_log(&impl->topic->name))
        return true; // so are the replicators of global policies
    return ns->auto_topic_creation >= 0 ? ns->auto_topic_creation == 1 : impl->topic->shard->config.auto_topic_creation;
}

// A non-persistent topic is there as long as it is loaded; a partition that is counted always is.
static ox_step load_without_log(struct topic_impl *impl, uint32_t partitions)
{
    if (!load_may_create(impl, partitions) && !partitions)
        return load_not_found(impl);
    return load_ready(impl);
}

// Opening the log fences its writer, and the bundle may have moved since the load began.
static ox_step load_log(struct topic_impl *impl)
{
    struct ox_topic *t = impl->topic;
    if (!ox_owner_is_local(&t->shard->owners, &t->name))
        return OX_FINISH(&impl->seq, OX_E_NOT_OWNER);
    if (t->name.domain == OX_DOMAIN_NON_PERSISTENT)
        return load_without_log(impl, impl->partitions);
    OX_CLEANUP(ox_free_ptr)
    char *storage = ox_topic_name_storage(&t->name);
    ox_seq_bind(&impl->seq, &impl->open.op, "mledger.open");
    impl->open.unread = impl->doomed;
    impl->open.tracks_limits = !t->is_system && !t->shard->owners.guest && !ox_topic_name_is_internal(&t->name);
    impl->open.topic_id = impl->kafka_id;
    impl->open.partitions = t->name.partition >= 0 ? impl->partitions : 0;
    ox_mledger_open(t->shard->mledgers, &impl->open, storage, load_may_create(impl, impl->partitions));
    return OX_WAIT(&impl->seq, load_opened);
}

static ox_step load_admitted(struct ox_seq *s)
{
    struct topic_impl *impl = load_of(s);
    if (s->err)
        return load_fail(impl, s->err, impl->why);
    return hooks_wait(impl, HOOK(admit)) ? OX_WAIT(s, load_admitted) : load_log(impl);
}

static ox_step load_open(struct topic_impl *impl, uint32_t partitions)
{
    struct ox_topic *t = impl->topic;
    impl->tried_create = impl->create;
    impl->tried_explicit = impl->explicit_create;
    impl->tried_marked = impl->marked;
    impl->partitions = partitions;
    bool creates = t->name.domain == OX_DOMAIN_PERSISTENT && load_may_create(impl, partitions);
    return creates && hooks_wait(impl, HOOK(admit)) ? OX_WAIT(&impl->seq, load_admitted) : load_log(impl);
}

// May a partition be loaded? One that is behind the count is refused, and so not made.
static ox_step load_partition(struct topic_impl *impl, uint32_t partitions, bool deleted)
{
    int32_t number = impl->topic->name.partition;
    if (impl->marked)
        return load_open(impl, partitions);
    if (deleted)
        return load_fail(impl, OX_E_TOPIC_NOT_FOUND, "the partitioned topic is being deleted");
    if (partitions && number < 0)
        return load_fail(impl, OX_E_UNSUPPORTED, "the topic is partitioned: use one of its partitions");
    if (partitions && (uint32_t)number >= partitions)
        return load_fail(impl, OX_E_TOPIC_NOT_FOUND, "the partition index is not below the topic's number of partitions");
    return load_open(impl, partitions);
}

static ox_step load_partitions_got(struct ox_seq *s)
{
    struct topic_impl *impl = load_of(s);
    uint32_t partitions = 0;
    bool deleted = false;
    if (s->err && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    if (!s->err) {
        enum ox_err err = ox_partitions_decode(impl->get.value, &partitions, &deleted);
        ox_free(impl->kafka_id);
        impl->kafka_id = ox_partitions_dup_kafka_id(impl->get.value);
        ox_buf_unref(&impl->get.value);
        if (err)
            return OX_FINISH(s, err);
    }
    return load_partition(impl, partitions, deleted);
}

// The cache may not show a topic that another broker has just created.
static ox_step load_partitions_cached(struct ox_seq *s)
{
    struct topic_impl *impl = load_of(s);
    if (s->err != OX_E_NOT_FOUND || impl->topic->name.partition < 0 || !impl->create)
        return load_partitions_got(s);
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_topic_name_partitions_path(&impl->topic->name);
    ox_seq_bind(s, &impl->get.op, "topic.partitions");
    ox_meta_get(impl->topic->shard->meta, &impl->get, path);
    return OX_WAIT(s, load_partitions_got);
}

static ox_step load_refuse(struct topic_impl *impl, enum ox_err err, const char *why)
{
    if (why)
        ox_warn(impl->topic->shard->log, "topic.refused", "topic=%s reason=" OX_LOG_Q, impl->topic->name.full, why);
    impl->refused = why != NULL;
    return load_fail(impl, err, why);
}

static const char *load_explain_policies(const struct topic_impl *impl, enum ox_err err)
{
    if (impl->scope.system || err == OX_E_SHUTDOWN)
        return NULL;
    if (err == OX_E_UNSUPPORTED)
        return policies_refused;
    if (err == OX_E_TOPIC_FENCED && impl->topic->shard->owners.guest)
        return policies_with_pulsar;
    if (ox_router_denies(impl->topic->shard->router, err))
        return policies_denied;
    return ox_err_class(err) == OX_CLASS_CLIENT ? NULL : policies_unreadable;
}

static ox_step load_policies_got(struct ox_seq *s)
{
    struct topic_impl *impl = load_of(s);
    if (impl->doomed && !impl->scope.system && ox_ml_is_unreadable(s->err)) { // the log of topic policies is, too
        impl->scope.system = true;
        ox_seq_bind(s, &impl->scope.op, "policies.get");
        scope_get(impl->topic->shard, &impl->scope, impl->topic->name.ns);
        return OX_WAIT(s, load_policies_got);
    }
    impl->refused = s->err == OX_E_UNSUPPORTED && !impl->scope.system;
    if (s->err)
        return load_fail(impl, s->err, load_explain_policies(impl, s->err));
    scope_join(impl->scope.scope, impl->topic);
    const char *refusal = refusal_of_topic(impl->topic);
    if (refusal)
        return load_refuse(impl, OX_E_UNSUPPORTED, refusal);
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_topic_name_partitions_path(&impl->topic->name);
    ox_seq_bind(s, &impl->get.op, "topic.partitions");
    ox_meta_get_cached(impl->topic->shard->meta, &impl->get, path);
    return OX_WAIT(s, load_partitions_cached);
}

static ox_step load_namespace_checked(struct ox_seq *s)
{
    struct topic_impl *impl = load_of(s);
    if (s->err)
        return load_refuse(impl, s->err, impl->why);
    impl->scope.system = ox_topic_name_is_system(&impl->topic->name);
    ox_seq_bind(s, &impl->scope.op, "policies.get");
    scope_get(impl->topic->shard, &impl->scope, impl->topic->name.ns);
    return OX_WAIT(s, load_policies_got);
}

static ox_step load_namespace_got(struct ox_seq *s)
{
    struct topic_impl *impl = load_of(s);
    bool going = s->err == OX_E_NAMESPACE_NOT_FOUND && impl->ns.policies.deleted;
    if (s->err && !(going && impl->marked))
        return load_fail(impl, s->err, NULL);
    ox_seq_bind(s, &impl->op, "topic.refusal");
    refusal_check_namespace(impl->topic, &impl->op, &impl->why);
    return OX_WAIT(s, load_namespace_checked);
}

static ox_step load_start(struct ox_seq *s)
{
    struct topic_impl *impl = load_of(s);
    const struct ox_broker_config *c = &impl->topic->shard->config;
    bool persistent = impl->topic->name.domain == OX_DOMAIN_PERSISTENT;
    if (!(persistent ? c->persistent_topics : c->non_persistent_topics) && !ox_topic_name_is_system(&impl->topic->name))
        return load_fail(impl, OX_E_NOT_ALLOWED,
                         "topics of this domain are disabled (enablePersistentTopics, enableNonPersistentTopics)");
    // Only the deletion of a namespace removes the record logs that have outlived their subscriptions.
    if (ox_topic_name_is_record_log(&impl->topic->name) && impl->doomed && !impl->marked)
        return load_fail(impl, OX_E_UNSUPPORTED, OX_HOSTED_NAME_TEXT);
    ox_seq_bind(s, &impl->ns.op, "namespace.get");
    ox_namespace_get(impl->topic->shard, &impl->ns, impl->topic->name.ns);
    return OX_WAIT(s, load_namespace_got);
}

static void load_serve(struct ox_topic *t)
{
    struct topic_impl *impl = t->impl;
    bool close = impl->close_wanted || t->state != OX_TOPIC_OPEN;
    for (struct ox_link *l = ox_list_pop_front(&t->waiters); l; l = ox_list_pop_front(&t->waiters))
        topic_get_finish(CONTAINER_OF(l, struct ox_topic_get, link), t, OX_OK, NULL);
    if (close) {
        topic_close(t, NULL);
        return;
    }
    t->impl = NULL;
    ox_free(impl->kafka_id);
    ox_free(impl);
}

static void load_done(struct ox_seq *s, enum ox_err err)
{
    struct topic_impl *impl = load_of(s);
    struct ox_topic *t = impl->topic;
    struct ox_shard *sh = t->shard;
    sh->topics_loading.value--;
    if (err == OX_E_UNSUPPORTED && impl->refused && ox_owner_refuse(&sh->owners, &t->name, impl->why))
        err = OX_E_NOT_OWNER;
    load_failures_note(t, err, impl->why);
    if (err) {
        bool unused = err == OX_E_TOPIC_NOT_FOUND && ox_topic_name_is_system(&t->name); // the broker looks whether there is one
        sh->topic_load_failures.value += !unused;
        enum ox_log_level level = unused                                 ? OX_LOG_DEBUG
                                  : ox_err_class(err) == OX_CLASS_CLIENT ? OX_LOG_INFO
                                                                         : OX_LOG_WARN;
        if (ox_log_on(sh->log, level))
            ox_log_line(sh->log, level, "topic.load.failed", "topic=%s step=%s error=%s", t->name.full, s->step,
                        ox_err_name(err));
        impl->load_err = err;
        if (impl->ready)
            topic_close_begin(t, OX_TOPIC_CLOSING);
        else
            topic_gone(t, err);
        return;
    }
    if (impl->doomed) {
        ox_warn(sh->log, "topic.delete.unread", "topic=%s hint=" OX_LOG_Q, t->name.full,
                "its ledgers cannot be read; they are deleted when their storage answers");
        sh->topics_count.value++;
        topic_close_begin(t, OX_TOPIC_DELETING);
        return;
    }
    sh->topic_loads.value++;
    ox_summary_add(&sh->topic_load_times, (ox_now_ns(sh->loop) - impl->since_ns) / 1000);
    sh->topics_count.value++;
    topic_set_state(t, OX_TOPIC_OPEN, "loaded");
    hooks_notify(t, HOOK(opened));
    scope_catch_up(t);
    load_serve(t);
}

void topic_load(struct ox_topic *t)
{
    struct topic_impl *impl = topic_impl_get(t);
    impl->since_ns = ox_now_ns(t->shard->loop);
    t->shard->topics_loading.value++;
    ox_seq_start(&impl->seq, t->shard->loop, "topic.load", load_start, load_done);
}
