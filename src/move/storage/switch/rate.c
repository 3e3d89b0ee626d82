// rate.c - the operator's limits on copying. The header of the present switch stores them, and before the first switch
// a node of their own does.
#include "move/storage/switch/control_int.h"

#define RATE_NOT_STORED "the throttle was not stored"

struct rate_call {
    struct ox_storage *st;
    struct ox_storage_call *call;
    struct storage_throttle limits;
    struct ox_meta_put put;
};

void storage_throttle_take(struct ox_storage *st, struct storage_throttle t)
{
    if (t.bytes_per_s >= 0)
        st->bytes_per_s = (uint64_t)t.bytes_per_s;
    if (t.ops_per_s >= 0)
        st->ops_per_s = (uint64_t)t.ops_per_s;
    if (st->moving)
        data_throttle_apply(st->moving);
}

void storage_throttle_load(struct ox_storage *st, struct ox_buf *take_value)
{
    struct storage_throttle t;
    if (storage_throttle_read(*take_value, &t) == OX_OK)
        storage_throttle_take(st, t);
    ox_buf_unref(take_value);
}

// Without a switch, this finishes at once.
static void rate_note_in_header(struct rate_call *r)
{
    storage_throttle_take(r->st, r->limits);
    json_t *answer = json_pack("{s:I, s:I}", "bytesPerSecond", (json_int_t)r->limits.bytes_per_s, "opsPerSecond",
                               (json_int_t)r->limits.ops_per_s);
    storage_header_answer(r->st, r->call, answer, RATE_NOT_STORED, "; try again");
    ox_free(r);
}

static void rate_written(struct ox_op *op)
{
    struct rate_call *r = CONTAINER_OF(op, struct rate_call, put.op);
    if (op->err != OX_OK) {
        storage_call_fail(r->st, r->call, op->err, RATE_NOT_STORED ": %s; try again", ox_err_text(op->err));
        ox_free(r);
        return;
    }
    rate_note_in_header(r); // the first switch may have been made meanwhile
}

void ox_storage_throttle(struct ox_storage *st, struct ox_storage_call *c, int64_t bytes_per_s, int64_t ops_per_s)
{
    if (!storage_call_begin(st, c))
        return;
    (void)data_get(st); // it shows the limit as a metric
    storage_throttle_take(st, (struct storage_throttle){bytes_per_s, ops_per_s});
    struct rate_call *r = ox_malloc(sizeof *r);
    *r = (struct rate_call){.st = st, .call = c, .limits = {(int64_t)st->bytes_per_s, (int64_t)st->ops_per_s}};
    if (st->directive.switch_id) {
        rate_note_in_header(r);
        return;
    }
    OX_CLEANUP(ox_free_ptr)
    char *path = storage_path(st, "throttle");
    struct ox_buf value = storage_throttle_text(r->limits);
    ox_op_init(&r->put.op, st->p.loop, rate_written, "storage.throttle.put");
    ox_meta_put(st->p.meta, &r->put, path, value, OX_META_ANY, 0);
    ox_buf_unref(&value);
}
