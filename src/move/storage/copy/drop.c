// drop.c - deletes a copy after a compare-and-set that proves that no broker has made it primary.
#include "move/storage/copy/schemas.h"

struct drop {
    struct ox_storage_call call;
    struct ox_op *op;
};

static void drop_answered(struct ox_op *op)
{
    struct drop *d = CONTAINER_OF(op, struct drop, call.op);
    const char *left = ox_json_text(d->call.answer, "left");
    ox_op_finish(d->op, op->err == OX_OK ? ox_storage_peer_error(left) : op->err);
    ox_storage_call_fini(&d->call);
    ox_free(d);
}

void data_drop(struct ox_storage *st, struct ox_op *op, const char *log, enum ox_ml_kind kind, struct ox_location where,
               const char *copy_of)
{
    if (storage_schema_id(log)) {
        schema_drop(st, op, log, where, !copy_of);
        return;
    }
    struct drop *d = ox_malloc(sizeof *d);
    d->op = op;
    ox_op_begin(op);
    ox_op_init(&d->call.op, st->p.loop, drop_answered, "storage.drop");
    storage_ask_drop(st, &d->call, log, kind, where, copy_of);
}
