// audit.c - one step reads a slice of the copy, fetches the same offsets from the source, and compares them.
//
// A key may differ in the compared range because a later record has superseded it. While any does, the audit therefore
// continues to the end of the source's log.
#include "kafka/mirror/audit/audit.h"

#include <limits.h>

#define SLICE_BYTES (2 << 20)
#define SMALL_SLICE_BYTES (64 << 10)
#define THROTTLE_PATIENCE_NS (60 * OX_SEC)

// A transaction that was open in the copy when the audit began. A cleaner keeps a marker as long as it keeps a record of
// its transaction, so a record at the source proves that the copy has not skipped the marker.
struct audit_transaction {
    int64_t producer_id, start;
    bool proven;
};

static struct ox_audit *audit_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct ox_audit, seq);
}

static int32_t audit_slice_bytes(const struct ox_audit *a)
{
    return a->scope == OX_AUDIT_BATCHES ? 1 : a->scope == OX_AUDIT_RANGE ? SMALL_SLICE_BYTES : SLICE_BYTES;
}

// ---- transactions

static void transactions_list(struct ox_audit *a, const struct ox_partition *p)
{
    for (const struct ox_partition_producer *at = NULL; (at = ox_partition_next_producer(p, at));) {
        if (at->transaction_start < 0)
            continue;
        *OX_APPEND(a->transactions, a->n_transactions, a->transactions_cap) =
            (struct audit_transaction){at->id, OX_MAX(at->transaction_start, a->from), false};
    }
}

// For a whole audit it is enough that the source has a marker that will end the transaction here.
static void transactions_note(struct ox_audit *a, struct ox_span batches)
{
    for (struct ox_kbatch b; a->n_transactions && ox_kbatch_parse(batches, &b) == OX_OK;) {
        bool copied = b.base_offset < a->to, marker = b.attributes & OX_KBATCH_CONTROL;
        bool proves = b.count > 0 && (marker ? !copied && a->scope == OX_AUDIT_ALL : copied);
        for (struct audit_transaction *t = a->transactions; t < a->transactions + a->n_transactions; t++)
            t->proven |= proves && t->producer_id == b.producer_id && ox_kbatch_end(&b) > t->start;
        batches.data += OX_KBATCH_HEADER_BYTES + b.records.len;
        batches.len -= OX_KBATCH_HEADER_BYTES + b.records.len;
    }
}

// The first that is still open in the copy and has not been proven, or NULL.
static const struct audit_transaction *transactions_find_doubtful(const struct ox_audit *a)
{
    for (const struct audit_transaction *t = a->transactions; t < a->transactions + a->n_transactions; t++)
        if (!t->proven && t->start >= a->stable && (t->start < a->source_stable || a->scope != OX_AUDIT_ALL))
            return t;
    return NULL;
}

// ---- the result

static void audit_find_stale(struct ox_audit *a, int64_t offset, const char *difference)
{
    a->comparison.next = offset;
    a->comparison.difference = difference;
    a->stale = a->finished = true;
}

static void audit_end_pass(struct ox_audit *a)
{
    static const char *const key_differences[] = {
        [AUDIT_COPY] = "a key has a value in the copy, but none at the source",
        [AUDIT_SOURCE] = "a key has a value at the source, but none in the copy",
        [AUDIT_BOTH] = "the latest values of a key differ",
    };
    const struct audit_transaction *doubtful = transactions_find_doubtful(a);
    unsigned logs;
    if (doubtful) {
        audit_find_stale(a, doubtful->start, "a transaction is open in the copy, but the source has removed its records");
    } else if (a->comparison.keys && audit_keys_next_pass(&a->keys)) {
        a->comparison.next = a->from;
        a->repeating = true;
        a->local_only = a->uncommitted = false;
    } else if (a->keys.differing) {
        int64_t offset = audit_keys_first(&a->keys, &logs);
        audit_find_stale(a, offset, key_differences[logs]);
    } else {
        a->finished = true;
    }
}

// `exhausted`: the log that this step has read has no further decided records.
static ox_step audit_conclude(struct ox_audit *a, bool exhausted)
{
    struct ox_mirror_comparison *c = &a->comparison;
    bool doubts = a->scope == OX_AUDIT_ALL && (a->keys.differing || transactions_find_doubtful(a));
    if (a->repeating)
        c->identical = c->cleaned = c->bytes = 0;
    a->finished = c->difference != NULL;
    if (a->finished || c->next < a->to || (doubts && !exhausted))
        return OX_FINISH(&a->seq, OX_OK);
    if (doubts && a->stopped && !a->local_only) {
        a->local_only = true;
        c->next = a->to;
    } else {
        audit_end_pass(a);
    }
    return OX_FINISH(&a->seq, OX_OK);
}

