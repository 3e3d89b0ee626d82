// subtree.c - keeps a watch, and at most one read in flight, for each node of a metadata subtree.
//
// On a slow store some read may always be in flight, so a sync cannot wait until there is none. Syncs are numbered, and
// each read has a ticket: the number of the first sync that must wait for it. A listing passes its ticket on to the
// reads of new children. A read for a watch or for the rotation gets the number of the next sync.
#include "metastore/subtree.h"

#include <string.h>

#include "base/limits.h"
#include "base/map.h"

#define RETRY_NS (200 * OX_MS)
#define ROTATION_SECONDS 10U
#define ROTATION_READS_MAX 100U // a second, so that a large tree does not delay other metadata calls
#define PAUSE_NS_PER_NAME 20000U
#define PAUSE_LONG_LIST 256U // from so many names on, the time that a read takes counts too
#define PAUSE_PER_READ 10U   // as a multiple of that time

struct subtree_waiter {
    struct ox_link link;
    struct ox_op *op;
    uint64_t number; // of the sync
    int64_t owed;    // the reads that it waits for, in flight or to be repeated
};

struct subtree_node {
    struct subtree *tree; // NULL if the tree was closed during the read in flight
    struct subtree_node *parent;
    struct ox_map children;
    struct ox_map_node by_name;
    struct ox_link link;
    char *path;
    unsigned depth;
    struct ox_meta_watch watch;
    struct ox_timer delay;        // before a failed read is repeated, or the pause after a read
    bool stale;                   // a read is due when the delay ends
    struct ox_meta_get get;       // of a leaf
    struct ox_meta_children list; // of any other node
    bool reading, read_again;
    uint64_t began_ns;             // of the last read
    uint64_t ticket, again_ticket; // of the read in flight, and of its repetition
    uint64_t first_ticket;         // the lowest that its reads have had
    size_t reads;                  // in flight, here and below
    struct ox_list waiters;        // struct subtree_waiter
    bool exists;
    struct ox_buf value; // as last reported
    struct ox_meta_stat stat;
};

static void node_read_for(struct subtree_node *n, uint64_t ticket);

static void node_read(struct subtree_node *n)
{
    node_read_for(n, n->tree->syncs);
}

// Adds a read to the syncs that must wait for it, or with -1 takes it away.
static void node_owe(struct subtree_node *n, uint64_t ticket, int change)
{
    for (; n; n = n->parent) {
        OX_LIST_EACH_OF(&n->waiters, struct subtree_waiter, link, w)
            w->owed += w->number >= ticket ? change : 0;
    }
}

static void waiter_finish(struct subtree_node *n, struct subtree_waiter *w, enum ox_err err)
{
    ox_list_remove(&n->waiters, &w->link);
    ox_op_finish(w->op, err);
    ox_free(w);
}

static void node_answer(struct subtree_node *n, enum ox_err err)
{
    OX_LIST_EACH_OF(&n->waiters, struct subtree_waiter, link, w)
        if (err != OX_OK || w->owed <= 0)
            waiter_finish(n, w, err);
}

static struct subtree_node *node_of(struct ox_map_node *mapped)
{
    return mapped ? CONTAINER_OF(mapped, struct subtree_node, by_name) : NULL;
}

static void node_watch_fired(struct ox_meta_watch *watch, enum ox_meta_event event)
{
    struct subtree_node *n = CONTAINER_OF(watch, struct subtree_node, watch);
    (void)event;
    if (n->tree->pause_ns && (n->reading || ox_timer_started(&n->delay)))
        n->stale = true;
    else
        node_read(n);
}

static void node_delay_ended(struct ox_timer *timer)
{
    struct subtree_node *n = CONTAINER_OF(timer, struct subtree_node, delay);
    if (n->stale)
        node_read(n);
}

static struct subtree_node *node_new(struct subtree *t, char *give_path)
{
    struct subtree_node *n = ox_malloc(sizeof *n);
    n->tree = t;
    n->path = give_path;
    n->watch.fired = node_watch_fired;
    ox_list_init(&n->waiters);
    ox_timer_init(&n->delay, t->meta->loop, node_delay_ended);
    ox_list_push_back(&t->nodes, &n->link);
    ox_meta_watch(t->meta, &n->watch, n->path);
    return n;
}

// Returns a child, which is added and read if it is new.
static struct subtree_node *node_child(struct subtree_node *parent, const char *name, size_t len, uint64_t ticket)
{
    struct subtree_node *n = node_of(ox_map_find(&parent->children, name, len));
    if (n)
        return n;
    n = node_new(parent->tree, ox_asprintf("%s/%.*s", parent->path, (int)len, name));
    n->parent = parent;
    n->depth = parent->depth + 1;
    ox_map_put_str(&parent->children, &n->by_name, n->path + strlen(parent->path) + 1);
    n->first_ticket = ticket;
    node_read_for(n, ticket);
    return n;
}

