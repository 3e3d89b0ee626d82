// list.c - lists ledgers in the order of their ids, by descending the tree of their nodes.
#include <string.h>

#include "ledger/bookkeeper/ledger_int.h"

#define LIST_FANOUT UINT64_C(10000) // every level below the first has four digits
#define LIST_READS_MAX 256u         // nodes that are read at once

struct list {
    struct ox_seq seq;
    struct bk_cluster *cluster;
    struct ox_ledger_list *op;
    uint64_t from; // all ids below this one are done

    struct ox_str path;  // the node being listed
    uint64_t base, end;  // it holds the ids from base up to, but not including, end
    uint64_t child_span; // the ids below each child; 1: the children are ledgers
    size_t digits;       // in a child's name
    struct ox_meta_children children;

    int64_t ids[LIST_READS_MAX];
    struct bk_gets nodes;
};

static struct list *list_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct list, seq);
}

// Finds the first id below a child. False if the child is something else, or if all of its ids are done.
static bool list_child(const struct list *l, const char *name, uint64_t *ret_first)
{
    int64_t number;
    if (l->child_span == 1 && *name++ != 'L')
        return false;
    if (strlen(name) != l->digits || strspn(name, "0123456789") != l->digits ||
        ox_parse_i64(name, 0, INT32_MAX, &number) != OX_OK)
        return false;
    *ret_first = l->base + (uint64_t)number * l->child_span;
    return *ret_first < l->end && *ret_first + l->child_span > l->from;
}

static ox_step list_from_root(struct ox_seq *s);

// A node that cannot be decoded is listed without custom metadata, so that nobody takes it for their own.
static ox_step list_decode(struct ox_seq *s)
{
    struct list *l = list_of(s);
    enum ox_err err = bk_gets_outcome(&l->nodes);
    if (err != OX_OK)
        return OX_FINISH(s, err);
    l->op->items = ox_realloc(l->op->items, l->op->count + l->nodes.count + 1, sizeof *l->op->items);
    for (size_t i = 0; i < l->nodes.count; i++) {
        if (l->nodes.items[i].op.err != OX_OK)
            continue;
        struct ox_ledger_info *info = &l->op->items[l->op->count++];
        struct ox_bk_metadata m = {0};
        *info = (struct ox_ledger_info){.id = l->ids[i], .last_entry = -1};
        if (ox_bk_metadata_decode(l->nodes.items[i].value, &m) == OX_OK)
            bk_info_fill(info, &m);
        ox_bk_metadata_fini(&m);
    }
    return OX_GOTO(s, list_from_root);
}

static ox_step list_read(struct ox_seq *s)
{
    struct list *l = list_of(s);
    size_t count = 0, wanted = OX_MIN(l->op->max - l->op->count, LIST_READS_MAX);
    uint64_t id = 0;
    for (size_t i = 0; i < l->children.count && count < wanted; i++)
        if (list_child(l, l->children.names[i], &id))
            l->ids[count++] = (int64_t)id;
    l->from = count < wanted ? l->end : id + 1;
    bk_gets_begin(&l->nodes, count);
    for (size_t i = 0; i < count; i++)
        bk_gets_add(s, &l->nodes, l->cluster->meta, bk_ledger_path(l->cluster, l->ids[i]));
    return OX_JOIN(s, list_decode);
}

// A node below the root disappears with its last ledger, and then counts as empty.
static ox_step list_descend(struct ox_seq *s)
{
    struct list *l = list_of(s);
    if (s->err == OX_E_NOT_FOUND && strcmp(l->path.data, l->cluster->root) == 0)
        return OX_FINISH(s, OX_E_PLACE_CHANGED);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    if (l->child_span == 1)
        return OX_GOTO(s, list_read);
    for (size_t i = 0; i < l->children.count; i++) {
        uint64_t first;
        if (!list_child(l, l->children.names[i], &first))
            continue;
        ox_str_addf(&l->path, "/%s", l->children.names[i]);
        l->base = first;
        l->end = OX_MIN(l->end, first + l->child_span);
        l->child_span /= LIST_FANOUT;
        l->digits = 4;
        bk_children(s, l->cluster->meta, &l->children, ox_strdup(l->path.data));
        return OX_WAIT(s, list_descend);
    }
    l->from = l->end;
    return OX_GOTO(s, list_from_root);
}

static ox_step list_from_root(struct ox_seq *s)
{
    struct list *l = list_of(s);
    if (l->op->count == l->op->max || l->from > INT64_MAX)
        return OX_FINISH(s, OX_OK);
    bool short_ids = l->cluster->layout == OX_BK_LAYOUT_HIERARCHICAL && l->from < INT32_MAX;
    l->base = 0;
    l->end = short_ids ? INT32_MAX : (uint64_t)INT64_MAX + 1;
    l->child_span = LIST_FANOUT * LIST_FANOUT * (short_ids ? 1 : LIST_FANOUT * LIST_FANOUT);
    l->digits = short_ids ? 2 : 3;
    ox_str_fini(&l->path);
    ox_str_adds(&l->path, l->cluster->root);
    bk_children(s, l->cluster->meta, &l->children, ox_strdup(l->path.data));
    return OX_WAIT(s, list_descend);
}

static void list_done(struct ox_seq *s, enum ox_err err)
{
    struct list *l = list_of(s);
    err = bk_meta_error(l->cluster, err);
    if (err != OX_OK)
        ox_ledger_list_fini(l->op);
    ox_op_finish(&l->op->op, err);
    ox_meta_children_fini(&l->children);
    bk_gets_fini(&l->nodes);
    ox_str_fini(&l->path);
    bk_call_ended(l->cluster);
    ox_free(l);
}

void bk_list(struct ox_place *p, struct ox_ledger_list *op)
{
    struct list *l = ox_malloc(sizeof *l);
    l->cluster = bk_cluster_of(p);
    l->op = op;
    l->from = op->after < 0 ? 0 : (uint64_t)op->after + 1;
    p->busy++;
    ox_seq_start(&l->seq, p->loop, "bookkeeper.list", list_from_root, list_done);
}
