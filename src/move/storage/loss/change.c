// change.c - promotes a copy, drops one, or marks a schema version as lost, and tries again while the metadata is busy.
#include "io/age.h"
#include "move/storage/loss/loss_int.h"

static ox_step change_try(struct ox_seq *s);

static struct loss_change *change_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct loss_change, seq);
}

static const char *change_place(const struct loss_change *c, struct ox_location where)
{
    return ox_router_name(c->st->p.router, where.place);
}

static void change_done(struct ox_seq *s)
{
    struct loss_change *c = change_of(s);
    ox_storage_call_fini(&c->call);
    ox_schema_txn_fini(&c->txn);
}

// An earlier try may have taken effect, so after one the result stays BUSY.
static ox_step change_rechecked(struct ox_seq *s)
{
    return s->err == OX_OK ? OX_GOTO(s, change_try) : OX_FINISH(s, change_of(s)->tries > 0 ? OX_E_BUSY : s->err);
}

static ox_step change_recheck(struct ox_seq *s)
{
    struct loss_change *c = change_of(s);
    if (!c->loses && (c->tries == 0 || c->what == LOSS_CHANGE_PROMOTE))
        return OX_GOTO(s, change_try);
    ox_seq_bind(s, &c->recheck->op, "storage.loss.recheck");
    loss_recheck_start(c->recheck);
    return OX_WAIT(s, change_rechecked);
}

static ox_step change_tried(struct ox_seq *s)
{
    struct loss_change *c = change_of(s);
    bool busy = s->err == OX_E_BUSY || s->err == OX_E_BAD_VERSION || s->err == OX_E_UNKNOWN_OUTCOME;
    if (!busy || ++c->tries == DATA_BUSY_TRIES || c->st->stopping)
        return OX_FINISH(s, busy ? OX_E_BUSY : s->err);
    return OX_SLEEP(s, DATA_BUSY_NS, change_recheck);
}

// ---- schemas

static enum ox_err change_item(const struct loss_change *c, struct ox_locator_item *item)
{
    if (c->what == LOSS_CHANGE_LOSE_SCHEMA) {
        item->lost = true;
        ox_copies_fini(&item->copies);
        return OX_OK;
    }
    if (!ox_copies_remove(&item->copies, change_place(c, c->copy), c->copy.physical))
        return OX_E_NOT_FOUND;
    if (c->what == LOSS_CHANGE_DROP)
        return OX_OK;
    ox_copies_add(&item->copies, change_place(c, c->primary), c->primary.physical, ox_age_stamp_ms(c->st->p.loop));
    ox_free(item->place);
    item->place = ox_strdup(change_place(c, c->copy));
    item->physical = c->copy.physical;
    return OX_OK;
}

static ox_step change_locator(struct ox_seq *s)
{
    struct loss_change *c = change_of(s);
    enum ox_err err = s->err != OX_OK ? s->err : OX_E_NOT_FOUND;
    for (size_t i = 0; i < c->txn.locator.count; i++) {
        struct ox_locator_item *item = &c->txn.locator.items[i];
        struct ox_location where = ox_schema_locate(&c->store, item);
        if (where.place == c->primary.place && where.physical == c->primary.physical)
            err = change_item(c, item);
    }
    if (err != OX_OK)
        return OX_FINISH(s, err);
    ox_seq_bind(s, &c->step, "storage.loss.commit");
    ox_schema_txn_commit(&c->txn, &c->step);
    return OX_WAIT(s, change_tried);
}

// ---- logs

static ox_step change_try(struct ox_seq *s)
{
    struct loss_change *c = change_of(s);
    if (c->kind == OX_ML_KIND_SCHEMA) {
        ox_seq_bind(s, &c->step, "storage.loss.locator");
        ox_schema_txn_begin(&c->store, &c->txn, &c->step, storage_schema_id(c->log));
        return OX_WAIT(s, change_locator);
    }
    ox_seq_bind(s, &c->call.op, "storage.loss.ask");
    if (c->what == LOSS_CHANGE_DROP)
        storage_ask_drop(c->st, &c->call, c->log, c->kind, c->copy, NULL);
    else
        storage_ask_promote(c->st, &c->call, c->log, c->kind, c->primary, c->copy, c->digest, NULL);
    return OX_WAIT(s, change_tried);
}

void loss_change_start(struct loss_change *c)
{
    c->store = storage_schema_store(c->st->factory);
    ox_seq_start_op(&c->seq, c->st->p.loop, &c->op, "storage.loss.change", change_recheck, change_done);
}
