// recovery.c - the calls that act on the doubt about the tables, and that install the rows. oxbow_execute does the work.
#include "metastore/postgres/postgres_int.h"

static void recovery_deliver(struct ox_meta_request *request)
{
    struct ox_pg_recovery *recovery = CONTAINER_OF(request->op, struct ox_pg_recovery, op);
    recovery->doubt = request->err == OX_OK ? (enum ox_pg_doubt)request->stat.version : OX_PG_LOST;
    recovery->upgraded = request->stat.created_ms != 0;
}

static void recovery_submit(struct ox_meta *meta, struct ox_op *op, const char *action,
                            void (*deliver)(struct ox_meta_request *))
{
    struct ox_meta_store *store = CONTAINER_OF(meta, struct ox_meta_store, base);
    OX_ASSERT(!store->behind);
    if (meta->stale) {
        ox_op_complete(op, OX_E_DISCONNECTED);
        return;
    }
    struct ox_meta_request *request = ox_malloc(sizeof *request);
    *request = (struct ox_meta_request){.kind = OX_META_REQ_GET, .op = op, .deliver = deliver, .path = ox_strdup(action)};
    ox_op_begin(op);
    store->submit(store, request);
}

void ox_meta_pg_recover(struct ox_meta *meta, struct ox_pg_recovery *recovery)
{
    static const char *const actions[] = {[OX_PG_INSPECT] = "inspect", [OX_PG_TRUST] = "trust", [OX_PG_EXCLUDE] = "exclude"};
    OX_ASSERT(recovery->action < OX_COUNT(actions));
    recovery_submit(meta, &recovery->op, actions[recovery->action], recovery_deliver);
}

void ox_meta_pg_install_rows(struct ox_meta *meta, struct ox_op *op)
{
    recovery_submit(meta, op, PG_INSTALL, NULL);
}
