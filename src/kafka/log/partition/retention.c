// retention.c - the log start offset, rollover and the periodic check. A ledger plays the part of a Kafka segment.
//
// Deleting has two steps: a snapshot raises the log start offset, and then the log may trim the ledgers below it.
// A ledger that is kept for an undo is only hidden by that, and the state describes it until it has left the log.
#include "base/mem.h"
#include "base/text.h"
#include "broker/compaction/compaction.h"
#include "broker/maintenance/agreement.h"
#include "broker/producer/producer.h"
#include "kafka/log/partition/partition_int.h"
#include "mledger/format/chain.h"
#include "mledger/history.h"

#define CHECK_MS_MIN 1000
#define CHECK_WORK 5U // see io/gate.h
#define SOURCES_WAIT_NS (3600 * OX_SEC)
#define SOURCES_FREE_PARTS 10U // a bookie becomes read-only with half of that part free
#define SPARED_MS_MAX (INT64_C(24) * 3600 * 1000)
#define SPARED_BYTES_MAX (INT64_C(10) << 30)

// ---- waiting for a write-back

void ox_partitions_await_write_back(struct ox_shard *sh, ox_partition_needed_fn needed_from, void *context)
{
    partition_feature_of(sh)->needed_from = needed_from;
    partition_feature_of(sh)->needed_context = context;
}

int64_t ox_partition_whole_from(const struct ox_partition *p)
{
    return OX_MAX(p->start, PARTITION_OF(p)->cleaned.end);
}

static int64_t retention_spared_from(const struct partition *p)
{
    const struct partition_feature *f = partition_feature_of(p->pub.topic->shard);
    const struct spans *spans = &p->state.spans;
    int64_t needed = f->needed_from ? f->needed_from(f->needed_context, &p->pub) : INT64_MAX, bytes = 0;
    for (size_t i = spans->count; i > 0 && log_state_span_offset(&p->state, i) > needed; i--) {
        if (bytes > SPARED_BYTES_MAX || spans->items[i - 1].written_ms < partition_age_now_ms(p) - SPARED_MS_MAX)
            return log_state_span_offset(&p->state, i);
        bytes += spans->items[i - 1].bytes;
    }
    return needed;
}

// ---- trimming

// The offset after the last entry of a ledger.
static int64_t retention_ledger_end(const struct partition *p, int64_t ledger)
{
    return log_state_span_offset(&p->state, spans_upto_pos(&p->state.spans, (struct ox_pos){ledger, INT64_MAX}));
}

// Compaction reads no hidden ledger, so a kept one stays visible until it has been compacted.
static bool retention_may_trim(struct ox_ml_observer *o, const struct ox_ml_ledger *l)
{
    struct partition *p = CONTAINER_OF(o, struct partition, observer);
    bool is_kept = p->cleaned.cleaner.begin && l->where.id >= ox_ml_kept_from(p->pub.topic->ml);
    bool has_records = is_kept || retention_ledger_end(p, l->where.id) > p->pub.start;
    bool needed = has_records && !partition_is_cleaned(p, ledger_last(l));
    if (p->state.managed && needed)
        return false;
    if (l->entries == 0 || ox_pos_cmp(ledger_last(l), p->saved.last) <= 0)
        return true;
    if (partition_is_open(p) && !p->saved.running)
        checkpoint_save(p, NULL);
    return false;
}

// True if this ledger or a later one has an entry.
static bool retention_stores_from(const struct ox_mledger *ml, int64_t ledger)
{
    for (size_t i = 0; i < ml->hidden; i++)
        if (ml->ledgers[i]->where.id >= ledger && ml->ledgers[i]->entries > 0)
            return true;
    return ml->total_entries > 0;
}

// The number of spans before the first entry of a ledger. The spans of a compacted ledger reach across the log's
// ledgers. Once that ledger is lost, the last span that begins before the entry may hold it, and is not counted.
static size_t retention_count_before(const struct partition *p, struct ox_pos first)
{
    const struct ox_mledger *ml = p->pub.topic->ml;
    const struct spans *spans = &p->state.spans;
    size_t count = spans_upto_pos(spans, (struct ox_pos){first.ledger, -1});
    bool aligned = count < spans->count && ox_pos_equal(spans->items[count].pos, first);
    return count == 0 || aligned || ml->lost.count == 0 || !retention_stores_from(ml, first.ledger) ? count : count - 1;
}

