// dedup.c - deduplication: what is known of each name, recognising, snapshots.
#include "broker/producer/dedup.h"

#include <string.h>

#include "base/assert.h"
#include "base/encoding/decimal.h"
#include "base/mem.h"
#include "base/text.h"
#include "broker/core/topic_int.h"
#include "broker/producer/dedup_int.h"
#include "broker/producer/dedup_source.h"
#include "mledger/checkpoint.h"
#include "mledger/format/replication.h"

#define NAMES_PER_UPLOAD 128u // in a snapshot, which cost as much as replaying one upload to a bucket
#define RETRY_NS (600 * OX_SEC) // a producer that has been away for longer is not expected to resend
#define FREED_ON_LOOP_MAX 4000U // names; a worker thread frees more
#define NAME_OF(n) CONTAINER_OF(n, struct dedup_name, by_name)

void dedup_set_state(struct ox_dedup *d, enum dedup_state to, const char *why)
{
    static const char *const names[] = {
#define OX_X(name) [DEDUP_##name] = #name,
        DEDUP_STATES(OX_X)
#undef OX_X
    };
    static const unsigned allowed[] = {
        [DEDUP_OFF] = 1u << DEDUP_OPENING | 1u << DEDUP_ENDING,
        [DEDUP_OPENING] = 1u << DEDUP_READING | 1u << DEDUP_OFF,
        [DEDUP_READING] = 1u << DEDUP_ON | 1u << DEDUP_OFF,
        [DEDUP_ON] = 1u << DEDUP_ENDING,
        [DEDUP_ENDING] = 1u << DEDUP_OFF,
    };
    OX_ASSERT(allowed[d->state] & 1u << to);
    ox_debug(d->topic->shard->log, "dedup.state", "topic=%s from=%s to=%s why=%s", d->topic->name.full, names[d->state],
             names[to], why);
    d->state = to;
}

bool ox_dedup_is_on(const struct ox_topic *t)
{
    return t->producer.dedup && t->producer.dedup->state == DEDUP_ON;
}

// ---- names

static void name_free(struct ox_dedup *d, struct dedup_name *n)
{
    ox_map_remove(&d->names, &n->by_name);
    ox_list_remove(n->refs ? &d->used : &d->idle, &n->link);
    ox_free(n);
}

// Forgets the names that have been unused for that long, until `keep` are left.
static void names_expire(struct ox_dedup *d, uint64_t idle_ns, size_t keep)
{
    uint64_t now = ox_now_ns(d->topic->shard->loop);
    OX_LIST_EACH_OF(&d->idle, struct dedup_name, link, n) {
        if (ox_map_count(&d->names) <= keep || now - n->left_ns < idle_ns)
            return;
        name_free(d, n);
    }
}

// A snapshot has no times, so after a load all names count as just used. The room above the setting lets new producers
// in meanwhile.
bool dedup_admits(struct ox_topic *t, const void *name, size_t len)
{
    struct ox_dedup *d = t->producer.dedup;
    size_t max = t->shard->config.dedup_names_max;
    if (len && ox_map_find(&d->names, name, len))
        return true;
    names_expire(d, RETRY_NS, max - 1);
    return !topic_exceeds(t, "brokerDeduplicationMaxNumberOfProducers", ox_map_count(&d->names) + 1, 2 * max);
}

struct dedup_name *ox_dedup_name(struct ox_topic *t, const void *name, size_t len)
{
    struct ox_dedup *d = t->producer.dedup;
    struct ox_map_node *node = ox_map_find(&d->names, name, len);
    if (node) {
        struct dedup_name *there = NAME_OF(node);
        if (there->refs++ == 0) {
            ox_list_remove(&d->idle, &there->link);
            ox_list_push_back(&d->used, &there->link);
        }
        there->is_dispensable = false;
        return there;
    }
    struct dedup_name *n = ox_malloc(sizeof *n + len + 1);
    memcpy(n->name, name, len);
    n->name[len] = 0;
    n->pushed = n->stored = DEDUP_NONE;
    n->refs = 1;
    ox_map_put(&d->names, &n->by_name, n->name, len);
    ox_list_push_back(&d->used, &n->link);
    names_expire(d, RETRY_NS, t->shard->config.dedup_names_max);
    return n;
}

void ox_dedup_unref(struct ox_topic *t, struct dedup_name *n)
{
    struct ox_dedup *d = t->producer.dedup;
    OX_ASSERT(n->refs > 0);
    if (--n->refs)
        return;
    n->left_ns = ox_now_ns(t->shard->loop);
    ox_list_remove(&d->used, &n->link);
    ox_list_push_back(&d->idle, &n->link);
    if (n->stored == DEDUP_NONE || (n->is_dispensable && ox_map_count(&d->names) > t->shard->config.dedup_names_max))
        name_free(d, n);
}

