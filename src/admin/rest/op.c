// op.c - allocates an operation together with the request that waits for it.
#include "admin/rest/op.h"

struct admin_op {
    struct admin_request *request;
    admin_op_fn done;
    max_align_t typed[];
};

static void op_done(struct ox_op *op)
{
    struct admin_op *a = CONTAINER_OF(op, struct admin_op, typed);
    a->done(a->request, op);
    ox_free(a);
}

void *admin_op_new(struct admin_request *r, size_t size, size_t op_offset, admin_op_fn done, const char *name)
{
    OX_ASSERT(op_offset == 0);
    struct admin_op *a = ox_malloc(sizeof *a + size);
    void *op = a->typed;
    a->request = r;
    a->done = done;
    ox_op_init(op, r->admin->shard->loop, op_done, name);
    return op;
}

void admin_partitions_get(struct admin_request *r, const struct ox_topic_name *name, admin_op_fn done)
{
    struct ox_partitions_get *get = ADMIN_OP_NEW(r, struct ox_partitions_get, done, "partitions.get");
    ox_partitions_get(r->admin->shard, get, name);
}

uint32_t admin_partitions_count(const struct ox_op *op)
{
    return op->err ? 0 : CONTAINER_OF(op, struct ox_partitions_get, op)->partitions;
}
