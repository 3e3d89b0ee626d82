// nodes.c - the cluster's metadata store: paths, errors, and reads of many nodes.
#include <stdio.h>

#include "ledger/bookkeeper/cluster_int.h"

char *bk_ledger_path(const struct bk_cluster *c, int64_t id)
{
    char d[24];
    snprintf(d, sizeof d, "%019lld", (long long)id);
    if (c->layout == OX_BK_LAYOUT_HIERARCHICAL && id >= 0 && id < INT32_MAX)
        return ox_asprintf("%s/%.2s/%.4s/L%s", c->root, d + 9, d + 11, d + 15);
    return ox_asprintf("%s/%.3s/%.4s/%.4s/%.4s/L%s", c->root, d, d + 3, d + 7, d + 11, d + 15);
}

// Callers would take the store's own errors for those of the broker's metadata store.
enum ox_err bk_meta_error(const struct bk_cluster *c, enum ox_err err)
{
    if (c->place.loop->dead)
        return OX_E_SHUTDOWN;
    if (c->reformatted)
        return OX_E_PLACE_CHANGED;
    if (err == OX_E_DISCONNECTED || err == OX_E_SESSION_EXPIRED || err == OX_E_TIMEOUT)
        return OX_E_BOOKIES_UNAVAILABLE;
    return err;
}

void bk_gets_begin(struct bk_gets *g, size_t count)
{
    bk_gets_fini(g);
    g->items = ox_calloc(count, sizeof *g->items);
    g->cap = count;
}

void bk_gets_add(struct ox_seq *s, struct bk_gets *g, struct ox_meta *meta, char *give_path)
{
    OX_ASSERT(g->count < g->cap);
    struct ox_meta_get *get = &g->items[g->count++];
    ox_seq_fork(s, &get->op, "bookkeeper.get");
    ox_meta_get(meta, get, give_path);
    ox_free(give_path);
}

enum ox_err bk_gets_outcome(const struct bk_gets *g)
{
    for (size_t i = 0; i < g->count; i++)
        if (g->items[i].op.err != OX_OK && g->items[i].op.err != OX_E_NOT_FOUND)
            return g->items[i].op.err;
    return OX_OK;
}

void bk_gets_fini(struct bk_gets *g)
{
    while (g->count > 0)
        ox_buf_unref(&g->items[--g->count].value);
    ox_free(g->items);
    g->items = NULL;
}

void bk_children(struct ox_seq *s, struct ox_meta *meta, struct ox_meta_children *children, char *give_path)
{
    ox_meta_children_fini(children);
    ox_seq_bind(s, &children->op, "bookkeeper.children");
    ox_meta_children(meta, children, give_path);
    ox_free(give_path);
}
