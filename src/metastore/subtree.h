// subtree.h - follows the nodes at a fixed depth below a metadata path.
//
// Every node is watched. Watches are only hints, so failed reads are repeated and all nodes are read again in rotation.
#ifndef METASTORE_SUBTREE_H
#define METASTORE_SUBTREE_H

#include "io/deadline.h"
#include "metastore/metastore.h"

struct subtree_node;

// Zero it and set the public members, with exactly one of `changed`, `listed` and `read`. A key is a path relative to
// `path`; the key of `path` itself is "".
struct subtree {
    struct ox_meta *meta; // public
    const char *path;     // public: the first subtree_sync copies it
    unsigned depth;       // public: of the leaves; 0 follows the node `path` itself
    // Public: a leaf was created or changed, or (`node` is NULL) deleted. Changes can be merged, but keep their order.
    void (*changed)(struct subtree *t, const char *key, const struct ox_meta_get *node);
    // Public, with depth 0: gets every listing of the children of `path`, which are neither watched nor read. The names
    // are sorted and borrowed. A missing node has no children.
    void (*listed)(struct subtree *t, char *const *names, size_t count);
    // Public, with depth 0: for an owner whose state takes several reads. It is called when the node or the set of its
    // children may have changed, also from within subtree_sync, and never while the previous call is unfinished. It
    // starts `op` like any callee, and must finish it even after subtree_close.
    void (*read)(struct subtree *t, struct ox_op *op);
    // Public, may be NULL: the outcome of every read, also NOT_FOUND and failures, after `changed` or `listed`.
    void (*read_done)(struct subtree *t, enum ox_err err);
    uint64_t retry_ns;  // public: the delay before a failed read is repeated; 0 means 200 ms
    uint64_t rotate_ns; // public: the interval of the rotation; 0 means a second, and OX_FOREVER turns it off
    uint64_t pause_ns;  // private: see subtree_pace

    struct subtree_node *root; // private
    struct ox_list nodes;      // private: in the order of the rotation
    struct ox_timer rotate;    // private
    uint64_t syncs;            // private: how many have begun
    struct ox_op *closing;     // private
};

// Reads everything at and below a valid key, and follows it from then on. `op` (may be NULL) finishes once `changed`
// has reported all that was stored before the call, without waiting for later reads.
// Errors: those of the metadata store, but not NOT_FOUND.
void subtree_sync(struct subtree *t, struct ox_op *op, const char *key);
// Ends a sync with CANCELED, unless it has ended. Its reads go on.
void subtree_cancel(struct subtree *t, struct ox_op *op);
// With depth 0: after each read, lets watch events wait for a time that grows with the `count` of names read and with
// the time that a long list took, up to a second. Syncs do not wait. It is automatic with `listed`.
void subtree_pace(struct subtree *t, size_t count);
// Ends the following; no callback is called again. `op` finishes after the reads in flight. If it is NULL, the caller
// may free or start `t` again at once, even in a callback other than `read`, and pending syncs fail with SHUTDOWN.
void subtree_close(struct subtree *t, struct ox_op *op);

#endif
