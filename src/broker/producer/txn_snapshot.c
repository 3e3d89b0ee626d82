// txn_snapshot.c - a guest's first and later snapshots of a topic, and those of a hand-back.
#include "broker/producer/txn_snapshot.h"

#include "base/mem.h"
#include "broker/compaction/compaction_int.h"
#include "broker/model/internal_topic.h"
#include "broker/producer/snapshot_write.h"
#include "mledger/format/txn_state.h"

// Pulsar's load of a topic times out if it has to replay too much after the snapshot.
#define REFRESH_INTERVAL_NS (30 * OX_SEC)
#define REFRESH_ENTRIES 10000U
#define REFRESH_BYTES (UINT64_C(64) << 20)

// Of a topic that was loaded by a guest with transactions.
struct snapshots {
    struct ox_topic *topic;
    struct ox_op *waiting;      // txn_snapshot_prepare, or NULL
    struct ox_op write;         // holds the topic
    struct ox_pos written, end; // the log's end at the last successful write, and at the running one
    struct ox_timer refresh;
    struct ox_ml_property guard;
};

static void snapshots_answer(struct snapshots *s, enum ox_err err)
{
    if (s->waiting)
        ox_op_finish(s->waiting, err);
    s->waiting = NULL;
}

static void snapshots_written(struct ox_op *op)
{
    struct snapshots *s = CONTAINER_OF(op, struct snapshots, write);
    if (!op->err)
        s->written = s->end;
    snapshots_answer(s, op->err);
    ox_topic_put(s->topic);
}

static void snapshots_write(struct snapshots *s)
{
    struct ox_topic *t = s->topic;
    if (ox_op_pending(&s->write))
        return;
    s->end = t->ml->last;
    ox_topic_hold(t);
    ox_op_init(&s->write, t->shard->loop, snapshots_written, "snapshot.write");
    snapshot_write(t->shard, &s->write, &t->name, t->ml);
}

static void snapshots_refresh(struct ox_timer *timer)
{
    struct snapshots *s = CONTAINER_OF(timer, struct snapshots, refresh);
    const struct ox_mledger *ml = s->topic->ml;
    if (!s->topic->shard->owners.guest)
        return;
    if (ml->txns && (ox_ml_count(ml, s->written, ml->last) >= REFRESH_ENTRIES ||
                     ox_ml_bytes_between(ml, s->written, ml->last) >= REFRESH_BYTES))
        snapshots_write(s);
    ox_timer_start(timer, REFRESH_INTERVAL_NS);
}

static void snapshots_guarded(struct ox_op *op)
{
    struct snapshots *s = CONTAINER_OF(op, struct snapshots, guard.op);
    snapshots_answer(s, op->err);
    ox_topic_unpin(s->topic);
}

// If guest mode has ended since the load, the stored record may still lack the guard, which any write adds.
void txn_snapshot_prepare(struct ox_topic *t, struct ox_op *op)
{
    struct snapshots *s = ox_topic_attachment(t, &txn_snapshot_hooks);
    if (!s || t->state != OX_TOPIC_OPEN) {
        ox_op_complete(op, s ? OX_E_TOPIC_FENCED : OX_OK);
        return;
    }
    OX_ASSERT(!s->waiting);
    ox_op_begin(op);
    s->waiting = op;
    if (t->shard->owners.guest) {
        snapshots_write(s);
        return;
    }
    ox_topic_pin(t);
    ox_op_init(&s->guard.op, t->shard->loop, snapshots_guarded, "snapshot.guard");
    ox_mledger_set_property(t->ml, &s->guard, OX_PROPERTY_SNAPSHOT, NULL);
}

// ---- hooks

struct keeper {
    struct ox_cursor_open open;
    struct ox_op *op;
};

static void keeper_opened(struct ox_op *op)
{
    struct keeper *k = CONTAINER_OF(op, struct keeper, open.op);
    ox_op_finish(k->op, op->err);
    ox_free(k);
}

