// memory.h - the store in memory: for tests and the simulator, with faults on demand.
#ifndef METASTORE_MEMORY_H
#define METASTORE_MEMORY_H

#include "metastore/doubt.h"
#include "metastore/rows.h"

// What is kept. It may outlive the processes (stores) that use it and be shared by several: it stands for a metadata service.
struct ox_meta_memory_tree;

// A tree with nothing but its root. Free with ox_meta_memory_tree_free.
struct ox_meta_memory_tree *ox_meta_memory_tree_new(void);
// Frees a tree; no store may be on it (asserted).
void ox_meta_memory_tree_free(struct ox_meta_memory_tree *tree);
// Takes the service down, which disconnects every store on it and fails their calls, or brings it up again.
void ox_meta_memory_tree_set_down(struct ox_meta_memory_tree *tree, bool down);
// Replaces all nodes of `to` by the persistent nodes of `from`, with their versions: a backup, or its restoration.
// The rows are replaced too. No watch fires.
void ox_meta_memory_tree_copy(struct ox_meta_memory_tree *to, const struct ox_meta_memory_tree *from);
// Makes `standby` equal to `primary`, with the ephemeral nodes too.
void ox_meta_memory_tree_replicate(struct ox_meta_memory_tree *standby, const struct ox_meta_memory_tree *primary);
// A failover: disconnects every store, and loses all commits since `standby` was last replicated from this tree.
void ox_meta_memory_tree_promote(struct ox_meta_memory_tree *tree, const struct ox_meta_memory_tree *standby);
// True if a promotion has lost a commit that preceded one of this store's answers.
bool ox_meta_memory_misses_commits(struct ox_meta *meta);
// Declares the stores on a restored tree stale, except one, as a ZooKeeper client does when it reconnects.
void ox_meta_memory_tree_went_back(struct ox_meta_memory_tree *tree, const struct ox_meta *except);
// Calls `visit` for every node, parents first. The path and the value are borrowed for the call.
void ox_meta_memory_tree_visit(const struct ox_meta_memory_tree *tree,
                               void (*visit)(void *ctx, const char *path, struct ox_buf value), void *ctx);
// Is told of a node that a transaction has written, or (`node` is NULL) deleted. `node` is borrowed, and shows the state
// after the whole transaction. `writer` is the session that wrote, or 0 if the node has ended with its session.
typedef void (*ox_meta_memory_observer)(void *ctx, const char *path, const struct ox_meta_get *node, uint64_t writer);
// Installs the tree's one observer. Unlike a watch, it is called at once and for every change. It must not call a store.
void ox_meta_memory_tree_observe(struct ox_meta_memory_tree *tree, ox_meta_memory_observer observer, void *ctx);

// Sets the advice on rows, whose strings must be static. The first call gives the tree its table of rows.
// The fault hook sees calls on rows with the path "/rows", and they keep no order. An append that is on its way when its
// store is disconnected or crashes arrives late: right after the next call on rows, if its fence still holds then.
void ox_meta_memory_tree_set_rows(struct ox_meta_memory_tree *tree, struct ox_rows_advice advice);
// Returns the number of rows of all journals.
size_t ox_meta_memory_tree_count_rows(const struct ox_meta_memory_tree *tree);
// Calls `visit` for every row. The value is borrowed for the call.
void ox_meta_memory_tree_visit_rows(const struct ox_meta_memory_tree *tree,
                                    void (*visit)(void *ctx, struct ox_buf value), void *ctx);
// Flips a byte of a row; a second call repairs it. Rows are ordered by journal, object and number.
void ox_meta_memory_tree_damage_row(struct ox_meta_memory_tree *tree, size_t index);

// What becomes of one call.
enum ox_meta_outcome {
    OX_META_DO,           // the right answer
    OX_META_FAIL_BEFORE,  // no effect, DISCONNECTED
    OX_META_FAIL_AFTER,   // a write: takes effect, answered UNKNOWN_OUTCOME. A read: DISCONNECTED
    OX_META_FAIL_UNKNOWN, // a write: no effect, answered UNKNOWN_OUTCOME. A read: DISCONNECTED
};
struct ox_meta_fault {
    uint64_t before_ns; // until it takes effect; calls of one store keep their order
    uint64_t after_ns;  // from then until the answer, and until watches fire
    enum ox_meta_outcome outcome;
};

// Chooses each call's fate; embedded in its owner, which outlives the store.
struct ox_meta_memory_faults {
    // path: of the call, of a multi its first. *fault is zeroed (at once, OX_META_DO) before. Closing is never asked for.
    void (*choose)(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault);
    // NULL, or does the server's part of ox_meta_recover when that takes effect: "inspect", "trust" or "exclude".
    enum ox_doubt (*recover)(struct ox_meta_memory_faults *f, const char *action);
};

// A store with a new session on a tree (borrowed); faults NULL: none. Never fails. Closed by ox_meta_close.
// When loop->dead is set (the process has crashed), everything in flight finishes with SHUTDOWN: what was due before the crash has happened, the rest never
// does. Closing it then frees the store and leaves the session (and its ephemerals) to ox_meta_memory_expire.
struct ox_meta *ox_meta_memory_new(struct ox_loop *loop, struct ox_meta_memory_tree *tree,
                                   struct ox_meta_memory_faults *faults);

// Finishes everything in flight with SHUTDOWN now, without waiting for its delay; loop->dead must be set.
void ox_meta_memory_crash(struct ox_meta *meta);
// The session is cut off: DISCONNECTED is told, calls fail with DISCONNECTED, what is in flight fails (writes that were under way: UNKNOWN_OUTCOME).
void ox_meta_memory_disconnect(struct ox_meta *meta);
// Connected again: with the same session, or, if that has expired, with a new id. Watches fire LOST.
void ox_meta_memory_reconnect(struct ox_meta *meta);
// Ends a session: its ephemerals go; the store that holds it, if there is one, learns EXPIRED and answers SESSION_EXPIRED until reconnected.
void ox_meta_memory_expire(struct ox_meta_memory_tree *tree, uint64_t session_id);
// Ends the session of a disconnected store, which does not learn of it before ox_meta_memory_expire.
void ox_meta_memory_expire_unseen(struct ox_meta *meta);

#endif