static ox_step audit_fail(struct ox_audit *a, const char *error)
{
    a->error = error;
    return OX_FINISH(&a->seq, OX_OK);
}

// ---- the steps, last to first

static void audit_compare_local(struct ox_audit *a, const struct ox_mirror_stretch *source)
{
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf batches = ox_buf_join(a->read.batches, a->read.count);
    struct ox_mirror_stretch local = {ox_span_of_buf(batches), a->stable, a->read.aborted.items, a->read.aborted.count};
    if (source)
        ox_mirror_compare(&a->comparison, local, *source);
    else
        ox_mirror_compare_later(&a->comparison, local);
}

static void audit_compare_fetched(struct ox_audit *a, const struct oxk_fetch_response_partition *p)
{
    struct ox_mirror_stretch source = {ox_span_of_buf(p->records.parts[0]), p->last_stable_offset, NULL, 0};
    source.aborted = ox_calloc(p->n_aborted_transactions, sizeof *source.aborted);
    for (size_t i = 0; i < p->n_aborted_transactions; i++)
        source.aborted[source.n_aborted++] =
            (struct ox_aborted){p->aborted_transactions[i].producer_id, p->aborted_transactions[i].first_offset};
    a->fetched_bytes = source.batches.len;
    transactions_note(a, source.batches);
    if (a->read.count)
        audit_compare_local(a, &source);
    else
        ox_mirror_compare_later(&a->comparison, source);
    ox_free(source.aborted);
}

// Only a fetch of committed records lists the aborted transactions, and only another one passes the last stable offset.
static ox_step audit_take(struct ox_audit *a, const struct oxk_fetch_response_partition *p)
{
    struct ox_mirror_comparison *c = &a->comparison;
    int64_t before = c->next;
    bool usable = !c->keys || a->uncommitted == (before >= p->last_stable_offset);
    a->source_stable = p->last_stable_offset;
    a->shorter = a->read.count && p->high_watermark <= before;
    if (a->shorter)
        c->difference = "the source's log ends before the copy";
    else if (usable && p->records.n_parts)
        audit_compare_fetched(a, p);
    a->uncommitted = c->next >= p->last_stable_offset;
    bool stuck = usable && !c->difference && c->next == before;
    if (stuck && a->read.count)
        return audit_fail(a, "the source sent no readable batch");
    return audit_conclude(a, stuck || (a->uncommitted && c->next >= c->limit));
}

// The step ends after a short pause, because another broker may be waiting for it. Kafka enforces the rest itself.
static ox_step audit_throttled(struct ox_audit *a, int32_t throttle_ms)
{
    uint64_t now = ox_now_ns(a->op.loop);
    if (!a->throttled_ns)
        a->throttled_ns = now;
    if (a->scope == OX_AUDIT_BATCHES || now - a->throttled_ns >= THROTTLE_PATIENCE_NS)
        return audit_fail(a, "the source withholds its records, because the mirror exceeds a quota there");
    return OX_SLEEP(&a->seq, OX_MIN((uint64_t)throttle_ms * OX_MS, OX_SEC), ox_seq_end);
}

static ox_step audit_fetched(struct ox_seq *s)
{
    struct ox_audit *a = audit_of(s);
    const struct oxk_fetch_response_partition *p = a->fetch.answer;
    if (s->err)
        return audit_fail(a, a->fetch.call.why);
    if (!p)
        return audit_throttled(a, a->fetch.throttle_ms);
    a->throttled_ns = 0;
    a->out_of_range = p->error_code == OX_KAFKA_OFFSET_OUT_OF_RANGE;
    return p->error_code ? audit_fail(a, ox_kafka_error_name(p->error_code)) : audit_take(a, p);
}

static ox_step audit_fetch(struct ox_seq *s)
{
    struct ox_audit *a = audit_of(s);
    const struct source_topic *t = source_metadata_find(&a->metadata, a->topic);
    if (s->err)
        return audit_fail(a, a->metadata.why);
    if (t->error || a->index >= t->n_partitions || t->leaders[a->index].node < 0)
        return audit_fail(a, "the partition has no leader at the source");
    a->fetch = (struct source_fetch){.topic = a->topic,
                                     .partition = a->index,
                                     .leader = t->leaders[a->index].node,
                                     .offset = a->comparison.next,
                                     .bytes_max = audit_slice_bytes(a),
                                     .is_committed = a->comparison.keys && !a->uncommitted};
    ox_seq_bind(s, &a->fetch.op, "mirror.audit.fetch");
    source_fetch_start(&a->fetch, a->source);
    return OX_WAIT(s, audit_fetched);
}

