// references.c - gives the same answers for schemas that mledger gives for logs.
#include "move/storage/core/references.h"

#include <string.h>

#include "mledger/compacted.h"

const char *storage_schema_id(const char *log)
{
    return strncmp(log, OX_SCHEMAS_ROOT "/", sizeof OX_SCHEMAS_ROOT) == 0 ? log + sizeof OX_SCHEMAS_ROOT : NULL;
}

struct ox_schema_store storage_schema_store(const struct ox_ml_factory *f)
{
    return (struct ox_schema_store){.loop = f->loop,
                                    .log = f->log,
                                    .meta = f->meta,
                                    .router = f->router,
                                    .stamps = &f->settings.stamps,
                                    .guards = &f->settings.guarded_records,
                                    .pulsar_place = &f->pulsar_place};
}

void storage_owner(const struct ox_ml_factory *f, const char *log, struct ox_kv *ret)
{
    if (storage_schema_id(log))
        ox_schema_owner(storage_schema_id(log), NULL, ret);
    else
        ox_ml_owner(f, log, NULL, ret);
}

void storage_ledger_owner(const struct ox_ml_factory *f, const char *log, enum ox_ml_kind kind, const char *cursor,
                          struct ox_kv *ret)
{
    if (kind == OX_ML_KIND_COMPACTED)
        ox_ml_compacted_reader(f, log, ret);
    else if (kind == OX_ML_KIND_CURSOR)
        ox_ml_owner(f, log, cursor, ret);
    else
        storage_owner(f, log, ret);
}

char *storage_owner_dup(const struct ox_kv *custom)
{
    const char *log = ox_kv_find(custom, "pulsar/managed-ledger"), *schema = ox_kv_find(custom, OX_SCHEMA_ID_KEY);
    if (schema)
        return ox_asprintf(OX_SCHEMAS_ROOT "/%s", schema);
    return log ? ox_strdup(log) : NULL;
}

static void named_locator_read(struct ox_op *op)
{
    struct ox_ml_named *n = CONTAINER_OF(op, struct ox_ml_named, get.op);
    const struct ox_router *router = n->factory->router;
    struct ox_locator locator = {0};
    n->named = ox_locator_decode(&locator, n->get.value) != OX_OK ||
               ox_locator_references(&locator, ox_router_name(router, 0), ox_router_name(router, n->where.place),
                                     n->where.physical);
    ox_locator_fini(&locator);
    ox_buf_unref(&n->get.value);
    ox_op_finish(&n->op, op->err == OX_E_NOT_FOUND ? OX_OK : op->err);
}

void storage_named(struct ox_ml_factory *f, struct ox_ml_named *n)
{
    if (!storage_schema_id(n->log)) {
        ox_ml_named(f, n);
        return;
    }
    ox_op_begin(&n->op);
    n->factory = f;
    ox_op_init(&n->get.op, f->loop, named_locator_read, "storage.named");
    ox_meta_get(f->meta, &n->get, n->log);
}

struct pending {
    struct ox_ml_deletes_count *result, logs;
    struct ox_meta_children schemas;
    struct ox_meta *meta;
};

static void pending_schemas_listed(struct ox_op *op)
{
    struct pending *p = CONTAINER_OF(op, struct pending, schemas.op);
    p->result->count = p->logs.count + p->schemas.count;
    ox_op_finish(&p->result->op, op->err == OX_OK || op->err == OX_E_NOT_FOUND ? p->logs.op.err : op->err);
    ox_meta_names_free(p->schemas.names, p->schemas.count);
    ox_free(p);
}

static void pending_logs_counted(struct ox_op *op)
{
    struct pending *p = CONTAINER_OF(op, struct pending, logs.op);
    char *path = ox_schema_intents_path(p->logs.place);
    ox_op_init(&p->schemas.op, op->loop, pending_schemas_listed, "storage.pending.schemas");
    ox_meta_children(p->meta, &p->schemas, path);
    ox_free(path);
}

void storage_deletes_count(struct ox_ml_factory *f, struct ox_ml_deletes_count *c)
{
    struct pending *p = ox_malloc(sizeof *p);
    *p = (struct pending){.result = c, .logs.place = c->place, .meta = f->meta};
    ox_op_begin(&c->op);
    ox_op_init(&p->logs.op, f->loop, pending_logs_counted, "storage.pending.logs");
    ox_ml_deletes_count(f, &p->logs);
}
