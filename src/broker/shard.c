// shard.c - connects the sub-folders, and starts and stops the broker.
#include "broker/core/shard.h"

#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "broker/catalog/intent_int.h"
#include "broker/catalog/topic_room.h"
#include "broker/compaction/compaction_int.h"
#include "broker/compaction/compaction_repair.h"
#include "broker/core/checkpoint.h"
#include "broker/core/load_failures.h"
#include "broker/core/namespaces.h"
#include "broker/core/policy_scope.h"
#include "broker/core/topic_int.h"
#include "broker/dispatch/dispatchers.h"
#include "broker/maintenance/lowered.h"
#include "broker/maintenance/policing.h"
#include "broker/maintenance/preload.h"
#include "broker/model/setup.h"
#include "broker/policy/placement.h"
#include "broker/policy/tier.h"
#include "broker/policy/topic_logs.h"
#include "broker/producer/producer_int.h"
#include "broker/producer/txn_buffer.h"
#include "broker/producer/txn_snapshot.h"
#include "broker/schema/schemas.h"
#include "broker/stats/stats_int.h"
#include "broker/subscription/txn_acks_int.h"
#include "broker/trash/transactions.h"
#include "broker/txn_log/txn_log_int.h"
#include "broker/undelete/undelete.h"
#include "broker/undo/limits.h"
#include "broker/undo/undo.h"
#include "broker/usage/usage.h"
#include "client/http/pool.h"
#include "metastore/settle.h"
#include "mledger/pulsar.h"

// The built-in features that need no context.
static const struct ox_topic_hooks *const features[] = {
    &topic_room_hooks,   &txn_buffer_hooks, &txn_snapshot_hooks,      &schema_hooks,
    &policing_hooks,     &policy_hooks,     &compaction_repair_hooks, &compaction_hooks,
    &subscription_hooks, &txn_acks_hooks,   &producer_hooks,          &stats_hooks,
    &tier_hooks,         &txn_log_hooks, &limits_hooks,
};

const char *ox_shard_state_name(enum ox_shard_state state)
{
    static const char *const names[] = {
#define OX_X(name) [OX_SHARD_##name] = #name,
        OX_SHARD_STATES(OX_X)
#undef OX_X
    };
    return names[state];
}

static void shard_set_state(struct ox_shard *sh, enum ox_shard_state to)
{
    static const unsigned allowed[] = {
        [OX_SHARD_NEW] = 1u << OX_SHARD_STARTING,
        [OX_SHARD_STARTING] = 1u << OX_SHARD_RUNNING | 1u << OX_SHARD_STOPPED,
        [OX_SHARD_RUNNING] = 1u << OX_SHARD_STOPPING,
        [OX_SHARD_STOPPING] = 1u << OX_SHARD_STOPPED,
        [OX_SHARD_STOPPED] = 0,
    };
    OX_ASSERT(allowed[sh->state] & 1u << to);
    ox_debug(sh->log, "shard.state", "from=%s to=%s", ox_shard_state_name(sh->state), ox_shard_state_name(to));
    sh->state = to;
}

static void shard_turn_over(struct ox_turn_hook *hook)
{
    struct ox_shard *sh = CONTAINER_OF(hook, struct ox_shard, turn_over);
    sh->turn_ns = 0;
    sh->turn_decoded = 0;
}

// Besides the writes that are being stored, requests get as much memory as the messages for consumers do.
static void shard_size_ingress(struct ox_shard *sh)
{
    ox_ingress_set_limit(&sh->ingress, sh->config.total_inflight_bytes + ox_egress_memory(sh->loop));
}

