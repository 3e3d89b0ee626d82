// requests.c - an operator's requests to the brokers and to the metadata store.
#include <string.h>

#include "rig.h"

struct ox_op *rig_op(struct rig_broker *via, struct ox_op *op)
{
    OX_ASSERT(rig_serving(via));
    ox_op_init(op, ox_sim_loop(via->node), ox_sim_done, "rig.request");
    return op;
}

enum ox_err rig_wait(struct rig *r, struct ox_op *op)
{
    RIG_UNTIL(r, !ox_op_pending(op))
    {
    }
    return ox_op_pending(op) ? OX_E_TIMEOUT : op->err;
}

void rig_transfer(struct rig_broker *via, struct ox_ownership_request *q, struct ox_bundle range, const char *to)
{
    rig_op(via, &q->op);
    ox_ownership_transfer(via->process->oxbowd.ownership, q, RIG_NS, range, to, "Admin");
}

void rig_split(struct rig_broker *via, struct ox_ownership_request *q, struct ox_bundle range, uint32_t boundary)
{
    rig_op(via, &q->op);
    ox_ownership_split(via->process->oxbowd.ownership, q, RIG_NS, range, &boundary, 1, "Admin");
}

void rig_drain(struct rig_broker *via, struct ox_ownership_request *q, const char *broker, bool draining)
{
    rig_op(via, &q->op);
    ox_ownership_drain(via->process->oxbowd.ownership, q, broker, draining);
}

void rig_put(struct rig *r, const char *path, const char *value)
{
    struct ox_meta_step step = {.kind = value ? OX_META_PUT : OX_META_DELETE, .path = path, .expected = OX_META_ANY};
    struct ox_meta_multi multi = {.steps = &step, .count = 1};
    if (value)
        step.value = ox_buf_static(value, strlen(value));
    ox_op_init(&multi.op, r->meta->loop, ox_sim_done, "rig.put");
    ox_meta_multi(r->meta, &multi);
    if (ox_sim_wait(r->sim, &multi.op) != OX_OK)
        rig_violation(r, "cannot write %s", path);
}

json_t *rig_get(struct rig *r, const char *path)
{
    struct ox_meta_get get = {0};
    ox_op_init(&get.op, r->meta->loop, ox_sim_done, "rig.get");
    ox_meta_get(r->meta, &get, path);
    ox_sim_wait(r->sim, &get.op);
    json_t *json = ox_json_parse(get.value);
    ox_buf_unref(&get.value);
    return json;
}
