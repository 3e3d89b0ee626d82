// oracle.c - reads both clusters as a consumer does, and checks the rules of README.md.
#include <string.h>

#include "cutover_int.h"

#define STABLE_NS_MAX (120 * OX_SEC) // far more than a transaction's timeout

struct log {
    struct stored {
        int64_t offset;
        int32_t leader_epoch;
        struct batch *batch; // NULL: a marker
        bool visible;
    } *items;
    size_t count, cap;
    int64_t end;
    size_t copied; // of the cluster's log: how many of the first items the source has too
};

// ---- reading

int32_t batch_serial(struct ox_kbatch b)
{
    struct ox_krecord record;
    int32_t serial;
    OX_ASSERT(ox_krecord_next(&b, &b.records, &record) && record.value.len == sizeof serial);
    memcpy(&serial, record.value.data, sizeof serial);
    return serial;
}

// A write-back joins batches, which are listed one by one.
static void log_add_batch(struct log *log, struct cutover *run, struct ox_kbatch b, bool visible)
{
    if (b.attributes & OX_KBATCH_CONTROL) {
        *OX_APPEND(log->items, log->count, log->cap) = (struct stored){b.base_offset, b.leader_epoch, NULL, visible};
        return;
    }
    for (int32_t at = 0; at < b.count;) {
        int32_t serial = batch_serial(b);
        OX_ASSERT(serial < run->n_batches && (run->writes_back || b.count == run->batches[serial].records));
        *OX_APPEND(log->items, log->count, log->cap) =
            (struct stored){b.base_offset + at, b.leader_epoch, &run->batches[serial], visible};
        struct ox_krecord record;
        for (int i = 0; i < run->batches[serial].records; i++, at++)
            OX_ASSERT(batch_serial(b) == serial && ox_krecord_next(&b, &b.records, &record) && record.offset_delta == at);
    }
}

// The source may keep open transactions after a promotion without write-back, so it is then read with read_uncommitted.
static void log_read(struct log *log, struct client *c, int partition)
{
    struct cutover *run = c->run;
    struct kafka_reader reader = {TOPIC_OF(partition), partition % TOPIC_PARTITIONS,
                                  .read_committed = !c->direct || run->writes_back};
    log->end = 0;
    for (uint64_t end_ns = cutover_now(run) + STABLE_NS_MAX;; rig_run(run->rig, 500 * OX_MS)) {
        while (client_must_ask(c, partition))
            kafka_fetch(&c->kafka, &reader);
        for (; !*run->rig->violation && kafka_next_batch(&c->kafka, &reader); log->end = reader.offset) {
            if (reader.batch.base_offset != log->end)
                rig_violation(run->rig, "offset %lld follows offset %lld", (long long)reader.batch.base_offset,
                              (long long)log->end - 1);
            log_add_batch(log, run, reader.batch, !reader.is_aborted);
        }
        if (*run->rig->violation || log->end == kafka_fetched(&c->kafka)->high_watermark)
            return;
        if (cutover_now(run) > end_ns)
            rig_violation(run->rig, "a transaction hangs at offset %lld of partition %d", (long long)log->end, partition);
    }
}

static int64_t offset_read(struct client *c, const char *group, int partition)
{
    c->group = group;
    c->routes[ROLE_GROUP] = NULL;
    while (client_must_ask(c, ROLE_GROUP))
        kafka_fetch_offset(
            &c->kafka, (struct kafka_offset){group, TOPIC_OF(partition), .partition = partition % TOPIC_PARTITIONS}, true);
    return *c->run->rig->violation ? -1 : kafka_offset(&c->kafka);
}

// ---- records

static void batch_violation(struct cutover *run, const struct batch *b, const char *what)
{
    rig_violation(run->rig, "batch %d of partition %d (acknowledged offset %lld) %s", (int)(b - run->batches),
                  b->partition, b->acknowledged_ns ? (long long)b->offset : -1, what);
}

static void log_check_producer(const struct log *log, struct cutover *run, const struct producer *p)
{
    const struct batch *last = NULL;
    for (const struct stored *s = log->items; s < log->items + log->count; s++) {
        if (!s->batch || s->batch->producer != p)
            continue;
        if (p->idempotent && last && s->batch <= last)
            batch_violation(run, s->batch, "is stored twice or out of order");
        if (!p->idempotent && run->is_planned && s->offset != s->batch->offset)
            batch_violation(run, s->batch, "is repeated by a planned move");
        last = s->batch;
    }
}

