// partition.c - a partition's life on its topic, and the questions that need no I/O.
#include "base/encoding/crc32c.h"
#include "broker/catalog/partitions.h"
#include "broker/compaction/compaction.h"
#include "broker/feed/feed.h"
#include "broker/maintenance/agreement.h"
#include "broker/producer/fallback.h"
#include "broker/producer/producer.h"
#include "kafka/log/extension.h"
#include "kafka/log/partition/partition_int.h"
#include "kafka/log/rules/ignored.h"
#include "kafka/log/rules/stored.h"
#include "kafka/log/schema_registry.h"
#include "kafka/log/validation/validation.h"
#include "mledger/checkpoint.h"
#include "mledger/format/txn_open.h"

#define IN_USE_NS (30 * OX_SEC) // Kafka clients do not attach, so a topic is in use for this long after a request

static const struct ox_topic_hooks hooks;

struct partition *partition_of_topic(const struct ox_topic *t)
{
    return ox_topic_attachment(t, &hooks);
}

struct partition_feature *partition_feature_of(const struct ox_shard *sh)
{
    return ox_topic_hooks_ctx(sh, &hooks);
}

void partition_publish(struct partition *p)
{
    const struct kproducer *oldest = kproducers_oldest_open(&p->state.producers);
    const struct ox_mledger *ml = p->pub.topic->ml;
    const struct ox_ml_txn *pulsar = ml ? ox_ml_txn_find_oldest(ml->txns) : NULL;
    room_count(p);
    p->pub.end = p->state.end;
    if (ml)
        p->pub.high = pulsar ? OX_MAX(pulsar->offset, p->pub.start) : p->state.end;
    p->pub.stable = oldest ? OX_MIN(OX_MAX(oldest->info.transaction_start, p->pub.start), p->pub.high) : p->pub.high;
    if (oldest && !ox_pos_equal(oldest->first_pos, p->observer.undecided))
        p->observer.undecided_ns = shard_turn_ns(p->pub.topic->shard);
    p->observer.undecided = oldest ? oldest->first_pos : OX_POS_LATEST;
    p->observer.last_visible = p->state.last_visible;
    OX_LIST_EACH_OF(&p->watches, struct ox_partition_watch, link, w)
        w->changed(w);
}

static bool partition_hides(struct ox_ml_observer *o, struct ox_buf entry)
{
    const struct partition *p = CONTAINER_OF(o, struct partition, observer);
    struct ox_kentry e;
    ox_kentry_parse(entry, &e);
    return e.is_batch &&
           (e.batch.count == 0 || e.batch.attributes & OX_KBATCH_CONTROL || aborted_holds(&p->state.producers, &e.batch));
}

// The end of a mirror raises the epoch above that of every copied batch.
static bool partition_is_copy(struct ox_ml_observer *o, struct ox_buf entry)
{
    const struct ox_mirror_mark *mark = &CONTAINER_OF(o, struct partition, observer)->config.mirror;
    struct ox_kentry e;
    ox_kentry_parse(entry, &e);
    return e.is_batch && (mark->read_only || e.batch.leader_epoch < mark->epoch);
}

static void partition_gap_added(struct ox_ml_observer *o)
{
    partition_realign_soon(CONTAINER_OF(o, struct partition, observer));
}

static struct partition *partition_new(struct ox_topic *t)
{
    struct partition *p = ox_malloc(sizeof *p);
    p->pub.topic = t;
    p->use = ox_kv_find(&t->ml->properties, OX_PROPERTY_OBSERVER) ? USE_STORED : USE_NONE;
    p->observer.undecided = OX_POS_LATEST;
    p->observer.stored = writes_stored;
    p->observer.hides = partition_hides;
    p->observer.is_copy = partition_is_copy;
    p->observer.gap_added = partition_gap_added;
    p->retention.ms = p->retention.bytes = -1;
    p->lowered.former = OX_LIMITS_NONE;
    p->saved.last = p->cleaned.horizon = OX_POS_EARLIEST;
    log_state_init(&p->state);
    ox_list_init(&p->openers);
    ox_list_init(&p->watches);
    ox_list_init(&p->reads.ahead);
    ox_list_init(&p->aligned.waiters);
    ox_list_init(&p->writes.waiting);
    ox_list_init(&p->writes.sent);
    ox_list_init(&p->saved.waiters);
    retention_init(p);
    truncation_load(p);
    undo_load(p);
    ox_topic_attach(t, &hooks, p);
    return p;
}

