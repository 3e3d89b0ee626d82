// unfinished.c - lists and dismisses unfinished changes.
#include "admin/stats/unfinished.h"

#include "admin/rest/op.h"
#include "broker/catalog/intent.h"

static void unfinished_listed(struct admin_request *r, struct ox_op *op)
{
    if (op->err)
        admin_error(r, op->err, "the list of unfinished changes", NULL);
    else
        admin_json(r, HTTP_OK, CONTAINER_OF(op, struct ox_unfinished_list, op)->changes);
}

void admin_unfinished_show(struct admin_request *r)
{
    ox_unfinished_list(r->admin->shard, ADMIN_OP_NEW(r, struct ox_unfinished_list, unfinished_listed, "admin.unfinished"));
}

static void unfinished_dismissed(struct admin_request *r, struct ox_op *op)
{
    const char *id = r->segments[r->count - 1];
    if (op->err == OX_E_NOT_FOUND)
        admin_fail(r, HTTP_NOT_FOUND, "no unfinished change has the id %s; `oxbowctl status` lists them", id);
    else
        admin_done(r, op->err, id, NULL);
}

void admin_unfinished_dismiss(struct admin_request *r)
{
    struct ox_op *op = admin_op_new(r, sizeof *op, 0, unfinished_dismissed, "admin.unfinished.dismiss");
    ox_unfinished_dismiss(r->admin->shard, op, r->segments[r->count - 1]);
}