int64_t retention_kept_start(const struct partition *p)
{
    int64_t kept_from = ox_ml_kept_from(p->pub.topic->ml);
    if (kept_from == INT64_MAX)
        return p->pub.start;
    size_t n = spans_upto_pos(&p->state.spans, (struct ox_pos){kept_from, 0});
    return OX_MIN(log_state_span_offset(&p->state, n ? n - 1 : 0), p->pub.start);
}

// The floor is not part of the stored offset, so the log start offset comes back when an undo lowers the floor.
void retention_show_start(struct partition *p)
{
    const struct ox_mledger *ml = p->pub.topic->ml;
    size_t hidden = ml->hidden == 0 || p->cleaned.horizon.ledger >= 0 ? 0 : retention_count_before(p, ox_ml_first(ml));
    int64_t start = OX_MAX(p->saved.start, hidden > 0 ? log_state_span_offset(&p->state, hidden) : 0);
    if (start < p->pub.start) { // reads may have skipped what is back
        p->reads.pruned++;
        ahead_drop(p);
        p->aligned.gaps_added -= ml->lost.count > 0; // the spans ignore the gaps in hidden ledgers
        partition_realign_soon(p);
    }
    p->pub.start = start;
    partition_publish(p);
}

static void retention_floor_moved(struct ox_ml_observer *o)
{
    struct partition *p = CONTAINER_OF(o, struct partition, observer);
    if (!p->pub.topic->ml)
        return;
    retention_show_start(p);
    retention_check_soon(p); // a compaction may have waited for a keep
}

// True if a span has left the log because it was given up, and not because it was trimmed. The gap of a compacted ledger
// precedes all ledgers. A restore also leaves a gap for the trimmed ones, but then it says where the log starts.
static bool retention_has_lost(const struct partition *p, const struct span *span, struct ox_pos first)
{
    const struct ox_mledger *ml = p->pub.topic->ml;
    const struct ox_gap *gap = ox_gaps_from(&ml->lost, (struct ox_pos){p->config.compacts ? 0 : span->pos.ledger, 0});
    int64_t start_ledger = 0, start = 0;
    if (!gap || gap->ledger >= first.ledger)
        return false;
    return !ox_chain_parse_pair(ox_kv_find(&ml->properties, OX_PROPERTY_START), &start_ledger, &start) ||
           start_ledger <= span->pos.ledger;
}

// Drops the spans before the first stored entry. One that reaches across it then begins there.
//
// A loss does not raise the log start offset. A mirror would delete its intact copy of the records, and a consumer that
// is out of range might skip to the end.
static void retention_forget_spans(struct partition *p, struct ox_pos first)
{
    struct spans *spans = &p->state.spans;
    size_t gone = retention_count_before(p, first);
    if (gone < spans->count && spans->items[gone].pos.ledger < first.ledger)
        spans->items[gone].pos = first;
    if (gone == 0)
        return;
    bool is_lost = retention_has_lost(p, &spans->items[gone - 1], first);
    p->saved.start = OX_MAX(p->saved.start, is_lost ? p->pub.start : log_state_span_offset(&p->state, gone));
    p->state.start = OX_MAX(p->state.start, p->saved.start);
    spans_replace_front(spans, gone, NULL);
}

// The result depends only on the log's record, so it needs no snapshot.
static void retention_trimmed(struct ox_ml_observer *o)
{
    struct partition *p = CONTAINER_OF(o, struct partition, observer);
    const struct ox_mledger *ml = p->pub.topic->ml;
    if (!ml)
        return;
    struct ox_pos first = ox_ml_first_stored(ml);
    if (p->cleaned.horizon.ledger < 0)
        retention_forget_spans(p, first);
    p->reads.pruned += aborted_prune(&p->state.producers, first.ledger);
    retention_show_start(p);
    epochs_prune(&p->state.epochs, retention_kept_start(p));
}

// Compaction merges spans across ledgers, so the first entry need not begin one.
static int64_t retention_first_offset(struct ox_ml_observer *o)
{
    const struct partition *p = CONTAINER_OF(o, struct partition, observer);
    const struct ox_mledger *ml = p->pub.topic->ml;
    if (!ml || !retention_stores_from(ml, ox_ml_first_stored(ml).ledger))
        return ml ? p->state.end : -1;
    return spans_offset_at(&p->state.spans, ox_ml_first_stored(ml));
}