// A producer without idempotence may be stored out of order, and after a fault also twice.
static void log_check_order(const struct log *log, struct cutover *run)
{
    log_check_producer(log, run, &run->direct);
    log_check_producer(log, run, &run->transactor.producer);
    for (int i = 0; i < run->n_producers; i++)
        log_check_producer(log, run, &run->producers[i]);
}

static void log_note_batches(const struct log *log)
{
    for (const struct stored *s = log->items; s < log->items + log->count; s++) {
        if (!s->batch)
            continue;
        s->batch->stored |= s->offset == s->batch->offset;
        s->batch->visible |= s->visible;
    }
}

static void batches_check(struct cutover *run)
{
    for (struct batch *b = run->batches; b < run->batches + run->n_batches; b++) {
        if (b->acknowledged_ns && !b->stored)
            batch_violation(run, b, "is not at its offset");
        if (b->transaction >= 0) {
            run->transactor.transactions[b->transaction].visible += b->visible;
            run->transactor.transactions[b->transaction].hidden += !b->visible;
        }
    }
}

// ---- homes

static void log_compare(struct log *log, const struct log *source)
{
    for (; log->copied < OX_MIN(log->count, source->count); log->copied++) {
        const struct stored *ours = &log->items[log->copied], *theirs = &source->items[log->copied];
        if (ours->batch != theirs->batch || ours->leader_epoch != theirs->leader_epoch)
            return;
    }
}

// When the partition is first known to have had its home here, or UINT64_MAX.
static uint64_t log_local_since(const struct log *log, const struct cutover *run, int partition)
{
    uint64_t since_ns = run->promoted_ns[partition / TOPIC_PARTITIONS];
    since_ns = since_ns ? since_ns : UINT64_MAX;
    for (const struct stored *s = log->items + log->copied; s < log->items + log->count; s++)
        if (s->batch && s->batch->acknowledged_ns)
            since_ns = OX_MIN(since_ns, s->batch->acknowledged_ns);
    return since_ns;
}

static void logs_check_home(const struct log *logs, struct cutover *run, int partition)
{
    const struct log *log = &logs[partition];
    uint64_t since_ns = UINT64_MAX;
    if (log->copied < log->count && !run->promoted_ns[partition / TOPIC_PARTITIONS] && !run->removed)
        rig_violation(run->rig, "partition %d is forwarded, but differs from the source at offset %lld", partition,
                      (long long)log->items[log->copied].offset);
    for (int i = 0; i < PARTITIONS; i++)
        if (run->transactions || i / TOPIC_PARTITIONS == partition / TOPIC_PARTITIONS)
            since_ns = OX_MIN(since_ns, log_local_since(&logs[i], run, i));
    for (const struct stored *s = log->items; s < log->items + log->copied; s++)
        if (s->batch && s->batch->created_ns > since_ns)
            batch_violation(run, s->batch, "went through the source after its connected set had a home here");
}

// ---- transactions and offsets

// The loss of the source can split a transaction whose commit was not acknowledged.
static void transactions_check(struct cutover *run, int64_t offset)
{
    const struct transactor *t = &run->transactor;
    int64_t lowest = -1, highest = -1;
    for (int i = 0; i < t->count; i++) {
        const struct transaction *x = &t->transactions[i];
        bool excused = x->fate == IN_DOUBT && run->removed;
        if (x->fate == COMMITTED
                ? x->hidden
                : x->visible && (x->fate == NOT_COMMITTED || (x->hidden && !exempt(EXEMPT_SPLIT_TRANSACTION, excused))))
            rig_violation(run->rig, "transaction %d (fate %d) has %u committed batches and %u others", i, (int)x->fate,
                          x->visible, x->hidden);
        if (x->has_offset && (x->visible || excused)) {
            highest = i;
            lowest = excused ? lowest : i;
        }
        cutover_count(run, "transactions committed", x->fate == COMMITTED);
    }
    if (offset < lowest || offset > highest)
        rig_violation(run->rig, "the transactional offset is %lld, but that of the last committed transaction is %lld",
                      (long long)offset, (long long)lowest);
}

// ---- the write-back

static const struct stored *log_next_committed(const struct log *log, size_t *at)
{
    while (*at < log->count && !(log->items[*at].batch && log->items[*at].visible))
        ++*at;
    return *at < log->count ? &log->items[(*at)++] : NULL;
}

