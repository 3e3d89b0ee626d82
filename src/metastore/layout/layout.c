// layout.c - finds the tree of a path.
#include "metastore/layout/layout.h"

#include <string.h>

const struct ox_layout_tree *ox_layout_find(const char *path)
{
    for (const struct ox_layout_tree *t = ox_layout_trees; t->path; t++)
        if (ox_path_is_in(path, t->path))
            return t;
    return NULL;
}

enum ox_tree_loss ox_layout_loss(const char *path)
{
    const struct ox_layout_tree *t = ox_layout_find(path);
    return t ? t->loss : OX_TREE_DECISION;
}

bool ox_path_is_in(const char *path, const char *root)
{
    size_t len = strlen(root);
    return strncmp(path, root, len) == 0 && (path[len] == '/' || !path[len]);
}

unsigned ox_path_depth(const char *path)
{
    unsigned depth = 0;
    for (; *path; path++)
        depth += *path == '/';
    return depth;
}