void dedup_forget(struct ox_dedup *d)
{
    OX_MAP_EACH_OF(&d->names, struct dedup_name, by_name, n) {
        n->pushed = n->stored = DEDUP_NONE;
        if (n->refs == 0)
            name_free(d, n);
    }
    dedup_sources_forget(d->topic);
    d->noted = 0;
}

// ---- sends

enum dedup_answer ox_dedup_check(const struct ox_topic *t, struct dedup_name *n, const struct dedup_send *send)
{
    int64_t first = (int64_t)send->first, last = (int64_t)send->last;
    if (n->pushed != DEDUP_NONE && first <= n->pushed && t->producer.dedup->state == DEDUP_ON) {
        if (last > n->pushed)
            return DEDUP_PARTLY;
        if (first <= n->stored)
            return DEDUP_STORED;
        return send->open_chunk ? DEDUP_NEW : DEDUP_PENDING;
    }
    if (!send->open_chunk && last > n->pushed)
        n->pushed = last;
    return DEDUP_NEW;
}

void dedup_note(struct dedup_name *n, int64_t last)
{
    n->stored = OX_MAX(n->stored, last);
    n->pushed = OX_MAX(n->pushed, n->stored);
}

// So many entries that the work of a snapshot is small against theirs.
static bool snapshot_is_due(const struct ox_dedup *d)
{
    return d->noted >= OX_MAX((uint64_t)d->topic->shard->config.dedup_entries, (uint64_t)ox_map_count(&d->names));
}

void dedup_schedule(struct ox_dedup *d)
{
    const struct ox_topic *t = d->topic;
    if (d->state != DEDUP_ON)
        return;
    if (snapshot_is_due(d))
        dedup_snapshot(d);
    if (d->noted && !ox_timer_started(&d->snapshot_timer) && !t->shard->loop->dead)
        ox_timer_start(&d->snapshot_timer, (uint64_t)OX_MAX(t->policies.dedup_snapshot_s, 1u) * OX_SEC);
}

static bool dedup_is_noting(const struct ox_dedup *d)
{
    return d->state != DEDUP_OFF && d->state != DEDUP_ENDING;
}

void ox_dedup_stored(struct ox_topic *t, struct dedup_name *n, const struct dedup_send *send)
{
    if (dedup_is_noting(t->producer.dedup) && !send->open_chunk)
        dedup_note(n, (int64_t)send->last);
}

void ox_dedup_pass(struct ox_topic *t, struct ox_pos pos)
{
    struct ox_dedup *d = t->producer.dedup;
    if (!dedup_is_noting(d))
        return;
    d->stored = pos;
    d->noted++;
    if (d->state == DEDUP_ON && ox_ml_replay_note(&d->replay, t->ml, pos.ledger, ox_map_count(&d->names) / NAMES_PER_UPLOAD))
        dedup_snapshot(d);
    dedup_schedule(d);
}

// ---- snapshots

static void snapshot_add_names(struct ox_list *names, const struct ox_kv *sources, struct ox_kv *kv)
{
    OX_LIST_EACH_OF(names, const struct dedup_name, link, n) {
        char room[OX_DECIMAL_BYTES];
        if (ox_starts_with(n->name, OX_REPLICATOR_PREFIX) && ox_kv_find(sources, n->name))
            continue;
        // A name from message metadata can be any bytes, and a record that is not UTF-8 could not be read back.
        if (n->stored != DEDUP_NONE && ox_utf8_valid(n->name, strlen(n->name)))
            ox_kv_add(kv, n->name, ox_decimal(n->stored, room));
    }
}

// The few fields of the sources are collected apart, so that none has to be looked for among all names.
static void snapshot_fill(struct ox_dedup *d, struct ox_kv *kv)
{
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv sources = {0};
    dedup_sources_save(d->topic, &sources);
    snapshot_add_names(&d->idle, &sources, kv);
    snapshot_add_names(&d->used, &sources, kv);
    for (size_t i = 0; i < sources.count; i++)
        ox_kv_add(kv, sources.pairs[i].key, sources.pairs[i].value);
}

static void snapshot_write(struct ox_dedup *d, struct ox_cursor_ack *ack)
{
    struct ox_kv kv = {0};
    snapshot_fill(d, &kv);
    d->noted = 0;
    d->replay = (struct ox_ml_replay){0};
    ox_cursor_mark_delete_taking(d->cursor, ack, d->stored, &kv);
}

static void snapshot_done(struct ox_op *op)
{
    struct ox_dedup *d = CONTAINER_OF(op, struct ox_dedup, snapshot.op);
    struct ox_topic *t = d->topic;
    if (op->err)
        ox_warn(t->shard->log, "dedup.snapshot.failed", "topic=%s error=%s", t->name.full, ox_err_name(op->err));
    if (op->err == OX_OK)
        ox_mledger_trim(t->ml);
    ox_topic_unpin(t);
}