void ox_shard_init(struct ox_shard *sh)
{
    sh->state = OX_SHARD_NEW;
    ox_ingress_init(&sh->ingress, sh->loop, sh->metrics);
    shard_size_ingress(sh);
    ox_owners_init(&sh->owners, &sh->config);
    sh->owners.pool = ox_http_pool_new();
    sh->entry_format = sh->extension ? sh->extension->format : &ox_entry_format_opaque;
    sh->scope_source = &topic_logs_source;
    sh->subscription.dispatcher_new = ox_dispatcher_new;
    ox_gate_init(&sh->subscription.reads, sh->loop, OX_DISPATCH_WORK_MAX);
    ox_list_init(&sh->listeners);
    ox_list_init(&sh->scans);
    ox_list_init(&sh->undelete_listeners);
    ox_list_init(&sh->grant_removals);
    ox_list_init(&sh->maintenance.preloaded);
    ox_list_init(&sh->nonpersistent);
    ox_gate_init(&sh->life_cycle, sh->loop, OX_GATE_WORK);
    sh->turn_over.run = shard_turn_over;
    sh->maintenance.policing = policing_new(sh);
    sh->compactions = compactions_new(sh);
    sh->mledgers->unload = topic_unload_log;
    sh->mledgers->unload_ctx = sh;
    sh->mledgers->guest = &sh->owners.guest;
    sh->schemas = schemas_new(sh);
    sh->placer = placer_new(sh);
    sh->intents = intents_new(sh);
    sh->undo = undo_new(sh);
    undelete_init(sh);
    lowered_init(sh);
    publish_limits_init(sh);
    shard_stats_init(sh);
    usage_table_init(sh);
    for (size_t i = 0; i < OX_COUNT(features); i++)
        ox_topic_hooks_add(sh, features[i], NULL);
    trash_init(sh);
    if (sh->extension)
        sh->extension->init(sh);
    checkpoints_init(sh);
    load_failures_init(sh);
}

// ---- changed settings

static void shard_schedule_rounds(struct ox_shard *sh)
{
    topic_round_every(&sh->stats.round, sh->config.stats_interval_ns);
    policing_follow(sh->maintenance.policing);
    topic_round_every(&sh->compactions->round, sh->config.compaction_check_ns);
}

void ox_shard_settings_changed(struct ox_shard *sh)
{
    publish_limits_follow(sh);
    shard_size_ingress(sh);
    scopes_settings_changed(sh);
    if (sh->state != OX_SHARD_RUNNING)
        return;
    shard_schedule_rounds(sh);
    blocked_wake(sh);
}

// ---- start

static ox_step start_node(struct ox_seq *s);
static ox_step start_counter(struct ox_seq *s);
static ox_step start_numbered(struct ox_seq *s);

// Pulsar can keep all policies in a second store. Namespaces that were created in their place would have the default
// retention, which deletes.
static ox_step start_logs_read(struct ox_seq *s)
{
    struct ox_shard *sh = CONTAINER_OF(s, struct ox_shard, seq);
    if (s->err)
        return s->err == OX_E_NOT_FOUND ? OX_GOTO(s, start_node) : OX_FINISH(s, s->err);
    ox_buf_unref(&sh->setup->get.value);
    ox_error(sh->log, "shard.policies.missing", "hint=" OX_LOG_Q,
             "the metadata store has topics but no /admin/policies: if Pulsar had a separate configuration store, "
             "copy its /admin tree into this one");
    return OX_FINISH(s, OX_E_UNSUPPORTED);
}

static ox_step start_policies_read(struct ox_seq *s)
{
    struct ox_shard *sh = CONTAINER_OF(s, struct ox_shard, seq);
    if (!s->err)
        ox_buf_unref(&sh->setup->get.value);
    if (s->err != OX_E_NOT_FOUND)
        return s->err ? OX_FINISH(s, s->err) : OX_GOTO(s, start_node);
    ox_seq_bind(s, &sh->setup->get.op, "setup.logs");
    ox_meta_get(sh->meta, &sh->setup->get, "/managed-ledgers/public");
    return OX_WAIT(s, start_logs_read);
}

