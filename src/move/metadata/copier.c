// copier.c - one batch of nodes at a time: read both stores, write what differs, and read that back.
#include "move/metadata/copier.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "io/seq.h"
#include "metastore/layout/layout.h"
#include "move/metadata/record.h"

#define BATCH_NODES 128U // the broker's own calls wait behind a batch's reads
#define WRITE_BYTES (256U << 10)

struct batch_node {
    char *path;
    struct ox_meta_get original, copy;
    struct ox_meta_children children, copied_children;
    struct ox_op deletion;
};

struct batch {
    struct ox_seq seq;
    struct copier *copier;
    struct ox_op write;
    size_t count;
    size_t write_from, write_to; // the nodes of the last write
    struct batch_node nodes[BATCH_NODES];
};

static struct batch *batch_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct batch, seq);
}

static int path_compare_depths(const void *a, const void *b)
{
    const char *first = *(char *const *)a, *second = *(char *const *)b;
    int order = (int)ox_path_depth(first) - (int)ox_path_depth(second);
    return order ? order : strcmp(first, second);
}

static bool node_is_persistent(const struct ox_meta_get *node)
{
    return node->op.err == OX_OK && node->stat.ephemeral_session == 0;
}

static bool node_differs(const struct batch_node *n)
{
    return node_is_persistent(&n->original) &&
           !(node_is_persistent(&n->copy) && n->copy.stat.version == n->original.stat.version &&
             n->copy.stat.created_ms == n->original.stat.created_ms && ox_buf_equal(n->copy.value, n->original.value));
}

// True if a node of the source is this move's own reservation. The target is then a ZooKeeper chroot inside the source,
// and the copy would copy its own output for ever. The value is checked too, because a topic can have the same name.
static bool node_is_claim(const struct batch_node *n, int64_t id)
{
    json_auto_t *value = ox_ends_with(n->path, MOVE_CLAIM_PATH) ? ox_json_parse(n->original.value) : NULL;
    return ox_json_text(value, "instance") && ox_json_text(value, "source") && ox_json_int(value, "id") == id;
}

static ox_step batch_fail(struct batch *b, const struct batch_node *n, const char *what, enum ox_err err)
{
    ox_str_addf(b->copier->why, "%s: %s (at %s, %zu bytes)", what,
                err == OX_E_BAD_VERSION ? "another move has reserved it" : ox_err_text(err), n->path,
                (size_t)n->original.value.len);
    return OX_FINISH(&b->seq, err);
}

static enum ox_err batch_read_error(const struct ox_op *first, const struct ox_op *second)
{
    enum ox_err err = first->err == OX_OK || first->err == OX_E_NOT_FOUND ? second->err : first->err;
    return err == OX_E_NOT_FOUND ? OX_OK : err;
}

// Continues at `then` if every read so far has had an answer.
static ox_step batch_check_reads(struct batch *b, ox_step_fn then)
{
    for (const struct batch_node *n = b->nodes; n < b->nodes + b->count; n++) {
        enum ox_err err = batch_read_error(&n->original.op, &n->children.op);
        if (err != OX_OK)
            return batch_fail(b, n, "cannot read the source", err);
        err = batch_read_error(&n->copy.op, &n->copied_children.op);
        if (err != OX_OK)
            return batch_fail(b, n, "cannot read the target", err);
    }
    b->seq.err = OX_OK;
    return then(&b->seq);
}

// Merges the two sorted lists of children.
static void batch_descend(struct copier *c, const struct batch_node *n)
{
    const struct ox_meta_children *a = &n->children, *b = &n->copied_children;
    for (size_t i = 0, j = 0; i < a->count || j < b->count;) {
        int order = i == a->count ? 1 : j == b->count ? -1 : strcmp(a->names[i], b->names[j]);
        move_paths_push(&c->pending, ox_asprintf("%s/%s", n->path, order <= 0 ? a->names[i] : b->names[j]));
        i += order <= 0;
        j += order >= 0;
    }
}