// ---- configs

struct ox_rules partition_rules(const struct partition *p)
{
    const struct ox_topic *t = p->pub.topic;
    struct ox_rule_configs configs = p->config.rules;
    configs.used = p->use != USE_NONE;
    configs.former_ms = lowered_former_default(p).ms;
    configs.former_bytes = lowered_former_default(p).bytes;
    struct ox_limits fallback = configs.used ? (struct ox_limits){0, 0} : ox_topic_retention(t);
    configs.fallback_ms = fallback.ms;
    configs.fallback_bytes = fallback.bytes;
    return ox_rules_of(&configs, &t->policies, &t->shard->config);
}

// A policy may be older than the topic's first Kafka client. A namespace's policy would be logged for every partition,
// so only the first is named.
static void partition_log_ignored(const struct ox_topic *t)
{
    struct partition_feature *f = partition_feature_of(t->shard);
    uint32_t fresh = t->is_system ? 0 : ox_ignored_policies_chosen(&t->policies) & ~f->ignored;
    f->ignored |= fresh;
    for (unsigned i = 0; i < OX_IGNORED_POLICY_COUNT; i++)
        if (fresh >> i & 1)
            ox_warn(t->shard->log, "kafka.policy.ignored", "first_topic=%s hint=" OX_LOG_Q, t->name.full,
                    ox_ignored_policies[i].warning);
}

// Replicators send the rules to their clusters again after each change.
static void partition_digest_rules(struct partition *p)
{
    struct ox_topic *t = p->pub.topic;
    const int64_t policy[] = {t->policies.retention_ms, t->policies.retention_bytes, t->policies.retention_level,
                              ox_topic_retention_in_doubt(t)};
    uint32_t digest = ox_crc32c(p->config.digest, policy, sizeof policy);
    if (digest != p->observer.rules_digest)
        ox_feeds_notify(t);
    p->observer.rules_digest = digest;
}

static void partition_follow_rules(struct partition *p)
{
    struct ox_topic *t = p->pub.topic;
    partition_digest_rules(p);
    struct ox_rules rules = partition_rules(p);
    bool keep = !ox_deletion_is_free(t, OX_DELETION_TRIM);
    p->retention.ms = keep ? -1 : rules.retention_ms.value;
    p->retention.bytes = keep ? -1 : rules.retention_bytes.value;
    ox_mledger_set_retention(t->ml, p->retention.ms, p->retention.bytes);
    lowered_follow(p);
    bool limited = rules.message_bytes.source == OX_RULE_TOPIC_CONFIG;
    if (p->use != USE_NONE)
        partition_log_ignored(t);
    ox_producers_limit_size(t, limited ? (uint32_t)OX_MAX(rules.message_bytes.value, 1) : 0);
}

void partition_configured(struct partition *p)
{
    if (p->config.of_kafka)
        p->use = OX_MAX(p->use, USE_BEGUN);
    p->observer.passive = p->use == USE_NONE;
    p->state.managed |= p->config.rules.managed;
    p->observer.needs_keys = p->config.compacts;
    cleaner_attach(p);
    sends_follow_config(p);
    p->observer.owns_retention = p->state.managed;
    p->observer.mirrored = p->config.mirror.read_only;
    p->observer.mirror_source = *p->config.mirror_source ? p->config.mirror_source : NULL;
    p->observer.mirror_ended_ms = (uint64_t)OX_MAX(p->config.mirror_ended_ms, 0);
    partition_follow_rules(p);
}

// A read of the configs of a topic that may have no partition yet.
struct probe {
    struct ox_op op;
    struct ox_topic *topic;
    struct partition *paused; // or NULL
    struct ox_op *load;       // the operation that waits for it, or NULL
    struct ox_ticket ticket;
    struct log_config config;
};

