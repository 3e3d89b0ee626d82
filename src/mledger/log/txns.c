// txns.c - keeps the state of an open log's Pulsar transactions, and its checkpoints.
#include <string.h>

#include "mledger/checkpoint.h"
#include "mledger/log/txns_int.h"
#include "mledger/observer.h"

#define CHECKPOINT_BYTES_MAX (256U << 10) // a quarter of what ZooKeeper allows for the whole record
#define CHECKPOINT_PAUSE_NS (5 * OX_SEC)
#define REPLAY_BYTES_MAX (16U << 20)
#define REPLAY_ENTRY_BYTES 1024U  // the cost of an entry, apart from its size
#define REPLAY_ABORT_BYTES 64U    // each aborted transaction makes checkpoints dearer, and so rarer
#define REPLAY_UPLOAD_BYTES 4096U // storing so much of a checkpoint costs as much as replaying an upload

struct checkpoint {
    struct ml_edit edit;
    struct ox_op *op; // may be NULL
    struct ox_pos through;
    bool must_fit, fits;
};

struct ml_txns *ml_txns_new(struct ox_mledger *ml)
{
    struct ml_txns *x = ox_malloc(sizeof *x);
    x->ml = ml;
    x->stored_ns = x->state.now_ns = ox_now_ns(ml->factory->loop);
    ox_list_init(&x->marking);
    ml_txn_state_load(&x->state, ml_impl(ml)->record);
    x->stored = x->state.through;
    ml->txns = &x->state.pub;
    return x;
}

void ml_txns_free(struct ox_mledger *ml)
{
    if (!ml->txns)
        return;
    ml_txn_state_reset(&ml_txns_get(ml)->state);
    ox_free(ml_txns_get(ml));
}

// ---- checkpoints

// A record that the metadata store refuses would stop the log at its next rollover, so half of the free room stays free.
static size_t checkpoint_bytes_max(const struct ox_ml_factory *f, const struct ox_record *record)
{
    const char *previous = ox_record_find_property(record, OX_PROPERTY_TRANSACTIONS_STATE);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf value = ox_record_encode(record, false, NULL);
    size_t others = value.len - (previous ? strlen(previous) : 0), max = f->meta->write_bytes_max;
    size_t compressed_room = max / 8; // which such a node has even at its limit
    return OX_MIN((others < max ? max - others : compressed_room) / 2, CHECKPOINT_BYTES_MAX);
}

bool ml_txns_store(struct ml_txns *x, struct ox_record *draft)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = ml_txn_state_encode(&x->state, ox_record_count(draft) ? ox_record_get(draft, 0).id : INT64_MAX);
    x->stored_bytes = strlen(text);
    size_t bytes_max = checkpoint_bytes_max(x->ml->factory, draft);
    if (x->stored_bytes > bytes_max) {
        ox_log_limit(x->ml->factory->log, "abortedTransactions", bytes_max, "log=%s", x->ml->name);
        return false;
    }
    ox_record_set_property(draft, OX_PROPERTY_TRANSACTIONS_STATE, text);
    ml_edit_index(x->ml, draft);
    return true;
}

static void checkpoint_apply(struct ml_edit *e, struct ox_record *draft)
{
    struct checkpoint *c = CONTAINER_OF(e, struct checkpoint, edit);
    c->through = ml_txns_get(e->ml)->state.through;
    c->fits = ml_txns_store(ml_txns_get(e->ml), draft);
}

// One that is too large counts as stored, or a storage switch would wait for it for ever.
static void checkpoint_written(struct ox_op *op)
{
    struct checkpoint *c = CONTAINER_OF(op, struct checkpoint, edit.op);
    if (!op->err)
        ml_txns_get(c->edit.ml)->stored = c->through;
    if (c->op)
        ox_op_finish(c->op, !op->err && c->must_fit && !c->fits ? OX_E_LIMIT : op->err);
    ml_move_ended(c->edit.ml);
    ox_free(c);
}