// ---- waiting for the clusters whose configs the topic follows (kafka/topics/replicated.h)
//
// A source may have raised its retention while its replicator was away. So after a load, and after that replicator has
// disconnected, the partition deletes only by its own overrides, until each source has confirmed its configs. A source
// may also be gone for good, so after an hour the wait gives way whenever the storage is short of space.

static bool sources_are_confirmed(const struct partition *p)
{
    uint32_t confirmed = 0;
    if (p->config.sources == 0)
        return true;
    OX_LIST_EACH_OF(&p->pub.topic->producers, const struct ox_producer, link, producer)
        confirmed += producer->has_sent_configs;
    return confirmed >= p->config.sources;
}

// Called at each periodic check, so that a wait counts from the last one before a replicator left.
static void sources_review(struct partition *p)
{
    if (sources_are_confirmed(p))
        p->upkeep.confirmed_ns = ox_now_ns(partition_loop(p));
}

static bool sources_are_overdue(const struct partition *p)
{
    return ox_now_ns(partition_loop(p)) - p->upkeep.confirmed_ns >= SOURCES_WAIT_NS;
}

// A bucket has no limit.
static bool sources_lack_space(const struct partition *p)
{
    const struct ox_topic *t = p->pub.topic;
    struct ox_place *place =
        t->ml ? ox_router_place(t->shard->router, ox_ml_target(t->shard->mledgers, t->ml->name)) : nullptr;
    struct ox_capacity c = {0};
    if (place)
        ox_place_capacity(place, &c);
    return c.pressed || (c.total && c.available < c.reserve + c.step + c.total / SOURCES_FREE_PARTS);
}

// True while this one of config.rules must delete nothing, because a source may have changed it.
static bool sources_suspend(const struct partition *p, struct ox_rule rule)
{
    if (rule.source == OX_RULE_TOPIC_CONFIG || sources_are_confirmed(p))
        return false;
    return !sources_are_overdue(p) || !sources_lack_space(p);
}

// The mark is on the replicator's producer, so it ends with the connection.
void sources_confirm(struct partition *p, const char *cluster)
{
    OX_CLEANUP(ox_free_ptr)
    char *prefix = ox_asprintf(OX_REPLICATOR_PREFIX "%s-->", cluster);
    OX_LIST_EACH_OF(&p->pub.topic->producers, struct ox_producer, link, producer)
        producer->has_sent_configs |= ox_starts_with(producer->name, prefix);
    sources_review(p);
}

// ---- Kafka's reasons to keep records (broker/deletion/limit.h)

// A config that deletes nothing has nothing to wait for.
static bool retention_awaits_source(const struct partition *p, enum ox_deletion kind)
{
    const struct log_config *c = &p->config;
    if (kind == OX_DELETION_COMPACTION)
        return p->cleaned.cleaner.begin && sources_suspend(p, c->rules.cleanup);
    if (kind == OX_DELETION_SIZE)
        return p->retention.bytes >= 0 && sources_suspend(p, c->rules.retention_bytes);
    return p->retention.ms >= 0 && sources_suspend(p, c->rules.retention_ms);
}

// Pulsar's default retention replaces Kafka's on such a topic. A broker without one keeps Kafka's, which may be more.
static bool retention_depends_on_broker(const struct partition *p, enum ox_deletion kind)
{
    const struct ox_topic *t = p->pub.topic;
    bool is_retention = kind == OX_DELETION_TRIM || kind == OX_DELETION_AGE || kind == OX_DELETION_SIZE;
    return is_retention && ox_shard_agreement(t->shard)->retention_varies && p->use != USE_NONE &&
           !p->config.rules.created && t->policies.retention_level == OX_LEVEL_BROKER;
}