static void probe_end(struct ox_op *op)
{
    struct probe *probe = CONTAINER_OF(op, struct probe, op);
    if (probe->paused) {
        probe->paused->writes.paused--;
        writes_pump(probe->paused);
        if (!ox_list_empty(&probe->paused->watches)) // the leader epoch may have risen
            partition_publish(probe->paused);
    }
    if (probe->load)
        ox_op_finish(probe->load, op->err);
    ox_topic_unpin(probe->topic);
    ox_free(probe);
}

static void probe_read(struct ox_op *op)
{
    struct probe *probe = CONTAINER_OF(op, struct probe, op);
    struct ox_topic *t = probe->topic;
    struct partition *p = partition_of_topic(t);
    bool usable = !op->err && (t->state == OX_TOPIC_LOADING || t->state == OX_TOPIC_OPEN);
    if (!op->err && p)
        p->config = probe->config;
    if (usable && p && t->ml->observer) {
        partition_configured(p);
        retention_check_soon(p);
    } else if (usable && !p && probe->config.of_kafka) {
        ox_op_init(op, op->loop, probe_end, "partition.recover");
        partition_recover(partition_new(t), op);
        return;
    }
    probe_end(op);
}

static struct probe *probe_new(struct ox_topic *t, struct ox_op *load)
{
    struct probe *probe = ox_malloc(sizeof *probe);
    *probe = (struct probe){.topic = t, .paused = partition_of_topic(t), .load = load};
    if (probe->paused)
        probe->paused->writes.paused++;
    ox_topic_pin(t);
    ox_op_init(&probe->op, t->shard->loop, probe_read, "partition.probe");
    return probe;
}

static void probe_start(struct ox_topic *t, struct ox_op *load)
{
    struct probe *probe = probe_new(t, load);
    log_config_read(t, &probe->op, &probe->config, t->state == OX_TOPIC_LOADING);
}

static void probe_enter(struct ox_ticket *ticket)
{
    struct probe *probe = CONTAINER_OF(ticket, struct probe, ticket);
    struct ox_gate *gate = &partition_feature_of(probe->topic->shard)->upkeep;
    if (!ox_gate_enter(gate, ticket))
        return;
    ox_gate_spend(gate, CONFIG_READ_WORK);
    log_config_read(probe->topic, &probe->op, &probe->config, false);
}

void ox_partition_refresh(struct ox_partition *p, struct ox_op *op)
{
    ox_op_begin(op);
    if (partition_is_open(PARTITION_OF(p)))
        probe_start(p->topic, op);
    else
        ox_op_finish(op, OX_E_TOPIC_FENCED);
}

struct ox_mirror_mark ox_partition_mark(const struct ox_partition *p)
{
    return PARTITION_OF(p)->config.mirror;
}

const struct ox_partition_producer *ox_partition_find_producer(const struct ox_partition *p, int64_t id)
{
    const struct kproducer *known = kproducers_find(&PARTITION_OF(p)->state.producers, id);
    return known ? &known->info : NULL;
}

int64_t ox_partition_find_last_batch(const struct ox_partition *p, int64_t id)
{
    const struct kproducer *known = kproducers_find(&PARTITION_OF(p)->state.producers, id);
    return known && known->batch_count > 0 ? known->batches[0].offset : -1;
}

static const struct stored_batch *partition_find_repeated(const struct ox_partition *p, const struct ox_kbatch *b)
{
    const struct kproducer *known = kproducers_find(&PARTITION_OF(p)->state.producers, b->producer_id);
    return known ? kproducer_find_repeated(known, b) : NULL;
}

int64_t ox_partition_find_original(const struct ox_partition *p, const struct ox_kbatch *b)
{
    const struct stored_batch *stored = partition_find_repeated(p, b);
    return stored ? stored->offset : -1;
}

bool ox_partition_remembers(const struct ox_partition *p, const struct ox_kbatch *b)
{
    const struct stored_batch *stored = partition_find_repeated(p, b);
    return stored && stored->timestamp == b->max_timestamp;
}

