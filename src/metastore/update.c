// update.c - the loop of read, change and compare-and-set.
#include "metastore/update.h"

#include "metastore/settle.h"

static void update_read(struct ox_meta_update *u);

static void update_finish(struct ox_meta_update *u, enum ox_err err)
{
    ox_free_ptr(&u->path);
    ox_op_finish(&u->op, err);
}

static void update_written(struct ox_meta_update *u, enum ox_err err)
{
    // NOT_FOUND means that another writer deleted the node since it was read.
    bool conflict = err == OX_E_BAD_VERSION || err == OX_E_NOT_FOUND;
    u->written = err == OX_OK;
    if (conflict && ++u->attempts != u->attempts_max)
        update_read(u);
    else
        update_finish(u, conflict ? OX_E_BAD_VERSION : err);
}

static void update_put_done(struct ox_op *op)
{
    struct ox_meta_update *u = CONTAINER_OF(op, struct ox_meta_update, put.op);
    if (op->err == OX_OK)
        u->stat = u->put.stat;
    update_written(u, op->err);
}

static void update_delete_done(struct ox_op *op)
{
    update_written(CONTAINER_OF(op, struct ox_meta_update, del.op), op->err);
}

enum ox_err ox_meta_update_put(struct ox_meta_update *u, struct ox_buf give_value)
{
    OX_ASSERT(!ox_op_pending(&u->put.op));
    u->put = (struct ox_meta_put){0};
    ox_op_init(&u->put.op, u->meta->loop, update_put_done, "metastore.update.put");
    ox_meta_put_settled(u->meta, &u->put, u->path, give_value, u->stat.version, u->flags);
    ox_buf_unref(&give_value);
    return OX_OK;
}

enum ox_err ox_meta_update_delete(struct ox_meta_update *u)
{
    OX_ASSERT(u->exists && !ox_op_pending(&u->del.op));
    ox_op_init(&u->del.op, u->meta->loop, update_delete_done, "metastore.update.delete");
    ox_meta_del_settled(u->meta, &u->del, u->path, u->stat.version);
    return OX_OK;
}

static void update_got(struct ox_op *op)
{
    struct ox_meta_update *u = CONTAINER_OF(op, struct ox_meta_update, get.op);
    if (op->err != OX_OK && op->err != OX_E_NOT_FOUND) {
        update_finish(u, op->err);
        return;
    }
    u->exists = op->err == OX_OK;
    u->value = u->exists ? u->get.value : ox_buf_empty();
    u->stat = u->exists ? u->get.stat : (struct ox_meta_stat){.version = OX_META_ABSENT};
    enum ox_err err = u->change(u);
    ox_buf_unref(&u->value);
    // The three operations share their memory, so this tells whether the change started a write.
    if (ox_op_pending(op))
        OX_ASSERT(err == OX_OK);
    else
        update_finish(u, err);
}

static void update_read(struct ox_meta_update *u)
{
    ox_op_init(&u->get.op, u->meta->loop, update_got, "metastore.update.read");
    ox_meta_get(u->meta, &u->get, u->path);
}

void ox_meta_update(struct ox_meta *meta, struct ox_meta_update *u, const char *path, ox_meta_change_fn change)
{
    ox_op_begin(&u->op);
    u->meta = meta;
    u->path = ox_strdup(path);
    u->change = change;
    u->attempts = 0;
    u->written = false;
    update_read(u);
}