int64_t retention_keeps_from(const struct partition *p, const struct ox_keep_question *question)
{
    bool keeps_all = false;
    switch (question->reason) {
    case OX_KEEP_DEFAULTS: keeps_all = retention_depends_on_broker(p, question->kind); break;
    case OX_KEEP_CONFIGS: keeps_all = p->state.managed && !p->config.rules.managed; break;
    case OX_KEEP_SOURCE: keeps_all = retention_awaits_source(p, question->kind); break;
    case OX_KEEP_TRUNCATION: keeps_all = p->held; break;
    case OX_KEEP_UNDO: keeps_all = question->kind == OX_DELETION_COMPACTION && p->lowered.compaction; break;
    case OX_KEEP_MIRROR: return p->config.mirror.read_only ? p->upkeep.expirable_end : OX_KEEP_NOTHING;
    case OX_KEEP_WRITE_BACK: return retention_spared_from(p);
    case OX_KEEP_NONE:
    case OX_KEEP_RESTORE:
    case OX_KEEP_POLICIES:
    case OX_KEEP_UNDELETED:
    case OX_KEEP_COUNT: break;
    }
    return keeps_all ? OX_KEEP_ALL : OX_KEEP_NOTHING;
}

// ---- what is due

// Kafka checks only every few minutes, so applications can read back records whose timestamps were already too old.
static int64_t retention_span_time_ms(const struct span *s, int64_t retention_ms)
{
    int64_t earliest_ms = s->written_ms - OX_MAX(retention_ms - CHECK_MS_MAX, 0);
    return OX_MAX(span_time_ms(s), earliest_ms);
}

// The log start offset from `from` on that these limits (-1: none) ask for. In the compacted ledger each span is a
// segment. `ms` is the whole `retention_ms`, or a part of it.
static int64_t retention_search_start(const struct partition *p, int64_t from, int64_t retention_ms, int64_t ms, int64_t bytes)
{
    const struct spans *spans = &p->state.spans;
    int64_t start = from, left = 0, newest = -1, now = partition_age_now_ms(p);
    for (size_t i = 0; bytes >= 0 && i < spans->count; i++)
        left += spans->items[i].bytes;
    for (size_t i = 0; i < spans->count; i++) {
        const struct span *s = &spans->items[i];
        newest = OX_MAX(newest, retention_span_time_ms(s, retention_ms));
        left -= s->bytes;
        if (i + 1 < spans->count && s[1].pos.ledger == s->pos.ledger && !partition_is_cleaned(p, s->pos))
            continue;
        int64_t end = log_state_span_offset(&p->state, i + 1);
        bool old = ms >= 0 && newest < now - ms;
        if (end > start && !old && (bytes < 0 || left < bytes))
            break;
        start = OX_MAX(start, end);
        newest = -1;
    }
    return OX_MAX(OX_MIN(start, p->pub.high), from);
}

static int64_t retention_wanted_start(const struct partition *p, int64_t retention_ms, int64_t ms, int64_t bytes)
{
    return p->config.deletes ? retention_search_start(p, p->state.start, retention_ms, ms, bytes) : p->state.start;
}

int64_t retention_start_under(const struct partition *p, int64_t from, struct ox_limits limits)
{
    return p->state.managed ? retention_search_start(p, from, limits.ms, limits.ms, limits.bytes) : from;
}

// Within a span, each offset counts with the same size.
struct extent retention_measure(const struct partition *p, int64_t from, int64_t to)
{
    const struct spans *spans = &p->state.spans;
    struct extent sum = {0};
    for (size_t i = OX_MAX(spans_upto_offset(spans, from), 1) - 1; i < spans->count && spans->items[i].offset < to; i++) {
        const struct span *s = &spans->items[i];
        int64_t offsets = log_state_span_offsets(&p->state, i);
        int64_t within = OX_MIN(to, s->offset + offsets) - OX_MAX(from, s->offset);
        if (within <= 0)
            continue;
        sum.records += within;
        sum.bytes += (int64_t)((double)s->bytes * (double)within / (double)offsets);
    }
    return sum;
}

static int64_t retention_due_start(const struct partition *p)
{
    int64_t age_limit = ox_deletion_limit(p->pub.topic, OX_DELETION_AGE).offset;
    int64_t size_limit = ox_deletion_limit(p->pub.topic, OX_DELETION_SIZE).offset;
    bool by_age = age_limit > p->state.start, by_size = size_limit > p->state.start;
    if (!by_age && !by_size)
        return p->state.start;
    int64_t ms = by_age ? p->retention.ms : -1;
    int64_t wanted = retention_wanted_start(p, ms, ms, by_size ? p->retention.bytes : -1);
    int64_t limit = OX_MIN(by_age ? age_limit : INT64_MAX, by_size ? size_limit : INT64_MAX);
    return OX_MIN(wanted, limit);
}

