// node_walk.c - a breadth-first walk with a bounded number of reads in flight.
#include "broker/catalog/node_walk.h"

#include <string.h>

#include "base/mem.h"

#define WALK_READS_MAX 128u // in flight
#define DOMAIN_DEPTH 3      // tenant, namespace, domain

struct visit {
    struct node_walk *walk;
    struct ox_link link;
    char *path;
    unsigned depth;
    bool is_leaf;
    union {
        struct ox_meta_children children;
        struct ox_meta_get get;
    };
};

static void walk_advance(struct node_walk *w);

static void walk_add(struct node_walk *w, char *give_path, unsigned depth, bool is_leaf)
{
    struct visit *v = ox_malloc(sizeof *v);
    v->walk = w;
    v->path = give_path;
    v->depth = depth;
    v->is_leaf = is_leaf;
    ox_list_push_back(&w->queue, &v->link);
}

static void visit_free(struct visit *v)
{
    ox_free(v->path);
    ox_free(v);
}

static void visit_end(struct visit *v, enum ox_err err)
{
    struct node_walk *w = v->walk;
    if (err && err != OX_E_NOT_FOUND)
        w->err = err;
    w->reads--;
    visit_free(v);
    walk_advance(w);
}

static void visit_got(struct ox_op *op)
{
    struct visit *v = CONTAINER_OF(op, struct visit, get.op);
    if (!op->err) {
        v->walk->found(v->walk, v->path, &v->get);
        ox_buf_unref(&v->get.value);
    }
    visit_end(v, op->err);
}

static bool visit_has_leaves(const struct visit *v)
{
    if (v->walk->depth != NODE_WALK_TOPICS)
        return v->depth + 1 == v->walk->depth;
    const char *last = strrchr(v->path, '/') + 1;
    return v->depth >= DOMAIN_DEPTH && (strcmp(last, "persistent") == 0 || strcmp(last, "non-persistent") == 0);
}

static void visit_listed(struct ox_op *op)
{
    struct visit *v = CONTAINER_OF(op, struct visit, children.op);
    bool has_leaves = visit_has_leaves(v);
    for (size_t i = 0; !op->err && i < v->children.count && (has_leaves || v->depth <= DOMAIN_DEPTH); i++)
        walk_add(v->walk, ox_asprintf("%s/%s", v->path, v->children.names[i]), v->depth + 1, has_leaves);
    if (!op->err)
        ox_meta_names_free(v->children.names, v->children.count);
    visit_end(v, op->err);
}

static void visit_start(struct visit *v)
{
    struct ox_meta *meta = v->walk->meta;
    v->walk->reads++;
    if (v->is_leaf) {
        ox_op_init(&v->get.op, v->walk->op.loop, visit_got, "walk.get");
        ox_meta_get(meta, &v->get, v->path);
    } else {
        ox_op_init(&v->children.op, v->walk->op.loop, visit_listed, "walk.list");
        ox_meta_children(meta, &v->children, v->path);
    }
}

static void walk_advance(struct node_walk *w)
{
    while (w->reads < WALK_READS_MAX && !ox_list_empty(&w->queue)) {
        struct visit *v = CONTAINER_OF(ox_list_pop_front(&w->queue), struct visit, link);
        (w->err ? visit_free : visit_start)(v);
    }
    if (w->reads == 0)
        ox_op_finish(&w->op, w->err);
}

void node_walk_start(struct ox_meta *meta, struct node_walk *w, const char *root, unsigned depth)
{
    ox_op_begin(&w->op);
    w->meta = meta;
    w->depth = depth;
    w->reads = 0;
    w->err = OX_OK;
    ox_list_init(&w->queue);
    walk_add(w, ox_strdup(root), 0, false);
    walk_advance(w);
}
