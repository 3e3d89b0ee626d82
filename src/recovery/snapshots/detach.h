// detach.h - changes the nodes of a snapshot that was found in a copy of its bucket, so that brokers on them reach nothing
// of the original cluster. No I/O.
#ifndef OX_RECOVERY_SNAPSHOTS_DETACH_H
#define OX_RECOVERY_SNAPSHOTS_DETACH_H

#include "base/kv.h"
#include "recovery/snapshots/exposure.h"

// All is borrowed.
struct detachment {
    const char *storage_root, *cluster;
    const struct ox_kv *copies; // the names of the storages that have a copy, and its canonical URI
    struct ox_kv *registered;   // gets the names of the storages in the snapshot's registry
    bool replaces_original;     // the original is gone, so only the addresses of the copies change
};

// Returns the value to restore, which the caller owns unless it is the node's own. `lines` gets one for each change.
struct ox_buf detach_node(const struct detachment *d, const struct ox_view_node *node, struct ox_str *lines);

#endif