static ox_step start_check(struct ox_seq *s)
{
    struct ox_shard *sh = CONTAINER_OF(s, struct ox_shard, seq);
    if (!ox_ml_may_inherit(sh->mledgers))
        return OX_GOTO(s, start_node);
    ox_seq_bind(s, &sh->setup->get.op, "setup.policies");
    ox_meta_get(sh->meta, &sh->setup->get, "/admin/policies");
    return OX_WAIT(s, start_policies_read);
}

static ox_step start_node_put(struct ox_seq *s)
{
    struct ox_shard *sh = CONTAINER_OF(s, struct ox_shard, seq);
    if (s->err != OX_OK && s->err != OX_E_BAD_VERSION)
        return OX_FINISH(s, s->err);
    sh->setup->at++;
    return OX_GOTO(s, start_node);
}

// One node after another: each is made only where it is missing.
static ox_step start_node(struct ox_seq *s)
{
    struct ox_shard *sh = CONTAINER_OF(s, struct ox_shard, seq);
    struct shard_setup *setup = sh->setup;
    if (setup->at == setup->count)
        return OX_GOTO(s, start_counter);
    struct setup_node *node = &setup->nodes[setup->at];
    ox_seq_bind(s, &sh->put.op, "setup.put");
    ox_meta_put_settled(sh->meta, &sh->put, node->path, node->value, OX_META_ABSENT, OX_META_ROUTINE);
    return OX_WAIT(s, start_node_put);
}

static ox_step start_counter(struct ox_seq *s)
{
    struct ox_shard *sh = CONTAINER_OF(s, struct ox_shard, seq);
    ox_seq_bind(s, &sh->put.op, "setup.producer_names");
    ox_meta_put_settled(sh->meta, &sh->put, "/counters/producer-name/-", ox_buf_empty(), OX_META_ABSENT,
                        OX_META_EPHEMERAL | OX_META_SEQUENTIAL);
    return OX_THEN(s, start_numbered);
}

static ox_step start_numbered(struct ox_seq *s)
{
    struct ox_shard *sh = CONTAINER_OF(s, struct ox_shard, seq);
    const char *digits = strrchr(sh->put.path, '-');
    int64_t number = 0;
    enum ox_err err = digits ? ox_parse_i64(digits + 1, 0, INT64_MAX, &number) : OX_E_CORRUPT;
    ox_free(sh->put.path);
    sh->producer_epoch = (uint64_t)number;
    if (err)
        return OX_FINISH(s, err);
    ox_seq_bind(s, &sh->step, "setup.clock");
    policing_start(sh->maintenance.policing, &sh->step);
    return OX_WAIT(s, ox_seq_end);
}

static void start_done(struct ox_seq *s, enum ox_err err)
{
    struct ox_shard *sh = CONTAINER_OF(s, struct ox_shard, seq);
    setup_free(sh->setup);
    sh->setup = NULL;
    shard_set_state(sh, err ? OX_SHARD_STOPPED : OX_SHARD_RUNNING);
    if (err)
        ox_error(sh->log, "shard.start.failed", "step=%s error=%s", s->step, ox_err_name(err));
    else
        ox_info(sh->log, "shard.started", "cluster=%s producer_epoch=%llu", sh->config.cluster,
                (unsigned long long)sh->producer_epoch);
    sh->stats.tick_ns = ox_now_ns(sh->loop);
    if (!err) {
        shard_schedule_rounds(sh);
        ox_schemas_start(sh->schemas);
        preload_start(sh);
        ox_shard_notify(sh);
    }
    ox_op_finish(sh->user_op, err);
}

void ox_shard_start(struct ox_shard *sh, struct ox_op *op)
{
    ox_op_begin(op);
    shard_set_state(sh, OX_SHARD_STARTING);
    sh->user_op = op;
    sh->setup = setup_new(&sh->config, sh->owners.guest);
    ox_seq_start(&sh->seq, sh->loop, "shard.start", start_check, start_done);
}

// ---- stop

static ox_step stop_topic(struct ox_seq *s);