int64_t ox_partition_expiring_end(const struct ox_partition *pub)
{
    const struct partition *p = PARTITION_OF(pub);
    int64_t ms = p->retention.ms, bytes = p->retention.bytes;
    return OX_MIN(retention_wanted_start(p, ms, ms - ms / 4, bytes - bytes / 4), pub->end);
}

struct ox_retention_preview ox_partition_preview_retention(const struct ox_partition *p, int64_t ms, int64_t bytes)
{
    bool deletes = PARTITION_OF(p)->config.deletes;
    return ox_partition_preview_deleting(p, deletes ? ms : -1, deletes ? bytes : -1);
}

struct ox_retention_preview ox_partition_preview_deleting(const struct ox_partition *pub, int64_t ms, int64_t bytes)
{
    const struct partition *p = PARTITION_OF(pub);
    // A retention without end gives no time to records whose timestamps were already too old, so they count at once.
    struct ox_retention_preview preview = {.start = retention_search_start(p, pub->start, INT64_MAX, ms, bytes)};
    for (size_t i = 0; i < p->state.spans.count; i++) {
        int64_t end = log_state_span_offset(&p->state, i + 1);
        if (end > pub->start && end <= preview.start)
            preview.bytes += p->state.spans.items[i].bytes;
    }
    return preview;
}

// Each entry has at least one offset. Those of earlier ledgers are not counted, because these may have been trimmed.
int64_t ox_partition_records_end(const struct ox_partition *pub)
{
    const struct log_state *s = &PARTITION_OF(pub)->state;
    int64_t decided = s->last_decided.ledger == s->last.ledger ? s->last_decided.entry : -1;
    return pub->stable < pub->end ? pub->end : OX_MIN(s->end - (s->last.entry - decided), pub->end);
}

// A ledger may move before an older one has, so the local records need not begin where the tiered ones end.
struct ox_partition_tiers ox_partition_tiers(const struct ox_partition *pub)
{
    const struct partition *p = PARTITION_OF(pub);
    const struct ox_mledger *ml = pub->topic->ml;
    struct ox_partition_tiers tiers = {.local_start = pub->start, .last_tiered = -1, .next_to_tier = -1};
    if (!ml || !ox_ml_cold_place(ml->factory, ml->name))
        return tiers;
    bool all_cold = true;
    for (size_t i = 0; i < ml->ledger_count; i++) {
        const struct ox_ml_ledger *l = ml->ledgers[i];
        int64_t end = OX_MIN(retention_ledger_end(p, l->where.id), pub->end);
        if (l->entries == 0 || end <= pub->start)
            continue;
        bool cold = ox_ml_is_cold(ml, l);
        all_cold &= cold;
        if (cold)
            tiers.last_tiered = end - 1;
        if (all_cold)
            tiers.local_start = end;
    }
    tiers.next_to_tier = OX_MAX(tiers.last_tiered + 1, pub->start);
    return tiers;
}

void ox_partition_allow_expiry(struct ox_partition *pub, int64_t before)
{
    struct partition *p = PARTITION_OF(pub);
    if (before > p->upkeep.expirable_end)
        retention_check_soon(p);
    p->upkeep.expirable_end = before;
}

void ox_partition_hold(struct ox_partition *pub, bool held)
{
    struct partition *p = PARTITION_OF(pub);
    if (p->held != held && partition_is_open(p))
        (held ? ox_mledger_hold_trim : ox_mledger_release_trim)(pub->topic->ml);
    p->held = held;
}

static struct ox_ml_limits retention_segment_limits(const struct partition *p)
{
    struct ox_ml_limits configured = {.bytes = (uint64_t)p->config.segment_bytes, .age_ms = (uint64_t)p->config.segment_ms};
    return ox_ml_grow_limits(p->pub.topic->ml, configured);
}

// Kafka measures a segment's age by the timestamps of its records, which in a backfill run faster than the clock. They
// count only after one check interval, so that erratic timestamps cannot fill the list of ledgers.
static int64_t retention_segment_age_ms(const struct partition *p)
{
    const struct spans *spans = &p->state.spans;
    int64_t now = partition_now_ms(p), age_ms = now - p->upkeep.active_since_ms;
    if (age_ms < CHECK_MS_MAX || spans->count == 0 || p->upkeep.first_timestamp <= 0)
        return age_ms;
    bool has_deadline = p->config.compacts && now - p->upkeep.first_timestamp >= p->config.lag_ms_max;
    return OX_MAX(age_ms, (has_deadline ? now : span_time_ms(&spans->items[spans->count - 1])) - p->upkeep.first_timestamp);
}

