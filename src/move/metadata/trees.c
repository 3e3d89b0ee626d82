// trees.c - lists the cluster's trees, and makes them read-only in a store that has been left.
#include "move/metadata/trees.h"

#include <string.h>

#include "io/seq.h"
#include "metastore/layout/layout.h"

#define RETIRE_BATCH 64U

void move_paths_push(struct move_paths *paths, char *give_path)
{
    *OX_APPEND(paths->items, paths->count, paths->cap) = give_path;
}

void move_paths_fini(struct move_paths *paths)
{
    ox_meta_names_free(paths->items, paths->count);
    *paths = (struct move_paths){0};
}

static size_t trees_top_len(const char *path)
{
    return 1 + strcspn(path + 1, "/");
}

bool move_trees_contain(const struct move_paths *trees, const char *path)
{
    size_t len = trees_top_len(path);
    for (size_t i = 0; i < trees->count; i++)
        if (strncmp(trees->items[i], path, len) == 0 && !trees->items[i][len])
            return true;
    return false;
}

struct move_paths move_trees_list(const char *extra_path)
{
    struct move_paths trees = {0};
    for (const struct ox_layout_root *root = ox_layout_roots; root->path; root++)
        move_paths_push(&trees, ox_strdup(root->path));
    if (ox_meta_path_valid(extra_path) && extra_path[1] && !move_trees_contain(&trees, extra_path))
        move_paths_push(&trees, ox_strndup(extra_path, trees_top_len(extra_path)));
    return trees;
}

struct retire {
    struct ox_seq seq;
    struct ox_meta *store;
    const bool *canceled;
    struct move_paths pending;
    size_t count;
    struct retire_node {
        char *path;
        struct ox_op lock;
        struct ox_meta_children children;
    } nodes[RETIRE_BATCH];
};

static ox_step retire_lock(struct ox_seq *s);

static ox_step retire_descend(struct ox_seq *s)
{
    struct retire *r = CONTAINER_OF(s, struct retire, seq);
    enum ox_err err = *r->canceled ? OX_E_CANCELED : OX_OK;
    while (r->count > 0) {
        struct retire_node *n = &r->nodes[--r->count];
        enum ox_err outcome = n->lock.err != OX_OK ? n->lock.err : n->children.op.err;
        if (outcome != OX_OK && outcome != OX_E_NOT_FOUND)
            err = outcome;
        for (size_t i = 0; i < n->children.count; i++)
            move_paths_push(&r->pending, ox_asprintf("%s/%s", n->path, n->children.names[i]));
        ox_meta_children_fini(&n->children);
        ox_free(n->path);
    }
    return err == OX_OK && r->pending.count > 0 ? OX_GOTO(s, retire_lock) : OX_FINISH(s, err);
}

static ox_step retire_lock(struct ox_seq *s)
{
    struct retire *r = CONTAINER_OF(s, struct retire, seq);
    while (r->count < RETIRE_BATCH && r->pending.count > 0) {
        struct retire_node *n = &r->nodes[r->count++];
        n->path = r->pending.items[--r->pending.count];
        ox_seq_fork(s, &n->lock, "metadata_move.retire.lock");
        ox_meta_make_read_only(r->store, &n->lock, n->path);
        ox_seq_fork(s, &n->children.op, "metadata_move.retire.list");
        ox_meta_children(r->store, &n->children, n->path);
    }
    return OX_JOIN(s, retire_descend);
}

static void retire_free(struct ox_seq *s)
{
    struct retire *r = CONTAINER_OF(s, struct retire, seq);
    move_paths_fini(&r->pending);
    ox_free(r);
}

void move_trees_retire(struct ox_meta *store, struct ox_op *op, bool all, const bool *canceled)
{
    struct retire *r = ox_malloc(sizeof *r);
    r->store = store;
    r->canceled = canceled;
    for (const struct ox_layout_root *root = ox_layout_roots; root->path && store->body->make_read_only; root++)
        if (root->retirement >= (all ? OX_RETIRE_LATER : OX_RETIRE_FIRST))
            move_paths_push(&r->pending, ox_strdup(root->path));
    ox_seq_start_op(&r->seq, store->loop, op, "metadata_move.retire", retire_lock, retire_free);
}
