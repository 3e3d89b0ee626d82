// directory.c - follows which bookies are registered, and at which addresses.

#include "ledger/bookkeeper/cluster_int.h"

#define DIRECTORY_RETRY_NS (500 * OX_MS)
#define DIRECTORY_WRITABLE "%s/available"
#define DIRECTORY_READ_ONLY "%s/available/readonly"

static struct bk_cluster *directory_cluster(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct bk_cluster, directory.seq);
}

// The node "readonly" among the writable bookies has no address, so it is passed over here.
static void directory_note(struct bk_cluster *c, const char *id, const struct ox_meta_get *node, enum bk_registration as)
{
    char *host;
    uint16_t port;
    if (node->op.err != OX_OK || ox_bk_registration_decode(id, node->value, &host, &port) != OX_OK)
        return;
    struct bk_bookie *b = bk_bookie_get(c, id);
    if (b->listed != c->directory.refreshes)
        bk_bookie_register(b, as, host, port, node->stat.ephemeral_session);
    b->listed = c->directory.refreshes;
    ox_free(host);
}

static ox_step directory_apply(struct ox_seq *s)
{
    struct bk_cluster *c = directory_cluster(s);
    struct bk_directory *d = &c->directory;
    enum ox_err err = bk_gets_outcome(&d->nodes);
    if (err != OX_OK || bk_stopping(c))
        return OX_FINISH(s, err);
    const struct ox_meta_get *node = d->nodes.items;
    bk_cluster_identify(c, node++);
    d->refreshes++;
    for (size_t i = 0; i < d->read_only.count && !c->reformatted; i++)
        directory_note(c, d->read_only.names[i], node++, BK_READ_ONLY);
    for (size_t i = 0; i < d->writable.count && !c->reformatted; i++)
        directory_note(c, d->writable.names[i], node++, BK_WRITABLE);
    OX_MAP_EACH(&c->bookies, known)
        if (bk_bookie_of(known)->listed != d->refreshes)
            bk_bookie_register(bk_bookie_of(known), BK_UNREGISTERED, NULL, 0, 0);
    return OX_FINISH(s, OX_OK);
}

static ox_step directory_read(struct ox_seq *s)
{
    struct bk_cluster *c = directory_cluster(s);
    struct bk_directory *d = &c->directory;
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    bk_gets_begin(&d->nodes, 1 + d->read_only.count + d->writable.count);
    bk_gets_add(s, &d->nodes, c->meta, ox_asprintf(BK_IDENTITY_PATH, c->root));
    for (size_t i = 0; i < d->read_only.count; i++)
        bk_gets_add(s, &d->nodes, c->meta, ox_asprintf(DIRECTORY_READ_ONLY "/%s", c->root, d->read_only.names[i]));
    for (size_t i = 0; i < d->writable.count; i++)
        bk_gets_add(s, &d->nodes, c->meta, ox_asprintf(DIRECTORY_WRITABLE "/%s", c->root, d->writable.names[i]));
    return OX_JOIN(s, directory_apply);
}

static ox_step directory_list_read_only(struct ox_seq *s)
{
    struct bk_cluster *c = directory_cluster(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    bk_children(s, c->meta, &c->directory.read_only, ox_asprintf(DIRECTORY_READ_ONLY, c->root));
    return OX_WAIT(s, directory_read);
}

static ox_step directory_list_writable(struct ox_seq *s)
{
    struct bk_cluster *c = directory_cluster(s);
    bk_children(s, c->meta, &c->directory.writable, ox_asprintf(DIRECTORY_WRITABLE, c->root));
    return OX_WAIT(s, directory_list_read_only);
}

// While the store is away, the last known registrations stay in use.
static void directory_refreshed(struct ox_seq *s)
{
    struct bk_cluster *c = directory_cluster(s);
    struct bk_directory *d = &c->directory;
    ox_meta_children_fini(&d->writable);
    ox_meta_children_fini(&d->read_only);
    bk_gets_fini(&d->nodes);
    if (bk_stopping(c))
        bk_directory_stop(c);
    bk_background_ended(c);
}

static void directory_refresh(struct subtree *t, struct ox_op *op)
{
    struct bk_cluster *c = CONTAINER_OF(t, struct bk_cluster, directory.writable_tree);
    c->background++;
    ox_seq_start_op(&c->directory.seq, c->place.loop, op, "bookkeeper.directory", directory_list_writable,
                    directory_refreshed);
}

// A bookie moves from one list to the other, so both are always read together.
static void directory_refresh_read_only(struct subtree *t, struct ox_op *op)
{
    subtree_sync(&CONTAINER_OF(t, struct bk_directory, read_only_tree)->writable_tree, op, "");
}

void bk_directory_start(struct bk_cluster *c, struct ox_op *op)
{
    struct bk_directory *d = &c->directory;
    char *writable = ox_asprintf(DIRECTORY_WRITABLE, c->root), *read_only = ox_asprintf(DIRECTORY_READ_ONLY, c->root);
    d->writable_tree = (struct subtree){
        .meta = c->meta, .path = writable, .read = directory_refresh, .retry_ns = DIRECTORY_RETRY_NS, .rotate_ns = OX_FOREVER};
    d->read_only_tree = d->writable_tree;
    d->read_only_tree.path = read_only;
    d->read_only_tree.read = directory_refresh_read_only;
    subtree_sync(&d->read_only_tree, op, ""); // starts both trees
    ox_free(writable);
    ox_free(read_only);
}

void bk_directory_stop(struct bk_cluster *c)
{
    subtree_close(&c->directory.read_only_tree, NULL);
    subtree_close(&c->directory.writable_tree, NULL);
}