void ox_partition_reconfigure(struct ox_shard *sh, const struct ox_topic_name *base, uint32_t partitions)
{
    for (uint32_t i = 0; i < partitions; i++) {
        struct ox_topic *t = ox_topic_find_partition(sh, base, i);
        if (!t || !partition_of_topic(t) || (t->state != OX_TOPIC_OPEN && t->state != OX_TOPIC_LOADING))
            continue;
        struct probe *probe = probe_new(t, NULL);
        probe->ticket.admitted = probe_enter;
        probe_enter(&probe->ticket);
    }
}

// ---- the topic's life cycle

static void hook_load(struct ox_topic *t, struct ox_op *op)
{
    if (!t->ml)
        return;
    if (ox_ml_find_observer_state(t->ml)) {
        partition_recover(partition_new(t), op);
    } else if (t->name.partition >= 0 || ox_kv_find(&t->ml->properties, OX_CONFIGS_PROPERTY)) {
        ox_op_begin(op);
        probe_start(t, op);
    }
}

static void hook_policies_changed(struct ox_topic *t)
{
    struct partition *p = partition_of_topic(t);
    if (!p || !t->ml || t->ml->observer != &p->observer || t->ml->unread)
        return;
    partition_follow_rules(p);
    retention_check_soon(p);
}

static bool hook_in_use(const struct ox_topic *t)
{
    const struct partition *p = partition_of_topic(t);
    return p && p->use != USE_NONE &&
           (p->watches.count > 0 || (p->used_ns && ox_now_ns(t->shard->loop) - p->used_ns < IN_USE_NS));
}

static int64_t hook_keeps_from(const struct ox_topic *t, const struct ox_keep_question *question)
{
    const struct partition *p = partition_of_topic(t);
    return p ? retention_keeps_from(p, question) : OX_KEEP_NOTHING;
}

static void hook_closing(struct ox_topic *t)
{
    struct partition *p = partition_of_topic(t);
    if (!p)
        return;
    ahead_drop(p);
    ox_partition_resume_deletions(&p->pub);
    if (!ox_list_empty(&p->writes.waiting)) // some may be waiting for the guard
        writes_pump(p);
    partition_publish(p);
    bool has_records = p->ready && p->state.managed && p->state.spans.count > 0;
    if (has_records && t->state == OX_TOPIC_CLOSING && t->shard->config.preload)
        partition_load_later(t->shard, &t->name); // an unload must not end its retention
}

static void hook_close(struct ox_topic *t, struct ox_op *op)
{
    struct partition *p = partition_of_topic(t);
    if (!p)
        return;
    ox_timer_stop(&p->upkeep.timer);
    ox_ticket_cancel(&p->upkeep.ticket);
    bool unsaved = p->ready && !t->failed && t->state != OX_TOPIC_DELETING && !ox_pos_equal(p->saved.last, p->state.last);
    if (p->truncation)
        truncation_commit(p, op);
    else if (unsaved || p->saved.running)
        checkpoint_save(p, op);
}

static void hook_delete(struct ox_topic *t, struct ox_op *op)
{
    struct partition *p = partition_of_topic(t);
    if (p && p->saved.has_parts && !t->is_kept)
        checkpoint_delete(p, op);
}

static void hook_freed(struct ox_topic *t)
{
    struct partition *p = partition_of_topic(t);
    if (!p)
        return;
    OX_ASSERT(ox_list_empty(&p->watches) && ox_list_empty(&p->reads.ahead) && !p->saved.running &&
              !ox_timer_started(&p->upkeep.timer));
    room_release(p);
    partition_feature_of(t->shard)->suspended.value -= p->reported.long_wait;
    lookups_forget(p, 0);
    log_state_fini(&p->state);
    ox_free(p);
}

static bool hook_checkpoint_due(const struct ox_topic *t)
{
    const struct partition *p = partition_of_topic(t);
    return p && p->ready && !ox_pos_equal(p->saved.last, p->state.last) && ox_ml_has_entries_elsewhere(t->ml, p->saved.last);
}