// Only the compaction cursor keeps Pulsar from trimming a snapshot topic.
static void keeper_open(struct ox_topic *t, struct ox_op *op)
{
    if (!ox_topic_name_is_snapshots(&t->name) || ox_cursor_find(t->ml, COMPACTION_CURSOR))
        return;
    struct keeper *k = ox_malloc(sizeof *k);
    k->op = op;
    ox_op_begin(op);
    ox_op_init(&k->open.op, t->shard->loop, keeper_opened, "snapshot.cursor");
    ox_cursor_open(t->ml, &k->open, COMPACTION_CURSOR, true, OX_POS_EARLIEST, NULL);
}

static void snapshots_opened(struct ox_topic *t)
{
    if (!t->shard->owners.guest || !t->shard->config.transactions || !t->ml || t->is_system)
        return;
    struct snapshots *s = ox_malloc(sizeof *s);
    *s = (struct snapshots){.topic = t, .written = OX_POS_EARLIEST};
    ox_topic_attach(t, &txn_snapshot_hooks, s);
    ox_timer_init(&s->refresh, t->shard->loop, snapshots_refresh);
    ox_timer_start(&s->refresh, REFRESH_INTERVAL_NS);
}

// The snapshot topic may be in the same moving bundle, so the close must not wait for the write.
static void snapshots_closing(struct ox_topic *t)
{
    struct snapshots *s = ox_topic_attachment(t, &txn_snapshot_hooks);
    if (!s)
        return;
    ox_timer_stop(&s->refresh);
    snapshots_answer(s, OX_E_TOPIC_FENCED);
}

static void snapshots_free(struct ox_topic *t)
{
    ox_free(ox_topic_attachment(t, &txn_snapshot_hooks));
}

const struct ox_topic_hooks txn_snapshot_hooks = {.rank = OX_RANK_TXN_SNAPSHOT,
                                                  .load = keeper_open,
                                                  .opened = snapshots_opened,
                                                  .closing = snapshots_closing,
                                                  .freed = snapshots_free};

// ---- a hand-back

struct handing {
    struct ox_seq seq;
    struct ox_shard *shard;
    const char *log;
    struct ox_topic_name name;
    struct ox_topic_get get;
    struct ox_op write;
};

// A topic that Oxbow refuses gets a snapshot too.
static ox_step handing_loaded(struct ox_seq *s)
{
    struct handing *h = CONTAINER_OF(s, struct handing, seq);
    struct ox_topic *t = s->err ? NULL : h->get.topic;
    if (s->err && s->err != OX_E_UNSUPPORTED)
        return OX_FINISH(s, s->err);
    ox_seq_bind(s, &h->write, "snapshot.write");
    snapshot_write(h->shard, &h->write, &h->name, t && t->state == OX_TOPIC_OPEN ? t->ml : NULL);
    if (t)
        ox_topic_put(t);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step handing_load(struct ox_seq *s)
{
    struct handing *h = CONTAINER_OF(s, struct handing, seq);
    if (ox_topic_name_from_storage(&h->name, h->log) != OX_OK)
        return OX_FINISH(s, OX_E_INVALID_TOPIC_NAME);
    ox_seq_bind(s, &h->get.op, "snapshot.load");
    ox_topic_get(h->shard, &h->get, &h->name);
    return OX_WAIT(s, handing_loaded);
}

static void handing_free(struct ox_seq *s)
{
    struct handing *h = CONTAINER_OF(s, struct handing, seq);
    ox_topic_name_fini(&h->name);
    ox_free(h);
}

static void handing_start(void *shard, struct ox_op *op, const char *log)
{
    struct handing *h = ox_malloc(sizeof *h);
    *h = (struct handing){.shard = shard, .log = log};
    ox_seq_start_op(&h->seq, h->shard->loop, op, "snapshot.hand_back", handing_load, handing_free);
}

struct ox_ml_snapshot_writer ox_txn_snapshot_writer(struct ox_shard *sh)
{
    return (struct ox_ml_snapshot_writer){.write = handing_start, .ctx = sh};
}