static bool retention_wants_roll(const struct partition *p)
{
    const struct ox_mledger *ml = p->pub.topic->ml;
    const struct ox_ml_ledger *l = ml->ledger_count ? ml->ledgers[ml->ledger_count - 1] : NULL;
    if (ml->state != OX_ML_OPEN || !l || l->sealed || l->entries == 0)
        return false;
    const struct log_config *c = &p->config;
    struct ox_ml_limits limits = retention_segment_limits(p);
    int64_t age_ms_max = c->compacts ? OX_MIN((int64_t)limits.age_ms, c->lag_ms_max) : (int64_t)limits.age_ms;
    return p->state.start == p->state.end || l->bytes >= limits.bytes || retention_segment_age_ms(p) >= age_ms_max;
}

// An idle partition is checked often enough for the shortest of its time limits.
static uint64_t retention_idle_ns(const struct partition *p)
{
    const struct log_config *c = &p->config;
    int64_t ms = c->segment_ms;
    if (c->deletes && p->state.managed && p->retention.ms >= 0)
        ms = OX_MIN(ms, p->retention.ms);
    if (c->compacts)
        ms = OX_MIN(ms, c->lag_ms_min > 0 ? c->lag_ms_min : c->lag_ms_max);
    if (c->compacts && p->cleaned.expiring_ms)
        ms = OX_MIN(ms, c->delete_retention_ms);
    return (uint64_t)OX_MIN(OX_MAX(ms / 4, CHECK_MS_MIN), CHECK_MS_MAX) * OX_MS;
}

// ---- the check

static void check_rolled(struct ox_op *op)
{
    struct partition *p = CONTAINER_OF(op, struct partition, upkeep.step);
    retention_check_soon(p);
    ox_topic_unpin(p->pub.topic);
}

static void check_conclude(struct partition *p)
{
    struct ox_topic *t = p->pub.topic;
    struct ox_op *op = &p->upkeep.step;
    if (p->state.start > p->pub.start || !ox_pos_equal(p->state.last, p->saved.last))
        checkpoint_save(p, NULL);
    if (p->state.start > p->pub.start || (cleaner_is_due(p) && ox_compaction_start(t, NULL) != OX_OK))
        retention_check_soon(p);
    if (p->state.managed && retention_wants_roll(p)) {
        ox_op_init(op, op->loop, check_rolled, "partition.roll");
        ox_mledger_roll(t->ml, op);
    } else {
        ox_topic_unpin(t);
    }
}

// Ends a check whose step has failed, or that an undo has overtaken. Its configs may be from before that undo.
static bool check_is_abandoned(struct partition *p)
{
    if (!p->upkeep.step.err && partition_is_open(p) && p->upkeep.undone == p->undone)
        return false;
    ox_topic_unpin(p->pub.topic);
    return true;
}

static void check_delete(struct ox_op *op)
{
    struct partition *p = CONTAINER_OF(op, struct partition, upkeep.step);
    if (check_is_abandoned(p))
        return;
    int64_t start = OX_MIN(p->upkeep.due_start, retention_due_start(p));
    if (start > p->pub.start)
        p->state.start = OX_MAX(p->state.start, start);
    check_conclude(p);
}

// The configs have just been read, so nothing is deleted under an outdated one.
static void check_act(struct ox_op *op)
{
    struct partition *p = CONTAINER_OF(op, struct partition, upkeep.step);
    if (check_is_abandoned(p))
        return;
    partition_configured(p);
    p->upkeep.configured_ms = partition_now_ms(p);
    // An unmanaged log trims itself, and the log start offset follows.
    p->upkeep.due_start = p->state.managed ? retention_due_start(p) : p->state.start;
    if (!lowered_needs_entry(p, p->upkeep.due_start)) {
        check_delete(op);
        return;
    }
    ox_op_init(op, op->loop, check_delete, "partition.record");
    lowered_record(p, op, p->upkeep.due_start);
}