static void hook_checkpoint(struct ox_topic *t, struct ox_op *op)
{
    struct partition *p = partition_of_topic(t);
    if (p && p->ready)
        checkpoint_save(p, op);
}

static const struct ox_topic_hooks hooks = {.rank = OX_RANK_EXTENSION,
                                            .policies_changed = hook_policies_changed,
                                            .load = hook_load,
                                            .load_unread = hook_load,
                                            .in_use = hook_in_use,
                                            .keeps_from = hook_keeps_from,
                                            .closing = hook_closing,
                                            .close = hook_close,
                                            .delete = hook_delete,
                                            .freed = hook_freed,
                                            .checkpoint_due = hook_checkpoint_due,
                                            .checkpoint = hook_checkpoint};

void partition_feature_init(struct ox_shard *sh)
{
    struct partition_feature *f = ox_malloc(sizeof *f);
    f->shard = sh;
    f->validator = ox_validator_new(sh);
    f->lookups = ox_schema_lookups_new(sh);
    ox_metric_init(&f->invalid, sh->metrics, OX_METRIC_COUNTER, "oxbow_kafka_schema_validation_refusals_total",
                   "Kafka batches and Pulsar entries that schema validation has refused as invalid.", nullptr);
    ox_metric_init(&f->suspended, sh->metrics, OX_METRIC_GAUGE, "oxbow_kafka_retention_suspended_partitions",
                   "Partitions whose retention or compaction has waited over an hour for a geo-replication source.",
                   nullptr);
    late_loads_init(f);
    room_init(f);
    ox_gate_init(&f->upkeep, sh->loop, OX_GATE_WORK);
    undo_register(sh);
    revival_register(sh);
    ox_topic_hooks_add(sh, &hooks, f);
}

void partition_feature_fini(struct ox_shard *sh)
{
    struct partition_feature *f = partition_feature_of(sh);
    late_loads_fini(f);
    room_fini(f);
    ox_gate_fini(&f->upkeep);
    ox_validator_free(f->validator);
    ox_schema_lookups_free(f->lookups);
    ox_metric_fini(&f->invalid);
    ox_pool_fini(&f->writes);
    ox_metric_fini(&f->suspended);
    ox_free(f);
}

void ox_partitions_connect_registry(struct ox_shard *sh, ox_schema_lookup_ask_fn ask, void *context)
{
    ox_schema_lookups_connect(partition_feature_of(sh)->lookups, ask, context);
}

// ---- getting one

struct ox_partition *ox_partition_find_loading(const struct ox_topic *t)
{
    struct partition *p = partition_of_topic(t);
    return p && p->ready ? &p->pub : NULL;
}

struct ox_partition *ox_partition_find(const struct ox_topic *t)
{
    return t && t->state == OX_TOPIC_OPEN ? ox_partition_find_loading(t) : NULL;
}

bool ox_partition_is_used(const struct ox_partition *p)
{
    return PARTITION_OF(p)->use == USE_STORED;
}

static void get_finish(struct ox_op *op)
{
    struct ox_partition_get *g = CONTAINER_OF(op, struct ox_partition_get, get.op);
    struct ox_partition *p = ox_partition_find(g->get.topic);
    g->partition = p && (!g->uses || ox_partition_is_used(p)) ? p : NULL;
    if (!g->partition)
        ox_topic_put(g->get.topic);
    ox_op_finish(&g->op, g->partition ? OX_OK : op->err ? op->err : OX_E_TOPIC_FENCED);
}

static void get_recovered(struct ox_op *op)
{
    struct ox_partition_get *g = CONTAINER_OF(op, struct ox_partition_get, get.op);
    struct ox_partition *p = ox_partition_find(g->get.topic);
    if (!p || !g->uses || ox_partition_is_used(p)) {
        get_finish(op);
        return;
    }
    PARTITION_OF(p)->use = USE_BEGUN;
    partition_configured(PARTITION_OF(p));
    ox_op_init(op, op->loop, get_finish, "partition.use");
    checkpoint_save(PARTITION_OF(p), op);
}