static ox_step batch_compare(struct ox_seq *s)
{
    struct batch *b = batch_of(s);
    struct copier *c = b->copier;
    for (const struct batch_node *n = b->nodes; n < b->nodes + b->count; n++) {
        if (node_differs(n))
            return batch_fail(b, n, "the target returns something other than what was written", OX_E_CORRUPT);
        if (node_is_claim(n, c->id))
            return batch_fail(b, n, "the target's chroot must not lie within the source's nodes", OX_E_CONFLICT);
        bool copied = c->pass == COPIER_TREES ? n->copy.op.err == OX_OK : node_is_persistent(&n->copy);
        if (copied && !node_is_persistent(&n->original)) {
            move_paths_push(&c->surplus, ox_strdup(n->path));
        } else if (copied && c->pass == COPIER_TREES) {
            c->nodes++;
        }
        batch_descend(c, n);
    }
    if (c->pending.count == 0 && c->surplus.count > 0)
        qsort(c->surplus.items, c->surplus.count, sizeof *c->surplus.items, path_compare_depths);
    return OX_FINISH(s, OX_OK);
}

static ox_step batch_read_back_done(struct ox_seq *s)
{
    return batch_check_reads(batch_of(s), batch_compare);
}

static ox_step batch_read_back(struct ox_seq *s)
{
    struct batch *b = batch_of(s);
    for (struct batch_node *n = b->nodes; n < b->nodes + b->count; n++) {
        if (b->copier->pass == COPIER_TREES && n->copy.op.err == OX_OK) { // left by an earlier attempt
            ox_seq_fork(s, &n->copied_children.op, "copier.list_target");
            ox_meta_children(b->copier->target, &n->copied_children, n->path);
        }
        if (node_differs(n)) {
            ox_buf_unref(&n->copy.value);
            ox_seq_fork(s, &n->copy.op, "copier.read_back");
            ox_meta_get(b->copier->target, &n->copy, n->path);
        }
    }
    return OX_JOIN(s, batch_read_back_done);
}

// A large node gets a write of its own.
static ox_step batch_write(struct ox_seq *s)
{
    struct batch *b = batch_of(s);
    if (s->err != OX_OK)
        return batch_fail(b, &b->nodes[b->write_from], "cannot write to the target", s->err);
    while (b->write_to < b->count && !node_differs(&b->nodes[b->write_to]))
        b->write_to++;
    if (b->write_to == b->count)
        return OX_GOTO(s, batch_read_back);
    b->write_from = b->write_to;
    struct move_write *w = move_write_new(MOVE_CLAIM_PATH, b->copier->claim_version);
    for (size_t bytes = 0; b->write_to < b->count; b->write_to++) {
        const struct batch_node *n = &b->nodes[b->write_to];
        if (!node_differs(n))
            continue;
        bytes += n->original.value.len + strlen(n->path);
        if (bytes > WRITE_BYTES && b->write_to > b->write_from)
            break;
        struct ox_meta_step put = {OX_META_PUT, .value = ox_buf_ref(n->original.value), .import = &n->original.stat};
        put.expected = OX_META_ANY;
        move_write_add(w, put, "%s", n->path);
    }
    ox_seq_bind(s, &b->write, "copier.write");
    move_write_send(w, b->copier->target, &b->write);
    return OX_WAIT(s, batch_write);
}

static ox_step batch_read_done(struct ox_seq *s)
{
    return batch_check_reads(batch_of(s), batch_write);
}

static ox_step batch_read(struct ox_seq *s)
{
    struct batch *b = batch_of(s);
    for (struct batch_node *n = b->nodes; n < b->nodes + b->count; n++) {
        ox_seq_fork(s, &n->original.op, "copier.read_source");
        ox_meta_get(b->copier->source, &n->original, n->path);
        ox_seq_fork(s, &n->copy.op, "copier.read_target");
        ox_meta_get(b->copier->target, &n->copy, n->path);
        if (b->copier->pass == COPIER_TREES) {
            ox_seq_fork(s, &n->children.op, "copier.list_source");
            ox_meta_children(b->copier->source, &n->children, n->path);
        }
    }
    return OX_JOIN(s, batch_read_done);
}

