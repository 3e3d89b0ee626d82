// prefetch.c - pipelined reads of sibling nodes, kept by path until the scan reaches them.
#include "mledger/nodes/prefetch.h"

#include "base/mem.h"

// Either `get` or `list` is used.
struct answer {
    struct ox_map_node by_path;
    struct ml_prefetch *prefetch;
    char *path;
    struct ox_meta_get get;
    struct ox_meta_children list;
};

static struct answer *answer_find(const struct ox_map *map, const char *path)
{
    return CONTAINER_OR_NULL(ox_map_find_str(map, path), struct answer, by_path);
}

// NULL if the node was requested already.
static struct answer *answer_new(struct ml_prefetch *p, struct ox_map *map, const char *parent, const char *name)
{
    char *path = ox_asprintf("%s/%s", parent, name);
    if (answer_find(map, path)) {
        ox_free(path);
        return NULL;
    }
    struct answer *a = ox_malloc(sizeof *a);
    a->prefetch = p;
    a->path = path;
    ox_map_put_str(map, &a->by_path, path);
    p->pending++;
    return a;
}

static void answer_free(struct ox_map *map, struct answer *a)
{
    ox_map_remove(map, &a->by_path);
    ox_free(a->path);
    ox_free(a);
}

static void prefetch_settle(struct ml_prefetch *p)
{
    if (--p->pending == 0)
        ox_op_finish(&p->op, OX_OK);
}

static void prefetch_got(struct ox_op *op)
{
    prefetch_settle(CONTAINER_OF(op, struct answer, get.op)->prefetch);
}

static void prefetch_value(struct ml_prefetch *p, const char *parent, const char *name)
{
    struct answer *a = answer_new(p, &p->values, parent, name);
    if (!a)
        return;
    ox_op_init(&a->get.op, p->op.loop, prefetch_got, "mledger.prefetch.get");
    ox_meta_get(p->meta, &a->get, a->path);
}

static void prefetch_listed(struct ox_op *op)
{
    struct answer *a = CONTAINER_OF(op, struct answer, list.op);
    struct ml_prefetch *p = a->prefetch;
    size_t count = op->err == OX_OK ? OX_MIN(a->list.count, p->children_left) : 0;
    p->children_left -= count;
    for (size_t i = 0; i < count; i++)
        prefetch_value(p, a->path, a->list.names[i]);
    prefetch_settle(p);
}

void ml_prefetch_start(struct ml_prefetch *p, const char *parent, char *const *names, size_t count, bool children)
{
    ox_op_begin(&p->op);
    p->pending = 1;
    p->children_left = ML_PREFETCH_CHILDREN;
    for (size_t i = 0; i < count && i < ML_PREFETCH_SIBLINGS; i++) {
        prefetch_value(p, parent, names[i]);
        struct answer *a = children ? answer_new(p, &p->lists, parent, names[i]) : NULL;
        if (!a)
            continue;
        ox_op_init(&a->list.op, p->op.loop, prefetch_listed, "mledger.prefetch.list");
        ox_meta_children(p->meta, &a->list, a->path);
    }
    prefetch_settle(p);
}

bool ml_prefetch_has(const struct ml_prefetch *p, const char *path)
{
    return answer_find(&p->values, path) != NULL;
}

void ml_prefetch_get(struct ml_prefetch *p, struct ox_meta_get *get, const char *path)
{
    struct answer *a = answer_find(&p->values, path);
    if (!a) {
        ox_meta_get(p->meta, get, path);
        return;
    }
    get->value = a->get.value;
    get->stat = a->get.stat;
    ox_op_complete(&get->op, a->get.op.err);
    answer_free(&p->values, a);
}

void ml_prefetch_children(struct ml_prefetch *p, struct ox_meta_children *list, const char *path)
{
    struct answer *a = answer_find(&p->lists, path);
    if (!a) {
        ox_meta_children(p->meta, list, path);
        return;
    }
    list->names = a->list.names;
    list->count = a->list.count;
    ox_op_complete(&list->op, a->list.op.err);
    answer_free(&p->lists, a);
}

void ml_prefetch_clear(struct ml_prefetch *p)
{
    OX_MAP_EACH_OF(&p->values, struct answer, by_path, a) {
        if (a->get.op.err == OX_OK)
            ox_buf_unref(&a->get.value);
        answer_free(&p->values, a);
    }
    OX_MAP_EACH_OF(&p->lists, struct answer, by_path, a) {
        if (a->list.op.err == OX_OK)
            ox_meta_names_free(a->list.names, a->list.count);
        answer_free(&p->lists, a);
    }
}
