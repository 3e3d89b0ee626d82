// last_id.c - the id of a topic's last message: the last entry, and its place in the batch.
#include "broker/compaction/compaction.h"
#include "broker/format/entry.h"
#include "broker/subscription/subscription.h"
#include "mledger/observer.h"

struct ox_pos ox_subscription_hidden_upto(const struct ox_subscription *s)
{
    const struct ox_cursor_view *view = ox_compaction_view(s->topic);
    if (!s->is_new || !view)
        return OX_POS_EARLIEST;
    return s->last_consumed_ms ? s->hidden_upto : view->upto;
}

static void last_id_finish(struct ox_last_id *o, enum ox_err err)
{
    struct ox_topic *t = o->topic;
    ox_topic_unpin(t);
    ox_op_finish(&o->op, err);
}

static void last_id_read(struct ox_op *op)
{
    struct ox_last_id *o = CONTAINER_OF(op, struct ox_last_id, read.op);
    if (op->err == OX_OK && o->read.count)
        o->batch_index = ox_entry_last_index(o->read.entries[0].data);
    if (op->err == OX_OK)
        ox_ml_read_fini(&o->read);
    // A damaged last entry still has its position, and must not keep readers from the entries before it.
    last_id_finish(o, op->err == OX_E_CORRUPT ? OX_OK : op->err);
}

static void last_id_start_read(struct ox_last_id *o, struct ox_pos pos, ox_op_fn done)
{
    o->read = (struct ox_ml_read){.from = pos, .entries_max = 1, .bytes_max = 1, .cached = true};
    ox_op_init(&o->read.op, o->topic->shard->loop, done, "last_id.read");
    ox_mledger_read(o->topic->ml, &o->read);
}

// All that is left is in the compacted ledger: the last message there is the one that a reader can expect.
static void last_id_compacted(struct ox_op *op)
{
    struct ox_last_id *o = CONTAINER_OF(op, struct ox_last_id, compacted);
    last_id_finish(o, op->err);
}

// The last entry there is: that of the newest ledger that holds one.
static struct ox_pos last_entry(const struct ox_mledger *ml)
{
    if (ml->observer)
        return ox_ml_ledger(ml, ml->observer->last_visible.ledger) ? ml->observer->last_visible : OX_POS_EARLIEST;
    if (ml->last.entry >= 0)
        return ml->last;
    for (size_t i = ml->ledger_count; i-- > 0;) {
        const struct ox_ml_ledger *l = ml->ledgers[i];
        if (l->where.id < ml->last.ledger && l->entries > 0)
            return (struct ox_pos){l->where.id, l->entries - 1};
    }
    return OX_POS_EARLIEST;
}

// The protocol cannot tell a consumer that a read failed. A consumer that asks whether more is to come is told here.
static void last_id_probed(struct ox_op *op)
{
    struct ox_last_id *o = CONTAINER_OF(op, struct ox_last_id, read.op);
    o->next = o->read.next;
    ox_ml_read_fini(&o->read);
    o->stalled = op->err != OX_OK && op->err != OX_E_NO_ENTRY;
    if (o->stalled)
        last_id_finish(o, op->err);
    else
        last_id_start_read(o, o->pos, last_id_read);
}

static void last_id_start(struct ox_topic *t, struct ox_last_id *o, struct ox_pos hidden_upto)
{
    ox_op_begin(&o->op);
    if (t->state != OX_TOPIC_OPEN || !t->ml) {
        ox_op_finish(&o->op, t->state != OX_TOPIC_OPEN ? OX_E_TOPIC_FENCED : OX_E_UNSUPPORTED);
        return;
    }
    ox_topic_pin(t);
    o->topic = t;
    o->batch_index = -1;
    if (o->read_compacted && ox_compaction_covers(t)) {
        ox_op_init(&o->compacted, t->shard->loop, last_id_compacted, "last_id.compacted");
        ox_compaction_last(t, &o->compacted, hidden_upto, &o->pos, &o->batch_index);
        return;
    }
    o->pos = last_entry(t->ml);
    if (o->pos.entry < 0) {
        last_id_finish(o, OX_OK);
        return;
    }
    if (o->stalled)
        last_id_start_read(o, o->next, last_id_probed);
    else
        last_id_start_read(o, o->pos, last_id_read);
}

void ox_topic_last_id(struct ox_topic *t, struct ox_last_id *o)
{
    last_id_start(t, o, OX_POS_LATEST);
}

void ox_subscription_last_id(const struct ox_subscription *s, struct ox_last_id *o)
{
    last_id_start(s->topic, o, ox_subscription_hidden_upto(s));
}