// A delete fails with NOT_EMPTY if the source changed below that node during this pass. The next pass visits the node
// again, so that is an error only in the final pass.
static ox_step batch_deleted(struct ox_seq *s)
{
    struct batch *b = batch_of(s);
    for (const struct batch_node *n = b->nodes; n < b->nodes + b->count; n++) {
        enum ox_err err = n->deletion.err;
        if (err != OX_OK && err != OX_E_NOT_FOUND && (err != OX_E_NOT_EMPTY || b->copier->pass == COPIER_FINAL))
            return batch_fail(b, n, "cannot delete from the target", err);
    }
    return OX_FINISH(s, OX_OK);
}

static ox_step batch_delete(struct ox_seq *s)
{
    struct batch *b = batch_of(s);
    for (struct batch_node *n = b->nodes; n < b->nodes + b->count; n++) {
        struct move_write *w = move_write_new(MOVE_CLAIM_PATH, b->copier->claim_version);
        move_write_add(w, (struct ox_meta_step){OX_META_DELETE, .expected = OX_META_ANY}, "%s", n->path);
        ox_seq_fork(s, &n->deletion, "copier.delete");
        move_write_send(w, b->copier->target, &n->deletion);
    }
    return OX_JOIN(s, batch_deleted);
}

static void batch_free(struct ox_seq *s)
{
    struct batch *b = batch_of(s);
    for (struct batch_node *n = b->nodes; n < b->nodes + b->count; n++) {
        ox_free(n->path);
        ox_buf_unref(&n->original.value);
        ox_buf_unref(&n->copy.value);
        ox_meta_children_fini(&n->children);
        ox_meta_children_fini(&n->copied_children);
    }
    ox_free(b);
}

// All deletes of a batch have the same depth. A delete is sent again if its answer is lost, and its parent's delete in
// the same batch could then run first and fail.
void copier_step(struct copier *c, struct ox_op *op)
{
    bool deletes = c->pending.count == 0;
    struct move_paths *from = deletes ? &c->surplus : &c->pending;
    struct batch *b = ox_malloc(sizeof *b);
    b->copier = c;
    while (b->count < BATCH_NODES && from->count > 0) {
        if (deletes && b->count > 0 && ox_path_depth(from->items[from->count - 1]) != ox_path_depth(b->nodes[0].path))
            break;
        b->nodes[b->count++].path = from->items[--from->count];
    }
    ox_seq_start_op(&b->seq, c->source->loop, op, "copier", deletes ? batch_delete : batch_read, batch_free);
}

void copier_begin(struct copier *c, enum copier_pass pass)
{
    OX_ASSERT(c->surplus.count == 0);
    c->pass = pass;
}

bool copier_is_done(const struct copier *c)
{
    return c->pending.count == 0 && c->surplus.count == 0;
}

void copier_fini(struct copier *c)
{
    move_paths_fini(&c->pending);
    move_paths_fini(&c->surplus);
}

// ---- sequence numbers, which no store lets a client set

struct skip {
    struct ox_seq seq;
    struct ox_op write;
    struct copier *copier;
    const char *parent;
    uint64_t left;
};

static ox_step skip_write(struct ox_seq *s)
{
    struct skip *k = CONTAINER_OF(s, struct skip, seq);
    if (k->left == 0)
        return OX_FINISH(s, OX_OK);
    struct ox_meta_step put = {OX_META_PUT, .expected = OX_META_ABSENT, .flags = OX_META_SEQUENTIAL};
    struct move_write *w = move_write_new(MOVE_CLAIM_PATH, k->copier->claim_version);
    for (size_t i = 0; i < BATCH_NODES && k->left > 0; i++, k->left--)
        move_write_add(w, put, "%s/skipped-", k->parent);
    ox_seq_bind(s, &k->write, "copier.skip");
    move_write_send(w, k->copier->target, &k->write);
    return OX_THEN(s, skip_write);
}

static void skip_free(struct ox_seq *s)
{
    ox_free(CONTAINER_OF(s, struct skip, seq));
}

void copier_skip_sequence(struct copier *c, struct ox_op *op, const char *parent, uint64_t count)
{
    struct skip *k = ox_malloc(sizeof *k);
    *k = (struct skip){.copier = c, .parent = parent, .left = count};
    ox_seq_start_op(&k->seq, c->source->loop, op, "copier.sequence", skip_write, skip_free);
}