void dedup_snapshot(struct ox_dedup *d)
{
    struct ox_topic *t = d->topic;
    if (ox_op_pending(&d->snapshot.op) || d->noted == 0 || t->state != OX_TOPIC_OPEN)
        return;
    ox_timer_stop(&d->snapshot_timer);
    names_expire(d, t->shard->config.dedup_idle_ns, 0);
    ox_topic_pin(t);
    ox_op_init(&d->snapshot.op, t->shard->loop, snapshot_done, "dedup.snapshot");
    snapshot_write(d, &d->snapshot);
}

bool ox_dedup_checkpoint_due(const struct ox_topic *t)
{
    const struct ox_dedup *d = t->producer.dedup;
    return d && d->state == DEDUP_ON && ox_ml_has_entries_elsewhere(t->ml, d->cursor->mark_delete);
}

struct dedup_checkpoint {
    struct ox_cursor_ack ack;
    struct ox_op *op;
};

static void checkpoint_done(struct ox_op *op)
{
    struct dedup_checkpoint *c = CONTAINER_OF(op, struct dedup_checkpoint, ack.op);
    ox_op_finish(c->op, op->err);
    ox_free(c);
}

void ox_dedup_checkpoint(struct ox_topic *t, struct ox_op *op)
{
    struct ox_dedup *d = t->producer.dedup;
    if (!d || d->state != DEDUP_ON)
        return;
    struct dedup_checkpoint *c = ox_malloc(sizeof *c);
    c->op = op;
    ox_op_begin(op);
    ox_op_init(&c->ack.op, op->loop, checkpoint_done, "dedup.checkpoint");
    snapshot_write(d, &c->ack);
}

void ox_dedup_save(struct ox_topic *t)
{
    struct ox_dedup *d = t->producer.dedup;
    if (!d)
        return;
    ox_timer_stop(&d->snapshot_timer);
    if (d->state == DEDUP_ON && d->noted && t->state == OX_TOPIC_CLOSING)
        snapshot_write(d, NULL);
    d->cursor = NULL;
}

static void snapshot_fire(struct ox_timer *timer)
{
    struct ox_dedup *d = CONTAINER_OF(timer, struct ox_dedup, snapshot_timer);
    if (d->state != DEDUP_ON) {
        dedup_follow(d);
        return;
    }
    dedup_snapshot(d);
    dedup_schedule(d);
}

// ---- life

struct ox_dedup *dedup_new(struct ox_topic *t)
{
    struct ox_dedup *d = ox_malloc(sizeof *d);
    d->topic = t;
    ox_list_init(&d->idle);
    ox_list_init(&d->used);
    ox_list_init(&d->sources);
    ox_list_init(&d->waiters);
    ox_timer_init(&d->snapshot_timer, t->shard->loop, snapshot_fire);
    t->producer.dedup = d;
    return d;
}

struct names_release {
    struct ox_job job;
    struct ox_shard *shard;
    struct ox_map names;
};

static void release_work(struct ox_job *job)
{
    struct ox_map *names = &CONTAINER_OF(job, struct names_release, job)->names;
    OX_MAP_EACH_OF(names, struct dedup_name, by_name, n) {
        ox_map_remove(names, &n->by_name);
        ox_free(n);
    }
}

static void release_done(struct ox_op *op)
{
    struct names_release *r = CONTAINER_OF(op, struct names_release, job.op);
    release_work(&r->job); // in case it has not run
    shard_work_end(r->shard);
    ox_free(r);
}

// Frees all names, and leaves the lists dangling.
static void names_release(struct ox_dedup *d)
{
    struct ox_shard *sh = d->topic->shard;
    struct names_release all = {.job = {.run = release_work, .lane = OX_LANE_POOL}, .shard = sh, .names = d->names};
    if (ox_map_count(&d->names) <= FREED_ON_LOOP_MAX || sh->state != OX_SHARD_RUNNING) {
        release_work(&all.job);
        return;
    }
    struct names_release *r = ox_memdup(&all, sizeof all);
    shard_work_begin(sh);
    ox_op_init(&r->job.op, sh->loop, release_done, "dedup.release");
    ox_job_submit(sh->loop, &r->job);
}

void ox_dedup_free(struct ox_topic *t)
{
    struct ox_dedup *d = t->producer.dedup;
    if (!d)
        return;
    ox_timer_stop(&d->snapshot_timer);
    t->producer.dedup = NULL;
    names_release(d);
    OX_LIST_DRAIN(&d->sources, struct dedup_source, link, source)
        ox_free(source);
    ox_free(d);
}