// A node with a read in flight is freed when that ends.
static void node_free(struct subtree_node *n)
{
    if (n->tree) {
        if (n->parent)
            ox_map_remove(&n->parent->children, &n->by_name);
        ox_list_remove(&n->tree->nodes, &n->link);
        ox_meta_unwatch(&n->watch);
        ox_timer_stop(&n->delay);
        node_answer(n, OX_E_SHUTDOWN);
        n->tree = NULL;
    }
    if (n->reading)
        return;
    ox_buf_unref(&n->value);
    ox_free(n->path);
    ox_free(n);
}

// The node after `n` in a depth-first walk of `top`, or NULL.
static struct subtree_node *node_next(const struct subtree_node *n, const struct subtree_node *top)
{
    struct ox_map_node *next = ox_map_first(&n->children);
    for (; !next && n != top; n = n->parent)
        next = ox_map_next(&n->by_name);
    return node_of(next);
}

// Reads a node and all below it. Returns how many reads are then in flight there or to be repeated.
static int64_t node_read_all(struct subtree_node *top, uint64_t ticket)
{
    int64_t count = 0;
    for (struct subtree_node *n = top; n; n = node_next(n, top)) {
        n->first_ticket = OX_MIN(n->first_ticket, ticket);
        node_read_for(n, ticket);
        count += n->reading + n->read_again;
    }
    return count;
}

static void subtree_free_nodes(struct subtree *t)
{
    for (struct subtree_node *n = t->root, *next; n; n = next) {
        next = node_of(ox_map_first(&n->children));
        if (next)
            continue;
        next = n->parent;
        node_free(n);
    }
    t->root = NULL;
}

static void subtree_close_if_idle(struct subtree *t)
{
    if (!t->closing || (t->root && t->root->reads))
        return;
    subtree_free_nodes(t);
    ox_op_finish(t->closing, OX_OK);
}

static bool node_is_followed(const struct subtree_node *n)
{
    return n->tree && !n->tree->closing;
}

static void node_start_delay(struct subtree_node *n, enum ox_err err)
{
    const struct subtree *t = n->tree;
    if (err != OX_OK && err != OX_E_INVALID) { // a name that the store rejects cannot exist
        n->stale = true;
        ox_timer_start(&n->delay, t->retry_ns ? t->retry_ns : RETRY_NS);
    } else if (t->pause_ns || n->stale) {
        ox_timer_start(&n->delay, t->pause_ns);
    }
}

static void node_read_done(struct subtree_node *n, enum ox_err outcome)
{
    if (node_is_followed(n) && n->tree->read_done)
        n->tree->read_done(n->tree, outcome);
    struct subtree *t = n->tree;
    enum ox_err err = outcome == OX_E_NOT_FOUND ? OX_OK : outcome;
    n->reading = false;
    if (!t) {
        node_free(n);
        return;
    }
    if (err == OX_OK)
        n->exists = outcome == OX_OK;
    node_start_delay(n, err);
    node_owe(n, n->ticket, -1);
    if (n->read_again) {
        n->read_again = false;
        node_owe(n, n->again_ticket, -1);
        node_read_for(n, n->again_ticket);
    }
    for (struct subtree_node *parent; n; n = parent) {
        parent = n->parent;
        n->reads--;
        node_answer(n, err);
        if (parent && !n->exists && !n->reads && !ox_map_count(&n->children) && !ox_timer_started(&n->delay))
            node_free(n);
    }
    subtree_close_if_idle(t);
}

static void node_report(const struct subtree_node *n, const struct ox_meta_get *found)
{
    if (node_is_followed(n))
        n->tree->changed(n->tree, n->parent ? n->path + strlen(n->tree->root->path) + 1 : "", found);
}

static void node_got(struct ox_op *op)
{
    struct subtree_node *n = CONTAINER_OF(op, struct subtree_node, get.op);
    if (op->err == OX_OK) {
        if (!n->exists || memcmp(&n->stat, &n->get.stat, sizeof n->stat) != 0 || !ox_buf_equal(n->value, n->get.value))
            node_report(n, &n->get);
        ox_buf_unref(&n->value);
        n->value = n->get.value;
        n->stat = n->get.stat;
        n->get.value = ox_buf_empty();
    } else if (op->err == OX_E_NOT_FOUND && n->exists) {
        node_report(n, NULL);
    }
    node_read_done(n, op->err);
}

static void node_found(struct subtree_node *n, const char *name)
{
    struct subtree_node *child = node_child(n, name, strlen(name), n->ticket);
    if (child->first_ticket > n->ticket) // a later sync has added it
        node_read_all(child, n->ticket);
}