static ox_step stop_topic_closed(struct ox_seq *s)
{
    struct ox_shard *sh = CONTAINER_OF(s, struct ox_shard, seq);
    // SHUTDOWN comes from a deletion that this stop has interrupted. Its caller gets that error, and the topic remains.
    if (s->err && s->err != OX_E_SHUTDOWN && !sh->stop_err)
        sh->stop_err = s->err;
    return OX_GOTO(s, stop_topic);
}

// All topics begin to close at once; they are waited for one after another.
static ox_step stop_topic(struct ox_seq *s)
{
    struct ox_shard *sh = CONTAINER_OF(s, struct ox_shard, seq);
    struct ox_map_node *n = ox_map_first(&sh->topics);
    if (!n)
        return sh->work ? OX_SLEEP(s, OX_FOREVER, stop_topic) : OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &sh->step, "topic.close");
    topic_close(CONTAINER_OF(n, struct ox_topic, by_name), &sh->step);
    return OX_WAIT(s, stop_topic_closed);
}

static ox_step stop_begin(struct ox_seq *s)
{
    struct ox_shard *sh = CONTAINER_OF(s, struct ox_shard, seq);
    OX_MAP_EACH_OF(&sh->topics, struct ox_topic, by_name, topic)
        topic_close(topic, NULL);
    ox_seq_bind(s, &sh->step, "schemas.stop");
    ox_schemas_stop(sh->schemas, &sh->step);
    return OX_WAIT(s, stop_topic);
}

static void stop_done(struct ox_seq *s, enum ox_err err)
{
    struct ox_shard *sh = CONTAINER_OF(s, struct ox_shard, seq);
    (void)err;
    shard_set_state(sh, OX_SHARD_STOPPED);
    ox_op_finish(sh->user_op, sh->stop_err);
}

// A listener may free others, so the list is rotated instead of walked. One may then be called twice.
void ox_shard_notify(struct ox_shard *sh)
{
    load_failures_review(sh);
    for (size_t left = sh->listeners.count; left > 0 && !ox_list_empty(&sh->listeners); left--) {
        struct ox_shard_listener *l = CONTAINER_OF(ox_list_first(&sh->listeners), struct ox_shard_listener, link);
        ox_list_remove(&sh->listeners, &l->link);
        ox_list_push_back(&sh->listeners, &l->link);
        l->changed(l);
    }
}

void ox_shard_stop(struct ox_shard *sh, struct ox_op *op)
{
    ox_op_begin(op);
    shard_set_state(sh, OX_SHARD_STOPPING);
    topic_round_stop(&sh->stats.round);
    policing_stop(sh->maintenance.policing);
    topic_round_stop(&sh->compactions->round);
    preload_stop(sh);
    placer_stop(sh->placer);
    ox_shard_notify(sh);
    sh->user_op = op;
    sh->stop_err = OX_OK;
    ox_seq_start(&sh->seq, sh->loop, "shard.stop", stop_begin, stop_done);
}

void ox_shard_fini(struct ox_shard *sh)
{
    OX_ASSERT(sh->state == OX_SHARD_NEW || sh->state == OX_SHARD_STOPPED);
    OX_ASSERT(ox_map_count(&sh->topics) == 0 && ox_map_count(&sh->scopes) == 0);
    policing_free(sh->maintenance.policing);
    compactions_free(sh->compactions);
    ox_schemas_free(sh->schemas);
    if (sh->extension)
        sh->extension->fini(sh);
    checkpoints_fini(sh);
    load_failures_fini(sh);
    namespaces_fini(sh);
    topic_room_fini(sh);
    placer_free(sh->placer);
    intents_free(sh->intents);
    trash_fini(sh);
    undo_free(sh->undo);
    publish_pool_free(sh);
    ox_http_pool_free(sh->owners.pool);
    shard_stats_fini(sh);
    usage_table_fini(sh);
    ox_gate_fini(&sh->subscription.reads);
    ox_ingress_fini(&sh->ingress);
    ox_gate_fini(&sh->life_cycle);
    ox_turn_end_cancel(sh->loop, &sh->turn_over);
}