static bool check_has_work(const struct partition *p)
{
    if (!ox_age_is_recent(partition_loop(p), p->upkeep.configured_ms, CHECK_MS_MAX) || lowered_needs_entry(p, p->pub.start))
        return true;
    return p->state.managed && (retention_wants_roll(p) || retention_due_start(p) > p->pub.start || cleaner_is_due(p));
}

// Every load waits for a moment, so the metric counts only a long wait. That one is logged again, for whoever looks it up.
static void check_report_wait(struct partition *p)
{
    bool waits = retention_awaits_source(p, OX_DELETION_AGE) || retention_awaits_source(p, OX_DELETION_SIZE) ||
                 retention_awaits_source(p, OX_DELETION_COMPACTION);
    bool is_long = waits && sources_are_overdue(p);
    if ((waits && !p->reported.wait) || (is_long && !p->reported.long_wait))
        ox_warn(partition_loop(p)->log, "kafka.retention.suspended", "topic=%s hint=" OX_LOG_Q, p->pub.topic->name.full,
                "it waits for the cluster that replicates it here; if that is gone for good, set retention.ms, "
                "retention.bytes and cleanup.policy on this topic with 'oxbowctl topics alter'");
    partition_feature_of(p->pub.topic->shard)->suspended.value += is_long - p->reported.long_wait;
    p->reported.wait = waits;
    p->reported.long_wait = is_long;
}

static void check_start(struct ox_ticket *ticket)
{
    struct partition *p = CONTAINER_OF(ticket, struct partition, upkeep.ticket);
    struct ox_timer *timer = &p->upkeep.timer;
    struct ox_gate *gate = &partition_feature_of(p->pub.topic->shard)->upkeep;
    if (!ox_gate_enter(gate, ticket))
        return;
    ox_gate_spend(gate, CHECK_WORK);
    p->upkeep.soon = false;
    if (!partition_is_open(p) || ox_op_pending(&p->upkeep.step)) {
        retention_check_soon(p);
        return;
    }
    if (!timer->loop->dead)
        ox_timer_start(timer, retention_idle_ns(p));
    room_expire(p);
    sources_review(p);
    check_report_wait(p);
    lowered_follow(p);
    if (!check_has_work(p))
        return;
    ox_gate_spend(gate, CONFIG_READ_WORK);
    ox_topic_pin(p->pub.topic);
    p->upkeep.undone = p->undone;
    ox_op_init(&p->upkeep.step, timer->loop, check_act, "partition.check");
    log_config_read(p->pub.topic, &p->upkeep.step, &p->config, false);
}

static void check_due(struct ox_timer *timer)
{
    check_start(&CONTAINER_OF(timer, struct partition, upkeep.timer)->upkeep.ticket);
}

void retention_check_soon(struct partition *p)
{
    if (p->upkeep.soon || (!partition_is_open(p) && p->pub.topic->state != OX_TOPIC_LOADING))
        return;
    p->upkeep.soon = true;
    ox_timer_start(&p->upkeep.timer, CHECK_MS_MIN * OX_MS);
}

void retention_note_stored(struct partition *p, struct ox_pos pos, size_t bytes)
{
    if (!partition_is_open(p))
        return;
    const struct ox_mledger *ml = p->pub.topic->ml;
    if (pos.entry == 0) {
        p->upkeep.active_since_ms = partition_now_ms(p);
        p->upkeep.first_timestamp = span_time_ms(&p->state.spans.items[p->state.spans.count - 1]);
    }
    checkpoint_note_stored(p, pos);
    retention_check_soon(p);
    int64_t excess = (int64_t)ox_ml_ledger(ml, pos.ledger)->bytes - p->config.segment_bytes;
    if (excess >= 0 && excess < (int64_t)bytes)
        ox_timer_start(&p->upkeep.timer, 0);
}

void retention_init(struct partition *p)
{
    p->observer.may_trim = retention_may_trim;
    p->observer.trimmed = retention_trimmed;
    p->observer.floor_moved = retention_floor_moved;
    p->observer.first_offset = retention_first_offset;
    p->upkeep.configured_ms = partition_now_ms(p);
    p->upkeep.confirmed_ns = ox_now_ns(partition_loop(p));
    ox_list_init(&p->upkeep.deletions);
    p->upkeep.ticket.admitted = check_start;
    ox_timer_init(&p->upkeep.timer, partition_loop(p), check_due);
}