// A child that has been deleted notices that through its own watch.
static void node_listed(struct ox_op *op)
{
    struct subtree_node *n = CONTAINER_OF(op, struct subtree_node, list.op);
    size_t count = op->err == OX_OK ? n->list.count : 0;
    if (n->tree && !n->tree->listed) {
        for (size_t i = 0; i < count; i++)
            if (strlen(n->list.names[i]) <= OX_NODE_NAME_BYTES_MAX)
                node_found(n, n->list.names[i]);
    } else if (node_is_followed(n) && (op->err == OX_OK || op->err == OX_E_NOT_FOUND)) {
        subtree_pace(n->tree, count);
        n->tree->listed(n->tree, n->list.names, count);
    }
    if (op->err == OX_OK)
        ox_meta_names_free(n->list.names, count);
    node_read_done(n, op->err);
}

static void node_read_by_owner(struct ox_op *op)
{
    node_read_done(CONTAINER_OF(op, struct subtree_node, get.op), op->err);
}

static void node_repeat(struct subtree_node *n, uint64_t ticket)
{
    if (n->read_again)
        node_owe(n, n->again_ticket, -1);
    n->again_ticket = n->read_again ? OX_MIN(n->again_ticket, ticket) : ticket;
    n->read_again = true;
    node_owe(n, n->again_ticket, 1);
}

static void node_read_for(struct subtree_node *n, uint64_t ticket)
{
    struct subtree *t = n->tree;
    if (n->reading)
        node_repeat(n, ticket);
    if (n->reading || t->closing)
        return;
    n->reading = true;
    n->began_ns = ox_now_ns(t->meta->loop);
    n->ticket = ticket;
    node_owe(n, ticket, 1);
    n->stale = false;
    ox_timer_stop(&n->delay);
    for (struct subtree_node *above = n; above; above = above->parent)
        above->reads++;
    if (t->read) {
        ox_op_init(&n->get.op, t->meta->loop, node_read_by_owner, "subtree.owner");
        t->read(t, &n->get.op);
    } else if (n->depth == t->depth && t->changed) {
        ox_op_init(&n->get.op, t->meta->loop, node_got, "subtree.read");
        ox_meta_get(t->meta, &n->get, n->path);
    } else {
        ox_op_init(&n->list.op, t->meta->loop, node_listed, "subtree.list");
        ox_meta_children(t->meta, &n->list, n->path);
    }
}

static void subtree_start_rotation(struct subtree *t)
{
    if (t->rotate_ns != OX_FOREVER)
        ox_timer_start(&t->rotate, t->rotate_ns ? t->rotate_ns : OX_SEC);
}

static void subtree_rotate(struct ox_timer *timer)
{
    struct subtree *t = CONTAINER_OF(timer, struct subtree, rotate);
    for (size_t left = OX_MIN(t->nodes.count / ROTATION_SECONDS + 1, ROTATION_READS_MAX); left > 0; left--) {
        struct ox_link *link = ox_list_pop_front(&t->nodes);
        ox_list_push_back(&t->nodes, link);
        node_read(CONTAINER_OF(link, struct subtree_node, link));
    }
    subtree_start_rotation(t);
}

void subtree_sync(struct subtree *t, struct ox_op *op, const char *key)
{
    OX_ASSERT(!t->closing && (t->changed || (t->depth == 0 && !*key)));
    if (!t->root) {
        ox_list_init(&t->nodes);
        t->root = node_new(t, ox_strdup(t->path));
        ox_timer_init(&t->rotate, t->meta->loop, subtree_rotate);
        subtree_start_rotation(t);
    }
    uint64_t number = t->syncs++;
    struct subtree_node *top = t->root;
    while (*key) {
        size_t len = strcspn(key, "/");
        top = node_child(top, key, len, number);
        key += len + (key[len] == '/');
    }
    int64_t owed = node_read_all(top, number);
    if (!op)
        return;
    struct subtree_waiter *w = ox_malloc(sizeof *w);
    *w = (struct subtree_waiter){.op = op, .number = number, .owed = owed};
    ox_op_begin(op);
    ox_list_push_back(&top->waiters, &w->link);
}

void subtree_cancel(struct subtree *t, struct ox_op *op)
{
    for (struct subtree_node *n = t->root; n; n = node_next(n, t->root)) {
        OX_LIST_EACH_OF(&n->waiters, struct subtree_waiter, link, w)
            if (w->op == op)
                waiter_finish(n, w, OX_E_CANCELED);
    }
}

// The count alone misses long names, a busy store, and the other brokers that list the same node after each change.
void subtree_pace(struct subtree *t, size_t count)
{
    uint64_t read_ns = t->root && count >= PAUSE_LONG_LIST ? ox_now_ns(t->meta->loop) - t->root->began_ns : 0;
    t->pause_ns = OX_MIN(OX_MAX(count * PAUSE_NS_PER_NAME, read_ns * PAUSE_PER_READ), OX_SEC);
}

void subtree_close(struct subtree *t, struct ox_op *op)
{
    ox_timer_stop(&t->rotate);
    if (!op) {
        subtree_free_nodes(t);
        return;
    }
    ox_op_begin(op);
    t->closing = op;
    subtree_close_if_idle(t);
}
