// lock.h - lets only one process at a time restore a metadata store. The lock ends with the process's session.
#ifndef OX_RECOVERY_RESTORE_LOCK_H
#define OX_RECOVERY_RESTORE_LOCK_H

#include "io/seq.h"
#include "metastore/update.h"

// Zeroed before use.
struct restore_lock {
    bool yields; // public: when the lock becomes free, processes that do not yield get it first

    // private
    struct ox_meta *meta;
    struct ox_seq seq;
    struct ox_meta_update update;
    struct ox_meta_watch watch;
    struct ox_meta_listener listener;
    bool changed, canceled;
};

// Waits until `meta` has the lock. If its metadata session expires later, another process may restore the store and
// brokers may use it, so `meta` is then declared stale. Errors: CANCELED, and those of the metadata store.
void restore_lock_take(struct restore_lock *l, struct ox_op *op, struct ox_meta *meta);
// Ends the wait, also one that has not begun.
void restore_lock_cancel(struct restore_lock *l);
// Call it before the store is closed. Has no effect on a zeroed struct.
void restore_lock_fini(struct restore_lock *l);

#endif