static ox_step audit_find_leader(struct ox_seq *s)
{
    struct ox_audit *a = audit_of(s);
    ox_topic_put(a->partition->topic); // a slow source must not delay a transfer
    a->partition = NULL;
    if (s->err)
        return OX_FINISH(s, s->err);
    if (a->local_only && a->read.count)
        audit_compare_local(a, NULL);
    if (a->local_only || a->from == a->to)
        return audit_conclude(a, a->comparison.next >= a->stable || a->from == a->to);
    source_metadata_fini(&a->metadata);
    source_metadata_want(&a->metadata, a->topic);
    ox_seq_bind(s, &a->metadata.op, "mirror.audit.leader");
    source_metadata_start(&a->metadata, a->source);
    return OX_WAIT(s, audit_fetch);
}

// Runs before the first step, and again if the copy's log start has passed the next offset.
static void audit_begin(struct ox_audit *a, const struct ox_partition *p)
{
    a->to = a->to < 0 ? p->end : OX_MIN(a->to, p->end);
    a->from = OX_MIN(OX_MAX(a->from, p->start), a->to);
    a->comparison =
        (struct ox_mirror_comparison){.next = a->from, .compacted = a->compacted, .written_back = a->written_back};
    a->n_transactions = 0;
    a->begun = true;
    a->local_only = a->uncommitted = false;
    audit_keys_fini(&a->keys);
    if (a->compacted && a->scope == OX_AUDIT_ALL)
        audit_keys_init(a->comparison.keys = &a->keys, AUDIT_KEYS_MAX);
    if (a->compacted && (a->scope == OX_AUDIT_ALL || a->scope == OX_AUDIT_TRANSACTIONS) && !a->stopped && a->from < a->to)
        transactions_list(a, p);
}

// What the copy has gained meanwhile is compared too, because its cleaner may already have acted on those records.
static ox_step audit_read(struct ox_seq *s)
{
    struct ox_audit *a = audit_of(s);
    struct ox_mirror_comparison *c = &a->comparison;
    struct ox_partition *p = a->partition;
    if (!a->begun || c->next < p->start || a->to > p->end)
        audit_begin(a, p);
    a->stable = p->stable;
    c->identical = c->cleaned = c->bytes = 0;
    c->limit = a->local_only ? p->stable : c->keys && !a->stopped ? p->end : a->to;
    if (c->next >= c->limit || a->from == a->to)
        return OX_GOTO(s, audit_find_leader);
    a->read = (struct ox_partition_read){.offset = c->next, .limit = c->limit, .bytes_max = (size_t)audit_slice_bytes(a)};
    ox_seq_bind(s, &a->read.op, "mirror.audit.read");
    ox_partition_read(p, &a->read);
    return OX_WAIT(s, audit_find_leader);
}

static void audit_step_done(struct ox_seq *s)
{
    struct ox_audit *a = audit_of(s);
    ox_partition_read_fini(&a->read);
    ox_kafka_call_fini(&a->fetch.call.call);
}

void ox_audit_step(struct ox_audit *a, struct ox_partition *p)
{
    OX_ASSERT(!a->finished);
    ox_topic_hold(p->topic);
    a->partition = p;
    a->error = NULL;
    a->out_of_range = false;
    a->fetched_bytes = 0;
    ox_seq_start_op(&a->seq, a->op.loop, &a->op, "mirror.audit", audit_read, audit_step_done);
}

struct ox_audit *ox_audit_new(struct ox_source *source, const char *topic, int32_t index)
{
    struct ox_audit *a = ox_malloc(sizeof *a);
    a->source = ox_source_ref(source);
    a->topic = ox_strdup(topic);
    a->index = index;
    a->to = -1;
    return a;
}

void ox_audit_free(struct ox_audit *a)
{
    if (!a)
        return;
    source_metadata_fini(&a->metadata);
    audit_keys_fini(&a->keys);
    ox_source_unref(a->source);
    ox_free(a->transactions);
    ox_free(a->topic);
    ox_free(a);
}
