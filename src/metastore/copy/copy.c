// copy.c - two passes over the source tree, many nodes at a time: the first writes, the second compares.
#include "metastore/copy/copy.h"

#include <string.h>

#include "io/seq.h"
#include "metastore/settle.h"

#define VISITS_MAX 64

struct run {
    struct ox_meta_copy *copy;
    bool verifying;
    struct ox_str stack; // the paths that wait for a visit, each after a zero byte
    size_t visits;
    enum ox_err err;
};

struct visit {
    struct run *run;
    char *path;
    struct ox_seq seq;
    struct ox_meta_get original, copied;
    struct ox_meta_children children, copied_children;
    struct ox_meta_put put;
};

static void run_continue(struct run *run);

static void run_push(struct run *run, const char *parent, const char *name)
{
    ox_str_add(&run->stack, "", 1);
    ox_str_addf(&run->stack, "%s/%s", parent, name);
}

static char *run_pop(struct run *run)
{
    const char *separator = memrchr(run->stack.data, 0, run->stack.len);
    char *path = ox_strdup(separator + 1);
    ox_str_truncate(&run->stack, (size_t)(separator - run->stack.data));
    return path;
}

static struct visit *visit_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct visit, seq);
}

static ox_step visit_descend(struct ox_seq *s)
{
    struct visit *v = visit_of(s);
    for (size_t i = 0; i < v->children.count; i++)
        run_push(v->run, v->path[1] ? v->path : "", v->children.names[i]);
    return OX_FINISH(s, s->err);
}

// Both lists are sorted. A child that is missing from the target fails its own visit.
static bool visit_has_extra_child(const struct visit *v)
{
    size_t matched = 0;
    for (size_t i = 0; i < v->children.count && matched < v->copied_children.count; i++)
        matched += strcmp(v->children.names[i], v->copied_children.names[matched]) == 0;
    return matched < v->copied_children.count;
}

static ox_step visit_compare(struct ox_seq *s)
{
    struct visit *v = visit_of(s);
    if (!ox_buf_equal(v->original.value, v->copied.value) || visit_has_extra_child(v))
        return OX_FINISH(s, OX_E_CONFLICT);
    v->run->copy->nodes++;
    v->run->copy->bytes += v->original.value.len;
    return OX_GOTO(s, visit_descend);
}

static ox_step visit_list_target(struct ox_seq *s)
{
    struct visit *v = visit_of(s);
    ox_seq_bind(s, &v->copied_children.op, "copy.list_target");
    ox_meta_children(v->run->copy->target, &v->copied_children, v->path);
    return OX_THEN(s, visit_compare);
}

static ox_step visit_target(struct ox_seq *s)
{
    struct visit *v = visit_of(s);
    if (s->err != OX_OK || !v->path[1])
        return OX_GOTO(s, visit_descend);
    if (v->run->verifying) {
        ox_seq_bind(s, &v->copied.op, "copy.read_target");
        ox_meta_get(v->run->copy->target, &v->copied, v->path);
        return OX_THEN(s, visit_list_target);
    }
    ox_seq_bind(s, &v->put.op, "copy.write");
    ox_meta_put_settled(v->run->copy->target, &v->put, v->path, v->original.value, OX_META_ANY, 0);
    return OX_WAIT(s, visit_descend);
}

static ox_step visit_list(struct ox_seq *s)
{
    struct visit *v = visit_of(s);
    if (s->err != OX_OK || v->original.stat.ephemeral_session)
        return OX_FINISH(s, s->err);
    const struct ox_meta_copy *copy = v->run->copy;
    enum ox_err err = copy->select && v->path[1] ? copy->select(copy->ctx, v->path, &v->original.value) : OX_OK;
    if (err != OX_OK)
        return OX_FINISH(s, err);
    ox_seq_bind(s, &v->children.op, "copy.list");
    ox_meta_children(v->run->copy->source, &v->children, v->path);
    return OX_WAIT(s, visit_target);
}

static ox_step visit_read(struct ox_seq *s)
{
    struct visit *v = visit_of(s);
    ox_seq_bind(s, &v->original.op, "copy.read");
    ox_meta_get(v->run->copy->source, &v->original, v->path);
    return OX_WAIT(s, visit_list);
}

static void visit_done(struct ox_seq *s, enum ox_err err)
{
    struct visit *v = visit_of(s);
    struct run *run = v->run;
    bool left_out = err == OX_E_NOT_FOUND && run->copy->select;
    if (err != OX_OK && !left_out && run->err == OX_OK) {
        run->err = err;
        ox_str_addf(run->copy->why, "cannot %s %s (%zu bytes): %s", run->verifying ? "verify" : "copy", v->path,
                    (size_t)v->original.value.len,
                    err == OX_E_CONFLICT ? "the target has another value or more children" : ox_err_text(err));
    }
    ox_buf_unref(&v->original.value);
    ox_buf_unref(&v->copied.value);
    ox_meta_names_free(v->children.names, v->children.count);
    ox_meta_names_free(v->copied_children.names, v->copied_children.count);
    ox_free(v->path);
    ox_free(v);
    run->visits--;
    run_continue(run);
}

static void run_continue(struct run *run)
{
    if (!run->visits && !run->stack.len && !run->verifying && !run->copy->select) {
        run->verifying = true;
        run_push(run, "", "");
    }
    for (; run->err == OX_OK && run->stack.len && run->visits < VISITS_MAX; run->visits++) {
        struct visit *v = ox_malloc(sizeof *v);
        *v = (struct visit){.run = run, .path = run_pop(run)};
        ox_seq_start(&v->seq, run->copy->op.loop, "metastore.copy", visit_read, visit_done);
    }
    if (run->visits)
        return;
    ox_op_finish(&run->copy->op, run->err);
    ox_str_fini(&run->stack);
    ox_free(run);
}

void ox_meta_copy(struct ox_meta_copy *copy)
{
    struct run *run = ox_malloc(sizeof *run);
    run->copy = copy;
    copy->nodes = copy->bytes = 0;
    ox_op_begin(&copy->op);
    run_push(run, "", "");
    run_continue(run);
}
