// schema_edit.c - changes of a locator that copy nothing: dropping a copy, and preparing it for Pulsar.
#include "move/storage/copy/schemas.h"

struct edit {
    struct ox_op step, *op;
    struct ox_schema_store store;
    struct ox_schema_txn txn;
    enum ox_err (*apply)(struct edit *e);
    const char *place; // of the copy; the router's
    int64_t physical;
    bool recorded;
    const struct ox_copies *batch;
};

static void edit_finish(struct edit *e, enum ox_err err)
{
    ox_op_finish(e->op, err == OX_E_BAD_VERSION || err == OX_E_UNKNOWN_OUTCOME ? OX_E_BUSY : err);
    ox_schema_txn_fini(&e->txn);
    ox_free(e);
}

static void edit_committed(struct ox_op *op)
{
    edit_finish(CONTAINER_OF(op, struct edit, step), op->err);
}

static void edit_begun(struct ox_op *op)
{
    struct edit *e = CONTAINER_OF(op, struct edit, step);
    enum ox_err err = op->err == OX_OK ? e->apply(e) : op->err;
    if (err != OX_OK) {
        edit_finish(e, err);
        return;
    }
    ox_op_init(op, op->loop, edit_committed, "storage.locator.commit");
    ox_schema_txn_commit(&e->txn, op);
}

static void edit_start(struct ox_storage *st, const char *log, const struct edit *wanted)
{
    struct edit *e = ox_malloc(sizeof *e);
    *e = *wanted;
    e->store = storage_schema_store(st->factory);
    ox_op_begin(e->op);
    ox_op_init(&e->step, st->p.loop, edit_begun, "storage.locator.read");
    ox_schema_txn_begin(&e->store, &e->txn, &e->step, storage_schema_id(log));
}

static enum ox_err edit_drop(struct edit *e)
{
    struct ox_locator *l = &e->txn.locator;
    bool removed = false;
    for (size_t i = 0; e->recorded && i < l->count; i++)
        removed |= ox_copies_remove(&l->items[i].copies, e->place, e->physical);
    if (ox_locator_references(l, ox_router_name(e->store.router, 0), e->place, e->physical))
        return OX_E_CONFLICT;
    if (e->recorded)
        return removed ? OX_OK : OX_E_NOT_FOUND;
    ox_copies_add(&e->txn.abandoned, e->place, e->physical, 0);
    return OX_OK;
}

void schema_drop(struct ox_storage *st, struct ox_op *op, const char *log, struct ox_location where, bool recorded)
{
    const char *place = ox_router_name(st->p.router, where.place);
    struct edit drop = {.op = op, .apply = edit_drop, .place = place, .physical = where.physical, .recorded = recorded};
    edit_start(st, log, &drop);
}

static enum ox_err edit_drop_batch(struct edit *e)
{
    enum ox_err err = OX_OK;
    for (size_t i = 0; err == OX_OK && i < e->batch->count; i++) {
        e->place = e->batch->items[i].place;
        e->physical = e->batch->items[i].physical;
        err = edit_drop(e);
    }
    return err;
}

void schema_drop_batch(struct ox_storage *st, struct ox_op *op, const char *log, const struct ox_copies *batch)
{
    edit_start(st, log, &(struct edit){.op = op, .apply = edit_drop_batch, .recorded = true, .batch = batch});
}

static enum ox_err edit_unguard(struct edit *e)
{
    for (size_t i = 0; i < e->txn.locator.count; i++)
        e->txn.locator.items[i].ledger = e->txn.locator.items[i].physical;
    return OX_OK;
}

void schema_unguard(struct ox_storage *st, struct ox_op *op, const char *log)
{
    edit_start(st, log, &(struct edit){.op = op, .apply = edit_unguard});
}