static void checkpoint_start(struct ml_txns *x, struct ox_op *op, bool must_fit)
{
    struct ox_mledger *ml = x->ml;
    enum ox_err err = ml_refusal(ml);
    if (op && err)
        ox_op_complete(op, err);
    if (err)
        return;
    if (op)
        ox_op_begin(op);
    x->stored_ns = ox_now_ns(ml->factory->loop);
    x->replay_bytes = 0;
    x->replay = (struct ox_ml_replay){0};
    struct checkpoint *c = ox_malloc(sizeof *c);
    *c = (struct checkpoint){.edit.apply = checkpoint_apply, .op = op, .must_fit = must_fit};
    ml_impl(ml)->moves++;
    ox_op_init(&c->edit.op, ml->factory->loop, checkpoint_written, "mledger.txns.checkpoint");
    ml_edit_start(ml, &c->edit);
}

void ox_ml_txns_checkpoint(struct ox_mledger *ml, struct ox_op *op)
{
    struct ml_txns *x = ml_txns_get(ml);
    bool has_advanced = ox_pos_cmp(x->stored, x->state.through) < 0 && ox_pos_cmp(x->state.through, ml->last) <= 0;
    if (op || (has_advanced && !ml->unread))
        checkpoint_start(x, op, false);
}

bool ox_ml_txns_checkpoint_is_due(const struct ox_mledger *ml)
{
    return ox_ml_has_entries_elsewhere(ml, ml_txns_get(ml)->stored);
}

// ---- changes

// An entry with a prefix or an origin is a Kafka batch, and its body alone is no Pulsar message.
void ml_txns_stored(const struct ox_ml_append *a)
{
    struct ml_txns *x = ml_txns_get(a->ml);
    if (!x->is_recovered)
        return;
    x->state.now_ns = ox_now_ns(a->ml->factory->loop);
    ml_txn_state_apply(&x->state, a->prefix.len || a->origin_len ? ox_buf_empty() : a->body, a->pos);
    x->replay_bytes += a->body.len + REPLAY_ENTRY_BYTES;
    uint64_t bytes_max = REPLAY_BYTES_MAX + REPLAY_ABORT_BYTES * x->state.pub.aborted_count;
    if (ox_ml_replay_note(&x->replay, a->ml, a->pos.ledger, x->stored_bytes / REPLAY_UPLOAD_BYTES) ||
        (x->replay_bytes > bytes_max && x->state.now_ns - x->stored_ns > CHECKPOINT_PAUSE_NS))
        checkpoint_start(x, NULL, false);
}

void ml_txns_trimmed(struct ox_mledger *ml)
{
    struct ml_txns *x = ml_txns_get(ml);
    x->must_forget = ml_impl(ml)->reads > 0; // a read in flight may still return entries of those ledgers
    if (!x->must_forget && ml->ledger_count > 0)
        ml_txn_state_forget(&x->state, ml->ledgers[0]->where.id);
}

void ml_txns_read(struct ox_ml_read *r)
{
    struct ml_txns *x = ml_txns_get(r->ml);
    for (size_t i = 0; r != &x->scan.read && i < r->count; i++)
        ml_txn_state_mask(&x->state, &r->entries[i].data, r->entries[i].pos);
    if (x->must_forget)
        ml_txns_trimmed(r->ml);
}

void ox_ml_txns_decide(struct ox_mledger *ml, struct ox_op *op, struct ox_txn_id id, bool commit)
{
    struct ml_txns *x = ml_txns_get(ml);
    if (ox_ml_txn_find(ml->txns, id))
        ml_txn_state_note(&x->state, id, commit ? OX_TXN_MARKER_COMMIT : OX_TXN_MARKER_ABORT, ml->last);
    if (ml->observer && ml->observer->trimmed) // it finds the end of what is readable again
        ml->observer->trimmed(ml->observer);
    ml_wake(ml);
    checkpoint_start(x, op, true);
}