// The log here is read again too, because a transaction that times out may still add a marker.
static void partition_check_written_back(struct client *reader, struct client *source_reader, int partition)
{
    struct cutover *run = reader->run;
    struct log here = {0}, there = {0};
    for (uint64_t end_ns = cutover_now(run) + STABLE_NS_MAX;; rig_run(run->rig, 5 * OX_SEC)) {
        here.count = there.count = 0;
        log_read(&there, source_reader, partition);
        log_read(&here, reader, partition);
        if (there.end >= here.end || cutover_now(run) > end_ns || *run->rig->violation)
            break;
    }
    for (size_t i = 0, k = 0; i < here.count || k < there.count;) {
        const struct stored *ours = log_next_committed(&here, &i), *theirs = log_next_committed(&there, &k);
        if (ours && (!theirs || ours->batch != theirs->batch || ours->offset != theirs->offset))
            batch_violation(run, ours->batch, "is not at its offset at the source");
        else if (!ours && theirs)
            batch_violation(run, theirs->batch, "is committed only at the source");
    }
    for (size_t i = 1; i < here.count; i++) // a consumer would take that for a truncation
        if (here.items[i].leader_epoch < here.items[i - 1].leader_epoch)
            rig_violation(run->rig, "the leader epoch goes down at offset %lld", (long long)here.items[i].offset);
    if (there.end != here.end)
        rig_violation(run->rig, "partition %d ends at %lld, but at %lld at the source", partition, (long long)here.end,
                      (long long)there.end);
    ox_free(here.items);
    ox_free(there.items);
}

static void offset_check_written_back(struct client *reader, struct client *source_reader, const char *group, int partition)
{
    struct cutover *run = reader->run;
    for (uint64_t end_ns = cutover_now(run) + STABLE_NS_MAX; !*run->rig->violation; rig_run(run->rig, OX_SEC)) {
        int64_t here = offset_read(reader, group, partition), there = offset_read(source_reader, group, partition);
        if (here == there)
            return;
        if (cutover_now(run) > end_ns)
            rig_violation(run->rig, "group %s has offset %lld, but %lld at the source", group, (long long)here,
                          (long long)there);
    }
}

static void source_check_written_back(struct client *reader, struct client *source_reader)
{
    const struct cutover *run = reader->run;
    for (int i = 0; i < PARTITIONS; i++)
        partition_check_written_back(reader, source_reader, i);
    for (int i = 0; i < MEMBERS; i++)
        offset_check_written_back(reader, source_reader, GROUP, i);
    if (run->transactions)
        offset_check_written_back(reader, source_reader, run->transactor.producer.client.group, TRANSACTION_OFFSET_PARTITION);
}

// ---- the whole check

static void source_check_homes(struct log *logs, struct client *source_reader)
{
    struct cutover *run = source_reader->run;
    for (int i = 0; i < PARTITIONS; i++) {
        struct log source = {0};
        log_read(&source, source_reader, i);
        log_compare(&logs[i], &source);
        ox_free(source.items);
        cutover_count(run, "batches through the source", (int)logs[i].copied);
        cutover_count(run, "batches appended locally", (int)(logs[i].count - logs[i].copied));
    }
    for (int i = 0; i < PARTITIONS; i++)
        logs_check_home(logs, run, i);
}

// The source is read last, so that it has everything that was copied. A lost one is started again only for this.
void oracle_check(struct cutover *run)
{
    struct log logs[PARTITIONS] = {0};
    struct client reader = {0}, source_reader = {.direct = true};
    int64_t offset = -1;
    client_open(&reader, run);
    client_open(&source_reader, run);
    for (int i = 0; i < PARTITIONS; i++) {
        log_read(&logs[i], &reader, i);
        log_check_order(&logs[i], run);
        log_note_batches(&logs[i]);
    }
    batches_check(run);
    for (int i = 0; i < MEMBERS; i++)
        member_check_offset(&run->members[i], offset_read(&reader, GROUP, i));
    if (run->transactions)
        offset = offset_read(&reader, run->transactor.producer.client.group, TRANSACTION_OFFSET_PARTITION);
    transactions_check(run, offset);
    run->source_lost = false;
    faults_heal(run);
    if (run->writes_back)
        source_check_written_back(&reader, &source_reader);
    else
        source_check_homes(logs, &source_reader);
    for (int i = 0; i < PARTITIONS; i++)
        ox_free(logs[i].items);
    client_close(&reader);
    client_close(&source_reader);
}