static void get_loaded(struct ox_op *op)
{
    struct ox_partition_get *g = CONTAINER_OF(op, struct ox_partition_get, get.op);
    struct ox_topic *t = g->get.topic;
    if (op->err) {
        ox_op_finish(&g->op, op->err);
    } else if (t->state != OX_TOPIC_OPEN || ox_partition_find(t)) {
        get_recovered(op);
    } else {
        struct partition *p = partition_of_topic(t);
        p = p ? p : partition_new(t);
        if (g->uses && !t->ml->observer) // the recovery then stores that at once
            p->use = OX_MAX(p->use, USE_BEGUN);
        ox_op_init(op, op->loop, get_recovered, "partition.recover");
        partition_recover(p, op);
    }
}

static void get_start(struct ox_shard *sh, struct ox_partition_get *g, const struct ox_topic_name *name, bool create)
{
    OX_ASSERT(name->domain == OX_DOMAIN_PERSISTENT);
    ox_op_begin(&g->op);
    g->partition = NULL;
    g->get = (struct ox_topic_get){.create = create};
    ox_op_init(&g->get.op, sh->loop, get_loaded, "partition.topic");
    ox_topic_get(sh, &g->get, name);
}

void ox_partition_get(struct ox_shard *sh, struct ox_partition_get *g, const struct ox_topic_name *name, bool create)
{
    g->uses = true;
    get_start(sh, g, name, create);
}

void ox_partition_look(struct ox_shard *sh, struct ox_partition_get *g, const struct ox_topic_name *name, bool create)
{
    g->uses = false;
    get_start(sh, g, name, create);
}

// ---- questions

void ox_partition_watch(struct ox_partition *pub, struct ox_partition_watch *w)
{
    struct partition *p = PARTITION_OF(pub);
    ox_list_push_back(&p->watches, &w->link);
}

void ox_partition_unwatch(struct ox_partition *pub, struct ox_partition_watch *w)
{
    struct partition *p = PARTITION_OF(pub);
    p->used_ns = shard_turn_ns(pub->topic->shard);
    if (ox_link_linked(&w->link))
        ox_list_remove(&p->watches, &w->link);
}

int32_t ox_partition_epoch(const struct ox_partition *p)
{
    const struct ox_owners *owners = &p->topic->shard->owners;
    int32_t owned = ox_owners_clustered(owners) ? ox_owner_check(owners, &p->topic->name).epoch : 0;
    return owned + ox_partition_mark(p).epoch;
}

int32_t ox_partition_epoch_at(const struct ox_partition *p, int64_t offset)
{
    const struct epochs *all = &PARTITION_OF(p)->state.epochs;
    if (offset >= p->end)
        return ox_partition_epoch(p);
    size_t n = all->count;
    while (n > 0 && all->items[n - 1].offset > offset)
        n--;
    return n ? (int32_t)all->items[n - 1].epoch : -1;
}

int64_t ox_partition_epoch_end(const struct ox_partition *p, int32_t *epoch)
{
    const struct epochs *all = &PARTITION_OF(p)->state.epochs;
    int32_t current = ox_partition_epoch(p);
    size_t n = all->count;
    if (*epoch < 0 || (*epoch > current && (n == 0 || *epoch > all->items[n - 1].epoch)))
        return *epoch = -1;
    while (n > 0 && all->items[n - 1].epoch > *epoch)
        n--;
    if (n > 0 && *epoch != current)
        *epoch = (int32_t)all->items[n - 1].epoch;
    return n < all->count ? OX_MAX(all->items[n].offset, p->start) : p->end;
}

const struct ox_partition_producer *ox_partition_next_producer(const struct ox_partition *p,
                                                               const struct ox_partition_producer *after)
{
    struct ox_map_node *n = after ? ox_map_next(&CONTAINER_OF(after, struct kproducer, info)->by_id)
                                  : ox_map_first(&PARTITION_OF(p)->state.producers.by_id);
    return n ? &CONTAINER_OF(n, struct kproducer, by_id)->info : NULL;
}
