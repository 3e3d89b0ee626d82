// settle.c - repeats a write whose outcome is unknown, and reads its nodes if the repetition is rejected.
#include "metastore/settle.h"

#include "base/mem.h"

#define SETTLE_SENDS_MAX 5u

struct settle {
    struct ox_meta *meta;
    struct ox_op *op;                 // the caller's
    struct ox_meta_put *user_put;     // the same, if it is a put
    struct ox_meta_multi *user_multi; // the same, if it is a multi
    char *path;                       // of a put or a delete
    struct ox_meta_step single;       // of a put or a delete
    struct ox_meta_multi multi;       // holds the steps of every kind of write
    struct ox_meta_put put;
    struct ox_meta_get get;
    unsigned sends;
    enum ox_err rejection; // of the repetition
    size_t at;             // the step being compared
};

static void settle_send(struct settle *s);
static void settle_compare(struct settle *s);

static void settle_finish(struct settle *s, enum ox_err err)
{
    if (s->user_put && err == OX_OK) {
        s->user_put->stat = s->put.op.err == OX_OK ? s->put.stat : s->get.stat;
        s->user_put->path = s->put.path;
    }
    if (s->user_multi)
        s->user_multi->failed = s->multi.failed;
    ox_op_finish(s->op, err);
    ox_buf_unref(&s->single.value);
    ox_free(s->path);
    ox_free(s);
}

static bool settle_step_applied(const struct settle *s, const struct ox_meta_step *step)
{
    const struct ox_meta_get *found = &s->get;
    if (step->kind != OX_META_PUT)
        return step->kind == OX_META_CHECK || found->op.err == OX_E_NOT_FOUND;
    int64_t version = step->import ? step->import->version : step->expected + 1;
    return found->op.err == OX_OK && ox_buf_equal(found->value, step->value) &&
           (step->expected == OX_META_ANY || found->stat.version == version) &&
           (!(step->flags & OX_META_EPHEMERAL) || found->stat.ephemeral_session == s->meta->session_id);
}

static void settle_read(struct ox_op *op)
{
    struct settle *s = CONTAINER_OF(op, struct settle, get.op);
    struct ox_meta_step *step = &s->multi.steps[s->at++];
    bool applied = settle_step_applied(s, step);
    step->ret_version = s->get.stat.version;
    ox_buf_unref(&s->get.value);
    if (op->err != OX_OK && op->err != OX_E_NOT_FOUND)
        settle_finish(s, OX_E_UNKNOWN_OUTCOME);
    else if (!applied)
        settle_finish(s, s->rejection);
    else if (s->at == s->multi.count)
        settle_finish(s, OX_OK);
    else
        settle_compare(s);
}

static void settle_compare(struct settle *s)
{
    ox_op_init(&s->get.op, s->meta->loop, settle_read, "metastore.settle.read");
    ox_meta_get(s->meta, &s->get, s->multi.steps[s->at].path);
}

static void settle_answered(struct settle *s, enum ox_err err)
{
    s->rejection = err;
    if (err == OX_E_UNKNOWN_OUTCOME && s->sends < SETTLE_SENDS_MAX)
        settle_send(s);
    else if (err == OX_OK || s->sends == 1)
        settle_finish(s, err);
    else if (err == OX_E_BAD_VERSION || err == OX_E_NOT_FOUND || err == OX_E_NOT_EMPTY)
        settle_compare(s);
    else
        settle_finish(s, OX_E_UNKNOWN_OUTCOME);
}

static void settle_put_done(struct ox_op *op)
{
    settle_answered(CONTAINER_OF(op, struct settle, put.op), op->err);
}

static void settle_multi_done(struct ox_op *op)
{
    settle_answered(CONTAINER_OF(op, struct settle, multi.op), op->err);
}

static void settle_send(struct settle *s)
{
    s->sends++;
    if (s->user_put) {
        ox_op_init(&s->put.op, s->meta->loop, settle_put_done, "metastore.settle.put");
        ox_meta_put(s->meta, &s->put, s->path, s->single.value, s->single.expected, s->single.flags);
    } else {
        ox_op_init(&s->multi.op, s->meta->loop, settle_multi_done, "metastore.settle.multi");
        ox_meta_multi(s->meta, &s->multi);
    }
}

static struct settle *settle_new(struct ox_meta *meta, struct ox_op *op)
{
    struct settle *s = ox_malloc(sizeof *s);
    ox_op_begin(op);
    s->meta = meta;
    s->op = op;
    return s;
}

static void settle_send_single(struct settle *s, struct ox_meta_step step)
{
    s->single = step;
    s->single.path = s->path = ox_strdup(step.path);
    s->multi = (struct ox_meta_multi){.steps = &s->single, .count = 1};
    settle_send(s);
}

void ox_meta_put_settled(struct ox_meta *meta, struct ox_meta_put *op, const char *path, struct ox_buf value,
                         int64_t expected, int flags)
{
    struct settle *s = settle_new(meta, &op->op);
    struct ox_meta_step step = {.kind = OX_META_PUT, .path = path, .expected = expected, .flags = flags};
    step.value = ox_buf_ref(value);
    s->user_put = op;
    settle_send_single(s, step);
}

void ox_meta_del_settled(struct ox_meta *meta, struct ox_meta_del *op, const char *path, int64_t expected)
{
    ox_meta_del_settled_for(meta, op, path, expected, 0);
}

void ox_meta_del_settled_for(struct ox_meta *meta, struct ox_meta_del *op, const char *path, int64_t expected, int purpose)
{
    struct ox_meta_step step = {.kind = OX_META_DELETE, .path = path, .expected = expected, .flags = purpose};
    settle_send_single(settle_new(meta, &op->op), step);
}

void ox_meta_multi_settled(struct ox_meta *meta, struct ox_meta_multi *op)
{
    struct settle *s = settle_new(meta, &op->op);
    s->user_multi = op;
    s->multi = (struct ox_meta_multi){.steps = op->steps, .count = op->count};
    settle_send(s);
}
